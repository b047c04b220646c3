//! Tests that nodes with 100 MB of state and the default settings recover, and that replicas catch
//! up.
//!
//! Clients would need far too long to write this much, so a test writes one node's first journal.
//! The nodes produce all other files themselves.

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};
use tokio::sync::Mutex;
use tokio::task::{JoinSet, LocalSet};
use tribunal_histories::Value;
use tribunal_machine::object::Part;
use tribunal_machine::snapshot::Snapshot;
use tribunal_machine::{Machine, NodeId};
use tribunal_runtime::adapter::{Client, Completion, Invocation};
use tribunal_runtime::runtime::{CHECKPOINT_BYTES, Identity, Journal};
use {tribunal_paxos as paxos, tribunal_raft as raft};
use {tribunal_two_phase as two_phase, tribunal_zab as zab};

use super::cluster::{Cluster, read, until_within, write};

const STATE_BYTES: u64 = 100_000_000;

/// The number of keys. A key takes 20 bytes with its value, because both are large numbers.
const KEYS: u64 = STATE_BYTES / 20;

/// The number of entries that the second snapshot adds to the first.
const WRITES: i64 = 10_100;

/// The time for one stage. With little optimisation on a busy host, the longest took a minute.
const STAGE_LIMIT: Duration = Duration::from_secs(300);

/// A lock that runs these tests one at a time, because a cluster needs gigabytes of memory.
static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());

/// Returns a key and its value. The keys are even, so that the first of two shards owns all of
/// them.
fn entry(index: u64) -> (u64, i64) {
    ((1 << 62) + 2 * index, i64::MAX - index as i64)
}

/// Returns a hundred entries from all over the state, and the last entry.
fn samples() -> impl Iterator<Item = (u64, i64)> {
    let indexes = (0..KEYS).step_by(KEYS as usize / 100);
    indexes.chain([KEYS - 1]).map(entry)
}

fn snapshot<H>(head: H) -> Snapshot<H> {
    let entries = (0..KEYS).map(entry);
    let parts = entries.map(|(key, value)| Part::Value(key, value));
    Snapshot {
        head,
        parts: parts.collect(),
    }
}

/// Creates a cluster in which only n1 has a journal, with these records.
fn cluster_with<M: Machine>(nodes: u8, records: Vec<M::Record>) -> Cluster {
    let mut cluster = Cluster::new(M::NAME, nodes);
    for plan in &mut cluster.plans {
        // A trace would hash the whole state, and repeat every chunk.
        plan.trace = None;
    }

    let identity = Identity::new::<M>(&cluster.plan(1).cluster, NodeId(1));
    let mut journal = Journal::<M>::open(&cluster.data(1), &identity, CHECKPOINT_BYTES).unwrap();
    journal.append(&[records]).unwrap();
    cluster
}

/// Waits for the end of a stage, and prints its time.
async fn stage<T>(what: &str, get: impl AsyncFnMut() -> Option<T>) -> T {
    let begun = Instant::now();
    let found = until_within(STAGE_LIMIT, what, get).await;
    println!("{what}: {:.1?}", begun.elapsed());
    found
}

/// Waits until the nodes have a leader, and have all applied the same, at least up to `position`.
async fn agree(cluster: &Cluster, nodes: &[u8], position: u64, what: &str) {
    let digests = stage(what, async || {
        let mut statuses = Vec::new();
        for node in nodes {
            statuses.push(cluster.status(*node).await?);
        }

        let applied = statuses.iter().find(|status| status.leads)?.applied;
        if applied < position || statuses.iter().any(|status| status.applied != applied) {
            return None;
        }
        statuses.iter().map(|status| status.digest).collect()
    });
    let digests: BTreeSet<u64> = digests.await;
    assert_eq!(digests.len(), 1, "{what}");
}

async fn wait_for_checkpoint(cluster: &Cluster, node: u8) {
    let is_whole_state = |file: &fs::DirEntry| {
        file.file_name().to_string_lossy().starts_with("checkpoint")
            && file.path().extension().is_none()
            && file.metadata().is_ok_and(|data| data.len() >= STATE_BYTES)
    };
    stage(&format!("n{node} has a checkpoint of 100 MB"), async || {
        let files = fs::read_dir(cluster.data(node)).unwrap();
        files.flatten().find(is_whole_state)
    })
    .await;
}

/// Repeats an operation until it succeeds. A node that loads a snapshot serves nothing, so this may
/// take as long as a stage.
async fn perform(client: &mut dyn Client, invocation: &Invocation) -> Value {
    until_within(STAGE_LIMIT, &invocation.f, async || {
        match client.invoke(invocation).await {
            Completion::Ok(value) => Some(value),
            _ => None,
        }
    })
    .await
}

/// Writes with a hundred clients, so that many writes share a sync.
async fn write_many(cluster: &Cluster) {
    let begun = Instant::now();
    let mut writers = JoinSet::new();
    for first in 1..=100 {
        let mut client = cluster.client(1, true);
        writers.spawn_local(async move {
            for key in (first..=WRITES).step_by(100) {
                perform(&mut *client, &write(key, key)).await;
            }
        });
    }
    writers.join_all().await;
    println!("{WRITES} writes: {:.1?}", begun.elapsed());
}

/// Makes a node compact its log beyond `position`, and returns the position that it has applied. By
/// itself, the node would compact only after 100 MB of new entries.
async fn compact_beyond(cluster: &Cluster, node: u8, position: u64) -> u64 {
    stage(&format!("n{node} compacts its log"), async || {
        let status = cluster.status(node).await?;
        if status.compacted > position {
            return Some(status.applied);
        }
        if status.applied > position {
            cluster.ask(node, r#"{"type": "compact"}"#).await;
        }
        None
    })
    .await
}

/// Tests a cluster of three nodes, in which n1 has the state as a snapshot that ends at `position`.
async fn catches_up_and_recovers(mut cluster: Cluster, position: u64) {
    cluster.start(1);
    cluster.start(2);
    agree(
        &cluster,
        &[1, 2],
        position,
        "n2 catches up to form a quorum",
    )
    .await;

    LocalSet::new().run_until(write_many(&cluster)).await;

    // The other nodes replace their snapshots while n3 needs a snapshot.
    cluster.start(3);
    let further = position + WRITES as u64 / 2;
    compact_beyond(&cluster, 1, further).await;
    let position = compact_beyond(&cluster, 2, further).await;

    agree(
        &cluster,
        &[1, 2, 3],
        position,
        "n3 catches up with a quorum",
    )
    .await;
    wait_for_checkpoint(&cluster, 3).await;

    // Only the nodes that received the state return.
    for node in cluster.numbers() {
        cluster.kill(node);
    }
    cluster.start(2);
    cluster.start(3);
    agree(&cluster, &[2, 3], position, "n2 and n3 recover").await;

    let mut client = cluster.client(3, true);
    let written = (WRITES - 100..=WRITES).map(|key| (key as u64, key));
    for (key, value) in samples().chain(written) {
        let found = perform(&mut *client, &read(key as i64)).await;
        assert_eq!(found, Value::Int(value), "key {key}");
    }
    perform(&mut *client, &write(0, 1)).await;
}

/// Returns the records of a transaction that has written all keys on n1.
fn committed_shard() -> Vec<two_phase::Record> {
    let txn = two_phase::TxnId {
        stamp: 1,
        coordinator: NodeId(1),
        incarnation: 1,
    };
    let entries = (0..KEYS).map(entry);
    let writes = entries.map(|(key, value)| (key, two_phase::Value::Number(value)));
    let prepared = two_phase::Prepared {
        execution: two_phase::Execution {
            incarnation: 1,
            serial: 1,
        },
        writers: [NodeId(1)].into(),
        writes: writes.collect(),
    };
    vec![
        two_phase::Record::Incarnation(1),
        two_phase::Record::Prepared { txn, prepared },
        two_phase::Record::Decided { txn, commit: true },
        two_phase::Record::Forgotten { txn },
    ]
}

/// Repeats a transaction at n2 until it commits, and returns its results.
async fn commit(cluster: &Cluster, operations: Json, what: &str) -> Json {
    let body = json!({ "type": "txn", "txn": operations }).to_string();
    stage(what, async || cluster.ask(2, &body).await.remove("seen")).await
}

mod long_sweeps {
    use super::*;

    #[tokio::test]
    #[ignore = "a long sweep: run by .ci/run all"]
    async fn raft_catches_up_and_recovers() {
        let _turn = ONE_AT_A_TIME.lock().await;
        let base = raft::Position {
            term: 1,
            index: KEYS,
        };
        let snapshot = snapshot(raft::Head {
            last: base,
            membership: raft::Membership::of_voters(&[1, 2, 3].map(NodeId).into()),
            membership_index: 0,
        });
        let records = vec![
            raft::Record::Vote {
                term: 1,
                vote: Some(NodeId(1)),
            },
            raft::Record::Snapshot { snapshot, base },
        ];
        catches_up_and_recovers(cluster_with::<raft::Raft>(3, records), KEYS).await;
    }

    #[tokio::test]
    #[ignore = "a long sweep: run by .ci/run all"]
    async fn paxos_catches_up_and_recovers() {
        let _turn = ONE_AT_A_TIME.lock().await;
        let records = vec![
            paxos::Record::Promise(paxos::Ballot {
                round: 1,
                node: NodeId(1),
            }),
            paxos::Record::Snapshot {
                snapshot: snapshot(KEYS),
                base: KEYS,
            },
        ];
        catches_up_and_recovers(cluster_with::<paxos::Paxos>(3, records), KEYS).await;
    }

    #[tokio::test]
    #[ignore = "a long sweep: run by .ci/run all"]
    async fn zab_catches_up_and_recovers() {
        let _turn = ONE_AT_A_TIME.lock().await;
        let last = zab::Zxid {
            epoch: 1,
            counter: KEYS as u32,
        };
        let records = vec![
            zab::Record::Promise(zab::Promise {
                epoch: 1,
                to: NodeId(1),
            }),
            zab::Record::Synchronized(zab::Synchronized {
                epoch: 1,
                snapshot: Some(snapshot(last)),
                ..zab::Synchronized::default()
            }),
        ];
        catches_up_and_recovers(cluster_with::<zab::Zab>(3, records), last.number()).await;
    }

    /// A shard has no replicas, so there is nothing to catch up.
    #[tokio::test]
    #[ignore = "a long sweep: run by .ci/run all"]
    async fn two_phase_commit_recovers() {
        let _turn = ONE_AT_A_TIME.lock().await;
        let mut cluster = cluster_with::<two_phase::TwoPhase>(2, committed_shard());
        cluster.start_all();
        let writes = json!([["w", 0, 7], ["w", 1, 8]]);
        commit(&cluster, writes, "n1 recovers from its journal").await;
        wait_for_checkpoint(&cluster, 1).await;

        cluster.kill(1);
        cluster.kill(2);
        cluster.start_all();

        let entries = || samples().chain([(0, 7), (1, 8)]);
        let reads = entries().map(|(key, _)| json!(["r", key, null])).collect();
        let seen = commit(&cluster, reads, "n1 recovers from its checkpoint").await;
        assert_eq!(seen, entries().map(|(_, value)| value).collect::<Json>());
    }
}
