//! Reads the assertions that a program under test reports through an SDK of Antithesis, and adds
//! them to the run's `Findings`.
//!
//! An SDK writes JSON lines to `sdk.jsonl` (`FILE`) in the program's output folder. All processes
//! of the program use that one name. Several SDKs truncate the file when they open it, and then
//! write at their own position, so a second process would destroy the lines of the first. Each
//! process therefore gets a file of its own:
//!
//! 1. The harness puts an empty file under the shared name, and holds a Linux file lease on it.
//! 2. A process opens the file. The lease blocks that call, and the `LeaseKeeper` wakes the
//!    harness.
//! 3. The harness links the file as `sdk-1.jsonl`, and puts a new leased file under the shared
//!    name.
//! 4. The harness drops the old lease. The blocked call has already resolved the name, so the
//!    process gets the file that is now `sdk-1.jsonl`.
//!
//! On a file system without leases, the harness renames the file as soon as it sees it.
//!
//! A named pipe would be simpler, but the SDK for Go gives up if it cannot truncate.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Instant;

use parking_lot::Mutex;
use tribunal_adapter::antithesis::{self, FILE};
use tribunal_record::findings::Findings;

use super::leases::{Lease, LeaseKeeper};
use super::tail::{CATCH_UP_TIME, FileTail};

/// The temporary name of a new file. It gets the shared name only once it has its lease.
const NEXT: &str = "next";

/// The longest readable line. The start of a long line would not be enough, because the result of
/// an assertion may come after any amount of details.
const LINE_BYTES_MAX: usize = 256 << 20;

/// The way in which the programs that write to a folder have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriterEnd {
    /// The programs had time to finish their lines.
    ByItself,
    /// The programs were killed, or are still running.
    Interrupted,
}

/// Turns the lines of one program into findings.
struct LineParser {
    /// The program's name in reports.
    source: String,
    /// True if the findings quote a line from a file of this program. The report may then name that
    /// file, so the folder must be kept.
    has_evidence: bool,
}

/// The output folder of one program.
pub struct SdkFolder {
    parser: LineParser,
    path: PathBuf,
    /// The lease on the file that the next process will open, if this file system has leases.
    lease: Option<Lease>,
    /// The numbered files, each with the position up to which it has been read.
    files: Vec<(PathBuf, FileTail)>,
}

impl SdkFolder {
    pub fn new(source: String, path: &Path, keeper: &LeaseKeeper) -> SdkFolder {
        let mut folder = SdkFolder {
            parser: LineParser {
                source,
                has_evidence: false,
            },
            path: path.to_owned(),
            lease: None,
            files: Vec::new(),
        };
        folder.replace_shared_file(keeper);
        folder
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn has_lease(&self) -> bool {
        self.lease.is_some()
    }

    /// Performs steps 3 and 4, if a process has opened the shared file or is opening it.
    pub fn take_new_file(&mut self, keeper: &LeaseKeeper) {
        match &self.lease {
            Some(lease) if lease.is_untouched() => {}
            Some(_) => {
                // After a rename, the shared name would be missing for a moment. Another process
                // could then create a file there that has no lease.
                self.number_shared_file(|from, to| fs::hard_link(from, to));
                self.replace_shared_file(keeper);
            }
            None => self.number_shared_file(|from, to| fs::rename(from, to)),
        }
    }

    /// Gives the SDK's file a numbered name with `give_name`, and starts to follow it.
    fn number_shared_file(&mut self, give_name: fn(&Path, &Path) -> std::io::Result<()>) {
        let numbered = self
            .path
            .join(format!("sdk-{}.jsonl", self.files.len() + 1));
        if give_name(&self.path.join(FILE), &numbered).is_ok() {
            self.files.push((numbered, FileTail::new(LINE_BYTES_MAX)));
        }
    }

    /// Puts a new leased file in place, and unblocks the process that waits for the old one.
    fn replace_shared_file(&mut self, keeper: &LeaseKeeper) {
        let (next, file) = (self.path.join(NEXT), self.path.join(FILE));
        let lease = keeper.create(&next);
        let lease = lease.and_then(|lease| fs::rename(&next, &file).map(|()| lease));
        // Without a lease, free the name, so that the next process creates the file itself.
        if lease.is_err() {
            let _ = fs::remove_file(next);
            let _ = fs::remove_file(file);
        }
        self.lease = lease.ok();
    }

    /// Reads the whole lines since the last call. Returns the files that could not be read.
    pub fn read(&mut self, findings: &Mutex<Findings>) -> Vec<(PathBuf, std::io::Error)> {
        let mut errors = Vec::new();
        for (path, tail) in &mut self.files {
            let mut on_line = |line: &str, at| {
                if !self.parser.add_events(findings, line, path, at) {
                    self.parser.add_unreadable(findings, line, path);
                }
            };
            // A program may start any number of processes, so the files do not stay open.
            let read = File::open(&path).and_then(|file| tail.read(&file, &|_| true, &mut on_line));
            errors.extend(read.err().map(|error| (path.clone(), error)));
        }
        errors
    }

    /// Reads the rest. Returns whether a report may point to a file in the folder.
    pub fn finish(mut self, findings: &Mutex<Findings>, end: WriterEnd) -> bool {
        // No process opened the last prepared file, so it is empty.
        if self.lease.take().is_some_and(|lease| lease.is_untouched()) {
            let _ = fs::remove_file(self.path.join(FILE));
        }
        // A file that still has the shared name was opened since the last `take_new_file`.
        self.number_shared_file(|from, to| fs::rename(from, to));
        for (path, error) in self.catch_up(findings) {
            self.parser
                .add_unreadable(findings, &error.to_string(), &path);
        }
        self.read_unterminated_lines(findings, end);

        // Remove the folder and its parent if they are empty, since most programs use no SDK.
        for folder in self.path.ancestors().take(2) {
            let _ = fs::remove_dir(folder);
        }
        self.parser.has_evidence
    }

    /// Like `read`, but goes on until the files end, unless that takes too long.
    fn catch_up(&mut self, findings: &Mutex<Findings>) -> Vec<(PathBuf, std::io::Error)> {
        let deadline = Instant::now() + CATCH_UP_TIME;
        let mut errors = self.read(findings);
        while self.files.iter().any(|(_, tail)| tail.is_behind) && Instant::now() < deadline {
            errors = self.read(findings);
        }

        for (path, tail) in &self.files {
            if tail.is_behind || tail.has_skipped {
                let error = std::io::Error::other("the file grew faster than it could be read");
                errors.push((path.clone(), error));
            }
        }
        errors
    }

    /// Reads the last line of each file, if no newline follows it.
    fn read_unterminated_lines(&mut self, findings: &Mutex<Findings>, end: WriterEnd) {
        for (path, tail) in &mut self.files {
            tail.finish(&mut |line, at| {
                if self.parser.add_events(findings, line, path, at) {
                    return;
                }
                // An unfinished JSON object from a killed program is torn, not unreadable.
                if end == WriterEnd::Interrupted && line.starts_with('{') {
                    findings.lock().torn_lines += 1;
                } else {
                    self.parser.add_unreadable(findings, line, path);
                }
            });
        }
    }
}

impl LineParser {
    /// Adds the events of a line to the findings. Returns whether the whole line could be parsed.
    fn add_events(
        &mut self,
        findings: &Mutex<Findings>,
        line: &str,
        file: &Path,
        at: Instant,
    ) -> bool {
        if antithesis::is_setup_complete(line) {
            findings.lock().is_set_up = true;
        }

        let events = antithesis::parse_line(line);
        let is_readable = events.iter().all(Option::is_some);
        for event in events.into_iter().flatten() {
            self.has_evidence |= findings.lock().add(event, &self.source, file, at);
        }
        is_readable
    }

    fn add_unreadable(&mut self, findings: &Mutex<Findings>, text: &str, file: &Path) {
        self.has_evidence |= findings.lock().add_unreadable(text, &self.source, file);
    }
}
