//! Cuts the links between clients and nodes, or delays or loses the answers on them.

use super::*;
use crate::cluster::Network;
use crate::links::{Link, LinkError};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, PartialEq, Eq)]
enum ClientFault {
    Cut,
    LateAnswers(Strength),
    LostAnswers(Strength),
}

pub(super) async fn cut_off(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    inject(it, nodes, ClientFault::Cut).await
}

pub(super) async fn delay_answers(
    it: &mut Injection<'_>,
    nodes: &[Node],
    delay: Strength,
) -> HealResult {
    inject(it, nodes, ClientFault::LateAnswers(delay)).await
}

pub(super) async fn lose_answers(
    it: &mut Injection<'_>,
    nodes: &[Node],
    share: Strength,
) -> HealResult {
    inject(it, nodes, ClientFault::LostAnswers(share)).await
}

async fn inject(it: &mut Injection<'_>, nodes: &[Node], fault: ClientFault) -> HealResult {
    let network = it.cluster().network();
    let clients = network.clients().ok_or("clients do not use this network")?;
    let nodes = it.claim(nodes)?;

    let mut links: Vec<Link> = nodes
        .iter()
        .map(|&from| Link { from, to: clients })
        .collect();
    if fault == ClientFault::Cut {
        links.extend(nodes.iter().map(|&to| Link { from: clients, to }));
    }
    let count = || -> u64 {
        let of_link = |link: &Link| match fault {
            ClientFault::Cut => network.counters(*link).bytes_held,
            ClientFault::LateAnswers(_) | ClientFault::LostAnswers(_) => network.treated(*link),
        };
        links.iter().map(of_link).sum()
    };

    let before = count();
    for link in &links {
        if let Err(error) = install(network, *link, fault) {
            it.mark_unsure(error.to_string());
        }
    }
    it.poll_until(POLL_INTERVAL, || count() > before).await;
    it.took_effect(count() > before);

    it.await_heal().await;
    for link in &links {
        // A link that refused the fault also refuses its heal.
        let _ = heal(network, *link, fault);
    }
    report_effect(it, fault, count() - before);
    Ok(are_ready(it, &nodes).await)
}

fn install(network: &dyn Network, link: Link, fault: ClientFault) -> Result<(), LinkError> {
    match fault {
        ClientFault::Cut => network.cut(link, Cut::Hold),
        ClientFault::LateAnswers(delay) => network.treat(link, FaultKind::Delay, Some(delay)),
        ClientFault::LostAnswers(share) => network.treat(link, FaultKind::LostAnswers, Some(share)),
    }
}

fn heal(network: &dyn Network, link: Link, fault: ClientFault) -> Result<(), LinkError> {
    match fault {
        ClientFault::Cut => network.heal(link, Cut::Hold),
        ClientFault::LateAnswers(_) => network.treat(link, FaultKind::Delay, None),
        ClientFault::LostAnswers(_) => network.treat(link, FaultKind::LostAnswers, None),
    }
}

fn report_effect(it: &mut Injection<'_>, fault: ClientFault, count: u64) {
    let (fact, what) = match fault {
        ClientFault::Cut => ("bytes_held", "bytes held"),
        ClientFault::LateAnswers(_) => ("packets", "packets delayed"),
        ClientFault::LostAnswers(_) => ("packets", "answers lost"),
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
