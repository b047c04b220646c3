//! The output side of a server's main loop: sends the state machine's messages and responses.
//!
//! The *gate* holds an output back until the earlier writes to disk that it depends on are durable.
//! Each output that the gate releases goes through three steps:
//!
//! 1. It is recorded in the node's *trace*, the file from which the harness later checks the
//!    runtime.
//! 2. It is queued for its peer or client.
//! 3. It is counted towards a crash that the harness has requested (`crash_hook`).

use std::sync::Arc;

use tokio::time::Instant;
use tribunal_machine::{NodeId, Outcome, RequestId};

use super::{MachineHost, StatusRequest};
use crate::options::Mutant;
use crate::runtime::crash::CrashAfter;
use crate::runtime::framing::FrameError;
use crate::runtime::gate::ReleasedOutput;
use crate::runtime::outbox::Outbox;
use crate::runtime::{NodeError, client_server, framing};
use crate::service::{Body, Code, Refusal};
use crate::trace::line::{self, Fingerprint};
use crate::untyped::{AnyValue, BoxValue, DynInput};

/// A message or a response that waits in the gate.
pub(super) enum Outgoing {
    Send {
        to: NodeId,
        message: BoxValue,
        /// For a protocol with ordered connections (*sessions*), the one that was up when the state
        /// machine emitted the message. If it breaks while the message waits, the message is
        /// dropped, so that it cannot turn up in a later session.
        session: Option<u64>,
    },
    Answer {
        id: RequestId,
        outcome: Outcome<BoxValue>,
    },
}

impl Outgoing {
    pub(super) fn fingerprint(&self) -> Fingerprint {
        match self {
            Outgoing::Send { to, message, .. } => line::message_to(*to, &**message),
            Outgoing::Answer { id, outcome } => line::answer_to(id.0, outcome),
        }
    }
}

impl MachineHost {
    /// Sends all outputs that the gate releases. Then responds to the waiting requests for the
    /// node's status. Such a response waits until all outputs from before its request have left.
    pub(super) fn flush_outputs(&mut self) -> Result<(), NodeError> {
        loop {
            // The roster has the addresses of added nodes. Look at it first, because the step that
            // adds a node also sends the first message to it.
            self.peers.link_added_nodes(self.machine.roster());

            let leaving = self.release_outputs()?;
            let released_nothing = leaving.is_empty();
            for ReleasedOutput { output, early } in leaving {
                self.dispatch(output, early);
            }
            self.send_packets();
            if self.crash.is_reached() {
                return Ok(());
            }
            // A message to this node itself causes a step, whose outputs need another pass.
            match self.to_self.pop_front() {
                Some(message) => {
                    let from = self.node;
                    self.step(DynInput::Message { from, message });
                }
                None if released_nothing => break,
                None => {}
            }
        }

        let is_due = |request: &mut StatusRequest| self.gate.has_passed(request.after);
        while let Some(request) = self.status_queue.pop_front_if(is_due) {
            // A harness asks for the status before it ends a run, so the trace must be complete.
            self.recorder.flush()?;
            let (view, is_repairing) = (&request.view, request.is_repairing);
            let mut status = client_server::status_body(view, is_repairing, self.incarnation);
            if let Some(count) = request.requests_served {
                status.insert("served".into(), count.into());
            }
            if let Some(since) = request.led_since {
                status.insert("led_ms".into(), (since.elapsed().as_millis() as u64).into());
            }
            request.origin.reply(Ok(status));
        }
        Ok(())
    }

    /// Queues one released output for its receiver, and counts it towards the requested crash.
    fn dispatch(&mut self, output: Outgoing, early: bool) {
        // A harness may feed the node the events of a path from the model checker. `capture` then
        // keeps the output for that harness, and nothing is sent.
        if self.capture(&output) {
            return;
        }
        match output {
            Outgoing::Send { to, message, .. } if to == self.node => {
                self.to_self.push_back(message)
            }
            Outgoing::Send {
                to,
                message,
                session,
            } => {
                // Log any vote or promise in the message, for the harness to check.
                self.claims.on_send(self.node, to, &*message);
                self.send(to, &*message, session);
                if self.crash.point().is_some_and(|it| it.matches(&message)) {
                    self.crash.count_output(CrashAfter::Send, early, None);
                }
            }
            Outgoing::Answer { id, outcome } => {
                // Only a success counts towards a crash, because a refusal promises nothing.
                let is_success = matches!(outcome, Outcome::Ok(_));
                if is_success {
                    self.peers.announce_writes();
                }
                let last_response = self.answer(id, outcome);
                if is_success {
                    self.crash
                        .count_output(CrashAfter::Answer, early, last_response);
                }
            }
        }
    }

    /// Takes the next outputs from the gate, in order, and records them in the trace. The trace is
    /// flushed before they are returned. Otherwise, a kill could leave a message that a peer has
    /// received, but that no trace shows as sent.
    ///
    /// While a crash is requested, this takes one output at a time, so that the node can stop
    /// between any two.
    fn release_outputs(&mut self) -> Result<Vec<ReleasedOutput<Outgoing>>, NodeError> {
        let may_crash = self.crash.point().is_some();
        let count_max = if may_crash { 1 } else { usize::MAX };
        let leaving = std::iter::from_fn(|| self.gate.pop()).take(count_max);
        let mut leaving: Vec<_> = leaving.collect();
        if leaving.is_empty() {
            return Ok(leaving);
        }
        // A seeded bug of the runtime, which tests that the check of traces notices it.
        if self.mutant == Some(Mutant::OutputsReordered) {
            leaving.reverse();
        }
        let outputs = leaving.iter().map(|it| it.output.fingerprint());
        self.recorder.leaves(outputs);
        self.recorder.flush()?;
        Ok(leaving)
    }

    /// Queues a message for a peer. If the protocol assumes reliable links, the message goes
    /// through `self.reliable`, which numbers it, and resends it until it is acknowledged.
    fn send(&mut self, to: NodeId, message: &dyn AnyValue, session: Option<u64>) {
        let Some(links) = &mut self.reliable else {
            return self.send_encoded(to, message.write(framing::open()), session);
        };
        match message.write(Vec::new()) {
            Ok(bytes) => links.send(to, bytes),
            Err(error) => tracing::error!(%to, %error, "a message could not be sent"),
        }
    }

    /// Sends the packets that the reliable links have ready.
    fn send_packets(&mut self) {
        let Some(links) = &mut self.reliable else {
            return;
        };
        for (to, packet) in links.take_packets(Instant::now()) {
            self.send_encoded(to, Ok([framing::open(), packet].concat()), None);
        }
    }

    /// Completes the header of an encoded message, and queues it for a peer. `encoded` must begin
    /// with room for that header, from [`framing::open`].
    fn send_encoded(&self, to: NodeId, encoded: postcard::Result<Vec<u8>>, session: Option<u64>) {
        match encoded.map_err(FrameError::from).and_then(framing::seal) {
            Ok(sealed) => self.peers.send(to, session, sealed),
            Err(error) => tracing::error!(%to, %error, "a message could not be sent"),
        }
    }

    /// Sends the response to a request. Returns the queue that holds the response.
    fn answer(&mut self, id: RequestId, outcome: Outcome<BoxValue>) -> Option<Arc<Outbox>> {
        let Some(origin) = self.waiting.remove(&id) else {
            tracing::error!(
                ?id,
                "the state machine answers a request twice, or one that nobody made"
            );
            return None;
        };
        let outbox = Arc::clone(&origin.outbox);
        let fields = match &outcome {
            Outcome::Ok(response) => (self.service.common_fields)(&**response),
            _ => Body::new(),
        };
        let result = match outcome {
            Outcome::Ok(response) => (self.service.reply)(&origin.kind, response),
            Outcome::Never(why) => Err((self.service.refusal)(why)),
            Outcome::Unknown(why) => Err(Refusal::new(Code::CRASH, why)),
            Outcome::Redirect(leader) => Err(Refusal::redirect(leader)),
        };
        origin.reply_with(result, fields);
        Some(outbox)
    }
}
