//! The report that a run prints at its end, which should fit on one screen. Its parts are:
//!
//! 1. blocks with blank lines between them: a chart of the run, a line for each checker, and the
//!    evidence of a violation;
//! 2. the line `tested:`;
//! 3. warnings, such as that a scenario was not tried;
//! 4. the line `verdict:`;
//! 5. the next steps, such as the path of the HTML report.
//!
//! Only the report of a valid run is shortened to fit (`RunScreen::fit`). Any other shows its
//! evidence and its reasons in full. A warning often has a *finding*, and *advice* on what to do
//! about it. Only findings are cut, and only on a terminal.

use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, Detail, SUMMARY_HEIGHT, Screen, wrap_beside};
use tribunal_terminal::units::{HumanTime, plural};

use super::circumstances::Room;
use super::note::NoteText;
use super::run::{Check, RunReport};
use super::run_text::{self, Warning};
use super::tested_program::OWN_VERSION;

/// The parts of a report in their order, as lines that fit the width.
struct RunScreen {
    /// The chart, the checkers and the evidence, if there is any.
    blocks: Vec<Vec<String>>,
    tested: Vec<String>,
    warnings: Vec<WrappedWarning>,
    verdict: Vec<String>,
    next_steps: Vec<String>,
}

struct WrappedWarning {
    lines: Vec<String>,
    /// The lines to show if the report is too long. `None` if cutting saves no line.
    shortened: Option<Vec<String>>,
}

pub fn show(report: &RunReport) -> String {
    let width = output::summary_width();
    let screen = RunScreen::new(report, width);
    let lines = match report.verdict {
        Conclusion::Valid => screen.fit(Screen::of_stdout().is_some()),
        Conclusion::Invalid | Conclusion::Unknown => screen.lines(),
    };
    lines.join("\n")
}

impl RunScreen {
    fn new(report: &RunReport, width: usize) -> RunScreen {
        let mut blocks = Vec::new();
        if let Some(chart) = &report.short_chart
            && report.operations.total() > 0
        {
            blocks.push(split_lines(chart));
        }
        blocks.push(checker_lines(report, width));
        blocks.extend(run_text::figure_tables(report).map(|table| split_lines(&table)));
        blocks.extend(run_text::evidence(report, Detail::Summary).map(|shown| split_lines(&shown)));
        // The *circumstances* are the faults and log lines around a violation. `room` limits how
        // many are shown.
        let room = if report.services.is_empty() {
            Room::FOR_NODES
        } else {
            Room::FOR_SERVICES
        };
        blocks.push(run_text::circumstances(report, room));
        blocks.retain(|block| !block.is_empty());

        let mut tested = wrap_beside("tested:  ", &describe_test(report), width);
        tested.extend(server_line(report, width));

        let sentence = run_text::verdict_with_reason(report);
        let mut verdict = wrap_beside("verdict: ", &sentence, width);
        // Name the round in which the run failed. `label_in` adds the host to the names of nodes,
        // as in `n1 (db1)`.
        if let Some(failed) = &report.failed_in {
            verdict.extend(wrap_beside(
                "in:      ",
                &report.hosts.label_in(&failed.says),
                width,
            ));
        }

        // A violation is proven whichever faults the run has left out, so warnings about coverage
        // are dropped.
        let is_proven = report.verdict == Conclusion::Invalid;
        let mut warnings = run_text::warnings(report, Detail::Summary);
        warnings.retain(|warning| !(is_proven && warning.is_about_coverage));
        let wrap = |warning| WrappedWarning::new(warning, width);

        RunScreen {
            blocks,
            tested,
            verdict,
            warnings: warnings.iter().map(wrap).collect(),
            next_steps: run_text::next_steps(report, Detail::Summary),
        }
    }

    fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for block in &self.blocks {
            lines.extend_from_slice(block);
            lines.push(String::new());
        }
        lines.extend_from_slice(&self.tested);
        for warning in &self.warnings {
            lines.extend_from_slice(&warning.lines);
        }
        lines.extend_from_slice(&self.verdict);
        lines.extend_from_slice(&self.next_steps);
        lines
    }

    /// Returns the lines, shortened until they fit the screen. On a terminal, warnings are cut one
    /// by one, from the last. If that is not enough, all blank lines are removed.
    ///
    /// No warning is left out, even if the report stays too long, since the verdict would then look
    /// better than it is.
    fn fit(mut self, is_terminal: bool) -> Vec<String> {
        for index in (0..self.warnings.len()).rev() {
            if is_terminal
                && self.lines().len() > SUMMARY_HEIGHT
                && let Some(shortened) = self.warnings[index].shortened.take()
            {
                self.warnings[index].lines = shortened;
            }
        }

        let mut lines = self.lines();
        if lines.len() > SUMMARY_HEIGHT {
            lines.retain(|line| !line.is_empty());
        }
        lines
    }
}

impl WrappedWarning {
    fn new(warning: &Warning, width: usize) -> WrappedWarning {
        let lines = wrap_beside(warning.label, &warning.text.to_string(), width);
        let shortened = shorten(warning, width).filter(|it| it.len() < lines.len());
        WrappedWarning { lines, shortened }
    }
}

/// Returns the first line of the finding, with all of the advice below it. `None` for a text that
/// is not divided into these parts, since a cut could remove its advice.
fn shorten(warning: &Warning, width: usize) -> Option<Vec<String>> {
    let NoteText::Parts { finding, advice } = &warning.text else {
        return None;
    };

    let mut lines = wrap_beside(warning.label, finding, width);
    cut_to_one_line(&mut lines, width);
    if let Some(advice) = advice {
        let indent = " ".repeat(warning.label.len());
        lines.extend(wrap_beside(&indent, advice, width));
    }
    Some(lines)
}

/// Returns the line with the server's version. Several versions may be installed, and the verdict
/// is about one. A built-in system gets no such line, since its version is Tribunal's own.
fn server_line(report: &RunReport, width: usize) -> Option<String> {
    let version = report
        .program
        .version
        .as_ref()
        .filter(|it| *it != OWN_VERSION)?;
    let mut lines = wrap_beside("server:  ", version, width);
    cut_to_one_line(&mut lines, width);
    lines.pop()
}

fn split_lines(text: &str) -> Vec<String> {
    text.lines().map(str::to_owned).collect()
}

/// Keeps the first line of a wrapped text, and marks that there was more.
fn cut_to_one_line(lines: &mut Vec<String>, width: usize) {
    if lines.len() == 1 {
        return;
    }

    let mut kept = lines[0].as_str();
    // In a full line, the mark takes the place of the last word.
    if kept.chars().count() >= width {
        kept = kept.rsplit_once(' ').map_or(kept, |(start, _)| start);
    }
    *lines = vec![format!("{kept}…")];
}

/// Returns a table with a row for each checker: its name, its verdict, and what it has checked.
fn checker_lines(report: &RunReport, width: usize) -> Vec<String> {
    let widest = |cell: fn(&Check) -> &str| {
        let lengths = report.checks.iter().map(|check| cell(check).len());
        lengths.max().unwrap_or(0)
    };
    let name_width = widest(|check| check.checker);
    let verdict_width = widest(|check| check.verdict.word());

    let mut lines = Vec::new();
    for check in &report.checks {
        let (name, verdict) = (check.checker, check.verdict.word());
        let label = format!("{name:name_width$}  {verdict:verdict_width$}  ");
        let text = match &check.reason {
            // If the run's verdict is unknown, it already lists the reasons of its checkers.
            Some(reason) if report.reason.is_none() => format!("{}: {reason}", check.about),
            _ => check.about.clone(),
        };
        lines.extend(wrap_beside(&label, &report.hosts.label_in(&text), width));
    }
    lines
}

/// Describes the test: `raft on 5 nodes, 12 scenarios, 71 faults, 9000 operations, in 38.0 s`.
fn describe_test(report: &RunReport) -> String {
    let mut parts = vec![format!(
        "{} on {}",
        report.system,
        plural(report.nodes, "node")
    )];
    match Vec::from_iter(report.scenarios.iter().filter(|it| it.times > 0))[..] {
        [] => {}
        [only] => parts.push(format!("{} {}×", only.name, only.times)),
        ref several => parts.push(plural(several.len() as u64, "scenario")),
    }

    if let Some(simulation) = &report.simulation {
        parts.push(format!("seed {}", report.seed));
        parts.push(plural(simulation.episode_count, "episode"));
    }

    // A scenario that asks for fresh nodes gets a separate run for each round. The counts of faults
    // and operations would cover only one of these runs, so omit them.
    if report.earlier_rounds.is_empty() {
        let faults = report.faults.iter().filter(|it| it.effective).count();
        let unit = if report.has_only_tests() {
            "execution"
        } else {
            "operation"
        };
        parts.extend([
            plural(faults as u64, "fault"),
            plural(report.operations.total(), unit),
        ]);
    }
    parts.push(format!("in {}", HumanTime::secs(report.seconds)));
    parts.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fits as many lines as a run of Raft has, and `count` notes with this text.
    fn fit_with(text: &NoteText, count: usize, is_terminal: bool) -> Vec<String> {
        let lines = |count| vec!["x".to_owned(); count];
        let warning = Warning {
            label: "note:    ",
            text: text.clone(),
            is_about_coverage: false,
        };
        let screen = RunScreen {
            blocks: vec![lines(7), lines(6)],
            tested: lines(1),
            verdict: lines(1),
            warnings: (0..count)
                .map(|_| WrappedWarning::new(&warning, 80))
                .collect(),
            next_steps: lines(2),
        };
        screen.fit(is_terminal)
    }

    fn words(count: usize) -> String {
        vec!["word"; count].join(" ")
    }

    /// Like `fit_with` on a terminal, with warnings of two lines each.
    fn fit_with_warnings(count: usize) -> Vec<String> {
        fit_with(&NoteText::finding(words(22)), count, true)
    }

    #[test]
    fn a_file_gets_every_word() {
        let text = fit_with(&NoteText::finding(words(22)), 7, false).join("\n");
        assert_eq!(text.matches("word").count(), 7 * 22, "{text}");
    }

    #[test]
    fn a_full_terminal_keeps_the_advice() {
        let advice = "try --concurrency 9";
        let text = fit_with(&NoteText::with_advice(words(40), advice), 7, true).join("\n");
        assert_eq!(text.matches('…').count(), 7, "{text}");
        assert_eq!(text.matches(advice).count(), 7, "{text}");

        let whole = NoteText::Whole(format!("{}; {advice}", words(28)));
        let text = fit_with(&whole, 7, true).join("\n");
        assert_eq!(text.matches(advice).count(), 7, "{text}");
    }

    #[test]
    fn warnings_are_cut_only_as_far_as_the_screen_demands() {
        for (count, cut) in [(0, 0), (2, 0), (3, 1), (5, 5), (7, 7)] {
            let lines = fit_with_warnings(count);
            assert!(lines.len() <= SUMMARY_HEIGHT, "{lines:#?}");
            assert!(lines.iter().all(|line| line.chars().count() <= 80));
            let shortened = lines.iter().filter(|line| line.ends_with('…'));
            assert_eq!(shortened.count(), cut, "{lines:#?}");
        }
    }

    #[test]
    fn no_warning_is_left_out() {
        let lines = fit_with_warnings(12);
        let shown = lines.iter().filter(|line| line.starts_with("note:"));
        assert_eq!(shown.count(), 12);
    }
}
