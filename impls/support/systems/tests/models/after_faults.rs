//! Tests the properties that every system has once its faults have ended. A user's protocol gets
//! them without declaring anything.

use std::collections::VecDeque;
use std::ops::{ControlFlow, RangeInclusive};

use serde::{Deserialize, Serialize};
use tribunal_machine::bugs::SEEDS;
use tribunal_own::failure_detector::FailureDetector;
use tribunal_own::objects::{Register, RegisterCall};
use tribunal_own::{Bug, Host, Log, Model, NodeId, Object, Protocol, Replicated, RequestId, Span};
use tribunal_search::registry::erased;
use tribunal_search::report::{PropertyReport, PropertyResult, Verdict};
use tribunal_search::simulate::{JudgedSeeds, PROGRESS, Report};
use tribunal_search::system::{IS_ANSWERED, LEADER_STAYS, STATE_IS_BOUNDED, TAKES_WRITES};
use tribunal_search::{Seeds, SimulateOptions, System};

use crate::models::catalogue::named;

const FIRST: NodeId = NodeId(1);

/// A register on the first node, with a log that is never compacted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Desk {
    log: Vec<i64>,
    leads: bool,
    beats: u8,
    finished: VecDeque<RequestId>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Heartbeat;

impl Protocol for Desk {
    const NAME: &'static str = "desk";
    const ABOUT: &'static str = "a register on one node, for tests";
    type Message = Heartbeat;
    type Timer = ();
    type Disk = Log<i64>;
    type Object = Register;

    const BUGS: &'static [Bug] = &[
        Bug::new("deaf", "n2 ignores requests", IS_ANSWERED),
        Bug::new("postpones", "n2 keeps requests for later", IS_ANSWERED),
        Bug::new("drowsy", "n1 ignores requests after a start", IS_ANSWERED),
        Bug::new("restless", "n1 steps down again and again", LEADER_STAYS),
        Bug::new("hesitates", "no mistake: n1 steps down once", LEADER_STAYS),
        Bug::new("hoards", "a node keeps every request", STATE_IS_BOUNDED),
        Bug::new(
            "caches",
            "no mistake: it keeps the last 1,000",
            STATE_IS_BOUNDED,
        ),
    ];

    fn start(disk: &Log<i64>, host: &mut Host<'_, Self>) -> Self {
        if host.id() == FIRST {
            host.set_timer((), Span::Election);
        }
        Desk {
            log: disk.to_vec(),
            leads: host.id() == FIRST,
            beats: 0,
            finished: VecDeque::new(),
        }
    }

    fn on_request(&mut self, request: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
        match (host.bug(), host.id().0) {
            (Some("deaf"), 2) => return,
            (Some("postpones"), 2) => return self.finished.push_back(request),
            (Some("drowsy"), 1) if self.beats == 0 => return,
            _ => {}
        }
        if host.id() != FIRST {
            return host.redirect(request, FIRST);
        }

        if let RegisterCall::Write(value) = call {
            self.log.push(value);
            host.save(value);
            host.answer(request, None);
        } else {
            host.answer(request, self.log.last().copied());
        }

        if host.is("hoards") || host.is("caches") {
            self.finished.push_back(request);
        }
        if host.is("caches") && self.finished.len() > 1_000 {
            self.finished.pop_front();
        }
    }

    fn on_message(&mut self, _: NodeId, Heartbeat: Heartbeat, _: &mut Host<'_, Self>) {}

    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        self.beats = self.beats.saturating_add(1);
        self.leads = match host.bug() {
            Some("restless") => !self.leads,
            Some("hesitates") => self.beats != 3,
            _ => true,
        };
        host.send_all(Heartbeat);
        host.set_timer((), Span::Election);
    }

    fn leads(&self) -> bool {
        self.leads
    }
}

/// An object that grows with every `Push`, and whose `Pop` waits while it is empty.
struct Stack;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum StackCall {
    Push(u64),
    Pop,
}

impl Object for Stack {
    type State = Vec<u64>;
    type Call = StackCall;
    type Return = Option<u64>;

    fn perform(stack: &mut Vec<u64>, call: &StackCall) -> Option<u64> {
        let StackCall::Push(number) = call else {
            return stack.pop();
        };
        stack.push(*number);
        None
    }

    fn is_possible(stack: &Vec<u64>, call: &StackCall) -> bool {
        *call != StackCall::Pop || !stack.is_empty()
    }

    fn change(number: u64) -> StackCall {
        match number % 2 {
            0 => StackCall::Pop,
            _ => StackCall::Push(1),
        }
    }
}

fn options(bug: Option<&str>, seeds: RangeInclusive<u64>) -> SimulateOptions {
    let (first, last) = seeds.into_inner();
    SimulateOptions {
        bug: bug.map(str::to_owned),
        seeds: Seeds { first, last },
        timeout: None,
        threads: 1,
    }
}

fn simulated(system: &dyn System, bug: Option<&str>, seeds: RangeInclusive<u64>) -> Report {
    let report = system.simulate(&options(bug, seeds), &mut |_| ControlFlow::Continue(()));
    report.expect("a simulation")
}

fn desk(bug: Option<&str>, seeds: RangeInclusive<u64>) -> Report {
    simulated(&*erased::<Model<Desk>>(), bug, seeds)
}

/// Returns which of the three properties the report lists.
fn judged(report: &Report) -> Vec<&'static str> {
    let names = report.properties.iter().map(|property| property.name);
    let is_one = |name: &&str| [IS_ANSWERED, LEADER_STAYS, STATE_IS_BOUNDED].contains(name);
    names.filter(is_one).collect()
}

fn violated(report: &Report) -> Option<&PropertyReport> {
    let mut properties = report.properties.iter();
    properties.find(|property| property.result == PropertyResult::Violated)
}

/// The violated property, its reason, and the lines of the last step.
fn finding(report: &Report) -> (&'static str, &str, String) {
    let property = violated(report).expect("a violation");
    let last = property.path.last().expect("a path");
    (property.name, &last.action, last.changes.join("\n"))
}

#[test]
fn a_growing_log_a_full_cache_and_one_change_of_leaders_are_valid() {
    for bug in [None, Some("caches"), Some("hesitates")] {
        let report = desk(bug, 1..=40);
        assert_eq!(
            report.verdict,
            Verdict::Valid,
            "{bug:?}: {:?}",
            violated(&report)
        );
        assert_eq!(
            judged(&report),
            [IS_ANSWERED, LEADER_STAYS, STATE_IS_BOUNDED]
        );
    }
}

#[test]
fn a_system_without_leaders_is_not_judged_for_them() {
    let report = simulated(&*named("two-phase"), None, 1..=1);
    assert_eq!(judged(&report), [IS_ANSWERED, STATE_IS_BOUNDED]);
}

#[test]
fn a_node_that_ignores_requests_is_named_with_its_last_messages() {
    let report = desk(Some("deaf"), 1..=40);
    let (property, why, lines) = finding(&report);
    assert_eq!(property, IS_ANSWERED);
    assert!(why.contains("n2 does not answer"), "{why}");

    assert!(
        lines.contains("n1 -> n2: Heartbeat (the last of "),
        "{lines}"
    );
    assert!(!lines.contains("n1 -> n3"), "{lines}");
}

#[test]
fn a_request_from_the_time_of_faults_must_be_answered() {
    // In some seeds, n2 receives its first request only afterwards.
    let reason = |seed| violated(&desk(Some("postpones"), seed..=seed))?.why.clone();
    let mut reasons = (1..=40).filter_map(reason);
    assert!(reasons.any(|why| why.contains("received before the faults ended")));
}

#[test]
fn a_request_must_be_answered_before_the_cluster_has_settled() {
    let report = desk(Some("drowsy"), 1..=400);
    let (_, why, _) = finding(&report);
    assert!(why.contains("n1 does not answer"), "{why}");
}

#[test]
fn a_leader_that_keeps_stepping_down_is_named() {
    let report = desk(Some("restless"), 1..=40);
    let (property, why, lines) = finding(&report);
    assert_eq!(property, LEADER_STAYS);
    assert!(why.ends_with("the last one is n1"), "{why}");
    assert!(lines.contains("the last messages from or to n1"), "{lines}");
}

#[test]
fn a_leak_next_to_a_growing_log_is_named_by_its_field() {
    let report = desk(Some("hoards"), 1..=100);
    let (property, why, _) = finding(&report);
    assert_eq!(property, STATE_IS_BOUNDED);
    assert!(why.starts_with("n1 grows by about 8 B"), "{why}");
    assert!(why.contains("`finished`"), "{why}");
}

#[test]
fn a_compacted_log_that_is_longer_at_each_measurement_is_no_leak() {
    let report = simulated(&*named("balancer"), None, 11_473..=11_473);
    assert_eq!(violated(&report).map(|property| property.name), None);
    assert!(judged(&report).contains(&STATE_IS_BOUNDED));
}

#[test]
fn an_erasure_store_with_the_least_patience_answers() {
    let report = with_settings("erasure", &[("patience", 1)], 50..=50);
    assert_eq!(violated(&report).map(|property| property.name), None);
    let [answered, ..] = report.counts.operations;
    assert_eq!(answered, 15);
}

fn tally(report: &Report, name: &str) -> JudgedSeeds {
    let mut all = report.judged().into_iter();
    all.find(|tally| tally.name == name).expect("a tally")
}

fn with_settings(
    system: &str,
    settings: &[(&'static str, u8)],
    seeds: RangeInclusive<u64>,
) -> Report {
    let go_on = &mut |_| ControlFlow::Continue(());
    let report = named(system).simulate_with(settings, &options(None, seeds), go_on);
    report.expect("a simulation")
}

#[test]
fn seeds_that_do_not_judge_a_property_are_counted_with_a_reason() {
    let report = desk(None, 1..=16);
    let progress = tally(&report, PROGRESS);
    assert_eq!((progress.judged, progress.exemption), (16, None));
    assert_eq!(tally(&report, LEADER_STAYS).judged, 2);

    let writes = tally(&report, TAKES_WRITES);
    assert_eq!((writes.judged, writes.seeds), (0, 16));
    assert!(writes.exemption.unwrap().contains("does not promise it"));
}

#[test]
fn a_recovery_may_wait_for_a_long_lease() {
    let report = with_settings("paxos", &[("lease", 25)], 300_057..=300_057);
    assert_eq!(report.verdict, Verdict::Valid, "{:?}", violated(&report));
}

#[test]
fn an_erasure_store_with_less_parity_needs_more_nodes() {
    let [one, two] = [1, 2].map(|parity| {
        let report = with_settings("erasure", &[("parity", parity), ("patience", 40)], 2..=5);
        assert_eq!(report.verdict, Verdict::Valid, "{:?}", violated(&report));
        tally(&report, "A Healed Core Makes Progress, with nodes down").judged
    });
    assert_eq!(one, 0);
    assert!(two > 0);
}

#[test]
fn a_log_on_one_node_promises_no_progress_and_the_report_says_so() {
    let report = with_settings("mvcc", &[("log", 0)], 2..=8);
    assert_eq!(report.verdict, Verdict::Valid, "{:?}", violated(&report));
    assert_eq!(tally(&report, PROGRESS).judged, 0);
}

#[test]
fn a_node_stays_suspected_with_the_greatest_patience() {
    let mut detector = FailureDetector::default();
    for _ in 0..300 {
        detector.tick([FIRST].into_iter(), u8::MAX);
    }
    assert!(detector.suspects(FIRST, u8::MAX));
}

#[test]
fn a_restart_does_not_hide_a_damaged_disk() {
    let report = with_settings("erasure", &[], 101_405..=101_405);
    assert_eq!(report.verdict, Verdict::Valid, "{:?}", violated(&report));
}

#[test]
fn a_disk_with_256_outstanding_persists_goes_on() {
    let report = with_settings("zab", &[], 20_017_041..=20_017_041);
    assert_eq!(report.verdict, Verdict::Valid, "{:?}", violated(&report));
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn the_seeded_bugs_for_seeds_break_their_properties() {
        let mut broken = Vec::new();
        for system in ["raft", "balancer", "paxos"].map(named) {
            for bug in system.bugs().iter().filter(|bug| bug.hosts == SEEDS) {
                let report = simulated(&*system, Some(bug.name), 1..=1_000);
                assert_eq!(finding(&report).0, bug.property, "{}", bug.name);
                broken.push(bug.property);
            }
        }
        assert_eq!(
            broken,
            [LEADER_STAYS, IS_ANSWERED, STATE_IS_BOUNDED, TAKES_WRITES]
        );
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn an_object_may_grow_and_keep_its_clients_waiting() {
        let report = simulated(&*erased::<Model<Replicated<Stack>>>(), None, 1..=33);
        assert_eq!(report.verdict, Verdict::Valid, "{:?}", violated(&report));
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn only_a_system_that_promises_it_must_survive_a_partial_partition() {
        let writes = |check_quorum| {
            let settings = [("lease", 4), ("check-quorum", check_quorum)];
            let report = with_settings("paxos", &settings, 18..=32);
            assert_eq!(report.verdict, Verdict::Valid, "{:?}", violated(&report));
            tally(&report, TAKES_WRITES)
        };
        assert!(writes(1).judged > 0);

        let exempt = writes(0);
        assert_eq!(exempt.judged, 0);
        assert!(exempt.exemption.unwrap().contains("no check-quorum"));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn three_voters_of_zab_survive_a_partial_partition() {
        let report = with_settings("zab", &[("check-quorum", 1), ("observers", 1)], 2..=32);
        assert_eq!(report.verdict, Verdict::Valid, "{:?}", violated(&report));
        assert!(tally(&report, TAKES_WRITES).judged > 0);
    }
}
