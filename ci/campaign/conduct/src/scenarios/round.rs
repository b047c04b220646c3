//! Takes one round from its start to its record: waits for the start, sets the round up, lets the
//! player take its steps, and adds it to the progress line and the journal.
//!
//! The round's `Timing` decides when it begins, and from when the times of its faults count:
//!
//! | timing | begins | times count from | ends |
//! |---|---|---|---|
//! | `Now` | at once | the round | with its steps |
//! | `AfterCalm` | after clients have worked for a moment | the round | with its steps |
//! | `AfterElections` | once every cluster has a steady leader | the round | with its steps |
//! | `At` | at the given time | the round | with its steps |
//! | `AsWritten` | at once | the load | with its steps |
//! | `RestOfLoad` | at once | the load | with the load |

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use tribunal_scripts::player;

use super::summary_line::SummaryLine;
use super::{LiveStage, RoundSightings};
use crate::rounds::{Round, RoundResult, Timing};

/// The time that a node gets to begin work on a request of a test suite.
const REQUEST_START_TIME: Duration = Duration::from_millis(25);

impl LiveStage<'_> {
    /// Waits until the round may begin. Returns false if the round will meet no request.
    pub(super) async fn await_start(&mut self, round: &Round) -> bool {
        match round.timing {
            Timing::Now | Timing::AsWritten | Timing::RestOfLoad => {}
            Timing::AfterCalm => {
                let calm = self.draw_calm(&round.label, round.turn);
                return self.await_traffic(calm).await;
            }
            Timing::AfterElections => self.await_leaders().await,
            Timing::At(due) => {
                // Without a workload, only the user's tests send requests, and only now and then.
                // So a fault that the run has generated (`is_drawn`) first waits for such a
                // request.
                if self.load.plan.faults.is_drawn() && !self.layout.has_workload {
                    self.await_traffic(REQUEST_START_TIME).await;
                }
                sleep_until(due).await;
            }
        }
        true
    }

    pub(super) fn begin_round(&mut self, round: &Round) -> anyhow::Result<()> {
        self.round_faults.clear();
        self.seen = RoundSightings::default();
        self.leaders.lock().begin_round();
        if !matches!(round.timing, Timing::AsWritten | Timing::RestOfLoad) {
            self.round_began = self.journal.now();
        }

        let script = &round.script;
        // A script with an index comes from a file. That file is the user's, unless a soak has
        // written it in order to *steer* this run towards a trigger point.
        let is_users_script = round.index.is_some() && !self.load.plan.series.is_steered();
        self.deadline = if is_users_script {
            self.find_deadline()
        } else {
            round.deadline
        };
        self.has_unfinished_fresh_round = script.is_fresh;
        // Elections end differently in a replay, so the nemesis may swap a node that a seed chose
        // for the node that has its role. A node that a person chose is never swapped.
        let has_handpicked_nodes = is_users_script && !script.has_drawn_nodes;
        self.load.nemesis.set_exact_targets(has_handpicked_nodes);

        // The journal refers to a script by its index in the run's own copy of the campaign file.
        // A generated script must first be added to that copy.
        let saved_index = match round.index {
            None if script.has_faults() => self.journal.save_script(script, self.load.folder)?,
            index => index,
        };
        if let Some(index) = saved_index {
            self.summary
                .get_or_insert_with(|| SummaryLine::new(&script.name));
            let number = self.journal.begin_round(script, index);
            self.load
                .run()
                .progress
                .set_scenario(&format!("{} #{number}", script.name));
        }
        Ok(())
    }

    /// Returns the deadline for a round from a file. Such a round may outlast the time of its run,
    /// but only by the recovery limit.
    fn find_deadline(&self) -> Option<Instant> {
        let plan = self.load.plan;
        self.load
            .began
            .checked_add(plan.time.limit().checked_add(plan.recovery_limit())?)
    }

    /// Lets the player take the steps of the round's script.
    pub(super) async fn take_steps(&mut self, round: &Round) -> RoundResult {
        let (load, order) = (self.load, self.node_order(&round.label, round.turn));
        let playing = Box::pin(player::play(&round.script, &order, self));
        if round.timing != Timing::RestOfLoad {
            return playing.await;
        }

        // This round lasts until the load ends, whatever its steps return. The verdict reports the
        // faults that had no effect.
        tokio::select! {
            biased;
            _ = playing => load.await_end().await,
            () = load.await_end() => {}
        }
        Ok(())
    }

    /// Adds the current round to the summary line and the journal. Does nothing between rounds.
    /// `is_missed` is true if a step did not do what it says, as when a wait ran out of time.
    pub(super) fn record_round(&mut self, is_missed: bool) {
        let commands = self.operator.end_round();
        if let Some(summary) = &mut self.summary
            && self.journal.is_in_round()
        {
            let faults = self
                .round_faults
                .keys()
                .filter_map(|id| self.load.nemesis.report(*id));
            summary.add_round(faults, commands.len(), is_missed);
        }
        self.journal.add_commands(commands);
    }

    pub(super) fn print_summary(&mut self) {
        if let Some(summary) = self.summary.take() {
            self.load
                .run()
                .progress
                .print_line(&summary.show(summary.began.elapsed()));
        }
    }
}
