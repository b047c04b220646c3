//! The checkers that judge the record of a run. They read files and start nothing.
//!
//! | checker | invalid | unknown |
//! |---|---|---|
//! | `linearizability` | the operations on a key have no valid order | out of time or memory |
//! | `isolation` | no order of the transactions explains their reads | – |
//! | `bank` | a read of all accounts has a wrong total, or a negative balance | – |
//! | `termination` | a transaction stayed open after the heal | a node did not answer |
//! | `detection` | a failed node is not suspected, or a healthy one is suspected forever | a node did not answer |
//! | `local-reads` | a read does not match its position | – |
//! | `answers` | – | a driver's answer could not be read |
//! | `own-check` | the workload's own command exits with 1 | it exits with 2, or is out of time |
//! | `tests` | a test of the user's fails | no execution that met a fault has a result, or none contacted a node |
//! | `log-lines`, `assertions` | a log has a forbidden line; an assertion of an SDK fails | a part of them could not be read |
//! | `digest` | replicas differ at the same position, or one does not catch up | positions never met |
//! | `trace` | a node did not do what its state machine requested | a node took no step |
//! | `liveness` | after the heal, the cluster or one of its nodes did not serve; or the other nodes did not serve while a few stayed broken | a fault was not healed |
//! | `availability` | fewer operations succeeded than the user asked for | – |
//! | `crash` | a node exited or panicked by itself | another process killed a node |
//! | `activity` | – | too little happened, or no fault explains a long outage |
//!
//! A missed deadline on an overloaded machine is unknown ([`super::deadlines`]).

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::time::Duration;

use serde_json::json;
use tribunal_nemesis::nemesis::PUT_BACK;
use tribunal_nemesis::process::ExitEvent;
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{ExitEffect, FaultKind, FaultReport, Outcome, node_name};

use super::digests::Digests;
use super::in_doubt::{self, Termination};
use super::minority_loss::MinorityLoss;
use super::uptime::LoadUptime;
use super::{detection, thin};
use crate::campaign::Campaign;
use crate::campaign::cluster::final_reads::MissedReads;
use crate::campaign::cluster::run_state::RunState;
use crate::campaign::cluster::versions;
use crate::campaign::conduct::{NoRecovery, RunRecord};
use crate::campaign::folder::RunFolder;
use crate::campaign::options::contract::beyond_contract_reason;
use crate::campaign::options::types::List;
use crate::report::counts::OpCounts;
use crate::report::failure::{Failure, FailureKind};
use crate::report::run::{Check, DIGEST, LINEARIZABILITY, LIVENESS};
use crate::terminal::exit::Conclusion;
use crate::terminal::output::joined;
use crate::terminal::units::{HumanTime, plural};

/// Rust's panic message. A crash in other languages shows in the exit code.
const PANIC: &str = "panicked at";

const PANIC_LINES: usize = 12;

pub fn check_detection(
    run: &RunState,
    record: &RunRecord,
    folder: &RunFolder,
) -> anyhow::Result<Check> {
    let nodes = run.plans.len() as u8;
    let healed = (record.is_healed() && !record.interrupted).then_some(record.healing.healed_ns);
    let facts = detection::DetectionRun {
        nodes,
        faults: &record.faults,
        detects: run.system.detects(nodes),
        healed: healed.filter(|at| *at > 0),
    };
    detection::check(&facts, folder)
}

pub fn check_crashes(run: &RunState, record: &RunRecord, folder: &RunFolder) -> Check {
    let nodes = run.plans.len() as u8;
    let about = match run.system.is_elsewhere() {
        false => format!("none of {nodes} nodes crashed or panicked"),
        true => format!("no panic in the logs of {nodes} nodes, which run elsewhere"),
    };
    let is_own = |event: &&ExitEvent| !event.exit.from_outside();
    let mut own = record.exits.iter().filter(is_own);
    if let Some(event) = own.next() {
        let mut check = crash_result(event, 1 + own.count());
        let at = event.at.saturating_duration_since(run.recorder.started());
        let versions = versions::describe_at(&record.versions, at);
        check.says = check.says.map(|says| says + &versions);
        return check;
    }
    let refused = |node: u8| {
        let mut faults = record.faults.iter();
        let name = node_name(node);
        faults.any(|fault| {
            let lacks = fault.fault.info().ends == ExitEffect::Maybe;
            fault.targets.contains(&name)
                && (fault.evidence.facts.contains_key(PUT_BACK)
                    || lacks && fault.outcome != Outcome::Skipped)
        })
    };
    // A node may panic over damaged files, and over calls that failed.
    let is_left = |node: &u8| !refused(*node) && !record.restarts.contains(*node);
    for node in (1..=nodes).filter(is_left) {
        let log = folder.node(node).join("log");
        if let Some(lines) = find_panic(&log) {
            let witness =
                json!({ "node": format!("n{node}"), "exit": null, "log": log, "lines": lines });
            let (about, shown) = (format!("n{node} panicked"), log_tail(&log, &lines));
            let says = FailureKind::NodePanicked.because(format!("{about}."));
            return Check::invalid("crash", about, witness, shown).saying(says);
        }
    }
    match record.exits.first() {
        Some(ExitEvent { node, exit, .. }) => {
            let node = node_name(*node);
            let why = "another process sent the signal, or the kernel ran out of memory";
            let reason = FailureKind::KilledFromOutside.because(format!("{node} {exit}: {why}"));
            Check::unknown("crash", about, reason)
        }
        None => Check::valid("crash", about),
    }
}

fn crash_result(event: &ExitEvent, count: usize) -> Check {
    let (node, exit) = (node_name(event.node), event.exit);
    let about = match count {
        1 => format!("{node} {exit} unexpectedly"),
        _ => format!("{node} {exit} unexpectedly, the first of {count} crashes"),
    };
    // With backtraces, the last lines do not show the reason.
    let lines = find_panic(&event.log).unwrap_or_else(|| event.last_lines.clone());
    let shown = log_tail(&event.log, &lines);
    let (exit, log) = (exit.to_string(), &event.log);
    let witness = json!({ "node": node, "exit": exit, "log": log, "lines": lines });
    let says = format!("{node} {exit}.");
    Check::invalid("crash", about, witness, shown)
        .saying(FailureKind::NodeEnded(exit).because(says))
}

fn log_tail(log: &Path, lines: &[String]) -> String {
    let lines = lines.iter().map(|line| format!("\n  {line}"));
    format!("the end of {}:{}", log.display(), lines.collect::<String>())
}

fn find_panic(log: &Path) -> Option<Vec<String>> {
    // A missing log shows elsewhere.
    let lines = BufReader::new(File::open(log).ok()?).lines();
    let lines = lines.map_while(Result::ok);
    let found = lines.skip_while(|line| !line.contains(PANIC));
    let found: Vec<String> = found.take(PANIC_LINES).collect();
    (!found.is_empty()).then_some(found)
}

/// Turns a valid verdict into an unknown one if the online checker found a violation. One of the
/// two checkers must be wrong.
pub fn cross_check(record: &RunRecord, checks: &mut [Check]) {
    let online = record.online.as_ref();
    let Some((key, event)) = online.and_then(|seen| seen.violation.as_ref()) else {
        return;
    };
    for check in checks.iter_mut() {
        if check.checker == LINEARIZABILITY && check.verdict == Conclusion::Valid {
            let why = format!(
                "the checker contradicts itself: during the run it found a violation on key {key} at \
                 event {event}"
            );
            let reason = FailureKind::CheckerContradiction.because(why);
            *check = Check::unknown(LINEARIZABILITY, check.about.clone(), reason);
        }
    }
}

/// The check of a run that lost an answer, which may have been a wrong one.
pub fn check_unreadable_answer(why: String) -> Check {
    let reason = FailureKind::UnreadableAnswer.because(why);
    Check::unknown("answers", "an answer is missing from the history", reason)
}

/// The faults of a run that the system does not claim to survive.
pub fn unpromised_kinds(
    campaign: &Campaign,
    schedule: &Schedule,
    faults: &[FaultReport],
) -> Vec<FaultKind> {
    let was_injected = |index: &usize| {
        let is_it = |report: &&FaultReport| report.id == *index as u64;
        let report = faults.iter().find(is_it);
        report.is_some_and(|report| report.outcome != Outcome::Skipped)
    };
    let kind = |index: usize| match schedule.faults.get(index) {
        Some(fault) => Some(fault.fault),
        None => schedule.last.as_ref().map(|last| last.fault),
    };
    let unpromised = campaign.unpromised_faults(schedule).into_iter();
    let kinds: BTreeSet<FaultKind> = unpromised.filter(was_injected).filter_map(kind).collect();
    kinds.into_iter().collect()
}

/// Turns violations into unknown verdicts if there were faults that the system does not claim to
/// survive. The evidence stays.
pub fn excuse_violations(checks: &mut [Check], system: &str, unpromised: &[FaultKind]) {
    let faults = List(unpromised.to_vec()).to_string();
    let is_excused =
        |check: &&mut Check| check.verdict == Conclusion::Invalid && !unpromised.is_empty();
    for check in checks.iter_mut().filter(is_excused) {
        let what = check.says.as_ref().unwrap_or(&check.about);
        check.reason = Some(beyond_contract_reason(what, system, &faults));
        check.kind = Some(FailureKind::BeyondContract);
        check.verdict = Conclusion::Unknown;
    }
}

/// Checks that replicas are equal at equal positions, and reach the same one.
pub fn check_digests(record: &RunRecord) -> Option<Check> {
    Some(match &record.digests {
        Digests::Skipped | Digests::NothingToCompare => return None,
        Digests::Equal(replicas) => {
            let (count, applied) = (replicas.len(), replicas[0].applied);
            let about = format!("{count} replicas are equal at position {applied}");
            Check::valid(DIGEST, about)
        }
        Digests::Agree(nodes) => Check::valid(DIGEST, format!("{nodes} nodes hold the same")),
        Digests::Disagree(why) => Check::invalid(DIGEST, why, json!({ "why": why }), why.clone()),
        Digests::Different(one, other) => {
            let shown = format!(
                "replicas differ at position {}: {} has digest {:016x}, and {} has {:016x}",
                one.applied, one.node, one.digest, other.node, other.digest
            );
            Check::invalid(DIGEST, shown.clone(), json!([one, other]), shown)
        }
        Digests::Behind(lag) => {
            let (stays, ahead) = (&lag.stays, &lag.ahead);
            let still = HumanTime(Duration::from_millis(lag.still_ms));
            let shown = format!(
                "{} does not catch up after the heal: it has been at position {} for {still}, and {} is at {}",
                stays.node, stays.applied, ahead.node, ahead.applied
            );
            // A node may be waiting for one that is gone, or for a leader.
            match record.is_healed() && record.recovered.is_some() {
                true => Check::invalid(DIGEST, shown.clone(), json!(lag), shown),
                false => Check::unknown(
                    DIGEST,
                    "replicas compared",
                    FailureKind::ReplicasApart.because(shown),
                ),
            }
        }
        Digests::Apart(replicas, silent) => {
            let places = replicas.iter();
            let places = places.map(|replica| format!("{} at {}", replica.node, replica.applied));
            let silent = (*silent > 0).then(|| format!("{silent} silent"));
            let places = joined(places.chain(silent), ", ");
            let why = "the replicas did not reach the same position after the load";
            let reason = FailureKind::ReplicasApart.because(format!("{why}: {places}"));
            Check::unknown(DIGEST, "replicas compared", reason)
        }
    })
}

/// Checks that all transactions are decided after the heal. `None` without transactions or load.
pub fn check_termination(record: &RunRecord) -> Option<Check> {
    let found = match record.is_healed() {
        true => &record.termination,
        // A missing node may be the one that knows the decision.
        false => &Termination::Skipped,
    };
    Some(in_doubt::check(found, record.blocked.as_ref()?))
}

/// Checks that the healed cluster serves again, with every node. `None` if the run ended before.
pub fn check_liveness(record: &RunRecord, nodes: u8) -> Option<Check> {
    let survivors = record.survivors.as_ref();
    let is_well = record.is_healed() && record.recovered.is_some();
    let reads = record.unanswered.as_ref().filter(|_| is_well);
    let found = [
        check_recovery(record),
        survivors.and_then(|it| check_minority(it, record.is_healed())),
        reads.and_then(|missed| check_final_reads(missed, nodes.into())),
    ];
    let found = found.into_iter().flatten();
    found.max_by_key(|check| check.verdict)
}

fn check_recovery(record: &RunRecord) -> Option<Check> {
    let (since, healed) = match record.faults.is_empty() {
        true => ("after the load", ""),
        false => ("after the heal", ", though every fault was healed"),
    };
    if let Some(recovered) = record.recovered {
        let mut about = format!("served {} {since}", HumanTime(recovered));
        if let Some(alone) = record.survivors.as_ref().filter(|it| it.missing.is_empty()) {
            let served = format!(" served {}", HumanTime(alone.time));
            about += &format!("; {}", alone.describe(&served));
        }
        return Some(Check::valid(LIVENESS, about));
    }
    let NoRecovery { time, why } = record.stuck.as_ref()?;
    let about = format!("served nothing for {} {since}", HumanTime(*time));
    let says = FailureKind::NoRecovery.because(format!("The cluster {about}{healed}."));
    let outage = Check::invalid(LIVENESS, about, json!({ "why": why }), why.clone()).saying(says);
    Some(excuse_outage(outage, record.is_healed()))
}

/// Checks that the other nodes serve while a few stay broken. `None` if they did.
fn check_minority(survivors: &MinorityLoss, is_healed: bool) -> Option<Check> {
    if survivors.missing.is_empty() {
        return None;
    }
    let about = survivors.describe("");
    let missing = survivors.missing.join(", ");
    let shown = format!("{about}: {missing} for {}", HumanTime(survivors.time));
    let says = FailureKind::MinorityOutage.because(format!("{}.", FailureKind::MinorityOutage));
    let witness = json!({ "away": survivors.last, "why": survivors.missing });
    let outage = Check::invalid(LIVENESS, about, witness, shown).saying(says);
    Some(excuse_outage(outage, is_healed))
}

/// Checks that every node that ever served clients does so after the heal. Others may be standbys.
fn check_final_reads(unanswered: &[MissedReads], nodes: usize) -> Option<Check> {
    let others_did = does_any_serve(unanswered, nodes);
    let is_silent = |node: &&MissedReads| {
        let is_answer = node.why.is_none() || node.refused && others_did;
        node.served && !is_answer
    };
    let silent = unanswered.iter().find(is_silent)?;
    let (node, time) = (node_name(silent.node), HumanTime(silent.time));
    let others = if others_did { ", while others did" } else { "" };
    let about = if silent.answers == 0 {
        format!("{node} answered no read for {time} after the heal{others}")
    } else {
        let answered = plural(silent.answers, "final read");
        let open = &silent.first;
        format!(
            "{node} stopped answering after the heal: it answered {answered}, and then not {open} for {time}"
        )
    };
    let why = silent.why.clone().unwrap_or_default();
    let error = why.lines().next().unwrap_or_default();
    let says = FailureKind::SilentNode.because(format!("{about}. The last error was `{error}`."));
    let outage = Check::invalid(LIVENESS, about, json!({ "node": node, "why": why }), why);
    Some(outage.saying(says))
}

fn does_any_serve(unanswered: &[MissedReads], nodes: usize) -> bool {
    let in_vain = unanswered.iter().filter(|node| node.why.is_some());
    in_vain.count() < nodes
}

/// Excuses an outage if something is still broken.
fn excuse_outage(outage: Check, is_healed: bool) -> Check {
    if is_healed {
        return outage;
    }
    let excuse = FailureKind::NotHealed.because("a node crashed, or a fault was not healed");
    Check::unknown(LIVENESS, outage.about, excuse)
}

/// Checks that at least this share of the operations succeeded.
pub fn check_availability(wanted: f64, counts: OpCounts) -> Check {
    let (ok, all, percent) = (counts.ok, counts.total(), wanted * 100.0);
    let about = format!("{ok} of {all} operations succeeded, and {percent} % must");
    if ok as f64 >= wanted * all as f64 {
        return Check::valid("availability", about);
    }

    let says = FailureKind::LowAvailability.because(format!("Only {about}."));
    Check::invalid("availability", about, json!(counts), String::new()).saying(says)
}

pub fn operations_without_effect(run: &RunState, campaign: &Campaign) -> Vec<String> {
    let operations = run.meter().by_operation();
    // Only the user's clients know which operations they draw.
    if run.entry.has_own_operations() {
        let failing = operations.into_iter().filter(|it| it.counts.ok == 0);
        return failing.map(|it| it.f).collect();
    }

    let has_effect = |f: &&str| operations.iter().any(|it| it.f == *f && it.counts.ok > 0);
    let missing = campaign.operations().filter(|f| !has_effect(f));
    missing.map(str::to_owned).collect()
}

/// Checks that enough happened for the run to mean something.
pub fn check_activity(
    run: &RunState,
    record: &RunRecord,
    campaign: &Campaign,
    needed: &[FaultKind],
) -> Check {
    // It comes first, because other reasons may follow from it.
    let uptime = record.uptime.as_ref();
    let mut missing = Vec::from_iter(uptime.and_then(LoadUptime::unexplained_failure));
    for operation in operations_without_effect(run, campaign) {
        let error = run.meter().common_error(&operation);
        let error = error.map_or_else(String::new, |error| format!(" ({error})"));
        let kind = FailureKind::OperationWithoutEffect(operation);
        missing.push(kind.clone().because(format!("{kind}{error}")));
    }

    let faults = &record.faults;
    let effective = faults.iter().filter(|fault| fault.effective).count();
    let (ok, all) = (run.meter().all.ok, faults.len());
    let mut about = format!("{ok} operations and {effective} of {all} faults took effect");
    // `--faults all` needs only one, and a series needs every kind only once in all its runs.
    // A run of a swarm has only a few of all kinds.
    let can_leave_to_others = !campaign.all_faults || campaign.has_drawn_faults;
    if (campaign.all_faults && effective > 0) || (campaign.in_series && can_leave_to_others) {
        let mut without = needed.to_vec();
        without.retain(|kind| why_no_effect(*kind, faults).is_some());
        if !without.is_empty() {
            about += &format!("; without effect: {}", List(without));
        }
    } else {
        missing.extend(needed.iter().filter_map(|it| why_no_effect(*it, faults)));
    }

    if let Some(flood) = &record.flood {
        // It explains everything else that is missing.
        return Check::unknown("activity", about, FailureKind::Flood.because(flood));
    }
    missing.extend(why_incomplete(run, record, campaign));

    let Some(first) = missing.first() else {
        return Check::valid("activity", about);
    };
    let all_reasons = joined(missing.iter().map(|reason| &reason.text), "; ");
    Check::unknown("activity", about, first.kind.clone().because(all_reasons))
}

/// Returns the reasons why the run did not come to a proper end, or tested too little.
fn why_incomplete(run: &RunState, record: &RunRecord, campaign: &Campaign) -> Vec<Failure> {
    if record.interrupted {
        let cause = record.interruption();
        let why = format!("{cause}: the checks cover only what was recorded until then");
        return vec![FailureKind::Interrupted.because(why)];
    }

    let mut reasons = Vec::new();
    for fault in &record.healing.unhealed {
        reasons.push(FailureKind::NotHealed.because(format!("not healed: {fault}")));
    }
    reasons.extend(why_unsettled(record, campaign.nodes));
    if record.unanswered.is_some() {
        let unread = run.unread_writes().describe();
        reasons.extend(unread.map(|why| FailureKind::UnreadWrites.because(why)));
    }
    if !record.stopped {
        reasons.extend(thin::find_reasons(campaign, run, record));
    }
    reasons
}

/// Reports a kind of fault that never took effect. One effective fault is enough: the cluster may
/// often have no leader for the others to hit.
fn why_no_effect(kind: FaultKind, faults: &[FaultReport]) -> Option<Failure> {
    let mut mine = faults.iter().filter(|fault| fault.fault == kind);
    if mine.clone().any(|fault| fault.effective) {
        return None;
    }
    let why = mine.find_map(|fault| fault.reason.clone());
    let why = why.map_or_else(String::new, |why| format!(" ({why})"));
    Some(FailureKind::FaultWithoutEffect(kind).because(format!("no {kind} took effect{why}")))
}

fn why_unsettled(record: &RunRecord, nodes: u8) -> Option<Failure> {
    if let Some(why) = &record.never_served {
        return Some(FailureKind::NeverServed.because(why));
    }
    if record.recovered.is_none() && !record.stopped {
        let why = "the cluster did not serve again in time after the heal";
        return Some(FailureKind::NoRecovery.because(why));
    }
    let unanswered = record.unanswered.as_ref()?;
    let others_did = does_any_serve(unanswered, nodes.into());
    let silent = unanswered.iter();
    let refuses = |node: &MissedReads| node.refused && !(node.slow && node.served);
    let silent = silent.filter(|node| !(refuses(node) && others_did));
    let silent = silent.map(|node| {
        let name = node_name(node.node);
        let (reads, first) = (node.reads, &node.first);
        let Some(error) = &node.why else {
            return format!("the final read {first} at {name} did not come to an end in time");
        };
        format!("{reads} final reads of {name} had no answer in time (last: {error})")
    });
    let silent: Vec<String> = silent.collect();
    if silent.is_empty() {
        return None;
    }
    Some(FailureKind::UnfinishedFinalReads.because(silent.join(", ")))
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use tribunal_nemesis::process::{Exit, ExitRequest};

    use super::*;

    #[test]
    fn a_panic_is_found_in_a_log() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(
            file.path(),
            "fine\nthread 'main' panicked at x.rs:1:\nboom\n",
        )
        .unwrap();
        assert_eq!(find_panic(file.path()).unwrap().len(), 2);
        std::fs::write(file.path(), "fine\n").unwrap();
        assert_eq!(find_panic(file.path()), None);
    }

    #[test]
    fn a_node_that_ended_is_told_with_its_last_words() {
        let check = crash_result(
            &ExitEvent {
                node: 2,
                pid: 1,
                exit: Exit::Code(3),
                asked: ExitRequest::Nothing,
                last_lines: vec!["no disk".to_owned(), "  at x.py:1".to_owned()],
                log: "nodes/2/log".into(),
                at: Instant::now(),
            },
            1,
        );
        assert_eq!(check.says.as_deref(), Some("n2 exited with code 3."));
        let shown = "the end of nodes/2/log:\n  no disk\n    at x.py:1";
        assert_eq!(check.shown.as_deref(), Some(shown));
    }

    #[test]
    fn beyond_its_contract_no_system_is_refuted_and_the_evidence_stays() {
        let refuted = || Check::invalid("crash", "n1 ended", json!(1), "no disk".to_owned());
        let mut checks = [refuted(), Check::valid("digest", "equal")];
        excuse_violations(&mut checks, "mykv", &[]);
        assert_eq!(checks[0].verdict, Conclusion::Invalid);
        excuse_violations(&mut checks, "mykv", &[FaultKind::DiskError]);
        let [crash, digest] = checks;
        assert_eq!(
            (crash.verdict, crash.witness),
            (Conclusion::Unknown, Some(json!(1)))
        );
        let reason = "n1 ended, under faults that mykv does not claim to survive (disk-error)";
        assert_eq!(crash.reason.as_deref(), Some(reason));
        assert_eq!(digest.verdict, Conclusion::Valid);
    }

    #[test]
    fn whoever_is_left_must_serve_unless_a_fault_remains() {
        let seconds = Duration::from_secs;
        let last = r#"{"fault":"pause","targets":["n1","n4"]}"#;
        let judged = |serve: bool, is_healed| {
            let missing = if serve {
                vec![]
            } else {
                vec!["no write took effect".to_owned()]
            };
            let survivors = MinorityLoss {
                last: serde_json::from_str(last).unwrap(),
                nodes: 5,
                time: seconds(30),
                missing,
            };
            let check = check_minority(&survivors, is_healed)?;
            Some((check.verdict, check.about))
        };
        let about = "3 of 5 nodes after n1 and n4 were paused".to_owned();
        let unknown = Some((Conclusion::Unknown, about.clone()));
        assert_eq!(judged(true, true), None);
        assert_eq!(judged(false, true), Some((Conclusion::Invalid, about)));
        assert_eq!(judged(false, false), unknown);
    }

    #[test]
    fn a_node_is_silent_unless_it_is_never_at_rest_or_leaves_it_to_others() {
        let reads = |why: Option<&str>| MissedReads {
            node: 3,
            reads: 7,
            first: "`poll 20` of key 4".to_owned(),
            answers: 0,
            time: Duration::from_secs(30),
            why: why.map(str::to_owned),
            refused: false,
            slow: false,
            served: true,
        };
        let silent = [reads(None), reads(Some("no leader"))];
        let check = check_final_reads(&silent, 5).unwrap();
        let about = "n3 answered no read for 30.0 s after the heal, while others did";
        assert_eq!(
            (check.about.as_str(), check.verdict),
            (about, Conclusion::Invalid)
        );
        assert!(check_final_reads(&silent[..1], 5).is_none());
        let spare = [MissedReads {
            served: false,
            ..reads(Some("no leader"))
        }];
        assert!(check_final_reads(&spare, 5).is_none());
        let standby = [MissedReads {
            refused: true,
            ..reads(Some("a standby"))
        }];
        assert!(check_final_reads(&standby, 2).is_none());
        let about = check_final_reads(&standby, 1).unwrap().about;
        assert_eq!(about, "n3 answered no read for 30.0 s after the heal");

        let stuck = [MissedReads {
            answers: 223,
            ..reads(Some("no leader"))
        }];
        let about = check_final_reads(&stuck, 3).unwrap().about;
        let expected = "it answered 223 final reads, and then not `poll 20` of key 4 for 30.0 s";
        assert!(about.ends_with(expected), "{about}");
    }

    #[test]
    fn a_kind_of_fault_is_missing_if_none_took_effect() {
        let report = |effective: bool| -> FaultReport {
            let (outcome, reason) = match effective {
                true => ("installed", None),
                false => ("skipped", Some("no node says that it leads")),
            };
            let report = json!({
                "id": 0, "fault": "membership", "shape": null, "targets": [],
                "outcome": outcome, "reason": reason, "effective": effective,
                "healed": effective, "evidence": {"says": "", "facts": {}}, "began_ns": 0,
            });
            serde_json::from_value(report).unwrap()
        };
        let mut faults = vec![report(false); 99];
        let said = "no membership took effect (no node says that it leads)";
        assert_eq!(
            why_no_effect(FaultKind::Membership, &faults).unwrap().text,
            said
        );
        assert_eq!(
            why_no_effect(FaultKind::Kill, &faults).unwrap().text,
            "no kill took effect"
        );
        faults.push(report(true));
        assert!(why_no_effect(FaultKind::Membership, &faults).is_none());
    }
}
