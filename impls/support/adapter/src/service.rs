//! The services of a system. A service is a group of nodes that are started, probed and stopped in
//! the same way. A manifest with `[node]` has one.
//!
//! Code that deals with a node asks [`ManifestSchema::service_of`] instead of reading the tables of
//! the manifest. A [`Service`] borrows from these tables, so the two always agree.
//!
//! The *stack* is the list of services of a manifest with `[service.NAME]` tables. It numbers their
//! nodes, beginning with those of the service that gets the clients.

// Tables are destructured without `..` in this module, so a new key compiles only once it is
// handled here.
#![deny(unused_variables)]

use std::collections::BTreeMap;

use crate::contract::{Contract, Extent};
use crate::manifest_schema::{
    ClusterTable, Command, CommandList, Commands, Deployment, FaultTable, HostName, LimitsTable,
    ManifestSchema, MembershipTable, Name, NodeAddress, NodeTable, Nodes, Program, ServiceFields,
    ServiceTable, UpgradeTable,
};
use crate::readiness::NodeProbe;
use crate::stack::StackService;
use crate::system::{AdminCommand, NodeNumber};
use crate::template::Template;

mod inventory;
mod search_path;

/// A group of nodes that run the same program.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Service<'a> {
    /// The service's name, or `None` for the `[node]` of a manifest.
    pub name: Option<&'a str>,
    /// The service's nodes: their default number, and their names or addresses.
    pub nodes: &'a Nodes,
    /// The place where the nodes run, and the way to start and stop them there.
    pub placement: Placement<'a>,
    /// The ports for clients and peers; the clients' port comes first.
    pub ports: &'a [u16],
    /// The probe that checks whether a node is ready.
    pub ready: &'a NodeProbe,
    /// The probe that checks whether a node leads.
    pub leader: Option<&'a NodeProbe>,
    /// The command that prints the state of a node. In the end, all nodes must print the same.
    pub digest: Option<&'a Command<Template>>,
    /// True if a node may refuse all clients while other nodes serve them.
    pub has_standbys: bool,
    /// The command that prints the version of the service's program.
    pub version: Option<&'a Command<Template>>,
    /// The command that installs missing programs.
    pub needs: &'a str,
    /// The service's time limits.
    pub limits: &'a LimitsTable,
    /// The faults that the service claims to survive.
    pub contract: &'a Contract,
    /// The faults that the manifest defines for this service, by name.
    pub faults: &'a BTreeMap<Name, FaultTable>,
    /// The commands that run once, when all nodes of the service are ready.
    pub setup: &'a CommandList,
    /// The commands by which an operator maintains a running node, by name.
    pub maintenance: &'a BTreeMap<Name, Command<Template>>,
    /// The upgrade to the service's next version.
    pub upgrade: Option<&'a UpgradeTable>,
}

/// The place where the nodes of a service run, with the options that apply only there.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Placement<'a> {
    /// On this host, as processes of the harness.
    Local(LocalNodes<'a>),
    /// Elsewhere, controlled by commands.
    Remote(RemoteNodes<'a>),
}

/// Nodes that the harness starts and stops itself.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct LocalNodes<'a> {
    /// The process of each node.
    pub program: &'a Program,
    /// The host name of each node, if the manifest names them.
    pub hosts: &'a [HostName],
    /// The commands that change the members.
    pub membership: Option<&'a MembershipTable>,
}

/// Nodes that run elsewhere.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct RemoteNodes<'a> {
    /// The commands that control a node.
    pub commands: &'a Commands,
    /// The address of each node.
    pub addresses: &'a [NodeAddress],
}

impl ManifestSchema {
    /// All services of the system; at least one.
    pub fn services(&self) -> impl Iterator<Item = Service<'_>> {
        let only = self.stack().is_none().then(|| self.node_service());
        let named = self.service_tables.iter().map(ServiceTable::service);
        only.into_iter().chain(named)
    }

    /// The service to which a node belongs.
    pub fn service_of(&self, node: NodeNumber) -> Service<'_> {
        match self.service_table_of(node) {
            Some(table) => table.service(),
            None => self.node_service(),
        }
    }

    /// The service to which clients and tests send their requests; the first, if there are several.
    pub fn client_service(&self) -> Service<'_> {
        // The nodes of the clients' service are numbered first.
        self.service_of(1)
    }

    /// The service that `[node]` and the tables next to it describe.
    fn node_service(&self) -> Service<'_> {
        let ManifestSchema {
            nodes,
            node,
            limits,
            contract,
            faults,
            cluster,
            upgrade,
            membership,
            maintenance,
            // These belong to the whole system.
            version: _,
            name: _,
            about: _,
            operations: _,
            client: _,
            level: _,
            spec: _,
            failed_cas: _,
            settings: _,
            vary: _,
            workloads: _,
            test: _,
            text: _,
            compose_services: _,
            // These describe named services, which replace `[node]`.
            service_tables: _,
            secrets: _,
            stack: _,
        } = self;
        let NodeTable {
            ports,
            ready,
            leader,
            digest,
            standbys,
            version,
            needs,
            runs,
        } = node;
        let ClusterTable { hosts, setup } = cluster;

        // Tables that do not apply to the placement were refused when the manifest was read.
        let placement = match runs {
            Deployment::Here(program) => Placement::Local(LocalNodes {
                program,
                hosts,
                membership: membership.as_ref(),
            }),
            Deployment::Elsewhere(commands) => Placement::Remote(RemoteNodes {
                commands,
                addresses: nodes.addresses(),
            }),
        };

        Service {
            name: None,
            nodes,
            placement,
            ports,
            ready,
            leader: leader.as_ref(),
            digest: digest.as_ref(),
            has_standbys: *standbys,
            version: version.as_ref(),
            needs,
            limits,
            contract,
            faults,
            setup,
            maintenance,
            upgrade: upgrade.as_ref(),
        }
    }
}

impl ServiceTable {
    pub(crate) fn service(&self) -> Service<'_> {
        let ServiceFields {
            setup,
            limits,
            contract,
            fault,
            maintenance,
            upgrade,
            membership,
            // These only decide the service's place in the stack.
            nodes: _,
            depends_on: _,
            once: _,
            // The keys of the built-in service that `from` names have already been copied.
            from: _,
        } = &self.own;
        let NodeTable {
            ports,
            ready,
            leader,
            digest,
            standbys,
            version,
            needs,
            runs,
        } = &self.node;
        let Deployment::Here(program) = runs else {
            unreachable!("a service without `command` is refused");
        };

        Service {
            name: Some(&self.name),
            nodes: &self.nodes,
            placement: Placement::Local(LocalNodes {
                program,
                hosts: &[],
                membership: membership.as_ref(),
            }),
            ports,
            ready,
            leader: leader.as_ref(),
            digest: digest.as_ref(),
            has_standbys: *standbys,
            version: version.as_ref(),
            needs,
            limits,
            contract,
            faults: fault,
            setup,
            maintenance,
            upgrade: upgrade.as_ref(),
        }
    }
}

impl<'a> Service<'a> {
    /// The service's entry in the stack of its manifest, or `None` for a `[node]`.
    pub fn in_stack(self) -> Option<&'a StackService> {
        self.nodes.in_stack().map(|(_, service)| service)
    }

    /// The header of the service's table, for messages.
    pub fn table_name(self) -> String {
        match self.name {
            Some(name) => format!("[service.{name}]"),
            None => "[node]".to_owned(),
        }
    }

    /// Returns whether the service's nodes run elsewhere.
    pub fn is_remote(self) -> bool {
        matches!(self.placement, Placement::Remote(_))
    }

    /// The process of each node, if the nodes run on this host.
    pub fn program(self) -> Option<&'a Program> {
        match self.placement {
            Placement::Local(local) => Some(local.program),
            Placement::Remote(_) => None,
        }
    }

    /// The commands that change the service's members, if it has any.
    pub fn membership(self) -> Option<&'a MembershipTable> {
        match self.placement {
            Placement::Local(local) => local.membership,
            Placement::Remote(_) => None,
        }
    }

    /// The fault with this name that the manifest defines for the service.
    pub fn fault(self, name: &str) -> Option<&'a FaultTable> {
        find_named(self.faults, name)
    }

    /// The maintenance command with this name.
    pub(crate) fn maintenance_command(self, name: &str) -> Option<&'a Command<Template>> {
        find_named(self.maintenance, name)
    }

    /// The command for an action on a node. Local nodes have commands only for the faults that the
    /// manifest defines.
    pub(crate) fn admin_command(self, action: AdminCommand<'_>) -> Option<&'a Command<Template>> {
        let commands = match self.placement {
            Placement::Local(_) => None,
            Placement::Remote(remote) => Some(remote.commands),
        };
        match action {
            AdminCommand::Install(name) => Some(&self.fault(name)?.install),
            AdminCommand::Heal(name) => Some(&self.fault(name)?.heal),
            AdminCommand::Start => commands?.start.as_ref(),
            AdminCommand::Stop => commands?.stop.as_ref(),
            AdminCommand::Kill => commands?.kill.as_ref(),
            AdminCommand::Pause => commands?.pause.as_ref(),
            AdminCommand::Resume => commands?.resume.as_ref(),
            AdminCommand::Logs => commands?.logs.as_ref(),
        }
    }

    /// Returns whether both services start, probe and stop their nodes in the same way, which means
    /// that they have the same keys under `[node]`.
    pub(crate) fn runs_like(self, other: Service<'_>) -> bool {
        let Service {
            placement,
            ports,
            ready,
            leader,
            digest,
            has_standbys,
            version,
            needs,
            // These come from other tables.
            name: _,
            nodes: _,
            limits: _,
            contract: _,
            faults: _,
            setup: _,
            maintenance: _,
            upgrade: _,
        } = self;

        let is_started_alike = match (placement, other.placement) {
            (Placement::Local(own), Placement::Local(other)) => own.program == other.program,
            (Placement::Remote(own), Placement::Remote(other)) => own.commands == other.commands,
            _ => false,
        };
        is_started_alike
            && (ports, ready, leader, digest)
                == (other.ports, other.ready, other.leader, other.digest)
            && (has_standbys, version, needs) == (other.has_standbys, other.version, other.needs)
    }

    /// Checks that the service's claims about damage can be tested. The error says how to correct
    /// them.
    pub(crate) fn check_contract(self) -> Result<(), String> {
        let contract = self.contract;
        let has_damage = self.program().is_some_and(|it| !it.damage.is_empty());
        if !has_damage && (contract.loses_disks || contract.damaged_nodes.is_some()) {
            return Err(format!(
                "`loses-disks` and `damaged-nodes` are about the fault `damage`, which needs files \
                 under {}, as in damage = [\"wal/*\"]",
                self.table_name()
            ));
        }

        if contract.damaged_nodes == Some(Extent::None) {
            let what = "expected `damaged-nodes` of \"one\", \"minority\" or \"all\"; for no damage, \
                        write stands = { damage = \"none\" }";
            return Err(what.to_owned());
        }
        Ok(())
    }
}

fn find_named<'a, T>(all: &'a BTreeMap<Name, T>, name: &str) -> Option<&'a T> {
    let found = all.iter().find(|(own, _)| own.0 == name);
    found.map(|(_, value)| value)
}

#[cfg(test)]
mod tests;
