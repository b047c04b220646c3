//! The lines of JSON that Tribunal exchanges with a user's model, which runs as a child process.
//!
//! After `hello`, the checker sends a `step` for each operation that it tries in some state. The
//! model replies with every correct outcome, and remembers nothing:
//!
//! ```text
//! > {"type":"step","state":3,"f":"add","value":2}
//! < {"type":"step_ok","outcomes":[{"answer":5,"state":5}]}
//! ```
//!
//! The program may also have a *client*, a function that generates the operations of a run.
//! `visit`, `resume` and `leave` drive that. `docs/reference/drivers-and-models.md` describes all
//! lines.

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use serde_json::value::RawValue;
use tribunal_checker::model::{
    AnswerPart, ModelError, ModelOperation, ModelOutcome, ModelState, StepReply, StepRequest,
};
use tribunal_histories::{Value, numbers};

pub const VERSION: u32 = 1;

#[derive(Serialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum Request<'a> {
    Hello {
        version: u32,
    },
    Step {
        state: &'a RawValue,
        /// A text that the model sent with this state, if the state is hard to restore from its
        /// JSON. Tribunal compares states by their JSON, and only hands this text back.
        #[serde(skip_serializing_if = "Option::is_none")]
        saved: Option<&'a str>,
        f: &'a str,
        value: &'a Value,
        /// The parts of the system's response that the model has requested with [`StepLine::Ask`].
        #[serde(skip_serializing_if = "<[_]>::is_empty")]
        parts: &'a [AnswerPart],
        /// True if the request is a repetition, which tests whether the model gives the same reply.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        again: bool,
    },
    /// Begins a *visit*: one call of the user's client function, which generates a short sequence
    /// of operations on one key.
    Visit {
        visit: u64,
        seed: u64,
        /// A name that differs in every visit, such as `c4`. The client can use it for unique
        /// values.
        name: String,
    },
    /// Passes the response to a visit's last operation, or nil if it has none, and asks for the
    /// next operation.
    Resume {
        visit: u64,
        answer: Value,
    },
    /// Ends a visit early.
    Leave {
        visit: u64,
    },
}

impl<'a> Request<'a> {
    pub fn step(request: &StepRequest<'a>) -> Request<'a> {
        Request::Step {
            state: serde_json::from_str(request.state.text()).expect("a state is JSON"),
            saved: request.state.saved(),
            f: request.operation,
            value: request.argument,
            parts: request.parts,
            again: request.is_repeat,
        }
    }

    pub fn to_line(&self) -> String {
        let line = serde_json::to_string(self);
        // Fractions and large numbers are stored as marked texts. Write them as JSON numbers again.
        numbers::unquote_wide_numbers(
            line.expect("a request has no map with other keys than texts"),
        )
    }
}

/// The reply to `hello`.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum HelloReply {
    HelloOk(Hello),
    Error(ErrorLine),
}

#[derive(Deserialize)]
pub struct Hello {
    pub version: u32,
    #[serde(default)]
    pub operations: Vec<ModelOperation>,
    /// The initial state, which may be nil.
    #[serde(default)]
    pub state: Json,
    /// As in `Request::Step`.
    pub saved: Option<String>,
    /// True if the program has a client, and so answers `visit`.
    #[serde(default)]
    pub client: bool,
    /// The files that the program needs, in addition to those in its command.
    #[serde(default)]
    pub files: Vec<String>,
}

#[derive(Deserialize)]
pub struct ErrorLine {
    pub error: String,
    /// The file and line in the user's program, such as `model.py:21`.
    pub place: Option<String>,
}

impl std::fmt::Display for ErrorLine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.place {
            Some(place) => write!(f, "{place}: {}", self.error),
            None => f.write_str(&self.error),
        }
    }
}

/// The reply to `step`.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum StepLine {
    StepOk {
        /// Every correct result of the operation. There are several if the specification leaves the
        /// system a choice, and none if the model rejects the response.
        outcomes: Vec<OutcomeLine>,
    },
    /// The model needs the part of the system's response at `path`, such as an id that the system
    /// chose.
    Ask {
        path: Vec<Value>,
    },
    Error(ErrorLine),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OutcomeLine {
    /// The response that the system must give.
    #[serde(default)]
    answer: Value,
    /// True if that response is a list whose elements may come in any order.
    #[serde(default)]
    unordered: bool,
    /// The new state, which is left out if the state stays the same. Nil is a state like any other.
    #[serde(default, deserialize_with = "present")]
    state: Option<Json>,
    saved: Option<String>,
}

/// Deserializes a field that is present, so that `null` becomes `Some` rather than `None`.
fn present<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Json>, D::Error> {
    Json::deserialize(deserializer).map(Some)
}

impl From<StepLine> for StepReply {
    fn from(line: StepLine) -> StepReply {
        match line {
            StepLine::StepOk { outcomes } => {
                StepReply::Outcomes(outcomes.into_iter().map(ModelOutcome::from).collect())
            }
            StepLine::Ask { path } => StepReply::Ask(path),
            StepLine::Error(ErrorLine { error, place }) => {
                StepReply::Error(ModelError { text: error, place })
            }
        }
    }
}

impl From<OutcomeLine> for ModelOutcome {
    fn from(line: OutcomeLine) -> ModelOutcome {
        ModelOutcome {
            state: line.state.map(|state| ModelState::new(&state, line.saved)),
            answer: line.answer,
            is_unordered: line.unordered,
        }
    }
}

/// The reply to `visit`, `resume` and `leave`.
#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum VisitLine {
    Invoke {
        f: String,
        #[serde(default)]
        value: Value,
        /// The file and line at which the user's client generated the operation.
        place: Option<String>,
    },
    End,
    Error(ErrorLine),
}
