//! Third-party systems that work without any setup, as in `tribunal run etcd`. Each has a built-in
//! manifest and driver. This file has three parts:
//!
//! 1. `MANIFESTS` and `files_of` embed the manifests and their scripts in the program.
//! 2. `drive` is the command `tribunal driver SYSTEM`, the driver for systems whose client is
//!    written in Rust. The harness starts it like any user's driver, and exchanges lines of JSON
//!    with it on standard input and output.
//! 3. The functions from `lock_token` on are shared by those clients, which are in the submodules.

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap};
use std::io::{self, BufRead};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use serde_json::json;
use tribunal_histories::Value;

use crate::fd_exhaustion::is_out_of_fds;
use crate::http::HostPort;
use crate::manifest_schema::NodeAddress;
use crate::system::TIMED_OUT;
use protocols::{Access, VARIABLE};

mod etcd;
pub mod maelstrom;
mod postgres;
pub mod protocols;
mod redis;

/// Builds the manifest of PostgreSQL for one isolation level. The system is called `postgres` plus
/// `$suffix`. The level is appended to the common text as its last line.
macro_rules! of_postgres {
    ($suffix:literal, $isolation:literal) => {
        concat!(
            "name = \"postgres",
            $suffix,
            "\"\nabout = \"PostgreSQL from its package, a single node; its isolation level is ",
            $isolation,
            "\"\n",
            include_str!("../../systems/postgres.toml"),
            "isolation = \"",
            $isolation,
            "\"\n"
        )
    };
}

/// The manifests, by name.
pub const MANIFESTS: &[(&str, &str)] = &[
    ("maelstrom", include_str!("../../systems/maelstrom.toml")),
    ("etcd", include_str!("../../systems/etcd.toml")),
    (
        "etcd-serializable",
        include_str!("../../systems/etcd-serializable.toml"),
    ),
    ("redis", include_str!("../../systems/redis.toml")),
    ("postgres", of_postgres!("", "serializable")),
    (
        "postgres-repeatable-read",
        of_postgres!("-repeatable-read", "repeatable-read"),
    ),
    (
        "postgres-read-committed",
        of_postgres!("-read-committed", "read-committed"),
    ),
    (
        "zookeeper",
        include_str!("../../systems/zookeeper/system.toml"),
    ),
    ("nats", include_str!("../../systems/nats/system.toml")),
    ("mariadb", include_str!("../../systems/mariadb/system.toml")),
    ("galera", include_str!("../../systems/galera/system.toml")),
    ("mongodb", include_str!("../../systems/mongodb/system.toml")),
    (
        "rabbitmq",
        include_str!("../../systems/rabbitmq/system.toml"),
    ),
    ("patroni", include_str!("../../systems/patroni.toml")),
    (
        "redis-cluster",
        include_str!("../../systems/redis-cluster.toml"),
    ),
];

/// The first entries of [`MANIFESTS`], kept for programs that use this crate. Their number is part
/// of this public type, so it must not change.
pub const SYSTEMS: [(&str, &str); 14] = *MANIFESTS.first_chunk().unwrap();

/// The names and texts of the files next to a manifest, such as a driver in Python.
pub fn files_of(system: &str) -> &'static [(&'static str, &'static str)] {
    match system {
        "zookeeper" => &[
            (
                "driver.py",
                include_str!("../../systems/zookeeper/driver.py"),
            ),
            (
                "digest.py",
                include_str!("../../systems/zookeeper/digest.py"),
            ),
        ],
        "nats" => &[
            ("driver.py", include_str!("../../systems/nats/driver.py")),
            ("digest.py", include_str!("../../systems/nats/digest.py")),
            ("leader.py", include_str!("../../systems/nats/leader.py")),
        ],
        "mariadb" => &[("driver.py", include_str!("../../systems/mariadb/driver.py"))],
        "mongodb" => &[("driver.py", include_str!("../../systems/mongodb/driver.py"))],
        "rabbitmq" => &[
            (
                "driver.py",
                include_str!("../../systems/rabbitmq/driver.py"),
            ),
            (
                "leader.awk",
                include_str!("../../systems/rabbitmq/leader.awk"),
            ),
        ],
        "galera" => &[
            ("driver.py", include_str!("../../systems/mariadb/driver.py")),
            ("start.sh", include_str!("../../systems/galera/start.sh")),
        ],
        _ => &[],
    }
}

const DIAL_TIMEOUT: Duration = Duration::from_secs(1);

/// The time limit for a server's response. It is shorter than the time for which the harness waits
/// for an operation.
const REPLY_TIMEOUT: Duration = Duration::from_secs(4);

/// One line from the harness to the driver.
#[derive(Deserialize)]
struct RequestLine {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    client: u64,
    #[serde(default)]
    address: String,
    /// All nodes with their addresses.
    #[serde(default)]
    nodes: BTreeMap<String, String>,
    #[serde(flatten)]
    asked: DriverOp,
}

/// The operation in an `invoke` line, such as a write of `value` to `key`. `f` is its name.
#[derive(Default, Deserialize)]
#[serde(default)]
struct DriverOp {
    id: u64,
    f: String,
    key: Value,
    value: Value,
    /// The host that performed the operation, if the handler records it. After a redirect in Redis,
    /// it differs from the node that was asked.
    #[serde(skip)]
    answered_by: OnceCell<String>,
}

#[derive(Debug)]
enum OpError {
    /// The operation did not take effect, and never will, for this reason.
    Failed(String),
    /// The system works, and its regular response is "no", as for a cas that found another value.
    /// The harness receives a `fail` without a reason, and takes that as a normal response.
    Refused,
    /// The operation may or may not have taken effect.
    Unknown(String),
}

/// Performs operations at a node, one after the other.
type OpHandler = Box<dyn FnMut(&DriverOp) -> Result<Value, OpError>>;

/// Runs `tribunal driver SYSTEM ARGUMENTS`, and returns whether the command should exit with
/// success. Without arguments, it is the driver of the system, until its input ends. The built-in
/// manifests also use it for other commands:
///
/// | system | arguments | effect |
/// |---|---|---|
/// | etcd, Redis | `leads` and an address | succeeds if that node leads |
/// | etcd | `remove` or `add`, the address of a member, and a peer URL | changes the members |
/// | etcd | `compact` or `defragment`, and an address | maintains that node |
/// | etcd | `digest` and an address | prints that node's keys |
/// | Maelstrom | `node` and further arguments | runs a node |
///
/// # Errors
///
/// If there is no such driver, or its input does not follow the protocol.
pub fn drive(system: &str, arguments: &[String]) -> io::Result<bool> {
    let protocol = protocols::protocol(system).map_err(io::Error::other)?;

    if let [leads, address] = arguments
        && leads == "leads"
    {
        return Ok(self::leads(protocol.name, address));
    }
    if protocol.name == "etcd" && !arguments.is_empty() {
        return match etcd::administer(arguments) {
            Err(OpError::Failed(why) | OpError::Unknown(why)) => Err(io::Error::other(why)),
            done => Ok(done.is_ok()),
        };
    }
    if let ("maelstrom", [node, arguments @ ..]) = (protocol.name, arguments)
        && node == "node"
    {
        return maelstrom::run(arguments);
    }

    serve_requests(protocol)?;
    Ok(true)
}

/// Serves the harness's requests until the input ends. Each client has a thread of its own.
fn serve_requests(protocol: &'static protocols::ClientProtocol) -> io::Result<()> {
    // The harness passes the server's port and login as JSON, in `TRIBUNAL_ACCESS`.
    let access: Access = match std::env::var(VARIABLE) {
        Ok(text) => serde_json::from_str(&text)?,
        Err(_) => Access::default(),
    };

    let mut clients: HashMap<u64, Sender<DriverOp>> = HashMap::new();
    for line in io::stdin().lock().lines() {
        let line: RequestLine = serde_json::from_str(&line?)?;
        let client = line.client;
        match line.kind.as_str() {
            "hello" => {
                if protocol.name == "maelstrom" {
                    maelstrom::serve(&line.nodes);
                }
                println!("{}", json!({ "type": "hello_ok", "version": 1 }));
            }
            "open" => {
                let (sender, operations) = channel();
                clients.insert(client, sender);
                let access = access.clone();
                thread::spawn(move || {
                    serve_client((protocol.client)(access, &line.address), operations)
                });
                println!("{}", json!({ "type": "open_ok", "client": client }));
            }
            "invoke" => {
                if let Some(sender) = clients.get(&client) {
                    // The client's thread lives until the client is closed, so this cannot fail.
                    let _ = sender.send(line.asked);
                }
            }
            // The only other type of request is `close`. Dropping the sender ends the thread.
            _ => drop(clients.remove(&client)),
        }
    }
    Ok(())
}

/// Returns whether the node at this address believes that it is the leader. Any `system` other than
/// `redis` is taken for etcd.
pub fn leads(system: &str, address: &str) -> bool {
    match system {
        "redis" => redis::is_leader(address),
        _ => etcd::is_leader(address),
    }
}

/// Performs one client's operations in order, and prints a line with the outcome of each.
fn serve_client(mut perform: OpHandler, operations: Receiver<DriverOp>) {
    for operation in operations {
        let id = operation.id;
        let mut answer = match perform(&operation) {
            Ok(value) => json!({ "type": "ok", "id": id, "value": value }),
            Err(OpError::Refused) => json!({ "type": "fail", "id": id }),
            Err(OpError::Failed(why)) => json!({ "type": "fail", "id": id, "error": why }),
            // A read has no effect, so `fail` would be true of it. But the harness would conclude
            // that the node has turned the request down, when it may hang. So reads get `info` too.
            Err(OpError::Unknown(why)) => json!({ "type": "info", "id": id, "error": why }),
        };
        if let Some(host) = operation.answered_by.get() {
            answer["answered_by"] = json!(host);
        }
        // A single write keeps the line whole, even if other threads print too.
        println!("{answer}");
    }
}

/// Returns a token that no other client of any process has. It identifies the holder of a lock.
fn lock_token() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let since = since.unwrap_or_default().as_nanos();
    let next = NEXT.fetch_add(1, Ordering::Relaxed);
    format!("{}-{since}-{next}", std::process::id())
}

/// Splits a node's address into host and port.
fn host_port(address: &str, default_port: u16) -> HostPort {
    match NodeAddress::parse(address) {
        Some(parsed) => (parsed.host, parsed.port.unwrap_or(default_port)),
        None => (address.to_owned(), default_port),
    }
}

/// Connects to the first address of the host that accepts. An error is `Failed`, because no request
/// has been sent yet.
fn connect((host, port): &HostPort) -> Result<TcpStream, OpError> {
    let opened = (host.as_str(), *port).to_socket_addrs().and_then(|found| {
        let mut opened = Err(io::Error::other("the name has no address"));
        for address in found {
            opened = TcpStream::connect_timeout(&address, DIAL_TIMEOUT);
            if opened.is_ok() {
                break;
            }
        }
        if opened.as_ref().is_err_and(is_out_of_fds) {
            // The shortage is the driver's problem, not the node's. Exit, because the harness knows
            // that a driver's exit says nothing about the system.
            eprintln!("too many open files: raise the limit for the clients");
            std::process::exit(255);
        }
        let stream = opened?;
        stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
        stream.set_nodelay(true)?;
        Ok(stream)
    });
    opened.map_err(|error| OpError::Failed(format!("no connection: {error}")))
}

/// Describes why no response came, in words that tell a timeout from a refusal.
fn no_answer(error: &io::Error) -> String {
    match error.kind() {
        // The kind depends on the operating system.
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
            format!(
                "no response: {TIMED_OUT} after {} s",
                REPLY_TIMEOUT.as_secs()
            )
        }
        _ => format!("no response: {error}"),
    }
}

/// Parses a value that a server has stored. A value that is not JSON has been damaged. It becomes a
/// text that no client wrote, so that the checker notices it.
fn parse_stored(bytes: impl AsRef<[u8]>) -> Value {
    let bytes = bytes.as_ref();
    let as_text = |_| Value::Text(String::from_utf8_lossy(bytes).into_owned());
    tribunal_histories::numbers::from_json(bytes).unwrap_or_else(as_text)
}

#[doc(hidden)] // former names
pub use self::protocols as speaks;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Manifest;

    #[test]
    fn each_shipped_manifest_is_listed_under_its_name() {
        for (name, _) in MANIFESTS.iter().copied() {
            assert_eq!(Manifest::shipped(name).unwrap().unwrap().says.name.0, name);
        }
        assert!(Manifest::shipped("no-such").is_none());
    }

    #[test]
    fn a_system_with_services_is_refused_as_a_service() {
        let has_services = |name: &&str| {
            let manifest = Manifest::shipped(name).unwrap().unwrap();
            manifest.says.stack().is_some()
        };
        let folder = tempfile::tempdir().unwrap();

        for name in MANIFESTS.iter().map(|it| it.0).filter(has_services) {
            let text = format!("version = 1\nname = 'mine'\nservice.db.from = '{name}'\n");
            std::fs::write(folder.path().join("system.toml"), text).unwrap();
            let error = Manifest::read(folder.path()).unwrap_err().to_string();
            assert!(error.contains(":3:19: "), "{error}");
            assert!(error.contains(&format!("--copy {name}")), "{error}");
        }
    }

    #[test]
    fn a_value_that_was_cut_off_reaches_the_checker() {
        assert_eq!(parse_stored("\"7:abc\""), "7:abc".into());
        assert_eq!(parse_stored("\"7:a"), "\"7:a".into());
    }

    #[test]
    fn redis_gets_its_folder_in_quotes_because_it_splits_lines_at_spaces() {
        for (name, text) in MANIFESTS.iter().filter(|it| it.0.starts_with("redis")) {
            assert!(text.contains(r#"dir "{data}""#), "{name}");
        }
    }

    #[test]
    fn rabbitmqs_probe_finds_the_leader_of_a_mirrored_queue() {
        let script = include_str!("../../systems/rabbitmq/leader.awk");
        let log = tempfile::NamedTempFile::new().unwrap();

        for (event, leads) in [
            ("Adding mirror on node rabbit@n10: <1.2.0>", true),
            ("Adding mirror on node rabbit@n1: <1.2.0>", false),
            ("Adding mirror on node 'rabbit@n1': <1.2.0>", false),
            ("Promoting mirror <1.2.0> to leader", true),
            ("Promoting mirror <1.2.0>\nStarting RabbitMQ", false),
        ] {
            let line = format!("Mirrored queue 'classic-1' in vhost '/': {event}\n");
            std::fs::write(&log, line).unwrap();

            let mut awk = std::process::Command::new("awk");
            awk.args(["-v", "node=rabbit@n1", script]).arg(log.path());
            assert_eq!(awk.status().unwrap().success(), leads, "{event}");
        }
    }
}
