//! Dispatches the outputs that leave a node: records them in the trace, delivers them, and counts
//! them towards a requested crash.
//!
//! The *gate* holds outputs until earlier writes to disk are durable. An output is *early* if it
//! leaves before that. `self.crash` is the place where a harness has asked the node to crash, and
//! `self.crashing` is set once the node has reached it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout};
use tribunal_machine::{NodeId, Outcome, RequestId};

use super::{MachineHost, StatusRequest};
use crate::options::Mutant;
use crate::runtime::crash::{CrashAfter, CrashPoint};
use crate::runtime::framing::FrameError;
use crate::runtime::gate::ReleasedOutput;
use crate::runtime::outbox::Outbox;
use crate::runtime::{NodeError, client_server, framing, process};
use crate::service::{Body, Code, Refusal};
use crate::trace::line::{self, Fingerprint};
use crate::untyped::{AnyValue, BoxValue, DynInput};

/// The maximum time that a crashing node waits for its last output to reach the kernel.
const LAST_OUTPUT_LIMIT: Duration = Duration::from_millis(100);

pub(super) enum Outgoing {
    Send {
        to: NodeId,
        message: BoxValue,
        /// The session at the time of the output.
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

pub(super) struct PendingCrash {
    place: CrashPoint,
    /// The queue of the last response, if the last output was a response.
    last: Option<Arc<Outbox>>,
}

impl MachineHost {
    /// Sends all outputs that the gate releases. Then answers each client's request for the node's
    /// status whose earlier outputs have all left.
    pub(super) fn flush_outputs(&mut self) -> Result<(), NodeError> {
        loop {
            // Update the peers first: the step that adds a node also sends the first message to it.
            self.peers.follow(self.machine.roster());

            let leaving = self.release_outputs()?;
            let is_idle = leaving.is_empty();
            for ReleasedOutput { output, early } in leaving {
                self.dispatch(output, early);
            }
            self.send_packets();
            if self.crashing.is_some() {
                return Ok(());
            }
            // A message to this node itself causes a step, whose outputs need another pass.
            match self.to_self.pop_front() {
                Some(message) => {
                    let from = self.node;
                    self.step(DynInput::Message { from, message });
                }
                None if is_idle => break,
                None => {}
            }
        }
        let is_due = |request: &mut StatusRequest| self.gate.has_passed(request.after);
        while let Some(request) = self.status_queue.pop_front_if(is_due) {
            // A harness asks for the status before it ends a run, so the trace must be complete.
            self.recorder.flush()?;
            let (view, repairs) = (&request.view, request.repairs);
            let mut status = client_server::status_body(view, repairs, self.incarnation);
            if let Some(served) = request.served {
                status.insert("served".into(), served.into());
            }
            if let Some(since) = request.led_since {
                status.insert("led_ms".into(), (since.elapsed().as_millis() as u64).into());
            }
            request.origin.reply(Ok(status));
        }
        Ok(())
    }

    fn dispatch(&mut self, output: Outgoing, early: bool) {
        // A node that a harness scripts gives its outputs to the harness, instead of sending them.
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
                self.claims.on_send(self.node, to, &*message);
                self.send(to, &*message, session);
                if self.crash.as_ref().is_some_and(|it| it.matches(&message)) {
                    self.count_output(CrashAfter::Send, early, None);
                }
            }
            Outgoing::Answer { id, outcome } => {
                // Only a success counts towards a crash, because a refusal promises nothing.
                let promises = matches!(outcome, Outcome::Ok(_));
                let last = self.answer(id, outcome);
                if promises {
                    self.count_output(CrashAfter::Answer, early, last);
                }
            }
        }
    }

    /// Counts an output towards the requested crash. Returns whether the node should crash now.
    pub(super) fn count_output(
        &mut self,
        output: CrashAfter,
        early: bool,
        last: Option<Arc<Outbox>>,
    ) -> bool {
        let Some(place) = &mut self.crash else {
            return false;
        };
        if !place.count(output, early) {
            return false;
        }
        let place = place.clone();
        self.crashing = Some(PendingCrash { place, last });
        true
    }

    /// Returns whether a frame of the journal (a batch of writes) has a record of the kind that
    /// counts towards the requested crash.
    pub(super) fn is_of_kind(&self, frame: &[BoxValue]) -> bool {
        let records = frame.iter();
        let mut records = records.flat_map(|persist| (self.served.kind.records_of)(&**persist));
        let place = self.crash.as_ref();
        place.is_some_and(|place| records.any(|record| place.matches(record)))
    }

    /// Ends the process like a crash, once the kernel has the messages to peers and the last
    /// answer. A receiver that reads nothing delays this only briefly.
    pub(super) async fn crash_now(&self, crash: PendingCrash) -> ! {
        self.writer.halt();
        let drained = async {
            if let Some(last) = crash.last {
                last.drained().await;
            }
            self.peers.drained().await;
        };
        let _ = timeout(LAST_OUTPUT_LIMIT, drained).await;
        let (node, place) = (self.node, crash.place);
        let mark = format!("{node} crashes after {place}, as it was asked");
        // The end of the trace may be missing, as after any crash.
        let _ = self.recorder.crash(&mark);
        process::crash(&mark)
    }

    /// Takes the next outputs from the gate, in order, and returns them once their trace has
    /// reached the kernel. A node with a requested crash takes them one at a time.
    fn release_outputs(&mut self) -> Result<Vec<ReleasedOutput<Outgoing>>, NodeError> {
        let count_max = if self.crash.is_some() { 1 } else { usize::MAX };
        let leaving = std::iter::from_fn(|| self.gate.pop()).take(count_max);
        let mut leaving: Vec<_> = leaving.collect();
        if leaving.is_empty() {
            return Ok(leaving);
        }
        if self.mutant == Some(Mutant::OutputsReordered) {
            leaving.reverse();
        }
        let outputs = leaving.iter().map(|left| left.output.fingerprint());
        self.recorder.leaves(outputs);
        self.recorder.flush()?;
        Ok(leaving)
    }

    fn send(&mut self, to: NodeId, message: &dyn AnyValue, session: Option<u64>) {
        let Some(links) = &mut self.reliable else {
            return self.send_frame(to, message.write(framing::open()), session);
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
            self.send_frame(to, Ok([framing::open(), packet].concat()), None);
        }
    }

    /// Seals a frame, which must begin with [`framing::open`], and queues it for a peer.
    fn send_frame(&self, to: NodeId, frame: postcard::Result<Vec<u8>>, session: Option<u64>) {
        match frame.map_err(FrameError::from).and_then(framing::seal) {
            Ok(frame) => self.peers.send(to, session, frame),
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
            Outcome::Ok(response) => (self.served.common_fields)(&**response),
            _ => Body::new(),
        };
        let result = match outcome {
            Outcome::Ok(response) => (self.served.reply)(&origin.kind, response),
            Outcome::Never(why) => Err((self.served.refusal)(why)),
            Outcome::Unknown(why) => Err(Refusal::new(Code::CRASH, why)),
            Outcome::Redirect(leader) => Err(Refusal::redirect(leader)),
        };
        origin.reply_with(result, fields);
        Some(outbox)
    }
}
