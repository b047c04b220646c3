//! The results of a suite on the terminal: a line for each entry as it ends, and a summary.

use std::path::Path;
use std::time::Duration;

use tribunal_terminal::exit::{Conclusion, first_lines};
use tribunal_terminal::output::{self, OutputFormat, joined, shell_path};

use super::file::SuiteEntry;
use super::runner::{Ending, EntryResult};
use super::{bug_table, count};

pub fn start_line(count: usize, left_out: usize) -> String {
    let entries = entry_count(count);
    match left_out {
        0 => format!("    Starting {entries}"),
        _ => format!("    Starting {entries}, {left_out} left out"),
    }
}

fn entry_count(count: usize) -> String {
    match count {
        1 => "1 entry".to_owned(),
        _ => format!("{count} entries"),
    }
}

pub fn print_result(item: &EntryResult, format: OutputFormat) {
    eprintln!("{}", result_line(item));
    for note in &item.notes {
        eprintln!("             note: {note}");
    }
    if item.conclusion() == Conclusion::Valid {
        return;
    }
    for detail in details(item) {
        eprintln!("             {detail}");
    }
    // On GitHub, print the failure as an annotation too.
    if std::env::var_os("GITHUB_ACTIONS").is_some() && format == OutputFormat::Human {
        // A failed write does not matter: the summary shows the failure too.
        let _ = output::print_line(&annotation(item));
    }
}

fn result_line(item: &EntryResult) -> String {
    let word = match item.conclusion() {
        Conclusion::Valid => "PASS",
        Conclusion::Invalid => "FAIL",
        Conclusion::Unknown => "UNKNOWN",
    };
    let (seconds, name, outcome) = (item.seconds, &item.name, outcome(item));
    format!("{word:>12} [{seconds:>8.3}s] {name} ({outcome})")
}

pub fn outcome(item: &EntryResult) -> String {
    // An entry with `at_least = 0` expects nothing: any verdict passes.
    let expected = match item.expects_nothing() || item.verdict == Ending::Verdict(item.expected) {
        true => String::new(),
        false => format!(", expected {}", item.expected),
    };
    let seeds = item.seeds.map(|seeds| {
        let (met, run, least) = (seeds.met, seeds.run, seeds.at_least);
        format!(" with {met} of {run} seeds, {least} needed")
    });
    format!("{}{expected}{}", item.verdict, seeds.unwrap_or_default())
}

/// Returns the lines that explain a failed entry: its differences from the baseline, the reason,
/// the command and the folder.
pub fn details(item: &EntryResult) -> Vec<String> {
    let mut details = item.changed.clone();
    // The reason may contain a long counterexample, so show only its beginning.
    let why = item.reason.as_deref().map(|why| first_lines(why, 13));
    details.extend(why.iter().flat_map(|why| why.lines().map(str::to_owned)));
    details.push(item.command.clone());
    details.extend(item.run.as_deref().map(shell_path));
    details
}

/// Formats a failure as an error annotation, which GitHub shows next to the change.
fn annotation(item: &EntryResult) -> String {
    let escape = |text: &str| {
        text.replace('%', "%25")
            .replace('\r', "%0D")
            .replace('\n', "%0A")
    };
    let title = escape(&item.name).replace([':', ','], " ");
    let text = format!("{}\n{}", outcome(item), details(item).join("\n"));
    format!("::error title={title}::{}", escape(&text))
}

pub fn list(entries: &[SuiteEntry]) -> String {
    let lines = entries.iter().map(|entry| {
        let tags = match entry.tags.is_empty() {
            true => String::new(),
            false => format!(" [{}]", entry.tags.join(", ")),
        };
        // With `at_least = 0`, any verdict passes, and the entry only counts the seeds that have
        // the expected one.
        let expected = match entry.at_least {
            Some(0) => format!("counts {} verdicts", entry.expected),
            _ => format!("expects {}", entry.expected),
        };
        format!("{}: {expected}{tags}", entry.name)
    });
    joined(lines, "\n")
}

/// Returns the counts of results, and the entries that need attention.
pub fn summary(items: &[EntryResult], page: Option<&Path>, time: Duration) -> String {
    let is_run = |item: &&EntryResult| item.verdict != Ending::NotRun;
    let not_run = items.len() - items.iter().filter(is_run).count();
    let mut text = format!(
        "------------\n     Summary [{:>8.3}s] {}: {} passed, {} failed, {} unknown, {not_run} not run",
        time.as_secs_f64(),
        entry_count(items.len()),
        count(items, Conclusion::Valid),
        count(items, Conclusion::Invalid),
        count(items, Conclusion::Unknown) - not_run,
    );
    for item in items.iter().filter(is_run) {
        if item.conclusion() != Conclusion::Valid {
            text += &format!("\n{}", result_line(item));
        }
    }
    let (table, smallest) = (bug_table::table(items), bug_table::smallest_runs(items));
    let page = page.map(|page| format!("report: {}", page.display()));
    let parts = [Some(text), table, smallest, page];
    joined(parts.into_iter().flatten(), "\n\n")
}
