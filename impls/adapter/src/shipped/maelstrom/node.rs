//! Runs a node's program, and connects it with its peers and clients.
//!
//! The program only sees lines of JSON. Between nodes they travel over TCP, so that all faults of
//! the harness apply: a message is lost if its receiver is down, and late if the link is cut.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};

use super::services::{self, NAMES};
use super::{Message, PORT};

/// How long a program may take to answer `init`, as in Maelstrom.
const INIT_TIMEOUT: Duration = Duration::from_secs(10);

const DIAL_TIMEOUT: Duration = Duration::from_millis(500);

/// Messages that wait for a link that is cut. Later ones are lost.
const WAITING_MAX: usize = 10_000;

/// The line in the log that the manifest waits for.
const READY: &str = "init_ok: the node is ready";

/// The field in the answer to a request that must have one.
const RESULT_FIELDS: [(&str, &str); 5] = [
    ("echo", "echo"),
    ("generate", "id"),
    ("txn", "txn"),
    ("send", "offset"),
    ("poll", "msgs"),
];

/// Who sends `init` and `topology`.
const HARNESS: &str = "c0";

/// A message for a peer, and when it is due.
type TimedLine = (Instant, String);

struct NodeBridge {
    name: String,
    peers: HashMap<String, SyncSender<TimedLine>>,
    /// Connections of clients and services, by the name that they sent.
    clients: Mutex<HashMap<String, TcpStream>>,
    /// The program's standard input, and a copy of everything that it reads.
    program: Mutex<(ChildStdin, File)>,
    latency: Duration,
    requests: Mutex<HashMap<String, ClientRequests>>,
}

#[derive(Default)]
struct ClientRequests {
    /// The last msg_id.
    last: u64,
    /// The types of the requests without an answer, by msg_id.
    open: HashMap<u64, String>,
}

/// Runs a node until its program ends. The arguments are the node, its address, all nodes with
/// their addresses, the workload, the topology, the latency in milliseconds, and the program.
pub fn run(arguments: &[String]) -> io::Result<bool> {
    let [
        name,
        address,
        peers,
        workload,
        topology,
        latency,
        program @ ..,
    ] = arguments
    else {
        return Err(io::Error::other("expected the arguments of a node"));
    };
    let Ok(latency) = latency.parse() else {
        let why = format!("expected --latency in milliseconds, such as 100, not `{latency}`");
        return Err(io::Error::other(why));
    };
    if !TOPOLOGIES.contains(&&**topology) {
        let known = TOPOLOGIES.join(", ");
        let why = format!("expected --topology to be one of {known}, not `{topology}`");
        return Err(io::Error::other(why));
    }
    let peers = peers.split(',').filter_map(|it| it.split_once('='));
    let peers: Vec<(&str, &str)> = peers.collect();
    let copy = create_input_log()?;
    let mut child = Command::new(&program[0])
        .args(&program[1..])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap_or_else(|error| {
            let why = explain_spawn(&program[0], &error);
            eprintln!("cannot start {}: {why}", program[0]);
            std::process::exit(1)
        });
    let (input, output) = (child.stdin.take(), child.stdout.take());
    let others = peers.iter().filter(|(peer, _)| peer != name);
    let node = Arc::new(NodeBridge {
        name: name.clone(),
        peers: others
            .map(|(peer, address)| (peer.to_string(), spawn_link(address)))
            .collect(),
        clients: Mutex::default(),
        program: Mutex::new((input.expect("it is piped"), copy)),
        latency: Duration::from_millis(latency),
        requests: Mutex::default(),
    });
    let (reply_to, replies) = channel();
    let reading = Arc::clone(&node);
    let output = BufReader::new(output.expect("it is piped"));
    thread::spawn(move || {
        let why = reading.route_output(output, &reply_to);
        exit_with(&mut child, why)
    });
    let listener = TcpListener::bind((address.as_str(), PORT))?;
    let accepting = Arc::clone(&node);
    let accepting = thread::spawn(move || accept(&accepting, &listener));
    node.await_services();
    let names: Vec<&str> = peers.iter().map(|(peer, _)| *peer).collect();
    let init = json!({ "type": "init", "node_id": name, "node_ids": names });
    node.call(init, "init_ok", &replies)?;
    if workload == "broadcast" {
        let topology = json!({ "type": "topology", "topology": topology_of(topology, &names) });
        node.call(topology, "topology_ok", &replies)?;
    }
    eprintln!("{READY}");
    let accepted = accepting.join();
    accepted.map_or_else(
        |_| Err(io::Error::other("a thread panicked")),
        |()| Ok(true),
    )
}

/// The file for the copy. Each start of the node has its own.
fn create_input_log() -> io::Result<File> {
    let mut names = (1..).map(|start| format!("input-{start}.jsonl"));
    let free = names.find(|name| !Path::new(name).exists());
    File::create(free.unwrap_or_default())
}

/// Why a program does not start: the error for a missing interpreter is that of a missing file.
fn explain_spawn(program: &str, error: &io::Error) -> String {
    let text = std::fs::read(program).unwrap_or_default();
    let first = text.split(|byte| *byte == b'\n').next();
    let interpreter = first.and_then(|line| line.strip_prefix(b"#!"));
    match interpreter {
        Some(interpreter) if error.kind() == io::ErrorKind::NotFound => format!(
            "its first line names `{}`, which is not on this machine",
            String::from_utf8_lossy(interpreter).trim()
        ),
        _ => match error.kind() {
            io::ErrorKind::PermissionDenied => format!("{error}; try: chmod +x {program}"),
            io::ErrorKind::NotFound => error.to_string(),
            _ => {
                format!("{error}; does a script begin with a line such as #!/usr/bin/env python3?")
            }
        },
    }
}

fn accept(node: &Arc<NodeBridge>, listener: &TcpListener) {
    for stream in listener.incoming().flatten() {
        let node = Arc::clone(node);
        // A connection that breaks is no fault of the node.
        thread::spawn(move || drop(node.serve(stream)));
    }
}

/// Ends this process as the program ended, or with what was wrong with its output.
fn exit_with(child: &mut Child, why: io::Result<()>) -> ! {
    if let Err(why) = why {
        eprintln!("{why}");
        let _ = child.kill();
        std::process::exit(1);
    }
    let status = child.wait();
    let code = status.as_ref().ok().and_then(|status| status.code());
    let how = status.map_or_else(|error| error.to_string(), |status| status.to_string());
    eprintln!("the program ended by itself: {how}");
    std::process::exit(code.unwrap_or(1));
}

impl NodeBridge {
    /// A program may ask a service as soon as it knows its name.
    fn await_services(&self) {
        let began = Instant::now();
        let is_there = || {
            let clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
            clients.contains_key(NAMES[0])
        };
        while !is_there() && began.elapsed() < INIT_TIMEOUT / 2 {
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// Sends the program a request that it must answer before anything else happens.
    fn call(&self, mut body: Json, expected: &str, replies: &Receiver<Message>) -> io::Result<()> {
        body["msg_id"] = json!(1);
        self.write_input(&Message::new(HARNESS, &self.name, body).line())?;
        let reply = replies.recv_timeout(INIT_TIMEOUT);
        let kind = reply.as_ref().ok().and_then(|reply| reply.body.get("type"));
        if kind.and_then(Json::as_str) == Some(expected) {
            return Ok(());
        }
        let got = reply.map_or_else(
            |_| {
                let seconds = INIT_TIMEOUT.as_secs();
                format!("nothing for {seconds} s; does it flush its standard output?")
            },
            |reply| reply.line().trim_end().to_owned(),
        );
        let kind = expected.trim_end_matches("_ok");
        eprintln!(
            "expected an answer to `{kind}`, a message of type {expected} to {HARNESS}, and got {got}"
        );
        std::process::exit(1);
    }

    fn write_input(&self, line: &str) -> io::Result<()> {
        let mut program = self.program.lock().unwrap_or_else(PoisonError::into_inner);
        program.1.write_all(line.as_bytes())?;
        program.0.write_all(line.as_bytes())
    }

    /// Passes on what the program says.
    fn route_output(&self, output: impl BufRead, reply_to: &Sender<Message>) -> io::Result<()> {
        for (place, line) in output.lines().enumerate() {
            let line = line?;
            let message: Message = match serde_json::from_str(&line) {
                Ok(message) => message,
                // Maelstrom ignores messages without a sender: a node may not know its name yet.
                Err(_) if line.contains("\"src\":null") || line.contains("\"src\": null") => {
                    continue;
                }
                Err(error) => {
                    let place = place + 1;
                    return Err(io::Error::other(format!(
                        "line {place} of its standard output: expected a message such as \
                         {{\"src\":\"{}\",\"dest\":\"c1\",\"body\":{{\"type\":\"echo_ok\"}}}}, not \
                         `{line}` ({error}); write log messages to standard error",
                        self.name
                    )));
                }
            };
            let line = message.line();
            if let Err(expected) = self.check_reply(&message) {
                let (place, line) = (place + 1, line.trim_end());
                return Err(io::Error::other(format!(
                    "line {place} of its standard output: expected {expected}, not `{line}`"
                )));
            }
            match (&*message.dest, self.peers.get(&message.dest)) {
                (HARNESS, _) => drop(reply_to.send(message)),
                (_, Some(peer)) => {
                    // A queue that is full loses the message, like a network.
                    let _ = peer.try_send((Instant::now() + self.latency, line));
                }
                (dest, None) if dest == self.name => self.write_input(&line)?,
                (dest, None) => {
                    let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
                    match clients.get_mut(dest) {
                        Some(client) => drop(client.write_all(line.as_bytes())),
                        None => eprintln!("a message to nobody: there is no {dest}: {line}"),
                    }
                }
            }
        }
        Ok(())
    }

    /// Whether a message has a receiver, and answers what this receiver has asked.
    fn check_reply(&self, message: &Message) -> Result<(), String> {
        let (dest, body) = (&*message.dest, &message.body);
        if [HARNESS, &self.name].contains(&dest)
            || NAMES.contains(&dest)
            || self.peers.contains_key(dest)
        {
            return Ok(());
        }
        let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(ClientRequests { last, open }) = requests.get_mut(dest) else {
            let known = self.peers.keys().map(String::as_str).chain(NAMES);
            let known: Vec<&str> = known.collect();
            return Err(format!(
                "`dest` to be a client, or one of {}",
                known.join(", ")
            ));
        };
        let number = body.get("in_reply_to").and_then(Json::as_u64);
        let number = number.filter(|number| (1..=*last).contains(number));
        let number = number.ok_or("`in_reply_to` to be the msg_id of a request of this client")?;
        // A request may be answered twice.
        let Some(request) = open.remove(&number) else {
            return Ok(());
        };
        let ok = format!("{request}_ok");
        let lacks = |field: &str| body.get(field).is_none_or(Json::is_null);
        let mut results = RESULT_FIELDS.iter();
        match body.get("type").and_then(Json::as_str) {
            Some("error") => Ok(()),
            kind if kind != Some(&*ok) => Err(format!("a reply of type {ok}, or an error")),
            _ => match results.find(|(its, field)| *its == request && lacks(field)) {
                Some((_, field)) => Err(format!("`{field}` in a reply of type {ok}")),
                None => Ok(()),
            },
        }
    }

    /// Passes on what a peer, a client or a service says.
    fn serve(&self, stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let back = stream.try_clone()?;
        let mut known = None;
        for line in BufReader::new(stream).lines() {
            let mut message: Message = serde_json::from_str(&line?)?;
            if !self.peers.contains_key(&message.src) && known.as_ref() != Some(&message.src) {
                let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
                if message.src == services::ALL {
                    for name in NAMES {
                        clients.insert(name.to_owned(), back.try_clone()?);
                    }
                    continue;
                }
                clients.insert(message.src.clone(), back.try_clone()?);
                known = (!NAMES.contains(&&*message.src)).then(|| message.src.clone());
            }
            if let (Some(client), Some(number)) = (&known, message.body.get("msg_id")) {
                let mut requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
                let ClientRequests { last, open } = requests.entry(client.clone()).or_default();
                *last = number.as_u64().unwrap_or_default();
                let kind = message.body.get("type").and_then(Json::as_str);
                open.insert(*last, kind.unwrap_or_default().to_owned());
            }
            message.dest.clone_from(&self.name);
            self.write_input(&message.line())?;
        }
        let mut clients = self.clients.lock().unwrap_or_else(PoisonError::into_inner);
        known.map(|name| clients.remove(&name));
        Ok(())
    }
}

/// Sends messages to a peer. One that cannot be sent is lost.
fn spawn_link(address: &str) -> SyncSender<TimedLine> {
    let (send, due) = sync_channel::<TimedLine>(WAITING_MAX);
    let address = format!("{address}:{PORT}").parse::<SocketAddr>();
    thread::spawn(move || {
        let mut stream: Option<TcpStream> = None;
        for (at, line) in due {
            thread::sleep(at.saturating_duration_since(Instant::now()));
            if let (None, Ok(address)) = (&stream, &address) {
                stream = TcpStream::connect_timeout(address, DIAL_TIMEOUT).ok();
                stream.as_ref().map(|stream| stream.set_nodelay(true));
            }
            let sent = stream.as_mut().map(|to| to.write_all(line.as_bytes()));
            if sent.is_some_and(|sent| sent.is_err()) {
                stream = None;
            }
        }
    });
    send
}

const TOPOLOGIES: [&str; 7] = ["grid", "line", "tree", "tree2", "tree3", "tree4", "total"];

fn topology_of(topology: &str, names: &[&str]) -> Json {
    let count = names.len();
    let width = (count as f64).sqrt().ceil() as usize;
    let are_linked = |one: usize, other: usize| {
        let (low, high) = (one.min(other), one.max(other));
        let parent = |children: usize| high > 0 && (high - 1) / children == low;
        match topology {
            "line" => low + 1 == high,
            "tree2" => parent(2),
            "tree3" => parent(3),
            "tree4" | "tree" => parent(4),
            "total" => true,
            _ => low + width == high || low + 1 == high && high % width != 0,
        }
    };
    let neighbours = |one: usize| {
        let others = (0..count).filter(|other| *other != one && are_linked(one, *other));
        others.map(|other| names[other]).collect::<Vec<_>>()
    };
    let all = (0..count).map(|one| (names[one].to_owned(), json!(neighbours(one))));
    Json::Object(all.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_are_mutual_and_reach_every_node() {
        let names = ["n1", "n2", "n3", "n4", "n5"];
        let of = |topology, node: &str| topology_of(topology, &names)[node].clone();
        assert_eq!(of("line", "n2"), json!(["n1", "n3"]));
        assert_eq!(of("grid", "n1"), json!(["n2", "n4"]));
        assert_eq!(of("grid", "n3"), json!(["n2"]));
        assert_eq!(of("tree2", "n2"), json!(["n1", "n4", "n5"]));
        assert_eq!(of("tree4", "n1"), json!(["n2", "n3", "n4", "n5"]));
        assert_eq!(of("total", "n5"), json!(["n1", "n2", "n3", "n4"]));
    }
}
