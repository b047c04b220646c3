//! Time limits for installing and healing faults.
//!
//! A fault may have to wait before it can be installed, for example for a leader. It is still
//! healed at its planned end, unless that would leave it less than half of its length. Take a fault
//! that is planned from 2 s to 6 s, with the next one due at 10 s. Its latest start is 8 s:
//!
//! | installed at | healed at |
//! |---|---|
//! | 3 s | 6 s |
//! | 5 s | 7 s |
//! | 8 s | 10 s |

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
    /// The latest time at which the fault can begin, and still get half of its length. This may be
    /// before or after `end`.
    pub(crate) latest_start: Instant,
    /// Half of the planned length, which a late fault gets.
    pub(crate) half_length: Duration,
}

impl FaultTiming {
    /// Returns the deadline for the requests that install the fault. The time until the planned end
    /// belongs to this fault in any case, so retries may use all of it.
    pub(crate) fn deadline(&self) -> RetryUntil {
        // A fault that lasts until a `heal` step or command has the length `ENDLESS`, and so no
        // useful `end`.
        let is_endless = 2 * self.half_length >= HeldFault::ENDLESS;
        if is_endless {
            return RetryUntil::Install(self.latest_start);
        }
        RetryUntil::Install(self.latest_start.max(self.end))
    }

    /// Returns the end of the fault if it is installed now. The schedule chooses `latest_start` at
    /// least `half_length` before the next fault, so a late fault never gets in the way of that
    /// one.
    pub(crate) fn heal_at(&self) -> Instant {
        let late_end = self.latest_start.min(Instant::now()) + self.half_length;
        self.end.max(late_end)
    }
}

/// Runs `future` for at most `limit`. Returns `None` after a timeout.
pub(crate) async fn within<F: Future>(limit: Duration, future: F) -> Option<F::Output> {
    tokio::time::timeout(limit, future).await.ok()
}
