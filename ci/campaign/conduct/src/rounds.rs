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
//!
//! The module `inspection` has the phases after a round's heal, and lists the rounds that skip
//! some.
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

mod history_check;
mod inspection;
mod read_back;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_cluster::client_gate::PauseGuard;
use tribunal_cluster::run_state::RunState;
use tribunal_plan::Plan;
use tribunal_record::course::{Breakdown, Course, Symptom};
use tribunal_record::live_check::LiveCheck;
use tribunal_scripts::Script;
use tribunal_scripts::player::MissedStep;

use self::read_back::KeyReader;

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
    /// The time of the history at which the current phase of `inspect` began. A breakdown is dated
    /// from this time.
    phase_began: Duration,
    /// Keeps the clients paused during a check. It stays set after a failed round, because their
    /// writes would cover the evidence.
    pause: Option<PauseGuard>,
}

/// The reason why no round may follow.
enum LoopEnd {
    Breakdown(Symptom),
    /// The recovery rule has found a *lapse*: a kind of operation did not work again within its
    /// limit. That is a breakdown too, but the rule has its symptom and its time.
    Lapse,
    /// The check after a round has found a violation.
    Violation,
    /// The stage has seen a failure, such as a crashed node, and records it itself.
    StageFailed,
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
            phase_began: Duration::ZERO,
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
            () = await_true(|| has_lapse(run)) => Err(LoopEnd::Lapse),
        };

        let after = self.cause.clone();
        match ended {
            // The rule may have found a lapse even if something else has ended the loop first.
            Ok(()) | Err(LoopEnd::Lapse | LoopEnd::StageFailed) => {
                let lapse = run.recovery().take_lapse();
                self.course.breakdown = lapse.map(|it| Breakdown::of_lapse(it, after));
            }
            Err(LoopEnd::Breakdown(symptom)) => {
                let time = self.phase_began..run.now();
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
                () = await_true(|| stage.has_failed()) => return Err(LoopEnd::StageFailed),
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

    /// Ends a phase of the inspection. Fails if the phase had a symptom, or if the recovery rule
    /// has found a lapse meanwhile.
    fn end_phase(&mut self, symptom: Option<Symptom>) -> Result<(), LoopEnd> {
        if has_lapse(self.run) {
            return Err(LoopEnd::Lapse);
        }
        if let Some(symptom) = symptom {
            return Err(LoopEnd::Breakdown(symptom));
        }
        self.phase_began = self.run.now();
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
