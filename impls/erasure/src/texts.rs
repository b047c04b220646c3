//! The store as clients see it.

use serde::{Deserialize, Serialize};
use tribunal_own::{Effect, Object};

/// An object that holds the last written text; empty at first.
#[derive(Clone, Copy, Debug)]
pub enum Text {}

/// The calls of a [`Text`]. A read returns the text, and a write returns `None`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TextCall {
    /// Read the text.
    Read,
    /// Write this text.
    Write(String),
}

impl Object for Text {
    type State = Option<String>;
    type Call = TextCall;
    type Return = Option<String>;

    fn perform(current: &mut Option<String>, call: &TextCall) -> Option<String> {
        match call {
            TextCall::Read => current.clone(),
            TextCall::Write(text) => {
                *current = Some(text.clone());
                None
            }
        }
    }

    /// Returns the sample write with this number, for models. The store cuts a text into one piece
    /// for each node. The number is repeated throughout the text, so that two samples differ in
    /// every piece.
    fn change(number: u64) -> TextCall {
        TextCall::Write(format!("{} ", number + 1).repeat(8))
    }

    fn read() -> Option<TextCall> {
        Some(TextCall::Read)
    }

    fn effect(call: &TextCall, returned: Option<&Option<String>>) -> Effect<Option<String>> {
        match (call, returned) {
            (TextCall::Read, current) => Effect::Observe(current.cloned()),
            (TextCall::Write(text), None | Some(None)) => Effect::Replace(Some(text.clone())),
            (TextCall::Write(_), Some(Some(_))) => Effect::Other,
        }
    }
}
