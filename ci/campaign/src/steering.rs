//! Chooses each run of `tribunal soak`, and learns from it afterwards. The soak calls
//! `Steering::choose` and `Steering::learn` in turn.
//!
//! A fault at a random time almost never hits the milliseconds in which a node installs a snapshot.
//! So a soak works like a fuzzer. For example:
//!
//! 1. One run keeps n3 down for 12 s under full load. On its return, n3 creates `snap/tmp*`, which
//!    no node has done before.
//! 2. The soak remembers that file operation as a trigger point, which the code calls a *moment*.
//!    It also remembers the *lead*: the node, the load and the outage that led there.
//! 3. A later run repeats the lead, and kills n3 just as it creates that file.
//! 4. The recovery from that kill may show further moments, which later runs target in turn.
//!
//! A moment is a kind of file operation or log line, with numbers and ids masked. Mallory (Meng et
//! al., CCS 2023) and CrashFuzz (Gao et al., ICSE 2023) steer faults in a similar way, by feedback
//! from an instrumented program.
//!
//! # The kinds of run
//!
//! All runs are variations of the *usual* plan, which `tribunal run` would make from the user's
//! options. The `Swarm` makes these variations. They are ordinary plans, scripts and schedules, so
//! a replay needs nothing that the soak has learnt.
//!
//! | run | what it does |
//! |---|---|
//! | opening | the same as `tribunal run` |
//! | blind | random faults, with a varied workload, load and settings |
//! | walk | only the scenario `walk`, with new parameters in each round |
//! | explore | step 1: keeps one node away for 1 to 75 s, under up to 10,000 operations a second |
//! | aim | step 3: injects up to 12 faults at the moments of one lead, rare and untried ones first |
//! | drill | kills a node many times at common moments, such as the start of a new log segment |
//! | stretch | a very large state, very large values, or a minute-long silent cut |
//!
//! A soak begins with its opening; see `advance_opening`. After that it repeats `CYCLE`, a list of
//! *turns* that each ask for one kind of run, and inserts a stretch whenever one is due. A turn may
//! have nothing to do, as when no moment is known yet. A blind run then takes its place.
//!
//! Exploring runs come in *ladders*: one or two runs that keep the same node away for longer and
//! longer, until it needs a snapshot to catch up.
//!
//! A blind run has one to six kinds of fault, and 1, 3 or 6 times the usual number of clients. Its
//! rate is 500, 2,000 or 10,000 operations a second, and 500 with large values.
//!
//! # Limits
//!
//! A soak does not target log lines that it saw only once, files that end in `.pid` or `.lock`, or
//! events that need another fault, such as a full disk. Where system calls cannot be intercepted,
//! it targets only log lines. With `--time`, it leaves out the faults that would keep a node down
//! for too long to fit.
//!
//! # Modules
//!
//! | module | holds |
//! |---|---|
//! | `sightings` | the moments of a finished run, by their leads |
//! | `learning` | adds these moments to the soak's memory |
//! | `ranking` | the pairs of moment and fault that are most worth a try |
//! | `drills`, `stretches` | the scripts of those runs |
//! | `ladder` | the outages of exploring runs |
//! | `overhead` | the time of runs outside their load, which decides how long a load is |
//! | `intent`, `pace`, `schedules` | the purpose of a run, its times, and its faults |

mod drills;
mod intent;
mod ladder;
mod learning;
mod overhead;
mod pace;
mod ranking;
mod schedules;
mod sightings;
mod stretches;

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tribunal_adapter::node_names::with_names;
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{FaultKind, FaultScope, netns, parse_node};
use tribunal_plan::Plan;
use tribunal_plan::scenarios::OnlyRandom;
use tribunal_plan::series::{DrawnParts, FileWatch, SeriesState};
use tribunal_plan::swarm::{DrawnPlan, Swarm};
use tribunal_plan::types::NetKind;
use tribunal_report::coverage::{Choice, DrawnOption};
use tribunal_report::moment_memory::MomentMemory;
use tribunal_report::moment_summary::MomentSummary;
use tribunal_report::moments::{LoadChoice, MomentLead};
use tribunal_report::run::RunReport;
use tribunal_report::scenarios::{ScenarioReport, ScenarioResult};
use tribunal_report::summary::system_label;
use tribunal_scripts::Playlist;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::units::Time;
use tribunal_workload::Judge;

use self::drills::{DrillKind, DrillQueue};
use self::intent::Intent;
use self::ladder::Ladder;
use self::overhead::RunOverhead;
use self::pace::SteeringPace;
use self::ranking::AIMED_KINDS;
use self::schedules::SteeredSchedule;
use self::stretches::{STRETCH_TIME, Stretch, StretchQueue};

/// A place in the order of a soak's runs, with the kind of run that it asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Turn {
    Blind,
    Explore,
    Aim,
    /// Becomes a blind turn if the soak cannot play the scenario `walk`.
    Walk,
    /// Becomes an aimed turn if no such drill is waiting.
    Drill(DrillKind),
}

/// The order that the runs of a soak repeat. Blind runs cover everything that no moment leads to:
/// the other kinds of fault and of workload, and faults on many nodes.
const CYCLE: [Turn; 13] = [
    Turn::Blind,
    Turn::Explore,
    Turn::Aim,
    Turn::Walk,
    Turn::Blind,
    Turn::Aim,
    Turn::Drill(DrillKind::Rollover),
    Turn::Walk,
    Turn::Blind,
    Turn::Drill(DrillKind::CatchUp),
    Turn::Explore,
    Turn::Aim,
    Turn::Walk,
];

/// The turns that come first if the time after the opening is too short for a whole cycle.
const SHORT_CYCLE: [Turn; 4] = [Turn::Walk, Turn::Explore, Turn::Aim, Turn::Walk];

/// The opening gets the soak's time divided by this, but at least `OPENING_MIN`, which is the
/// length of a quick system's default run. `time_for_scenarios` limits later runs in the same way.
const OPENING_DIVISOR: u32 = 3;
const OPENING_MIN: Duration = Duration::from_secs(60);

/// In the end, even the best aimed run only repeats faults that were tried at their moments before.
/// Only one in this many aimed turns makes such a run, and blind runs take the others.
const REPETITION_PERIOD: usize = 3;

/// One in this many blind runs also plays the built-in scenarios. The others have more time for
/// random faults.
const SCRIPT_PERIOD: usize = 3;

/// The length of a walk. It is long enough that the start and the final reads take little of the
/// run.
const WALK_TIME: Duration = Duration::from_secs(50);

/// The number of failed starts after which the soak stops intercepting file operations. A single
/// failure would prove nothing, because a start can fail for other reasons.
const FAILED_STARTS_MAX: u32 = 3;

/// A constant that is mixed into a run's seed, so that steering has its own random numbers.
const STREAM: u64 = 0x73_7465_6572;

/// The next run of a soak.
pub struct ChosenRun {
    pub plan: Plan,
    /// The options that the soak chose, for its summary.
    pub choices: Vec<Choice>,
    /// The run's faults. Without a schedule, the plan has scripts or generates its own faults.
    pub schedule: Option<Schedule>,
    /// The purpose of the run, which decides what `learn` takes from it.
    intent: Intent,
}

/// The state of a soak, from which it chooses each run.
pub struct Steering {
    swarm: Swarm,
    /// With `--shard`, a soak is split into parts that run side by side. This is the index of this
    /// part, from 0.
    shard: usize,
    shard_count: usize,
    /// The moments that this and earlier soaks have seen. `None` if the soak cannot aim.
    memory: Option<MomentMemory>,
    memory_file: PathBuf,
    /// The total time of the earlier soaks that have added to `memory`.
    seconds_before: f64,
    /// The scenarios that the opening runs have reached; `None` once these runs are over.
    opening: Option<BTreeSet<String>>,
    /// The number of turns of `CYCLE` that have been taken since the opening.
    cycle_turns: usize,
    /// The numbers of blind and of exploring runs so far.
    blind_runs: usize,
    explorations: usize,
    /// The number of aimed turns that had nothing new to try.
    repeating_turns: usize,
    /// The ladder whose next run is still to come.
    ladder: Option<Ladder>,
    drills: DrillQueue,
    stretches: StretchQueue,
    interception: Interception,
    overhead: RunOverhead,
    /// The time of the whole soak, and the part of it that is left.
    limit: Duration,
    time_left: Duration,
    /// The turns of `SHORT_CYCLE` that are left. They come before those of `CYCLE`.
    extra_turns: VecDeque<Turn>,
}

/// The soak's knowledge of whether nodes work while their file operations are intercepted. A node
/// that uses `sudo` does not. A run with interception is *watched*.
///
/// `learn` updates this after a run that has reached its load, and `excuse_failed_start` after one
/// that has not.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Interception {
    /// No run has reached its load yet.
    Untried,
    /// The nodes have started only in runs that were not watched. So if they fail to start in a
    /// watched run, the interception is the suspect.
    InDoubt { failed_starts: u32 },
    /// A watched run has reached its load.
    Works,
    /// This host cannot intercept, or `FAILED_STARTS_MAX` watched runs have failed to start.
    Impossible,
}

impl ChosenRun {
    /// Returns a run whose faults come from its plan, and are aimed at no moment.
    pub fn blind(DrawnPlan { plan, choices }: DrawnPlan) -> ChosenRun {
        ChosenRun {
            plan,
            choices,
            schedule: None,
            intent: Intent::Blind,
        }
    }

    fn is_watched(&self) -> bool {
        self.plan.series.watches_files()
    }

    /// Returns the workload, sizes and settings of this run, which become part of the lead of each
    /// of its moments.
    fn load_choice(&self) -> LoadChoice {
        let settings = self
            .choices
            .iter()
            .filter(|it| it.option == DrawnOption::Settings);
        LoadChoice {
            workload: self.plan.load.workload.name.to_owned(),
            sizes: self.plan.load.sizes.to_string(),
            settings: settings.map(|it| it.value.clone()).collect(),
        }
    }
}

impl Steering {
    /// Continues from the moments that earlier soaks have saved in `out`. The soak is shard `part`
    /// of `parts`, counted from 1, and has the time `limit`.
    pub fn new(
        swarm: Swarm,
        out: &Path,
        (part, parts): (usize, usize),
        limit: Duration,
    ) -> anyhow::Result<Steering> {
        let usual = swarm.usual();
        let system = system_label(usual.system.name(), usual.system.bug.as_deref());
        let memory_file = MomentMemory::file_in(out, &system);

        let faults = aimable_kinds(&swarm);
        let mut memory = None;
        if !faults.is_empty() {
            let earlier = MomentMemory::read(&memory_file)?;
            let known = memory.insert(earlier.unwrap_or_else(|| MomentMemory::new(system)));
            known.faults.extend(faults);
        }

        Ok(Steering {
            shard: part - 1,
            shard_count: parts,
            seconds_before: memory.as_ref().map_or(0.0, |it| it.seconds),
            // `lacking` returns the reason, if any, why this host cannot intercept file operations.
            interception: match FaultScope::Disks.lacking(&[]) {
                Some(_) => Interception::Impossible,
                None => Interception::Untried,
            },
            opening: if usual.faults.has_scripts() {
                Some(BTreeSet::new())
            } else {
                None
            },
            // The first argument selects the first stretch, so that each shard begins with another.
            stretches: StretchQueue::new((usual.seed as usize).wrapping_add(part), limit),
            swarm,
            memory,
            memory_file,
            cycle_turns: 0,
            blind_runs: 0,
            explorations: 0,
            repeating_turns: 0,
            ladder: None,
            drills: DrillQueue::default(),
            overhead: RunOverhead::default(),
            limit,
            time_left: limit,
            extra_turns: VecDeque::new(),
        })
    }

    pub fn swarm(&self) -> &Swarm {
        &self.swarm
    }

    pub fn blind_runs(&self) -> u32 {
        self.blind_runs as u32
    }

    pub fn summary(&self) -> Option<MomentSummary> {
        Some(MomentSummary::new(
            self.memory.as_ref()?,
            self.memory_file.clone(),
        ))
    }

    /// Returns the next run: the opening, a stretch that is due, or the run of the next turn.
    pub fn choose(&mut self, seed: u64) -> ChosenRun {
        if self.opening.is_some() {
            let mut drawn = self.swarm.opening(seed);
            // `most` limits the time of a run that would otherwise go on until it has played every
            // scenario.
            drawn.plan.time.most = self.time_for_scenarios();
            return ChosenRun {
                intent: Intent::Opening,
                ..ChosenRun::blind(drawn)
            };
        }

        let passed = self.limit - self.time_left;
        while let Some(stretch) = self.stretches.take_due(passed, self.time_left) {
            if let Some(run) = self.stretch(seed, stretch) {
                return run;
            }
        }

        let extra = self.extra_turns.pop_front();
        let steered = match extra.unwrap_or_else(|| self.next_turn()) {
            Turn::Blind => None,
            Turn::Walk => self.walk(seed),
            Turn::Explore => self.explore(seed).or_else(|| self.aim(seed)),
            Turn::Aim => self.aim(seed),
            Turn::Drill(kind) => self.drill(seed, kind).or_else(|| self.aim(seed)),
        };
        // Extra turns do not advance the cycle.
        self.cycle_turns += usize::from(extra.is_none());
        // A blind run fills any turn that has nothing to do.
        steered.unwrap_or_else(|| self.draw_blind(seed))
    }

    /// Estimates the time of the next run. `None` during the opening.
    pub fn next_run_time(&self) -> Option<Duration> {
        if self.opening.is_some() {
            return None;
        }
        Some(self.overhead.mean()? + self.least_load_time().max(self.swarm.usual().time.length.0))
    }

    /// Returns the longest time that one run may spend on the built-in scenarios.
    fn time_for_scenarios(&self) -> Duration {
        OPENING_MIN.max(self.time_left / OPENING_DIVISOR)
    }

    /// Returns the shortest time of load that is worth the start and the checks of a run. For a
    /// slow system, that time is long. But the runs of `SHORT_CYCLE` should still fit, so their
    /// loads together may take at most half of the time that is left.
    fn least_load_time(&self) -> Duration {
        let share = self.time_left / (2 * SHORT_CYCLE.len() as u32);
        self.overhead
            .least_load()
            .min(Duration::from_secs(share.as_secs()))
    }

    /// Returns the next turn of `CYCLE`, unless an urgent ladder changes the order.
    ///
    /// A ladder is urgent if the outages of its first run may have been too short to make the node
    /// need a snapshot. Its second run then borrows the next turn that is neither blind nor a walk.
    /// The soak has now explored more often than `CYCLE` asks for. So it pays the turn back, by
    /// aiming in a later exploring turn.
    fn next_turn(&self) -> Turn {
        let turns_so_far = CYCLE.iter().cycle().take(self.cycle_turns + 1);
        let exploring_turns = turns_so_far.filter(|turn| **turn == Turn::Explore).count();
        // `exploring_turns` includes the current turn, which `explorations` does not count yet.
        let has_explored_ahead = self.explorations >= exploring_turns;
        match CYCLE[self.cycle_turns % CYCLE.len()] {
            Turn::Blind => Turn::Blind,
            Turn::Walk => Turn::Walk,
            _ if self.ladder.as_ref().is_some_and(|it| it.is_urgent) => Turn::Explore,
            Turn::Explore if !has_explored_ahead => Turn::Explore,
            Turn::Explore | Turn::Aim => Turn::Aim,
            Turn::Drill(kind) => Turn::Drill(kind),
        }
    }

    /// Returns a run with random faults and options.
    fn draw_blind(&mut self, seed: u64) -> ChosenRun {
        let mut drawn = self.swarm.draw(seed, self.among_shards(self.blind_runs));
        self.blind_runs += 1;
        if !self.blind_runs.is_multiple_of(SCRIPT_PERIOD) {
            // Turn off the scenarios for this run, with the soak as the reason.
            drawn
                .plan
                .faults
                .only_random
                .get_or_insert(OnlyRandom::Soak);
        }
        drawn.plan.time = drawn.plan.time.at_least(self.least_load_time());
        drawn.plan.time.most = self.time_for_scenarios();

        // Look for moments among the file operations, but only after the first turn of the cycle.
        // That run shows whether the nodes start without interception; see `Interception::InDoubt`.
        // `choose` has already counted the current turn.
        let is_after_first_turn = self.cycle_turns > 1;
        if self.memory.is_some() && is_after_first_turn {
            self.watch_files(&mut drawn.plan, FileWatch::WithoutWrites);
        }
        ChosenRun::blind(drawn)
    }

    /// Returns a run that only walks. `None` if the soak has no scripts, or its system cannot walk.
    fn walk(&self, seed: u64) -> Option<ChosenRun> {
        // Begin with the usual plan, as the opening does.
        let mut drawn = self.swarm.opening(seed);
        let plan = &mut drawn.plan;
        if !plan.faults.has_scripts() || !plan.can_walk() {
            return None;
        }

        plan.faults.is_only_walk = true;
        // The time can grow unless the user has set `--time`.
        if plan.time.can_grow {
            let time = WALK_TIME
                .max(self.least_load_time())
                .min(self.time_for_scenarios());
            plan.time.length = Time(time);
            plan.time.most = time;
        }

        // A run must normally inject every kind of fault in its plan. The walk leaves some kinds to
        // the soak's other runs. So mark the kinds as the soak's choice, which lifts that demand.
        plan.series = SeriesState::InSeries(DrawnParts {
            has_faults: true,
            ..DrawnParts::default()
        });
        Some(ChosenRun::blind(drawn))
    }

    /// Returns the next run of the current ladder of outages, or begins a new ladder.
    fn explore(&mut self, seed: u64) -> Option<ChosenRun> {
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
    /// the faults to inject at its moments. `None` leaves the turn to a blind run.
    fn aim(&mut self, seed: u64) -> Option<ChosenRun> {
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

        // Every pair of a moment and a fault in this run may have been tried before.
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
    fn drill(&mut self, seed: u64, kind: DrillKind) -> Option<ChosenRun> {
        let drill = self.drills.take(kind)?;
        let lead = drill.lead.clone();

        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ STREAM);
        let usual = self.swarm.usual();
        let playlist = drill.write_scripts(usual, &mut rng)?;
        let fixed_time = (!usual.time.can_grow).then_some(usual.time.length);

        // A drill needs the same full load as an aimed run. `run_with_lead` builds that, but takes
        // a schedule and not scripts. So give it a stand-in with the faults of the scripts, and put
        // the scripts in its place afterwards.
        let outline = usual
            .with_playlist(playlist.clone(), fixed_time)
            .load_schedule();
        let stand_in = SteeredSchedule {
            faults: outline.ok()?.faults,
            length: usual.time.length.0,
        };
        let run = self.run_with_lead(seed, &lead, stand_in, Intent::Aim(lead.clone()))?;
        Some(ChosenRun {
            plan: run.plan.with_playlist(playlist, fixed_time),
            schedule: None,
            ..run
        })
    }

    /// Returns the run for a stretch. `None` if the soak cannot aim, `--time` has fixed the length
    /// of runs, or the system does not allow this stretch.
    fn stretch(&self, seed: u64, stretch: Stretch) -> Option<ChosenRun> {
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

    /// Returns a run with the load of `lead` and these faults, in which the writes of the lead's
    /// node are watched too. `None` if that is not possible: the lead may come from an earlier
    /// soak, and the manifest may have changed since.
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

    fn watch_files(&self, plan: &mut Plan, watch: FileWatch) {
        if self.interception != Interception::Impossible {
            plan.series.watch_files(watch);
        }
    }

    /// Converts an index within this shard to an index among all shards, so that no two shards make
    /// the same choice. With three shards, the second has the indices 1, 4, 7, and so on.
    fn among_shards(&self, index: usize) -> usize {
        index * self.shard_count + self.shard
    }

    /// Returns the times of exploring and aimed runs, fitted to the measured speed of the system.
    fn pace(&self) -> SteeringPace {
        let restart_ms = self.memory.as_ref().map_or(0, |it| it.restart_ms);
        SteeringPace::new(
            self.swarm.usual(),
            Duration::from_millis(restart_ms),
            self.least_load_time(),
        )
    }

    /// Records that a run never reached its load. Returns a reason to discard the run, if the
    /// interception of its file operations may be the only cause.
    pub fn excuse_failed_start(&mut self, run: &ChosenRun) -> Option<&'static str> {
        let Interception::InDoubt { failed_starts } = self.interception else {
            return None;
        };
        if !run.is_watched() {
            return None;
        }

        let failed_starts = failed_starts + 1;
        if failed_starts < FAILED_STARTS_MAX {
            self.interception = Interception::InDoubt { failed_starts };
            return Some("the nodes did not start while their calls on files were intercepted");
        }
        self.interception = Interception::Impossible;
        Some(
            "the nodes do not start while their calls on files are intercepted, so faults now target only log lines",
        )
    }

    /// Decides after an opening run whether to repeat it. It is repeated if some scenario has not
    /// been reached yet, the last run has reached a new one, and there is time. Otherwise the
    /// opening ends, and a short soak gets `SHORT_CYCLE`.
    ///
    /// With `--faults all`, the opening is never repeated. One run then takes minutes, and spends
    /// half of its time on random faults. A second would leave a short soak no time to aim, so the
    /// missing scenarios are left to blind runs.
    fn advance_opening(&mut self, scenarios: &[ScenarioReport]) {
        let Some(reached) = &mut self.opening else {
            return;
        };
        let with = |result| scenarios.iter().filter(move |it| it.result == result);

        let reached_before = reached.len();
        reached.extend(with(ScenarioResult::Reached).map(|it| it.name.clone()));
        let is_complete = with(ScenarioResult::NotReached).all(|it| reached.contains(&it.name));
        let passed = self.limit - self.time_left;
        // Repeat the opening only if a second run like the first would fit into its share.
        let is_too_long =
            self.swarm.usual().faults.has_all_kinds || 2 * passed > self.limit / OPENING_DIVISOR;
        if !is_complete && !is_too_long && reached.len() > reached_before {
            return;
        }

        self.opening = None;
        let cycle_time = CYCLE.len() as u32 * self.next_run_time().unwrap_or(passed);
        if cycle_time > self.time_left {
            self.extra_turns = SHORT_CYCLE.into();
        }
    }

    /// Learns from a finished run, whose folder must still exist. `passed` is the soak's time so
    /// far.
    pub fn learn(
        &mut self,
        run: &ChosenRun,
        report: &RunReport,
        passed: Duration,
    ) -> anyhow::Result<()> {
        self.time_left = self.limit.saturating_sub(passed);

        // Only valid runs show the usual overhead, because the others wait for time limits.
        if report.verdict == Conclusion::Valid {
            self.overhead.add(&report.phases);
        }
        self.advance_opening(&report.scenarios);

        if report.load_phase().is_some() {
            self.interception = match self.interception {
                _ if run.is_watched() => Interception::Works,
                Interception::Untried => Interception::InDoubt { failed_starts: 0 },
                known => known,
            };
        }

        let (usual, pace) = (self.swarm.usual(), self.pace());
        let Some(memory) = &mut self.memory else {
            return Ok(());
        };

        memory.seconds = self.seconds_before + passed.as_secs_f64();
        let moments_by_lead =
            sightings::collect(&run.plan, report, &run.load_choice(), &run.intent);
        // Take drills only from an exploring run, which is sure to have the full load. It also
        // usually has the small thresholds that the manifest lists under `[vary]`, which make new
        // segments and snapshots frequent.
        if let Intent::Explore(ladder) = &run.intent {
            self.drills.add(&moments_by_lead, &ladder.lead().node);
        }

        // Add the moments to the memory. New kinds of file operation after an outage suggest that
        // the node has installed a snapshot, so they decide whether the ladder goes on.
        let can_repeat = |lead: &MomentLead| schedules::can_repeat(usual, lead, pace);
        let leads_with_new_calls = learning::learn(
            memory,
            &run.plan,
            report,
            &run.intent,
            moments_by_lead,
            can_repeat,
        );
        if let Intent::Explore(ladder) = &run.intent {
            self.ladder = ladder.next(report, &leads_with_new_calls);
        }

        // Another shard may use the same folder.
        if self.shard_count > 1
            && let Some(other) = MomentMemory::read(&self.memory_file)?
        {
            memory.join(other);
        }
        memory.write(&self.memory_file)
    }
}

/// Gives a soak the virtual network (`Switch`) if it has time for the stretches, and this host
/// allows it. By default, the nodes of a built-in system talk through proxies. These cannot delay
/// or drop packets, which two of the three stretches need.
pub fn prefer_switch(plan: &mut Plan, limit: Duration) {
    let system = &mut plan.system;
    let would_get_proxies = system.net == NetKind::Auto && system.info.is_built_in();
    // In a short soak, the first stretch is due halfway, and must fit into the second half.
    let has_stretches = plan.faults.is_default && plan.time.can_grow && limit / 2 >= STRETCH_TIME;
    if would_get_proxies && has_stretches && (netns::is_inside() || netns::probe().is_ok()) {
        system.net = NetKind::Switch;
    }
}

/// The kinds of fault that a soak may aim. Empty if it cannot aim.
fn aimable_kinds(swarm: &Swarm) -> Vec<FaultKind> {
    let usual = swarm.usual();
    // A workload that checks failure detectors needs faults with its own timing, so none can be
    // aimed.
    if !swarm.can_steer() || usual.system.info.is_remote() || usual.checks.judge == Judge::Detection
    {
        return Vec::new();
    }

    let kinds = AIMED_KINDS.into_iter().map(|(kind, _)| kind);
    kinds
        .filter(|kind| usual.faults.kinds.0.contains(kind))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_plan::UserOptions;

    use super::*;

    fn steering_with(fields: serde_json::Value, out: &Path) -> Steering {
        let options: UserOptions = serde_json::from_value(fields).unwrap();
        let usual = Plan::resolve(&options).unwrap();
        Steering::new(
            Swarm::new(options, usual).unwrap(),
            out,
            (1, 1),
            Duration::from_secs(360),
        )
        .unwrap()
    }

    /// After its opening runs.
    fn steering_of_raft(out: &Path) -> Steering {
        let mut steering = steering_with(json!({ "system": "raft" }), out);
        assert!(steering.choose(1).plan.faults.has_scripts());
        steering.advance_opening(&[]);
        steering
    }

    #[test]
    fn the_first_run_is_blind_and_a_later_soak_aims_at_what_an_earlier_one_has_learnt() {
        use tribunal_report::testing::{add, lead_at, line};

        let out = tempfile::tempdir().unwrap();
        let third_run = || {
            let mut steering = steering_of_raft(out.path());
            let [first, _, third] = [1, 2, 3].map(|seed| steering.choose(seed).schedule);
            assert_eq!(first, None);
            third.map(|schedule| schedule.to_json())
        };
        assert_eq!(third_run(), None);

        let mut memory = MomentMemory::new("raft".to_owned());
        add(&mut memory, &lead_at("n2"), &line("became leader"), 2);
        memory
            .write(&MomentMemory::file_in(out.path(), "raft"))
            .unwrap();
        let schedule = third_run().unwrap();
        assert!(
            schedule.contains(r#""after":{"log":"became leader"}"#),
            "{schedule}"
        );
    }

    #[test]
    fn the_opening_run_is_repeated_for_a_missing_scenario_unless_it_has_all_faults() {
        let scenarios: Vec<ScenarioReport> = serde_json::from_value(json!([
            { "name": "crash", "result": "reached", "times": 1 },
            { "name": "failover", "result": "not reached", "times": 0 },
        ]))
        .unwrap();

        for (faults, is_repeated) in [("kill,pause", true), ("all", false)] {
            let out = tempfile::tempdir().unwrap();
            let fields = json!({ "system": "raft", "faults": faults });
            let mut steering = steering_with(fields, out.path());
            assert!(steering.choose(1).plan.faults.has_scripts());

            steering.advance_opening(&scenarios);
            let second = steering.choose(2).plan;
            assert_eq!(second.faults.has_scripts(), is_repeated, "{faults}");
        }
    }

    #[test]
    fn a_short_soak_of_a_slow_system_keeps_time_for_the_walk_and_aimed_faults() {
        let out = tempfile::tempdir().unwrap();
        let mut steering = steering_with(json!({ "system": "raft" }), out.path());
        assert_eq!(steering.choose(1).plan.time.most, Duration::from_secs(120));

        steering.time_left = Duration::from_secs(200);
        steering.advance_opening(&[]);
        assert!(steering.choose(2).plan.faults.is_only_walk);
        assert!(matches!(steering.choose(3).intent, Intent::Explore(_)));
    }

    #[test]
    fn the_opening_run_is_followed_by_a_blind_run() {
        let out = tempfile::tempdir().unwrap();
        let mut steering = steering_with(json!({ "system": "raft" }), out.path());
        assert!(matches!(steering.choose(1).intent, Intent::Opening));

        steering.advance_opening(&[]);
        assert!(matches!(steering.choose(2).intent, Intent::Blind));
    }

    #[test]
    fn blind_runs_take_most_turns_when_every_pair_was_tried() {
        use tribunal_report::testing::{add, lead_at, line};

        let out = tempfile::tempdir().unwrap();
        let mut steering = steering_of_raft(out.path());
        let memory = steering.memory.as_mut().unwrap();
        add(memory, &lead_at("n2"), &line("became leader"), 2);
        memory.situations[0].targets[0].tried = AIMED_KINDS.map(|(kind, _)| (kind, 1)).into();

        let are_aimed = [1, 2, 3, 4].map(|seed| steering.aim(seed).is_some());
        assert_eq!(are_aimed, [false, false, true, false]);
    }

    #[test]
    fn nodes_that_never_start_under_interception_are_spared_it() {
        let out = tempfile::tempdir().unwrap();
        let mut steering = steering_of_raft(out.path());
        steering.interception = Interception::InDoubt { failed_starts: 0 };

        let excused = (0..7).map(|seed| {
            let run = steering.choose(seed);
            steering.excuse_failed_start(&run).is_some()
        });
        assert_eq!(
            Vec::from_iter(excused),
            [false, true, true, false, true, false, false]
        );
    }
}
