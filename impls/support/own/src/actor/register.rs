//! Runs the stateright actor of a register's server as a Tribunal protocol, for the macro `actor!`.
//!
//! In stateright, clients are actors too: they send `Put` and `Get`, and any server can send them
//! `PutOk` or `GetOk`. In Tribunal, a client sends a request to one node, and only that node can
//! answer it. So `ActorNode` translates:
//!
//! 1. `on_request` turns a request into a `Put` or `Get` from a made-up client actor.
//! 2. The actors exchange their own messages, as `ActorMessage::Peer`. They are wrapped in
//!    `ByHash`, because a protocol's messages need an order, and an actor's have none.
//! 3. Some actor sends `PutOk` or `GetOk` to the made-up client. The client's id tells `send` which
//!    node has the request. If that is another node, the response travels there as
//!    `ActorMessage::Answer`.
//!
//! On a network that may duplicate messages, a request can also arrive again, as
//! `ActorMessage::Repeat`.
//!
//! | actor id | meaning |
//! |---|---|
//! | 0, 1, 2, … | the servers n1, n2, n3, … |
//! | `(c + 1) * 256 + n` | client `c`, whose request is at node `n`, where 1 means n1 |
//!
//! Tribunal's clients write the numbers 1, 2, …, and a register begins as nil. The actor sees the
//! letters `'A'`, `'B'`, …, and begins with its `FIRST_VALUE`.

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

// The setting `clients`. By default, each request comes from a new client. That would never test an
// actor that keeps state for each client, such as its last request. So with `clients=2`, two
// clients take turns with the operations. The setting applies only to searches and simulations.
settings! {
    CLIENTS = "clients", 0 in 0..=3:
        "in a model, the clients that ask again and again; 0 for a new one for each request";
}

/// A search or a simulation has a fixed list of operations, its *plan*. It gives attempt `a` at
/// operation `i` the request id `i * IDS_PER_OPERATION + a`, so `client_id` can recover the
/// operation from the id.
const IDS_PER_OPERATION: u64 = 64;

/// The maximum length of a plan. After its faults, a simulation sends further requests as load.
/// Their ids lie far beyond those of any plan, which is how `client_id` recognises them.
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

    /// Returns whether `core` connected nodes, out of `nodes`, must serve clients once all faults
    /// have ended. Most actors never resend a message, so by default nothing is promised.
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
    /// Allows a run to start one fresh cluster, or *instance*, after another. `is_short_lived`
    /// decides whether it does.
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

        let client = client_id::<S>(request, host);
        let delivery = (client, message.clone());
        let has_reacted = self.0.deliver(&new_actor(host), delivery, host);
        if !has_reacted {
            // In stateright, the message would stay in the network until the actor is ready for it.
            // Here, the client learns that the request had no effect.
            return host.refuse(request, "the actor ignores this request now");
        }

        // In stateright, a network that duplicates messages also duplicates requests. Tribunal
        // duplicates only messages between nodes, so the node sends itself a copy of the request. A
        // search or a simulation recognises the copy by `is_repeated_request`, and delivers it only
        // as one of the duplicates that it may inject. A real process would receive every copy, so
        // it sends none.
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

    /// Returns the name of a message's variant, such as `Put`, for reports.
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

    /// Turns off the check by which a simulation reports a node whose state keeps growing. An actor
    /// may keep something for each client, and by default each request has a new client.
    fn growth(_: &Setup) -> Growth {
        Growth::Anything
    }

    /// Returns the advice that a counterexample shows if it has this kind of fault.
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

    /// Returns whether a run should start one new cluster after another, within the same processes.
    /// An actor that promises no progress might serve only once, as single-decree Paxos does. With
    /// a single cluster, the rest of the run would then test nothing.
    fn is_short_lived() -> bool {
        // Ask about the easiest case: all three of three nodes are up and connected.
        !S::must_progress(3, 3)
    }

    /// Returns the number of clients that take turns, if the setting `clients` applies.
    fn shared_clients(setup: &Setup) -> Option<usize> {
        let count = setup.setting(CLIENTS.name);
        (count > 0 && !setup.is_process).then_some(count.into())
    }
}

impl<S: ActorSystem> ActorProtocol<S::Actor> for ActorNode<S> {
    fn send(to: Id, message: MessageOf<S>, host: &mut Host<'_, Self>) {
        // See the table of actor ids at the top.
        let [lowest_byte, higher_bytes @ ..] = usize::from(to).to_le_bytes();
        let is_to_server = higher_bytes.iter().all(|byte| *byte == 0);
        if is_to_server {
            // Servers' actor ids count from 0, and nodes from 1.
            let peer = NodeId(lowest_byte.saturating_add(1));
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
        // In a client's id, the lowest byte is the number of the node that it has asked.
        match NodeId(lowest_byte) {
            asked if asked == host.id() => host.answer(request, value),
            asked => host.send(asked, ActorMessage::Answer(request, value)),
        }
    }

    fn save(storage: <S::Actor as Actor>::Storage, host: &mut Host<'_, Self>) {
        host.save(Some(ByHash(storage)));
    }
}

/// Creates this node's actor. In stateright, an actor holds only its configuration, and its state
/// is separate. So a node keeps only the state, and creates the actor for each event.
fn new_actor<S: ActorSystem>(host: &Host<'_, ActorNode<S>>) -> S::Actor {
    S::new(actor_id(host.id()), host.peers().map(actor_id).collect())
}

/// Returns the actor id of a request's client. The id includes this node's number, so a client that
/// asks again keeps its id only while it asks the same node.
fn client_id<S: ActorSystem>(RequestId(request): RequestId, host: &Host<'_, ActorNode<S>>) -> Id {
    let operation = request / IDS_PER_OPERATION;
    let is_planned = operation < PLANNED_MAX;
    let client = match ActorNode::<S>::shared_clients(host.setup()) {
        Some(clients) if is_planned => operation as usize % clients,
        // Any other request has a client of its own.
        _ => request as usize,
    };
    // Adding 1 keeps the ids of clients above those of all servers.
    Id::from((client + 1) << u8::BITS | usize::from(host.id().0))
}

/// Translates a letter on its way to or from the actor, by exchanging `FIRST_VALUE` and `'\0'`.
///
/// Say that the register begins as `'C'`. A read of that value must reach the client as nil, which
/// is `'\0'` here. And a client's write of 3, which would be `'C'` too, must look different to the
/// actor, so it becomes `'\0'`.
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
