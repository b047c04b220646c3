//! Injects the faults on the packets of links, such as `delay` and `loss`.
//!
//! The `Injection` (`it`) builds the report of the fault: `say` adds evidence in words, `fact` adds
//! a named value, and `because` adds a reason why something went wrong. A *probe* here is a test
//! connection or datagram through one link.

use super::*;
use crate::links::{Link, Probe};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) async fn inject(
    it: &mut Injection<'_>,
    nodes: &[Node],
    strength: Strength,
) -> HealResult {
    // The kind of fault tells the network how to treat the packets.
    let how = it.report.fault;
    let links = links_of(nodes, &it.cluster().nodes());
    if links.is_empty() {
        return Err("there is no node on the other side".into());
    }

    it.begin(nodes);
    let network = it.cluster().network();
    let sum = || links.iter().map(|link| network.treated(*link)).sum::<u64>();
    // The counters include earlier faults, so only their growth is evidence.
    let before = sum();
    for link in &links {
        if let Err(error) = network.treat(*link, how, Some(strength)) {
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
    report_packets(it, sum() - before, links.len());

    // Only a cut stops a probe. So if a probe is stopped, another fault has cut the link, and will
    // heal it.
    let passes = |probe: &Probe| probe.carried() || probe.stopped();
    let healed = it.core.probe(&links).await.iter().all(passes);
    if !healed {
        it.because("a link does not carry data");
    }
    Ok(healed)
}

fn report_packets(it: &mut Injection<'_>, affected: u64, links: usize) {
    it.say(format!("{affected} packets affected on {links} links"));
    it.fact("packets", affected as i64);
    if affected == 0 {
        it.because("no packet passed that the fault could affect");
    }
}

/// Returns every link that begins or ends at one of `nodes`.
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
