//! Counts the bytes that wait in one buffer of a link's proxy. A partition takes the link's counts
//! as evidence of its effect, and to verify its heal.
//!
//! | the proxy calls | when | the buffer's bytes then count as |
//! |---|---|---|
//! | `note_stopped` | a cut stops the buffer | *held*: they wait for the heal |
//! | `note_open` | the link is open, but the bytes have not left yet | *blocked*: they wait for the receiver |
//! | `note_forwarded` | some bytes have left | they did before, without the bytes that have left |

use std::sync::Arc;

use super::Counters;
use super::gate::LinkGate;

/// One buffer's share of the link's counts of waiting bytes, until this is dropped. At most one of
/// `held` and `blocked` is above zero.
#[derive(Debug)]
pub(super) struct ByteLedger {
    gate: Arc<LinkGate>,
    held: u64,
    blocked: u64,
    /// True if the stream waits for a heal, even without data.
    is_stopped: bool,
}

impl ByteLedger {
    pub fn new(gate: &Arc<LinkGate>) -> Self {
        ByteLedger {
            gate: Arc::clone(gate),
            held: 0,
            blocked: 0,
            is_stopped: false,
        }
    }

    /// Counts the bytes of a message that a cut has dropped, as evidence of that cut.
    pub fn count_lost(gate: &Arc<LinkGate>, bytes: usize) {
        // This adds them to the link's totals, and to the bytes that wait now. The drop undoes only
        // the second.
        let mut ledger = ByteLedger::new(gate);
        ledger.note_stopped(bytes);
        drop(ledger);
    }

    /// Records that a cut stops this buffer. `bytes` is the total in the buffer, not an increment.
    pub fn note_stopped(&mut self, bytes: usize) {
        let (held, was_held) = (bytes as u64, self.held);
        let is_newly_stopped = !std::mem::replace(&mut self.is_stopped, true);
        self.set(held, 0, |counters| {
            counters.streams_held += u64::from(is_newly_stopped);
            counters.bytes_held += held.saturating_sub(was_held);
        });
    }

    /// Records that the link is open, so that the stopped bytes now wait for the receiver.
    pub fn note_open(&mut self) {
        self.is_stopped = false;
        self.set(0, self.held + self.blocked, |_| {});
    }

    /// Records that so many bytes have left the buffer.
    pub fn note_forwarded(&mut self, bytes: usize) {
        self.is_stopped = false;
        let left = (self.held + self.blocked).saturating_sub(bytes as u64);
        // After a heal, a write may succeed before any `note_open`. The rest then still counts as
        // held.
        let (held, blocked) = match self.held {
            0 => (0, left),
            _ => (left, 0),
        };
        self.set(held, blocked, |counters| {
            counters.bytes_forwarded += bytes as u64;
        });
    }

    /// Replaces this buffer's share of the waiting bytes. `count` updates further counters.
    fn set(&mut self, held: u64, blocked: u64, count: impl FnOnce(&mut Counters)) {
        let (was_held, was_blocked) = (self.held, self.blocked);
        (self.held, self.blocked) = (held, blocked);
        self.gate.counters.send_if_modified(|counters| {
            count(counters);
            counters.bytes_held_now = counters.bytes_held_now - was_held + held;
            counters.bytes_blocked_now = counters.bytes_blocked_now - was_blocked + blocked;
            // Notify only if the waiting bytes have changed. No task waits for the other counters.
            (was_held, was_blocked) != (held, blocked)
        });
    }
}

impl Drop for ByteLedger {
    fn drop(&mut self) {
        self.set(0, 0, |_| {});
    }
}
