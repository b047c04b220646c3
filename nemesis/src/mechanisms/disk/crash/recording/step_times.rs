//! Tracks the modification times of files, so that each disk has the times of its own content.
//!
//! A write, a truncation or a change of names also changes a time. That time is part of the step,
//! and is kept or lost with it. Some steps are recorded before the kernel has chosen their time. So
//! a step begins with an estimate, which `observe_times` corrects at the next look at the real file.
//! That comes no later than the file's next sync.

use std::fs::Metadata;

use super::{Recording, Step};
use crate::disk::crash::image::{Change, DiskImage, InodeId};
use crate::disk::crash::times::{FileTime, Times};

impl Change {
    /// Returns the estimate for the modification time that this change leaves, if it leaves one.
    pub(super) fn estimate_time(&self) -> Option<FileTime> {
        match self {
            Change::Page(..) | Change::Grow(_) | Change::Resize(_) | Change::Names(_) => {
                Some(Times::now().modified)
            }
            Change::Attribute(..) | Change::Mode(_) | Change::Times(_) | Change::Sync { .. } => {
                None
            }
        }
    }
}

impl Step {
    /// Makes the step's change in an image.
    pub(in crate::mechanisms::disk::crash) fn apply_to(&self, image: &mut DiskImage) {
        if let Some(id) = self.inode {
            image.apply(id, &self.change);
            self.apply_time_to(image);
        }
    }

    pub(in crate::mechanisms::disk::crash) fn apply_time_to(&self, image: &mut DiskImage) {
        let Some(modified) = self.modified else {
            return;
        };
        for id in self.modified_files() {
            let inode = &mut image.inodes[id];
            // Appended data shows only with its new size, and so does its time.
            if !matches!(&self.change, Change::Page(bytes, _) if bytes.start >= inode.size) {
                inode.times.modified = modified;
            }
        }
    }

    /// Returns the files and folders whose modification time the step sets.
    pub(super) fn modified_files(&self) -> Vec<InodeId> {
        match &self.change {
            Change::Names(changes) => changes.iter().map(|it| it.folder).collect(),
            Change::Attribute(..) | Change::Mode(_) | Change::Sync { .. } => Vec::new(),
            _ => Vec::from_iter(self.inode),
        }
    }
}

impl Recording {
    /// Replaces the estimate for a file's last change, if it has one, with the time of the real
    /// file.
    pub(crate) fn observe_times(&mut self, id: InodeId, real: &Metadata) {
        if !self.estimated_times.remove(&id) {
            return;
        }
        let estimate = self.latest.inodes[id].times.modified;
        let modified = Times::of(real).modified;
        self.latest.inodes[id].times.modified = modified;

        let has_estimate =
            |step: &Step| step.modified == Some(estimate) && step.modified_files().contains(&id);
        let Some(last) = self.steps.iter().rposition(has_estimate) else {
            // The file is new and empty, or an undo log has written the step back.
            self.first.inodes[id].times.modified = modified;
            return;
        };
        // A write has a step for each of its pages.
        let steps = self.steps[..=last].iter_mut().rev();
        for step in steps.take_while(|step| has_estimate(step)) {
            step.modified = Some(modified);
            step.apply_time_to(&mut self.latest);
        }
    }

    /// Like `observe_times`, after a write that the harness has made. If that write has changed no
    /// byte, it gets a step for its time.
    pub(crate) fn observe_write(&mut self, id: InodeId, real: &Metadata) {
        self.observe_times(id, real);
        if self.latest.inodes[id].times.modified != Times::of(real).modified {
            self.set_times(id, real);
        }
    }

    /// Records that a call has given the real file its present times.
    pub(crate) fn set_times(&mut self, id: InodeId, real: &Metadata) {
        self.estimated_times.remove(&id);
        self.add_step(Some(id), Change::Times(Times::of(real)));
    }
}
