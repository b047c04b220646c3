//! The explorer's introduction to a seeded bug: what the bug does, and where to look for its
//! violation.
//!
//! `walk` is the path of steps that the user is exploring, with its model. A bug's `hosts` list
//! what can find it: `run`, `simulate`, or a search with `--host atomic` or `--host staged`.

use serde::Serialize;
use tribunal_histories::escape::shell_word;
use tribunal_machine::bugs::{Bug, RUN};
use tribunal_search::Granularity;
use tribunal_terminal::output::joined;
use tribunal_terminal::program;

use super::explored_path::ExploredPath;

/// The seeded bug that is being explored.
#[derive(Serialize)]
pub struct Mistake {
    about: &'static str,
    /// The property that the bug violates.
    property: &'static str,
    /// The flags with which a search is known to find the violation, unless they were given.
    flags: Option<String>,
    /// The `run` command that finds the violation, if no model does.
    run: Option<String>,
}

pub fn mistake(walk: &ExploredPath) -> Option<Mistake> {
    let name = walk.model.bug.as_deref()?;
    let bug = walk.system.bugs().iter().find(|bug| bug.name == name)?;
    Some(Mistake {
        about: bug.about,
        property: bug.property,
        flags: missing_flags(walk, bug),
        run: run_command(walk, bug),
    })
}

/// Returns the command that lists the seeded bugs, if the system has any.
pub fn list_bugs_command(walk: &ExploredPath) -> Option<String> {
    if walk.system.bugs().is_empty() {
        return None;
    }
    Some(format!(
        "{} list bugs {}",
        program::name(),
        walk.model.system
    ))
}

/// Returns the flags with which a search finds the bug, unless the user has given them all.
fn missing_flags(walk: &ExploredPath, bug: &Bug) -> Option<String> {
    // The bounds of a simulated path cannot be changed.
    if walk.seed.is_some() {
        return None;
    }

    // Leave out `--property`: checking a single property only saves time.
    let needed = bug.check_args.chunks(2);
    let needed = needed.filter(|flag| flag[0] != "--property");
    let mut needed: Vec<String> = needed.map(shell_line).collect();

    // The empty name adds no `--profile` to the model's own flags.
    let given = walk.model.flags("");
    // Disk writes are instant with `atomic`. Some bugs need a crash during a write, which only
    // `staged` allows.
    let is_staged_only = !bug.hosts.contains(&"atomic") && walk.model.host == Granularity::Atomic;
    if is_staged_only {
        needed.push("--host staged".to_owned());
    }
    if needed.iter().all(|flag| given.contains(flag)) {
        return None;
    }
    Some(needed.join(" "))
}

/// Returns the `run` command that finds the bug, if only real processes show it.
fn run_command(walk: &ExploredPath, bug: &Bug) -> Option<String> {
    if bug.hosts != RUN {
        return None;
    }
    let words = [
        &["run", &walk.model.system, "--bug", bug.name],
        bug.run_args,
    ]
    .concat();
    Some(format!("{} {}", program::name(), shell_line(&words)))
}

fn shell_line(words: &[&str]) -> String {
    joined(words.iter().map(shell_word), " ")
}
