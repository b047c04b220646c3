//! A cluster that takes one action after the other.
//!
//! Actions, their effects and their judgement come from the model, but a simulation does not
//! compute all actions of a state to draw one. Budgets are refilled before every action, since the
//! drawn conditions already bound a run.

use std::collections::BTreeMap;

use tribunal_machine::Span;
use tribunal_machine::machine::NodeId;

use crate::action::{Action, Deed, Step};
use crate::bounds::{Bounds, Granularity, Limit, Reductions};
use crate::clients::Stage;
use crate::cluster::{ALL, AnyCluster};
use crate::judge::NO_PANIC;
use crate::labels::{AnyEnvelope, TimerName};
use crate::model::{AnyModel, Settings};
use crate::path::Walk;
use crate::prefix::unlimited;
use crate::react::ATTEMPTS_MAX;
use crate::shared::Shared;
use crate::subject::{Left, Outline, TimerChange};
use crate::system::Broken;

pub(super) struct World {
    pub(super) model: AnyModel,
    pub(super) state: AnyCluster,
    pub(super) broken: Option<Broken>,
    pub(super) spans: BTreeMap<(NodeId, TimerName), Span>,
}

pub(super) struct Possible {
    pub(super) action: Action,
    pub(super) timers: Vec<TimerChange>,
}

pub(super) struct Mark {
    state: AnyCluster,
    broken: Option<Broken>,
    spans: BTreeMap<(NodeId, TimerName), Span>,
}

pub(super) type Message = Shared<AnyEnvelope>;

/// A deed, and whether its answers are lost.
pub(super) type Choice = (Deed, bool);

/// Dead messages are delivered too, to verify that they have no effect.
const REDUCTIONS: Reductions = Reductions {
    at_once: true,
    ..Reductions::NONE
};

fn generous(drawn: Bounds) -> Bounds {
    let left_out = WHOLLY.into_iter().filter(|limit| drawn.get(*limit) == 0);
    left_out.fold(unlimited(drawn), |bounds, limit| bounds.with(limit, 0))
}

/// Limits that a run has either without a bound or not at all.
pub(super) const WHOLLY: [Limit; 4] = [
    Limit::Retries,
    Limit::Compactions,
    Limit::Changes,
    Limit::Transfers,
];

impl World {
    pub(super) fn new(outline: &Outline, drawn: &Bounds, bug: Option<&'static str>) -> Self {
        let settings = Settings {
            bounds: generous(*drawn),
            granularity: Granularity::Staged,
            reductions: REDUCTIONS,
        };
        let subject = (outline.within)(drawn, bug);
        let model = AnyModel::new(subject, outline, settings, 0);
        let state = model.start.clone();
        let mut world = World {
            broken: model.judge(&state),
            spans: BTreeMap::new(),
            model,
            state,
        };
        for node in world.state.nodes() {
            let set = world.model.subject.start(node, &settings).timers;
            world.note_timers(node, &set);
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

    pub(super) fn leads(&self, node: NodeId) -> bool {
        self.model.subject.leads(node, self.state.node(node))
    }

    /// The action that a choice means in this state, if it is possible.
    pub(super) fn possible(&self, choice: &Choice) -> Option<Possible> {
        let (deed, unheard) = choice;
        let step = match *deed {
            Deed::Deliver(ref envelope, copy) => {
                let (slot, to) = (self.slot(envelope)?, envelope.to);
                Step::Deliver { slot, to, copy }
            }
            Deed::Lose(ref envelope) => Step::Lose {
                slot: self.slot(envelope)?,
            },
            Deed::Step(step) => step,
        };
        if !self.is_enabled(step) {
            return None;
        }
        let react = |(id, cause)| self.model.react_afresh(id, self.state.node(id), cause);
        let (reaction, timers) = step.cause(&self.state).map(react).unzip();
        let mut action = Action::with(step, reaction.map(Into::into));
        action.unheard = *unheard && self.may_go_unheard(&action);
        let is_futile = match step {
            // These only matter if they have an effect.
            Step::Deliver { copy: true, .. }
            | Step::Crash { damaged: true, .. }
            | Step::Administer { .. } => action.is_idle(),
            // An immediately refused request does not count as made: the client asks another node.
            _ => action.is_futile_request(&self.state),
        };
        let timers = timers.unwrap_or_default();
        (!is_futile).then_some(Possible { action, timers })
    }

    pub(super) fn may_go_unheard(&self, action: &Action) -> bool {
        self.asks_again() && self.model.is_worth_losing(&self.state, action)
    }

    pub(super) fn asks_again(&self) -> bool {
        self.model.settings.bounds.get(Limit::Retries) > 0
    }

    /// Whether the operation can be requested. A retry is possible even after an answer.
    pub(super) fn may_ask(&self, index: usize, again: bool) -> bool {
        let is_retry = self.state.asked()[index].stage != Stage::Planned;
        again == is_retry
            && (!again || self.asks_again())
            && self.model.may_request(&self.state, index)
    }

    /// Whether the client may retry a refused operation, even if it may not retry an open one.
    pub(super) fn may_renew(&self, index: usize) -> bool {
        let progress = &self.state.asked()[index];
        matches!(progress.stage, Stage::Failed)
            && self.model.plan[index].may_renew
            && progress.attempts < ATTEMPTS_MAX
    }

    fn slot(&self, envelope: &Message) -> Option<u16> {
        let mut deliverable = self.state.network.deliverable();
        let found = deliverable.find(|(_, other)| *other == envelope);
        found.map(|(slot, _)| slot)
    }

    fn is_enabled(&self, step: Step) -> bool {
        let World { model, state, .. } = self;
        match step {
            _ if step.node().is_some_and(|node| state.is_halted(node)) => false,
            Step::Deliver { copy: true, .. } | Step::Lose { .. } => state.network.is_bag(),
            Step::Expire { node, timer, .. } => {
                state.node(node).place_of(timer).is_some() && model.may_expire(state, node, timer)
            }
            Step::Persist { node, count } => (1..=state.node(node).outstanding).contains(&count),
            Step::Crash { node, kept, .. } if kept > state.node(node).outstanding => false,
            Step::Crash { damaged, .. } => !damaged || model.may_damage(state),
            Step::Request {
                operation, again, ..
            } => {
                self.may_ask(operation.into(), again) || !again && self.may_renew(operation.into())
            }
            Step::Tell { node, peer, up } => {
                state.network.tellable().any(|end| end == (node, peer, up))
                    && model.may_tell(state, node, peer, up)
            }
            Step::Break { a, b } => {
                let both_run = !state.is_halted(a) && !state.is_halted(b);
                both_run && state.network.breakable().any(|pair| pair == (a, b))
            }
            Step::Administer { limit, .. } => model.settings.bounds.get(limit) > 0,
            Step::Tick { node } => model.may_tick(state, node),
            Step::Deliver { .. } | Step::Halt { .. } => true,
            Step::Stuck => false,
        }
    }

    pub(super) fn take(&mut self, possible: &Possible) -> AnyCluster {
        self.state.refill(&self.model.settings.bounds);
        let next = self.model.perform(&self.state, &possible.action);
        if let Some(node) = possible.action.node() {
            if matches!(possible.action.step, Step::Crash { .. }) {
                self.spans.retain(|(other, _), _| *other != node);
            }
            self.note_timers(node, &possible.timers);
        }
        let before = std::mem::replace(&mut self.state, next);
        self.broken = self.model.judge(&self.state);
        before
    }

    fn note_timers(&mut self, node: NodeId, timers: &[TimerChange]) {
        for (timer, span) in timers {
            match span {
                Some(span) => self.spans.insert((node, *timer), *span),
                None => self.spans.remove(&(node, *timer)),
            };
        }
    }

    /// Takes a choice or, if it is impossible, a similar one. Returns the choice taken.
    pub(super) fn take_near(&mut self, choice: &Choice) -> Option<Choice> {
        let exact = self.possible(choice).map(|it| (choice.0.clone(), it));
        let (deed, possible) = exact.or_else(|| self.nearest(choice))?;
        self.take(&possible);
        Some((deed, possible.action.unheard))
    }

    pub(super) fn mark(&self) -> Mark {
        Mark {
            state: self.state.clone(),
            broken: self.broken.clone(),
            spans: self.spans.clone(),
        }
    }

    pub(super) fn rewind(&mut self, mark: &Mark) {
        self.state = mark.state.clone();
        self.broken = mark.broken.clone();
        self.spans = mark.spans.clone();
    }

    /// Finds a similar choice. After other choices were removed, messages have other content, fewer
    /// persists are outstanding, and a retry may be a first request.
    fn nearest(&self, choice: &Choice) -> Option<(Deed, Possible)> {
        let outstanding = |node| self.state.node(node).outstanding;
        let deed = match choice.0 {
            Deed::Deliver(ref envelope, copy) => Deed::Deliver(self.alike(envelope)?, copy),
            Deed::Lose(_) => return None,
            Deed::Step(mut step) => {
                match &mut step {
                    Step::Persist { node, count } => *count = outstanding(*node),
                    Step::Crash { node, kept, .. } => *kept = outstanding(*node),
                    Step::Request { again, .. } => *again = !*again,
                    _ => return None,
                }
                Deed::Step(step)
            }
        };
        let choice = (deed, choice.1);
        let possible = self.possible(&choice)?;
        Some((choice.0, possible))
    }

    fn alike(&self, envelope: &Message) -> Option<Message> {
        let alike = self.state.network.deliverable().filter(|(_, other)| {
            let same_way = (other.from, other.to) == (envelope.from, envelope.to);
            same_way && other.kind == envelope.kind
        });
        // Messages are ordered by content: the last one has the highest term and says the most.
        let found = alike.last();
        found.map(|(_, other)| other.clone())
    }

    /// Takes all choices, if possible, records every state and judges the last one completely.
    pub(super) fn walk(&mut self, choices: &[Choice]) -> Option<Walk> {
        let mut steps = Vec::new();
        for choice in choices {
            let possible = self.possible(choice).filter(|_| self.broken.is_none())?;
            let before = self.take(&possible);
            steps.push((before, possible.action));
        }
        let mut end = self.state.clone();
        end.touched = ALL;
        Some(Walk {
            steps,
            broken: self.model.judge(&end),
            end,
        })
    }

    pub(super) fn untold(&self) -> Option<Broken> {
        let said = self.model.subject.panics_when_told(&self.state)?;
        let why = format!("the state cannot be formatted: {said}");
        Some(Broken::new(NO_PANIC, why))
    }

    pub(super) fn operations(&self) -> [u64; 3] {
        let mut counts = [0; 3];
        for progress in self.state.asked() {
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

impl Possible {
    pub(super) fn sent(&self) -> impl Iterator<Item = &Message> {
        self.action.outputs().iter().filter_map(Left::envelope)
    }
}
