//! Two-phase commit of one transaction (Gray, "Notes on Data Base Operating Systems", 1978).
//!
//! Node 1 coordinates, and the other nodes participate:
//!
//! 1. A client asks the coordinator to commit. The coordinator sends `Prepare` to all participants.
//! 2. Each participant records that it is prepared, and replies `Prepared`. That is a promise to
//!    commit on request. Until then, it may abort by itself, and does so at its timeout.
//! 3. If all have promised, the coordinator commits. It aborts if a participant has aborted, at its
//!    own timeout, or if it restarts without a decision. It sends its decision to all participants.
//!
//! Links are like TCP connections, and may break. When a link is up again, the coordinator repeats
//! its latest message.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::hasty;
use crate::bugs::Bug;
use crate::machine::*;

/// The coordinator.
pub const COORDINATOR: NodeId = NodeId(1);
type Out = Outputs<TwoPhase>;

/// The seeded bugs. The only one, `hasty`, breaks *Agreement*: nodes end with different decisions.
pub const BUGS: &[Bug] = &[hasty(
    "a decision is told before it is durable",
    "Agreement",
)];

/// The name of the node, the participants, and the *gate* of a decision, which says whether it
/// leaves the node at once or only when it is on disk. The gate must be durable: a
/// coordinator that announced a commit and then forgot it in a crash would abort.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "said above")]
pub struct Config {
    pub id: NodeId,
    pub participants: BTreeSet<NodeId>,
    pub decision: Gate,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[expect(
    missing_docs,
    reason = "the paper's messages; a decision says whether to commit"
)]
pub enum Message {
    Prepare,
    Prepared,
    Decided(bool),
}

/// The progress of a node. Each record on disk contains all of it.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum Phase {
    /// No request has arrived.
    #[default]
    Idle,
    /// The coordinator has sent its request, or the participant has promised to commit.
    Prepared,
    /// The node knows the decision: true for a commit.
    Decided(bool),
}

/// The timeout after which a node aborts. The coordinator waits this long for the promises, and a
/// participant for the request to prepare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VoteTimeout;

/// The request to commit. The response is true if the transaction was committed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Commit;

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TwoPhase {
    /// The progress of the node.
    pub phase: Phase,
    /// At the coordinator, the participants that have promised to commit.
    prepared: BTreeSet<NodeId>,
    /// At the coordinator, the clients' requests that wait for the decision.
    waiting: Vec<RequestId>,
}

impl TwoPhase {
    fn enter(&mut self, phase: Phase, out: &mut Out) {
        self.phase = phase;
        out.persist(vec![phase]);
    }

    fn decide(&mut self, commit: bool, config: &Config, out: &mut Out) {
        self.enter(Phase::Decided(commit), out);
        out.cancel_timer(VoteTimeout);
        if config.id == COORDINATOR {
            for peer in &config.participants {
                out.send_gated(*peer, Message::Decided(commit), config.decision);
            }
        }
        for id in self.waiting.drain(..) {
            out.answer(id, Outcome::Ok(commit), config.decision);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, config: &Config, out: &mut Out) {
        match (message, self.phase) {
            // A participant that has decided, for example by aborting at its timeout, replies with
            // its decision.
            (Message::Prepare, Phase::Decided(_)) => self.announce(from, out),
            (_, Phase::Decided(_)) => {}
            (Message::Prepare, _) => {
                self.enter(Phase::Prepared, out);
                out.cancel_timer(VoteTimeout);
                out.send(from, Message::Prepared);
            }
            (Message::Prepared, _) => {
                self.prepared.insert(from);
                if self.prepared == config.participants {
                    self.decide(true, config, out);
                }
            }
            (Message::Decided(commit), _) => self.decide(commit, config, out),
        }
    }

    /// Sends `peer` the message of the current phase: the request to prepare, or the decision.
    fn announce(&self, peer: NodeId, out: &mut Out) {
        match self.phase {
            Phase::Idle => {}
            Phase::Prepared => out.send(peer, Message::Prepare),
            Phase::Decided(commit) => out.send(peer, Message::Decided(commit)),
        }
    }
}

impl Machine for TwoPhase {
    const NAME: &'static str = "coordinator";
    const FORMAT: u32 = 1;
    const CHANNEL: Channel = Channel::Fifo;
    const CLOCK: ClockUse = ClockUse::Untimed;
    type Config = Config;
    type Message = Message;
    type Timer = VoteTimeout;
    type Request = Commit;
    type Response = bool;
    type Record = Phase;
    type Durable = Phase;

    fn apply(durable: &mut Phase, record: &Phase) {
        *durable = *record;
    }

    fn recover(context: Context<'_, Self>, durable: &Phase, out: &mut Out) -> Self {
        let mut node = TwoPhase {
            phase: *durable,
            prepared: BTreeSet::new(),
            waiting: Vec::new(),
        };
        match (durable, context.config.id) {
            // A coordinator that restarts without a decision aborts.
            (Phase::Prepared, COORDINATOR) => node.decide(false, context.config, out),
            // A participant aborts if no request to prepare arrives. `Span::Election` only gives
            // the timer's length.
            (Phase::Idle, id) if id != COORDINATOR => out.set_timer(VoteTimeout, Span::Election),
            _ => {}
        }
        node
    }

    fn step(&mut self, context: Context<'_, Self>, input: Input<Self>, out: &mut Out) {
        let config = context.config;
        match (input, self.phase) {
            (Input::Message { from, message }, _) => self.on_message(from, message, config, out),
            (Input::Request { id, .. }, _) if config.id != COORDINATOR => {
                out.answer(id, Outcome::Redirect(COORDINATOR), Gate::Now);
            }
            (Input::Request { id, .. }, Phase::Decided(commit)) => {
                out.answer(id, Outcome::Ok(commit), Gate::Durable);
            }
            (Input::Request { id, .. }, phase) => {
                self.waiting.push(id);
                if phase == Phase::Idle {
                    self.enter(Phase::Prepared, out);
                    for peer in &config.participants {
                        self.announce(*peer, out);
                    }
                    out.set_timer(VoteTimeout, Span::Election);
                }
            }
            (Input::Timer(VoteTimeout), _) => self.decide(false, config, out),
            // Messages may have been lost when the link broke, so repeat them.
            (Input::Link { peer, up: true }, _) if config.id == COORDINATOR => {
                self.announce(peer, out)
            }
            _ => {}
        }
    }

    fn view(&self, _: &Config) -> View {
        // A view's `committed` counts final decisions, and an abort is one too.
        let committed = u64::from(matches!(self.phase, Phase::Decided(_)));
        View {
            committed,
            ..View::default()
        }
    }
}

#[doc(hidden)] // former names
pub use self::VoteTimeout as Impatience;
