//! Carries out the step `await failover`: waits until the keys that stalled are written again, or
//! another node takes the leader's role.
//!
//! A single write proves neither. It may have gone to another shard, or may not need this service.
//! So the wait has up to three parts, which `Pending` lists.
//!
//! If no failover comes in time, the step is *missed*, and its round does not count as a test. That
//! is no violation. But a system's contract may *promise* that the other nodes serve during this
//! fault. The run then also records a `MissedFailover`, and repeats the fault to decide the
//! verdict.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::schedule::{LastFault, ScheduledFault};
use tribunal_nemesis::{Node, node_name};
use tribunal_record::recovery::OperationKind;
use tribunal_record::uptime::Span;
use tribunal_scripts::observations::Goal;
use tribunal_scripts::player::{Miss, Stage};
use tribunal_scripts::wait::Wait;
use tribunal_terminal::output::joined;

use super::LiveStage;
use super::failover_limits::Failover;
use crate::shard_writes::ShardWrites;

/// The interval between leader probes. A probe may start a program for each node.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Writes have stalled if none succeeds for `STALL_MIN` plus the time of `STALL_OPERATIONS` usual
/// operations. A busy host causes shorter gaps by itself.
const STALL_MIN: Duration = Duration::from_secs(1);
const STALL_OPERATIONS: f64 = 20.0;

/// A time below the shortest usual election timeout (Raft paper, §9.3).
const ELECTION_MIN: Duration = Duration::from_millis(100);

/// The number of writes that must have been sent without a success to show an outage. Fewer prove
/// nothing, because a `cas` often fails for good reason.
const WRITES_MIN: u64 = 10;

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

/// The part of a failover that is still missing.
enum Pending {
    /// No write has succeeded yet.
    AnyWrite,
    /// Some keys of a sample that covers all shards have not been written yet.
    Shards(ShardWrites),
    /// All writes succeed, but no other node claims to lead yet.
    Successor,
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
        let (plan, began) = (self.load.plan, Instant::now());
        let service = self.layout.service_of(away);
        let failover = if wait.is_optional {
            Failover::Optional(service)
        } else {
            Failover::Required(service)
        };

        // The step's `--within` replaces the default limit. `full_limit` is the time that the step
        // asks for, and `limit` the time that it gets.
        let default_limit = self.failovers.limit(failover, plan, &self.layout);
        let full_limit = wait.within.unwrap_or(default_limit);
        let mut limit = full_limit;
        // Generated scenarios share the time of the load, so a wait may get less. The scenarios of
        // a campaign file get their full time.
        let is_generated = plan.faults.is_drawn();
        if is_generated {
            limit = limit.min(self.budget.time_for_waits());
        }

        // Hold the system to its promise only if the wait is required, and gets at least the
        // default time. A sharded system is also excused if the round had several faults. They may
        // have hit both copies of a shard, which no system survives.
        let may_lack_copy = self.has_shards(away) && self.round_faults.len() > 1;
        let mut promised = None;
        if !wait.is_optional && limit >= default_limit && !may_lack_copy {
            promised = only_fault.and_then(|it| plan.promised_survival(it));
        }

        let mut pending = Pending::AnyWrite;
        let overdue_promise = tokio::select! {
            takeover = self.watch_takeover(away, &mut pending) => {
                self.failovers.add_success(began.elapsed());
                return Ok(takeover);
            }
            overdue = self.await_deadline(limit, promised) => overdue,
        };
        // The time budget cut the wait short, so the miss says nothing about the system.
        if limit < full_limit {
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

        let why = pending.describe(away);
        // Without a leader probe, a generated scenario hits the nodes in turn. The loss of a
        // follower would not have stalled anything, so this node was probably the leader. The
        // rounds that succeeded at other nodes then say nothing about a failover. `AtLeader` makes
        // the report disregard them.
        Err(match self.layout.services[service].leader {
            None if is_generated => Miss::AtLeader(why),
            _ => Miss::Goal(why),
        })
    }

    /// Waits for a takeover, with no time limit of its own. Keeps `pending` up to date with the
    /// part that is still missing.
    ///
    /// Once all sampled keys are written, the first of these signs shows a takeover:
    ///
    /// 1. A key has moved, or the writes have stalled and resumed.
    /// 2. Another node claims the leader's role, if one is expected to. This waits for it.
    /// 3. A leader is away, and the writes had a gap as long as an election.
    async fn watch_takeover(&self, away: &[Node], pending: &mut Pending) -> Takeover {
        let began = Instant::now();
        // First wait for a write of the run's clients. Then let `ShardWrites` write a sample of
        // keys through every node. With few clients, the new leader may have no client that writes,
        // so the first wait might never end. In that case, begin the sample after `STALL_MIN`.
        let sample_after = if self.load.plan.has_writers_everywhere() || !self.layout.has_workload {
            Duration::MAX
        } else {
            STALL_MIN
        };
        let has_write = self.await_goal(Goal::Writes(1), away, sample_after).await;
        let mut writes = ShardWrites::start(self.load.run(), away);
        if !has_write {
            self.await_goal(Goal::Writes(1), away, Duration::MAX).await;
        }

        *pending = Pending::Shards(writes.clone());
        let longest_gap = began.elapsed().max(writes.await_all().await);
        let has_moved = self.has_shards(away) && writes.has_key_moved();
        // Sign 1. If no node is away, the writes are all there is to wait for.
        if has_moved || self.is_stall(longest_gap, STALL_MIN) || away.is_empty() {
            return Takeover::Seen;
        }

        // Sign 2.
        if self.expects_successor(away) {
            *pending = Pending::Successor;
            while !self.has_successor(away).await {
                sleep(POLL_INTERVAL).await;
            }
            return Takeover::Seen;
        }

        // Sign 3. A leader is away, but no successor is expected if all other nodes already lead
        // some shard. A probe then cannot show which of them has taken over.
        if self.leaders.lock().is_any_leader(away) && self.is_stall(longest_gap, ELECTION_MIN) {
            return Takeover::Seen;
        }
        Takeover::Unnoticed
    }

    /// Sleeps until the wait has timed out. Returns `promise` if the system has had its full time
    /// to keep it.
    ///
    /// Earlier faults of the round may still be healing, and the promise does not cover the loss of
    /// their nodes too. So with a promise, `limit` counts only from the end of those faults. If
    /// they last longer than `limit` themselves, this returns `None` at that point.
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

    /// Returns whether a gap between writes is long enough to be a stall. Never true for a test
    /// suite, which has gaps of its own.
    fn is_stall(&self, gap: Duration, least: Duration) -> bool {
        let latency = self.load.run().meter().usual_latency().as_secs_f64();
        let usual = STALL_OPERATIONS * (latency + self.load.plan.load.rate.recip());
        self.layout.has_workload && gap.saturating_sub(least).as_secs_f64() > usual
    }

    /// Returns whether clients suffer from the part that is missing. They do not if only a
    /// successor is, because all keys have been written by then.
    fn is_outage(&self, pending: &Pending, away: &[Node]) -> bool {
        match pending {
            Pending::AnyWrite => have_writes_stopped(self.load.run(), away),
            Pending::Shards(_) => true,
            Pending::Successor => false,
        }
    }

    fn has_shards(&self, away: &[Node]) -> bool {
        self.leaders.lock().has_shards(self.layout.service_of(away))
    }

    fn expects_successor(&self, away: &[Node]) -> bool {
        self.leaders
            .lock()
            .expects_successor(away, &self.peers_of(away))
    }

    async fn has_successor(&self, away: &[Node]) -> bool {
        let leaders = self.load.live.leaders_among(&self.peers_of(away)).await;
        self.leaders
            .lock()
            .has_successor(self.layout.service_of(away), &leaders)
    }

    /// Returns the remaining nodes of the service that has the nodes `away`.
    fn peers_of(&self, away: &[Node]) -> Vec<Node> {
        let mut nodes = self.layout.services[self.layout.service_of(away)]
            .nodes
            .clone();
        nodes.retain(|node| !away.contains(node));
        nodes
    }
}

impl Pending {
    fn describe(&self, away: &[Node]) -> String {
        let names = joined(away.iter().copied().map(node_name), " and ");
        match self {
            Pending::Shards(writes) if let Some(key) = writes.first_unwritten() => {
                format!("no write to key {key} succeeded without {names}")
            }
            Pending::AnyWrite | Pending::Shards(_) => Goal::Writes(1).describe_miss(away),
            Pending::Successor => format!("no node took the role of {names}"),
        }
    }
}

/// Returns whether the last wait has seen many writes fail, although earlier writes worked.
fn have_writes_stopped(run: &RunState, away: &[Node]) -> bool {
    run.recovery().has_served(&OperationKind::Write)
        && run.observations().sent_writes(away) >= WRITES_MIN
}
