//! Performs one client's share of the reads at one node, in three nested loops:
//!
//! - `read_all` goes through the share.
//! - `read_to_end` repeats one read until its result is complete and up to date.
//! - `await_answer` repeats one request until it has a response.
//!
//! The readers of a node share its `answers`, and all readers share the `board`, which shows the
//! reads that each node has completed or refused. To *refuse* a read is to fail it promptly.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_cluster::workers::is_refusal;
use tribunal_histories::Value;
use tribunal_record::course::MissedReads;
use tribunal_runtime::adapter::{Completion, Invocation};
use tribunal_workload::{REST_AFTER_FAILURE, ReadProgress};

use super::FinalReader;
use super::giving_up::AfterFailure;

/// The number of refusals in a row after which a reader pauses. A node with a few shards seldom
/// refuses that many keys in a row, but a standby does.
const REFUSALS_UNTIL_PAUSE: usize = 8;

/// The time above which a failure may be a timeout of the client. A node refuses far more quickly.
const SLOW_FAILURE: Duration = Duration::from_millis(450);

/// The reason why a read has no response.
enum Unanswered {
    /// The read may belong to another shard, so the other reads come first.
    Postponed,
    Missed(MissedReads),
}

impl FinalReader {
    pub(super) async fn read_and_report(
        mut self,
        reads: VecDeque<(usize, Invocation)>,
    ) -> anyhow::Result<()> {
        let result = self.read_all(reads).await;
        let _ = self.results.send(result);
        Ok(())
    }

    /// Performs this reader's share of the reads. Returns the reads that it had to give up, if any.
    async fn read_all(
        &mut self,
        mut reads: VecDeque<(usize, Invocation)>,
    ) -> anyhow::Result<Option<MissedReads>> {
        // A postponed read goes to the back of the queue. So every read has been tried once after
        // as many passes as there were reads at the start.
        let mut refusals = 0;
        let mut untried = reads.len();
        while let Some((position, read)) = reads.pop_front() {
            match self.read_to_end(read.clone()).await? {
                None => {
                    refusals = 0;
                    self.note_read(position);
                }
                Some(Unanswered::Missed(mut missed)) => {
                    missed.reads += reads.len();
                    return Ok(Some(missed));
                }
                Some(Unanswered::Postponed) => {
                    refusals += 1;
                    self.board
                        .lock()
                        .refused
                        .entry(self.node_index)
                        .or_default()
                        .insert(position);
                    reads.push_back((position, read));
                }
            }

            untried = untried.saturating_sub(1);
            let has_tried_all = untried == 0;
            if self.may_stop_early(has_tried_all) {
                return Ok(None);
            }

            // Back off from a node that keeps refusing, unless it only lacks those shards. If fewer
            // than `REFUSALS_UNTIL_PAUSE` reads are left, one refusal of each is enough.
            let keeps_refusing = refusals >= reads.len().clamp(1, REFUSALS_UNTIL_PAUSE);
            if keeps_refusing && !self.board.lock().shows_shards() {
                refusals = 0;
                sleep(REST_AFTER_FAILURE).await;
            }
        }

        let mut answers = self.answers.lock();
        answers.finished += 1;
        if answers.finished == self.limits.readers {
            self.board.lock().has_node_served_all = true;
        }
        Ok(None)
    }

    fn note_read(&self, position: usize) {
        let mut board = self.board.lock();
        board.unread.remove(&position);
        board
            .refused
            .entry(self.node_index)
            .or_default()
            .remove(&position);
        if self.limits.is_final {
            self.run.progress.advance();
        }
    }

    /// Performs a read, and those that must follow it: a log or a queue is read in parts. Returns
    /// `None` once it is complete.
    async fn read_to_end(&mut self, mut read: Invocation) -> anyhow::Result<Option<Unanswered>> {
        // Set a deadline, because a faulty queue may never run empty. Double the limit, so that a
        // node that responds late still has the usual time.
        let deadline = Instant::now() + 2 * self.limits.silence + self.run.promised_settle;

        while Instant::now() < deadline {
            let answer = match self.await_answer(&read).await? {
                Ok(answer) => answer,
                Err(missed) => return Ok(Some(missed)),
            };
            match self.next_step(&read, &answer) {
                ReadProgress::Complete => return Ok(None),
                ReadProgress::Continue(next) => read = next,
                ReadProgress::Behind => sleep(REST_AFTER_FAILURE).await,
            }
        }
        Ok(Some(Unanswered::Missed(self.missed_read(&read))))
    }

    /// Decides what follows a response: nothing (`Complete`), a read of the next part (`Continue`),
    /// or the same read again after a pause (`Behind`). A read is `Behind` only while there is time
    /// to repeat it.
    fn next_step(&self, read: &Invocation, answer: &Completion) -> ReadProgress {
        let now = Instant::now();
        let workload = self.run.workload();
        if !workload.is_at_rest(answer) {
            // A queue is drained by repeating the read until it is empty.
            if workload.drains() {
                return ReadProgress::Continue(read.clone());
            }
            if now < self.limits.rests_by {
                return ReadProgress::Behind;
            }
        }

        let Completion::Ok(value) = answer else {
            return ReadProgress::Complete;
        };
        // Every acknowledged write should show in a final read. Tick off those in this response.
        let mut unseen_writes = self.run.unread_writes();
        if self.limits.is_final {
            unseen_writes.remove_read(read, value);
        }

        match workload.read_progress(read, value) {
            next @ ReadProgress::Continue(_) => next,
            // The node has had its time to catch up, so leave the response to the checker.
            _ if now >= self.limits.catches_up_by => ReadProgress::Complete,
            // A key of this read has a write that no node has shown yet.
            _ if unseen_writes.has_write_for(read) => ReadProgress::Behind,
            progress => progress,
        }
    }

    /// Repeats a read until it has a response. Gives up when the node has responded to none of its
    /// readers for too long: a node that is busy with the other readers is not silent.
    async fn await_answer(
        &mut self,
        read: &Invocation,
    ) -> anyhow::Result<Result<Completion, Unanswered>> {
        loop {
            if self.results.is_closed() {
                return Ok(Err(Unanswered::Missed(self.missed_read(read))));
            }

            let sent_at = Instant::now();
            let completion = self.run.perform(self.process, &mut *self.client, read);
            let completion = completion.await?;
            let took = sent_at.elapsed();

            let why = match &completion {
                Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why)
                    if !self.run.entry.is_answer(&completion) =>
                {
                    why.clone()
                }
                _ => {
                    self.count_answer();
                    return Ok(Ok(completion));
                }
            };
            self.waited += took;
            self.failures += 1;

            let silent_since = self.answers.lock().last;
            let refused = is_refusal(&self.run, &completion, took);
            match self.after_failure(silent_since.elapsed(), refused) {
                AfterFailure::GiveUp => {
                    return Ok(Err(Unanswered::Missed(MissedReads {
                        why: Some(why),
                        refused,
                        // The verdict does not trust a slow refusal, which may be a timeout.
                        slow: self.waited > self.failures * SLOW_FAILURE,
                        ..self.missed_read(read)
                    })));
                }
                AfterFailure::Postpone => return Ok(Err(Unanswered::Postponed)),
                AfterFailure::Retry => {}
            }

            // After an unknown outcome, continue as a new process.
            if let Completion::Info(_) = completion {
                (self.process, self.client) = self.run.client(self.node_index);
            } else {
                sleep(REST_AFTER_FAILURE).await;
            }
        }
    }

    fn count_answer(&mut self) {
        self.failures = 0;
        self.waited = Duration::ZERO;

        let mut answers = self.answers.lock();
        answers.count += 1;
        answers.last = Instant::now();
    }

    /// Describes a read that this reader gives up, without an error.
    fn missed_read(&self, read: &Invocation) -> MissedReads {
        let node = self.run.plans[self.node_index].node;
        MissedReads {
            node,
            reads: 1,
            first: describe_read(read),
            why: None,
            refused: false,
            slow: false,
            // True if the node has ever responded while no fault was in place.
            served: self.run.recovery().has_answered_probe(node),
        }
    }
}

fn describe_read(read: &Invocation) -> String {
    let Invocation { f, key, value } = read;
    match (key, value) {
        (Value::Null, Value::Null) => format!("`{f}`"),
        (Value::Null, value) => format!("`{f} {value}`"),
        (key, Value::Null) => format!("`{f}` of key {key}"),
        (key, value) => format!("`{f} {value}` of key {key}"),
    }
}
