//! Messages that are sent to logs, and polls that start from an offset.
//!
//! Most polls start near the end of the log, which keeps the answers short. An answer may leave out
//! later messages. So the final polls of a log start at its beginning and at its last known offset.

use std::collections::BTreeMap;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_checker::offset_log::{POLL, SEND};
use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};

use super::keys::KeyPool;
use super::{LoadParams, Workload, op};

const POLLS_IN_100: u32 = 50;

/// How far before the last known offset a poll may start.
const REWIND_MAX: i64 = 10;

pub struct LogWorkload {
    worker_streams: Vec<ChaCha8Rng>,
    keys: KeyPool,
    next_message: i64,
    /// The last known offset of each log.
    last: BTreeMap<i64, i64>,
}

impl LogWorkload {
    pub fn new(params: LoadParams) -> Self {
        LogWorkload {
            worker_streams: params.worker_streams(),
            keys: KeyPool::new(&params),
            next_message: 0,
            last: BTreeMap::new(),
        }
    }
}

fn poll(key: i64, from: i64) -> Invocation {
    op(POLL, key, Value::Int(from))
}

impl Workload for LogWorkload {
    fn next(&mut self, worker: usize) -> Invocation {
        let stream = &mut self.worker_streams[worker];
        if stream.random_range(0..100) < POLLS_IN_100 {
            let key = self.keys.draw_to_read(stream);
            let back = stream.random_range(0..=REWIND_MAX);
            let last = self.last.get(&key).copied().unwrap_or(0);
            return poll(key, last.saturating_sub(back).max(0));
        }
        self.next_message += 1;
        let key = self.keys.draw(stream);
        op(SEND, key, Value::Int(self.next_message))
    }

    fn observe(&mut self, _: usize, invocation: &Invocation, completion: &Completion) {
        if let (SEND, Value::Int(key), Completion::Ok(Value::Int(offset))) =
            (&*invocation.f, &invocation.key, completion)
        {
            let last = self.last.entry(*key).or_insert(*offset);
            *last = (*last).max(*offset);
        }
    }

    fn awaited_reads(&self) -> Vec<Invocation> {
        self.last
            .iter()
            .map(|(key, last)| poll(*key, *last))
            .collect()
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
    use crate::workload::tests::test_params;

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
}
