//! Builds the runs for which a soak writes the faults itself. All have the heaviest load.
//!
//! | run | its faults | written by |
//! |---|---|---|
//! | `explore` | keep one node away, to find trigger points on its return | `ladder`, `schedules` |
//! | `aim` | come at rare trigger points | `ranking`, `schedules` |
//! | `drill` | come many times at common trigger points | `drills` |
//! | `stretch` | come with very much data, or last very long | `stretches` |
//!
//! A *lead* has the conditions that bring some trigger points about: a node, a load, and perhaps an
//! outage. Each method returns `None` if its run is not possible.

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tribunal_adapter::node_names::with_names;
use tribunal_nemesis::parse_node;
use tribunal_nemesis::schedule::Schedule;
use tribunal_plan::series::FileWatch;
use tribunal_plan::swarm::DrawnPlan;
use tribunal_report::moments::{LoadChoice, MomentLead};
use tribunal_scripts::Playlist;
use tribunal_terminal::units::Time;

use super::drills::DrillKind;
use super::intent::Intent;
use super::interception::Interception;
use super::ladder::Ladder;
use super::schedules::{self, SteeredSchedule};
use super::stretches::{STRETCH_TIME, Stretch};
use super::{ChosenRun, Steering, ranking};

/// In the end, even the best aimed run only repeats faults that were tried at their trigger points.
/// Only one in this many aimed turns makes such a run, and blind runs take the others.
const REPETITION_PERIOD: usize = 3;

/// A constant that is mixed into a run's seed, so that steering has its own random numbers.
const STREAM: u64 = 0x73_7465_6572;

impl Steering {
    /// Returns the next run of the current *ladder*, or begins a new one. A ladder is one or two
    /// runs that keep the same node away for longer and longer, until it needs a snapshot to catch
    /// up.
    pub(super) fn explore(&mut self, seed: u64) -> Option<ChosenRun> {
        let ladder = match self.ladder.take() {
            Some(ladder) => ladder,
            None => {
                // The ladder's number selects its node, its kind of fault and its load.
                let number = self.among_shards(self.memory.as_ref()?.ladders as usize);
                self.memory.as_mut()?.ladders += 1;
                Ladder::begin(
                    self.swarm.usual(),
                    number,
                    self.swarm.choose_load(seed, number),
                )?
            }
        };

        let schedule = schedules::explore(self.swarm.usual(), &ladder.outages(), self.pace())?;
        let lead = ladder.lead();
        self.explorations += 1;
        self.run_with_lead(seed, &lead, schedule, Intent::Explore(ladder))
    }

    /// Returns the best aimed run that is possible. `ranking` proposes *attacks*, each a lead with
    /// the faults to inject at its trigger points.
    pub(super) fn aim(&mut self, seed: u64) -> Option<ChosenRun> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ STREAM);
        let (usual, pace) = (self.swarm.usual(), self.pace());
        let can_intercept = self.interception != Interception::Impossible;
        let ranked = ranking::rank(self.memory.as_ref()?, usual, pace, can_intercept, &mut rng);

        let (run, has_untried_pair) = ranked.into_iter().find_map(|attack| {
            let schedule = schedules::attack(usual, &attack, pace, &mut rng)?;
            let intent = Intent::Aim(attack.lead.clone());
            let run = self.run_with_lead(seed, &attack.lead, schedule, intent)?;
            Some((run, attack.has_untried_pair()))
        })?;

        // Every pair of a trigger point and a fault in this run may have been tried before.
        if !has_untried_pair {
            self.repeating_turns += 1;
            if !self.repeating_turns.is_multiple_of(REPETITION_PERIOD) {
                return None;
            }
        }
        Some(run)
    }

    /// Returns the next drill of this kind, or `None` if none is waiting or it is not possible. A
    /// drill is written as a `Playlist`, a list of scripts.
    pub(super) fn drill(&mut self, seed: u64, kind: DrillKind) -> Option<ChosenRun> {
        let drill = self.drills.take(kind)?;
        let lead = drill.lead.clone();

        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ STREAM);
        let usual = self.swarm.usual();
        let playlist = drill.write_scripts(usual, &mut rng)?;
        let fixed_time = (!usual.time.can_grow).then_some(usual.time.length);

        // Build the run from a dry run of the scripts, because `run_with_lead` takes a schedule.
        // Only its load is used, and the scripts themselves provide the faults.
        let outline = usual
            .with_playlist(playlist.clone(), fixed_time)
            .load_schedule();
        let dry_run = SteeredSchedule {
            faults: outline.ok()?.faults,
            length: usual.time.length.0,
        };
        let run = self.run_with_lead(seed, &lead, dry_run, Intent::Aim(lead.clone()))?;
        Some(ChosenRun {
            plan: run.plan.with_playlist(playlist, fixed_time),
            schedule: None,
            ..run
        })
    }

    /// Returns the run for a stretch. `None` if the soak cannot aim, `--time` has fixed the length
    /// of runs, or the system does not allow this stretch.
    pub(super) fn stretch(&self, seed: u64, stretch: Stretch) -> Option<ChosenRun> {
        let usual = self.swarm.usual();
        if self.memory.is_none() || !usual.time.can_grow {
            return None;
        }
        let playlist = Playlist::new(vec![with_names(usual.system.names(), || {
            stretch.write_script(usual)
        })?]);
        // Skip a stretch whose faults this run would refuse.
        usual
            .with_playlist(playlist.clone(), None)
            .load_schedule()
            .ok()?;

        let load = LoadChoice {
            workload: usual.load.workload.name.to_owned(),
            sizes: stretch.sizes().to_string(),
            settings: Vec::new(),
        };
        let drawn = self
            .swarm
            .steer(seed, &load, (&Schedule::default(), STRETCH_TIME))
            .ok()?;
        let mut plan = drawn.plan.with_playlist(playlist, None);
        // Leave out the burst of contention with which a load usually begins.
        plan.load.pressure = Time::default();
        Some(ChosenRun {
            plan,
            choices: drawn.choices,
            schedule: None,
            intent: Intent::Stretch,
        })
    }

    /// Returns a run with the load of `lead` and these faults, which intercepts the writes of the
    /// lead's node too. `None` if that is not possible: the lead may come from an earlier soak, and
    /// the manifest may have changed since.
    fn run_with_lead(
        &self,
        seed: u64,
        lead: &MomentLead,
        steered: SteeredSchedule,
        intent: Intent,
    ) -> Option<ChosenRun> {
        let schedule = Schedule {
            seed,
            faults: steered.faults,
            last: None,
        };
        let drawn = self
            .swarm
            .steer(seed, &lead.load, (&schedule, steered.length));
        let DrawnPlan { mut plan, choices } = drawn.ok()?;

        self.watch_files(&mut plan, FileWatch::WithWritesOf(parse_node(&lead.node)?));
        Some(ChosenRun {
            plan,
            choices,
            schedule: Some(schedule),
            intent,
        })
    }
}
