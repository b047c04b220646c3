//! Runs a user's stateright actor as a node of a Tribunal `Protocol`. `HostedActor` keeps the
//! actor's state, and turns its commands into calls of the node's `Host`, which sends, saves and
//! sets timers.
//!
//! `ChooseRandom` offers some values, of which the actor later receives one in `on_random`. Here,
//! each value becomes a timer. The first timer to expire wins, and cancels the others.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::time::Duration;

use stateright::actor::{Actor, Command, Id, Out, is_no_op};
use tribunal_machine::machine::{NodeId, Span};

use super::types::{ActorTimer, ByHash};
use crate::disk::LastValue;
use crate::host::Host;
use crate::protocol::Protocol;

/// The last value that an actor has saved.
pub(super) type ActorDisk<A> = LastValue<Option<ByHash<<A as Actor>::Storage>>>;

/// A protocol that runs the actor `A`.
pub(super) trait ActorProtocol<A: Actor>: Protocol<Timer = ActorTimer> {
    fn send(to: Id, message: A::Msg, host: &mut Host<'_, Self>);

    fn save(storage: A::Storage, host: &mut Host<'_, Self>);
}

/// The state of a running actor.
pub(super) struct HostedActor<A: Actor> {
    pub(super) state: A::State,
    /// The meaning of each timer that is set.
    pub(super) timers: BTreeMap<ActorTimer, Wakening<A>>,
    /// The messages to which the actor has not reacted. stateright's reliable networks keep such a
    /// message until the actor reacts to it, so it must not be lost here. The list is sorted, so
    /// that states do not differ by the order of arrival.
    pub(super) ignored: Vec<(Id, A::Msg)>,
}

/// The event that the expiry of a timer stands for: a timeout, or one case of a random choice.
pub(super) enum Wakening<A: Actor> {
    Timeout(A::Timer),
    Choice { key: String, value: A::Random },
}

impl<A: Actor> HostedActor<A> {
    pub(super) fn start<P: ActorProtocol<A>>(
        actor: &A,
        disk: &ActorDisk<A>,
        host: &mut Host<'_, P>,
    ) -> Self {
        let storage = disk.0.clone().map(|ByHash(storage)| storage);
        let mut out = Out::new();
        let state = actor.on_start(actor_id(host.id()), &storage, &mut out);

        let mut hosted = HostedActor {
            state,
            timers: BTreeMap::new(),
            ignored: Vec::new(),
        };
        hosted.perform(out, host);
        hosted
    }

    /// Delivers a message. Returns whether the actor has reacted.
    pub(super) fn deliver<P: ActorProtocol<A>>(
        &mut self,
        actor: &A,
        (from, message): (Id, A::Msg),
        host: &mut Host<'_, P>,
    ) -> bool {
        self.step(host, |id, state, out| {
            actor.on_msg(id, state, from, message, out)
        })
    }

    /// Keeps a message to which the actor has not reacted.
    pub(super) fn keep_ignored(&mut self, delivery: (Id, A::Msg)) {
        self.ignored.push(delivery);
        (self.ignored)
            .sort_by(|one, other| (one.0, ByHash(&one.1)).cmp(&(other.0, ByHash(&other.1))));
    }

    /// Delivers the ignored messages again, for as long as the actor reacts to one.
    pub(super) fn offer_ignored<P: ActorProtocol<A>>(&mut self, actor: &A, host: &mut Host<'_, P>) {
        let mut place = 0;
        while let Some(delivery) = self.ignored.get(place).cloned() {
            if self.deliver(actor, delivery, host) {
                self.ignored.remove(place);
                // The actor's state may have changed, so offer the earlier messages again.
                place = 0;
            } else {
                place += 1;
            }
        }
    }

    pub(super) fn on_timer<P: ActorProtocol<A>>(
        &mut self,
        actor: &A,
        timer: ActorTimer,
        host: &mut Host<'_, P>,
    ) {
        match self.timers.remove(&timer) {
            Some(Wakening::Timeout(timer)) => {
                self.step(host, |id, state, out| {
                    actor.on_timeout(id, state, &timer, out)
                });
            }
            Some(Wakening::Choice { key, value }) => {
                // This case has won, so cancel the other cases of the choice.
                self.offer_choices(&key, Vec::new(), host);
                self.step(host, |id, state, out| {
                    actor.on_random(id, state, &value, out)
                });
            }
            None => {}
        }
    }

    /// Calls a handler of the actor, and performs its commands. Returns whether the actor has
    /// reacted.
    fn step<P: ActorProtocol<A>>(
        &mut self,
        host: &mut Host<'_, P>,
        handler: impl FnOnce(Id, &mut Cow<'_, A::State>, &mut Out<A>),
    ) -> bool {
        let (mut state, mut out) = (Cow::Borrowed(&self.state), Out::new());
        handler(actor_id(host.id()), &mut state, &mut out);
        let has_reacted = !is_no_op(&state, &out);

        if let Cow::Owned(state) = state {
            self.state = state;
        }
        self.perform(out, host);
        has_reacted
    }

    fn perform<P: ActorProtocol<A>>(&mut self, out: Out<A>, host: &mut Host<'_, P>) {
        for command in out {
            match command {
                Command::Send(to, message) => P::send(to, message, host),
                Command::Save(storage) => P::save(storage, host),
                Command::ChooseRandom(key, values) => self.offer_choices(&key, values, host),
                Command::SetTimer(timer, length) => {
                    let name = ActorTimer::of(&timer);
                    self.timers.insert(name, Wakening::Timeout(timer));
                    host.set_timer(name, span_of(length));
                }
                Command::CancelTimer(timer) => {
                    let name = ActorTimer::of(&timer);
                    self.timers.remove(&name);
                    host.cancel_timer(name);
                }
            }
        }
    }

    /// Replaces the timers of the choice `key` with one for each of `values`. `Span::Election`
    /// gives them random lengths, so each can be first.
    fn offer_choices<P: ActorProtocol<A>>(
        &mut self,
        key: &str,
        values: Vec<A::Random>,
        host: &mut Host<'_, P>,
    ) {
        let is_replaced = |_: &ActorTimer, wakening: &mut Wakening<A>| match wakening {
            Wakening::Choice { key: own, .. } => own == key,
            Wakening::Timeout(_) => false,
        };
        for (name, _) in self.timers.extract_if(.., is_replaced) {
            host.cancel_timer(name);
        }

        for value in values {
            let name = ActorTimer::of(&(key, &value));
            let key = key.to_owned();
            self.timers.insert(name, Wakening::Choice { key, value });
            host.set_timer(name, Span::Election);
        }
    }
}

/// Converts a node's id to its actor's. Nodes count from 1, and actors from 0.
pub(super) fn actor_id(node: NodeId) -> Id {
    Id::from(usize::from(node.0) - 1)
}

/// The first word of a value's text, which is usually the name of its variant.
pub(super) fn first_word(text: &str) -> Option<String> {
    let word = text.split(|letter: char| !letter.is_alphanumeric()).next();
    word.map(str::to_owned)
}

/// Maps a timer's duration to a `Span`, because a host takes only a kind of timer, and picks the
/// length itself. An actor gives a range if it wants a random length, as an election timeout has.
fn span_of(length: Range<Duration>) -> Span {
    if length.start < length.end {
        return Span::Election;
    }
    Span::Retry
}

impl<A: Actor> Clone for Wakening<A> {
    fn clone(&self) -> Self {
        match self {
            Wakening::Timeout(timer) => Wakening::Timeout(timer.clone()),
            Wakening::Choice { key, value } => Wakening::Choice {
                key: key.clone(),
                value: value.clone(),
            },
        }
    }
}

impl<A: Actor> Clone for HostedActor<A> {
    fn clone(&self) -> Self {
        HostedActor {
            state: self.state.clone(),
            timers: self.timers.clone(),
            ignored: self.ignored.clone(),
        }
    }
}

/// Compares timers only by name, because a name determines its meaning.
impl<A: Actor> PartialEq for HostedActor<A> {
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state
            && self.ignored == other.ignored
            && self.timers.keys().eq(other.timers.keys())
    }
}

impl<A: Actor> Hash for HostedActor<A> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.state.hash(hasher);
        self.timers.keys().for_each(|timer| timer.hash(hasher));
        self.ignored.iter().for_each(|it| it.hash(hasher));
    }
}

/// Implements the traits of a node's state for a wrapper of a [`HostedActor`]. A derive would demand them
/// of the type `S` too, which only names the system.
macro_rules! forward_state_traits {
    ($node:ident<S: $system:ident>) => {
        impl<S: $system> Clone for $node<S> {
            fn clone(&self) -> Self {
                $node(self.0.clone())
            }
        }

        impl<S: $system> PartialEq for $node<S> {
            fn eq(&self, other: &Self) -> bool {
                self.0 == other.0
            }
        }

        impl<S: $system> Eq for $node<S> {}

        impl<S: $system> std::hash::Hash for $node<S> {
            fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
                self.0.hash(hasher);
            }
        }

        impl<S: $system> std::fmt::Debug for $node<S> {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                self.0.state.fmt(f)
            }
        }
    };
}
pub(super) use forward_state_traits;
