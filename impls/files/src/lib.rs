//! A small distributed file system.
//!
//! The paths, and the chunks of each file, are in a log that Raft replicates: the *names*. The
//! chunks are texts in an erasure-coded store ([`tribunal_erasure`]), which watches its nodes, and
//! spreads the pieces over them by consistent hashing ([`tribunal_own::ring`]). A chunk never
//! changes, and is written before its name: an append stores a chunk, and then adds it to the
//! file's list. The node that wrote a chunk frees it once no file has it.
//!
//! The file system has folders and append-only files, and shows how a replicated log and coded
//! storage make up one system. It cannot be mounted, keeps all data in memory, and has no
//! permissions and no writes in the middle of a file. `tribunal files` is its client.
//!
//! # Start here
//!
//! [`Files`] is the protocol, and [`system`] has its model and its server. This example checks
//! every state of a small cluster:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_search::report::Verdict;
//! use tribunal_search::{Bounds, CheckOptions, Limit};
//!
//! let model = (tribunal_files::system().model)();
//! // Only n1 keeps the log, which leaves fewer states than Raft.
//! let bounds = Bounds::of(2).with(Limit::Operations, 1).with_setting(model.settings(), "log", 0);
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert_eq!(report.verdict, Verdict::Valid);
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```
//!
//! # Guarantees
//!
//! An append returns the offset at which the new text begins, as in Ghemawat et al., "The Google File
//! System" (2003). A read can fail if its file is deleted meanwhile. A folder cannot be moved into
//! itself.
//!
//! A chunk is freed when its file is deleted or its append fails. After a crash, the node that
//! wrote a chunk frees it if no file has it. The node finds such *orphans* by listing its own
//! pieces, so it must return, and be one of those that store pieces (the setting `keepers`). A
//! freed chunk leaves a few bytes on each node.
//!
//! To stay small, most searches keep the log and the chunks on one node. `simulate` and `run` use the
//! whole system.
//!
//! # After the faults
//!
//! At the end of a simulation, *Nothing Is Left Behind* requires that the disks have the chunks of
//! all files and no others, if all nodes are healed.
//!
//! # Trying it
//!
//! ```sh
//! tribunal run files --time 1s --faults none --leave-running
//! tribunal files put notes.txt notes --at ADDRESS
//! ```
//!
//! To see the replication, kill a node and read the file from another one.
//! `pgrep -af 'tribunal node files'` lists the nodes, and a killed one is not restarted. Wait some
//! seconds before you kill a second node, so that the others can exclude the first and rebuild its
//! data.

// A node embeds two protocols, `names` and `chunks`, and tracks each request as a job (`FileTask`):
//
// - An append is `Writing` its chunk, and then `Naming` it in the file.
// - A read is `Naming` to get the file's list of chunks, and then `Reading` them all.
// - Any other request is only `Naming`.
//
// `on_name_outcomes` and `on_chunk_outcomes` move a job on when one of its calls ends.
//
// The module `orphans` has the methods that free chunks: `free`, `end_append`, and `sweep`, which
// runs at each heartbeat. A sweep may need a job of its own, `CatchingUp`.
//
// `host.is(…)` and `has_bug(…)` are true only if that seeded bug is turned on.

mod bugs;
pub mod namespace;
mod orphans;
pub mod tree;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tribunal_own::folders::FolderGuard;
use tribunal_own::later_bugs::HashedIfSet;
use tribunal_own::limits::{BATCH_LIMIT, QUEUE_IS_FULL, QUEUE_LIMIT, is_queue_full, size_of_call};
use tribunal_own::objects::{Keyed, KeyedCall};
use tribunal_own::replicated::{self, COMPACT, LOG, ReplicaDisk};
use tribunal_own::{
    Bounds, Bug, CallOf, Cluster, Disk, Embeds, Fix, Host, Judgement, Limit, Model, Node, NodeId,
    Outcome, Outcomes, Profile, Property, Protocol, Registration, Replicated, RequestId, Setting,
    Setup, Subprotocol, beginning_with,
};

use self::bugs::{KEEPS_ORPHANS, NEVER_REFUSES, TRUSTS_EMPTY_FOLDER};
use self::namespace::{Chunk, NameCall, NameReturn, Namespace};
use self::orphans::Sweep;
use self::tree::{DELETED, FOLDERS, REMOVED, Tree, TreeCall, TreeReturn};
use tribunal_erasure::texts::TextCall;
use tribunal_erasure::{self as erasure, Erasure, KEEPERS, PARITY, PATIENCE, tolerated_failures};

/// Independent trees of paths. Every request has a numeric key that selects its tree.
type Namespaces = Keyed<Namespace>;
type NameStore = Replicated<Namespaces>;
type StoreCall = KeyedCall<NameCall>;

/// The messages between nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// A message of the log of names.
    Names(replicated::Message<StoreCall>),
    /// A message of the store of chunks.
    Chunks(erasure::Message),
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A timer for names.
    Names(replicated::Timer),
    /// A timer for chunks.
    Chunks(erasure::Timer),
}

/// A record on disk.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Saved {
    /// The node writes its first chunk since its start.
    Started,
    /// A record of the log of names.
    Names(replicated::Saved<StoreCall>),
    /// A record of the store of chunks.
    Chunks(erasure::Saved),
}

/// The state that survives a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Durable {
    starts: u64,
    names: ReplicaDisk<StoreCall>,
    chunks: erasure::Durable,
}

impl Disk for Durable {
    type Saved = Saved;

    fn save(&mut self, saved: &Saved) {
        match saved {
            Saved::Started => self.starts += 1,
            Saved::Names(saved) => self.names.save(saved),
            Saved::Chunks(saved) => self.chunks.save(saved),
        }
    }

    /// The pieces of chunks are *bulk* data: they lie outside the journal, where a disk may damage
    /// them.
    const HAS_BULK: bool = true;

    fn damage(&mut self) -> bool {
        self.chunks.damage()
    }
}

/// A job in progress, usually for a client's request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum FileTask {
    /// A chunk is being written; the call to the names follows.
    Writing(RequestId, StoreCall),
    /// The call to the names is open.
    Naming(RequestId),
    /// Chunks are being read: the length of each, and its text once it has arrived.
    Reading(RequestId, Vec<(u64, Option<String>)>),
    /// A harmless call to the names is open. A sweep sends it to bring this node's copy of the
    /// names up to date, before it takes any chunk for an orphan.
    CatchingUp,
}

impl FileTask {
    /// Returns the bytes that a client's request holds or is fetching; `None` for a job without a
    /// client. The log of names limits the bytes of its own calls.
    fn size_of_request(&self) -> Option<u64> {
        match self {
            FileTask::Writing(_, keyed) => match &keyed.call {
                NameCall::Append(path, chunk) => Some(path.len() as u64 + chunk.length),
                other => Some(size_of_call(other)),
            },
            FileTask::Reading(_, texts) => Some(texts.iter().map(|(length, _)| length).sum()),
            FileTask::Naming(_) => Some(0),
            FileTask::CatchingUp => None,
        }
    }
}

/// A placeholder for the job and position of a call to the chunks whose outcome is not needed.
const NO_JOB: (u64, usize) = (0, 0);

/// The shift of the highest byte of a chunk's key, which holds the node that wrote the chunk.
const OWNER_SHIFT: u32 = 56;

/// One node of the file system.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Files {
    /// The log of names. `held()` returns this node's copy of its state.
    names: Subprotocol<NameStore>,
    chunks: Subprotocol<Erasure>,
    /// The number of the node's starts in which it has written a chunk.
    starts: u64,
    /// The number of chunks that the node has written since its start.
    written: u64,
    /// The jobs in progress, by number.
    jobs: BTreeMap<u64, FileTask>,
    /// The counter from which jobs and calls to the chunks get their numbers.
    asked: u64,
    /// For each open call to the chunks, its job. A read also needs the chunk's position in the
    /// file.
    waits: BTreeMap<RequestId, (u64, usize)>,
    /// The state of the search for orphaned chunks. `HashedIfSet` leaves a default value out of the
    /// node's hash, so that traces of earlier releases still match.
    sweep: HashedIfSet<Sweep>,
}

impl Files {
    fn add_task(&mut self, job: FileTask) -> u64 {
        self.asked += 1;
        self.jobs.insert(self.asked, job);
        self.asked
    }

    fn is_full(&self, setup: &Setup) -> bool {
        let sizes = self.jobs.values().filter_map(FileTask::size_of_request);
        is_queue_full::<Self>(sizes, setup) && !setup.has_bug(NEVER_REFUSES)
    }

    /// Allocates a chunk with a unique key, which consists of the node, the number of its start,
    /// and a counter.
    fn new_chunk(&mut self, text: &str, host: &mut Host<'_, Self>) -> Chunk {
        // The counter begins at 1 again after a restart, so the first chunk saves a new start
        // number.
        if self.written == 0 && !host.is("chunks-named-again") {
            self.starts += 1;
            host.save(Saved::Started);
        }
        self.written += 1;
        Chunk {
            key: u64::from(host.id().0) << OWNER_SHIFT | self.starts << 32 | self.written,
            length: text.len() as u64,
        }
    }

    /// Sends a call to the log of names, as a job for this request.
    fn call_names(&mut self, request: RequestId, call: StoreCall, host: &mut Host<'_, Self>) {
        let job = self.add_task(FileTask::Naming(request));
        let outcomes = self.names.on_request(RequestId(job), call, host);
        self.on_name_outcomes(outcomes, host);
    }

    /// Reads or writes the chunk with this key, on behalf of a job.
    fn call_chunk(
        &mut self,
        (job, position): (u64, usize),
        key: u64,
        call: TextCall,
        host: &mut Host<'_, Self>,
    ) {
        self.asked += 1;
        let id = RequestId(self.asked);
        self.waits.insert(id, (job, position));
        let outcomes = self.chunks.on_request(id, KeyedCall { key, call }, host);
        self.on_chunk_outcomes(outcomes, host);
    }

    fn on_name_outcomes(&mut self, outcomes: Outcomes<NameReturn>, host: &mut Host<'_, Self>) {
        for (RequestId(job), outcome) in outcomes {
            let Some(FileTask::Naming(request)) = self.jobs.remove(&job) else {
                continue;
            };
            // If this was an append that has failed, free its chunk.
            self.end_append(request, &outcome, host);

            match outcome {
                // The log has produced the complete response for the client.
                Outcome::Ok(NameReturn::Told(reply)) => host.answer(request, reply),
                Outcome::Ok(NameReturn::Chunks(chunks)) => self.read_chunks(request, chunks, host),
                Outcome::Ok(NameReturn::Deleted(chunks)) => {
                    host.answer(request, TreeReturn::Done);
                    for chunk in chunks {
                        self.free(chunk.key, host);
                    }
                }
                Outcome::Never(why) => host.refuse(request, &why),
                Outcome::Unknown(why) => host.doubt(request, &why),
                // The log never redirects: it forwards calls to its leader itself.
                Outcome::Redirect(_) => {}
            }
        }
    }

    fn read_chunks(&mut self, request: RequestId, chunks: Vec<Chunk>, host: &mut Host<'_, Self>) {
        if chunks.is_empty() {
            return host.answer(request, TreeReturn::Text(String::new()));
        }
        // The size of the file is known only at this point, and other reads may have been accepted
        // meanwhile.
        if self.is_full(host.setup()) {
            return host.refuse(request, QUEUE_IS_FULL);
        }

        let missing = chunks.iter().map(|chunk| (chunk.length, None));
        let job = self.add_task(FileTask::Reading(request, missing.collect()));
        for (position, chunk) in chunks.into_iter().enumerate() {
            self.call_chunk((job, position), chunk.key, TextCall::Read, host);
        }
    }

    fn on_chunk_outcomes(&mut self, outcomes: Outcomes<Option<String>>, host: &mut Host<'_, Self>) {
        for (id, outcome) in outcomes {
            let Some((job, position)) = self.waits.remove(&id) else {
                continue;
            };
            // Every call ends with `Ok`. An embedded store never refuses a request, and repeats it
            // until it succeeds.
            let Outcome::Ok(stored) = outcome else {
                continue;
            };
            match self.jobs.get_mut(&job) {
                // The chunk is stored, so the file may now refer to it.
                Some(FileTask::Writing(..)) => {
                    if let Some(FileTask::Writing(request, call)) = self.jobs.remove(&job) {
                        if host.is("answers-before-the-name") {
                            // This bug does not know the offset of the appended text yet.
                            let offset = 0;
                            host.answer(request, TreeReturn::Behind(offset));
                        }
                        self.call_names(request, call, host);
                    }
                }
                Some(FileTask::Reading(request, texts)) => {
                    let (length, text) = &mut texts[position];
                    // A freed chunk reads as an empty text, so a wrong length counts as missing.
                    *text = stored.filter(|stored| stored.len() as u64 == *length);
                    if text.is_none() {
                        host.refuse(*request, "a chunk of the file is missing");
                    } else if texts.iter().all(|(_, text)| text.is_some()) {
                        let whole = texts.iter_mut().filter_map(|(_, text)| text.take());
                        host.answer(*request, TreeReturn::Text(whole.collect()));
                    } else {
                        continue;
                    }
                    self.jobs.remove(&job);
                }
                _ => {}
            }
        }
    }

    /// Begins an append in the tree `key`: writes the chunk, and keeps the call that will name it.
    fn append(
        &mut self,
        request: RequestId,
        key: u64,
        (path, text): (String, String),
        host: &mut Host<'_, Self>,
    ) {
        let chunk = self.new_chunk(&text, host);
        if !host.setup().has_bug(KEEPS_ORPHANS) {
            // No file has the chunk yet, but it must not be freed as an orphan.
            self.sweep.0.appending.insert(request, chunk.key);
        }

        let call = if host.is("appends-to-what-it-knew") {
            self.replace_known_chunks(key, path, chunk)
        } else {
            NameCall::Append(path, chunk)
        };
        let call = KeyedCall { key, call };
        if host.is("names-before-chunks") {
            self.call_names(request, call, host);
            return self.call_chunk(NO_JOB, chunk.key, TextCall::Write(text), host);
        }

        let job = self.add_task(FileTask::Writing(request, call));
        self.call_chunk((job, 0), chunk.key, TextCall::Write(text), host);
    }
}

// The wrong steps of seeded bugs. Each relies on this node's copy of the names, which may be old.
impl Files {
    /// Returns the chunks of a file in the tree `key`, according to the copy.
    fn known_chunks(&self, key: u64, path: &str) -> Option<&Vec<Chunk>> {
        let tree = self.names.held().get(&key);
        tree.and_then(|names| names.chunks(path))
    }

    /// Returns a call that appends `chunk` by overwriting the file's whole list of chunks.
    fn replace_known_chunks(&self, key: u64, path: String, chunk: Chunk) -> NameCall {
        let known = self.known_chunks(key, &path);
        let chunks = known
            .into_iter()
            .flatten()
            .copied()
            .chain([chunk])
            .collect();
        NameCall::Replace(path, chunks)
    }

    fn read_known_chunks(
        &mut self,
        request: RequestId,
        key: u64,
        path: &str,
        host: &mut Host<'_, Self>,
    ) {
        match self.known_chunks(key, path).cloned() {
            Some(chunks) => self.read_chunks(request, chunks, host),
            None => host.answer(request, TreeReturn::Missing),
        }
    }

    /// Renames a file with two calls: one creates the new name, and one deletes the old.
    fn rename_in_two_steps(
        &mut self,
        request: RequestId,
        key: u64,
        (from, to): (String, String),
        host: &mut Host<'_, Self>,
    ) {
        let Some(chunks) = self.known_chunks(key, &from).cloned() else {
            return host.answer(request, TreeReturn::Missing);
        };
        let call = NameCall::Replace(to, chunks);
        let call = KeyedCall { key, call };
        // No job has the number 0, so the outcome of this first step is ignored.
        let outcomes = self.names.on_request(RequestId(0), call, host);
        self.on_name_outcomes(outcomes, host);

        let call = NameCall::Delete(from);
        self.call_names(request, KeyedCall { key, call }, host);
    }
}

impl Protocol for Files {
    const NAME: &'static str = "files";
    const ABOUT: &'static str =
        "small distributed file system: names replicated by Raft, contents erasure-coded";
    type Message = Message;
    type Timer = Timer;
    type Disk = Durable;
    type Object = Keyed<Tree>;

    fn start(disk: &Durable, host: &mut Host<'_, Self>) -> Self {
        Files {
            names: Subprotocol::start(&disk.names, host),
            chunks: Subprotocol::start(&disk.chunks, host),
            starts: disk.starts,
            written: 0,
            jobs: BTreeMap::new(),
            asked: 0,
            waits: BTreeMap::new(),
            sweep: HashedIfSet::default(),
        }
    }

    fn on_request(&mut self, request: RequestId, keyed: CallOf<Self>, host: &mut Host<'_, Self>) {
        if self.is_full(host.setup()) {
            return host.refuse(request, QUEUE_IS_FULL);
        }

        let key = keyed.key;
        let call = match keyed.call {
            TreeCall::Append { path, text } => {
                return self.append(request, key, (path, text), host);
            }
            TreeCall::Read(path) if host.is("looks-at-its-own-names") => {
                return self.read_known_chunks(request, key, &path, host);
            }
            TreeCall::Rename { from, to } if host.is("renames-in-two-steps") => {
                return self.rename_in_two_steps(request, key, (from, to), host);
            }
            TreeCall::Create(path) => NameCall::Create(path),
            TreeCall::MakeFolder(path) => NameCall::MakeFolder(path),
            TreeCall::Read(path) => NameCall::Look(path),
            TreeCall::List(path) => NameCall::List(path),
            TreeCall::Rename { from, to } => NameCall::Rename(from, to),
            TreeCall::Delete(path) => NameCall::Delete(path),
        };
        self.call_names(request, KeyedCall { key, call }, host);
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Names(message) => {
                let outcomes = self.names.on_message(from, message, host);
                self.on_name_outcomes(outcomes, host);
            }
            Message::Chunks(message) => {
                let outcomes = self.chunks.on_message(from, message, host);
                self.on_chunk_outcomes(outcomes, host);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, host: &mut Host<'_, Self>) {
        match timer {
            Timer::Names(timer) => {
                let outcomes = self.names.on_timer(timer, host);
                self.on_name_outcomes(outcomes, host);
            }
            Timer::Chunks(timer) => {
                let outcomes = self.chunks.on_timer(timer, host);
                self.on_chunk_outcomes(outcomes, host);
                if timer == erasure::Timer::Beat && !host.setup().has_bug(KEEPS_ORPHANS) {
                    self.sweep(host);
                }
            }
        }
    }

    fn repairs(&self, setup: &Setup) -> bool {
        self.chunks.repairs(setup)
    }

    fn properties() -> Vec<Property<Self>> {
        let about = "every chunk that a file refers to is completely written";
        vec![Property::always(
            "Names Lead to Chunks",
            about,
            |_, cluster| {
                let has =
                    |node, chunk: &Chunk| cluster.durable(node).chunks.has_finished(chunk.key);
                let is_there = |chunk: &&Chunk| cluster.nodes().any(|node| has(node, chunk));
                // `shown` skips the nodes whose outputs still wait for their disks.
                let known = cluster.nodes().filter_map(|node| cluster.shown(node));
                let mut chunks = known.flat_map(|node| {
                    let trees = node.names.held().values();
                    trees.flat_map(Namespace::all_chunks)
                });
                match chunks.find(|chunk| !is_there(chunk)) {
                    None => Ok(()),
                    Some(chunk) => Err(format!("chunk {:x} is on no disk", chunk.key)),
                }
            },
        )]
    }

    const BUGS: &'static [Bug] = bugs::BUGS;
    const FIXES: &'static [Fix] = bugs::FIXES;
    const SETTINGS: &'static [Setting] = &[
        PARITY,
        KEEPERS,
        PATIENCE,
        LOG,
        COMPACT,
        QUEUE_LIMIT,
        BATCH_LIMIT,
    ];
    /// The behaviour that no search or seed reaches, for the report of a valid check.
    const UNSEARCHED: Option<&'static str> = Some(
        "calls so large that their repetition must wait, reads that fill a queue with their bytes",
    );
    const STORED_SETTINGS: &'static [Setting] = &[PARITY, KEEPERS, LOG];

    /// Returns the precautions for a node that may have lost its data folder. They are stricter
    /// with `log=0`, where one node keeps the log and can answer clients without any peer.
    fn folder_guard(setup: &Setup) -> FolderGuard {
        if setup.bug == Some(TRUSTS_EMPTY_FOLDER) {
            return FolderGuard::Off;
        }
        FolderGuard::for_node(setup.setting(LOG.name) == 0)
    }

    /// Returns searches that mostly keep the log and the chunks on a single node, because both have
    /// checks of their own.
    fn profiles() -> Vec<Profile> {
        let bounds = |nodes, operations, reads| {
            let bounds = Bounds::of(nodes)
                .with_setting(Self::SETTINGS, LOG.name, 0)
                .with_setting(Self::SETTINGS, KEEPERS.name, 1);
            let bounds = bounds.with(Limit::Operations, operations);
            bounds.with(Limit::Reads, reads)
        };
        // Clients send the sample calls of `Tree::change` in order, here from a later one.
        // Create a folder, try to move it into itself, and append to a file in it.
        let folders = beginning_with::<Self>(FOLDERS, bounds(2, 3, 0));
        // Create a file, delete it, and list the root.
        let removed = beginning_with::<Self>(REMOVED, bounds(2, 3, 0));
        // Append to a file, and delete it.
        let deleted = beginning_with::<Self>(DELETED, bounds(2, 2, 1));
        let raft = bounds(2, 1, 1).with_setting(Self::SETTINGS, LOG.name, 1);
        let copies = bounds(2, 1, 1).with(Limit::Duplicates, 1);

        // A simulation chooses its settings among the values that the predefined searches use. So
        // give it two more values here, which change nothing with one keeper and without timers.
        let set = |bounds: Bounds, setting: Setting, value| {
            bounds.with_setting(Self::SETTINGS, setting.name, value)
        };
        let (folders, removed) = (set(folders, PARITY, 1), set(removed, PATIENCE, 2));

        vec![
            Profile::new("copies", copies.with(Limit::Crashes, 1))
                .finds("a duplicate message changes a file twice"),
            Profile::new("folders", folders).finds("a folder is moved into itself"),
            Profile::new("removed", removed).finds("a deleted file stays visible"),
            Profile::new("deleted", deleted).finds("a read returns part of a deleted file"),
            Profile::new("restart", bounds(1, 3, 1).with(Limit::Crashes, 1))
                .finds("a restarted node reuses the names of old chunks"),
            Profile::new("appends", bounds(2, 3, 0)).finds("two appends overwrite each other"),
            Profile::new("crash", bounds(2, 2, 1).with(Limit::Crashes, 1))
                .finds("a crash separates a file from its data"),
            Profile::new("raft", raft.with(Limit::Timers, 1))
                .finds("as in `run`, Raft replicates the names"),
            Profile::new("reads", bounds(3, 1, 2).with(Limit::InFlight, 3))
                .finds("a read uses outdated names"),
            Profile::new("renames", bounds(3, 2, 1).with(Limit::InFlight, 3))
                .finds("a file has two names during a rename"),
        ]
    }

    /// Returns whether the nodes in `core`, which are up and connected, must serve clients with the
    /// default parity.
    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        tolerated_failures(cluster.size()) >= cluster.size() - core.len()
    }

    /// Returns whether `core` is also enough with the actual settings of `parity` and `keepers`.
    fn is_enough(setup: &Setup, core: &[NodeId]) -> bool {
        Erasure::is_enough(setup, core)
    }

    /// Checks that the copies agree, and that no chunk is lost or orphaned. Only the node that
    /// wrote a chunk can free it, so the chunks are checked only if all nodes are healed.
    fn left_behind(model: &Model<Self>, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
        replicated::copies_agree(cluster, core)?;
        if core.len() < cluster.size() {
            return Ok(());
        }
        orphans::disks_have_the_chunks_of_files(model, cluster)
    }

    const HAS_LEADERS: bool = true;

    fn leads(&self) -> bool {
        self.names.leads()
    }

    /// Returns the node's position in the log and a digest of its names, which runs compare between
    /// nodes.
    fn copy(&self) -> Option<(u64, u64)> {
        self.names.copy()
    }
}

impl Embeds<Node<NameStore>> for Files {
    fn message(message: replicated::Message<StoreCall>) -> Message {
        Message::Names(message)
    }

    fn timer(timer: replicated::Timer) -> Timer {
        Timer::Names(timer)
    }

    fn saved(saved: replicated::Saved<StoreCall>) -> Saved {
        Saved::Names(saved)
    }
}

impl Embeds<Node<Erasure>> for Files {
    fn message(message: erasure::Message) -> Message {
        Message::Chunks(message)
    }

    fn timer(timer: erasure::Timer) -> Timer {
        Timer::Chunks(timer)
    }

    fn saved(saved: erasure::Saved) -> Saved {
        Saved::Chunks(saved)
    }
}

/// Returns the system for the command line. It is compiled here so that other crates need not
/// compile it.
pub fn system() -> Registration {
    Registration::new::<Files>()
}

#[doc(hidden)] // former names
pub use self::namespace as names;
