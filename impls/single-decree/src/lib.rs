//! Paxos for a single value (Lamport, "Paxos Made Simple", 2001, §2.2). Every node is an acceptor,
//! and a proposer while its client wants a value to be chosen.
//!
//! A node saves its state with `out.persist`. By default, the messages and responses after that
//! wait until the state is on disk. A `Gate` says so explicitly: `Durable` waits, and `Now` does
//! not.
//!
//! # Start here
//!
//! [`SingleDecree`] is the state machine of a node, and [`Config`] configures it.
//! [`model::system`] is its model, [`SERVER`] its server, and [`BUGS`] lists its seeded bugs. This
//! example checks every state of a small cluster:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_search::report::Verdict;
//! use tribunal_search::{Bounds, CheckOptions, Limit};
//!
//! let model = tribunal_single_decree::model::system();
//! let bounds = Bounds::of(2).with(Limit::Operations, 1);
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert_eq!(report.verdict, Verdict::Valid);
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```

pub mod model;
mod server;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use tribunal_machine::bugs::{Bug, words};
use tribunal_machine::examples::hasty;
use tribunal_machine::machine::*;
use tribunal_machine::quorum::majority;
use tribunal_machine::sorted::Map;

pub use self::server::SERVER;

/// A proposal number: a counter, and the proposer's name, which makes it unique.
pub type Ballot = (u64, NodeId);
type Out = Outputs<SingleDecree>;

/// The seeded bugs. The only one is named `hasty`: it sends a message without waiting for the disk.
pub const BUGS: &[Bug] = &[Bug {
    check_args: words!("--profile whole"),
    ..hasty("a promise is sent before it is durable", "Agreement")
}];

/// The configuration of a node.
#[derive(Clone, Debug)]
pub struct Config {
    /// The name of the node.
    pub id: NodeId,
    /// All nodes, including this one.
    pub nodes: BTreeSet<NodeId>,
    /// The gate for sending a promise. A promise is worthless unless it is durable first, so this
    /// is `Gate::Durable`, except with the seeded bug.
    pub promise: Gate,
}

/// The messages between nodes, as in the paper.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Promise me this ballot (1a).
    Prepare(Ballot),
    /// I promise. This is the last value that I accepted (1b).
    Promise(Ballot, Option<(Ballot, u64)>),
    /// Accept this value (2a).
    Accept(Ballot, u64),
    /// I have accepted it (2b).
    Accepted(Ballot),
}

/// The data that an acceptor must remember. Each saved record contains all of it.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Acceptor {
    /// The promised ballot. The node accepts no lower one.
    pub promised: Ballot,
    /// The last accepted value, if any.
    pub accepted: Option<(Ballot, u64)>,
}

/// A proposer's timeout, after which it tries a higher ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Retry;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
enum Proposer {
    #[default]
    Idle,
    /// Phase 1: the promises so far, each with the sender's last accepted value.
    Preparing(Map<NodeId, Option<(Ballot, u64)>>),
    /// Phase 2: the proposed value, and the nodes that have accepted it.
    Accepting(u64, BTreeSet<NodeId>),
    Chosen(u64),
}

/// One node: an acceptor, and a proposer with its ballot and its client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct SingleDecree {
    acceptor: Acceptor,
    proposer: Proposer,
    /// The ballot of the proposer's current attempt.
    ballot: Ballot,
    /// The request of the waiting client, with the value that it proposes.
    wanted: Option<(RequestId, u64)>,
}

impl SingleDecree {
    /// A description in one sentence.
    pub const ABOUT: &'static str = "Paxos for a single value: every node is an acceptor and a \
                                     proposer (Lamport 2001, §2)";

    /// The value that the node knows to be chosen.
    pub fn chosen(&self) -> Option<u64> {
        let Proposer::Chosen(value) = self.proposer else {
            return None;
        };
        Some(value)
    }

    /// Returns whether a client waits for this node's response.
    pub fn is_asked(&self) -> bool {
        self.wanted.is_some()
    }

    /// Begins phase 1 with a higher ballot. The node makes its own promise durable first, so no
    /// ballot is used twice.
    fn prepare(&mut self, config: &Config, out: &mut Out) {
        self.ballot = (self.acceptor.promised.0 + 1, config.id);
        self.acceptor.promised = self.ballot;
        self.proposer =
            Proposer::Preparing([(config.id, self.acceptor.accepted)].into_iter().collect());
        self.send_all(Message::Prepare(self.ballot), config, out);
        out.set_timer(Retry, Span::Election);
    }

    /// Saves the acceptor's state, and sends a message to all peers once that is durable.
    fn send_all(&self, message: Message, config: &Config, out: &mut Out) {
        out.persist(vec![self.acceptor]);
        let peers = config.nodes.iter().filter(|peer| **peer != config.id);
        peers.for_each(|peer| out.send(*peer, message.clone()));
    }

    /// Handles a message as an acceptor (the first two cases), or as a proposer (the next two).
    /// Ignores a message with an outdated ballot.
    fn on_message(&mut self, from: NodeId, message: Message, config: &Config, out: &mut Out) {
        match (message, &mut self.proposer) {
            (Message::Prepare(ballot), _) if ballot > self.acceptor.promised => {
                self.acceptor.promised = ballot;
                out.persist(vec![self.acceptor]);
                let promise = Message::Promise(ballot, self.acceptor.accepted);
                out.send_gated(from, promise, config.promise);
            }
            (Message::Accept(ballot, value), _) if ballot >= self.acceptor.promised => {
                self.acceptor = Acceptor {
                    promised: ballot,
                    accepted: Some((ballot, value)),
                };
                out.persist(vec![self.acceptor]);
                out.send(from, Message::Accepted(ballot));
            }
            (Message::Promise(ballot, accepted), Proposer::Preparing(promises))
                if ballot == self.ballot =>
            {
                promises.insert(from, accepted);
                // The proposer also accepts the value itself, so it must not have promised a higher
                // ballot meanwhile.
                if promises.len() >= majority(config.nodes.len())
                    && self.acceptor.promised == ballot
                {
                    // "The value of the highest-numbered proposal among the responses, or any value
                    // if there are none."
                    let wanted = self.wanted.map(|(_, value)| (ballot, value));
                    let highest = promises.values().flatten().max().copied();
                    let (_, value) = highest.or(wanted).expect("a value is wanted");
                    self.proposer = Proposer::Accepting(value, [config.id].into());
                    self.acceptor.accepted = Some((ballot, value));
                    self.send_all(Message::Accept(ballot, value), config, out);
                }
            }
            (Message::Accepted(ballot), Proposer::Accepting(value, acceptors))
                if ballot == self.ballot =>
            {
                acceptors.insert(from);
                if acceptors.len() >= majority(config.nodes.len()) {
                    let (id, _) = self.wanted.take().expect("a client waits");
                    out.answer(id, Outcome::Ok(*value), Gate::Durable);
                    self.proposer = Proposer::Chosen(*value);
                    out.cancel_timer(Retry);
                }
            }
            _ => {}
        }
    }
}

impl Machine for SingleDecree {
    const NAME: &'static str = "single-decree";
    const FORMAT: u32 = 1;
    const CHANNEL: Channel = Channel::Unordered;
    const CLOCK: ClockUse = ClockUse::Untimed;
    type Config = Config;
    type Message = Message;
    type Timer = Retry;
    type Request = u64;
    type Response = u64;
    type Record = Acceptor;
    type Durable = Acceptor;

    fn apply(durable: &mut Acceptor, record: &Acceptor) {
        *durable = *record;
    }

    fn recover(_: Context<'_, Self>, durable: &Acceptor, _: &mut Out) -> Self {
        SingleDecree {
            acceptor: *durable,
            ..SingleDecree::default()
        }
    }

    fn step(&mut self, context: Context<'_, Self>, input: Input<Self>, out: &mut Out) {
        let config = context.config;
        match (input, self.chosen()) {
            (Input::Message { from, message }, _) => self.on_message(from, message, config, out),
            (Input::Request { id, .. }, Some(value)) => {
                out.answer(id, Outcome::Ok(value), Gate::Now)
            }
            (Input::Request { id, .. }, None) if self.wanted.is_some() => {
                out.answer(id, Outcome::Never("already proposing".into()), Gate::Now);
            }
            (Input::Request { id, request }, None) => {
                self.wanted = Some((id, request));
                self.prepare(config, out);
            }
            (Input::Timer(Retry), None) => self.prepare(config, out),
            _ => {}
        }
    }

    fn view(&self, _: &Config) -> View {
        View {
            digest: Some(self.chosen().unwrap_or(0)),
            ..View::default()
        }
    }
}
