//! A node whose inputs come from a harness, one at a time, so that it can follow a path of the
//! model checker. Each input is an *order*. The node's timers never expire by themselves, nothing
//! reaches its disk before the harness says so, and its messages go to the harness instead of its
//! peers. Everything else works as usual.
//!
//! `tribunal replay` uses this to repeat a counterexample on real processes. Each order is a line
//! of JSON on standard input, a `ScriptedOrder`. The node takes that step, and prints a
//! `ScriptedReply` with the hashes of its state and its outputs. The harness compares those with
//! the model's.
//!
//! A *persist* is a request to write records, and a *frame* is a batch of persists that is synced
//! together. The *gate* holds persists, and the outputs that wait for them. A *free choice* is a
//! node's pick among a few cases, such as a vote; an order gives the cases to take.

use std::io::{self, BufRead, Write};

use serde::{Deserialize, Serialize};
use tribunal_machine::fingerprint::{Fingerprint, hash_of, message_to};
use tribunal_machine::transition::{Event, Transition};
use tribunal_machine::{Clock, NodeId, RequestId};

use super::choice_source::ChoiceSource;
use super::{MachineHost, Outgoing};
use crate::runtime::NodeError;
use crate::untyped::{DynDurable, DynInput};

/// One step that the harness orders.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ScriptedInput {
    /// The event that happens to the node. Afterwards, persists are completed one by one, until
    /// only `turn.pending` are left.
    pub turn: Transition,
    /// The message that arrives, if one does.
    pub message: Vec<u8>,
}

/// The node's response to an order.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ScriptedResult {
    /// The fingerprint of the state machine.
    pub state: Fingerprint,
    /// The fingerprint of the data on the node's disk.
    pub disk: Fingerprint,
    /// The messages and answers that left, in order.
    pub left: Vec<SentOutput>,
}

/// A [`ScriptedInput`] with the cases of its free choices.
#[doc(hidden)] // for the program
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ScriptedOrder {
    #[serde(flatten)]
    pub input: ScriptedInput,
    #[serde(default)]
    pub chosen: Vec<u8>,
}

/// A [`ScriptedResult`], with a note on the free choices.
#[doc(hidden)] // for the program
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ScriptedReply {
    #[serde(flatten)]
    pub result: ScriptedResult,
    /// True if the node reached a free choice without a given case, and took the first case. The
    /// model waits at that choice, so the node is then ahead of it.
    #[serde(default)]
    pub is_ahead: bool,
}

/// A message or an answer that left a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SentOutput {
    /// The fingerprint that identifies the output.
    pub id: Fingerprint,
    /// A description.
    pub said: String,
    /// The receiver of a message, and its bytes.
    pub message: Option<(NodeId, Vec<u8>)>,
}

/// Reads the next order from standard input. Returns `None` if the harness is gone.
pub(in crate::runtime) fn read_input() -> io::Result<Option<ScriptedOrder>> {
    let mut line = String::new();
    match io::stdin().lock().read_line(&mut line)? {
        0 => Ok(None),
        _ => Ok(Some(serde_json::from_str(&line)?)),
    }
}

impl MachineHost {
    /// Follows orders until there are no more, or until the disk fails. The node has just started,
    /// and found the data of `disk`. This copy in memory follows the real disk, so that each reply
    /// can have its hash.
    pub(in crate::runtime) async fn follow(
        mut self,
        first: ScriptedInput,
        mut disk: Box<dyn DynDurable>,
    ) -> Result<(), NodeError> {
        // From here on, `capture` collects the outputs instead of letting them leave.
        self.captured = Some(Vec::new());
        let mut input = Some(first);
        while let Some(ScriptedInput { turn, message }) = input {
            self.clock.frozen = Some(Clock(turn.clock));
            let is_crash = matches!(turn.event, Event::Crash { .. });
            self.apply_event(turn.event, &message, &mut *disk).await?;
            // The model may complete persists within the step that requests them. So complete them
            // here too, until as many are pending as in the model.
            while !is_crash && self.gate.waiting() > turn.pending {
                self.complete_frame(1, &mut *disk).await?;
            }
            self.flush_outputs()?;

            let result = ScriptedResult {
                state: self.machine.state_hash(),
                disk: hash_of(disk.durable()),
                left: self.captured.replace(Vec::new()).unwrap_or_default(),
            };
            let is_ahead = self.choices.has_run_out;
            let reply = ScriptedReply { result, is_ahead };
            let mut line = serde_json::to_vec(&reply).map_err(io::Error::from)?;
            line.push(b'\n');
            io::stdout().write_all(&line)?;

            input = read_input()?.map(|order| {
                self.choices = ChoiceSource::given(order.chosen);
                order.input
            });
        }
        self.writer.stop();
        Ok(())
    }

    async fn apply_event(
        &mut self,
        event: Event,
        message: &[u8],
        disk: &mut dyn DynDurable,
    ) -> Result<(), NodeError> {
        let undecodable = |error: postcard::Error| io::Error::other(error);
        match event {
            Event::Start | Event::Tick | Event::Halt => {}
            Event::Message { from, .. } => {
                let message = (self.service.kind.read_message)(message).map_err(undecodable)?;
                self.step(DynInput::Message { from, message });
            }
            Event::Link { peer, up } => {
                // Any fresh number will do for the session, so borrow the request counter.
                self.request_next += 1;
                let session = up.then_some(self.request_next);
                self.on_event(super::HostEvent::Link { peer, session })?;
            }
            Event::Timer(timer) => {
                let set = self.timers.take(|set| hash_of(set) == timer);
                let unset = || io::Error::other("a timer expires that is not set");
                self.step(DynInput::Timer(set.ok_or_else(unset)?));
            }
            Event::Request { id, request } => {
                let (id, request) = (RequestId(id), (self.service.kind.read_request)(&request));
                let request = request.map_err(undecodable)?;
                self.step(DynInput::Request { id, request });
            }
            Event::Persist(count) => self.complete_frame(count, disk).await?,
            // These persists survive the crash. The harness kills the node next, so the state
            // machine is not notified of them.
            Event::Crash { kept, .. } => self.write_frame(kept, disk).await?,
        }
        Ok(())
    }

    /// Makes the oldest `count` pending persists durable, without telling the state machine.
    async fn write_frame(
        &mut self,
        count: usize,
        disk: &mut dyn DynDurable,
    ) -> Result<(), NodeError> {
        if count > 0
            && let Some(frame) = self.gate.take_frame(count)
        {
            for persist in &frame {
                // Update `disk` with what a restart would decode. `read_persists` takes an encoded
                // list, which begins with its length. So append the persist to the byte 1.
                let list_of_one = persist.write(vec![1]);
                let read = list_of_one.and_then(|bytes| disk.read_persists(&bytes));
                read.map_err(io::Error::other)?;
            }
            self.writer.write(frame);
            self.writer.done().await?;
        }
        Ok(())
    }

    /// Like `write_frame`, and then tells the state machine that the persists are durable.
    async fn complete_frame(
        &mut self,
        count: usize,
        disk: &mut dyn DynDurable,
    ) -> Result<(), NodeError> {
        self.write_frame(count, disk).await?;
        let count = self.gate.frame_durable();
        self.step(DynInput::Persisted(count));
        Ok(())
    }

    /// Captures an output for the harness, and returns false if the node is not scripted. Messages
    /// of an earlier session are dropped.
    pub(super) fn capture(&mut self, output: &Outgoing) -> bool {
        let Some(captured) = &mut self.captured else {
            return false;
        };
        let (id, said, message) = match output {
            Outgoing::Send { to, session, .. }
                if session.is_some() && self.sessions.get(to) != session.as_ref() =>
            {
                return true;
            }
            Outgoing::Send { to, message, .. } => {
                // The model knows a message as its receiver decodes it.
                let bytes = message.write(Vec::new()).expect("a message can be written");
                let read = (self.service.kind.read_message)(&bytes).expect("and read again");
                let id = message_to(*to, &*read);
                (id, format!("{read:?}"), Some((*to, bytes)))
            }
            Outgoing::Answer { outcome, .. } => {
                (output.fingerprint(), format!("{outcome:?}"), None)
            }
        };
        captured.push(SentOutput { id, said, message });
        true
    }
}
