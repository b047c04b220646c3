//! The moves of the bank's search if no account may be overdrawn.
//!
//! A transfer is *covered* if its source account holds enough money. The transfers of a move must
//! have an order in which all are covered. A transfer that is not is noted as *unfunded*: it may
//! have to come earlier, while its account still had the money.
//!
//! So the search also needs extra moves, for transfers that no read asks for yet. Transfers with
//! the same accounts and amount are of one *class*, and a move names only the class.

use super::{BankFrame, BankMove, BankSearch};
use crate::linearizability::limiter::MayRun;
use crate::transactions::bank::order::subsets::{Available, Outcomes, SubsetSearch, Supply};
use crate::transactions::bank::order::{Money, Strategy, Transfer};

impl BankSearch<'_> {
    /// Keeps the moves whose transfers are all covered, and notes the unfunded transfers.
    ///
    /// `order_covered` may give up, and so drop a possible move. That cannot cause a false
    /// refutation: `Strategy::All` also tries each transfer as a move of its own.
    pub(super) fn retain_covered(&mut self, moves: &mut Vec<BankMove>, balances: &[Money]) {
        let classes = &self.bank.classes;
        moves.retain_mut(|choice| {
            // The 0 starts the count of steps that `order_covered` limits.
            if order_covered(classes, balances, &mut choice.transfers, &mut 0) {
                return true;
            }
            for &class in &choice.transfers {
                if !classes[class].is_covered(balances) && !self.unfunded.contains(&class) {
                    self.unfunded.push(class);
                }
            }
            false
        });
    }

    /// Returns the moves of a single transfer that no read asks for: transfers that pay for the one
    /// which ends now, transfers that lack money later, and any others that the strategy tries.
    pub(super) fn single_moves(&self, frame: &BankFrame) -> Vec<BankMove> {
        let classes = &self.bank.classes;
        let due = self.bank.events[frame.state.at as usize].operation;
        let due_transfer = self.bank.transfer_class(due).map(|class| classes[class]);
        let unpaid = due_transfer.filter(|it| !it.is_covered(&frame.balances));
        let is_in_window = self.window.contains(frame.state.at);

        let available = Available::new(
            self.bank,
            &frame.state,
            &self.used_sets,
            None,
            Outcomes::WithUnknown,
        );
        let mut supplies = available.classes;
        supplies.retain(|&Supply { class, open, .. }| {
            let pays = unpaid.is_some_and(|unpaid| unpaid.from == classes[class].to);
            // `open` counts the waiting transfers of this class that will succeed.
            let is_tried = self.strategy == Strategy::All || (is_in_window && open > 0);
            let may_help = pays || is_tried || self.unfunded.contains(&class);
            may_help && classes[class].is_covered(&frame.balances)
        });

        // The last choice is tried first: a transfer that is known to have taken effect.
        supplies.sort_by_key(|supply| supply.open > 0);
        supplies
            .iter()
            .map(|supply| BankMove::new(vec![supply.class], None))
            .collect()
    }

    /// Adds the moves that place an unfunded transfer together with others that cancel it out, so
    /// that the balances stay as the reads found them.
    ///
    /// For example, A holds 5 and B nothing, and transfers of 5 are open in both directions. Later,
    /// A pays its 5 to C, and neither transfer is covered any more. So both must come now.
    pub(super) fn add_cancelling_moves(&self, frame: &mut BankFrame, may_run: &mut MayRun<'_>) {
        let classes = &self.bank.classes;
        for &operation in &frame.state.waiting {
            let class = self.bank.class_of[operation as usize];
            if !self.unfunded.contains(&class) {
                continue;
            }

            let others = Available::new(
                self.bank,
                &frame.state,
                &self.used_sets,
                Some(class),
                Outcomes::Known,
            );
            let mut wanted = vec![0; frame.balances.len()];
            classes[class].apply(&mut wanted, -1);
            let mut subsets = SubsetSearch::new(self.bank, &others, None);
            subsets.find(wanted, may_run);

            for mut transfers in subsets.found {
                transfers.push(class);
                if order_covered(classes, &frame.balances, &mut transfers, &mut 0) {
                    frame.choices.push(BankMove::new(transfers, None));
                }
            }
        }
    }
}

/// Reorders `transfers` so that no account is overdrawn. Returns false if it finds no such order
/// within `STEPS_MAX` steps. Tries each transfer as the first, and recurses on the rest.
fn order_covered(
    classes: &[Transfer],
    balances: &[Money],
    transfers: &mut [usize],
    steps: &mut u32,
) -> bool {
    const STEPS_MAX: u32 = 1000;
    for index in 0..transfers.len() {
        let transfer = classes[transfers[index]];
        *steps += 1;
        if transfer.is_covered(balances) && *steps < STEPS_MAX {
            let mut left = balances.to_vec();
            transfer.apply(&mut left, 1);
            transfers.swap(0, index);
            if order_covered(classes, &left, &mut transfers[1..], steps) {
                return true;
            }
            transfers.swap(0, index);
        }
    }
    transfers.is_empty()
}
