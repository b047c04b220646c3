//! Collects transactions one by one, from a history or straight from a file.
//!
//! Most reads of a list return a prefix of what later reads return. To save memory, each key
//! therefore stores the longest list that was read from it, and a read stores only its length.

use rustc_hash::FxHashMap;

use super::atoms::{Atom, AtomTable};
use super::{Key, KeyType, Micro, MicroTag, TXN, Transactions, Txn, TxnOutcome};
use crate::origin::NumberColumn;
use crate::{Event, Header, Kind, Order, Process, Value};

const EXPECTED: &str = "`txn` with a list of [\"r\", key, null or value], [\"w\", key, value] and \
                        [\"append\", key, value]";

pub(super) struct TxnBuilder {
    pub(super) all: Transactions,
    keys: FxHashMap<Atom, u32>,
    processes: FxHashMap<u64, u32>,
    is_empty_at_first: bool,
    /// True if the order of events is real time, so that a completion precedes later invocations.
    is_in_time: bool,
}

/// A list whose elements are being added. `other` is set once it differs from the key's longest
/// list.
#[derive(Default)]
pub(super) struct ListRead {
    length: usize,
    other: Option<Vec<Atom>>,
}

impl TxnBuilder {
    pub(super) fn new(header: &Header) -> Self {
        let mut atoms = AtomTable::default();
        let initial = atoms.intern(&header.initial);
        TxnBuilder {
            all: Transactions {
                txns: Vec::new(),
                micros: Vec::new(),
                keys: Vec::new(),
                initial,
                nil: header.nil,
                clients: Vec::new(),
                is_order_guessed: false,
                lines: NumberColumn::default(),
                others: Vec::new(),
                atoms,
            },
            keys: FxHashMap::default(),
            processes: FxHashMap::default(),
            is_empty_at_first: header.initial == Value::Null
                || header.initial == Value::List(Vec::new()),
            is_in_time: header.order == Order::Time,
        }
    }

    /// Adds a client's operation. The error describes what was expected.
    pub(super) fn add_operation(
        &mut self,
        invocation: &Event,
        completion: Option<&Event>,
    ) -> Result<(), String> {
        let (Process::Client(process), TXN, Value::List(invoked)) =
            (invocation.process, &*invocation.f, &invocation.value)
        else {
            return Err(EXPECTED.to_owned());
        };
        let txn = self.begin(process, invocation.index);
        let mut completed = None;
        if let Some(completion) = completion {
            if completion.kind == Kind::Ok {
                let count = invoked.len();
                completed = completion.value.as_list().filter(|all| all.len() == count);
                if completed.is_none() {
                    return Err(format!("a completion with {count} micro-operations"));
                }
            }
            self.end(txn, completion.kind, completion.index);
        }
        for (place, micro) in invoked.iter().enumerate() {
            self.add_micro(micro, completed.map(|completed| &completed[place]))?;
        }
        Ok(())
    }

    fn add_micro(&mut self, invoked: &Value, completed: Option<&Value>) -> Result<(), String> {
        let (f, name, value) = split_micro(invoked).ok_or(EXPECTED)?;
        // A completion must repeat the name and the key of each micro-operation.
        let seen = match completed.map(|completed| (completed, split_micro(completed))) {
            None => None,
            Some((_, Some((same, of, seen)))) if (same, of) == (f, name) => Some(seen),
            Some((completed, _)) => {
                return Err(format!("a completion of {invoked}, found {completed}"));
            }
        };
        let name = self.all.atoms.intern(name);
        let key = self.intern_key(name);
        let holds = match f {
            "r" => {
                let place = self.add_read(key);
                match seen {
                    None => {}
                    Some(Value::List(list)) => {
                        let mut reading = ListRead::default();
                        for value in list {
                            let atom = self.all.atoms.intern(value);
                            self.push_element(key, &mut reading, atom);
                        }
                        self.saw_list(place, reading);
                    }
                    Some(value) => {
                        let atom = self.all.atoms.intern(value);
                        self.saw_value(place, atom);
                    }
                }
                return Ok(());
            }
            "w" => KeyType::Register,
            "append" => KeyType::List,
            _ => return Err(EXPECTED.to_owned()),
        };
        if seen.is_some_and(|seen| seen != value) {
            return Err(format!("a completion of {invoked} with the same value"));
        }
        let value = self.all.atoms.intern(value);
        self.add_write(key, value, holds)
    }

    /// Begins a transaction. Its micro-operations must follow immediately.
    pub(super) fn begin(&mut self, process: u64, invoked: u64) -> u32 {
        let clients = &mut self.all.clients;
        let process = *self.processes.entry(process).or_insert_with(|| {
            clients.push(process);
            clients.len() as u32 - 1
        });
        self.all.txns.push(Txn {
            process,
            first: self.all.micros.len() as u32,
            fate: TxnOutcome::Open,
            invoked,
            completed: Txn::NEVER,
        });
        self.all.txns.len() as u32 - 1
    }

    pub(super) fn end(&mut self, txn: u32, kind: Kind, index: u64) {
        let txn = &mut self.all.txns[txn as usize];
        if self.is_in_time {
            txn.completed = index;
        }
        txn.fate = match kind {
            Kind::Ok => TxnOutcome::Committed,
            Kind::Fail => TxnOutcome::Aborted,
            Kind::Info | Kind::Invoke => TxnOutcome::Open,
        };
    }

    pub(super) fn intern_key(&mut self, name: Atom) -> u32 {
        let keys = &mut self.all.keys;
        *self.keys.entry(name).or_insert_with(|| {
            keys.push(Key {
                name,
                holds: None,
                longest: Vec::new(),
            });
            keys.len() as u32 - 1
        })
    }

    pub(super) fn add_write(
        &mut self,
        key: u32,
        value: Atom,
        holds: KeyType,
    ) -> Result<(), String> {
        if holds == KeyType::List && !self.is_empty_at_first {
            return Err("lists to be empty at first: an initial value of null or []".to_owned());
        }
        let known = &mut self.all.keys[key as usize].holds;
        // A key is either a register or a list, so it cannot have both writes and appends.
        if *known.get_or_insert(holds) != holds {
            let name = self.all.name(key);
            return Err(format!("key {name} to be written or appended to"));
        }
        let tag = MicroTag::Writes;
        self.all.micros.push(Micro { key, tag, value });
        Ok(())
    }

    /// Adds a read without a result.
    pub(super) fn add_read(&mut self, key: u32) -> u32 {
        let (tag, value) = (MicroTag::Reads, Atom::NIL);
        self.all.micros.push(Micro { key, tag, value });
        self.all.micros.len() as u32 - 1
    }

    pub(super) fn saw_value(&mut self, place: u32, value: Atom) {
        let tag = match value {
            Atom::NIL => MicroTag::SawNothing,
            _ => MicroTag::SawValue,
        };
        self.set_result(place, tag, value);
    }

    fn set_result(&mut self, place: u32, tag: MicroTag, value: Atom) {
        let micro = &mut self.all.micros[place as usize];
        (micro.tag, micro.value) = (tag, value);
    }

    /// Adds the next element of a read. Copies the list only if it departs from the key's longest
    /// one.
    #[inline]
    pub(super) fn push_element(&mut self, key: u32, reading: &mut ListRead, atom: Atom) {
        let longest = &mut self.all.keys[key as usize].longest;
        match (&mut reading.other, longest.get(reading.length)) {
            (Some(other), _) => other.push(atom),
            (None, Some(&known)) if known == atom => {}
            (None, None) => longest.push(atom),
            (other, Some(_)) => {
                let begins = longest[..reading.length].iter().copied();
                *other = Some(begins.chain([atom]).collect());
            }
        }
        reading.length += 1;
    }

    pub(super) fn saw_list(&mut self, place: u32, reading: ListRead) {
        let (tag, number) = match reading.other {
            None => (MicroTag::SawBeginning, reading.length),
            Some(other) => {
                self.all.others.push(other.into());
                (MicroTag::SawOther, self.all.others.len() - 1)
            }
        };
        // This atom is no value. It only carries the number, and `tag` says how to read it.
        self.set_result(place, tag, Atom::of_bits(number as u64));
    }

    pub(super) fn atom(&mut self, value: &Value) -> Atom {
        self.all.atoms.intern(value)
    }

    /// Returns all transactions. Only at the end is it clear whether keys that were only read have
    /// lists.
    pub(super) fn finish(mut self) -> Transactions {
        for place in 0..self.all.micros.len() as u32 {
            let Micro { key, tag, .. } = self.all.micros[place as usize];
            let holds = &mut self.all.keys[key as usize].holds;
            if matches!(tag, MicroTag::SawBeginning | MicroTag::SawOther)
                && *holds.get_or_insert(KeyType::List) == KeyType::Register
            {
                // The key is a register, so the list that was read is a single value.
                let list = self.atom(&self.all.value_at(place));
                self.saw_value(place, list);
            }
        }
        self.all
    }
}

fn split_micro(micro: &Value) -> Option<(&str, &Value, &Value)> {
    match micro.as_list()? {
        [Value::Text(f), key, value] => Some((f, key, value)),
        _ => None,
    }
}
