//! Sets up the network of a run: addresses, and links between nodes.

#[cfg(target_os = "linux")]
mod switched;

use std::any::Any;
use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::sync::Arc;

use anyhow::Context;
use tribunal_adapter::{NodePlan, System};
use tribunal_nemesis::links::{Link, Links, MessageLog, ProxyRoute};
use tribunal_nemesis::loopback::{self, Loopback};
use tribunal_nemesis::netns::{self, is_inside};
use tribunal_nemesis::ports::{self, PortLease};
use tribunal_nemesis::{Network, Node, host_names, node_name};

use crate::campaign::Campaign;
use crate::campaign::folder::{RunFolder, trace_of};
use crate::campaign::options::types::NetKind;
use crate::report::files::JOURNAL;
use crate::terminal::exit::usage;

/// Decides how to link the nodes. If that needs a network namespace, runs this program again inside
/// one, and exits with its result.
pub fn enter_namespace(campaign: &mut Campaign, leave_running: bool) -> anyhow::Result<()> {
    choose_net(campaign, leave_running)?;
    if !campaign.info.shares_ports() || is_inside() {
        return Ok(());
    }
    match loopback::lacking(campaign.nodes) {
        None => Ok(()),
        Some(command) => refuse!(
            "each node of {} needs its own address, and this machine has too few; try: {command}",
            campaign.info.name
        ),
    }
}

fn choose_net(campaign: &mut Campaign, leave_running: bool) -> anyhow::Result<()> {
    if campaign.info.is_remote() {
        return match campaign.net {
            NetKind::Auto => Ok(()),
            _ => refuse!(
                "the nodes of {} run elsewhere, and this machine does not link them; leave out --net",
                campaign.info.name
            ),
        };
    }
    // Nodes with ports of their own only know the ports that they received, which belong to
    // proxies. Other nodes may tell each other their real addresses, and some are known to.
    let may_advertise = campaign.info.shares_ports();
    let advertises = campaign.info.advertises();
    let name = &campaign.info.name;
    let special = campaign.needs_switch(&campaign.load_schedule()?);
    let needs_names = campaign.needs_host_names();
    let may_route = special.is_none() && !needs_names && campaign.uses_router() && !is_inside();
    if campaign.net == NetKind::Auto && may_route {
        campaign.net = NetKind::Router;
    }
    match (campaign.net, &special) {
        (NetKind::Router | NetKind::Proxy, _) if needs_names => {
            refuse!("the host names of {name} need a network of their own; try --net switch")
        }
        (NetKind::Router, _) if !campaign.info.sends_lines() => refuse!(
            "--net router is for nodes whose messages are lines, as `messages` in a system.toml says, and \
             {name} has no such nodes; try --net switch"
        ),
        (NetKind::Router, Some(fault)) => {
            refuse!("--net router cannot inject {fault}; try --net switch")
        }
        (NetKind::Router, None) => return Ok(()),
        (NetKind::Proxy, Some(fault)) => {
            refuse!("proxies do not see packets, so they cannot inject {fault}; try --net switch")
        }
        (NetKind::Proxy, None) if advertises => refuse!(
            "the nodes of {name} tell each other their own addresses, and would bypass the \
             proxies; try --net switch"
        ),
        (NetKind::Proxy, None) => return Ok(()),
        _ if is_inside() => return Ok(()),
        _ => {}
    }
    let must = campaign.net == NetKind::Switch || advertises || needs_names || special.is_some();
    if must && leave_running {
        refuse!(
            "no other program could reach nodes on a switch, so --leave-running needs --net proxy"
        );
    }
    if !must && (!may_advertise || leave_running) {
        return Ok(());
    }
    match netns::probe() {
        Ok(_) => {
            let arguments = std::env::args_os().skip(1).collect();
            std::process::exit(netns::run_again(arguments).context("run in a network of its own")?)
        }
        Err(obstacle) if must => {
            let who = special.unwrap_or_else(|| name.clone());
            let hint = obstacle.hint();
            refuse!("{who} needs a network of its own (--net switch), and {obstacle}; try: {hint}")
        }
        Err(obstacle) => {
            campaign.net = NetKind::Proxy;
            eprintln!(
                "note: the nodes are linked by proxies, and bypass them if they tell each other their own \
                 addresses; a network of their own is not possible here: {obstacle}; try: {}",
                obstacle.hint()
            );
            Ok(())
        }
    }
}

/// Lets the names of the nodes resolve, if this thread has its own mounts.
pub fn publish_names(campaign: &Campaign, plans: &[NodePlan]) -> anyhow::Result<()> {
    let Some(manifest) = campaign
        .info
        .manifest()
        .filter(|it| it.says.program().is_some())
    else {
        return Ok(());
    };
    let names_of = |plan: &NodePlan| {
        let mut names = vec![manifest.says.nodes.host(plan.node), node_name(plan.node)];
        names.dedup();
        (plan.client_listen.ip(), names)
    };

    let names: Vec<_> = plans.iter().map(names_of).collect();
    let published = if is_inside() || campaign.has_private_mounts {
        host_names::publish(&names, plans[0].run_folder())
    } else {
        Err(io::Error::other(
            "this machine allows no namespaces; see `tribunal doctor`",
        ))
    };
    match published {
        Err(error) if campaign.needs_host_names() => {
            refuse!(
                "the host names of {} cannot be set up: {error}",
                campaign.info.name
            )
        }
        _ => Ok(()),
    }
}

/// A network without nodes.
pub struct RunNetwork {
    pub plans: Arc<[NodePlan]>,
    pub links: Box<dyn Network>,
    /// The network namespace of each node, if it has its own.
    pub namespaces: BTreeMap<Node, Arc<OwnedFd>>,
    /// Reserves the addresses for this run until it is dropped.
    pub leases: Box<dyn Any + Send + Sync>,
}

impl RunNetwork {
    fn proxied(plans: Arc<[NodePlan]>, links: Links, leases: impl Any + Send + Sync) -> Self {
        RunNetwork {
            plans,
            links: Box::new(links),
            namespaces: BTreeMap::new(),
            leases: Box::new(leases),
        }
    }
}

pub async fn set_up(
    system: &dyn System,
    campaign: &Campaign,
    folder: &RunFolder,
) -> anyhow::Result<RunNetwork> {
    let ports = system.ports();
    if system.is_elsewhere() {
        // The system's client knows the real addresses, and there are no links to control.
        let at = SocketAddr::from(([0, 0, 0, 0], ports.first().copied().unwrap_or(0)));
        let plans = plan_nodes(campaign, folder, |_| (at, at), |_, _| at);
        let links = Links::along(Vec::new()).await?;
        return Ok(RunNetwork::proxied(plans, links, ()));
    }
    #[cfg(target_os = "linux")]
    if is_inside() {
        return switched::set_up(ports, campaign, folder);
    }
    match ports {
        [] => link_ports(campaign, folder).await,
        ports => link_addresses(ports, campaign, folder).await,
    }
}

/// For nodes that accept any port: all share the address of this machine.
async fn link_ports(campaign: &Campaign, folder: &RunFolder) -> anyhow::Result<RunNetwork> {
    let nodes = usize::from(campaign.nodes);
    let ports = ports::lease(2 * nodes).context("find free ports")?;
    let (for_peers, for_clients) = ports.split_at(nodes);
    let addresses = |ports: &[PortLease]| -> BTreeMap<Node, SocketAddr> {
        (1..).zip(ports.iter().map(PortLease::address)).collect()
    };
    let (peers, clients) = (addresses(for_peers), addresses(for_clients));
    let links = Links::open(&peers).await.context("link the nodes")?;
    let own = |node| (peers[&node], clients[&node]);
    let plans = plan_nodes(campaign, folder, own, |from, to| links.peers(from)[&to]);
    Ok(RunNetwork::proxied(plans, links, ports))
}

/// For nodes that all use the same ports: each has its own address.
async fn link_addresses(
    ports: &[u16],
    campaign: &Campaign,
    folder: &RunFolder,
) -> anyhow::Result<RunNetwork> {
    let loopback = Loopback::lease().context("find free addresses")?;
    let mut roads = Vec::new();
    for link in Link::among(&Vec::from_iter(1..=campaign.nodes)) {
        roads.extend(ports.iter().map(|port| ProxyRoute {
            link,
            listen: (loopback.between(link.from, link.to), *port).into(),
            target: (loopback.of(link.to), *port).into(),
        }));
    }
    for port in ports {
        // A server that listens on all addresses would block the port.
        TcpListener::bind((loopback.of(1), *port)).map_err(|error| {
            usage(format!(
                "the nodes of {} cannot use port {port} ({error}): stop the program that listens on it, \
                 or choose another port",
                campaign.info.name
            ))
        })?;
    }
    let links = match campaign.net {
        NetKind::Router => {
            let journal = MessageLog::create(&folder.absolute().join(JOURNAL), campaign.seed);
            Links::of_messages(roads, journal.context("create the journal of messages")?).await
        }
        _ => Links::along(roads).await,
    };
    let links = links.context("link the nodes")?;
    let own = |node| SocketAddr::from((loopback.of(node), ports[0]));
    let between = |from, to| (loopback.between(from, to), ports[0]).into();
    let plans = plan_nodes(campaign, folder, |node| (own(node), own(node)), between);
    Ok(RunNetwork::proxied(plans, links, loopback))
}

/// Plans the nodes. `own` returns a node's addresses for peers and for clients, and `between` the
/// address at which the first node reaches the second.
fn plan_nodes(
    campaign: &Campaign,
    folder: &RunFolder,
    own: impl Fn(Node) -> (SocketAddr, SocketAddr),
    between: impl Fn(Node, Node) -> SocketAddr,
) -> Arc<[NodePlan]> {
    let run = folder.shown().file_name().unwrap_or_default();
    let plan = |node| {
        let (peer_listen, client_listen) = own(node);
        let others = (1..=campaign.nodes).filter(|other| *other != node);
        NodePlan {
            node,
            peer_listen,
            client_listen,
            peers: others.map(|other| (other, between(node, other))).collect(),
            data: folder.node(node).join("data"),
            // A name that is unique on this machine, unless a later run opens the same disks.
            cluster: match campaign.records_calls {
                true => format!("crashes-{}", campaign.seed),
                false => format!("{}-{}", run.to_string_lossy(), std::process::id()),
            },
            trace: campaign.trace.then(|| trace_of(folder.absolute(), node)),
        }
    };
    (1..=campaign.nodes).map(plan).collect()
}
