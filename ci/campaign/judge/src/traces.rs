//! Compares the nodes' actions with their state machine; see [`tribunal_runtime::trace`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::json;
use tribunal_catalog::SystemSource;
use tribunal_machine::NodeId;
use tribunal_nemesis::FaultReport;
use tribunal_plan::folder::{RunFolder, trace_of};
use tribunal_plan::system::SystemPlan;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::run::Check;
use tribunal_runtime::trace::TraceVerdict;
use tribunal_terminal::exit::Conclusion;

/// Returns the paths of the traces of a run's nodes.
pub fn paths(nodes: u8, run: &Path) -> BTreeMap<NodeId, PathBuf> {
    let traces = (1..=nodes).map(|node| (NodeId(node), trace_of(run, node)));
    traces.collect()
}

pub fn verdict(judged: &TraceVerdict) -> (Conclusion, Option<String>) {
    if judged.violation.is_some() {
        return (Conclusion::Invalid, None);
    }
    let Some((node, _)) = judged.nodes.iter().find(|(_, tally)| tally.steps == 0) else {
        return (Conclusion::Valid, None);
    };
    let reason = format!("{node} took no step, so there was nothing to check");
    (Conclusion::Unknown, Some(reason))
}

/// Checks the traces of a run, if it recorded any.
pub async fn check(
    planned: &SystemPlan,
    folder: &RunFolder,
    faults: &[FaultReport],
) -> anyhow::Result<Option<Check>> {
    let (SystemSource::BuiltIn(system), true) = (&planned.info.source, planned.trace) else {
        return Ok(None);
    };

    let (system, nodes, run) = (*system, planned.nodes, folder.absolute().to_owned());
    let judging = tokio::task::spawn_blocking(move || system.judge_traces(&paths(nodes, &run)));
    let judged = judging.await.context("a checker panicked")?;

    let about =
        |steps: usize| format!("{steps} steps of {nodes} nodes, replayed by their state machine");
    Ok(Some(match judged {
        Ok(judged) => to_check(&judged, about(judged.steps()), faults),
        Err(error) => {
            let reason = FailureKind::CheckerGaveUp.because(error.to_string());
            Check::unknown("trace", about(0), reason)
        }
    }))
}

/// Turns the verdict on traces into a check. A node also stores data outside its journal, and its
/// trace shows if that data came back changed. That is a violation, unless a fault has damaged
/// files.
fn to_check(judged: &TraceVerdict, about: String, faults: &[FaultReport]) -> Check {
    let has_damage = faults.iter().any(|fault| fault.damage.is_some());
    let damaged = judged.nodes.iter().find(|(_, tally)| tally.damaged > 0);
    if !has_damage && let Some((node, _)) = damaged {
        let shown = format!(
            "{node} found other data beside its journal than it had written, and no fault had \
             damaged it"
        );
        return Check::invalid(
            "trace",
            about,
            json!({ "explanation": shown }),
            shown,
            Waited::Never,
        );
    }

    if let Some(violation) = &judged.violation {
        let shown = format!("the state machine and its runtime disagree: {violation}");
        let witness = json!({ "explanation": shown, "violation": violation });
        return Check::invalid("trace", about, witness, shown, Waited::Never);
    }

    match verdict(judged) {
        (_, Some(reason)) => {
            Check::unknown("trace", about, FailureKind::NothingToCheck.because(reason))
        }
        (_, None) => Check::valid("trace", about),
    }
}
