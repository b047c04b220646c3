//! Keeps the record of the load, the phase of a run in which clients and faults are active. The
//! report and `tribunal replay` are based on it. The record has two forms:
//!
//! - The *schedule*, in `schedule.json`, lists the faults with the times at which they came.
//! - The *scripts*, in `campaign.toml`, list the steps of each round, such as `kill leader` and
//!   `await failover`. Each is saved before it is played. A list of scripts is a `Playlist`.
//!
//! If the faults of a run waited for the system, fixed times would not reproduce it. Such a run
//! `is_recorded_as_scripts`, and a replay follows those. Any other replay follows the schedule.
//!
//! For each round, the caller calls `save_script` and `begin_round`, reports the steps and the
//! faults as they come, and calls `end_round`. After the last round, `finish` saves the files.
//!
//! A run may end with the scenario `minority-down`, which keeps a few nodes broken while the others
//! must serve. Its fault has no fixed length, so a schedule has a separate field for it, `last`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;
use tribunal_nemesis::Nemesis;
use tribunal_nemesis::schedule::{LastFault, Schedule, ScheduledFault};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_report::rounds::{CommandReport, RoundReport, StepReport};
use tribunal_scripts::{Playlist, Script};
use tribunal_terminal::units::{Time, whole_millis};

use crate::overtime::RunningLoad;

/// The shortest interval between saves. The whole schedule is written each time, so quick rounds
/// share one write.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// The scripts, rounds and faults that a load has played so far.
pub struct FaultJournal {
    /// The faults that were generated or read before the load, and that may or may not come.
    pub planned: Vec<ScheduledFault>,
    /// The faults that have come so far. A fault's *id* is its index in this list.
    pub schedule: Schedule,
    /// The options of the run, from which the campaign file is written.
    plan: Plan,
    /// The scripts that the run has generated and saved so far.
    generated: Vec<Script>,
    /// The rounds that have ended.
    rounds: Vec<RoundReport>,
    /// The round that is being played.
    open_round: Option<RoundReport>,
    /// For each step of the open round, the time that `--at` gives it.
    step_times: Vec<Option<Duration>>,
    /// The number of rounds that each scenario has begun.
    rounds_by_scenario: BTreeMap<String, u32>,
    /// The ids of the *held* faults: they stay until a later step heals them, so their length is
    /// not known yet.
    held: BTreeSet<u64>,
    /// The id of the fault of `minority-down`, once that has begun.
    minority_down_id: Option<usize>,
    /// The start of the load, from which the times in the schedule count.
    began: Instant,
    /// The start of the history, from which the times in the reports of rounds count.
    history_began: Instant,
    schedule_saved_at: Option<Instant>,
}

impl FaultJournal {
    pub fn new(load: RunningLoad<'_>, mut schedule: Schedule) -> FaultJournal {
        FaultJournal {
            planned: std::mem::take(&mut schedule.faults),
            schedule,
            plan: load.plan.clone(),
            generated: Vec::new(),
            rounds: Vec::new(),
            open_round: None,
            step_times: Vec::new(),
            rounds_by_scenario: BTreeMap::new(),
            held: BTreeSet::new(),
            minority_down_id: None,
            began: load.began,
            history_began: load.run().recorder.started().into(),
            schedule_saved_at: None,
        }
    }

    /// Returns the number of faults so far, which is also the id of the next.
    pub fn len(&self) -> usize {
        self.schedule.faults.len()
    }

    /// Returns the current time of the schedule.
    pub fn now(&self) -> Duration {
        whole_millis(self.began.elapsed())
    }

    /// Adds a generated script to the campaign file, and returns its index there. Does nothing and
    /// returns `None` if the user supplied the faults, or if the run is not recorded as scripts.
    pub fn save_script(
        &mut self,
        script: &Script,
        folder: &RunFolder,
    ) -> anyhow::Result<Option<usize>> {
        let generates_faults = self.plan.faults.is_drawn();
        if !generates_faults || !self.plan.is_recorded_as_scripts() {
            return Ok(None);
        }

        let is_first = self.generated.is_empty();
        // A script that repeats the last one only adds a round to it.
        match self.generated.last_mut() {
            Some(last) if (&last.name, &last.steps) == (&script.name, &script.steps) => {
                last.rounds += 1;
            }
            _ => self.generated.push(script.clone()),
        }

        if is_first {
            folder.save_plan(&self.recorded_plan(), &self.schedule)?;
        } else {
            folder.append_script(script)?;
        }
        Ok(Some(self.generated.len() - 1))
    }

    /// Opens the report of a round, and returns the round's number within its scenario. `index` is
    /// the script's position in the campaign file.
    pub fn begin_round(&mut self, script: &Script, index: usize) -> u32 {
        let from_ms = self.history_ms();
        let count = self.rounds_by_scenario.entry(script.name.clone());
        let round = *count.and_modify(|count| *count += 1).or_insert(1);

        let steps = script.steps.iter();
        self.step_times = steps.clone().map(|step| step.fault()?.at).collect();
        let steps = steps.map(|step| StepReport {
            says: step.to_string(),
            from_ms: None,
            skipped: false,
        });
        self.open_round = Some(RoundReport {
            scenario: script.name.clone(),
            script: index + 1,
            round,
            from_ms,
            faults: self.len() as u64..self.len() as u64,
            steps: steps.collect(),
            ..RoundReport::default()
        });
        round
    }

    /// Notes the time at which a step begins. `position` is its index in the script. A fault with
    /// `--at` is handed to the nemesis early, and begins only at that time after the start of its
    /// round.
    pub fn note_step(&mut self, position: usize) {
        let now_ms = self.history_ms();
        if let Some(round) = &mut self.open_round {
            let due_ms = self.step_times[position].unwrap_or_default().as_millis() as u64;
            round.steps[position].from_ms = Some(now_ms.max(round.from_ms + due_ms));
        }
    }

    pub fn note_skip(&mut self, position: usize) {
        if let Some(round) = &mut self.open_round {
            round.steps[position].skipped = true;
        }
    }

    /// Returns the rounds that have ended.
    pub fn rounds(&self) -> &[RoundReport] {
        &self.rounds
    }

    pub fn is_in_round(&self) -> bool {
        self.open_round.is_some()
    }

    pub fn add_commands(&mut self, commands: Vec<CommandReport>) {
        if let Some(round) = &mut self.open_round {
            round.commands = commands;
        }
    }

    /// Ends the open round and marks it as cut short. Does nothing between rounds.
    pub fn cut_round_short(&mut self) {
        if let Some(round) = &mut self.open_round {
            round.cut_short = true;
        }
        self.end_round(None);
    }

    /// Ends the open round, and with it the faults that are still held. `missed_position` is the
    /// index of a step that did not do what it says, such as a wait that ran out of time.
    pub fn end_round(&mut self, missed_position: Option<usize>) {
        for id in self.held.clone() {
            self.note_release(id);
        }
        if let Some(mut round) = self.open_round.take() {
            round.until_ms = self.history_ms();
            round.faults.end = self.len() as u64;
            round.missed_step = missed_position.map(|position| position + 1);
            self.rounds.push(round);
        }
    }

    /// Adds a fault to the schedule, and returns its id. A held fault gets its length later, from
    /// `note_release`.
    pub fn add(&mut self, fault: ScheduledFault, is_held: bool) -> u64 {
        let id = self.len() as u64;
        if is_held {
            self.held.insert(id);
        }
        self.schedule.faults.push(fault);
        id
    }

    /// Notes that the next fault is the schedule's `last`: the fault of `minority-down`.
    pub fn note_last(&mut self, last: LastFault) {
        self.schedule.last = Some(last);
        self.minority_down_id = Some(self.len());
    }

    /// Notes that a held fault ends now. Does nothing for any other fault.
    pub fn note_release(&mut self, id: u64) {
        let now = self.now();
        if self.held.remove(&id) {
            let fault = &mut self.schedule.faults[id as usize];
            fault.lasts = now - fault.at;
        }
    }

    /// Saves the schedule so far, at most once in `SAVE_INTERVAL`. Only a run that is recorded as
    /// scripts saves it between rounds.
    pub fn save_if_due(&mut self, folder: &RunFolder) -> anyhow::Result<()> {
        let is_due = self
            .schedule_saved_at
            .is_none_or(|at| at.elapsed() >= SAVE_INTERVAL);
        if !is_due || !self.plan.is_recorded_as_scripts() {
            return Ok(());
        }
        self.schedule_saved_at = Some(Instant::now());
        folder.save_schedule(&self.plan, &self.schedule)
    }

    /// Saves the record of a load whose faults are all healed, and returns it.
    pub fn finish(
        mut self,
        nemesis: &Nemesis,
        folder: &RunFolder,
    ) -> anyhow::Result<(Schedule, Vec<RoundReport>)> {
        // The fault of `minority-down` is now both in `faults` and in `last`, but a schedule must
        // list it only once. If it came at the end, remove it from `faults`. Otherwise that would
        // shift the ids of later faults, so clear `last` instead.
        match self.minority_down_id {
            Some(id) if id + 1 < self.len() => self.schedule.last = None,
            Some(id) => self.schedule.faults.truncate(id),
            None => {}
        }

        // If the load ended before its first fault or script, save the faults that it would have
        // had.
        let has_scripts = self.plan.faults.playlist.is_some() || !self.generated.is_empty();
        if self.schedule.faults.is_empty() && !has_scripts {
            self.schedule.faults = std::mem::take(&mut self.planned);
        }

        // Some default kinds of fault are optional, because a correct system may give them nothing
        // to hit: perhaps no node reads its clock. But a replay asks for its kinds by name, and its
        // verdict would be unknown if one of them had no effect. So save the plan as if it had
        // `--faults all` (`has_all_kinds`), which demands an effect from only one kind.
        let reports = nemesis.reports();
        let mut ineffective = self.schedule.kinds();
        ineffective.retain(|kind| !reports.iter().any(|it| it.fault == *kind && it.effective));
        let faults = &mut self.plan.faults;
        faults.has_all_kinds |= ineffective
            .iter()
            .any(|kind| faults.is_optional(*kind, &self.plan.system.info));

        // A schedule from a file stays as it was written.
        if self.plan.faults.schedule_file.is_none() {
            folder.save_plan(&self.recorded_plan(), &self.schedule)?;
        }
        Ok((self.schedule, self.rounds))
    }

    /// Returns the plan that replays the load as it was played.
    fn recorded_plan(&self) -> Plan {
        if !self.generated.is_empty() {
            let playlist = Playlist::new(self.generated.clone());
            return self.plan.with_playlist(playlist, None);
        }

        // If generated faults went on beyond the planned length of the load, lengthen it, so that
        // the clients of a replay continue for a second or two after the last one.
        let mut plan = self.plan.clone();
        let end = self.schedule.end();
        if end > plan.time.length.0 && plan.faults.is_drawn() {
            plan.time.length = Time(Duration::from_secs(end.as_secs() + 2));
        }
        plan
    }

    /// Returns the current time of the history.
    fn history_ms(&self) -> u64 {
        self.history_began.elapsed().as_millis() as u64
    }
}
