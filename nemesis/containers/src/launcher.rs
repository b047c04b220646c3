//! The launcher, which is the process of a node: it starts the node's container, and exits as the
//! container does. The rest of the harness therefore needs to know nothing about containers. It
//! starts, signals and kills the launcher like the program of any other node.
//!
//! ```text
//!   harness ── launcher ── the container's first process, which the runtime has left to it
//!                 ├─ copies the output to the node's log, and passes the stop signal on
//!                 ├─ answers the container's questions about names
//!                 └─ runs probes and commands in it, so that they are part of the node too
//! ```
//!
//! The *runtime* is an OCI runtime such as runc. It starts the container's first process and exits,
//! and the launcher then becomes the parent of that process.
//!
//! The launcher has its own mount namespace, so its mounts end with it, however it ends.
//!
//! | module | holds |
//! |---|---|
//! | `bundle`, `specification`, `user`, `cgroup_files` | the files that the runtime gets |
//! | `harness_files` | the files and variables of the harness in a container |
//! | `container`, `signals` | the running container |
//! | `resolver` | the name server |
//! | `requests`, [`client`], `execution`, `readiness` | probes and commands |
//!
//! # Jobs
//!
//! A *job* is a container that does its work and exits, unlike a server. The harness would take the
//! exit of a server for a crash, so the launcher distinguishes three kinds of job:
//!
//! | job | recognised by | the launcher |
//! |---|---|---|
//! | declared | the harness knows that it runs once (`is_once`) | exits with it, or retries a failure if it has `restart` |
//! | undeclared | it exits with 0, and has never listened on its ports | stays alive without a container |
//! | endless | it soon exits with 0, has never served, and has `restart: always` | starts it again and again |

mod bundle;
mod cgroup_files;
pub mod client;
mod container;
mod execution;
mod harness_files;
mod readiness;
mod requests;
mod resolver;
mod signals;
mod specification;
pub mod user;

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use self::bundle::Bundle;
use self::container::{Container, ContainerEnd};
use self::requests::RequestServer;
use crate::layout::{Launch, SCRATCH};
use crate::notes::Note;
use crate::stack::Restart;

/// The file in a node's scratch folder that has its [`Launch`].
pub const LAUNCH_FILE: &str = "launch.json";

/// The pause before a job runs again.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The longest time that an endless job may run. Docker, too, counts a container that has run this
/// long as started successfully.
const JOB_TIME_MAX: Duration = Duration::from_secs(10);

/// Runs as the node in the working folder. Returns the exit code of its container.
pub fn run() -> Result<u8, String> {
    let launch = Arc::new(read_launch()?);
    signals::block();
    // An undeclared job that has finished under an earlier launcher does not run again. A `Note` is
    // a marker file that outlasts the launcher.
    if Note::Finished.exists(&launch.node.data) {
        return stay_as_finished(&RequestServer::start(&launch)?);
    }

    // This comes before any thread starts, because a process with threads cannot get its own mount
    // namespace.
    let bundle = Arc::new(Bundle::create(&launch)?);
    resolver::start(&launch)?;
    let server = RequestServer::start(&launch)?;

    let end = run_container(&launch, &bundle, &server)?;
    // Usually, end as the container did: with the same exit code, or by the same signal.
    if !is_undeclared_job(&launch, end) {
        return Ok(end.imitate());
    }

    Note::Finished.write(&launch.node.data, "");
    stay_as_finished(&server)
}

fn read_launch() -> Result<Launch, String> {
    let file = Path::new(SCRATCH).join(LAUNCH_FILE);
    let text =
        fs::read(&file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    serde_json::from_slice(&text).map_err(|error| format!("{}: {error}", file.display()))
}

/// Runs the container until it ends for good. The harness restarts only servers, so a job with
/// `restart` is started again here.
fn run_container(
    launch: &Arc<Launch>,
    bundle: &Arc<Bundle>,
    server: &RequestServer,
) -> Result<ContainerEnd, String> {
    let is_declared_job = launch.node.is_once;
    let retries_failure = is_declared_job && launch.service.restart != Restart::Never;
    loop {
        let (container, output) = Container::start(launch, bundle)?;
        server.serve(Arc::clone(&container));
        let end = container.wait();
        let _ = output.join();

        // `was_asked` is true if the harness has asked the container to shut down.
        let has_failed = !end.is_success() && !end.was_asked;
        let needs_retry = retries_failure && has_failed;
        if is_endless_job(&container, end) {
            // Tell the readiness check, which would otherwise wait for a server.
            Note::Repeats.write(&launch.node.data, "");
        } else if !needs_retry {
            return Ok(end);
        }
        thread::sleep(RETRY_DELAY);
    }
}

/// Returns whether the container was a job, although its Compose file does not declare it as one.
/// Many Compose files have a container that fills a database or creates a bucket, and nothing waits
/// for it. Only its exit shows that it is not a server.
fn is_undeclared_job(launch: &Launch, end: ContainerEnd) -> bool {
    let may_be_job = !launch.node.is_once && launch.service.restart != Restart::Always;
    may_be_job && end.is_success() && !end.was_asked && !Note::Listened.exists(&launch.node.data)
}

/// Returns whether the container is a job with `restart: always`. Compose files often share that
/// policy among all services through a YAML anchor, so their jobs get it too. If the launcher
/// exited with such a job, its node would never stay up.
fn is_endless_job(container: &Container, end: ContainerEnd) -> bool {
    let launch = &*container.launch;
    let always_restarts = !launch.node.is_once && launch.service.restart == Restart::Always;
    let is_brief = container.began.elapsed() < JOB_TIME_MAX;
    always_restarts
        && is_brief
        && end.is_success()
        && !end.was_asked
        && !readiness::has_served(launch)
}

/// Keeps the launcher alive until it is stopped, so that the node does not look crashed.
fn stay_as_finished(server: &RequestServer) -> Result<u8, String> {
    server.note_finished();
    signals::await_stop();
    Ok(0)
}
