//! One entry point for all checkers of recorded histories: choose a [`Checker`], and call
//! [`Checker::judge`]. The report has the verdict, and the counterexample (the `witness`) as JSON
//! and as text.
//!
//! # Choosing a checker
//!
//! Choose the guarantee that the system claims. A stronger checker reports behaviour that the
//! system allows, and a weaker one misses bugs.
//!
//! | the system claims | checker |
//! |---|---|
//! | linearizable registers, queues, sets, locks, … | [`Checker::Order`], with the object's [`Spec`] |
//! | sequential or causal consistency, session guarantees, or bounded staleness of registers | [`Checker::Weaker`], with a [`Property`] |
//! | read-after-write consistency of sets | [`Checker::Weaker`], with [`Property::Regular`] |
//! | serializability, snapshot isolation, or another isolation level | [`Checker::Level`], with a [`Level`] |
//! | atomic transfers between accounts | [`Checker::Bank`] |
//! | reads from any replica that report their log position, as in ZooKeeper | [`Checker::LocalReads`] |
//! | eventually consistent sets or counters | [`Checker::Converging`] |
//! | exactly-once delivery, in any order | [`Checker::Drained`] |
//! | at-least-once delivery, in any order | [`Checker::Delivered`] |
//! | that accepted jobs get done | [`Checker::Jobs`] |
//! | logs with offsets, as in Kafka | [`Checker::OffsetLog`] |
//! | revisions and watches, as in etcd | [`Checker::Watches`] |
//! | unique ids | [`Checker::UniqueIds`] |
//! | replies that repeat the request | [`Checker::Echo`] |
//!
//! Linearizability is a property of single objects, and each key is checked separately. If
//! operations span several keys, check an isolation level: [`Level::StrictSerializable`] is the
//! counterpart of linearizability.
//!
//! Some checkers search, which can take exponential time ([`Checker::is_limited`]). Give them
//! [`Limits`]; the verdict is unknown if they reach one. For a typed counterexample, call the
//! `check` function in the checker's own module.

mod isolation;
mod order;
mod report;

use std::time::Duration;

use tribunal_histories::formats::etcd_robustness;
use tribunal_histories::{Event, History, HistoryError, Nil};

use self::isolation::{check_bank, check_level};
pub use self::isolation::{
    of_transactions, of_transactions_with_names, of_transactions_with_notice,
};
use self::order::check_order;
pub use self::order::{TiedOrderReport, of_packed, of_packed_with_notice, of_tied};
pub use self::report::{CheckerReport, Proof};
use self::report::{Summary, count_keys, from_verdict};
use crate::consistency::{self, Property};
use crate::linearizability::budget::Budget;
use crate::total_queue::Delivery;
use crate::transactions::level::Guarantee;
use crate::transactions::{self, Level};
use crate::{
    ClientNames, Engine, Limits, Options, Spec, crdt, echo, jobs, local_reads, offset_log,
    regular_set, total_queue, unique_ids, verdict, watches,
};

/// The time limit of a search that only adds to a result, such as a search for a better
/// counterexample.
const FOLLOW_UP_TIME: Duration = Duration::from_secs(5);

/// A checker of recorded histories. The [module](self) explains how to choose one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checker {
    /// [Linearizability](crate::linearizability): the operations on each key have an order that
    /// agrees with real time, and that this specification allows.
    Order(Spec),
    /// A [consistency model](consistency) of registers that is weaker than linearizability.
    /// [`Property::Regular`] also applies to [sets](regular_set).
    Weaker {
        /// The consistency model to check.
        property: Property,
        /// The k of k-atomicity: a read may return any of the k newest values. Other properties
        /// ignore it.
        staleness: usize,
    },
    /// [Local reads](local_reads): each read agrees with the log position that it reports.
    LocalReads,
    /// [Unordered queues](total_queue): every element is delivered exactly once. This is the
    /// checker `total-queue`. For a history of a queue, `Delivered(Delivery::ExactlyOnce)` is the
    /// same check under another name.
    Drained,
    /// [Logs with offsets](offset_log): no message is lost, duplicated, moved or read out of order.
    OffsetLog,
    /// [Unique ids](unique_ids): no id is returned twice.
    UniqueIds,
    /// [Echo](echo): every request returns its argument.
    Echo,
    /// [Eventual consistency](crdt) of a set or a counter: the final reads miss no update.
    Converging(crdt::CrdtKind),
    /// [Transaction isolation](transactions): the history has no anomaly that this level forbids.
    Level(Level),
    /// [Jepsen's bank](crate::transactions::bank): every read of all accounts has the initial total,
    /// and reads and transfers are strictly serializable.
    Bank {
        /// True if an account may be overdrawn.
        overdrafts: bool,
        /// True if a read may return an old snapshot, as under snapshot isolation.
        snapshots: bool,
    },
    /// [Watches](watches): revisions only grow, and events come once, in order and without gaps.
    Watches,
    /// [Unordered queues](total_queue) with this delivery guarantee. Unlike `Drained`, this also
    /// accepts a history that submits jobs, and then checks it like `Jobs`.
    Delivered(Delivery),
    /// [Job queues](jobs): every accepted job runs in time.
    Jobs(Delivery),
}

impl Checker {
    /// All checkers except those of isolation levels, which are in [`Checker::LEVELS`]. Despite its
    /// name, the list is not limited to the checkers that have a `Spec`.
    pub const SPECS: &[Checker] = &{
        let (orders, weaker) = (Spec::ALL.len(), Property::ALL.len());
        const OTHERS: [Checker; 12] = [
            Checker::LocalReads,
            Checker::Drained,
            Checker::OffsetLog,
            Checker::UniqueIds,
            Checker::Converging(crdt::CrdtKind::Set),
            Checker::Converging(crdt::CrdtKind::Counter),
            Checker::Echo,
            Checker::Watches,
            Checker::Delivered(Delivery::AtLeastOnce),
            Checker::Delivered(Delivery::ExactlyOnce),
            Checker::Jobs(Delivery::AtLeastOnce),
            Checker::BANK,
        ];
        let mut all = [Checker::BANK; Spec::ALL.len() + Property::ALL.len() + OTHERS.len()];

        // A constant cannot use iterators, so these loops overwrite each entry in turn.
        let mut index = 0;
        while index < orders {
            all[index] = Checker::Order(Spec::ALL[index]);
            index += 1;
        }
        while index < orders + weaker {
            all[index] = Checker::weaker(Property::ALL[index - orders]);
            index += 1;
        }

        while index < all.len() {
            all[index] = OTHERS[index - orders - weaker];
            index += 1;
        }
        all
    };

    /// The checker of a strictly serializable bank without overdrafts.
    pub const BANK: Checker = Checker::Bank {
        overdrafts: false,
        snapshots: false,
    };

    /// The checker of a consistency model of registers; for `k-atomicity`, with k = 1.
    pub const fn weaker(property: Property) -> Checker {
        Checker::Weaker {
            property,
            staleness: 1,
        }
    }

    /// The checkers of all isolation levels.
    pub const LEVELS: &[Checker] = &{
        let mut all = [Checker::BANK; Level::ALL.len()];
        let mut index = 0;
        while index < all.len() {
            all[index] = Checker::Level(Level::ALL[index]);
            index += 1;
        }
        all
    };

    /// Returns the checker that [`Checker::judge`] really uses for this history. Three names fit
    /// two kinds of history each, so the history decides:
    ///
    /// - Snapshot isolation can be checked for `txn` operations and for the bank workload. A
    ///   history without `txn` operations can only be the second, so it goes to the bank's checker.
    /// - `kv` means etcd's specification, if the history comes from etcd's robustness tests.
    /// - A delivery guarantee applies to a job queue, if the history submits jobs.
    pub fn meant_for(self, history: &History) -> Checker {
        let is_transaction = |event: &Event| event.f == transactions::TXN;
        match self {
            Checker::Level(level)
                if level.guarantee == Guarantee::SnapshotIsolation
                    && !history.events.is_empty()
                    && !history.events.iter().any(is_transaction) =>
            {
                Checker::Bank {
                    overdrafts: false,
                    snapshots: true,
                }
            }
            Checker::Order(Spec::Kv) if history.header.workload == etcd_robustness::WORKLOAD => {
                Spec::of_workload(etcd_robustness::WORKLOAD).map_or(self, Checker::Order)
            }
            Checker::Delivered(delivery)
                if history.client_events().any(|event| event.f == jobs::SUBMIT) =>
            {
                Checker::Jobs(delivery)
            }
            other => other,
        }
    }

    /// Returns the checker for another tool's transactional workload, given the name in a history's
    /// header. The only known name is `rw-register`.
    pub fn of_transactions(workload: &str) -> Option<Checker> {
        match workload {
            "rw-register" => Some(Checker::Level(Level::StrictSerializable)),
            _ => None,
        }
    }

    /// The name of the checker on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Checker::Order(spec) => spec.name(),
            Checker::Weaker { property, .. } => property.name(),
            Checker::LocalReads => "local-reads",
            Checker::Drained => "total-queue",
            Checker::Delivered(delivery) => delivery.name(),
            Checker::Jobs(_) => "jobs",
            Checker::OffsetLog => "offset-log",
            Checker::UniqueIds => "unique-ids",
            Checker::Echo => "echo",
            Checker::Watches => "watch",
            Checker::Converging(object) => object.name(),
            Checker::Level(level) => level.name(),
            Checker::Bank {
                snapshots: true, ..
            } => Level::SnapshotIsolation.name(),
            Checker::Bank { .. } => "bank",
        }
    }

    /// A description in one line.
    pub const fn about(self) -> &'static str {
        match self {
            Checker::Order(spec) => spec.about(),
            Checker::Weaker { property, .. } => property.about(),
            Checker::LocalReads => {
                "registers that any node reads: set and get, each with its log position"
            }
            Checker::Drained => {
                "unordered queues: enqueue and dequeue; no element is lost or delivered twice"
            }
            Checker::OffsetLog => {
                "logs with offsets, such as Kafka's: send and poll; no message is lost or moved"
            }
            Checker::Watches => {
                "stores with revisions, such as etcd: store, erase and watch; no event is missed"
            }
            Checker::Delivered(Delivery::AtLeastOnce) => {
                "unordered queues or jobs: nothing is lost, and repeats are counted"
            }
            Checker::Delivered(Delivery::ExactlyOnce) => {
                "unordered queues or jobs: nothing is lost or repeated"
            }
            Checker::Jobs(_) => "job queues: submit and runs; every accepted job runs",
            Checker::Echo => "servers that return what they are sent: echo",
            Checker::UniqueIds => "generators: generate; no id is given out twice",
            Checker::Converging(crdt::CrdtKind::Set) => {
                "sets whose replicas may differ for a while; in the end, no added element is missing"
            }
            Checker::Converging(crdt::CrdtKind::Counter) => {
                "counters whose replicas may differ for a while; in the end, they show the total"
            }
            Checker::Level(level) => level.about(),
            Checker::Bank {
                snapshots: true, ..
            } => "banks: every read finds a consistent snapshot, possibly an old one",
            Checker::Bank { .. } => {
                "banks: transfers between accounts, and reads of all accounts with a constant total"
            }
        }
    }

    /// The publication that defines the property, for the weaker consistency models.
    pub const fn source(self) -> Option<&'static str> {
        match self {
            Checker::Weaker { property, .. } => Some(property.source()),
            _ => None,
        }
    }

    /// Returns true if the checker can reach a limit of time or memory.
    pub const fn is_limited(self) -> bool {
        match self {
            Checker::Order(_) | Checker::Level(_) | Checker::Bank { .. } => true,
            Checker::Weaker { property, .. } => property.is_limited(),
            _ => false,
        }
    }

    /// Returns true if the verdict depends on which client performed each operation.
    pub const fn goes_by_clients(self) -> bool {
        match self {
            Checker::Order(spec) => spec.has_holders(),
            Checker::OffsetLog => true,
            Checker::Weaker { property, .. } => property.is_of_sessions(),
            _ => false,
        }
    }

    /// Returns the name that reports give to the kind of check, such as `linearizability` or
    /// `isolation`. Several checkers may share it, unlike their `name` on the command line.
    pub const fn checker(self) -> &'static str {
        match self {
            Checker::Order(_) => "linearizability",
            Checker::Level(_) => "isolation",
            Checker::Bank { .. } => "bank",
            Checker::Delivered(_) => Checker::Drained.name(),
            Checker::Jobs(_) => "job-queue",
            _ => self.name(),
        }
    }

    /// Returns true if `name` is a kind of check, as [`Checker::checker`] names them.
    pub fn is_checker(name: &str) -> bool {
        let mut all = Checker::SPECS.iter().chain(Checker::LEVELS);
        all.any(|checker| checker.checker() == name)
    }

    /// Checks a history.
    ///
    /// `nil` says whether a read of nil found the initial value, or found an unknown value and so
    /// proves nothing. With `None`, the history's header decides. `engine` restricts a check of
    /// linearizability to one algorithm.
    ///
    /// # Errors
    ///
    /// If the history is malformed, or has operations that this checker does not know.
    pub fn judge(
        self,
        history: &History,
        nil: Option<Nil>,
        engine: Option<Engine>,
        limits: Limits,
    ) -> Result<CheckerReport, HistoryError> {
        self.judge_with_names(history, nil, engine, limits, ClientNames::NONE)
    }

    /// Like [`Checker::judge`], but the text in [`CheckerReport::witness`] shows client names
    /// instead of process numbers. The rest of the report is the same.
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`Checker::judge`].
    pub fn judge_with_names(
        self,
        history: &History,
        nil: Option<Nil>,
        engine: Option<Engine>,
        limits: Limits,
        names: ClientNames<'_>,
    ) -> Result<CheckerReport, HistoryError> {
        match self.meant_for(history) {
            Checker::Order(spec) => {
                let options = Options {
                    spec,
                    nil,
                    engine,
                    limits,
                };
                check_order(history, &options, names)
            }
            // `regular` applies to both sets and registers. The history's operations decide which.
            Checker::Weaker {
                property: Property::Regular,
                ..
            } if regular_set::fits(history) => check_regular_sets(history, nil, names),
            Checker::Weaker {
                property,
                staleness,
            } => {
                let options = consistency::Options {
                    nil,
                    limits,
                    staleness,
                };
                check_property(history, property, &options, names)
            }
            Checker::LocalReads => check_local_reads(history, names),
            Checker::Drained => check_total_queue(history, Delivery::ExactlyOnce, names),
            Checker::Delivered(delivery) => check_total_queue(history, delivery, names),
            Checker::Jobs(delivery) => check_jobs(history, delivery, names),
            Checker::OffsetLog => check_offset_log(history, names),
            Checker::Watches => check_watches(history, names),
            Checker::UniqueIds => check_unique_ids(history, names),
            Checker::Echo => check_echo(history, names),
            Checker::Converging(object) => check_crdt(history, object, names),
            Checker::Level(level) => check_level(history, level, nil, &limits, names),
            Checker::Bank {
                overdrafts,
                snapshots,
            } => check_bank(history, overdrafts, snapshots, &limits, names),
        }
    }
}

/// Checks a consistency model of registers that is weaker than linearizability.
fn check_property(
    history: &History,
    property: Property,
    options: &consistency::Options,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    let judged = consistency::check(history, property, options)?;
    let (count, keys, sessions) = (judged.operations, count_keys(judged.keys), judged.sessions);
    let mut about = format!("{count} operations on {keys} in {sessions} sessions, {property}");
    about.extend(judged.staleness.map(|it| format!("; {it}")));

    let summary = Summary {
        about,
        operations: judged.operations,
        completed_ok: judged.completed_ok,
        keys: judged.keys,
    };
    Ok(CheckerReport {
        limited: judged.limited,
        staleness: judged.staleness,
        ..CheckerReport::new(&judged.verdict, |it| it.details(names), summary)
    })
}

fn check_regular_sets(
    history: &History,
    nil: Option<Nil>,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    let report = regular_set::check(history, nil)?;
    let (count, keys) = (report.operations, count_keys(report.keys));
    let about = format!("{count} operations on {keys}, regular set");
    Ok(from_value_report(history, &report, about, names))
}

fn check_local_reads(
    history: &History,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    let judged = local_reads::check(history)?;
    let (count, keys) = (judged.operations, count_keys(judged.keys));
    let (reads, stale) = (judged.reads, judged.stale);
    let about = format!(
        "{count} operations on {keys}; of {reads} reads {stale} missed a write that had completed"
    );

    let summary = Summary {
        about,
        operations: judged.operations,
        completed_ok: judged.completed_ok,
        keys: judged.keys,
    };
    Ok(from_verdict(history, &judged.verdict, summary, names))
}

fn check_jobs(
    history: &History,
    delivery: Delivery,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    let judged = jobs::check(history, delivery)?;
    let summary = Summary {
        about: format!(
            "{} jobs were accepted, {} ran more than once, {}",
            judged.accepted,
            judged.repeated,
            delivery.name()
        ),
        operations: judged.operations,
        completed_ok: judged.completed_ok,
        keys: 1,
    };
    Ok(from_verdict(history, &judged.verdict, summary, names))
}

fn check_total_queue(
    history: &History,
    delivery: Delivery,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    let judged = total_queue::check_delivery(history, delivery)?;
    let (count, queues, delivered) = (judged.operations, judged.keys, judged.delivered);
    let mut about = format!("{count} operations on {queues} queues, {delivered} elements came out");
    if judged.repeats > 0 {
        about += &format!(", {} again; {}", judged.repeats, delivery.name());
    }

    let summary = Summary {
        about,
        operations: judged.operations,
        completed_ok: judged.completed_ok,
        keys: judged.keys,
    };
    Ok(from_verdict(history, &judged.verdict, summary, names))
}

fn check_offset_log(
    history: &History,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    let report = offset_log::check(history)?;
    let about = format!(
        "{} operations on {} logs, {} messages were polled",
        report.operations, report.keys, report.values
    );
    Ok(from_value_report(history, &report, about, names))
}

fn check_watches(history: &History, names: ClientNames<'_>) -> Result<CheckerReport, HistoryError> {
    let report = watches::check(history)?;
    let keys = count_keys(report.keys);
    let about = format!(
        "{} operations on {keys}, {} events",
        report.operations, report.values
    );
    Ok(from_value_report(history, &report, about, names))
}

fn check_unique_ids(
    history: &History,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    let report = unique_ids::check(history)?;
    let about = format!("{} operations, {} ids", report.operations, report.values);
    Ok(from_value_report(history, &report, about, names))
}

fn check_echo(history: &History, names: ClientNames<'_>) -> Result<CheckerReport, HistoryError> {
    let report = echo::check(history)?;
    let about = format!("{} echoes", report.values);
    Ok(from_value_report(history, &report, about, names))
}

/// Converts a `ValueReport`, which several simple checkers return, into the common report.
fn from_value_report(
    history: &History,
    report: &verdict::ValueReport,
    about: String,
    names: ClientNames<'_>,
) -> CheckerReport {
    let summary = Summary {
        about,
        operations: report.operations,
        completed_ok: report.completed_ok,
        keys: report.keys,
    };
    from_verdict(history, &report.verdict, summary, names)
}

fn check_crdt(
    history: &History,
    object: crdt::CrdtKind,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    let judged = crdt::check(history, object)?;
    let (count, keys) = (judged.operations, count_keys(judged.keys));
    let (reads, name) = (judged.reads_at_the_end, object.name());
    let about = format!("{count} operations on {keys}, {reads} reads in the end, {name}");

    let summary = Summary {
        about,
        operations: judged.operations,
        completed_ok: judged.completed_ok,
        keys: judged.keys,
    };
    Ok(from_verdict(history, &judged.verdict, summary, names))
}

/// Returns the remaining limits, with the time capped for a search that only adds to a result.
fn follow_up_limits(budget: &Budget<'_>) -> Limits {
    let mut limits = budget.remaining();
    limits.time = Some(limits.time.unwrap_or(FOLLOW_UP_TIME).min(FOLLOW_UP_TIME));
    limits
}

#[doc(hidden)] // former names
pub use self::{Checker as Oracle, CheckerReport as Judged};

#[cfg(test)]
mod tests {
    use tribunal_histories::{Event, Header, Kind, Process, Value};

    use super::*;
    use crate::Conclusion;

    /// One read or write of a transaction: `"r"` or `"w"`, the key, and the value.
    type MicroOp<'a> = (&'a str, i64, Option<i64>);

    /// Builds a history with one transaction for each of `micros`. All transactions are invoked
    /// before the first completes.
    fn overlapping(micros: &[MicroOp<'_>]) -> History {
        let mut events = Vec::new();
        for kind in [Kind::Invoke, Kind::Ok] {
            for (process, &(f, key, value)) in (0..).zip(micros) {
                // A read has no value until it completes.
                let value = value.filter(|_| kind == Kind::Ok || f == "w");
                let micro = Value::List(vec![f.into(), key.into(), value.into()]);
                let transaction = Value::List(vec![micro]);
                let index = events.len() as u64;
                events.push(Event {
                    index,
                    ..Event::new(Process::Client(process), kind, "txn", transaction)
                });
            }
        }
        History::new(Header::new("multi-register"), events)
    }

    /// Each of 20 registers gets three concurrent writes, so there are 3^20 final states. The check
    /// has no time limit, so this test would hang if the verdict depended on trying them all.
    #[test]
    fn unread_registers_need_no_search() {
        let checker = Checker::Order(Spec::MultiRegister);
        let judged = |micros: &[MicroOp<'_>]| {
            let judged = checker.judge(&overlapping(micros), None, None, Limits::default());
            judged.expect("transactions").verdict
        };
        let mut micros: Vec<_> = (0..60).map(|it| ("w", it / 3, Some(it + 1))).collect();
        assert_eq!(judged(&micros), Conclusion::Valid);
        micros.push(("r", 0, Some(99)));
        assert_eq!(judged(&micros), Conclusion::Invalid);
    }
}
