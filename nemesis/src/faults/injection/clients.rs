//! Cuts the links between clients and nodes, or delays or loses the responses on them. Among
//! several services, the clients can be the nodes of another service.
//!
//! A *call* is the link from a caller to the node that responds. An *edge* is a pair of services,
//! such as `app->db`, and stands for all the calls between them.
//!
//! The faults `client-cut`, `late-answers` and `lost-answers` all go the same way:
//!
//! 1. `inject` or `inject_on_edge` finds the calls.
//! 2. `run_fault` installs the fault, waits until traffic meets it, and heals it when that is due.
//! 3. The function of step 1 checks that the heal has worked, and returns that as its `HealResult`.
//!
//! `Injection` is the fault in progress, and collects its report. `say` adds evidence in words,
//! `fact` adds evidence for programs, and `because` records why something did not go as planned.

use std::collections::BTreeMap;

use super::*;
use crate::cluster::Network;
use crate::faults::AnswerOptions;
use crate::links::{Link, LinkError};
use crate::report::LINKS;
use crate::schedule::Targets;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Clone, Copy)]
enum ClientFault<'a> {
    /// `client-cut`.
    Cut,
    /// `late-answers` or `lost-answers`.
    OnAnswers(FaultKind, &'a AnswerOptions),
}

pub(super) async fn cut_off(injection: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    inject(injection, nodes, ClientFault::Cut).await
}

pub(super) async fn hit_answers(
    injection: &mut Injection<'_>,
    nodes: &[Node],
    options: AnswerOptions,
) -> HealResult {
    inject(
        injection,
        nodes,
        ClientFault::OnAnswers(injection.report.fault, &options),
    )
    .await
}

/// Injects the fault between the clients and `nodes`, unless its target is an edge.
async fn inject(
    injection: &mut Injection<'_>,
    nodes: &[Node],
    fault: ClientFault<'_>,
) -> HealResult {
    let network = injection.cluster().network();
    let clients = network.clients().ok_or("clients do not use this network")?;
    if let Targets::Edge(edge) = injection.plan.targets.clone() {
        return inject_on_edge(injection, &edge, fault).await;
    }

    // Reserve the nodes for this fault. Nodes that another fault holds are left out.
    let nodes = injection.claim(nodes)?;
    // The harness's own polls must not count as the effect of the fault.
    let polls = injection.cluster().suspend_polls(&nodes).await;
    let counts = run_fault(injection, &calls_between(&[clients], &nodes), fault).await;
    drop(polls);

    if counts.iter().all(|count| *count == 0) {
        // Add to the report the reason why the fault had no effect.
        injection
            .because(explain_no_match(fault).unwrap_or("no client talked to its nodes".to_owned()));
    }
    Ok(are_ready(injection, &nodes).await)
}

/// Injects the fault between two services, and reports the calls that it affected.
async fn inject_on_edge(
    injection: &mut Injection<'_>,
    edge: &ServiceEdge,
    fault: ClientFault<'_>,
) -> HealResult {
    let (callers, callees) = edge.ends()?;
    let calls = calls_between(&callers, &callees);

    injection.begin_on(vec![edge.to_string()]);
    let counts = run_fault(injection, &calls, fault).await;

    let affected = calls.iter().zip(counts).filter(|(_, count)| *count > 0);
    let affected = affected.map(|(call, count)| (call.to_string(), Value::Int(count as i64)));
    let affected: BTreeMap<String, Value> = affected.collect();
    if affected.is_empty() {
        injection.because(explain_idle_edge(
            injection.cluster().network(),
            edge,
            &calls,
            fault,
        ));
    }
    injection.fact(LINKS, Value::Map(affected));

    // Only the links are checked. A caller that stays broken has a bug, which must not be reported
    // as a failed heal. If a link is cut now, another fault did that and will heal it.
    let links: Vec<Link> = calls
        .iter()
        .flat_map(|call| [*call, reverse(*call)])
        .collect();
    let probes = injection.core.probe(&links).await;
    let is_healed = probes
        .iter()
        .all(|probe| probe.carried() || probe.stopped());
    if !is_healed {
        injection.because("a link does not carry data");
    }
    Ok(is_healed)
}

/// Explains why a fault on an edge affected no traffic.
fn explain_idle_edge(
    network: &dyn Network,
    edge: &ServiceEdge,
    calls: &[Link],
    fault: ClientFault<'_>,
) -> String {
    let ServiceEdge { caller, callee } = edge;
    let ClientFault::OnAnswers(kind, _) = fault else {
        return format!("{caller} did not talk to {callee}");
    };

    let observed = Vec::from_iter(network.observed_calls().iter().map(|call| call.link));
    let is_used = calls.iter().any(|call| observed.contains(call));
    let is_used_backwards = calls.iter().any(|call| observed.contains(&reverse(*call)));
    if !is_used && is_used_backwards {
        return format!(
            "{caller} never connects to {callee}; name the caller first, as in {callee}->{caller}"
        );
    }

    explain_no_match(fault).unwrap_or_else(|| match kind {
        FaultKind::LateAnswers => format!("{callee} sent no response to {caller}"),
        _ => format!("{callee} sent too few responses to {caller}"),
    })
}

/// Explains a fault without effect by its request filter, if it has a filter.
fn explain_no_match(fault: ClientFault<'_>) -> Option<String> {
    let ClientFault::OnAnswers(_, options) = fault else {
        return None;
    };
    let pattern = options.filter.to.as_ref()?;
    Some(format!(
        "it met no response to a request with `{pattern}`; case matters, and TLS hides the bytes"
    ))
}

/// Returns the links that carry requests, from each caller to each callee.
fn calls_between(callers: &[Node], callees: &[Node]) -> Vec<Link> {
    let of_caller = |&from: &Node| callees.iter().map(move |&to| Link { from, to });
    callers.iter().flat_map(of_caller).collect()
}

/// Returns the reverse link of `call`, which carries the responses.
fn reverse(call: Link) -> Link {
    Link {
        from: call.to,
        to: call.from,
    }
}

/// Returns the links that a fault changes between a caller and the node that responds.
fn links_of(call: Link, fault: ClientFault<'_>) -> Vec<Link> {
    match fault {
        ClientFault::Cut => vec![reverse(call), call],
        ClientFault::OnAnswers(..) => vec![reverse(call)],
    }
}

/// Installs a fault, keeps it in place for its time, and heals it. Returns the
/// number of affected bytes or packets for each of `calls`.
async fn run_fault(
    injection: &mut Injection<'_>,
    calls: &[Link],
    fault: ClientFault<'_>,
) -> Vec<u64> {
    let network = injection.cluster().network();
    let links: Vec<Link> = calls
        .iter()
        .flat_map(|call| links_of(*call, fault))
        .collect();
    let count_on_link = |link: Link| match fault {
        ClientFault::Cut => network.counters(link).bytes_held,
        ClientFault::OnAnswers(kind, _) => network.treated_answers(link, kind),
    };
    let count_on_call = |call: &Link| links_of(*call, fault).into_iter().map(count_on_link).sum();
    let count = || -> Vec<u64> { calls.iter().map(count_on_call).collect() };

    // The counters include earlier faults, so only their growth is evidence.
    let before = count();
    if let Err(error) = install(network, &links, fault) {
        injection.mark_unsure(error.to_string());
    }
    injection
        .poll_until(POLL_INTERVAL, || count() != before)
        .await;
    injection.took_effect(count() != before);

    injection.await_heal().await;
    heal(network, &links, fault);

    let counts = count().into_iter().zip(before);
    let counts: Vec<u64> = counts.map(|(after, before)| after - before).collect();
    report_effect(injection, fault, counts.iter().sum());
    counts
}

fn install(network: &dyn Network, links: &[Link], fault: ClientFault<'_>) -> Result<(), LinkError> {
    match fault {
        ClientFault::Cut => links
            .iter()
            .try_for_each(|link| network.cut(*link, Cut::Hold)),
        ClientFault::OnAnswers(kind, options) => {
            network.treat_answers(links, kind, options.strength, &options.filter)
        }
    }
}

fn heal(network: &dyn Network, links: &[Link], fault: ClientFault<'_>) {
    match fault {
        ClientFault::Cut => {
            for link in links {
                // A link that refused the fault also refuses its heal.
                let _ = network.heal(*link, Cut::Hold);
            }
        }
        ClientFault::OnAnswers(kind, _) => network.heal_answers(links, kind),
    }
}

/// Adds `count` to the report: held bytes for a cut, and otherwise affected responses or packets.
fn report_effect(injection: &mut Injection<'_>, fault: ClientFault<'_>, count: u64) {
    let ClientFault::OnAnswers(kind, AnswerOptions { filter, .. }) = fault else {
        injection.say(format!("{count} bytes held"));
        return injection.fact("bytes_held", count as i64);
    };

    let mut words = count.to_string();
    if let Some(times) = filter.times {
        words += &format!(" of {times}");
    }
    words += match kind {
        FaultKind::LostAnswers => " responses lost",
        _ if filter.is_selective() => " responses delayed",
        _ => " packets delayed",
    };
    if let Some(pattern) = &filter.to {
        words += &format!(", to requests with `{pattern}`");
    }
    injection.say(words);
    injection.fact("packets", count as i64);
}

/// Waits until the nodes are reachable after the heal, and returns whether all of them are.
async fn are_ready(injection: &mut Injection<'_>, nodes: &[Node]) -> bool {
    let (core, id) = (injection.core, injection.report.id);
    let probes = nodes.iter().map(|node| core.await_reachable(id, *node));

    let mut is_healed = true;
    for (node, result) in nodes.iter().zip(join_all(probes).await) {
        if let Err(why) = result {
            injection.because(format!(
                "{} is not ready after the heal: {why}",
                node_name(*node)
            ));
            is_healed = false;
        }
    }
    is_healed
}
