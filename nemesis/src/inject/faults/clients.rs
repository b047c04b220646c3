//! Cuts the links between clients and nodes, or delays or loses the answers on them.

use super::*;
use crate::cluster::Network;
use crate::links::{Link, LinkError};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) async fn inject(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    let (network, kind) = (it.cluster().network(), it.report.fault);
    let clients = network.clients().ok_or("clients do not use this network")?;
    let nodes = it.claim(nodes)?;

    let mut links: Vec<Link> = nodes
        .iter()
        .map(|&from| Link { from, to: clients })
        .collect();
    if kind == FaultKind::ClientCut {
        links.extend(nodes.iter().map(|&to| Link { from: clients, to }));
    }
    let count = || -> u64 {
        let of_link = |link: &Link| match kind {
            FaultKind::ClientCut => network.counters(*link).bytes_held,
            _ => network.treated(*link),
        };
        links.iter().map(of_link).sum()
    };

    let before = count();
    for link in &links {
        if let Err(error) = set(network, *link, kind, it.report.strength, Edge::Begin) {
            it.mark_unsure(error.to_string());
        }
    }
    it.poll_until(POLL_INTERVAL, || count() > before).await;
    it.took_effect(count() > before);

    it.await_heal().await;
    for link in &links {
        // A link that refused the fault also refuses its heal.
        let _ = set(network, *link, kind, None, Edge::End);
    }
    report_effect(it, count() - before);
    Ok(are_ready(it, &nodes).await)
}

fn set(
    network: &dyn Network,
    link: Link,
    kind: FaultKind,
    strength: Option<Strength>,
    edge: Edge,
) -> Result<(), LinkError> {
    match (kind, edge) {
        (FaultKind::ClientCut, Edge::Begin) => network.cut(link, Cut::Hold),
        (FaultKind::ClientCut, Edge::End) => network.heal(link, Cut::Hold),
        (FaultKind::LateAnswers, _) => network.treat(link, FaultKind::Delay, strength),
        _ => network.treat(link, kind, strength),
    }
}

fn report_effect(it: &mut Injection<'_>, count: u64) {
    let (fact, what) = match it.report.fault {
        FaultKind::ClientCut => ("bytes_held", "bytes held"),
        FaultKind::LateAnswers => ("packets", "packets delayed"),
        _ => ("packets", "answers lost"),
    };
    it.say(format!("{count} {what}"));
    it.fact(fact, count as i64);
    if count == 0 {
        it.because("no client talked to its nodes");
    }
}

async fn are_ready(it: &mut Injection<'_>, nodes: &[Node]) -> bool {
    let (core, id) = (it.core, it.report.id);
    let answers = nodes.iter().map(|node| core.await_reachable(id, *node));

    let mut is_healed = true;
    for (node, answer) in nodes.iter().zip(join_all(answers).await) {
        if let Err(why) = answer {
            it.because(format!(
                "{} is not ready after the heal: {why}",
                node_name(*node)
            ));
            is_healed = false;
        }
    }
    is_healed
}
