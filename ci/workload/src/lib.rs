//! Workloads: the operations of clients, and the checker for their results.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! A workload is a pure generator. It chooses the next operation of a *worker*, which is one
//! concurrent client, from that worker's own random stream, and learns from completions. It knows
//! no time, node or system, so its tests need none.
//!
//! The trait `Workload` is that generator. A `WorkloadInfo` describes a workload: its name, its
//! operations, and its `Judge`, which says how the results are checked. This file has `WORKLOADS`,
//! the table of the built-in workloads.
//!
//! | module | has |
//! |---|---|
//! | `generator`, `params` | the trait `Workload`, and the input of a generator |
//! | `info`, `judge` | `WorkloadInfo`, and the types of its fields |
//! | `questions` | the questions through which a run adapts to its workload |
//! | `recording` | the values and the header that a history gets |
//! | `simulation` | a workload as the source of operations for `tribunal simulate` |
//! | `operations` | names and helpers for single operations |
//! | `custom` | the workload of a user's protocol in Rust |
//! | `own` | the workload of the programs that a user's manifest names |
//! | most others | one generator each |

#![allow(missing_docs, reason = "only the program uses this crate")]

#[macro_use]
extern crate tribunal_terminal;

mod bank;
mod crdt;
pub mod custom;
mod echo;
mod generator;
mod info;
mod instances;
mod jobs;
mod judge;
mod keys;
mod list_append;
mod lock;
mod log;
mod long_fork;
mod operations;
pub mod own;
mod params;
mod questions;
mod reads_and_updates;
mod recording;
mod register;
mod simulation;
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

use tribunal_checker::checkers::Checker;
use tribunal_checker::crdt::CrdtKind;
pub use tribunal_checker::crdt::SETTLE_TIME;
use tribunal_checker::echo::ECHO;
use tribunal_checker::jobs::{RUNS, SUBMIT};
use tribunal_checker::total_queue::Delivery;
use tribunal_checker::transactions::Level;
pub use tribunal_checker::transactions::TXN;
use tribunal_checker::transactions::bank as banking;
use tribunal_checker::{
    Spec, local_reads as reads, offset_log, total_queue as queues, unique_ids as ids, watches,
};
use tribunal_runtime::adapter::Capability;
use tribunal_runtime::client::SUSPECTS;
use tribunal_systems::registered;

pub use self::generator::{Contest, REST_AFTER_FAILURE, ReadProgress, Registers, Workload};
pub use self::info::{DEFAULT_OPS_PER_KEY, ObjectKind, RunDefaults, WorkloadInfo};
pub use self::jobs::Jobs;
pub use self::judge::Judge;
use self::operations::{ACQUIRE, INCREMENT, RELEASE, op, read};
pub use self::operations::{CAS_FROM_NIL, SCAN, key_of_step, value_after};
pub use self::params::{LoadParams, TxnParams};
pub use self::sizes::{Padding, Sizes};
pub use self::tests_only::TESTS_ONLY;
pub use self::unread::UnreadWrites;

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
        operations: &[
            offset_log::SEND,
            offset_log::POLL,
            offset_log::COMMIT_OFFSET,
            offset_log::COMMITTED_OFFSET,
        ],
        optional: &[offset_log::COMMIT_OFFSET, offset_log::COMMITTED_OFFSET],
        // This judge is for `verify`, and for a history with `append` and `read`. Runs of this
        // workload have `send` and `poll`, and use `judge_of_run` instead.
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use tribunal_adapter::driver::{Driver, DriverClient};
    use tribunal_adapter::system::{Client, CommandLine};
    use tribunal_histories::Value;
    use tribunal_runtime::adapter::{Completion, Invocation};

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
                if entry.object == ObjectKind::Logs {
                    let commit = op(offset_log::COMMIT_OFFSET, 1, Value::Int(3));
                    requests.insert(commit.f.clone(), commit);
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
                        ("compact" | SUBMIT | offset_log::COMMIT_OFFSET, _) => &request.value,
                        (offset_log::COMMITTED_OFFSET, _) => &answer,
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
