//! A shortcut for `verify` on a long, invalid log with equal times: checks only the *broken keys*
//! again, which are those whose operations have no valid order.
//!
//! Such a log would otherwise be loaded again several times, and each time takes as long as its
//! check:
//!
//! - Where times are equal, the log was first loaded in a *guessed* order. A counterexample should
//!   rest only on the order that the times *prove*.
//! - The log may raise *questions*, for example about the meaning of nil, and `verify` tries each
//!   answer.
//!
//! But keys that are invalid by themselves make the whole log invalid. So those keys are enough for
//! the counterexample, and for each question whose answers all leave them invalid.

use std::collections::BTreeSet;

use tribunal_histories::{History, Nil, PackedHistory, Pair, Value};
use tribunal_judge::streamed::Streamed;
use tribunal_terminal::exit::Conclusion::Invalid;
use tribunal_workload::Judge;

use super::check::{Checked, check};
use super::initial_values;
use super::load::{InputFile, Part};
use super::notice::EarlyNotice;
use super::reading::Reading;
use super::understood;

/// The number of calls up to which a whole log is loaded again, which takes under a second. It also
/// limits the calls on the extracted keys.
const CALLS_MAX: usize = 100_000;

/// Checks the broken keys of `guessed` again, in the order that the log proves and not in the
/// guessed one. `reading` has the user's flags. Returns `None` if the shortcut does not apply or
/// finds no violation, and the caller then loads the whole log again.
///
/// In the proved order, calls with equal times overlap, even those of one client. The calls of
/// `blamed_process` are the exception, because their sequence probably shows the violation.
pub fn explain(
    guessed: &Checked,
    blamed_process: Option<u64>,
    reading: &Reading,
) -> anyhow::Result<Option<Checked>> {
    // Only a log of registers is kept in the `packed` form, from which single keys can be taken.
    // `judged` is the checker's result, which lists the broken keys.
    let (Some(Streamed::Registers(packed)), Some(judged)) =
        (&guessed.case.streamed, &guessed.judged)
    else {
        return Ok(None);
    };
    // `about_sessions` is the question whether several threads share a client's name. Its answer
    // changes the proved order, so such a log is loaded as a whole.
    let may_have_threads = packed.outline.open_order.about_sessions.is_some();
    if packed.pairs().len() <= CALLS_MAX || may_have_threads {
        return Ok(None);
    }

    let (keys, pairs) = calls_on(packed, &judged.broken);
    let Ok(excerpt) = packed.excerpt(pairs).in_proved_order(blamed_process) else {
        return Ok(None);
    };
    let check_excerpt = |history: History, reading: &Reading| {
        let case = InputFile::new(&guessed.case.subject, history, guessed.case.judge);
        check(case, reading, &EarlyNotice::none())
    };
    let mut proved = check_excerpt(excerpt, reading)?;
    if keys.is_empty() || proved.verdict() != Invalid {
        return Ok(None);
    }

    // Try the most lenient answers to two questions, in one check. A read of nil may have found any
    // value, and a line that repeats another may be a copy rather than a call. If the keys are
    // still invalid, neither question can change the verdict. If that check cannot be made, both
    // stay open.
    let lenient_flags = Reading {
        nil: reading.nil.or(Some(Nil::Unknown)),
        ..reading.clone()
    };
    let history = &mut proved.case.history;
    if let Some(lenient_history) = history.with_optional_repeats()
        && check_excerpt(lenient_history, &lenient_flags)?.verdict() == Invalid
    {
        // Withdraw both questions. `says_nothing` means that the file can say "nothing was found",
        // and `verify` does not ask about nil in such a file.
        history.says_nothing = true;
        history.settle_repeated_lines();
    }

    // The broken keys that did not fit.
    let other_keys = judged.broken.len() - keys.len();
    // `verify` asks the user if the keys seem to begin with a value other than nil. These few keys
    // may seem to begin at 0, although a read of another key found nil. So allow that question only
    // if the whole log raises it.
    let is_initial_known = match guessed.case.judge {
        Judge::History(checker) => initial_values::ask_for_values(&guessed.case, checker).is_none(),
        _ => false,
    };
    proved.case.part = Some(Part {
        keys,
        other_keys,
        is_initial_known,
    });

    // The report still describes the whole log.
    proved.report.understood = understood::describe(&guessed.case);
    (proved.report.operations, proved.report.keys) =
        (guessed.report.operations, guessed.report.keys);
    if let Some(of_part) = &mut proved.judged {
        of_part.broken.clone_from(&judged.broken);
    }
    Ok(Some(proved))
}

/// Returns as many of the `broken` keys as fit in `CALLS_MAX` calls, with their calls.
fn calls_on(packed: &PackedHistory, broken: &[Value]) -> (Vec<Value>, Vec<Pair>) {
    let mut counts = vec![0; packed.keys().len()];
    for pair in packed.pairs() {
        counts[packed.key_number(pair.invoked)] += 1;
    }

    let broken = BTreeSet::from_iter(broken);
    let (mut keys, mut is_taken, mut room) = (Vec::new(), vec![false; counts.len()], CALLS_MAX);
    for (number, key) in packed.keys().iter().enumerate() {
        if let Some(key) = key
            .as_ref()
            .filter(|it| broken.contains(it) && counts[number] <= room)
        {
            keys.push(key.clone());
            is_taken[number] = true;
            room -= counts[number];
        }
    }

    let pairs = packed.pairs().iter().copied();
    (
        keys,
        pairs
            .filter(|it| is_taken[packed.key_number(it.invoked)])
            .collect(),
    )
}
