//! Holds a node's file call back if it is the trigger point of a fault, as the third write is for
//! `pause n1 --after write:3`. The node waits in that call until the fault is in place.
//!
//! The fault asks for that with `hold`, and gets a guard, a `HeldCall`. A held call goes on at the
//! first of these events:
//!
//! - The guard is dropped, and no other guard has reached its trigger point.
//! - A fault sets a `DiskRule`, which then applies to the call.
//! - The harness calls `release`.
//! - The time limit passes.
//!
//! A disk has a single flag for this. So if several calls are held, they all go on together.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::MutexGuard;
use tokio::sync::watch;

use super::{AwaitedCalls, DiskState, FaultyDisk};

/// The longest time that a call waits for its fault.
const HELD_MAX: Duration = Duration::from_secs(1);
/// The extra time that a held call waits for a signal that is on its way, which can take long on a
/// busy host.
const SIGNAL_MAX: Duration = Duration::from_secs(10);

/// A guard that holds a call back until the guard is dropped, or for [`HELD_MAX`].
#[derive(Debug)]
pub(crate) struct HeldCall {
    disk: Arc<FaultyDisk>,
    /// The key of this guard's entry in `Holds::awaited`.
    key: u64,
    /// True once the node has made the call.
    reached: watch::Receiver<bool>,
}

/// The trigger points of one disk.
#[derive(Debug, Default)]
pub(super) struct Holds {
    /// The trigger points for which faults wait, with one entry for each `HeldCall`.
    awaited: BTreeMap<u64, AwaitedCall>,
    /// The key of the latest entry in `awaited`.
    last_hold: u64,
    /// True while a call is held back for a fault.
    is_held: bool,
    /// True if the node of the held call is about to be killed or stopped.
    is_signal_due: bool,
}

#[derive(Debug)]
struct AwaitedCall {
    calls: AwaitedCalls,
    /// The number of matching calls still to come, up to and including the call to hold back.
    /// With 0, the trigger point is reached.
    left: u64,
    reached: watch::Sender<bool>,
}

impl FaultyDisk {
    /// Holds back the `count`-th matching call from now on.
    pub(crate) fn hold(self: &Arc<Self>, calls: AwaitedCalls, count: u64) -> HeldCall {
        let mut state = self.lock();
        state.holds.last_hold += 1;
        let key = state.holds.last_hold;
        let (sender, reached) = watch::channel(false);
        let awaited = AwaitedCall {
            calls,
            left: count,
            reached: sender,
        };
        state.holds.awaited.insert(key, awaited);
        HeldCall {
            disk: Arc::clone(self),
            key,
            reached,
        }
    }

    /// Holds a call back for longer, because its node is about to be killed or stopped.
    pub(crate) fn expect_signal(&self) {
        let mut state = self.lock();
        state.holds.is_signal_due = state.holds.is_held;
    }

    /// Lets a held call go on.
    pub(crate) fn release(&self) {
        self.lock().holds.release();
        self.changed.notify_all();
    }

    /// Waits until the fault that holds a call back lets it go.
    pub(super) fn await_release(&self, state: &mut MutexGuard<'_, DiskState>) {
        let changed = &self.changed;
        changed.wait_while_for(state, |state| state.holds.is_held, HELD_MAX);
        // Wait longer if the node is about to be killed or stopped.
        changed.wait_while_for(
            state,
            |state| state.holds.is_held && state.holds.is_signal_due,
            SIGNAL_MAX,
        );

        // After the time limit, a held call proceeds like any other.
        state.holds.is_held = false;
        state.holds.is_signal_due = false;
    }
}

impl Holds {
    pub(super) fn has_trigger_points(&self) -> bool {
        !self.awaited.is_empty()
    }

    /// Lets the held calls go on. The caller must then wake them, through `FaultyDisk::changed`.
    pub(super) fn release(&mut self) {
        self.is_held = false;
    }

    /// Brings each waiting fault that `is_included` accepts one call closer to its trigger point.
    /// Returns true if one has reached it, so that the call must be held back.
    pub(super) fn count_call(&mut self, is_included: impl Fn(&AwaitedCalls) -> bool) -> bool {
        let mut is_awaited = false;
        for awaited in self.awaited.values_mut() {
            if awaited.left > 0 && is_included(&awaited.calls) {
                awaited.left -= 1;
                if awaited.left == 0 {
                    awaited.reached.send_replace(true);
                    is_awaited = true;
                }
            }
        }
        self.is_held |= is_awaited;
        is_awaited
    }
}

impl HeldCall {
    /// Waits until the node has made the call.
    pub(crate) async fn reached(&self) {
        let mut reached = self.reached.clone();
        let _ = reached.wait_for(|reached| *reached).await;
    }
}

impl Drop for HeldCall {
    fn drop(&mut self) {
        let mut state = self.disk.lock();
        let awaited = state.holds.awaited.remove(&self.key);
        // Release the call only if this fault was holding it, and no other fault is.
        let has_other_hold = state.holds.awaited.values().any(|it| it.left == 0);
        if awaited.is_some_and(|it| it.left == 0) && !has_other_hold {
            state.holds.release();
        }
        self.disk.changed.notify_all();
    }
}
