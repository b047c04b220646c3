//! Turns the report of a run into the text that `--verbose` prints: all tables, then the
//! counterexamples, the chart, and last the verdict.
//!
//! Without `--verbose`, `run_screen` prints a report that fits one screen. That module shares the
//! public functions below, and passes `Detail::Summary` to get their short forms.

use std::fmt::Write;
use std::time::Duration;

use tabled::builder::Builder;
use tabled::settings::Alignment;
use tabled::settings::object::Columns;
use tribunal_histories::Value;
use tribunal_nemesis::schedule::TriggerEvent;
use tribunal_nemesis::{Cut, Outcome};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, Detail, Screen, joined};
use tribunal_terminal::units::HumanTime;

use super::circumstances::Room;
use super::counts::{Latencies, OUTAGE, OpCounts, describe_few_effects};
use super::note::NoteText;
use super::run::{CheckTable, RunNote, RunReport};
use super::scenarios;

/// The width of the fault table without its last column, which has the evidence that a fault took
/// effect.
const WIDTH_WITHOUT_EVIDENCE: usize = 86;

/// That column is left out unless the terminal has more than this many characters for it.
const EVIDENCE_WIDTH_MIN: usize = 20;

/// The most assertions in the table. The HTML report has all of them.
const ASSERTIONS_SHOWN: usize = 40;

/// A sentence next to the verdict, which a reader must know to trust it.
pub struct Warning {
    /// The word before the text, such as `note:`, with its padding.
    pub label: &'static str,
    pub text: NoteText,
    /// True if the warning only says that the run tested less than it was meant to.
    pub is_about_coverage: bool,
}

const NOTE: &str = "note:    ";

pub fn show(report: &RunReport) -> String {
    let mut text = String::new();
    let mut parts = Vec::new();
    if !report.has_only_tests() {
        parts.extend([
            operation_table(report),
            phase_table(report),
            availability_table(report),
        ]);
    }
    parts.extend([
        fault_table(report),
        version_table(report),
        maintenance_table(report),
        test_table(report),
        assertion_table(report),
        check_table(report),
    ]);
    parts.extend(figure_tables(report));
    for part in parts.iter().filter(|part| !part.is_empty()) {
        let _ = writeln!(text, "{part}\n");
    }
    for counterexample in evidence(report, Detail::Full) {
        let _ = writeln!(text, "{counterexample}\n");
    }
    let faults_and_logs = circumstances(report, Room::VERBOSE);
    if !faults_and_logs.is_empty() {
        let _ = writeln!(text, "{}\n", faults_and_logs.join("\n"));
    }
    if let Some(chart) = &report.lines {
        let _ = writeln!(text, "\n{chart}\n");
    }
    text + &footer(report)
}

/// Returns the last lines: figures, verdict, notes, folder, HTML report, and the command that
/// repeats the run.
fn footer(report: &RunReport) -> String {
    let seconds = |seconds: f64| HumanTime::secs(seconds.max(0.0));
    let served = report.seconds_to_first_operation;
    let served = served.map_or("never".to_owned(), |served| seconds(served).to_string());
    let mut lines = vec![format!(
        "harness {:.0}% of {:.1} s CPU; {} in all",
        report.cpu.harness_share * 100.0,
        report.cpu.harness + report.cpu.nodes,
        seconds(report.seconds),
    )];
    if !report.has_only_tests() {
        let (rate, outage) = (report.ok_per_second, report.describe_longest_outage());
        let service = format!("{rate:.0} ok/s; served after {served}; {outage}; ");
        lines[0].insert_str(0, &service);
    }
    lines.push(format!("verdict: {}", verdict_with_reason(report)));
    lines.extend(
        report
            .failed_in
            .iter()
            .map(|it| format!("in:      {}", report.hosts.label_in(&it.says))),
    );
    for Warning { label, text, .. } in warnings(report, Detail::Full) {
        lines.push(format!("{label}{text}"));
    }
    lines.push(format!("program: {}", report.program));
    lines.push(format!("run:     {}", report.run.display()));
    lines.extend(next_steps(report, Detail::Full));
    lines.join("\n")
}

/// Returns the tables of the checkers that measure something, such as the times that a failure
/// detector needed. Such a table is the main result of its workload, and the HTML report lacks it.
pub fn figure_tables(report: &RunReport) -> impl Iterator<Item = String> {
    let measured = report.checks.iter().filter_map(|it| it.figures.as_ref());
    measured
        .filter(|it| it.rows.len() > 1)
        .map(|CheckTable { title, rows, .. }| {
            let table = output::table(Builder::from_iter(rows));
            format!("{title}\n{table}")
        })
}

/// Returns a block of text for each checker that has a counterexample: a heading, the violation in
/// one sentence, and the counterexample.
pub fn evidence(report: &RunReport, detail: Detail) -> impl Iterator<Item = String> {
    report.checks.iter().filter_map(move |check| {
        let mut counterexample = check.shown.as_ref()?.trim_end();

        // Some reads are right only once the system has finished its work in the background, such
        // as a queued job. If that work was lost, the report has `changes`, and the counterexample
        // has only the final reads.
        //
        // On one screen, these reads would push out the faults and the log lines, which say more.
        // So drop the counterexample there. Keep only its last paragraph if several keys failed,
        // because that paragraph lists the keys.
        let lost_background_work = check
            .circumstances
            .iter()
            .find_map(|it| it.changes.as_ref());
        if let Some(lost) = lost_background_work.filter(|_| detail == Detail::Summary) {
            let last_paragraph = counterexample.rsplit("\n\n").next();
            counterexample = last_paragraph
                .filter(|_| lost.failing_keys > 1)
                .unwrap_or("");
        }

        let headline = check.says.as_ref();
        // Do not repeat a counterexample that the headline already quotes.
        if headline.is_some_and(|it| it.contains(counterexample)) {
            counterexample = "";
        }
        let body = check
            .anomalies
            .show(counterexample, detail, output::width());

        let headline = headline.map(|it| format!("{}\n", report.hosts.label_in(it)));
        let headline = headline.unwrap_or_default();
        Some(format!(
            "{}: {}\n{headline}{body}",
            check.checker, check.verdict
        ))
    })
}

/// Returns the lines about the faults and the log lines around the violation. `room` limits the
/// number of each.
pub fn circumstances(report: &RunReport, room: Room) -> Vec<String> {
    let all = report.checks.iter().flat_map(|it| &it.circumstances);
    all.flat_map(|it| it.lines(&report.hosts, room, output::width()))
        .collect()
}

/// Returns the verdict with the violation, or with the reason why it is unknown. A valid verdict
/// comes with its reservations, such as scenarios that were not reached.
pub fn verdict_with_reason(report: &RunReport) -> String {
    let violation = report.checks.iter().find_map(|check| check.says.as_ref());
    // `label_in` adds the host's name to the first mention of each node.
    match report.reason.as_ref().or(violation) {
        Some(reason) => format!("{}: {}", report.verdict, report.hosts.label_in(reason)),
        None if report.verdict == Conclusion::Valid => {
            let mut clauses = vec![report.verdict.to_string()];
            if !report.has_only_tests() {
                clauses.extend(describe_few_effects(
                    report.operations.ok,
                    report.operations.total(),
                    "",
                ));
            }
            clauses.extend(scenarios::describe_unreached(&report.scenarios));
            if !report.assumptions.is_empty() {
                clauses.push(format!("assumed: {}", report.assumptions.join(", ")));
            }
            clauses.join("; ")
        }
        None => report.verdict.to_string(),
    }
}

/// Returns the warnings that follow the verdict: on the scenarios, on untested faults, the run's
/// notes, and on faults beyond the contract.
pub fn warnings(report: &RunReport, detail: Detail) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let (label, text) = match detail {
        Detail::Full => ("reached: ", scenarios::summarize(&report.scenarios)),
        Detail::Summary => (NOTE, scenarios::describe_omissions(&report.scenarios)),
    };
    if !text.is_empty() {
        warnings.push(Warning {
            label,
            text: NoteText::Whole(text),
            is_about_coverage: true,
        });
    }
    if !report.untested.is_empty() {
        warnings.push(Warning {
            label: "untested: ",
            text: NoteText::finding(joined(report.untested.iter().map(|gap| &gap.about), "; ")),
            is_about_coverage: true,
        });
    }

    for note in &report.notes {
        let (text, is_about_coverage) = match note {
            // Two forms of an ordinary note: one sentence, or a text with several parts.
            RunNote::Telling(sentence) => (NoteText::Whole(sentence.clone()), false),
            RunNote::InParts(text) => (text.clone(), false),
            // The run tested too little. If the system was the cause, as with a long downtime, the
            // note is also a symptom, and so about more than coverage.
            RunNote::Thin(thin) => (thin.text.clone(), !thin.kind.may_explain_violation()),
            // Only confirms that all was as usual.
            RunNote::Usual(_) => continue,
        };
        warnings.push(Warning {
            label: NOTE,
            text,
            is_about_coverage,
        });
    }

    // The run may have had faults that the system does not claim to survive. A violation then
    // counts only if it was certain before the first of these faults, and otherwise the verdict is
    // unknown. So an invalid verdict stands, and needs no such warning.
    if !report.beyond_contract.is_empty() && report.verdict != Conclusion::Invalid {
        let (name, faults) = (&report.system, joined(&report.beyond_contract, ","));
        warnings.push(Warning {
            label: NOTE,
            text: NoteText::Whole(format!(
                "{name} does not claim to survive these faults ({faults}): this run proves nothing \
                 against it"
            )),
            is_about_coverage: false,
        });
    }

    for warning in &mut warnings {
        let (NoteText::Whole(text) | NoteText::Parts { finding: text, .. }) = &mut warning.text;
        *text = report.hosts.label_in(text);
    }
    warnings
}

/// Returns the lines with the HTML files to open, and the command that repeats the run.
pub fn next_steps(report: &RunReport, detail: Detail) -> Vec<String> {
    let drawings = report.checks.iter().filter_map(|check| check.page.as_ref());
    let pages = report.page.iter().chain(drawings);
    let mut lines = Vec::from_iter(pages.map(|page| format!("report:  {}", page.display())));
    let is_replay_of_interest = detail == Detail::Full || report.verdict != Conclusion::Valid;
    if !report.replay.is_empty() && is_replay_of_interest {
        lines.push(format!("again:   {}", report.replay));
    }
    lines
}

fn operation_table(report: &RunReport) -> String {
    let titles = ["ok", "fail", "info", "p50 ms", "p95 ms", "p99 ms", "max ms"];
    let rows = report.by_operation.iter().map(|it| {
        let latencies = latency_cells(it.latency_ms);
        [&[it.f.clone()][..], &count_cells(it.counts), &latencies].concat()
    });
    number_table("operation", &titles, rows)
}

fn phase_table(report: &RunReport) -> String {
    let titles = ["time", "ok", "fail", "info", "available"];
    let rows = report.phases.iter().map(|it| {
        let time = HumanTime::secs(it.seconds.max(0.0)).to_string();
        let (phase, available) = (it.phase.to_string(), [percent(it.availability)]);
        [&[phase, time][..], &count_cells(it.counts), &available].concat()
    });
    number_table("phase", &titles, rows)
}

fn availability_table(report: &RunReport) -> String {
    let titles = ["ok", "fail", "info", "available"];
    let rows = report.by_fault.iter().map(|it| {
        let (during, available) = ([it.during.clone()], [percent(it.availability)]);
        [&during[..], &count_cells(it.counts), &available].concat()
    });
    number_table("asked during", &titles, rows)
}

fn fault_table(report: &RunReport) -> String {
    if report.faults.is_empty() {
        return String::new();
    }
    // A narrow terminal can do without the evidence, which the HTML report has too.
    let room = Screen::of_stdout().map(|it| it.width.saturating_sub(WIDTH_WITHOUT_EVIDENCE));
    let has_room = room.is_none_or(|room| room > EVIDENCE_WIDTH_MIN);
    let mut rows = Builder::default();
    let titles = [
        "", "fault", "targets", "from", "lasted", "outage", "outcome", "evidence",
    ];
    let columns = titles.len() - usize::from(!has_room);
    rows.push_record(titles.into_iter().take(columns));
    for fault in &report.faults {
        let seconds = |ns: u64| Duration::from_nanos(ns).as_secs_f64();
        let began = seconds(fault.times.began_ns);
        let lasted = fault.times.healed_ns.map(|healed| seconds(healed) - began);
        // `cut` says what a partition does to open connections. Name only the unusual
        // kinds, not `hold` and `reset`.
        let cut = fault.cut.filter(|cut| !Cut::DEFAULT.contains(cut));
        let details = [
            to_text(fault.shape),
            to_text(fault.crash.as_ref()),
            to_text(fault.strength),
            to_text(cut),
            to_text(fault.clock),
            to_text(fault.error),
            fault.call.map(|call| format!("of {call}s")),
            fault
                .sync
                .filter(|sync| *sync > 0)
                .map(|sync| format!("at sync {sync}")),
            fault.after.and_then(describe_trigger),
            fault.file.as_ref().map(|file| format!("of {file}")),
        ];
        let name = [fault.fault.to_string()].into_iter();
        let name: Vec<String> = name.chain(details.into_iter().flatten()).collect();
        let evidence = match (&fault.reason, fault.evidence.says.as_str()) {
            (Some(reason), "") => reason.clone(),
            (Some(reason), says) => format!("{says}; {reason}"),
            (None, says) => says.to_owned(),
        };
        let outcome = match (fault.outcome, fault.effective, fault.healed) {
            (Outcome::Installed, true, true) => "healed".to_owned(),
            (Outcome::Installed, true, false) => "not healed".to_owned(),
            (Outcome::Installed, false, true) => "no effect".to_owned(),
            (Outcome::Installed, false, false) => "no effect, not healed".to_owned(),
            (other, ..) => other.to_string(),
        };
        let mut row = vec![
            fault.id.to_string(),
            name.join(" "),
            report.hosts.label_in(&fault.targets.join(" ")),
            format!("{began:.2} s"),
            lasted.map_or("–".to_owned(), |lasted| format!("{lasted:.2} s")),
            match fault.evidence.facts.get(OUTAGE) {
                Some(Value::Int(0)) | None => String::new(),
                Some(Value::Int(ms @ 1_000..)) => format!("{:.2} s", *ms as f64 / 1e3),
                Some(ms) => format!("{ms} ms"),
            },
            outcome,
        ];
        row.extend(has_room.then(|| truncate(&evidence, room)));
        rows.push_record(row);
    }
    output::table(rows)
}

fn describe_trigger(event: TriggerEvent) -> Option<String> {
    if let TriggerEvent::Log(pattern) = event {
        return Some(format!("at `{pattern}`"));
    }
    let (action, count) = event.at_action()?;
    Some(format!("at {} {count}", action.describe(None)))
}

fn maintenance_table(report: &RunReport) -> String {
    if report.maintenance.is_empty() {
        return String::new();
    }
    let rows = report.maintenance.iter().map(|it| {
        let counts = [it.ok, it.failed, it.before_crashes].map(|count| count.to_string());
        [&[it.name.clone()][..], &counts].concat()
    });
    number_table("maintenance", &["ok", "failed", "before a crash"], rows)
}

fn version_table(report: &RunReport) -> String {
    if report.versions.is_empty() {
        return String::new();
    }
    let seconds = |ms: u64| format!("{:.2} s", ms as f64 / 1e3);
    let mut rows = Builder::default();
    rows.push_record(["node", "version", "from", "until", "answered"]);
    for span in &report.versions {
        rows.push_record([
            report.hosts.label(&span.node),
            span.version.clone(),
            seconds(span.from_ms),
            span.until_ms.map_or("the end".to_owned(), seconds),
            span.answered.to_string(),
        ]);
    }
    output::table(rows)
}

fn test_table(report: &RunReport) -> String {
    if report.tests.is_empty() {
        return String::new();
    }
    let titles = ["passed", "failed", "no result", "ended under faults"];
    let rows = report.tests.iter().map(|it| {
        let counts = [it.passed, it.failed, it.no_result, it.under_faults];
        let counts = counts.map(|count| count.to_string());
        [it.name.clone()].into_iter().chain(counts).collect()
    });
    number_table("test", &titles, rows)
}

fn assertion_table(report: &RunReport) -> String {
    if report.assertions.is_empty() {
        return String::new();
    }
    let mut rows = Builder::default();
    rows.push_record(["assertion", "result", "message", "place"]);
    for it in report.assertions.iter().take(ASSERTIONS_SHOWN) {
        let (kind, result) = (it.kind.to_string(), it.result.to_string());
        let place = it.place.clone().unwrap_or_default();
        rows.push_record([kind, result, it.message.clone(), place]);
    }

    let table = output::table(rows);
    match report.assertions.len().saturating_sub(ASSERTIONS_SHOWN) {
        0 => table,
        more => format!("{table}\nand {more} more in the HTML report"),
    }
}

fn to_text(what: Option<impl ToString>) -> Option<String> {
    what.map(|what| what.to_string())
}

fn check_table(report: &RunReport) -> String {
    let mut rows = Builder::default();
    rows.push_record(["checker", "verdict", ""]);
    for check in &report.checks {
        let reason = check.reason.iter().map(|reason| format!(": {reason}"));
        let scope_and_reason = check.about.clone() + &reason.collect::<String>();
        let scope_and_reason = report.hosts.label_in(&scope_and_reason);
        rows.push_record([check.checker, &check.verdict.to_string(), &scope_and_reason]);
    }
    output::table(rows)
}

/// Aligns all columns but the first as numbers.
fn number_table(what: &str, titles: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let mut table = Builder::default();
    table.push_record([&[what], titles].concat());
    rows.for_each(|row| table.push_record(row));
    let mut table = table.build();
    table.modify(Columns::new(1..), Alignment::right());
    output::fit_table(table)
}

fn count_cells(counts: OpCounts) -> [String; 3] {
    [counts.ok, counts.fail, counts.info].map(|count| count.to_string())
}

fn latency_cells(latencies: Option<Latencies>) -> [String; 4] {
    let Some(Latencies { p50, p95, p99, max }) = latencies else {
        return std::array::from_fn(|_| "–".to_owned());
    };
    [p50, p95, p99, max].map(|ms| format!("{ms:.1}"))
}

fn percent(share: Option<f64>) -> String {
    share.map_or("–".to_owned(), |share| format!("{:.1}%", share * 100.0))
}

/// Cuts a text for a terminal. A file has room for everything.
fn truncate(text: &str, room: Option<usize>) -> String {
    match room.and_then(|room| text.char_indices().nth(room)) {
        Some((at, _)) => format!("{}…", &text[..at]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_terminal_gets_less_than_the_whole_text() {
        let text = "n1 (pid 7) was killed by SIGKILL";
        assert_eq!(truncate(text, None), text);
        assert_eq!(truncate(text, Some(2)), "n1…");
    }
}
