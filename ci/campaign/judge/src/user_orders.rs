//! Checks the tests and the faults that the user has run during `tribunal up`.

use serde_json::json;
use tribunal_nemesis::Outcome;
use tribunal_record::course::Course;
use tribunal_report::failure::{Failure, FailureKind, Waited};
use tribunal_report::run::{Check, TESTS};
use tribunal_terminal::units::plural;

use super::circumstances::describe_fault_before;

/// Returns a violation if the user's tests have reported a failure.
pub fn check_tests(course: &Course) -> Option<Check> {
    // `orders` records what the user did and reported. Only `tribunal up` sets it.
    let orders = course.orders.as_ref()?;
    let headline = orders.failures.first()?.lines().next().unwrap_or_default();

    let about = plural(orders.failures.len() as u64, "failed test");
    let shown = orders.failures.join("\n\n");
    let witness = json!({
        "began_ms": orders.time.start.as_millis() as u64,
        "at_ms": orders.time.end.as_millis() as u64,
        "lines": Vec::from_iter(shown.lines()),
    });

    let fault = describe_fault_before(&course.faults, orders.time.end);
    let says = format!("A test failed: {}. {fault}", headline.trim_end_matches('.'));
    let says = FailureKind::TestFailed(headline.to_owned()).because(says);
    // `Waited::Never`: the violation rests on no deadline, so an overloaded host cannot excuse it.
    Some(Check::invalid(TESTS, about, witness, shown, Waited::Never).saying(says))
}

/// Returns a failure for each fault without effect. The user has placed each fault on purpose, so
/// no other fault makes up for it.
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
