//! Finds the TCP addresses at which processes listen, from `/proc/PID/net/tcp`
//! (`man 5 proc_pid_net`).

use std::collections::BTreeSet;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

/// The state of a listening socket in the kernel's table.
const LISTEN: &str = "0A";

/// Returns the addresses at which these processes listen. The processes must share a network
/// namespace.
pub(super) fn of(processes: &[u32]) -> Vec<SocketAddr> {
    let folders = processes
        .iter()
        .flat_map(|pid| fs::read_dir(format!("/proc/{pid}/fd")));
    let open = folders
        .flatten()
        .flatten()
        .flat_map(|it| fs::read_link(it.path()));
    let open = BTreeSet::from_iter(open);

    let mut addresses = BTreeSet::new();
    for table in ["tcp", "tcp6"] {
        // The table lists the whole namespace, so read it once and keep only these processes'
        // sockets.
        let read = |pid| fs::read_to_string(format!("/proc/{pid}/net/{table}")).ok();
        for row in processes.iter().find_map(read).unwrap_or_default().lines() {
            let columns = Vec::from_iter(row.split_whitespace());
            if let [_, address, _, LISTEN, _, _, _, _, _, inode, ..] = columns[..]
                && open.contains(&PathBuf::from(format!("socket:[{inode}]")))
            {
                addresses.extend(parse_address(address));
            }
        }
    }
    addresses.into_iter().collect()
}

/// Parses an address from the table. The kernel prints it as words of four bytes, each in the byte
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
