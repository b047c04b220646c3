//! The user's tests: which commands a campaign has, and when each of them runs.

mod template;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tribunal_adapter::Manifest;
use tribunal_adapter::manifest_schema::{Command, TestTable};
use tribunal_adapter::settings::fill_text;
use tribunal_adapter::template::Template;

use super::{Campaign, UserOptions};
use crate::program;
use crate::terminal::exit::usage;
use crate::terminal::units::Time;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// The default number of executions at once. A test that was written for a cluster of its own may
/// disturb a copy of itself, but the drivers of a template are meant to meet.
const DEFAULT_PARALLEL: u16 = 1;
const TEMPLATE_PARALLEL: u16 = 3;

/// When a command runs. All but the first two are the prefixes of Antithesis's test templates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestRole {
    /// Again and again, and once more after the heal.
    Command,
    /// Once after the heal, whatever became of the others.
    Audit,
    First,
    ParallelDriver,
    SerialDriver,
    SingletonDriver,
    Anytime,
    Eventually,
    Finally,
}

impl TestRole {
    /// Whether it runs while there are faults.
    pub fn meets_faults(self) -> bool {
        use TestRole::*;
        !matches!(self, Audit | First | Eventually | Finally)
    }
}

#[derive(Clone, Debug)]
pub struct TestCommand {
    /// Its name in reports.
    pub name: String,
    pub role: TestRole,
    pub program: PathBuf,
    pub arguments: Vec<Template>,
    /// `None` for a folder in the run, which all such commands share.
    pub directory: Option<PathBuf>,
}

/// The tests of one run.
#[derive(Debug)]
pub struct TestPlan {
    pub commands: Vec<TestCommand>,
    pub environment: BTreeMap<String, Template>,
    pub parallel: usize,
    pub timeout: Duration,
    pub no_result: Vec<u8>,
    /// Whether a node may refuse all clients, so that a test has no result there.
    pub has_standbys: bool,
    /// What of a template does not run, and why.
    pub notes: Vec<String>,
}

impl TestPlan {
    pub fn with_role(&self, role: TestRole) -> impl Iterator<Item = &TestCommand> {
        self.commands.iter().filter(move |it| it.role == role)
    }

    /// Whether the executions of a command differ by their node.
    pub fn names_a_node(&self, command: &TestCommand) -> bool {
        let mut words = command.arguments.iter().chain(self.environment.values());
        words.any(Template::is_for_one)
    }

    pub fn has_role(&self, role: TestRole) -> bool {
        self.with_role(role).next().is_some()
    }
}

impl Campaign {
    pub fn has_tests(&self) -> bool {
        !self.test.is_empty() || self.test_table().is_some()
    }

    fn test_table(&self) -> Option<&TestTable> {
        self.info.manifest()?.says.test.as_ref()
    }

    /// The number of executions at once, and the time limit of each, unless flags say otherwise.
    fn test_limits(&self) -> (u16, Duration) {
        let table = self.test_table();
        let has_template = self.test.is_empty() && table.is_some_and(|it| it.folder.is_some());
        let default = if has_template {
            TEMPLATE_PARALLEL
        } else {
            DEFAULT_PARALLEL
        };

        let parallel = table.and_then(|it| it.parallel.as_ref());
        let timeout = table.and_then(|it| it.timeout);
        (
            parallel.map_or(default, |count| count.0),
            timeout.map_or(DEFAULT_TIMEOUT, |limit| limit.0),
        )
    }

    /// Where tests are the only clients, the flags for clients apply to them.
    pub(super) fn apply_test_defaults(&mut self, options: &UserOptions) {
        if self.workload().has_only_tests() {
            let (parallel, timeout) = self.test_limits();
            self.concurrency = options.concurrency.unwrap_or(parallel);
            self.timeout = options.timeout.unwrap_or(Time(timeout));
        }
    }

    /// Refuses a test without a system for it, and a run without any client.
    pub(super) fn check_tests(&self) -> anyhow::Result<()> {
        let (name, program) = (&self.info.name, program::name());
        if !self.test.is_empty() && self.info.is_built_in() {
            refuse!(
                "only Tribunal's own clients can talk to {name}, so it takes no command after --; \
                 `{program} adapter new NAME` describes a system of your own"
            );
        }
        if let Some(file) = self.info.file()
            && self.workload().has_only_tests()
            && !self.has_tests()
        {
            refuse!(
                "{}: nothing would use {name}: add a [test] or a [client], or name your test, as in \
                 `{program} run SYSTEM -- ./test.sh {{address}}`",
                file.display()
            );
        }
        Ok(())
    }

    /// Finds the commands of the tests, if there are any.
    pub fn test_plan(&self) -> anyhow::Result<Option<TestPlan>> {
        let Some(manifest) = self.info.manifest().filter(|_| self.has_tests()) else {
            return Ok(None);
        };
        let table = self.test_table().cloned().unwrap_or_default();
        let from_table = |field: &str, role, command: &Command<Template>| {
            let name = if role == TestRole::Audit {
                field
            } else {
                "test"
            };
            let found = find_command(manifest, (name, role), &command.0, &manifest.here);
            found.map_err(|why| usage(manifest.mistake("test", format!("`{field}`: {why}"))))
        };

        let (mut commands, mut notes) = (Vec::new(), Vec::new());
        if let Some(directory) = self
            .test_directory
            .as_ref()
            .filter(|_| !self.test.is_empty())
        {
            let found = self.typed_test(manifest, directory);
            commands.push(found.map_err(|why| usage(format!("the command after --: {why}")))?);
        } else if let Some(command) = &table.command {
            commands.push(from_table("command", TestRole::Command, command)?);
        } else if let Some(folder) = &table.folder {
            let folder = manifest.here.join(folder.fill(&manifest.here));
            let read = template::read(&folder, self.seed);
            (commands, notes) = read.map_err(|why| usage(manifest.mistake("folder", why)))?;
        }
        if let Some(command) = &table.finally {
            commands.push(from_table("finally", TestRole::Audit, command)?);
        }

        // An empty address would look like a violation, above all to `shrink`.
        let words = commands.iter().flat_map(|it| &it.arguments);
        let named = words
            .chain(table.environment.values())
            .filter_map(Template::highest_node);
        if let Some(node) = named.max().filter(|node| *node > self.nodes) {
            refuse!("a test names {{n{node}}}, so it needs at least --nodes {node}");
        }

        let (parallel, timeout) = if self.workload().has_only_tests() {
            (self.concurrency, self.timeout.0)
        } else {
            self.test_limits()
        };
        Ok(Some(TestPlan {
            commands,
            environment: table.environment,
            parallel: parallel.into(),
            timeout,
            no_result: table.no_result,
            has_standbys: manifest.says.node.standbys,
            notes,
        }))
    }

    fn typed_test(&self, manifest: &Manifest, directory: &Path) -> Result<TestCommand, String> {
        if let [only] = &self.test[..]
            && only.contains(' ')
            && !directory.join(only).exists()
        {
            return Err(format!(
                "expected a program and its arguments, without quotes around `{only}`"
            ));
        }

        let parse = |word: &String| {
            let word = fill_text(word, &manifest.says.settings).map_err(|mistake| mistake.what)?;
            Template::parse(&word)
        };
        let words: Vec<Template> = self.test.iter().map(parse).collect::<Result<_, _>>()?;
        find_command(manifest, ("test", TestRole::Command), &words, directory)
    }
}

/// Checks that the files of a command exist. One that runs only after the heal would otherwise look
/// like a violation.
fn find_command(
    manifest: &Manifest,
    (name, role): (&str, TestRole),
    words: &[Template],
    directory: &Path,
) -> Result<TestCommand, String> {
    let text_of = |word: &Template| word.fill_without_node(&manifest.here);
    let first = text_of(&words[0]);
    let program = if first.contains('/') {
        Some(directory.join(&first)).filter(|path| path.is_file())
    } else {
        manifest.program(&first, "").ok()
    };
    let program = program.ok_or_else(|| format!("the program `{first}` was not found"))?;

    // An interpreter's first argument is its script.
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
