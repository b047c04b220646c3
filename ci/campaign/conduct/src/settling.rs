//! Repeats the stale and eventual reads of the user's model until they are right.
//!
//! ```text
//! unpaid → 2    unpaid → 1    unpaid → 0                      right: the run goes on
//! unpaid → 2    unpaid → 1    …    `limits.settle`    unpaid → 1, final      a violation
//! ```
//!
//! Only an eventual read that is sent after the limit is final, and only final ones are judged. So
//! the history alone decides, wherever the run ends.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use tribunal_cluster::run_state::RunState;
use tribunal_record::course::MissedReads;
use tribunal_record::live_check::LiveCheck;

use super::final_reads::read_at_answering_nodes;

/// Most reads are right within moments. One that stays wrong must not fill the history.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(2);

pub struct Settling<'a> {
    pub run: &'a Arc<RunState>,
    pub live_check: &'a dyn LiveCheck,
    /// The time in which the reads must become right.
    pub limit: Duration,
    /// How long a node may answer no read at all.
    pub silence: Duration,
    /// Eventual reads are only sent to a cluster that is healed, and serves.
    pub is_well: bool,
}

/// The pause before reads are repeated that have been wrong for so long.
pub fn poll_interval(waited: Duration) -> Duration {
    (waited / 4).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX)
}

impl Settling<'_> {
    /// Returns whether the reads became right in time. Nodes that have `missed` reads are left out,
    /// and others may join them.
    pub async fn await_right(&self, missed: &mut Vec<MissedReads>) -> anyhow::Result<bool> {
        let (run, silence) = (self.run, self.silence);
        let mut reads = Vec::new();
        if self.is_well {
            reads = run.workload().eventual_reads();
        }
        read_at_answering_nodes(run, &reads, silence, missed).await?;
        reads.extend(run.workload().final_reads());

        let began = Instant::now();
        let deadline = began + self.limit;
        let mut lagging = self.live_check.lagging_keys(None).await?;
        while !lagging.is_empty() {
            sleep_until(deadline.min(Instant::now() + poll_interval(began.elapsed()))).await;
            reads.retain(|read| lagging.contains(&read.key));

            // A slow check must not use up the time of the nodes: the last reads begin after it.
            if Instant::now() >= deadline {
                run.end_settle_time();
                read_at_answering_nodes(run, &reads, silence, missed).await?;
                return Ok(false);
            }

            read_at_answering_nodes(run, &reads, silence, missed).await?;
            lagging = self.live_check.lagging_keys(Some(lagging)).await?;
        }
        Ok(true)
    }
}
