//! Raises and checks the limit on open files. Every connection of a client needs one file.

use anyhow::{Context, bail};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tribunal_adapter::fd_exhaustion;
use tribunal_plan::load::LoadPlan;
use tribunal_plan::system::SystemPlan;

/// A limit that is enough for any run. It is no higher because nodes inherit it, and some programs
/// loop over all possible files.
#[cfg(target_os = "linux")]
const FILES_MAX: u64 = 1 << 19;

/// `OPEN_MAX` from `sys/syslimits.h`, which macOS recommends as the limit.
#[cfg(target_os = "macos")]
const FILES_MAX: u64 = 10_240;

const RAISE_COMMAND: &str = if cfg!(target_os = "linux") {
    "sudo prlimit --pid $$ --nofile=65536"
} else {
    "ulimit -n 65536"
};

/// The number of slow operations of one worker that may stay open in the background.
pub(super) const BACKGROUND_MAX: usize = 8;

/// The files that one client may need. It connects to its node and to the leader, for each
/// operation that a fault may keep open.
const FILES_PER_CLIENT: u64 = 2 * (1 + BACKGROUND_MAX as u64);

/// Raises the limit as far as allowed, and refuses a plan whose clients need more.
pub fn raise(system: &SystemPlan, load: &LoadPlan) -> anyhow::Result<()> {
    let (soft, hard) =
        getrlimit(Resource::RLIMIT_NOFILE).context("read the limit of open files")?;
    // Never lower a limit that is already above `FILES_MAX`.
    let most = soft.max(hard.min(FILES_MAX));
    if soft < most {
        setrlimit(Resource::RLIMIT_NOFILE, most, hard).context("raise the limit of open files")?;
    }

    // Count only built-in clients, because clients in a driver may share connections.
    let clients = if system.info.is_built_in() {
        u64::from(load.concurrency)
    } else {
        0
    };
    let nodes = u64::from(system.nodes);
    if clients + nodes > most {
        refuse!(
            "{clients} clients at {nodes} nodes need more than the {most} files that this process \
             may have open; {}",
            hint(most)
        );
    }
    Ok(())
}

/// Fails if the harness ever ran out of files, because failed connections then prove nothing.
pub fn check() -> anyhow::Result<()> {
    if !fd_exhaustion::ran_out() {
        return Ok(());
    }
    let (most, _) = getrlimit(Resource::RLIMIT_NOFILE).context("read the limit of open files")?;
    let hint = hint(most);
    bail!("too many open files: this process may have {most}, and its clients need more; {hint}")
}

fn hint(most: u64) -> String {
    let fits = (most / FILES_PER_CLIENT).max(1);
    format!("try --concurrency {fits}, or: {RAISE_COMMAND}")
}
