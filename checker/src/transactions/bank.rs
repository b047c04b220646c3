//! Jepsen's bank workload: transfers between accounts with a constant total.
//!
//! `transfer` moves money; its value is `{"from": account, "to": account, "amount": n}`. `read`
//! returns all accounts at once, as `{account: balance, …}`. The header's `initial` has the initial
//! balances, in the same form.
//!
//! Every completed read must have the initial total, no unknown account and, unless that is
//! allowed, no negative balance. An account that a read omits is empty (Jepsen's clients may delete
//! those). [`check`] checks only this, in linear time.
//!
//! [`decide`] also checks strict serializability: transfers and reads must have an order that
//! agrees with real time, so no transfer is missing from a later read. [`decide_snapshots`]
//! requires such an order only of the transfers. Each read must then return the balances of some
//! moment before it ended.
//!
//! Without initial balances, the first completed read defines them, as in elle-cli: it returned the
//! initial balances with the transfers so far. Any transfer that overlaps it may be among those.

mod order;
#[cfg(test)]
mod order_tests;

use std::collections::BTreeMap;
use std::fmt;

use rustc_hash::{FxHashMap, FxHashSet};
use serde::Serialize;
use tribunal_histories::{History, HistoryError, Operation, Outcome, Value};

use crate::heap_size;
use crate::linearizability::budget::Budget;
use crate::linearizability::limiter::MayRun;
use crate::sort::sort_by_u64;
use crate::specification::parse::as_int;
use crate::verdict::{Limit, began_at};
use crate::{Limits, Verdict};
use order::{BankKind, BankResult, StuckAt, TimedOp};

/// The operation that moves money.
pub const TRANSFER: &str = "transfer";
/// The operation that reads all accounts.
pub const READ: &str = "read";

/// The options of a bank check.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// True if an account may be overdrawn.
    pub negative_balances: bool,
    /// The initial balances; `None` to take them from the header or the first read.
    pub initial: Option<BTreeMap<String, i64>>,
}

/// The result of a bank check.
#[derive(Clone, Debug)]
pub struct Report {
    /// The verdict: valid or invalid, unless a search reached a limit.
    pub verdict: Verdict<Witness>,
    /// The number of client operations.
    pub operations: usize,
    /// The number of operations that certainly took effect.
    pub completed_ok: usize,
    /// The number of completed reads.
    pub reads: usize,
    /// The number of accounts.
    pub accounts: usize,
    /// The expected sum of all balances.
    pub total: i64,
    /// The number of reads that returned each wrong total.
    pub wrong_totals: BTreeMap<i64, usize>,
}

/// An anomaly in a read of all accounts. The first four have their names from Jepsen's bank.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum BankAnomaly {
    /// The read has an account that does not exist.
    UnexpectedKey,
    /// The read has an account without a numeric balance.
    NilBalance,
    /// The balances do not add up to the total.
    WrongTotal,
    /// An account is overdrawn.
    NegativeValue,
    /// The read misses a transfer that had completed when it began.
    MissingTransfer,
    /// No order of the transfers explains the read.
    NoOrder,
}

impl BankAnomaly {
    /// The name of the anomaly in reports, such as `wrong-total`.
    pub const fn name(self) -> &'static str {
        match self {
            BankAnomaly::UnexpectedKey => "unexpected-key",
            BankAnomaly::NilBalance => "nil-balance",
            BankAnomaly::WrongTotal => "wrong-total",
            BankAnomaly::NegativeValue => "negative-value",
            BankAnomaly::MissingTransfer => "missing-transfer",
            BankAnomaly::NoOrder => "no-order",
        }
    }

    /// Returns true if the balances are plausible by themselves, and only the order of reads and
    /// transfers is wrong.
    pub const fn is_of_order(self) -> bool {
        matches!(self, BankAnomaly::MissingTransfer | BankAnomaly::NoOrder)
    }
}

/// The evidence of a bank anomaly: a read that cannot be right.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Witness {
    /// The anomaly.
    pub anomaly: BankAnomaly,
    /// The anomaly in one sentence.
    pub why: String,
    /// The indices of the invocations of the read and of the transfers involved. These are the
    /// missing transfer, or those that the read may have seen in part: they overlap it, did not
    /// fail, and each has an amount that would make up the difference.
    pub operations: Vec<u64>,
}

impl Witness {
    fn new<'a>(
        anomaly: BankAnomaly,
        why: String,
        ops: impl Iterator<Item = &'a Operation>,
    ) -> Self {
        Witness {
            anomaly,
            why,
            operations: ops.map(|operation| operation.invoked).collect(),
        }
    }
}

impl fmt::Display for Witness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, began) = (self.anomaly.name(), began_at(&self.operations));
        write!(f, "{name}: {} {began}", self.why)
    }
}

/// Checks each read by itself: its accounts, its balances and its total. The witness is the wrong
/// read that completed first.
///
/// # Errors
///
/// If an operation or its value is not as the module describes.
pub fn check(history: &History, options: &Options) -> Result<Report, HistoryError> {
    check_bank(history, options, None)
}

/// Checks each read, and then strict serializability: searches within limits for an order of reads
/// and transfers that agrees with real time.
///
/// # Errors
///
/// The same as for [`check`].
pub fn decide(
    history: &History,
    options: &Options,
    limits: &Limits,
) -> Result<Report, HistoryError> {
    check_bank(history, options, Some((&Budget::new(limits), false)))
}

/// Checks each read, and then searches within limits for an order of the transfers that agrees with
/// real time, and in which each read returns a snapshot, possibly an old one.
///
/// # Errors
///
/// The same as for [`check`].
pub fn decide_snapshots(
    history: &History,
    options: &Options,
    limits: &Limits,
) -> Result<Report, HistoryError> {
    check_bank(history, options, Some((&Budget::new(limits), true)))
}

fn check_bank(
    history: &History,
    options: &Options,
    order: Option<(&Budget<'_>, bool)>,
) -> Result<Report, HistoryError> {
    let operations = history.operations()?;
    let balance = |(account, held): (&String, _)| Some((account.clone(), as_int(held)?));
    let initial = match (&options.initial, &history.header.initial) {
        (Some(initial), _) => Some(initial.clone()),
        (None, Value::Null) => None,
        (None, Value::Map(all)) if let Some(all) = all.iter().map(balance).collect() => Some(all),
        (None, _) => {
            let expected = "a header whose `initial` is {account: balance}";
            return Err(history.malformed_header(expected.to_owned()));
        }
    };
    let is_known = initial.is_some();
    let initial = initial.unwrap_or_else(|| infer_balances(&operations));
    let (mut transfers, mut reads) = (Vec::new(), Vec::new());
    let is_balance = |it: &Value| matches!(it, Value::Int(_) | Value::Null);
    for operation in &operations {
        let expected = "`transfer` with {\"from\", \"to\", \"amount\"}, between accounts that there \
                        are, or `read`, with {account: balance} where ok";
        let malformed = || history.malformed(operation.invoked, expected.to_owned());
        match (&*operation.f, &operation.outcome) {
            (TRANSFER, _) => {
                transfers.push(TransferOp::parse(operation, &initial).ok_or_else(malformed)?)
            }
            (READ, Outcome::Ok(Value::Map(balances))) if balances.values().all(is_balance) => reads
                .push(BankRead {
                    operation,
                    balances,
                }),
            (READ, Outcome::Fail | Outcome::Info) => {}
            _ => return Err(malformed()),
        }
    }
    let mut bank = BankChecker {
        total: total(initial.values().copied()),
        initial,
        negative_balances: options.negative_balances,
        wrong_totals: BTreeMap::new(),
    };
    sort_by_u64(&mut reads, |read| {
        read.operation.completed.map_or(0, |at| at + 1)
    });
    let mut first = None;
    for read in &reads {
        first = first.or(bank.check_read(read).map(|found| (found, read)));
    }
    let verdict = match (first, order) {
        (Some((found, read)), _) => Verdict::Invalid(bank.read_witness(found, read, &transfers)),
        (None, None) => Verdict::Valid,
        (None, Some((budget, may_be_old))) => {
            let mut share = budget.share();
            share.resize(operations.iter().map(bytes_of).sum());
            bank.check_order(&transfers, &reads, is_known, may_be_old, budget)
        }
    };
    let is_ok = |operation: &&Operation| matches!(operation.outcome, Outcome::Ok(_));
    Ok(Report {
        verdict,
        operations: operations.len(),
        completed_ok: operations.iter().filter(is_ok).count(),
        reads: reads.len(),
        accounts: bank.initial.len(),
        total: bank.total,
        wrong_totals: bank.wrong_totals,
    })
}

fn bytes_of(operation: &Operation) -> usize {
    let answer = match &operation.outcome {
        Outcome::Ok(value) => heap_size::value(value),
        _ => 0,
    };
    size_of::<Operation>() + heap_size::value(&operation.argument) + answer
}

/// What the first read that completed found, and nothing in all other accounts that
/// are named anywhere.
fn infer_balances(operations: &[Operation]) -> BTreeMap<String, i64> {
    let mut accounts = BTreeMap::new();
    let mut first = u64::MAX;
    for operation in operations {
        if let Value::Map(parts) = &operation.argument {
            for account in ["from", "to"].iter().filter_map(|end| parts.get(*end)) {
                accounts.entry(name_of(account)).or_insert(0);
            }
        }
        let (READ, Outcome::Ok(Value::Map(found))) = (&*operation.f, &operation.outcome) else {
            continue;
        };
        let completed = operation.completed.unwrap_or(u64::MAX);
        let is_first = completed < first;
        if is_first {
            first = completed;
            accounts.values_mut().for_each(|balance| *balance = 0);
        }
        for (account, balance) in found {
            let held = accounts.entry(account.clone()).or_insert(0);
            if is_first {
                *held = as_int(balance).unwrap_or(0);
            }
        }
    }
    accounts
}

/// What balances make together; those that no number holds are as wrong as the
/// greatest one.
fn total(balances: impl Iterator<Item = i64>) -> i64 {
    balances.fold(0, i64::saturating_add)
}

struct TransferOp<'a> {
    operation: &'a Operation,
    from: String,
    to: String,
    amount: i64,
}

#[derive(Clone, Copy)]
struct BankRead<'a> {
    operation: &'a Operation,
    balances: &'a BTreeMap<String, Value>,
}

impl<'a> TransferOp<'a> {
    fn parse(operation: &'a Operation, accounts: &BTreeMap<String, i64>) -> Option<Self> {
        let Value::Map(parts) = &operation.argument else {
            return None;
        };
        let account = |end| Some(name_of(parts.get(end)?)).filter(|it| accounts.contains_key(it));
        Some(TransferOp {
            operation,
            from: account("from")?,
            to: account("to")?,
            amount: as_int(parts.get("amount")?)?,
        })
    }
}

/// An account as it stands in a map.
fn name_of(account: &Value) -> String {
    match account {
        Value::Text(name) => name.clone(),
        other => other.to_string(),
    }
}

struct BankChecker {
    initial: BTreeMap<String, i64>,
    total: i64,
    negative_balances: bool,
    wrong_totals: BTreeMap<i64, usize>,
}

impl BankChecker {
    /// What is wrong with a read, if something is.
    fn check_read(&mut self, read: &BankRead<'_>) -> Option<(BankAnomaly, String)> {
        let mut names = read.balances.keys();
        if let Some(name) = names.find(|it| !self.initial.contains_key(*it)) {
            let why = format!("a read returned account {name}, which does not exist");
            return Some((BankAnomaly::UnexpectedKey, why));
        }
        let mut balances = read.balances.iter();
        if let Some((name, _)) = balances.find(|(_, it)| as_int(it).is_none()) {
            let why = format!("a read returned no balance for account {name}");
            return Some((BankAnomaly::NilBalance, why));
        }
        let found = total(read.balances.values().filter_map(as_int));
        let total = self.total;
        if found != total {
            *self.wrong_totals.entry(found).or_default() += 1;
            let why = format!("a read found {found} in all accounts together, not {total}");
            return Some((BankAnomaly::WrongTotal, why));
        }
        let mut balances = read.balances.iter().filter(|_| !self.negative_balances);
        let (name, balance) = balances.find(|(_, it)| as_int(it).is_some_and(|it| it < 0))?;
        let why = format!("a read found {balance} in account {name}");
        Some((BankAnomaly::NegativeValue, why))
    }

    /// The witness for a wrong read, with the transfers that may explain a wrong total.
    fn read_witness(
        &self,
        (anomaly, why): (BankAnomaly, String),
        read: &BankRead<'_>,
        transfers: &[TransferOp<'_>],
    ) -> Witness {
        let found = total(read.balances.values().filter_map(as_int));
        // Whether a read that saw one end of a transfer and not the other would be wrong by as much.
        let may_explain = |transfer: &&TransferOp<'_>| {
            let (operation, amount) = (transfer.operation, transfer.amount);
            let began = Some(operation.invoked) < read.operation.completed;
            let is_over = matches!(operation.outcome, Outcome::Ok(_))
                && operation.completed < Some(read.operation.invoked);
            let is_as_much =
                anomaly == BankAnomaly::WrongTotal && amount.abs() == (found - self.total).abs();
            is_as_much && began && !is_over && operation.outcome != Outcome::Fail
        };
        let torn = transfers.iter().filter(may_explain).map(|it| it.operation);
        Witness::new(anomaly, why, std::iter::once(read.operation).chain(torn))
    }
}

/// So many ways to begin are tried where nothing says what the accounts hold at first.
const STARTS_MAX: usize = 1 << 12;

/// How many events old a read may be, tried one after the other.
const AGES: [u64; 3] = [64, 1024, u64::MAX];

impl BankChecker {
    /// Whether reads and transfers have an order; only that is asked here.
    fn check_order(
        &self,
        transfers: &[TransferOp<'_>],
        reads: &[BankRead<'_>],
        is_known: bool,
        may_be_old: bool,
        budget: &Budget<'_>,
    ) -> Verdict<Witness> {
        let names = self.initial.keys().map(String::as_str);
        let accounts: FxHashMap<&str, u32> = names.zip(0..).collect();
        let mut named: Vec<(&Operation, BankKind)> = Vec::new();
        for transfer in transfers {
            let changes_nothing = transfer.amount == 0 || transfer.from == transfer.to;
            if transfer.operation.outcome == Outcome::Fail || changes_nothing {
                continue;
            }
            let (from, to) = (accounts[&*transfer.from], accounts[&*transfer.to]);
            let (from, to) = match transfer.amount > 0 {
                true => (from, to),
                false => (to, from),
            };
            let amount = transfer.amount.saturating_abs();
            let kind = BankKind::Transfer(order::Transfer { from, to, amount });
            named.push((transfer.operation, kind));
        }
        let found = |read: &BankRead<'_>| {
            let balance = |name: &String| read.balances.get(name).and_then(as_int).unwrap_or(0);
            self.initial.keys().map(balance).collect::<Vec<i64>>()
        };
        for read in reads {
            named.push((read.operation, BankKind::Read(found(read))));
        }
        sort_by_u64(&mut named, |(operation, _)| operation.invoked);
        let timed = named.into_iter().map(|(operation, kind)| {
            let is_ok = matches!(operation.outcome, Outcome::Ok(_));
            let timed = TimedOp {
                invoked: operation.invoked,
                completed: operation.completed.filter(|_| is_ok),
                kind,
            };
            (operation, timed)
        });
        let (named, all): (Vec<&Operation>, Vec<TimedOp>) = timed.unzip();
        let starts = match reads.first() {
            _ if is_known => vec![self.initial.values().copied().collect()],
            Some(first) => self.initial_guesses(first.operation, found(first), &all, may_be_old),
            None => return Verdict::Valid,
        };
        let mut share = budget.share();
        let mut may_run = |bytes| share.resize(bytes);
        let mut first_stuck = None;
        for start in &starts {
            let found = match may_be_old {
                true => self.snapshot_order(start, &all, &mut may_run),
                false => order::find(start, &all, self.negative_balances, &mut may_run),
            };
            match found {
                BankResult::Order => return Verdict::Valid,
                BankResult::None(stuck) => first_stuck = first_stuck.or(Some(stuck)),
                BankResult::Ended => return Verdict::Unknown(Limit::from_budget(budget, "")),
            }
        }
        match (first_stuck, reads.first()) {
            _ if starts.len() >= STARTS_MAX => {
                Verdict::unknown("too many transfers overlap the first read")
            }
            (Some(stuck), _) => Verdict::Invalid(order_witness(&named, &stuck)),
            (None, first) => {
                let why = "whatever the accounts held at first, the transfers before the first read \
                           overdrew one";
                let shown = first.map(|read| read.operation).into_iter();
                let witness = Witness::new(BankAnomaly::NegativeValue, why.to_owned(), shown);
                Verdict::Invalid(witness)
            }
        }
    }

    /// What the accounts can have held at first if this was `found` by the first read that
    /// completed, the likeliest first.
    fn initial_guesses(
        &self,
        first: &Operation,
        found: Vec<i64>,
        all: &[TimedOp],
        may_be_old: bool,
    ) -> Vec<Vec<i64>> {
        let mut start = found;
        let mut others = Vec::new();
        for operation in all {
            let BankKind::Transfer(transfer) = operation.kind else {
                continue;
            };
            let is_over = operation.completed.is_some_and(|at| at < first.invoked);
            if is_over {
                transfer.apply(&mut start, -1);
            }
            if is_over && may_be_old {
                others.push((transfer, 1));
            } else if !is_over && Some(operation.invoked) < first.completed {
                others.push((transfer, -1));
            }
        }
        let mut starts = vec![start];
        let mut seen: FxHashSet<Vec<i64>> = starts.iter().cloned().collect();
        for (transfer, times) in others {
            for place in 0..starts.len() {
                let mut start = starts[place].clone();
                transfer.apply(&mut start, times);
                if starts.len() < STARTS_MAX && seen.insert(start.clone()) {
                    starts.push(start);
                }
            }
        }
        if !self.negative_balances && starts.len() < STARTS_MAX {
            starts.retain(|start| start.iter().all(|balance| *balance >= 0));
        }
        starts
    }

    /// Looks for an order of transfers in which each read finds what was there at some moment
    /// before it ended. Most found that while they ran, or not long before.
    fn snapshot_order(
        &self,
        start: &[i64],
        all: &[TimedOp],
        may_run: &mut MayRun<'_>,
    ) -> BankResult {
        let may_overdraw = self.negative_balances;
        let mut found = order::find(start, all, may_overdraw, may_run);
        for age in AGES {
            let BankResult::None(StuckAt { read, .. }) = found else {
                break;
            };
            // It may have found what never was there, whatever others found.
            if matches!(all[read].kind, BankKind::Read(_)) {
                let alone = |place| (place == read).then_some(u64::MAX);
                let alone = with_old_reads(start, all, &alone, true, may_run);
                if matches!(alone, BankResult::None(_)) {
                    return alone;
                }
            }
            found = with_old_reads(start, all, &|_| Some(age), may_overdraw, may_run);
        }
        found
    }
}

/// Looks for an order where a read may have found what was there so many events before it
/// began; reads that have no such `age` are left out.
fn with_old_reads(
    start: &[i64],
    all: &[TimedOp],
    age: &dyn Fn(usize) -> Option<u64>,
    may_overdraw: bool,
    may_run: &mut MayRun<'_>,
) -> BankResult {
    let older = |(place, operation): (usize, &TimedOp)| {
        let age = match operation.kind {
            BankKind::Read(_) => age(place)?,
            BankKind::Transfer(_) => 0,
        };
        let mut operation = operation.clone();
        operation.invoked = operation.invoked.saturating_sub(age);
        Some((place, operation))
    };
    let mut older: Vec<(usize, TimedOp)> = all.iter().enumerate().filter_map(older).collect();
    sort_by_u64(&mut older, |(_, operation)| operation.invoked);
    let (places, older): (Vec<usize>, Vec<TimedOp>) = older.into_iter().unzip();
    match order::find(start, &older, may_overdraw, may_run) {
        BankResult::None(stuck) => BankResult::None(StuckAt {
            read: places[stuck.read],
            missing: None,
        }),
        found => found,
    }
}

/// What is wrong with a read that no order accounts for, perhaps since it lacks a
/// transfer; or with a transfer.
fn order_witness(operations: &[&Operation], stuck: &StuckAt) -> Witness {
    let last = operations[stuck.read];
    let missing = stuck.missing.map(|place| operations[place]);
    let transfer = &missing.unwrap_or(last).argument;
    let (anomaly, why) = match missing {
        Some(_) => (
            BankAnomaly::MissingTransfer,
            format!("a read missed the transfer {transfer}, which had completed before it began"),
        ),
        None if last.f == TRANSFER => (
            BankAnomaly::NegativeValue,
            format!(
                "the transfer {transfer} succeeded, but no order leaves enough money in the account"
            ),
        ),
        None => (
            BankAnomaly::NoOrder,
            "no order of the transfers explains the balances that a read found".to_owned(),
        ),
    };
    Witness::new(anomaly, why, std::iter::once(last).chain(missing))
}

#[doc(hidden)] // former names
pub use self::BankAnomaly as Wrong;

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use tribunal_histories::{Event, Header, Kind, Process};

    use super::*;

    fn map(entries: &[(&str, i64)]) -> Value {
        let entry = |(name, value): &(&str, i64)| ((*name).to_owned(), Value::Int(*value));
        Value::Map(entries.iter().map(entry).collect())
    }

    fn event(process: u64, kind: Kind, f: &str, value: Value) -> Event {
        Event::new(Process::Client(process), kind, f, value)
    }

    /// Two accounts of 10 each, a transfer of 3 from the first to the second
    /// that ends as it may, and a read beside it.
    fn bank(kind: Kind, seen: Value) -> History {
        let transfer = map(&[("from", 0), ("to", 1), ("amount", 3)]);
        let mut header = Header::new("bank");
        header.initial = map(&[("0", 10), ("1", 10)]);
        let mut events = vec![
            event(0, Kind::Invoke, TRANSFER, transfer.clone()),
            event(1, Kind::Invoke, READ, Value::Null),
            event(1, Kind::Ok, READ, seen),
            event(0, kind, TRANSFER, transfer),
        ];
        for (index, event) in (0..).zip(&mut events) {
            event.index = index;
        }
        History::new(header, events)
    }

    fn said(seen: &[(&str, i64)], expected: &Expect) {
        let report = check(&bank(Kind::Ok, map(seen)), &Options::default()).expect("a bank");
        let parsed = match report.verdict {
            Verdict::Invalid(witness) => witness.to_string(),
            other => format!("{other:?}"),
        };
        expected.assert_eq(&parsed);
    }

    #[test]
    fn reads_before_and_after_a_transfer_are_right() {
        said(&[("0", 10), ("1", 10)], &expect!["Valid"]);
        said(&[("0", 7), ("1", 13)], &expect!["Valid"]);
    }

    #[test]
    fn each_anomaly_is_named() {
        said(
            &[("0", 7), ("1", 10)],
            &expect![
                "wrong-total: a read found 17 in all accounts together, not 20 (operations that began at index 1, 0)"
            ],
        );
        said(
            &[("0", 10), ("1", 11)],
            &expect![
                "wrong-total: a read found 21 in all accounts together, not 20 (operations that began at index 1)"
            ],
        );
        said(
            &[("0", 23), ("1", -3)],
            &expect![
                "negative-value: a read found -3 in account 1 (operations that began at index 1)"
            ],
        );
        said(
            &[("0", 19)],
            &expect![
                "wrong-total: a read found 19 in all accounts together, not 20 (operations that began at index 1)"
            ],
        );
        said(
            &[("0", 10), ("1", 10), ("2", 0)],
            &expect![
                "unexpected-key: a read returned account 2, which does not exist (operations that began at index 1)"
            ],
        );
    }

    #[test]
    fn a_transfer_that_failed_explains_nothing() {
        let torn = map(&[("0", 7), ("1", 10)]);
        let operations = |kind| match check(&bank(kind, torn.clone()), &Options::default()) {
            Ok(Report {
                verdict: Verdict::Invalid(witness),
                wrong_totals,
                ..
            }) => {
                assert_eq!(wrong_totals, BTreeMap::from([(17, 1)]));
                witness.operations
            }
            other => panic!("{other:?}"),
        };
        assert_eq!(operations(Kind::Info), [1, 0]);
        assert_eq!(operations(Kind::Fail), [1]);
    }

    #[test]
    fn what_accounts_hold_and_may_hold_can_be_said() {
        let overdrawn = bank(Kind::Ok, map(&[("0", 23), ("1", -3)]));
        let verdict = |options| check(&overdrawn, &options).expect("a bank").verdict;
        let allowed = Options {
            negative_balances: true,
            ..Options::default()
        };
        assert_eq!(verdict(allowed.clone()), Verdict::Valid);
        let richer = Options {
            initial: Some(BTreeMap::from([("0".to_owned(), 11), ("1".to_owned(), 10)])),
            ..allowed
        };
        assert_ne!(verdict(richer), Verdict::Valid);
    }

    /// The verdict on operations as `client f argument answer`, each after the last, or with `&`
    /// before it beside the next one.
    fn judged(initial: &str, text: &str, is_snapshot: bool) -> String {
        let mut header = Header::new("bank");
        header.initial = serde_json::from_str(initial).expect("balances");
        let (mut events, mut open) = (Vec::new(), Vec::new());
        for (process, line) in (0..).zip(text.split("; ")) {
            let words: Vec<&str> = line.split(' ').collect();
            let numbers = words[1].split(',').map(|it| it.parse().expect("a number"));
            let numbers: Vec<i64> = numbers.collect();
            let (f, asked, told) = match words[0].trim_start_matches('&') {
                "move" => {
                    let parts = [
                        ("from", numbers[0]),
                        ("to", numbers[1]),
                        ("amount", numbers[2]),
                    ];
                    (TRANSFER, map(&parts), map(&parts))
                }
                _ => (
                    READ,
                    Value::Null,
                    map(&[("0", numbers[0]), ("1", numbers[1])]),
                ),
            };
            events.push(event(process, Kind::Invoke, f, asked));
            open.push(event(process, Kind::Ok, f, told));
            if !line.starts_with('&') {
                events.append(&mut open);
            }
        }
        for (index, event) in (0..).zip(&mut events) {
            event.index = index;
        }
        let history = History::new(header, events);
        let judge = if is_snapshot {
            decide_snapshots
        } else {
            decide
        };
        let report = judge(&history, &Options::default(), &Limits::default());
        match report.expect("a bank").verdict {
            Verdict::Valid => "valid".to_owned(),
            Verdict::Unknown(limit) => limit.to_string(),
            Verdict::Invalid(witness) => witness.anomaly.name().to_owned(),
        }
    }

    #[test]
    fn no_transfer_takes_money_that_is_not_there() {
        for (text, expected) in [
            ("move 0,1,3; move 1,0,3", "negative-value"),
            ("&move 0,1,3; move 1,0,3", "valid"),
            ("move 1,0,4; move 0,1,4", "negative-value"),
            ("move 1,0,3; move 0,1,3; read 0,3", "valid"),
            // Money can only come back after it has gone.
            ("&move 0,1,3; move 1,0,3; read 0,3", "valid"),
            ("&move 0,1,4; move 1,0,4; read 0,3", "negative-value"),
        ] {
            let parsed = judged(r#"{"0":0,"1":3}"#, text, false);
            assert_eq!(parsed, expected, "{text}");
        }
    }

    #[test]
    fn reads_agree_on_what_there_was_at_first() {
        for (text, expected) in [
            ("&read 1,2; read 0,3", "no-order"),
            ("&read 1,2; &move 0,1,1; read 0,3", "valid"),
            ("move 0,1,1; &read 1,2; read 1,2", "valid"),
            ("move 0,1,1; &read 1,2; read 2,1", "missing-transfer"),
            ("move 0,1,4; read 0,3", "negative-value"),
            ("move 0,1,4", "valid"),
        ] {
            assert_eq!(judged("null", text, false), expected, "{text}");
        }
    }

    #[test]
    fn a_snapshot_may_be_old_but_was_there() {
        for (text, expected) in [
            ("read 5,0", "no-order"),
            ("move 0,1,1; move 0,1,1; read 3,2", "valid"),
            ("move 0,1,1; move 0,1,1; read 2,3", "valid"),
            ("&move 0,1,1; move 1,0,2; &read 2,3; read 5,0", "no-order"),
            ("read 2,3; move 0,1,1", "no-order"),
        ] {
            let parsed = judged(r#"{"0":3,"1":2}"#, text, true);
            assert_eq!(parsed, expected, "{text}");
        }
    }

    #[test]
    fn what_cannot_be_judged_is_refused() {
        let refused = |history: History, expected: Expect| {
            let error = check(&history, &Options::default()).expect_err("refused");
            expected.assert_eq(&error.to_string());
        };
        let mut poor = bank(Kind::Ok, map(&[]));
        poor.header.initial = 5.into();
        refused(
            poor,
            expect!["history:1:1: expected a header whose `initial` is {account: balance}"],
        );
        refused(
            bank(Kind::Ok, 5.into()),
            expect![[
                r#"history:3:1: expected `transfer` with {"from", "to", "amount"}, between accounts that there are, or `read`, with {account: balance} where ok"#
            ]],
        );
    }
    /// Transfers and reads, each after the one before, of two accounts that hold 10 at
    /// first.
    fn in_turn(operations: &[Value]) -> History {
        let mut header = Header::new("bank");
        header.initial = map(&[("0", 10), ("1", 10)]);
        let mut events = Vec::new();
        for operation in operations {
            let (f, asked) = match operation {
                Value::Map(parts) if parts.contains_key("amount") => (TRANSFER, operation.clone()),
                _ => (READ, Value::Null),
            };
            events.push(event(0, Kind::Invoke, f, asked));
            events.push(event(0, Kind::Ok, f, operation.clone()));
        }
        for (index, event) in (0..).zip(&mut events) {
            event.index = index;
        }
        History::new(header, events)
    }

    fn decided(history: &History, expected: &Expect) {
        let report = decide(history, &Options::default(), &Limits::default()).expect("a bank");
        let parsed = match report.verdict {
            Verdict::Invalid(witness) => witness.to_string(),
            other => format!("{other:?}"),
        };
        expected.assert_eq(&parsed);
    }

    #[test]
    fn a_transfer_that_completed_is_in_every_later_read() {
        let transfer = map(&[("from", 0), ("to", 1), ("amount", 4)]);
        let mut history = in_turn(&[transfer.clone(), map(&[("0", 6), ("1", 14)])]);
        decided(&history, &expect!["Valid"]);
        history = in_turn(&[transfer, map(&[("0", 10), ("1", 10)])]);
        decided(
            &history,
            &expect![[
                r#"missing-transfer: a read missed the transfer {"amount":4,"from":0,"to":1}, which had completed before it began (operations that began at index 2, 0)"#
            ]],
        );
        let report = check(&history, &Options::default()).expect("a bank");
        assert_eq!(report.verdict, Verdict::Valid, "its snapshots are whole");
    }

    #[test]
    fn the_first_read_tells_what_nothing_else_does() {
        let transfer = map(&[("from", 0), ("to", 1), ("amount", 10)]);
        let (first, later) = (map(&[("0", 10), ("1", 3)]), map(&[("1", 13)]));
        let mut history = in_turn(&[first.clone(), transfer.clone(), later]);
        history.header.initial = Value::Null;
        decided(&history, &expect!["Valid"]);
        history = in_turn(&[first.clone(), transfer, first.clone()]);
        history.header.initial = Value::Null;
        decided(
            &history,
            &expect![[
                r#"missing-transfer: a read missed the transfer {"amount":10,"from":0,"to":1}, which had completed before it began (operations that began at index 4, 2)"#
            ]],
        );
        history = in_turn(&[first, map(&[("0", 10), ("1", 4)])]);
        history.header.initial = Value::Null;
        decided(
            &history,
            &expect![
                "wrong-total: a read found 14 in all accounts together, not 13 (operations that began at index 2)"
            ],
        );
    }
}
