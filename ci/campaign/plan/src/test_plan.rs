//! Finds the user's tests for a run: programs that use the system under faults, and report through
//! their exit codes. `TestPlan::find` returns their commands, each with the time at which it runs.
//!
//! The main commands come from the first of these sources that exists:
//!
//! 1. the command line, as in `tribunal run mykv -- ./test.sh {address}`;
//! 2. `command` in the manifest's table `[test]`;
//! 3. `folder` in that table;
//! 4. the images of the system's containers.
//!
//! The last two are *Antithesis templates*: folders of commands in the format of the testing
//! service Antithesis. The module `template` reads them. The type `Template` is unrelated. It is
//! one word of a command, with placeholders such as `{address}`.

mod template;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tribunal_adapter::Manifest;
use tribunal_adapter::manifest_schema::{Command, TestTable, container_command};
use tribunal_adapter::settings::fill_text;
use tribunal_adapter::template::Template;
use tribunal_catalog::SystemInfo;
use tribunal_containers::HELPER_COMMAND;
use tribunal_terminal::exit::usage;

use super::load::{ClientLimits, LoadPlan, test_limits, test_table};
use super::system::SystemPlan;

/// The role of a command, which decides when it runs. In an Antithesis template, the start of a
/// file's name gives its role, as in `parallel_driver_write.sh`. Only the first two roles are
/// Tribunal's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestRole {
    /// An ordinary test, from source 1 or 2. Runs repeatedly, and again after the heal.
    Command,
    /// The key `finally` of `[test]`. Runs once after the heal, whatever the results of the other
    /// commands. That sets it apart from Antithesis's `Finally`.
    Audit,
    /// Runs once, before all other commands.
    First,
    /// Runs repeatedly under faults, alongside other drivers. Antithesis calls the commands that
    /// make the load *drivers*.
    ParallelDriver,
    /// Runs repeatedly under faults, while no other driver runs.
    SerialDriver,
    /// Runs once under faults, as the only driver of its run.
    SingletonDriver,
    /// Runs at any time during the load, also alongside drivers.
    Anytime,
    /// Runs once after the heal, when the drivers have been killed.
    Eventually,
    /// Runs once after the heal, when the drivers have finished.
    Finally,
}

impl TestRole {
    /// Returns whether commands of this role run while there are faults.
    pub fn meets_faults(self) -> bool {
        use TestRole::*;
        !matches!(self, Audit | First | Eventually | Finally)
    }
}

#[derive(Clone, Debug)]
pub struct TestCommand {
    /// The command's name in reports.
    pub name: String,
    pub role: TestRole,
    pub program: PathBuf,
    pub arguments: Vec<Template>,
    /// The working directory. `None` means a folder in the run, which all such commands share.
    pub directory: Option<PathBuf>,
}

impl TestCommand {
    /// Returns whether the command runs in the container of a node, and so suffers that node's
    /// faults.
    pub fn is_in_container(&self) -> bool {
        // Such a command calls Tribunal itself, with a hidden subcommand that executes the rest in
        // the container.
        let words = self.arguments.iter().take(2);
        let words = words.map(|word| word.fill_without_node(Path::new("")));
        words.eq([HELPER_COMMAND, "exec"])
    }

    /// Returns whether the command may hang unless other commands run too, as a consumer does
    /// without a producer. A run normally tries each command by itself before the faults.
    /// Antithesis does not, and lets a parallel driver take any time. So a parallel driver that
    /// comes in a container may well wait for another. A run tries such commands together, and
    /// allows them to time out.
    pub fn may_need_company(&self) -> bool {
        self.role == TestRole::ParallelDriver && self.is_in_container()
    }
}

/// The tests of one run.
#[derive(Debug)]
pub struct TestPlan {
    pub commands: Vec<TestCommand>,
    pub environment: BTreeMap<String, Template>,
    /// The number of tests that run at the same time.
    pub parallel: usize,
    /// The time limit of one execution of a command.
    pub timeout: Duration,
    /// The exit codes with which a test says that it has no result, as when a server does not
    /// respond.
    pub no_result: Vec<u8>,
    /// True if a node may refuse all clients, so that a test has no result there.
    pub has_standbys: bool,
    /// True if a failure of the test under a fault is no violation. Most tests were not written for
    /// faults, and fail at the first error. Such a test only has to pass again after the heal.
    pub shows_recovery_only: bool,
    /// Notes on the parts of an Antithesis template that do not run, with the reasons.
    pub notes: Vec<String>,
}

impl TestPlan {
    /// Finds the commands of the tests, if there are any. Among Antithesis templates, `seed`
    /// chooses the template and the commands of this run.
    pub fn find(
        system: &SystemPlan,
        load: &LoadPlan,
        seed: u64,
    ) -> anyhow::Result<Option<TestPlan>> {
        let (Some(manifest), true) = (system.info.manifest(), load.has_tests) else {
            return Ok(None);
        };
        let table = test_table(&system.info).cloned().unwrap_or_default();

        let (mut commands, notes) = find_main_commands(&system.info, manifest, &table, load, seed)?;
        if let Some(command) = &table.finally {
            commands.push(table_command(
                manifest,
                "finally",
                ("finally", TestRole::Audit),
                command,
            )?);
        }

        if commands.is_empty() {
            refuse!(
                "{}",
                manifest.mistake("test", "missing field `command`, `folder` or `finally`")
            );
        }

        // Check the services and nodes that the placeholders name. With an empty address, the test
        // would fail, which would look like a violation. That matters most to `shrink`, which tries
        // fewer nodes.
        let words = commands.iter().flat_map(|it| &it.arguments);
        let words = words.chain(table.environment.values());
        if let Err(why) = manifest.says.check_service_names(words.clone()) {
            refuse!("the command of the test: {why}");
        }
        if let Some(node) = words.filter_map(Template::highest_node).max()
            && node > system.client_nodes()
        {
            refuse!("a test names {{n{node}}}, so it needs at least --nodes {node}");
        }

        // If the tests are the whole workload, the limits of the load are theirs.
        let limits = if load.workload.has_only_tests() {
            ClientLimits {
                concurrency: load.concurrency,
                timeout: load.timeout,
            }
        } else {
            test_limits(&system.info, &load.test)
        };
        let no_result = if load.no_result.is_empty() {
            table.no_result
        } else {
            load.no_result.clone()
        };

        // A Compose file usually comes with the project's ordinary tests, so `recovery-only` is its
        // default. But a test with `no_result` codes knows about faults. It reports an outage with
        // such a code, so its failures count.
        let has_ordinary_test = commands.iter().any(|it| it.role == TestRole::Command);
        let may_fail_under_faults = table.recovery_only || system.info.containers.is_some();
        Ok(Some(TestPlan {
            shows_recovery_only: has_ordinary_test && may_fail_under_faults && no_result.is_empty(),
            commands,
            environment: table.environment,
            parallel: limits.concurrency.into(),
            timeout: limits.timeout.0,
            no_result,
            has_standbys: manifest.says.client_service().has_standbys,
            notes,
        }))
    }

    pub fn with_role(&self, role: TestRole) -> impl Iterator<Item = &TestCommand> {
        self.commands.iter().filter(move |it| it.role == role)
    }

    /// Returns whether a command's arguments or environment depend on the node that it is run for.
    pub fn names_a_node(&self, command: &TestCommand) -> bool {
        let mut words = command.arguments.iter().chain(self.environment.values());
        words.any(Template::is_for_one)
    }

    pub fn has_role(&self, role: TestRole) -> bool {
        self.with_role(role).next().is_some()
    }
}

/// Returns the commands from the first of the four sources above, and notes on those that will not
/// run.
fn find_main_commands(
    info: &SystemInfo,
    manifest: &Manifest,
    table: &TestTable,
    load: &LoadPlan,
    seed: u64,
) -> anyhow::Result<(Vec<TestCommand>, Vec<String>)> {
    if let Some(directory) = &load.test_directory
        && !load.test.is_empty()
    {
        let found = typed_test(Some(manifest), &load.test, directory);
        let found = found.map_err(|why| usage(format!("the command after --: {why}")))?;
        return Ok((vec![found], Vec::new()));
    }

    if let Some(command) = &table.command {
        let found = table_command(manifest, "command", ("test", TestRole::Command), command)?;
        return Ok((vec![found], Vec::new()));
    }

    let Some(folder) = &table.folder else {
        if info.has_templates() {
            return template::read_images(info, seed).map_err(usage);
        }
        return Ok((Vec::new(), Vec::new()));
    };
    let folder = manifest.here.join(folder.fill(&manifest.here));
    template::read(&folder, seed).map_err(|why| usage(manifest.mistake("folder", why)))
}

/// Resolves the command in a `field` of the table `[test]`. Errors use the name of the field, and
/// reports the name in `name_and_role`.
fn table_command(
    manifest: &Manifest,
    field: &str,
    name_and_role: (&str, TestRole),
    command: &Command<Template>,
) -> anyhow::Result<TestCommand> {
    let found = find_command(Some(manifest), name_and_role, &command.0, &manifest.here);
    found.map_err(|why| usage(manifest.mistake("test", format!("`{field}`: {why}"))))
}

/// Resolves a command that the user has typed. `manifest` is `None` for a built-in system.
pub(crate) fn typed_test(
    manifest: Option<&Manifest>,
    typed: &[String],
    directory: &Path,
) -> Result<TestCommand, String> {
    // A single word with spaces that names no file is a command line in quotes.
    if let [only] = typed
        && only.contains(' ')
        && !directory.join(only).exists()
    {
        return Err(format!(
            "expected a program and its arguments, without quotes around `{only}`"
        ));
    }

    let mut typed = typed.to_vec();
    // Replace a first word such as `{container}` with the words that run the rest in a container.
    if let Some(words) = container_command(&typed[0]) {
        typed.splice(..1, words);
    }
    let words: Vec<Template> = typed
        .iter()
        .map(|word| parse_word(manifest, word))
        .collect::<Result<_, _>>()?;
    find_command(manifest, ("test", TestRole::Command), &words, directory)
}

/// Fills the manifest's settings into one word of a command, and parses the other placeholders.
pub(crate) fn parse_word(manifest: Option<&Manifest>, word: &str) -> Result<Template, String> {
    let settings = manifest
        .map(|it| it.says.settings.clone())
        .unwrap_or_default();
    Template::parse(&fill_text(word, &settings).map_err(|mistake| mistake.what)?)
}

/// Builds a command, and checks that its files exist. A missing file in a command that runs only
/// after the heal would otherwise look like a violation.
fn find_command(
    manifest: Option<&Manifest>,
    (name, role): (&str, TestRole),
    words: &[Template],
    directory: &Path,
) -> Result<TestCommand, String> {
    // The command runs in `directory`, but the placeholder `{here}` is the manifest's folder.
    let here = manifest.map_or(directory, |it| &it.here);
    let text_of = |word: &Template| word.fill_without_node(here);
    let first = text_of(&words[0]);
    let program = if first.contains('/') {
        Some(directory.join(&first)).filter(|path| path.is_file())
    } else if let Some(manifest) = manifest {
        manifest.program(&first, "").ok()
    } else {
        let folders = std::env::var_os("PATH").unwrap_or_default();
        std::env::split_paths(&folders)
            .map(|it| it.join(&first))
            .find(|it| it.is_file())
    };
    let program = program.ok_or_else(|| format!("the program `{first}` was not found"))?;

    // An interpreter's first argument is its script. Check it only if it is the same for every
    // node.
    let script = words.get(1).filter(|it| it.is_for_all()).map(text_of);
    let is_script = |it: &String| {
        [".py", ".sh", ".js", ".rb"]
            .iter()
            .any(|end| it.ends_with(end))
    };
    if let Some(script) = script.filter(|it| is_script(it) && !it.contains([' ', '=']))
        && !directory.join(&script).exists()
    {
        return Err(format!("there is no file {script}"));
    }

    Ok(TestCommand {
        name: name.to_owned(),
        role,
        program,
        arguments: words[1..].to_vec(),
        directory: Some(directory.to_owned()),
    })
}
