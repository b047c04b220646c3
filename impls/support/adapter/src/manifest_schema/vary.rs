//! `[vary]`: other values of settings, from which a soak chooses at random.
//!
//! Small thresholds bring snapshots and new segments into a short run. FoundationDB randomises its
//! knobs for that reason (Zhou et al., "FoundationDB", SIGMOD 2021, section 4).

use serde::{Deserialize, Deserializer, de};

use super::ManifestSchema;

/// The values of one setting, as `--set` would give them; at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherValues(pub Vec<String>);

impl<'de> Deserialize<'de> for OtherValues {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text_of = |value: toml::Value| match value {
            toml::Value::String(text) => Some(text),
            toml::Value::Integer(number) => Some(number.to_string()),
            toml::Value::Boolean(truth) => Some(truth.to_string()),
            _ => None,
        };

        let values = Vec::deserialize(deserializer)?.into_iter();
        let texts: Option<Vec<String>> = values.map(text_of).collect();
        let expected = "expected at least one text or whole number, as in [1000, \"64kb\"]";
        let texts = texts.filter(|it| !it.is_empty());
        texts.map(OtherValues).ok_or(de::Error::custom(expected))
    }
}

impl ManifestSchema {
    /// Returns whether `[vary]` lists this value of a setting, so that the contract holds with it.
    #[doc(hidden)] // only for programs of earlier releases
    pub fn is_varied_to(&self, name: &str, value: &str) -> bool {
        let values = self.vary.get(name);
        values.is_some_and(|values| values.0.iter().any(|it| it == value))
    }

    pub(super) fn check_varied_settings(&self) -> Result<(), String> {
        if !self.vary.is_empty() && !self.compose_services.is_empty() {
            return Err(
                "expected no [vary] next to `compose`, whose file is read once for a whole \
                        soak; start a soak for each value, with --set"
                    .to_owned(),
            );
        }

        self.check_declared(self.vary.keys())
    }
}
