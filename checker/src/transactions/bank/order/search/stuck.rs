//! Picks the operations to report once the bank's search has found that no order exists.
//!
//! The report names the operation at which the furthest order is stuck. If that is a read, it may
//! simply be stale. For example, a transfer of 3 has completed, and a later read still returns the
//! balances from before it. The report then also names the missing transfer.

use super::BankSearch;
use crate::linearizability::limiter::MayRun;
use crate::transactions::bank::order::events::NO_CLASS;
use crate::transactions::bank::order::subsets::{Available, Outcomes, SubsetSearch, difference};
use crate::transactions::bank::order::{Strategy, StuckAt};

impl BankSearch<'_> {
    /// Returns the operation at which the furthest order is stuck, after a refutation.
    pub(in crate::transactions::bank::order) fn stuck_at(
        &self,
        may_run: &mut MayRun<'_>,
    ) -> StuckAt {
        let op = self.bank.events[self.furthest.at as usize].operation;
        let missing = match self.strategy {
            Strategy::Overdrafts => self.find_missing(op, may_run),
            Strategy::Likely(_) | Strategy::All => None,
        };
        StuckAt {
            op: op as usize,
            missing,
        }
    }

    /// Finds the last transfer that had completed when a read began, and without which the read
    /// would be right.
    fn find_missing(&self, read: u32, may_run: &mut MayRun<'_>) -> Option<usize> {
        let found = self.bank.balances_read(read)?;
        let began = self.bank.operations[read as usize].invoked;
        let is_earlier_transfer = |operation: &usize| {
            let completed = self.bank.operations[*operation].completed;
            self.bank.class_of[*operation] != NO_CLASS && completed.is_some_and(|at| at < began)
        };

        let available = Available::new(
            self.bank,
            &self.furthest,
            &self.used_sets,
            None,
            Outcomes::Known,
        );
        let bytes = self.bytes();
        let mut earlier = (0..read as usize).rev().filter(is_earlier_transfer);
        earlier.find(|&transfer| {
            // Undo this transfer, and see whether the open transfers then explain the read.
            let mut wanted = difference(found, &self.furthest_balances);
            self.bank.classes[self.bank.class_of[transfer]].apply(&mut wanted, 1);
            let mut subsets = SubsetSearch::new(self.bank, &available, None);
            subsets.find(wanted, &mut |more| may_run(bytes + more));
            !subsets.found.is_empty()
        })
    }
}
