//! The settings of a system.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A setting of a system.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// The name, as `--set NAME=VALUE` takes it.
    pub name: &'static str,
    /// A description, with the possible values.
    pub about: &'static str,
}

/// The chosen settings, by name. A system has its own defaults for the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ChosenSettings(BTreeMap<String, String>);

impl ChosenSettings {
    /// Returns whether no setting was chosen.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The chosen value, if there is one.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The chosen settings, in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let chosen = self.0.iter();
        chosen.map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The value of an on/off setting, which may also be 0 or 1.
    ///
    /// # Errors
    ///
    /// If the value is not `0`, `1`, `false` or `true`.
    pub fn switch(&self, name: &str) -> Result<Option<bool>, String> {
        match self.get(name) {
            None => Ok(None),
            Some("0" | "false") => Ok(Some(false)),
            Some("1" | "true") => Ok(Some(true)),
            Some(other) => Err(format!("expected {name}=0 or {name}=1, not `{other}`")),
        }
    }

    /// The value of a setting that is a number of at least 1.
    ///
    /// # Errors
    ///
    /// If the value is not a whole number of at least 1.
    pub fn count(&self, name: &str) -> Result<Option<u64>, String> {
        let Some(value) = self.get(name) else {
            return Ok(None);
        };
        let count = value.parse().ok().filter(|count| *count > 0);
        let invalid = || format!("expected a whole number from 1 in {name}={value}");
        count.map(Some).ok_or_else(invalid)
    }
}

impl FromIterator<(String, String)> for ChosenSettings {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(chosen: I) -> Self {
        ChosenSettings(chosen.into_iter().collect())
    }
}

#[doc(hidden)] // former names
pub use self::ChosenSettings as Chosen;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_what_it_must_be_or_refused_with_what_it_might_be() {
        let chosen = [("window", "8"), ("check-quorum", "yes"), ("lease", "-1")];
        let owned = chosen.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let settings = ChosenSettings::from_iter(owned);
        assert_eq!(settings.count("window"), Ok(Some(8)));
        assert_eq!(settings.count("absent"), Ok(None));
        assert!(settings.count("lease").unwrap_err().contains("lease=-1"));
        assert!(
            settings
                .switch("check-quorum")
                .unwrap_err()
                .contains("`yes`")
        );
    }
}
