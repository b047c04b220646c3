//! Turns the options that the user gave into a campaign: fills in the defaults, and refuses what
//! cannot work.

use std::hash::{BuildHasher, Hasher};
use std::time::Duration;

use tribunal_checker::checkers::Checker;
use tribunal_checker::transactions::Level;
use tribunal_nemesis::netns::is_inside;
use tribunal_nemesis::{Cut, FaultKind};

use super::fault_flags::{FaultsArg, Intervals, PerFault};
use super::types::{List, SettingArg};
use super::{Campaign, UserOptions};
use crate::systems::lookup::{self, NameKind};
use crate::systems::{self, SystemInfo};
use crate::terminal::units::{Size, Time};
use crate::workload::{self, Judge, ObjectKind, Sizes, TESTS_ONLY, WorkloadInfo};

// The defaults that depend neither on the system nor on the workload. The help of each flag repeats
// its default, and a test compares them.
pub const DEFAULT_RATE: f64 = 500.0;
const DEFAULT_PATIENCE: Time = Time(Duration::from_millis(250));
const DEFAULT_OPS_PER_KEY: u32 = 300;
const DEFAULT_TIMEOUT: Time = Time(Duration::from_secs(5));
const DEFAULT_CHECK_TIMEOUT: Time = Time(Duration::from_secs(120));
const DEFAULT_CHECK_MEMORY: Size = Size(2 << 30);

/// A random seed is below this, so that it is short enough to type.
const RANDOM_SEED_LIMIT: u64 = 1_000_000;

/// The minimum for small clusters. With fewer clients, operations hardly ever overlap.
const CLIENTS_MIN: u16 = 6;

impl Campaign {
    pub fn resolve(options: &UserOptions) -> anyhow::Result<Campaign> {
        // All defaults depend on these three.
        let Some(system) = &options.system else {
            refuse!("expected a system, such as `tribunal run raft`");
        };
        let info = systems::find_with(system, &SettingArg::settings(&options.set))?;
        let bug = options.bug.as_ref().map(|bug| info.bug(bug)).transpose()?;
        let workload = choose_workload(options, &info)?;
        let nodes = choose_nodes(options, &info)?;

        let mut campaign = with_defaults(options, info, workload, nodes);
        campaign.apply_pace_of(workload, options);
        campaign.apply_test_defaults(options);
        campaign.apply_variety(options)?;
        campaign.check_times()?;
        campaign.check_tests()?;

        // The faults that are left decide which flags make sense.
        campaign.drop_unfit_faults(options)?;
        campaign.reset_cut_lines();

        campaign.check_level()?;
        campaign.check_transactions(options)?;
        campaign.check_live_checking()?;
        campaign.check_built_in_flags()?;
        campaign.info.check_settings(nodes, &campaign.tuning())?;
        if campaign.schedule.is_none() {
            campaign.check_fault_flags()?;
            campaign.check_contract()?;
            campaign.check_roles(&campaign.roles())?;
            campaign.extend_time();
        }

        // In a network namespace, the outer process has already printed this.
        if let Some(bug) = bug
            && !is_inside()
        {
            lookup::warn_if_hidden(bug, "run");
        }
        Ok(campaign)
    }

    /// Some workloads need faults at a pace of their own. It applies unless the user set a pace, or
    /// a load that is too short for it.
    fn apply_pace_of(&mut self, workload: &WorkloadInfo, options: &UserOptions) {
        let Some((interval, lasts)) = workload.defaults.faults else {
            return;
        };
        let has_faults = options.faults.is_none() || !self.faults.0.is_empty();
        let is_drawn = has_faults && self.schedule.is_none();
        if !is_drawn || self.time.0 < workload.defaults.time || self.draw.has_intervals() {
            return;
        }

        let for_all = |value| Some(Intervals(vec![PerFault { fault: None, value }]));
        self.draw.fault_interval = for_all(Time(interval));
        self.draw.fault_lasts = for_all(Time(lasts));
    }

    /// Leaves out the faults that do not fit this cluster, unless the user named them.
    fn drop_unfit_faults(&mut self, options: &UserOptions) -> anyhow::Result<()> {
        match options.faults {
            Some(FaultsArg::All) => self.drop_unsupported()?,
            None if self.schedule.is_none() => {
                self.drop_too_large();
                self.drop_unpromised();
                self.note_missing_partitions();
            }
            _ => {}
        }
        Ok(())
    }

    /// Lets partitions lose single messages. One that is only held would arrive in the end, even if
    /// its sender forgot to send it again.
    fn reset_cut_lines(&mut self) {
        let has_partitions = self.faults.0.contains(&FaultKind::Partition);
        if self.info.sends_lines() && has_partitions && self.draw.cuts.is_none() {
            self.draw.cuts = Some(List(vec![Cut::Reset]));
        }
    }

    fn check_live_checking(&self) -> anyhow::Result<()> {
        let judge = self.judge();
        if !self.stop_on_invalid
            || matches!(judge, Judge::History(Checker::Order(_)) | Judge::Tests)
        {
            return Ok(());
        }

        let name = judge.name();
        if !self.has_tests() && !self.info.shares_ports() {
            refuse!(
                "--stop-on-invalid needs a workload that is checked during the run, and {name} is checked \
                 when the run is over; leave it out"
            );
        }
        // In a network namespace, the outer process has already printed this.
        if !is_inside() {
            eprintln!(
                "note: {name} is checked when the run is over, so only tests, logs and assertions can \
                 stop it"
            );
        }
        Ok(())
    }
}

fn choose_workload(
    options: &UserOptions,
    info: &SystemInfo,
) -> anyhow::Result<&'static WorkloadInfo> {
    let default = if options.test.is_empty() || info.is_built_in() {
        info.workload
    } else {
        TESTS_ONLY.name
    };
    let name = options.workload.as_deref().unwrap_or(default);
    let workloads = info.workloads();
    let chosen = *lookup::find(NameKind::Other("workload"), name, &workloads, |it| it.name)?;
    if let ObjectKind::Custom(object) = chosen.object {
        workload::custom::check(object)?;
    }
    if info.supports(chosen) {
        return Ok(chosen);
    }

    // The objects of built-in protocols are not meant for third-party systems.
    let is_offered = |workload: &&&WorkloadInfo| {
        let is_custom = matches!(workload.object, ObjectKind::Custom(_));
        let lacks_tests = workload.has_only_tests() && info.workload != workload.name;
        info.supports(workload) && !(is_custom && info.file().is_some()) && !lacks_tests
    };
    let offered = workloads.iter().filter(is_offered);
    let offered = List(offered.map(|workload| workload.name).collect());
    let (system, lacks) = (&info.name, info.why_unsupported(chosen));
    refuse!("{system} does not support the workload `{name}`{lacks}; it supports {offered}")
}

fn choose_nodes(options: &UserOptions, info: &SystemInfo) -> anyhow::Result<u8> {
    let nodes = options.nodes.unwrap_or(info.nodes);
    if info.is_remote() && nodes != info.nodes {
        let (name, addresses) = (&info.name, info.nodes);
        refuse!("{name} has addresses for {addresses} nodes; leave out --nodes {nodes}");
    }
    let hosts = info.manifest().map_or(0, |it| it.says.cluster.hosts.len());
    if (1..usize::from(nodes)).contains(&hosts) {
        let name = &info.name;
        refuse!(
            "{name} has `hosts` for {hosts} nodes; add more names, or leave out --nodes {nodes}"
        );
    }
    Ok(nodes)
}

fn with_defaults(
    options: &UserOptions,
    info: SystemInfo,
    workload: &WorkloadInfo,
    nodes: u8,
) -> Campaign {
    let options = options.clone();
    let defaults = workload.defaults;

    // The full path lets the run be repeated from any folder.
    let system = match info.file() {
        Some(file) => file.to_string_lossy().into_owned(),
        None => options.system.unwrap_or_default(),
    };
    let asks_for_all = options.faults == Some(FaultsArg::All);
    let faults = match options.faults {
        Some(FaultsArg::These(faults)) => faults,
        Some(FaultsArg::All) => List(all_faults(&info)),
        None => List(info.faults.clone()),
    };
    let typed_in = (!options.test.is_empty()).then(|| ".".into());
    let test_directory = options.test_directory.or(typed_in);
    let test_directory = test_directory.and_then(|folder| std::path::absolute(folder).ok());
    let default_clients = (2 * u16::from(nodes)).max(CLIENTS_MIN);

    Campaign {
        system,
        bug: options.bug,
        nodes,
        workload: workload.name.to_owned(),
        faults,
        schedule: options.schedule,
        draw: options.draw,
        all_faults: asks_for_all || options.all_faults.unwrap_or(false),
        beyond_contract: options.beyond_contract.unwrap_or(false),
        net: options.net.unwrap_or_default(),
        time: options.time.unwrap_or(Time(defaults.time)),
        seed: options
            .seed
            .unwrap_or_else(|| random_u64() % RANDOM_SEED_LIMIT),
        txn_keys: options.txn_keys.or(defaults.txns.map(|txns| txns.keys)),
        reads: options.reads.or(defaults.txns.map(|txns| txns.reads)),
        zipf: options.zipf,
        concurrency: options.concurrency.unwrap_or(default_clients),
        patience: options.patience.unwrap_or(DEFAULT_PATIENCE),
        rate: options.rate.unwrap_or(DEFAULT_RATE),
        pressure: Time::default(),
        sizes: Sizes::Small,
        keys: options.keys.unwrap_or(defaults.keys),
        ops_per_key: options.ops_per_key.unwrap_or(DEFAULT_OPS_PER_KEY),
        timeout: options.timeout.unwrap_or(DEFAULT_TIMEOUT),
        retry: options.retry.unwrap_or(false),
        election_timeout: options.election_timeout,
        heartbeat: options.heartbeat,
        disk_delay: options.disk_delay,
        disk_jitter: options.disk_jitter,
        trace: options.trace.unwrap_or(false),
        compact_after: options.compact_after,
        maintenance: false,
        set: options.set,
        level: options.level.or_else(|| default_level(&info, workload)),
        stop_on_invalid: options.stop_on_invalid.unwrap_or(false),
        check_timeout: options.check_timeout.unwrap_or(DEFAULT_CHECK_TIMEOUT),
        check_memory: options.check_memory.unwrap_or(DEFAULT_CHECK_MEMORY),
        test: options.test,
        test_directory,
        info,
        in_series: false,
        has_drawn_rate: false,
        has_drawn_faults: false,
        may_take_longer: options.time.is_none(),
        records_calls: false,
        has_private_mounts: false,
    }
}

/// A fault of the system's own hides a built-in one with the same name.
fn all_faults(info: &SystemInfo) -> Vec<FaultKind> {
    let own = info.own_faults();
    let mut built_in = FaultKind::ALL.to_vec();
    built_in.retain(|kind| own.iter().all(|it| it.name() != kind.name()));
    [built_in, own].concat()
}

/// Returns the isolation level for a workload, if the system promises less than the workload's own.
fn default_level(info: &SystemInfo, workload: &WorkloadInfo) -> Option<String> {
    if let Some(level) = info.manifest().and_then(|it| it.says.level.as_deref()) {
        return level_to_check(level, workload.judge);
    }

    // A system whose own workload has a weaker level promises no more for the others.
    match workload::named(info.workload)?.judge {
        Judge::History(Checker::Level(level)) if level != Level::StrictSerializable => {
            level_to_check(level.name(), workload.judge)
        }
        _ => None,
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

pub fn random_u64() -> u64 {
    std::hash::RandomState::new().build_hasher().finish()
}

#[cfg(test)]
pub mod tests {
    use super::*;

    use serde_json::{Value, json};
    use tribunal_nemesis::Role;
    use tribunal_nemesis::schedule::Schedule;

    use crate::report::files::{CAMPAIGN, SCHEDULE};

    /// The campaign with these fields of a file, or why it is refused.
    pub fn resolved(fields: Value) -> Result<Campaign, String> {
        let options = serde_json::from_value(fields).map_err(|error| error.to_string())?;
        Campaign::resolve(&options).map_err(|error| error.to_string())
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
