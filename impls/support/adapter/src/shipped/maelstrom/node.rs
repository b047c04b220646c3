//! Runs a program that was written for Maelstrom as a node under Tribunal's faults.
//!
//! Such a program only reads and writes lines of JSON, on its standard input and output. So the
//! harness starts a *bridge* as each node, and the bridge starts the program. Between bridges, the
//! lines travel over TCP, so that all faults of the harness apply: a message is lost if its
//! receiver is down, and delayed if the link is cut.
//!
//! Each bridge also has a connection from the driver. That process runs the clients, and
//! Maelstrom's *services*: stores such as `lin-kv` that every node can call. `NAMES` lists them.
//!
//! A message from this node's program to a peer's passes through these functions, each of which
//! runs on a thread of its own:
//!
//! 1. `route_output` reads the program's output. A response to a client goes straight to the
//!    driver.
//! 2. `delay` holds any other message for the network's latency.
//! 3. The thread of `spawn_link` writes the message to the peer's connection.
//! 4. At the peer, `serve` reads that connection. Another `serve` reads the driver's.
//! 5. `write_input` gives the message to the peer's program.
//!
//! Three more threads `accept` connections, `exit_with` the program's exit code, and
//! `watch_for_flood`. In a *flood*, nodes send more messages than can ever be delivered. A *gauge*
//! counts the messages of a queue, so that a flood is noticed.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};
use socket2::SockRef;

use super::flood::{self, QueueGauge, QueueWatch};
use super::services::NAMES;
use super::{DRIVER, Message, PORT};
use crate::FLOOD_FILE;

/// The time that a program has to respond to `init`, as in Maelstrom.
const INIT_TIMEOUT: Duration = Duration::from_secs(10);

const DIAL_TIMEOUT: Duration = Duration::from_millis(500);

/// The maximum number of messages that wait for a link that is cut. Later messages are lost.
const WAITING_MAX: u64 = 100_000;

/// The size of the kernel's buffer for a link. By default it grows to megabytes, which would hide a
/// flood for a long time.
const SEND_BUFFER_BYTES: usize = 64 << 10;

/// The log line that the manifest's readiness probe waits for.
const READY: &str = "init_ok: the node is ready";

/// The sender of `init` and `topology`.
const HARNESS: &str = "c0";

/// The queue of messages to a peer.
struct PeerLink {
    queue: Sender<String>,
    gauge: Arc<QueueGauge>,
}

/// The state that the threads of a bridge share.
struct NodeBridge {
    /// The node's name in Maelstrom's messages, such as `n1`.
    name: String,
    peers: HashMap<String, PeerLink>,
    /// The connection to the driver, which hosts the clients and the services.
    driver: Mutex<Option<TcpStream>>,
    /// The messages that arrived before the program was ready; `None` once it is. Until then, all
    /// requests of clients wait here.
    early: Mutex<Option<Vec<String>>>,
    /// True if the program needs a `topology` message after `init`. Messages from peers then wait
    /// in `early` too, so that they cannot overtake it. Otherwise, they need not wait: `init` is
    /// already first in the program's queue.
    needs_topology: bool,
    /// Lines for the program.
    input: Sender<String>,
    input_gauge: Arc<QueueGauge>,
    /// True after a flood. Messages between nodes are then dropped, so that clients get their
    /// responses.
    is_flooded: AtomicBool,
    /// The channel for lines that must wait for the network's latency, each with its receiver.
    network: Sender<(String, String)>,
    /// The channel that ends the node. An error gives the reason if the program did not end by
    /// itself.
    end: Sender<io::Result<()>>,
}

/// Runs a node until its program ends. The arguments are the node, its address, all nodes with
/// their addresses, the workload, the topology, the latency in milliseconds, its distribution, the
/// name of the first node, and the program.
///
/// This normally does not return, because another thread exits the process with the program's exit
/// code. The `bool` is the success flag that all commands of the shipped drivers return; here, it
/// is always true.
pub fn run(arguments: &[String]) -> io::Result<bool> {
    let [
        name,
        address,
        peers,
        workload,
        topology,
        latency,
        distribution,
        first_name,
        program @ ..,
    ] = arguments
    else {
        return Err(io::Error::other("expected the arguments of a node"));
    };
    let Ok(latency) = latency.parse::<u32>() else {
        let why = format!("expected --latency in milliseconds, such as 100, not `{latency}`");
        return Err(io::Error::other(why));
    };
    for (flag, value, known) in [
        ("topology", topology, &TOPOLOGIES[..]),
        ("latency-dist", distribution, &DISTRIBUTIONS),
    ] {
        if !known.contains(&&**value) {
            let known = known.join(", ");
            let why = format!("expected --{flag} to be one of {known}, not `{value}`");
            return Err(io::Error::other(why));
        }
    }
    let peers = peers.split(',').filter_map(|it| it.split_once('='));
    let mut peers: Vec<(&str, &str)> = peers.collect();
    // The harness numbers nodes from 1, but a program may expect `n0` first. Rename only the last
    // node, so that all others keep their names: n1, n2, n3 become n1, n2, n0.
    let mut name = name.as_str();
    if first_name == "n0"
        && let Some((last, address)) = peers.pop()
    {
        peers.insert(0, (first_name, address));
        name = if name == last { first_name } else { name };
    }

    let listener = TcpListener::bind((address.as_str(), PORT))?;
    let input_log = create_input_log()?;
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
    let streams = child.stdin.take().zip(child.stdout.take());
    let (stdin, stdout) = streams.expect("both are piped");

    let (input, input_lines) = channel();
    let (network, in_flight) = channel();
    let (end, ended) = channel();
    let others = peers.iter().filter(|(peer, _)| *peer != name);
    let links = others.map(|(peer, address)| (peer.to_string(), spawn_link(address)));
    let node = Arc::new(NodeBridge {
        name: name.to_owned(),
        peers: links.collect(),
        driver: Mutex::default(),
        needs_topology: workload == "broadcast",
        early: Mutex::new(Some(Vec::new())),
        input,
        input_gauge: Arc::default(),
        is_flooded: AtomicBool::new(false),
        network,
        end,
    });

    let names: Vec<&str> = peers.iter().map(|(peer, _)| *peer).collect();
    let init = json!({ "type": "init", "node_id": name, "node_ids": names, "msg_id": 1 });
    // Queue `init` before any thread starts, so that nothing can overtake it.
    node.deliver(name, Message::new(HARNESS, name, init).line());

    // The program's responses to `init` and `topology`.
    let (reply_to, replies) = channel();
    let mut next_latency = latencies(latency, distribution, address);
    let stdout = BufReader::new(stdout);

    // The end of the program's output, or a mistake in it, ends the node.
    let bridge = Arc::clone(&node);
    thread::spawn(move || bridge.end.send(bridge.route_output(stdout, &reply_to)));
    thread::spawn(move || exit_with(&mut child, ended.recv().unwrap_or(Ok(()))));

    let bridge = Arc::clone(&node);
    thread::spawn(move || bridge.delay(&in_flight, &mut next_latency));
    let bridge = Arc::clone(&node);
    thread::spawn(move || bridge.watch_for_flood());
    let bridge = Arc::clone(&node);
    let accepting = thread::spawn(move || accept(&bridge, &listener));

    // Wait for the driver's connection before the program gets `init`, because a program may call a
    // service or a peer as soon as it knows its name.
    let began = Instant::now();
    while node.driver.lock().is_none() && began.elapsed() < INIT_TIMEOUT / 2 {
        thread::sleep(Duration::from_millis(10));
    }
    let gauge = Arc::clone(&node.input_gauge);
    thread::spawn(move || write_input(input_lines, stdin, input_log, &gauge));

    expect_reply("init", &replies);
    if node.needs_topology {
        let body =
            json!({ "type": "topology", "topology": topology_of(topology, &names), "msg_id": 2 });
        node.deliver(name, Message::new(HARNESS, name, body).line());
        expect_reply("topology", &replies);
    }

    // The program is ready, so release the messages that came early.
    for line in node.early.lock().take().into_iter().flatten() {
        node.deliver(name, line);
    }
    eprintln!("{READY}");
    let panicked = |_| io::Error::other("a thread panicked");
    accepting.join().map(|()| true).map_err(panicked)
}

const DISTRIBUTIONS: [&str; 3] = ["constant", "uniform", "exponential"];

/// Returns a generator of random latencies with this mean, as `maelstrom.net/latency-dist` does.
fn latencies(mean: u32, distribution: &str, seed: &str) -> impl FnMut() -> Duration + use<> {
    let mut random = ChaCha8Rng::seed_from_u64(seed.bytes().map(u64::from).sum());
    // Turns a uniform random number from 0 to 1 into a factor whose mean is 1.
    let factor: fn(f64) -> f64 = match distribution {
        "uniform" => |uniform| 2.0 * uniform,
        "exponential" => |uniform| -(1.0 - uniform).ln(),
        _ => |_| 1.0,
    };
    move || Duration::from_millis(mean.into()).mul_f64(factor(random.random()).abs())
}

/// Gives the program its messages, each with an `id` as in Maelstrom, and keeps a copy.
fn write_input(
    lines: Receiver<String>,
    mut program: ChildStdin,
    mut copy: File,
    gauge: &QueueGauge,
) -> io::Result<()> {
    for (id, line) in lines.into_iter().enumerate() {
        gauge.count_taken();
        // A queue also grows while its receiver is paused, which is no flood. So note that this
        // receiver still takes messages.
        gauge.count_sign_of_life();
        let has_id =
            line.contains("\"id\"") && line.parse::<Json>().is_ok_and(|it| it.get("id").is_some());
        let line = match has_id {
            true => line,
            false => line.replacen('{', &format!("{{\"id\":{id},"), 1),
        };
        copy.write_all(line.as_bytes())?;
        program.write_all(line.as_bytes())?;
    }
    Ok(())
}

/// Ends this process unless the program responds to a request of the harness in time.
fn expect_reply(request: &str, replies: &Receiver<Message>) {
    let got = match replies.recv_timeout(INIT_TIMEOUT) {
        Ok(reply) if reply.body.get("type") == Some(&json!(format!("{request}_ok"))) => return,
        Ok(reply) => reply.line().trim_end().to_owned(),
        // The program has ended. Another thread reports how, and exits the process.
        Err(RecvTimeoutError::Disconnected) => loop {
            thread::park()
        },
        Err(_) => format!(
            "nothing for {} s; does it flush its standard output?",
            INIT_TIMEOUT.as_secs()
        ),
    };
    eprintln!(
        "expected a response to `{request}`, a message of type {request}_ok to {HARNESS}, and got {got}"
    );
    std::process::exit(1);
}

/// Creates the file for the copy of the program's input. Each start of the node has its own file.
fn create_input_log() -> io::Result<File> {
    let mut names = (1..).map(|start| format!("input-{start}.jsonl"));
    let free = names.find(|name| !Path::new(name).exists());
    File::create(free.unwrap_or_default())
}

/// Explains why a program does not start. The system reports a missing interpreter as a missing
/// file, so this looks at the `#!` line.
fn explain_spawn(program: &str, error: &io::Error) -> String {
    let text = std::fs::read(program).unwrap_or_default();
    let first = text.split(|byte| *byte == b'\n').next();
    let interpreter = first.and_then(|line| line.strip_prefix(b"#!"));
    match (error.kind(), interpreter) {
        (io::ErrorKind::NotFound, Some(interpreter)) => format!(
            "its first line names `{}`, which is not on this host",
            String::from_utf8_lossy(interpreter).trim()
        ),
        (io::ErrorKind::NotFound, None) => error.to_string(),
        (io::ErrorKind::PermissionDenied, _) => format!("{error}; try: chmod +x {program}"),
        _ => format!("{error}; does a script begin with a line such as #!/usr/bin/env python3?"),
    }
}

fn accept(node: &Arc<NodeBridge>, listener: &TcpListener) {
    for stream in listener.incoming().flatten() {
        let node = Arc::clone(node);
        // A connection that breaks is no fault of the node.
        thread::spawn(move || drop(node.serve(stream)));
    }
}

/// Ends this process with the program's exit code, or with the error in its output.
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
    /// Reads the program's output, and routes each message unchanged to its receiver.
    fn route_output(&self, output: impl BufRead, reply_to: &Sender<Message>) -> io::Result<()> {
        for (number, line) in (1..).zip(output.lines()) {
            let line = line?;
            let refuse = |expected: String| {
                let why = format!("line {number} of its standard output: expected {expected}");
                Err(io::Error::other(why))
            };
            let message: Message = match serde_json::from_str(&line) {
                Ok(message) => message,
                // Maelstrom ignores messages without a sender: a node may not know its name yet.
                Err(_) if line.contains("\"src\":null") || line.contains("\"src\": null") => {
                    continue;
                }
                Err(error) => {
                    return refuse(format!(
                        "a message such as {{\"src\":\"{}\",\"dest\":\"c1\",\"body\":{{\"type\":\"echo_ok\"}}}}, \
                         not `{line}` ({error}); write log messages to standard error",
                        self.name
                    ));
                }
            };

            let dest = &*message.dest;
            match dest {
                HARNESS => drop(reply_to.send(message)),
                _ if is_client(dest) => self.deliver(dest, line + "\n"),
                _ if dest == self.name
                    || NAMES.contains(&dest)
                    || self.peers.contains_key(dest) =>
                {
                    let _ = self.network.send((message.dest, line + "\n"));
                }
                _ => {
                    let mut known: Vec<&str> = self.peers.keys().map(String::as_str).collect();
                    known.sort_unstable();
                    known.extend(NAMES);
                    let expected = format!("`dest` to be a client, or one of {}", known.join(", "));
                    return refuse(format!("{expected}, not `{line}`"));
                }
            }
        }
        Ok(())
    }

    /// Delivers each line when its latency is over.
    fn delay(&self, lines: &Receiver<(String, String)>, latency: &mut impl FnMut() -> Duration) {
        // The lines by the time when they are due. The number keeps equal times apart.
        let mut waiting = BTreeMap::<(Instant, u64), (String, String)>::new();
        for number in 0..u64::MAX {
            let due = waiting.first_key_value().map(|((due, _), _)| *due);
            let wait = due.map_or(Duration::MAX, |due| {
                due.saturating_duration_since(Instant::now())
            });
            let next = lines.recv_timeout(wait).ok();
            waiting.extend(next.map(|line| ((Instant::now() + latency(), number), line)));
            while let Some(first) = waiting.first_entry()
                && first.key().0 <= Instant::now()
            {
                let (dest, line) = first.remove();
                self.deliver(&dest, line);
            }
        }
    }

    /// Waits until a queue shows a flood, and reports it to the harness, which ends the run.
    fn watch_for_flood(&self) {
        let own = QueueWatch::new(&self.input_gauge, flood::LONG_FOR_PROGRAM);
        let mut queues = vec![("its own program", own)];
        for (peer, link) in &self.peers {
            queues.push((peer, QueueWatch::new(&link.gauge, flood::LONG_FOR_PEER)));
        }

        loop {
            thread::sleep(flood::SAMPLE_INTERVAL);
            for (receiver, queue) in &mut queues {
                if let Some(waiting) = queue.sample() {
                    let sign = format!("had a growing queue of {waiting} messages for {receiver}");
                    eprintln!("the nodes flood each other: this one {sign}");
                    // A full disk is noticed elsewhere.
                    let _ = std::fs::write(FLOOD_FILE, sign);
                    self.is_flooded.store(true, Relaxed);
                    return;
                }
            }
        }
    }

    /// Passes a line to a peer, to the node's own program, or else to the driver.
    fn deliver(&self, dest: &str, line: String) {
        match self.peers.get(dest) {
            Some(_) if self.is_flooded.load(Relaxed) => {}
            Some(peer) => peer.offer(line),
            None if dest == self.name => {
                self.input_gauge.count_offered();
                let _ = self.input.send(line);
            }
            None => {
                let mut driver = self.driver.lock();
                let _ = driver.as_mut().map(|to| to.write_all(line.as_bytes()));
            }
        }
    }

    /// Passes on the messages that arrive on one connection, from a peer or from the driver.
    fn serve(&self, stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        for line in BufReader::new(&stream).lines() {
            let line = line? + "\n";
            let mut message: Message = serde_json::from_str(&line)?;
            let text = message.body.get("text").and_then(Json::as_str);
            match (&*message.src, text) {
                // The driver's first message identifies its connection.
                (DRIVER, None) => *self.driver.lock() = Some(stream.try_clone()?),
                // The driver has found that the program's response to a client was malformed. That
                // is a bug of the program, so end the node, with the driver's explanation in its
                // log.
                (DRIVER, Some(why)) => drop(self.end.send(Err(io::Error::other(why)))),
                // Replies from services have the network's latency too.
                (src, _) if NAMES.contains(&src) => {
                    drop(self.network.send((self.name.clone(), line)))
                }
                (src, _) => {
                    if let Some(peer) = self.peers.get(src) {
                        peer.gauge.count_sign_of_life();
                        if self.is_flooded.load(Relaxed) {
                            continue;
                        }
                    }

                    // Clients do not know the names of nodes, so they leave `dest` empty.
                    let is_request = message.dest.is_empty();
                    message.dest.clone_from(&self.name);
                    let line = if is_request { message.line() } else { line };
                    match &mut *self.early.lock() {
                        Some(early) if is_request || self.needs_topology => early.push(line),
                        _ => self.deliver(&self.name, line),
                    }
                }
            }
        }
        Ok(())
    }
}

fn is_client(name: &str) -> bool {
    name.starts_with('c') && name[1..].parse::<u64>().is_ok()
}

impl PeerLink {
    /// Queues a message. A full queue loses it, like a network.
    fn offer(&self, line: String) {
        let is_full = self.gauge.waiting() >= WAITING_MAX;
        self.gauge.count_offered();
        if is_full || self.queue.send(line).is_err() {
            self.gauge.count_lost();
        }
    }
}

/// Starts a thread that sends messages to a peer. A message that cannot be sent is lost.
fn spawn_link(address: &str) -> PeerLink {
    let (queue, lines) = channel::<String>();
    let gauge = Arc::<QueueGauge>::default();
    let link = PeerLink {
        queue,
        gauge: Arc::clone(&gauge),
    };

    let address = format!("{address}:{PORT}").parse::<SocketAddr>();
    thread::spawn(move || {
        let mut stream: Option<TcpStream> = None;
        for line in lines {
            gauge.count_taken();
            if let (None, Ok(address)) = (&stream, &address) {
                stream = TcpStream::connect_timeout(address, DIAL_TIMEOUT).ok();
                if let Some(stream) = &stream {
                    // The link works even if these options cannot be set.
                    let _ = stream.set_nodelay(true);
                    let _ = SockRef::from(stream).set_send_buffer_size(SEND_BUFFER_BYTES);
                }
            }
            // After a failed write, drop the connection, so that the next message connects again.
            stream.take_if(|to| to.write_all(line.as_bytes()).is_err());
        }
    });
    link
}

const TOPOLOGIES: [&str; 7] = ["grid", "line", "tree", "tree2", "tree3", "tree4", "total"];

/// The neighbours of each node in the named topology.
fn topology_of(topology: &str, names: &[&str]) -> Json {
    let count = names.len();
    let width = (count as f64).sqrt().ceil() as usize;
    let are_linked = |one: usize, other: usize| {
        let (low, high) = (one.min(other), one.max(other));
        // In a tree, the nodes are numbered level by level, as in a heap.
        let is_parent = |children: usize| high > 0 && (high - 1) / children == low;
        match topology {
            "line" => low + 1 == high,
            "tree" | "tree2" => is_parent(2),
            "tree3" => is_parent(3),
            "tree4" => is_parent(4),
            "total" => true,
            // A grid: the node below, or the next node in the same row.
            _ => low + width == high || (low + 1 == high && high % width != 0),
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
        assert_eq!(of("tree", "n1"), json!(["n2", "n3"]));
        assert_eq!(of("tree4", "n1"), json!(["n2", "n3", "n4", "n5"]));
        assert_eq!(of("total", "n5"), json!(["n1", "n2", "n3", "n4"]));
    }
}
