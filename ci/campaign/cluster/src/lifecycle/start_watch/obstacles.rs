//! Recognises the *obstacles* of a starting node, and describes them for the user. An obstacle is
//! one of three known causes of a failed start:
//!
//! - The node is in a crash loop.
//! - The nodes seem to expect each other at fixed ports of 127.0.0.1. Each has its own network, so
//!   they cannot meet there unless the manifest has `localhost-ports`.
//! - The node listens on another address than the one that it was given.

use tribunal_adapter::log_tail::log_tail;
use tribunal_nemesis::{Cluster, Node, node_name};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::times;

use super::{LOG_LINES, SAMPLE_INTERVAL, StartWatch};
use crate::lifecycle::fixed_ports::suggest_ports;

/// The number of failures that make a crash loop. A single failure may only mean that another
/// service was not up yet.
const LOOP_FAILURES_MIN: usize = 2;

impl StartWatch<'_> {
    pub(super) fn find_obstacle(&self, node: Node) -> Option<String> {
        self.find_crash_loop(node)
            .or_else(|| self.find_fixed_ports(node))
            .or_else(|| self.find_wrong_address(node))
    }

    /// Describes the crash loop of a node, if it is in one.
    pub(super) fn find_crash_loop(&self, node: Node) -> Option<String> {
        let failures = self.cluster.restarts().failures_of(node);
        let [before, last] = failures.last_chunk::<LOOP_FAILURES_MIN>()?;
        // The loop may be over if the next failure is overdue. The restart delay doubles, so the
        // next interval between failures may be twice the last.
        let last_interval = last.at - before.at;
        if last.at.elapsed() > 2 * last_interval + SAMPLE_INTERVAL {
            return None;
        }

        let (name, count) = (node_name(node), times(failures.len() as u64));
        // For a container that no service waits for, suggest the flag `--without`.
        let how_to_leave_it_out = self.cluster.lifecycle.suggest_without(node);
        let why = format!(
            "{name} has failed {count} during the start: it {}{how_to_leave_it_out}",
            last.exit
        );
        Some(
            self.cluster
                .with_lines(node, &why, &log_tail(last.last_lines.clone(), LOG_LINES)),
        )
    }

    /// Suggests `localhost-ports` if each node listens on other ports than the rest. Such nodes
    /// were probably written to share one host, and look for each other at 127.0.0.1.
    pub fn find_fixed_ports(&self, node: Node) -> Option<String> {
        let info = &self.cluster.lifecycle.info;
        let has_named_services = info.stack().is_some();
        if has_named_services || info.has_localhost_ports() {
            return None;
        }

        let activities = self.nodes.lock();
        let mut listeners = Vec::new();
        for node in self.cluster.nodes() {
            listeners.push(activities.get(&node)?.listeners.clone());
        }
        let ports = suggest_ports(&listeners, self.cluster.run.system.ports())?;

        let (name, own) = (
            node_name(node),
            joined(&activities.get(&node)?.listeners, " and "),
        );
        Some(format!(
            "{name} listens on {own}, and each node has other ports; if nodes find each other at \
             127.0.0.1, replace `ports` with `localhost-ports = {ports}`"
        ))
    }

    /// Reports a node that has opened one of its ports only at another address than its own.
    fn find_wrong_address(&self, node: Node) -> Option<String> {
        let own = self.cluster.lifecycle.plan(node).client_listen.ip();
        let ports = self.cluster.run.system.ports_of(node);
        let mut listeners = self.nodes.lock().get(&node)?.listeners.clone();
        listeners.retain(|it| ports.contains(&it.port()));
        if listeners
            .iter()
            .any(|it| it.ip() == own || it.ip().is_unspecified())
        {
            return None;
        }

        let (name, wrong) = (node_name(node), listeners.first()?);
        let remedy = if self.cluster.lifecycle.is_container(node) {
            "0.0.0.0"
        } else {
            "{address}"
        };
        let why = format!(
            "{name} listens on {wrong}, but its address is {own}; let it listen on {remedy}"
        );
        Some(self.cluster.with_log_tail(node, &why))
    }
}
