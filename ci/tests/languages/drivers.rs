//! Tests the helpers for drivers, as the harness sees them. The driver has no server:
//!
//! | operation | does |
//! |---|---|
//! | `fail`, `failed`, `info` | ends with that outcome, and the value as its reason |
//! | `error`, `panic` | ends as a network error does, or as a bug does |
//! | `no-outcome`, `unsendable` | returns no outcome, or an answer that JSON cannot hold exactly |
//! | `connection`, `nodes` | answers with the number of its connection, or with all addresses |
//! | `wait`, `open-gate` | the first ends only after the second |
//! | `print` | prints the value |
//! | `parse…` | takes the value for a server's answer in JSON |
//! | any other | answers with its key and its value |

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Runtime;
use tribunal_adapter::driver::{Driver, DriverClient};
use tribunal_adapter::skeleton::Language;
use tribunal_adapter::{Client, CommandLine, Completion, Invocation};
use tribunal_histories::{Value, numbers};

use super::program;
use crate::support::TestFolder;

/// The time limit for a response. Only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(60);

const ADDRESS: &str = "somewhere";

pub(super) struct RunningDriver {
    client: DriverClient,
    pub(super) driver: Arc<Driver>,
    runtime: Runtime,
    folder: TestFolder,
}

impl RunningDriver {
    fn start(language: Language) -> RunningDriver {
        RunningDriver::start_command(program(language, "driver"), ADDRESS)
    }

    pub(super) fn start_command(command: CommandLine, address: &str) -> RunningDriver {
        let folder = TestFolder::new();
        let places = (folder.path().to_owned(), folder.path().join("log"));
        let nodes = [(1, address.to_owned())].into();
        let driver = Driver::new(command, places, nodes, 1);
        let driver = Arc::new(driver.with_own_operations());

        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().build().unwrap();
        runtime.block_on(driver.begin()).unwrap();
        RunningDriver {
            client: client_of(&driver, address),
            driver,
            runtime,
            folder,
        }
    }

    pub(super) fn invoke(&mut self, f: &str, value: Value) -> Completion {
        let invocation = invocation(f, value);
        self.runtime.block_on(self.client.invoke(&invocation))
    }

    #[track_caller]
    fn assert_echoes(&mut self, json: &str) {
        assert!(
            self.invoke("echo", parse(json)) == echo(parse(json)),
            "{json:.200}"
        );
    }
}

fn client_of(driver: &Arc<Driver>, address: &str) -> DriverClient {
    DriverClient::new(Arc::clone(driver), (1, address.to_owned()), TIMEOUT)
}

fn invocation(f: &str, value: Value) -> Invocation {
    Invocation {
        f: f.to_owned(),
        key: Value::Int(i64::MAX),
        value,
    }
}

fn echo(value: Value) -> Completion {
    Completion::Ok(Value::List(vec![Value::Int(i64::MAX), value]))
}

fn parse(json: &str) -> Value {
    numbers::from_json(json.as_bytes()).unwrap()
}

fn text(text: &str) -> Value {
    Value::Text(text.to_owned())
}

/// Asserts that the operation prevents a valid verdict, with a reason that contains `word`.
#[track_caller]
fn assert_unreadable(language: Language, (f, value): (&str, &str), word: &str) {
    let mut running = RunningDriver::start(language);
    let completion = running.invoke(f, text(value));
    assert!(matches!(completion, Completion::Info(_)), "{completion:?}");

    let reason = running.driver.unreadable_answer().unwrap_or_default();
    assert!(reason.contains(word), "{f} {value}: {reason}");
}

/// Asserts that the operation has an unknown outcome, and does not affect the verdict.
#[track_caller]
fn assert_unanswered(language: Language, (f, value): (&str, &str)) {
    let mut running = RunningDriver::start(language);
    let completion = running.invoke(f, text(value));
    assert!(matches!(completion, Completion::Info(_)), "{completion:?}");
    assert_eq!(running.driver.troubles(), None, "{f} {value}");
}

test_in_js_and_go!(a_connection_lasts_until_an_outcome_spoils_it, python, rust);
fn a_connection_lasts_until_an_outcome_spoils_it(language: Language) {
    let mut running = RunningDriver::start(language);
    let why = || "why".to_owned();

    for (f, value, expected, keeps_connection) in [
        ("echo", Value::Null, echo(Value::Null), true),
        (
            "fail",
            Value::Null,
            Completion::Refused("refused".into()),
            true,
        ),
        ("fail", text("why"), Completion::Fail(why()), true),
        ("failed", text("why"), Completion::Fail(why()), false),
        ("info", text("why"), Completion::Info(why()), false),
    ] {
        let before = running.invoke("connection", Value::Null);
        assert_eq!(running.invoke(f, value), expected);
        let after = running.invoke("connection", Value::Null);
        assert_eq!(before == after, keeps_connection, "{f}");
    }
}

test_in_js_and_go!(an_error_is_a_failure_only_before_the_request, python, rust);
fn an_error_is_a_failure_only_before_the_request(language: Language) {
    let mut running = RunningDriver::start(language);
    let completion = running.invoke("error", text("reset"));
    assert!(
        matches!(&completion, Completion::Info(why) if why.contains("reset")),
        "{completion:?}"
    );

    running.client = client_of(&running.driver, "nowhere");
    let completion = running.invoke("echo", Value::Null);
    assert!(
        matches!(&completion, Completion::Fail(why) if why.contains("nowhere")),
        "{completion:?}"
    );
    assert_eq!(running.driver.troubles(), None);
}

test_in_js_and_go!(a_slow_request_delays_no_other_client, python, rust);
fn a_slow_request_delays_no_other_client(language: Language) {
    let mut running = RunningDriver::start(language);
    let mut other = client_of(&running.driver, ADDRESS);
    let [wait, open] = ["wait", "open-gate"].map(|f| invocation(f, Value::Null));

    // The first client is open already, so its request leaves first.
    running.invoke("echo", Value::Null);
    let both = async { tokio::join!(running.client.invoke(&wait), other.invoke(&open)) };
    let completions = running.runtime.block_on(both);
    assert_eq!(completions, (echo(Value::Null), echo(Value::Null)));
}

test_in_js_and_go!(values_and_long_lines_come_back_unchanged, python, rust);
fn values_and_long_lines_come_back_unchanged(language: Language) {
    let mut running = RunningDriver::start(language);
    running.assert_echoes(r#"[0,false,"",[],{},null,{"a":null,"__proto__":1,"toJSON":2}]"#);
    running.assert_echoes(
        "[-1,0.5,2.5e-8,9007199254740993,-9223372036854775808,18446744073709551615]",
    );
    running.assert_echoes("0.21291890726713458");
    running.assert_echoes(r#"["NaN","9007199254740993","\"1e999\\","\n\r\u0000\u2028<é😀"]"#);
    running.assert_echoes(&format!(r#""{}""#, r#"é\"NaN"#.repeat(300_000)));
}

test_in_js_and_go!(numbers_of_any_kind_come_back_unchanged, python, rust);
fn numbers_of_any_kind_come_back_unchanged(language: Language) {
    let mut running = RunningDriver::start(language);
    let huge = "9".repeat(400);
    let json = format!("[NaN,Infinity,-Infinity,-1180591620717411303425,{huge},1e21,1.5e300,3.0]");

    running.assert_echoes(&json);
    assert_eq!(running.invoke("parse", text(&json)), echo(parse(&json)));
}

test_in_js_and_go!(printing_and_bugs_do_not_end_the_driver, python, rust);
fn printing_and_bugs_do_not_end_the_driver(language: Language) {
    let mut running = RunningDriver::start(language);
    assert_eq!(running.invoke("print", text("hello")), echo(text("hello")));
    let completion = running.invoke("panic", text("a bug"));
    assert!(
        matches!(&completion, Completion::Info(why) if why.contains("a bug")),
        "{completion:?}"
    );

    let log = fs::read_to_string(running.folder.path().join("log")).unwrap();
    assert!(log.contains("hello") && log.contains("a bug"), "{log}");
    assert_eq!(running.driver.troubles(), None);
}

test_in_js_and_go!(a_driver_knows_all_nodes, python, rust);
fn a_driver_knows_all_nodes(language: Language) {
    let nodes = RunningDriver::start(language).invoke("nodes", Value::Null);
    assert_eq!(nodes, Completion::Ok(parse(r#"{"n1":"somewhere"}"#)));
}

test_in_js_and_go!(an_answer_that_cannot_be_sent_is_reported, python, rust);
fn an_answer_that_cannot_be_sent_is_reported(language: Language) {
    assert_unreadable(language, ("unsendable", ""), "for unsendable");
}

// In Rust, such a driver does not compile.
test_in_js_and_go!(a_missing_outcome_is_reported, python);
fn a_missing_outcome_is_reported(language: Language) {
    assert_unreadable(language, ("no-outcome", "5"), "for no-outcome");
}

test_in_js_and_go!(an_answer_that_is_no_json_is_reported, python, rust);
fn an_answer_that_is_no_json_is_reported(language: Language) {
    for answer in [r#"{"count":"#, "[01.5]", "<html>\n</html>", "\n"] {
        assert_unreadable(language, ("parse", answer), "is no JSON");
    }
    assert_unreadable(language, ("parse-as-usual", "<html>"), "no answer, return");
}

test_in_js_and_go!(the_usual_parser_changes_no_number_unnoticed, python, rust);
fn the_usual_parser_changes_no_number_unnoticed(language: Language) {
    for (number, word) in [
        ("1180591620717411303425", "may be rounded"),
        ("NaN", "no answer, return"),
    ] {
        let answer = format!(r#"{{"count":{number}}}"#);

        // Only Python's parser reads these numbers as they are.
        if language == Language::Python {
            let completion = RunningDriver::start(language).invoke("parse-as-usual", text(&answer));
            assert_eq!(completion, Completion::Ok(parse(number)));
        } else {
            assert_unreadable(language, ("parse-as-usual", &answer), word);
        }
    }
}

test_in_js_and_go!(
    an_answer_that_a_kill_cuts_short_is_not_unreadable,
    python,
    rust
);
fn an_answer_that_a_kill_cuts_short_is_not_unreadable(language: Language) {
    assert_unanswered(language, ("parse", ""));
    assert_unanswered(language, ("parse-as-usual", ""));
    assert_unanswered(language, ("parse-as-usual", r#"{"count":"#));
}

test_in_js_and_go!(a_damaged_stored_value_is_a_text, python, rust);
fn a_damaged_stored_value_is_a_text(language: Language) {
    let mut running = RunningDriver::start(language);
    assert_eq!(
        running.invoke("parse-stored", text("[1]")),
        echo(parse("[1]"))
    );
    assert_eq!(running.invoke("parse-stored", text("[1")), echo(text("[1")));
}

#[test]
fn other_errors_of_pythons_parsers_are_reported_unless_the_answer_is_cut_short() {
    let python = Language::Python;
    assert_unreadable(python, ("parse-as-usual", "{\"count\":\n"), "is no JSON");
    assert_unanswered(python, ("parse-as-usual", r#"{"cou"#));

    assert_unreadable(python, ("parse-integer", "seven"), "'seven'");
    assert_unanswered(python, ("parse-integer", ""));

    // In UTF-8, the byte of this letter begins a character of three bytes.
    assert_unreadable(python, ("parse-latin-1", "café!"), "UnicodeDecodeError");
    assert_unanswered(python, ("parse-latin-1", "café"));
}

mod needs_examples {
    use super::*;

    #[test]
    #[ignore = "needs the examples, which `cargo test` builds: run by .ci/run all"]
    fn other_errors_of_rusts_parsers_are_reported_unless_the_answer_is_cut_short() {
        let rust = Language::Rust;
        assert_unreadable(rust, ("parse-and-unwrap", "<html>"), "expected value");
        assert_unanswered(rust, ("parse-and-unwrap", r#"{"cou"#));

        assert_unreadable(rust, ("parse-integer", "seven"), "invalid digit");
        assert_unanswered(rust, ("parse-integer", ""));
    }
}

mod needs_languages {
    use super::*;

    #[test]
    #[ignore = "needs Go: run by .ci/run all"]
    fn an_answer_that_does_not_fit_a_type_of_go_is_reported() {
        for count in ["-1", "256", "0.5", "null", "\"7\""] {
            let answer = format!(r#"{{"count":{count}}}"#);
            assert_unreadable(Language::Go, ("parse-typed", &answer), "does not fit");
        }
        assert_unreadable(Language::Go, ("parse-typed-as-usual", "-1"), "uint8");
        assert_unreadable(Language::Go, ("assert-type", "7"), "not int64");
        assert_unreadable(Language::Go, ("bytes", "7"), "cannot hold bytes");
    }

    #[test]
    #[ignore = "needs Node.js: run by .ci/run all"]
    fn a_stray_rejection_ends_the_driver_unless_it_is_from_the_network() {
        let mut running = RunningDriver::start(Language::JavaScript);
        let reset = text("ECONNRESET");
        assert_eq!(running.invoke("stray-error", reset.clone()), echo(reset));
        assert_eq!(running.driver.troubles(), None);

        running.invoke("stray-error", text("BUG"));
        let troubles = running.driver.troubles().unwrap_or_default();
        assert!(troubles.contains("Error: stray"), "{troubles}");
    }
}
