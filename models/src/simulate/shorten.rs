//! Shortens the path to a violation and replays it.
//!
//! A run is a list of random choices. A candidate is a part of this list, without the choices that
//! are no longer possible, and replaces the list if it breaks the same property. The liveness phase
//! is not shortened. It runs again after the shorter safety phase, with its own random stream.

use std::cell::Cell;
use std::mem::discriminant;

use crate::action::Deed;
use crate::judge::NO_PANIC;
use crate::path::{Walk, without_needless};
use crate::report::PathStep;
use crate::script::Script;
use crate::shared::content_hash;
use crate::system::Broken;

use super::report::Failing;
use super::seed::{Liveness, Outcome, PROGRESS, Setup, stalled};
use super::world::{Choice, Mark, World};

pub(super) struct Finding {
    pub(super) failing: Failing,
    pub(super) broken: Broken,
    pub(super) path: Vec<PathStep>,
    pub(super) script: Script,
}

/// The most actions for one attempt. A time limit would not give the same path everywhere.
const ACTIONS_MAX: u64 = 1_500_000;

/// Shortens and describes the path of a failing seed. `None` would be an internal error.
pub(super) fn finding(
    outcome: Outcome,
    seed: u64,
    setup: Setup<'_>,
    stopped: &dyn Fn() -> bool,
) -> Option<Finding> {
    let property = outcome.broken.as_ref()?.property;
    let failing = Failing {
        seed,
        first: seed,
        conditions: outcome.conditions.named((setup.outline.settings)()),
        drawn: outcome.taken.len(),
    };
    let liveness = Liveness {
        seed,
        conditions: &outcome.conditions,
        core: &outcome.core,
        tell: false,
    };
    let world = || World::new(setup.outline, &outcome.conditions.bounds, setup.bug);
    let mut trial = Trial::new(&world, liveness, property);
    // The better way depends on the path.
    let ways = [true, false].map(|groups_first| {
        trial.cost = 0;
        let spent = Cell::new(false);
        let mut kept = |rest: &[Choice]| {
            spent.set(trial.cost > ACTIONS_MAX || stopped());
            if spent.get() { None } else { trial.kept(rest) }
        };
        shortened(outcome.taken.clone(), groups_first, &spent, &mut kept)
    });
    let best = ways.into_iter().min_by_key(Vec::len)?;
    trial.show(&best, failing)
}

/// Returns the part of a candidate that was used, if it still breaks the property.
type Kept<'a, T> = dyn FnMut(&[T]) -> Option<Vec<T>> + 'a;

/// Removes neighbours, groups and pairs of choices as long as that helps.
fn shortened(
    list: Vec<Choice>,
    groups_first: bool,
    spent: &Cell<bool>,
    kept: &mut Kept<'_, Choice>,
) -> Vec<Choice> {
    let mut best = match groups_first {
        true => without_any_group(list, kept),
        false => list,
    };
    loop {
        let before = best.len();
        best = without_needless(best, &mut *kept);
        if best.len() == before {
            best = without_any_group(best, kept);
        }
        if best.len() == before {
            best = without_pairs(best, spent, kept);
        }
        if best.len() == before {
            return best;
        }
    }
}

fn without_any_group(list: Vec<Choice>, kept: &mut Kept<'_, Choice>) -> Vec<Choice> {
    (0..GROUPS).fold(list, |best, group| {
        without_groups(best, |choice| groups(choice)[group], kept)
    })
}

const GROUPS: usize = 4;

/// The groups of a choice: its kind, its node, both, and messages of one kind on one link.
fn groups((deed, _): &Choice) -> [u64; GROUPS] {
    let (kind, node, way) = match deed {
        Deed::Deliver(envelope, copy) => {
            let way = content_hash(0, &(envelope.from, envelope.to, envelope.kind));
            (content_hash(0, &(0, *copy)), Some(envelope.to), way)
        }
        Deed::Lose(envelope) => (content_hash(0, &1), Some(envelope.to), 1),
        Deed::Step(step) => {
            let kind = content_hash(0, &(2, discriminant(step)));
            (kind, step.node(), kind)
        }
    };
    [
        kind,
        content_hash(0, &node),
        content_hash(0, &(kind, node)),
        way,
    ]
}

fn without_groups<T: Clone>(
    list: Vec<T>,
    group: impl Fn(&T) -> u64,
    kept: &mut Kept<'_, T>,
) -> Vec<T> {
    let mut groups: Vec<u64> = list.iter().map(&group).collect();
    groups.sort_unstable();
    groups.dedup();
    groups.into_iter().fold(list, |best, left_out| {
        let others = best.iter().filter(|each| group(each) != left_out);
        let rest: Vec<T> = others.cloned().collect();
        if rest.len() == best.len() {
            return best;
        }
        kept(&rest).unwrap_or(best)
    })
}

/// Removes two choices at a time, such as a request and its answer. There are so many pairs that
/// collecting them would take minutes once the budget is `spent`.
fn without_pairs<T: Clone>(list: Vec<T>, spent: &Cell<bool>, kept: &mut Kept<'_, T>) -> Vec<T> {
    let mut best = list;
    let mut first = 0;
    while first < best.len() && !spent.get() {
        let mut seconds = (first + 1..best.len()).take_while(|_| !spent.get());
        let shorter = seconds.find_map(|second| {
            let mut rest = best.clone();
            rest.remove(second);
            rest.remove(first);
            kept(&rest).filter(|kept| kept.len() < best.len())
        });
        match shorter {
            Some(shorter) => best = shorter,
            None => first += 1,
        }
    }
    best
}

/// Tries candidates. The common beginning of two successive ones is only run once.
struct Trial<'a> {
    fresh: &'a dyn Fn() -> World,
    liveness: Liveness<'a>,
    property: &'static str,
    world: World,
    /// The world before each choice of the last candidate, and after all of them.
    marks: Vec<Mark>,
    /// Each choice of the last candidate, and the one taken instead.
    tried: Vec<(Choice, Option<Choice>)>,
    cost: u64,
}

impl<'a> Trial<'a> {
    fn new(fresh: &'a dyn Fn() -> World, liveness: Liveness<'a>, property: &'static str) -> Self {
        let world = fresh();
        Trial {
            marks: vec![world.mark()],
            world,
            fresh,
            liveness,
            property,
            tried: Vec::new(),
            cost: 0,
        }
    }

    fn kept(&mut self, choices: &[Choice]) -> Option<Vec<Choice>> {
        self.follow(choices);
        let broken = self.world.broken.as_ref().map(|broken| broken.property);
        let still = match broken {
            None if self.property == PROGRESS => self.stalls(),
            None if self.property == NO_PANIC => self.world.untold().is_some(),
            broken => broken == Some(self.property),
        };
        let taken = self.tried.iter().filter_map(|(_, taken)| taken.clone());
        still.then(|| taken.collect())
    }

    fn follow(&mut self, choices: &[Choice]) {
        let pairs = self.tried.iter().zip(choices);
        let common = pairs.take_while(|((tried, _), choice)| tried == *choice);
        let common = common.count();
        self.tried.truncate(common);
        self.marks.truncate(common + 1);
        self.world.rewind(&self.marks[common]);
        for choice in &choices[common..] {
            if self.world.broken.is_some() {
                return;
            }
            let taken = self.world.take_near(choice);
            self.cost += 1;
            self.tried.push((choice.clone(), taken));
            self.marks.push(self.world.mark());
        }
    }

    fn stalls(&mut self) -> bool {
        let mut world = (self.fresh)();
        world.rewind(&self.world.mark());
        let lived = self.liveness.run(world, &|| false);
        self.cost += lived.as_ref().map_or(0, |run| run.counts.steps);
        lived.is_some_and(|lived| lived.is_stalled())
    }

    fn show(&self, choices: &[Choice], failing: Failing) -> Option<Finding> {
        let mut world = (self.fresh)();
        let walk = world.walk(choices)?;
        let mut path = world.model.tell(&walk, 1, false);
        let script = world.model.script(&walk);
        let shown = |broken, path| Finding {
            failing,
            broken,
            path,
            script,
        };
        let untold = || world.untold().filter(|_| self.property == NO_PANIC);
        if let Some(broken) = walk.broken.clone().or_else(untold) {
            return (broken.property == self.property).then(|| shown(broken, path));
        }
        let lived = self.liveness.run(world, &|| false)?;
        if !lived.is_stalled() || self.property != PROGRESS {
            return None;
        }
        let broken = stalled(self.liveness.conditions, self.liveness.core, &lived);
        path.push(last(&lived.world, &walk, path.len() + 1, &broken));
        Some(shown(broken, path))
    }
}

/// The whole liveness phase as one step, with the final state of each node.
fn last(world: &World, walk: &Walk, number: usize, broken: &Broken) -> PathStep {
    let nodes = world.state.nodes();
    let now = |node| format!("{node}: {}", world.model.tell_node(&world.state, node));
    let same = |node| {
        let then = world.model.tell_node(&walk.end, node);
        then == world.model.tell_node(&world.state, node)
    };
    PathStep {
        number,
        prefix: false,
        action: broken.why.clone(),
        changes: nodes.filter(|node| !same(*node)).map(now).collect(),
    }
}
