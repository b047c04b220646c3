//! An object with a copy on every node. Each call takes effect once, in the same order on all
//! nodes.
//!
//! The order is that of Raft's log. The node that receives a call resends it to the leader until
//! its own copy has applied the call. A call that is in the log twice takes effect only once
//! (Ongaro's dissertation, §6.3).
//!
//! A client's call passes through these steps:
//!
//! 1. `on_request` numbers it and keeps it in `pending`. `submit` sends it to the leader (`Ask`),
//!    and `repeat_calls` does so again at each timeout.
//! 2. The leader adds it to the log (`append_entry`).
//! 3. Once it is committed, every node applies it to its copy (`apply`), and the node of step 1
//!    responds to the client. The copy (`ObjectReplica`) recognises a repeated call by its node,
//!    that node's start, and its number.
//!
//! To check a protocol that uses such an object, set [`LOG`] to 0: then only the first node keeps
//! the log, which gives fewer states. That node sends each entry to the others (`Agreed`), and they
//! ask for any that they lack (`Missing`). `tribunal check raft` checks Raft itself.

mod bounds;
mod replica;

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tribunal_machine::later_bugs::LaterBug;
use tribunal_machine::machine::{Input, Machine, NodeId, RequestId, Span, Wire};
use tribunal_machine::object::{self, Part};
use tribunal_machine::weight::Weigh;
use tribunal_raft::{self as raft, Command, Raft};
use tribunal_runtime::systems::ServerMachine;
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};
use tribunal_search::system::{Growth, Judgement};

pub(crate) use self::bounds::FIXES;
use self::bounds::{Load, one_message};
use self::replica::ObjectReplica;
use crate::host::Host;
use crate::limits::{batch_bytes, log_limits, size_of_call};
use crate::model::Cluster;
use crate::object::Object;
use crate::protocol::{Disk, Protocol, Setup};
use crate::subprotocol::{Embeds, step_machine};

settings! {
    /// The setting for the nodes that keep the log.
    pub LOG = "log", 1 in 0..=1:
        "where the log is kept: 1 for all nodes, by Raft; 0 for only n1, which leaves fewer states";
    /// The setting for the number of entries after which a node replaces them with a snapshot.
    pub COMPACT = "compact", 13 in 1..=32:
        "number of log entries after which a node replaces them with a snapshot, as a power of two";
}

/// The node that keeps the log if only one does.
const LOG_NODE: NodeId = NodeId(1);

/// The size in bytes of the pieces in which a copy is stored and sent.
const PART_BYTES: u64 = 1 << 10;

/// The largest [`COMPACT`] with which a simulation sees the log shrink several times.
const OFTEN_COMPACTED: u8 = 4;

/// The [`Protocol::growth`] of a protocol in which only an embedded log could grow. It tells a
/// simulation which data may grow with the number of operations. If the log is compacted often,
/// nothing may. Otherwise, the data that survives a restart may.
pub fn log_growth(setup: &Setup) -> Growth {
    let has_raft = setup.setting_or_default(&LOG) == 1;
    if has_raft && setup.setting_or_default(&COMPACT) <= OFTEN_COMPACTED {
        Growth::Nothing
    } else {
        Growth::Recoverable
    }
}

/// Checks that nodes at the same position have the same [`Protocol::copy`], as a run also requires.
/// For use in [`Protocol::left_behind`]. `core` lists the nodes that are up and connected. Nodes
/// that wait for their disks are skipped.
#[doc(hidden)] // for the built-in systems
pub fn copies_agree<P: Protocol>(cluster: &Cluster<P>, core: &[NodeId]) -> Judgement {
    let copies = core.iter().filter_map(|node| cluster.shown(*node)?.copy());
    let mut digests = BTreeMap::new();
    for (position, digest) in copies {
        if *digests.entry(position).or_insert(digest) != digest {
            return Err(format!(
                "two nodes have different copies after {position} entries"
            ));
        }
    }
    Ok(())
}

/// A call in the log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LogEntry<C> {
    from: NodeId,
    /// The number of the start (incarnation) of that node in which it made the call.
    start: u64,
    /// The number of the call within that start, from 1.
    number: u64,
    call: C,
}

/// The messages between nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message<C> {
    /// A message of Raft.
    Raft(raft::Message),
    /// A request to add this entry to the log, unless it is already there.
    Ask(LogEntry<C>),
    /// The entries of the log, from a position on. Only for a log on a single node.
    Agreed(u64, Vec<LogEntry<C>>),
    /// A request for the entries of the log, from this position on. Only for a log on a single
    /// node.
    Missing(u64),
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A timer of Raft.
    Raft(raft::Timer),
    /// The timer for resending calls that are not yet in the log.
    Again,
}

/// A record on disk.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Saved<C> {
    /// A record of Raft.
    Raft(raft::Record),
    /// The node has sent its first call since its start.
    Started,
    /// An entry of the log.
    Agreed(LogEntry<C>),
}

/// The data that survives a crash.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplicaDisk<C> {
    raft: raft::Durable,
    /// The number of `Saved::Started` records.
    starts: u64,
    /// The log, if only this node keeps it.
    log: Vec<LogEntry<C>>,
}

impl<C> Default for ReplicaDisk<C> {
    fn default() -> Self {
        ReplicaDisk {
            raft: raft::Durable::default(),
            starts: 0,
            log: Vec::new(),
        }
    }
}

impl<C> ReplicaDisk<C> {
    /// Returns the calls in the log, each with the node that made it. Only for [`LOG`] at 0.
    pub fn calls_in_single_log(&self) -> impl Iterator<Item = (NodeId, &C)> {
        self.log.iter().map(|entry| (entry.from, &entry.call))
    }
}

impl<C: Wire> Disk for ReplicaDisk<C> {
    type Saved = Saved<C>;

    fn save(&mut self, saved: &Saved<C>) {
        match saved {
            Saved::Raft(record) => Raft::apply(&mut self.raft, record),
            Saved::Started => self.starts += 1,
            Saved::Agreed(entry) => self.log.push(entry.clone()),
        }
    }
}

/// A node with a copy of an object.
///
/// This type is a complete protocol, which commands call `replicated`:
///
/// ```ignore
/// tribunal::main_with([tribunal::system::<Replicated<Tickets>>()])
/// ```
///
/// To use it as the log of your own protocol, embed it as a [`Subprotocol`](crate::Subprotocol).
/// `--set log=0` then replaces Raft with a single node, which keeps a check small. Simulations
/// demand no recovery with that setting.
///
/// A snapshot encodes the whole object in one step, so a node with a large object pauses for it.
pub struct Replicated<O: Object>(ReplicaState<O::State, O::Call>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ReplicaState<S, C> {
    /// This node's copy of the object, with the calls that it has applied.
    copy: ObjectReplica<S, C>,
    /// The position in the log that the copy has reached.
    applied: u64,
    /// The node's Raft instance; `None` if only one node keeps the log.
    raft: Option<Raft>,
    /// The log, if only this node keeps it.
    log: Vec<LogEntry<C>>,
    /// The number of starts in which the node has made a call. With a call's number, it identifies
    /// the call.
    starts: u64,
    /// The number of calls that the node has sent since its start.
    call_count: u64,
    /// The calls of this node that its copy has not completed yet, by number, each with the
    /// client's request.
    pending: BTreeMap<u64, (RequestId, C)>,
    /// The bytes of pending calls, of recent log entries and of resends, each of which has a limit.
    load: Load,
}

impl<O: Object> Replicated<O> {
    /// The state of this node's copy. All nodes reach the same states in order, some of them later.
    pub fn held(&self) -> &O::State {
        &self.0.copy.object
    }

    /// Returns whether this node, with the given id, adds entries to the log.
    pub fn keeps_log(&self, id: NodeId) -> bool {
        let raft = self.0.raft.as_ref();
        raft.map_or(id == LOG_NODE, Raft::leads)
    }

    /// The position in the log that the copy has reached.
    pub fn applied(&self) -> u64 {
        self.0.applied
    }

    /// Returns whether the copy reflects all calls that this node, with the given id, made before
    /// its latest start.
    ///
    /// A call from before a crash may still be on its way to the log. Once a call of the new start
    /// has been applied, such older calls are ignored, so the result is true from then on. A
    /// protocol asks this before it concludes from its copy that one of its calls never happened.
    pub fn shows_earlier_calls(&self, id: NodeId) -> bool {
        let has_called = self.0.call_count > 0;
        // `starts` includes the current start only after its first call.
        let earlier_starts = self.0.starts - u64::from(has_called);
        earlier_starts == 0 || self.0.copy.latest_start(id) > earlier_starts
    }

    /// Returns whether the node has saved [`Saved::Started`] for a call, in this start or an
    /// earlier one.
    #[doc(hidden)] // for the built-in systems
    pub fn has_ever_called(&self) -> bool {
        self.0.starts > 0
    }

    /// Returns whether the node's log has calls that the copy has not applied yet, as after a
    /// restart.
    pub fn has_unapplied_calls(&self) -> bool {
        let Some(raft) = &self.0.raft else {
            return false;
        };
        let mut waiting = raft.log().slice(self.0.applied + 1, usize::MAX).iter();
        waiting.any(|entry| matches!(entry.command, Command::Call(_)))
    }
}

impl<O> Replicated<O>
where
    O: Object,
    O::State: Serialize + DeserializeOwned,
{
    /// Returns the node that adds entries to the log, as far as this node knows. `host` is this
    /// node's environment.
    fn leader(&self, host: &Host<'_, Self>) -> Option<NodeId> {
        match &self.0.raft {
            _ if self.keeps_log(host.id()) => Some(host.id()),
            None => Some(LOG_NODE),
            Some(raft) => raft.leader(),
        }
    }

    /// Submits a pending call of this node to the leader, which may be this node.
    fn submit(&mut self, number: u64, host: &mut Host<'_, Self>) {
        let Some((_, call)) = self.0.pending.get(&number) else {
            return;
        };
        let entry = LogEntry {
            from: host.id(),
            start: self.0.starts,
            number,
            call: call.clone(),
        };
        match self.leader(host) {
            Some(leader) if leader == host.id() => self.append_entry(entry, host),
            Some(leader) => host.send(leader, Message::Ask(entry)),
            // The timer submits the call again later.
            None => {}
        }
    }

    /// Resubmits the oldest pending calls, and keeps the timer set while any are pending.
    fn repeat_calls(&mut self, host: &mut Host<'_, Self>) {
        let sizes = self.0.pending.values().map(|(_, call)| size_of_call(call));
        let count = self.0.load.repeatable(sizes, host.setup);
        // Each timeout allows a limited number of bytes to be resent. `count` is 0 if earlier
        // resends have used up this timeout's share. The loop below then sets no timer, so set it
        // here.
        if count == 0 && !self.0.pending.is_empty() {
            host.set_timer(Timer::Again, Span::Retry);
        }

        let numbers: Vec<u64> = self.0.pending.keys().copied().take(count).collect();
        for number in numbers {
            self.submit(number, host);
            host.set_timer(Timer::Again, Span::Retry);
        }
    }

    /// As the leader, adds a call to the log.
    fn append_entry(&mut self, entry: LogEntry<O::Call>, host: &mut Host<'_, Self>) {
        if let Some(raft) = &self.0.raft {
            let bytes = postcard::to_allocvec(&entry).expect("what travels can be written");
            let call = object::Call::Other(bytes);
            // A repeated call may already be in the log.
            let mut waiting = raft.log().slice(self.0.applied + 1, usize::MAX).iter();
            if !waiting.any(|logged| matches!(&logged.command, Command::Call(it) if *it == call)) {
                self.step_raft(raft_input(raft::Request::Call(call)), host);
            }
            return;
        }
        // Without Raft, this node keeps the only log. Its positions count from 1.
        let agreed = |index: usize| Message::Agreed(index as u64 + 1, vec![entry.clone()]);
        // A repeated call means that its sender may have missed the entry, so resend the entry.
        if let Some(index) = self.0.log.iter().position(|known| *known == entry) {
            return host.send(entry.from, agreed(index));
        }
        host.save(Saved::Agreed(entry.clone()));
        host.send_all(agreed(self.0.log.len()));
        self.0.log.push(entry.clone());
        self.apply(&entry, host);
    }

    /// Applies the next log entry to the copy, and answers this node's requests that it completes.
    fn apply(&mut self, entry: &LogEntry<O::Call>, host: &mut Host<'_, Self>) {
        self.0.applied += 1;
        // One entry can complete several calls: the release of a lock also completes a waiting
        // request for it.
        for (done, returned) in self.0.copy.apply::<O>(entry, host.setup) {
            if done.from == host.id()
                && done.start == self.0.starts
                && let Some((request, call)) = self.0.pending.remove(&done.number)
            {
                self.0.load.pending -= size_of_call(&call);
                host.answer(request, returned);
            }
        }
    }

    /// Gives Raft an input, and applies the entries that it has committed since.
    fn step_raft(&mut self, input: Input<Raft>, host: &mut Host<'_, Self>) {
        let config = raft_config(host.setup());
        let Some(raft) = &mut self.0.raft else { return };
        step_machine(raft, &config, input, host);
        let snapshot = raft.snapshot();
        let snapshot_ends = snapshot.head.last.index;
        // Raft has installed a snapshot that is ahead of the copy, so the snapshot replaces the
        // copy.
        if self.0.applied < raft.log().base().index {
            self.0.copy = decode_snapshot(&snapshot.parts);
            self.0.applied = snapshot_ends;
            self.0.load.logged = 0;
            self.doubt_missed_calls(host);
        }
        // Apply the committed entries, and note whether another node waits for any of them.
        let mut others_wait = false;
        while let Some(raft) = &self.0.raft
            && self.0.applied < raft.commit()
            && let Some(entry) = raft.log().get(self.0.applied + 1)
        {
            self.0.load.logged += entry.weight();
            match &entry.command {
                Command::Call(object::Call::Other(bytes)) => {
                    let call_entry: LogEntry<O::Call> =
                        postcard::from_bytes(bytes).expect("what was written can be read");
                    others_wait |= call_entry.from != host.id();
                    self.apply(&call_entry, host);
                }
                _ => self.0.applied += 1,
            }
        }
        if let Some(raft) = &mut self.0.raft
            && others_wait
            && raft.leads()
        {
            // A read makes the leader report its commit index at once. Otherwise, the followers
            // would learn it only from the next heartbeat.
            let read = raft_input(raft::Request::Read { key: 0 });
            step_machine(raft, &config, read, host);
        }
        self.compact_if_long(&config, host);
    }

    /// Reports an unknown outcome for the pending calls that a snapshot already includes. They took
    /// effect while this node was behind, and a snapshot has no results.
    fn doubt_missed_calls(&mut self, host: &mut Host<'_, Self>) {
        let (id, start, copy) = (host.id(), self.0.starts, &self.0.copy);
        let missed = |number: &u64, _: &mut _| copy.has_applied(id, start, *number);
        for (_, (request, call)) in self.0.pending.extract_if(.., missed) {
            self.0.load.pending -= size_of_call(&call);
            host.doubt(request, "it took effect while this node was down");
        }
    }

    /// Replaces old log entries with a snapshot of the copy, if a snapshot is due.
    fn compact_if_long(&mut self, config: &raft::Config, host: &mut Host<'_, Self>) {
        let Some(raft) = &mut self.0.raft else { return };
        let Some(keep) = self
            .0
            .load
            .entries_to_keep_if_due(raft, self.0.applied, host.setup)
        else {
            return;
        };

        self.0.load.logged = 0;
        let written = postcard::to_allocvec(&self.0.copy).expect("what travels can be written");
        let pieces = written.chunks(batch_bytes(PART_BYTES, host.setup) as usize);
        let request = raft::Request::CompactInto {
            parts: pieces.map(|piece| Part::Other(piece.to_vec())).collect(),
            keep,
        };
        step_machine(raft, config, raft_input(request), host);
    }
}

/// Builds Raft's configuration. Raft does not know the object, so its own compaction is disabled,
/// and this module takes the snapshots.
fn raft_config(setup: &Setup) -> raft::Config {
    let mut config = raft::Config::new(setup.id, setup.nodes.iter().copied());
    config.compact_after = None;
    // Settings may lower the lengths of Raft's queue and batches. Raft's configuration has no field
    // for that, so `mark` encodes these limits in the upper bits of `compact_keep`.
    config.compact_keep = log_limits(setup).mark(config.compact_keep);

    // To replay a trace of an earlier release, switch on the bugs that Raft had in that release.
    let is_of_raft = |bug: &&LaterBug| Raft::FIXES.iter().any(|fix| fix.bug == **bug);
    for bug in setup.earlier_bugs.iter().filter(is_of_raft) {
        Raft::restore_bug(&mut config, *bug);
    }
    config
}

/// Wraps a request for Raft, with a dummy id. Raft's responses are not needed: the log shows what
/// was accepted.
fn raft_input(request: raft::Request) -> Input<Raft> {
    let id = RequestId(0);
    Input::Request { id, request }
}

fn decode_snapshot<T: DeserializeOwned + Default>(parts: &[Part]) -> T {
    let pieces = parts.iter().filter_map(|part| match part {
        Part::Other(piece) => Some(piece.as_slice()),
        _ => None,
    });
    let written = pieces.collect::<Vec<_>>().concat();
    // A snapshot without bytes stands for the initial state.
    match written.is_empty() {
        true => T::default(),
        false => postcard::from_bytes(&written).expect("what was written can be read"),
    }
}

impl<O> Embeds<Raft> for Replicated<O>
where
    O: Object,
    O::State: Serialize + DeserializeOwned,
{
    fn message(message: raft::Message) -> Message<O::Call> {
        Message::Raft(message)
    }

    fn timer(timer: raft::Timer) -> Timer {
        Timer::Raft(timer)
    }

    fn saved(saved: raft::Record) -> Saved<O::Call> {
        Saved::Raft(saved)
    }
}

impl<O> Protocol for Replicated<O>
where
    O: Object,
    O::State: Serialize + DeserializeOwned,
{
    const NAME: &'static str = "replicated";
    const ABOUT: &'static str =
        "an object with a copy on every node, updated in the order of Raft's log";
    type Message = Message<O::Call>;
    type Timer = Timer;
    type Disk = ReplicaDisk<O::Call>;
    type Object = O;

    fn start(disk: &ReplicaDisk<O::Call>, host: &mut Host<'_, Self>) -> Self {
        let mut node = Replicated(ReplicaState {
            copy: ObjectReplica::default(),
            applied: 0,
            raft: None,
            log: disk.log.clone(),
            starts: disk.starts,
            call_count: 0,
            pending: BTreeMap::new(),
            load: Load::default(),
        });
        if host.setup.setting_or_default(&LOG) == 1 {
            let config = raft_config(host.setup());
            node.0.raft = Some(crate::subprotocol::start_machine(&config, &disk.raft, host));
            node.0.copy = decode_snapshot(&disk.raft.snapshot.parts);
            node.0.applied = disk.raft.snapshot.head.last.index;
        }
        // This log has entries only on the node that keeps it without Raft.
        for entry in &disk.log {
            node.apply(entry, host);
        }
        node
    }

    fn on_request(&mut self, request: RequestId, call: O::Call, host: &mut Host<'_, Self>) {
        if self.leader(host).is_none() {
            return host.refuse(request, "no leader is known");
        }
        if self.0.load.is_full(self.0.pending.len(), host.setup) {
            return host.refuse(request, "too many calls are waiting for the log");
        }

        // Call numbers begin at 1 again after a restart, so the first call saves a new start
        // number. That keeps new calls distinct from those of earlier starts.
        if self.0.call_count == 0 {
            self.0.starts += 1;
            host.save(Saved::Started);
        }
        // The timer runs only while a call is open.
        if self.0.pending.is_empty() {
            host.set_timer(Timer::Again, Span::Retry);
        }
        self.0.call_count += 1;
        self.0.load.pending += size_of_call(&call);
        self.0.pending.insert(self.0.call_count, (request, call));
        self.submit(self.0.call_count, host);
    }

    fn on_message(&mut self, from: NodeId, message: Self::Message, host: &mut Host<'_, Self>) {
        match message {
            Message::Raft(message) => self.step_raft(Input::Message { from, message }, host),
            Message::Ask(entry) if self.leader(host) == Some(host.id()) => {
                self.append_entry(entry, host)
            }
            // The sender will repeat the call, to another node.
            Message::Ask(_) => {}
            Message::Agreed(index, entries) if index <= self.0.applied + 1 => {
                // Skip the entries that the copy has already applied.
                let already_applied = self.0.applied + 1 - index;
                for entry in entries.iter().skip(already_applied as usize) {
                    self.apply(entry, host);
                }
            }
            // The entries begin after a gap, so ask for the missing ones.
            Message::Agreed(..) => host.send(from, Message::Missing(self.0.applied + 1)),
            Message::Missing(index) => {
                let entries = self.0.log.get(index as usize - 1..).unwrap_or_default();
                let first = one_message(entries, host.setup);
                host.send(from, Message::Agreed(index, first.to_vec()));

                // If they did not all fit, send an empty `Agreed` for the end of the log. The
                // receiver sees a gap before it, and asks for the rest.
                if first.len() < entries.len() {
                    let end = self.0.log.len() as u64 + 1;
                    host.send(from, Message::Agreed(end, Vec::new()));
                }
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, host: &mut Host<'_, Self>) {
        match timer {
            Timer::Raft(timer) => self.step_raft(Input::Timer(timer), host),
            Timer::Again => self.repeat_calls(host),
        }
    }

    const SETTINGS: &'static [Setting] = &[LOG, COMPACT];
    const STORED_SETTINGS: &'static [Setting] = &[LOG];

    fn profiles() -> Vec<Profile> {
        let bounds = Bounds::of(3).with_setting(Self::SETTINGS, LOG.name, 0);
        let writes = |count| bounds.with(Limit::Operations, count);
        vec![
            Profile::new(
                "reads",
                writes(1).with(Limit::Reads, 2).with(Limit::InFlight, 3),
            ),
            Profile::new("writes", writes(2).with(Limit::Crashes, 1)),
            Profile::new(
                "again",
                writes(2).with(Limit::Duplicates, 1).with(Limit::Timers, 1),
            ),
        ]
    }

    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.len() > cluster.size() / 2
    }

    const HAS_LEADERS: bool = true;

    fn leads(&self) -> bool {
        self.0.raft.as_ref().is_some_and(Raft::leads)
    }

    fn copy(&self) -> Option<(u64, u64)> {
        // This hasher has no random seed, so the digest is the same on every node.
        let mut digest = DefaultHasher::new();
        self.0.copy.hash(&mut digest);
        Some((self.0.applied, digest.finish()))
    }
}

impl<O: Object> Clone for Replicated<O> {
    fn clone(&self) -> Self {
        Replicated(self.0.clone())
    }
}

impl<O: Object> PartialEq for Replicated<O> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<O: Object> Eq for Replicated<O> {}

impl<O: Object> Hash for Replicated<O> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

impl<O: Object> fmt::Debug for Replicated<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} after {}", self.0.copy.object, self.0.applied)?;
        if let Some(raft) = &self.0.raft {
            let (role, term, last) = (raft.role(), raft.term(), raft.log().last_index());
            write!(f, ", {role} in term {term}, log to {last}")?;
        }
        let mut pending = self.0.pending.values();
        pending.try_for_each(|(_, call)| write!(f, ", asks {call:?}"))
    }
}

#[doc(hidden)] // former names
pub use self::{LogEntry as Ask, ReplicaDisk as Kept};
