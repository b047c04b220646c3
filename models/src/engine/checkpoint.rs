//! Writes and reads checkpoints: files from which the engine `compact` can resume a search.
//!
//! A file holds no states, only their fingerprints. A *waiting* state is one whose successors the
//! search has yet to visit. It is saved as the fingerprints on the path to it, and a resumed search
//! computes it again by following that path.
//!
//! | part | content |
//! |---|---|
//! | a line | the version of the format |
//! | options | the options of the search, and the program that wrote the file |
//! | `SavedSearch` | counters, and the stacks of waiting states |
//! | fingerprints | of all visited states, followed by their sum as a checksum |
//!
//! A finished search has no waiting states, and its file lacks the last part. A new file replaces
//! the old one only when it is complete.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::frontier::SavedStack;
use super::visited::VisitedSet;
use crate::checking::check::{CheckError, CheckResult};
use crate::results::coverage::LocalCounts;
use crate::state::shared::content_hash;

const FORMAT: &str = "tribunal search 1\n";

const CORRUPT: &str = "its contents have changed";

/// The file of a saved search, with the options that the search must have.
#[derive(Clone, Debug)]
pub(crate) struct Checkpoint {
    file: PathBuf,
    /// The options as names and values, the system first.
    options: Vec<(String, String)>,
}

/// The counters and stacks of a saved search, without its states and fingerprints.
#[derive(Serialize, Deserialize)]
pub(super) struct SavedSearch<N> {
    pub(super) time: Duration,
    /// The number of states so far, with and without repetitions.
    pub(super) generated: u64,
    pub(super) unique: u64,
    /// The number of fingerprints that follow in the file, if any state waits.
    pub(super) stored: u64,
    pub(super) depth: u64,
    /// The counters for the report, and two bit sets of the search's bounds, such as that on
    /// crashes. The first has the bounds that disabled an action, and the second those whose events
    /// happened.
    pub(super) stats: (LocalCounts, [u32; 2]),
    /// The model's own observations, such as the results of its liveness checks.
    pub(super) facts: N,
    pub(super) stacks: Vec<SavedStack>,
}

impl Checkpoint {
    /// Adds the build of this program to the options, so that only the same build resumes the
    /// search.
    pub(crate) fn new(file: PathBuf, mut options: Vec<(String, String)>) -> CheckResult<Self> {
        let Some(build) = &*BUILD else {
            let why = "cannot save the search: the program cannot read its own file";
            return Err(CheckError::Search(why.into()));
        };
        options.push(("program".into(), build.clone()));
        Ok(Checkpoint { file, options })
    }

    /// Reads one option of the search in this file. Errors are ignored here, and reported when the
    /// search is resumed.
    pub(crate) fn saved_option(file: &Path, name: &str) -> Option<String> {
        let mut from = BufReader::new(File::open(file).ok()?);
        from.read_exact(&mut [0; FORMAT.len()]).ok()?;
        let options: Vec<(String, String)> = read_value(&mut from).ok()?;
        let found = options.into_iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value)
    }

    /// Removes the file of a search that must not be resumed, for example because one of its
    /// reductions has turned out to be unsound for this system.
    pub(crate) fn remove(file: &Path) -> CheckResult<()> {
        match fs::remove_file(file) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                let why = format!("cannot remove {}: {error}", file.display());
                Err(CheckError::Search(why))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn write<N: Serialize>(
        &self,
        saved: &SavedSearch<N>,
        visited: &VisitedSet,
    ) -> io::Result<()> {
        let new = self.file.with_extension("new");
        let mut to = BufWriter::new(File::create(&new)?);
        to.write_all(FORMAT.as_bytes())?;
        write_value(&mut to, &self.options)?;
        write_value(&mut to, saved)?;
        let is_finished = saved.stacks.is_empty();
        if !is_finished {
            let mut sum = 0_u64;
            visited.for_each(|hash| {
                sum = sum.wrapping_add(hash);
                to.write_all(&hash.to_le_bytes())
            })?;
            to.write_all(&sum.to_le_bytes())?;
        }
        to.into_inner()?.sync_all()?;
        fs::rename(new, &self.file)
    }

    /// Reads the saved search and fills `visited`. Returns `None` if there is no file.
    pub(super) fn read<N: DeserializeOwned>(
        &self,
        visited: &mut VisitedSet,
    ) -> CheckResult<Option<SavedSearch<N>>> {
        let from = match File::open(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            from => from.map_err(|error| self.resume_error(error.to_string()))?,
        };
        let mut from = BufReader::new(from);
        let damaged = |error: io::Error| self.resume_error(format!("it is damaged: {error}"));

        let mut format = Vec::new();
        let mut first_line = from.by_ref().take(FORMAT.len() as u64);
        first_line.read_to_end(&mut format).map_err(damaged)?;
        if format != FORMAT.as_bytes() {
            return Err(self.resume_error("it is no saved search of this version".into()));
        }

        let options: Vec<(String, String)> = read_value(&mut from).map_err(damaged)?;
        if let Some(difference) = changed_options(&options, &self.options) {
            return Err(self.resume_error(format!("it contains a different search: {difference}")));
        }

        let saved: SavedSearch<N> = read_value(&mut from).map_err(damaged)?;
        let is_finished = saved.stacks.is_empty();
        if !is_finished {
            let mut sum = 0_u64;
            let filled = visited.fill(saved.stored, || {
                let hash = read_u64(&mut from)?;
                sum = sum.wrapping_add(hash);
                Ok(hash)
            });
            filled.map_err(damaged)?;
            if read_u64(&mut from).map_err(damaged)? != sum {
                return Err(damaged(io::Error::other(CORRUPT)));
            }
        }
        Ok(Some(saved))
    }

    pub(super) fn resume_error(&self, why: String) -> CheckError {
        let file = self.file.display().to_string();
        CheckError::Resume { file, why }
    }

    pub(super) fn save_error(&self, error: &io::Error) -> String {
        format!("cannot save the search in {}: {error}", self.file.display())
    }
}

/// Identifies the build: a protocol's code may change while names and bounds stay the same.
pub(crate) static BUILD: LazyLock<Option<String>> = LazyLock::new(|| {
    let program = fs::read(std::env::current_exe().ok()?).ok()?;
    let hash = content_hash(0, &*program);
    Some(format!("{} ({hash:016x})", env!("CARGO_PKG_VERSION")))
});

/// Describes how the options differ from the saved options, if they do.
fn changed_options(saved: &[(String, String)], options: &[(String, String)]) -> Option<String> {
    let mut differences = options.iter().filter_map(|(name, now)| {
        let then = saved.iter().find(|(known, _)| known == name);
        let then = then.map_or("unknown", |(_, then)| then);
        (then != now).then(|| format!("{name} was {then}, and is now {now}"))
    });
    // The first option is the system. If that differs, no other difference matters.
    let first = differences.next()?;
    let is_same_system = saved.first() == options.first();
    let others = differences.filter(|_| is_same_system);
    Some(others.fold(first, |all, next| format!("{all}; {next}")))
}

/// Writes a value after its length and hash.
fn write_value(to: &mut impl Write, value: &impl Serialize) -> io::Result<()> {
    let bytes = postcard::to_stdvec(value).map_err(io::Error::other)?;
    to.write_all(&(bytes.len() as u64).to_le_bytes())?;
    to.write_all(&content_hash(0, &*bytes).to_le_bytes())?;
    to.write_all(&bytes)
}

fn read_value<T: DeserializeOwned>(from: &mut impl Read) -> io::Result<T> {
    let (length, hash) = (read_u64(from)?, read_u64(from)?);
    let mut bytes = Vec::new();
    from.take(length).read_to_end(&mut bytes)?;
    if content_hash(0, &*bytes) != hash {
        return Err(io::Error::other(CORRUPT));
    }
    postcard::from_bytes(&bytes).map_err(io::Error::other)
}

pub(super) fn read_u64(from: &mut impl Read) -> io::Result<u64> {
    let mut bytes = [0; 8];
    from.read_exact(&mut bytes)?;
    Ok(u64::from_le_bytes(bytes))
}
