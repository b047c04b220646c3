//! Works out which files Linux syncs for an intercepted sync call, and which of these calls it
//! refuses.

use std::fs::{self, File};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use nix::libc;
use nix::unistd::{SysconfVar, gettid, sysconf};

use super::system_call::{SystemCall, proc_field};
use crate::disk::calls::OpenFile;
use crate::disk::calls::PAGE;
use crate::disk::container::is_layered;
use crate::disk::mappings::{FileMapping, read_smaps};

/// The files that a call asks to sync.
pub(super) enum SyncScope {
    /// The kernel refuses the call, or has nothing to do for it.
    Nothing,
    File(OpenFile),
    Mapped(Vec<MappedRange>),
    /// The file system that holds this file.
    FileSystem(OpenFile),
    Everything,
}

/// The part of a mapped file that a call syncs.
pub(super) struct MappedRange {
    /// The name under which the file was opened. The name may no longer exist.
    pub path: PathBuf,
    pub inode: u64,
    pub bytes: Range<u64>,
    pub is_writable: bool,
}

impl SystemCall {
    /// Returns the files that the call syncs, or `None` if the call is not a sync.
    pub(super) fn sync_scope(self) -> Option<SyncScope> {
        let file = self.file(0);
        Some(match self.number {
            libc::SYS_fsync | libc::SYS_fdatasync if can_sync(file) => SyncScope::File(file),
            libc::SYS_syncfs if is_opened(file) => SyncScope::FileSystem(file),
            libc::SYS_fsync | libc::SYS_fdatasync | libc::SYS_syncfs => SyncScope::Nothing,
            libc::SYS_msync => match self.msync_ranges() {
                Some(ranges) if !ranges.is_empty() => SyncScope::Mapped(ranges),
                _ => SyncScope::Nothing,
            },
            libc::SYS_sync => SyncScope::Everything,
            _ => return None,
        })
    }

    /// Returns the ranges that an `msync` syncs, or `None` if it fails with EINVAL (`man 2 msync`).
    fn msync_ranges(self) -> Option<Vec<MappedRange>> {
        let [from, length, flags, ..] = self.arguments;
        let page_size = sysconf(SysconfVar::PAGE_SIZE).ok().flatten();
        let page_size = page_size.map_or(PAGE, |size| size as u64);
        // The address must be page-aligned, and the flags must be `MS_SYNC`, optionally with
        // `MS_INVALIDATE`.
        if !from.is_multiple_of(page_size) || flags as i32 & !libc::MS_INVALIDATE != libc::MS_SYNC {
            return None;
        }

        let to = from.checked_add(length.checked_next_multiple_of(page_size)?)?;
        let mappings = read_smaps(self.thread).into_iter();
        let ranges = mappings.filter_map(|mapping| synced_part(mapping, from..to));
        Some(ranges.collect())
    }
}

/// Returns false for a closed descriptor, and for a descriptor with `O_PATH`: both give EBADF
/// (`man 2 open`).
fn is_opened(file: OpenFile) -> bool {
    let state = file.flags_and_position();
    state.is_some_and(|(flags, _)| flags & libc::O_PATH == 0)
}

fn can_sync(file: OpenFile) -> bool {
    let about = file.metadata();
    about.is_some_and(|about| about.is_file() || about.is_dir()) && is_opened(file)
}

/// Returns the part of a mapped file that an `msync` of these addresses writes back.
fn synced_part(mapping: FileMapping, addresses: Range<u64>) -> Option<MappedRange> {
    let Range { start, end } = mapping.addresses;
    let overlap = addresses.start.max(start)..addresses.end.min(end);
    if !mapping.is_shared || overlap.is_empty() {
        return None;
    }

    Some(MappedRange {
        path: mapping.path,
        inode: mapping.inode,
        bytes: overlap.start - start + mapping.offset..overlap.end - start + mapping.offset,
        is_writable: mapping.is_writable,
    })
}

/// Returns whether a file is on the file system that holds a folder.
pub(super) fn is_on_file_system_of(file: OpenFile, folder: &Path) -> bool {
    // An overlay syncs the file system of its upper layer, and a layered path lies in the node's
    // data folder.
    if file.path().is_some_and(|path| is_layered(&path)) {
        return true;
    }

    let Ok(folder) = File::open(folder) else {
        return true;
    };
    let folder = OpenFile {
        process: gettid().as_raw() as u32,
        number: folder.as_raw_fd(),
    };
    match (file_system_of(file), file_system_of(folder)) {
        (Some(of_file), Some(of_folder)) => of_file == of_folder,
        // If in doubt, count the sync, so that the store is not blamed wrongly.
        _ => true,
    }
}

/// Returns a descriptor of the one file that an `msync` covers, if the process still has one.
pub(super) fn mapped_file(process: u32, ranges: &[MappedRange]) -> Option<OpenFile> {
    let first = ranges.first()?;
    if ranges.iter().any(|range| range.inode != first.inode) {
        return None;
    }
    OpenFile::all_of(process).find(|file| file.path().as_ref() == Some(&first.path))
}

/// Returns the device of the file system that holds a file. `stat` cannot be used, because it gives
/// each subvolume of btrfs, and each layer of an overlay, a device of its own.
fn file_system_of(file: OpenFile) -> Option<String> {
    let mount = proc_field(file.process, &format!("fdinfo/{}", file.number), "mnt_id:")?;
    let mounts = fs::read_to_string(format!("/proc/{}/mountinfo", file.process)).ok()?;
    let mut lines = mounts.lines();
    // A line of `mountinfo` has the mount id in its first field, and the device in its third.
    let line = lines.find(|line| line.split(' ').next() == Some(&mount))?;
    line.split(' ').nth(2).map(str::to_owned)
}
