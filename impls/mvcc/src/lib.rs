//! A multi-version store with snapshot isolation.
//!
//! Every node has a copy of the store, and answers read-only transactions from it at once. A
//! transaction that writes goes into a replicated log, which also provides the timestamps. The log
//! entry names the transaction's snapshot: the last commit that the receiving node knew. Every node
//! executes the transaction on that snapshot, and aborts it if one of its keys has been written
//! since (the first committer wins). See Elnikety, Zwaenepoel and Pedone, "Database Replication
//! Using Generalized Snapshot Isolation", 2005.
//!
//! After a crash, a node's copy may be older than one that its clients have seen. So a restarted
//! node that has had clients does not *trust* its copy. The node sends every transaction through
//! the log, even a read or a `begin`, until the copy has applied the first of them.
//!
//! The store demonstrates what snapshot isolation allows (Berenson et al., "A Critique of ANSI SQL
//! Isolation Levels", 1995), with short transactions on numbers and lists.
//!
//! # Start here
//!
//! [`Mvcc`] is the protocol, and [`system`] has its model and its server. This example checks
//! every state of a small cluster:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_search::report::Verdict;
//! use tribunal_search::{Bounds, CheckOptions, Limit};
//!
//! let model = (tribunal_mvcc::system().model)();
//! // Only n1 keeps the log, which leaves fewer states than Raft.
//! let bounds = Bounds::of(2).with(Limit::Operations, 1).with_setting(model.settings(), "log", 0);
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert_eq!(report.verdict, Verdict::Valid);
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```
//!
//! # Guarantees
//!
//! The store is not serializable: it allows write skew.
//!
//! A read-only transaction does not wait for other nodes, so it may miss a recent commit on another
//! node. It never misses one that its own node has reported, or has shown to a reader.
//!
//! A transaction is aborted if its snapshot has been vacuumed. By default, that takes 100 to 200
//! later commits; see the setting `keep`.
//!
//! # Requests
//!
//! `{"type": "txn", "txn": [["w", 1, 7], ["r", 2, null]]}` is a whole transaction, and commits at
//! once. To choose the writes after the reads, send these bodies to one node instead. `run mvcc`
//! sends every second transaction in this way, and a model does with the setting `stepwise`.
//!
//! | request | response |
//! |---|---|
//! | `{"type": "begin"}` | `"transaction": "1c0000002a"`, the name for the requests below |
//! | `{"type": "read", "transaction": "1c0000002a", "key": 1}` | `"value": 7`, from the snapshot and the transaction's own writes |
//! | `{"type": "write", "transaction": "1c0000002a", "key": 1, "value": 8}` | empty; other transactions see the write only after the commit |
//! | `{"type": "txn", "transaction": "1c0000002a", "txn": [["append", 2, 5], ["r", 2, null]]}` | `"seen": [null, [5]]` |
//! | `{"type": "commit", "transaction": "1c0000002a"}` | empty, or the error 30 if another transaction has written one of its keys first |
//! | `{"type": "rollback", "transaction": "1c0000002a"}` | empty |
//!
//! The errors have Maelstrom's codes: 30 is a conflict, 11 a definite refusal, and 13 an unknown
//! outcome. The error 30 always ends the transaction. An operation also gets it if it does not fit
//! its key, such as an `append` to a number.
//!
//! An open transaction lives in its node's memory, so a restart rolls it back. It can have 1,024
//! writes. A node keeps 1,024 open transactions, and then rolls back the oldest. A request with a
//! name that is not open gets the error 11. Such a `commit` gets 13 instead, because an earlier
//! `commit` may have succeeded. Only a read tells whether it did.
//!
//! # After the faults
//!
//! At the end of a simulation, *Nothing Is Left Behind* requires that no healed node has a version
//! that a vacuum should have deleted.

// `on_request` sends a request one of three ways: a step of an open transaction to `open.rs`, a
// read-only transaction to the local copy, and any other to the log (`submit`). `answer_clients`
// turns the log's outcomes into replies.
//
// The correct protocol has no bug turned on. `host.is(…)` tests for a seeded bug of `BUGS`, and
// `has_bug(…)` for a real bug of an earlier release. `FIXES` lists those, so that the traces which
// that release has recorded can still be replayed.

mod bugs;
mod open;
mod properties;
mod stepwise;
mod versions;

use tribunal_own::folders::FolderGuard;
use tribunal_own::later_bugs::HashedIfSet;
use tribunal_own::limits::{BATCH_LIMIT, QUEUE_LIMIT};
use tribunal_own::objects::Transactions;
use tribunal_own::objects::spanning::Step;
use tribunal_own::objects::transactions::{Committed, NUMBERS, OpResult, Operation, Transaction};
use tribunal_own::replicated::{self, COMPACT, LOG, ReplicaDisk};
use tribunal_own::{
    Bounds, Bug, Cluster, Embeds, Fix, Goal, Growth, Host, Judgement, Limit, Model, Node, NodeId,
    Outcome, Outcomes, Profile, Property, Protocol, Registration, Replicated, RequestId, Setting,
    Setup, Subprotocol, beginning_with, settings,
};

use self::bugs::{FORGETS_COMMITS, FORGETS_READS};
use self::open::OpenTransactions;
use self::stepwise::StepwiseClients;
use self::versions::NEWEST;
pub use self::versions::{StoreCommand, StoreResult, Versions};

settings! {
    /// The number of recent commits whose versions are kept.
    KEEP = "keep", 100 in 0..=255:
        "number of recent commits whose versions are kept; older versions are vacuumed";
    /// The setting that makes a node split each whole transaction into several requests.
    STEPWISE = "stepwise", 0 in 0..=1:
        "a node takes each whole transaction as several requests, with a pause after each, 0 or 1";
}

/// The request number of a vacuum, which no client uses.
const VACUUM_ID: RequestId = RequestId(u64::MAX);

type MvccStore = Replicated<Versions>;

/// One node: its copy of the store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Mvcc {
    /// The replicated log. `held()` returns this node's copy of the versions, whose `now()` is its
    /// last commit.
    store: Subprotocol<MvccStore>,
    /// A field that only the node's hash depends on: see `note_reported_commit`.
    former_watch: (u64, bool),
    is_vacuuming: bool,
    /// The remaining operations of each split transaction, and its results so far. Only the seeded
    /// bug `commits-in-two-records` splits transactions.
    halves: Vec<(RequestId, Vec<Operation>, Vec<OpResult>)>,
    /// The transactions that span requests. `HashedIfSet` is a plain wrapper, hence `.0`. It leaves
    /// a default value out of the node's hash, so that the hashes from earlier releases still
    /// match.
    open: HashedIfSet<OpenTransactions>,
    /// True if `note_reader` has saved a record since the node's start.
    has_noted_reader: HashedIfSet<bool>,
    /// With the setting `stepwise`, the simulated clients that send whole transactions as several
    /// requests.
    stepwise: HashedIfSet<StepwiseClients>,
}

/// The response to a transaction, or to one of its steps.
enum Reply {
    Done(Committed),
    Aborted(String),
    Refused(String),
    Unknown(String),
}

impl Mvcc {
    /// Sends a reply to the client, unless a simulated stepwise client consumes it.
    fn reply(&mut self, request: RequestId, reply: Reply, host: &mut Host<'_, Self>) {
        match self.pass_to_stepwise(request, reply, host) {
            Some(Reply::Done(results)) => host.answer(request, results),
            Some(Reply::Aborted(why)) => host.abort(request, why),
            Some(Reply::Refused(why)) => host.refuse(request, &why),
            Some(Reply::Unknown(why)) => host.doubt(request, &why),
            None => {}
        }
    }

    /// Turns the store's outcomes into replies, and starts a vacuum if one is due.
    fn answer_clients(&mut self, outcomes: Outcomes<StoreResult>, host: &mut Host<'_, Self>) {
        let mut is_vacuum_refused = false;
        for (request, outcome) in outcomes {
            if request == VACUUM_ID {
                self.is_vacuuming = false;
                is_vacuum_refused = matches!(outcome, Outcome::Never(_));
                continue;
            }
            // A `begin` goes through the log if the node does not trust its copy. The copy has now
            // caught up, so the transaction can start.
            let is_begin = self.open.0.awaiting_log.remove(&request);
            match outcome {
                Outcome::Ok(StoreResult::Committed(_)) if is_begin => self.begin(request, host),
                Outcome::Ok(StoreResult::Committed(results)) => {
                    self.on_committed(request, results, host)
                }
                Outcome::Ok(StoreResult::Aborted(why)) => {
                    self.reply(request, Reply::Aborted(why), host)
                }
                // No client waits for a vacuum. The log never redirects: it forwards calls to its
                // leader itself.
                Outcome::Ok(StoreResult::Vacuumed) | Outcome::Redirect(_) => {}
                Outcome::Never(why) => self.reply(request, Reply::Refused(why), host),
                Outcome::Unknown(why) => self.reply(request, Reply::Unknown(why), host),
            }
        }

        // A refused vacuum means that the queue for the log is full. It stays full during this
        // step, so asking again at once would recurse forever.
        if !is_vacuum_refused {
            self.vacuum_if_full(host);
        }
    }

    fn on_committed(
        &mut self,
        request: RequestId,
        results: Vec<OpResult>,
        host: &mut Host<'_, Self>,
    ) {
        self.note_reported_commit(host);
        match self.halves.iter().position(|(half, ..)| *half == request) {
            None => self.reply(request, Reply::Done(Committed(results)), host),
            Some(position) => self.on_half_committed(position, results, host),
        }
    }

    /// Sends a transaction that begins now to the log.
    fn submit(&mut self, id: RequestId, operations: Vec<Operation>, host: &mut Host<'_, Self>) {
        // A copy that may be outdated gives no snapshot. The transaction then takes the newest
        // snapshot at its place in the log.
        let begun = if self.trusts_copy(host) {
            self.store.held().now()
        } else {
            NEWEST
        };
        self.call_store(id, StoreCommand::Commit { begun, operations }, host);
    }

    fn call_store(&mut self, id: RequestId, call: StoreCommand, host: &mut Host<'_, Self>) {
        let outcomes = self.store.on_request(id, call, host);
        self.answer_clients(outcomes, host);
    }

    /// Submits a vacuum if one is due, which deletes the versions that no new transaction can read.
    /// Only the node that leads the log does this.
    fn vacuum_if_full(&mut self, host: &mut Host<'_, Self>) {
        let versions = self.store.held();
        let keep = u64::from(host.setting(KEEP.name));
        let oldest = versions.now().saturating_sub(keep);
        // A vacuum is due every `keep` commits. All nodes then abort transactions that began before
        // `oldest`.
        let is_due = oldest >= versions.vacuumed() + keep.max(1) && !self.is_vacuuming;
        if is_due && self.store.keeps_log(host.id()) {
            self.is_vacuuming = true;
            self.call_store(VACUUM_ID, StoreCommand::Vacuum { oldest }, host);
        }
    }
}

// Trust in the copy after a restart.
//
// A record `Started` on disk says that the node has had clients. The log saves it before the node's
// first call, and `note_reader` before the node first shows a commit to a reader. A node that
// starts without this record trusts its copy at once.
impl Mvcc {
    /// Returns whether the copy has every commit that the node has ever reported or shown, even
    /// before a crash.
    fn trusts_copy(&self, host: &Host<'_, Self>) -> bool {
        // This is true if the node found no record `Started` at its start, or if the copy has since
        // applied a new call of this node.
        self.store.shows_earlier_calls(host.id()) || host.setup().has_bug(FORGETS_COMMITS)
    }

    /// Saves the record `Started`, unless the node has already done so. Otherwise a reader after a
    /// restart could see less than the current reader.
    fn note_reader(&mut self, host: &mut Host<'_, Self>) {
        let is_saved = self.store.has_ever_called() || self.has_noted_reader.0;
        let has_commits = self.store.held().now() > 0;
        if has_commits && !is_saved && !host.setup().has_bug(FORGETS_READS) {
            self.has_noted_reader.0 = true;
            host.save(replicated::Saved::Started);
        }
    }
}

// Code that the correct protocol does not need.
impl Mvcc {
    /// For the seeded bug `commits-in-two-records`, holds back the last operation of a transaction.
    fn hold_back_second_half(&mut self, request: RequestId, operations: &mut Vec<Operation>) {
        let rest = operations.split_off(operations.len() - 1);
        self.halves.push((request, rest, Vec::new()));
    }

    /// For the same bug, submits the second half once the first has committed, and responds once
    /// both have. `position` is the transaction's place in `halves`.
    fn on_half_committed(
        &mut self,
        position: usize,
        results: Vec<OpResult>,
        host: &mut Host<'_, Self>,
    ) {
        let (request, rest, mut results_so_far) = self.halves.swap_remove(position);
        results_so_far.extend(results);
        if rest.is_empty() {
            return host.answer(request, Committed(results_so_far));
        }
        self.halves.push((request, Vec::new(), results_so_far));
        self.submit(request, rest, host);
    }

    /// Records the last commit that was reported to a client, as 0.5.0 did in `former_watch`.
    ///
    /// `run --trace` records the node's hash after each step. The traces of that release are
    /// replayed with this bug, and must still match. Without the bug, the field stays `(0, false)`.
    fn note_reported_commit(&mut self, host: &Host<'_, Self>) {
        if host.setup().has_bug(FORGETS_COMMITS) {
            let (last_reported, _) = &mut self.former_watch;
            *last_reported = self.store.held().now();
        }
    }

    /// Records in `former_watch` if a client reads an older snapshot than was reported. `begun` is
    /// the last commit of that snapshot.
    fn note_read_snapshot(&mut self, begun: u64) {
        let (last_reported, has_read_older) = &mut self.former_watch;
        *has_read_older |= begun < *last_reported;
    }
}

impl Protocol for Mvcc {
    const NAME: &'static str = "mvcc";
    const ABOUT: &'static str =
        "multi-version store with snapshot isolation, where the first committer wins";
    type Message = replicated::Message<StoreCommand>;
    type Timer = replicated::Timer;
    type Disk = ReplicaDisk<StoreCommand>;
    type Object = Transactions;

    fn start(disk: &ReplicaDisk<StoreCommand>, host: &mut Host<'_, Self>) -> Self {
        Mvcc {
            store: Subprotocol::start(disk, host),
            former_watch: (0, false),
            is_vacuuming: false,
            halves: Vec::new(),
            open: HashedIfSet::default(),
            has_noted_reader: HashedIfSet(false),
            stepwise: HashedIfSet::default(),
        }
    }

    fn on_request(
        &mut self,
        request: RequestId,
        Transaction(mut operations): Transaction,
        host: &mut Host<'_, Self>,
    ) {
        if let Some(step) = Step::of_call(&operations) {
            return self.on_step(request, step, host);
        }
        if host.setting(STEPWISE.name) > 0 {
            return self.begin_stepwise(request, operations, host);
        }

        // A read-only transaction bypasses the log, if the local copy is recent enough.
        if operations.iter().all(Operation::is_read) && self.trusts_copy(host) {
            self.note_reader(host);
            let lag = u64::from(host.is("reads-what-has-settled"));
            let begun = self.store.held().now().saturating_sub(lag);
            self.note_read_snapshot(begun);
            // The last argument of `run` is a seeded bug, and none applies here.
            return match self.store.held().run(&operations, begun, None) {
                Ok((results, _)) => host.answer(request, Committed(results)),
                Err(why) => host.abort(request, why),
            };
        }

        // Any other transaction goes through the log. The two branches are seeded bugs.
        if host.is("answers-before-the-log") {
            let versions = self.store.held();
            if let Ok((results, _)) = versions.run(&operations, versions.now(), None) {
                host.answer(request, Committed(results));
            }
        }
        if host.is("commits-in-two-records") && operations.len() > 1 {
            self.hold_back_second_half(request, &mut operations);
        }
        self.submit(request, operations, host);
    }

    fn on_message(&mut self, from: NodeId, message: Self::Message, host: &mut Host<'_, Self>) {
        if let replicated::Message::Agreed(place, _) = message
            && place > self.store.applied() + 1
            && host.is("never-catches-up")
        {
            return;
        }
        let outcomes = self.store.on_message(from, message, host);
        self.answer_clients(outcomes, host);
    }

    fn on_timer(&mut self, timer: Self::Timer, host: &mut Host<'_, Self>) {
        // `Again` is the log's timer for retries. The simulated stepwise clients use it too, for
        // their pauses.
        if timer == replicated::Timer::Again {
            self.advance_stepwise(host);
        }
        let outcomes = self.store.on_timer(timer, host);
        self.answer_clients(outcomes, host);
    }

    fn properties() -> Vec<Property<Self>> {
        properties::properties()
    }

    fn goals() -> Vec<Goal<Self>> {
        vec![Goal {
            name: "a transaction is dropped",
            about: "a transaction is aborted, because another one has written the same key",
            needs: &[(Limit::Operations, 2)],
            reached: |_, cluster| {
                let mut operations = cluster.operations().iter();
                operations.any(|operation| operation.has_failed())
            },
        }]
    }

    const BUGS: &'static [Bug] = bugs::BUGS;
    const FIXES: &'static [Fix] = bugs::FIXES;
    /// The properties need to know which node answered each transaction.
    const NOTES_WHO_ANSWERS: bool = true;
    /// A transaction can take several requests, from `begin` to `commit`.
    const SPANS_REQUESTS: bool = true;
    const SETTINGS: &'static [Setting] = &[LOG, KEEP, COMPACT, QUEUE_LIMIT, BATCH_LIMIT, STEPWISE];
    /// The code that no search reaches, for the report: the log delays its retries of large calls,
    /// and all calls in a search are small.
    const UNSEARCHED: Option<&'static str> = Some("calls so large that their repetition must wait");
    const STORED_SETTINGS: &'static [Setting] = &[LOG];

    /// A node answers reads by itself. So if it may have lost its data folder, it refuses clients
    /// until a peer has accepted it.
    fn folder_guard(_: &Setup) -> FolderGuard {
        FolderGuard::HoldsClients
    }

    fn profiles() -> Vec<Profile> {
        let bounds = |nodes, operations| {
            let bounds = Bounds::of(nodes).with_setting(Self::SETTINGS, LOG.name, 0);
            bounds.with(Limit::Operations, operations)
        };
        let crash = |nodes| {
            let bounds = bounds(nodes, 2).with(Limit::Crashes, 1);
            bounds.with(Limit::Reads, 1)
        };
        let three = bounds(3, 2);
        let vacuum = bounds(2, 3).with_setting(Self::SETTINGS, KEEP.name, 0);
        let reader = bounds(2, 1).with(Limit::Crashes, 1).with(Limit::Reads, 2);
        // `NUMBERS` makes the clients begin at the sample transactions on a number, instead of
        // those on lists.
        let stepwise = beginning_with::<Self>(NUMBERS, bounds(2, 2)).with(Limit::Timers, 5);
        let stepwise = stepwise.with_setting(Self::SETTINGS, STEPWISE.name, 1);
        let raft = bounds(3, 1).with_setting(Self::SETTINGS, LOG.name, 1);
        let raft = raft.with(Limit::Reads, 1).with(Limit::Timers, 1);
        vec![
            Profile::new("again", three.with(Limit::Timers, 1)).finds("a retry commits twice"),
            Profile::new("copies", crash(2).with(Limit::Duplicates, 1)).finds("commits run twice"),
            Profile::new("crash", crash(3)).finds("a restarted node has lost part of a commit"),
            Profile::new("numbers", beginning_with::<Self>(NUMBERS, bounds(2, 3)))
                .finds("concurrent changes of a number overwrite each other"),
            Profile::new("reader", reader).finds("a restarted node shows less than before"),
            Profile::new("reads", three.with(Limit::Reads, 2)).finds("a read misses a commit"),
            Profile::new("raft", raft).finds("as in `run`, Raft replicates the log"),
            Profile::new("skew", bounds(2, 3).with(Limit::Reads, 1)).finds("reads mix snapshots"),
            Profile::new("stepwise", stepwise)
                .finds("a commit comes between the requests of another transaction"),
            Profile::new("vacuum", vacuum.with(Limit::InFlight, 3))
                .finds("a transaction reads versions that were vacuumed"),
        ]
    }

    /// Returns whether the nodes in `core`, which are up and connected, must serve clients.
    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.len() > cluster.size() / 2
    }

    /// Checks that old versions are deleted. A vacuum waits until `keep` more commits have come.
    fn left_behind(model: &Model<Self>, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
        let keep = u64::from(model.bounds().setting(Self::SETTINGS, KEEP.name));
        for node in core {
            // `believed` returns a node's state in memory.
            let versions = cluster.believed(*node).store.held();
            // A vacuum spares the last `keep` commits, and the next is due `keep.max(1)` commits
            // later. So the last vacuum must have reached at least this far.
            let oldest = (versions.now() + 1).saturating_sub(keep + keep.max(1));
            if let Some(key) = versions.key_with_garbage(oldest) {
                return Err(format!("{node} still has an old version of key {key}"));
            }
        }
        replicated::copies_agree(cluster, core)
    }

    fn growth(setup: &Setup) -> Growth {
        replicated::log_growth(setup)
    }

    const HAS_LEADERS: bool = true;

    fn leads(&self) -> bool {
        self.store.leads()
    }

    /// Returns the node's position in the log and a digest of its versions, which runs compare
    /// between nodes.
    fn copy(&self) -> Option<(u64, u64)> {
        self.store.copy()
    }
}

// The node has no messages, timers or records but those of its log, so it need not wrap them.
impl Embeds<Node<MvccStore>> for Mvcc {
    fn message(message: replicated::Message<StoreCommand>) -> Self::Message {
        message
    }

    fn timer(timer: replicated::Timer) -> Self::Timer {
        timer
    }

    fn saved(saved: replicated::Saved<StoreCommand>) -> replicated::Saved<StoreCommand> {
        saved
    }
}

/// Returns the system for the command line. It is compiled here so that other crates need not
/// compile it.
pub fn system() -> Registration {
    Registration::new::<Mvcc>()
}

#[doc(hidden)] // former names
pub use self::{StoreCommand as Call, StoreResult as Ended};
