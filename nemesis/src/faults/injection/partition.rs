//! Injects partitions: cuts links, probes them, and gathers evidence that the cut stopped traffic.
//! A *probe* here is a test connection or datagram through one link. A *bridge* is a node that
//! keeps all its links, while the other nodes are cut into two halves.
//!
//! The `Injection` (`it`) builds the report of the fault: `say` adds evidence in words, `fact` adds
//! a named value, and `because` adds a reason why something went wrong.

use std::collections::BTreeSet;

use self::heal::CutClaim;
use super::*;
use crate::faults::partition::{CutLinks, PartitionOptions};
use crate::links::{Counters, Link};
use crate::report::QUIET_LINKS;
use crate::schedule::{NodePair, plural};

pub(super) mod heal;

/// Carries out one partition: cuts the links, probes them, waits until the heal is due, judges the
/// effect, heals the links, and verifies that they carry data again.
///
/// `side` has the fault's targets. Usually they are cut off from all other nodes. Depending on
/// `options.links`, they may instead be a bridge, or the nodes of a ring.
pub(super) async fn inject(
    it: &mut Injection<'_>,
    side: &[Node],
    options: PartitionOptions,
) -> HealResult {
    let (core, network) = (it.core, it.cluster().network());
    let nodes = it.cluster().nodes();
    let how = options.cut;
    let links = match &options.links {
        CutLinks::AroundTargets => links_across(side, &nodes, how),
        CutLinks::BesideBridge => beside_bridge(side, &core.peers_of(side[0]), how),
        CutLinks::AcrossRing => links_of_pairs(&across_ring(side), how),
        CutLinks::Listed(pairs) => links_of_pairs(pairs, how),
    };
    if links.is_empty() {
        return Err("there is no node on the other side".into());
    }

    it.begin(side);
    let count = || links.iter().map(|link| network.counters(*link));
    let before: Vec<Counters> = count().collect();
    // Register the links, so that the heal of another partition knows that they are still cut.
    let claim = CutClaim::new(core, it.report.id, &links);
    let mut cut_links = Vec::new();
    for link in &links {
        match network.cut(*link, how) {
            Ok(()) => cut_links.push(*link),
            Err(error) => it.mark_unsure(error.to_string()),
        }
    }
    let probes = core.probe(&links).await;
    let stopped: Vec<bool> = probes.iter().map(|probe| probe.stopped()).collect();
    it.took_effect(stopped.contains(&true));

    it.await_heal().await;
    // The traffic on each link since the cut began, which includes what the cut has kept back.
    let traffic: Vec<Counters> = before.iter().zip(count()).map(difference).collect();
    judge_effect(it, how, &stopped, &traffic);
    if matches!(options.links, CutLinks::AcrossRing | CutLinks::Listed(_)) {
        let names: Vec<String> = links.iter().map(Link::to_string).collect();
        it.say(format!("cut: {}", names.join(", ")));
    }

    for link in cut_links {
        if let Err(error) = network.heal(link, how) {
            it.because(error.to_string());
        }
    }
    // Unregister first, or the check would take this fault's links for those of another cut.
    drop(claim);
    Ok(heal::verify(it, &links).await)
}

/// Decides whether the cut took effect, and records the evidence. `stopped` says for each
/// link whether its probe was stopped, and `traffic` has its counters.
///
/// Every link must show the cut, by its probe or by other traffic. The nodes must also have sent
/// something into the cut. Otherwise they may have reached each other in a way that it did not
/// cover.
fn judge_effect(it: &mut Injection<'_>, how: Cut, stopped: &[bool], traffic: &[Counters]) {
    let links = stopped.len();
    let probes = stopped.iter().filter(|stopped| **stopped).count();
    let sum = |of: fn(&Counters) -> u64| traffic.iter().map(of).sum::<u64>();
    let bytes = sum(|link| link.bytes_held);
    let streams = sum(|link| link.streams_held);
    let resets = sum(|link| link.connections_reset);

    let connections = plural(resets, "connection");
    let held_in = plural(streams, "stream");
    it.report.evidence.says = match how {
        Cut::Reset => format!("{probes} of {links} probes reset, {connections} reset"),
        _ => format!("{probes} of {links} probes held, {bytes} bytes held in {held_in}"),
    };
    it.fact("links_cut", links as i64);
    it.fact("probes_stopped", probes as i64);
    it.fact("bytes_held", bytes as i64);
    it.fact("streams_held", streams as i64);
    it.fact("connections_reset", resets as i64);

    let shown_cut = stopped
        .iter()
        .zip(traffic)
        .filter(|(stopped, link)| **stopped || link.streams_held + link.connections_reset > 0);
    let confirmed = shown_cut.count();
    // Bytes that are still held count too: another partition may have held them first.
    let has_traffic = bytes + streams + resets + sum(|link| link.bytes_held_now) > 0;
    if confirmed < links {
        let unconfirmed = links - confirmed;
        it.because(format!(
            "{unconfirmed} of {links} links show no sign of the cut"
        ));
    } else if !has_traffic {
        it.because("no node sent anything over the cut links");
        // `FaultReport::has_met_quiet_links` reads this fact.
        it.fact(QUIET_LINKS, links as i64);
    }

    it.report.effective = confirmed == links && has_traffic;
    // This result overrides the earlier one, which rested only on the probes.
    if !it.report.effective {
        it.report.times.effective_ns = None;
    } else if it.report.times.effective_ns.is_none() {
        it.report.times.effective_ns = Some(it.core.now_ns());
    }
}

/// Probes every link of the cluster, and returns whether all of them carry data.
pub(super) async fn all_links_carry(it: &mut Injection<'_>) -> bool {
    let links: Vec<Link> = Link::among(&it.cluster().nodes()).collect();
    let probes = it.core.probe(&links).await;
    let carry = probes.iter().all(|probe| probe.carried());
    if !carry {
        it.because("some links do not carry data");
    }
    carry
}

/// Returns the links between `side` and the other nodes, in the directions of the cut.
fn links_across(side: &[Node], nodes: &[Node], how: Cut) -> Vec<Link> {
    let (out, back) = how.ways();
    let others = nodes.iter().filter(|node| !side.contains(node));
    let pairs = others.flat_map(|other| side.iter().map(move |own| (*own, *other)));
    let links = pairs.flat_map(|(a, b)| {
        let there = out.then_some(Link { from: a, to: b });
        let back = back.then_some(Link { from: b, to: a });
        there.into_iter().chain(back)
    });
    links.collect()
}

/// Returns the links between the two halves that a bridge connects. For a cut in one direction,
/// such as `Cut::Out`, the first half counts as the target.
fn beside_bridge(bridge: &[Node], nodes: &[Node], how: Cut) -> Vec<Link> {
    let is_bridge = |node: &Node| bridge.contains(node);
    let others: Vec<Node> = nodes.iter().copied().filter(|n| !is_bridge(n)).collect();
    links_across(&others[..others.len() / 2], &others, how)
}

/// Returns the links between the ends of each pair, in the directions of the cut.
fn links_of_pairs(pairs: &[NodePair], how: Cut) -> Vec<Link> {
    let of_pair = |&NodePair(one, other): &NodePair| links_across(&[one], &[one, other], how);
    let links: BTreeSet<Link> = pairs.iter().flat_map(of_pair).collect();
    links.into_iter().collect()
}

/// Returns the pairs of nodes that are too far apart in a ring to stay connected, like Jepsen's
/// `majorities-ring`.
fn across_ring(nodes: &[Node]) -> Vec<NodePair> {
    let count = nodes.len();
    let majority = count / 2 + 1;
    // With this many neighbours on either side, each node still sees a majority.
    let neighbours_each_way = majority / 2;

    let mut pairs = Vec::new();
    for one in 0..count {
        for other in one + 1..count {
            // Take the shorter way around the ring.
            let distance = (other - one).min(count - (other - one));
            if distance > neighbours_each_way {
                pairs.push(NodePair(nodes[one], nodes[other]));
            }
        }
    }
    pairs
}

/// Returns the growth of a link's counters. `bytes_held_now` keeps its latest value.
fn difference((before, after): (&Counters, Counters)) -> Counters {
    Counters {
        bytes_forwarded: after.bytes_forwarded - before.bytes_forwarded,
        bytes_held: after.bytes_held - before.bytes_held,
        streams_held: after.streams_held - before.streams_held,
        connections_reset: after.connections_reset - before.connections_reset,
        ..after
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bridge_keeps_every_link_and_joins_two_halves_that_have_none() {
        let links = beside_bridge(&[2], &[1, 2, 3, 4, 5], Cut::Hold);
        assert_eq!(links.len(), 8);
        let across = |link: &Link| {
            let (one, other) = (link.from.min(link.to), link.from.max(link.to));
            [1, 3].contains(&one) && [4, 5].contains(&other)
        };
        assert!(links.iter().all(across), "{links:?}");
        assert_eq!(beside_bridge(&[3], &[1, 2, 3], Cut::Hold), across_two());
    }

    #[test]
    fn a_cut_of_one_way_is_never_empty() {
        let side = [1];
        for (how, from) in [(Cut::Mute, 1), (Cut::Out, 1), (Cut::Deaf, 2), (Cut::In, 2)] {
            let link = Link { from, to: 3 - from };
            assert_eq!(links_across(&side, &[1, 2], how), [link], "{how}");
            // The bridge is on neither side.
            assert_eq!(beside_bridge(&[3], &[1, 2, 3], how), [link], "{how}");
        }
    }

    #[test]
    fn in_a_ring_each_node_sees_a_majority_of_its_own() {
        for count in 4..=9 {
            let nodes: Vec<Node> = (1..=count).collect();
            let cut = links_of_pairs(&across_ring(&nodes), Cut::Hold);
            let seen_by = |&from: &Node| {
                let mut seen = nodes.clone();
                seen.retain(|&to| !cut.contains(&Link { from, to }));
                seen
            };
            let views: BTreeSet<Vec<Node>> = nodes.iter().map(seen_by).collect();
            assert_eq!(views.len(), nodes.len(), "{views:?}");
            assert!(
                views.iter().all(|it| 2 * it.len() > nodes.len()),
                "{views:?}"
            );
        }
    }

    fn across_two() -> Vec<Link> {
        vec![Link { from: 1, to: 2 }, Link { from: 2, to: 1 }]
    }
}
