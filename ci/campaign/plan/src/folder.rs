//! Creates and finds the folders of runs, and maintains the link `latest`.
//!
//! Each run gets its own folder, such as `tribunal-runs/raft-0007-seed42`; `RunFolder` shows its
//! files. In this file, `run` is the path of such a folder, and `out` is that of the folder for all
//! runs, which `--out` sets.
//!
//! A run creates its `RunFolder` and saves its files through it. Commands such as `replay` and
//! `verify` look at a finished run, with the functions in the second half of the file. These
//! resolve the path that the user gave, read the run's options, and explain a wrong path.

pub mod messages;

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
#[cfg(unix)]
use std::os::unix::fs::symlink;
#[cfg(windows)]
use std::os::windows::fs::symlink_dir as symlink;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use serde::{Deserialize, Deserializer};
use tribunal_adapter::{node_names, secrets, toml_fields};
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::schedule::Schedule;
use tribunal_report::files::{CAMPAIGN, HISTORY, LATEST, OUT, PATH, SCHEDULE, SIGHTING, VERDICT};
use tribunal_report::run::{RunNote, RunReport};
use tribunal_report::saved::or_default;
use tribunal_scripts::Script;
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::missing_path;
use tribunal_terminal::output::{pretty, shell_path};
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_terminal::program;
use tribunal_workload::Judge;

use crate::Plan;
use crate::checks::apply_spec;
use crate::node_counts::NodesArg;
use crate::real_disk;
use crate::scenarios::tables;

/// The suffixes of the names of runs that are not named after a seed: a run that follows a path of
/// the model checker, and one of `tribunal crashes`.
pub const BY_PATH: &str = "path";
pub const BY_CRASHES: &str = "crashes";
const SEED: &str = "seed";

const GIT_IGNORE: &str = ".gitignore";

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The number of runs that an error lists.
const LISTED_MAX: usize = 8;

/// The folder of one run.
///
/// ```text
///   tribunal-runs/
///     raft-0007-seed42/
///       campaign.toml        all options, and each script before it is played
///       schedule.json        the faults with their times
///       history.jsonl        the events of clients and the nemesis
///       verdict.json         the output of `--format json`
///       report.html          the course of the run
///       linearizability.html why no order fits
///       nodes/1/             data, log and optional trace of node n1
///       nodes/app-1/         the same for a node of a service
///       tests/               the output of the user's tests
///       assertions/n1/       what n1 wrote through an SDK of Antithesis
///     latest                 links to the newest run
/// ```
#[derive(Debug)]
pub struct RunFolder {
    /// The path as the user wrote it, for messages.
    shown: PathBuf,
    absolute: PathBuf,
    /// The folder's lock, which is held while a process uses the run.
    _lock: File,
}

impl RunFolder {
    /// Creates the folder of a new run, and links `latest` to it. Runs have numbers instead of
    /// dates, so that runs that start in the same second do not collide.
    pub fn create(out: &Path, plan: &Plan) -> anyhow::Result<RunFolder> {
        let seed = format!("{SEED}{}", plan.seed);
        RunFolder::create_named(out, &plan.system.info.name, &seed)
    }

    /// Like `create`, for a run of this system whose name ends in `suffix`: a seed, [`BY_PATH`] or
    /// `BY_CRASHES`.
    pub fn create_named(out: &Path, system: &str, suffix: &str) -> anyhow::Result<RunFolder> {
        let creating = || format!("create a run's folder in {}", out.display());
        create_out(out).map_err(|error| create_error(out, &error))?;
        secrets::declare_public(&std::path::absolute(out)?.to_string_lossy());
        // No other run may start between counting and linking, or `latest` could be the older one.
        let _folder = lock_folder(out).with_context(creating)?;
        let mut number = last_number(out, system).with_context(creating)? + 1;
        loop {
            let name = format!("{system}-{number:04}-{suffix}");
            let shown = out.join(&name);
            // If the file system has no locks, another run may take the same number.
            match fs::create_dir(&shown) {
                Ok(()) => {
                    let folder = RunFolder::open(&shown).with_context(creating)?;
                    point_latest(out, &shown);
                    return Ok(folder);
                }
                Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
                Err(error) => return Err(create_error(out, &error)),
            }
        }
    }

    /// Opens the folder of a run, waiting until no other process uses it.
    pub fn open(run: &Path) -> io::Result<RunFolder> {
        Ok(RunFolder {
            shown: run.to_owned(),
            absolute: run.canonicalize()?,
            _lock: lock_folder(run)?,
        })
    }

    pub fn save_plan(&self, plan: &Plan, schedule: &Schedule) -> anyhow::Result<()> {
        write(
            &self.absolute.join(CAMPAIGN),
            &plan.to_toml(&self.absolute)?,
        )?;
        self.save_schedule(plan, schedule)
    }

    /// Appends a script, the steps of one `[[scenario]]`, to a campaign file that already has
    /// scripts. An overnight run has too many to write them all each time.
    pub fn append_script(&self, script: &Script) -> anyhow::Result<()> {
        let path = self.absolute.join(CAMPAIGN);
        let file = File::options().append(true).open(&path);
        let written = file.and_then(|mut file| file.write_all(tables::write(script).as_bytes()));
        written.with_context(|| format!("write {}", path.display()))
    }

    pub fn save_schedule(&self, plan: &Plan, schedule: &Schedule) -> anyhow::Result<()> {
        let faults = node_names::with_names(plan.system.names(), || schedule.to_json());
        write(&self.absolute.join(SCHEDULE), &faults)
    }

    /// Writes `verdict.json`. Even with a full disk, the verdict still counts, so an error only
    /// becomes a note.
    pub fn save_verdict(&self, report: &mut RunReport) {
        let text = serde_json::to_string(report).map_err(anyhow::Error::from);
        let path = self.absolute.join(VERDICT);
        let saved = text.and_then(|text| write(&path, &(pretty(&text) + "\n")));
        // The HTML report comes next, and quotes the logs.
        secrets::files::hide_in(&self.absolute);

        if saved.is_ok() {
            // Most runs have seen no violation, and so lack this file.
            let _ = fs::remove_file(self.absolute.join(SIGHTING));
        }
        if let Err(error) = saved {
            let why = format!("the verdict could not be saved: {error:#}");
            let note = RunNote::Telling(why.clone());
            // The verdict may be saved more than once, so add the note only once.
            if !report.notes.contains(&note) {
                tracing::warn!("{why}");
                report.notes.push(note);
            }
        }
    }

    /// Fails if the disk is full. Nodes crash then, which says nothing about the system.
    pub fn check_space(&self) -> anyhow::Result<()> {
        let probe = self.absolute.join(".room");
        let written = fs::write(&probe, [0; 1 << 16]);
        let _ = fs::remove_file(probe);
        match written {
            Err(error) if error.kind() == ErrorKind::StorageFull => refuse!(
                "No space left on device: the disk of {} is full. Free some space, or choose another \
                 folder with --out; `{} verify {}` checks what was recorded",
                self.shown.display(),
                program::name(),
                shell_path(&self.shown)
            ),
            _ => Ok(()),
        }
    }

    /// Returns when the folder has been removed. The run should then end, because the events that
    /// it records would be lost.
    pub async fn await_removal(&self) {
        while self.absolute.is_dir() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    pub fn absolute(&self) -> &Path {
        &self.absolute
    }

    /// Returns the path as the user wrote it.
    pub fn shown(&self) -> &Path {
        &self.shown
    }

    pub fn history(&self) -> PathBuf {
        self.absolute.join(HISTORY)
    }

    pub fn node(&self, node: u8) -> PathBuf {
        node_folder(&self.absolute, node)
    }
}

impl Drop for RunFolder {
    /// Removes secrets however the command ends, also without a verdict.
    fn drop(&mut self) {
        secrets::files::hide_in(&self.absolute);
    }
}

/// Creates the folder for runs. If that is `tribunal-runs` or lies within it, hides `tribunal-runs`
/// from git. A folder with another name is not hidden, since the user may keep other files there.
pub fn create_out(out: &Path) -> io::Result<()> {
    fs::create_dir_all(out)?;
    if let Some(runs) = out.ancestors().find(|folder| folder.ends_with(OUT))
        && !runs.join(GIT_IGNORE).exists()
    {
        fs::write(runs.join(GIT_IGNORE), "*\n")?;
    }
    Ok(())
}

/// Locks a folder until the file is dropped, if its file system can do that.
fn lock_folder(folder: &Path) -> io::Result<File> {
    let file = File::open(folder)?;
    if let Err(error) = file.lock() {
        tracing::warn!(%error, "cannot lock {}", folder.display());
    }
    Ok(file)
}

/// Resolves `latest` and `.` to the run's own folder.
pub fn resolve_link(run: &Path) -> PathBuf {
    // Strip a trailing slash, with which the path would mean the link's target.
    let run: PathBuf = run.components().collect();
    match (run.file_name(), fs::read_link(&run)) {
        // The target of a link is relative to the link's folder.
        (Some(_), Ok(target)) => run.with_file_name(target),
        (Some(_), Err(_not_a_link)) => run,
        // The path has no last name, as `.` and `..` do not.
        (None, _) => run.canonicalize().unwrap_or(run),
    }
}

/// Returns the folder for new runs: `out`, or else the folder that holds `run`.
pub fn out_for(out: Option<PathBuf>, run: &Path) -> PathBuf {
    out.unwrap_or_else(|| match resolve_link(run).parent() {
        Some(parent) if parent.as_os_str().is_empty() => ".".into(),
        Some(parent) => parent.to_owned(),
        None => OUT.into(),
    })
}

/// Writes a file in the folder of a run.
pub fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    output_file::write(path, FileKind::InOwnFolder, text)
}

pub fn create_error(out: &Path, error: &io::Error) -> anyhow::Error {
    usage(format!(
        "cannot create a run's folder in {}: {error}; --out names another",
        out.display()
    ))
}

pub fn node_folder(run: &Path, node: u8) -> PathBuf {
    run.join("nodes").join(node_names::folder_name(node))
}

pub fn trace_of(run: &Path, node: u8) -> PathBuf {
    node_folder(run, node).join(tribunal_runtime::trace::FILE)
}

/// The main options in the campaign file of a run. Unlike a [`Plan`], they can be read without
/// the system, which may be gone.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct CampaignOutline {
    pub system: String,
    pub bug: Option<String>,
    pub seed: Option<u64>,
    #[serde(deserialize_with = "total_nodes")]
    pub nodes: Option<u64>,
    #[serde(deserialize_with = "or_default")]
    pub faults: Vec<String>,
    #[serde(deserialize_with = "or_default")]
    pub workload: String,
    /// The settings of the system, as `NAME=VALUE`.
    #[serde(deserialize_with = "or_default")]
    pub set: Vec<String>,
    #[serde(rename = "beyond-contract")]
    is_beyond_contract: bool,
    // The isolation level or the consistency model against which the run was checked.
    level: Option<String>,
    spec: Option<String>,
}

fn total_nodes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    NodesArg::deserialize(deserializer).map(|nodes| Some(nodes.total()))
}

impl CampaignOutline {
    pub fn of_run(run: &Path) -> CampaignOutline {
        // Ignore errors. They are reported where the whole file is needed.
        toml_fields::read_file(&run.join(CAMPAIGN)).unwrap_or_default()
    }
}

/// Removes from a run's folder the secrets whose values this process can find. A run that was killed
/// could not do that itself.
pub fn hide_secrets(run: &Path) {
    for name in CampaignOutline::of_run(run).set {
        if let Ok(value) = secrets::value_of(&name) {
            secrets::declare(&name, &value);
        }
    }
    secrets::files::hide_in(run);
}

/// Returns the verdict for a violation that this run has seen, if it ends before it is judged. Faults
/// beyond the contract, and power losses in memory, might have excused it.
pub fn verdict_of_sighting(run: &Path) -> Conclusion {
    let outline = CampaignOutline::of_run(run);
    let has_power_losses = outline
        .faults
        .iter()
        .any(|it| it == FaultKind::PowerLoss.name());
    if outline.is_beyond_contract || (has_power_losses && real_disk::is_in_memory(run)) {
        return Conclusion::Unknown;
    }
    Conclusion::Invalid
}

/// Returns the way to check a history file. `usual` is the default for its workload.
///
/// If the file belongs to a run that chose another consistency model (`spec`) or isolation level,
/// that choice applies again, so that a later check gives the run's verdict.
pub fn judge_of(history: &Path, usual: Judge) -> Judge {
    let run = match history.parent() {
        Some(folder) if history.ends_with(HISTORY) => CampaignOutline::of_run(folder),
        _ => return usual,
    };
    if let Some(name) = &run.spec {
        return apply_spec(usual, name).unwrap_or(usual);
    }
    run.level.map_or(usual, |level| usual.at_level(&level))
}

/// Returns the highest number among the runs of `system` in `out`, or 0 if it has none.
fn last_number(out: &Path, system: &str) -> io::Result<u64> {
    let mut greatest = 0;
    for entry in fs::read_dir(out)? {
        let name = entry?.file_name();
        let number = name.to_str().and_then(|name| run_number(name, system));
        greatest = greatest.max(number.unwrap_or(0));
    }
    Ok(greatest)
}

/// Parses the number of a run from its name: the `7` in `raft-0007-seed42`.
fn run_number(name: &str, system: &str) -> Option<u64> {
    let rest = name.strip_prefix(system)?.strip_prefix('-')?;
    let (number, suffix) = rest.split_once('-')?;
    // Check the suffix too. Otherwise `raft-2-0007-seed42`, a run of a system `raft-2`, would pass
    // for run 2 of `raft`.
    // Folders that end in `BY_CRASHES` are not counted.
    let is_run = suffix == BY_PATH || suffix.starts_with(SEED);
    number.parse().ok().filter(|_| is_run)
}

/// Returns whether a path is a link like those that [`point_latest`] makes: to a neighbour with a
/// name such as `raft-0007-seed42`. That run may have been removed.
fn is_link_to_run(path: &Path) -> bool {
    let Ok(target) = fs::read_link(path) else {
        return false;
    };
    let name = target.to_string_lossy();
    let mut parts = name.rsplitn(3, '-');
    let (Some(suffix), Some(number)) = (parts.next(), parts.next()) else {
        return false;
    };

    let has_suffix = suffix.starts_with(SEED) || [BY_PATH, BY_CRASHES].contains(&suffix);
    has_suffix && number.parse::<u64>().is_ok() && target.components().count() == 1
}

/// Links `latest` to a run, in one atomic step, unless the user has a file of that name. Errors are
/// ignored: a file system without symbolic links can still hold runs.
pub fn point_latest(out: &Path, run: &Path) {
    // Most tries are removed again, and their command may have been given the link as its run.
    let is_try = std::env::var_os(crate::simulation::TRY_VARIABLE).is_some();
    let latest = out.join(LATEST);
    if is_try || latest.symlink_metadata().is_ok() && !is_link_to_run(&latest) {
        return;
    }

    let name = run.file_name().unwrap_or_default();
    let fresh = out.join(format!(".{LATEST}-{}", std::process::id()));
    // An interrupted run may have left a link with this name.
    let _ = fs::remove_file(&fresh);
    let made = symlink(name, &fresh);
    if let Err(error) = made.and_then(|()| fs::rename(&fresh, latest)) {
        let _ = fs::remove_file(&fresh);
        tracing::warn!(%error, "cannot point `{LATEST}` to {}", run.display());
    }
}

/// Removes a run's folder, and `latest` if it pointed there. Ignores errors.
pub fn remove(out: &Path, run: &Path) {
    let _ = fs::remove_dir_all(run);
    let latest = out.join(LATEST);
    // `exists` follows the link, so it is false for a link to the removed run.
    if is_link_to_run(&latest) && !latest.exists() {
        let _ = fs::remove_file(latest);
    }
}

/// Returns the error for a folder without `file`. It lists the runs in the folder, and the command
/// to type.
pub fn no_run_error(folder: &Path, file: &str, command: &str) -> anyhow::Error {
    let shown = folder.display();
    // A run that followed a path of the model checker has this file in place of a campaign file.
    if folder.join(PATH).is_file() {
        let why = "this run followed a path, and only `replay` works with it";
        return usage(format!("{shown}: {why}"));
    }
    let expected = format!("{shown}: expected the folder of a run, with its {file}");
    let runs = runs_in(folder, file);
    let Some(newest) = runs.first() else {
        return usage(expected);
    };
    let (program, newest) = (program::name(), shell_path(&folder.join(newest)));
    let listed = runs[..runs.len().min(LISTED_MAX)].join(", ");
    let more = match runs.len().saturating_sub(LISTED_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    usage(format!(
        "{expected}; try `{program} {command} {newest}`\nruns here: {listed}{more}"
    ))
}

/// Returns the error for a run that does not exist, with the run that the user may have meant.
pub fn missing_run_error(run: &Path) -> anyhow::Error {
    let mut hint = missing_path::hint(run);
    let latest = Path::new(OUT).join(LATEST);
    if hint.is_empty() && latest.exists() {
        hint = format!("; the latest run is `{}`", shell_path(&latest));
    }
    let shown = run.display();
    usage(format!(
        "{shown}: expected the folder of a run, but it does not exist{hint}"
    ))
}

/// Returns the runs in a folder that have `file`: `latest` first, then in descending order.
fn runs_in(folder: &Path, file: &str) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let runs = entries.filter(|entry| entry.path().join(file).is_file());
    let mut runs = Vec::from_iter(runs.filter_map(|entry| entry.file_name().into_string().ok()));
    runs.sort_unstable_by(|one, other| other.cmp(one));
    runs.sort_by_key(|name| name != LATEST);
    runs
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::testing::planned;

    #[test]
    fn runs_are_counted_and_latest_points_to_the_newest() {
        let out = tempfile::tempdir().unwrap();
        let one = RunFolder::create(out.path(), &planned("raft", 5)).unwrap();
        let two = RunFolder::create(out.path(), &planned("raft", 6)).unwrap();
        assert!(one.shown().ends_with("raft-0001-seed5"));
        assert!(two.shown().ends_with("raft-0002-seed6"));
        let latest = fs::read_link(out.path().join("latest")).unwrap();
        assert_eq!(latest, Path::new("raft-0002-seed6"));
    }

    #[test]
    fn the_users_own_latest_is_neither_replaced_nor_removed() {
        let out = tempfile::tempdir().unwrap();
        let latest = out.path().join(LATEST);
        let run_once = || {
            let run = RunFolder::create(out.path(), &planned("raft", 5)).unwrap();
            remove(out.path(), run.shown());
        };

        fs::write(&latest, "mine").unwrap();
        run_once();
        assert_eq!(fs::read_to_string(&latest).unwrap(), "mine");

        fs::remove_file(&latest).unwrap();
        symlink("mydb-1-2", &latest).unwrap();
        run_once();
        assert_eq!(fs::read_link(&latest).unwrap(), Path::new("mydb-1-2"));
    }

    #[test]
    fn the_latest_link_never_goes_back_when_runs_begin_at_once() {
        let out = tempfile::tempdir().unwrap();
        let number = |path: &Path| {
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            run_number(&name, "raft").unwrap()
        };
        let out = out.path();
        std::thread::scope(|scope| {
            for seed in 0..8 {
                scope.spawn(move || {
                    for _ in 0..50 {
                        let mine = RunFolder::create(out, &planned("raft", seed)).unwrap();
                        // `latest` points to a run that exists, and that began no earlier than this
                        // one.
                        let latest = out.join(LATEST).canonicalize().unwrap();
                        assert!(number(&latest) >= number(mine.shown()));
                    }
                });
            }
        });
    }

    #[test]
    fn a_folder_of_runs_is_refused_with_the_runs_in_it() {
        let out = tempfile::tempdir().unwrap();
        for seed in 1..=10 {
            let run = RunFolder::create(out.path(), &planned("raft", seed)).unwrap();
            fs::write(run.history(), "").unwrap();
        }
        let error = no_run_error(out.path(), HISTORY, "verify").to_string();
        assert!(error.contains("/latest`"), "{error}");
        assert!(
            error.contains("runs here: latest, raft-0010-seed10, "),
            "{error}"
        );
        assert!(error.ends_with(" and 3 more"), "{error}");
        let error = no_run_error(&out.path().join("latest"), CAMPAIGN, "replay").to_string();
        assert!(!error.contains("runs here"), "{error}");
    }

    #[test]
    fn a_count_is_read_from_its_own_system_only() {
        assert_eq!(run_number("raft-0007-seed42", "raft"), Some(7));
        assert_eq!(run_number("raft-election-0007-seed42", "raft"), None);
        assert_eq!(run_number("latest", "raft"), None);
    }
}
