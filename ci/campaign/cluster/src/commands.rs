//! The command of a node, and an operator's commands around it: `prepare` and `setup`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::sleep;
use tribunal_adapter::log_tail::{lines_from, log_tail};
use tribunal_adapter::{CommandLine, NodePlan, System, antithesis};
use tribunal_nemesis::process::{
    CommandEnd, CommandRunner, Exit, NodeCommand, NodeSetup, OUTPUT_BYTES_MAX,
};
use tribunal_nemesis::{Node, node_name};
use tribunal_terminal::units::HumanTime;

/// The number of last lines of an output that an error shows, and their maximum length.
const LINES_SHOWN: usize = 5;
const LINE_LENGTH_MAX: usize = 300;

const START_HINT: &str = " (`start` under [limits] gives it more time)";

/// The command that starts a node now. With `is_watched`, it gets a folder for its assertions.
pub fn node_command(
    system: &dyn System,
    plan: &NodePlan,
    is_watched: bool,
) -> Result<NodeCommand, String> {
    let mut line = system.command(plan);
    if is_watched {
        let folder = antithesis::output_folder(plan.run_folder(), &node_name(plan.node));
        let supplied = antithesis::supply(&mut line.environment, &folder);
        supplied.map_err(|error| format!("cannot create {}: {error}", folder.display()))?;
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

/// Runs the commands that a node needs before it starts without data.
pub async fn prepare_node(system: &dyn System, plan: &NodePlan) -> Result<(), String> {
    for line in system.prepare_commands(plan) {
        let command = OperatorCommand {
            name: "prepare".to_owned(),
            line,
            directory: node_folder(plan),
            log: plan.data.with_file_name("prepare.log"),
            user: system.manners(plan).user,
        };
        let done = command.run_at_start(system, plan.node).await;
        done.map_err(|why| format!("{}: {why}", node_name(plan.node)))?;
    }
    Ok(())
}

/// Runs the commands that make a cluster of the ready nodes of a service, whose first node this is.
pub async fn set_up_service(system: &dyn System, plan: &NodePlan) -> Result<(), String> {
    for line in system.service_setup_commands(plan) {
        let command = OperatorCommand {
            name: "setup".to_owned(),
            line,
            directory: manifest_folder(system, plan),
            log: plan.run_folder().join("setup.log"),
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
    run_to_success(&name, command, setup, limit, START_HINT).await
}

/// The folder of the manifest, or that of the run for a system that comes with this program.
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
    /// Its field in the manifest.
    pub name: String,
    pub line: CommandLine,
    pub directory: PathBuf,
    pub log: PathBuf,
    pub user: Option<String>,
}

impl OperatorCommand {
    async fn run_at_start(self, system: &dyn System, node: Node) -> Result<(), String> {
        let limit = system.patience_with(node).start;
        self.run_with_hint(limit, START_HINT).await
    }

    /// Returns how it has failed, with the end of its output.
    pub async fn run(self, limit: Duration) -> Result<(), String> {
        self.run_with_hint(limit, "").await
    }

    async fn run_with_hint(self, limit: Duration, hint: &str) -> Result<(), String> {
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
        run_to_success(&self.name, command, setup, limit, hint).await
    }
}

/// Returns how a command has failed, with the end of its output. `hint` follows a timeout.
async fn run_to_success(
    name: &str,
    command: NodeCommand,
    setup: NodeSetup,
    limit: Duration,
    hint: &str,
) -> Result<(), String> {
    let (log, program) = (command.log.clone(), command.program.clone());
    let from = log.metadata().map_or(0, |file| file.len());
    let running = async {
        let stop = Box::pin(sleep(limit));
        CommandRunner::new()?.run(command, setup, stop).await
    };
    let how = match running.await {
        Ok(CommandEnd::Exited(Exit::Code(0))) => return Ok(()),
        Ok(CommandEnd::Exited(exit)) => exit.to_string(),
        Ok(CommandEnd::Stopped) => format!("did not end within {}{hint}", HumanTime(limit)),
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
