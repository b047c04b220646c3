//! The *pending* runs of a part: those that have begun, but whose results are not in its file yet.
//!
//! A run may see a violation minutes before it has its verdict, and a kill in between must not lose
//! it. So three things are on disk in time:
//!
//! 1. Before a run, the part creates a list next to its file, with the row that a failure would get.
//! 2. The run adds its folder to that list.
//! 3. The run saves a [`Sighting`] in its folder as soon as it sees a violation.
//!
//! The part removes the list once it has saved the result. Whoever reads the part's file takes the
//! violations from the lists that are left.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex};

use serde::{Deserialize, Serialize};
use tribunal_terminal::exit::{Conclusion, first_lines, write_error};
use tribunal_terminal::output::shell_path;
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_terminal::program;

use super::files::SIGHTING;
use super::part_lock::PartLock;
use super::saved::SavedReport;
use super::summary::{FailureGroup, ResultRow};

/// The environment variable with which a suite hands a list to the command of an entry.
pub const VARIABLE: &str = "TRIBUNAL_PENDING_RUNS";

/// The list to which this process adds its runs.
static OWN_LIST: LazyLock<Mutex<Option<PathBuf>>> =
    LazyLock::new(|| Mutex::new(std::env::var_os(VARIABLE).map(PathBuf::from)));

/// A violation that a run has seen, before its verdict.
#[derive(Serialize, Deserialize)]
pub struct Sighting {
    /// Invalid, or unknown if the run might still have found an excuse.
    pub verdict: Conclusion,
    pub says: String,
}

impl Sighting {
    /// Saves this in the folder of a run, unless that has a sighting of the same or a worse verdict.
    pub fn save(&self, run: &Path) -> anyhow::Result<()> {
        if Sighting::read(run).is_some_and(|earlier| earlier.verdict >= self.verdict) {
            return Ok(());
        }
        let text = serde_json::to_string(self)?;
        output_file::write(&run.join(SIGHTING), FileKind::Sighting, &text)
    }

    fn read(run: &Path) -> Option<Sighting> {
        serde_json::from_slice(&fs::read(run.join(SIGHTING)).ok()?).ok()
    }

    /// Returns the violation of a run: from its verdict, or else from what it has seen.
    fn of_run(run: &Path) -> Option<Sighting> {
        let Some(report) = SavedReport::of_run(run).or_else(|| SavedReport::of_crashes(run)) else {
            return Sighting::read(run);
        };
        let verdict = report.verdict.filter(|it| *it == Conclusion::Invalid)?;
        let says = first_lines(&report.explain().unwrap_or_default(), 1);
        Some(Sighting { verdict, says })
    }
}

/// The first line of a list. Each further line has the folder of a run, as a JSON string.
#[derive(Serialize, Deserialize)]
struct ListHead {
    system: String,
    row: ResultRow,
}

/// A list of pending runs: one run of a soak, or all runs of one entry of a suite.
pub struct PendingRuns {
    file: PathBuf,
}

impl PendingRuns {
    /// Creates an empty list. `number` tells apart the lists of entries that run at the same time.
    pub fn create(
        lock: &PartLock,
        number: usize,
        system: String,
        row: ResultRow,
    ) -> anyhow::Result<PendingRuns> {
        let folder = lists_folder(lock.part_file());
        fs::create_dir_all(&folder).map_err(|error| write_error(&folder, &error))?;

        let file = std::path::absolute(folder.join(number.to_string()))?;
        let head = serde_json::to_string(&ListHead { system, row })?;
        output_file::write(&file, FileKind::InOwnFolder, &(head + "\n"))?;
        Ok(PendingRuns { file })
    }

    /// Returns the lists that an earlier start, or one that still runs, has left for a part.
    pub fn of_part(part_file: &Path) -> Vec<PendingRuns> {
        let entries = fs::read_dir(lists_folder(part_file)).into_iter().flatten();
        let files = entries.flatten().map(|entry| entry.path());
        files.map(|file| PendingRuns { file }).collect()
    }

    pub fn file(&self) -> &Path {
        &self.file
    }

    /// Makes this the list to which [`add_own_run`] adds.
    pub fn receive_own_runs(&self) {
        *OWN_LIST.lock().expect("no holder panics") = Some(self.file.clone());
    }

    /// Removes the list. Call this only when the results of its runs are saved.
    pub fn remove(self) {
        // A list that stays only repeats a result.
        let _ = fs::remove_file(&self.file);
        // This fails while the part has other lists.
        let _ = self.file.parent().map(fs::remove_dir);
    }

    /// Returns the folders of the runs that still exist.
    pub fn runs(&self) -> Vec<PathBuf> {
        let text = fs::read_to_string(&self.file).unwrap_or_default();
        let recorded = text
            .lines()
            .skip(1)
            .flat_map(serde_json::from_str::<PathBuf>);
        // The part's folder may have been copied from another host, where it had another path.
        let out = self.file.ancestors().nth(2).unwrap_or(Path::new(""));
        let locate = |run: PathBuf| {
            let copy = out.join(run.file_name()?);
            [copy, run].into_iter().find(|it| it.is_dir())
        };
        recorded.filter_map(locate).collect()
    }

    /// Returns the worst violation that one of the runs has seen.
    pub fn violation(&self) -> Option<FailureGroup> {
        let text = fs::read_to_string(&self.file).ok()?;
        let ListHead { system, row } = serde_json::from_str(text.lines().next()?).ok()?;
        let with_sighting = |run: PathBuf| Some((Sighting::of_run(&run)?, run));
        let seen = self.runs().into_iter().filter_map(with_sighting);
        let (Sighting { verdict, says }, run) = seen.max_by_key(|(it, _)| it.verdict)?;

        let replay = format!("{} replay {}", program::name(), shell_path(&run));
        Some(FailureGroup {
            system,
            kind: "a violation in a run that did not come to its end".to_owned(),
            verdict,
            runs: vec![ResultRow {
                why: says,
                run,
                replay,
                ..row
            }],
        })
    }
}

/// Adds a run that has just begun to the list of this process, if it has one.
pub fn add_own_run(run: &Path) -> anyhow::Result<()> {
    let Some(list) = OWN_LIST.lock().expect("no holder panics").clone() else {
        return Ok(());
    };
    let line = serde_json::to_string(&run.to_string_lossy())? + "\n";
    append_durably(&list, &line).map_err(|error| write_error(&list, &error))
}

fn append_durably(path: &Path, line: &str) -> io::Result<()> {
    let mut file = File::options().append(true).open(path)?;
    file.write_all(line.as_bytes())?;
    file.sync_all()
}

fn lists_folder(part_file: &Path) -> PathBuf {
    part_file.with_extension("pending")
}
