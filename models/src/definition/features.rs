//! Features: the kinds of events and the settings that generated searches combine.

use crate::definition::bounds::{Limit, Setting};

/// A kind of event, or a setting, that one search has and another lacks.
///
/// A feature *occurs* in a state if its event has happened on the path to that state, and
/// [`crate::ModelSystem::shows`] agrees. Two features *meet* if both occur in one state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Feature {
    /// The name in reports.
    pub name: String,
    /// The limit that counts the feature's event, or `None` if the feature is only a setting.
    pub event: Option<Limit>,
    /// The lowest limits with which the feature can occur and have an effect.
    pub needs: Vec<(Limit, u8)>,
    /// The values that the feature gives to settings of the system.
    pub settings: Vec<(&'static str, u8)>,
}

impl Feature {
    /// Creates the feature for the events that a limit counts, named after the limit.
    pub fn event(limit: Limit) -> Self {
        Feature {
            event: Some(limit),
            ..Feature::named(limit.name())
        }
    }

    /// Creates an empty feature, to be completed with [`Feature::setting`] and
    /// [`Feature::needing`].
    pub fn named(name: impl Into<String>) -> Self {
        Feature {
            name: name.into(),
            event: None,
            needs: Vec::new(),
            settings: Vec::new(),
        }
    }

    /// Creates one feature for each of [`Setting::other_values`].
    pub fn for_setting(setting: &Setting) -> impl Iterator<Item = Feature> {
        setting.other_values().map(|value| {
            Feature::named(format!("{}={value}", setting.name)).setting(setting.name, value)
        })
    }

    /// Requires a limit of at least this amount. For example, a retry needs a write.
    pub fn needing(mut self, limit: Limit, least: u8) -> Self {
        self.needs.push((limit, least));
        self
    }

    /// Gives a value to one of the system's settings.
    pub fn setting(mut self, name: &'static str, value: u8) -> Self {
        self.settings.push((name, value));
        self
    }
}
