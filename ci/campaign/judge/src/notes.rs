//! Writes the notes next to the verdict of a run: things that a reader must know to trust it. They
//! are the lines `note:` of the report, and change no verdict. The variants of `RunNote` say how
//! the terminal shows them:
//!
//! - `Thin`: the run tested too little of something. These come first.
//! - `Telling`: a sentence that is always shown in full.
//! - `InParts`: a finding, perhaps with advice, which may be shortened to fit.
//!
//! `collect` joins four groups, in this order: `thin_notes`, `telling_notes`, a note on the live
//! check of the history, and `ineffective_faults`. Most other functions here write one kind of
//! note.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::thread;

use tribunal_checker::model::Access;
use tribunal_histories::Value;
use tribunal_nemesis::report::LATE;
use tribunal_nemesis::report::UNTESTED_DISKS;
use tribunal_nemesis::{FaultReport, Node, node_name};
use tribunal_plan::CONCURRENCY_MAX;
use tribunal_plan::Plan;
use tribunal_plan::folder::messages;
use tribunal_plan::load::DEFAULT_RATE;
use tribunal_record::RunRecord;
use tribunal_record::applied::GAP_MIN;
use tribunal_record::course::Course;
use tribunal_record::digests::Digests;
use tribunal_record::meter::LoadMeter;
use tribunal_report::counts::ByOperation;
use tribunal_report::note::NoteText;
use tribunal_report::run::{Check, PhaseReport, RunNote, ThinKind, ThinNote};
use tribunal_scripts::Step;
use tribunal_terminal::output::joined;
use tribunal_terminal::units::HumanTime;
use tribunal_workload::{Judge, WorkloadInfo};

use super::live::LiveResult;
use super::{
    assertions, containers, invariants, node_ends, outages, own_tests, thin, unmet_faults,
};

/// The most clients for each core that are worth suggesting. More mostly wait for the processor,
/// and for each other.
const CLIENTS_PER_CORE: f64 = 64.0;

/// A factor for the advised number of clients. By Little's law, a rate needs as many clients as the
/// rate times the wait for a response. But that wait grows with more clients, so advise extra ones.
const CLIENTS_HEADROOM: f64 = 2.0;

/// Returns all notes of a run. `live` is the result of checking the history while it was recorded,
/// and `load` has the counts of operations in the phase with faults.
pub fn collect(
    plan: &Plan,
    folder: &Path,
    record: &RunRecord,
    live: Option<&LiveResult>,
    load: Option<&PhaseReport>,
) -> Vec<RunNote> {
    let telling = telling_notes(plan, folder, record)
        .into_iter()
        .map(RunNote::Telling);
    let thin = thin_notes(plan, record, load).into_iter();
    let mut notes: Vec<RunNote> = thin.map(RunNote::Thin).chain(telling).collect();
    notes.extend(live.map(LiveResult::note));

    let faults = faults_not_left_to_scenarios(plan, &record.course);
    let without_effect = ineffective_faults(&faults).into_iter();
    notes.extend(without_effect.map(NoteText::finding).map(RunNote::InParts));
    notes
}

/// Returns the notes that are always shown in full.
fn telling_notes(plan: &Plan, folder: &Path, record: &RunRecord) -> Vec<String> {
    let mut notes = plan.system.unknown_operations();
    notes.extend(notes_on_the_end(plan, &record.course));
    notes.extend(note_on_changed_start(plan, &record.course));
    let promises = plan.system.wider_contract.lines();
    if !promises.is_empty() {
        notes.push(format!(
            "the campaign file changes the contract: {}",
            promises.join(", ")
        ));
    }
    // Only the faults of a given schedule have times that they must keep.
    let (generates_faults, plays_scenarios) = (plan.faults.is_drawn(), plan.faults.has_steps());
    if !generates_faults && !plays_scenarios {
        notes.extend(record.course.faults.iter().filter_map(late_fault_note));
    }
    notes.extend(unused_operations(plan.load.workload, &record.clients.meter));
    notes.extend(untested_disks(&record.course.faults));
    notes.extend(own_tests::notes(record));
    notes.extend(containers::notes(record));
    // Under `tribunal up` (`is_on_demand`), the user may never have asked for a clock fault.
    if !plan.faults.is_on_demand {
        for (service, why) in &plan.faults.without_clock {
            notes.push(format!("the fault clock leaves {service} out: {why}"));
        }
    }
    notes.extend(assertions::notes(&plan.system.info, record));
    notes.extend(invariants::notes(record));
    notes.extend(node_ends::restart_notes(&record.nodes.restarts));
    notes.extend(shares_note(&record.nodes.served));
    notes.extend(record.nodes.troubles.iter().cloned());
    let operations = record.clients.meter.all.total();
    notes.extend(messages::summarize(folder, operations));
    notes.extend(plan.system.info.conventions.notes(plan.system.nodes));

    notes
}

/// Returns the faults that need a note if they had no effect.
///
/// An optional scenario reports by itself that it missed its aim, so its faults need none. That
/// applies if all scenarios are optional, as generated ones always are. But no scenario says why a
/// power loss left a disk untested, so such a fault is kept.
fn faults_not_left_to_scenarios(plan: &Plan, course: &Course) -> Vec<FaultReport> {
    let mut faults = course.faults.clone();
    let plays_scenarios = plan.faults.has_steps();
    let mut from_file = plan.faults.playlist.iter().flat_map(|it| &it.scripts);
    if plays_scenarios && from_file.all(|it| it.is_optional) {
        let is_reported_by_scenario = |fault: &FaultReport| {
            plan.faults.is_scripted(fault.fault)
                && !fault.evidence.facts.contains_key(UNTESTED_DISKS)
        };
        faults.retain(|it| !is_reported_by_scenario(it));
    }
    faults
}

/// Returns a note if a counterexample rests on a refused `cas`. The mistake may be in a driver that
/// reports a conflict like a mismatch.
pub fn note_on_refused_cas(plan: &Plan, checks: &[Check]) -> Option<String> {
    // Only a system with a manifest has a driver that the user can correct.
    plan.system.info.manifest()?;
    let mut refuted = checks
        .iter()
        .filter_map(|it| it.witness.as_ref()?.get("refuted"));
    refuted
        .any(|it| it["f"] == "cas" && it["seen"] == false)
        .then(|| {
            "a cas that fails without an error claims that it found another value; if your driver also \
             reports conflicts that way, give them an error, or put `failed-cas = \"fail\"` at the top of the manifest, \
             and run again"
                .to_owned()
        })
}

/// Says how the requests were divided among nodes that share the work, such as the back ends of a
/// load balancer.
fn shares_note(served: &BTreeMap<Node, u64>) -> Option<String> {
    let all: u64 = served.values().sum();
    if all == 0 {
        return None;
    }
    let share = |(node, count): (&Node, &u64)| {
        format!(
            "{} {:.0}%",
            node_name(*node),
            100.0 * *count as f64 / all as f64
        )
    };
    let shares = joined(served.iter().map(share), ", ");
    Some(format!("the back ends served {all} requests: {shares}"))
}

/// Returns the reasons why a power loss that took effect has not tested all of a disk. A power loss
/// without any effect has a note of its own.
fn untested_disks(faults: &[FaultReport]) -> BTreeSet<String> {
    let effective = faults.iter().filter(|fault| fault.effective);
    let partial = effective.filter(|fault| fault.evidence.facts.contains_key(UNTESTED_DISKS));
    partial.filter_map(|fault| fault.reason.clone()).collect()
}

/// Returns a note if a node exited after a `start` step changed its command. A node that refuses a
/// mistyped flag looks like one that crashes.
fn note_on_changed_start(plan: &Plan, course: &Course) -> Option<String> {
    let node = tribunal_nemesis::node_name(course.exits.first()?.node);
    let round = course.rounds.last()?;
    // A round counts the scenarios of the campaign file from 1.
    let script = plan
        .faults
        .playlist
        .as_ref()?
        .scripts
        .get(round.script - 1)?;

    let taken = round.steps.iter().filter(|it| it.from_ms.is_some()).count();
    // A `start` is opaque if it changes the node's command, with effects that only the script's
    // author knows.
    let start = script.steps[..taken]
        .iter()
        .rfind(|it| matches!(it, Step::Start(_)) && it.is_opaque())?;
    Some(format!(
        "{node} ended after `{start}`; if its log refuses those words, correct that step"
    ))
}

/// Names the phases after the load that did not take place.
fn notes_on_the_end(plan: &Plan, course: &Course) -> Vec<String> {
    let mut notes = Vec::new();
    // A note that replicas were not compared makes sense only if the system has replicas: several
    // nodes of one service, which store the data of a workload. A protocol stores none if it begins
    // afresh for each key (`has_instances`), or if only its properties are checked.
    let workload = plan.load.workload;
    let is_plain_cluster = plan.system.nodes > 1 && !plan.system.info.is_composed();
    let stores_data = !workload.has_only_tests()
        && !workload.has_instances
        && plan.checks.judge != Judge::Properties;
    let has_replicas = is_plain_cluster && stores_data;
    if course.interrupted {
        notes.push(format!(
            "{}: the checks cover only what was recorded, without final reads or a comparison of \
             replicas",
            course.interruption()
        ));
    } else if course.digests == Digests::NothingToCompare && has_replicas {
        let why = match plan.system.info.manifest() {
            Some(_) => "that needs `digest` under [node]",
            None => "the nodes report no hash of them",
        };
        notes.push(format!(
            "the stored states of the replicas were not compared: {why}"
        ));
    }

    if course.stopped {
        let note = "the run stopped at the first violation, without final reads or a comparison of replicas";
        notes.push(note.to_owned());
    }
    notes
}

/// Returns notes on the parts that the run tested little or not at all.
fn thin_notes(plan: &Plan, record: &RunRecord, load: Option<&PhaseReport>) -> Vec<ThinNote> {
    // If the nodes have flooded each other with messages, everything else follows from that, and
    // more clients would make it worse. With only tests, the run cannot see what they ask of which
    // node.
    if record.course.flood.is_some() || plan.load.workload.has_only_tests() {
        return Vec::new();
    }
    let mut notes = Vec::new();

    // Do not report long downtime if a soak has written the schedule (a steered run). That schedule
    // ends its node repeatedly by design, and the user cannot change it.
    let is_news =
        |note: &ThinNote| !plan.series.is_steered() || note.kind != ThinKind::LongDowntime;
    notes.extend(load.and_then(|load| low_rate_note(plan, record, load)));
    notes.extend(
        record
            .course
            .uptime
            .as_ref()
            .and_then(outages::note)
            .filter(is_news),
    );
    for unmet in unmet_faults::notes(&record.clients.exposure, &record.course.faults) {
        // A node that a script has cut off is not meant to serve.
        if plan.faults.has_steps() && matches!(unmet.kind, ThinKind::NoSuccessUnder(_)) {
            continue;
        }
        // Keep only the finding, because these notes give no advice.
        notes.push(unmet.kind.note(NoteText::finding(unmet.text.to_string())));
    }

    if thin::lacks_success_under_faults(&plan.system, record) {
        let note = "no operation took effect while a fault was in place: this run says little about \
                    the system under faults";
        notes.push(ThinKind::NoSuccessUnderAnyFault.note(NoteText::finding(note)));
    }

    notes.extend(final_read_notes(plan, record));
    notes
}

/// Returns the note of `rate_note`, with no more clients in its advice than this host has room for.
fn low_rate_note(plan: &Plan, record: &RunRecord, load: &PhaseReport) -> Option<ThinNote> {
    let cores = thread::available_parallelism().map_or(1, usize::from) as f64;
    let cpu_seconds = record.cpu.harness + record.cpu.nodes;
    let busy_cores = cpu_seconds / record.timeline.began.elapsed().as_secs_f64();

    let by_operation = record.clients.meter.by_operation();
    let clients_max = match super::overload::shortage_of_run(record) {
        // More clients would only wait for the same cores.
        Some(_) => 0.0,
        None => useful_clients(cores, busy_cores),
    };
    let text = rate_note(plan, load, &by_operation, clients_max)?;
    Some(ThinKind::LowRate.note(text))
}

/// Names the nodes that refused their final reads, and a workload that has none.
fn final_read_notes(plan: &Plan, record: &RunRecord) -> Vec<ThinNote> {
    let mut notes = Vec::new();
    let missed = record.course.unanswered.iter().flatten();
    let service = plan.system.info.client_service().and_then(|it| it.name);
    let followers = record.clients.meter.last_responses.followers();
    for node in missed.filter(|node| node.refused) {
        // A follower may rightly refuse reads, but a broken node looks the same. So skip a follower
        // only if its log shows that it keeps up: the other nodes have applied few entries since it
        // last applied one.
        let entries_behind = record.findings.claims.applied_gap(service, node.node);
        let keeps_up = entries_behind.is_some_and(|it| it < GAP_MIN);
        if followers.contains(&node.node) && keeps_up {
            continue;
        }
        let name = node_name(node.node);
        let why = node.why.as_deref().unwrap_or_default();
        let note = format!("{name} refused its final reads: {why}");
        notes.push(ThinKind::RefusedFinalReads.note(NoteText::finding(note)));
    }

    let could_read_back = plan.checks.judge != Judge::Properties;
    if could_read_back && !record.clients.has_final_reads && record.clients.meter.all.ok > 0 {
        let name = plan.load.workload.name;
        let finding =
            format!("the workload {name} has no read, so nothing was read back in the end");
        let note = if plan.load.workload.has_own_operations() {
            let advice = "mark a method of its model with @read, or lost writes can go unnoticed";
            NoteText::with_advice(finding, advice)
        } else {
            NoteText::finding(finding)
        };
        notes.push(ThinKind::NoFinalReads.note(note));
    }
    notes
}

/// Names the operations of the user's model that no client has generated.
pub fn unused_operations(workload: &WorkloadInfo, meter: &LoadMeter) -> Option<String> {
    let model = workload.own?.model()?;
    let used = meter.by_operation();
    let used: Vec<_> = used
        .iter()
        .filter_map(|it| model.operation(&it.f))
        .collect();

    // Leave out eventual reads. No client sends one, and a run that ends early never gets to them.
    let of_clients = model
        .operations()
        .iter()
        .filter(|it| it.access != Access::Eventually);
    let names = of_clients.map(|operation| &operation.name);
    let unused = joined(
        names.filter(|name| used.iter().all(|it| it.name != **name)),
        "`, `",
    );
    if unused.is_empty() {
        return None;
    }
    Some(format!(
        "no client asked for `{unused}` of the model; if a method is only a helper, begin its name with _"
    ))
}

/// Reports a fault that did not begin when its schedule says.
fn late_fault_note(fault: &FaultReport) -> Option<String> {
    let Value::Int(late_ms) = fault.evidence.facts.get(LATE)? else {
        return None;
    };
    let (id, kind) = (fault.id, fault.fault);
    let late = HumanTime::secs(*late_ms as f64 / 1e3);
    Some(format!(
        "fault {id} ({kind}) was {late} late: it had to wait until another fault released its nodes, \
         or until a node had its role"
    ))
}

/// Reports that clients were much slower than the requested `--rate` because they waited for
/// responses. Advises more clients, unless that would take more than `clients_max`.
fn rate_note(
    plan: &Plan,
    load: &PhaseReport,
    by_f: &[ByOperation],
    clients_max: f64,
) -> Option<NoteText> {
    let reached = load.counts.total() as f64 / load.seconds;
    let wait = usual_wait(by_f)?;
    let (clients, rate) = (f64::from(plan.load.concurrency), plan.load.rate);
    // A user who did not choose the rate only needs to know if few operations meet the faults.
    let is_chosen = rate != DEFAULT_RATE && !plan.series.has_drawn_rate();
    let acceptable_rate = if is_chosen {
        rate / 2.0
    } else {
        DEFAULT_RATE / 10.0
    };
    // `clients / wait` is the rate that the clients could reach. If that is enough, their wait is
    // not the cause.
    if reached.max(clients / wait) >= acceptable_rate {
        return None;
    }

    let finding = format!(
        "asked for {rate} operations/s, clients reached {reached:.0}/s: each of the {clients} clients \
         waits {} for a response",
        HumanTime::secs(wait)
    );
    let needed = (CLIENTS_HEADROOM * rate * wait).ceil();
    if needed > clients_max {
        return Some(NoteText::finding(finding));
    }
    Some(NoteText::with_advice(
        finding,
        format!("try --concurrency {needed}"),
    ))
}

/// Returns the seconds that a client waits for a response, averaged over the kinds of operation:
/// quick reads must not hide slow writes. Each kind's median ignores the few responses that are
/// late because of faults.
fn usual_wait(by_f: &[ByOperation]) -> Option<f64> {
    let (mut total_ms, mut count) = (0.0, 0);
    for operation in by_f {
        if let Some(latency) = operation.latency_ms {
            total_ms += latency.p50 * operation.counts.ok as f64;
            count += operation.counts.ok;
        }
    }
    (count > 0).then(|| total_ms / count as f64 / 1e3)
}

/// Returns the most clients that are worth suggesting, if the run kept `busy` of the `cores` busy.
fn useful_clients(cores: f64, busy: f64) -> f64 {
    // The run reached less than half of the rate, so the work would at least double.
    if 2.0 * busy > cores {
        return 0.0;
    }
    (cores * CLIENTS_PER_CORE).min(CONCURRENCY_MAX.into())
}

/// Returns notes on the faults that did not take effect, with the reasons.
fn ineffective_faults(faults: &[FaultReport]) -> Vec<String> {
    let without: Vec<&FaultReport> = faults.iter().filter(|fault| !fault.effective).collect();
    let why = |fault: &FaultReport| fault.reason.clone().unwrap_or("no evidence".to_owned());
    let note = |alike: &[&FaultReport]| {
        let who = match alike.len() - 1 {
            0 => String::new(),
            1 => " and a later one".to_owned(),
            more => format!(" and {more} later ones"),
        };
        let (id, kind, why) = (alike[0].id, alike[0].fault, why(alike[0]));
        format!("fault {id} ({kind}){who} did not take effect: {why}")
    };
    // Merge neighbours with the same reason, because a load that ended early leaves many of them.
    let alike = without.chunk_by(|one, next| why(one) == why(next));
    alike.map(note).collect()
}

#[cfg(test)]
mod tests {
    use tribunal_report::counts::{Latencies, OpCounts};

    use super::*;

    fn operation(f: &str, ok: u64, median_ms: f64) -> ByOperation {
        let latencies = Latencies {
            p50: median_ms,
            p95: 900.0,
            p99: 900.0,
            max: 900.0,
        };
        ByOperation {
            f: f.to_owned(),
            counts: OpCounts {
                ok,
                ..OpCounts::default()
            },
            latency_ms: (ok > 0).then_some(latencies),
        }
    }

    #[test]
    fn frequent_quick_reads_do_not_hide_slow_writes() {
        let mix = [operation("read", 60, 5.0), operation("write", 40, 30.0)];
        assert_eq!(usual_wait(&mix), Some(0.015));
        assert_eq!(usual_wait(&[operation("read", 0, 5.0)]), None);
    }

    #[test]
    fn shares_are_shown_only_if_some_node_has_served() {
        let note = shares_note(&[(1, 30), (2, 10), (3, 0)].into()).unwrap();
        assert!(
            note.ends_with("40 requests: n1 75%, n2 25%, n3 0%"),
            "{note}"
        );
        assert_eq!(shares_note(&[(1, 0)].into()), None);
    }

    #[test]
    fn more_clients_are_suggested_only_if_the_machine_has_room() {
        let too_many_for_two_cores = 918.0;
        assert!((100.0..too_many_for_two_cores).contains(&useful_clients(2.0, 0.2)));
        assert!(useful_clients(2.0, 1.5) < 1.0);
        assert!(useful_clients(64.0, 1.5) >= too_many_for_two_cores);
    }
}
