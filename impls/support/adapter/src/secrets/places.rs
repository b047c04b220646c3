//! Finds the settings that feed a secret in a manifest.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::{PASSWORD_VARIABLES, declare, is_password_in_url, placeholder, url_password};
use crate::settings::Settings;

/// Declares the chosen settings that are secrets. `fields` is the manifest before its settings are
/// filled in.
pub(crate) fn declare_chosen(fields: &DeTable<'_>, chosen: &Settings) {
    for (name, value) in chosen {
        let default = find(fields, &["settings", name]).and_then(DeValue::as_str);
        // A default is in the manifest, where a replay finds it again.
        if default == Some(value) {
            continue;
        }
        if url_password(value).is_some() || is_clients_password(value) || feeds_secret(fields, name)
        {
            declare(name, value);
        }
    }
}

/// Returns whether a built-in client finds this value as its password in Tribunal's own environment.
fn is_clients_password(value: &str) -> bool {
    let mut passwords = PASSWORD_VARIABLES.iter().flat_map(std::env::var);
    passwords.any(|password| password == value)
}

fn feeds_secret(fields: &DeTable<'_>, setting: &str) -> bool {
    let listed = find(fields, &["secrets"]).and_then(DeValue::as_array);
    let mut listed = listed.into_iter().flatten();
    if listed.any(|name| name.get_ref().as_str() == Some(setting)) {
        return true;
    }

    let placeholder = placeholder(setting);
    let password = find(fields, &["client", "password"]).and_then(DeValue::as_str);
    password.is_some_and(|text| text.contains(&placeholder))
        || table_has_password(fields, &placeholder)
}

/// Returns whether the placeholder is the password of a URL, or is in a variable for a password.
fn table_has_password(table: &DeTable<'_>, placeholder: &str) -> bool {
    table
        .iter()
        .any(|(key, value)| has_password(key.get_ref(), value, placeholder))
}

fn has_password(key: &str, value: &Spanned<DeValue<'_>>, placeholder: &str) -> bool {
    match value.get_ref() {
        DeValue::Table(table) => table_has_password(table, placeholder),
        DeValue::Array(items) => items.iter().any(|it| has_password(key, it, placeholder)),
        DeValue::String(text) if PASSWORD_VARIABLES.contains(&key) => text.contains(placeholder),
        DeValue::String(text) => is_password_in_url(placeholder, text),
        _ => false,
    }
}

/// Returns the value at the end of these keys.
fn find<'a, 'i>(table: &'a DeTable<'i>, keys: &[&str]) -> Option<&'a DeValue<'i>> {
    let (first, rest) = keys.split_first()?;
    let value = table.get(*first)?.get_ref();
    if rest.is_empty() {
        return Some(value);
    }
    find(value.as_table()?, rest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::toml_fields::parse;

    #[test]
    fn the_place_of_a_setting_makes_it_a_secret_and_not_its_name() {
        for (text, is_secret) in [
            ("secrets = ['password']", true),
            ("client.password = 'x{set:password}'", true),
            ("test.environment.PGPASSWORD = '{set:password}'", true),
            ("node.command = ['db', 'pg://me:{set:password}@db']", true),
            ("node.command = ['db', 'pg://{set:password}@db']", false),
            ("node.command = ['db', '--auth={set:password}']", false),
            ("client.password = '{set:other}'", false),
        ] {
            let fields = parse(text).unwrap();
            assert_eq!(feeds_secret(&fields, "password"), is_secret, "{text}");
        }
    }
}
