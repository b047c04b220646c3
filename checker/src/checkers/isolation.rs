//! Runs the checkers of transactions and of banks, and reports their results.
//!
//! Transactions are first checked at the requested isolation level (`at_level`). Unless they
//! satisfy it, the other levels are tried too, so that the report can say "not serializable, but
//! snapshot isolation holds". The three public functions differ only in their optional arguments,
//! and the last one does the work.
//!
//! A bank's history has transfers between accounts, and reads of all balances. It has its own
//! checker (`check_bank`), which knows only two levels.

use tribunal_histories::transactions::Transactions;
use tribunal_histories::{History, HistoryError, Nil, Value};

use super::follow_up_limits;
use super::report::{CheckerReport, Summary, count_keys, describe_ops};
use crate::linearizability::budget::Budget;
use crate::transactions::{self, Level, Levels, bank};
use crate::{ClientNames, Conclusion, Limits, Verdict};

/// Checks a history of transactions at an isolation level.
pub(super) fn check_level(
    history: &History,
    level: Level,
    nil: Option<Nil>,
    limits: &Limits,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    let all = Transactions::of(history)?;
    of_transactions_with_names(&all, level, nil, limits, names)
        .map_err(|repeated| repeated.into_error(history))
}

/// Checks transactions at an isolation level. Unless they satisfy it, the report also lists the
/// levels that they do satisfy.
///
/// # Errors
///
/// If a transaction appends a value to the same list a second time.
pub fn of_transactions(
    all: &Transactions,
    level: Level,
    nil: Option<Nil>,
    limits: &Limits,
) -> Result<CheckerReport, transactions::DuplicateAppend> {
    of_transactions_with_names(all, level, nil, limits, ClientNames::NONE)
}

/// Like [`of_transactions`], but the text in [`CheckerReport::witness`] shows client names instead
/// of process numbers. The rest of the report is the same.
///
/// # Errors
///
/// Fails in the same cases as [`of_transactions`].
pub fn of_transactions_with_names(
    all: &Transactions,
    level: Level,
    nil: Option<Nil>,
    limits: &Limits,
    names: ClientNames<'_>,
) -> Result<CheckerReport, transactions::DuplicateAppend> {
    of_transactions_with_notice(all, level, nil, limits, names, &|| ())
}

/// Like [`of_transactions_with_names`], and calls `on_violation` before it tries the other levels.
///
/// # Errors
///
/// Fails in the same cases as [`of_transactions`].
pub fn of_transactions_with_notice(
    all: &Transactions,
    level: Level,
    nil: Option<Nil>,
    limits: &Limits,
    names: ClientNames<'_>,
    on_violation: &dyn Fn(),
) -> Result<CheckerReport, transactions::DuplicateAppend> {
    let budget = Budget::new(limits);
    let LevelCheck {
        mut report,
        analysis,
    } = at_level(all, level, nil, limits, names)?;
    // Other levels cannot be decided without the analysis.
    let Some(analysis) = analysis else {
        return Ok(report);
    };
    // Pass on the verdict, so that the requested level is not checked twice.
    let known: &[_] = match report.verdict {
        Conclusion::Valid => return Ok(report),
        Conclusion::Invalid => {
            on_violation();
            &[(level, false)]
        }
        Conclusion::Unknown => &[],
    };
    // Checking the other levels only adds to the report, so it gets a few seconds at most.
    let levels = analysis.levels(known, &follow_up_limits(&budget));

    // The other levels may settle an unknown verdict. The requested level holds if a stronger one
    // does, and is violated if a weaker one is.
    if report.verdict == Conclusion::Unknown {
        if levels.holds(level) == Some(true) {
            report.verdict = Conclusion::Valid;
            report.reason = None;
            // The verdict is settled, so clear both the hint that a higher limit may help, and the
            // name of the exhausted resource.
            report.limited = false;
            report.ran_out = None;
        } else if let Some(&weaker) = levels.broken.iter().find(|&&broken| level.implies(broken)) {
            // Check the weaker level again to get its counterexample.
            let refuted = at_level(all, weaker, nil, &follow_up_limits(&budget), names)?.report;
            if refuted.verdict == Conclusion::Invalid {
                let about = report.about;
                report = CheckerReport { about, ..refuted };
            }
        }
    }

    report.levels = Some(levels);
    Ok(report)
}

/// The result of a check of one isolation level.
pub(super) struct LevelCheck<'a> {
    pub(super) report: CheckerReport,
    /// The analysis of the transactions, from which other levels can be decided.
    analysis: Option<transactions::Analysis<'a>>,
}

/// Checks transactions at one level, and tries no other.
pub(super) fn at_level<'a>(
    all: &'a Transactions,
    level: Level,
    nil: Option<Nil>,
    limits: &Limits,
    names: ClientNames<'_>,
) -> Result<LevelCheck<'a>, transactions::DuplicateAppend> {
    let options = transactions::Options { level, nil };
    let (result, analysis) = transactions::analyze(all, &options, &Budget::new(limits))?;

    let keys = count_keys(result.keys);
    let about = format!(
        "{} transactions on {keys}, {} reads, {level}",
        result.operations, result.reads
    );
    let summary = Summary {
        about,
        operations: result.operations,
        completed_ok: result.completed_ok,
        keys: result.keys,
    };
    let describe = |witness: &_| describe_anomalies(witness, &result, names);
    let mut report = CheckerReport::new(&result.verdict, describe, summary);

    if let Some(reason) = &mut report.reason
        && result.unordered_keys > 0
    {
        let keys = count_keys(result.unordered_keys);
        *reason += &format!("; no anomaly was found without the order of the writes to {keys}");
    }
    // A higher limit only helps if the check reached one.
    report.limited = report.ran_out.is_some();
    report.levels = Some(match report.verdict {
        Conclusion::Valid => Levels::from_known(&[(level, true)]),
        Conclusion::Invalid => Levels::from_known(&[(level, false)]),
        Conclusion::Unknown => Levels::from_known(&[]),
    });
    Ok(LevelCheck { report, analysis })
}

/// Describes a counterexample, and names the other anomalies that were found.
fn describe_anomalies(
    witness: &transactions::Witness,
    result: &transactions::Report,
    names: ClientNames<'_>,
) -> String {
    let others: Vec<&str> = result
        .anomalies
        .iter()
        .filter(|&&anomaly| anomaly != witness.anomaly)
        .map(|anomaly| anomaly.name())
        .collect();

    let mut text = witness.describe_with_names(names);
    if !others.is_empty() {
        text += &format!("\nOther anomalies: {}\n", others.join(", "));
    }
    text
}

/// Checks a bank by its totals, and by the order of reads and transfers. With `snapshots`, a read
/// may see an old state, as under snapshot isolation. Otherwise, the bank must be strictly
/// serializable.
pub(super) fn check_bank(
    history: &History,
    overdrafts: bool,
    snapshots: bool,
    limits: &Limits,
    names: ClientNames<'_>,
) -> Result<CheckerReport, HistoryError> {
    let budget = Budget::new(limits);
    let options = bank::Options {
        negative_balances: overdrafts,
        initial: None,
    };
    let (level, result) = if snapshots {
        (
            Level::SnapshotIsolation,
            bank::decide_snapshots(history, &options, limits)?,
        )
    } else {
        (
            Level::StrictSerializable,
            bank::decide(history, &options, limits)?,
        )
    };

    let mut hint = describe_wrong_totals(&result);
    // If only the order is wrong, the user may have asked for more than the system claims. So try
    // the weaker level.
    if let Verdict::Invalid(witness) = &result.verdict
        && witness.anomaly.is_of_order()
        && !snapshots
    {
        let weaker = bank::decide_snapshots(history, &options, &follow_up_limits(&budget))?;
        if weaker.verdict == Verdict::Valid {
            hint = Some(format!(
                "\nEvery read found a consistent snapshot, which is enough for --level {}.\n",
                Level::SnapshotIsolation
            ));
        }
    }

    let describe = |witness: &bank::Witness| {
        let mut text = describe_ops(history, &witness.operations, names);
        text.extend(hint);
        text
    };
    let summary = summarize_bank(history, &result, level);
    let mut report = CheckerReport::new(&result.verdict, describe, summary);
    // Only an unknown verdict has a reason. The totals are checked first, so it was the search that
    // reached a limit.
    if let Some(reason) = &mut report.reason {
        *reason += " during the search for an order; every total is right";
        report.limited = true;
    }
    Ok(report)
}

/// Returns a line that lists the wrong totals that reads found, if there are any.
fn describe_wrong_totals(result: &bank::Report) -> Option<String> {
    if result.wrong_totals.is_empty() {
        return None;
    }

    let totals: Vec<String> = result
        .wrong_totals
        .iter()
        .map(|(total, reads)| format!("{total} ({reads}×)"))
        .collect();
    Some(format!("\nWrong totals: {}\n", totals.join(", ")))
}

fn summarize_bank(history: &History, result: &bank::Report, level: Level) -> Summary {
    // If the header has no initial balances, the expected total comes from the first read.
    let source = match history.header.initial {
        Value::Null => " according to the first read",
        _ => "",
    };
    Summary {
        about: format!(
            "{} reads of {} accounts, {} in all{source}, {level}",
            result.reads, result.accounts, result.total
        ),
        operations: result.operations,
        completed_ok: result.completed_ok,
        keys: result.accounts,
    }
}
