//! Checks that this host lets the harness intercept calls.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use nix::libc;

use super::SeccompFilter;
use super::filter::SYNCS;
use crate::disk::CallReply;

/// The time limit of the probe. It is longer than any sync of a folder takes, and than the kernel
/// needs to report an exit.
const PROBE_MAX: Duration = Duration::from_secs(10);

/// Tests the features that faults need: that a sync can fail, that it can continue, and that the
/// end of a node is noticed. Linux has the last two since 5.5 and 5.8.
pub(crate) fn probe() -> io::Result<()> {
    probe_reply(CallReply::Fail(libc::EIO))?;
    probe_reply(CallReply::Continue)
}

/// Runs `sync`, and checks that it gets this reply.
fn probe_reply(reply: CallReply) -> io::Result<()> {
    let (filter, server) = SeccompFilter::watching(SYNCS.to_vec())?;
    let mut sync = Command::new("sync");
    sync.arg("/").stdout(Stdio::null()).stderr(Stdio::null());
    // SAFETY: a few system calls without allocation.
    unsafe { sync.pre_exec(move || filter.install()) };

    let (asked, was_asked) = mpsc::channel();
    let (over, is_over) = mpsc::channel();
    thread::spawn(move || {
        if let Ok(listener) = server.listener() {
            listener.for_each_notice(|notice| {
                let _ = asked.send(());
                listener.respond(&notice, reply);
            });
        }
        let _ = over.send(());
    });

    let child = sync.spawn()?;
    // Close this process's end of the socket, which the other thread waits on.
    drop(sync);
    let status = wait_or_kill(child)?;

    if was_asked.try_recv().is_err() {
        return Err(io::Error::other("`sync` was not stopped before it synced"));
    }
    if status.success() != (reply == CallReply::Continue) {
        let why = format!("`sync` did not do as it was told ({status}); Linux 5.8 is needed");
        return Err(io::Error::other(why));
    }
    if is_over.recv_timeout(PROBE_MAX).is_err() {
        let why = "the kernel does not tell when a node has ended; Linux 5.8 is needed";
        return Err(io::Error::other(why));
    }
    Ok(())
}

fn wait_or_kill(mut child: Child) -> io::Result<ExitStatus> {
    let began = Instant::now();
    while child.try_wait()?.is_none() && began.elapsed() <= PROBE_MAX {
        thread::sleep(Duration::from_millis(1));
    }
    // This does nothing if the child has ended.
    child.kill()?;
    child.wait()
}
