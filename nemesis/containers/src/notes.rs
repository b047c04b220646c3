//! Notes on what a run has learnt about a container. Each start of a container has its own
//! *launcher*, the process that runs it. A launcher ends with its container, so each note is a file
//! in the node's scratch folder, where the harness and later launchers find it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::layout::SCRATCH;

/// A fact about the container of a node. Each method takes the data folder of that node.
#[derive(Clone, Copy, Debug)]
pub enum Note {
    /// The container's health check has passed.
    Healthy,
    /// The container has listened on one of its ports, so it is a server.
    Listened,
    /// The container has counted as ready without listening on one of its ports.
    WithoutPort,
    /// The container has exited with 0, so it is a job, although the Compose file does not declare
    /// it as one. Its launcher stays alive, so that the node does not look crashed.
    Finished,
    /// The container is a job that `restart` repeats.
    Repeats,
    /// The container has never been ready, and the run continues anyway. The note's text is the
    /// reason.
    NeverReady,
    /// The node's disk has changed underneath the overlays that the harness has mounted.
    DiskChanged,
}

impl Note {
    fn file(self, data: &Path) -> PathBuf {
        data.with_file_name(SCRATCH).join(format!("{self:?}"))
    }

    /// Returns whether the note was written.
    pub fn exists(self, data: &Path) -> bool {
        self.file(data).exists()
    }

    /// Returns the text of the note, if it exists.
    pub fn read(self, data: &Path) -> Option<String> {
        fs::read_to_string(self.file(data)).ok()
    }

    /// Returns the time at which the note was written.
    pub fn written_at(self, data: &Path) -> Option<SystemTime> {
        self.file(data).metadata().and_then(|it| it.modified()).ok()
    }

    /// Writes the note, unless it exists.
    pub fn write(self, data: &Path, text: &str) {
        if !self.exists(data) {
            // If the write fails, the next start is treated like the first.
            let _ = fs::write(self.file(data), text);
        }
    }

    /// Removes the note, if it exists.
    pub fn remove(self, data: &Path) {
        let _ = fs::remove_file(self.file(data));
    }
}
