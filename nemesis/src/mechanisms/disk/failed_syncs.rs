//! The data that failed syncs have dropped.
//!
//! When Linux cannot write a page, it reports the error once and marks the page as clean. The
//! program still reads its data from the cache, but no later sync writes it to the disk, unless the
//! program writes to that page again. So a power loss takes it away, however many syncs have
//! succeeded since.
//!
//! ```text
//!   write page 0, failed sync, write page 1, sync    the disk has only page 1
//!   write page 0, failed sync, write page 0, sync    the disk has page 0
//! ```

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::calls::{OpenFile, WriteCall};
use super::mappings::read_maps;
use super::pages::{EMPTY, PAGE};
use super::synced::{DeviceInode, FileId, LostData, list_files};

/// What the disk holds for some pages of a file, by page number. Zeros beyond the end of the file are
/// left out, so a log that only grows needs little memory.
type DiskPages = BTreeMap<u64, Vec<u8>>;

#[derive(Debug, Default)]
pub(super) struct FailedSyncs(BTreeMap<FileId, CachedFile>);

/// A file whose content in the cache differs from that on the disk.
#[derive(Debug, Default)]
struct CachedFile {
    /// The pages that the next sync writes.
    dirty: DiskPages,
    /// The pages that count as clean, although they were never written.
    dropped: DiskPages,
    /// Its length on the disk, if it was written since its last successful sync.
    synced_length: Option<u64>,
    /// Whether a power loss takes its unsynced pages back.
    is_at_risk: bool,
}

impl FailedSyncs {
    /// A write is about to happen. With `may_fail`, the next sync of its file may fail.
    pub fn before_write(&mut self, write: WriteCall, may_fail: bool) {
        if self.0.is_empty() && !may_fail {
            return;
        }
        let Some(about) = write.open.metadata() else {
            return;
        };
        let id = FileId::of(&about);
        if !may_fail && !self.0.contains_key(&id) {
            return;
        }

        let file = self.0.entry(id).or_default();
        if file.mark_dirty(write, about.len()).is_none() {
            // The write may repair any page. In doubt, nothing is lost.
            self.0.remove(&id);
        }
    }

    /// Like [`Self::before_write`], if the power may fail before the next sync. A write whose range is
    /// unknown can then still be lost, as far as it makes the file longer.
    pub fn before_followed_write(&mut self, write: WriteCall) {
        let Some(about) = write.open.metadata() else {
            return;
        };

        let file = self.0.entry(FileId::of(&about)).or_default();
        file.synced_length.get_or_insert(about.len());
        if file.mark_dirty(write, about.len()).is_none() {
            // The write may repair any page.
            file.dropped.clear();
        }
    }

    /// Frees the pages of files that are no longer in this folder.
    pub fn forget_deleted(&mut self, folder: &Path) {
        let files = list_files(folder);
        let present = BTreeSet::from_iter(files.iter().map(|(_, about)| FileId::of(about)));
        self.0.retain(|id, _| present.contains(id));
    }

    pub fn before_truncate(&mut self, inode: DeviceInode, length: u64) {
        let files = self.0.iter_mut();
        for (_, file) in files.filter(|(id, _)| id.inode == inode) {
            // The kernel writes the page at the cut again.
            file.dirty.split_off(&(length / PAGE));
            file.dropped.split_off(&(length / PAGE));
            file.synced_length = file.synced_length.map(|synced| synced.min(length));
        }
    }

    /// A sync of this file, or of unknown ones, is about to succeed.
    pub fn before_sync(&mut self, open: Option<OpenFile>) {
        let synced = open.and_then(file_id);
        self.0.retain(|id, file| {
            if synced.is_some_and(|synced| synced != *id) {
                return true;
            }
            file.dirty.clear();
            file.synced_length = None;
            !file.dropped.is_empty()
        });
    }

    /// A sync of this file fails.
    pub fn fail_sync(&mut self, open: OpenFile) {
        let Some(id) = file_id(open).filter(|id| self.0.contains_key(id)) else {
            return;
        };

        // A write through memory could repair a page unseen.
        if is_mapped_for_writes(open.process, id.inode.number) {
            self.0.remove(&id);
        } else if let Some(file) = self.0.get_mut(&id) {
            file.dropped.append(&mut file.dirty);
            file.is_at_risk = true;
        }
    }

    /// Lets the power loss take unsynced pages also from files whose syncs have never failed.
    pub fn lose_all_unsynced(&mut self) {
        for file in self.0.values_mut() {
            file.is_at_risk = true;
        }
    }

    pub fn forget(&mut self, id: &FileId) {
        self.0.remove(id);
    }

    /// Gives the files of a dead node the content that their disk has.
    pub fn drop_cache(&self, folder: &Path) -> io::Result<Vec<LostData>> {
        let mut lost = Vec::new();
        for (path, about) in list_files(folder) {
            let id = FileId::of(&about);
            let Some(file) = self.0.get(&id).filter(|file| file.is_at_risk) else {
                continue;
            };

            let bytes = file.restore(&path, about.len())?;
            if bytes > 0 {
                lost.push(LostData {
                    file: path.strip_prefix(folder).unwrap_or(&path).to_owned(),
                    bytes,
                    of: about.len(),
                });
            }
        }
        Ok(lost)
    }
}

impl CachedFile {
    /// `None` if the range of the write, or the earlier content of its pages, is unknown.
    fn mark_dirty(&mut self, write: WriteCall, length: u64) -> Option<()> {
        if !write.is_exact {
            return None;
        }
        let (flags, _) = write.open.flags_and_position()?;
        // With this flag, Linux appends even if the call has an offset.
        let offset = if flags & libc::O_APPEND == 0 {
            write.offset()?
        } else {
            length
        };

        let content = File::open(write.open.proc_link()).ok()?;
        self.synced_length.get_or_insert(length);
        for number in offset / PAGE..offset.checked_add(write.length)?.div_ceil(PAGE) {
            if let Some(on_disk) = self.dropped.remove(&number) {
                self.dirty.insert(number, on_disk);
            } else if let Entry::Vacant(page) = self.dirty.entry(number) {
                let mut on_disk = EMPTY;
                let read = content.read_at(&mut on_disk, number * PAGE).ok()?;
                page.insert(on_disk[..read].to_vec());
            }
        }
        Some(())
    }

    /// Returns the number of bytes that it takes back.
    fn restore(&self, path: &Path, length: u64) -> io::Result<u64> {
        let file = File::options().read(true).write(true).open(path)?;
        let kept = self.synced_length.unwrap_or(length).min(length);
        file.set_len(kept)?;

        let mut lost = length - kept;
        for (number, on_disk) in self.dropped.iter().chain(&self.dirty) {
            let size = kept.saturating_sub(number * PAGE).min(PAGE) as usize;
            let mut on_disk = on_disk.clone();
            on_disk.resize(size, 0);

            let mut cached = vec![0; size];
            file.read_exact_at(&mut cached, number * PAGE)?;
            lost += cached
                .iter()
                .zip(&on_disk)
                .filter(|(new, old)| new != old)
                .count() as u64;
            file.write_all_at(&on_disk, number * PAGE)?;
        }
        Ok(lost)
    }
}

fn file_id(open: OpenFile) -> Option<FileId> {
    Some(FileId::of(&open.metadata()?))
}

fn is_mapped_for_writes(process: u32, inode: u64) -> bool {
    let mut mappings = read_maps(process).into_iter();
    mappings.any(|mapping| mapping.inode == inode && mapping.is_writable && mapping.is_shared)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::fs;
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::MetadataExt;
    use std::ptr::null_mut;

    use nix::sys::memfd::{MFdFlags, memfd_create};

    use super::*;

    /// The pages that a power loss leaves after a script, of a file that began as `xx`. `a1` writes
    /// page 1 full of `a`.
    fn pages_after(script: &str) -> String {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("db");
        fs::write(&path, [b'x'; 2 * PAGE as usize]).unwrap();
        let file = File::options().write(true).open(&path).unwrap();
        let open = OpenFile {
            process: std::process::id(),
            number: file.as_raw_fd(),
        };

        let mut failed = FailedSyncs::default();
        for step in script.split(' ') {
            match step.as_bytes() {
                b"fail" => failed.fail_sync(open),
                b"sync" => failed.before_sync(Some(open)),
                b"sudden" => failed.lose_all_unsynced(),
                [letter, page] => {
                    let at = u64::from(page - b'0') * PAGE;
                    let write = WriteCall {
                        open,
                        at: Some(at),
                        length: PAGE,
                        bytes: None,
                        is_exact: true,
                    };
                    failed.before_write(write, true);
                    file.write_all_at(&[*letter; PAGE as usize], at).unwrap();
                }
                _ => panic!("{step}"),
            }
        }

        failed.drop_cache(folder.path()).unwrap();
        let bytes = fs::read(path).unwrap();
        let letters = bytes.chunks(PAGE as usize).map(|page| page[0].max(b'0'));
        letters.map(char::from).collect()
    }

    #[test]
    fn a_later_sync_does_not_bring_back_what_a_failed_one_dropped() {
        assert_eq!(pages_after("a0 fail sync"), "xx");
        assert_eq!(pages_after("a0 fail b1 sync"), "xb");
        assert_eq!(pages_after("a2 fail b3 sync"), "xx0b");
        assert_eq!(pages_after("a2 fail b3 fail"), "xx");
    }

    #[test]
    fn data_that_is_written_again_or_was_synced_before_stays() {
        assert_eq!(pages_after("a0 fail a0 sync"), "ax");
        assert_eq!(pages_after("a0 sync b0 fail"), "ax");
        assert_eq!(pages_after("a0 fail b0 fail sync"), "xx");
        assert_eq!(pages_after("a0 b2"), "axb");
    }

    #[test]
    fn a_sudden_power_loss_takes_back_every_write_since_the_last_sync() {
        assert_eq!(pages_after("a0 b2 sudden"), "xx");
        assert_eq!(pages_after("a0 b2 sync c0 d3 sudden"), "axb");
    }

    #[test]
    fn a_copy_in_the_kernel_is_followed_until_its_file_is_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("copy");
        let file = File::create(&path).unwrap();
        let copy = WriteCall {
            open: OpenFile {
                process: std::process::id(),
                number: file.as_raw_fd(),
            },
            at: None,
            length: 4,
            bytes: None,
            is_exact: false,
        };

        let mut failed = FailedSyncs::default();
        failed.before_followed_write(copy);
        file.write_all_at(b"milk", 0).unwrap();
        failed.forget_deleted(folder.path());
        failed.lose_all_unsynced();
        assert_eq!(failed.drop_cache(folder.path()).unwrap()[0].bytes, 4);

        fs::remove_file(path).unwrap();
        failed.forget_deleted(folder.path());
        assert!(failed.0.is_empty());
    }

    #[test]
    fn every_shared_mapping_that_allows_writes_is_found() {
        use libc::{MAP_PRIVATE, MAP_SHARED, PROT_EXEC, PROT_READ, PROT_WRITE};

        // A temporary folder may forbid executable mappings.
        let file = File::from(memfd_create("db", MFdFlags::MFD_CLOEXEC).unwrap());
        let inode = file.metadata().unwrap().ino();
        let length = PAGE as usize;

        for (permissions, protection, flags, expected) in [
            ("rw-s", PROT_READ | PROT_WRITE, MAP_SHARED, true),
            ("rwxs", PROT_READ | PROT_WRITE | PROT_EXEC, MAP_SHARED, true),
            ("-w-s", PROT_WRITE, MAP_SHARED, true),
            ("r--s", PROT_READ, MAP_SHARED, false),
            ("rw-p", PROT_READ | PROT_WRITE, MAP_PRIVATE, false),
        ] {
            // SAFETY: the kernel chooses a free address.
            let address =
                unsafe { libc::mmap(null_mut(), length, protection, flags, file.as_raw_fd(), 0) };
            assert_ne!(address, libc::MAP_FAILED, "{permissions}");
            let is_found = is_mapped_for_writes(std::process::id(), inode);
            // SAFETY: nothing refers to the mapping.
            unsafe { libc::munmap(address, length) };

            assert_eq!(is_found, expected, "{permissions}");
        }
    }
}
