//! Looks up the names that a user types, such as those of systems, isolation levels, seeded bugs
//! and faults. An unknown name gives a usage error that suggests the nearest known one:
//!
//! ```text
//! no fault is called `partitoin`; did you mean `partition`?
//! known: kill, pause, partition
//! ```
//!
//! This file also prints the notes that say which command reveals a seeded bug. Each bug lists its
//! `hosts`. These are no computers, but the ways of executing the protocol that are known to reveal
//! the bug: `run`, `simulate`, or a value of `check --host`.

use std::fmt;

use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_checker::Checker;
use tribunal_checker::consistency::Property;
use tribunal_checker::transactions::Level;
use tribunal_machine::bugs::Bug;
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::fault::UnknownWord;
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::{joined, shell_word};
use tribunal_terminal::program;

/// The longest list of known names that an error prints, in bytes. A longer list would bury the
/// message, so the error names the command that prints the list instead, if there is one.
const LISTED_BYTES_MAX: usize = 200;

/// The kind of thing that a name refers to. Some kinds belong to the system with the given name.
#[derive(Clone, Copy, Debug)]
pub enum NameKind<'a> {
    System,
    Level,
    Specification,
    Profile(&'a str),
    Property(&'a str),
    Setting(&'a str),
    Bug(&'a str),
    /// A kind that `list` does not show, described in words.
    Other(&'a str),
}

impl NameKind<'_> {
    /// Returns the command that lists all names of this kind.
    fn list_command(self) -> Option<String> {
        let list = match self {
            NameKind::System => "systems".to_owned(),
            NameKind::Level => "levels".to_owned(),
            NameKind::Specification => "specs".to_owned(),
            NameKind::Profile(system) => format!("profiles {system}"),
            NameKind::Property(system) => format!("properties {system}"),
            NameKind::Setting(system) => format!("settings {system}"),
            NameKind::Bug(system) => format!("bugs {system}"),
            NameKind::Other(_) => return None,
        };
        Some(format!("{} list {list}", program::name()))
    }
}

impl fmt::Display for NameKind<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NameKind::System => f.write_str("system"),
            NameKind::Level => f.write_str("isolation level"),
            NameKind::Specification => f.write_str("specification"),
            NameKind::Profile(system) => write!(f, "profile of {system}"),
            NameKind::Property(system) => write!(f, "property of {system}"),
            NameKind::Setting(system) => write!(f, "setting of {system}"),
            NameKind::Bug(system) => write!(f, "seeded bug of {system}"),
            NameKind::Other(words) => f.write_str(words),
        }
    }
}

/// Finds an entry by its name, or returns a usage error with the nearest name.
pub fn find<'a, T>(
    kind: NameKind<'_>,
    name: &str,
    known: &'a [T],
    name_of: impl Fn(&T) -> &str,
) -> anyhow::Result<&'a T> {
    if let Some(found) = known.iter().find(|item| name_of(item) == name) {
        return Ok(found);
    }
    let names: Vec<&str> = known.iter().map(name_of).collect();
    Err(usage(unknown_name(kind, name, &names)))
}

/// The error for an unknown name, with the known names, or the command that lists them.
pub fn unknown_name(kind: NameKind<'_>, name: &str, known: &[&str]) -> String {
    let near = did_you_mean(name, known).map(|near| format!("; did you mean `{near}`?"));
    let sentence = format!("no {kind} is called `{name}`{}", near.unwrap_or_default());
    let all = known.join(", ");
    match kind.list_command().filter(|_| all.len() > LISTED_BYTES_MAX) {
        Some(command) => format!("{sentence}\n`{command}` lists them all"),
        None if known.is_empty() => sentence + "\nthere are none",
        None => format!("{sentence}\nknown: {all}"),
    }
}

/// Returns the checker of the isolation level with this name.
pub fn level(name: &str) -> anyhow::Result<Checker> {
    let known = Level::ALL.map(|level| level.name());
    let level = name.parse().map(Checker::Level);
    level.map_err(|_| usage(unknown_name(NameKind::Level, name, &known)))
}

/// The `spec` of a run that asks for linearizability.
pub const LINEARIZABLE: &str = "linearizable";

/// Returns the checker of a consistency model that a run can check on registers. `None` for
/// linearizability, which the workload checks anyway.
///
/// `name` is the `spec` of a run. A `spec` can also be a queue's guarantee, such as
/// `at-least-once`. The callers handle those first, so here they occur only in the error.
pub fn consistency_model(name: &str) -> anyhow::Result<Option<Checker>> {
    if name == LINEARIZABLE {
        return Ok(None);
    }

    // Leave out k-atomicity, which would need a value for k.
    let models = Property::ALL
        .into_iter()
        .filter(|it| *it != Property::KAtomicity);
    match models.clone().find(|it| it.name() == name) {
        Some(model) => Ok(Some(Checker::weaker(model))),
        None => {
            let names = Vec::from_iter(models.map(Property::name)).join(", ");
            refuse!(
                "`{name}` is not a consistency model that a run can check; choose {LINEARIZABLE}, {names}; \
                 for queues and jobs, at-least-once or exactly-once"
            )
        }
    }
}

/// Returns the checker of the specification with this name. If the name is that of an isolation
/// level instead, the error points to `--level`.
pub fn specification(name: &str) -> anyhow::Result<Checker> {
    let is_specification = Checker::SPECS.iter().any(|it| it.name() == name);
    if !is_specification && let Ok(level) = name.parse::<Level>() {
        refuse!("`{name}` is an isolation level of transactions; try --level {level}");
    }
    find(NameKind::Specification, name, Checker::SPECS, |it| {
        it.name()
    })
    .copied()
}

/// Finds a system's seeded bug. Refuses a bug that the catalogue only describes without
/// implementing it.
pub fn bug<'a>(system: &str, bugs: &'a [Bug], name: &str) -> anyhow::Result<&'a Bug> {
    // Every implemented bug has at least one way to reveal it.
    let is_implemented = |bug: &&Bug| !bug.hosts.is_empty();
    let described = bugs
        .iter()
        .find(|bug| bug.name == name && !is_implemented(bug));
    if let Some(Bug { about, .. }) = described {
        refuse!("{name} is only described, and cannot be run: {about}");
    }
    let implemented: Vec<&Bug> = bugs.iter().filter(is_implemented).collect();
    let kind = NameKind::Bug(system);
    find(kind, name, &implemented, |bug| bug.name).copied()
}

/// Warns if the current command, which executes the protocol as `host`, is not known to reveal a
/// seeded bug. A valid verdict would then mislead.
pub fn warn_if_hidden(bug: &Bug, host: &str) {
    if !bug.hosts.contains(&host) {
        let command = |host: &&str| match *host {
            "run" | "simulate" => format!("`{host}`"),
            host => format!("`check --host {host}`"),
        };
        let known = joined(bug.hosts.iter().map(command), " and ");
        let (name, host) = (bug.name, command(&host));
        eprintln!("note: {name} is known to fail with {known}, but not with {host}");
    }
}

/// Prints a command line that reveals a seeded bug, after the bug has gone unnoticed. The line is
/// `tribunal COMMAND SYSTEM --bug NAME ARGS`, and `host` is the way in which it executes the
/// protocol. Prints nothing if that way is not known to reveal the bug.
pub fn print_bug_hint(command: &str, system: &str, bug: &Bug, host: &str, args: &[&str]) {
    if bug.hosts.contains(&host) {
        let args = args.iter().map(|word| format!(" {}", shell_word(word)));
        let (name, program, args) = (bug.name, program::name(), args.collect::<String>());
        eprintln!(
            "note: {name} went unnoticed; this command finds it: {program} {command} {system} \
             --bug {name}{args}"
        );
    }
}

/// Returns the fault with this name, or the faults of a *package*: a name for several kinds, such
/// as `packet`. The name is first parsed as a single fault. So a fault that a manifest defines
/// takes precedence over a package of the same name.
pub fn faults_named(word: &str) -> Result<Vec<FaultKind>, UnknownWord> {
    let package = FaultKind::PACKAGES.iter().find(|(name, _)| *name == word);
    match (word.parse(), package) {
        (Err(_), Some((_, faults))) => Ok(faults.to_vec()),
        (parsed, _) => parsed.map(|fault| vec![fault]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bug_that_is_only_described_is_refused_with_the_reason() {
        let bugs = tribunal_raft::BUGS;
        assert!(bug("raft", bugs, "vote-not-persisted").is_ok());
        let error = bug("raft", bugs, "rejoin-empty-under-same-id").unwrap_err();
        assert!(error.to_string().contains("not shown"), "{error}");
    }

    #[test]
    fn a_near_miss_is_suggested_and_a_far_one_is_not() {
        let known = ["kill", "pause", "partition"];
        assert!(
            unknown_name(NameKind::Other("fault"), "partitoin", &known)
                .contains("did you mean `partition`?")
        );
        let far = unknown_name(NameKind::Other("fault"), "flood", &known);
        assert!(!far.contains("did you mean"));
        assert!(far.contains("known: kill, pause, partition"));
    }
}
