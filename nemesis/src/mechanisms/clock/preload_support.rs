//! Detects programs that will not load the library that changes a node's clock (`LD_PRELOAD`), by
//! inspecting their files (ELF, see `man 5 elf`). `clock::lacking` uses this to say why the `clock`
//! fault cannot work.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The name in the header of a Go program's build information (Go's package `debug/buildinfo`).
const GO_HEADER_NAME: &[u8] = b" Go buildinf:";

/// `PT_INTERP`, the type of the segment that names the loader.
const INTERPRETER: u32 = 3;

/// The reason why the library cannot change the clock of a program.
#[derive(Clone, Copy)]
pub(super) enum Obstacle {
    Static,
    Musl,
    Go,
    Privileges,
}

impl Obstacle {
    /// Returns whether the `follower` can change the clock instead. musl refuses to start a program
    /// with the library, and a traced program gets no privileges.
    pub fn yields_to_page(self) -> bool {
        matches!(self, Obstacle::Static | Obstacle::Go)
    }

    pub fn describe(self, program: &Path) -> String {
        let name = program.file_name().unwrap_or_default().to_string_lossy();
        let why = match self {
            Obstacle::Static => "is linked statically, so it loads no library",
            Obstacle::Musl => "uses a different C library from tribunal",
            Obstacle::Go => "is written in Go, which gets the time directly from the kernel",
            Obstacle::Privileges => "has privileges of its own, so it loads no library of others",
        };
        format!("{name} {why} ({})", program.display())
    }
}

/// Returns why the library cannot change a program's clock, as far as its file shows.
pub fn why_no_preload(program: &Path) -> Option<String> {
    Some(find_obstacle(program)?.describe(program))
}

pub(super) fn find_obstacle(program: &Path) -> Option<Obstacle> {
    // The header is aligned to 16 bytes.
    let is_by_go = |bytes: Vec<u8>| bytes.chunks(16).any(is_go_header);
    // Missing or unreadable files are reported elsewhere.
    match find_loader(program).ok()? {
        _ if has_privileges(program) => Some(Obstacle::Privileges),
        None => Some(Obstacle::Static),
        Some(loader) if loader.contains("musl") => Some(Obstacle::Musl),
        Some(_) if fs::read(program).is_ok_and(is_by_go) => Some(Obstacle::Go),
        Some(_) => None,
    }
}

/// Returns whether 16 bytes are the header of Go's build information. The name proves nothing by
/// itself: Tribunal's own program contains it too, and runs the built-in nodes.
fn is_go_header(bytes: &[u8]) -> bool {
    match bytes {
        // The size of a pointer and the flags follow the name.
        [0xff, name @ .., 4 | 8, _flags] => name == GO_HEADER_NAME,
        _ => false,
    }
}

/// Returns the loader of a program, or `None` if it needs none. A script uses the loader of its
/// shell.
fn find_loader(program: &Path) -> io::Result<Option<String>> {
    let file = File::open(program)?;
    let mut begin = [0; 64];
    if file.read_exact_at(&mut begin, 0).is_err() || !begin.starts_with(b"\x7fELF") {
        return match shebang(&file)? {
            Some(shell) if shell != program => find_loader(&shell),
            _ => Err(io::ErrorKind::InvalidData.into()),
        };
    }
    // The numbers in the file are little-endian.
    let add = |sum, byte: &u8| sum << 8 | u64::from(*byte);
    let number = |bytes: &[u8]| bytes.iter().rfold(0, add);
    // The 64-bit ELF header has the offset, the entry size and the count of the program headers.
    let (first, size) = (number(&begin[32..40]), number(&begin[54..56]));
    for place in 0..number(&begin[56..58]) {
        let mut segment = [0; 56];
        file.read_exact_at(&mut segment, first + place * size)?;
        if number(&segment[..4]) != u64::from(INTERPRETER) {
            continue;
        }
        // A program header has the segment's offset at byte 8, and its size at byte 32.
        let mut name = vec![0; number(&segment[32..40]).min(4096) as usize];
        file.read_exact_at(&mut name, number(&segment[8..16]))?;
        return Ok(Some(String::from_utf8_lossy(&name).into_owned()));
    }
    Ok(None)
}

/// Returns the interpreter in a script's `#!` line.
fn shebang(file: &File) -> io::Result<Option<PathBuf>> {
    let mut line = Vec::new();
    BufReader::new(file).read_until(b'\n', &mut line)?;
    let line = String::from_utf8_lossy(&line).into_owned();
    let words = line.strip_prefix("#!").unwrap_or_default();
    Ok(words.split_whitespace().next().map(PathBuf::from))
}

/// Returns whether a program gets rights from its file that its user lacks (`AT_SECURE` in
/// `man 3 getauxval`).
#[cfg(target_os = "linux")]
fn has_privileges(program: &Path) -> bool {
    use std::os::unix::ffi::OsStrExt;
    use std::os::unix::fs::MetadataExt;
    // The set-user-ID and set-group-ID bits.
    let gets_id = fs::metadata(program).is_ok_and(|about| about.mode() & 0o6000 != 0);
    let path = std::ffi::CString::new(program.as_os_str().as_bytes()).unwrap_or_default();
    let name = c"security.capability";
    // SAFETY: both names end with a zero, and nothing is written to an empty buffer.
    let capabilities =
        unsafe { nix::libc::getxattr(path.as_ptr(), name.as_ptr(), std::ptr::null_mut(), 0) };
    !nix::unistd::geteuid().is_root() && (gets_id || capabilities > 0)
}

#[cfg(not(target_os = "linux"))]
fn has_privileges(_: &Path) -> bool {
    false
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_reached_unless_it_loads_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let with = |name: &str, bytes: &[u8]| {
            let path = folder.path().join(name);
            fs::write(&path, bytes).unwrap();
            path
        };
        assert_eq!(why_no_preload(Path::new("/bin/sh")), None);
        assert_eq!(why_no_preload(&with("script", b"#!/bin/sh\ntrue\n")), None);
        assert_eq!(why_no_preload(Path::new("/no/such/program")), None);
        let why = why_no_preload(&with("static", &[b"\x7fELF", &[0; 60][..]].concat()));
        assert!(why.unwrap().starts_with("static is linked statically"));
        let mut shell = fs::read("/bin/sh").unwrap();
        shell.resize(shell.len().next_multiple_of(16), 0);
        let go = [&shell[..], b"\xff", GO_HEADER_NAME, &[8, 2]].concat();
        let why = why_no_preload(&with("gone", &go)).unwrap();
        assert!(why.starts_with("gone is written in Go"), "{why}");

        let mention = [&shell[..], b"\xff", GO_HEADER_NAME, b"is written in Go"].concat();
        assert_eq!(why_no_preload(&with("mention", &mention)), None);
    }
}
