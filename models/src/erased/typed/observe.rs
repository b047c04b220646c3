//! Shows events to a system's ghost and its clients' history.

use std::sync::atomic::Ordering;

use tribunal_checker::specification::{Effect, Specification};
use tribunal_checker::{TimedCall, is_linearizable_small};
use tribunal_machine::NodeId;

use super::TypedSystem;
use crate::checking::judge::HistoryMode;
use crate::definition::object::{HistoryOf, Object, ReturnOf};
use crate::definition::system::{Check, Draft, ModelSystem, NodeEvent, Response, Violation};
use crate::erased::dyn_system::{
    AnyOutput, ClientEvents, DynObserver, FirstViolation, GhostUpdate, OnlyProperty,
};
use crate::erased::opaque::AnyValue;
use crate::state::clients::{History, OpProgress, Stage};
use crate::state::labels::{AnyHistory, AnyNode};
use crate::state::node::Node;
use crate::steps::action::NodeOutcome;

impl<S: ModelSystem> DynObserver for TypedSystem<S> {
    fn is_initial(&self, ghost: &AnyValue) -> bool {
        *ghost.get::<S::Ghost>() == S::Ghost::default()
    }

    fn first_history(&self) -> AnyHistory {
        AnyHistory::of::<S>(History::new(self.plan.len(), S::Object::specification()))
    }

    fn observe_start(&self, nodes: &[AnyNode], left: &[AnyOutput]) -> (AnyValue, FirstViolation) {
        let first = AnyValue::new(S::Ghost::default());
        let mut observer = GhostObserver::new(&self.system, &first, None);
        let nodes = || (1..).map(NodeId).zip(nodes.iter().map(|node| node.typed()));
        for (id, node) in nodes() {
            let durable = node.durable();
            observer.observe(0, NodeEvent::Persisted { node: id, durable });
        }
        observer.observe_outputs(left);
        for (id, node) in nodes() {
            observer.observe_node(id, None, node);
        }
        let (ghost, broken) = observer.finish();
        (ghost.unwrap_or(first), broken)
    }

    fn observe(
        &self,
        ghost: &AnyValue,
        before: Option<&AnyNode>,
        outcome: &NodeOutcome<'_>,
        only: OnlyProperty,
    ) -> GhostUpdate {
        let mut observer = GhostObserver::new(&self.system, ghost, only);
        let (id, after) = (outcome.id, outcome.node.typed::<S::Machine>());
        let passed = outcome.left.iter().filter_map(|left| match left {
            AnyOutput::Durable(durable) => Some(durable.get()),
            _ => None,
        });
        for durable in passed.chain(outcome.wrote.then(|| after.durable())) {
            observer.observe(0, NodeEvent::Persisted { node: id, durable });
        }
        let before = before.map(|before| before.typed());
        if before.is_none() {
            let durable = after.durable();
            observer.observe(0, NodeEvent::Crashed { node: id, durable });
        }
        observer.observe_node(id, before, after);
        observer.observe_outputs(outcome.left);
        observer.finish()
    }

    fn update_history(
        &self,
        history: &AnyHistory,
        events: &ClientEvents<'_>,
        only: OnlyProperty,
    ) -> (AnyHistory, FirstViolation) {
        let mut history = history.typed::<S>().clone();
        let mut first = None;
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
            // An open outcome tests this too: it must not be reported as a failure.
            let stage = &history.operations()[operation].stage;
            if matches!(stage, Stage::Failed | Stage::Open { doubtful: true, .. }) {
                self.refused.store(true, Ordering::Relaxed);
            }
            if is_new {
                let broken = self.judge_history(&history, only);
                take_first(&mut first, index + 1, broken, only);
            }
        }
        (AnyHistory::of::<S>(history), first)
    }

    fn answer_flags(&self) -> [bool; 2] {
        [&self.has_result, &self.refused].map(|flag| flag.load(Ordering::Relaxed))
    }

    fn restore_flags(&self, [has_result, refused]: [bool; 2]) {
        self.has_result.fetch_or(has_result, Ordering::Relaxed);
        self.refused.fetch_or(refused, Ordering::Relaxed);
    }

    fn is_consistent(&self, history: &AnyHistory, mode: HistoryMode, only: OnlyProperty) -> bool {
        self.check_history(history.typed::<S>(), mode, only)
    }
}

impl<S: ModelSystem> TypedSystem<S> {
    /// Notes whether a result could be wrong: one that fits every state of the object could not.
    fn record_result(&self, operation: usize, returned: &ReturnOf<S>) {
        let Some(call) = S::Object::call(&self.system, &self.plan[operation].operation) else {
            return;
        };
        let effect = S::Object::specification().effect(&call, Some(returned));
        if !matches!(effect, Effect::Replace(_) | Effect::Total) {
            self.has_result.store(true, Ordering::Relaxed);
        }
    }

    fn judge_history(&self, history: &HistoryOf<S>, only: OnlyProperty) -> Option<Violation> {
        debug_assert_eq!(
            history.is_linearizable(),
            self.check_history(history, HistoryMode::Strict, only),
            "{history:?}"
        );
        if history.is_linearizable() {
            return None;
        }
        let named = |check: fn(&Check<S>) -> bool| {
            let found = self.judged_properties(only).find(|it| check(&it.check));
            found.map(|property| property.name)
        };
        let judged = |name: &&'static str| may_break(name, only);
        let fail_means_never = named(|check| matches!(check, Check::FailMeansNever));
        if let Some(property) = fail_means_never.filter(judged)
            && self.check_history(history, HistoryMode::FailedAreOpen, only)
        {
            let why = "an operation that was reported as failed took effect";
            return Some(Violation::new(property, why));
        }
        let serializable = named(|check| matches!(check, Check::Serializable));
        if let Some(property) = serializable.filter(judged)
            && !self.check_history(history, HistoryMode::Timeless, only)
        {
            let why = "no serial order of the operations explains their results";
            return Some(Violation::new(property, why));
        }
        let why = "no order of the operations explains their results";
        let linearizable = named(|check| matches!(check, Check::Linearizable));
        linearizable.map(|property| Violation::new(property, why))
    }

    fn check_history(&self, history: &HistoryOf<S>, mode: HistoryMode, only: OnlyProperty) -> bool {
        let operations = history.operations();
        let invoked = |before: u32| match mode {
            HistoryMode::Timeless => 0,
            _ => 2 * before.count_ones(),
        };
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
            // Completions have an order, so the operations completed before one invocation are a
            // subset of those before a later one. This operation completed just before the first
            // invocation that knows of it.
            let knows = |other: &&OpProgress<_>| other.before & (1 << index) != 0;
            let later = operations.iter().filter(knows);
            let first = later.map(|other| invoked(other.before)).min();
            let known = first.filter(|_| mode != HistoryMode::Timeless);
            let completed = known.map_or(u32::MAX, |first| first - 1);
            timed.push(TimedCall {
                call,
                invoked: invoked(progress.before),
                completed: result.map(|returned| (completed, returned)),
            });
        }
        is_linearizable_small(&S::Object::specification(), &timed)
    }
}

struct GhostObserver<'a, S: ModelSystem> {
    system: &'a S,
    ghost: &'a S::Ghost,
    draft: Draft<'a, S::Ghost>,
    first: FirstViolation,
    only: OnlyProperty,
}

impl<'a, S: ModelSystem> GhostObserver<'a, S> {
    fn new(system: &'a S, ghost: &'a AnyValue, only: OnlyProperty) -> Self {
        let ghost = ghost.get();
        GhostObserver {
            system,
            ghost,
            draft: Draft::new(ghost),
            first: None,
            only,
        }
    }

    fn observe(&mut self, index: usize, event: NodeEvent<'_, S::Machine>) {
        let mut broken = Vec::new();
        self.system.observe(&mut self.draft, event, &mut broken);
        take_first(&mut self.first, index, broken, self.only);
    }

    /// Shows a node unless some of its outputs are still waiting.
    fn observe_node(
        &mut self,
        id: NodeId,
        before: Option<&Node<S::Machine>>,
        node: &Node<S::Machine>,
    ) {
        if let Some(after) = node.shown() {
            let event = NodeEvent::Shown {
                node: id,
                before: before.and_then(|before| before.shown()),
                after,
                clock: node.clock(),
            };
            self.observe(0, event);
        }
    }

    fn observe_outputs(&mut self, left: &[AnyOutput]) {
        for (index, left) in (1..).zip(left) {
            match left {
                AnyOutput::Durable(_) => {}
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

    fn finish(self) -> GhostUpdate {
        let written = self.draft.written();
        let other = written.filter(|written| written != self.ghost);
        (other.map(AnyValue::new), self.first)
    }
}

fn may_break(property: &'static str, only: OnlyProperty) -> bool {
    only.is_none_or(|only| only == property)
}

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
