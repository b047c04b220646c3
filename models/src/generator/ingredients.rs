//! Collects the bases and features from which a system's searches are generated: the declared ones,
//! or else derived ones. A *base* is a small search to start from, a *feature* is an event or a
//! setting to add, and a *written search* is a profile that the system defines.

use super::derived;
use super::mix::{Direction, Mix};
use super::queue::FULL_SHARE;
use crate::checking::extras::WatchedFeature;
use crate::definition::bounds::{Bounds, Limit, Profile, START, Setting};
use crate::definition::features::Feature;
use crate::erased::dyn_system::SystemSpec;
use crate::registry::System as _;

/// The number of ticks by which a derived base widens at once. All clocks share the ticks, and
/// nothing expires after one or two.
const TICKS_AT_ONCE: u8 = 6;

/// The bases, written searches and features from which a system's searches are generated.
#[derive(Clone, Debug)]
pub struct Ingredients {
    pub(super) bases: Vec<Base>,
    /// The searches that a default check runs before the generated ones.
    pub(super) written: Vec<Profile>,
    pub(super) features: Vec<Feature>,
    /// The number of states that all generated searches may take, if the system sets it.
    pub(super) budget: Option<u64>,
    /// The bounds of all written searches, including those that run only on request.
    proposed: Vec<Bounds>,
    settings: &'static [Setting],
    server_settings: &'static [(&'static str, u8)],
    is_declared: bool,
    /// True if a message may stay in flight forever.
    pub(super) may_keep_messages: bool,
}

/// A search from which others widen.
#[derive(Clone, Debug)]
pub(super) struct Base {
    pub(super) profile: Profile,
    /// The base's relative share of the budget.
    pub(super) parts: u64,
}

impl Ingredients {
    pub(crate) fn of(spec: &SystemSpec) -> Self {
        let declared = (spec.bases)().into_iter().map(|profile| Base {
            profile,
            parts: FULL_SHARE,
        });
        let mut bases: Vec<Base> = declared.collect();
        let is_declared = !bases.is_empty();
        if !is_declared {
            bases = derived::bases(spec);
        }

        let mut written = spec.profiles();
        let proposed = written.iter().map(|profile| profile.bounds).collect();
        written.retain(|profile| !profile.is_on_request);
        // Give every search an explicit start, based on its own bounds.
        let base_profiles = bases.iter_mut().map(|base| &mut base.profile);
        for profile in base_profiles.chain(&mut written) {
            let usual = spec.usual_start(&profile.bounds).unwrap_or(START);
            profile.from.get_or_insert(usual);
        }

        let (settings, server_settings) = (spec.settings(), (spec.server_settings)());
        for Base { profile, .. } in &mut bases {
            profile.bounds = with_settings(profile.bounds, settings, server_settings);
        }
        let mut features = derived::features(spec, &bases);
        if !is_declared {
            features.retain(|feature| !derived::is_in_all_bases(feature, &bases, settings));
        }

        Ingredients {
            bases,
            written,
            features,
            budget: spec.generated_states,
            proposed,
            settings,
            server_settings,
            is_declared,
            may_keep_messages: derived::can_lose(spec),
        }
    }

    /// Keeps all searches within the user's own bounds. `fix` applies the user's bounds to the
    /// bounds of a search. Features that `fix` would undo are left out.
    pub fn fix_bounds(&mut self, fix: impl Fn(Bounds) -> Bounds) {
        let mut bases: Vec<Base> = Vec::new();
        for mut base in std::mem::take(&mut self.bases) {
            let proposed = base.profile.bounds;
            base.profile.bounds = fix(proposed);
            let is_new = bases.iter().all(|other| other.profile != base.profile);
            // A base's limit on the messages in flight (its *room*) was chosen for its cluster
            // size. So were most bases with a small share, which exist to try other sizes. If the
            // user changes the size, drop a base with a small share, and recompute the room of the
            // others.
            let is_resized = base.profile.bounds.nodes != proposed.nodes;
            if base.parts < FULL_SHARE && is_resized || !is_new {
                continue;
            }
            if is_resized && proposed.get(Limit::InFlight) > 0 {
                // Leave room for one broadcast.
                let room = base.profile.bounds.nodes.saturating_sub(1);
                base.profile.bounds = fix(proposed.with(Limit::InFlight, room));
            }
            bases.push(base);
        }
        self.bases = bases;

        // The user's bounds treat all bases alike, so test the features on the first.
        let base = self.bases[0].profile.bounds;
        // Keep a feature if the user's bounds leave it intact. A setting must also differ from the
        // base.
        let is_free = |index: usize| {
            let wider = self.with_feature(base, base, index, 1);
            let is_setting = self.features[index].event.is_none();
            fix(wider) == wider && !(is_setting && wider == base)
        };
        let mut are_free = Vec::from_iter((0..self.features.len()).map(is_free)).into_iter();
        self.features.retain(|_| are_free.next() == Some(true));
    }

    /// Returns whether the system has [`crate::ModelSystem::bases`] of its own.
    pub fn is_declared(&self) -> bool {
        self.is_declared
    }

    /// Returns the bounds with the settings of real servers.
    pub(super) fn as_in_servers(&self, bounds: Bounds) -> Bounds {
        with_settings(bounds, self.settings, self.server_settings)
    }

    /// Returns the bounds of `base` with the features of a mix added. A *mix* is the recipe of a
    /// generated search.
    pub(super) fn combine(&self, base: Bounds, mix: &Mix) -> Bounds {
        let bounds = mix.counts().fold(base, |bounds, (index, count)| {
            self.with_feature(bounds, base, index, count)
        });

        let halts = bounds.get(Limit::Halts).min(self.halts_max(bounds.nodes));
        bounds.with(Limit::Halts, halts)
    }

    /// Adds a feature, with `count` more of its events than `base` has.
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

    /// Returns the maximum number of halted nodes. A system need not survive more halts than its
    /// written searches have. With derived bases, it is not known to tolerate those halts in a
    /// smaller cluster either.
    fn halts_max(&self, nodes: u8) -> u8 {
        let proposed = self.proposed.iter();
        let comparable = proposed.filter(|bounds| self.is_declared || bounds.nodes <= nodes);
        comparable
            .map(|bounds| bounds.get(Limit::Halts))
            .max()
            .unwrap_or(0)
    }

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

    /// Returns the features whose occurrences a search within `bounds` should record, so that the
    /// generator learns which pairs have met. The events of the base do not count, since they only
    /// get the system going.
    pub(super) fn watched(&self, base: &Bounds, bounds: &Bounds) -> Vec<WatchedFeature> {
        let mut watched = Vec::new();
        for (index, feature) in self.features.iter().enumerate() {
            let events = match feature.event {
                // Room for messages is not an event.
                Some(Limit::InFlight) => continue,
                Some(limit) => vec![(limit, base.get(limit).saturating_add(1))],
                // A setting can count as occurring once each event that it needs has happened at
                // least once.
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
