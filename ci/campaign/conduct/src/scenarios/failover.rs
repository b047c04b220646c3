//! Carries out the step `await failover`, which waits until other nodes have taken over from the
//! nodes that a fault keeps away. The module `signs` recognises the takeover. This file sets the
//! time limit, and decides what it means if that limit passes.
//!
//! If no failover comes in time, the step is *missed*, and its round does not count as a test. That
//! is no violation. But a system's contract may *promise* that the other nodes serve during this
//! fault. The run then also records a `MissedFailover`, and repeats the fault to decide the
//! verdict.

mod signs;

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_nemesis::Node;
use tribunal_nemesis::schedule::{LastFault, ScheduledFault};
use tribunal_record::uptime::Span;
use tribunal_scripts::player::Miss;
use tribunal_scripts::wait::Wait;

use self::signs::Pending;
use super::LiveStage;
use super::failover_limits::Failover;

/// The interval between polls of leaders and of faults. A leader probe may start a program for each
/// node.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A failover that the system promised and did not deliver. The next round plays the scenario
/// `minority-down`, which takes the same nodes away again and decides the verdict.
pub struct MissedFailover {
    /// The kind of fault, with its nodes. The type is named after its usual place, at the end of a
    /// run.
    pub fault: LastFault,
    /// The time of the wait.
    pub time: Span,
}

/// The way in which the remaining nodes have come to serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takeover {
    Seen,
    /// Nothing stalled, and no role is known to have moved. The fault may have hit a follower.
    Unnoticed,
}

/// The time limits of one wait for a failover.
struct WaitLimits {
    /// The usual limit, which adapts to the failovers that the run has seen and missed.
    default: Duration,
    /// The time that the step asks for: its `--within`, or else the default.
    asked: Duration,
    /// The time that the step gets.
    granted: Duration,
}

impl LiveStage<'_> {
    /// Waits until the other nodes have taken over from those that are `away`. `only_fault` is the
    /// fault that keeps them away, if there is just one. If the limit passes first:
    ///
    /// 1. If the run had too little time left for the whole wait, the miss is `NoTime`.
    /// 2. If writes fail although the system promised a failover, that is recorded against it, and
    ///    the step is missed.
    /// 3. Otherwise, a node that has taken the leader's role by then is still enough.
    /// 4. Without such a node, the step is missed.
    pub(super) async fn await_takeover(
        &mut self,
        wait: &Wait,
        away: &[Node],
        only_fault: Option<&ScheduledFault>,
    ) -> Result<Takeover, Miss> {
        let began = Instant::now();
        let service = self.layout.service_of(away);
        let failover = if wait.is_optional {
            Failover::Optional(service)
        } else {
            Failover::Required(service)
        };

        let limits = self.wait_limits(wait, failover);
        let promise = self.binding_promise(wait, away, only_fault, &limits);

        let mut pending = Pending::AnyWrite;
        let overdue_promise = tokio::select! {
            takeover = self.watch_takeover(away, &mut pending) => {
                self.failovers.add_success(began.elapsed());
                return Ok(takeover);
            }
            overdue = self.await_deadline(limits.granted, promise) => overdue,
        };
        // The time budget cut the wait short, so the miss says nothing about the system.
        if limits.granted < limits.asked {
            return Err(Miss::NoTime);
        }

        self.failovers.add_miss(failover);
        if let Some(fault) = overdue_promise
            && self.is_outage(&pending, away)
        {
            let now = self.load.run().now();
            let time = now.saturating_sub(began.elapsed())..now;
            self.missed_failovers.push(MissedFailover { fault, time });
        } else if self.expects_successor(away) && self.has_successor(away).await {
            return Ok(Takeover::Seen);
        }

        Err(self.missed_takeover(service, pending.describe(away)))
    }

    fn wait_limits(&self, wait: &Wait, failover: Failover) -> WaitLimits {
        let plan = self.load.plan;
        let default = self.failovers.limit(failover, plan, &self.layout);
        let asked = wait.within.unwrap_or(default);
        // Generated scenarios share the time of the load, so a wait may get less. The scenarios of
        // a campaign file get their full time.
        let is_generated = plan.faults.is_drawn();
        let granted = if is_generated {
            asked.min(self.budget.time_for_waits())
        } else {
            asked
        };
        WaitLimits {
            default,
            asked,
            granted,
        }
    }

    /// Returns the fault, if the contract promises to survive it and this wait can hold the system
    /// to that promise.
    fn binding_promise(
        &self,
        wait: &Wait,
        away: &[Node],
        only_fault: Option<&ScheduledFault>,
        limits: &WaitLimits,
    ) -> Option<LastFault> {
        // Several faults may have hit both copies of a shard, which no system survives.
        let may_lack_copy = self.has_shards(away) && self.round_faults.len() > 1;
        if wait.is_optional || limits.granted < limits.default || may_lack_copy {
            return None;
        }
        self.load.plan.promised_survival(only_fault?)
    }

    /// Returns the kind of miss for a takeover that did not come.
    fn missed_takeover(&self, service: usize, why: String) -> Miss {
        // Without a leader probe, a generated scenario hits the nodes in turn. A system can do
        // without a follower, so this node was probably the leader. `AtLeader` tells the report
        // that the rounds at the other nodes have tested no failover.
        let is_generated = self.load.plan.faults.is_drawn();
        match self.layout.services[service].leader {
            None if is_generated => Miss::AtLeader(why),
            _ => Miss::Goal(why),
        }
    }

    /// Sleeps until the wait has timed out. Returns `promise` if the system has had its full time
    /// to keep it.
    ///
    /// Earlier faults of the round may still be healing, and the promise does not cover the loss of
    /// their nodes too. So with a promise, `limit` counts only from the end of those faults. If
    /// they last longer than `limit` themselves, this returns `None` at that point. The whole wait
    /// can thus take almost twice `limit`.
    async fn await_deadline(
        &self,
        limit: Duration,
        promise: Option<LastFault>,
    ) -> Option<LastFault> {
        let began = Instant::now();
        while promise
            .as_ref()
            .is_some_and(|it| self.has_fault_besides(it))
        {
            if began.elapsed() >= limit {
                return None;
            }
            sleep(POLL_INTERVAL).await;
        }
        sleep(limit).await;
        promise
    }

    /// Returns whether a fault of this round is still in place on other targets than `promised`.
    fn has_fault_besides(&self, promised: &LastFault) -> bool {
        let mut open = self
            .round_faults
            .iter()
            .filter(|(_, handle)| !handle.is_over());
        open.any(|(id, _)| self.journal.schedule.faults[*id as usize].targets != promised.targets)
    }
}
