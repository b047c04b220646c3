//! Lets a fault that has reached its trigger point take over a node that another fault is still
//! restarting. That is how a node can be killed again in the middle of its recovery.
//!
//! ```text
//!   first fault    kill ── restart ── waits for the node ······················· ready ── healed
//!   second fault                '── trigger point ── kill ── restart ── healed ──^
//! ```
//!
//! A *claim* reserves a node for one fault, the *holder*. A *newcomer*, one of the `TAKING_KINDS`,
//! reaches its trigger point on that node. The first matching row decides:
//!
//! | holder | further condition | result |
//! |---|---|---|
//! | none | the node runs | `Granted` |
//! | a kill, shutdown or power loss | its restarted node runs, and is not ready yet | `Granted`: the holder is *interrupted* |
//! | a disk error | the newcomer is a power loss | `Granted`: the holder will lose its claim for good |
//! | a fault that claimed the node at a trigger point of its own | it is not restarting the node | `Forestalled` |
//! | any other case | | `Blocked` |
//!
//! The claim of an interrupted fault waits in `interrupted` until the newcomer is over. A third
//! fault can interrupt the second, so that is a stack for each node. An interrupted fault's time
//! limit for the restart begins again when it gets the node back.

use std::time::{Duration, Instant};

use super::{NemesisCore, NemesisState};
use crate::vocabulary::{FaultKind, Node};

/// The kinds of fault that can take a node over, because they act at once. The other kinds prepare
/// for a while, or need a node that serves, so the caller does not try them.
pub(super) const TAKING_KINDS: [FaultKind; 4] = [
    FaultKind::Kill,
    FaultKind::Terminate,
    FaultKind::PowerLoss,
    FaultKind::Pause,
];

/// The longest time for which a `Blocked` takeover is retried.
///
/// Between "ready" and "healed", a holder does not give way, but still has its claim. The retries
/// wait out that gap.
///
/// If the trigger point is a file call, the node is blocked in that call in the meantime. The
/// harness lets the call go on after a second (`HELD_MAX` in `disk/held_calls.rs`), and the fault
/// would then miss its point. So this time must be well below a second.
const HEAL_END_MAX: Duration = Duration::from_millis(500);

const POLL_INTERVAL: Duration = Duration::from_millis(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Takeover {
    /// The fault may have its nodes.
    Granted,
    /// Another fault has claimed a node at its own trigger point, which may be the same point or a
    /// different one. The caller waits for the next occurrence of its trigger point.
    Forestalled,
    /// A node is down, or its holder does not give way. The fault claims nothing here, and waits
    /// like any other fault until its nodes are free. So it may come long after its trigger point.
    Blocked,
}

impl NemesisCore {
    /// Claims the nodes of a fault that has reached its trigger point.
    pub(super) async fn take_over(&self, id: u64, kind: FaultKind, nodes: &[Node]) -> Takeover {
        let deadline = Instant::now() + HEAL_END_MAX;
        loop {
            let are_running = nodes.iter().all(|node| self.is_running(*node));
            let tried = self.lock().try_takeover(id, kind, nodes, are_running);
            if tried != Takeover::Blocked || Instant::now() >= deadline {
                return tried;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

impl NemesisState {
    /// Makes one attempt to claim all these nodes for the fault `id`. `are_running` is true if all
    /// their processes run.
    fn try_takeover(
        &mut self,
        id: u64,
        kind: FaultKind,
        nodes: &[Node],
        are_running: bool,
    ) -> Takeover {
        for node in nodes {
            match self.claims.get(node) {
                None => {}
                Some(_) if self.can_yield(*node, kind) => {}
                Some((holder, _)) if self.claimed_at_trigger.contains(holder) => {
                    return Takeover::Forestalled;
                }
                Some(_) => return Takeover::Blocked,
            }
        }

        // A node with a failing disk is claimed by a disk error. The loop has refused every
        // newcomer but a power loss, which works even if the error has ended the node. Such a power
        // loss claims none of its nodes here, not even those with sound disks. It gets them all
        // when it begins, in `claim_if_running` (`inject/claims.rs`).
        let has_failing_disk = nodes.iter().any(|it| self.failing_disks.contains(it));
        if has_failing_disk {
            return Takeover::Granted;
        }
        if !are_running {
            return Takeover::Blocked;
        }

        self.claimed_at_trigger.insert(id);
        for node in nodes {
            if let Some(earlier) = self.claims.insert(*node, (id, kind)) {
                self.interrupted.entry(*node).or_default().push(earlier);
            }
        }
        Takeover::Granted
    }

    /// Returns whether the holder of this node gives way to a fault of the kind `newcomer`.
    fn can_yield(&self, node: Node, newcomer: FaultKind) -> bool {
        let (holder_id, holder_kind) = self.claims[&node];
        match holder_kind {
            FaultKind::Kill | FaultKind::Terminate | FaultKind::PowerLoss => {
                // These faults give way only while their heal is restarting the node.
                self.starting.contains(&(node, Some(holder_id)))
            }
            _ => newcomer == FaultKind::PowerLoss && self.failing_disks.contains(&node),
        }
    }

    /// Returns whether another fault has taken this node from the fault `id`, and still has it.
    pub(crate) fn is_interrupted(&self, id: u64, node: Node) -> bool {
        let mut earlier = self.interrupted.get(&node).into_iter().flatten();
        earlier.any(|(other, _)| *other == id)
    }

    /// Ends the claims of a fault on these nodes. A fault that it has interrupted gets its node
    /// back.
    pub(crate) fn release(&mut self, id: u64, nodes: &[Node]) {
        for node in nodes {
            // The fault may end while it is interrupted itself. It must not get the node back then.
            let earlier = self.interrupted.entry(*node).or_default();
            earlier.retain(|(other, _)| *other != id);

            if self.claims.get(node).is_some_and(|(other, _)| *other == id) {
                match earlier.pop() {
                    Some(claim) => self.claims.insert(*node, claim),
                    None => self.claims.remove(node),
                };
            }
        }
    }
}
