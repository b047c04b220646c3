//! Decides the order in which a load gets its *scripts*, the lists of steps that its rounds play.
//! `LoadSupply` has a queue of sources, and takes rounds from the first until that is used up.
//!
//! | source | rounds | in the queue |
//! |---|---|---|
//! | warm-up | no faults | if the load is *paced*: each fault waits until the system works again |
//! | main | a campaign file, or else Tribunal's scenarios, or else a schedule | always |
//! | rest of the time | no faults | if the load is paced |
//! | make-up | a fault again, if its kind had no effect or no operation succeeded under any fault | if the faults are generated |
//! | minority down | a few nodes stay broken, while the others must serve | if the schedule has such a fault |
//! | last jobs | a fault on a job queue, which no request follows | with the workload `jobs` and Tribunal's scenarios |
//!
//! If the workload `jobs` has scheduled faults but none of Tribunal's scenarios, the rest of the
//! time and the make-up are left out.

use std::collections::VecDeque;
use std::time::Duration;

use tribunal_nemesis::schedule::LastFault;
use tribunal_record::uptime::LoadUptime;
use tribunal_report::phase::Phase;
use tribunal_scripts::timed::minority_down;
use tribunal_scripts::{Script, Step};

use super::LiveStage;
use super::generated::GeneratedScripts;
use super::listed::ListedScripts;
use super::make_up::MakeUpScripts;
use super::timed::TimedScripts;
use crate::rounds::{Round, RoundResult, Supply, Timing};

/// The time of load before the first fault. The nodes must have data to lose, and must have shown
/// their usual file calls.
const WARM_UP: Duration = Duration::from_millis(700);

/// The number of missed failovers after which the scripts of a campaign file end. A failover is
/// missed if the other nodes do not take over as promised, and each miss takes the whole recovery
/// limit.
const MISSED_FAILOVERS_MAX: usize = 3;

/// Supplies all rounds of a load, from one source after another.
pub struct LoadSupply<'a> {
    sources: VecDeque<Source<'a>>,
    /// The number of the stage's `missed_failovers` for which a repetition has been queued.
    repeated_failovers: usize,
    /// The reason why a script of the plan has not had its rounds.
    pub unreached: Option<String>,
    /// The uptime of the load before its closing round with a minority down, which is no part of
    /// the planned load.
    pub uptime: Option<LoadUptime>,
}

enum Source<'a> {
    /// One round without faults. `None` once it has been taken.
    Calm(Option<Round>),
    /// Tribunal's own scenarios.
    Generated(Box<GeneratedScripts>),
    /// The scenarios of a campaign file.
    Listed(ListedScripts<'a>),
    /// A schedule: faults with their times, from a file or generated at random.
    Timed(TimedScripts),
    MakeUp(MakeUpScripts),
    /// The fault that keeps a minority down: the planned fault, or the fault of a missed failover.
    /// `None` once it has been taken, or if there is none.
    MinorityDown(Option<LastFault>),
}

pub fn calm_round(time: Duration, timing: Timing) -> Round {
    Round::new(Script::generated("calm", vec![Step::Sleep(time)]), timing)
}

impl<'a> LoadSupply<'a> {
    pub fn new(stage: &LiveStage<'a>) -> LoadSupply<'a> {
        // `planned` has the faults of the schedule, which was generated or read before the load.
        let (load, planned) = (stage.load, &stage.journal.planned);
        let (faults, has_jobs) = (&load.plan.faults, stage.layout.has_jobs);
        // A run that generates its faults has random ones, and usually Tribunal's scenarios too.
        let (generates_faults, generates_scenarios) = (faults.is_drawn(), faults.has_scripts());
        // True if the user's tests may fail under a fault, and must pass again after it.
        let tests_must_recover = load.tests.is_some_and(|it| it.shows_recovery_only());
        let is_paced = load.plan.is_paced() || has_jobs || tests_must_recover;

        let mut sources = VecDeque::new();
        if is_paced {
            sources.push_back(Source::Calm(Some(warm_up(stage))));
        }
        sources.push_back(main_source(stage, is_paced));

        // With the workload `jobs`, no request may follow the last fault. It could wake up a job
        // queue that has lost its last jobs, and hide the loss. Generated scenarios bring their own
        // last fault, below. Without them, the load must end with the last fault of the schedule.
        let ends_with_fault = has_jobs && !generates_scenarios && !planned.is_empty();
        if is_paced && !ends_with_fault {
            // This round has no length of its own, and lasts until the planned time is over.
            sources.push_back(Source::Calm(Some(calm_round(
                Duration::ZERO,
                Timing::RestOfLoad,
            ))));
        }
        if generates_faults && !ends_with_fault {
            sources.push_back(Source::MakeUp(MakeUpScripts::default()));
        }
        sources.push_back(Source::MinorityDown(stage.journal.schedule.last.clone()));
        if has_jobs && generates_scenarios {
            sources.push_back(Source::Generated(Box::new(GeneratedScripts::after_load(
                stage,
            ))));
        }

        LoadSupply {
            sources,
            repeated_failovers: 0,
            unreached: None,
            uptime: None,
        }
    }

    fn take_minority_down(&mut self, stage: &mut LiveStage<'_>, last: LastFault) -> Round {
        // If no other source follows, the planned load is over, and this round is a phase of its
        // own. If last jobs or more scripts of a file follow, it is an ordinary round of the load.
        let is_last_source = self.sources.len() == 1;
        if is_last_source {
            self.uptime = Some(stage.load.uptime());
            stage.load.run().enter_phase(Phase::MinorityDown);
        }
        let script = minority_down(&last);
        stage.journal.note_last(last);
        // The round begins only once the clusters have steady leaders.
        Round::new(script, Timing::AfterElections)
    }

    /// Queues a round of `minority-down` if the other nodes have not taken over as promised. That
    /// round takes the same nodes down again, and decides between invalid and unknown.
    fn repeat_missed_failover(&mut self, stage: &LiveStage<'_>) {
        let Some(missed) = stage.missed_failovers.get(self.repeated_failovers) else {
            return;
        };
        self.repeated_failovers += 1;

        // The run cannot be valid any more, so drop all other rounds. Only the scripts of a
        // campaign file continue, because a later round may still show a violation.
        let has_scripts_of_file = stage.load.plan.faults.playlist.is_some();
        if !has_scripts_of_file || self.repeated_failovers >= MISSED_FAILOVERS_MAX {
            self.sources.clear();
        }
        self.sources
            .push_front(Source::MinorityDown(Some(missed.fault.clone())));
    }
}

/// Returns the source of the faults that the run is about.
fn main_source<'a>(stage: &LiveStage<'a>, is_paced: bool) -> Source<'a> {
    let (load, schedule) = (stage.load, &stage.journal.planned);
    if let Some(campaign_file) = &load.plan.faults.playlist {
        return Source::Listed(ListedScripts::new(campaign_file, load.plan, load.run()));
    }
    let generates_scenarios = load.plan.faults.has_scripts();
    if generates_scenarios {
        return Source::Generated(Box::new(GeneratedScripts::of_load(stage)));
    }
    if is_paced {
        return Source::Timed(stage.pace(schedule));
    }
    Source::Timed(TimedScripts::as_written(
        schedule,
        load.plan.recovery_limit(),
    ))
}

/// Returns the reason why the run has tested less than a campaign file's scripts ask for, if it
/// has.
fn why_untested(scripts: &ListedScripts<'_>, stage: &LiveStage<'_>) -> Option<String> {
    scripts.describe_untested(&stage.load.nemesis.reports(), stage.journal.rounds())
}

fn warm_up(stage: &LiveStage<'_>) -> Round {
    // Skip the warm-up if clients have already worked. They have in a burst of contention
    // (`pressure` is its length). Before faults are generated for several services, clients also
    // work for a moment, to reveal which service connects to which.
    let plan = stage.load.plan;
    let has_had_contention = !plan.load.pressure.0.is_zero();
    let has_observed_services = stage.layout.is_composed() && plan.faults.is_drawn();
    // A schedule begins with a time without faults anyway.
    let follows_schedule = !plan.faults.has_steps();
    if has_had_contention || has_observed_services || follows_schedule {
        return calm_round(Duration::ZERO, Timing::Now);
    }
    calm_round(WARM_UP, Timing::Now)
}

impl<'a> Supply<LiveStage<'a>> for LoadSupply<'a> {
    async fn next_round(&mut self, stage: &mut LiveStage<'a>) -> Option<Round> {
        loop {
            let round = match self.sources.front_mut()? {
                Source::Calm(round) => round.take(),
                Source::Generated(scripts) => scripts.next_round(stage).await,
                Source::Listed(scripts) => scripts.next_round(stage).await,
                Source::Timed(scripts) => scripts.next_in_time(stage).await,
                Source::MakeUp(scripts) => scripts.next_round(stage).await,
                Source::MinorityDown(last) => {
                    last.take().map(|last| self.take_minority_down(stage, last))
                }
            };
            if round.is_some() {
                return round;
            }

            // The source is used up. If it was a list whose scripts are untested, end the load.
            if let Some(Source::Listed(scripts)) = self.sources.pop_front() {
                self.unreached = why_untested(&scripts, stage);
                if self.unreached.is_some() {
                    return None;
                }
            }
        }
    }

    fn note_result(&mut self, stage: &mut LiveStage<'a>, result: RoundResult) {
        match self.sources.front_mut() {
            Some(Source::Generated(scripts)) => scripts.note_result(stage, result),
            Some(Source::Listed(scripts)) => {
                stage.tally.add(
                    &scripts.current().name,
                    result.clone().map_err(|it| it.miss),
                );
                let is_missed = result.is_err();
                scripts.note_result(stage, result);
                // If the round stopped halfway and the cluster was given up, `next_round` is not
                // called again. So note the reason here.
                if is_missed && stage.abandonment.is_some() {
                    self.unreached = why_untested(scripts, stage);
                }
            }
            _ => {}
        }
        self.repeat_missed_failover(stage);
    }

    fn has_more_faults(&self, stage: &LiveStage<'a>) -> bool {
        self.sources.iter().any(|source| match source {
            Source::Calm(_) => false,
            Source::Generated(scripts) => scripts.has_more_faults(stage),
            Source::Listed(scripts) => scripts.has_more_faults(stage),
            Source::Timed(scripts) => scripts.has_more_faults(stage),
            Source::MakeUp(scripts) => scripts.has_more_faults(stage),
            Source::MinorityDown(last) => last.is_some(),
        })
    }
}
