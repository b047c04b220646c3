//! Joins the fragments of an IP datagram when they enter the switch, and splits it again when it
//! leaves (RFC 791, §3.2).
//!
//! Only the first fragment has the header of TCP or UDP, so a later one has payload where the ports
//! would be. Between these two steps, all packets are whole: routes and faults can read their
//! ports, and the fragments of a datagram share one fate.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use super::device::HEADER;
use super::packet::{self, DatagramId, Fragment};
use crate::vocabulary::Node;

/// The longest IP packet that a device takes, as on Ethernet.
const MTU: usize = 1500;

/// The longest IP datagram, whose length is a field of 16 bits.
const DATAGRAM_MAX: usize = u16::MAX as usize;

/// The number of incomplete datagrams beyond which the oldest is dropped, at 16 MiB of payload.
/// A kernel sends the fragments of a datagram together, so there are seldom more than a few.
const INCOMPLETE_MAX: usize = 256;

/// The time after which a missing fragment counts as lost, as in Linux (`ipfrag_time`).
const INCOMPLETE_LIMIT: Duration = Duration::from_secs(30);

/// The datagrams of which only some fragments have arrived, oldest first.
#[derive(Default)]
pub struct Reassembly(VecDeque<Incomplete>);

struct Incomplete {
    /// All nodes can send from 127.0.0.1, so the id alone does not tell their datagrams apart.
    key: (Node, DatagramId),
    began: Instant,
    /// The first fragment up to its payload; empty until it arrives.
    headers: Vec<u8>,
    payload: Vec<u8>,
    /// The parts of `payload` that have arrived. They do not overlap.
    parts: Vec<Range<usize>>,
    /// The length of the payload, once the last fragment has arrived.
    length: Option<usize>,
}

impl Reassembly {
    /// Takes a fragment that a node has sent, and returns its datagram if that is complete now.
    pub fn add(&mut self, from: Node, fragment: &Fragment<'_>, now: Instant) -> Option<Vec<u8>> {
        if fragment.range().end + fragment.headers.len() - HEADER > DATAGRAM_MAX {
            return None;
        }

        let mut datagram = self.take_or_begin((from, fragment.id), fragment, now);
        datagram.add(fragment);
        if datagram.is_complete() {
            return packet::assemble(&datagram.headers, &datagram.payload, 0, false);
        }

        if self.0.len() == INCOMPLETE_MAX {
            self.0.pop_front();
        }
        let place = self
            .0
            .partition_point(|other| other.began <= datagram.began);
        self.0.insert(place, datagram);
        None
    }

    /// Removes and returns the datagram to which a fragment belongs.
    fn take_or_begin(
        &mut self,
        key: (Node, DatagramId),
        fragment: &Fragment<'_>,
        now: Instant,
    ) -> Incomplete {
        self.0.retain(|it| now - it.began < INCOMPLETE_LIMIT);
        let place = self.0.iter().position(|it| it.key == key);

        // A fragment that overlaps another belongs to a later datagram with the same id.
        match place.and_then(|place| self.0.remove(place)) {
            Some(known) if !known.overlaps(&fragment.range()) => known,
            _ => Incomplete {
                key,
                began: now,
                headers: Vec::new(),
                payload: Vec::new(),
                parts: Vec::new(),
                length: None,
            },
        }
    }
}

impl Incomplete {
    /// Returns whether a part overlaps another one that is not simply its duplicate.
    fn overlaps(&self, new: &Range<usize>) -> bool {
        let mut others = self.parts.iter().filter(|part| *part != new);
        others.any(|part| part.start < new.end && new.start < part.end)
    }

    fn add(&mut self, fragment: &Fragment<'_>) {
        let range = fragment.range();
        if range.start == 0 {
            self.headers = fragment.headers.to_vec();
        }
        if !fragment.has_more {
            self.length = Some(range.end);
        }

        self.payload.resize(self.payload.len().max(range.end), 0);
        self.payload[range.clone()].copy_from_slice(fragment.payload);
        if !self.parts.contains(&range) {
            self.parts.push(range);
        }
    }

    fn is_complete(&self) -> bool {
        let arrived: usize = self.parts.iter().map(Range::len).sum();
        self.length == Some(arrived) && self.payload.len() == arrived
    }
}

/// Returns the fragments of a packet, or `None` if a device takes it as it is.
pub fn split(packet: &[u8]) -> Option<Vec<Vec<u8>>> {
    if packet.len() <= HEADER + MTU {
        return None;
    }
    let (headers, payload) = packet::split_if_fragmentable(packet)?;

    // A fragment's offset is counted in units of eight bytes.
    let size = (HEADER + MTU - headers.len()) / 8 * 8;
    let mut fragments = Vec::new();
    for (number, part) in payload.chunks(size).enumerate() {
        let offset = number * size;
        let has_more = offset + part.len() < payload.len();
        fragments.push(packet::assemble(headers, part, offset, has_more)?);
    }
    Some(fragments)
}

#[cfg(test)]
mod tests {
    use rand_chacha::rand_core::Rng;

    use super::super::packet::tests::segment;
    use super::*;
    use crate::rng::stream;

    /// Returns a whole packet of three fragments.
    fn datagram(id: u16) -> Vec<u8> {
        let mut start = segment(16, 5, b"");
        start[HEADER + 4..HEADER + 6].copy_from_slice(&id.to_be_bytes());
        let (headers, transport) = start.split_at(HEADER + 20);

        let mut payload = [transport, &[0; 4000]].concat();
        stream(id.into(), "test").fill_bytes(&mut payload[transport.len()..]);
        packet::assemble(headers, &payload, 0, false).unwrap()
    }

    fn add(reassembly: &mut Reassembly, from: Node, fragment: &[u8]) -> Option<Vec<u8>> {
        reassembly.add(from, &Fragment::parse(fragment).unwrap(), Instant::now())
    }

    #[test]
    fn fragments_are_joined_in_any_order_and_with_duplicates() {
        let whole = datagram(1);
        let fragments = split(&whole).unwrap();
        assert!(fragments.iter().all(|it| it.len() <= HEADER + MTU));
        assert!(Fragment::parse(&whole).is_none());

        for order in [&[0, 1, 2][..], &[2, 1, 0], &[1, 1, 2, 0], &[2, 0, 2, 1]] {
            let mut reassembly = Reassembly::default();
            let (last, earlier) = order.split_last().unwrap();
            for number in earlier {
                assert_eq!(add(&mut reassembly, 1, &fragments[*number]), None);
            }
            assert_eq!(add(&mut reassembly, 1, &fragments[*last]).unwrap(), whole);
            assert!(reassembly.0.is_empty());
        }
    }

    #[test]
    fn the_fragments_of_other_datagrams_and_nodes_do_not_mix() {
        let senders = [(1, datagram(1)), (1, datagram(2)), (2, datagram(1))];
        let mut reassembly = Reassembly::default();
        for number in 0..3 {
            for (from, whole) in &senders {
                let joined = add(&mut reassembly, *from, &split(whole).unwrap()[number]);
                assert_eq!(joined.as_ref(), (number == 2).then_some(whole));
            }
        }
    }

    #[test]
    fn incomplete_datagrams_are_limited_in_number_and_in_age() {
        let mut reassembly = Reassembly::default();
        for id in 0..INCOMPLETE_MAX as u16 + 9 {
            add(&mut reassembly, 1, &split(&datagram(id)).unwrap()[1]);
        }
        assert_eq!(reassembly.0.len(), INCOMPLETE_MAX);

        let (late, fragments) = (
            Instant::now() + INCOMPLETE_LIMIT,
            split(&datagram(0)).unwrap(),
        );
        reassembly.add(1, &Fragment::parse(&fragments[0]).unwrap(), late);
        assert_eq!(reassembly.0.len(), 1);
    }

    #[test]
    fn a_segment_for_offload_is_not_split() {
        let mut segment = datagram(1);
        segment[0] = 1;
        assert_eq!(split(&segment), None);
    }
}
