//! The forwarding thread of the *switch*, the harness's virtual network, and the state that it
//! shares with the faults. The thread reads packets from every node's network device (its `Port`),
//! applies the rules of their link, and writes them to the receiver. All clients share one device,
//! which has the node number `HARNESS`.
//!
//! A packet takes these steps, all in `SwitchFabric`:
//!
//! 1. `forward` reads it from the sender's port, and `receive` joins it if it comes in fragments.
//! 2. `route` finds the receiver, and so the link.
//! 3. `apply_faults` drops it, delays it, resets its connection, or lets it pass.
//! 4. `write` puts it on the receiver's port, in fragments again if it needs them.
//!
//! A packet can wait in two places between steps 3 and 4. A delayed packet waits in the
//! `DelayQueue`, for `deliver_due`. And a cut that silently drops packets keeps one of each TCP
//! connection in the link's rules, for `deliver_stopped`. At the heal, that packet wakes its
//! connection, which would otherwise stay silent until TCP's next retransmission.
//!
//! A *probe* is a datagram with which the harness tests whether a link is cut. A *call* is a TCP
//! connection that one node has opened to another.

use std::cmp::Reverse;
use std::collections::binary_heap::PeekMut;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, ppoll};
use parking_lot::{Mutex, MutexGuard, RwLock};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use super::answers::{AnswerFate, AnswerFaults};
use super::device::{HEADER, Port};
use super::fragments::{self, Reassembly};
use super::packet::{self, Fragment, TcpSegment};
use super::power::PowerStates;
use super::rules::{LinkRules, PacketFate};
use super::{HARNESS, PROBE_PORT};
use crate::FaultKind;
use crate::mechanisms::ObservedCalls;
use crate::mechanisms::links::{Link, LinkError, Probe};
use crate::vocabulary::{Cut, Node};

/// The number of packets that are read from one port before the other ports get a turn.
const BURST: usize = 16;

/// The precision with which the times of the clients' packets are kept. The times show whether a
/// user's test command has reached the nodes at all. Starting a process takes longer than this, so
/// the packets of two successive commands never share one time.
const CLIENT_TIMES_STEP: Duration = Duration::from_millis(1);
/// The maximum number of such times, which covers at least 100 s of steady traffic.
const CLIENT_TIMES_MAX: usize = 100_000;

/// The limit on the delays that outlast the heal of a fault such as `delay`. A probe verifies the
/// heal, and must wait behind the delayed packets. So if one of them would wait longer than this,
/// the heal delivers them all at once.
const BACKLOG_AT_HEAL_MAX: Duration = Duration::from_millis(500);

/// The ports of all nodes, and the state of the links between them.
pub(super) struct SwitchFabric {
    pub ports: BTreeMap<Node, Port>,
    /// The delayed packets. Lock this before `state`.
    queue: Mutex<DelayQueue>,
    state: Mutex<FabricState>,
    /// The nodes that have lost power. The switch hides their kernels' packets from their peers.
    power: Mutex<PowerStates>,
    /// The node of each address.
    owners: RwLock<BTreeMap<Ipv4Addr, Node>>,
    /// For each routed TCP port of 127.0.0.1, the address of the node that owns it.
    localhost_ports: RwLock<BTreeMap<u16, Ipv4Addr>>,
}

/// The faults that are in force on the links, and the traffic that the switch has observed.
pub(super) struct FabricState {
    links: BTreeMap<Link, LinkRules>,
    /// The faults that lose or delay only responses: the data from the side that accepted a
    /// connection.
    pub answers: AnswerFaults,
    /// The results of the probes that have ended, by the number that each probe carries.
    pub probes: BTreeMap<u64, Probe>,
    /// The times at which clients have sent something to a node.
    pub client_times: Vec<Instant>,
    /// The links between nodes that share no network. Only probes pass, because a heal is verified
    /// by a probe through each link.
    pub separated: BTreeSet<Link>,
}

impl FabricState {
    /// Returns the calls of each node to each peer that has accepted any.
    pub fn observed_calls(&self) -> Vec<ObservedCalls> {
        let among_nodes = |link: &Link| link.from != HARNESS && link.to != HARNESS;
        let mut calls = Vec::new();
        // A connection is counted on the link that accepts it, so the call is the reverse link.
        for (accepting, rules) in &self.links {
            if rules.accepted > 0 && among_nodes(accepting) {
                let link = Link {
                    from: accepting.to,
                    to: accepting.from,
                };
                calls.push(ObservedCalls {
                    link,
                    connections: rules.accepted,
                    last_data: self.links[&link].last_data,
                });
            }
        }
        calls
    }

    /// Returns the time at which a node last sent data to a peer. Responses to clients do not
    /// count.
    pub fn last_sent(&self, node: Node) -> Option<Instant> {
        let links = self.links.iter();
        let to_peers = links.filter(|(link, _)| link.from == node && link.to != HARNESS);
        to_peers.filter_map(|(_, rules)| rules.last_sent).max()
    }

    /// Decides the fate of a packet by the link's rules, and then by the faults on responses.
    /// Returns `None` if there is no such link.
    fn decide(
        &mut self,
        link: Link,
        packet: &mut [u8],
        rng: &mut ChaCha8Rng,
    ) -> Option<PacketFate> {
        let rules = self.links.get_mut(&link)?;
        self.answers.observe(link, packet);
        // `times` is the number of copies to deliver, and `due` the end of their delay.
        let (times, due) = match rules.decide(packet, rng) {
            PacketFate::Passes(times, due) if !is_probe(packet) => (times, due),
            other => return Some(other),
        };

        Some(match self.answers.decide(link, packet, rng) {
            // TCP would retransmit a dropped response, so only a reset of its connection loses it.
            Some(AnswerFate::Lost) => rules.reset(packet),
            Some(AnswerFate::Late(until)) => PacketFate::Passes(times, due.max(Some(until))),
            None => PacketFate::Passes(times, due),
        })
    }

    fn note_client_packet(&mut self) {
        let (times, now) = (&mut self.client_times, Instant::now());
        let is_new = times.last().is_none_or(|at| now - *at >= CLIENT_TIMES_STEP);
        if is_new && times.len() < CLIENT_TIMES_MAX {
            times.push(now);
        }
    }
}

/// The delayed packets of all links.
struct DelayQueue {
    /// The source of all random choices about packets, also about those that are not delayed.
    rng: ChaCha8Rng,
    waiting: BinaryHeap<DelayedPacket>,
    /// The serial number of the latest delayed packet.
    last_serial: u64,
}

/// A delayed packet: the time at which it is due, its serial number, its link and its bytes. The
/// serial number keeps packets with equal times in order.
type DelayedPacket = Reverse<(Instant, u64, Link, Vec<u8>)>;

impl SwitchFabric {
    pub fn new(ports: BTreeMap<Node, Port>) -> SwitchFabric {
        let nodes: Vec<Node> = ports.keys().copied().collect();
        let owners = ports
            .iter()
            .map(|(node, port)| (port.address, *node))
            .collect();
        let links = Link::among(&nodes).map(|link| (link, LinkRules::default()));
        let state = FabricState {
            links: links.collect(),
            answers: AnswerFaults::default(),
            probes: BTreeMap::new(),
            client_times: Vec::new(),
            separated: BTreeSet::new(),
        };
        SwitchFabric {
            ports,
            queue: Mutex::new(DelayQueue {
                rng: ChaCha8Rng::seed_from_u64(0),
                waiting: BinaryHeap::new(),
                last_serial: 0,
            }),
            state: Mutex::new(state),
            power: Mutex::default(),
            owners: RwLock::new(owners),
            localhost_ports: RwLock::default(),
        }
    }

    /// Reads or changes the rules of a link. After this call returns, no packet follows the old
    /// rules.
    pub fn with_rules<T>(
        &self,
        link: Link,
        then: impl FnOnce(&mut LinkRules) -> T,
    ) -> Result<T, LinkError> {
        let mut state = self.lock();
        let rules = state.links.get_mut(&link);
        let rules = rules.ok_or(LinkError::NoSuchLink { link })?;
        let done = then(rules);
        self.deliver_stopped(link.to, rules);
        Ok(done)
    }

    /// Cuts or restores the power of a node. Once it is back, the node's kernel gets a reset for
    /// each connection from before the loss, because a rebooted host would not remember them.
    pub fn set_power(&self, node: Node, is_on: bool) {
        let resets = self.power.lock().set(node, is_on);
        resets.iter().for_each(|reset| self.write(node, reset));
    }

    pub fn heal_all(&self) {
        self.lock().answers.heal_all();
        for (link, rules) in &mut self.lock().links {
            rules.heal();
            self.deliver_stopped(link.to, rules);
        }
        for node in self.ports.keys() {
            self.set_power(*node, true);
            self.pass_segments(*node);
        }
    }

    /// Forwards packets until the other end of `shutdown` is closed.
    pub fn forward(&self, shutdown: &UnixStream) {
        let mut buffer = vec![0; HEADER + 65_536];
        let mut reassembly = Reassembly::default();
        let readable = |file| PollFd::new(file, PollFlags::POLLIN);
        let ports = self.ports.values().map(|port| readable(port.data.as_fd()));
        // One entry for each port, and a last one for `shutdown`.
        let mut polled: Vec<PollFd<'_>> = ports.chain([readable(shutdown.as_fd())]).collect();

        loop {
            let next_due = self
                .queue
                .lock()
                .waiting
                .peek()
                .map(|Reverse((due, ..))| *due);
            // Sleep until a port has a packet, or the next delayed packet is due.
            let pause = next_due.map(|due| due.saturating_duration_since(Instant::now()).into());
            // Interrupted or not, check every port.
            let _ = ppoll(&mut polled, pause, None);

            let mut queue = self.queue.lock();
            self.deliver_due(&mut queue);
            let is_ready = |polled: &PollFd<'_>| polled.any() == Some(true);
            if polled.last().is_some_and(is_ready) {
                return;
            }
            for ((from, port), polled) in self.ports.iter().zip(&polled) {
                let burst = if is_ready(polled) { BURST } else { 0 };
                for _ in 0..burst {
                    let Some(size) = port.read(&mut buffer) else {
                        break;
                    };
                    self.receive(*from, &mut buffer[..size], &mut reassembly, &mut queue);
                }
            }
        }
    }

    /// Routes a whole packet, or the datagram that a fragment completes.
    fn receive(
        &self,
        from: Node,
        packet: &mut [u8],
        reassembly: &mut Reassembly,
        queue: &mut DelayQueue,
    ) {
        let Some(fragment) = Fragment::parse(packet) else {
            return self.route(from, packet, queue);
        };
        if let Some(mut datagram) = reassembly.add(from, &fragment, Instant::now()) {
            self.route(from, &mut datagram, queue);
        }
    }

    fn route(&self, from: Node, packet: &mut [u8], queue: &mut DelayQueue) {
        if packet::is_for_all(packet) {
            // Each link decides on its own copy. The sender's kernel delivers the sender's copy.
            for &to in self.ports.keys().filter(|to| **to != from) {
                self.apply_faults(Link { from, to }, &mut packet.to_vec(), queue);
            }
        } else if let Some(to) = self.find_receiver(packet) {
            self.apply_faults(Link { from, to }, packet, queue);
        } else if let Some(reset) = TcpSegment::parse(packet).and_then(|tcp| tcp.reset(packet)) {
            // The address has no owner. Reset the connection, so that the sender need not wait for
            // a timeout to learn that.
            self.write(from, &reset);
        }
    }

    pub fn find_receiver(&self, packet: &[u8]) -> Option<Node> {
        let address = packet::destination_address(packet)?;
        if address.is_loopback() {
            return self.find_localhost_receiver(packet);
        }
        self.owners.read().get(&address).copied()
    }

    /// Returns the node that owns the port of 127.0.0.1 to which a packet is sent.
    fn find_localhost_receiver(&self, packet: &[u8]) -> Option<Node> {
        let source = packet::source_address(packet)?;
        let port = packet::destination_port(packet)?;
        // The address of a node ends in its number, as in 10.77.0.N.
        let [network @ .., owner] = self.localhost_ports.read().get(&port)?.octets();
        // A request may be left over from the previous run. Its destination does not show that,
        // because the ports of 127.0.0.1 are the same in every run. But its source is in another
        // network.
        if !source.is_loopback() && !source.octets().starts_with(&network) {
            return None;
        }
        Some(owner)
    }

    /// Applies the power state and the rules of a link to one packet, and delivers, delays or drops
    /// it.
    fn apply_faults(&self, link: Link, packet: &mut [u8], queue: &mut DelayQueue) {
        let Link { from, to } = link;
        // The sender has no power, or the connection is older than its power loss. Drop the packet,
        // and reset that connection at the sender once its power is back.
        if !self.power.lock().may_send(link, packet) && !is_probe(packet) {
            let resets = self.power.lock().take_due_resets(from);
            resets.iter().for_each(|reset| self.write(from, reset));
            return;
        }

        let mut state = self.lock();
        if state.separated.contains(&link) && !is_probe(packet) {
            return;
        }
        // Count only the packets that a client has caused, and not the kernel's bare
        // acknowledgements.
        if from == HARNESS && packet::is_from_program(packet) {
            state.note_client_packet();
        }

        let Some(fate) = state.decide(link, packet, &mut queue.rng) else {
            return;
        };
        match fate {
            PacketFate::Passes(times, None) => {
                drop(state);
                // A hold may have ended just now, and its packets must not be overtaken.
                self.deliver_due(queue);
                (0..times).for_each(|_| self.write(to, packet));
                return;
            }
            PacketFate::Passes(times, Some(due)) => {
                for _ in 0..times {
                    queue.last_serial += 1;
                    let delayed = (due, queue.last_serial, link, packet.to_vec());
                    queue.waiting.push(Reverse(delayed));
                }
                return;
            }
            // A muted link strips the data, and passes only the acknowledgement.
            PacketFate::Replaced(ack) => self.write(to, &ack),
            PacketFate::Reset(for_sender, for_receiver) => {
                self.write(from, &for_sender);
                for_receiver.iter().for_each(|reset| self.write(to, reset));
            }
            PacketFate::Dropped => {}
        }
        // The packet did not pass. If it was a probe, record how the cut stopped it.
        if let Some(probe) = packet::datagram(packet, PROBE_PORT)
            && let Ok(number) = probe.try_into()
            && let Some(cut) = state.links[&link].cuts.strongest()
        {
            let ended = match cut {
                Cut::Reset => Probe::Reset,
                _ => Probe::Held,
            };
            state.probes.insert(u64::from_be_bytes(number), ended);
        }
    }

    /// Delivers the packets whose delay is over, unless their link was cut in the meantime. A cut
    /// that resets connections then drops the packet, and any other cut may keep it for the heal.
    fn deliver_due(&self, queue: &mut DelayQueue) {
        let is_due = |Reverse((due, ..)): &DelayedPacket| *due <= Instant::now();
        while let Some(next) = queue.waiting.peek_mut()
            && is_due(&next)
        {
            let Reverse((_, _, link, packet)) = PeekMut::pop(next);
            let _ = self.with_rules(link, |rules| match rules.cuts.strongest() {
                None => self.write(link.to, &packet),
                Some(Cut::Reset) => {}
                Some(_) => rules.stop(&packet),
            });
        }
    }

    /// Like [`SwitchFabric::deliver_backlog`], but does nothing if all packets are due soon.
    pub fn release_backlog(&self, link: Link) {
        let soon = Instant::now() + BACKLOG_AT_HEAL_MAX;
        let is_late = |Reverse((due, _, on, _)): &DelayedPacket| *on == link && *due > soon;
        let has_late_packet = self.queue.lock().waiting.iter().any(is_late);
        if has_late_packet {
            self.deliver_backlog(link, &mut self.queue.lock());
        }
    }

    /// Ends `held-links` on a link, and delivers its held packets before any new one can pass.
    pub fn end_holds(&self, link: Link) -> Result<(), LinkError> {
        let mut queue = self.queue.lock();
        self.with_rules(link, |rules| rules.treat(FaultKind::HELD_LINKS, None))?;
        self.deliver_backlog(link, &mut queue);
        Ok(())
    }

    /// Delivers the delayed packets of a link now, and in their order.
    fn deliver_backlog(&self, link: Link, queue: &mut DelayQueue) {
        let now = Instant::now();

        let mut packets = std::mem::take(&mut queue.waiting).into_vec();
        for Reverse((due, _, on, _)) in &mut packets {
            if *on == link {
                *due = now;
            }
        }
        queue.waiting = packets.into();

        let _ = self.with_rules(link, |rules| rules.netem.forget_backlog());
        self.deliver_due(queue);
    }

    /// Turns TCP segmentation offload for a node on or off, as its faults need. With offload, its
    /// kernel passes up to 64 KiB as one packet. A fault such as `loss` would then hit that whole
    /// segment, and not the small packets of a real network.
    pub fn pass_segments(&self, from: Node) {
        let Some(port) = self.ports.get(&from) else {
            return;
        };
        let state = self.lock();
        let mut own = state.links.iter().filter(|(link, _)| link.from == from);
        let needs_packets = own.any(|(_, rules)| rules.needs_packets());
        if let Err(error) = port.set_segmentation_offload(!needs_packets) {
            tracing::warn!(%error, "packets of n{from} are picked by segments of up to 64 KiB");
        }
    }

    pub fn address_of(&self, node: Node) -> Option<Ipv4Addr> {
        self.ports.get(&node).map(|port| port.address)
    }

    /// Gives a node an address, unless that is its first address, and gives all other nodes a route
    /// to it.
    pub fn add_address(&self, node: Node, address: Ipv4Addr) -> std::io::Result<()> {
        for (owner, port) in &self.ports {
            let (is_own_port, has_address) = (*owner == node, port.address == address);
            match (is_own_port, has_address) {
                (true, true) => {}
                (true, false) => port.add_address(address)?,
                (false, true) => return Err(std::io::ErrorKind::AddrInUse.into()),
                (false, false) => port.add_route_to(address)?,
            }
        }
        self.owners.write().insert(address, node);
        Ok(())
    }

    pub fn add_localhost_port(&self, owner: Ipv4Addr, port: u16) {
        self.localhost_ports.write().insert(port, owner);
    }

    /// Hands a packet to a node, past all rules. A node without power gets only probes.
    pub fn write(&self, to: Node, packet: &[u8]) {
        if self.power.lock().is_off(to) && !is_probe(packet) {
            return;
        }
        let Some(port) = self.ports.get(&to) else {
            return;
        };
        match fragments::split(packet) {
            Some(fragments) => fragments.iter().for_each(|fragment| port.write(fragment)),
            None => port.write(packet),
        }
    }

    /// Delivers the packets that a cut has stopped and kept, if the link is open again.
    fn deliver_stopped(&self, to: Node, rules: &mut LinkRules) {
        if rules.cuts.strongest().is_none() {
            rules.take_held().for_each(|packet| self.write(to, &packet));
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, FabricState> {
        self.state.lock()
    }
}

/// Returns whether a packet is a probe. Probes test the cuts of a link, so nothing else stops them.
fn is_probe(packet: &[u8]) -> bool {
    packet::datagram(packet, PROBE_PORT).is_some()
}
