//! Passes the events of a step to a system's *ghost*, its record of past events, and to its
//! clients' history. Also checks that history.
//!
//! A node is *shown* if none of its outputs waits for its disk. Only then may observers see its
//! state machine. `left` is always the list of outputs that have left a node.

use std::sync::atomic::Ordering;

use tribunal_checker::specification::{Effect, Specification};
use tribunal_checker::{Limits, Order, TimedCall, check_calls, is_linearizable_small};
use tribunal_machine::{Machine, NodeId};

use super::TypedSystem;
use crate::checking::judge::HistoryMode;
use crate::definition::object::{HistoryOf, Object, ReturnOf};
use crate::definition::system::{Check, Draft, ModelSystem, NodeEvent, Response, Violation};
use crate::erased::dyn_system::{
    AnyOutput, ClientEvents, DynObserver, FirstViolation, GhostUpdate, HistoryVerdict, OnlyProperty,
};
use crate::erased::opaque::AnyValue;
use crate::state::clients::{History, Stage};
use crate::state::labels::{AnyHistory, AnyNode};
use crate::state::node::Node;
use crate::state::shared::Shared;
use crate::steps::action::NodeOutcome;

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

impl<S: ModelSystem> DynObserver for TypedSystem<S> {
    fn is_initial(&self, ghost: &AnyValue) -> bool {
        *ghost.get::<S::Ghost>() == S::Ghost::default()
    }

    fn first_history(&self) -> AnyHistory {
        AnyHistory::of::<S>(History::new(self.plan.len(), S::Object::specification()))
    }

    fn observe_start(&self, nodes: &[AnyNode], left: &[AnyOutput]) -> (AnyValue, FirstViolation) {
        let mut ghost = S::Ghost::default();
        let mut observer = GhostObserver::new(&self.system, Draft::in_place(&mut ghost), None);
        let nodes = || (1..).map(NodeId).zip(nodes.iter().map(|node| node.typed()));
        for (id, node) in nodes() {
            let durable = node.durable();
            // The index 0 stands for a node's own events, which come before its outputs.
            observer.observe(0, NodeEvent::Persisted { node: id, durable });
        }
        observer.observe_outputs(left);
        for (id, node) in nodes() {
            observer.observe_node(id, None, node);
        }
        let broken = observer.first;
        (AnyValue::new(ghost), broken)
    }

    fn observe(
        &self,
        ghost: &AnyValue,
        before: Option<&AnyNode>,
        outcome: &NodeOutcome<'_>,
        only: OnlyProperty,
    ) -> GhostUpdate {
        let step = SeenStep {
            id: outcome.id,
            before: before.and_then(|before| before.typed().shown()),
            after: outcome.node.typed(),
            is_crash: before.is_none(),
            wrote: outcome.wrote,
            left: outcome.left,
        };
        let ghost = ghost.get();
        let mut observer = GhostObserver::new(&self.system, Draft::new(ghost), only);
        observer.observe_step(&step);

        // The observer may have written to its copy of the ghost without changing it.
        let other = observer.draft.written().filter(|written| written != ghost);
        (other.map(AnyValue::new), observer.first)
    }

    fn update_history(
        &self,
        history: &mut AnyHistory,
        events: &ClientEvents<'_>,
        only: OnlyProperty,
    ) -> FirstViolation {
        history.change::<S, _>(|history| self.record_events(history, events, only))
    }

    /// Returns `has_result` and `refused`, from which the report tells whether the properties of
    /// histories were tested. A checkpoint saves and restores them.
    fn answer_flags(&self) -> [bool; 2] {
        [&self.has_result, &self.refused].map(|flag| flag.load(Ordering::Relaxed))
    }

    fn restore_flags(&self, [has_result, refused]: [bool; 2]) {
        self.has_result.fetch_or(has_result, Ordering::Relaxed);
        self.refused.fetch_or(refused, Ordering::Relaxed);
    }

    fn is_consistent(&self, history: &AnyHistory, mode: HistoryMode, only: OnlyProperty) -> bool {
        self.check_history(history.typed::<S>(), mode, only) != Some(false)
    }

    fn judge_whole_history(&self, history: &AnyHistory) -> HistoryVerdict {
        self.judge_history(history.typed::<S>(), None)
    }
}

impl<S: ModelSystem> TypedSystem<S> {
    /// Adds the events of one step to the history, and checks the history after each new result.
    fn record_events(
        &self,
        history: &mut HistoryOf<S>,
        events: &ClientEvents<'_>,
        only: OnlyProperty,
    ) -> FirstViolation {
        let mut first = None;
        // Only a simulation sets this flag. A search cannot report a history as not checked, so it
        // may not limit the effort.
        if events.defers_long_history {
            history.limit_effort();
        }
        // The node has crashed, and forgotten the requests that it had received.
        if events.forgot {
            history.forget_requests(events.node);
        }
        if let Some(operation) = events.request {
            history.request(operation, events.node, self.call(operation, only));
        }
        for (index, left) in events.outputs.iter().enumerate() {
            let AnyOutput::Answer(answer) = left else {
                continue;
            };
            let operation = answer.operation;
            let progress = &history.operations()[operation];
            let may_retry = self.system.may_retry(&self.plan[operation].operation);
            // Skip a response that would not reach the client.
            if !progress.is_heard_from(events.node, may_retry) {
                continue;
            }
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
            let is_new = history.answer(operation, events.node, outcome, returned);
            if S::NOTES_WHO_ANSWERS {
                history.note_answerer(operation, events.node);
            }
            // An unknown outcome also tests Fail Means Never: it must not be reported as a failure.
            // The flag `refused` tells the report that this property was tested.
            let stage = &history.operations()[operation].stage;
            if matches!(stage, Stage::Failed | Stage::Open { doubtful: true, .. }) {
                self.refused.store(true, Ordering::Relaxed);
            }
            let is_deferred = events.defers_long_history && history.is_long();
            if is_new && !is_deferred {
                let broken = self.judge_history(history, only).and_then(Result::err);
                take_first(&mut first, index + 1, broken, only);
            }
        }
        first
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
    /// long one as a whole.
    fn judge_history(&self, history: &HistoryOf<S>, only: OnlyProperty) -> HistoryVerdict {
        if history.has_given_up() {
            return None;
        }
        let whole = || self.check_history(history, HistoryMode::Strict, only);
        let is_linearizable = match history.is_long() {
            true => whole()?,
            false => history.is_linearizable(),
        };

        // The plain search never gives up, so it is a second opinion only where it is quick.
        if cfg!(debug_assertions) {
            let stages = history.operations().iter().map(|it| &it.stage);
            let open = stages.filter(|it| matches!(it, Stage::Open { .. })).count();
            assert!(
                open > COMPARED_OPEN_MAX || Some(is_linearizable) == whole(),
                "{history:?}"
            );
        }

        let violation = (!is_linearizable).then(|| self.name_violation(history, only));
        Some(violation.flatten().map_or(Ok(()), Err))
    }

    /// Returns the weakest checked property that a non-linearizable history violates.
    fn name_violation(&self, history: &HistoryOf<S>, only: OnlyProperty) -> Option<Violation> {
        let named = |check: fn(&Check<S>) -> bool| {
            let found = self.judged_properties(only).find(|it| check(&it.check));
            found.map(|property| property.name)
        };
        let judged = |name: &&'static str| may_break(name, only);
        // If leaving the failed operations open explains the history, one of them took effect.
        let fail_means_never = named(|check| matches!(check, Check::FailMeansNever));
        if let Some(property) = fail_means_never.filter(judged)
            && self.check_history(history, HistoryMode::FailedAreOpen, only) == Some(true)
        {
            let why = "an operation that was reported as failed took effect";
            return Some(Violation::new(property, why));
        }
        let serializable = named(|check| matches!(check, Check::Serializable));
        if let Some(property) = serializable.filter(judged)
            && self.check_history(history, HistoryMode::Timeless, only) == Some(false)
        {
            let why = "no serial order of the operations explains their results";
            return Some(Violation::new(property, why));
        }
        let why = "no order of the operations explains their results";
        let linearizable = named(|check| matches!(check, Check::Linearizable));
        linearizable.map(|property| Violation::new(property, why))
    }

    /// Searches for an order that explains the whole history. Returns whether there is one, or
    /// `None` if the search gave up.
    fn check_history(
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
            let Some(call) = self.call(index, only) else {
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
        // A seed may have dozens of failed operations. If they count as open, only a search with a limit ends.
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

/// A step of a node, as far as observers see it.
pub(super) struct SeenStep<'a, M: Machine> {
    pub(super) id: NodeId,
    /// The state machine before the step, if it was shown and has not crashed.
    pub(super) before: Option<&'a M>,
    pub(super) after: &'a Node<M>,
    pub(super) is_crash: bool,
    pub(super) wrote: bool,
    /// The outputs that left the node.
    pub(super) left: &'a [AnyOutput],
}

/// Passes events to `ModelSystem::observe`, and keeps the first violation.
pub(super) struct GhostObserver<'a, S: ModelSystem> {
    system: &'a S,
    pub(super) draft: Draft<'a, S::Ghost>,
    pub(super) first: FirstViolation,
    only: OnlyProperty,
}

impl<'a, S: ModelSystem> GhostObserver<'a, S> {
    pub(super) fn new(system: &'a S, draft: Draft<'a, S::Ghost>, only: OnlyProperty) -> Self {
        GhostObserver {
            system,
            draft,
            first: None,
            only,
        }
    }

    /// Passes on the events of a step: persists, a crash, the node itself, and then its outputs.
    pub(super) fn observe_step(&mut self, step: &SeenStep<'_, S::Machine>) {
        let (node, last) = (step.id, step.after.durable());
        // If several persists completed in the step, these are the states of the disk in between.
        let passed = step.left.iter().filter_map(|left| match left {
            AnyOutput::Durable(durable) => Some(&**durable.get::<Shared<_>>()),
            _ => None,
        });
        for durable in passed.chain(step.wrote.then_some(last)) {
            self.observe(0, NodeEvent::Persisted { node, durable });
        }
        if step.is_crash {
            let durable = last;
            self.observe(0, NodeEvent::Crashed { node, durable });
        }

        self.observe_node(node, step.before, step.after);
        self.observe_outputs(step.left);
    }

    fn observe(&mut self, index: usize, event: NodeEvent<'_, S::Machine>) {
        let mut broken = Vec::new();
        self.system.observe(&mut self.draft, event, &mut broken);
        if !broken.is_empty() {
            take_first(&mut self.first, index, broken, self.only);
        }
    }

    /// Shows a node unless some of its outputs are still waiting.
    fn observe_node(&mut self, id: NodeId, before: Option<&S::Machine>, node: &Node<S::Machine>) {
        if let Some(after) = node.shown() {
            let event = NodeEvent::Shown {
                node: id,
                before,
                after,
                clock: node.clock(),
            };
            self.observe(0, event);
        }
    }

    fn observe_outputs(&mut self, left: &[AnyOutput]) {
        // Index 0 stands for the node's own events, so outputs count from 1.
        for (index, left) in (1..).zip(left) {
            match left {
                AnyOutput::Durable(_) | AnyOutput::BrokenRule(_) => {}
                AnyOutput::Send(envelope) => {
                    let message = &envelope.typed::<S::Machine>().message;
                    let (from, to) = (envelope.from, envelope.to);
                    self.observe(index, NodeEvent::Sent { from, to, message });
                }
                AnyOutput::Answer(answer) => {
                    let (operation, outcome) = (answer.operation, answer.typed::<S>());
                    self.observe(index, NodeEvent::Answered { operation, outcome });
                }
            }
        }
    }
}

fn may_break(property: &'static str, only: OnlyProperty) -> bool {
    only.is_none_or(|only| only == property)
}

/// Stores the first violation of a checked property in `first`, unless that has one already.
fn take_first(
    first: &mut FirstViolation,
    at: usize,
    broken: impl IntoIterator<Item = Violation>,
    only: OnlyProperty,
) {
    if first.is_none() {
        let judged = broken.into_iter().find(|it| may_break(it.property, only));
        *first = judged.map(|broken| (at, broken));
    }
}
