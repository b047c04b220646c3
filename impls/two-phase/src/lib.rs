//! Two-phase commit: a transactional key-value store, sharded over the nodes.
//!
//! From Mohan, Lindsay & Obermarck, "Transaction Management in the R* Distributed Database
//! Management System" (1986), cited here as MLO §n, for presumed abort; Bernstein, Hadzilacos &
//! Goodman, "Concurrency Control and Recovery in Database Systems" (1987), BHG §n, for two-phase
//! locking and cooperative termination; Rosenkrantz, Stearns & Lewis, "System Level Concurrency
//! Control for Distributed Database Systems" (1978), for wait-die.
//!
//! Every key belongs to one node. The node that receives a transaction coordinates it, and the
//! owners of its keys participate. A participant *remembers* a commit, because others may ask about
//! it, until the coordinator reports that it is *settled*: all writers have acknowledged it.
//!
//! A *step* handles one input. Every step requests at most one *persist* (a write to disk), before
//! all other outputs. The *host* is the model checker, simulator or server that runs the state
//! machine.
//!
//! ```text
//!   coordinator   Executing ----------> Voting ----------> Committed -----> (none)
//!                     |  all executed     |    all voted              all acked
//!                     |___________________|________________ aborted: __> (none)
//!
//!   participant   Waiting ----> Executed ----> Prepared ----> remembered ---> (none)
//!                     |  locks     |     yes      |    commit          settled
//!                     |____________|______________|__ abort, read only _> (none)
//! ```
//!
//! # Start here
//!
//! [`TwoPhase`] is the state machine of a node, and [`Config`] configures it. [`model::system`] is
//! a cluster of such nodes for the model checker, [`SERVER`] its server, and [`BUGS`] lists its
//! seeded bugs. This example checks every state of a small cluster:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_search::report::Verdict;
//! use tribunal_search::{Bounds, CheckOptions, Limit};
//!
//! let model = tribunal_two_phase::model::system();
//! let bounds = Bounds::of(2).with(Limit::Operations, 1);
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert_eq!(report.verdict, Verdict::Valid);
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```
//!
//! This file has the types of a node's state and of its disk, its recovery, and the dispatch of its
//! inputs. The rules are in `coordinator`, `participant` and `termination`, which handles a
//! participant in doubt. `locks` has the lock table with wait-die, and `store` the data.
//!
//! # Guarantees
//!
//! Committed transactions are strictly serializable. A transaction that is reported as aborted
//! (`Outcome::Never`) has no effect. Under wait-die, an older transaction waits for a lock, and a
//! younger one aborts. That prevents deadlocks. But a retry is a new transaction, and so is young
//! again, so there is no guarantee that any attempt of a client succeeds. Like every two-phase
//! commit, this one blocks: the locks of a participant in doubt stay until it learns the decision.
//!
//! Messages before the decision are sent only once. If one is lost, the coordinator aborts the
//! transaction after a timeout.
//!
//! # It blocks
//!
//! The store is not fault-tolerant: each key is on one node only. A node is *in doubt* if it has
//! voted yes and does not know the decision. It is *blocked* if the coordinator has stopped, and all
//! other running nodes that wrote in the transaction are in doubt too. The default check must reach
//! such a state, and `--property non-blocking` shows the shortest path to one.
//!
//! Transactions have to end only once all failures are repaired (the property *AC5*). So a simulation
//! ends with all nodes running and connected. A new transaction must then commit, and its client
//! tries again after an abort.
//!
//! # The model
//!
//! `tribunal list properties two-phase` prints the properties, and `tribunal list profiles two-phase`
//! the predefined searches with their bounds. These bounds allow two concurrent transactions:
//!
//! ```sh
//! tribunal check two-phase --operations 2 --halts 0 --crashes 0 --timers 1
//! ```
//!
//! The model leaves these things out:
//!
//! - In a search, transactions use at most three keys: two lists and a number.
//! - A retry is a new transaction, so no client repeats one that may have committed. Use
//!   `--operations` for more attempts.
//! - The search `three` checks only safety. All others check liveness too.
//! - With `--bug`, *Counted Replies Are True*, *Participants Know The Truth* and *Commits Outlast
//!   Doubt* are checked only with `--property`. They fail early, and would end the search before
//!   the bug does visible harm.
//!
//! # After the faults
//!
//! At the end of a simulation, *Nothing Is Left Behind* requires that every node has ended and
//! forgotten every transaction.

mod bugs;
mod coordinator;
mod locks;
mod message;
pub mod model;
mod participant;
mod server;
mod store;
mod termination;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use self::locks::LockTable;

pub use self::bugs::{BUGS, Wrong};
pub use self::coordinator::CoordinatorState;
pub use self::locks::{Locks, Mode};
pub use self::message::{Execution, Message, Reason, TxnId, Vote};
pub use self::participant::ParticipantState;
pub use self::server::SERVER;
pub use self::store::{Key, OpResult, Operation, Store, Value, Writes, run};
use tribunal_machine::folders::FolderGuard;
use tribunal_machine::machine::{
    Channel, ClockUse, Context, Gate, Input, Machine, NodeId, Outcome, Outputs, RequestId, Span,
    Transactions, View,
};

/// The configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The name of the node.
    pub id: NodeId,
    /// All nodes, which own the keys. The list is the same on each node, and never changes.
    pub nodes: BTreeSet<NodeId>,
    /// The maximum number of operations in a transaction.
    pub operations_max: usize,
    /// The seeded bug that is turned on, if any.
    pub bug: Option<Wrong>,
}

impl Config {
    /// Returns the configuration of a server without a seeded bug.
    pub fn new(id: NodeId, nodes: impl IntoIterator<Item = NodeId>) -> Self {
        Config {
            id,
            nodes: nodes.into_iter().collect(),
            operations_max: 256,
            bug: None,
        }
    }

    /// The node that a key belongs to.
    pub fn owner(&self, key: Key) -> NodeId {
        let place = key % self.nodes.len().max(1) as u64;
        let owner = self.nodes.iter().nth(place as usize);
        owner.copied().unwrap_or(self.id)
    }

    /// Returns whether the seeded bug `rule` is turned on.
    fn breaks(&self, rule: Wrong) -> bool {
        self.bug == Some(rule)
    }
}

/// The timers of a node. A node sets no participant's timers for a transaction that it coordinates
/// itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The coordinator has not decided in time, and aborts the transaction.
    Votes(TxnId),
    /// The coordinator repeats its commit to the participants that have not acknowledged it.
    Acks(TxnId),
    /// A participant has not been asked to prepare in time, and aborts the transaction.
    Held(TxnId),
    /// A participant has voted yes, but has not received a decision, and asks for it.
    Doubt(TxnId),
    /// A participant has not heard that its commit is settled, and acknowledges it again.
    Remembered(TxnId),
}

/// A list of operations that all take effect, or none does. Each operation sees the earlier writes
/// to its key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Transaction(pub Vec<Operation>);

/// The results of a committed transaction's operations, in order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Committed(pub Vec<OpResult>);

/// The data that a participant must remember until the decision.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Prepared {
    /// The execution for which the participant has voted. An *execution* is a period in which the
    /// transaction holds its locks on this node. A transaction that loses them and takes them again
    /// has a new execution.
    pub execution: Execution,
    /// The participants that write.
    pub writers: BTreeSet<NodeId>,
    /// The writes of the transaction. Their keys are locked until the decision.
    pub writes: Writes,
}

/// One durable fact.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The node was started; this is the number of starts.
    Incarnation(u32),
    /// A participant will commit a transaction if the coordinator decides so.
    Prepared {
        /// The transaction.
        txn: TxnId,
        /// The data to remember.
        prepared: Prepared,
    },
    /// A participant has applied the decision for a prepared transaction.
    Decided {
        /// The transaction.
        txn: TxnId,
        /// True if the transaction committed.
        commit: bool,
    },
    /// A participant can forget a committed transaction.
    Forgotten {
        /// The transaction.
        txn: TxnId,
    },
    /// The coordinator has decided to commit. Aborts need no record, because they are presumed.
    Commit {
        /// The transaction.
        txn: TxnId,
        /// The participants that write.
        writers: BTreeSet<NodeId>,
    },
    /// All participants have acknowledged the commit of a transaction.
    End {
        /// The transaction.
        txn: TxnId,
    },
}

/// The data that recovery can use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Durable {
    /// The number of the node's starts, which makes the ids of transactions and executions unique.
    pub incarnation: u32,
    /// The values of the node's keys.
    pub store: Store,
    /// The prepared transactions without a decision.
    pub prepared: BTreeMap<TxnId, Prepared>,
    /// The transactions that this node has committed as a participant, and about which other nodes
    /// may ask.
    pub remembered: BTreeSet<TxnId>,
    /// This coordinator's commits that some participants have not acknowledged, with their writers.
    pub commits: BTreeMap<TxnId, BTreeSet<NodeId>>,
}

/// The state machine of one node, which is both coordinator and participant.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TwoPhase {
    /// The number of times that the node has started.
    incarnation: u32,
    /// The logical clock, which gives a new transaction its age for wait-die. No transaction that
    /// the node has begun or executed since its start has a later stamp.
    clock: u64,
    /// The number of executions since the node started.
    executions: u32,
    store: Store,
    locks: LockTable,
    /// As a participant: the transactions whose decision the node does not know.
    participations: BTreeMap<TxnId, ParticipantState>,
    /// As a participant: the commits that are not known to be settled.
    remembered: BTreeSet<TxnId>,
    /// As a coordinator: the transactions that have not ended.
    coordinated: BTreeMap<TxnId, CoordinatorState>,
    /// The persists that are not yet durable, oldest first. Each has the messages that the node
    /// sends to itself once it is durable.
    outstanding: Vec<Vec<Message>>,
}

impl TwoPhase {
    /// A description in one sentence.
    pub const ABOUT: &'static str = "sharded store with two-phase commit (presumed abort), strict \
                                     two-phase locking and cooperative termination (Mohan, Lindsay \
                                     and Obermarck 1986)";

    /// The number of times that the node has started.
    pub fn incarnation(&self) -> u32 {
        self.incarnation
    }

    /// The values of the node's keys, with all known commits applied. The latest may not be durable
    /// yet.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The transactions in which the node participates and whose decision it does not know.
    pub fn participations(&self) -> &BTreeMap<TxnId, ParticipantState> {
        &self.participations
    }

    /// The transactions that this node has committed as a participant, and about which other nodes
    /// may ask.
    pub fn remembered(&self) -> &BTreeSet<TxnId> {
        &self.remembered
    }

    /// The transactions that the node coordinates.
    pub fn coordinated(&self) -> &BTreeMap<TxnId, CoordinatorState> {
        &self.coordinated
    }

    /// The holders of the locks on the node's keys, with their modes.
    pub fn locks(&self) -> BTreeMap<Key, BTreeMap<TxnId, Mode>> {
        self.locks.by_key()
    }

    /// The pairs of a waiting transaction and one that it waits for. A cycle across all nodes is a
    /// deadlock.
    pub fn waits_for(&self) -> impl Iterator<Item = (TxnId, TxnId)> {
        self.locks.waits_for()
    }

    /// The decision for a transaction, if known: true for a commit. An abort is forgotten at once,
    /// so the result is never `Some(false)`. A commit is forgotten once all participants have
    /// acknowledged it.
    pub fn decision(&self, txn: TxnId) -> Option<bool> {
        let coordinated = self.coordinated.get(&txn);
        let is_committed = matches!(coordinated, Some(CoordinatorState::Committed { .. }))
            || self.remembered.contains(&txn);
        is_committed.then_some(true)
    }

    /// Passes the outputs of a step to the host, with its only persist first.
    fn finish(&mut self, mut step: Step<'_>, outputs: &mut Outputs<TwoPhase>) {
        // Handle the node's messages to itself within this step. Each may cause more.
        while let Some(message) = step.to_itself.pop_front() {
            self.on_message(step.config.id, message, &mut step);
        }
        if !step.records.is_empty() {
            self.outstanding.push(step.to_itself_once_durable);
            outputs.persist(step.records);
        }
        outputs.append(step.outputs);
    }
}

/// The outputs of a step, before they are passed to the host.
///
/// The host holds a message with `Gate::Durable` back until the node's persists are durable,
/// including this step's. But a node is often a participant in its own transaction, and its
/// messages to itself never reach the host. So there are two ways to send:
///
/// | method | to another node | to the node itself |
/// |---|---|---|
/// | `send` | waits for the disk | is handled within the step |
/// | `send_when_durable` | waits for the disk | waits for this step's records, if it has any |
struct Step<'a> {
    config: &'a Config,
    /// The records of the step's only persist.
    records: Vec<Record>,
    /// The messages of the node to itself, for the end of the step.
    to_itself: VecDeque<Message>,
    /// The messages of the node to itself that wait until `records` are durable.
    to_itself_once_durable: Vec<Message>,
    outputs: Outputs<TwoPhase>,
}

impl<'a> Step<'a> {
    fn new(context: Context<'a, TwoPhase>) -> Self {
        Step {
            config: context.config,
            records: Vec::new(),
            to_itself: VecDeque::new(),
            to_itself_once_durable: Vec::new(),
            outputs: Outputs::new(),
        }
    }

    /// Sends a message. One to another node waits for the disk, and one to this node does not.
    fn send(&mut self, to: NodeId, message: Message) {
        self.send_gated(to, message, Gate::Durable);
    }

    /// Sends a message. `gate` says whether a message to another node waits until earlier persists
    /// are durable.
    fn send_gated(&mut self, to: NodeId, message: Message, gate: Gate) {
        if to == self.config.id {
            self.to_itself.push_back(message);
        } else {
            self.outputs.send_gated(to, message, gate);
        }
    }

    /// Sends a message, even to the node itself, only once this step's records are durable. Votes
    /// and acknowledgements need that. Only a seeded bug passes another gate than `Gate::Durable`.
    fn send_when_durable(&mut self, to: NodeId, message: Message, gate: Gate) {
        // A message to another node is held back by the host; one to this node must be held here.
        let must_wait_for_disk = gate == Gate::Durable && !self.records.is_empty();
        if to == self.config.id && must_wait_for_disk {
            self.to_itself_once_durable.push(message);
        } else {
            self.send_gated(to, message, gate);
        }
    }

    /// Responds to a client once the earlier records are durable: a response can depend on
    /// transactions whose records are not yet on this disk.
    fn answer(&mut self, id: RequestId, outcome: Outcome<Committed>) {
        self.outputs.answer(id, outcome, Gate::Durable);
    }

    /// Sets a participant's timer, unless this node coordinates the transaction.
    fn set_remote_timer(&mut self, timer: Timer, span: Span) {
        if timer.txn().coordinator != self.config.id {
            self.outputs.set_timer(timer, span);
        }
    }
}

impl Timer {
    /// The transaction.
    pub fn txn(self) -> TxnId {
        match self {
            Timer::Votes(txn)
            | Timer::Acks(txn)
            | Timer::Held(txn)
            | Timer::Doubt(txn)
            | Timer::Remembered(txn) => txn,
        }
    }
}

impl Machine for TwoPhase {
    const NAME: &'static str = "two-phase";
    const FORMAT: u32 = 1;
    const CHANNEL: Channel = Channel::Unordered;
    const CLOCK: ClockUse = ClockUse::Untimed;

    type Config = Config;
    type Message = Message;
    type Timer = Timer;
    type Request = Transaction;
    type Response = Committed;
    type Record = Record;
    type Durable = Durable;

    fn apply(durable: &mut Durable, record: &Record) {
        match record {
            Record::Incarnation(incarnation) => durable.incarnation = *incarnation,
            Record::Prepared { txn, prepared } => {
                durable.prepared.insert(*txn, prepared.clone());
            }
            Record::Decided { txn, commit } => {
                if let Some(prepared) = durable.prepared.remove(txn)
                    && *commit
                {
                    durable.store.put(&prepared.writes);
                    durable.remembered.insert(*txn);
                }
            }
            Record::Forgotten { txn } => {
                durable.remembered.remove(txn);
            }
            Record::Commit { txn, writers } => {
                durable.commits.insert(*txn, writers.clone());
            }
            Record::End { txn } => {
                durable.commits.remove(txn);
            }
        }
    }

    fn recover(context: Context<'_, Self>, durable: &Durable, outputs: &mut Outputs<Self>) -> Self {
        let mut step = Step::new(context);
        let mut node = TwoPhase {
            incarnation: durable.incarnation,
            clock: 0,
            executions: 0,
            store: durable.store.clone(),
            locks: LockTable::default(),
            participations: BTreeMap::new(),
            remembered: durable.remembered.clone(),
            coordinated: BTreeMap::new(),
            outstanding: Vec::new(),
        };

        // Late messages about old transactions must not apply to new ones (MLO §2).
        if !step.config.breaks(Wrong::TransactionNamesReused) {
            node.incarnation += 1;
            step.records.push(Record::Incarnation(node.incarnation));
        }

        node.recover_prepared(durable, &mut step);
        node.recover_commits(durable, &mut step);
        node.finish(step, outputs);
        node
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
            Input::Timer(Timer::Votes(txn)) => self.on_votes_timeout(txn, &mut step),
            Input::Timer(Timer::Acks(txn)) => self.on_acks_timeout(txn, &mut step),
            Input::Timer(Timer::Held(txn)) => self.give_up(txn, &mut step),
            Input::Timer(Timer::Doubt(txn)) => self.on_doubt_timeout(txn, &mut step),
            Input::Timer(Timer::Remembered(txn)) => self.on_remembered_timeout(txn, &mut step),
            Input::Request { id, request } => self.on_request(id, request.0, &mut step),
            Input::Persisted(count) => self.on_persisted(count, &mut step),
            Input::Link { .. } => {}
        }
        self.finish(step, outputs);
    }

    /// Drops the oldest persists from the list. A search uses this as a shortcut, but only where
    /// `on_persisted` would do nothing more, so no waiting message is lost.
    fn forget_outstanding(&mut self, count: usize) {
        self.outstanding.drain(..count.min(self.outstanding.len()));
    }

    /// Makes a node with an empty data folder refuse clients until a peer has accepted it. The node
    /// may have lost its data, and would otherwise serve transactions on its own keys, which need
    /// no peer.
    fn folder_guard(_: &Config) -> FolderGuard {
        FolderGuard::HoldsClients
    }

    /// Reports only the open transactions. Every node has different keys, so there are no replicas,
    /// and no single order of decisions.
    fn view(&self, _config: &Config) -> View {
        let is_decided = |it: &&CoordinatorState| matches!(it, CoordinatorState::Committed { .. });
        let undecided = self.coordinated.values().filter(|it| !is_decided(it));
        // A node is never in doubt about the transactions that it coordinates, because it decides
        // them.
        let in_doubt = self.participations.iter().filter_map(|(txn, part)| {
            let is_prepared = matches!(part, ParticipantState::Prepared(_));
            let is_own = self.coordinated.contains_key(txn);
            (is_prepared && !is_own).then(|| (txn.to_string(), txn.coordinator))
        });
        View {
            transactions: Some(Transactions {
                undecided: undecided.count(),
                in_doubt: in_doubt.collect(),
            }),
            ..View::default()
        }
    }
}

impl TwoPhase {
    /// Locks the keys of prepared transactions again, and asks for the decisions (MLO §2).
    fn recover_prepared(&mut self, durable: &Durable, step: &mut Step<'_>) {
        for (&txn, prepared) in &durable.prepared {
            self.stay_prepared(txn, prepared.clone(), step);

            // If this node is the coordinator and has no commit record, it had not decided, so the
            // transaction aborts.
            let is_own = txn.coordinator == step.config.id;
            let is_aborted = is_own && !durable.commits.contains_key(&txn);
            // Two seeded bugs drop a prepared transaction here. `CommitOfUnknownAnswersOk` is about
            // acknowledging the commit of a lost transaction, so it has to lose one first.
            let drops_prepared = step.config.breaks(Wrong::PreparedDroppedOnRestart)
                || step.config.breaks(Wrong::CommitOfUnknownAnswersOk);
            if is_aborted || drops_prepared {
                let abort = Message::Decided { txn, commit: false };
                step.to_itself.push_back(abort);
            } else if !is_own {
                termination::inquire(txn, prepared, step);
            }
        }

        for txn in &durable.remembered {
            step.set_remote_timer(Timer::Remembered(*txn), Span::Retry);
        }
    }

    /// Sends each commit again that has no end record (MLO §2).
    fn recover_commits(&mut self, durable: &Durable, step: &mut Step<'_>) {
        for (txn, writers) in &durable.commits {
            let (txn, commit) = (*txn, true);
            for node in writers {
                step.send(*node, Message::Decided { txn, commit });
            }
            self.remember_commit(txn, writers.clone(), step);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, step: &mut Step<'_>) {
        match message {
            Message::Execute { txn, operations } => self.on_execute(txn, operations, step),
            Message::Executed {
                txn,
                execution,
                seen,
            } => self.on_executed(from, txn, execution, seen, step),
            Message::Refused { txn, reason } => self.on_refused(from, txn, reason, step),
            Message::Prepare {
                txn,
                execution,
                writers,
            } => self.on_prepare(txn, execution, writers, step),
            Message::Voted { txn, vote } => self.on_voted(from, txn, vote, step),
            Message::Decided { txn, commit } => self.on_decided(txn, commit, step),
            Message::Acked { txn } => self.on_acked(from, txn, step),
            Message::Settled { txn } => self.on_settled(txn, step),
            Message::Inquire { txn } => self.on_inquire(from, txn, step),
        }
    }

    /// Releases the node's messages to itself that waited for these persists.
    fn on_persisted(&mut self, count: usize, step: &mut Step<'_>) {
        let count = count.min(self.outstanding.len());
        step.to_itself
            .extend(self.outstanding.drain(..count).flatten());
    }
}

#[doc(hidden)] // former names
pub use self::{
    CoordinatorState as Coordinated, OpResult as Seen, ParticipantState as Participation,
};
