//! Starts, kills, pauses, continues, stops and watches node processes.
//!
//! | module | holds |
//! |---|---|
//! | `supervisor` | controls the nodes on this host |
//! | `remote` | controls nodes that run elsewhere, with commands |
//! | `runner` | runs commands that end by themselves, such as tests |
//! | `spawn` | the thread that starts all nodes |
//! | `template` | restarts a node in Python by a fork, in virtual time |
//! | `sandbox` | the namespaces and the user of a node |
//! | `child` | one process: its wait status, and signals that cannot hit another process |
//! | `wait` | reads a wait status |
//! | `inspect` | finds all processes and threads of a node, and sends them signals |
//! | `listeners` | the addresses at which a node's processes listen |
//! | `mark` | an environment variable that identifies the processes of a node |
//! | `guardian` | kills all remaining processes if the harness is killed |
//!
//! No node outlives the harness, even if the harness is killed with SIGKILL:
//!
//! - On Linux, the kernel kills each node when the thread that started it ends
//!   (`PR_SET_PDEATHSIG`). So one long-lived thread starts all nodes.
//! - The standard input of a node is a pipe whose other end only the harness has.
//! - Processes that a node starts have its process group, or at least its mark. The guardian kills
//!   both when its pipe to the harness closes.
//!
//! If the harness is killed, a process survives only if it has left its group (`setsid`),
//! overwritten its environment and ignores the end of its standard input.
//!
//! macOS does not show marks. There, a process that has left its group survives the harness, and
//! also a crash of its own node. All nodes survive if the guardian is killed before the harness.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::signal::Signal;

use crate::mechanisms::clock::FakeClock;
use crate::mechanisms::disk::FaultyDisk;
use crate::mechanisms::virtual_time::VirtualNode;
use crate::mechanisms::{BoxFuture, Processes};
use crate::vocabulary::{Node, node_name};

mod child;
mod guardian;
mod inspect;
#[cfg_attr(target_os = "linux", path = "listeners/linux.rs")]
#[cfg_attr(target_os = "macos", path = "listeners/macos.rs")]
mod listeners;
mod mark;
mod remote;
mod runner;
#[cfg_attr(target_os = "linux", path = "sandbox/linux.rs")]
#[cfg_attr(target_os = "macos", path = "sandbox/macos.rs")]
mod sandbox;
mod spawn;
mod supervisor;
mod template;
mod wait;

pub use listeners::ExposureScan;
pub use remote::RemoteNodes;
pub use runner::{CommandEnd, CommandRunner, OUTPUT_BYTES_MAX};
#[cfg(target_os = "linux")]
pub(super) use sandbox::FakeUser;
pub use sandbox::{end_with_parent, try_user};
pub use supervisor::Supervisor;

/// Controls all nodes of a cluster.
pub trait NodeHost: Processes {
    /// Shuts down every node, and kills those that still run after `grace`.
    fn stop_all(&self, grace: Duration) -> BoxFuture<'_, Vec<(Node, Result<Exit, ProcessError>)>>;

    /// Returns the last lines of a node's output, if they are known.
    fn last_lines(&self, node: Node) -> Vec<String>;

    /// Lets all later restarts of a node use this command, unless the node runs elsewhere.
    fn set_command(&self, _node: Node, _command: NodeCommand) {}

    /// Fetches a node's log if a command is needed for that.
    fn fetch_log(&self, _node: Node) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

/// The command that starts a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCommand {
    /// The program to run.
    pub program: PathBuf,
    /// The arguments of the program.
    pub arguments: Vec<String>,
    /// Environment variables, in addition to those of the harness.
    pub environment: BTreeMap<String, String>,
    /// The working directory.
    pub directory: PathBuf,
    /// The file for the node's standard output and standard error.
    pub log: PathBuf,
}

/// The properties of a node's process other than its command.
#[derive(Clone, Debug, Default)]
pub struct NodeSetup {
    /// The node's network namespace, if that is not the harness's.
    pub namespace: Option<Arc<OwnedFd>>,
    /// True if a line in the node's log marks each restart.
    pub marks_log: bool,
    /// The signal for an orderly shutdown; SIGTERM if there is none.
    pub stop: Option<Signal>,
    /// The user that the node appears to run as, instead of root.
    pub user: Option<String>,
    /// Log files or patterns for them, in addition to the node's output. They are relative to its
    /// working directory.
    pub logs: Vec<PathBuf>,
    /// The node's own clock, if it has one.
    pub clock: Option<Arc<FakeClock>>,
    /// The node's disk, if its syncs are intercepted.
    pub disk: Option<Arc<FaultyDisk>>,
    /// The node's place in virtual time, whose supervisor then has its clock and its disk.
    pub virtual_node: Option<Arc<VirtualNode>>,
}

/// The way in which a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The process exited with this code.
    Code(i32),
    /// This signal killed the process.
    Signal(i32),
    /// The wait status was lost.
    Unknown,
}

impl Exit {
    /// Returns whether SIGKILL killed the process.
    pub fn by_kill(self) -> bool {
        self == Exit::Signal(Signal::SIGKILL as i32)
    }

    /// Returns the signal that killed the process. Also recognises an exit code of 128 plus a
    /// signal's number, as shells and Java report it.
    pub fn signal(self) -> Option<Signal> {
        match self {
            Exit::Signal(number) => Signal::try_from(number).ok(),
            Exit::Code(code) => Signal::try_from(code.checked_sub(128)?).ok(),
            Exit::Unknown => None,
        }
    }

    /// Returns whether the exit was orderly, as after a request to shut down: any exit code except
    /// those of a Rust panic and of a crash signal.
    pub fn in_order(self) -> bool {
        const PANIC: i32 = 101;
        let is_code = matches!(self, Exit::Code(code) if code != PANIC);
        is_code && (self.signal().is_none() || self.from_outside())
    }

    /// Returns whether the process was killed by a signal from outside: from another process, or
    /// from the kernel when memory ran out.
    pub fn from_outside(self) -> bool {
        use Signal::{SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM};
        let signal = self.signal();
        matches!(signal, Some(SIGHUP | SIGINT | SIGQUIT | SIGTERM | SIGKILL))
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Exit::Code(code) => write!(f, "exited with code {code}"),
            Exit::Signal(number) => match Signal::try_from(*number) {
                Ok(signal) => write!(f, "was killed by {}", signal.as_str()),
                Err(_) => write!(f, "was killed by signal {number}"),
            },
            Exit::Unknown => f.write_str("ended with an unknown status"),
        }
    }
}

/// The state of a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessState {
    /// The process was never started.
    Absent,
    /// The process is running.
    Running {
        /// The process id.
        pid: u32,
    },
    /// The process is stopped by a signal.
    Stopped {
        /// The process id.
        pid: u32,
    },
    /// The process is dead.
    Exited {
        /// The former process id.
        pid: u32,
        /// The way in which the process ended.
        exit: Exit,
    },
}

/// The harness's last request to a process, which determines the exits that are expected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitRequest {
    /// The process should keep running.
    Nothing,
    /// The process should die at once.
    Kill,
    /// The process should crash by itself, with this exit code.
    Crash(i32),
    /// The process was asked to crash with this exit code, and then killed. Either end is expected.
    CrashOrKill(i32),
    /// The process should shut down in its own time.
    Stop,
    /// The process should run if it can with the data that it finds. Any end is expected.
    Try,
}

/// The unexpected end of a node process: without a request, or with a status that does not match
/// the request.
#[derive(Clone, Debug)]
pub struct ExitEvent {
    /// The node whose process ended.
    pub node: Node,
    /// The former process id.
    pub pid: u32,
    /// The way in which the process ended.
    pub exit: Exit,
    /// The last request to the process.
    pub asked: ExitRequest,
    /// The last lines of the process's output since its start.
    pub last_lines: Vec<String>,
    /// The file with the whole output.
    pub log: PathBuf,
    /// The time at which the end was observed.
    pub at: Instant,
}

/// A process that was killed, according to its wait status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KillInfo {
    /// The former process id.
    pub pid: u32,
    /// The wait status.
    pub exit: Exit,
}

/// A node whose threads are all stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PauseInfo {
    /// The id of the node's main process.
    pub pid: u32,
    /// The number of the node's processes.
    pub processes: usize,
    /// The number of threads in these processes.
    pub threads: usize,
}

/// A node that runs again after a pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResumeInfo {
    /// The id of the node's main process.
    pub pid: u32,
    /// The number of threads that run again.
    pub threads: usize,
    /// True if the node was still stopped when it was continued.
    pub was_stopped: bool,
}

/// An error from an operation on a node's process.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ProcessError {
    /// The supervisor's own threads could not be started.
    #[error("cannot start the supervisor")]
    Supervisor(#[source] io::Error),
    /// The process could not be started.
    #[error("cannot start {} as {}", program.display(), node_name(*node))]
    Start {
        /// The node that was to be started.
        node: Node,
        /// The program that was to be run.
        program: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The node is already running.
    #[error("{} is already running (pid {pid})", node_name(*node))]
    Running {
        /// The running node.
        node: Node,
        /// The id of the running process.
        pid: u32,
    },
    /// The node was never started.
    #[error("{} was never started", node_name(*node))]
    Absent {
        /// The node without a process.
        node: Node,
    },
    /// The node was already dead.
    #[error("{} is down: it {exit}", node_name(*node))]
    Dead {
        /// The dead node.
        node: Node,
        /// The way in which the node had ended.
        exit: Exit,
    },
    /// The kernel refused the signal.
    #[error("cannot send a signal to {}", node_name(*node))]
    Signal {
        /// The node that the signal was meant for.
        node: Node,
        /// The kernel's error.
        source: Errno,
    },
    /// The command for the action failed, or there is no such command.
    #[error("cannot {what} {}: {done}", node_name(*node))]
    Command {
        /// The node that the action was meant for.
        node: Node,
        /// The action, as a verb for the message.
        what: &'static str,
        /// The command and its result.
        done: String,
    },
    /// The signal was sent, but its effect was not observed in time.
    #[error("{} was not seen to be {expected} within {limit_ms} ms", node_name(*node))]
    Unconfirmed {
        /// The node that received the signal.
        node: Node,
        /// The expected state, such as `stopped`.
        expected: &'static str,
        /// The time that was waited, in milliseconds.
        limit_ms: u64,
    },
}

#[doc(hidden)] // former names
pub use self::{
    ExitRequest as Asked, KillInfo as Killed, NodeHost as Host, NodeSetup as Home,
    PauseInfo as Paused, RemoteNodes as Elsewhere, ResumeInfo as Resumed,
};
