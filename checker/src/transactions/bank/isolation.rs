//! Decides whether the reads and transfers of a bank are strictly serializable, or whether the
//! reads at least return snapshots.
//!
//! `order` searches from known initial balances, for reads that return current balances. This
//! module reduces the other cases to that one:
//!
//! - If the initial balances are not declared, it tries all that can lead to the first read. For
//!   example, if that read returns 6 and 14 and overlaps a transfer of 4 from the first account to
//!   the second, the accounts began with 6 and 14, or with 10 and 10.
//! - A read that may return an old snapshot is treated as if it had begun earlier.

use rustc_hash::{FxHashMap, FxHashSet};
use tribunal_histories::{Operation, Outcome};

use super::order::{self, BankKind, BankResult, Money, StuckAt, TimedOp, Transfer};
use super::{BankAnomaly, BankHistory, BankRead, TRANSFER, TransferOp, Witness};
use crate::Verdict;
use crate::linearizability::budget::Budget;
use crate::linearizability::limiter::MayRun;
use crate::sort::sort_by_u64;
use crate::specification::parse::as_int;
use crate::verdict::Limit;

/// The maximum number of guesses of the initial balances. Each costs a search, and twelve different
/// transfers that overlap the first read can give this many.
const GUESSES_MAX: usize = 1 << 12;

/// The ages of snapshots that are tried in turn, in events. Most snapshots are recent, and older
/// ones make the search wider. The last age allows any snapshot.
const AGES: [u64; 3] = [64, 1024, u64::MAX];

/// The balances that a read may return.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Freshness {
    /// The balances at some moment while the read ran.
    Current,
    /// The balances at any moment before the read ended.
    Snapshot,
}

/// A request to search for an order.
#[derive(Clone, Copy)]
pub(super) struct OrderSearch<'a> {
    pub(super) freshness: Freshness,
    pub(super) budget: &'a Budget<'a>,
}

/// The operations that need a place in the order, sorted by invocation.
struct Timeline<'a> {
    ops: Vec<TimedOp>,
    /// The history's operation for each entry of `ops`.
    originals: Vec<&'a Operation>,
}

impl TransferOp<'_> {
    /// Returns the transfer with a positive amount; `None` if it certainly changes no balance.
    fn effect(&self, accounts: &FxHashMap<&str, u32>) -> Option<Transfer> {
        if self.operation.outcome == Outcome::Fail || self.amount == 0 || self.from == self.to {
            return None;
        }
        let (from, to) = (accounts[&*self.from], accounts[&*self.to]);
        // A negative amount moves money in the other direction.
        let (from, to) = if self.amount > 0 {
            (from, to)
        } else {
            (to, from)
        };
        let amount = self.amount.abs();
        Some(Transfer { from, to, amount })
    }
}

impl<'a> BankHistory<'a> {
    /// Searches for an order of reads and transfers. The caller must first have checked each read
    /// without the others, such as its total.
    pub(super) fn check_order(&self, search: OrderSearch<'_>) -> Verdict<Witness> {
        let OrderSearch { freshness, budget } = search;
        let Timeline { ops, originals } = self.timeline();
        let guesses = if self.is_initial_declared {
            vec![self.initial.values().copied().map(Money::from).collect()]
        } else if let Some(first_read) = self.reads.first() {
            self.initial_guesses(first_read, &ops, freshness)
        } else {
            // Without declared balances or a read, any initial balances are possible.
            return Verdict::Valid;
        };

        // A search reports its memory to `may_run`, which says whether it is still within the
        // limits.
        let mut share = budget.share();
        let mut may_run = |bytes| share.resize(bytes);
        let mut first_stuck = None;
        // The history is valid if any guess of the initial balances has an order.
        for initial in &guesses {
            let found = match freshness {
                Freshness::Current => order::find(initial, &ops, self.may_overdraw, &mut may_run),
                Freshness::Snapshot => self.snapshot_order(initial, &ops, &mut may_run),
            };
            match found {
                BankResult::Order => return Verdict::Valid,
                BankResult::None(stuck) => first_stuck = first_stuck.or(Some(stuck)),
                BankResult::Ended => return Verdict::Unknown(Limit::reached(budget)),
            }
        }

        // The right guess may be among those that were left out.
        if guesses.len() >= GUESSES_MAX {
            return Verdict::unknown("too many transfers overlap the first read");
        }
        Verdict::Invalid(match first_stuck {
            Some(stuck) => order_witness(&originals, &stuck),
            None => self.no_guess_witness(),
        })
    }

    /// Collects the reads, and the transfers that may have changed a balance.
    fn timeline(&self) -> Timeline<'a> {
        let names = self.initial.keys().map(String::as_str);
        let accounts: FxHashMap<&str, u32> = names.zip(0..).collect();
        let mut kinds: Vec<(&Operation, BankKind)> = Vec::new();
        for transfer in &self.transfers {
            if let Some(effect) = transfer.effect(&accounts) {
                kinds.push((transfer.operation, BankKind::Transfer(effect)));
            }
        }
        for read in &self.reads {
            kinds.push((read.operation, BankKind::Read(self.balances_of(read))));
        }
        sort_by_u64(&mut kinds, |(operation, _)| operation.invoked);

        let timed = kinds.into_iter().map(|(operation, kind)| {
            let completed = match operation.outcome {
                Outcome::Ok(_) => operation.completed,
                Outcome::Fail | Outcome::Info => None,
            };
            let invoked = operation.invoked;
            (
                operation,
                TimedOp {
                    invoked,
                    completed,
                    kind,
                },
            )
        });
        let (originals, ops) = timed.unzip();
        Timeline { ops, originals }
    }

    /// The balances that a read returned, by account. An account that it omits is empty.
    fn balances_of(&self, read: &BankRead<'_>) -> Vec<Money> {
        let balance = |name| read.balances.get(name).and_then(as_int).unwrap_or(0);
        self.initial.keys().map(balance).map(Money::from).collect()
    }

    /// The witness for a history in which every guess of the initial balances has a negative one.
    fn no_guess_witness(&self) -> Witness {
        let why = "whatever the accounts held at first, the transfers before the first read \
                   overdrew one";
        let first = self.reads.first().map(|read| read.operation);
        Witness::new(
            BankAnomaly::NegativeValue,
            why.to_owned(),
            first.into_iter(),
        )
    }

    /// Returns the initial balances that can lead to `first`, the read that completed before all
    /// others. The likeliest guess comes first.
    fn initial_guesses(
        &self,
        first: &BankRead<'_>,
        ops: &[TimedOp],
        freshness: Freshness,
    ) -> Vec<Vec<Money>> {
        // The factors for `Transfer::apply`.
        const APPLY: Money = 1;
        const UNDO: Money = -1;

        // Most likely, the read saw exactly the transfers that had completed when it began. Undo
        // those. For each transfer about which that may be wrong, note the correction.
        let mut likeliest = self.balances_of(first);
        let read = first.operation;
        let mut corrections = Vec::new();
        for operation in ops {
            let BankKind::Transfer(transfer) = operation.kind else {
                continue;
            };
            let precedes_read = operation.completed.is_some_and(|at| at < read.invoked);
            if precedes_read {
                transfer.apply(&mut likeliest, UNDO);
                // An old snapshot may lack this transfer, which then should not have been undone.
                if freshness == Freshness::Snapshot {
                    corrections.push((transfer, APPLY));
                }
            } else if Some(operation.invoked) < read.completed {
                // The transfer overlaps the read, which may have seen it.
                corrections.push((transfer, UNDO));
            }
        }

        // Each correction may be needed or not, so it doubles the number of guesses.
        let mut guesses = vec![likeliest];
        let mut distinct: FxHashSet<Vec<Money>> = guesses.iter().cloned().collect();
        for (transfer, factor) in corrections {
            for index in 0..guesses.len() {
                let mut guess = guesses[index].clone();
                transfer.apply(&mut guess, factor);
                if guesses.len() < GUESSES_MAX && distinct.insert(guess.clone()) {
                    guesses.push(guess);
                }
            }
        }

        // Drop the guesses with a negative balance. A full list stays full, so that the caller sees
        // that it was cut.
        if !self.may_overdraw && guesses.len() < GUESSES_MAX {
            guesses.retain(|initial| initial.iter().all(|balance| *balance >= 0));
        }
        guesses
    }

    /// Searches for an order of transfers in which each read returns the balances of some moment
    /// before it ended.
    fn snapshot_order(
        &self,
        initial: &[Money],
        ops: &[TimedOp],
        may_run: &mut MayRun<'_>,
    ) -> BankResult {
        let may_overdraw = self.may_overdraw;
        let mut found = order::find(initial, ops, may_overdraw, may_run);
        // Allow ever older snapshots, as long as the search finds no order.
        for age in AGES {
            let BankResult::None(StuckAt { op: stuck, .. }) = found else {
                break;
            };

            // A read of balances that never existed is refuted faster without the other reads.
            // Allowing overdrafts makes that search cheaper still. Both only add orders, so a
            // refutation holds for the whole history.
            if matches!(ops[stuck].kind, BankKind::Read(_)) {
                let (reads, allows_overdrafts) = (OldReads::Only(stuck), true);
                let alone = with_old_reads(initial, ops, reads, allows_overdrafts, may_run);
                if matches!(alone, BankResult::None(_)) {
                    return alone;
                }
            }
            found = with_old_reads(initial, ops, OldReads::All { age }, may_overdraw, may_run);
        }
        found
    }
}

/// The reads of a search that allows old snapshots.
#[derive(Clone, Copy)]
enum OldReads {
    /// All reads, each of which may return the balances of up to `age` events before it began.
    All { age: u64 },
    /// Only the read at this position, which may return a snapshot of any age.
    Only(usize),
}

/// Searches for an order after moving the invocations of reads back in time.
fn with_old_reads(
    initial: &[Money],
    ops: &[TimedOp],
    reads: OldReads,
    may_overdraw: bool,
    may_run: &mut MayRun<'_>,
) -> BankResult {
    let backdate = |(place, operation): (usize, &TimedOp)| {
        let age = match (&operation.kind, reads) {
            (BankKind::Transfer(_), _) => 0,
            (BankKind::Read(_), OldReads::All { age }) => age,
            (BankKind::Read(_), OldReads::Only(read)) if read == place => u64::MAX,
            (BankKind::Read(_), OldReads::Only(_)) => return None,
        };
        let mut operation = operation.clone();
        operation.invoked = operation.invoked.saturating_sub(age);
        Some((place, operation))
    };
    let mut placed: Vec<(usize, TimedOp)> = ops.iter().enumerate().filter_map(backdate).collect();
    sort_by_u64(&mut placed, |(_, operation)| operation.invoked);
    let (places, backdated): (Vec<usize>, Vec<TimedOp>) = placed.into_iter().unzip();

    match order::find(initial, &backdated, may_overdraw, may_run) {
        // Translate the position back into `ops`. A snapshot may miss a completed transfer, so
        // blame no such transfer.
        BankResult::None(stuck) => BankResult::None(StuckAt {
            op: places[stuck.op],
            missing: None,
        }),
        found => found,
    }
}

/// Returns the witness for the read or the transfer that no order gets past.
fn order_witness(operations: &[&Operation], stuck: &StuckAt) -> Witness {
    let stuck_op = operations[stuck.op];
    let missing = stuck.missing.map(|place| operations[place]);
    let transfer = &missing.unwrap_or(stuck_op).argument;
    let (anomaly, why) = match missing {
        Some(_) => (
            BankAnomaly::MissingTransfer,
            format!("a read missed the transfer {transfer}, which had completed before it began"),
        ),
        None if stuck_op.f == TRANSFER => (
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
    Witness::new(anomaly, why, std::iter::once(stuck_op).chain(missing))
}
