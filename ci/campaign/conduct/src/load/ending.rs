//! Plays the rounds of a load, and watches for the events that end the load early.
//!
//! The first violation has one of these effects:
//!
//! | run | the load ends | decided by |
//! |---|---|---|
//! | with `stop_on_invalid`, or with the scenarios of a campaign file | at once | `await_violation` |
//! | otherwise, without `--time` | after the current round, unless it had only stale reads | the loop of rounds |
//! | otherwise, with `--time` | at its planned time | the loop of rounds |

use std::time::Duration;

use tribunal_cluster::workers::join_all;
use tribunal_record::course::Course;
use tribunal_record::live_check::LiveCheck;
use tribunal_terminal::exit::is_usage;
use tribunal_terminal::interrupt::Interrupt;

use super::LoadTasks;
use crate::overtime::RunningLoad;
use crate::rounds::RoundLoop;
use crate::scenarios::LiveStage;
use crate::scenarios::journal::FaultJournal;
use crate::scenarios::supply::LoadSupply;
use crate::scenarios::tally::ScenarioTally;
use crate::{Conductor, flood, sightings};

/// The reason why the load has ended.
enum LoadEnd {
    /// The loop of rounds has ended by itself.
    AfterRounds,
    /// A violation ended the load. The phases after the heal still follow.
    Violation,
    /// The run ends after the heal, without final reads. The cause is a violation that needs no
    /// more evidence, or a mistake in the user's model.
    Stopped,
    Interrupted,
    /// The nodes send each other messages without end. The text describes the evidence.
    Flood(String),
}

impl LoadEnd {
    fn add_to(self, course: &mut Course) {
        match self {
            LoadEnd::AfterRounds => {}
            LoadEnd::Violation => course.has_failed_round = true,
            LoadEnd::Stopped => course.stopped = true,
            LoadEnd::Interrupted => course.interrupted = true,
            LoadEnd::Flood(flood) => course.flood = Some(flood),
        }
    }
}

impl Conductor<'_> {
    /// Plays the rounds until the load has tested enough, or something ends it early. Returns the
    /// record of the faults, and the results of the scenarios.
    pub(super) async fn await_load_end(
        &mut self,
        tasks: &mut LoadTasks,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<(FaultJournal, ScenarioTally)> {
        // Move the course out, so that the rounds can change it while `self` is borrowed.
        let mut course = std::mem::take(&mut self.course);
        let live = &*self.running.live;
        let run = &live.run;
        let flood = flood::await_flood(&self.plan.system, self.folder);
        let load = self.running_load(&tasks.nemesis);

        // `supply` chooses the steps of each round, `stage` carries them out on the cluster, and
        // `rounds` checks the system after each.
        let mut stage = LiveStage::new(load, self.schedule.clone());
        let mut supply = LoadSupply::new(&stage);
        let mut rounds = RoundLoop::new(&self.plan, run, self.live_check, &mut course);
        let mut violation_seen_at = None;

        let end = tokio::select! {
            done = Box::pin(rounds.run(&mut stage, &mut supply)) => done.map(|()| LoadEnd::AfterRounds)?,
            // The manifest's `[maintenance]` commands run alongside.
            () = live.maintenance.run_during_load() => unreachable!("it never ends"),

            // These events end the run early.
            flood = flood => LoadEnd::Flood(flood),
            end = await_violation(load, self.live_check, &mut violation_seen_at) => end,
            // The user's own model or clients have made a mistake.
            () = run.await_own_failure() => LoadEnd::Stopped,
            () = interrupt.wait() => LoadEnd::Interrupted,
            Err(error) = join_all(&mut tasks.test_tasks) => end_at_test_error(error, load)?,

            // These events are failures of the harness. `damage_reads` reads old data at nodes that
            // have restarted with damaged files, and returns only with an error.
            error = live.damage_reads.run_during_load(run) => return Err(error),
            error = tasks.workers.await_failure() => return Err(error),
            Some(error) = tasks.errors.recv() => return Err(error),
        };
        // The round loop may have paused the clients, and dropping it lets them go on. So stop them
        // first.
        tasks.workers.stop();
        drop(rounds);

        // A breakdown is a system that did not work again after a round. The uptime is the part of
        // the load in which the cluster served. It shows whether the load tested enough, and is
        // left out if a failure ended the load.
        let has_failed = course.has_failed_round || course.breakdown.is_some();
        if has_failed {
            sightings::save_suspicion(self.folder, "the system has failed a check after a round");
        }
        if matches!(end, LoadEnd::AfterRounds | LoadEnd::Interrupted) && !has_failed {
            // If the last round took a minority down, the supply has measured the uptime before it.
            course.uptime = supply.uptime.take().or_else(|| Some(load.uptime()));
        }
        end.add_to(&mut course);
        course.violation_seen = violation_seen_at.or(course.violation_seen);
        // The reason why a scenario of the user's file did not get its rounds, if one did not.
        course.unreached = supply.unreached.take();

        let records = stage.finish(&mut course);
        drop(supply);
        self.course = course;
        Ok(records)
    }
}

/// Returns the error of a test command, unless the system has caused it. A test that fails before
/// the first fault returns a usage error, which blames the user's set-up. That blame is wrong if
/// the system itself has failed.
fn end_at_test_error(error: anyhow::Error, load: RunningLoad<'_>) -> anyhow::Result<LoadEnd> {
    let has_system_failed = || !load.exits.is_empty() || load.run().outputs.has_violation();
    if is_usage(&error) && has_system_failed() {
        return Ok(LoadEnd::Stopped);
    }
    Err(error)
}

/// Prints the first violation when it is seen, and notes its time. Returns if the load must stop at
/// once, in the middle of its round. Otherwise, this function never returns.
async fn await_violation(
    load: RunningLoad<'_>,
    live_check: &dyn LiveCheck,
    violation_seen_at: &mut Option<Duration>,
) -> LoadEnd {
    // The place in the history of a wrong response. `None` for any other violation.
    let wrong_response = tokio::select! {
        place = live_check.await_violation() => Some(place),
        () = load.run().await_failed_test() => None,
    };
    *violation_seen_at = Some(load.run().recorder.started().elapsed());

    let progress = &load.run().progress;
    progress.print_line(&match &wrong_response {
        Some(place) => format!("violation: no order explains the history {place}"),
        None if load.run().outputs.has_broken_invariant() => {
            "violation: the nodes' logs break an invariant".to_owned()
        }
        None => "violation: a test or an assertion has failed".to_owned(),
    });
    if load.plan.checks.stop_on_invalid {
        return LoadEnd::Stopped;
    }
    // A playlist is the scenarios of a campaign file. They are a test, which any violation fails.
    if load.plan.faults.playlist.is_some() {
        return match wrong_response {
            // Continue to the final reads, which show what kind of violation it is.
            Some(_) => LoadEnd::Violation,
            None => LoadEnd::Stopped,
        };
    }

    // The loop of rounds decides, so only tell the user what to expect. Promise an early end only
    // if the rounds are short. They are in a *paced* load, which checks the system after each
    // fault.
    let has_open_time = load.plan.time.can_grow;
    progress.print_line(if has_open_time && load.plan.is_paced() {
        "the run ends after this round; after mere stale reads it goes on, to look for lost writes"
    } else {
        "the run goes on; Ctrl-C shows the counterexample now"
    });
    std::future::pending().await
}
