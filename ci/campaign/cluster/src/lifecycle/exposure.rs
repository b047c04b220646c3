//! Stops a cluster whose node listens where other hosts can reach it.
//!
//! Servers under test have weak passwords or none, and many listen on all addresses by default. So
//! their nodes get a private network (`net_choice`). That is impossible on a host without
//! namespaces, and with `--leave-running`. A guard then watches the nodes' sockets instead.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tribunal_nemesis::process::ExposureScan;
use tribunal_nemesis::{netns, node_name};
use tribunal_terminal::exit::usage;
use tribunal_terminal::program;

use crate::live::LiveCluster;

/// The pause between two scans, and so about the longest time for which a port is open. On Linux, a
/// scan takes about a millisecond.
const SCAN_INTERVAL: Duration = Duration::from_millis(100);

/// The error for the user, once a node has been exposed.
#[derive(Default)]
pub(super) struct Exposure(watch::Sender<Option<String>>);

/// Spawns the task that guards a cluster for as long as it lives, if the cluster needs a guard.
pub(crate) fn guard(cluster: &Arc<LiveCluster>) {
    if cluster.may_be_exposed() {
        tokio::spawn(keep_scanning(Arc::downgrade(cluster)));
    }
}

async fn keep_scanning(cluster: Weak<LiveCluster>) {
    let mut scan = ExposureScan::default();
    while let Some(live) = cluster.upgrade() {
        scan = live.kill_if_exposed(scan).await;
        drop(live);
        sleep(SCAN_INTERVAL).await;
    }
}

impl LiveCluster {
    /// Runs `work`, but fails as soon as the guard has stopped the nodes.
    pub async fn unless_exposed<T>(
        &self,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<T> {
        tokio::select! {
            result = work => self.check_exposure().and(result),
            error = self.await_exposure() => Err(error),
        }
    }

    /// Fails if the guard has stopped the nodes.
    pub fn check_exposure(&self) -> anyhow::Result<()> {
        match &*self.lifecycle.exposure.0.borrow() {
            Some(why) => Err(usage(why.clone())),
            None => Ok(()),
        }
    }

    /// Waits until the guard has stopped the nodes, and returns the error for the user.
    pub(crate) async fn await_exposure(&self) -> anyhow::Error {
        let mut changes = self.lifecycle.exposure.0.subscribe();
        loop {
            if let Err(error) = self.check_exposure() {
                return error;
            }
            // This cannot fail, because `self` has the sender.
            let _ = changes.changed().await;
        }
    }

    /// Scans at once, so that even the shortest run is refused.
    pub(super) async fn scan_for_exposure(&self) {
        if self.may_be_exposed() {
            self.kill_if_exposed(ExposureScan::default()).await;
        }
    }

    fn may_be_exposed(&self) -> bool {
        // A built-in node listens only on the loopback addresses that the harness gives it.
        !self.lifecycle.info.is_built_in() && self.lifecycle.local.is_some() && !netns::is_private()
    }

    /// Scans once, and kills all nodes if one is exposed. Returns the scan for the next time.
    async fn kill_if_exposed(&self, mut scan: ExposureScan) -> ExposureScan {
        let Some(local) = &self.lifecycle.local else {
            return scan;
        };
        let supervisor = Arc::clone(&local.supervisor);
        let scanning = spawn_blocking(move || (supervisor.find_exposed(&mut scan), scan));
        let (exposed, scan) = scanning.await.unwrap_or_default();

        if let Some((node, address)) = exposed {
            self.lifecycle.exposure.0.send_replace(Some(format!(
                "{} listens on {address}, where other hosts can reach it, so the nodes were \
                 stopped; let it listen only on {{address}}. Nodes may listen anywhere in a private \
                 network, which needs namespaces (see `{} doctor`) and no --leave-running",
                node_name(node),
                program::name()
            )));
            self.kill_all().await;
        }
        scan
    }
}
