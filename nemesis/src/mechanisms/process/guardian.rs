//! Kills the processes that a killed harness leaves behind.
//!
//! When the harness dies, the kernel kills the nodes but not their children, such as the database
//! behind a shell wrapper. The guardian is a shell that knows every node's process group. Its input
//! ends when the harness dies for any reason. The guardian then kills the remaining groups, and all
//! processes with the *mark* of a node, which is an environment variable. It has its own group, so
//! that no signal to the harness ends it first.
//!
//! A node announces itself (`?`) before it runs its program, so it never starts anything unguarded.
//! The harness then confirms it (`+`), or withdraws it (`!`) if the program could not run.
//!
//! The guardian is a shell because a fork of a multi-threaded program may not even allocate.

use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, Command, Stdio};

use nix::sys::signal::{SigHandler, Signal, signal};
use parking_lot::Mutex;

/// The guardian's program, whose `$0` is the mark. It stops the marked processes before it kills
/// them, so that none starts a child that would be missed. The second STOP catches the children
/// that were started during the first.
const SCRIPT: &str = r#"
groups=' ' announced=
while read -r sign group; do
    case $sign in
        '?') announced=$group ;;
        !) announced= ;;
        +) groups="$groups$group " announced= ;;
        -) case $groups in *" $group "*) groups="${groups%% $group *} ${groups#* $group }" ;; esac ;;
    esac
done
for group in $groups $announced; do kill -s KILL -- "-$group"; done
# Who stands still starts nobody that would be missed.
for signal in STOP STOP KILL; do
    for file in $(grep -lsFe "$0" /proc/[0-9]*/environ); do
        process=${file#/proc/}
        kill -s "$signal" "${process%/environ}"
    done
done
"#;

#[derive(Debug)]
pub(super) struct Guardian {
    shell: Child,
    pipe: Mutex<Option<ChildStdin>>,
}

impl Guardian {
    pub fn new(mark: &str) -> io::Result<Self> {
        let mut shell = Command::new("/bin/sh")
            .args(["-c", SCRIPT, mark])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .current_dir("/")
            .process_group(0)
            .spawn()?;
        let pipe = Mutex::new(shell.stdin.take());
        Ok(Guardian { shell, pipe })
    }

    /// Returns a copy of the pipe, through which a new child announces itself.
    pub fn announcer(&self) -> Option<GuardianPipe> {
        let pipe = self.pipe.lock();
        let copy = pipe.as_ref()?.as_fd().try_clone_to_owned();
        copy.ok().map(GuardianPipe)
    }

    pub fn guard(&self, group: u32) {
        self.send('+', group);
    }

    /// Withdraws the latest announcement, because the program could not run.
    pub fn forget(&self) {
        self.send('!', 0);
    }

    /// Stops guarding a group that is gone, because its number may be reused.
    pub fn release(&self, group: u32) {
        self.send('-', group);
    }

    fn send(&self, sign: char, group: u32) {
        let mut pipe = self.pipe.lock();
        let sent = pipe.as_mut().map(|pipe| writeln!(pipe, "{sign} {group}"));
        if let Some(Err(error)) = sent {
            tracing::warn!(group, %error, "the guardian is gone; processes that nodes start may outlive a killed harness");
        }
    }
}

pub(super) struct GuardianPipe(OwnedFd);

impl GuardianPipe {
    /// Announces the group of the calling process. Safe between fork and exec.
    pub fn announce(&self, group: u32) -> io::Result<()> {
        let mut line = *b"?           \n";
        // This does not allocate, and the shell ignores the spaces that stay.
        write!(&mut line[2..12], "{group}")?;
        // If the guardian is gone, SIGPIPE would kill this process, which would look like the
        // node's own exit. SAFETY: this installs no handler function.
        let before = unsafe { signal(Signal::SIGPIPE, SigHandler::SigIgn) }?;
        let sent = nix::unistd::write(&self.0, &line);
        // SAFETY: this restores the previous action, and installs no new handler function.
        unsafe { signal(Signal::SIGPIPE, before) }?;
        Ok(sent.map(drop)?)
    }
}

impl Drop for Guardian {
    fn drop(&mut self) {
        // Closing the pipe makes the shell kill the remaining processes and exit.
        self.pipe.lock().take();
        let _ = self.shell.wait();
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    /// A mark that no process has.
    const MARK: &str = "TRIBUNAL_NODE=none-";

    fn sleeper() -> Child {
        Command::new("sleep")
            .arg("1000")
            .process_group(0)
            .spawn()
            .unwrap()
    }

    #[test]
    fn an_announced_process_dies_unless_the_guardian_forgets_it() {
        for taken_back in [false, true] {
            let mut sleeper = sleeper();
            let guardian = Guardian::new(MARK).unwrap();
            let announced = guardian.announcer().unwrap().announce(sleeper.id());
            announced.unwrap();
            if taken_back {
                guardian.forget();
            }
            drop(guardian);
            if taken_back {
                assert!(sleeper.try_wait().unwrap().is_none());
                sleeper.kill().unwrap();
            }
            assert_eq!(sleeper.wait().unwrap().signal(), Some(9));
        }
    }

    #[test]
    fn a_dead_guardian_does_not_kill_a_process_that_announces_itself() {
        let mut guardian = Guardian::new(MARK).unwrap();
        let announcer = guardian.announcer().unwrap();
        guardian.shell.kill().unwrap();
        guardian.shell.wait().unwrap();
        // A process that another test starts also holds the other end, until it runs its program.
        while announcer.announce(1).is_ok() {
            std::thread::yield_now();
        }
        let mut program = Command::new("true");
        let announce = move || {
            let error = announcer.announce(1).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
            Ok(())
        };
        // SAFETY: a few system calls.
        unsafe { program.pre_exec(announce) };
        assert!(program.status().unwrap().success());
    }

    #[test]
    fn guarded_processes_die_when_the_pipe_closes_and_released_ones_live() {
        let mut sleepers: Vec<Child> = (0..4).map(|_| sleeper()).collect();
        let guardian = Guardian::new(MARK).unwrap();
        for sleeper in &sleepers {
            guardian.guard(sleeper.id());
        }
        guardian.release(sleepers[1].id());
        guardian.release(sleepers[1].id());
        drop(guardian);
        for at in [0, 2, 3] {
            assert_eq!(sleepers[at].wait().unwrap().signal(), Some(9), "{at}");
        }
        assert!(sleepers[1].try_wait().unwrap().is_none());
        sleepers[1].kill().unwrap();
        sleepers[1].wait().unwrap();
    }
}
