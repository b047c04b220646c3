//! The TCP sockets in the network of a container (`man 5 proc_net`).

use std::fs;

// The states of a socket.
const ESTABLISHED: &str = "01";
const LISTENING: &str = "0A";

/// Returns the ports that other nodes can connect to, in the network namespace of `process`.
pub fn listening_ports(process: u32) -> Vec<u16> {
    ports_in_state(&read_tables(process), LISTENING).collect()
}

/// Returns whether the network namespace of `process` has an open connection to another node.
pub fn is_connected(process: u32) -> bool {
    ports_in_state(&read_tables(process), ESTABLISHED)
        .next()
        .is_some()
}

fn read_tables(process: u32) -> String {
    let tables =
        ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/{process}/net/{name}")));
    tables.into_iter().flatten().collect()
}

/// Returns the local ports of the sockets in `state`. Leaves out the loopback. The image of a
/// database may run its init scripts against a temporary server there, which other nodes cannot
/// reach.
fn ports_in_state(table: &str, state: &str) -> impl Iterator<Item = u16> {
    table.lines().filter_map(move |line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (address, port) = fields.get(1)?.split_once(':')?;
        let is_open = *fields.get(3)? == state && !is_loopback(address);
        u16::from_str_radix(port, 16).ok().filter(|_| is_open)
    })
}

/// Returns whether a hexadecimal address is a loopback address, by its last four bytes. The kernel
/// prints an address in words of four bytes, each in the processor's byte order.
fn is_loopback(address: &str) -> bool {
    let last = u32::from_str_radix(&address[address.len().saturating_sub(8)..], 16);
    matches!(last.map(u32::to_ne_bytes), Ok([127, ..] | [0, 0, 0, 1]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_listener_outside_the_loopback_counts() {
        let table = "  sl  local_address rem_address   st
            0: 0100007F:1538 00000000:0000 0A
            1: 00000000:0050 00000000:0000 0A
            2: 01004D0A:C350 02004D0A:0050 01
            3: 00000000000000000000000001000000:0051 00000000000000000000000000000000:0000 0A
            4: 00000000000000000000000000000000:0052 00000000000000000000000000000000:0000 0A";
        assert_eq!(Vec::from_iter(ports_in_state(table, LISTENING)), [80, 82]);
    }
}
