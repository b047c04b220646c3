//! The part of a plan that says how long the load lasts.

use std::time::Duration;

use tribunal_terminal::units::Time;
use tribunal_workload::WorkloadInfo;

use super::UserOptions;
use super::faults::{DrawSetting, FaultPlan};
use super::refusals::require_positive;
use super::system::SystemPlan;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LoadTime {
    pub length: Time,
    /// True if the user set no time. The plan may then raise `length` to make room for its faults,
    /// and the scenarios may go on beyond it.
    pub can_grow: bool,
    /// The minimum length, which later changes to the plan must respect.
    pub least: Duration,
    /// The time that a soak leaves to this run, or unlimited. Beyond it, the run tries only a crash
    /// and a failover, which every run must have.
    pub most: Duration,
}

impl LoadTime {
    /// The time of a run whose length is decided by the rounds of its scripts. However quick they
    /// are, the clients need a second for their operations to overlap on the same keys.
    pub const FOR_ROUNDS: LoadTime = LoadTime {
        length: Time(Duration::from_secs(1)),
        can_grow: true,
        least: Duration::ZERO,
        most: Duration::MAX,
    };

    /// Returns the time that the user or the workload asks for.
    pub fn requested(options: &UserOptions, workload: &WorkloadInfo) -> anyhow::Result<LoadTime> {
        match options.time {
            Some(length) => require_positive("--time", length).map(|()| LoadTime::fixed(length)),
            None if options.scenario.is_empty() => Ok(LoadTime::usual(workload)),
            None => Ok(LoadTime::FOR_ROUNDS),
        }
    }

    /// Returns the time that the user has set, or else `most`, the time left for one of several
    /// runs.
    pub fn limit(self) -> Duration {
        if self.can_grow {
            self.most
        } else {
            self.length.0
        }
    }

    pub fn fixed(length: Time) -> LoadTime {
        LoadTime {
            length,
            can_grow: false,
            least: Duration::ZERO,
            most: Duration::MAX,
        }
    }

    pub fn usual(workload: &WorkloadInfo) -> LoadTime {
        LoadTime {
            length: Time(workload.defaults.time),
            can_grow: true,
            least: Duration::ZERO,
            most: Duration::MAX,
        }
    }

    /// Extends the time to this length, if it can grow.
    pub fn at_least(self, least: Duration) -> LoadTime {
        if !self.can_grow {
            return self;
        }
        LoadTime {
            length: Time(self.length.0.max(least)),
            least: self.least.max(least),
            ..self
        }
    }

    /// Extends the time, if it can grow, until there is room for every kind of fault.
    pub fn with_room_for(self, faults: &FaultPlan, system: &SystemPlan, seed: u64) -> LoadTime {
        // Only random faults need room. A file or the user decides the times of all others.
        if !self.can_grow || !faults.is_drawn() {
            return self;
        }
        LoadTime {
            length: Time(faults.time_needed(self.draw_setting(system, seed))),
            ..self
        }
    }

    /// Bundles the inputs for generating random faults.
    pub fn draw_setting(self, system: &SystemPlan, seed: u64) -> DrawSetting<'_> {
        DrawSetting {
            system,
            time: self.length.0,
            seed,
        }
    }
}
