//! The findings of the *live check*, which follows the history while it grows. After the run,
//! `combine` and `check_early_end` compare the early findings with the check of the whole history.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use tribunal_histories::Value;
use tribunal_record::course::Course;
use tribunal_report::failure::FailureKind;
use tribunal_report::run::{Check, RunNote};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::units::HumanTime;

use crate::history::checker_panic;
use crate::time_limit;

#[derive(Clone, Debug, Default)]
pub struct LiveResult {
    /// The longest delay between recording an event and checking it.
    pub lag: Duration,
    /// The number of keys for which the checker was too slow.
    pub given_up: usize,
    /// Set if the checker stopped early, at input that it cannot use. The text says what it
    /// expected instead.
    pub ended: Option<String>,
    /// The violation with the earliest event.
    pub violation: Option<LiveViolation>,
    /// The time at which the checker first found any violation.
    pub found_at: Option<Instant>,
    /// The message, if the checker has panicked.
    pub panic: Option<String>,
    /// All keys with a violation. Null stands for a history without keys.
    pub refuted_keys: BTreeSet<Value>,
    /// True while a round waits for the checker. The checker clears it when no event is left.
    pub is_awaited: bool,
}

#[derive(Clone, Debug)]
pub struct LiveViolation {
    /// The key of the violation. `None` if the history has no keys.
    pub key: Option<String>,
    /// The event that showed the violation.
    pub event: u64,
}

impl LiveViolation {
    pub(super) fn describe_where(&self) -> String {
        match &self.key {
            Some(key) => format!("on key {key} at event {}", self.event),
            None => format!("at event {}", self.event),
        }
    }
}

impl LiveResult {
    /// Returns whether a round waits for the checker, and the checker is still running.
    pub(super) fn is_catching_up(&self) -> bool {
        self.is_awaited && self.ended.is_none() && self.panic.is_none()
    }

    /// Keeps the earliest violation. The checker may find them in another order.
    pub(super) fn add_violation(&mut self, violation: LiveViolation) {
        self.found_at.get_or_insert_with(Instant::now);
        let earliest = self.violation.as_ref();
        if earliest.is_none_or(|earliest| violation.event < earliest.event) {
            self.violation = Some(violation);
        }
    }

    /// Returns a harness failure if the checker has panicked. `evidence` names the history.
    pub fn require_no_panic(&self, evidence: &str) -> anyhow::Result<()> {
        match &self.panic {
            Some(message) => Err(checker_panic(message, evidence)),
            None => Ok(()),
        }
    }

    /// Returns the line about the live check in the run's report.
    pub fn note(&self) -> RunNote {
        let finding = match &self.violation {
            // Do not call it the first. The verdict may name an earlier violation, on a key that
            // was given up here.
            Some(_) if self.given_up > 0 => "a violation".to_owned(),
            Some(LiveViolation { key: None, event }) => format!("first violation at event {event}"),
            Some(LiveViolation {
                key: Some(key),
                event,
            }) => format!("first violation on key {key} at event {event}"),
            None => "no violation".to_owned(),
        };
        let ended = match &self.ended {
            None => String::new(),
            Some(expected) => format!("; the check stopped early: expected {expected}"),
        };
        let given_up = match self.given_up {
            0 => String::new(),
            1 => "; one key was too hard to check live".to_owned(),
            keys => format!("; {keys} keys were too hard to check live"),
        };

        let lag = HumanTime(self.lag);
        let note =
            format!("checked live: {finding} (the checker lagged by up to {lag}){given_up}{ended}");
        // The terminal omits a `Usual` note, and always shows a `Telling` one.
        if self.violation.is_none() && given_up.is_empty() && ended.is_empty() {
            return RunNote::Usual(note);
        }
        RunNote::Telling(note)
    }
}

/// Combines the live check and the final check into one result. If only the live check has found a
/// violation, the final check has given up, or one of them is wrong.
pub fn combine(live: &LiveResult, check: Check) -> Check {
    let Some(place) = live.violation.as_ref().map(LiveViolation::describe_where) else {
        return check;
    };
    match (check.verdict, &live.violation) {
        (Conclusion::Valid, _) => {
            let why = format!(
                "the checker contradicts itself: during the run it found a violation {place}"
            );
            Check::unknown(
                check.checker,
                check.about,
                FailureKind::CheckerContradiction.because(why),
            )
        }
        // The final check gave up, so report the live check's violation, without a counterexample.
        (Conclusion::Unknown, Some(violation)) => time_limit::refute_undecided(&check, violation),
        _ => check,
    }
}

/// Returns an unknown verdict if the rounds ended at a violation that no check confirms. The
/// remaining rounds are then missing.
pub fn check_early_end(course: &Course, others: &[Check]) -> Option<Check> {
    if !course.has_failed_round || others.iter().any(|it| it.verdict == Conclusion::Invalid) {
        return None;
    }
    let why = "a check during the run saw a violation, and that of the whole history did not";
    let reason = FailureKind::CheckerContradiction.because(why);
    Some(Check::unknown("rounds", "the rounds ended early", reason))
}
