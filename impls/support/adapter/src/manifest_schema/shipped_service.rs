//! `from = "etcd"`: a service that copies its keys from a *shipped* system, which is a third-party
//! system whose manifest comes with Tribunal.
//!
//! The keys are copied before the manifest is read, so such a service is like any other from then
//! on. The settings of the shipped system become settings of the manifest, as `SERVICE.NAME`.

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

/// The tables of the shipped system that a service adds to. Its other keys replace the system's.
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
const STACKS: [&str; 1] = ["patroni"];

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
    let place = from.span();
    let text = find_shipped(from.get_ref()).map_err(|error| error.or_at(place.start))?;
    let mut shipped = toml_fields::parse(text)?;

    let usual_settings = shipped.remove("settings");
    let keys = keys_of_nodes(shipped)?;
    let settings = choose_settings(usual_settings, &keys, service.remove("settings"))?;
    let adaptation = Adaptation {
        service: name,
        place,
        settings: &settings,
    };
    // The service's own value wins, except in the tables that are merged. `false` says that the
    // top-level keys are not names of settings.
    for (key, value) in adaptation.table(keys, false) {
        let is_merged = MERGED_TABLES.contains(&&**key.get_ref());
        let own = service.get_mut(&**key.get_ref()).map(Spanned::get_mut);
        match (own, value.get_ref()) {
            (None, _) => drop(service.insert(key, value)),
            (Some(DeValue::Table(own)), DeValue::Table(usual)) if is_merged => {
                add_missing(own, usual.clone());
            }
            (Some(_), _) => {}
        }
    }
    Ok(adaptation.declared_settings())
}

fn find_shipped(from: &DeValue<'_>) -> Result<&'static str, TomlError> {
    let name = from.as_str().unwrap_or_default();
    if STACKS.contains(&name) {
        return Err(TomlError::custom(format!(
            "{name} has several services, so it cannot be one; copy it with `tribunal adapter new \
             NAME --copy {name}`, and add your services to the copy"
        )));
    }

    let is_server = |name: &str| name != NOT_A_SERVER && !STACKS.contains(&name);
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

/// The settings of a shipped system's nodes, with the values that the service gives them.
fn choose_settings(
    usual: Option<Spanned<DeValue<'_>>>,
    keys: &DeTable<'_>,
    chosen: Option<Spanned<DeValue<'_>>>,
) -> Result<BTreeMap<String, String>, TomlError> {
    let usual = usual.map(toml_fields::read_value);
    let mut settings: BTreeMap<String, String> = usual.transpose()?.unwrap_or_default();

    // A service has no client, so a setting that only the client uses would do nothing.
    settings.retain(|name, _| keys.values().any(|it| has_text(it, &placeholder(name))));

    let Some(chosen) = chosen else {
        return Ok(settings);
    };
    if let DeValue::Table(chosen) = chosen.get_ref() {
        let known: Vec<&str> = settings.keys().map(String::as_str).collect();
        toml_fields::check_fields(chosen, &known)?;
    }
    settings.extend(toml_fields::read_value::<BTreeMap<String, String>>(chosen)?);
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

pub(super) fn add_missing<'a>(table: &mut DeTable<'a>, others: DeTable<'a>) {
    for (key, value) in others {
        table.entry(key).or_insert(value);
    }
}

fn placeholder(setting: &str) -> String {
    format!("{{set:{setting}}}")
}

/// Makes the values of a shipped manifest fit into a service of another manifest.
struct Adaptation<'a> {
    service: &'a str,
    /// The position of `from`, which stands for all copied values in errors.
    place: Range<usize>,
    settings: &'a BTreeMap<String, String>,
}

impl Adaptation<'_> {
    /// Adapts a table. If `has_settings`, its keys are settings, and get the service's prefix.
    fn table<'v>(&self, table: DeTable<'v>, has_settings: bool) -> DeTable<'v> {
        let mut adapted = DeTable::new();
        for (key, value) in table {
            let mut key = key.into_inner();
            let value = self.value(value.into_inner(), TABLES_OF_SETTINGS.contains(&&*key));
            if has_settings {
                key = self.setting_name(&key).into();
            }
            adapted.insert(self.placed(key), self.placed(value));
        }
        adapted
    }

    fn value<'v>(&self, value: DeValue<'v>, has_settings: bool) -> DeValue<'v> {
        match value {
            DeValue::Table(table) => DeValue::Table(self.table(table, has_settings)),
            DeValue::Array(items) => {
                let items = items
                    .into_iter()
                    .map(|it| self.value(it.into_inner(), false));
                DeValue::Array(items.map(|item| self.placed(item)).collect())
            }
            DeValue::String(text) => DeValue::String(self.text(&text).into()),
            other => other,
        }
    }

    /// Points `{here}` to the service's copy of the shipped files, and renames its settings.
    fn text(&self, text: &str) -> String {
        let files = format!("{{run}}/{SHIPPED_FOLDER}/{}", self.service);
        let mut text = text.replace("{here}", &files);
        for (name, value) in self.settings {
            // A value that refers to another setting is inserted here, and is not declared.
            let replacement = if is_derived(value) {
                value.clone()
            } else {
                placeholder(&self.setting_name(name))
            };
            text = text.replace(&placeholder(name), &replacement);
        }
        text
    }

    fn declared_settings<'v>(&self) -> DeTable<'v> {
        let own = self.settings.iter().filter(|(_, value)| !is_derived(value));
        own.map(|(name, value)| {
            let value = DeValue::String(value.clone().into());
            (
                self.placed(self.setting_name(name).into()),
                self.placed(value),
            )
        })
        .collect()
    }

    fn setting_name(&self, name: &str) -> String {
        format!("{}.{name}", self.service)
    }

    fn placed<T>(&self, value: T) -> Spanned<T> {
        Spanned::new(self.place.clone(), value)
    }
}

/// Returns whether the value of a setting refers to a setting of the manifest.
fn is_derived(value: &str) -> bool {
    value.contains("{set:")
}
