//! One node process: a thread that waits for it, and signals that cannot hit another process.
//!
//! The harness kills, stops and crashes nodes on purpose. So before it does, it records its intent
//! as an `ExitRequest`. When the process ends, the thread kills the rest of the node, and reaps the
//! process. If the request does not explain the exit (`is_expected`), it sends an `ExitEvent`.
//!
//! A process id can be reused as soon as its process is reaped. Signals and reaping therefore take
//! the same lock.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ChildStdin;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::watch;
use tribunal_adapter::log_tail::{lines_from, log_tail};

use super::guardian::Guardian;
use super::inspect::ProcessTree;
use super::spawn::SpawnedNode;
use super::wait::{self, WaitEvent};
use super::{Exit, ExitEvent, ExitRequest, ProcessState};
use crate::vocabulary::Node;

/// The number of log lines that come with the report of an unexpected exit.
const LAST_LINES: usize = 20;

/// The time that the other processes of a node may live on when only its main process was killed.
const OUTLIVES_MAX: Duration = Duration::from_millis(500);

/// A handle to the main process of a node, which tracks its state and sends it signals.
#[derive(Debug)]
pub(super) struct NodeProcess {
    pub node: Node,
    pub pid: u32,
    /// The main process and its descendants.
    pub tree: Arc<ProcessTree>,
    log: PathBuf,
    /// The offset in the log at which this process's output begins.
    log_start: u64,
    state: watch::Sender<ProcessState>,
    control: Mutex<ProcessControl>,
    /// A channel that closes when the process has been reaped.
    reaped: Mutex<mpsc::Receiver<()>>,
}

#[derive(Debug)]
struct ProcessControl {
    /// True while the process id still belongs to this process.
    owns_pid: bool,
    /// The harness's last request, such as a kill, which decides the exits that are expected. Any
    /// other exit is reported as a crash.
    asked: ExitRequest,
    /// True if only the main process was killed.
    is_only_main_killed: bool,
    /// The node's standard input, which closes when this is dropped. That happens when the node or
    /// the harness is dead.
    _stdin: Option<ChildStdin>,
}

impl NodeProcess {
    /// Starts a thread that waits for the process, and sends an event if the process ends
    /// unexpectedly.
    ///
    /// The *guardian* is a helper process that kills the remaining processes of nodes if the
    /// harness is killed. It is told when this process is gone.
    pub fn watch(
        node: Node,
        log: PathBuf,
        spawned: SpawnedNode,
        events: UnboundedSender<ExitEvent>,
        guardian: Option<Arc<Guardian>>,
        asked: ExitRequest,
    ) -> io::Result<Arc<Self>> {
        let pid = spawned.pid;
        let (until_reaped, reaped) = mpsc::channel::<()>();
        let child = Arc::new(NodeProcess {
            node,
            pid,
            tree: Arc::new(spawned.tree),
            log,
            log_start: spawned.log_start,
            state: watch::Sender::new(ProcessState::Running { pid }),
            control: Mutex::new(ProcessControl {
                owns_pid: true,
                asked,
                is_only_main_killed: false,
                _stdin: spawned.stdin,
            }),
            reaped: Mutex::new(reaped),
        });

        let watched = Arc::clone(&child);
        let wait = move || {
            let exit = watched.wait();
            guardian.iter().for_each(|guardian| guardian.release(pid));
            watched.report_exit(exit, &events);
            drop(until_reaped);
        };

        let waiter = thread::Builder::new().name(format!("wait-n{node}"));
        if let Err(error) = waiter.spawn(wait) {
            SpawnedNode::discard(pid);
            return Err(error);
        }
        Ok(child)
    }

    pub fn state(&self) -> ProcessState {
        *self.state.borrow()
    }

    /// Sends a signal, and records the exit that is then expected. The signal goes to the process
    /// group. SIGSTOP and SIGCONT also go to all other descendants. After SIGKILL, those stay
    /// stopped until `reap` kills them.
    pub fn signal(&self, signal: Signal, asked: Option<ExitRequest>) -> Result<(), Errno> {
        let mut control = self.control.lock();
        if !control.owns_pid {
            return Err(Errno::ESRCH);
        }
        if let Some(asked) = asked {
            control.asked = match (control.asked, asked) {
                // The fault `crash-at` has asked the process to exit with this code at some output.
                // It may do so just before the kill arrives.
                (ExitRequest::Crash(code), ExitRequest::Kill) => ExitRequest::CrashOrKill(code),
                (_, asked) => asked,
            };
        }
        match signal {
            Signal::SIGSTOP => self.tree.send(signal),
            // Stop all processes first. Stopped processes start no new ones that would be missed,
            // and do not notice that others end.
            Signal::SIGKILL => self.tree.send(Signal::SIGSTOP),
            Signal::SIGCONT => self.tree.resume(),
            // The signal may end the main process, so find its descendants while they still have a
            // parent.
            _ => self.tree.scan(),
        }
        match killpg(self.group(), signal) {
            // macOS returns EPERM for a group whose dead leader was not reaped; Linux succeeds.
            Err(Errno::EPERM) if cfg!(target_os = "macos") => Ok(()),
            sent => sent,
        }
    }

    /// Kills the main process, and gives the other processes a moment to end by themselves.
    pub fn kill_main(&self) -> Result<(), Errno> {
        let mut control = self.control.lock();
        if !control.owns_pid {
            return Err(Errno::ESRCH);
        }
        (control.asked, control.is_only_main_killed) = (ExitRequest::Kill, true);
        self.tree.scan();
        kill(self.main_pid(), Signal::SIGKILL)
    }

    /// Records the exit that is expected from now on, without sending a signal.
    pub fn expect(&self, asked: ExitRequest) {
        self.control.lock().asked = asked;
    }

    /// Waits up to `limit` for a state that satisfies `wanted`.
    pub async fn until(
        &self,
        limit: Duration,
        wanted: impl FnMut(&ProcessState) -> bool,
    ) -> Option<ProcessState> {
        let mut seen = self.state.subscribe();
        let reached = tokio::time::timeout(limit, seen.wait_for(wanted)).await;
        reached.ok()?.ok().map(|state| *state)
    }

    /// Waits until the process has been reaped, and returns its exit.
    pub async fn ended(&self) -> Exit {
        let mut seen = self.state.subscribe();
        let dead = |state: &ProcessState| matches!(state, ProcessState::Exited { .. });
        match seen.wait_for(dead).await.map(|state| *state) {
            Ok(ProcessState::Exited { exit, .. }) => exit,
            _ => Exit::Unknown,
        }
    }

    /// Blocks until the process has been reaped, for at most `limit`.
    pub fn join(&self, limit: Duration) {
        let _ = self.reaped.lock().recv_timeout(limit);
    }

    pub fn last_lines(&self) -> Vec<String> {
        last_lines_of(&self.log, self.log_start)
    }

    fn main_pid(&self) -> Pid {
        Pid::from_raw(self.pid as i32)
    }

    /// Returns the id of the node's process group, which the main process leads.
    fn group(&self) -> Pid {
        self.main_pid()
    }

    /// Publishes each stop and continuation of the process until it ends, and then reaps it.
    fn wait(&self) -> Exit {
        let pid = self.pid;
        loop {
            let is_stopped = matches!(self.state(), ProcessState::Stopped { .. });
            // On macOS, a blocked wait does not wake up when a stopped process continues, so poll
            // instead.
            let must_poll = is_stopped && !wait::WAKES;
            // `peek` does not reap, so the process id stays reserved until `reap` holds the lock.
            match wait::peek(self.main_pid(), must_poll) {
                Ok(WaitEvent::Stopped | WaitEvent::Continued) => {
                    // This consumes the kernel's report. If a newer report has replaced it, that
                    // report has the current state.
                    let state = match wait::take_stop_or_continue(self.main_pid()) {
                        Some(WaitEvent::Stopped) => ProcessState::Stopped { pid },
                        Some(WaitEvent::Continued) => ProcessState::Running { pid },
                        _ => continue,
                    };
                    self.state.send_replace(state);
                }
                Ok(WaitEvent::Ended(_)) => {
                    self.await_orphans();
                    return self.reap();
                }
                Err(_) => {
                    self.control.lock().owns_pid = false;
                    return Exit::Unknown;
                }
            }
        }
    }

    /// If only the main process was killed, gives the others time to end by themselves.
    fn await_orphans(&self) {
        let until = Instant::now() + OUTLIVES_MAX;
        if !self.control.lock().is_only_main_killed {
            return;
        }
        while self.tree.census().processes > 0 && Instant::now() < until {
            thread::sleep(Duration::from_millis(2));
        }
    }

    /// Sends the event of an unexpected end, and only then publishes the new state. Whoever sees
    /// the state `Exited` can therefore rely on the event having been sent.
    fn report_exit(&self, exit: Exit, events: &UnboundedSender<ExitEvent>) {
        let pid = self.pid;
        let asked = self.control.lock().asked;
        let at = Instant::now();
        if !is_expected(asked, exit) {
            // Sending fails only if there is no listener.
            let _ = events.send(ExitEvent {
                node: self.node,
                pid,
                exit,
                asked,
                last_lines: self.last_lines(),
                log: self.log.clone(),
                at,
            });
        }

        self.state.send_replace(ProcessState::Exited { pid, exit });
    }

    /// Kills the remaining processes of the node, and reaps the dead main process.
    fn reap(&self) -> Exit {
        let mut control = self.control.lock();
        // The dead leader still reserves the group's number, so this only reaches the processes
        // that it left.
        let _ = killpg(self.group(), Signal::SIGKILL);
        self.tree.send(Signal::SIGKILL);
        let exit = wait::reap(self.main_pid());
        self.tree.release();
        control.owns_pid = false;
        control._stdin = None;
        exit
    }
}

/// Returns whether the last request to a process explains its exit.
fn is_expected(asked: ExitRequest, exit: Exit) -> bool {
    match (asked, exit) {
        (ExitRequest::Nothing, _) => false,
        // The process has damaged files or a failing disk, for example. It may refuse to go on, in
        // any way.
        (ExitRequest::Try, _) => true,
        // A node that is asked to end may exit with any code, even if the request was a kill.
        // `in_order` excludes only the codes of a panic or a crash, which would show a bug.
        (ExitRequest::Kill, exit) => exit.by_kill() || exit.in_order(),
        (ExitRequest::Crash(code), exit) => exit == Exit::Code(code),
        (ExitRequest::CrashOrKill(code), exit) => exit == Exit::Code(code) || exit.by_kill(),
        // A node that is too slow to shut down is killed, so a signal from outside is expected too.
        (ExitRequest::Stop, exit) => exit.in_order() || exit.from_outside(),
    }
}

pub(super) fn last_lines_of(log: &Path, start: u64) -> Vec<String> {
    log_tail(lines_from(log, start), LAST_LINES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_end_is_explained_only_by_what_was_asked() {
        assert!(!is_expected(ExitRequest::Nothing, Exit::Code(0)));
        assert!(is_expected(ExitRequest::Kill, Exit::Signal(9)));
        assert!(!is_expected(ExitRequest::Kill, Exit::Code(101)));
        assert!(is_expected(ExitRequest::Crash(86), Exit::Code(86)));
        assert!(!is_expected(ExitRequest::Crash(86), Exit::Code(101)));
        assert!(!is_expected(ExitRequest::Crash(86), Exit::Signal(9)));
        // nats-server and Java exit with codes like these when they are asked to end.
        for code in [0, 1, 2, 143] {
            assert!(is_expected(ExitRequest::Stop, Exit::Code(code)), "{code}");
        }
        assert!(is_expected(ExitRequest::Kill, Exit::Code(1)));
        assert!(is_expected(ExitRequest::Stop, Exit::Signal(15)));
        for crash in [Exit::Code(101), Exit::Code(139), Exit::Signal(6)] {
            assert!(!is_expected(ExitRequest::Stop, crash), "{crash}");
        }
    }

    #[test]
    fn a_tail_holds_whole_lines_of_this_process_alone() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        std::fs::write(&log, "before\nmine 1\nmine 2\n").unwrap();
        assert_eq!(last_lines_of(&log, 7), ["mine 1", "mine 2"]);
        let long: String = (0..5_000).map(|i| format!("line {i}\n")).collect();
        std::fs::write(&log, long).unwrap();
        let lines = last_lines_of(&log, 0);
        assert_eq!(lines.len(), LAST_LINES);
        assert_eq!(lines[0], "line 4980");
    }
}
