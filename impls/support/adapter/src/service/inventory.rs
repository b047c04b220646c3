//! Lists the commands, programs and texts of a service. Two checks need the complete list: that
//! each program exists, and whether host names must resolve.

use super::{LocalNodes, Placement, RemoteNodes, Service};
use crate::manifest_schema::{Command, Commands, FaultTable, MemberWord, MembershipTable, Program};
use crate::readiness::NodeProbe;
use crate::template::Template;

/// Everything in a service that names a program or has placeholders.
#[derive(Default)]
pub(crate) struct Inventory<'a> {
    /// The commands, beginning with the command that starts a node.
    pub commands: Vec<&'a Command<Template>>,
    /// Other programs that these commands start.
    pub programs: Vec<&'a str>,
    /// The commands that change the members.
    pub member_commands: Vec<&'a Command<MemberWord>>,
    /// The probes of a node.
    pub probes: Vec<&'a NodeProbe>,
    /// The environment variables and files that a node receives.
    texts: Vec<&'a Template>,
}

impl<'a> Service<'a> {
    /// Returns all probes of a node.
    pub fn probes(self) -> Vec<&'a NodeProbe> {
        self.inventory().probes
    }

    pub(crate) fn inventory(self) -> Inventory<'a> {
        let Service {
            placement,
            ready,
            leader,
            digest,
            version,
            faults,
            setup,
            maintenance,
            // These have no program and no placeholder.
            name: _,
            nodes: _,
            ports: _,
            has_standbys: _,
            needs: _,
            limits: _,
            contract: _,
            upgrade: _,
        } = self;

        let mut inventory = Inventory::default();
        match placement {
            Placement::Local(local) => inventory.add_local(local),
            Placement::Remote(remote) => inventory.add_remote(remote),
        }

        for FaultTable { install, heal } in faults.values() {
            inventory.commands.extend([install, heal]);
        }
        inventory.commands.extend(&setup.0);
        inventory.commands.extend(maintenance.values());
        inventory.commands.extend(version);
        inventory.commands.extend(digest);

        inventory.probes.push(ready);
        inventory.probes.extend(leader);
        inventory
    }
}

impl<'a> Inventory<'a> {
    /// Returns whether a command, a probe, a variable or a file uses the host name of a node.
    pub fn has_host(&self) -> bool {
        self.texts().any(Template::has_host)
    }

    /// The words of all commands and probes, the variables and the files.
    pub fn texts(&self) -> impl Iterator<Item = &'a Template> {
        let of_probes = self.probes.iter().copied().filter_map(NodeProbe::command);
        let commands = self.commands.iter().copied().chain(of_probes);
        let words = commands.flat_map(|command| &command.0);
        let member_words = self
            .member_commands
            .iter()
            .copied()
            .flat_map(|command| &command.0);
        words
            .chain(member_words.flat_map(MemberWord::parts))
            .chain(self.texts.iter().copied())
    }

    fn add_local(&mut self, local: LocalNodes<'a>) {
        let LocalNodes {
            program,
            membership,
            hosts: _,
        } = local;

        self.add_program(program);
        if let Some(membership) = membership {
            self.add_membership(membership);
        }
    }

    fn add_program(&mut self, program: &'a Program) {
        let Program {
            command,
            prepare,
            programs,
            environment,
            files,
            // These paths name no program. A host name in them is only part of a file's name, and
            // need not resolve.
            logs: _,
            // These settings only take effect through `{set:…}` in a text, and the texts are listed
            // anyway.
            on_first_node: _,
            on_restart: _,
            // These have no program and no placeholder.
            advertises: _,
            localhost_ports: _,
            sends_lines: _,
            user: _,
            stop: _,
            restarts: _,
            damage: _,
            path: _,
            log_never: _,
            log_sometimes: _,
            log_means: _,
        } = program;

        self.commands.push(command);
        self.commands.extend(&prepare.0);
        self.programs.extend(programs.iter().map(String::as_str));
        self.texts.extend(environment.values());
        self.texts.extend(files.values());
    }

    fn add_membership(&mut self, membership: &'a MembershipTable) {
        let MembershipTable {
            remove,
            add,
            joined,
            join: _,
        } = membership;

        self.member_commands.extend([remove, add]);
        self.probes.extend(joined);
    }

    fn add_remote(&mut self, remote: RemoteNodes<'a>) {
        let RemoteNodes {
            commands,
            addresses: _,
        } = remote;
        let Commands {
            start,
            stop,
            kill,
            pause,
            resume,
            logs,
        } = commands;

        let all = [start, stop, kill, pause, resume, logs];
        self.commands.extend(all.into_iter().flatten());
    }
}
