//! When a node is started again after it has ended by itself, as `restarts` in its manifest says.

use std::time::Duration;

use tribunal_adapter::manifest_schema::Restarts;
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::Node;
use tribunal_nemesis::process::Exit;

/// The ends within this time count as a series: systemd's `StartLimitIntervalSec`.
pub const SERIES_TIME: Duration = Duration::from_secs(10);

/// systemd's `StartLimitBurst`: a node that fails more often in a series stays down.
const SERIES_MAX: usize = 5;

/// systemd's `RestartSec`, and Docker's first delay.
const DELAY: Duration = Duration::from_millis(100);

/// Docker doubles the delay up to a minute. A run is too short for that.
const DELAY_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
pub struct RestartPolicy {
    pub after: Restarts,
    /// A service may fail for as long as another one is away, so it is never given up.
    pub is_endless: bool,
}

impl RestartPolicy {
    /// `None` if every end of the node is a crash.
    pub fn of(info: &SystemInfo, node: Node) -> Option<RestartPolicy> {
        Some(RestartPolicy {
            after: info.restarts_of(node)?,
            is_endless: info.is_composed(),
        })
    }

    pub fn covers(self, exit: Exit) -> bool {
        self.after == Restarts::Always || exit != Exit::Code(0)
    }

    /// The pause before a restart that follows so many in a series. `None` if the node stays down.
    pub fn delay_after(self, restarts: usize) -> Option<Duration> {
        if !self.is_endless {
            return (restarts < SERIES_MAX).then_some(DELAY);
        }
        Some(DELAY_MAX.min(DELAY * (1 << restarts.min(SERIES_MAX))))
    }
}
