//! Provides the *schedule* of a run, which is a list of faults with their times and targets.
//!
//! | source of the faults | the schedule has |
//! |---|---|
//! | the user's scenarios, in a campaign file | their faults, from a dry run |
//! | `--schedule FILE` | the faults of that file |
//! | the user, under `tribunal up`; episodes | no faults |
//! | the seed | faults that are *drawn*: generated at random |
//!
//! | module | job |
//! |---|---|
//! | `file` | reads and validates a schedule file |
//! | `last_fault` | chooses the fault that keeps a minority down at the end |
//! | `pacing` | decides whether faults follow their times, or wait for the system |
//! | `services` | says which faults, leader and connections each service has |

mod file;
mod last_fault;
mod pacing;
mod services;

use std::time::Duration;

use tribunal_adapter::node_names::with_names;
use tribunal_nemesis::schedule::{FaultWindow, Schedule, ScheduleOptions, ScheduledFault};

use super::Plan;
use super::faults::DrawSetting;

impl Plan {
    /// Returns the schedule. The user's scenarios choose their nodes and times only during the run,
    /// so their schedule is a dummy that shows which faults to prepare for.
    pub fn load_schedule(&self) -> anyhow::Result<Schedule> {
        with_names(self.system.names(), || self.read_or_draw_schedule())
    }

    fn read_or_draw_schedule(&self) -> anyhow::Result<Schedule> {
        if let Some(playlist) = &self.faults.playlist {
            return self.outline_faults(playlist);
        }
        if let Some(path) = &self.faults.schedule_file {
            return self.read_schedule(path);
        }
        if self.faults.kinds.0.is_empty()
            || self.faults.is_on_demand
            || self.faults.simulation.is_some()
        {
            return Ok(Schedule {
                seed: self.seed,
                ..Schedule::default()
            });
        }

        let mut inputs = self.draw_setting();
        let plays_built_in_scenarios = self.faults.has_scripts();
        if plays_built_in_scenarios {
            inputs.time = self.time_for_random_faults(inputs);
        }

        let mut schedule = self.faults.draw_schedule(inputs)?;
        self.stretch(&mut schedule.faults);
        schedule.last = self.minority_fault().ok();
        Ok(schedule)
    }

    /// Returns the part of the load that the random faults get next to the built-in scenarios:
    ///
    /// 1. half of the load, but at least the workload's default time;
    /// 2. more, if they need it to have room for every kind of fault;
    /// 3. never more than the whole load.
    fn time_for_random_faults(&self, whole_load: DrawSetting<'_>) -> Duration {
        let half_or_default = DrawSetting {
            time: self.load.workload.defaults.time.max(whole_load.time / 2),
            ..whole_load
        };
        // `time_needed` never returns less than the time that it is given.
        let with_room = self.faults.time_needed(half_or_default);
        whole_load.time.min(with_room)
    }

    /// Generates the faults for one round of the scenario `random`, which lasts about `time`.
    pub fn draw_round(&self, round: u64, time: Duration) -> Vec<ScheduledFault> {
        let inputs = DrawSetting {
            time,
            seed: self.seed ^ (round << 32),
            system: &self.system,
        };
        let mut faults = self.faults.draw_between_scripts(inputs);
        self.stretch(&mut faults);
        faults
    }

    pub fn schedule_options(&self) -> ScheduleOptions {
        self.faults.schedule_options(self.draw_setting())
    }

    /// Returns the deadlines for faults that have to wait, as for a leader:
    ///
    /// - `quiet` is for faults on nodes and links. A random schedule leaves the end of the load
    ///   free of these, so that the system can recover.
    /// - `end` is for requests to the cluster, such as a change of members. These disturb little,
    ///   and the load may be extended for them.
    pub fn fault_window(&self) -> FaultWindow {
        let time = self.time.length.0;
        let quiet = if self.faults.is_drawn() {
            self.schedule_options().end()
        } else {
            time
        };
        FaultWindow {
            quiet,
            end: time + self.deadlines.overtime(),
        }
    }

    /// Returns the inputs for generating random faults: the system, the length of the load, and the
    /// seed.
    pub(super) fn draw_setting(&self) -> DrawSetting<'_> {
        self.time.draw_setting(&self.system, self.seed)
    }
}
