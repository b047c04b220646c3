//! The network of virtual time, in which the caller delivers every message itself.
//!
//! A kernel retransmits in real time, so it must never wait for an acknowledgement. This network
//! therefore is the other end of every TCP connection: it acknowledges all data at once, and holds
//! it. Programs still see each other's addresses and ports.
//!
//! A *stream* is one direction of a connection, or a single datagram. It holds *chunks*, each of
//! which is the data of one send, as far as TCP's push flag shows that. No message format is
//! needed. Connections are opened at once, whatever is held.
//!
//! | module | holds |
//! |---|---|
//! | `connection` | the two streams of a connection, and TCP towards the kernel at each end |
//! | `courier` | the thread that delivers everything while nobody else decides |

mod connection;
mod courier;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use self::connection::{Connection, Outbox, Side};
pub use self::courier::Courier;
use super::device::{self, HEADER};
use super::forward::SwitchFabric;
use super::fragments::Reassembly;
use super::packet::{self, ACK, Fragment, SYN, TcpHeader, TcpSegment};
use crate::mechanisms::links::Link;
use crate::mechanisms::virtual_time::{self, Pace};
use crate::vocabulary::Node;

/// The most datagrams that one link holds. Beyond that the oldest is lost, as in a full router.
const DATAGRAMS_MAX: usize = 64;

/// The number of packets that a device holds until the network reads them. A thread may send for a
/// whole turn before that. Linux allows 32,767.
const DEVICE_QUEUE: u32 = 30_000;

/// The fewest bytes that can fill the buffer of a socket, whose thread then waits for their
/// acknowledgement.
const FULL_BUFFER: usize = 4096;

/// The settings of TCP that would otherwise let real time decide how data is split (`man 7 tcp`,
/// and ip-sysctl.rst of Linux).
const TCP_SETTINGS: [(&str, &str); 7] = [
    ("tcp_congestion_control", "reno"),
    ("tcp_slow_start_after_idle", "0"),
    ("tcp_no_metrics_save", "1"),
    ("tcp_autocorking", "0"),
    ("tcp_early_retrans", "0"),
    ("tcp_rto_min_us", "60000000"),
    // A closed connection would keep its port for a real minute.
    ("tcp_max_tw_buckets", "0"),
];

/// The name of a stream. Names sort by the age of their connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId(u64, Side);

/// The sending of a chunk.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    /// The chunk's position among all chunks of the network, from 1.
    pub number: u64,
    /// The time of the sending.
    pub at: Instant,
}

/// A stream that has something to deliver.
#[derive(Clone, Copy, Debug)]
pub struct HeldStream {
    /// The stream's name.
    pub id: StreamId,
    /// The sender and the receiver. Clients are [`HARNESS`](super::HARNESS).
    pub link: Link,
    /// The number of bytes in the first chunk. `None` if the connection's end or reset is next.
    pub bytes: Option<usize>,
    /// The sending of the first chunk.
    pub sent: Sent,
    /// True if the sender has closed its end, or has lost it.
    pub is_orphan: bool,
}

/// The events of one [`StreamNetwork::await_rest`].
#[derive(Clone, Copy, Debug)]
pub struct Rest {
    /// True if a node has reached its [`Stall`](virtual_time::Stall).
    pub has_stalled: bool,
    /// True if the network has answered packets in a way that may have woken threads, such as one
    /// that opens a connection.
    pub has_answered: bool,
}

struct Datagram {
    link: Link,
    packet: Vec<u8>,
    sent: Sent,
    is_orphan: bool,
}

/// The end of a connection, as its packets name it: its node, its address, and that of its peer.
type SocketName = (Node, SocketAddrV4, SocketAddrV4);

/// All connections and datagrams between the nodes and the clients of one cluster.
pub struct StreamNetwork {
    fabric: Arc<SwitchFabric>,
    connections: BTreeMap<u64, Connection>,
    sockets: BTreeMap<SocketName, StreamId>,
    datagrams: BTreeMap<u64, Datagram>,
    /// The streams that hold something.
    held: BTreeSet<StreamId>,
    /// The number of connections and datagrams so far.
    serial: u64,
    reassembly: Reassembly,
    buffer: Vec<u8>,
    outbox: Outbox,
}

/// Prepares the calling thread's network namespace, whose device has this address.
pub(super) fn tune_namespace(own: Ipv4Addr) -> io::Result<()> {
    for (network, bits) in [
        (Ipv4Addr::new(127, 0, 0, 0), 8),
        (Ipv4Addr::LOCALHOST, 32),
        (own, 32),
    ] {
        acknowledge_at_once(network, bits)?;
    }
    for (name, value) in TCP_SETTINGS {
        // Older kernels lack some, and containers forbid all. Seeds then repeat less surely.
        let _ = fs::write(format!("/proc/sys/net/ipv4/{name}"), value);
    }
    let length = DEVICE_QUEUE.to_ne_bytes();
    device::change(&device::attribute(libc::IFLA_TXQLEN, &length))
}

/// Turns off delayed acknowledgements on a local route (`quickack` in `man 8 ip-route`). Such
/// connections stay within the kernel, where Nagle's algorithm would wait for a real timer.
fn acknowledge_at_once(network: Ipv4Addr, bits: u8) -> io::Result<()> {
    // From linux/rtnetlink.h; missing in libc.
    const RTAX_QUICKACK: u16 = 15;
    const LOOPBACK_INDEX: u32 = 1;
    // A `struct rtmsg`.
    let header = [
        [libc::AF_INET as u8, bits, 0, 0],
        [
            libc::RT_TABLE_LOCAL,
            libc::RTPROT_KERNEL,
            libc::RT_SCOPE_HOST,
            libc::RTN_LOCAL,
        ],
        [0; 4],
    ];
    let metrics = device::attribute(RTAX_QUICKACK, &1_u32.to_ne_bytes());
    let route = [
        header.concat(),
        device::attribute(libc::RTA_DST, &network.octets()),
        device::attribute(libc::RTA_OIF, &LOOPBACK_INDEX.to_ne_bytes()),
        device::attribute(libc::RTA_METRICS, &metrics),
    ];
    device::send_netlink(libc::RTM_NEWROUTE, libc::NLM_F_REPLACE, &route.concat())
}

impl StreamNetwork {
    pub(super) fn new(fabric: Arc<SwitchFabric>) -> StreamNetwork {
        StreamNetwork {
            fabric,
            connections: BTreeMap::new(),
            sockets: BTreeMap::new(),
            datagrams: BTreeMap::new(),
            held: BTreeSet::new(),
            serial: 0,
            reassembly: Reassembly::default(),
            buffer: vec![0; HEADER + 65_536],
            outbox: Outbox::default(),
        }
    }

    /// Returns the streams that hold something, the oldest connection first.
    pub fn held(&self) -> impl Iterator<Item = HeldStream> {
        self.held.iter().filter_map(|id| self.describe(*id))
    }

    /// Returns `None` if the stream holds nothing.
    pub fn describe(&self, id: StreamId) -> Option<HeldStream> {
        if let Some(connection) = self.connections.get(&id.0) {
            return connection.describe(id);
        }
        let datagram = self.datagrams.get(&id.0)?;
        Some(HeldStream {
            id,
            link: datagram.link,
            bytes: Some(datagram.packet.len() - HEADER),
            sent: datagram.sent,
            is_orphan: datagram.is_orphan,
        })
    }

    /// Returns the number of chunks and datagrams that have been sent so far.
    pub fn count_sent(&self) -> u64 {
        self.outbox.chunks
    }

    /// Returns the senders of the streams that hold a chunk with a higher number than `sent`.
    pub fn senders_since(&self, sent: u64) -> impl Iterator<Item = Node> {
        let is_newer = move |stream: &HeldStream| {
            let connection = self.connections.get(&stream.id.0);
            let last = connection.and_then(|it| it.last_sent(stream.id.1));
            last.unwrap_or(stream.sent).number > sent
        };
        self.held().filter(is_newer).map(|stream| stream.link.from)
    }

    /// Hands the first chunk of a stream to the kernel of its receiver.
    pub fn deliver(&mut self, id: StreamId) {
        match self.datagrams.remove(&id.0) {
            Some(datagram) => self
                .outbox
                .packets
                .push((datagram.link.to, datagram.packet)),
            None => self.change(id.0, |connection, outbox| connection.deliver(id.1, outbox)),
        }
        self.flush(id.0);
    }

    /// Resets the connection of a stream at both ends, and loses all that it holds.
    pub fn reset(&mut self, id: StreamId) {
        self.datagrams.remove(&id.0);
        self.change(id.0, Connection::reset);
        self.flush(id.0);
    }

    /// Resets the connection of a stream only at its sender. The chunks can still arrive.
    pub fn sever(&mut self, id: StreamId) {
        if let Some(datagram) = self.datagrams.get_mut(&id.0) {
            datagram.is_orphan = true;
        }
        self.change(id.0, |connection, outbox| connection.sever(id.1, outbox));
        self.flush(id.0);
    }

    /// Sends again whatever a kernel has not acknowledged. It drops a packet only if a program is
    /// far behind, as with a full backlog of connections, so a rare call is enough.
    pub fn retransmit(&mut self) {
        for connection in self.connections.values_mut() {
            connection.retransmit(&mut self.outbox);
        }
        self.write_packets();
    }

    /// Lets all threads run, and takes what they send. If that is nothing, lets time pass until
    /// something is sent or `also` is readable, but at most for `time`.
    pub fn await_rest(
        &mut self,
        time: Duration,
        pace: Pace,
        also: BorrowedFd<'_>,
    ) -> io::Result<Rest> {
        let fabric = Arc::clone(&self.fabric);
        let devices = fabric.ports.values().map(|port| port.data.as_fd());
        let descriptors = devices.chain([also]);
        let mut descriptors =
            Vec::from_iter(descriptors.map(|it| PollFd::new(it, PollFlags::POLLIN)));

        let has_stalled = virtual_time::await_rest(&descriptors, time, pace)?;
        let has_answered = self.collect(&fabric, &mut descriptors[..fabric.ports.len()])?;
        Ok(Rest {
            has_stalled,
            has_answered,
        })
    }

    /// Answers packets until the kernels have no more. Returns whether that may have woken threads.
    fn collect(&mut self, fabric: &SwitchFabric, devices: &mut [PollFd<'_>]) -> io::Result<bool> {
        let mut buffer = std::mem::take(&mut self.buffer);
        let (waking_before, mut bytes) = (self.outbox.waking, 0);
        while poll(devices, PollTimeout::ZERO)? > 0 {
            let ports = fabric.ports.iter().zip(&*devices);
            for ((node, port), _) in ports.filter(|(_, device)| device.any() == Some(true)) {
                while let Some(size) = port.read(&mut buffer) {
                    self.receive(*node, &buffer[..size]);
                    bytes += size;
                }
            }
            // Responses must wait for the next round. A device that has a delayed acknowledgement,
            // which depends on real time, would otherwise get ahead of the others.
            self.write_packets();
        }
        self.buffer = buffer;
        Ok(self.outbox.waking > waking_before || bytes >= FULL_BUFFER)
    }

    fn receive(&mut self, from: Node, packet: &[u8]) {
        if let Some(fragment) = Fragment::parse(packet) {
            if let Some(whole) = self.reassembly.add(from, &fragment, Instant::now()) {
                self.receive(from, &whole);
            }
        } else if let Some(segment) = TcpSegment::parse(packet)
            && packet::destination_address(packet).is_some()
        {
            self.receive_segment(from, segment, packet);
        } else if packet::is_for_all(packet) {
            let others = self.fabric.ports.keys().filter(|to| **to != from);
            for to in Vec::from_iter(others.copied()) {
                self.hold_datagram(Link { from, to }, packet);
            }
        } else if let Some(to) = self.fabric.find_receiver(packet) {
            self.hold_datagram(Link { from, to }, packet);
        }
    }

    fn hold_datagram(&mut self, link: Link, packet: &[u8]) {
        let mut on_link = self.datagrams.iter().filter(|(_, it)| it.link == link);
        if let Some((&oldest, _)) = on_link.nth_back(DATAGRAMS_MAX - 1) {
            self.datagrams.remove(&oldest);
            self.update_lists(oldest);
        }

        let datagram = Datagram {
            link,
            packet: packet.to_vec(),
            sent: self.outbox.stamp(),
            is_orphan: false,
        };
        self.serial += 1;
        self.datagrams.insert(self.serial, datagram);
        self.held.insert(StreamId(self.serial, Side::Caller));
    }

    fn receive_segment(&mut self, from: Node, segment: TcpSegment, packet: &[u8]) {
        let header = segment.header(packet);
        let known = self.sockets.get(&(from, header.source, header.destination));
        let is_call = header.has(SYN) && !header.has(ACK);

        match (known.copied(), self.fabric.find_receiver(packet)) {
            (Some(id), _) if !is_call || self.connections[&id.0].was_opened_by(&header) => {
                let data = segment.data(packet);
                self.change(id.0, |connection, outbox| {
                    connection.receive(id.1, &header, data, outbox);
                });
                self.update_lists(id.0);
            }
            (known, Some(to)) if is_call => {
                // The caller uses the port of a connection that it has forgotten.
                if let Some(id) = known {
                    self.change(id.0, |connection, outbox| {
                        connection.abort(id.1.other(), outbox)
                    });
                    self.forget(id.0);
                }
                self.open(Link { from, to }, &header);
            }
            _ => {
                let reset = segment.reset(packet).map(|reset| (from, reset));
                self.outbox.packets.extend(reset);
                self.outbox.waking += 1;
            }
        }
    }

    fn open(&mut self, link: Link, call: &TcpHeader) {
        self.serial += 1;
        let connection = Connection::open(link, call, &mut self.outbox);
        for side in Side::BOTH {
            let id = StreamId(self.serial, side);
            self.sockets.insert(connection.socket_name(side), id);
        }
        self.connections.insert(self.serial, connection);
    }

    fn change(&mut self, serial: u64, change: impl FnOnce(&mut Connection, &mut Outbox)) {
        if let Some(connection) = self.connections.get_mut(&serial) {
            change(connection, &mut self.outbox);
        }
    }

    /// Finishes a change to a connection or a datagram, and sends the packets that it has caused.
    fn flush(&mut self, serial: u64) {
        self.update_lists(serial);
        self.write_packets();
    }

    fn update_lists(&mut self, serial: u64) {
        for side in Side::BOTH {
            let id = StreamId(serial, side);
            let is_held = self
                .connections
                .get(&serial)
                .is_some_and(|it| it.holds(side))
                || side == Side::Caller && self.datagrams.contains_key(&serial);
            if is_held {
                self.held.insert(id);
            } else {
                self.held.remove(&id);
            }
        }
        if self
            .connections
            .get(&serial)
            .is_some_and(Connection::is_over)
        {
            self.forget(serial);
        }
    }

    fn forget(&mut self, serial: u64) {
        let Some(connection) = self.connections.remove(&serial) else {
            return;
        };
        for side in Side::BOTH {
            self.sockets.remove(&connection.socket_name(side));
            self.held.remove(&StreamId(serial, side));
        }
    }

    fn write_packets(&mut self) {
        for (node, packet) in self.outbox.packets.drain(..) {
            self.fabric.write(node, &packet);
        }
    }
}
