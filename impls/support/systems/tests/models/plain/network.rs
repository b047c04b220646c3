//! The messages in flight: in any order, or in sessions.

use std::collections::BTreeMap;

use tribunal_machine::{Channel, Machine, NodeId};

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
    /// Sorted, so that equal networks are equal. Those of a session stay in the order of sending.
    pub letters: Vec<Letter<M>>,
    /// By a node and its peer. Empty without sessions.
    ends: BTreeMap<(NodeId, NodeId), End>,
}

impl<M: Machine> Network<M> {
    pub fn new(nodes: &[NodeId]) -> Self {
        let mut ends = BTreeMap::new();
        for &node in nodes.iter().filter(|_| M::CHANNEL == Channel::Fifo) {
            let peers = nodes.iter().filter(|peer| **peer != node);
            ends.extend(peers.map(|peer| ((node, *peer), End::Rising)));
        }
        let letters = Vec::new();
        Network { letters, ends }
    }

    pub fn is_unordered(&self) -> bool {
        M::CHANNEL == Channel::Unordered
    }

    /// A node needs no session with itself, nor with anybody on an unordered network.
    fn end(&self, node: NodeId, peer: NodeId) -> End {
        self.ends.get(&(node, peer)).copied().unwrap_or(End::Up)
    }

    fn is_alive(&self, node: NodeId, peer: NodeId) -> bool {
        matches!(self.end(node, peer), End::Rising | End::Up)
    }

    pub fn is_rising(&self, node: NodeId, peer: NodeId) -> bool {
        self.end(node, peer) == End::Rising
    }

    /// Returns false if the message is lost, because its sender has no session.
    pub fn send(&mut self, letter: Letter<M>) -> bool {
        if self.end(letter.from, letter.to) != End::Up || !self.is_alive(letter.to, letter.from) {
            return false;
        }
        self.letters.push(letter);
        let is_unordered = self.is_unordered();
        self.letters
            .sort_by_key(|it| (it.from, it.to, is_unordered.then(|| it.message.clone())));
        true
    }

    /// A session delivers its oldest message, for as long as the receiver believes in it.
    pub fn deliverable(&self) -> Vec<Letter<M>> {
        let mut letters = self.letters.clone();
        if !self.is_unordered() {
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

    /// The nodes that have yet to learn something about their session with a peer.
    pub fn news(&self) -> Vec<(NodeId, NodeId)> {
        let ends = self.ends.iter();
        let unknown = ends.filter(|(_, end)| matches!(end, End::Rising | End::Broken));
        unknown.map(|(pair, _)| *pair).collect()
    }

    /// Returns whether the news is that the session is up.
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
        if !self.is_unordered() {
            self.letters.retain(|letter| letter.to != node);
        }
    }

    /// The session ends behind the node's back. If it never knew of the session, it need not be told.
    fn cut(&mut self, node: NodeId, peer: NodeId) {
        match self.end(node, peer) {
            End::Up => _ = self.ends.insert((node, peer), End::Broken),
            End::Rising => self.close(node, peer),
            End::Broken | End::Down => {}
        }
    }

    /// The node has no session any more, and what it has not received is lost.
    fn close(&mut self, node: NodeId, peer: NodeId) {
        self.ends.insert((node, peer), End::Down);
        self.letters.retain(|it| (it.from, it.to) != (peer, node));
    }

    /// A new session begins once both ends know that the old one is over.
    fn reconnect(&mut self, one: NodeId, other: NodeId) {
        if (self.end(one, other), self.end(other, one)) == (End::Down, End::Down) {
            self.ends.insert((one, other), End::Rising);
            self.ends.insert((other, one), End::Rising);
        }
    }
}
