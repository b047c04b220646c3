//! Uses namespaces to give a thread, and every process that it starts, a *private machine*: its own
//! boot id and mounts, and optionally its own network. This needs no root.
//!
//! `tribunal crashes` restarts a cluster on many disks that a power failure could have left. The
//! command needs private machines for these reasons:
//!
//! - A real power failure gives a host a new boot id, and some stores check their files only then.
//! - Several disks are tested in parallel, each by its own cluster. But many stores save their
//!   paths and addresses in their files. So all these clusters must have the paths and addresses of
//!   the original one, at the same time.
//! - Killed servers leave shared memory behind, which would pile up on the host.

use std::ffi::CStr;
use std::fs::{self, File};
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::FileExt;
use std::path::Path;

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};

use crate::mechanisms::loopback;
use crate::mechanisms::netns::in_place::{obtain_right_to, unshare_network};

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// A file that returns a new random id each time it is read.
const RANDOM_ID: &str = "/proc/sys/kernel/random/uuid";

const SHARED_MEMORY: &str = "/dev/shm";

/// An omitted argument of `mount`. A plain `None` would leave its type open.
const NONE: Option<&str> = None;

/// The mounts of a thread, with a boot id of their own.
#[derive(Debug)]
pub struct PrivateMachine {
    boot_id: File,
}

impl PrivateMachine {
    /// Gives this process the right to create private machines. Without root, that is a user
    /// namespace in which the user stays the same, and the process must have only one thread.
    pub fn obtain_rights() -> io::Result<()> {
        obtain_right_to(unshare_mounts)
    }

    /// Moves this thread to a private machine that differs only in its boot id, and only after a
    /// [`reboot`](Self::reboot). `folder` briefly holds a temporary file.
    pub fn enter(folder: &Path) -> io::Result<PrivateMachine> {
        unshare_mounts()?;
        // The thread may have inherited the boot id of another private machine.
        let _ = umount2(BOOT_ID, MntFlags::MNT_DETACH);

        let path = folder.join("boot_id");
        fs::write(&path, fs::read(BOOT_ID)?)?;
        let boot_id = File::options().write(true).open(&path)?;
        let mounted = mount(Some(&path), BOOT_ID, NONE, MsFlags::MS_BIND, NONE);
        // The mount and the open descriptor keep the file alive without its name.
        fs::remove_file(&path)?;
        mounted?;
        Ok(PrivateMachine { boot_id })
    }

    /// Like [`enter`](Self::enter), but the thread also sees `copy` in place of `folder`, and gets
    /// its own network.
    ///
    /// Each cluster takes a block of loopback addresses, such as 127.5.0.0/16. A cluster that this
    /// thread starts takes the block that contains `address`, which is always free in the new
    /// network.
    pub fn enter_copy(folder: &Path, copy: &Path, address: IpAddr) -> io::Result<PrivateMachine> {
        let machine = PrivateMachine::enter(copy)?;
        mount(Some(copy), folder, NONE, MsFlags::MS_BIND, NONE)?;

        unshare_network()?;
        loopback::prefer_cluster_of(address);
        Ok(machine)
    }

    /// Gives this thread shared memory that ends with the machine.
    ///
    /// A server that is killed leaves its segments behind. Normally its next start finds them
    /// through its data folder, and removes them. Here each start gets another disk, so they would
    /// pile up on the host.
    ///
    /// A new `/dev/shm` would hide `folder` if that lies in it. In that case, only the System V
    /// segments become private.
    pub fn isolate_shared_memory(&self, folder: &Path) -> io::Result<()> {
        unshare(CloneFlags::CLONE_NEWIPC)?;
        if !folder.starts_with(SHARED_MEMORY) {
            let tmpfs = Some("tmpfs");
            mount(tmpfs, SHARED_MEMORY, tmpfs, MsFlags::empty(), NONE)?;
        }
        Ok(())
    }

    /// Changes the boot id.
    pub fn reboot(&self) -> io::Result<()> {
        self.boot_id.write_all_at(&generate_boot_id()?, 0)
    }
}

pub(crate) fn generate_boot_id() -> io::Result<Vec<u8>> {
    fs::read(RANDOM_ID)
}

/// Gives this process its own mounts, in which the boot id is the content of this file. Only makes
/// system calls, so it is safe between fork and exec.
pub(crate) fn enter_with_boot_id(file: &CStr) -> io::Result<()> {
    unshare_mounts()?;
    Ok(mount(Some(file), BOOT_ID, NONE, MsFlags::MS_BIND, NONE)?)
}

/// Gives this thread its own mounts, and hides them from all other threads.
fn unshare_mounts() -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE)?;
    Ok(())
}
