//! Decides from its open ports whether a container is ready. This makes no test connection, because
//! the server would log a silent client.
//!
//! A container is ready once it listens on a *named* port, which the Compose file or the image
//! lists. But a configuration can move a server to another port, and a worker has none. So a
//! container is also ready once it has stayed up for long enough.

use std::time::Duration;

use crate::launcher::container::Container;
use crate::layout::Launch;
use crate::notes::Note;
use crate::stack::Readiness;

/// The time for which a container without a port must stay up. A program that cannot load or cannot
/// connect ends sooner.
const STAY_UP: Duration = Duration::from_secs(1);

/// The time for which the first start waits for a named port while only other ports are open. A
/// server may open a port for its metrics before its main one.
const OTHER_PORT_WAIT: Duration = Duration::from_secs(8);

/// The most ports that a message lists.
const PORTS_SHOWN_MAX: usize = 8;

/// Checks whether the container is ready. The error says why it is not.
pub(super) fn check_ports(container: &Container, open_ports: &[u16]) -> Result<(), String> {
    let Launch { service, node, .. } = &*container.launch;
    if has_named_port(&container.launch, open_ports) {
        return Ok(());
    }

    let wait = required_uptime(&container.launch, open_ports);
    // A container that has listened before is a server, so it is not ready until it listens again.
    if container.began.elapsed() >= wait && !Note::Listened.exists(&node.data) {
        Note::WithoutPort.write(&node.data, "");
        return Ok(());
    }

    // A service without ports gets here only if the run has given up on its health check.
    if service.ports.is_empty() {
        return Err("it has not stayed up for a second".to_owned());
    }
    let ports: Vec<String> = service
        .ports
        .iter()
        .take(PORTS_SHOWN_MAX)
        .map(u16::to_string)
        .collect();
    Err(format!("it does not listen on port {}", ports.join(" or ")))
}

/// Returns the time for which a container must stay up, if none of its open ports is named.
fn required_uptime(launch: &Launch, open_ports: &[u16]) -> Duration {
    let Launch { service, node, .. } = launch;
    let was_ready_without_port = Note::WithoutPort.exists(&node.data);

    // The harness has already waited in vain once.
    if Note::NeverReady.exists(&node.data) {
        return STAY_UP;
    }
    // A server must open some port.
    if matches!(service.readiness, Readiness::Listens) && open_ports.is_empty() {
        return Duration::MAX;
    }
    // An earlier start has shown that no named port will come.
    if was_ready_without_port {
        return STAY_UP;
    }

    match service.readiness {
        // This is a worker, or a server that is slow to listen.
        Readiness::MayListen(wait) if open_ports.is_empty() => wait,
        // Only other ports are open, and the named one may still follow.
        _ => OTHER_PORT_WAIT,
    }
}

/// Returns whether one of the open ports is named by the Compose file or the image.
pub(super) fn has_named_port(launch: &Launch, open_ports: &[u16]) -> bool {
    open_ports
        .iter()
        .any(|port| launch.service.ports.contains(port))
}
