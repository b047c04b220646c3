//! A built-in system, as `tribunal run` sees it. `LocalSystem` implements the harness's trait
//! `System`, as a manifest does for a third-party system. It starts each node as a process,
//! `tribunal node SYSTEM …`, and asks for a node's status through its client port.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use super::BuiltIn;
use super::administration::{administer, ask_crash, ask_repaired, ask_status};
use crate::adapter::{
    Administration, BoxFuture, Capability, Client, ClientError, ClientOptions, CommandLine,
    CrashKinds, CrashPlace, DetectionBound, NodeNumber, NodePlan, NodeStatus, System,
};
use crate::claims;
use crate::options::{EXIT_CRASH_AT, TimerConfig};
use crate::settings::ChosenSettings;
use crate::side_file::BULK;

const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// Arguments for each node's command line. A node has its own defaults for missing ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tuning {
    /// The seed for the jitter of timers.
    pub seed: Option<u64>,
    /// `--heartbeat-ms`: the interval between heartbeats.
    pub heartbeat_ms: Option<u64>,
    /// `--election-ms`: the shortest election timeout.
    pub election_ms: Option<u64>,
    /// `--disk-delay-ms`: a slower disk.
    pub disk_delay_ms: Option<u64>,
    /// `--disk-jitter-ms`: a disk that is sometimes slower.
    pub disk_jitter_ms: Option<u64>,
    /// `--checkpoint-bytes`: the length at which a node's journal file is replaced with a
    /// checkpoint.
    pub checkpoint_bytes: Option<u64>,
    /// `--compact-after`: the number of committed entries after which the protocol compacts its
    /// log.
    pub compact_after: Option<u64>,
    /// `--set`, once for each setting.
    pub settings: ChosenSettings,
}

impl Tuning {
    /// The lengths of a node's timers with these arguments.
    pub fn spans(&self) -> TimerConfig {
        let default = TimerConfig::default();
        let or = |ms: Option<u64>, default| ms.map_or(default, Duration::from_millis);
        TimerConfig {
            heartbeat: or(self.heartbeat_ms, default.heartbeat),
            election: or(self.election_ms, default.election),
            ..default
        }
    }
}

/// A built-in system, run as processes on this host.
#[derive(Clone, Debug)]
pub struct LocalSystem {
    system: &'static BuiltIn,
    program: PathBuf,
    bug: Option<String>,
    tuning: Tuning,
}

impl LocalSystem {
    /// Creates the adapter, with the current executable as the program for the nodes.
    pub fn new(system: &'static BuiltIn) -> io::Result<Self> {
        Ok(LocalSystem {
            system,
            program: std::env::current_exe()?,
            bug: None,
            tuning: Tuning::default(),
        })
    }

    /// Uses another program for the nodes. It must accept the same arguments.
    pub fn with_program(self, program: impl Into<PathBuf>) -> Self {
        LocalSystem {
            program: program.into(),
            ..self
        }
    }

    /// Runs a seeded bug in every node.
    pub fn with_bug(self, bug: Option<String>) -> Self {
        LocalSystem { bug, ..self }
    }

    /// Adds arguments to every node's command line.
    pub fn with_tuning(self, tuning: Tuning) -> Self {
        LocalSystem { tuning, ..self }
    }
}

fn with_timeout<'a, T>(
    request: impl Future<Output = Result<T, ClientError>> + Send + 'a,
) -> BoxFuture<'a, Result<T, ClientError>> {
    Box::pin(async {
        let answer = tokio::time::timeout(STATUS_TIMEOUT, request).await;
        answer.unwrap_or(Err(ClientError::Timeout(STATUS_TIMEOUT)))
    })
}

impl System for LocalSystem {
    fn name(&self) -> &str {
        self.system.name
    }

    fn command(&self, plan: &NodePlan) -> CommandLine {
        let mut arguments: Vec<String> = ["node", self.system.name].map(str::to_owned).into();
        let mut flag = |name: &str, value: String| arguments.extend([name.to_owned(), value]);
        flag("--node", plan.node.to_string());
        flag("--cluster", plan.cluster.clone());
        flag("--listen", plan.peer_listen.to_string());
        flag("--client", plan.client_listen.to_string());
        for (peer, address) in &plan.peers {
            flag("--peer", format!("{peer}={address}"));
        }
        flag("--data", plan.data.to_string_lossy().into_owned());
        if let Some(trace) = &plan.trace {
            flag("--trace", trace.to_string_lossy().into_owned());
        }
        if let Some(bug) = &self.bug {
            flag("--bug", bug.clone());
        }
        for (name, value) in [
            ("--seed", self.tuning.seed),
            ("--heartbeat-ms", self.tuning.heartbeat_ms),
            ("--election-ms", self.tuning.election_ms),
            ("--disk-delay-ms", self.tuning.disk_delay_ms),
            ("--disk-jitter-ms", self.tuning.disk_jitter_ms),
            ("--checkpoint-bytes", self.tuning.checkpoint_bytes),
            ("--compact-after", self.tuning.compact_after),
        ] {
            value.inspect(|value| flag(name, value.to_string()));
        }
        for (name, value) in self.tuning.settings.iter() {
            flag("--set", format!("{name}={value}"));
        }
        // Let the harness crash the node at a chosen place, and end the node if the harness dies.
        arguments.extend(["--crashable", "--exit-with-parent"].map(str::to_owned));
        // A protocol such as an election ends soon, which leaves little to test. With
        // `--instances`, the nodes perform it again and again.
        arguments.extend(self.system.has_instances.then(|| "--instances".to_owned()));
        CommandLine {
            program: self.program.clone(),
            arguments,
            // Make the node log its votes and decisions, which the harness compares across nodes.
            environment: BTreeMap::from([(claims::VARIABLE.to_owned(), "1".to_owned())]),
        }
    }

    fn programs(&self) -> Vec<PathBuf> {
        vec![self.program.clone()]
    }

    fn status<'a>(&'a self, plan: &'a NodePlan) -> BoxFuture<'a, Result<NodeStatus, ClientError>> {
        with_timeout(ask_status(plan))
    }

    fn crash_code(&self) -> Option<i32> {
        Some(EXIT_CRASH_AT.into())
    }

    fn crash_kinds(&self) -> CrashKinds {
        (self.system.crash_kinds)()
    }

    fn crash_at<'a>(
        &'a self,
        plan: &'a NodePlan,
        place: Option<CrashPlace<'a>>,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        with_timeout(ask_crash(plan, place))
    }

    fn capabilities(&self) -> &[Capability] {
        self.system.capabilities
    }

    /// Checks that the node is up, and has repaired all damage to its data.
    fn is_whole<'a>(&'a self, plan: &'a NodePlan) -> BoxFuture<'a, Result<(), ClientError>> {
        with_timeout(ask_repaired(plan))
    }

    /// Returns the pattern of the files that the fault `damage` may corrupt. A node refuses to
    /// start with a damaged journal. So a protocol that can repair data from other nodes keeps it
    /// apart, in the files `bulk-*`.
    fn damageable(&self) -> Vec<String> {
        let bulk = self.system.has_bulk.then(|| format!("{BULK}-*"));
        bulk.into_iter().collect()
    }

    fn administer<'a>(
        &'a self,
        plan: &'a NodePlan,
        request: Administration,
    ) -> BoxFuture<'a, Result<(), ClientError>> {
        Box::pin(administer(plan, request))
    }

    fn client(&self, to: &NodePlan, all: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
        (self.system.client)(to, all, options)
    }

    /// For a system that is a failure detector, returns the time within which the other nodes must
    /// suspect a failed node. A run checks that they do.
    ///
    /// The system's own figure covers only its timeout, and assumes that heartbeats take no time.
    /// This adds a margin for them, of two heartbeat intervals for each node of the cluster.
    fn detects(&self, nodes: NodeNumber) -> Option<DetectionBound> {
        let timeout_only = self.system.detects(nodes, &self.tuning.settings)?;
        let intervals = 2 * u32::from(nodes);
        Some(DetectionBound {
            within: timeout_only.within + intervals * self.tuning.spans().heartbeat,
            ..timeout_only
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::EXAMPLES;

    #[test]
    fn the_command_line_is_that_of_the_node_command() {
        let plan = NodePlan {
            node: 1,
            peer_listen: "127.0.0.1:7001".parse().unwrap(),
            client_listen: "127.0.0.1:8001".parse().unwrap(),
            peers: BTreeMap::from([(2, "127.0.0.1:9002".parse().unwrap())]),
            data: "/data/1".into(),
            cluster: "blue".into(),
            trace: Some("/nodes/1/trace.jsonl".into()),
        };
        let system = LocalSystem::new(&EXAMPLES[0]).unwrap();
        let system = system
            .with_program("/bin/tribunal")
            .with_bug(Some("hasty".into()))
            .with_tuning(Tuning {
                election_ms: Some(400),
                ..Tuning::default()
            });
        let command = system.command(&plan);
        assert_eq!(
            command.arguments.join(" "),
            "node coordinator --node 1 --cluster blue --listen 127.0.0.1:7001 --client 127.0.0.1:8001 \
             --peer 2=127.0.0.1:9002 --data /data/1 --trace /nodes/1/trace.jsonl --bug hasty --election-ms 400 \
             --crashable --exit-with-parent"
        );
    }
}
