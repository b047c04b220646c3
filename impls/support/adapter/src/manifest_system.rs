//! Implements the traits for the system of a manifest.

mod changes;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;

use self::changes::NodeManifests;
use crate::antithesis;
use crate::command;
use crate::driver::{Driver, DriverClient, lock};
use crate::manifest::Manifest;
use crate::manifest_schema::{Command, Deployment, FaultTable, Nodes};
use crate::program_info::{ProgramInfo, ask_version, is_wrapper, main_file};
use crate::python_helpers;
use crate::python_modules::find_python;
use crate::readiness::{CURL, NodeProbe};
use crate::shipped::protocols::{Access, VARIABLE};
use crate::span::Seconds;
use crate::system::{
    AdminCommand, BoxFuture, Capability, Client, ClientError, ClientOptions, CommandLine,
    Completion, Invocation, MemberCommands, NodeNumber, NodePlan, NodeStatus, NodeTimeouts,
    ProcessOptions, System, Versions,
};
use crate::template::{Template, TemplateContext};

const DRIVER_LOG: &str = "driver.log";

/// The folder within a run that has the modules for a driver in Python.
const HELPERS: &str = ".python";

/// A third-party system.
#[derive(Debug)]
pub struct ManifestSystem {
    manifest: Arc<Manifest>,
    nodes: NodeManifests,
    /// The program of the driver, if the run has one.
    driver: Option<PathBuf>,
    /// Set when a run has a folder.
    running: OnceLock<Arc<Driver>>,
    /// The last answer to `leader`, or the first yes.
    leader_probe: Mutex<Option<Result<(), String>>>,
    has_own_operations: bool,
}

impl ManifestSystem {
    /// Creates the system of a manifest. For a missing program, the error says how to install it.
    pub fn new(manifest: Arc<Manifest>) -> Result<ManifestSystem, String> {
        let client = &manifest.says.client;
        let driver = client
            .command
            .0
            .first()
            .map(|word| word.fill(&manifest.here));
        let driver = driver.map(|name| match client.modules.is_empty() {
            true => manifest.program(&name, &client.needs),
            false => find_python(&manifest, &name),
        });
        let system = ManifestSystem::without_driver(Arc::clone(&manifest))?;
        Ok(ManifestSystem {
            driver: driver.transpose()?,
            ..system
        })
    }

    /// Like [`ManifestSystem::new`], for a run in which only tests are the clients.
    pub fn without_driver(manifest: Arc<Manifest>) -> Result<ManifestSystem, String> {
        let nodes = NodeManifests::new(&manifest)?;
        nodes.all().try_for_each(find_programs)?;
        Ok(ManifestSystem {
            nodes,
            driver: None,
            running: OnceLock::new(),
            leader_probe: Mutex::default(),
            has_own_operations: false,
            manifest,
        })
    }

    /// Prepares for a workload of the user's own: see [`Driver::with_own_operations`].
    #[must_use]
    pub fn with_own_operations(self) -> ManifestSystem {
        ManifestSystem {
            has_own_operations: true,
            ..self
        }
    }

    fn context<'a>(&'a self, plan: &'a NodePlan) -> TemplateContext<'a> {
        self.manifest.context(plan)
    }

    /// `new` has checked that the program exists.
    fn command_line(&self, command: &Command<Template>, plan: &NodePlan) -> CommandLine {
        self.nodes.of(plan.node).command_line(command, plan)
    }

    /// A command with the environment of a node.
    fn node_command(&self, command: &Command<Template>, plan: &NodePlan) -> CommandLine {
        let program = self.nodes.of(plan.node).says.program();
        let variables = program.into_iter().flat_map(|it| &it.environment);
        let variables =
            variables.map(|(name, value)| (name.clone(), value.fill(self.context(plan))));

        let mut line = self.command_line(command, plan);
        line.environment.extend(variables);
        line
    }

    /// The names and texts of the files in a node's folder.
    fn files(&self, plan: &NodePlan) -> Vec<(String, String)> {
        let program = self.nodes.of(plan.node).says.program();
        let files = program.into_iter().flat_map(|it| &it.files);
        let files = files.map(|(name, text)| (name.0.clone(), text.fill(self.context(plan))));
        files.collect()
    }

    /// The time limit of a single probe. Connections are fast, but a program such as `rabbitmqctl`
    /// takes a while to start.
    fn probe_timeout(&self, probe: &NodeProbe) -> Duration {
        let default = match probe {
            NodeProbe::Tcp(_) | NodeProbe::Line(..) => Duration::from_secs(1),
            _ => Duration::from_secs(5),
        };
        let given = self.manifest.says.limits.probe;
        given.map_or(default, |limit| limit.0)
    }

    async fn run_probe(&self, probe: &NodeProbe, plan: &NodePlan) -> Result<(), String> {
        let limit = self.probe_timeout(probe);
        let answer = timeout(limit, probe.ask(self.context(plan))).await;
        answer.unwrap_or_else(|_| {
            let file = self.manifest.path.display();
            Err(format!(
                "its probe took more than {}; to allow more time, set `probe` under [limits] in {file}",
                Seconds(limit)
            ))
        })
    }

    /// The file that a node runs, if it runs here. Of the other programs that it starts, the one that
    /// is asked for its version counts instead, or the first one if the command is only a wrapper.
    fn main_program(&self, plan: &NodePlan, asked: Option<&CommandLine>) -> Option<PathBuf> {
        let manifest = self.nodes.of(plan.node);
        let others = manifest.says.program()?.programs.iter();
        let others = others.flat_map(|name| manifest.program(name, ""));
        let others: Vec<PathBuf> = others.collect();

        if let Some(asked) = asked.filter(|line| others.contains(&line.program)) {
            return Some(asked.program.clone());
        }
        let command = self.command(plan);
        match others.first() {
            Some(first) if is_wrapper(&command) => Some(first.clone()),
            _ => Some(main_file(&command)),
        }
    }

    /// The address of a node for the driver. A certificate has the name that the manifest gives.
    fn address(&self, plan: &NodePlan) -> String {
        if let nodes @ Nodes::Named(_) = &self.manifest.says.nodes {
            return nodes.host(plan.node);
        }
        let ip = plan.client_listen.ip();
        self.context(plan).address(plan.node, ip)
    }
}

/// Checks that the programs of a manifest exist, except those of the driver and the tests.
fn find_programs(manifest: &Manifest) -> Result<(), String> {
    let schema = &manifest.says;
    for command in schema.commands() {
        manifest.program_of(command)?;
    }
    for name in schema.program().iter().flat_map(|node| &node.programs) {
        manifest.program(name, &schema.node.needs)?;
    }

    for command in schema
        .membership
        .iter()
        .flat_map(|it| [&it.remove, &it.add])
    {
        let name = command.0[0].parts()[0].fill_without_node(&manifest.here);
        manifest.program(&name, &schema.node.needs)?;
    }

    let joined = schema.membership.iter().flat_map(|it| &it.joined);
    let mut probes = [&schema.node.ready]
        .into_iter()
        .chain(&schema.node.leader)
        .chain(joined);
    if probes.any(|probe| matches!(probe, NodeProbe::Https(..))) {
        manifest.program(CURL, "apt install curl, which asks `https` probes")?;
    }
    Ok(())
}

/// Creates the data folder of a node, and writes files next to it.
fn write_files(plan: &NodePlan, files: Vec<(String, String)>) -> Result<(), String> {
    let folder = plan.data.parent().unwrap_or(&plan.data);
    let wrote = std::fs::create_dir_all(&plan.data);
    wrote.map_err(|error| format!("cannot create {}: {error}", plan.data.display()))?;

    for (name, text) in files {
        let path = folder.join(name);
        let wrote = std::fs::create_dir_all(path.parent().unwrap_or(folder))
            .and_then(|()| std::fs::write(&path, text));
        wrote.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    Ok(())
}

impl System for ManifestSystem {
    fn name(&self) -> &str {
        &self.manifest.says.name.0
    }

    fn command(&self, plan: &NodePlan) -> CommandLine {
        let Some(program) = self.nodes.of(plan.node).says.program() else {
            unreachable!("nodes that run elsewhere are started by a deed")
        };
        self.node_command(&program.command, plan)
    }

    fn programs(&self) -> Vec<PathBuf> {
        let Some(node) = self.manifest.says.program() else {
            return Vec::new();
        };
        let needs = &self.manifest.says.node.needs;
        let others = node.programs.iter();
        let others = others.map(|name| self.manifest.program(name, needs));
        let main = self.manifest.program_of(&node.command);
        main.into_iter().chain(others.flatten()).collect()
    }

    fn program_info<'a>(&'a self, plan: &'a NodePlan) -> BoxFuture<'a, ProgramInfo> {
        Box::pin(async move {
            let command = self.nodes.of(plan.node).says.node.version.as_ref();
            let line = command.map(|command| self.command_line(command, plan));
            let path = self.main_program(plan, line.as_ref());
            let Some(mut line) = line else {
                return ProgramInfo {
                    path,
                    version: None,
                };
            };

            if !self.is_elsewhere() {
                line.environment = self.command(plan).environment;
            }
            let folder = self.context(plan).manifest_folder();
            let version = Some(ask_version(&line, &folder).await);
            ProgramInfo { path, version }
        })
    }

    fn status<'a>(&'a self, plan: &'a NodePlan) -> BoxFuture<'a, Result<NodeStatus, ClientError>> {
        Box::pin(async move {
            let node = &self.nodes.of(plan.node).says.node;
            let ready = self.run_probe(&node.ready, plan).await;
            ready.map_err(ClientError::NotReady)?;
            let mut leads = false;
            if let Some(leader) = &node.leader {
                let answer = self.run_probe(leader, plan).await;
                leads = answer.is_ok();
                let mut last = lock(&self.leader_probe);
                if *last != Some(Ok(())) {
                    *last = Some(answer.map_err(|why| format!("n{}: {why}", plan.node)));
                }
            }
            Ok(NodeStatus {
                leads,
                ..NodeStatus::default()
            })
        })
    }

    fn capabilities(&self) -> &[Capability] {
        self.manifest.capabilities()
    }

    fn ports(&self) -> &[u16] {
        &self.manifest.says.node.ports
    }

    fn described_in(&self) -> Option<&Path> {
        Some(&self.manifest.path)
    }

    fn manners(&self, plan: &NodePlan) -> ProcessOptions {
        let context = self.context(plan);
        let Some(program) = self.manifest.says.program() else {
            return ProcessOptions::default();
        };
        let logs = program.logs.iter().map(|log| log.fill(context).into());
        ProcessOptions {
            stop: program.stop.as_ref().map(|signal| signal.0.clone()),
            user: program.user.clone(),
            logs: logs.collect(),
            restarts: program.restarts.is_some(),
        }
    }

    fn patience(&self) -> NodeTimeouts {
        let default = NodeTimeouts::default();
        let restart = match self.is_elsewhere() {
            true => command::LIMIT,
            false => default.start,
        };
        let (schema, node) = (&self.manifest.says.limits, &self.manifest.says.node);
        let probes = [Some(&node.ready), node.leader.as_ref()];
        let probes = probes.into_iter().flatten();
        let probing: Duration = probes.map(|probe| self.probe_timeout(probe)).sum();
        NodeTimeouts {
            start: schema.start.map_or(default.start, |limit| limit.0),
            restart: schema.restart.map_or(restart, |limit| limit.0),
            // Each probe reports its own timeout, so this one must be longer.
            status: default.status + probing,
        }
    }

    fn is_elsewhere(&self) -> bool {
        self.manifest.says.program().is_none()
    }

    fn damageable(&self) -> Vec<String> {
        let program = self.manifest.says.program();
        let files = program.map_or(&[][..], |program| &program.damage);
        files.iter().map(|file| file.0.clone()).collect()
    }

    fn deed(&self, deed: AdminCommand<'_>, plan: &NodePlan) -> Option<CommandLine> {
        let schema = &self.nodes.of(plan.node).says;
        let commands = match &schema.node.runs {
            Deployment::Elsewhere(commands) => Some(commands),
            Deployment::Here(_) => None,
        };
        let command = match deed {
            AdminCommand::Install(name) => Some(&schema.fault(name)?.install),
            AdminCommand::Heal(name) => Some(&schema.fault(name)?.heal),
            AdminCommand::Start => commands?.start.as_ref(),
            AdminCommand::Stop => commands?.stop.as_ref(),
            AdminCommand::Kill => commands?.kill.as_ref(),
            AdminCommand::Pause => commands?.pause.as_ref(),
            AdminCommand::Resume => commands?.resume.as_ref(),
            AdminCommand::Logs => commands?.logs.as_ref(),
        };
        command.map(|command| self.command_line(command, plan))
    }

    fn is_of_nodes(&self, fault: &str) -> bool {
        let fault = self.manifest.says.fault(fault);
        fault.is_some_and(FaultTable::is_of_nodes)
    }

    fn prepare<'a>(
        &'a self,
        plans: &'a [NodePlan],
        folder: &'a Path,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            self.manifest.supply_files(folder)?;
            for plan in plans.iter().filter(|_| !self.is_elsewhere()) {
                write_files(plan, self.files(plan))?;
            }
            let Some(program) = self.driver.clone() else {
                return Ok(());
            };

            let table = &self.manifest.says.client;
            let here = &self.manifest.here;
            let arguments = table.command.0[1..].iter();
            let environment = table.environment.iter();
            let environment = environment.map(|(name, value)| (name.clone(), value.fill(here)));
            let access = table.speaks.as_ref().map(|access| Access {
                port: self.manifest.says.node.ports.first().copied(),
                ..access.clone()
            });
            let access = access.map(|access| (VARIABLE.to_owned(), json!(access).to_string()));
            let mut command = CommandLine {
                program,
                arguments: arguments.map(|word| word.fill(here)).collect(),
                environment: environment.chain(access).collect(),
            };
            if table.speaks.is_none() {
                let helpers = folder.join(HELPERS);
                let supplied = python_helpers::supply(&mut command, &helpers);
                supplied.map_err(|error| format!("cannot write {}: {error}", helpers.display()))?;

                let output = antithesis::output_folder(folder, antithesis::DRIVER);
                let supplied = antithesis::supply(&mut command.environment, &output);
                supplied.map_err(|error| format!("cannot create {}: {error}", output.display()))?;
                antithesis::supply_stop_faults(&mut command.environment, folder);
            }

            let places = (folder.to_owned(), folder.join(DRIVER_LOG));
            let nodes = plans.iter().map(|plan| (plan.node, self.address(plan)));
            let mut driver = Driver::new(command, places, nodes.collect(), table.processes.0);
            if self.has_own_operations {
                driver = driver.with_own_operations();
            }
            let _ = self.running.set(Arc::new(driver));
            Ok(())
        })
    }

    fn prepare_commands(&self, plan: &NodePlan) -> Vec<CommandLine> {
        let program = self.nodes.of(plan.node).says.program();
        let commands = program.into_iter().flat_map(|it| &it.prepare.0);
        commands.map(|it| self.node_command(it, plan)).collect()
    }

    fn start_clients(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async {
            match self.running.get() {
                Some(driver) => driver.begin().await,
                None => Ok(()),
            }
        })
    }

    fn setup_commands(&self, plans: &[NodePlan]) -> Vec<CommandLine> {
        let first = plans[0].seen_by_clients(plans);
        let commands = self.manifest.says.cluster.setup.0.iter();
        commands.map(|it| self.command_line(it, &first)).collect()
    }

    fn maintenance_command(&self, name: &str, plan: &NodePlan) -> Option<CommandLine> {
        let mut all = self.nodes.of(plan.node).says.maintenance.iter();
        let (_, command) = all.find(|(own, _)| own.0 == name)?;
        Some(self.command_line(command, plan))
    }

    fn versions(&self) -> Option<&dyn Versions> {
        self.manifest.says.upgrade.is_some().then_some(self)
    }

    fn member_commands(&self) -> Option<&dyn MemberCommands> {
        self.manifest.says.membership.is_some().then_some(self)
    }

    fn troubles(&self) -> Vec<String> {
        let driver = self.running.get().and_then(|driver| driver.troubles());
        let leaderless = lock(&self.leader_probe).clone().and_then(Result::err);
        let leaderless = leaderless.map(|why| format!("no node reported that it leads: {why}"));
        driver.into_iter().chain(leaderless).collect()
    }

    fn unreadable_answer(&self) -> Option<String> {
        self.running.get()?.unreadable_answer()
    }

    fn gives_up(&self) -> Option<String> {
        self.running.get()?.gives_up()
    }

    fn client(&self, plan: &NodePlan, _: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
        match self.running.get() {
            Some(driver) => {
                let (driver, at) = (Arc::clone(driver), (plan.node, self.address(plan)));
                Box::new(DriverClient::new(driver, at, options.timeout))
            }
            None => Box::new(UnpreparedClient(plan.node)),
        }
    }
}

struct UnpreparedClient(NodeNumber);

impl Client for UnpreparedClient {
    fn invoke<'a>(&'a mut self, _: &'a Invocation) -> BoxFuture<'a, Completion> {
        Box::pin(async { Completion::Fail("the driver was not started".to_owned()) })
    }

    fn node(&self) -> NodeNumber {
        self.0
    }
}

#[doc(hidden)] // former names
pub use self::ManifestSystem as Foreign;

#[cfg(test)]
mod tests {
    use super::*;

    const SLOW: &str = r#"
version = 1
name = "slow"
operations = ["read", "write"]

[node]
command = ["sh"]
ports = [7000]
ready = { command = ["sh", "-c", "sleep 0.7"] }

[client]
command = ["sh"]
"#;

    /// What a node says of itself, and how long it may take to.
    async fn status(text: &str) -> (Result<(), String>, NodeTimeouts) {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("system.toml"), text).unwrap();
        let manifest = Manifest::read(folder.path()).unwrap();
        let system = ManifestSystem::new(Arc::new(manifest)).unwrap();
        let plan = NodePlan {
            node: 1,
            peer_listen: "127.0.0.1:1".parse().unwrap(),
            client_listen: "127.0.0.1:1".parse().unwrap(),
            peers: [].into(),
            data: folder.path().join("data"),
            cluster: "blue".into(),
            trace: None,
        };
        let status = system.status(&plan).await;
        let status = status.map(drop).map_err(|why| why.to_string());
        (status, system.patience())
    }

    #[tokio::test]
    async fn a_probe_has_seconds_or_what_the_file_says() {
        assert_eq!(status(SLOW).await.0, Ok(()));
        let short = "[limits]\nstart = \"2m\"\nprobe = \"20ms\"\n";
        let (status, patience) = status(&(SLOW.replace("0.7", "100") + short)).await;
        let why = status.unwrap_err();
        assert!(
            why.contains("more than 0.02s; to allow more time, set `probe` under [limits]"),
            "{why}"
        );
        assert_eq!(patience.start, Duration::from_secs(120));
        assert!(patience.status > Duration::from_millis(20));
    }
}
