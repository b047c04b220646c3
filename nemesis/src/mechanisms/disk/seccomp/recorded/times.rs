//! Performs and records the calls with which a node sets the times of a file. The harness makes the
//! intercepted call itself, and then reads the times that the kernel has set.

use super::names::c_path;
use super::*;
use crate::disk::seccomp::system_call::CWD;

/// A call that sets times.
pub(super) struct TimesCall {
    pub number: c_long,
    /// True if the arguments begin with a descriptor. The path and then the times follow.
    has_descriptor: bool,
    /// The size of the two times in memory.
    size: u64,
}

/// The older calls exist only on x86.
#[rustfmt::skip]
pub(super) const CALLS: &[TimesCall] = &[
    TimesCall { number: SYS_utimensat, has_descriptor: true, size: 32 },
    #[cfg(target_arch = "x86_64")]
    TimesCall { number: SYS_futimesat, has_descriptor: true, size: 32 },
    #[cfg(target_arch = "x86_64")]
    TimesCall { number: SYS_utimes, has_descriptor: false, size: 32 },
    #[cfg(target_arch = "x86_64")]
    TimesCall { number: SYS_utime, has_descriptor: false, size: 16 },
];

impl NodeCall<'_> {
    /// Sets the times of a file, and records that if it succeeds. Returns `None` if the call is
    /// left to the kernel, unrecorded.
    pub(super) fn change_times(&mut self, kind: &TimesCall) -> Option<CallReply> {
        let (id, path) = self.times_owner(kind)?;
        let follows_link = self.call.times_flags() & AT_SYMLINK_NOFOLLOW == 0;
        let read_metadata = || {
            if follows_link {
                return path.metadata().ok();
            }
            path.symlink_metadata().ok()
        };

        // The earlier changes of the file have times of their own.
        self.recording.catch_up();
        self.recording.observe_times(id, &read_metadata()?);

        let result = self.call.set_times(kind, &path)?;
        if result.is_ok()
            && let Some(real) = read_metadata()
        {
            let file = self.name(&path.canonicalize().unwrap_or(path));
            self.begin(format!("set the times of {file}"));
            self.recording.set_times(id, &real);
        }
        Some(reply_with(result))
    }

    /// Corrects the estimate for the time of a file, if the recording has that file.
    pub(super) fn observe_times_at(&mut self, path: &Path) {
        if let Some(id) = self.recording.find(self.node, path)
            && let Ok(real) = path.symlink_metadata()
        {
            self.recording.observe_times(id, &real);
        }
    }

    /// Returns the recorded file whose times the call sets, and a path to it.
    fn times_owner(&mut self, kind: &TimesCall) -> Option<(InodeId, PathBuf)> {
        let flags = self.call.times_flags();
        let mut argument = PathArgument::in_working_directory(0);
        if kind.has_descriptor {
            // Without a path, as in `futimens`, the call is for the descriptor's own file.
            let has_empty_path = self.call.read_path(1).as_os_str().is_empty();
            if self.call.arguments[1] == 0 || has_empty_path && flags & AT_EMPTY_PATH != 0 {
                return Some((self.find_open()?, self.call.file(0).proc_link()));
            }
            argument = self.call.path_after(0);
        }

        // In a container, first make the overlay copy the file from the image.
        self.copy_up(argument);
        let path = if flags & AT_SYMLINK_NOFOLLOW == 0 {
            self.call.host_path_to_open(argument).canonicalize().ok()?
        } else {
            self.call.host_path_nofollow(argument)?
        };
        Some((self.recording.find(self.node, &path)?, path))
    }
}

impl SystemCall {
    fn times_flags(self) -> c_int {
        if self.number == SYS_utimensat {
            return self.arguments[3] as c_int;
        }
        0
    }

    /// Makes this call for another path, with a copy of its times.
    fn set_times(self, kind: &TimesCall, path: &Path) -> Option<nix::Result<c_long>> {
        // A null pointer stands for the present time.
        let address = self.arguments[1 + usize::from(kind.has_descriptor)];
        let mut times = None;
        if address != 0 {
            times = Some(read_memory(self.thread, address, kind.size)?);
        }
        let pointer = times.as_ref().map_or(std::ptr::null(), Vec::as_ptr);

        let (path, flags) = (c_path(path)?, self.times_flags());
        // SAFETY: the path and the times outlive the call.
        let result = unsafe {
            if kind.has_descriptor {
                syscall(kind.number, CWD, path.as_ptr(), pointer, flags)
            } else {
                syscall(kind.number, path.as_ptr(), pointer)
            }
        };
        Some(Errno::result(result))
    }
}
