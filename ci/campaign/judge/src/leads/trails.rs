//! Finds the period in which to look for the cause of a violation or an outage that is not in the
//! history. `Trail::before` turns such a period into a trail, and extends a short period backwards.
//! So an empty period means the time just before that point.
//!
//! | violation | period |
//! |---|---|
//! | a test never passed again | the first execution after its last pass |
//! | the counterexample has its own times | those times |
//! | a node crashed | the point of its exit |
//! | an outage, with connections that fell silent | the first second of the silence |
//! | an outage while a minority was down | the whole wait for the other nodes |
//! | the system did not work again after a round | the point at which that wait began |
//! | the system did not recover after the last heal | from the heal to the end of the run |

use std::ops::Range;
use std::time::Duration;

use tribunal_record::RunRecord;
use tribunal_record::course::Course;
use tribunal_record::executions::{Execution, TestEnd};
use tribunal_record::uptime::length;
use tribunal_report::failure::FailureKind;
use tribunal_report::run::{Check, LIVENESS, TESTS};
use tribunal_report::trail::Trail;
use tribunal_report::witness::WitnessFields;

use crate::edges::NodeEdges;
use crate::outages;

/// The time after its last data within which a program notices a broken connection, and logs that.
const SILENCE_AFTERMATH: Duration = Duration::from_secs(1);

/// Returns the trail of a violation that is not in the history. `None` if it has no time, as when
/// the user's own checker has found it.
pub(super) fn trail_in_record(
    check: &Check,
    record: &RunRecord,
    edges: &NodeEdges,
) -> Option<Trail> {
    if let Some(first) = first_test_without_recovery(check, record) {
        return Some(Trail::before(first.began..first.ended));
    }

    let origin = record.timeline.origin;
    let witness = WitnessFields::of(check.witness.as_ref()?);
    if let Some(at_ms) = witness.at_ms {
        let [from, until] = [witness.began_ms.unwrap_or(at_ms), at_ms].map(Duration::from_millis);
        return Some(Trail::before(from..until));
    }

    match check.checker {
        "crash" => {
            let mut exits = record.course.exits.iter();
            let exit = exits.find(|event| !event.exit.from_outside())?;
            let at = exit.at.saturating_duration_since(origin);
            Some(Trail::before(at..at))
        }
        LIVENESS => trail_of_outage(check, record, edges),
        _ => None,
    }
}

fn trail_of_outage(check: &Check, record: &RunRecord, edges: &NodeEdges) -> Option<Trail> {
    // The fault that broke the connections came at the start of their silence, and not at the final
    // heal.
    if let Some(at) = first_silence(check, edges) {
        return Some(Trail::before(at..at + SILENCE_AFTERMATH));
    }

    if check.kind == Some(FailureKind::MinorityOutage) {
        return Some(Trail::before(record.course.survivors.as_ref()?.waited()));
    }
    // The cause of a breakdown came before the wait that revealed it.
    if let Some(breakdown) = &record.course.breakdown {
        return Some(Trail::before(breakdown.time.start..breakdown.time.start));
    }

    // The system did not recover after the last heal. The last phase is this check of the results,
    // so the run ended at its start.
    let healed = Duration::from_nanos(record.course.healing.healed_ns);
    let (_, last_phase) = record.timeline.phases().last()?;
    let ended = last_phase
        .start
        .saturating_duration_since(record.timeline.origin);
    Some(Trail::before(healed..ended))
}

/// Some test commands may fail under a fault, and only have to pass again after the heal. If this
/// check's violation is that they never did, returns the first execution after their last pass. The
/// cause lies there, and not in the time that the run has since waited for a recovery.
pub(super) fn first_test_without_recovery<'a>(
    check: &Check,
    record: &'a RunRecord,
) -> Option<&'a Execution> {
    let tests = record.tests.as_ref()?;
    if check.checker != TESTS || !tests.plan.shows_recovery_only {
        return None;
    }
    let newest_first = tests.executions.iter().rev();
    newest_first
        .take_while(|it| it.end != TestEnd::Passed)
        .last()
}

/// Returns the time at which the first of the edges that a violation names fell silent.
fn first_silence(check: &Check, edges: &NodeEdges) -> Option<Duration> {
    let names = check.witness.as_ref()?.get("edges")?.as_array()?;
    edges.first_silence(&Vec::from_iter(names.iter().filter_map(|it| it.as_str())))
}

/// Returns the whole time of the first outage that may have left the verdict unknown. Such a run
/// has no violation that would say which outage matters, so this tries them in the order of the
/// run.
pub(super) fn find_outage(course: &Course) -> Option<Range<Duration>> {
    // The system did not work again after a round.
    if let Some(breakdown) = &course.breakdown {
        return Some(breakdown.time.clone());
    }
    // The system was down for much of the load, and no fault explains that.
    if let Some(uptime) = &course.uptime
        && outages::unexplained_failure(uptime).is_some()
    {
        return uptime
            .unexplained
            .iter()
            .max_by_key(|it| length(it))
            .cloned();
    }
    // The remaining nodes did not serve while a minority was down.
    if let Some(survivors) = &course.survivors
        && !survivors.missing.is_empty()
    {
        return Some(survivors.waited());
    }
    // The system did not serve after the last heal.
    let healed = Duration::from_nanos(course.healing.healed_ns);
    Some(healed..healed + course.stuck.as_ref()?.time)
}
