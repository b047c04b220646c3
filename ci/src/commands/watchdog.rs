//! Ends a check or a simulation that cannot end by itself, and reports what it has found.
//!
//! The work checks its limits only between two states. A protocol's handler that never returns, or
//! one state that fills the memory, escapes them all. So the work runs on its own thread, which is
//! abandoned in such a case. The main thread polls it, and gives it up for one of three reasons:
//!
//! - `slow_handler`: one call of a handler has run for 10 s. After the time limit, 1 s is enough.
//! - `overrun`: the work has not ended 30 s after its time limit.
//! - `memory_excess`: the process uses far more memory than its limit.
//!
//! The verdict is then unknown, unless the work has already told `Findings` of a violation.
//!
//! These times are counted in polls. Unlike a clock, polls stop while the process is suspended.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use tribunal_search::limits::{HandlerWatch, default_memory_limit, resident};
use tribunal_search::report::{PropertyKind, PropertyResult};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::oom;
use tribunal_terminal::output::{self, CliOutput, OutputFormat};
use tribunal_terminal::progress;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The number of polls for which one handler may run. A handler takes microseconds, so this leaves
/// room for a very busy host.
const HANDLER_POLLS_MAX: u32 = 100;

/// The number of polls for which one handler may run once the time limit has passed.
const LATE_HANDLER_POLLS_MAX: u32 = 10;

/// The number of polls that the work gets after its time limit, to shorten a counterexample and to
/// end.
const LATE_POLLS_MAX: u32 = 300;

/// The watchdog tolerates this fraction beyond the memory limit: 8 means an eighth more. A search
/// stops soon after the limit, but may double a table first.
const MEMORY_SLACK_DIVISOR: u64 = 8;

/// The least memory that the watchdog tolerates beyond the limit.
const MEMORY_SLACK_MIN: u64 = 512 << 20;

/// A second limit on memory: the most by which it may grow once a violation is known. The work then
/// only looks for a shorter counterexample, which takes at most half of this.
const MEMORY_AFTER_VIOLATION: u64 = 4 << 30;

/// The stack size of the worker, which equals that of the main thread.
const STACK_BYTES: usize = 8 << 20;

/// The limits of a command, and the facts that its report needs.
pub struct Watchdog {
    pub command: &'static str,
    pub system: String,
    pub bug: Option<String>,
    pub format: OutputFormat,
    /// The time after which the work must end.
    pub time_limit: Option<Duration>,
    /// The user's limit on memory.
    pub memory: Option<u64>,
    /// True if the work saves states in files, as for a checkpoint. That takes time and memory
    /// beyond its limits, so only a slow handler ends such work.
    pub uses_files: bool,
}

/// The state that the work shares with its watchdog. All clones refer to the same state.
#[derive(Clone, Default)]
pub struct Findings(Arc<SharedFindings>);

#[derive(Default)]
struct SharedFindings {
    violation: Mutex<Option<KnownViolation>>,
    /// True once the work or the watchdog has called `claim_report`.
    has_report: AtomicBool,
}

/// A violation whose counterexample may not be ready.
#[derive(Clone)]
struct KnownViolation {
    /// The property and the reason, if they are known yet.
    named: Option<(&'static str, String)>,
    /// The command that shows the violation again.
    repeat: String,
    /// The memory in use when the violation was found, plus `MEMORY_AFTER_VIOLATION`.
    memory_max: Option<u64>,
}

impl Findings {
    /// Makes the verdict invalid, however the work ends. `repeat` is the command that shows the
    /// violation.
    pub fn keep_violation(&self, named: Option<(&'static str, &str)>, repeat: String) {
        // From now on, running out of memory also prints the verdict invalid.
        oom::keep_violation();
        let mut known = self.0.violation.lock();
        // Keep the first violation that has a name.
        if known.as_ref().is_none_or(|known| known.named.is_none()) {
            *known = Some(KnownViolation {
                named: named.map(|(property, why)| (property, why.to_owned())),
                repeat,
                memory_max: resident().map(|bytes| bytes + MEMORY_AFTER_VIOLATION),
            });
        }
    }

    /// Returns whether the caller may print the report. The work may end just as the watchdog gives
    /// it up, so both ask, and only the first gets true.
    pub fn claim_report(&self) -> bool {
        !self.0.has_report.swap(true, Ordering::Relaxed)
    }

    fn violation(&self) -> Option<KnownViolation> {
        self.0.violation.lock().clone()
    }
}

/// The JSON output for work that was abandoned.
#[derive(Serialize)]
struct AbandonedJson<'a> {
    system: &'a str,
    bug: Option<&'a str>,
    properties: Vec<serde_json::Value>,
    notes: [&'a str; 1],
    #[serde(skip_serializing_if = "Option::is_none")]
    repeat: Option<&'a str>,
}

impl Watchdog {
    /// Runs `work` on a thread and returns its conclusion. If the work overruns a limit, prints a
    /// report in its place.
    pub fn run(
        &self,
        work: impl FnOnce(&Findings) -> anyhow::Result<Conclusion> + Send + 'static,
    ) -> anyhow::Result<Conclusion> {
        let (began, findings) = (Instant::now(), Findings::default());
        // Nothing is sent: the channel closes when the work ends.
        let (running, ended) = mpsc::channel::<()>();
        let own_findings = findings.clone();
        let worker = thread::Builder::new()
            .stack_size(STACK_BYTES)
            .spawn(move || {
                let _running = running;
                work(&own_findings)
            })?;

        let handlers = HandlerWatch::new(&self.system, self.bug.as_deref());
        let mut late_polls = 0;
        while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let is_late = self.time_limit.is_some_and(|limit| began.elapsed() > limit);
            late_polls += u32::from(is_late);

            let reason = slow_handler(&handlers, is_late)
                .or_else(|| self.overrun(late_polls))
                .or_else(|| self.memory_excess(&findings, &handlers));
            if let Some(reason) = reason
                && findings.claim_report()
            {
                return self.report(&reason, findings.violation(), began.elapsed());
            }
        }
        worker.join().unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Returns the reason to give up work that has run far past its time limit.
    fn overrun(&self, late_polls: u32) -> Option<String> {
        (late_polls > LATE_POLLS_MAX && !self.uses_files).then(|| {
            "the time limit ended the work within one state; does a property never return?".into()
        })
    }

    /// Returns the reason to give up work that has passed either limit on memory.
    fn memory_excess(&self, findings: &Findings, handlers: &HandlerWatch) -> Option<String> {
        let limit = self.memory.or_else(default_memory_limit);
        let usual = limit.map(|bytes| bytes + MEMORY_SLACK_MIN.max(bytes / MEMORY_SLACK_DIVISOR));
        let after_violation = findings.violation().and_then(|known| known.memory_max);
        let most = usual.into_iter().chain(after_violation).min()?;

        let used = resident().filter(|bytes| *bytes > most && !self.uses_files)?;
        let ended = format!("the work was ended at {} MiB of memory", used >> 20);
        // A handler that has run for a while is the likely cause, so name it.
        Some(match handlers.poll(LATE_HANDLER_POLLS_MAX) {
            Some(handler) => format!("{handler}, and {ended}"),
            None => ended,
        })
    }

    fn report(
        &self,
        reason: &str,
        violation: Option<KnownViolation>,
        time: Duration,
    ) -> anyhow::Result<Conclusion> {
        progress::clear();
        let named = violation.as_ref().and_then(|known| known.named.as_ref());
        let property = named.map(|(name, why)| {
            let (kind, result) = (PropertyKind::Always.word(), PropertyResult::Violated.word());
            serde_json::json!({ "name": name, "kind": kind, "result": result, "why": why })
        });
        let json = AbandonedJson {
            system: &self.system,
            bug: self.bug.as_deref(),
            properties: Vec::from_iter(property),
            notes: [reason],
            repeat: violation.as_ref().map(|known| &*known.repeat),
        };

        let (verdict, text) = match &violation {
            None => (Conclusion::Unknown, format!("verdict: unknown: {reason}")),
            Some(KnownViolation { repeat, .. }) => {
                let violated = named.map_or("a property".to_owned(), |(name, why)| {
                    format!("{name}: {why}")
                });
                let text = format!(
                    "note: the report is not complete: {reason}\n\
                     verdict: invalid: violates {violated}\nagain:   {repeat}"
                );
                (Conclusion::Invalid, text)
            }
        };
        let answer = CliOutput::new(self.command, verdict, Some(reason.to_owned()), time, json);
        output::emit(self.format, &answer, || text)?;
        Ok(verdict)
    }
}

/// Returns the reason to give up work that is stuck in a handler. `HandlerWatch::poll` counts one
/// more poll for each running handler, and describes one that has reached the given number.
fn slow_handler(handlers: &HandlerWatch, is_late: bool) -> Option<String> {
    let polls = if is_late {
        LATE_HANDLER_POLLS_MAX
    } else {
        HANDLER_POLLS_MAX
    };
    let handler = handlers.poll(polls)?;
    let seconds = (POLL_INTERVAL * polls).as_secs();
    Some(format!(
        "{handler} within {seconds} s. A handler must not loop or wait: set a timer, and return"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_violation_outlasts_a_lack_of_memory() {
        let conclusion_of = |violation: Option<&'static str>| {
            let watchdog = Watchdog {
                command: "check",
                system: "none".to_owned(),
                bug: None,
                format: OutputFormat::Human,
                time_limit: None,
                memory: None,
                uses_files: false,
            };
            let findings = Findings::default();
            if let Some(property) = violation {
                findings.keep_violation(Some((property, "why")), "again".to_owned());
            }
            watchdog.report("no memory", findings.violation(), Duration::ZERO)
        };

        output::capture_in_tests();
        assert_eq!(conclusion_of(None).unwrap(), Conclusion::Unknown);
        assert_eq!(conclusion_of(Some("Safety")).unwrap(), Conclusion::Invalid);
    }
}
