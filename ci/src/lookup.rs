//! Finds names that the user typed, or suggests the nearest one.

use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_checker::Checker;
use tribunal_checker::transactions::Level;
use tribunal_machine::bugs::Bug;
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::fault::UnknownWord;

use crate::exit::usage;
use crate::output::{joined, shell_word};
use crate::program;

/// Finds an entry by its name, or returns a usage error with the nearest name.
pub fn find<'a, T>(
    what: &str,
    name: &str,
    known: &'a [T],
    name_of: impl Fn(&T) -> &str,
) -> anyhow::Result<&'a T> {
    if let Some(found) = known.iter().find(|item| name_of(item) == name) {
        return Ok(found);
    }
    let names: Vec<&str> = known.iter().map(name_of).collect();
    Err(usage(unknown_name(what, name, &names)))
}

/// The error for an unknown name, with the known names, or the command that lists them.
pub fn unknown_name(what: &str, name: &str, known: &[&str]) -> String {
    let near = did_you_mean(name, known).map(|near| format!("; did you mean `{near}`?"));
    let sentence = format!("no {what} is called `{name}`{}", near.unwrap_or_default());
    let all = known.join(", ");
    match list_command(what).filter(|_| all.len() > 200) {
        Some(command) => format!("{sentence}\n`{command}` lists them all"),
        None if known.is_empty() => sentence + "\nthere are none",
        None => format!("{sentence}\nknown: {all}"),
    }
}

/// The command that lists all names of a kind, such as `setting of raft`.
fn list_command(what: &str) -> Option<String> {
    const LISTS: [(&str, &str); 7] = [
        ("isolation level", "levels"),
        ("profile", "profiles"),
        ("property", "properties"),
        ("setting", "settings"),
        ("specification", "specs"),
        ("system", "systems"),
        ("wrong version", "bugs"),
    ];
    let (kind, system) = what.split_once(" of ").unwrap_or((what, ""));
    let (_, list) = LISTS.iter().find(|(known, _)| *known == kind)?;
    let command = format!("{} list {list} {system}", program::name());
    Some(command.trim_end().to_owned())
}

pub fn level(name: &str) -> anyhow::Result<Checker> {
    let known = Level::ALL.map(|level| level.name());
    let level = name.parse().map(Checker::Level);
    level.map_err(|_| usage(unknown_name("isolation level", name, &known)))
}

pub fn specification(name: &str) -> anyhow::Result<Checker> {
    let is_there = |it: &&Checker| it.name() == name;
    if let (None, Ok(level)) = (Checker::SPECS.iter().find(is_there), name.parse::<Level>()) {
        refuse!("`{name}` is an isolation level of transactions; try --level {level}");
    }
    find("specification", name, Checker::SPECS, |it| it.name()).copied()
}

/// A system's wrong version. Refuses one that the catalogue only describes without building it.
pub fn bug<'a>(system: &str, bugs: &'a [Bug], name: &str) -> anyhow::Result<&'a Bug> {
    let is_built = |bug: &&Bug| !bug.hosts.is_empty();
    let described = bugs.iter().find(|bug| bug.name == name && !is_built(bug));
    if let Some(Bug { about, .. }) = described {
        refuse!("{name} is only described, and cannot be run: {about}");
    }
    let built: Vec<&Bug> = bugs.iter().filter(is_built).collect();
    let what = format!("wrong version of {system}");
    find(&what, name, &built, |bug| bug.name).copied()
}

/// Warns if this command is not known to reveal a wrong version: a valid verdict would mislead.
pub fn warn_if_hidden(bug: &Bug, host: &str) {
    if !bug.hosts.contains(&host) {
        let command = |host: &&str| match *host {
            "run" => "`run`".to_owned(),
            host => format!("`check --host {host}`"),
        };
        let known = joined(bug.hosts.iter().map(command), " and ");
        let (name, host) = (bug.name, command(&host));
        eprintln!("note: {name} is known to fail with {known}, but not with {host}");
    }
}

/// Suggests the command that is known to reveal a wrong version.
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

/// The faults with this name, or those of a package. A system's own fault wins over a package.
pub fn faults_named(word: &str) -> Result<Vec<FaultKind>, UnknownWord> {
    let package = FaultKind::PACKAGES.iter().find(|(name, _)| *name == word);
    match (word.parse(), package) {
        (Err(_), Some((_, faults))) => Ok(faults.to_vec()),
        (fault, _) => fault.map(|fault| vec![fault]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_only_described_is_refused_with_the_reason() {
        let bugs = tribunal_raft::BUGS;
        assert!(bug("raft", bugs, "vote-not-persisted").is_ok());
        let error = bug("raft", bugs, "rejoin-empty-under-same-id").unwrap_err();
        assert!(error.to_string().contains("not shown"), "{error}");
    }

    #[test]
    fn a_near_miss_is_suggested_and_a_far_one_is_not() {
        let known = ["kill", "pause", "partition"];
        assert!(unknown_name("fault", "partitoin", &known).contains("did you mean `partition`?"));
        let far = unknown_name("fault", "flood", &known);
        assert!(!far.contains("did you mean"));
        assert!(far.contains("known: kill, pause, partition"));
    }
}
