//! Continues a path that `check`, `simulate` or `explore` has saved.
//!
//! A saved path has its steps in words, and usually a *script*: the same steps as inputs for real
//! processes, with the bounds. A `walk` is a path that has been rebuilt for the explorer.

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
    /// The command that simulates the seed. `explore` is the command that explores its path.
    pub simulate: String,
    pub explore: String,
    /// A note on the violation, if the simulation found it after the end of the path.
    pub note: Option<String>,
    pub operations: Option<Vec<WorkloadOp>>,
}

/// Rebuilds the model in which a saved path was found, and follows the path to its end.
pub fn open(file: &Path, property: Option<&str>) -> anyhow::Result<ExploredPath> {
    let (saved, _) = path_page::read(file)?;
    let (system, paths) = (tribunal_catalog::model(&saved.system)?, saved.paths(file)?);
    let mut explore = format!("{} explore {}", program::name(), shell_path(file));
    explore.extend(property.map(|it| format!(" {}", shell_flag("--property", it))));
    let wanted = property.unwrap_or(&paths[0].name);
    let property = *lookup::find(
        NameKind::Other("violation in the file"),
        wanted,
        &paths,
        |it| &it.name,
    )?;
    let script = property.script();
    // The file has a script, but in a form that this version cannot read.
    if script.is_none() && property.has_script() {
        return Err(saved.other_version());
    }
    let mut bounds = match &script {
        Some(script) => script.bounds,
        None => bounds_without_cluster(&saved, &*system),
    };
    // A simulation's path may end with an entry that stands for a whole phase of healing and
    // waiting. The script lacks that entry, so its length tells the steps from the phase.
    let path = &property.path;
    let scripted = script.map_or(path.len(), |script| script.steps.len());
    let (steps, phase) = path.split_at(scripted.min(path.len()));
    let note = phase.first().map(|phase| {
        let (count, name, why) = (steps.len(), &property.name, &phase.action);
        format!("After step {count} of its path, the simulation healed the cluster and waited. That violated {name}: {why}.")
    });
    let seed = saved
        .failing_seed()
        .map(|FailingSeed { seed, conditions }| {
            let name = conditions.workload.as_deref();
            let workload = name
                .and_then(tribunal_workload::named)
                .map(|it| it.for_simulator());
            SimulatedSeed {
                failing: saved.failing_json().clone(),
                simulate: saved.repeat.clone(),
                explore,
                note,
                operations: workload.map(|it| it.operations(seed, &bounds)),
            }
        });
    // A simulation has no limits, but a search needs them to end. Use the system's defaults
    // instead.
    for limit in Limit::ALL {
        if seed.is_some() && bounds.get(limit) == u8::MAX {
            // Halts and damaged disks stay off unless the system allows them by default. Any other
            // event is allowed at least once.
            let may_stay_off = matches!(limit, Limit::Halts | Limit::Damages);
            let usual = system.default_bounds().get(limit);
            bounds = bounds.with(limit, usual.max((!may_stay_off).into()));
        }
    }
    // The fields `from` and `host` describe the last search of a check, so they do not apply to a
    // seed.
    let is_searched = seed.is_none();
    let from = saved.from.as_deref();
    // With several paths, `from` need not be the prefix of this one.
    let from = from.filter(|_| is_searched && paths.len() == 1);
    let host = saved.host.as_deref().filter(|_| is_searched);
    let mut model = ModelChoice {
        bug: saved.bug.clone(),
        bounds: BoundArgs::of(&*system, &bounds),
        from: Some(from.unwrap_or(START).to_owned()),
        // A simulation always takes disk writes as separate steps, which is `Staged`.
        host: host
            .and_then(Granularity::named)
            .unwrap_or(Granularity::Staged),
        ..ModelChoice::of(&saved.system)
    };

    let walk = follow(&model, seed.as_ref(), steps)?;
    let is_shown = |walk: &ExploredPath| walk.violations().any(|it| it.property == property.name);
    // Accept the path if it shows its violation, or if it cannot be expected to: it has none (`why`
    // is empty), or the violation came only in the final phase.
    if let Some(walk) =
        walk.filter(|it| is_shown(it) || property.why.is_none() || !phase.is_empty())
    {
        return Ok(walk);
    }

    // Try again with only this property. It may be checked only on request, or another violation in
    // the same step may hide it. Or the search used more reductions, because it checked no other
    // property.
    let mut properties = system.properties().into_iter();
    if properties.any(|it| it.name == property.name) {
        model.property = Some(property.name.clone());
    }
    follow(&model, seed.as_ref(), steps)?.ok_or_else(|| saved.other_version())
}

/// Takes `steps` from the initial state of the model. Returns `None` if the model cannot take them.
fn follow(
    model: &ModelChoice,
    seed: Option<&SimulatedSeed>,
    steps: &[PathStep],
) -> anyhow::Result<Option<ExploredPath>> {
    // With reductions, some disk writes take no step of their own. A search may have run without
    // reductions, and a simulation always does.
    let choices = match seed {
        Some(_) => &[Reductions::NONE][..],
        None => &[Reductions::ALL, Reductions::NONE],
    };
    for reductions in choices {
        let mut walk = ExploredPath::with(model.clone(), seed.cloned(), *reductions)?;
        // `given` lists the limits that the user set with flags. These bounds come from the file
        // instead, so they must not restrict the user's steps.
        walk.given.clear();
        // Drop the model's prefix: the saved steps begin at the initial state.
        walk.go_to("")?;
        if walk.follow(steps).is_ok() {
            return Ok(Some(walk));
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
