//! Tests the helpers for models. The model has the kinds of states and values that can lead to a
//! wrong verdict:
//!
//! | operations | have |
//! |---|---|
//! | `put`, `take` | any values, in a queue of the standard library |
//! | `deposit`, `balance` | a sum in a type of its own, and a stale read |
//! | `link`, `add`, `other` | two fields that name one list |
//! | `bid` | fractions |
//! | `submit`, `claim`, `ids` | an id that the server chooses, a choice, and a list in any order |
//! | `shout`, `crash` | output and an exception |

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tribunal_adapter::model_process::ModelProcess;
use tribunal_adapter::skeleton::Language;

use super::{FOLDER, program};
use crate::own_models::histories::assert_ends;
use crate::support::{Done, TestFolder, tribunal};

/// The name, the argument and the response of an operation, the last two in JSON. Without a
/// response, the outcome is unknown.
pub(super) type Call<'a> = (&'a str, &'a str, &'a str);

/// Checks the calls, one after the other, against the model in a language.
pub(super) fn verify(language: Language, calls: &[Call]) -> Done {
    let model = match language {
        Language::Python => format!("{FOLDER}/python/model.py"),
        Language::Rust => program(language, "model").program.display().to_string(),
        Language::JavaScript => format!("{FOLDER}/js/model.mjs"),
        Language::Go => format!("{FOLDER}/go/model/main.go"),
    };
    verify_with(&model, calls)
}

pub(super) fn verify_with(model: &str, calls: &[Call]) -> Done {
    let mut text = String::new();
    for (client, (f, value, answer)) in calls.iter().enumerate() {
        let (start, end) = (2 * client, 2 * client + 1);
        let outcome = match *answer {
            "" => r#""status":"timeout""#.to_owned(),
            _ => format!(r#""status":"ok","result":{answer}"#),
        };
        text += &format!(
            r#"{{"client":{client},"op":"{f}","value":{value},{outcome},"start":{start},"end":{end}}}"#
        );
        text.push('\n');
    }

    let folder = TestFolder::new();
    let history = folder.path().join("history.jsonl");
    fs::write(&history, text).unwrap();
    tribunal(&["verify", history.to_str().unwrap(), "--model", model])
}

/// Asserts that the calls are valid, and invalid if the last call has the wrong response.
#[track_caller]
fn assert_judges(language: Language, calls: &[Call], wrong_answer: &str) {
    assert_ends(&verify(language, calls), 0, &[]);

    let mut broken = calls.to_vec();
    broken.last_mut().unwrap().2 = wrong_answer;
    assert_ends(&verify(language, &broken), 1, &[]);
}

fn start(language: Language) -> (ModelProcess, Value) {
    let hello = r#"{"type":"hello","version":1}"#;
    ModelProcess::start(&program(language, "model"), Path::new(FOLDER), hello).unwrap()
}

test_in_js_and_go!(a_queue_keeps_its_values_and_their_order, python, rust);
fn a_queue_keeps_its_values_and_their_order(language: Language) {
    let odd = r#"[0.5,9007199254740993,"\u2028",[],{"a":null},false]"#;
    let calls = [
        ("take", "null", "null"),
        ("put", odd, "true"),
        ("put", r#""done""#, "true"),
        ("take", "null", odd),
        ("take", "null", r#""done""#),
    ];
    assert_judges(language, &calls, r#""pending""#);
}

test_in_js_and_go!(fractions_are_compared_as_numbers, python, rust);
fn fractions_are_compared_as_numbers(language: Language) {
    let calls = [
        ("bid", "9.5", "true"),
        ("bid", "10.5", "true"),
        ("bid", "11", "true"),
        ("bid", "9.5", "false"),
    ];
    assert_judges(language, &calls, "true");
}

test_in_js_and_go!(a_state_keeps_every_bit_of_a_float, python, rust);
fn a_state_keeps_every_bit_of_a_float(language: Language) {
    // `serde_json` parses this fraction as its neighbour.
    let fraction = "0.21291890726713458";
    let calls = [("put", fraction, "true"), ("take", "null", fraction)];
    assert_judges(language, &calls, "0.2129189072671346");

    let calls = [("bid", "1e21", "true"), ("bid", "1e20", "false")];
    assert_judges(language, &calls, "true");
}

test_in_js_and_go!(a_sum_is_exact_beyond_53_bits, python, rust);
fn a_sum_is_exact_beyond_53_bits(language: Language) {
    let calls = [
        ("deposit", "5", "5"),
        ("deposit", "9007199254740988", "9007199254740993"),
    ];
    assert_judges(language, &calls, "9007199254740992");
}

test_in_js_and_go!(a_state_holds_numbers_of_any_kind, python, rust);
fn a_state_holds_numbers_of_any_kind(language: Language) {
    let odd = "[NaN,-Infinity,1180591620717411303425]";
    let calls = [("put", odd, "true"), ("take", "null", odd)];
    assert_judges(language, &calls, "[NaN,-Infinity,1180591620717411303424]");
}

// In Rust, two fields share a list only through an `Rc`, which `serde` refuses by default.
test_in_js_and_go!(two_fields_stay_one_list, python);
fn two_fields_stay_one_list(language: Language) {
    let calls = [
        ("link", "null", "true"),
        ("add", "1", "true"),
        ("other", "null", "[1]"),
    ];
    assert_judges(language, &calls, "[]");
}

const FIRST_JOB: Call = ("submit", r#"{"owner":"c1","job":"a"}"#, r#"{"id":7}"#);
const SECOND_JOB: Call = ("submit", r#"{"owner":"c2","job":"b"}"#, r#"{"id":3}"#);

test_in_js_and_go!(the_server_chooses_ids_and_jobs, python, rust);
fn the_server_chooses_ids_and_jobs(language: Language) {
    assert_judges(language, &[FIRST_JOB, SECOND_JOB], FIRST_JOB.2);

    // The outcome of the third job is unknown, so its id is guessed.
    let calls = [
        FIRST_JOB,
        SECOND_JOB,
        ("submit", r#"{"owner":"c3","job":"c"}"#, ""),
        ("claim", "null", r#""a of c1""#),
        ("claim", "null", r#""c of c3""#),
        ("claim", "null", r#""b of c2""#),
    ];
    assert_judges(language, &calls, r#""a of c1""#);
}

test_in_js_and_go!(a_set_matches_a_list_in_any_order, python, rust);
fn a_set_matches_a_list_in_any_order(language: Language) {
    let calls = [
        ("ids", "null", "[]"),
        FIRST_JOB,
        SECOND_JOB,
        ("ids", "null", "[7,3]"),
        ("ids", "null", "[3,7]"),
    ];
    assert_judges(language, &calls, "[3,7,7]");
}

test_in_js_and_go!(printing_does_not_disturb_the_replies, python, rust);
fn printing_does_not_disturb_the_replies(language: Language) {
    assert_ends(&verify(language, &[("shout", "null", "null")]), 0, &[]);
}

test_in_js_and_go!(a_mistake_is_no_verdict, python, rust);
fn a_mistake_is_no_verdict(language: Language) {
    let place = match language {
        Language::Python => "model.py:",
        Language::Rust => "model.rs:",
        Language::JavaScript => "model.mjs:",
        Language::Go => "main.go:",
    };
    let crashed = verify(language, &[("crash", "null", "null")]);
    assert_ends(&crashed, 254, &["on purpose", place]);

    let misfit = verify(language, &[("submit", "5", r#"{"id":1}"#)]);
    assert_ends(&misfit, 254, &["argument"]);
}

test_in_js_and_go!(a_model_lists_its_operations, python, rust);
fn a_model_lists_its_operations(language: Language) {
    let (_, hello) = start(language);
    let operations = hello["operations"].as_array().unwrap();

    for (name, access, parameters) in [
        ("submit", "change", json!(["owner", "job"])),
        ("ids", "read", json!([])),
        ("balance", "stale-read", json!([])),
        ("backlog", "eventually", json!([])),
    ] {
        let listed = operations.iter().find(|it| it["name"] == name).unwrap();
        assert_eq!(listed["access"], access);
        assert_eq!(listed["parameters"], parameters);
    }
}

test_in_js_and_go!(visits_take_turns_and_follow_their_seeds, python, rust);
fn visits_take_turns_and_follow_their_seeds(language: Language) {
    let (mut model, _) = start(language);
    let mut send = |request: Value| model.request::<Value>(&request.to_string()).unwrap();

    let [first, same, other] = [(1, 5), (2, 5), (3, 6)].map(|(visit, seed)| {
        send(json!({ "type": "visit", "visit": visit, "seed": seed, "name": "c1" }))
    });
    assert_eq!(first["f"], "put");
    assert_eq!(first["value"][0], "c1");
    assert_eq!(first["value"], same["value"]);
    assert_ne!(first["value"], other["value"]);

    let resume = |visit| json!({ "type": "resume", "visit": visit, "answer": [visit] });
    assert_eq!(send(resume(2))["value"], json!([2]));
    assert_eq!(send(json!({ "type": "leave", "visit": 3 }))["type"], "end");
    assert_eq!(send(resume(1))["value"], json!([1]));
    assert_eq!(send(resume(2))["type"], "end");
}
