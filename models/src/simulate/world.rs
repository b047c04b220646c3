//! The cluster of a simulation, which takes one step after the other and keeps no earlier state.
//!
//! A search computes a new state for each step, because it needs the old state too. Here the same
//! code of nodes and properties works on the state in place. A copy of the cluster shares all parts
//! with the original until one of the two changes them.
//!
//! This file creates, copies and queries the cluster. `reaction.rs` lets a node take a step, and
//! `update.rs` then updates the rest of the state and checks the properties.

mod reaction;
mod update;

use std::rc::Rc;

use tribunal_machine::sorted::Map;
use tribunal_machine::{NodeId, Span};

use crate::checking::judge::NO_PANIC;
use crate::checking::panics::catch_panic;
use crate::definition::bounds::{Bounds, Granularity, Limit, Reductions};
use crate::definition::prefix::unlimited;
use crate::definition::system::{Judgement, Violation, WorkloadOp};
use crate::erased::dyn_system::{DynStepper, HistoryVerdict, StepEffects, SystemSpec, TimerChange};
use crate::state::clients::{SHORT_HISTORY_MAX, Stage};
use crate::state::cluster::AnyCluster;
use crate::state::labels::{AnyEnvelope, TimerName};
use crate::state::read_tracking::Parts;
use crate::state::shared::Shared;
use crate::steps::action::ModelStep;
use crate::steps::model::{AnyModel, Settings};

use super::step_judge::StepJudge;

/// A cluster's state, with everything that is needed to change it in place and to check it.
pub(super) struct SimCluster {
    /// The system with its bounds, as searches use it too.
    pub(super) model: Rc<AnyModel>,
    pub(super) state: AnyCluster,
    /// The violation that the last step has caused, if any.
    pub(super) broken: Option<Violation>,
    /// The `Span` with which each running timer was set: its kind of length, such as a heartbeat or
    /// an election timeout.
    pub(super) spans: TimerSpans,
    /// The checker of the properties and goals.
    pub(super) judge: StepJudge,
    /// The effects of the last step on its node.
    pub(super) effects: StepEffects,
    /// Runs the system's code for nodes and for the ghost, whose types this module does not know.
    stepper: Box<dyn DynStepper>,
    /// By node, from n1.
    memos: Vec<NodeMemo>,
    pub(super) refusals: Refusals,
    /// The names of the *rules*, the properties of a single step, that apply only in some states.
    conditional_rules: Rc<[&'static str]>,
    /// True if properties are checked. If false, the ghost and the history stay unchanged, and only
    /// a panic is a violation.
    is_judged: bool,
}

type TimerSpans = Map<(NodeId, TimerName), Span>;

/// The treatment of a request that a node refuses at once, without any change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Refusals {
    FailOperation,
    /// The client can then ask another node.
    CountAsNotSent,
}

/// Cached facts about a node, valid until it changes. Clients ask far more often than a leader is
/// elected.
#[derive(Clone, Default)]
struct NodeMemo {
    leads: Option<bool>,
    /// The requests that the node is known to refuse without any change.
    futile_requests: Vec<ModelStep>,
}

/// A step that was taken, with the parts of the state that it changed.
#[derive(Clone, Copy)]
pub(super) struct TakenStep {
    pub(super) step: ModelStep,
    pub(super) answer_lost: bool,
    pub(super) changed: Parts,
}

/// A state to which the cluster can return while a counterexample is shortened.
pub(super) struct SimSnapshot {
    state: AnyCluster,
    broken: Option<Violation>,
    spans: TimerSpans,
}

pub(super) type SharedEnvelope = Shared<AnyEnvelope>;

/// Lifts the limits on all events, except the on-off limits that this simulation has turned off.
fn relaxed_bounds(chosen_bounds: Bounds) -> Bounds {
    let left_out = ON_OFF_LIMITS
        .into_iter()
        .filter(|it| chosen_bounds.get(*it) == 0);
    left_out.fold(unlimited(chosen_bounds), |bounds, limit| {
        bounds.with(limit, 0)
    })
}

/// The limits that are either unbounded or zero in a simulation. Each turns a feature on or off,
/// such as compaction.
pub(super) const ON_OFF_LIMITS: [Limit; 4] = [
    Limit::Retries,
    Limit::Compactions,
    Limit::Changes,
    Limit::Transfers,
];

impl SimCluster {
    /// Starts a cluster. The clients' *plan*, their fixed list of operations, is `operations` or
    /// else the system's own.
    pub(super) fn new(
        spec: &SystemSpec,
        chosen_bounds: &Bounds,
        bug: Option<&'static str>,
        operations: Option<&[WorkloadOp]>,
    ) -> Self {
        let settings = Settings {
            bounds: relaxed_bounds(*chosen_bounds),
            // A disk write takes time, and completes in a step of its own.
            granularity: Granularity::Staged,
            reductions: Reductions::NONE,
        };
        let system = spec.system(chosen_bounds, bug, operations);
        // Only the fingerprints of a search need a salt.
        let salt = 0;
        let mut model = AnyModel::new(system.clone(), spec, settings, salt);
        // Report a *dead* message, which the system declares harmless, if it has an effect after
        // all. The system declares that for its correct protocol, so a seeded bug need not honour
        // it.
        model.checks_dead_messages = bug.is_none();
        let state = model.start.clone();

        let mut spans = TimerSpans::default();
        // The state does not store the spans of timers, so run each start again to get them.
        for node in state.nodes() {
            record_timers(&mut spans, node, &system.start(node, &settings).timers);
        }

        let mut judge = StepJudge::new(&model);
        let violation_of_start = state.broken().cloned();
        let check_all = || judge.find_violation(&model, &state, Parts::ALL);
        let broken = violation_of_start.or_else(|| or_panic(check_all));
        SimCluster {
            memos: vec![NodeMemo::default(); state.size()],
            model: Rc::new(model),
            state,
            broken,
            spans,
            judge,
            effects: StepEffects::default(),
            refusals: Refusals::FailOperation,
            conditional_rules: system.conditional_rules().into(),
            stepper: system.stepper(),
            is_judged: true,
        }
    }

    /// Returns an independent cluster in the same state.
    pub(super) fn fork(&self) -> Self {
        SimCluster {
            model: Rc::clone(&self.model),
            state: self.state.clone(),
            broken: self.broken.clone(),
            spans: self.spans.clone(),
            judge: self.judge.clone(),
            effects: StepEffects::default(),
            stepper: self.stepper.fresh(),
            memos: self.memos.clone(),
            refusals: self.refusals,
            conditional_rules: Rc::clone(&self.conditional_rules),
            is_judged: self.is_judged,
        }
    }

    /// Returns a copy whose properties are not checked, so that it can take [`SimCluster::repeat`].
    /// Properties know only the planned operations.
    pub(super) fn unjudged_fork(&self) -> Self {
        SimCluster {
            is_judged: false,
            ..self.fork()
        }
    }

    pub(super) fn snapshot(&self) -> SimSnapshot {
        SimSnapshot {
            state: self.state.clone(),
            broken: self.broken.clone(),
            spans: self.spans.clone(),
        }
    }

    /// Returns to an earlier state of this cluster.
    pub(super) fn restore(&mut self, snapshot: &SimSnapshot) {
        self.state = snapshot.state.clone();
        self.broken = snapshot.broken.clone();
        self.spans = snapshot.spans.clone();
        self.stepper = self.stepper.fresh();
        self.memos.fill(NodeMemo::default());
    }

    /// Returns whether the network is a bag: it has no connections, and keeps no order.
    pub(super) fn is_bag(&self) -> bool {
        self.state.network.is_bag()
    }

    /// Returns whether the system assumes that every message arrives within some time. None may
    /// then be lost, and a node's clock waits for a message that is late.
    pub(super) fn has_bounded_delays(&self) -> bool {
        self.model.synchrony.is_some()
    }

    /// Returns whether the runtime resends lost messages, so that only a crash loses any.
    pub(super) fn has_reliable_links(&self) -> bool {
        self.model.links.are_reliable()
    }

    /// Checks that these nodes, which are up and connected, have no unfinished work.
    pub(super) fn left_behind(&self, healed: &[NodeId]) -> Judgement {
        self.model.system.left_behind(&self.state, healed)
    }

    /// Returns an operation that one of these nodes has received and not answered.
    pub(super) fn owed_answer(&self, nodes: &[NodeId]) -> Option<(usize, NodeId)> {
        let mut operations = self.state.ops().iter().enumerate();
        operations.find_map(|(index, progress)| {
            let node = nodes.iter().find(|node| progress.is_owed_by(**node))?;
            Some((index, *node))
        })
    }

    pub(super) fn leads(&mut self, node: NodeId) -> bool {
        let ask = || self.model.system.leads(node, self.state.node(node));
        *self.memos[index_of(node)].leads.get_or_insert_with(ask)
    }

    pub(super) fn has_long_history(&self) -> bool {
        self.state.ops().len() > SHORT_HISTORY_MAX
    }

    /// Checks the clients' whole history. Steps check it only if it is short.
    pub(super) fn judge_history(&self) -> HistoryVerdict {
        self.model.system.judge_whole_history(&self.state.history)
    }

    /// Returns a violation if formatting the state panics.
    pub(super) fn format_panic(&self) -> Option<Violation> {
        let panic = self.model.system.format_panic(&self.state)?;
        let why = format!("the state cannot be formatted: {panic}");
        Some(Violation::new(NO_PANIC, why))
    }

    /// Counts the operations that completed, stayed open, and failed.
    pub(super) fn operations(&self) -> [u64; 3] {
        let mut counts = [0; 3];
        for progress in self.state.ops() {
            match progress.stage {
                Stage::Planned => {}
                Stage::Ok(_) => counts[0] += 1,
                Stage::Open { .. } => counts[1] += 1,
                Stage::Failed => counts[2] += 1,
            }
        }
        counts
    }
}

fn index_of(node: NodeId) -> usize {
    usize::from(node.0) - 1
}

/// Returns the violation that `work` finds. A panic counts as a violation too.
fn or_panic(work: impl FnOnce() -> Option<Violation>) -> Option<Violation> {
    catch_panic(work).unwrap_or_else(|panic| Some(Violation::new(NO_PANIC, panic)))
}

fn record_timers(spans: &mut TimerSpans, node: NodeId, timers: &[TimerChange]) {
    for (timer, span) in timers {
        match span {
            Some(span) => spans.insert((node, *timer), *span),
            None => spans.remove(&(node, *timer)),
        };
    }
}
