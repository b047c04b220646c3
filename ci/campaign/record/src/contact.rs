//! Finds out whether the user's tests have contacted a node. Faults hit only nodes, so tests that
//! contact no node have met no fault.
//!
//! On the virtual network, the harness sees the packets of all clients. Packets during an execution
//! of a test belong to that test, unless the harness was probing nodes itself. On other networks,
//! the harness knows only whether the tests were given an address.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tribunal_nemesis::mechanisms::ClientTraffic;
use tribunal_nemesis::{FaultReport, FaultScope, Outcome};

use super::executions::{Execution, TestStage};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contact {
    Seen,
    /// The tests may have reached a node in a way that the harness cannot see.
    Possible,
    Never,
}

/// The evidence on whether the tests could reach the nodes, and did.
pub struct ContactEvidence {
    /// The clients' traffic. `None` without the virtual network.
    pub traffic: Option<ClientTraffic>,
    /// The beginning of the run.
    pub origin: Instant,
    /// True if the harness polls the nodes for their leader from the start of the load on.
    pub is_leader_polled: bool,
    /// True if the tests can know the address of a node without the virtual network.
    pub can_know_address: bool,
    pub run_folder: PathBuf,
    /// True if the tests were given a path in `run_folder`.
    pub knows_node_files: bool,
    /// True if every command that makes load was tried before the load, when nothing else talked to
    /// the nodes. Antithesis calls those commands drivers.
    pub were_drivers_tried: bool,
}

impl ContactEvidence {
    /// Decides whether any of these executions contacted a node.
    pub fn judge(&self, executions: &[&Execution], faults: &[FaultReport]) -> Contact {
        let possible_if = |is_possible| {
            if is_possible {
                Contact::Possible
            } else {
                Contact::Never
            }
        };
        let Some(traffic) = &self.traffic else {
            return possible_if(self.can_know_address);
        };

        let since_origin = |at: &Instant| at.saturating_duration_since(self.origin);
        let mut times: Vec<Duration> = traffic.times.iter().map(since_origin).collect();
        // Ignore packets that may be the nemesis's own probes.
        times.retain(|at| !faults.iter().any(|fault| was_probing(fault, *at)));

        // Polls for the leader mix with the tests' packets, except in the trial before the load.
        let is_clear = |it: &&&Execution| !self.is_leader_polled || it.stage == TestStage::Trial;
        let mut clear = executions.iter().filter(is_clear);
        if clear.any(|execution| has_time_in(execution, &times)) {
            return Contact::Seen;
        }

        // No packet is clearly a test's. Contact is still possible among the polls, or through a
        // Unix socket. A command without a trial has run only among the polls.
        let may_hide_in_polls =
            self.is_leader_polled && (self.can_know_address || !self.were_drivers_tried);
        let mut sockets = traffic.unix_sockets.iter();
        possible_if(sockets.any(|socket| self.can_know_path(socket)) || may_hide_in_polls)
    }

    /// Returns whether a test can know the path of a socket. A client knows a usual place such as
    /// `/tmp`, but not the folder of this run. A relative path begins in a node's folder.
    fn can_know_path(&self, socket: &Path) -> bool {
        self.knows_node_files || socket.is_absolute() && !socket.starts_with(&self.run_folder)
    }
}

/// Returns whether the nemesis may have talked to nodes for this fault at this time.
fn was_probing(fault: &FaultReport, at: Duration) -> bool {
    // A rolling restart probes each node before it hits the next one.
    let may_roll = fault.fault.ends_processes() && fault.targets.len() > 1;
    let scope = fault.fault.info().strikes;
    // These faults are requests to the cluster, or the manifest's own commands. Both talk to nodes.
    let has_commands = matches!(scope, FaultScope::Cluster | FaultScope::Anything);

    let times = fault.times;
    // Most faults probe nodes only while they heal. The others may do so from their beginning.
    let from = match times.heal_began_ns {
        Some(heal_began) if !may_roll && !has_commands => heal_began,
        _ => times.began_ns,
    };
    let until = times.healed_ns.unwrap_or(u64::MAX);
    fault.outcome != Outcome::Skipped && (from..=until).contains(&(at.as_nanos() as u64))
}

/// Returns whether any of the times falls within the execution.
fn has_time_in(execution: &Execution, sorted_times: &[Duration]) -> bool {
    let first = sorted_times.partition_point(|at| *at < execution.began);
    let next = sorted_times.get(first);
    next.is_some_and(|at| *at <= execution.ended)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unix_socket_is_a_way_to_a_node_only_if_the_tests_can_know_it() {
        let evidence = |knows_node_files| ContactEvidence {
            traffic: None,
            origin: Instant::now(),
            is_leader_polled: false,
            can_know_address: false,
            run_folder: PathBuf::from("/runs/1"),
            knows_node_files,
            were_drivers_tried: true,
        };

        for socket in ["admin.sock", "/runs/1/nodes/1/admin.sock"].map(Path::new) {
            assert!(!evidence(false).can_know_path(socket));
            assert!(evidence(true).can_know_path(socket));
        }
        assert!(evidence(false).can_know_path(Path::new("/tmp/.s.PGSQL.5432")));
    }
}
