//! Operations: each invocation with its completion.
//!
//! A process is a logical client. It has at most one open operation, and does nothing after an
//! `info`. A history that breaks these rules was recorded wrongly, so a verdict would be
//! meaningless.
//!
//! An event's *position* is its offset in `History::events`. Its *index* is the number that the
//! event itself carries. Indices rise, but may have gaps. A `Pair` has positions, and an
//! `Operation` has indices.

use rustc_hash::FxHashMap;

use crate::escape::in_line;
use crate::{Event, History, HistoryError, Kind, Process, Value};

/// One operation of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The client.
    pub process: u64,
    /// The operation: `read`, `write`, `cas` and so on.
    pub f: String,
    /// The key.
    pub key: Option<Value>,
    /// The argument; null for a read, `[old, new]` for a cas.
    pub argument: Value,
    /// The outcome.
    pub outcome: Outcome,
    /// The index of the invocation.
    pub invoked: u64,
    /// The index of the completion, if there is one.
    pub completed: Option<u64>,
    /// The node that received the request.
    pub node: Option<String>,
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The operation took effect. A read has the value that it returned.
    Ok(Value),
    /// The operation did not take effect, and never will.
    Fail,
    /// Unknown: the operation may have taken effect, or may do so later. It ended with `info`, or
    /// not at all.
    Info,
}

/// The positions of the two events of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pair {
    /// The invocation.
    pub invoked: u32,
    /// The completion, if there is one.
    pub completed: Option<u32>,
}

impl History {
    /// The operation at these positions.
    pub fn operation(&self, pair: Pair) -> Operation {
        let completion = pair
            .completed
            .map(|position| &self.events[position as usize]);
        Operation::of(&self.events[pair.invoked as usize], completion)
    }

    /// Like [`History::operations`], but returns only the positions of the events.
    pub fn pairs(&self) -> Result<Vec<Pair>, HistoryError> {
        let events = &self.events;
        let mut pairing = Pairing::default();
        pairing.pairs.reserve(events.len() / 2);

        let mut previous_index = None;
        for (position, event) in (0..).zip(events) {
            let refuse = |expected| Err(self.malformed_at(position as usize, expected));
            let index = event.index;
            if let Some(last) = previous_index.replace(index).filter(|last| index <= *last) {
                return refuse(format!(
                    "an index above {last}, the previous one, found {index}"
                ));
            }
            let Process::Client(process) = event.process else {
                continue;
            };

            let invoked = match pairing.add(position, process, event.kind) {
                Ok(invoked) => invoked as usize,
                Err(state) => return refuse(self.expected_of(process, state, &event.f)),
            };
            if let Some((begun, found)) = find_mismatch(&events[invoked], event) {
                let line = self.describe_line(invoked);
                return refuse(format!(
                    "{begun} as in the invocation on {line}, found {found}"
                ));
            }
        }
        Ok(pairing.pairs)
    }

    /// Returns the text after "expected" in the error for an event that this process may not have.
    /// `f` is the name of that event's operation.
    fn expected_of(&self, process: u64, state: WrongState, f: &str) -> String {
        let name = self.clients.get(&process);
        let process = name.map_or(process.to_string(), |it| in_line(it).to_string());
        match state {
            WrongState::Open(invoked) => {
                let (f, line) = (
                    &self.events[invoked as usize].f,
                    self.describe_line(invoked as usize),
                );
                format!("process {process} to complete its {f} from {line} before it invokes again")
            }
            WrongState::Retired(retired) => {
                let line = self.describe_line(retired as usize);
                format!("another process, since process {process} ended with info on {line}")
            }
            WrongState::NotOpen => {
                format!("an invocation of {f} by process {process} before its completion")
            }
        }
    }
}

impl Operation {
    pub(crate) fn of(invocation: &Event, completion: Option<&Event>) -> Operation {
        let process = match invocation.process {
            Process::Client(process) => process,
            Process::Nemesis => u64::MAX,
        };
        Operation {
            process,
            f: invocation.f.clone(),
            key: invocation.key.clone(),
            argument: invocation.value.clone(),
            outcome: completion.map_or(Outcome::Info, |event| match event.kind {
                Kind::Ok => Outcome::Ok(event.value.clone()),
                Kind::Fail => Outcome::Fail,
                Kind::Info | Kind::Invoke => Outcome::Info,
            }),
            invoked: invocation.index,
            completed: completion.map(|event| event.index),
            node: invocation.node.clone(),
        }
    }
}

/// Finds the completion of each invocation, one event after the other.
#[derive(Default)]
pub(crate) struct Pairing {
    pub(crate) pairs: Vec<Pair>,
    clients: FxHashMap<u64, ProcessState>,
}

/// The reason why a process cannot have an event. The numbers are positions of earlier events.
pub(crate) enum WrongState {
    /// A new invocation, although this invocation is still open.
    Open(u32),
    /// A new invocation after this `info`.
    Retired(u32),
    /// A completion, although no operation is open.
    NotOpen,
}

impl Pairing {
    /// Adds an event of a client, and returns the position of its operation's invocation.
    pub(crate) fn add(
        &mut self,
        position: u32,
        process: u64,
        kind: Kind,
    ) -> Result<u32, WrongState> {
        let client = self.clients.entry(process).or_default();
        match (kind, *client) {
            (Kind::Invoke, ProcessState::Idle) => {
                *client = ProcessState::Open(self.pairs.len() as u32);
                self.pairs.push(Pair {
                    invoked: position,
                    completed: None,
                });
                Ok(position)
            }
            (Kind::Invoke, ProcessState::Open(pair)) => {
                Err(WrongState::Open(self.pairs[pair as usize].invoked))
            }
            (Kind::Invoke, ProcessState::Retired(retired)) => Err(WrongState::Retired(retired)),
            (kind, ProcessState::Open(pair)) => {
                *client = match kind {
                    Kind::Info => ProcessState::Retired(position),
                    _ => ProcessState::Idle,
                };
                let pair = &mut self.pairs[pair as usize];
                pair.completed = Some(position);
                Ok(pair.invoked)
            }
            (_, ProcessState::Idle | ProcessState::Retired(_)) => Err(WrongState::NotOpen),
        }
    }
}

/// The field of an invocation that its completion contradicts, and the value in the completion.
fn find_mismatch(invocation: &Event, completion: &Event) -> Option<(String, String)> {
    if invocation.f != completion.f {
        return Some((format!("f {}", invocation.f), completion.f.clone()));
    }
    // A completion need not repeat the key.
    let (begun, found) = (invocation.key.as_ref()?, completion.key.as_ref()?);
    (begun != found).then(|| (format!("key {begun}"), found.to_string()))
}

#[derive(Clone, Copy, Default)]
pub(crate) enum ProcessState {
    #[default]
    Idle,
    /// An operation is open. Holds the number of its entry in `Pairing::pairs`.
    Open(u32),
    /// The process ended with `info`. Holds the position of that event.
    Retired(u32),
}
