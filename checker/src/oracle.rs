//! Every checker of recorded histories behind one door: by its name, with what it
//! found as data and in words.

use std::time::Duration;

use serde_json::Value as Json;
use tribunal_histories::transactions::Transactions;
use tribunal_histories::{Event, History, HistoryError, Nil, Value};

use crate::linearizability::meter::Meter;
use crate::linearizability::why::witness::Witness;
use crate::transactions::level::Guarantee;
use crate::transactions::{self, Level, Levels, bank};
use crate::verdict::{self, Conclusion};
use crate::weaker::witness::Involved;
use crate::weaker::{self, Property, Staleness};
use crate::{
    Engine, Limits, Options, Prepared, Report, Resource, Spec, Verdict, check, converging, echo,
    local_reads, offset_log, total_queue, unique_ids,
};

/// How long it is tried to show by a search what is known without one.
const TIME_TO_SHOW: Duration = Duration::from_secs(5);

/// What judges a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Oracle {
    /// Whether some order of the operations agrees with their times and fits
    /// this specification.
    Order(Spec),
    /// Whether registers have a property that is weaker than an order that
    /// agrees with the times.
    Weaker {
        /// Which.
        property: Property,
        /// Of how many values, the newest ones, a read may return any, where
        /// that is what is asked.
        staleness: usize,
    },
    /// Whether reads of single nodes are what they say they are.
    LocalReads,
    /// Whether what was put into queues came out, once.
    Drained,
    /// Whether logs with offsets keep what was sent, in order.
    OffsetLog,
    /// Whether no id was given out twice.
    UniqueIds,
    /// Whether every value came back as it was sent.
    Echo,
    /// Whether nothing that was added is lost in the end.
    Converging(converging::Object),
    /// Whether some order of the transactions explains what they read.
    Level(Level),
    /// Whether every read of all accounts finds the total that there was at
    /// first, and none that is overdrawn unless that is allowed; and whether reads
    /// and transfers have an order that agrees with their times.
    Bank {
        /// Whether an account may be overdrawn.
        overdrafts: bool,
        /// Whether a read may find what was there before, if it is whole: then
        /// there need be no order.
        snapshots: bool,
    },
}

/// The proof that a history is wrong, for a sentence and a page about it.
#[derive(Clone, Copy, Debug)]
pub enum Proof<'a> {
    /// One object has no order.
    Order(&'a Witness),
    /// Operations cannot all be right, as their checker has them.
    Operations(&'a Json),
}

/// What an oracle says of a history.
pub struct Judged {
    /// What it concluded; that nothing was judged is for others to see.
    pub verdict: Conclusion,
    /// Why that is not known.
    pub reason: Option<String>,
    /// The proof, as data and as text.
    pub witness: Option<(Json, String)>,
    /// The proofs that other keys have no order, some of them, as data.
    pub others: Vec<Json>,
    /// All keys that are known to have none, where that is asked.
    pub broken: Vec<Value>,
    /// The same proof, if it is that one object has no order.
    pub unordered: Option<Box<Witness>>,
    /// What was judged, in a few words.
    pub about: String,
    /// Operations of clients.
    pub operations: usize,
    /// How many of them took effect for certain.
    pub completed_ok: usize,
    /// On how many keys.
    pub keys: usize,
    /// Whether it is not known since a limit was met.
    pub limited: bool,
    /// Of which, if that is known.
    pub ran_out: Option<Resource>,
    /// How stale reads are, where that is asked.
    pub staleness: Option<Staleness>,
    /// Of transactions, the levels of isolation that they are known to have, and not to have.
    pub levels: Option<Levels>,
}

impl Judged {
    /// The proof that the history is wrong, if it is.
    pub fn proof(&self) -> Option<Proof<'_>> {
        match (&self.unordered, &self.witness) {
            (Some(witness), _) => Some(Proof::Order(witness)),
            (None, Some((witness, _))) => Some(Proof::Operations(witness)),
            (None, None) => None,
        }
    }

    /// What every oracle says; `counts` are the operations, those that took
    /// effect for certain, and the keys.
    fn new((verdict, reason, witness): Concluded, about: String, counts: [usize; 3]) -> Judged {
        let [operations, completed_ok, keys] = counts;
        Judged {
            verdict,
            reason,
            witness,
            others: Vec::new(),
            broken: Vec::new(),
            unordered: None,
            about,
            operations,
            completed_ok,
            keys,
            limited: false,
            ran_out: None,
            staleness: None,
            levels: None,
        }
    }
}

impl Oracle {
    /// Those that say what a key is, or several together.
    pub const SPECS: &[Oracle] = &{
        let (orders, weaker) = (Spec::ALL.len(), Property::ALL.len());
        let mut all = [Oracle::BANK; Spec::ALL.len() + Property::ALL.len() + 8];
        let mut place = 0;
        while place < orders {
            all[place] = Oracle::Order(Spec::ALL[place]);
            place += 1;
        }
        while place < orders + weaker {
            all[place] = Oracle::weaker(Property::ALL[place - orders]);
            place += 1;
        }
        all[place] = Oracle::LocalReads;
        all[place + 1] = Oracle::Drained;
        all[place + 2] = Oracle::OffsetLog;
        all[place + 3] = Oracle::UniqueIds;
        all[place + 4] = Oracle::Converging(converging::Object::Set);
        all[place + 5] = Oracle::Converging(converging::Object::Counter);
        all[place + 6] = Oracle::Echo;
        all
    };

    /// That of accounts that must not be overdrawn.
    pub const BANK: Oracle = Oracle::Bank {
        overdrafts: false,
        snapshots: false,
    };

    /// That of a property of registers; of `k-atomicity` with the smallest k.
    pub const fn weaker(property: Property) -> Oracle {
        Oracle::Weaker {
            property,
            staleness: 1,
        }
    }

    /// Those that say what transactions may see of each other.
    pub const LEVELS: &[Oracle] = &{
        let mut all = [Oracle::BANK; Level::ALL.len()];
        let mut place = 0;
        while place < all.len() {
            all[place] = Oracle::Level(Level::ALL[place]);
            place += 1;
        }
        all
    };

    /// What judges this history where this is asked: snapshot isolation of a bank is a
    /// matter of its totals.
    pub fn meant_for(self, history: &History) -> Oracle {
        let is_transaction = |event: &Event| event.f == transactions::TXN;
        match self {
            Oracle::Level(level)
                if level.guarantee == Guarantee::SnapshotIsolation
                    && !history.events.is_empty()
                    && !history.events.iter().any(is_transaction) =>
            {
                Oracle::Bank {
                    overdrafts: false,
                    snapshots: true,
                }
            }
            other => other,
        }
    }

    /// What judges a history of transactions whose header says that it was
    /// recorded from this workload, if we have none of that name ourselves.
    pub fn of_transactions(workload: &str) -> Option<Oracle> {
        (workload == "rw-register").then_some(Oracle::Level(Level::StrictSerializable))
    }

    /// Its name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Oracle::Order(spec) => spec.name(),
            Oracle::Weaker { property, .. } => property.name(),
            Oracle::LocalReads => "local-reads",
            Oracle::Drained => "total-queue",
            Oracle::OffsetLog => "offset-log",
            Oracle::UniqueIds => "unique-ids",
            Oracle::Echo => "echo",
            Oracle::Converging(object) => object.name(),
            Oracle::Level(level) => level.name(),
            Oracle::Bank {
                snapshots: true, ..
            } => Level::SnapshotIsolation.name(),
            Oracle::Bank { .. } => "bank",
        }
    }

    /// What it describes, in a line.
    pub const fn about(self) -> &'static str {
        match self {
            Oracle::Order(spec) => spec.about(),
            Oracle::Weaker { property, .. } => property.about(),
            Oracle::LocalReads => {
                "registers that any node reads: set and get, each with its log position"
            }
            Oracle::Drained => {
                "unordered queues: enqueue and dequeue; no element is lost or delivered twice"
            }
            Oracle::OffsetLog => {
                "logs with offsets, such as Kafka's: send and poll; no message is lost or moved"
            }
            Oracle::Echo => "servers that return what they are sent: echo",
            Oracle::UniqueIds => "generators: generate; no id is given out twice",
            Oracle::Converging(converging::Object::Set) => {
                "sets whose replicas may differ for a while; in the end, no added element is missing"
            }
            Oracle::Converging(converging::Object::Counter) => {
                "counters whose replicas may differ for a while; in the end, they show the total"
            }
            Oracle::Level(level) => level.about(),
            Oracle::Bank {
                snapshots: true, ..
            } => "banks: every read finds a consistent snapshot, possibly an old one",
            Oracle::Bank { .. } => {
                "banks: transfers between accounts, and reads of all accounts with a constant total"
            }
        }
    }

    /// Where what it decides is defined, if it is named after that.
    pub const fn source(self) -> Option<&'static str> {
        match self {
            Oracle::Weaker { property, .. } => Some(property.source()),
            _ => None,
        }
    }

    /// Whether judging by it can meet a limit.
    pub const fn is_limited(self) -> bool {
        match self {
            Oracle::Order(_) | Oracle::Level(_) | Oracle::Bank { .. } => true,
            Oracle::Weaker { property, .. } => property.is_limited(),
            _ => false,
        }
    }

    /// Whether its verdict depends on who did each operation.
    pub const fn goes_by_clients(self) -> bool {
        match self {
            Oracle::Order(spec) => spec.has_holders(),
            Oracle::OffsetLog => true,
            Oracle::Weaker { property, .. } => property.is_of_sessions(),
            _ => false,
        }
    }

    /// The property that it decides.
    pub const fn checker(self) -> &'static str {
        match self {
            Oracle::Order(_) => "linearizability",
            Oracle::Level(_) => "isolation",
            Oracle::Bank { .. } => "bank",
            _ => self.name(),
        }
    }

    /// Whether a check of that name is one of a history.
    pub fn is_checker(name: &str) -> bool {
        let mut all = Oracle::SPECS.iter().chain(Oracle::LEVELS);
        all.any(|oracle| oracle.checker() == name)
    }

    /// Judges a history. `nil` says what a read of nothing means, if not what
    /// the header says; `engine` looks for an order alone, if it is given.
    ///
    /// # Errors
    ///
    /// If it is no history, or not one for this oracle.
    pub fn judge(
        self,
        history: &History,
        nil: Option<Nil>,
        engine: Option<Engine>,
        limits: Limits,
    ) -> Result<Judged, HistoryError> {
        match self.meant_for(history) {
            Oracle::Order(spec) => {
                let options = Options {
                    spec,
                    nil,
                    engine,
                    limits,
                };
                match (spec, engine) {
                    (Spec::MultiRegister, None) => by_transactions(history, &options),
                    _ => by_order(history, &options),
                }
            }
            Oracle::Weaker {
                property,
                staleness,
            } => {
                let options = weaker::Options {
                    nil,
                    limits,
                    staleness,
                };
                by_property(history, property, &options)
            }
            Oracle::LocalReads => by_position(history),
            Oracle::Drained => by_elements(history),
            Oracle::OffsetLog => {
                let told = offset_log::check(history)?;
                let about = format!(
                    "{} operations on {} logs, {} messages were polled",
                    told.operations, told.keys, told.values
                );
                Ok(by_values(history, &told, about))
            }
            Oracle::UniqueIds => {
                let told = unique_ids::check(history)?;
                let about = format!("{} operations, {} ids", told.operations, told.values);
                Ok(by_values(history, &told, about))
            }
            Oracle::Echo => {
                let told = echo::check(history)?;
                Ok(by_values(history, &told, format!("{} echoes", told.values)))
            }
            Oracle::Converging(object) => by_the_end(history, object),
            Oracle::Level(level) => by_cycles(history, level, nil, &limits),
            Oracle::Bank {
                overdrafts,
                snapshots,
            } => by_balances(history, overdrafts, snapshots, &limits),
        }
    }
}

/// So many keys, in words.
fn counted(keys: usize) -> String {
    match keys {
        1 => "1 key".to_owned(),
        _ => format!("{keys} keys"),
    }
}

fn by_order(history: &History, options: &Options) -> Result<Judged, HistoryError> {
    let judged = check(history, options)?;
    let concluded = concluded(&judged.verdict, |witness| {
        format!("{}{}", witness.drawn(), others(&judged))
    });
    let about = format!(
        "{} operations on {}, {}",
        judged.operations,
        counted(judged.keys),
        options.spec
    );
    let counts = [judged.operations, judged.completed_ok, judged.keys];
    Ok(Judged {
        others: judged.others.iter().map(json).collect(),
        broken: judged.broken,
        limited: concluded.0 == Conclusion::Unknown,
        ran_out: ran_out(&judged.verdict),
        unordered: match judged.verdict {
            Verdict::Invalid(witness) => Some(witness),
            Verdict::Valid | Verdict::Unknown(_) => None,
        },
        ..Judged::new(concluded, about, counts)
    })
}

/// Judges registers of transactions by what the transactions say of each other, which is
/// the same question. Only that there is no order is shown by a search of all, where it
/// ends.
fn by_transactions(history: &History, options: &Options) -> Result<Judged, HistoryError> {
    // Whether it is one of them is for the specification to say.
    drop(Prepared::new(history, options)?);
    // There registers can differ at first.
    if matches!(history.header.initial, Value::Map(_)) {
        return by_order(history, options);
    }
    let meter = Meter::new(&options.limits);
    let level = Level::StrictSerializable;
    let found = Transactions::of(history).ok().and_then(|all| {
        let judged = at_level(&all, level, options.nil, &options.limits);
        judged.ok().map(|(found, _)| found)
    });
    let Some(found) = found else {
        return by_order(history, options);
    };
    if found.verdict != Conclusion::Invalid {
        return Ok(found);
    }
    let mut left = options.clone();
    left.limits = limited(&meter);
    let shown = by_order(history, &left)?;
    Ok(match shown.verdict {
        Conclusion::Invalid => shown,
        Conclusion::Valid | Conclusion::Unknown => found,
    })
}

/// What else has no order, in a line.
fn others(judged: &Report) -> String {
    let named: Vec<String> = judged.others.iter().map(Witness::object).collect();
    let more = match judged.broken.len().saturating_sub(1 + named.len()) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    match named.is_empty() {
        true => String::new(),
        false => format!("\nAlso without an order: {}{more}.\n", named.join(", ")),
    }
}

fn by_property(
    history: &History,
    property: Property,
    options: &weaker::Options,
) -> Result<Judged, HistoryError> {
    let judged = weaker::check(history, property, options)?;
    let concluded = concluded(&judged.verdict, |witness| witness.told());
    let staleness = judged
        .staleness
        .map_or_else(String::new, |it| format!("; {it}"));
    let about = format!(
        "{} operations on {} in {} sessions, {property}{staleness}",
        judged.operations,
        counted(judged.keys),
        judged.sessions
    );
    let counts = [judged.operations, judged.completed_ok, judged.keys];
    Ok(Judged {
        limited: judged.limited,
        staleness: judged.staleness,
        ..Judged::new(concluded, about, counts)
    })
}

fn by_position(history: &History) -> Result<Judged, HistoryError> {
    let judged = local_reads::check(history)?;
    let about = format!(
        "{} operations on {}; of {} reads {} missed a write that had completed",
        judged.operations,
        counted(judged.keys),
        judged.reads,
        judged.stale
    );
    let counts = [judged.operations, judged.completed_ok, judged.keys];
    Ok(of_operations(history, &judged.verdict, about, counts))
}

fn by_elements(history: &History) -> Result<Judged, HistoryError> {
    let judged = total_queue::check(history)?;
    let about = format!(
        "{} operations on {} queues, {} elements came out",
        judged.operations, judged.keys, judged.delivered
    );
    let counts = [judged.operations, judged.completed_ok, judged.keys];
    Ok(of_operations(history, &judged.verdict, about, counts))
}

fn by_values(history: &History, told: &verdict::Told, about: String) -> Judged {
    let counts = [told.operations, told.completed_ok, told.keys];
    of_operations(history, &told.verdict, about, counts)
}

fn by_the_end(history: &History, object: converging::Object) -> Result<Judged, HistoryError> {
    let judged = converging::check(history, object)?;
    let about = format!(
        "{} operations on {}, {} reads in the end, {}",
        judged.operations,
        counted(judged.keys),
        judged.reads_at_the_end,
        object.name()
    );
    let counts = [judged.operations, judged.completed_ok, judged.keys];
    Ok(of_operations(history, &judged.verdict, about, counts))
}

fn by_cycles(
    history: &History,
    level: Level,
    nil: Option<Nil>,
    limits: &Limits,
) -> Result<Judged, HistoryError> {
    let all = Transactions::of(history)?;
    of_transactions(&all, level, nil, limits).map_err(|repeated| repeated.told(history))
}

/// Judges transactions at a level. If they do not have it, the report says which they have.
///
/// # Errors
///
/// If a transaction appends a value which is not new to its list.
pub fn of_transactions(
    all: &Transactions,
    level: Level,
    nil: Option<Nil>,
    limits: &Limits,
) -> Result<Judged, transactions::Repeated> {
    let meter = Meter::new(limits);
    let (mut judged, case) = at_level(all, level, nil, limits)?;
    if let Some(case) = case.filter(|_| judged.verdict != Conclusion::Valid) {
        let known = (judged.verdict == Conclusion::Invalid).then_some((level, false));
        let levels = case.levels(known.as_slice(), &limited(&meter));
        // An undecided level may follow from a stronger one, or a weaker one may be violated already.
        let is_open = judged.verdict == Conclusion::Unknown;
        let weaker = levels.broken.iter().find(|it| level.implies(**it));
        if is_open && levels.tell(level) == Some(true) {
            (judged.verdict, judged.reason) = (Conclusion::Valid, None);
            (judged.limited, judged.ran_out) = (false, None);
        } else if let Some(weaker) = weaker.filter(|_| is_open) {
            let (other, _) = at_level(all, *weaker, nil, &limited(&meter))?;
            if other.verdict == Conclusion::Invalid {
                let about = judged.about;
                judged = Judged { about, ..other };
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
) -> Result<(Judged, Option<transactions::Case<'a>>), transactions::Repeated> {
    let options = transactions::Options { level, nil };
    let (judged, case) = transactions::judge(all, &options, Some(&Meter::new(limits)))?;
    let (verdict, reason, witness) = concluded(&judged.verdict, |witness| {
        let others = judged.anomalies.iter().filter(|it| **it != witness.anomaly);
        let others: Vec<&str> = others.map(|anomaly| anomaly.name()).collect();
        let also = match others.is_empty() {
            true => String::new(),
            false => format!("\nOther anomalies: {}\n", others.join(", ")),
        };
        format!("{}{also}", witness.told())
    });
    let reason = reason.map(|reason| match judged.unordered_keys {
        0 => reason,
        keys => format!(
            "{reason}; no anomaly was found without the order of the writes to {}",
            counted(keys)
        ),
    });
    let about = format!(
        "{} transactions on {}, {} reads, {level}",
        judged.operations,
        counted(judged.keys),
        judged.reads
    );
    let known = match verdict {
        Conclusion::Unknown => None,
        verdict => Some((level, verdict == Conclusion::Valid)),
    };
    let counts = [judged.operations, judged.completed_ok, judged.keys];
    let ran_out = ran_out(&judged.verdict);
    let judged = Judged {
        // More time tells no more where none ran out.
        limited: ran_out.is_some(),
        ran_out,
        levels: Some(Levels::of(known.as_slice())),
        ..Judged::new((verdict, reason, witness), about, counts)
    };
    Ok((judged, case))
}

/// What is left of the limits to show more than was asked for.
fn limited(meter: &Meter<'_>) -> Limits {
    let mut limits = meter.remaining();
    limits.time = Some(limits.time.unwrap_or(TIME_TO_SHOW).min(TIME_TO_SHOW));
    limits
}

/// Judges a bank by its totals, and by the order of reads and transfers.
fn by_balances(
    history: &History,
    overdrafts: bool,
    snapshots: bool,
    limits: &Limits,
) -> Result<Judged, HistoryError> {
    let meter = Meter::new(limits);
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
            let judged = bank::decide_snapshots(history, &options, &limited(&meter))?;
            judged.verdict == Verdict::Valid
        }
        _ => false,
    };
    let wrong = judged.wrong_totals.iter();
    let wrong: Vec<String> = wrong
        .map(|(total, reads)| format!("{total} ({reads}×)"))
        .collect();
    let (verdict, reason, witness) = concluded(&judged.verdict, |witness| {
        let involved = involved(history, &witness.operations);
        match wrong.is_empty() {
            _ if has_snapshots => format!(
                "{involved}\nEvery read found a consistent snapshot, which is enough for --level {}.\n",
                Level::SnapshotIsolation
            ),
            true => involved,
            false => format!("{involved}\nWrong totals: {}\n", wrong.join(", ")),
        }
    });
    let reason = reason
        .map(|reason| format!("{reason} during the search for an order; every total is right"));
    let level = match snapshots {
        true => Level::SnapshotIsolation.name(),
        false => Level::StrictSerializable.name(),
    };
    let since = match history.header.initial {
        Value::Null => " according to the first read",
        _ => "",
    };
    let about = format!(
        "{} reads of {} accounts, {} in all{since}, {level}",
        judged.reads, judged.accounts, judged.total
    );
    let counts = [judged.operations, judged.completed_ok, judged.accounts];
    Ok(Judged {
        limited: matches!(judged.verdict, Verdict::Unknown(_)),
        ran_out: ran_out(&judged.verdict),
        ..Judged::new((verdict, reason, witness), about, counts)
    })
}

/// Judges operations by what they say of each other.
fn of_operations(
    history: &History,
    verdict: &Verdict<verdict::Witness>,
    about: String,
    counts: [usize; 3],
) -> Judged {
    let concluded = concluded(verdict, |witness| involved(history, &witness.operations));
    Judged::new(concluded, about, counts)
}

/// How much of an operation is shown.
const LINE_MAX: usize = 400;

/// These operations, by the events that began them, a line each.
fn involved(history: &History, operations: &[u64]) -> String {
    let all = history.operations().unwrap_or_default();
    let involved = all.iter().filter(|it| operations.contains(&it.invoked));
    // A read of a set may return thousands of elements, which the file has.
    let short = |line: String| match line.char_indices().nth(LINE_MAX) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    };
    involved
        .map(|it| format!("  {}\n", short(Involved::of(it).to_string())))
        .collect()
}

/// What was concluded, why that is not known, and the proof as data and as
/// text.
type Concluded = (Conclusion, Option<String>, Option<(Json, String)>);

fn concluded<W: serde::Serialize>(
    verdict: &Verdict<W>,
    shown: impl FnOnce(&W) -> String,
) -> Concluded {
    match verdict {
        Verdict::Valid => (Conclusion::Valid, None, None),
        Verdict::Unknown(limit) => (Conclusion::Unknown, Some(limit.to_string()), None),
        Verdict::Invalid(witness) => {
            let proof = (json(witness), shown(witness));
            (Conclusion::Invalid, None, Some(proof))
        }
    }
}

/// Which resource was too little, if that is known.
fn ran_out<W>(verdict: &Verdict<W>) -> Option<Resource> {
    match verdict {
        Verdict::Unknown(limit) => limit.resource,
        Verdict::Valid | Verdict::Invalid(_) => None,
    }
}

fn json(witness: &impl serde::Serialize) -> Json {
    serde_json::to_value(witness).expect("a witness is plain data")
}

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
        let oracle = Oracle::Order(Spec::MultiRegister);
        let judged = |micros: &[(&str, i64, Option<i64>)]| {
            let judged = oracle.judge(&together(micros), None, None, Limits::default());
            judged.expect("transactions").verdict
        };
        let mut micros: Vec<_> = (0..60).map(|it| ("w", it / 3, Some(it + 1))).collect();
        assert_eq!(judged(&micros), Conclusion::Valid);
        micros.push(("r", 0, Some(99)));
        assert_eq!(judged(&micros), Conclusion::Invalid);
    }
}
