//! Remembers the components of states and the results of steps.
//!
//! Millions of steps consist of a few thousand different ones: the same node receives the same
//! message in many clusters. A reaction depends only on the node, its effect on the ghost only on
//! the ghost and the reaction, and its effect on the clients' history only on the history and the
//! answers. Each is computed once. Keys are the numbers of interned components and thus exact. They
//! are kept small: there are tens of thousands, stored twice, while a state takes a dozen bytes.
//!
//! A reported path is replayed without this cache.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::Hash;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};

use thread_local::ThreadLocal;
use tribunal_machine::machine::NodeId;

use crate::engine::Recent;
use crate::labels::{AnyEnvelope, AnyHistory, AnyNode};
use crate::opaque::Opaque;
use crate::shared::{Entry, Shared};
use crate::store::{Memo, Table, lock};
use crate::subject::{Cause, Left};
use crate::system::Broken;

#[derive(Debug)]
pub(crate) enum Reaction {
    Nothing,
    Something {
        node: Shared<AnyNode>,
        changed: bool,
        /// Whether durable state changed, even temporarily.
        wrote: bool,
        /// Intermediate durable states, then the outputs, in order.
        left: Box<[Left]>,
        /// Whether the outputs include an answer to a client.
        answers: bool,
    },
    Panic(String),
}

/// A node and an event, packed into one number because every step compares and hashes keys.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ReactionKey(u64);

impl ReactionKey {
    /// The parts must be interned.
    pub(crate) fn of(id: NodeId, node: &Shared<AnyNode>, cause: Cause<'_>) -> Self {
        const MESSAGE: u32 = 1 << 31;
        let told = |kind: u32, one: u8, other: u8| {
            kind << 24 | u32::from(id.0) << 16 | u32::from(one) << 8 | u32::from(other)
        };
        let event = match cause {
            Cause::Message(envelope) => {
                let number = envelope.number();
                assert!(number < MESSAGE, "fewer different messages");
                MESSAGE | number
            }
            Cause::Expire(place) => told(0, place, 0),
            Cause::Persist(count) => told(1, count, 0),
            Cause::Crash(kept) => told(2, kept, 0),
            Cause::Request(operation, attempt) => told(3, operation, attempt),
            Cause::Administer(place) => told(4, place, 0),
            Cause::Tell(peer, up) => told(5, peer.0, up.into()),
            Cause::Tick => told(6, 0, 0),
            Cause::Damage(kept) => told(7, kept, 0),
        };
        ReactionKey(u64::from(node.number()) << 32 | u64::from(event))
    }

    /// The same key with its bits in another order. In [`Recent`], it places the reactions of a node
    /// next to each other, because a state needs several of them.
    fn by_node(self) -> u64 {
        let (node, event) = (self.0 >> 32, self.0 & u64::from(u32::MAX));
        event >> 6 << 38 | node << 6 | event & 0x3f
    }
}

#[derive(Clone)]
pub(crate) struct Noted<T: 'static> {
    pub(crate) now: Shared<T>,
    pub(crate) broken: First,
}

/// The index of the first event that broke a property. Boxed, because it is rare.
pub(crate) type First = Option<Box<(usize, Shared<Broken>)>>;

pub(crate) struct Memory {
    pub(crate) nodes: Table<AnyNode>,
    pub(crate) envelopes: Table<AnyEnvelope>,
    pub(crate) histories: Table<AnyHistory>,
    pub(crate) ghosts: Table<Opaque>,
    nothing: &'static Entry<Reaction>,
    next_reaction: AtomicU32,
    reactions: Memo<ReactionKey, &'static Entry<Reaction>>,
    recent: ThreadLocal<RefCell<Recent<&'static Entry<Reaction>>>>,
    pub(crate) observed: Memo<ObservedKey, Noted<Opaque>>,
    pub(crate) heard: Memo<HeardKey, Noted<AnyHistory>>,
    pub(crate) pairs: Memo<PairKey, bool>,
    heeded: Mutex<BTreeMap<u64, (String, bool)>>,
}

/// A ghost, a reaction, and whether only one property is judged. Recovery searches share this cache
/// and ignore what is observed.
type ObservedKey = (u32, u32, bool);
/// A history, the requested operation, a reaction, whether its answers are lost, and whether only
/// one property is judged.
type HeardKey = (u32, Option<u8>, u32, bool, bool);
/// The index of a property, and two nodes with their numbers in the table.
type PairKey = (u8, NodeId, NodeId, u32, u32);

impl Memory {
    pub(crate) fn new(salt: u64, threads: usize) -> Self {
        Memory {
            nodes: Table::new(salt),
            envelopes: Table::new(salt),
            histories: Table::new(salt),
            ghosts: Table::new(salt),
            nothing: Entry::leaked(0, Reaction::Nothing),
            next_reaction: AtomicU32::new(1),
            reactions: Memo::new(threads),
            recent: ThreadLocal::new(),
            observed: Memo::new(threads),
            heard: Memo::new(threads),
            pairs: Memo::unshared(),
            heeded: Mutex::default(),
        }
    }

    pub(crate) fn heed(&self, kind: u64, reacts: bool, name: impl FnOnce() -> String) {
        let mut heeded = lock(&self.heeded);
        let known = heeded.entry(kind).or_insert_with(|| (name(), false));
        known.1 |= reacts;
    }

    pub(crate) fn heeded(&self) -> BTreeMap<u64, (String, bool)> {
        lock(&self.heeded).clone()
    }

    pub(crate) fn reaction(
        &self,
        key: ReactionKey,
        compute: impl FnOnce() -> Reaction,
    ) -> Shared<Reaction> {
        let compute = || match compute() {
            Reaction::Nothing => self.nothing,
            reaction => {
                let number = self.next_reaction.fetch_add(1, Ordering::Relaxed);
                Entry::leaked(number, reaction)
            }
        };
        let recent = self.recent.get_or(|| RefCell::new(Recent::new(1 << 16)));
        let mut recent = recent.borrow_mut();
        let reaction = recent.get(key.by_node(), || self.reactions.get(key, compute));
        Shared::interned(reaction)
    }
}
