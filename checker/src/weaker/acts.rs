//! Converts a history to reads and writes in sessions.
//!
//! This file defines the meaning of outcomes. Operations that never took effect or reveal nothing
//! are left out, and each value of a key becomes a *slot* with a number.

use rustc_hash::FxHashMap;
use tribunal_histories::{History, HistoryError, Nil, Operation, Outcome, Value};

use crate::linearizability::calls::reading::Answer;
use crate::linearizability::calls::registers::RegisterParser;
use crate::spec::Spec;
use crate::specification::{Asked, KvCall, RegisterCall, RegisterReturn};
use crate::symbols::Symbol;

/// The number of a value of a key.
pub(super) type Slot = u32;

/// The operations of clients that reveal something.
pub(super) struct Acts<'a> {
    pub(super) operations: &'a [Operation],
    /// By invocation.
    pub(super) list: Vec<Act>,
    /// By session, in order.
    pub(super) sessions: Vec<Vec<u32>>,
    /// The initial slot of each key.
    pub(super) initial: Vec<Slot>,
    /// The key of each slot.
    pub(super) key_of: Vec<u32>,
    /// Failed operations that would have written a slot.
    pub(super) failed: FxHashMap<Slot, u32>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Act {
    /// The position among the operations of the whole history.
    pub(super) operation: u32,
    pub(super) session: u32,
    pub(super) key: u32,
    pub(super) invoked: u64,
    /// `None` if it may not have happened.
    pub(super) completed: Option<u64>,
    pub(super) does: Does,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Does {
    Read(Slot),
    /// A failed cas, which found any other value.
    ReadOther(Slot),
    Write(Slot),
    Cas {
        from: Slot,
        to: Slot,
    },
}

impl Does {
    pub(super) fn saw(self) -> Option<Slot> {
        match self {
            Does::Read(slot) | Does::Cas { from: slot, .. } => Some(slot),
            Does::ReadOther(_) | Does::Write(_) => None,
        }
    }

    pub(super) fn writes(self) -> Option<Slot> {
        match self {
            Does::Write(slot) | Does::Cas { to: slot, .. } => Some(slot),
            Does::Read(_) | Does::ReadOther(_) => None,
        }
    }

    fn renamed(self, slots: &[Slot]) -> Self {
        let slot = |slot: Slot| slots[slot as usize];
        match self {
            Does::Read(it) => Does::Read(slot(it)),
            Does::ReadOther(it) => Does::ReadOther(slot(it)),
            Does::Write(it) => Does::Write(slot(it)),
            Does::Cas { from, to } => Does::Cas {
                from: slot(from),
                to: slot(to),
            },
        }
    }
}

impl Act {
    pub(super) fn is_sure(&self) -> bool {
        self.completed.is_some()
    }

    pub(super) fn saw(&self) -> Option<Slot> {
        self.does.saw()
    }

    pub(super) fn writes(&self) -> Option<Slot> {
        self.does.writes()
    }
}

impl<'a> Acts<'a> {
    pub(super) fn of(
        history: &History,
        operations: &'a [Operation],
        nil: Nil,
    ) -> Result<Self, HistoryError> {
        let mut intake = Intake {
            acts: Acts::none(operations),
            parser: RegisterParser::new(&history.header, nil),
            slots: FxHashMap::default(),
            keys: FxHashMap::default(),
            processes: FxHashMap::default(),
        };
        for (number, operation) in (0..).zip(operations) {
            intake
                .add(number, operation)
                .map_err(|(event, expected)| history.malformed(event, expected))?;
        }
        Ok(intake.acts)
    }

    fn none(operations: &'a [Operation]) -> Self {
        Acts {
            operations,
            list: Vec::new(),
            sessions: Vec::new(),
            initial: Vec::new(),
            key_of: Vec::new(),
            failed: FxHashMap::default(),
        }
    }

    pub(super) fn keys(&self) -> usize {
        self.initial.len()
    }

    /// The acts of each key, as if there were no other.
    pub(super) fn by_key(&self) -> Vec<Acts<'a>> {
        let mut local = vec![0; self.key_of.len()];
        let mut parts: Vec<Acts<'a>> = (0..self.keys())
            .map(|_| Acts::none(self.operations))
            .collect();
        for (slot, &key) in self.key_of.iter().enumerate() {
            let part = &mut parts[key as usize];
            local[slot] = part.key_of.len() as Slot;
            part.key_of.push(0);
        }
        for (&slot, part) in self.initial.iter().zip(&mut parts) {
            part.initial.push(local[slot as usize]);
        }
        for (&slot, &operation) in &self.failed {
            let key = self.key_of[slot as usize];
            let failed = &mut parts[key as usize].failed;
            failed.insert(local[slot as usize], operation);
        }
        let mut renamed: FxHashMap<(u32, u32), u32> = FxHashMap::default();
        for act in &self.list {
            let part = &mut parts[act.key as usize];
            let next = part.sessions.len() as u32;
            let session = *renamed.entry((act.key, act.session)).or_insert(next);
            if session == next {
                part.sessions.push(Vec::new());
            }
            part.sessions[session as usize].push(part.list.len() as u32);
            part.list.push(Act {
                session,
                key: 0,
                does: act.does.renamed(&local),
                ..*act
            });
        }
        parts
    }
}

struct Intake<'a> {
    acts: Acts<'a>,
    parser: RegisterParser,
    slots: FxHashMap<(u32, Symbol), Slot>,
    keys: FxHashMap<Option<&'a Value>, u32>,
    processes: FxHashMap<u64, u32>,
}

/// The index of an event, and the expected input.
type Misread = (u64, String);

impl<'a> Intake<'a> {
    fn add(&mut self, number: u32, operation: &'a Operation) -> Result<(), Misread> {
        let key = self.key(operation.key.as_ref());
        let session = self.session(operation.process);
        let Some(does) = self.does(key, operation)? else {
            return Ok(());
        };
        let completed = match (&operation.outcome, does.writes()) {
            (Outcome::Info, _) => None,
            (Outcome::Fail, Some(slot)) => {
                self.acts.failed.insert(slot, number);
                return Ok(());
            }
            _ => operation.completed,
        };
        let act = self.acts.list.len() as u32;
        self.acts.sessions[session as usize].push(act);
        self.acts.list.push(Act {
            operation: number,
            session,
            key,
            invoked: operation.invoked,
            completed,
            does,
        });
        Ok(())
    }

    /// The effect of an operation; `None` for a read without information.
    fn does(&mut self, key: u32, operation: &Operation) -> Result<Option<Does>, Misread> {
        let Some(f) = Spec::CasRegister.function(&operation.f) else {
            let known = "an operation of registers (read, write, cas; get, put)";
            return Err((
                operation.invoked,
                format!("{known}, found {:?}", operation.f),
            ));
        };
        let asked = Asked {
            process: operation.process,
            f,
            argument: &operation.argument,
        };
        let answer = match &operation.outcome {
            Outcome::Ok(value) => Answer::Ok(value),
            Outcome::Fail => Answer::Failed,
            Outcome::Info => Answer::Unknown,
        };
        let parsed = self.parser.parse(asked, answer).map_err(|unexpected| {
            let event = operation.completed.filter(|_| unexpected.is_answer);
            (event.unwrap_or(operation.invoked), unexpected.expected)
        })?;
        let Some((KvCall::Register(call), returned)) = parsed else {
            return Ok(None);
        };
        let mut slot = |symbol| self.slot(key, symbol);
        Ok(Some(match (call, returned) {
            (RegisterCall::Read, Some(RegisterReturn::Value(seen))) => Does::Read(slot(seen)),
            (RegisterCall::Read, _) => return Ok(None),
            (RegisterCall::Write(to), _) => Does::Write(slot(to)),
            (RegisterCall::Cas { from, .. }, Some(RegisterReturn::Mismatch)) => {
                Does::ReadOther(slot(from))
            }
            (RegisterCall::Cas { from, to }, _) => Does::Cas {
                from: slot(from),
                to: slot(to),
            },
        }))
    }

    fn slot(&mut self, key: u32, symbol: Symbol) -> Slot {
        let next = self.acts.key_of.len() as Slot;
        let slot = *self.slots.entry((key, symbol)).or_insert(next);
        if slot == next {
            self.acts.key_of.push(key);
        }
        slot
    }

    fn key(&mut self, key: Option<&'a Value>) -> u32 {
        if let Some(&known) = self.keys.get(&key) {
            return known;
        }
        let number = self.keys.len() as u32;
        self.keys.insert(key, number);
        let slot = self.slot(number, self.parser.initial);
        self.acts.initial.push(slot);
        number
    }

    fn session(&mut self, process: u64) -> u32 {
        let next = self.acts.sessions.len() as u32;
        let session = *self.processes.entry(process).or_insert(next);
        if session == next {
            self.acts.sessions.push(Vec::new());
        }
        session
    }
}
