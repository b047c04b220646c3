//! Builds the generator of a check's searches, and fits it to the user's flags.
//!
//! A generator works from a system's *ingredients*: its smallest useful searches, and the features
//! to add to them, such as a crash. It has a *budget*, the number of states for all its searches.

use tribunal_search::generator::Generator;
use tribunal_search::{Granularity, Report};

use crate::commands::check::bound_args::BoundSet;
use crate::commands::check::eta::EtaCache;
use crate::commands::check::stages::CheckPlan;

/// `--bounds narrow` divides the usual budget by this number.
const NARROW_DIVISOR: u64 = 10;

/// `predefined` is the report of the searches that the system predefines.
pub(super) fn generator_for(plan: CheckPlan<'_>, predefined: &Report) -> anyhow::Result<Generator> {
    let mut ingredients = plan
        .system
        .ingredients()
        .expect("only a cluster has this stage");
    // A few systems, such as Raft, name their smallest searches. For the others, these are derived
    // from the default bounds.
    let names_its_searches = ingredients.is_declared();

    let model = &plan.request.command.model;
    let bounds = &model.bounds;
    if bounds.are_given() {
        // Keep all searches within the user's bounds. Flags that this system refuses fail on
        // any bounds, so report that error here, once. The closure below can then ignore it.
        bounds.apply_to(plan.request.options.bounds, plan.system)?;
        ingredients.fix_bounds(|own| bounds.apply_to(own, plan.system).unwrap_or(own));
    }

    // The generator widens the predefined searches too, and subtracts their states from its
    // budget. So it needs their sizes. Prefer the sizes that ship with the program, because
    // with `--shard` this host has run only some of these searches.
    let with_users_cache = false;
    let shipped = EtaCache::read(with_users_cache);
    let states_of = |name: &str| {
        let run_here = predefined
            .profiles
            .iter()
            .find(|search| search.name == name);
        let shipped_states = shipped.shipped_states(plan.system.name(), name);
        shipped_states.or(run_here.map(|search| search.states_unique))
    };

    let mut generator = Generator::new(ingredients, states_of);
    if model.host == Granularity::Atomic {
        generator.make_all_atomic();
    }
    // The systems that name their searches are exempt; see `docs/reference/model-checking.md`.
    let is_narrow = bounds.base == BoundSet::Narrow;
    if is_narrow && !names_its_searches {
        generator.set_budget(generator.budget() / NARROW_DIVISOR);
    }
    // Each shard widens only the predefined searches that it has run itself.
    if let Some(shard) = &plan.request.shard {
        let has_run = |name: &str| predefined.profiles.iter().any(|search| search.name == name);
        generator.keep_share((shard.number, shard.count), has_run);
    }
    Ok(generator)
}
