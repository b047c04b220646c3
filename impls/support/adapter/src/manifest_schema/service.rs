//! Reads the tables `[service.NAME]` of a manifest. A system with several kinds of node, such as an
//! application and its database, has one such table for each kind, instead of `[node]`. All its
//! services together are its *stack*.
//!
//! A service has the keys of `[node]`, and those of `ServiceFields`. The latter include the tables
//! that are at the top level in a manifest with one kind of node, such as `[contract]`. The
//! manifest's parser calls these functions in turn:
//!
//! 1. `take_services` removes the tables from the parsed TOML, and reads each by itself.
//! 2. `set_services`, once the rest of the manifest is read, checks the dependencies, and chooses
//!    the services that get clients.
//! 3. `lay_out_services` numbers all nodes. It runs again if `--nodes` changes a count.
//!
//! The name `at`, alone or as a suffix, is a byte offset in the file, at which an error points.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;
use serde::de::Error as _;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::node::{ServiceNodeTable, node_keys};
use super::{
    Command, CommandList, FaultTable, LimitsTable, ManifestSchema, MembershipTable, Name,
    NodeTable, Nodes, UpgradeTable,
};
use crate::contract::Contract;
use crate::did_you_mean::did_you_mean;
use crate::stack::{Duty, Stack, StackService};
use crate::template::Template;
use crate::toml_fields::{self, TomlError};

/// The number of nodes of some services, by their names.
pub type NodeCounts = BTreeMap<String, u8>;

/// The names that a service cannot have. A service's name can stand where these words already have
/// a meaning, in `--targets` or in a schedule. The last is the name of the folder in which a run
/// collects the driver's assertions; those of each node go into a folder with the node's name.
///
/// `--targets` also knows roles, such as `leader` and `coordinator`. A service may have such a
/// name, and the word then means the service.
const RESERVED_NAMES: [&str; 9] = [
    "one",
    "minority",
    "majority",
    "all",
    "rolling",
    "none",
    "new",
    "localhost",
    crate::antithesis::DRIVER,
];

/// The top-level keys that the tables of the services replace. A manifest with services may not
/// have them. Each comes with the advice for that error.
const REPLACED_TOP_LEVEL_KEYS: [(&str, &str); 8] = [
    ("node", "make it a [service.NAME] too"),
    ("nodes", "set `nodes` in each service"),
    (
        "cluster",
        "a service has its own `setup`, and names its nodes",
    ),
    ("contract", "write [service.NAME.contract]"),
    ("upgrade", "write [service.NAME.upgrade]"),
    ("membership", "write [service.NAME.membership]"),
    ("maintenance", "write [service.NAME.maintenance]"),
    ("fault", "write [service.NAME.fault.FAULT]"),
];

/// The keys that need a *lasting* service, which runs all the time. A service with `once` is a job
/// that runs only during the start, so it may not have them.
pub(super) const KEYS_OF_LASTING_SERVICES: [&str; 15] = [
    "ready",
    "leader",
    "digest",
    "standbys",
    "restarts",
    "on-restart",
    "stop",
    "damage",
    "nodes",
    "contract",
    "upgrade",
    "membership",
    "maintenance",
    "fault",
    "setup",
];

/// One service, as it is written.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ServiceTable {
    pub name: String,
    /// The keys that the service shares with `[node]`.
    pub node: NodeTable,
    /// The keys that only a service has.
    pub own: ServiceFields,
    /// The numbers of the service's nodes, as `Nodes::InStack`: the whole stack, and this service's
    /// index in it. They depend on the other services, so this is a placeholder until
    /// [`ManifestSchema::lay_out_services`] has run. The count from the file is in `own.nodes`.
    pub nodes: Nodes,
    /// The offset of the table.
    at: usize,
    /// The offset of its `depends-on`, or of the table if it has none.
    dependencies_at: usize,
}

// The manual's reference of these keys is generated from the doc comments. `settings` is listed
// there although it is no field: `shipped_service.rs` has already consumed that key when this file
// runs.
/// The keys of a service that `[node]` does not have.
///
/// # Keys that are read by hand
///
/// - `settings`: Other values for the settings of the system in `from`:
///   `{ appendfsync = "always" }`. For a service `cache`, `--set cache.appendfsync=always` does the
///   same.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub(crate) struct ServiceFields {
    /// The number of nodes; 1 by default. `--nodes app=3` changes it, and `--nodes 3` changes that
    /// of the workload's service.
    pub nodes: Option<u8>,
    /// The services that must be ready before this one is prepared and started: `["db"]`.
    pub depends_on: Vec<String>,
    /// `true` for a start-up job, such as a migration. It has one node, which is ready when it has
    /// exited with 0. No fault hits it.
    pub once: bool,
    /// A third-party system whose nodes and contract the service copies: `"etcd"`. Your own keys
    /// replace its keys, but add to its `environment`, `files`, `limits`, `contract`, `fault` and
    /// `maintenance`.
    pub from: Option<String>,
    /// A command, or a list of commands, to run when its nodes are ready, before the services that
    /// depend on it start.
    pub setup: CommandList,
    /// Time limits that override the top-level `[limits]`.
    pub limits: LimitsTable,
    /// The faults that this service claims to survive, with the keys of `[contract]`.
    pub contract: Contract,
    /// Your own faults for this service, each with the keys of `[fault.NAME]`.
    pub fault: BTreeMap<Name, FaultTable>,
    /// The maintenance commands of this service, as in `[maintenance]`.
    pub maintenance: BTreeMap<Name, Command<Template>>,
    /// An upgrade of this service, with the keys of `[upgrade]`.
    pub upgrade: Option<UpgradeTable>,
    /// The commands that change the members of this service, with the keys of `[membership]`.
    pub membership: Option<MembershipTable>,
}

/// Takes the services out of a parsed manifest, in the order of the file.
pub(crate) fn take_services(fields: &mut DeTable<'_>) -> Result<Vec<ServiceTable>, TomlError> {
    let Some(tables) = fields.remove("service") else {
        // Without services, the manifest needs `[node]`. But an unknown key may be a misspelling of
        // either. Leave that case to the later check of the keys, which gives a better error.
        if !fields.contains_key("node") && !fields.keys().any(is_unknown_key) {
            let what = "missing field `node`, which starts one kind of node, or a table \
                        [service.NAME] for each of several kinds";
            return Err(TomlError::custom(what));
        }
        return Ok(Vec::new());
    };
    refuse_replaced_keys(fields)?;

    let mut services = Vec::new();
    let tables_at = tables.span().start;
    for (name, table) in expect_table(tables, "tables such as [service.db]")? {
        check_name(name.get_ref()).map_err(|what| error_at(name.span().start, what))?;
        let table = expect_table(table, "a table with the keys of [node]")?;
        services.push(read_service(name.get_ref(), name.span().start, table)?);
    }
    if services.is_empty() {
        return Err(error_at(tables_at, "expected tables such as [service.db]"));
    }

    services.sort_by_key(|service| service.at);
    Ok(services)
}

/// Returns whether the manifest's format has no top-level key with this name.
fn is_unknown_key(name: &Spanned<toml::de::DeString<'_>>) -> bool {
    !toml_fields::field_names::<ManifestSchema>().contains(&&**name.get_ref())
}

fn refuse_replaced_keys(fields: &DeTable<'_>) -> Result<(), TomlError> {
    for (table, remedy) in REPLACED_TOP_LEVEL_KEYS {
        if let Some((name, _)) = fields.get_key_value(table) {
            let what = format!("expected no `{table}` in a manifest with services; {remedy}");
            return Err(error_at(name.span().start, what));
        }
    }
    Ok(())
}

fn expect_table<'a>(value: Spanned<DeValue<'a>>, what: &str) -> Result<DeTable<'a>, TomlError> {
    let at = value.span().start;
    match value.into_inner() {
        DeValue::Table(table) => Ok(table),
        _ => Err(error_at(at, format!("expected {what}"))),
    }
}

/// Checks the name of a service, which is also a host name, a folder's name, and a word in flags.
fn check_name(name: &str) -> Result<(), String> {
    Name::new(name.to_owned())?;
    if !name.starts_with(|first: char| first.is_ascii_alphabetic()) {
        return Err(format!(
            "expected a name that begins with a letter, as a host name does, not {name:?}"
        ));
    }
    if RESERVED_NAMES.contains(&name) {
        return Err(format!(
            "the word `{name}` has another meaning here; choose another name for the service"
        ));
    }
    Ok(())
}

/// Returns the closest valid name for a service that another tool, such as Compose, has named.
///
/// Such a name may have dots, which ours may not. If it is invalid for another reason, it gets a
/// prefix, and is cut so that the whole has at most the 40 characters of a `Name`.
pub fn service_name_for(other: &str) -> String {
    let name = other.replace('.', "-");
    if check_name(&name).is_ok() {
        return name;
    }
    format!("service-{name:.32}")
}

/// Reads one service, whose table begins at the byte offset `at`.
fn read_service(name: &str, at: usize, table: DeTable<'_>) -> Result<ServiceTable, TomlError> {
    let own_keys = toml_fields::field_names::<ServiceFields>();
    toml_fields::check_fields(&table, &[node_keys(), own_keys].concat())?;
    refuse_keys_for_once(&table)?;
    let dependencies_at = table.get("depends-on").map_or(at, |it| it.span().start);
    let nodes_at = table.get("nodes").map_or(at, |it| it.span().start);

    // Split the keys between the two types that read them.
    let (own, node): (DeTable<'_>, DeTable<'_>) = table
        .into_iter()
        .partition(|(key, _)| own_keys.contains(&&**key.get_ref()));
    let own: ServiceFields = toml_fields::read_fields(own)?;
    let node = toml_fields::read_fields(node).map_err(|error: TomlError| error.or_at(at));
    let ServiceNodeTable(node) = node?;
    if own.nodes == Some(0) {
        return Err(error_at(nodes_at, "expected from 1 to 64 nodes, not 0"));
    }

    Ok(ServiceTable {
        name: name.to_owned(),
        node,
        own,
        nodes: Nodes::default(),
        at,
        dependencies_at,
    })
}

/// Fails if a service with `once` has a key that only a lasting service may have.
fn refuse_keys_for_once(table: &DeTable<'_>) -> Result<(), TomlError> {
    let is_once = table.get("once").and_then(|it| it.get_ref().as_bool()) == Some(true);
    for key in table.keys() {
        if is_once && KEYS_OF_LASTING_SERVICES.contains(&&**key.get_ref()) {
            let what = format!(
                "expected no `{key}` next to `once`: such a service has one node, which is ready \
                 when it has exited with 0, and no fault hits it"
            );
            return Err(error_at(key.span().start, what));
        }
    }
    Ok(())
}

fn error_at(at: usize, what: impl std::fmt::Display) -> TomlError {
    TomlError::custom(what).or_at(at)
}

impl ServiceTable {
    /// An error about this service as a whole.
    pub(crate) fn error(&self, what: impl std::fmt::Display) -> TomlError {
        error_at(self.at, what)
    }
}

impl ManifestSchema {
    /// Checks the services against each other and the rest of the manifest, and stores them.
    /// `clients_at` is the offset of the key `client.services`, or of its table.
    pub(crate) fn set_services(
        &mut self,
        mut services: Vec<ServiceTable>,
        clients_at: usize,
    ) -> Result<(), TomlError> {
        if services.is_empty() {
            if !self.client.services.is_empty() {
                let what = "expected no `services`: this manifest has no [service.NAME]";
                return Err(error_at(clients_at, what));
            }
            return Ok(());
        }

        check_dependencies(&services)?;
        // A time limit that a service does not set comes from the top-level `[limits]`.
        for service in &mut services {
            service.own.limits = service.own.limits.or(&self.limits);
        }
        self.client.services =
            choose_client_services(self, &services).map_err(|what| error_at(clients_at, what))?;

        let first_service_at = services[0].at;
        self.service_tables = services;
        self.lay_out_services(&NodeCounts::new())
            .map_err(|what| error_at(first_service_at, what))
    }

    /// Numbers the nodes of all services. A count in `counts` overrides the service's `nodes`.
    pub(crate) fn lay_out_services(&mut self, counts: &NodeCounts) -> Result<(), String> {
        let to_stack_service = |table: &ServiceTable| {
            let duty = if table.own.once {
                Duty::Once
            } else if self.client.services.contains(&table.name) {
                Duty::Clients
            } else {
                Duty::Backend
            };
            let count = counts.get(&table.name).copied().or(table.own.nodes);
            let mut service = StackService::new(&table.name, duty, count.unwrap_or(1));
            service.depends_on.clone_from(&table.own.depends_on);
            service
        };
        let stack = Stack::new(self.service_tables.iter().map(to_stack_service).collect())?;

        let stack = Arc::new(stack);
        for (index, table) in self.service_tables.iter_mut().enumerate() {
            table.nodes = Nodes::InStack(Arc::clone(&stack), index);
        }
        self.stack = Some(stack);

        // Some users of this crate know nothing of services, and read only the fields `node` and
        // `nodes`. Give them a service that gets clients. `Stack::new` numbers such services first,
        // so node 1 belongs to one.
        if let Some(table) = self.service_table_of(1).cloned() {
            (self.node, self.nodes) = (table.node, table.nodes);
        }
        Ok(())
    }

    /// The services, if the manifest has any instead of `[node]`.
    pub fn stack(&self) -> Option<&Arc<Stack>> {
        self.stack.as_ref()
    }

    pub(crate) fn service_table_of(&self, node: u8) -> Option<&ServiceTable> {
        let name = &self.stack()?.service_of(node)?.name;
        self.service_tables.iter().find(|it| it.name == *name)
    }
}

/// Checks that each `depends-on` names existing services, and that they form no cycle.
fn check_dependencies(services: &[ServiceTable]) -> Result<(), TomlError> {
    for service in services {
        for name in &service.own.depends_on {
            find_service(services, name).map_err(|it| error_at(service.dependencies_at, it))?;
        }
    }

    // Remove the services that could start, one by one. Any that remain are in a cycle, or wait for
    // one.
    let mut waiting: Vec<&ServiceTable> = services.iter().collect();
    while let Some(index) = waiting
        .iter()
        .position(|it| first_dependency(it, &waiting).is_none())
    {
        waiting.remove(index);
    }
    let Some(&first) = waiting.first() else {
        return Ok(());
    };

    let cycle = follow_to_cycle(first, &waiting);
    let names: Vec<&str> = cycle.iter().map(|it| it.name.as_str()).collect();
    let what = format!(
        "`depends-on` has a circle, so none of its services could start: {} -> {}; remove one of \
         these steps",
        names.join(" -> "),
        names[0]
    );
    Err(error_at(cycle[0].dependencies_at, what))
}

/// Returns the first service in `waiting` on which `service` depends.
fn first_dependency<'a>(
    service: &ServiceTable,
    waiting: &[&'a ServiceTable],
) -> Option<&'a ServiceTable> {
    let mut waiting = waiting.iter().copied();
    waiting.find(|other| service.own.depends_on.contains(&other.name))
}

/// Returns the cycle that the dependencies of `from` lead to. There is always one, because each
/// service in `waiting` depends on another.
fn follow_to_cycle<'a>(
    from: &'a ServiceTable,
    waiting: &[&'a ServiceTable],
) -> Vec<&'a ServiceTable> {
    let mut path = vec![from];
    while let Some(next) = first_dependency(path[path.len() - 1], waiting) {
        if let Some(start) = path.iter().position(|it| it.name == next.name) {
            return path.split_off(start);
        }
        path.push(next);
    }
    path
}

pub(super) fn find_service<'a>(
    services: &'a [ServiceTable],
    name: &str,
) -> Result<&'a ServiceTable, String> {
    if let Some(service) = services.iter().find(|it| it.name == name) {
        return Ok(service);
    }

    let known: Vec<&str> = services.iter().map(|it| it.name.as_str()).collect();
    let remedy = match did_you_mean(name, &known) {
        Some(near) => format!("did you mean `{near}`?"),
        None if known.is_empty() => "this manifest has no [service.NAME]".to_owned(),
        None => format!("known: {}", known.join(", ")),
    };
    Err(format!("there is no service `{name}`; {remedy}"))
}

/// Returns the services that get clients: those that the manifest names, or else the service that
/// has a port and is no other's dependency.
fn choose_client_services(
    manifest: &ManifestSchema,
    services: &[ServiceTable],
) -> Result<Vec<String>, String> {
    let named = &manifest.client.services;
    for name in named {
        if find_service(services, name)?.own.once {
            return Err(format!("{name} runs only once, so it cannot get clients"));
        }
    }
    if !named.is_empty() {
        return Ok(named.clone());
    }

    // Guess. An *outermost* service has a port, and no other service depends on it.
    let lasting: Vec<&ServiceTable> = services.iter().filter(|it| !it.own.once).collect();
    let is_outermost = |service: &&ServiceTable| {
        let is_needed = |other: &ServiceTable| other.own.depends_on.contains(&service.name);
        !service.node.ports.is_empty() && !services.iter().any(is_needed)
    };
    let outermost: Vec<&ServiceTable> = lasting.iter().copied().filter(is_outermost).collect();
    let Some(likeliest) = outermost.last().or(lasting.last()) else {
        return Err("expected a service without `once`, which runs during the load".to_owned());
    };

    // A driver needs the right service, so an uncertain guess is an error. Without a driver, the
    // clients are the user's test commands. They name the services that they use, and the guess
    // only decides the value of `{address}` in them.
    let is_certain = outermost.len() == 1 || lasting.len() == 1;
    if manifest.client.has_driver() && !is_certain {
        return Err(format!(
            "missing field `services` under [client], which names those that get clients, as in \
             services = [\"{}\"]",
            likeliest.name
        ));
    }
    Ok(vec![likeliest.name.clone()])
}

#[cfg(test)]
mod tests;
