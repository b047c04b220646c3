//! Opens a path that `check`, `simulate` or `explore` has saved, so that the user can step on from
//! it with `tribunal explore FILE`.
//!
//! The file has the path's steps only in words. To continue the path, `open` must:
//!
//! 1. choose the path, since a file has one for each violated property;
//! 2. rebuild the model in which it was found, with the same bug and bounds;
//! 3. take the steps with these words again. If that fails, or does not show the violation, try
//!    again with a model that checks only the violated property.
//!
//! A saved path usually also has a *script*: the same steps as inputs for real processes. The
//! script is needed here only because it holds the bounds and the number of steps.

use std::path::Path;

use serde_json::Value as Json;
use tribunal_catalog::lookup;
use tribunal_catalog::lookup::NameKind;
use tribunal_pages::path_page;
use tribunal_report::saved_path::{FailingSeed, SavedPaths};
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
    // Each has the name of a property, and the path that violates it.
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
    let script = violation.script();
    // The file has a script, but in a form that this version cannot read.
    if script.is_none() && violation.has_script() {
        return Err(saved.other_version());
    }
    let mut bounds = match &script {
        Some(script) => script.bounds,
        None => bounds_without_cluster(&saved, &*system),
    };

    // After its last step, a simulation heals the cluster and waits for progress. If the violation
    // came only then, the path ends with an entry for that whole phase. That entry is no step of
    // the model, and the script lacks it.
    let entries = &violation.path;
    let step_count = script.map_or(entries.len(), |script| script.steps.len());
    let (steps, final_phase) = entries.split_at(step_count.min(entries.len()));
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
    // - The path comes from a search of only this property. Such a search can merge more steps, so
    //   its path does not fit a model with all properties.
    let mut properties = system.properties().into_iter();
    if properties.any(|it| it.name == violation.name) {
        model.property = Some(violation.name.clone());
    }
    follow(&model, simulation.as_ref(), steps)?.ok_or_else(|| saved.other_version())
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
    // The file names one prefix (`from`) and one way to model disk writes (`host`): those of the
    // last search of a check. Neither applies to a simulation. If the file has several paths, the
    // prefix may belong to another one, so use none (`START`). The path can still be followed,
    // because its saved steps begin at the initial state.
    let prefix = saved.from.as_deref();
    let prefix = prefix.filter(|_| is_from_search && path_count == 1);
    let disk_writes = saved.host.as_deref().filter(|_| is_from_search);
    ModelChoice {
        bug: saved.bug.clone(),
        bounds: BoundArgs::of(system, bounds),
        // The saved steps include the prefix. The model still needs its name, because the steps of
        // a prefix do not count against the bounds.
        from: Some(prefix.unwrap_or(START).to_owned()),
        // A simulation always takes disk writes as separate steps, which is `Staged`.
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
    // *Reductions* merge steps, so that some disk writes take no step of their own. The steps fit
    // only a model with the same reductions. A simulation has none. A search may have run with or
    // without them, so try both.
    let choices = match seed {
        Some(_) => &[Reductions::NONE][..],
        None => &[Reductions::ALL, Reductions::NONE],
    };
    for reductions in choices {
        let mut path = ExploredPath::with(model.clone(), seed.cloned(), *reductions)?;
        // `given` lists the limits that the user has set with flags, and the explorer offers no
        // steps beyond them. These bounds were only passed like flags. The user has not asked for
        // them, and must be free to go on with another crash or timeout.
        path.given.clear();
        // A new path ends after the prefix, but the saved steps begin at the initial state.
        let initial_state = "";
        path.go_to(initial_state)?;
        if path.follow(steps).is_ok() {
            return Ok(Some(path));
        }
    }
    Ok(None)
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
