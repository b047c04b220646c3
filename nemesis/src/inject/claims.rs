//! Lets a fault *claim* its nodes. A claim reserves a node until the fault's heal, so that no other
//! fault on processes hits it. For example, a kill must not hit a node while a pause has it.
//!
//! The claims are in the state that all faults share, `core.lock()`.

use super::Injection;
use crate::process::ProcessState;
use crate::vocabulary::{FaultKind, Node, node_name};

impl Injection<'_> {
    /// Claims the running nodes that are under no other fault, and reports the others.
    pub(super) fn claim_running(&mut self, nodes: &[Node]) -> Vec<Node> {
        let mut taken = Vec::new();
        for node in nodes.iter().copied() {
            match self.claim_if_running(node) {
                Ok(()) => taken.push(node),
                Err(why) => self.because(why),
            }
        }
        taken
    }

    /// Claims one node, or returns why this fault cannot have it.
    fn claim_if_running(&self, node: Node) -> Result<(), String> {
        let name = node_name(node);
        let claim = (self.report.id, self.report.fault);
        let mut state = self.core.lock();

        // A power loss takes over a node with a failing disk. The disk error may have ended the
        // node, but its cached writes can still be lost.
        if self.report.fault == FaultKind::PowerLoss && state.failing_disks.remove(&node) {
            state.claims.insert(node, claim);
            return Ok(());
        }

        // A fault with a trigger point claims its nodes when that point is reached, which is before
        // this call. So only the claim of another fault is an obstacle.
        let of_other = state.claims.get(&node).filter(|other| **other != claim);
        match (of_other, self.processes().state(node)) {
            (Some((id, fault)), _) => Err(format!("{name} is under fault {id} ({fault})")),
            (None, ProcessState::Running { .. }) => {
                state.claims.insert(node, claim);
                Ok(())
            }
            (None, ProcessState::Stopped { .. }) => {
                Err(format!("{name} is stopped, but not by a fault"))
            }
            (None, ProcessState::Exited { exit, .. }) => Err(format!("{name} was down: it {exit}")),
            (None, ProcessState::Absent) => Err(format!("{name} was never started")),
        }
    }
}
