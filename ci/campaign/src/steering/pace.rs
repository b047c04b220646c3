//! Fits the faults of a soak's *steered* runs to the speed of the system, and to `--time`. A
//! steered run has faults that the soak has planned, and usually this shape:
//!
//! ```text
//! ── one node is away ── it returns ── kill, recovery, kill, recovery, … ── no faults ──
//!       the outage                     targeted faults, at trigger points
//! ```
//!
//! The *load* is this whole time, in which the clients work. The code calls a targeted fault an
//! *aim*.

use std::time::Duration;

use tribunal_plan::Plan;

/// The time that a restarted node needs until its peers find it again.
const REJOIN: Duration = Duration::from_millis(1_500);

/// The least time for the targeted faults of a run without `--time`.
const TIME_FOR_AIMS: Duration = Duration::from_secs(30);

/// The bounds on the number of targeted faults that a run has room for. With two or more, a
/// fault can also hit the node while it recovers from the previous one.
const AIMS_MIN: usize = 2;
const AIMS_MAX: usize = 12;

/// The least time between the end of an outage and the end of the load.
const CALM_END: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub struct SteeringPace {
    /// The time from the kill of a node until it is back at work.
    pub recovery: Duration,
    /// The shortest useful load. A shorter run would spend too much of its time on starting the
    /// cluster and on the checks.
    least_load: Duration,
    /// The length of the load, if the user has set it with `--time`.
    pub fixed_load: Option<Duration>,
}

impl SteeringPace {
    /// `usual` is the plan that the user's options give, and `restart` is the measured time of a
    /// node's restart.
    pub fn new(usual: &Plan, restart: Duration, least_load: Duration) -> SteeringPace {
        let time = usual.time;
        SteeringPace {
            recovery: restart + REJOIN,
            least_load,
            fixed_load: (!time.can_grow).then_some(time.length.0),
        }
    }

    /// Returns the number of targeted faults that a run has time for, if it first keeps a node away
    /// for `outage`. Each fault takes one `recovery`. A long outage is costly to repeat, so the
    /// faults get at least as much time as the outage. With a recovery of 6 s, a run has 5 faults,
    /// and 8 after an outage of 48 s.
    pub fn aims_max(self, outage: Duration) -> usize {
        let wanted_time = TIME_FOR_AIMS.max(self.least_load).max(outage);
        // With `--time`, the faults get half of the load. The rest is for the outage and the last
        // recovery.
        let time = self.fixed_load.map_or(wanted_time, |load| load / 2);
        (time.div_duration_f64(self.recovery) as usize).clamp(AIMS_MIN, AIMS_MAX)
    }

    /// Returns whether a fault that ends at this time fits into the load.
    pub fn has_room_until(self, end: Duration) -> bool {
        self.fixed_load.is_none_or(|load| end + CALM_END <= load)
    }

    /// Returns the length of the load for faults that need this time. Unless `--time` fixes it, it
    /// is in whole seconds.
    pub fn load_for(self, needed: Duration) -> Duration {
        let needed = needed.max(self.least_load).as_secs_f64().ceil();
        self.fixed_load.unwrap_or(Duration::from_secs_f64(needed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_outage_gets_more_aimed_faults() {
        let pace = SteeringPace {
            recovery: Duration::from_secs(6),
            least_load: Duration::ZERO,
            fixed_load: None,
        };
        let aims = [0, 48, 600].map(|seconds| pace.aims_max(Duration::from_secs(seconds)));
        assert_eq!(aims, [5, 8, AIMS_MAX]);
    }
}
