//! Builds the command that starts a node, and runs the manifest's `prepare` and `setup` commands.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::sleep;
use tribunal_adapter::log_tail::{lines_from, log_tail};
use tribunal_adapter::{CommandLine, NodePlan, System, antithesis, log_limit};
use tribunal_nemesis::process::{
    CommandEnd, CommandRunner, Exit, NodeCommand, NodeSetup, OUTPUT_BYTES_MAX,
};
use tribunal_nemesis::{Node, node_name};
use tribunal_terminal::units::HumanTime;

/// The number of trailing lines of output that an error shows, and their maximum length.
const LINES_SHOWN: usize = 5;
const LINE_LENGTH_MAX: usize = 300;

/// The time without progress after which a program counts as stuck, and not just between two steps.
pub(crate) const PROGRESS_WINDOW: Duration = Duration::from_secs(4);

/// A function that takes the log of a command that timed out, and returns advice with a leading
/// space.
type Advise = fn(&Path) -> String;

/// Returns the current command that starts a node. With `is_watched`, the node gets a folder in
/// which its program can report assertions through Antithesis's SDKs.
pub fn node_command(
    system: &dyn System,
    plan: &NodePlan,
    is_watched: bool,
) -> Result<NodeCommand, String> {
    let mut line = system.command(plan);
    if is_watched {
        direct_assertions(&mut line, &assertion_folder(plan))?;
        // Name the program `stop-faults`, with which a command can ask for a period without faults.
        antithesis::supply_stop_faults(&mut line.environment, plan.run_folder());
    }

    let directory = node_folder(plan);
    Ok(NodeCommand {
        program: line.program,
        arguments: line.arguments,
        environment: line.environment,
        log: directory.join("log"),
        directory,
    })
}

/// Returns the folder for the assertions of a node, and of the commands that operate it.
pub fn assertion_folder(plan: &NodePlan) -> PathBuf {
    antithesis::output_folder(plan.run_folder(), &node_name(plan.node))
}

fn direct_assertions(line: &mut CommandLine, folder: &Path) -> Result<(), String> {
    let supplied = antithesis::supply(&mut line.environment, folder);
    supplied.map_err(|error| format!("cannot create {}: {error}", folder.display()))
}

/// Runs the commands that a node needs before it starts without data.
pub async fn prepare_node(system: &dyn System, plan: &NodePlan) -> Result<(), String> {
    for line in system.prepare_commands(plan) {
        // `manners` says how the node's process is run: its user, its stop signal and its logs.
        let command = OperatorCommand {
            name: "prepare".to_owned(),
            line,
            directory: node_folder(plan),
            log: plan.data.with_file_name("prepare.log"),
            assertions: assertion_folder(plan),
            user: system.manners(plan).user,
        };
        let done = command.run_at_start(system, plan.node).await;
        done.map_err(|why| format!("{}: {why}", node_name(plan.node)))?;
    }
    Ok(())
}

/// Runs the commands that join the ready nodes of a service into a cluster. `plan` is that of the
/// service's first node.
pub async fn set_up_service(system: &dyn System, plan: &NodePlan) -> Result<(), String> {
    for line in system.service_setup_commands(plan) {
        let command = OperatorCommand {
            name: "setup".to_owned(),
            line,
            directory: manifest_folder(system, plan),
            log: plan.data.with_file_name("setup.log"),
            assertions: assertion_folder(plan),
            user: None,
        };
        command.run_at_start(system, plan.node).await?;
    }
    Ok(())
}

/// Runs the only node of a service with `once`, which must exit with 0.
pub async fn run_once(
    system: &dyn System,
    node: Node,
    command: NodeCommand,
    setup: NodeSetup,
) -> Result<(), String> {
    let (name, limit) = (node_name(node), system.patience_with(node).start);
    run_to_success(&name, command, setup, limit, advise_at_start).await
}

/// Returns the folder of the manifest, or the folder of the run for a system that comes with this
/// program.
pub fn manifest_folder(system: &dyn System, plan: &NodePlan) -> PathBuf {
    let here = system.described_in().and_then(Path::parent);
    here.filter(|it| it.is_dir())
        .unwrap_or(plan.run_folder())
        .to_owned()
}

fn node_folder(plan: &NodePlan) -> PathBuf {
    plan.data.parent().unwrap_or(&plan.data).to_owned()
}

/// A command of a manifest that must exit with 0.
pub struct OperatorCommand {
    /// The command's field in the manifest.
    pub name: String,
    pub line: CommandLine,
    pub directory: PathBuf,
    pub log: PathBuf,
    /// The folder for the assertions that the command makes through Antithesis's SDKs.
    pub assertions: PathBuf,
    pub user: Option<String>,
}

impl OperatorCommand {
    async fn run_at_start(self, system: &dyn System, node: Node) -> Result<(), String> {
        let limit = system.patience_with(node).start;
        self.run_with_advice(limit, advise_at_start).await
    }

    /// Runs the command. An error says how it failed, with the end of its output.
    pub async fn run(self, limit: Duration) -> Result<(), String> {
        self.run_with_advice(limit, |_| String::new()).await
    }

    async fn run_with_advice(mut self, limit: Duration, advise: Advise) -> Result<(), String> {
        direct_assertions(&mut self.line, &self.assertions)?;

        let command = NodeCommand {
            program: self.line.program,
            arguments: self.line.arguments,
            environment: self.line.environment,
            directory: self.directory,
            log: self.log,
        };
        let setup = NodeSetup {
            user: self.user,
            ..NodeSetup::default()
        };
        run_to_success(&self.name, command, setup, limit, advise).await
    }
}

/// Returns advice for a start command that timed out. Suggests more time only if the command is
/// still printing.
fn advise_at_start(log: &Path) -> String {
    let file = log.metadata().ok().filter(|file| file.len() > 0);
    let silence = file.and_then(|file| file.modified().ok()?.elapsed().ok());
    if silence.is_some_and(|time| time < PROGRESS_WINDOW) {
        return " (`start` under [limits] gives it more time)".to_owned();
    }
    " (`limits.start`), and prints no progress".to_owned()
}

/// Runs a command that must exit with 0. An error says how it failed, with the end of its output.
async fn run_to_success(
    name: &str,
    command: NodeCommand,
    setup: NodeSetup,
    limit: Duration,
    advise: Advise,
) -> Result<(), String> {
    let (log, program) = (command.log.clone(), command.program.clone());
    // Earlier commands may share the log. Quote only the output of this command.
    log_limit::shorten(&log);
    let from = log.metadata().map_or(0, |file| file.len());
    let running = async {
        let stop = Box::pin(sleep(limit));
        CommandRunner::new()?.run(command, setup, stop).await
    };
    let how = match running.await {
        Ok(CommandEnd::Exited(Exit::Code(0))) => return Ok(()),
        Ok(CommandEnd::Exited(exit)) => exit.to_string(),
        Ok(CommandEnd::Stopped) => {
            format!("did not end within {}{}", HumanTime(limit), advise(&log))
        }
        Ok(CommandEnd::Flooded) => format!("printed more than {} MiB", OUTPUT_BYTES_MAX >> 20),
        Err(error) => format!("cannot be run: {}: {error}", program.display()),
    };

    let mut text = format!("`{name}` {how}");
    let lines = log_tail(lines_from(&log, from), LINES_SHOWN);
    if !lines.is_empty() {
        text += &format!("; the end of {}:", log.display());
    }
    text.extend(
        lines
            .iter()
            .map(|line| format!("\n  {line:.LINE_LENGTH_MAX$}")),
    );
    Err(text)
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn more_time_is_advised_only_for_a_command_that_is_still_printing() {
        let mut log = tempfile::NamedTempFile::new().unwrap();
        assert!(advise_at_start(log.path()).contains("no progress"));

        writeln!(log, "migrated 3 of 9 tables").unwrap();
        assert!(advise_at_start(log.path()).contains("more time"));

        let earlier = SystemTime::now() - 2 * PROGRESS_WINDOW;
        log.as_file().set_modified(earlier).unwrap();
        assert!(advise_at_start(log.path()).contains("no progress"));
    }
}
