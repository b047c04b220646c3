//! The cluster of a simulation, which takes one step after the other and keeps no earlier state.
//!
//! A search computes a new state for each step, because it needs the old state too. Here the same
//! code of nodes and properties works on the state in place. A copy of the cluster shares all parts
//! with the original until one of the two changes them.
//!
//! `SimCluster::take` takes a step:
//!
//! 1. `react` gives the node its input.
//! 2. If the step has changed nothing, such as a request that is refused at once, it may be
//!    *futile*. It then counts as not taken.
//! 3. `complete` updates the rest of the state: the faults, the network, the clients' history, and
//!    the *ghost*, which is the system's record of past events.
//! 4. `complete` checks the properties.
//!
//! Checking all properties after every step would be slow. So a step notes what it has changed: the
//! kinds of `Parts` in `TakenStep::changed`, and the nodes in `state.touched`. Only the properties
//! that read those are checked again.

use std::rc::Rc;

use tribunal_machine::sorted::Map;
use tribunal_machine::{NodeId, Span};

use crate::checking::judge::NO_PANIC;
use crate::checking::panics::catch_panic;
use crate::definition::bounds::{Bounds, Granularity, Limit, Reductions};
use crate::definition::prefix::unlimited;
use crate::definition::system::{Judgement, Violation, WorkloadOp};
use crate::erased::dyn_system::{
    AnyInput, AnyOutput, DynStepper, HistoryVerdict, StepEffects, SystemSpec, TimerChange,
};
use crate::state::clients::{SHORT_HISTORY_MAX, Stage};
use crate::state::cluster::{ALL_TOUCHED, AnyCluster, GHOST};
use crate::state::labels::{AnyEnvelope, TimerName};
use crate::state::read_tracking::Parts;
use crate::state::shared::Shared;
use crate::steps::action::{DiskFate, ModelStep, ReplayStep};
use crate::steps::model::{AnyModel, Settings};
use crate::steps::observe::{client_events, earlier_violation};

use super::step_judge::StepJudge;

/// A cluster's state, with everything that is needed to change it in place and to check it.
pub(super) struct SimCluster {
    /// The system with its bounds, as searches use it too.
    pub(super) model: Rc<AnyModel>,
    pub(super) state: AnyCluster,
    /// The violation that the last step has caused, if any.
    pub(super) broken: Option<Violation>,
    /// The kind of length with which each running timer was set, such as a heartbeat or an election
    /// timeout.
    pub(super) spans: TimerSpans,
    /// The checker of the properties and goals.
    pub(super) judge: StepJudge,
    /// The effects of the last step on its node.
    pub(super) effects: StepEffects,
    /// Runs the system's code for nodes and for the ghost, whose types this module does not know.
    stepper: Box<dyn DynStepper>,
    /// By node, from n1.
    memos: Vec<NodeMemo>,
    /// True if a request that is refused at once counts as not made, so that its client can ask
    /// another node.
    pub(super) skips_refusals: bool,
    /// The names of the *rules*, the properties of a single step, that apply only in some states.
    conditional_rules: Rc<[&'static str]>,
    /// True if properties are checked. If false, the ghost and the history stay unchanged, and only
    /// a panic is a violation.
    is_judged: bool,
}

type TimerSpans = Map<(NodeId, TimerName), Span>;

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
        // all. That declaration only holds without a seeded bug.
        model.checks_dead_messages = bug.is_none();
        let mut state = model.start.clone();

        let mut spans = TimerSpans::default();
        // The state does not store the spans of timers, so run each start again to get them.
        for node in state.nodes() {
            record_timers(&mut spans, node, &system.start(node, &settings).timers);
        }

        let mut judge = StepJudge::new(&model);
        let violation_of_start = state.broken().cloned();
        let check_all = || judge.find_violation(&model, &mut state, Parts::ALL);
        let broken = violation_of_start.or_else(|| or_panic(check_all));
        SimCluster {
            memos: vec![NodeMemo::default(); state.size()],
            model: Rc::new(model),
            state,
            broken,
            spans,
            judge,
            effects: StepEffects::default(),
            skips_refusals: false,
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
            skips_refusals: self.skips_refusals,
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

    /// Takes a step, unless it is impossible or futile, and judges the result.
    ///
    /// Losing a response matters only if its client can retry. In that case, `loses_answers`
    /// decides whether the step's responses are lost.
    pub(super) fn take(
        &mut self,
        choice: &ReplayStep,
        loses_answers: &mut dyn FnMut() -> bool,
    ) -> Option<TakenStep> {
        let step = self.model.resolve(&self.state, choice)?;
        if let ModelStep::Request { node, .. } = step
            && self.skips_refusals
            && self.memos[index_of(node)].futile_requests.contains(&step)
        {
            return None;
        }

        let message = match choice {
            ReplayStep::Deliver(envelope, _) => Some(envelope),
            ReplayStep::Lose(_) | ReplayStep::Step(_) => None,
        };
        let mut taken = TakenStep {
            step,
            answer_lost: false,
            changed: changed_anyway(step),
        };

        let mut is_futile = false;
        self.broken = or_panic(|| {
            let violation_of_reaction = self.react(step, message);
            is_futile = violation_of_reaction.is_none() && self.is_futile(step);
            if is_futile {
                return None;
            }
            taken.answer_lost = self.may_lose_answers() && loses_answers();
            violation_of_reaction.or_else(|| self.complete(&mut taken))
        });
        if is_futile {
            return None;
        }

        if self.broken.is_none() && self.is_judged {
            self.judge
                .note_goals(&self.model, &self.state, taken.changed);
        }
        Some(taken)
    }

    /// Sends an operation of the plan again, for tests of recovery that need more requests than the
    /// plan has. The request stays outside the history, and its response carries `number`.
    pub(super) fn repeat(&mut self, operation: usize, node: NodeId, number: u32) -> TakenStep {
        debug_assert!(!self.is_judged);
        let mut taken = TakenStep {
            // With `false`, this is a first attempt and not a retry.
            step: ModelStep::request(operation, node, false),
            answer_lost: false,
            changed: MESSAGES_AND_BUDGETS,
        };

        self.effects.clear();
        self.broken = or_panic(|| {
            self.give_input(node, AnyInput::Repeat(operation as u8, number));
            self.complete(&mut taken)
        });
        taken
    }

    /// Lets the node of a step react. Returns a violation if the node violates a rule about steps,
    /// or reacts to a *dead* message: one that the system has declared to be without effect.
    fn react(&mut self, step: ModelStep, message: Option<&SharedEnvelope>) -> Option<Violation> {
        self.effects.clear();
        let id = step.node()?;
        let input = match message {
            Some(message) => AnyInput::Message(message),
            None => step.local_input(&self.state)?,
        };
        // Deadness and the conditions of rules depend on the state before the step, so evaluate
        // them first.
        let dead = message.filter(|it| {
            self.model.checks_dead_messages && self.model.system.is_dead(it, self.state.node(id))
        });

        let rules = self.conditional_rules.iter().copied();
        let inapplicable_rules = rules.filter(|rule| !self.model.system.applies(rule, &self.state));
        let inapplicable_rules: Vec<&str> = inapplicable_rules.collect();

        self.give_input(id, input);

        if let Some(heeded) = dead.filter(|_| !self.effects.is_no_op()) {
            return Some(self.model.dead_message_violation(heeded));
        }
        let outputs = self.effects.outputs.iter();
        outputs
            .filter_map(AnyOutput::broken_rule)
            .find(|violation| self.is_judged && !inapplicable_rules.contains(&violation.property))
            .cloned()
    }

    fn give_input(&mut self, id: NodeId, input: AnyInput<'_>) {
        let node_with_id = (id, self.state.node_mut(id));
        self.stepper
            .react(node_with_id, input, &self.model.settings, &mut self.effects);
        if self.effects.changed {
            let memo = &mut self.memos[index_of(id)];
            memo.leads = None;
            memo.futile_requests.clear();
        }
    }

    /// Returns whether the step that a node has just reacted to does not count. Such a step has
    /// changed nothing.
    fn is_futile(&mut self, step: ModelStep) -> bool {
        match step {
            // These steps only matter if they have an effect.
            ModelStep::Deliver { copy: true, .. }
            | ModelStep::Crash {
                disk: DiskFate::Damaged,
                ..
            }
            | ModelStep::Administer { .. } => self.effects.is_no_op(),
            ModelStep::Request { node, .. } if self.skips_refusals => {
                let outputs = &self.effects.outputs;
                let is_futile =
                    !self.effects.changed && step.client_learns_nothing(&self.state, outputs);
                let known = &mut self.memos[index_of(node)].futile_requests;
                known.extend(is_futile.then_some(step));
                is_futile
            }
            _ => false,
        }
    }

    /// Returns whether the last step has responses whose loss could lead to a retry.
    fn may_lose_answers(&self) -> bool {
        let outputs = &self.effects.outputs;
        self.is_judged
            && self.model.has_retries()
            && self.model.is_worth_losing(&self.state, outputs)
    }

    /// Updates the rest of the state after the node has reacted, and returns the first violation.
    fn complete(&mut self, taken: &mut TakenStep) -> Option<Violation> {
        self.state.touched = 0;
        self.update_budget(taken.step);
        self.update_faults(taken);
        self.update_network(taken.step);
        self.update_spans(taken.step);
        if !self.is_judged {
            return None;
        }

        let violation_of_ghost = self.observe_node(taken);
        let violation_of_history = self.update_history(taken);
        earlier_violation(violation_of_ghost, violation_of_history).or_else(|| {
            self.judge
                .find_violation(&self.model, &mut self.state, taken.changed)
        })
    }

    fn update_budget(&mut self, step: ModelStep) {
        // A state counts down the events that the bounds allow. Refill these budgets, so that they
        // never run out. A counterexample is replayed with the steps of a search, which refills
        // them and then spends one. Do the same here, so that both reach equal states.
        self.state.reset_budget(&self.model.settings.bounds);
        if let Some(limit) = step.spent_limit() {
            self.state.budget.spend(limit);
        }
    }

    fn update_faults(&mut self, taken: &mut TakenStep) {
        let has_changed = match taken.step {
            // The node stops for good, which any property may depend on.
            ModelStep::Halt { node } => {
                self.state.halted |= 1 << node.0;
                self.state.touched = ALL_TOUCHED;
                true
            }
            // These faults only set `had_faults`, so only the first one changes anything here.
            ModelStep::Crash { .. } | ModelStep::Break { .. } => !self.state.had_faults,
            _ => false,
        };
        if has_changed {
            self.state.had_faults = true;
            taken.changed |= Parts::FAULTS;
        }
    }

    fn update_network(&mut self, step: ModelStep) {
        // On an ordered link, losing a message also loses all later ones, unless one of its ends
        // has restarted.
        let loses_rest = step.loses_rest(&self.state);
        step.apply_to(&mut self.state.network, self.model.links, loses_rest);
        for envelope in self.effects.sent() {
            if !self.state.is_halted(envelope.to) {
                self.state.network.send(envelope.clone());
            }
        }
    }

    fn update_spans(&mut self, step: ModelStep) {
        if let ModelStep::Crash { node, .. } = step {
            self.spans.retain(|(other, _), _| *other != node);
        }
        if let Some(node) = step.node() {
            record_timers(&mut self.spans, node, &self.effects.timers);
        }
    }

    /// Passes the step to the ghost. Returns the first violation, with the index of the event that
    /// caused it.
    fn observe_node(&mut self, taken: &mut TakenStep) -> Option<(usize, Violation)> {
        let id = taken.step.node().filter(|_| !self.effects.is_no_op())?;
        let AnyCluster { nodes, ghost, .. } = &mut self.state;
        let node_with_id = (id, &*nodes[index_of(id)]);
        let (has_ghost_changed, broken) =
            self.stepper
                .observe(ghost.make_mut(), node_with_id, &self.effects);

        // `touched` has a bit for each node, and one for the ghost.
        self.state.touched |= 1 << id.0;
        if has_ghost_changed {
            self.state.touched |= GHOST;
        }
        // `changes_shown` is true if properties would see a different state machine.
        taken.changed |= Parts::MACHINES.only_if(self.effects.changes_shown)
            | Parts::DISKS.only_if(self.effects.wrote)
            | Parts::CLOCKS.only_if(matches!(taken.step, ModelStep::Tick { .. }))
            | Parts::GHOST.only_if(has_ghost_changed);
        broken
    }

    /// Adds the step's requests and responses to the history. Returns a violation like
    /// `observe_node`.
    fn update_history(&mut self, taken: &mut TakenStep) -> Option<(usize, Violation)> {
        let outputs = &self.effects.outputs;
        let mut events = client_events(&self.state, taken.step, outputs, taken.answer_lost)?;
        // A long history is too costly to check after each step. `judge_history` checks it at the
        // end.
        events.defers_long_history = true;

        taken.changed |= Parts::CLIENTS | Parts::ANY_RESULT;
        // A request's futility depends on the history too.
        for memo in &mut self.memos {
            memo.futile_requests.clear();
        }
        let history = self.state.history.make_mut();
        let only_property = None;
        self.model
            .system
            .update_history(history, &events, only_property)
    }

    /// Makes the rest of the simulation check some costly properties only now and then.
    pub(super) fn defer_costly_checks(&mut self) {
        self.judge.lighten(&self.model, self.has_long_history());
    }

    /// Checks the properties that were deferred, unless a property is violated already.
    pub(super) fn catch_up(&mut self) {
        if self.broken.is_none() && self.is_judged {
            self.broken = or_panic(|| self.judge.catch_up(&self.model, &mut self.state));
        }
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

/// The parts of a state that count as changed in every step.
const MESSAGES_AND_BUDGETS: Parts = Parts::BEYOND_CORE;

/// Returns the parts that count as changed, whatever the node does in this step.
fn changed_anyway(step: ModelStep) -> Parts {
    match step {
        // A handler can pause for a nondeterministic choice, such as a vote. No property has seen
        // what the step before the pause changed, so after the choice everything counts as changed.
        ModelStep::Choose { .. } => Parts::ALL,
        _ => MESSAGES_AND_BUDGETS,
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
