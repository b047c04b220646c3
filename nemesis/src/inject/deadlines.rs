//! Time limits, and waits that end when everything is to be healed.

use std::future::Future;
use std::time::{Duration, Instant};

use crate::nemesis::HeldFault;

#[derive(Clone, Copy)]
pub(crate) enum RetryUntil {
    /// Until this time, or until everything is to be healed.
    Install(Instant),
    Heal(Instant),
}

#[derive(Clone, Copy)]
pub(crate) struct FaultTiming {
    /// When it ends if it does not have to wait.
    pub(crate) end: Instant,
    /// The latest time to install it, usually later than `end`.
    pub(crate) last_call: Instant,
    /// How long it lasts if installed late.
    pub(crate) in_place_for: Duration,
}

impl FaultTiming {
    pub(crate) fn deadline(&self) -> RetryUntil {
        // A fault that waits for its release has no end to go by.
        if 2 * self.in_place_for >= HeldFault::ENDLESS {
            return RetryUntil::Install(self.last_call);
        }
        RetryUntil::Install(self.last_call.max(self.end))
    }

    /// The end of the fault if it is installed now. It never gets in the way of the next one.
    pub(crate) fn heal_at(&self) -> Instant {
        let late = self.last_call.min(Instant::now()) + self.in_place_for;
        self.end.max(late)
    }
}

pub(crate) async fn within<F: Future>(limit: Duration, future: F) -> Option<F::Output> {
    tokio::time::timeout(limit, future).await.ok()
}
