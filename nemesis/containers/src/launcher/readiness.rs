//! Decides whether a container is ready. The harness asks again and again after each start. This
//! code runs in the *launcher*, the process that has started the container.
//!
//! The service's `Readiness` says which sign is expected:
//!
//! - `Health`: the service has a health check, which must pass.
//! - `Listens`: the Compose file names a port, so the container is a server and must listen.
//! - `MayListen`: only the image names a port. The container may be a worker that opens none, so
//!   staying up for a while is enough too.
//! - `StaysUp`: no port is named at all. The harness does not ask about such a container.
//!
//! That expectation can be wrong, so the decision also uses facts from earlier starts. A launcher
//! ends with its container, so each such fact is a file, called a `Note`. For example, the harness
//! writes the note `NeverReady` when it gives up waiting for the sign. A weaker sign is then
//! enough.
//!
//! The module `health` runs the health check, and `ports` decides from the open ports.

mod health;
mod ports;

use std::os::unix::net::UnixStream;

use self::health::HealthCheck;
use self::ports::{check_ports, has_named_port};
use super::container::Container;
use crate::layout::Launch;
use crate::notes::Note;
use crate::sockets::listening_ports;
use crate::stack::Readiness;

/// The state of the decision, which is kept between the harness's questions.
#[derive(Default)]
pub struct ReadinessCheck {
    health: HealthCheck,
}

impl ReadinessCheck {
    /// Checks whether the container is ready. The error says why it is not. `client` is the
    /// connection of the process that asks; if it closes, a running health check is killed.
    pub fn run(&self, container: &Container, client: &UnixStream) -> Result<(), String> {
        let launch = &*container.launch;
        let data = &launch.node.data;
        // This process shares its network namespace with the container, so these are the
        // container's ports.
        let open_ports = listening_ports(std::process::id());
        if has_named_port(launch, &open_ports) {
            Note::Listened.write(data, "");
        }

        let may_lack_sign = may_lack_sign(launch);
        if has_served(launch) {
            // The container is a server, whichever way its earlier starts have ended.
            Note::Repeats.remove(data);
        } else if may_lack_sign && Note::Repeats.exists(data) {
            // The launcher has restarted it after a quick exit with 0. So it is probably a job with
            // `restart: always`, and will never show a sign.
            return Ok(());
        }

        let Readiness::Health { command, times, .. } = &launch.service.readiness else {
            // Without a health check, the port is the sign. Once it has come, expect it again.
            if has_served(launch) {
                Note::NeverReady.remove(data);
            }
            return check_ports(container, &open_ports);
        };

        match self.health.check(container, command, *times, client) {
            Ok(()) => {
                Note::Healthy.write(data, "");
                Note::NeverReady.remove(data);
                // A healthy container that listens is a server, whichever port it uses.
                if !open_ports.is_empty() {
                    Note::Listened.write(data, "");
                }
                Ok(())
            }
            // The run has given up on this health check, so fall back on the ports.
            Err(_) if Note::NeverReady.exists(data) => check_ports(container, &open_ports),
            Err(why) => Err(why),
        }
    }
}

/// Returns whether the container can be ready without ever showing its sign: it is allowed to be a
/// worker, or the harness has given up waiting. An exit with 0 is no proof of that, because a
/// server may also exit once, after it has created its files.
fn may_lack_sign(launch: &Launch) -> bool {
    matches!(launch.service.readiness, Readiness::MayListen(_))
        || Note::NeverReady.exists(&launch.node.data)
}

/// Returns whether the container was ever healthy, or has listened on a named port.
pub fn has_served(launch: &Launch) -> bool {
    Note::Healthy.exists(&launch.node.data) || Note::Listened.exists(&launch.node.data)
}
