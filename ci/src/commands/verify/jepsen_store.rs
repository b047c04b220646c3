//! The folder `store` of Jepsen and Maelstrom. It has a folder for each test, and in it one for each
//! run: `store/g-counter/20240919T135346.375+0530/history.edn`.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use tribunal_adapter::log_tail::lossy_lines;
use tribunal_checker::checkers::Checker;
use tribunal_checker::crdt::CrdtKind;
use tribunal_checker::transactions::Level;
use tribunal_histories::History;

use crate::commands::input::{JEPSEN_HISTORIES, JEPSEN_LOG, history_in};

/// The number of bytes of the log that are searched for the test's options. They come first, and
/// take about 10 kB.
const OPTIONS_BYTES_MAX: u64 = 1 << 20;

/// Returns the runs in a store, in the store's parent folder, or in the folder of one of its tests,
/// oldest first within each test. Empty for any other path, and for the folder of a single run.
pub fn runs_in(folder: &Path) -> Vec<PathBuf> {
    if history_in(folder).is_some() {
        return Vec::new();
    }

    let store = folder.join("store");
    if store.is_dir() {
        return runs_in(&store);
    }

    let mut runs = Vec::new();
    for inner in folders_in(folder) {
        if is_run(&inner) {
            runs.push(inner);
        } else {
            runs.extend(folders_in(&inner).into_iter().filter(|it| is_run(it)));
        }
    }

    // In a copy of a store, the links `latest` and `current` have become folders.
    let is_link = |run: &PathBuf| run.ends_with("latest") || run.ends_with("current");
    if !runs.iter().all(is_link) {
        runs.retain(|run| !is_link(run));
    }
    runs
}

/// Returns whether a folder holds a run with a history. A run that broke off before its analysis
/// has only a log.
fn is_run(folder: &Path) -> bool {
    let mut histories = JEPSEN_HISTORIES.iter();
    histories.any(|name| folder.join(name).is_file())
}

/// Returns the subfolders in order, without links, since `latest` and `current` repeat other runs.
fn folders_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut folders: Vec<PathBuf> = folders.map(|entry| entry.path()).collect();
    folders.sort_unstable();
    folders
}

/// The options of a test that its history does not show.
#[derive(Debug, Default, PartialEq)]
pub struct JepsenTest {
    /// The name of the test. Maelstrom names a test after its workload.
    name: Option<String>,
    /// The isolation levels that Elle checked.
    models: Vec<String>,
}

impl JepsenTest {
    /// Reads the test's options from the log next to a history. Without a log, the name comes from
    /// the folder above the run's.
    pub fn of_history(path: &Path) -> JepsenTest {
        let mut names = JEPSEN_HISTORIES.iter().chain([&JEPSEN_LOG]);
        if !names.any(|name| path.ends_with(name)) {
            return JepsenTest::default();
        }
        // The path may lead through `latest`.
        let Ok(path) = path.canonicalize() else {
            return JepsenTest::default();
        };

        let log = File::open(path.with_file_name(JEPSEN_LOG));
        let mut test = log.map(JepsenTest::from_log).unwrap_or_default();
        if test.name.is_none() {
            let folder = path.ancestors().nth(2).and_then(Path::file_name);
            test.name = folder.map(|name| name.to_string_lossy().into_owned());
        }
        test
    }

    /// Parses the test's options from its log. Jepsen prints the test as a map, with each option at
    /// the start of a line. A long value continues in the next lines.
    fn from_log(log: impl Read) -> JepsenTest {
        let lines = lossy_lines(log.take(OPTIONS_BYTES_MAX)).map_while(Result::ok);
        let lines = lines.skip_while(|line| !line.ends_with("Running test:"));
        let lines: Vec<String> = lines.skip(1).take_while(|line| !line.is_empty()).collect();
        let options = lines.join("\n").replacen('{', "\n ", 1);

        let mut test = JepsenTest::default();
        for option in options.split("\n :") {
            let is_separator =
                |letter: char| letter.is_whitespace() || "\":,()[]#{}".contains(letter);
            let mut words = option.split(is_separator).filter(|word| !word.is_empty());
            match words.next() {
                Some("name") => test.name = Some(words.collect::<Vec<_>>().join(" ")),
                Some("consistency-models") => test.models = words.map(str::to_owned).collect(),
                _ => {}
            }
        }
        test
    }

    /// Returns the convergence checker for those of Maelstrom's workloads whose operations also fit
    /// a linearizable object. Notes the reason in the history.
    pub fn converging_checker(&self, history: &mut History) -> Option<Checker> {
        let name = self.name.as_deref()?;
        let kind = match name {
            "broadcast" | "g-set" => CrdtKind::Set,
            "g-counter" | "pn-counter" => CrdtKind::Counter,
            _ => return None,
        };
        // `because` says why the workload was guessed, so it is set only for a file without our
        // header.
        let is_foreign = history.because.is_some();
        let fits = |f: &str| matches!(f, "add" | "read");
        if !is_foreign || !history.client_events().all(|event| fits(&event.f)) {
            return None;
        }

        history.because = Some(format!("it is a run of Maelstrom's {name}"));
        Some(Checker::Converging(kind))
    }

    /// Returns whether responses must be compared as they are, and never decoded. That applies to
    /// Maelstrom's key-value workload, whose nodes must return values exactly as they got them.
    pub fn is_literal(&self) -> bool {
        self.name.as_deref() == Some("lin-kv")
    }

    /// Returns the isolation level that the run asked for. Notes the reason in the history, or
    /// warns if no single level covers the request.
    pub fn level(&self, history: &mut History) -> Option<Level> {
        if self.models.is_empty() {
            return None;
        }
        let asked = format!("its {JEPSEN_LOG} asks for {}", self.models.join(" and "));

        let levels: Vec<Level> = self.models.iter().flat_map(|name| name.parse()).collect();
        let covers_all = |level: &&Level| {
            levels.len() == self.models.len() && levels.iter().all(|other| level.implies(*other))
        };
        let level = levels.iter().find(covers_all).copied();
        match level {
            Some(_) => history.because = Some(asked),
            None => history.warnings.push(format!(
                "{asked}, which is not one of Tribunal's levels; choose one with --level"
            )),
        }
        level
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: &str = "\
2026-01-05 10:00:00,100{GMT}\tINFO\t[jepsen test runner] jepsen.core: Running test:
{:consistency-models
 [:read-committed
  :serializable]
 :db
 {:name \"inner\"}
 :name \"txn-list-append\"
 :topology :grid}

2026-01-05 10:00:01,100{GMT}\tINFO\t[jepsen test runner] jepsen.db: Tearing down DB
 :name \"later\"
";

    #[test]
    fn the_log_names_the_test_and_its_levels() {
        let test = JepsenTest::from_log(LOG.as_bytes());
        assert_eq!(test.name.as_deref(), Some("txn-list-append"));
        assert_eq!(test.models, ["read-committed", "serializable"]);
        assert_eq!(
            test.level(&mut History::default()),
            Some(Level::Serializable)
        );
    }

    #[test]
    fn a_level_that_is_unknown_is_a_warning() {
        let log = LOG.replace(":serializable", ":update-atomic");
        let mut history = History::default();
        assert_eq!(
            JepsenTest::from_log(log.as_bytes()).level(&mut history),
            None
        );
        assert!(history.warnings[0].contains("update-atomic"));
    }
}
