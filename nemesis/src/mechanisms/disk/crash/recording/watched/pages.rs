//! Finds the pages in which a real file differs from `latest`, a recording's in-memory copy of it.
//! The node keeps running meanwhile, and may be writing to the file through a mapping.

use std::fs::File;
use std::mem::replace;

use crate::disk::calls::{EMPTY, PAGE, READS_MAX};
use crate::disk::crash::Recording;
use crate::disk::crash::image::{InodeId, read_pages};

/// The new content of a page, up to the end of its file.
#[derive(PartialEq)]
pub(super) struct ChangedPage {
    pub offset: u64,
    pub bytes: Vec<u8>,
}

impl Recording {
    /// Reads the changed pages until two reads are equal. Equal reads show a consistent state,
    /// although other threads keep running.
    pub(super) fn settled_changes(&self, id: InodeId, file: &File) -> Vec<ChangedPage> {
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
