//! Starts a container through an OCI runtime such as runc, stops it, and reaps its processes.
//!
//! This code runs in the *launcher*, the process that the harness starts for each node of a Compose
//! file. The launcher also executes *commands* in the container, such as health checks and tests.
//!
//! The runtime starts the container's first process, or a command, and then exits (`--detach`). The
//! launcher is a subreaper, so the kernel makes it the parent of these orphans. That is how it
//! learns their exit statuses.

use std::collections::VecDeque;
use std::fs;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Instant;

use nix::sys::resource::{Resource, setrlimit};
use nix::sys::signal::{SigHandler, Signal, kill, raise, signal};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use parking_lot::Mutex;

use super::bundle::Bundle;
use super::signals;
use crate::layout::Launch;

/// The number of exit statuses that are kept. Each client of a run can have one command under way,
/// and this is the maximum number of clients.
const ENDS_KEPT: usize = 1024;

pub struct Container {
    pub launch: Arc<Launch>,
    pub bundle: Arc<Bundle>,
    pub began: Instant,
    id: String,
    /// The container's first process.
    first: Pid,
    is_ending: AtomicBool,
    /// The other processes that the launcher adopted and that have ended, newest first, with the
    /// time of each end.
    ended: Mutex<VecDeque<(Instant, WaitStatus)>>,
    /// Keeps the container's standard input open.
    _input: Option<PipeWriter>,
}

#[derive(Clone, Copy, Debug)]
pub struct ContainerEnd {
    status: WaitStatus,
    /// True if the harness asked for a shutdown.
    pub was_asked: bool,
}

/// Returns a unique number for a container or a command of this launcher.
pub fn next_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

impl Container {
    /// Starts the container. Also returns the thread that copies its output.
    pub fn start(
        launch: &Arc<Launch>,
        bundle: &Arc<Bundle>,
    ) -> Result<(Arc<Container>, JoinHandle<()>), String> {
        let failed = |error: io::Error| format!("cannot run {}: {error}", launch.runtime.display());
        let id = format!("{}-{}", launch.node.name, next_number());
        let pid_file = bundle.folder.join(&id);

        // Use a pipe and not the log file: programs open `/dev/stdout` again, which would truncate
        // a file.
        let (output, output_end) = io::pipe().map_err(failed)?;
        let (input_end, input) = io::pipe().map_err(failed)?;
        let has_input = launch.service.process.has_input;

        let mut command = runtime_command(launch, bundle);
        command
            .args(["run", "--detach", "--no-new-keyring", "--pid-file"])
            .arg(&pid_file);
        command.arg("--bundle").arg(&bundle.folder).arg(&id);
        command.stdin(if has_input {
            input_end.into()
        } else {
            Stdio::null()
        });
        command
            .stdout(output_end.try_clone().map_err(failed)?)
            .stderr(output_end);

        let copying = thread::spawn(|| copy_output(output));
        let status = command.status().map_err(failed)?;
        // Close this process's write ends of the pipe, so that the copying can end.
        drop(command);

        let pid = fs::read_to_string(&pid_file)
            .ok()
            .and_then(|it| it.trim().parse().ok());
        let Some(pid) = pid.filter(|_| status.success()) else {
            let _ = copying.join();
            return Err(format!(
                "the container of {} could not be started",
                launch.node.name
            ));
        };

        let container = Container {
            launch: Arc::clone(launch),
            bundle: Arc::clone(bundle),
            began: Instant::now(),
            id,
            first: Pid::from_raw(pid),
            is_ending: AtomicBool::new(false),
            ended: Mutex::default(),
            _input: has_input.then_some(input),
        };
        Ok((Arc::new(container), copying))
    }

    /// Waits until the container ends. Stops it if the harness asks for that, by sending SIGTERM to
    /// the launcher.
    pub fn wait(&self) -> ContainerEnd {
        let mut was_asked = false;
        loop {
            if let Some(status) = self.reap() {
                self.is_ending.store(true, Ordering::Relaxed);
                return ContainerEnd { status, was_asked };
            }

            // This blocks until the next SIGCHLD or SIGTERM.
            if signals::next_is_stop() {
                was_asked = true;
                self.stop();
            }
        }
    }

    /// Reaps ended children, and returns the status of the first process if it has ended. Keeps the
    /// other statuses for `status_of`. This runs on the launcher's main thread, to which the kernel
    /// gives the orphans.
    fn reap(&self) -> Option<WaitStatus> {
        // The other threads wait for their own children.
        let flags = WaitPidFlag::WNOHANG | WaitPidFlag::__WNOTHREAD;
        loop {
            let status = waitpid(None, Some(flags)).ok()?;
            if status.pid()? == self.first {
                return Some(status);
            }

            let mut ended = self.ended.lock();
            ended.push_front((Instant::now(), status));
            ended.truncate(ENDS_KEPT);
        }
    }

    /// Returns the status of a command that started at `began`, if it has ended. Earlier statuses
    /// are ignored, because the process id may have been reused.
    pub fn status_of(&self, command: Pid, began: Instant) -> Option<WaitStatus> {
        let ended = self.ended.lock();
        let mut statuses = ended
            .iter()
            .take_while(|(at, _)| *at >= began)
            .map(|(_, status)| *status);
        statuses.find(|status| status.pid() == Some(command))
    }

    fn stop(&self) {
        self.is_ending.store(true, Ordering::Relaxed);
        let stop_signal = self.launch.service.stop_signal;

        if signals::is_deaf(self.first, stop_signal) {
            println!(
                "tribunal: the first process ignores its stop signal, so it is killed, as Docker would after a wait"
            );
            let _ = kill(self.first, Signal::SIGKILL);
        } else {
            // SAFETY: the call takes numbers. The process is not reaped yet, so its id is still its own.
            unsafe { libc::kill(self.first.as_raw(), stop_signal) };
        }
    }

    /// Returns whether the container is shutting down or has ended, so that the exit of a command
    /// in it means nothing.
    pub fn is_ending(&self) -> bool {
        // A process that exits has no command line any more.
        let words = fs::read(format!("/proc/{}/cmdline", self.first));
        self.is_ending.load(Ordering::Relaxed) || words.is_ok_and(|words| words.is_empty())
    }

    /// Returns the runtime's command that runs a process in the container, and writes the process's
    /// id to `pid_file`.
    pub fn exec_command(&self, process_file: &Path, pid_file: &Path) -> Command {
        let mut command = runtime_command(&self.launch, &self.bundle);
        command
            .args(["exec", "--detach", "--process"])
            .arg(process_file);
        command.arg("--pid-file").arg(pid_file).arg(&self.id);
        command
    }
}

/// Returns the beginning of a call to the runtime. The container should get no cgroup, because that
/// would remain after a SIGKILL of the launcher. Faults need only signals.
fn runtime_command(launch: &Launch, bundle: &Bundle) -> Command {
    let mut command = Command::new(&launch.runtime);
    command.arg("--root").arg(bundle.folder.join("state"));
    if launch.runtime.ends_with("crun") {
        command.args(["--cgroup-manager", "disabled"]);
    } else {
        // runc cannot turn cgroups off. With this flag, it goes on when it may not create one.
        command.args(["--rootless", "true"]);
    }

    // The harness's preloaded libraries are meant for the container, and not for the runtime. The
    // runtime must not use a systemd socket of the harness either.
    command.env_remove("LD_PRELOAD").env_remove("NOTIFY_SOCKET");
    signals::detach(&mut command);
    command
}

/// Copies the container's output to the log. Keeps reading after a write error, or the container
/// would block.
fn copy_output(mut output: PipeReader) {
    let mut buffer = vec![0; 1 << 16];
    loop {
        match output.read(&mut buffer) {
            Ok(0) => return,
            Ok(size) => drop(io::stderr().write_all(&buffer[..size])),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(_) => return,
        }
    }
}

impl ContainerEnd {
    pub fn is_success(self) -> bool {
        matches!(self.status, WaitStatus::Exited(_, 0))
    }

    /// Ends as the container did: dies of the same signal, or returns the same exit code.
    pub fn imitate(self) -> u8 {
        match self.status {
            WaitStatus::Exited(_, code) => code as u8,
            WaitStatus::Signaled(_, by, _) => die_of(by),
            _ => die_of(Signal::SIGKILL),
        }
    }
}

/// Kills this process with a signal, without a core dump. If the signal is blocked, returns the
/// exit code that a shell would report.
pub fn die_of(cause: Signal) -> u8 {
    let _ = setrlimit(Resource::RLIMIT_CORE, 0, 0);
    // SAFETY: this installs no handler function.
    let _ = unsafe { signal(cause, SigHandler::SigDfl) };
    let _ = raise(cause);
    128 + cause as u8
}
