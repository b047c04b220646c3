//! Finds mistakes in the options for a system's nodes, and in its manifest, before any node starts.

use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_adapter::service::Placement;
use tribunal_catalog::SystemInfo;
use tribunal_terminal::exit::usage;
use tribunal_terminal::units::Time;
use tribunal_workload::WORKLOADS;

use super::SystemPlan;
use crate::refusals::{first_given, require_whole_milliseconds};

impl SystemPlan {
    /// Refuses settings with which a cluster of this size would not start.
    pub fn check_settings(&self) -> anyhow::Result<()> {
        self.info.check_settings(self.nodes, &self.tuning())
    }

    /// Refuses times with which no node would start.
    pub(super) fn check_times(&self) -> anyhow::Result<()> {
        require_whole_milliseconds("--election-timeout", self.election_timeout)?;
        require_whole_milliseconds("--heartbeat", self.heartbeat)?;
        require_whole_milliseconds("--disk-delay", self.disk_delay)?;
        require_whole_milliseconds("--disk-jitter", self.disk_jitter)?;

        let spans = self.tuning().spans();
        spans.check().map_err(|why| {
            let (heartbeat, election) = (Time(spans.heartbeat), Time(spans.election));
            usage(format!(
                "no node would start with --heartbeat {heartbeat} --election-timeout {election}: \
                 {why}; try an election timeout of several heartbeats"
            ))
        })
    }

    /// Refuses options for nodes that only built-in systems have.
    pub(super) fn check_built_in_flags(&self) -> anyhow::Result<()> {
        let given = first_given([
            ("election-timeout", self.election_timeout.is_some()),
            ("heartbeat", self.heartbeat.is_some()),
            ("disk-delay", self.disk_delay.is_some()),
            ("disk-jitter", self.disk_jitter.is_some()),
            ("compact-after", self.compact_after.is_some()),
            ("trace", self.trace),
        ]);
        // A system that has a file is not built in.
        if let Some((file, flag)) = self.info.file().zip(given) {
            let (name, file) = (&self.info.name, file.display());
            refuse!("--{flag} works with built-in systems only; set it for {name} in {file}");
        }
        Ok(())
    }

    /// Describes the operations in the system's manifest that no workload uses.
    pub fn unknown_operations(&self) -> Vec<String> {
        let Some(manifest) = self.info.manifest() else {
            return Vec::new();
        };
        let mut own_workloads = self.info.own_workloads.iter();
        // The operations of a user's own workload can have any name.
        if own_workloads.any(|workload| workload.has_own_operations()) {
            return Vec::new();
        }

        let known = WORKLOADS.iter().flat_map(|workload| workload.operations);
        let known: Vec<&str> = known.copied().collect();
        let mut mistakes = Vec::new();
        for operation in &manifest.says.operations {
            if !known.contains(&operation.as_str()) {
                let hint = suggest_operation(operation, &known);
                let what = format!("no workload asks for the operation `{operation}`{hint}");
                mistakes.push(manifest.mistake("operations", what));
            }
        }
        mistakes
    }
}

/// Returns a hint that names the known operation that was probably meant, or an empty string.
fn suggest_operation(operation: &str, known: &[&str]) -> String {
    // The initials of `compare-and-swap` are `cas`.
    let words = operation.split(['-', '_']);
    let initials: String = words.filter_map(|word| word.chars().next()).collect();
    let short = known.iter().copied().find(|name| *name == initials);

    let meant = short.or_else(|| did_you_mean(operation, known));
    meant.map_or(String::new(), |name| format!("; did you mean `{name}`?"))
}

/// Refuses a number of nodes for which the manifest lacks names or addresses.
pub(super) fn check_addresses(nodes: u8, info: &SystemInfo) -> anyhow::Result<()> {
    let Some(service) = info.client_service() else {
        return Ok(());
    };

    let name = &info.name;
    match service.placement {
        Placement::Local(local) => {
            if let Some(ports) = &local.program.localhost_ports
                && ports.node_count() < nodes
            {
                let count = ports.node_count();
                refuse!(
                    "{name} has `localhost-ports` for {count} of {nodes} nodes; add more ports"
                );
            }

            // The list `hosts` is optional, but if it is given, it must name every node.
            let hosts = local.hosts.len();
            if hosts > 0 && hosts < usize::from(nodes) {
                refuse!(
                    "{name} has `hosts` for {hosts} nodes; add more names, or leave out --nodes {nodes}"
                );
            }
        }
        Placement::Remote(remote) => {
            let addresses = remote.addresses.len();
            if usize::from(nodes) != addresses {
                refuse!("{name} has addresses for {addresses} nodes; leave out --nodes {nodes}");
            }
        }
    }
    Ok(())
}
