//! Reconstructs the report of a run without a verdict, because it is still running or was killed.

use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use tribunal_histories::{FaultSpan, History, Outcome, faults::faults};
use tribunal_plan::folder::CampaignOutline;
use tribunal_report::counts::OpCounts;
use tribunal_report::files::HISTORY;
use tribunal_report::node_logs::{NodeFolder, node_folders};
use tribunal_report::saved::or_default;
use tribunal_report::stack::ServiceReport;
use tribunal_terminal::exit::{Conclusion, read_error};
use tribunal_terminal::output::shell_path;
use tribunal_terminal::program;

use crate::history_page::plain_text;

/// The fields of a report that the page needs.
#[derive(Serialize)]
struct PartialReport<'a> {
    verdict: Conclusion,
    reason: String,
    run: &'a Path,
    seconds: f64,
    operations: OpCounts,
    faults: Vec<Json>,
    checks: [(); 0],
    /// The options of the run, for the head of its page. `None` for a history without a run.
    #[serde(flatten)]
    campaign: Option<CampaignFields>,
}

#[derive(Serialize)]
struct CampaignFields {
    system: String,
    bug: Option<String>,
    seed: Option<u64>,
    nodes: Option<u64>,
    replay: String,
}

/// The fields of the event that ends a fault. Other tools write none of them.
#[derive(Default, Deserialize)]
#[serde(default)]
struct FaultResult {
    #[serde(deserialize_with = "or_default")]
    effective: Option<bool>,
    evidence: Json,
    reason: Json,
}

/// Returns a report from the history and the campaign in a run's folder.
pub fn of_run(folder: &Path) -> anyhow::Result<Json> {
    let campaign = CampaignOutline::of_run(folder);
    let history = History::open(&folder.join(HISTORY)).map_err(read_error)?;

    let (program, run) = (program::name(), shell_path(folder));
    let reason = format!("there is no verdict yet; `{program} verify {run}` checks the history");
    Ok(json!(PartialReport {
        campaign: Some(CampaignFields {
            system: campaign.system,
            bug: campaign.bug,
            seed: campaign.seed,
            nodes: campaign.nodes,
            replay: format!("{program} replay {run}"),
        }),
        ..PartialReport::new(&history, folder, reason)?
    }))
}

/// Makes up the services of a run without a verdict: each named node becomes a service.
pub fn services(folder: &Path) -> Vec<ServiceReport> {
    // Skip the nodes that only have a number, such as `n1`.
    let named = node_folders(folder)
        .into_iter()
        .filter(NodeFolder::has_name);
    let as_service = |node: NodeFolder| ServiceReport {
        name: node.name.clone(),
        nodes: vec![node.name],
        ..ServiceReport::default()
    };
    named.map(as_service).collect()
}

/// Returns a report for a history without a campaign.
pub fn of_history(history: &History, path: &Path) -> anyhow::Result<Json> {
    let (program, file) = (program::name(), shell_path(path));
    let reason = format!("shown without a check; `{program} verify {file}` checks this history");
    Ok(json!(PartialReport::new(history, path, reason)?))
}

impl<'a> PartialReport<'a> {
    fn new(history: &History, run: &'a Path, reason: String) -> anyhow::Result<Self> {
        let mut operations = OpCounts::default();
        for operation in history.operations().map_err(read_error)? {
            match operation.outcome {
                _ if operation.completed.is_none() => {}
                Outcome::Ok(_) => operations.ok += 1,
                Outcome::Fail => operations.fail += 1,
                Outcome::Info => operations.info += 1,
            }
        }

        let last_event = history.events.last();
        Ok(PartialReport {
            verdict: Conclusion::Unknown,
            reason,
            run,
            seconds: last_event.map_or(0.0, |last| last.time as f64 / 1e9),
            operations,
            faults: faults(history, u64::MAX).iter().map(fault_json).collect(),
            checks: [],
            campaign: None,
        })
    }
}

fn fault_json(span: &FaultSpan<'_>) -> Json {
    let result = span.last.map(|last| json!(last.value));
    let result = result.filter(Json::is_object).unwrap_or_default();
    let result = FaultResult::deserialize(result).unwrap_or_default();
    json!({
        "fault": span.name(),
        "targets": span.words.iter().map(|value| plain_text(value)).collect::<Vec<_>>(),
        "outcome": "installed",
        // Other tools do not say whether a fault had an effect. The charts would hide it otherwise.
        "effective": result.effective.unwrap_or(true),
        "evidence": result.evidence,
        "reason": result.reason,
        "began_ns": span.first.time,
        // A fault that is a single event has no known end, so it gets no length.
        "healed_ns": span.last.or(span.is_moment.then_some(span.first)).map(|last| last.time),
    })
}
