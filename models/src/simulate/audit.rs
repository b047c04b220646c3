//! Internals of simulations, for tests in crates that depend on this one. Each function panics if
//! the simulator breaks a promise.

use crate::checking::judge::HistoryMode;
use crate::definition::system::ModelSystem;
use crate::erased::dyn_system::SystemSpec;
use crate::steps::action::{Action, ReplayStep};

use super::features::{self, SwarmFeature};
use super::rng::{RngStream, SimRng};
use super::seed::{SeedRun, SimSetup, run, system_faults};
use super::swarm::SwarmConfig;
use super::world::SimCluster;

fn run_seed(spec: &SystemSpec, seed: u64, bug: Option<&'static str>) -> SeedRun {
    let setup = SimSetup::new(spec, None, &[], bug).expect("a known bug");
    run(setup, seed, &|| false).expect("nobody stops it")
}

/// Every action taken is one that the model offers. Returns the number of actions.
pub fn actions_are_offered<S: ModelSystem>() -> usize {
    let spec = &SystemSpec::of::<S>();
    let mut actions = 0;
    for seed in 1..=40 {
        let outcome = run_seed(spec, seed, None);
        let mut world = SimCluster::new(spec, &outcome.conditions.bounds, None, None);
        for choice in outcome.taken.iter().take(400) {
            let ready = world.prepare(choice).expect("it was possible before");
            world.state.reset_budget(&world.model.settings.bounds);
            let mut offered: Vec<Action> = Vec::new();
            world.model.list_enabled(&world.state, &mut offered);
            assert!(
                offered.contains(&ready.action),
                "seed {seed}, action {actions}: {:?} is none of {offered:#?}",
                ready.action
            );
            world.take(&ready);
            actions += 1;
        }
    }
    actions
}

/// Counts crashes after which only some of the node's outputs had left.
pub fn cut_short<S: ModelSystem>() -> usize {
    let spec = &SystemSpec::of::<S>();
    let mut cut_short = 0;
    for seed in 1..=150 {
        let outcome = run_seed(spec, seed, None);
        // Lossy links would hide the difference.
        if outcome.conditions.lost > 0 {
            continue;
        }
        let mut world = SimCluster::new(spec, &outcome.conditions.bounds, None, None);
        for choices in outcome.taken.windows(2) {
            let ready = world.prepare(&choices[0]).expect("it was possible before");
            let sent: Vec<_> = ready.action.sent().cloned().collect();
            world.take(&ready);
            let is_cut_short = match &choices[1].0 {
                ReplayStep::Lose(lost) => sent.get(1..).is_some_and(|later| later.contains(lost)),
                _ => false,
            };
            cut_short += usize::from(is_cut_short);
        }
    }
    cut_short
}

/// Consecutive seeds cover every pair of features. Returns the number of pairs.
pub fn pairs_of_features<S: ModelSystem>() -> usize {
    let spec = &SystemSpec::of::<S>();
    let setup = SimSetup::new(spec, None, &[], None).expect("no bug");
    let faults = system_faults(spec);
    let features = features::all_features(spec, &faults);
    let count = features.len() * (features.len() - 1) / 2;
    let mut pairs: Vec<Vec<SwarmFeature>> = Vec::new();
    for seed in (1_000..).take(count) {
        let rng = &mut SimRng::new(seed, RngStream::Conditions);
        let drawn = SwarmConfig::draw(setup, seed, rng, &faults);
        let has = |feature: &SwarmFeature| match *feature {
            SwarmFeature::Fault(fault) => drawn.faults.contains(&fault),
            SwarmFeature::Has(limit) => drawn.bounds.get(limit) > 0,
            SwarmFeature::Losses => drawn.lost > 0,
            SwarmFeature::Copies => drawn.copied > 0,
            SwarmFeature::EarlyTimers => drawn.early > 0,
        };
        let pair = features::pair_for_seed(&features, seed);
        assert!(pair.iter().all(has), "seed {seed}: {pair:?} of {drawn:?}");
        assert!(!pairs.contains(&pair), "{pair:?} comes twice");
        pairs.push(pair);
    }
    count
}

/// Recorded choices lead to the same end again.
pub fn leads_to_the_same_end<S: ModelSystem>() {
    let spec = &SystemSpec::of::<S>();
    for seed in 1..=20 {
        let outcome = run_seed(spec, seed, None);
        let fresh = || SimCluster::new(spec, &outcome.conditions.bounds, None, None);
        let mut followed = fresh();
        for choice in &outcome.taken {
            assert!(followed.take_similar(choice).as_ref() == Some(choice));
        }
        let walk = fresh().replay(&outcome.taken).expect("a possible path");
        assert!(walk.end == followed.state && walk.broken.is_none());
    }
}

/// Counts actions after which the clients' history was linearizable, and others. Compares
/// incremental judgement with judgement of the whole history.
pub fn verdicts<S: ModelSystem>(bug: Option<&'static str>) -> [usize; 2] {
    let spec = SystemSpec::of::<S>();
    let mut verdicts = [0; 2];
    for seed in 1..=60 {
        let outcome = run_seed(&spec, seed, bug);
        let mut world = SimCluster::new(&spec, &outcome.conditions.bounds, bug, None);
        for choice in &outcome.taken {
            let Some(ready) = world.prepare(choice) else {
                break;
            };
            world.take(&ready);
            let (system, history) = (&world.model.system, &world.state.history);
            let whole = system.is_consistent(history, HistoryMode::Strict, None);
            let by_event = history.typed::<S>().is_linearizable();
            assert_eq!(by_event, whole, "seed {seed}: {history:?}");
            verdicts[usize::from(!whole)] += 1;
        }
    }
    verdicts
}
