//! Replays the traces of all nodes of a run as one execution, so that a protocol's properties can
//! be checked on the states of the whole cluster.
//!
//! A *trace* is one node's record of a run, with one line for each event. The lines that run the
//! state machine are *calls*: a start, or a step with one input. The other lines say when outputs
//! left, and when writes reached the disk.
//!
//! Traces have no common clock, so the merge chooses an order. The nodes take turns, one call each,
//! so that steps without a causal order tend to overlap. A node whose next step receives a message
//! misses its turn until that message has been sent:
//!
//! ```text
//! n1:      start, receive m
//! n2:      start, timer, timer that sends m
//! merged:  n1 start, n2 start, n2 timer, n2 timer, n1 receive m
//! ```
//!
//! This need not be the order in real time. But every order that keeps each trace's order, and has
//! each message sent before it is received, is a possible execution of the cluster (Lamport 1978;
//! Chandy and Lamport 1985).

use std::any::Any;
use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::path::PathBuf;

use tribunal_machine::{Clock, Input, Machine, NodeId};

use super::judge::TraceError;
use super::line::{Fingerprint, TraceInput, TraceLine, TraceStart, message_to};
use super::reader::{NumberedLine, TraceReader};
use super::replay::DynReplay;
use crate::untyped::{self, DynConfig, DynInput, MachineType};

/// A start or a step of a node in a run.
pub struct TracedCall<'a> {
    /// The node.
    pub node: NodeId,
    /// The line in the node's trace, from 1.
    pub line: usize,
    /// The node's clock.
    pub clock: Clock,
    /// The runtime's random picks in this call. A state machine can leave a decision to its host,
    /// such as a vote to commit or to abort. Each number is the index of the alternative that was
    /// picked.
    pub chosen: &'a [u8],
    /// True if the call is in the final part of the run. Some properties, such as convergence, need
    /// hold only once faults and requests have stopped, and are checked there.
    ///
    /// The final part is the second half of the calls that follow the last request or start at any
    /// node. The first half gives the nodes time to react.
    pub is_at_end: bool,
    /// The event that causes the call.
    pub cause: TracedCause<'a>,
}

/// The cause of a [`TracedCall`].
pub enum TracedCause<'a> {
    /// The node starts.
    Start {
        /// The node's [`Machine::Config`].
        config: DynConfig,
        /// The [`Machine::Durable`] that the node found on its disk.
        disk: &'a dyn Any,
    },
    /// The node takes an input.
    Step(TracedInput),
}

/// An input without its types.
pub struct TracedInput(DynInput);

impl TracedInput {
    /// The input, for the machine of the trace.
    pub fn typed<M: Machine>(self) -> Input<M> {
        untyped::to_typed(self.0)
    }
}

/// A callback that receives each call, and may end the replay.
pub type OnTracedCall<'a> = &'a mut dyn FnMut(TracedCall<'_>) -> ControlFlow<()>;

/// Builds a node's configuration from the line that records its start.
type ConfigOf<'a> = &'a dyn Fn(&TraceStart) -> Result<DynConfig, String>;

/// Identifies a message by its sender, its receiver and a hash of its content.
type MessageId = (NodeId, NodeId, Fingerprint);

/// The position of the merge in one node's trace.
struct NodeTrace<'a> {
    node: NodeId,
    reader: TraceReader<'a>,
    /// The node's state machine, which repeats the lines and compares its outputs with them.
    replay: DynReplay<'a>,
    /// A line that was read but not replayed, because it receives a message that is not sent yet.
    waiting: Option<(NumberedLine, MessageId)>,
    is_over: bool,
}

/// Counts down the calls of all nodes, to find where the final part of the run begins (see
/// `TracedCall::is_at_end`). Starts and clients' requests come *from outside*. If 100 calls follow
/// the last of those, about the last 50 are the final part.
#[derive(Default)]
struct CallsLeft {
    /// The number of calls that are not replayed yet.
    all: usize,
    /// The number of those that come from outside.
    from_outside: usize,
    /// The value of `all` just after the latest call from outside.
    all_after_outside: usize,
}

impl CallsLeft {
    /// Counts the calls, in a separate pass over the files.
    fn count(traces: &[NodeTrace<'_>]) -> Result<Self, TraceError> {
        let mut left = CallsLeft::default();
        for trace in traces {
            let mut reader = trace.reader.reopen()?;
            while let Some(next) = reader.next()? {
                left.all += usize::from(is_call(&next.line));
                left.from_outside += usize::from(is_from_outside(&next.line));
            }
        }
        Ok(left)
    }

    /// Counts a line as replayed. Returns whether it is in the final part of the run.
    fn count_off(&mut self, line: &TraceLine) -> bool {
        self.all = self.all.saturating_sub(is_call(line).into());
        if is_from_outside(line) {
            self.from_outside = self.from_outside.saturating_sub(1);
            self.all_after_outside = self.all;
        }
        self.from_outside == 0 && 2 * self.all <= self.all_after_outside
    }
}

fn is_call(line: &TraceLine) -> bool {
    matches!(line, TraceLine::Start(_) | TraceLine::Step(_))
}

/// Returns whether a line is a client's request or a start.
fn is_from_outside(line: &TraceLine) -> bool {
    match line {
        TraceLine::Step(step) => matches!(step.input, TraceInput::Request { .. }),
        // Steps are handled above, so the only other call is a start.
        other => is_call(other),
    }
}

/// Replays the traces together. Returns whether it reached the end of each. The replay stops early
/// if `on_call` breaks, if a trace differs from the state machine, or if a node receives a message
/// that no trace sends.
pub(crate) fn replay_merged(
    traces: &BTreeMap<NodeId, PathBuf>,
    machine_type: &'static MachineType,
    config: ConfigOf<'_>,
    on_call: OnTracedCall<'_>,
) -> Result<bool, TraceError> {
    let mut nodes = Vec::new();
    for (node, path) in traces {
        nodes.push(NodeTrace {
            node: *node,
            reader: TraceReader::open(path)?,
            replay: DynReplay::new(machine_type, Box::new(config)),
            waiting: None,
            is_over: false,
        });
    }

    let mut left = CallsLeft::count(&nodes)?;
    // The number of copies of each message that are sent, and not received yet.
    let mut in_flight: HashMap<MessageId, usize> = HashMap::new();
    loop {
        let mut has_moved = false;
        for trace in &mut nodes {
            while let Some(next) = trace.next_line(machine_type, &mut in_flight)? {
                has_moved = true;
                let is_at_end = left.count_off(&next.line);
                let may_continue = trace
                    .replay_line(&next, is_at_end, config, on_call)
                    .is_some();
                if !may_continue {
                    return Ok(false);
                }
                for (to, message) in trace.replay.sent.drain(..) {
                    *in_flight.entry((trace.node, to, message)).or_default() += 1;
                }
                // Give the next node its turn after each call.
                if is_call(&next.line) {
                    break;
                }
            }
        }
        // No node can move: every trace has ended, or waits for a message that was never sent.
        if !has_moved {
            return Ok(nodes.iter().all(|trace| trace.is_over));
        }
    }
}

impl NodeTrace<'_> {
    /// Returns the next line. Returns `None` if the trace has ended, or if the line delivers a
    /// message that is not in flight yet.
    fn next_line(
        &mut self,
        machine_type: &MachineType,
        in_flight: &mut HashMap<MessageId, usize>,
    ) -> Result<Option<NumberedLine>, TraceError> {
        if self.waiting.is_none() && !self.is_over {
            let Some(next) = self.reader.next()? else {
                self.is_over = true;
                return Ok(None);
            };
            match self.delivered_message(machine_type, &next.line) {
                Some(message) => self.waiting = Some((next, message)),
                None => return Ok(Some(next)),
            }
        }

        let is_sent = |(_, message): &mut (_, MessageId)| in_flight.contains_key(message);
        let Some((next, message)) = self.waiting.take_if(is_sent) else {
            return Ok(None);
        };
        // Consume one copy of the message.
        if let Some(copies @ 2..) = in_flight.remove(&message) {
            in_flight.insert(message, copies - 1);
        }
        Ok(Some(next))
    }

    /// Returns the message that this line delivers to the node, if any.
    fn delivered_message(&self, machine_type: &MachineType, line: &TraceLine) -> Option<MessageId> {
        let TraceLine::Step(step) = line else {
            return None;
        };
        let TraceInput::Message { from, message } = &step.input else {
            return None;
        };
        let message = (machine_type.read_message)(message.as_slice()).ok()?;
        Some((*from, self.node, message_to(self.node, &*message)))
    }

    /// Replays a line, and passes it to `on_call` if it is a call. Returns `None` if the line does
    /// not match the state machine, or if `on_call` breaks.
    fn replay_line(
        &mut self,
        next: &NumberedLine,
        is_at_end: bool,
        config: ConfigOf<'_>,
        on_call: OnTracedCall<'_>,
    ) -> Option<()> {
        // Decode the input before the step. A trace names a timer only by its hash, which is looked
        // up among the timers that are set, and the step removes the timer that expires.
        let input = match &next.line {
            TraceLine::Step(step) => Some(self.replay.peek_input(&step.input)?),
            _ => None,
        };
        self.replay.check(next).ok()?;
        // The replay collects the delivered messages for a later comparison with those sent. The
        // merge compares them through `in_flight` instead, so that list would only grow.
        self.replay.delivered.clear();

        let (clock, cause) = match (&next.line, input) {
            (TraceLine::Step(step), Some(input)) => {
                (step.clock, TracedCause::Step(TracedInput(input)))
            }
            (TraceLine::Start(start), _) => {
                let (config, disk) = (config(start).ok()?, self.replay.disk());
                (start.clock, TracedCause::Start { config, disk })
            }
            _ => return Some(()),
        };
        let call = TracedCall {
            node: self.node,
            line: next.number,
            clock: Clock(clock),
            chosen: &next.chosen,
            is_at_end,
            cause,
        };
        on_call(call).continue_value()
    }
}
