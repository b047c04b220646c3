//! The peers of a running node, with their addresses and queues. Where the members can change, more
//! peers may come.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tribunal_machine::NodeId;

use super::journal::JournalError;
use super::outbox::Outbox;
use super::roster::{Members, Roster};
use super::sessions::SessionOffer;
use crate::service::{Code, Refusal};

#[derive(Clone)]
pub(super) struct PeerQueues {
    pub(super) outbox: Arc<Outbox>,
    /// The queue for its incoming connections; `None` without sessions.
    pub(super) offers: Option<mpsc::Sender<SessionOffer>>,
}

pub(super) struct Directory {
    own: NodeId,
    /// The addresses of the command line. They outrank stored ones, so that a node can move.
    given: BTreeMap<NodeId, SocketAddr>,
    /// `None` if the members never change.
    roster: Option<Mutex<Roster>>,
    queues: Mutex<BTreeMap<NodeId, PeerQueues>>,
    news: watch::Sender<()>,
}

impl Directory {
    pub(super) fn new(
        own: NodeId,
        given: BTreeMap<NodeId, SocketAddr>,
        roster: Option<Roster>,
    ) -> Self {
        Directory {
            own,
            given,
            roster: roster.map(Mutex::new),
            queues: Mutex::default(),
            news: watch::Sender::new(()),
        }
    }

    pub(super) fn addresses(&self) -> BTreeMap<NodeId, SocketAddr> {
        let mut addresses = BTreeMap::new();
        if let Some(roster) = &self.roster {
            addresses.extend(roster.lock().added());
        }
        addresses.extend(&self.given);
        addresses.remove(&self.own);
        addresses
    }

    /// Changes whenever an address does.
    pub(super) fn news(&self) -> watch::Receiver<()> {
        self.news.subscribe()
    }

    /// What a greeting says about the members.
    pub(super) fn members(&self) -> Option<Members> {
        Some(self.roster.as_ref()?.lock().members().clone())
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

    /// Takes the addresses in a peer's greeting, or returns the reason to refuse the peer.
    pub(super) fn learn(&self, theirs: &Members) -> Result<(), String> {
        let Some(roster) = &self.roster else {
            return Ok(());
        };
        let mut roster = roster.lock();
        let refusal = roster.members().refusal_of_peer(self.own, theirs);
        refusal.map_or(Ok(()), Err)?;

        let is_new = roster.learn(theirs);
        if is_new.map_err(|error| format!("failed to {error}"))? {
            self.news.send_replace(());
        }
        Ok(())
    }

    /// Checks that this node would have an address for one that is to be added.
    pub(super) fn check_address(
        &self,
        node: NodeId,
        address: Option<SocketAddr>,
    ) -> Result<(), Refusal> {
        let refused = |why: String| Refusal::new(Code::MALFORMED_REQUEST, why);
        let known = self.addresses().get(&node).copied();
        let Some(address) = address else {
            let why =
                format!("expected the address on which {node} listens for peers in `address`");
            return known.map(drop).ok_or_else(|| refused(why));
        };

        match (&self.roster, self.given.get(&node)) {
            (_, Some(given)) if *given != address => Err(refused(format!(
                "{} was started with --peer {}={given}; a node at {address} needs a new number",
                self.own, node.0
            ))),
            (Some(_), _) | (None, Some(_)) => Ok(()),
            (None, None) => Err(refused(format!("{node} is not a peer of {}", self.own))),
        }
    }

    /// Stores the address of a node that this one adds as the leader of `epoch`.
    pub(super) fn add(
        &self,
        node: NodeId,
        address: SocketAddr,
        epoch: u64,
    ) -> Result<(), JournalError> {
        if let Some(roster) = &self.roster {
            roster.lock().add(node, address, epoch)?;
            self.news.send_replace(());
        }
        Ok(())
    }
}
