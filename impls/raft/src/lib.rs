//! Raft: a replicated log with one leader per term.
//!
//! From Ongaro & Ousterhout, "In Search of an Understandable Consensus Algorithm" (extended
//! version, 2014), cited here as §n, and Ongaro's dissertation "Consensus: Bridging Theory and
//! Practice" (2014), cited as diss. §n.
//!
//! This implementation has linearizable reads and snapshots. Client sessions make a repeated
//! command take effect once. The dissertation is the source for single-server membership changes,
//! leadership transfers, pre-votes, and reads without a log entry. The replicated object is a store
//! of numbers in memory.
//!
//! A *step* handles one input. Every step requests at most one *persist* (a write to disk), before
//! all other outputs. So a decision is either durable as a whole, or not at all. The *host* is the
//! model checker, simulator or server that runs the state machine.
//!
//! ```text
//!   Follower --election timeout--> PreCandidate --a majority would vote for it--> Candidate
//!   Candidate --a majority has voted for it--> Leader
//!   any role --sees a higher term--> Follower
//!   Leader --has not heard from a majority for too long--> Follower
//! ```
//!
//! # Start here
//!
//! [`Raft`] is the state machine of a node, and [`Config`] configures it.
//! [`model::system`] is its model, [`SERVER`] its server, and [`BUGS`] lists its seeded bugs. This
//! example checks every state of a small cluster:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_search::report::Verdict;
//! use tribunal_search::{Bounds, CheckOptions, Limit};
//!
//! let model = tribunal_raft::model::system();
//! let bounds = Bounds::of(2).with(Limit::Elections, 1).with(Limit::Operations, 1);
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert_eq!(report.verdict, Verdict::Valid);
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```
//!
//! The module `model` says how the model differs from a server, and which properties it
//! checks.
//!
//! # The source
//!
//! `lib.rs` has a node's state, its recovery, and `Raft::step`, which passes each input to a
//! handler. A handler collects its records and outputs in a `Step`, and `Raft::finish` passes them
//! to the host. The handlers are in these modules:
//!
//! | module | content |
//! |---|---|
//! | `election`, `transfer` | pre-votes, votes, and leadership transfers |
//! | `replication`, `flow` | appends and commitment; how much a leader sends, and when |
//! | `clients`, `reads` | requests and their execution; reads without the log |
//! | `snapshot` | compaction, and sending snapshots |
//! | `membership`, `roster` | changes of the members; the addresses of added nodes |

mod bugs;
mod clients;
mod election;
mod flow;
mod log;
mod membership;
mod message;
pub mod model;
mod reads;
mod replication;
mod roster;
mod server;
mod snapshot;
mod transfer;

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::bugs::{BUGS, ELECTION_BUGS, Wrong};
use self::flow::LongMessage;
pub use self::log::{Command, Entry, Log, Position};
use self::membership::Memberships;
pub use self::membership::{Change, Membership};
pub use self::message::{AppendResult, Message};
use self::reads::WaitingRead;
pub use self::server::SERVER;
use self::snapshot::{Arriving, SnapshotSend};
pub use self::snapshot::{Chunk, ChunkAck, Head, Snapshot};
use self::transfer::Transfer;
use tribunal_machine::ActivityTracker;
use tribunal_machine::compaction::{self, Compactor};
use tribunal_machine::folders::FolderGuard;
use tribunal_machine::later_bugs::{HashedIfSet, LaterBug};
use tribunal_machine::limits::Limits;
use tribunal_machine::machine::{
    Channel, ClockUse, Context, Gate, Input, Machine, NodeId, Outcome, Outputs, RequestId, Span,
    View,
};
use tribunal_machine::object::{Answer, Call, Key, Part, Store};
use tribunal_machine::roster::Roster;
use tribunal_machine::sorted::Map;

/// The configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The name of the node.
    pub id: NodeId,
    /// The voters of the first membership, or none for a node that joins. Later memberships are in the
    /// log.
    pub voters: BTreeSet<NodeId>,
    /// True if a node holds a pre-vote before it raises its term (diss. §9.6).
    pub pre_vote: bool,
    /// True if a leader steps down when it has not heard from a majority for an election timeout
    /// (diss. §6.2).
    pub check_quorum: bool,
    /// The maximum number of entries in an append. Large entries fill an append sooner.
    pub batch_max: usize,
    /// The maximum number of parts of a snapshot in a message. A *part* is one key with its value,
    /// or one client session.
    pub chunk_max: usize,
    /// The number of committed entries after which a node compacts its log, if ever. With a large
    /// store, the node also waits until the entries are as large as the previous snapshot.
    pub compact_after: Option<u64>,
    /// The number of committed entries that a compaction keeps, for followers that are slightly
    /// behind.
    ///
    /// This public struct cannot get new fields without breaking users' programs. So Tribunal also
    /// stores newer seeded bugs and lowered thresholds in the upper 32 bits. Such a number has a
    /// tag in its highest byte, and any number below 2⁶³ is a plain count.
    pub compact_keep: u64,
    /// The maximum number of client sessions.
    pub sessions_max: usize,
    /// The number of client sessions that are open from the start, without a command in the log.
    pub sessions_founding: u64,
    /// The seeded bug that is turned on, if any.
    pub bug: Option<Wrong>,
}

impl Config {
    /// Returns the configuration of a server without a seeded bug.
    pub fn new(id: NodeId, voters: impl IntoIterator<Item = NodeId>) -> Self {
        Config {
            id,
            voters: voters.into_iter().collect(),
            pre_vote: true,
            check_quorum: true,
            batch_max: 4096,
            chunk_max: 4096,
            compact_after: Some(10_000),
            compact_keep: 1_000,
            sessions_max: 4096,
            sessions_founding: 0,
            bug: None,
        }
    }

    /// Returns whether the seeded bug `rule` is turned on.
    fn breaks(&self, rule: Wrong) -> bool {
        self.bug == Some(rule)
    }

    /// Returns whether a seeded bug that has no variant in `Wrong` is turned on.
    fn has_bug(&self, bug: LaterBug) -> bool {
        bug.is_in(self.compact_keep)
    }

    /// Returns the thresholds for full queues, long messages and large stores. They are those of a
    /// server, unless a model has lowered them.
    fn limits(&self) -> Limits {
        Limits::of(self.compact_keep)
    }
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The node has not heard from a leader for too long.
    Election,
    /// The leader must send a heartbeat.
    Heartbeat,
    /// The leader checks whether it has heard from a majority.
    Quorum,
    /// A leadership transfer takes too long.
    Transfer,
}

/// The requests of clients.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Request {
    /// Execute this command through the log.
    Call(Call),
    /// Read without the log (§8).
    Read {
        /// The key.
        key: Key,
    },
    /// Replace log entries with a snapshot (§7). Every node accepts this.
    Compact,
    /// Change the members of the cluster (diss. §4).
    Reconfigure(Change),
    /// Transfer the leadership to another voter (diss. §3.10).
    Transfer(NodeId),
    /// Like `Compact`, for a protocol that uses Raft to replicate an object of its own instead of
    /// the store. The snapshot gets these parts, and the last few entries stay in the log.
    CompactInto {
        /// The state of the object after all committed entries.
        parts: Vec<Part>,
        /// The number of entries to keep, for followers slightly behind.
        keep: u64,
    },
}

/// One durable fact.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The node's term, and its vote in this term.
    Vote {
        /// The term.
        term: u64,
        /// The vote, if there is one.
        vote: Option<NodeId>,
    },
    /// All entries from this index on are deleted.
    TruncateFrom(u64),
    /// These entries are appended.
    Append(Vec<Entry>),
    /// A snapshot replaces the previous one. The log begins after `base`, which is the last entry
    /// of the snapshot or an earlier one.
    Snapshot {
        /// The snapshot. For a large store, this is only a *recipe* without the data, and
        /// [`Machine::apply`] computes the data from the previous snapshot and the log.
        snapshot: Snapshot,
        /// The last entry that is deleted.
        base: Position,
    },
}

/// The data that recovery can use (§5, Figure 2, "persistent state").
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Durable {
    /// The latest term the node has seen.
    pub term: u64,
    /// The node's vote in `term`.
    pub vote: Option<NodeId>,
    /// A snapshot of the object. It ends where the log begins, or later.
    pub snapshot: Snapshot,
    /// The log.
    pub log: Log,
}

/// The state machine of one Raft node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Raft {
    term: u64,
    vote: Option<NodeId>,
    log: Log,
    snapshot: Arc<Snapshot>,
    /// Copies a large store into a new snapshot, a few keys in each step.
    compactor: Compactor<Head>,
    /// The membership at the snapshot, and the later ones in the log.
    memberships: Memberships,
    /// The latest *roster* in the log, once a node has been added with its address. A membership
    /// only names nodes. A roster has the addresses of added nodes, and the cluster's first
    /// members.
    ///
    /// `HashedIfSet` leaves a default value out of the node's hash. A server can record its steps,
    /// with these hashes, in a trace. The traces of releases without this field must still match.
    roster: HashedIfSet<Option<Arc<Roster>>>,
    /// The snapshot that this node is receiving from a leader.
    arriving: Option<Arriving>,
    /// The persists that are not yet durable, oldest first. A node counts its own vote or entry
    /// towards a majority only once no such persist has it.
    outstanding: Vec<PendingPersist>,
    /// Used only by the seeded bug `AckAboveDurableIndex`: the durable end of the log before a
    /// truncation, until the log grows past it. Otherwise 0.
    stale_durable: u64,
    /// All entries up to this index are committed, and applied to `store`.
    commit: u64,
    store: Store,
    /// The leader of `term`, if this node knows it.
    leader: Option<NodeId>,
    role: Role,
}

/// A write to disk that the host has not yet reported as durable.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PendingPersist {
    /// True if the persist changes the term or the vote.
    vote: bool,
    /// The first index of the log that the persist changes.
    log_from: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Role {
    Follower,
    /// Holds a pre-vote. The set has the nodes that would vote for this node.
    PreCandidate(BTreeSet<NodeId>),
    /// Runs for election. The set has the other nodes that voted for this node.
    Candidate(BTreeSet<NodeId>),
    Leader(Leadership),
}

/// The state that only a leader has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Leadership {
    followers: Map<NodeId, PeerProgress>,
    /// The client requests that wait for their entries to be committed, by log index.
    pending: Map<u64, RequestId>,
    /// The number of the latest round of heartbeats that checks whether this node still leads. A
    /// read waits until a majority has answered a round that began after the read arrived.
    round: u64,
    /// The reads that are not answered yet.
    reads: Vec<WaitingRead>,
    /// The roll call of `check_quorum`: the followers that have replied since the last expiry of
    /// [`Timer::Quorum`].
    roll: ActivityTracker,
    /// The leadership transfer that is under way.
    transfer: Option<Transfer>,
}

/// A follower, as the leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct PeerProgress {
    /// The next entry to send.
    next: u64,
    /// The highest index that is known to be replicated on the follower.
    matched: u64,
    /// True if the leader has sent entries that the follower has not answered.
    in_flight: bool,
    /// The highest round that the follower has answered.
    round: u64,
    /// The snapshot that is being sent to the follower instead of deleted entries.
    sending: Option<SnapshotSend>,
    /// The message in flight, if it is so long that it is sent again only once it is known to be
    /// lost.
    long: HashedIfSet<Option<LongMessage>>,
    /// The number of heartbeats since the follower's last reply, up to [`membership::SILENCE_MAX`].
    silence: HashedIfSet<u8>,
}

/// The outputs of a step, before they are passed to the host.
struct Step<'a> {
    config: &'a Config,
    /// True if the step has changed the term or the vote. `Raft::finish` then adds their record.
    vote_changed: bool,
    /// The records for the next persist.
    records: Vec<Record>,
    /// The first index of the log that `records` change.
    log_from: Option<u64>,
    /// The finished persists, each with the first log index that it changes. Only a seeded bug
    /// makes more than one.
    persists: Vec<(Option<u64>, Vec<Record>)>,
    outputs: Outputs<Raft>,
}

impl<'a> Step<'a> {
    fn new(config: &'a Config) -> Self {
        Step {
            config,
            vote_changed: false,
            records: Vec::new(),
            log_from: None,
            persists: Vec::new(),
            outputs: Outputs::new(),
        }
    }

    /// Adds a record that changes the log from `index` on.
    fn persist_log(&mut self, index: u64, record: Record) {
        self.mark_log_changed(index);
        self.records.push(record);
    }

    /// Notes that the entries from `index` on are not durable until this step's persist is.
    fn mark_log_changed(&mut self, index: u64) {
        self.log_from = Some(self.log_from.map_or(index, |from| from.min(index)));
    }

    /// Turns the records so far into a persist. Later records go into another persist.
    fn split_persist(&mut self) {
        let records = std::mem::take(&mut self.records);
        let log_from = self.log_from.take();
        if !records.is_empty() {
            self.persists.push((log_from, records));
        }
    }

    /// Responds to a client without waiting for this node's disk. A result rests only on committed
    /// entries, which a majority already has on disk. A refusal promises nothing that a crash could
    /// undo.
    fn answer(&mut self, id: RequestId, outcome: Outcome<Answer>) {
        self.outputs.answer(id, outcome, Gate::Now);
    }
}

impl Raft {
    /// A description in one sentence.
    pub const ABOUT: &'static str = "replicated log with one leader per term, linearizable reads \
                                     and client sessions (Ongaro & Ousterhout 2014)";

    /// The latest term the node has seen.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// The node's vote in its current term.
    pub fn vote(&self) -> Option<NodeId> {
        self.vote
    }

    /// Returns whether the node considers itself the leader of its term.
    pub fn leads(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The leader of the current term, as far as this node knows.
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// The node's log in memory. The end may not be durable yet.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The highest index known to be committed.
    pub fn commit(&self) -> u64 {
        self.commit
    }

    /// The node's latest snapshot. It is empty if the node never took or received a snapshot.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// The object, with all committed entries applied.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The role, in one word.
    pub fn role(&self) -> &'static str {
        match self.role {
            Role::Follower => "follower",
            Role::PreCandidate(_) => "pre-candidate",
            Role::Candidate(_) => "candidate",
            Role::Leader(_) => "leader",
        }
    }

    /// Returns the node's status for the host, in the terms that all protocols share. `view` adds
    /// the members.
    fn view_without_members(&self) -> View {
        View {
            epoch: self.term,
            leads: self.leads(),
            committed: self.commit,
            applied: self.commit,
            digest: Some(self.store.digest()),
            compacted: self.log.base().index,
            ..View::default()
        }
    }

    /// Becomes a follower in `term`. A leader gives up its open requests.
    fn follow(&mut self, term: u64, step: &mut Step<'_>) {
        if term > self.term {
            self.raise_term(term, None, step);
            self.leader = None;
        }

        if let Role::Leader(leadership) = std::mem::replace(&mut self.role, Role::Follower) {
            self.leader = None;
            step.outputs.cancel_timer(Timer::Heartbeat);
            step.outputs.cancel_timer(Timer::Quorum);
            step.outputs.cancel_timer(Timer::Transfer);
            leadership.abandon_requests(step);
            step.outputs.set_timer(Timer::Election, Span::Election);
        }
    }

    /// Enters a later term, with or without a vote. One record holds both, so a crash cannot
    /// separate them (§5.2).
    fn raise_term(&mut self, term: u64, vote: Option<NodeId>, step: &mut Step<'_>) {
        if step.config.breaks(Wrong::VoteClearedBeforeTermWritten) {
            self.clear_vote_in_separate_persist(step);
        }

        // A vote belongs to its term, so the old one ends here (Figure 2, votedFor).
        let old_vote = self.vote;
        self.term = term;
        self.vote = vote;
        step.vote_changed = true;
        if step.config.breaks(Wrong::VoteOutlivesItsTerm) {
            self.vote = vote.or(old_vote);
        }
    }

    /// A seeded bug: clears the vote before the new term is written. After a crash between the two
    /// persists, the node votes again in the old term.
    fn clear_vote_in_separate_persist(&self, step: &mut Step<'_>) {
        step.records.push(Record::Vote {
            term: self.term,
            vote: None,
        });
        step.split_persist();
    }

    /// A seeded bug: clears the vote, so the node can vote a second time in its term.
    fn forget_vote(&mut self, step: &mut Step<'_>) {
        self.vote = None;
        step.vote_changed = true;
    }

    /// Passes the outputs of a step to the host, with its only persist first.
    fn finish(&mut self, mut step: Step<'_>, outputs: &mut Outputs<Raft>) {
        // The term and the vote must survive a restart (Figure 2, "persistent state").
        if step.vote_changed && !step.config.breaks(Wrong::VoteNotPersisted) {
            let (term, vote) = (self.term, self.vote);
            step.records.insert(0, Record::Vote { term, vote });
        }

        let changes_vote = step.vote_changed;
        // Close the last persist, which is the only one unless a seeded bug has split it.
        step.split_persist();
        // Track each persist until the host reports it as durable.
        for (log_from, records) in step.persists {
            self.outstanding.push(PendingPersist {
                vote: changes_vote,
                log_from,
            });
            outputs.persist(records);
        }
        outputs.append(step.outputs);
    }
}

impl Leadership {
    /// Answers all open requests. Their outcome is unknown, because a later leader may still commit
    /// the entries (§5.4.2).
    fn abandon_requests(mut self, step: &mut Step<'_>) {
        if step.config.breaks(Wrong::ReadsDroppedAtStepDown) {
            self.reads.clear();
        }

        let commands = self.pending.into_values();
        let reads = self.reads.into_iter().map(|read| read.id);
        let transfer = self.transfer.map(|transfer| transfer.id);

        let why = "the leader stepped down before the outcome was known";
        for id in commands.chain(reads).chain(transfer) {
            let mut outcome = Outcome::Unknown(why.into());
            if step.config.breaks(Wrong::DoubtToldAsFailure) {
                outcome = Outcome::Never(why.into());
            }
            step.answer(id, outcome);
        }
    }
}

impl Machine for Raft {
    const NAME: &'static str = "raft";
    const FORMAT: u32 = 3;
    const CHANNEL: Channel = Channel::Unordered;
    const CLOCK: ClockUse = ClockUse::Untimed;

    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Request = Request;
    type Response = Answer;
    type Record = Record;
    type Durable = Durable;

    fn apply(durable: &mut Durable, record: &Record) {
        match record {
            Record::Vote { term, vote } => {
                durable.term = *term;
                durable.vote = *vote;
            }
            Record::TruncateFrom(index) => durable.log.truncate_from(*index),
            Record::Append(entries) => durable.log.extend(entries),
            Record::Snapshot { snapshot, base } => {
                // If the snapshot is a recipe, compute its data: apply the commands in the log to
                // the previous snapshot. This must happen before those entries are deleted.
                let (previous, last) = (&durable.snapshot, snapshot.head.last.index);
                let calls = durable.log.calls_between(previous.head.last.index, last);
                let mut resolved = compaction::resolve(snapshot, previous, calls);
                if compaction::is_recipe(snapshot) {
                    // The commands rebuild only the store. Add the roster as a last part, as the
                    // snapshot in memory has it.
                    let roster = roster::roster_up_to(previous, &durable.log, last);
                    resolved.parts.extend(roster.as_ref().map(roster::to_part));
                }

                durable.snapshot = resolved;
                // Delete the entries up to `base`.
                durable.log.begin_behind(*base);
            }
        }
    }

    fn recover(context: Context<'_, Self>, durable: &Durable, outputs: &mut Outputs<Self>) -> Self {
        outputs.set_timer(Timer::Election, Span::Election);

        // Only the snapshot is known to be committed. The leader will report the rest (Figure 2,
        // "volatile state").
        let (memberships, store) = restore_state(context.config, durable);
        Raft {
            term: durable.term,
            vote: durable.vote,
            log: durable.log.clone(),
            snapshot: Arc::new(durable.snapshot.clone()),
            compactor: Compactor::default(),
            memberships,
            roster: HashedIfSet(Self::stored_roster(durable).map(Arc::new)),
            arriving: None,
            outstanding: Vec::new(),
            stale_durable: 0,
            commit: durable.snapshot.head.last.index,
            store,
            leader: None,
            role: Role::Follower,
        }
    }

    fn step(
        &mut self,
        context: Context<'_, Self>,
        input: Input<Self>,
        outputs: &mut Outputs<Self>,
    ) {
        let mut step = Step::new(context.config);
        match input {
            Input::Message { from, message } => self.on_message(from, message, &mut step),
            Input::Timer(Timer::Election) => self.on_election_timeout(&mut step),
            Input::Timer(Timer::Heartbeat) => self.on_heartbeat_timeout(&mut step),
            Input::Timer(Timer::Quorum) => self.on_quorum_timeout(&mut step),
            Input::Timer(Timer::Transfer) => self.on_transfer_timeout(&mut step),
            Input::Request { id, request } => self.on_request(id, request, &mut step),
            Input::Persisted(count) => self.on_persisted(count, &mut step),
            Input::Link { .. } => {}
        }
        self.finish(step, outputs);
    }

    /// Drops the oldest persists from the list. A search also calls this as a shortcut, where
    /// `on_persisted` would do nothing more.
    fn forget_outstanding(&mut self, count: usize) {
        self.outstanding.drain(..count.min(self.outstanding.len()));
    }

    fn roster(&self) -> Option<&Roster> {
        self.roster.0.as_deref()
    }

    fn stored_roster(durable: &Durable) -> Option<Roster> {
        roster::latest_roster(&durable.snapshot, &durable.log)
    }

    /// Tells the host how to treat a node that starts with an empty data folder, and so may have
    /// lost its votes and entries.
    ///
    /// Each folder has a random id, which the peers remember. They refuse a node that returns with
    /// another id, so it cannot reach a majority. That is enough, except for a sole voter.
    ///
    /// Say that n1 was configured alone, the cluster has grown to three nodes, and n1 then loses
    /// its folder. By its configuration, n1 is a majority, and would answer from its empty store.
    /// So the host of a sole voter that has peers refuses clients until a peer has accepted the
    /// node.
    fn folder_guard(config: &Config) -> FolderGuard {
        let is_sole_voter = config.voters.iter().eq([&config.id]);
        FolderGuard::for_node(is_sole_voter)
    }

    fn view(&self, _config: &Config) -> View {
        View {
            members: Some(self.members()),
            ..self.view_without_members()
        }
    }
}

/// Returns the memberships and the store that a node starts with. They come from the snapshot, or
/// are the initial ones. The memberships in the log are added.
fn restore_state(config: &Config, durable: &Durable) -> (Memberships, Store) {
    let Durable { snapshot, log, .. } = durable;
    let founding = config.sessions_founding;
    let head = &snapshot.head;

    // Index 0 means that the node has no snapshot yet.
    let (mut memberships, store) = if head.last.index == 0 {
        let membership = Membership::of_voters(&config.voters);
        (Memberships::new(0, membership), Store::new(founding))
    } else {
        let memberships = Memberships::new(head.membership_index, head.membership.clone());
        (memberships, Store::from_parts(founding, &snapshot.parts))
    };

    // A membership is in effect as soon as it is in the log, committed or not (diss. §4.1).
    if !config.breaks(Wrong::NewLeaderIgnoresUncommittedConfig) {
        for (index, entry) in log.indexed() {
            memberships.record(index, &entry.command);
        }
    }
    memberships.forget_below(head.last.index);
    (memberships, store)
}

impl Raft {
    fn on_message(&mut self, from: NodeId, message: Message, step: &mut Step<'_>) {
        match message {
            Message::PreVote { asked, last } => self.on_pre_vote(from, asked, last, step),
            Message::PreVoteReply {
                term,
                asked,
                granted,
            } => self.on_pre_vote_reply(from, term, asked, granted, step),
            Message::Vote { term, last } => self.on_vote(from, term, last, step),
            Message::VoteReply { term, granted } => {
                self.on_vote_reply(from, term, granted, step);
            }
            Message::Append {
                term,
                previous,
                entries,
                commit,
                round,
            } => {
                if let Some(result) = self.on_append(from, term, previous, &entries, commit, step) {
                    let round = self.round_to_confirm(term, round, step.config);
                    self.answer_append(from, round, result, step);
                }
            }
            Message::AppendReply {
                term,
                round,
                result,
            } => self.on_append_reply(from, term, round, result, step),
            Message::Install { term, round, chunk } => {
                self.on_install(from, term, round, chunk, step);
            }
            Message::InstallReply {
                term,
                round,
                receipt,
            } => self.on_install_reply(from, term, round, receipt, step),
            Message::TimeoutNow { term } => self.on_timeout_now(term, step),
        }
    }

    /// Handles the report that `count` persists are durable. They may complete a quorum, for an
    /// entry or for a candidate's votes.
    fn on_persisted(&mut self, count: usize, step: &mut Step<'_>) {
        self.forget_outstanding(count);
        match self.role {
            Role::Leader(_) => self.advance_commit(step),
            Role::Candidate(_) => self.lead_if_elected(step),
            Role::Follower | Role::PreCandidate(_) => {}
        }
    }
}

#[cfg(test)]
mod tests;

#[doc(hidden)] // former names
pub use self::{AppendResult as Appended, ChunkAck as Receipt};
