//! `StepCache`: the cache that all threads of a search share, so that each distinct value is stored
//! once and each distinct step is computed once.
//!
//! Millions of states consist of a few thousand different nodes, messages and histories. These
//! values are *interned*: each is stored once, and gets a number. Their types begin with `Any`,
//! because they hide the types of the system.
//!
//! Steps repeat too: the same node receives the same message in many states. A step has three
//! parts, and each is cached by the numbers of the values that it depends on:
//!
//! | result | depends only on |
//! |---|---|
//! | the *reaction*: the node's new state and its outputs | the node and its input |
//! | the next *ghost*, the system's own record of past events | the ghost and the reaction |
//! | the clients' next history | the history, the request and the reaction |
//!
//! Equal numbers mean equal values, so these tables never return a wrong result. Their keys are
//! kept small to save memory: each may be stored in a shared table, and again in a thread's cache
//! in front of it.
//!
//! A [`FactCache`] is a faster cache for recent results that are true or false. It identifies them
//! by a hash of such numbers, and so relies on hashes not colliding, as the search itself does.
//!
//! A counterexample is replayed without this cache before it is reported.
//!
//! # Freeing the interned values
//!
//! States point to interned values without counting references, and the system's code could keep a
//! state beyond the search. So the values are leaked, unless the check has ruled out that a state
//! outlives the cache. It then calls `free_values_on_drop`, and `drop` frees them:
//!
//! - With one thread, each state holds an `Arc` of the cache (`is_kept_by_states`). The values are
//!   freed once the search and the last state are gone.
//! - Several threads would contend for that reference count, so their states hold no `Arc`. The
//!   values are freed only if the caller has promised that the system keeps no state
//!   (`SearchExtras::free_states`).

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::Hash;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use thread_local::ThreadLocal;
use tribunal_machine::NodeId;

use crate::definition::system::Violation;
use crate::engine::DirectCache;
use crate::erased::dyn_system::{AnyInput, AnyOutput};
use crate::erased::opaque::AnyValue;
use crate::state::fact_cache::FactCache;
use crate::state::intern_table::{InternTable, MemoTable};
use crate::state::labels::{AnyEnvelope, AnyHistory, AnyNode};
use crate::state::shared::{Shared, SharedEntry};

/// A node's reaction to one input.
#[derive(Debug)]
pub(crate) enum AnyReaction {
    /// The node is unchanged, and has no outputs.
    NoOp,
    Effect {
        /// The node after the step.
        node: Shared<AnyNode>,
        /// True if that differs from the node before.
        changed: bool,
        /// True if durable state changed, even temporarily.
        wrote: bool,
        /// Everything that the step makes visible, in order. Messages and responses leave the node.
        /// Two other kinds of entries are only for checking: violated rules, and states of the
        /// disk. If several disk writes completed in this step, the list begins with the states
        /// that the disk passed through, because the ghost must see each of them.
        outputs: Box<[AnyOutput]>,
        /// True if the outputs include a response to a client.
        answers: bool,
        /// True if the outputs include the violation of a *rule*, a property of a single step.
        breaks_rule: bool,
    },
    /// The system's code panicked, with this message.
    Panic(String),
}

/// A node's state and an input, packed into one number because every step compares and hashes keys.
/// The upper 32 bits are the number of the state, and the lower 32 encode the input.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ReactionKey(u64);

impl ReactionKey {
    /// Packs a node and its input. The node, and a message if any, must be interned.
    pub(crate) fn of(id: NodeId, node: &Shared<AnyNode>, input: AnyInput<'_>) -> Self {
        // A message is encoded as its number with the top bit set. Any other input has four bytes:
        // its kind, the node's id, and up to two arguments.
        const MESSAGE: u32 = 1 << 31;
        let pack = |kind: u32, one: u8, other: u8| {
            kind << 24 | u32::from(id.0) << 16 | u32::from(one) << 8 | u32::from(other)
        };
        let input_bits = match input {
            AnyInput::Message(envelope) => {
                let number = envelope.number();
                assert!(number < MESSAGE, "fewer different messages");
                MESSAGE | number
            }
            AnyInput::Expire(index) => pack(0, index, 0),
            AnyInput::Persist(count) => pack(1, count, 0),
            AnyInput::Crash(kept) => pack(2, kept, 0),
            AnyInput::Request(operation, attempt) => pack(3, operation, attempt),
            AnyInput::Administer(index) => pack(4, index, 0),
            AnyInput::Link(peer, up) => pack(5, peer.0, up.into()),
            AnyInput::Tick => pack(6, 0, 0),
            AnyInput::Damage(kept) => pack(7, kept, 0),
            AnyInput::Choose(case) => pack(8, case, 0),
            AnyInput::LoseFolder => pack(9, 0, 0),
            AnyInput::Repeat { .. } => unreachable!("only simulations repeat operations"),
        };
        ReactionKey(u64::from(node.number()) << 32 | u64::from(input_bits))
    }

    /// Returns the key with its bits in another order, for a [`DirectCache`], which takes the slot
    /// from the lowest bits. To expand a state, the search looks up the reactions of one node to
    /// many inputs. This order puts them into 64 neighbouring slots, close together in memory.
    fn by_node(self) -> u64 {
        let (node, input_bits) = (self.0 >> 32, self.0 & u64::from(u32::MAX));
        // From the highest bit: the upper 26 bits of the input, the 32 bits of the node, and the
        // lowest 6 bits of the input.
        input_bits >> 6 << 38 | node << 6 | input_bits & 0x3f
    }
}

/// A ghost or a history after a step, with any violation that the step caused.
#[derive(Clone)]
pub(crate) struct NextValue<T: 'static> {
    pub(crate) now: Shared<T>,
    pub(crate) broken: BoxedViolation,
}

/// The first violation in a step, if any, with its position: 0 for the change of the node itself,
/// and n for its nth output. Boxed, because it is rare.
pub(crate) type BoxedViolation = Option<Box<(usize, Shared<Violation>)>>;

/// The bytes of interned values that count as one state towards a search's limit on states.
///
/// That limit should also bound the memory, but a few states with large nodes can take a lot. So
/// the search is *charged* further states for its interned values. With its allocations and cached
/// steps, a value takes about six times its content. So a million charged states take about 200 MB.
const BYTES_PER_STATE: u64 = 32;

/// The number of such states that a search gets without charge. Most searches stay below it.
const FREE_STATES: u64 = 150_000;

/// The interned values and cached steps that all threads of a search share.
pub(crate) struct StepCache {
    pub(crate) nodes: InternTable<AnyNode>,
    pub(crate) envelopes: InternTable<AnyEnvelope>,
    pub(crate) histories: InternTable<AnyHistory>,
    pub(crate) ghosts: InternTable<AnyValue>,
    /// The interned values that were charged already or are free, as a number of states.
    states_charged: AtomicU64,
    /// The one entry that all reactions without an effect share.
    no_op: &'static SharedEntry<AnyReaction>,
    /// All reactions, by their numbers.
    all_reactions: Mutex<Vec<&'static SharedEntry<AnyReaction>>>,
    /// True if the interned values are freed with this cache, and false if they are leaked.
    frees_values: AtomicBool,
    /// True if each state holds an `Arc` of this cache, as in a search with one thread.
    pub(crate) is_kept_by_states: bool,
    reactions: MemoTable<ReactionKey, &'static SharedEntry<AnyReaction>>,
    /// Each thread's most recent reactions, in front of `reactions`.
    recent: ThreadLocal<RefCell<DirectCache<&'static SharedEntry<AnyReaction>>>>,
    /// For a node, the messages that the system declares *dead*: they can never affect it again.
    pub(crate) dead_messages: FactCache,
    /// For a ghost, the reactions that neither change it nor break a property.
    pub(crate) idle_ghosts: FactCache,
    /// The second and third rows of the table in the header. `reactions` is the first.
    pub(crate) ghost_steps: MemoTable<GhostKey, NextValue<AnyValue>>,
    pub(crate) history_steps: MemoTable<HistoryKey, NextValue<AnyHistory>>,
    /// For two nodes, the properties of pairs (`Check::Pair`) that hold for them.
    pub(crate) valid_pairs: FactCache,
    /// For each kind of message, its name and whether any node ever reacted to it.
    handled: Mutex<BTreeMap<u64, (String, bool)>>,
}

/// `(number of the ghost, number of the reaction, checks only one property)`.
///
/// The searches that decide a liveness property share this cache. They check only that property, so
/// their results lack all other violations, and the main search must not reuse them.
type GhostKey = (u32, u32, bool);
/// `(number of the history, operation that a client requests in this step, number of the reaction,
/// its responses are lost, checks only one property)`.
type HistoryKey = (u32, Option<u8>, u32, bool, bool);

impl StepCache {
    pub(crate) fn new(salt: u64, threads: usize) -> Self {
        // Reactions are not looked up by content, so their hash is 0. The no-op is reaction number 0.
        let no_op = SharedEntry::leaked(0, 0, AnyReaction::NoOp);
        StepCache {
            nodes: InternTable::new(salt),
            envelopes: InternTable::new(salt),
            histories: InternTable::new(salt),
            ghosts: InternTable::new(salt),
            states_charged: AtomicU64::new(FREE_STATES),
            no_op,
            all_reactions: Mutex::new(vec![no_op]),
            frees_values: AtomicBool::new(false),
            is_kept_by_states: threads == 1,
            reactions: MemoTable::new(threads),
            recent: ThreadLocal::new(),
            dead_messages: FactCache::default(),
            idle_ghosts: FactCache::default(),
            ghost_steps: MemoTable::new(threads),
            history_steps: MemoTable::new(threads),
            valid_pairs: FactCache::default(),
            handled: Mutex::default(),
        }
    }

    fn interned_bytes(&self) -> u64 {
        self.nodes.bytes() + self.envelopes.bytes() + self.histories.bytes() + self.ghosts.bytes()
    }

    /// Returns the number of states to charge for the values that were interned since the last
    /// call.
    pub(crate) fn take_uncharged_states(&self) -> u64 {
        let count = self.interned_bytes() / BYTES_PER_STATE;
        // Threads share the counter, so the usual case only reads it.
        if count <= self.states_charged.load(Ordering::Relaxed) {
            return 0;
        }
        count.saturating_sub(self.states_charged.fetch_max(count, Ordering::Relaxed))
    }

    /// Makes the cache free its interned values when it is dropped, instead of leaking them.
    ///
    /// # Safety
    ///
    /// No interned value may be read once this cache is dropped.
    pub(crate) unsafe fn free_values_on_drop(&self) {
        self.frees_values.store(true, Ordering::Relaxed);
    }

    /// Returns whether two unequal values had the same hash, as happens if a `Hash` leaves out a
    /// field.
    pub(crate) fn has_partial_hash(&self) -> bool {
        self.nodes.has_partial_hash()
            || self.envelopes.has_partial_hash()
            || self.histories.has_partial_hash()
            || self.ghosts.has_partial_hash()
    }

    /// Records whether a node reacted to a message of this kind, for the report of the check.
    pub(crate) fn record_kind(&self, kind: u64, reacts: bool, name: impl FnOnce() -> String) {
        let mut handled = self.handled.lock();
        let known = handled.entry(kind).or_insert_with(|| (name(), false));
        known.1 |= reacts;
    }

    pub(crate) fn handled_kinds(&self) -> BTreeMap<u64, (String, bool)> {
        self.handled.lock().clone()
    }

    /// Returns the cached reaction for a key, or computes and numbers it.
    pub(crate) fn reaction(
        &self,
        key: ReactionKey,
        compute: impl FnOnce() -> AnyReaction,
    ) -> Shared<AnyReaction> {
        let compute = || match compute() {
            AnyReaction::NoOp => self.no_op,
            reaction => {
                let mut all_reactions = self.all_reactions.lock();
                let entry = SharedEntry::leaked(0, all_reactions.len() as u32, reaction);
                all_reactions.push(entry);
                entry
            }
        };
        let new = || RefCell::new(DirectCache::new(1 << 16));
        let mut recent = self.recent.get_or(new).borrow_mut();
        let reaction = recent.get(key.by_node(), || self.reactions.get(key, compute));
        Shared::interned(reaction)
    }
}

impl Drop for StepCache {
    fn drop(&mut self) {
        if !*self.frees_values.get_mut() {
            return;
        }

        // SAFETY: see `free_values_on_drop`. Dropping a handle does not read an interned value.
        unsafe {
            for reaction in self.all_reactions.get_mut().drain(..) {
                SharedEntry::free(reaction);
            }
            self.nodes.free();
            self.envelopes.free();
            self.histories.free();
            self.ghosts.free();
        }

        // glibc keeps freed memory in an arena for each thread. Over the searches of a check, the
        // peaks of all threads would add up. So return the memory after a large search.
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        if self.interned_bytes() / BYTES_PER_STATE > FREE_STATES {
            // SAFETY: it only releases pages that are not in use.
            unsafe { libc::malloc_trim(0) };
        }
    }
}
