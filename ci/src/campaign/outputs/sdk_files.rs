//! An output folder of Antithesis's SDKs.
//!
//! Several SDKs truncate their file when they open it, and then write at their own position. So each
//! process gets a file of its own: a lease holds up its `open` until the file has another name, and
//! a new one waits for the next process. Without leases, a file is moved away as soon as it is seen.
//!
//! A named pipe would be simpler, but the SDK for Go gives up if it cannot truncate.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use tribunal_adapter::antithesis::{self, FILE};

use super::findings::Findings;
use super::leases::{Lease, LeaseKeeper};
use super::tail::FileTail;
use crate::campaign::lock;

/// The name of the next file, until it has its lease.
const NEXT: &str = "next";

pub struct SdkFolder {
    source: String,
    path: PathBuf,
    /// On the file that the next process will open, if this file system has leases.
    lease: Option<Lease>,
    files: Vec<FileTail>,
    has_first_failure: bool,
}

impl SdkFolder {
    pub fn new(source: String, path: &Path, keeper: &LeaseKeeper) -> SdkFolder {
        let mut folder = SdkFolder {
            source,
            path: path.to_owned(),
            lease: None,
            files: Vec::new(),
            has_first_failure: false,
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

    /// Takes the file that a process has opened or is opening, if there is one.
    pub fn take_new_file(&mut self, keeper: &LeaseKeeper) {
        match &self.lease {
            Some(lease) if lease.is_untouched() => {}
            Some(_) => {
                // At no moment may the name be free.
                self.keep_file(|from, to| fs::hard_link(from, to));
                self.replace_file(keeper);
            }
            None => self.keep_file(|from, to| fs::rename(from, to)),
        }
    }

    fn keep_file(&mut self, give_name: fn(&Path, &Path) -> std::io::Result<()>) {
        let own = self
            .path
            .join(format!("sdk-{}.jsonl", self.files.len() + 1));
        if give_name(&self.path.join(FILE), &own).is_ok() {
            self.files.push(FileTail::new(own));
        }
    }

    /// Puts a new file in place, and lets the process that waits for the old one go on.
    fn replace_file(&mut self, keeper: &LeaseKeeper) {
        let (next, file) = (self.path.join(NEXT), self.path.join(FILE));
        let lease = keeper.create(&next);
        let lease = lease.and_then(|lease| fs::rename(&next, &file).map(|()| lease));
        if lease.is_err() {
            let _ = fs::remove_file(next);
            let _ = fs::remove_file(file);
        }
        self.lease = lease.ok();
    }

    pub fn read(&mut self, findings: &Mutex<Findings>, is_last: bool) {
        for file in &mut self.files {
            let path = file.path().to_owned();
            file.read(is_last, &mut |line, at| {
                for event in antithesis::parse_line(line) {
                    let mut findings = lock(findings);
                    match event {
                        Some(event) => {
                            self.has_first_failure |= findings.add(event, &self.source, &path, at)
                        }
                        None => findings.unreadable += 1,
                    }
                }
            });
            file.close();
        }
    }

    /// Reads the rest. Returns whether the folder has the first failure of an assertion.
    pub fn finish(mut self, findings: &Mutex<Findings>) -> bool {
        if self.lease.take().is_some_and(|lease| lease.is_untouched()) {
            let _ = fs::remove_file(self.path.join(FILE));
        }
        self.keep_file(|from, to| fs::rename(from, to));
        self.read(findings, true);

        // Most programs use no SDK. Only empty folders can be removed in this way.
        for folder in self.path.ancestors().take(2) {
            let _ = fs::remove_dir(folder);
        }
        self.has_first_failure
    }
}
