//! Repeats reads that may lag until they are right. The user's model can declare two such kinds: a
//! *stale* read may return an old value, and an *eventual* read must be right only some time after
//! the last change. Under a model weaker than linearizability, the usual reads at the end of a run
//! are repeated too, until they have the acknowledged writes.
//!
//! The *backlog* is the keys whose reads are not right yet, and a *look* is one repetition of those
//! reads. The backlog *shrinks* if a key becomes right, or gives a new response. There are two
//! waits:
//!
//! - `await_right` runs at the end of a run, until the backlog is empty. Its limit,
//!   `limits.settle`, begins again whenever the backlog shrinks, because such a system may only be
//!   slow.
//! - `await_progress` runs between rounds, and only until the backlog shrinks.
//!
//! For example, the eventual read `unpaid` counts the orders that a worker has yet to pay. These
//! are the looks of `await_right` in two runs:
//!
//! ```text
//! 2, 1, 0                                      right
//! 2, 1, 1, …, 1, (the limit passes), 1 final   a violation
//! ```
//!
//! The checker demands a right response only of an eventual read that the history *marks as final*.
//! That mark is set once the limit has passed. So a run that ends during the wait blames no system
//! that still had time.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};
use tribunal_cluster::run_state::RunState;
use tribunal_record::course::{MissedReads, Settlement};
use tribunal_record::live_check::{Backlog, LiveCheck};

use super::extra_time::ExtraTime;
use super::final_reads::{read_at_answering_nodes, read_between_rounds};

/// The bounds on the pause between reads. Most reads are right within moments, and a read that
/// stays wrong must not fill the history.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(50);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(2);

/// The longest wait for a backlog that keeps shrinking, as a multiple of the limit. If keys are
/// left after that time, the system may only be slow, so the verdict is unknown.
pub(crate) const BACKLOG_FACTOR: u32 = 4;

/// The time at the start of `await_progress` in which a shrinking backlog does not count. A worker
/// that takes no new jobs may still finish those that it had begun.
const PROGRESS_AFTER: Duration = Duration::from_secs(1);

/// The settings of one wait for reads to become right.
pub struct Settling<'a> {
    pub run: &'a Arc<RunState>,
    /// The checker of the history so far, which says which reads are not right yet.
    pub live_check: &'a dyn LiveCheck,
    /// The time in which the reads must become right.
    pub limit: Duration,
    /// The time after which a node that responds to no read is given up.
    pub silence: Duration,
    /// True if the cluster is healed and serves. Eventual reads are sent only then.
    pub is_well: bool,
}

/// The time by which the backlog must shrink again.
struct Deadline {
    at: Instant,
    limit: Duration,
}

impl Deadline {
    fn new(start: Instant, limit: Duration) -> Deadline {
        Deadline {
            at: start + limit,
            limit,
        }
    }

    /// Brings a look forward to the deadline, if that is still to come.
    fn cap(&self, next_look: Instant) -> Instant {
        if Instant::now() < self.at {
            return next_look.min(self.at);
        }
        next_look
    }

    /// Returns whether the deadline has passed, and `extra` grants no further look. An overloaded
    /// host may have taken time from the wait, and `extra` then grants looks one at a time.
    fn is_time_up(&self, extra: &mut ExtraTime<'_>) -> bool {
        Instant::now() >= self.at && !extra.extends(self.at - self.limit..self.at)
    }
}

/// Returns the pause before repeating reads that have been wrong for `waited`.
pub fn poll_interval(waited: Duration) -> Duration {
    (waited / 4).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX)
}

impl Settling<'_> {
    /// Repeats the reads at the end of a run, until they are right or the time is up. The caller
    /// has already sent the final reads once, and this sends the eventual reads for the first time.
    ///
    /// `Stalled` is no verdict. It only says that the time ran out, and the check of the whole
    /// history may still find the last look right.
    ///
    /// `missed` lists the nodes that have failed to answer reads. They are not asked again, and a
    /// node that fails here is added. `extra` extends the wait if the host is overloaded.
    pub async fn await_right(
        &self,
        missed: &mut Vec<MissedReads>,
        extra: &mut ExtraTime<'_>,
    ) -> anyhow::Result<Settlement> {
        let (run, silence) = (self.run, self.silence);
        let mut reads = Vec::new();
        if self.is_well {
            reads = run.workload().eventual_reads();
        }
        read_at_answering_nodes(run, &reads, silence, missed).await?;
        reads.extend(run.workload().final_reads());

        let began = Instant::now();
        let mut deadline = Deadline::new(began, self.limit);
        // `None` checks all keys. Later looks check only those of the backlog.
        let mut backlog = self.live_check.find_backlog(None).await?;
        while !backlog.keys.is_empty() {
            sleep_until(deadline.cap(Instant::now() + poll_interval(began.elapsed()))).await;
            reads.retain(|read| backlog.keys.contains(&read.key));

            // The last look must begin after the deadline, so that the nodes get all their time,
            // however long the checker takes.
            if deadline.is_time_up(extra) {
                // From here on, eventual reads are marked as final.
                run.set_settle_time_up(true);
                read_at_answering_nodes(run, &reads, silence, missed).await?;
                return Ok(Settlement::Stalled);
            }

            let asked = Instant::now();
            read_at_answering_nodes(run, &reads, silence, missed).await?;
            let took = asked.elapsed();
            let has_shrunk = self.update(&mut backlog).await?;
            // `extra` ends its extension once the system has stood still for a while, because an
            // overloaded host explains only slow nodes. A silent node may be slow, but a node that
            // refuses its reads, as a standby does, has responded.
            let has_no_silent_node = missed.iter().all(|it| it.refused);
            let stands_still = !has_shrunk && has_no_silent_node;
            extra.note_look(took, stands_still);

            if has_shrunk && !backlog.keys.is_empty() {
                if began.elapsed() >= BACKLOG_FACTOR * self.limit {
                    return Ok(Settlement::Shrinking {
                        keys: backlog.keys.len(),
                        time: began.elapsed(),
                    });
                }
                deadline = Deadline::new(Instant::now(), self.limit);
            }
        }
        Ok(Settlement::Right)
    }

    /// Pauses the clients during the load, until the eventual reads are right or the backlog
    /// shrinks. Returns false if neither happens within the limit.
    pub async fn await_progress(&self) -> anyhow::Result<bool> {
        let run = self.run;
        if run.workload().eventual_reads().is_empty() {
            return Ok(true);
        }

        let _pause = run.gate.close(run.options.timeout).await;
        let mut reads = run.workload().eventual_reads();
        // Begin with the keys that clients have changed since their reads were last right.
        // `responses` counts the different responses so far. So the first look seems to show
        // progress, but comes before `PROGRESS_AFTER`.
        let mut backlog = Backlog {
            keys: std::mem::take(&mut *run.unsettled_keys()),
            responses: 0,
        };
        let began = Instant::now();
        let mut previous_look_at = Duration::ZERO;

        let has_progress = loop {
            let look_at = began.elapsed();
            reads.retain(|read| backlog.keys.contains(&read.key));
            read_between_rounds(run, &reads).await?;

            let has_shrunk = self.update(&mut backlog).await?;
            // The backlog shrank at some time since the previous look. That time is certainly past
            // `PROGRESS_AFTER` only if the previous look was.
            let has_late_progress = has_shrunk && previous_look_at >= PROGRESS_AFTER;
            if backlog.keys.is_empty() || has_late_progress {
                break true;
            }
            if look_at >= self.limit && !has_shrunk {
                break false;
            }
            previous_look_at = look_at;
            sleep(poll_interval(look_at)).await;
        };

        // Keep the keys that are still wrong for the next round.
        run.unsettled_keys().extend(backlog.keys);
        Ok(has_progress)
    }

    /// Refreshes the backlog, and returns whether the latest reads show progress.
    async fn update(&self, backlog: &mut Backlog) -> anyhow::Result<bool> {
        let latest = self
            .live_check
            .find_backlog(Some(backlog.keys.clone()))
            .await?;
        let has_shrunk = latest.has_shrunk_since(backlog);
        *backlog = latest;
        Ok(has_shrunk)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use tribunal_adapter::{BoxFuture, Completion};
    use tribunal_histories::{Header, Recorder, Value};
    use tribunal_plan::testing::planned;
    use tribunal_record::live_check::RoundFinding;

    use super::*;
    use crate::testing::{busy_host, fake_run};

    /// A worker that does one job every ten seconds, but never the lost ones.
    struct SlowWorker {
        began: Instant,
        jobs: i64,
        keys: i64,
        lost: i64,
    }

    impl LiveCheck for SlowWorker {
        fn check_round(&self) -> BoxFuture<'_, RoundFinding> {
            unreachable!("there are no rounds")
        }

        fn follow(&self, _: &Header, _: &Recorder) {}

        fn await_violation(&self) -> BoxFuture<'_, String> {
            Box::pin(std::future::pending())
        }

        fn find_backlog(
            &self,
            _: Option<BTreeSet<Value>>,
        ) -> BoxFuture<'_, anyhow::Result<Backlog>> {
            let done = self.began.elapsed().as_secs() as i64 / 10;
            let left = self.lost.max(self.jobs - done);
            let backlog = Backlog {
                keys: (0..left.min(self.keys)).map(Value::Int).collect(),
                responses: (self.jobs - left) as usize,
            };
            Box::pin(async { Ok(backlog) })
        }
    }

    async fn settle(jobs: i64, keys: i64, lost: i64) -> Settlement {
        settle_on_host(0, jobs, keys, lost).await.0
    }

    /// Settles the jobs on a host that withholds `withheld_ms` of each second. Also returns whether
    /// the extra time was enough to rule the host out as the cause.
    async fn settle_on_host(
        withheld_ms: u64,
        jobs: i64,
        keys: i64,
        lost: i64,
    ) -> (Settlement, bool) {
        let (run, _folder) = fake_run(|_, _| Completion::Ok(Value::Null));
        let settling = Settling {
            run: &Arc::new(run),
            live_check: &SlowWorker {
                jobs,
                began: Instant::now(),
                keys,
                lost,
            },
            limit: Duration::from_secs(30),
            silence: Duration::from_secs(30),
            is_well: true,
        };
        let host = busy_host(withheld_ms);
        let mut extra = ExtraTime::new(&host, planned("raft", 1).deadlines);
        let settlement = settling.await_right(&mut Vec::new(), &mut extra).await;
        (settlement.unwrap(), extra.is_made_up)
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_host_explains_a_stall_only_if_it_leaves_too_little_time() {
        assert_eq!(
            settle_on_host(550, 8, 8, 1).await,
            (Settlement::Stalled, true)
        );
        assert_eq!(
            settle_on_host(900, 8, 8, 1).await,
            (Settlement::Stalled, false)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_backlog_that_still_shrinks_is_no_loss() {
        for keys in [1, 8] {
            assert_eq!(settle(8, keys, 0).await, Settlement::Right);
            assert_eq!(settle(8, keys, 1).await, Settlement::Stalled);
        }
        assert!(matches!(
            settle(100, 100, 0).await,
            Settlement::Shrinking { keys: 88, .. }
        ));
    }
}
