//! The result file of one *part* (a shard) of a suite, a soak or a check.
//!
//! `--shard 2/3` splits such a command among hosts. Each part writes its results to a file, and the
//! command `tribunal merge` joins the files into one verdict.
//!
//! A CI scheduler starts a part again when its host is lost, so one part can have several *starts*.
//! Each start reads the file that the previous one left, resumes from there, and overwrites it. A
//! violation need not show a second time, so the file also keeps those of earlier starts. A start
//! saves only under its [`PartLock`], and [`PendingRuns`] cover the time between two saves.

use std::collections::BTreeSet;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::output::shell_path;
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_terminal::units::unix_ms;

use super::files::CAMPAIGN;
use super::part_lock::PartLock;
use super::pending_runs::PendingRuns;
use super::summary::{FailureGroup, ResultRow, Summary};

const FORMAT: u32 = 1;

const ENDING: &str = ".part.json";

/// The results of one part of a suite, a soak or a check, or of a whole one.
#[derive(Serialize, Deserialize)]
pub struct ShardResult<S = Summary> {
    pub format: u32,
    /// The command that was split, such as `suite trial.toml`.
    pub of: String,
    /// The whole command line except `--shard` and `--out`, from which `merge` tells the user how
    /// to run a missing part. Empty if `of` is enough for that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub words: Vec<String>,
    /// A digest of everything that all parts have in common: entries, bounds, options. `merge`
    /// joins only parts with the same digest.
    pub plan: String,
    /// True if the command came to its end.
    pub is_complete: bool,
    /// The number of this part, from 1, and the number of all parts.
    pub shard: (usize, usize),
    pub began_unix_ms: u64,
    pub seconds: f64,
    /// The number of suite entries or searches in all parts together. `merge` expects a result row
    /// for each. 0 if the parts need not have a row for each, as in a soak.
    pub pieces: usize,
    /// The unique states of a check.
    pub states: u64,
    /// The goals that no search of this part reached, or the kinds of fault that took effect in
    /// none of its runs. `merge` reports only those that every part missed.
    pub missed: BTreeSet<String>,
    /// True if a client made a request in some search of this part, and `None` if no search allowed
    /// one. A check without any request has tested too little, so `merge` needs one part with a
    /// request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_requests: Option<bool>,
    #[serde(flatten)]
    pub summary: S,
    /// The rows of the valid entries or searches. Empty for a soak, which records only the number
    /// of its valid runs. `Summary::valid` is not serialized, so the file has the rows here, and
    /// `read` moves them into the summary.
    pub valid: Vec<ResultRow>,
    /// The violations of earlier starts that the summary does not have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_violations: Vec<FailureGroup>,
    /// The state that the command needs to resume where it stopped.
    #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
    pub progress: serde_json::Value,
}

impl<S: Serialize> ShardResult<S> {
    /// Returns the results of the command `of`, with a digest of `plan` and of this program's
    /// version. Without a `shard`, the command is its own only part.
    pub fn new(of: String, plan: impl Hash, shard: Option<(usize, usize)>, summary: S) -> Self {
        let mut hasher = DefaultHasher::new();
        (env!("CARGO_PKG_VERSION"), plan).hash(&mut hasher);
        ShardResult {
            format: FORMAT,
            of,
            words: Vec::new(),
            plan: format!("{:016x}", hasher.finish()),
            is_complete: true,
            shard: shard.unwrap_or((1, 1)),
            began_unix_ms: unix_ms(),
            seconds: 0.0,
            pieces: 0,
            states: 0,
            missed: BTreeSet::new(),
            has_requests: None,
            summary,
            valid: Vec::new(),
            earlier_violations: Vec::new(),
            progress: serde_json::Value::Null,
        }
    }

    /// Locks this part in a folder, which is created if it is missing.
    pub fn lock_in(&self, folder: &Path) -> anyhow::Result<PartLock> {
        PartLock::take(self.file_in(folder))
    }

    fn file_in(&self, folder: &Path) -> PathBuf {
        let of = super::files::name_for(&self.of);
        let ((number, count), plan) = (self.shard, &self.plan[..8]);
        folder.join(format!("{of}-{plan}-{number}-of-{count}{ENDING}"))
    }

    /// Reads the results that an earlier start of the same part has left.
    pub fn read_earlier(&self, lock: &PartLock) -> anyhow::Result<Option<ShardResult>> {
        let file = lock.part_file();
        if !file.exists() {
            return Ok(None);
        }
        let remedy = "to begin this part anew, remove that file";
        match read(file) {
            Ok(earlier) => Ok(Some(earlier)),
            Err(error) => Err(usage(format!("{error}; {remedy}"))),
        }
    }

    /// Copies the violations of an earlier start to `earlier_violations`, so that `merge` reports
    /// them even if this start does not find them again.
    ///
    /// `is_taken_over` selects the results that the caller has put into its own summary, instead of
    /// running them again. These are not copied, because they would be in the file twice.
    pub fn keep_violations_of(
        &mut self,
        earlier: ShardResult,
        is_taken_over: impl Fn(&ResultRow) -> bool,
    ) {
        self.earlier_violations = earlier.earlier_violations;
        // `kinds` are the failed results, grouped by the kind of failure.
        for mut group in earlier.summary.kinds {
            group.runs.retain(|row| !is_taken_over(row));
            if group.verdict == Conclusion::Invalid && !group.runs.is_empty() {
                self.earlier_violations.push(group);
            }
        }
    }

    /// Returns a note for the user if an earlier start found a violation. This start may well end
    /// as valid, and `merge` would then surprise the user by reporting that violation.
    pub fn describe_earlier_violations(&self, lock: &PartLock) -> Option<String> {
        let first = self.earlier_violations.first()?.runs.first()?.title();
        Some(format!(
            "an earlier start of this part has found a violation ({first}), which `merge` will report; \
             to forget it, remove {}",
            shell_path(lock.part_file())
        ))
    }

    /// Reads the state to resume from, or returns `None` if the command has left none.
    pub fn read_progress<T: DeserializeOwned>(&self) -> Option<T> {
        T::deserialize(&self.progress).ok()
    }

    /// Saves results that account for all pending runs, and drops their lists.
    ///
    /// A command also calls this when it begins. Otherwise, if it were killed, `merge` would take
    /// the old file for the result of the new start.
    pub fn save_and_settle(&self, lock: &PartLock) -> anyhow::Result<()> {
        self.save(lock)?;
        let lists = PendingRuns::of_part(lock.part_file());
        lists.into_iter().for_each(PendingRuns::remove);
        Ok(())
    }

    /// Writes the results, in place of those that were saved before.
    pub fn save(&self, lock: &PartLock) -> anyhow::Result<()> {
        let text = serde_json::to_string(self)?;
        output_file::write(lock.part_file(), FileKind::Part, &text)
    }
}

pub type ShardFile = (PathBuf, ShardResult);

/// Reads all parts in these folders. Also returns a message for each folder or file that could not
/// be read.
pub fn read_all(folders: &[PathBuf]) -> anyhow::Result<(Vec<ShardFile>, Vec<String>)> {
    let (mut parts, mut problems, mut found_files) = (Vec::new(), Vec::new(), BTreeSet::new());
    for folder in folders {
        let (mut files, shown) = (Vec::new(), folder.display());
        if let Err(error) = find_files(folder, &mut files) {
            problems.push(format!("cannot read {shown}: {error}"));
        } else if files.is_empty() {
            problems.push(format!("{shown} has no results"));
        }
        files.sort();
        // A folder may be named twice.
        files.retain(|file| {
            found_files.insert(file.canonicalize().unwrap_or_else(|_| file.clone()))
        });
        for file in files {
            match read(&file) {
                Ok(part) => parts.push((file, part)),
                Err(error) => problems.push(error.to_string()),
            }
        }
    }
    if parts.is_empty() {
        let found = problems.join("; ");
        refuse!(
            "nothing to merge: {found}. `suite`, `soak` and `check --shard` write their results to \
             tribunal-runs, or to the folder of --out"
        );
    }
    Ok((parts, problems))
}

fn find_files(folder: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    if folder.is_file() {
        files.push(folder.to_owned());
        return Ok(());
    }
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        // Skip the folders of runs. There may be thousands, and they contain no parts.
        if path.is_dir() && !path.is_symlink() && !path.join(CAMPAIGN).exists() {
            find_files(&path, files)?;
        } else if path.to_string_lossy().ends_with(ENDING) {
            files.push(path);
        }
    }
    Ok(())
}

fn read(file: &Path) -> anyhow::Result<ShardResult> {
    let shown = file.display();
    let text = fs::read_to_string(file).map_err(|error| usage(format!("{shown}: {error}")))?;
    let part: Result<ShardResult, _> = serde_json::from_str(&text);
    let mut part = part.map_err(|error| {
        let (line, column) = (error.line(), error.column());
        usage(format!(
            "{shown}:{line}:{column}: expected the results of a part: {error}"
        ))
    })?;
    if part.format > FORMAT {
        refuse!("{shown} was written by a newer version of tribunal; merge it with that one");
    }
    part.summary.valid = std::mem::take(&mut part.valid);
    add_pending_violations(&mut part, file);
    // The folder may have been copied from another host, where the runs had other paths. If a run's
    // folder lies next to this file, point its row and its replay command there.
    let folder = file.parent().unwrap_or(Path::new(""));
    let kinds = part.summary.kinds.iter_mut();
    let kinds = kinds.chain(&mut part.earlier_violations);
    for row in kinds.flat_map(|kind| &mut kind.runs) {
        let local_run = row.run.file_name().map(|name| folder.join(name));
        if let Some(local_run) = local_run.filter(|local_run| local_run.exists()) {
            let (recorded_run, replay) = (shell_path(&row.run), &row.replay);
            row.replay = replay.replace(&*recorded_run, &shell_path(&local_run));
            row.run = local_run;
        }
    }
    Ok(part)
}

/// Adds the violations of the runs that were under way when the part was killed.
fn add_pending_violations(part: &mut ShardResult, file: &Path) {
    let lists = PendingRuns::of_part(file);
    for group in lists.iter().filter_map(PendingRuns::violation) {
        // The kill may have come after the run was saved, and before its list was removed.
        let saved = part.summary.kinds.iter().chain(&part.earlier_violations);
        let mut saved = saved
            .filter(|it| it.verdict >= group.verdict)
            .flat_map(|it| &it.runs);
        if !saved.any(|row| row.run.file_name() == group.runs[0].run.file_name()) {
            part.earlier_violations.push(group);
        }
    }
}

/// Divides the items among the parts so that all take about equally long, and returns those of the
/// part `shard` in their original order.
///
/// `time_and_name` gives an item's expected time in seconds, and its name. Items with equal times
/// are dealt out in the order of their names.
pub fn select_shard<T>(
    all: Vec<T>,
    time_and_name: impl Fn(&T) -> (f64, String),
    shard: (usize, usize),
) -> Vec<T> {
    let (this_part, parts) = shard;
    let times_and_names: Vec<(f64, String)> = all.iter().map(time_and_name).collect();
    let mut longest_first: Vec<usize> = (0..all.len()).collect();
    longest_first.sort_by(|one, other| {
        let ((seconds, name), (other_seconds, other_name)) =
            (&times_and_names[*one], &times_and_names[*other]);
        other_seconds
            .total_cmp(seconds)
            .then_with(|| name.cmp(other_name))
    });

    // Give each item to the part with the least work so far, in milliseconds and then in items.
    let mut loads = vec![(0_u64, 0); parts];
    let mut is_selected = vec![false; all.len()];
    for index in longest_first {
        let least_loaded = (0..parts).min_by_key(|part| (loads[*part], *part));
        let least_loaded = least_loaded.unwrap_or(0);
        let (seconds, _) = &times_and_names[index];
        let (millis, items) = &mut loads[least_loaded];
        *millis += (seconds * 1000.0) as u64;
        *items += 1;
        is_selected[index] = least_loaded + 1 == this_part;
    }
    let selected = all
        .into_iter()
        .zip(is_selected)
        .filter(|(_, is_selected)| *is_selected);
    selected.map(|(item, _)| item).collect()
}
