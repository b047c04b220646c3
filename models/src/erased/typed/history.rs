//! Adds the requests and responses of a step to the clients' history, and checks that the history
//! is linearizable.
//!
//! A history is *long* if it has more than 32 operations, which happens only in simulations.
//!
//! | history | is checked | by | which gives up |
//! |---|---|---|---|
//! | of a search | after each result | an incremental checker | never |
//! | short, of a simulation | after each result | an incremental checker | after a fixed effort |
//! | long | at the end | `has_order` | at `LONG_HISTORY_LIMITS` |
//!
//! If the history is not linearizable, `name_violation` looks for a more specific property that it
//! violates, also with `has_order`. One such property is *Fail Means Never*: an operation that was
//! reported as failed never takes effect.
//!
//! The parameter `only` names the one property that the user wants checked, if any.

use std::sync::atomic::Ordering;

use tribunal_checker::specification::{Effect, Specification};
use tribunal_checker::{Limits, Order, TimedCall, check_calls, is_linearizable_small};

use super::TypedSystem;
use super::observe::{NODE_POSITION, is_checked, keep_first};
use crate::checking::judge::HistoryMode;
use crate::definition::object::{HistoryOf, Object, ReturnOf};
use crate::definition::system::{Check, ModelSystem, Response, Violation};
use crate::erased::dyn_system::{
    AnyOutput, ClientEvents, FirstViolation, HistoryVerdict, OnlyProperty,
};
use crate::state::clients::Stage;

/// The limits for checking a long history. There is no time limit, because that would not give the
/// same verdict on every host.
const LONG_HISTORY_LIMITS: Limits = Limits {
    time: None,
    memory: Some(16 << 20),
    threads: 1,
};

/// The maximum number of open operations in a history that a debug build checks twice.
const COMPARED_OPEN_MAX: usize = 6;

/// The maximum number of open and failed operations for which every order can be tried within a
/// second.
const FAILED_OPEN_MAX: usize = 8;

impl<S: ModelSystem> TypedSystem<S> {
    /// Adds the events of one step to the history, and checks the history after each new result.
    pub(super) fn record_events(
        &self,
        history: &mut HistoryOf<S>,
        events: &ClientEvents<'_>,
        only: OnlyProperty,
    ) -> FirstViolation {
        let mut first_violation = None;
        // Only simulations set this flag.
        let is_simulation = events.defers_long_history;
        // A simulation can have so many open operations that the checker would fill the memory. So
        // it lets the checker give up, and reports the history as not checked. A search has no such
        // result for a state, so it sets no limit.
        if is_simulation {
            history.limit_effort();
        }
        // The node has crashed, and forgotten the requests that it had received.
        if events.forgot {
            history.forget_requests(events.node);
        }
        if let Some(operation) = events.request {
            history.request(operation, events.node, self.checked_call(operation, only));
        }

        for (index, output) in events.outputs.iter().enumerate() {
            let AnyOutput::Answer(answer) = output else {
                continue;
            };
            let operation = answer.operation;
            let progress = &history.operations()[operation];
            let may_retry = self.system.may_retry(&self.plan[operation].operation);
            // The node has no client for this response, because it has answered already or has
            // crashed since the request. The history stays unchanged.
            if !progress.is_heard_from(events.node, may_retry) {
                continue;
            }
            // The response is lost on its way, so the client must assume that the operation may
            // have taken effect.
            if events.answer_lost {
                history.lose_answer(operation, events.node);
                continue;
            }

            let planned = &self.plan[operation].operation;
            let outcome = self.system.outcome(planned, answer.typed::<S>().clone());
            let returned = |response: &Response<S>| {
                let returned = S::Object::returned(response);
                self.record_result(operation, &returned);
                returned
            };
            let has_completed = history.answer(operation, events.node, outcome, returned);
            // Some systems have properties that ask which node answered.
            if S::NOTES_WHO_ANSWERS {
                history.note_answerer(operation, events.node);
            }

            // Note for the report that Fail Means Never was tested. A refusal tests it. So does an
            // unknown outcome (`doubtful`), which the node could have reported as a failure by
            // mistake.
            let stage = &history.operations()[operation].stage;
            if matches!(stage, Stage::Failed | Stage::Open { doubtful: true, .. }) {
                self.refused.store(true, Ordering::Relaxed);
            }

            let is_deferred = is_simulation && history.is_long();
            if has_completed && !is_deferred {
                let broken = self.judge_history(history, only).and_then(Result::err);
                let position = NODE_POSITION + 1 + index;
                keep_first(&mut first_violation, position, broken, only);
            }
        }
        first_violation
    }

    /// Sets `has_result` if this result could be wrong, and so tests linearizability. A result that
    /// fits every state of the object, such as that of a write, cannot be wrong.
    fn record_result(&self, operation: usize, returned: &ReturnOf<S>) {
        let Some(call) = S::Object::call(&self.system, &self.plan[operation].operation) else {
            return;
        };
        let effect = S::Object::specification().effect(&call, Some(returned));
        if !matches!(effect, Effect::Replace(_) | Effect::Total) {
            self.has_result.store(true, Ordering::Relaxed);
        }
    }

    /// Checks that the history is linearizable. A short history is checked incrementally, and a
    /// long one as a whole. Returns `None` if the checker gave up.
    pub(super) fn judge_history(
        &self,
        history: &HistoryOf<S>,
        only: OnlyProperty,
    ) -> HistoryVerdict {
        if history.has_given_up() {
            return None;
        }
        let check_whole = || self.has_order(history, HistoryMode::Strict, only);
        let is_linearizable = match history.is_long() {
            true => check_whole()?,
            false => history.is_linearizable(),
        };

        // A debug build compares the incremental verdict with a check of the whole history. That
        // check tries every order and never gives up, so it runs only if few operations are open.
        if cfg!(debug_assertions) {
            let stages = history.operations().iter().map(|it| &it.stage);
            let open = stages.filter(|it| matches!(it, Stage::Open { .. })).count();
            assert!(
                open > COMPARED_OPEN_MAX || Some(is_linearizable) == check_whole(),
                "{history:?}"
            );
        }

        if is_linearizable {
            return Some(Ok(()));
        }
        match self.name_violation(history, only) {
            Some(violation) => Some(Err(violation)),
            // The history violates none of the properties that are checked.
            None => Some(Ok(())),
        }
    }

    /// Returns the most specific violation of a history that is not linearizable. Linearizability
    /// implies both Fail Means Never and serializability, so a violation of those says more, and
    /// they come first. `None` if the history violates no property that is checked.
    fn name_violation(&self, history: &HistoryOf<S>, only: OnlyProperty) -> Option<Violation> {
        // The name that the system gives to its property of this kind, if it has one.
        let name_of = |is_kind: fn(&Check<S>) -> bool| {
            let found = self.judged_properties(only).find(|it| is_kind(&it.check));
            found.map(|property| property.name)
        };
        let is_wanted = |name: &&'static str| is_checked(name, only);

        // If leaving the failed operations open explains the history, one of them took effect.
        let fail_means_never = name_of(|check| matches!(check, Check::FailMeansNever));
        if let Some(property) = fail_means_never.filter(is_wanted)
            && self.has_order(history, HistoryMode::FailedAreOpen, only) == Some(true)
        {
            let why = "an operation that was reported as failed took effect";
            return Some(Violation::new(property, why));
        }

        let serializable = name_of(|check| matches!(check, Check::Serializable));
        if let Some(property) = serializable.filter(is_wanted)
            && self.has_order(history, HistoryMode::Timeless, only) == Some(false)
        {
            let why = "no serial order of the operations explains their results";
            return Some(Violation::new(property, why));
        }

        let why = "no order of the operations explains their results";
        let linearizable = name_of(|check| matches!(check, Check::Linearizable));
        linearizable.map(|property| Violation::new(property, why))
    }

    /// Looks for an order that explains the whole history. Returns whether there is one, or `None`
    /// if the checker gave up.
    pub(super) fn has_order(
        &self,
        history: &HistoryOf<S>,
        mode: HistoryMode,
        only: OnlyProperty,
    ) -> Option<bool> {
        let operations = history.operations();
        let mut timed = Vec::with_capacity(operations.len());
        for (index, progress) in operations.iter().enumerate() {
            let result = match &progress.stage {
                Stage::Planned => continue,
                Stage::Failed if mode != HistoryMode::FailedAreOpen => continue,
                Stage::Failed | Stage::Open { .. } => None,
                Stage::Ok(result) => Some(S::Object::returned(result)),
            };
            let Some(call) = self.checked_call(index, only) else {
                continue;
            };
            let (invoked, completed) = match mode {
                // Make all operations concurrent, so that real time constrains nothing.
                HistoryMode::Timeless => (0, u32::MAX),
                _ => history.times_of(index),
            };
            timed.push(TimedCall {
                call,
                invoked,
                completed: result.map(|returned| (completed, returned)),
            });
        }

        let object = S::Object::specification();
        // `is_linearizable_small` has no limit, and takes exponential time in the open operations.
        // A simulation may have dozens of failed operations. If those count as open, even a short
        // history needs the checker that can give up.
        let open = timed.iter().filter(|it| it.completed.is_none()).count();
        let is_too_open = mode == HistoryMode::FailedAreOpen && open > FAILED_OPEN_MAX;
        if !history.is_long() && !is_too_open {
            return Some(is_linearizable_small(&object, &timed));
        }
        match check_calls(&object, &timed, &LONG_HISTORY_LIMITS) {
            Order::Found(_) => Some(true),
            Order::None(_) => Some(false),
            Order::Unknown(_) => None,
        }
    }
}
