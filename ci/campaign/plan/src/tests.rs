use std::time::Duration;

mod schedules;

use serde_json::{Value, json};
use tribunal_nemesis::Role;
use tribunal_report::files::{CAMPAIGN, SCHEDULE};

use super::*;
use crate::testing::{drawn, planned, resolved};

#[test]
fn a_campaign_is_read_back_as_it_was_written() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("campaign.toml");
    for fields in [
        json!({ "system": "raft", "targets": "kill:leader", "deadline": "3s" }),
        json!({ "system": "raft", "faults": "all", "net": "proxy", "set": ["pre-vote=0"] }),
        json!({ "system": "mvcc", "faults": "none", "zipf": true, "rate": 0.5 }),
    ] {
        let mut written = resolved(fields).unwrap();
        std::fs::write(&path, written.to_toml(folder.path()).unwrap()).unwrap();
        written.faults.asks_for_pace = written.is_paced();
        written.faults.schedule_file = Some(folder.path().join("schedule.json"));
        // The written file fixes the time, and names its faults.
        written.time.can_grow = false;
        written.faults.is_default = false;
        let read = Plan::resolve(&UserOptions::read(&path).unwrap());
        assert_eq!(read.unwrap(), written);
    }
}

#[test]
fn a_schedule_longer_than_the_load_is_refused() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let schedule = planned("raft", 5).load_schedule().unwrap();
    std::fs::write(file.path(), schedule.to_json()).unwrap();
    let fields = json!({ "system": "raft", "time": "2s", "schedule": file.path() });
    let short = resolved(fields).unwrap();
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
fn a_fault_on_a_role_is_drawn_only_if_the_system_has_that_role() {
    for system in ["raft", "paxos", "zab"] {
        let options = planned(system, 5).schedule_options();
        assert_eq!(options.roles, [Role::Leader], "{system}");
    }
    for system in ["heartbeat", "observer", "accrual"] {
        let options = planned(system, 5).schedule_options();
        assert_eq!(options.roles, [], "{system}");
    }
    let drawn = |system: &str| -> bool {
        let mut schedules = (0..20).map(|seed| planned(system, seed).load_schedule().unwrap());
        schedules.any(|schedule| schedule.to_json().contains("leader"))
    };
    assert!(drawn("raft") && !drawn("heartbeat"));
}

#[test]
fn a_role_that_the_system_lacks_is_refused_up_front() {
    let aimed = |system: &str, at: &str| drawn(json!({ "system": system, "targets": at })).err();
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
fn random_faults_wait_for_a_slow_system_unless_the_user_sets_a_pace() {
    // Returns whether the faults wait, and how much longer they are.
    let paced = |system: &str, start: u64, mut fields: Value| {
        (fields["system"], fields["seed"]) = (system.into(), 5.into());
        let usual = resolved(fields).unwrap();
        let plan = usual.with_observed(crate::edges::ObservedStart {
            times: [(system.to_owned(), Duration::from_millis(start))].into(),
            ..Default::default()
        });
        let [before, after] =
            [&usual, &plan].map(|it| it.load_schedule().unwrap().end().as_millis());
        (plan.has_slow_pace(), after / before)
    };
    assert_eq!(paced("etcd", 1_000, json!({})), (false, 1));
    assert_eq!(paced("etcd", 1_600, json!({})), (true, 1));
    assert_eq!(paced("etcd", 4_100, json!({})), (true, 2));
    assert_eq!(paced("etcd", 60_000, json!({})), (true, 4));
    assert_eq!(paced("raft", 4_100, json!({})), (false, 1));
    let time = json!({ "time": "25s" });
    assert_eq!(paced("etcd", 4_100, time), (true, 1));
    let pace = json!({ "fault-interval": "3s" });
    assert_eq!(paced("etcd", 4_100, pace), (false, 1));
}

#[test]
fn a_level_is_for_transactions() {
    let judged = |system: &str, workload: &str, level: &str| {
        let plan = resolved(json!({ "system": system, "workload": workload, "level": level }));
        plan.map(|plan| plan.checks.judge.name())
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
        assert_eq!(promised.unwrap().checks.judge.name(), expected, "{system}");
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
        let plan = resolved(json!({ "system": folder.path(), "level": asked }));
        plan.map(|plan| plan.checks.judge.name())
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
        // Proxies see no packets, on any host.
        let fields = json!({ "system": "raft", "nodes": nodes, "faults": asked, "net": "proxy" });
        drawn(fields).map(|(plan, _)| plan.faults.kinds.to_string())
    };
    // The host decides about faults on disks.
    let usual = |nodes| {
        faults(nodes, None)
            .unwrap()
            .replace("power-loss,slow-disk,", "")
    };
    assert_eq!(usual(3), "kill,pause,partition,held-links,crash-at");
    assert_eq!(usual(1), "kill,pause,crash-at");
    assert!(faults(1, Some("kill,partition")).is_err());
    // The kinds after these depend on the host.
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
    // A short time has no room for all kinds, so some are left out.
    let lacks_some = |seed: u64| {
        let fields = json!({ "system": "raft", "faults": "all", "time": "1s", "seed": seed, "net": "proxy" });
        let (plan, schedule) = drawn(fields).unwrap();
        schedule.kinds().len() < plan.faults.kinds.0.len()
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

#[test]
fn an_option_for_other_faults_is_refused_with_advice() {
    let prefix = |faults: &str, (option, value): (&str, &str)| {
        resolved(json!({ "system": "raft", "faults": faults, option: value }))
    };
    let target = ("targets", "pause:leader");
    let error = prefix("kill,partition", target).unwrap_err();
    let hint = "try --faults kill,partition,pause";
    assert!(error.contains(hint), "{error}");
    assert!(prefix("kill,pause", target).is_ok());
    let any = ("targets", "leader");
    assert!(prefix("partition", any).is_err());
    assert!(prefix("pause", any).is_ok());
    let cuts = ("cuts", "hold");
    assert!(prefix("kill", cuts).is_err());
    assert!(prefix("kill,partition", cuts).is_ok());
    let pace = ("quiet", "1s");
    assert!(prefix("none", pace).is_err());
}

#[test]
fn faults_that_need_special_support_are_not_defaults() {
    let usual = planned("mvcc", 5).faults.kinds;
    assert_eq!(usual.to_string(), "kill,pause,partition,held-links");
    assert!(usual.0.iter().all(|kind| kind.info().needs.is_none()));
}

#[test]
fn spans_that_no_node_takes_are_refused() {
    let refused = |election: &str, heartbeat: &str| {
        let fields =
            json!({ "system": "raft", "election-timeout": election, "heartbeat": heartbeat });
        resolved(fields).err()
    };
    assert!(refused("1ms", "10s").unwrap().contains("--heartbeat 10s"));
    assert!(refused("50ms", "50ms").is_some());
    assert!(refused("50ms", "0s").is_some());
    assert!(refused("50ms", "1500us").unwrap().contains("milliseconds"));
    assert_eq!(refused("51ms", "50ms"), None);
}

#[test]
fn too_few_nodes_for_a_fault_are_refused_with_the_faults_that_fit() {
    let mut alone = planned("mvcc", 5);
    alone.system.nodes = 1;
    let error = format!("{:#}", alone.load_schedule().unwrap_err());
    assert!(
        error.ends_with("try more nodes, or --faults kill,pause"),
        "{error}"
    );
}
