//! Decides whether a container serves: by its health check, or else by its ports.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::container::Container;
use super::execution::Execution;
use crate::layout::Launch;
use crate::stack::Readiness;

/// The files in a node's scratch folder that tell later starts what the first one has shown.
const SERVED: &str = "served";
const WITHOUT_PORT: &str = "without-port";

/// A program that cannot load or cannot connect ends within this time.
const STAY_UP: Duration = Duration::from_secs(1);

/// A port that neither the file nor the image names counts after this time, at the first start. A
/// server may open one for its metrics before its own.
const OTHER_PORT_WAIT: Duration = Duration::from_secs(8);

/// The least pause after a health check that has failed. The harness asks far more often, and a check
/// takes processor time from the server that it waits for.
const HEALTH_INTERVAL: Duration = Duration::from_millis(100);

/// The state of a listening socket in `/proc/net/tcp`.
const LISTENING: &str = "0A";

#[derive(Default)]
pub struct ReadinessCheck {
    /// The end of the last health check that has failed, and the reason.
    last_failure: Mutex<Option<(Instant, String)>>,
    /// The time since which every health check has passed.
    healthy_since: Mutex<Option<Instant>>,
}

impl ReadinessCheck {
    /// Returns why the container does not serve.
    pub fn run(&self, container: &Container, client: &UnixStream) -> Result<(), String> {
        let Readiness::Health {
            command, interval, ..
        } = &container.launch.service.readiness
        else {
            return check_ports(container);
        };
        if let Some((at, why)) = &*self.last_failure.lock()
            && at.elapsed() < HEALTH_INTERVAL
        {
            return Err(why.clone());
        }

        let checked = run_health_check(container, command, client);
        if checked.is_err() {
            *self.healthy_since.lock() = None;
        }

        let checked = checked.and_then(|()| self.await_first_port(&container.launch, *interval));
        match &checked {
            Ok(()) => note(&container.launch, SERVED),
            Err(why) => *self.last_failure.lock() = Some((Instant::now(), why.clone())),
        }
        checked
    }

    /// The images of databases run their first scripts on a temporary server without a port, on which
    /// the usual checks pass. Docker asks so seldom that it mostly misses that server.
    fn await_first_port(&self, launch: &Launch, interval: Duration) -> Result<(), String> {
        let since = *self.healthy_since.lock().get_or_insert_with(Instant::now);
        let needs_port = !launch.service.ports.is_empty() && !has_served(launch);
        if needs_port && listening_ports().is_empty() && since.elapsed() < interval {
            return Err("its health check passes, but it listens on no port yet".to_owned());
        }
        Ok(())
    }
}

/// Whether the container was ever healthy, or has listened on one of its ports.
pub fn has_served(launch: &Launch) -> bool {
    launch.node.scratch().join(SERVED).exists()
}

fn note(launch: &Launch, name: &str) {
    let file = launch.node.scratch().join(name);
    if !file.exists() {
        // Without the note, the next start is judged like the first one.
        let _ = fs::write(file, "");
    }
}

fn run_health_check(
    container: &Container,
    command: &[String],
    client: &UnixStream,
) -> Result<(), String> {
    let mut output = Vec::new();
    let mut execution = Execution {
        container,
        client,
        on_output: &mut |bytes| output.extend_from_slice(bytes),
    };

    match execution.run(command, BTreeMap::new()) {
        Ok(Some(0)) => Ok(()),
        Ok(Some(code)) => {
            let output = String::from_utf8_lossy(&output);
            let last_line = output.trim().lines().last().map(|line| format!(": {line}"));
            Err(format!(
                "its health check exited with {code}{}",
                last_line.unwrap_or_default()
            ))
        }
        Ok(None) => Err("its health check was cut short".to_owned()),
        Err(error) => Err(format!("its health check cannot be run: {error}")),
    }
}

/// The server is not asked, because it would log a silent client.
fn check_ports(container: &Container) -> Result<(), String> {
    let launch = &*container.launch;
    let service = &launch.service;
    let is_known = launch.node.scratch().join(WITHOUT_PORT).exists();
    let has_waited = |first_time: Duration| {
        container.began.elapsed() >= if is_known { STAY_UP } else { first_time }
    };

    let open = listening_ports();
    if open.iter().any(|port| service.ports.contains(port)) {
        note(launch, SERVED);
        return Ok(());
    }

    // A configuration can move a server to another port, and a worker has none.
    let is_enough = match service.readiness {
        _ if !open.is_empty() => has_waited(OTHER_PORT_WAIT),
        Readiness::MayListen(wait) => has_waited(wait),
        _ => false,
    };
    if is_enough && !has_served(launch) {
        note(launch, WITHOUT_PORT);
        return Ok(());
    }

    let ports: Vec<String> = service.ports.iter().take(8).map(u16::to_string).collect();
    Err(format!("it does not listen on port {}", ports.join(" or ")))
}

fn listening_ports() -> Vec<u16> {
    let tables =
        ["/proc/net/tcp", "/proc/net/tcp6"].map(|it| fs::read_to_string(it).unwrap_or_default());
    tables.iter().flat_map(|it| open_ports(it)).collect()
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
