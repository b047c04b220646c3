//! Compares the nodes' actions with their state machine; see [`tribunal_runtime::trace`].

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context;
use serde_json::json;
use tribunal_machine::NodeId;
use tribunal_nemesis::FaultReport;
use tribunal_runtime::systems::BuiltIn;
use tribunal_runtime::trace::{TraceError, TraceVerdict};

use crate::campaign::Campaign;
use crate::campaign::folder::{RunFolder, trace_of};
use crate::report::failure::FailureKind;
use crate::report::run::Check;
use crate::systems::SystemSource;
use crate::terminal::exit::Conclusion;

pub fn judge(system: &BuiltIn, nodes: u8, run: &Path) -> Result<TraceVerdict, TraceError> {
    let traces = (1..=nodes).map(|node| (NodeId(node), trace_of(run, node)));
    system.judge_traces(&traces.collect::<BTreeMap<_, _>>())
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

/// Checks the traces of a run, if it recorded any. Only a fault that damages files may have changed
/// the data next to a node's journal.
pub async fn check(
    campaign: &Campaign,
    folder: &RunFolder,
    faults: &[FaultReport],
) -> anyhow::Result<Option<Check>> {
    let (SystemSource::BuiltIn(system), true) = (&campaign.info.source, campaign.trace) else {
        return Ok(None);
    };
    let (system, nodes, run) = (*system, campaign.nodes, folder.absolute().to_owned());
    let judging = tokio::task::spawn_blocking(move || judge(system, nodes, &run));
    let judged = judging.await.context("a checker panicked")?;
    let about = |steps: usize| format!("{steps} steps of {nodes} nodes, replayed by their machine");
    let judged = match judged {
        Ok(judged) => judged,
        Err(error) => {
            let reason = FailureKind::CheckerGaveUp.because(error.to_string());
            return Ok(Some(Check::unknown("trace", about(0), reason)));
        }
    };
    let about = about(judged.steps());
    let may = faults.iter().any(|fault| fault.damage.is_some());
    let damaged = judged.nodes.iter().find(|(_, tally)| tally.damaged > 0);
    Ok(Some(if !may && let Some((node, _)) = damaged {
        let shown = format!(
            "{node} found other data beside its journal than it had written, and no fault had \
             damaged it"
        );
        Check::invalid("trace", about, json!({ "explanation": shown }), shown)
    } else if let Some(violation) = &judged.violation {
        let shown = format!("the machine and its runtime disagree: {violation}");
        let witness = json!({ "explanation": shown, "violation": violation });
        Check::invalid("trace", about, witness, shown)
    } else if let (_, Some(reason)) = verdict(&judged) {
        Check::unknown("trace", about, FailureKind::NothingToCheck.because(reason))
    } else {
        Check::valid("trace", about)
    }))
}
