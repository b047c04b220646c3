//! The part of the verdict that applies only to `tribunal up`.
//!
//! That command keeps a system running while the user's own tests drive it. The tests ask for each
//! fault with `tribunal fault`, and report a failure with `tribunal down --failed TEXT`. When the
//! run ends, a reported failure makes it invalid, and a fault without effect makes it unknown.
//!
//! `Course` holds the observations of a run. Its field `orders` has the reported failures, the
//! faults that were marked `--optional`, and the period in which the system was up. The field is
//! `None` under any other command, and both functions then find nothing.

use serde_json::json;
use tribunal_nemesis::Outcome;
use tribunal_record::course::Course;
use tribunal_report::failure::{Failure, FailureKind, Waited};
use tribunal_report::run::{Check, TESTS};
use tribunal_terminal::units::plural;

use super::circumstances::describe_fault_before;

/// Returns a violation if the user's tests have reported a failure.
pub fn check_tests(course: &Course) -> Option<Check> {
    let orders = course.orders.as_ref()?;
    let first_failure = orders.failures.first()?;
    let headline = first_failure.lines().next().unwrap_or_default();

    // A failure is reported without a time, so the violation spans the whole period in which the
    // system was up.
    let uptime = &orders.time;
    let summary = plural(orders.failures.len() as u64, "failed test");
    let terminal_text = orders.failures.join("\n\n");
    let json_details = json!({
        "began_ms": uptime.start.as_millis() as u64,
        "at_ms": uptime.end.as_millis() as u64,
        "lines": Vec::from_iter(terminal_text.lines()),
    });

    let last_fault = describe_fault_before(&course.faults, uptime.end);
    let sentence = format!(
        "A test failed: {}. {last_fault}",
        headline.trim_end_matches('.')
    );
    let failure = FailureKind::TestFailed(headline.to_owned()).because(sentence);

    // A violation that rests on a deadline proves nothing if the host was overloaded at the time.
    // This one rests on no deadline.
    let waited = Waited::Never;
    Some(Check::invalid(TESTS, summary, json_details, terminal_text, waited).saying(failure))
}

/// Returns a reason for an unknown verdict for each fault that was skipped or had no effect.
/// `--optional` excuses a fault without effect, but not a skipped one.
///
/// Other runs only need an effect from each kind of fault. Here the user has placed each fault on
/// purpose, so no other fault makes up for it.
pub fn faults_without_effect(course: &Course) -> Vec<Failure> {
    let Some(orders) = &course.orders else {
        return Vec::new();
    };

    let mut failures = Vec::new();
    for fault in &course.faults {
        let (id, kind) = (fault.id, fault.fault);
        let why = match (fault.outcome, &fault.reason) {
            (Outcome::Skipped, Some(why)) => format!("fault {id} ({kind}) was skipped: {why}"),
            _ if fault.effective || orders.optional_faults.contains(&id) => continue,
            _ => format!("fault {id} ({kind}) had no effect; --optional allows that"),
        };
        failures.push(FailureKind::FaultWithoutEffect(kind).because(why));
    }
    failures
}
