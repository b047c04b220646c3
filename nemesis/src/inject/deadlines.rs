//! Time limits for installing and healing faults.

use std::future::Future;
use std::time::{Duration, Instant};

use crate::nemesis::HeldFault;

/// The deadline of a retried request.
#[derive(Clone, Copy)]
pub(crate) enum RetryUntil {
    /// A deadline for installing a fault. Retries also stop when all faults are to be healed.
    Install(Instant),
    /// A deadline for a heal. Retries go on even while the nemesis is stopping.
    Heal(Instant),
}

/// The planned times of a fault, with the leeway for a late installation.
#[derive(Clone, Copy)]
pub(crate) struct FaultTiming {
    /// The time at which the fault ends if it does not have to wait.
    pub(crate) end: Instant,
    /// The latest time to install the fault. A fault may have to wait, for example for a leader,
    /// and can then still begin after its planned `end`.
    pub(crate) last_call: Instant,
    /// The duration of the fault if it is installed late.
    pub(crate) in_place_for: Duration,
}

impl FaultTiming {
    /// Returns the deadline for installing the fault.
    pub(crate) fn deadline(&self) -> RetryUntil {
        // A fault that is held until its release has the length `ENDLESS`, and so no useful `end`.
        // `in_place_for` is half of a fault's length.
        if 2 * self.in_place_for >= HeldFault::ENDLESS {
            return RetryUntil::Install(self.last_call);
        }
        RetryUntil::Install(self.last_call.max(self.end))
    }

    /// Returns the end of the fault if it is installed now. The schedule chooses `last_call` at
    /// least `in_place_for` before the next fault, so a late fault never gets in the way of that
    /// one.
    pub(crate) fn heal_at(&self) -> Instant {
        let late = self.last_call.min(Instant::now()) + self.in_place_for;
        self.end.max(late)
    }
}

/// Runs `future` for at most `limit`. Returns `None` after a timeout.
pub(crate) async fn within<F: Future>(limit: Duration, future: F) -> Option<F::Output> {
    tokio::time::timeout(limit, future).await.ok()
}
