//! Cuts the links between clients and nodes, or delays or loses the answers on them. Among several
//! services, the clients can be the nodes of another service.

use std::collections::BTreeMap;

use super::*;
use crate::cluster::Network;
use crate::links::{Link, LinkError};
use crate::report::LINKS;
use crate::schedule::Targets;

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
    if let Targets::Edge(edge) = it.plan.targets.clone() {
        return inject_on_edge(it, &edge, fault).await;
    }

    let nodes = it.claim(nodes)?;
    let counts = hold(it, &calls_between(&[clients], &nodes), fault).await;
    if counts.iter().all(|count| *count == 0) {
        it.because("no client talked to its nodes");
    }
    Ok(are_ready(it, &nodes).await)
}

async fn inject_on_edge(
    it: &mut Injection<'_>,
    edge: &ServiceEdge,
    fault: ClientFault,
) -> HealResult {
    let (callers, callees) = edge.ends()?;
    let calls = calls_between(&callers, &callees);

    it.begin_on(vec![edge.to_string()]);
    let counts = hold(it, &calls, fault).await;

    let affected = calls.iter().zip(counts).filter(|(_, count)| *count > 0);
    let affected = affected.map(|(call, count)| (call.to_string(), Value::Int(count as i64)));
    let affected: BTreeMap<String, Value> = affected.collect();
    if affected.is_empty() {
        let ServiceEdge { caller, callee } = edge;
        it.because(match fault {
            ClientFault::Cut => format!("{caller} did not talk to {callee}"),
            ClientFault::LateAnswers(_) => format!("{callee} sent no answer to {caller}"),
            ClientFault::LostAnswers(_) => format!("{callee} sent too few answers to {caller}"),
        });
    }
    it.fact(LINKS, Value::Map(affected));

    // Only the links are checked. A caller that stays broken has a bug, and must not pass for a
    // fault that was not healed. If a link is cut now, another fault did that and will heal it.
    let links: Vec<Link> = calls.iter().flat_map(|it| [*it, answers_to(*it)]).collect();
    let probes = it.core.probe(&links).await;
    let is_healed = probes.iter().all(|it| it.carried() || it.stopped());
    if !is_healed {
        it.because("a link does not carry data");
    }
    Ok(is_healed)
}

/// The links on which requests go.
fn calls_between(callers: &[Node], callees: &[Node]) -> Vec<Link> {
    let of_caller = |&from: &Node| callees.iter().map(move |&to| Link { from, to });
    callers.iter().flat_map(of_caller).collect()
}

fn answers_to(call: Link) -> Link {
    Link {
        from: call.to,
        to: call.from,
    }
}

/// The links that a fault changes between a caller and a node that answers.
fn links_of(call: Link, fault: ClientFault) -> Vec<Link> {
    match fault {
        ClientFault::Cut => vec![answers_to(call), call],
        ClientFault::LateAnswers(_) | ClientFault::LostAnswers(_) => vec![answers_to(call)],
    }
}

/// Installs the fault, and heals it after its time. Returns its effect on each of `calls`.
async fn hold(it: &mut Injection<'_>, calls: &[Link], fault: ClientFault) -> Vec<u64> {
    let network = it.cluster().network();
    let links: Vec<Link> = calls.iter().flat_map(|it| links_of(*it, fault)).collect();
    let of_link = |link: Link| match fault {
        ClientFault::Cut => network.counters(link).bytes_held,
        ClientFault::LateAnswers(_) | ClientFault::LostAnswers(_) => network.treated(link),
    };
    let of_call = |call: &Link| links_of(*call, fault).into_iter().map(of_link).sum();
    let count = || -> Vec<u64> { calls.iter().map(of_call).collect() };

    let before = count();
    for link in &links {
        if let Err(error) = install(network, *link, fault) {
            it.mark_unsure(error.to_string());
        }
    }
    it.poll_until(POLL_INTERVAL, || count() != before).await;
    it.took_effect(count() != before);

    it.await_heal().await;
    for link in &links {
        // A link that refused the fault also refuses its heal.
        let _ = heal(network, *link, fault);
    }

    let counts = count().into_iter().zip(before);
    let counts: Vec<u64> = counts.map(|(after, before)| after - before).collect();
    report_effect(it, fault, counts.iter().sum());
    counts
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
