//! Fits a round of a generated scenario to the running system, as one casts the roles of a play.
//! These methods of `LiveStage`, which carries out scripts on the cluster, do two things:
//!
//! - They gather the facts from which the round's script is written: whether there is a leader, and
//!   which system calls the nodes make on their files. Here, a *call* is always such a system call.
//! - They wait for the right time for a fault: a steady leader, a request, or a write.
//!
//! An `Attempt` is a scenario at one place, such as one service, and a *turn* is one of its rounds.
//! A *suite* is the user's test command.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;
use tokio::time::{Instant, sleep, timeout};
use tribunal_nemesis::links::Link;
use tribunal_nemesis::schedule::{ScheduledFault, Targets, stream};
use tribunal_nemesis::{Cluster, FILE_KIND_PREFIX, Node};
use tribunal_record::fault_times::fault_window;
use tribunal_report::phase::Phase;
use tribunal_scripts::Step;
use tribunal_scripts::observations::Goal;
use tribunal_scripts::player::{NodeOrder, Stage, await_leader};
use tribunal_scripts::scenarios::{Attempt, FileCall, ScriptWriter, ServiceLayout};

use super::LiveStage;

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The time for which `await_part_in_write` looks for data that reaches a node. The fault that
/// follows must come before the node is done with that write, so this is tokio's shortest sleep.
const FORWARDING_TIME: Duration = Duration::from_millis(1);

/// The range of the pause before a round, in milliseconds. Clients wait while a round is checked.
/// They all come back at once, to catch up with their rate, and the pause lets that burst pass.
const CALM_MS: Range<u64> = 15..40;

/// The time to wait for a leader. The system has just served, so it has one. But some leader probes
/// pass only once another node is fit to take over, which can take longer. A probe that has never
/// passed gets the shorter time.
const LEADER_WITHIN: Duration = Duration::from_secs(10);
const FIRST_LEADER_WITHIN: Duration = Duration::from_secs(2);

/// A leader is steady once it has lasted for the system's recovery time divided by this. The
/// recovery time covers several leases.
const STEADY_DIVISOR: u32 = 10;

/// The interval between leader probes. A probe may start a process at each node.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// The time after a heal within which a small cluster has a leader, even after a split vote.
const ELECTION: Duration = Duration::from_secs(2);

/// A call is rare if another call is at least this many times as frequent.
const RARE_FACTOR: usize = 3;

/// The rate from which a call is frequent. At this rate, a fault that waits for a few calls comes
/// within two seconds. The disk of a node counts at most ten calls a second, so this must stay
/// lower.
const FREQUENT_PER_SECOND: f64 = 3.0;

/// Faults should meet all parts of a suite. So each waits for another share of the suite's time,
/// its *offset*, from 0 to 1. This is the step from one offset to the next. Steps of the golden
/// ratio spread any number of faults evenly.
const OFFSET_STEP: f64 = 0.618_034;

/// Returns the offset from which a run begins to step.
pub fn first_offset(seed: u64) -> f64 {
    stream(seed, "scenarios/offset").random()
}

/// Waits until `find` has returned the same leader for `time`, or until `is_over` returns true.
async fn await_steady<F: Future<Output = Option<Node>>>(
    find: impl Fn() -> F,
    time: Duration,
    is_over: impl Fn() -> bool,
) {
    let (mut leader, mut since) = (None, Instant::now());
    while !is_over() {
        let found = find().await;
        if found != leader {
            (leader, since) = (found, Instant::now());
        }
        if leader.is_some() && since.elapsed() >= time {
            return;
        }
        sleep(PROBE_INTERVAL).await;
    }
}

impl LiveStage<'_> {
    /// Generates the steps of one turn. `label` and `turn` seed its random choices.
    pub(super) async fn write_steps(
        &self,
        attempt: &Attempt,
        label: &str,
        turn: usize,
    ) -> Vec<Step> {
        let service = &self.layout.services[attempt.service];
        let has_probe = service.leader.is_some() && service.is_cluster;
        let limit = if self.leaders.lock().has_had_leader(attempt.service) {
            LEADER_WITHIN
        } else {
            FIRST_LEADER_WITHIN
        };
        let writer = ScriptWriter {
            layout: &self.layout,
            attempt,
            turn,
            has_leader: has_probe && await_leader(self, &service.nodes, limit).await.is_some(),
            calls: self.file_calls(service),
            longest_failover: self.failovers.longest(),
            rng: stream(self.load.plan.seed, &format!("{label}/{turn}")),
            steps: Vec::new(),
        };
        writer.write()
    }

    /// Waits until every cluster has a steady leader. A cluster that is still recovering from one
    /// fault has not promised to survive the next. A node that was just cut off may claim to lead
    /// although its lease has run out, so a leader must also last.
    pub async fn await_leaders(&self) {
        let recovery = self.load.plan.system.promised_recovery();
        for service in self.layout.services.iter().filter(|it| it.leader.is_some()) {
            let find = || self.leader_among(&service.nodes);
            let steady = await_steady(find, recovery / STEADY_DIVISOR, || self.is_broken());
            let _ = timeout(recovery.max(LEADER_WITHIN), steady).await;
        }
    }

    /// Returns the order in which the steps of a round choose nodes for the target `any`. Each turn
    /// begins one place later in it.
    pub(super) fn node_order(&self, label: &str, turn: usize) -> NodeOrder {
        let mut nodes = self.load.live.nodes();
        nodes.shuffle(&mut stream(self.load.plan.seed, label));
        NodeOrder { nodes, turn }
    }

    /// Returns a random time without faults before the first step.
    pub(super) fn draw_calm(&self, label: &str, turn: usize) -> Duration {
        let mut rng = stream(self.load.plan.seed, &format!("{label}/{turn}/calm"));
        Duration::from_millis(rng.random_range(CALM_MS))
    }

    /// Finds other files for a fault whose trigger point never comes. Say that it waits for a
    /// rename of `snapshot`, and all earlier faults with that trigger point waited in vain. This
    /// returns the `--file` pattern of the files that are renamed most rarely. `None` keeps the
    /// fault's files.
    pub(super) fn find_other_files(&self, fault: &ScheduledFault) -> Option<String> {
        let mut earlier = self.load.nemesis.reports();
        earlier.retain(|it| (it.after, &it.file) == (fault.after, &fault.file));
        let all_waited_in_vain = earlier.iter().all(|it| it.has_missed_moment());
        if earlier.is_empty() || !all_waited_in_vain {
            return None;
        }

        let (Targets::Nodes(nodes), (action, _)) = (&fault.targets, fault.after?.at_action()?)
        else {
            return None;
        };
        let calls = self.file_calls(&self.layout.services[self.layout.service_of(nodes)]);
        let candidates = calls.iter().filter(|it| it.is_worth_a_crash(action));
        let patterns =
            Vec::from_iter(candidates.map(|it| format!("{FILE_KIND_PREFIX}{}", it.files)));
        // The fault's files do get this call, so keep them.
        if patterns.contains(fault.file.as_ref()?) {
            return None;
        }
        patterns.into_iter().next()
    }

    /// Returns the file calls of a service, rarest first. Leaves out the calls of a start or an
    /// election, because waiting does not bring them back.
    fn file_calls(&self, service: &ServiceLayout) -> Vec<FileCall> {
        let mut calls = self.load.live.counted_calls();
        calls.retain(|call| service.nodes.contains(&call.node));
        if calls.is_empty() {
            return Vec::new();
        }

        // All times here count from the origin of the run's timeline.
        let timeline = self.load.run().timeline().clone();
        let start = timeline.time_of(Phase::Start..=Phase::Start);
        let end_of_start = start.map_or(Duration::ZERO, |it| {
            it.end.saturating_duration_since(timeline.origin)
        });
        // After a heal, a cluster may still hold an election.
        let aftermath = if service.is_cluster {
            ELECTION
        } else {
            Duration::ZERO
        };
        let disturbed = self.disturbed_times(aftermath);
        let is_undisturbed = |at: &&Duration| {
            let earlier = &disturbed[..disturbed.partition_point(|it| it.start <= **at)];
            **at > end_of_start && !earlier.last().is_some_and(|it| it.contains(at))
        };

        // Count the undisturbed calls of all nodes, by their kind and their files.
        let mut counts = BTreeMap::new();
        for call in calls {
            let count = call.times.iter().filter(is_undisturbed).count();
            *counts.entry((call.action, call.files)).or_insert(0) += count;
        }
        let mut counts = Vec::from_iter(counts.into_iter().filter(|(_, count)| *count > 0));
        counts.sort_by_key(|(_, count)| *count);

        // Find the total undisturbed time, from which the rates follow.
        let now = timeline.origin.elapsed();
        let disturbed_time = disturbed
            .iter()
            .map(|it| it.end.min(now).saturating_sub(it.start))
            .sum::<Duration>();
        let undisturbed_time = now.saturating_sub(end_of_start + disturbed_time);

        let most = counts.last().map_or(0, |(_, count)| *count);
        let calls = counts.into_iter().map(|((action, files), count)| FileCall {
            action,
            files,
            is_rare: RARE_FACTOR * count <= most,
            is_frequent: count as f64 >= FREQUENT_PER_SECOND * undisturbed_time.as_secs_f64(),
        });
        calls.collect()
    }

    /// Returns the times of the faults with their aftermath, in order and without overlaps.
    fn disturbed_times(&self, aftermath: Duration) -> Vec<Range<Duration>> {
        let mut times: Vec<Range<Duration>> = Vec::new();
        for report in self.load.nemesis.reports().iter().filter(|it| it.effective) {
            let window = fault_window(report);
            let end = window.end.saturating_add(aftermath);
            match times.last_mut() {
                Some(last) if window.start <= last.end => last.end = last.end.max(end),
                _ => times.push(window.start..end),
            }
        }
        times
    }

    /// Waits until the clients are at work, so that the next fault meets a request. A workload only
    /// needs the time `calm`. With a suite, first sleep for the next offset (see `OFFSET_STEP`),
    /// and then wait for a request. Returns false if the suite is seen to send no request.
    pub(super) async fn await_traffic(&mut self, calm: Duration) -> bool {
        let tests = match self.load.tests {
            Some(tests) if !self.layout.has_workload => tests,
            _ => {
                sleep(calm).await;
                return true;
            }
        };

        let suite_time = tests.suite_time();
        self.suite_offset = (self.suite_offset + OFFSET_STEP).fract();
        sleep(suite_time.mul_f64(self.suite_offset)).await;

        let Some(before) = self.bytes_from_clients() else {
            return true;
        };
        // Allow for the rest of this execution, all of the next one, and a second for its start.
        let deadline =
            Instant::now() + 2 * (suite_time + tests.interval()) + Duration::from_secs(1);
        // Wait for traffic from the clients. Tests in a container are not among them, so their
        // requests cannot be seen here.
        while !tests.runs_in_container() && self.bytes_from_clients() == Some(before) {
            if Instant::now() >= deadline {
                return false;
            }
            sleep(POLL_INTERVAL).await;
        }

        // The node needs a moment to begin with the request.
        sleep(calm.min(suite_time / 4)).await;
        true
    }

    /// Waits until a client writes to one of these nodes, or they receive data while a write is
    /// under way.
    pub(super) async fn await_part_in_write(&self, nodes: &[Node]) {
        let (run, live) = (self.load.run(), self.load.live);
        let mut senders = live.nodes();
        senders.extend(live.network().clients());

        loop {
            // Wait until a write is under way at any node (`None`). No node is excluded (`&[]`).
            run.await_goal(Goal::OpenWrite(None), &[], Duration::MAX)
                .await;
            let seen = run.observations();
            if nodes
                .iter()
                .any(|it| seen.has_reached(Goal::OpenWrite(Some(*it)), &[]))
            {
                return;
            }

            let before = self.bytes_between(&senders, nodes);
            sleep(FORWARDING_TIME).await;
            if self.bytes_between(&senders, nodes) > before {
                return;
            }
        }
    }

    fn bytes_from_clients(&self) -> Option<u64> {
        let clients = self.load.live.network().clients()?;
        Some(self.bytes_between(&[clients], &self.load.live.nodes()))
    }

    fn bytes_between(&self, senders: &[Node], receivers: &[Node]) -> u64 {
        let network = self.load.live.network();
        let mut bytes = 0;
        for &from in senders {
            for &to in receivers.iter().filter(|to| **to != from) {
                bytes += network.counters(Link { from, to }).bytes_forwarded;
            }
        }
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_leader_that_is_deposed_after_the_heal_is_not_steady() {
        let healed = Instant::now();
        let find = || async move {
            match healed.elapsed().as_secs() {
                0..2 => Some(1),
                2..8 => None,
                _ => Some(2),
            }
        };
        await_steady(find, Duration::from_secs(4), || false).await;
        assert_eq!(healed.elapsed().as_secs(), 12);
    }
}
