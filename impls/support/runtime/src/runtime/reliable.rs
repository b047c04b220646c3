//! Reliable links, for state machines that assume them: the runtime numbers, acknowledges and
//! resends messages.
//!
//! This is go-back-N on top of the links of `peers.rs`, which may lose any frame. So messages also
//! keep their order.
//!
//! A node forgets what it has received when it crashes, so a resent message could arrive twice.
//! Each packet therefore names the incarnations (the numbers of the starts) of both ends, and is
//! valid only between those two. When a peer turns out to have restarted, all messages for its
//! earlier incarnation are dropped.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tribunal_machine::NodeId;

/// The time without an acknowledgement after which messages are sent again.
const RESEND_AFTER: Duration = Duration::from_millis(100);

/// The maximum number of messages in flight to one peer. Later messages wait in memory.
const WINDOW: usize = 256;

/// The beginning of a packet. If it has a `number`, the rest of the packet is a message.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Header {
    /// The sender's incarnation.
    from: u64,
    /// The receiver's incarnation, as far as the sender knows; 0 if it has not heard from the
    /// receiver yet.
    to: u64,
    /// The number of messages that the sender has received.
    received: u64,
    number: Option<u64>,
}

/// One end of the links to all peers.
pub(super) struct ReliableLinks {
    incarnation: u64,
    peers: BTreeMap<NodeId, PeerState>,
    /// The packets that are ready to leave.
    packets: Vec<(NodeId, Vec<u8>)>,
}

/// The link to one incarnation of a peer.
#[derive(Default)]
struct PeerState {
    /// The peer's incarnation; 0 until its first packet.
    incarnation: u64,
    received: u64,
    owes_acknowledgement: bool,
    acknowledged: u64,
    /// The messages after the acknowledged ones, oldest first.
    unacknowledged: VecDeque<Vec<u8>>,
    /// The number of unacknowledged messages that have been sent since the last timeout.
    on_their_way: usize,
    resend_at: Option<Instant>,
}

impl ReliableLinks {
    pub(super) fn new(incarnation: u64) -> Self {
        ReliableLinks {
            incarnation,
            peers: BTreeMap::new(),
            packets: Vec::new(),
        }
    }

    pub(super) fn send(&mut self, to: NodeId, message: Vec<u8>) {
        let peer = self.peers.entry(to).or_default();
        peer.unacknowledged.push_back(message);
    }

    /// Drops the link to a peer, so that its next packet is a first contact.
    pub(super) fn forget(&mut self, peer: NodeId) {
        self.peers.remove(&peer);
    }

    /// Handles a peer's packet, and returns its message if that is the next in order.
    pub(super) fn receive<'a>(
        &mut self,
        from: NodeId,
        packet: &'a [u8],
    ) -> postcard::Result<Option<&'a [u8]>> {
        let (header, message): (Header, _) = postcard::take_from_bytes(packet)?;
        let peer = self.peers.entry(from).or_default();
        // Ignore a late packet from an earlier incarnation of the peer.
        if header.from < peer.incarnation {
            return Ok(None);
        }
        if header.from > peer.incarnation {
            peer.meet(header.from);
        }

        // The acknowledgement also tells a peer that this node has restarted.
        peer.owes_acknowledgement |= header.number.is_some();
        if header.to != self.incarnation {
            return Ok(None);
        }
        peer.acknowledge(header.received);

        // Accept only the next number. The peer resends anything that arrives after a gap.
        let is_next = header.number == Some(peer.received);
        peer.received += u64::from(is_next);
        Ok(is_next.then_some(message))
    }

    /// The time at which [`ReliableLinks::take_packets`] has something to resend.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.peers.values().filter_map(|peer| peer.resend_at).min()
    }

    /// Returns the packets to send: new messages, overdue messages, and acknowledgements.
    pub(super) fn take_packets(&mut self, now: Instant) -> Vec<(NodeId, Vec<u8>)> {
        for (id, peer) in &mut self.peers {
            // After a timeout, go back and resend from the oldest unacknowledged message.
            if peer.resend_at.take_if(|at| *at <= now).is_some() {
                peer.on_their_way = 0;
            }
            peer.write_packets(self.incarnation, |packet| self.packets.push((*id, packet)));
            if !peer.unacknowledged.is_empty() {
                peer.resend_at.get_or_insert(now + RESEND_AFTER);
            }
        }
        std::mem::take(&mut self.packets)
    }
}

impl PeerState {
    /// Resets the link for a new incarnation of the peer.
    fn meet(&mut self, incarnation: u64) {
        // Before the first contact, packets named no incarnation, so no node has accepted them.
        // Those messages can still be sent.
        let is_first = self.incarnation == 0;
        let unacknowledged = std::mem::take(&mut self.unacknowledged);
        *self = PeerState {
            incarnation,
            unacknowledged: if is_first {
                unacknowledged
            } else {
                VecDeque::new()
            },
            ..PeerState::default()
        };
    }

    fn acknowledge(&mut self, received: u64) {
        let new = received.saturating_sub(self.acknowledged) as usize;
        let new = new.min(self.unacknowledged.len());
        if new > 0 {
            self.unacknowledged.drain(..new);
            self.acknowledged += new as u64;
            self.on_their_way = self.on_their_way.saturating_sub(new);
            self.resend_at = None;
        }
    }

    fn write_packets(&mut self, own_incarnation: u64, mut add: impl FnMut(Vec<u8>)) {
        let header = |number| {
            let header = Header {
                from: own_incarnation,
                to: self.incarnation,
                received: self.received,
                number,
            };
            postcard::to_extend(&header, Vec::new()).expect("numbers can be written")
        };

        let end = self.unacknowledged.len().min(WINDOW);
        for place in self.on_their_way..end {
            let mut packet = header(Some(self.acknowledged + place as u64));
            packet.extend(&self.unacknowledged[place]);
            add(packet);
        }
        // Each message carries the acknowledgement too, so a bare one is needed only if no message
        // was sent.
        if self.owes_acknowledgement && self.on_their_way == end {
            add(header(None));
        }
        (self.on_their_way, self.owes_acknowledgement) = (end, false);
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    const MESSAGES: u32 = 600;

    /// Sends numbers from n1 to n2 over links that lose, repeat and reorder packets. Returns the
    /// numbers that arrive.
    fn transfer(seed: u64, crashes: bool) -> Vec<u32> {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut ends = [ReliableLinks::new(1), ReliableLinks::new(1)];
        let (mut now, mut in_flight, mut arrived) = (Instant::now(), Vec::new(), Vec::new());

        for round in 0..2 * MESSAGES {
            let is_faulty = round < MESSAGES;
            if is_faulty {
                ends[0].send(NodeId(2), round.to_le_bytes().to_vec());
            }
            if is_faulty && crashes && random.random_bool(0.02) {
                let end = &mut ends[random.random_range(0..2)];
                *end = ReliableLinks::new(end.incarnation + 1);
            }

            now += RESEND_AFTER / 4;
            for end in &mut ends {
                in_flight.extend(end.take_packets(now));
            }
            for (to, packet) in std::mem::take(&mut in_flight) {
                if is_faulty && random.random_bool(0.2) {
                    in_flight.push((to, packet.clone()));
                }
                if !(is_faulty && random.random_bool(0.4)) {
                    let end = &mut ends[usize::from(to.0) - 1];
                    let message = end.receive(NodeId(3 - to.0), &packet).unwrap();
                    arrived.extend(message.map(|it| u32::from_le_bytes(it.try_into().unwrap())));
                }
            }
        }
        assert!(ends.iter().all(|end| end.deadline().is_none()));
        arrived
    }

    #[test]
    fn every_message_arrives_once_and_in_order() {
        for seed in 0..3 {
            assert_eq!(transfer(seed, false), Vec::from_iter(0..MESSAGES));
        }
    }

    #[test]
    fn a_crash_loses_messages_but_repeats_none() {
        for seed in 0..3 {
            let arrived = transfer(seed, true);
            assert!((1..MESSAGES as usize).contains(&arrived.len()));
            assert!(arrived.is_sorted_by(|one, next| one < next), "{arrived:?}");
        }
    }
}
