//! Zab: a replicated history with one primary per epoch.
//!
//! From Junqueira, Reed & Serafini, "Zab: High-performance broadcast for primary-backup systems"
//! (DSN 2011), cited here as DSN §n, and Medeiros, "ZooKeeper's atomic broadcast protocol: theory
//! and practice" (2012).
//!
//! The *history* is Zab's log of transactions, and the *object* is the data that they change. This
//! implementation has elections, synchronization, snapshots, and observers, which receive
//! transactions but never vote. It is not ZooKeeper: its object is a store of numbers, without a
//! tree, watches or ephemeral nodes, and its members cannot change.
//!
//! A *step* handles one input. Every step requests at most one *persist* (a write to disk), before
//! all other outputs. The *host* is the model checker, simulator or server that runs the state
//! machine.
//!
//! ```text
//!            settled      promises       NEWLEADER        quorum of acks
//!   Looking --------> Discovery ----> Synchronization ----------------> Broadcast
//!      ^                  |                  |                              |
//!      |__________________|__________________|______________________________|
//!        session to the leader broke, or it is silent; the leader's quorum is gone
//! ```
//!
//! # Start here
//!
//! [`Zab`] is the state machine of a node, and [`Config`] configures it.
//! [`model::system`] is its model, [`SERVER`] its server, and [`BUGS`] lists its seeded bugs. This
//! example checks every state of a small cluster:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_search::report::Verdict;
//! use tribunal_search::{Bounds, CheckOptions, Limit};
//!
//! let model = tribunal_zab::model::system();
//! let bounds = Bounds::of(2).with(Limit::Operations, 1);
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert_eq!(report.verdict, Verdict::Valid);
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```
//!
//! This file has the types of a node's state and of its disk, its recovery, and the dispatch of its
//! inputs. It also connects the node to its election. The rules are in these modules:
//!
//! | module | holds |
//! |---|---|
//! | `election` | fast leader election, as a state machine of its own |
//! | `discovery`, `synchronization`, `broadcast` | the paper's three phases |
//! | `transfer` | the sending of a long history or a snapshot to a follower |
//! | `clients`, `reads` | the requests of clients, and reads from a node's own copy |
//! | `log`, `snapshot` | the history, and its compaction |
//!
//! # Why it is safe
//!
//! - A node promises an epoch only once, to a single node, and then ignores lower epochs. So an
//!   epoch has at most one leader with a quorum.
//! - A leader starts with its own history, including uncommitted transactions. That history is at
//!   least as long as any other in a quorum that has promised, so it contains everything that was
//!   ever committed. Once a quorum has taken it over, all of it is committed.
//! - A follower applies no part of the leader's history before NEWLEADER. Then it takes over all of
//!   it, with the epoch, as a single durable fact. So a node in epoch `e` has the whole initial
//!   history of the leader of `e`.
//!
//! # Sessions
//!
//! A *session* is a connection between two nodes; a *client session* is something else, by which
//! the store recognises a client's retries. Messages to a follower arrive in order until the
//! session breaks. Then all messages in flight are lost, and both ends learn of the break: the
//! follower looks for a leader, the leader forgets the follower, and they begin again with
//! FOLLOWERINFO. A node can also stop following or leading without a break. The other nodes notice
//! that because it looks for a leader. So a session can span several attempts to follow. NEWEPOCH
//! contains the number of the attempt, to identify late messages of an earlier attempt.
//!
//! # Three gaps in the paper
//!
//! Disalg-ICS-NJU/zookeeper-tla-spec found them (high-level-spec/issues.md).
//!
//! 1. If only followers that have acknowledged the history get proposals, a follower misses those
//!    that are made while the history is in flight. Here, PROPOSE goes to all followers that were
//!    sent the history.
//! 2. A follower can receive a proposal that it already has. Here, it ignores the duplicate.
//! 3. The leader may commit more while a follower takes over the history. So here, COMMIT-LD, which
//!    the code calls UPTODATE, contains the leader's last committed zxid.
//!
//! # Partial partitions
//!
//! With four or more voters, a connected majority may elect no leader while another node reaches
//! only a part of it. Say that n1, n2 and n3 are connected, and n4 has the best vote but reaches only
//! n3. Then n3 passes that vote on, and all three choose n4. But n4 sees no quorum, and never leads.
//! Each round ends like that, until n4 is cut off completely or the links heal. No data is lost.
//!
//! The published election has this limit too. In ZooKeeper's [`lookForLeader`][election], a node
//! adopts and forwards every better vote, and settles once a quorum agrees. It never asks whether it
//! can reach the candidate.
//!
//! [election]: https://github.com/apache/zookeeper/blob/081c2a03b87313a677ef0fac56b5d5f0636f223f/zookeeper-server/src/main/java/org/apache/zookeeper/server/quorum/FastLeaderElection.java
//!
//! # The model
//!
//! `tribunal check zab` searches all states of small clusters, and also runs *simulations*: random
//! executions of larger ones. `tribunal list properties zab` prints the properties, and
//! `tribunal list profiles zab` the predefined searches with their bounds. Below, the names of
//! settings are those for `--set`.
//!
//! A search starts with an established leader, because the first election has more states than
//! everything after it. `--prefix start` includes that election. An election can go on forever, so
//! the setting `rounds` bounds it. The system `zab-election` is the same code without clients, until
//! a leader is established. Its check covers more elections, and the property *Termination*: a
//! leader can always be elected.
//!
//! ## Differences from a server
//!
//! - Clients use one key. The clients' sessions, by which the store recognises retries, are open
//!   from the start, and never expire.
//! - A search never fills a server's queues, or builds a large store. The setting `limit=1` lowers
//!   all such thresholds to one item, so that their code is checked too. Extra clients then write
//!   other keys and open sessions.
//! - A message has two transactions or two parts of a snapshot, where a server has 512 (the settings
//!   `batch` and `chunk`).
//! - Servers have `check-quorum` and `settle-late` on; with the latter, an election waits a moment
//!   for a better vote. Most predefined searches have both off. The further searches that a check
//!   generates have both on, and each adds a pair of features, such as a crash and a compaction.
//!   None of those features lets the wait for a better vote expire, because the searches would be
//!   too large. The search `failover` and the simulations do.
//! - In a search, a node that stops breaks its sessions. Only simulations have nodes that stay silent
//!   forever. Without `check-quorum` a leader would wait for them, so such a simulation ends with all
//!   nodes healed.
//!
//! As on a server, the voters never change, and a quorum is a majority of them.
//!
//! ## When a property is not checked
//!
//! - The largest predefined search, `whole`, checks only safety. All others check liveness too.
//! - With the setting `counter-max`, an epoch has only a few zxids, and leaders step down by
//!   design. So simulations then do not check *A Healthy Leader Stays*.
//! - A search ends at its first violation. With `--bug`, that should be the harm that the bug is
//!   known for. So the properties that could fail earlier are then checked only if `--property`
//!   names them. Their names begin with *Counted*: they compare the votes and acknowledgements that
//!   a node counts with the truth. With a bug that breaks safety, liveness too is checked only on
//!   request.
//!
//! # After the faults
//!
//! At the end of a simulation, *Nothing Is Left Behind* requires that every healed member has
//! caught up with the leader. With `check-quorum`, no node that is cut off may still lead. A search
//! checks stronger properties, and this one only with `--property`.

mod broadcast;
mod bugs;
mod clients;
mod discovery;
pub mod election;
mod log;
mod message;
pub mod model;
mod reads;
mod server;
mod snapshot;
mod synchronization;
mod transfer;
mod zxid;

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::bugs::{BUGS, ELECTION_BUGS, Wrong};
pub use self::clients::Reply;
use self::election::{Effect, Election, Electorate, Notification, Standing, Vote};
pub use self::log::{History, Txn};
pub use self::message::Message;
pub use self::server::SERVER;
pub use self::snapshot::{Chunk, Snapshot};
use self::synchronization::IncomingSync;
pub use self::synchronization::Synchronized;
use self::transfer::Cursor;
pub use self::zxid::{Epoch, Zxid};
use tribunal_machine::ActivityTracker;
use tribunal_machine::compaction::{self, Compactor};
use tribunal_machine::folders::FolderGuard;
use tribunal_machine::limits::Limits;
use tribunal_machine::machine::{
    Channel, ClockUse, Context, Gate, Input, Machine, NodeId, Outcome, Outputs, RequestId, Span,
    View,
};
use tribunal_machine::object::{Call, Key, Store};
use tribunal_machine::quorum::majority;
use tribunal_machine::sorted::Map;

/// The configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The name of the node.
    pub id: NodeId,
    /// The voters.
    pub voters: BTreeSet<NodeId>,
    /// The observers: they receive committed transactions, but do not count.
    pub observers: BTreeSet<NodeId>,
    /// True if an election waits for a better vote once a quorum agrees.
    pub settles_late: bool,
    /// True if a leader, established or not, steps down when it has not heard from a quorum for an
    /// election timeout. So a long synchronization does not depose it while its followers answer,
    /// unlike with ZooKeeper's initLimit. If false, a leader that is not established steps down
    /// after an election timeout in which no transfer of its history advanced. In both cases, a
    /// leader steps down if the sessions of its quorum break.
    pub check_quorum: bool,
    /// The last counter of an epoch. After it, a new epoch must begin.
    pub counter_max: u32,
    /// The maximum number of transactions in a message. Large transactions fill a message sooner.
    pub batch_max: usize,
    /// The maximum number of parts of a snapshot in a message. A *part* is one key with its value,
    /// or one client session. This is also the number of messages, up to 32, that are sent before
    /// the follower must answer.
    pub chunk_max: usize,
    /// The number of committed transactions after which a node compacts its history, if ever. With
    /// a large store, the node also waits until the transactions are as large as the previous
    /// snapshot.
    pub compact_after: Option<u64>,
    /// The number of committed transactions that a compaction keeps, for followers that are
    /// slightly behind.
    ///
    /// This public struct cannot get new fields without breaking users' programs. So Tribunal also
    /// stores options in the upper 32 bits: the thresholds that a model lowers, and switches that
    /// restore the behaviour of earlier releases, such as compacting a large store in one step.
    /// `tribunal_machine::later_bugs` has the layout, and its `unmarked` returns the count. Any
    /// number below 2⁶³ is a plain count.
    pub compact_keep: u64,
    /// The maximum number of client sessions.
    pub sessions_max: usize,
    /// The number of client sessions that are open from the start.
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
            observers: BTreeSet::new(),
            settles_late: true,
            check_quorum: true,
            counter_max: u32::MAX,
            batch_max: 512,
            chunk_max: 512,
            compact_after: Some(10_000),
            compact_keep: 1_000,
            sessions_max: 4096,
            sessions_founding: 0,
            bug: None,
        }
    }

    /// Returns the thresholds for full queues, long messages and large stores. They are those of a
    /// server, unless a model has put lower ones into `compact_keep`.
    fn limits(&self) -> Limits {
        Limits::of(self.compact_keep)
    }

    /// Returns whether the seeded bug `rule` is turned on.
    fn breaks(&self, rule: Wrong) -> bool {
        self.bug == Some(rule)
    }

    fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(&node)
    }

    /// Returns whether `others` and this node together include a majority of the voters.
    fn is_quorum_with<'a>(&self, others: impl IntoIterator<Item = &'a NodeId>) -> bool {
        let others = others.into_iter().filter(|node| **node != self.id);
        let count = others.filter(|node| self.is_voter(**node)).count();
        count + usize::from(self.is_voter(self.id)) >= majority(self.voters.len())
    }
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The node has not heard from a leader, or about an election, for too long.
    Election,
    /// The wait for a better vote is over.
    Settle,
    /// The leader must send a heartbeat.
    Heartbeat,
    /// The leader checks whether it has heard from a quorum.
    Quorum,
}

/// The requests of clients.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Request {
    /// Execute this command as a transaction. Such reads are linearizable.
    Call(Call),
    /// Read from this node's own copy, which may be old.
    Read {
        /// The key.
        key: Key,
        /// The latest zxid that the client has seen on any node. The response is never older.
        seen: Zxid,
    },
    /// Replace transactions with a snapshot. Every node accepts this.
    Compact,
}

/// The latest epoch that a node has promised, and to which node.
///
/// The papers have only the epoch. With the leader's name, a node can repeat its promise in another
/// session without ever promising the epoch to another node.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Promise {
    /// The node ignores lower epochs.
    pub epoch: Epoch,
    /// The only node for which the promise counts.
    pub to: NodeId,
}

/// One durable fact.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The node will follow in no earlier epoch (acceptedEpoch).
    Promise(Promise),
    /// The node has taken over a leader's history, with its epoch (currentEpoch). No crash may
    /// separate the two: a new epoch with an old history would win elections (ZOOKEEPER-4643).
    Synchronized(Synchronized),
    /// These transactions are appended.
    Append(Vec<Txn>),
    /// A snapshot replaces the previous one. The history begins after `base`, which is the last
    /// transaction of the snapshot or an earlier one.
    Snapshot {
        /// The snapshot. For a large store, this has no data, and [`Machine::apply`] computes the
        /// data from the previous snapshot and the history.
        snapshot: Snapshot,
        /// The last transaction that is deleted.
        base: Zxid,
    },
}

/// The data that recovery can use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Durable {
    /// The latest promise (acceptedEpoch).
    pub accepted: Promise,
    /// The epoch of the last history that the node has taken over (currentEpoch).
    pub current: Epoch,
    /// A snapshot of the object. It ends where the history begins, or later.
    pub snapshot: Snapshot,
    /// The history.
    pub history: History,
}

/// The state machine of one Zab node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Zab {
    /// The latest promise (acceptedEpoch).
    accepted: Promise,
    /// The epoch of the last history that the node has taken over (currentEpoch).
    current: Epoch,
    history: History,
    snapshot: Arc<Snapshot>,
    /// Copies a large store into a new snapshot, a few keys in each step.
    compactor: Compactor<Zxid>,
    /// The persists that are not yet durable, oldest first.
    outstanding: Vec<PendingPersist>,
    /// All transactions up to this one are committed, and applied to `store`.
    committed: Zxid,
    store: Store,
    /// The peers with which this node has a session.
    links: Map<NodeId, AttemptCount>,
    election: Election,
    role: Role,
}

/// The number of times that a node has begun to follow a peer, in their current session.
/// `inform_leader` raises it with each FOLLOWERINFO.
type AttemptCount = u32;

/// A write to disk that the host has not yet reported as durable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct PendingPersist {
    /// True if the persist changes the promise or the current epoch.
    epoch: bool,
    /// The last transaction that the persist leaves unchanged; `None` if it does not change the
    /// history. Until the persist completes, the history is durable at most up to here.
    behind: Option<Zxid>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Role {
    /// Looks for a leader. The map has the nodes that already follow this one, because they learned
    /// the election's result earlier.
    Looking(Map<NodeId, FollowerInfo>),
    Following(FollowerState),
    Leading(LeaderState),
}

/// Accessors for code that runs only in one role, which [`Zab::on_message`] or another caller has
/// checked. They panic in any other role: a silent return would hide a mistake of the caller, and a
/// panic is a violation in every check.
impl Role {
    fn leading(&self) -> &LeaderState {
        match self {
            Role::Leading(leading) => leading,
            _ => unreachable!("only a leader does this"),
        }
    }

    fn leading_mut(&mut self) -> &mut LeaderState {
        match self {
            Role::Leading(leading) => leading,
            _ => unreachable!("only a leader does this"),
        }
    }

    fn following_mut(&mut self) -> &mut FollowerState {
        match self {
            Role::Following(following) => following,
            _ => unreachable!("only a follower does this"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct FollowerState {
    leader: NodeId,
    phase: FollowerPhase,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum FollowerPhase {
    /// Waits for NEWEPOCH.
    Discovery,
    /// Receives the leader's history, until NEWLEADER.
    Synchronization(IncomingSync),
    /// Has taken over the history, and waits for UPTODATE.
    Synchronized,
    Broadcast,
}

/// The state of a leader. The leader's epoch is the one that it has promised to itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct LeaderState {
    stage: LeaderPhase,
    /// The followers and observers.
    learners: Map<NodeId, Learner>,
    /// The voters that have promised the leader's epoch. A promise outlives the session.
    promised: BTreeSet<NodeId>,
    /// The client requests that wait for their transactions to be committed.
    pending: Map<Zxid, RequestId>,
    /// The roll call: the followers that have sent a message since the last expiry of
    /// [`Timer::Quorum`].
    roll: ActivityTracker,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum LeaderPhase {
    /// Waits for a quorum of followers, to choose an epoch.
    #[default]
    Gathering,
    /// Waits for a quorum of promises.
    Discovery,
    /// Waits until a quorum has taken over its history.
    Synchronization,
    /// The leader is established.
    Broadcast,
}

/// The content of a FOLLOWERINFO.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct FollowerInfo {
    /// The latest epoch that the follower has promised to any node.
    accepted: Epoch,
    /// The number of this attempt to follow, within the session. NEWEPOCH repeats it.
    attempt: u32,
}

/// The progress of a *learner*, as the leader sees it. That is ZooKeeper's word for a follower or
/// an observer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Learner {
    /// The learner has sent FOLLOWERINFO.
    Informed(FollowerInfo),
    /// The learner has promised the epoch. Its history ends at this zxid.
    Promised(Zxid),
    /// The learner was sent the history up to this zxid, and receives all proposals.
    Synchronizing(Zxid),
    /// The learner has taken over the history, receives all commits, and has acknowledged
    /// everything up to this zxid.
    Active(Zxid),
    /// The learner was sent the beginning of a long history, and its PONG asks for more. This state
    /// follows `Promised`. It is listed last so that the other variants keep their hashes, which
    /// servers of earlier releases have recorded in their traces.
    Receiving(Cursor),
}

/// The outputs of a step, before they are passed to the host.
struct Step<'a> {
    config: &'a Config,
    /// The records of the persist that the step is collecting.
    records: Vec<Record>,
    /// The effect of `records` on the epochs and the history. `Zab::finish` adds this entry to the
    /// node's list of outstanding persists.
    outstanding: PendingPersist,
    /// The finished persists. Only a seeded bug makes more than one.
    persists: Vec<(PendingPersist, Vec<Record>)>,
    outputs: Outputs<Zab>,
}

impl<'a> Step<'a> {
    fn new(config: &'a Config) -> Self {
        Step {
            config,
            records: Vec::new(),
            outstanding: PendingPersist::default(),
            persists: Vec::new(),
            outputs: Outputs::new(),
        }
    }

    /// Adds a record that changes the promise or the current epoch.
    fn persist_epoch(&mut self, record: Record) {
        self.outstanding.epoch = true;
        self.records.push(record);
    }

    /// Adds a record that changes the history after the zxid `last_unchanged`.
    fn persist_history(&mut self, last_unchanged: Zxid, record: Record) {
        let earliest = self.outstanding.behind.get_or_insert(last_unchanged);
        *earliest = last_unchanged.min(*earliest);
        self.records.push(record);
    }

    /// Turns the records so far into a persist. Later records go into another persist.
    fn split_persist(&mut self) {
        let records = std::mem::take(&mut self.records);
        let persist = std::mem::take(&mut self.outstanding);
        if !records.is_empty() {
            self.persists.push((persist, records));
        }
    }

    /// Responds to a client without waiting for this node's disk: a committed transaction is
    /// durable on a quorum, and a refusal promises nothing.
    fn answer(&mut self, id: RequestId, outcome: Outcome<Reply>) {
        self.outputs.answer(id, outcome, Gate::Now);
    }
}

impl Zab {
    /// A description in one sentence.
    pub const ABOUT: &'static str = "Zab: replicated history with one primary per epoch, over \
                                     sessions that can break (Junqueira, Reed & Serafini 2011; \
                                     Medeiros 2012)";

    /// The node's latest promise.
    pub fn accepted(&self) -> Promise {
        self.accepted
    }

    /// The epoch of the last history that the node has taken over.
    pub fn current(&self) -> Epoch {
        self.current
    }

    /// The node's history in memory. The end may not be durable yet.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// The last transaction that the node knows to be committed.
    pub fn committed(&self) -> Zxid {
        self.committed
    }

    /// The node's latest snapshot. It is empty if the node never took or received a snapshot.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// The object, with all committed transactions applied.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The state of the node's election.
    pub fn election(&self) -> &Election {
        &self.election
    }

    /// The node that this node follows, if any.
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Role::Following(following) => Some(following.leader),
            _ => None,
        }
    }

    /// Returns whether the node is an established leader: a quorum has taken over its history.
    pub fn is_established(&self) -> bool {
        matches!(&self.role, Role::Leading(leading) if leading.stage == LeaderPhase::Broadcast)
    }

    /// The role and the phase, in a word or two.
    pub fn role(&self) -> &'static str {
        match &self.role {
            Role::Looking(_) => "looking",
            Role::Following(following) => match following.phase {
                FollowerPhase::Discovery => "following, discovery",
                FollowerPhase::Synchronization(_) => "following, synchronization",
                FollowerPhase::Synchronized => "following, synchronized",
                FollowerPhase::Broadcast => "following",
            },
            Role::Leading(leading) => match leading.stage {
                LeaderPhase::Gathering => "leading, gathering",
                LeaderPhase::Discovery => "leading, discovery",
                LeaderPhase::Synchronization => "leading, synchronization",
                LeaderPhase::Broadcast => "leading",
            },
        }
    }

    /// The end of the history, for votes and promises. It includes transactions that this node has
    /// not applied, because a leader may have committed them.
    fn claimed_last(&self, config: &Config) -> Zxid {
        let mut last = self.history.last();
        if config.breaks(Wrong::RetainMemoryBehindLog) {
            last = self.committed;
        }
        last
    }

    /// A seeded bug: derives both epochs from the last transaction. But a node can have promised or
    /// entered an epoch of which it has no transaction.
    fn guess_epochs_from_history(&mut self) {
        let epoch = self.history.txns().last().map_or(0, |txn| txn.zxid.epoch);
        self.accepted.epoch = epoch;
        self.current = epoch;
    }

    /// Returns whether all changes of the promise and the epoch are on disk, including this step's.
    fn is_epoch_durable(&self, step: &Step<'_>) -> bool {
        let changes_in_this_step = step.outstanding.epoch;
        !changes_in_this_step && !self.outstanding.iter().any(|earlier| earlier.epoch)
    }

    /// Stops leading or following, and begins a new round of the election.
    fn start_looking(&mut self, step: &mut Step<'_>) {
        let looking = Role::Looking(Map::default());
        if let Role::Leading(leading) = std::mem::replace(&mut self.role, looking) {
            step.outputs.cancel_timer(Timer::Heartbeat);
            step.outputs.cancel_timer(Timer::Quorum);
            leading.abandon_requests(step);
        }

        step.outputs.set_timer(Timer::Election, Span::Election);
        let own = self.own_vote(step.config);
        self.step_election(step, |election, electorate, effects| {
            election.begin(own, electorate, effects);
            let has_waited_for_better_vote = false;
            election.settle_if_agreed(has_waited_for_better_vote, electorate, effects);
        });
    }

    /// The vote for this node; `None` for observers.
    fn own_vote(&self, config: &Config) -> Option<Vote> {
        let vote = Vote {
            epoch: self.current,
            zxid: self.claimed_last(config),
            leader: config.id,
        };
        config.is_voter(config.id).then_some(vote)
    }

    /// Runs `act` on the election, which is a state machine of its own, and carries out the effects
    /// that it requests. The `Electorate` tells it who votes, and which peers are reachable.
    fn step_election(
        &mut self,
        step: &mut Step<'_>,
        act: impl FnOnce(&mut Election, &Electorate<'_>, &mut Vec<Effect>),
    ) {
        let linked = self.links.keys().copied().collect();
        let electorate = Electorate {
            id: step.config.id,
            voters: &step.config.voters,
            linked: &linked,
            settles_late: step.config.settles_late,
            is_order_total: !step.config.breaks(Wrong::VoteOrderNotTotal),
        };
        let mut effects = Vec::new();
        act(&mut self.election, &electorate, &mut effects);

        for effect in effects {
            match effect {
                // Sent after the persists: a vote describes a history that must survive a crash.
                Effect::Tell(to, notice) => step.outputs.send(to, Message::Election(notice)),
                Effect::Wait => step.outputs.set_timer(Timer::Settle, Span::Heartbeat),
                Effect::StopWaiting => step.outputs.cancel_timer(Timer::Settle),
                Effect::Settled(leader) if leader == step.config.id => self.lead(step),
                Effect::Settled(leader) => self.follow(leader, step),
            }
        }
    }

    /// Handles a message of the election, which has the sender's round, its vote and its
    /// *standing*: looking, following or leading.
    fn on_notification(&mut self, from: NodeId, notice: &Notification, step: &mut Step<'_>) {
        // A node that looks for a leader does not follow one.
        if let Role::Looking(followers) = &mut self.role
            && notice.standing == Standing::Looking
        {
            followers.remove(&from);
        }

        self.step_election(step, |election, electorate, effects| {
            election.on_notification(from, notice, electorate, effects);
        });

        let is_sender_looking = notice.standing == Standing::Looking;
        let looks_again = is_sender_looking && notice.round > self.election.round();
        match &mut self.role {
            // Look again if the leader has entered a later round, or follows another node. A
            // `Looking` message of the same round may date from before it led.
            Role::Following(following)
                if following.leader == from
                    && (looks_again || notice.standing == Standing::Following) =>
            {
                self.start_looking(step);
            }
            // The sender has stopped following this node.
            Role::Leading(leading) if is_sender_looking => {
                if leading.learners.remove(&from).is_some() {
                    self.check_quorum(step);
                }
            }
            Role::Looking(_) | Role::Following(_) | Role::Leading(_) => {}
        }
    }

    /// Tells `to` the state of this node's election.
    fn send_standing(&self, to: NodeId, step: &mut Step<'_>) {
        let asks_for_reply = false;
        let notice = self.election.notification(asks_for_reply);
        step.outputs.send(to, Message::Election(notice));
    }

    /// Handles the start or the end of the session with `peer`.
    fn on_link(&mut self, peer: NodeId, up: bool, step: &mut Step<'_>) {
        if up {
            self.links.insert(peer, 0);
            self.step_election(step, |election, _, effects| {
                election.on_link_up(peer, effects);
            });
            // If this node has chosen to follow the peer, it can now send its FOLLOWERINFO.
            return self.inform_leader(peer, step);
        }

        self.links.remove(&peer);
        match &mut self.role {
            Role::Looking(followers) => {
                followers.remove(&peer);
                self.step_election(step, |election, electorate, effects| {
                    election.on_link_down(peer, electorate, effects);
                });
            }
            Role::Following(following) if following.leader == peer => self.start_looking(step),
            Role::Following(_) => {}
            Role::Leading(leading) => {
                leading.learners.remove(&peer);
                self.check_quorum(step);
            }
        }
    }

    /// Handles a long silence. A follower gives its leader up, and a node that is looking asks all
    /// others for their votes again. A leader has cancelled this timer, and uses `Timer::Quorum`.
    fn on_election_timeout(&mut self, step: &mut Step<'_>) {
        match self.role {
            Role::Leading(_) => {}
            Role::Following(_) => self.start_looking(step),
            Role::Looking(_) => {
                step.outputs.set_timer(Timer::Election, Span::Election);
                self.step_election(step, |election, electorate, effects| {
                    election.ask_all(electorate, effects);
                    let has_waited_for_better_vote = false;
                    election.settle_if_agreed(has_waited_for_better_vote, electorate, effects);
                });
            }
        }
    }

    /// Passes the outputs of a step to the host, with its persist first.
    fn finish(&mut self, mut step: Step<'_>, outputs: &mut Outputs<Zab>) {
        // Close the last persist, which is the only one unless a seeded bug has split it.
        step.split_persist();
        for (persist, records) in step.persists {
            self.outstanding.push(persist);
            outputs.persist(records);
        }
        outputs.append(step.outputs);
    }
}

impl LeaderState {
    /// Answers all open requests. Their outcome is unknown, because a later leader commits its
    /// whole history, which may contain them (DSN §IV, phase 2).
    fn abandon_requests(self, step: &mut Step<'_>) {
        let why = "the leader gave up before the outcome was known";
        for id in self.pending.into_values() {
            let mut outcome = Outcome::Unknown(why.into());
            if step.config.breaks(Wrong::DoubtToldAsFailure) {
                outcome = Outcome::Never(why.into());
            }
            step.answer(id, outcome);
        }
    }
}

impl Machine for Zab {
    const NAME: &'static str = "zab";
    const FORMAT: u32 = 1;
    const CHANNEL: Channel = Channel::Fifo;
    const CLOCK: ClockUse = ClockUse::Untimed;

    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Request = Request;
    type Response = Reply;
    type Record = Record;
    type Durable = Durable;

    fn apply(durable: &mut Durable, record: &Record) {
        match record {
            Record::Promise(promise) => durable.accepted = *promise,
            Record::Synchronized(taken) => {
                durable.current = taken.epoch;
                taken.apply(&mut durable.history);
                if let Some(snapshot) = &taken.snapshot {
                    durable.snapshot = snapshot.clone();
                }
            }
            Record::Append(txns) => durable.history.extend(txns),
            Record::Snapshot { snapshot, base } => {
                // If the record has no data, compute it: apply the transactions in the history to
                // the previous snapshot. This must happen before those transactions are deleted.
                let previous = &durable.snapshot;
                let txns = durable.history.between(previous.head, snapshot.head);
                let calls = txns.iter().map(|txn| (txn.zxid.number(), &txn.call));
                durable.snapshot = compaction::resolve(snapshot, previous, calls);
                // Delete the transactions up to `base`.
                durable.history.begin_behind(*base);
            }
        }
    }

    fn recover(context: Context<'_, Self>, durable: &Durable, outputs: &mut Outputs<Self>) -> Self {
        outputs.set_timer(Timer::Election, Span::Election);

        // Both epochs have their own records. Only the snapshot is known to be committed.
        let snapshot = durable.snapshot.clone();
        let mut node = Zab {
            accepted: durable.accepted,
            current: durable.current,
            history: durable.history.clone(),
            outstanding: Vec::new(),
            committed: snapshot.head,
            store: snapshot::restore_store(context.config, &snapshot),
            snapshot: Arc::new(snapshot),
            compactor: Compactor::default(),
            links: Map::default(),
            election: Election::default(),
            role: Role::Looking(Map::default()),
        };
        if context.config.breaks(Wrong::EpochFromLogFilesOnly) {
            node.guess_epochs_from_history();
        }

        // There are no sessions yet, so the election sends nothing, and the step has no outputs to
        // pass on. A single voter becomes leader when the timer expires.
        let mut step = Step::new(context.config);
        let own = node.own_vote(context.config);
        node.step_election(&mut step, |election, electorate, effects| {
            election.begin(own, electorate, effects);
        });
        node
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
            Input::Link { peer, up } => self.on_link(peer, up, &mut step),
            Input::Timer(Timer::Election) => self.on_election_timeout(&mut step),
            // No better vote has arrived in time, so `on_patience` settles on the current one if a
            // quorum agrees.
            Input::Timer(Timer::Settle) => self.step_election(&mut step, Election::on_patience),
            Input::Timer(Timer::Heartbeat) => self.on_heartbeat_timeout(&mut step),
            Input::Timer(Timer::Quorum) => self.on_quorum_timeout(&mut step),
            Input::Request { id, request } => self.on_request(id, request, &mut step),
            Input::Persisted(count) => self.on_persisted(count, &mut step),
        }
        self.finish(step, outputs);
    }

    fn forget_outstanding(&mut self, count: usize) {
        self.outstanding.drain(..count.min(self.outstanding.len()));
    }

    /// Makes a node with an empty data folder refuse clients until a peer has accepted it. The node
    /// may have lost its data, and would otherwise answer local reads from its empty copy.
    fn folder_guard(_: &Config) -> FolderGuard {
        FolderGuard::HoldsClients
    }

    fn view(&self, _config: &Config) -> View {
        View {
            epoch: self.current.into(),
            leads: self.is_established(),
            committed: self.committed.number(),
            applied: self.committed.number(),
            digest: Some(self.store.digest()),
            compacted: self.history.base().number(),
            ..View::default()
        }
    }
}

impl Zab {
    fn on_message(&mut self, from: NodeId, message: Message, step: &mut Step<'_>) {
        if let Message::Election(notice) = &message {
            return self.on_notification(from, notice, step);
        }
        match &mut self.role {
            Role::Looking(followers) => {
                // The sender may have learned before this node that this node has won.
                if let Message::FollowerInfo { accepted, attempt } = message {
                    followers.insert(from, FollowerInfo { accepted, attempt });
                }
            }
            Role::Following(following) if following.leader == from => {
                // Any message from the leader shows that it is alive.
                step.outputs.set_timer(Timer::Election, Span::Election);
                self.on_leader_message(from, message, step);
            }
            // The sender wants to follow this node, which does not lead. Tell it who does.
            Role::Following(_) if matches!(message, Message::FollowerInfo { .. }) => {
                self.send_standing(from, step);
            }
            Role::Following(_) => {}
            Role::Leading(leading) => {
                if step.config.check_quorum {
                    leading.roll.hear(from);
                }
                self.on_learner_message(from, message, step);
            }
        }
    }

    fn on_leader_message(&mut self, from: NodeId, message: Message, step: &mut Step<'_>) {
        match message {
            Message::NewEpoch { epoch, attempt } => self.on_new_epoch(from, epoch, attempt, step),
            Message::Trunc { .. } | Message::Snap(_) | Message::Diff(_) => {
                self.buffer_sync(message)
            }
            Message::NewLeader { epoch } => self.on_new_leader(from, epoch, step),
            Message::UpToDate { committed } => self.on_up_to_date(committed, step),
            Message::Propose(txn) => self.on_propose(from, txn, step),
            Message::Commit { zxid } => self.on_commit(zxid, step),
            Message::Inform(txn) => self.on_inform(txn, step),
            // A PONG promises nothing that a crash could undo, so it does not wait for the disk.
            Message::Ping => step.outputs.send_gated(from, Message::Pong, Gate::Now),
            // Ignore late messages from the time when the sender followed this node.
            Message::Election(_)
            | Message::FollowerInfo { .. }
            | Message::AckEpoch { .. }
            | Message::AckNewLeader { .. }
            | Message::Ack { .. }
            | Message::Pong => {}
        }
    }

    fn on_learner_message(&mut self, from: NodeId, message: Message, step: &mut Step<'_>) {
        match message {
            Message::FollowerInfo { accepted, attempt } => {
                self.on_follower_info(from, FollowerInfo { accepted, attempt }, step);
            }
            Message::AckEpoch {
                current,
                last,
                counts: is_promised_to_this_node,
            } => self.on_ack_epoch(from, (current, last), is_promised_to_this_node, step),
            Message::AckNewLeader { epoch } => self.on_ack_new_leader(from, epoch, step),
            Message::Ack { zxid } => self.on_ack(from, zxid, step),
            Message::Pong => self.on_pong(from, step),
            // Ignore late messages from the time when the sender led.
            Message::Election(_)
            | Message::NewEpoch { .. }
            | Message::Trunc { .. }
            | Message::Snap(_)
            | Message::Diff(_)
            | Message::NewLeader { .. }
            | Message::UpToDate { .. }
            | Message::Propose(_)
            | Message::Commit { .. }
            | Message::Inform(_)
            | Message::Ping => {}
        }
    }

    /// Handles the report that `count` persists are durable. With them, this node may complete a
    /// quorum.
    fn on_persisted(&mut self, count: usize, step: &mut Step<'_>) {
        self.forget_outstanding(count);
        let Role::Leading(leading) = &self.role else {
            return;
        };
        match leading.stage {
            LeaderPhase::Gathering => {}
            LeaderPhase::Discovery => self.synchronize_if_promised(step),
            LeaderPhase::Synchronization => self.establish_if_acknowledged(step),
            LeaderPhase::Broadcast => self.advance_commit(step),
        }
    }
}

#[cfg(test)]
mod tests;
