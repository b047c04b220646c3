//! Paxos for a single value, as a system for `tribunal check` and `tribunal simulate`. The model
//! checker supplies the network, the disks and the faults. This file supplies the clients, the
//! properties and the searches.
//!
//! Each client proposes a different value. Ballots have no bound of their own: a proposer takes a
//! higher one with each request and each timeout, and the search bounds those.
//!
//! Most properties are about all votes that were ever cast, which the nodes do not remember. So
//! each state of a search also has a *ghost*: a record of all promises, proposals and votes.
//! `observe` updates it after each event of a node.

mod specification;

use std::collections::BTreeSet;

use crate::{BUGS, Ballot, Config, Message, Retry, SingleDecree};
use tribunal_machine::bugs::Bug;
use tribunal_machine::quorum::Quorums;
use tribunal_machine::{Gate, Machine, NodeId};

use self::specification::Consensus;
use tribunal_search::bounds::{Bounds, Limit, Profile, WHOLE};
use tribunal_search::cluster::Cluster;
use tribunal_search::registry::{System, erased};
use tribunal_search::system::{
    Check, ClientOp, Draft, Goal, ModelSystem, NodeEvent, Prefix, PrefixStep, Property, Recovery,
    Violation,
};
use tribunal_search::votes::{Ledger, Votes};

/// The ghost is shared with Multi-Paxos, and records votes by slot. This is the only slot here.
const SLOT: u64 = 1;

/// Paxos for a single value, within bounds.
#[derive(Clone, Debug)]
pub struct SingleDecreeSystem {
    bounds: Bounds,
    /// Says whether a promise waits for the disk. It does, except with the seeded bug.
    promise: Gate,
    quorums: Quorums,
}

/// Returns the value that an operation proposes: 10, 11 and so on. Any distinct values would do.
fn value_of(operation: usize) -> u64 {
    10 + operation as u64
}

impl ModelSystem for SingleDecreeSystem {
    type Machine = SingleDecree;
    type Operation = u64;
    type Object = Consensus;
    type Ghost = Votes<Ballot, u64>;

    const NAME: &'static str = SingleDecree::NAME;
    const ABOUT: &'static str = SingleDecree::ABOUT;
    /// Lets a search skip lost messages, steps without an effect, and some waits for a disk,
    /// without testing whether a property could notice that. The trait lists the conditions.
    const VOUCHES_FOR_REDUCTIONS: bool = true;

    fn default_bounds() -> Bounds {
        Bounds::of(3)
            .with(Limit::Operations, 2)
            .with(Limit::Crashes, 1)
    }

    fn wide_bounds() -> Bounds {
        Self::default_bounds().with(Limit::Elections, 1)
    }

    /// Returns the predefined searches. `behind` names the prefix that a search starts from, and
    /// `finds` the mistake that it would find if the protocol had it.
    fn profiles() -> Vec<Profile> {
        let three = |proposals| Bounds::of(3).with(Limit::Operations, proposals);
        vec![
            Profile::new("ballots", three(1).with(Limit::Elections, 2))
                .behind("one-promise")
                .finds("a higher ballot never starts, or replaces the chosen value"),
            Profile::new("copies", three(2).with(Limit::Duplicates, 1))
                .behind("one-promise")
                .finds("a duplicate message is counted twice"),
            // `WHOLE` is the usual name of the search within the default bounds.
            Profile::new(WHOLE, Self::default_bounds()).finds("a restarted node breaks a promise"),
        ]
    }

    fn bugs() -> &'static [Bug] {
        BUGS
    }

    fn refuses(bounds: &Bounds) -> Option<String> {
        let is_alone = bounds.nodes == 1;
        is_alone.then(|| "expected at least 2 nodes: one has no other to agree with".to_owned())
    }

    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        SingleDecreeSystem {
            bounds: *bounds,
            promise: Gate::durable_unless(bug.is_some()),
            quorums: Quorums::majorities(nodes(bounds)),
        }
    }

    fn config(&self, id: NodeId) -> Config {
        Config {
            id,
            nodes: nodes(&self.bounds),
            promise: self.promise,
        }
    }

    /// Returns the clients' operations: one proposal for each client.
    fn plan(&self) -> Vec<ClientOp<u64>> {
        let proposal = |client: usize| ClientOp {
            client,
            operation: value_of(client),
            read: false,
            // Each proposal is sent after the previous one. The values are interchangeable, so
            // other orders would add nothing.
            follows: client.checked_sub(1),
        };
        let clients = usize::from(self.bounds.get(Limit::Operations));
        (0..clients).map(proposal).collect()
    }

    fn request(&self, _: usize, value: &u64) -> u64 {
        *value
    }

    /// Counts a proposer's timeout as an election, because it starts a new ballot.
    fn timer_limit(&self, _: Retry) -> Limit {
        Limit::Elections
    }

    /// Records an event in the ghost, `votes`, which is a copy-on-write reference. The `Ledger`
    /// does the recording. It also checks Agreement, Validity, Integrity, OneValuePerBallot and
    /// VotesSafe, and adds their violations to `broken`.
    fn observe(
        &self,
        votes: &mut Draft<'_, Votes<Ballot, u64>>,
        event: NodeEvent<'_, SingleDecree>,
        broken: &mut Vec<Violation>,
    ) {
        let operations = usize::from(self.bounds.get(Limit::Operations));
        let is_from_client = |value| (0..operations).any(|operation| value_of(operation) == value);
        let mut ledger = Ledger {
            ghost: votes,
            quorums: &self.quorums,
            broken,
        };
        match event {
            NodeEvent::Persisted { node, durable } => {
                // A value that is durable on a node counts as its vote, even without a message: a
                // proposer sends no message to itself.
                if let Some((ballot, value)) = durable.accepted {
                    ledger.proposal(SLOT, ballot, &value, is_from_client(value));
                    ledger.vote(SLOT, ballot, node);
                }
            }
            // The node has taken a step, and all its outputs have left, so its new state counts.
            NodeEvent::Shown { node, after, .. } => {
                if let Some(value) = after.chosen() {
                    ledger.learn(SLOT, &value, node, "Integrity");
                }
            }
            // Every message shows that its sender has promised the ballot. That includes a
            // proposer, which is also an acceptor, and promises its own ballot before it sends
            // `Prepare`.
            NodeEvent::Sent { from, message, .. } => match *message {
                Message::Prepare(ballot) | Message::Promise(ballot, _) => {
                    ledger.promise(from, ballot);
                }
                Message::Accept(ballot, value) => {
                    ledger.promise(from, ballot);
                    ledger.proposal(SLOT, ballot, &value, is_from_client(value));
                }
                Message::Accepted(ballot) => {
                    ledger.promise(from, ballot);
                    ledger.vote(SLOT, ballot, from);
                }
            },
            NodeEvent::Answered { .. } | NodeEvent::Crashed { .. } => {}
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            // An observed property has no check here. `observe` reports its violations by name.
            Property::observed("Agreement", "no two values are chosen"),
            Property::observed("Validity", "only a value that a client wants is proposed"),
            Property::observed(
                "Integrity",
                "a node considers a value chosen only if it is, and never considers another one chosen",
            ),
            Property::observed("OneValuePerBallot", "only one value is proposed per ballot"),
            Property::observed(
                "VotesSafe",
                "once a node accepts a value in a ballot, no other value can be chosen in a lower one",
            ),
            Property {
                name: "Promises Are Kept",
                about: "a node accepts no ballot above its promise, and each promise that it has \
                        reported is on its disk",
                check: Check::Node(|_, cluster, node| {
                    let acceptor = cluster.durable(node);
                    let sent = cluster.ghost().promised_by(node);
                    let accepted = acceptor.accepted.map(|(ballot, _)| ballot);
                    // The promise on disk must cover both. `None` is below every ballot.
                    match sent.max(accepted) <= Some(acceptor.promised) {
                        true => Ok(()),
                        false => Err(format!("{acceptor:?}, but {node} has promised {sent:?}")),
                    }
                }),
            },
            Property {
                name: "Termination",
                about: "once all faults have ended, every proposer can learn the chosen value",
                // From every state in which `from` holds, some path without faults must lead to a
                // state in which `to` holds. `grant` returns the bounds of that path.
                check: Check::Recoverable(Recovery {
                    from: has_waiting_client,
                    to: |system, cluster| !has_waiting_client(system, cluster),
                    goal: "where no client waits",
                    grant: |bounds| {
                        // A proposer may have to outbid every ballot so far, with one timeout each.
                        // So allow as many timeouts as the search can have used ballots, and two
                        // more.
                        let ballots = bounds.get(Limit::Operations) + bounds.get(Limit::Elections);
                        bounds.with(Limit::Elections, ballots + 2)
                    },
                    // Nodes that have stopped for good first restart from their disks.
                    repairs: true,
                    // The path must exist. `false` would forbid it.
                    exists: true,
                }),
            },
            Property {
                name: "Linearizability",
                about: "every client receives the value that was chosen first",
                check: Check::Linearizable,
            },
        ]
    }

    fn goals(&self) -> Vec<Goal<Self>> {
        vec![
            Goal {
                name: "a value is chosen",
                about: "a proposer knows that its value is chosen",
                needs: &[(Limit::Operations, 1)],
                reached: |_, cluster| !cluster.ghost().learned().is_empty(),
            },
            Goal {
                name: "a proposer adopts another's value",
                about: "a client receives a value that it did not propose",
                needs: &[(Limit::Operations, 2), (Limit::Elections, 1)],
                reached: |_, cluster| {
                    (0..cluster.operations().len()).any(|operation| {
                        let result = cluster.result(operation);
                        result.is_some_and(|value| *value != value_of(operation))
                    })
                },
            },
        ]
    }

    /// Returns whether it is acceptable that no node has anything left to do in this state.
    /// Otherwise, such a state violates No Stuck State.
    ///
    /// The default would require that no client waits. But a proposer whose ballot has lost, or
    /// whose messages were lost, does not continue without a timeout. So require only that, without
    /// faults, some node learns a value.
    fn may_end(&self, cluster: &Cluster<Self>) -> bool {
        cluster.had_faults() || !cluster.ghost().learned().is_empty()
    }

    /// Returns whether clients may wait forever in a simulation. They may not: a simulation has
    /// unlimited timeouts, so every proposer can try again until it learns the value.
    fn may_wait(&self, _: &Cluster<Self>) -> bool {
        false
    }

    fn prefixes() -> Vec<Prefix<Self>> {
        let any = |_: &Message| true;
        vec![Prefix {
            name: "one-promise",
            about: "the first proposer has one promise, and its other request is lost",
            nodes: 3,
            needs: &[(Limit::Operations, 1)],
            cues: vec![
                PrefixStep::Request(0, NodeId(1)),
                PrefixStep::Persist(NodeId(1)),
                PrefixStep::Deliver(NodeId(1), NodeId(2), any),
                PrefixStep::Persist(NodeId(2)),
                PrefixStep::Lose(NodeId(1), NodeId(3), any),
            ],
        }]
    }
}

/// Returns whether any node has a client's request open. `believed` is a node's state in memory.
fn has_waiting_client(_: &SingleDecreeSystem, cluster: &Cluster<SingleDecreeSystem>) -> bool {
    let mut nodes = cluster.nodes();
    nodes.any(|node| cluster.believed(node).is_asked())
}

fn nodes(bounds: &Bounds) -> BTreeSet<NodeId> {
    (1..=bounds.nodes).map(NodeId).collect()
}

/// Returns the model of Paxos for a single value. It is compiled here so that other crates need not
/// compile it.
pub fn system() -> Box<dyn System> {
    erased::<SingleDecreeSystem>()
}
