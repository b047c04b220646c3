//! Runs the stateright actor of a register as a protocol, with clients like those of stateright,
//! for the macro `actor!`.
//!
//! Here, a *model* is a search or a simulation, as opposed to real processes. Its *planned
//! operations* are the clients' operations, numbered from 0.

use std::fmt::Debug;
use std::ops::Range;

use serde::Serialize;
use serde::de::DeserializeOwned;
use stateright::actor::register::RegisterMsg;
use stateright::actor::{Actor, Id};
use tribunal_machine::assumptions::{Assumption, Assumptions, Links};
use tribunal_machine::machine::{NodeId, RequestId};
use tribunal_search::bounds::{Setting, settings};
use tribunal_search::system::{Growth, PathFault};

use super::hosted::{
    ActorDisk, ActorProtocol, HostedActor, actor_id, first_word, forward_state_traits,
};
use super::types::{ActorMessage, ActorTimer, ByHash};
use crate::host::Host;
use crate::machine::Node;
use crate::model::Cluster;
use crate::objects::{Register, RegisterCall};
use crate::protocol::{Protocol, Setup};

settings! {
    CLIENTS = "clients", 0 in 0..=3:
        "in a model, the clients that ask again and again; 0 for a new one for each request";
}

/// The distance between the request ids of a model's consecutive planned operations. The ids in
/// between are for further attempts at the same operation.
const IDS_PER_OPERATION: u64 = 64;

/// The maximum number of planned operations in a model. Its other requests have higher ids.
const PLANNED_MAX: u64 = 256;

/// An actor with a name and a constructor. The macro `tribunal::actor!` implements this for you.
pub trait ActorSystem: 'static {
    /// The name on the command line, in lower case.
    const NAME: &'static str;
    /// A description in one sentence.
    const ABOUT: &'static str = "a register that was written as a stateright actor";

    /// The value that a read returns before the first write.
    const FIRST_VALUE: char = '\0';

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

    /// The actor's assumptions, such as [`Assumption::OrderedLinks`] for stateright's
    /// `Network::new_ordered`.
    fn assumptions() -> Vec<Assumption> {
        Vec::new()
    }

    /// Returns whether `core` of the `nodes` must serve clients by themselves once all faults have
    /// ended. Most actors never resend a message, so by default nothing is promised.
    fn must_progress(core: usize, nodes: usize) -> bool {
        let _ = (core, nodes);
        false
    }
}

/// The messages of a register's actor: `RegisterMsg<u64, char, _>`.
pub trait RegisterMessage: Clone + Serialize + DeserializeOwned + Send + Sync {
    /// The messages between servers.
    type Internal: Debug;

    /// Returns the message as stateright's type.
    fn as_register(&self) -> &RegisterMsg<u64, char, Self::Internal>;

    /// Converts a message from stateright's type.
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

/// A node that runs an actor.
pub struct ActorNode<S: ActorSystem>(HostedActor<S::Actor>);

forward_state_traits!(ActorNode<S: ActorSystem>);

impl<S: ActorSystem> Protocol for ActorNode<S> {
    const NAME: &'static str = S::NAME;
    const ABOUT: &'static str = S::ABOUT;
    const SETTINGS: &'static [Setting] = &[CLIENTS];
    /// A run may start one fresh cluster (an *instance*) after another in the same processes; see
    /// `is_short_lived`.
    const MAY_HAVE_INSTANCES: bool = true;
    type Message = ActorMessage<MessageOf<S>>;
    type Timer = ActorTimer;
    type Disk = ActorDisk<S::Actor>;
    type Object = Register;

    fn start(disk: &Self::Disk, host: &mut Host<'_, Self>) -> Self {
        ActorNode(HostedActor::start(&new_actor(host), disk, host))
    }

    fn on_request(&mut self, request: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
        let message = match call {
            RegisterCall::Read => RegisterMsg::Get(request.0),
            RegisterCall::Write(number) => match to_letter(number) {
                Some(letter) => RegisterMsg::Put(request.0, swap_first_value::<S>(letter)),
                None => return host.refuse(request, "expected a value from 1 to a million"),
            },
        };
        let message: MessageOf<S> = RegisterMessage::from_register(message);

        // In stateright, the message would stay in the network until the actor is ready for it.
        let client = client_id::<S>(request, host);
        if !self
            .0
            .deliver(&new_actor(host), (client, message.clone()), host)
        {
            return host.refuse(request, "the actor ignores this request now");
        }

        // In stateright, the network that repeats the servers' messages repeats those of clients
        // too. So the node sends itself a copy, which a model delivers only as a duplicate. A real
        // process would always receive the copy, so it sends none.
        let may_repeat = Assumptions::of::<Node<Self>>().links == Links::Lossy;
        if may_repeat && !host.setup().is_process {
            host.send_now(host.id(), ActorMessage::Repeat(request, ByHash(message)));
        }
    }

    fn on_message(&mut self, from: NodeId, message: Self::Message, host: &mut Host<'_, Self>) {
        let delivery = match message {
            ActorMessage::Peer(ByHash(message)) => (actor_id(from), message),
            ActorMessage::Repeat(request, ByHash(message)) => {
                (client_id::<S>(request, host), message)
            }
            ActorMessage::Answer(request, value) => return host.answer(request, value),
        };
        self.0.deliver(&new_actor(host), delivery, host);
    }

    fn on_timer(&mut self, timer: ActorTimer, host: &mut Host<'_, Self>) {
        self.0.on_timer(&new_actor(host), timer, host);
    }

    fn assumptions() -> Vec<Assumption> {
        S::assumptions()
    }

    fn kind(message: &Self::Message) -> Option<String> {
        let text = match message {
            ActorMessage::Peer(ByHash(message)) | ActorMessage::Repeat(_, ByHash(message)) => {
                match message.as_register() {
                    RegisterMsg::Internal(internal) => format!("{internal:?}"),
                    other => format!("{other:?}"),
                }
            }
            ActorMessage::Answer(..) => return None,
        };
        first_word(&text)
    }

    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        S::must_progress(core.len(), cluster.size())
    }

    /// Allows any growth: an actor may keep something for each client, and each request has its own
    /// client.
    fn growth(_: &Setup) -> Growth {
        Growth::Anything
    }

    fn fault_remedy(fault: PathFault) -> Option<&'static str> {
        Some(match fault {
            PathFault::Crash => {
                "stateright has no crashes by default; to do without them, add `assumes = [NoCrashes]` \
                 to `actor!`"
            }
            PathFault::Duplicate | PathFault::Loss => {
                "for stateright's `Network::new_unordered_nonduplicating`, add `assumes = \
                 [ReliableLinks]` to `actor!`"
            }
            PathFault::Overtaking => {
                "for stateright's `Network::new_ordered`, add `assumes = [OrderedLinks]` to `actor!`"
            }
        })
    }

    fn is_repeated_request(message: &Self::Message) -> bool {
        matches!(message, ActorMessage::Repeat(..))
    }

    /// True if the actor promises no progress: it may then serve only once, as single-decree Paxos
    /// does.
    fn is_short_lived() -> bool {
        // Ask about the easiest case: all three of three nodes are up and connected.
        !S::must_progress(3, 3)
    }

    fn shared_clients(setup: &Setup) -> Option<usize> {
        let count = setup.setting(CLIENTS.name);
        (count > 0 && !setup.is_process).then_some(count.into())
    }
}

impl<S: ActorSystem> ActorProtocol<S::Actor> for ActorNode<S> {
    fn send(to: Id, message: MessageOf<S>, host: &mut Host<'_, Self>) {
        // An id below 256 is a server's. Any other is a client's, and its lowest byte is the node
        // that has the request (see `client_id`).
        let [node, higher_bytes @ ..] = usize::from(to).to_le_bytes();
        if higher_bytes.iter().all(|byte| *byte == 0) {
            let peer = NodeId(node.saturating_add(1));
            return host.send(peer, ActorMessage::Peer(ByHash(message)));
        }

        let (request, value) = match *message.as_register() {
            RegisterMsg::PutOk(request) => (RequestId(request), None),
            RegisterMsg::GetOk(request, letter) => {
                (RequestId(request), to_number(swap_first_value::<S>(letter)))
            }
            // stateright's clients ignore all other messages too.
            RegisterMsg::Internal(_) | RegisterMsg::Put(..) | RegisterMsg::Get(_) => return,
        };
        match NodeId(node) {
            asked if asked == host.id() => host.answer(request, value),
            asked => host.send(asked, ActorMessage::Answer(request, value)),
        }
    }

    fn save(storage: <S::Actor as Actor>::Storage, host: &mut Host<'_, Self>) {
        host.save(Some(ByHash(storage)));
    }
}

fn new_actor<S: ActorSystem>(host: &Host<'_, ActorNode<S>>) -> S::Actor {
    S::new(actor_id(host.id()), host.peers().map(actor_id).collect())
}

/// Returns the actor id of a request's client. It is above those of servers, and its lowest byte is
/// the node that has the request. So a client that asks again keeps its id for as long as it asks
/// the same node.
fn client_id<S: ActorSystem>(RequestId(request): RequestId, host: &Host<'_, ActorNode<S>>) -> Id {
    let operation = request / IDS_PER_OPERATION;
    let shared = ActorNode::<S>::shared_clients(host.setup()).filter(|_| operation < PLANNED_MAX);
    let client = shared.map_or(request as usize, |clients| operation as usize % clients);
    Id::from((client + 1) << u8::BITS | usize::from(host.id().0))
}

/// Exchanges the actor's first value with the letter that stands for nil.
fn swap_first_value<S: ActorSystem>(letter: char) -> char {
    match letter {
        '\0' => S::FIRST_VALUE,
        first if first == S::FIRST_VALUE => '\0',
        other => other,
    }
}

/// The code points that are not characters.
const SURROGATES: Range<u32> = 0xD800..0xE000;

/// Converts a number from 1 on to a letter from `'A'` on, as stateright's clients write them. It
/// skips the surrogates.
fn to_letter(number: i64) -> Option<char> {
    let point = u32::try_from(number.checked_sub(1)?)
        .ok()?
        .checked_add('A'.into())?;
    if point < SURROGATES.start {
        return char::from_u32(point);
    }
    char::from_u32(point.checked_add(SURROGATES.len() as u32)?)
}

/// The inverse of `to_letter`; `None` for `'\0'`, which stands for nil.
fn to_number(letter: char) -> Option<i64> {
    let mut point = u32::from(letter);
    if point >= SURROGATES.end {
        point -= SURROGATES.len() as u32;
    }
    (letter != char::default()).then(|| i64::from(point) - i64::from(u32::from('A')) + 1)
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
