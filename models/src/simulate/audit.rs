//! Internals of simulations, for tests in crates that depend on this one. Each function panics if
//! the simulator breaks a promise.

use crate::action::{Action, Deed};
use crate::bounds::Limit;
use crate::judge::Reading;
use crate::subject::Outline;
use crate::system::ModelSystem;

use super::dice::{Dice, Stream};
use super::features::{self, Feature};
use super::seed::{Outcome, Setup, faults, run};
use super::swarm::Conditions;
use super::world::World;

fn outcome_of(outline: &Outline, seed: u64, bug: Option<&'static str>) -> Outcome {
    let setup = Setup::new(outline, None, &[], bug).expect("a known bug");
    run(setup, seed, &|| false).expect("nobody stops it")
}

/// Every action taken is one that the model offers. Returns the number of actions.
pub fn actions_are_offered<S: ModelSystem>() -> usize {
    let outline = &Outline::of::<S>();
    let mut actions = 0;
    for seed in 1..=40 {
        let outcome = outcome_of(outline, seed, None);
        let mut world = World::new(outline, &outcome.conditions.bounds, None);
        for choice in outcome.taken.iter().take(400) {
            let possible = world.possible(choice).expect("it was possible before");
            world.state.refill(&world.model.settings.bounds);
            let mut offered: Vec<Action> = Vec::new();
            world.model.enabled(&world.state, &mut offered);
            assert!(
                offered.contains(&possible.action),
                "seed {seed}, action {actions}: {:?} is none of {offered:#?}",
                possible.action
            );
            world.take(&possible);
            actions += 1;
        }
    }
    actions
}

/// Counts crashes after which only some of the node's outputs had left.
pub fn cut_short<S: ModelSystem>() -> usize {
    let outline = &Outline::of::<S>();
    let mut cut_short = 0;
    for seed in 1..=150 {
        let outcome = outcome_of(outline, seed, None);
        // Lossy links would hide the difference.
        if outcome.conditions.lost > 0 {
            continue;
        }
        let mut world = World::new(outline, &outcome.conditions.bounds, None);
        for choices in outcome.taken.windows(2) {
            let possible = world.possible(&choices[0]).expect("it was possible before");
            let said: Vec<_> = possible.sent().cloned().collect();
            world.take(&possible);
            let is_cut_short = match &choices[1].0 {
                Deed::Lose(lost) => said.get(1..).is_some_and(|later| later.contains(lost)),
                _ => false,
            };
            cut_short += usize::from(is_cut_short);
        }
    }
    cut_short
}

/// Consecutive seeds cover every pair of features. Returns the number of pairs.
pub fn pairs_of_features<S: ModelSystem>() -> usize {
    let outline = &Outline::of::<S>();
    let setup = Setup::new(outline, None, &[], None).expect("no bug");
    let faults = faults(outline);
    let features = features::of(outline, &faults);
    let count = features.len() * (features.len() - 1) / 2;
    let mut pairs: Vec<Vec<Feature>> = Vec::new();
    for seed in (1_000..).take(count) {
        let dice = &mut Dice::new(seed, Stream::Conditions);
        let drawn = Conditions::draw(setup, seed, dice, &faults);
        let has = |feature: &Feature| match *feature {
            Feature::Strikes(fault) => drawn.faults.contains(&fault),
            Feature::Has(limit) => drawn.bounds.get(limit) > 0,
            Feature::Reads => drawn.bounds.get(Limit::Reads) > 0,
            Feature::Losses => drawn.lost > 0,
            Feature::Copies => drawn.copied > 0,
            Feature::Haste => drawn.hasty > 0,
        };
        let pair = features::pair(&features, seed);
        assert!(pair.iter().all(has), "seed {seed}: {pair:?} of {drawn:?}");
        assert!(!pairs.contains(&pair), "{pair:?} comes twice");
        pairs.push(pair);
    }
    count
}

/// Recorded choices lead to the same end again.
pub fn leads_to_the_same_end<S: ModelSystem>() {
    let outline = &Outline::of::<S>();
    for seed in 1..=20 {
        let outcome = outcome_of(outline, seed, None);
        let fresh = || World::new(outline, &outcome.conditions.bounds, None);
        let mut followed = fresh();
        for choice in &outcome.taken {
            assert!(
                followed
                    .take_near(choice)
                    .is_some_and(|taken| taken == *choice)
            );
        }
        let walk = fresh().walk(&outcome.taken).expect("all of it is possible");
        assert!(walk.end == followed.state && walk.broken.is_none());
    }
}

/// Counts actions after which the clients' history was linearizable, and others. Compares
/// incremental judgement with judgement of the whole history.
pub fn verdicts<S: ModelSystem>(bug: Option<&'static str>) -> [usize; 2] {
    let outline = Outline::of::<S>();
    let mut verdicts = [0; 2];
    for seed in 1..=60 {
        let outcome = outcome_of(&outline, seed, bug);
        let mut world = World::new(&outline, &outcome.conditions.bounds, bug);
        for choice in &outcome.taken {
            let Some(possible) = world.possible(choice) else {
                break;
            };
            world.take(&possible);
            let history = &world.state.history;
            let whole = world.model.subject.fits(history, Reading::Strict, None);
            let by_event = history.typed::<S>().is_linearizable();
            assert_eq!(by_event, whole, "seed {seed}: {history:?}");
            verdicts[usize::from(!whole)] += 1;
        }
    }
    verdicts
}
