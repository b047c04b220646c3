//! Decides what happens to the packets of one directed link.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::PROBE_PORT;
use super::packet::{PortPair, TcpSegment, datagram};
use crate::mechanisms::links::Counters;
use crate::mechanisms::links::gate::CutCounts;
use crate::mechanisms::packet_faults::Netem;
use crate::vocabulary::{Cut, FaultKind};

#[derive(Default)]
pub struct LinkRules {
    pub cuts: CutCounts,
    pub netem: Netem,
    pub counters: Counters,
    /// The number of connections that the sender has accepted from the receiver.
    pub accepted: u64,
    /// When TCP data last went over the open link.
    pub last_data: Option<Instant>,
    /// For each connection stopped by a cut, the first packet that its receiver misses.
    stopped: BTreeMap<PortPair, Vec<u8>>,
    reset: BTreeSet<PortPair>,
}

pub enum PacketFate {
    /// It passes this many times, at a later time if given.
    Passes(u32, Option<Instant>),
    Replaced(Vec<u8>),
    /// Its connection ends. The first packet goes to the sender, the second to the receiver.
    Reset(Vec<u8>, Option<Vec<u8>>),
    Dropped,
}

impl LinkRules {
    pub fn heal(&mut self) {
        self.cuts.heal_all();
        self.netem.heal();
    }

    /// Whether it affects single packets, so that segments must have their normal size.
    pub fn needs_packets(&self) -> bool {
        self.netem.kinds().any(|how| how != FaultKind::Delay)
    }

    pub fn take_held(&mut self) -> impl Iterator<Item = Vec<u8>> + use<> {
        self.reset.clear();
        std::mem::take(&mut self.stopped).into_values()
    }

    pub fn decide(&mut self, packet: &mut [u8], rng: &mut ChaCha8Rng) -> PacketFate {
        match self.cuts.strongest() {
            Some(Cut::Reset) => return self.reset(packet),
            Some(Cut::Mute) => return self.mute(packet),
            Some(_) => {
                self.stop(packet);
                return PacketFate::Dropped;
            }
            None => self.observe(packet),
        }

        let before = self.netem.affected;
        let (times, due) = self.netem.decide(packet.len(), rng);
        if datagram(packet, PROBE_PORT).is_some() {
            self.netem.affected = before;
        }
        if times == 0 {
            return PacketFate::Dropped;
        }
        if self.netem.hits(FaultKind::Corrupt, rng)
            && TcpSegment::parse(packet).is_some_and(|tcp| tcp.corrupt(packet, rng.next_u32()))
        {
            // A packet counts once, whatever else was done to it.
            self.netem.affected = before + 1;
        }
        PacketFate::Passes(times, due)
    }

    fn observe(&mut self, packet: &[u8]) {
        self.counters.bytes_forwarded += packet.len() as u64;
        if let Some(tcp) = TcpSegment::parse(packet) {
            self.accepted += u64::from(tcp.accepts_connection(packet));
            if tcp.has_data(packet) {
                self.last_data = Some(Instant::now());
            }
        }
    }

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

    /// Only passes acknowledgements.
    fn mute(&mut self, packet: &[u8]) -> PacketFate {
        let tcp = TcpSegment::parse(packet);
        if tcp.is_some_and(|tcp| !tcp.has_content(packet)) {
            return PacketFate::Passes(1, None);
        }
        self.stop(packet);
        let ack = tcp.and_then(|tcp| tcp.ack_only(packet));
        ack.map_or(PacketFate::Dropped, PacketFate::Replaced)
    }

    /// Counts a stopped packet, and keeps it if it must be delivered at the heal.
    fn stop(&mut self, packet: &[u8]) {
        // Nodes have nothing to do with the harness's probes.
        if datagram(packet, PROBE_PORT).is_some() {
            return;
        }
        self.counters.bytes_held += packet.len() as u64;
        let Some(tcp) = TcpSegment::parse(packet) else {
            return;
        };
        match self.stopped.get_mut(&tcp.connection(packet)) {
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
    use crate::vocabulary::Strength;

    /// How many of a thousand packets go on, counted twice if they go twice.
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
    fn who_is_muted_still_says_what_was_heard() {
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
