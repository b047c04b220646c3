//! Free ports that stay reserved for a node, even across its restarts.
//!
//! A port that was bound and released can be taken a moment later, usually by an outgoing
//! connection. These ports are outside the kernel's range for outgoing connections, and stay
//! claimed until the lease is dropped.

use std::fs;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use crate::mechanisms::claim::{self, Claim};

const PORT_MIN: u16 = 10_000;
/// The kernel's default range for outgoing connections.
const EPHEMERAL_DEFAULT: (u16, u16) = match cfg!(target_os = "linux") {
    true => (32_768, 60_999),
    // macOS follows IANA.
    false => (49_152, 65_535),
};

/// A loopback port that no other lease has. It is released when this is dropped.
#[derive(Debug)]
pub struct PortLease {
    port: u16,
    _claim: Claim,
}

impl PortLease {
    /// Returns the address to listen on.
    pub fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port).into()
    }
}

/// Leases `count` free loopback ports.
pub fn lease(count: usize) -> io::Result<Vec<PortLease>> {
    let (low, high) = ephemeral_range();
    let stable = |port: &u16| !(low..=high).contains(port);
    let mut ports: Vec<u16> = (PORT_MIN..=u16::MAX).filter(stable).collect();
    if ports.len() < 4 * count {
        // The kernel may use nearly all ports. A port that it can take away is better than none.
        ports = (1_024..=u16::MAX).collect();
    }
    // Processes start at different ports, so they rarely compete for the same ones.
    let begin = RandomState::new().build_hasher().finish() as usize % ports.len();
    ports.rotate_left(begin);
    let leases = ports.into_iter().filter_map(try_lease).take(count);
    let leases: Vec<PortLease> = leases.collect();
    if leases.len() < count {
        let why = format!("there are not {count} free loopback ports");
        return Err(io::Error::new(io::ErrorKind::AddrInUse, why));
    }
    Ok(leases)
}

fn try_lease(port: u16) -> Option<PortLease> {
    // The claim keeps other leases from taking the port, also those of other Tribunal processes.
    let _claim = claim::port(port)?;
    // Test the port without listening. A process that another thread starts has a copy of the
    // socket until it runs its program. A listening copy would keep the port from the node, while
    // `SO_REUSEADDR` lets the node bind a port that is only bound.
    let socket = tokio::net::TcpSocket::new_v4().ok()?;
    socket.set_reuseaddr(true).ok()?;
    socket.bind((Ipv4Addr::LOCALHOST, port).into()).ok()?;
    Some(PortLease { port, _claim })
}

fn ephemeral_range() -> (u16, u16) {
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let mut bounds = text.split_ascii_whitespace().map(str::parse);
    match (bounds.next(), bounds.next()) {
        (Some(Ok(low)), Some(Ok(high))) => (low, high),
        _ => EPHEMERAL_DEFAULT,
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn leased_ports_are_distinct_free_and_leased_once() {
        let leases = lease(50).unwrap();
        let mut ports: Vec<u16> = leases.iter().map(|lease| lease.port).collect();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 50);
        for lease in &leases {
            assert!(try_lease(lease.port).is_none());
            TcpListener::bind(lease.address()).unwrap();
        }
    }
}
