//! Moves this process into namespaces without starting it again. Its user and its process ids stay
//! the same.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sched::{CloneFlags, unshare};
use nix::unistd::{getegid, geteuid};

use super::is_inside;
use crate::mechanisms::process::FakeUser;
use crate::mechanisms::switch::device;

static HAS_PRIVATE_LOOPBACK: AtomicBool = AtomicBool::new(false);

/// Returns whether this process has left the network of the host, so that nothing outside can reach
/// the programs that it starts.
pub fn is_private() -> bool {
    is_inside() || HAS_PRIVATE_LOOPBACK.load(Ordering::Relaxed)
}

/// Gives this process a network that has only a loopback device. The process must have only one
/// thread.
///
/// # Errors
///
/// If this host does not allow namespaces.
pub fn enter_private_loopback() -> io::Result<()> {
    obtain_right_to(unshare_network)?;
    unshare_network()?;
    HAS_PRIVATE_LOOPBACK.store(true, Ordering::Relaxed);
    Ok(())
}

/// Gives this thread a network that has only a loopback device.
pub(in crate::mechanisms) fn unshare_network() -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNET)?;
    let further_flags = 0;
    device::set_up("lo", further_flags)
}

/// Gives this process the right to make `calls`, which must be a few system calls without
/// allocation. Without root, that is a user namespace in which the user stays the same, and the
/// process must have only one thread.
pub(in crate::mechanisms) fn obtain_right_to(calls: fn() -> io::Result<()>) -> io::Result<()> {
    if try_in_child(calls).is_ok() {
        return Ok(());
    }

    // Try it in a child first. Some systems allow a user namespace but nothing inside it, and a
    // process cannot leave it again.
    let (user, group) = (geteuid().as_raw(), getegid().as_raw());
    let same_user = FakeUser::new(user, group);
    try_in_child(move || same_user.enter().and_then(|()| calls()))?;
    FakeUser::new(user, group).enter()
}

/// Tries a few system calls in a temporary process, which then runs the empty program `true`.
fn try_in_child(calls: impl Fn() -> io::Result<()> + Send + Sync + 'static) -> io::Result<()> {
    let mut command = Command::new("true");
    // SAFETY: both callers pass a few system calls without allocation.
    unsafe { command.pre_exec(calls) };
    command.status().map(drop)
}
