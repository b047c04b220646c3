//! Collects the material from which a default check generates a system's searches.
//!
//! The generator starts from a small search, a *base*, and *widens* it by adding *features*. A
//! feature is a kind of event (a `Limit`), or a setting. The recipe of a search is a *mix*. For
//! example:
//!
//! ```text
//! base       2 nodes, 1 election
//! features   crashes, crashes, pre-vote
//! bounds     2 nodes, 1 election, 2 crashes, pre-vote=1
//! ```
//!
//! A system may *declare* its bases. Otherwise they are *derived* from its default bounds
//! (`derived.rs`). The generator also widens the system's predefined searches.
//!
//! All generated searches together have a *budget* of states, of which each base gets a share.
//! Among derived bases, most of it goes to the usual size of cluster. Half of that goes to searches
//! with few messages in flight, which get several events further. Smaller shares go to the other
//! sizes that simulations have.

use super::derived;
use super::mix::{Direction, Mix};
use super::queue::FULL_SHARE;
use crate::checking::extras::WatchedFeature;
use crate::definition::bounds::{Bounds, Limit, Profile, START, Setting};
use crate::definition::features::Feature;
use crate::erased::dyn_system::SystemSpec;
use crate::registry::System as _;

/// The number of clock ticks that one feature adds to a derived base. The bound counts the ticks of
/// all nodes together, so nothing expires after one or two. A declared base can have the ticks that
/// its system needs from the start, and grows by one.
const TICKS_AT_ONCE: u8 = 6;

/// The bases, predefined searches and features from which a system's searches are generated.
#[derive(Clone, Debug)]
pub struct Ingredients {
    pub(super) bases: Vec<Base>,
    /// The searches that a default check runs before the generated ones.
    pub(super) predefined: Vec<Profile>,
    pub(super) features: Vec<Feature>,
    /// The number of states that all generated searches may take, if the system sets it.
    pub(super) budget: Option<u64>,
    /// The bounds of all predefined searches, including those that run only on request.
    predefined_bounds: Vec<Bounds>,
    /// All settings of the system.
    settings: &'static [Setting],
    /// The values that real servers give to the settings, where the model's defaults differ. Every
    /// base has these values, unless a feature gives another.
    server_settings: &'static [(&'static str, u8)],
    /// True if the bases are declared, and false if they are derived.
    is_declared: bool,
    /// True if a message may stay in flight forever. Only then does the generator try an unlimited
    /// number of duplicates.
    pub(super) may_keep_messages: bool,
}

/// A search from which others widen.
#[derive(Clone, Debug)]
pub(super) struct Base {
    pub(super) profile: Profile,
    /// The base's relative share of the budget. It is less than `FULL_SHARE` only for derived bases
    /// that try another size of cluster, or an optional property.
    pub(super) weight: u64,
}

impl Ingredients {
    pub(crate) fn of(spec: &SystemSpec) -> Self {
        let declared = (spec.bases)().into_iter().map(|profile| Base {
            profile,
            weight: FULL_SHARE,
        });
        let mut bases: Vec<Base> = declared.collect();
        let is_declared = !bases.is_empty();
        if !is_declared {
            bases = derived::bases(spec);
        }

        let mut predefined = spec.profiles();
        let predefined_bounds = predefined.iter().map(|profile| profile.bounds).collect();
        predefined.retain(|profile| !profile.is_on_request);
        // A search that names no prefix (`from`) gets the usual one for its bounds. Widening could
        // change that choice, so record it now: wider searches must begin in the same state.
        let base_profiles = bases.iter_mut().map(|base| &mut base.profile);
        for profile in base_profiles.chain(&mut predefined) {
            let usual = spec.usual_start(&profile.bounds).unwrap_or(START);
            profile.from.get_or_insert(usual);
        }

        let (settings, server_settings) = (spec.settings(), (spec.server_settings)());
        for Base { profile, .. } in &mut bases {
            profile.bounds = with_settings(profile.bounds, settings, server_settings);
        }

        // A setting that every derived base has already would widen nothing.
        let mut features = derived::features(spec, &bases);
        if !is_declared {
            features.retain(|feature| !derived::is_in_all_bases(feature, &bases, settings));
        }

        Ingredients {
            bases,
            predefined,
            features,
            budget: spec.generated_states,
            predefined_bounds,
            settings,
            server_settings,
            is_declared,
            may_keep_messages: derived::can_lose(spec),
        }
    }

    /// Keeps all searches within the bounds from the command line, such as `--nodes 5 --crashes 0`.
    /// `apply_user` overwrites the bounds of a search with those. It would undo some features, here
    /// `crashes`, so they are left out.
    pub fn fix_bounds(&mut self, apply_user: impl Fn(Bounds) -> Bounds) {
        self.restrict_bases(&apply_user);
        self.restrict_features(&apply_user);
    }

    /// Applies the user's bounds to each base, and drops the bases that have become needless.
    fn restrict_bases(&mut self, apply_user: &dyn Fn(Bounds) -> Bounds) {
        let mut bases: Vec<Base> = Vec::new();
        for mut base in std::mem::take(&mut self.bases) {
            let original = base.profile.bounds;
            base.profile.bounds = apply_user(original);
            let is_duplicate = bases.iter().any(|other| other.profile == base.profile);
            let is_resized = base.profile.bounds.nodes != original.nodes;
            // Most bases with a small share exist only to try another number of nodes. If the user
            // has overridden that number, such a base is of no use.
            let has_lost_purpose = base.weight < FULL_SHARE && is_resized;
            if has_lost_purpose || is_duplicate {
                continue;
            }

            // A limit on the messages in flight was chosen for the old size. Leave room for one
            // broadcast in the new one.
            if is_resized && original.get(Limit::InFlight) > 0 {
                let room = base.profile.bounds.nodes.saturating_sub(1);
                base.profile.bounds = apply_user(original.with(Limit::InFlight, room));
            }
            bases.push(base);
        }
        self.bases = bases;
    }

    /// Drops the features that the user's bounds would undo, or have already added.
    fn restrict_features(&mut self, apply_user: &dyn Fn(Bounds) -> Bounds) {
        // The user's bounds treat all bases alike, so test the features on the first.
        let base = self.bases[0].profile.bounds;
        let is_kept = |index: usize| {
            let wider = self.with_feature(base, base, index, 1);
            let is_undone = apply_user(wider) != wider;
            let is_setting = self.features[index].event.is_none();
            // The user may have given the setting this very value.
            let adds_nothing = is_setting && wider == base;
            !is_undone && !adds_nothing
        };
        let mut are_kept = Vec::from_iter((0..self.features.len()).map(is_kept)).into_iter();
        self.features.retain(|_| are_kept.next() == Some(true));
    }

    /// Returns whether the system has [`crate::ModelSystem::bases`] of its own.
    pub fn is_declared(&self) -> bool {
        self.is_declared
    }

    /// Returns the bounds with the settings of real servers.
    pub(super) fn as_in_servers(&self, bounds: Bounds) -> Bounds {
        with_settings(bounds, self.settings, self.server_settings)
    }

    /// Returns the bounds of `base` with the features of a mix added.
    pub(super) fn combine(&self, base: Bounds, mix: &Mix) -> Bounds {
        let bounds = mix.counts().fold(base, |bounds, (index, count)| {
            self.with_feature(bounds, base, index, count)
        });

        let halts = bounds.get(Limit::Halts).min(self.halts_max(bounds.nodes));
        bounds.with(Limit::Halts, halts)
    }

    /// Adds a feature to `bounds`, with `count` more of its events than `base` has. Also raises the
    /// limits that the feature `needs`, as a retry needs a write.
    fn with_feature(&self, bounds: Bounds, base: Bounds, index: usize, count: u8) -> Bounds {
        let feature = &self.features[index];
        let more = feature.event.map(|limit| {
            let is_coarse = limit == Limit::Ticks && !self.is_declared;
            let step = if is_coarse { TICKS_AT_ONCE } else { 1 };
            (limit, base.get(limit).saturating_add(count * step))
        });

        let mut bounds = with_settings(bounds, self.settings, &feature.settings);
        for (limit, least) in feature.needs.iter().copied().chain(more) {
            bounds = bounds.with(limit, bounds.get(limit).max(least));
        }
        bounds
    }

    /// Returns the maximum number of *halts*, nodes that stop for good, in a cluster of this size.
    ///
    /// A system need not survive more halts than its predefined searches have. And surviving one
    /// halt among three nodes says nothing about two nodes. So for a derived base, only predefined
    /// searches of at most its size count. The size of a declared base is the system's own choice,
    /// so all count.
    fn halts_max(&self, nodes: u8) -> u8 {
        let predefined_bounds = self.predefined_bounds.iter();
        let comparable =
            predefined_bounds.filter(|bounds| self.is_declared || bounds.nodes <= nodes);
        comparable
            .map(|bounds| bounds.get(Limit::Halts))
            .max()
            .unwrap_or(0)
    }

    /// Returns whether widening a mix in this direction adds a crash.
    pub(super) fn is_crash(&self, direction: Direction) -> bool {
        let Direction::Feature(index) = direction else {
            return false;
        };
        self.features[index].event == Some(Limit::Crashes)
    }

    /// Returns whether two features give different values to one setting.
    pub(super) fn are_exclusive(&self, one: usize, other: usize) -> bool {
        self.features[one].settings.iter().any(|(name, value)| {
            let mut others = self.features[other].settings.iter();
            others.any(|(other_name, other_value)| name == other_name && value != other_value)
        })
    }

    /// Returns the features that can occur in a search within `bounds`, each with the counts of
    /// events at which it has occurred.
    ///
    /// The generator wants each pair of features to occur together on some path, such as a crash
    /// and a retry. Bounds that allow both do not guarantee that. So the search watches these
    /// features, and records which of them really occur on one path.
    ///
    /// The events of the base only get the system going. If the base has one election, the feature
    /// `elections` therefore occurs with the second.
    pub(super) fn watched(&self, base: &Bounds, bounds: &Bounds) -> Vec<WatchedFeature> {
        let mut watched = Vec::new();
        for (index, feature) in self.features.iter().enumerate() {
            let events = match feature.event {
                // A higher limit on the messages in flight is no event that could occur.
                Some(Limit::InFlight) => continue,
                Some(limit) => vec![(limit, base.get(limit).saturating_add(1))],
                // A setting is no event. It has occurred when each kind of event that it needs has
                // happened.
                None => feature.needs.iter().map(|(limit, _)| (*limit, 1)).collect(),
            };
            let mut settings = feature.settings.iter();
            let is_set =
                settings.all(|(name, value)| bounds.setting(self.settings, name) == *value);

            if is_set && bounds.allows(&events) && bounds.allows(&feature.needs) {
                watched.push(WatchedFeature {
                    name: feature.name.clone(),
                    bit: 1 << index,
                    events,
                });
            }
        }
        watched
    }
}

fn with_settings(bounds: Bounds, all: &[Setting], values: &[(&str, u8)]) -> Bounds {
    values.iter().fold(bounds, |bounds, (name, value)| {
        bounds.with_setting(all, name, *value)
    })
}
