//! Lists the wire protocols for which Tribunal has a built-in client.
//!
//! A server that speaks one of them needs no driver from the user. Its manifest names the protocol,
//! and may give a login:
//!
//! ```text
//! [client]
//! speaks = "postgres"
//! user = "test"
//! isolation = "repeatable-read"
//! ```
//!
//! When the manifest is read, its keys and operations are validated against the protocol's entry in
//! `PROTOCOLS`. During a run, the built-in client runs in a driver process, and receives these
//! values as an [`Access`].

use serde::{Deserialize, Serialize};

use super::{OpHandler, etcd, maelstrom, postgres, redis};
use crate::did_you_mean::did_you_mean;

/// The environment variable that passes [`Access`] to the driver, as JSON. An argument would not
/// do, because other users could see the password on the command line.
pub const VARIABLE: &str = "TRIBUNAL_ACCESS";

/// A protocol with its built-in client.
pub struct ClientProtocol {
    /// The value of `speaks` that selects the protocol.
    pub name: &'static str,
    /// The operations that the client can perform. The first decides the default workload, unless
    /// the manifest lists its own operations.
    pub operations: &'static [&'static str],
    /// Further operations that the protocol demands of every server. The client performs them
    /// whatever the manifest lists.
    pub demanded_operations: &'static [&'static str],
    /// The built-in workloads that the client can serve. Its operations do not tell, because `add`
    /// may be for a set or for a counter.
    pub workloads: &'static [&'static str],
    /// The keys under `[client]` that configure this client. The keys of other clients are refused.
    pub takes: &'static [&'static str],
    /// True if the client can store long strings in place of the numbers that workloads write.
    pub takes_large_values: bool,
    /// Creates a client for the node at an address: a closure that performs one operation each time
    /// it is called.
    pub(super) client: fn(Access, &str) -> OpHandler,
}

/// All known protocols.
pub static PROTOCOLS: [ClientProtocol; 5] = [
    ClientProtocol {
        name: "postgres",
        operations: &["txn", "read", "write", "cas", "transfer", "scan"],
        demanded_operations: &[],
        workloads: &[
            "register",
            "list-append",
            "snapshots",
            "rw-register",
            "long-fork",
            "predicates",
            "write-skew",
            "bank",
        ],
        takes: &["user", "password", "database", "isolation", "before-commit"],
        takes_large_values: true,
        client: postgres::client,
    },
    ClientProtocol {
        name: "redis",
        operations: &[
            "read",
            "write",
            "add",
            "enqueue",
            "dequeue",
            "increment",
            "acquire",
            "release",
            "generate",
            "send",
            "poll",
        ],
        demanded_operations: &[],
        workloads: &[
            "register",
            "set",
            "total-queue",
            "counter",
            "g-set",
            "lock",
            "unique-ids",
            "log",
        ],
        takes: &["user", "password"],
        takes_large_values: true,
        client: redis::client,
    },
    ClientProtocol {
        name: "etcd",
        operations: &[
            "read", "write", "cas", "acquire", "release", "generate", "store", "erase", "watch",
            "compact",
        ],
        demanded_operations: &[],
        workloads: &["register", "lock", "unique-ids", "watch"],
        takes: &[],
        takes_large_values: true,
        client: etcd::client,
    },
    ClientProtocol {
        // In etcd's terms, a serializable read is one that may be stale.
        name: "etcd-serializable",
        operations: &["read", "write", "cas"],
        demanded_operations: &[],
        workloads: &["register"],
        takes: &[],
        takes_large_values: true,
        client: etcd::stale_client,
    },
    ClientProtocol {
        name: "maelstrom",
        operations: &[
            "echo", "generate", "add", "read", "write", "cas", "txn", "send", "poll",
        ],
        demanded_operations: &["commit-offset", "committed-offset"],
        workloads: &[
            "register",
            "g-set",
            "g-counter",
            "pn-counter",
            "echo",
            "unique-ids",
            "log",
            "list-append",
            "rw-register",
            "long-fork",
            "write-skew",
        ],
        takes: &[],
        takes_large_values: false,
        client: maelstrom::client,
    },
];

/// Returns the protocol with this name. The error suggests a correction.
pub fn protocol(name: &str) -> Result<&'static ClientProtocol, String> {
    let mut all = PROTOCOLS.iter();
    all.find(|known| known.name == name).ok_or_else(|| {
        let names = PROTOCOLS.each_ref().map(|known| known.name);
        let hint = match did_you_mean(name, &names) {
            Some(near) => format!("did you mean \"{near}\"?"),
            None => "for another protocol, set `command` to your own driver".to_owned(),
        };
        format!("expected one of {}, not {name:?}; {hint}", names.join(", "))
    })
}

/// The isolation level that the PostgreSQL client requests for its transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Isolation {
    /// Each statement sees the data that is committed when it begins.
    ReadCommitted,
    /// All statements of a transaction see the data that was committed when the first one began.
    RepeatableRead,
    /// Transactions behave as if they ran one after the other.
    #[default]
    Serializable,
}

impl Isolation {
    pub(super) fn as_sql(self) -> &'static str {
        match self {
            Isolation::ReadCommitted => "READ COMMITTED",
            Isolation::RepeatableRead => "REPEATABLE READ",
            Isolation::Serializable => "SERIALIZABLE",
        }
    }

    /// Returns the checker's name for the guarantee that PostgreSQL gives at this level. Histories
    /// are checked against it, unless the manifest sets a `level`. PostgreSQL implements repeatable
    /// read as snapshot isolation.
    pub fn promises(self) -> &'static str {
        match self {
            Isolation::ReadCommitted => "read-committed",
            Isolation::RepeatableRead => "snapshot-isolation",
            Isolation::Serializable => "serializable",
        }
    }
}

/// The values from the manifest with which a built-in client connects to a node and logs in. The
/// node's address comes separately.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Access {
    /// The protocol's name.
    pub speaks: String,
    /// The port to use if a node's address has none.
    pub port: Option<u16>,
    /// The user.
    pub user: Option<String>,
    /// The password.
    pub password: Option<String>,
    /// The database.
    pub database: Option<String>,
    /// The isolation level.
    pub isolation: Isolation,
    /// An SQL statement that the client sends in every transaction, right before `COMMIT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before_commit: Option<String>,
}

impl Access {
    /// Returns the password from the manifest, or else from the environment. `env_variable` is the
    /// variable that the server's own command-line client reads, such as `PGPASSWORD`.
    pub(super) fn password(&self, env_variable: &str) -> String {
        let from_manifest = self.password.clone();
        from_manifest.unwrap_or_else(|| std::env::var(env_variable).unwrap_or_default())
    }
}

#[doc(hidden)] // former names
pub use self::ClientProtocol as Protocol;
