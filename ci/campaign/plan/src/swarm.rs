//! Makes the plans for the runs of `tribunal soak`. Each run gets another workload, other kinds of
//! fault, another load and other settings, except where a flag has fixed them.
//!
//! This is swarm testing: a run with only a few kinds of fault has many of each, and no other kind
//! hides their effects (Groce et al., "Swarm testing", ISSTA 2012, section 2).
//!
//! All plans are variations of the *usual* plan, which `tribunal run` would make from the same
//! options. The soak asks for three sorts:
//!
//! - `opening` gives the usual plan itself, for the first run.
//! - `draw` gives a *random* run. Workloads and kinds of fault take turns, so that a short soak
//!   covers many of them. The seed chooses the rest.
//! - `steer` gives a *steered* run, for which the soak has written the schedule of faults itself.
//!   Such a run has the heaviest load, so that a node which is away falls far behind and needs a
//!   snapshot.
//!
//! A *ladder* is a few steered runs that keep one node away for longer and longer. They share a
//! workload, sizes and settings, which `choose_load` picks.
//!
//! `Swarm::new` finds out once what may vary. A random or steered plan is then made in two steps.
//! `resolve` plans a run with the chosen workload, kinds of fault and settings, as if they were
//! flags. `finish_plan` makes its load lighter or heavier, and lists all choices for the soak's
//! summary.

use std::path::PathBuf;
use std::time::Duration;

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tribunal_adapter::settings::Settings;
use tribunal_catalog::registered;
use tribunal_checker::checkers::Checker;
use tribunal_checker::transactions::level::Guarantee;
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::schedule::Schedule;
use tribunal_report::coverage::{Choice, DrawnOption};
use tribunal_report::files::SCHEDULE;
use tribunal_report::moments::LoadChoice;
use tribunal_terminal::exit::usage;
use tribunal_terminal::units::{Share, Time};
use tribunal_workload::{DEFAULT_OPS_PER_KEY, Judge, ObjectKind, Sizes, WorkloadInfo};

use super::fault_flags::{FaultOptions, FaultsArg};
use super::load::DEFAULT_RATE;
use super::series::{DrawnParts, SeriesState};
use super::types::{List, SettingArg};
use super::{Plan, UserOptions, support, variety};

/// The most kinds of fault in one run, not counting their `COMPANIONS`.
const KINDS_MAX: usize = 4;

/// The kinds of fault that find the most bugs. They take turns, in this order, so that every run
/// has some of them.
const MAIN_KINDS: [FaultKind; 6] = [
    FaultKind::Kill,
    FaultKind::Partition,
    FaultKind::PowerLoss,
    FaultKind::DiskError,
    FaultKind::Damage,
    FaultKind::Pause,
];
/// The weight of a main kind when further kinds are added at random. Most other kinds weigh 1.
const MAIN_WEIGHT: u32 = 5;

/// The number of runs within which all main kinds get their turn.
const RUNS_PER_MAIN_CYCLE: usize = 3;

/// The workloads whose histories show the order of all writes. They come before the others.
const REVEALING_WORKLOADS: [&str; 3] = ["list-append", "register", "log"];

/// The workloads whose responses show little of the data. They come last.
const SHALLOW_WORKLOADS: [&str; 3] = ["unique-ids", "lock", "echo"];

/// Pairs of faults in which the first kind brings the second into the run. The effect of the first
/// may stay hidden until the second comes: a failed sync loses data only at a power loss, and a
/// damaged node may serve its files only when it leads.
const COMPANIONS: [(FaultKind, FaultKind); 2] = [
    (FaultKind::DiskError, FaultKind::PowerLoss),
    (FaultKind::Damage, FaultKind::Kill),
];

/// The shortest load of a run with damaged files. A slow cluster gets one damaged file in half a
/// minute, and at first it has no old files.
const DAMAGE_LOAD_MIN: Duration = Duration::from_secs(75);

// A value that is listed twice is chosen twice as often.
const SIZES: [Sizes; 4] = [Sizes::Small, Sizes::Mixed, Sizes::Mixed, Sizes::Large];
const RATES: [f64; 4] = [DEFAULT_RATE, DEFAULT_RATE, 2_000.0, 10_000.0];

/// The factors by which a run may multiply the usual number of clients.
const CLIENT_FACTORS: [u16; 4] = [1, 1, 3, 6];

/// The number of operations per key in runs that replace their keys early. Transactions can race to
/// create a key only while it is new, so more keys mean more such races.
const FEW_OPS_PER_KEY: u32 = 20;
const OPS_PER_KEY: [u32; 2] = [DEFAULT_OPS_PER_KEY, FEW_OPS_PER_KEY];

/// The rate of a steered run. A node must fall far behind in a short time, so such a run has the
/// highest rate and the most clients.
const FULL_RATE: f64 = 10_000.0;
const FULL_CLIENT_FACTOR: u16 = 6;

/// The sizes of values that successive ladders use. A system may take a snapshot after so many
/// entries, or after so many bytes. Mixed values come first, because they serve both: a load writes
/// almost as many of them as of small values, and far more bytes.
const LADDER_SIZES: [Sizes; 4] = [Sizes::Mixed, Sizes::Large, Sizes::Mixed, Sizes::Small];

/// One in this many ladders chooses its settings in the same way as a random run.
const DRAWN_SETTINGS_PERIOD: usize = 3;

/// The share of reads in a register's operations under full load. Usually two in three are reads,
/// but reads make no node fall behind.
const FULL_LOAD_READS: Share = Share(15);

/// Mixed into the seed, so that the choices here have their own stream of random numbers.
const STREAM: u64 = 0x73_7761_726d;

/// The random stream for the system's settings, whose values the manifest lists under `[vary]`. It
/// is separate, so that `[vary]` changes no other choice of a seed.
const SETTINGS_STREAM: u64 = 0x7661_7279;

/// Generates the plans for the runs of a soak.
pub struct Swarm {
    options: UserOptions,
    /// The plan without any random choice.
    usual: Plan,
    /// The workloads to choose from, in the order of their turns. Empty if all runs have the usual
    /// one.
    workloads: Vec<&'static str>,
    /// The kinds of fault to choose from. Empty if all runs have all the usual kinds.
    faults: Vec<FaultKind>,
    /// For each setting that varies, its values other than the usual one.
    settings: Vec<Vec<SettingArg>>,
}

/// The plan of one run, and the choices that were made for it.
pub struct DrawnPlan {
    pub plan: Plan,
    pub choices: Vec<Choice>,
}

/// The choices that make a load light or heavy. Each applies only if the user has not set its flag.
struct LoadShape {
    sizes: Sizes,
    client_factor: u16,
    rate: f64,
    /// The number of operations per key. Applies only to transactions.
    ops_per_key: u32,
}

impl Swarm {
    /// Finds the options that can vary. `usual` is the plan that `options` resolve to, with its
    /// network chosen.
    pub fn new(options: UserOptions, usual: Plan) -> anyhow::Result<Swarm> {
        // The kinds of fault vary under `--faults all`, and not if `--faults` lists them. Without
        // that flag, they vary unless a flag such as `--targets` (in `options.draw`) was written
        // for the default kinds.
        let may_vary_kinds = match options.faults {
            Some(FaultsArg::All) => true,
            Some(FaultsArg::These(_)) => false,
            None => options.draw == FaultOptions::default(),
        };
        let mut swarm = Swarm {
            workloads: Vec::new(),
            faults: Vec::new(),
            settings: Vec::new(),
            options,
            usual,
        };

        let has_several_kinds = swarm.usual.faults.kinds.0.len() > 1;
        if may_vary_kinds && generates_faults(&swarm.usual) && has_several_kinds {
            swarm.faults = swarm.usual.faults.kinds.0.clone();
        }
        // A test command after `--` takes the place of a workload.
        if swarm.options.workload.is_none() && swarm.options.test.is_empty() {
            swarm.workloads = swarm.find_workloads()?;
            swarm.sort_workloads();
        }
        swarm.settings = swarm.find_settings()?;
        Ok(swarm)
    }

    /// Returns whether the kinds of fault vary from run to run.
    pub fn draws_faults(&self) -> bool {
        !self.faults.is_empty()
    }

    /// Returns the workloads, kinds of fault and settings that a long soak should cover.
    pub fn expected_choices(&self) -> Vec<Choice> {
        let workloads = self
            .workloads
            .iter()
            .map(|it| DrawnOption::Workload.with(it));
        let faults = self.faults.iter().map(|it| DrawnOption::Faults.with(it));
        let settings = self.settings.iter().flatten();
        let settings = settings.map(|it| DrawnOption::Settings.with(it));
        workloads.chain(faults).chain(settings).collect()
    }

    pub fn usual(&self) -> &Plan {
        &self.usual
    }

    /// Returns whether the user has left the targets and times of faults to the soak.
    pub fn can_steer(&self) -> bool {
        generates_faults(&self.usual) && self.options.draw == FaultOptions::default()
    }

    /// Returns the plan that opens a soak: the same that `tribunal run` would make with this seed.
    pub fn opening(&self, seed: u64) -> DrawnPlan {
        // Mark the run as one of several, and leave its seed as it is.
        let seed_offset = 0;
        let plan = self.usual_with(seed).in_series(seed_offset);
        let choices = self.list_workload_and_faults(&plan);
        DrawnPlan { plan, choices }
    }

    /// Generates a random run. `turn` is its position among the soak's random runs, from 0. With
    /// `--shard`, that counts the runs on all hosts.
    pub fn draw(&self, seed: u64, turn: usize) -> DrawnPlan {
        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ STREAM);
        let faults = self.draw_faults(turn, &mut rng);
        let settings = self.draw_settings(seed);

        // A short load may have no room for these faults. The run then falls back on the usual
        // plan.
        let resolved = self.resolve(self.workload_in(turn), faults, &settings, seed);
        let mut plan = resolved.unwrap_or_else(|_| self.usual_with(seed));

        let mut shape = LoadShape {
            sizes: pick(&SIZES, &mut rng),
            client_factor: pick(&CLIENT_FACTORS, &mut rng),
            rate: pick(&RATES, &mut rng),
            ops_per_key: pick(&OPS_PER_KEY, &mut rng),
        };

        // Damage matters most in old files that are no longer written, and these exist only after
        // much data. So write large values for a long time. Keep the usual number of clients: more
        // would store less, because their large requests would time out in the queues.
        if plan.faults.kinds.0.contains(&FaultKind::Damage) && self.draws_faults() {
            shape.sizes = Sizes::Large;
            shape.client_factor = 1;
            plan.time = plan.time.at_least(DAMAGE_LOAD_MIN);
        }
        self.finish_plan(plan, &settings, &shape)
    }

    /// Chooses the workload, sizes and settings of the ladder with this number, from 0:
    ///
    /// ```text
    /// ladder     0       1       2       3       4       5
    /// workload   first   first   second  first   third   first
    /// sizes      mixed   large   mixed   small   mixed   large
    /// settings   changed changed random  changed changed random
    /// ```
    ///
    /// The first workload is the usual one. "Changed" gives every setting under `[vary]` another
    /// value than its usual one. "Random" may also choose the usual value.
    pub fn choose_load(&self, seed: u64, ladder: usize) -> LoadChoice {
        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ SETTINGS_STREAM);
        let settings = if (ladder + 1).is_multiple_of(DRAWN_SETTINGS_PERIOD) {
            self.draw_settings(seed)
        } else {
            let unusual = self.settings.iter().filter_map(|it| it.choose(&mut rng));
            unusual.cloned().collect()
        };

        // Odd ladders keep the first workload. Even ladders go through all workloads in turn.
        let workload_turn = if ladder.is_multiple_of(2) {
            ladder / 2
        } else {
            0
        };
        LoadChoice {
            workload: self.workload_in(workload_turn).to_owned(),
            sizes: LADDER_SIZES[ladder % LADDER_SIZES.len()].to_string(),
            settings: settings.iter().map(SettingArg::to_string).collect(),
        }
    }

    /// Returns the plan of a steered run with this schedule, whose load lasts for `length`.
    /// `choice` may come from an earlier soak, so the current flags and manifest override it.
    pub fn steer(
        &self,
        seed: u64,
        choice: &LoadChoice,
        (schedule, length): (&Schedule, Duration),
    ) -> anyhow::Result<DrawnPlan> {
        // Ignore a workload or a setting in `choice` that this soak does not offer.
        let workload = self.workloads.iter().find(|it| **it == choice.workload);
        let workload = workload.unwrap_or(&self.usual.load.workload.name);
        let mut settings = self.settings.concat();
        settings.retain(|it| choice.settings.contains(&it.to_string()));

        let mut plan =
            self.resolve(workload, self.usual.faults.kinds.0.clone(), &settings, seed)?;
        plan.faults.kinds = List(schedule.kinds());
        // Clients need no bursts above their rate, because this run has the highest rate anyway.
        plan.faults.has_bursts = false;
        // The caller passes the schedule to the run, which saves it under this name. The plan only
        // has the name, so that it generates no faults.
        plan.faults.schedule_file = Some(PathBuf::from(SCHEDULE));
        if plan.time.can_grow {
            plan.time.length = Time(length);
        }
        if plan.load.workload.is_register() {
            plan.load.reads.get_or_insert(FULL_LOAD_READS);
        }
        // When an operation has been open for `patience`, a new client joins. Under full load, slow
        // responses are normal, and more clients would only lengthen the queues. If `patience`
        // equals the timeout, the old client has given up by the time that the new one comes.
        if self.options.patience.is_none() {
            plan.load.patience = plan.load.timeout;
        }

        let sizes = SIZES.into_iter().find(|it| it.to_string() == choice.sizes);
        let shape = LoadShape {
            sizes: sizes.unwrap_or(Sizes::Small),
            client_factor: FULL_CLIENT_FACTOR,
            rate: FULL_RATE,
            ops_per_key: FEW_OPS_PER_KEY,
        };
        Ok(self.finish_plan(plan, &settings, &shape))
    }

    /// Returns a plan's workload and kinds of fault as choices for the soak's summary, as far as
    /// they vary.
    pub fn list_workload_and_faults(&self, plan: &Plan) -> Vec<Choice> {
        let mut choices = Vec::new();
        if !self.workloads.is_empty() {
            choices.push(DrawnOption::Workload.with(plan.load.workload.name));
        }
        if self.draws_faults() {
            let kinds = plan.faults.kinds.0.iter();
            choices.extend(kinds.map(|kind| DrawnOption::Faults.with(kind)));
        }
        choices
    }

    /// Applies `shape` to the load of a plan, and lists all the choices that were made for the
    /// plan.
    fn finish_plan(&self, mut plan: Plan, settings: &[SettingArg], shape: &LoadShape) -> DrawnPlan {
        let mut choices = self.list_workload_and_faults(&plan);
        choices.extend(self.shape_load(&mut plan, shape));
        // A plan that fell back on the usual one lacks the chosen settings.
        let applied = settings.iter().filter(|it| plan.system.set.contains(it));
        choices.extend(applied.map(|it| DrawnOption::Settings.with(it)));

        // Only `steer` replaces generated faults with a schedule.
        let is_steered = generates_faults(&self.usual) && !generates_faults(&plan);
        plan.series = SeriesState::InSeries(DrawnParts {
            has_faults: self.draws_faults() || is_steered,
            has_rate: choices.iter().any(|it| it.option == DrawnOption::Rate),
            is_steered,
            ..DrawnParts::default()
        });
        DrawnPlan { plan, choices }
    }

    fn usual_with(&self, seed: u64) -> Plan {
        Plan {
            seed,
            ..self.usual.clone()
        }
    }

    /// Puts the workloads into the order of their turns. The soak's seed decides among equals, so that
    /// short soaks differ.
    fn sort_workloads(&mut self) {
        let usual = self.usual.load.workload.name;
        self.workloads
            .shuffle(&mut ChaCha8Rng::seed_from_u64(self.usual.seed ^ STREAM));
        self.workloads.sort_by_key(|name| {
            // `false` sorts first: the usual workload, then the revealing ones, and the shallow
            // ones last.
            let is_revealing = REVEALING_WORKLOADS.contains(name);
            (
                *name != usual,
                !is_revealing,
                SHALLOW_WORKLOADS.contains(name),
            )
        });
    }

    /// Returns the workload of a turn. Every second pass through the list skips
    /// `SHALLOW_WORKLOADS`.
    fn workload_in(&self, turn: usize) -> &'static str {
        let all = self.workloads.iter();
        let without_shallow = all.clone().filter(|name| !SHALLOW_WORKLOADS.contains(name));
        let two_passes = Vec::from_iter(all.chain(without_shallow).copied());
        in_turn(&two_passes, turn).unwrap_or(self.usual.load.workload.name)
    }

    /// Chooses the kinds of fault for a random run:
    ///
    /// 1. the next one or two of `MAIN_KINDS`;
    /// 2. the next one of the other kinds;
    /// 3. further kinds at random, up to `KINDS_MAX`;
    /// 4. the `COMPANIONS` of all these.
    fn draw_faults(&self, turn: usize, rng: &mut ChaCha8Rng) -> Vec<FaultKind> {
        let mut available = self.usual.faults.kinds.0.clone();
        if !self.draws_faults() {
            return available;
        }

        let main = Vec::from_iter(MAIN_KINDS.into_iter().filter(|it| available.contains(it)));
        let per_run = main.len().div_ceil(RUNS_PER_MAIN_CYCLE);
        let main_turns = turn * per_run..(turn + 1) * per_run;
        let mut drawn = Vec::from_iter(main_turns.filter_map(|turn| in_turn(&main, turn)));
        if turn == 0 {
            // Even a soak of one run has kills and partitions.
            drawn = Vec::from_iter(main.iter().copied().take(2));
        }

        // Add one of the other kinds. The soak's seed decides which of them has the first turn.
        let others = Vec::from_iter(available.iter().copied().filter(|it| !main.contains(it)));
        let offset = self.usual.seed as usize % available.len();
        drawn.extend(in_turn(&others, offset + turn));

        let weigh = |kind: &FaultKind| {
            // Among several services, a fault on clients' connections also hits those between the
            // services. It then weighs as much as a main kind.
            let is_between_services = kind.is_on_clients() && self.usual.system.info.is_composed();
            if MAIN_KINDS.contains(kind) || is_between_services {
                MAIN_WEIGHT
            } else {
                1
            }
        };
        // Fill up with a random number of further kinds.
        for _ in drawn.len()..rng.random_range(drawn.len()..=KINDS_MAX) {
            drawn.extend(available.choose_weighted(rng, weigh).ok());
        }
        for (kind, companion) in COMPANIONS {
            if drawn.contains(&kind) {
                drawn.push(companion);
            }
        }

        // Filtering the usual list removes duplicates, and companions that the run cannot have.
        available.retain(|kind| drawn.contains(kind));
        available
    }

    /// Chooses the settings that differ from their usual value. The usual value is as likely as
    /// each other value.
    fn draw_settings(&self, seed: u64) -> Vec<SettingArg> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ SETTINGS_STREAM);
        // The index past the end means the usual value, for which `get` returns `None`.
        let draw =
            |others: &Vec<SettingArg>| others.get(rng.random_range(0..=others.len())).cloned();
        self.settings.iter().filter_map(draw).collect()
    }

    /// Applies the parts of `shape` that no flag fixes, and returns them as choices.
    fn shape_load(&self, plan: &mut Plan, shape: &LoadShape) -> Vec<Choice> {
        let (sizes, factor, rate) = (shape.sizes, shape.client_factor, shape.rate);
        let mut choices = Vec::new();

        // A plan defaults to small values only if its client or its workload takes no others. So
        // vary the sizes only if the default is something else.
        if self.options.sizes.is_none() && plan.load.sizes != Sizes::Small {
            plan.load.sizes = sizes;
            choices.push(DrawnOption::Sizes.with(sizes));
        }
        // Some loads must stay as they are, such as that of a remote cluster with other users.
        if !variety::can_raise_load(&plan.system.info, plan.load.workload) {
            return choices;
        }

        if self.options.ops_per_key.is_none() && plan.load.workload.defaults.txns.is_some() {
            plan.load.ops_per_key = shape.ops_per_key;
            choices.push(DrawnOption::OpsPerKey.with(shape.ops_per_key));
        }

        // Under faults, many clients on one key leave many operations of unknown outcome, which are
        // too hard to check. So the keys grow too, by half the factor. That is not needed if each
        // key is replaced after a few operations.
        if self.options.concurrency.is_none() && self.options.keys.is_none() {
            plan.load.concurrency *= factor;
            if plan.load.ops_per_key > FEW_OPS_PER_KEY {
                let most = plan.load.workload.defaults.keys_max;
                plan.load.keys = (plan.load.keys * factor.div_ceil(2)).min(most);
            }
            choices.push(DrawnOption::Clients.with(plan.load.concurrency));
        }
        if self.options.rate.is_none() {
            // Large values at a high rate would fill the disk.
            if plan.load.sizes != Sizes::Large {
                plan.load.rate = rate;
            }
            choices.push(DrawnOption::Rate.with(plan.load.rate));
        }
        choices
    }

    /// Returns the plan with this workload, these faults and these further settings, or an error if
    /// it cannot be run.
    fn resolve(
        &self,
        workload: &str,
        faults: Vec<FaultKind>,
        settings: &[SettingArg],
        seed: u64,
    ) -> anyhow::Result<Plan> {
        let usual = &self.usual;
        if workload == usual.load.workload.name
            && faults == usual.faults.kinds.0
            && settings.is_empty()
        {
            return Ok(self.usual_with(seed));
        }

        // The user's flags may have values for kinds of fault that this run lacks, so drop those.
        // Without kills, `--fault-lasts 2s,kill:1s` becomes `2s`. A *plain* value such as `2s`
        // names no kind, and applies to all kinds of this run.
        let mut fault_flags = self.options.draw.clone();
        let kinds_of_plain_values = &faults;
        fault_flags.remove_unused(&faults, kinds_of_plain_values);
        let mut plan = Plan::resolve(&UserOptions {
            workload: Some(workload.to_owned()),
            faults: Some(FaultsArg::These(List(faults))),
            all_faults: Some(usual.faults.has_all_kinds),
            draw: fault_flags,
            net: Some(usual.system.net),
            seed: Some(seed),
            set: [&self.options.set, settings].concat(),
            // Resolving the bug again would print its note a second time. It is copied below.
            bug: None,
            ..self.options.clone()
        })?;
        plan.system.bug.clone_from(&usual.system.bug);
        plan.faults.is_default = usual.faults.is_default;
        // Generate the schedule only to see that the faults fit.
        plan.load_schedule()?;
        Ok(plan)
    }

    /// Returns the values from `[vary]` for each setting that `--set` has not fixed. Refuses a bad
    /// value before the soak begins.
    fn find_settings(&self) -> anyhow::Result<Vec<Vec<SettingArg>>> {
        let usual = &self.usual;
        let Some(manifest) = usual.system.info.manifest() else {
            return Ok(Vec::new());
        };
        let fixed: Settings = SettingArg::settings(&self.options.set);

        let mut settings = Vec::new();
        for (name, values) in &manifest.says.vary {
            if !fixed.contains_key(name) {
                let others = values.0.iter();
                let others = others.filter(|it| manifest.says.settings.get(name) != Some(it));
                settings.push(Vec::from_iter(others.map(|it| SettingArg::new(name, it))));
            }
        }

        // Resolve a plan with each value, only to find mistakes early.
        for setting in settings.iter().flatten() {
            let (workload, faults) = (usual.load.workload.name, usual.faults.kinds.0.clone());
            let plan = self.resolve(workload, faults, std::slice::from_ref(setting), usual.seed);
            plan.map_err(|error| error.context(format!("[vary] {setting}")))?;
        }
        Ok(settings)
    }

    /// Returns the workloads that the system supports and that fit the user's options. Empty if the
    /// usual workload is the only choice.
    fn find_workloads(&self) -> anyhow::Result<Vec<&'static str>> {
        let (usual, info) = (&self.usual, &self.usual.system.info);
        let mut workloads = info.workloads();
        // A built-in protocol can have a workload that was written only for it. A manifest may seem
        // to support that workload, because its operations happen to have the same names.
        let is_for_other_system = |it: &WorkloadInfo| {
            matches!(it.object, ObjectKind::Custom(_)) && info.manifest().is_some()
        };
        workloads
            .retain(|it| info.supports(it) && !is_for_other_system(it) && !it.has_only_tests());

        // Use the manifest's list `client.workloads` if it has one. Without it, other workloads are
        // safe only with a client that Tribunal knows, and on nodes that have no other users.
        match info
            .manifest()
            .filter(|it| !it.says.client.workloads.is_empty())
        {
            Some(manifest) => {
                let listed = &manifest.says.client.workloads;
                let is_unknown = |name: &&String| workloads.iter().all(|it| it.name != *name);
                if let Some(name) = listed.iter().find(is_unknown) {
                    let known = List(workloads.iter().map(|it| it.name).collect());
                    let what =
                        format!("`{name}` is no workload of this client; it supports {known}");
                    return Err(usage(manifest.mistake("workloads", what)));
                }
                workloads.retain(|it| listed.iter().any(|name| name == it.name));
            }
            None if self.knows_client() && !info.is_remote() => {
                workloads.retain(|it| self.may_add_workload(it))
            }
            None => return Ok(Vec::new()),
        }

        // Keep the workloads that work with the user's other options.
        workloads.retain(|workload| {
            let plan = self.resolve(workload.name, usual.faults.kinds.0.clone(), &[], usual.seed);
            plan.is_ok_and(|plan| support::check_load(info, &plan.load).is_ok())
        });
        let names: Vec<&str> = workloads.iter().map(|it| it.name).collect();
        Ok(if names == [usual.load.workload.name] {
            Vec::new()
        } else {
            names
        })
    }

    /// Returns whether Tribunal knows which workloads the system's client can run. It does for its
    /// own clients. The operations of any other client do not identify its workloads: `add` may be
    /// for a set or a counter, and `txn` may know only `append`.
    fn knows_client(&self) -> bool {
        let info = &self.usual.system.info;
        let is_built_in_client = match info.manifest() {
            // A key such as `speaks = "etcd"` selects a built-in client.
            Some(manifest) => manifest.says.client.speaks.is_some(),
            // Exclude a protocol that the user's program has added.
            None => !registered::is_own(&info.name),
        };
        // A manifest that defines workloads is meant for those, and a Maelstrom node is written for
        // one workload.
        let is_for_maelstrom = info.conventions.has_fixed_load;
        is_built_in_client && info.own_workloads.is_empty() && !is_for_maelstrom
    }

    /// Returns whether the soak may add a workload that the user has not asked for. The workload
    /// must be able to reach a verdict, and demand no more than the system appears to promise.
    fn may_add_workload(&self, workload: &WorkloadInfo) -> bool {
        if workload.name == self.usual.load.workload.name {
            return true;
        }
        // If the usual workload is checked below snapshot isolation, add no other. At such a level,
        // only the workloads on lists show the order of their writes.
        let system_promises_little = matches!(
            self.usual.checks.judge,
            Judge::History(Checker::Level(level)) if level.guarantee < Guarantee::SnapshotIsolation
        );
        // A workload that is checked below serializability would only repeat the usual one, with a
        // weaker checker.
        let has_weaker_checker = matches!(
            workload.judge,
            Judge::History(Checker::Level(level)) if level.guarantee < Guarantee::Serializable
        );
        // Also leave out workloads whose replicas may differ for a while, such as `g-set`.
        !system_promises_little && !has_weaker_checker && !workload.is_converging()
    }
}

/// Returns whether a plan's faults come from its seed, and not from a schedule or the user's
/// scenarios.
fn generates_faults(plan: &Plan) -> bool {
    plan.faults.is_drawn()
}

/// Returns the value for a turn, cycling through `values`, or `None` if there are none.
fn in_turn<T: Copy>(values: &[T], turn: usize) -> Option<T> {
    Some(values[turn.checked_rem(values.len())?])
}

fn pick<T: Copy>(values: &[T], rng: &mut ChaCha8Rng) -> T {
    values[rng.random_range(0..values.len())]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value, json};

    use super::*;

    fn swarm(fields: Value) -> Swarm {
        let options: UserOptions = serde_json::from_value(fields).unwrap();
        let usual = Plan::resolve(&options).unwrap();
        Swarm::new(options, usual).unwrap()
    }

    /// Returns all the values that the first 40 seeds choose for an option.
    fn drawn(swarm: &Swarm, option: DrawnOption) -> Vec<String> {
        let choices = (0..40).flat_map(|seed| swarm.draw(seed, seed as usize).choices);
        let values = choices.filter(|it| it.option == option).map(|it| it.value);
        Vec::from_iter(BTreeSet::from_iter(values))
    }

    #[test]
    fn runs_differ_in_what_no_flag_fixes() {
        // With scenarios, the kinds of fault would depend on the host.
        let free = swarm(json!({ "system": "raft", "time": "9s" }));
        let zab = swarm(json!({ "system": "zab" }));
        assert_eq!(
            drawn(&zab, DrawnOption::Workload),
            ["local-reads", "register"]
        );
        assert_eq!(
            drawn(&free, DrawnOption::Faults),
            ["kill", "partition", "pause"]
        );
        assert_eq!(drawn(&free, DrawnOption::Clients), ["10", "30", "60"]);
        assert_eq!(drawn(&free, DrawnOption::Rate), ["10000", "2000", "500"]);
        let counts = (0..40).map(|seed| free.draw(seed, 1).plan.faults.kinds.0.len());
        assert_eq!(BTreeSet::from_iter(counts), [1, 2, 3].into());
        for (turn, kind) in [FaultKind::Kill, FaultKind::Partition, FaultKind::Pause]
            .iter()
            .enumerate()
        {
            assert!(
                free.draw(30, turn).plan.faults.kinds.0.contains(kind),
                "{kind}"
            );
        }

        let fixed = swarm(json!({
            "system": "raft", "workload": "register", "faults": "kill,pause", "concurrency": 4, "rate": 9,
        }));
        let DrawnPlan { plan, choices } = fixed.draw(3, 0);
        assert_eq!(choices, []);
        assert_eq!(
            plan,
            Plan {
                seed: 3,
                series: SeriesState::InSeries(DrawnParts::default()),
                ..fixed.usual
            }
        );
    }

    #[test]
    fn some_runs_of_transactions_replace_their_keys_early() {
        let of = |fields| drawn(&swarm(fields), DrawnOption::OpsPerKey).join(" ");
        assert_eq!(of(json!({ "system": "postgres" })), "20 300");
        assert_eq!(of(json!({ "system": "postgres", "ops-per-key": 7 })), "");
        assert_eq!(of(json!({ "system": "raft" })), "");

        // Many clients then meet on few keys.
        let postgres = swarm(json!({ "system": "postgres" }));
        let loads = (0..40).map(|seed| postgres.draw(seed, 0).plan.load);
        let keys = loads.filter(|it| it.ops_per_key == 20).map(|it| it.keys);
        assert_eq!(BTreeSet::from_iter(keys), [postgres.usual.load.keys].into());
    }

    #[test]
    fn damage_gets_large_values_from_the_usual_clients_for_a_long_time() {
        let folder = tempfile::tempdir().unwrap();
        let manifest = r#"
            version = 1
            name = "mine"
            operations = ["read", "write"]
            node = { command = ["sh"], ports = [7000], damage = ["*.log"] }
            client = { command = ["sh"], large-values = true }
            contract.damaged-nodes = "minority"
        "#;
        std::fs::write(folder.path().join("system.toml"), manifest).unwrap();

        let mine = swarm(json!({ "system": folder.path(), "faults": "all" }));
        let mut plans = Vec::from_iter((0..20).map(|seed| mine.draw(seed, seed as usize).plan));
        plans.retain(|it| it.faults.kinds.0.contains(&FaultKind::Damage));
        assert!(!plans.is_empty());

        for plan in plans {
            assert_eq!(plan.load.sizes, Sizes::Large);
            assert_eq!(plan.load.concurrency, mine.usual.load.concurrency);
            assert!(plan.time.length.0 >= DAMAGE_LOAD_MIN);
        }
    }

    #[test]
    fn settings_vary_unless_they_are_set() {
        let folder = tempfile::tempdir().unwrap();
        let manifest = r#"
            version = 1
            name = "mine"
            operations = ["read", "write"]
            node = { command = ["sleep", "{set:size}"], ports = [7000] }
            client.command = ["true"]
            settings.size = "900"
            vary.size = [900, 10, "1"]
        "#;
        std::fs::write(folder.path().join("system.toml"), manifest).unwrap();
        let size_of = |swarm: &Swarm, seed| {
            let plan = swarm.draw(seed, 0).plan;
            plan.system.info.manifest().unwrap().says.settings["size"].clone()
        };

        let free = swarm(json!({ "system": folder.path() }));
        let sizes = BTreeSet::from_iter((0..20).map(|seed| size_of(&free, seed)));
        assert_eq!(Vec::from_iter(sizes), ["1", "10", "900"]);
        assert_eq!(drawn(&free, DrawnOption::Settings), ["size=1", "size=10"]);

        let fixed = swarm(json!({ "system": folder.path(), "set": ["size=5"] }));
        assert!((0..20).all(|seed| size_of(&fixed, seed) == "5"));
    }

    #[test]
    fn the_same_seed_gives_the_same_runs() {
        let [one, other] = [1, 1].map(|seed| swarm(json!({ "system": "mvcc", "seed": seed })));
        for turn in 0..10 {
            assert_eq!(one.draw(7, turn).plan, other.draw(7, turn).plan);
        }
    }

    #[test]
    fn the_workloads_that_see_most_come_first_and_most_often() {
        let etcd = swarm(json!({ "system": "etcd" }));
        let turns = Vec::from_iter((0..6).map(|turn| etcd.workload_in(turn)));
        assert_eq!(turns[..2], ["register", "watch"]);
        assert!(turns[2..4].contains(&"lock") && turns[2..4].contains(&"unique-ids"));
        assert_eq!(turns[4..], ["register", "watch"]);
    }

    #[test]
    fn a_driver_gets_only_the_workloads_and_sizes_that_its_manifest_names() {
        let folder = tempfile::tempdir().unwrap();
        let with = |fields: &str| {
            let text = format!(
                "version = 1\nname = 'mine'\noperations = ['txn', 'generate']\n\
                 [node]\ncommand = ['sh']\nports = [7000]\n[client]\ncommand = ['sh']\n{fields}"
            );
            std::fs::write(folder.path().join("system.toml"), text).unwrap();
            let swarm = swarm(json!({ "system": folder.path() }));
            [DrawnOption::Workload, DrawnOption::Sizes].map(|it| drawn(&swarm, it).join(" "))
        };

        assert_eq!(with(""), ["", ""]);
        assert_eq!(
            with("workloads = ['unique-ids', 'write-skew']\nlarge-values = true"),
            ["unique-ids write-skew", "large mixed small"]
        );
    }
}
