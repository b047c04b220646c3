//! Tests models and actors that were written for stateright, with properties of their own.

use std::borrow::Cow;

use stateright::actor::{Actor, ActorModel, Id, LossyNetwork, Network, Out};
use stateright::{Expectation, Model, Property};
use tribunal::Registration;

/// Counts up in steps of one or two, and must not pass its limit.
struct Counter {
    limit: usize,
    checks_first: bool,
}

impl Model for Counter {
    type State = usize;
    type Action = usize;

    fn init_states(&self) -> Vec<usize> {
        vec![0]
    }

    fn actions(&self, count: &usize, steps: &mut Vec<usize>) {
        let fits = |step: &usize| match self.checks_first {
            true => count + step <= self.limit,
            false => *count < self.limit,
        };
        steps.extend([1, 2].into_iter().filter(fits));
    }

    fn next_state(&self, count: &usize, step: usize) -> Option<usize> {
        Some(count + step)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always("within", |model, count| *count <= model.limit),
            Property::<Self>::sometimes("far", |model, count| *count == model.limit),
            Property::<Self>::eventually("full", |model, count| *count >= model.limit),
        ]
    }
}

fn counter(limit: usize, checks_first: bool) -> Counter {
    Counter {
        limit,
        checks_first,
    }
}

/// The first actor sends 1 and 2 to all others, which keep the last number that they get.
pub struct Sender {
    size: usize,
}

impl Actor for Sender {
    type Msg = u8;
    type State = u8;
    type Storage = ();
    type Timer = ();
    type Random = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> u8 {
        if id != Id::from(0) {
            return 0;
        }
        for peer in (1..self.size).map(Id::from) {
            out.send(peer, 1);
            out.send(peer, 2);
        }
        2
    }

    fn on_msg(&self, _: Id, last: &mut Cow<u8>, _: Id, number: u8, _: &mut Out<Self>) {
        *last.to_mut() = number;
    }
}

fn senders(size: usize, network: Network<u8>) -> ActorModel<Sender> {
    let model = ActorModel::new((), ()).init_network(network);
    let model = model.actors((0..size).map(|_| Sender { size }));
    model.property(Expectation::Always, "latest", |_, state| {
        state.network.len() > 0 || state.actor_states.iter().all(|last| **last == 2)
    })
}

/// The first actor sends 1 and 2 to the second, which counts them only in that order.
pub struct Picky;

impl Actor for Picky {
    type Msg = u8;
    type State = u8;
    type Storage = ();
    type Timer = ();
    type Random = ();

    fn on_start(&self, id: Id, _: &Option<()>, out: &mut Out<Self>) -> u8 {
        if id == Id::from(0) {
            out.send(Id::from(1), 1);
            out.send(Id::from(1), 2);
        }
        0
    }

    fn on_msg(&self, _: Id, count: &mut Cow<u8>, _: Id, number: u8, _: &mut Out<Self>) {
        if number == **count + 1 {
            *count.to_mut() = number;
        }
    }
}

fn picky() -> ActorModel<Picky> {
    let network = Network::new_unordered_nonduplicating([]);
    ActorModel::new((), ())
        .init_network(network)
        .actors([Picky, Picky])
}

pub fn systems() -> [Registration; 8] {
    [
        tribunal::model!("careful", |limit| counter(limit, true), nodes = 5),
        tribunal::model!("hasty", counter(9, false)),
        tribunal::model!("shallow", counter(9, false), depth = 4),
        tribunal::actors!("ordered", Sender, |size| senders(
            size,
            Network::new_ordered([])
        )),
        tribunal::actors!("picky", Picky, |_| {
            picky().property(Expectation::Eventually, "both", |_, state| {
                *state.actor_states[1] == 2
            })
        }),
        tribunal::actors!("bounded", Picky, |_| {
            let model = picky().within_boundary(|_, state| *state.actor_states[1] < 2);
            model.property(Expectation::Always, "few", |_, state| {
                *state.actor_states[1] < 2
            })
        }),
        tribunal::actors!("unordered", Sender, |size| {
            senders(size, Network::new_unordered_nonduplicating([]))
        }),
        tribunal::actors!("lossy", Sender, |size| {
            senders(size, Network::new_ordered([])).lossy_network(LossyNetwork::Yes)
        }),
    ]
}

fn typed(words: &str) -> u8 {
    tribunal::typed(systems(), words)
}

#[test]
fn any_model_is_checked() {
    assert_eq!(typed("check careful"), 0);
    assert_eq!(typed("check careful --nodes 8"), 0);
    assert_eq!(typed("check hasty"), 1);
    assert_eq!(typed("simulate careful"), 254);
}

#[test]
fn a_depth_ends_the_paths_of_a_model() {
    assert_eq!(typed("check shallow"), 0);
    assert_eq!(typed("check shallow --set depth=5"), 1);
}

#[test]
fn the_network_of_actors_gives_their_assumptions() {
    for (name, code) in [("ordered", 0), ("unordered", 1), ("lossy", 1)] {
        assert_eq!(
            typed(&format!("check {name} --nodes 3 --timers 1")),
            code,
            "{name}"
        );
        assert_eq!(
            typed(&format!("simulate {name} --seeds 1..50")),
            code,
            "{name}"
        );
    }
}

#[test]
fn as_in_stateright_an_ignored_message_waits_and_a_boundary_hides_states() {
    for name in ["picky", "bounded"] {
        assert_eq!(typed(&format!("check {name} --seeds 50")), 0, "{name}");
    }
}
