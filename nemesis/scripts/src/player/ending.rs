//! Ends a round of a script after its steps: cleans up, and decides on the round's result. That is
//! the first of these that applies:
//!
//! 1. An `expect` saw a wrong output, and everything else went as written. That is a violation,
//!    which the stage records. The round has done its job, so the result is `Ok`.
//! 2. The run's time ended the round: `Miss::NoTime`.
//! 3. A fault had no effect. This comes before other misses, because it explains why a later wait
//!    was not met.
//! 4. A step missed, or a background command failed.
//! 5. `Ok`: the round counts.

use super::{Miss, MissedStep, Round, Stage};

/// The results of the clean-up after the steps.
struct CleanUp {
    /// An error if a background command has failed.
    background: Result<(), MissedStep>,
    /// An error if the run's time was over before a fault had lasted its length.
    heal: Result<(), MissedStep>,
}

impl<S: Stage> Round<'_, S> {
    /// Ends the round, whose steps had this result.
    pub(super) async fn end(&mut self, steps: Result<(), MissedStep>) -> Result<(), MissedStep> {
        let went_as_written = steps.is_ok() && self.unmet.is_none();
        let CleanUp { background, heal } = self.clean_up(went_as_written).await;
        let result = steps.and(background);

        // Case 1. The heal came after the wrong output, and so cannot excuse it.
        if let Some(unmet) = self.unmet.take()
            && result.is_ok()
            && self.require_effects().is_ok()
        {
            self.stage.operator().note_unmet(unmet);
            return Ok(());
        }

        match result.and(heal) {
            // Case 2.
            Err(missed) if missed.miss == Miss::NoTime => Err(missed),
            // Cases 3 to 5.
            result => self.require_effects().and(result),
        }
    }

    /// Resumes the load, heals every fault, and stops the background commands.
    async fn clean_up(&mut self, went_as_written: bool) -> CleanUp {
        // After a failed `expect`, check the background commands before the heal can affect them.
        let mut background = Ok(());
        if self.unmet.is_some() {
            background = self.end_background().await;
        }
        self.stage.note_end_of_steps(went_as_written).await;

        self.load_pause = None;
        let heal = self.heal_all().await;

        // Usually the commands run until here. If they were ended above, this call does nothing.
        background = background.and(self.end_background().await);
        CleanUp { background, heal }
    }
}
