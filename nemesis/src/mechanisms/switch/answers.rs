//! The faults `lost-answers` and `late-answers`. They let a request through, and lose or delay its
//! response, so that the client does not know whether the request took effect. A fault can hit all
//! responses on its links, unless it has a *selective* filter. That limits it to requests that
//! contain certain bytes, such as `COMMIT`, or to a number of hits.
//!
//! The packet switch of the virtual network calls two methods for a packet:
//!
//! 1. `observe` learns which side of a connection is the server, and finds the matching requests.
//! 2. `decide` returns the *fate* of the packet, if a fault applies to it.
//!
//! The switch knows no application protocol, so it relies on TCP. The side that has accepted a
//! connection sends the responses. The response to a request is that side's first data that
//! acknowledges the request.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::packet::{PortPair, TcpSegment};
use crate::mechanisms::links::Link;
use crate::mechanisms::packet_faults::draw_delay;
use crate::vocabulary::{BytePattern, FaultKind, RequestFilter, Strength};

/// A connection, in the direction of its responses.
type ConnectionId = (Link, PortPair);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnswerFate {
    /// The switch resets the connection. TCP would retransmit a response that was only dropped.
    Lost,
    /// The switch holds the packet until this time.
    Late(Instant),
}

/// The active `late-answers` and `lost-answers` faults of a switch, with their hit counts.
#[derive(Default)]
pub struct AnswerFaults {
    faults: Vec<AnswerFault>,
    /// The ports of servers, each with the link on which responses leave that port.
    server_ports: BTreeSet<(Link, [u8; 2])>,
    hits: BTreeMap<(Link, FaultKind), u64>,
}

struct AnswerFault {
    /// The links that the fault applies to, in the direction of the responses.
    links: Vec<Link>,
    kind: FaultKind,
    /// The percentage of responses to lose, or the delay in milliseconds.
    strength: Strength,
    /// `to` has the bytes that a request must contain. `times` is the number of hits that are left,
    /// and counts down. Either may be `None`, for no restriction.
    filter: RequestFilter,
    connections: BTreeMap<ConnectionId, Connection>,
}

/// The state that one fault keeps for one connection.
#[derive(Default)]
struct Connection {
    /// The last bytes of the connection's requests. They are kept because a pattern may span
    /// packets.
    tail: Vec<u8>,
    /// The sequence number that follows `tail`.
    tail_end: Option<u32>,
    /// The sequence number after the first matching request that has no response yet.
    awaited_ack: Option<u32>,
    /// The fate of the last response that was hit. Later packets must not overtake that response.
    fate: Option<AnswerFate>,
}

impl AnswerFaults {
    pub fn add(
        &mut self,
        links: &[Link],
        kind: FaultKind,
        strength: Strength,
        filter: &RequestFilter,
    ) {
        self.faults.push(AnswerFault {
            links: links.to_vec(),
            kind,
            strength,
            filter: filter.clone(),
            connections: BTreeMap::new(),
        });
    }

    pub fn heal(&mut self, links: &[Link], kind: FaultKind) {
        if let Some(position) = self
            .faults
            .iter()
            .position(|it| it.kind == kind && it.links == links)
        {
            self.faults.remove(position);
        }
    }

    pub fn heal_all(&mut self) {
        self.faults.clear();
    }

    pub fn hits(&self, link: Link, kind: FaultKind) -> u64 {
        self.hits.get(&(link, kind)).copied().unwrap_or(0)
    }

    /// Learns from a packet which side is the server, and which requests match a filter.
    pub fn observe(&mut self, link: Link, packet: &[u8]) {
        let Some(tcp) = TcpSegment::parse(packet) else {
            return;
        };
        let mut ports = tcp.connection(packet);
        if tcp.accepts_connection(packet) {
            self.server_ports.insert((link, source_port(ports)));
            return;
        }

        // Treat the packet as a request. Faults and connections are keyed by the direction of the
        // responses, so reverse the link, and swap the two ports of two bytes each.
        let back = Link {
            from: link.to,
            to: link.from,
        };
        ports.rotate_left(2);
        for fault in self.faults.iter_mut().filter(|it| it.links.contains(&back)) {
            // A new connection reuses these ports, so forget the old one.
            if tcp.is_handshake(packet) {
                fault.connections.remove(&(back, ports));
            } else if fault.filter.is_selective() && tcp.has_data(packet) {
                let connection = fault.connections.entry((back, ports)).or_default();
                connection.read_request(
                    tcp.sequence_number(packet),
                    tcp.data(packet),
                    fault.filter.to.as_ref(),
                );
            }
        }
    }

    /// Decides whether a packet is lost or delayed. Returns `None` if it passes unchanged.
    pub fn decide(
        &mut self,
        link: Link,
        packet: &[u8],
        rng: &mut ChaCha8Rng,
    ) -> Option<AnswerFate> {
        if self.faults.is_empty() {
            return None;
        }

        // A datagram does not show whether it is a response, so all datagrams count as the
        // responses of one connection.
        let tcp = TcpSegment::parse(packet);
        let ports = tcp.map(|tcp| tcp.connection(packet)).unwrap_or_default();
        let is_from_server = self.server_ports.contains(&(link, source_port(ports)));
        if tcp.is_some() && !is_from_server {
            return None;
        }

        let mut fate = None;
        for fault in self.faults.iter_mut().filter(|it| it.links.contains(&link)) {
            if fault.try_hit((link, ports), packet, rng) {
                *self.hits.entry((link, fault.kind)).or_default() += 1;
            }
            // A fate belongs to the connection, so it also applies to packets that were not hit.
            match fault.connections.get(&(link, ports)).and_then(|it| it.fate) {
                Some(AnswerFate::Lost) => return Some(AnswerFate::Lost),
                Some(AnswerFate::Late(due)) if due > Instant::now() => {
                    fate = Some(AnswerFate::Late(due))
                }
                _ => {}
            }
        }
        fate
    }
}

/// Returns the port from which a packet was sent, which comes first in the pair.
fn source_port(ports: PortPair) -> [u8; 2] {
    [ports[0], ports[1]]
}

impl AnswerFault {
    /// Tries to hit a packet from a server. Returns whether that has changed the fate of its
    /// connection.
    fn try_hit(&mut self, id: ConnectionId, packet: &[u8], rng: &mut ChaCha8Rng) -> bool {
        let connection = self.connections.entry(id).or_default();
        if self.filter.times == Some(0) || connection.fate == Some(AnswerFate::Lost) {
            return false;
        }
        if self.filter.is_selective() && !connection.take_awaited_response(packet) {
            return false;
        }

        if self.kind == FaultKind::LostAnswers {
            let percent = self.strength.number();
            // Losing a response resets its connection, so only TCP data can be lost. Datagrams can
            // only be delayed.
            let has_data = TcpSegment::parse(packet).is_some_and(|tcp| tcp.has_data(packet));
            if !has_data || rng.next_u32() % 100 >= percent {
                return false;
            }
            connection.fate = Some(AnswerFate::Lost);
        } else if self.filter.is_selective() {
            // Use the exact delay, because a test that selects its request also relies on the
            // timing.
            let delay_ms = self.strength.number();
            connection.delay(Duration::from_millis(delay_ms.into()));
        } else {
            let mean_ms = self.strength.number();
            connection.delay(draw_delay(mean_ms, rng));
        }

        self.filter.times = self.filter.times.map(|left| left - 1);
        true
    }
}

impl Connection {
    /// Scans the data of a request packet for the pattern. After a match, the connection awaits a
    /// response. `sequence` is the TCP sequence number of the first byte of `data`.
    fn read_request(&mut self, sequence: u32, data: &[u8], pattern: Option<&BytePattern>) {
        // Count the leading bytes of `data` that were seen before. They are a retransmission, and
        // not a new request. A negative count means that bytes are missing between `tail` and
        // `data`, so no match may span the two.
        let repeated = self
            .tail_end
            .map_or(0, |end| end.wrapping_sub(sequence) as i32);
        if repeated >= data.len() as i32 {
            return;
        }
        if repeated < 0 {
            self.tail.clear();
        }
        self.tail.extend(&data[repeated.max(0) as usize..]);
        self.tail_end = Some(sequence.wrapping_add(data.len() as u32));

        // Without a pattern, search for the empty one, which every request contains.
        let pattern = pattern.map_or(&[][..], BytePattern::bytes);
        if memchr::memmem::find(&self.tail, pattern).is_some() {
            self.awaited_ack = self.awaited_ack.or(self.tail_end);
        }

        // Keep just enough bytes to find a pattern that continues in the next packet.
        let kept = pattern.len().saturating_sub(1).min(self.tail.len());
        self.tail = self.tail.split_off(self.tail.len() - kept);
    }

    /// Returns whether the packet is the awaited response, and if so stops waiting.
    fn take_awaited_response(&mut self, packet: &[u8]) -> bool {
        let Some(tcp) = TcpSegment::parse(packet).filter(|tcp| tcp.has_data(packet)) else {
            return false;
        };
        self.awaited_ack
            .take_if(|end| tcp.acknowledges(packet, *end))
            .is_some()
    }

    /// Holds the connection's responses for `time` from now, or for as long as an earlier delay
    /// lasts.
    fn delay(&mut self, time: Duration) {
        let mut due = Instant::now() + time;
        if let Some(AnswerFate::Late(earlier)) = self.fate {
            due = due.max(earlier);
        }
        self.fate = Some(AnswerFate::Late(due));
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::rand_core::SeedableRng;

    use super::super::device::HEADER;
    use super::super::packet::tests::segment;
    use super::*;

    const REQUESTS: Link = Link { from: 1, to: 2 };
    const RESPONSES: Link = Link { from: 2, to: 1 };
    const ACK: u8 = 16;
    const SYN_ACK: u8 = 18;

    /// Every packet of these tests acknowledges the bytes before 77.
    fn send(
        faults: &mut AnswerFaults,
        link: Link,
        client: u8,
        mut packet: Vec<u8>,
    ) -> Option<AnswerFate> {
        let ports = if link == REQUESTS {
            [9, client, 0, 80]
        } else {
            [0, 80, 9, client]
        };
        packet[HEADER + 20..HEADER + 24].copy_from_slice(&ports);
        faults.observe(link, &packet);
        faults.decide(link, &packet, &mut ChaCha8Rng::seed_from_u64(1))
    }

    fn ask(
        faults: &mut AnswerFaults,
        client: u8,
        number: u32,
        request: &[u8],
    ) -> Option<AnswerFate> {
        assert_eq!(
            send(faults, REQUESTS, client, segment(ACK, number, request)),
            None
        );
        send(faults, RESPONSES, client, segment(ACK, 0, b"ok"))
    }

    fn connected() -> AnswerFaults {
        let mut faults = AnswerFaults::default();
        send(&mut faults, RESPONSES, 1, segment(SYN_ACK, 0, b""));
        faults
    }

    fn commits(times: Option<u64>) -> RequestFilter {
        RequestFilter {
            to: "COMMIT".parse().ok(),
            times,
        }
    }

    #[test]
    fn only_the_response_to_the_first_matching_request_is_lost() {
        let mut faults = connected();
        faults.add(
            &[RESPONSES],
            FaultKind::LostAnswers,
            Strength::Percent(100),
            &commits(Some(1)),
        );

        assert_eq!(ask(&mut faults, 1, 0, b"BEGIN; COM"), None);
        assert_eq!(ask(&mut faults, 2, 10, b"MIT"), None, "another connection");
        assert_eq!(
            ask(&mut faults, 3, 77, b"COMMIT"),
            None,
            "sent before the request arrived"
        );
        assert_eq!(ask(&mut faults, 1, 10, b"MIT"), Some(AnswerFate::Lost));
        assert_eq!(ask(&mut faults, 4, 0, b"COMMIT"), None);
        assert_eq!(faults.hits(RESPONSES, FaultKind::LostAnswers), 1);
    }

    #[test]
    fn a_retransmission_neither_counts_nor_overtakes_a_late_response() {
        let mut faults = connected();
        faults.add(
            &[RESPONSES],
            FaultKind::LateAnswers,
            Strength::Late(60_000),
            &commits(None),
        );

        let fate = ask(&mut faults, 1, 0, b"COMMIT");
        assert!(matches!(fate, Some(AnswerFate::Late(_))));
        assert_eq!(ask(&mut faults, 1, 0, b"COMMIT"), fate);
        assert_eq!(ask(&mut faults, 2, 0, b"SELECT"), None);
        assert_eq!(faults.hits(RESPONSES, FaultKind::LateAnswers), 1);
    }

    #[test]
    fn swapped_ends_hit_nothing() {
        let mut faults = connected();
        faults.add(
            &[REQUESTS],
            FaultKind::LostAnswers,
            Strength::Percent(100),
            &RequestFilter::default(),
        );

        assert_eq!(ask(&mut faults, 1, 0, b"COMMIT"), None);
        assert_eq!(faults.hits(REQUESTS, FaultKind::LostAnswers), 0);
    }
}
