//! Simulates a node that returns from a crash with an empty folder.
//!
//! On each new connection, nodes exchange a *greeting* with the ids of their data folders, by the
//! rules of a server ([`tribunal_machine::folders`]). If every greeting is refused, the node exits
//! without a message, and its operator restarts it with its own folder. If a greeting is accepted,
//! the node takes part with an empty disk, and the properties show the harm.
//! `liveness/lone_node.rs` checks what the node tells clients before any greeting, and
//! `liveness/wrong_folders.rs` tries backups, and peers that have never met the node.

use tribunal_machine::NodeId;
use tribunal_machine::folders::{FolderGuard, FolderId, FolderRecord, StartId};

use crate::steps::action::ModelStep;

use super::event_loop::EventLoop;

const REFUSED: (&str, &str) = (
    "a lost folder is refused",
    "a node returns with an empty folder, and all its peers refuse it",
);

/// One restart in this many has an empty folder.
const LOST_EVERY: u64 = 8;

/// The folder that replaces a lost one. The first folder of a node has the node's number.
pub(super) fn empty_folder(node: NodeId) -> FolderRecord {
    first_start(node, FolderId(0))
}

fn first_start(node: NodeId, id: FolderId) -> FolderRecord {
    let is_empty = true;
    let mut record = FolderRecord::new(node, id, is_empty);
    record.begin_start(StartId(id.0), 0);
    record
}

impl EventLoop {
    /// Sometimes starts a crashed node with an empty folder. Returns whether the node keeps running
    /// with that folder.
    pub(super) fn restart_without_folder(&mut self, node: NodeId) -> bool {
        // The digest of the steps so far is as good as a random number. Using it leaves the random
        // stream, and so the seed's later steps, unchanged.
        let is_lost = self.digest.is_multiple_of(LOST_EVERY);
        // A node without peers cannot tell a loss from a first start.
        if !is_lost || self.world.state.size() < 2 {
            return false;
        }

        let mut peers = self.world.state.nodes().filter(|peer| *peer != node);
        // The guard says how the protocol protects itself against a lost folder. A seeded bug turns
        // it off.
        let guard = self.world.model.system.folder_guard(node);
        if peers.any(|peer| is_accepted(node, peer, guard)) {
            return self.take_step(ModelStep::folder_loss(node));
        }

        self.record_line(&format!(
            "{node} starts with an empty folder, is refused, and ends"
        ));
        self.counts.reach(REFUSED);
        false
    }
}

/// Returns whether a node with an empty folder gets a link with a peer, in either direction.
fn is_accepted(node: NodeId, peer: NodeId, guard: FolderGuard) -> bool {
    let first_folder = |id: NodeId| first_start(id, FolderId(id.0.into()));
    // First let the peer meet the node's original folder, then greet it from the empty one.
    let mut of_peer = first_folder(peer);
    let earlier = of_peer.meet(&first_folder(node), guard);
    earlier.expect("nodes accept each other at their first start");

    let mut empty = empty_folder(node);
    of_peer.meet(&empty, guard).is_ok() || empty.meet(&of_peer, guard).is_ok()
}
