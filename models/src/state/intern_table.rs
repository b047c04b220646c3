//! Three hash tables that the threads of a search share. Each is split into shards with a lock
//! each.
//!
//! - `InternTable` stores the components of states, such as nodes and messages. Millions of states
//!   have the same few components, so a state holds only handles (`Shared`).
//! - `MemoTable` caches computed results. It is read millions of times a second, but written only
//!   thousands of times in total. So each thread has its own *front* cache, which needs no lock.
//! - `ShardedMap` holds results by the hash of a state, such as whether the state can recover.

use std::cell::RefCell;
use std::fmt::Debug;
use std::hash::{BuildHasher, Hash};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use hashbrown::HashTable;
use parking_lot::Mutex;
use rustc_hash::{FxBuildHasher, FxHashMap};
use thread_local::ThreadLocal;

use crate::checking::panics::try_format;
use crate::state::shared::{Shared, SharedEntry, content_hash};
use crate::state::size::content_size;

/// The overhead that `InternTable::bytes` counts for each value, on top of its content.
const ENTRY_BYTES: u64 = 64;

/// The number of shards: enough that two threads rarely need the same one.
const SHARDS: usize = 64;

/// The size at which a front cache is emptied. Its entries remain in the shards.
const FRONT_MAX: usize = 1 << 20;

/// Stores each distinct value once. Each value gets a hash that no other value has, and a serial
/// number, which identifies it in fewer bytes.
pub(crate) struct InternTable<T: 'static> {
    /// A number that varies all hashes.
    salt: u64,
    shards: Vec<Mutex<InternShard<T>>>,
    next_number: AtomicU32,
    bytes: AtomicU64,
    has_partial_hash: AtomicBool,
}

type InternShard<T> = HashTable<&'static SharedEntry<T>>;

impl<T: Hash + Eq + Clone + Debug> InternTable<T> {
    pub(crate) fn new(salt: u64) -> Self {
        InternTable {
            salt,
            shards: new_shards(),
            next_number: AtomicU32::new(0),
            bytes: AtomicU64::new(0),
            has_partial_hash: AtomicBool::new(false),
        }
    }

    pub(crate) fn intern(&self, value: T) -> Shared<T> {
        let hash = content_hash(self.salt, &value);
        let mut value = match self.intern_at(hash, value) {
            Ok(shared) => return shared,
            Err(value) => value,
        };

        // Another value has this hash: `Hash` may leave out a field that `Eq` compares. States are
        // distinguished only by the hashes of their parts, so this value needs another hash. Its
        // `Debug` text usually has the missing field.
        self.has_partial_hash.store(true, Ordering::Relaxed);
        let mut hash = content_hash(hash, &try_format(|| format!("{value:?}")));
        // Rehash until the hash is free or belongs to an equal value.
        loop {
            match self.intern_at(hash, value) {
                Ok(shared) => return shared,
                Err(same) => (value, hash) = (same, content_hash(hash, &())),
            }
        }
    }

    /// Interns a value under this hash. Gives the value back if another value has the hash.
    fn intern_at(&self, hash: u64, value: T) -> Result<Shared<T>, T> {
        let mut shard = self.shards[shard_of(hash)].lock();
        match shard.find(hash, |entry| entry.hash == hash) {
            Some(known) if known.value == value => return Ok(Shared::interned(known)),
            Some(_) => return Err(value),
            None => {}
        }

        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let bytes = ENTRY_BYTES + content_size(&value) as u64;
        self.bytes.fetch_add(bytes, Ordering::Relaxed);

        let entry = SharedEntry::leaked(hash, number, value);
        shard.insert_unique(hash, entry, |entry| entry.hash);
        Ok(Shared::interned(entry))
    }

    /// Returns whether two different values had the same hash, as happens if `Hash` covers only a
    /// part of a value. Their final hashes then depend on which came first. So a checkpoint, which
    /// knows states only by their hashes, could not be resumed.
    pub(crate) fn has_partial_hash(&self) -> bool {
        self.has_partial_hash.load(Ordering::Relaxed)
    }

    /// Frees all values. Dropping the table does not, because handles may outlive it.
    ///
    /// # Safety
    ///
    /// No value of this table may be read again.
    pub(crate) unsafe fn free(&mut self) {
        for entry in self
            .shards
            .iter_mut()
            .flat_map(|shard| shard.get_mut().drain())
        {
            // SAFETY: the table has each entry once, and the caller promises the rest.
            unsafe { SharedEntry::free(entry) };
        }
    }

    /// The size of the content of all values. It does not depend on the allocator.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        let shards = self.shards.iter();
        shards.map(|shard| shard.lock().len()).sum()
    }
}

/// Caches computed results by key, with a front cache for each thread.
pub(crate) struct MemoTable<K: Send, V: Send> {
    fronts: ThreadLocal<FrontCache<K, V>>,
    front_max: usize,
    /// Results shared by all threads. Empty if each thread keeps its own.
    shards: Vec<Mutex<FxHashMap<K, V>>>,
}

/// One thread's results, on its own cache lines, because even a read marks the `RefCell`.
#[repr(align(128))]
struct FrontCache<K, V>(RefCell<FxHashMap<K, V>>);

impl<K: Hash + Eq + Clone + Send, V: Clone + Send> MemoTable<K, V> {
    /// Creates an empty table. A single thread needs no shards and keeps everything in its front.
    pub(crate) fn new(threads: usize) -> Self {
        let alone = threads == 1;
        MemoTable {
            fronts: ThreadLocal::new(),
            front_max: if alone { usize::MAX } else { FRONT_MAX },
            shards: if alone { Vec::new() } else { new_shards() },
        }
    }

    /// Returns the result for a key, and computes it if it is missing. If two threads compute it at
    /// once, both get the first result.
    pub(crate) fn get(&self, key: K, compute: impl FnOnce() -> V) -> V {
        let FrontCache(front) = self.fronts.get_or(|| FrontCache(RefCell::default()));
        if let Some(known) = front.borrow().get(&key) {
            return known.clone();
        }
        let value = match self.shards.is_empty() {
            true => compute(),
            false => self.get_shared(&key, compute),
        };
        let mut front = front.borrow_mut();
        if front.len() >= self.front_max {
            front.clear();
        }
        front.insert(key, value.clone());
        value
    }

    fn get_shared(&self, key: &K, compute: impl FnOnce() -> V) -> V {
        let shard = &self.shards[shard_of(FxBuildHasher.hash_one(key))];
        if let Some(known) = shard.lock().get(key) {
            return known.clone();
        }
        // Compute without holding the lock.
        let value = compute();
        shard.lock().entry(key.clone()).or_insert(value).clone()
    }
}

/// Shared results by hash, assuming that hashes do not collide.
pub(crate) struct ShardedMap<V> {
    shards: Vec<Mutex<FxHashMap<u64, V>>>,
}

impl<V: Copy> ShardedMap<V> {
    pub(crate) fn new() -> Self {
        let shards = new_shards();
        ShardedMap { shards }
    }

    pub(crate) fn get(&self, hash: u64) -> Option<V> {
        self.shards[shard_of(hash)].lock().get(&hash).copied()
    }

    pub(crate) fn insert(&self, hash: u64, value: V) {
        self.shards[shard_of(hash)].lock().insert(hash, value);
    }

    pub(crate) fn to_vec(&self) -> Vec<(u64, V)> {
        let shards = self.shards.iter();
        shards.flat_map(|shard| shard.lock().clone()).collect()
    }

    pub(crate) fn len(&self) -> usize {
        let shards = self.shards.iter();
        shards.map(|shard| shard.lock().len()).sum()
    }
}

fn new_shards<T: Default>() -> Vec<Mutex<T>> {
    (0..SHARDS).map(|_| Mutex::default()).collect()
}

/// Selects a shard by bits that a hash table uses neither for the position nor for the tag of an
/// entry.
fn shard_of(hash: u64) -> usize {
    (hash >> 20) as usize % SHARDS
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::atomic::AtomicUsize;

    use super::*;

    #[test]
    fn equal_values_are_stored_once_whichever_thread_interns_them() {
        let table = InternTable::new(0);
        let put = || (0..1000_u64).map(|n| table.intern(vec![n / 2])).collect();
        let [one, other]: [Vec<Shared<Vec<u64>>>; 2] = std::thread::scope(|scope| {
            let threads = [scope.spawn(put), scope.spawn(put)];
            threads.map(|thread| thread.join().expect("no panic"))
        });
        assert_eq!(table.len(), 500);
        for (one, other) in one.iter().zip(&other) {
            assert!(one.same(other) && one == other && one.number() == other.number());
        }
        let numbers: BTreeSet<u32> = one.iter().map(Shared::number).collect();
        assert!(numbers.into_iter().eq(0..500));
        assert_ne!(one[0], one[2]);
        let hash = content_hash(0, &one[0]);
        assert_ne!(hash, content_hash(0, &InternTable::new(1).intern(vec![0])));
    }

    #[test]
    fn a_memoised_result_is_not_computed_again() {
        assert_eq!(computed_by_two_threads(&MemoTable::new(2)), 2);
        // 3 and 4, and 3 once more by the other thread.
        assert_eq!(computed_by_two_threads(&MemoTable::new(1)), 3);
    }

    /// Counts how often squares are computed when one thread asks for two, and another thread for
    /// one of them.
    fn computed_by_two_threads(memo: &MemoTable<u64, u64>) -> usize {
        let computed = AtomicUsize::new(0);
        let square = |n: u64| {
            memo.get(n, || {
                computed.fetch_add(1, Ordering::Relaxed);
                n * n
            })
        };
        for _ in 0..3 {
            assert_eq!((square(3), square(4)), (9, 16));
        }
        std::thread::scope(|scope| {
            scope.spawn(|| assert_eq!(square(3), 9));
        });
        computed.into_inner()
    }
}
