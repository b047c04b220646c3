//! The liveness stage that checks that a node which has lost its folder serves no client before a
//! peer has had the chance to refuse the node.
//!
//! Only a system whose [`FolderGuard`] promises this is checked. Its disks are not checked, because
//! the node's disk is empty.

use tribunal_machine::folders::FolderGuard;

use crate::definition::system::Violation;
use crate::simulate::lost_folders::empty_folder;
use crate::simulate::swarm::Fault;
use crate::steps::action::ModelStep;

use super::calm::{CalmCluster, StageResult};

/// The property of this stage.
pub(in crate::simulate) const SERVES_NOBODY: &str = "A Lost Folder Serves Nobody";

pub(in crate::simulate) const LEFT_ALONE: (&str, &str) = (
    "a lost folder is left alone",
    "a node with an empty folder reaches no peer, and clients ask it in vain",
);

/// The number of election timeouts in which clients ask, once in each. A node may need two to elect
/// itself, and one more to take requests.
const TIMEOUTS: u64 = 8;

/// Runs the stage on `calm`, a copy of the healed cluster without faults.
pub(super) fn ask_node_without_folder(calm: &mut CalmCluster<'_>) -> StageResult {
    // Losing the folder takes a crash, so a seed without crashes skips the stage.
    let has_kills = calm.liveness.conditions.faults.contains(&Fault::Kill);
    let has_peers = calm.phase.world.state.size() > 1;
    let nodes = calm.live_nodes();
    let Some(&node) = calm
        .phase
        .rng
        .pick(&nodes)
        .filter(|_| has_kills && has_peers)
    else {
        return Ok(());
    };

    let guard = calm.phase.world.model.system.folder_guard(node);
    if matches!(guard, FolderGuard::OnlyPeers | FolderGuard::Off) {
        return Ok(());
    }

    // With some guards, a server refuses all clients until a peer has accepted it. The state
    // machine then gets no request, so there is nothing to simulate.
    if !empty_folder().holds_clients(guard) {
        // The other nodes play no part, and their steps would only take time.
        for peer in calm.phase.world.state.nodes().filter(|peer| *peer != node) {
            calm.phase.faults.remove(peer);
            calm.phase.faults.sever(node, peer);
        }
        calm.phase.take_step(ModelStep::folder_loss(node));

        for _ in 0..TIMEOUTS {
            if let Some(operation) = calm.draw_operation() {
                calm.phase.repeat(operation, node);
            }
            calm.wait(calm.timeouts(1))?;
        }
    }

    if calm.phase.repeats().has_succeeded {
        let why =
            format!("{node} starts with an empty folder and reaches no peer, but serves a client");
        return Err(calm.stalled(Violation::new(SERVES_NOBODY, why), Some(node)));
    }
    calm.phase.counts.reach(LEFT_ALONE);
    Ok(())
}
