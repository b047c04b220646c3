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

/// Checks the broken keys again, in the order that the log proves. `guessed` is the check of the
/// whole log: its `case` is the loaded log, and `judged` is the checker's result. `reading` has the
/// user's flags. Returns `None` if the shortcut does not apply or finds no violation, and the
/// caller then loads the whole log again.
///
/// The log proves the sequence of each client's calls. But at equal times, a list of events cannot
/// keep all these sequences without a guess, so the calls overlap instead. One client can keep its
/// sequence: `blamed_process`, whose order the checker has found most likely to show the violation.
pub fn explain(
    guessed: &Checked,
    blamed_process: Option<u64>,
    reading: &Reading,
) -> anyhow::Result<Option<Checked>> {
    // Only a log of registers is kept in the `packed` form, from which single keys can be taken.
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
    let mut proved = check_excerpt(guessed, excerpt, reading)?;
    if keys.is_empty() || proved.verdict() != Invalid {
        return Ok(None);
    }

    settle_questions(guessed, &mut proved.case.history, reading)?;
    proved.case.part = Some(Part {
        other_keys: judged.broken.len() - keys.len(),
        keys,
        is_initial_known: is_initial_known(&guessed.case),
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

fn check_excerpt(whole: &Checked, excerpt: History, reading: &Reading) -> anyhow::Result<Checked> {
    let case = InputFile::new(&whole.case.subject, excerpt, whole.case.judge);
    check(case, reading, &EarlyNotice::none())
}

/// Withdraws two questions if the excerpt is invalid even with their most lenient answers: that a
/// read of nil may have found any value, and that a line which repeats another may be only a copy.
fn settle_questions(
    whole: &Checked,
    excerpt: &mut History,
    reading: &Reading,
) -> anyhow::Result<()> {
    let lenient_flags = Reading {
        nil: reading.nil.or(Some(Nil::Unknown)),
        ..reading.clone()
    };
    // This works without repeated lines too. It fails only for an odd history, such as one whose
    // calls have no lines in a file. Both questions then stay open.
    let Some(lenient) = excerpt.with_optional_repeats() else {
        return Ok(());
    };
    if check_excerpt(whole, lenient, &lenient_flags)?.verdict() == Invalid {
        withdraw_nil_question(excerpt);
        excerpt.settle_repeated_lines();
    }
    Ok(())
}

/// `verify` does not ask about nil if a file has its own word for "found nothing", such as `404`.
/// So this marks the history as such a file.
fn withdraw_nil_question(history: &mut History) {
    history.says_nothing = true;
}

/// Returns whether the whole log leaves no doubt about the keys' initial values. The few broken
/// keys may seem to begin at 0, although a read of another key found nil. The user must not be
/// asked about that.
fn is_initial_known(whole_log: &InputFile) -> bool {
    let Judge::History(checker) = whole_log.judge else {
        return false;
    };
    let question = initial_values::ask_for_values(whole_log, checker);
    question.is_none()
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
