//! Sentences about the faults, the leaders and the versions at the time of a violation.

use std::collections::BTreeMap;
use std::time::Duration;

use tribunal_adapter::stack::{Stack, StackService};
use tribunal_checker::checkers::CheckerReport;
use tribunal_histories::History;
use tribunal_nemesis::FaultReport;
use tribunal_record::NodeRecord;
use tribunal_record::fault_times::{began, fault_before};
use tribunal_report::run::{Leadership, VersionSpan};
use tribunal_terminal::output::joined;

/// `The last fault before it was the kill of n1 at 3.2 s.`
pub fn describe_fault_before(faults: &[FaultReport], at: Duration) -> String {
    match fault_before(faults, at) {
        Some(fault) => format!("The last fault before it was {}.", describe(fault)),
        None => "No fault came before it.".to_owned(),
    }
}

/// `the kill of n1, n2 at 3.2 s`.
pub fn describe(fault: &FaultReport) -> String {
    let (kind, targets) = (fault.fault, joined(&fault.targets, ", "));
    let seconds = began(fault).as_secs_f64();
    let moment = fault.moment().map(|moment| format!(" ({moment})"));
    format!(
        "the {kind} of {targets} at {seconds:.1} s{}",
        moment.unwrap_or_default()
    )
}

/// Describes the node that gave the unexplained answer: whether it led, and its version.
pub fn describe_node(
    nodes: &NodeRecord,
    stack: &Stack,
    history: &History,
    judged: &CheckerReport,
) -> Option<String> {
    let completed = judged.unordered.as_ref()?.refuted.as_ref()?.completed?;
    let mut events = history.events.iter();
    let answer = events.find(|event| event.index == completed)?;
    let (node, at) = (answer.node.as_deref()?, Duration::from_nanos(answer.time));

    // The leader of another service says nothing about this node.
    let mut services = stack.lasting_services().map(StackService::node_names);
    let peers = services.find(|names| names.iter().any(|name| name == node))?;
    let mut leaders = nodes.leaders.clone();
    leaders.retain(|leader| peers.contains(&leader.node));

    let role = describe_role(&leaders, node, at.as_millis() as u64);
    let version = version_at(&nodes.versions, node, at);
    let version = version.map(|version| format!("{node} answered with {version}."));
    let sentences: Vec<String> = role.into_iter().chain(version).collect();
    if sentences.is_empty() {
        return None;
    }
    Some(sentences.join(" "))
}

fn describe_role(leaders: &[Leadership], node: &str, at: u64) -> Option<String> {
    let led = |it: &&Leadership| it.from_ms <= at && it.until_ms.is_none_or(|until| at < until);
    let leader = leaders.iter().rfind(led)?;
    let since = leader.from_ms as f64 / 1e3;
    let since = format!("{} had led since {since:.1} s.", leader.node);
    Some(if leader.node == node {
        format!("{node} was the leader then.")
    } else if leaders.iter().filter(led).any(|it| it.node == node) {
        format!("{node} still believed it was the leader; {since}")
    } else {
        format!("{node} was a follower; {since}")
    })
}

/// The version of a node at this time since the run began.
fn version_at<'a>(spans: &'a [VersionSpan], node: &str, at: Duration) -> Option<&'a str> {
    let span = spans_at(spans, at).find(|span| span.node == node);
    span.map(|span| span.version.as_str())
}

/// A sentence with a space before it, such as ` n1, n3 ran with version=A; n2 ran with version=B.`
/// Empty without an upgrade.
pub fn describe_versions(spans: &[VersionSpan], at: Duration) -> String {
    let mut by_version: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for span in spans_at(spans, at) {
        by_version
            .entry(&span.version)
            .or_default()
            .push(&span.node);
    }

    let clauses = by_version.iter();
    let clauses =
        clauses.map(|(version, nodes)| format!("{} ran with {version}", nodes.join(", ")));
    match clauses.collect::<Vec<_>>().join("; ") {
        all if all.is_empty() => all,
        all => format!(" {all}."),
    }
}

fn spans_at(spans: &[VersionSpan], at: Duration) -> impl Iterator<Item = &VersionSpan> {
    let ms = at.as_millis() as u64;
    let spans = spans.iter();
    spans.filter(move |span| span.from_ms <= ms && span.until_ms.is_none_or(|until| ms < until))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_from_the_leader_a_follower_or_a_leader_of_the_past() {
        let leadership = |node: &str, epoch, from_ms, until_ms| Leadership {
            node: node.to_owned(),
            epoch,
            from_ms,
            until_ms: Some(until_ms),
        };
        let leaders = [
            leadership("n1", 2, 0, 13_000),
            leadership("n4", 3, 12_100, 15_000),
        ];

        let said = |node, at| describe_role(&leaders, node, at).unwrap_or_default();
        assert_eq!(said("n1", 100), "n1 was the leader then.");
        assert_eq!(
            said("n2", 100),
            "n2 was a follower; n1 had led since 0.0 s."
        );
        let deposed = "n1 still believed it was the leader; n4 had led since 12.1 s.";
        assert_eq!(said("n1", 12_200), deposed);
        assert_eq!(said("n1", 15_000), "");
    }
}
