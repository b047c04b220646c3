//! Sets up the network of a run: addresses, and links between nodes.
//!
//! The module `net_choice` has already chosen the kind of network. `set_up` builds it:
//!
//! | nodes | addresses | links |
//! |---|---|---|
//! | on other hosts | known only to the adapter | none |
//! | on a virtual network | a network namespace for each | packets are forwarded (`switched`) |
//! | that accept any port | two free ports for each | proxies |
//! | with fixed ports | a loopback address for each | proxies, or the router |
//!
//! A proxy forwards the TCP connections from one node to another. Each node is told to reach a peer
//! at the proxy for that pair, so a fault can cut one link alone. With fixed ports, n2 listens on
//! 127.C.0.2, and n1 reaches it through a proxy on 127.C.1.2, where C belongs to this cluster. The
//! router is a set of proxies that read the traffic as messages, one per line, and log them in a
//! journal.
//!
//! `publish_names` then makes host names such as `n1` resolve to the nodes' addresses.

#[cfg(target_os = "linux")]
mod switched;

use std::any::Any;
use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::sync::Arc;

use anyhow::Context;
use tribunal_adapter::stack::Duty;
use tribunal_adapter::{NodePlan, System};
use tribunal_nemesis::links::{Link, Links, MessageLog, ProxyRoute};
use tribunal_nemesis::loopback::Loopback;
use tribunal_nemesis::netns::is_inside;
use tribunal_nemesis::ports::{self, PortLease};
use tribunal_nemesis::{Network, Node, host_names, node_name};
use tribunal_plan::Plan;
use tribunal_plan::folder::{RunFolder, trace_of};
use tribunal_plan::system::SystemPlan;
use tribunal_plan::types::NetKind;
use tribunal_report::files::JOURNAL;
use tribunal_terminal::exit::usage;

use super::containers::RunContainers;
use super::purpose::Purpose;
use super::running::Courier;

/// Makes the host names of the nodes resolve, if this thread has its own mounts.
pub fn publish_names(plan: &Plan, purpose: Purpose, network: &RunNetwork) -> anyhow::Result<()> {
    let nodes = &network.plans;
    let info = &plan.system.info;
    let (Some(manifest), false) = (info.manifest(), info.is_remote()) else {
        return Ok(());
    };
    let names_of = |node: &NodePlan| {
        let service = manifest.says.service_of(node.node);
        let mut names = vec![service.nodes.host(node.node), node_name(node.node)];
        // Add the service's name, so that it resolves to the addresses of all its nodes.
        names.extend(service.name.map(str::to_owned));
        if let Some(containers) = &network.containers {
            names.clone_from(&containers.layout.host_names[usize::from(node.node) - 1]);
            names.retain(|name| name != "localhost");
        }
        names.dedup();
        (node.client_listen.ip(), names)
    };

    let names: Vec<_> = nodes.iter().map(names_of).collect();
    // Publishing needs private mounts. A process on a virtual network has them (`is_inside`), and
    // the command `crashes` may have set them up itself.
    let published = if is_inside() || purpose.has_private_mounts() {
        host_names::publish(&names, nodes[0].run_folder())
    } else {
        Err(io::Error::other(
            "this host allows no namespaces; see `tribunal doctor`",
        ))
    };

    // A failure matters only if the plan needs the host names.
    match published {
        Err(error) if plan.needs_host_names() => {
            refuse!("the host names of {} cannot be set up: {error}", info.name)
        }
        _ => Ok(()),
    }
}

/// The network of a run, before any node has started.
pub struct RunNetwork {
    pub plans: Arc<[NodePlan]>,
    pub links: Box<dyn Network>,
    /// The network namespace of each node, if it has its own.
    pub namespaces: BTreeMap<Node, Arc<OwnedFd>>,
    pub containers: Option<RunContainers>,
    /// Delivers the packets in virtual time.
    pub courier: Option<Courier>,
    /// Reserves the addresses for this run until it is dropped.
    pub leases: Box<dyn Any + Send + Sync>,
}

impl RunNetwork {
    fn proxied(plans: Arc<[NodePlan]>, links: Links, leases: impl Any + Send + Sync) -> Self {
        RunNetwork {
            plans,
            links: Box::new(links),
            namespaces: BTreeMap::new(),
            containers: None,
            courier: None,
            leases: Box::new(leases),
        }
    }
}

pub async fn set_up(system: &dyn System, layout: &NodeLayout<'_>) -> anyhow::Result<RunNetwork> {
    let ports = system.ports();
    // All nodes run on other hosts. `SystemInfo::is_remote` says the same before there is an
    // adapter.
    if system.is_elsewhere() {
        // The system's client knows the real addresses, and there are no links to control.
        let at = SocketAddr::from(([0, 0, 0, 0], ports.first().copied().unwrap_or(0)));
        let plans = layout.with_addresses(|_| (at, at), |_, _| at);
        let links = Links::along(Vec::new()).await?;
        return Ok(RunNetwork::proxied(plans, links, ()));
    }

    // If a virtual network was chosen, this program has started itself again inside namespaces.
    #[cfg(target_os = "linux")]
    if is_inside() {
        return switched::set_up(system, layout);
    }
    // A system without fixed ports accepts any.
    match ports {
        [] => link_ports(layout).await,
        ports => link_addresses(ports, layout).await,
    }
}

/// Links nodes that accept any port. They all share the address of this host.
async fn link_ports(layout: &NodeLayout<'_>) -> anyhow::Result<RunNetwork> {
    let nodes = usize::from(layout.system.nodes);
    // Each node needs one port for peers and one for clients.
    let ports = ports::lease(2 * nodes).context("find free ports")?;
    let (for_peers, for_clients) = ports.split_at(nodes);
    let addresses = |ports: &[PortLease]| -> BTreeMap<Node, SocketAddr> {
        (1..).zip(ports.iter().map(PortLease::address)).collect()
    };
    let (peers, clients) = (addresses(for_peers), addresses(for_clients));

    let links = Links::open(&peers).await.context("link the nodes")?;
    let listens_at = |node| (peers[&node], clients[&node]);
    let plans = layout.with_addresses(listens_at, |from, to| links.peers(from)[&to]);
    Ok(RunNetwork::proxied(plans, links, ports))
}

/// Links nodes that all use the same ports. Each gets its own loopback address.
async fn link_addresses(ports: &[u16], layout: &NodeLayout<'_>) -> anyhow::Result<RunNetwork> {
    let loopback = Loopback::lease().context("find free addresses")?;
    let mut routes = Vec::new();
    for link in Link::among(&layout.nodes()) {
        routes.extend(ports.iter().map(|port| ProxyRoute {
            link,
            listen: (loopback.between(link.from, link.to), *port).into(),
            target: (loopback.of(link.to), *port).into(),
        }));
    }

    for port in ports {
        // Check that the port is free. A server that listens on all addresses would block it.
        TcpListener::bind((loopback.of(1), *port)).map_err(|error| {
            usage(format!(
                "the nodes of {} cannot use port {port} ({error}): stop the program that listens on it, \
                 or choose another port",
                layout.system.info.name
            ))
        })?;
    }

    let links = match layout.system.net {
        NetKind::Router => {
            let journal = MessageLog::create(&layout.folder.absolute().join(JOURNAL), layout.seed);
            Links::of_messages(routes, journal.context("create the journal of messages")?).await
        }
        _ => Links::along(routes).await,
    };
    let links = links.context("link the nodes")?;

    let listens_at = |node| SocketAddr::from((loopback.of(node), ports[0]));
    let dials_at = |from, to| {
        // Only the command `crashes` shares disks: it restarts clusters on copies of one run's
        // files. It cuts no link, and many nodes know each other by their own addresses, so bypass
        // the proxies.
        if layout.shares_disks {
            return listens_at(to);
        }
        (loopback.between(from, to), ports[0]).into()
    };
    let plans = layout.with_addresses(|node| (listens_at(node), listens_at(node)), dials_at);
    Ok(RunNetwork::proxied(plans, links, loopback))
}

/// The nodes of a run, before they have addresses.
pub struct NodeLayout<'a> {
    system: &'a SystemPlan,
    seed: u64,
    folder: &'a RunFolder,
    /// The name that the nodes get for their cluster. It is normally unique on this host. But a
    /// node may store it with its data, so clusters that share disks also share the name.
    cluster_name: String,
    /// True if other clusters open the same disks. Nodes may store each other's addresses, so those
    /// clusters need the same addresses.
    shares_disks: bool,
    /// True if the user's tests, on the host, see the folders that containers have as bind mounts.
    /// That needs disks that stay in place, so it is false for `crashes`.
    #[cfg_attr(not(target_os = "linux"), allow(dead_code))]
    has_host_view: bool,
}

impl<'a> NodeLayout<'a> {
    pub fn new(plan: &'a Plan, purpose: Purpose, folder: &'a RunFolder) -> NodeLayout<'a> {
        // The command `crashes` records the nodes' file calls, and starts later clusters on the
        // disks that it rebuilds from them.
        let cluster_name = if purpose.records_calls() {
            format!("crashes-{}", plan.seed)
        } else if plan.faults.simulation.is_some() {
            // Nodes may derive their ids from the name, and a seed must repeat.
            format!("simulation-{}", plan.seed)
        } else {
            let run = folder.shown().file_name().unwrap_or_default();
            format!("{}-{}", run.to_string_lossy(), std::process::id())
        };
        NodeLayout {
            system: &plan.system,
            seed: plan.seed,
            folder,
            cluster_name,
            shares_disks: purpose.records_calls(),
            has_host_view: plan.load.has_tests && !purpose.records_calls(),
        }
    }

    /// Returns all nodes, including those of services that run only once.
    fn nodes(&self) -> Vec<Node> {
        // The nodes are numbered by the `Duty` of their service, and `Once` is the last.
        let count = self.system.services().count_through(Duty::Once);
        (1..=count).collect()
    }

    /// Builds the plans of all nodes. `listens_at` returns a node's addresses for peers and for
    /// clients, and `dials_at` the address at which the first node reaches the second.
    fn with_addresses(
        &self,
        listens_at: impl Fn(Node) -> (SocketAddr, SocketAddr),
        dials_at: impl Fn(Node, Node) -> SocketAddr,
    ) -> Arc<[NodePlan]> {
        let plan_node = |node| {
            let (peer_listen, client_listen) = listens_at(node);
            let others = self.nodes().into_iter().filter(|other| *other != node);
            NodePlan {
                node,
                peer_listen,
                client_listen,
                peers: others.map(|other| (other, dials_at(node, other))).collect(),
                data: self.folder.node(node).join("data"),
                cluster: self.cluster_name.clone(),
                trace: self
                    .system
                    .trace
                    .then(|| trace_of(self.folder.absolute(), node)),
            }
        };
        self.nodes().into_iter().map(plan_node).collect()
    }
}
