//! Chooses the bounds of one simulation, or *seed*: the cluster size, the system's settings, and
//! the numbers of operations.
//!
//! A setting gets its value from the first `Source` that applies:
//!
//! 1. The user has fixed it with `--set`.
//! 2. The system lists values for it in `spec.draws`, of which a seed takes one.
//! 3. It is free, and has its default. But half of the seeds *vary* the free settings.
//!
//! A varied setting may change how many failures the system tolerates. So such a seed tests
//! recovery only with all nodes up.

use std::collections::BTreeSet;

use crate::definition::bounds::{Bounds, Limit, Setting};
use crate::erased::dyn_system::SystemSpec;
use crate::simulate::features::SwarmFeature;
use crate::simulate::rng::SimRng;
use crate::simulate::seed::SimSetup;
use crate::simulate::world::ON_OFF_LIMITS;

use super::RESERVED;

/// The name of each of the system's settings, with the values that a seed chooses from.
pub(in crate::simulate) type SettingValues = Vec<(&'static str, Vec<u8>)>;

/// The source of a setting's values.
enum Source {
    Fixed(u8),
    /// An empty list stands for the default.
    Listed(&'static [u8]),
    Free,
}

impl Source {
    fn of(setting: &Setting, spec: &SystemSpec, fixed: &[(&'static str, u8)]) -> Self {
        if let Some((_, value)) = fixed.iter().rfind(|(name, _)| *name == setting.name) {
            return Source::Fixed(*value);
        }
        let listed = (spec.draws)().settings;
        match listed.iter().find(|(name, _)| *name == setting.name) {
            Some(&(_, values)) => Source::Listed(values),
            None => Source::Free,
        }
    }
}

/// Returns the values for the seeds that do not vary the free settings.
pub(super) fn usual_values(spec: &SystemSpec, fixed: &[(&'static str, u8)]) -> SettingValues {
    setting_values(spec, fixed, &|_| Vec::new())
}

/// Returns the values for the seeds that vary the free settings.
///
/// Such a setting may take any value that one of the system's predefined searches has. It may also
/// take a value near its default, unless the system `is_tuned`, and so has chosen its own values.
pub(super) fn varied_values(
    spec: &SystemSpec,
    fixed: &[(&'static str, u8)],
    is_tuned: bool,
) -> SettingValues {
    let (predefined, features_of_check) = ((spec.profiles)(), (spec.features)());
    let other_values = |setting: &Setting| {
        let of_predefined_searches = predefined
            .iter()
            .map(|it| it.bounds.setting((spec.settings)(), setting.name));
        // Try values near the default only if `tribunal check` varies this setting too. Any
        // other setting may state an assumption that a property depends on.
        let mut varied_by_check = features_of_check.iter().flat_map(|it| &it.settings);
        let may_vary = varied_by_check.any(|(name, _)| *name == setting.name);
        let near_default = setting.other_values().filter(|_| may_vary && !is_tuned);
        of_predefined_searches.chain(near_default).collect()
    };
    setting_values(spec, fixed, &other_values)
}

/// Returns the values that seeds choose from. A free setting has its default, and its
/// `other_values`.
fn setting_values(
    spec: &SystemSpec,
    fixed: &[(&'static str, u8)],
    other_values: &dyn Fn(&Setting) -> Vec<u8>,
) -> SettingValues {
    let values = |setting: &Setting| {
        let values = match Source::of(setting, spec, fixed) {
            Source::Fixed(value) => vec![value],
            Source::Listed([]) => vec![setting.default],
            Source::Listed(values) => values.to_vec(),
            Source::Free => {
                let all = other_values(setting).into_iter().chain([setting.default]);
                Vec::from_iter(BTreeSet::from_iter(all))
            }
        };
        (setting.name, values)
    };
    (spec.settings)().iter().map(values).collect()
}

/// The number of attempts to choose settings that do not conflict with the fixed ones.
const DRAWS_MAX: usize = 100;

/// Chooses the cluster size, the usual settings and the numbers of operations. Also turns retries
/// and each kind of operator's request on or off. `pair` has the two features that this seed must
/// have.
pub(super) fn draw_bounds(setup: &SimSetup<'_>, rng: &mut SimRng, pair: &[SwarmFeature]) -> Bounds {
    let (spec, values) = (setup.spec, &setup.space.usual);
    let draws = (spec.draws)();
    let fits = |bounds: &Bounds| spec.refusal(bounds).is_none();
    let mut attempts = (0..DRAWS_MAX).map(|_| {
        let nodes = Bounds::of(rng.one_of(draws.nodes));
        let values = values.iter().map(|(name, all)| (*name, rng.one_of(all)));
        with_settings(spec, nodes, values)
    });
    let fitting = attempts.find(fits);
    // If no attempt fits, fall back on the fixed settings with defaults for the rest.
    let bounds = fitting.or_else(|| fixed_bounds(setup).find(fits));
    let bounds = bounds.expect("some cluster has the settings that are fixed");

    // A few writes are reserved for the tests of progress after the faults.
    let operations = rng.between(1, u64::from(draws.operations_max - RESERVED)) as u8 + RESERVED;
    let reads_min = pair.contains(&SwarmFeature::Allows(Limit::Reads)).into();
    let reads = rng.between(reads_min, draws.reads_max.into()) as u8;
    let bounds = bounds
        .with(Limit::Operations, operations)
        .with(Limit::Reads, reads);
    ON_OFF_LIMITS.into_iter().fold(bounds, |bounds, limit| {
        let is_on = rng.chance(400) || pair.contains(&SwarmFeature::Allows(limit));
        bounds.with(limit, is_on.into())
    })
}

/// In half of the seeds, varies the free settings.
pub(super) fn vary_settings(setup: &SimSetup<'_>, mut bounds: Bounds, rng: &mut SimRng) -> Bounds {
    let (spec, space) = (setup.spec, &setup.space);
    let varies_settings = rng.chance(500);
    if !varies_settings {
        return bounds;
    }

    for ((_, usual), (name, varied)) in space.usual.iter().zip(&space.varied) {
        // Only a free setting can have further values.
        if varied == usual {
            continue;
        }
        let candidate = bounds.with_setting((spec.settings)(), name, rng.one_of(varied));
        if spec.refusal(&candidate).is_none() {
            bounds = candidate;
        }
    }
    bounds
}

fn with_settings(
    spec: &SystemSpec,
    bounds: Bounds,
    values: impl Iterator<Item = (&'static str, u8)>,
) -> Bounds {
    let settings = (spec.settings)();
    values.fold(bounds, |bounds, (name, value)| {
        bounds.with_setting(settings, name, value)
    })
}

/// Returns the bounds with only the fixed settings, for each cluster size.
fn fixed_bounds(setup: &SimSetup<'_>) -> impl Iterator<Item = Bounds> {
    let SimSetup { spec, fixed, .. } = *setup;
    let sizes = (spec.draws)().nodes.iter();
    sizes.map(|nodes| with_settings(spec, Bounds::of(*nodes), fixed.iter().copied()))
}

/// Fails if the system refuses the fixed settings at every cluster size.
pub(in crate::simulate) fn check_settings(setup: &SimSetup<'_>) -> Result<(), String> {
    let refusals = fixed_bounds(setup).map(|bounds| setup.spec.refusal(&bounds));
    // This is `None` as soon as one size has no refusal.
    let refusal_of_each_size = refusals.collect::<Option<Vec<_>>>();
    match refusal_of_each_size.and_then(|mut all| all.pop()) {
        Some(why) => Err(why),
        None => Ok(()),
    }
}
