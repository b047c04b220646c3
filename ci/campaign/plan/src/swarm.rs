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
//! A varied plan is made in two steps. `resolve` plans a run with the chosen workload, kinds of
//! fault and settings, as if they were flags. `finish_plan` makes its load lighter or heavier, and
//! lists all choices for the soak's summary.
//!
//! | module | job |
//! |---|---|
//! | `variables` | finds out once which workloads and settings may vary |
//! | `fault_kinds` | chooses the kinds of fault of a random run |
//! | `load_shape` | makes a load lighter or heavier |
//! | `steered` | makes the plans of steered runs |

mod fault_kinds;
mod load_shape;
mod steered;
mod variables;

use std::time::Duration;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::FaultKind;
use tribunal_report::coverage::{Choice, DrawnOption};
use tribunal_workload::Sizes;

use self::load_shape::LoadShape;
use super::fault_flags::{FaultOptions, FaultsArg};
use super::series::{DrawnParts, SeriesState};
use super::types::{List, SettingArg};
use super::{Plan, UserOptions};

/// The workloads whose histories show the order of all writes. They come before the others.
const REVEALING_WORKLOADS: [&str; 3] = ["list-append", "register", "log"];

/// The workloads whose responses show little of the data. They come last.
const SHALLOW_WORKLOADS: [&str; 3] = ["unique-ids", "lock", "echo"];

/// The shortest load of a run with damaged files. A slow cluster gets one damaged file in half a
/// minute, and at first it has no old files.
const DAMAGE_LOAD_MIN: Duration = Duration::from_secs(75);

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
        if may_vary_kinds && swarm.usual.faults.is_drawn() && has_several_kinds {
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
        self.usual.faults.is_drawn() && self.options.draw == FaultOptions::default()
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

        let mut shape = LoadShape::draw(&mut rng);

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

        // The verdict is more lenient about the parts that the soak has chosen in place of the
        // user, so record them. A steered plan is one whose random faults gave way to a schedule.
        let is_steered = self.usual.faults.is_drawn() && !plan.faults.is_drawn();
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

    /// Puts the workloads into the order of their turns. The soak's seed decides among equals, so
    /// that short soaks differ.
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

    /// Chooses the settings that differ from their usual value. The usual value is as likely as
    /// each other value.
    fn draw_settings(&self, seed: u64) -> Vec<SettingArg> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ SETTINGS_STREAM);
        // The index past the end means the usual value, for which `get` returns `None`.
        let draw =
            |others: &Vec<SettingArg>| others.get(rng.random_range(0..=others.len())).cloned();
        self.settings.iter().filter_map(draw).collect()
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
        // Without kills, `--fault-lasts 2s,kill:1s` becomes `2s`.
        let mut fault_flags = self.options.draw.clone();
        fault_flags.remove_unused(&faults, /* kinds_of_plain_values */ &faults);

        // Listed kinds count as named by the user, so each would have to take effect. Restore how
        // the user really chose them: `all_faults` is an option, and `is_default` has none.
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
}

/// Returns the value for a turn, cycling through `values`, or `None` if there are none.
fn in_turn<T: Copy>(values: &[T], turn: usize) -> Option<T> {
    Some(values[turn.checked_rem(values.len())?])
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
