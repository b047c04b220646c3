//! Gives a restarted node time to catch up, if the model allows stale reads. Such a read must be
//! current in the end, but not at once.

use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};
use tribunal_histories::{Event, History};

use super::{Request, TrialCluster, WRITES};
use crate::campaign::conduct::final_reads::{STALE_POLL_INTERVAL, STALE_TIMEOUT};
use crate::campaign::crashes::histories::history_across;

/// How long a cluster waits for stale reads.
///
/// A disk that has lost a write never catches up. A store that does this once does it on most disks,
/// so later ones only wait twice as long as any disk has needed.
#[derive(Default)]
pub struct CatchUpTime {
    has_waited_in_vain: bool,
    longest: Duration,
}

impl CatchUpTime {
    fn limit(&self) -> Duration {
        if self.has_waited_in_vain {
            return STALE_TIMEOUT.min(2 * self.longest);
        }
        STALE_TIMEOUT
    }
}

impl TrialCluster {
    /// Repeats the reads that are behind `before` and the `earlier` answers, and adds the new
    /// answers to `answers`.
    pub async fn catch_up(
        &mut self,
        before: &History,
        earlier: &[Event],
        answers: &mut Vec<Event>,
        node: usize,
    ) -> anyhow::Result<()> {
        let workload = self.plan.load.workload;
        let Some(model) = workload.own.and_then(|own| own.model_with_stale_reads()) else {
            return Ok(());
        };

        let (began, limit) = (Instant::now(), self.catch_up_time.limit());
        let mut waited = Duration::ZERO;
        loop {
            let all = history_across(before, &[earlier, answers].concat(), workload);
            let keys = model.lagging_keys(&all, self.plan.checks.limits())?;
            if keys.is_empty() {
                self.catch_up_time.longest = self.catch_up_time.longest.max(waited);
                break;
            }
            if waited >= limit {
                self.catch_up_time.has_waited_in_vain = true;
                break;
            }

            sleep(STALE_POLL_INTERVAL).await;
            waited = began.elapsed();
            let reads = self.requests.iter().skip(WRITES);
            let reads: Vec<Request> = reads
                .filter(|(_, key, _)| keys.contains(key))
                .cloned()
                .collect();
            let mut waiting = String::new();
            match timeout(STALE_TIMEOUT, self.send_requests(reads, node, &mut waiting)).await {
                Ok(Ok(Ok(events))) => answers.extend(events),
                Ok(Err(error)) => return Err(error),
                // The node no longer serves, so its last answers stand.
                Ok(Ok(Err(_))) | Err(_) => break,
            }
        }
        Ok(())
    }
}
