//! The environment of a node on Linux: namespaces, and a signal when its parent ends.

use std::ffi::CString;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::prctl;
use nix::sys::signal::{SigHandler, Signal, signal};
use nix::sys::stat::Mode;
use nix::unistd::{Pid, User, getegid, geteuid, getpid, getppid, write};

use crate::mechanisms::disk::crash::enter_with_boot_id;
use crate::mechanisms::process::NodeSetup;

/// True if nodes die with the thread that started them. Otherwise they depend on the *guardian*, a
/// helper process that kills them when the harness dies.
pub(in crate::mechanisms::process) const ENDS_WITH_PARENT: bool = true;

const NOBODY: u32 = 65534;

pub(in crate::mechanisms::process) struct Sandbox {
    harness: Pid,
    namespace: Option<Arc<OwnedFd>>,
    user: Option<FakeUser>,
    /// The file with the boot id of a node that has lost power.
    boot_id: Option<CString>,
}

impl Sandbox {
    pub fn new(setup: &NodeSetup) -> io::Result<Sandbox> {
        let fake = setup.user.as_deref().map(FakeUser::named).transpose()?;
        let boot_id = setup.disk.as_ref().and_then(|disk| disk.boot_id());
        let boot_id = boot_id.map(|file| CString::new(file.as_os_str().as_bytes()));
        Ok(Sandbox {
            boot_id: boot_id.transpose()?,
            harness: getpid(),
            namespace: setup.namespace.clone(),
            user: fake.flatten(),
        })
    }

    /// Moves the calling process into the sandbox. Only makes system calls, so it is safe between
    /// fork and exec.
    pub fn enter(&self) -> io::Result<()> {
        if let Some(namespace) = &self.namespace {
            setns(&**namespace, CloneFlags::CLONE_NEWNET)?;
        }
        if let Some(file) = &self.boot_id {
            // Without namespaces, the node keeps the boot id of the host.
            let _ = enter_with_boot_id(file);
        }
        if let Some(fake) = &self.user {
            fake.enter()?;
        }
        // The process adopts orphans, like the first process of a container, so that all its
        // descendants can be found.
        set_adopts_orphans(true)?;
        die_with(self.harness, Signal::SIGKILL)
    }
}

/// Makes this process the new parent of those descendants whose parents end, or undoes that.
pub(in crate::mechanisms::process) fn set_adopts_orphans(adopts: bool) -> io::Result<()> {
    Ok(prctl::set_child_subreaper(adopts)?)
}

/// Makes the kernel send SIGHUP to a command when the thread that started it ends, so that the
/// command can clean up. The kernel may send it several times, once for each dying thread of the
/// parent.
pub fn end_with_parent(command: &mut Command) {
    let parent = getpid();
    let end = move || {
        // SAFETY: this installs no handler function. Under `nohup`, children would otherwise ignore
        // the signal.
        unsafe { signal(Signal::SIGHUP, SigHandler::SigDfl) }?;
        die_with(parent, Signal::SIGHUP)
    };
    // SAFETY: a few system calls without allocation.
    unsafe { command.pre_exec(end) };
}

/// Tests whether a node can run as another user, with a program that does nothing.
///
/// # Errors
///
/// The kernel's error.
pub fn try_user() -> io::Result<()> {
    if !geteuid().is_root() {
        return Ok(());
    }
    let fake = FakeUser::new(NOBODY, NOBODY);
    let mut command = Command::new("true");
    // SAFETY: a few system calls without allocation.
    unsafe { command.pre_exec(move || fake.enter()) };
    command.status().map(drop)
}

fn die_with(parent: Pid, signal: Signal) -> io::Result<()> {
    prctl::set_pdeathsig(signal)?;
    // If the parent died before the request, the signal would never come.
    if getppid() != parent {
        return Err(Errno::ESRCH.into());
    }
    Ok(())
}

/// Makes a process believe that it runs as another user. The kernel still treats it as the
/// harness's user, so programs that refuse to run as root work, and no file needs another owner.
pub(in crate::mechanisms) struct FakeUser {
    users: String,
    groups: String,
}

impl FakeUser {
    /// Looks up a user by name. Returns `None` if the harness is not root, because no fake user is
    /// needed then.
    fn named(name: &str) -> io::Result<Option<FakeUser>> {
        if !geteuid().is_root() {
            return Ok(None);
        }
        let known = User::from_name(name)?;
        let known =
            known.ok_or_else(|| io::Error::other(format!("this host has no user {name}")))?;
        Ok(Some(FakeUser::new(known.uid.as_raw(), known.gid.as_raw())))
    }

    pub fn new(user: u32, group: u32) -> FakeUser {
        FakeUser {
            users: format!("{user} {} 1", geteuid()),
            groups: format!("{group} {} 1", getegid()),
        }
    }

    pub fn enter(&self) -> io::Result<()> {
        unshare(CloneFlags::CLONE_NEWUSER)?;
        self.map_users()
    }

    /// Writes the id maps of a process that has just entered a new user namespace.
    pub fn map_users(&self) -> io::Result<()> {
        // The kernel requires this order.
        for (file, text) in [
            (c"/proc/self/setgroups", "deny"),
            (c"/proc/self/uid_map", &self.users),
            (c"/proc/self/gid_map", &self.groups),
        ] {
            let file = open(file, OFlag::O_WRONLY, Mode::empty())?;
            write(&file, text.as_bytes())?;
        }
        Ok(())
    }
}
