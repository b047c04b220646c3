//! Decides the verdict of the user's tests from their executions.

use std::collections::BTreeSet;

use serde_json::json;
use tribunal_nemesis::node_name;
use tribunal_nemesis::process::Exit;
use tribunal_plan::test_plan::TestRole;
use tribunal_record::RunRecord;
use tribunal_record::contact::Contact;
use tribunal_record::control::ControlOutcome;
use tribunal_record::executions::{Execution, TestEnd, TestOutcome, TestStage};
use tribunal_record::fault_times::faults_during;
use tribunal_record::test_record::TestRecord;
use tribunal_report::failure::{Failure, FailureKind, Waited};
use tribunal_report::run::{Check, TESTS, TestCounts};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::plural;

use super::circumstances::{describe, describe_fault_before, describe_versions};

/// The number of faults that a sentence names, and the length of the line of output in it.
const FAULTS_NAMED: usize = 4;
const LINE_LENGTH_MAX: usize = 200;

/// The number of words of output by which summaries distinguish failures.
const KIND_WORDS: usize = 8;

pub const RESET_ADVICE: &str = "let it remove its data first, as in `-- sh -c './reset && ./test'`, or with Django's --noinput";

/// Returns the check of the user's tests, or `None` if the run has no tests.
pub fn check(record: &RunRecord) -> Option<Check> {
    let tests = record.tests.as_ref()?;
    let counts = count(record);
    let sum = |of: fn(&TestCounts) -> u64| counts.iter().map(of).sum::<u64>();
    let about = format!(
        "{}: {} passed, {} failed, {} without a result; {} ended under faults",
        plural(tests.executions.len() as u64, "execution"),
        sum(|it| it.passed),
        sum(|it| it.failed),
        sum(|it| it.no_result),
        sum(|it| it.under_faults),
    );

    let mut executions = tests.executions.iter();
    if let Some(failed) = executions.find(|it| it.outcome() == TestOutcome::Failed) {
        return Some(violation(about, failed, tests, record));
    }
    Some(match why_too_little(tests, record) {
        Some(reason) if !record.course.has_ended_early() => Check::unknown(TESTS, about, reason),
        _ => Check::valid(TESTS, about),
    })
}

/// Counts the executions of each command.
pub fn count(record: &RunRecord) -> Vec<TestCounts> {
    let Some(tests) = &record.tests else {
        return Vec::new();
    };

    let mut all = Vec::new();
    for command in &tests.plan.commands {
        let mut counts = TestCounts {
            name: command.name.clone(),
            ..TestCounts::default()
        };
        for execution in tests.executions.iter().filter(|it| it.name == command.name) {
            match execution.outcome() {
                TestOutcome::Passed => counts.passed += 1,
                TestOutcome::Failed => counts.failed += 1,
                TestOutcome::NoResult => counts.no_result += 1,
            }
            counts.under_faults +=
                u64::from(execution.has_result_under_fault(&record.course.faults));
        }
        all.push(counts);
    }
    all
}

/// Returns the name of an execution in quotes, with its node if its command names one.
fn title(execution: &Execution, tests: &TestRecord) -> String {
    let mut commands = tests.plan.commands.iter();
    let command = commands.find(|it| it.name == execution.name);
    match command.filter(|it| tests.plan.names_a_node(it)) {
        Some(_) => format!("`{}` at {}", execution.name, node_name(execution.node)),
        None => format!("`{}`", execution.name),
    }
}

/// Returns the executions that the end of the load has cut off.
fn killed_drivers(tests: &TestRecord) -> Vec<&Execution> {
    let singleton = tests.plan.with_role(TestRole::SingletonDriver).next();
    let is_cut_off = |it: &&Execution| match it.end {
        TestEnd::TimedOut => singleton.is_some_and(|driver| driver.name == it.name),
        end => end == TestEnd::Stopped,
    };
    tests.executions.iter().filter(is_cut_off).collect()
}

/// Names the commands that did not run, or did not end.
pub fn notes(record: &RunRecord) -> Vec<String> {
    let Some(tests) = &record.tests else {
        return Vec::new();
    };
    let mut notes = tests.plan.notes.clone();
    let killed = BTreeSet::from_iter(killed_drivers(tests).into_iter().map(|it| &it.name));
    if !killed.is_empty() && !record.course.has_ended_early() {
        notes.push(format!(
            "killed after the load, without a result: {}",
            joined(killed, ", ")
        ));
    }

    for (node, exit) in &tests.after_heal.ended_nodes {
        let name = node_name(*node);
        notes.push(format!(
            "{name} {exit} during the last command, which may shut nodes down"
        ));
    }
    if contact(tests, record) == Some(Contact::Never) && has_other_evidence(tests, record) {
        notes.push("the test sent nothing to any node".to_owned());
    }
    notes
}

/// Decides whether the tests contacted a node. `None` if it does not matter, because no fault took
/// effect or no command ran under faults.
fn contact(tests: &TestRecord, record: &RunRecord) -> Option<Contact> {
    let evidence = tests.after_heal.contact.as_ref()?;
    let has_drivers = tests.plan.commands.iter().any(|it| it.role.meets_faults());
    if !has_drivers || !record.course.faults.iter().any(|fault| fault.effective) {
        return None;
    }

    // A `first_` command is over before any fault.
    let first = tests.plan.with_role(TestRole::First).next();
    let executions = tests.executions.iter();
    let later = executions.filter(|it| first.is_none_or(|first| first.name != it.name));
    Some(evidence.judge(&Vec::from_iter(later), &record.course.faults))
}

/// Returns whether a `command` may contact no node on purpose: it looks at the nodes' files, or it
/// only passes the time while the nodes check themselves.
fn has_other_evidence(tests: &TestRecord, record: &RunRecord) -> bool {
    let reports = record.findings.reports();
    let has_patterns = reports.iter().any(|it| it.kind.is_about_logs());
    tests.plan.has_role(TestRole::Command)
        && (tests.knows_node_files || has_patterns || record.findings.has_node_assertions)
}

/// Returns a doubt if a node ended with an error during the last command. That command may shut a
/// node down, but the node may also have crashed.
fn why_end_is_unclear(tests: &TestRecord) -> Option<Failure> {
    let mut ends = tests.after_heal.ended_nodes.iter();
    let (node, exit) = ends.find(|(_, exit)| *exit != Exit::Code(0) && !exit.from_outside())?;
    Some(FailureKind::NodeEnded(exit.to_string()).because(format!(
        "{} {exit} during the last command, which may have shut it down; its log shows whether it crashed",
        node_name(*node)
    )))
}

fn why_no_contact(tests: &TestRecord, record: &RunRecord) -> Option<Failure> {
    if contact(tests, record)? != Contact::Never || has_other_evidence(tests, record) {
        return None;
    }
    if !record.nodes.program.images.is_empty() {
        return Some(FailureKind::NoContact.because(
            "the tests contacted no container, so they met no fault; they reach a service by its name, \
             as in db:5432, and its published ports at localhost",
        ));
    }

    Some(FailureKind::NoContact.because(
        "no command contacted a node, and faults hit only nodes, so the tests met no fault; give them \
         an address such as {n1} in `environment` under [test], or, to test a library, run a program \
         that uses it as the node",
    ))
}

/// Returns the time of the first failed execution, if all failed tests only hung.
fn time_of_hang(tests: &TestRecord) -> Waited {
    let mut failed = tests
        .executions
        .iter()
        .filter(|it| it.outcome() == TestOutcome::Failed);
    if failed.clone().any(|it| it.end != TestEnd::TimedOut) {
        return Waited::Never;
    }
    failed.next().map_or(Waited::Never, |first| {
        Waited::Between(first.began..first.ended)
    })
}

fn violation(about: String, failed: &Execution, tests: &TestRecord, record: &RunRecord) -> Check {
    let met = faults_during(&record.course.faults, failed.began, failed.ended);
    let faults = match met.len() {
        0 => describe_fault_before(&record.course.faults, failed.began),
        count => {
            // Name the last faults, which are the closest to the failure.
            let earlier = count.saturating_sub(FAULTS_NAMED);
            let named = joined(met[earlier..].iter().map(|fault| describe(fault)), "; ");
            match earlier as u64 {
                0 => format!("It met {named}."),
                earlier => format!("It met {}; {named}.", plural(earlier, "earlier fault")),
            }
        }
    };

    let cause = failed.output.as_ref().and_then(|it| it.cause.as_ref());
    let printed = cause.map(|line| format!(", and printed `{:.LINE_LENGTH_MAX$}`", line.trim()));
    let (name, how, printed) = (&failed.name, &failed.how, printed.unwrap_or_default());
    let when = match failed.stage {
        TestStage::Last => "after the heal".to_owned(),
        _ => format!("at {:.1} s", failed.ended.as_secs_f64()),
    };
    let versions = describe_versions(&record.nodes.versions, failed.ended);
    let says = format!(
        "{} {how} {when}{printed}. {faults}{versions}",
        title(failed, tests)
    );

    let mut lines = failed.describe_output();
    if tests.is_missed_recovery(failed) {
        if let Some((_, ControlOutcome::Healthy)) = record.course.control {
            let conclusion = "a service has not recovered: without faults, the suite keeps passing on a fresh system, \
                even after interruptions. If a recovery may take longer, raise `limits.recovery`";
            lines.push(conclusion.to_owned());
        }
    } else if failed
        .output
        .as_ref()
        .is_some_and(|it| it.leftover_line.is_some())
    {
        lines.push(format!("the suite itself may be the cause, if an interrupted execution has left data; {RESET_ADVICE}"));
    } else if !met.is_empty() && tests.plan.no_result.is_empty() {
        let hint = "if this only means that a node did not answer, let the test retry, or exit with a \
                    code that --no-result names, or `no-result` under [test]; with `recovery-only = true` \
                    there, it only has to pass again after the heal";
        lines.push(hint.to_owned());
    }
    let witness = json!({
        "test": name,
        "node": node_name(failed.node),
        "ended": how,
        "began_ms": failed.began.as_millis() as u64,
        "at_ms": failed.ended.as_millis() as u64,
        "faults": Vec::from_iter(met.iter().map(|fault| fault.id)),
        "output": failed.output.as_ref().map(|it| &it.file),
        "lines": lines,
    });
    let says = FailureKind::TestFailed(way_of_failing(failed)).because(says);
    Check::invalid(TESTS, about, witness, lines.join("\n"), time_of_hang(tests)).saying(says)
}

/// Returns the part of a failure that is the same in other runs: its cause, without the numbers.
fn way_of_failing(failed: &Execution) -> String {
    let cause = failed.output.as_ref().and_then(|it| it.cause.as_ref());
    let line = cause.map_or("", |line| line.trim());
    let words = line
        .split_whitespace()
        .filter(|word| !word.contains(|c: char| c.is_ascii_digit()));
    match joined(words.take(KIND_WORDS), " ") {
        words if words.is_empty() => format!("`{}` {}", failed.name, failed.how),
        words => format!("`{}` failed: {words}", failed.name),
    }
}

fn why_too_little(tests: &TestRecord, record: &RunRecord) -> Option<Failure> {
    let executions = || tests.executions.iter();
    let last = || executions().filter(|it| it.stage == TestStage::Last);
    let is_made_up_for = |execution: &&Execution| {
        let mut passed = last().filter(|it| it.name == execution.name && it.end == TestEnd::Passed);
        passed.any(|it| it.node == execution.node || tests.plan.has_standbys)
    };
    if let Some(execution) = last().find(|it| !is_made_up_for(it)) {
        let (name, how) = (title(execution, tests), &execution.how);
        let why = format!("{name} had no result after the heal: it {how}");
        return Some(FailureKind::NoTestAfterHeal.because(why));
    }

    if tests.after_heal.has_stopped_faults {
        let why = "the test passed again only at the very end, past the deadline after a heal, and the later \
            faults were left out";
        return Some(FailureKind::NoTestAfterHeal.because(why));
    }
    if tests.has_skipped_finally {
        let why = "no finally_ command ran, because an execution before it was killed; try a longer \
                   `timeout` under [test]";
        return Some(FailureKind::NoTestAfterHeal.because(why));
    }

    if let Some(reason) = why_end_is_unclear(tests).or_else(|| why_no_contact(tests, record)) {
        return Some(reason);
    }

    // The last commands give the result for drivers that were killed to make way for them, and for
    // a run without drivers.
    let has_drivers = tests.plan.commands.iter().any(|it| it.role.meets_faults());
    let leaves_it_to_last = !has_drivers
        || tests.plan.has_role(TestRole::Eventually) && !killed_drivers(tests).is_empty();
    let is_enough = !record.course.faults.iter().any(|fault| fault.effective)
        || executions().any(|it| it.has_result_under_fault(&record.course.faults))
        || leaves_it_to_last && last().next().is_some();
    if is_enough {
        return None;
    }

    let mut without_result = executions().filter(|it| it.outcome() == TestOutcome::NoResult);
    let hint = match without_result.next() {
        Some(Execution { name, how, .. }) => format!(": `{name}` {how}"),
        None => ": all were over before the first one, or ran between two".to_owned(),
    };
    Some(
        FailureKind::NoTestUnderFaults.because(format!("{}{hint}", FailureKind::NoTestUnderFaults)),
    )
}
