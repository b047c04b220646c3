//! Performs the reads at the end of a run: everything that clients wrote, through every node. Each
//! round reads back a part of that in the same way.
//!
//! Each node gets a few readers, which share the reads between them. A reader repeats a read that
//! fails, and gives up once its node has responded to nothing for the limit `silence`. The result
//! is a list of `MissedReads`, with an entry for each node that did not finish.
//!
//! This file starts the readers and collects their results. The module `reader` has the loops of
//! one reader, and `giving_up` decides what a reader does about a node that fails or refuses.

mod giving_up;
mod reader;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tribunal_cluster::run_state::RunState;
use tribunal_record::course::MissedReads;
use tribunal_runtime::adapter::{BoxFuture, Client, Invocation};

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

/// The progress of the reads at all nodes. Reads and nodes are identified by their positions.
struct ReadBoard {
    /// The reads that no node has completed.
    unread: BTreeSet<usize>,
    /// For each node, the reads that it has refused, and not completed since.
    refused: BTreeMap<usize, BTreeSet<usize>>,
    /// True if one node has completed all reads.
    has_node_served_all: bool,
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

/// Performs these reads once at every node that serves them. Returns false if a node stayed silent,
/// or if all nodes refused.
pub async fn read_between_rounds(
    run: &Arc<RunState>,
    reads: &[Invocation],
) -> anyhow::Result<bool> {
    let mut nodes = Vec::from_iter(0..run.client_plans().len());
    // Leave out nodes that have never responded while no fault was in place. The recovery rule,
    // which demands that a healed node serves again, expects no response from them either.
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

#[cfg(test)]
mod tests {
    use tribunal_histories::Value;
    use tribunal_report::phase::Phase;
    use tribunal_runtime::adapter::Completion;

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
    async fn nodes_that_only_begin_to_refuse_keys_are_no_shards() {
        assert_eq!(read_shards(3, false).await, (3, 30));
    }

    mod core_sweeps {
        use super::*;

        #[tokio::test(start_paused = true)]
        #[ignore = "a sweep: run by .ci/run"]
        async fn every_key_must_be_served_somewhere_and_no_node_need_serve_all() {
            assert_eq!(read_shards(3, true).await, (0, 0));
            assert_eq!(read_shards(2, true).await, (0, 0));
            assert_eq!(read_shards(4, true).await, (3, 30));
        }
    }
}
