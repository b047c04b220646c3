//! Generates the moves of the bank's search, when an operation is *due*: it completes, and is not
//! in the order yet.
//!
//! The usual move goes to one of the open reads, with a set of open transfers that leads to its
//! balances. Transfers that cancel out are left for later. A frame generates its moves in several
//! lists, and each list only once the one before has failed.
//!
//! Transfers with the same accounts and amount are of one *class*, and a move names only the class.

use std::cmp::Reverse;

use super::{BankFrame, BankMove, BankSearch};
use crate::linearizability::limiter::MayRun;
use crate::transactions::bank::order::Strategy;
use crate::transactions::bank::order::effort::Effort;
use crate::transactions::bank::order::subsets::{Available, Outcomes, SubsetSearch, difference};

/// The lists of moves that a frame generates, in the order in which it tries them.
#[derive(Clone, Copy)]
pub(super) enum NextChoices {
    /// Moves without transfers of unknown outcome.
    Known,
    /// Moves with at least one transfer of unknown outcome. The search's *effort* limits these.
    Unknown,
    /// The extra moves that avoid overdrafts: transfers that no read asks for yet.
    Extra,
    Nothing,
}

/// The result of asking a frame for more choices.
pub(super) enum Listing {
    /// The frame has its next list, which may be empty.
    Listed,
    /// The frame has no more lists.
    Exhausted,
    /// The search reached a limit.
    Ended,
}

impl BankSearch<'_> {
    /// Gives the top frame its next list of choices.
    pub(super) fn list_choices(&mut self, may_run: &mut MayRun<'_>) -> Listing {
        // Pop the frame for the moment, so that the calls below can borrow both it and `self`.
        let bytes = self.bytes();
        let Some(mut frame) = self.frames.pop() else {
            return Listing::Exhausted;
        };

        let listing = match frame.next {
            NextChoices::Known => {
                frame.next = NextChoices::Unknown;
                self.list_moves(&mut frame, Outcomes::Known, bytes, may_run)
            }
            NextChoices::Unknown => {
                frame.next = match self.strategy {
                    Strategy::Overdrafts => NextChoices::Nothing,
                    Strategy::Likely(_) | Strategy::All => NextChoices::Extra,
                };
                self.list_moves(&mut frame, Outcomes::WithUnknown, bytes, may_run)
            }
            NextChoices::Extra => {
                frame.next = NextChoices::Nothing;
                frame.choices = self.single_moves(&frame);
                self.add_cancelling_moves(&mut frame, &mut |more| may_run(bytes + more));
                Listing::Listed
            }
            NextChoices::Nothing => Listing::Exhausted,
        };

        self.frames.push(frame);
        listing
    }

    /// Lists the moves that lead to a waiting read, or that place the transfer which is due.
    /// `bytes` is the size of the search so far, for `may_run`.
    fn list_moves(
        &mut self,
        frame: &mut BankFrame,
        outcomes: Outcomes,
        bytes: usize,
        may_run: &mut MayRun<'_>,
    ) -> Listing {
        let due = self.bank.events[frame.state.at as usize].operation;
        let due_class = self.bank.transfer_class(due);
        // If the due operation is a transfer, list only the reads that come before it. The move
        // further down places the transfer by itself, so a read that includes it can follow later.
        // Its whole class is left out, because the due transfer is the next of that class to be
        // placed.
        let available = Available::new(
            self.bank,
            &frame.state,
            &self.used_sets,
            due_class,
            outcomes,
        );
        let effort = match outcomes {
            // The effort limits only the sets with unknown outcomes. With an effort, `SubsetSearch`
            // also skips the sets without any, which the first list had.
            Outcomes::Known => None,
            Outcomes::WithUnknown if !available.has_unknown() => return Listing::Listed,
            Outcomes::WithUnknown => Some(self.efforts.at(frame.state.at)),
        };
        let Some(mut moves) = self.moves_to_reads(frame, &available, effort, bytes, may_run) else {
            return Listing::Ended;
        };

        // The last move is tried first: the read that needs the fewest transfers, and among equals
        // the read that ends now.
        moves.sort_by_key(|choice| Reverse((choice.transfers.len(), choice.read != Some(due))));
        // As a last resort, place only the transfer that ends now.
        if let (Some(class), Outcomes::Known) = (due_class, outcomes) {
            moves.insert(0, BankMove::new(vec![class], None));
        }
        if self.strategy != Strategy::Overdrafts {
            self.retain_covered(&mut moves, &frame.balances);
        }

        frame.choices = moves;
        self.frames_heap -= frame.heap;
        frame.heap = frame.heap_bytes();
        self.frames_heap += frame.heap;
        Listing::Listed
    }

    /// Returns the sets of transfers that lead to each waiting read; `None` if a limit was reached.
    fn moves_to_reads(
        &mut self,
        frame: &BankFrame,
        available: &Available,
        effort: Option<Effort>,
        mut bytes: usize,
        may_run: &mut MayRun<'_>,
    ) -> Option<Vec<BankMove>> {
        let is_read = |read: &u32| self.bank.balances_read(*read).is_some();
        let mut reads: Vec<u32> = frame
            .state
            .waiting
            .iter()
            .copied()
            .filter(is_read)
            .collect();
        if effort.is_some_and(|effort| effort.tries_one_read) && reads.len() > 1 {
            // The read that completes first is the likeliest to be next.
            let completes = |read: &u32| self.bank.operations[*read as usize].completed;
            reads = Vec::from_iter(reads.into_iter().min_by_key(completes));
            self.efforts.has_skipped = true;
        }

        let mut moves = Vec::new();
        for read in reads {
            let Some(returned) = self.bank.balances_read(read) else {
                continue;
            };
            let mut subsets = SubsetSearch::new(self.bank, available, effort);
            subsets.find(difference(returned, &frame.balances), &mut |more| {
                may_run(bytes + more)
            });
            if subsets.is_ended {
                return None;
            }

            self.efforts.has_skipped |= subsets.has_skipped;
            // A step of the subset search is much cheaper than a step of this search, so it counts
            // for 1/64.
            self.steps_without_progress += subsets.steps >> 6;
            bytes += subsets.bytes();
            let sets = subsets.found.into_iter();
            moves.extend(sets.map(|transfers| BankMove::new(transfers, Some(read))));
        }
        Some(moves)
    }
}
