//! The cluster's part of the fault `upgrade`, and the record of versions for the run's report.
//!
//! A system with an upgrade has two versions. The nemesis stops a node, calls `change` to switch it
//! to the other version, and restarts it. The report then shows which node ran which version when,
//! and how many operations it answered with each. One such period is a *span*:
//!
//! ```text
//! node   version     from_ms   until_ms   answered
//! n1     version=A   0         4000       300        closed
//! n2     version=A   0         None       900        open
//! n1     version=B   4000      None       500        open
//! ```
//!
//! The cluster keeps the spans of all nodes in one list, in the order in which they began. Each
//! node has one *open* span, its last, which has no end yet.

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

    /// Makes a stopped node use the other version from its next start, and returns that version.
    fn change(&self, node: Node) -> Result<String, String> {
        let versions = self.versions()?;
        let node_plan = self.plan(node)?;
        // Switch the version, and then rebuild the command line that starts the node.
        versions.change(node_plan)?;
        self.update_command(node_plan)?;

        // Close the node's open span, and open a new one. The count of a closed span is final, so
        // bring it up to date first.
        let now_ms = self.run.recorder.started().elapsed().as_millis() as u64;
        let mut spans = self.version_spans.lock();
        update_open_counts(&mut spans, &self.run);
        let name = node_name(node);
        if let Some(open) = spans.iter_mut().rfind(|span| span.node == name) {
            open.until_ms = Some(now_ms);
        }
        spans.push(new_span(versions, node, now_ms));
        Ok(versions.version(node))
    }
}

impl LiveCluster {
    /// Returns the part of the system that knows each node's current version, and can switch it.
    fn versions(&self) -> Result<&dyn Versions, String> {
        let versions = self.run.system.versions();
        versions.ok_or_else(|| "the system has no other version".to_owned())
    }

    /// Returns the periods in which each node ran each version, sorted by node and time. Empty if
    /// no node has changed its version.
    pub fn version_spans(&self) -> Vec<VersionSpan> {
        let mut spans = self.version_spans.lock().clone();
        // Each node starts with one span, and each change adds another.
        let node_count = self.run.plans.len();
        if spans.len() <= node_count {
            return Vec::new();
        }

        update_open_counts(&mut spans, &self.run);
        // Some services may have no upgrade. The version of their nodes is empty, so leave them
        // out.
        spans.retain(|span| !span.version.is_empty());
        // The sort is stable, so the spans of each node stay in order of time.
        spans.sort_by_key(|span| parse_node(&span.node));
        spans
    }
}

/// Returns an open span for each node, from time 0. The list is empty if the system has only one
/// version.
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

/// Returns an open span for the version that the node has at present.
fn new_span(versions: &dyn Versions, node: Node, from_ms: u64) -> VersionSpan {
    VersionSpan {
        node: node_name(node),
        version: versions.version(node),
        from_ms,
        until_ms: None,
        answered: 0,
    }
}

/// Brings `answered` up to date in the open span of each node.
///
/// The run's meter has only one total for each node, from the start of the run. So an open span
/// gets that total, less the counts of the node's closed spans. If n1 has answered 800 operations,
/// and its closed span has 300, its open span gets 500.
fn update_open_counts(spans: &mut [VersionSpan], run: &RunState) {
    let meter = run.meter();
    let by_node = meter.by_node().iter();
    let totals = by_node.map(|(node, outcomes)| (node_name(*node), outcomes.successes));
    let mut uncounted_by_node = BTreeMap::from_iter(totals);

    // A node's closed spans come before its open span, so one pass is enough.
    for span in spans {
        let uncounted = uncounted_by_node.entry(span.node.clone()).or_default();
        match span.until_ms {
            Some(_) => *uncounted -= span.answered,
            None => span.answered = *uncounted,
        }
    }
}
