//! Tests the loop of rounds on a paused clock, with the real player, clients and rule for recovery.

mod fake_store;

use proptest::prelude::*;
use proptest::sample::select;
use serde_json::json;
use tribunal_cluster::workers::{LoadPace, Workers};
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{FaultKind, Node};
use tribunal_plan::testing::resolved;
use tribunal_record::live_check::Severity;
use tribunal_scripts::timed::split_evenly;

use self::fake_store::{FakeStage, FakeStore, Flaw};
use super::*;
use crate::recovery;
use crate::scenarios::listed::ListedScripts;
use crate::scenarios::timed::TimedScripts;
use crate::testing::fake_run_of;

const SECOND: Duration = Duration::from_secs(1);

/// The limit for recovery. A restart has this much time anyway.
const LIMIT_SECONDS: u32 = 15;

/// The first key that the load leaves to others. It is written once, just before the first round.
const IDLE_KEY: i64 = 7;

/// The ways to ask for two kills of one node.
#[derive(Clone, Copy)]
enum Source<'a> {
    Scenario,
    /// A scenario with `--time`.
    LimitedScenario,
    Script(&'a str),
    /// A schedule whose kills are this many seconds further apart than the limit.
    Schedule(u32),
}

fn plan_of(source: Source<'_>, victim: Node) -> Plan {
    let mut options = json!({
        "system": "etcd",
        "nodes": 3,
        "seed": 1,
        "sizes": "small",
        "deadline": format!("{LIMIT_SECONDS}s"),
    });
    match source {
        Source::Script(name) => {
            let steps = ["sleep 2s", &format!("kill n{victim} --for 1s")];
            options["scenario"] = json!([{ "name": name, "rounds": 2, "steps": steps }]);
        }
        Source::LimitedScenario => options["time"] = json!("1m"),
        Source::Scenario | Source::Schedule(_) => {}
    }
    resolved(options).unwrap()
}

/// Returns the course of the load, and the number of its restarts.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn play(source: Source<'_>, victim: Node, flaw: Flaw) -> (Course, usize) {
    let (plan, store) = (plan_of(source, victim), FakeStore::new(flaw));
    let nodes = Arc::clone(&store);
    let (run, _folder) = fake_run_of(
        &plan,
        Arc::new(move |node, request, _| nodes.respond(node, request)),
    );
    let run = Arc::new(run);

    let mut course = Course::default();
    let mut rounds = RoundLoop::new(&plan, &run, &*store, &mut course);
    write_idle_key(&run).await;

    let pace = LoadPace {
        seed: 1,
        rate: 20.0,
        patience: SECOND,
    };
    let _workers = Workers::spawn(&run, &Vec::from_iter(0..6), pace);
    let _watch = recovery::spawn_watch(&run, plan.deadlines);
    let stage = &mut FakeStage {
        store: Arc::clone(&store),
        run: Arc::clone(&run),
        kills: Vec::new(),
        round_began: Instant::now(),
    };

    let ended = match (source, &plan.faults.playlist) {
        (_, Some(list)) => {
            rounds
                .run(stage, &mut ListedScripts::new(list, &plan, &run))
                .await
        }
        (Source::Schedule(more), _) => {
            let faults = kills(victim, [2, 3 + LIMIT_SECONDS + more]);
            rounds
                .run(
                    stage,
                    &mut TimedScripts::as_written(&faults, plan.recovery_limit()),
                )
                .await
        }
        _ => {
            let faults = kills(victim, [2, 5]);
            let parts = split_evenly(&faults, Duration::ZERO);
            rounds
                .run(stage, &mut TimedScripts::in_parts(&faults, parts))
                .await
        }
    };
    ended.unwrap();
    (course, store.restarts())
}

fn kills(victim: Node, seconds: [u32; 2]) -> [ScheduledFault; 2] {
    seconds.map(|at| {
        ScheduledFault::new(
            FaultKind::Kill,
            at * SECOND,
            SECOND,
            Targets::Nodes(vec![victim]),
        )
    })
}

async fn write_idle_key(run: &RunState) {
    let [write, _] = run.workload().write_to_fresh_key().unwrap();
    assert_eq!(write.key, IDLE_KEY.into());
    let (process, mut client) = run.client(0);
    run.perform(process, &mut *client, &write).await.unwrap();
}

fn names() -> impl Strategy<Value = String> {
    let ours = select(&["last-jobs", "random", "minority-down", "restart-all"][..]);
    prop_oneof![3 => ours.prop_map(str::to_owned), 1 => "[a-z]{1,9}"]
}

#[test]
fn a_wrong_key_is_seen_before_a_restart_cures_it_and_a_loss_ends_a_run_without_a_time() {
    for (source, severity, expected_restarts) in [
        (Source::Scenario, Severity::Worse, 1),
        (Source::Schedule(9), Severity::Worse, 1),
        (Source::Scenario, Severity::StaleReads, 2),
        (Source::Scenario, Severity::Unclear, 2),
        (Source::LimitedScenario, Severity::Worse, 2),
        (Source::Script("mine"), Severity::StaleReads, 1),
    ] {
        let (course, restarts) = play(
            source,
            2,
            Flaw::WrongKey {
                key: IDLE_KEY,
                severity,
            },
        );
        assert!(course.violation_seen.is_some());
        assert_eq!(
            (restarts, course.has_failed_round),
            (expected_restarts, expected_restarts == 1)
        );
    }
}

mod core_sweeps {
    use super::*;

    proptest! {
        // Each case has three loads.
        #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 4))]

        #[test]
        #[ignore = "a sweep: run by .ci/run"]
        fn a_scenario_a_script_of_any_name_and_a_schedule_agree(
            name in names(),
            victim in 1..=3_u8,
            seconds in prop_oneof![0..LIMIT_SECONDS - 1, LIMIT_SECONDS + 3..99],
            more in 3..9_u32,
            has_reads: bool,
            is_everywhere: bool,
        ) {
            let mut expected = None;
            if seconds > LIMIT_SECONDS {
                expected = Some(match (has_reads, is_everywhere) {
                    (true, true) => "no node served a read".to_owned(),
                    (true, false) => format!("n{victim} served no read"),
                    (false, true) => "no write was acknowledged".to_owned(),
                    (false, false) => format!("no write was acknowledged by n{victim}"),
                });
            }

            let flaw = Flaw::Outage { time: seconds * SECOND, has_reads, is_everywhere };
            for source in [Source::Scenario, Source::Script(&name), Source::Schedule(more)] {
                let (course, restarts) = play(source, victim, flaw);
                prop_assert_eq!(&course.lapse().map(ToString::to_string), &expected);
                prop_assert_eq!(restarts, if expected.is_some() { 1 } else { 2 });
            }
        }
    }
}
