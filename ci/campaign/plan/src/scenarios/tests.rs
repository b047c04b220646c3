//! Scenarios follow from shape and contract. `tests/schedules.rs` tries them on generated systems.

use std::time::Duration;

use serde_json::{Value, json};
use tribunal_nemesis::schedule::{Schedule, ScheduledFault, TriggerEvent};
use tribunal_nemesis::{DiskCall, DiskError, FileAction};

use super::*;
use crate::Plan;
use crate::edges::ObservedStart;
use crate::testing::{planned, resolved};

const SECOND: Duration = Duration::from_secs(1);

const NODE: &str = "node = { command = ['true'], ports = [7000] }\n";
const SERVICES: &str = "
    service.app = { command = ['true'], ports = [7000], depends-on = ['db'] }
    service.db = { command = ['true'], ports = [7000], contract.stands.power-loss = 'all' }";

fn plan_of(lines: &str, mut fields: Value) -> Plan {
    let folder = tempfile::tempdir().unwrap();
    let head =
        "version = 1\nname = 'mine'\noperations = ['read', 'write']\nclient.command = ['true']";
    std::fs::write(
        folder.path().join("system.toml"),
        format!("{head}\n{lines}"),
    )
    .unwrap();
    (fields["system"], fields["seed"]) = (json!(folder.path()), json!(1));
    resolved(fields).unwrap()
}

/// The steps at a service whose first node leads, and writes a log and now and then a snapshot.
fn steps_of(layout: &Layout, attempt: &Attempt, turn: usize) -> Vec<Step> {
    let call = |action, files: &str| FileCall {
        action,
        files: files.to_owned(),
        is_rare: files != "log",
        is_frequent: files == "log",
    };
    let nodes = layout.services[attempt.service].nodes.clone();
    (attempt.script)(&mut Cast {
        layout,
        attempt,
        turn,
        leader: nodes[0],
        nodes,
        calls: vec![
            call(FileAction::Write, "snapshot.new"),
            call(FileAction::Rename, "snapshot"),
            call(FileAction::Write, "log"),
            call(FileAction::Sync, "log"),
        ],
        rng: stream(1, "test"),
    })
}

/// The faults of every script of a plan, if each step takes a second.
pub fn dry_runs(plan: &Plan) -> Vec<Schedule> {
    let layout = Layout::of(plan);
    let mut schedules = Vec::new();
    for (_, attempt) in plan_round(&layout, plan.seed, 0) {
        for turn in 0..2 {
            let faults = time_steps(
                steps_of(&layout, &attempt, turn),
                &layout.services[attempt.service],
            );
            for fault in &faults {
                assert!(plan.faults.kinds.0.contains(&fault.fault), "{fault:?}");
                fault.clone().checked(plan.system.nodes.into()).unwrap();
            }
            schedules.push(Schedule {
                faults,
                ..Schedule::default()
            });
        }
    }
    schedules
}

fn time_steps(steps: Vec<Step>, service: &ServiceLayout) -> Vec<ScheduledFault> {
    let mut faults: Vec<ScheduledFault> = Vec::new();
    let end = SECOND * steps.len() as u32;
    for (at, step) in (0..).map(|second| SECOND * second).zip(steps) {
        let (fault, lasts) = match step {
            Step::Inject(fault) | Step::Arm(fault) => (fault, SECOND / 2),
            Step::Hold(fault) => (fault, end - at),
            Step::HoldSuccessor(kind) => (take_away(kind, &service.nodes[1..2]), end - at),
            Step::Release(position) => {
                faults[position].lasts = at - faults[position].at;
                continue;
            }
            _ => continue,
        };
        faults.push(ScheduledFault { at, lasts, ..fault });
    }
    faults
}

fn obstacles(plan: &Plan) -> Vec<String> {
    let layout = Layout::of(plan);
    let describe = |it: &Scenario| Some(format!("{}: {}", it.name, (it.attempts)(&layout).err()?));
    SCRIPTED
        .iter()
        .filter(|it| it.name != LAST_JOBS)
        .filter_map(describe)
        .collect()
}

#[test]
fn a_scenario_that_is_not_tried_says_what_it_needs() {
    let of_raft = [
        "crash-at-call: --faults power-loss",
        "clock-jump: --faults clock",
    ];
    assert_eq!(obstacles(&planned("raft", 1)), of_raft);

    let limited = format!("{NODE}contract.stands = {{ kill = 'one', partition = 'one' }}");
    for (lines, fields, expected) in [
        (NODE, json!({ "nodes": 1 }), "failover: needs a cluster"),
        (
            NODE,
            json!({ "nodes": 2 }),
            "stale-node: needs more --nodes",
        ),
        (NODE, json!({ "faults": "kill" }), "stall: --faults pause"),
        (
            NODE,
            json!({ "test": ["true"] }),
            "stale-node: needs a --workload",
        ),
        (
            &limited,
            json!({}),
            "restart-all: needs a contract that allows it",
        ),
        (
            &limited,
            json!({}),
            "deposed-leader: needs a contract that allows it",
        ),
    ] {
        let found = obstacles(&plan_of(lines, fields));
        assert!(
            found.iter().any(|it| it == expected),
            "{expected}: {found:?}"
        );
    }
}

#[test]
fn the_seed_fixes_the_order_and_the_restart_comes_last() {
    let layout = Layout::of(&planned("raft", 1));
    let order = |seed| {
        Vec::from_iter(
            plan_round(&layout, seed, 0)
                .into_iter()
                .map(|(name, _)| name),
        )
    };
    assert_eq!(order(1), order(1));
    assert_ne!(order(1), order(2));
    assert_eq!(order(3).last(), Some(&"restart-all"));
}

#[test]
#[cfg(target_os = "linux")]
fn power_fails_by_default_only_where_stands_names_it() {
    let loses_power = |plan: &Plan, node| plan.kinds_for(node).contains(&FaultKind::PowerLoss);
    for (stands, expected) in [
        ("power-loss = 'one'", true),
        ("power-loss = 'none'", false),
        ("kill = 'all'", false),
    ] {
        let plan = plan_of(&format!("{NODE}contract.stands.{stands}"), json!({}));
        assert_eq!(loses_power(&plan, 1), expected, "{stands}");
    }

    let stack = plan_of(SERVICES, json!({}));
    assert_eq!([1, 2].map(|node| loses_power(&stack, node)), [false, true]);
}

#[test]
fn an_election_is_interrupted_only_with_its_line_and_within_the_contract() {
    let interrupts = |lines: &str| {
        let plan = plan_of(
            &format!("[node]\ncommand = ['true']\nports = [7000]\n{lines}"),
            json!({}),
        );
        let layout = Layout {
            has_switch: true,
            ..Layout::of(&plan)
        };
        let attempts = (failover::SCENARIO.attempts)(&layout).unwrap();
        let mut steps = attempts.iter().flat_map(|it| steps_of(&layout, it, 0));
        steps.any(|step| {
            matches!(
                step,
                Step::Hold(ScheduledFault {
                    after: Some(TriggerEvent::Log(_)),
                    ..
                })
            )
        })
    };

    let leads = r"log-means.leads = 'term (?<term>\d+)'";
    assert!(interrupts(leads));
    assert!(!interrupts(""));
    for limit in ["kill = 'minority'", "packet = 'none'"] {
        assert!(
            !interrupts(&format!("{leads}\n[contract]\nstands.{limit}")),
            "{limit}"
        );
    }
}

#[test]
fn only_an_edge_in_use_gets_faults() {
    let edges = |calls: &[(u8, u8)]| {
        let observed = ObservedStart {
            calls: calls.iter().copied().collect(),
            ..ObservedStart::default()
        };
        let layout = Layout::of(&plan_of(SERVICES, json!({})).with_observed(observed));
        Vec::from_iter(layout.edges.iter().map(|it| it.targets.to_string()))
    };
    assert_eq!(edges(&[(1, 2)]), ["app->db"]);
    assert_eq!(edges(&[]), ["n1"], "only the clients have a connection");
}

#[test]
fn a_store_crashes_at_the_rare_calls_that_it_has_made() {
    let plan = plan_of(NODE, json!({ "nodes": 1, "faults": "kill,power-loss" }));
    let faults = dry_runs(&plan).into_iter().flat_map(|it| it.faults);
    let aimed = Vec::from_iter(faults.filter_map(|it| Some((it.fault, it.after?, it.file?))));
    let expected = [
        (
            FaultKind::Kill,
            TriggerEvent::Write(1),
            "kind:snapshot.new".to_owned(),
        ),
        (
            FaultKind::PowerLoss,
            TriggerEvent::Rename(1),
            "kind:snapshot".to_owned(),
        ),
    ];
    assert_eq!(aimed, expected);
}

#[test]
fn a_lone_store_loses_power_after_a_failed_write_and_after_a_failed_sync() {
    let failed_calls = |nodes: u8, faults: &str| {
        let plan = plan_of(NODE, json!({ "nodes": nodes, "faults": faults }));
        let mut calls = Vec::new();
        for schedule in dry_runs(&plan) {
            if let [error, crash] = &schedule.faults[..]
                && error.fault == FaultKind::DiskError
            {
                assert_eq!(crash.fault, FaultKind::PowerLoss);
                assert_eq!(schedule.find_overlap(nodes), None);
                calls.extend(error.call.zip(error.error));
            }
        }
        calls
    };

    let both = "disk-error,power-loss";
    let expected = [
        (DiskCall::Write, DiskError::EioOnce),
        (DiskCall::Sync, DiskError::Eio),
    ];
    assert_eq!(failed_calls(1, both), expected);
    assert_eq!(failed_calls(3, both), []);
    assert_eq!(failed_calls(1, "power-loss"), []);
}

#[test]
fn flags_that_shape_faults_and_a_short_time_leave_only_random_ones() {
    for (fields, expected) in [
        (json!({}), None),
        (json!({ "faults": "kill,loss", "time": "10s" }), None),
        (json!({ "targets": "one" }), Some(OnlyRandom::ShapedFaults)),
        (json!({ "faults": "loss" }), Some(OnlyRandom::OtherKinds)),
        (json!({ "time": "9s" }), Some(OnlyRandom::ShortTime)),
    ] {
        assert_eq!(plan_of(NODE, fields).faults.only_random, expected);
    }
}

#[test]
fn a_setting_does_not_excuse_a_manifest_from_serving_without_a_minority() {
    let lines = "node = { command = ['sleep', '{set:size}'], ports = [7000] }
        settings.size = '1'
        contract.serves-without = 'minority'";
    let plan = plan_of(lines, json!({ "set": ["size=2"] }));
    assert!(plan.load_schedule().unwrap().last.is_some());
}

#[test]
fn a_failover_needs_a_new_write_that_another_node_has_acknowledged() {
    let mut seen = Observations::default();
    seen.on_invocation(2, true);
    seen.restart(SECOND);
    assert!(seen.has_reached(Goal::OpenWrite(Some(2)), &[]));
    assert!(!seen.has_reached(Goal::OpenWrite(Some(1)), &[]));
    seen.on_completion(2, true, Duration::ZERO, Some(2));

    // A read, a failure, and a write that was redirected to the old leader.
    for (is_write, acknowledged_by) in [(false, Some(2)), (true, None), (true, Some(1))] {
        seen.on_invocation(2, is_write);
        seen.on_completion(2, is_write, SECOND, acknowledged_by);
    }
    assert!(!seen.has_reached(Goal::Writes(1), &[1]));
    assert!(!seen.has_reached(Goal::RequestsAt(1, 1), &[1]));

    seen.on_invocation(1, true);
    seen.on_completion(1, true, SECOND, Some(3));
    assert!(seen.has_reached(Goal::Writes(1), &[1]));
    assert!(seen.has_reached(Goal::RequestsAt(1, 1), &[1]));
}

#[test]
fn requests_that_do_not_wait_for_a_dependency_do_not_end_its_stall() {
    let mut seen = Observations::default();
    seen.on_invocation(1, true);
    seen.restart(SECOND);

    seen.on_invocation(1, false);
    seen.on_completion(1, false, SECOND, Some(1));
    assert!(!seen.has_reached(Goal::OpenRequestsEnd, &[]));

    seen.on_completion(1, true, Duration::ZERO, None);
    assert!(seen.has_reached(Goal::OpenRequestsEnd, &[]));
}

#[test]
fn recovery_only_needs_no_command_in_the_manifest() {
    let lines = format!("{NODE}test.recovery-only = true");
    assert!(!plan_of(&lines, json!({})).load.has_tests);

    let tests = plan_of(&lines, json!({ "test": ["true"] })).find_tests();
    assert!(tests.unwrap().unwrap().shows_recovery_only);
}

#[test]
fn the_last_jobs_meet_a_fault_of_the_worker() {
    let background = ["beat", "worker"]
        .map(|name| format!("service.{name} = {{ command = ['true'], depends-on = ['db'] }}"));
    let plan = plan_of(&format!("{SERVICES}\n{}", background.join("\n")), json!({}));
    let layout = Layout {
        has_jobs: true,
        ..Layout::of(&plan)
    };

    let (scenario, attempt) = plan_round(&layout, 1, 0).pop().unwrap();
    assert_eq!(
        (scenario, &*layout.services[attempt.service].name),
        (LAST_JOBS, "worker")
    );
}
