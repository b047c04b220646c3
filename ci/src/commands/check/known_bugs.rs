//! Says which seeded bugs a default check is known to find, for the report of a valid check.
//!
//! A bug's `hosts` list what can find it: `run`, `simulate`, or a search in one of two modes. Disk
//! writes are instant in the mode `atomic`, and take a separate step in `staged`.

use tribunal_catalog::registered;
use tribunal_machine::bugs::{Bug, MODELS};
use tribunal_search::Granularity;
use tribunal_search::registry::System;
use tribunal_terminal::program;

/// Returns the report's line on how many seeded bugs of a built-in system the default searches
/// find.
pub fn known_bugs_line(system: &dyn System, host: Granularity) -> Option<String> {
    let (name, program) = (system.name(), program::name());
    let all = || system.bugs().iter().filter(|bug| is_in_model(bug));
    let (found, all) = (
        all()
            .filter(|bug| is_found_by_usual_searches(system, bug) && shows_on(bug, host))
            .count(),
        all().count(),
    );
    (all > 0 && !registered::is_own(name)).then(|| {
        format!(
            "\nseeded bugs: these searches are known to find {found} of {all} ({program} list bugs {name})"
        )
    })
}

/// Returns whether a search in the mode `host` can find the bug. `staged` includes all behaviours
/// of `atomic`.
fn shows_on(bug: &Bug, host: Granularity) -> bool {
    host == Granularity::Staged || bug.hosts.contains(&host.name())
}

/// Returns whether a search can find the bug, in either mode.
fn is_in_model(bug: &Bug) -> bool {
    bug.hosts.iter().any(|host| MODELS.contains(host))
}

/// Returns whether a default check finds the bug. A bug that needs its own bounds is found only if
/// the system declares *bases*: the smallest searches in which it does its work, which generated
/// searches then widen.
pub fn is_found_by_usual_searches(system: &dyn System, bug: &Bug) -> bool {
    // True if a predefined search finds the bug, so that it needs no bounds of its own.
    let is_written = bug.check_args.is_empty() || bug.check_args.contains(&"--profile");
    is_in_model(bug) && (is_written || has_bases(system))
}

/// Returns whether the system declares its own bases for generated searches.
pub fn has_bases(system: &dyn System) -> bool {
    system.ingredients().is_some_and(|all| all.is_declared())
}
