//! A cluster that takes one action after the other.
//!
//! Actions, their effects and their judgement come from the model, but a simulation does not
//! compute all actions of a state to draw one. Budgets are refilled before every action, since the
//! drawn conditions already bound a run.

use std::collections::BTreeMap;

use tribunal_machine::{NodeId, Span};

use crate::checking::judge::NO_PANIC;
use crate::definition::bounds::{Bounds, Granularity, Limit, Reductions};
use crate::definition::prefix::unlimited;
use crate::definition::system::{Judgement, Violation, WorkloadOp};
use crate::erased::dyn_system::{SystemSpec, TimerChange};
use crate::results::path::StatePath;
use crate::state::clients::Stage;
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::state::labels::{AnyEnvelope, TimerName};
use crate::state::shared::Shared;
use crate::steps::action::{Action, ModelStep, ReplayStep};
use crate::steps::model::{AnyModel, Settings};

pub(super) struct SimCluster {
    pub(super) model: AnyModel,
    pub(super) state: AnyCluster,
    pub(super) broken: Option<Violation>,
    pub(super) spans: BTreeMap<(NodeId, TimerName), Span>,
}

pub(super) struct ReadyAction {
    pub(super) action: Action,
    pub(super) timers: Vec<TimerChange>,
}

pub(super) struct SimSnapshot {
    state: AnyCluster,
    broken: Option<Violation>,
    spans: BTreeMap<(NodeId, TimerName), Span>,
}

pub(super) type SharedEnvelope = Shared<AnyEnvelope>;

/// A step, and whether its answers are lost.
pub(super) type SimChoice = (ReplayStep, bool);

fn relaxed_bounds(drawn: Bounds) -> Bounds {
    let left_out = ON_OFF_LIMITS.into_iter().filter(|it| drawn.get(*it) == 0);
    left_out.fold(unlimited(drawn), |bounds, limit| bounds.with(limit, 0))
}

/// Limits that a run has either without a bound or not at all.
pub(super) const ON_OFF_LIMITS: [Limit; 4] = [
    Limit::Retries,
    Limit::Compactions,
    Limit::Changes,
    Limit::Transfers,
];

impl SimCluster {
    /// Without `operations`, clients follow the system's plan.
    pub(super) fn new(
        spec: &SystemSpec,
        drawn: &Bounds,
        bug: Option<&'static str>,
        operations: Option<&[WorkloadOp]>,
    ) -> Self {
        let settings = Settings {
            bounds: relaxed_bounds(*drawn),
            granularity: Granularity::Staged,
            reductions: Reductions::SIMULATED,
        };
        let system = spec.system(drawn, bug, operations);
        let model = AnyModel::new(system, spec, settings, 0);
        let state = model.start.clone();
        let mut world = SimCluster {
            broken: model.judge(&state),
            spans: BTreeMap::new(),
            model,
            state,
        };
        for node in world.state.nodes() {
            let set = world.model.system.start(node, &settings).timers;
            world.record_timers(node, &set);
        }
        world
    }

    pub(super) fn is_bag(&self) -> bool {
        self.state.network.is_bag()
    }

    /// Whether time waits for messages, so that links lose none.
    pub(super) fn is_lossless(&self) -> bool {
        self.model.synchrony.is_some()
    }

    pub(super) fn left_behind(&self, core: &[NodeId]) -> Judgement {
        self.model.system.left_behind(&self.state, core)
    }

    pub(super) fn leads(&self, node: NodeId) -> bool {
        self.model.system.leads(node, self.state.node(node))
    }

    /// The action that a choice means in this state, if it is possible.
    pub(super) fn prepare(&self, choice: &SimChoice) -> Option<ReadyAction> {
        let (replay, is_lost) = choice;
        let step = match *replay {
            ReplayStep::Deliver(ref envelope, copy) => {
                let (slot, to) = (self.slot(envelope)?, envelope.to);
                ModelStep::Deliver { slot, to, copy }
            }
            ReplayStep::Lose(ref envelope) => ModelStep::Lose {
                slot: self.slot(envelope)?,
            },
            ReplayStep::Step(step) => step,
        };
        if !self.is_enabled(step) {
            return None;
        }
        let react = |(id, input)| self.model.react_uncached(id, self.state.node(id), input);
        let (reaction, timers) = step.node_input(&self.state).map(react).unzip();
        let mut action = Action::with(step, reaction.map(Into::into));
        action.answer_lost = *is_lost && self.may_lose_answer(&action);
        let is_futile = match step {
            // These only matter if they have an effect.
            ModelStep::Deliver { copy: true, .. }
            | ModelStep::Crash { damaged: true, .. }
            | ModelStep::Administer { .. } => action.is_no_op(),
            // An immediately refused request does not count as made: the client asks another node.
            _ => action.is_futile_request(&self.state),
        };
        let timers = timers.unwrap_or_default();
        (!is_futile).then_some(ReadyAction { action, timers })
    }

    pub(super) fn may_lose_answer(&self, action: &Action) -> bool {
        self.has_retries() && self.model.is_worth_losing(&self.state, action)
    }

    pub(super) fn has_retries(&self) -> bool {
        self.model.settings.bounds.get(Limit::Retries) > 0
    }

    /// Whether the operation can be requested. A retry is possible even after an answer.
    pub(super) fn may_ask(&self, index: usize, again: bool) -> bool {
        let is_retry = self.state.ops()[index].stage != Stage::Planned;
        again == is_retry
            && (!again || self.has_retries())
            && self.model.may_request(&self.state, index)
    }

    pub(super) fn may_renew(&self, index: usize) -> bool {
        self.model.may_renew(&self.state, index)
    }

    fn slot(&self, envelope: &SharedEnvelope) -> Option<u16> {
        let mut deliverable = self.state.network.deliverable();
        let found = deliverable.find(|(_, other)| *other == envelope);
        found.map(|(slot, _)| slot)
    }

    fn is_enabled(&self, step: ModelStep) -> bool {
        use ModelStep::*;
        let SimCluster { model, state, .. } = self;
        match step {
            _ if step.node().is_some_and(|node| state.is_halted(node)) => false,
            Deliver { copy: true, .. } | Lose { .. } => state.network.is_bag(),
            Expire { node, timer, .. } => {
                state.node(node).timer_index(timer).is_some()
                    && model.may_expire(state, node, timer)
            }
            Persist { node, count } => (1..=state.node(node).outstanding).contains(&count),
            Crash { node, kept, .. } if kept > state.node(node).outstanding => false,
            Crash { damaged, .. } => !damaged || model.may_damage(state),
            Request {
                operation, again, ..
            } => {
                self.may_ask(operation.into(), again) || !again && self.may_renew(operation.into())
            }
            Tell { node, peer, up } => {
                let mut events = state.network.link_events();
                events.any(|it| it == (node, peer, up)) && state.may_notify(node, peer, up)
            }
            Break { a, b } => {
                let both_run = !state.is_halted(a) && !state.is_halted(b);
                both_run && state.network.breakable().any(|pair| pair == (a, b))
            }
            Administer { limit, .. } => model.settings.bounds.get(limit) > 0,
            Tick { node } => model.may_tick(state, node),
            Deliver { .. } | Halt { .. } => true,
            Stuck => false,
        }
    }

    pub(super) fn take(&mut self, ready: &ReadyAction) -> AnyCluster {
        self.state.reset_budget(&self.model.settings.bounds);
        let next = self.model.successor(&self.state, &ready.action);
        if let Some(node) = ready.action.node() {
            if matches!(ready.action.step, ModelStep::Crash { .. }) {
                self.spans.retain(|(other, _), _| *other != node);
            }
            self.record_timers(node, &ready.timers);
        }
        let before = std::mem::replace(&mut self.state, next);
        self.broken = self.model.judge(&self.state);
        before
    }

    fn record_timers(&mut self, node: NodeId, timers: &[TimerChange]) {
        for (timer, span) in timers {
            match span {
                Some(span) => self.spans.insert((node, *timer), *span),
                None => self.spans.remove(&(node, *timer)),
            };
        }
    }

    /// Takes a choice or, if it is impossible, a similar one. Returns the choice taken.
    pub(super) fn take_similar(&mut self, choice: &SimChoice) -> Option<SimChoice> {
        let exact = self.prepare(choice).map(|it| (choice.0.clone(), it));
        let (replay, ready) = exact.or_else(|| self.similar_choice(choice))?;
        self.take(&ready);
        Some((replay, ready.action.answer_lost))
    }

    pub(super) fn snapshot(&self) -> SimSnapshot {
        SimSnapshot {
            state: self.state.clone(),
            broken: self.broken.clone(),
            spans: self.spans.clone(),
        }
    }

    pub(super) fn restore(&mut self, snapshot: &SimSnapshot) {
        self.state = snapshot.state.clone();
        self.broken = snapshot.broken.clone();
        self.spans = snapshot.spans.clone();
    }

    /// Finds a similar choice. After other choices were removed, messages have other content, fewer
    /// persists are outstanding, and a retry may be a first request.
    fn similar_choice(&self, choice: &SimChoice) -> Option<(ReplayStep, ReadyAction)> {
        let outstanding = |node| self.state.node(node).outstanding;
        let replay = match choice.0 {
            ReplayStep::Deliver(ref envelope, copy) => {
                ReplayStep::Deliver(self.similar_message(envelope)?, copy)
            }
            ReplayStep::Lose(_) => return None,
            ReplayStep::Step(mut step) => {
                match &mut step {
                    ModelStep::Persist { node, count } => *count = outstanding(*node),
                    ModelStep::Crash { node, kept, .. } => *kept = outstanding(*node),
                    ModelStep::Request { again, .. } => *again = !*again,
                    _ => return None,
                }
                ReplayStep::Step(step)
            }
        };
        let choice = (replay, choice.1);
        let ready = self.prepare(&choice)?;
        Some((choice.0, ready))
    }

    fn similar_message(&self, envelope: &SharedEnvelope) -> Option<SharedEnvelope> {
        let alike = self.state.network.deliverable().filter(|(_, other)| {
            let same_way = (other.from, other.to) == (envelope.from, envelope.to);
            same_way && other.kind == envelope.kind
        });
        // Messages are ordered by content: the last one has the highest term and says the most.
        let found = alike.last();
        found.map(|(_, other)| other.clone())
    }

    /// Takes all choices, if possible, records every state and judges the last one completely.
    pub(super) fn replay(&mut self, choices: &[SimChoice]) -> Option<StatePath> {
        let mut steps = Vec::new();
        for choice in choices {
            let ready = self.prepare(choice).filter(|_| self.broken.is_none())?;
            let before = self.take(&ready);
            steps.push((before, ready.action));
        }
        let mut end = self.state.clone();
        end.touched = ALL_TOUCHED;
        Some(StatePath {
            steps,
            broken: self.model.judge(&end),
            end,
        })
    }

    pub(super) fn format_panic(&self) -> Option<Violation> {
        let panic = self.model.system.format_panic(&self.state)?;
        let why = format!("the state cannot be formatted: {panic}");
        Some(Violation::new(NO_PANIC, why))
    }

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
