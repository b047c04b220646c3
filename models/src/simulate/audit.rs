//! Tests of the simulator itself. They need a real system such as Raft, so the crates that have one
//! call them. Most assert something, and return a count by which the caller sees that the test was
//! not empty.
//!
//! A simulation changes one state in place, while a search builds a new state for each step.
//! Several tests compare the two. For that, a simulation records the steps that it has `taken`, and
//! a test repeats them from the first state of the cluster (`world`).

use std::rc::Rc;

use crate::checking::judge::HistoryMode;
use crate::definition::system::ModelSystem;
use crate::erased::dyn_system::SystemSpec;
use crate::results::path::StatePath;
use crate::steps::action::{Action, ReplayStep};

use super::features::{self, SwarmFeature};
use super::seed::{Keeping, SeedRun, SimSetup, run};
use super::swarm::SwarmConfig;
use super::world::SimCluster;

/// Simulates a seed. Returns its outcome, its cluster at the start, and its path as a search would
/// take it.
fn run_seed(
    spec: &SystemSpec,
    seed: u64,
    bug: Option<&'static str>,
) -> (SeedRun, SimCluster, StatePath) {
    let setup = SimSetup::new(spec, None, &[], bug).expect("a known bug");
    let outcome = run(&setup, seed, Keeping::Choices, &|| false).expect("nobody stops it");
    let world = outcome.conditions.new_cluster(&setup);
    let path = world.model.path_of(&outcome.taken);
    (outcome, world, path.expect("it was possible before"))
}

/// Asserts that the model offers every action that a simulation takes. Returns the number of
/// actions.
pub fn actions_are_offered<S: ModelSystem>() -> usize {
    let spec = &SystemSpec::of::<S>();
    let mut actions = 0;
    for seed in 1..=40 {
        let (_, world, path) = run_seed(spec, seed, None);
        // Listing all actions of a state is slow, so test only the beginning of each path.
        for (state, action) in path.steps.iter().take(400) {
            let mut offered: Vec<Action> = Vec::new();
            world.model.list_enabled(state, &mut offered);
            assert!(
                offered.contains(action),
                "seed {seed}, action {actions}: {action:?} is none of {offered:#?}"
            );
            actions += 1;
        }
    }
    actions
}

/// Counts the crashes that came between two messages of one step, so that only the first ones were
/// sent. This asserts nothing itself. The caller checks that there are enough.
pub fn cut_short<S: ModelSystem>() -> usize {
    let spec = &SystemSpec::of::<S>();
    let mut cut_short = 0;
    for seed in 1..=150 {
        let (outcome, _, path) = run_seed(spec, seed, None);
        // Skip seeds with lossy links, whose losses would look like those of a crash.
        if outcome.conditions.loss_chance > 0 {
            continue;
        }
        // Without lossy links, only a crash loses a message right after the step that sent it.
        // The losses begin with the first message that did not get out. If that is the step's very
        // first, none was sent, so it does not count.
        for ((_, action), (next, _)) in path.steps.iter().zip(outcome.taken.iter().skip(1)) {
            let sent: Vec<_> = action.sent().cloned().collect();
            let is_cut_short = match next {
                ReplayStep::Lose(lost) => sent.get(1..).is_some_and(|later| later.contains(lost)),
                _ => false,
            };
            cut_short += usize::from(is_cut_short);
        }
    }
    cut_short
}

/// Asserts that consecutive seeds cover every pair of *features*: the things that a seed turns on
/// or off, such as a kind of fault or lossy links. Returns the number of pairs.
pub fn pairs_of_features<S: ModelSystem>() -> usize {
    let spec = &SystemSpec::of::<S>();
    let setup = SimSetup::new(spec, None, &[], None).expect("no bug");
    let features = &setup.space.features;
    let count = features.len() * (features.len() - 1) / 2;
    let mut pairs: Vec<Vec<SwarmFeature>> = Vec::new();
    // Every hundredth seed may run an extra long simulation, whose conditions override some
    // features. So begin just after such a seed.
    for seed in (1_001..).take(count) {
        let drawn = SwarmConfig::draw(&setup, seed);
        let has = |feature: &SwarmFeature| match *feature {
            SwarmFeature::Fault(fault) => drawn.faults.contains(&fault),
            SwarmFeature::Allows(limit) => drawn.bounds.get(limit) > 0,
            SwarmFeature::Losses => drawn.loss_chance > 0,
            SwarmFeature::Duplicates => drawn.duplicate_chance > 0,
            SwarmFeature::EarlyTimers => drawn.early_chance > 0,
        };
        let pair = features::pair_for_seed(features, seed);
        assert!(pair.iter().all(has), "seed {seed}: {pair:?} of {drawn:?}");
        assert!(!pairs.contains(&pair), "{pair:?} comes twice");
        pairs.push(pair);
    }
    count
}

/// Asserts that recorded choices lead to the same end again, both when a simulation changes one
/// state in place, and when a search builds a new state for each step.
pub fn leads_to_the_same_end<S: ModelSystem>() {
    for seed in 1..=20 {
        assert_eq!(compare_with_search::<S>(seed, None), None, "seed {seed}");
    }
}

/// Repeats the steps of one seed twice: as a simulation takes them, and as a search does. Asserts
/// that both reach the same states, and find the same violation. Returns the property that the last
/// state violates, if any.
pub fn compare_with_search<S: ModelSystem>(
    seed: u64,
    bug: Option<&'static str>,
) -> Option<&'static str> {
    let (outcome, mut world, _) = run_seed(&SystemSpec::of::<S>(), seed, bug);
    let model = Rc::clone(&world.model);
    let mut state = model.start.clone();

    for (number, choice) in outcome.taken.iter().enumerate() {
        let action = model.chosen_action(&state, choice).expect("it is possible");
        // A search counts down the events that its bounds allow. A simulation never runs out of
        // them, so refill these budgets before each step.
        state.reset_budget(&model.settings.bounds);
        state = model.successor(&state, &action);

        // `take_similar` may substitute another step for an impossible one. Here it must take the
        // same.
        assert!(world.take_similar(choice).as_ref() == Some(choice));
        assert_eq!(world.broken, model.judge(&state), "step {number} of {seed}");
        if world.broken.is_none() {
            assert_eq!(world.state, state, "step {number} of {seed}");
        }
    }
    world.broken.map(|violation| violation.property)
}

/// Asserts that the incremental check of a history agrees with a check of the whole history.
/// Returns the numbers of actions after which the history was and was not linearizable.
pub fn verdicts<S: ModelSystem>(bug: Option<&'static str>) -> [usize; 2] {
    let spec = SystemSpec::of::<S>();
    let (mut linearizable, mut not_linearizable) = (0, 0);
    for seed in 1..=60 {
        let (_, world, path) = run_seed(&spec, seed, bug);
        let states = path.steps.iter().map(|(state, _)| state);
        for state in states.chain([&path.end]).skip(1) {
            let (system, history) = (&world.model.system, &state.history);
            // `Strict` is plain linearizability.
            let only_property = None;
            let whole = system.is_consistent(history, HistoryMode::Strict, only_property);
            let incremental = history.typed::<S>().is_linearizable();
            assert_eq!(incremental, whole, "seed {seed}: {history:?}");
            if whole {
                linearizable += 1;
            } else {
                not_linearizable += 1;
            }
        }
    }
    [linearizable, not_linearizable]
}
