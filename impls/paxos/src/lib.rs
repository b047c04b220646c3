//! Multi-Paxos: a sequence of slots, each decided by Paxos, with one leader per ballot.
//!
//! From Lamport, "The Part-Time Parliament" (1998) and "Paxos Made Simple" (2001), cited here as
//! PMS §n; van Renesse & Altınbüken, "Paxos Made Moderately Complex" (2015), PMMC §n, for many
//! slots; Howard, Malkhi & Spiegelman, "Flexible Paxos" (2016), for its quorums.
//!
//! Client sessions make a repeated command take effect once. The replicated object is a store of
//! numbers in memory, and the members cannot change.
//!
//! Every node is proposer, acceptor and learner. A *step* handles one input. Every step requests at
//! most one *persist* (a write to disk), before all other outputs. The *host*, which is the model
//! checker or a server's runtime, carries the outputs out. It reports later, with another input,
//! that a persist is durable.
//!
//! ```text
//!               no leader            quorum of promises
//!   Follower --------------> Preparing ---------------> Leader
//!      ^                         |                        |
//!      |_________ higher ballot _|________________________|
//! ```
//!
//! With leases, a leader may also go straight back to `Preparing`: see below.
//!
//! Raft elects only leaders that already have all decisions. Here, any node can lead, and first
//! learns what may have been decided. So logs can have gaps, and a new leader proposes old values
//! again in its own ballot.
//!
//! # Start here
//!
//! [`Paxos`] is the state machine of a node, and [`Config`] configures it.
//! [`model::system`] is its model, [`SERVER`] its server, and [`BUGS`] lists its seeded bugs. This
//! example checks every state of a small cluster:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_search::report::Verdict;
//! use tribunal_search::{Bounds, CheckOptions, Limit};
//!
//! let model = tribunal_paxos::model::system();
//! let bounds = Bounds::of(2).with(Limit::Elections, 1).with(Limit::Operations, 1);
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert_eq!(report.verdict, Verdict::Valid);
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```
//!
//! # Quorums
//!
//! Every quorum of phase 1 (promise) must intersect every quorum of phase 2 (accept), or the
//! command refuses to start.
//!
//! ```sh
//! tribunal check paxos --set phase1=1                     # phase 1 needs 1 node of 3, phase 2 all
//! tribunal run paxos --set quorums=counts:4,2             # phase 1 needs 4 nodes of 5, phase 2 needs 2
//! tribunal run paxos --nodes 6 --set quorums=grid:3       # in 3 columns: a row, then a column
//! tribunal run paxos --set quorums=weights:3,1,1,1,1:4,4  # n1 counts as 3 nodes; each phase needs 4
//! ```
//!
//! # Leases
//!
//! By default, a read takes a slot, just as a write does. With `--set lease-ms=300`, a real leader
//! holds a lease and answers reads by itself. Leases use each node's monotonic clock, which must
//! not gain more than 1% on another.
//!
//! - A node that returns with a higher ballot refuses the leader, but cannot lead while the lease
//!   holds. So the leader goes back to `Preparing` with a still higher ballot, and leads again.
//!   Commands in flight have an unknown outcome.
//! - A restarted node waits out the longest lease that it ever granted, even if `lease-ms` is
//!   shorter now.
//! - A leader that has not heard from a quorum of phase 2 for an election timeout stops renewing
//!   its lease, and steps down when the lease ends. With `check-quorum=0`, it keeps renewing the
//!   lease with the nodes that it reaches. These promise no other ballot, so the remaining nodes
//!   may be too few to elect a leader.
//!
//! In this search, n1 starts with a lease, and a clock gains at most one tick:
//!
//! ```sh
//! tribunal check paxos --prefix leased --set lease=3 --elections 1 --ticks 4 \
//!     --operations 1 --reads 1 --crashes 0
//! ```
//!
//! The search is valid, also with `--set skew=60`, which starts each clock 60 ticks ahead of the
//! previous one. With `--drift 2`, a clock may gain two ticks, and the search is invalid.
//!
//! The module `model` says how the model differs from a server, and which properties it checks.
//!
//! # The source
//!
//! `lib.rs` has a node's state, its recovery, and `Paxos::step`, which passes each input to a
//! handler. A handler collects its records and outputs in a `Step`, and `Paxos::finish` passes them
//! to the host. The handlers are in these modules:
//!
//! | module | content |
//! |---|---|
//! | `proposer`, `acceptor`, `learner` | the three roles |
//! | `clients`, `lease` | requests; reads without a slot |
//! | `snapshot`, `flow` | compaction; the sizes of messages |

mod acceptor;
mod ballot;
mod bugs;
mod clients;
mod flow;
mod learner;
mod lease;
mod log;
mod message;
pub mod model;
mod proposer;
mod server;
mod snapshot;

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use self::proposer::{Leadership, PrepareState};
use self::snapshot::Arriving;

pub use self::ballot::Ballot;
pub use self::bugs::{BUGS, Wrong};
pub use self::lease::{DRIFT, Lease, MaxLease, margin};
pub use self::log::{Accepted, Command, Log, Slot};
pub use self::message::Message;
pub use self::server::SERVER;
pub use self::snapshot::{Chunk, Snapshot};
use tribunal_machine::compaction::{self, Compactor};
use tribunal_machine::folders::FolderGuard;
use tribunal_machine::later_bugs::{HashedIfSet, LaterBug};
use tribunal_machine::limits::Limits;
use tribunal_machine::machine::{
    Channel, Clock, ClockUse, Context, Gate, Input, Machine, NodeId, Outcome, Outputs, RequestId,
    Span, View,
};
use tribunal_machine::object::{Answer, Call, Key, Store};
use tribunal_machine::quorum::{Phase, Quorums};
use tribunal_machine::sorted::Map;

/// The configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The name of the node.
    pub id: NodeId,
    /// The members and their quorums.
    pub quorums: Quorums,
    /// The maximum number of slots that are proposed but not yet decided.
    pub window: u64,
    /// The maximum number of requests that wait for a slot.
    pub waiting_max: usize,
    /// The maximum number of values in a message to a lagging node.
    pub batch_max: usize,
    /// The maximum number of *parts* of a snapshot in a message. A part is one key with its value,
    /// or one client session.
    ///
    /// This also limits the accepted values in one message of a promise: to `chunk_max` squared,
    /// or to `batch_max` if that is less. Squaring keeps the tiny value of a search tiny, so that
    /// the search splits promises too. But it makes a server's value too large to matter.
    pub chunk_max: usize,
    /// True if a leader steps down when it has not heard from a quorum for an election timeout.
    pub check_quorum: bool,
    /// The length of a leader's lease in clock units; `None` for reads that take a slot. Leases are
    /// safe only if clocks run at about the same speed: see [`margin`].
    pub lease: Option<u64>,
    /// The number of decided slots after which a node compacts its log, if ever. A store is *large*
    /// if its snapshot needs several messages. The node then also waits until the slots take more
    /// bytes than the previous snapshot.
    pub compact_after: Option<u64>,
    /// The number of decided slots that a compaction keeps, for nodes that are slightly behind.
    ///
    /// This public struct cannot get new fields without breaking users' programs. So Tribunal also
    /// stores newer seeded bugs and lowered limits in the upper 32 bits. Such a number has a tag in
    /// its highest byte, and any number below 2⁶³ is a plain count.
    pub compact_keep: u64,
    /// The maximum number of client sessions.
    pub sessions_max: usize,
    /// The number of sessions that are open from the start.
    pub sessions_founding: u64,
    /// The seeded bug that is turned on, if any.
    pub bug: Option<Wrong>,
}

impl Config {
    /// Returns the configuration of a server without a seeded bug.
    pub fn new(id: NodeId, quorums: Quorums) -> Self {
        Config {
            id,
            quorums,
            window: 256,
            waiting_max: 4096,
            batch_max: 4096,
            chunk_max: 4096,
            check_quorum: true,
            lease: None,
            compact_after: Some(10_000),
            compact_keep: 1_000,
            sessions_max: 4096,
            sessions_founding: 0,
            bug: None,
        }
    }

    fn peers(&self) -> impl Iterator<Item = NodeId> + use<'_> {
        let members = self.quorums.members().iter().copied();
        members.filter(|member| *member != self.id)
    }

    /// Returns whether the seeded bug `rule` is turned on.
    fn breaks(&self, rule: Wrong) -> bool {
        self.bug == Some(rule)
    }

    /// Returns whether a seeded bug that has no variant in `Wrong` is turned on.
    fn has_bug(&self, bug: LaterBug) -> bool {
        bug.is_in(self.compact_keep)
    }

    /// Returns the limits on the sizes of messages, queues and stores. A search can lower them, to
    /// reach the code for full queues and long messages.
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
    /// The leader checks whether it has heard from a quorum.
    Quorum,
}

/// The requests of clients.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Request {
    /// Execute this command in a slot.
    Call(Call),
    /// Read a key, with a slot or with the leader's lease.
    Read {
        /// The key.
        key: Key,
    },
    /// Replace slots of the log with a snapshot. Every node accepts this.
    Compact,
}

/// A record on disk. A crash keeps all of a record, or none of it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The node will accept no values of lower ballots.
    Promise(Ballot),
    /// The node has accepted these values in the slots from `first` on.
    Accept {
        /// The ballot.
        ballot: Ballot,
        /// The slot of the first value.
        first: Slot,
        /// The values.
        commands: Vec<Command>,
    },
    /// A snapshot replaces the previous one. The log begins after `base`, which is the last slot of
    /// the snapshot or an earlier one.
    Snapshot {
        /// The snapshot. The snapshot of a large store only refers to the log, and
        /// [`Machine::apply`] fills in the data.
        snapshot: Snapshot,
        /// The last slot that is deleted.
        base: Slot,
    },
    /// The node may have granted leases up to this length.
    Lease(u64),
}

/// The state that an acceptor must keep across a restart (PMS §2.5).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Durable {
    /// The node accepts no values of lower ballots.
    pub promised: Ballot,
    /// A snapshot of the object. It ends where the log begins, or later.
    pub snapshot: Snapshot,
    /// The accepted values.
    pub log: Log,
    /// The length of the longest lease that the node may have granted; 0 for none.
    pub lease: MaxLease,
}

/// The state machine of one Paxos node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Paxos {
    /// The ballot that the node has promised. While the node prepares or leads, this is its own
    /// ballot.
    promised: Ballot,
    /// The highest round in a refusal from another node, which this node's next ballot must exceed.
    /// Reset to 0 once this node follows a ballot that is at least as high.
    seen_round: u64,
    log: Log,
    snapshot: Arc<Snapshot>,
    /// Takes the next snapshot, a few keys at a time.
    compactor: Compactor<Slot>,
    /// The snapshot that this node is receiving.
    arriving: Option<Arriving>,
    /// The number of heartbeats that the node still waits before it asks again for missing
    /// decisions. A large reply takes time to arrive.
    ///
    /// `HashedIfSet` is a plain wrapper, hence `.0`. It leaves a default value out of the node's
    /// hash, so that the hashes that earlier releases have recorded still match.
    fetch_patience: HashedIfSet<u8>,
    /// For each node that has asked for missing decisions, the slot after which it needs the log.
    /// Used only with a large store.
    fetching: HashedIfSet<Map<NodeId, Slot>>,
    /// The snapshots that other nodes are fetching, each kept as it was when the fetch began.
    lent: Map<NodeId, Arc<Snapshot>>,
    /// The persists that are not yet durable, oldest first. The node counts its own promise or
    /// acceptance towards a quorum only once that has left this list.
    outstanding: Vec<PendingPersist>,
    /// All slots up to this one are decided, and applied to `store`.
    decided: Slot,
    store: Store,
    leader: Option<NodeId>,
    /// The end of the lease that this node has granted, by its own clock. Until then, it promises
    /// no ballot of another node than the lease's holder.
    granted: Clock,
    /// The length of the longest lease that this node may have granted.
    lease_longest: MaxLease,
    /// The end of the lease from this node's earlier ballot. Until then, the node answers a refusal
    /// with a higher ballot, instead of becoming a follower.
    carried_lease: HashedIfSet<u64>,
    role: Role,
}

/// A write to disk that the host has not yet reported as durable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct PendingPersist {
    /// True if the persist contains a promise.
    promise: bool,
    /// The slots whose accepted values the persist contains.
    slots: BTreeSet<Slot>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Role {
    Follower,
    Preparing(PrepareState),
    Leader(Leadership),
}

/// Accessors for code that only a leader runs. They panic in any other role: a silent return would
/// hide a mistake of the caller, and a panic is a violation in every check.
impl Role {
    fn leadership(&self) -> &Leadership {
        match self {
            Role::Leader(leadership) => leadership,
            _ => unreachable!("only a leader does this"),
        }
    }

    fn leadership_mut(&mut self) -> &mut Leadership {
        match self {
            Role::Leader(leadership) => leadership,
            _ => unreachable!("only a leader does this"),
        }
    }
}

/// The outputs of a step, before they are passed to the host.
struct Step<'a> {
    config: &'a Config,
    clock: Clock,
    /// True if the step has changed the promised ballot.
    promises: bool,
    records: Vec<Record>,
    /// The slots in which the step has accepted values.
    slots: BTreeSet<Slot>,
    outputs: Outputs<Paxos>,
}

impl<'a> Step<'a> {
    fn new(context: Context<'a, Paxos>) -> Self {
        Step {
            config: context.config,
            clock: context.clock,
            promises: false,
            records: Vec::new(),
            slots: BTreeSet::new(),
            outputs: Outputs::new(),
        }
    }

    /// Responds to a client at once (`Gate::Now`), and not only after this node's writes are
    /// durable (`Gate::Durable`). That is safe: a quorum already has a decided value, and a refusal
    /// promises nothing.
    fn answer(&mut self, id: RequestId, outcome: Outcome<Answer>) {
        self.outputs.answer(id, outcome, Gate::Now);
    }

    fn send_peers(&mut self, message: &Message, gate: Gate) {
        for peer in self.config.peers() {
            self.outputs.send_gated(peer, message.clone(), gate);
        }
    }
}

impl Paxos {
    /// A description in one sentence.
    pub const ABOUT: &'static str = "Multi-Paxos: replicated log with one leader per ballot, \
                                     flexible quorums, leases and client sessions (Lamport 1998, \
                                     2001; van Renesse & Altınbüken 2015)";

    /// The ballot that the node has promised: it accepts no values of lower ones.
    pub fn promised(&self) -> Ballot {
        self.promised
    }

    /// Returns whether the node leads the ballot that it promised.
    pub fn leads(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The node's accepted values in memory. The latest may not be durable yet.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// The last slot up to which the node knows all decisions.
    pub fn decided(&self) -> Slot {
        self.decided
    }

    /// The node's latest snapshot. It is empty if the node never took or received a snapshot.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// The object, with all decisions applied.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The role, in one word.
    pub fn role(&self) -> &'static str {
        match self.role {
            Role::Follower => "follower",
            Role::Preparing(_) => "preparing",
            Role::Leader(_) => "leader",
        }
    }

    /// Promises `ballot`, and becomes a follower.
    fn follow(&mut self, ballot: Ballot, step: &mut Step<'_>) {
        self.promised = ballot;
        if self.seen_round <= ballot.round {
            self.seen_round = 0;
        }
        step.promises = true;
        // Nodes that still need one of these snapshots request it again.
        self.lent.clear();
        self.stop_leading(step);
    }

    /// Becomes a follower without a known leader. A leader answers its open requests.
    fn stop_leading(&mut self, step: &mut Step<'_>) {
        self.leader = None;
        self.carried_lease.0 = 0;
        let Role::Leader(leadership) = std::mem::replace(&mut self.role, Role::Follower) else {
            return;
        };
        step.outputs.cancel_timer(Timer::Heartbeat);
        step.outputs.cancel_timer(Timer::Quorum);

        // A later leader may still decide a command that was proposed (PMS §2.2).
        for (id, is_proposed) in leadership.open_requests() {
            let outcome = if is_proposed && !step.config.breaks(Wrong::DoubtToldAsFailure) {
                Outcome::Unknown("the leader gave up before the outcome was known".into())
            } else {
                Outcome::Never("the leader gave up before it was proposed".into())
            };
            step.answer(id, outcome);
        }

        step.outputs.set_timer(Timer::Election, Span::Election);
    }

    /// Passes the outputs of a step to the host, with its only persist first.
    fn finish(&mut self, mut step: Step<'_>, outputs: &mut Outputs<Paxos>) {
        // A promise must survive a restart (PMS §2.5).
        if step.promises && !step.config.breaks(Wrong::PromiseNotDurable) {
            step.records.insert(0, Record::Promise(self.promised));
        }

        if !step.records.is_empty() {
            self.outstanding.push(PendingPersist {
                promise: step.promises,
                slots: step.slots,
            });
            outputs.persist(step.records);
        }
        outputs.append(step.outputs);
    }
}

impl Machine for Paxos {
    const NAME: &'static str = "paxos";
    const FORMAT: u32 = 1;
    const CHANNEL: Channel = Channel::Unordered;
    const CLOCK: ClockUse = ClockUse::BoundedDrift { drift: DRIFT };

    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Request = Request;
    type Response = Answer;
    type Record = Record;
    type Durable = Durable;

    fn apply(durable: &mut Durable, record: &Record) {
        match record {
            Record::Promise(ballot) => durable.promised = *ballot,
            Record::Accept {
                ballot,
                first,
                commands,
            } => durable.log.accept(*ballot, *first, commands),
            Record::Snapshot { snapshot, base } => {
                // The snapshot may only refer to the log. Build its data from the previous snapshot
                // and the calls since. `head` is the last slot of a snapshot.
                let previous = &durable.snapshot;
                let calls = durable.log.calls_between(previous.head, snapshot.head);
                durable.snapshot = compaction::resolve(snapshot, previous, calls);
                // Only then delete the slots up to `base`.
                durable.log.begin_behind(*base);
            }
            Record::Lease(length) => durable.lease = MaxLease(*length),
        }
    }

    fn recover(context: Context<'_, Self>, durable: &Durable, outputs: &mut Outputs<Self>) -> Self {
        outputs.set_timer(Timer::Election, Span::Election);

        // Only the snapshot is known to be decided. The node learns later decisions again.
        let snapshot = durable.snapshot.clone();
        let founding = context.config.sessions_founding;
        // Slot 0 means that the node has no snapshot yet.
        let store = match snapshot.head {
            0 => Store::new(founding),
            _ => Store::from_parts(founding, &snapshot.parts),
        };

        Paxos {
            promised: durable.promised,
            seen_round: 0,
            log: durable.log.clone(),
            decided: snapshot.head,
            snapshot: Arc::new(snapshot),
            compactor: Compactor::default(),
            arriving: None,
            fetch_patience: HashedIfSet(0),
            fetching: HashedIfSet::default(),
            lent: Map::default(),
            outstanding: Vec::new(),
            store,
            leader: None,
            granted: lease::expiry_after_restart(context, durable),
            lease_longest: durable.lease,
            carried_lease: HashedIfSet(0),
            role: Role::Follower,
        }
    }

    fn step(
        &mut self,
        context: Context<'_, Self>,
        input: Input<Self>,
        outputs: &mut Outputs<Self>,
    ) {
        let mut step = Step::new(context);
        match input {
            Input::Message { from, message } => self.on_message(from, message, &mut step),
            Input::Timer(Timer::Election) => self.on_election_timeout(&mut step),
            Input::Timer(Timer::Heartbeat) => self.on_heartbeat_timeout(&mut step),
            Input::Timer(Timer::Quorum) => self.on_quorum_timeout(&mut step),
            Input::Request { id, request } => self.on_request(id, request, &mut step),
            Input::Persisted(count) => self.on_persisted(count, &mut step),
            Input::Link { .. } => {}
        }
        self.finish(step, outputs);
    }

    /// Drops the `count` oldest persists from the list, because they are durable.
    fn forget_outstanding(&mut self, count: usize) {
        self.outstanding.drain(..count.min(self.outstanding.len()));
    }

    /// Returns the precautions for a node that may have lost its data folder, and with it its
    /// promises. The runtime makes the other nodes refuse its messages, so it cannot be part of
    /// their quorums. But if it is a quorum by itself, it must also be kept from serving clients.
    fn folder_guard(config: &Config) -> FolderGuard {
        let suffices = |phase| {
            config
                .quorums
                .is_quorum_where(phase, |node| node == config.id)
        };
        FolderGuard::for_node(suffices(Phase::One) && suffices(Phase::Two))
    }

    fn view(&self, _config: &Config) -> View {
        View {
            epoch: self.promised.number(),
            leads: self.leads(),
            committed: self.decided,
            applied: self.decided,
            digest: Some(self.store.digest()),
            compacted: self.log.base(),
            ..View::default()
        }
    }
}

impl Paxos {
    fn on_message(&mut self, from: NodeId, message: Message, step: &mut Step<'_>) {
        // P1a: an acceptor refuses every ballot below its promise (PMS §2.2).
        if let Some(ballot) = message.proposed_in()
            && ballot < self.promised
        {
            let promised = self.promised;
            return step.outputs.send(from, Message::Refused { promised });
        }

        match message {
            Message::Prepare { ballot, from: slot } => self.on_prepare(from, ballot, slot, step),
            Message::Promise {
                ballot,
                base,
                accepted,
            } => self.on_promise(from, ballot, base, accepted, step),
            Message::Accept {
                ballot,
                first,
                commands,
                decided,
            } => self.on_accept(from, ballot, (first, commands), decided, step),
            Message::Accepted {
                ballot,
                first,
                count,
            } => self.on_accepted(from, ballot, first..first + count, step),
            Message::Refused { promised } => self.on_refused(promised, step),
            Message::Heartbeat {
                ballot,
                decided,
                lease,
            } => self.on_heartbeat(from, ballot, decided, lease, step),
            Message::Following { ballot, lease } => self.on_following(from, ballot, lease, step),
            Message::Fetch { next, arrived } => self.on_fetch(from, next, arrived, step),
            Message::Install { chunk } => self.on_install(from, chunk, step),
        }
    }

    /// Handles the report that `count` persists are durable. With them, this node may complete a
    /// quorum.
    fn on_persisted(&mut self, count: usize, step: &mut Step<'_>) {
        self.forget_outstanding(count);
        match self.role {
            Role::Preparing(_) => self.lead_if_promised(step),
            Role::Leader(_) => self.apply_chosen(step),
            Role::Follower => {}
        }
    }
}

#[cfg(test)]
mod tests;

#[doc(hidden)] // former names
pub use self::MaxLease as Longest;
