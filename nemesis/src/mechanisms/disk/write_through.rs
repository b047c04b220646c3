//! The files that a node writes with `O_SYNC` or `O_DSYNC`. Each such write is synced without a
//! call of its own, so a power loss leaves these files as they are.

use std::collections::BTreeSet;
use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::calls::FileEvent;
use super::synced::{FileId, id_and_length, list_files};

#[derive(Debug, Default)]
pub(super) struct WriteThroughFiles {
    known: BTreeSet<FileId>,
    /// The paths at which an `open` is about to create such a file.
    announced: BTreeSet<PathBuf>,
}

impl WriteThroughFiles {
    pub fn observe(&mut self, event: FileEvent) {
        match event {
            FileEvent::OpenThrough(path) => drop(self.announced.insert(path)),
            FileEvent::WriteThrough(file) => self.known.extend(file.metadata().as_ref().map(id_of)),
            FileEvent::Rename => {}
        }
        self.find_announced();
    }

    /// Identifies the announced files that exist by now, before they can get another name.
    fn find_announced(&mut self) {
        self.announced.retain(|path| {
            let about = fs::metadata(path);
            self.known.extend(about.as_ref().map(id_of));
            about.is_err()
        });
    }

    pub fn all(&mut self) -> &BTreeSet<FileId> {
        self.find_announced();
        &self.known
    }

    /// The names of those in a folder that were written since this time.
    pub fn written_since(&mut self, folder: &Path, time: SystemTime) -> Vec<PathBuf> {
        let known = self.all();
        let mut names = Vec::new();
        for (path, about) in list_files(folder) {
            if known.contains(&id_of(&about)) && about.modified().is_ok_and(|at| at >= time) {
                names.push(path.strip_prefix(folder).unwrap_or(&path).to_owned());
            }
        }
        names
    }
}

fn id_of(about: &Metadata) -> FileId {
    id_and_length(about).0
}
