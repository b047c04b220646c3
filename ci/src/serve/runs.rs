//! The runs in a folder, each as a row.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::time::SystemTime;

use serde::Serialize;
use serde_json::Value as Json;

use super::live::LiveProgress;
use crate::campaign::folder::{CAMPAIGN, HISTORY, PAGE, VERDICT};
use crate::run_report::REPORT;

#[derive(Default)]
pub struct RunIndex {
    /// Verdicts by run, cached until the file changes.
    judged: BTreeMap<String, (Option<SystemTime>, RunRow)>,
    running: BTreeMap<String, LiveProgress>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct RunRow {
    name: String,
    /// The verdict, `running` or `no verdict`.
    state: String,
    system: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    seed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<u64>,
    faults: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    began_unix_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    seconds: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ok: Option<u64>,
    why: String,
    pages: Vec<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    live: Option<LiveProgress>,
    /// The last minute of a running campaign.
    #[serde(skip_serializing_if = "Option::is_none")]
    drawing: Option<String>,
}

impl RunIndex {
    /// All runs in a folder, the newest first.
    pub fn rows(&mut self, root: &Path) -> Vec<RunRow> {
        let entries = fs::read_dir(root).into_iter().flatten().flatten();
        // Skip the link `latest`.
        let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        let mut rows = Vec::new();
        for entry in folders {
            let (path, name) = (entry.path(), entry.file_name());
            if path.join(CAMPAIGN).is_file() || path.join(VERDICT).is_file() {
                rows.push(self.row(&path, name.to_string_lossy().into_owned()));
            }
        }
        rows.sort_by(|one, other| {
            (other.began_unix_ms, &other.name).cmp(&(one.began_unix_ms, &one.name))
        });
        rows
    }

    fn row(&mut self, path: &Path, name: String) -> RunRow {
        let written = |file| fs::metadata(path.join(file)).and_then(|about| about.modified());
        let is_judged = written(VERDICT).ok();
        if let Some((when, run)) = self.judged.get(&name)
            && *when == is_judged
            && is_judged.is_some()
        {
            return run.clone();
        }
        let text = fs::read_to_string(path.join(VERDICT)).unwrap_or_default();
        if let Ok(verdict) = serde_json::from_str::<Json>(&text) {
            let run = finished_row(path, &name, &verdict);
            self.running.remove(&name);
            self.judged.insert(name, (is_judged, run.clone()));
            return run;
        }
        let mut run = unfinished_row(path, &name);
        let made = written(CAMPAIGN).ok();
        let made = made.and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
        run.began_unix_ms = made.map(|time| time.as_millis() as u64);
        let is_running = is_locked(path);
        let state = if is_running { "running" } else { "no verdict" };
        run.state = state.to_owned();
        let live = self.running.entry(name).or_default();
        live.read_more(&path.join(HISTORY));
        run.ok = Some(live.ok);
        run.seconds = Some(live.seconds);
        run.why = live.summary(is_running);
        run.drawing = is_running.then(|| live.chart());
        run.live = Some(live.clone());
        run
    }
}

/// Whether a process still works on the run, which locks its folder.
fn is_locked(path: &Path) -> bool {
    let folder = File::open(path);
    folder.is_ok_and(|folder| matches!(folder.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

fn finished_row(path: &Path, name: &str, verdict: &Json) -> RunRow {
    let text = |name: &str| verdict[name].as_str().unwrap_or_default().to_owned();
    let mut faults: Vec<String> = Vec::new();
    for fault in verdict["faults"].as_array().into_iter().flatten() {
        let kind = fault["fault"].as_str().unwrap_or_default();
        if !faults.iter().any(|known| known == kind) {
            faults.push(kind.to_owned());
        }
    }
    let checks = verdict["checks"].as_array().into_iter().flatten();
    let broken = checks.filter(|check| check["verdict"] == "invalid");
    let why = broken.map(|check| {
        if let Some(says) = check["says"].as_str() {
            return says.to_owned();
        }
        let witness = &check["witness"];
        let said = ["explanation", "why", "property"].map(|name| witness[name].as_str());
        let checker = check["checker"].as_str().unwrap_or_default();
        match said.into_iter().flatten().next() {
            Some(said) => format!("{checker}: {said}"),
            None => checker.to_owned(),
        }
    });
    let why: Vec<String> = why.collect();
    let pages = [REPORT, PAGE].into_iter();
    let pages = pages.filter(|page| path.join(page).is_file());
    let system = match verdict["bug"].as_str() {
        Some(bug) => format!("{} with {bug}", text("system")),
        None => text("system"),
    };
    RunRow {
        name: name.to_owned(),
        state: text("verdict"),
        system,
        seed: verdict["seed"].as_u64(),
        nodes: verdict["nodes"].as_u64(),
        faults,
        began_unix_ms: verdict["began_unix_ms"].as_u64(),
        seconds: verdict["seconds"].as_f64(),
        ok: verdict["operations"]["ok"].as_u64(),
        why: match why.is_empty() {
            true => text("reason"),
            false => why.join("; "),
        },
        pages: pages.collect(),
        ..RunRow::default()
    }
}

/// The row of a run without a verdict, from its campaign file.
fn unfinished_row(path: &Path, name: &str) -> RunRow {
    let text = fs::read_to_string(path.join(CAMPAIGN)).unwrap_or_default();
    let campaign: toml::Table = text.parse().unwrap_or_default();
    let number = |name: &str| campaign.get(name).and_then(toml::Value::as_integer);
    let faults = campaign.get("faults").and_then(toml::Value::as_array);
    let names = faults.into_iter().flatten().filter_map(toml::Value::as_str);
    let system = campaign.get("system").and_then(toml::Value::as_str);
    RunRow {
        name: name.to_owned(),
        system: system.unwrap_or_default().to_owned(),
        seed: number("seed").and_then(|seed| seed.try_into().ok()),
        nodes: number("nodes").and_then(|nodes| nodes.try_into().ok()),
        faults: names.map(str::to_owned).collect(),
        ..RunRow::default()
    }
}
