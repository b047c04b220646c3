//! Creates the nemesis of a cluster, with time limits that fit the system.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tribunal_adapter::{System, command};
use tribunal_cluster::live::LiveCluster;
use tribunal_nemesis::nemesis::Limits;
use tribunal_nemesis::{Cluster, Nemesis, Notice};

/// Creates the nemesis of a cluster. Its `Notice`s, the beginning and the end of each fault, go
/// into the history. The receiver gets the errors from writing them.
pub(crate) fn create_nemesis(
    cluster: &Arc<LiveCluster>,
) -> (Nemesis, mpsc::UnboundedReceiver<anyhow::Error>) {
    let (errors, receiver) = mpsc::unbounded_channel();
    let recording = Arc::clone(&cluster.run);
    let sink = move |notice: Notice| {
        if let Err(error) = recording.record_notice(&notice) {
            // If the receiver is gone, the run is over.
            let _ = errors.send(error);
        }
    };

    let run = &cluster.run;
    let target: Arc<dyn Cluster> = Arc::<LiveCluster>::clone(cluster);
    let limits = nemesis_limits(&*run.system);
    let nemesis = Nemesis::with_limits(target, run.recorder.started(), sink, limits);
    // A test command can ask for a quiet period in its output, which suspends the faults.
    run.outputs.control_faults(nemesis.gate());
    (nemesis, receiver)
}

/// Returns time limits with which the nemesis waits as long as the system may take.
fn nemesis_limits(system: &dyn System) -> Limits {
    let (default, node_timeouts) = (Limits::default(), system.patience());
    let extra_restart_time = node_timeouts.restart.saturating_sub(default.ready);
    let mut limits = Limits {
        // The limit for asking the nodes for their roles.
        leader: node_timeouts.status + Duration::from_millis(500),
        ready: node_timeouts.restart,
        // The limit for the final heal of all faults. That heal may have to restart nodes, so it
        // gets the extra time too, with a margin.
        all: default.all + 2 * extra_restart_time,
        ..default
    };
    // Faults on other hosts go through commands, each of which may take up to `command::LIMIT`.
    // The final heal gets the time for three such commands in a row.
    if system.is_elsewhere() {
        limits.process += command::LIMIT;
        limits.all = limits.all.max(3 * command::LIMIT);
    }
    limits
}
