//! The replicated object: a key-value store with client sessions.
//!
//! All protocols that replicate commands share this object, so that retried commands are recognised
//! in a single place. The checkers have their own specification of the object on purpose: a shared
//! mistake would be invisible.
//!
//! A client opens a session with `Call::Register`, which is decided like any other command, and
//! then numbers its commands. The session keeps the last number and response, so that a retry gets
//! the same response and takes no effect.
//!
//! The number of sessions is limited, so the least recently used one is forgotten. Its age is
//! measured by *position*, the index of a decision in the log, and not by a clock. All replicas
//! therefore forget it at the same point (Ongaro's dissertation, §6.3).

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// A key of the store.
pub type Key = u64;

/// A value of the store. A key that was never written has none.
pub type Value = i64;

/// An operation of a client on the store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Operation {
    /// Return the value of a key.
    Read {
        /// The key.
        key: Key,
    },
    /// Set the value of a key.
    Write {
        /// The key.
        key: Key,
        /// The new value.
        value: Value,
    },
    /// Set the value of a key to `to` if it is `from`.
    Cas {
        /// The key.
        key: Key,
        /// The expected value; `None` for no value.
        from: Option<Value>,
        /// The new value.
        to: Value,
    },
}

/// The response to an operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Answer {
    /// The operation took effect.
    Done,
    /// The value of the key.
    Value(Option<Value>),
    /// A cas found another value and changed nothing.
    Mismatch,
    /// A cas expected a value, found none, and changed nothing.
    Missing,
    /// A session was opened.
    Session(SessionId),
    /// The session is unknown, so it is also unknown whether an earlier copy of the command took
    /// effect.
    NoSession,
    /// The session has already executed a later command, so the response to this one is lost.
    Superseded,
}

/// Identifies a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SessionId(pub u64);

/// The number of a command in its session. It grows by one with each new command.
pub type Serial = u64;

/// Identifies a command by its session and serial number. A retry has the same ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ticket {
    /// The session.
    pub session: SessionId,
    /// The number of the command in the session.
    pub serial: Serial,
}

/// A decided command to the object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Call {
    /// Open a session.
    Register,
    /// Execute an operation, once for each ticket.
    Execute {
        /// Identifies the command; `None` if it is never retried.
        ticket: Option<Ticket>,
        /// The operation.
        operation: Operation,
    },
    /// A command to another object in the same log. The store ignores it.
    Other(Vec<u8>),
}

impl Call {
    /// Returns the same command without a ticket, so that retries are not recognised.
    pub fn without_ticket(&self) -> Call {
        match self {
            Call::Execute { operation, .. } => Call::Execute {
                ticket: None,
                operation: operation.clone(),
            },
            other => other.clone(),
        }
    }
}

/// The state of a client's session.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Session {
    /// The serial number and the response of the session's last command.
    latest: Option<(Serial, Answer)>,
    /// Position of the decision that last used the session.
    used: u64,
}

/// One item of a store's snapshot. A snapshot is a list of these, so that it can be sent in several
/// messages.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Part {
    /// The value of a key.
    Value(Key, Value),
    /// An open session.
    Session(SessionId, Session),
    /// A part of another object, which the store ignores.
    Other(Vec<u8>),
}

impl Part {
    /// Returns the same part without the last response of the session, for a seeded bug.
    pub fn forgetting_answers(mut self) -> Part {
        if let Part::Session(_, session) = &mut self {
            session.latest = None;
        }
        self
    }
}

/// The store: values by key, and the sessions that wrote them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Store {
    /// The values by key. Copies of a store share this map and `sessions`: models copy and compare
    /// a node at most of its steps, and few steps change its store.
    values: Arc<BTreeMap<Key, Value>>,
    sessions: Arc<BTreeMap<SessionId, Session>>,
    /// The number of *founding* sessions, which are open from the start. They spare the clients of
    /// a model the steps to register.
    sessions_founding: u64,
    /// The sum of the digests of all values and sessions. A sum does not depend on the order of the
    /// changes, and each change can update it without reading the rest of the store.
    digest: u64,
}

impl Store {
    /// An empty store. Clients need not register the sessions `1..=sessions_founding`.
    pub fn new(sessions_founding: u64) -> Self {
        let mut store = Self::from_parts(sessions_founding, &[]);
        for id in 1..=sessions_founding {
            store.put_session(SessionId(id), None, 0);
        }
        store
    }

    /// The store that consists of these parts.
    pub fn from_parts(sessions_founding: u64, parts: &[Part]) -> Self {
        // This must be fast, because a node that installs a snapshot is silent until it is done.
        // `collect` builds the map in one pass over sorted parts, without a search for each key.
        let values = parts.iter().filter_map(|part| match part {
            Part::Value(key, value) => Some((*key, *value)),
            Part::Session(..) | Part::Other(_) => None,
        });
        let values: BTreeMap<Key, Value> = values.collect();
        let digest = values
            .iter()
            .map(|(key, value)| digest_of_value(*key, *value))
            .fold(0, u64::wrapping_add);

        let mut store = Store {
            values: Arc::new(values),
            sessions: Arc::default(),
            sessions_founding,
            digest,
        };
        for part in parts {
            if let Part::Session(id, session) = part {
                store.put_session(*id, session.latest.clone(), session.used);
            }
        }
        store
    }

    /// All parts of the store, in an order that depends only on its content.
    pub fn parts(&self) -> Vec<Part> {
        let values = self.values.iter();
        values
            .map(|(key, value)| Part::Value(*key, *value))
            .chain(self.session_parts())
            .collect()
    }

    pub(crate) fn part_count(&self) -> usize {
        self.values.len() + self.sessions.len()
    }

    pub(crate) fn session_parts(&self) -> impl Iterator<Item = Part> {
        let sessions = self.sessions.iter();
        sessions.map(|(id, session)| Part::Session(*id, session.clone()))
    }

    /// The keys from `first` on, in order, with their values.
    pub(crate) fn values_from(&self, first: Key) -> impl Iterator<Item = (Key, Value)> {
        let values = self.values.range(first..);
        values.map(|(key, value)| (*key, *value))
    }

    /// The value of a key.
    pub fn read(&self, key: Key) -> Option<Value> {
        self.values.get(&key).copied()
    }

    /// Digest of values and sessions: equal stores have equal digests.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Executes the command that was decided at `position`.
    pub fn call(&mut self, call: &Call, position: u64, sessions_max: usize) -> Answer {
        match call {
            Call::Register => self.register(position, sessions_max),
            Call::Execute { ticket, operation } => self.execute(*ticket, operation, position),
            Call::Other(_) => Answer::Done,
        }
    }

    /// Opens a session for the decision at `position`. Evicts the least recently used sessions if
    /// there are more than `sessions_max`.
    pub fn register(&mut self, position: u64, sessions_max: usize) -> Answer {
        // Every replica derives the same unique id from the position, above the founding sessions.
        let id = SessionId(self.sessions_founding + position);
        self.put_session(id, None, position);
        while self.sessions.len() > sessions_max.max(1) {
            let oldest = self.sessions.iter().map(|(id, s)| (s.used, *id)).min();
            let Some((_, oldest)) = oldest else { break };
            self.remove_session(oldest);
        }
        Answer::Session(id)
    }

    /// Executes a command that was decided at `position`: only once per ticket, if it has one.
    pub fn execute(
        &mut self,
        ticket: Option<Ticket>,
        operation: &Operation,
        position: u64,
    ) -> Answer {
        let Some(ticket) = ticket else {
            return self.perform(operation);
        };
        let Some(session) = self.sessions.get(&ticket.session) else {
            return Answer::NoSession;
        };
        // A retry gets the stored response, and an older command is not executed again.
        match &session.latest {
            Some((serial, answer)) if *serial == ticket.serial => return answer.clone(),
            Some((serial, _)) if *serial > ticket.serial => return Answer::Superseded,
            _ => {}
        }
        let answer = self.perform(operation);
        let latest = Some((ticket.serial, answer.clone()));
        self.put_session(ticket.session, latest, position);
        answer
    }

    /// Executes a command, even if its ticket was used before.
    pub fn perform(&mut self, operation: &Operation) -> Answer {
        match *operation {
            Operation::Read { key } => Answer::Value(self.read(key)),
            Operation::Write { key, value } => {
                self.put(key, value);
                Answer::Done
            }
            Operation::Cas { key, from, to } => {
                let holds = self.read(key);
                if holds == from {
                    self.put(key, to);
                    Answer::Done
                } else if holds.is_none() {
                    Answer::Missing
                } else {
                    Answer::Mismatch
                }
            }
        }
    }

    fn put(&mut self, key: Key, value: Value) {
        if let Some(old) = Arc::make_mut(&mut self.values).insert(key, value) {
            self.digest = self.digest.wrapping_sub(digest_of_value(key, old));
        }
        self.digest = self.digest.wrapping_add(digest_of_value(key, value));
    }

    fn put_session(&mut self, id: SessionId, latest: Option<(Serial, Answer)>, used: u64) {
        let session = Session { latest, used };
        self.digest = self.digest.wrapping_add(digest_of_session(id, &session));
        if let Some(old) = Arc::make_mut(&mut self.sessions).insert(id, session) {
            self.digest = self.digest.wrapping_sub(digest_of_session(id, &old));
        }
    }

    fn remove_session(&mut self, id: SessionId) {
        if let Some(old) = Arc::make_mut(&mut self.sessions).remove(&id) {
            self.digest = self.digest.wrapping_sub(digest_of_session(id, &old));
        }
    }
}

/// The first word, 1 here and 2 for a session, keeps the two kinds of digest apart.
fn digest_of_value(key: Key, value: Value) -> u64 {
    hash_words(&[1, key, value as u64])
}

fn digest_of_session(id: SessionId, session: &Session) -> u64 {
    // 0 stands for a session without a command, so add 1 to a serial. Clients choose their serials,
    // and the largest one is legal, so the addition must wrap.
    let latest = session.latest.as_ref();
    let serial = latest.map_or(0, |(serial, _)| serial.wrapping_add(1));
    hash_words(&[2, id.0, session.used, serial])
}

/// FNV-1a over words, with a final avalanche so that sums of digests do not cancel. Replicas
/// compare it, so it must be the same on all platforms and in all builds.
fn hash_words(words: &[u64]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in words.iter().flat_map(|word| word.to_le_bytes()) {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    }
    hash ^= hash >> 33;
    hash = hash.wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash ^ (hash >> 33)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITE: Operation = Operation::Write { key: 1, value: 7 };

    fn ticket(session: u64, serial: Serial) -> Option<Ticket> {
        Some(Ticket {
            session: SessionId(session),
            serial,
        })
    }

    #[test]
    fn a_repeated_command_takes_effect_once_and_answers_the_same() {
        let mut store = Store::new(1);
        let cas = Operation::Cas {
            key: 1,
            from: None,
            to: 7,
        };
        assert_eq!(store.execute(ticket(1, 1), &cas, 1), Answer::Done);
        assert_eq!(store.execute(ticket(1, 1), &cas, 2), Answer::Done);
        assert_eq!(store.execute(ticket(1, 2), &cas, 3), Answer::Mismatch);
        assert_eq!(store.execute(ticket(1, 1), &cas, 4), Answer::Superseded);
    }

    #[test]
    fn the_largest_serial_is_executed_and_survives_a_snapshot() {
        let mut store = Store::new(1);
        let last = ticket(1, Serial::MAX);
        assert_eq!(store.execute(last, &WRITE, 1), Answer::Done);
        assert_eq!(store.execute(ticket(1, 0), &WRITE, 2), Answer::Superseded);
        assert_eq!(Store::from_parts(1, &store.parts()), store);
    }

    #[test]
    fn a_command_without_a_ticket_takes_effect_each_time() {
        let mut store = Store::new(0);
        let cas = Operation::Cas {
            key: 1,
            from: None,
            to: 7,
        };
        assert_eq!(store.execute(None, &cas, 1), Answer::Done);
        assert_eq!(store.execute(None, &cas, 2), Answer::Mismatch);
    }

    #[test]
    fn a_cas_of_a_missing_key_reports_it_as_missing() {
        let mut store = Store::new(0);
        let cas = Operation::Cas {
            key: 1,
            from: Some(3),
            to: 7,
        };
        assert_eq!(store.execute(None, &cas, 1), Answer::Missing);
    }

    #[test]
    fn the_least_recently_used_session_is_evicted() {
        let mut store = Store::new(0);
        assert_eq!(store.register(1, 2), Answer::Session(SessionId(1)));
        assert_eq!(store.register(2, 2), Answer::Session(SessionId(2)));
        assert_eq!(store.execute(ticket(1, 1), &WRITE, 3), Answer::Done);
        assert_eq!(store.register(4, 2), Answer::Session(SessionId(4)));
        assert_eq!(store.execute(ticket(2, 1), &WRITE, 5), Answer::NoSession);
        assert_eq!(store.execute(ticket(1, 1), &WRITE, 6), Answer::Done);
    }

    #[test]
    fn a_store_is_the_sum_of_its_parts() {
        let mut store = Store::new(1);
        store.register(1, 8);
        store.execute(ticket(1, 1), &WRITE, 2);
        store.execute(None, &Operation::Write { key: 2, value: 3 }, 3);
        let parts = store.parts();
        assert_eq!(parts.len(), 4);
        assert_eq!(Store::from_parts(1, &parts), store);
        let forgetful: Vec<Part> = parts.into_iter().map(Part::forgetting_answers).collect();
        let mut other = Store::from_parts(1, &forgetful);
        assert_eq!(other.read(1), Some(7));
        assert_eq!(other.execute(ticket(1, 1), &WRITE, 4), Answer::Done);
        assert_ne!(other.digest(), store.digest());
    }

    #[test]
    fn equal_contents_have_equal_digests_whatever_the_way_there() {
        let mut one = Store::new(0);
        one.execute(None, &Operation::Write { key: 1, value: 1 }, 1);
        one.execute(None, &Operation::Write { key: 2, value: 2 }, 2);
        let mut other = Store::new(0);
        other.execute(None, &Operation::Write { key: 2, value: 2 }, 1);
        other.execute(None, &Operation::Write { key: 1, value: 5 }, 2);
        assert_ne!(one.digest(), other.digest());
        other.execute(None, &Operation::Write { key: 1, value: 1 }, 3);
        assert_eq!(one.digest(), other.digest());
    }
}
