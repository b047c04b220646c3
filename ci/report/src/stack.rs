//! The services of a run, and the connections between them.

use serde::{Deserialize, Serialize};

/// A service, as its manifest and `--nodes` have described it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceReport {
    pub name: String,
    /// The names of the service's nodes.
    pub nodes: Vec<String>,
    pub depends_on: Vec<String>,
    /// True if the service ran only once, during the start.
    pub once: bool,
    /// True if the service got clients.
    pub clients: bool,
}

/// The connections that the nodes of one service have opened to those of another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EdgeReport {
    pub from: String,
    pub to: String,
    pub connections: u64,
    /// The time at which `from` last sent data, in milliseconds since the run began.
    pub last_ms: u64,
}
