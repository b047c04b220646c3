//! Waits for the clients' requests, so that the next fault meets one.
//!
//! A workload sends requests all the time. But if the user's test command, the *suite*, is the only
//! client, requests come only now and then. They then show only as bytes on the network.

use std::time::Duration;

use rand::RngExt;
use tokio::time::{Instant, sleep};
use tribunal_nemesis::links::Link;
use tribunal_nemesis::schedule::stream;
use tribunal_nemesis::{Cluster, Node};
use tribunal_scripts::observations::Goal;

use crate::scenarios::LiveStage;

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The time for which `await_part_in_write` looks for data that reaches a node. The fault that
/// follows must come before the node is done with that write, so this is tokio's shortest sleep.
const FORWARDING_TIME: Duration = Duration::from_millis(1);

/// Faults should meet all parts of a suite. So each waits for another share of the suite's time,
/// its *offset*, from 0 to 1. This is the step from one offset to the next. Steps of the golden
/// ratio spread any number of faults evenly.
const OFFSET_STEP: f64 = 0.618_034;

/// Returns the offset from which a run begins to step.
pub fn first_offset(seed: u64) -> f64 {
    stream(seed, "scenarios/offset").random()
}

impl LiveStage<'_> {
    /// Waits until the clients are at work, so that the next fault meets a request. A workload only
    /// needs the time `calm`. With a suite, first sleep for the next offset (see `OFFSET_STEP`),
    /// and then wait for a request. Returns false if the suite is seen to send no request.
    pub(in crate::scenarios) async fn await_traffic(&mut self, calm: Duration) -> bool {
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

        // The node needs a moment to begin with the request. Keep that moment well below the time
        // of the whole suite.
        sleep(calm.min(suite_time / 4)).await;
        true
    }

    /// Waits until a client writes to one of these nodes, or they receive data while a write is
    /// under way.
    pub(in crate::scenarios) async fn await_part_in_write(&self, nodes: &[Node]) {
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
