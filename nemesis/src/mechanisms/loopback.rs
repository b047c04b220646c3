//! Loopback addresses for a cluster whose nodes all use the same ports.
//!
//! All of 127.0.0.0/8 belongs to this host, and a cluster leases 127.C.0.0/16. Node `to` listens on
//! 127.C.0.to. The proxy through which node `from` reaches it listens on 127.C.from.to.
//!
//! On Linux, all these addresses work. On macOS, each must be added first. So there is only one
//! cluster, and [`lacking`] returns the command that adds its addresses.

use std::cell::Cell;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::mechanisms::claim::{self, Claim};
use crate::vocabulary::Node;

const CLUSTERS: u8 = if cfg!(target_os = "linux") { 254 } else { 1 };

thread_local! {
    /// The cluster that this thread leases if it is free.
    static PREFERRED: Cell<Option<u8>> = const { Cell::new(None) };
}

/// Makes this thread lease the cluster that `address` belongs to. Many stores save their addresses,
/// so a cluster that restarts from a copy of its disks needs the same ones. In a private network,
/// that cluster is always free.
#[cfg(target_os = "linux")]
pub(super) fn prefer_cluster_of(address: std::net::IpAddr) {
    if let std::net::IpAddr::V4(address) = address
        && let [127, cluster @ 1..=CLUSTERS, ..] = address.octets()
    {
        PREFERRED.set(Some(cluster));
    }
}

/// Addresses that no other cluster uses. They are released when this is dropped.
#[derive(Debug)]
pub struct Loopback {
    cluster: u8,
    _claim: Claim,
}

impl Loopback {
    /// Leases addresses.
    ///
    /// # Errors
    ///
    /// If other clusters use all addresses.
    pub fn lease() -> io::Result<Loopback> {
        // Each lease starts after the previous lease, so that no traffic of one run reaches the
        // next.
        static NEXT: LazyLock<AtomicU64> =
            LazyLock::new(|| AtomicU64::new(RandomState::new().build_hasher().finish() >> 1));
        let all = u64::from(CLUSTERS);
        let begin = NEXT.fetch_add(1, Ordering::Relaxed) % all;
        let clusters = (0..all).map(|step| 1 + ((begin + step) % all) as u8);
        let mut clusters = PREFERRED.get().into_iter().chain(clusters);
        let leased = clusters.find_map(|cluster| {
            let _claim = claim::cluster(cluster)?;
            Some(Loopback { cluster, _claim })
        });
        leased.ok_or_else(|| {
            let why = format!("{CLUSTERS} clusters use all addresses");
            io::Error::new(io::ErrorKind::AddrInUse, why)
        })
    }

    /// Returns the address of a node.
    pub fn of(&self, node: Node) -> Ipv4Addr {
        Ipv4Addr::new(127, self.cluster, 0, node)
    }

    /// Returns the address at which one node reaches another.
    pub fn between(&self, from: Node, to: Node) -> Ipv4Addr {
        Ipv4Addr::new(127, self.cluster, from, to)
    }
}

/// Returns the command that adds the addresses for a cluster with this number of nodes, or `None`
/// if this host has them.
pub fn lacking(nodes: u8) -> Option<String> {
    let mut all = (0..=nodes).flat_map(|from| (1..=nodes).map(move |to| (from, to)));
    let is_missing = |(from, to)| {
        let bound = TcpListener::bind((Ipv4Addr::new(127, 1, from, to), 0));
        bound.is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
    };
    all.any(is_missing).then(|| {
        format!(
            "for a in $(seq 0 {nodes}); do for b in $(seq {nodes}); do \
             sudo ifconfig lo0 alias 127.1.$a.$b; done; done"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(target_os = "linux")]
    #[test]
    fn clusters_share_no_address() {
        let (one, other) = (Loopback::lease().unwrap(), Loopback::lease().unwrap());
        assert_ne!(one.of(1), other.of(1));
        assert_ne!(one.of(2), one.between(1, 2));
        assert!(one.between(1, 2).is_loopback());
    }

    #[test]
    fn linux_has_every_address() {
        assert_eq!(lacking(3), None);
    }
}
