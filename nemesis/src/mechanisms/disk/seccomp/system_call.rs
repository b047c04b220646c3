//! An intercepted system call, and the files and paths that its arguments refer to.
//!
//! The harness cannot use a path as the node wrote it. A relative path starts at a folder
//! descriptor of the node. And a container sees its files at other paths than the harness does, so
//! a `ContainerView` must translate them (`view.outside`). These methods resolve a `PathArgument`:
//!
//! | method | as seen by | symbolic links |
//! |---|---|---|
//! | `host_path_follow` | the harness | all followed, as in `open` |
//! | `host_path_nofollow` | the harness | followed except at the end, as in `rename` |
//! | `host_path_to_open` | the harness | left for the kernel to follow, where it can |
//! | `container_path_nofollow` | the container | followed except at the end |
//! | `container_path_as_written` | the container | not followed |

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use nix::libc::{self, c_long};

use crate::disk::calls::{OpenFile, read_memory};
use crate::disk::container::ContainerView;

/// The maximum number of parts in a write (`IOV_MAX`). Linux refuses more.
pub(super) const PARTS_MAX: u64 = 1024;

/// The `at` forms of the calls that change the names in a folder. Each entry has the verb for
/// reports, and the positions of the call's folder arguments, each of which is followed by a path.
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

/// The descriptor that stands for the working directory.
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

/// An intercepted call of a thread. An older call, such as `rename`, appears in its `at` form.
#[derive(Clone, Copy)]
pub(super) struct SystemCall {
    /// The id of the calling thread.
    pub thread: u32,
    pub number: c_long,
    pub arguments: Arguments,
}

/// A path among the arguments of a call, with the folder at which it starts if it is relative.
#[derive(Clone, Copy)]
pub(super) struct PathArgument {
    /// The descriptor of the folder, or `CWD`.
    folder_descriptor: u64,
    /// The position of the path among the arguments.
    position: usize,
}

impl PathArgument {
    /// Returns the path at this position, for a call without a folder, such as `truncate`.
    pub fn in_working_directory(position: usize) -> PathArgument {
        PathArgument {
            folder_descriptor: CWD,
            position,
        }
    }
}

impl SystemCall {
    pub fn of(notice: &libc::seccomp_notif) -> SystemCall {
        SystemCall::new(notice.pid, notice.data.nr.into(), notice.data.args)
    }

    pub fn new(thread: u32, mut number: c_long, mut arguments: Arguments) -> SystemCall {
        if let Some((_, to_modern)) = LEGACY.iter().find(|(legacy, _)| *legacy == number) {
            (number, arguments) = to_modern(arguments);
        }
        SystemCall {
            thread,
            number,
            arguments,
        }
    }

    /// Returns the file whose descriptor is in the argument at this position.
    pub fn file(self, argument: usize) -> OpenFile {
        // `/proc` accepts the id of a thread in place of that of its process.
        let (process, number) = (self.thread, self.arguments[argument] as i32);
        OpenFile { process, number }
    }

    /// Returns the file that the call changes.
    pub fn target(self) -> OpenFile {
        match self.number {
            // The first descriptor of these two calls is the source.
            libc::SYS_copy_file_range | libc::SYS_splice => self.file(2),
            libc::SYS_mmap => self.file(4),
            _ => self.file(0),
        }
    }

    /// Returns whether the call writes to a socket or a pipe. Most intercepted calls of a server
    /// do, and they concern no disk.
    pub fn writes_to_socket_or_pipe(self) -> bool {
        // `/proc` shows these as `socket:[…]` or `pipe:[…]`, which are not absolute paths.
        [libc::SYS_write, libc::SYS_writev].contains(&self.number)
            && fs::read_link(self.file(0).proc_link()).is_ok_and(|name| name.is_relative())
    }

    pub fn open_flags(self) -> Option<i32> {
        self.open_option(0).map(|flags| flags as i32)
    }

    pub fn open_mode(self) -> Option<u32> {
        self.open_option(1).map(|mode| mode as u32)
    }

    /// Returns an option of an open call: 0 for the flags, 1 for the mode. `openat2` has them in a
    /// structure, in the order of `openat`.
    fn open_option(self, option: usize) -> Option<u64> {
        match self.number {
            libc::SYS_openat2 => self.read_word(self.arguments[2] + 8 * option as u64),
            _ => Some(self.arguments[2 + option]),
        }
    }

    /// Returns the path that follows the folder's descriptor at this position. In
    /// `renameat(3, "a", 4, "b")`, position 0 gives `a`, and position 2 gives `b`.
    pub fn path_after(self, folder_position: usize) -> PathArgument {
        PathArgument {
            folder_descriptor: self.arguments[folder_position],
            position: folder_position + 1,
        }
    }

    /// Returns a path with which the harness can open the file. The kernel then follows its links.
    /// Only a container's links are followed here, because they must start at the container's root.
    pub fn host_path_to_open(self, argument: PathArgument) -> PathBuf {
        match self.container_path_as_written(argument) {
            Some((view, path)) => view.outside(&view.resolve(&path)),
            None => self.path_through_proc(argument),
        }
    }

    pub fn host_path_nofollow(self, argument: PathArgument) -> Option<PathBuf> {
        if let Some((view, path)) = self.container_path_nofollow(argument) {
            return Some(view.outside(&path));
        }
        let path = self.path_through_proc(argument);
        Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
    }

    /// Like `host_path_nofollow`, but follows a symbolic link at the end if it leads to a file.
    pub fn host_path_follow(self, argument: PathArgument) -> Option<PathBuf> {
        if let Some((view, path)) = self.container_path_as_written(argument) {
            return Some(view.outside(&view.resolve(&path)));
        }
        let path = self.host_path_nofollow(argument)?;
        Some(path.canonicalize().unwrap_or(path))
    }

    pub fn container_path_nofollow(
        self,
        argument: PathArgument,
    ) -> Option<(ContainerView, PathBuf)> {
        let (view, path) = self.container_path_as_written(argument)?;
        let resolved = view.resolve(path.parent()?).join(path.file_name()?);
        Some((view, resolved))
    }

    /// Returns the container of the process, and the absolute path of an argument inside it.
    /// Returns `None` outside a container.
    ///
    /// Also returns `None` for a path that stands for a descriptor: an empty one (`AT_EMPTY_PATH`),
    /// or one such as `/proc/self/fd/3`. The `host_*` methods then use the descriptor's link in
    /// `/proc`, which leads to the open file even if that is in a container.
    pub fn container_path_as_written(
        self,
        argument: PathArgument,
    ) -> Option<(ContainerView, PathBuf)> {
        let view = ContainerView::of(self.thread)?;
        let path = self.read_path(argument.position);
        if path.as_os_str().is_empty() || self.rewrite_self_link(&path).is_some() {
            return None;
        }

        if path.is_absolute() {
            return Some((view, path));
        }
        let folder = fs::read_link(self.folder_link(argument.folder_descriptor)).ok()?;
        Some((view, folder.join(path)))
    }

    /// Returns the path in an argument, joined to its folder in `/proc`, with no link resolved.
    fn path_through_proc(self, argument: PathArgument) -> PathBuf {
        let path = self
            .folder_link(argument.folder_descriptor)
            .join(self.read_path(argument.position));
        self.rewrite_self_link(&path).unwrap_or(path)
    }

    fn folder_link(self, folder_descriptor: u64) -> PathBuf {
        match (self.thread, folder_descriptor as i32) {
            (process, number @ 0..) => OpenFile { process, number }.proc_link(),
            // A negative descriptor, such as `AT_FDCWD`, means the working directory.
            (process, _) => PathBuf::from(format!("/proc/{process}/cwd")),
        }
    }

    /// Rewrites a path under `/proc/self`, `/proc/thread-self` or `/dev/fd` for the calling
    /// process. In the harness, these links would lead to the harness itself. Returns `None` for
    /// any other path.
    fn rewrite_self_link(self, path: &Path) -> Option<PathBuf> {
        let process = PathBuf::from(format!("/proc/{}", self.thread));
        for own in ["/proc/self", "/proc/thread-self"] {
            if let Ok(rest) = path.strip_prefix(own) {
                return Some(process.join(rest));
            }
        }
        let rest = path.strip_prefix("/dev/fd").ok()?;
        Some(process.join("fd").join(rest))
    }

    /// Reads the path in an argument from the caller's memory. The result is empty if it cannot be
    /// read.
    pub fn read_path(self, argument: usize) -> PathBuf {
        let mut text = [0; libc::PATH_MAX as usize];
        let memory = File::open(format!("/proc/{}/mem", self.thread));
        let _ = memory.and_then(|memory| memory.read_at(&mut text, self.arguments[argument]));
        let length = text.iter().position(|byte| *byte == 0);
        OsStr::from_bytes(&text[..length.unwrap_or(0)]).into()
    }

    pub fn read_word(self, address: u64) -> Option<u64> {
        let bytes = read_memory(self.thread, address, 8)?;
        bytes.try_into().ok().map(u64::from_ne_bytes)
    }
}

/// Returns the rest of the line that begins with `name`, in a file of `/proc/PID`.
pub(super) fn proc_field(process: u32, file: &str, name: &str) -> Option<String> {
    // Reserve space first. Such a file reports no size, and would be read in many small pieces.
    let mut text = String::with_capacity(4096);
    let mut file = File::open(format!("/proc/{process}/{file}")).ok()?;
    file.read_to_string(&mut text).ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    Some(value.trim().to_owned())
}
