//! Claims on systems other than Linux: UDP ports, which no link between nodes uses.

use std::net::{Ipv4Addr, UdpSocket};

pub(crate) type Claim = UdpSocket;

const OF_CLUSTER: u16 = 9_999;

pub(crate) fn port(port: u16) -> Option<Claim> {
    UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok()
}

/// Claims the addresses of a cluster. `None` if the machine does not have them.
pub(crate) fn cluster(cluster: u8) -> Option<Claim> {
    UdpSocket::bind((Ipv4Addr::new(127, cluster, 0, 1), OF_CLUSTER)).ok()
}
