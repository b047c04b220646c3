//! Follows the logs of one node through rotations, so that a run sees each line that the node logs.
//! The logs are the node's output, and the files under `logs` in its manifest.
//!
//! A file is identified by its inode and stays open, so it can be renamed or deleted while the node
//! still writes to it. Files that were rotated between two polls are found by the usual names of
//! rotated logs. A *gap* is a place where lines may have been missed.
//!
//! Each call of `LogFollower::read` is a *poll*, and `is_last` marks the one at the end of the run.
//! A poll opens the files that are new, and reads the new lines of all open files. It reports a gap
//! in four cases:
//!
//! - `RotatedAway`: the log has rotated so often that a file may have come and gone unread.
//! - `Truncated`: a log was cut short, and no copy has its lines.
//! - `Skipped`: a log has grown faster than it could be read.
//! - `Unreadable`: a file could not be opened or read.
//!
//! A line may be reported twice, because a copy of a log is read from its beginning.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, Metadata};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use flate2::read::MultiGzDecoder;
use tribunal_adapter::log_blocks::{BLOCK_BYTES, LINE_BYTES_MAX};
use tribunal_adapter::{NodePlan, System, log_files};
use tribunal_record::findings::LogGap;

use super::tail::{CATCH_UP_TIME, FilePosition, FileTail, LineBuffer, MayMatter};

/// The number of deleted files that stay open, because an open file keeps its space on the disk.
/// The most recently written ones are kept.
const DELETED_FILES_MAX: usize = 16;

/// The precision of file times on the coarsest file system in use, FAT.
const FILE_TIME_PRECISION: Duration = Duration::from_secs(2);

/// The device and the inode of a file.
type FileId = (u64, u64);

/// A callback that receives a line, its file, and the time of the last write to that file.
pub type OnLogLine<'a> = dyn FnMut(&str, &Path, Instant) + 'a;

/// Reads the new lines of all logs of one node.
pub struct LogFollower {
    /// The node's standard output and standard error.
    output: PathBuf,
    /// The paths and patterns from `logs`.
    entries: Vec<PathBuf>,
    /// The time when following began. Files that were last written before it are from another run.
    since: SystemTime,
    files: BTreeMap<FileId, OpenLog>,
    /// The compressed logs. They are read at the end, when they are complete.
    compressed: BTreeSet<PathBuf>,
    /// The gaps found since the last poll.
    gaps: Vec<(PathBuf, LogGap)>,
}

struct OpenLog {
    /// The last known name of the file.
    path: PathBuf,
    /// True if the file has a name like `app.log.1`, or is deleted. Otherwise it is a current log.
    is_rotated: bool,
    file: File,
    /// The position up to which the file has been read, and its unfinished last line.
    tail: FileTail,
}

impl LogFollower {
    pub fn of_node(system: &dyn System, plan: &NodePlan) -> LogFollower {
        LogFollower::new(plan.data.with_file_name("log"), entries_of(system, plan))
    }

    pub fn new(output: PathBuf, entries: Vec<PathBuf>) -> LogFollower {
        LogFollower {
            output,
            entries,
            since: SystemTime::now() - FILE_TIME_PRECISION,
            files: BTreeMap::new(),
            compressed: BTreeSet::new(),
            gaps: Vec::new(),
        }
    }

    /// Returns the entry of `logs` at this index if it matches no file, not even a rotated one.
    pub fn missing_entry(&self, index: usize) -> Option<&Path> {
        let entry = self.entries.get(index)?;
        let is_missing =
            log_files::matching(entry).is_empty() && log_files::rotated(entry).is_empty();
        is_missing.then_some(entry)
    }

    /// Returns the files that ended in the middle of a line at the last poll.
    pub fn files_with_partial_line(&self) -> impl Iterator<Item = &Path> {
        let files = self
            .files
            .values()
            .filter(|log| log.tail.has_partial_line());
        files.map(|log| log.path.as_path())
    }

    /// Returns whether the last poll has left lines for the next one.
    pub fn is_behind(&self) -> bool {
        self.files_behind().next().is_some()
    }

    /// Returns the files in which the last poll has left lines.
    pub fn files_behind(&self) -> impl Iterator<Item = &Path> {
        let files = self.files.values().filter(|log| log.tail.is_behind);
        files.map(|log| log.path.as_path())
    }

    /// Returns the number of bytes of the node's output that have been read.
    pub fn output_offset(&self) -> u64 {
        let mut current = self.files.values().filter(|log| !log.is_rotated);
        let output = current.find(|log| log.path == self.output);
        output.map_or(0, |log| log.tail.offset())
    }

    /// Ignores all lines that were begun so far.
    pub fn skip_to_end(&mut self) {
        self.open_new_files(false);
        for log in self.files.values_mut() {
            if let Ok(about) = log.file.metadata() {
                log.tail.skip_to(&log.file, about.len());
            }
        }
    }

    /// Calls `on_line` for each new line that may matter, and with `is_last` also for lines without
    /// a line break. Returns the files in which lines may have been missed.
    pub fn read(
        &mut self,
        is_last: bool,
        may_matter: &MayMatter<'_>,
        on_line: &mut OnLogLine<'_>,
    ) -> Vec<(PathBuf, LogGap)> {
        self.open_new_files(is_last);
        let truncated = self.read_open_files(is_last, may_matter, on_line);
        if !truncated.is_empty() {
            // Look for new files again, because a copy of the truncated log may have appeared
            // since.
            self.open_new_files(is_last);
            self.note_truncations(truncated);
        }

        if is_last {
            self.read_compressed_files(true, may_matter, on_line);
        }
        self.close_deleted_files();
        std::mem::take(&mut self.gaps)
    }

    /// Starts to follow the files that have appeared, and notes gaps from rotations.
    fn open_new_files(&mut self, is_last: bool) {
        let mut has_new_rotation = false;
        self.compressed.clear();
        for (path, is_rotated) in self.list_files() {
            match self.open(&path, is_rotated) {
                Ok(is_new) => has_new_rotation |= is_new && is_rotated,
                Err(error) if is_last && path.exists() => {
                    self.gaps
                        .push((path, LogGap::Unreadable(error.to_string())));
                }
                // The file has just been renamed, or the next poll tries again.
                Err(_) => {}
            }
        }

        // If the current file of the last poll is already deleted and a new rotated file has
        // appeared, the log may have rotated several times. The files in between may have been
        // deleted unread.
        for log in self.files.values_mut() {
            if !log.is_rotated && log.is_deleted() {
                log.is_rotated = true;
                if has_new_rotation {
                    self.gaps.push((log.path.clone(), LogGap::RotatedAway));
                }
            }
        }
    }

    /// Returns the paths of all log files, each with true if it is a rotated log.
    fn list_files(&self) -> BTreeMap<PathBuf, bool> {
        let matching = self.entries.iter().flat_map(|it| log_files::matching(it));
        let current = matching.chain([self.output.clone()]);
        let mut files = BTreeMap::from_iter(current.map(|path| (path, false)));

        let rotated = self.entries.iter().flat_map(|it| log_files::rotated(it));
        files.extend(rotated.map(|path| (path, true)));
        files
    }

    /// Starts to follow a file, or notes its new name. A compressed file is only listed for later.
    /// Returns whether the file is newly followed.
    fn open(&mut self, path: &Path, is_rotated: bool) -> std::io::Result<bool> {
        let file = File::open(path)?;
        let about = file.metadata()?;
        if let Some(known) = self.files.get_mut(&id_of(&about)) {
            known.path = path.to_owned();
            known.is_rotated = is_rotated;
            return Ok(false);
        }

        // Skip files that are left over from an earlier run.
        if about.modified()? < self.since && path != self.output {
            return Ok(false);
        }
        if path.extension().is_some_and(|extension| extension == "gz") {
            self.compressed.insert(path.to_owned());
            return Ok(false);
        }

        let mut tail = FileTail::new(LINE_BYTES_MAX);
        tail.may_be_cut = path == self.output;
        let log = OpenLog {
            path: path.to_owned(),
            is_rotated,
            file,
            tail,
        };
        self.files.insert(id_of(&about), log);
        Ok(true)
    }

    /// Reads the new lines of all open files. Returns the current logs that were truncated, with
    /// their earlier positions.
    fn read_open_files(
        &mut self,
        is_last: bool,
        may_matter: &MayMatter<'_>,
        on_line: &mut OnLogLine<'_>,
    ) -> Vec<(PathBuf, FilePosition)> {
        let mut truncated = Vec::new();
        for log in self.files.values_mut() {
            let path = &log.path;
            let mut on_line = |line: &str, at| on_line(line, path, at);
            match log.tail.read(&log.file, may_matter, &mut on_line) {
                Ok(Some(position)) if !log.is_rotated => truncated.push((path.clone(), position)),
                Ok(_) => {}
                Err(error) => {
                    let gap = LogGap::Unreadable(error.to_string());
                    self.gaps.push((path.clone(), gap));
                }
            }
            if is_last {
                log.tail.finish(&mut on_line);
            }
            if std::mem::take(&mut log.tail.has_skipped) {
                self.gaps.push((path.clone(), LogGap::Skipped));
            }
        }
        truncated
    }

    /// Records a gap for each truncated log, unless the file was copied first, as by logrotate's
    /// `copytruncate`.
    fn note_truncations(&mut self, truncated: Vec<(PathBuf, FilePosition)>) {
        for (path, position) in truncated {
            let has_copy = self.files.values().any(|log| position.is_in(&log.file));
            // A compressed file cannot be compared, so assume that it is the copy.
            if !has_copy && self.compressed.is_empty() {
                self.gaps.push((path, LogGap::Truncated));
            }
        }
    }

    /// Calls `on_line` for all lines of the compressed logs, and with `is_last` also for lines
    /// without a line break.
    pub fn read_compressed_files(
        &mut self,
        is_last: bool,
        may_matter: &MayMatter<'_>,
        on_line: &mut OnLogLine<'_>,
    ) {
        let deadline = Instant::now() + CATCH_UP_TIME;
        for path in &self.compressed {
            let mut on_line = |line: &str, at| on_line(line, path, at);
            let mut lines = LineBuffer::new(LINE_BYTES_MAX);
            // Ignore errors. If a kill cut the compression short, the original file still exists.
            let Ok(mut file) = File::open(path).map(MultiGzDecoder::new) else {
                continue;
            };

            let mut block = vec![0; BLOCK_BYTES as usize];
            while let Ok(count @ 1..) = file.read(&mut block) {
                if Instant::now() >= deadline {
                    self.gaps.push((path.clone(), LogGap::Skipped));
                    break;
                }
                let _ = lines.add_block(&block[..count], may_matter, &mut on_line);
            }
            if is_last {
                lines.finish(&mut on_line);
            }
        }
    }

    /// Closes the deleted files beyond `DELETED_FILES_MAX`. The others stay open, since the node
    /// may still write to them.
    fn close_deleted_files(&mut self) {
        let deleted = self.files.iter().filter(|(_, log)| log.is_deleted());
        let deleted = deleted.map(|(id, log)| (log.tail.written_at(), *id));
        let by_age: BTreeSet<(Instant, FileId)> = deleted.collect();
        for (_, id) in by_age.iter().rev().skip(DELETED_FILES_MAX) {
            self.files.remove(id);
        }
    }
}

impl OpenLog {
    fn is_deleted(&self) -> bool {
        self.file.metadata().is_ok_and(|about| about.nlink() == 0)
    }
}

/// Returns the paths and patterns that the manifest's key `logs` lists for a node.
pub fn entries_of(system: &dyn System, plan: &NodePlan) -> Vec<PathBuf> {
    let entries = system.manners(plan).logs.into_iter();
    entries
        .map(|entry| plan.data.with_file_name(entry))
        .collect()
}

fn id_of(about: &Metadata) -> FileId {
    (about.dev(), about.ino())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    /// A folder with `app.log`, whose first line has been read.
    struct Logs {
        folder: tempfile::TempDir,
        follower: LogFollower,
    }

    impl Logs {
        fn new() -> Logs {
            let folder = tempfile::tempdir().unwrap();
            let entries = vec![folder.path().join("app.log")];
            let follower = LogFollower::new(folder.path().join("log"), entries);
            let mut logs = Logs { folder, follower };
            logs.append("app.log", "first\n");
            assert_eq!(logs.read(false), ("first".into(), vec![]));
            logs
        }

        fn path(&self, name: &str) -> PathBuf {
            self.folder.path().join(name)
        }

        fn append(&self, name: &str, text: &str) -> File {
            let mut options = File::options();
            let mut file = options.create(true).append(true).open(self.path(name));
            file.as_mut().unwrap().write_all(text.as_bytes()).unwrap();
            file.unwrap()
        }

        /// Returns the new lines in alphabetical order, and the gaps.
        fn read(&mut self, is_last: bool) -> (String, Vec<LogGap>) {
            let mut lines = Vec::new();
            let mut on_line = |line: &str, _: &Path, _| lines.push(line.to_owned());
            let gaps = self.follower.read(is_last, &|_| true, &mut on_line);
            lines.sort();
            (lines.join(" "), gaps.into_iter().map(|it| it.1).collect())
        }
    }

    #[test]
    fn a_late_write_to_an_old_file_is_read_even_if_that_is_deleted() {
        let mut logs = Logs::new();
        let mut old = logs.append("app.log", "");
        fs::rename(logs.path("app.log"), logs.path("any-name")).unwrap();
        logs.append("app.log", "new\n");
        assert_eq!(logs.read(false), ("new".into(), vec![]));

        fs::remove_file(logs.path("any-name")).unwrap();
        assert_eq!(logs.read(false), ("".into(), vec![]));
        write!(old, "late").unwrap();
        assert_eq!(logs.read(true), ("late".into(), vec![]));
    }

    #[test]
    fn files_that_were_rotated_between_two_looks_are_read() {
        let mut logs = Logs::new();
        fs::rename(logs.path("app.log"), logs.path("app.log.3")).unwrap();
        let mut packed = GzEncoder::new(logs.append("app.log.2.gz", ""), Compression::fast());
        packed.write_all(b"a\n").unwrap();
        packed.finish().unwrap();
        logs.append("app.log.1", "b\n");
        logs.append("app.log", "c\n");
        assert_eq!(logs.read(true), ("a b c".into(), vec![]));
    }

    #[test]
    fn a_rotation_that_outruns_the_reader_is_a_gap() {
        let mut logs = Logs::new();
        fs::remove_file(logs.path("app.log")).unwrap();
        logs.append("app.log.1", "b\n");
        assert_eq!(logs.read(false), ("b".into(), vec![LogGap::RotatedAway]));
    }

    #[test]
    fn a_truncation_is_a_gap_unless_a_copy_has_the_lines() {
        let mut logs = Logs::new();
        logs.append("app.log", "copied\n");
        fs::copy(logs.path("app.log"), logs.path("app.log.1")).unwrap();
        fs::write(logs.path("app.log"), "new\n").unwrap();
        assert_eq!(logs.read(false), ("copied first new".into(), vec![]));

        fs::write(logs.path("app.log"), "").unwrap();
        assert_eq!(logs.read(false), ("".into(), vec![LogGap::Truncated]));
    }
}
