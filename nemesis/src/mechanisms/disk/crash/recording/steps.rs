//! Splits a node's system call into *steps*, the changes that reach the disk completely or not at
//! all. The caller first begins the call in the `Recording`, and then uses one of these methods.
//! Each step is also applied to `latest`, the recording's in-memory image of the files.
//!
//! Two kinds of files and pages need more:
//!
//! - A *watched* file, such as a mapped one, is compared with `latest` to find its changes. So the
//!   real file must not lag behind the steps.
//! - After a failed sync, Linux marks the file's dirty pages as clean, although the disk lacks them
//!   ("fsyncgate"). Such a *dropped* page needs a step when it becomes dirty again, even if its
//!   content is the same.

use std::ffi::CString;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::{Recording, Step};
use crate::disk::calls::PAGE;
use crate::disk::crash::image::{Change, InodeId, NameChange, Page};

impl Recording {
    pub(super) fn add_step(&mut self, inode: Option<InodeId>, change: Change) {
        let call = self.calls.last_mut().expect("a call has begun");
        call.steps.end += 1;
        call.is_sync = matches!(change, Change::Sync { .. });

        let step = Step {
            node: call.node,
            inode,
            modified: change.estimate_time(),
            change,
        };
        step.apply_to(&mut self.latest);
        if step.modified.is_some() {
            self.estimated_times.extend(step.modified_files());
        }
        self.steps.push(step);
    }

    /// Records a write that the node itself is about to make.
    pub(crate) fn add_pages_in_advance(&mut self, id: InodeId, offset: u64, bytes: &[u8]) {
        // The recording is ahead of the real file until the node has written. If a watched file
        // were compared in that time, its old data would be recorded as a new change. So write the
        // data to the real file in advance; the node then writes the same bytes again.
        //
        // That does not work for an append, whose data would be appended twice. The caller instead
        // waits until the file has grown.
        let is_inside = offset + bytes.len() as u64 <= self.size(id);
        if let Some(watched) = self.watched.get(&id)
            && is_inside
        {
            let _ = watched.file.write_all_at(bytes, offset);
        }
        self.add_pages(id, offset, bytes);
    }

    /// Records a write that has happened.
    pub(crate) fn add_pages(&mut self, id: InodeId, mut offset: u64, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let part = bytes.len().min((PAGE - offset % PAGE) as usize);
            let (in_page, rest) = bytes.split_at(part);
            self.add_page(id, offset, in_page);

            offset += part as u64;
            bytes = rest;
        }
    }

    /// Records a write within one page. Its data and the new size can be lost separately.
    fn add_page(&mut self, id: InodeId, offset: u64, bytes: &[u8]) {
        let end = offset + bytes.len() as u64;
        let was_dropped = self.mark_dirty(id, offset / PAGE);
        let inode = &self.latest.inodes[id];
        let page = inode.overwritten(offset, bytes);

        // A write that changes nothing is no step, unless it rewrites a dropped page.
        if was_dropped || page != inode.page(offset / PAGE) {
            self.add_step(Some(id), Change::Page(offset..end, Page::new(&page)));
        }
        if end > self.size(id) {
            self.add_step(Some(id), Change::Grow(end));
        }
    }

    pub(crate) fn resize(&mut self, id: InodeId, size: u64) {
        // As for a write, the next comparison must not find the old size.
        if let Some(watched) = self.watched.get(&id) {
            let _ = watched.file.set_len(size);
        }
        self.add_step(Some(id), Change::Resize(size));

        // The kernel writes the page with the file's new end again, even if it was dropped.
        let was_dropped = self.mark_dirty(id, size / PAGE);
        if was_dropped {
            let page = Page::new(self.latest.inodes[id].page(size / PAGE));
            // The step needs a range that identifies that page. One byte is enough.
            self.add_step(Some(id), Change::Page(size..size + 1, page));
        }
    }

    pub(crate) fn set_attribute(&mut self, id: InodeId, name: CString, value: Option<Vec<u8>>) {
        self.add_step(Some(id), Change::Attribute(name, value));
    }

    pub(crate) fn has_permissions(&self, id: InodeId, mode: u32) -> bool {
        self.latest.inodes[id].permissions() == mode & 0o7777
    }

    pub(crate) fn set_permissions(&mut self, id: InodeId, mode: u32) {
        self.add_step(Some(id), Change::Mode(mode));
    }

    /// Records pending changes of watched files. Returns the number of steps so far, which a sync
    /// of `files` will cover if it begins now. `None` stands for all files.
    pub(crate) fn begin_sync(&mut self, files: impl IntoIterator<Item = Option<InodeId>>) -> usize {
        for file in files {
            match file {
                // An undo log compares only the file that is synced.
                Some(id) if self.is_undo_log() => self.compare_before_sync(id),
                _ => self.compare_watched(),
            }
        }
        self.steps.len()
    }

    /// Records a finished sync of one file, or of all if `id` is `None`. It covers only the first
    /// `steps_before` steps, since other threads may have written while it ran.
    pub(crate) fn sync(&mut self, id: Option<InodeId>, bytes: Range<u64>, steps_before: usize) {
        self.add_step(
            id,
            Change::Sync {
                bytes,
                began: steps_before,
            },
        );
    }

    /// Records one step that points each path at a file, or removes the path if the file is `None`.
    pub(crate) fn set_names(&mut self, node: usize, paths: &[(&Path, Option<InodeId>)]) {
        let changes = paths.iter().filter_map(|(path, file)| {
            Some(NameChange {
                folder: self.find(node, path.parent()?)?,
                name: path.file_name()?.to_owned(),
                meaning: *file,
            })
        });
        let changes: Vec<_> = changes.collect();

        if let Some(first) = changes.first() {
            self.add_step(Some(first.folder), Change::Names(changes));
        }
    }
}
