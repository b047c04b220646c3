//! An intercepted system call, and the files and paths that its arguments refer to.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use nix::libc::{self, c_long};

use crate::disk::calls::{OpenFile, read_memory};
use crate::disk::container::ContainerView;

/// Linux refuses a write with more parts (`IOV_MAX`).
pub(super) const PARTS_MAX: u64 = 1024;

/// The `at` forms of the calls on names, with the arguments that are a folder and a path in it.
pub(super) const ON_NAMES: [(c_long, &str, &[usize]); 6] = [
    (libc::SYS_renameat, "rename", &[0, 2]),
    (libc::SYS_renameat2, "rename", &[0, 2]),
    (libc::SYS_linkat, "link", &[0, 2]),
    (libc::SYS_symlinkat, "symlink", &[1]),
    (libc::SYS_unlinkat, "delete", &[0]),
    (libc::SYS_mkdirat, "mkdir", &[0]),
];

pub(super) type Arguments = [u64; 6];

/// Turns a call into its `at` form.
pub(super) type ToModern = fn(Arguments) -> (c_long, Arguments);

pub(super) const CWD: u64 = libc::AT_FDCWD as u64;
#[cfg(target_arch = "x86_64")]
const CREAT: u64 = (libc::O_CREAT | libc::O_TRUNC) as u64;

/// The older calls, which only x86 has.
#[cfg(target_arch = "x86_64")]
#[rustfmt::skip]
pub(super) const LEGACY: &[(c_long, ToModern)] = &[
    (libc::SYS_open, |a| (libc::SYS_openat, [CWD, a[0], a[1], a[2], 0, 0])),
    (libc::SYS_creat, |a| (libc::SYS_openat, [CWD, a[0], CREAT, a[1], 0, 0])),
    (libc::SYS_rename, |a| (libc::SYS_renameat, [CWD, a[0], CWD, a[1], 0, 0])),
    (libc::SYS_link, |a| (libc::SYS_linkat, [CWD, a[0], CWD, a[1], 0, 0])),
    (libc::SYS_symlink, |a| (libc::SYS_symlinkat, [a[0], CWD, a[1], 0, 0, 0])),
    (libc::SYS_unlink, |a| (libc::SYS_unlinkat, [CWD, a[0], 0, 0, 0, 0])),
    (libc::SYS_rmdir, |a| (libc::SYS_unlinkat, [CWD, a[0], libc::AT_REMOVEDIR as u64, 0, 0, 0])),
    (libc::SYS_mkdir, |a| (libc::SYS_mkdirat, [CWD, a[0], a[1], 0, 0, 0])),
];
#[cfg(not(target_arch = "x86_64"))]
pub(super) const LEGACY: &[(c_long, ToModern)] = &[];

/// A call of a process. An older call appears in its `at` form.
#[derive(Clone, Copy)]
pub(super) struct SystemCall {
    pub process: u32,
    pub number: c_long,
    pub arguments: Arguments,
}

impl SystemCall {
    pub fn of(notice: &libc::seccomp_notif) -> SystemCall {
        let mut number = c_long::from(notice.data.nr);
        let mut arguments = notice.data.args;
        if let Some((_, to_modern)) = LEGACY.iter().find(|(legacy, _)| *legacy == number) {
            (number, arguments) = to_modern(arguments);
        }
        SystemCall {
            process: notice.pid,
            number,
            arguments,
        }
    }

    pub fn file(self, argument: usize) -> OpenFile {
        let (process, number) = (self.process, self.arguments[argument] as i32);
        OpenFile { process, number }
    }

    /// The file that the call changes.
    pub fn target(self) -> OpenFile {
        match self.number {
            // The first descriptor of these two calls is the source.
            libc::SYS_copy_file_range | libc::SYS_splice => self.file(2),
            libc::SYS_mmap => self.file(4),
            _ => self.file(0),
        }
    }

    /// Most intercepted calls of a server are of this kind, and concern no disk.
    pub fn writes_to_socket_or_pipe(self) -> bool {
        [libc::SYS_write, libc::SYS_writev].contains(&self.number)
            && fs::read_link(self.file(0).proc_link()).is_ok_and(|name| name.is_relative())
    }

    pub fn open_flags(self) -> Option<i32> {
        self.open_option(0).map(|flags| flags as i32)
    }

    pub fn open_mode(self) -> Option<u32> {
        self.open_option(1).map(|mode| mode as u32)
    }

    /// An option of an open. `openat2` has them in a structure, in the order of `openat`.
    fn open_option(self, place: usize) -> Option<u64> {
        match self.number {
            libc::SYS_openat2 => self.read_word(self.arguments[2] + 8 * place as u64),
            _ => Some(self.arguments[2 + place]),
        }
    }

    /// The path in an argument, which begins in the folder with this descriptor.
    pub fn path_in(self, folder: u64, argument: usize) -> PathBuf {
        match self.in_container(folder, argument) {
            Some((view, path)) => view.outside(&view.resolve(&path)),
            None => self.written_path(folder, argument),
        }
    }

    /// The path in the argument after a folder. A link at its end is not followed.
    pub fn resolved_path(self, folder: usize) -> Option<PathBuf> {
        if let Some((view, path)) = self.resolved_in_container(folder) {
            return Some(view.outside(&path));
        }
        let path = self.written_path(self.arguments[folder], folder + 1);
        Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
    }

    /// The same, and a link at its end is followed if it leads to a file.
    pub fn followed_path(self, folder: usize) -> Option<PathBuf> {
        if let Some((view, path)) = self.in_container(self.arguments[folder], folder + 1) {
            return Some(view.outside(&view.resolve(&path)));
        }
        let path = self.resolved_path(folder)?;
        Some(path.canonicalize().unwrap_or(path))
    }

    /// Like [`SystemCall::resolved_path`], as the container of the process has it.
    pub fn resolved_in_container(self, folder: usize) -> Option<(ContainerView, PathBuf)> {
        let (view, path) = self.in_container(self.arguments[folder], folder + 1)?;
        let resolved = view.resolve(path.parent()?).join(path.file_name()?);
        Some((view, resolved))
    }

    /// The container of the process, and the whole path of an argument there. `None` also for a path
    /// that names a descriptor.
    pub fn in_container(self, folder: u64, argument: usize) -> Option<(ContainerView, PathBuf)> {
        let view = ContainerView::of(self.process)?;
        let path = self.read_path(argument);
        if path.as_os_str().is_empty() || self.own_link(&path).is_some() {
            return None;
        }

        if path.is_absolute() {
            return Some((view, path));
        }
        let folder = fs::read_link(self.folder_link(folder)).ok()?;
        Some((view, folder.join(path)))
    }

    fn written_path(self, folder: u64, argument: usize) -> PathBuf {
        let path = self.folder_link(folder).join(self.read_path(argument));
        self.own_link(&path).unwrap_or(path)
    }

    fn folder_link(self, folder: u64) -> PathBuf {
        match (self.process, folder as i32) {
            (process, number @ 0..) => OpenFile { process, number }.proc_link(),
            (process, _) => PathBuf::from(format!("/proc/{process}/cwd")),
        }
    }

    /// For the harness, these links would lead to its own process.
    fn own_link(self, path: &Path) -> Option<PathBuf> {
        let process = PathBuf::from(format!("/proc/{}", self.process));
        for own in ["/proc/self", "/proc/thread-self"] {
            if let Ok(rest) = path.strip_prefix(own) {
                return Some(process.join(rest));
            }
        }
        let rest = path.strip_prefix("/dev/fd").ok()?;
        Some(process.join("fd").join(rest))
    }

    pub fn read_path(self, argument: usize) -> PathBuf {
        let mut text = [0; libc::PATH_MAX as usize];
        let memory = File::open(format!("/proc/{}/mem", self.process));
        let _ = memory.and_then(|memory| memory.read_at(&mut text, self.arguments[argument]));
        let length = text.iter().position(|byte| *byte == 0);
        OsStr::from_bytes(&text[..length.unwrap_or(0)]).into()
    }

    pub fn read_word(self, address: u64) -> Option<u64> {
        let bytes = read_memory(self.process, address, 8)?;
        bytes.try_into().ok().map(u64::from_ne_bytes)
    }
}

/// The line of a file in `/proc/PID` that begins with this name, without the name.
pub(super) fn proc_field(process: u32, file: &str, name: &str) -> Option<String> {
    // Such a file has no size, and would be read in many small pieces.
    let mut text = String::with_capacity(4096);
    let mut file = File::open(format!("/proc/{process}/{file}")).ok()?;
    file.read_to_string(&mut text).ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    Some(value.trim().to_owned())
}
