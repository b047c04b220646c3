//! Judges the history before a crash together with the answers after it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use tribunal_adapter::Invocation;
use tribunal_checker::checkers::Checker;
use tribunal_checker::total_queue::{self, DEQUEUE};
use tribunal_checker::{ClientNames, Verdict};
use tribunal_histories::{Event, History, Kind, Process};
use tribunal_nemesis::disk::crash::RecordedCall;

use super::case::Violation;
use super::report::CrashReport;
use super::trial::{Restart, StartFailure};
use crate::campaign::Campaign;
use crate::campaign::checks::{history, own_check};
use crate::campaign::deadline::are_checkers_stopped;
use crate::report::diagnosis;
use crate::report::failure::FailureKind;
use crate::terminal::exit::Conclusion;
use crate::workload::{Judge, WorkloadInfo};

/// The history up to a crash before this call. Operations without an answer by then stay open.
pub fn history_until(whole: &History, call: &RecordedCall, started: Instant) -> History {
    let time = call.time.clone().unwrap_or(started..started);
    let [answered, invoked] = [time.start, time.end].map(|it| (it - started).as_nanos() as u64);
    let cut = |event: &Event| match event.kind {
        _ if event.time < answered => Some(event.clone()),
        // The disk may hold its effect, and its process may still be waiting for another answer.
        Kind::Invoke if event.time <= invoked => Some(Event {
            process: Process::Client(1_000_000 + event.index),
            ..event.clone()
        }),
        _ => None,
    };
    let events = whole.events.iter().filter_map(cut).collect();
    History::new(whole.header.clone(), events)
}

/// The writes of a history that were acknowledged, in that order.
pub fn acknowledged_writes(
    history: &History,
    workload: &WorkloadInfo,
) -> impl Iterator<Item = Invocation> {
    let mut open = BTreeMap::new();
    let acknowledged = history.client_events().filter_map(move |event| {
        let begun = open.insert(event.process, event);
        // The completion of an operation of one's own has only its answer.
        let with_argument = begun.filter(|_| workload.has_own_operations());
        Some(to_invocation(with_argument.unwrap_or(event))).filter(|_| event.kind == Kind::Ok)
    });
    acknowledged.filter(|it| workload.is_write(it))
}

fn to_invocation(event: &Event) -> Invocation {
    Invocation {
        f: event.f.clone(),
        key: event.key.clone().unwrap_or_default(),
        value: event.value.clone(),
    }
}

/// The history before a crash, continued with the operations after the restart.
pub fn history_across(before: &History, after: &[Event], workload: &WorkloadInfo) -> History {
    let mut events = before.events.clone();
    let crash = events.last().map_or(0, |event| event.time) + 1;
    let first = after.first().map_or(0, |event| event.time);
    let processes = events.iter().filter_map(|event| match event.process {
        Process::Client(number @ ..1_000_000) => Some(number + 1),
        _ => None,
    });
    let mut process = processes.max().unwrap_or(0);
    // A request that failed was sent again with the same values.
    let counts = |pair: &&[Event]| pair.iter().all(|it| it.kind != Kind::Fail);
    for event in after.chunks(2).filter(counts).flatten() {
        events.push(Event {
            time: crash + event.time - first,
            process: Process::Client(process),
            ..event.clone()
        });
        process += u64::from(event.kind == Kind::Info);
    }
    (events.iter_mut().zip(0..)).for_each(|(event, index)| event.index = index);

    let mut all = History::new(before.header.clone(), events);
    if workload.has_own_operations() {
        mark_final_reads(&mut all, before.events.len(), workload);
    }
    all
}

/// Marks the last of each read from the position `restart` on, so that it must be current.
fn mark_final_reads(history: &mut History, restart: usize, workload: &WorkloadInfo) {
    let mut marked = BTreeSet::new();
    for place in (restart..history.events.len()).rev() {
        let read = to_invocation(&history.events[place]);
        let is_read = history.events[place].kind == Kind::Invoke && !workload.is_write(&read);
        if is_read && marked.insert((read.key, read.f, read.value)) {
            history.mark_final(place);
        }
    }
}

/// The checker. Weaker levels would allow a read to miss an acknowledged write.
fn checker(campaign: &Campaign) -> Option<Checker> {
    let judge = campaign.workload().judge_of_run();
    let is_strict = campaign.judge() == judge.at_level("strict-serializable");
    let judge = match (is_strict || campaign.concurrency == 1, judge) {
        (true, Judge::History(Checker::Level(_))) => judge.at_level("strict-serializable"),
        (_, Judge::History(Checker::Level(_))) => judge.at_level("strong-snapshot-isolation"),
        _ => judge,
    };
    match judge {
        Judge::History(checker) => Some(checker),
        Judge::Detection | Judge::OwnCheck | Judge::Tests => None,
    }
}

/// Whether the dequeues that the crash cut off can have taken all elements that are missing from the
/// emptied queues. A correct queue removes an element before it answers, so it leaves such disks.
/// Any other dequeue without an answer leaves a doubt.
fn does_crash_explain_missing(history: &History) -> anyhow::Result<bool> {
    let mut strict = history.clone();
    for event in &mut strict.events {
        if event.f == DEQUEUE && event.kind == Kind::Info {
            event.kind = Kind::Fail;
        }
    }

    let verdict = total_queue::check(&strict)?.verdict;
    Ok(!matches!(verdict, Verdict::Invalid(_)))
}

impl CrashReport {
    /// Returns what is wrong with a restart after this history. If that cannot be decided, the
    /// verdict is unknown.
    pub fn judge(
        &mut self,
        campaign: &Campaign,
        before: &History,
        restart: &Restart,
    ) -> anyhow::Result<Option<Violation>> {
        // Wrong answers of the first start come before anything that the second one did.
        let mut seen = Vec::new();
        for (start, answers) in restart.answers.iter().enumerate() {
            seen.extend_from_slice(answers);
            if let Some(mut violation) = self.judge_answers(campaign, before, &seen)? {
                violation.is_after_second_kill = start > 0;
                return Ok(Some(violation));
            }
        }

        let Some(StartFailure {
            why,
            is_early_timeout,
            shortage,
        }) = &restart.failure
        else {
            return Ok(None);
        };
        // A node that served in spite of a refused call does not depend on it.
        if let Some(refusal) = restart.refusal
            && !self.notes.iter().any(|note| note == refusal)
        {
            self.unknown = Some(format!("{refusal}. After that, {why}"));
            return Ok(None);
        }

        if let Some(shortage) = shortage {
            let doubt = format!("a restart missed its time limit, but {shortage}");
            self.note_once(doubt.clone());
            self.add_doubt(Some(doubt));
            return Ok(None);
        }

        let is_after_second_kill = !restart.answers.is_empty();
        let mut says = why.clone();
        if is_after_second_kill {
            says.insert_str(0, "One restart later: ");
        }
        Ok(Some(Violation {
            kind: Some(FailureKind::NoRecovery),
            says,
            is_after_second_kill,
            is_early_timeout: *is_early_timeout,
            ..Violation::default()
        }))
    }

    pub fn judge_answers(
        &mut self,
        campaign: &Campaign,
        before: &History,
        after: &[Event],
    ) -> anyhow::Result<Option<Violation>> {
        let all = history_across(before, after, campaign.workload());
        if let Some(violation) = self.run_checker(campaign, &all, !after.is_empty())? {
            return Ok(Some(violation));
        }
        // The user's checker may count on final reads, which only a restart has.
        if after.is_empty() {
            return Ok(None);
        }
        self.run_own_check(campaign, &all)
    }

    fn run_own_check(
        &mut self,
        campaign: &Campaign,
        all: &History,
    ) -> anyhow::Result<Option<Violation>> {
        let Some(programs) = campaign.workload().own else {
            return Ok(None);
        };
        let Some(check) = own_check::check_history(programs, all, campaign.check_timeout.0)? else {
            return Ok(None);
        };

        if check.verdict != Conclusion::Invalid {
            self.add_doubt(check.reason);
            return Ok(None);
        }
        Ok(Some(Violation {
            kind: check.kind,
            says: check.says.unwrap_or_default(),
            witness: check.witness,
            shown: check.shown.unwrap_or_default(),
            ..Violation::default()
        }))
    }

    /// Keeps the first reason why a checker could not decide. A disk whose checker was stopped
    /// counts as untried instead.
    fn add_doubt(&mut self, reason: Option<String>) {
        if self.unknown.is_none() && !are_checkers_stopped() {
            self.unknown = reason;
        }
    }

    /// Without final reads, a checker may be unable to decide, which the restarts make up for.
    fn run_checker(
        &mut self,
        campaign: &Campaign,
        all: &History,
        has_final_reads: bool,
    ) -> anyhow::Result<Option<Violation>> {
        let Some(checker) = checker(campaign) else {
            return Ok(None);
        };
        let judged = checker.judge(all, None, None, history::limits(campaign));
        campaign.check_own_programs()?;
        let judged = judged.map_err(|error| history::misfit_error(&error, all))?;

        let (kind, says) = match diagnosis::diagnose(all, &judged, ClientNames::NONE) {
            Some(mistake) => (Some(mistake.kind), mistake.text),
            None => (None, judged.about.clone()),
        };
        if judged.reason.is_some()
            && has_final_reads
            && !(checker == Checker::Drained && does_crash_explain_missing(all)?)
        {
            self.add_doubt(judged.reason);
        }
        Ok(judged.witness.map(|(witness, shown)| Violation {
            kind,
            says,
            witness: Some(witness),
            shown,
            ..Violation::default()
        }))
    }
}
