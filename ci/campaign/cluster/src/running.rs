//! A cluster that has been started.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use tribunal_nemesis::node_name;
use tribunal_nemesis::process::ExitEvent;
#[cfg(target_os = "linux")]
pub use tribunal_nemesis::switch::streams::{Courier, StreamNetwork};
use tribunal_report::phase::Phase;
use tribunal_terminal::interrupt::Interrupt;

use super::containers::RunContainers;
use super::live::LiveCluster;

/// The nodes, with everything that must live as long as they do. Dropping this value ends all
/// processes and links.
pub struct RunningCluster {
    pub live: Arc<LiveCluster>,
    /// The exits that were unexpected, and after which the node was not restarted.
    pub exits: mpsc::UnboundedReceiver<ExitEvent>,
    /// The time when the start began. `cpu_before` is the processor time that had been used by
    /// then, in seconds: by the harness, and by its children that had exited.
    pub began: Instant,
    pub cpu_before: [f64; 2],
    /// The time that each service took to become ready.
    pub start_times: BTreeMap<String, Duration>,
    /// Reserves the addresses of the nodes.
    pub(super) _leases: Box<dyn Any + Send + Sync>,
    pub(super) containers: Option<RunContainers>,
    pub(super) courier: Option<Courier>,
}

/// Only Linux has virtual time.
#[cfg(not(target_os = "linux"))]
pub enum Courier {}

#[cfg(target_os = "linux")]
impl RunningCluster {
    /// Takes the network of virtual time, which delivers nothing until it is returned.
    pub fn take_network(&mut self) -> std::io::Result<StreamNetwork> {
        let courier = self.courier.take();
        courier.expect("only a simulation asks").take_network()
    }

    pub fn return_network(&mut self, network: StreamNetwork) -> std::io::Result<()> {
        self.courier = Some(Courier::start(network)?);
        Ok(())
    }
}

impl RunningCluster {
    /// Lets containers see the new files after the disks of all nodes have been replaced.
    pub fn remount_disks(&self) -> anyhow::Result<()> {
        self.containers
            .as_ref()
            .map_or(Ok(()), RunContainers::remount)
    }

    pub async fn stop(&self) {
        self.live.run.enter_phase(Phase::Stop);
        for (node, end) in self.live.stop_all().await {
            if let Err(error) = end {
                tracing::warn!(%error, node, "a node could not be stopped");
            }
        }
    }

    /// Prints the addresses of the nodes, and keeps them running until Ctrl-C.
    pub async fn keep_running(self, interrupt: &mut Interrupt) -> anyhow::Result<()> {
        eprintln!("the cluster keeps running until Ctrl-C; clients can reach it at");
        for plan in &*self.live.run.plans {
            eprintln!("  {} {}", node_name(plan.node), plan.client_listen);
        }

        let waited = tokio::select! {
            () = interrupt.wait() => Ok(()),
            error = self.live.await_exposure() => Err(error),
        };
        self.stop().await;
        waited
    }

    /// Takes the exits that have been reported so far.
    pub fn take_exits(&mut self) -> Vec<ExitEvent> {
        std::iter::from_fn(|| self.exits.try_recv().ok()).collect()
    }
}
