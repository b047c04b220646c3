//! Finds the parts of a node's log in which a panic is excused.
//!
//! A panic in a log normally makes a run invalid. But a node may rightly give up:
//!
//! - during a fault that makes its calls fail, such as a disk error;
//! - over a file that a fault has damaged;
//! - around an exit after which its manifest asks for a restart.
//!
//! Such a cause excuses only the panics during its own time. Once the cause is gone, the node must
//! serve again like any other. `excused_times` finds these times, and `excused_parts` converts them
//! to ranges of bytes in the log.

use std::ops::Range;
use std::path::Path;
use std::time::Instant;

use tribunal_adapter::log_index;
use tribunal_nemesis::nemesis::PUT_BACK;
use tribunal_nemesis::{ExitEffect, FaultReport, FaultScope, Node, Outcome, node_name};
use tribunal_plan::Plan;
use tribunal_record::RunRecord;
use tribunal_record::fault_times::fault_window;
use tribunal_report::node_logs::merge_ranges;
use tribunal_terminal::units::unix_ms;

/// The allowance for drift between two clocks: a log's index has the time of day, and the record
/// has monotonic time.
const CLOCK_MARGIN_MS: u64 = 100;

/// Returns the byte ranges of a node's log that were written while it had no excuse, in order.
/// `folder` is the node's folder.
pub fn unexcused_parts(
    plan: &Plan,
    record: &RunRecord,
    node: Node,
    folder: &Path,
) -> Vec<Range<u64>> {
    let mut parts = Vec::new();
    let mut from = 0;
    for excused in excused_parts(plan, record, node, folder) {
        parts.push(from..excused.start);
        from = excused.end;
    }
    parts.push(from..u64::MAX);
    parts.retain(|part| !part.is_empty());
    parts
}

fn excused_parts(plan: &Plan, record: &RunRecord, node: Node, folder: &Path) -> Vec<Range<u64>> {
    let (now, now_ms) = (Instant::now(), unix_ms());
    let to_unix_ms = |at: Instant| {
        // Subtracting instants saturates, so at least one of these is zero.
        let [ahead, ago] = [at - now, now - at].map(|it| it.as_millis() as u64);
        (now_ms + ahead).saturating_sub(ago)
    };
    // The log's index records how large the file was at which time.
    let growth = log_index::read(folder).remove(Path::new("log"));

    let mut parts = Vec::new();
    for time in excused_times(plan, record, node, now) {
        // Without an index, any line may have been written during this time.
        let Some(growth) = &growth else {
            parts.push(0..u64::MAX);
            continue;
        };

        let from = to_unix_ms(time.start).saturating_sub(CLOCK_MARGIN_MS);
        let mut bytes = growth.bytes_during(from..to_unix_ms(time.end));
        // The index may lack the last lines of a run, so excuse everything up to the end.
        if time.end >= now {
            bytes.end = u64::MAX;
        }
        parts.push(bytes);
    }
    parts.retain(|part| !part.is_empty());
    merge_ranges(parts)
}

/// Returns the periods in which a node may panic. The panic may come some time after its cause, so
/// each period has a margin, `grace`. That is the run's time limit for recovering from a fault.
fn excused_times(plan: &Plan, record: &RunRecord, node: Node, now: Instant) -> Vec<Range<Instant>> {
    let (origin, grace) = (record.timeline.origin, plan.recovery_limit());
    let mut times = Vec::new();
    for fault in record
        .course
        .faults
        .iter()
        .filter(|it| gives_reason_to_exit(it, node))
    {
        let window = fault_window(fault);
        let healed = origin.checked_add(window.end).unwrap_or(now);
        times.push(origin + window.start..healed + grace);
    }

    if plan.system.info.restarts_of(node).is_some() {
        for exit in record.nodes.restarts.iter().filter(|it| it.node == node) {
            let began = exit.at.checked_sub(grace).unwrap_or(record.timeline.began);
            times.push(began..exit.at + grace);
        }
    }
    times
}

/// Returns whether a fault gave this node a reason to exit: failing calls, or a damaged file that
/// it refused.
fn gives_reason_to_exit(fault: &FaultReport, node: Node) -> bool {
    // `ExitEffect::Maybe` marks the kinds that take a resource away, over which some programs exit.
    let has_failing_calls = fault.fault.info().ends == ExitEffect::Maybe && may_have_hit(fault);
    fault.targets.contains(&node_name(node))
        // `PUT_BACK` records that the node refused its damaged file, and got the original back.
        && (has_failing_calls || fault.evidence.facts.contains_key(PUT_BACK))
}

/// Returns false if a fault on calls or files is known to have hit none.
pub fn may_have_hit(fault: &FaultReport) -> bool {
    match fault.outcome {
        Outcome::Skipped => false,
        // Tribunal sees each call that a disk fails and each file that it damages, so `effective`
        // is reliable for those. A fault with the scope `Files` limits the number of open files.
        // Tribunal does not see the calls that then fail, so it may always have hit one.
        Outcome::Installed => fault.effective || fault.fault.info().strikes == FaultScope::Files,
        Outcome::Indeterminate => true,
    }
}
