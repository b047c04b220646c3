//! Checks that one node's runtime has faithfully executed its state machine.
//!
//! During a run, the runtime records the node's inputs, outputs and writes to disk in a file, the
//! *trace*. The replay here feeds the same inputs to a fresh state machine. It also tracks what a
//! correct runtime would: the timers that are set, the outputs that wait, and the writes that are
//! under way. Each line of the trace must fit that state. To stay small, a trace has most data only
//! as a hash, a `Fingerprint`.
//!
//! A *persist* is a write that the state machine requests. The runtime *hands* persists to the disk
//! in batches, and later learns that they are durable. A message or response with `Gate::Durable`
//! must wait until all earlier persists are.
//!
//! | line | event | check |
//! |---|---|---|
//! | `start` | the node starts | Its data has all durable persists, and some prefix of those that were only handed over. Its count of starts, the *incarnation*, has risen. |
//! | `step` | the state machine gets an input | A timer that expires was set. The outputs and the state have the recorded hashes. |
//! | `leaves` | outputs leave the node | They leave in the state machine's order, and the persists that they wait for are durable. |
//! | `handed` | persists go to the disk | That many were requested. |
//! | `durable` | persists have become durable | That many were handed over. |
//!
//! This check shares no code with the runtime's `gate.rs`, which holds the outputs back, because a
//! shared mistake would be invisible.

use std::any::Any;
use std::collections::VecDeque;
use std::marker::PhantomData;

use tribunal_machine::choices::Choices;
use tribunal_machine::{Clock, Gate, Machine, NodeId, RequestId};

use super::Recorder;
use super::line::{
    Fingerprint, NodeConfig, TraceInput, TraceLine, TraceStart, TraceStep, VERSION, answer_to,
    hash_of, message_to,
};
use super::reader::NumberedLine;
use crate::side_file::without_bulk;
use crate::untyped::{
    self, BoxValue, DynConfig, DynDurable, DynInput, DynMachine, DynOutput, DynTimer, MachineType,
};

/// Follows one node of machine `M` through its trace.
pub struct Replay<'a, M: Machine> {
    node: DynReplay<'a>,
    machine: PhantomData<M>,
}

impl<'a, M: Machine> Replay<'a, M> {
    /// Creates a replay that has seen no events yet. `config` builds the state machine's
    /// configuration from the name, peers, settings and seeded bug that the trace records.
    pub fn new(config: &'a dyn Fn(&NodeConfig) -> Result<M::Config, String>) -> Self {
        let config = |start: &TraceStart| Ok(Box::new(config(&start.role)?) as DynConfig);
        Replay {
            node: DynReplay::new(untyped::machine_type::<M>(), Box::new(config)),
            machine: PhantomData,
        }
    }

    /// Checks a line with this number.
    pub fn line(&mut self, number: usize, line: &TraceLine) -> Result<(), String> {
        self.node.check_line(number, line, &[])
    }
}

pub(crate) type ConfigFn<'a> = Box<dyn Fn(&TraceStart) -> Result<DynConfig, String> + 'a>;

/// [`Replay`] without the type of the machine.
pub(super) struct DynReplay<'a> {
    /// The functions that need the state machine's types, such as the decoders of its inputs.
    kind: &'static MachineType,
    config: ConfigFn<'a>,
    /// The current incarnation; `None` while the node is down.
    running: Option<ReplayNode>,
    incarnation: u64,
    disk: ReplayDisk,
    /// The sent messages with their receivers, in order. The caller matches these with the
    /// `delivered` messages of the other nodes.
    pub(super) sent: Vec<(NodeId, Fingerprint)>,
    /// The delivered messages with their senders and lines, in order.
    pub(super) delivered: Vec<(NodeId, Fingerprint, usize)>,
    pub(super) tally: TraceCounts,
}

/// The numbers of checked events of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TraceCounts {
    /// Starts of the node.
    pub starts: usize,
    /// The starts that found damaged *bulk data*: data that is stored outside the journal, and that
    /// a run may damage on purpose.
    pub damaged: usize,
    /// Steps of the machine.
    pub steps: usize,
    /// The steps with a hash of the machine's whole state.
    pub states: usize,
    /// The outputs that left.
    pub outputs: usize,
    /// The durable persists.
    pub persists: usize,
}

/// The data that a disk must contain after a crash, and the data that it may contain.
struct ReplayDisk {
    /// The durable data.
    data: Box<dyn DynDurable>,
    /// The persists that were handed to the disk but are not yet durable, oldest first.
    handed: VecDeque<BoxValue>,
}

/// One incarnation of a node: its state machine, and the state that a correct runtime keeps for it.
struct ReplayNode {
    kind: &'static MachineType,
    node: NodeId,
    machine: Box<dyn DynMachine>,
    timers: Vec<Box<dyn DynTimer>>,
    /// The messages and responses that have not left yet, in order.
    held: VecDeque<HeldOutput>,
    /// The persists that were requested, but not yet handed to the disk.
    pending: VecDeque<BoxValue>,
    /// The number of persists that this incarnation has requested.
    requested: u64,
    /// The number of those that are durable.
    durable: u64,
    /// The durable persists that the machine does not know about yet.
    unreported: usize,
    clock: Clock,
}

/// A message or a response that the state machine has emitted.
struct HeldOutput {
    fingerprint: Fingerprint,
    /// The receiver; `None` for a response.
    to: Option<NodeId>,
    /// The number of persists that must be durable before the output leaves.
    waits_for: u64,
}

/// The description of a line that a correct runtime would not have written.
type Mismatch = String;

impl<'a> DynReplay<'a> {
    pub(super) fn new(kind: &'static MachineType, config: ConfigFn<'a>) -> Self {
        DynReplay {
            kind,
            config,
            running: None,
            incarnation: 0,
            disk: ReplayDisk {
                data: (kind.new_memory)(),
                handed: VecDeque::new(),
            },
            sent: Vec::new(),
            delivered: Vec::new(),
            tally: TraceCounts::default(),
        }
    }

    pub(super) fn check(&mut self, next: &NumberedLine) -> Result<(), Mismatch> {
        self.check_line(next.number, &next.line, &next.chosen)
    }

    /// The data on the node's disk.
    pub(super) fn disk(&self) -> &dyn Any {
        self.disk.data.durable()
    }

    /// Decodes the input of the next step without replaying it, for a caller that needs a copy of
    /// its own (`merge.rs`). Returns `None` if the input is impossible.
    pub(super) fn peek_input(&self, recorded: &TraceInput) -> Option<DynInput> {
        let running = self.running.as_ref()?;
        let TraceInput::Timer { timer, .. } = recorded else {
            return running.decode_input(recorded).ok();
        };
        let set = running.timers.iter().find(|set| hash_of(*set) == *timer)?;
        Some(DynInput::Timer((**set).copy()))
    }

    /// Checks one line against the state machine. A state machine can leave a decision to its host,
    /// such as a vote to commit or to abort. `chosen` has the alternatives that the real node
    /// picked in this line.
    fn check_line(
        &mut self,
        number: usize,
        line: &TraceLine,
        chosen: &[u8],
    ) -> Result<(), Mismatch> {
        let choices = &mut Choices::given(chosen.to_vec());
        if let TraceLine::Start(start) = line {
            return self.start(start, choices);
        }
        let Some(running) = &mut self.running else {
            return Err("it does something without having started".to_owned());
        };
        match line {
            TraceLine::Start(_) => {}
            TraceLine::Step(step) => {
                let delivered = running.step(step, choices)?;
                let delivered = delivered.map(|(from, message)| (from, message, number));
                self.delivered.extend(delivered);
                self.tally.steps += 1;
                self.tally.states += usize::from(step.state.is_some());
            }
            TraceLine::Leaves(outputs) => {
                for output in outputs {
                    let to = running.check_output(*output)?;
                    self.sent.extend(to.map(|to| (to, *output)));
                }
                self.tally.outputs += outputs.len();
            }
            TraceLine::Handed(count) => {
                if *count > running.pending.len() {
                    return Err("more persists go to the disk than were asked for".to_owned());
                }
                self.disk.handed.extend(running.pending.drain(..*count));
            }
            TraceLine::Durable(count) => {
                if *count > self.disk.handed.len() {
                    return Err("more persists are durable than were handed to the disk".to_owned());
                }
                for persist in self.disk.handed.drain(..*count) {
                    self.disk.data.apply(&*persist);
                }
                running.durable += *count as u64;
                running.unreported += count;
                self.tally.persists += count;
            }
            TraceLine::Stop {} | TraceLine::Crash(_) => self.running = None,
        }
        Ok(())
    }

    /// Checks a start against the disk, and recovers the state machine from it.
    fn start(&mut self, start: &TraceStart, choices: &mut Choices) -> Result<(), Mismatch> {
        if !(1..=VERSION).contains(&start.version) || start.machine != self.kind.name {
            return Err(format!(
                "a trace of {} in version {}, not of {} in version 1 to {VERSION}",
                start.machine, start.version, self.kind.name
            ));
        }
        if start.incarnation <= self.incarnation {
            return Err(format!(
                "incarnation {} starts, after incarnation {} has",
                start.incarnation, self.incarnation
            ));
        }
        self.incarnation = start.incarnation;
        let is_damaged = self.disk.check_start(self.kind, start)?;
        self.tally.damaged += usize::from(is_damaged);

        let config = (self.config)(start)?;
        let clock = Clock(start.clock);
        // `recover` records the start in a trace. A replay writes none, so it passes an empty
        // recorder.
        let for_trace = (&Recorder::default(), &start.role, start.incarnation);
        let machine = self.disk.data.recover(config, clock, for_trace, choices);
        compare("outputs", machine.outputs_hash(), start.outputs)?;
        compare("state", machine.state_hash(), start.state)?;
        let mut running = ReplayNode {
            kind: self.kind,
            node: start.role.node,
            machine,
            timers: Vec::new(),
            held: VecDeque::new(),
            pending: VecDeque::new(),
            requested: 0,
            durable: 0,
            unreported: 0,
            clock,
        };
        running.take_outputs();
        self.running = Some(running);
        self.tally.starts += 1;
        self.tally.states += 1;
        Ok(())
    }
}

impl ReplayDisk {
    /// Checks the data that a node found at its start, and continues from that data. Returns
    /// whether its bulk data is damaged.
    ///
    /// Say that the persists A and B were handed over before a crash, but were not yet durable. The
    /// node may then find the durable data alone, with A, or with A and B. If it found none of
    /// these, it must differ from one of them only in its bulk data.
    fn check_start(&mut self, kind: &MachineType, start: &TraceStart) -> Result<bool, Mismatch> {
        let found_hash = start.found;
        let mut found_data = (kind.new_memory)();
        // A state machine with bulk data records all the data that it found, not only a hash.
        if let Some(bytes) = &start.whole {
            let read = found_data.read_durable(bytes.as_slice());
            read.map_err(|error| format!("what it found cannot be read: {error}"))?;
        }
        let count = self.handed.len();
        let mut is_damaged = false;
        // Apply the handed persists one by one, until the data matches what the node found.
        loop {
            if hash_of(self.data.durable()) == found_hash {
                self.handed.clear();
                return Ok(false);
            }
            // If only the bulk data differs, it was damaged. But keep looking for an exact match
            // first.
            let apart_from_bulk =
                |data: &dyn DynDurable| without_bulk(|| data.durable().write(Vec::new()));
            is_damaged |= start.whole.is_some()
                && apart_from_bulk(&*self.data) == apart_from_bulk(&*found_data);
            let Some(persist) = self.handed.pop_front() else {
                if is_damaged {
                    self.data = found_data;
                    return Ok(true);
                }
                return Err(format!(
                    "what it found ({found_hash}) is neither what was durable nor that with the \
                     first of {count} persists that had been handed to the disk"
                ));
            };
            self.data.apply(&*persist);
        }
    }
}

impl ReplayNode {
    /// Replays a step and compares its hashes. Returns the sender and the message, if the step
    /// delivered one.
    fn step(
        &mut self,
        step: &TraceStep,
        choices: &mut Choices,
    ) -> Result<Option<(NodeId, Fingerprint)>, Mismatch> {
        if step.clock < self.clock.0 {
            return Err("its clock goes back".to_owned());
        }
        self.clock = Clock(step.clock);
        let input = self.check_input(&step.input)?;
        let delivered = match &input {
            DynInput::Message { from, message } => Some((*from, message_to(self.node, &**message))),
            _ => None,
        };
        self.machine
            .step(self.clock, input, &Recorder::default(), choices);
        let with_input = |wrong: Mismatch| match self.decode_input(&step.input) {
            Ok(input) => format!("{wrong} after {input:?}"),
            Err(name) => format!("{wrong} after {name}"),
        };
        compare("outputs", self.machine.outputs_hash(), step.outputs).map_err(with_input)?;
        if let Some(state) = step.state {
            compare("state", self.machine.state_hash(), state).map_err(with_input)?;
        }
        self.take_outputs();
        Ok(delivered)
    }

    /// Checks that the input in a line is possible, and decodes it. An expiring timer is consumed.
    fn check_input(&mut self, recorded: &TraceInput) -> Result<DynInput, Mismatch> {
        match recorded {
            TraceInput::Timer { timer, name } => {
                let set = self.timers.iter().position(|set| hash_of(set) == *timer);
                let set = set.ok_or_else(|| format!("timer {name} expires and is not set"))?;
                return Ok(DynInput::Timer(self.timers.swap_remove(set)));
            }
            TraceInput::Persisted(count) => {
                let left = self.unreported.checked_sub(*count);
                self.unreported = left.ok_or("it is told of persists that are not durable")?;
            }
            _ => {}
        }
        self.decode_input(recorded)
    }

    /// Decodes the input in a line. Fails for a timer, of which a trace has only a hash and a name.
    /// That error is the timer's name, which `step` uses in its messages.
    fn decode_input(&self, recorded: &TraceInput) -> Result<DynInput, Mismatch> {
        let unknown = |error| format!("an input that cannot be read: {error}");
        Ok(match recorded {
            TraceInput::Message { from, message } => DynInput::Message {
                from: *from,
                message: (self.kind.read_message)(message.as_slice()).map_err(unknown)?,
            },
            TraceInput::Link { peer, up } => DynInput::Link {
                peer: *peer,
                up: *up,
            },
            TraceInput::Timer { name, .. } => return Err(format!("Timer({name})")),
            TraceInput::Request { id, request } => DynInput::Request {
                id: RequestId(*id),
                request: (self.kind.read_request)(request.as_slice()).map_err(unknown)?,
            },
            TraceInput::Persisted(count) => DynInput::Persisted(*count),
        })
    }

    /// Takes the outputs of the state machine's last start or step, as a correct runtime would:
    /// queues the persists, sets the timers, and holds the messages and responses.
    fn take_outputs(&mut self) {
        for output in self.machine.take() {
            let (fingerprint, to, gate) = match output {
                DynOutput::Persist(records) => {
                    self.pending.push_back(records);
                    self.requested += 1;
                    continue;
                }
                DynOutput::SetTimer { timer, .. } => {
                    self.timers.retain(|set| **set != *timer);
                    self.timers.push(timer);
                    continue;
                }
                DynOutput::CancelTimer(timer) => {
                    self.timers.retain(|set| **set != *timer);
                    continue;
                }
                DynOutput::Send { to, message, gate } => {
                    (message_to(to, &*message), Some(to), gate)
                }
                DynOutput::Answer { id, outcome, gate } => (answer_to(id.0, &outcome), None, gate),
            };
            let waits_for = match gate {
                Gate::Durable => self.requested,
                Gate::Now => 0,
            };
            self.held.push_back(HeldOutput {
                fingerprint,
                to,
                waits_for,
            });
        }
    }

    /// Checks that `output` is the next to leave, and that its persists are durable. Returns the
    /// receiver, if the output is a message.
    fn check_output(&mut self, output: Fingerprint) -> Result<Option<NodeId>, Mismatch> {
        let Some(HeldOutput {
            fingerprint: expected,
            to,
            waits_for,
        }) = self.held.pop_front()
        else {
            return Err(format!("output {output} leaves, and none was asked for"));
        };
        if output != expected {
            let is_held = self.held.iter().any(|held| held.fingerprint == output);
            return Err(match is_held {
                true => format!("output {output} overtakes {expected}, which was asked for before"),
                false => format!("output {output} leaves, where {expected} is the next"),
            });
        }
        if waits_for > self.durable {
            return Err(format!(
                "output {output} leaves behind {waits_for} persists of which {} are durable",
                self.durable
            ));
        }
        Ok(to)
    }
}

fn compare(what: &str, replayed: Fingerprint, recorded: Fingerprint) -> Result<(), Mismatch> {
    let differs = || format!("its {what}: {recorded} recorded, {replayed} by the state machine");
    (replayed == recorded).then_some(()).ok_or_else(differs)
}

#[doc(hidden)] // former names
pub use self::TraceCounts as Tally;
