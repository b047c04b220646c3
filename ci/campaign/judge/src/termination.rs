//! Checks that every transaction is decided once all faults are healed, and that every node hears of
//! it (AC5 of Bernstein, Hadzilacos & Goodman 1987).
//!
//! Two-phase commit allows a transaction to be blocked during a fault, so blocked ones are only
//! reported, with the faults that caused them.

use std::time::Duration;

use serde_json::json;
use tribunal_record::course::Course;
use tribunal_record::in_doubt::{BlockedSpan, BlockedTxns, InDoubt, OpenTxns, Termination};
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::phase::Phase;
use tribunal_report::run::{Check, CheckTable};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::HumanTime;

pub const NAME: &str = "termination";

const SHOWN_MAX: usize = 8;

/// Returns the check, or `None` without transactions or without a load.
pub fn check(course: &Course) -> Option<Check> {
    let blocked = course.blocked.as_ref()?;
    // Skip the check after an incomplete heal, because a missing node may be the one that knows the
    // decision.
    if !course.is_healed() {
        return Some(check_decisions(&Termination::Skipped, blocked));
    }
    Some(check_decisions(&course.termination, blocked))
}

fn check_decisions(termination: &Termination, blocked: &BlockedTxns) -> Check {
    let about = describe_blocked(blocked);
    let mut check = match termination {
        Termination::Skipped => {
            let why = "the run ended early, or a node or a link was still broken at its end";
            Check::unknown(
                NAME,
                about,
                FailureKind::NothingToCheck.because(format!("not checked: {why}")),
            )
        }
        Termination::Reached(_) => Check::valid(NAME, about),
        Termination::Missed(waited, open) => check_open(*waited, open, about),
    };
    check.figures = Some(blocked_table(blocked, termination));
    check
}

/// Returns the check for transactions that stayed open. That is a violation only if the node that
/// can decide them responds.
fn check_open(waited: Duration, open: &OpenTxns, about: String) -> Check {
    let mut lines = Vec::new();
    for (name, InDoubt { coordinator, nodes }) in &open.in_doubt {
        if !open.silent.contains(coordinator) {
            let nodes = joined(nodes, ", ");
            lines.push(format!("{name} of {coordinator}, in doubt on {nodes}"));
        }
    }
    // Blame a coordinator for not deciding only if every node responds.
    if open.silent.is_empty() {
        for (node, count) in &open.undecided {
            lines.push(format!(
                "{count} that {node} coordinates and has not decided"
            ));
        }
    }

    if lines.is_empty() {
        let silent = joined(&open.silent, ", ");
        let reason = format!("{silent} did not report what is undecided");
        return Check::unknown(NAME, about, FailureKind::NoAnswer.because(reason));
    }

    let when = format!("{} after everything was healed", HumanTime(waited));
    let shown = format!("{when}, these transactions were still open:\n") + &lines.join("\n");
    let mut witness = json!(open);
    witness["waited_ms"] = json!(waited.as_millis() as u64);
    Check::invalid(
        NAME,
        "some decisions did not arrive",
        witness,
        shown,
        Waited::During(Phase::Recovery),
    )
}

fn describe_blocked(blocked: &BlockedTxns) -> String {
    // The intervals are sorted with the longest first.
    let longest = blocked.intervals.first().and_then(|it| {
        let length = it.until_ns?.saturating_sub(it.from_ns);
        Some(HumanTime::nanos(length))
    });
    match (blocked.intervals.len(), longest) {
        (0, _) => format!(
            "no transaction was in doubt for {}",
            HumanTime(blocked.after)
        ),
        (count, None) => format!("{count} transactions were blocked"),
        (1, Some(longest)) => format!("one transaction was blocked, for {longest}"),
        (count, Some(longest)) => {
            format!("{count} transactions were blocked, the longest for {longest}")
        }
    }
}

fn blocked_table(blocked: &BlockedTxns, termination: &Termination) -> CheckTable {
    let settled_ms = match termination {
        Termination::Reached(after) => Some(after.as_millis() as u64),
        _ => None,
    };

    let titles = [
        "transaction",
        "coordinator",
        "in doubt on",
        "from",
        "for",
        "meanwhile",
    ];
    let mut rows = vec![titles.map(str::to_owned).to_vec()];
    rows.extend(blocked.intervals.iter().take(SHOWN_MAX).map(table_row));
    let most = match blocked.intervals.len() {
        count if count > SHOWN_MAX => format!(", the {SHOWN_MAX} longest of {count}"),
        _ => String::new(),
    };

    CheckTable {
        data: json!({
            "blocked_after_ms": blocked.after.as_millis() as u64,
            "settled_after_heal_ms": settled_ms,
            "blocked": blocked.intervals,
        }),
        title: format!(
            "blocked transactions: in doubt for more than {} and cut off from the coordinator{most}",
            HumanTime(blocked.after)
        ),
        rows,
    }
}

fn table_row(span: &BlockedSpan) -> Vec<String> {
    let at = |ns: u64| HumanTime::nanos(ns).to_string();
    let lasted = match span.until_ns {
        Some(until) => at(until - span.from_ns),
        None => "no end was seen".to_owned(),
    };
    let meanwhile = if span.faults.is_empty() {
        "–".to_owned()
    } else {
        span.faults.join(", ")
    };

    vec![
        span.transaction.clone(),
        span.coordinator.clone(),
        joined(&span.nodes, " "),
        at(span.from_ns),
        lasted,
        meanwhile,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    use std::collections::BTreeSet;

    #[test]
    fn every_transaction_must_be_decided_if_its_coordinator_responds() {
        let missed = |doubts: &[&str], undecided: u64, silent: &[&str]| {
            let doubt = InDoubt {
                coordinator: "n3".to_owned(),
                nodes: BTreeSet::from(["n1".to_owned()]),
            };
            let doubts = doubts
                .iter()
                .map(|name| ((*name).to_owned(), doubt.clone()));
            let undecided = [("n2".to_owned(), undecided)];
            let open = OpenTxns {
                in_doubt: doubts.collect(),
                undecided: undecided
                    .into_iter()
                    .filter(|(_, count)| *count > 0)
                    .collect(),
                silent: silent.iter().map(|name| (*name).to_owned()).collect(),
            };
            Termination::Missed(Duration::from_secs(30), open)
        };
        let verdict = |termination: &Termination| {
            check_decisions(termination, &BlockedTxns::default())
                .verdict
                .word()
        };
        assert_eq!(verdict(&Termination::Skipped), "unknown");
        assert_eq!(verdict(&Termination::Reached(Duration::ZERO)), "valid");
        assert_eq!(verdict(&missed(&[], 0, &["n1"])), "unknown");
        assert_eq!(verdict(&missed(&["a"], 0, &["n3"])), "unknown");
        assert_eq!(verdict(&missed(&["a"], 0, &["n2"])), "invalid");
        assert_eq!(verdict(&missed(&[], 1, &[])), "invalid");
        assert_eq!(verdict(&missed(&[], 1, &["n3"])), "unknown");
    }
}
