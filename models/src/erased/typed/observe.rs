//! Records each step of a search or a simulation in the two memories of the past that a state has,
//! and reports the violations that they show.
//!
//! - The *ghost* is the system's own record, such as who led which term. `GhostObserver` passes it
//!   the events of a step.
//! - The clients' *history* has their operations and results. It is checked for linearizability
//!   after each result. Up to 32 operations, an incremental checker does that. Only simulations
//!   have *long* histories, with more. These are checked as a whole, and only at the end.
//!
//! A step reaches the history through these functions:
//!
//! 1. `record_events` adds the step's request and responses.
//! 2. `judge_history` decides after each new result whether the history is still linearizable.
//! 3. If it is not, `name_violation` looks for a more specific property that it violates. One is
//!    *Fail Means Never*: an operation that was reported as failed never takes effect.
//!
//! The last two use `has_order`, which searches the whole history for an order.
//!
//! One step can cause a violation in both memories, and the earlier one is reported. So a
//! `FirstViolation` has a position: `NODE_POSITION` for the change of the node itself, and n for
//! its nth output. The parameter `only` names the one property that the user wants checked, if any.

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

/// The position of a node's own events in a step. They come before its outputs, which count from 1.
const NODE_POSITION: usize = 0;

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

    fn observe_start(
        &self,
        nodes: &[AnyNode],
        outputs: &[AnyOutput],
    ) -> (AnyValue, FirstViolation) {
        let mut ghost = S::Ghost::default();
        let mut observer = GhostObserver::new(&self.system, Draft::in_place(&mut ghost), None);
        let nodes = || (1..).map(NodeId).zip(nodes.iter().map(|node| node.typed()));
        for (id, node) in nodes() {
            let durable = node.durable();
            observer.observe(NODE_POSITION, NodeEvent::Persisted { node: id, durable });
        }
        observer.observe_outputs(outputs);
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
            outputs: outcome.outputs,
        };
        let ghost = ghost.get();
        let mut observer = GhostObserver::new(&self.system, Draft::new(ghost), only);
        observer.observe_step(&step);

        // The observer may have written to its copy of the ghost without changing it.
        let changed = observer.draft.written().filter(|written| written != ghost);
        (changed.map(AnyValue::new), observer.first)
    }

    fn update_history(
        &self,
        history: &mut AnyHistory,
        events: &ClientEvents<'_>,
        only: OnlyProperty,
    ) -> FirstViolation {
        history.change::<S, _>(|history| self.record_events(history, events, only))
    }

    /// Returns two flags, from which the report tells whether a property was really tested:
    /// `has_result` for linearizability, and `refused` for Fail Means Never. A checkpoint saves and
    /// restores them.
    fn answer_flags(&self) -> [bool; 2] {
        [&self.has_result, &self.refused].map(|flag| flag.load(Ordering::Relaxed))
    }

    fn restore_flags(&self, [has_result, refused]: [bool; 2]) {
        self.has_result.fetch_or(has_result, Ordering::Relaxed);
        self.refused.fetch_or(refused, Ordering::Relaxed);
    }

    /// A history that is too hard to check counts as consistent.
    fn is_consistent(&self, history: &AnyHistory, mode: HistoryMode, only: OnlyProperty) -> bool {
        self.has_order(history.typed::<S>(), mode, only) != Some(false)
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
        let mut first_violation = None;
        // A simulation can have so many open operations that the checker would fill the memory. So
        // it lets the checker give up, and reports the history as not checked. The model checker
        // has no such result for a state, so it sets no limit.
        let is_simulation = events.defers_long_history;
        if is_simulation {
            history.limit_effort();
        }
        // The node has crashed, and forgotten the requests that it had received.
        if events.forgot {
            history.forget_requests(events.node);
        }
        if let Some(operation) = events.request {
            history.request(operation, events.node, self.call(operation, only));
        }

        for (index, output) in events.outputs.iter().enumerate() {
            let AnyOutput::Answer(answer) = output else {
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
            let has_completed = history.answer(operation, events.node, outcome, returned);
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
    fn judge_history(&self, history: &HistoryOf<S>, only: OnlyProperty) -> HistoryVerdict {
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
    fn has_order(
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
            // An operation that no property checks has no call.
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

/// A step of a node, as far as observers see it.
pub(super) struct SeenStep<'a, M: Machine> {
    pub(super) id: NodeId,
    /// The state machine before the step. `None` after a crash, or if it was hidden because outputs
    /// waited for the disk.
    pub(super) before: Option<&'a M>,
    pub(super) after: &'a Node<M>,
    pub(super) is_crash: bool,
    /// True if the content of the disk was written.
    pub(super) wrote: bool,
    /// The outputs that left the node.
    pub(super) outputs: &'a [AnyOutput],
}

/// Passes events to `ModelSystem::observe`, and keeps the first violation.
pub(super) struct GhostObserver<'a, S: ModelSystem> {
    system: &'a S,
    /// The ghost, which is copied at the first write if other states share it.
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

    /// Passes on the events of a step: completed disk writes, a crash, the node itself, and then
    /// its outputs.
    pub(super) fn observe_step(&mut self, step: &SeenStep<'_, S::Machine>) {
        let (node, final_disk) = (step.id, step.after.durable());
        // If several writes completed in the step, these are the states of the disk in between.
        let earlier_disks = step.outputs.iter().filter_map(|output| match output {
            AnyOutput::Durable(durable) => Some(&**durable.get::<Shared<_>>()),
            _ => None,
        });
        for durable in earlier_disks.chain(step.wrote.then_some(final_disk)) {
            self.observe(NODE_POSITION, NodeEvent::Persisted { node, durable });
        }
        if step.is_crash {
            let durable = final_disk;
            self.observe(NODE_POSITION, NodeEvent::Crashed { node, durable });
        }

        self.observe_node(node, step.before, step.after);
        self.observe_outputs(step.outputs);
    }

    fn observe(&mut self, position: usize, event: NodeEvent<'_, S::Machine>) {
        let mut broken = Vec::new();
        self.system.observe(&mut self.draft, event, &mut broken);
        if !broken.is_empty() {
            keep_first(&mut self.first, position, broken, self.only);
        }
    }

    /// Shows a node to the ghost, unless some of its outputs still wait for its disk. Nobody has
    /// seen such a state, and a crash could undo it.
    fn observe_node(&mut self, id: NodeId, before: Option<&S::Machine>, node: &Node<S::Machine>) {
        if let Some(after) = node.shown() {
            let event = NodeEvent::Shown {
                node: id,
                before,
                after,
                clock: node.clock(),
            };
            self.observe(NODE_POSITION, event);
        }
    }

    fn observe_outputs(&mut self, outputs: &[AnyOutput]) {
        for (position, output) in (NODE_POSITION + 1..).zip(outputs) {
            match output {
                AnyOutput::Durable(_) | AnyOutput::BrokenRule(_) => {}
                AnyOutput::Send(envelope) => {
                    let message = &envelope.typed::<S::Machine>().message;
                    let (from, to) = (envelope.from, envelope.to);
                    self.observe(position, NodeEvent::Sent { from, to, message });
                }
                AnyOutput::Answer(answer) => {
                    let (operation, outcome) = (answer.operation, answer.typed::<S>());
                    self.observe(position, NodeEvent::Answered { operation, outcome });
                }
            }
        }
    }
}

fn is_checked(property: &'static str, only: OnlyProperty) -> bool {
    only.is_none_or(|only| only == property)
}

/// Stores the first violation of a checked property in `first`, unless that has one already.
fn keep_first(
    first: &mut FirstViolation,
    position: usize,
    broken: impl IntoIterator<Item = Violation>,
    only: OnlyProperty,
) {
    if first.is_none() {
        let checked = broken.into_iter().find(|it| is_checked(it.property, only));
        *first = checked.map(|broken| (position, broken));
    }
}
