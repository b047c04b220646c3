//! Performs the reads at the end of a run: everything that clients wrote, through every node. Each
//! round reads back a part of that in the same way.
//!
//! Each node gets a few readers, which share the reads between them. A reader repeats a read that
//! fails, and gives up once its node has responded to nothing for the limit `silence`. The result
//! is a list of `MissedReads`, with an entry for each node that did not finish.
//!
//! A `FinalReader` has three nested loops. `read_all` goes through its share of the reads.
//! `read_to_end` repeats one read until its result is complete and up to date. `await_answer`
//! repeats one request until it has a response. The readers of a node share its `NodeAnswers`, and
//! all readers share the `ReadBoard`.
//!
//! Every read needs a response from some node. But a healthy node may *refuse* reads, which means
//! that it fails them promptly. Its readers then stop sooner:
//!
//! | possible reason for the refusals | its readers stop once | listed as missed |
//! |---|---|---|
//! | it is a standby, or a follower of the only leader | one other node has served all reads | yes |
//! | it has only some shards | the nodes have served all reads between them | no |
//! | either of these, between rounds | the nodes have served all reads between them | no |
//!
//! The *recovery rule* watches these reads too. It demands that a node serves again within a limit,
//! and calls a miss of that limit a *lapse*. It expects that only of a node that has responded
//! while no fault was in place, which `has_answered_probe` tells.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::workers::is_refusal;
use tribunal_histories::Value;
use tribunal_record::course::MissedReads;
use tribunal_runtime::adapter::{BoxFuture, Client, Completion, Invocation};
use tribunal_workload::{REST_AFTER_FAILURE, ReadProgress};

use crate::recovery;

/// The number of clients that share the final reads of a node.
const READERS: usize = 4;

/// The number of reads that cost about as much as a new connection.
const READS_PER_CONNECTION: usize = 8;

/// The number of readers at a built-in node between rounds. Such a node has no login, and serves
/// many reads with one round of messages.
const BUILT_IN_READERS: usize = 12;

/// The time for which a read is repeated while it lacks an acknowledged write. The cluster is
/// healed and idle by then, so a copy that is only behind needs a few heartbeats.
const CATCH_UP_TIME: Duration = Duration::from_secs(2);

/// The number of refusals in a row after which a reader pauses. A node with a few shards seldom
/// refuses that many keys in a row, but a standby does.
const REFUSALS_UNTIL_PAUSE: usize = 8;

/// The time above which a failure may be a timeout of the client. A node refuses far more quickly.
const SLOW_FAILURE: Duration = Duration::from_millis(450);

/// The number of extra timeouts that a hanging read gets. The recovery rule finds a lapse only
/// after three failures since the last success of any reader, and each takes a whole timeout here.
/// This leaves one to spare.
const TIMEOUTS_MAX: u32 = 4;

/// The progress of the reads at all nodes. Reads and nodes are identified by their positions.
struct ReadBoard {
    /// The reads that no node has completed.
    unread: BTreeSet<usize>,
    /// For each node, the reads that it has refused, and not completed since.
    refused: BTreeMap<usize, BTreeSet<usize>>,
    /// True if one node has completed all reads.
    has_node_served_all: bool,
}

impl ReadBoard {
    /// Returns whether the system looks sharded: the nodes have served all reads between them, and
    /// each node has refused some.
    fn shows_shards(&self) -> bool {
        self.unread.is_empty() && self.refused.values().all(|reads| !reads.is_empty())
    }
}

/// The reason why a read has no response.
enum Unanswered {
    /// The read may belong to another shard, so the other reads come first.
    Postponed,
    Missed(MissedReads),
}

/// The responses of one node to all its readers.
#[derive(Clone, Copy)]
struct NodeAnswers {
    count: u64,
    /// The time of the last response, or else the beginning of the final reads.
    last: Instant,
    /// The number of readers that have performed all their reads.
    finished: usize,
}

#[derive(Clone, Copy)]
struct ReadLimits {
    /// The time for which a node may respond to no read at all.
    silence: Duration,
    /// The time until which a read is repeated if its response shows that the system has not come
    /// to rest. For example, a failure detector may still suspect a node that was healed.
    rests_by: Instant,
    /// The time until which a read is repeated if it lacks an acknowledged write.
    catches_up_by: Instant,
    /// The number of clients at each node.
    readers: usize,
    /// True at the end of the run, and false between rounds.
    is_final: bool,
}

impl ReadLimits {
    fn at_end(run: &RunState, silence: Duration, settle_time: Duration) -> ReadLimits {
        let now = Instant::now();
        ReadLimits {
            silence,
            rests_by: now + settle_time,
            // `promised_settle` is the time for which the manifest lets reads lag.
            catches_up_by: now + CATCH_UP_TIME.max(run.promised_settle),
            readers: READERS,
            is_final: true,
        }
    }
}

/// One of the clients that read through a node.
struct FinalReader {
    run: Arc<RunState>,
    /// The position of the node in the run's list.
    node_index: usize,
    process: u64,
    client: Box<dyn Client>,
    answers: Arc<Mutex<NodeAnswers>>,
    limits: ReadLimits,
    board: Arc<Mutex<ReadBoard>>,
    /// The channel for the reader's result. Once it is closed, the reader only finishes its open
    /// request, which the history needs.
    results: mpsc::UnboundedSender<anyhow::Result<Option<MissedReads>>>,
    /// The number of this client's requests that have failed in a row.
    failures: u32,
    /// The total time that those requests took.
    waited: Duration,
}

/// Performs the final reads at every node, and returns the nodes that did not complete them. A node
/// that responds to no read for `limit` is skipped. A read is repeated for up to `settle_time`
/// while the response shows that the system has not come to rest.
pub async fn read_everything(
    run: &Arc<RunState>,
    limit: Duration,
    settle_time: Duration,
) -> anyhow::Result<Vec<MissedReads>> {
    let reads = run.workload().final_reads();
    run.progress
        .set_total(reads.len() * run.client_plans().len());
    let nodes: Vec<usize> = (0..run.client_plans().len()).collect();
    read_through(
        run,
        &reads,
        &nodes,
        ReadLimits::at_end(run, limit, settle_time),
    )
    .await
}

/// Performs these reads at every node that is not listed in `missed`. Adds the nodes that miss one.
pub async fn read_at_answering_nodes(
    run: &Arc<RunState>,
    reads: &[Invocation],
    limit: Duration,
    missed: &mut Vec<MissedReads>,
) -> anyhow::Result<()> {
    if reads.is_empty() {
        return Ok(());
    }

    let answers = |node_index: &usize| {
        missed
            .iter()
            .all(|it| it.node != run.plans[*node_index].node)
    };
    let nodes: Vec<usize> = (0..run.client_plans().len()).filter(answers).collect();
    run.progress.set_total(reads.len() * nodes.len());
    missed.extend(
        read_through(
            run,
            reads,
            &nodes,
            ReadLimits::at_end(run, limit, Duration::ZERO),
        )
        .await?,
    );
    Ok(())
}

/// Performs these reads once at every node that serves them. Returns whether all have responded.
pub async fn read_between_rounds(
    run: &Arc<RunState>,
    reads: &[Invocation],
) -> anyhow::Result<bool> {
    let mut nodes = Vec::from_iter(0..run.client_plans().len());
    // Leave out nodes that have never responded outside a fault. The recovery rule expects no
    // response from them either.
    nodes.retain(|node_index| {
        run.recovery()
            .has_answered_probe(run.plans[*node_index].node)
    });

    let has_manifest = run.system.described_in().is_some();
    let readers = if has_manifest {
        reads.len().div_ceil(READS_PER_CONNECTION).min(READERS)
    } else {
        reads.len().min(BUILT_IN_READERS)
    };
    let limits = ReadLimits {
        silence: recovery::request_limit(run),
        rests_by: Instant::now(),
        catches_up_by: Instant::now(),
        readers,
        is_final: false,
    };
    let missed = read_through(run, reads, &nodes, limits).await?;
    // Refusals are acceptable, as long as at least one node has served its reads. `max(1)` makes
    // the result true if there was no node to ask.
    Ok(missed.iter().all(|it| it.refused) && missed.len() < nodes.len().max(1))
}

/// Performs these reads at the nodes with these positions.
async fn read_through(
    run: &Arc<RunState>,
    reads: &[Invocation],
    nodes: &[usize],
    limits: ReadLimits,
) -> anyhow::Result<Vec<MissedReads>> {
    let began = Instant::now();
    let board = Arc::new(Mutex::new(ReadBoard {
        unread: (0..reads.len()).collect(),
        refused: nodes.iter().map(|it| (*it, BTreeSet::new())).collect(),
        has_node_served_all: false,
    }));
    let (results, mut ended) = mpsc::unbounded_channel();
    for &node_index in nodes {
        let answers = Arc::new(Mutex::new(NodeAnswers {
            count: 0,
            last: began,
            finished: 0,
        }));
        for part in 0..limits.readers {
            let (process, client) = run.client(node_index);
            let reader = FinalReader {
                run: Arc::clone(run),
                node_index,
                process,
                client,
                answers: Arc::clone(&answers),
                limits,
                board: Arc::clone(&board),
                results: results.clone(),
                failures: 0,
                waited: Duration::ZERO,
            };
            // Deal the reads out to the node's readers in turn.
            let share = reads
                .iter()
                .cloned()
                .enumerate()
                .skip(part)
                .step_by(limits.readers)
                .collect();
            let reading: BoxFuture<'static, _> = Box::pin(reader.read_and_report(share));
            run.side_clients.lock().spawn(reading);
        }
    }

    drop(results);

    let mut missed = Vec::new();
    for _ in 0..nodes.len() * limits.readers {
        missed.extend(ended.recv().await.context("a reader panicked")??);
    }
    while let Some(finished) = run.side_clients.lock().try_join_next() {
        finished??;
    }
    Ok(merge_by_node(missed))
}

/// Combines the results of each node's readers into one entry, adding up the missed reads.
fn merge_by_node(mut missed: Vec<MissedReads>) -> Vec<MissedReads> {
    missed.sort_by_key(|reads| reads.node);
    missed.dedup_by(|next, first| {
        let is_same = next.node == first.node;
        first.reads += if is_same { next.reads } else { 0 };
        is_same
    });
    missed
}

impl FinalReader {
    async fn read_and_report(mut self, reads: VecDeque<(usize, Invocation)>) -> anyhow::Result<()> {
        let result = self.read_all(reads).await;
        let _ = self.results.send(result);
        Ok(())
    }

    /// Performs this reader's share of the reads. Returns the reads that it had to give up, if any.
    async fn read_all(
        &mut self,
        mut reads: VecDeque<(usize, Invocation)>,
    ) -> anyhow::Result<Option<MissedReads>> {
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

            // Back off from a node that keeps refusing, unless it only lacks those shards. If few
            // reads are left, one refusal of each is enough.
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

    /// Returns whether this reader may drop its remaining reads, because other nodes have served
    /// them.
    fn may_stop_early(&self, has_tried_all: bool) -> bool {
        // With shards, try every read once all the same, so that each replica of a shard is asked
        // even if another was quicker.
        if has_tried_all && self.board.lock().shows_shards() {
            return true;
        }
        // Between rounds, a node may also leave reads to others. If it has not served a single
        // read, it is probably a follower, and need not even try them all.
        let has_tried_enough = has_tried_all || self.answers.lock().count == 0;
        has_tried_enough && self.may_leave_reads_to_others() && self.board.lock().unread.is_empty()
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
            self.waited += took;
            // Count a failure in advance. `count_answer` resets the count after a response.
            self.failures += 1;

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

            let silent_since = self.answers.lock().last;
            let refused = is_refusal(&self.run, &completion, took);
            if self.has_asked_enough(silent_since.elapsed(), refused)
                || refused && self.may_be_standby()
            {
                return Ok(Err(Unanswered::Missed(MissedReads {
                    why: Some(why),
                    refused,
                    slow: self.waited > self.failures * SLOW_FAILURE,
                    ..self.missed_read(read)
                })));
            }
            // Try the other reads first if refusals are expected: the system declares standbys, the
            // node may be a follower, or many requests were refused even before the first fault.
            if refused
                && (self.run.has_standbys
                    || self.may_leave_reads_to_others()
                    || self.run.meter().are_refusals_usual())
            {
                return Ok(Err(Unanswered::Postponed));
            }

            // After an unknown outcome, continue as a new process.
            if let Completion::Info(_) = completion {
                (self.process, self.client) = self.run.client(self.node_index);
            } else {
                sleep(REST_AFTER_FAILURE).await;
            }
        }
    }

    /// Returns whether a node has been silent for long enough to give up. If its reads hang, they
    /// get `TIMEOUTS_MAX` further timeouts, so that the recovery rule can find a lapse first.
    fn has_asked_enough(&self, silence: Duration, is_refused: bool) -> bool {
        let (rule, mut limit) = (self.run.recovery(), self.limits.silence);
        // The rule expects a response from a node that has responded before and does not refuse.
        let must_respond =
            !is_refused && rule.has_answered_probe(self.run.plans[self.node_index].node);
        // Normally `limit` exceeds the rule's own limit. A run that has already failed passes a
        // shorter one in order to end soon, and so does not wait for a lapse.
        let waits_for_lapse = limit > rule.limit();
        if must_respond && waits_for_lapse && rule.lapse().is_none() {
            limit += TIMEOUTS_MAX * self.run.options.timeout;
        }
        silence >= limit
    }

    /// Returns whether this node may skip reads that another node has served: only between rounds,
    /// and only if the nodes may have roles, such as follower, in which they refuse reads.
    fn may_leave_reads_to_others(&self) -> bool {
        !self.limits.is_final && self.run.recovery().has_roles()
    }

    /// Returns whether the node may refuse until the end, because another node serves in its place.
    fn may_be_standby(&self) -> bool {
        let is_declared = self.run.has_standbys && self.answers.lock().count == 0;
        let followers = self.run.meter().last_responses.followers();
        // True if every node but one is a follower, which rightly sends its clients to the leader.
        let has_only_followers = followers.len() + 1 == self.run.client_plans().len();
        (is_declared || has_only_followers) && self.board.lock().has_node_served_all
    }

    fn count_answer(&mut self) {
        self.failures = 0;
        self.waited = Duration::ZERO;

        let mut answers = self.answers.lock();
        answers.count += 1;
        answers.last = Instant::now();
    }

    fn missed_read(&self, read: &Invocation) -> MissedReads {
        let node = self.run.plans[self.node_index].node;
        MissedReads {
            node,
            reads: 1,
            first: describe_read(read),
            why: None,
            refused: false,
            slow: false,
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

#[cfg(test)]
mod tests {
    use tribunal_report::phase::Phase;

    use super::*;
    use crate::testing::{self, Responder};

    /// Returns the missed reads, and the whole seconds that all reads took.
    async fn read(has_standbys: bool, respond: Responder) -> (Vec<MissedReads>, u64) {
        let (mut run, _folder) = testing::fake_run(respond);
        run.has_standbys = has_standbys;
        // Only keys that the load has used are read.
        run.workload().next(0);

        let began = Instant::now();
        let missed = read_everything(&Arc::new(run), Duration::from_secs(30), Duration::ZERO).await;
        (missed.unwrap(), began.elapsed().as_secs())
    }

    fn fail_if(is_failing: bool, error: &str) -> Completion {
        if is_failing {
            return Completion::Fail(error.to_owned());
        }
        Completion::Ok(Value::Null)
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_may_answer_just_before_the_deadline() {
        let (missed, seconds) = read(false, |node, time| {
            fail_if(node == 3 && time.as_secs() < 29, "not yet")
        })
        .await;
        assert_eq!((missed.len(), seconds), (0, 29));
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_refuses_is_asked_until_the_deadline_unless_it_may_be_a_standby() {
        for (has_standbys, expected_seconds) in [(false, 30), (true, 0)] {
            let (missed, seconds) =
                read(has_standbys, |node, _| fail_if(node == 3, "not here")).await;

            assert_eq!((missed.len(), seconds), (1, expected_seconds));
            assert_eq!((missed[0].node, missed[0].refused), (3, true));
            assert_eq!(missed[0].why.as_deref(), Some("not here"));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_timeout_is_no_refusal() {
        let (missed, seconds) =
            read(true, |node, _| fail_if(node == 3, "the login timed out")).await;
        assert_eq!((missed[0].node, missed[0].refused, seconds), (3, false, 30));
    }

    #[tokio::test(start_paused = true)]
    async fn no_node_is_a_standby_while_none_serves() {
        let (missed, seconds) = read(true, |_, _| fail_if(true, "no primary")).await;
        assert_eq!((missed.len(), seconds), (3, 30));
    }

    #[tokio::test(start_paused = true)]
    async fn followers_are_not_waited_for_unless_one_of_them_serves() {
        let (missed, seconds) = read(false, |node, _| fail_if(node != 1, "READONLY")).await;
        assert_eq!((missed.len(), seconds), (2, 0));

        let (missed, seconds) = read(false, |node, _| fail_if(node == 3, "READONLY")).await;
        assert_eq!((missed.len(), seconds), (1, 30));
    }

    /// Reads from three nodes, each of which serves the keys of one shard, if there are that many.
    async fn read_shards(shards: i64, has_standbys: bool) -> (usize, u64) {
        let (mut run, _folder) = testing::fake_run_by_key(move |node, key, _| {
            fail_if(key % shards + 1 != i64::from(node), "elsewhere")
        });
        run.has_standbys = has_standbys;
        run.timeline().enter(Phase::FinalReads);
        run.workload().sample_keys(20);

        let began = Instant::now();
        let missed = read_everything(&Arc::new(run), Duration::from_secs(30), Duration::ZERO).await;
        (missed.unwrap().len(), began.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn every_key_must_be_served_somewhere_and_no_node_need_serve_all() {
        assert_eq!(read_shards(3, true).await, (0, 0));
        assert_eq!(read_shards(2, true).await, (0, 0));
        assert_eq!(read_shards(4, true).await, (3, 30));
    }

    #[tokio::test(start_paused = true)]
    async fn nodes_that_only_begin_to_refuse_keys_are_no_shards() {
        assert_eq!(read_shards(3, false).await, (3, 30));
    }
}
