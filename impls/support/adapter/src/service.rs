//! The services of a system. A service is a group of nodes that are started, probed and stopped in
//! the same way. A manifest with `[node]` has one.
//!
//! Code that deals with a node asks [`ManifestSchema::service_of`] instead of reading the tables of
//! the manifest. A [`Service`] borrows from these tables, so the two always agree.

// Tables are taken apart without `..` here, so a new key compiles only when it has its place.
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
    /// Its name, unless it is the `[node]` of its manifest.
    pub name: Option<&'a str>,
    /// Its nodes: their default number, and their names or addresses.
    pub nodes: &'a Nodes,
    /// Where they run, and how they are started and stopped there.
    pub placement: Placement<'a>,
    /// The ports for clients and peers; the clients' port comes first.
    pub ports: &'a [u16],
    /// The check for whether a node is ready.
    pub ready: &'a NodeProbe,
    /// The check for whether a node leads.
    pub leader: Option<&'a NodeProbe>,
    /// The command that prints the state of a node, which must be the same at all of them in the end.
    pub digest: Option<&'a Command<Template>>,
    /// Whether a node may refuse all clients while others serve.
    pub has_standbys: bool,
    /// The command that prints the version of its program.
    pub version: Option<&'a Command<Template>>,
    /// The command that installs missing programs.
    pub needs: &'a str,
    /// Its time limits.
    pub limits: &'a LimitsTable,
    /// The faults that it promises to survive.
    pub contract: &'a Contract,
    /// Its own faults, by name.
    pub faults: &'a BTreeMap<Name, FaultTable>,
    /// The commands that run once, when all its nodes are ready.
    pub setup: &'a CommandList,
    /// The commands by which an operator maintains a running node, by name.
    pub maintenance: &'a BTreeMap<Name, Command<Template>>,
    /// Its next version.
    pub upgrade: Option<&'a UpgradeTable>,
}

/// Where the nodes of a service run, with everything that is possible only there.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Placement<'a> {
    /// On this machine, as processes of the harness.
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
            // These stand in place of `[node]`.
            service_tables: _,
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

        // Reading a manifest refuses the tables that its placement has no use for.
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
            // These give it its place in the stack.
            nodes: _,
            depends_on: _,
            once: _,
            // Its keys have been copied.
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
    /// Its place among the services of its manifest, unless it is the `[node]` there.
    pub fn in_stack(self) -> Option<&'a StackService> {
        self.nodes.in_stack().map(|(_, service)| service)
    }

    /// The header of its table, for messages.
    pub fn table_name(self) -> String {
        match self.name {
            Some(name) => format!("[service.{name}]"),
            None => "[node]".to_owned(),
        }
    }

    /// Whether its nodes run elsewhere.
    pub fn is_remote(self) -> bool {
        matches!(self.placement, Placement::Remote(_))
    }

    /// The process of each node, if they run here.
    pub fn program(self) -> Option<&'a Program> {
        match self.placement {
            Placement::Local(local) => Some(local.program),
            Placement::Remote(_) => None,
        }
    }

    /// The commands that change its members, if it has any.
    pub fn membership(self) -> Option<&'a MembershipTable> {
        match self.placement {
            Placement::Local(local) => local.membership,
            Placement::Remote(_) => None,
        }
    }

    /// Its own fault with this name.
    pub fn fault(self, name: &str) -> Option<&'a FaultTable> {
        find_named(self.faults, name)
    }

    /// The command that maintains a node in the way with this name.
    pub(crate) fn maintenance_command(self, name: &str) -> Option<&'a Command<Template>> {
        find_named(self.maintenance, name)
    }

    /// The command for an action on a node. Local nodes have commands only for their own faults.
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

    /// Whether the nodes of both are started, probed and stopped in the same way: whether they have
    /// the same keys under `[node]`.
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

    /// Checks that its promises about damage can be tested. The error says how to correct them.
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
