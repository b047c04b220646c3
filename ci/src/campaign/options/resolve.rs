//! Fills in the defaults of a campaign, and derives its schedule and workload.

use std::hash::{BuildHasher, Hasher};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use serde_json::json;
use tribunal_adapter::toml_fields;
use tribunal_nemesis::netns::is_inside;
use tribunal_nemesis::schedule::{
    self, DrawError, FaultWindow, Schedule, ScheduleError, ScheduleOptions,
};
use tribunal_nemesis::{Cut, FaultKind, Role, Target};
use tribunal_runtime::systems::Tuning;

use super::fault_flags::{FaultsArg, Intervals, PerFault};
use super::types::{List, NetKind, SettingArg};
use super::{Campaign, UserOptions, validate};
use crate::campaign::folder::{CAMPAIGN, SCHEDULE};
use crate::exit::usage;
use crate::units::Time;
use crate::workload::{self, Judge, LoadParams as WorkloadShape, ObjectKind, TxnParams};
use crate::{lookup, maelstrom, systems};
use tribunal_checker::checkers::Checker;
use tribunal_checker::transactions::Level;

const WORKLOAD_STREAM: u64 = 0x776f_726b_6c6f_6164;

/// How much longer the load may last, if a requested kind of fault has not taken effect.
pub const OVERTIME: Duration = Duration::from_secs(10);

/// The minimum for small clusters. With fewer clients, operations hardly ever overlap.
const CLIENTS_MIN: u16 = 6;

/// How often the load's time is extended to make room for its faults.
const EXTENSIONS_MAX: u32 = 4;

/// A start that takes longer than the usual gap between faults. By default, each of three kinds of
/// fault comes every 4 s.
const SLOW_START: Duration = Duration::from_millis(1500);

impl Campaign {
    pub fn resolve(options: &UserOptions) -> anyhow::Result<Campaign> {
        if !options.has("system") {
            refuse!("expected a system, such as `tribunal run raft`");
        }
        let given = options.with_defaults()?;
        let info = systems::find_with(&given.system, &SettingArg::settings(&given.set))?;
        let bug = given.bug.as_ref().map(|bug| info.bug(bug)).transpose()?;
        let workload = match options.has("workload") {
            true => &given.workload,
            false => info.workload,
        };
        let workloads = workload::all();
        let chosen = *lookup::find("workload", workload, &workloads, |entry| entry.name)?;
        if let ObjectKind::Custom(name) = chosen.object {
            workload::custom::check(name)?;
        }
        if !info.supports(chosen) {
            // The objects of built-in protocols are not meant for third-party systems.
            let is_meant = |entry: &&&workload::WorkloadInfo| {
                let is_object = matches!(entry.object, ObjectKind::Custom(_));
                info.supports(entry) && !(is_object && info.file().is_some())
            };
            let answers = workloads.iter().filter(is_meant);
            let answers = List(answers.map(|entry| entry.name).collect());
            let (name, lacks) = (&info.name, info.why_unsupported(chosen));
            refuse!(
                "{name} does not support the workload `{workload}`{lacks}; it supports {answers}"
            );
        }
        let nodes = match options.has("nodes") {
            true => given.nodes,
            false => info.nodes,
        };
        if info.is_remote() && nodes != info.nodes {
            let (name, has) = (&info.name, info.nodes);
            refuse!("{name} has addresses for {has} nodes; leave out --nodes {nodes}");
        }
        // A system whose own workload has a weaker level promises no more for the others.
        let weaker = match workload::named(info.workload).map(|entry| entry.judge) {
            Some(Judge::History(Checker::Level(level))) if level != Level::StrictSerializable => {
                Some(level.name())
            }
            _ => None,
        };
        let described = info.manifest().and_then(|it| it.says.level.as_deref());
        let defaults = json!({
            "workload": workload,
            "nodes": nodes,
            "time": Time(chosen.defaults.time),
            // Short enough to type.
            "seed": random_u64() % 1_000_000,
            "concurrency": (2 * u16::from(nodes)).max(CLIENTS_MIN),
            "keys": chosen.defaults.keys,
            "txn-keys": chosen.defaults.txns.map(|txns| txns.keys),
            "reads": chosen.defaults.txns.map(|txns| txns.reads),
            "level": described.or(weaker).and_then(|level| level_to_check(level, chosen.judge)),
        });
        let mut campaign = options.clone().or(defaults.into()).with_defaults()?;
        if let Some(file) = info.file() {
            // The full path lets the run be repeated from any folder.
            campaign.system = file.to_string_lossy().into_owned();
        }
        let is_default = given.asked_faults.is_none() && given.schedule.is_none();
        let is_all = given.asked_faults == Some(FaultsArg::All);
        campaign.faults = match campaign.asked_faults.take() {
            Some(FaultsArg::These(faults)) => faults,
            Some(FaultsArg::All) => List([FaultKind::ALL, &info.own_faults()].concat()),
            None => List(info.faults.clone()),
        };
        campaign.all_faults |= is_all;
        campaign.may_take_longer = !options.has("time");
        campaign.info = info;
        let is_drawn = is_default || given.schedule.is_none() && !campaign.faults.0.is_empty();
        let is_long = campaign.time.0 >= chosen.defaults.time;
        let has_usual_pace = is_drawn && is_long && !campaign.draw.has_intervals();
        if let Some((interval, lasts)) = chosen.defaults.faults.filter(|_| has_usual_pace) {
            let for_all = |value| Some(Intervals(vec![PerFault { fault: None, value }]));
            campaign.draw.fault_interval = for_all(Time(interval));
            campaign.draw.fault_lasts = for_all(Time(lasts));
        }
        campaign.check_times()?;
        maelstrom::availability(&campaign)?;
        if is_all {
            campaign.drop_unsupported()?;
        } else if is_default {
            campaign.drop_too_large();
            campaign.drop_unpromised();
            campaign.note_missing_partitions();
        }
        let is_cut = campaign.faults.0.contains(&FaultKind::Partition);
        if campaign.info.sends_lines() && is_cut && campaign.draw.cuts.is_none() {
            // A message that is only held would arrive in the end, whoever forgot to send it again.
            campaign.draw.cuts = Some(List(vec![Cut::Reset]));
        }
        campaign.check_level()?;
        campaign.check_transactions(options)?;
        let judge = campaign.judge();
        let is_order = matches!(judge, Judge::History(Checker::Order(_)));
        if campaign.stop_on_invalid && !is_order {
            let name = judge.name();
            refuse!(
                "--stop-on-invalid needs a workload that is checked during the run, and {name} is checked \
                 when the run is over; leave it out"
            );
        }
        campaign.check_built_in_flags(options)?;
        campaign.info.check_settings(nodes, &campaign.tuning())?;
        if campaign.schedule.is_none() {
            campaign.check_fault_flags()?;
            campaign.check_contract()?;
            campaign.check_roles(&campaign.roles())?;
            campaign.extend_time();
        }
        // In a network namespace, the outer process has already printed this.
        if let Some(bug) = bug.filter(|_| !is_inside()) {
            lookup::warn_if_hidden(bug, "run");
        }
        Ok(campaign)
    }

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
            self.draw.recovery = Some(Time(Duration::from_secs_f64(seconds)));
            self.extend_time();
        }
        paces
    }

    /// Extends the load, unless the user set its time, until there is room for every kind of fault.
    fn extend_time(&mut self) {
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

    /// The kinds of fault that must take effect. Some exercises for Maelstrom nodes need no messages, so
    /// that a partition cannot hurt.
    pub fn needed_faults(&self, schedule: &Schedule) -> Vec<FaultKind> {
        let is_needed = |kind| kind != FaultKind::Partition || self.info.name != maelstrom::NAME;
        let requested = self.requested_faults(schedule).into_iter();
        requested.filter(|kind| is_needed(*kind)).collect()
    }

    /// Whether the harness carries single messages between the nodes, unless a fault needs a switch.
    pub fn uses_router(&self) -> bool {
        self.info.sends_lines() && matches!(self.net, NetKind::Auto | NetKind::Router)
    }

    /// A requested fault that only a virtual switch can produce.
    pub fn needs_switch(&self, schedule: &Schedule) -> Option<String> {
        let knows_messages = self.uses_router();
        let faults = schedule.faults.iter();
        let mut faults = faults.filter(|it| !knows_messages || it.fault == FaultKind::Corrupt);
        faults.find_map(|fault| {
            let cut = fault.cut.filter(|cut| !Cut::DEFAULT.contains(cut));
            let cut = cut.map(|cut| format!("partitions cut by {cut}"));
            let is_on_packets = fault.fault.is_on_packets();
            cut.or_else(|| is_on_packets.then(|| format!("a {}", fault.fault)))
        })
    }

    fn roles(&self) -> Vec<Role> {
        validate::roles(self.info.capabilities)
    }

    pub fn workload(&self) -> &'static workload::WorkloadInfo {
        workload::named(&self.workload)
            .expect("the workload was found when the campaign was resolved")
    }

    pub fn load_params(&self) -> WorkloadShape {
        WorkloadShape {
            seed: self.seed ^ WORKLOAD_STREAM,
            nodes: self.nodes,
            workers: self.concurrency.into(),
            keys: self.keys.into(),
            operations_per_key: self.ops_per_key.into(),
            txns: TxnParams {
                keys: self.txn_keys.unwrap_or_default(),
                reads: self.reads.unwrap_or_default(),
                zipf: self.zipf.unwrap_or_default(),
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
        let nil = (self.info.name == maelstrom::NAME).then_some(workload::CAS_FROM_NIL);
        optional.filter(|f| !has(f)).chain(nil).collect()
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
            asked_faults: Some(FaultsArg::These(self.faults.clone())),
            schedule: Some(PathBuf::from(SCHEDULE)),
            ..self.clone()
        };
        let fields = toml_fields::write(&kept).context("write the campaign as TOML")?;
        Ok(format!(
            "# One run, with nothing left open; `tribunal replay` runs it again.\n{fields}"
        ))
    }
}

/// The level to check, if the system promises `level`. Weaker workloads keep their own level, and a
/// bank always has the same one.
fn level_to_check(level: &str, usual: Judge) -> Option<String> {
    let level = match usual {
        Judge::History(Checker::Level(Level::StrictSerializable)) => level,
        Judge::History(Checker::Bank { .. }) => Level::SnapshotIsolation.name(),
        _ => return None,
    };
    Some(level.to_owned())
}

/// A random first key, so that runs against a cluster that keeps its data use different keys. The
/// clock could be set back and repeat numbers. JSON numbers are exact below 2^53.
fn unused_keys() -> i64 {
    ((random_u64() >> 31) << 20) as i64
}

pub fn random_u64() -> u64 {
    std::hash::RandomState::new().build_hasher().finish()
}

#[cfg(test)]
pub mod tests {
    use super::*;

    use serde_json::Value;

    /// The campaign with these fields of a file, or why it is refused.
    pub fn resolved(fields: Value) -> Result<Campaign, String> {
        Campaign::resolve(&fields.into()).map_err(|error| error.to_string())
    }

    /// Like [`resolved`], with the faults of the run.
    pub fn drawn(fields: Value) -> Result<(Campaign, Schedule), String> {
        let campaign = resolved(fields)?;
        let schedule = campaign.load_schedule();
        Ok((campaign, schedule.map_err(|error| format!("{error:#}"))?))
    }

    /// A campaign with all its defaults.
    pub fn campaign(system: &str, seed: u64) -> Campaign {
        resolved(json!({ "system": system, "seed": seed })).unwrap()
    }

    #[test]
    fn a_campaign_is_read_back_as_it_was_written() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("campaign.toml");
        for fields in [
            json!({ "system": "raft", "targets": "kill:leader" }),
            json!({ "system": "raft", "faults": "all", "net": "proxy", "set": ["pre-vote=0"] }),
            json!({ "system": "mvcc", "faults": "none", "zipf": true, "rate": 0.5 }),
        ] {
            let mut written = resolved(fields).unwrap();
            std::fs::write(&path, written.to_toml().unwrap()).unwrap();
            written.schedule = Some(folder.path().join("schedule.json"));
            // What was written says how long it lasts.
            written.may_take_longer = false;
            let read = Campaign::resolve(&UserOptions::read(&path).unwrap());
            assert_eq!(read.unwrap(), written);
        }
    }

    #[test]
    fn a_schedule_longer_than_the_load_is_refused() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let schedule = campaign("raft", 5).load_schedule().unwrap();
        std::fs::write(file.path(), schedule.to_json()).unwrap();
        let short = Campaign {
            time: Time(Duration::from_secs(2)),
            schedule: Some(file.path().to_owned()),
            ..campaign("raft", 5)
        };
        assert!(
            short
                .load_schedule()
                .unwrap_err()
                .to_string()
                .contains("try --time")
        );
    }

    #[test]
    fn a_schedule_with_two_faults_on_one_node_is_refused_unless_a_run_recorded_it() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(SCHEDULE);
        let faults = r#"{"faults": [
            {"at":"1s","for":"2s","fault":"pause","targets":["n1"]},
            {"at":"2s","for":"1s","fault":"kill","targets":["n1"]}
        ]}"#;
        std::fs::write(&file, faults).unwrap();
        let fields = json!({ "system": "raft", "schedule": file });

        let error = drawn(fields.clone()).unwrap_err();
        assert!(error.contains("the kill at 2s needs n1"), "{error}");

        std::fs::write(folder.path().join(CAMPAIGN), "").unwrap();
        assert_eq!(drawn(fields).err(), None);
    }

    #[test]
    fn what_hits_a_role_is_drawn_only_where_the_system_has_it() {
        for system in ["raft", "paxos", "zab"] {
            let options = campaign(system, 5).schedule_options();
            assert_eq!(options.roles, [Role::Leader], "{system}");
        }
        for system in ["heartbeat", "observer", "accrual"] {
            let options = campaign(system, 5).schedule_options();
            assert_eq!(options.roles, [], "{system}");
        }
        let drawn = |system: &str| -> bool {
            let mut schedules = (0..20).map(|seed| campaign(system, seed).load_schedule().unwrap());
            schedules.any(|schedule| schedule.to_json().contains("leader"))
        };
        assert!(drawn("raft") && !drawn("heartbeat"));
    }

    #[test]
    fn a_role_that_the_system_lacks_is_refused_up_front() {
        let aimed =
            |system: &str, at: &str| drawn(json!({ "system": system, "targets": at })).err();
        assert_eq!(aimed("raft", "leader"), None);
        let error = aimed("raft", "coordinator").unwrap();
        assert!(error.contains("no node of raft"), "{error}");
        let error = aimed("heartbeat", "kill:leader").unwrap();
        assert!(error.contains("no node of heartbeat"), "{error}");
        let file = tempfile::NamedTempFile::new().unwrap();
        let fault = r#"{"faults": [{"at":"1s","for":"1s","fault":"kill","targets":"leader"}]}"#;
        std::fs::write(file.path(), fault).unwrap();
        let scheduled = |system: &str| drawn(json!({ "system": system, "schedule": file.path() }));
        assert_eq!(scheduled("raft").err(), None);
        let error = scheduled("heartbeat").unwrap_err();
        assert!(error.contains("no node of heartbeat"), "{error}");
    }

    #[test]
    fn a_slow_start_sets_the_pace_where_nobody_does() {
        let paced = |system: &str, start: u64, mut fields: Value| {
            (fields["system"], fields["seed"]) = (system.into(), 5.into());
            let mut campaign = resolved(fields).unwrap();
            let paced = campaign.adapt_to_start(Duration::from_millis(start));
            assert_eq!(paced, campaign.draw.recovery.is_some());
            let faults = campaign.load_schedule().unwrap().faults;
            // In later rounds, one may last until the next has begun.
            let mut first_round = faults.windows(2).take(2);
            let apart = first_round.all(|pair| pair[0].end() <= pair[1].at);
            (paced && apart, campaign.time.0.as_secs())
        };
        assert_eq!(paced("etcd", 1_000, json!({})), (false, 20));
        assert_eq!(paced("etcd", 1_600, json!({})), (true, 48));
        assert_eq!(paced("etcd", 2_800, json!({})), (true, 69));
        assert_eq!(paced("etcd", 4_100, json!({})), (true, 90));
        assert_eq!(paced("raft", 4_100, json!({})), (false, 20));
        assert_eq!(paced("postgres", 1_600, json!({})), (true, 30));
        let time = json!({ "time": "25s" });
        assert_eq!(paced("etcd", 4_100, time), (true, 25));
        let pace = json!({ "fault-interval": "3s" });
        assert_eq!(paced("etcd", 4_100, pace), (false, 20));
    }

    #[test]
    fn a_level_is_for_transactions() {
        let judged = |system: &str, workload: &str, level: &str| {
            let campaign =
                resolved(json!({ "system": system, "workload": workload, "level": level }));
            campaign.map(|campaign| campaign.judge().name())
        };
        for level in ["serializable", "snapshot-isolation"] {
            assert_eq!(judged("mvcc", "list-append", level).unwrap(), level);
        }
        let snapshots = "snapshot-isolation";
        assert_eq!(judged("two-phase", "bank", snapshots).unwrap(), snapshots);
        for (system, workload, expected) in [
            ("postgres-read-committed", "list-append", "read-committed"),
            ("postgres-repeatable-read", "write-skew", snapshots),
            ("postgres", "predicates", "serializable"),
            ("postgres", "bank", snapshots),
            ("postgres", "register", "cas-register"),
            ("mvcc", "bank", snapshots),
            ("two-phase", "list-append", "strict-serializable"),
        ] {
            let promised = resolved(json!({ "system": system, "workload": workload }));
            assert_eq!(promised.unwrap().judge().name(), expected, "{system}");
        }
        for (system, workload, level, expected) in [
            ("raft", "register", snapshots, "applies to transactions"),
            (
                "postgres",
                "predicates",
                "repeatable-read",
                "allows phantoms",
            ),
            (
                "two-phase",
                "bank",
                "serializable",
                "only be checked with --level snapshot-isolation",
            ),
            ("mvcc", "list-append", "seriable", "did you mean"),
        ] {
            let error = judged(system, workload, level).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_system_of_ones_own_can_promise_a_level() {
        let folder = tempfile::tempdir().unwrap();
        let judged = |level: &str, asked: Option<&str>| {
            let text = format!(
                "version = 1\nname = \"mine\"\nlevel = \"{level}\"\noperations = [\"txn\"]\n\
                 [node]\ncommand = [\"sh\"]\nports = [7000]\n[client]\ncommand = [\"sh\"]\n"
            );
            std::fs::write(folder.path().join("system.toml"), text).unwrap();
            let campaign = resolved(json!({ "system": folder.path(), "level": asked }));
            campaign.map(|campaign| campaign.judge().name())
        };
        let snapshots = "snapshot-isolation";
        assert_eq!(judged(snapshots, None).unwrap(), snapshots);
        assert_eq!(judged(snapshots, Some("prefix")).unwrap(), "prefix");
        let error = judged("snapshot-isolatoin", None).unwrap_err();
        let expected = "system.toml:3:1: no isolation level is called `snapshot-isolatoin`; did you \
                        mean `snapshot-isolation`?";
        assert!(error.contains(expected), "{error}");
    }

    #[test]
    fn a_cluster_gets_the_faults_that_it_can_have() {
        let faults = |nodes: u8, asked: Option<&str>| {
            // Whatever the machine, proxies see no packets.
            let fields =
                json!({ "system": "raft", "nodes": nodes, "faults": asked, "net": "proxy" });
            drawn(fields).map(|(campaign, _)| campaign.faults.to_string())
        };
        assert_eq!(faults(3, None).unwrap(), "kill,pause,partition");
        assert_eq!(faults(1, None).unwrap(), "kill,pause");
        assert!(faults(1, Some("kill,partition")).is_err());
        // What comes after these depends on the machine.
        for (nodes, all) in [
            (
                5,
                "kill,pause,partition,crash-at,membership,transfer,compact",
            ),
            (1, "kill,pause,crash-at,compact"),
        ] {
            let had = faults(nodes, Some("all")).unwrap();
            assert!(had.starts_with(all), "{nodes} nodes: {had}");
            assert_eq!(had.contains("partition"), nodes > 1);
        }
        // A short time has not room for all: then some are left out.
        let lacks_some = |seed: u64| {
            let fields = json!({ "system": "raft", "faults": "all", "time": "1s", "seed": seed, "net": "proxy" });
            let (campaign, schedule) = drawn(fields).unwrap();
            schedule.kinds().len() < campaign.faults.0.len()
        };
        assert!((0..40).any(lacks_some));
    }

    #[test]
    fn an_unknown_name_is_refused_with_the_known_ones() {
        let asked = |system: &str, bug: Option<&str>| {
            resolved(json!({ "system": system, "bug": bug })).unwrap_err()
        };
        assert!(asked("rafft", None).contains("did you mean `raft`?"));
        assert!(asked("raft", Some("no-such-bug")).contains("list bugs raft"));
    }
}
