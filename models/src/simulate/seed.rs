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
//! A seed ends at its first violation, and `SeedRun` describes the last recovery that ran.
//!
//! An event loop's `world` is its simulated cluster, and `broken` holds the first violation.
//! Functions here return `None` if the caller's `stopped` asks them to give up.

mod healed_core;

use tribunal_machine::NodeId;
use tribunal_machine::assumptions::Links;

use crate::checking::check::{CheckResult, known_bug};
use crate::definition::system::Violation;
use crate::erased::dyn_system::SystemSpec;
use crate::state::shared::content_hash;

pub(crate) use self::healed_core::does_without;
use self::healed_core::draw_core;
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

/// The outcome of one seed. The counts and the digest cover the whole seed. `broken`, `taken`,
/// `lines` and the fields from `core` on describe its last recovery, which is the one that failed,
/// if any.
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
    /// The steps, for a seed that fails.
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
    let world = conditions.new_cluster(setup);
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

/// Runs the phases of one seed, and collects their results in `outcome`.
struct SeedRunner<'a> {
    seed: u64,
    keeping: Keeping,
    stopped: &'a dyn Fn() -> bool,
    outcome: SeedRun,
}

/// The result of the recoveries on copies of the cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Copies {
    /// No copy has failed. The safety phase itself may have violated a property.
    Recovered,
    /// A copy has failed, and `outcome` has its violation.
    Failed,
}

impl SeedRunner<'_> {
    /// Runs the safety phase with its recoveries, and leaves the result in `outcome`.
    fn run(&mut self, mut safety: EventLoop) -> Option<()> {
        if self.recover_copies(&mut safety)? == Copies::Recovered {
            return self.recover_last(safety);
        }

        // The report will print the nodes' states on the path to the failed copy. That is
        // impossible if their `Debug` or their description panics, so try it on the state that was
        // copied.
        safety.world.broken = safety.world.format_panic();
        if safety.world.broken.is_some() {
            // Report that panic instead. The loop takes no further step, so this only records it.
            return self.recover_last(safety);
        }
        // A copy starts with empty counts, so the safety phase has not been counted yet.
        self.outcome.counts.add_loop(&safety.counts);
        Some(())
    }

    /// Pauses the safety phase at even intervals, and tests that a copy of the cluster recovers.
    fn recover_copies(&mut self, safety: &mut EventLoop) -> Option<Copies> {
        let (all_steps, all_time) = (safety.conditions.steps, safety.conditions.duration);
        let mut fork_rng = SimRng::new(self.seed, RngStream::Fork);
        for part in 1..RECOVERIES {
            let (steps, time) = (all_steps * part / RECOVERIES, all_time * part / RECOVERIES);
            if !safety.run_until(steps, time, self.stopped) {
                return None;
            }
            if safety.world.broken.is_some() {
                break;
            }

            self.recover(safety.fork(fork_rng.split()), &mut fork_rng)?;
            if self.outcome.broken.is_some() {
                return Some(Copies::Failed);
            }
        }
        Some(Copies::Recovered)
    }

    /// Runs the rest of the safety phase, and the last recovery.
    fn recover_last(&mut self, mut safety: EventLoop) -> Option<()> {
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
    fn recover(&mut self, safety: EventLoop, core_rng: &mut SimRng) -> Option<()> {
        let world = self.end_safety_phase(safety, core_rng);
        if self.outcome.broken.is_some() {
            return Some(());
        }
        self.run_liveness_phase(world)
    }

    /// Heals a core, unless a property is violated. Records the safety phase in `outcome`, in place
    /// of any earlier recovery, and returns its cluster.
    fn end_safety_phase(&mut self, mut safety: EventLoop, core_rng: &mut SimRng) -> SimCluster {
        self.outcome.has_stalled = false;
        if safety.world.broken.is_none() {
            // Heal all nodes if the seed has varied a setting beyond the values that the system
            // lists for simulations, because it may then tolerate fewer failures. Also do so in a
            // seed without faults, because a node that stays down is a fault too.
            let needs_all =
                safety.conditions.has_unusual_settings || safety.conditions.faults.is_empty();
            self.outcome.core = draw_core(&safety.world, needs_all, core_rng);
            // An empty core means that no set of nodes must make progress. All nodes are then
            // healed, because the liveness phase checks more than progress.
            safety.heal(&core_or_all(&safety.world, &self.outcome.core));
        }

        self.absorb(&mut safety);
        self.outcome.taken = safety.record.taken.unwrap_or_default();
        self.outcome.lines = safety.record.lines.unwrap_or_default();
        safety.world
    }

    /// Runs the liveness phase, and records it in `outcome`. A violated invariant or history takes
    /// precedence over a stall.
    fn run_liveness_phase(&mut self, world: SimCluster) -> Option<()> {
        let liveness = LivenessPhase {
            seed: self.seed,
            conditions: &self.outcome.conditions,
            core: &self.outcome.core,
            keeping: self.keeping,
            is_thorough: self.outcome.is_thorough,
            is_last: self.outcome.is_last,
            // No counterexample is being shortened, so check all properties.
            shortened_property: None,
            stopped: self.stopped,
        };
        let (mut healed, stall) = liveness.run(world)?;
        self.judge_whole_history(&mut healed.world);
        self.absorb(&mut healed);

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

    /// Checks the clients' whole history, and records if the check gave up.
    fn judge_whole_history(&mut self, world: &mut SimCluster) {
        if world.broken.is_some() {
            return;
        }
        let verdict = world.judge_history();
        if verdict.is_none() {
            self.outcome.counts.reach(UNJUDGED_HISTORY);
        }

        // A history of up to 32 operations was checked after each step, so it has no violation left
        // to find. A *long* history is first checked here.
        if world.has_long_history() {
            // Only the last verdict of a seed counts for the goal: it covers the most.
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
    fn absorb(&mut self, event_loop: &mut EventLoop) {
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
        // Only a system with connections has any to break.
        Fault::Break => spec.assumptions.links == Links::Sessions,
        // The system says whether its nodes may stop for good in a simulation.
        Fault::Halt => (spec.draws)().halts,
        // Only data outside the journal can be damaged.
        Fault::Damage => spec.has_bulk,
        Fault::Kill | Fault::Pause | Fault::Partition => true,
    };
    Fault::ALL.into_iter().filter(may).collect()
}
