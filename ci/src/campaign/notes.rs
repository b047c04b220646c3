//! The notes next to the verdict of a run: things that a reader must know to trust it.

use std::path::Path;
use std::thread;

use tribunal_histories::Value;
use tribunal_nemesis::report::LATE;
use tribunal_nemesis::{FaultReport, node_name};

use super::checks::digests::Digests;
use super::checks::online::LiveResult;
use super::checks::uptime::LoadUptime;
use super::checks::{assertions, own_tests, thin};
use super::cluster::run_state::RunState;
use super::conduct::RunRecord;
use super::options::CONCURRENCY_MAX;
use super::options::resolve::DEFAULT_RATE;
use super::{Campaign, messages};
use crate::report::counts::ByOperation;
use crate::report::note::NoteText;
use crate::report::run::{PhaseReport, RunNote, ThinKind, ThinNote};
use crate::terminal::output::joined;
use crate::terminal::units::HumanTime;

/// More clients than this for each core mostly wait for the processor, and for each other.
const CLIENTS_PER_CORE: f64 = 64.0;

pub fn collect(
    campaign: &Campaign,
    folder: &Path,
    (run, record): (&RunState, &RunRecord),
    load: Option<&PhaseReport>,
) -> Vec<RunNote> {
    let mut notes = campaign.unknown_operations();
    let mut note = |text: &str| notes.push(text.to_owned());
    let has_replicas = campaign.nodes > 1 && !run.entry.has_only_tests();
    if record.interrupted {
        note(&format!(
            "{}: the checks cover only what was recorded, without final reads or a comparison of \
             replicas",
            record.interruption()
        ));
    } else if record.digests == Digests::NothingToCompare && has_replicas {
        note("replicas were not compared: the nodes report no digests");
    }
    if record.stopped {
        note(
            "the run stopped at the first violation, without final reads or a comparison of replicas",
        );
    }
    if campaign.schedule.is_some() {
        notes.extend(record.faults.iter().filter_map(late_fault_note));
    }
    notes.extend(unused_operations(run));
    notes.extend(own_tests::notes(record));
    notes.extend(assertions::notes(campaign, record));
    notes.extend(record.restarts.notes());
    notes.extend(run.system.troubles());
    let operations = run.meter().all.total();
    notes.extend(messages::summarize(folder, operations));
    notes.extend(campaign.info.conventions.notes(campaign.nodes));

    let telling = notes.into_iter().map(RunNote::Telling);
    let thin = thin_notes(campaign, (run, record), load).into_iter();
    let mut notes: Vec<RunNote> = thin.map(RunNote::Thin).chain(telling).collect();
    notes.extend(record.online.as_ref().map(LiveResult::note));
    let without_effect = ineffective_faults(&record.faults).into_iter();
    notes.extend(without_effect.map(NoteText::finding).map(RunNote::InParts));
    notes
}

/// Names what the run tested little or not at all.
fn thin_notes(
    campaign: &Campaign,
    (run, record): (&RunState, &RunRecord),
    load: Option<&PhaseReport>,
) -> Vec<ThinNote> {
    // Everything else follows from a flood, and more clients would make it worse. Nobody knows what
    // tests ask of which node.
    if record.flood.is_some() || run.entry.has_only_tests() {
        return Vec::new();
    }
    let mut notes = Vec::new();

    let cores = thread::available_parallelism().map_or(1, usize::from) as f64;
    let busy = (record.cpu.harness + record.cpu.nodes) / run.progress.began.elapsed().as_secs_f64();
    let (by_f, most) = (run.meter().by_operation(), useful_clients(cores, busy));
    let low_rate = load.and_then(|load| rate_note(campaign, load, &by_f, most));
    notes.extend(low_rate.map(|text| ThinKind::LowRate.note(text)));
    notes.extend(record.uptime.as_ref().and_then(LoadUptime::note));
    for unmet in run.exposure().notes(&record.faults) {
        // These give no advice.
        notes.push(unmet.kind.note(NoteText::finding(unmet.text.to_string())));
    }

    if !thin::untested_faults(campaign, &run.exposure(), &record.faults).is_empty() {
        let note = "no operation took effect while a fault was in place: this run says little about \
                    the system under faults";
        notes.push(ThinKind::NoSuccessUnderAnyFault.note(NoteText::finding(note)));
    }

    let missed = record.unanswered.iter().flatten();
    for node in missed.filter(|node| node.refused) {
        let (name, why) = (
            node_name(node.node),
            node.why.as_deref().unwrap_or_default(),
        );
        let note = format!("{name} refused its final reads: {why}");
        notes.push(ThinKind::RefusedFinalReads.note(NoteText::finding(note)));
    }

    let has_final_reads = !run.workload().final_reads().is_empty();
    if !has_final_reads && run.meter().all.ok > 0 {
        let name = &campaign.workload;
        let finding =
            format!("the workload {name} has no read, so nothing was read back in the end");
        let note = if run.entry.has_own_operations() {
            let advice = "mark a method of its model with @read, or lost writes can go unnoticed";
            NoteText::with_advice(finding, advice)
        } else {
            NoteText::finding(finding)
        };
        notes.push(ThinKind::NoFinalReads.note(note));
    }
    notes
}

/// Names the operations of the user's model that no client has drawn.
pub fn unused_operations(run: &RunState) -> Option<String> {
    let model = run.entry.own?.model()?;
    let drawn = run.meter().by_operation();
    let drawn: Vec<_> = drawn
        .iter()
        .filter_map(|it| model.operation(&it.f))
        .collect();

    let names = model.operations().iter().map(|operation| &operation.name);
    let unused = joined(
        names.filter(|name| drawn.iter().all(|it| it.name != **name)),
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
/// answers. The median ignores the few answers that are late because of faults.
fn rate_note(
    campaign: &Campaign,
    load: &PhaseReport,
    by_f: &[ByOperation],
    useful_clients: f64,
) -> Option<NoteText> {
    let reached = load.counts.total() as f64 / load.seconds;
    let most = by_f.iter().max_by_key(|it| it.counts.ok)?;
    let wait = most.latency_ms?.p50 / 1e3;
    let (clients, rate) = (f64::from(campaign.concurrency), campaign.rate);
    // Whoever did not choose the rate only needs to know if few operations meet the faults.
    let is_chosen = rate != DEFAULT_RATE && !campaign.has_drawn_rate;
    let least = if is_chosen {
        rate / 2.0
    } else {
        DEFAULT_RATE / 10.0
    };
    if reached.max(clients / wait) >= least {
        return None;
    }

    let finding = format!(
        "asked for {rate} operations/s, clients reached {reached:.0}/s: each of the {clients} clients \
         waits {} for an answer",
        HumanTime::secs(wait)
    );
    let needed = (rate * wait).ceil();
    if needed > useful_clients {
        return Some(NoteText::finding(finding));
    }
    Some(NoteText::with_advice(
        finding,
        format!("try --concurrency {needed}"),
    ))
}

/// The most clients that are worth suggesting, if the run kept `busy` of the `cores` busy.
fn useful_clients(cores: f64, busy: f64) -> f64 {
    // The note is about less than half of the rate, so the work would at least double.
    if 2.0 * busy > cores {
        return 0.0;
    }
    (cores * CLIENTS_PER_CORE).min(CONCURRENCY_MAX.into())
}

/// Faults that did not take effect, and why.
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
    // A load that ended early leaves many with the same reason.
    let alike = without.chunk_by(|one, next| why(one) == why(next));
    alike.map(note).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_clients_are_suggested_only_if_the_machine_has_room() {
        assert!((100.0..918.0).contains(&useful_clients(2.0, 0.2)));
        assert!(useful_clients(2.0, 1.5) < 1.0);
        assert!(useful_clients(64.0, 1.5) >= 918.0);
    }
}
