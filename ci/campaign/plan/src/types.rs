//! The types of campaign options, in addition to those of the nemesis.

use std::fmt;
use std::str::FromStr;

use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use tribunal_adapter::secrets;
use tribunal_nemesis::as_typed;
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::joined;

/// A list: `kill,pause` as a flag, `["kill", "pause"]` in a file. `none` and `[]` are empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct List<T>(pub Vec<T>);

impl<T> List<T> {
    /// Returns the items of an optional list, or an empty slice.
    pub fn items(list: &Option<List<T>>) -> &[T] {
        list.as_ref().map_or(&[], |list| &list.0)
    }

    /// Removes the matching items from a list. Sets the list to `None` if no item is left.
    pub fn remove(list: &mut Option<List<T>>, mut is_removed: impl FnMut(&T) -> bool) {
        list.take_if(|List(items)| {
            items.retain(|item| !is_removed(item));
            items.is_empty()
        });
    }
}

impl<T> Default for List<T> {
    fn default() -> Self {
        List(Vec::new())
    }
}

impl<'de, T> Deserialize<'de> for List<T>
where
    T: Deserialize<'de> + FromStr<Err: fmt::Display> + PartialEq,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(List::default())
    }
}

/// Accepts a string as for a flag, or a list of strings.
impl<'de, T> Visitor<'de> for List<T>
where
    T: Deserialize<'de> + FromStr<Err: fmt::Display> + PartialEq,
{
    type Value = List<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<List<T>, E> {
        text.parse().map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut items: A) -> Result<List<T>, A::Error> {
        while let Some(item) = items.next_element()? {
            self.0.push(item);
        }
        Ok(self)
    }
}

impl<T: fmt::Display> fmt::Display for List<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("none");
        }
        f.write_str(&joined(&self.0, ","))
    }
}

impl<T: FromStr<Err: fmt::Display> + PartialEq> FromStr for List<T> {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let mut list = Vec::new();
        if text == "none" {
            return Ok(List(list));
        }
        for word in text.split(',').map(str::trim) {
            let item = word.parse().map_err(|error: T::Err| error.to_string())?;
            if !list.contains(&item) {
                list.push(item);
            }
        }
        Ok(List(list))
    }
}

// The kind of network between the nodes, for `--net`. The comments on the variants are their help.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum NetKind {
    /// The first kind that supports every fault of the run.
    #[default]
    Auto,
    /// A network namespace for each node, and a virtual network that forwards every packet between
    /// them.
    Switch,
    /// A stream proxy for every ordered pair of nodes; needs no privileges.
    Proxy,
    /// The same for single messages, if these are lines.
    Router,
}

/// A chosen setting of a system: `window=8`.
///
/// A secret is printed and saved as its name alone, and is read back without a value.
/// [`SettingArg::with_secrets`] then asks for the value.
#[derive(Clone, PartialEq, Eq)]
pub struct SettingArg {
    name: String,
    value: Option<String>,
}

impl SettingArg {
    pub fn new(name: &str, value: &str) -> SettingArg {
        SettingArg {
            name: name.to_owned(),
            value: Some(value.to_owned()),
        }
    }

    /// Returns the choices, with a value for each one that has only a name.
    pub fn with_secrets(choices: &[SettingArg]) -> anyhow::Result<Vec<SettingArg>> {
        choices.iter().map(SettingArg::with_secret).collect()
    }

    fn with_secret(&self) -> anyhow::Result<SettingArg> {
        if self.value.is_some() {
            return Ok(self.clone());
        }
        let value = secrets::value_of(&self.name).map_err(usage)?;
        secrets::declare(&self.name, &value);
        Ok(SettingArg::new(&self.name, &value))
    }

    /// Collects the choices as pairs of name and value. In a map, the last value of each name wins.
    pub fn settings<T: FromIterator<(String, String)>>(choices: &[SettingArg]) -> T {
        let to_pair = |it: &SettingArg| (it.name.clone(), it.value.clone().unwrap_or_default());
        choices.iter().map(to_pair).collect()
    }
}

impl FromStr for SettingArg {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('=') {
            Some((name, value)) if !name.is_empty() && !value.is_empty() => {
                Ok(SettingArg::new(name, value))
            }
            None if is_name(text) => Ok(SettingArg {
                name: text.to_owned(),
                value: None,
            }),
            _ => Err(format!("expected NAME=VALUE, not `{text}`")),
        }
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty()
        && text
            .chars()
            .all(|it| it.is_alphanumeric() || "-_.".contains(it))
}

impl fmt::Display for SettingArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) if !secrets::is_secret(&self.name, value) => {
                write!(f, "{}={value}", self.name)
            }
            _ => f.write_str(&self.name),
        }
    }
}

impl fmt::Debug for SettingArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

as_typed!(SettingArg);

#[cfg(test)]
mod tests {
    use tribunal_nemesis::FaultKind;

    use super::*;

    #[test]
    fn a_list_is_read_once_each_and_none_is_empty() {
        let list: List<FaultKind> = "kill, pause,kill".parse().unwrap();
        assert_eq!(list.0, [FaultKind::Kill, FaultKind::Pause]);
        assert_eq!(list.to_string(), "kill,pause");
        assert_eq!("none".parse::<List<FaultKind>>().unwrap().0, []);
        assert!(
            "kill,flood"
                .parse::<List<FaultKind>>()
                .unwrap_err()
                .contains("flood")
        );
    }
}
