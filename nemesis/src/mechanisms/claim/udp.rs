//! Claims ports and loopback addresses on systems other than Linux, so that no other process of
//! Tribunal uses them. A claim is a UDP port, because no link between nodes uses UDP.

use std::net::{Ipv4Addr, UdpSocket};

pub(crate) type Claim = UdpSocket;

/// The UDP port that is bound to claim the addresses of a cluster.
const OF_CLUSTER: u16 = 9_999;

pub(crate) fn port(port: u16) -> Option<Claim> {
    UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok()
}

/// Claims the addresses of a cluster. Returns `None` if they are taken, or the host does not have
/// them.
pub(crate) fn cluster(cluster: u8) -> Option<Claim> {
    UdpSocket::bind((Ipv4Addr::new(127, cluster, 0, 1), OF_CLUSTER)).ok()
}
