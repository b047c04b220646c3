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
//!
//! For example, two accounts hold 10 each, and a transfer of 4 from the first to the second has
//! completed. A read that begins afterwards gets these verdicts:
//!
//! | read | [`check`] | [`decide_snapshots`] | [`decide`] |
//! |---|---|---|---|
//! | 6, 14 | valid | valid | valid |
//! | 10, 10 | valid | valid | `missing-transfer` |
//! | 9, 11 | valid | `no-order` | `no-order` |
//! | 6, 10 | `wrong-total` | `wrong-total` | `wrong-total` |

mod isolation;
mod order;
#[cfg(test)]
mod order_tests;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use tribunal_histories::{History, HistoryError, Operation, Outcome, Value};

use crate::heap_size;
use crate::linearizability::budget::Budget;
use crate::sort::sort_by_u64;
use crate::specification::parse::as_int;
use crate::verdict::began_at;
use crate::{Limits, Verdict};
use isolation::{Freshness, OrderSearch};
use order::Money;

/// The operation that moves money.
pub const TRANSFER: &str = "transfer";
/// The operation that reads all accounts.
pub const READ: &str = "read";

/// A description of the valid operations, for the error about a malformed one.
const EXPECTED_OPS: &str = "`transfer` with {\"from\", \"to\", \"amount\"}, between accounts that \
                            there are, or `read`, with {account: balance} where ok";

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
    /// The expected sum of all balances, or the nearest `i64`. The verdict uses the exact sum.
    pub total: i64,
    /// The number of reads that returned each wrong total, or the nearest `i64`.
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
    let search = OrderSearch {
        freshness: Freshness::Current,
        budget: &Budget::new(limits),
    };
    check_bank(history, options, Some(search))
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
    let search = OrderSearch {
        freshness: Freshness::Snapshot,
        budget: &Budget::new(limits),
    };
    check_bank(history, options, Some(search))
}

/// Checks each read by itself. If all are right and `search` is given, also checks their order.
fn check_bank(
    history: &History,
    options: &Options,
    search: Option<OrderSearch<'_>>,
) -> Result<Report, HistoryError> {
    let operations = history.operations()?;
    let bank = BankHistory::parse(history, &operations, options)?;

    let mut wrong_totals = BTreeMap::new();
    let mut first_wrong = None;
    for read in &bank.reads {
        let Some(wrong) = bank.check_read(read) else {
            continue;
        };
        if wrong.anomaly == BankAnomaly::WrongTotal {
            *wrong_totals.entry(nearest_i64(read.total())).or_default() += 1;
        }
        first_wrong.get_or_insert(wrong);
    }

    let verdict = match (first_wrong, search) {
        (Some(wrong), _) => Verdict::Invalid(bank.read_witness(wrong)),
        (None, None) => Verdict::Valid,
        (None, Some(search)) => {
            // The history counts against the memory limit of the search.
            let mut share = search.budget.share();
            share.resize(operations.iter().map(bytes_of).sum());
            bank.check_order(search)
        }
    };

    let is_ok = |operation: &&Operation| matches!(operation.outcome, Outcome::Ok(_));
    Ok(Report {
        verdict,
        operations: operations.len(),
        completed_ok: operations.iter().filter(is_ok).count(),
        reads: bank.reads.len(),
        accounts: bank.initial.len(),
        total: nearest_i64(bank.total),
        wrong_totals,
    })
}

/// Returns the memory that an operation takes, with its argument and its result.
fn bytes_of(operation: &Operation) -> usize {
    let answer = match &operation.outcome {
        Outcome::Ok(value) => heap_size::value(value),
        _ => 0,
    };
    size_of::<Operation>() + heap_size::value(&operation.argument) + answer
}

/// The initial balances from the options or the header, if either has them.
fn declared_balances(
    history: &History,
    options: &Options,
) -> Result<Option<BTreeMap<String, i64>>, HistoryError> {
    let balance = |(account, held): (&String, _)| Some((account.clone(), as_int(held)?));
    match (&options.initial, &history.header.initial) {
        (Some(initial), _) => Ok(Some(initial.clone())),
        (None, Value::Null) => Ok(None),
        (None, Value::Map(all)) if let Some(all) = all.iter().map(balance).collect() => {
            Ok(Some(all))
        }
        (None, _) => {
            let expected = "a header whose `initial` is {account: balance}";
            Err(history.malformed_header(expected.to_owned()))
        }
    }
}

/// Returns the balances of the first read that completed, and 0 for all other accounts in the
/// history.
fn infer_balances(operations: &[Operation]) -> BTreeMap<String, i64> {
    let mut accounts = BTreeMap::new();
    let mut earliest_completion = u64::MAX;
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
        let is_first = completed < earliest_completion;
        // This read completed earlier than all reads so far, so its balances replace theirs.
        if is_first {
            earliest_completion = completed;
            accounts.values_mut().for_each(|balance| *balance = 0);
        }
        // Any read adds its accounts, but only the earliest gives them their balances.
        for (account, balance) in found {
            let held = accounts.entry(account.clone()).or_insert(0);
            if is_first {
                *held = as_int(balance).unwrap_or(0);
            }
        }
    }
    accounts
}

/// The exact sum of balances.
fn total(balances: impl Iterator<Item = i64>) -> Money {
    balances.map(Money::from).sum()
}

fn nearest_i64(money: Money) -> i64 {
    money.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

/// A transfer, with its parsed argument.
struct TransferOp<'a> {
    operation: &'a Operation,
    from: String,
    to: String,
    amount: Money,
}

/// A successful read of all accounts.
#[derive(Clone, Copy)]
struct BankRead<'a> {
    operation: &'a Operation,
    balances: &'a BTreeMap<String, Value>,
}

impl BankRead<'_> {
    fn total(&self) -> Money {
        total(self.balances.values().filter_map(as_int))
    }
}

/// A read that is wrong by itself.
struct WrongRead<'a> {
    read: BankRead<'a>,
    anomaly: BankAnomaly,
    why: String,
}

impl<'a> TransferOp<'a> {
    /// Returns `None` if the argument is malformed or names an unknown account.
    fn parse(operation: &'a Operation, accounts: &BTreeMap<String, i64>) -> Option<Self> {
        let Value::Map(parts) = &operation.argument else {
            return None;
        };
        let account = |end| Some(name_of(parts.get(end)?)).filter(|it| accounts.contains_key(it));
        Some(TransferOp {
            operation,
            from: account("from")?,
            to: account("to")?,
            amount: as_int(parts.get("amount")?)?.into(),
        })
    }

    /// Returns true if the transfer may have taken effect while the read ran.
    fn may_overlap(&self, read: &Operation) -> bool {
        let transfer = self.operation;
        let has_begun = Some(transfer.invoked) < read.completed;
        let is_over =
            matches!(transfer.outcome, Outcome::Ok(_)) && transfer.completed < Some(read.invoked);
        has_begun && !is_over && transfer.outcome != Outcome::Fail
    }
}

/// Returns the name of an account in the form that the keys of a read's map have.
fn name_of(account: &Value) -> String {
    match account {
        Value::Text(name) => name.clone(),
        other => other.to_string(),
    }
}

/// The accounts, transfers and reads of a history.
struct BankHistory<'a> {
    initial: BTreeMap<String, i64>,
    /// True if the options or the header gave `initial`; false if it only has the balances of the
    /// first read.
    is_initial_declared: bool,
    total: Money,
    may_overdraw: bool,
    transfers: Vec<TransferOp<'a>>,
    /// The successful reads, sorted by completion.
    reads: Vec<BankRead<'a>>,
}

impl<'a> BankHistory<'a> {
    fn parse(
        history: &History,
        operations: &'a [Operation],
        options: &Options,
    ) -> Result<Self, HistoryError> {
        let declared = declared_balances(history, options)?;
        let is_initial_declared = declared.is_some();
        let initial = declared.unwrap_or_else(|| infer_balances(operations));

        let mut transfers = Vec::new();
        let mut reads = Vec::new();
        // A null balance is well formed. `check_read` reports it as an anomaly.
        let is_balance = |value: &Value| matches!(value, Value::Int(_) | Value::Null);
        for operation in operations {
            match (&*operation.f, &operation.outcome) {
                (TRANSFER, _) if let Some(transfer) = TransferOp::parse(operation, &initial) => {
                    transfers.push(transfer);
                }
                (READ, Outcome::Ok(Value::Map(balances))) if balances.values().all(is_balance) => {
                    reads.push(BankRead {
                        operation,
                        balances,
                    });
                }
                (READ, Outcome::Fail | Outcome::Info) => {}
                _ => return Err(history.malformed(operation.invoked, EXPECTED_OPS.to_owned())),
            }
        }
        sort_by_u64(&mut reads, |read| {
            read.operation.completed.map_or(0, |at| at + 1)
        });

        Ok(BankHistory {
            total: total(initial.values().copied()),
            initial,
            is_initial_declared,
            may_overdraw: options.negative_balances,
            transfers,
            reads,
        })
    }

    /// Returns the first anomaly of a read, if it has one.
    fn check_read(&self, read: &BankRead<'a>) -> Option<WrongRead<'a>> {
        let wrong = |anomaly, why| {
            Some(WrongRead {
                read: *read,
                anomaly,
                why,
            })
        };

        let mut names = read.balances.keys();
        if let Some(name) = names.find(|name| !self.initial.contains_key(*name)) {
            let why = format!("a read returned account {name}, which does not exist");
            return wrong(BankAnomaly::UnexpectedKey, why);
        }

        let mut balances = read.balances.iter();
        if let Some((name, _)) = balances.find(|(_, balance)| as_int(balance).is_none()) {
            let why = format!("a read returned no balance for account {name}");
            return wrong(BankAnomaly::NilBalance, why);
        }

        let (found, total) = (read.total(), self.total);
        if found != total {
            let why = format!("a read found {found} in all accounts together, not {total}");
            return wrong(BankAnomaly::WrongTotal, why);
        }

        if self.may_overdraw {
            return None;
        }
        let mut balances = read.balances.iter();
        let (name, balance) = balances.find(|(_, balance)| matches!(as_int(balance), Some(..0)))?;
        let why = format!("a read found {balance} in account {name}");
        wrong(BankAnomaly::NegativeValue, why)
    }

    /// The witness for a wrong read, with the transfers that may explain a wrong total.
    fn read_witness(&self, WrongRead { read, anomaly, why }: WrongRead<'_>) -> Witness {
        // A read that sees only one end of a transfer is wrong by its amount.
        let error = (read.total() - self.total).abs();
        let torn = self.transfers.iter().filter(|transfer| {
            anomaly == BankAnomaly::WrongTotal
                && transfer.amount.abs() == error
                && transfer.may_overlap(read.operation)
        });
        let torn = torn.map(|transfer| transfer.operation);
        Witness::new(anomaly, why, std::iter::once(read.operation).chain(torn))
    }
}

#[doc(hidden)] // former names
pub use self::BankAnomaly as Wrong;
