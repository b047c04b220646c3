//! The network in a state of a search: the messages in flight between nodes.
//!
//! A network has one of two forms, depending on the links that the protocol assumes
//! ([`tribunal_machine::Assumption`]). A *bag* is a multiset, in which messages overtake each
//! other. A *lane* is a queue from one node to another.
//!
//! | links | form | a message is lost |
//! |---|---|---|
//! | lossy ([`Channel::Unordered`]) | bag | if it is never delivered |
//! | reliable | bag | only by an explicit step, after its sender or receiver has crashed |
//! | ordered | lanes that are always up | as with reliable links |
//! | sessions ([`Channel::Fifo`]) | lanes | when its session ends |
//!
//! The model never duplicates a message on reliable or ordered links.
//!
//! Actions refer to a message by its *slot*: its index in the bag, or the index of the lane that it
//! heads. The network holds *handles* (`Shared`), which are cheap pointers to messages. A handle is
//! *interned* if it points into a table that has each distinct message once, with its hash.
//!
//! # Sessions
//!
//! A *session* is like a TCP connection between two nodes, with one lane in each direction. Each
//! node learns in a step of its own, a *link event*, that the session is up or over. The state of a
//! lane is the view of its receiver:
//!
//! | from | event | to |
//! |---|---|---|
//! | `Rising` | the receiver learns that the session is up | `Up` |
//! | `Up` | the session breaks, or the sender crashes | `Broken` |
//! | `Rising` | the same; the receiver never knew of the session | `Down` |
//! | `Broken` | the receiver learns that the session is over | `Down` |
//! | any | the receiver crashes | `Down` |
//! | `Down` | the opposite lane is down too, so a new session begins | `Rising` |
//!
//! A broken lane still delivers its messages, and loses the rest when it goes down. So any suffix
//! of the sent messages may be lost. A node sends from the time it learns that a session is up
//! until it learns that it is over. Messages that it sends after the break are lost.
//!
//! [`Channel::Unordered`]: tribunal_machine::Channel::Unordered
//! [`Channel::Fifo`]: tribunal_machine::Channel::Fifo

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use smallvec::{SmallVec, smallvec};
use tribunal_machine::assumptions::Links;
use tribunal_machine::{Clock, Machine, NodeId};

use crate::state::labels::AnyEnvelope;
use crate::state::shared::Shared;

/// A message in flight.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Envelope<M: Machine> {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The content.
    pub message: M::Message,
    /// The sender's clock at sending. Zero unless a timing assumption needs it
    /// ([`crate::ModelSystem::synchrony`]), so that equal messages stay equal.
    pub sent: Clock,
}

/// All messages in flight, with their types erased.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Network {
    /// Messages in a canonical order, including duplicates.
    Bag(EnvelopeBag),
    /// Sessions. The lane from `a` to `b` has the index `(a - 1) * nodes + b - 1`.
    Lanes {
        /// The number of nodes.
        nodes: u8,
        /// All lanes. The lane from a node to itself is always up.
        lanes: Vec<Lane>,
    },
}

type EnvelopeBag = SmallVec<[Shared<AnyEnvelope>; 8]>;

/// One direction of a session.
#[derive(Debug, PartialEq, Eq)]
pub struct Lane {
    /// The receiver's view of the session.
    pub state: LaneState,
    /// The messages, the next to arrive first.
    pub queue: SmallVec<[Shared<AnyEnvelope>; 2]>,
}

/// Written by hand for speed. A search copies and hashes every lane of every state, and nearly all
/// lanes hold at most two messages. The derived code took a fifth of the search's time.
impl Clone for Lane {
    #[inline(always)]
    fn clone(&self) -> Self {
        let queue = match &self.queue[..] {
            [] => SmallVec::new(),
            [only] => smallvec![only.clone()],
            [first, second] => SmallVec::from_buf([first.clone(), second.clone()]),
            _ => self.queue.clone(),
        };
        Lane {
            state: self.state,
            queue,
        }
    }
}

impl Hash for Lane {
    #[inline]
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        // One word holds both the length and the state.
        hasher.write_u64((self.queue.len() as u64) << 8 | self.state as u64);
        for envelope in &self.queue {
            envelope.hash(hasher);
        }
    }
}

impl Lane {
    /// The message that can be delivered next.
    fn head(&self) -> Option<&Shared<AnyEnvelope>> {
        let arrives = matches!(self.state, LaneState::Up | LaneState::Broken);
        self.queue.first().filter(|_| arrives)
    }
}

/// A receiver's view of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LaneState {
    /// The session is up; the receiver does not know yet.
    Rising,
    /// The session is up, and the receiver knows.
    Up,
    /// The session is over; the receiver does not know yet.
    Broken,
    /// The receiver knows that there is no session.
    Down,
}

impl Network {
    /// Creates an empty network, with all lanes up.
    pub(crate) fn new(nodes: u8, links: Links) -> Self {
        match links {
            Links::Lossy | Links::Reliable => Network::Bag(EnvelopeBag::new()),
            Links::Sessions | Links::Ordered => {
                let lane = Lane {
                    state: LaneState::Up,
                    queue: SmallVec::new(),
                };
                let lanes = vec![lane; usize::from(nodes) * usize::from(nodes)];
                Network::Lanes { nodes, lanes }
            }
        }
    }

    /// The number of messages in flight.
    pub fn len(&self) -> usize {
        let queued = self.lanes().iter().map(|lane| lane.queue.len());
        self.bag().len() + queued.sum::<usize>()
    }

    /// Returns whether no message is in flight.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns whether the network is a bag, without sessions.
    pub fn is_bag(&self) -> bool {
        matches!(self, Network::Bag(_))
    }

    /// Every message in flight, without duplicates in a bag.
    pub fn messages(&self) -> impl Iterator<Item = &AnyEnvelope> + '_ {
        self.handles().map(|envelope| &**envelope)
    }

    /// The handles of all messages in flight, without duplicates in a bag.
    pub(crate) fn handles(&self) -> impl Iterator<Item = &Shared<AnyEnvelope>> {
        let bag = self.distinct().map(|(_, envelope)| envelope);
        let queued = self.lanes().iter().flat_map(|lane| &lane.queue);
        bag.chain(queued)
    }

    /// The duplicates in a bag, which [`Network::handles`] leaves out.
    pub(crate) fn further_copies(&self) -> impl Iterator<Item = &Shared<AnyEnvelope>> {
        // The bag is sorted, so equal messages are adjacent.
        let pairs = self.bag().windows(2);
        pairs.filter(|pair| pair[0] == pair[1]).map(|pair| &pair[1])
    }

    /// All lanes; none if the network is a bag.
    fn lanes(&self) -> &[Lane] {
        match self {
            Network::Bag(_) => &[],
            Network::Lanes { lanes, .. } => lanes,
        }
    }

    /// The messages that can be delivered next, with their slots.
    pub(crate) fn deliverable(&self) -> impl Iterator<Item = (u16, &Shared<AnyEnvelope>)> + '_ {
        let lanes = self.lanes().iter().enumerate();
        let heads = lanes.filter_map(|(slot, lane)| Some((slot as u16, lane.head()?)));
        self.distinct().chain(heads)
    }

    /// The slot of this message or of an equal message, if it can be delivered.
    pub(crate) fn slot_of(&self, envelope: &Shared<AnyEnvelope>) -> Option<u16> {
        let Network::Bag(bag) = self else {
            let (slot, head) = self.head(envelope.from, envelope.to)?;
            return (head == envelope).then_some(slot);
        };

        // Look for this very handle first, since pointers are cheaper to compare than contents.
        let same = bag.iter().position(|other| other.same(envelope));
        let slot = same.or_else(|| bag.iter().position(|other| other == envelope));
        slot.map(|slot| slot as u16)
    }

    /// The message that a lane can deliver next, with its slot.
    pub(crate) fn head(&self, from: NodeId, to: NodeId) -> Option<(u16, &Shared<AnyEnvelope>)> {
        let Network::Lanes { nodes, lanes } = self else {
            return None;
        };
        let slot = lane_slot(*nodes, from, to);
        Some((slot as u16, lanes[slot].head()?))
    }

    /// Returns whether a lane has messages, even if it cannot deliver them yet.
    pub(crate) fn has_queued(&self, from: NodeId, to: NodeId) -> bool {
        !self.lane(from, to).queue.is_empty()
    }

    /// The messages of a bag; none if the network has lanes.
    pub(crate) fn bag(&self) -> &[Shared<AnyEnvelope>] {
        match self {
            Network::Bag(bag) => bag,
            Network::Lanes { .. } => &[],
        }
    }

    /// The first copy of each message in a bag, with its slot.
    pub(crate) fn distinct(&self) -> impl Iterator<Item = (u16, &Shared<AnyEnvelope>)> + '_ {
        let bag = self.bag();
        let first = |(slot, _): &(usize, _)| *slot == 0 || bag[*slot] != bag[*slot - 1];
        let slots = bag.iter().enumerate().filter(first);
        slots.map(|(slot, envelope)| (slot as u16, envelope))
    }

    /// Returns a copy of the network in which `map` has replaced the handle of each message.
    pub(crate) fn map_handles(&self, map: impl Fn(&AnyEnvelope) -> Shared<AnyEnvelope>) -> Self {
        let mut copy = self.clone();
        if let Network::Lanes { lanes, .. } = &mut copy {
            let queues = lanes.iter_mut().flat_map(|lane| &mut lane.queue);
            queues.for_each(|envelope| *envelope = map(envelope));
        }
        // Interned messages are sorted by their hashes, and other messages by their content. `map`
        // may convert one kind into the other, so the bag is filled again.
        copy.lose_all();
        self.bag().iter().for_each(|it| copy.send(map(it)));
        copy
    }

    /// Returns a copy of the network with the nodes renamed, for the symmetry reduction. `name`
    /// gives the new name of a node, and `image` the message that takes the place of a message.
    pub(crate) fn renamed(
        &self,
        name: impl Fn(NodeId) -> NodeId,
        image: impl Fn(&Shared<AnyEnvelope>) -> Shared<AnyEnvelope>,
    ) -> Self {
        let mut copy = self.clone();
        for (from, to, lane) in self.lanes_between() {
            *copy.lane_mut(name(from), name(to)) = Lane {
                state: lane.state,
                queue: lane.queue.iter().map(&image).collect(),
            };
        }
        // Renamed messages sort differently, so the bag is filled again.
        copy.lose_all();
        self.bag().iter().for_each(|it| copy.send(image(it)));
        copy
    }

    /// Every lane, with its sender and its receiver.
    pub(crate) fn lanes_between(&self) -> impl Iterator<Item = (NodeId, NodeId, &Lane)> {
        // There is a lane for each ordered pair of nodes.
        let nodes = self.lanes().len().isqrt();
        let id = |index: usize| NodeId(index as u8 + 1);
        let lanes = self.lanes().iter().enumerate();
        lanes.map(move |(slot, lane)| (id(slot / nodes), id(slot % nodes), lane))
    }

    /// The link events that can happen next. Each has the node that learns of a session, its peer,
    /// and whether the session is up.
    pub(crate) fn link_events(&self) -> impl Iterator<Item = (NodeId, NodeId, bool)> + '_ {
        let lanes = self.lanes().iter().enumerate();
        lanes.filter_map(|(slot, lane)| {
            let up = match lane.state {
                LaneState::Rising => true,
                LaneState::Broken => false,
                LaneState::Up | LaneState::Down => return None,
            };
            let nodes = self.lanes().len().isqrt();
            let [from, to] = [slot / nodes, slot % nodes].map(|index| NodeId(index as u8 + 1));
            (from != to).then_some((to, from, up))
        })
    }

    /// Returns whether this event is among [`Network::link_events`].
    pub(crate) fn has_link_event(&self, node: NodeId, peer: NodeId, up: bool) -> bool {
        let expected = if up {
            LaneState::Rising
        } else {
            LaneState::Broken
        };
        !self.is_bag() && node != peer && self.lane(peer, node).state == expected
    }

    /// The pairs of nodes that have a live session, each pair once.
    pub(crate) fn breakable(&self) -> impl Iterator<Item = (NodeId, NodeId)> + '_ {
        self.pairs().filter(|(a, b)| self.can_break(*a, *b))
    }

    /// Returns whether two nodes have a live session. Requires `a < b`, so that each pair counts
    /// once.
    pub(crate) fn can_break(&self, a: NodeId, b: NodeId) -> bool {
        let alive = |state| matches!(state, LaneState::Rising | LaneState::Up);
        !self.is_bag() && a < b && alive(self.lane(a, b).state) && alive(self.lane(b, a).state)
    }

    /// The message in a slot. Panics if there is none.
    pub(crate) fn at(&self, slot: u16) -> &Shared<AnyEnvelope> {
        match self {
            Network::Bag(bag) => &bag[usize::from(slot)],
            Network::Lanes { lanes, .. } => &lanes[usize::from(slot)].queue[0],
        }
    }

    /// Returns whether the network would accept a message from `from` to `to`, rather than lose it.
    pub(crate) fn accepts(&self, from: NodeId, to: NodeId) -> bool {
        match self {
            Network::Bag(_) => true,
            Network::Lanes { .. } => {
                let alive = matches!(self.lane(from, to).state, LaneState::Rising | LaneState::Up);
                // The opposite lane holds the sender's view: the sender must know that the session
                // is up.
                alive && self.lane(to, from).state == LaneState::Up
            }
        }
    }

    /// Puts a message in flight, or loses it if its sender has no live session with the receiver.
    pub(crate) fn send(&mut self, envelope: Shared<AnyEnvelope>) {
        if !self.accepts(envelope.from, envelope.to) {
            return;
        }
        match self {
            Network::Bag(bag) => {
                let before = |other: &Shared<AnyEnvelope>| bag_order(other, &envelope).is_lt();
                bag.insert(bag.partition_point(before), envelope);
            }
            Network::Lanes { .. } => {
                let lane = self.lane_mut(envelope.from, envelope.to);
                lane.queue.push(envelope);
            }
        }
    }

    pub(crate) fn send_all<'a>(&mut self, sent: impl Iterator<Item = &'a Shared<AnyEnvelope>>) {
        for envelope in sent {
            self.send(envelope.clone());
        }
    }

    /// Returns a copy of the network without the slots in the bit set `gone`. This can only remove
    /// messages from the first 64 slots.
    pub(crate) fn without(&self, gone: u64) -> Self {
        let mut network = self.clone();
        set_bits_descending(gone).for_each(|slot| network.take(slot));
        network
    }

    /// Removes the message in a slot, when it is delivered or lost.
    pub(crate) fn take(&mut self, slot: u16) {
        let slot = usize::from(slot);
        match self {
            Network::Bag(bag) => bag.remove(slot),
            Network::Lanes { lanes, .. } => lanes[slot].queue.remove(0),
        };
    }

    /// Loses all messages of a lane. Does nothing to a bag.
    pub(crate) fn clear_lane(&mut self, slot: u16) {
        if let Network::Lanes { lanes, .. } = self {
            lanes[usize::from(slot)].queue.clear();
        }
    }

    /// Removes the messages of a bag for which `is_unwanted` is true. Lanes stay as they are.
    pub(crate) fn remove_if(&mut self, is_unwanted: impl Fn(&Shared<AnyEnvelope>) -> bool) {
        if let Network::Bag(bag) = self
            && bag.iter().any(&is_unwanted)
        {
            bag.retain(|envelope| !is_unwanted(envelope));
        }
    }

    /// Removes all messages to a node that has stopped for good, from a bag or from lanes.
    pub(crate) fn lose_all_to(&mut self, node: NodeId) {
        self.remove_if(|envelope| envelope.to == node);
        if let Network::Lanes { nodes, .. } = *self {
            for peer in (1..=nodes).map(NodeId) {
                self.lane_mut(peer, node).queue.clear();
            }
        }
    }

    /// Leaves it to a later link event to tell `node` that its first session with `peer` is up.
    /// Usually a node learns that at its start. But a node whose start makes a nondeterministic
    /// choice takes no input until the search has picked a case.
    pub(crate) fn put_off_report(&mut self, node: NodeId, peer: NodeId) {
        self.lane_mut(peer, node).state = LaneState::Rising;
    }

    /// Empties a bag. Lanes stay as they are, since sessions only lose messages by breaking.
    pub(crate) fn lose_all(&mut self) {
        if let Network::Bag(bag) = self {
            bag.clear();
        }
    }

    /// Performs a link event: `node` learns that its session with `peer` is up, or that it is over.
    pub(crate) fn notify(&mut self, node: NodeId, peer: NodeId, up: bool) {
        let lane = self.lane_mut(peer, node);
        if up {
            lane.state = LaneState::Up;
        } else {
            lane.state = LaneState::Down;
            lane.queue.clear();
        }
        self.reconnect(node, peer);
    }

    /// Breaks the session between two nodes.
    pub(crate) fn cut(&mut self, a: NodeId, b: NodeId) {
        self.end_lane(a, b);
        self.end_lane(b, a);
        self.reconnect(a, b);
    }

    /// Ends all sessions of a crashed node, and drops the messages that are queued for it.
    pub(crate) fn crash(&mut self, node: NodeId) {
        let Network::Lanes { nodes, .. } = self else {
            // Only sessions are affected by a crash.
            return;
        };
        for peer in (1..=*nodes).map(NodeId).filter(|peer| *peer != node) {
            // The restarted node knows of no session. Its peer learns of the break later.
            let inward = self.lane_mut(peer, node);
            inward.state = LaneState::Down;
            inward.queue.clear();
            self.end_lane(node, peer);
            self.reconnect(node, peer);
        }
        self.lane_mut(node, node).queue.clear();
    }

    /// Ends one direction of a session. The receiver learns of it later, unless it never knew of
    /// the session.
    fn end_lane(&mut self, from: NodeId, to: NodeId) {
        let lane = self.lane_mut(from, to);
        match lane.state {
            LaneState::Up => lane.state = LaneState::Broken,
            LaneState::Rising => {
                lane.state = LaneState::Down;
                lane.queue.clear();
            }
            LaneState::Broken | LaneState::Down => {}
        }
    }

    /// Starts a new session between two nodes, if both know that the old session is over.
    fn reconnect(&mut self, a: NodeId, b: NodeId) {
        let down = |lane: &Lane| lane.state == LaneState::Down;
        if down(self.lane(a, b)) && down(self.lane(b, a)) {
            self.lane_mut(a, b).state = LaneState::Rising;
            self.lane_mut(b, a).state = LaneState::Rising;
        }
    }

    /// The senders and receivers of all lanes between different nodes.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (NodeId, NodeId)> + use<> {
        let nodes = match self {
            Network::Bag(_) => 0,
            Network::Lanes { nodes, .. } => *nodes,
        };
        let all = move || (1..=nodes).map(NodeId);
        all()
            .flat_map(move |from| all().map(move |to| (from, to)))
            .filter(|(from, to)| from != to)
    }

    fn lane(&self, from: NodeId, to: NodeId) -> &Lane {
        match self {
            Network::Bag(_) => unreachable!("a bag has no lanes"),
            Network::Lanes { nodes, lanes } => &lanes[lane_slot(*nodes, from, to)],
        }
    }

    fn lane_mut(&mut self, from: NodeId, to: NodeId) -> &mut Lane {
        match self {
            Network::Bag(_) => unreachable!("a bag has no lanes"),
            Network::Lanes { nodes, lanes } => &mut lanes[lane_slot(*nodes, from, to)],
        }
    }
}

fn lane_slot(nodes: u8, from: NodeId, to: NodeId) -> usize {
    usize::from(from.0 - 1) * usize::from(nodes) + usize::from(to.0 - 1)
}

/// The slots in a bit set, highest first, so that removing one slot does not renumber the rest.
pub(crate) fn set_bits_descending(mut set: u64) -> impl Iterator<Item = u16> {
    std::iter::from_fn(move || {
        let slot = set.checked_ilog2()?;
        set ^= 1 << slot;
        Some(slot as u16)
    })
}

/// The sort order of a bag. Hashes come first, because comparing the hashes of interned messages is
/// cheaper than comparing their contents.
fn bag_order(one: &Shared<AnyEnvelope>, other: &Shared<AnyEnvelope>) -> Ordering {
    let by_hash = one.content_hash().cmp(&other.content_hash());
    by_hash.then_with(|| one.order(other))
}

impl<M: Machine> fmt::Debug for Envelope<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} -> {} {:?}", self.from, self.to, self.message)
    }
}

#[cfg(test)]
mod tests {
    use tribunal_machine::assumptions::Assumptions;
    use tribunal_machine::examples::coordinator::{Message, TwoPhase};
    use tribunal_machine::examples::lock::{self, Lock};

    use super::*;

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);

    fn send(network: &mut Network, from: NodeId, to: NodeId) {
        let message = Message::Prepare;
        network.send(envelope::<TwoPhase>(from, to, message));
    }

    fn envelope<M: Machine>(from: NodeId, to: NodeId, message: M::Message) -> Shared<AnyEnvelope> {
        let sent = Clock(0);
        Shared::from(AnyEnvelope::of(Envelope::<M> {
            from,
            to,
            message,
            sent,
        }))
    }

    fn link_events_of(network: &Network) -> Vec<(NodeId, NodeId, bool)> {
        network.link_events().collect()
    }

    #[test]
    fn a_broken_session_delivers_a_prefix_and_then_tells_both_ends() {
        let mut network = Network::new(2, Assumptions::of::<TwoPhase>().links);
        send(&mut network, A, B);
        send(&mut network, A, B);
        network.cut(A, B);
        send(&mut network, A, B);
        assert_eq!(network.len(), 2, "what is sent after the break is lost");
        let (slot, ..) = network.deliverable().next().expect("a message");
        network.take(slot);
        assert_eq!(link_events_of(&network), [(B, A, false), (A, B, false)]);
        network.notify(B, A, false);
        assert!(network.is_empty(), "what did not arrive is lost");
        network.notify(A, B, false);
        assert_eq!(link_events_of(&network), [(B, A, true), (A, B, true)]);
    }

    #[test]
    fn nothing_is_sent_on_a_session_before_the_sender_is_notified_of_it() {
        let mut network = Network::new(2, Assumptions::of::<TwoPhase>().links);
        network.crash(A);
        assert_eq!(
            link_events_of(&network),
            [(B, A, false)],
            "a new incarnation hears of no old end"
        );
        network.notify(B, A, false);
        send(&mut network, A, B);
        assert!(network.is_empty());
        network.notify(A, B, true);
        send(&mut network, A, B);
        assert_eq!(network.len(), 1);
        assert_eq!(
            network.deliverable().count(),
            0,
            "the receiver is told first"
        );
        network.notify(B, A, true);
        assert_eq!(network.deliverable().count(), 1);
    }

    #[test]
    fn a_bag_counts_copies_and_does_not_know_who_came_first() {
        let filled = |times: &[u64]| {
            let mut network = Network::new(2, Assumptions::of::<Lock>().links);
            for time in times {
                network.send(envelope::<Lock>(A, B, lock::Message::Ask(*time)));
            }
            network
        };
        assert_eq!(filled(&[1, 2, 1]), filled(&[2, 1, 1]));
        assert_ne!(filled(&[1, 2, 1]), filled(&[2, 1]));
        let mut network = filled(&[1, 1]);
        network.take(0);
        assert_eq!(network, filled(&[1]));
    }
}
