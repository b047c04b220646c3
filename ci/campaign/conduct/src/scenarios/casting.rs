//! Generates the script of a round from the state of the running system, and makes the round's
//! random choices. The child modules observe the system for that:
//!
//! | module | observes |
//! |---|---|
//! | `file_calls` | the system calls that the nodes make on their files |
//! | `steady_leaders` | the leaders, until they last |
//! | `traffic` | the clients' requests, so that a fault meets one |
//!
//! An `Attempt` is a scenario at one place, such as one service, and a *turn* is one of its rounds.
//! A `label` names the attempt or the script that a round belongs to. The run's seed, the label and
//! the turn decide all random choices.

mod file_calls;
mod steady_leaders;
mod traffic;

use std::ops::Range;
use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;
use tribunal_nemesis::Cluster;
use tribunal_nemesis::schedule::stream;
use tribunal_scripts::Step;
use tribunal_scripts::player::{NodeOrder, await_leader};
use tribunal_scripts::scenarios::{Attempt, ScriptWriter};

pub use self::traffic::first_offset;
use super::LiveStage;

/// The range of the pause before a round, in milliseconds. Clients wait while a round is checked.
/// They all come back at once, to catch up with their rate, and the pause lets that burst pass.
const CALM_MS: Range<u64> = 15..40;

/// The time to wait for a leader. The system has just served, so it has one, but its probe may lag.
/// For example, the probe of Patroni passes only once the primary has named a synchronous standby,
/// which could succeed it.
const LEADER_WITHIN: Duration = Duration::from_secs(10);

/// The shorter wait for a probe that has never passed.
const FIRST_LEADER_WITHIN: Duration = Duration::from_secs(2);

impl LiveStage<'_> {
    /// Generates the steps of one turn.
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
}
