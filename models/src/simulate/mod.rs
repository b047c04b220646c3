//! Simulation: a cluster in virtual time, driven by a seed.
//!
//! Actions come from the same state space that a search explores, but a seed chooses one after the
//! other at random instead of trying all. So one simulated execution can be much longer than
//! the paths of a search, with more nodes, clients and faults. The module calls such an execution a
//! *seed*, after its number, or a *run*.
//!
//! This file has the options, and the course of `tribunal simulate`:
//!
//! 1. `simulate_any` runs seeds until one violates a property.
//! 2. `shorten_seed` shortens that seed's path, to get a readable counterexample.
//! 3. If the path is still long, `shortest_finding` looks for a later seed with a shorter one.
//!
//! A search and a simulation run the same steps and properties. A search keeps every state, so it
//! copies what a step changes. A simulation changes one state in place (`world.rs`). In tests,
//! `audit.rs` compares the two after every step.
//!
//! | file | content |
//! |---|---|
//! | `swarm.rs`, `features.rs` | the conditions that a seed chooses |
//! | `seed.rs` | one seed: a safety phase, then a liveness phase |
//! | `liveness/` | the progress that is required once all faults have ended |
//! | `event_loop.rs`, `event_queue.rs` | the event loop, and the times of events |
//! | `faults.rs`, `lost_folders.rs`, `clients.rs`, `repeats.rs` | faults and requests |
//! | `settling.rs` | the wait until a cluster without requests has finished its work |
//! | `choices.rs` | checks that a chosen step is possible |
//! | `world.rs`, `step_judge.rs` | the cluster, one step after the other, and its judgement |
//! | `shorten.rs`, `similar.rs`, `fewer_nodes.rs` | shorter paths to a violation |
//! | `seeds.rs` | many seeds on many threads |
//! | `counts.rs`, `report.rs`, `last_messages.rs` | the result |
//!
//! With the same program, the same seed gives the same steps, on any number of threads.

#[doc(hidden)]
pub mod audit;
mod choices;
mod clients;
mod counts;
mod event_loop;
mod event_queue;
mod faults;
mod features;
mod fewer_nodes;
mod last_messages;
mod liveness;
mod lost_folders;
mod repeats;
mod report;
mod rng;
mod seed;
mod seeds;
mod settling;
mod shorten;
mod similar;
mod step_judge;
mod swarm;
mod world;

use std::fmt;
use std::time::{Duration, Instant};

pub use self::counts::Counts;
pub use self::liveness::{JudgedSeeds, PROGRESS};
pub use self::report::{FailingSeed, Report};
use self::seed::Keeping;
pub(crate) use self::seed::{SimSetup, does_without};
use self::shorten::{SeedFinding, ShorteningBudget};
pub use self::swarm::Fault;
use crate::checking::check::{CheckError, CheckResult};
use crate::checking::panics::catch_panic;
use crate::definition::system::{ModelSystem, Violation, WorkloadOp};
use crate::erased::dyn_system::SystemSpec;
use crate::results::nondeterminism::FlawWatch;

/// Options of a simulation.
#[derive(Clone, Debug)]
pub struct SimulateOptions {
    /// The name of a seeded bug.
    pub bug: Option<String>,
    /// The seeds to run.
    pub seeds: Seeds,
    /// The time limit.
    pub timeout: Option<Duration>,
    /// The number of threads.
    pub threads: usize,
}

/// More options of a simulation, all of which can be left out.
#[derive(Clone, Copy, Default)]
#[non_exhaustive]
pub struct ExtraOptions<'a> {
    /// The faults that may be injected. `None` means all that the system has.
    pub faults: Option<&'a [Fault]>,
    /// Fixed values for some of the system's own settings.
    pub fixed: &'a [(&'static str, u8)],
    /// The time for shortening the path of a violation. Without it, a fixed amount of work is spent,
    /// which takes a few seconds and gives the same path everywhere.
    pub shortening: Option<Duration>,
    /// A callback for the first failing seed and its violation, before the path is shortened.
    pub on_violation: Option<OnViolation<'a>>,
}

/// A callback that receives a seed and its violation.
pub type OnViolation<'a> = &'a dyn Fn(u64, &Violation);

/// A workload that generates the operations of simulations.
pub struct SimWorkload {
    /// The name of the workload.
    pub name: &'static str,
    /// Generates the operations for a seed, which takes as many writes and reads as it needs from
    /// the front.
    pub draw: Box<dyn Fn(u64) -> Vec<WorkloadOp> + Send + Sync>,
}

impl SimWorkload {
    /// The operations of a seed within its bounds: first the writes, then the reads.
    pub fn operations(&self, seed: u64, bounds: &crate::Bounds) -> Vec<WorkloadOp> {
        let (mut reads, mut writes): (Vec<_>, _) =
            (self.draw)(seed).into_iter().partition(|it| it.is_read);
        writes.truncate(bounds.get(crate::Limit::Operations).into());
        reads.truncate(bounds.get(crate::Limit::Reads).into());
        writes.into_iter().chain(reads).collect()
    }
}

/// Consecutive seeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seeds {
    /// The first seed.
    pub first: u64,
    /// The last seed, included.
    pub last: u64,
}

/// The format of `--seeds`.
impl fmt::Display for Seeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.first == self.last {
            true => write!(f, "{}", self.first),
            false => write!(f, "{}..{}", self.first, self.last),
        }
    }
}

impl Seeds {
    /// The number of seeds.
    pub fn count(&self) -> u64 {
        (self.last - self.first).saturating_add(1)
    }

    fn at(&self, index: u64) -> Option<u64> {
        let seed = self.first.checked_add(index)?;
        (seed <= self.last).then_some(seed)
    }
}

/// The progress of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// The number of completed seeds, counted from the first up to one that is unfinished.
    pub seeds: u64,
    /// The number of actions in those seeds.
    pub steps: u64,
    /// Seeds per second.
    pub seeds_per_second: f64,
    /// Actions per second.
    pub steps_per_second: f64,
    /// True if a seed failed and its path is being shortened.
    pub shortening: bool,
}

pub(crate) type OnSimProgress<'a> = crate::checking::search::OnProgress<'a, Progress>;

/// The progress that is reported while a path is being shortened.
const SHORTENING: Progress = Progress {
    seeds: 0,
    steps: 0,
    seeds_per_second: 0.0,
    steps_per_second: 0.0,
    shortening: true,
};

/// Runs the seeds until one fails. Calls `progress` several times a second, which may stop the
/// simulation.
pub fn simulate<S: ModelSystem>(
    options: &SimulateOptions,
    progress: OnSimProgress<'_>,
) -> CheckResult<Report> {
    simulate_any(
        &SystemSpec::of::<S>(),
        options,
        ExtraOptions::default(),
        progress,
    )
}

/// Validates the options, runs the seeds, and shortens the path of a failing seed.
pub(crate) fn simulate_any(
    spec: &SystemSpec,
    options: &SimulateOptions,
    extra: ExtraOptions<'_>,
    progress: OnSimProgress<'_>,
) -> CheckResult<Report> {
    let faults = extra.faults;
    let setup = &SimSetup::new(spec, faults, extra.fixed, options.bug.as_deref())?;
    swarm::check_settings(setup).map_err(CheckError::Bounds)?;
    let known = seed::system_faults(spec);
    let mut chosen = faults.unwrap_or_default().iter();
    if let Some(fault) = chosen.find(|it| !known.contains(it)) {
        let known: Vec<_> = known.iter().map(|fault| fault.name()).collect();
        let (system, fault, known) = (spec.name, fault.name(), known.join(", "));
        let why = format!("{system} has no fault {fault}; choose from {known}");
        return Err(CheckError::Bounds(why));
    }
    let begin = Instant::now();
    let deadline = options.timeout.and_then(|it| begin.checked_add(it));
    let threads = options.threads.max(1);
    // Watch for flaws of the state machine, such as nondeterminism, which make any verdict
    // worthless.
    let watch = FlawWatch::begin((spec.name, setup.bug));
    let totals = seeds::run_all(setup, options.seeds, threads, deadline, progress);
    watch.fail_on_flaw()?;
    let totals = totals.map_err(CheckError::Search)?;

    let time = begin.elapsed();
    let finding = match totals.failing {
        Some(seed) => {
            let found = catch_panic(|| shortest_finding(setup, seed, options, extra, progress));
            Some(found.map_err(CheckError::Search)??)
        }
        None => None,
    };
    Ok(Report::new(setup, options, totals, time, finding))
}

/// Every event of one seed, one per line.
pub fn trace<S: ModelSystem>(bug: Option<&str>, seed: u64) -> CheckResult<Vec<String>> {
    Ok(SimSetup::new(&SystemSpec::of::<S>(), None, &[], bug)?.trace_seed(seed))
}

/// The longest path that is easy to read. For a longer path, another seed often has a shorter one.
const READABLE_STEPS: usize = 60;

/// The maximum number of failing seeds whose paths are compared.
const COMPARED_MAX: usize = 5;

/// The maximum number of further seeds that are run in search of a shorter path. This is a count
/// and not a time, so that every host reports the same path.
const TRIED_MAX: u64 = 100;

/// Returns the shortened path of `first`, the first failing seed. If that is long, a later seed may
/// replace it, if it violates the same property with a shorter path.
fn shortest_finding(
    setup: &SimSetup<'_>,
    first: u64,
    options: &SimulateOptions,
    extra: ExtraOptions<'_>,
    progress: OnSimProgress<'_>,
) -> CheckResult<SeedFinding> {
    let budget = &mut ShorteningBudget::new(extra.shortening);
    let mut best = shorten_seed(setup, first, budget, extra.on_violation, progress)?;
    // Try at most four times as many further seeds as the first failure took.
    let seeds_until_failure = first - options.seeds.first + 1;
    let last = first.saturating_add(TRIED_MAX.min(4 * seeds_until_failure));
    let last = options.seeds.last.min(last);
    let mut seed = first;
    for _ in 1..COMPARED_MAX {
        // `is_spent_by(0)` is true if no budget at all is left for shortening.
        if best.path.len() <= READABLE_STEPS || seed >= last || budget.is_spent_by(0) {
            break;
        }
        let others = Seeds {
            first: seed + 1,
            last,
        };
        // To the user, these seeds are part of the shortening, so hide their counts.
        let mut report_shortening = |_| progress(SHORTENING);
        let threads = options.threads.max(1);
        let totals = seeds::run_all(setup, others, threads, None, &mut report_shortening);
        let Some(next) = totals.map_err(CheckError::Search)?.failing else {
            break;
        };
        let other = shorten_seed(setup, next, budget, None, progress)?;
        let is_same_property = other.broken.property == best.broken.property;
        if is_same_property && other.path.len() < best.path.len() {
            best = other;
            // The report names the first failing seed too, although it shows this seed's path.
            best.failing.first = first;
        }
        seed = next;
    }
    Ok(best)
}

/// Runs a failing seed again to record its choices, tries a smaller cluster, and shortens the path.
fn shorten_seed(
    setup: &SimSetup<'_>,
    seed: u64,
    budget: &mut ShorteningBudget,
    on_violation: Option<OnViolation<'_>>,
    progress: OnSimProgress<'_>,
) -> CheckResult<SeedFinding> {
    let not_repeatable =
        || CheckError::Search(format!("the violation of seed {seed} is not repeatable"));
    let never_stop = || false;
    let outcome =
        seed::run(setup, seed, Keeping::Choices, &never_stop).ok_or_else(not_repeatable)?;
    if let (Some(tell), Some(violation)) = (on_violation, &outcome.broken) {
        tell(seed, violation);
    }

    let progress = std::cell::RefCell::new(progress);
    let stopped = || progress.borrow_mut()(SHORTENING).is_break();
    let mut failing = FailingSeed::of(&outcome, setup);
    let smaller = fewer_nodes::fail_with_fewer_nodes(setup, &outcome, &stopped);
    if let Some(smaller) = &smaller {
        failing.note_fewer_nodes(smaller.conditions.bounds.nodes);
    }
    let outcome = smaller.unwrap_or(outcome);
    shorten::shorten_outcome(outcome, failing, setup, budget, &stopped).ok_or_else(not_repeatable)
}

#[doc(hidden)] // former names
pub use self::FailingSeed as Failing;
