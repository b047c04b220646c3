//! The short-lived process that the harness runs in place of a probe or a command in a container.
//! It sends a request to the node's *launcher*, the process that has started the container, and
//! relays the output and the exit code.

use std::io::{self, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;

use nix::sys::signal::Signal;

use super::container::die_of;
use super::harness_files::sdk_variables;
use super::requests::{Reply, Request, SOCKET};
use crate::layout::SCRATCH;

const NOT_RUNNING: &str = "its container does not run";

/// Returns 0 if the container of the node in this folder is ready. Otherwise prints the reason and
/// returns 1.
pub fn ask_ready(folder: &Path) -> u8 {
    ask(folder, &Request::Ready).unwrap_or_else(|_| {
        println!("{NOT_RUNNING}");
        1
    })
}

/// Runs a command in the container of the node in `folder`, and returns its exit code. If the
/// container is down or goes down, this process is killed, as the command would be. The folder may
/// also be named after a service with several nodes, which means its first node.
pub fn execute(folder: &Path, command: &[&str]) -> Result<u8, String> {
    let first_node = folder.with_file_name(format!(
        "{}-1",
        folder.file_name().unwrap_or_default().display()
    ));
    let mut folders = [folder, &first_node].into_iter();
    // Only a node with a container has the folder `SCRATCH`, which holds the files of its launcher.
    let Some(folder) = folders.find(|it| it.join(SCRATCH).is_dir()) else {
        let name = folder.file_name().unwrap_or_default();
        return Err(format!("{} is no container of this run", name.display()));
    };

    let request = Request::Execute {
        command: command.iter().map(|word| word.to_string()).collect(),
        // The environment variables that tell Antithesis's SDKs where to write their output.
        variables: sdk_variables(),
    };
    Ok(ask(folder, &request).unwrap_or_else(|_| {
        println!("tribunal: the command was killed, or {NOT_RUNNING}");
        die_of(Signal::SIGKILL)
    }))
}

/// Sends a request to the launcher, prints the output, and returns the exit code.
fn ask(folder: &Path, request: &Request) -> io::Result<u8> {
    // Connect by a relative path, because the whole path may be too long for a socket.
    std::env::set_current_dir(folder.join(SCRATCH))?;
    let mut launcher = UnixStream::connect(SOCKET)?;
    launcher.write_all((serde_json::to_string(request)? + "\n").as_bytes())?;

    let mut output = io::stdout();
    loop {
        match Reply::receive(&launcher)? {
            Reply::Output(bytes) => output.write_all(&bytes).and_then(|()| output.flush())?,
            Reply::Exit(code) => return Ok(code),
        }
    }
}
