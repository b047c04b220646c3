//! Faults on the packets between some nodes and all others: they are delayed, lost, duplicated,
//! reordered, slowed down or corrupted.

use super::*;

macro_rules! on_packets {
    ($what:literal) => {
        concat!($what, "; ", any_target!(), "; needs --net switch or router")
    };
}

pub(super) static DELAY: FaultDef = packet_fault(
    FaultKind::Delay,
    (Strength::Late(20), Strength::Late(200)),
    on_packets!("delays packets between the targets and all other nodes"),
    "each packet waits for 20 to 200 ms (or the time in --strength), plus or minus half of that; \
        packets stay in order",
);

pub(super) static LOSS: FaultDef = packet_fault(
    FaultKind::Loss,
    percent(5, 40),
    on_packets!("drops packets between the targets and all other nodes"),
    "5 to 40% of the packets (or the share in --strength) are dropped; TCP sends them again",
);

pub(super) static DUPLICATE: FaultDef = packet_fault(
    FaultKind::Duplicate,
    percent(20, 80),
    on_packets!("duplicates packets between the targets and all other nodes"),
    "20 to 80% of the packets (or the share in --strength) are delivered twice",
);

pub(super) static REORDER: FaultDef = packet_fault(
    FaultKind::Reorder,
    percent(20, 80),
    on_packets!("reorders packets between the targets and all other nodes"),
    "20 to 80% of the packets (or the share in --strength) wait for 5 ms, while later ones pass",
);

pub(super) static RATE: FaultDef = packet_fault(
    FaultKind::Rate,
    (Strength::Speed(50), Strength::Speed(500)),
    on_packets!("limits the bandwidth between the targets and all other nodes"),
    "each link carries 50 to 500 kB/s (or the rate in --strength); a packet that would wait for \
        more than 200 ms is dropped",
);

pub(super) static CORRUPT: FaultDef = packet_fault(
    FaultKind::Corrupt,
    percent(5, 30),
    on_packets!("corrupts packets between the targets and all other nodes"),
    "one bit is flipped in 5 to 30% of the TCP packets with data (or the share in --strength); the \
        receiver's kernel drops them because of the checksum, and TCP sends them again",
);

const fn packet_fault(
    fault: FaultKind,
    strengths: (Strength, Strength),
    about: &'static str,
    install: &'static str,
) -> FaultDef {
    FaultDef {
        info: FaultInfo {
            fault,
            strikes: FaultScope::Packets,
            options: &["strength"],
            strengths: Some(strengths),
            nodes_min: 2,
            takes_nodes_away: false,
            about,
            install,
            evidence: "the number of affected packets",
            heal: "packets pass unchanged again, verified by a probe through each link",
            ..BASE.info
        },
        #[cfg(unix)]
        strike: |it, nodes| Box::pin(course::strike(it, nodes)),
        ..BASE
    }
}

const fn percent(least: u32, most: u32) -> (Strength, Strength) {
    (Strength::Percent(least), Strength::Percent(most))
}

#[cfg(unix)]
mod course {
    use super::*;
    use crate::links::{Link, Probe};

    const POLL_INTERVAL: Duration = Duration::from_millis(10);

    pub(super) async fn strike(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
        let (how, strength) = (it.report.fault, it.report.strength);
        let links = links_of(nodes, &it.cluster().nodes());
        if links.is_empty() {
            return Err("there is no node on the other side".into());
        }
        it.begin(nodes);
        let network = it.cluster().network();
        let sum = || links.iter().map(|link| network.treated(*link)).sum::<u64>();
        let before = sum();
        for link in &links {
            if let Err(error) = network.treat(*link, how, strength) {
                it.mark_unsure(error.to_string());
            }
        }
        it.poll_until(POLL_INTERVAL, || sum() > before).await;
        it.took_effect(sum() > before);
        it.await_heal().await;
        for link in &links {
            // A link that refused the fault also refuses its heal.
            let _ = network.treat(*link, how, None);
        }
        let affected = sum() - before;
        it.say(format!(
            "{affected} packets affected on {} links",
            links.len()
        ));
        it.fact("packets", affected as i64);
        if affected == 0 {
            it.because("no packet passed that the fault could affect");
        }
        // If the link is cut now, another fault did that and will heal it.
        let passes = |probe: &Probe| probe.carried() || probe.stopped();
        let healed = it.shared.probe(&links).await.iter().all(passes);
        if !healed {
            it.because("a link does not carry data");
        }
        Ok(healed)
    }

    /// The links between `nodes` and all others in both directions, or all links if `nodes` are all.
    fn links_of(nodes: &[Node], all: &[Node]) -> Vec<Link> {
        let is_hit = |link: &Link| nodes.contains(&link.from) || nodes.contains(&link.to);
        Link::among(all).filter(is_hit).collect()
    }

    #[cfg(test)]
    mod tests {
        use super::*;

        #[test]
        fn every_link_of_a_node_is_meant_both_ways() {
            let links = links_of(&[2], &[1, 2, 3]);
            assert_eq!(links.len(), 4);
            assert!(links.iter().all(|link| link.from == 2 || link.to == 2));
            assert_eq!(links_of(&[1, 2, 3], &[1, 2, 3]).len(), 6);
        }
    }
}
