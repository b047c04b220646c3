//! Runs one simulation, also called a *seed*: a safety phase, then a liveness phase.
//!
//! In the safety phase, all faults that the seed chose may happen. Then a *core* of the nodes is
//! healed: its nodes recover, and its messages are fast and never lost. All other nodes are gone
//! for good. Healing all nodes would hide the effects of permanent faults (TigerBeetle's simulator
//! has the same two phases). `liveness/` checks that the core then makes progress. A failure to do
//! so is a *stall*.
//!
//! A cluster that gets stuck early is often unblocked by a later restart or election. A test only
//! at the end would miss that bug. So there are three *recoveries*, the first two on copies of the
//! cluster:
//!
//! ```text
//! safety phase  ----------+----------+----------+
//!                         |          |          |
//! liveness phase        (copy)     (copy)      last
//! ```
//!
//! An event loop's `world` is its simulated cluster, and `broken` holds the first violation.
//! Functions here return `None` if the caller's `stopped` asks them to give up.

use tribunal_machine::NodeId;
use tribunal_machine::assumptions::Links;
use tribunal_machine::quorum::majority;

use crate::checking::check::{CheckResult, NODES_MAX, known_bug};
use crate::definition::system::Violation;
use crate::erased::dyn_system::SystemSpec;
use crate::state::shared::content_hash;

use super::choices::SimChoice;
use super::clients::ClientLoad;
use super::counts::{Counts, GoalCount};
use super::event_loop::{EventLoop, RunRecord};
use super::last_messages::LastMessages;
use super::liveness::{LivenessPhase, UNJUDGED_HISTORY, core_or_all};
use super::rng::{RngStream, SimRng};
use super::swarm::{Fault, SwarmConfig, SwarmSpace};
use super::world::SimCluster;

/// The goal that counts the seeds whose history of hundreds of operations was checked to its end.
const LONG_HISTORY: &str = "a long history is judged";

/// The number of states of a seed from which the cluster must recover, evenly spread.
const RECOVERIES: u64 = 3;

/// In one of this many seeds, the last recovery is *thorough*. It also checks that each node
/// answers a new request, that a leader stays, and that a node's memory does not grow. That takes a
/// few times as long as a seed, and such bugs seldom need rare faults.
const THOROUGH_EVERY: u64 = 8;

/// The outcome of one seed. Each recovery overwrites the fields about it. A seed ends at its first
/// violation, so they describe the recovery that failed, if any.
pub(super) struct SeedRun {
    pub(super) seed: u64,
    pub(super) counts: Counts,
    /// A hash of all steps, by which a report shows that a seed repeats exactly.
    pub(super) digest: u64,
    pub(super) broken: Option<Violation>,
    /// The steps before the violation, or before the liveness phase if that stalled.
    pub(super) taken: Vec<SimChoice>,
    /// The cluster size, delays and faults that the seed has chosen.
    pub(super) conditions: SwarmConfig,
    /// The core of the recovery.
    pub(super) core: Vec<NodeId>,
    /// True if the recovery was thorough.
    pub(super) is_thorough: bool,
    /// True if the recovery followed the whole safety phase.
    pub(super) is_last: bool,
    /// True if the violation is a stall, which no single step shows.
    pub(super) has_stalled: bool,
    /// The events as text, with `Keeping::Lines`.
    pub(super) lines: Vec<String>,
}

/// The setup that all seeds of a simulation share.
pub(crate) struct SimSetup<'a> {
    pub(super) spec: &'a SystemSpec,
    /// The settings whose values the user has fixed for all seeds.
    pub(super) fixed: &'a [(&'static str, u8)],
    pub(super) bug: Option<&'static str>,
    /// The faults and settings that seeds choose from.
    pub(super) space: SwarmSpace,
}

/// The kind of record that a seed keeps of its steps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Keeping {
    Nothing,
    /// The steps, for a seed that fails. Every property is then judged after every step.
    Choices,
    /// A line for each event, for a trace.
    Lines,
    /// The last messages, for the report of a stall.
    LastMessages,
}

impl Keeping {
    pub(super) fn empty_record(self) -> RunRecord {
        RunRecord {
            taken: (self == Keeping::Choices).then(Vec::new),
            lines: (self == Keeping::Lines).then(Vec::new),
            messages: (self == Keeping::LastMessages).then(LastMessages::default),
        }
    }
}

impl<'a> SimSetup<'a> {
    pub(crate) fn new(
        spec: &'a SystemSpec,
        faults: Option<&'a [Fault]>,
        fixed: &'a [(&'static str, u8)],
        bug: Option<&str>,
    ) -> CheckResult<Self> {
        let mut possible = system_faults(spec);
        possible.retain(|fault| faults.is_none_or(|chosen| chosen.contains(fault)));
        Ok(SimSetup {
            spec,
            fixed,
            bug: known_bug(bug, spec.name, (spec.bugs)())?,
            space: SwarmSpace::new(spec, fixed, possible),
        })
    }

    pub(crate) fn trace_seed(&self, seed: u64) -> Vec<String> {
        let outcome = run(self, seed, Keeping::Lines, &|| false);
        outcome.map_or(Vec::new(), |outcome| outcome.lines)
    }
}

/// Runs a seed until its first violation. `None` if it was `stopped`.
pub(super) fn run(
    setup: &SimSetup<'_>,
    seed: u64,
    keeping: Keeping,
    stopped: &dyn Fn() -> bool,
) -> Option<SeedRun> {
    run_under(
        setup,
        SwarmConfig::draw(setup, seed),
        seed,
        keeping,
        stopped,
    )
}

/// Runs a seed under the given conditions, which it need not have chosen itself.
pub(super) fn run_under(
    setup: &SimSetup<'_>,
    mut conditions: SwarmConfig,
    seed: u64,
    keeping: Keeping,
    stopped: &dyn Fn() -> bool,
) -> Option<SeedRun> {
    let mut world = conditions.new_cluster(setup);
    // Unless the exact failing step is needed, check the costly properties only now and then.
    if keeping != Keeping::Choices {
        world.defer_costly_checks();
    }
    // A message that must arrive in time cannot be lost.
    if world.has_bounded_delays() {
        conditions.loss_chance = 0;
    }
    let rng = SimRng::new(seed, RngStream::Safety);
    let mut safety = EventLoop::new(world, conditions.clone(), rng, ClientLoad::Random);
    safety.record = keeping.empty_record();

    let mut runner = SeedRunner {
        seed,
        keeping,
        stopped,
        outcome: SeedRun {
            seed,
            counts: Counts::default(),
            digest: 0,
            broken: None,
            taken: Vec::new(),
            conditions,
            core: Vec::new(),
            is_thorough: false,
            is_last: false,
            has_stalled: false,
            lines: Vec::new(),
        },
    };
    runner.run(safety)?;
    Some(runner.outcome)
}

struct SeedRunner<'a> {
    seed: u64,
    keeping: Keeping,
    stopped: &'a dyn Fn() -> bool,
    outcome: SeedRun,
}

impl SeedRunner<'_> {
    /// Runs the safety phase with its recoveries, and leaves the result in `outcome`.
    fn run(&mut self, mut safety: EventLoop) -> Option<()> {
        let (all_steps, all_time) = (safety.conditions.steps, safety.conditions.duration);
        let mut fork_rng = SimRng::new(self.seed, RngStream::Fork);
        // Pause the safety phase at even intervals, and test that a copy of the cluster recovers.
        for part in 1..RECOVERIES {
            let (steps, time) = (all_steps * part / RECOVERIES, all_time * part / RECOVERIES);
            if !safety.run_until(steps, time, self.stopped) {
                return None;
            }
            // Leave a violation of the safety phase to the last `recover`, which records it.
            if safety.world.broken.is_some() {
                break;
            }

            self.recover(safety.fork(fork_rng.split()), &mut fork_rng)?;
            if self.outcome.broken.is_none() {
                continue;
            }
            // The copy has failed, and the report will print the nodes' states. That is impossible
            // if their `Debug` or their description panics. `format_panic` tries it, and returns
            // such a panic as a violation, which is then reported instead.
            safety.world.broken = safety.world.format_panic();
            if safety.world.broken.is_some() {
                break;
            }
            self.outcome.counts.add_loop(&safety.counts);
            return Some(());
        }

        if !safety.run_to_end(self.stopped) {
            return None;
        }
        // A panic in formatting is a bug too. Formatting takes longer than a step, so test it only
        // once per seed.
        let world = &mut safety.world;
        world.broken = world.broken.take().or_else(|| world.format_panic());
        self.outcome.is_last = true;
        self.outcome.is_thorough = self.seed % THOROUGH_EVERY == 1;
        self.recover(safety, &mut SimRng::new(self.seed, RngStream::Core))
    }

    /// Ends a safety phase, and runs the liveness phase unless a property is violated.
    fn recover(&mut self, mut safety: EventLoop, core_rng: &mut SimRng) -> Option<()> {
        self.outcome.has_stalled = false;
        if safety.world.broken.is_none() {
            // Heal all nodes in a seed with unusual settings, with which the system may tolerate
            // fewer failures. Also do so in a seed without faults, because a node that stays down
            // is a fault too.
            let needs_all =
                safety.conditions.has_unusual_settings || safety.conditions.faults.is_empty();
            self.outcome.core = draw_core(&safety.world, needs_all, core_rng);
            // An empty core means that no set of nodes must make progress. All nodes are then
            // healed, because the liveness phase checks more than progress.
            safety.heal(&core_or_all(&safety.world, &self.outcome.core));
        }
        self.add_loop(&mut safety);
        self.outcome.taken = safety.record.taken.unwrap_or_default();
        self.outcome.lines = safety.record.lines.unwrap_or_default();
        if self.outcome.broken.is_some() {
            return Some(());
        }

        let liveness = LivenessPhase {
            seed: self.seed,
            conditions: &self.outcome.conditions,
            core: &self.outcome.core,
            keeping: self.keeping,
            is_thorough: self.outcome.is_thorough,
            is_last: self.outcome.is_last,
            shortened_property: None,
            stopped: self.stopped,
        };
        let (mut healed, stall) = liveness.run(safety.world)?;
        self.judge_whole_history(&mut healed.world);
        self.add_loop(&mut healed);

        let outcome = &mut self.outcome;
        outcome
            .lines
            .extend(healed.record.lines.unwrap_or_default());
        if outcome.broken.is_some() {
            outcome
                .taken
                .extend(healed.record.taken.unwrap_or_default());
        } else if let Some(stall) = stall {
            outcome.broken = Some(stall.violation);
            outcome.has_stalled = true;
        } else {
            outcome.digest = content_hash(outcome.digest, &healed.world.state.nodes);
        }
        Some(())
    }

    /// Checks the clients' history, and records if the check gave up. Steps check only a history of
    /// up to 32 operations, which can be done incrementally. A longer one is first checked here.
    fn judge_whole_history(&mut self, world: &mut SimCluster) {
        if world.broken.is_some() {
            return;
        }
        let verdict = world.judge_history();
        if verdict.is_none() {
            self.outcome.counts.reach(UNJUDGED_HISTORY);
        }

        // Only the last verdict of a seed counts for the goal: it covers the most.
        if world.has_long_history() {
            let judged = GoalCount {
                about: "a seed has hundreds of operations, and the search for their order comes to an end",
                runs: verdict.is_some().into(),
            };
            self.outcome.counts.goals.insert(LONG_HISTORY, judged);
            world.broken = verdict.and_then(Result::err);
        }
    }

    /// Adds the counts of a finished event loop to the outcome, and moves its violation there, if
    /// any.
    fn add_loop(&mut self, event_loop: &mut EventLoop) {
        let outcome = &mut self.outcome;
        outcome.counts.add_loop(&event_loop.counts);
        outcome.counts.count_goals(&event_loop.world);
        outcome.counts.operations = event_loop.world.operations();
        outcome.digest = content_hash(outcome.digest, &event_loop.digest);
        outcome.broken = event_loop.world.broken.take();
    }
}

/// The faults that the system has.
pub(crate) fn system_faults(spec: &SystemSpec) -> Vec<Fault> {
    let may = |fault: &Fault| match fault {
        Fault::Kill | Fault::Halt | Fault::Damage if !spec.assumptions.has_crashes => false,
        Fault::Break => spec.assumptions.links == Links::Sessions,
        Fault::Halt => (spec.draws)().halts,
        // Only data outside the journal can be damaged.
        Fault::Damage => spec.has_bulk,
        Fault::Kill | Fault::Pause | Fault::Partition => true,
    };
    Fault::ALL.into_iter().filter(may).collect()
}

/// Chooses a random core of at least a majority. If that core need not make progress, returns all
/// nodes, or none if even they need not.
fn draw_core(world: &SimCluster, needs_all: bool, rng: &mut SimRng) -> Vec<NodeId> {
    let all: Vec<NodeId> = world.state.nodes().collect();
    let least = majority(all.len()) as u64;
    let size = rng.between(least, all.len() as u64) as usize;
    let drawn = rng.sample(all.clone(), if needs_all { all.len() } else { size });
    let must_progress = |core: &Vec<_>| world.model.system.must_progress(&world.state, core);
    [drawn, all]
        .into_iter()
        .find(must_progress)
        .unwrap_or_default()
}

/// Returns whether a new cluster must make progress without the nodes in `gone`. False if it is too
/// large for a model.
///
/// `tribunal run` asks this about real servers, so that it demands the same progress as
/// `draw_core`. `settings` are those of the servers.
pub(crate) fn does_without(
    spec: &SystemSpec,
    nodes: u8,
    gone: &[NodeId],
    settings: &[(&str, u8)],
) -> bool {
    let mut bounds = (spec.default_bounds)();
    // The default bounds may set values that only suit a search. Reset them, and then apply the
    // servers'.
    for setting in (spec.settings)() {
        bounds = bounds.with_setting((spec.settings)(), setting.name, setting.default);
    }
    for (name, value) in settings {
        bounds = bounds.with_setting((spec.settings)(), name, *value);
    }
    bounds.nodes = nodes;
    if !(1..=NODES_MAX).contains(&nodes) {
        return false;
    }

    let (bug, operations) = (None, None);
    let world = SimCluster::new(spec, &bounds, bug, operations);
    let remaining = world.state.nodes().filter(|node| !gone.contains(node));
    let remaining: Vec<NodeId> = remaining.collect();
    world.model.system.must_progress(&world.state, &remaining)
}
