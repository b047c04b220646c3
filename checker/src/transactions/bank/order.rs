//! Decides whether transfers and reads have an order that agrees with real time, and in which every
//! read returns the balances that the transfers before it left.
//!
//! For example, two accounts hold 10 each, and transfers of 3 and of 4 from the first to the second
//! are both open. A read of 6 and 14 puts the transfer of 4 before it, and leaves the other for
//! later. A read of 5 and 15 is refuted, because no set of these transfers moves 5.
//!
//! Balances reveal which transfers took effect, except for the few that cancel out. So the search
//! goes from read to read, and looks for a set of transfers that leads from one to the next. The
//! cost grows with the number of transfers that are open at a time, exponentially at worst.
//!
//! If accounts may be overdrawn, transfers commute, so their order between two reads does not
//! matter. Otherwise one may have to wait for the money that another brings. A transfer may then
//! have to be put into the order although no read shows it yet. The `Strategy` says which of these
//! *extra* moves a search tries, and `find` runs the cheap strategies first.
//!
//! | module | content |
//! |---|---|
//! | `events` | the prepared input |
//! | `search` | the depth-first search with one strategy |
//! | `subsets` | the sets of transfers that lead to a read |
//! | `effort` | the limits on transfers of unknown outcome |
//! | `window` | the span in which `Strategy::Likely` tries all extra moves |

mod effort;
mod events;
mod search;
mod subsets;
mod window;

use self::effort::Efforts;
use self::events::BankEvents;
use self::search::{BankSearch, BankStatus};
use crate::linearizability::limiter::MayRun;

/// An amount or a balance. A history's amounts have 64 bits, and it has fewer than 2^32 operations,
/// so no sum or difference of them overflows.
pub(super) type Money = i128;

/// A transfer or a read.
#[derive(Clone, Debug)]
pub(super) struct TimedOp {
    pub(super) invoked: u64,
    /// The event that completed the operation; `None` if its outcome is unknown.
    pub(super) completed: Option<u64>,
    pub(super) kind: BankKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BankKind {
    Transfer(Transfer),
    /// A read, with the balance that it returned for each account.
    Read(Vec<Money>),
}

/// Money that goes from one account to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Transfer {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) amount: Money,
}

impl Transfer {
    /// Applies the transfer `times` times. A count of -1 undoes it.
    pub(super) fn apply(&self, balances: &mut [Money], times: Money) {
        balances[self.from as usize] -= times * self.amount;
        balances[self.to as usize] += times * self.amount;
    }

    /// Returns true if the source account holds enough money for the transfer.
    fn is_covered(&self, balances: &[Money]) -> bool {
        balances[self.from as usize] >= self.amount
    }
}

/// The orders that a search tries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strategy {
    /// All orders, including those that overdraw accounts.
    Overdrafts,
    /// Some of the orders that overdraw no account. An extra transfer is tried if it brings the
    /// money for another, or would lack money later. Where the search is stuck, it tries all open
    /// transfers, within a window of up to this many events.
    Likely(u32),
    /// All orders that overdraw no account.
    All,
}

/// The result of the search for an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BankResult {
    /// An order exists.
    Order,
    /// No order exists.
    None(StuckAt),
    /// The search reached a limit, so there may still be an order.
    Ended,
}

/// The operation that no order gets past.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StuckAt {
    /// The read that no order explains, or the transfer that would overdraw an account.
    pub(super) op: usize,
    /// A transfer that had completed when the read began, if missing it explains the read.
    pub(super) missing: Option<usize>,
}

/// The widest windows of `Strategy::Likely`, before and after an order with overdrafts is known.
const NARROW_WINDOW: u32 = 1 << 7;
const WIDE_WINDOW: u32 = 1 << 11;

/// Searches for an order of the operations, which are sorted by invocation. `may_run` receives the
/// size of the search in bytes, and can end it.
pub(super) fn find(
    initial: &[Money],
    operations: &[TimedOp],
    may_overdraw: bool,
    may_run: &mut MayRun<'_>,
) -> BankResult {
    let bank = BankEvents::new(operations);
    let mut search = |strategy| search_with(&bank, initial, strategy, may_run);
    if may_overdraw {
        return search(Strategy::Overdrafts);
    }

    // Most valid histories end here.
    if search(Strategy::Likely(NARROW_WINDOW)) == BankResult::Order {
        return BankResult::Order;
    }

    // A refutation is much cheaper with overdrafts, because transfers then commute.
    let with_overdrafts = search(Strategy::Overdrafts);
    if with_overdrafts != BankResult::Order {
        return with_overdrafts;
    }

    // An order with overdrafts exists, so spend more on finding one without.
    if search(Strategy::Likely(WIDE_WINDOW)) == BankResult::Order {
        return BankResult::Order;
    }
    search(Strategy::All)
}

/// Searches with few transfers of unknown outcome at a time. If those limits may have hidden an
/// order, searches again without them.
fn search_with(
    bank: &BankEvents<'_>,
    initial: &[Money],
    strategy: Strategy,
    may_run: &mut MayRun<'_>,
) -> BankResult {
    let events = bank.events.len();
    let mut search = BankSearch::new(bank, initial, Efforts::least(events), strategy);
    let mut status = search.run(may_run);
    if matches!(status, BankStatus::Stalled) && search.efforts.has_skipped {
        search = BankSearch::new(bank, initial, Efforts::full(events), strategy);
        status = search.run(may_run);
    }

    match status {
        BankStatus::Explained => BankResult::Order,
        BankStatus::Refuted => BankResult::None(search.stuck_at(may_run)),
        BankStatus::Stalled | BankStatus::Ended => BankResult::Ended,
    }
}
