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
//! That expectation can be wrong, so the decision also uses what earlier starts have shown. A
//! launcher ends with its container, so each such fact is a file, called a `Note`. A container *has
//! served* if it has the note `Listened` or `Healthy`.
//!
//! | note | written when | effect | removed when |
//! |---|---|---|---|
//! | `Listened` | it listens on a named port, or on any while healthy | staying up is never enough again | never |
//! | `Healthy` | the health check passes | checks need not keep Docker's pace | never |
//! | `WithoutPort` | staying up was enough | the next start waits less | never |
//! | `Repeats` | the launcher restarts it after a quick exit with 0 | it may count as ready at once | it has served |
//! | `NeverReady` | the harness gives up waiting for it | ports or staying up are enough | it is healthy, or has served and has no check |
//!
//! `ReadinessCheck::run` decides in this order:
//!
//! 1. A container that `Repeats` is ready, unless a port or a health check is expected of it.
//! 2. Without a health check, `check_ports` decides.
//! 3. With one, `check_health` decides. If the check fails and the container has the note
//!    `NeverReady`, `check_ports` decides instead.

use std::collections::BTreeMap;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::container::Container;
use super::execution::Execution;
use crate::layout::Launch;
use crate::notes::Note;
use crate::sockets::listening_ports;
use crate::stack::{HealthTimes, Readiness};

/// The time for which a container without a port must stay up. A program that cannot load or cannot
/// connect ends sooner.
const STAY_UP: Duration = Duration::from_secs(1);

/// The time for which the first start waits for a named port while only other ports are open. A
/// server may open a port for its metrics before its main one.
const OTHER_PORT_WAIT: Duration = Duration::from_secs(8);

/// The minimum pause after a failed health check. The harness asks far more often, and a check
/// takes processor time from the server that it waits for.
const HEALTH_INTERVAL: Duration = Duration::from_millis(100);

/// The most ports that a message lists.
const PORTS_SHOWN_MAX: usize = 8;

/// The results of recent health checks, which are kept between the harness's questions.
#[derive(Default)]
pub struct ReadinessCheck {
    /// After a failed health check, the time when the next is due, and the reason for the failure.
    last_failure: Mutex<Option<(Instant, String)>>,
    /// The time since which every health check has passed.
    healthy_since: Mutex<Option<Instant>>,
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

        // A container that keeps exiting with 0 is probably a job with `restart: always`, and will
        // never show a sign. But a server, too, may exit with 0 once, after it has created its
        // files. So count it as ready only if it is allowed to be a worker, or if the harness has
        // already given up waiting for its sign.
        let needs_no_sign = matches!(launch.service.readiness, Readiness::MayListen(_))
            || Note::NeverReady.exists(data);
        if has_served(launch) {
            Note::Repeats.remove(data);
        } else if needs_no_sign && Note::Repeats.exists(data) {
            return Ok(());
        }

        let Readiness::Health { command, times, .. } = &launch.service.readiness else {
            if has_served(launch) {
                Note::NeverReady.remove(data);
            }
            return check_ports(container, &open_ports);
        };

        match self.check_health(container, command, *times, client) {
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

    /// Runs the health check if it is due, and otherwise fails.
    ///
    /// Until a check has passed once, the checks keep Docker's pace: `times.pause_at(age)` is the
    /// pause that Docker would make for a container of that age. An earlier check could run before
    /// the entry point is done, and create files as root, such as RabbitMQ's cookie. After the
    /// first success, the pause is only `HEALTH_INTERVAL`.
    fn check_health(
        &self,
        container: &Container,
        command: &[String],
        times: HealthTimes,
        client: &UnixStream,
    ) -> Result<(), String> {
        let was_never_healthy = !Note::Healthy.exists(&container.launch.node.data);
        let first_check = times.pause_at(Duration::ZERO);
        if was_never_healthy && container.began.elapsed() < first_check {
            return Err(format!(
                "its first health check comes after {first_check:?}, as in Docker"
            ));
        }
        if let Some((due, why)) = &*self.last_failure.lock()
            && Instant::now() < *due
        {
            return Err(why.clone());
        }

        let checked = run_health_check(container, command, client);
        let mut pause = HEALTH_INTERVAL;
        if checked.is_err() {
            *self.healthy_since.lock() = None;
            if was_never_healthy {
                pause = times.pause_at(container.began.elapsed());
            }
        }

        let checked =
            checked.and_then(|()| self.require_first_port(&container.launch, times.interval));
        checked.inspect_err(|why| {
            *self.last_failure.lock() = Some((Instant::now() + pause, why.clone()))
        })
    }

    /// Makes a container that is healthy for the first time wait for an open port, if it names any.
    /// Fails until a port opens, or until the checks have passed for all of `interval`.
    ///
    /// Database images run their first scripts on a temporary server without a port, on which the
    /// usual checks pass. The services that depend on the database would then start too early. That
    /// sometimes happens under Docker, and this wait keeps it from spoiling a run.
    fn require_first_port(&self, launch: &Launch, interval: Duration) -> Result<(), String> {
        let since = *self.healthy_since.lock().get_or_insert_with(Instant::now);
        let needs_port = !launch.service.ports.is_empty() && !has_served(launch);
        if needs_port
            && listening_ports(std::process::id()).is_empty()
            && since.elapsed() < interval
        {
            return Err("its health check passes, but it listens on no port yet".to_owned());
        }
        Ok(())
    }
}

/// Returns whether the container was ever healthy, or has listened on a named port.
pub fn has_served(launch: &Launch) -> bool {
    Note::Healthy.exists(&launch.node.data) || Note::Listened.exists(&launch.node.data)
}

/// Runs the command of the health check once, inside the container. The error says why it failed.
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

/// Decides readiness from the open ports. This makes no test connection, because the server would
/// log a silent client.
fn check_ports(container: &Container, open_ports: &[u16]) -> Result<(), String> {
    let Launch { service, node, .. } = &*container.launch;
    if has_named_port(&container.launch, open_ports) {
        return Ok(());
    }

    // No named port is open. The container may still be ready: a configuration can move a server to
    // another port, and a worker has none. So choose how long it must stay up instead.
    let was_ready_without_port = Note::WithoutPort.exists(&node.data);
    let wait = match service.readiness {
        // The harness has already waited in vain once.
        _ if Note::NeverReady.exists(&node.data) => STAY_UP,
        // A server must open some port.
        Readiness::Listens if open_ports.is_empty() => Duration::MAX,
        // An earlier start has shown that no named port will come.
        _ if was_ready_without_port => STAY_UP,
        // This is a worker, or a server that is slow to listen.
        Readiness::MayListen(wait) if open_ports.is_empty() => wait,
        // Only other ports are open, and the named one may still follow.
        _ => OTHER_PORT_WAIT,
    };
    // A container that has listened before is a server, so it is not ready until it listens again.
    if container.began.elapsed() >= wait && !Note::Listened.exists(&node.data) {
        Note::WithoutPort.write(&node.data, "");
        return Ok(());
    }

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

/// Returns whether one of the open ports is named by the Compose file or the image.
fn has_named_port(launch: &Launch, open_ports: &[u16]) -> bool {
    open_ports
        .iter()
        .any(|port| launch.service.ports.contains(port))
}
