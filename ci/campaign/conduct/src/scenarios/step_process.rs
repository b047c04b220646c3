//! Runs the process of one command of a script.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tribunal_adapter::log_kinds::without_colours;
use tribunal_nemesis::process::{
    self, CommandRunner, Exit, NodeCommand, NodeSetup, OUTPUT_BYTES_MAX,
};
use tribunal_scripts::command_step::Expectation;
use tribunal_scripts::player::{CommandEnd, CommandOutcome};

/// The exit codes with which a shell or `env` says that it cannot run a program (POSIX, Shell
/// Command Language, §2.8.2).
const NOT_EXECUTABLE: i32 = 126;
const NOT_FOUND: i32 = 127;

/// The interval between reads of the output. A command gets this time to exit by itself, even if
/// its output has already decided its step.
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// A running command. Dropping this value kills it.
pub struct StepProcess {
    task: JoinSet<io::Result<(process::CommandEnd, Instant)>>,
    stop: oneshot::Sender<()>,
    output: PathBuf,
}

impl StepProcess {
    /// Starts a command, and returns once it runs or has failed to start. Its output replaces that
    /// of an earlier try.
    pub async fn spawn(command: NodeCommand) -> StepProcess {
        let (stop, stopped) = oneshot::channel();
        let (started, start) = oneshot::channel::<()>();
        let output = command.log.clone();

        let mut task = JoinSet::new();
        task.spawn(async move {
            fs::create_dir_all(command.log.with_file_name(""))?;
            fs::write(&command.log, "")?;

            // The runner first polls this future once the process exists, so dropping `started`
            // signals the start.
            let until = Box::pin(async move {
                drop(started);
                let _ = stopped.await;
            });
            let end = CommandRunner::new()?
                .run(command, NodeSetup::default(), until)
                .await?;
            Ok((end, Instant::now()))
        });

        let _ = start.await;
        StepProcess { task, stop, output }
    }

    /// Waits for the command, and returns how and when it ended. Stops it at the limit, or once its
    /// output is as expected. An error says nothing about the system.
    pub async fn end(
        mut self,
        limit: Duration,
        expected: Option<&Expectation>,
    ) -> Result<(CommandOutcome, Instant), String> {
        let joined = tokio::select! {
            biased;
            joined = self.task.join_next() => joined,
            _ = timeout(limit, await_pattern(&self.output, expected)) => {
                drop(self.stop);
                self.task.join_next().await
            }
        };
        let ran = joined
            .expect("it has one task")
            .map_err(|error| error.to_string())?;
        let (end, at) = ran.map_err(|error| format!("cannot be run: {error}"))?;

        let output =
            read_output(&self.output).map_err(|error| format!("has lost its output: {error}"))?;
        let end = match end {
            process::CommandEnd::Exited(Exit::Code(0)) => CommandEnd::Succeeded,
            process::CommandEnd::Exited(exit @ Exit::Code(NOT_EXECUTABLE | NOT_FOUND)) => {
                let last = output.trim_end().lines().last().unwrap_or_default();
                return Err(format!("{exit}, so a program in it cannot be run: {last}"));
            }
            process::CommandEnd::Exited(exit) => CommandEnd::Failed(exit.to_string()),
            process::CommandEnd::Stopped => CommandEnd::Stopped,
            process::CommandEnd::Flooded => {
                return Err(format!("printed more than {} MiB", OUTPUT_BYTES_MAX >> 20));
            }
        };
        Ok((CommandOutcome { end, output }, at))
    }
}

/// Waits until the output is as expected. A command such as a watch never ends by itself.
async fn await_pattern(output: &Path, expected: Option<&Expectation>) {
    let Some(expected) = expected else {
        return std::future::pending().await;
    };
    loop {
        sleep(READ_INTERVAL).await;
        if read_output(output).is_ok_and(|text| !text.is_empty() && expected.is_in(&text)) {
            return;
        }
    }
}

fn read_output(file: &Path) -> io::Result<String> {
    let bytes = fs::read(file)?;
    Ok(without_colours(&String::from_utf8_lossy(&bytes)).to_string())
}
