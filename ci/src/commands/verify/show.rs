//! The results of `verify` as text.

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
    let invalid = files.iter().filter(|it| it.verdict == Conclusion::Invalid);
    ReportText {
        rows: rows(files, detail),
        caveat: caveat(files),
        pages: String::from_iter(has_pages.then(|| pages(files))),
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

fn pages(files: &[FileReport]) -> String {
    // A violation beyond the contract refutes nothing, but it still has a page.
    let is_drawn = |file: &&FileReport| file.verdict == Conclusion::Invalid || file.page.is_some();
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
        // The error was already reported.
        None => String::new(),
    };
    let lines = files.iter().filter(is_drawn).map(line);
    let text = lines.reduce(|text, line| text + &line);
    text.unwrap_or("report:  none, because there is no violation\n".to_owned())
}

fn rows(files: &[FileReport], detail: Detail) -> String {
    let mut rows = Builder::default();
    let mut titles = vec!["file", "operations", "keys", "spec", "time", "verdict"];
    let are_foreign = files.iter().any(|file| file.format != Format::Jsonl.name());
    if are_foreign {
        titles.insert(1, "read as");
    }
    let are_runs = files.iter().any(|file| file.recorded.is_some());
    titles.extend(are_runs.then_some("in its run"));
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
        if are_foreign {
            row.insert(1, file.format.to_owned());
        }
        row.extend(are_runs.then(|| recorded.unwrap_or("–").to_owned()));
        rows.push_record(row);
    }
    let mut text = format!("{}\n", output::table(rows));
    // After the table, show each file's counterexample and notes.
    for file in files {
        let name = file.name();
        if let Some(witness) = &file.shown {
            let broken = match file.checker {
                "linearizability" => "is not linearizable".to_owned(),
                "isolation" => format!("is not {}", file.spec),
                DURABILITY => "has lost writes".to_owned(),
                OWN_CHECK => "fails its own checker".to_owned(),
                _ => format!("fails the check {}", file.spec),
            };
            let says = file.says.as_deref().unwrap_or_default();
            let evidence = file.anomalies.show(witness, detail, output::width());
            let _ = writeln!(text, "\n{name} {broken}:\n{says}\n{evidence}");
            text.extend(file.levels.as_ref().map(levels_text));
        }
        if !file.understood.is_empty() {
            let lines = joined(&file.understood, "\n  ");
            let _ = writeln!(text, "\n{name} was read like this:\n  {lines}");
        }
        let mut note = |note: String| text += &format!("\n{name}: {note}\n");
        // `readings` lists the verdicts of several interpretations, if they differ. The reason then
        // already names the flags to choose from.
        if !file.joined_files.is_empty() && file.readings.is_empty() {
            note("checked as one history; `--files apart` checks each file alone".to_owned());
        }
        if let Some(staleness) = file.staleness.filter(|_| file.verdict == Conclusion::Valid) {
            note(staleness.to_string());
        }
        if let Some(reason) = &file.reason {
            note(format!("unknown: {reason}"));
        }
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
        if !file.left_out.is_empty() && file.readings.is_empty() {
            let names = file.left_out.join("`, `");
            note(format!(
                "unknown fields were ignored: `{names}`; \
                 --field NAME=WHAT says what one means: client, key, value, …"
            ));
        }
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
    text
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
