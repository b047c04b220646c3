//! Makes the plans of *steered* runs, for which a soak has written the schedule of faults itself.
//!
//! Such a run has the heaviest load, so that a node which is away falls far behind and needs a
//! snapshot. A *ladder* is a few steered runs that keep one node away for longer and longer. They
//! share a workload, sizes and settings, which `choose_load` picks.

use std::path::PathBuf;
use std::time::Duration;

use rand::SeedableRng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::schedule::Schedule;
use tribunal_report::files::SCHEDULE;
use tribunal_report::moments::LoadChoice;
use tribunal_terminal::units::{Share, Time};
use tribunal_workload::Sizes;

use super::load_shape::{FEW_OPS_PER_KEY, LoadShape, SIZES};
use super::{DrawnPlan, SETTINGS_STREAM, Swarm};
use crate::types::{List, SettingArg};

/// The rate of a steered run. A node must fall far behind in a short time, so such a run has the
/// highest rate and the most clients.
const FULL_RATE: f64 = 10_000.0;
const FULL_CLIENT_FACTOR: u16 = 6;

/// The sizes of values that successive ladders use. A system may take a snapshot after so many
/// entries, or after so many bytes. Mixed values come first, because they serve both: a load writes
/// almost as many of them as of small values, and far more bytes.
const LADDER_SIZES: [Sizes; 4] = [Sizes::Mixed, Sizes::Large, Sizes::Mixed, Sizes::Small];

/// One in this many ladders chooses its settings in the same way as a random run.
const DRAWN_SETTINGS_PERIOD: usize = 3;

/// The share of reads in a register's operations under full load. Usually two in three are reads,
/// but reads make no node fall behind.
const FULL_LOAD_READS: Share = Share(15);

impl Swarm {
    /// Chooses the workload, sizes and settings of the ladder with this number, from 0:
    ///
    /// ```text
    /// ladder     0       1       2       3       4       5
    /// workload   first   first   second  first   third   first
    /// sizes      mixed   large   mixed   small   mixed   large
    /// settings   changed changed random  changed changed random
    /// ```
    ///
    /// The first workload is the usual one. "Changed" gives every setting under `[vary]` another
    /// value than its usual one. "Random" may also choose the usual value.
    pub fn choose_load(&self, seed: u64, ladder: usize) -> LoadChoice {
        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ SETTINGS_STREAM);
        let settings = if (ladder + 1).is_multiple_of(DRAWN_SETTINGS_PERIOD) {
            self.draw_settings(seed)
        } else {
            let unusual = self.settings.iter().filter_map(|it| it.choose(&mut rng));
            unusual.cloned().collect()
        };

        // Odd ladders keep the first workload. Even ladders go through all workloads in turn.
        let workload_turn = if ladder.is_multiple_of(2) {
            ladder / 2
        } else {
            0
        };
        LoadChoice {
            workload: self.workload_in(workload_turn).to_owned(),
            sizes: LADDER_SIZES[ladder % LADDER_SIZES.len()].to_string(),
            settings: settings.iter().map(SettingArg::to_string).collect(),
        }
    }

    /// Returns the plan of a steered run with this schedule, whose load lasts for `length`.
    /// `choice` may come from an earlier soak, so the current flags and manifest override it.
    pub fn steer(
        &self,
        seed: u64,
        choice: &LoadChoice,
        (schedule, length): (&Schedule, Duration),
    ) -> anyhow::Result<DrawnPlan> {
        // Ignore a workload or a setting in `choice` that this soak does not offer.
        let workload = self.workloads.iter().find(|it| **it == choice.workload);
        let workload = workload.unwrap_or(&self.usual.load.workload.name);
        let mut settings = self.settings.concat();
        settings.retain(|it| choice.settings.contains(&it.to_string()));

        let mut plan =
            self.resolve(workload, self.usual.faults.kinds.0.clone(), &settings, seed)?;
        plan.faults.kinds = List(schedule.kinds());
        // Clients need no bursts above their rate, because this run has the highest rate anyway.
        plan.faults.has_bursts = false;
        // The caller passes the schedule to the run, which saves it under this name. The plan only
        // has the name, so that it generates no faults.
        plan.faults.schedule_file = Some(PathBuf::from(SCHEDULE));
        if plan.time.can_grow {
            plan.time.length = Time(length);
        }
        if plan.load.workload.is_register() {
            plan.load.reads.get_or_insert(FULL_LOAD_READS);
        }
        // When an operation has been open for `patience`, a new client joins. Under full load, slow
        // responses are normal, and more clients would only lengthen the queues. If `patience`
        // equals the timeout, the old client has given up by the time that the new one comes.
        if self.options.patience.is_none() {
            plan.load.patience = plan.load.timeout;
        }

        let sizes = SIZES.into_iter().find(|it| it.to_string() == choice.sizes);
        let shape = LoadShape {
            sizes: sizes.unwrap_or(Sizes::Small),
            client_factor: FULL_CLIENT_FACTOR,
            rate: FULL_RATE,
            ops_per_key: FEW_OPS_PER_KEY,
        };
        Ok(self.finish_plan(plan, &settings, &shape))
    }
}
