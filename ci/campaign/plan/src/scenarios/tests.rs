//! Tests that scenarios follow from a system's shape and contract. `tests/schedules.rs` tries them
//! on generated systems.

use proptest::prelude::{Strategy, prop_assert_eq, proptest};
use proptest::sample::subsequence;
use serde_json::{Value, json};
use tribunal_adapter::node_names::with_names;
use tribunal_nemesis::schedule::{Schedule, TriggerEvent, stream};
use tribunal_nemesis::{DiskCall, DiskError, FaultKind, FileAction};
use tribunal_scripts::names::NodeChoice;
use tribunal_scripts::outline::{Outline, WrongStep};
use tribunal_scripts::scenarios::*;
use tribunal_scripts::{Playlist, Script, Step};

use super::*;
use crate::Plan;
use crate::UserOptions;
use crate::edges::ObservedStart;
use crate::testing::{planned, resolved};

const HEAD: &str =
    "version = 1\nname = 'mine'\noperations = ['read', 'write']\nclient.command = ['true']";
const NODE: &str = "node = { command = ['true'], ports = [7000] }\n";
const SERVICES: &str = "
    service.app = { command = ['true'], ports = [7000], depends-on = ['db'] }
    service.db = { command = ['true'], ports = [7000], contract.stands.power-loss = 'all' }";

impl Plan {
    fn check_steps(&self, steps: &[Step]) -> Result<Outline, WrongStep> {
        self.check_script(&Script::generated("test", steps.to_vec()))
    }
}

fn plan_of(lines: &str, mut fields: Value) -> Plan {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(
        folder.path().join("system.toml"),
        format!("{HEAD}\n{lines}"),
    )
    .unwrap();
    (fields["system"], fields["seed"]) = (json!(folder.path()), json!(1));
    resolved(fields).unwrap()
}

/// Returns the steps of an attempt at a service that writes a log, and now and then a snapshot.
fn steps_of(layout: &Layout, attempt: &Attempt, turn: usize) -> Vec<Step> {
    let call = |action, files: &str| FileCall {
        action,
        files: files.to_owned(),
        is_rare: files != "log",
        is_frequent: files == "log",
    };
    let writer = ScriptWriter {
        layout,
        attempt,
        turn,
        has_leader: layout.services[attempt.service].leader.is_some(),
        steps: Vec::new(),
        longest_failover: None,
        calls: vec![
            call(FileAction::Write, "snapshot.new"),
            call(FileAction::Rename, "snapshot"),
            call(FileAction::Write, "log"),
            call(FileAction::Sync, "log"),
        ],
        rng: stream(turn as u64 + 1, "test"),
    };
    writer.write()
}

/// Returns the faults of every script of a plan. Each is checked as if it were read from the run's
/// file.
pub fn dry_runs(plan: &Plan) -> Vec<Schedule> {
    let layout = plan.layout();
    let mut schedules = Vec::new();
    for PlannedAttempt { attempt, .. } in plan_pass(&layout, plan.seed, 0) {
        // A store with a single node may spend its first turn waiting for a rare call.
        let first =
            usize::from(attempt.evidence == Some(Evidence::RareCall) && plan.system.nodes == 1);
        for turn in first..first + 2 {
            let steps = steps_of(&layout, &attempt, turn);
            for step in &steps {
                assert_eq!(step.to_string().parse().as_ref(), Ok(step));
            }
            let outline = plan.check_steps(&steps).unwrap_or_else(|wrong| {
                let lines = Vec::from_iter(steps.iter().map(Step::to_string));
                panic!("{wrong:?} in {lines:#?}")
            });
            let faults = outline.faults.into_iter().map(|(_, it)| it).collect();
            schedules.push(Schedule {
                faults,
                ..Schedule::default()
            });
        }
    }
    schedules
}

fn obstacles(plan: &Plan) -> Vec<String> {
    let layout = plan.layout();
    let describe = |it: &Scenario| Some(format!("{}: {}", it.name, (it.attempts)(&layout).err()?));
    SCRIPTED
        .iter()
        .filter(|it| (it.is_listed)(&layout))
        .filter_map(describe)
        .collect()
}

#[test]
fn a_scenario_that_is_not_tried_says_what_it_needs() {
    let of_cluster = [
        "crash-at-call: --faults power-loss",
        "clock-jump: --faults clock",
    ];
    assert_eq!(obstacles(&planned("mvcc", 1)), of_cluster);

    let limited = format!("{NODE}contract.stands = {{ kill = 'one', partition = 'one' }}");
    for (lines, fields, expected) in [
        (NODE, json!({ "nodes": 1 }), "failover: needs a cluster"),
        (NODE, json!({ "nodes": 1 }), "walk: needs more --nodes"),
        (
            NODE,
            json!({ "faults": "clock" }),
            "walk: --faults partition",
        ),
        (NODE, json!({ "faults": "kill" }), "stall: --faults pause"),
        (
            &limited,
            json!({}),
            "restart-all: needs a contract that allows it",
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
    let layout = planned("raft", 1).layout();
    let order = |seed| {
        Vec::from_iter(
            plan_pass(&layout, seed, 0)
                .into_iter()
                .map(|it| it.scenario.name),
        )
    };
    assert_eq!(order(1), order(1));
    assert_ne!(order(1), order(2));
    assert_eq!(order(3).last(), Some(&"restart-all"));
}

#[test]
#[cfg(target_os = "linux")]
fn power_fails_by_default_only_if_the_contract_names_power_loss() {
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
            ..plan.layout()
        };
        let attempts = plan_pass(&layout, 1, 0);
        let scripts = attempts
            .iter()
            .map(|it| Script::generated("any", steps_of(&layout, &it.attempt, 0)));
        let recorded = plan.with_playlist(Playlist::new(scripts.collect()), None);
        let mut faults = recorded.load_schedule().unwrap().faults.into_iter();
        faults.any(|it| matches!(it.after, Some(TriggerEvent::Log(_))))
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
        let layout = plan_of(SERVICES, json!({}))
            .with_observed(observed)
            .layout();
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
fn recovery_only_needs_no_command_in_the_manifest() {
    let lines = format!("{NODE}test.recovery-only = true");
    assert!(!plan_of(&lines, json!({})).load.has_tests);

    let tests = plan_of(&lines, json!({ "test": ["true"] })).find_tests();
    assert!(tests.unwrap().unwrap().shows_recovery_only);
}

/// Returns the error for a campaign file with these keys, whose steps begin in line 5.
fn refusal_of(keys: &str, steps: &[&str]) -> String {
    let folder = tempfile::tempdir().unwrap();
    let manifest = format!("{HEAD}\n{NODE}contract.stands.kill = 'minority'");
    std::fs::write(folder.path().join("system.toml"), manifest).unwrap();
    let file = folder.path().join("mine.toml");
    let text = format!("system = './'\n{keys}\n[[scenario]]\nsteps = {steps:#?}\nname = 'mine'");
    std::fs::write(&file, text).unwrap();

    let checked = UserOptions::read(&file).and_then(|it| Plan::resolve(&it)?.load_schedule());
    checked.err().map(|it| it.to_string()).unwrap_or_default()
}

#[test]
fn a_wrong_step_gets_its_line_and_the_contract_applies() {
    let two_down = ["a = any", "kill a", "b = any", "pause b"];
    for (keys, steps, line, remedy) in [
        ("", &["kill n1", "kil n2"][..], 6, "did you mean kill"),
        ("", &["sleep 1s", "kill leader"], 6, "`leader` probe"),
        ("", &two_down, 8, "--beyond-contract"),
        ("", &["pause n1", "await survivors"], 6, "serves-without"),
        ("", &[], 4, "expected a step"),
        ("faults = ['kill']", &["pause n1"], 5, "add pause"),
        ("targets = 'one'", &["pause n1"], 3, "remove"),
    ] {
        let error = refusal_of(keys, steps);
        assert!(error.contains(&format!("mine.toml:{line}:")), "{error}");
        assert!(error.contains(remedy), "{error}");
    }

    assert_eq!(refusal_of("beyond-contract = true", &two_down), "");
    assert_eq!(
        refusal_of("", &["kill n1 --after write", "heal", "kill n2"]),
        ""
    );
}

#[test]
fn a_limit_by_itself_counts_only_the_nodes_that_lose_their_memory() {
    let by_itself = "contract.stands = { kill.by-itself = 'one', power-loss.by-itself = 'one' }";
    let next_to_others = ["pause n1", "partition n2", "kill n3"];
    assert!(refusal_of("", &next_to_others).contains("only a minority"));
    assert!(refusal_of("", &next_to_others).contains("by-itself"));
    assert_eq!(refusal_of(by_itself, &next_to_others), "");

    for second in ["kill n2", "power-loss n2"] {
        let error = refusal_of(by_itself, &["kill n1", second]);
        assert!(error.contains("on only one node"), "{error}");
    }
}

const LED_NODE: &str = "node = { command = ['true'], ports = [7000], leader.tcp = 7000 }
    contract.serves-without = 'minority'";

/// Returns the steps of many rounds of each walk. They are checked as if they were read from the
/// run's file.
fn walks_of(plan: &Plan) -> Vec<Vec<Step>> {
    let layout = plan.layout();
    let mut attempts = plan_pass(&layout, 1, 0);
    attempts.retain(|it| it.scenario.name == WALK);
    assert!(!attempts.is_empty());

    let mut rounds = Vec::new();
    with_names(plan.system.names(), || {
        for planned in &attempts {
            for steps in (0..24).map(|turn| steps_of(&layout, &planned.attempt, turn)) {
                let refusal = plan.check_steps(&steps).err();
                assert!(refusal.is_none(), "{refusal:?} in {}", text_of(&steps));
                rounds.push(steps);
            }
        }
    });
    rounds
}

fn text_of(steps: &[Step]) -> String {
    Vec::from_iter(steps.iter().map(Step::to_string)).join("; ")
}

/// Returns, for each wait of these rounds, the kinds of the faults that are in place.
fn faults_at_waits(rounds: &[Vec<Step>]) -> Vec<Vec<FaultKind>> {
    let mut all = Vec::new();
    for steps in rounds {
        let mut held = Vec::new();
        for step in steps {
            match step {
                Step::Fault(fault) => held.push(fault),
                Step::Heal(filter) => held.retain(|it| !filter.selects(it)),
                Step::Await(_) | Step::Sleep(_) => {
                    all.push(held.iter().map(|it| it.kind()).collect())
                }
                _ => {}
            }
        }
    }
    all
}

#[test]
fn a_walk_has_no_heal_between_its_cuts_and_restarts_the_node_that_both_spare() {
    let mut rounds = walks_of(&plan_of(LED_NODE, json!({})));
    rounds.retain(|steps| text_of(steps).contains("cut1"));
    for kinds in faults_at_waits(&rounds) {
        let is_absence =
            |kind: &&FaultKind| matches!(kind, FaultKind::Partition | FaultKind::Pause);
        assert_eq!(kinds.iter().filter(is_absence).count(), 1, "{kinds:?}");
    }

    let text = text_of(&rounds.concat());
    assert!(
        text.contains("pivot3 = any except cut2,cut3; kill pivot3"),
        "{text}"
    );
}

#[test]
fn a_restart_takes_the_place_of_a_cut_if_the_contract_has_no_room_for_both() {
    let plan = plan_of(
        &format!("{LED_NODE}\ncontract.stands.kill = 'one'"),
        json!({}),
    );
    let text = text_of(&walks_of(&plan).concat());
    assert!(
        text.contains("kill cut") && !text.contains("pivot"),
        "{text}"
    );
}

#[test]
fn contention_is_refused_for_a_workload_without_such_keys() {
    let steps = [generated_step("load contention 10ms")];
    let plan = resolved(json!({ "system": "etcd", "workload": "watch" })).unwrap();
    let why = plan.check_steps(&steps).unwrap_err().why;
    assert!(why.contains("watch has no keys to contend for"), "{why}");
    assert!(planned("etcd", 1).check_steps(&steps).is_ok());
}

#[test]
fn a_short_file_has_the_same_plan_without_its_defaults() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("short.toml");
    let scenario = json!([{ "name": "it's", "rounds": 8, "steps": ["kill leader --after sync"] }]);
    let fields = json!({ "system": "raft", "seed": 1, "rate": 9, "repeat": 2, "failed": "7 of 36", "scenario": scenario });
    let mut plan = resolved(fields).unwrap();

    let text = plan.to_short_toml(folder.path()).unwrap();
    assert!(!text.contains("timeout"), "{text}");
    std::fs::write(&file, text).unwrap();
    plan.faults.scenario_file = Some(file.clone());
    assert_eq!(Plan::read_recorded(&file).unwrap(), plan);
}

#[test]
fn the_limits_of_a_file_replace_those_of_the_manifest_and_are_saved() {
    let folder = tempfile::tempdir().unwrap();
    let plan = resolved(json!({ "system": "etcd", "limits": { "start": "6m" } })).unwrap();
    let file = folder.path().join("campaign.toml");
    std::fs::write(&file, plan.to_toml(folder.path()).unwrap()).unwrap();

    let saved = crate::system::SystemPlan::resolve(&UserOptions::read(&file).unwrap()).unwrap();
    let start = saved.info.client_service().unwrap().limits.start;
    assert_eq!(start.map(|it| it.0.as_secs()), Some(360));

    let built_in = resolved(json!({ "system": "raft", "limits": { "start": "6m" } }));
    assert!(built_in.unwrap_err().to_string().contains("built in"));
}

#[test]
fn crash_and_failover_come_first_and_no_scenario_has_two_turns_before_each_has_one() {
    // Without a probe, several scenarios have a turn for each node.
    let layout = plan_of(NODE, json!({})).layout();
    for seed in 0..20 {
        let mut turns = Vec::new();
        for planned in plan_pass(&layout, seed, 0) {
            turns
                .extend((planned.first_turn..planned.attempt.turns).map(|_| planned.scenario.name));
        }

        turns[..2].sort_unstable();
        turns[2..4].sort_unstable();
        assert_eq!(
            turns[..5].join(" "),
            "crash failover connections stall walk"
        );
        assert_eq!(turns.iter().filter(|it| **it == "failover").count(), 13);
    }
}

/// Returns the faults of each scenario of a queue, with their targets. Services are identified by
/// their positions among `names`, and all but the first work in the background.
fn faults_of_queue(names: &[&str], has_edges: bool) -> Vec<String> {
    let queue = names[0];
    let mut manifest = HEAD.replace("'read', 'write'", "'submit', 'runs'");
    manifest += &format!(
        "\nclient.services = ['{queue}']\nservice.{queue} = {{ command = ['true'], ports = [7000] }}"
    );
    for name in &names[1..] {
        manifest +=
            &format!("\nservice.{name} = {{ command = ['true'], depends-on = ['{queue}'] }}");
    }
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("system.toml"), manifest).unwrap();

    let callers = if has_edges { names.len() as u8 } else { 0 };
    let observed = ObservedStart {
        calls: (2..=callers).map(|node| (node, 1)).collect(),
        ..ObservedStart::default()
    };
    let plan = resolved(json!({ "system": folder.path(), "seed": 1 }))
        .unwrap()
        .with_observed(observed);
    let layout = plan.layout();

    let mut faults = Vec::new();
    for PlannedAttempt {
        scenario, attempt, ..
    } in plan_pass(&layout, 1, 0)
    {
        with_names(plan.system.names(), || {
            let outline = plan.check_steps(&steps_of(&layout, &attempt, 0)).unwrap();
            for (_, fault) in outline.faults {
                let mut targets = fault.targets.to_string();
                for (position, name) in names.iter().enumerate() {
                    targets = targets.replace(name, &position.to_string());
                }
                faults.push(format!("{}: {} {targets}", scenario.name, fault.fault));
            }
        });
    }
    faults.sort();
    faults
}

const SERVICE_NAMES: [&str; 8] = [
    "worker", "celery", "beat", "sidekiq", "init", "migrate", "consumer", "zeta",
];

proptest! {
    #[test]
    fn services_with_other_names_get_the_same_scenarios(
        names in subsequence(&SERVICE_NAMES[..], 2..=4).prop_shuffle(),
        has_edges: bool,
    ) {
        let plain = &["aaa", "bbb", "ccc", "ddd"][..names.len()];
        let faults = faults_of_queue(&names, has_edges);
        prop_assert_eq!(&faults, &faults_of_queue(plain, has_edges));

        let last = faults.iter().filter(|it| it.starts_with(LAST_JOBS));
        prop_assert_eq!(last.count(), names.len() - 1);
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_walk_keeps_to_every_contract_and_never_needs_a_wait() {
        let contracts = [
            "",
            "kill = 'one'",
            "kill.by-itself = 'one', power-loss.by-itself = 'minority'",
            "partition = 'one', pause = 'minority', power-loss = 'all'",
            "partition.by-itself = 'minority', kill = 'none'",
            "partition = 'none', pause = 'none'",
        ];
        let mut plans = vec![plan_of(SERVICES, json!({})), planned("patroni", 1)];
        for (stands, nodes) in contracts.into_iter().zip([5, 3, 5, 4, 5, 2]) {
            for node in [NODE, LED_NODE] {
                let lines = format!("{node}\ncontract.stands = {{ {stands} }}");
                plans.push(plan_of(&lines, json!({ "nodes": nodes })));
            }
        }

        for steps in plans.iter().flat_map(walks_of) {
            assert!(steps.iter().any(Step::is_action));
            for step in &steps {
                let can_stall = match step {
                    Step::Await(wait) => !wait.is_optional || wait.within.is_none(),
                    Step::Name(naming) => naming.choice == NodeChoice::Leader && !naming.or_any,
                    Step::Fault(fault) if fault.kind() == FaultKind::HELD_LINKS => false,
                    Step::Fault(fault) => fault.within.is_none() || !fault.is_held(),
                    _ => false,
                };
                assert!(!can_stall, "{step} in {}", text_of(&steps));
            }
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_walk_holds_links_and_contends_only_where_the_user_and_the_system_allow_it() {
        let delays_harm = format!("{NODE}contract.stands.packet = 'none'");
        for (lines, fields, expected) in [
            (NODE, json!({}), (true, true)),
            (SERVICES, json!({}), (true, true)),
            (&delays_harm, json!({}), (false, true)),
            (NODE, json!({ "faults": "kill,partition" }), (false, true)),
            (NODE, json!({ "rate": 50 }), (true, false)),
            (NODE, json!({ "test": ["true"] }), (true, false)),
        ] {
            let text = text_of(&walks_of(&plan_of(lines, fields.clone())).concat());
            let found = (text.contains("held-links"), text.contains("contention"));
            assert_eq!(found, expected, "{lines} {fields}");
        }
    }
}
