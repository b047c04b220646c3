//! Runs commands that end by themselves. Like a node, such a command leaves no process behind,
//! whether the command ends or the harness does.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::Signal;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::child::NodeProcess;
use super::guardian::Guardian;
use super::spawn::Spawner;
use super::{Exit, ExitRequest, NodeCommand, NodeSetup};
use crate::mechanisms::BoxFuture;

/// The maximum size of a command's output. A command that prints more is killed.
pub const OUTPUT_BYTES_MAX: u64 = 64 << 20;

/// The number of bytes that are kept of an output that exceeded the maximum.
const FLOOD_BYTES_KEPT: u64 = 64 << 10;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The time that a killed command may take to die.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// The way in which a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandEnd {
    /// The command ended by itself.
    Exited(Exit),
    /// The command was killed on request.
    Stopped,
    /// The command was killed because it printed more than [`OUTPUT_BYTES_MAX`].
    Flooded,
}

/// Runs any number of commands at the same time. Must be used within a tokio runtime.
pub struct CommandRunner {
    /// The helper process that kills the remaining processes if the harness is killed.
    guardian: Option<Arc<Guardian>>,
    spawner: Spawner,
}

impl CommandRunner {
    /// Creates a runner.
    pub fn new() -> io::Result<CommandRunner> {
        let (spawner, guardian) = Spawner::with_guardian()?;
        Ok(CommandRunner { guardian, spawner })
    }

    /// Runs a command until it ends, or until `stop` is ready. Dropping the future also kills the
    /// command.
    pub fn run<'a>(
        &'a self,
        command: NodeCommand,
        setup: NodeSetup,
        stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, io::Result<CommandEnd>> {
        Box::pin(async move {
            let log = command.log.clone();
            let mut spawned = self.spawner.spawn(command, setup).await?;
            // Close the input, so that a command that asks a question does not wait for the answer.
            drop(spawned.stdin.take());

            // `ExitRequest::Try` makes any end expected, so there are no events, and the number of
            // a node means nothing.
            let (start, events) = (spawned.log_start, mpsc::unbounded_channel().0);
            let guardian = self.guardian.clone();
            let child =
                NodeProcess::watch(0, log.clone(), spawned, events, guardian, ExitRequest::Try)?;

            let child = KillOnDrop(child);
            let end = tokio::select! {
                biased;
                exit = child.0.ended() => CommandEnd::Exited(exit),
                () = stop => CommandEnd::Stopped,
                () = await_size(&log, start + OUTPUT_BYTES_MAX) => CommandEnd::Flooded,
            };
            drop(child);

            if end == CommandEnd::Flooded {
                let file = File::options().write(true).open(&log)?;
                file.set_len(start + FLOOD_BYTES_KEPT)?;
            }
            Ok(end)
        })
    }
}

struct KillOnDrop(Arc<NodeProcess>);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.signal(Signal::SIGKILL, None);
        self.0.join(KILL_TIMEOUT);
    }
}

async fn await_size(file: &Path, bytes: u64) {
    loop {
        sleep(POLL_INTERVAL).await;
        if fs::metadata(file).is_ok_and(|file| file.len() > bytes) {
            return;
        }
    }
}
