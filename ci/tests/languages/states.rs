//! Tests that a model's state in JavaScript or Go is either captured whole, or refused with an
//! error that names the field.

use tribunal_adapter::skeleton::Language;

use super::FOLDER;
use super::models::{verify, verify_with};
use crate::own_models::histories::assert_ends;

#[track_caller]
fn assert_refuses(language: Language, mistake: &str, words: &[&str]) {
    let done = verify(language, &[("keep", &format!("\"{mistake}\""), "null")]);
    assert_ends(&done, 254, words);
}

test_in_js_and_go!(a_state_keeps_its_cycles_types_and_odd_values);
fn a_state_keeps_its_cycles_types_and_odd_values(language: Language) {
    let changes = ["0", "1", "2", "3", "4", "5"].map(|number| ("change", number, "null"));
    let calls = [&changes[..], &[("lost", "null", "[]")]].concat();
    assert_ends(&verify(language, &calls), 0, &[]);
}

test_in_js_and_go!(a_state_that_a_copy_would_change_is_a_mistake);
fn a_state_that_a_copy_would_change_is_a_mistake(language: Language) {
    assert_refuses(language, "function", &["`parts.", "keep only data"]);
    assert_refuses(language, "class", &["`parts.", "is new"]);
    assert_refuses(language, "global", &["`parts.", "all keys share"]);
}

test_in_js_and_go!(an_answer_that_may_be_rounded_is_a_mistake, rust);
fn an_answer_that_may_be_rounded_is_a_mistake(language: Language) {
    let done = verify(language, &[("rounded", "null", "9007199254740993")]);
    assert_ends(&done, 254, &["may be rounded"]);
}

mod needs_languages {
    use super::*;

    #[test]
    #[ignore = "needs Go: run by .ci/run all"]
    fn slices_that_overlap_are_a_mistake() {
        assert_refuses(Language::Go, "overlap", &["`parts.first`", "`parts.again`"]);
    }

    #[test]
    #[ignore = "needs Node.js: run by .ci/run all"]
    fn state_that_javascript_hides_from_a_copy_is_a_mistake() {
        assert_refuses(Language::JavaScript, "private", &["begin with #"]);
        assert_refuses(Language::JavaScript, "static", &["a static field"]);
        assert_refuses(Language::JavaScript, "rejection", &["nobody awaits this"]);
    }

    #[test]
    #[ignore = "needs Node.js: run by .ci/run all"]
    fn relying_on_the_order_of_a_map_is_a_mistake() {
        let job = r#"{"owner":"c1","job":"a"}"#;
        let calls = [
            ("submit", job, r#"{"id":3}"#),
            ("submit", job, r#"{"id":7}"#),
            ("oldest", "null", "3"),
        ];
        let done = verify(Language::JavaScript, &calls);
        assert_ends(&done, 254, &["Keep an order in an array"]);
    }

    #[test]
    #[ignore = "needs Node.js 22.18, which runs TypeScript: run by .ci/run all"]
    fn a_model_in_typescript_takes_its_arguments_by_name() {
        let calls = [
            ("hold", r#"{"seat":1,"customer":"c1"}"#, "true"),
            ("hold", r#"{"seat":1,"customer":"c2"}"#, "true"),
        ];
        let done = verify_with(&format!("{FOLDER}/js/typed.mts"), &calls);
        let sentence = "`hold(seat=1, customer=c2)` returned true, but the model says false";
        assert_ends(&done, 1, &[sentence, r#"held=Map(1 => "c1")"#]);
    }
}
