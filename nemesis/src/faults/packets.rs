//! Defines the faults on the packets between some nodes and all others. Packets are delayed, lost,
//! duplicated, reordered, slowed down, corrupted or held.

use super::*;

macro_rules! on_packets {
    ($what:literal) => {
        summary!($what, "needs --net switch or router")
    };
}

pub(super) const DELAY: FaultDef = packet_fault(
    (Strength::Late(20), Strength::Late(200)),
    on_packets!("delays packets between the targets and all other nodes"),
    "each packet waits for 20 to 200 ms (or the time in --strength), plus or minus half of that; \
        packets stay in order",
);

pub(super) const LOSS: FaultDef = packet_fault(
    percent(5, 40),
    on_packets!("drops packets between the targets and all other nodes"),
    "5 to 40% of the packets (or the share in --strength) are dropped; TCP sends them again",
);

pub(super) const DUPLICATE: FaultDef = packet_fault(
    percent(20, 80),
    on_packets!("duplicates packets between the targets and all other nodes"),
    "20 to 80% of the packets (or the share in --strength) are delivered twice",
);

pub(super) const REORDER: FaultDef = packet_fault(
    percent(20, 80),
    on_packets!("reorders packets between the targets and all other nodes"),
    "20 to 80% of the packets (or the share in --strength) wait for 5 ms, while later ones pass",
);

pub(super) const RATE: FaultDef = packet_fault(
    (Strength::Speed(50), Strength::Speed(500)),
    on_packets!("limits the bandwidth between the targets and all other nodes"),
    "each link carries 50 to 500 kB/s (or the rate in --strength); a packet that would wait for \
        more than 200 ms is dropped",
);

pub(super) const CORRUPT: FaultDef = packet_fault(
    percent(5, 30),
    on_packets!("corrupts packets between the targets and all other nodes"),
    "one bit is flipped in 5 to 30% of the TCP packets with data (or the share in --strength); the \
        receiver's kernel drops them because of the checksum, and TCP sends them again",
);

/// The `held-links` fault. It counts as a fault on links, because proxies can hold a stream without
/// seeing its packets.
pub(super) const HELD_LINKS: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Links,
        strengths: Some((Strength::Late(500), Strength::Late(1500))),
        nodes_min: 2,
        takes_nodes_away: false,
        about: summary!(
            "holds connections between the targets and all other nodes now and then, so that other \
                messages overtake theirs"
        ),
        install: "each direction of each connection is held for a third of the time: mostly for \
            milliseconds, and at most for 0.5 to 1.5 s (or the time in --strength). Its data waits, \
            keeps its order, and is not lost",
        evidence: "the number of packets that had to wait",
        heal: "held data is delivered at once, verified by a probe through each link",
        ..BASE.info
    },
    ..BASE
};

const fn packet_fault(
    strengths: (Strength, Strength),
    about: &'static str,
    install: &'static str,
) -> FaultDef {
    FaultDef {
        info: FaultInfo {
            strikes: FaultScope::Packets,
            strengths: Some(strengths),
            nodes_min: 2,
            takes_nodes_away: false,
            about,
            install,
            evidence: "the number of affected packets",
            heal: "packets pass unchanged again, verified by a probe through each link",
            ..BASE.info
        },
        ..BASE
    }
}

const fn percent(least: u32, most: u32) -> (Strength, Strength) {
    (Strength::Percent(least), Strength::Percent(most))
}
