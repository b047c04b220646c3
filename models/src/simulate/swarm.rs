//! Chooses the conditions of one simulation from its seed: the cluster size, the requests, the
//! delays, and the kinds and frequency of faults. A *seed* also stands for that simulation here.
//!
//! This is swarm testing (Groce et al., ISSTA 2012). A simulation that can do everything does a
//! little of everything, and misses states that need much of one thing or none of another. So each
//! seed leaves out most kinds of faults and overdoes others.
//!
//! # Kinds of seeds
//!
//! `draw_usual` chooses all conditions. Some seeds then get a special shape:
//!
//! | kind | how many | has |
//! |---|---|---|
//! | long | every hundredth, if the system allows it | about 200 operations, and no retries |
//! | small | three in ten of the rest | three nodes, a few operations at nearly the same time, and many lost and late messages |
//! | busy | half of the rest | the system's maximum of operations, usually 32, most of which get a response |
//!
//! A *tuned* system, such as Raft, has chosen its own sizes and settings, so it gets no small or
//! busy seeds. Half of all seeds take their operations from a workload of `tribunal run`, and half
//! from the system's own fixed list, its *plan*.
//!
//! `SwarmSpace` has the options that all seeds share, and `SwarmConfig::draw` picks the conditions
//! of one seed from them. After the faults, `fault_free` derives the conditions under which the
//! cluster must recover. The functions at the end of the file choose the size and the settings.
//!
//! # Settings
//!
//! `spec.draws` has the system's ranges for all random choices. A setting gets its value by the
//! first rule that applies:
//!
//! 1. The user has *fixed* it with `--set`.
//! 2. The system has *listed* values for it in `draws`, of which a seed takes one.
//! 3. It has its default. But half of the seeds may *vary* it, and take a value from one of the
//!    system's predefined searches, or one near the default.
//!
//! A varied setting may change how many failures the system tolerates. So such a seed tests
//! recovery only with all nodes up.

use std::collections::BTreeSet;

use crate::definition::bounds::{Bounds, Limit, Setting};
use crate::definition::system::Clients;
use crate::definition::system::WorkloadOp;
use crate::erased::dyn_system::SystemSpec;
use tribunal_histories::named_enum;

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
    /// True if a setting was varied. The system's promises of progress may not hold for that value.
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

/// One seed in this many is long, if the system allows it. A long seed takes as long as ten others.
const LONG_EVERY: u64 = 100;

/// In one of this many seeds, a refusal ends an operation. Few properties look at refusals, and
/// such a seed has fewer operations that take effect.
const REFUSALS_EVERY: u64 = 16;

/// The share of small seeds in thousandths, unless the system is tuned.
const SMALL_PERMILLE: u64 = 300;

/// The share of busy seeds among the others, in thousandths.
const BUSY_PERMILLE: u64 = 500;

/// The smallest cluster that has a majority and a minority.
pub(super) const SMALL_NODES: u8 = 3;

/// The faults, features and settings that seeds choose from.
pub(super) struct SwarmSpace {
    faults: Vec<Fault>,
    /// The things that a seed turns on or off, such as a kind of fault or lossy links.
    pub(super) features: Vec<SwarmFeature>,
    /// The possible values of each setting in a seed that does not vary settings.
    listed: SettingValues,
    /// The possible values of each setting in a seed that does.
    pub(super) varied: SettingValues,
    /// True if the system has chosen its own sizes and settings.
    is_tuned: bool,
}

/// The name of each of the system's settings, with the values that a seed chooses from.
type SettingValues = Vec<(&'static str, Vec<u8>)>;

impl SwarmSpace {
    pub(super) fn new(spec: &SystemSpec, fixed: &[(&'static str, u8)], faults: Vec<Fault>) -> Self {
        // No flag says that a system is tuned. The sign is that its author has also taken the
        // trouble to define `bases`, from which `tribunal check` generates searches.
        let is_tuned = !(spec.bases)().is_empty();
        let (profiles, checked_features) = ((spec.profiles)(), (spec.features)());
        let other_values = |setting: &Setting| {
            let of_predefined_searches = profiles
                .iter()
                .map(|it| it.bounds.setting((spec.settings)(), setting.name));
            // Try values near the default only if `tribunal check` varies this setting too. Any
            // other setting may state an assumption that a property depends on.
            let mut varied_by_check = checked_features.iter().flat_map(|it| &it.settings);
            let may_vary = varied_by_check.any(|(name, _)| *name == setting.name);
            let near_default = setting.other_values().filter(|_| may_vary && !is_tuned);
            of_predefined_searches.chain(near_default).collect()
        };

        SwarmSpace {
            features: features::all_features(spec, &faults),
            faults,
            listed: setting_values(spec, fixed, &|_| Vec::new()),
            varied: setting_values(spec, fixed, &other_values),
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

    /// Chooses usual conditions, and then makes some seeds long, small or busy.
    fn draw_any(setup: &SimSetup<'_>, seed: u64) -> Self {
        let usual = SwarmConfig::draw_usual(setup, seed);
        let rng = &mut SimRng::new(seed, RngStream::Length);
        if setup.spec.has_long_seeds && seed.is_multiple_of(LONG_EVERY) {
            return usual.make_long(rng);
        }
        if !setup.space.is_tuned && rng.chance(SMALL_PERMILLE) {
            return usual.make_small(setup, rng);
        }
        if !setup.space.is_tuned && rng.chance(BUSY_PERMILLE) {
            return usual.make_busy(setup, seed, rng);
        }
        usual
    }

    /// Returns conditions under which a few operations on one key collide, in a small cluster that
    /// loses and reorders many messages. In a usual seed, the first operation is mostly over before
    /// the second begins, and some bugs show only at the first decision.
    fn make_small(self, setup: &SimSetup<'_>, rng: &mut SimRng) -> Self {
        let small = self.with_nodes(setup, SMALL_NODES).unwrap_or(self);
        let writes = rng.between(2, 4) as u8 + RESERVED;
        let reads = small.bounds.get(Limit::Reads).min(rng.between(1, 3) as u8);
        let few_operations = small
            .bounds
            .with(Limit::Operations, writes)
            .with(Limit::Reads, reads);

        // Prefer the system's own plan of operations, which keeps to one key. `None` stands for it
        // in the list of workloads. A workload that the user has chosen stays.
        let has_plan = setup.spec.workloads.iter().any(Option::is_none);
        let workload = small.workload.clone().filter(|_| !has_plan);
        let delay = small.election_timeout / rng.one_of(&[2, 4, 8]);
        SwarmConfig {
            // A workload's operations were generated for the old bounds.
            bounds: if workload.is_some() {
                small.bounds
            } else {
                few_operations
            },
            workload,
            delay,
            slow_chance: rng.one_of(&[50, 250]),
            loss_chance: rng.one_of(&[150, 300]),
            disk: small.disk.min(delay / 4),
            request_every: delay / rng.one_of(&[1, 4, 16]),
            open_max: 4,
            to_leader: 300,
            steps: small.steps.min(300),
            ..small
        }
    }

    /// Returns conditions under which nearly all operations get a response, a few of them between
    /// one change of leaders and the next. In a usual seed, slow disks or links often let only a
    /// handful through.
    fn make_busy(self, setup: &SimSetup<'_>, seed: u64, rng: &mut SimRng) -> Self {
        let small = self
            .with_nodes(setup, SMALL_NODES)
            .filter(|_| rng.chance(700));
        let busy = small.unwrap_or(self);
        let draws = (setup.spec.draws)();
        let reads = busy.bounds.get(Limit::Reads).min(rng.between(1, 8) as u8);
        let writes = draws.operations_max + draws.reads_max - reads;
        let bounds = busy
            .bounds
            .with(Limit::Operations, writes)
            .with(Limit::Reads, reads);

        // The bounds have changed, so take the workload's operations again.
        let workload = busy.workload.as_ref().and_then(|(name, _)| {
            let mut all = setup.spec.workloads.iter().flatten();
            Some((
                *name,
                all.find(|it| it.name == *name)?.operations(seed, &bounds),
            ))
        });

        // A partition leaves two sides that both go on working, which other faults do not.
        let can_be_split = setup.space.faults.contains(&Fault::Partition);
        let faults = match can_be_split && rng.chance(500) {
            true => vec![Fault::Partition],
            false => busy.faults.clone(),
        };

        let (election_timeout, short_delay) = (busy.election_timeout, busy.election_timeout / 20);
        SwarmConfig {
            bounds,
            workload,
            faults,
            early_chance: rng.one_of(&[150, 400]),
            delay: short_delay,
            slow_chance: rng.one_of(&[0, 50]),
            loss_chance: rng.one_of(&[100, 300, 500]),
            disk: busy.disk.min(short_delay),
            fault_every: election_timeout,
            fault_lasts: 3 * election_timeout,
            request_every: election_timeout / rng.one_of(&[1, 1, 2]),
            // The checker of histories can try every order of this many operations.
            open_max: 8,
            to_leader: 950,
            duration: 100 * election_timeout,
            steps: 2_500,
            ..busy
        }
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

    /// Returns conditions under which hundreds of operations complete, with compactions, membership
    /// changes and elections between them.
    fn make_long(self, rng: &mut SimRng) -> Self {
        let bounds = self.bounds;
        let bounds = bounds.with(Limit::Operations, rng.between(150, 200) as u8);
        let bounds = bounds.with(Limit::Reads, rng.between(20, 50) as u8);
        let bounds = bounds.with(Limit::Compactions, 1).with(Limit::Changes, 1);
        // With retries, each operation would need a client session, and every snapshot would have
        // them all.
        let bounds = bounds.with(Limit::Retries, 0);

        let (election_timeout, short_delay) = (self.election_timeout, self.election_timeout / 20);
        SwarmConfig {
            bounds,
            workload: None,
            early_chance: self.early_chance.min(20),
            delay: self.delay.min(short_delay),
            slow_chance: self.slow_chance.min(5),
            loss_chance: self.loss_chance.min(20),
            duplicate_chance: self.duplicate_chance.min(20),
            tick: self.tick.max(election_timeout),
            disk: self.disk.min(short_delay),
            fault_every: 6 * election_timeout,
            fault_lasts: 4 * election_timeout,
            amid_writes: self.amid_writes.min(2),
            amid_sends: self.amid_sends.min(2),
            at_leader: 700,
            request_every: election_timeout / 8,
            open_max: 8,
            administer_every: election_timeout,
            to_leader: 950,
            counts_refusals: false,
            duration: 60 * election_timeout,
            steps: 10_000,
            ..self
        }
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

/// The number of a node's longest waits that a recovery may take. A node may wait for a second
/// lease after the first. And each wait may take twice as long as its ticks suggest: a tick is
/// skipped if its clock would get too far ahead of the others, which happens to up to half of them.
const WAIT_FACTOR: u64 = 4;

/// The number of attempts to choose settings that do not conflict with the fixed ones.
const DRAWS_MAX: usize = 100;

/// Chooses the cluster size, the settings and the numbers of operations. Also turns retries and
/// each kind of operator's request on or off.
fn draw_bounds(setup: &SimSetup<'_>, rng: &mut SimRng, pair: &[SwarmFeature]) -> Bounds {
    let (spec, values) = (setup.spec, &setup.space.listed);
    let draws = (spec.draws)();
    let fits = |bounds: &Bounds| spec.refusal(bounds).is_none();
    let mut attempts = (0..DRAWS_MAX).map(|_| {
        let nodes = Bounds::of(rng.one_of(draws.nodes));
        let values = values.iter().map(|(name, all)| (*name, rng.one_of(all)));
        with_settings(spec, nodes, values)
    });
    let fitting = attempts.find(fits);
    // If no attempt fits, fall back on the fixed settings with defaults for the rest.
    let bounds = fitting.or_else(|| fixed_bounds(setup).find(fits));
    let bounds = bounds.expect("some cluster has the settings that are fixed");

    let operations = rng.between(1, u64::from(draws.operations_max - RESERVED)) as u8 + RESERVED;
    let reads_min = pair.contains(&SwarmFeature::Allows(Limit::Reads)).into();
    let reads = rng.between(reads_min, draws.reads_max.into()) as u8;
    let bounds = bounds
        .with(Limit::Operations, operations)
        .with(Limit::Reads, reads);
    ON_OFF_LIMITS.into_iter().fold(bounds, |bounds, limit| {
        let is_on = rng.chance(400) || pair.contains(&SwarmFeature::Allows(limit));
        bounds.with(limit, is_on.into())
    })
}

/// In half of the seeds, varies the settings that are neither fixed nor listed.
fn vary_settings(setup: &SimSetup<'_>, mut bounds: Bounds, rng: &mut SimRng) -> Bounds {
    let (spec, space) = (setup.spec, &setup.space);
    let varies_settings = rng.chance(500);
    if !varies_settings {
        return bounds;
    }

    // A setting has the same values in both lists if it is fixed, listed, or has only its default.
    let both_lists = space.listed.iter().zip(&space.varied);
    for (_, (name, values)) in both_lists.filter(|(listed, varied)| listed != varied) {
        let candidate = bounds.with_setting((spec.settings)(), name, rng.one_of(values));
        if spec.refusal(&candidate).is_none() {
            bounds = candidate;
        }
    }
    bounds
}

/// Returns the values that seeds choose from. A setting that is neither fixed nor listed has its
/// default, and its `other_values`.
fn setting_values(
    spec: &SystemSpec,
    fixed: &[(&'static str, u8)],
    other_values: &dyn Fn(&Setting) -> Vec<u8>,
) -> SettingValues {
    let draws = (spec.draws)().settings;
    let values = |setting: &Setting| {
        let given = fixed.iter().rfind(|(name, _)| *name == setting.name);
        let listed = draws.iter().find(|(name, _)| *name == setting.name);
        let values = match (given, listed) {
            (Some((_, value)), _) => vec![*value],
            (None, Some((_, []))) => vec![setting.default],
            (None, Some((_, values))) => values.to_vec(),
            (None, None) => {
                let all = other_values(setting).into_iter().chain([setting.default]);
                Vec::from_iter(BTreeSet::from_iter(all))
            }
        };
        (setting.name, values)
    };
    (spec.settings)().iter().map(values).collect()
}

fn with_settings(
    spec: &SystemSpec,
    bounds: Bounds,
    values: impl Iterator<Item = (&'static str, u8)>,
) -> Bounds {
    let settings = (spec.settings)();
    values.fold(bounds, |bounds, (name, value)| {
        bounds.with_setting(settings, name, value)
    })
}

/// Returns the bounds with only the fixed settings, for each cluster size.
fn fixed_bounds(setup: &SimSetup<'_>) -> impl Iterator<Item = Bounds> {
    let SimSetup { spec, fixed, .. } = *setup;
    let sizes = (spec.draws)().nodes.iter();
    sizes.map(|nodes| with_settings(spec, Bounds::of(*nodes), fixed.iter().copied()))
}

/// Fails if the system refuses the fixed settings at every cluster size.
pub(super) fn check_settings(setup: &SimSetup<'_>) -> Result<(), String> {
    let refusals = fixed_bounds(setup).map(|bounds| setup.spec.refusal(&bounds));
    // This is `None` as soon as one size has no refusal.
    let refusal_of_each_size = refusals.collect::<Option<Vec<_>>>();
    match refusal_of_each_size.and_then(|mut all| all.pop()) {
        Some(why) => Err(why),
        None => Ok(()),
    }
}
