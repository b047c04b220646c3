//! Gives a node that `tribunal crashes` has restarted time to catch up, if the user's model has
//! stale or eventual reads. Such a read must be right in the end, but not at once.
//!
//! A `TrialCluster` restarts on one *disk* after another, each the files that a simulated crash
//! leaves. This file only waits, and collects responses. A checker later decides if they are wrong.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};
use tribunal_conduct::machine::MachineWatch;
use tribunal_conduct::settling::poll_interval;
use tribunal_histories::{Event, History, Value};
use tribunal_report::failure::FailureKind;

use super::requests::{FirstRequest, Request, send_requests};
use super::start::describe_exit;
use super::{RestartFailure, TrialCluster};
use crate::crashes::histories::history_across;

/// The time that a cluster waits for stale and eventual reads.
///
/// A disk that has lost a write never catches up. A store that loses one usually does so on most
/// disks. So after one wait in vain, later disks wait only twice as long as any disk has needed.
#[derive(Default)]
pub struct CatchUpTime {
    has_waited_in_vain: bool,
    longest: Duration,
}

impl CatchUpTime {
    fn limit(&self, settle: Duration) -> Duration {
        if self.has_waited_in_vain {
            return settle.min(2 * self.longest);
        }
        settle
    }
}

impl TrialCluster {
    /// Repeats the reads that lag behind, and adds the new responses to `answers`. `before` is the
    /// history up to the crash. The nodes may be killed and started a second time on one disk, and
    /// `earlier` then has the responses of the first start.
    ///
    /// | the wait ends because | result |
    /// |---|---|
    /// | the reads have caught up | `None` |
    /// | the limit has passed, or the node stops responding | `None`: the checker will see the stale reads |
    /// | the limit has passed on an overloaded host | a failure with a `shortage`, which makes the verdict unknown |
    /// | a node has exited | a failure |
    pub async fn catch_up(
        &mut self,
        before: &History,
        earlier: &[Event],
        answers: &mut Vec<Event>,
        node: usize,
    ) -> anyhow::Result<Option<RestartFailure>> {
        let workload = self.plan.load.workload;
        let Some(model) = workload.own.and_then(|own| own.model_with_lagging_reads()) else {
            return Ok(None);
        };

        let limit = self.catch_up_time.limit(self.plan.load.settle);
        let (began, mut waited) = (Instant::now(), Duration::ZERO);
        let mut machine = None;
        loop {
            let all = history_across(before, &[earlier, answers].concat(), workload);
            let keys = model.lagging_keys_among(&all, None, self.plan.checks.limits())?;
            if keys.is_empty() {
                self.catch_up_time.longest = self.catch_up_time.longest.max(waited);
                return Ok(None);
            }
            if waited >= limit {
                self.catch_up_time.has_waited_in_vain = true;
                return Ok(machine.and_then(|watch| excuse_wait(watch, began)));
            }

            // Start watching the host only here. Most starts need no wait, and samples are not
            // free.
            machine.get_or_insert_with(MachineWatch::start);
            sleep(poll_interval(waited).min(limit - waited)).await;
            waited = began.elapsed();
            // Check for exits, since no request would notice the end of a worker process.
            if let Ok(event) = self.running.exits.try_recv() {
                let what = "starts, and then ends";
                return Ok(Some(describe_exit(&self.running.live, &event, what)));
            }
            match self.read_again(&keys, node).await? {
                Some(events) => answers.extend(events),
                // The node no longer serves, so its last responses are final.
                None => return Ok(None),
            }
        }
    }

    /// Repeats the reads of these keys. Returns `None` if they get no response.
    async fn read_again(
        &self,
        keys: &BTreeSet<Value>,
        node: usize,
    ) -> anyhow::Result<Option<Vec<Event>>> {
        let reads = self.reads().filter(|(_f, key, _value)| keys.contains(key));
        let reads: Vec<Request> = reads.cloned().collect();

        // `send_requests` notes here why it is still waiting. Nothing reports that reason.
        let obstacle = Default::default();
        let run = &self.running.live.run;
        let sending = send_requests(run, reads, FirstRequest::Read, node, &obstacle);
        match timeout(self.restart_limit(), sending).await {
            Ok(sent) => sent.map(|()| Some(self.events.try_iter().collect())),
            Err(_) => Ok(None),
        }
    }
}

/// Returns a failure that excuses a wait in vain, if the host has withheld time since the wait
/// `began`.
fn excuse_wait(watch: MachineWatch, began: Instant) -> Option<RestartFailure> {
    let shortage = watch.finish().shortage(&(began..Instant::now()))?;
    Some(RestartFailure {
        failure: FailureKind::NoRecovery.because("A read was not right within `limits.settle`"),
        // This flag matters only for a violation, and a failure with a shortage is never one.
        is_early_timeout: false,
        shortage: Some(shortage),
    })
}
