//! The results of `verify` as text.

use std::fmt::Write;
use std::path::Path;

use tabled::builder::Builder;
use tribunal_checker::transactions::{Level, Levels};
use tribunal_histories::Format;

use super::FileReport;
use super::joint::JointReport;
use crate::campaign::checks::detection;
use crate::exit::Conclusion;
use crate::output::{self, joined, shell_path};
use crate::program;
use crate::units::HumanTime;

pub fn report(report: &JointReport<FileReport>, html: Option<&Path>) -> String {
    let (verdict, of) = (report.verdict, &report.own.files);
    let (files, pages, next) = (files(of), pages(of, html), next_command(of));
    format!("{files}\nverdict: {verdict}\n{pages}{next}")
}

pub fn pages(files: &[FileReport], html: Option<&Path>) -> String {
    if html.is_none() {
        return String::new();
    }
    // A violation beyond the contract refutes nothing, but it still has a page.
    let is_drawn = |file: &&FileReport| file.verdict == Conclusion::Invalid || file.page.is_some();
    let mut refuted = files.iter().filter(is_drawn).peekable();
    if refuted.peek().is_none() {
        return "page:    none, because nothing was refuted\n".to_owned();
    }
    let mut text = String::new();
    for file in refuted {
        let _ = match &file.page {
            Some(page) => writeln!(text, "page:    {}", page.display()),
            None if file.checker == detection::NAME => {
                let why = "its report.html shows whom the nodes suspected";
                writeln!(text, "no page of {}: {why}", file.file.display())
            }
            // The error was already reported.
            None => Ok(()),
        };
    }
    text
}

pub fn files(files: &[FileReport]) -> String {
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
            file.file.display().to_string(),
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
    for file in files {
        let name = file.file.display();
        if let Some(witness) = &file.shown {
            let broken = match file.checker {
                "linearizability" => "is not linearizable".to_owned(),
                "isolation" => format!("is not {}", file.spec),
                _ => format!("fails the check {}", file.spec),
            };
            let says = file.says.as_deref().unwrap_or_default();
            let _ = write!(text, "\n{name} {broken}:\n{says}\n{witness}");
            text.extend(file.levels.as_ref().map(levels_text));
        }
        let mut note = |note: String| text += &format!("\n{name}: {note}\n");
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
                "the fields `{names}` are unknown and were ignored, because they seem harmless; \
                 --field NAME=WHAT says what one means: client, key, value, …"
            ));
        }
        let differs = file.recorded.as_ref().and_then(|it| it.differs.as_ref());
        for said in file.warning.iter().chain(differs) {
            note(said.clone());
        }
    }
    text
}

fn next_command(files: &[FileReport]) -> String {
    let invalid = |file: &&FileReport| file.verdict == Conclusion::Invalid;
    if let Some(file) = files.iter().find(invalid) {
        let (again, typed) = (again_line(&file.file), &file.typed);
        let page = match file.checker != detection::NAME && file.page.is_none() {
            true => " --html refuted.html",
            false => "",
        };
        return format!("{again}{typed}{page}");
    }
    let mut files = files.iter();
    let limited = files.find_map(|file| Some((file, file.limited.as_ref()?)));
    let Some((file, more)) = limited else {
        return String::new();
    };
    let again = again_line(&file.file);
    match file.engine {
        // Another engine may succeed.
        Some(engine) => {
            let typed = file.typed.replace(&format!(" --engine {engine}"), "");
            format!("{again}{typed}")
        }
        None => format!("{again}{}{more}", file.typed),
    }
}

fn again_line(file: &Path) -> String {
    format!("again:   {}", command(file))
}

/// For input from a pipe, which is gone, `…` stands for the command that produced it.
pub fn command(file: &Path) -> String {
    match file == Path::new("-") || file.starts_with("/dev") {
        true => format!("… | {} verify -", program::name()),
        false => format!("{} verify {}", program::name(), shell_path(file)),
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
