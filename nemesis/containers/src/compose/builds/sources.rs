//! Finds the local files that a build reads, and the runs of Tribunal among them. `table` is a
//! service's table `build`.
//!
//! A run has the logs and the data of nodes. No build may receive it, or `COPY . .` would put it
//! into the image. Earlier commands may have had any `--out`, so a run is known by its own folder.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde_json::Value as Json;

/// The default folder of runs.
const RUNS: &str = "tribunal-runs";

/// Folders that change without an edit.
const DERIVED_FOLDERS: [&str; 3] = [".git", "__pycache__", ".pytest_cache"];

#[derive(Default)]
pub(super) struct Sources {
    /// A line with the size, mode and modification time of each file, except those of runs.
    pub(super) listing: String,
    /// The runs, the links to them, and the folders that hold nothing else.
    pub(super) runs: Vec<PathBuf>,
}

impl Sources {
    pub(super) fn of(table: &Json) -> Sources {
        let others = additional_contexts(table).map(PathBuf::from);
        let contexts = others
            .filter(|it| it.is_absolute())
            .chain(context_of(table));

        let mut sources = Sources::default();
        for context in contexts.filter_map(|it| it.canonicalize().ok()) {
            sources.add_entries(&context);
        }
        sources
    }

    /// Adds everything in a folder. Returns whether it has runs, and nothing else.
    fn add_entries(&mut self, folder: &Path) -> bool {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        paths.sort();

        let mut has_only_runs = !paths.is_empty();
        for path in paths {
            has_only_runs &= self.add(path);
        }
        has_only_runs
    }

    /// Adds a file or a folder. Returns whether it belongs to the runs.
    fn add(&mut self, path: PathBuf) -> bool {
        let Ok(about) = fs::symlink_metadata(&path) else {
            return false;
        };
        if !about.is_file() && is_run(&path) {
            self.runs.push(path);
            return true;
        }
        if !about.is_dir() {
            let state = (about.len(), about.mode(), about.mtime(), about.mtime_nsec());
            self.listing += &format!("{path:?} {state:?}\n");
            return false;
        }
        if DERIVED_FOLDERS.iter().any(|name| path.ends_with(name)) {
            return false;
        }

        let runs_before = self.runs.len();
        let has_only_runs = self.add_entries(&path);
        if has_only_runs {
            self.runs.truncate(runs_before);
            self.runs.push(path);
        }
        has_only_runs
    }
}

/// Returns whether a folder, or the target of a link, is a run or the default folder of runs.
fn is_run(path: &Path) -> bool {
    let target = fs::read_link(path);
    let name = target
        .as_deref()
        .unwrap_or(path)
        .file_name()
        .unwrap_or_default();
    if path.ends_with(RUNS) || is_name_of_run(&name.to_string_lossy()) {
        return true;
    }

    // The user may have renamed a run. A campaign file by itself can be a source.
    let has = |name: &str| path.join(name).exists();
    has("crashes.json") && has("nodes") || has("campaign.toml") && has("history.jsonl")
}

/// Recognises names such as `shop-0007-seed42`, `shop-0007-path` and `shop-0007-crashes`.
fn is_name_of_run(name: &str) -> bool {
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    let [ending, number, _system] = Vec::from_iter(name.rsplitn(3, '-'))[..] else {
        return false;
    };

    let has_ending =
        matches!(ending, "path" | "crashes") || ending.strip_prefix("seed").is_some_and(is_number);
    has_ending && number.len() >= 4 && is_number(number)
}

/// Returns the folder from which a service is built, or `None` if the context is a URL.
fn context_of(table: &Json) -> Option<PathBuf> {
    let context = PathBuf::from(table["context"].as_str()?);
    context.is_absolute().then_some(context)
}

pub(super) fn additional_contexts(table: &Json) -> impl Iterator<Item = &str> {
    let contexts = table["additional_contexts"]
        .as_object()
        .into_iter()
        .flatten();
    contexts.filter_map(|(_, place)| place.as_str())
}

/// Returns the path of the Dockerfile, unless it is inline or remote.
pub(super) fn dockerfile_of(table: &Json) -> Option<PathBuf> {
    if table["dockerfile_inline"].is_string() {
        return None;
    }
    Some(context_of(table)?.join(table["dockerfile"].as_str().unwrap_or("Dockerfile")))
}

/// Returns the text of the Dockerfile, or an empty one if it cannot be read here.
pub(super) fn read_dockerfile(table: &Json) -> String {
    match dockerfile_of(table) {
        Some(path) => fs::read_to_string(path).unwrap_or_default(),
        None => table["dockerfile_inline"]
            .as_str()
            .unwrap_or_default()
            .to_owned(),
    }
}

/// Returns whether the Dockerfile is a local file that does not exist. Docker also takes one whose
/// name is in lower case.
pub(super) fn are_missing(table: &Json) -> bool {
    dockerfile_of(table)
        .is_some_and(|path| !path.exists() && !path.with_file_name("dockerfile").exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edit_changes_the_listing_and_a_run_does_not() {
        let folder = tempfile::tempdir().unwrap();
        let context = folder.path().canonicalize().unwrap();
        let write = |name: &str, text: &str| {
            let path = context.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
            Sources::of(&serde_json::json!({ "context": context }))
        };

        write("tests/campaign.toml", "");
        let first = write("tests/app.py", "1").listing;
        std::os::unix::fs::symlink("shop-0001-seed7", context.join("tests/latest")).unwrap();
        write("tribunal-runs/index.html", "");
        write("tests/shop-0001-seed7/campaign.toml", "");
        write("out/night/my-shop-0002-crashes/nodes/1/log", "");
        write("bug/campaign.toml", "");

        let sources = write("bug/history.jsonl", "");
        assert_eq!(sources.listing, first);
        let runs = [
            "bug",
            "out",
            "tests/latest",
            "tests/shop-0001-seed7",
            "tribunal-runs",
        ];
        assert_eq!(sources.runs, runs.map(|name| context.join(name)));

        assert_ne!(write("tests/app.py", "12").listing, first);
    }
}
