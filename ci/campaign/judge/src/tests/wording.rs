//! Tests that no verdict depends on the name of a test, or on the text of an error.

use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::select;
use tribunal_record::control::{ControlOutcome, Experiment};
use tribunal_record::course::{MissedReads, NoRecovery};
use tribunal_record::executions::{TestEnd, TestOutput, TestStage};
use tribunal_report::test_cause::find_leftover;
use tribunal_terminal::exit::Conclusion;

use super::assert_all;
use super::builder::{RecordBuilder, Request, run, run_with_tests, silence_of};

/// Texts that look as if they meant something.
const PHRASES: [&str; 8] = [
    "not the leader",
    "no leader",
    "MOVED 12",
    "already exists",
    "409: Conflict",
    "429 Too Many Requests",
    "0 workers panicked at last shutdown",
    "my lease timed out",
];

const FAILURES: [fn(&Request) -> bool; 5] = [
    |_| false,
    |it| it.node > 1,
    |it| it.node == 3,
    |it| it.node > 1 && it.second > 4,
    |it| it.f == "write" && it.second > 4,
];

fn texts() -> impl Strategy<Value = String> {
    prop_oneof![3 => select(&PHRASES[..]).prop_map(str::to_owned), 1 => "[ -~]{1,20}"]
}

fn controls() -> [ControlOutcome; 3] {
    [
        ControlOutcome::Healthy,
        ControlOutcome::Failed("it failed too".to_owned()),
        ControlOutcome::Incomplete("it was cut short".to_owned()),
    ]
}

fn verdicts(run: RecordBuilder) -> Vec<(&'static str, Conclusion)> {
    run.judge()
        .checks
        .iter()
        .map(|it| (it.checker, it.verdict))
        .collect()
}

/// Returns a run whose last nodes refuse their final reads, each with its own error, which is in
/// its log too.
fn run_with_errors(failures: usize, errors: &[String]) -> RecordBuilder {
    let mut run = run().fault("kill", 2..4).failing(FAILURES[failures]);
    run.error.clone_from(&errors[0]);
    for (node, error) in (1..=3).rev().zip(errors) {
        std::fs::create_dir_all(run.folder.node(node)).unwrap();
        std::fs::write(run.folder.node(node).join("log"), error).unwrap();
        run = run.missing(MissedReads {
            why: Some(error.clone()),
            refused: true,
            ..silence_of(node)
        });
    }
    run
}

/// Returns a run in which an ordinary suite passes once, and ends in this way after a kill.
fn run_of_suite(name: &str, line: &str, end: TestEnd) -> RecordBuilder {
    let mut run = run_with_tests(&[(TestStage::Load, TestEnd::Passed), (TestStage::Last, end)])
        .fault("kill", 2..4);
    let tests = run.record.tests.as_mut().unwrap();
    let plan = std::sync::Arc::get_mut(&mut tests.plan).unwrap();
    plan.shows_recovery_only = true;
    plan.commands[0].name = name.to_owned();
    for execution in &mut tests.executions {
        execution.name = name.to_owned();
    }

    let last_lines = vec![format!("in {name}"), line.to_owned()];
    tests.executions[1].output = Some(Box::new(TestOutput {
        command: name.to_owned(),
        file: "output".into(),
        cause: Some(line.to_owned()),
        leftover_line: find_leftover(&last_lines).cloned(),
        last_lines,
    }));
    run
}

fn with_control(mut run: RecordBuilder, outcome: &ControlOutcome) -> RecordBuilder {
    run.record.course.control =
        Experiment::for_run(&run.plan, &run.record).zip(Some(outcome.clone()));
    run
}

proptest! {
    #[test]
    fn other_errors_give_the_same_verdicts(
        failures in 0..FAILURES.len(),
        errors in prop::collection::vec(texts(), 1..=3),
    ) {
        let plain = vec!["x".to_owned(); errors.len()];
        let [one, other] = [errors, plain].map(|it| verdicts(run_with_errors(failures, &it)));
        prop_assert_eq!(one, other);
    }

    #[test]
    fn a_test_with_another_name_and_output_gets_the_same_verdicts(
        name in texts(),
        line in texts(),
        end in select(&[TestEnd::Passed, TestEnd::Failed, TestEnd::TimedOut][..]),
        outcome in select(controls().to_vec()),
    ) {
        let runs = [run_of_suite(&name, &line, end), run_of_suite("x", "y", end)];
        let [one, other] = runs.map(|run| verdicts(with_control(run, &outcome)));
        prop_assert_eq!(one, other);
    }
}

#[test]
fn a_failing_suite_convicts_the_system_only_after_a_healthy_control() {
    let [healthy, failed, incomplete] =
        controls().map(|it| with_control(run_of_suite("test", "500", TestEnd::Failed), &it));
    assert_all(
        "tests",
        Conclusion::Invalid,
        vec![(healthy, "printed `500`")],
    );
    assert_all(
        "tests",
        Conclusion::Unknown,
        vec![
            (failed, "it failed too"),
            (incomplete, "or the system has not recovered"),
        ],
    );
}

#[test]
fn an_outage_names_its_limit_and_is_unknown_if_the_load_alone_causes_one() {
    let down = || {
        run().fault("kill", 2..4).course(|course| {
            course.recovered = None;
            course.stuck = Some(NoRecovery {
                time: Duration::from_secs(30),
                why: "no".to_owned(),
                nodes: vec![1, 2, 3],
            });
        })
    };
    let [healthy, failed, incomplete] = controls().map(|it| with_control(down(), &it));
    let unready = with_control(
        down().course(|it| it.has_unready_node = true),
        &controls()[1],
    );

    assert_all(
        "liveness",
        Conclusion::Unknown,
        vec![(failed, "try a lower --rate")],
    );
    assert_all(
        "liveness",
        Conclusion::Invalid,
        vec![
            (healthy, "raise `limits.recovery`"),
            (incomplete, "a rate limit"),
            (unready, "served nothing"),
        ],
    );
}
