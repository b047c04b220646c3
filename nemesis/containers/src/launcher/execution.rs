//! Runs a command in a container, with the user and the variables of its first process.
//!
//! The *launcher* is the process that has started the container, by means of an OCI *runtime* such
//! as runc. The runtime starts the command and exits, and the launcher becomes the parent of the
//! orphan. So the launcher gets the command's true wait status, and does not wait for a daemon that
//! the command started and that still holds its output.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, PipeReader, PipeWriter, Read};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::process::Stdio;
use std::thread;
use std::time::Instant;

use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::WaitStatus;
use nix::unistd::Pid;
use serde_json::json;

use super::container::{Container, next_number};
use super::{harness_files, specification};

/// The longest wait for output before the command's status is checked again, in milliseconds.
const POLL_INTERVAL_MS: u8 = 5;

/// The size of a pipe, so one read takes all that a command has left in it (`man 7 pipe`).
const PIPE_BYTES: usize = 1 << 16;

/// The exit code for a command that cannot be started, as in a shell.
const NOT_STARTED: u8 = 127;

/// One command to run in a container, with the client that waits for it.
pub struct Execution<'a> {
    pub container: &'a Container,
    /// The client's connection. If it closes, the command is killed.
    pub client: &'a UnixStream,
    pub on_output: &'a mut dyn FnMut(&[u8]),
}

impl Execution<'_> {
    /// Runs the command. Returns its exit code, or `None` if it was killed, or failed while the
    /// container was ending. `variables` are the client's variables for Antithesis's SDKs.
    pub fn run(
        &mut self,
        command: &[String],
        variables: BTreeMap<String, String>,
    ) -> io::Result<Option<u8>> {
        let process = describe_process(self.container, command, variables)?;
        let (mut output, output_end) = io::pipe()?;
        let began = Instant::now();

        let code = match self.start(&process, output_end)? {
            Some(pid) => exit_code(self.wait(pid, began, &mut output)),
            None => Some(NOT_STARTED),
        };
        self.pass_output(&mut output, 0);

        // Keep draining the pipe, so that a daemon that the command started does not get SIGPIPE.
        thread::spawn(move || io::copy(&mut output, &mut io::sink()));
        Ok(code.filter(|code| *code == 0 || !self.container.is_ending()))
    }

    /// Starts the command, and returns its process id. Returns `None` if the runtime refused; the
    /// reason is then in the output.
    fn start(&self, process: &str, output: PipeWriter) -> io::Result<Option<Pid>> {
        let process_file = self
            .container
            .bundle
            .folder
            .join(format!("process-{}", next_number()));
        let pid_file = process_file.with_extension("pid");
        fs::write(&process_file, process)?;

        let mut runtime = self.container.exec_command(&process_file, &pid_file);
        let status = runtime
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            .status();
        let pid = fs::read_to_string(&pid_file)
            .ok()
            .and_then(|it| it.trim().parse().ok());

        for file in [process_file, pid_file] {
            let _ = fs::remove_file(file);
        }
        let is_started = status?.success();
        Ok(pid.filter(|_| is_started).map(Pid::from_raw))
    }

    fn wait(&mut self, pid: Pid, began: Instant, output: &mut PipeReader) -> WaitStatus {
        loop {
            self.pass_output(output, POLL_INTERVAL_MS);
            // `began` excludes an earlier process with the same id.
            if let Some(status) = self.container.status_of(pid, began) {
                return status;
            }

            // A client sends nothing after its request, so a readable socket means that it is gone.
            // The command has its own process group.
            if is_readable(self.client.as_fd(), 0) {
                let _ = killpg(pid, Signal::SIGKILL);
                return WaitStatus::Signaled(pid, Signal::SIGKILL, false);
            }
        }
    }

    /// Passes on the output that comes within this time.
    fn pass_output(&mut self, output: &mut PipeReader, milliseconds: u8) {
        if !is_readable(output.as_fd(), milliseconds) {
            return;
        }

        let mut buffer = vec![0; PIPE_BYTES];
        match output.read(&mut buffer) {
            Ok(size @ 1..) => (self.on_output)(&buffer[..size]),
            // The pipe is closed, so polling it would return at once. Wait on the client instead,
            // to avoid spinning.
            _ => drop(is_readable(self.client.as_fd(), milliseconds.min(1))),
        }
    }
}

/// Waits up to `milliseconds`, and returns whether a read would not block, as is also the case at
/// the end of the input.
fn is_readable(file: BorrowedFd<'_>, milliseconds: u8) -> bool {
    poll(&mut [PollFd::new(file, PollFlags::POLLIN)], milliseconds) == Ok(1)
}

fn exit_code(status: WaitStatus) -> Option<u8> {
    match status {
        WaitStatus::Exited(_, code) => Some(code as u8),
        WaitStatus::Signaled(_, signal, _) if signal != Signal::SIGKILL => Some(128 + signal as u8),
        _ => None,
    }
}

/// Returns the runtime's JSON description of the command: that of the first process, with other
/// arguments.
fn describe_process(
    container: &Container,
    command: &[String],
    variables: BTreeMap<String, String>,
) -> io::Result<String> {
    let mut process = container.bundle.process.clone();
    process["args"] = json!(command);

    // Give a test its own variables for Antithesis's SDKs, if the container has the folder that
    // they name. Otherwise the test's assertions would count for the node.
    if harness_files::can_take(&container.launch, &variables)
        && let Some(list) = process["env"].as_array_mut()
    {
        let own = harness_files::translate(&container.launch, variables)?;
        let is_replaced = |line: &str| {
            line.split_once('=')
                .is_some_and(|(name, _)| own.contains_key(name))
        };
        list.retain(|line| !line.as_str().is_some_and(is_replaced));
        list.extend(
            specification::variable_list(&own)
                .into_iter()
                .map(Into::into),
        );
    }
    Ok(process.to_string())
}
