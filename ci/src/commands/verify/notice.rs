//! Reports a violation as soon as it is known. Its explanation may take long, or run out of memory.

use std::cell::Cell;

use tribunal_checker::checkers::Checker;
use tribunal_terminal::oom;

use super::{InputFile, Streamed, VerifyArgs, interpretations, recorded, ties};

/// The whole report on a shorter history follows at once.
const OPERATIONS_MIN: usize = 50_000;

pub struct EarlyNotice<'a> {
    case: &'a InputFile,
    checker: Checker,
    args: &'a VerifyArgs,
    is_due: Cell<bool>,
}

impl<'a> EarlyNotice<'a> {
    pub fn new(case: &'a InputFile, checker: Checker, args: &'a VerifyArgs) -> Self {
        // Another way to read the file has no verdict of its own.
        let is_due = Cell::new(args.tried == 0);
        EarlyNotice {
            case,
            checker,
            args,
            is_due,
        }
    }

    /// Waits if the file can also be read in another way.
    pub fn give_if_certain(&self) {
        if self.is_due.get()
            && !ties::is_guessed(self.case)
            && interpretations::open_questions(self.case, self.checker, false, self.args).is_empty()
        {
            self.give();
        }
    }

    pub fn give(&self) {
        if !self.is_due.take() || recorded::is_beyond_contract(&self.case.file) {
            return;
        }
        oom::keep_violation();

        let operations = match &self.case.streamed {
            Some(Streamed::Registers(packed)) => packed.pairs().len(),
            Some(Streamed::Transactions(file, _)) => file.transactions.txns.len(),
            None => self.case.history.events.len() / 2,
        };
        if operations >= OPERATIONS_MIN {
            eprintln!(
                "{}: invalid; preparing the counterexample",
                self.case.file.display()
            );
        }
    }
}
