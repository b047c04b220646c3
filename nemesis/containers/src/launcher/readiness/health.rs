//! Runs the health check of a container. The harness asks far more often than a check should run,
//! so a failure is remembered, and repeated as the response until the next check is due.
//!
//! Until a check has passed once, which the note `Healthy` records, the checks keep Docker's pace.
//! An earlier check could run before the entry point is done, and create files as root, such as
//! RabbitMQ's cookie.

use std::collections::BTreeMap;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::has_served;
use crate::launcher::container::Container;
use crate::launcher::execution::Execution;
use crate::layout::Launch;
use crate::notes::Note;
use crate::sockets::listening_ports;
use crate::stack::HealthTimes;

/// The pause after a failure, unless Docker's pace applies. A check takes processor time from the
/// server that it waits for.
const HEALTH_INTERVAL: Duration = Duration::from_millis(100);

/// The results of a container's recent health checks.
#[derive(Default)]
pub(super) struct HealthCheck {
    /// After a failed health check, the time when the next is due, and the reason for the failure.
    last_failure: Mutex<Option<(Instant, String)>>,
    /// The time since which every health check has passed.
    healthy_since: Mutex<Option<Instant>>,
}

impl HealthCheck {
    /// Runs the health check if it is due, and otherwise fails.
    pub(super) fn check(
        &self,
        container: &Container,
        command: &[String],
        times: HealthTimes,
        client: &UnixStream,
    ) -> Result<(), String> {
        let keeps_docker_pace = !Note::Healthy.exists(&container.launch.node.data);
        // `pause_at(age)` is the pause that Docker would make for a container of that age.
        let first_check = times.pause_at(Duration::ZERO);
        if keeps_docker_pace && container.began.elapsed() < first_check {
            return Err(format!(
                "its first health check comes after {first_check:?}, as in Docker"
            ));
        }
        if let Some((due, why)) = &*self.last_failure.lock()
            && Instant::now() < *due
        {
            return Err(why.clone());
        }

        if let Err(why) = run_health_check(container, command, client) {
            *self.healthy_since.lock() = None;
            let pause = if keeps_docker_pace {
                times.pause_at(container.began.elapsed())
            } else {
                HEALTH_INTERVAL
            };
            self.fail_for(pause, &why);
            return Err(why);
        }

        self.require_first_port(&container.launch, times.interval)
            .inspect_err(|why| self.fail_for(HEALTH_INTERVAL, why))
    }

    /// Makes `check` fail with this reason, without running the command, until `pause` is over.
    fn fail_for(&self, pause: Duration, why: &str) {
        *self.last_failure.lock() = Some((Instant::now() + pause, why.to_owned()));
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
