//! The server in the *launcher*, which is the process that has started a node's container. It runs
//! probes and commands in the container for the processes of [`client`](super::client).
//!
//! A client sends one line of JSON, and gets a [`Reply`] for each piece of output and one for the
//! exit code. If the container ends first, the exit code is missing.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::container::Container;
use super::execution::Execution;
use super::readiness::ReadinessCheck;
use crate::layout::{Launch, SCRATCH};

/// The socket in a node's scratch folder.
pub const SOCKET: &str = "socket";

/// The pause after an error, such as a lack of descriptors under a fault.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Ready,
    Execute {
        command: Vec<String>,
        /// The variables that the client has for Antithesis's SDKs.
        variables: BTreeMap<String, String>,
    },
}

/// A reply to a client. It is sent as a four-byte number: an exit code, or the negated length of
/// the output that follows.
pub enum Reply {
    Output(Vec<u8>),
    Exit(u8),
}

impl Reply {
    fn send(&self, mut client: &UnixStream) -> io::Result<()> {
        let (number, bytes) = match self {
            // A length of 0 would be read as exit code 0.
            Reply::Output(bytes) if bytes.is_empty() => return Ok(()),
            Reply::Output(bytes) => (-(bytes.len() as i32), &bytes[..]),
            Reply::Exit(code) => (i32::from(*code), &[][..]),
        };
        client.write_all(&[&number.to_ne_bytes(), bytes].concat())
    }

    pub fn receive(mut launcher: &UnixStream) -> io::Result<Reply> {
        let mut number = [0; 4];
        launcher.read_exact(&mut number)?;
        let number = i32::from_ne_bytes(number);
        if number >= 0 {
            return Ok(Reply::Exit(number as u8));
        }

        let mut bytes = vec![0; number.unsigned_abs() as usize];
        launcher.read_exact(&mut bytes)?;
        Ok(Reply::Output(bytes))
    }
}

#[derive(Clone, Default)]
enum NodeState {
    #[default]
    Starting,
    Running(Arc<Container>),
    /// The container was a job, and has done its work.
    Finished,
}

#[derive(Clone, Default)]
pub struct RequestServer {
    state: Arc<Mutex<NodeState>>,
    readiness: Arc<ReadinessCheck>,
}

impl RequestServer {
    pub fn start(launch: &Launch) -> Result<RequestServer, String> {
        // Use a relative path, because the whole path may be too long for a socket.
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
            (Request::Ready, NodeState::Running(container)) => {
                match self.readiness.run(&container, client) {
                    Ok(()) => Some(0),
                    Err(why) => Reply::Output(why.into_bytes())
                        .send(client)
                        .map(|()| Some(1))?,
                }
            }
            (Request::Execute { command, variables }, NodeState::Running(container)) => {
                let mut execution = Execution {
                    container: &container,
                    client,
                    on_output: &mut |bytes| drop(Reply::Output(bytes.to_vec()).send(client)),
                };
                execution.run(&command, variables)?
            }
            (_, NodeState::Starting | NodeState::Finished) => None,
        };
        exit.map_or(Ok(()), |code| Reply::Exit(code).send(client))
    }
}
