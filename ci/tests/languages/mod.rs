//! One set of tests for the helpers of all languages. Each folder here has the same driver and the
//! same model in one language. Those in Rust are the example `conformance` of `tribunal-adapter`.
//!
//! | module | tests |
//! |---|---|
//! | `drivers` | outcomes, connections and values, from a driver to the harness |
//! | `models` | verdicts, visits and mistakes of a model |
//! | `states` | the states that only JavaScript or Go has; `own_models::values` has Python's |
//! | `new_systems` | the folders that `adapter new` writes |
//! | `templates` | the drivers in these folders, against odd answers |
//!
//! A test of `drivers` or `models` that leaves out a language says why.

use std::path::Path;

use tribunal_adapter::CommandLine;
use tribunal_adapter::skeleton::Language;

/// Turns a function that takes a language into tests for JavaScript, Go and the listed languages.
macro_rules! test_in_js_and_go {
    ($test:ident $(, $other:ident)*) => {
        mod $test {
            use tribunal_adapter::skeleton::Language;

            $(test_in!($other, $test);)*

            mod needs_languages {
                use super::Language;

                #[test]
                #[ignore = "needs Node.js: run by .ci/run all"]
                fn js() {
                    super::super::$test(Language::JavaScript);
                }

                #[test]
                #[ignore = "needs Go: run by .ci/run all"]
                fn go() {
                    super::super::$test(Language::Go);
                }
            }
        }
    };
}

macro_rules! test_in {
    (python, $test:ident) => {
        #[test]
        fn python() {
            super::$test(Language::Python);
        }
    };
    (rust, $test:ident) => {
        mod needs_examples {
            #[test]
            #[ignore = "needs the examples, which `cargo test` builds: run by .ci/run all"]
            fn rust() {
                super::super::$test(super::Language::Rust);
            }
        }
    };
}

mod drivers;
mod models;
mod new_systems;
mod states;
mod templates;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/languages");
const TEMPLATES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../impls/support/adapter/templates"
);

/// Returns the command of the `driver` or the `model` in a language.
fn program(language: Language, role: &str) -> CommandLine {
    let examples = Path::new(env!("CARGO_BIN_EXE_tribunal")).with_file_name("examples");
    let (program, arguments) = match language {
        Language::Python => ("python3".into(), vec![format!("{FOLDER}/python/{role}.py")]),
        Language::Rust => (examples.join("conformance"), vec![role.to_owned()]),
        Language::JavaScript => ("node".into(), vec![format!("{FOLDER}/js/{role}.mjs")]),
        Language::Go => {
            let words = ["run", "-C", &format!("{FOLDER}/go/{role}"), "."];
            ("go".into(), words.map(str::to_owned).into())
        }
    };

    let environment = [
        ("PYTHONPATH".to_owned(), TEMPLATES.to_owned()),
        ("PYTHONDONTWRITEBYTECODE".to_owned(), "1".to_owned()),
    ];
    CommandLine {
        program,
        arguments,
        environment: environment.into(),
    }
}
