//! The report of a run: `report.html` in its folder, and a few lines for the terminal. Both only
//! need the data in the folder, so `tribunal report` can create them again, even for runs of older
//! versions.
//!
//! | file | holds |
//! |---|---|
//! | [`data`] | the data for the plots, from the history |
//! | [`logs`] | the nodes' logs around a violation, separate and merged |
//! | [`terminal`] | rate, latency and faults as lines of block characters |
//! | [`partial`] | a run without a verdict |
//! | `run.*` | the page |
//! | `plots.js`, `tables.js` | the synchronised plots, and the tables |
//! | `map.js`, `leads.js` | the services with their edges; the faults and log lines around a violation |
//! | `episode.js` | the last episode of a run in virtual time |
//!
//! The report is a single file that loads nothing. It embeds [the page of a refuted
//! history](super::history_page), if the run has one. Text from a run, such as a log line, is
//! always escaped, so that it cannot become HTML.

mod data;
mod logs;
mod partial;
mod terminal;

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use tribunal_histories::History;
use tribunal_report::circumstances::Circumstances;
use tribunal_report::files::{HISTORY, PAGE, VERDICT};
use tribunal_report::hosts::Hosts;
use tribunal_report::saved::SavedReport;
use tribunal_report::simulation::EpisodeLog;
use tribunal_terminal::exit::usage;
use tribunal_terminal::output;
use tribunal_terminal::output_file::{self, FileKind};

use self::data::PlotData;
use self::logs::RunLogs;
use super::html::{FOREIGN_TEXT, document, escape, fill_template, script_json};
use super::messages;

const BODY: &str = include_str!("run.html");
const STYLE: &str = include_str!("run.css");
const SCRIPTS: [&str; 6] = [
    FOREIGN_TEXT,
    include_str!("plots.js"),
    include_str!("tables.js"),
    include_str!("map.js"),
    include_str!("leads.js"),
    include_str!("episode.js"),
];

/// The fields of a report that hold Tribunal's own sentences.
const SENTENCES: [&str; 4] = ["says", "about", "reason", "notes"];

/// The data for the page's scripts.
#[derive(Serialize)]
struct PageData<'a> {
    /// The whole saved report, not just its verdict.
    verdict: &'a Json,
    gathered: &'a PlotData,
    #[serde(flatten)]
    logs: RunLogs,
    episode: Option<EpisodeLog>,
    /// The sentence above the faults around the violation.
    fault_heading: Option<String>,
    /// The sentence above the log lines around the violation.
    line_heading: Option<&'static str>,
}

/// Everything that the report shows.
pub struct RunPage {
    pub report: SavedReport,
    /// The report as JSON, with all its fields, for the scripts.
    report_json: Json,
    plots: PlotData,
}

impl RunPage {
    /// Reads a run's folder. Fails if the verdict or the history cannot be read.
    pub fn read(folder: &Path) -> anyhow::Result<RunPage> {
        let path = folder.join(VERDICT);
        let unreadable = |error| usage(format!("{}: {error}", path.display()));
        let report_json: Json = match fs::read_to_string(&path) {
            Ok(text) => serde_json::from_str(&text).map_err(unreadable)?,
            Err(error) if error.kind() == ErrorKind::NotFound => partial::of_run(folder)?,
            Err(error) => refuse!("cannot read {}: {error}", path.display()),
        };

        let report = SavedReport::deserialize(&report_json).map_err(unreadable)?;
        let mut plots = data::read(&folder.join(HISTORY), &report)?;
        // A run without a verdict has not listed its services, so derive them from its folders.
        if report.services.is_empty() {
            plots.services = partial::services(folder);
        }
        Ok(RunPage {
            report,
            report_json,
            plots,
        })
    }

    /// Returns the page of a history without a run, which was read from `path`.
    pub fn of_history(history: History, path: &Path) -> anyhow::Result<RunPage> {
        let report_json = partial::of_history(&history, path)?;
        let report = SavedReport::deserialize(&report_json)?;
        let plots = data::from_events(history.events.into_iter().map(Ok), &report)?;
        Ok(RunPage {
            report,
            report_json,
            plots,
        })
    }

    /// Draws the rate, the latency and the faults for the terminal.
    pub fn chart(&self) -> String {
        terminal::chart(&self.plots, output::width())
    }

    /// Like `chart`, with fewer rows, for the summary of a run.
    pub fn short_chart(&self) -> String {
        terminal::short_chart(&self.plots, output::summary_width())
    }

    /// Writes the report of the run in the folder `run` to the file `page`.
    pub fn write(&self, run: &Path, page: &Path) -> anyhow::Result<()> {
        output_file::write(page, FileKind::Report, &self.render(run))
    }

    /// Returns the report, with each node's host next to its name in Tribunal's own sentences.
    fn report_with_hosts(&self) -> Json {
        let mut report = self.report_json.clone();
        if !self.report.hosts.is_empty() {
            label_sentences(&mut report, &self.report.hosts, false);
        }
        report
    }

    fn render(&self, folder: &Path) -> String {
        let report = &self.report;
        let data = script_json(&PageData {
            verdict: &self.report_with_hosts(),
            gathered: &self.plots,
            logs: logs::read(folder, report, self.plots.refuted),
            episode: EpisodeLog::of_run(folder),
            fault_heading: report.circumstances().map(Circumstances::fault_heading),
            line_heading: report.circumstances().map(Circumstances::line_heading),
        });
        let title = match report.seed.zip(report.verdict) {
            Some((seed, verdict)) => format!("{} with seed {seed}: {verdict}", report.system),
            None => folder.display().to_string(),
        };

        // Two other pages become frames of this one: the drawing of a refuted history, which the
        // run has saved as `PAGE`, and the diagram of the messages between nodes.
        let history_page = fs::read_to_string(folder.join(PAGE)).unwrap_or_default();
        let drawing = match history_page.is_empty() {
            true => String::new(),
            false => format!(
                "<iframe id=\"drawing\" class=\"drawing\" title=\"Why these operations have no order\" srcdoc=\"{}\"></iframe>",
                escape(&history_page)
            ),
        };
        let began = report.began_unix_ms.unwrap_or(0) as f64;
        let messages = messages::diagram(folder, began, self.plots.refuted);
        let messages = messages.map(|page| {
            let page = escape(&page);
            format!(
                "<details><summary>Messages between nodes</summary><iframe class=\"drawing\" \
                 title=\"Messages between nodes\" srcdoc=\"{page}\"></iframe></details>"
            )
        });
        let messages = messages.unwrap_or_default();

        let parts = [
            ("drawing", &*drawing),
            ("messages", &messages),
            ("data", &data),
        ];
        let body = fill_template(BODY, &parts);
        document(&title, STYLE, &body, &SCRIPTS.concat())
    }
}

/// Adds the host of each node to the strings in all fields that are among `SENTENCES`.
/// `is_sentence` is true if `value` itself is in such a field.
fn label_sentences(value: &mut Json, hosts: &Hosts, is_sentence: bool) {
    match value {
        Json::String(text) if is_sentence => *text = hosts.label_in(text),
        Json::Array(items) => {
            for item in items {
                label_sentences(item, hosts, is_sentence);
            }
        }
        // Skip witnesses, because they hold the user's values.
        Json::Object(fields) => {
            for (name, field) in fields.iter_mut().filter(|(name, _)| *name != "witness") {
                label_sentences(field, hosts, SENTENCES.contains(&name.as_str()));
            }
        }
        _ => {}
    }
}
