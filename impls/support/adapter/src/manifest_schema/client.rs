//! Parses the table `[client]` of a manifest. The table names either the user's own driver, or one
//! of Tribunal's built-in clients:
//!
//! ```text
//! command = ["python3", "{here}/driver.py"]     or     speaks = "postgres"
//! ```
//!
//! `ClientFields` has the keys as they are written. Its conversion to `ClientTable` refuses the
//! keys that do not apply, and gives a built-in client a command too: `tribunal driver postgres`.

// A key that is parsed must also be used or refused.
#![deny(dead_code, unused_variables)]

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
    /// The command that installs a missing program. It is only shown in an error, and never
    /// executed.
    pub needs: String,
    /// The Python modules that the driver imports, and that may be missing.
    pub modules: Vec<String>,
    /// True if the driver takes long texts in place of the numbers that workloads store.
    pub takes_large_values: bool,
    /// The workloads from which a soak chooses, if the manifest names them.
    pub workloads: Vec<String>,
    /// The services that get clients and final reads, if the manifest has services.
    pub services: Vec<String>,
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
            services: Vec::new(),
        }
    }
}

impl ClientTable {
    /// Returns whether the manifest has this table. Without it, the command is empty.
    pub fn has_driver(&self) -> bool {
        !self.command.0.is_empty()
    }

    /// The isolation level that the built-in client asks for, if its protocol has levels.
    pub fn promises(&self) -> Option<&'static str> {
        let access = self.speaks.as_ref()?;
        let accepted_keys = protocols::protocol(&access.speaks).ok()?.takes;
        let has_levels = accepted_keys.contains(&"isolation");
        has_levels.then(|| access.isolation.promises())
    }
}

/// All fields of `[client]`, for every kind of driver.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct ClientFields {
    /// The driver and its arguments: `["python3", "{here}/driver.py"]`. It runs in the folder of
    /// the run.
    command: Option<Command<GlobalTemplate>>,
    /// A built-in client, in place of `command`: `"postgres"`, `"redis"`, `"etcd"` or
    /// `"etcd-serializable"`.
    speaks: Option<ProtocolName>,
    /// The user of the built-in client for PostgreSQL or Redis. For PostgreSQL, the default is
    /// `"postgres"`.
    user: Option<String>,
    /// The password of the built-in client for PostgreSQL or Redis. By default, it comes from
    /// `PGPASSWORD` or `REDISCLI_AUTH`.
    password: Option<String>,
    /// The database of the PostgreSQL client; `"postgres"` by default.
    database: Option<String>,
    /// The isolation level that the PostgreSQL client asks for: `"read-committed"`,
    /// `"repeatable-read"` or, by default, `"serializable"`.
    isolation: Option<Isolation>,
    /// A statement that the PostgreSQL client sends at the end of every transaction.
    before_commit: Option<String>,
    /// Additional environment variables for the driver.
    #[serde(default)]
    environment: BTreeMap<String, GlobalTemplate>,
    /// The number of driver processes that share the clients, up to 64; 1 by default.
    processes: Option<Processes>,
    /// Advice that is shown if the driver's program or one of its modules is missing.
    #[serde(default)]
    needs: String,
    /// The modules that a Python driver imports: `["kazoo"]`. Tribunal looks for a `python3` that
    /// has them.
    #[serde(default)]
    modules: Vec<String>,
    /// `true` if the system can store long strings in place of numbers. The default is `false` for
    /// your own driver, and `true` for the built-in clients above.
    large_values: Option<bool>,
    /// The workloads from which a soak chooses: `["register", "set"]`. They also come first if
    /// several workloads fit `operations`.
    #[serde(default)]
    workloads: Vec<String>,
    /// The services that the workload calls: `["app"]`. The default is the service that has a port
    /// and is in no `depends-on`. If several qualify, a driver needs this key, and a test gets one
    /// of them.
    #[serde(default)]
    services: Vec<String>,
}

/// The value of `speaks`, resolved to its built-in client.
struct ProtocolName(&'static ClientProtocol);

parsed_from_text!(ProtocolName, |name| protocols::protocol(name).map(Self));

impl TryFrom<ClientFields> for ClientTable {
    type Error = String;

    fn try_from(fields: ClientFields) -> Result<ClientTable, String> {
        let ClientFields {
            command,
            speaks,
            user,
            password,
            database,
            isolation,
            before_commit,
            environment,
            processes,
            needs,
            modules,
            large_values,
            workloads,
            services,
        } = fields;
        let protocol = speaks.map(|name| name.0);

        let user = refuse_if_unused(protocol, "user", user)?;
        let password = refuse_if_unused(protocol, "password", password)?;
        let database = refuse_if_unused(protocol, "database", database)?;
        let isolation = refuse_if_unused(protocol, "isolation", isolation)?;
        let before_commit = refuse_if_unused(protocol, "before-commit", before_commit)?;
        if protocol.is_some() && !modules.is_empty() {
            return Err("expected no `modules`: they are for a driver in Python".to_owned());
        }

        let access = protocol.map(|protocol| Access {
            speaks: protocol.name.to_owned(),
            port: None,
            user,
            password,
            database,
            isolation: isolation.unwrap_or_default(),
            before_commit,
        });
        let usually_takes_large = protocol.is_some_and(|it| it.takes_large_values);
        Ok(ClientTable {
            command: driver_command(command, protocol)?,
            speaks: access,
            environment,
            processes: processes.unwrap_or(Processes(1)),
            needs,
            modules,
            takes_large_values: large_values.unwrap_or(usually_takes_large),
            workloads,
            services,
        })
    }
}

/// Returns the value of a key for built-in drivers, or an error if this driver would ignore it.
fn refuse_if_unused<T>(
    protocol: Option<&ClientProtocol>,
    key: &str,
    value: Option<T>,
) -> Result<Option<T>, String> {
    if value.is_none() {
        return Ok(None);
    }
    match protocol {
        Some(protocol) if protocol.takes.contains(&key) => Ok(value),
        Some(ClientProtocol { name, .. }) => Err(format!(
            "expected no `{key}`: the client for {name} does not use it"
        )),
        None => Err(format!(
            "expected `speaks` next to `{key}`; your own driver does not use it"
        )),
    }
}

/// The command that starts the user's driver, or the built-in one for a protocol.
fn driver_command(
    command: Option<Command<GlobalTemplate>>,
    protocol: Option<&ClientProtocol>,
) -> Result<Command<GlobalTemplate>, String> {
    match (command, protocol) {
        (Some(command), None) => Ok(command),
        (None, Some(protocol)) => {
            let words = ["{tribunal}", "driver", protocol.name].map(GlobalTemplate::parse);
            words.into_iter().collect::<Result<_, _>>().map(Command)
        }
        (Some(_), Some(_)) => Err("expected `command` or `speaks`, not both".into()),
        (None, None) => {
            let why = "missing field `command`, which starts a driver, or `speaks`, which names a \
                       known protocol, as in speaks = \"postgres\"";
            Err(why.to_owned())
        }
    }
}

impl ManifestSchema {
    /// The protocol of the built-in client, if the manifest chooses one with `speaks`.
    pub fn client_protocol(&self) -> Option<&'static protocols::ClientProtocol> {
        protocols::protocol(&self.client.speaks.as_ref()?.speaks).ok()
    }

    /// Adds the operations of a built-in driver if none are given, and checks those that are. An
    /// error has the key of the manifest that it points to, and its message.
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

        // A user's driver has no default operations, so the manifest or a model must name them.
        let Some(protocol) = self.client_protocol() else {
            let mut workloads = self.workloads.values();
            if self.operations.is_empty() && !workloads.any(WorkloadTable::has_own_operations) {
                let what = "missing field `operations`, which the driver performs, or a table \
                            [workload.NAME] with a `model`";
                return Err(("operations", what.to_owned()));
            }
            return Ok(());
        };

        // With an entry such as `"{set:cas}"`, a user can remove an operation by setting it to
        // `off`. This applies only to built-in drivers, because a user's driver may have an
        // operation of that name.
        self.operations.retain(|f| f != "off");

        let known = protocol.operations;
        if self.operations.is_empty() {
            // etcd's `compact` discards old revisions of all keys, also those that are not the
            // workload's. So a manifest must ask for it.
            let usual = known.iter().filter(|f| **f != "compact");
            self.operations = usual.map(|f| (*f).to_owned()).collect();
        }

        let mut given = self.operations.iter();
        if let Some(f) = given.find(|f| !known.contains(&f.as_str())) {
            let (name, known) = (protocol.name, known.join(", "));
            let what = format!("the client for {name} does not support {f:?}; it supports {known}");
            return Err(("operations", what));
        }

        let demanded = protocol.demanded_operations.iter();
        self.operations.extend(demanded.map(|f| (*f).to_owned()));
        Ok(())
    }
}
