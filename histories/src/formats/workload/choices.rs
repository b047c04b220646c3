//! Recognises operations that fit several objects: `push` and `pop` may be those of a stack or a
//! queue. The history's header then gets a placeholder as its workload, such as "a stack or a
//! queue". `verify` finds that placeholder in `CHOICES`, and asks the user.

use std::collections::BTreeSet;

use crate::synonyms::normalize;
use crate::{Answer, Value};

/// The workload of writes with one value and reads of several. The user has to name the object.
pub const SEVERAL: &str = "writes of one value, reads of several";

// The other placeholders in `CHOICES`.
const STACK_OR_QUEUE: &str = "a stack or a queue";
const QUEUE_OR_REGISTER: &str = "a queue or a register";
pub(super) const A_LOCK: &str = "a lock";
const ACCOUNTS: &str = "accounts";

/// Operations that several objects share. The user has to choose one.
#[derive(Debug)]
pub struct SpecChoice {
    /// The placeholder that the header has as its workload.
    pub workload: &'static str,
    /// The question to the user.
    pub question: &'static str,
    /// The possible specifications.
    pub specs: &'static [&'static str],
}

impl SpecChoice {
    /// Returns the possible answers to the question.
    pub fn answers(&self) -> Vec<Answer> {
        let specs = self.specs.iter();
        let specs = specs.map(|it| Answer::from(crate::Choice::Spec((*it).to_owned())));
        if self.workload != ACCOUNTS {
            return specs.collect();
        }

        // Offer two answers for the initial balance: 0, or unknown (`None`) until the first reads.
        let balances = [Some(Value::Int(0)), None].map(crate::Choice::Initial);
        let with_each = |spec: Answer| balances.clone().map(|it| spec.clone().and(&it.into()));
        specs.flat_map(with_each).collect()
    }
}

/// All cases in which the user has to choose the object.
pub const CHOICES: [SpecChoice; 5] = [
    SpecChoice {
        workload: SEVERAL,
        question: "writes have one value but reads return several, so this is not a register; is \
            it a set, whose reads return everything that was written?",
        specs: &["set"],
    },
    SpecChoice {
        workload: STACK_OR_QUEUE,
        question: "does the value that was pushed last come out first, as from a stack, or last, \
            as from a queue?",
        specs: &["stack", "queue"],
    },
    SpecChoice {
        workload: QUEUE_OR_REGISTER,
        question: "do put and get without a key use a queue, which returns each value once, or a \
                   register?",
        specs: &["queue", "total-queue", "register"],
    },
    SpecChoice {
        workload: ACCOUNTS,
        question: "how much does an account hold before the first deposit or withdrawal: nothing \
            (0), or what the first reads tell?",
        specs: &["counter"],
    },
    SpecChoice {
        workload: A_LOCK,
        question: "may anybody release this lock (mutex), only its holder (owned-mutex), or may its \
            holder also take it again (reentrant-mutex)?",
        specs: &["mutex", "owned-mutex", "reentrant-mutex"],
    },
];

/// Returns the choice that operations of these names leave to the user, if any.
pub(super) fn find_choice(
    functions: &BTreeSet<&str>,
    has_keys: bool,
) -> Option<&'static SpecChoice> {
    let names: BTreeSet<String> = functions.iter().map(|f| normalize(f)).collect();
    // True if the history has both operations, and no others but `peek`.
    let are_only = |both: [&str; 2]| {
        both.iter().all(|f| names.contains(*f))
            && names.iter().all(|f| both.contains(&&**f) || f == "peek")
    };
    let placeholder = if are_only(["push", "pop"]) || are_only(["append", "pop"]) {
        STACK_OR_QUEUE
    } else if !has_keys && are_only(["put", "get"]) {
        QUEUE_OR_REGISTER
    } else if are_only(["add", "balance"]) {
        // The import has already turned `deposit` and `withdraw` into `add`.
        ACCOUNTS
    } else if !names.is_empty() && names.iter().all(|f| f == "lock" || f == "unlock") {
        A_LOCK
    } else {
        return None;
    };
    CHOICES.iter().find(|choice| choice.workload == placeholder)
}
