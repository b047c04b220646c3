//! Transactions as a history records them, and the common parts of workloads with transactions.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_checker::transactions::TXN;
use tribunal_histories::Value;
use tribunal_runtime::adapter::Invocation;

use super::{LoadParams, op};

pub fn txn(micros: Vec<Value>) -> Invocation {
    op(TXN, Value::Null, Value::List(micros))
}

/// Builds the micro-operation `["r", key, null]`.
pub fn read(key: i64) -> Value {
    micro("r", key, Value::Null)
}

/// Builds a *micro-operation*, which is one step of a transaction, such as
/// `["append", key, value]`.
pub fn micro(f: &str, key: i64, value: Value) -> Value {
    Value::List(vec![f.into(), Value::Int(key), value])
}

/// The first key that a workload may use. One key for each node comes before it, for the probe. If
/// a store spreads its keys over the nodes by their remainder, reading those keys shows whether
/// every node serves.
pub fn first_key(params: &LoadParams) -> i64 {
    params.keys_from + i64::from(params.nodes.max(1))
}

/// A transaction that reads one key for each node. The workload never touches these keys.
pub fn probe(params: &LoadParams) -> Invocation {
    txn((params.keys_from..first_key(params)).map(read).collect())
}

/// The distribution from which a transaction chooses its keys, or groups of keys.
pub enum Distribution {
    /// A uniform distribution over this number of keys.
    Even(usize),
    /// Zipf's law: the second key comes half as often as the first, the third a third as often, and
    /// so on. The list holds the cumulative weights.
    Zipf(Vec<u64>),
}

/// The weight of the first key under Zipf's law. It is large, so that integer division stays
/// accurate.
const FIRST_SHARE: u64 = 1 << 32;

impl Distribution {
    pub fn over(count: usize, is_zipf: bool) -> Distribution {
        let count = count.max(1);
        if !is_zipf {
            return Distribution::Even(count);
        }
        let add = |sum: &mut u64, place| {
            *sum += FIRST_SHARE / place;
            Some(*sum)
        };
        Distribution::Zipf((1..=count as u64).scan(0, add).collect())
    }

    pub fn draw(&self, stream: &mut ChaCha8Rng) -> usize {
        match self {
            Distribution::Even(count) => stream.random_range(0..*count),
            Distribution::Zipf(ends) => {
                let end = ends.last().copied().unwrap_or(FIRST_SHARE);
                let drawn = stream.random_range(0..end);
                ends.partition_point(|end| *end <= drawn)
            }
        }
    }
}

/// Groups of keys that transactions use together. A few groups are in use at a time.
pub struct KeyGroups {
    /// The number of keys in a group. They are consecutive, and so belong to different nodes.
    pub size: i64,
    first_key: i64,
    next_key: i64,
    spread: Distribution,
    /// The first key of each group in use, and the number of its uses.
    used: Vec<(i64, u64)>,
}

impl KeyGroups {
    /// Creates as many groups as fit into `params.keys`, and at least one.
    pub fn new(params: &LoadParams) -> KeyGroups {
        let size = params.txns.keys.max(1);
        let count = (params.keys / usize::from(size)).max(1);
        let (size, first_key) = (i64::from(size), first_key(params));
        let firsts = (0..count as i64).map(|place| first_key + place * size);
        KeyGroups {
            size,
            first_key,
            next_key: first_key + count as i64 * size,
            spread: Distribution::over(count, params.txns.zipf),
            used: firsts.map(|first| (first, 0)).collect(),
        }
    }

    pub fn draw(&self, stream: &mut ChaCha8Rng) -> usize {
        self.spread.draw(stream)
    }

    pub fn at(&self, place: usize) -> i64 {
        self.used[place].0
    }

    /// Counts one more use of the group at `place`. A group that has had `most` uses is first
    /// replaced by a new group. Returns the group's first key, and the number of its earlier uses.
    pub fn take(&mut self, place: usize, most: u64) -> (i64, u64) {
        if self.used[place].1 >= most {
            self.used[place] = (self.next_key, 0);
            self.next_key += self.size;
        }
        let before = self.used[place];
        self.used[place].1 += 1;
        before
    }

    /// Returns reads of all keys of the group that begins with `first`.
    pub fn reads(&self, first: i64) -> Vec<Value> {
        (first..first + self.size).map(read).collect()
    }

    /// Returns a transaction that reads each group that has ever been in use.
    pub fn final_reads(&self) -> Vec<Invocation> {
        let firsts = (self.first_key..self.next_key).step_by(self.size as usize);
        firsts.map(|first| txn(self.reads(first))).collect()
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn choices_follow_a_zipf_or_a_uniform_distribution() {
        let drawn = |spread: Distribution| {
            let mut stream = ChaCha8Rng::seed_from_u64(1);
            let mut counts = [0_u32; 4];
            (0..25_000).for_each(|_| counts[spread.draw(&mut stream)] += 1);
            counts.map(|count| (count + 500) / 1000)
        };
        assert_eq!(drawn(Distribution::over(4, true)), [12, 6, 4, 3]);
        assert_eq!(drawn(Distribution::over(4, false)), [6, 6, 6, 6]);
    }
}
