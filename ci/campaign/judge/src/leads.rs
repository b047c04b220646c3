//! Adds *leads* to the first violation of a run: the faults and the log lines that may point to its
//! cause. An outage that leaves the verdict unknown gets them too.
//!
//! `add_to` takes these steps:
//!
//! 1. Find the violation's `Trail`: the period and the operations around it. For a violation in the
//!    history, the *diagnosis* of its counterexample has one. For any other, such as a crash, it is
//!    made from the run's record, by the module `trails`.
//! 2. Narrow the trail to the rounds since the system was last known to be right.
//! 3. Rank the faults by how well they fit the trail, and search the nodes' logs around it. Both go
//!    into the `circumstances` of the checker's result.
//! 4. In two cases, add a hint to the result's headline, which says where to look first.
//! 5. Name the round to blame.
//!
//! The hints of step 4 are for systems of several services:
//!
//! | violation | the hint names |
//! |---|---|
//! | a wrong *eventual* read, which must be right only once background work is done | the nodes that have stopped talking to a service, or else the services that work in the background |
//! | a test that never passed again after a fault | the nodes that have stopped talking to a service |

mod trails;

use tribunal_histories::Value;
use tribunal_plan::folder::RunFolder;
use tribunal_record::RunRecord;
use tribunal_report::circumstances::{ChangedKey, Circumstances, NearbyFault};
use tribunal_report::node_logs::LogTime;
use tribunal_report::rare_lines::LogSearch;
use tribunal_report::run::RunReport;
use tribunal_report::stack::{EdgeReport, ServiceReport};
use tribunal_report::trail::{RankedFault, Span, TimedFault, Trail};
use tribunal_report::witness::WitnessFields;
use tribunal_terminal::exit::Conclusion;
use tribunal_workload::key_of_step;

use self::trails::{find_outage, first_test_without_recovery, trail_in_record};
use super::edges::NodeEdges;
use super::history::Refutation;
use super::suspects;

/// The precision of a log line's time, which comes from the next poll of its file or from a coarse
/// kernel clock.
const LOG_PRECISION_MS: LogTime = 25;

/// Adds the leads to a report. `refutation` is the counterexample, if the history has one. `edges`
/// are the connections between services.
pub fn add_to(
    report: &mut RunReport,
    record: &RunRecord,
    edges: &NodeEdges,
    refutation: Option<&Refutation>,
    folder: &RunFolder,
) {
    if report.verdict == Conclusion::Unknown {
        return add_to_outage(report, record, folder);
    }

    let eventual_read_hint =
        silence_hint(edges).or_else(|| background_hint(&report.services, &report.edges));
    let checks = report.checks.iter_mut();
    for check in checks.filter(|check| check.verdict == Conclusion::Invalid) {
        let refutation_of_check = refutation.filter(|it| it.checker == check.checker);
        let trail = match refutation_of_check {
            Some(refutation) => refutation.diagnosis.trail.clone(),
            None => trail_in_record(check, record, edges),
        };
        let Some(mut trail) = trail else {
            continue;
        };

        // The faults are recorded twice, in the history and in the report. The diagnosis of a
        // counterexample has used the history's record to name a fault in its headline. So if the
        // run has a counterexample, for whichever check, use that record here too.
        let all_faults = match refutation {
            Some(refutation) => TimedFault::all_of_history(&refutation.excerpt.history),
            None => TimedFault::all_of_run(&report.faults),
        };

        // The check after each round reads keys back. The last round that read the keys which are
        // now wrong shows when they were still right.
        let keys = refutation_of_check.and_then(wrong_keys);
        suspects::fit_to_rounds(&mut trail, keys.as_deref(), &record.course, &all_faults);

        let ranked = trail.rank(all_faults);
        let leads = collect(&trail, &ranked, report.began_unix_ms, folder);

        // An eventual read that stays wrong means that some background work was never done. So
        // point to the services that do such work.
        if let Some(headline) = check.says.as_mut().filter(|_| is_of_eventual_read(&trail)) {
            headline.extend(eventual_read_hint);
        } else if first_test_without_recovery(check, record).is_some() {
            let headline = check.says.get_or_insert_default();
            headline.extend(silence_hint(edges));
        }

        let is_in_history = refutation_of_check.is_some();
        report.failed_in = suspects::find_failed_round(&record.course, Some(&leads), is_in_history);
        check.circumstances = Some(leads);
        // Only the first violation with a trail gets leads.
        return;
    }

    // No violation has a trail.
    if report.verdict == Conclusion::Invalid {
        let (leads, is_in_history) = (None, false);
        report.failed_in = suspects::find_failed_round(&record.course, leads, is_in_history);
    }
}

/// Returns whether the wrong operation is an eventual read. Only such a trail lists the changes to
/// its key.
fn is_of_eventual_read(trail: &Trail) -> bool {
    trail.changes.is_some()
}

/// Returns the keys of the operation that completes the violation. Returns `None` for an eventual
/// read: it may be wrong until the end of the run, so no earlier round proves that its key was
/// right.
fn wrong_keys(refutation: &Refutation) -> Option<Vec<Value>> {
    let diagnosis = &refutation.diagnosis;
    if is_of_eventual_read(diagnosis.trail.as_ref()?) {
        return None;
    }

    let witness = WitnessFields::of(&refutation.judged.witness.as_ref()?.0);
    let invoked = diagnosis.wrong_operation.or(witness.invocations().max())?;
    let event = refutation
        .excerpt
        .history
        .events
        .iter()
        .find(|it| it.index == invoked)?;
    Some(match (&event.key, &event.value) {
        // A transaction has no key itself, but each of its micro-operations has one.
        (None, Value::List(steps)) => steps.iter().filter_map(key_of_step).cloned().collect(),
        (key, _) => vec![key.clone().unwrap_or(Value::Null)],
    })
}

/// Adds leads to the first check with an unknown verdict, if the run had an outage.
fn add_to_outage(report: &mut RunReport, record: &RunRecord, folder: &RunFolder) {
    let mut checks = report.checks.iter_mut();
    let unknown = checks.find(|check| check.verdict == Conclusion::Unknown);
    if let Some((check, time)) = unknown.zip(find_outage(&record.course)) {
        let trail = Trail::before(time);
        let faults = trail.rank(TimedFault::all_of_run(&report.faults));
        check.circumstances = Some(collect(&trail, &faults, report.began_unix_ms, folder));
    }
}

/// Returns a sentence, with a leading space, that names the nodes that have stopped talking to a
/// service.
fn silence_hint(edges: &NodeEdges) -> Option<String> {
    let silent = edges.describe_silent();
    (!silent.is_empty()).then(|| format!(" Look here first: {}.", silent.join("; ")))
}

/// Returns a sentence, with a leading space, that names the services that nothing calls. All their
/// own calls are background work. A service with `once` runs only during the start, and is left
/// out.
fn background_hint(services: &[ServiceReport], edges: &[EdgeReport]) -> Option<String> {
    let calls = || edges.iter().filter(|edge| edge.from != edge.to);
    let is_in_background = |service: &&ServiceReport| {
        let is_called = service.clients || calls().any(|edge| edge.to == service.name);
        !service.once && !is_called && calls().any(|edge| edge.from == service.name)
    };
    let found = services.iter().filter(is_in_background);
    match Vec::from_iter(found.map(|service| service.name.as_str()))[..] {
        [] => None,
        [only] => Some(format!(
            " Look at {only} first: it is the one service that only works in the background."
        )),
        ref all => Some(format!(
            " Look first at the services that only work in the background: {}.",
            all.join(", ")
        )),
    }
}

/// Searches the logs around a trail, and combines the lines found with the ranked faults.
fn collect(
    trail: &Trail,
    faults: &[RankedFault],
    began_unix_ms: u64,
    folder: &RunFolder,
) -> Circumstances {
    let widen = |time: &Span| ms(time.start) - LOG_PRECISION_MS..ms(time.end) + LOG_PRECISION_MS;
    // The times closest to the violation: those of its operations, and of the likeliest fault.
    // Their log lines come first.
    let close_times = Vec::from_iter(trail.close_times(faults).iter().map(widen));
    let search = LogSearch {
        began_unix_ms,
        window: widen(&trail.window),
        close_times: &close_times,
    };
    let found = search.run(folder.absolute());

    let changes = trail.changes.as_ref().map(|changes| ChangedKey {
        key: changes.key.clone(),
        from_ms: ms(changes.time.start),
        until_ms: ms(changes.time.end),
        failing_keys: changes.of_failing_keys.len(),
    });
    let nearby = faults.iter().map(|ranked| {
        let TimedFault {
            id, outline, time, ..
        } = &ranked.fault;
        NearbyFault {
            id: *id,
            says: outline.describe_with_losses(),
            from_ms: ms(time.start),
            until_ms: (time.end != u64::MAX).then(|| ms(time.end)),
            failing_keys: is_of_eventual_read(trail).then_some(ranked.failing_keys),
        }
    });
    Circumstances {
        from_ms: ms(trail.window.start),
        until_ms: ms(trail.window.end),
        close_times: close_times.iter().map(|it| [it.start, it.end]).collect(),
        faults: nearby.collect(),
        changes,
        log_lines: found.lines,
        partial_logs: found.partial_logs,
    }
}

fn ms(ns: u64) -> LogTime {
    (ns / 1_000_000) as LogTime
}
