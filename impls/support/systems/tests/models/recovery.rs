//! Tests the check of recoverability, which requires a path (a *way*) from every state to a goal.
//! The tests use a toy protocol, with and without seeded bugs.

use std::ops::ControlFlow;

use crate::models::example_systems::Commitment;
use crate::models::explore::verdicts_stay;
use serde::{Deserialize, Serialize};
use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::*;
use tribunal_search::object::NoObject;
use tribunal_search::registry::erased;
use tribunal_search::report::{PropertyReport, PropertyResult, Report, Verdict};
use tribunal_search::search::Order;
use tribunal_search::system::{
    Check, ClientOp, Draft, Goal, NodeEvent, Property, Recovery, Violation,
};
use tribunal_search::{Bounds, CheckOptions, Cluster, Granularity, Limit, ModelSystem, check};

/// The flaw of the toy's state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Flaw {
    None,
    /// Node 1 sends the news only once, and relies on its arrival.
    Once,
    /// A node that crashed before it knew the news accepts nothing any more.
    Sulks,
    /// A node that receives the news only passes it on, forever.
    Gossips,
}

/// The toy: node 1 has news for all others, and sends it whenever its timer expires. The first
/// message only wakes them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Herald {
    is_awake: bool,
    knows: Knows,
}

/// The durable state of a node: whether it was woken, and whether it knows the news.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Knows {
    was_woken: bool,
    all: bool,
}

impl Machine for Herald {
    const NAME: &'static str = "herald";
    const FORMAT: u32 = 1;
    const CHANNEL: Channel = Channel::Unordered;
    const CLOCK: ClockUse = ClockUse::Untimed;
    type Config = (NodeId, u8, Flaw);
    type Message = u8; // The number of times that the news was passed on.
    type Timer = ();
    type Request = u8;
    type Response = u8;
    type Record = bool;
    type Durable = Knows;

    fn apply(durable: &mut Knows, all: &bool) {
        durable.was_woken = true;
        durable.all = *all;
    }

    fn recover(context: Context<'_, Self>, durable: &Knows, out: &mut Outputs<Self>) -> Self {
        if context.config.0 == NodeId(1) {
            out.set_timer((), Span::Heartbeat);
        }
        Herald {
            is_awake: false,
            knows: *durable,
        }
    }

    fn step(&mut self, context: Context<'_, Self>, input: Input<Self>, out: &mut Outputs<Self>) {
        let (me, nodes, flaw) = *context.config;
        match input {
            Input::Timer(()) => {
                let times = if flaw == Flaw::Once { 2 } else { 1 };
                for peer in (2..=nodes).map(NodeId) {
                    (0..times).for_each(|_| out.send(peer, 0));
                }
                if flaw != Flaw::Once {
                    out.set_timer((), Span::Heartbeat);
                }
            }
            Input::Message { message, .. } if flaw == Flaw::Gossips => {
                out.send(NodeId(2 + me.0 % (nodes - 1)), message + 1);
            }
            Input::Message { .. } if !self.is_awake => {
                if flaw == Flaw::Sulks && self.knows.was_woken {
                    return;
                }
                self.is_awake = true;
                out.persist(vec![self.knows.all]);
            }
            Input::Message { .. } if !self.knows.all => {
                self.knows.all = true;
                out.persist(vec![true]);
            }
            _ => {}
        }
    }

    fn view(&self, _: &Self::Config) -> View {
        View::default()
    }
}

/// The property that the seeded bug `leaks` breaks as soon as any node learns the news.
const KEPT: &str = "Secrets Are Kept";

const BUGS: [Bug; 4] = {
    const fn bug(name: &'static str) -> Bug {
        Bug {
            name,
            about: "",
            source: "own: for tests",
            property: "Everybody Knows",
            hosts: &[],
            check_args: &[],
            run_args: &[],
        }
    }
    [
        bug("once"),
        bug("sulks"),
        bug("gossips"),
        Bug {
            property: KEPT,
            ..bug("leaks")
        },
    ]
};

#[derive(Clone, Debug)]
struct News {
    nodes: u8,
    is_secret: bool,
    flaw: Flaw,
}

impl ModelSystem for News {
    type Machine = Herald;
    type Operation = ();
    type Object = NoObject;
    type Ghost = ();
    const NAME: &'static str = "news";
    const ABOUT: &'static str = "news, for tests";

    fn default_bounds() -> Bounds {
        Bounds::of(3)
            .with(Limit::Elections, 3)
            .with(Limit::Crashes, 1)
    }

    fn bugs() -> &'static [Bug] {
        &BUGS
    }

    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        News {
            nodes: bounds.nodes,
            is_secret: bug == Some("leaks"),
            flaw: match bug {
                Some("once") => Flaw::Once,
                Some("sulks") => Flaw::Sulks,
                Some("gossips") => Flaw::Gossips,
                _ => Flaw::None,
            },
        }
    }

    fn config(&self, node: NodeId) -> (NodeId, u8, Flaw) {
        (node, self.nodes, self.flaw)
    }

    fn plan(&self) -> Vec<ClientOp<()>> {
        Vec::new()
    }

    fn request(&self, _: usize, (): &()) -> u8 {
        0
    }

    fn timer_limit(&self, (): ()) -> Limit {
        Limit::Elections
    }

    fn observe(
        &self,
        _: &mut Draft<'_, ()>,
        seen: NodeEvent<'_, Herald>,
        broken: &mut Vec<Violation>,
    ) {
        let told = matches!(seen, NodeEvent::Persisted { durable, .. } if durable.all);
        if told && self.is_secret {
            broken.push(Violation::new(KEPT, "somebody knows"));
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let kept: Property<Self> = Property {
            name: KEPT,
            about: "nobody comes to know, if it is a secret",
            check: Check::Observed,
        };
        let known: Property<Self> = Property {
            name: "Everybody Knows",
            about: "everybody can still come to know",
            check: Check::Recoverable(Recovery {
                from: |_, _| true,
                to: |_, cluster| {
                    (2..=cluster.size() as u8).all(|node| cluster.durable(NodeId(node)).all)
                },
                goal: "one in which everybody knows",
                grant: |bounds| bounds.with(Limit::Elections, 2),
                repairs: false,
                exists: true,
            }),
        };
        vec![kept, known]
    }

    fn goals(&self) -> Vec<Goal<Self>> {
        Vec::new()
    }

    /// Stops the search at news that is passed on forever.
    fn is_beyond(&self, _: &Cluster<Self>, cluster: &Cluster<Self>) -> bool {
        cluster.messages().any(|envelope| envelope.message > 3)
    }
}

fn options(bug: Option<&str>) -> CheckOptions {
    CheckOptions {
        bug: bug.map(str::to_owned),
        ..CheckOptions::new(News::default_bounds())
    }
}

fn checked<S: ModelSystem>(options: &CheckOptions) -> Report {
    check::check::<S>(options, &mut |_| ControlFlow::Continue(())).expect("a check")
}

fn everybody_knows(report: &Report) -> &PropertyReport {
    let mut properties = report.properties.iter();
    let found = properties.find(|each| each.name == "Everybody Knows");
    found.expect("the property")
}

#[test]
fn a_way_is_asked_for_from_every_state() {
    for threads in [1, 2] {
        let report = checked::<News>(&CheckOptions {
            threads,
            ..options(None)
        });
        assert_eq!(report.verdict, Verdict::Valid, "{report:#?}");
        let property = everybody_knows(&report);
        assert_eq!(property.result, PropertyResult::Holds);
        assert_eq!(property.count, Some(report.states_unique));
        assert!(report.states_on_ways > 10, "{}", report.states_on_ways);
    }
}

/// The search for a way meets the violating step first, and ignores violations. The main search
/// must still report it.
#[test]
fn a_state_first_met_on_a_recovery_path_is_still_checked() {
    for threads in [1, 2] {
        let report = checked::<News>(&CheckOptions {
            threads,
            ..options(Some("leaks"))
        });
        let mut properties = report.properties.iter();
        let kept = properties.find(|each| each.name == KEPT);
        let result = kept.map(|kept| kept.result);
        assert_eq!(result, Some(PropertyResult::Violated), "{report:#?}");
    }
}

/// Returns the steps of a shortest path to a state that has no way to the goal.
fn path(bug: &str, threads: usize) -> Vec<String> {
    let report = checked::<News>(&CheckOptions {
        threads,
        ..options(Some(bug))
    });
    assert_eq!(report.verdict, Verdict::Invalid);
    let property = everybody_knows(&report);
    assert!(property.is_shortest);
    let why = property.why.as_deref().unwrap_or_default();
    assert!(
        why.contains("no path leads from here to one in which everybody knows"),
        "{why}"
    );
    property
        .path
        .iter()
        .map(|step| step.action.clone())
        .collect()
}

#[test]
fn a_state_without_a_way_has_a_shortest_path() {
    for threads in [1, 2] {
        assert_eq!(path("once", threads), ["n1: timer () expires"]);
        let sulks = path("sulks", threads);
        assert_eq!(sulks.len(), 3, "{sulks:?}");
        assert!(sulks[2].contains("crashes and recovers"), "{sulks:?}");
    }
}

#[test]
fn reductions_change_no_verdict() {
    for granularity in [Granularity::Atomic, Granularity::Staged] {
        let stays = |bug, verdict| {
            let mut options = CheckOptions {
                granularity,
                ..options(bug)
            };
            options.bounds.nodes = 2;
            verdicts_stay(&*erased::<News>(), &options, &verdict);
        };
        stays(None, Verdict::Valid);
        stays(Some("once"), Verdict::Invalid);
        stays(Some("sulks"), Verdict::Invalid);
    }
}

#[test]
fn the_order_of_the_search_changes_nothing() {
    let report = |order| {
        let report = checked::<Commitment>(&CheckOptions {
            order,
            ..CheckOptions::new(Commitment::default_bounds())
        });
        let counts: Vec<_> = report.properties.iter().map(|each| each.count).collect();
        (report.verdict, report.states_unique, counts)
    };
    assert_eq!(report(Order::DepthFirst), report(Order::BreadthFirst));
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn sessions_lose_nothing_on_a_way_and_two_phase_commit_can_always_decide() {
        let bounds = Commitment::default_bounds();
        let bounds = bounds.with(Limit::Crashes, 1).with(Limit::Breaks, 1);
        for granularity in [Granularity::Atomic, Granularity::Staged] {
            let report = checked::<Commitment>(&CheckOptions {
                granularity,
                ..CheckOptions::new(bounds)
            });
            assert_eq!(report.verdict, Verdict::Valid, "{report:#?}");
            let mut properties = report.properties.iter();
            let termination = properties
                .find(|each| each.name == "Termination")
                .expect("asked");
            assert!(termination.count < Some(report.states_unique));
            assert!(termination.count > Some(100), "{:?}", termination.count);
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_way_that_was_not_followed_to_its_end_is_unknown() {
        let mut options = options(Some("gossips"));
        options.bounds = options.bounds.with(Limit::Crashes, 0);
        let report = checked::<News>(&options);
        let Verdict::Unknown(why) = &report.verdict else {
            panic!("{report:#?}");
        };
        assert!(why.contains("could not be decided"), "{why}");
        assert_eq!(everybody_knows(&report).result, PropertyResult::Unknown);
        let shown = everybody_knows(&report).why.as_deref().unwrap_or_default();
        assert!(shown.contains("n3: Herald"), "{shown}");
    }
}
