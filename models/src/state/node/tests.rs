//! Tests of a node's gates, persists and crashes.

use tribunal_machine::machine::{Channel, ClockUse, Span, View};
use tribunal_machine::{Context, Gate, Outputs};

use super::*;

const ID: RequestId = RequestId(0);
const PEER: NodeId = NodeId(2);

/// A test state machine that emits the outputs listed in each request, and counts the persists
/// that were reported to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Script {
    persists_reported: usize,
    counts_persists: bool,
}

/// The outputs that a request makes the state machine emit. Each has one of the kinds below,
/// and a flag that is true for `Gate::Now` and false for `Gate::Durable`.
type Asked = Vec<(u8, bool)>;
const PERSIST: u8 = 0;
const SEND: u8 = 1;
const ANSWER: u8 = 2;
const TIMER: u8 = 3;

impl Machine for Script {
    const NAME: &'static str = "script";
    const FORMAT: u32 = 1;
    const CHANNEL: Channel = Channel::Unordered;
    const CLOCK: ClockUse = ClockUse::Untimed;
    type Config = bool;
    type Message = usize;
    type Timer = ();
    type Request = Asked;
    type Response = ();
    type Record = usize;
    type Durable = Vec<usize>;

    fn apply(durable: &mut Vec<usize>, record: &usize) {
        durable.push(*record);
    }

    fn recover(context: Context<'_, Self>, _: &Vec<usize>, _: &mut Outputs<Self>) -> Self {
        let counts_persists = *context.config;
        Script {
            persists_reported: 0,
            counts_persists,
        }
    }

    fn step(&mut self, _: Context<'_, Self>, input: Input<Self>, out: &mut Outputs<Self>) {
        match input {
            Input::Request { request, .. } => {
                for (index, (kind, now)) in request.into_iter().enumerate() {
                    let gate = if now { Gate::Now } else { Gate::Durable };
                    match kind {
                        PERSIST => out.persist(vec![index]),
                        SEND => out.send_gated(PEER, index, gate),
                        ANSWER => out.answer(ID, Outcome::Ok(()), gate),
                        _ => out.set_timer((), Span::Retry),
                    }
                }
            }
            Input::Persisted(count) if self.counts_persists => self.persists_reported += count,
            _ => {}
        }
    }

    fn view(&self, _: &bool) -> View {
        View::default()
    }
}

fn host(granularity: Granularity, counts_persists: &bool) -> Host<'_, Script> {
    Host {
        config: counts_persists,
        granularity,
        reductions: Reductions::ALL,
    }
}

/// Sends a request to a fresh node, and returns the reaction.
fn asked(request: &[(u8, bool)], host: Host<'_, Script>) -> Reaction<Script> {
    let input = Input::Request {
        id: ID,
        request: request.to_vec(),
    };
    Node::start(Clock(0), host)
        .node
        .react(&Stimulus::Input(input), host)
}

/// The messages that left, each as its position among the outputs of its step.
fn sent(reaction: &Reaction<Script>) -> Vec<usize> {
    let index = |departure: &Departure<Script>| match departure {
        Departure::Send { message, .. } => Some(*message),
        Departure::Answer { .. } => None,
    };
    reaction.left.iter().filter_map(index).collect()
}

#[test]
fn nothing_overtakes_and_only_what_is_gated_waits() {
    let host = host(Granularity::Staged, &true);
    let steps = [
        (SEND, false),
        (PERSIST, false),
        (SEND, true),
        (SEND, false),
        (SEND, true),
    ];
    let first = asked(&steps, host);
    assert_eq!(sent(&first), [0, 2]);
    assert_eq!(first.node.shown(), None);
    let second = first.node.react(&Stimulus::Complete(1), host);
    assert_eq!(sent(&second), [3, 4]);
    assert_eq!(second.node.durable(), &[1]);
    assert_eq!(
        second.node.shown().map(|machine| machine.persists_reported),
        Some(1)
    );
}

#[test]
fn a_crash_keeps_a_prefix_of_the_persists_and_loses_what_waits() {
    let host = host(Granularity::Staged, &true);
    let steps = [
        (PERSIST, false),
        (PERSIST, false),
        (SEND, false),
        (TIMER, false),
    ];
    let node = asked(&steps, host).node;
    assert_eq!(
        (node.outstanding(), node.held(), node.timers().len()),
        (2, 1, 1)
    );
    for kept in 0..=2 {
        let crashed = node.react(&Stimulus::Crash(kept), host);
        assert_eq!(crashed.node.durable(), &[0, 1][..kept]);
        let passed: Vec<_> = crashed.passed.iter().map(|durable| durable.len()).collect();
        assert_eq!(passed, [[].as_slice(), &[], &[1]][kept]);
        assert!(crashed.left.is_empty() && crashed.node.timers().is_empty());
    }
}

#[test]
fn a_persist_completes_at_once_only_where_that_hides_nothing() {
    let completes = |steps: &[(u8, bool)], counts_persists: bool| {
        let node = asked(steps, host(Granularity::Staged, &counts_persists)).node;
        node.outstanding() == 0
    };
    assert!(completes(&[(PERSIST, false), (SEND, false)], false));
    assert!(completes(
        &[(TIMER, false), (PERSIST, false), (SEND, false)],
        false
    ));
    assert!(!completes(&[(PERSIST, false)], false), "nothing is gated");
    assert!(!completes(
        &[(SEND, false), (PERSIST, false), (SEND, false)],
        false
    ));
    assert!(!completes(
        &[(PERSIST, false), (SEND, false), (SEND, true)],
        false
    ));
    assert!(
        !completes(&[(PERSIST, false), (ANSWER, false)], false),
        "an answer"
    );
    assert!(
        !completes(&[(PERSIST, false), (SEND, false)], true),
        "it is noticed"
    );
    let second_waits = [(PERSIST, false), (SEND, false), (PERSIST, false)];
    let node = asked(&second_waits, host(Granularity::Staged, &false)).node;
    assert_eq!(
        (node.durable().as_slice(), node.outstanding()),
        (&[0][..], 1)
    );
}

#[test]
fn the_atomic_host_completes_everything() {
    let host = host(Granularity::Atomic, &true);
    let steps = [
        (PERSIST, false),
        (SEND, false),
        (PERSIST, false),
        (ANSWER, false),
    ];
    let reaction = asked(&steps, host);
    assert_eq!(reaction.node.durable(), &[0, 2]);
    assert_eq!(reaction.passed, [Shared::from(vec![0])]);
    assert_eq!((reaction.left.len(), reaction.node.outstanding()), (2, 0));
    assert_eq!(reaction.node.machine().persists_reported, 2);
}
