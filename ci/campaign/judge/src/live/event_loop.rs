//! The thread of the live check, which feeds the recorded events to the checker.
//!
//! The checker buffers events, and a *flush* makes it check them all. A flush comes:
//!
//! - At intervals, even if more events are queued.
//! - When a round is waiting for the result (`is_awaited`), and the queue is empty.
//! - When the recorder has closed.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;
use tribunal_histories::{Event, Value};

use super::{LiveResult, LiveViolation};
use crate::event_checker::EventChecker;

/// The shortest pause between two flushes.
const FLUSH_INTERVAL: Duration = Duration::from_millis(10);

/// The pause is at least this many times as long as the last flush took, so that slow flushes do
/// not take up the processor.
const FLUSH_BACKOFF: u32 = 20;

/// The longest time that the next round waits for the checker to finish the last round.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

/// The reason why the checker gets no event.
#[derive(PartialEq)]
enum NoEvent {
    KeepWaiting,
    FlushDue,
    RecorderClosed,
}

/// Waits until the checker has checked all events so far, for at most `CATCH_UP_MAX`.
pub(super) fn catch_up(result: &Mutex<LiveResult>) {
    let deadline = Instant::now() + CATCH_UP_MAX;
    result.lock().is_awaited = true;
    while result.lock().is_catching_up() && Instant::now() < deadline {
        thread::sleep(Duration::from_millis(1));
    }
}

/// Checks events until the recorder closes. `violated` is set at the first violation.
pub(super) fn check_events(
    mut checker: EventChecker,
    events: &Receiver<Event>,
    shared: &Mutex<LiveResult>,
    violated: &watch::Sender<bool>,
) {
    let (mut next_flush, mut index, mut is_over) = (Instant::now(), 0, false);
    while !is_over {
        let is_awaited = shared.lock().is_awaited;
        let received = receive(events, is_awaited, next_flush);
        let has_caught_up = is_awaited && received.is_err();
        let checked = match received {
            Err(NoEvent::KeepWaiting) => continue,
            Ok(event) => {
                index = event.index;
                checker.event(&event)
            }
            Err(reason) => {
                is_over = reason == NoEvent::RecorderClosed;
                let began = Instant::now();
                let flushed = checker.flush();
                let pause = FLUSH_INTERVAL.max(FLUSH_BACKOFF * began.elapsed());
                next_flush = Instant::now() + pause;
                flushed
            }
        };

        let violation = match checked {
            Ok(violation) => violation,
            // The check after the run reports this error too.
            Err(expected) => {
                tracing::warn!(expected, index, "not checked live");
                shared.lock().ended = Some(format!("{expected}, by event {index}"));
                return;
            }
        };

        let mut findings = shared.lock();
        findings.lag = checker.lag();
        findings.given_up = checker.given_up();
        if let Some(violation) = violation {
            findings
                .refuted_keys
                .insert(violation.key.clone().unwrap_or(Value::Null));
            findings.add_violation(LiveViolation {
                key: violation.key.map(|key| key.to_string()),
                event: violation.event,
            });
            violated.send_replace(true);
        } else if has_caught_up {
            // The queue is empty, and the flush has found nothing more, so the round can go on.
            findings.is_awaited = false;
        }
    }
}

fn receive(
    events: &Receiver<Event>,
    is_awaited: bool,
    next_flush: Instant,
) -> Result<Event, NoEvent> {
    let received = match next_flush.checked_duration_since(Instant::now()) {
        // Drain the queue without waiting.
        _ if is_awaited => events.recv_timeout(Duration::ZERO),
        // Wait only briefly, to notice a round that begins to wait.
        Some(pause) => events.recv_timeout(pause.min(FLUSH_INTERVAL)),
        None => return Err(NoEvent::FlushDue),
    };
    received.map_err(|error| match error {
        RecvTimeoutError::Disconnected => NoEvent::RecorderClosed,
        RecvTimeoutError::Timeout if is_awaited || Instant::now() >= next_flush => {
            NoEvent::FlushDue
        }
        RecvTimeoutError::Timeout => NoEvent::KeepWaiting,
    })
}
