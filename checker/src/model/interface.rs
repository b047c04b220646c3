//! The trait [`Model`], through which the checker consults a sequential specification that is only
//! known at run time, such as a user's program in another language.
//!
//! The checker keeps the states. It sends a state and an operation in a `StepRequest`, and the
//! model's *reply* lists the outcomes that a correct object may have. A *response* is the result
//! that a client gets from the server. Names in the code call it an `answer`.
//!
//! A model cannot predict everything, such as an id that the server chooses. It then asks for that
//! part of the recorded response, and gets the request again:
//!
//! ```text
//! request  state [], create "a", no parts
//! reply    Ask(["id"])
//! request  state [], create "a", the part at ["id"] is 7
//! reply    Outcomes: state [[7, "a"]] with the response {"id": 7}
//! ```

use std::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use tribunal_histories::Value;

/// The behaviour of one correct copy of an object. Several threads may call it at once.
pub trait Model: Send + Sync + 'static {
    /// Returns the operations and the initial state, the same on every call.
    ///
    /// # Errors
    ///
    /// A message for the author of the model.
    fn interface(&self) -> Result<&ModelInterface, String>;

    /// Performs an operation in a state. The reply must depend only on the request.
    ///
    /// # Errors
    ///
    /// A message for the author, if the model gave no reply.
    fn step(&self, request: &StepRequest<'_>) -> Result<StepReply, String>;
}

/// The description of a model.
#[derive(Clone, Debug)]
pub struct ModelInterface {
    /// The operations that the model supports.
    pub operations: Vec<ModelOperation>,
    /// The state of every key before its first operation.
    pub initial: ModelState,
}

/// An operation of a model.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ModelOperation {
    /// The operation's name in histories.
    pub name: String,
    /// The way in which the operation uses the state.
    #[serde(default)]
    pub access: Access,
    /// The names of the operation's parameters, in the order in which reports show them.
    #[serde(default)]
    pub parameters: Vec<String>,
    /// The file and line of the operation's definition, for error messages.
    #[serde(default)]
    pub place: Option<String>,
}

/// The way in which an operation uses the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Access {
    /// The operation may change the state.
    #[default]
    Change,
    /// The operation changes nothing.
    Read,
    /// The operation changes nothing, and may return the response of any earlier state.
    StaleRead,
    /// The operation changes nothing, and is only eventually consistent. Most such reads may return
    /// anything. A history marks a read as *final* if it came after the system had settled, and
    /// only the last final read of each node is checked.
    Eventually,
}

impl Access {
    /// Returns true if the operation changes nothing.
    pub fn is_read(self) -> bool {
        self != Access::Change
    }

    /// Returns true if a wrong response may still become correct when the read is repeated.
    pub fn can_lag(self) -> bool {
        matches!(self, Access::StaleRead | Access::Eventually)
    }
}

/// A state of a model. Two states are the same if their texts are.
#[derive(Clone, Debug)]
pub struct ModelState {
    text: Box<str>,
    /// The model's own form of the state, in case it cannot restore the state from `text`.
    /// Comparisons ignore it.
    saved: Option<Box<str>>,
}

impl ModelState {
    /// Creates a state. The model gets `saved` back with it, and can restore the state from that.
    pub fn new(state: &Json, saved: Option<String>) -> ModelState {
        ModelState {
            text: state.to_string().into(),
            saved: saved.map(Into::into),
        }
    }

    /// Returns the state as JSON, with the fields of objects sorted by name.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the text that the model saved with the state.
    pub fn saved(&self) -> Option<&str> {
        self.saved.as_deref()
    }

    /// Returns the approximate memory use in bytes, for a state that is kept in an `Arc`.
    pub(super) fn bytes(&self) -> usize {
        // The second `size_of` is a rough allowance for the headers of three allocations: the `Arc`
        // and the two texts.
        2 * size_of::<ModelState>() + self.text.len() + self.saved().map_or(0, str::len)
    }
}

impl PartialEq for ModelState {
    fn eq(&self, other: &ModelState) -> bool {
        self.text == other.text
    }
}

impl Eq for ModelState {}

impl Hash for ModelState {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.text.hash(hasher);
    }
}

/// An operation that a model is asked to perform.
#[derive(Clone, Copy, Debug)]
pub struct StepRequest<'a> {
    /// The state before the operation.
    pub state: &'a ModelState,
    /// The name of the operation.
    pub operation: &'a str,
    /// The argument of the operation.
    pub argument: &'a Value,
    /// The parts of the response that the model has asked for. A model asks for a part that it
    /// cannot predict, such as an id that the server chose.
    pub parts: &'a [AnswerPart],
    /// True if the request is sent again only to test that the model is deterministic.
    pub is_repeat: bool,
}

/// A part of the server's response.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
pub struct AnswerPart {
    /// The field names and list positions that lead to the part; empty for the whole response.
    pub path: Vec<Value>,
    /// The part's value; nil if the response has no such part.
    pub value: Value,
}

/// The reply of a model to a [`StepRequest`].
#[derive(Clone, Debug)]
pub enum StepReply {
    /// All outcomes that a correct object may have. Empty if a correct object could not have
    /// returned the given parts of the response.
    Outcomes(Vec<ModelOutcome>),
    /// The model needs the part of the response at this path.
    Ask(Vec<Value>),
    /// The model failed at this step, and can still perform others.
    Error(ModelError),
}

/// One way in which a correct object may perform an operation.
#[derive(Clone, Debug)]
pub struct ModelOutcome {
    /// The state after the operation; `None` if the state is unchanged.
    pub state: Option<ModelState>,
    /// The response.
    pub answer: Value,
    /// True if the response is a list whose elements may come in any order.
    pub is_unordered: bool,
}

/// An exception in a model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelError {
    /// The message.
    pub text: String,
    /// The file and the line.
    pub place: Option<String>,
}
