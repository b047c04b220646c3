//! Finds the TCP addresses at which processes listen, with `lsof`, which is part of macOS.

use std::net::SocketAddr;
use std::process::Command;

use super::inspect::ProcessTree;

/// Finds sockets that other hosts can reach.
#[derive(Debug, Default)]
pub struct ExposureScan {}

impl ExposureScan {
    /// Returns an exposed address of one of these trees, with the tree's position.
    pub(super) fn find(&mut self, trees: &[&ProcessTree]) -> Option<(usize, SocketAddr)> {
        trees.iter().enumerate().find_map(|(position, tree)| {
            let mut addresses = of(&tree.pids()).into_iter();
            Some((position, addresses.find(|it| !it.ip().is_loopback())?))
        })
    }
}

/// Returns the TCP addresses at which these processes listen.
pub(super) fn of(processes: &[u32]) -> Vec<SocketAddr> {
    if processes.is_empty() {
        return Vec::new();
    }

    let pids = Vec::from_iter(processes.iter().map(u32::to_string)).join(",");
    let mut lsof = Command::new("/usr/sbin/lsof");
    lsof.args(["-nP", "-Fn", "-a", "-iTCP", "-sTCP:LISTEN", "-p", &pids]);
    let printed = lsof.output().map(|it| it.stdout).unwrap_or_default();

    // Each address is a line such as `n127.0.0.1:7000` or `n*:7000`.
    let printed = String::from_utf8_lossy(&printed);
    let addresses = printed.lines().filter_map(|line| line.strip_prefix('n'));
    let addresses = addresses.filter_map(|text| text.replace('*', "0.0.0.0").parse().ok());
    addresses.collect()
}
