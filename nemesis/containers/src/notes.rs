//! What a run has learnt about a container. A launcher ends with its container, so each note is a file in
//! the node's scratch folder, where the harness and later launchers find it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::layout::SCRATCH;

/// A fact about the container of a node. Each method takes the data folder of that node.
#[derive(Clone, Copy, Debug)]
pub enum Note {
    /// Its health check has passed.
    Healthy,
    /// It has listened on one of its ports, so it is a server.
    Listened,
    /// It has counted as ready without that.
    WithoutPort,
    /// It is a job that nothing has declared as one, and has exited with 0. Its launcher stays, so that
    /// the node does not look crashed.
    Finished,
    /// It is a job that `restart` repeats.
    Repeats,
    /// It has never been ready, and the run goes on without that. The text is the reason.
    NeverReady,
    /// Its disk has changed behind the overlays that the harness has mounted.
    DiskChanged,
}

impl Note {
    fn file(self, data: &Path) -> PathBuf {
        data.with_file_name(SCRATCH).join(format!("{self:?}"))
    }

    /// Whether the note was written.
    pub fn exists(self, data: &Path) -> bool {
        self.file(data).exists()
    }

    /// The text of the note.
    pub fn read(self, data: &Path) -> Option<String> {
        fs::read_to_string(self.file(data)).ok()
    }

    /// The time at which the note was written.
    pub fn written_at(self, data: &Path) -> Option<SystemTime> {
        self.file(data).metadata().and_then(|it| it.modified()).ok()
    }

    /// Writes the note, unless it exists.
    pub fn write(self, data: &Path, text: &str) {
        if !self.exists(data) {
            // Without the note, the next start is judged like the first one.
            let _ = fs::write(self.file(data), text);
        }
    }

    /// Takes the note back, if it exists.
    pub fn remove(self, data: &Path) {
        let _ = fs::remove_file(self.file(data));
    }
}
