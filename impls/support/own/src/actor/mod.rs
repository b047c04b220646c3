//! A register that was written as a stateright [`Actor`], as a protocol.
//!
//! Such an actor gets `check`, `simulate` and `run` without any change. Create a crate with
//! `tribunal protocol new abd`, add `stateright = "0.31"`, and register the actor in `main`:
//!
//! ```ignore
//! fn main() -> std::process::ExitCode {
//!     tribunal::main_with([tribunal::actor!("abd", AbdActor, |_id, peers| AbdActor { peers })])
//! }
//! ```
//!
//! The macro takes a name for the command line, the actor's type, and a function that builds the
//! actor from its [`Id`] and those of all other servers. Actors have no `--bug` and no settings, so
//! register each variant under a name of its own.
//!
//! ```sh
//! cargo run --release -- check abd               # with crashes
//! cargo run --release -- check abd --crashes 0   # for an actor that saves nothing
//! cargo run --release -- run abd
//! ```
//!
//! # What the actor needs
//!
//! Its messages are `RegisterMsg<u64, char, YourMessage>`, as for stateright's
//! `RegisterActor::Server`. Your messages and the `Storage` implement `Serialize` and `Deserialize`.
//!
//! | the actor | the protocol |
//! |---|---|
//! | `Id` 0, 1, … | the nodes n1, n2, … |
//! | `Put` and `Get`, each from a client of its own | a request; one that the actor ignores is refused |
//! | `PutOk` and `GetOk` | the answer, passed on to the node that has the request |
//! | the values `'A'`, `'B'`, … and `'\0'` | the numbers 1, 2, … and nil |
//! | `save` | the last saved value. Only later messages wait for it, so save before you send |
//! | `set_timer` | a timer whose duration is ignored. An empty range, such as `model_timeout()`, means a retry, and any other an election timeout |
//! | `choose_random` | a timer for each choice, of which the first to expire wins |
//!
//! # Progress
//!
//! Most actors never resend a message. So `check` and `simulate` expect no progress of them, and do
//! not test *No Stuck State*. If yours does resend, implement [`ActorSystem`] in place of the macro,
//! and register `tribunal::system::<ActorNode<Abd>>()`:
//!
//! ```ignore
//! use tribunal::protocol::actor::{ActorNode, ActorSystem, Id};
//!
//! enum Abd {}
//!
//! impl ActorSystem for Abd {
//!     const NAME: &'static str = "abd";
//!     type Actor = AbdActor;
//!
//!     fn new(_id: Id, peers: Vec<Id>) -> AbdActor {
//!         AbdActor { peers }
//!     }
//!
//!     fn must_progress(core: usize, nodes: usize) -> bool {
//!         core > nodes / 2
//!     }
//! }
//! ```
//!
//! `run` always expects nodes to serve again after a fault. An actor that waits forever for a lost
//! message is invalid there, once the time limit for a recovery has passed.

mod types;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
pub use stateright::actor::Id;
use stateright::actor::register::RegisterMsg;
use stateright::actor::{Actor, Command, Out, is_no_op};
use tribunal_machine::machine::{NodeId, RequestId, Span};
use tribunal_search::system::Growth;

pub use self::types::{ActorMessage, ActorTimer, ByHash};
use crate::disk::LastValue;
use crate::host::Host;
use crate::model::Cluster;
use crate::objects::{Register, RegisterCall};
use crate::protocol::{Protocol, Setup};

/// An actor with a name and a constructor. The macro `tribunal::actor!` implements this for you.
pub trait ActorSystem: 'static {
    /// The name on the command line, in small letters.
    const NAME: &'static str;
    /// A description in one sentence.
    const ABOUT: &'static str = "a register that was written as a stateright actor";

    /// The server's actor, as stateright's `RegisterActor::Server` takes it.
    type Actor: Actor<
            Msg: RegisterMessage,
            State: Send + Sync,
            Timer: Send + Sync,
            Random: Send + Sync,
            Storage: Serialize + DeserializeOwned + Send + Sync,
        > + 'static;

    /// Creates the actor with this id. `peers` are all other servers.
    fn new(id: Id, peers: Vec<Id>) -> Self::Actor;

    /// Whether `core` of the `nodes` must serve by themselves once all faults have ended. Most actors
    /// send no message again, so by default nothing is promised.
    fn must_progress(core: usize, nodes: usize) -> bool {
        let _ = (core, nodes);
        false
    }
}

/// The messages of a register's actor: `RegisterMsg<u64, char, _>`.
pub trait RegisterMessage: Clone + Serialize + DeserializeOwned + Send + Sync {
    /// The messages between servers.
    type Internal: Debug;

    /// The message itself.
    fn as_register(&self) -> &RegisterMsg<u64, char, Self::Internal>;

    /// The same in the other direction.
    fn from_register(message: RegisterMsg<u64, char, Self::Internal>) -> Self;
}

impl<I> RegisterMessage for RegisterMsg<u64, char, I>
where
    I: Clone + Debug + Serialize + DeserializeOwned + Send + Sync,
{
    type Internal = I;

    fn as_register(&self) -> &Self {
        self
    }

    fn from_register(message: Self) -> Self {
        message
    }
}

type MessageOf<S> = <<S as ActorSystem>::Actor as Actor>::Msg;
type StateOf<S> = <<S as ActorSystem>::Actor as Actor>::State;

/// A node that runs an actor.
pub struct ActorNode<S: ActorSystem> {
    state: StateOf<S>,
    /// The meaning of each timer that is set.
    timers: BTreeMap<ActorTimer, Wakening<S::Actor>>,
}

enum Wakening<A: Actor> {
    Timeout(A::Timer),
    Choice { key: String, value: A::Random },
}

impl<S: ActorSystem> Protocol for ActorNode<S> {
    const NAME: &'static str = S::NAME;
    const ABOUT: &'static str = S::ABOUT;
    type Message = ActorMessage<MessageOf<S>>;
    type Timer = ActorTimer;
    type Disk = LastValue<Option<ByHash<<S::Actor as Actor>::Storage>>>;
    type Object = Register;

    fn start(disk: &Self::Disk, host: &mut Host<'_, Self>) -> Self {
        let storage = disk.0.clone().map(|ByHash(storage)| storage);
        let mut out = Out::new();
        let state = new_actor(host).on_start(actor_id(host.id()), &storage, &mut out);

        let timers = BTreeMap::new();
        let mut node = ActorNode { state, timers };
        node.perform(out, host);
        node
    }

    fn on_request(&mut self, request: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
        let message = match call {
            RegisterCall::Read => RegisterMsg::Get(request.0),
            RegisterCall::Write(number) => match to_letter(number) {
                Some(letter) => RegisterMsg::Put(request.0, letter),
                None => return host.refuse(request, "expected a value from 1 to a million"),
            },
        };

        // In stateright, the message would stay in the network until the actor is ready for it.
        let client = client_id(request, host.id());
        if !self.deliver(client, RegisterMessage::from_register(message), host) {
            host.refuse(request, "the actor ignores this request now");
        }
    }

    fn on_message(&mut self, from: NodeId, message: Self::Message, host: &mut Host<'_, Self>) {
        match message {
            ActorMessage::Peer(ByHash(message)) => _ = self.deliver(actor_id(from), message, host),
            ActorMessage::Answer(request, value) => host.answer(request, value),
        }
    }

    fn on_timer(&mut self, timer: ActorTimer, host: &mut Host<'_, Self>) {
        match self.timers.remove(&timer) {
            Some(Wakening::Timeout(timer)) => {
                self.step(host, |actor, id, state, out| {
                    actor.on_timeout(id, state, &timer, out)
                });
            }
            Some(Wakening::Choice { key, value }) => {
                self.offer_choices(&key, Vec::new(), host);
                self.step(host, |actor, id, state, out| {
                    actor.on_random(id, state, &value, out)
                });
            }
            None => {}
        }
    }

    fn kind(message: &Self::Message) -> Option<String> {
        let text = match message {
            ActorMessage::Peer(ByHash(message)) => match message.as_register() {
                RegisterMsg::Internal(internal) => format!("{internal:?}"),
                other => format!("{other:?}"),
            },
            ActorMessage::Answer(..) => return None,
        };
        let word = text.split(|letter: char| !letter.is_alphanumeric()).next();
        word.map(str::to_owned)
    }

    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        S::must_progress(core.len(), cluster.size())
    }

    /// An actor may keep something for each client, and each request has its own.
    fn growth(_: &Setup) -> Growth {
        Growth::Anything
    }
}

impl<S: ActorSystem> ActorNode<S> {
    /// Returns whether the actor has reacted.
    fn deliver(&mut self, from: Id, message: MessageOf<S>, host: &mut Host<'_, Self>) -> bool {
        self.step(host, |actor, id, state, out| {
            actor.on_msg(id, state, from, message, out)
        })
    }

    /// Calls a handler of the actor, and performs its commands. Returns whether it has reacted.
    fn step(
        &mut self,
        host: &mut Host<'_, Self>,
        handler: impl FnOnce(&S::Actor, Id, &mut Cow<'_, StateOf<S>>, &mut Out<S::Actor>),
    ) -> bool {
        let (mut state, mut out) = (Cow::Borrowed(&self.state), Out::new());
        handler(&new_actor(host), actor_id(host.id()), &mut state, &mut out);
        let has_reacted = !is_no_op(&state, &out);

        if let Cow::Owned(state) = state {
            self.state = state;
        }
        self.perform(out, host);
        has_reacted
    }

    fn perform(&mut self, out: Out<S::Actor>, host: &mut Host<'_, Self>) {
        for command in out {
            match command {
                Command::Send(to, message) => send(to, message, host),
                Command::Save(storage) => host.save(Some(ByHash(storage))),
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

    /// Replaces the choices with this key. Their timers have random lengths, so each can be first.
    fn offer_choices(
        &mut self,
        key: &str,
        values: Vec<<S::Actor as Actor>::Random>,
        host: &mut Host<'_, Self>,
    ) {
        let is_replaced = |_: &ActorTimer, wakening: &mut Wakening<S::Actor>| matches!(wakening, Wakening::Choice { key: own, .. } if own == key);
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

fn new_actor<S: ActorSystem>(host: &Host<'_, ActorNode<S>>) -> S::Actor {
    S::new(actor_id(host.id()), host.peers().map(actor_id).collect())
}

fn send<S: ActorSystem>(to: Id, message: MessageOf<S>, host: &mut Host<'_, ActorNode<S>>) {
    let [node, higher_bytes @ ..] = usize::from(to).to_le_bytes();
    if higher_bytes.iter().all(|byte| *byte == 0) {
        let peer = NodeId(node.saturating_add(1));
        return host.send(peer, ActorMessage::Peer(ByHash(message)));
    }

    let (request, value) = match *message.as_register() {
        RegisterMsg::PutOk(request) => (RequestId(request), None),
        RegisterMsg::GetOk(request, letter) => (RequestId(request), to_number(letter)),
        // stateright's clients ignore all others too.
        RegisterMsg::Internal(_) | RegisterMsg::Put(..) | RegisterMsg::Get(_) => return,
    };
    match NodeId(node) {
        asked if asked == host.id() => host.answer(request, value),
        asked => host.send(asked, ActorMessage::Answer(request, value)),
    }
}

fn actor_id(node: NodeId) -> Id {
    Id::from(usize::from(node.0) - 1)
}

/// An id above those of servers, whose lowest byte is the node that has the request.
fn client_id(RequestId(request): RequestId, asked: NodeId) -> Id {
    Id::from((request as usize + 1) << u8::BITS | usize::from(asked.0))
}

/// A host has only kinds of lengths. Actors give a range where timers must not collide.
fn span_of(length: Range<Duration>) -> Span {
    if length.start < length.end {
        return Span::Election;
    }
    Span::Retry
}

/// The code points that are no characters.
const SURROGATES: Range<u32> = 0xD800..0xE000;

/// stateright's clients write letters from `'A'` on.
fn to_letter(number: i64) -> Option<char> {
    let point = u32::try_from(number.checked_sub(1)?)
        .ok()?
        .checked_add('A'.into())?;
    if point < SURROGATES.start {
        return char::from_u32(point);
    }
    char::from_u32(point.checked_add(SURROGATES.len() as u32)?)
}

fn to_number(letter: char) -> Option<i64> {
    let mut point = u32::from(letter);
    if point >= SURROGATES.end {
        point -= SURROGATES.len() as u32;
    }
    (letter != char::default()).then(|| i64::from(point) - i64::from(u32::from('A')) + 1)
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

impl<S: ActorSystem> Clone for ActorNode<S> {
    fn clone(&self) -> Self {
        ActorNode {
            state: self.state.clone(),
            timers: self.timers.clone(),
        }
    }
}

/// The name of a timer stands for its meaning.
impl<S: ActorSystem> PartialEq for ActorNode<S> {
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state && self.timers.keys().eq(other.timers.keys())
    }
}

impl<S: ActorSystem> Eq for ActorNode<S> {}

impl<S: ActorSystem> Hash for ActorNode<S> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.state.hash(hasher);
        self.timers.keys().for_each(|timer| timer.hash(hasher));
    }
}

impl<S: ActorSystem> Debug for ActorNode<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.state.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_number_has_a_letter_of_its_own() {
        assert_eq!((to_letter(1), to_number('\0')), (Some('A'), None));
        for number in [1, 55_231, 55_232, 1_000_000] {
            assert_eq!(to_letter(number).and_then(to_number), Some(number));
        }
        assert_eq!([0, -1, i64::MIN, 2_000_000].map(to_letter), [None; 4]);
    }
}
