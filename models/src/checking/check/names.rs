//! Looks up the seeded bug and the property that the user has named. The error for an unknown name
//! lists the known names.

use tribunal_machine::bugs::Bug;

use crate::checking::error::{CheckError, CheckResult};

/// Looks up a seeded bug by name, and fails if the system does not have it.
pub(crate) fn known_bug(
    name: Option<&str>,
    system: &'static str,
    bugs: &[Bug],
) -> CheckResult<Option<&'static str>> {
    let Some(name) = name else {
        return Ok(None);
    };
    match bugs.iter().find(|bug| bug.name == name) {
        Some(bug) => Ok(Some(bug.name)),
        None => Err(CheckError::UnknownBug {
            name: name.to_owned(),
            system,
            known: join_names(&bugs.iter().map(|bug| bug.name).collect::<Vec<_>>()),
        }),
    }
}

/// Looks up a property by name, ignoring case, and fails if the system does not have it.
pub(crate) fn known_property(
    name: Option<&str>,
    system: &'static str,
    names: &[&'static str],
) -> CheckResult<Option<&'static str>> {
    let Some(name) = name else {
        return Ok(None);
    };
    match names.iter().find(|known| known.eq_ignore_ascii_case(name)) {
        Some(known) => Ok(Some(known)),
        None => Err(CheckError::UnknownProperty {
            name: name.to_owned(),
            system,
            known: join_names(names),
        }),
    }
}

pub(crate) fn unknown_prefix(name: &str, system: &'static str, known: &[&str]) -> CheckError {
    CheckError::UnknownPrefix {
        name: name.to_owned(),
        system,
        known: join_names(known),
    }
}

fn join_names(names: &[&str]) -> String {
    if names.is_empty() {
        return "none".to_owned();
    }
    names.join(", ")
}
