//! Garbage collection for the distributed file system. It frees *orphans*: chunks that no file has
//! (Ghemawat, Gobioff and Leung 2003, §4.4).
//!
//! An append first writes a chunk to an erasure-coded store (`self.chunks`), in which each chunk is
//! a register that holds a text. It then adds the chunk to its file in the *names* (`self.names`):
//! the replicated log of paths and their chunks. An orphan remains if the second step fails, or if
//! a node crashes in the middle of an append or a delete.
//!
//! Only the node that wrote a chunk can add it to a file. So each node *sweeps* its own chunks, and
//! frees those for which this can no longer happen. Either the append has ended, or it dates from
//! before a restart, and the node's copy of the names has all calls from that time.
//!
//! The node's field `sweep` holds a `Sweep` in a wrapper that only affects hashing, hence
//! `sweep.0`.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_erasure::KEEPERS;
use tribunal_erasure::texts::TextCall;
use tribunal_own::limits::batch_length;
use tribunal_own::objects::KeyedCall;
use tribunal_own::{Cluster, Host, Judgement, Model, NodeId, Outcome, RequestId};

use super::namespace::{NameCall, NameReturn, Namespace};
use super::tree::TreeReturn;
use super::{FileTask, Files, NO_JOB, OWNER_SHIFT};

/// A sweep looks at all chunks, so it must be rarer if there are many. The next sweep is delayed by
/// one heartbeat for this many chunks.
const CHUNKS_PER_BEAT: usize = 1000;

/// The maximum number of chunks that one sweep frees.
const FREED_MAX: usize = 256;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Sweep {
    /// The chunk of each open append.
    pub(super) appending: BTreeMap<RequestId, u64>,
    /// The number of heartbeats until the next sweep.
    beats_to_wait: usize,
}

impl Files {
    /// Frees a chunk by overwriting it with an empty text. A chunk is otherwise written only once,
    /// so any overwritten chunk is free. The store cannot forget the key, or a delayed message of
    /// the first write would bring the chunk back. `NO_JOB` says that no request waits for the
    /// outcome.
    pub(super) fn free(&mut self, chunk: u64, host: &mut Host<'_, Self>) {
        self.call_chunk(NO_JOB, chunk, TextCall::Write(String::new()), host);
    }

    /// If the request was an append that has failed, frees its chunk.
    pub(super) fn end_append(
        &mut self,
        request: RequestId,
        outcome: &Outcome<NameReturn>,
        host: &mut Host<'_, Self>,
    ) {
        // `Told(Behind(offset))` is the response to a successful append, so a file has the chunk.
        // After an unknown outcome, a file may have it too, and a later sweep decides.
        let may_be_named = matches!(
            outcome,
            Outcome::Ok(NameReturn::Told(TreeReturn::Behind(_))) | Outcome::Unknown(_)
        );
        if let Some(chunk) = self.sweep.0.appending.remove(&request)
            && !may_be_named
        {
            self.free(chunk, host);
        }
    }

    /// Looks for orphans among the node's own chunks, unless earlier ones are still being freed.
    pub(super) fn sweep(&mut self, host: &mut Host<'_, Self>) {
        if self.sweep.0.beats_to_wait > 0 {
            self.sweep.0.beats_to_wait -= 1;
            return;
        }
        // `jobs` has the node's tasks in progress. `waits` maps each open call to the store to the
        // job that waits for it.
        let is_freeing = self.waits.values().any(|job| *job == NO_JOB);
        let is_catching_up = || self.jobs.values().any(|job| *job == FileTask::CatchingUp);
        if is_freeing || is_catching_up() {
            return;
        }

        let mut in_use = self.named_chunks();
        in_use.extend(self.sweep.0.appending.values());
        // The keys of this node's chunks have its id in their highest byte.
        let first = u64::from(host.id().0) << OWNER_SHIFT;
        let own = first..=first + ((1 << OWNER_SHIFT) - 1);
        let not_freed = self.chunks.texts_not_overwritten(own);
        let freed_max = batch_length(FREED_MAX, host.setup());
        let orphans = Vec::from_iter(not_freed.filter(|it| !in_use.contains(it)).take(freed_max));

        // Estimate the work of this sweep: the chunks in use or, if they are more, those that the
        // node has written since its start.
        let looked_at = in_use.len().max(self.written as usize);
        self.sweep.0.beats_to_wait = looked_at / batch_length(CHUNKS_PER_BEAT, host.setup());
        // A call from before a restart may still add one of these chunks to a file. That is ruled
        // out once a new call of this node has passed through the log, so send one first.
        if !orphans.is_empty() && !self.names.shows_earlier_calls(host.id()) {
            return self.catch_up(host);
        }
        for chunk in orphans {
            self.free(chunk, host);
        }
    }

    /// Sends a harmless lookup through the log of names, to bring this node's copy up to date.
    fn catch_up(&mut self, host: &mut Host<'_, Self>) {
        let job = self.add_task(FileTask::CatchingUp);
        let call = KeyedCall {
            key: 0,
            call: NameCall::Look(String::new()),
        };
        let outcomes = self.names.on_request(RequestId(job), call, host);
        self.on_name_outcomes(outcomes, host);
    }

    /// Returns the chunks of all files, according to this node's copy of the names.
    fn named_chunks(&self) -> BTreeSet<u64> {
        let chunks = self.names.held().values().flat_map(Namespace::all_chunks);
        chunks.map(|chunk| chunk.key).collect()
    }
}

/// Compares the disks with the newest names: no chunk of a file is freed, and all others are.
pub(super) fn disks_have_the_chunks_of_files(
    model: &Model<Files>,
    cluster: &Cluster<Files>,
) -> Judgement {
    // `believed` returns a node's state in memory, even while its outputs wait for its disk.
    let nodes = cluster.nodes().map(|node| cluster.believed(node));
    let newest = nodes.max_by_key(|node| node.names.applied());
    let named = newest.map(|node| node.named_chunks()).unwrap_or_default();
    let on_disk = |node| cluster.durable(node).chunks.texts_written_once();
    let stored: BTreeSet<u64> = cluster.nodes().flat_map(on_disk).collect();

    if let Some(chunk) = named.difference(&stored).next() {
        return Err(format!("a file has chunk {chunk:x}, which was freed"));
    }

    // A node finds its orphans by listing its own part of the store. With the setting `keepers`,
    // only that many nodes have such a part; 0 means all. The other nodes cannot find the chunks
    // that they wrote before a crash, so their orphans are tolerated.
    let keepers = u64::from(model.setup_of(NodeId(1)).setting(KEEPERS.name));
    let is_of_keeper = |chunk: &&u64| keepers == 0 || *chunk >> OWNER_SHIFT <= keepers;
    match stored.difference(&named).find(is_of_keeper) {
        Some(chunk) => Err(format!("chunk {chunk:x} is on a disk, but in no file")),
        None => Ok(()),
    }
}
