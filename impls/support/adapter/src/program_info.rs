//! Finds out which program the nodes of a manifest run, and its version.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use tokio::time::timeout;

use crate::command::new_command;
use crate::system::CommandLine;

/// The time limit for printing a version. That takes milliseconds, or a second with a JVM or
/// through ssh.
const VERSION_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum length of a version, so that it fits on a line of a terminal.
const VERSION_CHARS_MAX: usize = 120;

/// Programs that only run the script in their first argument. Their names may end with a version.
const INTERPRETERS: [&str; 6] = ["python", "sh", "bash", "node", "ruby", "perl"];

pub(crate) const SHELLS: [&str; 2] = ["sh", "bash"];

/// The program that the nodes of a system run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProgramInfo {
    /// The program's file, if it is on this host.
    pub path: Option<PathBuf>,
    /// The version that the program reports, or the reason why it did not. `None` if there is no
    /// command to ask it.
    pub version: Option<Result<String, String>>,
}

/// The script that a command runs, or else its program.
pub(crate) fn main_file(command: &CommandLine) -> PathBuf {
    // The script is the first argument that is not a flag. `-c` and `-m` end the search, because no
    // script follows them.
    let is_switch =
        |word: &&String| word.starts_with('-') && !["-c", "-m"].contains(&word.as_str());
    let script = command.arguments.iter().find(|word| !is_switch(word));

    match script.map(PathBuf::from) {
        Some(script)
            if is_one_of(command, &INTERPRETERS) && script.is_absolute() && script.is_file() =>
        {
            script
        }
        _ => command.program.clone(),
    }
}

/// Returns whether a command only starts another program: it is a shell, or Tribunal itself.
pub(crate) fn is_wrapper(command: &CommandLine) -> bool {
    is_one_of(command, &SHELLS) || std::env::current_exe().is_ok_and(|own| own == command.program)
}

fn is_one_of(command: &CommandLine, programs: &[&str]) -> bool {
    let name = command.program.file_stem().unwrap_or_default();
    programs.contains(&name.to_string_lossy().trim_end_matches(char::is_numeric))
}

/// Runs a command in `folder`, and returns the first line that it prints.
pub(crate) async fn ask_version(line: &CommandLine, folder: &Path) -> Result<String, String> {
    let program = line.program.display();
    let mut command = new_command(line, folder);
    let output = timeout(VERSION_TIMEOUT, command.stdin(Stdio::null()).output()).await;
    let output = output
        .map_err(|_| format!("{program} did not finish within {VERSION_TIMEOUT:?}"))?
        .map_err(|error| format!("{program} cannot be run: {error}"))?;
    if !output.status.success() {
        return Err(format!("{program} ended with {}", output.status));
    }

    // Java prints its version to standard error.
    let printed = [output.stdout, output.stderr].join(&b'\n');
    let printed = String::from_utf8_lossy(&printed);
    let mut lines = printed.lines().map(str::trim);
    match lines.find(|line| !line.is_empty()) {
        Some(line) => Ok(line.chars().take(VERSION_CHARS_MAX).collect()),
        None => Err(format!("{program} printed nothing")),
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    fn command(program: &str, arguments: &[&str]) -> CommandLine {
        CommandLine {
            program: program.into(),
            arguments: arguments.iter().map(|word| (*word).to_owned()).collect(),
            environment: [].into(),
        }
    }

    #[test]
    fn the_main_file_of_an_interpreter_is_its_script() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let script = file.path().to_str().unwrap();
        for (program, arguments, expected) in [
            ("/bin/python3.11", &[script][..], script),
            ("/bin/python3", &["-B", "-u", script], script),
            ("/bin/python3", &["-m", script], "/bin/python3"),
            ("/bin/sh", &["-c"], "/bin/sh"),
            ("/bin/mykv", &[script], "/bin/mykv"),
        ] {
            let found = main_file(&command(program, arguments));
            assert_eq!(found, Path::new(expected));
        }
    }

    #[tokio::test]
    async fn a_version_is_the_first_line_of_a_command_that_succeeds() {
        for (script, expected) in [
            ("echo; echo kv 1.2; echo more", Ok("kv 1.2")),
            ("echo kv 1.3 >&2", Ok("kv 1.3")),
            ("echo usage; exit 2", Err("sh ended with exit status: 2")),
            ("true", Err("sh printed nothing")),
        ] {
            let version = ask_version(&command("sh", &["-c", script]), Path::new("/")).await;
            assert_eq!(version.as_deref().map_err(String::as_str), expected);
        }
    }
}
