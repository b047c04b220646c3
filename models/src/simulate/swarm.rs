//! Chooses the conditions of one simulation from its seed: the cluster size, the requests, the
//! delays, and the kinds and frequency of faults. A *seed* also stands for that simulation here.
//!
//! This is swarm testing (Groce et al., ISSTA 2012). A simulation that can do everything does a
//! little of everything, and misses states that need much of one thing or none of another. So each
//! seed leaves out most kinds of faults and overdoes others.
//!
//! `SwarmSpace` has the options that all seeds share. `SwarmConfig::draw` picks the conditions of
//! one seed from them: `draw_usual` chooses all conditions, with the size and the settings from
//! `settings.rs`, and `shapes.rs` then makes some seeds long, small or busy. After the faults,
//! `fault_free` derives the conditions under which the cluster must recover.
//!
//! Half of all seeds take their operations from a workload of `tribunal run`, and half from the
//! system's own fixed list, its *plan*.

mod settings;
mod shapes;

use crate::definition::bounds::{Bounds, Limit, Setting};
use crate::definition::system::Clients;
use crate::definition::system::WorkloadOp;
use crate::erased::dyn_system::SystemSpec;
use tribunal_histories::named_enum;

pub(super) use self::settings::check_settings;
use self::settings::{SettingValues, draw_bounds, usual_values, varied_values, vary_settings};
use super::features::{self, SwarmFeature};
use super::rng::{RngStream, SimRng};
use super::seed::SimSetup;
use super::world::{ON_OFF_LIMITS, SimCluster};

pub(super) type Micros = u64;

const MS: Micros = 1_000;

/// The conditions of one seed. Probabilities are in thousandths, and periods are approximate.
#[derive(Clone, Debug)]
pub(super) struct SwarmConfig {
    /// The nodes, settings and operations. A simulation does not count retries or operators'
    /// requests (`ON_OFF_LIMITS`): a limit of 0 turns them off, and any other allows any number.
    pub(super) bounds: Bounds,
    /// The workload and its operations, unless clients follow the system's plan.
    pub(super) workload: Option<(&'static str, Vec<WorkloadOp>)>,
    /// True if the seed has moved a setting off its default, although the system lists no values
    /// for it. The system's promises of progress may not hold for the new value.
    pub(super) has_unusual_settings: bool,

    /// The election timeout. Election timers take one to two times this long.
    pub(super) election_timeout: Micros,
    /// The exact length of a heartbeat timer.
    pub(super) heartbeat: Micros,
    /// The probability that a timer expires early.
    pub(super) early_chance: u64,
    /// The longest usual delay of a message.
    pub(super) delay: Micros,
    /// The probability that a message is very slow.
    pub(super) slow_chance: u64,
    /// The probability that a message is lost.
    pub(super) loss_chance: u64,
    /// The probability that a message is duplicated.
    pub(super) duplicate_chance: u64,
    /// The period of a clock's ticks.
    pub(super) tick: Micros,
    /// The longest delay of a disk write.
    pub(super) disk: Micros,
    /// The kinds of faults that this seed injects.
    pub(super) faults: Vec<Fault>,
    /// The time between two faults.
    pub(super) fault_every: Micros,
    /// The longest duration of a fault.
    pub(super) fault_lasts: Micros,
    /// The probability that a node crashes when it acts during a disk write, if crashes are on.
    pub(super) amid_writes: u64,
    /// The probability that a node crashes between the messages of one step, if crashes are on.
    pub(super) amid_sends: u64,
    /// The probability that a fault targets a leader.
    pub(super) at_leader: u64,
    /// The time between two client requests.
    pub(super) request_every: Micros,
    /// The maximum number of operations that clients keep open at once.
    pub(super) open_max: usize,
    /// The probability that a request is a retry, if clients retry.
    pub(super) retry_chance: u64,
    /// The probability that a response is lost, if clients retry.
    pub(super) answer_loss: u64,
    /// The time between two requests of an operator; 0 for never.
    pub(super) administer_every: Micros,
    /// The probability that a request goes to a leader.
    pub(super) to_leader: u64,
    /// True if an operation fails when a node refuses it at once. Otherwise its client asks another
    /// node.
    pub(super) counts_refusals: bool,
    /// The maximum virtual time of an event loop.
    pub(super) duration: Micros,
    /// The maximum number of steps of the phase with faults.
    pub(super) steps: u64,
}

named_enum! {
    /// Faults, with the names of the nemesis where it has the same ones.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Fault {
        /// A node crashes, and recovers immediately or later.
        Kill = "kill",
        /// A node pauses and continues later.
        Pause = "pause",
        /// Links between two sides hold or drop messages, in one or both directions.
        Partition = "partition",
        /// Connections between nodes break.
        Break = "break",
        /// A node stops for good.
        Halt = "halt",
        /// A node crashes, and data outside its journal is damaged before it recovers.
        Damage = "damage",
    }
}

/// The number of writes that are kept for the *liveness phase*, which tests progress after the
/// faults. Leaders that are about to step down may lose some.
pub(super) const RESERVED: u8 = 4;

/// In one of this many seeds, a refusal ends an operation. Few properties look at refusals, and
/// such a seed has fewer operations that take effect.
const REFUSALS_EVERY: u64 = 16;

/// The smallest cluster that has a majority and a minority.
pub(super) const SMALL_NODES: u8 = 3;

/// The faults, features and settings that seeds choose from.
pub(super) struct SwarmSpace {
    faults: Vec<Fault>,
    /// The things that a seed turns on or off, such as a kind of fault or lossy links.
    pub(super) features: Vec<SwarmFeature>,
    /// The possible values of each setting in a seed that does not vary settings.
    usual: SettingValues,
    /// The possible values of each setting in a seed that does.
    pub(super) varied: SettingValues,
    /// True if the system has chosen its own sizes and settings. Seeds then keep closer to them.
    is_tuned: bool,
}

impl SwarmSpace {
    pub(super) fn new(spec: &SystemSpec, fixed: &[(&'static str, u8)], faults: Vec<Fault>) -> Self {
        // No flag says that a system is tuned. An author who tunes the searches of `tribunal
        // check`, by defining `bases`, is taken to have tuned the simulations too.
        let is_tuned = !(spec.bases)().is_empty();
        SwarmSpace {
            features: features::all_features(spec, &faults),
            faults,
            usual: usual_values(spec, fixed),
            varied: varied_values(spec, fixed, is_tuned),
            is_tuned,
        }
    }
}

impl SwarmConfig {
    pub(super) fn draw(setup: &SimSetup<'_>, seed: u64) -> Self {
        SwarmConfig::draw_any(setup, seed).within_assumptions(setup.spec)
    }

    /// Leaves out the events that the system has ruled out, so that a report does not list them.
    fn within_assumptions(mut self, spec: &SystemSpec) -> Self {
        if spec.clients == Clients::None {
            self.bounds = self.bounds.with(Limit::Operations, 0).with(Limit::Reads, 0);
        }
        if spec.assumptions.links.are_reliable() {
            self.duplicate_chance = 0;
            // Reliable links lose messages only if a node has crashed.
            if !spec.assumptions.has_crashes {
                self.loss_chance = 0;
            }
        }
        self
    }

    /// Returns the same conditions in a cluster of this size, if seeds may have that size.
    pub(super) fn with_nodes(&self, setup: &SimSetup<'_>, nodes: u8) -> Option<Self> {
        let bounds = self.bounds.with_nodes(nodes);
        let is_drawn = (setup.spec.draws)().nodes.contains(&nodes);
        let is_possible = is_drawn && setup.spec.refusal(&bounds).is_none();
        is_possible.then(|| SwarmConfig {
            bounds,
            ..self.clone()
        })
    }

    /// Chooses all conditions of an ordinary seed. A value that a list has twice is twice as
    /// likely.
    fn draw_usual(setup: &SimSetup<'_>, seed: u64) -> Self {
        let rng = &mut SimRng::new(seed, RngStream::Conditions);
        let faults = &setup.space.faults;
        // Each seed is assigned a pair of features, such as crashes and lossy links, which it is
        // sure to have. All others are left to chance.
        let pair = features::pair_for_seed(&setup.space.features, seed);
        let has = |feature| pair.contains(&feature);
        let election_timeout = rng.one_of(&[20, 50, 150, 150, 300]) * MS;
        let delay = rng.one_of(&[
            MS,
            5 * MS,
            election_timeout / 20,
            election_timeout / 4,
            election_timeout,
        ]);
        let kind_count = rng.between(0, faults.len() as u64) as usize;
        let chosen_faults = rng.sample(faults.to_vec(), kind_count.max(1));
        let is_enabled =
            |fault: &Fault| chosen_faults.contains(fault) || has(SwarmFeature::Fault(*fault));
        let unvaried_bounds = draw_bounds(setup, rng, &pair);

        // The varied settings and the workload have their own random stream, so that they do not
        // affect the other choices.
        let variety = &mut SimRng::new(seed, RngStream::Variety);
        let bounds = vary_settings(setup, unvaried_bounds, variety);
        let workload = variety.one_of(setup.spec.workloads);
        let workload = workload.map(|it| (it.name, it.operations(seed, &bounds)));
        SwarmConfig {
            faults: faults.iter().copied().filter(is_enabled).collect(),
            bounds,
            workload,
            has_unusual_settings: bounds != unvaried_bounds,

            election_timeout,
            heartbeat: election_timeout / rng.one_of(&[2, 4, 6]),
            // `one_or_zero` takes one of the values with the given chance, or surely if the seed's
            // pair has the feature. Otherwise it returns 0.
            early_chance: rng.one_or_zero(&[20, 150, 400], 500, has(SwarmFeature::EarlyTimers)),
            delay,
            slow_chance: rng.one_of(&[0, 0, 20, 100, 250]),
            loss_chance: rng.one_or_zero(&[10, 100, 300], 600, has(SwarmFeature::Losses)),
            duplicate_chance: rng.one_or_zero(&[20, 150], 500, has(SwarmFeature::Duplicates)),
            tick: election_timeout * rng.one_of(&[1, 4, 16]) / 4,
            disk: rng.one_of(&[
                1,
                MS,
                10 * MS,
                delay,
                election_timeout / 2,
                2 * election_timeout,
            ]),
            fault_every: election_timeout * rng.one_of(&[1, 4, 8, 16, 40]) / 4,
            fault_lasts: election_timeout * rng.one_of(&[1, 10, 30, 80]) / 10,
            amid_writes: rng.one_of(&[0, 0, 5, 40]),
            amid_sends: rng.one_of(&[0, 0, 10, 60]),
            at_leader: rng.one_of(&[0, 300, 700]),
            request_every: rng.one_of(&[
                delay,
                election_timeout / 10,
                election_timeout / 2,
                2 * election_timeout,
            ]),
            open_max: rng.between(1, 10) as usize,
            retry_chance: rng.one_of(&[50, 200, 500]),
            answer_loss: rng.one_of(&[0, 100, 400]),
            administer_every: election_timeout * rng.one_of(&[1, 2, 4, 16]) / 2,
            to_leader: rng.one_of(&[300, 700, 950]),
            counts_refusals: seed % REFUSALS_EVERY == REFUSALS_EVERY - 1,
            duration: election_timeout * rng.one_of(&[10, 20, 40, 100]),
            steps: rng.one_of(&[200, 500, 1000, 3000]),
        }
    }

    pub(super) fn new_cluster(&self, setup: &SimSetup<'_>) -> SimCluster {
        let operations = self
            .workload
            .as_ref()
            .map(|(_, operations)| &operations[..]);
        SimCluster::new(setup.spec, &self.bounds, setup.bug, operations)
    }

    /// Returns the conditions of the liveness phase. A correct node may wait by its clock, for
    /// example until a lease has ended. `longest_wait` is the maximum of that in ticks, and extends
    /// the time limit.
    pub(super) fn fault_free(&self, longest_wait: u64) -> Self {
        let short_delay = (self.election_timeout / 50).max(2);
        SwarmConfig {
            early_chance: 0,
            delay: self.delay.min(short_delay),
            slow_chance: 0,
            loss_chance: 0,
            duplicate_chance: 0,
            disk: self.disk.min(short_delay),
            faults: Vec::new(),
            amid_writes: 0,
            amid_sends: 0,
            administer_every: 0,
            heartbeat: self.election_timeout / 4,
            request_every: self.election_timeout / 4,
            answer_loss: 0,
            duration: self.election_timeout * LIVENESS_TIMEOUT
                + self.tick * longest_wait * WAIT_FACTOR,
            steps: u64::MAX,
            ..self.clone()
        }
    }

    /// Lists the conditions as names and values, for a report.
    pub(super) fn named(&self, settings: &'static [Setting]) -> Vec<(&'static str, String)> {
        let time = |micros: Micros| format!("{:?}", std::time::Duration::from_micros(micros));
        let permille = |part: u64| format!("{} %", part as f64 / 10.0);
        let faults: Vec<&str> = self.faults.iter().map(|fault| fault.name()).collect();
        let is_on = |limit: &Limit| self.bounds.get(*limit) > 0;
        let on = ON_OFF_LIMITS.into_iter().filter(is_on);
        let on: Vec<&str> = on.map(Limit::name).collect();
        let is_count = |name: &str| ["nodes", "operations", "reads"].contains(&name);
        let is_setting = |name: &str| settings.iter().any(|setting| setting.name == name);
        let bounds = self.bounds.named(settings).into_iter();
        let mut all: Vec<_> = bounds
            .filter(|(name, _)| is_count(name) || is_setting(name))
            .map(|(name, value)| (name, value.to_string()))
            .collect();
        all.extend(self.workload.iter().map(|it| ("workload", it.0.to_owned())));
        all.extend([
            ("of any number", on.join(", ")),
            ("election timers from", time(self.election_timeout)),
            ("timers that expire early", permille(self.early_chance)),
            ("message delay up to", time(self.delay)),
            (
                "messages slow, lost, twice",
                [self.slow_chance, self.loss_chance, self.duplicate_chance]
                    .map(permille)
                    .join(", "),
            ),
            ("disk delay up to", time(self.disk)),
            ("faults", faults.join(", ")),
            ("faults about every", time(self.fault_every)),
            ("faults last up to", time(self.fault_lasts)),
        ]);
        all
    }
}

/// The time in which a healed cluster must make progress, in election timeouts.
const LIVENESS_TIMEOUT: u64 = 100;

/// The number of a node's longest waits that a recovery may take: 2 waits, each 2 times as long as
/// its ticks suggest.
///
/// - A node may wait for a second lease after the first.
/// - Up to half of all ticks are skipped, because their clock would get too far ahead of the
///   others.
const WAIT_FACTOR: u64 = 4;
