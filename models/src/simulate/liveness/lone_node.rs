//! Checks that a node which has lost its data folder serves no client. This is one of the tests, or
//! *stages*, that follow the faults of a simulation.
//!
//! Such a node has forgotten its votes and its records, and could serve stale data. It cannot tell
//! that from a first start. Its peers can, because they know the id of its old folder, and they
//! refuse it. This stage covers the time before that: the node starts with an empty folder, and
//! reaches no peer.
//!
//! Each system declares with a [`FolderGuard`] what happens in that time:
//!
//! | guard | promise | this stage |
//! |---|---|---|
//! | `OnlyPeers`, `Off` | none | is skipped |
//! | `HoldsClients` | the server passes no request to the state machine | passes without a step |
//! | `NeedsPeers` | the protocol serves no client without a peer | tests that |
//!
//! The properties about disks are not checked here, because the empty disk would violate them.

use tribunal_machine::NodeId;
use tribunal_machine::folders::FolderGuard;

use crate::definition::system::Violation;
use crate::simulate::lost_folders::empty_folder;
use crate::simulate::swarm::Fault;
use crate::steps::action::ModelStep;

use super::calm::{CalmCluster, StageResult};

/// The property of this stage.
pub(in crate::simulate) const SERVES_NOBODY: &str = "A Lost Folder Serves Nobody";

/// The name and the description of the goal that counts the simulations with this stage.
pub(in crate::simulate) const LEFT_ALONE: (&str, &str) = (
    "a lost folder is left alone",
    "a node with an empty folder reaches no peer, and clients ask it in vain",
);

/// The number of election timeouts in which clients ask, once in each. A node may need two to elect
/// itself, and one more to take requests. Eight leave a wide margin.
const TIMEOUTS: u64 = 8;

/// Chooses a node whose system promises to survive a wrong folder, and returns it with its guard.
pub(super) fn draw_guarded_node(calm: &mut CalmCluster<'_>) -> Option<(NodeId, FolderGuard)> {
    // Changing the folder takes a crash, so a simulation whose faults include none has no such node.
    let has_kills = calm.liveness.conditions.faults.contains(&Fault::Kill);
    let has_peers = calm.event_loop.world.state.size() > 1;
    let nodes = calm.live_nodes();
    let node = *calm.event_loop.rng.pick(&nodes)?;

    let guard = calm.event_loop.world.model.system.folder_guard(node);
    let is_guarded = !matches!(guard, FolderGuard::OnlyPeers | FolderGuard::Off);
    (has_kills && has_peers && is_guarded).then_some((node, guard))
}

/// Runs the stage on `calm`, a copy of the healed cluster without faults.
pub(super) fn ask_node_without_folder(calm: &mut CalmCluster<'_>) -> StageResult {
    let Some((node, guard)) = draw_guarded_node(calm) else {
        return Ok(());
    };

    let server_refuses_clients = empty_folder(node).holds_clients(guard);
    if !server_refuses_clients {
        // The other nodes play no part, and their steps would only take time.
        for peer in calm
            .event_loop
            .world
            .state
            .nodes()
            .filter(|peer| *peer != node)
        {
            calm.event_loop.faults.mark_gone(peer);
            calm.event_loop.faults.sever(node, peer);
        }
        calm.event_loop.take_step(ModelStep::folder_loss(node));

        for _ in 0..TIMEOUTS {
            if let Some(operation) = calm.draw_operation() {
                // `repeat` sends an operation without adding it to the clients' history.
                // `repeats()` below tells whether any such request has succeeded.
                calm.event_loop.repeat(operation, node);
            }
            calm.wait(calm.timeouts(1))?;
        }
    }

    if calm.event_loop.repeats().has_succeeded {
        let why =
            format!("{node} starts with an empty folder and reaches no peer, but serves a client");
        return Err(calm.stalled(Violation::new(SERVES_NOBODY, why), Some(node)));
    }
    calm.event_loop.counts.reach(LEFT_ALONE);
    Ok(())
}
