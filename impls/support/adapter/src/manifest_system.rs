//! A third-party system, as `tribunal run` sees it.
//!
//! The harness knows every system through the trait `System`: it asks for the command that starts a
//! node, for a node's status, and for clients. `ManifestSystem` answers from the user's manifest,
//! whose parsed content is `manifest.says`. It fills the placeholders in the manifest's commands
//! from a `NodePlan`, which has one node's addresses and folders. Its clients pass their operations
//! to the driver.
//!
//! A manifest has either one `[node]`, or a *stack* of several services, such as an application and
//! its database. The code treats `[node]` as a single service. *Remote* nodes run elsewhere, and
//! the harness only controls them with the manifest's commands.
//!
//! A run first calls `prepare`, which writes the nodes' files and creates the driver. It then
//! starts each node with `command`, polls `status` until the node is ready, and gets its clients
//! from `client`. Most other methods only look something up in the manifest.
//!
//! | module | content |
//! |---|---|
//! | `node` | the command lines and files of one node |
//! | `changes` | the settings of a node after a restart, an upgrade or a change of members |
//! | `start_changes` | the settings and arguments with which a script starts a node |

mod changes;
mod node;
mod start_changes;

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::json;
use tokio::time::timeout;

use self::changes::NodeManifests;
use self::node::{ServiceNode, write_files};
use crate::antithesis;
use crate::command;
use crate::driver::{Driver, DriverClient};
use crate::manifest::Manifest;
use crate::manifest_schema::{FaultTable, Nodes};
use crate::node_names::node_name;
use crate::program_info::ProgramInfo;
use crate::python_helpers;
use crate::python_modules::find_python;
use crate::readiness::{CURL, NodeProbe};
use crate::service::{Placement, Service};
use crate::shipped::protocols::{Access, VARIABLE};
use crate::span::Seconds;
use crate::stack::{Duty, Stack};
use crate::system::{
    AdminCommand, BoxFuture, Capability, Client, ClientError, ClientOptions, CommandLine,
    Completion, Invocation, MemberCommands, NodeNumber, NodePlan, NodeStatus, NodeTimeouts,
    ProcessOptions, StartChanges, System, Versions,
};

/// The file in a run's folder with the standard error of its drivers.
pub const DRIVER_LOG: &str = "driver.log";

/// The folder within a run that holds the helper modules for a Python driver.
const HELPERS: &str = ".python";

/// The environment variable in which a driver finds the name of the workload.
const WORKLOAD_VARIABLE: &str = "TRIBUNAL_WORKLOAD";

/// A third-party system.
#[derive(Debug)]
pub struct ManifestSystem {
    manifest: Arc<Manifest>,
    /// The manifest that applies to each node. An upgrade or a restart can change a node's
    /// settings.
    nodes: NodeManifests,
    /// The program of the driver, if the run has one.
    driver_program: Option<PathBuf>,
    /// The run's driver. `prepare` sets it once the run has a folder.
    driver: OnceLock<Arc<Driver>>,
    leader_probes: Mutex<LeaderProbes>,
    /// True if the workload's operations are defined by the user.
    has_own_operations: bool,
    /// The name of the workload, for the driver.
    workload: Option<String>,
}

/// The results so far of the manifest's `leader` probe, which passes at a node that leads. If it
/// never passes, the report says so.
#[derive(Clone, Debug, Default, PartialEq)]
enum LeaderProbes {
    #[default]
    NoneSent,
    /// No probe has passed. The text has the node and the reason of the latest failure.
    AllFailed(String),
    SomePassed,
}

impl ManifestSystem {
    /// Creates the system of a manifest. For a missing program, the error says how to install it.
    pub fn new(manifest: Arc<Manifest>) -> Result<ManifestSystem, String> {
        let client = &manifest.says.client;
        let name = client
            .command
            .0
            .first()
            .map(|word| word.fill(&manifest.here));
        // `modules` lists the Python modules that the driver imports. If there are any, look for an
        // interpreter that has them.
        let program = name.map(|name| match client.modules.is_empty() {
            true => manifest.program(&name, &client.needs),
            false => find_python(&manifest, &name),
        });
        let system = ManifestSystem::without_driver(Arc::clone(&manifest))?;
        Ok(ManifestSystem {
            driver_program: program.transpose()?,
            ..system
        })
    }

    /// Like [`ManifestSystem::new`], for a run whose only clients are the user's test commands.
    pub fn without_driver(manifest: Arc<Manifest>) -> Result<ManifestSystem, String> {
        let nodes = NodeManifests::new(&manifest)?;
        Ok(ManifestSystem {
            nodes,
            driver_program: None,
            driver: OnceLock::new(),
            leader_probes: Mutex::default(),
            has_own_operations: false,
            workload: None,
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

    /// Passes the name of the workload to the driver, because a `read` of a set and a `read` of a
    /// register look alike.
    #[must_use]
    pub fn with_workload(self, name: &str) -> ManifestSystem {
        ManifestSystem {
            workload: Some(name.to_owned()),
            ..self
        }
    }

    /// Returns a node with its service, as its current settings describe it.
    fn node<'a>(&'a self, plan: &'a NodePlan) -> ServiceNode<'a> {
        ServiceNode::new(self.nodes.of(plan.node), plan)
    }

    fn services(&self) -> impl Iterator<Item = Service<'_>> {
        self.manifest.says.services()
    }

    /// Returns whether clients connect to this node. In a stack, they connect only to some
    /// services.
    fn has_clients(&self, node: NodeNumber) -> bool {
        let service = self.manifest.says.service_of(node).in_stack();
        service.is_none_or(|service| service.duty == Duty::Clients)
    }

    async fn run_probe(&self, probe: &NodeProbe, plan: &NodePlan) -> Result<(), String> {
        self.probe_term(probe, plan).await.map(drop)
    }

    /// Runs a probe within its time limit, and returns the term that the node reports, if any.
    async fn probe_term(&self, probe: &NodeProbe, plan: &NodePlan) -> Result<Option<u64>, String> {
        // If the nodes share `localhost`, each has its own ports, and the probe must use this
        // node's.
        let ports = self.manifest.says.localhost_ports();
        let probe_with_own_ports = ports.map(|ports| probe.for_node(ports, plan.node));
        let probe = probe_with_own_ports.as_ref().unwrap_or(probe);

        let limit = probe_timeout(self.manifest.says.service_of(plan.node), probe);
        let answer = timeout(limit, probe.probe(self.manifest.context(plan))).await;
        answer.unwrap_or_else(|_| {
            let file = self.manifest.path.display();
            Err(format!(
                "its probe took more than {}; to allow more time, set `probe` under [limits] in {file}",
                Seconds(limit)
            ))
        })
    }

    /// The address at which the driver reaches a node. Named nodes go by their host names, because
    /// a certificate has the name that the manifest gives.
    fn address(&self, plan: &NodePlan) -> String {
        if self.manifest.says.localhost_ports().is_some() {
            return plan.client_listen.to_string();
        }
        if let nodes @ Nodes::Named(_) = self.manifest.says.service_of(plan.node).nodes {
            return nodes.host(plan.node);
        }
        let ip = plan.client_listen.ip();
        self.manifest.context(plan).address(plan.node, ip)
    }

    /// Builds the command line of the driver. For a user's driver, it also writes Tribunal's Python
    /// helper modules into the run's `folder`.
    fn driver_command(&self, program: PathBuf, folder: &Path) -> Result<CommandLine, String> {
        let table = &self.manifest.says.client;
        let here = &self.manifest.here;
        let arguments = table.command.0[1..].iter();
        let environment = table.environment.iter();
        let environment = environment.map(|(name, value)| (name.clone(), value.fill(here)));
        // A built-in driver (`speaks`) receives its connection details through a variable.
        let access = table.speaks.as_ref().map(|access| Access {
            port: self.ports().first().copied(),
            ..access.clone()
        });
        let access = access.map(|access| (VARIABLE.to_owned(), json!(access).to_string()));
        let workload = self.workload.clone();
        let workload = workload.map(|name| (WORKLOAD_VARIABLE.to_owned(), name));
        let mut command = CommandLine {
            program,
            arguments: arguments
                .flat_map(|word| word.fill_arguments(here))
                .collect(),
            environment: environment.chain(access).chain(workload).collect(),
        };

        if table.speaks.is_none() {
            let helpers = folder.join(HELPERS);
            let supplied = python_helpers::supply(&mut command, &helpers);
            supplied.map_err(|error| format!("cannot write {}: {error}", helpers.display()))?;

            // A driver may be written for Antithesis, and make assertions with its SDK. The SDK's
            // environment variables tell it where to write them, so that the run can check them.
            let output = antithesis::output_folder(folder, antithesis::DRIVER);
            let supplied = antithesis::supply(&mut command.environment, &output);
            supplied.map_err(|error| format!("cannot create {}: {error}", output.display()))?;
            // Such a driver may also ask for a period without faults, by calling a program whose
            // path it finds in another variable.
            antithesis::supply_stop_faults(&mut command.environment, folder);
        }
        Ok(command)
    }
}

/// Checks that the programs of a manifest exist, except those of the driver and the tests. Settings
/// can change the commands, so the child modules call this for each set of settings.
fn find_programs(manifest: &Manifest) -> Result<(), String> {
    for service in manifest.says.services() {
        let inventory = service.inventory();
        for command in inventory.commands {
            manifest.command_program(service, command)?;
        }
        for name in inventory.programs {
            manifest.service_program(service, name)?;
        }
        for command in inventory.member_commands {
            // These commands change the membership. Their words are stored in pieces, split at the
            // placeholder `{member}`. The program is the first piece of the first word.
            let first_word = &command.0[0];
            let name = first_word.parts()[0].fill_without_node(&manifest.here);
            manifest.service_program(service, &name)?;
        }

        let mut probes = inventory.probes.into_iter();
        if probes.any(|probe| matches!(probe, NodeProbe::Https(..))) {
            manifest.program(CURL, "apt install curl, which asks `https` probes")?;
        }
    }
    Ok(())
}

/// The time limit of a single probe. Connections are fast, but a program such as `rabbitmqctl`
/// takes a while to start.
fn probe_timeout(service: Service<'_>, probe: &NodeProbe) -> Duration {
    let default = match probe {
        NodeProbe::Tcp(_) | NodeProbe::Line(..) => Duration::from_secs(1),
        _ => Duration::from_secs(5),
    };
    service.limits.probe.map_or(default, |limit| limit.0)
}

/// The time limits for the nodes of a service.
fn node_timeouts(service: Service<'_>) -> NodeTimeouts {
    let default = NodeTimeouts::default();
    let restart = match service.placement {
        Placement::Local(_) => default.start,
        // A remote node is restarted by one of the user's commands, so it gets a command's time
        // limit.
        Placement::Remote(_) => command::LIMIT,
    };
    let probes = [service.ready].into_iter().chain(service.leader);
    let probing: Duration = probes.map(|probe| probe_timeout(service, probe)).sum();

    NodeTimeouts {
        start: service.limits.start.map_or(default.start, |limit| limit.0),
        restart: service.limits.restart.map_or(restart, |limit| limit.0),
        // Each probe reports its own timeout, so the limit for the whole status must be longer.
        status: default.status + probing,
    }
}

impl System for ManifestSystem {
    fn name(&self) -> &str {
        &self.manifest.says.name.0
    }

    fn command(&self, plan: &NodePlan) -> CommandLine {
        let command = self.node(plan).start_command();
        // A remote node has no such command. The harness starts it through `deed` instead.
        command.expect("nodes that run elsewhere are started by a deed")
    }

    /// Switches a node to the settings in `on-restart`. Returns whether its command changes.
    fn end_first_start(&self, plan: &NodePlan) -> Result<bool, String> {
        self.use_restart_settings(plan)
    }

    fn programs(&self) -> Vec<PathBuf> {
        let services = self.services();
        services
            .flat_map(|it| self.manifest.program_files(it))
            .collect()
    }

    fn program_info<'a>(&'a self, plan: &'a NodePlan) -> BoxFuture<'a, ProgramInfo> {
        Box::pin(async move { self.node(plan).program_info().await })
    }

    fn status<'a>(&'a self, plan: &'a NodePlan) -> BoxFuture<'a, Result<NodeStatus, ClientError>> {
        Box::pin(async move {
            let service = self.node(plan).service;
            let ready = self.run_probe(service.ready, plan).await;
            ready.map_err(ClientError::NotReady)?;

            let mut status = NodeStatus::default();
            if let Some(leader) = service.leader {
                let answer = self.probe_term(leader, plan).await;
                status.leads = answer.is_ok();
                if let Ok(Some(term)) = answer {
                    status.epoch = term;
                }

                let mut probes = self.leader_probes.lock();
                if *probes != LeaderProbes::SomePassed {
                    *probes = match answer {
                        Ok(_) => LeaderProbes::SomePassed,
                        Err(why) => {
                            LeaderProbes::AllFailed(format!("{}: {why}", node_name(plan.node)))
                        }
                    };
                }
            }
            Ok(status)
        })
    }

    fn capabilities(&self) -> &[Capability] {
        self.manifest.capabilities()
    }

    fn ports(&self) -> &[u16] {
        self.manifest.says.client_service().ports
    }

    fn ports_of(&self, node: NodeNumber) -> &[u16] {
        match self.manifest.says.localhost_ports() {
            Some(ports) => ports.of(node),
            None => self.manifest.says.service_of(node).ports,
        }
    }

    fn stack(&self) -> Option<&Stack> {
        self.manifest.says.stack().map(Arc::as_ref)
    }

    fn described_in(&self) -> Option<&Path> {
        Some(&self.manifest.path)
    }

    /// Returns the options for a node's process, such as its user and the signal that stops it.
    fn manners(&self, plan: &NodePlan) -> ProcessOptions {
        // Use the original manifest: these options do not change with a node's settings.
        ServiceNode::new(&self.manifest, plan).process_options()
    }

    /// Returns the time limits for nodes: for each limit, the longest of all services.
    fn patience(&self) -> NodeTimeouts {
        let longest = |one: NodeTimeouts, other: NodeTimeouts| NodeTimeouts {
            start: one.start.max(other.start),
            restart: one.restart.max(other.restart),
            status: one.status.max(other.status),
        };
        let all = self.services().map(node_timeouts);
        all.reduce(longest).unwrap_or_default()
    }

    /// Returns the time limits for one node.
    fn patience_with(&self, node: NodeNumber) -> NodeTimeouts {
        node_timeouts(self.manifest.says.service_of(node))
    }

    /// Returns whether all nodes are remote.
    fn is_elsewhere(&self) -> bool {
        self.services().all(Service::is_remote)
    }

    /// Returns the patterns of the files that the fault `damage` may corrupt, for all services.
    fn damageable(&self) -> Vec<String> {
        let programs = self.services().filter_map(Service::program);
        let files = programs.flat_map(|program| &program.damage);
        files.map(|file| file.0.clone()).collect()
    }

    fn damageable_at(&self, node: NodeNumber) -> Vec<String> {
        let program = self.manifest.says.service_of(node).program();
        let files = program.into_iter().flat_map(|program| &program.damage);
        files.map(|file| file.0.clone()).collect()
    }

    /// Returns the manifest's command for an action on a node, such as to pause a remote node, or
    /// to install one of the user's own faults.
    fn deed(&self, action: AdminCommand<'_>, plan: &NodePlan) -> Option<CommandLine> {
        let node = self.node(plan);
        let command = node.service.admin_command(action)?;
        Some(node.command_line(command))
    }

    /// Returns whether one of the user's own faults is installed on each target node, rather than
    /// once for the cluster. That is so if its commands have a placeholder for a node.
    fn is_of_nodes(&self, fault: &str) -> bool {
        let fault = self.manifest.says.fault(fault);
        fault.is_some_and(FaultTable::is_of_nodes)
    }

    /// Writes the manifest's files into the run's `folder` and the nodes' folders, and sets up the
    /// driver.
    fn prepare<'a>(
        &'a self,
        plans: &'a [NodePlan],
        folder: &'a Path,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            self.manifest.supply_files(folder)?;
            for plan in plans {
                let node = self.node(plan);
                if !node.service.is_remote() {
                    write_files(plan, node.files())?;
                }
            }
            let Some(program) = self.driver_program.clone() else {
                return Ok(());
            };

            let command = self.driver_command(program, folder)?;
            let folder_and_log = (folder.to_owned(), folder.join(DRIVER_LOG));
            let nodes = plans.iter().filter(|plan| self.has_clients(plan.node));
            let nodes = nodes.map(|plan| (plan.node, self.address(plan)));
            let processes = self.manifest.says.client.processes.0;
            let mut driver = Driver::new(command, folder_and_log, nodes.collect(), processes);
            if self.has_own_operations {
                driver = driver.with_own_operations();
            }
            let _ = self.driver.set(Arc::new(driver));
            Ok(())
        })
    }

    fn prepare_commands(&self, plan: &NodePlan) -> Vec<CommandLine> {
        self.node(plan).prepare_commands()
    }

    fn start_clients(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async {
            match self.driver.get() {
                Some(driver) => driver.begin().await,
                None => Ok(()),
            }
        })
    }

    fn setup_commands(&self, plans: &[NodePlan]) -> Vec<CommandLine> {
        // With several services, the setup is per service; see `service_setup_commands`.
        if self.stack().is_some() {
            return Vec::new();
        }
        // The setup commands run once, with the placeholders of the first node. They act as
        // clients, so they reach the other nodes at the addresses for clients.
        self.service_setup_commands(&plans[0].seen_by_clients(plans))
    }

    fn service_setup_commands(&self, plan: &NodePlan) -> Vec<CommandLine> {
        let commands = self.manifest.says.service_of(plan.node).setup.0.iter();
        let node = self.node(plan);
        commands.map(|it| node.command_line(it)).collect()
    }

    fn maintenance_command(&self, name: &str, plan: &NodePlan) -> Option<CommandLine> {
        let node = self.node(plan);
        let command = node.service.maintenance_command(name)?;
        Some(node.command_line(command))
    }

    fn digest_command(&self, plan: &NodePlan) -> Option<CommandLine> {
        let node = self.node(plan);
        Some(node.command_line(node.service.digest?))
    }

    fn versions(&self) -> Option<&dyn Versions> {
        let can_upgrade = self.capabilities().contains(&Capability::Upgrade);
        can_upgrade.then_some(self)
    }

    fn start_changes(&self) -> Option<&dyn StartChanges> {
        Some(self)
    }

    fn member_commands(&self) -> Option<&dyn MemberCommands> {
        let has_members = self.capabilities().contains(&Capability::Membership);
        has_members.then_some(self)
    }

    /// Returns the problems for the report that are not the system's fault: a driver that has
    /// exited, or a `leader` probe that has never passed.
    fn troubles(&self) -> Vec<String> {
        let driver = self.driver.get().and_then(|driver| driver.troubles());
        let leaderless = match &*self.leader_probes.lock() {
            LeaderProbes::AllFailed(why) => Some(format!("no node reported that it leads: {why}")),
            LeaderProbes::NoneSent | LeaderProbes::SomePassed => None,
        };
        driver.into_iter().chain(leaderless).collect()
    }

    /// Describes the first response that the driver lost, and that the history therefore lacks.
    fn unreadable_answer(&self) -> Option<String> {
        self.driver.get()?.unreadable_answer()
    }

    /// Returns the reason to end the run, if the driver keeps exiting and has never performed an
    /// operation.
    fn gives_up(&self) -> Option<String> {
        self.driver.get()?.gives_up()
    }

    fn client(&self, plan: &NodePlan, _: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
        match self.driver.get() {
            Some(driver) => {
                let node = (plan.node, self.address(plan));
                Box::new(DriverClient::new(Arc::clone(driver), node, options.timeout))
            }
            None => Box::new(UnpreparedClient(plan.node)),
        }
    }
}

/// A client for a run without a driver. All its operations fail.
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

    fn system_of(text: &str, folder: &Path) -> Result<ManifestSystem, String> {
        std::fs::write(folder.join("system.toml"), text).unwrap();
        ManifestSystem::new(Arc::new(Manifest::read(folder)?))
    }

    fn plan_of(node: NodeNumber, folder: &Path) -> NodePlan {
        NodePlan {
            node,
            peer_listen: "127.0.0.1:1".parse().unwrap(),
            client_listen: "127.0.0.1:1".parse().unwrap(),
            peers: [].into(),
            data: folder.join("data"),
            cluster: "blue".into(),
            trace: None,
        }
    }

    /// Probes a node of this manifest. Returns the node's status and its time limits.
    async fn status(text: &str) -> (Result<(), String>, NodeTimeouts) {
        let folder = tempfile::tempdir().unwrap();
        let system = system_of(text, folder.path()).unwrap();
        let status = system.status(&plan_of(1, folder.path())).await;
        let status = status.map(drop).map_err(|why| why.to_string());
        (status, system.patience())
    }

    #[test]
    fn a_driver_finds_the_name_of_its_workload_in_its_environment() {
        let folder = tempfile::tempdir().unwrap();
        let system = system_of(SLOW, folder.path()).unwrap().with_workload("set");
        let command = system.driver_command("sh".into(), folder.path()).unwrap();
        assert_eq!(command.environment["TRIBUNAL_WORKLOAD"], "set");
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

    #[test]
    fn the_first_node_a_restart_and_a_new_member_get_their_own_arguments() {
        let text = r#"
            version = 1
            name = "joins"
            client.speaks = "redis"
            settings.start = "--join {node}"
            membership = { remove = ["sh"], add = ["sh"], join = { start = "--learn" } }

            [node]
            command = ["sh", "{split:{set:start}}"]
            ports = [7000]
            on-first-node = { start = "--bootstrap" }
            on-restart = { start = "" }
        "#;
        let folder = tempfile::tempdir().unwrap();
        let system = system_of(text, folder.path()).unwrap();
        let [first, second] = [1, 2].map(|node| plan_of(node, folder.path()));
        assert_eq!(system.command(&first).arguments, ["--bootstrap"]);

        assert_eq!(system.end_first_start(&first), Ok(true));
        assert!(system.command(&first).arguments.is_empty());
        assert_eq!(system.command(&second).arguments, ["--join", "n2"]);

        system.reset(&first).unwrap();
        assert_eq!(system.command(&first).arguments, ["--learn"]);

        let misspelt = text.replace("on-restart = { start", "on-restart = { strat");
        let error = system_of(&misspelt, folder.path()).unwrap_err();
        assert!(
            error.contains(":12:13: there is no setting `strat`"),
            "{error}"
        );
    }
}
