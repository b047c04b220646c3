//! Runs the checker of linearizability, and converts its result into the `CheckerReport` that all
//! checkers share. There is one entry point for each form of history:
//!
//! - `check_order` takes an ordinary history.
//! - `of_packed` takes a history in a compact form, which saves memory if it is long.
//! - [`of_tied`] takes a history with *tied* events, to which a coarse clock gave the same time.
//!   The parser of the file had to guess their order, and the check does not trust that guess.
//!
//! An *order* is a linearization. All three search for one, with a single exception. An operation
//! on a *multi-register* reads and writes several registers at once, which makes a search very
//! slow. So `check_order` hands such a history to the checker of transactions.

use tribunal_histories::transactions::Transactions;
use tribunal_histories::{History, HistoryError, PackedHistory, Value};

use super::follow_up_limits;
use super::isolation::at_level;
use super::report::{CheckerReport, Summary, count_keys, to_json};
use crate::linearizability::budget::Budget;
use crate::linearizability::counterexample::witness::Witness;
use crate::transactions::Level;
use crate::{ClientNames, Conclusion, Options, Prepared, Report, Spec, Verdict, brief, check};

/// The number of failing keys that fit in a line or two.
const KEYS_LISTED: usize = 20;

/// Checks linearizability. A multi-register is checked as transactions, unless `options` names an
/// engine.
pub(super) fn check_order(
    history: &History,
    options: &Options,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    match (options.spec, options.engine) {
        (Spec::MultiRegister, None) => check_multi_register(history, options, names),
        _ => search_order(history, options, names),
    }
}

/// Checks linearizability with its own algorithms (the *engines*), and never as transactions.
fn search_order(
    history: &History,
    options: &Options,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    Ok(order_report(check(history, options)?, options, names))
}

/// Like [`judge`](super::Checker::judge) for [`Order`](super::Checker::Order), but needs far less
/// memory. Returns `None` instead of an error, because only the unpacked history can describe the
/// error.
pub fn of_packed(history: &PackedHistory, options: &Options) -> Option<CheckerReport> {
    of_packed_with_notice(history, options, &|| ())
}

/// Like [`of_packed`], and calls `on_violation` as soon as a violation is known. Building the
/// counterexample may take much longer.
pub fn of_packed_with_notice(
    history: &PackedHistory,
    options: &Options,
    on_violation: &dyn Fn(),
) -> Option<CheckerReport> {
    let judged = Prepared::of_packed(history, options)?.check_and_tell(options, on_violation);
    Some(order_report(
        judged,
        options,
        ClientNames::of_packed(history),
    ))
}

/// The result of [`of_tied`].
#[non_exhaustive]
pub struct TiedOrderReport {
    /// The report. Its counterexample shows only how far the longest partial order gets. Most other
    /// evidence, such as the first event without an order, would depend on the guessed order of the
    /// tied events.
    pub report: CheckerReport,
    /// True if the history is also linearizable in the guessed order; `None` if that was not
    /// decided.
    pub is_guess_right: Option<bool>,
    /// True if each key is valid and all keys have one order together; `None` if that was not
    /// decided.
    ///
    /// With ties, valid keys do not imply a valid history. Tied operations of one process must keep
    /// their order, even if they are on different keys. So one key may need process 1 to be ahead
    /// of process 2, while another key needs the reverse.
    pub do_keys_agree: Option<bool>,
    /// For an invalid history, the process whose own order of operations probably shows the
    /// violation.
    pub blamed_process: Option<u64>,
}

/// Checks a history that was read with
/// [`Ties::Guessed`](tribunal_histories::formats::Ties::Guessed). Uses only the order that the
/// history proves: the order of its timestamps, and the order within each process. The report
/// covers each key separately.
///
/// Returns `None` if the specification or the engine does not support that order.
pub fn of_tied(history: &Prepared<'_>, options: &Options) -> Option<TiedOrderReport> {
    // A multi-register needs the checker of transactions, because it is too hard for this search.
    if options.engine.is_some() || options.spec == Spec::MultiRegister {
        return None;
    }

    let tied = history.check_tied(options)?;
    Some(TiedOrderReport {
        report: order_report(tied.report, options, history.client_names()),
        is_guess_right: tied.is_guess_right,
        do_keys_agree: tied.do_keys_agree,
        blamed_process: tied.blamed_process,
    })
}

/// Converts the report of the linearizability checker into the common report.
fn order_report(judged: Report, options: &Options, names: ClientNames<'_>) -> CheckerReport {
    let (operations, keys) = (judged.operations, count_keys(judged.keys));
    let about = format!("{operations} operations on {keys}, {}", options.spec);
    let summary = Summary {
        about,
        operations: judged.operations,
        completed_ok: judged.completed_ok,
        keys: judged.keys,
    };

    let describe = |witness: &Witness| {
        let mut text = witness.drawn_with_names(names).to_string();
        // With a model that the user supplied at run time, few keys get a counterexample, and some
        // may stay undecided. So the text lists the failing keys, instead of the counterexamples.
        let is_user_model = options.spec.model().is_some();
        if is_user_model {
            text.extend(list_failing_keys(&judged));
        } else {
            text.extend(list_other_counterexamples(&judged));
        }
        text
    };
    let mut report = CheckerReport::new(&judged.verdict, |witness| describe(witness), summary);

    report.others = judged.others.iter().map(to_json).collect();
    report.broken = judged.broken;
    // `limited` makes `tribunal verify` suggest another attempt, with higher limits or other
    // engines. Set it for every unknown verdict, even if neither time nor memory ran out.
    report.limited = report.verdict == Conclusion::Unknown;
    // `unordered` holds the counterexample as a typed value, in addition to its text and JSON.
    if let Verdict::Invalid(witness) = judged.verdict {
        report.unordered = Some(witness);
    }
    report
}

/// Checks a multi-register as strictly serializable transactions. That is the same question, and
/// the dependencies between transactions often answer it without a search.
fn check_multi_register(
    history: &History,
    options: &Options,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    // Parse the history only for its errors, so that a malformed one is refused as by the search.
    drop(Prepared::new(history, options)?);

    // Only the search supports a different initial value for each register.
    if matches!(history.header.initial, Value::Map(_)) {
        return search_order(history, options, names);
    }

    // Start the clock first, so that the later search gets only the time that is left.
    let budget = Budget::new(&options.limits);
    let Some(report) = check_as_transactions(history, options, names) else {
        return search_order(history, options, names);
    };
    if report.verdict != Conclusion::Invalid {
        return Ok(report);
    }

    // Prefer a counterexample to linearizability, if a short search finds one.
    let mut follow_up = options.clone();
    follow_up.limits = follow_up_limits(&budget);
    let searched = search_order(history, &follow_up, names)?;
    Ok(match searched.verdict {
        Conclusion::Invalid => searched,
        Conclusion::Valid | Conclusion::Unknown => report,
    })
}

/// Checks strict serializability. Returns `None` if the checker of transactions cannot read the
/// history.
fn check_as_transactions(
    history: &History,
    options: &Options,
    names: ClientNames<'_>,
) -> Option<CheckerReport> {
    let all = Transactions::of(history).ok()?;
    let level = Level::StrictSerializable;
    let checked = at_level(&all, level, options.nil, &options.limits, names).ok()?;
    Some(checked.report)
}

/// Returns a line that lists the failing keys. Returns `None` if no key fails, or if the
/// counterexample already shows the only key that can.
fn list_failing_keys(judged: &Report) -> Option<String> {
    let (broken, undecided) = (judged.broken.len(), judged.undecided);
    let is_already_shown = broken == 1 && undecided == 0;
    if broken == 0 || is_already_shown {
        return None;
    }

    let mut keys: Vec<&Value> = judged.broken.iter().collect();
    keys.sort();
    let listed: Vec<String> = keys.into_iter().take(KEYS_LISTED).map(brief).collect();
    let (all, listed) = (judged.keys, listed.join(", "));
    let mut line = format!("\nFailing keys ({broken} of {all}): {listed}");
    if broken > KEYS_LISTED {
        let more = broken - KEYS_LISTED;
        line += &format!(", and {more} more (`broken_keys` in JSON has all)");
    }
    if undecided > 0 {
        line += &format!("; the search left {} undecided", count_keys(undecided));
    }
    Some(line + ".\n")
}

/// Returns a line that names the other objects that are not linearizable, if there are any.
fn list_other_counterexamples(judged: &Report) -> Option<String> {
    if judged.others.is_empty() {
        return None;
    }

    let named: Vec<String> = judged.others.iter().map(Witness::object_name).collect();
    let mut list = named.join(", ");
    // The 1 is the object of the main counterexample.
    let unnamed = judged.broken.len().saturating_sub(1 + named.len());
    if unnamed > 0 {
        list += &format!(" and {unnamed} more");
    }
    Some(format!("\nAlso without an order: {list}.\n"))
}
