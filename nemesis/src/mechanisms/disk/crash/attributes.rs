//! Reads and writes the extended attributes of real files.

use std::collections::BTreeMap;
use std::ffi::{CStr, CString};
use std::fs::File;
use std::io;
#[cfg(target_os = "linux")]
use std::os::fd::AsRawFd;

/// The values of a file's attributes, by name.
pub type Attributes = BTreeMap<CString, Vec<u8>>;

/// The attribute with which the overlay file system of a container marks a folder as hiding the
/// folder of the same name in the container's image.
const OPAQUE: &CStr = c"user.overlay.opaque";

/// Returns whether an attribute is tracked. Only the `user` namespace is: the others hold access
/// rights and labels, which the kernel sets by itself.
pub fn is_kept(name: &CStr) -> bool {
    // Of an overlay's own attributes, only `OPAQUE` changes what programs see.
    let is_overlay_note = name.to_bytes().starts_with(b"user.overlay.") && name != OPAQUE;
    name.to_bytes().starts_with(b"user.") && !is_overlay_note
}

/// Returns the attributes of a file. The result is empty if its file system has no attributes.
#[cfg(target_os = "linux")]
pub fn read(file: &File) -> Attributes {
    let descriptor = file.as_raw_fd();
    // SAFETY: `read_sized` passes a buffer with its size.
    let names = read_sized(|to, size| unsafe { libc::flistxattr(descriptor, to.cast(), size) });

    let mut attributes = Attributes::new();
    for name in names.unwrap_or_default().split(|byte| *byte == 0) {
        let name = CString::new(name).unwrap_or_default();
        // SAFETY: `read_sized` passes a buffer with its size, and the name outlives the call.
        let get = |to: *mut u8, size| unsafe {
            libc::fgetxattr(descriptor, name.as_ptr(), to.cast(), size)
        };
        if is_kept(&name)
            && let Some(value) = read_sized(get)
        {
            attributes.insert(name, value);
        }
    }
    attributes
}

/// Calls `fill` twice: without a buffer to learn the size, and then with a buffer of that size.
#[cfg(target_os = "linux")]
fn read_sized(fill: impl Fn(*mut u8, usize) -> isize) -> Option<Vec<u8>> {
    let mut bytes = vec![0; fill(std::ptr::null_mut(), 0).try_into().ok()?];
    let filled = fill(bytes.as_mut_ptr(), bytes.len());
    bytes.truncate(filled.try_into().ok()?);
    Some(bytes)
}

/// Gives a file these attributes, and no others.
#[cfg(target_os = "linux")]
pub fn write(file: &File, attributes: &Attributes) -> io::Result<()> {
    for name in read(file).keys() {
        // SAFETY: the name outlives the call.
        nix::errno::Errno::result(unsafe { libc::fremovexattr(file.as_raw_fd(), name.as_ptr()) })?;
    }
    for (name, value) in attributes {
        let (name, start) = (name.as_ptr(), value.as_ptr().cast());
        // SAFETY: the name and the value outlive the call.
        let result = unsafe { libc::fsetxattr(file.as_raw_fd(), name, start, value.len(), 0) };
        nix::errno::Errno::result(result)?;
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
pub fn read(_: &File) -> Attributes {
    Attributes::new()
}

#[cfg(not(target_os = "linux"))]
pub fn write(_: &File, _: &Attributes) -> io::Result<()> {
    Ok(())
}
