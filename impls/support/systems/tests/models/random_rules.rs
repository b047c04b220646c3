//! Protocols with random rules reach the same states of their nodes with and without a reduction.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Mutex;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde::{Deserialize, Serialize};
use tribunal_machine::fingerprint::hash_of;
use tribunal_own::objects::{Register, RegisterCall};
use tribunal_own::{
    Cluster, Host, LastValue, NodeId, Property, Protocol, Registration, RequestId, Span,
};
use tribunal_search::bounds::{ANY, Setting};
use tribunal_search::check::{SearchExtras, SearchOutcome};
use tribunal_search::report::Verdict;
use tribunal_search::{Bounds, CheckOptions, Limit};

const fn setting(name: &'static str, about: &'static str) -> Setting {
    Setting {
        name,
        about,
        default: 0,
        least: 0,
        most: u8::MAX,
    }
}

const RULES: Setting = setting("rules", "the seed of the rules");
const ODD_FROM: Setting = setting(
    "odd-from",
    "the phase from which n2 has its own rules; 0 is never",
);

/// The highest phase. A phase only grows, so the states are finite however often a message arrives.
const LAST_PHASE: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum Message {
    Call,
    Reply,
}

#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
struct RandomRules {
    phase: u8,
    partner: Option<NodeId>,
}

/// Each node's state in memory, and its state on disk.
type NodeStates = Vec<(RandomRules, RandomRules)>;

/// The states that were checked, by the bounds of their search. Each test has different bounds.
static JUDGED: Mutex<BTreeMap<String, BTreeSet<NodeStates>>> = Mutex::new(BTreeMap::new());

impl Protocol for RandomRules {
    const NAME: &'static str = "random-rules";
    const ABOUT: &'static str = "nodes that react by a random table";
    const SETTINGS: &'static [Setting] = &[RULES, ODD_FROM];
    type Message = Message;
    type Timer = ();
    type Disk = LastValue<RandomRules>;
    type Object = Register;

    fn start(disk: &Self::Disk, host: &mut Host<'_, Self>) -> Self {
        host.set_timer((), Span::Election);
        disk.0
    }

    fn on_request(&mut self, request: RequestId, _: RegisterCall, host: &mut Host<'_, Self>) {
        host.refuse(request, "it serves nobody");
    }

    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        host.send_all(Message::Call);
    }

    fn on_message(&mut self, from: NodeId, message: Message, host: &mut Host<'_, Self>) {
        let odd_from = host.setting(ODD_FROM.name);
        let is_odd = host.id() == NodeId(2) && (1..=self.phase).contains(&odd_from);
        let case = (self.phase, message, self.partner == Some(from), is_odd);
        let rule = hash_of(&(host.setting(RULES.name), case)).0;
        let mostly = |choice: u32| rule >> (16 + 8 * choice) & 3 != 0;

        if self.phase < LAST_PHASE && mostly(0) {
            self.phase += 1;
            if mostly(1) {
                self.partner = Some(from);
            }
            if mostly(2) {
                host.save(*self);
            }
        }
        if message == Message::Call && mostly(3) {
            host.send(from, Message::Reply);
        }
    }

    fn properties() -> Vec<Property<Self>> {
        let note =
            Property::<Self>::always("Noted", "the test sees the state", |model, cluster| {
                let state = |node: NodeId| (**cluster.believed(node), cluster.durable(node).0);
                let mut judged = JUDGED.lock().unwrap();
                let states = judged.entry(format!("{:?}", model.bounds())).or_default();
                states.insert(cluster.nodes().map(state).collect());
                Ok(())
            });
        vec![note]
    }

    fn must_progress(_: &Cluster<Self>, _: &[NodeId]) -> bool {
        false
    }
}

fn bounds(nodes: u8, rules: u8) -> Bounds {
    let bounds = Bounds::of(nodes).with_setting(RandomRules::SETTINGS, RULES.name, rules);
    bounds.with(Limit::Timers, 2)
}

/// Returns the reachable states, with symmetry either from the first state on or never.
fn reachable(bounds: Bounds, has_symmetry: bool) -> (BTreeSet<NodeStates>, SearchOutcome) {
    let mut options = CheckOptions::new(bounds);
    options.threads = 1;
    options.reductions.symmetry = has_symmetry;
    let mut extras = SearchExtras::default();
    extras.states_before_symmetry = Some(0);

    let system = (Registration::new::<RandomRules>().model)();
    let outcome = system.search(&options, &extras, &mut |_| ControlFlow::Continue(()));
    let outcome = outcome.unwrap();
    assert_eq!(outcome.report.verdict, Verdict::Valid);

    let judged = JUDGED.lock().unwrap().remove(&format!("{bounds:?}"));
    (judged.unwrap(), outcome)
}

/// More repeats than two nodes with three phases can make use of.
const REPEATS_MAX: u8 = 8;

/// Checks that each finite limit reaches a subset of the states that `any` does, and that some
/// limit reaches all of them.
fn compare_with_numbers(bounds: Bounds, limit: Limit) -> Result<(), TestCaseError> {
    let (all, _) = reachable(bounds.with(limit, ANY), false);
    for count in 0..=REPEATS_MAX {
        let (some, _) = reachable(bounds.with(limit, count), false);
        prop_assert!(some.is_subset(&all), "{count} {limit} reach more");
        if some == all {
            return Ok(());
        }
    }
    Err(TestCaseError::fail("no number reaches as much"))
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 16,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn symmetry_visits_fewer_states_and_judges_the_same(rules: u8, crashes in 0..2_u8) {
        let bounds = bounds(3, rules).with(Limit::Timers, 2 - crashes).with(Limit::Crashes, crashes);
        let (all, without) = reachable(bounds, false);
        let (judged, with) = reachable(bounds, true);
        prop_assert!(judged == all);
        prop_assert_eq!(with.omissions.asymmetry, None);
        prop_assert!(2 * with.report.states_unique < without.report.states_unique);
    }

    #[test]
    fn a_node_that_differs_only_late_loses_no_state(rules: u8, phase in 1..=LAST_PHASE) {
        let bounds = bounds(3, rules).with_setting(RandomRules::SETTINGS, ODD_FROM.name, phase);
        prop_assert!(reachable(bounds, true).0 == reachable(bounds, false).0);
    }

    #[test]
    fn any_number_of_duplicates_is_the_limit_of_all_numbers(rules: u8) {
        compare_with_numbers(bounds(2, rules), Limit::Duplicates)?;
    }

    #[test]
    fn any_number_of_crashes_is_the_limit_of_all_numbers(rules: u8) {
        let bounds = bounds(2, rules).with(Limit::Duplicates, ANY).with(Limit::Timers, 1);
        compare_with_numbers(bounds, Limit::Crashes)?;
    }

    #[test]
    fn both_reductions_together_lose_no_state(rules: u8) {
        let bounds = bounds(3, rules).with(Limit::Timers, 1);
        let bounds = bounds.with(Limit::Duplicates, ANY).with(Limit::Crashes, ANY);
        prop_assert!(reachable(bounds, true).0 == reachable(bounds, false).0);
    }
}
