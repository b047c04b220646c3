//! Converts a history to reads and writes in sessions, the input of all checkers in `consistency`.
//!
//! The checkers test models that are weaker than linearizability. A *session* is the operations
//! of one process. The outcome of an operation decides what becomes of it:
//!
//! | operation | in the table |
//! |---|---|
//! | a read, write or cas that succeeded | a `SessionOp` |
//! | a cas that reports a mismatch | a `SessionOp` that reads any other value, `RwKind::ReadOther` |
//! | a write or cas of unknown outcome | a `SessionOp` without a completion |
//! | a write or cas that failed in another way | only an entry in `failed` |
//! | a read without a known value | nothing |
//!
//! Keys, sessions and values become small numbers, so that the checkers can index arrays with them.
//! A value is numbered together with its key: `x = 1` and `y = 1` are different *slots*.

use rustc_hash::FxHashMap;
use tribunal_histories::{History, HistoryError, Nil, Operation, Outcome, Value};

use crate::interner::Symbol;
use crate::linearizability::calls::decoder::{DecodeError, RawAnswer};
use crate::linearizability::calls::registers::RegisterParser;
use crate::spec::Spec;
use crate::specification::{KvCall, RawCall, RegisterCall, RegisterReturn};

/// The number of a slot, which is a pair of a key and a value.
pub(super) type ValueId = u32;

/// The reads and writes of a history that reveal something, indexed by session and by slot.
#[derive(Default)]
pub(super) struct OpTable<'a> {
    /// All operations of the history, as recorded.
    pub(super) operations: &'a [Operation],
    /// The reads and writes among them that reveal something, in order of invocation.
    pub(super) list: Vec<SessionOp>,
    /// For each session, the indices in `list` of its operations, in order.
    pub(super) sessions: Vec<Vec<u32>>,
    /// The initial slot of each key.
    pub(super) initial: Vec<ValueId>,
    /// The key of each slot.
    pub(super) key_of: Vec<u32>,
    /// For a slot, a failed operation that would have written it, as an index into `operations`.
    pub(super) failed: FxHashMap<ValueId, u32>,
}

/// A read, write or cas, with its session and key as numbers.
#[derive(Clone, Copy, Debug)]
pub(super) struct SessionOp {
    /// The index in `OpTable::operations`.
    pub(super) operation: u32,
    pub(super) session: u32,
    pub(super) key: u32,
    pub(super) invoked: u64,
    /// The completion event, or `None` if the operation may not have happened.
    pub(super) completed: Option<u64>,
    pub(super) kind: RwKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RwKind {
    Read(ValueId),
    /// A cas that reported a mismatch, and so found any value other than this one.
    ReadOther(ValueId),
    Write(ValueId),
    Cas {
        from: ValueId,
        to: ValueId,
    },
}

impl RwKind {
    pub(super) fn reads(self) -> Option<ValueId> {
        match self {
            RwKind::Read(slot) | RwKind::Cas { from: slot, .. } => Some(slot),
            RwKind::ReadOther(_) | RwKind::Write(_) => None,
        }
    }

    pub(super) fn writes(self) -> Option<ValueId> {
        match self {
            RwKind::Write(slot) | RwKind::Cas { to: slot, .. } => Some(slot),
            RwKind::Read(_) | RwKind::ReadOther(_) => None,
        }
    }

    /// Replaces each slot with its entry in `slots`.
    fn renumber(self, slots: &[ValueId]) -> Self {
        let slot = |slot: ValueId| slots[slot as usize];
        match self {
            RwKind::Read(it) => RwKind::Read(slot(it)),
            RwKind::ReadOther(it) => RwKind::ReadOther(slot(it)),
            RwKind::Write(it) => RwKind::Write(slot(it)),
            RwKind::Cas { from, to } => RwKind::Cas {
                from: slot(from),
                to: slot(to),
            },
        }
    }
}

impl SessionOp {
    pub(super) fn is_certain(&self) -> bool {
        self.completed.is_some()
    }
}

impl<'a> OpTable<'a> {
    pub(super) fn new(
        history: &History,
        operations: &'a [Operation],
        nil: Nil,
    ) -> Result<Self, HistoryError> {
        let mut builder = OpsBuilder {
            ops: OpTable::empty(operations),
            parser: RegisterParser::new(&history.header, nil),
            slots: FxHashMap::default(),
            keys: FxHashMap::default(),
            processes: FxHashMap::default(),
        };
        for (number, operation) in (0..).zip(operations) {
            let (begin, end) = (operation.invoked, operation.completed);
            // Report an error at the event that has the bad value: the invocation or the
            // completion.
            let malformed = |error| match error {
                DecodeError::InCall(expected) => history.malformed(begin, expected),
                DecodeError::InAnswer(expected) => {
                    history.malformed(end.unwrap_or(begin), expected)
                }
            };
            builder.add(number, operation).map_err(malformed)?;
        }
        Ok(builder.ops)
    }

    fn empty(operations: &'a [Operation]) -> Self {
        OpTable {
            operations,
            ..OpTable::default()
        }
    }

    pub(super) fn keys(&self) -> usize {
        self.initial.len()
    }

    /// Splits the table into one table for each key.
    pub(super) fn by_key(&self) -> Vec<OpTable<'a>> {
        // Each part has only the key 0, and numbers its slots from 0.
        let mut slot_in_part = vec![0; self.key_of.len()];
        let empty = |_| OpTable::empty(self.operations);
        let mut parts: Vec<OpTable<'a>> = (0..self.keys()).map(empty).collect();
        for (slot, &key) in self.key_of.iter().enumerate() {
            let part = &mut parts[key as usize];
            slot_in_part[slot] = part.key_of.len() as ValueId;
            part.key_of.push(0);
        }

        for (&slot, part) in self.initial.iter().zip(&mut parts) {
            part.initial.push(slot_in_part[slot as usize]);
        }
        for (&slot, &operation) in &self.failed {
            let key = self.key_of[slot as usize];
            let failed = &mut parts[key as usize].failed;
            failed.insert(slot_in_part[slot as usize], operation);
        }

        // A part has only the sessions that use its key. This maps a key and a session to the
        // number of that session in the key's part.
        let mut session_in_part: FxHashMap<(u32, u32), u32> = FxHashMap::default();
        for op in &self.list {
            let part = &mut parts[op.key as usize];
            let session = *session_in_part
                .entry((op.key, op.session))
                .or_insert_with(|| {
                    part.sessions.push(Vec::new());
                    part.sessions.len() as u32 - 1
                });
            part.sessions[session as usize].push(part.list.len() as u32);
            part.list.push(SessionOp {
                session,
                key: 0,
                kind: op.kind.renumber(&slot_in_part),
                ..*op
            });
        }
        parts
    }
}

/// Builds an `OpTable`, and numbers keys, slots and sessions as they first appear.
struct OpsBuilder<'a> {
    ops: OpTable<'a>,
    parser: RegisterParser,
    slots: FxHashMap<(u32, Symbol), ValueId>,
    keys: FxHashMap<Option<&'a Value>, u32>,
    processes: FxHashMap<u64, u32>,
}

impl<'a> OpsBuilder<'a> {
    /// Adds the operation with this index in the history, as the module's table says.
    fn add(&mut self, number: u32, operation: &'a Operation) -> Result<(), DecodeError> {
        let key = self.key(operation.key.as_ref());
        let session = self.session(operation.process);
        let Some(kind) = self.kind_of(key, operation)? else {
            return Ok(());
        };

        let completed = match (&operation.outcome, kind.writes()) {
            (Outcome::Info, _) => None,
            // A failed write has no effect. Remember it, to explain a read that returns its value.
            (Outcome::Fail, Some(slot)) => {
                self.ops.failed.insert(slot, number);
                return Ok(());
            }
            _ => operation.completed,
        };

        let op = self.ops.list.len() as u32;
        self.ops.sessions[session as usize].push(op);
        self.ops.list.push(SessionOp {
            operation: number,
            session,
            key,
            invoked: operation.invoked,
            completed,
            kind,
        });
        Ok(())
    }

    /// Returns the effect of an operation, or `None` for a read that reveals nothing.
    fn kind_of(&mut self, key: u32, operation: &Operation) -> Result<Option<RwKind>, DecodeError> {
        let Some(f) = Spec::CasRegister.function(&operation.f) else {
            let known = "an operation of registers (read, write, cas; get, put)";
            let expected = format!("{known}, found {:?}", operation.f);
            return Err(DecodeError::InCall(expected));
        };

        let raw_call = RawCall {
            process: operation.process,
            f,
            argument: &operation.argument,
        };
        let answer = match &operation.outcome {
            Outcome::Ok(value) => RawAnswer::Ok(value),
            Outcome::Fail => RawAnswer::Failed,
            Outcome::Info => RawAnswer::Unknown,
        };
        let Some((KvCall::Register(call), returned)) = self.parser.parse(raw_call, answer)? else {
            return Ok(None);
        };

        let mut slot = |symbol| self.slot(key, symbol);
        Ok(Some(match (call, returned) {
            (RegisterCall::Read, Some(RegisterReturn::Value(seen))) => RwKind::Read(slot(seen)),
            (RegisterCall::Read, _) => return Ok(None),
            (RegisterCall::Write(to), _) => RwKind::Write(slot(to)),
            (RegisterCall::Cas { from, .. }, Some(RegisterReturn::Mismatch)) => {
                RwKind::ReadOther(slot(from))
            }
            (RegisterCall::Cas { from, to }, _) => RwKind::Cas {
                from: slot(from),
                to: slot(to),
            },
        }))
    }

    fn slot(&mut self, key: u32, symbol: Symbol) -> ValueId {
        *self.slots.entry((key, symbol)).or_insert_with(|| {
            self.ops.key_of.push(key);
            self.ops.key_of.len() as ValueId - 1
        })
    }

    /// Returns the number of a key. A new key also gets a slot for its initial value.
    fn key(&mut self, key: Option<&'a Value>) -> u32 {
        if let Some(&known) = self.keys.get(&key) {
            return known;
        }
        let number = self.keys.len() as u32;
        self.keys.insert(key, number);
        let slot = self.slot(number, self.parser.initial);
        self.ops.initial.push(slot);
        number
    }

    fn session(&mut self, process: u64) -> u32 {
        *self.processes.entry(process).or_insert_with(|| {
            self.ops.sessions.push(Vec::new());
            self.ops.sessions.len() as u32 - 1
        })
    }
}
