//! Checks one node's trace against its machine.
//!
//! ```text
//!  start    the data is a prefix of the persists handed over, and contains all
//!           durable ones; the incarnation is higher than the last
//!  step     a timer that expires was set; outputs and state have the recorded hashes
//!  leaves   the next output in the machine's order, with all persists durable
//!           that a gated one waits for
//!  handed   the oldest requested persists
//!  durable  the frame in flight
//! ```
//!
//! This shares no code with the runtime's gate, because a shared mistake would be invisible.

use std::collections::VecDeque;
use std::marker::PhantomData;

use tribunal_machine::{Clock, Gate, Machine, NodeId, RequestId};

use super::Recorder;
use super::line::{
    Fingerprint, Line, Role, Start, Step, Taken, VERSION, answer_to, hash_of, message_to,
};
use crate::bulk::without_bulk;
use crate::untyped::{self, Actor, Config, Input, Kind, Memory, Opaque, Output, Timer};

/// Follows one node of machine `M` through its trace.
pub struct Replay<'a, M: Machine> {
    node: Followed<'a>,
    machine: PhantomData<M>,
}

impl<'a, M: Machine> Replay<'a, M> {
    /// A node without events. `config` creates its configuration from its role.
    pub fn new(config: &'a dyn Fn(&Role) -> Result<M::Config, String>) -> Self {
        let config = |role: &Role| Ok(Box::new(config(role)?) as Config);
        Replay {
            node: Followed::new(untyped::kind::<M>(), Box::new(config)),
            machine: PhantomData,
        }
    }

    /// Checks a line with this number.
    pub fn line(&mut self, number: usize, line: &Line) -> Result<(), String> {
        self.node.line(number, line)
    }
}

pub(crate) type Configure<'a> = Box<dyn Fn(&Role) -> Result<Config, String> + 'a>;

/// [`Replay`] without the type of the machine.
pub(super) struct Followed<'a> {
    kind: &'static Kind,
    config: Configure<'a>,
    running: Option<Running>,
    incarnation: u64,
    disk: Disk,
    /// The sent messages with their receivers, in order.
    pub(super) sent: Vec<(NodeId, Fingerprint)>,
    /// The delivered messages with their senders and lines, in order.
    pub(super) delivered: Vec<(NodeId, Fingerprint, usize)>,
    pub(super) tally: Tally,
}

/// The checked events of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Starts of the node.
    pub starts: usize,
    /// The starts that found damaged data outside the journal.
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

/// What a disk must contain, and what it may.
struct Disk {
    memory: Box<dyn Memory>,
    /// The persists handed over since, oldest first.
    handed: VecDeque<Opaque>,
}

struct Running {
    kind: &'static Kind,
    node: NodeId,
    machine: Box<dyn Actor>,
    timers: Vec<Box<dyn Timer>>,
    /// The waiting outputs: identity, receiver, and how many persists must be durable first.
    held: VecDeque<(Fingerprint, Option<NodeId>, u64)>,
    pending: VecDeque<Opaque>,
    asked: u64,
    durable: u64,
    /// The durable persists that the machine does not know about yet.
    untold: usize,
    clock: Clock,
}

type Wrong = String;

impl<'a> Followed<'a> {
    pub(super) fn new(kind: &'static Kind, config: Configure<'a>) -> Self {
        Followed {
            kind,
            config,
            running: None,
            incarnation: 0,
            disk: Disk {
                memory: (kind.new_memory)(),
                handed: VecDeque::new(),
            },
            sent: Vec::new(),
            delivered: Vec::new(),
            tally: Tally::default(),
        }
    }

    pub(super) fn line(&mut self, number: usize, line: &Line) -> Result<(), Wrong> {
        if let Line::Start(start) = line {
            return self.start(start);
        }
        let Some(running) = &mut self.running else {
            return Err("it does something without having started".to_owned());
        };
        match line {
            Line::Start(_) => {}
            Line::Step(step) => {
                let delivered = running.step(step)?;
                let delivered = delivered.map(|(from, message)| (from, message, number));
                self.delivered.extend(delivered);
                self.tally.steps += 1;
                self.tally.states += usize::from(step.state.is_some());
            }
            Line::Leaves(outputs) => {
                for output in outputs {
                    let to = running.leaves(*output)?;
                    self.sent.extend(to.map(|to| (to, *output)));
                }
                self.tally.outputs += outputs.len();
            }
            Line::Handed(count) => {
                let frame = running.handed(*count)?;
                self.disk.handed.extend(frame);
            }
            Line::Durable(count) => {
                self.disk.sync(*count)?;
                running.durable += *count as u64;
                running.untold += count;
                self.tally.persists += count;
            }
            Line::Stop {} | Line::Crash(_) => self.running = None,
        }
        Ok(())
    }

    fn start(&mut self, start: &Start) -> Result<(), Wrong> {
        if (start.version, start.machine.as_str()) != (VERSION, self.kind.name) {
            return Err(format!(
                "a trace of {} in version {}, not of {} in version {VERSION}",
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
        self.tally.damaged += usize::from(self.disk.recover(self.kind, start)?);
        let config = (self.config)(&start.role)?;
        let clock = Clock(start.clock);
        let begins = (&Recorder::default(), &start.role, start.incarnation);
        let machine = self.disk.memory.recover(config, clock, begins);
        compare("outputs", machine.asked(), start.outputs)?;
        compare("state", machine.state(), start.state)?;
        let mut running = Running {
            kind: self.kind,
            node: start.role.node,
            machine,
            timers: Vec::new(),
            held: VecDeque::new(),
            pending: VecDeque::new(),
            asked: 0,
            durable: 0,
            untold: 0,
            clock,
        };
        running.collect();
        self.running = Some(running);
        self.tally.starts += 1;
        self.tally.states += 1;
        Ok(())
    }
}

impl Disk {
    /// The data must be the durable part, with a prefix of the persists handed over since. Returns
    /// whether data outside the journal is damaged.
    fn recover(&mut self, kind: &'static Kind, start: &Start) -> Result<bool, Wrong> {
        let found = start.found;
        let mut whole = (kind.new_memory)();
        if let Some(bytes) = &start.whole {
            let read = whole.read_durable(bytes.as_slice());
            read.map_err(|error| format!("what it found cannot be read: {error}"))?;
        }
        let count = self.handed.len();
        let mut is_damaged = false;
        loop {
            if hash_of(self.memory.durable()) == found {
                self.handed.clear();
                return Ok(false);
            }
            let rest = |memory: &dyn Memory| without_bulk(|| memory.durable().write(Vec::new()));
            is_damaged |= start.whole.is_some() && rest(&*self.memory) == rest(&*whole);
            let Some(persist) = self.handed.pop_front() else {
                if is_damaged {
                    self.memory = whole;
                    return Ok(true);
                }
                return Err(format!(
                    "what it found ({found}) is neither what was durable nor that with the first \
                     of {count} persists that had been handed to the disk"
                ));
            };
            self.memory.apply(&*persist);
        }
    }

    fn sync(&mut self, count: usize) -> Result<(), Wrong> {
        if count > self.handed.len() {
            return Err("more persists are durable than were handed to the disk".to_owned());
        }
        for persist in self.handed.drain(..count) {
            self.memory.apply(&*persist);
        }
        Ok(())
    }
}

impl Running {
    /// Returns the delivered message, if it was one.
    fn step(&mut self, step: &Step) -> Result<Option<(NodeId, Fingerprint)>, Wrong> {
        if step.clock < self.clock.0 {
            return Err("its clock goes back".to_owned());
        }
        self.clock = Clock(step.clock);
        let input = self.input(&step.input)?;
        let delivered = match &input {
            Input::Message { from, message } => Some((*from, message_to(self.node, &**message))),
            _ => None,
        };
        self.machine.step(self.clock, input, &Recorder::default());
        let after = |wrong: Wrong| match self.read(&step.input) {
            Ok(input) => format!("{wrong} after {input:?}"),
            Err(name) => format!("{wrong} after {name}"),
        };
        compare("outputs", self.machine.asked(), step.outputs).map_err(after)?;
        if let Some(state) = step.state {
            compare("state", self.machine.state(), state).map_err(after)?;
        }
        self.collect();
        Ok(delivered)
    }

    /// The input in a line, if it is possible.
    fn input(&mut self, taken: &Taken) -> Result<Input, Wrong> {
        match taken {
            Taken::Timer { timer, name } => {
                let set = self.timers.iter().position(|set| hash_of(set) == *timer);
                let set = set.ok_or_else(|| format!("timer {name} expires and is not set"))?;
                return Ok(Input::Timer(self.timers.swap_remove(set)));
            }
            Taken::Persisted(count) => {
                let left = self.untold.checked_sub(*count);
                self.untold = left.ok_or("it is told of persists that are not durable")?;
            }
            _ => {}
        }
        self.read(taken)
    }

    fn read(&self, taken: &Taken) -> Result<Input, Wrong> {
        let unknown = |error| format!("an input that cannot be read: {error}");
        Ok(match taken {
            Taken::Message { from, message } => Input::Message {
                from: *from,
                message: (self.kind.read_message)(message.as_slice()).map_err(unknown)?,
            },
            Taken::Link { peer, up } => Input::Link {
                peer: *peer,
                up: *up,
            },
            // Timers are not serialized, so only the name is left.
            Taken::Timer { name, .. } => return Err(format!("Timer({name})")),
            Taken::Request { id, request } => Input::Request {
                id: RequestId(*id),
                request: (self.kind.read_request)(request.as_slice()).map_err(unknown)?,
            },
            Taken::Persisted(count) => Input::Persisted(*count),
        })
    }

    fn collect(&mut self) {
        for output in self.machine.take() {
            let (which, to, gate) = match output {
                Output::Persist(records) => {
                    self.pending.push_back(records);
                    self.asked += 1;
                    continue;
                }
                Output::SetTimer { timer, .. } => {
                    self.timers.retain(|set| **set != *timer);
                    self.timers.push(timer);
                    continue;
                }
                Output::CancelTimer(timer) => {
                    self.timers.retain(|set| **set != *timer);
                    continue;
                }
                Output::Send { to, message, gate } => (message_to(to, &*message), Some(to), gate),
                Output::Answer { id, outcome, gate } => (answer_to(id.0, &outcome), None, gate),
            };
            let behind = match gate {
                Gate::Durable => self.asked,
                Gate::Now => 0,
            };
            self.held.push_back((which, to, behind));
        }
    }

    /// Returns the receiver, if the output is a message.
    fn leaves(&mut self, output: Fingerprint) -> Result<Option<NodeId>, Wrong> {
        let Some((expected, to, behind)) = self.held.pop_front() else {
            return Err(format!("output {output} leaves, and none was asked for"));
        };
        if output != expected {
            let place = self.held.iter().position(|(which, ..)| *which == output);
            return Err(match place {
                Some(_) => {
                    format!("output {output} overtakes {expected}, which was asked for before")
                }
                None => format!("output {output} leaves, where {expected} is the next"),
            });
        }
        if behind > self.durable {
            return Err(format!(
                "output {output} leaves behind {behind} persists of which {} are durable",
                self.durable
            ));
        }
        Ok(to)
    }

    fn handed(&mut self, count: usize) -> Result<Vec<Opaque>, Wrong> {
        if count > self.pending.len() {
            return Err("more persists go to the disk than were asked for".to_owned());
        }
        Ok(self.pending.drain(..count).collect())
    }
}

fn compare(what: &str, replayed: Fingerprint, recorded: Fingerprint) -> Result<(), Wrong> {
    match replayed == recorded {
        true => Ok(()),
        false => Err(format!(
            "its {what}: {recorded} recorded, {replayed} by the machine"
        )),
    }
}
