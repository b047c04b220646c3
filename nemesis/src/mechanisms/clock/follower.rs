//! Gives a node's clock to the programs that load no library, or that ask the kernel directly:
//! static programs, and those in Go.
//!
//! A thread traces the node while it starts, through any scripts, and installs the
//! [`ClockPage`] of virtual time in each such program.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{self, Command, Stdio};
use std::sync::LazyLock;
use std::time::Duration;
use std::{fs, thread};

use nix::libc;
use parking_lot::Mutex;

use super::preload_support::{Obstacle, find_obstacle};
use crate::process::end_with_parent;
use crate::virtual_time::clock_page::ClockPage;
use crate::virtual_time::tracee::{self, Stop, Tracee};

/// The time after which a node counts as started, which is the usual limit for a start. Tracing slows
/// its signals and forks.
const START_MAX: Duration = Duration::from_secs(30);

/// Returns whether this host lets the harness follow its nodes.
pub fn is_possible() -> bool {
    static IS_POSSIBLE: LazyLock<bool> = LazyLock::new(|| crate::virtual_time::lacking().is_none());
    *IS_POSSIBLE
}

/// Follows the process that a command starts. `page` is the file of the node's clock.
pub fn follow(command: &mut Command, page: &Path) -> io::Result<()> {
    let (gate, gate_of_child) = UnixStream::pair()?;
    let page = page.to_owned();
    let follower = thread::Builder::new().name("follow-node".to_owned());
    follower.spawn(move || {
        // Only an event of a child can end a wait for the events of children.
        let mut sleep = Command::new("sleep");
        sleep.arg(START_MAX.as_secs().to_string());
        sleep
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        end_with_parent(&mut sleep);

        let first = seize(gate)?;
        let mut alarm = sleep.spawn().ok()?;
        follow_start(first, Tracee(alarm.id() as i32), &page);
        alarm.kill().and_then(|()| alarm.wait()).ok()
    })?;

    // SAFETY: these calls do not allocate, and so may run between fork and exec.
    unsafe {
        command.pre_exec(move || {
            (&gate_of_child).write_all(&process::id().to_ne_bytes())?;
            (&gate_of_child).read_exact(&mut [0])
        });
    }
    Ok(())
}

/// Begins to trace the child that waits at the gate, and lets it pass.
fn seize(mut gate: UnixStream) -> Option<Tracee> {
    let mut id = [0; 4];
    gate.read_exact(&mut id).ok()?;
    let child = Tracee(i32::from_ne_bytes(id));

    // If this fails, the fault reports that no process has read a wrong time.
    let seized = child.seize(0);
    gate.write_all(&[0]).ok()?;
    seized.ok().map(|()| child)
}

/// Follows a process and its descendants, until the `alarm` ends. The kernel releases them all when
/// this thread ends.
fn follow_start(first: Tracee, alarm: Tracee, page: &Path) {
    while let Some(process) = tracee::peek_own_event().filter(|it| *it != alarm) {
        match process.await_stop() {
            // The thread that waits for the node needs its exit.
            None if process == first => return,
            None => process.pass_on_end(),
            Some(Stop::Exec) if needs_page(process) => {
                ClockPage::install(process, Some(page));
                process.resume(0);
            }
            // That thread sees a pause only if the node has no tracer.
            Some(Stop::Signal(libc::SIGSTOP)) => return process.detach(libc::SIGSTOP),
            Some(Stop::Group) => return,
            Some(Stop::Signal(signal)) => process.resume(signal),
            Some(_) => process.resume(0),
        }
    }
}

fn needs_page(process: Tracee) -> bool {
    // Finding out takes a read of the whole program, which would delay every restart.
    static KNOWN: Mutex<BTreeMap<PathBuf, bool>> = Mutex::new(BTreeMap::new());
    let Ok(program) = fs::read_link(format!("/proc/{}/exe", process.0)) else {
        return false;
    };
    let find_out = |program: &PathBuf| find_obstacle(program).is_some_and(Obstacle::yields_to_page);
    *KNOWN.lock().entry(program).or_insert_with_key(find_out)
}
