//! The properties of a case, once for the real model and once for the plain one. Both record what
//! they see.

use std::collections::BTreeSet;
use std::sync::Mutex;

use tribunal_own::{
    Bounds, Check, Goal, Judgement, Limit, Model, Node, NodeId, Property, Recovery,
};

use super::case::Scope;
use super::protocol::{RandomProtocol, case};
use super::views::{PlainView, Readable, Test, is_one_of};
use crate::models::plain::search::Properties;
use crate::models::plain::{PlainCluster, State};

pub const GOAL: &str = "the random goal";

/// The states and steps that the properties have seen.
#[derive(Debug, Default)]
pub struct Seen {
    /// The views of states, in the order in which they were checked.
    pub states: Vec<String>,
    pub steps: BTreeSet<String>,
    /// The bounds of the real model, which a simulation chooses by itself.
    pub bounds: Option<Bounds>,
}

static SEEN: Mutex<Option<Seen>> = Mutex::new(None);

pub fn take_seen() -> Seen {
    SEEN.lock().unwrap().take().unwrap_or_default()
}

fn verdict(fails_every: Option<u64>, view: &str) -> Judgement {
    match fails_every {
        Some(every) if is_one_of(every, view) => Err(view.to_owned()),
        _ => Ok(()),
    }
}

/// Checks the invariant on some nodes. The check reads the other nodes too, which the documentation
/// forbids. The verdict must still be right.
fn judge_state(state: &dyn Readable, nodes: &[NodeId]) -> Judgement {
    let invariant = &case().invariant;
    let view = format!("{nodes:?}: {}", invariant.reading.view(state));
    let judgement = verdict(invariant.fails_every, &view);
    SEEN.lock()
        .unwrap()
        .get_or_insert_default()
        .states
        .push(view);
    judgement
}

fn judge_step<P: RandomProtocol>(before: Option<&P>, after: &P) -> Judgement {
    let view = format!("{:?} to {}", before.map(P::view), after.view());
    let judgement = verdict(case().step_rule.as_ref().unwrap().fails_every, &view);
    SEEN.lock()
        .unwrap()
        .get_or_insert_default()
        .steps
        .insert(view);
    judgement
}

fn is_met(condition: &Option<Test>, state: &dyn Readable) -> bool {
    condition.as_ref().is_none_or(|test| test.holds_in(state))
}

/// Returns the bounds for a recovery. A required path may have more timeouts than it is granted, so
/// only a forbidden path gets any.
fn grant(bounds: Bounds) -> Bounds {
    let timers = u8::from(!case().recovery.as_ref().unwrap().exists);
    bounds.with(Limit::Timers, timers).with(Limit::Ticks, 0)
}

pub fn of_case<P: RandomProtocol>() -> Vec<Property<P>> {
    let case = case();
    let mut invariant = match case.invariant.scope {
        Scope::Cluster => Property::<P>::always("Seen", "", |model, it| {
            SEEN.lock().unwrap().get_or_insert_default().bounds = Some(*model.bounds());
            judge_state(it, &[])
        }),
        Scope::Node => Property::new("Seen", "", Check::Node(|_, it, id| judge_state(it, &[id]))),
        Scope::Pair => Property::new(
            "Seen",
            "",
            Check::Pair(|_, it, a, b| judge_state(it, &[a, b])),
        ),
    };
    if case.invariant.when.is_some() {
        invariant = invariant.when(|_, it| is_met(&self::case().invariant.when, it));
    }

    let step_rule = case.step_rule.as_ref().map(|rule| {
        let property = Property::<P>::of_steps("Steps", "", |_, old, new| judge_step(old, new));
        match rule.when {
            Some(_) => {
                property.when(|_, it| is_met(&self::case().step_rule.as_ref().unwrap().when, it))
            }
            None => property,
        }
    });

    let recovery = case.recovery.as_ref().map(|rule| {
        let recovery = Recovery::<Model<P>> {
            from: |_, it| self::case().recovery.as_ref().unwrap().from.holds_in(it),
            to: |_, it| self::case().recovery.as_ref().unwrap().to.holds_in(it),
            goal: "a random target",
            grant,
            repairs: rule.repairs,
            exists: rule.exists,
        };
        let property = match rule.is_of_end {
            true => Property::<P>::in_the_end("Recovers", "", |_, it| {
                let holds = self::case().recovery.as_ref().unwrap().to.holds_in(it);
                holds.then_some(()).ok_or_else(|| "not yet".to_owned())
            }),
            false => Property::new("Recovers", "", Check::Recoverable(recovery)),
        };
        match rule.when {
            Some(_) => {
                property.when(|_, it| is_met(&self::case().recovery.as_ref().unwrap().when, it))
            }
            None => property,
        }
    });
    [invariant]
        .into_iter()
        .chain(step_rule)
        .chain(recovery)
        .collect()
}

pub fn goals<P: RandomProtocol>() -> Vec<Goal<P>> {
    let goal = Goal::<P>::new(GOAL, "", |_, it| is_met(&case().goal, it));
    vec![goal]
}

/// The properties of the case for the plain model.
pub struct PlainProperties<P>(pub PlainCluster<Model<P>>);

impl<P: RandomProtocol> PlainProperties<P> {
    pub fn view<'a>(&self, state: &'a State<Node<P>>) -> PlainView<'a, P> {
        PlainView(state, self.0.bounds)
    }

    fn recovers(&self, state: &State<Node<P>>) -> bool {
        let Some(rule) = &case().recovery else {
            return true;
        };
        let starts = self.0.after_faults(state, rule.repairs);
        let start = &self.view(&starts[0]);
        if !is_met(&rule.when, start) || !(rule.is_of_end || rule.from.holds_in(start)) {
            return true;
        }

        let without_faults = PlainCluster {
            bounds: grant(Bounds::of(self.0.bounds.nodes)),
            ..self.0.clone()
        };
        let is_target = |it: &_| rule.to.holds_in(&self.view(it));
        without_faults.has_path(starts, !rule.is_of_end, is_target) == rule.exists
    }
}

impl<P: RandomProtocol> Properties<Node<P>> for PlainProperties<P> {
    fn hold_in(&self, state: &State<Node<P>>) -> bool {
        let (view, ids) = (self.view(state), || state.nodes.keys().copied());
        let groups: Vec<Vec<NodeId>> = match case().invariant.scope {
            _ if !is_met(&case().invariant.when, &view) => Vec::new(),
            Scope::Cluster => vec![Vec::new()],
            Scope::Node => ids().map(|id| vec![id]).collect(),
            Scope::Pair => (ids()
                .flat_map(|a| ids().filter(move |b| a < *b).map(move |b| vec![a, b])))
            .collect(),
        };
        groups.iter().all(|nodes| judge_state(&view, nodes).is_ok()) && self.recovers(state)
    }

    fn allow(&self, state: &State<Node<P>>, before: Option<&Node<P>>, after: &Node<P>) -> bool {
        let Some(rule) = &case().step_rule else {
            return true;
        };
        judge_step(before.map(|it| &**it), after).is_ok() || !is_met(&rule.when, &self.view(state))
    }

    fn may_end(&self, state: &State<Node<P>>) -> bool {
        let (case, clients) = (case(), &state.clients);
        let is_over =
            !clients.is_awaited() && (state.had_faults || clients.is_everything_answered());
        let must_answer = case.must_answer && state.running().contains(&NodeId(1));
        let may_wait = (case.may_wait.as_ref()).is_some_and(|it| it.holds_in(&self.view(state)));
        is_over || !must_answer || may_wait
    }
}
