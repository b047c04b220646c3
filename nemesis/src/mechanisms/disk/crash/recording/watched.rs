//! Records the changes to files whose data no system call shows.
//!
//! A `Recording` lists the intercepted file calls of nodes, to work out what a power loss can undo.
//! But a write to mapped memory is no call. And in a *copy* by the kernel, such as `sendfile` or
//! `copy_file_range`, the harness sees the call without its data.
//!
//! So such a file is *watched*: it is compared with `latest`, the recording's in-memory copy of the
//! data folders. A recording lists *calls*, and splits each into *steps*, the smallest changes that
//! a disk can lose. Each page that differs gets a made-up call, whose steps are the page's new
//! content and any growth of the file. The time of that call is unknown, so no crash is planned
//! there.
//!
//! The life of a watched file:
//!
//! 1. A node asks to map the file, or to copy into it, and `watch` begins to watch it.
//! 2. The file is compared. The *full* recording of `tribunal crashes` compares all watched files
//!    before every call of any node. A run keeps only an undo log of the unsynced changes. That
//!    compares a file before a call on the same file, and at a power failure.
//! 3. The watch ends when the file is deleted (`compare_watched`). An undo log also drops a file
//!    that is not mapped: at its sync (`compare_before_sync`), or in a clean-up (`unwatch_unused`).
//!    And it drops all files when the node restarts or loses power.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::mem::replace;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Instant;

use super::Recording;
use super::undo_log::is_small;
use crate::disk::calls::{EMPTY, PAGE, READS_MAX};
use crate::disk::crash::image::{InodeId, read_pages};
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
    /// False if the file is too large for an undo log to compare. Its changes then count as synced.
    pub(super) is_comparable: bool,
    /// True if the file has ever had a name. If it then has none, it is deleted for good. In
    /// contrast, a file from `O_TMPFILE` begins without a name, and may still get one.
    had_name: bool,
    /// The threads that are copying into the file with `O_DSYNC`, with the start time of each copy.
    synced_copies: BTreeMap<u32, Instant>,
}

/// The new content of a page, up to the end of its file.
#[derive(PartialEq)]
struct ChangedPage {
    offset: u64,
    bytes: Vec<u8>,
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

        // An ordinary `write` is recorded before the kernel performs it. A comparison in between
        // would find the old data, and record that as a new change. A full recording compares at
        // every call of any node, so `Recording::write` puts the data into the file in advance,
        // through this descriptor.
        //
        // An undo log must open the file read-only. The node may have copied a program, and Linux
        // refuses to execute a file that is open for writing (ETXTBSY).
        let file = File::options()
            .read(true)
            .write(!self.is_undo_log())
            .open(path)
            .ok()?;
        // An undo log compares a file only if the whole file, from offset 0, is small enough to
        // read.
        let is_comparable = !self.is_undo_log() || is_small(&file, 0);
        // An undo log normally reads a page only just before a call changes it. Here any page may
        // change without a call. So update the file's size (`refresh`), and read all its pages now
        // (`back_up`). A full recording has them already, and both methods do nothing there.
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

    /// Notes that a process has mapped a watched file.
    pub(crate) fn note_mapping(&mut self, id: InodeId, process: Option<u32>) {
        self.watched
            .entry(id)
            .and_modify(|it| it.mapped_by.extend(process));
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
            // `unwatch` would also count a file that is too large to compare as synced, and report
            // that. Here the node itself is about to sync the file.
            self.watched.remove(&id);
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
        // Earlier changes must not pass for a part of the copy, so record them first. `catch_up`
        // returns the time of this call, but compares files only in a full recording.
        self.compare_if_watched(id);
        let time = self.catch_up();
        if let Some(watched) = self.watched.get_mut(&id) {
            watched.synced_copies.insert(thread, time.start);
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
        watched.is_comparable &= !self.is_undo_log() || is_small(&watched.file, 0);
        if !watched.is_comparable {
            return;
        }

        let WatchedFile { node, name, .. } = &*watched;
        let pages = self.settled_changes(id, &watched.file);
        for ChangedPage { offset, bytes } in &pages {
            let length = bytes.len();
            let text = format!("change {length} bytes at {offset} of {name}, in memory");
            self.add_call(*node, text, None);
            self.add_pages(id, *offset, bytes);
        }

        // A copy with `O_DSYNC` syncs the pages that it writes.
        if let Some(copy_began) = watched.synced_copies.values().min()
            && let (Some(first), Some(last)) = (pages.first(), pages.last())
        {
            let time = *copy_began..Instant::now();
            self.add_call(*node, format!("sync that copy to {name}"), Some(time));
            // The sync covers all steps so far.
            self.sync(Some(id), first.offset..last.offset + PAGE, self.steps.len());
        }
    }

    /// Reads the changed pages until two reads are equal. Equal reads show a consistent state,
    /// although other threads keep running.
    fn settled_changes(&self, id: InodeId, file: &File) -> Vec<ChangedPage> {
        let mut pages = self.changed_pages(id, file);
        for _ in 0..READS_MAX {
            if pages.is_empty() {
                break;
            }
            let before = replace(&mut pages, self.changed_pages(id, file));
            if before == pages {
                break;
            }
        }
        pages
    }

    /// Returns the pages of a file that differ from the recording, in order.
    fn changed_pages(&self, id: InodeId, file: &File) -> Vec<ChangedPage> {
        let recorded = &self.latest.inodes[id];
        let mut pages = read_pages(file, 0..u64::MAX).unwrap_or_default();
        let size = file.metadata().map_or(0, |about| about.len());

        // The last page of a file that has grown carries the new size, even if it is all zeros.
        let mut grown_last_page = None;
        if size > recorded.size {
            grown_last_page = Some((size - 1) / PAGE);
        }

        // `read_pages` leaves out zeros, which may have replaced data.
        for number in recorded.pages.keys().copied().chain(grown_last_page) {
            pages.entry(number).or_insert_with(|| EMPTY.to_vec());
        }
        pages.retain(|number, page| {
            page != recorded.page(*number) || Some(*number) == grown_last_page
        });

        let changed = pages.into_iter().map(|(number, mut bytes)| {
            let offset = number * PAGE;
            bytes.truncate(size.saturating_sub(offset) as usize);
            ChangedPage { offset, bytes }
        });
        changed.collect()
    }
}
