//! The requests to a system that is up, and their replies. Both ends are this program: users rely on
//! the commands and their JSON, and not on these types.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use tribunal_scripts::fault_order::FaultOrder;

#[derive(Debug, Deserialize, Serialize)]
pub enum Request {
    List,
    Fault(FaultOrder),
    /// Without ids, all faults that are in place.
    Heal(Vec<u64>),
    /// Comes with the listener whose connections are to be forwarded.
    Port {
        target: String,
        port: Option<u16>,
    },
    /// Has the failures of the user's tests.
    Down(Vec<String>),
}

/// A reply, or the user's mistake.
pub type Answer = Result<Reply, String>;

/// The output of a command in both formats. Only the run knows the names that it needs.
#[derive(Debug, Deserialize, Serialize)]
pub struct Reply {
    pub fields: Json,
    pub text: String,
    /// Why the verdict is unknown, if it is.
    pub doubt: Option<String>,
}

/// A system that is up.
#[derive(Debug, Serialize)]
pub struct SystemOutline {
    /// An absolute path.
    pub run: PathBuf,
    /// It exists when the run is over.
    pub page: PathBuf,
    pub system: String,
    pub seed: u64,
    pub nodes: Vec<NodeOutline>,
}

#[derive(Debug, Serialize)]
pub struct NodeOutline {
    pub name: String,
    /// `None` in a system without services.
    pub service: Option<String>,
    /// The port for clients, if its description names one.
    pub port: Option<u16>,
    pub log: PathBuf,
}
