//! The requests that `tribunal fault`, `heal`, `port` and `down` send to a running `tribunal up`,
//! and their replies. Both ends are this program: users rely on the commands and their JSON, and
//! not on these types.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use tribunal_scripts::fault_order::FaultOrder;

#[derive(Debug, Deserialize, Serialize)]
pub enum Request {
    /// Lists the faults and the crashes so far.
    List,
    Fault(FaultOrder),
    /// Heals the faults with these ids, or all faults in place if the list is empty.
    Heal(Vec<u64>),
    /// Forwards a port. The client opens a listener, and passes its file descriptor through the
    /// socket with this request.
    Port {
        target: String,
        port: Option<u16>,
    },
    /// Ends the run. The texts describe failures of tests that the user has run against the system,
    /// and make the verdict invalid.
    Down(Vec<String>),
}

/// A reply, or a description of the user's mistake.
pub type Answer = Result<Reply, String>;

/// The output of a command, as JSON and as text. The run formats it, because only the run knows the
/// names that it needs.
#[derive(Debug, Deserialize, Serialize)]
pub struct Reply {
    pub fields: Json,
    pub text: String,
    /// The reason why the verdict is unknown, if it is.
    pub doubt: Option<String>,
}

/// A description of a system that is up.
#[derive(Debug, Serialize)]
pub struct SystemOutline {
    /// The absolute path of the run's folder.
    pub run: PathBuf,
    /// The path of the HTML report, which exists when the run is over.
    pub page: PathBuf,
    pub system: String,
    pub seed: u64,
    pub nodes: Vec<NodeOutline>,
}

#[derive(Debug, Serialize)]
pub struct NodeOutline {
    pub name: String,
    /// The node's service. `None` in a system without services.
    pub service: Option<String>,
    /// The port for clients, if the system's description names one.
    pub port: Option<u16>,
    pub log: PathBuf,
}
