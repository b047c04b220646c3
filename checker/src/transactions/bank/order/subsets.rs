//! Finds the sets of transfers that make up a difference between balances.
//!
//! For example, the first account has lost 7 to the second, and transfers of 3, 4 and 7 between
//! them are open. The search finds two sets: the transfer of 7, and those of 3 and 4.
//!
//! The bank's search for an order (`order`) uses this to get from one read to the next. Transfers
//! with the same accounts and amount are of one *class*. This search decides for one class after
//! another how many to take. It goes on only while the remaining classes can still make up the
//! difference in every account.
//!
//! A *move* of the bank's search adds such a set to its order. Until then, a transfer is
//! *unplaced*. A set is a list of classes, with one element for each transfer.
//!
//! A transfer of unknown outcome, as after a timeout, may have happened at any later time, or
//! never. Such transfers pile up, and allow very many sets. So the caller searches twice, and the
//! second search does not repeat the sets of the first:
//!
//! | `effort` | finds the sets with | limits |
//! |---|---|---|
//! | `None` | only successful transfers | only `may_run`, the limit on time and memory |
//! | `Some` | at least one transfer of unknown outcome | also those of the `Effort` |

use super::effort::Effort;
use super::events::BankEvents;
use super::search::BankState;
use super::{Money, Transfer};
use crate::heap_size;
use crate::linearizability::engines::pending_set::UsedSets;
use crate::linearizability::limiter::MayRun;

/// The number of steps between two calls of `may_run`.
const STEPS_PER_LIMIT_CHECK: u32 = 1 << 12;

/// The transfers that a move may use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcomes {
    /// Only transfers that succeeded.
    Known,
    /// Also transfers of unknown outcome.
    WithUnknown,
}

/// The transfers of one class that have begun and are still unplaced.
#[derive(Clone, Copy)]
pub(super) struct Supply {
    pub(super) class: usize,
    /// The number of these transfers that are open now, and will complete successfully.
    pub(super) open: usize,
    /// The number of these transfers whose outcome is unknown.
    unknown: usize,
}

impl Supply {
    fn count(self) -> usize {
        self.open + self.unknown
    }
}

/// The transfers that the next move can choose from, by class.
pub(super) struct Available {
    pub(super) classes: Vec<Supply>,
}

impl Available {
    /// Collects the transfers that can be placed in a state, except for those of the class
    /// `excluded`. The caller excludes a class if it places a transfer of that class by a move of
    /// its own. `used` has the counts of the placed transfers of unknown outcome, to which
    /// `state.used` refers.
    pub(super) fn new(
        bank: &BankEvents<'_>,
        state: &BankState,
        used: &UsedSets,
        excluded: Option<usize>,
        outcomes: Outcomes,
    ) -> Available {
        let mut available = Available {
            classes: Vec::new(),
        };
        for &operation in &state.waiting {
            if let Some(class) = bank.transfer_class(operation)
                && Some(class) != excluded
            {
                available.entry(class).open += 1;
            }
        }

        if outcomes == Outcomes::WithUnknown {
            let now = bank.events[state.at as usize].at;
            for (class, invocations) in bank.unknown.iter().enumerate() {
                // A transfer of unknown outcome is available from its invocation until it is used.
                let begun = invocations.partition_point(|&invoked| invoked < now);
                let left = begun - used.count(state.used, class as u32) as usize;
                if left > 0 && Some(class) != excluded {
                    available.entry(class).unknown = left;
                }
            }
        }

        // The search prunes sooner if it finishes one account before it begins the next.
        available.classes.sort_unstable_by_key(|supply| {
            let Transfer { from, to, .. } = bank.classes[supply.class];
            (from.min(to), from.max(to), supply.class)
        });
        available
    }

    fn entry(&mut self, class: usize) -> &mut Supply {
        let index = self.classes.iter().position(|supply| supply.class == class);
        let index = index.unwrap_or_else(|| {
            self.classes.push(Supply {
                class,
                open: 0,
                unknown: 0,
            });
            self.classes.len() - 1
        });
        &mut self.classes[index]
    }

    pub(super) fn has_unknown(&self) -> bool {
        self.classes.iter().any(|supply| supply.unknown > 0)
    }
}

/// Returns the change of each account that leads from the balances `before` to those `after`.
pub(super) fn difference(after: &[Money], before: &[Money]) -> Vec<Money> {
    let pairs = after.iter().zip(before);
    pairs.map(|(after, before)| after - before).collect()
}

/// The range by which an account's balance can still change.
#[derive(Clone, Copy, Default)]
struct ChangeBounds {
    least: Money,
    most: Money,
}

/// A search for the sets of transfers that make up a difference.
#[derive(Default)]
pub(super) struct SubsetSearch<'a> {
    /// By class, its accounts and amount.
    transfers: &'a [Transfer],
    /// The classes to decide, in this order.
    supplies: &'a [Supply],
    /// Chooses between the two searches in the header, and limits the second.
    effort: Option<Effort>,
    /// By account, the change that is still missing.
    wanted: Vec<Money>,
    /// The number of accounts whose entry in `wanted` is not 0.
    unbalanced_accounts: usize,
    /// By account, the changes that the undecided classes can make.
    bounds: Vec<ChangeBounds>,
    /// The classes of the transfers in the current set.
    taken: Vec<usize>,
    /// The number of transfers of unknown outcome in `taken`.
    unknown_taken: usize,
    /// The complete sets so far.
    pub(super) found: Vec<Vec<usize>>,
    /// The bytes that the sets in `found` have on the heap.
    heap: usize,
    /// The number of calls of `search_from`.
    pub(super) steps: u32,
    /// True if a limit of the effort may have left sets out.
    pub(super) has_skipped: bool,
    /// True if `may_run` ended the search.
    pub(super) is_ended: bool,
}

impl<'a> SubsetSearch<'a> {
    pub(super) fn new(
        bank: &'a BankEvents<'a>,
        available: &'a Available,
        effort: Option<Effort>,
    ) -> Self {
        SubsetSearch {
            transfers: &bank.classes,
            supplies: &available.classes,
            effort,
            ..SubsetSearch::default()
        }
    }

    /// Collects in `found` the sets of transfers that change the balances by `wanted`.
    pub(super) fn find(&mut self, wanted: Vec<Money>, may_run: &mut MayRun<'_>) {
        self.bounds = vec![ChangeBounds::default(); wanted.len()];
        for &supply in self.supplies {
            let transfer = self.transfers[supply.class];
            self.widen_bounds(transfer, supply.count() as Money * transfer.amount);
        }

        self.unbalanced_accounts = wanted.iter().filter(|&&wanted| wanted != 0).count();
        self.wanted = wanted;
        if (0..self.wanted.len() as u32).all(|account| self.can_still_balance(account)) {
            self.search_from(0, may_run);
        }
    }

    pub(super) fn bytes(&self) -> usize {
        heap_size::list(&self.found) + self.heap
    }

    /// Decides how many transfers to take of the class at this index in `supplies`, and of all
    /// later classes.
    fn search_from(&mut self, index: usize, may_run: &mut MayRun<'_>) {
        self.steps += 1;
        self.is_ended |= self.steps.is_multiple_of(STEPS_PER_LIMIT_CHECK) && !may_run(self.bytes());
        let is_effort_spent = self
            .effort
            .is_some_and(|limit| self.steps > limit.steps || self.found.len() >= limit.sets);
        self.has_skipped |= is_effort_spent;
        if self.is_ended || is_effort_spent {
            return;
        }

        // The set is complete. Any further transfers would have to cancel each other out. No read
        // can tell whether such transfers came before it, so they can stay unplaced for a later
        // move.
        if self.unbalanced_accounts == 0 {
            // The caller's second search must not repeat the sets of its first.
            let wants_unknown = self.effort.is_some();
            let has_unknown = self.unknown_taken > 0;
            if has_unknown == wants_unknown {
                self.heap += heap_size::allocated(size_of_val(&self.taken[..]));
                self.found.push(self.taken.clone());
            }
            return;
        }
        if let Some(&supply) = self.supplies.get(index) {
            self.try_each_count(supply, index, may_run);
        }
    }

    /// Takes none of the transfers of a class, then one, and so on, and then restores the state.
    fn try_each_count(&mut self, supply: Supply, index: usize, may_run: &mut MayRun<'_>) {
        let Supply { class, open, .. } = supply;
        let transfer @ Transfer { from, to, amount } = self.transfers[class];
        let total = supply.count() as Money * amount;
        // This class is being decided, so it no longer counts towards the bounds.
        self.widen_bounds(transfer, -total);

        let (taken_before, unknown_before) = (self.taken.len(), self.unknown_taken);
        for count in 0..=supply.count() {
            if count > 0 {
                // The transfer lowers `from` by `amount`, so the other transfers must give that
                // account so much more.
                self.add_wanted(from, amount);
                self.add_wanted(to, -amount);
                self.taken.push(class);
            }
            // Successful transfers are used first, and then those of unknown outcome.
            self.unknown_taken = unknown_before + count.saturating_sub(open);
            if self
                .effort
                .is_some_and(|limit| self.unknown_taken > limit.unknown)
            {
                self.has_skipped = true;
            } else if self.can_still_balance(from) && self.can_still_balance(to) {
                self.search_from(index + 1, may_run);
            }
        }

        self.add_wanted(from, -total);
        self.add_wanted(to, total);
        self.taken.truncate(taken_before);
        self.unknown_taken = unknown_before;
        self.widen_bounds(transfer, total);
    }

    /// Allows `sum` more to move in the direction of a transfer. A negative `sum` narrows the
    /// bounds.
    fn widen_bounds(&mut self, transfer: Transfer, sum: Money) {
        self.bounds[transfer.from as usize].least -= sum;
        self.bounds[transfer.to as usize].most += sum;
    }

    fn add_wanted(&mut self, account: u32, more: Money) {
        let wanted = &mut self.wanted[account as usize];
        self.unbalanced_accounts -= usize::from(*wanted != 0);
        *wanted += more;
        self.unbalanced_accounts += usize::from(*wanted != 0);
    }

    /// Returns true if the missing change of an account is within its bounds.
    fn can_still_balance(&self, account: u32) -> bool {
        let ChangeBounds { least, most } = self.bounds[account as usize];
        (least..=most).contains(&self.wanted[account as usize])
    }
}
