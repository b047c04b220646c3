//! Chooses each run of `tribunal soak`, and learns from it afterwards. The soak calls
//! `Steering::choose` and `Steering::learn` in turn.
//!
//! A fault at a random time almost never hits the milliseconds in which a node installs a snapshot.
//! So a soak works like a fuzzer. For example:
//!
//! 1. One run keeps n3 down for 12 s under full load. On its return, n3 creates `snap/tmp*`, which
//!    no node has done before.
//! 2. The soak remembers that file operation as a trigger point (a `Moment` in the code).
//!    It also remembers the *lead*: the node, the load and the outage that led there.
//! 3. A later run repeats the lead, and kills n3 just as it creates that file.
//! 4. The recovery from that kill may show further trigger points, which later runs target in turn.
//!
//! A trigger point is a kind of file operation or log line, with numbers and ids masked. Mallory
//! (Meng et al., CCS 2023) and CrashFuzz (Gao et al., ICSE 2023) steer faults in a similar way, by
//! feedback from an instrumented program.
//!
//! # The kinds of run
//!
//! All runs are variations of the *usual* plan, which `tribunal run` would make from the user's
//! options. The `Swarm` makes these variations. They are ordinary plans, scripts and schedules, so
//! a replay needs nothing that the soak has learnt.
//!
//! | run | does |
//! |---|---|
//! | opening | the same as `tribunal run` |
//! | blind | random faults, with a varied workload, load and settings |
//! | walk | only the scenario `walk`, with new parameters in each round |
//! | explore | step 1: keeps one node away for 1 to 75 s, under up to 10,000 operations a second |
//! | aim | step 3: injects up to 12 faults at the trigger points of one lead, rare and untried ones first |
//! | drill | kills a node many times at common trigger points, such as the start of a new log segment |
//! | stretch | a very large state, very large values, or a minute-long silent cut |
//!
//! A soak begins with its opening. After that, the other kinds take turns, and a stretch comes
//! whenever one is due.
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
//! | `turns` | the order of the runs |
//! | `time_budget`, `overhead` | the time for the opening and for each later run |
//! | `blind_runs`, `steered_runs` | the plans of the runs |
//! | `interception` | the test of whether nodes work while their file operations are intercepted |
//! | `sightings` | the trigger points of a finished run, by their leads |
//! | `learning` | the rules for adding these to the soak's memory |
//! | `ranking` | the pairs of trigger point and fault that are most worth a try |
//! | `drills`, `stretches` | the scripts of those runs |
//! | `ladder` | the outages of exploring runs |
//! | `intent`, `pace`, `schedules` | the purpose of a run, its times, and its faults |

mod blind_runs;
mod drills;
mod intent;
mod interception;
mod ladder;
mod learning;
mod overhead;
mod pace;
mod ranking;
mod schedules;
mod sightings;
mod steered_runs;
mod stretches;
mod time_budget;
mod turns;

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{FaultKind, netns};
use tribunal_plan::Plan;
use tribunal_plan::swarm::{DrawnPlan, Swarm};
use tribunal_plan::types::NetKind;
use tribunal_report::coverage::{Choice, DrawnOption};
use tribunal_report::moment_memory::MomentMemory;
use tribunal_report::moment_summary::MomentSummary;
use tribunal_report::moments::{LoadChoice, MomentLead};
use tribunal_report::run::RunReport;
use tribunal_report::summary::system_label;
use tribunal_terminal::exit::Conclusion;
use tribunal_workload::Judge;

use self::drills::DrillQueue;
use self::intent::Intent;
use self::interception::Interception;
use self::ladder::Ladder;
use self::overhead::RunOverhead;
use self::pace::SteeringPace;
use self::ranking::AIMED_KINDS;
use self::stretches::{STRETCH_TIME, StretchQueue};
use self::turns::Turn;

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
    /// The trigger points that this and earlier soaks have seen. `None` if the soak cannot aim.
    memory: Option<MomentMemory>,
    memory_file: PathBuf,
    /// The total time of the earlier soaks that have added to `memory`.
    seconds_before: f64,
    /// The scenarios that the opening runs have reached; `None` once these runs are over.
    opening: Option<BTreeSet<String>>,
    /// The number of turns of the cycle that have been taken since the opening.
    cycle_turns: usize,
    /// The numbers of blind and of exploring runs so far.
    blind_runs: usize,
    explorations: usize,
    /// The number of aimed turns that had nothing new to try.
    repeating_turns: usize,
    /// The series of exploring runs whose next run is still to come.
    ladder: Option<Ladder>,
    drills: DrillQueue,
    stretches: StretchQueue,
    interception: Interception,
    overhead: RunOverhead,
    /// The time of the whole soak, and the part of it that is left.
    limit: Duration,
    time_left: Duration,
    /// The turns that a short soak takes before those of the cycle.
    extra_turns: VecDeque<Turn>,
}

impl ChosenRun {
    /// Returns a run whose faults come from its plan, and are aimed at no trigger point.
    pub fn blind(DrawnPlan { plan, choices }: DrawnPlan) -> ChosenRun {
        ChosenRun {
            plan,
            choices,
            schedule: None,
            intent: Intent::Blind,
        }
    }

    /// Returns the workload, sizes and settings of this run, which become part of the lead of each
    /// of its trigger points.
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
    /// Continues from the trigger points that earlier soaks have saved in `out`. The soak is shard
    /// `part` of `parts`, counted from 1, and has the time `limit`.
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
            interception: Interception::on_this_host(),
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
        self.take_turn(seed)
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
            self.interception = self.interception.after_start_of(run);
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

        // Add the trigger points to the memory. New kinds of file operation after an outage suggest
        // that the node has installed a snapshot, so they decide whether the ladder goes on.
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
    use tribunal_report::scenarios::ScenarioReport;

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
