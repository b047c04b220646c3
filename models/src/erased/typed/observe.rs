//! Implements `DynObserver`, through which searches and simulations record each step in a state's
//! two memories of the past: the clients' history, and the *ghost*, which is the system's own
//! record, such as who led which term.
//!
//! The callers hold only opaque values, whose types begin with `Any`. The methods here give those
//! values their types back, with `get` or `typed`, and leave the work to `ghost.rs` and
//! `history.rs`.
//!
//! One step can cause a violation in both memories, and the earlier one is reported. So a
//! `FirstViolation` has a position in its step. The parameter `only` names the one property that
//! the user wants checked, if any.

use std::sync::atomic::Ordering;

use tribunal_machine::NodeId;

use super::TypedSystem;
use super::ghost::{GhostObserver, SeenStep};
use crate::checking::judge::HistoryMode;
use crate::definition::object::Object;
use crate::definition::system::{Draft, ModelSystem, NodeEvent, Violation};
use crate::erased::dyn_system::{
    AnswerFlags, AnyOutput, ClientEvents, DynObserver, FirstViolation, GhostUpdate, HistoryVerdict,
    OnlyProperty,
};
use crate::erased::opaque::AnyValue;
use crate::state::clients::History;
use crate::state::labels::{AnyHistory, AnyNode};
use crate::steps::action::NodeOutcome;

/// The position of a node's own events in a step. They come before its outputs, which count from 1.
pub(super) const NODE_POSITION: usize = 0;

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
        node_before: Option<&AnyNode>,
        outcome: &NodeOutcome<'_>,
        only: OnlyProperty,
    ) -> GhostUpdate {
        // The caller marks a crash by passing no earlier node.
        let is_crash = node_before.is_none();
        let step = SeenStep {
            id: outcome.id,
            shown_before: node_before.and_then(|node| node.typed().shown()),
            after: outcome.node.typed(),
            is_crash,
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

    fn answer_flags(&self) -> AnswerFlags {
        AnswerFlags {
            has_result: self.has_result.load(Ordering::Relaxed),
            has_failure: self.refused.load(Ordering::Relaxed),
        }
    }

    fn restore_flags(&self, flags: AnswerFlags) {
        self.has_result
            .fetch_or(flags.has_result, Ordering::Relaxed);
        self.refused.fetch_or(flags.has_failure, Ordering::Relaxed);
    }

    /// A history that is too hard to check counts as consistent.
    fn is_consistent(&self, history: &AnyHistory, mode: HistoryMode, only: OnlyProperty) -> bool {
        self.has_order(history.typed::<S>(), mode, only) != Some(false)
    }

    fn judge_whole_history(&self, history: &AnyHistory) -> HistoryVerdict {
        self.judge_history(history.typed::<S>(), None)
    }
}

pub(super) fn is_checked(property: &'static str, only: OnlyProperty) -> bool {
    only.is_none_or(|only| only == property)
}

/// Stores the first violation of a checked property in `first`, unless that has one already.
pub(super) fn keep_first(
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
