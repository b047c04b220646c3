//! The hidden command by which this program does jobs for containers in other processes.
//!
//! The *janitor* is a process that outlives the command, and then cleans up the folders of its
//! runs.
//!
//! | words | job |
//! |---|---|
//! | `run` | is the node in the working folder: starts its container, and serves it |
//! | `ready FOLDER` | exits with 0 if the container of that node serves |
//! | `exec FOLDER COMMAND…` | runs a command in it |
//! | `view RUN COMMAND…` | runs a test on the host, with the bind mounts of that run |
//! | `hide PATH… -- COMMAND…` | runs a build, for which these paths do not exist |
//! | `unpack FOLDER NAME ID`, `remove FOLDER` | change the cache of images |
//! | `clean-up` | is the janitor |

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

use crate::compose::builds::hiding;
use crate::disks::view;
use crate::images::unpack;
use crate::launcher::{self, client};
use crate::{HELPER_COMMAND, START_FAILURE, session};

/// Returns a command that runs this program as a helper for `job`.
pub fn command(job: &str) -> Result<Command, String> {
    let program =
        std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
    let mut command = Command::new(program);
    command.args([HELPER_COMMAND, job]);
    Ok(command)
}

/// Does the job that the words after [`HELPER_COMMAND`] name, and returns the exit code.
pub fn run_helper(words: &[OsString]) -> u8 {
    let words: Vec<String> = words
        .iter()
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();

    run_job(&words).unwrap_or_else(|why| {
        eprintln!("{why}");
        START_FAILURE
    })
}

fn run_job(words: &[&str]) -> Result<u8, String> {
    match words {
        ["run"] => return launcher::run(),
        ["ready", folder] => return Ok(client::ask_ready(Path::new(folder))),
        ["exec", folder, command @ ..] if !command.is_empty() => {
            return client::execute(Path::new(folder), command);
        }
        // `execute` replaces this process, so it returns only if it fails.
        ["view", run, program, arguments @ ..] => {
            return Err(view::execute(Path::new(run), program, arguments));
        }
        ["hide", rest @ ..]
            if let Some(end) = rest.iter().position(|word| *word == "--")
                && let (hidden, [_, program, arguments @ ..]) = rest.split_at(end) =>
        {
            session::become_root()?;
            return Err(hiding::execute(hidden, program, arguments));
        }
        ["unpack", folder, name, id] => {
            // The files of an image belong to several users. Only root of a user namespace can
            // create or remove such files.
            session::become_root()?;
            unpack::unpack(Path::new(folder), name, id)?;
        }
        ["remove", folder] => {
            session::become_root()?;
            unpack::remove(Path::new(folder))?;
        }
        ["clean-up"] => session::clean_up_after_end(),
        _ => {
            return Err(format!(
                "`{HELPER_COMMAND}` is started by a run; try `run compose.yaml`"
            ));
        }
    }
    Ok(0)
}
