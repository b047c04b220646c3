//! Decides whether and when a node is restarted after it exits by itself, following `restarts` in
//! its manifest.

use std::time::Duration;

use tribunal_adapter::manifest_schema::Restarts;
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::Node;
use tribunal_nemesis::process::Exit;

/// The window within which exits count as one series: systemd's `StartLimitIntervalSec`.
pub const SERIES_TIME: Duration = Duration::from_secs(10);

/// The number of restarts in one series after which a node stays down: systemd's `StartLimitBurst`.
const SERIES_MAX: usize = 5;

/// The delay before a restart: systemd's `RestartSec`, and Docker's first delay.
const DELAY: Duration = Duration::from_millis(100);

/// The longest delay before a restart. Docker doubles the delay up to a minute, but a run is too
/// short for that.
const DELAY_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
pub struct RestartPolicy {
    pub after: Restarts,
    /// True if the node is restarted without limit. A service may keep failing for as long as
    /// another service is down.
    pub is_endless: bool,
}

impl RestartPolicy {
    /// Returns the policy of a node, or `None` if every exit of the node is a crash.
    pub fn of(info: &SystemInfo, node: Node) -> Option<RestartPolicy> {
        Some(RestartPolicy {
            after: info.restarts_of(node)?,
            is_endless: info.is_composed(),
        })
    }

    pub fn covers(self, exit: Exit) -> bool {
        self.after == Restarts::Always || exit != Exit::Code(0)
    }

    /// Returns the delay before the next restart, after this number of `restarts` in a series.
    /// `None` if the node stays down.
    pub fn delay_after(self, restarts: usize) -> Option<Duration> {
        if !self.is_endless {
            return (restarts < SERIES_MAX).then_some(DELAY);
        }
        // Double the delay with each restart, up to the maximum.
        Some(DELAY_MAX.min(DELAY * (1 << restarts.min(SERIES_MAX))))
    }
}
