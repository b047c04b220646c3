//! Decides which of a node's file system calls a disk fault applies to, such as "writes to
//! `wal/*`".
//!
//! The harness intercepts the node's calls, and describes each as a `FileCall` or a `NameChange`. A
//! fault selects some of them with a `CallFilter` or with `AwaitedCalls`. A call gives only a file
//! descriptor, so `OpenFile` looks up its path, size and position in `/proc`.

use std::fs::{self, File, Metadata};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use glob::Pattern;

use super::container::{ContainerView, is_layered, outside_path};
use super::tally::is_of_kind;
use crate::vocabulary::{DiskCall, FILE_KIND_PREFIX, FileAction};

/// The unit that a disk writes completely or not at all.
pub(super) const PAGE: u64 = 4096;

/// A page of zeros, which is the content of a hole in a file.
pub(super) const EMPTY: [u8; PAGE as usize] = [0; PAGE as usize];

/// The maximum number of attempts to read a file that keeps changing.
pub(super) const READS_MAX: usize = 20;

/// The identity of a file, which survives a rename.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId {
    device: u64,
    pub inode: u64,
    /// The creation time, which is needed because a new file often gets the inode of a deleted
    /// file.
    pub created: Option<SystemTime>,
}

impl FileId {
    pub fn of(metadata: &Metadata) -> FileId {
        FileId {
            device: metadata.dev(),
            inode: metadata.ino(),
            created: metadata.created().ok(),
        }
    }
}

/// An intercepted call, with the details by which faults select it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FileCall {
    /// A sync of one file, or of unknown files.
    Sync(Option<OpenFile>),
    Write(WriteCall),
    Read(OpenFile),
    /// A call that is none of the other kinds.
    Other,
}

/// A call that is about to create, rename or delete something.
#[derive(Debug)]
pub(crate) struct NameChange {
    pub action: FileAction,
    /// The name that is created or deleted. For a rename, this is the new name.
    pub path: PathBuf,
}

/// The calls that a fault waits for.
#[derive(Clone, Debug)]
pub(crate) enum AwaitedCalls {
    /// The syncs, writes or reads that match a filter.
    OnData(CallFilter),
    /// The calls with this action, on the files that match the pattern. Without a pattern, any file
    /// matches.
    OnNames(FileAction, Option<Pattern>),
}

/// A file descriptor of another process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenFile {
    pub process: u32,
    pub number: i32,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteCall {
    pub open: OpenFile,
    /// The offset, or `None` for the current position of the descriptor.
    pub at: Option<u64>,
    /// The number of bytes, or a lower bound.
    pub length: u64,
}

/// The calls that a fault affects, on files in the node's data folder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallFilter {
    /// The kind of call.
    pub call: DiskCall,
    /// True if only writes that need new space are affected: those that make a file longer, or fill
    /// a hole in it.
    pub only_longer: bool,
    /// A pattern for the affected files. `None` selects all files.
    pub file: Option<Pattern>,
}

/// Reads bytes from the memory of a process.
pub(super) fn read_memory(process: u32, address: u64, length: u64) -> Option<Vec<u8>> {
    // Linux writes at most this many bytes in one call.
    let mut bytes = vec![0; length.min(0x7fff_f000) as usize];
    let memory = File::open(format!("/proc/{process}/mem")).ok()?;
    memory.read_exact_at(&mut bytes, address).ok()?;
    Some(bytes)
}

impl OpenFile {
    /// Returns the descriptors of a process.
    pub fn all_of(process: u32) -> impl Iterator<Item = OpenFile> {
        let entries = fs::read_dir(format!("/proc/{process}/fd"));
        entries.into_iter().flatten().filter_map(move |entry| {
            let number = entry.ok()?.file_name().to_str()?.parse().ok()?;
            Some(OpenFile { process, number })
        })
    }

    /// Returns the link to the file in `/proc`.
    pub fn proc_link(self) -> PathBuf {
        format!("/proc/{}/fd/{}", self.process, self.number).into()
    }

    /// Returns the metadata of the file. A container's files are in an overlay file system, which
    /// puts their changes into an upper layer. For such a file, uses the copy in that layer.
    pub fn metadata(self) -> Option<Metadata> {
        let through_proc = fs::metadata(self.proc_link()).ok()?;
        if !through_proc.is_file() {
            return Some(through_proc);
        }
        Some(self.metadata_in_layer().unwrap_or(through_proc))
    }

    /// Returns the metadata of the file's copy in the upper layer of an overlay, if it is in such a
    /// layer. The overlay shows other device and inode numbers than the layer in the data folder
    /// has.
    fn metadata_in_layer(self) -> Option<Metadata> {
        let view = ContainerView::of(self.process)?;
        loop {
            let inside = fs::read_link(self.proc_link()).ok()?;
            let outside = view.outside(&inside);
            if !is_layered(&outside) {
                return None;
            }

            // Another thread may rename the file meanwhile.
            let metadata = fs::metadata(outside).ok();
            if fs::read_link(self.proc_link()).ok()? == inside {
                return metadata;
            }
        }
    }

    /// Returns the path at which the harness finds the file.
    pub fn path(self) -> Option<PathBuf> {
        let path = fs::read_link(self.proc_link()).ok()?;
        Some(outside_path(self.process, path))
    }

    /// Returns whether a part of the range has no blocks on the disk yet.
    #[cfg(target_os = "linux")]
    fn has_hole(self, metadata: &Metadata, from: u64, to: u64) -> bool {
        use nix::unistd::{Whence, lseek};

        // Space that `fallocate` has reserved is reported as a hole too, but it has its blocks. So
        // a file with enough blocks for its length has no real hole. `blocks` counts 512 bytes
        // each.
        if metadata.blocks() * 512 >= metadata.len() {
            return false;
        }
        let file = File::open(self.proc_link());
        file.is_ok_and(|file| {
            let hole = lseek(&file, from as i64, Whence::SeekHole);
            hole.is_ok_and(|hole| (hole as u64) < to)
        })
    }

    #[cfg(not(target_os = "linux"))]
    fn has_hole(self, _: &Metadata, _: u64, _: u64) -> bool {
        false
    }

    /// Returns the flags with which the file was opened, and the current position.
    pub fn flags_and_position(self) -> Option<(i32, u64)> {
        let path = format!("/proc/{}/fdinfo/{}", self.process, self.number);
        let info = fs::read_to_string(path).ok()?;
        let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name));
        let flags = i32::from_str_radix(field("flags:")?.trim(), 8).ok()?;
        Some((flags, field("pos:")?.trim().parse().ok()?))
    }
}

impl WriteCall {
    /// Returns the offset in the file at which the write begins.
    pub fn offset(self) -> Option<u64> {
        if self.at.is_some() {
            return self.at;
        }
        match self.open.flags_and_position() {
            Some((flags, position)) if flags & libc::O_APPEND == 0 => Some(position),
            // An append goes to the end of the file, whatever the position is.
            _ => Some(self.open.metadata()?.len()),
        }
    }

    /// Returns whether the write needs new space on the disk, because it extends the file or fills
    /// a hole.
    fn needs_room(self) -> bool {
        let (Some(metadata), Some(offset)) = (self.open.metadata(), self.offset()) else {
            return false;
        };
        let end = offset.saturating_add(self.length);
        self.length > 0 && (end > metadata.len() || self.open.has_hole(&metadata, offset, end))
    }
}

impl CallFilter {
    /// Returns whether the filter selects every sync, even outside the data folder.
    fn selects_every_sync(&self) -> bool {
        // The default filter selects syncs, and has no file pattern.
        *self == CallFilter::default()
    }

    pub(super) fn matches(&self, call: FileCall, folder: &Path) -> bool {
        let open = match (self.call, call) {
            // The file is unknown, so the sync may cover any file.
            (DiskCall::Sync, FileCall::Sync(None)) => return true,
            (DiskCall::Sync, FileCall::Sync(Some(open))) => open,
            (DiskCall::Write, FileCall::Write(write))
                if !self.only_longer || write.needs_room() =>
            {
                write.open
            }
            (DiskCall::Read, FileCall::Read(open)) => open,
            _ => return false,
        };
        if self.selects_every_sync() {
            return true;
        }

        is_selected(&open.path().unwrap_or_default(), self.file.as_ref(), folder)
    }
}

impl AwaitedCalls {
    pub(super) fn on_data(&self) -> Option<&CallFilter> {
        match self {
            AwaitedCalls::OnData(calls) => Some(calls),
            AwaitedCalls::OnNames(..) => None,
        }
    }

    /// Returns whether this change of a name is among the awaited calls. `folder` is the node's
    /// data folder.
    pub(super) fn include(&self, change: &NameChange, folder: &Path) -> bool {
        let AwaitedCalls::OnNames(action, files) = self else {
            return false;
        };
        *action == change.action && is_selected(&change.path, files.as_ref(), folder)
    }
}

/// Returns whether a file is in `folder`, and matches the pattern if there is one.
fn is_selected(path: &Path, pattern: Option<&Pattern>, folder: &Path) -> bool {
    let Ok(name) = path.strip_prefix(folder) else {
        return false;
    };
    // A pattern such as `kind:wal/*` selects the files whose names differ only in numbers and ids.
    if let Some(kind) = pattern.and_then(|it| it.as_str().strip_prefix(FILE_KIND_PREFIX)) {
        return is_of_kind(name, kind);
    }

    // A pattern may give just the file name. The path is only needed if several files share that
    // name.
    let last = Path::new(name.file_name().unwrap_or_default());
    pattern.is_none_or(|pattern| pattern.matches_path(name) || pattern.matches_path(last))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::os::fd::AsRawFd;

    use super::*;

    #[test]
    fn a_kind_of_file_has_only_the_files_that_differ_in_numbers() {
        let files = ["/data/wal/0017", "/data/wal/tmp.17", "/data/wal/old/0017"];
        let matched = |pattern| {
            let pattern = Pattern::new(pattern).unwrap();
            files.map(|file| is_selected(Path::new(file), Some(&pattern), Path::new("/data")))
        };
        assert_eq!(matched("wal/*"), [true, true, true]);
        assert_eq!(matched("kind:wal/*"), [true, false, false]);
    }

    #[test]
    fn a_write_into_a_hole_needs_room_like_one_at_the_end() {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&[1; 8192], 0).unwrap();
        file.set_len(1 << 20).unwrap();
        let open = OpenFile {
            process: std::process::id(),
            number: file.as_raw_fd(),
        };
        let needs_room = |at, length| {
            WriteCall {
                open,
                at: Some(at),
                length,
            }
            .needs_room()
        };
        assert!(!needs_room(0, 8192));
        assert!(needs_room(65_536, 100));
        assert!(needs_room(1 << 20, 1));
    }
}
