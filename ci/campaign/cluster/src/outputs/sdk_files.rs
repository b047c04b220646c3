//! Collects and reads the files in an output folder of Antithesis's SDKs.
//!
//! Several SDKs truncate their file when they open it, and then write at their own position. So
//! each process gets a file of its own. A Linux file lease blocks its `open`, and the `LeaseKeeper`
//! wakes the harness. The harness gives the file another name, and prepares a new one for the next
//! process. Without leases, a file is moved away as soon as it is seen.
//!
//! A named pipe would be simpler, but the SDK for Go gives up if it cannot truncate.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Instant;

use parking_lot::Mutex;
use tribunal_adapter::antithesis::{self, FILE};
use tribunal_record::findings::Findings;

use super::leases::{Lease, LeaseKeeper};
use super::tail::FileTail;

/// The name of the next file, until it has its lease.
const NEXT: &str = "next";

/// The longest readable line. A line must be read whole, because its outcome may follow its
/// details.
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
struct LineJudge {
    source: String,
    /// True if the findings quote a line from a file of this program. The report may then name that
    /// file, so the folder must be kept.
    has_evidence: bool,
}

pub struct SdkFolder {
    judge: LineJudge,
    path: PathBuf,
    /// The lease on the file that the next process will open, if this file system has leases.
    lease: Option<Lease>,
    files: Vec<(PathBuf, FileTail)>,
}

impl SdkFolder {
    pub fn new(source: String, path: &Path, keeper: &LeaseKeeper) -> SdkFolder {
        let mut folder = SdkFolder {
            judge: LineJudge {
                source,
                has_evidence: false,
            },
            path: path.to_owned(),
            lease: None,
            files: Vec::new(),
        };
        folder.replace_file(keeper);
        folder
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn has_lease(&self) -> bool {
        self.lease.is_some()
    }

    /// Collects the file that a process has opened or is opening, if there is one.
    pub fn take_new_file(&mut self, keeper: &LeaseKeeper) {
        match &self.lease {
            Some(lease) if lease.is_untouched() => {}
            Some(_) => {
                // Link instead of renaming, because the shared name must exist at all times.
                self.keep_file(|from, to| fs::hard_link(from, to));
                self.replace_file(keeper);
            }
            None => self.keep_file(|from, to| fs::rename(from, to)),
        }
    }

    /// Gives the SDK's file a numbered name with `give_name`, and starts to follow it.
    fn keep_file(&mut self, give_name: fn(&Path, &Path) -> std::io::Result<()>) {
        let own = self
            .path
            .join(format!("sdk-{}.jsonl", self.files.len() + 1));
        if give_name(&self.path.join(FILE), &own).is_ok() {
            self.files.push((own, FileTail::new(LINE_BYTES_MAX)));
        }
    }

    /// Puts a new leased file in place, and unblocks the process that waits for the old one.
    fn replace_file(&mut self, keeper: &LeaseKeeper) {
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
                if !self.judge.add_events(findings, line, path, at) {
                    self.judge.add_unreadable(findings, line, path);
                }
            };
            // A program may start any number of processes, so the files do not stay open.
            let read = File::open(&path).and_then(|file| tail.read(&file, &mut on_line));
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
        self.keep_file(|from, to| fs::rename(from, to));
        for (path, error) in self.read(findings) {
            self.judge
                .add_unreadable(findings, &error.to_string(), &path);
        }
        self.read_lines_without_end(findings, end);

        // Remove the folder and its parent if they are empty, since most programs use no SDK.
        for folder in self.path.ancestors().take(2) {
            let _ = fs::remove_dir(folder);
        }
        self.judge.has_evidence
    }

    fn read_lines_without_end(&mut self, findings: &Mutex<Findings>, end: WriterEnd) {
        for (path, tail) in &mut self.files {
            tail.finish(&mut |line, at| {
                if self.judge.add_events(findings, line, path, at) {
                    return;
                }
                // An unfinished JSON object from a killed program is torn, not unreadable.
                if end == WriterEnd::Interrupted && line.starts_with('{') {
                    findings.lock().torn_lines += 1;
                } else {
                    self.judge.add_unreadable(findings, line, path);
                }
            });
        }
    }
}

impl LineJudge {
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
