//! Handles the calls that a server gets from clients and from the harness: requests for the state
//! machine, questions about the node's status, and crash points.

use tribunal_machine::{NodeId, RequestId, View};

use super::{MachineHost, StatusRequest};
use crate::runtime::client_server::ReplyTo;
use crate::runtime::event::ClientCall;
use crate::service::{Body, Code, Refusal};
use crate::untyped::{BoxValue, DynInput};

impl MachineHost {
    pub(super) fn on_call(&mut self, origin: ReplyTo, call: ClientCall) {
        match call {
            ClientCall::Request(request) => self.on_request(origin, request),
            ClientCall::Add { node, body } => match self.request_to_add(node, body) {
                Ok(request) => self.on_request(origin, request),
                Err(refusal) => origin.reply(Err(refusal)),
            },
            ClientCall::Status => self.status_queue.push_back(StatusRequest {
                after: self.gate.mark(),
                origin,
                view: self.machine.view(),
                led_since: self.leads.map(|(_, since)| since),
                is_repairing: self.machine.repairs(),
                requests_served: self.machine.served(),
            }),
            ClientCall::CrashAt(point) => {
                self.crash.set(point);
                origin.reply(Ok(Body::new()));
            }
        }
    }

    fn on_request(&mut self, origin: ReplyTo, request: BoxValue) {
        if self.backlog.refuses_clients() {
            let why = "too much is waiting for the disk";
            return origin.reply(Err(Refusal::new(Code::TEMPORARILY_UNAVAILABLE, why)));
        }
        // A node that may have lost its data would answer from the wrong store. Only a peer can
        // tell.
        if let Some(why) = self.peers.refusal_of_clients() {
            return origin.reply(Err(Refusal::new(Code::TEMPORARILY_UNAVAILABLE, why)));
        }

        let id = request_id(self.node, self.incarnation, self.request_next);
        self.request_next += 1;
        self.waiting.insert(id, origin);
        self.step(DynInput::Request { id, request });
    }

    /// Builds the request to add a node, and adds two facts that the state machine does not know:
    /// the node's address, and the cluster's first members. Refuses the request if the address is
    /// missing or contradicts the command line.
    fn request_to_add(&self, node: NodeId, mut body: Body) -> Result<BoxValue, Refusal> {
        let View { leads, members, .. } = self.machine.view();
        let can_be_added = members.is_some_and(|members| {
            let is_member = members.voters.contains(&node) || members.learners.contains(&node);
            !is_member && !members.is_changing
        });

        // Look at the address only if the state machine could accept the request. Otherwise it
        // refuses the request itself, with a better reason, such as that it does not lead.
        if leads && can_be_added {
            self.peers.complete_addition(node, &mut body)?;
        }
        (self.service.request)("reconfigure", &body)
    }
}

/// Returns an id that no other request has, at any node or after any restart. Protocols send ids to
/// other nodes, and a late reply must not match a new request.
///
/// From the top, the id has the incarnation, 36 bits for the number, and 8 for the node. After days
/// of full load, the number overflows into the ids of the next incarnation. By the time those are
/// reused, their first uses are days old.
fn request_id(node: NodeId, incarnation: u64, number: u64) -> RequestId {
    let of_node = (incarnation << 36) + number;
    RequestId(of_node << u8::BITS | u64::from(node.0))
}
