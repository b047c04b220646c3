//! The peers of a running node, with their addresses and queues. If the members can change, peers
//! may be added later.
//!
//! A peer's address has three possible sources, which `addresses` combines:
//!
//! 1. The command line. That overrides the others.
//! 2. The peer's *greeting*, the message that opens its connection. That address is neither stored
//!    nor passed on.
//! 3. The *roster*: the members according to the replicated log, with the address of each added
//!    node. The first members, the *founders*, are known from the command line.
//!
//! The second source is needed because a node's log may be behind or wrong. The node must be able
//! to answer a leader that was added meanwhile. And it must reach a leader for which it has only an
//! old address, from an entry that will be truncated.
//!
//! A removed node keeps its address, because it may have to hear of its removal. But only members
//! are dialled until they answer. Any other peer is dialled once for each message to it, and once
//! for each greeting from it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value as Json;
use tokio::sync::{mpsc, watch};
use tribunal_machine::NodeId;
use tribunal_machine::machine::Members as Membership;
use tribunal_machine::roster::Roster;

use super::founders::Members;
use super::outbox::Outbox;
use super::sessions::SessionOffer;
use crate::service::{Body, Code, Refusal};

#[derive(Clone)]
pub(super) struct PeerQueues {
    /// The messages that wait to be sent to the peer.
    pub(super) outbox: Arc<Outbox>,
    /// The queue for the peer's incoming connections, each of which offers a new *session*: an
    /// ordered connection whose start and end the state machine learns of. `None` for protocols
    /// without sessions.
    pub(super) offers: Option<mpsc::Sender<SessionOffer>>,
}

/// A node's knowledge of the members, in a cluster whose members can change.
pub(super) struct KnownMembers {
    /// The content of the data folder's file `members`, which names the founders.
    stored: Members,
    /// The members according to the log, with the addresses of added nodes.
    roster: Option<Roster>,
    /// The address that each added peer has given in its latest greeting.
    return_addresses: BTreeMap<NodeId, SocketAddr>,
    /// The voters and learners according to the state machine; empty while it knows none.
    current: BTreeSet<NodeId>,
    /// The peers whose greeting has not led to an attempt to dial them yet.
    callers: BTreeSet<NodeId>,
}

impl KnownMembers {
    pub(super) fn new(stored: Members, roster: Option<Roster>) -> Self {
        KnownMembers {
            stored,
            roster,
            return_addresses: BTreeMap::new(),
            current: BTreeSet::new(),
            callers: BTreeSet::new(),
        }
    }

    fn members(&self) -> Members {
        self.stored.with_roster(self.roster.as_ref())
    }
}

/// The address book of a node, with the queues for each peer.
pub(super) struct Directory {
    own: NodeId,
    /// The addresses from the command line. They override all others, so that a node can move.
    given: BTreeMap<NodeId, SocketAddr>,
    /// `None` if the members never change.
    known: Option<Mutex<KnownMembers>>,
    queues: Mutex<BTreeMap<NodeId, PeerQueues>>,
    /// Wakes the tasks that connect to peers, if another attempt may succeed.
    news: watch::Sender<()>,
}

impl Directory {
    pub(super) fn new(
        own: NodeId,
        given: BTreeMap<NodeId, SocketAddr>,
        known: Option<KnownMembers>,
    ) -> Self {
        Directory {
            own,
            given,
            known: known.map(Mutex::new),
            queues: Mutex::default(),
            news: watch::Sender::new(()),
        }
    }

    /// The addresses at which each peer may listen, the most likely one first.
    pub(super) fn addresses(&self) -> BTreeMap<NodeId, Vec<SocketAddr>> {
        let mut addresses: BTreeMap<NodeId, Vec<SocketAddr>> = BTreeMap::new();
        if let Some(known) = &self.known {
            let known = known.lock();
            for (peer, address) in &known.return_addresses {
                addresses.entry(*peer).or_default().push(*address);
            }
            for (peer, address) in known.members().added() {
                addresses.entry(peer).or_default().push(address);
            }
        }

        // An address from the command line replaces all others of that peer.
        addresses.extend(self.given.iter().map(|(peer, given)| (*peer, vec![*given])));
        addresses.remove(&self.own);
        addresses.values_mut().for_each(Vec::dedup);
        addresses
    }

    pub(super) fn has_given_peers(&self) -> bool {
        !self.given.is_empty()
    }

    /// The peers on the command line.
    pub(super) fn given_peers(&self) -> BTreeSet<NodeId> {
        self.given.keys().copied().collect()
    }

    /// Returns a receiver that is notified whenever the roster or the members change, or a peer
    /// greets this node in a cluster whose members can change.
    pub(super) fn news(&self) -> watch::Receiver<()> {
        self.news.subscribe()
    }

    /// Returns the members to announce in a greeting; `None` if they never change.
    pub(super) fn members(&self) -> Option<Members> {
        Some(self.known.as_ref()?.lock().members())
    }

    pub(super) fn queues(&self, peer: NodeId) -> Option<PeerQueues> {
        self.queues.lock().get(&peer).cloned()
    }

    pub(super) fn all_queues(&self) -> Vec<PeerQueues> {
        self.queues.lock().values().cloned().collect()
    }

    pub(super) fn add_queues(&self, peer: NodeId, queues: PeerQueues) {
        self.queues.lock().insert(peer, queues);
    }

    /// Records the address in a peer's greeting, or returns the reason to refuse the peer. `theirs`
    /// are the members that the greeting announces.
    pub(super) fn note_greeting(&self, peer: NodeId, theirs: &Members) -> Result<(), String> {
        let Some(known) = &self.known else {
            return Ok(());
        };
        let mut known = known.lock();
        if let Some(reason) = known.members().refusal_of_peer(self.own, theirs) {
            return Err(reason);
        }

        if let Some(address) = theirs.address_of(peer) {
            known.return_addresses.insert(peer, address);
        }
        Ok(())
    }

    /// Wakes the tasks that wait to dial again. Call this once a peer's greeting has been accepted:
    /// that peer is up, and would accept this node too. Does nothing in a cluster with fixed
    /// members, whose tasks just wait for their next attempt.
    pub(super) fn note_welcome(&self, peer: NodeId) {
        if let Some(known) = &self.known {
            known.lock().callers.insert(peer);
            self.news.send_replace(());
        }
    }

    /// Records the state machine's committed members.
    pub(super) fn follow_members(&self, members: &Membership) {
        let Some(mut known) = self.known.as_ref().map(Mutex::lock) else {
            return;
        };
        let current = members.voters.union(&members.learners);
        if !known.current.iter().eq(current.clone()) {
            known.current = current.copied().collect();
            self.news.send_replace(());
        }
    }

    /// Waits until a peer is worth dialling without a message for it: it is a member, or has
    /// greeted this node since the last call.
    pub(super) async fn await_reason_to_dial(&self, peer: NodeId) {
        let mut news = self.news();
        while !self.take_reason_to_dial(peer) {
            // The directory has the sender, so this cannot fail.
            let _ = news.changed().await;
        }
    }

    fn take_reason_to_dial(&self, peer: NodeId) -> bool {
        let Some(mut known) = self.known.as_ref().map(Mutex::lock) else {
            return true;
        };
        let has_called = known.callers.remove(&peer);
        has_called || known.current.is_empty() || known.current.contains(&peer)
    }

    /// Records the state machine's roster. Returns whether it has changed.
    pub(super) fn follow(&self, roster: Option<&Roster>) -> bool {
        let Some(mut known) = self.known.as_ref().map(Mutex::lock) else {
            return false;
        };
        if known.roster.as_ref() == roster {
            return false;
        }

        known.roster = roster.cloned();
        self.news.send_replace(());
        true
    }

    /// Completes an operator's request to add a node, before the state machine gets it. Adds two
    /// fields to its `body`, from the command line and the data folder:
    ///
    /// - `address`, if the log needs it, and the command line has it.
    /// - `founders`. Release 0.6.0 did not write them to the log, so a node that joined under that
    ///   release cannot find them there.
    pub(super) fn complete_addition(&self, node: NodeId, body: &mut Body) -> Result<(), Refusal> {
        let text = body.get("address").and_then(Json::as_str);
        let address = text.and_then(|text| text.parse().ok());
        self.check_address(node, address)?;
        let Some(members) = self.members() else {
            return Ok(());
        };

        // The log needs the address only of a node that is neither a founder nor added already.
        if let Some(given) = self.given.get(&node).filter(|_| !members.has(node)) {
            body.insert("address".into(), given.to_string().into());
        }
        let founders = members.origin().iter().map(NodeId::to_string);
        body.insert("founders".into(), founders.collect());
        Ok(())
    }

    /// Checks that this node would have an address for the node that is to be added. `address` is
    /// the one in the request. It must not contradict the command line.
    fn check_address(&self, node: NodeId, address: Option<SocketAddr>) -> Result<(), Refusal> {
        let refused = |why: String| Refusal::new(Code::MALFORMED_REQUEST, why);
        let Some(address) = address else {
            let is_added = self
                .members()
                .is_some_and(|it| it.address_of(node).is_some());
            if is_added || self.given.contains_key(&node) {
                return Ok(());
            }
            return Err(refused(format!(
                "expected the address on which {node} listens for peers in `address`"
            )));
        };

        let can_members_change = self.known.is_some();
        match self.given.get(&node) {
            Some(given) if *given != address => Err(refused(format!(
                "{} was started with --peer {}={given}; a node at {address} needs a new number",
                self.own, node.0
            ))),
            None if !can_members_change => {
                Err(refused(format!("{node} is not a peer of {}", self.own)))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDED: NodeId = NodeId(4);

    fn address(port: u16) -> SocketAddr {
        ([127, 0, 0, 1], port).into()
    }

    fn roster(port: u16) -> Roster {
        Roster {
            addresses: [(ADDED, address(port))].into(),
            ..Roster::default()
        }
    }

    fn directory(given: &[(NodeId, SocketAddr)]) -> Directory {
        let known = KnownMembers::new(Members::default(), Some(roster(9)));
        Directory::new(NodeId(1), given.iter().copied().collect(), Some(known))
    }

    #[test]
    fn a_peer_is_also_dialled_where_it_says_it_is_but_that_is_not_passed_on() {
        let directory = directory(&[]);
        let theirs = Members::default().with_roster(Some(&roster(4)));
        directory.note_greeting(NodeId(2), &theirs).unwrap();
        assert_eq!(directory.addresses()[&ADDED], [address(9)]);

        directory.note_greeting(ADDED, &theirs).unwrap();
        assert_eq!(directory.addresses()[&ADDED], [address(4), address(9)]);
        let greeting = directory.members().unwrap();
        assert_eq!(greeting.address_of(ADDED), Some(address(9)));
    }

    #[test]
    fn an_addition_gets_the_founders_and_an_address_that_only_the_command_line_has() {
        let (founder, new) = (NodeId(2), NodeId(5));
        let directory = directory(&[(founder, address(2)), (new, address(5))]);
        directory.follow(Some(&Roster {
            founders: [founder].into(),
            ..roster(4)
        }));
        let completed = |node| {
            let mut body = Body::new();
            directory.complete_addition(node, &mut body).ok()?;
            Some(Json::Object(body).to_string())
        };

        let with_address = r#"{"address":"127.0.0.1:5","founders":["n2"]}"#;
        assert_eq!(completed(new).unwrap(), with_address);
        assert_eq!(completed(founder).unwrap(), r#"{"founders":["n2"]}"#);
        assert_eq!(completed(NodeId(6)), None);
    }

    #[test]
    fn a_removed_node_is_dialled_once_for_each_of_its_greetings() {
        let directory = directory(&[]);
        let set_voters = |voters: &[NodeId]| {
            directory.follow_members(&Membership {
                voters: voters.iter().copied().collect(),
                ..Membership::default()
            });
        };
        let two_attempts = || [(); 2].map(|()| directory.take_reason_to_dial(ADDED));
        assert_eq!(two_attempts(), [true, true], "the members are unknown");

        set_voters(&[NodeId(1)]);
        assert_eq!(two_attempts(), [false, false]);
        directory.note_welcome(ADDED);
        assert_eq!(two_attempts(), [true, false]);

        set_voters(&[NodeId(1), ADDED]);
        assert_eq!(two_attempts(), [true, true]);
    }

    #[test]
    fn an_address_ends_with_its_entry_unless_the_command_line_has_it() {
        for (given, left) in [
            (vec![], None),
            (vec![(ADDED, address(7))], Some(vec![address(7)])),
        ] {
            let directory = directory(&given);
            assert!(directory.follow(None));
            assert_eq!(directory.addresses().remove(&ADDED), left);
        }
    }
}
