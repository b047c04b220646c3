//! Finds the starting points for the searches that a default check generates.
//!
//! The generator starts from a *base*, a small search, and adds one *feature* at a time: a kind of
//! event (a `Limit`), such as a crash, or a setting. A user's protocol usually declares no bases,
//! so they are derived here from its default bounds. The features are derived for every system.

use std::collections::BTreeSet;

use tribunal_machine::assumptions::Links;

use super::ingredients::Base;
use super::queue::FULL_SHARE;
use crate::definition::bounds::{Bounds, Limit, Profile, Setting};
use crate::definition::features::Feature;
use crate::erased::dyn_system::SystemSpec;
use crate::registry::System as _;

/// The share of the check's budget of states for a cluster of an unusual size, and for a search of
/// a single property. Shares are relative weights.
const SMALL_SHARE: u64 = FULL_SHARE / 8;

/// Returns clusters in which nothing happens yet: one of the usual size, and one of each other size
/// that simulations use.
///
/// The usual cluster gets a second base, with a low limit on the messages in flight. Older messages
/// must then be lost to make room for new ones. That leaves far fewer states, so the same effort
/// covers several more writes or timeouts. Most bugs need only one late message, so they are still
/// found.
pub(super) fn bases(spec: &SystemSpec) -> Vec<Base> {
    let usual = idle_cluster(spec);
    let can_lose = can_lose(spec);
    // Leave room for just one broadcast. If messages cannot be lost, nothing could make room. The
    // limit is then 0, which means none.
    let with_few_messages = |nodes: u8| {
        let room = if can_lose { nodes - 1 } else { 0 };
        usual.with_nodes(nodes).with(Limit::InFlight, room)
    };

    // A generated search needs no name.
    let base = |bounds, weight| Base {
        profile: Profile::new("", bounds),
        weight,
    };
    let mut bases = vec![base(usual, FULL_SHARE)];
    if with_few_messages(usual.nodes) != usual {
        bases.push(base(with_few_messages(usual.nodes), FULL_SHARE));
    }

    // `draws` has the values from which simulations choose at random.
    let mut sizes = BTreeSet::from_iter((spec.draws)().nodes);
    sizes.retain(|nodes| spec.assumptions.allows_size(usize::from(**nodes)));
    for &nodes in sizes {
        if nodes < usual.nodes {
            bases.push(base(usual.with_nodes(nodes), SMALL_SHARE));
        } else if nodes > usual.nodes {
            bases.push(base(with_few_messages(nodes), SMALL_SHARE));
        }
    }

    // A default check skips the predefined searches that are marked `is_on_request`, because the
    // generated ones are wider. But such a search may name an optional property, which no other
    // search checks. Give that property a base of its own.
    let skipped = spec.profiles().into_iter().filter(|it| it.is_on_request);
    for property in skipped.filter_map(|it| it.property) {
        bases.push(Base {
            profile: Profile::new("", usual).judging(property),
            weight: SMALL_SHARE,
        });
    }
    bases
}

/// Returns the default bounds without events.
///
/// If a default check skips all predefined searches, the settings are reset to their defaults too.
/// Their values in the default bounds were chosen for those searches.
fn idle_cluster(spec: &SystemSpec) -> Bounds {
    let usual = spec.default_bounds();
    if spec.profiles().iter().all(|profile| profile.is_on_request) {
        return Bounds::of(usual.nodes);
    }

    // If the system assumes bounded delays, a timer expires only when the clock makes it due. The
    // bound on ticks then limits the timeouts already, so the bound on timers can stay as it is.
    let keeps_timers = has_synchrony(spec);
    let events = Limit::ALL.into_iter();
    let events = events.filter(|limit| !(*limit == Limit::Timers && keeps_timers));
    events.fold(usual, |bounds, limit| bounds.with(limit, 0))
}

/// Returns whether messages can be lost: the links are lossy, and no time of arrival is assumed.
pub(super) fn can_lose(spec: &SystemSpec) -> bool {
    spec.assumptions.links == Links::Lossy && !has_synchrony(spec)
}

/// Returns whether the system assumes that messages arrive within some time.
fn has_synchrony(spec: &SystemSpec) -> bool {
    let system = (spec.build)(&spec.default_bounds(), None);
    system.synchrony().is_some()
}

/// Returns the features that the system lists, and all kinds of events that it has. A setting is
/// not a feature unless it is listed: it may state an assumption, such as the longest delay, that a
/// property depends on.
pub(super) fn features(spec: &SystemSpec, bases: &[Base]) -> Vec<Feature> {
    let listed = (spec.features)();

    let is_bounded = |base: &Base| base.profile.bounds.get(Limit::InFlight) > 0;
    let has_event = |limit: &Limit| match limit {
        // This feature raises the limit on the messages in flight, so some base must have one.
        Limit::InFlight => bases.iter().any(is_bounded),
        // Any system could have these events. Use them only if its own bounds allow them somewhere.
        Limit::Elections | Limit::Halts => spec.ever_allows(*limit),
        Limit::Operations | Limit::Reads => has_operations(spec, *limit),
        // `lacks` returns the reason why the system cannot have the event.
        _ => spec.lacks(*limit).is_none(),
    };
    let is_unlisted = |limit: &Limit| listed.iter().all(|feature| feature.name != limit.name());
    let events = Limit::ALL.into_iter().filter(has_event).filter(is_unlisted);

    let mut all: Vec<Feature> = events.map(Feature::event).collect();
    all.extend(listed);
    // Sets of features are stored as the bits of a `u64`.
    assert!(
        all.len() <= u64::BITS as usize,
        "a system has at most 64 features"
    );
    all
}

/// Returns whether clients do anything more with a higher limit on writes or reads.
fn has_operations(spec: &SystemSpec, limit: Limit) -> bool {
    let planned = |count| {
        let bounds = spec.default_bounds().with(limit, count);
        (spec.build)(&bounds, None).plan().len()
    };
    planned(1) > planned(0)
}

/// Returns whether a feature only repeats the settings that all bases have.
pub(super) fn is_in_all_bases(feature: &Feature, bases: &[Base], settings: &[Setting]) -> bool {
    let has_it = |base: &Base| {
        let mut values = feature.settings.iter();
        values.all(|(name, value)| base.profile.bounds.setting(settings, name) == *value)
    };
    feature.event.is_none() && bases.iter().all(has_it)
}
