//! The text of a note, with the advice apart from the finding, so that no screen cuts the advice
//! off.

use std::fmt;

use serde::{Serialize, Serializer};

/// The text of a note. JSON and files have it as one sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoteText {
    /// A sentence that may contain advice anywhere. It is always shown in full.
    Whole(String),
    Parts {
        /// The observation. A terminal that is full shows only its beginning.
        finding: String,
        /// The next step for the user, which is always shown in full.
        advice: Option<String>,
    },
}

impl NoteText {
    /// A note without advice.
    pub fn finding(finding: impl Into<String>) -> NoteText {
        NoteText::Parts {
            finding: finding.into(),
            advice: None,
        }
    }

    pub fn with_advice(finding: impl Into<String>, advice: impl Into<String>) -> NoteText {
        NoteText::Parts {
            finding: finding.into(),
            advice: Some(advice.into()),
        }
    }
}

impl From<String> for NoteText {
    fn from(sentence: String) -> NoteText {
        NoteText::Whole(sentence)
    }
}

impl From<&str> for NoteText {
    fn from(sentence: &str) -> NoteText {
        NoteText::Whole(sentence.to_owned())
    }
}

impl fmt::Display for NoteText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NoteText::Whole(text)
            | NoteText::Parts {
                finding: text,
                advice: None,
            } => f.write_str(text),
            NoteText::Parts {
                finding,
                advice: Some(advice),
            } => write!(f, "{finding}; {advice}"),
        }
    }
}

impl Serialize for NoteText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::{RunNote, ThinKind};

    #[test]
    fn json_has_a_note_as_one_sentence() {
        let text = NoteText::with_advice("clients wait", "try --concurrency 9");
        let notes = [
            RunNote::Thin(ThinKind::LowRate.note(text.clone())),
            RunNote::InParts(text),
        ];
        let sentence = "clients wait; try --concurrency 9";
        assert_eq!(
            serde_json::json!(notes),
            serde_json::json!([sentence, sentence])
        );
    }
}
