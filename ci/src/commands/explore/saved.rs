//! Opens a path that `check`, `simulate` or `explore` has saved, so that the user can step on from
//! it with `tribunal explore FILE`.
//!
//! The file has the path's steps only in words. So `open` rebuilds the model in which the path was
//! found, with the same bug and bounds, and takes the steps with these words again.
//!
//! A search uses *reductions*, which merge some disk writes into other steps. The saved steps fit
//! only a model that merges the same writes. That depends on the reductions and on the properties
//! that are checked, and the file records neither. So `open` tries these models in turn:
//!
//! 1. All properties: with reductions, and then without.
//! 2. Only the violated property: with reductions, and then without.
//!
//! A simulation never uses reductions, so its path skips those tries.

use std::path::Path;

use serde_json::Value as Json;
use tribunal_catalog::lookup;
use tribunal_catalog::lookup::NameKind;
use tribunal_pages::path_page;
use tribunal_report::saved_path::{FailingSeed, SavedPaths, SavedProperty};
use tribunal_search::report::PathStep;
use tribunal_search::system::WorkloadOp;
use tribunal_search::{Bounds, Granularity, Limit, Reductions, System, bounds::START};
use tribunal_terminal::output::{shell_flag, shell_path};
use tribunal_terminal::program;

use super::explored_path::ExploredPath;
use crate::commands::check::{BoundArgs, ModelChoice};

/// The seed in which a simulation found a path.
#[derive(Clone)]
pub struct SimulatedSeed {
    /// The field `failing` of the simulation's JSON result.
    pub failing: Json,
    /// The command that simulates the seed again.
    pub simulate: String,
    /// The command that explores its path.
    pub explore: String,
    /// A note on the violation, if the simulation found it after the end of the path.
    pub note: Option<String>,
    /// The requests that clients made in the simulation, if it named a workload.
    pub operations: Option<Vec<WorkloadOp>>,
}

/// Rebuilds the model in which a saved path was found, and follows the path to its end. Takes the
/// path that violates `property`, or else the first.
pub fn open(file: &Path, property: Option<&str>) -> anyhow::Result<ExploredPath> {
    let (saved, _) = path_page::read(file)?;
    let system = tribunal_catalog::model(&saved.system)?;
    let violations = saved.paths(file)?;
    let mut explore_command = format!("{} explore {}", program::name(), shell_path(file));
    explore_command.extend(property.map(|it| format!(" {}", shell_flag("--property", it))));

    let wanted = property.unwrap_or(&violations[0].name);
    let violation = *lookup::find(
        NameKind::Other("violation in the file"),
        wanted,
        &violations,
        |it| &it.name,
    )?;
    let (mut bounds, step_count) = bounds_and_step_count(&saved, violation, &*system)?;

    // After its last step, a simulation heals the cluster and waits for progress. If the violation
    // came only then, the path ends with an entry for that whole phase, which is no step of the
    // model.
    let (steps, final_phase) = violation.path.split_at(step_count);
    let note = final_phase.first().map(|entry| {
        let (count, name, why) = (steps.len(), &violation.name, &entry.action);
        format!("After step {count} of its path, the simulation healed the cluster and waited. That violated {name}: {why}.")
    });

    let simulation = simulation_of(&saved, &bounds, explore_command, note);
    if simulation.is_some() {
        bounds = with_finite_limits(bounds, &*system);
    }
    let is_from_search = simulation.is_none();
    let mut model = model_of(&saved, &*system, &bounds, is_from_search, violations.len());

    // The rebuilt path should show the violation again, except in two cases. A path that `explore`
    // has saved may have no violation, and so no `why`. And a violation in a simulation's final
    // phase cannot show, because that phase is not repeated here.
    let expects_violation = violation.why.is_some() && final_phase.is_empty();
    let shows_violation =
        |path: &ExploredPath| path.violations().any(|it| it.property == violation.name);
    let rebuilt = follow(&model, simulation.as_ref(), steps)?;
    if let Some(path) = rebuilt.filter(|it| shows_violation(it) || !expects_violation) {
        return Ok(path);
    }

    // Try again with only this property, as with `--property`. That helps in three cases:
    //
    // - The property is checked only on request.
    // - Another violation in the same step hides it.
    // - The path comes from a search of only this property, which can merge more steps.
    let mut properties = system.properties().into_iter();
    if properties.any(|it| it.name == violation.name) {
        model.property = Some(violation.name.clone());
    }
    follow(&model, simulation.as_ref(), steps)?.ok_or_else(|| saved.other_version())
}

/// Returns the bounds of a saved path, and the number of its entries that are steps of the model.
/// Both come from its *script*, which has the same steps as inputs for real processes.
fn bounds_and_step_count(
    saved: &SavedPaths,
    violation: &SavedProperty,
    system: &dyn System,
) -> anyhow::Result<(Bounds, usize)> {
    let entry_count = violation.path.len();
    match violation.script() {
        Some(script) => Ok((script.bounds, script.steps.len().min(entry_count))),
        // The file has a script, but in a form that this version cannot read.
        None if violation.has_script() => Err(saved.other_version()),
        None => Ok((bounds_without_cluster(saved, system), entry_count)),
    }
}

/// Returns the simulation that found the saved path, or `None` if no simulation did. The file has
/// only the workload's name, so its operations are generated again from the seed.
fn simulation_of(
    saved: &SavedPaths,
    bounds: &Bounds,
    explore_command: String,
    note: Option<String>,
) -> Option<SimulatedSeed> {
    let FailingSeed { seed, conditions } = saved.failing_seed()?;
    let name = conditions.workload.as_deref();
    let workload = name
        .and_then(tribunal_workload::named)
        .map(|it| it.for_simulator());
    Some(SimulatedSeed {
        failing: saved.failing_json().clone(),
        simulate: saved.repeat.clone(),
        explore: explore_command,
        note,
        operations: workload.map(|it| it.operations(seed, bounds)),
    })
}

/// Replaces the unlimited bounds of a simulation with the system's defaults. The user can start a
/// search from the path, and a search needs limits to end.
fn with_finite_limits(mut bounds: Bounds, system: &dyn System) -> Bounds {
    const UNLIMITED: u8 = u8::MAX;

    for limit in Limit::ALL {
        if bounds.get(limit) == UNLIMITED {
            // Nodes that stop for good and damaged disks stay off, unless the system allows them by
            // default. Any other event is allowed at least once.
            let least = match limit {
                Limit::Halts | Limit::Damages => 0,
                _ => 1,
            };
            bounds = bounds.with(limit, system.default_bounds().get(limit).max(least));
        }
    }
    bounds
}

/// Returns the model in which the saved path was found. `path_count` is the number of paths in the
/// file.
fn model_of(
    saved: &SavedPaths,
    system: &dyn System,
    bounds: &Bounds,
    is_from_search: bool,
    path_count: usize,
) -> ModelChoice {
    // The saved steps begin at the initial state, so they can be followed without a prefix
    // (`START`). Naming the prefix only keeps its steps from counting against the bounds. The file
    // names the prefix of a check's last search, so use it only if no other path can be meant.
    let prefix = saved.from.as_deref();
    let prefix = prefix.filter(|_| is_from_search && path_count == 1);
    // The file also says how the last search modelled disk writes. A simulation always takes them
    // as separate steps, which is `Staged`.
    let disk_writes = saved.host.as_deref().filter(|_| is_from_search);
    ModelChoice {
        bug: saved.bug.clone(),
        bounds: BoundArgs::of(system, bounds),
        from: Some(prefix.unwrap_or(START).to_owned()),
        host: disk_writes
            .and_then(Granularity::named)
            .unwrap_or(Granularity::Staged),
        ..ModelChoice::of(&saved.system)
    }
}

/// Takes `steps` from the initial state of the model. Returns `None` if the model cannot take them.
fn follow(
    model: &ModelChoice,
    seed: Option<&SimulatedSeed>,
    steps: &[PathStep],
) -> anyhow::Result<Option<ExploredPath>> {
    let choices = match seed {
        Some(_) => &[Reductions::NONE][..],
        None => &[Reductions::ALL, Reductions::NONE],
    };
    for reductions in choices {
        let mut path = empty_path(model, seed, *reductions)?;
        if path.follow(steps).is_ok() {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

/// Returns a path without steps, at the initial state of the model.
fn empty_path(
    model: &ModelChoice,
    seed: Option<&SimulatedSeed>,
    reductions: Reductions,
) -> anyhow::Result<ExploredPath> {
    let mut path = ExploredPath::with(model.clone(), seed.cloned(), reductions)?;
    // The explorer takes the model's bounds for the user's flags, and offers no steps beyond them.
    // But these bounds come from the file, and the user must be free to go on with another crash.
    path.given.clear();
    // A new path ends after the prefix. `go_to` takes a list of steps, such as "0.7.3".
    let no_steps = "";
    path.go_to(no_steps)?;
    Ok(path)
}

/// Reads the bounds from the saved report, for a model without a cluster, which has no script.
fn bounds_without_cluster(saved: &SavedPaths, system: &dyn System) -> Bounds {
    let value_of = |name: &str| {
        let value = saved.bounds.get(name).copied().unwrap_or(0);
        u8::try_from(value).unwrap_or(0)
    };

    let mut bounds = Bounds::of(value_of("nodes"));
    for setting in system.settings() {
        bounds = bounds.with_setting(system.settings(), setting.name, value_of(setting.name));
    }
    bounds
}
