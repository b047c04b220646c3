//! Three nodes on loopback with their default settings, and a client that writes in batches.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use serde_json::Value;
use tempfile::TempDir;
use tribunal_nemesis::ports::{self, PortLease};

const NODES: u8 = 3;

/// The time without a successful write after which a cluster counts as broken.
const PATIENCE: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// The first key. Keys and values are large, so that they take their full size on the disk.
const FIRST_KEY: u64 = 1 << 62;
const VALUE: i64 = 1 << 61;

pub struct Cluster {
    program: String,
    system: String,
    processes: Vec<Child>,
    /// The ports for peers, followed by the ports for clients.
    ports: Vec<PortLease>,
    folder: TempDir,
}

impl Cluster {
    /// Plans a cluster, and starts no node.
    pub fn new(program: &str, system: &str) -> anyhow::Result<Cluster> {
        Ok(Cluster {
            program: program.to_owned(),
            system: system.to_owned(),
            processes: Vec::new(),
            ports: ports::lease(2 * usize::from(NODES))?,
            folder: TempDir::new()?,
        })
    }

    pub fn start(&mut self, node: u8) -> anyhow::Result<()> {
        let peer_address = |node: u8| self.ports[usize::from(node) - 1].address();
        let others = (1..=NODES).filter(|other| *other != node);

        let mut command = Command::new(&self.program);
        command
            .args(["node", &self.system, "--exit-with-parent"])
            .arg(format!("--node={node}"))
            .arg(format!("--listen={}", peer_address(node)))
            .arg(format!("--client={}", self.client_address(node)))
            .args(others.map(|other| format!("--peer={other}={}", peer_address(other))))
            .arg("--data")
            .arg(self.folder.path().join(node.to_string()));
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());

        let child = command.spawn();
        self.processes
            .push(child.with_context(|| format!("cannot run {}", self.program))?);
        Ok(())
    }

    pub fn writer(&self) -> Writer {
        Writer {
            addresses: (1..=NODES).map(|node| self.client_address(node)).collect(),
            connection: None,
        }
    }

    /// Returns the position that a node has applied, or `None` if the node does not respond.
    pub fn applied(&self, node: u8) -> Option<u64> {
        status(self.client_address(node))?["applied"].as_u64()
    }

    fn client_address(&self, node: u8) -> SocketAddr {
        self.ports[usize::from(NODES + node) - 1].address()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

fn connect(address: SocketAddr) -> Option<BufReader<TcpStream>> {
    let stream = TcpStream::connect(address).ok()?;
    stream.set_nodelay(true).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).ok()?;
    Some(BufReader::new(stream))
}

fn status(address: SocketAddr) -> Option<Value> {
    let mut connection = connect(address)?;
    let request = b"{\"body\":{\"type\":\"status\"}}\n";
    connection.get_mut().write_all(request).ok()?;

    let reply = connection.lines().next()?.ok()?;
    Some(serde_json::from_str::<Value>(&reply).ok()?["body"].take())
}

/// A client of whichever node leads.
pub struct Writer {
    addresses: Vec<SocketAddr>,
    connection: Option<BufReader<TcpStream>>,
}

impl Writer {
    /// Sends a write for each key at once, until all succeed.
    pub fn write(&mut self, keys: impl Iterator<Item = u64>) -> anyhow::Result<()> {
        let line = |key| {
            let key = FIRST_KEY + key;
            format!("{{\"body\":{{\"type\":\"write\",\"key\":{key},\"value\":{VALUE}}}}}\n")
        };
        let lines = Vec::from_iter(keys.map(line));

        let began = Instant::now();
        while self.try_write(&lines).is_none() {
            ensure!(began.elapsed() < PATIENCE, "the cluster takes no writes");
            thread::sleep(RETRY_PAUSE);
        }
        Ok(())
    }

    fn try_write(&mut self, lines: &[String]) -> Option<()> {
        let leads = |address: &&SocketAddr| status(**address).is_some_and(|it| it["leads"] == true);
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => connect(*self.addresses.iter().find(leads)?)?,
        };

        connection
            .get_mut()
            .write_all(lines.concat().as_bytes())
            .ok()?;
        let mut reply = String::new();
        for _ in lines {
            reply.clear();
            connection.read_line(&mut reply).ok()?;
            reply.contains("write_ok").then_some(())?;
        }
        self.connection = Some(connection);
        Some(())
    }
}

/// Returns the processor time of all nodes that have ended.
pub fn seconds_of_children() -> anyhow::Result<f64> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    let time = usage.user_time() + usage.system_time();
    Ok(time.num_microseconds() as f64 / 1e6)
}
