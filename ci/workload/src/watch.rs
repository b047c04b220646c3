//! The workload `watch`: keys that are written, erased and compacted, and watchers that follow
//! their changes.
//!
//! As in etcd, each `store` or `erase` returns the next *revision* of the whole store. A `watch`
//! names a key and a revision, and returns the key's events from there on, such as
//! `[[5, 1], [8, null]]`. A `compact` discards the events before a revision.
//!
//! Each worker is also a watcher. It continues after its last event, here at 9, so its driver can
//! keep one stream open. There are two kinds of worker:
//!
//! - Half have a *lasting* stream. They watch through a separate client, whose stream stays open
//!   while its node is cut off and catches up.
//! - The others resume on a new stream after a fault. They also *jump* back to a recent change now
//!   and then, where the system must tell old events from compacted events.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_checker::watches::{COMPACT, ERASE, STORE, WATCH};
use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};

use super::{LoadParams, ReadProgress, Workload, op};

const WATCHES_IN_100: u32 = 40;
const ERASURES_IN_100: u32 = 20;

/// One operation in this many is a compaction.
const COMPACTION_PERIOD: u32 = 100;

/// A worker that can jump does so in one watch out of this many.
const JUMP_PERIOD: u32 = 4;

/// The number of changes to which a watcher may jump back, and up to which a compaction may reach.
const RECENT_CHANGES: usize = 32;

const FIRST_REVISION: i64 = 1;

/// A key and a revision.
type Position = (i64, i64);

pub struct WatchWorkload {
    /// The random number generator of each worker.
    rngs: Vec<ChaCha8Rng>,
    /// The keys in use. They are never replaced, because a long history of one key does not slow
    /// this checker down.
    keys: Range<i64>,
    nodes: usize,
    can_compact: bool,
    next_value: i64,
    /// The position at which each worker's next watch starts.
    watchers: Vec<Position>,
    /// The latest acknowledged changes, newest first.
    recent: VecDeque<Position>,
    /// The change at which the latest compaction has stopped, which is the oldest change that is
    /// left.
    boundary: Option<Position>,
    /// The revision of the last acknowledged change of each key.
    last_revisions: BTreeMap<i64, i64>,
}

impl WatchWorkload {
    pub fn new(params: LoadParams) -> Self {
        let keys = params.keys_from + 1..params.keys_from + 1 + params.keys.max(1) as i64;
        let watchers = keys.clone().cycle().map(|key| (key, FIRST_REVISION));
        WatchWorkload {
            rngs: params.worker_streams(),
            watchers: watchers.take(params.workers).collect(),
            keys,
            nodes: params.nodes.max(1).into(),
            can_compact: !params.unsupported.contains(&COMPACT),
            next_value: 0,
            recent: VecDeque::new(),
            boundary: None,
            last_revisions: BTreeMap::new(),
        }
    }

    /// Returns whether a worker's watches may jump back. Workers are assigned to the nodes in turn.
    /// The two kinds alternate like the squares of a chessboard, so that each node gets both. With
    /// `worker % 2` and an even number of nodes, each node would get only one kind.
    fn can_jump(&self, worker: usize) -> bool {
        let (node, rank_at_node) = (worker % self.nodes, worker / self.nodes);
        (node + rank_at_node) % 2 == 1
    }

    fn draw_watch(&mut self, worker: usize) -> Invocation {
        let jumps = self.can_jump(worker) && self.rngs[worker].random_ratio(1, JUMP_PERIOD);
        if jumps {
            let to_boundary = self.rngs[worker].random_bool(0.5);
            let recent = self.draw_recent(worker);
            let target = self.boundary.filter(|_| to_boundary).or(recent);
            self.watchers[worker] = target.unwrap_or(self.watchers[worker]);
        }
        watch(self.watchers[worker])
    }

    fn draw_recent(&mut self, worker: usize) -> Option<Position> {
        let place = self.rngs[worker].random_range(0..RECENT_CHANGES);
        self.recent.get(place % self.recent.len().max(1)).copied()
    }

    fn note_change(&mut self, (key, revision): Position) {
        let last = self.last_revisions.entry(key).or_insert(revision);
        *last = (*last).max(revision);
        self.recent.push_front((key, revision));
        self.recent.truncate(RECENT_CHANGES);
    }
}

fn watch((key, from): Position) -> Invocation {
    op(WATCH, key, Value::Int(from))
}

/// The revision from which a watch continues after this response. `None` if it stays where it is.
fn next_revision(answer: &Value) -> Option<i64> {
    // A number instead of events is the oldest revision that a compaction has left.
    if let Value::Int(oldest) = answer {
        return Some(*oldest);
    }
    match answer.as_list()?.last()?.as_list()? {
        [Value::Int(revision), _] => Some(revision.saturating_add(1)),
        _ => None,
    }
}

impl Workload for WatchWorkload {
    fn next(&mut self, worker: usize) -> Invocation {
        let rng = &mut self.rngs[worker];
        let key = rng.random_range(self.keys.clone());
        let percentile = rng.random_range(0..100);

        if rng.random_ratio(1, COMPACTION_PERIOD) && self.can_compact {
            let (key, revision) = self.draw_recent(worker).unwrap_or((key, FIRST_REVISION));
            return op(COMPACT, key, Value::Int(revision));
        }
        if percentile < WATCHES_IN_100 {
            return self.draw_watch(worker);
        }
        if percentile < WATCHES_IN_100 + ERASURES_IN_100 {
            return op(ERASE, key, Value::Null);
        }
        self.next_value += 1;
        op(STORE, key, Value::Int(self.next_value))
    }

    fn is_on_lasting_stream(&self, worker: usize, invocation: &Invocation) -> bool {
        invocation.f == WATCH && !self.can_jump(worker)
    }

    fn observe(&mut self, worker: usize, invocation: &Invocation, completion: &Completion) {
        let (Value::Int(key), Completion::Ok(answer)) = (&invocation.key, completion) else {
            return;
        };
        match (&*invocation.f, &invocation.value, answer) {
            (STORE | ERASE, _, Value::Int(revision)) => self.note_change((*key, *revision)),
            (COMPACT, Value::Int(revision), _) => self.boundary = Some((*key, *revision)),
            (WATCH, _, _) => {
                if let (Some(watcher), Some(next)) =
                    (self.watchers.get_mut(worker), next_revision(answer))
                {
                    *watcher = (*key, next);
                }
            }
            _ => {}
        }
    }

    /// Watches each key from its last acknowledged change, which every node must have.
    fn final_reads(&self) -> Vec<Invocation> {
        let last = self
            .last_revisions
            .iter()
            .map(|(key, revision)| (*key, *revision));
        last.map(watch).collect()
    }

    /// A final watch without any event has missed that change, so its node is still behind.
    fn read_progress(&self, _: &Invocation, answer: &Value) -> ReadProgress {
        match next_revision(answer) {
            Some(_) => ReadProgress::Complete,
            None => ReadProgress::Behind,
        }
    }

    /// Erases a key that does not exist. A watch would not do, because even a node that is cut off
    /// answers it.
    fn probe(&self) -> Invocation {
        op(ERASE, self.keys.start - 1, Value::Null)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::tests::test_params;

    fn answer(workload: &mut WatchWorkload, worker: usize, asked: &Invocation, json: &str) {
        let answer = Completion::Ok(serde_json::from_str(json).unwrap());
        workload.observe(worker, asked, &answer);
    }

    /// The revisions from which a worker watches if no watch gets a response.
    fn starts(workload: &mut WatchWorkload, worker: usize) -> Vec<Value> {
        let drawn = (0..500).map(|_| workload.next(worker));
        let starts = drawn.filter(|it| it.f == WATCH).map(|it| it.value);
        Vec::from_iter(BTreeSet::from_iter(starts))
    }

    #[test]
    fn a_watcher_resumes_after_its_last_event_or_at_the_oldest_revision() {
        let mut workload = WatchWorkload::new(test_params(3));
        answer(&mut workload, 2, &op(STORE, 1, 4.into()), "30");
        for (json, next) in [("[[5,1],[8,null]]", 9), ("[]", 9), ("20", 20)] {
            answer(&mut workload, 0, &watch((1, 1)), json);
            assert_eq!(starts(&mut workload, 0), [Value::Int(next)]);
        }
    }

    #[test]
    fn some_watchers_jump_to_recent_changes_and_to_the_last_compaction() {
        let mut workload = WatchWorkload::new(test_params(3));
        answer(&mut workload, 0, &op(ERASE, 2, Value::Null), "30");
        answer(&mut workload, 0, &op(COMPACT, 3, 12.into()), "null");

        let starts = starts(&mut workload, 1);
        assert!(starts.ends_with(&[12.into(), 30.into()]), "{starts:?}");
        assert_eq!(workload.final_reads(), [watch((2, 30))]);
    }

    #[test]
    fn one_of_two_workers_at_each_node_has_a_lasting_stream() {
        for nodes in 1..=5 {
            let workload = WatchWorkload::new(LoadParams {
                nodes,
                ..test_params(3)
            });
            for first in 0..usize::from(nodes) {
                let second = first + usize::from(nodes);
                assert_ne!(
                    workload.is_on_lasting_stream(first, &watch((1, 1))),
                    workload.is_on_lasting_stream(second, &watch((1, 1)))
                );
            }
        }
    }
}
