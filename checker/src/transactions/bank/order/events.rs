//! Prepares the transfers and reads of a bank for the search for an order.
//!
//! The search walks through the *events*: the invocations and completions. Transfers with the same
//! accounts and amount are of one *class*. Once they have begun, they differ only in their
//! deadlines.

use rustc_hash::FxHashMap;

use super::{BankKind, Money, TimedOp, Transfer};

/// The invocations and completions in order, with the transfers grouped into classes of equal ones.
pub(super) struct BankEvents<'a> {
    pub(super) operations: &'a [TimedOp],
    pub(super) events: Vec<BankEvent>,
    /// The distinct transfers, one for each class.
    pub(super) classes: Vec<Transfer>,
    /// By operation, its position in `classes`; [`NO_CLASS`] for a read.
    pub(super) class_of: Vec<usize>,
    /// By class, the invocations of the transfers of unknown outcome.
    pub(super) unknown: Vec<Vec<u64>>,
}

/// The class of a read.
pub(super) const NO_CLASS: usize = usize::MAX;

/// The invocation of an operation, or its completion if `ends` is true.
#[derive(Clone, Copy)]
pub(super) struct BankEvent {
    /// The event's index in the history. Elsewhere in the search, an event is its position in
    /// `BankEvents::events`.
    pub(super) at: u64,
    pub(super) operation: u32,
    pub(super) ends: bool,
}

impl<'a> BankEvents<'a> {
    pub(super) fn new(operations: &'a [TimedOp]) -> Self {
        let mut bank = BankEvents {
            operations,
            events: Vec::with_capacity(2 * operations.len()),
            classes: Vec::new(),
            class_of: Vec::with_capacity(operations.len()),
            unknown: Vec::new(),
        };

        let mut class_numbers: FxHashMap<Transfer, usize> = FxHashMap::default();
        for (number, operation) in (0..).zip(operations) {
            let class = match operation.kind {
                BankKind::Read(_) => NO_CLASS,
                BankKind::Transfer(transfer) => {
                    *class_numbers.entry(transfer).or_insert_with(|| {
                        bank.classes.push(transfer);
                        bank.unknown.push(Vec::new());
                        bank.classes.len() - 1
                    })
                }
            };
            bank.class_of.push(class);

            // Only operations that completed have events, because the others have no deadline.
            let event = |at, ends| BankEvent {
                at,
                operation: number,
                ends,
            };
            match operation.completed {
                Some(completed) => {
                    let ends = [event(operation.invoked, false), event(completed, true)];
                    bank.events.extend(ends);
                }
                None if class != NO_CLASS => bank.unknown[class].push(operation.invoked),
                None => {}
            }
        }

        bank.events.sort_unstable_by_key(|event| event.at);
        bank
    }

    /// Returns the class of a transfer; `None` for a read.
    pub(super) fn transfer_class(&self, operation: u32) -> Option<usize> {
        Some(self.class_of[operation as usize]).filter(|&class| class != NO_CLASS)
    }

    /// Returns the balances that a read returned; `None` for a transfer.
    pub(super) fn balances_read(&self, operation: u32) -> Option<&[Money]> {
        match &self.operations[operation as usize].kind {
            BankKind::Read(found) => Some(found),
            BankKind::Transfer(_) => None,
        }
    }
}
