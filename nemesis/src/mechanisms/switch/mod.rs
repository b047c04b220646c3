//! The virtual network, a packet switch in the harness. Every node has its own network namespace,
//! and one thread forwards all packets between them. A `Port` is the switch's end of a node's
//! network device, and has nothing to do with the ports of TCP and UDP.
//!
//! ```text
//!   n1 [net0] ── port ─┐
//!   n2 [net0] ── port ─┼─ switch ── port ── [net0] clients and drivers
//!   n3 [net0] ── port ─┘
//! ```
//!
//! Third-party servers advertise one address to all others, so there can be no proxy between two of
//! them. Here, a cut is a rule for a directed link, and nodes cannot bypass it. Node N has the
//! address 10.77.0.N, and the harness has 10.77.0.254.
//!
//! A multicast or broadcast goes to every other port, and each copy follows the rules of its link. No
//! port leads out of these namespaces.
//!
//! The harness keeps its namespace when a run is over, and its kernel keeps retransmitting the
//! clients' packets. So the network of the next run has other addresses, such as 10.77.1.N:
//! otherwise a request of one run could reach a node of another.
//!
//! | module | holds |
//! |---|---|
//! | [`device`] | network devices |
//! | `forward` | the forwarding thread, and the state of the links |
//! | `fragments` | joins the fragments of a datagram, and splits it again |
//! | `rules` | decides the fate of the packets of a link |
//! | `answers` | loses or delays responses |
//! | `localhost` | routes ports of 127.0.0.1 to the nodes that own them |
//! | `power` | silences a node without power |
//! | [`streams`] | takes the place of `forward` in virtual time |
//! | `packet` | reads and writes packets |
//!
//! The harness must run in its own namespaces: see [`netns`](crate::netns).
//!
//! # Healing a cut
//!
//! After a heal, TCP would stay silent until its next retransmission. Its timeout doubles with each
//! loss, so the longer the cut, the longer that silence: typically another third of the cut's
//! length. To avoid that, the switch keeps the first missing packet of every stopped connection and
//! delivers it at the heal. The response to that packet restarts the connection at once.
//!
//! # This file
//!
//! `Switch` creates the namespaces and devices, and starts the forwarding thread. Its
//! implementation of `Network` is the nemesis's interface, and mostly changes the rules that this
//! thread applies. A fault either *cuts* a link, or *treats* it: it leaves the link open, and
//! delays, drops or otherwise disturbs some of its packets.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use nix::sched::{CloneFlags, unshare};
use tokio::time::{Instant, sleep};

use crate::mechanisms::links::{Counters, DrainResult, Link, LinkError, Probe};
use crate::mechanisms::worker::Worker;
use crate::mechanisms::{BoxFuture, ClientTraffic, Network, ObservedCalls, virtual_time};
use crate::vocabulary::{Cut, FaultKind, Node, RequestFilter, Strength};

mod answers;
pub mod device;
mod forward;
mod fragments;
mod localhost;
mod packet;
mod power;
mod rules;
pub mod streams;

use device::{Kind, Port};
use forward::SwitchFabric;
use streams::StreamNetwork;

/// The node number of the harness, whose port all clients share.
pub const HARNESS: Node = 254;

/// The UDP port for *probes*, the datagrams with which the harness tests whether a link is cut.
/// Nothing else uses it in these namespaces.
const PROBE_PORT: u16 = 9;

/// The network of one cluster. It is removed when this is dropped.
pub struct Switch {
    /// The ports and the rules of all links, which the forwarding thread shares.
    fabric: Arc<SwitchFabric>,
    /// The forwarding thread, which stops when this is dropped. Virtual time has none.
    _forwarder: Option<Worker<UnixStream>>,
    /// The number of probes so far, which gives each probe a number of its own.
    probes_sent: AtomicU64,
    /// The number of this network, which selects its range of addresses.
    network: u16,
    netns: BTreeMap<Node, NodeNetns>,
}

/// The network namespace of a node.
struct NodeNetns {
    namespace: Arc<OwnedFd>,
    /// The harness's socket in that namespace, with which it sends and receives probes.
    probe_socket: UdpSocket,
}

/// Returns the address of a node in the network with the number 0.
pub fn address(node: Node) -> Ipv4Addr {
    address_in(0, node)
}

fn address_in(network: u16, node: Node) -> Ipv4Addr {
    let [high, low] = network.to_be_bytes();
    Ipv4Addr::new(10, 77_u8.wrapping_add(high), low, node)
}

impl Switch {
    /// Creates the network with the number 0. The process must run in its own namespaces; see
    /// [`netns`](crate::netns).
    ///
    /// # Errors
    ///
    /// If the kernel refuses a step.
    pub fn set_up(nodes: &[Node]) -> io::Result<Switch> {
        Switch::set_up_numbered(0, nodes)
    }

    /// Like [`Switch::set_up`]. Networks with different numbers have different addresses.
    pub fn set_up_numbered(network: u16, nodes: &[Node]) -> io::Result<Switch> {
        Switch::set_up_with_containers(network, nodes, &BTreeMap::new())
    }

    /// Like [`Switch::set_up_numbered`]. The nodes in `containers` get `eth0` and a default route,
    /// as in Docker. A container with `Some` fixed address gets that instead of its usual one. Call
    /// [`Switch::add_address`] with it too, which gives the others a route to it.
    pub fn set_up_with_containers(
        network: u16,
        nodes: &[Node],
        containers: &BTreeMap<Node, Option<Ipv4Addr>>,
    ) -> io::Result<Switch> {
        // Use TAP devices if the host allows them, and otherwise pairs of virtual Ethernet devices.
        let kind = device::usable()?;
        // The namespace that holds the switch's ends of the devices.
        let far_side = device::far_side(kind)?;
        // Remove the harness's device from the previous run, if it is still there.
        device::remove();

        // The harness's namespace outlives the run, so its device must go when the port is closed.
        let is_persistent = false;
        let harness_port =
            Port::open(kind, address_in(network, HARNESS), &far_side, is_persistent)?;
        let mut ports = BTreeMap::from([(HARNESS, harness_port)]);
        let mut netns = BTreeMap::new();
        // Each node's namespace is created in a thread of its own, which moves into that namespace.
        thread::scope(|scope| {
            let make = |node: &Node| {
                let (usual, far_side) = (address_in(network, *node), &far_side);
                let (address, gateway) = match containers.get(node) {
                    Some(fixed) => (fixed.unwrap_or(usual), Some(address_in(network, HARNESS))),
                    None => (usual, None),
                };
                scope.spawn(move || new_netns(address, gateway, kind, far_side))
            };
            let making: Vec<_> = nodes.iter().map(make).collect();
            for (node, made) in nodes.iter().zip(making) {
                let (node_netns, port) = made
                    .join()
                    .map_err(|_| io::Error::other("a thread panicked"))??;
                ports.insert(*node, port);
                netns.insert(*node, node_netns);
            }
            io::Result::Ok(())
        })?;

        let fabric = Arc::new(SwitchFabric::new(ports));
        let mut forwarder = None;
        if !virtual_time::is_inside() {
            let (stop, stopped) = UnixStream::pair()?;
            let shared = Arc::clone(&fabric);
            forwarder = Some(Worker::start("switch", stop, move || {
                shared.forward(&stopped)
            })?);
        }
        Ok(Switch {
            _forwarder: forwarder,
            fabric,
            probes_sent: AtomicU64::new(0),
            network,
            netns,
        })
    }

    #[doc(hidden)] // former name
    pub fn lay(nodes: &[Node]) -> io::Result<Switch> {
        Switch::set_up(nodes)
    }

    #[doc(hidden)] // former name
    pub fn lay_numbered(network: u16, nodes: &[Node]) -> io::Result<Switch> {
        Switch::set_up_numbered(network, nodes)
    }

    /// Returns the network that carries all packets in virtual time, where nothing else does.
    pub fn streams(&self) -> io::Result<StreamNetwork> {
        streams::tune_namespace(self.fabric.ports[&HARNESS].address)?;
        for (node, netns) in &self.netns {
            let address = self.fabric.ports[node].address;
            device::within(&netns.namespace, || streams::tune_namespace(address))?;
        }
        Ok(StreamNetwork::new(Arc::clone(&self.fabric)))
    }

    /// Returns the address of a node.
    pub fn address(&self, node: Node) -> Ipv4Addr {
        self.fabric
            .address_of(node)
            .unwrap_or(address_in(self.network, node))
    }

    /// Returns the address of the harness, which drivers and tests share.
    pub fn gateway(&self) -> Ipv4Addr {
        self.address(HARNESS)
    }

    /// Gives a node a further address, at which all other nodes reach it.
    ///
    /// # Errors
    ///
    /// If the kernel refuses the address.
    pub fn add_address(&self, node: Node, address: Ipv4Addr) -> io::Result<()> {
        self.fabric.add_address(node, address)
    }

    /// Gives a node a TCP port of 127.0.0.1, at which the other nodes and the harness reach it.
    ///
    /// # Errors
    ///
    /// If the kernel cannot route by ports.
    pub fn add_localhost_port(&self, owner: Node, port: u16) -> io::Result<()> {
        // The harness only connects to the port.
        let is_owner = false;
        localhost::add_port(self.address(HARNESS), port, is_owner)?;
        for (node, netns) in &self.netns {
            let address = self.address(*node);
            device::within(&netns.namespace, || {
                localhost::add_port(address, port, *node == owner)
            })?;
        }
        self.fabric.add_localhost_port(self.address(owner), port);
        Ok(())
    }

    /// Blocks the traffic between two nodes permanently, as for containers that have no network in
    /// common. This is no fault: no heal undoes it, and probes still pass.
    pub fn separate(&self, one: Node, other: Node) {
        let links = [(one, other), (other, one)].map(|(from, to)| Link { from, to });
        self.fabric.lock().separated.extend(links);
    }

    /// Returns the network namespace of a node.
    pub fn namespace(&self, node: Node) -> Option<Arc<OwnedFd>> {
        let node_netns = self.netns.get(&node)?;
        Some(Arc::clone(&node_netns.namespace))
    }

    /// Sends a numbered datagram through a link, and waits at most `limit` for its fate. That
    /// appears in the fabric's table `probes`. The forwarding thread enters the probes that a cut
    /// stops, and this function enters those that arrive.
    async fn send_probe(&self, link: Link, limit: Duration) -> Probe {
        let (Some(from), Some(to)) = (self.netns.get(&link.from), self.netns.get(&link.to)) else {
            return Probe::Lost;
        };
        let number = self.probes_sent.fetch_add(1, Ordering::Relaxed);
        let at = (self.address(link.to), PROBE_PORT);
        if from
            .probe_socket
            .send_to(&number.to_be_bytes(), at)
            .is_err()
        {
            return Probe::Lost;
        }
        let deadline = Instant::now() + limit;
        loop {
            let mut bytes = [0; 8];
            // Record every probe that has arrived, because other tasks may be waiting for theirs.
            while matches!(to.probe_socket.recv(&mut bytes), Ok(8)) {
                let arrived = u64::from_be_bytes(bytes);
                self.fabric.lock().probes.insert(arrived, Probe::Passed);
            }
            let fate = self.fabric.lock().probes.remove(&number);
            if let Some(fate) = fate {
                return fate;
            }
            if Instant::now() >= deadline {
                return Probe::Lost;
            }
            sleep(Duration::from_millis(1)).await;
        }
    }
}

/// Moves the calling thread into a new namespace, and creates a node's device there. Only a
/// container has a `gateway`.
fn new_netns(
    address: Ipv4Addr,
    gateway: Option<Ipv4Addr>,
    kind: Kind,
    far_side: &OwnedFd,
) -> io::Result<(NodeNetns, Port)> {
    unshare(CloneFlags::CLONE_NEWNET)?;
    // The kernel removes a device faster together with its namespace than when its port is closed.
    let is_persistent = true;
    let port = match gateway {
        Some(gateway) => Port::open_for_container(kind, address, far_side, gateway)?,
        None => Port::open(kind, address, far_side, is_persistent)?,
    };
    let probe_socket = UdpSocket::bind((address, PROBE_PORT))?;
    probe_socket.set_nonblocking(true)?;
    let namespace = Arc::new(device::here()?);
    Ok((
        NodeNetns {
            namespace,
            probe_socket,
        },
        port,
    ))
}

impl NodeNetns {
    /// Returns the Unix sockets in this namespace that have a path. Through those, clients can
    /// reach the node without passing the switch.
    fn unix_sockets(&self) -> Vec<PathBuf> {
        let read = || std::fs::read_to_string("/proc/thread-self/net/unix");
        let table = device::within(&self.namespace, read).unwrap_or_default();

        // proc_net(5): a line of headings, and then the path in the eighth column. `@` marks a name
        // that only this namespace knows.
        let rows = table.lines().skip(1);
        let names = rows.filter_map(|row| row.split_whitespace().nth(7));
        let paths = names.filter(|name| !name.starts_with('@'));
        paths.map(PathBuf::from).collect()
    }
}

impl Network for Switch {
    fn cut(&self, link: Link, how: Cut) -> Result<(), LinkError> {
        self.fabric.with_rules(link, |rules| rules.cuts.add(how))
    }

    fn heal(&self, link: Link, how: Cut) -> Result<(), LinkError> {
        match self.fabric.with_rules(link, |rules| rules.cuts.heal(how)) {
            Ok(true) => Ok(()),
            _ => Err(LinkError::NotCut { link, how }),
        }
    }

    fn heal_all(&self) {
        self.fabric.heal_all();
    }

    fn set_power(&self, node: Node, is_on: bool) {
        self.fabric.set_power(node, is_on);
    }

    /// Begins a fault that changes the traffic on an open link, such as `delay`, or ends it if
    /// `strength` is `None`.
    fn treat(
        &self,
        link: Link,
        kind: FaultKind,
        strength: Option<Strength>,
    ) -> Result<(), LinkError> {
        // This method replaces a fault's strength. But `treat_answers`, for the faults on responses
        // to clients, adds to the earlier ones. So end those first.
        if kind.is_on_clients() {
            self.heal_answers(&[link], kind);
            return strength.map_or(Ok(()), |strength| {
                self.treat_answers(&[link], kind, strength, &RequestFilter::default())
            });
        }

        if (kind, strength) == (FaultKind::HELD_LINKS, None) {
            return self.fabric.end_holds(link);
        }

        self.fabric
            .with_rules(link, |rules| rules.treat(kind, strength))?;
        // With segmentation offload, the sender passes up to 64 KiB as one packet. Turn that off
        // while a fault such as `loss` must hit packets of a realistic size, and on again after it.
        self.fabric.pass_segments(link.from);

        // At the heal, some packets may still be waiting: the *backlog*. The probe that verifies
        // the heal would wait behind them. After `delay`, they are delivered at once only if one of
        // them would wait long.
        if (kind, strength) == (FaultKind::Delay, None) {
            self.fabric.release_backlog(link);
        }
        Ok(())
    }

    /// Returns the number of packets on a link that the faults of `treat` have affected so far.
    fn treated(&self, link: Link) -> u64 {
        let treated = self
            .fabric
            .with_rules(link, |rules| rules.netem.affected + rules.holds.affected);
        // Of the faults on responses, only lost ones count here. `treated_answers` has the count
        // for each kind.
        treated.unwrap_or_default() + self.treated_answers(link, FaultKind::LostAnswers)
    }

    /// Begins `late-answers` or `lost-answers` on these links, for the requests that `filter`
    /// picks.
    fn treat_answers(
        &self,
        links: &[Link],
        kind: FaultKind,
        strength: Strength,
        filter: &RequestFilter,
    ) -> Result<(), LinkError> {
        self.fabric
            .lock()
            .answers
            .add(links, kind, strength, filter);
        Ok(())
    }

    fn heal_answers(&self, links: &[Link], kind: FaultKind) {
        self.fabric.lock().answers.heal(links, kind);
        if kind == FaultKind::LateAnswers {
            links
                .iter()
                .for_each(|link| self.fabric.release_backlog(*link));
        }
    }

    /// Returns the number of responses on a link that this kind of fault has hit so far.
    fn treated_answers(&self, link: Link, kind: FaultKind) -> u64 {
        self.fabric.lock().answers.hits(link, kind)
    }

    fn clients(&self) -> Option<Node> {
        Some(HARNESS)
    }

    fn client_traffic(&self) -> Option<ClientTraffic> {
        let times = self.fabric.lock().client_times.clone();
        Some(ClientTraffic {
            times,
            unix_sockets: Vec::from_iter(self.netns.values().flat_map(NodeNetns::unix_sockets)),
        })
    }

    fn observed_calls(&self) -> Vec<ObservedCalls> {
        self.fabric.lock().observed_calls()
    }

    fn last_sent(&self, node: Node) -> Option<std::time::Instant> {
        self.fabric.lock().last_sent(node)
    }

    fn cut_of(&self, link: Link) -> Option<Cut> {
        let cut = self.fabric.with_rules(link, |rules| rules.cuts.strongest());
        cut.unwrap_or_default()
    }

    fn counters(&self, link: Link) -> Counters {
        let counters = self.fabric.with_rules(link, |rules| rules.counters);
        counters.unwrap_or_default()
    }

    fn probe(&self, link: Link, limit: Duration) -> BoxFuture<'_, Probe> {
        Box::pin(self.send_probe(link, limit))
    }

    /// Returns at once. Other networks hold the data of a cut link, and must deliver it after the
    /// heal. Here, the senders keep that data, and retransmit it.
    fn settled(&self, link: Link, _limit: Duration) -> BoxFuture<'_, DrainResult> {
        Box::pin(async move {
            match self.cut_of(link) {
                Some(cut) => DrainResult::StillCut(cut),
                None => DrainResult::Delivered,
            }
        })
    }
}
