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

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Arc, mpsc};

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpid};
use tokio::sync::oneshot;
use tribunal_adapter::fd_exhaustion::track_fds;
use tribunal_adapter::readiness::START_MARKER;

use super::guardian::{Guardian, GuardianPipe};
use super::inspect::ProcessTree;
use super::sandbox::{ENDS_WITH_PARENT, Sandbox};
use super::template::{self, Template};
use super::{NodeCommand, NodeSetup, mark, wait};
use crate::mechanisms::disk::retry;
use crate::mechanisms::worker::Worker;

pub(super) struct SpawnedNode {
    pub pid: u32,
    pub stdin: Option<ChildStdin>,
    pub tree: ProcessTree,
    /// The offset in the log at which this process's output begins.
    pub log_start: u64,
}

impl SpawnedNode {
    /// Kills a process that nobody watches, and reaps it.
    pub fn discard(pid: u32) {
        let pid = Pid::from_raw(pid as i32);
        let _ = kill(pid, Signal::SIGKILL);
        wait::reap(pid);
    }
}

/// The state of the thread that starts nodes.
struct Starts {
    guardian: Option<Arc<Guardian>>,
    /// The templates of nodes, by their folders.
    templates: BTreeMap<PathBuf, NodeTemplate>,
}

struct NodeTemplate {
    /// The node's command. A template fits no other.
    command: NodeCommand,
    /// The mark that all copies inherit.
    mark: String,
    /// `None` if the template has failed, so that the node starts like any other.
    process: Option<Template>,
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
            let templates = BTreeMap::new();
            let mut starts = Starts {
                guardian,
                templates,
            };
            for (number, (command, setup, answer)) in (1_u64..).zip(inbox) {
                let spawned = starts.spawn(&command, &setup, format!("{mark_prefix}{number}"));
                if let Err(Ok(unwanted)) = answer.send(spawned) {
                    // The requester is gone, so nobody would ever stop the process.
                    SpawnedNode::discard(unwanted.pid);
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

impl Starts {
    fn spawn(
        &mut self,
        command: &NodeCommand,
        setup: &NodeSetup,
        mark: String,
    ) -> io::Result<SpawnedNode> {
        let log = open_log(command)?;
        if setup.marks_log && log.metadata()?.len() > 0 {
            // Output after this line belongs to this start of the node.
            writeln!(&log, "{START_MARKER}")?;
        }
        let log_start = log.metadata()?.len();
        if let Some(node) = &setup.virtual_node {
            node.note_start()?;
        }

        let guardian = self.guardian.clone();
        let (pid, stdin, mark) = match self.copy_template(command, setup, &mark) {
            Some((pid, mark)) => (pid, None, mark),
            None => {
                // The standard input is a pipe from the harness, so a node can notice when the
                // harness dies.
                let child = launch(command, setup, guardian.as_deref(), &mark, Stdio::piped())?;
                (child.id(), child.stdin, mark)
            }
        };
        // This confirms the child's announcement.
        guardian.iter().for_each(|guardian| guardian.guard(pid));
        Ok(SpawnedNode {
            pid,
            stdin,
            tree: ProcessTree::new(pid, setup, mark),
            log_start,
        })
    }

    /// Starts a node as a copy of its template, and returns its id and its mark. Returns `None` if
    /// the node has no template.
    fn copy_template(
        &mut self,
        command: &NodeCommand,
        setup: &NodeSetup,
        new_mark: &str,
    ) -> Option<(u32, String)> {
        let node = setup.virtual_node.as_ref()?;
        let known = self.templates.get(&command.directory);
        if known.is_none_or(|known| known.command != *command) {
            let own_command = template::command_for(command)?;
            // No guardian is needed, because all processes in virtual time end with the harness.
            let process =
                Template::start(|input| launch(&own_command, setup, None, new_mark, input));
            let new = NodeTemplate {
                command: command.clone(),
                mark: new_mark.to_owned(),
                process: process.ok(),
            };
            self.templates.insert(command.directory.clone(), new);
        }

        let template = self.templates.get_mut(&command.directory)?;
        let mut process = template.process.take()?;
        let pid = process.copy().ok()?;
        node.spare(process.pid());
        template.process = Some(process);
        Some((pid, template.mark.clone()))
    }
}

fn open_log(command: &NodeCommand) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.create(true).append(true).open(&command.log)
}

/// Starts a process with the setup of a node.
fn launch(
    command: &NodeCommand,
    setup: &NodeSetup,
    guardian: Option<&Guardian>,
    mark: &str,
    input: Stdio,
) -> io::Result<Child> {
    let log = open_log(command)?;
    let mut builder = Command::new(&command.program);
    builder
        .args(&command.arguments)
        .envs(&command.environment)
        .env(mark::VARIABLE, mark)
        .current_dir(&command.directory)
        .stdin(input)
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

    // The child announces itself to the guardian through this pipe, before it runs its program.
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
    if let (Err(_), Some(guardian)) = (&child, guardian) {
        // The program did not start, so withdraw the child's announcement.
        guardian.forget();
    }
    child
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};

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
        let spawned = spawner.spawn(command, NodeSetup::default()).await.unwrap();
        let pid = Pid::from_raw(spawned.pid as i32);
        assert_eq!(
            waitpid(pid, Some(WaitPidFlag::WNOHANG)),
            Ok(WaitStatus::StillAlive)
        );
        drop(spawner);
        assert!(wait::reap(pid).by_kill());
    }
}
