//! Writes the notes next to the verdict of a run: things that a reader must know to trust it. They
//! are the lines `note:` of the report, and change no verdict. The variants of `RunNote` say how
//! the terminal shows them:
//!
//! - `Thin`: the run tested too little of something. These come first.
//! - `Telling`: a sentence that is always shown in full.
//! - `InParts`: a finding, perhaps with advice, which may be shortened to fit.
//!
//! `collect` joins four groups, in this order: `thin_notes`, `telling_notes`, a note on the live
//! check of the history, and `ineffective_faults`. The module `faults` has the notes on single
//! faults, and `low_rate` the note on slow clients.

mod faults;
mod low_rate;

use std::collections::BTreeMap;
use std::path::Path;

use tribunal_checker::model::Access;
use tribunal_nemesis::{Node, node_name};
use tribunal_plan::Plan;
use tribunal_plan::folder::messages;
use tribunal_record::RunRecord;
use tribunal_record::applied::GAP_MIN;
use tribunal_record::course::Course;
use tribunal_record::digests::Digests;
use tribunal_record::meter::LoadMeter;
use tribunal_report::note::NoteText;
use tribunal_report::run::{Check, PhaseReport, RunNote, ThinKind, ThinNote};
use tribunal_scripts::Step;
use tribunal_terminal::output::joined;
use tribunal_workload::{Judge, WorkloadInfo};

use self::faults::{
    faults_not_left_to_scenarios, ineffective_faults, late_fault_note, untested_disks,
};
use self::low_rate::low_rate_note;
use super::live::LiveResult;
use super::{
    assertions, containers, invariants, node_ends, outages, own_tests, thin, unmet_faults,
};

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
    // First come the notes on the plan, and on how far the run got. The manifest may list
    // operations that no workload uses.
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

    notes.extend(assertions::notes(record));
    notes.extend(invariants::notes(record));
    notes.extend(node_ends::restart_notes(&record.nodes.restarts));
    notes.extend(record.findings.cut_logs.iter().map(node_ends::cut_note));
    notes.extend(shares_note(&record.nodes.served));
    // The adapter's own problems, such as a driver that had to be restarted.
    notes.extend(record.nodes.troubles.iter().cloned());
    // The number of messages that the nodes sent each other.
    let operations = record.clients.meter.all.total();
    notes.extend(messages::summarize(folder, operations));
    // The peculiarities of the system, such as flags that it ignores.
    notes.extend(plan.system.info.conventions.notes(plan.system.nodes));
    notes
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

/// Returns a note if a node exited after a `start` step changed its command. A node that refuses a
/// mistyped flag looks like one that crashes.
///
/// The note pairs the first exit with the last such step. It does not check that both concern the
/// same node, and so leaves that to the user.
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
        // Such a note is a single sentence without advice. Make it a finding, which the terminal
        // may shorten.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_shown_only_if_some_node_has_served() {
        let note = shares_note(&[(1, 30), (2, 10), (3, 0)].into()).unwrap();
        assert!(
            note.ends_with("40 requests: n1 75%, n2 25%, n3 0%"),
            "{note}"
        );
        assert_eq!(shares_note(&[(1, 0)].into()), None);
    }
}
