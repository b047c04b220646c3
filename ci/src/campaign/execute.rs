//! One run, from its empty folder to its written verdict.

use std::path::Path;
use std::sync::Arc;

use tribunal_histories::Value;
use tribunal_nemesis::report::LATE;
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{FaultReport, node_name};

use super::Campaign;
use super::checks::digests::Digests;
use super::checks::online::LiveResult;
use super::checks::{coverage, history, judge, thin, traces};
use super::cluster::fd_limit;
use super::cluster::leaders::role_of_node;
use super::cluster::run_state::RunState;
use super::conduct::{self, ActiveRun, RunRecord};
use super::folder::{RunFolder, VERDICT, write};
use super::meter::ByOperation;
use super::options::CONCURRENCY_MAX;
use super::progress::RunProgress;
use super::report::{Check, PhaseReport, RunNote, RunReport, overall_verdict};
use super::tested_program::TestedProgram;
use crate::exit::usage;
use crate::interrupt::Interrupt;
use crate::maelstrom;
use crate::output::{pretty, shell_path};
use crate::run_report::{REPORT, RunPage};
use crate::units::{HumanTime, unix_ms};
use crate::workload::Judge;
use crate::{messages, program};

/// Conducts a run with these faults, or else with those of its campaign. Returns the cluster too if
/// it keeps running.
pub async fn run(
    campaign: &Campaign,
    schedule: Option<Schedule>,
    out: &Path,
    leave_running: bool,
    interrupt: Interrupt,
    progress: RunProgress,
) -> anyhow::Result<(RunReport, Option<ActiveRun>)> {
    let mut campaign = campaign.clone();
    let mut schedule = schedule.map_or_else(|| campaign.load_schedule(), Ok)?;
    let system = (campaign.info).start(campaign.bug.as_deref(), campaign.tuning())?;
    campaign.check_support(&*system, &campaign.requested_faults(&schedule))?;
    campaign.check_crashes(&*system, &schedule)?;
    campaign.check_syscalls(&*system, &schedule)?;
    let folder = RunFolder::create(out, &campaign)?;
    folder.save_plan(&campaign, &schedule)?;
    let progress = Arc::new(progress);
    let (name, place) = (&campaign.info.name, folder.shown().display());
    progress.print_line(&format!("{name} with seed {} in {place}", campaign.seed));
    let (planned, faults) = (&mut campaign, &mut schedule);
    let conducted = tokio::select! {
        done = conduct::conduct(system, planned, faults, &folder, &progress, interrupt) => done,
        () = folder.await_removal() => Err(usage(format!(
            "{place} was removed during the run: the nodes are stopped, and there is nothing left to check"
        ))),
    };
    let conducted = match conducted {
        Ok(running) if running.record.exits.is_empty() => Ok(running),
        failed => folder.check_space().and(failed),
    };
    let conducted = conducted.and_then(|running| fd_limit::check().map(|()| running));
    let mut running = conducted.inspect_err(|_| progress.finish())?;
    let run = Arc::clone(&running.cluster.run);
    let program = TestedProgram::find(&*run.system, &run.plans[0]).await;
    if !leave_running {
        running.stop().await;
    }
    let record = running.take_record(&campaign);
    let running = leave_running.then_some(running);
    run.enter_phase("check");
    let checks = run_checks(&campaign, &schedule, &folder, &run, &record).await;
    progress.finish();
    let mut checks = checks?;
    let unpromised = judge::unpromised_kinds(&campaign, &schedule, &record.faults);
    judge::excuse_violations(&mut checks, &campaign.info.name, &unpromised);
    let mut report = summarize(&campaign, &folder, &run, &record, checks, program);
    report.beyond_contract = unpromised;
    let requested = campaign.requested_faults(&schedule);
    if record.flood.is_none() {
        report.untested = coverage::find_gaps(&campaign, &requested, &report.faults);
    }
    let save = |report: &RunReport| -> anyhow::Result<()> {
        let text = pretty(&serde_json::to_string(report)?);
        write(&folder.absolute().join(VERDICT), &format!("{text}\n"))
    };
    // Even with a full disk, the verdict still counts.
    if let Err(error) = save(&report) {
        let why = format!("the verdict could not be saved: {error:#}");
        tracing::warn!("{why}");
        report.notes.push(RunNote::Telling(why));
    }
    let (folder, page) = (folder.absolute(), folder.absolute().join(REPORT));
    match RunPage::read(folder).and_then(|it| it.write(folder, &page).map(|()| it.chart())) {
        Ok(lines) => report.lines = Some(lines),
        // The verdict does not depend on the page.
        Err(error) => {
            tracing::warn!("no page of the run was written: {error:#}");
            report.page = None;
            let _ = save(&report);
        }
    }
    Ok((report, running))
}

async fn run_checks(
    campaign: &Campaign,
    schedule: &Schedule,
    folder: &RunFolder,
    run: &RunState,
    record: &RunRecord,
) -> anyhow::Result<Vec<Check>> {
    let mut checks = vec![match campaign.judge() {
        Judge::History(checker) => {
            let leaders = record.leaders.clone();
            let role = move |history: &_, judged: &_| role_of_node(&leaders, history, judged);
            history::check(checker, campaign, folder, role).await?
        }
        Judge::Detection => judge::check_detection(run, record, folder)?,
    }];
    judge::cross_check(record, &mut checks);
    checks.extend(judge::check_digests(record));
    checks.extend(judge::check_termination(record));
    checks.extend(traces::check(campaign, folder, &record.faults).await?);
    checks.extend(judge::check_liveness(record, campaign.nodes));
    let wanted = maelstrom::availability(campaign)?;
    checks.extend(wanted.map(|it| maelstrom::check_availability(it, run.meter().all)));
    checks.push(judge::check_crashes(run, record, folder));
    let needed = campaign.needed_faults(schedule);
    checks.push(judge::check_activity(run, record, campaign, &needed));
    Ok(checks)
}

fn summarize(
    campaign: &Campaign,
    folder: &RunFolder,
    run: &RunState,
    record: &RunRecord,
    checks: Vec<Check>,
    tested: TestedProgram,
) -> RunReport {
    let (verdict, reason) = overall_verdict(&checks);
    let phases = run.phases();
    let load = phases.iter().find(|phase| phase.phase == "load");
    let ok_per_second = load.map_or(0.0, |load| load.counts.ok as f64 / load.seconds);
    let notes = collect_notes(campaign, folder.absolute(), (run, record), load);
    let meter = run.meter();
    let mut faults = record.faults.clone();
    run.exposure().add_to(&mut faults);
    meter.add_outages_to(&mut faults);
    // For the user, the run began before the history did.
    let (began, started) = (run.progress.began, run.recorder.started());
    let offset = started.saturating_duration_since(began);
    RunReport {
        command: "run",
        verdict,
        reason,
        run: folder.shown().to_owned(),
        system: campaign.info.name.clone(),
        bug: campaign.bug.clone(),
        program: tested,
        nodes: campaign.nodes,
        seed: campaign.seed,
        operations: meter.all,
        faults,
        leaders: record.leaders.clone(),
        checks,
        replay: format!("{} replay {}", program::name(), shell_path(folder.shown())),
        seconds: began.elapsed().as_secs_f64(),
        seconds_to_first_operation: meter.first_ok.map(|at| (offset + at).as_secs_f64()),
        ok_per_second,
        seconds_without_ok_max: meter.longest_without_ok().as_secs_f64(),
        seconds_to_recover: record.recovered.map(|time| time.as_secs_f64()),
        began_unix_ms: unix_ms().saturating_sub(started.elapsed().as_millis() as u64),
        beyond_contract: Vec::new(),
        untested: Vec::new(),
        page: Some(folder.shown().join(REPORT)),
        lines: None,
        phases,
        by_operation: meter.by_operation(),
        by_fault: meter.by_fault(),
        cpu: record.cpu,
        notes,
    }
}

fn collect_notes(
    campaign: &Campaign,
    folder: &Path,
    (run, record): (&RunState, &RunRecord),
    load: Option<&PhaseReport>,
) -> Vec<RunNote> {
    let mut notes = campaign.unknown_operations();
    let mut note = |text: &str| notes.push(text.to_owned());
    if record.interrupted {
        note(
            "interrupted: the checks cover only what was recorded, without final reads or a comparison \
             of replicas",
        );
    } else if record.digests == Digests::NothingToCompare {
        note("replicas were not compared: the nodes report no digests, or there is only one node");
    }
    if record.stopped {
        note(
            "the run stopped at the first violation, without final reads or a comparison of replicas",
        );
    }
    if campaign.schedule.is_some() {
        notes.extend(record.faults.iter().filter_map(late_fault_note));
    }
    notes.extend(record.restarts.notes());
    notes.extend(run.system.troubles());
    let operations = run.meter().all.total();
    notes.extend(messages::summarize(folder, operations));
    notes.extend(maelstrom::notes(campaign));

    let telling = notes.into_iter().map(RunNote::Telling);
    let thin = thin_notes(campaign, (run, record), load).into_iter();
    let mut notes: Vec<RunNote> = thin.map(RunNote::Thin).chain(telling).collect();
    notes.extend(record.online.as_ref().map(LiveResult::note));
    let without_effect = ineffective_faults(&record.faults).into_iter();
    notes.extend(without_effect.map(RunNote::Telling));
    notes
}

/// Names what the run tested little or not at all.
fn thin_notes(
    campaign: &Campaign,
    (run, record): (&RunState, &RunRecord),
    load: Option<&PhaseReport>,
) -> Vec<String> {
    // Everything else follows from a flood, and more clients would make it worse.
    if record.flood.is_some() {
        return Vec::new();
    }
    let mut notes = Vec::new();

    notes.extend(load.and_then(|load| rate_note(campaign, load, &run.meter().by_operation())));
    notes.extend(record.uptime.and_then(thin::LoadUptime::note));
    notes.extend(run.exposure().notes(&record.faults));

    let had_faults = record.faults.iter().any(|fault| fault.effective);
    if had_faults && !run.exposure().has_success_under(&record.faults) {
        let note = "no operation took effect while a fault was in place: this run says little about \
                    the system under faults";
        notes.push(note.to_owned());
    }

    let missed = record.unanswered.iter().flat_map(|(nodes, _)| nodes);
    for node in missed.filter(|node| node.refused) {
        let (name, why) = (
            node_name(node.node),
            node.why.as_deref().unwrap_or_default(),
        );
        notes.push(format!("{name} refused its final reads: {why}"));
    }

    let has_final_reads = !run.workload().final_reads().is_empty();
    if !has_final_reads && run.meter().all.ok > 0 {
        let name = &campaign.workload;
        notes.push(format!(
            "the workload {name} has no read, so nothing was read back in the end"
        ));
    }
    notes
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
fn rate_note(campaign: &Campaign, load: &PhaseReport, by_f: &[ByOperation]) -> Option<String> {
    let reached = load.counts.total() as f64 / load.seconds;
    let most = by_f.iter().max_by_key(|it| it.counts.ok)?;
    let wait = most.latency_ms?.p50 / 1e3;
    let (clients, rate) = (f64::from(campaign.concurrency), campaign.rate);
    // Whoever did not choose the rate only needs to know if few operations meet the faults.
    let is_chosen = rate != Campaign::with_defaults().rate;
    let least = rate / if is_chosen { 2.0 } else { 10.0 };
    (reached.max(clients / wait) < least).then(|| {
        let enough = (rate * wait).ceil().min(CONCURRENCY_MAX.into());
        format!(
            "asked for {rate} operations/s, clients reached {reached:.0}/s: each of the {clients} clients \
             waits {} for an answer. Try --concurrency {enough}; if that changes little, the nodes or this \
             machine can do no more",
            HumanTime::secs(wait)
        )
    })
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
