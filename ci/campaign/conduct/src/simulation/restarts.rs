//! Crashes nodes in virtual time, and starts them again.

use std::time::Instant;

use anyhow::Context;
use tokio::runtime::Handle;
use tribunal_nemesis::process::ProcessError;
use tribunal_nemesis::switch::streams::StreamNetwork;
use tribunal_nemesis::virtual_time::{self, Pace, Request};
use tribunal_nemesis::{Cluster, Node, node_name};
use tribunal_report::simulation::EpisodeEvent;
use tribunal_scripts::episodes::Crash;

use super::faults::{fault_on, kind_of};
use super::log::lane;
use super::world::SimulatedCluster;

impl SimulatedCluster {
    pub fn crash_and_start(&mut self, nodes: &[Node], crash: Crash) -> anyhow::Result<()> {
        // A node that has ended by itself is left to its own policy of restarts.
        let mut nodes = nodes.to_vec();
        nodes.retain(|node| self.live.is_running(*node));
        if nodes.is_empty() {
            return Ok(());
        }

        let says = "restarted at once".to_owned();
        let index = self.faults.begin(&fault_on(kind_of(crash), &nodes), says)?;
        // No node may notice the end of another before its own.
        for &node in &nodes {
            Request::SetPaused(node, true).send()?;
        }
        let mut is_effective = false;
        for &node in &nodes {
            is_effective |= self.crash(node, crash, index)?;
        }
        self.faults.report(index).effective = is_effective;
        self.live.note_crash();
        self.settle();

        while !nodes.is_empty() {
            let is_needed = |other: &Node, node: &Node| self.needs_of(*node).contains(other);
            let is_free = |node: &Node| !nodes.iter().any(|other| is_needed(other, node));
            let next = nodes.iter().position(is_free).unwrap_or(0);
            self.start(nodes.remove(next), crash)?;
        }
        self.faults.end(index)
    }

    /// Kills a node, and returns whether that has tested what it should. `index` is the position of the
    /// fault's report.
    fn crash(&mut self, node: Node, crash: Crash, index: usize) -> anyhow::Result<bool> {
        let lost_power = crash == Crash::PowerLoss;
        if lost_power {
            Request::CutPower(node).send()?;
        }
        match Handle::current().block_on(self.live.host.kill(node)) {
            Ok(_) | Err(ProcessError::Dead { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        Request::SetPaused(node, false).send()?;
        self.clients.close_at(node);

        if !lost_power {
            return Ok(true);
        }
        let name = node_name(node);
        let loss = virtual_time::lose_power(node);
        let loss = loss.with_context(|| format!("change the files of {name}"))?;
        Ok(self.faults.report(index).add_loss(&name, loss))
    }

    fn start(&mut self, node: Node, crash: Crash) -> anyhow::Result<()> {
        self.await_needs(node);
        let lost_power = crash == Crash::PowerLoss;
        self.note(EpisodeEvent::Restart {
            node: lane(node),
            lost_power,
        });
        Handle::current().block_on(self.live.host.restart(node))?;
        self.settle();

        self.faults.watch_recovery(node, crash);
        self.settle();
        Ok(())
    }

    /// Returns the nodes that must be ready when a node starts.
    fn needs_of(&self, node: Node) -> Vec<Node> {
        let needs = self.live.needed_at_start(node);
        needs.into_iter().flat_map(|it| it.nodes).collect()
    }

    /// Delivers all messages until the nodes that a node needs are ready, or their time is up.
    fn await_needs(&mut self, node: Node) {
        let deadline = Instant::now() + self.live.run.system.patience().restart;
        let needs = self.needs_of(node);
        while needs.iter().any(|it| self.faults.is_recovering(*it))
            && Instant::now() < deadline
            && !self.has_failed()
        {
            let wait = self.network.deliver_due();
            self.pass(wait.unwrap_or(100 * StreamNetwork::LATENCY), Pace::Flow);
        }
    }
}
