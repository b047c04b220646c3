//! Performs and records a node's changes of extended attributes. The harness makes the intercepted
//! call itself, because seccomp would not tell it whether the node's own call succeeds.

use super::names::c_path;
use super::*;
use crate::disk::crash::attributes::is_kept;

const SETS: [c_long; 3] = [SYS_setxattr, SYS_lsetxattr, SYS_fsetxattr];

pub(super) const CALLS: [c_long; 6] = [
    SYS_setxattr,
    SYS_lsetxattr,
    SYS_fsetxattr,
    SYS_removexattr,
    SYS_lremovexattr,
    SYS_fremovexattr,
];

/// The maximum length of a value. Linux refuses longer values (`man 7 xattr`).
const VALUE_MAX: u64 = 65_536;

#[allow(non_upper_case_globals)]
impl NodeCall<'_> {
    /// Sets or removes an attribute, and records that if it succeeds. Returns `None` if the call is
    /// left to the kernel, unrecorded.
    pub(super) fn change_attribute(&mut self) -> Option<CallReply> {
        let [_, _, address, length, flags, _] = self.call.arguments;
        let name = c_path(&self.call.read_path(1))?;
        let is_set = SETS.contains(&self.call.number);
        // Only attributes in the `user` namespace are tracked.
        if !is_kept(&name) || is_set && length > VALUE_MAX {
            return None;
        }
        let (id, path) = self.attribute_owner()?;
        let file = File::open(&path).ok()?;

        let (descriptor, mut value) = (file.as_raw_fd(), None);
        let result = if is_set {
            let bytes = value.insert(read_memory(self.call.thread, address, length)?);
            let (start, length) = (bytes.as_ptr().cast(), bytes.len());
            // SAFETY: the name and the value outlive the call.
            unsafe { fsetxattr(descriptor, name.as_ptr(), start, length, flags as c_int) }
        } else {
            // SAFETY: the name outlives the call.
            unsafe { fremovexattr(descriptor, name.as_ptr()) }
        };
        let result = Errno::result(c_long::from(result));

        if result.is_ok() {
            let verb = if is_set { "set" } else { "remove" };
            let file = self.name(&fs::read_link(&path).unwrap_or(path));
            // Begin a call in the recording, with this description.
            self.begin(format!("{verb} {} of {file}", name.to_string_lossy()));
            self.recording.set_attribute(id, name, value);
        }
        Some(reply_with(result))
    }

    /// Returns the recorded file whose attribute the call changes, and a path to it.
    fn attribute_owner(&mut self) -> Option<(InodeId, PathBuf)> {
        if matches!(self.call.number, SYS_fsetxattr | SYS_fremovexattr) {
            return Some((self.find_open()?, self.call.file(0).proc_link()));
        }

        let argument = PathArgument::in_working_directory(0);
        // In a container, first make the overlay copy the file from the image.
        self.copy_up(argument);
        let path = self.call.host_path_to_open(argument);
        // A symbolic link cannot have the attributes that are tracked.
        if matches!(self.call.number, SYS_lsetxattr | SYS_lremovexattr) && path.is_symlink() {
            return None;
        }
        let path = path.canonicalize().ok()?;
        Some((self.recording.find(self.node, &path)?, path))
    }
}
