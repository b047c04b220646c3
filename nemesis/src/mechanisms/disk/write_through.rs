//! The files that a node writes with `O_SYNC` or `O_DSYNC`. Each such write is synced without a
//! call of its own, so a power loss leaves these files as they are.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::calls::{FileEvent, OpenFile};
use super::synced::{FileId, list_files};

/// The files with such writes that changed during a fault, by their names in the data folder.
#[derive(Debug, Default)]
pub(crate) struct WrittenThrough {
    /// Those that the node has no other way to write.
    pub always: Vec<PathBuf>,
    /// Those that it can also write without a sync. Nobody knows which of their data is safe.
    pub partly: Vec<PathBuf>,
}

#[derive(Debug, Default)]
pub(super) struct WriteThroughFiles {
    known: BTreeSet<FileId>,
    /// The running processes that have opened one of them.
    processes: BTreeSet<u32>,
    /// Those of them for which a process had a descriptor that writes without a sync.
    with_plain_writer: BTreeSet<FileId>,
    /// The paths at which an `open` is about to create such a file.
    announced: BTreeSet<PathBuf>,
}

impl WriteThroughFiles {
    pub fn observe(&mut self, event: FileEvent) {
        match event {
            FileEvent::OpenThrough { process, path } => {
                self.announced.insert(path);
                if self.processes.insert(process) {
                    self.processes.retain(|process| is_running(*process));
                }
            }
            // Only this one write is synced.
            FileEvent::WriteThrough(file) => {
                let id = file.metadata().as_ref().map(FileId::of);
                self.known.extend(id);
                self.with_plain_writer.extend(id);
            }
            FileEvent::Rename => {}
        }
        self.find_announced();
    }

    /// Identifies the announced files that exist by now, before they can get another name.
    fn find_announced(&mut self) {
        self.announced.retain(|path| {
            let about = fs::metadata(path);
            self.known.extend(about.as_ref().map(FileId::of));
            about.is_err()
        });
    }

    pub fn all(&mut self) -> &BTreeSet<FileId> {
        self.find_announced();
        &self.known
    }

    /// Notes the descriptors that write without a sync. The node must still run.
    pub fn find_plain_writers(&mut self) {
        let files = self.processes.iter().copied().flat_map(OpenFile::all_of);
        for file in files.filter(|file| writes_without_sync(*file)) {
            let id = file.metadata().as_ref().map(FileId::of);
            self.with_plain_writer.extend(id);
        }
    }

    /// Returns those in a folder that were written since this time.
    pub fn written_since(&mut self, folder: &Path, time: SystemTime) -> WrittenThrough {
        self.find_announced();
        let mut written = WrittenThrough::default();
        for (path, about) in list_files(folder) {
            let id = FileId::of(&about);
            if !self.known.contains(&id) || !about.modified().is_ok_and(|at| at >= time) {
                continue;
            }

            let name = path.strip_prefix(folder).unwrap_or(&path).to_owned();
            if self.with_plain_writer.contains(&id) {
                written.partly.push(name);
            } else {
                written.always.push(name);
            }
        }
        written
    }
}

fn is_running(process: u32) -> bool {
    Path::new(&format!("/proc/{process}")).exists()
}

fn writes_without_sync(file: OpenFile) -> bool {
    let flags = file.flags_and_position().map(|(flags, _)| flags);
    flags.is_some_and(|flags| {
        flags & libc::O_ACCMODE != libc::O_RDONLY && flags & libc::O_DSYNC == 0
    })
}
