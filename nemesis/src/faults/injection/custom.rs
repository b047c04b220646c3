//! Injects faults from the system's own description, which gives one command to install and one to
//! heal each of them. The result and output of the command are the only evidence. The fault is
//! healed when the nodes respond again.

use super::*;
use crate::cluster::FaultCommand;

pub(super) async fn inject(it: &mut Injection<'_>, nodes: &[Node], fault: OwnFault) -> HealResult {
    let nodes = it.claim(nodes)?;
    let name = fault.name();
    let installed = it.cluster().own_fault(name, &nodes, Edge::Begin).await;
    let did = report_commands(it, "installed_by", installed);
    if !did {
        it.report.outcome = crate::Outcome::Indeterminate;
    }
    it.took_effect(did);
    it.await_heal().await;
    // Publish the start of the heal, because the heal command may take long.
    it.core.save_report(&it.report);
    // Even if the installation was not confirmed, part of it may exist.
    Ok(heal(it, &nodes, fault, it.core.limits.ready).await)
}

/// Runs the heal command, and waits up to `limit` for each node to respond. Returns whether both
/// succeeded.
pub(super) async fn heal(
    it: &mut Injection<'_>,
    nodes: &[Node],
    fault: OwnFault,
    limit: Duration,
) -> bool {
    let name = fault.name();
    let healed = it.cluster().own_fault(name, nodes, Edge::End).await;
    if !report_commands(it, "healed_by", healed) {
        return false;
    }
    let (core, id) = (it.core, it.report.id);
    let answers = nodes
        .iter()
        .map(|node| core.answers_again(id, *node, limit));
    let mut all = true;
    for (node, answer) in nodes.iter().zip(join_all(answers).await) {
        let Err(why) = answer else { continue };
        all = false;
        let text = format!("{} does not answer after its heal", node_name(*node));
        // An earlier heal may have reported it already.
        if !(it.report.reason.iter()).any(|reason| reason.contains(&text)) {
            it.because(format!("{text}: {why}"));
        }
    }
    all
}

/// Records the results of the commands under `fact`. Returns whether there were commands and all of
/// them succeeded.
fn report_commands(it: &mut Injection<'_>, fact: &str, commands: Vec<FaultCommand>) -> bool {
    let mut all_well = !commands.is_empty();
    let mut facts = Vec::new();
    for FaultCommand { node, done } in commands {
        let text = match node {
            Some(node) => format!("{}: {done}", node_name(node)),
            None => done.to_string(),
        };
        if !done.is_well {
            all_well = false;
            it.because(&text);
        }
        it.say(&text);
        facts.push(Value::from(text.as_str()));
    }
    it.fact(fact, Value::List(facts));
    all_well
}
