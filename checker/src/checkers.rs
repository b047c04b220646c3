//! One entry point for all checkers of recorded histories: choose a [`Checker`], and call
//! [`Checker::judge`]. The report has the verdict, and the witness as JSON and as text.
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
//! | serializability, snapshot isolation, or another isolation level | [`Checker::Level`], with a [`Level`] |
//! | atomic transfers between accounts | [`Checker::Bank`] |
//! | reads from any replica that report their log position, as in ZooKeeper | [`Checker::LocalReads`] |
//! | eventually consistent sets or counters | [`Checker::Converging`] |
//! | exactly-once delivery, in any order | [`Checker::Drained`] |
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
//! [`Limits`]; the verdict is unknown if they reach one. For a typed witness, call the `check`
//! function in the checker's own module.

use std::time::Duration;

use serde_json::Value as Json;
use tribunal_histories::formats::etcd_robustness;
use tribunal_histories::transactions::Transactions;
use tribunal_histories::{Event, History, HistoryError, Nil, PackedHistory, Value};

use crate::consistency::witness::InvolvedOp;
use crate::consistency::{self, Property, Staleness};
use crate::linearizability::budget::Budget;
use crate::linearizability::counterexample::witness::Witness;
use crate::transactions::level::Guarantee;
use crate::transactions::{self, Level, Levels, bank};
use crate::verdict::{self, Conclusion};
use crate::{
    ClientNames, Engine, Limits, Options, Prepared, Report, Resource, Spec, Verdict, check, crdt,
    echo, local_reads, offset_log, total_queue, unique_ids, watches,
};

/// How long it is tried to show by a search what is known without one.
const FOLLOW_UP_TIME: Duration = Duration::from_secs(5);

/// A checker of recorded histories. The [module](self) explains how to choose one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checker {
    /// [Linearizability](crate::linearizability): the operations on each key have an order that
    /// agrees with real time, and that this specification allows.
    Order(Spec),
    /// A [consistency model](consistency) of registers that is weaker than linearizability.
    Weaker {
        /// The consistency model to check.
        property: Property,
        /// The k of k-atomicity: a read may return any of the k newest values. Other properties
        /// ignore it.
        staleness: usize,
    },
    /// [Local reads](local_reads): each read agrees with the log position that it reports.
    LocalReads,
    /// [Unordered queues](total_queue): every element is delivered exactly once.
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
    /// [Jepsen's bank](bank): every read of all accounts has the initial total, and reads and
    /// transfers are strictly serializable.
    Bank {
        /// True if an account may be overdrawn.
        overdrafts: bool,
        /// True if a read may return an old snapshot, as under snapshot isolation.
        snapshots: bool,
    },
    /// [Watches](watches): revisions only grow, and events come once, in order and without gaps.
    Watches,
}

/// The witness of an invalid history, from which callers build a sentence or a page.
#[derive(Clone, Copy, Debug)]
pub enum Proof<'a> {
    /// The witness that one object is not linearizable.
    Order(&'a Witness),
    /// The witness of any other checker, as JSON.
    Operations(&'a Json),
}

impl Proof<'_> {
    /// The witness's own sentence, with the names of clients for process numbers: its
    /// `explanation`, its `why`, or the first of several. `history` is the history that was
    /// checked.
    pub fn explanation(self, history: &History, names: ClientNames<'_>) -> Option<String> {
        match self {
            Proof::Order(witness) => Some(witness.explanation_with_names(names)),
            Proof::Operations(witness) if witness["property"] == local_reads::SESSION_ORDER => {
                local_reads::explain_session_order(history, names)
            }
            // The other sentences refer to operations as O1 or T1, or by their values.
            Proof::Operations(witness) => {
                let why = &witness["why"];
                why[0].as_str().or(why.as_str()).map(str::to_owned)
            }
        }
    }
}

/// The result of [`Checker::judge`], in the same form for all checkers.
pub struct CheckerReport {
    /// The verdict. A history that tests nothing can be valid, so check `completed_ok` too.
    pub verdict: Conclusion,
    /// The reason for an unknown verdict.
    pub reason: Option<String>,
    /// The witness of an invalid verdict, as JSON and as text.
    pub witness: Option<(Json, String)>,
    /// The witnesses of some other keys that are not linearizable, as JSON.
    pub others: Vec<Json>,
    /// All keys that are known not to be linearizable. Empty for other checkers.
    pub broken: Vec<Value>,
    /// The typed form of `witness`, if it refutes linearizability.
    pub unordered: Option<Box<Witness>>,
    /// A summary of what was checked, such as `12 operations on 1 key, register`.
    pub about: String,
    /// The number of client operations.
    pub operations: usize,
    /// The number of operations that certainly took effect.
    pub completed_ok: usize,
    /// The number of keys.
    pub keys: usize,
    /// True if the check gave up at a limit, so that a higher one could tell more.
    pub limited: bool,
    /// The resource that ran out, if that is known.
    pub ran_out: Option<Resource>,
    /// The staleness of reads, if the property is k-atomicity.
    pub staleness: Option<Staleness>,
    /// The isolation levels that are known to hold or to be violated, for transactions.
    pub levels: Option<Levels>,
}

impl CheckerReport {
    /// The witness, if the history is invalid.
    pub fn proof(&self) -> Option<Proof<'_>> {
        match (&self.unordered, &self.witness) {
            (Some(witness), _) => Some(Proof::Order(witness)),
            (None, Some((witness, _))) => Some(Proof::Operations(witness)),
            (None, None) => None,
        }
    }

    /// What every checker says. `describe` puts a witness into words; `counts` are the
    /// operations, those that took effect for certain, and the keys.
    fn new<W: serde::Serialize>(
        verdict: &Verdict<W>,
        describe: impl FnOnce(&W) -> String,
        about: String,
        [operations, completed_ok, keys]: [usize; 3],
    ) -> Self {
        let (verdict, limit, witness) = match verdict {
            Verdict::Valid => (Conclusion::Valid, None, None),
            Verdict::Unknown(limit) => (Conclusion::Unknown, Some(limit), None),
            Verdict::Invalid(it) => (Conclusion::Invalid, None, Some((to_json(it), describe(it)))),
        };
        CheckerReport {
            verdict,
            reason: limit.map(ToString::to_string),
            witness,
            others: Vec::new(),
            broken: Vec::new(),
            unordered: None,
            about,
            operations,
            completed_ok,
            keys,
            limited: false,
            ran_out: limit.and_then(|limit| limit.resource),
            staleness: None,
            levels: None,
        }
    }
}

impl Checker {
    /// All checkers except those of isolation levels, which are in [`Checker::LEVELS`].
    pub const SPECS: &[Checker] = &{
        let (orders, weaker) = (Spec::ALL.len(), Property::ALL.len());
        let mut all = [Checker::BANK; Spec::ALL.len() + Property::ALL.len() + 9];
        let mut place = 0;
        while place < orders {
            all[place] = Checker::Order(Spec::ALL[place]);
            place += 1;
        }
        while place < orders + weaker {
            all[place] = Checker::weaker(Property::ALL[place - orders]);
            place += 1;
        }
        all[place] = Checker::LocalReads;
        all[place + 1] = Checker::Drained;
        all[place + 2] = Checker::OffsetLog;
        all[place + 3] = Checker::UniqueIds;
        all[place + 4] = Checker::Converging(crdt::CrdtKind::Set);
        all[place + 5] = Checker::Converging(crdt::CrdtKind::Counter);
        all[place + 6] = Checker::Echo;
        all[place + 7] = Checker::Watches;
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
        let mut place = 0;
        while place < all.len() {
            all[place] = Checker::Level(Level::ALL[place]);
            place += 1;
        }
        all
    };

    /// The checker that [`Checker::judge`] really uses for this history. Snapshot isolation of a
    /// history without `txn` operations is checked as a bank with snapshots, and the key-value store
    /// of etcd's robustness tests is etcd's.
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
            other => other,
        }
    }

    /// The checker for a transactional workload of another tool, by the name in a history's header.
    /// Knows only `rw-register`.
    pub fn of_transactions(workload: &str) -> Option<Checker> {
        (workload == "rw-register").then_some(Checker::Level(Level::StrictSerializable))
    }

    /// The name of the checker on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Checker::Order(spec) => spec.name(),
            Checker::Weaker { property, .. } => property.name(),
            Checker::LocalReads => "local-reads",
            Checker::Drained => "total-queue",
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

    /// The name of the checked property in reports, such as `linearizability` or `isolation`.
    pub const fn checker(self) -> &'static str {
        match self {
            Checker::Order(_) => "linearizability",
            Checker::Level(_) => "isolation",
            Checker::Bank { .. } => "bank",
            _ => self.name(),
        }
    }

    /// Returns true if [`Checker::checker`] returns this name for some checker.
    pub fn is_checker(name: &str) -> bool {
        let mut all = Checker::SPECS.iter().chain(Checker::LEVELS);
        all.any(|checker| checker.checker() == name)
    }

    /// Checks a history. `nil` is the meaning of a read of nil; `None` takes it from the header.
    /// `engine` restricts a check of linearizability to one algorithm.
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

    /// Like [`Checker::judge`], but the text in [`CheckerReport::witness`] has the names of clients
    /// for process numbers. The rest of the report is the same.
    ///
    /// # Errors
    ///
    /// The same as for [`Checker::judge`].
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
                match (spec, engine) {
                    (Spec::MultiRegister, None) => check_registers(history, &options, names),
                    _ => check_order(history, &options, names),
                }
            }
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
            Checker::Drained => check_total_queue(history, names),
            Checker::OffsetLog => {
                let report = offset_log::check(history)?;
                let (count, logs, polled) = (report.operations, report.keys, report.values);
                let about =
                    format!("{count} operations on {logs} logs, {polled} messages were polled");
                Ok(from_values(history, &report, about, names))
            }
            Checker::Watches => {
                let report = watches::check(history)?;
                let (count, keys) = (report.operations, count_keys(report.keys));
                let about = format!("{count} operations on {keys}, {} events", report.values);
                Ok(from_values(history, &report, about, names))
            }
            Checker::UniqueIds => {
                let report = unique_ids::check(history)?;
                let about = format!("{} operations, {} ids", report.operations, report.values);
                Ok(from_values(history, &report, about, names))
            }
            Checker::Echo => {
                let report = echo::check(history)?;
                let about = format!("{} echoes", report.values);
                Ok(from_values(history, &report, about, names))
            }
            Checker::Converging(object) => check_crdt(history, object, names),
            Checker::Level(level) => {
                let all = Transactions::of(history)?;
                let judged = of_transactions_with_names(&all, level, nil, &limits, names);
                judged.map_err(|repeated| repeated.into_error(history))
            }
            Checker::Bank {
                overdrafts,
                snapshots,
            } => check_bank(history, overdrafts, snapshots, &limits, names),
        }
    }
}

fn count_keys(keys: usize) -> String {
    match keys {
        1 => "1 key".to_owned(),
        _ => format!("{keys} keys"),
    }
}

fn check_order(
    history: &History,
    options: &Options,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    Ok(order_report(check(history, options)?, options, names))
}

/// Like [`Checker::judge`] for [`Checker::Order`], in a small part of the memory. `None` in place of
/// an error, which only the whole history can describe.
pub fn of_packed(history: &PackedHistory, options: &Options) -> Option<CheckerReport> {
    let judged = Prepared::of_packed(history, options)?.check(options);
    Some(order_report(judged, options, ClientNames::NONE))
}

fn order_report(judged: Report, options: &Options, names: ClientNames<'_>) -> CheckerReport {
    let (operations, keys) = (judged.operations, count_keys(judged.keys));
    let about = format!("{operations} operations on {keys}, {}", options.spec);
    let counts = [judged.operations, judged.completed_ok, judged.keys];
    let describe = |witness: &Witness| {
        let drawn = witness.drawn_with_names(names);
        format!("{drawn}{}", describe_others(&judged))
    };
    let mut report = CheckerReport::new(&judged.verdict, |it| describe(it), about, counts);
    report.others = judged.others.iter().map(to_json).collect();
    report.broken = judged.broken;
    report.limited = report.verdict == Conclusion::Unknown;
    if let Verdict::Invalid(witness) = judged.verdict {
        report.unordered = Some(witness);
    }
    report
}

/// Judges registers of transactions by what the transactions say of each other, which is
/// the same question. Only that there is no order is shown by a search of all, where it
/// ends.
fn check_registers(
    history: &History,
    options: &Options,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    // Whether it is one of them is for the specification to say.
    drop(Prepared::new(history, options)?);
    // There registers can differ at first.
    if matches!(history.header.initial, Value::Map(_)) {
        return check_order(history, options, names);
    }
    let budget = Budget::new(&options.limits);
    let level = Level::StrictSerializable;
    let judge = |all| {
        Some(
            at_level(&all, level, options.nil, &options.limits, names)
                .ok()?
                .0,
        )
    };
    let Some(found) = Transactions::of(history).ok().and_then(judge) else {
        return check_order(history, options, names);
    };
    if found.verdict != Conclusion::Invalid {
        return Ok(found);
    }
    let mut left = options.clone();
    left.limits = follow_up_limits(&budget);
    let shown = check_order(history, &left, names)?;
    Ok(match shown.verdict {
        Conclusion::Invalid => shown,
        Conclusion::Valid | Conclusion::Unknown => found,
    })
}

/// What else has no order, in a line.
fn describe_others(judged: &Report) -> String {
    let named: Vec<String> = judged.others.iter().map(Witness::object_name).collect();
    let more = match judged.broken.len().saturating_sub(1 + named.len()) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    match named.is_empty() {
        true => String::new(),
        false => format!("\nAlso without an order: {}{more}.\n", named.join(", ")),
    }
}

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
    let counts = [judged.operations, judged.completed_ok, judged.keys];
    Ok(CheckerReport {
        limited: judged.limited,
        staleness: judged.staleness,
        ..CheckerReport::new(&judged.verdict, |it| it.details(names), about, counts)
    })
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
    let counts = [judged.operations, judged.completed_ok, judged.keys];
    Ok(from_verdict(history, &judged.verdict, about, counts, names))
}

fn check_total_queue(
    history: &History,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    let judged = total_queue::check(history)?;
    let (count, queues, delivered) = (judged.operations, judged.keys, judged.delivered);
    let about = format!("{count} operations on {queues} queues, {delivered} elements came out");
    let counts = [judged.operations, judged.completed_ok, judged.keys];
    Ok(from_verdict(history, &judged.verdict, about, counts, names))
}

fn from_values(
    history: &History,
    report: &verdict::ValueReport,
    about: String,
    names: ClientNames<'_>,
) -> CheckerReport {
    let counts = [report.operations, report.completed_ok, report.keys];
    from_verdict(history, &report.verdict, about, counts, names)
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
    let counts = [judged.operations, judged.completed_ok, judged.keys];
    Ok(from_verdict(history, &judged.verdict, about, counts, names))
}

/// Checks transactions at an isolation level. Unless they satisfy it, the report also lists the
/// levels that they do satisfy.
///
/// # Errors
///
/// If a transaction appends a value to the same list a second time.
pub fn of_transactions(
    all: &Transactions,
    level: Level,
    nil: Option<Nil>,
    limits: &Limits,
) -> Result<CheckerReport, transactions::DuplicateAppend> {
    of_transactions_with_names(all, level, nil, limits, ClientNames::NONE)
}

/// Like [`of_transactions`], but the text in [`CheckerReport::witness`] has the names of clients
/// for process numbers. The rest of the report is the same.
///
/// # Errors
///
/// The same as for [`of_transactions`].
pub fn of_transactions_with_names(
    all: &Transactions,
    level: Level,
    nil: Option<Nil>,
    limits: &Limits,
    names: ClientNames<'_>,
) -> Result<CheckerReport, transactions::DuplicateAppend> {
    let budget = Budget::new(limits);
    let (mut judged, case) = at_level(all, level, nil, limits, names)?;
    if let Some(case) = case.filter(|_| judged.verdict != Conclusion::Valid) {
        let known = (judged.verdict == Conclusion::Invalid).then_some((level, false));
        let levels = case.levels(known.as_slice(), &follow_up_limits(&budget));
        // An undecided level may follow from a stronger one, or a weaker one may be violated already.
        let is_open = judged.verdict == Conclusion::Unknown;
        let weaker = levels.broken.iter().find(|it| level.implies(**it));
        if is_open && levels.holds(level) == Some(true) {
            (judged.verdict, judged.reason) = (Conclusion::Valid, None);
            (judged.limited, judged.ran_out) = (false, None);
        } else if let Some(weaker) = weaker.filter(|_| is_open) {
            let (other, _) = at_level(all, *weaker, nil, &follow_up_limits(&budget), names)?;
            if other.verdict == Conclusion::Invalid {
                let about = judged.about;
                judged = CheckerReport { about, ..other };
            }
        }
        judged.levels = Some(levels);
    }
    Ok(judged)
}

/// Judges transactions at a level, and tells of no other.
fn at_level<'a>(
    all: &'a Transactions,
    level: Level,
    nil: Option<Nil>,
    limits: &Limits,
    names: ClientNames<'_>,
) -> Result<(CheckerReport, Option<transactions::Analysis<'a>>), transactions::DuplicateAppend> {
    let options = transactions::Options { level, nil };
    let (judged, case) = transactions::analyze(all, &options, &Budget::new(limits))?;
    let describe = |witness: &transactions::Witness| {
        let others = judged.anomalies.iter().filter(|it| **it != witness.anomaly);
        let others: Vec<&str> = others.map(|anomaly| anomaly.name()).collect();
        let text = witness.describe_with_names(names);
        match others.is_empty() {
            true => text,
            false => text + &format!("\nOther anomalies: {}\n", others.join(", ")),
        }
    };
    let (count, keys, reads) = (judged.operations, count_keys(judged.keys), judged.reads);
    let about = format!("{count} transactions on {keys}, {reads} reads, {level}");
    let counts = [judged.operations, judged.completed_ok, judged.keys];
    let mut report = CheckerReport::new(&judged.verdict, describe, about, counts);
    if let Some(reason) = report.reason.as_mut().filter(|_| judged.unordered_keys > 0) {
        let keys = count_keys(judged.unordered_keys);
        *reason += &format!("; no anomaly was found without the order of the writes to {keys}");
    }
    // More time tells no more where none ran out.
    report.limited = report.ran_out.is_some();
    let is_decided = report.verdict != Conclusion::Unknown;
    let known = is_decided.then_some((level, report.verdict == Conclusion::Valid));
    report.levels = Some(Levels::from_known(known.as_slice()));
    Ok((report, case))
}

/// What is left of the limits to show more than was asked for.
fn follow_up_limits(budget: &Budget<'_>) -> Limits {
    let mut limits = budget.remaining();
    limits.time = Some(limits.time.unwrap_or(FOLLOW_UP_TIME).min(FOLLOW_UP_TIME));
    limits
}

/// Judges a bank by its totals, and by the order of reads and transfers.
fn check_bank(
    history: &History,
    overdrafts: bool,
    snapshots: bool,
    limits: &Limits,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    let budget = Budget::new(limits);
    let options = bank::Options {
        negative_balances: overdrafts,
        initial: None,
    };
    let judged = match snapshots {
        true => bank::decide_snapshots(history, &options, limits)?,
        false => bank::decide(history, &options, limits)?,
    };
    let has_snapshots = match &judged.verdict {
        Verdict::Invalid(witness) if witness.anomaly.is_of_order() && !snapshots => {
            let judged = bank::decide_snapshots(history, &options, &follow_up_limits(&budget))?;
            judged.verdict == Verdict::Valid
        }
        _ => false,
    };
    let show = |(total, reads)| format!("{total} ({reads}×)");
    let wrong: Vec<String> = judged.wrong_totals.iter().map(show).collect();
    let describe = |witness: &bank::Witness| {
        let involved = describe_ops(history, &witness.operations, names);
        match wrong.is_empty() {
            _ if has_snapshots => format!(
                "{involved}\nEvery read found a consistent snapshot, which is enough for --level {}.\n",
                Level::SnapshotIsolation
            ),
            true => involved,
            false => format!("{involved}\nWrong totals: {}\n", wrong.join(", ")),
        }
    };
    let level = match snapshots {
        true => Level::SnapshotIsolation,
        false => Level::StrictSerializable,
    };
    let since = match history.header.initial {
        Value::Null => " according to the first read",
        _ => "",
    };
    let (reads, accounts, total) = (judged.reads, judged.accounts, judged.total);
    let about = format!("{reads} reads of {accounts} accounts, {total} in all{since}, {level}");
    let counts = [judged.operations, judged.completed_ok, judged.accounts];
    let mut report = CheckerReport::new(&judged.verdict, describe, about, counts);
    if let Some(reason) = &mut report.reason {
        *reason += " during the search for an order; every total is right";
        report.limited = true;
    }
    Ok(report)
}

/// Judges operations by what they say of each other.
fn from_verdict(
    history: &History,
    verdict: &Verdict<verdict::Witness>,
    about: String,
    counts: [usize; 3],
    names: ClientNames<'_>,
) -> CheckerReport {
    let describe = |it: &verdict::Witness| describe_ops(history, &it.operations, names);
    CheckerReport::new(verdict, describe, about, counts)
}

/// How much of an operation is shown.
const LINE_MAX: usize = 400;

/// These operations, by the events that began them, a line each.
fn describe_ops(history: &History, operations: &[u64], names: ClientNames<'_>) -> String {
    let all = history.operations().unwrap_or_default();
    let involved = all.iter().filter(|it| operations.contains(&it.invoked));
    // A read of a set may return thousands of elements, which the file has.
    let short = |line: String| match line.char_indices().nth(LINE_MAX) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    };
    let line = |operation| {
        let text = InvolvedOp::new(operation).with_names(names).to_string();
        format!("  {}\n", short(text))
    };
    involved.map(line).collect()
}

fn to_json(witness: &impl serde::Serialize) -> Json {
    serde_json::to_value(witness).expect("a witness is plain data")
}

#[doc(hidden)] // former names
pub use self::{Checker as Oracle, CheckerReport as Judged};

#[cfg(test)]
mod tests {
    use tribunal_histories::{Event, Header, Kind, Process};

    use super::*;

    /// Transactions of one micro-operation that all overlap.
    fn together(micros: &[(&str, i64, Option<i64>)]) -> History {
        let event = |kind| {
            move |(process, &(f, key, value)): (u64, &(&str, i64, Option<i64>))| Event {
                index: process
                    + if kind == Kind::Ok {
                        micros.len() as u64
                    } else {
                        0
                    },
                ..Event::new(
                    Process::Client(process),
                    kind,
                    "txn",
                    Value::List(vec![Value::List(vec![
                        f.into(),
                        key.into(),
                        value.filter(|_| kind == Kind::Ok || f == "w").into(),
                    ])]),
                )
            }
        };
        let all = || (0..).zip(micros);
        let events = all()
            .map(event(Kind::Invoke))
            .chain(all().map(event(Kind::Ok)));
        History::new(Header::new("multi-register"), events.collect())
    }

    #[test]
    fn registers_that_nobody_reads_take_no_search() {
        let checker = Checker::Order(Spec::MultiRegister);
        let judged = |micros: &[(&str, i64, Option<i64>)]| {
            let judged = checker.judge(&together(micros), None, None, Limits::default());
            judged.expect("transactions").verdict
        };
        let mut micros: Vec<_> = (0..60).map(|it| ("w", it / 3, Some(it + 1))).collect();
        assert_eq!(judged(&micros), Conclusion::Valid);
        micros.push(("r", 0, Some(99)));
        assert_eq!(judged(&micros), Conclusion::Invalid);
    }
}
