//! The output of Antithesis's SDKs: lines of JSON, in a file that an environment variable names.
//!
//! Source: antithesis.com/docs, "Fallback SDK", and the local handlers of the SDKs for Python, Rust,
//! Go, Java, C++, .NET and TypeScript. A process writes only the first pass and the first failure
//! of each assertion, so nothing can be counted.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;

use crate::manifest::Manifest;

/// The file that the SDKs write in an output folder.
pub const FILE: &str = "sdk.jsonl";

/// The folder of a run that has the output folders.
pub const FOLDER: &str = "assertions";

/// The name of the drivers' output folder.
pub const DRIVER: &str = "driver";

/// The beginning of the line that the SDK for Python prints to standard output when it is imported.
pub const GREETING: &str = "Assertion output will be sent to";

const FOLDER_VARIABLE: &str = "ANTITHESIS_OUTPUT_DIR";
const FILE_VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";

const KEY: &str = "\"antithesis_assert\"";

/// The output folder of a program in a run.
pub fn output_folder(run: &Path, program: &str) -> PathBuf {
    run.join(FOLDER).join(program)
}

/// Creates an output folder, and names it in an environment that names no other.
pub fn supply(environment: &mut BTreeMap<String, String>, folder: &Path) -> io::Result<()> {
    for (name, path) in [
        (FOLDER_VARIABLE, folder),
        (FILE_VARIABLE, &folder.join(FILE)),
    ] {
        let value = path.to_string_lossy().into_owned();
        environment.entry(name.to_owned()).or_insert(value);
    }
    std::fs::create_dir_all(folder)
}

/// A variable that a manifest sets itself, so that some output goes elsewhere.
pub fn variable_set_by(manifest: &Manifest) -> Option<&'static str> {
    let says = &manifest.says;
    let is_set = |name: &&str| {
        says.program()
            .is_some_and(|it| it.environment.contains_key(*name))
            || says
                .test
                .iter()
                .any(|it| it.environment.contains_key(*name))
            || says.client.environment.contains_key(*name)
    };
    [FILE_VARIABLE, FOLDER_VARIABLE].into_iter().find(is_set)
}

tribunal_histories::named_enum! {
    /// What an assertion claims.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "kebab-case")]
    pub enum AssertionKind {
        /// It is reached, and its condition is never false.
        Always = "always",
        /// Its condition is never false.
        AlwaysOrUnreachable = "always-or-unreachable",
        /// Its condition is true at least once.
        Sometimes = "sometimes",
        /// It is reached.
        Reachable = "reachable",
        /// It is never reached.
        Unreachable = "unreachable",
        /// No line of a log matches the pattern in its message. A manifest makes this claim.
        LogNever = "log-never",
        /// Some line does.
        LogSometimes = "log-sometimes",
    }
}

impl AssertionKind {
    /// Whether it claims that something happens.
    pub fn must_be_met(self) -> bool {
        use AssertionKind::*;
        matches!(self, Always | Sometimes | Reachable | LogSometimes)
    }

    /// Whether it is about logs, and not from an SDK.
    pub fn is_about_logs(self) -> bool {
        matches!(self, AssertionKind::LogNever | AssertionKind::LogSometimes)
    }
}

/// What a line says about an assertion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AssertionOutcome {
    /// It exists, or its *sometimes* was false.
    Declared,
    /// It was reached, with a true condition if it has one.
    Met,
    /// An *always* was false, or an *unreachable* was reached.
    Failed,
}

/// One line about an assertion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssertionEvent {
    /// What it claims.
    pub kind: AssertionKind,
    /// Its message, which identifies it.
    pub message: String,
    /// Its file and line.
    pub place: Option<String>,
    /// The values that the program added; null if there are none.
    pub details: Json,
    /// What happened.
    pub outcome: AssertionOutcome,
}

/// Reads the assertions in a line; `None` for one that is cut off before its outcome.
///
/// A process may have been killed in the middle of the line, and another one may have continued it.
pub fn parse_line(line: &str) -> Vec<Option<AssertionEvent>> {
    let parse = |text: &str| {
        let mut fields = AssertionFields::default();
        let object = text.trim_start().strip_prefix(':')?;
        // The fields before an error still count.
        let _ = serde_json::Deserializer::from_str(object).deserialize_map(&mut fields);
        fields.into_event()
    };
    line.split(KEY).skip(1).map(parse).collect()
}

#[derive(Default)]
struct AssertionFields {
    assert_type: Option<String>,
    condition: Option<bool>,
    hit: Option<bool>,
    must_hit: Option<bool>,
    message: Option<String>,
    id: Option<String>,
    location: Json,
    details: Json,
}

impl<'de> Visitor<'de> for &mut AssertionFields {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an assertion")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        while let Some(name) = fields.next_key::<String>()? {
            match name.as_str() {
                "assert_type" => self.assert_type = fields.next_value()?,
                "condition" => self.condition = fields.next_value()?,
                "hit" => self.hit = fields.next_value()?,
                "must_hit" => self.must_hit = fields.next_value()?,
                "message" => self.message = fields.next_value()?,
                "id" => self.id = fields.next_value()?,
                "location" => self.location = fields.next_value()?,
                "details" => self.details = fields.next_value()?,
                _ => drop(fields.next_value::<IgnoredAny>()?),
            }
        }
        Ok(())
    }
}

impl AssertionFields {
    fn into_event(self) -> Option<AssertionEvent> {
        use AssertionKind::*;
        // `display_type` can be any text.
        let kind = match (self.assert_type.as_deref()?, self.must_hit) {
            ("always", Some(false)) => AlwaysOrUnreachable,
            ("always", _) => Always,
            ("sometimes", _) => Sometimes,
            ("reachability", Some(true)) => Reachable,
            ("reachability", Some(false)) => Unreachable,
            _ => return None,
        };

        // The SDKs disagree on the condition of a declaration, and on that of an *unreachable*.
        let outcome = match kind {
            _ if !self.hit? => AssertionOutcome::Declared,
            Reachable | LogSometimes => AssertionOutcome::Met,
            Unreachable | LogNever => AssertionOutcome::Failed,
            _ if self.condition? => AssertionOutcome::Met,
            Sometimes => AssertionOutcome::Declared,
            Always | AlwaysOrUnreachable => AssertionOutcome::Failed,
        };

        let file = self.location["file"].as_str().filter(|it| !it.is_empty());
        let line = self.location["begin_line"].as_u64().unwrap_or(0);
        Some(AssertionEvent {
            kind,
            message: self.message.or(self.id)?,
            place: file.map(|file| format!("{file}:{line}")),
            details: self.details,
            outcome,
        })
    }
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
