//! The network of the plain model: the messages in flight, ordered or unordered, on links that are
//! lossy, reliable, or have sessions.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_machine::{Assumption, Channel, Machine, NodeId};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Letter<M: Machine> {
    pub from: NodeId,
    pub to: NodeId,
    pub message: M::Message,
}

/// One end of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum End {
    /// The session has begun, and the node does not know yet.
    Rising,
    Up,
    /// The session is over, and the node does not know yet.
    Broken,
    Down,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Network<M: Machine> {
    /// The messages in flight, sorted so that equal networks compare equal. The messages of a
    /// session stay in the order of sending.
    pub letters: Vec<Letter<M>>,
    /// Each node's end of its session with each peer. Empty without sessions.
    ends: BTreeMap<(NodeId, NodeId), End>,
    /// The nodes that have ever gone down; `restarted` has those that came back. Both are empty
    /// unless links are reliable.
    faulty: BTreeSet<NodeId>,
    restarted: BTreeSet<NodeId>,
}

fn is_reliable<M: Machine>() -> bool {
    let is_it = |it: &_| matches!(it, Assumption::ReliableLinks | Assumption::OrderedLinks);
    M::assumptions().iter().any(is_it)
}

fn keeps_order<M: Machine>() -> bool {
    M::CHANNEL == Channel::Fifo || M::assumptions().contains(&Assumption::OrderedLinks)
}

fn has_sessions<M: Machine>() -> bool {
    M::CHANNEL == Channel::Fifo && !is_reliable::<M>()
}

impl<M: Machine> Network<M> {
    pub fn new(nodes: &[NodeId]) -> Self {
        let mut ends = BTreeMap::new();
        for &node in nodes.iter().filter(|_| has_sessions::<M>()) {
            let peers = nodes.iter().filter(|peer| **peer != node);
            ends.extend(peers.map(|peer| ((node, *peer), End::Rising)));
        }
        Network {
            letters: Vec::new(),
            ends,
            faulty: BTreeSet::new(),
            restarted: BTreeSet::new(),
        }
    }

    /// Returns whether any message can be lost or duplicated.
    pub fn is_lossy(&self) -> bool {
        M::CHANNEL == Channel::Unordered && !is_reliable::<M>()
    }

    /// Returns whether this message may be lost. Reliable links promise nothing to a node that has
    /// gone down.
    pub fn may_lose(&self, letter: &Letter<M>) -> bool {
        self.is_lossy() || self.faulty.contains(&letter.from) || self.faulty.contains(&letter.to)
    }

    /// Returns a node's end of its session with a peer. It is always up towards the node itself,
    /// and on links without sessions.
    fn end(&self, node: NodeId, peer: NodeId) -> End {
        self.ends.get(&(node, peer)).copied().unwrap_or(End::Up)
    }

    fn is_alive(&self, node: NodeId, peer: NodeId) -> bool {
        matches!(self.end(node, peer), End::Rising | End::Up)
    }

    pub fn is_rising(&self, node: NodeId, peer: NodeId) -> bool {
        self.end(node, peer) == End::Rising
    }

    /// Sends a message. Returns false if it is lost, because its sender has no session.
    pub fn send(&mut self, letter: Letter<M>) -> bool {
        if self.end(letter.from, letter.to) != End::Up || !self.is_alive(letter.to, letter.from) {
            return false;
        }
        self.letters.push(letter);
        let is_unordered = !keeps_order::<M>();
        self.letters
            .sort_by_key(|it| (it.from, it.to, is_unordered.then(|| it.message.clone())));
        true
    }

    /// Returns the messages that can arrive next. A session delivers its oldest message, as long as
    /// the receiver believes that the session is up.
    pub fn deliverable(&self) -> Vec<Letter<M>> {
        let mut letters = self.letters.clone();
        if keeps_order::<M>() {
            letters.dedup_by_key(|letter| (letter.from, letter.to));
        }
        letters.dedup();
        letters.retain(|letter| matches!(self.end(letter.to, letter.from), End::Up | End::Broken));
        letters
    }

    pub fn remove(&mut self, letter: &Letter<M>) {
        let place = self.letters.iter().position(|other| other == letter);
        self.letters.remove(place.unwrap());
    }

    /// Loses a message. Only a restart leaves a gap in an ordered link, so without one, all
    /// messages of that link are lost.
    pub fn lose(&mut self, letter: &Letter<M>) {
        let link = (letter.from, letter.to);
        let has_restart = self.restarted.contains(&link.0) || self.restarted.contains(&link.1);
        match keeps_order::<M>() && !has_restart {
            true => self.letters.retain(|it| (it.from, it.to) != link),
            false => self.remove(letter),
        }
    }

    pub fn note_restart(&mut self, node: NodeId) {
        if is_reliable::<M>() {
            self.restarted.insert(node);
        }
    }

    /// Returns the pairs of a node and a peer whose session has changed without the node knowing
    /// yet.
    pub fn news(&self) -> Vec<(NodeId, NodeId)> {
        let ends = self.ends.iter();
        let unknown = ends.filter(|(_, end)| matches!(end, End::Rising | End::Broken));
        unknown.map(|(pair, _)| *pair).collect()
    }

    /// Informs a node of the change in its session with a peer. Returns whether the session is up.
    pub fn tell(&mut self, node: NodeId, peer: NodeId) -> bool {
        if self.is_rising(node, peer) {
            self.ends.insert((node, peer), End::Up);
            return true;
        }
        self.close(node, peer);
        self.reconnect(node, peer);
        false
    }

    pub fn breakable(&self) -> Vec<(NodeId, NodeId)> {
        let pairs = self.ends.keys().copied().filter(|(one, other)| one < other);
        let alive =
            pairs.filter(|&(one, other)| self.is_alive(one, other) && self.is_alive(other, one));
        alive.collect()
    }

    pub fn break_session(&mut self, one: NodeId, other: NodeId) {
        self.cut(one, other);
        self.cut(other, one);
        self.reconnect(one, other);
    }

    pub fn end_sessions_of(&mut self, node: NodeId) {
        let own = self.ends.keys().filter(|(other, _)| *other == node);
        for peer in Vec::from_iter(own.map(|(_, peer)| *peer)) {
            self.close(node, peer);
            self.cut(peer, node);
            self.reconnect(node, peer);
        }
        if has_sessions::<M>() {
            self.letters.retain(|letter| letter.to != node);
        }
        if is_reliable::<M>() {
            self.faulty.insert(node);
        }
    }

    /// Ends a session without informing the node. If the node never knew of the session, it need
    /// not be informed at all.
    fn cut(&mut self, node: NodeId, peer: NodeId) {
        match self.end(node, peer) {
            End::Up => _ = self.ends.insert((node, peer), End::Broken),
            End::Rising => self.close(node, peer),
            End::Broken | End::Down => {}
        }
    }

    /// Closes a node's end of a session. The messages that it has not received are lost.
    fn close(&mut self, node: NodeId, peer: NodeId) {
        self.ends.insert((node, peer), End::Down);
        self.letters.retain(|it| (it.from, it.to) != (peer, node));
    }

    /// Begins a new session, once both ends know that the old one is over.
    fn reconnect(&mut self, one: NodeId, other: NodeId) {
        if (self.end(one, other), self.end(other, one)) == (End::Down, End::Down) {
            self.ends.insert((one, other), End::Rising);
            self.ends.insert((other, one), End::Rising);
        }
    }
}
