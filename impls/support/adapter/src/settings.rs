//! The settings of a manifest that users can choose. `[settings]` has their names and default
//! values, and `{set:NAME}` inserts a value.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;

use regex_lite::Regex;
use serde::de::Error as _;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::did_you_mean::did_you_mean;
use crate::manifest_schema::expand_shipped_services;
use crate::secrets::is_secret;
use crate::toml_fields::{self, TomlError};

/// The values of settings, by name.
pub type Settings = BTreeMap<String, String>;

const PREFIX: &str = "{set:";

/// Refuses a chosen setting that the manifest with this name does not declare. The mistake is in
/// the user's choice, so it has no position in the file.
pub(crate) fn check_chosen(manifest: &Path, text: &str, chosen: &Settings) -> Result<(), String> {
    // Mistakes in the file are reported when it is read.
    let Ok(mut fields) = toml_fields::parse(text) else {
        return Ok(());
    };
    // A service with `from = "etcd"` adds the settings of that shipped system to `[settings]`.
    if expand_shipped_services(&mut fields).is_err() {
        return Ok(());
    }
    let known: Vec<&str> = match fields.get("settings").map(Spanned::get_ref) {
        Some(DeValue::Table(declared)) => declared.keys().map(|name| &**name.get_ref()).collect(),
        _ => Vec::new(),
    };
    let Some(name) = chosen.keys().find(|name| !known.contains(&name.as_str())) else {
        return Ok(());
    };

    let remedy = match did_you_mean(name, &known) {
        Some(near) => format!("did you mean `{near}`?"),
        None if known.is_empty() => "declare it under [settings]".to_owned(),
        None => format!("known: {}", known.join(", ")),
    };
    let manifest = manifest.display();
    Err(format!(
        "--set: {manifest} has no setting `{name}`; {remedy}"
    ))
}

/// Adds the chosen values to `[settings]`, and inserts all settings where they are used.
pub(crate) fn apply_settings(fields: &mut DeTable<'_>, chosen: &Settings) -> Result<(), TomlError> {
    let mut settings = Settings::new();
    if let Some(DeValue::Table(usual)) = fields.get_mut("settings").map(Spanned::get_mut) {
        for (name, value) in usual {
            let name = name.get_ref();
            if let Some(value_chosen) = chosen.get(&**name) {
                *value.get_mut() = DeValue::String(value_chosen.clone().into());
            }
            // Values that are not strings are refused later, with their position.
            if let DeValue::String(value) = value.get_ref() {
                settings.insert(name.to_string(), value.to_string());
            }
        }
    }

    // The password is no template, so it gets its secrets without escapes.
    let client = fields.get_mut("client").map(Spanned::get_mut);
    if let Some(DeValue::Table(client)) = client
        && let Some(DeValue::String(password)) = client.get_mut("password").map(Spanned::get_mut)
        && let Ok(filled) = insert_values(password, &settings)
    {
        *password = filled.into();
    }

    let mut fields = fields.iter_mut();
    fields.try_for_each(|(_, value)| fill_value(value, &settings))
}

fn fill_value(value: &mut Spanned<DeValue<'_>>, settings: &Settings) -> Result<(), TomlError> {
    let place = value.span().start;
    match value.get_mut() {
        DeValue::Table(fields) => {
            let mut values = fields.into_iter().map(|(_, value)| value);
            values.try_for_each(|value| fill_value(value, settings))
        }
        DeValue::Array(items) => items
            .iter_mut()
            .try_for_each(|value| fill_value(value, settings)),
        DeValue::String(text) if text.contains(PREFIX) => {
            let filled = fill_text(text, settings).map_err(|mistake| mistake.or_at(place))?;
            *text = filled.into();
            Ok(())
        }
        _ => Ok(()),
    }
}

/// Replaces each `{set:NAME}` in a template. Unlike other values, a secret has no placeholders, so
/// its words in braces are escaped.
pub fn fill_text(text: &str, settings: &Settings) -> Result<String, TomlError> {
    static WORD_IN_BRACES: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\{[a-z0-9]+\}").expect("the pattern is valid"));

    let mut settings = settings.clone();
    for (name, value) in &mut settings {
        if is_secret(name, value) {
            *value = WORD_IN_BRACES.replace_all(value, "{$0}").into_owned();
        }
    }
    insert_values(text, &settings)
}

fn insert_values(text: &str, settings: &Settings) -> Result<String, TomlError> {
    let mut parts = text.split(PREFIX);
    let mut filled = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let unclosed = || TomlError::custom(format!("expected a }} after {PREFIX}{part}"));
        let (name, rest) = part.split_once('}').ok_or_else(unclosed)?;
        let unknown = || unknown_setting(name, settings);
        filled.extend([settings.get(name).ok_or_else(unknown)?, rest]);
    }
    Ok(filled)
}

fn unknown_setting(name: &str, settings: &Settings) -> TomlError {
    let known: Vec<&str> = settings.keys().map(String::as_str).collect();
    TomlError::custom(match known.is_empty() {
        true => format!("there is no setting `{name}`; declare it under [settings]"),
        false => format!("there is no setting `{name}`; known: {}", known.join(", ")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::toml_fields::parse;

    #[test]
    fn a_misspelt_choice_is_not_blamed_on_the_file() {
        let declares = "[settings]\nsync = \"no\"";
        for (text, name, remedy) in [
            (declares, "snyc", "did you mean `sync`?"),
            (declares, "colour", "known: sync"),
            ("version = 1", "sync", "declare it under [settings]"),
        ] {
            let chosen = Settings::from([(name.to_owned(), "yes".to_owned())]);
            let expected = format!("--set: system.toml has no setting `{name}`; {remedy}");
            let checked = check_chosen(Path::new("system.toml"), text, &chosen);
            assert_eq!(checked, Err(expected));
        }
    }

    #[test]
    fn a_value_that_was_chosen_takes_every_place_of_the_usual_one() {
        let text =
            "a = [\"x{set:sync}y{set:sync}\"]\n[settings]\nsync = \"no\"\n[b]\nc = \"{set:sync}\"";
        let settled = |text: &str, chosen: &[(&str, &str)]| {
            let mut fields = parse(text).unwrap();
            let chosen = chosen
                .iter()
                .map(|(name, value)| ((*name).into(), (*value).into()));
            apply_settings(&mut fields, &chosen.collect())?;
            let value = Spanned::new(0..0, DeValue::Table(fields));
            toml_fields::read_value::<serde_json::Value>(value).map(|all| all.to_string())
        };
        let with = |value: &str| {
            format!(
                r#"{{"a":["x{value}y{value}"],"b":{{"c":"{value}"}},"settings":{{"sync":"{value}"}}}}"#
            )
        };
        assert_eq!(settled(text, &[]), Ok(with("no")));
        assert_eq!(settled(text, &[("sync", "yes")]), Ok(with("yes")));
        for (text, chosen, at, says) in [
            (
                "a = \"{set:snyc}\"\n[settings]\nsync = \"no\"",
                &[("sync", "yes")][..],
                Some(4),
                "no setting `snyc`; known: sync",
            ),
            (
                "a = \"{set:b}\"",
                &[],
                Some(4),
                "; declare it under [settings]",
            ),
            ("a = \"{set:b\"", &[], Some(4), "expected a } after {set:b"),
        ] {
            let mistake = settled(text, chosen).unwrap_err();
            assert!(
                mistake.what.contains(says) && mistake.at == at,
                "{mistake:?}"
            );
        }
    }
}
