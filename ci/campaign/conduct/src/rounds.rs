//! Runs the loop of rounds that makes up every load. Each round plays a *script*, a list of steps
//! that inject faults and wait. A `Supply` hands out the scripts, and a `RoundStage` carries them
//! out on the nodes' processes. The loop treats all scripts alike, whatever their source or name:
//!
//! ```text
//!   ┌─> play ── heal ── wait for the recovery ── read back ── check ─┐
//!   │                                            └─ clients wait ─┘  │
//!   └────────────────── while the supply has a script ───────────────┘
//! ```
//!
//! If the system does not recover, no later fault may cure it: the load ends, and the phases after
//! the heal collect the evidence. That is a *breakdown*, and its *symptom* says what did not work.
//! One symptom is a *lapse* of the recovery rule, which demands that each kind of operation works
//! again within a limit.
//!
//! Not every round needs all of this; `inspect` lists the exceptions.
//!
//! To *read back* is to read the keys that the round has written, regardless of `--rate`. The check
//! is up to the `LiveCheck`, which cannot find everything before the run ends. An *eventual* read,
//! in a user's model, must be right only some time after the last change.
//!
//! | workload | after each round | only in the end |
//! |---|---|---|
//! | linearizable objects, a user's model | everything; eventual reads must be right, or catching up | locks, which are not read back |
//! | transactions, `local-reads`, `watch`, `log`, weaker models | the operations on the round's keys | cycles through other keys |
//! | `g-set`, `g-counter`, `pn-counter` | that all replicas get every update | values that nobody wrote |
//! | `total-queue` | elements that come twice, or were never sent | lost elements, because that takes draining |
//! | `jobs` | that a new job runs, and no forbidden repetition | lost jobs |
//! | `unique-ids`, `echo` | everything | nothing more |
//! | `suspects`, a user's checker | nothing | everything |

mod read_back;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_cluster::client_gate::PauseGuard;
use tribunal_cluster::run_state::RunState;
use tribunal_plan::Plan;
use tribunal_record::course::{Breakdown, Course, ReadBack, Symptom};
use tribunal_record::live_check::{LiveCheck, RoundFinding, Severity};
use tribunal_report::diagnosis::CATCH_UP_TIME;
use tribunal_scripts::Script;
use tribunal_scripts::player::MissedStep;

use self::read_back::KeyReader;
use crate::settling::{Settling, poll_interval};
use crate::{convergence, recovery};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// `Ok` if every step of a script did what it says, so that the round counts as a test of its
/// scenario. Otherwise the step that did not, such as a wait for a failover that never came.
pub type RoundResult = Result<(), MissedStep>;

/// One playing of a script.
pub struct Round {
    pub script: Script,
    /// The position of the script in the campaign file, if it comes from there.
    pub index: Option<usize>,
    /// With `turn`, the seed for the round's choice of nodes and for its *calm*, the short time
    /// without faults before the first step.
    pub label: String,
    /// A number that varies the choice of nodes among rounds with the same label.
    pub turn: usize,
    pub timing: Timing,
    /// The time at which the round is abandoned, if it has its own deadline.
    pub deadline: Option<Instant>,
}

/// The point at which a round begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Timing {
    Now,
    /// After clients have worked for a moment.
    AfterCalm,
    At(Instant),
    /// After every cluster has had the same leader for a while. Only `minority-down` uses this.
    AfterElections,
    /// At once, with each fault at its written time in the load.
    AsWritten,
    /// Like `AsWritten`, and the round ends with the planned time of the load.
    RestOfLoad,
}

/// A source of scripts. It never looks at the health of the system.
pub trait Supply<S> {
    async fn next_round(&mut self, stage: &mut S) -> Option<Round>;

    fn note_result(&mut self, stage: &mut S, result: RoundResult) {
        let _ = (stage, result);
    }

    /// Returns false only if no later round has a fault.
    fn has_more_faults(&self, stage: &S) -> bool;
}

/// The parts of a round that need the nodes' processes.
pub trait RoundStage {
    /// Takes the steps of a round, and heals their faults, unless the load ends first.
    async fn play(&mut self, round: &Round) -> anyhow::Result<RoundResult>;

    /// Heals the faults that `play` has left in place.
    async fn heal(&mut self, round: &Round);

    /// Returns whether the verdict is decided, as after the crash of a node.
    fn has_failed(&self) -> bool;

    async fn await_ready_nodes(&self) -> Option<Symptom>;

    /// Waits until the user's test command passes, if it may fail under faults.
    async fn await_test(&self) -> Option<Symptom>;

    /// Waits for the work that no request shows: followers applying entries, and the workers of a
    /// queue.
    async fn await_background_work(&self) -> anyhow::Result<Option<Symptom>>;

    async fn compare_replicas(&self) -> Option<Symptom>;
}

/// The state of the loop of rounds. It outlives the future that drives it, which Ctrl-C or a
/// violation may drop at any point.
pub struct RoundLoop<'a> {
    plan: &'a Plan,
    run: &'a Arc<RunState>,
    live_check: &'a dyn LiveCheck,
    /// The observations of the run, from which its verdict is decided.
    course: &'a mut Course,
    /// True if a violation ends the rounds. Otherwise the load keeps the length that the user has
    /// set.
    pub ends_at_violation: bool,
    reader: KeyReader<'a>,
    /// A description of the last round with faults, such as "the scenario crash". A breakdown is
    /// reported as coming after it.
    cause: Option<String>,
    /// The time of the history at which the current wait or check of `inspect` began. A breakdown
    /// is dated from it. `end_step` and `end_step_with` refer to these steps, not to those of a
    /// script.
    step_began: Duration,
    /// Keeps the clients paused during a check. It stays set after a failed round, because their
    /// writes would cover the evidence.
    pause: Option<PauseGuard>,
}

/// The reason why no round may follow.
enum LoopEnd {
    Breakdown(Symptom),
    /// The check after a round has found a violation.
    Violation,
    /// The run has failed in a way that is recorded elsewhere: the stage has seen a failure such as
    /// a crashed node, or the recovery rule has found a lapse.
    Decided,
    Error(anyhow::Error),
}

impl From<anyhow::Error> for LoopEnd {
    fn from(error: anyhow::Error) -> LoopEnd {
        LoopEnd::Error(error)
    }
}

impl Round {
    /// Returns a round of a script that is in no file, and chooses no nodes.
    pub fn new(script: Script, timing: Timing) -> Round {
        Round {
            script,
            index: None,
            label: String::new(),
            turn: 0,
            timing,
            deadline: None,
        }
    }
}

impl<'a> RoundLoop<'a> {
    pub fn new(
        plan: &'a Plan,
        run: &'a Arc<RunState>,
        live_check: &'a dyn LiveCheck,
        course: &'a mut Course,
    ) -> RoundLoop<'a> {
        // Without `--time`, the load has no length to keep. The scripts of a campaign file are a
        // test, which any violation fails.
        let (has_open_time, has_file_scripts) =
            (plan.time.can_grow, plan.faults.playlist.is_some());
        RoundLoop {
            plan,
            run,
            live_check,
            course,
            ends_at_violation: has_open_time || has_file_scripts,
            reader: KeyReader::new(plan, run),
            cause: None,
            step_began: Duration::ZERO,
            pause: None,
        }
    }

    /// Plays rounds until the load can end, and records in the course why it ended.
    pub async fn run<S: RoundStage>(
        &mut self,
        stage: &mut S,
        supply: &mut impl Supply<S>,
    ) -> anyhow::Result<()> {
        let run = self.run;
        let ended = tokio::select! {
            ended = self.take_rounds(stage, supply) => ended,
            () = await_true(|| has_lapse(run)) => Err(LoopEnd::Decided),
        };

        let after = self.cause.clone();
        match ended {
            Ok(()) | Err(LoopEnd::Decided) => {
                let lapse = run.recovery().take_lapse();
                self.course.breakdown = lapse.map(|it| Breakdown::of_lapse(it, after));
            }
            Err(LoopEnd::Breakdown(symptom)) => {
                let time = self.step_began..run.now();
                self.course.breakdown = Some(Breakdown {
                    after,
                    symptom,
                    time,
                });
            }
            Err(LoopEnd::Violation) => self.course.has_failed_round = true,
            Err(LoopEnd::Error(error)) => return Err(error),
        }
        Ok(())
    }

    async fn take_rounds<S: RoundStage>(
        &mut self,
        stage: &mut S,
        supply: &mut impl Supply<S>,
    ) -> Result<(), LoopEnd> {
        while let Some(round) = supply.next_round(stage).await {
            self.note_cause(&round.script);
            let result = stage.play(&round).await?;
            stage.heal(&round).await;
            supply.note_result(stage, result);

            let is_last = !supply.has_more_faults(stage);
            tokio::select! {
                biased;
                () = await_true(|| stage.has_failed()) => return Err(LoopEnd::Decided),
                inspected = self.inspect(stage, &round, is_last) => inspected?,
            }
        }
        Ok(())
    }

    fn note_cause(&mut self, script: &Script) {
        if script.has_faults() {
            self.cause = Some(match self.plan.faults.schedule_file {
                Some(_) => "a fault".to_owned(),
                None => format!("the scenario {}", script.name),
            });
        }
    }

    /// Takes the steps after the heal: waits for the recovery, reads back, and checks. `is_last` is
    /// true if no later round has a fault. Some rounds do less:
    ///
    /// - A round that no request may follow does nothing.
    /// - A round without faults does not wait for the user's test or for background work, and does
    ///   not compare replicas.
    /// - A round that closes the load leaves its reads and its check to the end of the run.
    async fn inspect(
        &mut self,
        stage: &impl RoundStage,
        round: &Round,
        is_last: bool,
    ) -> Result<(), LoopEnd> {
        // Send nothing after a script with `quiet = true`, or after the last fault on a job queue.
        // A request could wake up a queue that has lost its last jobs.
        let has_faults = round.script.has_faults();
        let is_last_fault_on_queue = has_faults && is_last && self.run.entry.has_jobs();
        if round.script.is_quiet || is_last_fault_on_queue {
            return Ok(());
        }

        self.await_recovery(stage).await?;
        if has_faults && !is_last {
            self.end_step_with(stage.await_test().await)?;
        }
        if has_faults {
            self.end_step_with(stage.await_background_work().await?)?;
        }

        // The load closes with the round that fills its remaining time, or with `minority-down`.
        // The final reads and the check of the whole history come next, and cover everything.
        let closes_load =
            is_last && matches!(round.timing, Timing::RestOfLoad | Timing::AfterElections);
        if closes_load {
            return Ok(());
        }

        // Pause the clients without waiting, and keep only the guard that ends the pause. Requests
        // that are still open overlap the reads, which is harmless.
        let (pause, _) = self.run.gate.close(Duration::ZERO).await;
        self.pause = Some(pause);
        // The meter would take the pause for an outage, so tell it at both ends.
        self.run.meter().note_pause();
        let read = self.read_back().await?;
        // After the rest of the load, the check of the history is left to the end of the run.
        if round.timing != Timing::RestOfLoad {
            self.check_history().await?;
        }
        if has_faults {
            self.end_step_with(stage.compare_replicas().await)?;
            self.end_step_with(self.await_eventual_reads().await?)?;
        }

        // The report uses `read_backs` to narrow down the cause of a violation: if a key was read
        // back right after some round, only later rounds can be to blame. But once there is a
        // violation, a read-back may be wrong, and must not clear a round. Registers are the
        // exception. Their counterexample has the first wrong read of its key, so the report knows
        // that all earlier reads were right.
        if self.course.violation_seen.is_none() || self.run.entry.is_register() {
            self.course.read_backs.push(read);
        }
        self.course.last_recovery = self.run.now();
        self.run.meter().note_pause();
        self.pause = None;
        Ok(())
    }

    async fn await_recovery(&mut self, stage: &impl RoundStage) -> Result<(), LoopEnd> {
        self.step_began = self.run.now();
        self.end_step_with(stage.await_ready_nodes().await)?;

        self.run.recovery().note_all_healed();
        recovery::await_service(self.run).await;
        // This step has no symptom of its own, but the wait may have ended with a lapse.
        self.end_step()
    }

    async fn read_back(&mut self) -> Result<ReadBack, LoopEnd> {
        let read = if self.run.entry.is_converging() {
            convergence::read_back(self.run, self.plan.recovery_limit()).await
        } else {
            self.reader.read_round().await?.ok_or(Symptom::UnreadKeys)
        };
        self.end_step_with(read.as_ref().err().cloned())?;
        read.map_err(LoopEnd::Breakdown)
    }

    async fn check_history(&mut self) -> Result<(), LoopEnd> {
        // The run already has its violation and continues anyway, so another check adds nothing.
        if self.course.violation_seen.is_some() && !self.ends_at_violation {
            return Ok(());
        }

        let finding = self.await_finding().await?;
        if finding == RoundFinding::Nothing && !self.run.has_failed_test() {
            return self.end_step();
        }

        self.course.violation_seen.get_or_insert(self.step_began);
        if self.ends_at_violation && !self.should_go_on_after(finding).await? {
            return Err(LoopEnd::Violation);
        }
        self.end_step()
    }

    /// Checks the round. If keys lack writes but may only be behind, reads them again, until a read
    /// that comes after the time to settle still lacks the writes.
    async fn await_finding(&mut self) -> Result<RoundFinding, LoopEnd> {
        let limit = self.plan.load.settle;
        let (began, mut last_read_after) = (Instant::now(), Duration::ZERO);
        loop {
            let keys = match self.live_check.check_round().await {
                RoundFinding::Behind(keys) if last_read_after < limit => keys,
                RoundFinding::Behind(_) => return Err(LoopEnd::Breakdown(Symptom::MissingWrites)),
                finding => return Ok(finding),
            };
            sleep(poll_interval(last_read_after)).await;
            last_read_after = began.elapsed();
            self.reader.read_keys(&keys).await?;
        }
    }

    /// Returns whether the rounds go on in spite of this violation. They do after mere stale reads
    /// of registers, to look for something worse, such as a lost write. The scripts of a campaign
    /// file end at any violation.
    async fn should_go_on_after(&mut self, finding: RoundFinding) -> anyhow::Result<bool> {
        let RoundFinding::WrongRegisters { keys, severity } = finding else {
            return Ok(false);
        };
        if self.plan.faults.playlist.is_some() || self.run.has_failed_test() {
            return Ok(false);
        }
        if severity == Severity::StaleReads {
            return Ok(true);
        }

        // Only a later read distinguishes a register that has lost a write from one that is behind.
        sleep(CATCH_UP_TIME).await;
        self.reader.read_keys(&keys).await?;
        // `Worse` is any violation that stale reads alone cannot explain, such as a lost write.
        Ok(match self.live_check.check_round().await {
            RoundFinding::WrongRegisters { severity, .. } => severity != Severity::Worse,
            RoundFinding::Violation => false,
            RoundFinding::Nothing | RoundFinding::Behind(_) => true,
        })
    }

    async fn await_eventual_reads(&self) -> anyhow::Result<Option<Symptom>> {
        // `silence` is the time for which a node may respond to no read. `is_well` says that the
        // cluster is healed and serves.
        let settling = Settling {
            run: self.run,
            live_check: self.live_check,
            limit: self.plan.load.settle,
            silence: recovery::request_limit(self.run),
            is_well: true,
        };
        if settling.await_progress().await? {
            return Ok(None);
        }
        Ok(Some(Symptom::StalledWork))
    }

    /// Ends a step that had no symptom. Fails if the recovery rule has found a lapse meanwhile.
    fn end_step(&mut self) -> Result<(), LoopEnd> {
        self.end_step_with(None)
    }

    /// Ends a step. Fails if the step had a symptom, or if the recovery rule has found a lapse.
    fn end_step_with(&mut self, symptom: Option<Symptom>) -> Result<(), LoopEnd> {
        if has_lapse(self.run) {
            return Err(LoopEnd::Decided);
        }
        if let Some(symptom) = symptom {
            return Err(LoopEnd::Breakdown(symptom));
        }
        self.step_began = self.run.now();
        Ok(())
    }
}

/// Returns whether the recovery rule has found a lapse without a fault. The rule also runs
/// during `minority-down`, but that scenario's own step reports a lapse under its fault.
fn has_lapse(run: &RunState) -> bool {
    run.recovery().lapse().is_some_and(|it| !it.is_under_fault)
}

async fn await_true(condition: impl Fn() -> bool) {
    while !condition() {
        sleep(POLL_INTERVAL).await;
    }
}
