//! Measures the states per second of one stateright actor, in Tribunal's model and in stateright's
//! `ActorModel`:
//!
//! ```text
//! cargo bench -p tribunal --bench actor
//! ```
//!
//! Both search depth first with stateright, on one thread, and check linearizability in every state. The
//! benchmark fails if Tribunal's model is not twice as fast. `docs/figures.md` says how the models differ.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::process::ExitCode;

use serde::{Deserialize, Serialize};
use stateright::actor::register::{RegisterActor, RegisterMsg};
use stateright::actor::{Actor, ActorModel, Id, Network, Out, model_peers};
use stateright::semantics::LinearizabilityTester;
use stateright::semantics::register::Register;
use stateright::{Checker, Expectation, Model};
use tribunal_own::Registration;
use tribunal_own::actor::{ActorNode, ActorSystem};
use tribunal_search::report::Verdict;
use tribunal_search::{Bounds, CheckOptions, Limit};

const SERVERS: u8 = 2;
/// Each of stateright's clients writes, and then reads.
const CLIENTS: u8 = 3;
const RATIO_MIN: f64 = 2.0;

/// The register of Attiya, Bar-Noy & Dolev 1995, §4, with one operation at a time at each server.
struct Quorums {
    peers: Vec<Id>,
}

#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
struct Version {
    count: u64,
    writer: usize,
    value: char,
}

/// A request has two rounds, which differ only in the version that they spread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum Round {
    Learn(u64),
    Spread(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum Exchange {
    Ask(Round, Version),
    Reply(Round, Version),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Operation {
    client: Id,
    written: Option<char>,
    round: Round,
    spread: Version,
    replied: BTreeSet<Id>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Replica {
    newest: Version,
    operation: Option<Operation>,
}

type Message = RegisterMsg<u64, char, Exchange>;

impl Actor for Quorums {
    type Msg = Message;
    type State = Replica;
    type Storage = ();
    type Timer = ();
    type Random = ();

    fn on_start(&self, _: Id, _: &Option<()>, _: &mut Out<Self>) -> Replica {
        Replica::default()
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<Replica>,
        from: Id,
        message: Message,
        out: &mut Out<Self>,
    ) {
        let round = state.operation.as_ref().map(|it| it.round);
        match message {
            RegisterMsg::Put(request, value) if round.is_none() => {
                self.begin(state.to_mut(), (from, request), Some(value), out);
            }
            RegisterMsg::Get(request) if round.is_none() => {
                self.begin(state.to_mut(), (from, request), None, out);
            }
            RegisterMsg::Internal(Exchange::Ask(round, version)) => {
                if version > state.newest {
                    state.to_mut().newest = version;
                }
                out.send(
                    from,
                    RegisterMsg::Internal(Exchange::Reply(round, state.newest)),
                );
            }
            RegisterMsg::Internal(Exchange::Reply(of, version)) if round == Some(of) => {
                self.count_reply(id, state.to_mut(), (from, version), out);
            }
            _ => {}
        }
    }
}

impl Quorums {
    fn begin(
        &self,
        state: &mut Replica,
        (client, request): (Id, u64),
        written: Option<char>,
        out: &mut Out<Self>,
    ) {
        let operation = Operation {
            client,
            written,
            round: Round::Learn(request),
            spread: Version::default(),
            replied: BTreeSet::new(),
        };
        self.ask(&operation, out);
        state.operation = Some(operation);
    }

    fn ask(&self, operation: &Operation, out: &mut Out<Self>) {
        let question = Exchange::Ask(operation.round, operation.spread);
        out.broadcast(&self.peers, &RegisterMsg::Internal(question));
    }

    fn count_reply(
        &self,
        id: Id,
        state: &mut Replica,
        (from, version): (Id, Version),
        out: &mut Out<Self>,
    ) {
        let operation = state.operation.as_mut().expect("it waits for a reply");
        state.newest = state.newest.max(version);
        operation.replied.insert(from);
        if 2 * operation.replied.len() < self.peers.len() {
            return;
        }

        match operation.round {
            Round::Learn(request) => {
                if let Some(value) = operation.written {
                    let (count, writer) = (state.newest.count + 1, id.into());
                    state.newest = Version {
                        count,
                        writer,
                        value,
                    };
                }
                operation.round = Round::Spread(request);
                operation.spread = state.newest;
                operation.replied.clear();
                self.ask(operation, out);
            }
            Round::Spread(request) => {
                let response = match operation.written {
                    Some(_) => RegisterMsg::PutOk(request),
                    None => RegisterMsg::GetOk(request, operation.spread.value),
                };
                out.send(operation.client, response);
                state.operation = None;
            }
        }
    }
}

impl ActorSystem for Quorums {
    const NAME: &'static str = "quorums";
    type Actor = Self;

    fn new(_: Id, peers: Vec<Id>) -> Self {
        Quorums { peers }
    }
}

fn states_of_actor_model() -> u64 {
    let servers = usize::from(SERVERS);
    let server = |index| {
        RegisterActor::Server(Quorums {
            peers: model_peers(index, servers),
        })
    };
    let client = |_| RegisterActor::Client {
        put_count: 1,
        server_count: servers,
    };

    let model = ActorModel::new((), LinearizabilityTester::new(Register(char::default())))
        .actors((0..servers).map(server))
        .actors((0..CLIENTS).map(client))
        .init_network(Network::new_unordered_nonduplicating([]))
        .record_msg_out(RegisterMsg::record_invocations)
        .record_msg_in(RegisterMsg::record_returns)
        .property(Expectation::Always, "Linearizability", |_, state| {
            state.history.serialized_history().is_some()
        });
    let checker = model.checker().threads(1).spawn_dfs().join();
    checker.assert_properties();
    checker.unique_state_count() as u64
}

fn states_of_our_model() -> u64 {
    let bounds = Bounds::of(SERVERS).with(Limit::Operations, CLIENTS);
    let mut options = CheckOptions::new(bounds.with(Limit::Reads, CLIENTS));
    options.threads = 1;
    // With symmetry, one state would stand for several.
    options.reductions.symmetry = false;

    let system = (Registration::new::<ActorNode<Quorums>>().model)();
    let report = system.check(&options, &mut |_| ControlFlow::Continue(()));
    let report = report.expect("the bounds fit");
    assert_eq!(report.verdict, Verdict::Valid);
    report.states_unique
}

#[cfg(unix)]
fn processor_seconds() -> f64 {
    use nix::sys::resource::{UsageWho, getrusage};
    use nix::sys::time::TimeValLike;

    let usage = getrusage(UsageWho::RUSAGE_SELF).expect("a process knows its time");
    (usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6
}

#[cfg(not(unix))]
fn processor_seconds() -> f64 {
    panic!("this benchmark needs Unix, to measure the processor time");
}

fn states_a_second(name: &str, search: fn() -> u64) -> f64 {
    let before = processor_seconds();
    let states = search();
    let seconds = processor_seconds() - before;

    let speed = states as f64 / seconds;
    println!("{name:12} {states:9} states {seconds:6.2} s {speed:9.0} a second");
    speed
}

fn main() -> ExitCode {
    let theirs = states_a_second("ActorModel", states_of_actor_model);
    let ratio = states_a_second("Tribunal", states_of_our_model) / theirs;
    println!("{ratio:.1} times as many a second");
    ExitCode::from(u8::from(ratio < RATIO_MIN))
}
