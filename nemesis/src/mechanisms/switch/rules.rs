//! Decides what happens to the packets of one directed link in the *switch*, the harness's virtual
//! network, which forwards every packet between the nodes.
//!
//! A cut stops all packets, resets their connections, or *mutes* the link: only acknowledgements
//! pass, so that data still flows the other way. A *probe* is a datagram with which the harness
//! tests whether a link is cut.
//!
//! On an open link, faults such as `loss` and `delay` apply, and so does `held-links`. A *hold*
//! here is always a delay by that fault. Only some names that are shared with the proxies say
//! "held" for data that a cut has *stopped*: `take_held`, `bytes_held` and `streams_held`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::PROBE_PORT;
use super::packet::{PortPair, TcpSegment, datagram, destination_port};
use crate::mechanisms::holds::{LinkHolds, StreamHold};
use crate::mechanisms::links::Counters;
use crate::mechanisms::links::gate::CutCounts;
use crate::mechanisms::packet_faults::Netem;
use crate::vocabulary::{Cut, FaultKind, Strength};

/// The active faults and the counters of one directed link.
#[derive(Default)]
pub struct LinkRules {
    pub cuts: CutCounts,
    /// The faults on single packets, such as `loss` and `delay`. This is our own imitation of
    /// Linux's network emulator. Its count of `affected` packets is the evidence that they took
    /// effect.
    pub netem: Netem,
    /// The state of the fault `held-links`. A *hold* delays one connection for a while, and other
    /// traffic overtakes it.
    pub holds: LinkHolds,
    /// The hold of each connection, while `held-links` lasts.
    held_streams: BTreeMap<PortPair, StreamHold>,
    pub counters: Counters,
    /// The number of packets on this link that accepted a connection. Those connections were opened
    /// from the other end.
    pub accepted: u64,
    /// The time at which TCP data last went over the open link.
    pub last_data: Option<Instant>,
    /// The time at which any data, including datagrams, last went over the open link.
    pub last_sent: Option<Instant>,
    /// For each connection stopped by a cut, the first packet that its receiver misses.
    stopped: BTreeMap<PortPair, Vec<u8>>,
    /// The connections that a cut has reset, so that each is counted once.
    reset: BTreeSet<PortPair>,
}

pub enum PacketFate {
    /// The packet passes this many times, at a later time if one is given.
    Passes(u32, Option<Instant>),
    /// This packet goes to the receiver instead.
    Replaced(Vec<u8>),
    /// The packet's connection is reset. The first packet here is a reset for the sender, and the
    /// second is one for the receiver. That is `None` for the first packet of a connection, which
    /// the receiver does not know yet.
    Reset(Vec<u8>, Option<Vec<u8>>),
    Dropped,
}

impl LinkRules {
    pub fn heal(&mut self) {
        self.cuts.heal_all();
        self.netem.heal();
        self.treat(FaultKind::HELD_LINKS, None);
    }

    /// Begins a fault on the packets, or ends it if `strength` is `None`.
    pub fn treat(&mut self, kind: FaultKind, strength: Option<Strength>) {
        if kind == FaultKind::HELD_LINKS {
            self.holds.set(strength);
            self.held_streams.clear();
        } else {
            self.netem.set(kind, strength);
        }
    }

    /// Returns whether a fault affects single packets. The switch must then turn off segmentation
    /// offload, with which the kernel passes up to 64 KiB as one packet.
    pub fn needs_packets(&self) -> bool {
        self.netem.kinds().any(|kind| kind != FaultKind::Delay)
    }

    /// Takes the packets that a cut has stopped and kept, which the switch delivers at the heal.
    pub fn take_held(&mut self) -> impl Iterator<Item = Vec<u8>> + use<> {
        self.reset.clear();
        std::mem::take(&mut self.stopped).into_values()
    }

    /// Decides the fate of one packet. If the link is cut, the strongest cut decides. Otherwise the
    /// packet may be lost, duplicated or delayed, then corrupted in place, and finally held.
    pub fn decide(&mut self, packet: &mut [u8], rng: &mut ChaCha8Rng) -> PacketFate {
        match self.cuts.strongest() {
            Some(Cut::Reset) => return self.reset(packet),
            Some(Cut::Mute) => return self.mute(packet),
            // Any other cut stops all packets.
            Some(_) => {
                self.stop(packet);
                return PacketFate::Dropped;
            }
            None => self.count_traffic(packet),
        }

        let affected_before = self.netem.affected;
        let (copies, delayed_until) = self.netem.decide(packet.len(), rng);
        // Probes do not count as evidence of a fault.
        if datagram(packet, PROBE_PORT).is_some() {
            self.netem.affected = affected_before;
        }
        if copies == 0 {
            return PacketFate::Dropped;
        }

        if self.netem.hits(FaultKind::Corrupt, rng)
            && TcpSegment::parse(packet).is_some_and(|tcp| tcp.corrupt(packet, rng.next_u32()))
        {
            // A packet counts once, whatever else was done to it.
            self.netem.affected = affected_before + 1;
        }

        let held_until = self.hold(packet, rng);
        PacketFate::Passes(copies, delayed_until.max(held_until))
    }

    /// Returns the end of the hold in which a packet arrives, if there is one.
    fn hold(&mut self, packet: &[u8], rng: &mut ChaCha8Rng) -> Option<Instant> {
        if !self.holds.is_on() || datagram(packet, PROBE_PORT).is_some() {
            return None;
        }

        let ports = match TcpSegment::parse(packet) {
            // The other direction needs the acknowledgements to go on, and a handshake carries no
            // message. Unlike `has_data`, `has_content` also counts the end of a connection.
            Some(tcp) if !tcp.has_content(packet) || tcp.is_handshake(packet) => return None,
            Some(tcp) => tcp.connection(packet),
            // All datagrams for one port count as one connection.
            None => u32::from(destination_port(packet)?).to_be_bytes(),
        };
        let stream = self.held_streams.entry(ports).or_default();
        self.holds.decide(stream, Instant::now(), rng)
    }

    /// Updates the counters for a packet on the open link.
    fn count_traffic(&mut self, packet: &[u8]) {
        self.counters.bytes_forwarded += packet.len() as u64;
        if let Some(tcp) = TcpSegment::parse(packet) {
            self.accepted += u64::from(tcp.accepts_connection(packet));
            if tcp.has_data(packet) {
                self.last_data = Some(Instant::now());
                self.last_sent = self.last_data;
            }
        } else if destination_port(packet).is_some_and(|port| port != PROBE_PORT) {
            self.last_sent = Some(Instant::now());
        }
    }

    /// Handles a packet under a cut that resets connections.
    pub fn reset(&mut self, packet: &[u8]) -> PacketFate {
        let Some(tcp) = TcpSegment::parse(packet) else {
            // A datagram has no connection to reset, and its loss is evidence of the cut too.
            self.stop(packet);
            return PacketFate::Dropped;
        };
        if let Some(answer) = tcp.reset(packet) {
            let is_first = self.reset.insert(tcp.connection(packet));
            self.counters.connections_reset += u64::from(is_first);
            return PacketFate::Reset(answer, tcp.forward_reset(packet));
        }
        PacketFate::Dropped
    }

    /// Passes only acknowledgements, and strips the data from other packets.
    fn mute(&mut self, packet: &[u8]) -> PacketFate {
        let tcp = TcpSegment::parse(packet);
        if tcp.is_some_and(|tcp| !tcp.has_content(packet)) {
            return PacketFate::Passes(1, None);
        }
        self.stop(packet);
        let ack = tcp.and_then(|tcp| tcp.ack_only(packet));
        ack.map_or(PacketFate::Dropped, PacketFate::Replaced)
    }

    /// Counts a stopped packet, and keeps it if it is the first that its connection's receiver
    /// misses. Its delivery at the heal wakes the connection, which would otherwise stay silent
    /// until TCP's next retransmission.
    pub fn stop(&mut self, packet: &[u8]) {
        // The harness's probes are not traffic of the nodes, so they do not count.
        if datagram(packet, PROBE_PORT).is_some() {
            return;
        }
        self.counters.bytes_held += packet.len() as u64;
        let Some(tcp) = TcpSegment::parse(packet) else {
            return;
        };
        // `is_missed_before(packet, kept)` is true if the receiver needs `packet` before `kept`, as
        // with a retransmission of earlier data.
        match self.stopped.get_mut(&tcp.connection(packet)) {
            // The receiver needs `kept` first, so keep that packet. Copy the newer acknowledgement
            // from `packet` into it, since the receiver would refuse one that is far out of date.
            Some(kept) if !tcp.is_missed_before(packet, kept) => tcp.copy_ack(kept, packet),
            Some(kept) => *kept = packet.to_vec(),
            None => {
                self.counters.streams_held += 1;
                self.stopped.insert(tcp.connection(packet), packet.to_vec());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::rand_core::SeedableRng;

    use super::super::device::HEADER;
    use super::super::packet::tests::segment;
    use super::*;

    /// Returns how many of a thousand packets pass. A duplicated packet counts twice.
    fn passed(rules: &mut LinkRules) -> u32 {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let one = |_| match rules.decide(&mut segment(16, 5, b"abc"), &mut rng) {
            PacketFate::Passes(times, _) => times,
            _ => 0,
        };
        (0..1000).map(one).sum()
    }

    #[test]
    fn packets_are_treated_as_strongly_as_is_said() {
        let mut rules = LinkRules::default();
        assert_eq!((passed(&mut rules), rules.netem.affected), (1000, 0));
        rules
            .netem
            .set(FaultKind::Loss, Some(Strength::Percent(20)));
        let left = passed(&mut rules);
        assert!((760..840).contains(&left), "{left}");
        assert_eq!(u64::from(1000 - left), rules.netem.affected);
        rules.netem.set(FaultKind::Loss, None);
        rules
            .netem
            .set(FaultKind::Duplicate, Some(Strength::Percent(50)));
        assert!((1450..1550).contains(&passed(&mut rules)));
        rules.heal();
        assert_eq!(passed(&mut rules), 1000);
    }

    #[test]
    fn held_links_delay_data_and_its_end_but_no_acknowledgement_and_lose_nothing() {
        const FIN_ACK: u8 = 17;
        let mut rules = LinkRules::default();
        rules.treat(FaultKind::HELD_LINKS, Some(Strength::Late(60_000)));

        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut held = 0;
        for port in 0..100 {
            let packets = [
                segment(16, 5, b"abc"),
                segment(16, 8, b""),
                segment(FIN_ACK, 8, b""),
            ];
            let [data, ack, end] = packets.map(|mut packet| {
                packet[HEADER + 20] = port;
                match rules.decide(&mut packet, &mut rng) {
                    PacketFate::Passes(1, due) => due,
                    _ => panic!("a packet was lost"),
                }
            });
            assert_eq!(ack, None);
            assert!(end >= data.filter(|due| *due > Instant::now()));
            held += u32::from(data.is_some());
        }
        assert!(
            (10..60).contains(&held),
            "each connection has its own holds: {held}"
        );
    }

    #[test]
    fn a_cut_that_resets_counts_the_packets_that_have_no_connection() {
        const PROTOCOL_AT: usize = HEADER + 9;
        const UDP: u8 = 17;
        let mut packet = segment(16, 5, b"abc");
        packet[PROTOCOL_AT] = UDP;

        let mut rules = LinkRules::default();
        rules.cuts.add(Cut::Reset);
        let fate = rules.decide(&mut packet, &mut ChaCha8Rng::seed_from_u64(1));
        assert!(matches!(fate, PacketFate::Dropped));
        assert_eq!(rules.counters.bytes_held, packet.len() as u64);
    }

    #[test]
    fn a_muted_sender_still_acknowledges() {
        let mut rules = LinkRules::default();
        rules.cuts.add(Cut::Mute);
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let said = segment(16, 5, b"abc");
        let PacketFate::Replaced(heard) = rules.decide(&mut said.clone(), &mut rng) else {
            panic!("nothing passed");
        };
        assert_eq!(heard.len(), said.len() - 3);
        let mut only_heard = segment(16, 5, b"");
        let fate = rules.decide(&mut only_heard, &mut rng);
        assert!(matches!(fate, PacketFate::Passes(1, None)));
        assert_eq!(rules.take_held().collect::<Vec<_>>(), [said]);
    }
}
