//! The interface between a protocol and the code that runs it.
//!
//! A protocol is written once, as a [`Machine`]: the state machine of one node. It takes an
//! [`Input`] and returns [`Output`]s, in order. It has no clock, randomness, files or sockets:
//! everything it needs from them arrives as an input. Its state is ordered and derives `Hash` and
//! `Eq`, so that millions of states can be stored, compared and replayed.
//!
//! Its *host* delivers the inputs and carries out the outputs. There are three hosts: a search of
//! the model checker, a random simulation, and a real server.
//!
//! A *persist* is a request to write records to disk; a server appends them to its *journal*. A
//! persist is *outstanding* until it is durable. A *session* is a connection between two nodes,
//! which delivers in order until it breaks. Only a state machine with [`Channel::Fifo`] sees
//! sessions.
//!
//! # What a host promises
//!
//! - An output with [`Gate::Durable`] leaves only after all earlier persists, of this step or
//!   previous ones, are durable.
//! - An output with [`Gate::Now`] does not wait for persists, but does not overtake earlier
//!   outputs.
//! - Timers are set and cancelled at once, and an old expiry is never delivered.
//! - A persist is atomic. A crash keeps the first few outstanding persists, or none, each complete.
//!   All outputs that have not left are lost.
//! - After a crash, [`Machine::recover`] restores the state machine from the fold of the surviving
//!   records, and from nothing else.
//!
//! This is the whole crash model. A protocol that needs more defines it in its fault contract. A
//! node that loses its data folder, or gets an older copy, is outside this model: it has forgotten
//! its votes, so its peers refuse it (`folders.rs`).
//!
//! # The model is never kinder than the server
//!
//! Everything that a state machine can observe of its host is the same on all three hosts, or
//! harsher in a search and a simulation. Anything new that a host shows to a state machine needs a
//! line below, and a test in `impls/support/systems/tests/hosts/`. That test runs one protocol on
//! all three hosts, and compares its observations.
//!
//! ## The same on all three
//!
//! | thing | rule |
//! |---|---|
//! | messages | The receiver gets what [postcard](https://docs.rs/postcard) has encoded and decoded, so a field with `#[serde(skip)]` has its default. A message has at most 64 MiB. |
//! | records and disks | They are decoded after a restart. Before it, a node keeps the values that it saved. |
//! | a [`RequestId`] | No other request has it, at any node or after any restart. Its size and its order mean nothing. |
//! | responses | A client hears only the node that it asked, only its first response, and none after that node has restarted. |
//! | a message to the node itself | It arrives like any other. |
//! | a message before its session is reported as up | With [`Channel::Fifo`], it is lost. |
//! | links that are [assumed](crate::Assumption) to be reliable | No message arrives twice, and none is lost between nodes that have never crashed. The state machine gets no [`Input::Link`]. |
//! | the size of the cluster | It is one of those that the machine assumes. |
//! | a cancelled timer | It never expires. |
//! | the origin of a [`Clock`] | If the machine uses clocks, it is not 0, and differs between nodes. |
//! | the node's id, the members, settings, the seeded bug | They are as the command line gives them. |
//!
//! A value that postcard cannot decode violates *No Panic*. That happens with serde's `untagged`,
//! `tag`, `flatten` and `skip_serializing_if`. A value that merely changes when it is decoded is
//! not a violation by itself, but a counterexample names the first such value:
//!
//! ```text
//! look at: the record Version { value: None, skipped: Some(11) } is encoded, and decoded as
//! Version { value: None, skipped: None }
//! ```
//!
//! ## Harsher in the model
//!
//! | thing | on a server | in a search | in a simulation |
//! |---|---|---|---|
//! | the network | TCP, with the faults of a run | every loss, copy and order that the [`Channel`] allows | random losses, copies and orders |
//! | reliable links after a crash | lose the messages to and from the process that has ended | may lose any message from or to that node | may lose those messages, at random |
//! | a free [choice](crate::choices) that the protocol leaves to its host, such as a vote to commit or abort | is random | takes each case | is random |
//! | timers | expire after the length of their [`Span`] | expire at any time | have random lengths, and can be late |
//! | a persist | is durable after an fsync | is durable at once, or in a later step | takes a random time |
//! | a crash | ends the process; a power failure loses unsynced records | comes between any two steps, and loses any tail of the unsynced records | can also come between two messages of one step |
//! | the speed of clocks | that of the computer, with the faults of a run | every order of ticks that the drift allows | random, within the drift |
//! | a node that has lost its folder, or has an older copy | is refused by each peer that has heard of what it lacks | does not occur | is refused by the same rules; some peer has heard of that |
//! | outputs of one step | have no limit | more than 10,000 violate *No Panic* | more than 10,000 violate *No Panic* |
//!
//! ## Beyond a search
//!
//! Only simulations and servers have large values: many operations, a [`RequestId`] above 2³², or a
//! long log. Only they decode calls from the JSON of clients. That is why the default check includes
//! simulations. After a check with bounds of your own, also run `simulate`.
//!
//! Only a server encodes responses as JSON, where the keys of a map must be strings.
//!
//! No model sees what a protocol takes from elsewhere, such as `Setup::is_process`, the system's
//! clock, files, or a static variable. `check` ends with an error if it notices that a node is not
//! deterministic.

use std::fmt::{self, Debug, Display};
use std::hash::Hash;

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};

use crate::assumptions::Assumption;
use crate::folders::FolderGuard;
use crate::roster::Roster;

/// A member of the cluster. Numbered from 1; shown as `n1`.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, serde::Deserialize, Default,
)]
#[serde(transparent)]
pub struct NodeId(pub u8);

impl NodeId {
    /// The node with a name such as `n1`.
    pub fn named(name: &str) -> Option<NodeId> {
        let number = name.strip_prefix('n')?.parse().ok()?;
        // Other ways to write the number, such as `n01`, are not names.
        let node = NodeId(number);
        (number > 0 && node.to_string() == name).then_some(node)
    }
}

impl Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

/// The host's id for one client request. No other request has it, at any node or after any restart.
/// Its size and its order mean nothing.
///
/// Only the node that received the request can answer it: once, and until it restarts.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, serde::Deserialize,
)]
pub struct RequestId(pub u64);

/// A reading of the node's own clock, in the protocol's time units; zero for an untimed state
/// machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Clock(pub u64);

/// The kind of links between nodes that a state machine expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Channel {
    /// Messages may be lost or duplicated, and may overtake each other.
    Unordered,
    /// Messages of a session arrive in order and without gaps until it breaks. [`Input::Link`]
    /// tells both ends of the break.
    Fifo,
}

/// The way in which a protocol's safety depends on clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockUse {
    /// Safety does not depend on clocks: a timer may expire at any time after it was set.
    Untimed,
    /// Safety requires that no clock gains more than `drift` units on another, whatever they show
    /// at first.
    BoundedDrift {
        /// The drift that the protocol tolerates, in its time units.
        drift: u64,
    },
}

/// The configuration and the clock, which a state machine receives along with its input.
#[derive(Debug)]
pub struct Context<'a, M: Machine> {
    /// The configuration, the same at every step until the node restarts.
    pub config: &'a M::Config,
    /// The node's own clock.
    pub clock: Clock,
}

impl<M: Machine> Clone for Context<'_, M> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<M: Machine> Copy for Context<'_, M> {}

impl<'a, M: Machine> Context<'a, M> {
    /// The context of an untimed state machine.
    pub fn untimed(config: &'a M::Config) -> Self {
        Context {
            config,
            clock: Clock(0),
        }
    }
}

/// The maximum size of an encoded message, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// A value that can be stored in a state, compared and shown.
pub trait Plain: Clone + Eq + Ord + Hash + Debug + Send + Sync + 'static {}
impl<T: Clone + Eq + Ord + Hash + Debug + Send + Sync + 'static> Plain for T {}

/// A value that can also be sent, or written to a journal.
pub trait Wire: Plain + Serialize + DeserializeOwned {}
impl<T: Plain + Serialize + DeserializeOwned> Wire for T {}

/// The state machine of one node of a protocol.
pub trait Machine: Clone + Eq + Hash + Debug + Send + Sync + 'static {
    /// The protocol's name; peers with another name are refused.
    const NAME: &'static str;
    /// The version of messages and records; peers and journals with another one are refused.
    const FORMAT: u32;
    /// The kind of links that the state machine expects.
    const CHANNEL: Channel;
    /// The way in which safety depends on clocks.
    const CLOCK: ClockUse;

    /// True if the node has *bulk*: durable data that is stored outside the journal, where it may
    /// be damaged.
    const HAS_BULK: bool = false;

    /// True if the state machine may call [`crate::choices::choose`].
    #[doc(hidden)] // for `Protocol`
    const MAY_CHOOSE: bool = false;

    /// The node's name, peers and limits. They are not part of the state, so they are not hashed.
    type Config: Clone + Debug + Send + Sync + 'static;
    /// The messages between nodes.
    type Message: Wire;
    /// The names of the state machine's timers.
    type Timer: Plain + Copy;
    /// The requests of clients.
    type Request: Wire;
    /// The response to a request that took effect.
    type Response: Wire;
    /// One durable fact, which is written to the journal.
    type Record: Wire;
    /// The fold of all durable facts. Recovery sees nothing else.
    type Durable: Clone
        + Eq
        + Hash
        + Debug
        + Default
        + Serialize
        + DeserializeOwned
        + Send
        + Sync
        + 'static;

    /// Adds one record to the durable state. Models, journals and checkpoints change that state
    /// only with this function.
    fn apply(durable: &mut Self::Durable, record: &Self::Record);

    /// Damages all data outside the journal, like a failing disk. Returns whether there was any.
    fn damage(durable: &mut Self::Durable) -> bool {
        let _ = durable;
        false
    }

    /// Creates the state machine from the surviving data, which is `Durable::default()` at the
    /// first start.
    fn recover(
        context: Context<'_, Self>,
        durable: &Self::Durable,
        outputs: &mut Outputs<Self>,
    ) -> Self;

    /// Handles one input, and pushes the outputs in order.
    fn step(&mut self, context: Context<'_, Self>, input: Input<Self>, outputs: &mut Outputs<Self>);

    /// An optional hook that lets a search skip steps.
    ///
    /// Some state machines keep a list of their outstanding persists. Raft does, to know how much
    /// of its log is durable. Such a state machine drops the `count` oldest entries of that list
    /// here, and changes nothing else. All others keep the default.
    ///
    /// The search calls this on a copy of the state machine, and gives [`Input::Persisted`] to
    /// another copy. If the two end up equal and there is no output, the end of the persist is mere
    /// bookkeeping. The search may then complete the persist in the step that requested it. It does
    /// so only if the system declares that none of its properties can notice that shortcut
    /// (`VOUCHES_FOR_REDUCTIONS`).
    fn forget_outstanding(&mut self, count: usize) {
        let _ = count;
    }

    /// The name of a message's kind, if it is not the name of an enum variant.
    fn kind(message: &Self::Message) -> Option<String> {
        let _ = message;
        None
    }

    /// The state machine's assumptions, beyond its [`Machine::CHANNEL`].
    #[doc(hidden)] // for `Protocol`
    fn assumptions() -> Vec<Assumption> {
        Vec::new()
    }

    /// Returns whether `message` is a second copy of a client's request.
    ///
    /// A model's network duplicates only messages between nodes. To let a request arrive twice, the
    /// node that receives it sends itself a copy as a message. The model recognises the copy by
    /// this method, and delivers it only as one of the duplicates that its bounds allow.
    #[doc(hidden)] // for stateright's actors
    fn is_repeated_request(message: &Self::Message) -> bool {
        let _ = message;
        false
    }

    /// Returns whether the node may still be repairing damaged data (see [`Machine::damage`]).
    /// Further damage could then destroy the last copy. So no disk may be damaged while this is
    /// true.
    fn repairs(&self, config: &Self::Config) -> bool {
        let _ = config;
        false
    }

    /// The number of requests that this node has executed since its start, if the nodes share the
    /// work.
    fn served(&self) -> Option<u64> {
        None
    }

    /// Returns how a host must treat a node that starts with an empty data folder. The node cannot
    /// tell whether it is new or has lost its data. Only its peers can, so the host may have to
    /// refuse clients until a peer has accepted the node.
    #[doc(hidden)] // for the built-in protocols
    fn folder_guard(config: &Self::Config) -> FolderGuard {
        let _ = config;
        FolderGuard::default()
    }

    /// The latest *roster* in the node's log, if the protocol has added a node. A roster has the
    /// first members of the cluster, and the addresses of the nodes that were added.
    #[doc(hidden)] // for the built-in protocols
    fn roster(&self) -> Option<&Roster> {
        None
    }

    /// The roster that a node would have after a recovery from this data.
    #[doc(hidden)] // for the built-in protocols
    fn stored_roster(durable: &Self::Durable) -> Option<Roster> {
        let _ = durable;
        None
    }

    /// The state of the node as a harness sees it.
    fn view(&self, config: &Self::Config) -> View;
}

/// An event that a host delivers to a state machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Input<M: Machine> {
    /// A peer's message arrived.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        message: M::Message,
    },
    /// A session with a peer began or broke. Only with [`Channel::Fifo`].
    Link {
        /// The peer.
        peer: NodeId,
        /// True if the session has begun, false if it has broken.
        up: bool,
    },
    /// A timer that was set has expired.
    Timer(M::Timer),
    /// A client's request arrived.
    Request {
        /// The id of the request, which the response repeats.
        id: RequestId,
        /// The request.
        request: M::Request,
    },
    /// This many of the oldest outstanding persists are durable. The number is relative: a counter
    /// that only grows would make all states different, and infinitely many.
    Persisted(usize),
}

/// An action that a state machine requests from its host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Output<M: Machine> {
    /// Make these facts durable, all or none.
    Persist(Vec<M::Record>),
    /// Send a message; delivery is not promised.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: M::Message,
        /// The condition under which the message may leave.
        gate: Gate,
    },
    /// Answer a client.
    Answer {
        /// The id of the request.
        id: RequestId,
        /// The outcome of the request.
        outcome: Outcome<M::Response>,
        /// The condition under which the response may leave.
        gate: Gate,
    },
    /// Start, or restart, a timer.
    SetTimer {
        /// The name of the timer.
        timer: M::Timer,
        /// The approximate length of the timer.
        span: Span,
    },
    /// Stop a timer; stopping one that is not set does nothing.
    CancelTimer(M::Timer),
}

/// The condition under which a message or a response may leave the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Gate {
    /// After all earlier persists are durable.
    #[default]
    Durable,
    /// Without waiting for persists, but not before earlier outputs.
    Now,
}

impl Gate {
    /// Returns [`Gate::Now`] if `is_early`, and [`Gate::Durable`] otherwise.
    pub fn durable_unless(is_early: bool) -> Gate {
        if is_early { Gate::Now } else { Gate::Durable }
    }
}

/// The outcome of a client's request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Outcome<R> {
    /// The request took effect, and returned this.
    Ok(R),
    /// The request has not taken effect, and never will.
    Never(String),
    /// The request may have taken effect, or may yet.
    Unknown(String),
    /// The request was not accepted, but the given node may accept it.
    Redirect(NodeId),
}

/// The purpose of a timer, from which the host chooses its exact length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Span {
    /// The interval between heartbeats, much shorter than [`Span::Election`]; without jitter.
    Heartbeat,
    /// The timeout for a silent leader: random between a minimum and twice that, so that elections
    /// rarely collide (Raft §5.2).
    Election,
    /// The time before a message to a silent peer is repeated.
    Retry,
}

/// The state of a node for a harness, enough to find leaders and compare replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct View {
    /// Term, ballot or epoch; 0 if the protocol has none.
    pub epoch: u64,
    /// True if the node considers itself the leader of `epoch`.
    pub leads: bool,
    /// Position up to which the node knows that decisions are final.
    pub committed: u64,
    /// Position up to which decisions were applied to the object.
    pub applied: u64,
    /// Digest of the object at `applied`, equal on all nodes at equal positions. `None` if nodes
    /// are not replicas of one object.
    pub digest: Option<u64>,
    /// Nodes that this node suspects.
    pub suspects: BTreeSet<NodeId>,
    /// Position up to which the log was compacted; 0 without a log, or with a complete one.
    pub compacted: u64,
    /// The members at `committed`; `None` if the protocol never changes them.
    pub members: Option<Members>,
    /// Open transactions; `None` if the protocol has no transactions.
    pub transactions: Option<Transactions>,
}

/// The open transactions that a node coordinates, or takes part in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Transactions {
    /// The number of undecided transactions that the node coordinates.
    pub undecided: usize,
    /// Prepared transactions with unknown outcome, by name, with their coordinators.
    pub in_doubt: BTreeMap<String, NodeId>,
}

/// The members of a cluster whose membership can change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Members {
    /// The nodes that count towards a quorum.
    pub voters: BTreeSet<NodeId>,
    /// The nodes that receive decisions, but do not vote.
    pub learners: BTreeSet<NodeId>,
    /// True if the node knows of a later membership that is not committed.
    pub is_changing: bool,
}

/// Collects the outputs of one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outputs<M: Machine> {
    list: Vec<Output<M>>,
    /// The maximum number of outputs that [`Outputs::push`] accepts.
    limit: usize,
}

impl<M: Machine> Default for Outputs<M> {
    fn default() -> Self {
        Outputs::limited_to(usize::MAX)
    }
}

impl<M: Machine> Outputs<M> {
    /// An empty collection.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty collection that panics if a step has more than `limit` outputs.
    pub fn limited_to(limit: usize) -> Self {
        let list = Vec::new();
        Outputs { list, limit }
    }

    /// An empty collection with the same limit, for a state machine inside this one.
    pub fn for_inner<Inner: Machine>(&self) -> Outputs<Inner> {
        Outputs::limited_to(self.limit)
    }

    /// Adds an output after the others.
    pub fn push(&mut self, output: Output<M>) {
        assert!(
            self.list.len() < self.limit,
            "the handler emits without end: more than {} messages, responses, saves and timers in \
             one step",
            self.limit
        );
        self.list.push(output);
    }

    /// Adds all outputs of another collection after the others.
    pub fn append(&mut self, mut other: Self) {
        match self.list.is_empty() {
            true => self.list = other.list,
            false => self.list.append(&mut other.list),
        }
    }

    /// Requests to make `records` durable, all or none. Does nothing if there are none.
    pub fn persist(&mut self, records: Vec<M::Record>) {
        if !records.is_empty() {
            self.push(Output::Persist(records));
        }
    }

    /// Sends a message once all earlier persists are durable.
    pub fn send(&mut self, to: NodeId, message: M::Message) {
        self.send_gated(to, message, Gate::Durable);
    }

    /// Sends a message when `gate` allows it.
    pub fn send_gated(&mut self, to: NodeId, message: M::Message, gate: Gate) {
        self.push(Output::Send { to, message, gate });
    }

    /// Answers a client when `gate` allows it.
    pub fn answer(&mut self, id: RequestId, outcome: Outcome<M::Response>, gate: Gate) {
        self.push(Output::Answer { id, outcome, gate });
    }

    /// Starts, or restarts, a timer.
    pub fn set_timer(&mut self, timer: M::Timer, span: Span) {
        self.push(Output::SetTimer { timer, span });
    }

    /// Stops a timer.
    pub fn cancel_timer(&mut self, timer: M::Timer) {
        self.push(Output::CancelTimer(timer));
    }

    /// Returns whether there are no outputs.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// The outputs, in order.
    pub fn as_slice(&self) -> &[Output<M>] {
        &self.list
    }

    /// Removes and returns the outputs, in order.
    pub fn take(&mut self) -> Vec<Output<M>> {
        std::mem::take(&mut self.list)
    }
}
