//! Inspects the system after the faults of a round are healed. The phases come in this order:
//!
//! | phase | skipped by |
//! |---|---|
//! | wait for the recovery | |
//! | wait for the user's test to pass | a round without faults, and the last round with faults |
//! | wait for background work | a round without faults |
//! | pause the clients, and read the round's keys back | a round that closes the load |
//! | check the history | the same, and a round that fills the load's remaining time |
//! | compare the replicas, and wait for eventual reads | a round that closes the load, or has no faults |
//!
//! The end of the run covers the phases that the last rounds skip. A phase in which the system does
//! not work ends the loop of rounds with a `Symptom`.

use std::time::Duration;

use tribunal_record::course::{ReadBack, Symptom};

use super::{LoopEnd, Round, RoundLoop, RoundStage, Timing};
use crate::settling::Settling;
use crate::{convergence, recovery};

impl RoundLoop<'_> {
    /// Inspects the system after a round. `is_last` is true if no later round has a fault.
    pub(super) async fn inspect(
        &mut self,
        stage: &impl RoundStage,
        round: &Round,
        is_last: bool,
    ) -> Result<(), LoopEnd> {
        // Skip all phases after a script with `quiet = true`, or after the last fault on a job
        // queue. A request could wake up a queue that has lost its last jobs, and so hide that bug.
        let has_faults = round.script.has_faults();
        let is_last_fault_on_queue = has_faults && is_last && self.run.entry.has_jobs();
        if round.script.is_quiet || is_last_fault_on_queue {
            return Ok(());
        }

        self.await_recovery(stage).await?;
        if has_faults && !is_last {
            self.end_phase(stage.await_test().await)?;
        }
        if has_faults {
            self.end_phase(stage.await_background_work().await?)?;
        }

        let fills_remaining_time = round.timing == Timing::RestOfLoad;
        let is_minority_down = round.timing == Timing::AfterElections;
        let closes_load = is_last && (fills_remaining_time || is_minority_down);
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
        if !fills_remaining_time {
            self.check_history().await?;
        }
        if has_faults {
            self.end_phase(stage.compare_replicas().await)?;
            self.end_phase(self.await_eventual_reads().await?)?;
        }

        self.keep_if_trusted(read);
        self.course.last_recovery = self.run.now();
        self.run.meter().note_pause();
        self.pause = None;
        Ok(())
    }

    /// Keeps a read-back for the report, which uses it to narrow down the cause of a violation. If
    /// a key was read back right after some round, only later rounds can be to blame.
    fn keep_if_trusted(&mut self, read: ReadBack) {
        // After a violation, a read-back may itself be wrong, and must not clear its round. For
        // registers that cannot happen: the counterexample has the first wrong read of its key, so
        // every read-back before that read was right.
        if self.course.violation_seen.is_none() || self.run.entry.is_register() {
            self.course.read_backs.push(read);
        }
    }

    async fn await_recovery(&mut self, stage: &impl RoundStage) -> Result<(), LoopEnd> {
        self.phase_began = self.run.now();
        self.end_phase(stage.await_ready_nodes().await)?;

        self.run.recovery().note_all_healed();
        recovery::await_service(self.run).await;
        // This phase has no symptom of its own, but the recovery rule may have found one.
        self.end_phase(None)
    }

    async fn read_back(&mut self) -> Result<ReadBack, LoopEnd> {
        let read = if self.run.entry.is_converging() {
            convergence::read_back(self.run, self.plan.recovery_limit()).await
        } else {
            self.reader.read_round().await?.ok_or(Symptom::UnreadKeys)
        };
        self.end_phase(read.as_ref().err().cloned())?;
        read.map_err(LoopEnd::Breakdown)
    }

    async fn await_eventual_reads(&self) -> anyhow::Result<Option<Symptom>> {
        // `await_progress` uses neither `silence` nor `is_well`. Both are for the end of the run.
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
}
