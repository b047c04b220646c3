//! Upgrades nodes, and records which node ran which version when.

use std::collections::BTreeMap;

use tribunal_adapter::Versions;
use tribunal_nemesis::{Node, VersionChanges, node_name, parse_node};
use tribunal_report::run::VersionSpan;

use super::LiveCluster;
use crate::run_state::RunState;

impl VersionChanges for LiveCluster {
    fn may_change(&self, node: Node) -> Result<(), String> {
        self.versions()?.may_change(node)
    }

    fn change(&self, node: Node) -> Result<String, String> {
        let (versions, plan) = (self.versions()?, self.plan(node)?);
        versions.change(plan)?;
        self.update_command(plan)?;

        let now_ms = self.run.recorder.started().elapsed().as_millis() as u64;
        let mut spans = self.version_spans.lock();
        // Bring the count of the current span up to date before closing it.
        count_answers(&mut spans, &self.run);
        let name = node_name(node);
        if let Some(last) = spans.iter_mut().rfind(|span| span.node == name) {
            last.until_ms = Some(now_ms);
        }
        spans.push(new_span(versions, node, now_ms));
        Ok(versions.version(node))
    }
}

impl LiveCluster {
    fn versions(&self) -> Result<&dyn Versions, String> {
        let versions = self.run.system.versions();
        versions.ok_or_else(|| "the system has no other version".to_owned())
    }

    /// Returns the periods in which each node ran each version, sorted by node and time. Empty if
    /// no node has changed its version.
    pub fn version_spans(&self) -> Vec<VersionSpan> {
        let mut spans = self.version_spans.lock().clone();
        if spans.len() <= self.run.plans.len() {
            return Vec::new();
        }
        count_answers(&mut spans, &self.run);
        // A service without an upgrade has no version.
        spans.retain(|span| !span.version.is_empty());
        spans.sort_by_key(|span| parse_node(&span.node));
        spans
    }
}

/// Returns a span for the version with which each node starts.
pub fn first_spans(run: &RunState) -> Vec<VersionSpan> {
    let Some(versions) = run.system.versions() else {
        return Vec::new();
    };
    let spans = run
        .plans
        .iter()
        .map(|plan| new_span(versions, plan.node, 0));
    spans.collect()
}

fn new_span(versions: &dyn Versions, node: Node, from_ms: u64) -> VersionSpan {
    VersionSpan {
        node: node_name(node),
        version: versions.version(node),
        from_ms,
        until_ms: None,
        answered: 0,
    }
}

/// Credits the current span of each node with the responses that its earlier spans have not
/// counted.
fn count_answers(spans: &mut [VersionSpan], run: &RunState) {
    let meter = run.meter();
    let by_node = meter.by_node().iter();
    let mut left = BTreeMap::from_iter(by_node.map(|(node, it)| (node_name(*node), it.successes)));
    for span in spans {
        let left = left.entry(span.node.clone()).or_default();
        match span.until_ms {
            Some(_) => *left -= span.answered,
            None => span.answered = *left,
        }
    }
}
