//! Remembers the steps that a model has taken, and checks its replies. The model is a user's
//! specification, often a program in another language. The module `steps` makes all its requests
//! through this cache.
//!
//! Asking a model takes a thousand times as long as a step of a built-in specification. All keys
//! begin in the same state, and a check of a history that is still being recorded repeats the same
//! steps many times. So all searches for an order share one cache.
//!
//! The cache and the searches rely on a deterministic model. So some steps are *confirmed*: they
//! are requested a second time, and the two replies must be equal. A model that fails this test, or
//! changes the state in a read, has made a *mistake*. All further requests then fail.
//!
//! A *reply* comes from the model. A *response*, `answer` in the code, is what the server under
//! test returns to its client.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use super::describe::{self, call_text, state_text};
use super::{AnswerPart, ModelError, ModelOutcome, ModelSpec, ModelState, StepReply, StepRequest};
use crate::heap_size;

/// The size at which the cache is emptied. It holds about 100,000 steps of a small model.
const BYTES_MAX: usize = 64 << 20;

/// The number of initial steps that are all requested twice. A model that uses a clock or a global
/// variable shows that at once.
const FIRST_REPEATED: usize = 500;
/// After those, one step in this many is requested twice, which costs 3 % of the time.
const REPEAT_PERIOD: usize = 32;

/// An operation of the model, identified by its position, with its argument.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(super) struct ModelCall {
    pub(super) operation: usize,
    pub(super) argument: Value,
}

/// A request to the model, which is also the key of the cache.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Step {
    pub(super) state: Arc<ModelState>,
    pub(super) call: Arc<ModelCall>,
    /// The parts of the server's response that the model has asked for so far.
    pub(super) parts: Vec<AnswerPart>,
}

/// A [`StepReply`] in a form that can be compared.
#[derive(PartialEq, Eq)]
pub(super) enum Reply {
    Outcomes(Vec<Outcome>),
    /// The model needs the part of the server's response at this path, such as an id that the
    /// server chose.
    Ask(Vec<Value>),
    Error(ModelError),
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) state: Arc<ModelState>,
    /// The response, sorted if it is unordered.
    pub(super) answer: Value,
    pub(super) is_unordered: bool,
}

impl Outcome {
    pub(super) fn has_answer(&self, answer: &Value) -> bool {
        match answer {
            Value::List(_) if self.is_unordered => sorted(answer.clone()) == self.answer,
            _ => *answer == self.answer,
        }
    }
}

/// The model has made a mistake, which [`ModelSpec::failure`] describes.
pub(super) struct ModelFailed;

/// The cache of a model's replies, and its first mistake.
#[derive(Default)]
pub(super) struct StepMemo {
    steps: Mutex<KnownSteps>,
    /// The number of steps that were not in the cache.
    request_count: AtomicUsize,
    /// The description of the first mistake.
    failure: Mutex<Option<String>>,
    /// True if `failure` is set. Each step tests this, which needs no lock.
    has_failed: AtomicBool,
}

#[derive(Default)]
struct KnownSteps {
    replies: FxHashMap<Step, KnownReply>,
    bytes: usize,
}

#[derive(Clone)]
struct KnownReply {
    reply: Arc<Reply>,
    /// True if the model has given this reply twice.
    is_confirmed: bool,
}

impl StepMemo {
    /// Records a mistake. Only the first is kept, because later ones often follow from it.
    pub(super) fn fail(&self, why: String) -> ModelFailed {
        self.failure.lock().get_or_insert(why);
        self.has_failed.store(true, Relaxed);
        ModelFailed
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    pub(super) fn take_failure(&self) -> Option<String> {
        self.has_failed.store(false, Relaxed);
        self.failure.lock().take()
    }

    fn remember(&self, step: &Step, known: KnownReply) {
        let mut steps = self.steps.lock();
        if steps.bytes > BYTES_MAX {
            *steps = KnownSteps::default();
        }
        steps.bytes += bytes_of(step, &known.reply);
        steps.replies.insert(step.clone(), known);
    }
}

impl ModelSpec {
    /// Returns the reply to a step. If `must_confirm` is true, the model must have given that reply
    /// twice. A search that finds no order is repeated with this flag, so that no violation rests
    /// on a model that is not deterministic.
    pub(super) fn reply(&self, step: &Step, must_confirm: bool) -> Result<Arc<Reply>, ModelFailed> {
        if self.memo.has_failed.load(Relaxed) {
            return Err(ModelFailed);
        }

        // Release the lock before calling the model, so that other threads can continue.
        let known = self.memo.steps.lock().replies.get(step).cloned();
        let (reply, needs_repeat) = match known {
            Some(known) if known.is_confirmed || !must_confirm => return Ok(known.reply),
            // The reply is cached, but has yet to be confirmed.
            Some(known) => (known.reply, true),
            None => {
                let count = self.memo.request_count.fetch_add(1, Relaxed);
                let is_sample = count < FIRST_REPEATED || count.is_multiple_of(REPEAT_PERIOD);
                let is_repeat = false;
                let reply = Arc::new(self.request(step, is_repeat)?);
                (reply, must_confirm || is_sample)
            }
        };

        if needs_repeat {
            self.confirm(step, &reply)?;
        }
        let known = KnownReply {
            reply: Arc::clone(&reply),
            is_confirmed: needs_repeat,
        };
        self.memo.remember(step, known);
        Ok(reply)
    }

    /// Reports a mistake at a step. Its location is `place`, or else the operation's definition.
    pub(super) fn fail_at(&self, step: &Step, place: Option<&str>, what: &str) -> ModelFailed {
        let operation = &self.operations()[step.call.operation];
        let place = place.or(operation.place.as_deref());
        let place = place.map_or(String::new(), |place| format!("{place}: "));
        let call = call_text(operation, &step.call.argument);

        let mut text = format!("{place}`{call}` {what}");
        text += &format!("\n  state before the call: {}", state_text(&step.state));
        text.extend(step.parts.iter().map(describe::part_line));
        self.memo.fail(text)
    }

    /// Sends a step to the model itself. `is_repeat` tells it that the request only confirms an
    /// earlier one.
    fn request(&self, step: &Step, is_repeat: bool) -> Result<Reply, ModelFailed> {
        let operation = &self.operations()[step.call.operation];
        let request = StepRequest {
            state: &step.state,
            operation: &operation.name,
            argument: &step.call.argument,
            parts: &step.parts,
            is_repeat,
        };
        let outcomes = match self.model.step(&request) {
            Ok(StepReply::Outcomes(outcomes)) => outcomes,
            Ok(StepReply::Ask(path)) => return Ok(Reply::Ask(path)),
            Ok(StepReply::Error(error)) => return Ok(Reply::Error(error)),
            Err(why) => return Err(self.fail_at(step, None, &format!("got no reply: {why}"))),
        };

        let outcomes = in_standard_form(outcomes, &step.state);
        if operation.access.is_read()
            && let Some(changed) = outcomes.iter().find(|it| it.state != step.state)
        {
            let after = state_text(&changed.state);
            let what = format!("is marked as a read, but it changed the state to {after}");
            return Err(self.fail_at(step, None, &what));
        }
        Ok(Reply::Outcomes(outcomes))
    }

    /// Requests a step again, and fails if the reply differs from the `first`.
    fn confirm(&self, step: &Step, first: &Reply) -> Result<(), ModelFailed> {
        let is_repeat = true;
        let second = self.request(step, is_repeat)?;
        if second == *first {
            return Ok(());
        }

        let [first, second] = [first, &second].map(describe::reply_text);
        let what = format!(
            "behaved differently the second time. A model may depend only on its state and its \
             arguments: not on a clock, a random number, a global variable, or the order of a set or \
             a dict (for an order, use a list or an OrderedDict)\n  first:  {first}\n  second: {second}"
        );
        Err(self.fail_at(step, None, &what))
    }
}

/// Normalises outcomes so that they can be compared: fills in unchanged states, and sorts
/// everything whose order has no meaning.
fn in_standard_form(outcomes: Vec<ModelOutcome>, before: &Arc<ModelState>) -> Vec<Outcome> {
    let mut all = Vec::with_capacity(outcomes.len());
    for outcome in outcomes {
        let changed = outcome.state.filter(|state| state != &**before);
        let mut answer = outcome.answer;
        if outcome.is_unordered {
            answer = sorted(answer);
        }
        all.push(Outcome {
            state: changed.map_or_else(|| Arc::clone(before), Arc::new),
            answer,
            is_unordered: outcome.is_unordered,
        });
    }

    all.sort_by(|one, other| {
        (one.state.text(), &one.answer).cmp(&(other.state.text(), &other.answer))
    });
    all.dedup();
    all
}

fn sorted(mut value: Value) -> Value {
    if let Value::List(elements) = &mut value {
        elements.sort();
    }
    value
}

/// Returns the size of a cache entry. A state that several entries share counts each time.
fn bytes_of(step: &Step, reply: &Reply) -> usize {
    let entry = size_of::<(Step, KnownReply)>() + size_of::<ModelCall>() + size_of::<Reply>();
    let mut bytes = entry + step.state.bytes() + heap_size::value(&step.call.argument);
    if let Reply::Outcomes(outcomes) = reply {
        for outcome in outcomes {
            bytes += size_of::<Outcome>() + heap_size::value(&outcome.answer);
            if !Arc::ptr_eq(&outcome.state, &step.state) {
                bytes += outcome.state.bytes();
            }
        }
    }
    bytes
}
