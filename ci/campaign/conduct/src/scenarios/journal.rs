//! The faults of a load as they were carried out. They are an ordinary schedule, which a replay repeats.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use tribunal_nemesis::Nemesis;
use tribunal_nemesis::schedule::{Schedule, ScheduledFault};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_terminal::units::{Time, whole_millis};

/// The whole file is written each time, so quick turns share one write.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

pub struct FaultJournal {
    pub schedule: Schedule,
    plan: Plan,
    /// The positions of the faults whose length is not known yet, each with its wait for a call.
    held: BTreeMap<usize, Duration>,
    began: Instant,
    saved: Option<Instant>,
}

impl FaultJournal {
    pub fn new(plan: &Plan, schedule: Schedule, began: Instant) -> FaultJournal {
        FaultJournal {
            schedule,
            plan: plan.clone(),
            held: BTreeMap::new(),
            began,
            saved: None,
        }
    }

    pub fn len(&self) -> usize {
        self.schedule.faults.len()
    }

    /// The present time of the schedule.
    pub fn now(&self) -> Duration {
        whole_millis(self.began.elapsed())
    }

    pub fn take_faults(&mut self) -> Vec<ScheduledFault> {
        std::mem::take(&mut self.schedule.faults)
    }

    /// Adds a fault that begins now, and returns its id.
    pub fn add(&mut self, fault: ScheduledFault, is_held: bool) -> u64 {
        let position = self.len();
        if is_held {
            self.held.insert(position, Duration::ZERO);
        }

        // A replay fills in the defaults, and must write the same file.
        let checked = fault.clone().checked(self.plan.system.nodes.into());
        self.schedule.faults.push(checked.unwrap_or(fault));
        position as u64
    }

    /// If a held fault has waited for a call, that time counts as part of it. So it overlaps the same
    /// faults in a replay.
    pub fn note_in_place(&mut self, id: u64) {
        let fault = &self.schedule.faults[id as usize];
        if fault.after.is_some() {
            self.held
                .insert(id as usize, self.now().saturating_sub(fault.at));
        }
    }

    /// Delays the faults from this position on.
    pub fn postpone(&mut self, first: usize, delay: Duration) {
        for fault in &mut self.schedule.faults[first..] {
            fault.at += delay;
        }
    }

    pub fn save_if_due(&mut self, nemesis: &Nemesis, folder: &RunFolder) -> anyhow::Result<()> {
        if self.saved.is_some_and(|at| at.elapsed() < SAVE_INTERVAL) {
            return Ok(());
        }
        self.save(nemesis, folder)
    }

    /// Saves the schedule of a load whose faults are all healed, and returns it.
    pub fn finish(mut self, nemesis: &Nemesis, folder: &RunFolder) -> anyhow::Result<Schedule> {
        // A kind that has no effect on this system must not make the replay unknown.
        let reports = nemesis.reports();
        let mut in_vain = self.schedule.kinds();
        in_vain.retain(|kind| !reports.iter().any(|it| it.fault == *kind && it.effective));
        let faults = &mut self.plan.faults;
        faults.has_all_kinds |= in_vain
            .iter()
            .any(|kind| faults.is_optional(*kind, &self.plan.system.info));

        self.save(nemesis, folder)?;
        Ok(self.schedule)
    }

    fn save(&mut self, nemesis: &Nemesis, folder: &RunFolder) -> anyhow::Result<()> {
        // A schedule from a file stays as it was written.
        if !self.plan.faults.is_drawn() {
            return Ok(());
        }

        for (position, wait) in std::mem::take(&mut self.held) {
            match nemesis
                .report(position as u64)
                .and_then(|it| it.time_until_heal())
            {
                Some(time) => self.schedule.faults[position].lasts = whole_millis(wait + time),
                None => drop(self.held.insert(position, wait)),
            }
        }

        // Clients go on for a moment after the last fault, as they did here.
        let end = self.schedule.end();
        if end > self.plan.time.length.0 {
            self.plan.time.length = Time(Duration::from_secs(end.as_secs() + 2));
        }
        self.saved = Some(Instant::now());
        folder.save_plan(&self.plan, &self.schedule)
    }
}
