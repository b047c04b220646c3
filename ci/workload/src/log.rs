//! Messages that are sent to logs, and polls that start from an offset.
//!
//! Most polls start near the end of the log, which keeps the responses short. A response may leave
//! out later messages. So the final polls of a log start at its beginning, and each continues where
//! the previous poll ended. One more poll starts at the last known offset, and shows what came
//! after it.
//!
//! If the system keeps committed offsets, a worker commits the last offset of each poll that found
//! messages, as Maelstrom's clients do. Some operations then ask for the committed offset.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_checker::offset_log::{COMMIT_OFFSET, COMMITTED_OFFSET, POLL, SEND};
use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};

use super::keys::KeyPool;
use super::{LoadParams, ReadProgress, Workload, op};

const POLLS_IN_100: u32 = 50;

/// The maximum distance before the last known offset at which a poll may start.
const REWIND_MAX: i64 = 10;

/// Every so many operations, one asks for a committed offset. They come at fixed places, so that
/// even a run of a few seconds at Maelstrom's default rate of 5 has some.
const LISTING_INTERVAL: u64 = 8;

pub struct LogWorkload {
    worker_streams: Vec<ChaCha8Rng>,
    keys: KeyPool,
    next_message: i64,
    /// The last known offset of each log.
    last: BTreeMap<i64, i64>,
    /// The logs that acknowledged a message without its offset, so that their end is not known.
    open_ended: BTreeSet<i64>,
    can_commit: bool,
    can_list: bool,
    /// The commit that each worker owes for its last poll.
    due_commits: BTreeMap<usize, Invocation>,
    /// The number of operations so far, without the commits.
    drawn: u64,
}

impl LogWorkload {
    pub fn new(params: LoadParams) -> Self {
        LogWorkload {
            worker_streams: params.worker_streams(),
            keys: KeyPool::new(&params),
            next_message: 0,
            last: BTreeMap::new(),
            open_ended: BTreeSet::new(),
            can_commit: !params.unsupported.contains(&COMMIT_OFFSET),
            can_list: !params.unsupported.contains(&COMMITTED_OFFSET),
            due_commits: BTreeMap::new(),
            drawn: 0,
        }
    }

    fn observe_send(&mut self, key: i64, answer: &Value) {
        if let Value::Int(offset) = *answer {
            let last = self.last.entry(key).or_insert(offset);
            *last = offset.max(*last);
        } else {
            self.open_ended.insert(key);
        }
    }

    fn observe_poll(&mut self, worker: usize, key: i64, answer: &Value) {
        if self.can_commit
            && let Some(offset) = last_offset(answer)
        {
            let commit = op(COMMIT_OFFSET, key, Value::Int(offset));
            self.due_commits.insert(worker, commit);
        }
    }
}

fn poll(key: i64, from: i64) -> Invocation {
    op(POLL, key, Value::Int(from))
}

/// The offset of the last message in the response to a poll.
fn last_offset(answer: &Value) -> Option<i64> {
    match answer.as_list()?.last()?.as_list()? {
        [Value::Int(offset), _] => Some(*offset),
        _ => None,
    }
}

impl Workload for LogWorkload {
    fn next(&mut self, worker: usize) -> Invocation {
        if let Some(commit) = self.due_commits.remove(&worker) {
            return commit;
        }

        let stream = &mut self.worker_streams[worker];
        self.drawn += 1;
        if self.can_list && self.drawn.is_multiple_of(LISTING_INTERVAL) {
            return op(
                COMMITTED_OFFSET,
                self.keys.draw_to_read(stream),
                Value::Null,
            );
        }
        if stream.random_range(0..100) < POLLS_IN_100 {
            let key = self.keys.draw_to_read(stream);
            let back = stream.random_range(0..=REWIND_MAX);
            let last = self.last.get(&key).copied().unwrap_or(0);
            return poll(key, last.saturating_sub(back).max(0));
        }
        let key = self.keys.draw(stream);
        self.write_to(key)
    }

    fn observe(&mut self, worker: usize, invocation: &Invocation, completion: &Completion) {
        let (Value::Int(key), Completion::Ok(answer)) = (&invocation.key, completion) else {
            return;
        };
        match &*invocation.f {
            SEND => self.observe_send(*key, answer),
            POLL => self.observe_poll(worker, *key, answer),
            _ => {}
        }
    }

    fn read_progress(&self, read: &Invocation, answer: &Value) -> ReadProgress {
        let (Value::Int(key), Value::Int(from)) = (&read.key, &read.value) else {
            return ReadProgress::Complete;
        };
        let end = self.last.get(key).copied();
        let is_end_known = end.is_some() && !self.open_ended.contains(key);

        match last_offset(answer) {
            // The checker refutes a poll that goes backwards.
            Some(reached) if reached < *from => ReadProgress::Complete,
            Some(reached) if Some(reached) < end || !is_end_known => {
                ReadProgress::Continue(poll(*key, reached.saturating_add(1)))
            }
            // The response is empty although an acknowledged message should be there.
            None if Some(*from) <= end => ReadProgress::Behind,
            _ => ReadProgress::Complete,
        }
    }

    /// Returns a poll at the last known offset of each log. Each should find a message at every
    /// node before the final reads begin.
    fn awaited_reads(&self) -> Vec<Invocation> {
        self.last
            .iter()
            .map(|(key, last)| poll(*key, *last))
            .collect()
    }

    fn sample_keys(&mut self, nodes: usize) -> Vec<i64> {
        self.keys.sample(nodes)
    }

    fn write_to(&mut self, key: i64) -> Invocation {
        self.next_message += 1;
        op(SEND, key, Value::Int(self.next_message))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let whole = self.keys.used().map(|key| poll(key, 0));
        whole.chain(self.awaited_reads()).collect()
    }

    fn probe(&self) -> Invocation {
        poll(self.keys.probe_key(), 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::test_params;

    #[test]
    fn logs_are_polled_near_their_end_and_whole_when_all_is_over() {
        let mut log = LogWorkload::new(test_params(3));
        let sent = (0..).map(|at| log.next(at % 4)).find(|it| it.f == SEND);
        let sent = sent.expect("a message");
        log.observe(0, &sent, &Completion::Ok(Value::Int(40)));
        let polled = |it: &Invocation| it.f == POLL && it.key == sent.key;
        let next = (0..).map(|at| log.next(at % 4)).find(polled);
        let from = next.expect("a poll").value;
        assert!(from >= Value::Int(30) && from <= Value::Int(40), "{from}");
        let last: Vec<Value> = log
            .final_reads()
            .into_iter()
            .filter(polled)
            .map(|it| it.value)
            .collect();
        assert_eq!(last, [Value::Int(0), Value::Int(40)]);
    }

    #[test]
    fn a_poll_is_committed_by_its_worker_if_the_system_keeps_offsets() {
        let after_a_poll = |unsupported: &[&'static str]| {
            let mut log = LogWorkload::new(LoadParams {
                unsupported: unsupported.to_vec(),
                ..test_params(3)
            });
            let answer = serde_json::from_str("[[4,8],[6,9]]").unwrap();
            log.observe(1, &poll(2, 4), &Completion::Ok(answer));
            Vec::from_iter((0..20).map(|at| log.next(at % 4)))
        };

        let drawn = after_a_poll(&[]);
        assert_eq!(drawn[1], op(COMMIT_OFFSET, 2, Value::Int(6)));
        assert_eq!(drawn.iter().filter(|it| it.f == COMMIT_OFFSET).count(), 1);
        assert!(drawn.iter().any(|it| it.f == COMMITTED_OFFSET));

        let plain = after_a_poll(&[COMMIT_OFFSET, COMMITTED_OFFSET]);
        assert!(plain.iter().all(|it| it.f == SEND || it.f == POLL));
    }

    #[test]
    fn final_polls_go_on_until_the_last_acknowledged_offset() {
        let mut log = LogWorkload::new(test_params(3));
        let send = |key: i64| op(SEND, key, Value::Int(9));
        log.observe(0, &send(1), &Completion::Ok(Value::Int(40)));
        log.observe(0, &send(2), &Completion::Ok(Value::Null));

        for (key, from, answer, expected) in [
            (1, 0, "[[0,5],[19,6]]", ReadProgress::Continue(poll(1, 20))),
            (1, 20, "[[39,7]]", ReadProgress::Continue(poll(1, 40))),
            (1, 20, "[[39,7],[40,9]]", ReadProgress::Complete),
            (1, 40, "[]", ReadProgress::Behind),
            (1, 20, "null", ReadProgress::Behind),
            (1, 20, "[[0,5]]", ReadProgress::Complete),
            (2, 0, "[[0,9]]", ReadProgress::Continue(poll(2, 1))),
            (2, 1, "[]", ReadProgress::Complete),
            (3, 0, "[[0,8]]", ReadProgress::Continue(poll(3, 1))),
            (3, 0, "[]", ReadProgress::Complete),
        ] {
            let answer = serde_json::from_str(answer).unwrap();
            let progress = log.read_progress(&poll(key, from), &answer);
            assert_eq!(progress, expected, "key {key} from {from}: {answer}");
        }
    }
}
