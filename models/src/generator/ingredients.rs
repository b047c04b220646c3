//! The bases and the features of a system: those that it declares, or else derived ones.

use std::collections::BTreeSet;

use crate::checking::extras::WatchedFeature;
use crate::definition::bounds::{Bounds, Limit, Profile, START, Setting};
use crate::definition::features::Feature;
use crate::erased::dyn_system::SystemSpec;
use crate::registry::System as _;

/// The things from which the searches of a system are generated.
#[derive(Clone, Debug)]
pub struct Ingredients {
    pub(super) bases: Vec<Profile>,
    pub(super) written: Vec<Profile>,
    pub(super) features: Vec<Feature>,
    pub(super) budget: Option<u64>,
    settings: &'static [Setting],
    server_settings: &'static [(&'static str, u8)],
    is_declared: bool,
}

impl Ingredients {
    pub(crate) fn of(spec: &SystemSpec) -> Self {
        let mut bases = (spec.bases)();
        let is_declared = !bases.is_empty();
        if !is_declared {
            bases = derived_bases(spec);
        }

        let mut written = spec.profiles();
        for profile in bases.iter_mut().chain(&mut written) {
            let usual = spec.usual_start(&profile.bounds).unwrap_or(START);
            profile.from.get_or_insert(usual);
        }

        let (settings, server_settings) = (spec.settings(), (spec.server_settings)());
        for base in &mut bases {
            base.bounds = with_settings(base.bounds, settings, server_settings);
        }
        Ingredients {
            bases,
            written,
            features: all_features(spec),
            budget: spec.generated_states,
            settings,
            server_settings,
            is_declared,
        }
    }

    /// Whether the system has [`crate::ModelSystem::bases`] of its own.
    pub fn is_declared(&self) -> bool {
        self.is_declared
    }

    pub(super) fn as_in_servers(&self, bounds: Bounds) -> Bounds {
        with_settings(bounds, self.settings, self.server_settings)
    }

    /// Adds features by their indices, with `times` more of each event.
    pub(super) fn combine(&self, base: Bounds, chosen: &[usize], times: u8) -> Bounds {
        let mut bounds = base;
        for feature in chosen.iter().map(|index| &self.features[*index]) {
            bounds = with_settings(bounds, self.settings, &feature.settings);
            let more = feature
                .event
                .map(|limit| (limit, base.get(limit).saturating_add(times)));
            for (limit, least) in feature.needs.iter().copied().chain(more) {
                bounds = bounds.with(limit, bounds.get(limit).max(least));
            }
        }

        let halts = bounds.get(Limit::Halts).min(self.halts_max(bounds.nodes));
        bounds.with(Limit::Halts, halts)
    }

    /// A system need not do without more nodes than its written searches stop for good. With
    /// derived bases, it is not known to tolerate that in a smaller cluster either.
    fn halts_max(&self, nodes: u8) -> u8 {
        let written = self.written.iter().map(|profile| profile.bounds);
        let comparable = written.filter(|bounds| self.is_declared || bounds.nodes <= nodes);
        comparable
            .map(|bounds| bounds.get(Limit::Halts))
            .max()
            .unwrap_or(0)
    }

    /// Whether two features give different values to one setting.
    pub(super) fn are_exclusive(&self, one: usize, other: usize) -> bool {
        self.features[one].settings.iter().any(|(name, value)| {
            let mut others = self.features[other].settings.iter();
            others.any(|(other_name, other_value)| name == other_name && value != other_value)
        })
    }

    /// The features that can occur within `bounds`. The events of the base do not count, since they
    /// only get the system going.
    pub(super) fn watched(&self, base: &Bounds, bounds: &Bounds) -> Vec<WatchedFeature> {
        let mut watched = Vec::new();
        for (index, feature) in self.features.iter().enumerate() {
            let events = match feature.event {
                Some(limit) => vec![(limit, base.get(limit).saturating_add(1))],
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

/// One write and one election at most: in the smallest written cluster, the usual one, and one with
/// a further node.
fn derived_bases(spec: &SystemSpec) -> Vec<Profile> {
    let usual = spec.default_bounds();
    let least = Limit::ALL
        .into_iter()
        .fold(usual, |bounds, limit| match limit {
            Limit::Operations | Limit::Elections => bounds.with(limit, usual.get(limit).min(1)),
            _ => bounds.with(limit, 0),
        });

    let written = spec
        .profiles()
        .into_iter()
        .map(|profile| profile.bounds.nodes);
    let smallest = written
        .filter(|nodes| *nodes > 1)
        .min()
        .unwrap_or(usual.nodes);
    let sizes = BTreeSet::from([smallest, usual.nodes, usual.nodes + 1]);
    sizes
        .into_iter()
        .map(|nodes| Profile::new("", least.with_nodes(nodes)))
        .collect()
}

fn all_features(spec: &SystemSpec) -> Vec<Feature> {
    let mut listed = (spec.features)();
    if listed.is_empty() {
        listed = spec.settings().iter().flat_map(other_values).collect();
    }

    let has_event = |limit: &Limit| match limit {
        Limit::InFlight => false,
        Limit::Elections | Limit::Halts => spec.ever_allows(*limit),
        _ => spec.lacks(*limit).is_none(),
    };
    let is_unlisted = |limit: &Limit| listed.iter().all(|feature| feature.name != limit.name());
    let events = Limit::ALL.into_iter().filter(has_event).filter(is_unlisted);

    let mut all: Vec<Feature> = events.map(Feature::event).collect();
    all.extend(listed);
    assert!(
        all.len() <= u64::BITS as usize,
        "a system has at most 64 features"
    );
    all
}

/// The least value of a setting, and the one above its default.
fn other_values(setting: &Setting) -> impl Iterator<Item = Feature> {
    let next = setting.default.saturating_add(1).min(setting.most);
    let values = BTreeSet::from([setting.least, next]).into_iter();
    let others = values.filter(|value| *value != setting.default);
    others.map(|value| {
        Feature::named(format!("{}={value}", setting.name)).setting(setting.name, value)
    })
}
