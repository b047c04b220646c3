//! The founders of a cluster whose members can change, and the addresses of the nodes that it has added.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::machine::NodeId;

/// The founders and the addresses that a protocol has agreed on. A server connects to these
/// addresses, and tells its own cluster from others by the founders.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Roster {
    /// The first voters. They may be unknown in a cluster that was founded under release 0.5.0.
    pub founders: BTreeSet<NodeId>,
    /// The address on which each added node listens for its peers. A removed node keeps its address,
    /// because it must still hear of its removal.
    pub addresses: BTreeMap<NodeId, SocketAddr>,
}
