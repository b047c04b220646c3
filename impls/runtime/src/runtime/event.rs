use tribunal_machine::NodeId;

use super::crash::CrashPoint;
use super::port::Origin;
use crate::untyped::Opaque;

pub(super) enum Event {
    /// A peer's message.
    Message { from: NodeId, message: Opaque },
    /// A session with a peer began, with this node's number for it, or broke.
    Link { peer: NodeId, session: Option<u64> },
    /// A client's call, and the destination of its answer.
    Client { origin: Origin, call: ClientCall },
}

pub(super) enum ClientCall {
    /// A request to the machine.
    Request(Opaque),
    /// A request for the node's status.
    Status,
    /// A harness sets the place where the node should crash, or removes it.
    CrashAt(Option<CrashPoint>),
}
