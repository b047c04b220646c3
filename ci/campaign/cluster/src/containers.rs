//! Sets up the disks and the published ports of a run's containers, before any container starts.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use anyhow::Context;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tribunal_adapter::NodePlan;
use tribunal_adapter::stack::{Duty, Stack};
use tribunal_catalog::SystemInfo;
use tribunal_containers::RunDisks;
use tribunal_containers::layout::{RunLayout, RunNode};
use tribunal_nemesis::node_name;
use tribunal_terminal::exit::usage;

use super::port_forward::forward_all;

/// The layout, disks and published ports of a run's containers. Keep this value as long as the
/// nodes run.
pub struct RunContainers {
    pub layout: RunLayout,
    _ports: JoinSet<()>,
    disks: RunDisks,
}

impl RunContainers {
    /// Creates the disks and publishes the ports. Returns `None` if the system has no containers.
    /// With `has_host_view`, the user's tests see the containers' bind mounts.
    pub fn prepare(
        info: &SystemInfo,
        plans: &[NodePlan],
        gateway: Ipv4Addr,
        has_host_view: bool,
    ) -> anyhow::Result<Option<RunContainers>> {
        let (Some(containers), Some(stack)) = (&info.containers, info.stack()) else {
            return Ok(None);
        };
        let refusal = |why| usage(format!("{}: {why}", info.name));

        let run = plans[0].run_folder();
        let nodes: Vec<RunNode> = plans
            .iter()
            .filter_map(|plan| describe_node(stack, plan, gateway))
            .collect();
        let layout = RunLayout::new(containers, &nodes, run, has_host_view).map_err(refusal)?;
        let disks = RunDisks::create(&layout, run).map_err(refusal)?;

        let mut ports = JoinSet::new();
        for (port, target) in &layout.published {
            let listener = listen(*port).with_context(|| format!("publish port {port}"))?;
            // The port is in the private network of the run, which no other user can enter.
            ports.spawn(forward_all(listener, (*target).into(), None));
        }

        Ok(Some(RunContainers {
            layout,
            _ports: ports,
            disks,
        }))
    }

    pub fn remount(&self) -> anyhow::Result<()> {
        self.disks.remount(&self.layout).map_err(anyhow::Error::msg)
    }
}

/// Returns `None` for a node that belongs to no service or has no IPv4 address. Containers run on
/// the virtual network, which uses IPv4 addresses.
fn describe_node(stack: &Stack, plan: &NodePlan, gateway: Ipv4Addr) -> Option<RunNode> {
    let service = stack.service_of(plan.node)?;
    let SocketAddr::V4(at) = plan.client_listen else {
        return None;
    };

    Some(RunNode {
        name: node_name(plan.node),
        service: service.name.clone(),
        position: service.position_of(plan.node)?,
        address: *at.ip(),
        gateway,
        data: plan.data.clone(),
        is_once: service.duty == Duty::Once,
    })
}

/// Listens on a port for both IPv6 and IPv4, because many clients resolve `localhost` to `::1`
/// first. Falls back to IPv4 only.
fn listen(port: u16) -> io::Result<TcpListener> {
    let listener = std::net::TcpListener::bind((Ipv6Addr::UNSPECIFIED, port))
        .or_else(|_| std::net::TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)))?;
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}
