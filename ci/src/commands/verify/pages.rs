//! The HTML pages that `verify --html` writes for invalid histories.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use tribunal_checker::checkers::CheckerReport;
use tribunal_pages::history_page::{self, HistoryPage, NextCommand, PageFact, PageInfo};
use tribunal_report::diagnosis::Diagnosis;
use tribunal_report::excerpt::Excerpt;
use tribunal_terminal::exit::read_error;
use tribunal_terminal::output::Detail;
use tribunal_terminal::output_file::{self, FileKind};

use super::load::InputFile;
use super::reading::Reading;

/// The width of the text about the anomalies, in characters. This many fit below the page's drawing
/// of the history in a window of 1,200 pixels.
const STORY_WIDTH: usize = 94;

pub struct PageTarget {
    pub path: PathBuf,
    /// True if several pages share a folder, which is then created when it is needed.
    pub is_one_of_several: bool,
}

/// Returns the path of a page for each of these histories.
pub fn targets(html: &Path, inputs: &[PathBuf]) -> anyhow::Result<Vec<PageTarget>> {
    let target = |path| PageTarget {
        path,
        is_one_of_several: inputs.len() > 1,
    };
    Ok(paths_for(html, inputs)?.into_iter().map(target).collect())
}

/// A single history gets the page `html`; several get pages in that folder. Refuses unwritable
/// paths before the search, which may take minutes.
fn paths_for(html: &Path, inputs: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
    if inputs.len() == 1 {
        if html.is_dir() {
            return Err(FileKind::HistoryPage.error(html, "it is a folder; name a file"));
        }
        output_file::check(html, FileKind::HistoryPage)?;
        return Ok(vec![html.to_owned()]);
    }
    if html.exists() && !html.is_dir() {
        let why = "it is a file; the HTML reports of several histories need a folder";
        return Err(FileKind::HistoryPage.error(html, why));
    }
    let target = |name: &String| html.join(format!("{name}.html"));
    let targets: Vec<PathBuf> = file_names(inputs).iter().map(target).collect();
    for target in targets.iter().filter(|target| target.exists()) {
        output_file::check(target, FileKind::HistoryPage)?;
    }
    Ok(targets)
}

/// Returns a distinct name for each input's page. Repeated names get `-2`, `-3` and so on.
fn file_names(inputs: &[PathBuf]) -> Vec<String> {
    let mut taken = BTreeSet::new();
    let named = |input: &PathBuf| {
        let real = input.canonicalize().ok();
        let mut named = [Some(input), real.as_ref()].into_iter().flatten();
        let stem = named.find_map(|path| match path.is_dir() {
            true => path.file_name(),
            false => path.file_stem(),
        });
        stem.map_or("history".to_owned(), |stem| stem.to_string_lossy().into())
    };
    let free = |name: String| {
        let counted = (2..).map(|count| format!("{name}-{count}"));
        let mut names = std::iter::once(name.clone()).chain(counted);
        names.find(|name| taken.insert(name.clone()))
    };
    inputs.iter().map(named).filter_map(free).collect()
}

/// Writes the page of an invalid history. `reading` holds the options with which it was checked.
pub fn write(
    case: &InputFile,
    judged: &CheckerReport,
    excerpt: &Excerpt<'_>,
    diagnosis: &Diagnosis,
    reading: &Reading,
    target: &PageTarget,
) -> anyhow::Result<()> {
    let proof = judged
        .proof()
        .context("only an invalid history has an HTML report")?;
    let info = page_info(case, reading);
    let page = HistoryPage::of_headline(excerpt, proof, diagnosis, reading.nil, info);
    let mut page = page.map_err(read_error)?;
    // Add the examples of anomalies if they convince by themselves, if the history is about a
    // single object (`page.text` is then set), or if there are several.
    if diagnosis.anomalies.are_complete
        || page.text.is_some()
        || diagnosis.anomalies.examples.len() > 1
    {
        page.anomalies = diagnosis.anomalies.show("", Detail::Full, STORY_WIDTH);
    }

    let path = &target.path;
    let folder = path.parent().filter(|_| target.is_one_of_several);
    let made = folder.map_or(Ok(()), fs::create_dir_all);
    made.map_err(|error| FileKind::HistoryPage.error(path, error))?;
    history_page::write(path, &page)
}

fn page_info(case: &InputFile, reading: &Reading) -> PageInfo {
    let again = reading.to_command(&case.subject.files);
    let file = case.subject.file();
    if file.is_dir()
        && let Ok(plan) = tribunal_campaign::read_plan(file, "verify")
    {
        let mut about = history_page::page_info(&plan, file);
        // The second suggestion is "check it again". Give it the user's flags.
        about.next[1].command = again;
        return about;
    }
    PageInfo {
        title: file.display().to_string(),
        facts: vec![
            PageFact::new("file", file.display()),
            PageFact::new("read as", case.subject.format().name()),
            PageFact::new("checked as", case.judge.name()),
        ],
        next: vec![NextCommand {
            about: "check it again",
            command: again,
        }],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(paths: &[&str]) -> Vec<PathBuf> {
        paths.iter().map(PathBuf::from).collect()
    }

    #[test]
    fn each_input_has_a_page_of_its_own() {
        let inputs = paths(&["a/history.jsonl", "b/history.edn", "history-2", "..x", "/"]);
        let named = ["history", "history-2", "history-2-2", ".", "history-3"];
        assert_eq!(file_names(&inputs), named);
    }

    #[test]
    fn an_unwritable_page_is_refused_beforehand() {
        let folder = tempfile::tempdir().expect("a folder");
        let inputs = paths(&["a.jsonl", "b.jsonl"]);
        let history = folder.path().join("a.jsonl");
        fs::write(&history, "{}").expect("the folder is mine");
        let refused = |html: &Path, inputs: &[PathBuf]| {
            paths_for(html, inputs)
                .expect_err("it cannot be written")
                .to_string()
        };
        assert!(refused(&history, &inputs[..1]).contains("was not written by tribunal"));
        assert!(refused(folder.path(), &inputs[..1]).contains("name a file"));
        assert!(refused(&history, &inputs).contains("need a folder"));
        let nowhere = folder.path().join("none/page.html");
        assert!(refused(&nowhere, &inputs[..1]).contains("No such file"));
        let fresh = folder.path().join("page.html");
        let one = paths_for(&fresh, &inputs[..1]).expect("it can");
        assert_eq!(one, std::slice::from_ref(&fresh));
        assert!(!fresh.exists());
        let pages = folder.path().join("pages");
        let two = paths_for(&pages, &inputs).expect("it can be made");
        assert_eq!(two, [pages.join("a.html"), pages.join("b.html")]);
        assert!(!pages.exists());
    }
}
