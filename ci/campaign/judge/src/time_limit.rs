//! Stops the checkers when the time of `--for` is up, and keeps their findings so far.
//!
//! `--for` is a bound. Its deadline ends the work as Ctrl-C does, and stops the checkers a little
//! later. Work that was ended early is never valid.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;
use tribunal_checker::interrupt as checkers;
use tribunal_report::anomaly::Anomaly;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::run::Check;
use tribunal_terminal::interrupt::Interrupt;

use super::live::LiveViolation;

/// The time that checkers get after the deadline, because the history may already hold a violation.
/// Most histories take less than a second.
const CHECK_GRACE: Duration = Duration::from_secs(3);

/// A timer that stops all checkers of this process after the deadline, unless it is dropped before.
/// Once it has fired, no further check can run.
pub struct CheckerDeadline {
    _cancel: Sender<()>,
}

impl CheckerDeadline {
    /// Starts the timer, or returns `None` if the command has no deadline.
    pub fn start(interrupt: &Interrupt) -> Option<CheckerDeadline> {
        let left = interrupt
            .deadline()?
            .saturating_duration_since(Instant::now());
        let (cancel, cancelled) = mpsc::channel();

        // Use a plain thread, because a checker may block every thread of the runtime.
        thread::spawn(move || {
            let waited = cancelled.recv_timeout(left.saturating_add(CHECK_GRACE));
            if waited == Err(RecvTimeoutError::Timeout) {
                // Ask every checker in this process to stop.
                checkers::request();
            }
        });
        Some(CheckerDeadline { _cancel: cancel })
    }
}

/// Returns whether a [`CheckerDeadline`] has passed. A check that found nothing then proves
/// nothing.
pub fn are_checkers_stopped() -> bool {
    checkers::is_requested()
}

/// Reports the violation that was seen while the history was recorded, if a limit kept the final
/// check from finding it again.
pub fn refute_undecided(check: &Check, LiveViolation { key, event }: &LiveViolation) -> Check {
    let place = match key {
        None => format!("event {event}"),
        Some(key) => format!("event {event} on key {key}"),
    };
    let says = format!(
        "No order explains the operations up to {place}. A limit left no room for the evidence, which \
         `verify` finds in the run's folder."
    );

    // `prefix` is the part of the history, up to this event, that no order explains.
    let witness = json!({ "explanation": says, "prefix": { "last": event } });
    // `Waited::Never`: the violation rests on no deadline, so an overloaded host cannot excuse it.
    let refuted = Check::invalid(
        check.checker,
        &check.about,
        witness,
        String::new(),
        Waited::Never,
    );
    refuted.saying(FailureKind::Anomaly(Anomaly::NoOrder(None)).because(&says))
}

#[cfg(test)]
mod tests {
    use tribunal_terminal::exit::Conclusion;

    use super::*;
    use crate::live::{LiveResult, combine};

    #[test]
    fn a_violation_that_was_seen_live_outlasts_a_stopped_checker() {
        let stopped = FailureKind::CheckerGaveUp.because("it was interrupted");
        let live = LiveResult {
            violation: Some(LiveViolation {
                key: Some("7".to_owned()),
                event: 40,
            }),
            ..LiveResult::default()
        };
        let check = combine(&live, Check::unknown("linearizability", "", stopped));

        assert_eq!(check.verdict, Conclusion::Invalid);
        let says = check.says.unwrap_or_default();
        assert!(says.contains("event 40 on key 7"), "{says}");
    }
}
