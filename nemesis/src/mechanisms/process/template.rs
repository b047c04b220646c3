//! Starts a node in Python by a fork, in virtual time.
//!
//! A simulation restarts nodes all the time, and the interpreter and its standard modules would
//! take about half of its time to load. So each such node has a *template*: a process with the
//! node's setup that has loaded them, and that forks a copy for each start (template.py). The
//! template runs none of the node's own code. So a copy knows no earlier time, file or peer, and
//! Python's hooks for a fork give it new random numbers.

use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Child, Stdio};
use std::time::Duration;

use super::NodeCommand;
use super::sandbox::set_adopts_orphans;

const PROGRAM: &str = include_str!("template.py");

/// The options of Python that take no value, and that change nothing on which a template relies.
const PLAIN_OPTIONS: [&str; 4] = ["-u", "-B", "-O", "-OO"];

/// The time after which a silent template counts as failed. A working one takes almost none.
const REPLY_TIME_MAX: Duration = Duration::from_secs(10);

pub(super) struct Template {
    process: Child,
    /// The other end of the template's standard input.
    control: BufReader<UnixStream>,
}

/// Returns the command that starts a template for a node, or `None` unless that is a script or a
/// module of Python.
pub(super) fn command_for(node: &NodeCommand) -> Option<NodeCommand> {
    let version = node.program.file_name()?.to_str()?.strip_prefix("python")?;
    let is_version = version.chars().all(|it| it.is_ascii_digit() || it == '.');
    let mut arguments = node.arguments.iter();
    let options = arguments.position(|it| !PLAIN_OPTIONS.contains(&it.as_str()))?;
    let first = &node.arguments[options];
    if !is_version || first.starts_with('-') && first != "-m" {
        return None;
    }

    let mut command = node.clone();
    let program = ["-c".to_owned(), PROGRAM.to_owned()];
    command.arguments.splice(options..options, program);
    Some(command)
}

impl Template {
    /// Starts a template with `launch`, which gets its standard input.
    pub fn start(launch: impl FnOnce(Stdio) -> io::Result<Child>) -> io::Result<Template> {
        let (control, input) = UnixStream::pair()?;
        control.set_read_timeout(Some(REPLY_TIME_MAX))?;
        Ok(Template {
            process: launch(OwnedFd::from(input).into())?,
            control: BufReader::new(control),
        })
    }

    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Starts a copy as a child of this process, and returns its id. Fails if the template has
    /// ended, as it does when it cannot make faithful copies.
    pub fn copy(&mut self) -> io::Result<u32> {
        let mut reply = String::new();
        set_adopts_orphans(true)?;
        let request = std::process::id().to_string();
        let asked = self.control.get_mut().write_all(request.as_bytes());
        let replied = asked.and_then(|()| self.control.read_line(&mut reply));
        set_adopts_orphans(false)?;

        replied?;
        reply.trim_end().parse().map_err(io::Error::other)
    }
}

impl Drop for Template {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments_for(line: &str) -> Option<String> {
        let mut words = line.split(' ').map(str::to_owned);
        let node = NodeCommand {
            program: words.next().unwrap().into(),
            arguments: words.collect(),
            environment: Default::default(),
            directory: Default::default(),
            log: Default::default(),
        };
        let arguments = command_for(&node)?.arguments.join(" ");
        Some(arguments.replace(PROGRAM, "TEMPLATE"))
    }

    #[test]
    fn only_a_script_or_a_module_of_python_gets_a_template() {
        for (line, arguments) in [
            ("python3 a.py -u", Some("-c TEMPLATE a.py -u")),
            ("/bin/python3.12 -u -m a b", Some("-u -c TEMPLATE -m a b")),
            ("python3 -X dev a.py", None),
            ("python3 -c pass", None),
            ("python3 -u", None),
            ("python-server a.py", None),
            ("node a.js", None),
        ] {
            assert_eq!(arguments_for(line).as_deref(), arguments, "{line}");
        }
    }
}
