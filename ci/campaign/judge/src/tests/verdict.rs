//! Tests how each checker affects the verdict.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tribunal_adapter::antithesis::{AssertionEvent, AssertionKind, AssertionOutcome};
use tribunal_adapter::log_index;
use tribunal_adapter::log_limit::LogCuts;
use tribunal_nemesis::Outcome;
use tribunal_nemesis::process::{Exit, ExitEvent, ExitRequest};
use tribunal_plan::testing::planned;
use tribunal_record::course::{MinorityLoss, NoRecovery, UserOrders};
use tribunal_record::digests::{Digests, Replica, ReplicaLag, StateDifference};
use tribunal_record::executions::{TestEnd, TestStage};
use tribunal_record::findings::{CutLog, LogGap};
use tribunal_record::in_doubt::{BlockedTxns, OpenTxns, Termination};
use tribunal_record::recovery::OperationKind::{Named, Read, Write};
use tribunal_report::run_screen;
use tribunal_terminal::exit::Conclusion::{Invalid, Unknown, Valid};
use tribunal_terminal::units::unix_ms;
use tribunal_workload::Sizes;

use super::builder::{RecordBuilder, run, run_of, run_with_tests, silence_of};
use super::{assert_all, assert_valid};
use crate::live::{LiveResult, LiveViolation};
use crate::node_ends;

const WAITED: Duration = Duration::from_secs(30);

pub fn stuck() -> RecordBuilder {
    run().course(|course| {
        course.recovered = None;
        course.stuck = Some(NoRecovery {
            time: WAITED,
            why: "no leader".to_owned(),
            nodes: vec![1, 2, 3],
        });
    })
}

pub fn down_without_minority() -> RecordBuilder {
    let loss = MinorityLoss {
        last: serde_json::from_str(r#"{"fault":"kill","targets":["n1"]}"#).unwrap(),
        nodes: 3,
        began: super::builder::PHASE_TIME,
        time: super::builder::PHASE_TIME,
        missing: vec!["no write took effect".to_owned()],
    };
    run().course(|course| course.survivors = Some(loss))
}

pub fn undecided() -> RecordBuilder {
    let mut open = OpenTxns::default();
    open.undecided.insert("n1".to_owned(), 1);
    run().course(|course| {
        course.blocked = Some(BlockedTxns::default());
        course.termination = Termination::Missed(WAITED, open);
    })
}

pub fn unavailable() -> RecordBuilder {
    let failing = run().failing(|it| it.second == 3);
    failing.with(|run| run.plan.system.info.conventions.availability = Some(0.99))
}

pub fn compared(digests: Digests) -> RecordBuilder {
    run().course(|course| course.digests = digests)
}

fn replica(node: &str, applied: u64, digest: u64) -> Replica {
    Replica {
        node: node.to_owned(),
        applied,
        digest,
    }
}

pub fn diverged() -> RecordBuilder {
    compared(Digests::Different(
        replica("n1", 40, 1),
        replica("n2", 40, 2),
    ))
}

pub fn lagging() -> RecordBuilder {
    compared(Digests::Behind(ReplicaLag {
        stays: replica("n2", 38, 1),
        ahead: replica("n1", 40, 2),
        still_ms: 30_000,
    }))
}

pub fn with_different_states() -> RecordBuilder {
    compared(Digests::StatesDiffer(StateDifference {
        nodes: ["n1", "n2"].map(str::to_owned),
        files: ["1/digest", "2/digest"].map(PathBuf::from),
        line: 2,
        texts: [None, Some("b=2".to_owned())],
        still_ms: 30_000,
    }))
}

fn unhealed(run: RecordBuilder) -> RecordBuilder {
    run.course(|course| course.healing.unhealed.push("n2".to_owned()))
}

fn exit_of_n2(exit: Exit) -> ExitEvent {
    ExitEvent {
        node: 2,
        pid: 0,
        exit,
        asked: ExitRequest::Nothing,
        last_lines: Vec::new(),
        log: PathBuf::new(),
        at: Instant::now(),
    }
}

#[test]
fn a_wrong_read_outranks_all_that_is_unknown() {
    assert_valid(vec![(run(), "nothing happened")]);

    let wrong = || run().with(|it| it.value_read = 7);
    let table = vec![
        (wrong(), "returned 7"),
        (wrong().course(|it| it.interrupted = true), "returned 7"),
        (unhealed(wrong()), "returned 7"),
    ];
    assert_all("linearizability", Invalid, table);
}

#[test]
fn a_counterexample_says_which_texts_the_driver_got() {
    let remarks = |sizes| {
        let lost = run().with(|it| (it.plan.load.sizes, it.value_read) = (sizes, 7));
        let report = lost.judge();
        report.checks[0].anomalies.examples[0].remarks.join(" ")
    };

    let large = remarks(Sizes::Large);
    assert!(
        large.contains("`large-values`, the driver got 1 as \"1:"),
        "{large}"
    );
    assert!(!remarks(Sizes::Small).contains("large-values"));
}

#[test]
fn only_injected_faults_beyond_the_contract_excuse_a_violation() {
    let wrong_under = |kind| {
        let run = run_of("contract.stands.pause = 'none'").fault(kind, 5..7);
        run.with(|it| it.value_read = 7)
    };
    let table = vec![(wrong_under("pause"), "does not claim to survive (pause)")];
    assert_all("linearizability", Unknown, table);
    assert!(wrong_under("pause").judge().checks[0].witness.is_some());

    let skipped = wrong_under("pause").course(|it| it.faults[0].outcome = Outcome::Skipped);
    let table = vec![(wrong_under("kill"), "returned 7"), (skipped, "returned 7")];
    assert_all("linearizability", Invalid, table);
}

#[test]
#[cfg(target_os = "linux")]
fn a_power_loss_in_memory_excuses_a_violation() {
    let wrong_under = |folder, kind| {
        let out = tempfile::tempdir_in(folder).unwrap();
        let run = super::builder::run_in(out, "").fault(kind, 5..7);
        run.with(|it| it.value_read = 7)
    };
    let excused = vec![(wrong_under("/dev/shm", "power-loss"), "is in memory")];
    assert_all("linearizability", Unknown, excused);

    let table = vec![
        (wrong_under("/dev/shm", "kill"), "returned 7"),
        (wrong_under("/var/tmp", "power-loss"), "returned 7"),
    ];
    assert_all("linearizability", Invalid, table);
}

#[test]
fn a_fault_beyond_the_contract_excuses_nothing_that_was_certain_before_it() {
    let paused = || run_of("contract.stands.pause = 'none'").fault("pause", 5..7);
    let found_at = |second| {
        paused().with(|it| {
            it.value_read = 7;
            it.live = Some(LiveResult {
                found_at: Some(it.record.timeline.origin + Duration::from_secs(second)),
                ..LiveResult::default()
            });
        })
    };
    let ended_at = |second| {
        paused().with(|it| {
            it.record.course.exits.push(ExitEvent {
                at: it.record.timeline.origin + Duration::from_secs(second),
                ..exit_of_n2(Exit::Code(3))
            });
        })
    };

    assert_all(
        "linearizability",
        Invalid,
        vec![(found_at(4), "returned 7")],
    );
    assert_all("crash", Invalid, vec![(ended_at(4), "n2 exited")]);
    for second in [6, 9] {
        let excused = "does not claim to survive";
        assert_all(
            "linearizability",
            Unknown,
            vec![(found_at(second), excused)],
        );
        assert_all("crash", Unknown, vec![(ended_at(second), excused)]);
    }
}

#[test]
fn evidence_outside_the_history_makes_the_run_unknown() {
    let live = LiveResult {
        violation: Some(LiveViolation {
            key: None,
            event: 3,
        }),
        ..LiveResult::default()
    };
    let seen_live = run().with(|it| it.live = Some(live));
    assert_all(
        "linearizability",
        Unknown,
        vec![(seen_live, "contradicts itself")],
    );

    let garbled = run().with(|it| it.record.clients.unreadable_answer = Some("no JSON".into()));
    assert_all("answers", Unknown, vec![(garbled, "no JSON")]);

    let mut torn = run();
    torn.record
        .findings
        .add_unreadable("{", "n1", Path::new("sdk.jsonl"));
    assert_all("assertions", Unknown, vec![(torn, "could not be read")]);
}

#[test]
fn a_log_that_was_not_searched_completely_is_not_valid() {
    let mut cut = run();
    let mut cuts = LogCuts::default();
    cuts.may_hide_panic = true;
    let (node, file) = (Some(1), "log".into());
    cut.record
        .findings
        .cut_logs
        .push(CutLog { node, file, cuts });
    assert_all("crash", Unknown, vec![(cut, "cut unsearched")]);

    let mut skipped = run();
    let declaration = AssertionEvent {
        kind: AssertionKind::LogNever,
        message: "two leaders".to_owned(),
        place: None,
        details: "".into(),
        outcome: AssertionOutcome::Declared,
    };
    let findings = &mut skipped.record.findings;
    findings.add(declaration, "", Path::new(""), Instant::now());
    findings.add_gap(1, "log".into(), LogGap::Skipped);
    assert_all("log-lines", Unknown, vec![(skipped, "grew faster")]);
}

#[test]
fn a_healed_cluster_must_serve() {
    let table = vec![
        (stuck(), "served nothing for 30.0 s after the load"),
        (
            stuck().course(|it| it.stuck.as_mut().unwrap().nodes = vec![2]),
            "n2 did not get ready in 30.0 s",
        ),
        (
            stuck().fault("pause", 5..7),
            "though every fault was healed",
        ),
        (down_without_minority(), "2 of 3 nodes after n1 was killed"),
        (
            run().lapsed(Read, Some(3)),
            "n3 served no read for 20.0 s after the scenario stall",
        ),
        (
            run().lapsed(Write, None),
            "The last error was `out of order`",
        ),
        (
            run().lapsed(Named("write".into()), Some(2)),
            "no write took effect at n2",
        ),
    ];
    assert_all("liveness", Invalid, table);
    assert_all("availability", Invalid, vec![(unavailable(), "760 of 800")]);
    assert_all(
        "termination",
        Invalid,
        vec![(undecided(), "decisions did not arrive")],
    );
}

#[test]
fn a_cluster_that_was_not_healed_is_not_blamed() {
    let table = vec![
        (unhealed(stuck()), "a fault was not healed"),
        (unhealed(down_without_minority()), "a fault was not healed"),
    ];
    assert_all("liveness", Unknown, table);
    assert_all(
        "activity",
        Unknown,
        vec![(unhealed(run().missing(silence_of(3))), "not healed")],
    );
    assert_all(
        "termination",
        Unknown,
        vec![(unhealed(undecided()), "not checked")],
    );
    assert_all(
        "digest",
        Unknown,
        vec![(unhealed(lagging()), "n2 does not catch up")],
    );
}

#[test]
fn a_node_that_hangs_after_a_crash_is_blamed_unless_its_files_were_damaged() {
    let hung = |fault| {
        unhealed(stuck())
            .fault(fault, 5..7)
            .course(|it| it.hung_nodes = vec![1])
    };
    assert_all(
        "liveness",
        Invalid,
        vec![(hung("kill"), "n1 did not get ready in 30.0 s")],
    );
    assert_all(
        "liveness",
        Unknown,
        vec![(hung("damage"), "may need its operator")],
    );
}

#[test]
fn a_fault_that_has_damaged_nothing_excuses_nothing() {
    let hung = |fault| {
        unhealed(stuck()).fault(fault, 5..7).course(|it| {
            it.hung_nodes = vec![2];
            it.faults[0].effective = false;
        })
    };
    let blamed = ["damage", "disk-error"].map(|fault| (hung(fault), "n2 did not get ready"));
    assert_all("liveness", Invalid, blamed.into());

    let unsure = hung("disk-error").course(|it| it.faults[0].outcome = Outcome::Indeterminate);
    let excused = [unsure, hung("few-files")].map(|run| (run, "may need its operator"));
    assert_all("liveness", Unknown, excused.into());
}

#[test]
fn a_fault_that_may_need_an_operator_excuses_only_its_own_round() {
    let silent = || run().fault("disk-error", 5..7).lapsed(Read, Some(2));
    assert_all(
        "liveness",
        Unknown,
        vec![(silent(), "may need its operator after")],
    );

    let recovered = silent().course(|it| it.last_recovery = Duration::from_secs(8));
    assert_all("liveness", Invalid, vec![(recovered, "n2 served no read")]);
}

#[test]
fn a_lapse_that_a_healthy_system_may_have_is_unknown() {
    let table = vec![
        (
            run().lapsed(Read, None),
            "served again once the load had ended",
        ),
        (
            run().lapsed(Named("cas".into()), None),
            "no cas took effect",
        ),
    ];
    assert_all("liveness", Unknown, table);
}

#[test]
fn a_node_that_never_comes_back_is_shown_without_advice_on_the_pace() {
    let run = unhealed(stuck())
        .fault("pause", 1..20)
        .failing(|it| it.second >= 2);
    let last_words = run.record.course.stuck.as_ref().unwrap().why.clone();

    let reason = run.judge().reason.unwrap();
    assert!(reason.contains(&last_words), "{reason}");
    assert!(!reason.contains("more time between faults"), "{reason}");
}

#[test]
fn replicas_must_become_equal() {
    let table = vec![
        (diverged(), "replicas differ at position 40"),
        (unhealed(diverged()), "replicas differ at position 40"),
        (lagging(), "n2 does not catch up"),
        (with_different_states(), "n1 and n2 hold different states"),
        (compared(Digests::Disagree("n1 has 2".into())), "n1 has 2"),
    ];
    assert_all("digest", Invalid, table);

    let table = vec![
        (
            compared(Digests::Apart(vec![replica("n1", 40, 1)], 2)),
            "n1 at 40, 2 silent",
        ),
        (compared(Digests::NotCompared("busy".into())), "busy"),
    ];
    assert_all("digest", Unknown, table);
    assert_valid(vec![(compared(Digests::Agree(3)), "they agree")]);
}

const PANIC: &str = "thread 'io' panicked at wal.rs:7:5:";

fn with_log_of_n2(run: RecordBuilder, log: &str) -> RecordBuilder {
    fs::create_dir_all(run.folder.node(2)).unwrap();
    fs::write(run.folder.node(2).join("log"), log).unwrap();
    run
}

#[test]
fn a_node_must_not_end_or_panic_by_itself() {
    let ended = |exit| run().course(|it| it.exits.push(exit_of_n2(exit)));
    let panicked = || with_log_of_n2(run(), PANIC);
    let table = vec![
        (ended(Exit::Code(3)), "n2 exited with code 3"),
        (ended(Exit::Signal(6)), "SIGABRT"),
        (panicked(), "n2 panicked"),
        (panicked().fault("pause", 5..7), "n2 panicked"),
        (
            panicked()
                .fault("disk-error", 5..7)
                .course(|it| it.faults[0].effective = false),
            "n2 panicked",
        ),
    ];
    assert_all("crash", Invalid, table);
    assert_all(
        "crash",
        Unknown,
        vec![(ended(Exit::Signal(9)), "another process sent the signal")],
    );

    let exited = panicked().with(|it| {
        it.record.course.exits.push(ExitEvent {
            log: it.folder.node(2).join("log"),
            ..exit_of_n2(Exit::Code(101))
        });
    });
    let witness = exited.judge().checks.into_iter().find_map(|it| it.witness);
    assert_eq!(witness.unwrap()["lines"][0], PANIC);

    let restart = exit_of_n2(Exit::Code(101));
    assert_valid(vec![
        (panicked().fault("disk-error", 5..7), "its disk failed"),
        (
            with_log_of_n2(run_of("node.restarts = 'on-failure'"), PANIC)
                .with(|it| it.record.nodes.restarts.push(restart)),
            "it expects to be restarted",
        ),
    ]);
}

#[test]
fn failing_calls_excuse_only_the_panics_of_their_own_time() {
    let panicked_at = |second: u64| {
        let mut run = with_log_of_n2(run(), PANIC).fault("disk-error", 5..7);
        // The run is over, and so is the time that a node has to give up.
        let age = Duration::from_secs(10) + run.plan.recovery_limit();
        run.record.timeline.origin -= age;

        let written = unix_ms() - age.as_millis() as u64 + 1000 * second;
        let entry = log_index::entry(written, PANIC.len() as u64, "log".as_ref());
        fs::write(run.folder.node(2).join(log_index::FILE), entry).unwrap();
        node_ends::check(&run.plan, &run.record, &run.folder).verdict
    };

    let limit = run().plan.recovery_limit().as_secs();
    let verdicts = [2, 6, 8, limit + 9].map(panicked_at);
    assert_eq!(verdicts, [Invalid, Valid, Valid, Invalid]);
}

#[test]
fn a_restart_for_io_uring_excuses_only_the_panic_before_it() {
    let restarted = |before: &str, after: &str| {
        with_log_of_n2(run(), &format!("{before}\n{after}")).with(|it| {
            let nodes = &mut it.record.nodes;
            nodes.restarts.push(exit_of_n2(Exit::Code(101)));
            nodes.async_io_grants.insert(2, before.len() as u64);
        })
    };

    assert_all(
        "crash",
        Invalid,
        vec![(restarted("no io_uring", PANIC), "n2 panicked")],
    );
    assert_valid(vec![(restarted(PANIC, "serving"), "it needs io_uring")]);
}

#[test]
fn a_container_that_exits_after_a_fault_may_have_given_up() {
    let done_at = |second| {
        let mut run = run().fault("pause", 5..7);
        run.record
            .nodes
            .finished_jobs
            .insert(3, Duration::from_secs(second));
        run
    };
    assert_all(
        "jobs",
        Unknown,
        vec![(done_at(6), "n3 exited with 0 at 6.0 s")],
    );
    assert_valid(vec![(done_at(4), "it is a job")]);
}

#[test]
fn a_failed_assertion_is_a_violation() {
    for (checker, kind) in [
        ("assertions", AssertionKind::Always),
        ("log-lines", AssertionKind::LogNever),
    ] {
        let event = AssertionEvent {
            kind,
            message: "two leaders".to_owned(),
            place: None,
            details: "two leaders".into(),
            outcome: AssertionOutcome::Failed,
        };
        let mut run = run();
        run.record
            .findings
            .add(event, "n1", Path::new("log"), Instant::now());
        assert_all(checker, Invalid, vec![(run, "two leaders")]);
    }
}

#[test]
fn the_users_tests_must_pass_under_a_fault_and_after_the_heal() {
    use TestEnd::{Failed, NoResultCode, Passed, TimedOut};
    use TestStage::{Last, Load};

    let orders = UserOrders {
        time: Duration::ZERO..WAITED,
        optional_faults: Default::default(),
        failures: vec!["a seat is lost".to_owned()],
    };
    let table = vec![
        (
            run_with_tests(&[(Load, Failed), (Last, Passed)]),
            "1 passed, 1 failed",
        ),
        (run_with_tests(&[(Last, TimedOut)]), "0 passed, 1 failed"),
        (
            run().course(|it| it.orders = Some(orders)),
            "a seat is lost",
        ),
    ];
    assert_all("tests", Invalid, table);

    let passing = || run_with_tests(&[(Load, Passed), (Last, Passed)]);
    let table = vec![
        (
            run_with_tests(&[(Last, NoResultCode)]),
            "had no result after the heal",
        ),
        (
            passing().fault("pause", 5..7),
            "no execution that met a fault",
        ),
    ];
    assert_all("tests", Unknown, table);
    assert_valid(vec![(
        passing().fault("pause", 2..4),
        "an execution met the pause",
    )]);
}

#[test]
fn a_valid_run_ends_with_one_screen() {
    let mut report = down_without_minority()
        .course(|it| it.survivors.as_mut().unwrap().missing.clear())
        .course(|it| it.digests = Digests::Equal(vec![replica("n1", 4_000, 1); 5]))
        .fault("kill", 2..4)
        .fault("pause", 6..8)
        .fault("partition", 10..12)
        .with(|it| it.plan = planned("raft", 1))
        .judge();
    // The command adds these.
    report.short_chart = Some("chart\n".repeat(7));
    report.page = Some("report.html".into());

    let screen = run_screen::show(&report);
    assert!(screen.contains("\nverdict: valid\n"), "{screen}");
    assert!(screen.lines().count() <= 24, "{screen}");
}
