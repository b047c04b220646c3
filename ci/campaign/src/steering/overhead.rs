//! Measures the time that a soak's runs spend outside their load, and derives a length of load that
//! is worth this overhead.
//!
//! Not every system can be under load for most of a soak: the final reads of NATS take about half as long
//! as its load.

use std::time::Duration;

use tribunal_report::phase::Phase;
use tribunal_report::run::PhaseReport;

/// The wanted load, as a multiple of the rest of its run. Three quarters of a soak are then under
/// load.
const LOAD_FACTOR: f64 = 3.0;

/// The longest load, as a multiple of the overhead that does not grow. Reading and checking take
/// longer after a longer load, so `LOAD_FACTOR` may be out of reach.
const FIXED_FACTOR: f64 = 6.0;

/// The limit on a stretched load. A longer one would leave a slow system too few runs.
const STRETCHED_LOAD_MAX: Duration = Duration::from_secs(120);

#[derive(Default)]
pub struct RunOverhead {
    runs: u32,
    /// The seconds of all runs that do not depend on the length of the load, and those that do.
    fixed: f64,
    growing: f64,
}

impl RunOverhead {
    pub fn add(&mut self, phases: &[PhaseReport]) {
        self.runs += 1;
        for phase in phases {
            self.add_phase(phase.phase, phase.seconds);
        }
    }

    fn add_phase(&mut self, phase: Phase, seconds: f64) {
        match phase {
            // The burst of contention before the load tests the system too, so it is no overhead.
            Phase::Pressure | Phase::Load => {}
            Phase::Recovery | Phase::FinalReads | Phase::Digests | Phase::Check => {
                self.growing += seconds;
            }
            Phase::Start
            | Phase::Heal
            | Phase::MinorityDown
            | Phase::Agreement
            | Phase::LastTests
            | Phase::Stop => self.fixed += seconds,
        }
    }

    pub fn mean(&self) -> Option<Duration> {
        Duration::from_secs_f64(self.fixed + self.growing).checked_div(self.runs)
    }

    /// Returns the length of a load that is worth the start, the heal and the checks of its run.
    pub fn least_load(&self) -> Duration {
        let wanted = LOAD_FACTOR * (self.fixed + self.growing);
        let seconds = wanted.min(FIXED_FACTOR * self.fixed) / f64::from(self.runs.max(1));
        Duration::from_secs_f64(seconds.ceil()).min(STRETCHED_LOAD_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn least_seconds(start: f64, final_reads: f64) -> u64 {
        let mut overhead = RunOverhead::default();
        overhead.add_phase(Phase::Start, start);
        overhead.add_phase(Phase::Load, 50.0);
        overhead.add_phase(Phase::FinalReads, final_reads);
        overhead.least_load().as_secs()
    }

    #[test]
    fn a_slow_start_stretches_the_load_and_slow_final_reads_do_not() {
        assert_eq!(least_seconds(3.0, 1.0), 12);
        assert_eq!(least_seconds(30.0, 1.0), 93);
        assert_eq!(least_seconds(3.0, 30.0), 18);
        assert_eq!(least_seconds(300.0, 1.0), 120);
    }
}
