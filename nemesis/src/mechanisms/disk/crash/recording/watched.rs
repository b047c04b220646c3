//! Records the changes to files whose data no system call shows.
//!
//! A `Recording` lists the intercepted file calls of nodes, to work out what a power loss can undo.
//! But a write to mapped memory is no call. And in a *copy* by the kernel, such as `sendfile` or
//! `copy_file_range`, the harness sees the call without its data.
//!
//! So such a file is *watched*: it is compared with `latest`, the recording's in-memory copy of the
//! data folders. Each page that differs is recorded as a made-up call. The time of that call is
//! unknown, so no crash is planned there.
//!
//! A `Recording` has two modes, which watch differently:
//!
//! | | full recording, for `tribunal crashes` | undo log, for a power loss in a run |
//! |---|---|---|
//! | compares a file | before every call of any node | before a call on that file, and at a power loss |
//! | opens it | for reading and writing | for reading |
//! | ends the watch | when the file is deleted | also when it is not mapped, and when the node restarts or loses power |
//! | a file above 16 MiB | is compared | is not compared, so a power loss takes nothing from it |

mod pages;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Instant;

use self::pages::ChangedPage;
use super::Recording;
use super::backups::is_small;
use crate::disk::calls::PAGE;
use crate::disk::crash::image::InodeId;
use crate::disk::mappings::{FileMapping, read_maps};

/// A file that changes without a call that shows the data.
#[derive(Debug)]
pub(crate) struct WatchedFile {
    /// The position of the file's node in the recording.
    node: usize,
    /// The name by which the descriptions of calls refer to the file.
    pub(super) name: String,
    pub(super) file: File,
    /// The processes that have mapped the file. Without any, the file changes only during a copy.
    mapped_by: BTreeSet<u32>,
    /// The time at which a call last asked to map the file or to copy into it.
    last_use: Instant,
    /// False if the file is too large for an undo log to compare.
    pub(super) is_comparable: bool,
    /// True if the file has ever had a name. If it then has none, it is deleted for good. In
    /// contrast, a file from `O_TMPFILE` begins without a name, and may still get one.
    had_name: bool,
    /// The threads that are copying into the file with `O_DSYNC`, with the start time of each copy.
    synced_copies: BTreeMap<u32, Instant>,
}

impl WatchedFile {
    pub(super) fn is_deleted(&mut self) -> bool {
        let has_name = self.file.metadata().is_ok_and(|about| about.nlink() > 0);
        self.had_name |= has_name;
        self.had_name && !has_name
    }
}

impl Recording {
    /// Starts to watch a file, unless it is watched already. `path` must currently lead to the
    /// file. Returns `None` if the file cannot be opened.
    pub(crate) fn watch(
        &mut self,
        node: usize,
        id: InodeId,
        name: String,
        path: &Path,
    ) -> Option<()> {
        if let Some(watched) = self.watched.get_mut(&id) {
            watched.last_use = Instant::now();
            return Some(());
        }

        // A full recording opens the file for writing, because it makes the node's ordinary writes
        // in advance (`add_pages_in_advance`). It may compare the file between the recording of
        // such a write and the write itself, and must not take the old data for a new change.
        //
        // An undo log must open the file read-only. The node may have copied a program, and Linux
        // refuses to execute a file that is open for writing (ETXTBSY).
        let file = File::options()
            .read(true)
            .write(!self.is_undo_log())
            .open(path)
            .ok()?;
        let is_comparable = self.can_compare(&file);
        // Any page may change without a call, so an undo log must save them all now.
        if is_comparable {
            self.refresh(id, path);
            self.back_up(id, path, 0..u64::MAX);
        }

        self.watched.insert(
            id,
            WatchedFile {
                is_comparable,
                mapped_by: BTreeSet::new(),
                last_use: Instant::now(),
                had_name: file.metadata().ok()?.nlink() > 0,
                node,
                name,
                file,
                synced_copies: BTreeMap::new(),
            },
        );
        Some(())
    }

    /// Returns false for a file that is too large for an undo log to read as a whole.
    fn can_compare(&self, file: &File) -> bool {
        let from_offset = 0;
        !self.is_undo_log() || is_small(file, from_offset)
    }

    /// Notes that a process has mapped a watched file.
    pub(crate) fn note_mapping(&mut self, id: InodeId, process: Option<u32>) {
        self.watched
            .entry(id)
            .and_modify(|it| it.mapped_by.extend(process));
    }

    pub(crate) fn is_watched(&self, id: InodeId) -> bool {
        self.watched.contains_key(&id)
    }

    /// Records the changes of one file, if it is watched.
    pub(super) fn compare_if_watched(&mut self, id: InodeId) {
        if let Some(mut watched) = self.watched.remove(&id) {
            self.record_changes(id, &mut watched);
            self.watched.insert(id, watched);
        }
    }

    /// Like `compare_if_watched`, but also stops watching a file that no process has mapped. Such a
    /// file changes only in a copy, and the call of the next copy watches it again.
    pub(super) fn compare_before_sync(&mut self, id: InodeId) {
        self.compare_if_watched(id);
        if self
            .watched
            .get(&id)
            .is_some_and(|it| it.mapped_by.is_empty())
        {
            // The node is about to sync the file, so even one that was too large to compare has
            // nothing to lose, and needs no report.
            self.watched.remove(&id);
        }
    }

    /// Stops watching a file. A file that was too large to compare counts as synced, and the next
    /// power loss reports it.
    pub(super) fn unwatch(&mut self, id: InodeId) {
        if let Some(watched) = self.watched.remove(&id)
            && !watched.is_comparable
        {
            self.undo_log().too_large = Some(watched.name);
            self.count_as_synced([id]);
        }
    }

    /// Stops watching the files that no process has mapped any more. Checks only the older half,
    /// because newer files may still be waiting for their mapping or their copy.
    pub(super) fn unwatch_unused(&mut self) {
        let mut older = Vec::from_iter(&self.watched);
        older.sort_by_key(|(_, watched)| watched.last_use);
        older.truncate(older.len() / 2);

        let mut maps = BTreeMap::new();
        let mut unused = Vec::new();
        for (id, watched) in older {
            let inode = watched.file.metadata().map_or(0, |about| about.ino());
            let has_mapping = |process: &u32| {
                let all = maps.entry(*process).or_insert_with(|| read_maps(*process));
                // On an overlay file system, a mapping may show another inode, so the name counts
                // too.
                let is_this =
                    |it: &FileMapping| it.inode == inode || it.path.ends_with(&watched.name);
                // A process without any mappings has ended. It may have left them to a child, as a
                // daemon does, so the file stays watched.
                all.is_empty() || all.iter().any(is_this)
            };
            if !watched.mapped_by.iter().any(has_mapping) {
                unused.push(*id);
            }
        }

        for id in unused {
            self.compare_if_watched(id);
            self.unwatch(id);
        }
    }

    /// Notes that a thread begins a copy into a watched file with `O_DSYNC`. The file's changes
    /// count as synced until that thread makes its next call.
    pub(crate) fn begin_synced_copy(&mut self, id: InodeId, thread: u32) {
        // Earlier changes must not pass for a part of the copy, so record them first.
        self.compare_if_watched(id);
        // As for any call, a full recording compares the other files too.
        let copy_began = self.catch_up().start;
        if let Some(watched) = self.watched.get_mut(&id) {
            watched.synced_copies.insert(thread, copy_began);
        }
    }

    /// Ends the synced copies of a thread. The thread is making another call, so its earlier copies
    /// have returned.
    pub(crate) fn end_copies_of(&mut self, thread: u32) {
        let mut files = self.watched.values();
        if !files.any(|watched| watched.synced_copies.contains_key(&thread)) {
            return;
        }

        self.compare_watched();
        for watched in self.watched.values_mut() {
            watched.synced_copies.remove(&thread);
        }
    }

    /// Records the changes of all watched files, and forgets the deleted ones.
    pub(crate) fn compare_watched(&mut self) {
        let mut all = std::mem::take(&mut self.watched);
        all.retain(|id, watched| {
            self.record_changes(*id, watched);
            !watched.is_deleted()
        });
        self.watched = all;
    }

    /// Records each page in which a file differs from the recording, as a call of its own.
    fn record_changes(&mut self, id: InodeId, watched: &mut WatchedFile) {
        watched.is_comparable &= self.can_compare(&watched.file);
        if !watched.is_comparable {
            return;
        }

        let WatchedFile { node, name, .. } = &*watched;
        let pages = self.settled_changes(id, &watched.file);
        for ChangedPage { offset, bytes } in &pages {
            let length = bytes.len();
            let text = format!("change {length} bytes at {offset} of {name}, in memory");
            let unknown_time = None;
            self.add_call(*node, text, unknown_time);
            self.add_pages(id, *offset, bytes);
        }

        // A copy with `O_DSYNC` syncs the pages that it writes.
        if let Some(copy_began) = watched.synced_copies.values().min()
            && let (Some(first), Some(last)) = (pages.first(), pages.last())
        {
            let time = *copy_began..Instant::now();
            self.add_call(*node, format!("sync that copy to {name}"), Some(time));
            let synced_bytes = first.offset..last.offset + PAGE;
            let all_steps_so_far = self.steps.len();
            self.sync(Some(id), synced_bytes, all_steps_so_far);
        }
    }
}
