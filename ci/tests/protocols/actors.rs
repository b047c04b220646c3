//! Registers that are written as stateright's actors.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use stateright::actor::register::RegisterMsg;
use stateright::actor::{Actor, Id, Out};
use tribunal::Registration;

/// A register whose first server keeps the value, and responds to the clients of the other servers
/// too.
struct Central {
    saves: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Forwarded {
    Put(Id, u64, char),
    Get(Id, u64),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Kept {
    value: char,
    /// The writes that were applied, which are tracked because a message can arrive twice.
    written: BTreeSet<u64>,
}

type Message = RegisterMsg<u64, char, Forwarded>;

impl Actor for Central {
    type Msg = Message;
    type State = Kept;
    type Storage = Kept;
    type Timer = ();
    type Random = ();

    fn on_start(&self, _: Id, storage: &Option<Kept>, _: &mut Out<Self>) -> Kept {
        storage.clone().unwrap_or_default()
    }

    fn on_msg(
        &self,
        id: Id,
        kept: &mut Cow<Kept>,
        from: Id,
        message: Message,
        out: &mut Out<Self>,
    ) {
        let request = match message {
            RegisterMsg::Put(request, value) => Forwarded::Put(from, request, value),
            RegisterMsg::Get(request) => Forwarded::Get(from, request),
            RegisterMsg::Internal(request) => request,
            RegisterMsg::PutOk(_) | RegisterMsg::GetOk(..) => return,
        };

        let first = Id::from(0);
        match request {
            _ if id != first => out.send(first, RegisterMsg::Internal(request)),
            Forwarded::Get(client, request) => {
                out.send(client, RegisterMsg::GetOk(request, kept.value));
            }
            Forwarded::Put(client, request, value) => {
                if kept.to_mut().written.insert(request) {
                    kept.to_mut().value = value;
                }
                if self.saves {
                    out.save(kept.clone().into_owned());
                }
                out.send(client, RegisterMsg::PutOk(request));
            }
        }
    }
}

/// A register with only one server. The server applies a write each time that it receives it,
/// unless it has seen the client before.
struct Single {
    first: char,
    has_sessions: bool,
}

impl Actor for Single {
    type Msg = Message;
    type State = (char, BTreeSet<Id>);
    type Storage = ();
    type Timer = ();
    type Random = ();

    fn on_start(&self, _: Id, _: &Option<()>, _: &mut Out<Self>) -> Self::State {
        (self.first, BTreeSet::new())
    }

    fn on_msg(
        &self,
        _: Id,
        state: &mut Cow<Self::State>,
        client: Id,
        message: Message,
        out: &mut Out<Self>,
    ) {
        match message {
            RegisterMsg::Get(request) => out.send(client, RegisterMsg::GetOk(request, state.0)),
            RegisterMsg::Put(request, value) => {
                if !self.has_sessions || state.to_mut().1.insert(client) {
                    state.to_mut().0 = value;
                }
                out.send(client, RegisterMsg::PutOk(request));
            }
            _ => {}
        }
    }
}

fn single(first: char, has_sessions: bool) -> Single {
    Single {
        first,
        has_sessions,
    }
}

pub fn systems() -> [Registration; 5] {
    [
        tribunal::actor!("central", Central, |_, _| Central { saves: true }),
        tribunal::actor!("volatile", Central, |_, _| Central { saves: false }),
        tribunal::actor!(
            "dash",
            Single,
            |_, _| single('-', false),
            first_value = '-',
            assumes = [ReliableLinks, NoCrashes, Nodes(&[1])],
        ),
        tribunal::actor!(
            "repeated",
            Single,
            |_, _| single('\0', false),
            assumes = [NoCrashes, Nodes(&[1])]
        ),
        tribunal::actor!(
            "sessions",
            Single,
            |_, _| single('\0', true),
            assumes = [NoCrashes, Nodes(&[1])]
        ),
    ]
}

fn typed(words: &str) -> u8 {
    tribunal::typed(systems(), words)
}

#[test]
fn an_actor_states_its_first_value_and_its_network() {
    assert_eq!(typed("check dash --operations 2 --reads 1"), 0);
}

#[test]
fn clients_repeat_a_request() {
    assert_eq!(
        typed("check repeated --operations 2 --reads 1 --duplicates 0"),
        0
    );
    assert_eq!(
        typed("check repeated --operations 2 --reads 1 --duplicates 1"),
        1
    );
}

#[test]
fn clients_ask_again() {
    assert_eq!(
        typed("check sessions --operations 2 --reads 1 --duplicates 1"),
        0
    );
    assert_eq!(typed("check sessions --seed-count 0"), 1);
}

#[test]
fn an_actor_is_checked_with_crashes() {
    let bounds = "--operations 1 --reads 1 --crashes 1";
    assert_eq!(typed(&format!("check central {bounds}")), 0);
    assert_eq!(typed("check volatile --seed-count 0"), 1);
}

#[test]
fn an_actor_is_simulated() {
    assert_eq!(typed("simulate central --seeds 1..100"), 0);
    assert_eq!(typed("simulate volatile --seeds 1..100"), 1);
}
