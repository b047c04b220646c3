//! Keeps a fault back while the contract has no room for it.
//!
//! A schedule knows when a node restarts, but not when it will be ready. Until then the node is down: one that
//! recovers its state from the others has not promised to survive the loss of a second node.

use std::sync::Arc;
use std::time::Instant;

use super::{Nemesis, NemesisCore, NemesisState, POLL_INTERVAL};
use crate::schedule::{ScheduledFault, Targets};
use crate::vocabulary::Node;

pub(super) type ContractRule = Arc<dyn Fn(&[ScheduledFault]) -> bool + Send + Sync>;

/// A fault that counts against the contract.
pub(super) struct AdmittedFault {
    fault: ScheduledFault,
    nodes: Vec<Node>,
    is_over: bool,
}

impl Nemesis {
    /// Lets a fault begin only if `allows` accepts it together with those that are not over. It waits for
    /// that as it waits for its targets, and is skipped otherwise.
    pub fn set_contract(&self, allows: impl Fn(&[ScheduledFault]) -> bool + Send + Sync + 'static) {
        self.core.lock().contract = Some(Arc::new(allows));
    }
}

impl NemesisCore {
    /// Waits until there is room for a fault, which has found these nodes.
    pub(super) async fn admit(
        &self,
        id: u64,
        mut fault: ScheduledFault,
        nodes: &[Node],
        last_call: Instant,
    ) -> Result<(), String> {
        if matches!(fault.targets, Targets::Role(_) | Targets::LeaderOf(_)) {
            fault.targets = Targets::Nodes(nodes.to_vec());
        }

        loop {
            let Err(other) = self.lock().try_admit(id, &fault, nodes) else {
                return Ok(());
            };
            if Instant::now() >= last_call || !self.until(Instant::now() + POLL_INTERVAL).await {
                self.lock().release(id, nodes);
                return Err(format!(
                    "the contract left no room for it: {other} was not over"
                ));
            }
        }
    }
}

impl NemesisState {
    /// The error names the oldest fault that is not over.
    fn try_admit(&mut self, id: u64, fault: &ScheduledFault, nodes: &[Node]) -> Result<(), String> {
        let Some(allows) = self.contract.clone() else {
            return Ok(());
        };

        // A heal gives up on a node that takes too long.
        let killed = &self.killed;
        self.admitted.retain(|_, it| {
            let is_still_down = it.nodes.iter().any(|node| killed.contains(node));
            !it.is_over || it.fault.fault.ends_processes() && is_still_down
        });

        let mut together = Vec::from_iter(self.admitted.values().map(|it| it.fault.clone()));
        together.push(fault.clone());
        if let [oldest, _, ..] = &together[..]
            && !allows(&together)
        {
            return Err(format!("the {} of {}", oldest.fault, oldest.targets));
        }

        let admitted = AdmittedFault {
            fault: fault.clone(),
            nodes: nodes.to_vec(),
            is_over: false,
        };
        self.admitted.insert(id, admitted);
        Ok(())
    }

    pub(super) fn note_over(&mut self, id: u64) {
        if let Some(admitted) = self.admitted.get_mut(&id) {
            admitted.is_over = true;
        }
    }
}
