//! An output folder of Antithesis's SDKs.
//!
//! Several SDKs truncate their file when they open it, and then write at their own position. So the
//! file gets another name as soon as it exists: its writer keeps it, and the next process creates a
//! new one. A named pipe would be simpler, but the SDK for Go gives up if it cannot truncate.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use tribunal_adapter::antithesis::{self, FILE};

use super::findings::Findings;
use super::tail::FileTail;
use crate::campaign::lock;

pub struct SdkFolder {
    source: String,
    path: PathBuf,
    files: Vec<FileTail>,
    has_first_failure: bool,
}

impl SdkFolder {
    pub fn new(source: String, path: &Path) -> SdkFolder {
        SdkFolder {
            source,
            path: path.to_owned(),
            files: Vec::new(),
            has_first_failure: false,
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn take_new_file(&mut self) {
        let own = self
            .path
            .join(format!("sdk-{}.jsonl", self.files.len() + 1));
        if fs::rename(self.path.join(FILE), &own).is_ok() {
            self.files.push(FileTail::new(own));
        }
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
        self.take_new_file();
        self.read(findings, true);

        // Most programs use no SDK. Only empty folders can be removed in this way.
        for folder in self.path.ancestors().take(2) {
            let _ = fs::remove_dir(folder);
        }
        self.has_first_failure
    }
}
