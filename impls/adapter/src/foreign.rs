//! Implements the traits for the system of a manifest.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;

use crate::command;
use crate::driver::{Driver, DriverClient, lock};
use crate::manifest::Manifest;
use crate::readiness::Question;
use crate::says::{Command, Commands, FaultTable, Program, Runs};
use crate::shipped::speaks::{Access, VARIABLE};
use crate::span::Seconds;
use crate::system::{
    Capability, Client, ClientError, ClientOptions, CommandLine, Completion, Deed, Invocation,
    Manners, NodeNumber, NodePlan, NodeStatus, Patience, Pending, System,
};
use crate::template::{Surroundings, Template};

const DRIVER_LOG: &str = "driver.log";

/// A third-party system.
#[derive(Debug)]
pub struct Foreign {
    manifest: Arc<Manifest>,
    driver: PathBuf,
    /// Set when a run has a folder.
    running: OnceLock<Arc<Driver>>,
    /// The last answer to `leader`, or the first yes.
    leads: Mutex<Option<Result<(), String>>>,
}

impl Foreign {
    /// Creates the system of a manifest. For a missing program, the error says how to install it.
    pub fn new(manifest: Arc<Manifest>) -> Result<Foreign, String> {
        let says = &manifest.says;
        for command in says.commands() {
            program(&manifest, command)?;
        }
        for name in says.program().iter().flat_map(|node| &node.programs) {
            manifest.program(name, &says.node.needs)?;
        }
        let driver = says.client.command.0[0].fill(&manifest.here);
        Ok(Foreign {
            driver: manifest.program(&driver, &says.client.needs)?,
            running: OnceLock::new(),
            leads: Mutex::default(),
            manifest,
        })
    }

    fn around<'a>(&'a self, plan: &'a NodePlan) -> Surroundings<'a> {
        Surroundings {
            plan: Some(plan),
            here: &self.manifest.here,
            nodes: Some(&self.manifest.says.nodes),
        }
    }

    fn line(&self, command: &Command<Template>, plan: &NodePlan) -> CommandLine {
        let around = self.around(plan);
        let arguments = command.0[1..].iter();
        CommandLine {
            // `new` has checked that the program exists.
            program: program(&self.manifest, command).unwrap_or_default(),
            arguments: arguments.map(|word| word.fill(around)).collect(),
            environment: [].into(),
        }
    }

    fn write_files(&self, program: &Program, plan: &NodePlan) -> Result<(), String> {
        let folder = plan.data.parent().unwrap_or(&plan.data);
        let wrote = std::fs::create_dir_all(&plan.data);
        wrote.map_err(|error| format!("cannot create {}: {error}", plan.data.display()))?;
        for (name, text) in &program.files {
            let path = folder.join(&name.0);
            let parent = path.parent().unwrap_or(folder);
            let wrote = std::fs::create_dir_all(parent)
                .and_then(|()| std::fs::write(&path, text.fill(self.around(plan))));
            wrote.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        }
        Ok(())
    }

    /// The time limit of a single probe. Connections are fast, but a program such as `rabbitmqctl`
    /// takes a while to start.
    fn probe(&self, question: &Question) -> Duration {
        let usual = match question {
            Question::Tcp(_) | Question::Line(..) => Duration::from_secs(1),
            _ => Duration::from_secs(5),
        };
        let given = self.manifest.says.limits.probe;
        given.map_or(usual, |limit| limit.0)
    }

    async fn ask(&self, question: &Question, around: Surroundings<'_>) -> Result<(), String> {
        let limit = self.probe(question);
        let answer = timeout(limit, question.ask(around)).await;
        answer.unwrap_or_else(|_| {
            let file = self.manifest.path.display();
            Err(format!(
                "its probe took more than {}; to allow more time, set `probe` under [limits] in {file}",
                Seconds(limit)
            ))
        })
    }

    /// The address of a node for the driver.
    fn address(&self, plan: &NodePlan) -> String {
        let place = self.manifest.says.nodes.place(plan.node);
        let own = || plan.client_listen.ip().to_string();
        place.map_or_else(own, |place| place.text.clone())
    }

    fn commands(&self) -> Option<&Commands> {
        match &self.manifest.says.node.runs {
            Runs::Elsewhere(commands) => Some(commands),
            Runs::Here(_) => None,
        }
    }
}

/// The path of a command's program, which may only depend on the manifest's folder.
fn program(manifest: &Manifest, command: &Command<Template>) -> Result<PathBuf, String> {
    let name = command.0[0].fill_without_node(&manifest.here);
    manifest.program(&name, &manifest.says.node.needs)
}

impl System for Foreign {
    fn name(&self) -> &str {
        &self.manifest.says.name.0
    }

    fn command(&self, plan: &NodePlan) -> CommandLine {
        let around = self.around(plan);
        let Some(program) = self.manifest.says.program() else {
            unreachable!("nodes that run elsewhere are started by a deed")
        };
        let said = program.environment.iter();
        let said = said.map(|(name, value)| (name.clone(), value.fill(around)));
        let folders = (!program.path.is_empty()).then(|| self.manifest.path());
        let path = folders.and_then(|folders| std::env::join_paths(folders).ok());
        let path = path.map(|path| ("PATH".to_owned(), path.to_string_lossy().into_owned()));
        CommandLine {
            environment: path.into_iter().chain(said).collect(),
            ..self.line(&program.command, plan)
        }
    }

    fn programs(&self) -> Vec<PathBuf> {
        let Some(node) = self.manifest.says.program() else {
            return Vec::new();
        };
        let needs = &self.manifest.says.node.needs;
        let others = node.programs.iter();
        let others = others.map(|name| self.manifest.program(name, needs));
        let all = [program(&self.manifest, &node.command)]
            .into_iter()
            .chain(others);
        all.flatten().collect()
    }

    fn status<'a>(&'a self, plan: &'a NodePlan) -> Pending<'a, Result<NodeStatus, ClientError>> {
        Box::pin(async move {
            let around = self.around(plan);
            let node = &self.manifest.says.node;
            self.ask(&node.ready, around)
                .await
                .map_err(ClientError::NotReady)?;
            let mut leads = false;
            if let Some(leader) = &node.leader {
                let answer = self.ask(leader, around).await;
                leads = answer.is_ok();
                let mut last = lock(&self.leads);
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

    fn manners(&self, plan: &NodePlan) -> Manners {
        let around = self.around(plan);
        let treated = |program: &Program| Manners {
            stop: program.stop.as_ref().map(|signal| signal.0.clone()),
            user: program.user.clone(),
            logs: program
                .logs
                .iter()
                .map(|log| log.fill(around).into())
                .collect(),
            restarts: program.restarts.is_some(),
        };
        self.manifest
            .says
            .program()
            .map(treated)
            .unwrap_or_default()
    }

    fn patience(&self) -> Patience {
        let usual = Patience::default();
        let restart = match self.is_elsewhere() {
            true => command::LIMIT,
            false => usual.start,
        };
        let (says, node) = (&self.manifest.says.limits, &self.manifest.says.node);
        let questions = [Some(&node.ready), node.leader.as_ref()];
        let probes = questions.into_iter().flatten();
        Patience {
            start: says.start.map_or(usual.start, |limit| limit.0),
            restart: says.restart.map_or(restart, |limit| limit.0),
            // Each probe reports its own timeout, so this one must be longer.
            status: usual.status + probes.map(|asked| self.probe(asked)).sum::<Duration>(),
        }
    }

    fn is_elsewhere(&self) -> bool {
        self.commands().is_some()
    }

    fn damageable(&self) -> Vec<String> {
        let program = self.manifest.says.program();
        let files = program.map_or(&[][..], |program| &program.damage);
        files.iter().map(|file| file.0.clone()).collect()
    }

    fn deed(&self, deed: Deed<'_>, plan: &NodePlan) -> Option<CommandLine> {
        let says = &self.manifest.says;
        let command = match deed {
            Deed::Install(name) => Some(&says.fault(name)?.install),
            Deed::Heal(name) => Some(&says.fault(name)?.heal),
            Deed::Start => self.commands()?.start.as_ref(),
            Deed::Stop => self.commands()?.stop.as_ref(),
            Deed::Kill => self.commands()?.kill.as_ref(),
            Deed::Pause => self.commands()?.pause.as_ref(),
            Deed::Resume => self.commands()?.resume.as_ref(),
            Deed::Logs => self.commands()?.logs.as_ref(),
        };
        command.map(|command| self.line(command, plan))
    }

    fn is_of_nodes(&self, fault: &str) -> bool {
        let fault = self.manifest.says.fault(fault);
        fault.is_some_and(FaultTable::is_of_nodes)
    }

    fn prepare<'a>(
        &'a self,
        plans: &'a [NodePlan],
        folder: &'a Path,
    ) -> Pending<'a, Result<(), String>> {
        Box::pin(async move {
            if let Some(program) = self.manifest.says.program() {
                for plan in plans {
                    self.write_files(program, plan)?;
                }
            }
            let table = &self.manifest.says.client;
            let here = &self.manifest.here;
            let arguments = table.command.0[1..].iter();
            let environment = table.environment.iter();
            let access = table.speaks.as_ref().map(|access| Access {
                port: self.manifest.says.node.ports.first().copied(),
                ..access.clone()
            });
            let access = access.map(|access| (VARIABLE.to_owned(), json!(access).to_string()));
            let command = CommandLine {
                program: self.driver.clone(),
                arguments: arguments.map(|word| word.fill(here)).collect(),
                environment: environment
                    .map(|(name, value)| (name.clone(), value.fill(here)))
                    .chain(access)
                    .collect(),
            };
            let places = (folder.to_owned(), folder.join(DRIVER_LOG));
            let nodes = plans.iter().map(|plan| (plan.node, self.address(plan)));
            let driver = Arc::new(Driver::new(
                command,
                places,
                nodes.collect(),
                table.processes.0,
            ));
            driver.begin().await?;
            let _ = self.running.set(driver);
            Ok(())
        })
    }

    fn troubles(&self) -> Vec<String> {
        let driver = self.running.get().and_then(|driver| driver.troubles());
        let leaderless = lock(&self.leads).clone().and_then(Result::err);
        let leaderless = leaderless.map(|why| format!("no node reported that it leads: {why}"));
        driver.into_iter().chain(leaderless).collect()
    }

    fn gives_up(&self) -> Option<String> {
        self.running.get()?.gives_up()
    }

    fn client(
        &self,
        plan: &NodePlan,
        _plans: &[NodePlan],
        options: &ClientOptions,
    ) -> Box<dyn Client> {
        match self.running.get() {
            Some(driver) => {
                let (driver, at) = (Arc::clone(driver), (plan.node, self.address(plan)));
                Box::new(DriverClient::new(driver, at, options.timeout))
            }
            None => Box::new(Nobody(plan.node)),
        }
    }
}

/// The client of a system that was never prepared.
struct Nobody(NodeNumber);

impl Client for Nobody {
    fn invoke<'a>(&'a mut self, _: &'a Invocation) -> Pending<'a, Completion> {
        Box::pin(async { Completion::Fail("the driver was not started".to_owned()) })
    }

    fn node(&self) -> NodeNumber {
        self.0
    }
}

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
    async fn status(text: &str) -> (Result<(), String>, Patience) {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("system.toml"), text).unwrap();
        let manifest = Manifest::read(folder.path()).unwrap();
        let system = Foreign::new(Arc::new(manifest)).unwrap();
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
