//! Workloads: the operations of clients, and the checker for their results.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! A workload is a pure generator. It chooses the next operation of a *worker*, which is one
//! concurrent client, from that worker's own random stream, and learns from completions. It knows
//! no time, node or system, so its tests need none.
//!
//! The trait `Workload` is that generator. A `WorkloadInfo` describes a workload: its name, its
//! operations, and its `Judge`, which says how the results are checked. This file has, in order:
//!
//! 1. `LoadParams`, the input of a generator, and the trait `Workload`.
//! 2. `WorkloadInfo`, with the types of its fields.
//! 3. `WORKLOADS`, the table of the built-in workloads. Their generators are in the modules.
//! 4. The methods of `WorkloadInfo`. Most are questions, such as `can_have_many_clients`, through
//!    which a run adapts to its workload.
//!
//! Besides the built-in workloads, users can bring two kinds. The code calls both *own*, so mind
//! the difference:
//!
//! | the user has written | `ObjectKind` | module | names for it |
//! |---|---|---|---|
//! | a protocol in Rust | `Custom` | `custom` | `is_own`, `Spec::Own`, `is_own_read` |
//! | programs that a manifest names: a model, a client or a checker | `Own`, if they define the operations | `own` | the field `own`, `has_own_operations`, `Judge::OwnCheck` |

#![allow(missing_docs, reason = "only the program uses this crate")]

#[macro_use]
extern crate tribunal_terminal;

mod bank;
mod crdt;
pub mod custom;
mod echo;
mod instances;
mod jobs;
mod keys;
mod list_append;
mod lock;
mod log;
mod long_fork;
pub mod own;
mod reads_and_updates;
mod register;
mod sizes;
mod suspects;
mod tests_only;
mod total_queue;
mod transactions;
mod unique_ids;
mod unread;
mod watch;
mod write_skew;

use std::time::Duration;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tribunal_checker::checkers::Checker;
use tribunal_checker::crdt::CrdtKind;
pub use tribunal_checker::crdt::SETTLE_TIME;
use tribunal_checker::echo::ECHO;
use tribunal_checker::jobs::{RUNS, SUBMIT};
use tribunal_checker::model::{Access, OWN_WORKLOAD};
use tribunal_checker::total_queue::Delivery;
use tribunal_checker::transactions::Level;
pub use tribunal_checker::transactions::TXN;
use tribunal_checker::transactions::bank as banking;
use tribunal_checker::transactions::level::Guarantee;
use tribunal_checker::{
    Spec, local_reads as reads, offset_log, total_queue as queues, unique_ids as ids, watches,
};
use tribunal_histories::objects::{AnswerKind, signature};
use tribunal_histories::{Header, Value};
use tribunal_report::run::{OWN_CHECK, PROPERTIES, TESTS};
use tribunal_runtime::adapter::{Capability, Completion, Invocation};
use tribunal_runtime::client::SUSPECTS;
use tribunal_search::simulate::SimWorkload;
use tribunal_search::system::WorkloadOp;
use tribunal_systems::registered;
use tribunal_terminal::units::Share;

pub use self::jobs::Jobs;
use self::own::OwnPrograms;
pub use self::sizes::{Padding, Sizes};
pub use self::tests_only::TESTS_ONLY;
pub use self::unread::UnreadWrites;

/// The parameters of a workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadParams {
    pub seed: u64,
    pub nodes: u8,
    /// The number of workers. Each has its own random stream.
    pub workers: usize,
    /// The number of keys in use at once.
    pub keys: usize,
    /// The approximate number of operations on a key before it is replaced. Short histories are
    /// checked faster.
    pub operations_per_key: u64,
    pub txns: TxnParams,
    /// The share of reads for every worker of a register, if it differs from the usual mix.
    pub register_reads: Option<Share>,
    /// True if no register gets the same value twice. Weaker consistency models are hard to decide
    /// otherwise.
    pub has_distinct_values: bool,
    /// Optional operations that the system does not have.
    pub unsupported: Vec<&'static str>,
    /// The lowest key that this run may use. It is above 0 if the system still holds the keys of
    /// earlier runs. Workloads reserve it for probes, so their ordinary keys begin after it.
    pub keys_from: i64,
}

/// The shape of a workload's transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TxnParams {
    /// The maximum number of keys in a transaction, or the exact number if keys come in groups.
    pub keys: u8,
    /// The share of reads among operations, or among transactions if each of them reads a group.
    pub reads: Share,
    /// True if some keys are used far more often than others.
    pub zipf: bool,
    /// True if a few transactions write many new keys at once.
    pub has_bulk_writes: bool,
}

impl TxnParams {
    /// Parameters with `keys` uniformly chosen keys per transaction, and `reads` per cent of reads.
    pub const fn new(keys: u8, reads: u8) -> TxnParams {
        TxnParams {
            keys,
            reads: Share(reads),
            zipf: false,
            has_bulk_writes: false,
        }
    }
}

impl LoadParams {
    /// The random stream with this number.
    fn stream(&self, number: u64) -> ChaCha8Rng {
        let mut stream = ChaCha8Rng::seed_from_u64(self.seed);
        stream.set_stream(number);
        stream
    }

    /// A random stream for each worker. Stream 0 belongs to no worker.
    fn worker_streams(&self) -> Vec<ChaCha8Rng> {
        let numbers = 1..=self.workers as u64;
        numbers.map(|number| self.stream(number)).collect()
    }
}

/// The progress of a final read, after a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadProgress {
    Complete,
    /// The response has only a part, and this read asks for the rest.
    Continue(Invocation),
    /// The response lacks something that was acknowledged. The node may still catch up.
    Behind,
}

/// Racing changes to a new key, and the read that follows. The key gets no other operation, so no
/// later write hides which change has won.
#[derive(Clone, Debug, PartialEq)]
pub struct Contest {
    pub changes: Vec<Invocation>,
    pub read: Invocation,
}

/// A generator of client operations, which learns from their outcomes.
///
/// During the load, a run calls `next` and `observe`. After the last heal, it finds out what the
/// system has kept, with these methods:
///
/// - `awaited_reads` and `settle_time` say what to wait for first.
/// - `eventual_reads` are repeated until the system's background work has made them right.
/// - `final_reads` read everything back. `read_progress`, `is_at_rest` and `drains` decide whether
///   a read must be continued or repeated.
pub trait Workload: Send {
    fn next(&mut self, worker: usize) -> Invocation;

    /// Learns the outcome of an operation. If it took long, the worker may already send other
    /// operations with a new client.
    fn observe(&mut self, worker: usize, invocation: &Invocation, completion: &Completion) {
        let _ = (worker, invocation, completion);
    }

    /// Returns whether an operation reads from a stream that should outlast faults. The worker
    /// sends such operations through a second client, because a write that hangs ends the first
    /// client.
    fn is_on_lasting_stream(&self, worker: usize, invocation: &Invocation) -> bool {
        let _ = (worker, invocation);
        false
    }

    /// Returns whether an operation is the read of a user's protocol, which may have any name.
    fn is_own_read(&self, invocation: &Invocation) -> bool {
        let _ = invocation;
        false
    }

    /// Learns that a node has crashed, and may have lost the latest writes.
    fn note_crash(&mut self) {}

    /// Learns that the workers from this number on have ended permanently.
    fn dismiss_workers(&mut self, first: usize) {
        let _ = first;
    }

    /// Returns a write to a key that has no other operations, and the read of that key. If the
    /// system loses that write, no later write hides the loss.
    fn write_to_fresh_key(&mut self) -> Option<[Invocation; 2]> {
        None
    }

    /// Returns this number of changes to a new key, which are meant to race. `None` if the workload
    /// cannot choose its keys.
    fn contest(&mut self, changes: usize) -> Option<Contest> {
        let _ = changes;
        None
    }

    /// Returns a sample of keys that covers the shards of this number of nodes. Empty if the
    /// workload cannot choose its keys.
    fn sample_keys(&mut self, nodes: usize) -> Vec<i64> {
        let _ = nodes;
        Vec::new()
    }

    /// Returns a new write to a key from `sample_keys`. A healthy system has no reason to refuse
    /// it.
    fn write_to(&mut self, key: i64) -> Invocation {
        unreachable!("key {key} is in no sample")
    }

    /// Returns a write of this number or text under a key that the workload never uses, so that it
    /// affects no other operation. A soak uses this to give the system a large state. `None` if the
    /// workload has no such keys.
    fn ballast(&self, key: i64, value: Value) -> Option<Invocation> {
        let _ = (key, value);
        None
    }

    /// The jobs so far, if the workload submits tasks that the system's own workers run. The run
    /// then waits for them.
    fn as_jobs(&mut self) -> Option<&mut Jobs> {
        None
    }

    /// The initial value of every key, for the header of the history.
    fn initial(&self) -> Value {
        Value::Null
    }

    /// The operation that writes the initial values, once before the load. It is not recorded.
    fn set_up(&self) -> Option<Invocation> {
        None
    }

    /// The time that replicas may take to agree before the final reads.
    fn settle_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Reads of everything that the run touched.
    fn final_reads(&self) -> Vec<Invocation>;

    /// Reads that are sent only after the heal, and repeated until they are right.
    fn eventual_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }

    /// Decides whether the response to a final read is complete.
    fn read_progress(&self, read: &Invocation, answer: &Value) -> ReadProgress {
        let _ = (read, answer);
        ReadProgress::Complete
    }

    /// Reads that should find something at every node before the final reads begin.
    fn awaited_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }

    /// Returns whether a final read removes something, and is repeated until nothing is left.
    fn drains(&self) -> bool {
        false
    }

    /// Returns whether a final read shows that the system has come to rest.
    fn is_at_rest(&self, completion: &Completion) -> bool {
        let _ = completion;
        true
    }

    /// Returns whether a replica with this state certainly lacks an update. Applies to workloads
    /// whose replicas may differ for a while, when a run waits for them to agree between two
    /// rounds.
    fn lacks_update(&self, state: &Value) -> bool {
        let _ = state;
        false
    }

    /// An operation that does not affect the run. A system that completes it can serve.
    fn probe(&self) -> Invocation;
}

/// A workload as the command line offers it.
#[derive(Clone, Copy)]
pub struct WorkloadInfo {
    /// The name, as `--workload` takes it.
    pub name: &'static str,
    /// A summary of the workload, in one sentence.
    pub about: &'static str,
    pub operations: &'static [&'static str],
    /// Operations that a system need not have.
    pub optional: &'static [&'static str],
    /// Operations that a healthy system may refuse, so that their failures do not count against its
    /// availability.
    pub refusable: &'static [&'static str],
    pub judge: Judge,
    /// The kind of system that the workload needs.
    pub object: ObjectKind,
    /// A further capability that the workload needs.
    pub needs: Option<Capability>,
    pub defaults: RunDefaults,
    pub make: &'static MakeWorkload,
    /// The programs that a manifest names for this workload.
    pub own: Option<&'static OwnPrograms>,
    /// True for a protocol that ends after one decision. The nodes then run a fresh copy of it (an
    /// *instance*) for each key.
    pub has_instances: bool,
}

impl PartialEq for WorkloadInfo {
    fn eq(&self, other: &WorkloadInfo) -> bool {
        self.name == other.name
    }
}

impl std::fmt::Debug for WorkloadInfo {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

type MakeWorkload = dyn Fn(LoadParams) -> Box<dyn Workload> + Send + Sync;

/// A kind of system, by the operations that its nodes serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    /// A store of independent keys.
    Keys,
    Sets,
    /// Queues that elements are put into and taken out of.
    Queues,
    /// A queue whose workers belong to the system.
    Jobs,
    Counters,
    Locks,
    /// A generator of ids.
    Ids,
    /// Logs with offsets.
    Logs,
    /// Keys whose changes have revisions, and can be watched.
    Watches,
    Transactions,
    /// A store whose transactions search for keys by their values.
    Searches,
    Detectors,
    /// The object of a user's own protocol, by its name.
    Custom(&'static str),
    /// An object whose operations a manifest's own workload defines.
    Own,
    /// Any system, with the user's tests as its only clients.
    Tests,
}

/// The default of `--ops-per-key`. The flag's help repeats it, and a test compares the two.
pub const DEFAULT_OPS_PER_KEY: u32 = 300;

/// The defaults of a run.
#[derive(Clone, Copy, Debug)]
pub struct RunDefaults {
    pub time: Duration,
    /// The mean interval and duration of faults of one kind, for runs of at least this time. By
    /// default, both depend on the time.
    pub faults: Option<(Duration, Duration)>,
    /// The number of keys in use at once.
    pub keys: u16,
    /// The maximum number of keys that can be in use at once.
    pub keys_max: u16,
    /// The approximate number of operations on a key before it is replaced.
    pub ops_per_key: u32,
    /// The shape of the transactions, if the user can choose it.
    pub txns: Option<TxnParams>,
}

impl RunDefaults {
    const BASE: RunDefaults = RunDefaults {
        time: Duration::from_secs(20),
        faults: None,
        keys: 6,
        keys_max: u16::MAX,
        ops_per_key: DEFAULT_OPS_PER_KEY,
        txns: None,
    };

    /// The defaults for transactions. They use several keys and are refused when they conflict, so
    /// there are more keys.
    const OF_TRANSACTIONS: RunDefaults = RunDefaults {
        keys: 12,
        ..RunDefaults::BASE
    };

    const fn of_transactions(keys: u8, reads: u8) -> RunDefaults {
        RunDefaults {
            txns: Some(TxnParams::new(keys, reads)),
            ..RunDefaults::OF_TRANSACTIONS
        }
    }
}

/// The way in which the results of a workload are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Judge {
    /// A checker that needs only the history.
    History(Checker),
    /// Compares the suspicions of nodes with the faults.
    Detection,
    /// Only a user's own checker.
    OwnCheck,
    /// Only the user's tests.
    Tests,
    /// Only the properties of a protocol whose responses promise nothing.
    Properties,
}

impl Judge {
    /// Returns this judge at the requested isolation level. The judge is unchanged if it has no
    /// levels, or if `name` is no level.
    ///
    /// A bank has only two checks. The default is strict serializability. Any requested level
    /// selects the other, which lets a read return an old snapshot.
    pub fn at_level(self, name: &str) -> Judge {
        match (self, name.parse().map(Checker::Level)) {
            (Judge::History(Checker::Level(_)), Ok(level)) => Judge::History(level),
            (Judge::History(Checker::Bank { overdrafts, .. }), Ok(_)) => {
                let snapshots = true;
                Judge::History(Checker::Bank {
                    overdrafts,
                    snapshots,
                })
            }
            _ => self,
        }
    }

    /// Returns this judge with a delivery guarantee, or `None` unless it checks a queue or jobs.
    pub fn with_delivery(self, delivery: Delivery) -> Option<Judge> {
        match self {
            Judge::History(Checker::Drained) => Some(Judge::History(Checker::Delivered(delivery))),
            Judge::History(Checker::Jobs(_)) => Some(Judge::History(Checker::Jobs(delivery))),
            _ => None,
        }
    }

    /// The name in lists.
    pub fn name(self) -> &'static str {
        match self {
            Judge::History(checker) => checker.name(),
            Judge::Detection => "detection",
            Judge::OwnCheck => OWN_CHECK,
            Judge::Tests => TESTS,
            Judge::Properties => PROPERTIES,
        }
    }
}

/// A pseudo-operation for the list of those that a system does not support. A system whose values
/// are only numbers lists it, because its cas cannot expect nil as the old value.
pub const CAS_FROM_NIL: &str = "cas from nil";

/// Adds 1 to a counter.
const INCREMENT: &str = "increment";
/// Takes a lock, if it is free.
const ACQUIRE: &str = "acquire";
/// Gives a lock back.
const RELEASE: &str = "release";

/// A transaction whose reads are a single search for keys by value. Key 7 holds either 7 or nil,
/// and so on. So a search for the values 7 and 8 amounts to a read of the keys 7 and 8, and the
/// history records it as an ordinary transaction.
pub const SCAN: &str = "scan";

/// The key in a *step* of a transaction, which is one micro-operation such as `["append", 7, 1]`.
pub fn key_of_step(step: &Value) -> Option<&Value> {
    step.as_list()?.get(1)
}

/// All workloads. The workloads of the user's own protocols come last.
pub fn all() -> Vec<&'static WorkloadInfo> {
    let own = registered::own_protocols();
    let own = own.iter().filter_map(custom::entry);
    WORKLOADS.iter().chain(own).collect()
}

pub fn named(name: &str) -> Option<&'static WorkloadInfo> {
    all().into_iter().find(|entry| entry.name == name)
}

/// The workload `set`. The other entries list only their differences from it.
const BASE: WorkloadInfo = WorkloadInfo {
    name: "set",
    about: "each element is added to a set once, and whole sets are read",
    operations: &["add", "read"],
    optional: &[],
    refusable: &[],
    judge: Judge::History(Checker::Order(Spec::Set)),
    object: ObjectKind::Sets,
    needs: None,
    defaults: RunDefaults::BASE,
    make: &|params| Box::new(reads_and_updates::ReadsAndUpdates::of_sets(params)),
    own: None,
    has_instances: false,
};

const LIST_APPEND: WorkloadInfo = WorkloadInfo {
    name: "list-append",
    about: "transactions that append to lists and read them",
    operations: &[TXN],
    judge: Judge::History(Checker::Level(Level::StrictSerializable)),
    object: ObjectKind::Transactions,
    defaults: RunDefaults::of_transactions(4, 65),
    make: &|params| Box::new(list_append::ListAppend::new("append", params)),
    ..BASE
};

/// All built-in workloads. `is_register` relies on `register` being the first.
pub static WORKLOADS: &[WorkloadInfo] = &[
    WorkloadInfo {
        name: "register",
        about: "reads, writes and cas per key; half of the keys get distinct values, the others one of a few",
        operations: &["read", "write", "cas"],
        optional: &["cas"],
        judge: Judge::History(Checker::Order(Spec::CasRegister)),
        object: ObjectKind::Keys,
        make: &|params| Box::new(register::RegisterWorkload::new(params)),
        ..BASE
    },
    BASE,
    WorkloadInfo {
        name: "total-queue",
        about: "each element is enqueued once and dequeued; the queues are emptied at the end",
        operations: &[queues::ENQUEUE, queues::DEQUEUE],
        judge: Judge::History(Checker::Drained),
        object: ObjectKind::Queues,
        make: &|params| Box::new(total_queue::TotalQueue::new(&params)),
        ..BASE
    },
    WorkloadInfo {
        name: "jobs",
        about: "jobs are submitted at the pace of the workers; every accepted one runs",
        operations: &[SUBMIT, RUNS],
        judge: Judge::History(Checker::Jobs(Delivery::AtLeastOnce)),
        object: ObjectKind::Jobs,
        make: &|params| Box::new(Jobs::new(&params)),
        ..BASE
    },
    WorkloadInfo {
        name: "counter",
        about: "counters are incremented and read",
        operations: &[INCREMENT, "read"],
        judge: Judge::History(Checker::Order(Spec::Counter)),
        object: ObjectKind::Counters,
        make: &|params| Box::new(reads_and_updates::ReadsAndUpdates::of_counters(params)),
        ..BASE
    },
    WorkloadInfo {
        name: "g-set",
        about: "elements are added to one set; in the end, every node has all of them",
        judge: Judge::History(Checker::Converging(CrdtKind::Set)),
        // The last argument is the smallest number that is added to a counter. A set ignores it.
        make: &|params| Box::new(crdt::CrdtWorkload::new(&params, CrdtKind::Set, 1)),
        ..BASE
    },
    WorkloadInfo {
        name: "g-counter",
        about: "numbers are added to one counter; in the end, every node has the sum",
        judge: Judge::History(Checker::Converging(CrdtKind::Counter)),
        make: &|params| Box::new(crdt::CrdtWorkload::new(&params, CrdtKind::Counter, 1)),
        ..BASE
    },
    WorkloadInfo {
        name: "pn-counter",
        about: "like g-counter, with numbers below 0",
        judge: Judge::History(Checker::Converging(CrdtKind::Counter)),
        make: &|params| Box::new(crdt::CrdtWorkload::new(&params, CrdtKind::Counter, -5)),
        ..BASE
    },
    WorkloadInfo {
        name: "echo",
        about: "every node returns what it is sent",
        operations: &[ECHO],
        judge: Judge::History(Checker::Echo),
        // There is no kind for echoes. As with ids, the requests have no keys and store nothing.
        object: ObjectKind::Ids,
        make: &|_| Box::new(echo::EchoWorkload::default()),
        ..BASE
    },
    WorkloadInfo {
        name: "lock",
        about: "locks are acquired and released; no two clients hold one at the same time",
        operations: &[ACQUIRE, RELEASE],
        judge: Judge::History(Checker::Order(Spec::OwnedMutex)),
        object: ObjectKind::Locks,
        // Few locks, so that clients contend for them.
        defaults: RunDefaults {
            keys: 3,
            ..RunDefaults::BASE
        },
        make: &|params| Box::new(lock::LockWorkload::new(params)),
        ..BASE
    },
    WorkloadInfo {
        name: "unique-ids",
        about: "ids are generated; none is given out twice",
        operations: &[ids::GENERATE],
        judge: Judge::History(Checker::UniqueIds),
        object: ObjectKind::Ids,
        make: &|_| Box::new(unique_ids::UniqueIds),
        ..BASE
    },
    WorkloadInfo {
        name: "log",
        about: "messages are sent to logs and polled by offset; none is lost or moved",
        operations: &[offset_log::SEND, offset_log::POLL],
        // `verify` looks up this judge for a history whose header says `log`. Runs use another; see
        // `judge_of_run`.
        judge: Judge::History(Checker::Order(Spec::Log)),
        object: ObjectKind::Logs,
        make: &|params| Box::new(log::LogWorkload::new(params)),
        ..BASE
    },
    WorkloadInfo {
        name: "watch",
        about: "keys are stored, erased, compacted and watched; events come once, in order and without gaps",
        operations: &[
            watches::STORE,
            watches::ERASE,
            watches::WATCH,
            watches::COMPACT,
        ],
        optional: &[watches::COMPACT],
        judge: Judge::History(Checker::Watches),
        object: ObjectKind::Watches,
        make: &|params| Box::new(watch::WatchWorkload::new(params)),
        ..BASE
    },
    WorkloadInfo {
        name: "local-reads",
        about: "set per key, and get from one node's own copy; each returns the position it reflects",
        operations: &[reads::SET, reads::GET],
        // A node refuses a client that has seen more than the node has.
        refusable: &[reads::GET],
        judge: Judge::History(Checker::LocalReads),
        object: ObjectKind::Keys,
        needs: Some(Capability::LocalReads),
        make: &|params| Box::new(reads_and_updates::ReadsAndUpdates::with_local_reads(params)),
        ..BASE
    },
    LIST_APPEND,
    WorkloadInfo {
        name: "snapshots",
        about: "like list-append, but a transaction may read from an older snapshot",
        judge: Judge::History(Checker::Level(Level::SnapshotIsolation)),
        ..LIST_APPEND
    },
    WorkloadInfo {
        name: "rw-register",
        about: "transactions that write registers and read them",
        make: &|params| Box::new(list_append::ListAppend::new("w", params)),
        ..LIST_APPEND
    },
    WorkloadInfo {
        name: "long-fork",
        about: "keys are written one after the other and read together",
        defaults: RunDefaults::of_transactions(2, 80),
        make: &|params| Box::new(long_fork::LongFork::new(params)),
        ..LIST_APPEND
    },
    WorkloadInfo {
        name: "predicates",
        about: "transactions that search for keys by value, and add one",
        operations: &[SCAN],
        object: ObjectKind::Searches,
        defaults: RunDefaults::of_transactions(2, 50),
        make: &|params| Box::new(long_fork::LongFork::predicates(params)),
        ..LIST_APPEND
    },
    WorkloadInfo {
        name: "write-skew",
        about: "transactions that read a pair of keys and write one of them",
        defaults: RunDefaults::of_transactions(2, 25),
        make: &|params| Box::new(write_skew::WriteSkew::new(params)),
        ..LIST_APPEND
    },
    WorkloadInfo {
        name: "bank",
        about: "transfers between accounts that must not be overdrawn, and reads of all accounts",
        operations: &[banking::TRANSFER, banking::READ],
        judge: Judge::History(Checker::BANK),
        object: ObjectKind::Transactions,
        // Every read covers all accounts, so their number is limited.
        defaults: RunDefaults {
            keys_max: 256,
            ..RunDefaults::OF_TRANSACTIONS
        },
        make: &|params| Box::new(bank::BankWorkload::new(&params)),
        ..BASE
    },
    WorkloadInfo {
        name: "suspects",
        about: "every node reports which others it suspects to have failed",
        operations: &[SUSPECTS],
        judge: Judge::Detection,
        object: ObjectKind::Detectors,
        // A fault tests a detector only if it lasts until the detector must have noticed it.
        defaults: RunDefaults {
            time: Duration::from_secs(60),
            faults: Some((Duration::from_secs(14), Duration::from_secs(5))),
            ..RunDefaults::BASE
        },
        make: &|LoadParams { nodes, .. }| Box::new(suspects::Suspects { nodes }),
        ..BASE
    },
];

impl WorkloadInfo {
    /// Returns an error if this isolation level allows the only anomaly that the workload looks
    /// for.
    pub fn level_error(&self, level: Checker) -> Option<String> {
        let Checker::Level(asked) = level else {
            return None;
        };
        let allows_phantoms = asked.guarantee == Guarantee::RepeatableRead;
        (allows_phantoms && self.object == ObjectKind::Searches).then(|| {
            format!(
                "--level {asked} allows phantoms, and the workload {} looks for nothing else; try --level \
                 serializable",
                self.name
            )
        })
    }

    /// Returns whether a system whose manifest lists these operations supports the workload. Such a
    /// list cannot show a further capability, so a workload that `needs` one is not supported.
    pub fn is_supported_by(&self, operations: &[String]) -> bool {
        let has = |f: &str| operations.iter().any(|own| own == f);
        self.needs.is_none() && self.required_ops().all(has)
    }

    pub fn required_ops(&self) -> impl Iterator<Item = &'static str> {
        let all = self.operations.iter().copied();
        all.filter(|f| !self.optional.contains(f))
    }

    /// Returns whether this is the workload `register`, which has no transactions but takes
    /// `--reads`.
    pub fn is_register(&self) -> bool {
        self.name == WORKLOADS[0].name && self.own.is_none()
    }

    /// Returns whether this is the built-in workload `set`, rather than a user's workload with that
    /// name.
    pub fn is_set(&self) -> bool {
        self.name == BASE.name && self.judge == BASE.judge && self.object == BASE.object
    }

    pub fn has_jobs(&self) -> bool {
        self.object == ObjectKind::Jobs
    }

    pub fn has_transactions(&self) -> bool {
        matches!(self.object, ObjectKind::Transactions | ObjectKind::Searches)
    }

    /// Returns the workload as a source of operations for simulations. Simulations are short, so
    /// they use few keys, and begin at a varying point in the sequence of a protocol's own calls.
    pub fn for_simulator(&'static self) -> SimWorkload {
        // The number of operations that are generated for each simulation.
        const OPERATIONS: usize = 128;
        let draw = move |seed: u64| {
            let keys = match self.object {
                ObjectKind::Custom(_) => 1 + seed % 3,
                ObjectKind::Keys => 1,
                _ => 4,
            };
            // Ordinary keys begin after `keys_from`, so -1 makes those of a protocol begin at 0.
            let is_of_protocol = matches!(self.object, ObjectKind::Custom(_));
            let keys_from = if is_of_protocol { -1 } else { 0 };
            let skipped = if is_of_protocol { seed / 3 % 40 } else { 0 };

            let mut workload = (self.make)(LoadParams {
                register_reads: None,
                has_distinct_values: false,
                seed,
                nodes: 1,
                workers: 1,
                keys: keys as usize,
                operations_per_key: u32::MAX.into(),
                txns: self.defaults.txns.unwrap_or_default(),
                unsupported: Vec::new(),
                keys_from,
            });
            let next = || {
                let drawn = workload.next(0);
                let is_read = !is_write(&drawn) || workload.is_own_read(&drawn);
                // All operations are generated before the simulation, as if each had succeeded.
                if !is_read {
                    workload.observe(0, &drawn, &Completion::Ok(drawn.value.clone()));
                }
                // A simulation is one instance, whose calls have no key.
                let Invocation { f, key, value } = drawn;
                let key = if self.has_instances { Value::Null } else { key };
                WorkloadOp {
                    f,
                    key,
                    value,
                    is_read,
                }
            };
            std::iter::repeat_with(next)
                .skip(skipped as usize)
                .take(OPERATIONS)
                .collect()
        };
        SimWorkload {
            name: self.name,
            draw: Box::new(draw),
        }
    }

    /// Returns whether this is the workload of a user's protocol in Rust, and its object is not one
    /// of the well-known ones. The protocol then supplies the specification, or has none.
    pub fn is_own(&self) -> bool {
        matches!(
            self.judge,
            Judge::History(Checker::Order(Spec::Own(_))) | Judge::Properties
        )
    }

    /// Returns the judge of the workload's runs.
    ///
    /// This differs from `judge` only for `log`, a name with two meanings. In the header of a
    /// history, it means a log with `append` and `read`, and `judge` is for such a file. The
    /// workload of that name has `send` and `poll` instead, so its runs need another checker, and
    /// write another header.
    pub fn judge_of_run(&self) -> Judge {
        match self.object {
            ObjectKind::Logs => Judge::History(Checker::OffsetLog),
            _ => self.judge,
        }
    }

    /// Returns whether a manifest's programs define the operations. Their names then mean nothing
    /// to Tribunal.
    pub fn has_own_operations(&self) -> bool {
        self.object == ObjectKind::Own
    }

    /// Returns whether the user's tests are the only clients, so that no driver runs.
    pub fn has_only_tests(&self) -> bool {
        self.object == ObjectKind::Tests
    }

    /// Returns whether the system only stores the workload's values, so that they can be of any
    /// size.
    pub fn can_have_large_values(&self) -> bool {
        let only_stores_values = match self.object {
            ObjectKind::Keys | ObjectKind::Sets | ObjectKind::Logs => {
                matches!(self.judge, Judge::History(Checker::Order(_)))
            }
            ObjectKind::Queues => matches!(self.judge, Judge::History(Checker::Drained)),
            ObjectKind::Transactions => matches!(self.judge, Judge::History(Checker::Level(_))),
            ObjectKind::Watches => true,
            _ => false,
        };
        only_stores_values && !self.is_own()
    }

    /// Returns whether any number of clients can come and go. Among the exceptions:
    ///
    /// - The clients of a lock, and those of a user's programs, keep state between operations.
    /// - With the specification of a user's protocol, the checker may not cope with many clients.
    /// - Jobs come at the pace of the system's own workers.
    pub fn can_have_many_clients(&self) -> bool {
        use ObjectKind::{Custom, Detectors, Jobs, Locks, Own, Tests};
        !matches!(
            self.object,
            Custom(_) | Detectors | Jobs | Locks | Own | Tests
        ) && !self.is_converging()
    }

    /// Returns whether the replicas may differ for a while.
    pub fn is_converging(&self) -> bool {
        matches!(self.judge, Judge::History(Checker::Converging(_)))
    }

    /// Returns whether an operation of this workload may change something.
    pub fn is_write(&self, invocation: &Invocation) -> bool {
        match self.own {
            Some(own) if self.has_own_operations() => !own.access(&invocation.f).is_read(),
            _ => is_write(invocation),
        }
    }

    /// Returns whether a healthy node may refuse the operation with this name, because its
    /// condition does not hold. These are the `refusable` operations, and a register's cas.
    pub fn is_conditional(&self, f: &str) -> bool {
        let is_cas = self.is_register() && f == "cas";
        is_cas || self.refusable.contains(&f)
    }

    /// The keys of an operation. If a workload has a single object, its key is nil.
    pub fn keys_of(&self, invocation: &Invocation) -> Vec<Value> {
        match &invocation.value {
            Value::List(steps) if self.has_transactions() => {
                steps.iter().filter_map(key_of_step).cloned().collect()
            }
            _ => vec![invocation.key.clone()],
        }
    }

    /// Returns whether the final reads can also be sent during the load. The reads of a queue or a
    /// lock change it, and jobs and suspicions have their own timing.
    pub fn can_be_read_back(&self) -> bool {
        use ObjectKind::{Detectors, Jobs, Locks, Queues, Tests};
        !matches!(self.object, Detectors | Jobs | Locks | Queues | Tests)
    }

    /// Returns whether the operation with this name only has to be right eventually.
    pub fn is_eventual(&self, f: &str) -> bool {
        if self.has_jobs() {
            return f == RUNS;
        }
        self.own
            .is_some_and(|own| own.access(f) == Access::Eventually)
    }

    /// The first mistake of the user's model or clients, if the workload has them.
    pub fn failure(&self) -> Option<String> {
        self.own?.failure()
    }

    /// Returns whether a completion counts as a response. A refusal counts for a lock, where it
    /// means that another client holds it, and for the user's own operations.
    pub fn is_answer(&self, completion: &Completion) -> bool {
        match completion {
            Completion::Refused(_) => matches!(self.object, ObjectKind::Locks | ObjectKind::Own),
            completion => matches!(completion, Completion::Ok(_)),
        }
    }

    /// Returns the value that the history records for a response. That is usually the response
    /// itself. But a driver may answer a write of 3 with nil, and the history then repeats the 3.
    pub fn recorded_value<'a>(&self, request: &'a Invocation, answer: &'a Value) -> &'a Value {
        // For a user's own object, only its specification knows what nil means.
        let keeps_nil = self.is_own() || signature(&request.f).answer == AnswerKind::NilIsAnswer;
        match (answer, self.object) {
            // Whatever the driver returns, a compaction is recorded with the revision that it asked
            // for, and a submission with its job.
            (_, ObjectKind::Watches) if request.f == watches::COMPACT => &request.value,
            (_, ObjectKind::Jobs) if request.f == SUBMIT => &request.value,
            (_, ObjectKind::Own | ObjectKind::Watches) => answer,

            // A counter that does not exist counts as 0. So does the number of runs of an unknown
            // job.
            (Value::Null, ObjectKind::Counters) if request.f == "read" => &Value::Int(0),
            (Value::Null, ObjectKind::Jobs) => &Value::Int(0),

            // For a lock, any response but `false` is a success. Some drivers return a token.
            (Value::Bool(false), ObjectKind::Locks) => answer,
            (_, ObjectKind::Locks) => &Value::Bool(true),

            (Value::Null, _) if !keeps_nil => &request.value,
            _ => answer,
        }
    }

    /// The name in the header of the workload's histories. For a well-known object, that is the
    /// name of its specification.
    fn history_name(&self) -> String {
        match (self.object, self.judge) {
            (ObjectKind::Logs, _) => self.judge_of_run().name().to_owned(),
            (ObjectKind::Custom(_), Judge::History(Checker::Order(spec))) if !self.is_own() => {
                spec.name().to_owned()
            }
            (ObjectKind::Own, _) => format!("{OWN_WORKLOAD}{}", self.name),
            _ => self.name.to_owned(),
        }
    }

    /// Returns the header of the workload's histories. Its field `failed_cas` keeps its default, by
    /// which a failed cas says nothing about the value. That is right here, because a run records a
    /// cas that found another value as `ok` with `false`.
    pub fn header(&self, initial: Value) -> Header {
        Header {
            initial,
            ..Header::new(&self.history_name())
        }
    }
}

/// Returns whether an operation of a built-in workload may change something. Unknown operations
/// count as writes.
fn is_write(invocation: &Invocation) -> bool {
    let is_read = |step: &Value| matches!(step, Value::List(it) if it.first() == Some(&"r".into()));
    match (&*invocation.f, &invocation.value) {
        ("read" | "get" | "poll" | RUNS | watches::WATCH, _) => false,
        ("txn" | "scan", Value::List(steps)) => !steps.iter().all(is_read),
        _ => true,
    }
}

/// Builds an operation. The key is nil if the value names several keys.
fn op(f: &str, key: impl Into<Value>, value: Value) -> Invocation {
    Invocation {
        f: f.to_owned(),
        key: key.into(),
        value,
    }
}

fn read(key: i64) -> Invocation {
    op("read", key, Value::Null)
}

/// Returns the value that a key probably has after a completion, if the completion shows it.
pub fn value_after(invocation: &Invocation, completion: &Completion) -> Option<Value> {
    match (completion, &invocation.value) {
        (Completion::Ok(value), _) if invocation.f == "read" => Some(value.clone()),
        // A cas has `[old, new]`. An unknown outcome counts as a success.
        (Completion::Ok(_) | Completion::Info(_), Value::List(pair)) => pair.last().cloned(),
        (Completion::Ok(_) | Completion::Info(_), Value::Null) => None,
        (Completion::Ok(_) | Completion::Info(_), value) => Some(value.clone()),
        (Completion::Fail(_) | Completion::Refused(_), _) => None,
    }
}

/// The time that a worker waits after a failure, so that a node that refuses at once does not fill
/// the history with refusals.
pub const REST_AFTER_FAILURE: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use tribunal_adapter::driver::{Driver, DriverClient};
    use tribunal_adapter::system::{Client, CommandLine};

    use super::*;

    /// Small parameters for tests.
    pub fn test_params(seed: u64) -> LoadParams {
        LoadParams {
            seed,
            nodes: 3,
            workers: 4,
            keys: 3,
            operations_per_key: 50,
            txns: TxnParams::new(4, 50),
            unsupported: Vec::new(),
            register_reads: None,
            has_distinct_values: false,
            keys_from: 0,
        }
    }

    #[test]
    fn the_same_seed_draws_the_same_operations() {
        for entry in WORKLOADS {
            let drawn = |seed| {
                let mut workload = (entry.make)(test_params(seed));
                let drawn = (0..500).map(|at| workload.next(at % 4));
                drawn.collect::<Vec<Invocation>>()
            };
            assert_eq!(drawn(7), drawn(7), "{}", entry.name);
            // Two kinds of workload choose nothing at random: detectors are asked in turn, and all
            // requests for ids are alike.
            let is_drawn = !matches!(entry.object, ObjectKind::Detectors | ObjectKind::Ids);
            assert_eq!(drawn(7) != drawn(8), is_drawn, "{}", entry.name);
        }
    }

    /// A driver that answers every operation with this value.
    fn client_answering(folder: &Path, answer: &Value) -> DriverClient {
        let script = r#"read -r l; echo '{"type":"hello_ok","version":1}'
            read -r l; echo '{"type":"open_ok","client":1}'
            id=1
            while read -r l; do echo "{\"type\":\"ok\",\"id\":$id,\"value\":$0}"; id=$((id+1)); done"#;
        let command = CommandLine {
            program: "/bin/sh".into(),
            arguments: vec!["-c".into(), script.into(), answer.to_string()],
            environment: Default::default(),
        };
        let (node, paths) = ((1, String::new()), (folder.into(), folder.join("log")));
        let driver = Driver::new(command, paths, [node.clone()].into(), 1);
        DriverClient::new(driver.into(), node, Duration::from_secs(120))
    }

    #[tokio::test]
    async fn the_answers_of_every_workload_pass_through_a_driver_into_the_history() {
        let folder = tempfile::tempdir().unwrap();
        for answer in [Value::Int(-77), Value::Null] {
            let mut client = client_answering(folder.path(), &answer);
            for entry in WORKLOADS {
                let mut workload = (entry.make)(test_params(1));
                let drawn = (0..500).map(|at| workload.next(at % 4));
                let mut requests: BTreeMap<_, _> = drawn.map(|it| (it.f.clone(), it)).collect();
                if entry.object == ObjectKind::Locks {
                    requests.insert(RELEASE.into(), op(RELEASE, 1, Value::Null));
                }
                for f in entry.operations {
                    let request = &requests[*f];
                    let Completion::Ok(returned) = client.invoke(request).await else {
                        panic!("{}: {f} was not answered", entry.name);
                    };
                    let expected = match (*f, &answer) {
                        (ACQUIRE | RELEASE, _) => &Value::Bool(true),
                        ("write" | "cas" | "add" | "enqueue" | "transfer", _) => &request.value,
                        ("read", Value::Null) if entry.name == "counter" => &Value::Int(0),
                        ("txn" | "scan" | "read" | "set", Value::Null) => &request.value,
                        ("txn" | "scan" | "read" | "set" | "get" | "dequeue", _) => &answer,
                        ("increment" | "generate" | "echo" | "send" | "poll", _) => &answer,
                        (SUSPECTS | "store" | "erase" | "watch", _) => &answer,
                        ("compact" | SUBMIT, _) => &request.value,
                        (RUNS, Value::Null) => &Value::Int(0),
                        (RUNS, _) => &answer,
                        _ => panic!("say here, and in `SIGNATURES`, what {f} returns"),
                    };
                    let recorded = entry.recorded_value(request, &returned);
                    assert_eq!(recorded, expected, "{}: {f} -> {answer}", entry.name);
                }
            }
        }
    }
}
