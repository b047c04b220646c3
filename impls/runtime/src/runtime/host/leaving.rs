//! Outputs that leave the node: recorded, delivered, and counted for a requested crash.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use tribunal_machine::{NodeId, Outcome, RequestId};

use super::Host;
use crate::options::Mutant;
use crate::runtime::crash::{CrashAfter, CrashPoint};
use crate::runtime::framing::FrameError;
use crate::runtime::gate::Left;
use crate::runtime::outbox::Outbox;
use crate::runtime::{NodeError, framing, port, process};
use crate::service::{Code, Refusal};
use crate::trace::line::{self, Fingerprint};
use crate::untyped::{Input, Opaque, Value};

/// The maximum time that a crashing node waits for its last output to reach the kernel.
const LAST_OUTPUT_LIMIT: Duration = Duration::from_millis(100);

pub(super) enum Departure {
    Send {
        to: NodeId,
        message: Opaque,
        /// The session at the time of the output.
        session: Option<u64>,
    },
    Answer {
        id: RequestId,
        outcome: Outcome<Opaque>,
    },
}

impl Departure {
    pub(super) fn fingerprint(&self) -> Fingerprint {
        match self {
            Departure::Send { to, message, .. } => line::message_to(*to, &**message),
            Departure::Answer { id, outcome } => line::answer_to(id.0, outcome),
        }
    }
}

/// A node that has reached the place of its crash.
pub(super) struct Doom {
    place: CrashPoint,
    /// The queue of the last answer, if the last output was one.
    last: Option<Arc<Outbox>>,
}

impl Host {
    pub(super) fn depart(&mut self) -> Result<(), NodeError> {
        loop {
            let leaving = self.leaving()?;
            let nothing = leaving.is_empty();
            for Left { output, early } in leaving {
                self.dispatch(output, early);
            }
            if self.doomed.is_some() {
                return Ok(());
            }
            match self.to_self.pop_front() {
                Some(message) => {
                    let from = self.node;
                    self.step(Input::Message { from, message });
                }
                None if nothing => break,
                None => {}
            }
        }
        while let Some(inquiry) = self
            .inquiries
            .pop_front_if(|i| self.gate.has_passed(i.after))
        {
            let mut status = port::status(&inquiry.view, inquiry.repairs, self.incarnation);
            if let Some(since) = inquiry.led_since {
                status.insert("led_ms".into(), (since.elapsed().as_millis() as u64).into());
            }
            inquiry.origin.reply(Ok(status));
        }
        Ok(())
    }

    fn dispatch(&mut self, departure: Departure, early: bool) {
        if self.catch(&departure) {
            return;
        }
        match departure {
            Departure::Send { to, message, .. } if to == self.node => {
                self.to_self.push_back(message)
            }
            Departure::Send {
                to,
                message,
                session,
            } => {
                self.send(to, &*message, session);
                if self.crash.as_ref().is_some_and(|it| it.is_of(&message)) {
                    self.passes(CrashAfter::Send, early, None);
                }
            }
            Departure::Answer { id, outcome } => {
                let promises = matches!(outcome, Outcome::Ok(_));
                let last = self.answer(id, outcome);
                if promises {
                    self.passes(CrashAfter::Answer, early, last);
                }
            }
        }
    }

    /// Notes an output. Returns whether the node should crash now.
    pub(super) fn passes(
        &mut self,
        output: CrashAfter,
        early: bool,
        last: Option<Arc<Outbox>>,
    ) -> bool {
        let Some(place) = &mut self.crash else {
            return false;
        };
        if !place.passes(output, early) {
            return false;
        }
        let place = place.clone();
        self.doomed = Some(Doom { place, last });
        true
    }

    /// Whether a frame has a record of the kind that counts for a crash.
    pub(super) fn is_of_kind(&self, frame: &[Opaque]) -> bool {
        let records = frame.iter();
        let mut records = records.flat_map(|persist| (self.served.kind.records_of)(&**persist));
        let place = self.crash.as_ref();
        place.is_some_and(|place| records.any(|record| place.is_of(record)))
    }

    /// Ends the process like a crash, once the kernel has the messages to peers and the last
    /// answer. A receiver that reads nothing delays this only briefly.
    pub(super) async fn end(&self, doom: Doom) -> ! {
        self.writer.halt();
        let drained = async {
            if let Some(last) = doom.last {
                last.drained().await;
            }
            self.peers.drained().await;
        };
        let _ = timeout(LAST_OUTPUT_LIMIT, drained).await;
        let mark = format!(
            "{} crashes after {}, as it was asked",
            self.node, doom.place
        );
        // The end of the trace may be missing, as after any crash.
        let _ = self.recorder.crash(&mark);
        process::crash(&mark)
    }

    /// The next outputs, in order, after their trace has reached the kernel. A node with a
    /// requested crash gets them one at a time.
    fn leaving(&mut self) -> Result<Vec<Left<Departure>>, NodeError> {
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

    fn send(&self, to: NodeId, message: &dyn Value, session: Option<u64>) {
        let frame = message.write(framing::open());
        match frame.map_err(FrameError::from).and_then(framing::seal) {
            Ok(frame) => self.peers.send(to, session, frame),
            Err(error) => tracing::error!(%to, %error, "a message could not be sent"),
        }
    }

    /// Returns the queue with the answer.
    fn answer(&mut self, id: RequestId, outcome: Outcome<Opaque>) -> Option<Arc<Outbox>> {
        let Some(origin) = self.waiting.remove(&id) else {
            tracing::error!(
                ?id,
                "the machine answers a request twice, or one that nobody made"
            );
            return None;
        };
        let outbox = Arc::clone(&origin.outbox);
        let result = match outcome {
            Outcome::Ok(response) => (self.served.reply)(&origin.kind, response),
            Outcome::Never(why) => Err((self.served.refusal)(why)),
            Outcome::Unknown(why) => Err(Refusal::new(Code::CRASH, why)),
            Outcome::Redirect(leader) => Err(Refusal::redirect(leader)),
        };
        origin.reply(result);
        Some(outbox)
    }
}
