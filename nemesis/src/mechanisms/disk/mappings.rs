//! The memory mappings of a process, from `/proc/PID/maps` or `smaps` (`man 5 proc`).

// Only Linux intercepts `msync`.
#![cfg_attr(not(target_os = "linux"), allow(dead_code))]

use std::fs;
use std::ops::Range;
use std::path::PathBuf;

use super::container::ContainerView;

/// A part of a file that is mapped into memory.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct FileMapping {
    pub addresses: Range<u64>,
    /// The offset in the file at which the mapping begins.
    pub offset: u64,
    pub inode: u64,
    /// The name under which the file was opened. The name may no longer exist.
    pub path: PathBuf,
    pub is_writable: bool,
    /// True if writes to the mapping reach the file.
    pub is_shared: bool,
}

/// Returns the mapped files of a process. Only writable mappings have a reliable `is_shared`.
pub(super) fn read_maps(process: u32) -> Vec<FileMapping> {
    read(process, "maps")
}

/// Like [`read_maps`], but `is_shared` is always reliable. That is slower, because the kernel also
/// counts the pages of each mapping.
pub(super) fn read_smaps(process: u32) -> Vec<FileMapping> {
    read(process, "smaps")
}

fn read(process: u32, file: &str) -> Vec<FileMapping> {
    let text = fs::read_to_string(format!("/proc/{process}/{file}")).unwrap_or_default();
    let mut mappings = parse(&text);

    if let Some(view) = ContainerView::of(process) {
        for mapping in &mut mappings {
            mapping.path = view.outside(&mapping.path);
        }
    }
    mappings
}

/// Parses `maps` or `smaps`. Both files have one line for each mapping. `smaps` adds details below
/// that line, and ends them with the kernel's flags.
fn parse(text: &str) -> Vec<FileMapping> {
    let mut mappings = Vec::new();
    // True while the detail lines belong to the last entry of `mappings`, and not to memory without
    // a file.
    let mut is_last_open = false;
    for line in text.lines() {
        if let Some(mapping) = parse_line(line) {
            mappings.push(mapping);
            is_last_open = true;
        } else if let Some(flags) = line.strip_prefix("VmFlags:") {
            if is_last_open && let Some(mapping) = mappings.last_mut() {
                // A shared mapping of a read-only descriptor lacks this flag, and `msync` skips it.
                mapping.is_shared = flags.split(' ').any(|flag| flag == "sh");
            }
            is_last_open = false;
        }
    }
    mappings
}

/// Parses `START-END PERMISSIONS OFFSET DEVICE INODE PATH`.
fn parse_line(line: &str) -> Option<FileMapping> {
    let mut fields = line.split(' ');
    let (start, end) = fields.next()?.split_once('-')?;
    let permissions = fields.next()?;
    Some(FileMapping {
        addresses: parse_hex(start)?..parse_hex(end)?,
        offset: parse_hex(fields.next()?)?,
        inode: fields.nth(1)?.parse().ok()?,
        path: line[line.find('/')?..].into(),
        is_writable: permissions.contains('w'),
        is_shared: permissions.ends_with('s'),
    })
}

fn parse_hex(digits: &str) -> Option<u64> {
    u64::from_str_radix(digits, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_gives_the_place_in_memory_and_in_the_file() {
        let expected = FileMapping {
            addresses: 0x7f00..0x9f00,
            offset: 0x3000,
            inode: 42,
            path: "/data/my db".into(),
            is_writable: true,
            is_shared: true,
        };
        assert_eq!(
            parse("7f00-9f00 rwxs 00003000 08:01 42      /data/my db\n"),
            [expected]
        );
    }

    #[test]
    fn the_flags_in_smaps_apply_only_to_their_own_mapping() {
        let smaps = "1000-2000 r--s 00000000 08:01 1   /read-only\n\
                     Size:   4 kB\n\
                     VmFlags: rd mr me ms\n\
                     2000-3000 r--s 00000000 08:01 2   /protected\n\
                     VmFlags: rd sh mr mw me ms\n\
                     3000-4000 rw-p 00000000 00:00 0   [heap]\n\
                     VmFlags: rd wr mr mw me ac\n";
        let mappings = parse(smaps);
        let found = Vec::from_iter(mappings.iter().map(|it| (it.inode, it.is_shared)));
        assert_eq!(found, [(1, false), (2, true)]);
    }
}
