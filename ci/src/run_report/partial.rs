//! Reconstructs the report of a run without a verdict, because it is still running or was killed.

use std::fs;
use std::path::Path;

use serde_json::{Value as Json, json};
use tribunal_histories::{FaultSpan, History, Outcome, faults::faults};

use crate::campaign::folder::{CAMPAIGN, HISTORY};
use crate::html::plain_text;
use crate::input::read_error;
use crate::output::shell_path;
use crate::program;

/// The fields of a verdict that the page needs, from the history and the campaign.
pub fn verdict(folder: &Path) -> anyhow::Result<Json> {
    let campaign = fs::read_to_string(folder.join(CAMPAIGN)).unwrap_or_default();
    let campaign: Json = toml::from_str(&campaign).unwrap_or_default();
    let history = History::open(&folder.join(HISTORY)).map_err(read_error)?;
    let mut verdict = history_verdict(&history, folder)?;
    for name in ["system", "bug", "seed", "nodes"] {
        verdict[name] = campaign[name].clone();
    }
    let (program, run) = (program::name(), shell_path(folder));
    let reason = format!("there is no verdict yet; `{program} verify {run}` checks the history");
    verdict["reason"] = reason.into();
    verdict["replay"] = format!("{program} replay {run}").into();
    Ok(verdict)
}

/// Like [`verdict`], for a history without a campaign.
pub fn history_verdict(history: &History, path: &Path) -> anyhow::Result<Json> {
    let operations = history.operations().map_err(read_error)?;
    let count = |wanted: fn(&Outcome) -> bool| {
        let ended = operations.iter().filter(|it| it.completed.is_some());
        ended.filter(|it| wanted(&it.outcome)).count()
    };
    let (program, file) = (program::name(), shell_path(path));
    let all = faults(history, u64::MAX);
    Ok(json!({
        "verdict": "unknown",
        "reason": format!("drawn without a check; `{program} verify {file}` checks this history"),
        "run": path,
        "seconds": history.events.last().map_or(0.0, |last| last.time as f64 / 1e9),
        "operations": {
            "ok": count(|it| matches!(it, Outcome::Ok(_))),
            "fail": count(|it| *it == Outcome::Fail),
            "info": count(|it| *it == Outcome::Info),
        },
        "faults": all.iter().map(fault_json).collect::<Vec<_>>(),
        "checks": [],
    }))
}

fn fault_json(span: &FaultSpan<'_>) -> Json {
    // The event that ends a fault has its results.
    let result = span.last.map_or(Json::Null, |last| json!(last.value));
    json!({
        "fault": span.name(),
        "targets": span.words.iter().map(|value| plain_text(value)).collect::<Vec<_>>(),
        "outcome": "installed",
        "effective": result["effective"].as_bool().unwrap_or(true),
        "evidence": result["evidence"],
        "reason": result["reason"],
        "began_ns": span.first.time,
        "healed_ns": span.last.or(span.is_moment.then_some(span.first)).map(|last| last.time),
    })
}
