//! `[client]`: a driver, or a known protocol.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{Command, ManifestSchema, Processes, WorkloadTable};
use crate::shipped::protocols::{self, Access, ClientProtocol, Isolation};
use crate::template::GlobalTemplate;
use crate::toml_fields::parsed_from_text;

/// The client of a system.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "ClientFields")]
pub struct ClientTable {
    /// The driver and its arguments.
    pub command: Command<GlobalTemplate>,
    /// The protocol and the login, if the driver is built in.
    pub speaks: Option<Access>,
    /// Additional environment variables.
    pub environment: BTreeMap<String, GlobalTemplate>,
    /// The number of driver processes. Clients are distributed over them.
    pub processes: Processes,
    /// The command that installs a missing program.
    pub needs: String,
    /// The Python modules that the driver imports, and that may be missing.
    pub modules: Vec<String>,
    /// Whether it takes long texts in place of the numbers that workloads store.
    pub takes_large_values: bool,
    /// The workloads from which a soak draws, if the manifest names them.
    pub workloads: Vec<String>,
}

/// No client.
impl Default for ClientTable {
    fn default() -> ClientTable {
        ClientTable {
            command: Command(Vec::new()),
            speaks: None,
            environment: BTreeMap::new(),
            processes: Processes(1),
            needs: String::new(),
            modules: Vec::new(),
            takes_large_values: false,
            workloads: Vec::new(),
        }
    }
}

impl ClientTable {
    /// Whether the manifest has this table. Otherwise its command is empty.
    pub fn has_driver(&self) -> bool {
        !self.command.0.is_empty()
    }

    /// The isolation level that transactions must have, if it is known.
    pub fn promises(&self) -> Option<&'static str> {
        let access = self.speaks.as_ref()?;
        let takes = protocols::protocol(&access.speaks).ok()?.takes;
        let is_asked = takes.contains(&"isolation");
        is_asked.then(|| access.isolation.promises())
    }
}

/// All fields of `[client]`, for every kind of driver.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct ClientFields {
    command: Option<Command<GlobalTemplate>>,
    speaks: Option<ProtocolName>,
    user: Option<String>,
    password: Option<String>,
    database: Option<String>,
    isolation: Option<Isolation>,
    #[serde(default)]
    environment: BTreeMap<String, GlobalTemplate>,
    processes: Option<Processes>,
    #[serde(default)]
    needs: String,
    #[serde(default)]
    modules: Vec<String>,
    large_values: Option<bool>,
    #[serde(default)]
    workloads: Vec<String>,
}

struct ProtocolName(&'static ClientProtocol);

parsed_from_text!(ProtocolName, |name| protocols::protocol(name).map(Self));

impl TryFrom<ClientFields> for ClientTable {
    type Error = String;

    fn try_from(fields: ClientFields) -> Result<ClientTable, String> {
        let given = [
            ("user", fields.user.is_some()),
            ("password", fields.password.is_some()),
            ("database", fields.database.is_some()),
            ("isolation", fields.isolation.is_some()),
        ];
        let takes = fields.speaks.as_ref().map_or(&[][..], |it| it.0.takes);
        let is_unused = |(name, given): &&(&str, bool)| *given && !takes.contains(name);
        if let Some((name, _)) = given.iter().find(is_unused) {
            return Err(match fields.speaks.map(|it| it.0.name) {
                Some(known) => {
                    format!("expected no `{name}`: the client for {known} does not use it")
                }
                None => {
                    format!("expected `speaks` next to `{name}`; your own driver does not use it")
                }
            });
        }
        if fields.speaks.is_some() && !fields.modules.is_empty() {
            return Err("expected no `modules`: they are for a driver in Python".to_owned());
        }

        let protocol = fields.speaks.as_ref().map(|it| it.0);
        let usually_takes_large = protocol.is_some_and(|it| it.takes_large_values);
        let (command, speaks) = match (fields.command, fields.speaks) {
            (Some(command), None) => (command, None),
            (None, Some(ProtocolName(known))) => {
                let words = ["{tribunal}", "driver", known.name].map(GlobalTemplate::parse);
                let access = Access {
                    speaks: known.name.to_owned(),
                    port: None,
                    user: fields.user,
                    password: fields.password,
                    database: fields.database,
                    isolation: fields.isolation.unwrap_or_default(),
                };
                let words: Result<_, String> = words.into_iter().collect();
                (Command(words?), Some(access))
            }
            (Some(_), Some(_)) => return Err("expected `command` or `speaks`, not both".into()),
            (None, None) => {
                let why = "missing field `command`, which starts a driver, or `speaks`, which names a \
                           known protocol, as in speaks = \"postgres\"";
                return Err(why.to_owned());
            }
        };
        Ok(ClientTable {
            command,
            speaks,
            environment: fields.environment,
            processes: fields.processes.unwrap_or(Processes(1)),
            needs: fields.needs,
            modules: fields.modules,
            takes_large_values: fields.large_values.unwrap_or(usually_takes_large),
            workloads: fields.workloads,
        })
    }
}

impl ManifestSchema {
    /// Adds the operations of a built-in driver if none are given, and checks those that are.
    pub(crate) fn check_operations(&mut self) -> Result<(), (&'static str, String)> {
        if !self.client.has_driver() {
            let field = match (self.operations.is_empty(), self.workloads.is_empty()) {
                (true, true) => return Ok(()),
                (false, _) => "operations",
                (true, false) => "workload",
            };
            let what = "missing table [client], whose driver performs the operations";
            return Err((field, what.to_owned()));
        }

        let speaks = self.client.speaks.as_ref();
        let Some(protocol) = speaks.and_then(|it| protocols::protocol(&it.speaks).ok()) else {
            let mut workloads = self.workloads.values();
            if self.operations.is_empty() && !workloads.any(WorkloadTable::has_own_operations) {
                let what = "missing field `operations`, which the driver performs, or a table \
                            [workload.NAME] with a `model`";
                return Err(("operations", what.to_owned()));
            }
            return Ok(());
        };
        let known = protocol.operations;
        if self.operations.is_empty() {
            // A compaction also hits the keys of others, so a manifest must ask for it.
            let usual = known.iter().filter(|f| **f != "compact");
            self.operations = usual.map(|f| (*f).to_owned()).collect();
        }
        let mut given = self.operations.iter();
        let unknown = given.find(|f| !known.contains(&f.as_str()));
        unknown.map_or(Ok(()), |f| {
            let (name, known) = (protocol.name, known.join(", "));
            let what = format!("the client for {name} does not support {f:?}; it supports {known}");
            Err(("operations", what))
        })
    }
}
