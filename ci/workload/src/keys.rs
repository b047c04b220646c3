//! The pool of keys that a workload uses. Each *slot* of the pool holds a key, which serves a
//! number of operations and is then replaced by a new key.
//!
//! There are two kinds of slot:
//!
//! - A *busy* slot, with an even index, keeps its key for about `operations_per_key` operations.
//! - An *early* slot, with an odd index, replaces its key after only a few.
//!
//! Thanks to the early slots, there are soon *idle* keys, which have left their slots. They show
//! whether the system lost data: in a busy slot, the next write would hide the loss. Half of the
//! idle keys are read now and then, because a node may miss data only for a while. The others are
//! not read before the end of the run.
//!
//! A *sample* is a set of further keys, outside the slots. The harness writes to all keys of a
//! sample in order to reach every shard of the system.

use std::collections::VecDeque;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::LoadParams;

/// The number of operations of a key that is replaced early.
const EARLY_OPERATIONS: u64 = 8;

/// The number of keys that are replaced after [`EARLY_OPERATIONS`] operations. Later keys serve
/// longer, because reading each key takes time at the end of the run.
const EARLY_KEYS: u64 = 128;

/// The number of idle keys that are read now and then. These are the most recently replaced keys.
const IDLE_KEYS: usize = 64;

/// At most one read in this many is for an idle key.
const IDLE_READ_PERIOD: usize = 4;

/// The number of keys in a sample for each node. If keys are hashed to shards, a sample then misses
/// a given node in fewer than 2 of 100 cases. If keys are assigned in turn, it never does.
const SAMPLE_KEYS_PER_NODE: usize = 4;

/// The number of uses after which a sample is replaced, so that its lists and sets stay short.
const SAMPLE_USES: u64 = 20;

pub struct KeyPool {
    /// The key just before the first key. Only probes use it.
    probe_key: i64,
    operations_per_key: u64,
    /// The slots.
    in_use: Vec<ActiveKey>,
    /// The next new key.
    next: i64,
    /// The number of operations so far in the slots that replace their keys early.
    early_operations: u64,
    /// The idle keys that are read now and then, the most recently replaced first.
    idle: VecDeque<i64>,
    /// The sample that was returned last, and the one whose turn is next.
    sample: Vec<i64>,
    previous_sample: Vec<i64>,
    /// The number of uses of both samples together.
    sample_uses: u64,
}

struct ActiveKey {
    key: i64,
    operations: u64,
}

impl KeyPool {
    pub fn new(params: &LoadParams) -> KeyPool {
        KeyPool::after(params.keys_from, params)
    }

    /// Creates a pool whose keys begin after `probe_key`.
    pub fn after(probe_key: i64, params: &LoadParams) -> KeyPool {
        let next = probe_key + 1 + params.keys.max(1) as i64;
        let new = |key| ActiveKey { key, operations: 0 };
        KeyPool {
            probe_key,
            operations_per_key: params.operations_per_key.max(1),
            in_use: (probe_key + 1..next).map(new).collect(),
            next,
            early_operations: 0,
            idle: VecDeque::new(),
            sample: Vec::new(),
            previous_sample: Vec::new(),
            sample_uses: 0,
        }
    }

    /// Chooses a random key for one more operation.
    pub fn draw(&mut self, stream: &mut ChaCha8Rng) -> i64 {
        self.take(stream.random_range(0..self.in_use.len()))
    }

    /// Chooses a random key to read. Now and then, it is an idle key.
    pub fn draw_to_read(&mut self, stream: &mut ChaCha8Rng) -> i64 {
        let idle = self.draw_idle(stream);
        idle.unwrap_or_else(|| self.draw(stream))
    }

    /// Returns an idle key to read, now and then, and otherwise `None`.
    pub fn draw_idle(&self, stream: &mut ChaCha8Rng) -> Option<i64> {
        // Most of the range lies beyond the idle keys, and gives `None`.
        let index = stream.random_range(0..IDLE_READ_PERIOD * IDLE_KEYS);
        self.idle.get(index).copied()
    }

    /// Returns the key in this slot for one more operation.
    pub fn take(&mut self, slot: usize) -> i64 {
        if self.is_used_up(slot) {
            self.replace(slot);
        }
        self.early_operations += u64::from(self.is_early(slot));
        self.in_use[slot].operations += 1;
        self.in_use[slot].key
    }

    /// Counts one more operation of a key. Returns false if the key is no longer in use.
    pub fn reuse(&mut self, key: i64) -> bool {
        let found = self.in_use.iter().position(|it| it.key == key);
        let slot = found.filter(|&slot| !self.is_used_up(slot));
        slot.map(|slot| self.take(slot)).is_some()
    }

    /// Replaces a key at once, if it is in use.
    pub fn retire(&mut self, key: i64) {
        if let Some(slot) = self.in_use.iter().position(|it| it.key == key) {
            self.replace(slot);
        }
    }

    /// Like [`KeyPool::retire`], but the key is not read as an idle key either.
    pub fn abandon(&mut self, key: i64) {
        self.retire(key);
        self.idle.retain(|idle| *idle != key);
    }

    /// Returns a new key that the pool never chooses.
    pub fn allocate(&mut self) -> i64 {
        self.next += 1;
        self.next - 1
    }

    /// Returns keys that the pool never chooses, and enough of them to cover this number of nodes.
    /// The harness writes to them to see whether the system serves, as after a failover. Two
    /// samples take turns. Otherwise, the writes after a second failover would overwrite everything
    /// that the first may have lost.
    pub fn sample(&mut self, nodes: usize) -> Vec<i64> {
        std::mem::swap(&mut self.sample, &mut self.previous_sample);
        // Each sample has had half of the uses. The condition holds in two calls in a row, so both
        // samples are replaced.
        if (self.sample_uses / 2).is_multiple_of(SAMPLE_USES) {
            self.sample = (0..SAMPLE_KEYS_PER_NODE * nodes)
                .map(|_| self.allocate())
                .collect();
        }
        self.sample_uses += 1;
        self.sample.clone()
    }

    /// Returns whether a slot replaces its keys after only a few operations.
    fn is_early(&self, slot: usize) -> bool {
        slot % 2 == 1
    }

    /// Returns whether the key in a slot has had all its operations. The limits of the busy slots
    /// differ a little. Otherwise all would be replaced at once, and a fault would affect only new
    /// keys.
    fn is_used_up(&self, slot: usize) -> bool {
        let (key, most) = (&self.in_use[slot], self.operations_per_key);
        let most = match self.is_early(slot) {
            // The limit is `EARLY_OPERATIONS` for about the first `EARLY_KEYS` keys. It then grows
            // with the operations so far, so that the number of keys grows only slowly.
            true => most.min(EARLY_OPERATIONS.max(self.early_operations / EARLY_KEYS)),
            // Lower the limit by 0, 4, 8, 12 or 16 per cent, depending on the key.
            false => most - most / 25 * (key.key as u64 % 5),
        };
        key.operations >= most
    }

    fn replace(&mut self, slot: usize) {
        let key = self.in_use[slot].key;
        // Half of the replaced keys are read now and then: 0, 1, 4, 5 and so on. The rest wait for
        // the final reads. Each half needs both odd and even keys, because the workload `register`
        // chooses their values differently.
        if key / 2 % 2 == 0 {
            self.idle.push_front(key);
            self.idle.truncate(IDLE_KEYS);
        }
        let key = self.allocate();
        self.in_use[slot] = ActiveKey { key, operations: 0 };
    }

    pub fn in_use(&self) -> impl Iterator<Item = i64> {
        self.in_use.iter().map(|it| it.key)
    }

    /// Returns every key that may have had an operation: all keys so far, except those that are
    /// still unused in their slots.
    pub fn used(&self) -> impl Iterator<Item = i64> {
        let is_new = |key: &i64| {
            let mut in_use = self.in_use.iter();
            in_use.any(|it| it.key == *key && it.operations == 0)
        };
        (self.probe_key + 1..self.next).filter(move |key| !is_new(key))
    }

    /// Returns a key for probes, which no operation of the workload uses.
    pub fn probe_key(&self) -> i64 {
        self.probe_key
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::tests::test_params;

    #[test]
    fn no_sample_has_a_key_of_the_one_before() {
        let mut keys = KeyPool::new(&test_params(3));
        let samples = Vec::from_iter((0..50).map(|_| keys.sample(3)));
        for pair in samples.windows(2) {
            assert!(!pair[1].is_empty() && pair[1].iter().all(|key| !pair[0].contains(key)));
        }
    }

    #[test]
    fn some_keys_are_left_early_and_half_of_them_not_read_before_the_end() {
        let mut keys = KeyPool::new(&test_params(3));
        let mut stream = test_params(3).stream(1);
        let mut asked: BTreeMap<i64, u64> = BTreeMap::new();
        let mut visited = BTreeMap::new();
        for at in 0..20_000 {
            *asked.entry(keys.draw(&mut stream)).or_default() += 1;
            if let Some(key) = keys.draw_idle(&mut stream) {
                assert!(!keys.reuse(key), "{key} is in use");
                visited.insert(key, at);
            }
        }
        assert!(keys.used().eq(asked.keys().copied()));
        let few = asked.values().filter(|count| **count < 20).count();
        assert!(
            (EARLY_KEYS as usize..3 * EARLY_KEYS as usize).contains(&few),
            "{few}"
        );
        assert!((asked.len() / 3..asked.len() * 2 / 3).contains(&visited.len()));
        let (&last, _) = asked.last_key_value().expect("keys");
        keys.retire(last);
        assert!(!keys.reuse(last) && keys.used().any(|key| key == last));
    }
}
