//! Builds `Transactions`, the compact form in which the checker reads a history of transactions.
//!
//! The micro-operations of all transactions, their reads and writes, are in one list. A *place* is
//! a position in that list. Values are interned as `Atom`s, and keys and processes are numbered
//! from 0.
//!
//! `add_operation` adds a transaction from its two events. A reader that parses a file without
//! building events takes the same steps itself:
//!
//! 1. At the invocation, it calls `begin`, and then `add_read` or `add_write` for each
//!    micro-operation.
//! 2. At the completion, it calls `end`, and gives each read its result. That takes `saw_value`, or
//!    `push_element` for each element of a list and then `saw_list`.
//!
//! Most reads of a list return a prefix of what later reads return. To save memory, each key
//! therefore stores the longest list that was read from it, and a read stores only its length. If
//! the longest is `[1, 2, 3]`, a read of `[1, 2]` is stored as 2. Only a read such as `[1, 3]` gets
//! its own copy, in `others`.
//!
//! The text of an error follows the word "expected" in the message for the user.

use rustc_hash::FxHashMap;

use super::atoms::{Atom, AtomTable};
use super::{Key, KeyType, Micro, MicroTag, TXN, Transactions, Txn, TxnOutcome};
use crate::origin::NumberColumn;
use crate::{Event, Header, Kind, Order, Process, Value};

const EXPECTED: &str = "`txn` with a list of [\"r\", key, null or value], [\"w\", key, value] and \
                        [\"append\", key, value]";

pub(super) struct TxnBuilder {
    /// The transactions so far.
    pub(super) all: Transactions,
    /// The number of each key, by its name.
    keys: FxHashMap<Atom, u32>,
    /// The number of each client, by its process in the history.
    processes: FxHashMap<u64, u32>,
    /// True if the initial value is nil or `[]`, which appends require.
    is_empty_at_first: bool,
    /// True if the order of events is real time, so that a completion precedes later invocations.
    is_in_time: bool,
}

/// The result of a read of a list, while its elements are being added.
#[derive(Default)]
pub(super) struct ListRead {
    length: usize,
    /// The elements so far, once they differ from the key's longest list.
    own_copy: Option<Vec<Atom>>,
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
        for (index, micro) in invoked.iter().enumerate() {
            self.add_micro(micro, completed.map(|completed| &completed[index]))?;
        }
        Ok(())
    }

    /// Adds a micro-operation, given as in the invocation and, if that succeeded, as in the
    /// completion.
    fn add_micro(&mut self, invoked: &Value, completed: Option<&Value>) -> Result<(), String> {
        let (f, key_name, value) = split_micro(invoked).ok_or(EXPECTED)?;
        // A completion must repeat the name and the key of each micro-operation.
        let result = match completed.map(|completed| (completed, split_micro(completed))) {
            None => None,
            Some((_, Some((its_f, its_key, result)))) if (its_f, its_key) == (f, key_name) => {
                Some(result)
            }
            Some((completed, _)) => {
                return Err(format!("a completion of {invoked}, found {completed}"));
            }
        };

        let key_atom = self.all.atoms.intern(key_name);
        let key = self.intern_key(key_atom);
        let key_type = match f {
            "r" => {
                self.add_read_with_result(key, result);
                return Ok(());
            }
            "w" => KeyType::Register,
            "append" => KeyType::List,
            _ => return Err(EXPECTED.to_owned()),
        };
        if result.is_some_and(|result| result != value) {
            return Err(format!("a completion of {invoked} with the same value"));
        }
        let value = self.all.atoms.intern(value);
        self.add_write(key, value, key_type)
    }

    fn add_read_with_result(&mut self, key: u32, result: Option<&Value>) {
        let place = self.add_read(key);
        match result {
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
    }

    /// Begins a transaction, and returns its number. Its micro-operations must follow immediately.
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
        key_type: KeyType,
    ) -> Result<(), String> {
        if key_type == KeyType::List && !self.is_empty_at_first {
            return Err("lists to be empty at first: an initial value of null or []".to_owned());
        }
        let known_type = &mut self.all.keys[key as usize].holds;
        // A key is either a register or a list, so it cannot have both writes and appends.
        if *known_type.get_or_insert(key_type) != key_type {
            let name = self.all.name(key);
            return Err(format!("key {name} to be written or appended to"));
        }
        let tag = MicroTag::Writes;
        self.all.micros.push(Micro { key, tag, value });
        Ok(())
    }

    /// Adds a read without a result, and returns its place.
    pub(super) fn add_read(&mut self, key: u32) -> u32 {
        let (tag, value) = (MicroTag::Reads, Atom::NIL);
        self.all.micros.push(Micro { key, tag, value });
        self.all.micros.len() as u32 - 1
    }

    /// Gives the read at `place` a result that is no list.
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
        match (&mut reading.own_copy, longest.get(reading.length)) {
            (Some(own_copy), _) => own_copy.push(atom),
            (None, Some(&known)) if known == atom => {}
            (None, None) => longest.push(atom),
            (own_copy, Some(_)) => {
                let begins = longest[..reading.length].iter().copied();
                *own_copy = Some(begins.chain([atom]).collect());
            }
        }
        reading.length += 1;
    }

    /// Gives the read at `place` the list that `push_element` has collected.
    pub(super) fn saw_list(&mut self, place: u32, reading: ListRead) {
        let (tag, number) = match reading.own_copy {
            None => (MicroTag::SawBeginning, reading.length),
            Some(own_copy) => {
                self.all.others.push(own_copy.into());
                (MicroTag::SawOther, self.all.others.len() - 1)
            }
        };
        // This atom is no value. It only carries the number, and `tag` says how to read it.
        self.set_result(place, tag, Atom::of_bits(number as u64));
    }

    pub(super) fn atom(&mut self, value: &Value) -> Atom {
        self.all.atoms.intern(value)
    }

    /// Returns all transactions. A read of `[1, 2]` may be of a list, or of a register whose value
    /// is a list. Only the key's writes tell, so this is decided here. A key without writes is a
    /// list.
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
