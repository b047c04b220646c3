//! The protocols for `speaks` in a manifest, with their built-in clients.

use serde::{Deserialize, Serialize};

use super::{OpHandler, etcd, maelstrom, postgres, redis};
use crate::did_you_mean::did_you_mean;

/// The environment variable that passes [`Access`] to a driver. An argument would not do, because
/// other users could see the password on the command line.
pub const VARIABLE: &str = "TRIBUNAL_ACCESS";

/// A protocol with its built-in client.
pub struct ClientProtocol {
    /// The protocol's name.
    pub name: &'static str,
    /// The operations of the client. The default comes first.
    pub operations: &'static [&'static str],
    /// The further keys that a manifest can use with this protocol.
    pub takes: &'static [&'static str],
    /// True if the client can store texts as well as numbers.
    pub takes_large_values: bool,
    /// Creates a client of the node at an address.
    pub(super) client: fn(Access, &str) -> OpHandler,
}

/// All known protocols.
pub static PROTOCOLS: [ClientProtocol; 5] = [
    ClientProtocol {
        name: "postgres",
        operations: &["txn", "read", "write", "cas", "transfer", "scan"],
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
        takes: &[],
        takes_large_values: true,
        client: etcd::client,
    },
    ClientProtocol {
        name: "etcd-serializable",
        operations: &["read", "write", "cas"],
        takes: &[],
        takes_large_values: true,
        client: etcd::stale_client,
    },
    ClientProtocol {
        name: "maelstrom",
        operations: &[
            "echo", "generate", "add", "read", "write", "cas", "txn", "send", "poll",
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

/// The isolation level that the client requests.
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

    /// The level that PostgreSQL guarantees. Its repeatable read is snapshot isolation.
    pub fn promises(self) -> &'static str {
        match self {
            Isolation::ReadCommitted => "read-committed",
            Isolation::RepeatableRead => "snapshot-isolation",
            Isolation::Serializable => "serializable",
        }
    }
}

/// The address and login of a server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Access {
    /// The protocol's name.
    pub speaks: String,
    /// The port, if the address has none.
    pub port: Option<u16>,
    /// The user.
    pub user: Option<String>,
    /// The password.
    pub password: Option<String>,
    /// The database.
    pub database: Option<String>,
    /// The isolation level.
    pub isolation: Isolation,
    /// A statement with which every transaction ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before_commit: Option<String>,
}

impl Access {
    /// The password from the manifest, or else from `variable`, which the server's own client reads
    /// too.
    pub(super) fn password(&self, variable: &str) -> String {
        let given = self.password.clone();
        given.unwrap_or_else(|| std::env::var(variable).unwrap_or_default())
    }
}

#[doc(hidden)] // former names
pub use self::ClientProtocol as Protocol;
