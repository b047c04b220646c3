//! Runs a driver: a client program for a system, in any language, that exchanges lines of JSON.
//!
//! ```text
//!   > {"type":"hello","version":1,"nodes":{"n1":"127.1.0.1"}}    < {"type":"hello_ok","version":1}
//!   > {"type":"open","client":7,"node":"n1","address":"127.1.0.1"}    < {"type":"open_ok","client":7}
//!   > {"type":"invoke","client":7,"id":12,"f":"read","key":3}    < {"type":"ok","id":12,"value":5}
//!                                       or "fail": it never takes effect; or "info": unknown
//!   > {"type":"close","client":7}
//! ```
//!
//! One driver process serves many clients, and answers in any order. If it exits or breaks the
//! protocol, its open operations end with `info`, and it is restarted. Such a failure says nothing
//! about the system. But a response that is lost in this way may have been wrong, so
//! [`Driver::unreadable_answer`] reports it.
//!
//! The types, from the outside in:
//!
//! - `DriverClient` is one client of the workload. At its first operation, it sends `open` to one
//!   of the processes.
//! - `Driver` is the pool of those processes, usually just one. Each has a `DriverSlot`, in which
//!   it is started and restarted on demand.
//! - `DriverProcess` is one running process. One task writes the requests to its input. Another
//!   reads its output, and hands each response to the caller that waits for it in `OpenRequests`.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io;
use std::panic::UnwindSafe;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use tribunal_histories::objects::{AnswerKind, signature};
use tribunal_histories::{Value, numbers};

use crate::antithesis;
use crate::command::describe_status;
use crate::fd_exhaustion::track_fds;
use crate::log_tail::{cause_in, lines_from, log_tail};
use crate::node_names::{node_name, parse_node};
use crate::start_limit::start_limit;
use crate::system::{BoxFuture, Client, CommandLine, Completion, Invocation, NodeNumber};

const VERSION: u32 = 1;

/// The minimum time between restarts of a driver that keeps exiting.
const RESTART_AFTER: Duration = Duration::from_millis(250);

/// The number of exits without a single completed operation after which the harness gives up on a
/// driver.
const EXITS_MAX: usize = 4;

const LINE_BYTES_MAX: u64 = 64 << 20;

/// The start of the line that the helper libraries for drivers log before they exit because they
/// cannot send a response. Users keep copies of every version of the helpers, so this is the only
/// sign to rely on.
const UNSENDABLE_ANSWER: &str = "perform returned ";

/// All driver processes of a run.
#[derive(Debug)]
pub struct Driver {
    command: CommandLine,
    folder: PathBuf,
    log: PathBuf,
    /// The address of each node, by its name.
    nodes: BTreeMap<String, String>,
    slots: Vec<tokio::sync::Mutex<DriverSlot>>,
    next_client: AtomicU64,
    next_id: AtomicU64,
    exits: Arc<Mutex<ExitLog>>,
    /// True if the operations are the user's own, so that their names say nothing about their
    /// responses.
    has_own_operations: bool,
}

/// The place of one driver process, with the time of its last start.
#[derive(Debug, Default)]
struct DriverSlot {
    process: Option<Arc<DriverProcess>>,
    started: Option<Instant>,
}

/// A record of the drivers' exits in a run.
#[derive(Debug, Default)]
struct ExitLog {
    /// True if any operation has ever received a response.
    has_served: bool,
    count: usize,
    /// The reason for the first exit.
    first: String,
    /// The reason for the first exit that lost a response.
    unreadable: Option<String>,
}

/// The reason why a driver sends no more responses.
struct DriverEnd {
    /// The reason, as the rest of a sentence that begins with `the driver`.
    why: String,
    /// True if the driver had a response from the system, but failed to pass it on.
    has_lost_answer: bool,
}

impl ExitLog {
    fn add(&mut self, end: &DriverEnd) {
        self.count += 1;
        if self.count == 1 {
            self.first.clone_from(&end.why);
        }
        if end.has_lost_answer {
            self.unreadable.get_or_insert_with(|| end.why.clone());
        }
    }
}

#[derive(Serialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum DriverRequest<'a> {
    Hello {
        version: u32,
        nodes: &'a BTreeMap<String, String>,
    },
    Open {
        client: u64,
        node: &'a str,
        address: &'a str,
    },
    Invoke {
        client: u64,
        id: u64,
        f: &'a str,
        #[serde(skip_serializing_if = "is_null")]
        key: &'a Value,
        #[serde(skip_serializing_if = "is_null")]
        value: &'a Value,
    },
    Close {
        client: u64,
    },
}

fn is_null(value: &&Value) -> bool {
    **value == Value::Null
}

#[derive(Deserialize)]
struct DriverReply {
    #[serde(rename = "type")]
    kind: String,
    client: Option<u64>,
    id: Option<u64>,
    version: Option<u32>,
    #[serde(default)]
    value: Value,
    error: Option<String>,
    /// The name or the address of a node, after a redirect.
    answered_by: Option<String>,
}

/// Identifies the request that a driver's line responds to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum RequestKey {
    Hello,
    Open(u64),
    Invoke(u64),
}

/// The result of a request, with its `answered_by`; an error if the driver is gone.
type DriverResult = Result<(Completion, Option<String>), String>;

/// A running driver.
#[derive(Debug)]
struct DriverProcess {
    /// The queue of lines for the driver's input.
    lines: mpsc::UnboundedSender<String>,
    open_requests: Arc<Mutex<OpenRequests>>,
    /// The tasks that read and write the pipes. Dropping them ends the driver.
    _tasks: JoinSet<()>,
}

/// The requests that wait for a response from one process, each with the channel to its caller.
#[derive(Debug, Default)]
struct OpenRequests {
    senders: HashMap<RequestKey, oneshot::Sender<DriverResult>>,
    /// The reason why no more responses will come, once the driver has ended.
    ended: Option<String>,
}

// The locks of `parking_lot` lack this trait, which users of this type may rely on.
impl UnwindSafe for Driver {}

impl Driver {
    /// Creates up to `processes` drivers for a cluster. Each starts when it is needed, in `folder`,
    /// and writes its standard error to `log`.
    pub fn new(
        command: CommandLine,
        (folder, log): (PathBuf, PathBuf),
        nodes: BTreeMap<NodeNumber, String>,
        processes: u16,
    ) -> Driver {
        let name = |(node, address)| (node_name(node), address);
        Driver {
            command,
            folder,
            log,
            nodes: nodes.into_iter().map(name).collect(),
            slots: (0..processes).map(|_| Default::default()).collect(),
            next_client: AtomicU64::new(1),
            next_id: AtomicU64::new(1),
            exits: Arc::default(),
            has_own_operations: false,
        }
    }

    /// Passes on every response unchanged, even for an operation with a well-known name such as
    /// `put`.
    #[must_use]
    pub fn with_own_operations(self) -> Driver {
        Driver {
            has_own_operations: true,
            ..self
        }
    }

    /// Starts the first driver, to find common mistakes early. The error is for the driver's
    /// author.
    pub async fn begin(&self) -> Result<(), String> {
        self.process(0).await.map(drop)
    }

    /// Returns how often drivers were restarted, and the first reason.
    pub fn troubles(&self) -> Option<String> {
        let ExitLog { count, first, .. } = &*self.exits.lock();
        match count {
            0 => None,
            1 => Some(format!("the driver was restarted: it {first}")),
            _ => Some(format!(
                "the driver was restarted {count} times; the first time it {first}"
            )),
        }
    }

    /// Describes the first response that is missing from the history because it could not be read.
    pub fn unreadable_answer(&self) -> Option<String> {
        let why = self.exits.lock().unreadable.clone()?;
        Some(format!("an answer could not be read: the driver {why}"))
    }

    /// Returns the text of [`Driver::troubles`] if the driver keeps failing and has never performed
    /// an operation.
    pub fn gives_up(&self) -> Option<String> {
        let is_hopeless = |exits: &ExitLog| !exits.has_served && exits.count >= EXITS_MAX;
        let hopeless = is_hopeless(&self.exits.lock());
        hopeless.then(|| self.troubles())?
    }

    /// Finds a node by its name or its address.
    fn find_node(&self, wanted: &str) -> Option<NodeNumber> {
        let mut nodes = self.nodes.iter();
        let (name, _) = nodes.find(|(name, address)| *name == wanted || *address == wanted)?;
        parse_node(name)
    }

    /// Returns the driver process in this slot, and starts it if necessary.
    async fn process(&self, index: usize) -> Result<Arc<DriverProcess>, String> {
        let mut slot = self.slots[index].lock().await;
        if let Some(process) = &slot.process
            && process.open_requests.lock().ended.is_none()
        {
            return Ok(Arc::clone(process));
        }
        // Do not restart a failing driver in a tight loop.
        if let Some(started) = slot.started {
            sleep_until(started + RESTART_AFTER).await;
        }
        slot.started = Some(Instant::now());
        // `track_fds` passes the result on, and records if the harness has run out of file
        // descriptors.
        let process = track_fds(self.spawn()).map_err(|error| {
            let program = self.command.program.display();
            format!("the driver {program} cannot be started: {error}")
        })?;
        let hello = DriverRequest::Hello {
            version: VERSION,
            nodes: &self.nodes,
        };
        let limit = start_limit(&self.command);
        let answer = timeout(limit, process.request(RequestKey::Hello, &hello)).await;
        let hint = "does it flush its output?";
        let late = |_| format!("the driver did not answer `hello` within {limit:?}; {hint}");
        answer.map_err(late)??;
        let process = Arc::new(process);
        slot.process = Some(Arc::clone(&process));
        Ok(process)
    }

    /// Spawns a driver process, and the tasks that write to it and read from it.
    fn spawn(&self) -> io::Result<DriverProcess> {
        let log = File::options().create(true).append(true).open(&self.log)?;
        // The log is shared with earlier drivers. This driver's output begins at its current end.
        let log_start = log.metadata()?.len();
        let mut command = crate::command::new_command(&self.command, &self.folder);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.stderr(log).spawn()?;
        let streams = child.stdin.take().zip(child.stdout.take());
        let (input, output) = streams.expect("both are piped");

        let (lines, to_write) = mpsc::unbounded_channel();
        let open_requests = Arc::<Mutex<OpenRequests>>::default();
        let mut tasks = JoinSet::new();
        let writing: BoxFuture<'static, ()> = Box::pin(write_lines(input, to_write));
        tasks.spawn(writing);

        let (readers_requests, exits) = (Arc::clone(&open_requests), Arc::clone(&self.exits));
        let log = self.log.clone();
        let reading: BoxFuture<'static, ()> = Box::pin(async move {
            let end = match read_replies(output, &readers_requests).await {
                Some(protocol_error) => protocol_error,
                None => describe_exit(child, &log, log_start).await,
            };
            exits.lock().add(&end);

            // The driver has ended, so fail all of its open requests.
            let mut requests = readers_requests.lock();
            let why = format!("the driver {}", end.why);
            for (_, sender) in requests.senders.drain() {
                let _ = sender.send(Err(why.clone()));
            }
            requests.ended = Some(why);
        });
        tasks.spawn(reading);

        Ok(DriverProcess {
            lines,
            open_requests,
            _tasks: tasks,
        })
    }
}

async fn write_lines(mut input: ChildStdin, mut lines: mpsc::UnboundedReceiver<String>) {
    while let Some(line) = lines.recv().await {
        // A driver that does not read has exited, or its operations will time out.
        if input.write_all(line.as_bytes()).await.is_err() {
            return;
        }
    }
}

/// Delivers responses until the driver breaks the protocol, and returns how it did. Returns `None`
/// if its output ends first, as at an exit.
async fn read_replies(
    output: ChildStdout,
    open_requests: &Mutex<OpenRequests>,
) -> Option<DriverEnd> {
    let mut output = BufReader::new(output);
    let mut line = Vec::new();
    loop {
        line.clear();
        let mut limited = (&mut output).take(LINE_BYTES_MAX);
        let read = limited.read_until(b'\n', &mut line).await;
        if !matches!(read, Ok(1..)) {
            return None;
        }
        if line.last() != Some(&b'\n') && line.len() as u64 == LINE_BYTES_MAX {
            return Some(DriverEnd {
                why: format!("wrote a line of more than {LINE_BYTES_MAX} bytes"),
                has_lost_answer: true,
            });
        }
        // Antithesis's SDK for Python prints a greeting to standard output when it is imported.
        if line.trim_ascii().is_empty() || line.starts_with(antithesis::GREETING.as_bytes()) {
            continue;
        }
        if let Err(why) = handle_reply(&line, open_requests) {
            return Some(DriverEnd {
                why,
                has_lost_answer: may_be_response(&line),
            });
        }
    }
}

/// Returns whether a line that breaks the protocol may hold part of a response, which is a JSON
/// object. A line without a newline shows only that the driver was killed.
fn may_be_response(line: &[u8]) -> bool {
    line.ends_with(b"\n") && line.iter().any(|byte| b"{}".contains(byte))
}

/// Parses one line of a driver, and completes the request that it responds to. The error says how
/// the line breaks the protocol.
fn handle_reply(line: &[u8], open_requests: &Mutex<OpenRequests>) -> Result<(), String> {
    let wrote = |problem: &str| {
        let text = String::from_utf8_lossy(line.trim_ascii());
        format!("wrote `{text:.200}`, {problem}")
    };
    let answer: DriverReply = numbers::from_json(line).map_err(|error| {
        wrote(&format!(
            "which is not a response in JSON ({error}); write log messages to stderr"
        ))
    })?;
    let require =
        |field: Option<u64>, name| field.ok_or_else(|| wrote(&format!("which lacks `{name}`")));
    let key_of_open = || require(answer.client, "client").map(RequestKey::Open);
    let key_of_invoke = || require(answer.id, "id").map(RequestKey::Invoke);
    let error_or = |default: &str| answer.error.as_deref().unwrap_or(default).to_owned();

    let (key, completion) = match answer.kind.as_str() {
        "hello_ok" if answer.version == Some(VERSION) => {
            (RequestKey::Hello, Completion::Ok(Value::Null))
        }
        "hello_ok" => {
            let version = answer.version.map_or("none".into(), |it| it.to_string());
            return Err(format!(
                "speaks version {version} of the protocol, not {VERSION}"
            ));
        }
        "open_ok" => (key_of_open()?, Completion::Ok(Value::Null)),
        "ok" => (key_of_invoke()?, Completion::Ok(answer.value.clone())),
        // A `fail` without an id responds to `open`.
        "fail" if answer.id.is_none() => {
            let why = error_or("the client could not be opened");
            (key_of_open()?, Completion::Fail(why))
        }
        // By the drivers' protocol, a `fail` without an error means that the system was available
        // and said no, as when a cas finds another value.
        "fail" => match answer.error.clone() {
            Some(why) => (key_of_invoke()?, Completion::Fail(why)),
            None => (key_of_invoke()?, Completion::Refused("refused".to_owned())),
        },
        "info" => {
            let why = error_or("the driver does not know the outcome");
            (key_of_invoke()?, Completion::Info(why))
        }
        _ => {
            let problem = "whose type is not hello_ok, open_ok, ok, fail or info";
            return Err(wrote(problem));
        }
    };

    let sender = open_requests.lock().senders.remove(&key);
    let sender =
        sender.ok_or_else(|| wrote("which answers no open request, or answers one twice"))?;
    // The client may have given up.
    let _ = sender.send(Ok((completion, answer.answered_by)));
    Ok(())
}

/// Describes how a driver ended, with the cause from its log.
async fn describe_exit(mut child: Child, log: &Path, log_start: u64) -> DriverEnd {
    // A driver that closed its output is useless even if it is still running.
    let _ = child.start_kill();
    let how = match child.wait().await {
        Ok(status) => describe_status(status),
        Err(error) => format!("ended: {error}"),
    };
    let lines = lines_from(log, log_start);
    let unsendable = lines.iter().find(|it| it.starts_with(UNSENDABLE_ANSWER));
    let has_lost_answer = unsendable.is_some();

    // `cause_in` picks the line that best explains an exit. But an unsendable response is the real
    // cause, whatever other threads have logged after it. So then accept only a line that names it.
    let cause = cause_in(&lines).filter(|it| !has_lost_answer || it.contains(UNSENDABLE_ANSWER));
    let cause = cause.or_else(|| unsendable.cloned());
    let why = match cause.or_else(|| log_tail(lines, 1).pop()) {
        Some(why) => format!("{how}: {why} (its log is {})", log.display()),
        None => format!("{how} and wrote nothing to its log {}", log.display()),
    };
    DriverEnd {
        why,
        has_lost_answer,
    }
}

impl DriverProcess {
    /// Sends a request, and waits for the response with this key.
    async fn request(&self, key: RequestKey, request: &DriverRequest<'_>) -> DriverResult {
        let (answer, answered) = oneshot::channel();
        {
            let mut open_requests = self.open_requests.lock();
            if let Some(why) = &open_requests.ended {
                return Err(why.clone());
            }
            open_requests.senders.insert(key, answer);
        }
        self.send(request);
        let gone = |_| Err("the driver has exited".to_owned());
        answered.await.unwrap_or_else(gone)
    }

    fn send(&self, request: &DriverRequest<'_>) {
        let line = serde_json::to_string(request).unwrap_or_default();
        // If the driver has exited, the reader reports it.
        let _ = self.lines.send(numbers::unquote_wide_numbers(line) + "\n");
    }
}

/// A logical client in a driver.
pub struct DriverClient {
    driver: Arc<Driver>,
    node: NodeNumber,
    /// The node that answered the last operation. After a redirect, that differs from `node`.
    answered_by: NodeNumber,
    address: String,
    timeout: Duration,
    /// `None` before the first operation, and after the process has ended.
    open: Option<OpenClient>,
}

/// A client that a driver process has opened. Dropping it sends `close`.
struct OpenClient {
    process: Arc<DriverProcess>,
    client: u64,
}

impl Drop for OpenClient {
    fn drop(&mut self) {
        let client = self.client;
        self.process.send(&DriverRequest::Close { client });
    }
}

impl DriverClient {
    /// Creates a client for a node at its address.
    pub fn new(
        driver: Arc<Driver>,
        (node, address): (NodeNumber, String),
        timeout: Duration,
    ) -> DriverClient {
        DriverClient {
            driver,
            node,
            address,
            timeout,
            answered_by: node,
            open: None,
        }
    }

    async fn open(&self) -> Result<OpenClient, String> {
        let client = self.driver.next_client.fetch_add(1, Ordering::Relaxed);
        // Spread the clients evenly over the driver processes.
        let index = client as usize % self.driver.slots.len();
        let process = self.driver.process(index).await?;
        let request = DriverRequest::Open {
            client,
            node: &node_name(self.node),
            address: &self.address,
        };
        match process.request(RequestKey::Open(client), &request).await? {
            (Completion::Fail(why), _) => Err(why),
            _ => Ok(OpenClient { process, client }),
        }
    }

    async fn perform(&mut self, invocation: &Invocation) -> Completion {
        self.answered_by = self.node;
        let limit = self.timeout;
        let deadline = Instant::now() + limit;
        let OpenClient { process, client } = match &self.open {
            Some(open) => open,
            // Until `open` succeeds, the operation has not been sent, so an error is a definite
            // failure.
            None => match tokio::time::timeout_at(deadline, self.open()).await {
                Ok(Ok(open)) => self.open.insert(open),
                Ok(Err(why)) => return Completion::Fail(why),
                Err(_) => {
                    return Completion::Fail(format!("no client was opened within {limit:?}"));
                }
            },
        };

        let id = self.driver.next_id.fetch_add(1, Ordering::Relaxed);
        let request = DriverRequest::Invoke {
            client: *client,
            id,
            f: &invocation.f,
            key: &invocation.key,
            value: &invocation.value,
        };
        let reply = process.request(RequestKey::Invoke(id), &request);

        // The response to an operation such as a write is only an acknowledgement, and a driver may
        // put anything into its value. The history must have the argument instead. So replace the
        // value with null, for which the workload records the argument.
        let is_ack = signature(&invocation.f).answer == AnswerKind::Ack;
        let has_argument = invocation.value != Value::Null;
        let ignores_value = is_ack && has_argument && !self.driver.has_own_operations;
        match tokio::time::timeout_at(deadline, reply).await {
            Ok(Ok((completion, answered_by))) => {
                self.answered_by = answered_by
                    .and_then(|it| self.driver.find_node(&it))
                    .unwrap_or(self.node);
                self.driver.exits.lock().has_served = true;
                match completion {
                    Completion::Ok(_) if ignores_value => Completion::Ok(Value::Null),
                    completion => completion,
                }
            }
            Ok(Err(why)) => {
                // The driver has ended, so the next operation must open a new client.
                self.open = None;
                Completion::Info(why)
            }
            Err(_) => Completion::Info(format!("no response within {limit:?}")),
        }
    }
}

impl Client for DriverClient {
    fn invoke<'a>(&'a mut self, invocation: &'a Invocation) -> BoxFuture<'a, Completion> {
        Box::pin(self.perform(invocation))
    }

    fn answered_by(&self) -> NodeNumber {
        self.answered_by
    }

    fn node(&self) -> NodeNumber {
        self.node
    }
}

#[cfg(test)]
mod tests;
