//! Finds the addresses at which processes listen, from the tables in `/proc/PID/net`
//! (`man 5 proc_pid_net`).

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;

use super::inspect::ProcessTree;

/// The states of a listening TCP socket and of an unconnected UDP socket in the kernel's tables.
const LISTEN: &str = "0A";
const UNCONNECTED: &str = "07";

/// The folder with the tables of the calling thread's network.
const OWN_TABLES: &str = "/proc/thread-self/net";

/// A row of a table.
struct Socket {
    address: SocketAddr,
    state: String,
    inode: u64,
}

/// Finds sockets on this thread's network that other hosts can reach.
#[derive(Debug, Default)]
pub struct ExposureScan {
    /// The inodes of the exposed sockets at the last scan. Finding the owner of a socket takes a
    /// search of all processes, so that is done only for new ones.
    known: BTreeSet<u64>,
}

impl ExposureScan {
    /// Returns an exposed address of one of these trees, with the tree's position.
    pub(super) fn find(&mut self, trees: &[&ProcessTree]) -> Option<(usize, SocketAddr)> {
        let mut sockets = tcp_listeners(OWN_TABLES);
        sockets.extend(udp_servers());
        sockets.retain(|socket| !socket.address.ip().is_loopback());

        let inodes = sockets.iter().map(|socket| socket.inode).collect();
        let known = std::mem::replace(&mut self.known, inodes);
        sockets.retain(|socket| !known.contains(&socket.inode));
        if sockets.is_empty() {
            return None;
        }

        trees.iter().enumerate().find_map(|(position, tree)| {
            let open = open_sockets(&tree.pids());
            let socket = sockets.iter().find(|it| open.contains(&it.inode))?;
            Some((position, socket.address))
        })
    }
}

/// Returns the TCP addresses at which these processes listen. The processes must share a network
/// namespace.
pub(super) fn of(processes: &[u32]) -> Vec<SocketAddr> {
    let mut folders = processes.iter().map(|pid| format!("/proc/{pid}/net"));
    let Some(tables) = folders.find(|folder| fs::read_dir(folder).is_ok()) else {
        return Vec::new();
    };

    // The tables list the whole namespace.
    let open = open_sockets(processes);
    let mut sockets = tcp_listeners(&tables);
    sockets.retain(|socket| open.contains(&socket.inode));

    let addresses = BTreeSet::from_iter(sockets.iter().map(|socket| socket.address));
    addresses.into_iter().collect()
}

/// Returns the inodes of the sockets that these processes have open.
fn open_sockets(processes: &[u32]) -> BTreeSet<u64> {
    let folders = processes
        .iter()
        .flat_map(|pid| fs::read_dir(format!("/proc/{pid}/fd")));
    let inodes = folders.flatten().flatten().filter_map(|descriptor| {
        let target = fs::read_link(descriptor.path()).ok()?;
        let inode = target.to_str()?.strip_prefix("socket:[")?;
        inode.strip_suffix(']')?.parse().ok()
    });
    inodes.collect()
}

fn tcp_listeners(tables: &str) -> Vec<Socket> {
    // Listeners come first, and thousands of connections may follow (the kernel's
    // `networking/proc_net_tcp`).
    let listeners = ["tcp", "tcp6"]
        .map(|table| read_table(tables, table).take_while(|socket| socket.state == LISTEN));
    listeners.into_iter().flatten().collect()
}

/// Returns the UDP sockets that wait at a port of their own choice. The kernel binds the socket of
/// a client to all addresses too, but at a port of its own range.
fn udp_servers() -> Vec<Socket> {
    let tables = ["udp", "udp6"].map(|table| read_table(OWN_TABLES, table));
    let mut sockets = Vec::from_iter(tables.into_iter().flatten());

    let client_ports = client_ports();
    sockets.retain(|socket| {
        let port = socket.address.port();
        socket.state == UNCONNECTED && !client_ports.as_ref().is_some_and(|it| it.contains(&port))
    });
    sockets
}

fn client_ports() -> Option<RangeInclusive<u16>> {
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").ok()?;
    let (first, last) = text.trim().split_once('\t')?;
    Some(first.parse().ok()?..=last.parse().ok()?)
}

/// Reads a table lazily. A host without IPv6 lacks some tables, which then count as empty.
fn read_table(tables: &str, table: &str) -> impl Iterator<Item = Socket> + use<> {
    let file = File::open(format!("{tables}/{table}")).into_iter();
    let rows = file.flat_map(|file| BufReader::new(file).lines().map_while(Result::ok));
    rows.filter_map(|row| parse_row(&row))
}

fn parse_row(row: &str) -> Option<Socket> {
    let columns = Vec::from_iter(row.split_whitespace());
    let [_, address, _, state, _, _, _, _, _, inode, ..] = columns[..] else {
        return None;
    };
    Some(Socket {
        address: parse_address(address)?,
        state: state.to_owned(),
        inode: inode.parse().ok()?,
    })
}

/// Parses an address from a table. The kernel prints it as words of four bytes, each in the byte
/// order of the host.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (words, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..words.len()).step_by(8) {
        let word = u32::from_str_radix(words.get(start..start + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }

    let address = match bytes[..] {
        [a, b, c, d] => IpAddr::from([a, b, c, d]),
        _ => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some((address.to_canonical(), u16::from_str_radix(port, 16).ok()?).into())
}
