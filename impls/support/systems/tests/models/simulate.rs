//! Tests that simulations are deterministic, accept correct protocols, and find seeded bugs.

use std::ops::ControlFlow;
use std::time::Duration;

use crate::models::catalogue::named;
use crate::models::example_systems::{Commitment, Decree, Leased};
use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::*;
use tribunal_paxos::model::PaxosSystem;
use tribunal_raft::model::RaftSystem;
use tribunal_search::coverage::ActionKind;
use tribunal_search::object::NoObject;
use tribunal_search::report::{PropertyKind, PropertyReport, PropertyResult, Verdict};
use tribunal_search::simulate::{Fault, PROGRESS, Progress, Report, audit, simulate, trace};
use tribunal_search::system::{ClientOp, Goal, Property, SeedParams};
use tribunal_search::{Bounds, Cluster, Limit, ModelSystem, Seeds, SimulateOptions};
use tribunal_two_phase::model::TwoPhaseSystem;
use tribunal_zab::model::ZabSystem;

fn options(bug: Option<&str>, last: u64) -> SimulateOptions {
    SimulateOptions {
        bug: bug.map(str::to_owned),
        seeds: Seeds { first: 1, last },
        timeout: None,
        threads: 2,
    }
}

const LONG_SEED: u64 = 100;

fn only_seed(bug: Option<&str>, seed: u64) -> SimulateOptions {
    let mut options = options(bug, seed);
    options.seeds.first = seed;
    options
}

fn simulated<S: ModelSystem>(options: &SimulateOptions) -> Report {
    simulate::<S>(options, &mut |_| ControlFlow::Continue(())).expect("a simulation")
}

/// Simulates a shipped system.
fn shipped(name: &str, options: &SimulateOptions) -> Report {
    let simulated = named(name).simulate(options, &mut |_| ControlFlow::Continue(()));
    simulated.expect("a simulation")
}

fn violated(report: &Report) -> &PropertyReport {
    let mut properties = report.properties.iter();
    let violated = properties.find(|each| each.result == PropertyResult::Violated);
    violated.unwrap_or_else(|| panic!("nothing is violated: {report:#?}"))
}

fn does_not_depend_on_threads(bugs: &[Option<&str>], seeds: u64) {
    for bug in bugs.iter().copied() {
        let on = |threads| {
            let report = shipped(
                "raft",
                &SimulateOptions {
                    threads,
                    ..options(bug, seeds)
                },
            );
            let failing = report.failing.as_ref().map(|failing| failing.seed);
            let paths: Vec<_> = report
                .properties
                .into_iter()
                .map(|each| each.path)
                .collect();
            (
                report.verdict,
                failing,
                report.seeds_run,
                report.counts,
                report.digest,
                paths,
            )
        };
        let alone = on(1);
        assert_eq!(alone, on(2), "{bug:?}");
        assert_eq!(alone, on(5), "{bug:?}");
    }
}

/// Seeded bugs, each with the property by which a simulation finds it first.
const FOUND: [(&str, &str); 6] = [
    ("vote-cleared-by-same-term-append", "A Vote Stays"),
    (
        "commit-earlier-term-by-counting",
        "Leaders Commit Their Own Term",
    ),
    ("commit-past-matched-prefix", "State Machine Safety"),
    ("local-read-at-leader", "Linearizability"),
    (
        "follower-acks-before-sync",
        "Durability of Acknowledged Writes",
    ),
    ("prevote-reply-counted-as-vote", "Leader Completeness"),
];

/// A spare node is promoted, logs its own removal, and restarts with a commit index of 0. It must lead to
/// commit that removal.
#[test]
fn a_leader_whose_promotion_and_removal_are_both_open_need_not_step_down() {
    let report = shipped("raft", &only_seed(None, 1_799_073_373_603));
    assert!(report.failing.is_none(), "{report:?}");
}

/// The nodes wait for a lease to end, and meanwhile refuse every operation that the clients have left.
#[test]
fn a_core_whose_clients_have_run_out_of_operations_has_not_stalled() {
    let report = shipped("paxos", &only_seed(None, 4_359_769_762_592_818));
    assert!(report.failing.is_none(), "{report:?}");
    assert_eq!(report.counts.healed, 1);
}

#[test]
fn a_seeded_bug_is_found_with_a_shortened_path() {
    are_found(&FOUND[..1]);
}

fn are_found(wrong: &[(&str, &str)]) {
    for (bug, property) in wrong.iter().copied() {
        let report = shipped("raft", &options(Some(bug), 3_000));
        assert_eq!(report.verdict, Verdict::Invalid, "{bug}");
        let violated = violated(&report);
        assert_eq!(violated.name, property, "{bug}");
        let failing = report.failing.as_ref().expect("a failing seed");
        assert!(!failing.conditions.is_empty());
        let steps = violated.path.len();
        assert!(steps < failing.drawn, "{bug}: {steps} of {}", failing.drawn);
    }
}

#[test]
fn a_failing_seed_fails_alone_by_the_same_path() {
    let many = shipped("raft", &options(Some("vote-not-persisted"), 3_000));
    let seed = many.failing.as_ref().expect("a failing seed").seed;
    let alone = shipped(
        "raft",
        &SimulateOptions {
            seeds: Seeds {
                first: seed,
                last: seed,
            },
            ..options(Some("vote-not-persisted"), seed)
        },
    );
    assert_eq!(violated(&many).path, violated(&alone).path);
}

/// Asserts that an example is valid, and that its seeded bug `hasty` violates `property`. Between
/// them, the examples cover sessions, clocks, and every wrong gate.
fn right_is_valid_and_hasty_is_not<S: ModelSystem>(property: &str) {
    let right = simulated::<S>(&options(None, 300));
    assert_eq!(right.verdict, Verdict::Valid, "{right:#?}");
    let hasty = simulated::<S>(&options(Some("hasty"), 3_000));
    assert_eq!(violated(&hasty).name, property);
}

/// A state machine that answers by itself. With the seeded bug, it is silent forever after a crash.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Echo {
    silent: bool,
}

impl Machine for Echo {
    const NAME: &'static str = "echo";
    const FORMAT: u32 = 1;
    const CHANNEL: Channel = Channel::Unordered;
    const CLOCK: ClockUse = ClockUse::Untimed;
    type Config = Option<&'static str>;
    type Message = ();
    type Timer = ();
    type Request = ();
    type Response = ();
    type Record = ();
    type Durable = bool;

    fn apply(durable: &mut bool, (): &()) {
        *durable = true;
    }

    fn recover(context: Context<'_, Self>, started: &bool, out: &mut Outputs<Self>) -> Self {
        out.persist(vec![()]);
        let silent = match *context.config {
            Some("mute") => true,
            Some("drowsy") => !*started,
            Some(_) => *started,
            None => false,
        };
        Echo { silent }
    }

    fn step(&mut self, _: Context<'_, Self>, input: Input<Self>, out: &mut Outputs<Self>) {
        if let Input::Request { id, .. } = input
            && !self.silent
        {
            out.answer(id, Outcome::Ok(()), Gate::Now);
        }
    }

    fn view(&self, _: &Self::Config) -> View {
        View::default()
    }
}

#[derive(Clone, Debug)]
struct Echoes {
    operations: usize,
    bug: Option<&'static str>,
}

const fn bug(name: &'static str) -> Bug {
    Bug {
        name,
        about: "",
        source: "own: for tests",
        property: PROGRESS,
        hosts: &[],
        check_args: &[],
        run_args: &[],
    }
}

impl ModelSystem for Echoes {
    type Machine = Echo;
    type Operation = ();
    type Object = NoObject;
    type Ghost = ();
    const NAME: &'static str = "echoes";
    const ABOUT: &'static str = "echoes, for tests";

    fn default_bounds() -> Bounds {
        Bounds::of(3)
    }

    fn bugs() -> &'static [Bug] {
        const { &[bug("sulks"), bug("mute"), bug("nameless"), bug("drowsy")] }
    }

    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        let operations = bounds.get(Limit::Operations).into();
        Echoes { operations, bug }
    }

    fn config(&self, _: NodeId) -> Option<&'static str> {
        self.bug
    }

    fn plan(&self) -> Vec<ClientOp<()>> {
        let operation = |client| ClientOp {
            client,
            operation: (),
            read: false,
            follows: None,
        };
        (0..self.operations).map(operation).collect()
    }

    fn request(&self, _: usize, (): &()) {}

    fn timer_limit(&self, (): ()) -> Limit {
        Limit::Timers
    }

    fn properties(&self) -> Vec<Property<Self>> {
        Vec::new()
    }

    fn goals(&self) -> Vec<Goal<Self>> {
        Vec::new()
    }

    fn draws() -> SeedParams {
        SeedParams {
            nodes: &[3],
            ..SeedParams::USUAL
        }
    }

    fn describe(&self, node: NodeId, echo: &Echo, _: &bool) -> String {
        let has_words = self.bug != Some("nameless") || !echo.silent;
        assert!(has_words, "{node} has no words");
        format!("{echo:?}")
    }

    /// One silent node is not what these tests look for.
    fn must_answer(&self, _: &Cluster<Self>, _: &[NodeId]) -> bool {
        false
    }

    /// Requires no progress under the bug `mute`.
    fn must_progress(&self, _: &Cluster<Self>, core: &[NodeId]) -> bool {
        self.bug != Some("mute") && core.len() > 1
    }
}

#[test]
fn a_healed_core_that_gets_nothing_done_is_a_violation_with_its_path() {
    assert_eq!(
        simulated::<Echoes>(&options(None, 100)).verdict,
        Verdict::Valid
    );
    let report = simulated::<Echoes>(&options(Some("sulks"), 500));
    let violated = violated(&report);
    assert_eq!(violated.name, PROGRESS);
    let [crashes @ .., end] = violated.path.as_slice() else {
        panic!("{violated:#?}");
    };
    let count = |what: &str| {
        let steps = crashes.iter();
        steps.filter(|step| step.action.contains(what)).count()
    };
    let (silenced, written) = (count("crashes"), count("oldest disk write"));
    assert!(
        (2..=3).contains(&silenced),
        "each of the core: {crashes:#?}"
    );
    // The record that the node had to save is on its disk before it crashes, or survives the crash.
    let kept = count("with 1 of 1 pending");
    assert_eq!(
        (written + kept, crashes.len()),
        (silenced, silenced + written)
    );
    assert!(end.action.contains("no operation is answered"), "{end:?}");
}

#[test]
fn a_panic_while_a_state_is_described_is_a_violation_with_its_path() {
    let report = simulated::<Echoes>(&options(Some("nameless"), 100));
    let violated = violated(&report);
    assert_eq!(violated.name, "No Panic");
    let why = violated.why.as_deref().unwrap_or_default();
    assert!(why.contains("has no words"), "{why}");
    let last = violated.path.last().expect("a path");
    assert!(last.action.contains("crashes"), "{last:?}");
    let mut changes = last.changes.iter();
    assert!(
        changes.any(|change| change.contains("has no words")),
        "{last:?}"
    );
}

#[test]
fn nothing_answered_is_unknown_and_says_so() {
    let report = simulated::<Echoes>(&options(Some("mute"), 50));
    let Verdict::Unknown(reason) = &report.verdict else {
        panic!("{report:#?}");
    };
    assert!(reason.contains("no operation"), "{reason}");
}

#[test]
fn a_simulation_that_is_broken_off_is_unknown_and_says_how_far_it_came() {
    let endless = SimulateOptions {
        seeds: Seeds {
            first: 2,
            last: u64::MAX,
        },
        ..options(None, 1)
    };
    let within = |ms| {
        let timeout = Some(Duration::from_millis(ms));
        shipped(
            "raft",
            &SimulateOptions {
                timeout,
                ..endless.clone()
            },
        )
    };
    // A busy host needs longer for its first seed.
    let mut limits = [300, 3_000, 30_000].into_iter().map(within);
    let late = limits.find(|report| report.seeds_run > 0).expect("a seed");
    let mut progress = |progress: Progress| match progress.seeds {
        0 => ControlFlow::Continue(()),
        _ => ControlFlow::Break(()),
    };
    let interrupted = named("raft").simulate(&endless, &mut progress);
    let interrupted = interrupted.expect("a simulation");
    for (report, word) in [(late, "time limit"), (interrupted, "interrupted")] {
        let Verdict::Unknown(reason) = &report.verdict else {
            panic!("{report:#?}");
        };
        let covered = format!("{} of ", report.seeds_run);
        assert!(
            reason.contains(word) && reason.contains(&covered),
            "{reason}"
        );
        assert!(report.seeds_run > 0);
    }
}

#[test]
fn an_unknown_seeded_bug_is_refused() {
    let wrong = options(Some("nothing"), 1);
    let error = named("raft").simulate(&wrong, &mut |_| ControlFlow::Continue(()));
    assert!(error.expect_err("refused").is_usage());
}

mod core_sweeps {
    use super::*;

    /// A `drowsy` node is silent until its first restart.
    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_stuck_cluster_is_found_even_if_later_restarts_would_free_it() {
        let finds_it = |seed: &u64| {
            let report = simulated::<Echoes>(&only_seed(Some("drowsy"), *seed));
            report.verdict == Verdict::Invalid && violated(&report).name == PROGRESS
        };

        // If only the last state of each seed were checked, fewer than 40 seeds would find it.
        let found = (1..LONG_SEED).filter(finds_it).count();
        assert!(found >= 50, "{found} seeds");
    }
}

/// The slowest tests, which do not run by default.
mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn every_seeded_bug_is_found_with_a_shortened_path() {
        are_found(&FOUND);
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn no_path_depends_on_threads() {
        let wrong = ["vote-not-persisted", "stale-vote-reply-counted"];
        does_not_depend_on_threads(&wrong.map(Some), 600);
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn no_result_of_many_seeds_depends_on_threads() {
        does_not_depend_on_threads(&[None], 200);
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn the_correct_raft_is_valid_whatever_happens_to_it() {
        let report = shipped("raft", &options(None, 400));
        assert_eq!(report.verdict, Verdict::Valid, "{report:#?}");
        assert_eq!(report.seeds_run, 400);
        let healed = report.counts.healed;
        assert_eq!(healed, 400, "a healed majority makes progress");
        for (fault, (struck, effective)) in Fault::ALL.into_iter().zip(report.counts.faults) {
            let has_it = !matches!(fault, Fault::Break | Fault::Halt | Fault::Damage);
            assert_eq!(
                (struck > 100, effective > 50),
                (has_it, has_it),
                "{fault:?}"
            );
        }
        let others = [
            ActionKind::Tell,
            ActionKind::Break,
            ActionKind::Tick,
            ActionKind::Halt,
            ActionKind::Stuck,
            ActionKind::Step,
            ActionKind::Damage,
        ];
        for (kind, count) in ActionKind::ALL.into_iter().zip(report.counts.actions) {
            assert_eq!(count == 0, others.contains(&kind), "{kind:?}: {count}");
        }
        for goal in report.properties.iter() {
            if goal.kind == PropertyKind::Sometimes {
                assert_eq!(goal.result, PropertyResult::Reached, "{}", goal.name);
            }
        }
    }

    /// The set of goals depends on the settings that a seed chooses.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn each_goal_is_counted_under_its_own_name() {
        let report = shipped("paxos", &options(None, 60));
        let reached = |name: &str| {
            let named = report.properties.iter().find(|goal| goal.name == name);
            named.map(|goal| &goal.result)
        };
        for name in ["a value is proposed again", "a snapshot is made"] {
            let is_reached = matches!(reached(name), Some(PropertyResult::Reached));
            assert!(is_reached, "{name}");
        }
        // This goal exists only if several slots are open at a time.
        assert!(reached("a gap is filled").is_some());
        // A compare-and-swap that does not match commits nothing.
        let mut go_on = |_| ControlFlow::Continue(());
        let report = named("paxos").simulate_with(&[("cas", 0)], &options(None, 60), &mut go_on);
        let report = report.expect("a simulation");
        let committed = report.counts.goals["an operation commits"].runs;
        assert_eq!(
            committed, report.seeds_run,
            "every core gets something done"
        );
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn every_action_is_one_that_the_model_offers() {
        let actions = audit::actions_are_offered::<RaftSystem>();
        assert!(actions > 5_000, "{actions}");
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn steps_in_place_have_the_states_and_the_verdicts_of_a_search() {
        fn refuted<S: ModelSystem>() -> usize {
            let bugs = S::bugs().iter().map(|bug| Some(bug.name));
            let seeds = |bug| (1..=4).map(move |seed| audit::compare_with_search::<S>(seed, bug));
            bugs.chain([None]).flat_map(seeds).flatten().count()
        }
        let counts = [
            refuted::<RaftSystem>(),
            refuted::<PaxosSystem>(),
            refuted::<ZabSystem>(),
            refuted::<TwoPhaseSystem>(),
        ];
        assert!(counts.iter().all(|count| *count >= 3), "{counts:?}");
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_stale_read_in_a_long_seed_gets_a_short_path() {
        let bug = Some("local-read-at-follower");
        // Not every long seed reads at a follower that is behind.
        let long_seeds = (1..=10).map(|count| count * LONG_SEED);
        let mut reports = long_seeds.map(|seed| shipped("raft", &only_seed(bug, seed)));
        let report = reports.find(|report| report.failing.is_some()).unwrap();
        let property = violated(&report);
        assert_eq!(property.name, "Linearizability");
        assert!(report.failing.as_ref().unwrap().drawn > 500);
        assert!(property.path.len() < 60, "{}", property.path.len());
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_node_crashes_when_only_some_of_what_it_said_has_left() {
        let cut_short = audit::cut_short::<RaftSystem>();
        assert!(cut_short > 20, "{cut_short}");
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn histories_are_judged_event_by_event_as_they_are_as_a_whole() {
        let [right, _] = audit::verdicts::<RaftSystem>(None);
        assert!(right > 10_000, "{right}");
        let wrong = [
            audit::verdicts::<RaftSystem>(Some("local-read-at-follower")),
            audit::verdicts::<RaftSystem>(Some("doubt-told-as-failure")),
            audit::verdicts::<ZabSystem>(Some("doubt-told-as-failure")),
            audit::verdicts::<TwoPhaseSystem>(None),
        ];
        assert!(wrong.iter().all(|[right, _]| *right > 1_000), "{wrong:?}");
        let refuted = wrong.iter().filter(|[_, refuted]| *refuted > 0).count();
        assert!(refuted >= 2, "{wrong:?}");
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_lease_granted_too_early_gives_two_holders() {
        right_is_valid_and_hasty_is_not::<Leased>("Mutual Exclusion");
    }

    /// Only the correct version is simulated. Its seeded bug needs a crash at the moment of a run's
    /// only decision, which takes tens of thousands of seeds.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_single_decree_is_valid() {
        let report = simulated::<Decree>(&options(None, 1_000));
        assert_eq!(report.verdict, Verdict::Valid, "{report:#?}");
    }
}

#[test]
fn seeds_in_a_row_have_every_pair_of_features_for_certain() {
    assert_eq!(audit::pairs_of_features::<RaftSystem>(), 55);
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_decision_sent_too_early_breaks_agreement() {
        right_is_valid_and_hasty_is_not::<Commitment>("Agreement");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn only_chosen_faults_are_injected() {
        let under = |faults: &[Fault]| {
            let raft = named("raft");
            let goes_on = &mut |_| ControlFlow::Continue(());
            raft.simulate_under(Some(faults), &[], &options(None, 30), goes_on)
        };
        let struck = |faults: &[Fault]| {
            let counts = under(faults).expect("a simulation").counts.faults;
            let all = Fault::ALL.into_iter().zip(counts);
            let struck = all.filter(|(_, (count, _))| *count > 0);
            struck.map(|(fault, _)| fault).collect::<Vec<_>>()
        };
        assert_eq!(struck(&[Fault::Partition]), [Fault::Partition]);
        assert_eq!(struck(&[]), []);
        let refused = under(&[Fault::Break]).expect_err("raft has no sessions");
        assert!(
            refused.to_string().contains("kill, pause, partition"),
            "{refused}"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn sessions_break_and_clocks_advance() {
        let kinds = |report: Report, kinds: &[ActionKind]| {
            for kind in kinds {
                assert!(report.counts.actions[*kind as usize] > 100, "{kind:?}");
            }
        };
        let sessions = simulated::<Commitment>(&options(None, 300));
        assert!(sessions.counts.faults[Fault::Break as usize].1 > 50);
        kinds(sessions, &[ActionKind::Tell, ActionKind::Break]);
        kinds(
            simulated::<Leased>(&options(None, 300)),
            &[ActionKind::Tick],
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_result_does_not_depend_on_threads() {
        does_not_depend_on_threads(&[None], 30);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_same_seed_makes_the_same_run_to_the_byte() {
        let told = |seed| trace::<RaftSystem>(None, seed).expect("a trace");
        let mut lines = 0;
        for seed in 1..=30 {
            let first = told(seed);
            assert_eq!(first, told(seed), "seed {seed}");
            lines += first.len();
        }
        assert!(lines > 3_000, "{lines}");
        assert_ne!(told(1), told(2));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_long_seed_answers_more_than_a_hundred_operations() {
        for name in ["raft", "paxos", "zab"] {
            let report = shipped(name, &only_seed(None, LONG_SEED));
            assert_eq!(report.verdict, Verdict::Valid, "{name}");
            let counts = report.counts;
            assert!(counts.operations[0] > 100, "{name}: {counts:?}");
            assert_eq!(counts.goals["a long history is judged"].runs, 1, "{name}");
            assert_eq!(counts.goals["a snapshot is made"].runs, 1, "{name}");
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_recorded_steps_lead_to_the_same_end_again() {
        audit::leads_to_the_same_end::<RaftSystem>();
    }
}
