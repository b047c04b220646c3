//! Adapts the timing of faults to the speed of the system, in two ways:
//!
//! - In a *paced* run, each fault waits until the system works again, instead of coming at a fixed
//!   time. Otherwise a slow restart could make the run miss its next kill.
//! - Pacing only delays a fault. A slow system would still not notice a short one, so its random
//!   faults are also *stretched*.

use std::time::Duration;

use tribunal_nemesis::schedule::ScheduledFault;

use crate::Plan;
use crate::scenarios::expects_steady_pace;

/// A system is slow if its start takes this long, which is more than the usual gap between two
/// random faults.
const SLOW_START: Duration = Duration::from_millis(1500);

/// The usual length of a random fault. Faults are stretched to match a slow start, by at most
/// `STRETCH_MAX`.
const USUAL_FAULT: Duration = Duration::from_secs(2);
const STRETCH_MAX: u32 = 4;

impl Plan {
    /// Returns whether the run is paced. Any of these is enough:
    ///
    /// - The run plays scenarios, built-in ones or the user's.
    /// - The campaign file has `paced = true`.
    /// - The faults are random, and their spacing is unknown.
    /// - The system has started slowly, and the spacing is unknown. Unlike the previous rule, this
    ///   also covers a schedule file, and a workload that needs fixed times.
    pub fn is_paced(&self) -> bool {
        self.faults.has_steps()
            || self.faults.asks_for_pace
            || self.has_random_faults_without_spacing()
            || self.has_slow_pace()
    }

    /// Returns whether the campaign file that the run saves has its faults as the steps of
    /// scenarios. Steps keep the waits of a paced run. For other runs, the file names a schedule.
    pub fn is_recorded_as_scripts(&self) -> bool {
        self.faults.schedule_file.is_none() && self.is_paced()
    }

    /// Returns whether the run has random faults, and nothing says how far apart they should be.
    fn has_random_faults_without_spacing(&self) -> bool {
        // Some workloads, such as that for failure detectors, need faults at fixed times.
        let needs_fixed_times =
            expects_steady_pace(&self.system.info, self.load.workload, &self.load.test);
        let has_random_faults = self.faults.is_drawn() && !self.faults.kinds.0.is_empty();
        has_random_faults && !self.knows_spacing() && !needs_fixed_times
    }

    /// Returns whether the system has started slowly, and nothing says how far apart its faults
    /// should be.
    pub(crate) fn has_slow_pace(&self) -> bool {
        !self.knows_spacing() && self.faults.slowest_start() >= SLOW_START
    }

    /// Returns whether the right time between faults is known. Either the user has set it, with
    /// `--recovery`, `--fault-interval` or `--fault-lasts`, or the system is built in and has known
    /// timers.
    fn knows_spacing(&self) -> bool {
        let flags = &self.faults.draw;
        flags.recovery.is_some() || flags.has_intervals() || self.system.info.is_built_in()
    }

    /// Lengthens and spreads out the faults for a slow system. A start of 6 s, for example, triples
    /// all times. Does nothing if `--time` has fixed the length of the load.
    pub(super) fn stretch(&self, faults: &mut [ScheduledFault]) {
        if !self.has_slow_pace() || !self.time.can_grow {
            return;
        }
        let factor = self
            .faults
            .slowest_start()
            .div_duration_f64(USUAL_FAULT)
            .round() as u32;
        for fault in faults {
            fault.at *= factor.clamp(1, STRETCH_MAX);
            fault.lasts *= factor.clamp(1, STRETCH_MAX);
        }
    }
}
