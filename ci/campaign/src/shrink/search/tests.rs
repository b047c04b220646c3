//! Tests the search of `shrink` against fake systems that are only a rule.

use serde_json::json;
use tribunal_plan::testing::resolved;
use tribunal_terminal::output::joined;

use super::*;

const STALE: [&str; 9] = [
    "old = leader",
    "stale = any 2 except old",
    "partition stale",
    "await failover",
    "delay old --strength 5ms",
    "hold 1s",
    "kill old",
    "heal stale",
    "await 25 writes",
];

/// Maps the steps of a plan to the round in which it fails, or to `None` if it ends as unknown.
type Rule = fn(&str) -> Option<u32>;

const NEVER: u32 = 1000;

/// A runner without a cluster, in which each round takes a second.
struct FakeRunner {
    rule: Rule,
    runs_left: u32,
}

impl PlanRunner for FakeRunner {
    fn run(&mut self, plan: &Plan, _: u32) -> PlanOutcome {
        plan.load_schedule().expect("a candidate is a valid script");
        if self.runs_left == 0 {
            return PlanOutcome::TimeUp;
        }
        self.runs_left -= 1;

        let Some(needed) = (self.rule)(&steps_of(plan)) else {
            return PlanOutcome::NoTest;
        };
        let rounds = needed.min(plan.time.length.0.as_secs() as u32);
        PlanOutcome::Ran(RunTally {
            runs: 1,
            fails: (rounds == needed).into(),
            rounds,
            time: Duration::from_secs(rounds.into()),
            ..RunTally::default()
        })
    }

    fn failed_script(&self) -> Option<usize> {
        Some(1)
    }

    fn begin_step(&mut self, _: &'static str) {}

    fn on_decision(&mut self, _: &Plan, _: RunTally, _: bool) {}
}

fn steps_of(plan: &Plan) -> String {
    joined(scripts_of(plan).iter().flat_map(|it| &it.steps), "; ")
}

fn shrunk(rule: Rule, runs_left: u32) -> Option<Plan> {
    let plan = json!({"system": "raft", "time": "60s", "scenario": [
        {"name": "crash", "steps": ["kill n1 --for 0s"]},
        {"name": "stale", "steps": STALE},
        {"name": "stall", "steps": ["pause n4", "pause n5", "heal n4,n5", "await 1 write"]},
    ]});
    let mut runner = FakeRunner { rule, runs_left };
    Some(find_smallest(&mut runner, &[resolved(plan).unwrap()], 5)?.plan)
}

fn needs(steps: &str, needed: &[&str]) -> Option<u32> {
    let has_all = needed.iter().all(|it| steps.contains(it));
    Some(if has_all { 2 } else { NEVER })
}

#[test]
fn only_the_needed_steps_stay_with_their_names_heals_and_failovers() {
    let rule: Rule = |it| needs(it, &["partition", "kill old", "25 writes"]);
    let plan = shrunk(rule, u32::MAX).unwrap();
    assert_eq!(
        steps_of(&plan),
        "old = leader; stale = any except old; partition stale; await failover; kill old; \
         heal stale; await 25 writes"
    );
    assert_eq!(plan.system.nodes, 3);
    assert_eq!(plan.load.pressure, Time::default());

    let plan = shrunk(|it| needs(it, &["pause n5", "1 write"]), u32::MAX).unwrap();
    assert_eq!(steps_of(&plan), "pause n5; heal n5; await 1 write");
}

#[test]
fn a_step_stays_if_the_failure_is_slower_or_the_run_unknown_without_it() {
    let slower: Rule = |it| Some(needs(it, &["delay"])? * if it.contains("hold") { 1 } else { 2 });
    let unknown: Rule = |it| needs(it, &["delay"]).filter(|_| it.contains("hold"));
    for rule in [slower, unknown] {
        assert_eq!(
            steps_of(&shrunk(rule, u32::MAX).unwrap()),
            "old = leader; delay old --strength 5ms; hold 1s"
        );
    }
}

#[test]
fn a_failure_without_faults_keeps_only_the_load() {
    let plan = shrunk(|_| Some(1), u32::MAX).unwrap();
    assert_eq!(steps_of(&plan), "sleep 1s");
}

#[test]
fn the_result_has_always_been_seen_to_fail() {
    assert_eq!(shrunk(|_| Some(NEVER), u32::MAX), None);
    assert_eq!(shrunk(|_| Some(1), 0), None);
    assert_eq!(scripts_of(&shrunk(|_| Some(1), 1).unwrap()).len(), 3);
}
