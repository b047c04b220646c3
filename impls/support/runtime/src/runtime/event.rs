use tribunal_machine::NodeId;

use super::NodeError;
use super::client_server::ReplyTo;
use super::crash::CrashPoint;
use crate::service::Body;
use crate::untyped::BoxValue;

/// An event that the network tasks send to the host, the task that runs the state machine.
pub(super) enum HostEvent {
    /// A peer's message.
    Message { from: NodeId, message: BoxValue },
    /// A peer's packet on a reliable link.
    Packet { from: NodeId, packet: Vec<u8> },
    /// A session with a peer began, with this node's number for it, or broke.
    Link { peer: NodeId, session: Option<u64> },
    /// A peer speaks from another data folder than before, whose incarnations count on their own.
    PeerReplaced { peer: NodeId },
    /// The node must exit: a peer has shown that it has lost data, or a write has failed.
    Fatal(NodeError),
    /// A client's call, and the destination of its answer.
    Client { origin: ReplyTo, call: ClientCall },
}

pub(super) enum ClientCall {
    /// A request to the machine.
    Request(BoxValue),
    /// A request to the machine that adds a node. The host may first have to fill in the node's
    /// address and the cluster's first members.
    Add { node: NodeId, body: Body },
    /// A request for the node's status.
    Status,
    /// A harness sets the place where the node should crash, or removes it.
    CrashAt(Option<CrashPoint>),
}
