//! The outputs at which the `crash-at` fault makes a node end itself. An *output* is a message, a
//! response or a write to the node's disk (a *persist*).

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tribunal_adapter::span;

words! {
    /// The kind of output after which a node ends itself.
    CrashAfter, "an output", {
        /// A message to another node.
        Send = "send",
        /// A response to a client whose request took effect.
        Answer = "answer",
        /// A message that overtakes an earlier persist.
        EarlySend = "early-send",
        /// A response that overtakes an earlier persist.
        EarlyAnswer = "early-answer",
        /// A persist that is durable. Outputs that wait for it have not left yet.
        Persist = "persist",
        /// The request for a persist, before it is written. Outputs that do not wait for a persist
        /// have left.
        PersistAsked = "persist-asked",
    }
}

impl CrashAfter {
    /// Returns whether the output overtakes an earlier persist.
    pub fn is_early(self) -> bool {
        matches!(self, CrashAfter::EarlySend | CrashAfter::EarlyAnswer)
    }

    /// Returns what such an output is: a message or a record, whose kind can be chosen. `None` for
    /// responses.
    pub fn is_a(self) -> Option<Carrier> {
        match self {
            CrashAfter::Send | CrashAfter::EarlySend => Some(Carrier::Message),
            CrashAfter::Persist | CrashAfter::PersistAsked => Some(Carrier::Record),
            CrashAfter::Answer | CrashAfter::EarlyAnswer => None,
        }
    }
}

tribunal_histories::named_enum! {
    /// A type of output with several kinds, which the system names.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    pub enum Carrier {
        /// A message between nodes.
        Message = "message",
        /// A record on disk. A persist has the kinds of all records in it.
        Record = "record",
    }
}

/// An output after which a node ends itself: `send`, or only messages or records of one kind, such
/// as `send:vote-reply`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CrashOutput {
    /// The kind of output.
    pub after: CrashAfter,
    /// The system's name for the kind of message or record; any if not given.
    pub of: Option<String>,
}

impl fmt::Display for CrashOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.of {
            Some(of) => write!(f, "{}:{of}", self.after),
            None => self.after.fmt(f),
        }
    }
}

impl FromStr for CrashOutput {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let (after, of) = match text.split_once(':') {
            Some((after, of)) => (after, Some(of.to_owned())),
            None => (text, None),
        };
        let after = CrashAfter::from_str(after).map_err(|error| error.to_string())?;
        match (after.is_a(), of) {
            (None, Some(of)) => Err(format!("{after} has no kinds: remove :{of}")),
            (_, of) => Ok(CrashOutput { after, of }),
        }
    }
}

/// An option for `crash-at`: an output, such as `persist`, or a particular one, such as
/// `persist#3`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CrashChoice {
    /// The kind of output.
    pub output: CrashOutput,
    /// The number of the output, from 1; random if not given.
    pub ordinal: Option<u64>,
}

impl CrashChoice {
    /// Returns every kind of output, without restrictions.
    pub fn any() -> Vec<CrashChoice> {
        let choice = |&after| CrashChoice {
            output: CrashOutput { after, of: None },
            ordinal: None,
        };
        CrashAfter::ALL.iter().map(choice).collect()
    }
}

impl fmt::Display for CrashChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ordinal {
            Some(ordinal) => write!(f, "{}#{ordinal}", self.output),
            None => self.output.fmt(f),
        }
    }
}

impl FromStr for CrashChoice {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let (output, ordinal) = match text.split_once('#') {
            Some((output, ordinal)) => (output, Some(ordinal)),
            None => (text, None),
        };
        let counted = |text: &str| match text.parse() {
            Ok(0) | Err(_) => Err(format!(
                "expected a number from 1 after #, as in {output}#3; found {text:?}"
            )),
            Ok(ordinal) => Ok(ordinal),
        };
        Ok(CrashChoice {
            output: output.parse()?,
            ordinal: ordinal.map(counted).transpose()?,
        })
    }
}

as_typed!(CrashOutput, CrashChoice);

/// The place at which a node ends itself.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CrashPlace {
    /// The kind of output.
    pub after: CrashOutput,
    /// The number of the output, from 1, counted from when the harness asks the node to crash.
    pub ordinal: u64,
    /// The time between the crash of the first target and the kill of the others.
    #[serde(with = "span", skip_serializing_if = "Duration::is_zero", default)]
    pub lag: Duration,
}

impl fmt::Display for CrashPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.after, self.ordinal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_output_may_name_the_kind_of_what_it_carries() {
        for text in ["send", "early-send:vote-reply", "persist-asked:append"] {
            assert_eq!(text.parse::<CrashOutput>().unwrap().to_string(), text);
        }
        let choice: CrashChoice = "send:vote-reply#3".parse().unwrap();
        assert_eq!(
            (choice.to_string().as_str(), choice.ordinal),
            ("send:vote-reply#3", Some(3))
        );
        for wrong in ["persist#0", "persist#", "persist#first"] {
            let error = wrong.parse::<CrashChoice>().unwrap_err();
            assert!(error.contains("from 1 after #"), "{error}");
        }
        let error = "answer:write".parse::<CrashOutput>().unwrap_err();
        assert_eq!(error, "answer has no kinds: remove :write");
        let error = "sends:vote".parse::<CrashOutput>().unwrap_err();
        assert!(error.contains("did you mean send?"), "{error}");
    }
}
