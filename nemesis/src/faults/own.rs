//! Faults from the system's own description, which gives one command to install and one to heal
//! them. The result and output of the command are the only evidence. The fault is healed when the
//! nodes answer again.

use super::*;

/// The fault behind every name from a description.
pub(crate) const OWN: Fault = Fault {
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes)),
    #[cfg(unix)]
    heal_again: Some(|it, nodes| Box::pin(course::heal(it, nodes, it.shared.limits.settle))),
    ..PLAIN
};

#[cfg(unix)]
mod course {
    use super::*;
    use crate::cluster::Commanded;
    use crate::words::Edge;

    pub(super) async fn strike(it: &mut Strike<'_>, nodes: &[Node]) -> Healed {
        let nodes = it.claim(nodes)?;
        let name = it.report.fault.name();
        let installed = it.cluster().own_fault(name, &nodes, Edge::Begin).await;
        let did = tell(it, "installed_by", installed);
        if !did {
            it.report.outcome = Outcome::Indeterminate;
        }
        it.took_effect(did);
        it.lasts().await;
        it.shared.note(&it.report);
        // Even if the installation was not confirmed, part of it may exist.
        Ok(heal(it, &nodes, it.shared.limits.ready).await)
    }

    pub(super) async fn heal(it: &mut Strike<'_>, nodes: &[Node], limit: Duration) -> bool {
        let name = it.report.fault.name();
        let healed = it.cluster().own_fault(name, nodes, Edge::End).await;
        if !tell(it, "healed_by", healed) {
            return false;
        }
        let (shared, id) = (it.shared, it.report.id);
        let answers = nodes
            .iter()
            .map(|node| shared.answers_again(id, *node, limit));
        let mut all = true;
        for (node, answer) in nodes.iter().zip(join_all(answers).await) {
            let Err(why) = answer else { continue };
            all = false;
            let said = format!("{} does not answer after its heal", node_name(*node));
            // An earlier heal may have reported it already.
            if !(it.report.reason.iter()).any(|reason| reason.contains(&said)) {
                it.because(format!("{said}: {why}"));
            }
        }
        all
    }

    fn tell(it: &mut Strike<'_>, fact: &str, commands: Vec<Commanded>) -> bool {
        let mut all_well = !commands.is_empty();
        let mut facts = Vec::new();
        for Commanded { node, done } in commands {
            let said = match node {
                Some(node) => format!("{}: {done}", node_name(node)),
                None => done.to_string(),
            };
            if !done.is_well {
                all_well = false;
                it.because(&said);
            }
            it.say(&said);
            facts.push(Value::from(said.as_str()));
        }
        it.fact(fact, Value::List(facts));
        all_well
    }
}
