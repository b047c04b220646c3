//! Holds a fault back while the contract has no room for it. The *contract* says which faults the
//! system claims to survive at the same time.
//!
//! A schedule knows when a node restarts, but not when it will be ready. Until then the node counts
//! as down: a system whose nodes recover their state from the others has not promised to survive
//! the loss of a second node.

use std::sync::Arc;
use std::time::Instant;

use super::{Nemesis, NemesisCore, NemesisState, POLL_INTERVAL};
use crate::inject::within;
use crate::schedule::{ScheduledFault, Targets};
use crate::vocabulary::Node;

pub(super) type ContractRule = Arc<dyn Fn(&[ScheduledFault]) -> bool + Send + Sync>;

/// A fault that counts against the contract.
pub(super) struct AdmittedFault {
    fault: ScheduledFault,
    /// True once the fault has ended. It may still count, because of `left_down`.
    is_over: bool,
    /// The nodes that did not come back in time for the heal. The fault counts until they respond.
    left_down: Vec<Node>,
}

impl Nemesis {
    /// Lets a fault begin only if `allows` accepts it together with the faults that are not over.
    /// The fault waits for that, and is skipped if its latest start passes first.
    pub fn set_contract(&self, allows: impl Fn(&[ScheduledFault]) -> bool + Send + Sync + 'static) {
        self.core.lock().contract = Some(Arc::new(allows));
    }
}

impl NemesisCore {
    /// Waits until the contract has room for a fault on `nodes`. Fails at `latest_start`.
    pub(super) async fn admit(
        &self,
        id: u64,
        mut fault: ScheduledFault,
        nodes: &[Node],
        latest_start: Instant,
    ) -> Result<(), String> {
        // The role is resolved, so the contract can count the actual node.
        if matches!(fault.targets, Targets::Role(_) | Targets::LeaderOf(_)) {
            fault.targets = Targets::Nodes(nodes.to_vec());
        }

        loop {
            self.poll_nodes_left_down().await;
            let Err(oldest_fault) = self.lock().try_admit(id, &fault) else {
                return Ok(());
            };
            // Give up at the deadline. Otherwise sleep for a moment. `until` returns false if all
            // faults must be healed, and then give up too.
            if Instant::now() >= latest_start || !self.until(Instant::now() + POLL_INTERVAL).await {
                // Release any nodes that the fault has already claimed at its trigger point.
                self.lock().release(id, nodes);
                return Err(format!(
                    "the contract left no room for it: {oldest_fault} was not over"
                ));
            }
        }
    }

    /// Checks whether the nodes that a heal has given up on respond again. Nothing else polls these
    /// nodes.
    async fn poll_nodes_left_down(&self) {
        let left_down = self.lock().nodes_left_down();
        for node in left_down {
            // `limits.leader` is the time limit for any quick request to a node.
            let answer = within(self.limits.leader, self.cluster.answers(node)).await;
            if answer == Some(Ok(())) {
                self.lock().note_back(node);
            }
        }
    }
}

impl NemesisState {
    /// Admits a fault if the contract allows it. The error names the oldest fault that is not over.
    fn try_admit(&mut self, id: u64, fault: &ScheduledFault) -> Result<(), String> {
        let Some(allows) = self.contract.clone() else {
            return Ok(());
        };

        self.admitted
            .retain(|_, it| !it.is_over || !it.left_down.is_empty());
        let mut together = Vec::from_iter(self.admitted.values().map(|it| it.fault.clone()));
        together.push(fault.clone());
        // A fault that overlaps no other is always admitted.
        if let [oldest, _, ..] = &together[..]
            && !allows(&together)
        {
            return Err(format!("the {} of {}", oldest.fault, oldest.targets));
        }

        let admitted = AdmittedFault {
            fault: fault.clone(),
            is_over: false,
            left_down: Vec::new(),
        };
        self.admitted.insert(id, admitted);
        Ok(())
    }

    /// Records that the fault `id` has ended.
    pub(super) fn note_over(&mut self, id: u64) {
        if let Some(admitted) = self.admitted.get_mut(&id) {
            admitted.is_over = true;
        }
    }

    /// Records that the heal of the fault `id` has given up on this node.
    pub(crate) fn note_left_down(&mut self, id: u64, node: Node) {
        if let Some(admitted) = self.admitted.get_mut(&id) {
            admitted.left_down.push(node);
        }
    }

    fn nodes_left_down(&self) -> Vec<Node> {
        let faults = self.admitted.values();
        faults.flat_map(|it| it.left_down.clone()).collect()
    }

    fn note_back(&mut self, node: Node) {
        for admitted in self.admitted.values_mut() {
            admitted.left_down.retain(|it| *it != node);
        }
    }
}
