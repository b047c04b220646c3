//! A refuted history as a single HTML page.
//!
//! | file | holds |
//! |---|---|
//! | [`data`], [`faults`], [`labels`] | the data: operations, faults as spans, short texts |
//! | [`subject`] | the violation that is drawn |
//! | `boxes.*` | transactions, and the cycle that they form |
//! | `sequence.js` | the transactions in the order of time, with the faults between them |
//! | `page.*` | a register or another object without a valid order |
//! | `model.js` | the joined data: ranks of events, positions of steps |
//! | `view.js` | the visible part, and its layout |
//! | `timeline.js`, `overview.js` | the lanes, and the strip above them |
//! | `panel.js` | the texts around the lanes |
//! | `controls.js` | pointer, keys and buttons; starts everything |

mod data;
mod faults;
mod labels;
mod subject;

use std::path::Path;

pub use data::{HistoryPage, NextCommand, PageFact, PageInfo};
use tribunal_plan::Plan;
use tribunal_terminal::output::{joined, shell_path};
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_terminal::program;

pub use self::faults::plain_text;
use super::html::{
    FOREIGN_TEXT, FRAMED, OFFLINE_POLICY, escape, fill_template, frame, script_json,
};

/// The first lines of a history page. Only files that begin like this are overwritten.
const MARKER: &str = "<!doctype html>\n<!-- A refuted history, drawn by tribunal. -->\n";

/// The files of one kind of page. Its scripts share one scope, in this order.
struct PageAssets {
    body: &'static str,
    style: &'static str,
    scripts: &'static [&'static str],
}

/// The page for an object that has no valid order.
const TIMELINE: PageAssets = PageAssets {
    body: include_str!("page.html"),
    style: include_str!("page.css"),
    scripts: &[
        // `FOREIGN_TEXT` shows texts from the system under test. `FRAMED` lets the page work inside
        // the page of a run.
        FOREIGN_TEXT,
        include_str!("model.js"),
        include_str!("view.js"),
        include_str!("timeline.js"),
        include_str!("overview.js"),
        include_str!("panel.js"),
        include_str!("controls.js"),
        FRAMED,
    ],
};

/// The page for operations that contradict each other, such as transactions in a cycle.
const BOXES: PageAssets = PageAssets {
    body: include_str!("boxes.html"),
    style: include_str!("boxes.css"),
    scripts: &[
        FOREIGN_TEXT,
        include_str!("boxes.js"),
        include_str!("sequence.js"),
        FRAMED,
    ],
};

pub fn render(page: &HistoryPage) -> String {
    // Only the page of a single object has a text drawing.
    let assets = match page.text {
        Some(_) => &TIMELINE,
        None => &BOXES,
    };
    let mut anomalies = String::new();
    if !page.anomalies.is_empty() {
        let text = escape(&page.anomalies);
        anomalies =
            format!("<section id=\"anomalies\"><h2>What happened</h2><pre>{text}</pre></section>");
    }
    let parts = [
        ("title", &*escape(&page.title)),
        ("explanation", &escape(&page.explanation)),
        ("witness", &escape(page.text.as_deref().unwrap_or_default())),
        ("anomalies", &anomalies),
        ("data", &script_json(page)),
    ];
    let body = fill_template(assets.body, &parts);
    let title = format!("{}: {}", page.title, page.explanation);
    let script = assets.scripts.concat();
    MARKER.to_owned() + &frame(OFFLINE_POLICY, &title, assets.style, &body, &script)
}

/// The facts about a run for the page of its history.
pub fn page_info(plan: &Plan, run: &Path) -> PageInfo {
    let mut facts = vec![PageFact::new("system", &plan.system.info.name)];
    facts.extend(plan.system.bug.iter().map(|bug| PageFact::new("bug", bug)));
    facts.push(PageFact::new("seed", plan.seed));
    facts.push(PageFact::new("nodes", plan.system.nodes));
    let hosts = plan.hosts();
    if !hosts.is_empty() {
        let labels = hosts.0.keys().map(|node| hosts.label(node));
        facts.push(PageFact::new("hosts", joined(labels, ", ")));
    }
    facts.push(PageFact::new("workload", plan.load.workload.name));
    facts.push(PageFact::new("run", run.display()));
    let (word, program) = (shell_path(run), program::name());
    let next = |about, command: String| NextCommand { about, command };
    // `verify` runs the user's own programs from a run's folder only with `--trust`.
    let trust = plan.load.workload.own.map_or("", |_| " --trust");
    let mut steps = vec![
        next("run it again", format!("{program} replay {word}")),
        next("check it again", format!("{program} verify {word}{trust}")),
    ];
    if plan.system.trace {
        let command = format!("{program} verify {word} --trace");
        steps.push(next("what the nodes did", command));
    }
    let bug = plan.system.bug.as_ref();
    let bug = bug.map_or_else(String::new, |bug| format!(" with {bug}"));
    PageInfo {
        title: format!("{}{bug}, seed {}", plan.system.info.name, plan.seed),
        facts,
        next: steps,
    }
}

/// Writes the page. Overwrites only an earlier history page.
pub fn write(path: &Path, page: &HistoryPage) -> anyhow::Result<()> {
    output_file::write(path, FileKind::HistoryPage, &render(page))
}

#[cfg(test)]
mod tests;
