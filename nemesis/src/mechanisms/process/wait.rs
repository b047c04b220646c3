//! Reads the state of a child with waitid(2).

use std::io;
use std::mem::zeroed;
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc::{self, c_int};
use nix::unistd::Pid;

use super::Exit;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitEvent {
    Stopped,
    Continued,
    Ended(Exit),
}

/// True if waitid wakes up when a stopped child continues. macOS records the change without waking
/// the caller.
pub(super) const WAKES: bool = cfg!(target_os = "linux");

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Waits for a change without consuming its report. With `polls`, asks repeatedly instead of
/// blocking.
pub(super) fn peek(child: Pid, polls: bool) -> io::Result<WaitEvent> {
    let any = libc::WEXITED | libc::WSTOPPED | libc::WCONTINUED | libc::WNOWAIT;
    let no_hang = if polls { libc::WNOHANG } else { 0 };
    loop {
        match waitid(child, any | no_hang) {
            Ok(Some(change)) => return Ok(change),
            Ok(None) => thread::sleep(POLL_INTERVAL),
            Err(Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// Consumes the report of a stop or continue, if it still exists.
pub(super) fn take_stop_or_continue(child: Pid) -> Option<WaitEvent> {
    let some = libc::WSTOPPED | libc::WCONTINUED | libc::WNOHANG;
    waitid(child, some).ok().flatten()
}

pub(super) fn reap(child: Pid) -> Exit {
    match waitid(child, libc::WEXITED) {
        Ok(Some(WaitEvent::Ended(exit))) => exit,
        _ => Exit::Unknown,
    }
}

fn waitid(child: Pid, options: c_int) -> Result<Option<WaitEvent>, Errno> {
    // SAFETY: the call writes one `siginfo_t`, or leaves the zeros if there is no report. Reports of
    // children have these fields.
    let (code, pid, status) = unsafe {
        let mut info: libc::siginfo_t = zeroed();
        let child = child.as_raw() as libc::id_t;
        Errno::result(libc::waitid(libc::P_PID, child, &mut info, options))?;
        (info.si_code, info.si_pid(), info.si_status())
    };
    // With `WNOHANG`, a pid of 0 means that there was no report. A trap is for the thread that gives
    // a starting node its clock.
    let is_change = pid != 0 && code != libc::CLD_TRAPPED;
    Ok(is_change.then_some(match code {
        libc::CLD_STOPPED => WaitEvent::Stopped,
        libc::CLD_CONTINUED => WaitEvent::Continued,
        // macOS returns more than the usual eight bits.
        libc::CLD_EXITED => WaitEvent::Ended(Exit::Code(status & 0xff)),
        _ => WaitEvent::Ended(Exit::Signal(status)),
    }))
}

#[cfg(test)]
mod tests {
    use std::process::{Child, Command};

    use nix::sys::signal::{Signal, kill};

    use super::*;

    fn pid(child: &Child) -> Pid {
        Pid::from_raw(child.id() as i32)
    }

    /// Tests both blocking and polling, because each operating system uses only one of them.
    #[test]
    fn every_change_is_seen_waiting_or_looking() {
        for looks in [false, true] {
            let child = pid(&Command::new("sleep").arg("1000").spawn().unwrap());
            for (signal, change) in [
                (Signal::SIGSTOP, WaitEvent::Stopped),
                (Signal::SIGCONT, WaitEvent::Continued),
            ] {
                kill(child, signal).unwrap();
                assert_eq!(peek(child, looks).unwrap(), change);
                assert_eq!(take_stop_or_continue(child), Some(change));
                assert_eq!(take_stop_or_continue(child), None);
            }
            kill(child, Signal::SIGKILL).unwrap();
            let killed = Exit::Signal(9);
            assert_eq!(peek(child, looks).unwrap(), WaitEvent::Ended(killed));
            assert_eq!(reap(child), killed);
            assert!(peek(child, looks).is_err());
        }
    }

    #[test]
    fn an_exit_code_is_reported() {
        let mut shell = Command::new("sh");
        let child = pid(&shell.args(["-c", "exit 254"]).spawn().unwrap());
        assert_eq!(reap(child), Exit::Code(254));
    }
}
