//! The text that `tribunal verify` prints around its verdict. Each checked history has a
//! `FileReport`, and the text has these parts:
//!
//! 1. A table with a row for each history (`table`).
//! 2. For each history, its counterexample and its notes (`add_details`).
//! 3. A caveat next to a valid verdict (`caveat`).
//! 4. The paths of the HTML reports, or *pages*, if the user asked for them (`pages`).
//!
//! A file in a foreign format may be ambiguous. `verify` then checks several *readings* of it, each
//! with other flags.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use tabled::builder::Builder;
use tribunal_checker::transactions::{Level, Levels};
use tribunal_histories::Format;
use tribunal_judge::detection;
use tribunal_report::run::{DURABILITY, OWN_CHECK};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, Detail, joined, shell_path};
use tribunal_terminal::program;
use tribunal_terminal::units::HumanTime;

use super::joint::ReportText;
use super::report::FileReport;

pub fn report(files: &[FileReport], has_pages: bool, detail: Detail) -> ReportText {
    let mut rows = table(files);
    add_details(&mut rows, files, detail);
    let invalid = files.iter().filter(|it| it.verdict == Conclusion::Invalid);
    ReportText {
        rows,
        caveat: caveat(files),
        pages: if has_pages {
            pages(files)
        } else {
            String::new()
        },
        // `again` is the command to type next. Prefer the one that shows a violation.
        again: invalid.chain(files).find_map(|file| file.again.clone()),
    }
}

/// Returns the caveat for a valid verdict, if few of the operations in some file succeeded.
fn caveat(files: &[FileReport]) -> Option<String> {
    let count = files.iter().filter(|it| it.few_effects.is_some()).count();
    match files {
        [only] => only.few_effects.clone(),
        _ if count == 0 => None,
        _ => Some(format!(
            "few operations took effect in {count} of {} files",
            files.len()
        )),
    }
}

/// Returns a line for each violation, with the path of its HTML report or the reason why it has
/// none.
fn pages(files: &[FileReport]) -> String {
    // A violation under faults that the system does not claim to survive does not make the verdict
    // invalid, but it still has a page.
    let has_violation =
        |file: &&FileReport| file.verdict == Conclusion::Invalid || file.page.is_some();
    let line = |file: &FileReport| match &file.page {
        Some(page) => format!("report:  {}\n", page.display()),
        None if file.checker == detection::NAME => {
            let why = "its report.html shows whom the nodes suspected";
            format!("no HTML report of {}: {why}\n", file.file.display())
        }
        None if file.checker == DURABILITY => format!(
            "no separate HTML report of {}: its report.html shows the lost write\n",
            file.file.display()
        ),
        None if file.checker == OWN_CHECK => {
            format!(
                "no HTML report of {}: a checker of your own names no operations\n",
                file.file.display()
            )
        }
        // The page could not be written, and that error was already reported.
        None => String::new(),
    };
    let lines = files.iter().filter(has_violation).map(line);
    let text = lines.reduce(|text, line| text + &line);
    text.unwrap_or("report:  none, because there is no violation\n".to_owned())
}

/// Returns the table of the histories. Two columns appear only if some file needs them: the format
/// of a file that is not Tribunal's own, and the verdict that a run has recorded in its folder.
fn table(files: &[FileReport]) -> String {
    let mut rows = Builder::default();
    let mut titles = vec!["file", "operations", "keys", "spec", "time", "verdict"];
    let has_format_column = files.iter().any(|file| file.format != Format::Jsonl.name());
    if has_format_column {
        titles.insert(1, "read as");
    }
    let has_run_column = files.iter().any(|file| file.recorded.is_some());
    titles.extend(has_run_column.then_some("in its run"));
    rows.push_record(titles);
    for file in files {
        let recorded = file.recorded.as_ref();
        let recorded = recorded.map(|recorded| recorded.verdict.word());
        let mut row = vec![
            file.name(),
            file.operations.to_string(),
            file.keys.to_string(),
            file.spec.to_owned(),
            HumanTime::secs(file.seconds).to_string(),
            file.verdict.to_string(),
        ];
        if has_format_column {
            row.insert(1, file.format.to_owned());
        }
        row.extend(has_run_column.then(|| recorded.unwrap_or("–").to_owned()));
        rows.push_record(row);
    }
    format!("{}\n", output::table(rows))
}

/// Appends the counterexample and the notes of each history to `text`.
fn add_details(text: &mut String, files: &[FileReport], detail: Detail) {
    for file in files {
        let name = file.name();
        if let Some(counterexample) = &file.shown {
            let broken = match file.checker {
                "linearizability" => "is not linearizable".to_owned(),
                "isolation" => format!("is not {}", file.spec),
                DURABILITY => "has lost writes".to_owned(),
                OWN_CHECK => "fails its own checker".to_owned(),
                _ => format!("fails the check {}", file.spec),
            };
            let says = file.says.as_deref().unwrap_or_default();
            let evidence = file.anomalies.show(counterexample, detail, output::width());
            let _ = writeln!(text, "\n{name} {broken}:\n{says}\n{evidence}");
            text.extend(file.levels.as_ref().map(levels_text));
        }

        // For a log in the user's own layout, show some sample lines as they were understood.
        if !file.understood.is_empty() {
            let lines = joined(&file.understood, "\n  ");
            let _ = writeln!(text, "\n{name} was read like this:\n  {lines}");
        }

        let mut note = |note: String| *text += &format!("\n{name}: {note}\n");
        // If the readings have different verdicts, `file.reason` names the flags to choose from. Do
        // not suggest further flags then.
        let suggests_flags = file.readings.is_empty();
        if !file.joined_files.is_empty() && suggests_flags {
            note("checked as one history; `--files apart` checks each file alone".to_owned());
        }
        if let Some(staleness) = file.staleness.filter(|_| file.verdict == Conclusion::Valid) {
            note(staleness.to_string());
        }
        if let Some(reason) = &file.reason {
            note(format!("unknown: {reason}"));
        }
        // The file names no specification, so `verify` has chosen one.
        if let Some(because) = file.because.as_ref().filter(|because| !because.is_empty()) {
            let spec = file.spec;
            let flag = match file.checker {
                "isolation" => "--level",
                _ => "--spec",
            };
            note(format!(
                "checked as {spec}, because {because}; choose another with {flag}"
            ));
        }
        if !file.left_out.is_empty() && suggests_flags {
            let names = file.left_out.join("`, `");
            note(format!(
                "unknown fields were ignored: `{names}`; \
                 --field NAME=WHAT says what one means: client, key, value, …"
            ));
        }
        // With a single file, `caveat` puts this next to the verdict.
        if let Some(few) = &file.few_effects
            && files.len() > 1
        {
            note(few.clone());
        }
        let differs = file.recorded.as_ref().and_then(|it| it.differs.as_ref());
        for said in file.warning.iter().chain(differs) {
            note(said.clone());
        }
    }
}

/// Returns the `verify` command for these files. A pipe cannot be read again, so `…` stands for the
/// command that fed it.
pub fn command(files: &[PathBuf]) -> String {
    match files {
        [file] if file == Path::new("-") || file.starts_with("/dev") => {
            format!("… | {} verify -", program::name())
        }
        _ => {
            let files = joined(files.iter().map(|it| shell_path(it)), " ");
            format!("{} verify {files}", program::name())
        }
    }
}

fn levels_text(levels: &Levels) -> String {
    let names = |levels: &[Level]| joined(levels.iter().map(|level| level.name()), ", ");
    let hold = match levels.hold.is_empty() {
        true => "No isolation level is known to hold.".to_owned(),
        false => format!("Strongest levels that hold: {}", names(&levels.hold)),
    };
    let broken = names(&levels.broken);
    format!("\n{hold}\nWeakest levels that are violated: {broken}\n")
}
