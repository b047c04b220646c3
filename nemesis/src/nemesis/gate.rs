//! Suspends all faults in the middle of a schedule.

use std::sync::Arc;

use tokio::sync::watch;

/// A switch that suspends all faults. While it is closed, faults that are in place are healed, and
/// faults that are due are skipped. Clones share the same gate, and do not keep the cluster alive.
#[derive(Clone, Debug, Default)]
pub struct FaultGate(Arc<GateState>);

#[derive(Debug, Default)]
struct GateState {
    is_closed: watch::Sender<bool>,
    /// Each fault holds a receiver from the time when it is due until it is over.
    active: watch::Sender<()>,
}

/// Counts a fault as active until it is dropped.
pub(super) type GatePass = watch::Receiver<()>;

impl FaultGate {
    /// Begins to heal all faults, and lets no new fault begin.
    pub fn close(&self) {
        self.0.is_closed.send_replace(true);
    }

    /// Lets faults begin again. A fault that has not noticed the closed gate yet stays in place, so
    /// wait for [`FaultGate::is_idle`] first.
    pub fn open(&self) {
        self.0.is_closed.send_replace(false);
    }

    /// Returns whether every fault that was due is over.
    pub fn is_idle(&self) -> bool {
        self.0.active.is_closed()
    }

    pub(super) fn is_closed(&self) -> bool {
        *self.0.is_closed.borrow()
    }

    /// Registers a fault as active. Returns `None` if the gate is closed.
    pub(super) fn enter(&self) -> Option<GatePass> {
        // Subscribe before the check, so that no fault can slip between `close` and `is_idle`.
        let pass = self.0.active.subscribe();
        if self.is_closed() { None } else { Some(pass) }
    }

    pub(super) async fn await_closed(&self) {
        let mut is_closed = self.0.is_closed.subscribe();
        // The sender lives as long as `self`.
        let _ = is_closed.wait_for(|is_closed| *is_closed).await;
    }
}
