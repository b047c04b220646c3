//! Reads a `system.toml`, which describes how the nodes of a system start, when they are ready, and
//! which program is the client. Errors have a line and a column. Unknown fields are refused, so
//! that no option is silently ignored.
//!
//! A manifest has one of three sources, and `parse` does the work for all of them:
//!
//! | source | constructor |
//! |---|---|
//! | the user's file | `read`, `read_with` |
//! | the user's file, with the services of a Compose file | `read_with_services` |
//! | a text that is *shipped* inside Tribunal, such as that for etcd | `shipped`, `shipped_with` |
//!
//! *Chosen* settings are those of `--set`, which override the defaults in the file. The `with_…`
//! methods return a changed copy of a manifest.
//!
//! The other methods turn the manifest's commands into command lines. They fill in placeholders
//! such as `{address}`, and look for programs. Each service has its own folders for programs, and a
//! manifest with a single `[node]` counts as one service. A method that is given neither a service
//! nor a node uses `client_service`, the service to which clients send their requests.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use crate::manifest_schema::{
    Command, LimitsTable, ManifestSchema, NodeCounts, add_compose_services,
    expand_shipped_services, take_services,
};
use crate::secrets;
use crate::service::Service;
use crate::settings::{Settings, apply_settings, check_chosen};
use crate::shipped::{self, MANIFESTS};
use crate::system::{Capability, CommandLine, NodePlan};
use crate::template::{Template, TemplateContext};
use crate::toml_fields::{self, TomlError, line_and_column};

/// The name of the file in the folder of a system.
pub const FILE: &str = "system.toml";

const VERSION: u32 = 1;

/// The value of `compose_services` for a manifest without a Compose file.
const NO_COMPOSE_SERVICES: &str = "";

/// The folder within a run that holds the files of a built-in manifest.
pub(crate) const SHIPPED_FOLDER: &str = "system";

/// The description of a system.
#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    /// The absolute path of the file, or the name of a built-in manifest.
    pub path: PathBuf,
    /// The manifest's folder, for which the placeholder `{here}` stands. If a built-in manifest has
    /// further files, each run gets a copy of them, and this path is relative to the run's folder.
    pub here: PathBuf,
    /// The fields of the file.
    pub says: ManifestSchema,
}

impl Manifest {
    /// Returns whether a system is given as a path instead of a name.
    pub fn is_file(name: &str) -> bool {
        name.contains('/')
            || [".", ".."].contains(&name)
            || [".toml", ".yaml", ".yml"]
                .iter()
                .any(|end| name.ends_with(end))
    }

    /// Reads a manifest, given its path or its folder. The error is one line with the position.
    pub fn read(path: &Path) -> Result<Manifest, String> {
        Manifest::read_with(path, &Settings::new())
    }

    /// Like [`Manifest::read`], with chosen settings. A setting that does not exist is an error.
    pub fn read_with(path: &Path, chosen: &Settings) -> Result<Manifest, String> {
        let file = match path.is_dir() {
            true => path.join(FILE),
            false => path.to_owned(),
        };
        let unreadable = |error| format!("{}: {error}", file.display());
        let text = std::fs::read_to_string(&file).map_err(unreadable)?;
        let says = parse_without_compose(&file, &text, chosen)?;
        let path = file.canonicalize().map_err(unreadable)?;
        secrets::declare_public(&path.to_string_lossy());
        let here = path.parent().unwrap_or(Path::new("/")).to_owned();
        Ok(Manifest { path, here, says })
    }

    /// Parses the text of a manifest that has the key `compose`, for a caller that has already read
    /// the Compose file. `services` has a table `[service.NAME]` for each service in that file. A
    /// chosen setting need not be declared, because it may be a variable of the Compose file.
    pub fn read_with_services(
        file: &Path,
        text: &str,
        services: &str,
        chosen: &Settings,
    ) -> Result<Manifest, String> {
        let says = parse(text, services, chosen).map_err(|error| error.in_file(file, text))?;

        // Resolve only the folder: for a symbolic link, Compose uses the link's folder, not its
        // target's.
        let unreadable = |error| format!("{}: {error}", file.display());
        let whole = std::path::absolute(file).map_err(unreadable)?;
        let here = whole
            .parent()
            .unwrap_or(Path::new("/"))
            .canonicalize()
            .map_err(unreadable)?;
        let path = here.join(file.file_name().unwrap_or_default());
        secrets::declare_public(&path.to_string_lossy());
        Ok(Manifest { path, here, says })
    }

    /// The built-in manifest for a third-party system, if there is one.
    pub fn shipped(name: &str) -> Option<Result<Manifest, String>> {
        Manifest::shipped_with(name, &Settings::new())
    }

    /// Like [`Manifest::shipped`], with chosen settings.
    pub fn shipped_with(name: &str, chosen: &Settings) -> Option<Result<Manifest, String>> {
        let (name, text) = MANIFESTS.iter().find(|(known, _)| *known == name)?;
        let path = PathBuf::from(name);
        let says = parse_without_compose(&path, text, chosen);
        let has_files = !shipped::files_of(name).is_empty();
        // A manifest without files never uses `{here}`, so any existing folder will do.
        let here = PathBuf::from(if has_files { SHIPPED_FOLDER } else { "/" });
        Some(says.map(|says| Manifest { path, here, says }))
    }

    /// Writes the further files of a built-in manifest into the folder of a run.
    pub(crate) fn supply_files(&self, run: &Path) -> Result<(), String> {
        write_shipped_files(&self.path.to_string_lossy(), &run.join(&self.here))?;
        for service in &self.says.service_tables {
            // The key `from` names the built-in system whose manifest the service copies.
            if let Some(system) = &service.own.from {
                write_shipped_files(system, &run.join(SHIPPED_FOLDER).join(&service.name))?;
            }
        }
        Ok(())
    }

    /// Returns a copy of the manifest with other node counts for some of its services.
    pub fn with_node_counts(&self, counts: &NodeCounts) -> Result<Manifest, String> {
        let mut manifest = self.clone();
        // A *stack* is the list of services, in a manifest that has them instead of `[node]`.
        if self.says.stack().is_some() {
            manifest.says.lay_out_services(counts)?;
        }
        Ok(manifest)
    }

    /// Formats an error that the caller has found in a top-level field or table, with the field's
    /// position.
    pub fn mistake(&self, field: &str, what: impl Display) -> String {
        let text = std::fs::read_to_string(&self.path).unwrap_or_default();
        let (line, column) = line_and_column(&text, field_offset(&text, field).unwrap_or(0));
        format!("{}:{line}:{column}: {what}", self.path.display())
    }

    /// The optional capabilities of the system.
    pub fn capabilities(&self) -> &'static [Capability] {
        Manifest::capabilities_of(&self.says.services().collect::<Vec<_>>())
    }

    /// The optional capabilities that any of these services has.
    pub fn capabilities_of(services: &[Service<'_>]) -> &'static [Capability] {
        use Capability::{Leader, Membership, Upgrade};
        // The result is a static slice, so every combination is spelt out.
        match (
            services.iter().any(|service| service.leader.is_some()),
            services
                .iter()
                .any(|service| service.membership().is_some()),
            services.iter().any(|service| service.upgrade.is_some()),
        ) {
            (false, false, false) => &[],
            (false, false, true) => &[Upgrade],
            (false, true, false) => &[Membership],
            (false, true, true) => &[Membership, Upgrade],
            (true, false, false) => &[Leader],
            (true, false, true) => &[Leader, Upgrade],
            (true, true, false) => &[Leader, Membership],
            (true, true, true) => &[Leader, Membership, Upgrade],
        }
    }

    /// Returns a copy of the manifest with some settings changed.
    pub(crate) fn with_settings(&self, changed: &Settings) -> Result<Manifest, String> {
        let mut chosen = self.says.settings.clone();
        chosen.extend(changed.clone());
        let text = &self.says.text;
        let says = match &*self.says.compose_services {
            NO_COMPOSE_SERVICES => parse_without_compose(&self.path, text, &chosen)?,
            services => {
                parse(text, services, &chosen).map_err(|it| it.in_file(&self.path, text))?
            }
        };
        let reparsed = Manifest {
            says,
            ..self.clone()
        };

        // Parsing the text again has reset the node counts, so restore them.
        let services = self.says.services().filter_map(Service::in_stack);
        reparsed.with_node_counts(&services.map(|it| (it.name.clone(), it.count)).collect())
    }

    /// The values of the placeholders for a node.
    pub fn context<'a>(&'a self, plan: &'a NodePlan) -> TemplateContext<'a> {
        TemplateContext {
            plan: Some(plan),
            here: &self.here,
            nodes: Some(self.says.service_of(plan.node).nodes),
        }
    }

    /// Finds the program of a command. The program is the same for all nodes, because the
    /// placeholders of a node are not filled in its name.
    #[doc(hidden)] // only for programs of earlier releases
    pub fn program_of(&self, command: &Command<Template>) -> Result<PathBuf, String> {
        self.command_program(self.says.client_service(), command)
    }

    /// The files of the programs that the nodes of a service run. Programs that are not found are
    /// left out.
    pub fn program_files(&self, service: Service<'_>) -> Vec<PathBuf> {
        let Some(program) = service.program() else {
            return Vec::new();
        };
        // The key `programs` lists the other programs that the node's command starts.
        let others = program.programs.iter();
        let others = others.flat_map(|name| self.service_program(service, name));
        let main = self.command_program(service, &program.command);
        main.into_iter().chain(others).collect()
    }

    /// Like [`Manifest::program_of`], for a command of this service.
    pub(crate) fn command_program(
        &self,
        service: Service<'_>,
        command: &Command<Template>,
    ) -> Result<PathBuf, String> {
        let name = command.0[0].fill_without_node(&self.here);
        self.service_program(service, &name)
    }

    /// Returns a copy of the manifest in which these limits override those of every service.
    pub fn with_limits(&self, limits: &LimitsTable) -> Manifest {
        let mut manifest = self.clone();
        let says = &mut manifest.says;
        says.limits = limits.or(&says.limits);
        for service in &mut says.service_tables {
            service.own.limits = limits.or(&service.own.limits);
        }
        manifest
    }

    /// The variables that the manifest sets for the program of a node.
    pub fn node_environment(&self, plan: &NodePlan) -> BTreeMap<String, String> {
        let program = self.says.service_of(plan.node).program();
        let variables = program.iter().flat_map(|it| &it.environment);
        let filled = variables.map(|(name, value)| (name.clone(), value.fill(self.context(plan))));
        filled.collect()
    }

    /// Fills in a command's placeholders for a node. The program is empty if it is not found.
    pub fn command_line(&self, command: &Command<Template>, plan: &NodePlan) -> CommandLine {
        let service = self.says.service_of(plan.node);
        let arguments = command.0[1..].iter();
        CommandLine {
            program: self.command_program(service, command).unwrap_or_default(),
            arguments: arguments
                .flat_map(|word| word.fill_arguments(self.context(plan)))
                .collect(),
            environment: service.path_variable(&self.here).into_iter().collect(),
        }
    }

    /// `PATH` and its value for drivers and tests, if the manifest adds folders to it.
    pub fn path_variable(&self) -> Option<(String, String)> {
        self.says.client_service().path_variable(&self.here)
    }

    /// The folders that are searched for the programs of drivers and tests. Those of the key `path`
    /// come first. If a pattern such as `postgresql/*/bin` matches several, the newest version
    /// leads. The folders of `PATH` come last, or where that key has `$PATH`.
    pub fn path(&self) -> Vec<PathBuf> {
        self.says.client_service().search_path(&self.here)
    }

    /// Finds a program by name, in the folders of `path`. A name with a slash is relative to the
    /// manifest's folder instead. The error for a missing program includes `needs`, the command
    /// that installs it, unless that is empty.
    pub fn program(&self, name: &str, needs: &str) -> Result<PathBuf, String> {
        self.find_program(self.says.client_service(), name, needs)
    }

    /// Like [`Manifest::program`], with the folders and the `needs` of a service.
    pub(crate) fn service_program(
        &self,
        service: Service<'_>,
        name: &str,
    ) -> Result<PathBuf, String> {
        self.find_program(service, name, service.needs)
    }

    fn find_program(
        &self,
        service: Service<'_>,
        name: &str,
        needs: &str,
    ) -> Result<PathBuf, String> {
        let candidates = || {
            service
                .search_path(&self.here)
                .into_iter()
                .map(|it| it.join(name))
        };
        let found = match name.contains('/') {
            true => Some(self.here.join(name)).filter(|path| path.exists()),
            false => candidates().find(|path| path.is_file()),
        };
        found.ok_or_else(|| {
            let hint = match needs {
                _ if name.contains('/') => "expected the path of a program".to_owned(),
                "" => "install it, or correct its command".to_owned(),
                needs => format!("install it: {needs}"),
            };
            let file = self.path.display();
            format!("{file}: the program `{name}` was not found; {hint}")
        })
    }
}

fn write_shipped_files(system: &str, folder: &Path) -> Result<(), String> {
    for (name, text) in shipped::files_of(system) {
        let path = folder.join(name);
        let wrote = std::fs::create_dir_all(folder).and_then(|()| std::fs::write(&path, text));
        wrote.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    Ok(())
}

/// Like `parse`, for a manifest without a Compose file. Every chosen setting must then be declared
/// in the manifest. Errors name `file`.
fn parse_without_compose(
    file: &Path,
    text: &str,
    chosen: &Settings,
) -> Result<ManifestSchema, String> {
    check_chosen(file, text, chosen)?;
    parse(text, NO_COMPOSE_SERVICES, chosen).map_err(|error| error.in_file(file, text))
}

/// Parses a manifest, and checks that its parts fit together. `compose_services` is further TOML,
/// with a table `[service.NAME]` for each service of the manifest's Compose file.
fn parse(
    text: &str,
    compose_services: &str,
    chosen: &Settings,
) -> Result<ManifestSchema, TomlError> {
    // First complete the raw TOML: add the services of the Compose file, copy the keys of each
    // built-in manifest that a service names with `from`, and fill in the settings.
    let mut fields = toml_fields::parse(text)?;
    add_compose_services(&mut fields, compose_services)?;
    expand_shipped_services(&mut fields)?;
    secrets::declare_public(text);
    secrets::places::declare_chosen(&fields, chosen);
    apply_settings(&mut fields, chosen)?;

    // Read the `[service.NAME]` tables apart from the rest. `set_services` joins them again.
    let services = take_services(&mut fields)?;
    let mut says: ManifestSchema = toml_fields::read_fields(fields)?;
    says.compose_services = compose_services.to_owned();

    // Most checks return the name of the wrong field and a message. Find that field's position.
    let at_field = |(field, what)| TomlError {
        what,
        at: field_offset(text, field),
    };

    if says.version != VERSION {
        let what = format!("expected version = {VERSION}, not {}", says.version);
        return Err(at_field(("version", what)));
    }
    says.check_secrets().map_err(at_field)?;
    says.check_operations().map_err(at_field)?;
    // The position for errors about `client.services`: that key, or else its table.
    let clients_at = field_offset(text, "services").or_else(|| field_offset(text, "client"));
    says.set_services(services, clients_at.unwrap_or(0))?;
    says.check_service_tables()?;

    // Lists of host names or of ports imply a number of nodes, unless the file states one.
    let states_node_count = field_offset(text, "nodes").is_some();
    says.name_nodes(states_node_count).map_err(at_field)?;
    says.apply_localhost_ports(states_node_count)
        .map_err(at_field)?;
    says.check().map_err(at_field)?;

    says.text = text.to_owned();
    // Without a `level` of its own, the manifest takes the isolation level that its client
    // promises.
    let promised = says.client.promises();
    says.level = says.level.or(promised.map(str::to_owned));
    Ok(says)
}

/// The byte offset of the first key or table with this name, for the position in an error.
fn field_offset(text: &str, field: &str) -> Option<usize> {
    let mut at = 0;
    for line in text.split_inclusive('\n') {
        let name = line.trim_start_matches([' ', '\t', '[']);
        let behind = name.strip_prefix(field).map(str::trim_start);
        if behind.is_some_and(|behind| behind.starts_with(['=', ']'])) {
            return Some(at + line.len() - name.len());
        }
        at += line.len();
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE: &str = r#"
version = 1
name = "mykv"
operations = ["read", "write"]

[node]
command = ["sh", "-c", "serve {address}"]
ports = [7000]
ready = { http = "7000/health" }

[client]
command = ["sh", "{here}/driver"]
"#;

    fn read(text: &str) -> Result<Manifest, String> {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join(FILE), text).unwrap();
        let read = Manifest::read(folder.path());
        read.map_err(|error| error.rsplit('/').next().unwrap().to_owned())
    }

    #[test]
    fn omitted_fields_have_their_defaults() {
        let says = read(WHOLE).unwrap().says;
        assert_eq!((says.nodes.count(), says.client.processes.0), (3, 1));
        assert_eq!(says.node.leader, None);
    }

    #[test]
    fn every_mistake_has_its_place() {
        let known = crate::shipped::protocols::PROTOCOLS
            .each_ref()
            .map(|it| it.name);
        let misspelt = format!(
            "system.toml:12:10: expected one of {}, not \"postgers\"; did you mean \"postgres\"?",
            known.join(", ")
        );
        for (from, to, expected) in [
            (
                "version = 1",
                "version = 2",
                "system.toml:2:1: expected version = 1, not 2",
            ),
            (
                "\"mykv\"",
                "\"my kv\"",
                "system.toml:3:8: expected a name of",
            ),
            (
                "[7000]",
                "[]",
                "system.toml:8:9: expected at least one port",
            ),
            ("[7000]", "[70000]", "system.toml:8:10: invalid value"),
            (
                "[7000]",
                "[7000]\ndamage = [\"wal[a\"]",
                "system.toml:9:11: expected files within",
            ),
            (
                "{address}",
                "{adress}",
                "system.toml:7:24: unknown placeholder `{adress}`",
            ),
            (
                "{here}/driver",
                "{node}",
                "system.toml:12:18: expected no placeholder here",
            ),
            ("http =", "ftp =", "system.toml:9:11: unknown field `ftp`"),
            (
                "ports = [7000]",
                "",
                "system.toml:6:1: missing field `ports`",
            ),
            (
                "[client]",
                "[limits]\nprobe = \"5\"\n\n[client]",
                "system.toml:12:9: expected a time such as \"90s\"",
            ),
            (
                "command = [\"sh\", \"{here}/driver\"]",
                "speaks = \"postgers\"",
                &*misspelt,
            ),
            (
                "command = [\"sh\", \"{here}/driver\"]",
                "speaks = \"etcd\"\nuser = \"me\"",
                "system.toml:11:1: expected no `user`",
            ),
            (
                "[client]",
                "[client]\nisolation = \"serializable\"",
                "system.toml:11:1: expected `speaks` next to `isolation`",
            ),
            (
                "operations = [\"read\", \"write\"]",
                "",
                "system.toml:1:1: missing field `operations`",
            ),
            (
                "[node]",
                "nodes = 65\n[node]",
                "system.toml:6:9: expected from 1 to 64 nodes, not 65",
            ),
            (
                "[client]",
                "[test]\nparallel = 2\n[client]",
                "system.toml:11:2: missing field `command`, `folder` or `finally`",
            ),
            (
                "[client]",
                "[cluster]\nhosts = [\"n2\", \"db\"]\n[client]",
                "system.toml:12:1: `n2` would name two nodes",
            ),
            (
                "[client]",
                "[cluster]\nsetup = [[\"sh\", \"{adress}\"]]\n[client]",
                "system.toml:12:17: unknown placeholder",
            ),
            (
                "[client]",
                "[upgrade]\nto = { version = \"B\" }\n[client]",
                "system.toml:12:1: there is no setting `version`",
            ),
            (
                "[client]",
                "[clients]",
                "system.toml:11:2: unknown field `clients`",
            ),
        ] {
            let error = read(&WHOLE.replace(from, to)).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn the_operations_of_a_built_in_client_need_not_be_listed() {
        let speaks = WHOLE.replace(
            "command = [\"sh\", \"{here}/driver\"]",
            "speaks = \"postgres\"",
        );
        let operations = |line: &str| {
            let text = speaks.replace("operations = [\"read\", \"write\"]", line);
            read(&text).map(|manifest| manifest.says.operations.join(" "))
        };
        assert_eq!(operations("").unwrap(), "txn read write cas transfer scan");
        assert_eq!(operations("operations = [\"cas\"]").unwrap(), "cas");
        assert_eq!(operations("operations = ['cas', 'off']").unwrap(), "cas");
        let error = operations("operations = [\"enqueue\"]").unwrap_err();
        assert!(
            error.starts_with("system.toml:4:1: the client for postgres does not support"),
            "{error}"
        );
    }

    #[test]
    fn the_newest_version_of_a_program_is_taken() {
        let folder = tempfile::tempdir().unwrap();
        for version in ["9.6", "15", "14"] {
            let bin = folder.path().join(version).join("bin");
            std::fs::create_dir_all(&bin).unwrap();
            std::fs::write(bin.join("serve"), "").unwrap();
        }
        let path = format!(
            "ports = [7000]\npath = [\"{}/*/bin\"]",
            folder.path().display()
        );
        let manifest = read(&WHOLE.replace("ports = [7000]", &path)).unwrap();
        let found = manifest.program("serve", "").unwrap();
        assert!(found.ends_with("15/bin/serve"), "{found:?}");
        assert!(manifest.program("sh", "").is_ok());
    }

    #[test]
    fn a_manifest_says_where_the_usual_path_comes() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["sh", "serve"] {
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        let is_own = |before: &str, name: &str| {
            let own = folder.path().display();
            let path = format!("ports = [7000]\npath = [{before}\"{own}\"]");
            let manifest = read(&WHOLE.replace("ports = [7000]", &path)).unwrap();
            let found = manifest.program(name, "").unwrap();
            found.starts_with(folder.path())
        };

        assert!(is_own("", "sh"));
        assert!(!is_own("\"$PATH\", ", "sh"));
        assert!(is_own("\"$PATH\", ", "serve"));
    }

    const ELSEWHERE: &str = r#"
version = 1
name = "theirs"
operations = ["read", "write"]

[nodes]
n1 = "10.0.0.1"
n2 = "localhost:7002"

[node]
ports = [7000]
start = ["sh", "start", "{node}"]
kill = ["sh", "kill", "{node}"]

[fault.storm]
install = ["sh", "storm", "{peers}"]
heal = ["sh", "sun"]

[client]
command = ["sh", "driver"]
"#;

    #[test]
    fn nodes_that_run_elsewhere_have_addresses_and_commands() {
        let says = read(ELSEWHERE).unwrap().says;
        let places = [1, 2, 3].map(|node| says.nodes.place(node));
        let shown = places.map(|place| place.map(|place| (&*place.host, place.port)));
        let expected = [
            Some(("10.0.0.1", None)),
            Some(("localhost", Some(7002))),
            None,
        ];
        assert_eq!(shown, expected);
        assert!(says.program().is_none());
        let is_of_nodes = |text: &str| {
            let says = read(&ELSEWHERE.replace("\"sun\"", text)).unwrap().says;
            says.faults.values().all(|fault| fault.is_of_nodes())
        };
        assert!(!is_of_nodes("\"{n1}\"") && is_of_nodes("\"{address}\""));
    }

    #[test]
    fn a_key_that_does_not_fit_local_or_remote_nodes_is_refused_with_its_place() {
        let here = WHOLE.replace("ports =", "kill = [\"sh\"]\nports =");
        let lone = ELSEWHERE.replace("kill =", "pause =");
        let no_table = ELSEWHERE.replace("[nodes]\nn1 = \"10.0.0.1\"\nn2 = \"localhost:7002\"", "");
        let both = WHOLE.replace("[node]", "[nodes]\nn1 = \"10.0.0.1\"\n[node]");
        let gap = ELSEWHERE.replace("n2 =", "n3 =");
        let no_port = ELSEWHERE.replace("ports = [7000]\n", "");
        let signal = ELSEWHERE.replace("kill =", "stop = \"SIGINT\"\nkill =");
        let command = WHOLE.replace("ports =", "stop = [\"sh\"]\nports =");
        for (text, expected) in [
            (
                &here,
                "system.toml:6:1: expected no `kill` next to `command`",
            ),
            (&lone, "system.toml:10:1: missing field `resume`"),
            (&no_table, "system.toml:8:2: missing field `command`"),
            (&both, "system.toml:6:2: expected no addresses"),
            (&gap, "system.toml:6:1: expected an address for n2"),
            (
                &no_port,
                "system.toml:10:2: expected `ports`, or a port in the address",
            ),
            (&signal, "system.toml:10:1: expected `stop` to be a command"),
            (&command, "system.toml:6:1: expected `stop` to be a signal"),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn each_key_of_the_other_kind_of_node_is_refused_by_its_name() {
        for line in [
            "advertises = false",
            "messages = \"lines\"",
            "environment = {}",
            "files = {}",
            "user = \"me\"",
            "damage = []",
            "programs = []",
            "path = []",
            "restarts = \"on-failure\"",
            "prepare = []",
            "on-first-node = {}",
            "on-restart = {}",
            "log-never = []",
            "log-sometimes = []",
        ] {
            let (key, _) = line.split_once(' ').unwrap();
            let text = ELSEWHERE.replace("[node]", &format!("[node]\n{line}"));
            let error = read(&text).unwrap_err();
            assert!(error.ends_with(&format!("`{key}` needs it")), "{error}");
        }

        for key in ["start", "kill", "pause", "resume"] {
            let text = WHOLE.replace("[node]", &format!("[node]\n{key} = [\"sh\"]"));
            let error = read(&text).unwrap_err();
            assert!(error.contains(&format!("no `{key}` next to")), "{error}");
        }
    }

    #[test]
    fn localhost_ports_give_the_nodes_and_the_ports_of_their_probes() {
        let with =
            |ports| read(&WHOLE.replace("ports = [7000]", &format!("localhost-ports = {ports}")));

        let says = with("[[80, 7000], [81, 7001]]").unwrap().says;
        assert_eq!(says.nodes.count(), 2);
        let probe = says.node.ready.for_node(says.localhost_ports().unwrap(), 2);
        assert_eq!(probe.port(), Some(7001));

        for (ports, expected) in [
            ("[]", "1 to 64 nodes"),
            ("[7000, 0]", "each from 1"),
            ("[7000, 70000]", "a port or a list of ports"),
            ("[7000, 7000]", "7000 twice"),
            ("[7000, [7001, 7002]]", "the same number"),
            ("[7001, 7002]", "the port 7000 here"),
            ("[7000]\nports = [7000]", "no `ports` next to"),
        ] {
            let error = with(ports).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_missing_program_is_named_with_how_to_get_it() {
        let manifest = read(WHOLE).unwrap();
        assert!(manifest.program("sh", "").is_ok());
        let error = manifest
            .program("no-such-program", "apt install x")
            .unwrap_err();
        assert!(
            error.ends_with("was not found; install it: apt install x"),
            "{error}"
        );
    }
}
