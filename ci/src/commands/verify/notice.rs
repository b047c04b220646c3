//! Reports a violation as soon as it is known. Its explanation may take long, or run out of memory.

use std::cell::Cell;

use tribunal_checker::checkers::Checker;
use tribunal_judge::streamed::Streamed;
use tribunal_terminal::oom;

use super::load::InputFile;
use super::reading::Reading;
use super::{questions, recorded, ties};

/// The number of operations from which a notice is printed. For a shorter history, the whole report
/// follows at once.
const OPERATIONS_MIN: usize = 50_000;

/// Announces a history's violation, at most once.
pub struct EarlyNotice {
    is_due: Cell<bool>,
}

impl EarlyNotice {
    pub fn new() -> Self {
        EarlyNotice {
            is_due: Cell::new(true),
        }
    }

    /// Returns a notice that is never given, for a further interpretation of the file whose verdict
    /// is not the final one.
    pub fn none() -> Self {
        EarlyNotice {
            is_due: Cell::new(false),
        }
    }

    /// Gives the notice, unless the file can also be read in another way.
    pub fn give_if_certain(&self, case: &InputFile, checker: Checker, reading: &Reading) {
        // The file must leave no question open that matters for an invalid verdict; `false` stands
        // for that verdict.
        if self.is_due.get()
            && !ties::is_guessed(case)
            && questions::open_questions(case, checker, false, reading).is_empty()
        {
            self.give(case);
        }
    }

    pub fn give(&self, case: &InputFile) {
        let file = case.subject.file();
        // Faults that the system does not claim to survive may turn the violation into an unknown
        // verdict.
        if !self.is_due.take() || recorded::is_beyond_contract(file) {
            return;
        }
        // If the memory runs out from here on, the verdict is still invalid.
        oom::keep_violation();

        let operations = match &case.streamed {
            Some(Streamed::Registers(packed)) => packed.pairs().len(),
            Some(Streamed::Transactions(file, _)) => file.transactions.txns.len(),
            None => case.history.events.len() / 2,
        };
        if operations >= OPERATIONS_MIN {
            eprintln!("{}: invalid; preparing the counterexample", file.display());
        }
    }
}
