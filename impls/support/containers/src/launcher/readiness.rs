//! Decides whether a container serves, if it has no health check.

use std::fs;
use std::time::Duration;

use super::container::Container;
use crate::layout::Launch;
use crate::stack::Readiness;

/// The files in a node's scratch folder that tell later starts what the first one has shown.
const SERVED: &str = "served";
const WITHOUT_PORT: &str = "without-port";

/// A program that cannot load or cannot connect ends within this time.
const STAY_UP: Duration = Duration::from_secs(1);

/// A container that may be a worker gets this time to listen, at its first start. Most servers need
/// less, and the services that depend on a slower one begin no earlier than under Docker.
const LISTEN_WAIT: Duration = Duration::from_secs(8);

/// The state of a listening socket in `/proc/net/tcp`.
const LISTENING: &str = "0A";

/// Whether the container was ever healthy, or has listened on one of its ports.
pub fn has_served(launch: &Launch) -> bool {
    launch.node.scratch().join(SERVED).exists()
}

pub fn note_serving(launch: &Launch) {
    note(launch, SERVED);
}

fn note(launch: &Launch, name: &str) {
    // Without the note, the next start is judged like the first one.
    let _ = fs::write(launch.node.scratch().join(name), "");
}

/// Returns why it does not serve yet. It is not asked, because a server logs a silent client.
pub fn check_ports(container: &Container) -> Result<(), String> {
    let launch = &*container.launch;
    let (service, age) = (&launch.service, container.began.elapsed());

    let tables =
        ["/proc/net/tcp", "/proc/net/tcp6"].map(|it| fs::read_to_string(it).unwrap_or_default());
    if tables
        .iter()
        .flat_map(|it| open_ports(it))
        .any(|port| service.ports.contains(&port))
    {
        note_serving(launch);
        return Ok(());
    }

    if service.readiness == Readiness::MayListen && !has_served(launch) {
        let is_known = launch.node.scratch().join(WITHOUT_PORT).exists();
        if age >= if is_known { STAY_UP } else { LISTEN_WAIT } {
            note(launch, WITHOUT_PORT);
            return Ok(());
        }
    }

    let ports: Vec<String> = service.ports.iter().take(8).map(u16::to_string).collect();
    Err(format!("it does not listen on port {}", ports.join(" or ")))
}

/// The ports that other nodes can connect to. Databases run their first scripts on the loopback.
fn open_ports(table: &str) -> impl Iterator<Item = u16> {
    table.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (address, port) = fields.get(1)?.split_once(':')?;
        let is_open = *fields.get(3)? == LISTENING && !is_loopback(address);
        u16::from_str_radix(port, 16).ok().filter(|_| is_open)
    })
}

/// The kernel prints an address in words of four bytes, each in the order of the processor.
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
        assert_eq!(Vec::from_iter(open_ports(table)), [80, 82]);
    }
}
