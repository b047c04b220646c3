//! The tables `[cluster]`, `[upgrade]` and `[membership]`, with which a run sets up, upgrades and
//! reconfigures a cluster as its operator would.

use serde::{Deserialize, Deserializer, de};

use super::{Command, ManifestSchema, Nodes};
use crate::readiness::NodeProbe;
use crate::service::Service;
use crate::settings::Settings;
use crate::template::{Template, TemplateContext};
use crate::toml_fields::parsed_from_text;

/// The placeholder for the address of a member that stays in the cluster.
const MEMBER: &str = "{member}";

/// The names of the nodes, and the commands that make a cluster of them.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ClusterTable {
    /// A host name for each node, beginning with n1: `["db1", "db2", "db3"]`. The driver receives
    /// these in place of addresses, while JSON, folders and flags keep `n1`. It also sets the
    /// default number of nodes.
    pub hosts: Vec<HostName>,
    /// A command, or a list of commands, to run once in the manifest's folder, with the
    /// placeholders of n1. It waits until all nodes are ready, so `ready` must not depend on it.
    pub setup: CommandList,
}

/// The next version of the system.
///
/// Each step of an upgrade waits until the previous node is ready. The workload runs up to 10 s
/// longer to finish the steps, and the report names the nodes that were never upgraded.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct UpgradeTable {
    /// The values of settings with which a node runs the new version: `{ version = "1.5" }`, for a
    /// `command` such as `"/opt/mydb-{set:version}/bin/mydb"`. Required.
    pub to: Settings,
    /// `true` if an upgraded node may return to the old version. The default is `false`.
    ///
    /// Unless all nodes had been upgraded before a rollback, the upgrade then begins again.
    #[serde(default)]
    pub rollback: bool,
}

/// The commands that change the members of the cluster.
///
/// Other faults can hide a command's outcome, so a run repeats it with one member after the other,
/// for 10 s each. Only one member changes at a time, and only while most of the others are up.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct MembershipTable {
    /// The command that removes a node: `["mydb-admin", "--at", "{member}", "remove", "{node}"]`.
    /// The node may then exit, but not crash. Required.
    pub remove: Command<MemberWord>,
    /// The command that adds the node as a new member. Before it, the node is killed, its data
    /// folder is emptied, and `prepare` runs. Required.
    pub add: Command<MemberWord>,
    /// The values of settings with which the node then starts: `{ mode = "join" }`. If it exits, it
    /// is restarted.
    #[serde(default)]
    pub join: Settings,
    /// A probe that passes once the node is a full member. The node must also become ready, and
    /// respond to the driver.
    pub joined: Option<NodeProbe>,
}

/// A name that `/etc/hosts` and a certificate can hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostName(pub String);

parsed_from_text!(HostName, |text| {
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    // Without a letter, the name could be an IP address.
    let is_name = text.chars().all(fits) && text.contains(|c: char| c.is_ascii_alphabetic());
    if !is_name || text == "localhost" {
        return Err(format!(
            "expected a host name such as \"db1\", not {text:?}"
        ));
    }
    Ok(HostName(text.to_owned()))
});

/// A word of a command that changes the members. It may contain `{member}`, and is stored as the
/// parts between those placeholders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberWord(Vec<Template>);

parsed_from_text!(MemberWord, |text| {
    let parts: Result<_, String> = text.split(MEMBER).map(Template::parse).collect();
    parts.map(MemberWord)
});

impl MemberWord {
    /// Replaces all placeholders. `member` is the address of a member that stays.
    pub fn fill(&self, context: TemplateContext<'_>, member: &str) -> String {
        let parts: Vec<String> = self.0.iter().map(|part| part.fill(context)).collect();
        parts.join(member)
    }

    pub(crate) fn parts(&self) -> &[Template] {
        &self.0
    }
}

/// Commands that run one after the other. A single command needs no list around it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandList(pub Vec<Command<Template>>);

/// An item of a [`CommandList`] as it is written.
enum WordOrCommand {
    Word(Template),
    Command(Command<Template>),
}

impl<'de> Deserialize<'de> for WordOrCommand {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> de::Visitor<'de> for Visitor {
            type Value = WordOrCommand;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a word of a command, or a command")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<WordOrCommand, E> {
                let word = Template::parse(text);
                word.map(WordOrCommand::Word).map_err(E::custom)
            }

            fn visit_seq<A: de::SeqAccess<'de>>(self, words: A) -> Result<WordOrCommand, A::Error> {
                let words = de::value::SeqAccessDeserializer::new(words);
                Command::deserialize(words).map(WordOrCommand::Command)
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

impl<'de> Deserialize<'de> for CommandList {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (mut words, mut commands) = (Vec::new(), Vec::new());
        for item in Vec::deserialize(deserializer)? {
            match item {
                WordOrCommand::Word(word) => words.push(word),
                WordOrCommand::Command(command) => commands.push(command),
            }
        }

        // The items are either all commands, or all words of a single command.
        if words.is_empty() {
            return Ok(CommandList(commands));
        }
        if !commands.is_empty() {
            return Err(de::Error::custom(
                "expected one command, [\"a\", \"b\"], or a list of them, [[\"a\"], [\"b\"]]",
            ));
        }
        Ok(CommandList(vec![Command(words)]))
    }
}

impl ManifestSchema {
    /// Gives the nodes their host names. `has_count` is true if the file sets the number of nodes.
    pub(crate) fn name_nodes(&mut self, has_count: bool) -> Result<(), (&'static str, String)> {
        let hosts: Vec<String> = self.cluster.hosts.iter().map(|it| it.0.clone()).collect();
        if hosts.is_empty() {
            return Ok(());
        }

        let Nodes::Count(count) = self.nodes else {
            let what = "expected no `hosts` for nodes that run elsewhere; [nodes] takes names too";
            return Err(("hosts", what.to_owned()));
        };
        // A run has at most 64 nodes. If the file sets their number, the names must match it.
        let contradicts_count = has_count && hosts.len() != usize::from(count);
        if hosts.len() > 64 || contradicts_count {
            let what = format!(
                "expected a name for each of {count} nodes, not {}",
                hosts.len()
            );
            return Err(("hosts", what));
        }
        for (index, host) in hosts.iter().enumerate() {
            // The names n1, n2 and so on keep resolving, so no other node may take one of them.
            let is_name_of =
                |other: usize| hosts[other] == *host || *host == format!("n{}", other + 1);
            if (0..hosts.len()).any(|other| other != index && is_name_of(other)) {
                return Err(("hosts", format!("`{host}` would name two nodes")));
            }
        }

        self.nodes = Nodes::Named(hosts);
        Ok(())
    }

    /// Checks that only local nodes have a `[membership]`.
    pub(super) fn check_changes(&self) -> Result<(), (&'static str, String)> {
        if self.membership.is_some() && self.program().is_none() {
            let what = "expected no [membership] for nodes that run elsewhere; a [fault.NAME] can \
                        remove and add them";
            return Err(("membership", what.to_owned()));
        }
        Ok(())
    }

    /// Checks that `[settings]` declares each setting that an upgrade, a join, the first node or a
    /// restart changes.
    pub(super) fn check_settings_of(
        &self,
        service: Service<'_>,
    ) -> Result<(), (&'static str, String)> {
        let upgrade = service.upgrade.into_iter().map(|it| ("to", &it.to));
        let join = service.membership().map(|it| ("join", &it.join));
        let first = service
            .program()
            .map(|it| ("on-first-node", &it.on_first_node));
        let restart = service.program().map(|it| ("on-restart", &it.on_restart));
        for (field, settings) in upgrade.chain(join).chain(first).chain(restart) {
            self.check_declared(settings.keys())
                .map_err(|what| (field, what))?;
        }
        Ok(())
    }

    /// Checks that `[settings]` has all these names.
    pub(super) fn check_declared<'a>(
        &self,
        mut names: impl Iterator<Item = &'a String>,
    ) -> Result<(), String> {
        match names.find(|name| !self.settings.contains_key(*name)) {
            Some(name) => Err(format!(
                "there is no setting `{name}`; declare it under [settings]"
            )),
            None => Ok(()),
        }
    }
}
