//! Reads, writes and compare-and-sets of many keys, each a register of its own.
//!
//! Keys alternate between two kinds of values, which expose different bugs:
//!
//! - On odd keys, every value is distinct. A read then identifies the write that it saw, and a lost
//!   or repeated write shows at once.
//! - Even keys take only a few small values. The value that a cas expects then often comes back, so
//!   a cas that the system wrongly executes twice can also succeed twice.
//!
//! Half of the workers only read: writers that wait behind a fault must not starve the reads that
//! would show a stale node.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};
use tribunal_terminal::units::Share;

use super::keys::KeyPool;
use super::{CAS_FROM_NIL, Contest, LoadParams, Registers, Workload, op, read, value_after};

/// The number of values that a key with a small domain takes.
const DOMAIN: i64 = 5;

/// The number of recently seen values that are remembered for a key's next cas.
const REMEMBERED: usize = 4;

/// A *contest* is a set of racing changes to a new key. One contest in this many uses writes, which
/// a store may treat differently. The others use cas.
const WRITE_CONTEST_PERIOD: u64 = 4;

pub struct RegisterWorkload {
    nodes: usize,
    has_cas: bool,
    /// True if even keys get distinct values too.
    has_distinct_values: bool,
    /// The user's share of reads for every worker, in place of the split into readers and writers.
    read_share: Option<Share>,
    /// The value that a cas expects of a key that seems to be empty: nil, or 0 if the system has no
    /// cas from nil.
    empty: Value,
    keys: KeyPool,
    /// For each key, the values that it was last seen to have, the newest first.
    recent: BTreeMap<i64, VecDeque<Value>>,
    /// The keys that no client has read since a crash. A write would hide what the crash has lost.
    unread: BTreeSet<i64>,
    /// A random stream for each worker, so that its draws do not depend on the pace of the others.
    worker_streams: Vec<ChaCha8Rng>,
    last_distinct_value: i64,
    /// The number of contests so far.
    contests: u64,
}

impl RegisterWorkload {
    pub fn new(params: LoadParams) -> Self {
        RegisterWorkload {
            nodes: params.nodes.max(1).into(),
            has_cas: !params.unsupported.contains(&"cas"),
            has_distinct_values: params.has_distinct_values,
            read_share: params.register_reads,
            empty: Value::from(params.unsupported.contains(&CAS_FROM_NIL).then_some(0)),
            keys: KeyPool::new(&params),
            recent: BTreeMap::new(),
            unread: BTreeSet::new(),
            worker_streams: params.worker_streams(),
            // Distinct values lie above the small domain, so the two kinds never coincide.
            last_distinct_value: DOMAIN,
            contests: 0,
        }
    }

    /// Returns whether a worker only reads. Workers are assigned to the nodes in turn. The workers
    /// of one node alternate, so that each node has a writer if it becomes the only node that
    /// serves. The first workers of successive nodes alternate too.
    fn is_reader(&self, worker: usize) -> bool {
        let (node, index_at_node) = (worker % self.nodes, worker / self.nodes);
        (node + index_at_node) % 2 == 1
    }

    /// Chooses the value that a write or a cas stores.
    fn new_value(&mut self, worker: usize, key: i64) -> Value {
        if self.has_distinct_values || key % 2 == 1 {
            self.last_distinct_value += 1;
            return Value::Int(self.last_distinct_value);
        }
        Value::Int(self.worker_streams[worker].random_range(0..DOMAIN))
    }

    /// Chooses the value that a cas expects: a recent one of the key, or nil if none was seen.
    fn old_value(&mut self, worker: usize, key: i64) -> Value {
        let Some(seen) = self.recent.get(&key) else {
            return Value::Null;
        };
        // Choose the newest value half of the time, so that most cas have a chance to succeed.
        let stream = &mut self.worker_streams[worker];
        let newest = stream.random_bool(0.5);
        let at = match newest {
            true => 0,
            false => stream.random_range(0..seen.len()),
        };
        seen[at].clone()
    }
}

impl Registers for RegisterWorkload {
    fn fresh_key(&mut self) -> i64 {
        self.keys.allocate()
    }

    fn read(&mut self, key: i64) -> Invocation {
        read(key)
    }

    fn write(&mut self, key: i64) -> Invocation {
        self.write_to(key)
    }

    fn swap(&mut self, key: i64) -> Invocation {
        let write = self.write_to(key);
        let newest = self.recent.get(&key).and_then(VecDeque::front);
        let old = newest.cloned().unwrap_or_default();
        let has_cas_from_nil = self.empty == Value::Null;
        if !self.has_cas || old == Value::Null && !has_cas_from_nil {
            return write;
        }
        op("cas", key, Value::List(vec![old, write.value]))
    }
}

impl Workload for RegisterWorkload {
    fn next(&mut self, worker: usize) -> Invocation {
        let usual_reads = if self.is_reader(worker) { 100 } else { 25 };
        let stream = &mut self.worker_streams[worker];
        let reads_in_100 = self
            .read_share
            .map_or(usual_reads, |share| i32::from(share.0));
        let draw = stream.random_range(0..100);
        if draw < reads_in_100 {
            return read(self.keys.draw_to_read(stream));
        }
        let key = self.keys.draw(stream);
        if self.unread.contains(&key) {
            return read(key);
        }

        // Half of the changes are writes, and half are cas.
        let (f, value) = if draw % 2 == 0 || !self.has_cas {
            ("write", self.new_value(worker, key))
        } else {
            // Nil sorts below every number, so this replaces nil with `empty`.
            let old = self.old_value(worker, key).max(self.empty.clone());
            let new = self.new_value(worker, key);
            ("cas", Value::List(vec![old, new]))
        };
        op(f, key, value)
    }

    fn observe(&mut self, _: usize, invocation: &Invocation, completion: &Completion) {
        let (Some(value), Value::Int(key)) = (value_after(invocation, completion), &invocation.key)
        else {
            return;
        };
        if invocation.f == "read" {
            self.unread.remove(key);
        }

        let seen = self.recent.entry(*key).or_default();
        if seen.front() != Some(&value) {
            seen.push_front(value);
            seen.truncate(REMEMBERED);
        }
    }

    fn note_crash(&mut self) {
        self.unread = self.keys.in_use().collect();
    }

    fn write_to_fresh_key(&mut self) -> Option<[Invocation; 2]> {
        let key = self.keys.allocate();
        Some([self.write_to(key), read(key)])
    }

    /// Returns this number of racing changes to a new key. Prefers a cas from nil for each, because
    /// two that both succeed are a violation by themselves.
    fn contest(&mut self, changes: usize) -> Option<Contest> {
        let key = self.keys.allocate();
        self.contests += 1;
        let has_cas_from_nil = self.has_cas && self.empty == Value::Null;
        let uses_cas = has_cas_from_nil && !self.contests.is_multiple_of(WRITE_CONTEST_PERIOD);

        let mut changes = Vec::from_iter((0..changes).map(|_| self.write_to(key)));
        if uses_cas {
            for change in &mut changes {
                let values = vec![Value::Null, change.value.clone()];
                *change = op("cas", key, Value::List(values));
            }
        }
        Some(Contest {
            changes,
            read: read(key),
        })
    }

    fn sample_keys(&mut self, nodes: usize) -> Vec<i64> {
        self.keys.sample(nodes)
    }

    fn write_to(&mut self, key: i64) -> Invocation {
        self.last_distinct_value += 1;
        op("write", key, Value::Int(self.last_distinct_value))
    }

    /// Returns a write that only adds data, under a key that the workload never uses.
    fn ballast(&self, key: i64, value: Value) -> Option<Invocation> {
        Some(op("write", key, value))
    }

    fn as_registers(&mut self) -> Option<&mut dyn Registers> {
        Some(self)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.keys.used().map(read).collect()
    }

    fn probe(&self) -> Invocation {
        read(self.keys.probe_key())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::tests::test_params;

    fn register(seed: u64) -> RegisterWorkload {
        RegisterWorkload::new(test_params(seed))
    }

    fn drawn(seed: u64, count: usize) -> Vec<Invocation> {
        let mut register = register(seed);
        let ask = |at: usize| {
            let invocation = register.next(at % 4);
            let done = Completion::Ok(invocation.value.clone());
            register.observe(0, &invocation, &done);
            invocation
        };
        (0..count).map(ask).collect()
    }

    #[test]
    fn one_worker_draws_the_same_however_often_others_ask() {
        let alone = register(1).next(2);
        let mut busy = register(1);
        (0..20).for_each(|_| drop(busy.next(0)));
        assert_eq!(busy.next(2).f, alone.f);
        assert_eq!(busy.next(2).f, {
            let mut alone = register(1);
            alone.next(2);
            alone.next(2).f
        });
    }

    #[test]
    fn keys_are_used_up_and_replaced() {
        let mut asked: BTreeMap<Value, u64> = BTreeMap::new();
        // Idle keys are read now and then, so count only the changes.
        let changes = |invocation: &Invocation| invocation.f != "read";
        for invocation in drawn(3, 2_000).into_iter().filter(changes) {
            *asked.entry(invocation.key).or_default() += 1;
        }
        assert!(asked.len() > 30);
        assert!(asked.values().all(|count| *count <= 50));
    }

    #[test]
    fn every_kind_of_operation_is_asked_of_both_kinds_of_keys() {
        let kinds: BTreeSet<(String, bool)> = drawn(5, 500)
            .into_iter()
            .map(|i| (i.f, matches!(i.key, Value::Int(key) if key % 2 == 1)))
            .collect();
        assert_eq!(kinds.len(), 6);
    }

    #[test]
    fn values_of_odd_keys_are_written_once() {
        let mut written = BTreeSet::new();
        for invocation in drawn(5, 2_000) {
            let odd = matches!(invocation.key, Value::Int(key) if key % 2 == 1);
            let new = value_after(&invocation, &Completion::Info(String::new()));
            if let (true, Some(new)) = (odd, new) {
                assert!(written.insert(new));
            }
        }
    }

    #[test]
    fn a_cas_expects_a_value_that_was_lately_seen() {
        let mut register = register(9);
        let seen = Value::Int(123_456);
        for key in 1..=3 {
            register.observe(0, &read(key), &Completion::Ok(seen.clone()));
        }
        let cas = (0..).map(|_| register.next(0)).find(|i| i.f == "cas");
        let Some(Value::List(pair)) = cas.map(|i| i.value) else {
            panic!("a cas has a pair")
        };
        assert_eq!(pair[0], seen);
    }

    #[test]
    fn final_reads_ask_for_every_key_that_was_used_and_for_no_other() {
        let mut register = RegisterWorkload::new(LoadParams {
            keys: 200,
            operations_per_key: 3,
            ..test_params(2)
        });
        let used: BTreeSet<Value> = (0..300).map(|at| register.next(at % 4).key).collect();
        let read: BTreeSet<Value> = register.final_reads().into_iter().map(|i| i.key).collect();
        assert_eq!(used, read);
        assert!(!used.contains(&register.probe().key));
    }

    #[test]
    fn a_share_of_reads_holds_for_every_worker() {
        let mut register = RegisterWorkload::new(LoadParams {
            register_reads: Some(Share(10)),
            ..test_params(1)
        });
        let reads = (0..1_000).filter(|_| register.next(1).f == "read").count();
        assert!((50..150).contains(&reads), "{reads}");
    }

    #[test]
    fn after_a_crash_a_key_is_read_before_it_is_written_again() {
        let params = LoadParams {
            keys: 1,
            operations_per_key: 1000,
            ..crate::tests::test_params(1)
        };
        let mut workload = RegisterWorkload::new(params);
        workload.note_crash();
        workload.observe(0, &read(1), &Completion::Info("no response".to_owned()));
        assert!((0..50).all(|_| workload.next(0) == read(1)));

        workload.observe(0, &read(1), &Completion::Ok(Value::Null));
        assert!((0..50).any(|_| workload.next(0).f == "write"));
    }

    #[test]
    fn a_contest_has_a_new_key_and_distinct_values_and_uses_cas_where_that_can_succeed() {
        let names = |unsupported: &[&'static str]| {
            let mut register = RegisterWorkload::new(LoadParams {
                unsupported: unsupported.to_vec(),
                ..test_params(1)
            });
            let mut names = Vec::new();
            for _ in 0..WRITE_CONTEST_PERIOD {
                let earlier = register.final_reads();
                let Contest { changes, read } = register.contest(3).unwrap();
                assert!(!earlier.contains(&read) && register.final_reads().contains(&read));
                assert!(changes.iter().all(|it| it.key == read.key));
                assert_eq!(
                    BTreeSet::from_iter(changes.iter().map(|it| &it.value)).len(),
                    3
                );
                names.push(changes[0].f.clone());
            }
            names
        };
        assert_eq!(names(&[]), ["cas", "cas", "cas", "write"]);
        assert_eq!(names(&["cas"]), ["write"; 4]);
        assert_eq!(names(&[CAS_FROM_NIL]), ["write"; 4]);
    }

    #[test]
    fn every_node_has_a_reader_and_a_writer() {
        for nodes in 1..=6 {
            let register = RegisterWorkload::new(LoadParams {
                nodes,
                ..test_params(1)
            });
            for first in 0..register.nodes {
                assert_ne!(
                    register.is_reader(first),
                    register.is_reader(first + register.nodes)
                );
            }
        }
    }
}
