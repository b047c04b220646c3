//! Runs a user's model of an object, against which a history is checked. The model is a program
//! that answers each line of JSON with one line of JSON.
//!
//! The checker waits for every reply, so the exchange blocks and needs no second thread. A watchdog
//! kills a model that does not reply, which ends the wait.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, ChildStderr, ChildStdin, ChildStdout, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tribunal_histories::numbers;

use crate::command::{blocking_command, describe_status};
use crate::log_tail::{cause_in, log_tail};
use crate::process_group::kill_group;
use crate::python_helpers;
use crate::start_limit::start_limit;
use crate::system::CommandLine;

/// The time limit for each reply after the first.
const REPLY_TIMEOUT: Duration = Duration::from_secs(15);

/// The watchdog's interval. It counts ticks rather than real time, so that a model is not blamed
/// while the harness is suspended.
const TICK: Duration = Duration::from_millis(250);

const LINE_BYTES_MAX: u64 = 64 << 20;

/// The number of lines of standard error that are kept, which is enough for a stack trace.
const LOG_LINES: usize = 100;
const LOG_LINE_BYTES_MAX: u64 = 1_000;

/// A running model. Dropping it ends the program.
#[derive(Debug)]
pub struct ModelProcess {
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    /// The buffer for a request, and then for its reply.
    line: Vec<u8>,
    watched: Arc<Watched>,
    /// The thread that reads the model's standard error, and returns its last lines.
    log: Option<JoinHandle<Vec<String>>>,
}

/// The state that a model's handle shares with its watchdog.
#[derive(Debug)]
struct Watched {
    /// The model's process. `None` once it has been waited for, because its id may then belong to
    /// another process.
    child: Mutex<Option<Child>>,
    /// The number of requests plus replies. This one number tells the watchdog whether a request is
    /// open, and whether the model has made progress since the last tick.
    messages: AtomicU64,
    /// True if the watchdog has killed the model.
    is_late: AtomicBool,
    start_limit: Duration,
}

impl ModelProcess {
    /// Starts a model in `folder`, and returns its reply to `hello`. Errors continue a sentence that
    /// begins with "the model".
    pub fn start<R: DeserializeOwned>(
        command: &CommandLine,
        folder: &Path,
        hello: &str,
    ) -> Result<(ModelProcess, R), String> {
        let cannot_start =
            |error| format!("cannot be started: {}: {error}", command.program.display());
        let mut command = command.clone();
        // Supply the Python modules that a model can import, such as `tribunal_model`. Their
        // temporary folder is removed on return. Python has imported them by the time it replies.
        let _helpers = python_helpers::supply_briefly(&mut command).map_err(cannot_start)?;
        let mut process = ModelProcess::spawn(&command, folder).map_err(cannot_start)?;

        // Skip lines until one looks like JSON, because a script may print before its helper
        // redirects the output.
        process.exchange(hello, |line| line.starts_with(b"{\""))?;
        let reply = process.parse_reply()?;
        Ok((process, reply))
    }

    /// Sends one line, and returns the reply. After an error, the process is unusable.
    pub fn request<R: DeserializeOwned>(&mut self, request: &str) -> Result<R, String> {
        self.exchange(request, |line| !line.trim_ascii().is_empty())?;
        self.parse_reply()
    }

    fn spawn(command: &CommandLine, folder: &Path) -> io::Result<ModelProcess> {
        let start_limit = start_limit(command);
        let mut command = blocking_command(command, folder);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.stderr(Stdio::piped()).spawn()?;
        let input = child.stdin.take().expect("it is piped");
        let output = child.stdout.take().expect("it is piped");
        let errors = child.stderr.take().expect("it is piped");

        let watched = Arc::new(Watched {
            child: Mutex::new(Some(child)),
            messages: AtomicU64::new(0),
            is_late: AtomicBool::new(false),
            start_limit,
        });
        let weak = Arc::downgrade(&watched);
        thread::spawn(move || watch(&weak));

        Ok(ModelProcess {
            input,
            output: BufReader::new(output),
            line: Vec::new(),
            watched,
            log: Some(thread::spawn(move || last_lines(errors))),
        })
    }

    /// Sends a request, and reads until a line is the reply.
    fn exchange(&mut self, request: &str, is_reply: fn(&[u8]) -> bool) -> Result<(), String> {
        self.watched.messages.fetch_add(1, Relaxed);
        self.line.clear();
        self.line.extend(request.as_bytes());
        self.line.push(b'\n');
        // If the model has ended, the read below reports it.
        let _ = self.input.write_all(&self.line);

        loop {
            self.line.clear();
            let mut limited = (&mut self.output).take(LINE_BYTES_MAX);
            if !matches!(limited.read_until(b'\n', &mut self.line), Ok(1..)) {
                return Err(self.describe_end());
            }
            if self.line.len() as u64 == LINE_BYTES_MAX {
                return Err(format!("wrote a line of more than {LINE_BYTES_MAX} bytes"));
            }
            if is_reply(&self.line) {
                self.watched.messages.fetch_add(1, Relaxed);
                return Ok(());
            }
        }
    }

    fn parse_reply<R: DeserializeOwned>(&self) -> Result<R, String> {
        numbers::from_json(&self.line).map_err(|error| {
            let text = String::from_utf8_lossy(self.line.trim_ascii());
            format!(
                "wrote `{text:.200}`, which is not a reply ({error}); write log messages to stderr"
            )
        })
    }

    /// Describes how the model ended, with the cause from its standard error.
    fn describe_end(&mut self) -> String {
        let how = self.watched.end();
        if self.watched.is_late.load(Relaxed) {
            let limit = self.watched.reply_limit();
            return format!(
                "was silent for {limit:?}; does it loop forever, or not flush its output?"
            );
        }

        let lines = self.log.take().and_then(|log| log.join().ok());
        let lines = lines.unwrap_or_default();
        match cause_in(&lines).or_else(|| log_tail(lines, 1).pop()) {
            Some(why) => format!("{how}: {why}"),
            // `serve` is the function of `tribunal_model` that answers the requests.
            None => format!("{how} and printed nothing; does it call `serve`?"),
        }
    }
}

impl Drop for ModelProcess {
    fn drop(&mut self) {
        self.watched.end();
    }
}

impl Watched {
    /// The time limit for the reply to the open request.
    fn reply_limit(&self) -> Duration {
        // The first reply includes the time to start the program.
        if self.messages.load(Relaxed) <= 1 {
            self.start_limit
        } else {
            REPLY_TIMEOUT
        }
    }

    /// Kills the model and its children, and describes how it ended.
    fn end(&self) -> String {
        let Some(mut child) = self.child.lock().take() else {
            return "ended".to_owned();
        };

        // With a request open, and no timeout, the model has probably closed its output. An
        // interpreter does that just before it exits. Wait, so that the kill does not replace its
        // exit status.
        if is_request_open(self.messages.load(Relaxed)) && !self.is_late.load(Relaxed) {
            thread::sleep(TICK);
        }
        kill_group(&mut child);
        match child.wait() {
            Ok(status) => describe_status(status),
            Err(error) => format!("ended: {error}"),
        }
    }
}

/// Returns whether a request awaits its reply, after this many requests plus replies.
fn is_request_open(messages: u64) -> bool {
    messages % 2 == 1
}

/// The watchdog. Kills the model when a request has been open for too long, and returns when the
/// model is gone.
fn watch(watched: &Weak<Watched>) {
    let (mut last, mut waited) = (0, Duration::ZERO);
    loop {
        thread::sleep(TICK);
        let Some(watched) = watched.upgrade() else {
            return;
        };

        let messages = watched.messages.load(Relaxed);
        waited += TICK;
        // Restart the count after any progress, and while no request is open.
        if messages != last || !is_request_open(messages) {
            (last, waited) = (messages, Duration::ZERO);
        }
        if waited >= watched.reply_limit() {
            watched.is_late.store(true, Relaxed);
            watched.end();
            return;
        }
    }
}

/// Reads the model's standard error to its end, and returns the last lines.
fn last_lines(errors: ChildStderr) -> Vec<String> {
    let mut errors = BufReader::new(errors);
    let mut lines = VecDeque::new();
    loop {
        let mut line = Vec::new();
        let mut limited = (&mut errors).take(LOG_LINE_BYTES_MAX);
        if !matches!(limited.read_until(b'\n', &mut line), Ok(1..)) {
            return lines.into();
        }

        let line = String::from_utf8_lossy(line.trim_ascii_end()).into_owned();
        tracing::info!("the model printed: {line}");
        if lines.len() == LOG_LINES {
            lines.pop_front();
        }
        lines.push_back(line);
    }
}
