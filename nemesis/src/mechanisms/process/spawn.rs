//! The thread that starts all node processes.
//!
//! No node may outlive the harness, even if the harness is killed. Two mechanisms ensure that:
//!
//! - On Linux, the kernel kills a node when its parent ends (`PR_SET_PDEATHSIG`), and
//!   `ENDS_WITH_PARENT` is true. The parent is the starting *thread*, not its process. A thread of
//!   an async runtime's pool would take its nodes with it, so one long-lived thread starts them
//!   all.
//! - The *guardian* is a helper process that kills the remaining processes of nodes. It finds them
//!   by their process group, and by their *mark*: an environment variable that they inherit. On
//!   Linux, only the children of nodes depend on it. Elsewhere, no node starts without it.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, mpsc};

use nix::unistd::getpid;
use tokio::sync::oneshot;
use tribunal_adapter::fd_exhaustion::track_fds;
use tribunal_adapter::readiness::START_MARKER;

use super::guardian::{Guardian, GuardianPipe};
use super::inspect::ProcessTree;
use super::mark;
use super::sandbox::{ENDS_WITH_PARENT, Sandbox};
use super::{NodeCommand, NodeSetup};
use crate::mechanisms::disk::retry;
use crate::mechanisms::worker::Worker;

pub(super) struct SpawnedNode {
    pub child: Child,
    pub tree: ProcessTree,
    /// The offset in the log at which this process's output begins.
    pub log_start: u64,
}

/// A node to start, and the channel on which its process is returned.
type SpawnJob = (NodeCommand, NodeSetup, SpawnReply);
type SpawnReply = oneshot::Sender<io::Result<SpawnedNode>>;

#[derive(Debug)]
pub(super) struct Spawner(Worker<mpsc::Sender<SpawnJob>>);

impl Spawner {
    /// Starts a spawner, and a guardian for its processes if possible.
    pub fn with_guardian() -> io::Result<(Spawner, Option<Arc<Guardian>>)> {
        let prefix = mark::new_prefix();
        let guardian = match Guardian::new(&format!("{}={prefix}", mark::VARIABLE)) {
            Ok(guardian) => Some(Arc::new(guardian)),
            // Without the kernel's help, only the guardian keeps nodes from outliving the harness.
            Err(error) if !ENDS_WITH_PARENT => return Err(error),
            Err(error) => {
                tracing::warn!(%error, "no guardian: processes that nodes start may outlive a killed harness");
                None
            }
        };
        Ok((Spawner::new(guardian.clone(), prefix)?, guardian))
    }

    pub fn new(guardian: Option<Arc<Guardian>>, mark_prefix: String) -> io::Result<Self> {
        let (requests, inbox) = mpsc::channel::<SpawnJob>();
        let serve = move || {
            for (number, (command, setup, answer)) in (1_u64..).zip(inbox) {
                let mark = format!("{mark_prefix}{number}");
                let spawned = spawn(&command, &setup, guardian.as_deref(), mark);
                if let Err(Ok(mut unwanted)) = answer.send(spawned) {
                    // The requester is gone, so nobody would ever stop the process.
                    let _ = unwanted.child.kill();
                    let _ = unwanted.child.wait();
                }
            }
        };
        Worker::start("spawn-nodes", requests, serve).map(Spawner)
    }

    pub async fn spawn(&self, command: NodeCommand, setup: NodeSetup) -> io::Result<SpawnedNode> {
        let ended = || io::Error::other("the thread that starts nodes has ended");
        let (answer, answered) = oneshot::channel();
        let requests = self.0.input.as_ref().ok_or_else(ended)?;
        let sent = requests.send((command, setup, answer));
        sent.map_err(|_| ended())?;
        answered.await.map_err(|_| ended())?
    }
}

fn spawn(
    command: &NodeCommand,
    setup: &NodeSetup,
    guardian: Option<&Guardian>,
    mark: String,
) -> io::Result<SpawnedNode> {
    let mut options = OpenOptions::new();
    let log = options.create(true).append(true).open(&command.log)?;
    if setup.marks_log && log.metadata()?.len() > 0 {
        // Output after this line belongs to this start of the node.
        writeln!(&log, "{START_MARKER}")?;
    }
    let log_start = log.metadata()?.len();

    let mut builder = Command::new(&command.program);
    // The standard input is a pipe from the harness, so a node can notice when the harness dies.
    builder
        .args(&command.arguments)
        .envs(&command.environment)
        .env(mark::VARIABLE, &mark)
        .current_dir(&command.directory)
        .stdin(Stdio::piped())
        .stdout(log.try_clone()?)
        .stderr(log)
        // In its own group, the node does not receive Ctrl-C from the terminal, and signals reach
        // all its children.
        .process_group(0);
    if let Some(clock) = &setup.clock {
        clock.give_to(&mut builder)?;
    }
    // For disk faults, the harness intercepts the node's file calls. That can make a call fail with
    // `EINTR`, so preload a library that repeats such calls.
    if setup.disk.is_some() {
        retry::preload(&mut builder, &command.directory)?;
    }

    // The child announces itself to the guardian through this pipe, before it runs its program. The
    // harness confirms that below, with `guard`.
    let announcer = guardian.and_then(Guardian::announcer);
    if announcer.is_none() && !ENDS_WITH_PARENT {
        return Err(io::Error::other("it could outlive the harness"));
    }
    let sandbox = Sandbox::new(setup)?;
    // Start the thread that answers the node's intercepted file calls, and get the seccomp filter
    // for the child.
    let filter = setup.disk.as_ref().map(|disk| disk.serve()).transpose()?;
    let virtual_node = setup.virtual_node.clone();
    // SAFETY: only async-signal-safe functions may run between fork and exec. These make a few
    // system calls and do not allocate.
    unsafe {
        builder.pre_exec(move || {
            sandbox.enter()?;
            filter.as_ref().map_or(Ok(()), |filter| filter.install())?;
            virtual_node.as_ref().map_or(Ok(()), |node| node.join())?;
            let announce = |announcer: &GuardianPipe| announcer.announce(getpid().as_raw() as u32);
            match announcer.as_ref().map_or(Ok(()), announce) {
                // The node may run unguarded, because it dies with the harness anyway.
                Err(_) if ENDS_WITH_PARENT => Ok(()),
                announced => announced,
            }
        });
    }

    // `track_fds` notes if the start fails because the harness has too many open files.
    let child = track_fds(builder.spawn());
    if let Some(guardian) = guardian {
        match &child {
            Ok(child) => guardian.guard(child.id()),
            // The program did not start, so withdraw the child's announcement.
            Err(_) => guardian.forget(),
        }
    }
    let child = child?;
    Ok(SpawnedNode {
        tree: ProcessTree::new(child.id(), setup.namespace.as_deref(), mark),
        child,
        log_start,
    })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::collections::BTreeMap;
    use std::os::unix::process::ExitStatusExt;

    use nix::sys::signal::Signal;

    use super::*;

    #[tokio::test]
    async fn a_process_dies_with_the_thread_that_started_it() {
        let folder = tempfile::tempdir().unwrap();
        let spawner = Spawner::new(None, mark::new_prefix()).unwrap();
        let command = NodeCommand {
            program: "sleep".into(),
            arguments: vec!["1000".to_owned()],
            environment: BTreeMap::new(),
            directory: folder.path().to_owned(),
            log: folder.path().join("log"),
        };
        let mut spawned = spawner.spawn(command, NodeSetup::default()).await.unwrap();
        assert!(spawned.child.try_wait().unwrap().is_none());
        drop(spawner);
        let status = spawned.child.wait().unwrap();
        assert_eq!(status.signal(), Some(Signal::SIGKILL as i32));
    }
}
