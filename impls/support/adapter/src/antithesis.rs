//! Reads the assertions that programs make with Antithesis's SDKs. The SDKs write lines of JSON to
//! a file that an environment variable names. `supply` sets that variable for a program of a run,
//! and `parse_line` turns a line of the file into `AssertionEvent`s.
//!
//! Source: antithesis.com/docs, "Fallback SDK", and the local handlers of the SDKs for Python, Rust,
//! Go, Java, C++, .NET and TypeScript. A process writes only the first pass and the first failure
//! of each assertion, so the file does not show how often an assertion was reached.

mod loose_json;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use self::loose_json::{LooseObject, parse_value};

/// The file that the SDKs write in an output folder.
pub const FILE: &str = "sdk.jsonl";

/// The folder in a run that holds the output folders.
pub const FOLDER: &str = "assertions";

/// The name of the drivers' output folder.
pub const DRIVER: &str = "driver";

/// The beginning of the line that the SDK for Python prints to standard output when it is imported.
pub const GREETING: &str = "Assertion output will be sent to";

const FOLDER_VARIABLE: &str = "ANTITHESIS_OUTPUT_DIR";
const FILE_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";

const STOP_FAULTS_VARIABLE: &str = "ANTITHESIS_STOP_FAULTS";

/// All variables that the harness gives to programs with an SDK.
pub const VARIABLES: [&str; 3] = [FOLDER_VARIABLE, FILE_VARIABLE, STOP_FAULTS_VARIABLE];

/// The name of the field that holds an assertion. `KEY` is the same name in quotes.
const FIELD: &str = "antithesis_assert";
const KEY: &str = "\"antithesis_assert\"";

/// The size limit for the details of an assertion. Longer details are cut, so that a report stays
/// readable. The SDK's file has them in full.
const DETAILS_BYTES_MAX: usize = 1 << 20;

/// The placeholder for the message of a failed assertion whose line is cut off before the message.
const NO_MESSAGE: &str = "(no message)";

/// The message of an *always* that the SDK for Go fails by itself, at the start of each program that
/// was built without cgo (`emitDegradedModeProperty` in its `internal/emit.go`). No other SDK makes
/// an assertion of its own.
const GO_BUILD_MESSAGE: &str = "Go application under test compiled with CGO enabled";

/// The output folder of a program in a run.
pub fn output_folder(run: &Path, program: &str) -> PathBuf {
    run.join(FOLDER).join(program)
}

/// Creates an output folder, and points the SDKs' variables at it. That replaces other values, with
/// which the run would miss the program's assertions.
pub fn supply(environment: &mut BTreeMap<String, String>, folder: &Path) -> io::Result<()> {
    for (name, path) in [
        (FOLDER_VARIABLE, folder),
        (FILE_VARIABLE, &folder.join(FILE)),
    ] {
        let value = path.to_string_lossy().into_owned();
        environment.insert(name.to_owned(), value);
    }
    std::fs::create_dir_all(folder)
}

/// The path of the program that commands call to ask for a quiet period, without faults, in a run.
pub fn stop_faults_program(run: &Path) -> PathBuf {
    run.join("quiet-periods").join("stop-faults")
}

/// The folder into which the `stop-faults` program puts its requests.
pub fn stop_faults_requests(run: &Path) -> PathBuf {
    stop_faults_program(run).with_file_name("requests")
}

/// Points `ANTITHESIS_STOP_FAULTS` at the run's `stop-faults` program, if the program exists and
/// the variable is not set.
pub fn supply_stop_faults(environment: &mut BTreeMap<String, String>, run: &Path) {
    let program = stop_faults_program(run);
    if program.exists() {
        let variable = environment.entry(STOP_FAULTS_VARIABLE.to_owned());
        variable.or_insert(program.to_string_lossy().into_owned());
    }
}

tribunal_histories::named_enum! {
    /// The claim that an assertion makes.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum AssertionKind {
        /// The assertion is reached, and its condition is never false.
        Always = "always",
        /// The condition is never false.
        AlwaysOrUnreachable = "always-or-unreachable",
        /// The condition is true at least once.
        Sometimes = "sometimes",
        /// The assertion is reached.
        Reachable = "reachable",
        /// The assertion is never reached.
        Unreachable = "unreachable",
        /// No log line matches the pattern in the assertion's message. A manifest makes this claim.
        LogNever = "log-never",
        /// Some log line matches the pattern in the assertion's message.
        LogSometimes = "log-sometimes",
    }
}

impl AssertionKind {
    /// Returns whether the assertion claims that something happens at least once.
    pub fn must_be_met(self) -> bool {
        use AssertionKind::*;
        matches!(self, Always | Sometimes | Reachable | LogSometimes)
    }

    /// Returns whether the assertion is about logs, rather than from an SDK.
    pub fn is_about_logs(self) -> bool {
        matches!(self, AssertionKind::LogNever | AssertionKind::LogSometimes)
    }
}

/// The outcome that one line reports for an assertion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AssertionOutcome {
    /// The assertion was only declared, or it is a *sometimes* whose condition was false.
    Declared,
    /// The assertion was reached, with a true condition if it has one.
    Met,
    /// An *always* was false, or an *unreachable* was reached.
    Failed,
}

/// One line about an assertion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssertionEvent {
    /// The claim that the assertion makes.
    pub kind: AssertionKind,
    /// The assertion's message, which identifies it.
    pub message: String,
    /// The assertion's source file and line.
    pub place: Option<String>,
    /// The values that the program added; null if there are none.
    pub details: Json,
    /// The outcome that the line reports.
    pub outcome: AssertionOutcome,
}

impl AssertionEvent {
    /// Returns whether an SDK has made this assertion about its own build. It asks for coverage,
    /// which Tribunal does not use. The missing place is no sign by itself, because assertions that
    /// scripts write by hand often lack one too.
    fn is_about_sdk(&self) -> bool {
        self.place.is_none() && self.message == GO_BUILD_MESSAGE
    }
}

/// Parses the program's assertions in a line. `None` marks an unreadable part that may have been an
/// assertion: it is cut off before its outcome, has an unknown form, or is not a JSON object.
///
/// A process may have been killed in the middle of the line, and another process may have continued
/// it.
pub fn parse_line(line: &str) -> Vec<Option<AssertionEvent>> {
    let mut events = Vec::new();
    let mut rest = line.trim_start_matches('\u{feff}').trim_ascii_start();
    while !rest.is_empty() {
        let record = LooseObject::parse(rest);
        let Some(after) = record.rest else {
            events.extend(parse_damaged(rest));
            break;
        };

        // Other records are events of the program, or guidance for Antithesis's search.
        events.extend(record.field(FIELD).map(parse_assertion));
        rest = after.trim_ascii_start();
    }

    events.retain(|event| !event.as_ref().is_some_and(AssertionEvent::is_about_sdk));
    events
}

/// Returns whether a line is the SDKs' `setup_complete`, which says that the system is ready for
/// its tests.
pub fn is_setup_complete(line: &str) -> bool {
    let record = LooseObject::parse(line.trim_start_matches('\u{feff}').trim_ascii_start());
    let setup = record.field("antithesis_setup").map(LooseObject::parse);
    setup.is_some_and(|setup| setup.value("status") == "complete")
}

/// Reads as much as possible of each assertion in a text that is not well-formed.
fn parse_damaged(text: &str) -> Vec<Option<AssertionEvent>> {
    let mut parts = text.split(KEY);
    let mut events = Vec::new();
    let before_first = parts.next().unwrap_or_default();
    // Only the opening brace may come before the first key. Any other text, or a text without a
    // key, is unreadable.
    let has_no_key = before_first == text;
    if before_first.trim_ascii() != "{" || has_no_key {
        events.push(None);
    }

    let parse_part = |part: &str| parse_assertion(part.trim_ascii_start().strip_prefix(':')?);
    events.extend(parts.map(parse_part));
    events
}

fn parse_assertion(text: &str) -> Option<AssertionEvent> {
    use AssertionKind::*;
    let fields = LooseObject::parse(text);
    let flag = |name| fields.value(name).as_bool();
    let string = |name| fields.value(name).as_str().map(str::to_owned);

    // Derive the kind from `assert_type` and `must_hit`, because `display_type` can be any text.
    let kind = match (&*string("assert_type")?, flag("must_hit")) {
        ("always", Some(false)) => AlwaysOrUnreachable,
        ("always", _) => Always,
        ("sometimes", _) => Sometimes,
        ("reachability", Some(true)) => Reachable,
        ("reachability", Some(false)) => Unreachable,
        _ => return None,
    };

    // A line whose `hit` is false only declares the assertion. The SDKs disagree on the `condition`
    // of such a line, and on that of an *unreachable*. So read that field only for the other cases.
    let outcome = match kind {
        _ if !flag("hit")? => AssertionOutcome::Declared,
        Reachable | LogSometimes => AssertionOutcome::Met,
        Unreachable | LogNever => AssertionOutcome::Failed,
        _ if flag("condition")? => AssertionOutcome::Met,
        Sometimes => AssertionOutcome::Declared,
        Always | AlwaysOrUnreachable => AssertionOutcome::Failed,
    };

    let message = match string("message").or_else(|| string("id")) {
        // A failure counts even if its message is missing.
        None if outcome == AssertionOutcome::Failed => NO_MESSAGE.to_owned(),
        message => message?,
    };
    let location = fields.value("location");
    let file = location["file"].as_str().filter(|it| !it.is_empty());
    let line = location["begin_line"].as_u64().unwrap_or(0);
    Some(AssertionEvent {
        kind,
        message,
        place: file.map(|file| format!("{file}:{line}")),
        details: fields.field("details").map_or(Json::Null, parse_details),
        outcome,
    })
}

fn parse_details(text: &str) -> Json {
    if text.len() <= DETAILS_BYTES_MAX {
        return parse_value(text);
    }
    let start = &text[..text.floor_char_boundary(DETAILS_BYTES_MAX)];
    format!("{start}…").into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::AssertionKind::*;
    use super::AssertionOutcome::*;
    use super::*;

    const FAILED: &str = r#"{"antithesis_assert": {"condition": false, "must_hit": true, "hit": true, "id": "sums", "message": "sums", "assert_type": "always", "location": {"file": "bank.py", "begin_line": 4}, "details": {"sum": 99}}}"#;

    #[test]
    fn only_a_false_always_and_a_reached_unreachable_fail() {
        for (assert_type, must_hit, hit, condition, expected) in [
            ("always", true, false, false, (Always, Declared)),
            ("always", true, true, true, (Always, Met)),
            ("always", true, true, false, (Always, Failed)),
            ("always", false, true, false, (AlwaysOrUnreachable, Failed)),
            ("sometimes", true, true, false, (Sometimes, Declared)),
            ("sometimes", true, true, true, (Sometimes, Met)),
            ("reachability", true, false, true, (Reachable, Declared)),
            ("reachability", true, true, true, (Reachable, Met)),
            ("reachability", false, false, false, (Unreachable, Declared)),
            ("reachability", false, true, false, (Unreachable, Failed)),
            ("reachability", false, true, true, (Unreachable, Failed)),
        ] {
            let line = json!({ "antithesis_assert": {
                "assert_type": assert_type, "must_hit": must_hit, "hit": hit,
                "condition": condition, "message": "m", "details": null,
            }});
            let event = parse_line(&line.to_string()).remove(0).unwrap();
            assert_eq!((event.kind, event.outcome), expected, "{line}");
        }
        assert_eq!(
            parse_line(r#"{"antithesis_setup": {"status": "complete"}}"#),
            []
        );
    }

    #[test]
    fn an_sdks_record_about_its_own_build_is_no_assertion_of_the_program() {
        let without_place = FAILED.replace("bank.py", "");
        let of_sdk = without_place.replace("sums", GO_BUILD_MESSAGE);
        assert_eq!(parse_line(&of_sdk), []);
        assert_eq!(parse_line(&format!("{{\"antith{of_sdk}")), [None]);

        let of_script = parse_line(&without_place).remove(0).unwrap();
        assert_eq!(of_script.outcome, Failed);
    }

    #[test]
    fn a_manifest_cannot_send_assertions_past_the_run() {
        let folder = tempfile::tempdir().unwrap();
        let mut environment = BTreeMap::from([(FILE_VARIABLE.to_owned(), "/elsewhere".to_owned())]);

        supply(&mut environment, folder.path()).unwrap();
        assert_eq!(
            Path::new(&environment[FILE_VARIABLE]),
            folder.path().join(FILE)
        );
    }

    #[test]
    fn odd_details_hide_no_later_field() {
        let deep = format!("{}{}", "[".repeat(500), "]".repeat(500));
        let large = format!("\"{}\"", "é".repeat(DETAILS_BYTES_MAX));
        let cut = format!("\"{}…", "é".repeat(DETAILS_BYTES_MAX / 2 - 1));
        for (details, expected) in [
            ("[-nan, NaN, inf, 1.5]", json!(["-nan", "NaN", "inf", 1.5])),
            (r#"{"a": 1e999}"#, json!({ "a": "1e999" })),
            (r#""\ud800}""#, json!("\\ud800}")),
            (r#"{"antithesis_assert": 1}"#, json!({ FIELD: 1 })),
            (&deep, json!(deep)),
            (&large, json!(cut)),
        ] {
            let line = format!(
                r#"{{{KEY}:{{"details":{details},"assert_type":"always","hit":true,"condition":false,"id":"m"}}}}"#
            );
            let [Some(event)] = &parse_line(&line)[..] else {
                panic!("{details:.40}");
            };
            assert_eq!(event.outcome, Failed);
            assert!(event.details == expected, "{details:.40}");
        }
    }

    #[test]
    fn only_a_whole_record_is_known_to_be_no_assertion() {
        for line in ["", " ", "{}", r#"{"antithesis_guidance":{"left":inf}}"#] {
            assert_eq!(parse_line(line), [], "{line}");
        }
        let unknown_kind = FAILED.replace("always", "often");
        for line in ["{", "{\"antith", "oops", "\0\0", "{} 7", &unknown_kind] {
            assert_eq!(parse_line(line), [None], "{line}");
        }
    }

    #[test]
    fn a_line_that_is_cut_anywhere_loses_no_other_and_counts_once_its_outcome_is_there() {
        let whole = parse_line(FAILED).remove(0).unwrap();
        assert_eq!(whole.place.as_deref(), Some("bank.py:4"));
        assert_eq!(whole.details, json!({ "sum": 99 }));

        let complete_from = FAILED.find(", \"location\"").unwrap();
        for length in 0..=FAILED.len() {
            let mut events = parse_line(&format!("{}{FAILED}", &FAILED[..length]));
            assert_eq!(events.pop(), Some(Some(whole.clone())), "{length}");
            let first = events.pop().flatten().map(|event| event.outcome);
            assert_eq!(
                first,
                (length >= complete_from).then_some(Failed),
                "{length}"
            );
        }
    }
}
