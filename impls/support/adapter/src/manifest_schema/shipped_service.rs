//! `from = "etcd"`: a service that copies its keys from a *shipped* system, which is a third-party
//! system whose manifest comes with Tribunal.
//!
//! The keys are copied into the parsed TOML before the manifest is read, so such a service is like
//! any other from then on. The settings of the shipped system become settings of the user's
//! manifest, as `SERVICE.NAME`. For example, `[service.db]` with `from = "postgres"` becomes:
//!
//! ```text
//! [service.db]
//! command = … -c shared_buffers={set:db.shared-buffers} …    was {set:shared-buffers}
//!
//! [settings]
//! "db.shared-buffers" = "128MB"
//! ```
//!
//! `expand` does this for one service:
//!
//! 1. `find_shipped` looks up the shipped manifest.
//! 2. `keys_of_nodes` takes its keys about nodes, and leaves those about clients.
//! 3. `choose_settings` finds the settings that these keys use, with any values of the user's.
//! 4. `Adaptation` rewrites the names of settings and the paths in the keys.
//! 5. The keys are added to the service, whose own values win.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::de::Error as _;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::did_you_mean::did_you_mean;
use crate::manifest::SHIPPED_FOLDER;
use crate::shipped::MANIFESTS;
use crate::toml_fields::{self, TomlError};

/// The top-level keys of a shipped manifest that describe its nodes, apart from `[node]`.
const COPIED_KEYS: [&str; 7] = [
    "nodes",
    "limits",
    "contract",
    "fault",
    "maintenance",
    "upgrade",
    "membership",
];

/// The tables that are merged entry by entry, if both the service and the shipped system have them.
/// For any other key, the service's value replaces the shipped value as a whole.
const MERGED_TABLES: [&str; 6] = [
    "environment",
    "files",
    "limits",
    "contract",
    "fault",
    "maintenance",
];

/// The tables whose keys are names of settings: `join` of `[membership]`, and `to` of `[upgrade]`.
const TABLES_OF_SETTINGS: [&str; 2] = ["join", "to"];

/// The shipped system that describes no server, because its nodes are the user's program.
const NOT_A_SERVER: &str = "maelstrom";

/// The shipped systems that have services themselves.
const SYSTEMS_WITH_SERVICES: [&str; 1] = ["patroni"];

/// The number of nodes of a manifest that does not set it.
const DEFAULT_NODES: &str = "nodes = 3";

/// Fills in the keys of every service with `from`. Other mistakes are reported when the manifest is
/// read.
pub(crate) fn expand_shipped_services(fields: &mut DeTable<'_>) -> Result<(), TomlError> {
    let Some(DeValue::Table(services)) = fields.get_mut("service").map(Spanned::get_mut) else {
        return Ok(());
    };

    let mut settings = DeTable::new();
    for (name, service) in services.iter_mut() {
        if let DeValue::Table(service) = service.get_mut() {
            settings.extend(expand(name.get_ref(), service)?);
        }
    }

    let empty = || Spanned::new(0..0, DeValue::Table(DeTable::new()));
    let declared = fields.entry(Spanned::new(0..0, "settings".into()));
    if let DeValue::Table(declared) = declared.or_insert_with(empty).get_mut() {
        add_missing(declared, settings);
    }
    Ok(())
}

/// Copies the shipped keys into one service. Returns the settings that it adds to the manifest.
fn expand<'a>(name: &str, service: &mut DeTable<'a>) -> Result<DeTable<'a>, TomlError> {
    let Some(from) = service.get("from") else {
        return Ok(DeTable::new());
    };
    let from_span = from.span();
    let text = find_shipped(from.get_ref()).map_err(|error| error.or_at(from_span.start))?;
    let mut shipped = toml_fields::parse(text)?;

    let default_settings = shipped.remove("settings");
    let keys = keys_of_nodes(shipped)?;
    let settings = choose_settings(default_settings, &keys, service.remove("settings"))?;
    let adaptation = Adaptation {
        service: name,
        from_span,
        settings: &settings,
    };

    let keys_are_settings = false;
    for (key, value) in adaptation.table(keys, keys_are_settings) {
        let is_merged = MERGED_TABLES.contains(&&**key.get_ref());
        let own = service.get_mut(&**key.get_ref()).map(Spanned::get_mut);
        match (own, value.get_ref()) {
            (None, _) => drop(service.insert(key, value)),
            (Some(DeValue::Table(own)), DeValue::Table(copied)) if is_merged => {
                add_missing(own, copied.clone());
            }
            // The service's own value wins.
            (Some(_), _) => {}
        }
    }
    Ok(adaptation.declared_settings())
}

/// Returns the text of the shipped manifest that `from` names.
fn find_shipped(from: &DeValue<'_>) -> Result<&'static str, TomlError> {
    let name = from.as_str().unwrap_or_default();
    if SYSTEMS_WITH_SERVICES.contains(&name) {
        return Err(TomlError::custom(format!(
            "{name} has several services, so it cannot be one; copy it with `tribunal adapter new \
             NAME --copy {name}`, and add your services to the copy"
        )));
    }

    let is_server = |name: &str| name != NOT_A_SERVER && !SYSTEMS_WITH_SERVICES.contains(&name);
    let servers = || MANIFESTS.iter().filter(|(name, _)| is_server(name));
    if let Some((_, text)) = servers().find(|(known, _)| *known == name) {
        return Ok(text);
    }

    let known: Vec<&str> = servers().map(|(name, _)| *name).collect();
    let hint = did_you_mean(name, &known).map(|near| format!("; did you mean \"{near}\"?"));
    Err(TomlError::custom(format!(
        "expected `from` to be one of {}{}",
        known.join(", "),
        hint.unwrap_or_default()
    )))
}

/// Returns the shipped settings that the copied `keys` use. Each has the value from the service's
/// `overrides`, or else from the shipped `defaults`.
fn choose_settings(
    defaults: Option<Spanned<DeValue<'_>>>,
    keys: &DeTable<'_>,
    overrides: Option<Spanned<DeValue<'_>>>,
) -> Result<BTreeMap<String, String>, TomlError> {
    let defaults = defaults.map(toml_fields::read_value);
    let mut settings: BTreeMap<String, String> = defaults.transpose()?.unwrap_or_default();

    // A service has no client, so a setting that only the client uses would do nothing.
    settings.retain(|name, _| keys.values().any(|it| has_text(it, &placeholder(name))));

    let Some(overrides) = overrides else {
        return Ok(settings);
    };
    if let DeValue::Table(overrides) = overrides.get_ref() {
        let known: Vec<&str> = settings.keys().map(String::as_str).collect();
        toml_fields::check_fields(overrides, &known)?;
    }
    settings.extend(toml_fields::read_value::<BTreeMap<String, String>>(
        overrides,
    )?);
    Ok(settings)
}

/// Returns whether any string in this value contains `wanted`.
fn has_text(value: &Spanned<DeValue<'_>>, wanted: &str) -> bool {
    match value.get_ref() {
        DeValue::Table(table) => table.values().any(|it| has_text(it, wanted)),
        DeValue::Array(items) => items.iter().any(|it| has_text(it, wanted)),
        other => other.as_str().is_some_and(|text| text.contains(wanted)),
    }
}

/// Returns the keys of a shipped manifest that describe its nodes, as the keys of a service.
fn keys_of_nodes(mut shipped: DeTable<'static>) -> Result<DeTable<'static>, TomlError> {
    let mut keys = toml_fields::parse(DEFAULT_NODES)?;
    if let Some(DeValue::Table(node)) = shipped.remove("node").map(Spanned::into_inner) {
        keys.extend(node);
    }
    if let Some(DeValue::Table(mut cluster)) = shipped.remove("cluster").map(Spanned::into_inner) {
        keys.extend(cluster.remove_entry("setup"));
    }
    for key in COPIED_KEYS {
        keys.extend(shipped.remove_entry(key));
    }
    Ok(keys)
}

/// Adds the entries of `others` whose keys `table` lacks.
pub(super) fn add_missing<'a>(table: &mut DeTable<'a>, others: DeTable<'a>) {
    for (key, value) in others {
        table.entry(key).or_insert(value);
    }
}

/// Returns `{set:NAME}`, by which a string in a manifest refers to a setting.
fn placeholder(setting: &str) -> String {
    format!("{{set:{setting}}}")
}

/// Makes the values of a shipped manifest fit into a service of another manifest.
struct Adaptation<'a> {
    service: &'a str,
    /// The position of `from` in the user's file. Copied values have no position there, so errors
    /// about them point to this one.
    from_span: Range<usize>,
    settings: &'a BTreeMap<String, String>,
}

impl Adaptation<'_> {
    /// Adapts a table. If `keys_are_settings`, its keys are settings, and get the service's prefix.
    fn table<'v>(&self, table: DeTable<'v>, keys_are_settings: bool) -> DeTable<'v> {
        let mut adapted = DeTable::new();
        for (key, value) in table {
            let mut key = key.into_inner();
            let value = self.value(value.into_inner(), TABLES_OF_SETTINGS.contains(&&*key));
            if keys_are_settings {
                key = self.setting_name(&key).into();
            }
            adapted.insert(self.at_from_span(key), self.at_from_span(value));
        }
        adapted
    }

    fn value<'v>(&self, value: DeValue<'v>, keys_are_settings: bool) -> DeValue<'v> {
        match value {
            DeValue::Table(table) => DeValue::Table(self.table(table, keys_are_settings)),
            DeValue::Array(items) => {
                let items = items
                    .into_iter()
                    .map(|it| self.value(it.into_inner(), false));
                DeValue::Array(items.map(|item| self.at_from_span(item)).collect())
            }
            DeValue::String(text) => DeValue::String(self.text(&text).into()),
            other => other,
        }
    }

    /// Rewrites the placeholders in a string. `{here}`, the folder of a manifest, becomes the
    /// folder with the service's copy of the shipped files. Settings get the service's prefix.
    fn text(&self, text: &str) -> String {
        let files = format!("{{run}}/{SHIPPED_FOLDER}/{}", self.service);
        let mut text = text.replace("{here}", &files);
        for (name, value) in self.settings {
            // The service may tie a shipped setting to one of the user's, with a value such as
            // `{set:memory}`. That value replaces the placeholder, so no `SERVICE.NAME` is needed.
            let replacement = if refers_to_setting(value) {
                value.clone()
            } else {
                placeholder(&self.setting_name(name))
            };
            text = text.replace(&placeholder(name), &replacement);
        }
        text
    }

    /// Returns the entries for the manifest's `[settings]`: all settings that `text` refers to as
    /// `SERVICE.NAME`.
    fn declared_settings<'v>(&self) -> DeTable<'v> {
        let own = self
            .settings
            .iter()
            .filter(|(_, value)| !refers_to_setting(value));
        own.map(|(name, value)| {
            let value = DeValue::String(value.clone().into());
            (
                self.at_from_span(self.setting_name(name).into()),
                self.at_from_span(value),
            )
        })
        .collect()
    }

    fn setting_name(&self, name: &str) -> String {
        format!("{}.{name}", self.service)
    }

    fn at_from_span<T>(&self, value: T) -> Spanned<T> {
        Spanned::new(self.from_span.clone(), value)
    }
}

/// Returns whether the value of a setting refers to a setting of the manifest.
fn refers_to_setting(value: &str) -> bool {
    value.contains("{set:")
}
