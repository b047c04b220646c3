//! Snapshots of a large store, without a pause.
//!
//! A small store is copied and written in one step. With a million keys, that would stop every node
//! for longer than an election timeout, again and again. Three things prevent that:
//!
//! - A snapshot is due only when the entries since the previous one outweigh it (Ongaro's
//!   dissertation, §5.1.2). So its cost for each entry does not depend on the size of the store.
//! - A [`Compactor`] copies a few keys in each step, while commands continue (§5.1.1).
//! - The journal gets only a [`recipe`]: the previous snapshot and the log already say what the new
//!   snapshot contains. The code that folds the records computes it with [`resolve`]. A server does
//!   that on the thread that writes its checkpoints, and when it starts.

mod server_limits;

use std::collections::BTreeMap;

pub use self::server_limits::is_large;
use crate::later_bugs::HashedIfSet;
use crate::limits::Limits;
use crate::object::{Call, Key, Operation, Part, Store, Value};
use crate::snapshot::Snapshot;
use crate::weight::{ENTRY_WEIGHT, MESSAGE_WEIGHT_MAX, PART_WEIGHT};

/// The number of keys that one step copies, which takes less than a millisecond.
const KEYS_PER_STEP: usize = 16_384;

/// The most that a log keeps for a node that is catching up, as a multiple of the snapshot's
/// weight. Beyond that, the node is slower than the writes, or gone.
pub const KEPT_PER_SNAPSHOT: u64 = 4;

/// The tag at the beginning of a recipe's only part.
const RECIPE: &[u8] = b"\0tribunal: apply the log\0";

/// Returns whether a snapshot of the store takes more than one message. A *weight* is an
/// approximate size in bytes. Models pass lowered `limits`, so that even a tiny store counts as
/// large.
pub fn is_large_within(store: &Store, limits: Limits) -> bool {
    store.part_count() as u64 * PART_WEIGHT > limits.weight(MESSAGE_WEIGHT_MAX)
}

/// The number of entries that weigh as much as a snapshot of a store.
pub fn weight_in_entries<H>(snapshot: &Snapshot<H>) -> u64 {
    snapshot.parts.len() as u64 * PART_WEIGHT / ENTRY_WEIGHT
}

/// Takes snapshots of a store that keeps changing, a few keys at a time. `H` is the snapshot's
/// *head*: the protocol's data that identifies it, such as its last position in the log.
///
/// `self.0.0` is the snapshot that is being taken, if there is one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Compactor<H: Eq>(HashedIfSet<Option<Box<Draft<H>>>>);

/// A snapshot that is being taken.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Draft<H> {
    /// The snapshot so far, with the keys before `next`.
    snapshot: Snapshot<H>,
    next: Key,
    /// The values that keys from `next` on had when the snapshot began, for the keys that were
    /// written since. `None` means that the key had no value.
    earlier: BTreeMap<Key, Option<Value>>,
    /// The sessions when the snapshot began.
    sessions: Vec<Part>,
}

impl<H: Eq> Compactor<H> {
    /// Returns whether a snapshot was begun, and is not complete yet.
    pub fn is_busy(&self) -> bool {
        self.0.0.is_some()
    }

    /// Begins a snapshot of the store as it is now.
    pub fn begin(&mut self, head: H, store: &Store) {
        let parts = Vec::with_capacity(store.part_count());
        self.0.0 = Some(Box::new(Draft {
            snapshot: Snapshot { head, parts },
            next: 0,
            earlier: BTreeMap::new(),
            sessions: store.session_parts().collect(),
        }));
    }

    /// Saves the old value of a key that `call` may overwrite before it is copied. Must be called
    /// before the store executes a command.
    pub fn before_call(&mut self, store: &Store, call: &Call) {
        if let Some(draft) = &mut self.0.0
            && let Call::Execute { operation, .. } = call
            && let Operation::Write { key, .. } | Operation::Cas { key, .. } = *operation
            && key >= draft.next
        {
            draft.earlier.entry(key).or_insert_with(|| store.read(key));
        }
    }

    /// Copies some more keys, and returns the snapshot once it is complete.
    pub fn advance_within(&mut self, store: &Store, limits: Limits) -> Option<Snapshot<H>> {
        let draft = self.0.0.as_mut()?;

        // No key is ever deleted, so the store still has all that the snapshot needs.
        let mut values = store.values_from(draft.next);
        for (key, value) in values.by_ref().take(limits.count(KEYS_PER_STEP)) {
            // Prefer the saved value, and skip keys that did not exist when the snapshot began.
            if let Some(value) = draft.earlier.remove(&key).unwrap_or(Some(value)) {
                draft.snapshot.parts.push(Part::Value(key, value));
            }
        }
        if let Some((next, _)) = values.next() {
            draft.next = next;
            return None;
        }

        let mut draft = self.0.0.take()?;
        draft.snapshot.parts.append(&mut draft.sessions);
        Some(draft.snapshot)
    }

    /// Abandons the snapshot, because a newer one has replaced it.
    pub fn cancel(&mut self) {
        self.0.0 = None;
    }
}

/// Returns a recipe: the placeholder that a record contains instead of a snapshot of the store
/// after `head`. The log must have all entries since the previous snapshot.
///
/// The other arguments are those of the store: the number of client sessions that exist from the
/// start, and the maximum number of sessions.
pub fn recipe<H>(head: H, sessions_founding: u64, sessions_max: usize) -> Snapshot<H> {
    let limits = [sessions_founding, sessions_max as u64].map(u64::to_le_bytes);
    let parts = vec![Part::Other([RECIPE, limits.as_flattened()].concat())];
    Snapshot { head, parts }
}

/// Returns whether a recorded snapshot is a [`recipe`].
pub fn is_recipe<H>(recorded: &Snapshot<H>) -> bool {
    limits_in(&recorded.parts).is_some()
}

/// Returns the snapshot that a record stands for: the recorded one, unless that is a [`recipe`]. A
/// recipe is resolved by applying `calls` to `previous`. They are the commands between the two
/// snapshots, with their positions.
pub fn resolve<'a, H: Clone + Default + PartialEq>(
    recorded: &Snapshot<H>,
    previous: &Snapshot<H>,
    calls: impl Iterator<Item = (u64, &'a Call)>,
) -> Snapshot<H> {
    let Some((sessions_founding, sessions_max)) = limits_in(&recorded.parts) else {
        return recorded.clone();
    };

    // A default head means that there is no previous snapshot.
    let mut store = if previous.head == H::default() {
        Store::new(sessions_founding)
    } else {
        Store::from_parts(sessions_founding, &previous.parts)
    };
    for (position, call) in calls {
        store.call(call, position, sessions_max);
    }
    // `false` keeps the last responses of the sessions, which only a seeded bug omits.
    Snapshot::of(recorded.head.clone(), &store, false)
}

/// The limits of sessions, if these parts are those of a recipe.
fn limits_in(parts: &[Part]) -> Option<(u64, usize)> {
    let [Part::Other(bytes)] = parts else {
        return None;
    };
    let (&[founding, most], []) = bytes.strip_prefix(RECIPE)?.as_chunks() else {
        return None;
    };
    let most = usize::try_from(u64::from_le_bytes(most)).unwrap_or(usize::MAX);
    Some((u64::from_le_bytes(founding), most))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::{SessionId, Ticket};

    fn write(key: Key, value: Value) -> Call {
        let ticket = Ticket {
            session: SessionId(1),
            serial: value as u64,
        };
        Call::Execute {
            ticket: Some(ticket),
            operation: Operation::Write { key, value },
        }
    }

    #[test]
    fn a_snapshot_shows_the_store_at_its_beginning_whatever_is_written_meanwhile() {
        let keys = 3 * KEYS_PER_STEP as u64;
        let even = (0..keys).map(|half| Part::Value(2 * half, 0));
        let mut parts = Store::new(1).parts();
        parts.extend(even.chain([Part::Value(Key::MAX, 0)]));
        let mut store = Store::from_parts(1, &parts);
        let expected = Snapshot::of(7, &store, false);

        let mut compactor = Compactor::default();
        compactor.begin(7, &store);
        let (mut steps, mut serial) = (0, 0);
        let snapshot = loop {
            // Write old keys and new ones, both inside and after the range that is already copied.
            for key in (0..2 * keys).step_by(1001).chain([Key::MAX]) {
                serial += 1;
                compactor.before_call(&store, &write(key, serial));
                store.call(&write(key, serial), 8, 10);
            }
            steps += 1;
            if let Some(snapshot) = compactor.advance_within(&store, Limits::default()) {
                break snapshot;
            }
        };

        assert_eq!(steps, 4);
        assert!(snapshot == expected);
        assert!(!compactor.is_busy());
    }

    #[test]
    fn a_recipe_gives_the_snapshot_that_the_store_had() {
        let calls = [write(1, 1), Call::Register, write(2, 2), Call::Register];
        let mut store = Store::new(1);
        let mut previous = Snapshot::default();
        for (position, call) in (1..).zip(&calls) {
            store.call(call, position, 2);
            let since = [(position, call)].into_iter();
            previous = resolve(&recipe(position, 1, 2), &previous, since);
            assert_eq!(previous, Snapshot::of(position, &store, false));
        }
    }

    #[test]
    fn a_snapshot_that_is_not_a_recipe_resolves_to_itself() {
        let parts = vec![Part::Other(RECIPE.to_vec())];
        let recorded = Snapshot { head: 3, parts };
        let since = [(1, &Call::Register)].into_iter();
        assert_eq!(resolve(&recorded, &Snapshot::default(), since), recorded);
    }
}
