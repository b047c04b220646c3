//! Everything that follows from a campaign: its schedule, its workload, and the settings of its nodes.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tribunal_adapter::System;
use tribunal_adapter::template::Template;
use tribunal_adapter::toml_fields;
use tribunal_nemesis::schedule::{
    self, DrawError, FaultWindow, Schedule, ScheduleError, ScheduleOptions,
};
use tribunal_nemesis::{Cut, FaultKind, Role, Target};
use tribunal_runtime::systems::Tuning;

use super::resolve::random_u64;
use super::types::{NetKind, SettingArg};
use super::{Campaign, validate};
use crate::report::files::{CAMPAIGN, SCHEDULE};
use crate::systems::lookup;
use crate::terminal::exit::usage;
use crate::terminal::units::Time;
use crate::workload::{self, Judge, LoadParams, Sizes, TxnParams};

const WORKLOAD_STREAM: u64 = 0x776f_726b_6c6f_6164;

/// How much longer the load may last, if a requested kind of fault has not taken effect.
pub const OVERTIME: Duration = Duration::from_secs(10);

/// How often the load's time is extended to make room for its faults.
const EXTENSIONS_MAX: u32 = 4;

/// A start that takes longer than the usual gap between faults. By default, each of three kinds of
/// fault comes every 4 s.
const SLOW_START: Duration = Duration::from_millis(1500);

impl Campaign {
    /// After a slow start, or with a single node, gives the cluster as much time to recover from
    /// faults as its start took, unless the user set a pace. Whole seconds keep runs with the same
    /// seed similar. Returns whether it did.
    pub fn adapt_to_start(&mut self, start: Duration) -> bool {
        let is_set =
            self.schedule.is_some() || self.draw.recovery.is_some() || self.draw.has_intervals();
        // A single node cannot be hit by two faults at once.
        let is_slow = start >= SLOW_START || self.nodes == 1;
        let paces = is_slow && !self.info.is_built_in() && !is_set && !self.faults.0.is_empty();
        if paces {
            let seconds = start.as_secs_f64().round().max(1.0);
            let limit = self.info.manifest().and_then(|it| it.says.limits.recovery);
            let limit = limit.map_or(Duration::MAX, |it| it.0);
            self.draw.recovery = Some(Time(Duration::from_secs_f64(seconds).min(limit)));
            self.extend_time();
        }
        paces
    }

    /// Extends the load, unless the user set its time, until there is room for every kind of fault.
    pub(super) fn extend_time(&mut self) {
        if !self.may_take_longer || self.faults.0.is_empty() {
            return;
        }
        if self.draw.recovery.is_some() {
            self.time = Time(self.time.0.max(self.schedule_options().time_for_turns()));
        }
        for _ in 0..EXTENSIONS_MAX {
            let drawn = schedule::draw(self.seed, &self.schedule_options());
            if !matches!(drawn, Err(DrawError::NoRoom { .. })) {
                return;
            }
            self.time = Time(self.time.0 * 3 / 2);
        }
    }

    pub fn judge(&self) -> Judge {
        let (usual, level) = (self.workload().judge_of_run(), self.level.as_deref());
        level.map_or(usual, |level| usual.at_level(level))
    }

    /// Prints how to reveal the wrong version that went unnoticed, if there is one.
    pub fn print_bug_hint(&self) -> anyhow::Result<()> {
        if let Some(name) = &self.bug {
            let bug = self.info.bug(name)?;
            lookup::print_bug_hint("run", &self.system, bug, "run", bug.run_args);
        }
        Ok(())
    }

    /// The faults of the run, from a file or drawn from the seed.
    pub fn load_schedule(&self) -> anyhow::Result<Schedule> {
        if let Some(path) = &self.schedule {
            return self.read_schedule(path);
        }
        if self.faults.0.is_empty() {
            return Ok(Schedule {
                seed: self.seed,
                ..Schedule::default()
            });
        }
        let mut options = self.schedule_options();
        let drawn = loop {
            match schedule::draw(self.seed, &options) {
                // Of all faults, use those that fit into the time.
                Err(DrawError::NoRoom { fault }) if self.all_faults && options.faults.len() > 1 => {
                    options.faults.retain(|kind| *kind != fault);
                }
                drawn => break drawn,
            }
        };
        let drawn = drawn.map_err(|error| {
            let hint = self.draw_hint(&error);
            usage(format!("{error}{hint}")).context("draw a schedule")
        })?;
        Ok(Schedule {
            last: self.draw_last_fault(),
            ..drawn
        })
    }

    fn read_schedule(&self, path: &Path) -> anyhow::Result<Schedule> {
        let loaded = Schedule::load(path, self.nodes.into());
        let mut schedule = loaded.map_err(|error| match &error {
            ScheduleError::Io { source, .. } => usage(format!("{error}: {source}")),
            _ => usage(error.to_string()),
        })?;
        if schedule.end() > self.time.0 {
            let (path, end, time) = (path.display(), Time(schedule.end()), self.time);
            refuse!(
                "{path}: the last fault is healed after {end}, but the load ends after {time}; try --time {end}"
            );
        }
        // A recorded run can always be repeated, even if `shrink` has moved its faults onto one node.
        let is_recorded = path.ends_with(SCHEDULE) && path.with_file_name(CAMPAIGN).exists();
        if let Some(overlap) = schedule.find_overlap(self.nodes)
            && !is_recorded
        {
            refuse!("{}: {overlap}", path.display());
        }
        if schedule.last.is_some() && self.workload().has_only_tests() {
            let path = path.display();
            refuse!("{path}: the last fault needs the clients of a workload; leave out `last`");
        }
        self.check_roles_scheduled(path, &schedule, &self.roles())?;
        self.check_contract_scheduled(path, &schedule)?;
        // Schedules written by hand have no seed.
        if schedule.seed == 0 {
            schedule.seed = self.seed;
        }
        Ok(schedule)
    }

    pub fn schedule_options(&self) -> ScheduleOptions {
        let (faults, nodes) = (&self.faults.0, self.nodes.into());
        let mut options = ScheduleOptions::new(faults, &self.roles(), nodes, self.time.0);
        self.draw.apply_to(&mut options);
        let promised = self.fault_budget();
        options.budget.once = promised.once;
        if !self.beyond_contract {
            options.budget.with = promised.with;
            options.budget.clocks = promised.clocks;
        }
        for fault in &options.budget.once {
            options.targets.insert(*fault, vec![Target::All]);
        }
        let upgrade = self.info.manifest().and_then(|it| it.says.upgrade.as_ref());
        options.can_roll_back = upgrade.is_some_and(|it| it.rollback);

        let contract = &self.info.contract;
        options.damaged_nodes = contract
            .damaged_nodes
            .map_or(1, |it| it.of(self.nodes.into()));
        options.can_lose_disks = contract.loses_disks;
        if self.all_faults && options.shapes.is_empty() {
            options.shapes = validate::drawn_shapes(&options.roles);
        }
        if options.crash_after.is_empty() {
            options.crash_after = self.info.crash_points();
        }
        options
    }

    /// The deadlines for faults that wait for a leader. Requested kinds may outlast the load's
    /// time.
    pub fn deadlines(&self) -> FaultWindow {
        let quiet = match self.schedule {
            Some(_) => self.time.0,
            None => self.schedule_options().end(),
        };
        FaultWindow {
            quiet,
            end: self.time.0 + OVERTIME,
        }
    }

    pub fn requested_faults(&self, schedule: &Schedule) -> Vec<FaultKind> {
        match self.schedule {
            Some(_) => schedule.kinds(),
            None => self.faults.0.clone(),
        }
    }

    /// The kinds of fault that must take effect.
    pub fn needed_faults(&self, schedule: &Schedule) -> Vec<FaultKind> {
        let mut needed = self.requested_faults(schedule);
        needed.retain(|kind| !self.info.conventions.optional_faults.contains(kind));
        needed
    }

    /// Whether the harness carries single messages between the nodes, unless a fault needs a switch.
    pub fn uses_router(&self) -> bool {
        self.info.sends_lines() && matches!(self.net, NetKind::Auto | NetKind::Router)
    }

    /// Whether nodes, drivers or tests reach the nodes on this machine by their host names.
    pub fn needs_host_names(&self) -> bool {
        let mut words = self.test.iter().flat_map(|word| Template::parse(word));
        let is_typed = self.info.shares_ports() && words.any(|word| word.has_host());
        is_typed
            || self
                .info
                .manifest()
                .is_some_and(|it| it.says.needs_host_names())
    }

    /// A requested fault that only a virtual switch can produce.
    pub fn needs_switch(&self, schedule: &Schedule) -> Option<String> {
        let knows_messages = self.uses_router();
        let faults = schedule.faults.iter();
        let mut faults = faults.filter(|it| !knows_messages || is_beyond_routers(it.fault));
        faults.find_map(|fault| {
            let cut = fault.cut.filter(|cut| !Cut::DEFAULT.contains(cut));
            let cut = cut.map(|cut| format!("partitions cut by {cut}"));
            let is_on_packets = fault.fault.is_on_packets() || fault.fault.is_on_clients();
            cut.or_else(|| is_on_packets.then(|| format!("a {}", fault.fault)))
        })
    }

    pub(super) fn roles(&self) -> Vec<Role> {
        validate::roles(self.info.capabilities)
    }

    pub fn workload(&self) -> &'static workload::WorkloadInfo {
        let mut all = self.info.workloads().into_iter();
        let found = all.find(|workload| workload.name == self.workload);
        found.expect("the workload was found when the campaign was resolved")
    }

    /// Fails if the user's model or clients have made a mistake.
    pub fn check_own_programs(&self) -> anyhow::Result<()> {
        match self.workload().failure() {
            Some(why) => refuse!("{why}"),
            None => Ok(()),
        }
    }

    /// Prepares the system and the programs of its workload.
    pub fn start_system(&self) -> anyhow::Result<Arc<dyn System>> {
        self.info
            .start_for(self.workload(), self.bug.as_deref(), self.tuning())
    }

    pub fn load_params(&self) -> LoadParams {
        LoadParams {
            seed: self.seed ^ WORKLOAD_STREAM,
            nodes: self.nodes,
            workers: self.concurrency.max(self.clients_under_pressure()).into(),
            keys: self.keys.into(),
            operations_per_key: self.ops_per_key.into(),
            txns: TxnParams {
                keys: self.txn_keys.unwrap_or_default(),
                reads: self.reads.unwrap_or_default(),
                zipf: self.zipf.unwrap_or_default(),
                has_bulk_writes: self.sizes != Sizes::Small,
            },
            unsupported: self.unsupported_ops(),
            keys_from: match self.info.is_remote() {
                true => unused_keys(),
                false => 0,
            },
        }
    }

    /// Optional operations of the workload that the system does not have.
    fn unsupported_ops(&self) -> Vec<&'static str> {
        let has = |f: &&str| match self.info.manifest() {
            Some(manifest) => manifest.says.operations.iter().any(|own| own == f),
            None => true,
        };
        let optional = self.workload().optional.iter().copied();
        let variants = self.info.conventions.unsupported_operations.iter().copied();
        optional.filter(|f| !has(f)).chain(variants).collect()
    }

    pub fn operations(&self) -> impl Iterator<Item = &'static str> + use<> {
        let lacks = self.unsupported_ops();
        let all = self.workload().operations.iter().copied();
        all.filter(move |f| !lacks.contains(f))
    }

    pub fn tuning(&self) -> Tuning {
        let ms = |time: Option<Time>| Some(u64::try_from(time?.0.as_millis()).unwrap_or(u64::MAX));
        Tuning {
            seed: Some(self.seed),
            heartbeat_ms: ms(self.heartbeat),
            election_ms: ms(self.election_timeout),
            disk_delay_ms: ms(self.disk_delay),
            disk_jitter_ms: ms(self.disk_jitter),
            compact_after: self.compact_after.map(u64::from),
            settings: SettingArg::settings(&self.set),
            ..Tuning::default()
        }
    }

    /// The time for a node in doubt to ask all others, and to ask again: two election timeouts.
    pub fn blocked_after(&self) -> Duration {
        2 * self.tuning().spans().election
    }

    /// A campaign file for exactly this run, with its schedule next to it.
    pub fn to_toml(&self) -> anyhow::Result<String> {
        let kept = Campaign {
            schedule: Some(PathBuf::from(SCHEDULE)),
            ..self.clone()
        };
        let fields = toml_fields::write(&kept).context("write the campaign as TOML")?;
        Ok(format!(
            "# One run, with nothing left open; `tribunal replay` runs it again.\n{fields}"
        ))
    }
}

/// Whether a fault needs packets, even where the harness knows the messages between the nodes.
pub(super) fn is_beyond_routers(fault: FaultKind) -> bool {
    fault == FaultKind::Corrupt || fault.is_on_clients()
}

/// A random first key, so that runs against a cluster that keeps its data use different keys. The
/// clock could be set back and repeat numbers. JSON numbers are exact below 2^53.
fn unused_keys() -> i64 {
    ((random_u64() >> 31) << 20) as i64
}
