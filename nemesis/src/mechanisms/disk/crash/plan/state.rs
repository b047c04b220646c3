//! `CrashState`: one disk that a crash can leave, as the set of changes that the crash loses.
//! `Recording::disk_after` builds the files from that.
//!
//! A *change*, or *step*, is the smallest part of a call that can be lost, and is identified by its
//! index in `Recording::steps`.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::disk::calls::PAGE;
use crate::disk::crash::dependencies::{Dependencies, DiskModel};
use crate::disk::crash::image::{Change, DiskImage, Page};
use crate::disk::crash::recording::Recording;

/// A crash, and the changes that it loses.
#[derive(Clone, Debug)]
pub struct CrashState {
    /// The position of the call that the crash prevents. The node that makes this call loses the
    /// changes.
    pub call: usize,
    /// The first model that allows this disk, in the order from `Kill` to `Posix`.
    pub model: DiskModel,
    /// The changes that are not safe yet.
    pub unsynced: BTreeSet<usize>,
    /// The unsynced changes that are not on the disk.
    pub lost: BTreeSet<usize>,
    /// A torn write, of which only one half is on the disk: the first half if the write is in
    /// `lost`, and otherwise the second.
    pub torn: Option<usize>,
}

impl CrashState {
    /// Returns whether the disk has only the second half of a write.
    pub fn has_torn_start(&self) -> bool {
        self.torn.is_some_and(|step| !self.lost.contains(&step))
    }

    /// Returns a crash before `call` that loses nothing.
    pub fn with_nothing_lost(call: usize) -> CrashState {
        CrashState {
            call,
            model: DiskModel::Kill,
            unsynced: BTreeSet::new(),
            lost: BTreeSet::new(),
            torn: None,
        }
    }
}

impl Recording {
    /// Returns the data folders after a crash. The other nodes lose nothing.
    pub fn disk_after(&self, crash: &CrashState) -> DiskImage {
        let mut image = self.first.clone();
        let steps = &self.steps[..self.calls[crash.call].steps.start];
        for (index, step) in steps.iter().enumerate() {
            let Some(id) = step.inode else { continue };
            match &step.change {
                // Lay the surviving half of a torn write over the earlier content of the page.
                Change::Page(written, page) if crash.torn == Some(index) => {
                    let kept = kept_half(written, crash);
                    let bytes = &page.bytes[(kept.start % PAGE) as usize..];
                    let bytes = &bytes[..(kept.end - kept.start) as usize];
                    let page = Page::new(&image.inodes[id].overwritten(kept.start, bytes));
                    image.apply(id, &Change::Page(written.clone(), page));
                    step.apply_time_to(&mut image);
                }
                _ if !crash.lost.contains(&index) => step.apply_to(&mut image),
                _ => {}
            }
        }
        image
    }

    /// Turns a crash that needs [`DiskModel::Zeros`] into one that [`DiskModel::Ext4`] allows: each
    /// new size that has arrived also gets its appended data. Returns any other crash unchanged.
    ///
    /// A store may refuse to start from a file that ends in zeros. To prove that the zeros were the
    /// reason, it must then start from this disk.
    pub fn without_zeros(&self, crash: &CrashState) -> CrashState {
        if crash.model != DiskModel::Zeros {
            return crash.clone();
        }

        let rules = Dependencies::new(self, DiskModel::Ext4);
        let unsynced = rules.unsynced(self, crash.call);
        let mut lost = &crash.lost & &unsynced;
        rules.keep_needed(&unsynced, &mut lost);

        let model = if lost.is_empty() {
            DiskModel::Kill
        } else {
            DiskModel::Ext4
        };
        CrashState {
            model,
            unsynced,
            lost,
            ..*crash
        }
    }
}

/// Returns the half of the torn write that a crash leaves on the disk.
fn kept_half(written: &Range<u64>, crash: &CrashState) -> Range<u64> {
    let middle = written.start.midpoint(written.end);
    if crash.has_torn_start() {
        middle..written.end
    } else {
        written.start..middle
    }
}
