//! Runs probes and commands in the container, for the processes of [`client`](super::client).
//!
//! A client sends one line of JSON. It gets lines of JSON back, and the last one has an exit code. If
//! the container ends first, there is no such line. If the client goes away, its command is killed.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::container::{Container, next_number};
use super::{harness_files, readiness, specification};
use crate::layout::{Launch, SCRATCH};
use crate::stack::Readiness;

/// The socket in a node's scratch folder.
pub const SOCKET: &str = "socket";

/// The least pause after a health check that has failed. The harness asks far more often, and a check
/// takes processor time from the server that it waits for.
const HEALTH_INTERVAL: Duration = Duration::from_millis(100);

/// The pause after an error, such as a lack of descriptors under a fault.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The runtime's exit code for a process that was killed.
const KILLED: i32 = 128 + Signal::SIGKILL as i32;

#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Ready,
    Execute {
        command: Vec<String>,
        /// The variables that the client has for Antithesis's SDKs.
        variables: BTreeMap<String, String>,
    },
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Reply {
    Output(String),
    Exit(u8),
}

#[derive(Clone, Default)]
enum NodeState {
    #[default]
    Starting,
    Running(Arc<Container>),
    /// It was a job, and has done its work.
    Finished,
}

#[derive(Clone, Default)]
pub struct RequestServer {
    state: Arc<Mutex<NodeState>>,
    /// The end of the last health check that has failed, and the reason.
    last_failure: Arc<Mutex<Option<(Instant, String)>>>,
}

impl RequestServer {
    pub fn start(launch: &Launch) -> Result<RequestServer, String> {
        // The whole path may be too long for a socket.
        let path = Path::new(SCRATCH).join(SOCKET);
        let _ = fs::remove_file(&path);
        let listener = UnixListener::bind(&path);
        let listener = listener
            .map_err(|error| format!("{} cannot take requests: {error}", launch.node.name))?;

        let server = RequestServer::default();
        let serving = server.clone();
        thread::spawn(move || {
            for client in listener.incoming() {
                let serving = serving.clone();
                match client {
                    // An error ends the connection, which the client reports.
                    Ok(client) => drop(thread::spawn(move || serving.answer(&client))),
                    Err(_) => thread::sleep(POLL_INTERVAL),
                }
            }
        });
        Ok(server)
    }

    pub fn serve(&self, container: Arc<Container>) {
        *self.state.lock() = NodeState::Running(container);
    }

    pub fn note_finished(&self) {
        *self.state.lock() = NodeState::Finished;
    }

    fn answer(&self, client: &UnixStream) -> io::Result<()> {
        let mut line = String::new();
        BufReader::new(client).read_line(&mut line)?;
        let state = self.state.lock().clone();

        let exit = match (serde_json::from_str(&line)?, state) {
            (Request::Ready, NodeState::Finished) => Some(0),
            (Request::Ready, NodeState::Running(container)) => match self.check(&container, client)
            {
                Ok(()) => Some(0),
                Err(why) => send(client, &Reply::Output(why)).map(|()| Some(1))?,
            },
            (Request::Execute { command, variables }, NodeState::Running(container)) => {
                let mut pass_on = |text: String| drop(send(client, &Reply::Output(text)));
                execute(&container, &command, variables, client, &mut pass_on)?
            }
            (_, NodeState::Starting | NodeState::Finished) => None,
        };
        exit.map_or(Ok(()), |code| send(client, &Reply::Exit(code)))
    }

    /// Returns why the container does not serve.
    fn check(&self, container: &Container, client: &UnixStream) -> Result<(), String> {
        let Readiness::Health { command, .. } = &container.launch.service.readiness else {
            return readiness::check_ports(container);
        };
        if let Some((at, why)) = &*self.last_failure.lock()
            && at.elapsed() < HEALTH_INTERVAL
        {
            return Err(why.clone());
        }

        let mut output = String::new();
        let exit = execute(container, command, BTreeMap::new(), client, &mut |text| {
            output += &text
        });
        let last_line = output.trim().lines().last().map(|line| format!(": {line}"));
        let why = match exit {
            Ok(Some(0)) => {
                readiness::note_serving(&container.launch);
                return Ok(());
            }
            Ok(Some(code)) => format!(
                "its health check exited with {code}{}",
                last_line.unwrap_or_default()
            ),
            Ok(None) => "its health check was cut short".to_owned(),
            Err(error) => format!("its health check cannot be run: {error}"),
        };

        *self.last_failure.lock() = Some((Instant::now(), why.clone()));
        Err(why)
    }
}

fn send(mut client: &UnixStream, reply: &Reply) -> io::Result<()> {
    client.write_all((serde_json::to_string(reply)? + "\n").as_bytes())
}

/// Runs a command with the user and the variables of the first process. Returns its exit code, unless
/// it was killed or the container is ending.
fn execute(
    container: &Container,
    command: &[String],
    variables: BTreeMap<String, String>,
    client: &UnixStream,
    on_output: &mut dyn FnMut(String),
) -> io::Result<Option<u8>> {
    let number = next_number();
    let (process_file, pid_file) = (
        format!("process-{number}.json"),
        format!("process-{number}.pid"),
    );
    let folder = &container.bundle.folder;
    fs::write(
        folder.join(&process_file),
        describe_process(container, command, variables)?,
    )?;

    let (output, output_end) = io::pipe()?;
    let mut runtime = container.exec_command(&process_file, &pid_file);
    runtime
        .stdin(Stdio::null())
        .stdout(output_end.try_clone()?)
        .stderr(output_end);
    let mut child = runtime.spawn()?;
    drop(runtime);

    let is_over = AtomicBool::new(false);
    let status = thread::scope(|threads| {
        threads.spawn(|| kill_if_abandoned(client, &folder.join(&pid_file), &is_over));
        read_lines(output, on_output);
        let status = child.wait();

        is_over.store(true, Ordering::Relaxed);
        let _ = client.shutdown(Shutdown::Read);
        status
    })?;
    for file in [process_file, pid_file] {
        let _ = fs::remove_file(folder.join(file));
    }

    let code = status
        .code()
        .filter(|code| *code == 0 || *code != KILLED && !container.is_ending());
    Ok(code.map(|code| code as u8))
}

fn describe_process(
    container: &Container,
    command: &[String],
    variables: BTreeMap<String, String>,
) -> io::Result<String> {
    let mut process = container.bundle.process.clone();
    process["args"] = json!(command);

    // Otherwise its assertions count for the node.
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

/// Passes whole lines on, so that no character is cut in two.
fn read_lines(output: impl Read, on_output: &mut dyn FnMut(String)) {
    const LINE_BYTES_MAX: u64 = 1 << 16;
    let mut output = BufReader::new(output);
    let mut line = Vec::new();

    while output
        .by_ref()
        .take(LINE_BYTES_MAX)
        .read_until(b'\n', &mut line)
        .is_ok_and(|size| size > 0)
    {
        on_output(String::from_utf8_lossy(&line).into_owned());
        line.clear();
    }
}

/// A client sends nothing after its request, so a read ends only when it is gone.
fn kill_if_abandoned(mut client: &UnixStream, pid_file: &Path, is_over: &AtomicBool) {
    let _ = client.read_to_end(&mut Vec::new());

    while !is_over.load(Ordering::Relaxed) {
        // The runtime gives the process a group of its own.
        if let Some(pid) = fs::read_to_string(pid_file)
            .ok()
            .and_then(|it| it.trim().parse().ok())
        {
            let _ = killpg(Pid::from_raw(pid), Signal::SIGKILL);
            return;
        }
        thread::sleep(POLL_INTERVAL);
    }
}
