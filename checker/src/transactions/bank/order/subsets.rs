//! Finds the sets of transfers that make up a difference between balances.
//!
//! For example, the first account has lost 7 to the second, and transfers of 3, 4 and 7 between
//! them are open. The search finds two sets: the transfer of 7, and those of 3 and 4.
//!
//! The bank's search for an order (`order`) uses this to get from one read to the next. Transfers
//! with the same accounts and amount are of one *kind*. This search decides for one kind after
//! another how many to take. It goes on only while the remaining kinds can still make up the
//! difference in every account.
//!
//! A *move* of the bank's search adds such a set to its order. A transfer has no *place* until
//! then.

use super::{BankEvents, BankState, Effort, Money, Transfer};
use crate::heap_size;
use crate::linearizability::engines::pending_set::UsedSets;
use crate::linearizability::limiter::MayRun;

/// The transfers that a move may use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcomes {
    /// Only transfers that succeeded.
    Known,
    /// Also transfers of unknown outcome.
    Any,
}

/// The transfers of one kind that have begun and have no place yet.
#[derive(Clone, Copy)]
pub(super) struct Supply {
    pub(super) kind: usize,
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

/// The transfers that may be next.
pub(super) struct Available {
    pub(super) kinds: Vec<Supply>,
}

impl Available {
    /// Collects the transfers that can be placed in a state, except for those of the kind
    /// `excluded`.
    pub(super) fn new(
        bank: &BankEvents<'_>,
        state: &BankState,
        used: &UsedSets,
        excluded: Option<usize>,
        outcomes: Outcomes,
    ) -> Available {
        let mut available = Available { kinds: Vec::new() };
        for &operation in &state.waiting {
            if let Some(kind) = bank.transfer_kind(operation)
                && Some(kind) != excluded
            {
                available.entry(kind).open += 1;
            }
        }

        if outcomes == Outcomes::Any {
            let now = bank.events[state.at as usize].at;
            for (kind, invocations) in bank.unknown.iter().enumerate() {
                // A transfer of unknown outcome is available from its invocation until it is used.
                let begun = invocations.partition_point(|&invoked| invoked < now);
                let left = begun - used.count(state.used, kind as u32) as usize;
                if left > 0 && Some(kind) != excluded {
                    available.entry(kind).unknown = left;
                }
            }
        }

        // The search prunes sooner if it finishes one account before it begins the next.
        available.kinds.sort_unstable_by_key(|supply| {
            let Transfer { from, to, .. } = bank.kinds[supply.kind];
            (from.min(to), from.max(to), supply.kind)
        });
        available
    }

    fn entry(&mut self, kind: usize) -> &mut Supply {
        let place = self.kinds.iter().position(|supply| supply.kind == kind);
        let place = place.unwrap_or_else(|| {
            self.kinds.push(Supply {
                kind,
                open: 0,
                unknown: 0,
            });
            self.kinds.len() - 1
        });
        &mut self.kinds[place]
    }

    pub(super) fn has_unknown(&self) -> bool {
        self.kinds.iter().any(|supply| supply.unknown > 0)
    }
}

/// The change of each account that leads from `held` to `found`.
pub(super) fn difference(found: &[Money], held: &[Money]) -> Vec<Money> {
    let pairs = found.iter().zip(held);
    pairs.map(|(found, held)| found - held).collect()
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
    kinds: &'a [Transfer],
    supply: &'a [Supply],
    /// The limits of the search. They are only needed for transfers of unknown outcome, which the
    /// caller tries in a separate search. So with limits, each set must have such a transfer, and
    /// without them, no set has any.
    effort: Option<Effort>,
    /// By account, the change that is still missing.
    wanted: Vec<Money>,
    /// The number of accounts whose entry in `wanted` is not 0.
    wrong: usize,
    /// By account, the changes that the undecided kinds can make.
    bounds: Vec<ChangeBounds>,
    /// The kinds of the transfers in the current set.
    taken: Vec<usize>,
    /// The number of transfers of unknown outcome in `taken`.
    unknown: usize,
    pub(super) found: Vec<Vec<usize>>,
    /// The bytes that the sets in `found` have on the heap.
    heap: usize,
    pub(super) steps: u32,
    /// True if a limit of the effort may have left sets out.
    pub(super) is_cut: bool,
    /// True if `may_run` ended the search.
    pub(super) is_ended: bool,
}

impl<'a> SubsetSearch<'a> {
    pub(super) fn new(
        bank: &'a BankEvents<'a>,
        supply: &'a Available,
        effort: Option<Effort>,
    ) -> Self {
        SubsetSearch {
            kinds: &bank.kinds,
            supply: &supply.kinds,
            effort,
            ..SubsetSearch::default()
        }
    }

    /// Collects in `found` the sets of transfers that change the balances by `wanted`.
    pub(super) fn find(&mut self, wanted: Vec<Money>, may_run: &mut MayRun<'_>) {
        self.bounds = vec![ChangeBounds::default(); wanted.len()];
        for &supply in self.supply {
            let transfer = self.kinds[supply.kind];
            self.widen_bounds(transfer, supply.count() as Money * transfer.amount);
        }

        self.wrong = wanted.iter().filter(|&&wanted| wanted != 0).count();
        self.wanted = wanted;
        if (0..self.wanted.len() as u32).all(|account| self.is_within(account)) {
            self.search_from(0, may_run);
        }
    }

    pub(super) fn bytes(&self) -> usize {
        heap_size::list(&self.found) + self.heap
    }

    /// Decides how many transfers to take of the kind at position `place`, and of all later kinds.
    fn search_from(&mut self, place: usize, may_run: &mut MayRun<'_>) {
        self.steps += 1;
        self.is_ended |= self.steps.is_multiple_of(1 << 12) && !may_run(self.bytes());
        let is_spent =
            |effort: Effort| self.steps > effort.steps || self.found.len() >= effort.ways;
        let is_enough = self.effort.is_some_and(is_spent);
        self.is_cut |= is_enough;
        if self.is_ended || is_enough {
            return;
        }

        // Any further transfers would cancel out, so they are left for later.
        if self.wrong == 0 {
            if (self.unknown > 0) == self.effort.is_some() {
                self.heap += heap_size::allocated(size_of_val(&self.taken[..]));
                self.found.push(self.taken.clone());
            }
            return;
        }
        if let Some(&supply) = self.supply.get(place) {
            self.try_each_count(supply, place, may_run);
        }
    }

    /// Takes none of the transfers of a kind, then one, and so on, and then restores the state.
    fn try_each_count(&mut self, supply: Supply, place: usize, may_run: &mut MayRun<'_>) {
        let Supply { kind, open, .. } = supply;
        let transfer @ Transfer { from, to, amount } = self.kinds[kind];
        let all = supply.count() as Money * amount;
        // This kind is being decided, so it no longer counts towards the bounds.
        self.widen_bounds(transfer, -all);

        let (taken, unknown) = (self.taken.len(), self.unknown);
        for count in 0..=supply.count() {
            if count > 0 {
                self.add_wanted(from, amount);
                self.add_wanted(to, -amount);
                self.taken.push(kind);
            }
            // Successful transfers are used first, and then those of unknown outcome.
            self.unknown = unknown + count.saturating_sub(open);
            if self.effort.is_some_and(|it| self.unknown > it.unknown) {
                self.is_cut = true;
            } else if self.is_within(from) && self.is_within(to) {
                self.search_from(place + 1, may_run);
            }
        }

        self.add_wanted(from, -all);
        self.add_wanted(to, all);
        self.taken.truncate(taken);
        self.unknown = unknown;
        self.widen_bounds(transfer, all);
    }

    /// Allows `sum` more to move in the direction of a transfer.
    fn widen_bounds(&mut self, transfer: Transfer, sum: Money) {
        self.bounds[transfer.from as usize].least -= sum;
        self.bounds[transfer.to as usize].most += sum;
    }

    fn add_wanted(&mut self, account: u32, more: Money) {
        let wanted = &mut self.wanted[account as usize];
        self.wrong -= usize::from(*wanted != 0);
        *wanted += more;
        self.wrong += usize::from(*wanted != 0);
    }

    /// Returns true if the missing change of an account is within its bounds.
    fn is_within(&self, account: u32) -> bool {
        let ChangeBounds { least, most } = self.bounds[account as usize];
        (least..=most).contains(&self.wanted[account as usize])
    }
}
