//! Calls Docker Compose, for a system that the user has described in Compose files.
//!
//! `compose config` merges the files, fills in their variables, and prints the resulting *project*
//! as JSON. So nothing here parses YAML. Compose also builds and pulls the project's images.
//!
//! | module | holds |
//! |---|---|
//! | [`schema`] | the JSON that Compose prints |
//! | [`keys`] | the keys that are refused, or have no effect |
//! | [`secrets`] | the variables that are secrets |
//! | [`builds`] | the images that must be built, and their names |

pub mod builds;
pub mod keys;
pub mod schema;
pub mod secrets;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value as Json;
use tribunal_adapter::did_you_mean::did_you_mean;

use self::builds::{Builds, hiding};
use self::schema::Project;
use crate::Progress;
use crate::stack::{FILE_NAMES, StackRequest};
use crate::tools::{ComposeProgram, output_of, run_to_success};

/// The number of last lines of a failed build that its error repeats.
const LINES_KEPT: usize = 6;

/// Compose, with the files and variables of one project.
pub struct Compose<'a> {
    program: ComposeProgram,
    files: Vec<PathBuf>,
    request: &'a StackRequest,
}

impl<'a> Compose<'a> {
    pub fn new(request: &'a StackRequest) -> Result<Compose<'a>, String> {
        let mut files = request.files.clone();
        if let [only] = &files[..] {
            files.extend(override_file(only));
        }

        Ok(Compose {
            program: ComposeProgram::find()?,
            files,
            request,
        })
    }

    /// Returns the project, and passes the warnings of Compose on.
    pub fn read_project(&self, progress: Progress<'_>) -> Result<Project, String> {
        let output = run_to_success(&mut self.config()).map_err(|it| without_log_fields(&it))?;
        let warnings = without_log_fields(&String::from_utf8_lossy(&output.stderr));
        // Nearly all older files have the key `version`, and it does not affect a run.
        for warning in warnings
            .lines()
            .filter(|it| !it.contains("`version` is obsolete"))
        {
            progress(&format!("note: {warning}"));
        }

        let unreadable = |error| format!("cannot read what Compose has printed: {error}");
        let mut project: Json = serde_json::from_slice(&output.stdout).map_err(unreadable)?;
        self.check_variables(&project)?;
        unescape_dollars(&mut project);
        serde_json::from_value(project).map_err(unreadable)
    }

    /// Returns the value of a variable: from the command line, the environment, or the `.env` file,
    /// which only Compose reads.
    pub fn variable(&self, name: &str) -> Option<String> {
        let chosen = self.request.variables.get(name).cloned();
        let inherited = chosen.or_else(|| std::env::var(name).ok());
        inherited.or_else(|| self.value_in_env_file(name))
    }

    fn value_in_env_file(&self, name: &str) -> Option<String> {
        let mut command = self.command();
        command.args(["config", "--environment"]).env_remove(name);
        let all = output_of(&mut command).ok()?;
        let value = all
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        value.map(str::to_owned)
    }

    /// Returns whether a variable has a value without `--set`: in the manifest, in a Compose file as
    /// in `${SYNC:-always}`, or in `.env`.
    pub fn has_default(&self, name: &str) -> bool {
        let forms = [":-", "-", ":+", "+"].map(|operator| format!("${{{name}{operator}"));
        let mut texts = self.files.iter().flat_map(std::fs::read_to_string);

        !self.request.undeclared.iter().any(|it| it == name)
            || texts.any(|text| forms.iter().any(|form| text.contains(form)))
            || self.value_in_env_file(name).is_some()
    }

    /// Pulls the images of these services.
    pub fn pull(&self, services: &[&str], progress: Progress<'_>) -> Result<(), String> {
        fetch(self.command(), "pull", services, progress)
    }

    /// Builds the images of these services under their private tags, without the `hidden` paths.
    pub fn build(
        &self,
        services: &[&str],
        builds: &Builds,
        hidden: &BTreeSet<PathBuf>,
        progress: Progress<'_>,
    ) -> Result<(), String> {
        let mut command = self.command();
        command.arg("--file").arg(builds.write_override()?);
        fetch(
            hiding::without_paths(command, hidden)?,
            "build",
            services,
            progress,
        )
    }

    fn command(&self) -> Command {
        let mut command = self.program.command();
        for file in &self.files {
            command.arg("--file").arg(file);
        }
        command.envs(&self.request.variables);
        command
    }

    /// Returns the command that prints the project.
    fn config(&self) -> Command {
        let mut command = self.command();
        command.args(["config", "--format", "json"]);
        command
    }

    /// Refuses a variable that the Compose files do not use, since it is probably misspelt. This
    /// applies to the *undeclared* variables: those that only `--set` names.
    fn check_variables(&self, project: &Json) -> Result<(), String> {
        if self.request.undeclared.is_empty() {
            return Ok(());
        }
        // Versions before 2.26 cannot list the variables, so the check is skipped.
        let listed = output_of(self.config().arg("--variables")).ok();
        let listed = listed.and_then(|it| serde_json::from_str::<BTreeMap<String, Json>>(&it).ok());
        let Some(listed) = listed else {
            return Ok(());
        };

        for name in &self.request.undeclared {
            if !listed.contains_key(name) && !self.may_have_effect(name, project) {
                return Err(unknown_variable(name, &listed));
            }
        }
        Ok(())
    }

    /// Returns whether a variable may be in use although Compose does not list it. The list lacks
    /// the variables of other files, and those that a service only passes on to its container.
    ///
    /// So print the project again without the variable, and see whether it differs or fails. Names
    /// that begin with `COMPOSE_` configure Compose itself, and always count as used. So does the
    /// variable of a secret or a config, whose value the project does not show.
    fn may_have_effect(&self, name: &str, project: &Json) -> bool {
        let tables = ["secrets", "configs"].map(|key| project[key].as_object());
        let mut sources = tables.into_iter().flatten().flat_map(|it| it.values());
        if sources.any(|source| source["environment"] == name) {
            return true;
        }

        let without = output_of(self.config().env_remove(name)).ok();
        let without = without.and_then(|it| serde_json::from_str::<Json>(&it).ok());
        name.starts_with("COMPOSE_") || without.as_ref() != Some(project)
    }
}

/// Lets Compose `build` or `pull` for these services, and shows its output as it comes.
fn fetch(
    mut compose: Command,
    verb: &str,
    services: &[&str],
    progress: Progress<'_>,
) -> Result<(), String> {
    compose.args(["--ansi", "never", verb, "--"]).args(services);

    let failed = |why| format!("Compose could not {verb} {}{why}", services.join(", "));
    match run_with_progress(compose, progress) {
        Ok(Ok(())) => Ok(()),
        Ok(Err(last_lines)) => Err(failed(format!(":\n  {}", last_lines.join("\n  ")))),
        Err(error) => Err(failed(format!(": {error}"))),
    }
}

fn unknown_variable(name: &str, listed: &BTreeMap<String, Json>) -> String {
    let known: Vec<&str> = listed.keys().map(String::as_str).collect();
    let remedy = match did_you_mean(name, &known) {
        Some(near) => format!("did you mean `{near}`?"),
        None if known.is_empty() => format!("write ${{{name}}} where its value belongs"),
        None => format!("known: {}", known.join(", ")),
    };
    format!("--set: it has no variable `{name}`; {remedy}")
}

/// Returns the override file that Compose would add to a file with a usual name. With `--file`,
/// Compose does not add it by itself.
fn override_file(file: &Path) -> Option<PathBuf> {
    if !FILE_NAMES.contains(&file.file_name()?.to_str()?) {
        return None;
    }
    let paths = FILE_NAMES.map(|name| file.with_file_name(name.replace('.', ".override.")));
    paths.into_iter().find(|path| path.is_file())
}

/// Undoes Compose's escaping: it prints a file that it could read again, so it doubles each dollar
/// sign.
fn unescape_dollars(value: &mut Json) {
    match value {
        Json::String(text) => *text = text.replace("$$", "$"),
        Json::Array(items) => items.iter_mut().for_each(unescape_dollars),
        Json::Object(fields) => fields.values_mut().for_each(unescape_dollars),
        _ => {}
    }
}

/// Reduces each line of the form `time="…" level=warning msg="…"` to its message, and drops a line
/// that repeats the previous one.
fn without_log_fields(text: &str) -> String {
    let message_of = |line: &str| {
        let (_, quoted) = line.split_once(" msg=")?;
        serde_json::from_str::<String>(quoted).ok()
    };
    let lines = text
        .lines()
        .map(|line| message_of(line).unwrap_or_else(|| line.to_owned()));
    let mut lines: Vec<String> = lines.collect();
    lines.dedup();
    lines.join("\n")
}

/// Runs a command and shows its output line by line. The inner error has the last lines if the
/// command failed.
fn run_with_progress(
    mut command: Command,
    progress: Progress<'_>,
) -> io::Result<Result<(), Vec<String>>> {
    let (reader, writer) = io::pipe()?;
    command
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer);
    let mut child = command.spawn()?;
    // `command` still holds the pipe's write end, so the loop below would never end.
    drop(command);

    let mut last_lines = VecDeque::new();
    for line in BufReader::new(reader).split(b'\n') {
        // A progress counter overwrites itself with `\r`, so show only its last state.
        let line = String::from_utf8_lossy(&line?).into_owned();
        let shown = line.trim().rsplit('\r').next().unwrap_or_default();
        let line = without_log_fields(shown);
        if line.is_empty() {
            continue;
        }
        progress(&format!("  {line}"));
        last_lines.push_back(line);
        if last_lines.len() > LINES_KEPT {
            last_lines.pop_front();
        }
    }

    if child.wait()?.success() {
        return Ok(Ok(()));
    }
    Ok(Err(last_lines.into()))
}
