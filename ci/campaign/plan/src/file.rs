//! Writes a plan as a campaign file, and reads it back. `UserOptions` are a run's options as flags
//! or a file give them, and a `Plan` is those options with every default resolved. The file has two
//! forms:
//!
//! - The *full* file has every option. A run's folder keeps one, so that a replay does not depend
//!   on later defaults.
//! - The *short* file leaves out the defaults. `tribunal shrink` writes one, as a regression test
//!   for the user to read and to keep.
//!
//! A *script* is the steps of one `[[scenario]]`, and a plan's *playlist* is the list of its
//! scripts.

use std::num::NonZero;
use std::path::{Path, PathBuf};

use anyhow::Context;
use tribunal_adapter::node_names::with_names;
use tribunal_adapter::toml_fields;
use tribunal_report::files::SCHEDULE;
use tribunal_scripts::Playlist;
use tribunal_terminal::units::Time;

use super::checkout::working_folder;
use super::fault_flags::{FaultOptions, FaultsArg};
use super::file_version::FileVersion;
use super::scenarios::tables;
use super::system::SystemPlan;
use super::types::{List, NetKind};
use super::{Plan, UserOptions};

/// The keys that a short file leaves out if they have their default. The other keys say what is
/// tested.
const KEYS_WITH_DEFAULTS: [&str; 22] = [
    "faults",
    "bursts",
    "beyond-contract",
    "net",
    "txn-keys",
    "reads",
    "concurrency",
    "patience",
    "rate",
    "pressure",
    "sizes",
    "keys",
    "ops-per-key",
    "timeout",
    "retry",
    "trace",
    "maintenance",
    "set",
    "stop-on-invalid",
    "check-timeout",
    "check-memory",
    "deadline",
];

impl Plan {
    /// Reads the plan that a run has recorded.
    pub fn read_recorded(file: &Path) -> anyhow::Result<Plan> {
        let options = UserOptions::read_recorded(file)?;
        // The system's contract may have changed since the run, and no longer allow its faults.
        // Then `resolve` or `load_schedule` fails. The run must still be repeatable, so try again
        // with `--beyond-contract`.
        match Plan::resolve(&options) {
            Ok(plan) if plan.load_schedule().is_ok() => Ok(plan),
            _ => Plan::resolve(&UserOptions {
                beyond_contract: Some(true),
                ..options
            }),
        }
    }

    /// Returns a campaign file for exactly this run, with paths relative to `folder`.
    pub fn to_toml(&self, folder: &Path) -> anyhow::Result<String> {
        let heading = "# One run, with nothing left open; `tribunal replay` runs it again.\n";
        Ok(heading.to_owned() + &self.option_lines(folder)? + &self.script_lines())
    }

    /// Like `to_toml`, for a plan with scripts, but without the options that have their defaults.
    pub fn to_short_toml(&self, folder: &Path) -> anyhow::Result<String> {
        let defaults = self.default_lines(folder)?;
        let mut text = String::new();
        for line in self.option_lines(folder)?.lines() {
            let key = line.split(" = ").next().unwrap_or_default();
            let is_default =
                KEYS_WITH_DEFAULTS.contains(&key) && defaults.lines().any(|it| it == line);
            if !is_default {
                text += &format!("{line}\n");
            }
        }
        Ok(text + &self.script_lines())
    }

    /// Returns the options that a file with this plan's scripts gets by default, as lines of TOML.
    ///
    /// Defaults depend on the system, the workload and the time. So this resolves a second plan
    /// from only those. That plan has no scripts, so the three defaults that depend on scripts are
    /// corrected afterwards.
    fn default_lines(&self, folder: &Path) -> anyhow::Result<String> {
        let all = self.to_options();
        let main_options = UserOptions {
            workload: all.workload,
            test: all.test,
            faults: Some(FaultsArg::NONE),
            time: Some(self.time.length),
            ..UserOptions::default()
        };
        let system = SystemPlan {
            bug: None,
            net: NetKind::Auto,
            set: Vec::new(),
            trace: false,
            ..self.system.clone()
        };
        // `with_names` makes the system's own node names, such as `app-1`, apply within the
        // closure.
        let mut default_plan =
            with_names(system.names(), || Plan::for_system(system, &main_options))?;

        // In a file with scripts, the default kinds of fault are those that the scripts use.
        default_plan.faults.kinds = List(
            self.faults
                .playlist
                .iter()
                .flat_map(Playlist::kinds)
                .collect(),
        );

        // In a file with scripts, maintenance is off by default.
        default_plan.load.maintenance = false;

        // With `bursts`, clients ignore their rate while a fault waits for a trigger point. If no
        // fault has one, the key has no effect. Add this plan's own line to the defaults then, so
        // that the short file leaves it out.
        let mut defaults = default_plan.option_lines(folder)?;
        let mut steps = self.faults.playlist.iter().flat_map(Playlist::steps);
        if steps.all(|step| step.fault().is_none_or(|it| it.after.is_none())) {
            defaults += &format!("bursts = {}\n", self.faults.has_bursts);
        }
        Ok(defaults)
    }

    /// Returns all options as lines of TOML, with paths relative to `folder`.
    fn option_lines(&self, folder: &Path) -> anyhow::Result<String> {
        let mut options = self.to_options();
        // A run without scripts takes its faults from a schedule. Scripts name their own faults and
        // times, so leave out the schedule, `paced`, and the options for random faults (`draw`).
        if let Some(playlist) = &self.faults.playlist {
            let has_fixed_time = !self.time.can_grow;
            options = UserOptions {
                time: has_fixed_time.then_some(self.time.length),
                schedule: None,
                paced: None,
                draw: FaultOptions::default(),
                bursts: Some(self.faults.has_bursts),
                repeat: NonZero::new(playlist.repeat).filter(|it| it.get() > 1),
                // The share of rounds that failed when `shrink` measured it.
                failed: playlist.failed,
                ..options
            };
        }

        if self.faults.simulation.is_some() {
            options.time = None;
            options.schedule = None;
        }

        let folder = folder.canonicalize().context("find the run's folder")?;
        options.make_relative(&folder, &working_folder());
        let mut text = toml_fields::write(&options).context("write the campaign as TOML")?;
        // A campaign file may also replace promises of the system's contract, and its time limits.
        let overrides = [
            self.system.wider_contract.lines(),
            self.system.limits.lines(),
        ];
        text.extend(overrides.concat().into_iter().map(|line| line + "\n"));
        Ok(text)
    }

    /// Returns a `[[scenario]]` table for each script.
    fn script_lines(&self) -> String {
        let scripts = self.faults.playlist.iter().flat_map(|it| &it.scripts);
        with_names(self.system.names(), || scripts.map(tables::write).collect())
    }

    /// Returns the plan as options that leave nothing to a default.
    fn to_options(&self) -> UserOptions {
        let (system, load, faults, checks) = (&self.system, &self.load, &self.faults, &self.checks);
        UserOptions {
            version: Some(FileVersion::default()),
            seed: Some(self.seed),
            time: Some(self.time.length),
            deadline: Some(Time(self.deadlines.service())),

            system: Some(system.source.clone()),
            system_name: system.folder().map(|_| system.name().to_owned()),
            bug: system.bug.clone(),
            nodes: Some(system.nodes_arg()),
            net: Some(system.net),
            set: system.set.clone(),
            without: system.without.clone(),
            election_timeout: system.election_timeout,
            heartbeat: system.heartbeat,
            disk_delay: system.disk_delay,
            disk_jitter: system.disk_jitter,
            compact_after: system.compact_after,
            trace: Some(system.trace),

            workload: Some(load.workload.name.to_owned()),
            concurrency: Some(load.concurrency),
            rate: Some(load.rate),
            patience: Some(load.patience),
            timeout: Some(load.timeout),
            retry: load.retry,
            keys: Some(load.keys),
            ops_per_key: Some(load.ops_per_key),
            txn_keys: load.txn_keys,
            reads: load.reads,
            zipf: load.zipf,
            sizes: Some(load.sizes),
            pressure: Some(load.pressure),
            maintenance: Some(load.maintenance),
            test: load.test.clone(),
            no_result: load.no_result.clone(),
            test_directory: load.test_directory.clone(),

            faults: Some(FaultsArg::These(faults.kinds.clone())),
            schedule: Some(PathBuf::from(SCHEDULE)),
            draw: faults.draw.clone(),
            episodes: faults.simulation.as_ref().map(|it| it.episodes.clone()),
            virtual_day: faults.simulation.as_ref().map(|it| it.day),
            all_faults: faults.has_all_kinds.then_some(true),
            bursts: faults.has_bursts.then_some(true),
            // In a paced run, each fault waits until the system works again.
            paced: self.is_paced().then_some(true),
            // In `tribunal up`, the user asks for faults on demand. The recorded schedule has those
            // faults, so a replay takes them from there.
            is_on_demand: false,
            beyond_contract: Some(faults.is_beyond_contract),

            level: checks.level.clone(),
            spec: checks.spec.clone(),
            stop_on_invalid: Some(checks.stop_on_invalid),
            check_timeout: Some(checks.timeout),
            check_memory: Some(checks.memory),

            // `option_lines` and `script_lines` write these where they are needed.
            checkout: None,
            contract: None,
            limits: None,
            scenario: Vec::new(),
            scenario_file: None,
            repeat: None,
            failed: None,
        }
    }
}
