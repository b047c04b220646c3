//! `compose = "compose.yaml"`: services that a Compose file describes.
//!
//! Only Compose can read that file, so the caller asks Compose first, and passes in a table for
//! each service. These tables are merged into the manifest before it is read. From then on, they
//! are ordinary services.
//!
//! 1. `ComposeKeys::read` takes from the manifest what the caller needs to ask Compose.
//! 2. `add_compose_services` merges the tables. The manifest may have its own `[service.db]`, for
//!    example with a `ready` probe. Its keys win, but it cannot change how the container starts.
//! 3. A command such as `["{container}", "pg_isready"]` is to run in the node's container. Its
//!    first word is replaced by a call of Tribunal that does so.

use std::ops::Range;
use std::path::PathBuf;

use serde::de::Error as _;
use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use super::service::KEYS_OF_LASTING_SERVICES;
use super::shipped_service::add_missing;
use crate::did_you_mean::did_you_mean;
use crate::settings::Settings;
use crate::toml_fields::{self, TomlError};

/// The hidden command of this program that runs containers, and commands in them.
pub const CONTAINER_COMMAND: &str = "container";

/// The keys that say how a process starts. For a container, only the Compose file may say that.
const KEYS_OF_PROCESSES: [&str; 12] = [
    "command",
    "environment",
    "files",
    "from",
    "needs",
    "on-first-node",
    "on-restart",
    "path",
    "programs",
    "stop",
    "upgrade",
    "user",
];

/// The keys of a manifest that are needed to read its Compose file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ComposeKeys {
    /// The Compose files, relative to the manifest.
    pub files: Vec<PathBuf>,
    /// The services that are left out.
    pub without: Vec<String>,
    /// The default values of the settings, which are also variables for Compose.
    pub settings: Settings,
    /// The names of the faults that the manifest's services define.
    pub faults: Vec<String>,
}

impl ComposeKeys {
    /// Reads these keys from the text of a manifest. Returns `None` if it has no `compose`.
    pub fn read(text: &str) -> Result<Option<ComposeKeys>, TomlError> {
        let mut fields = toml_fields::parse(text)?;
        let Some(compose) = fields.remove("compose") else {
            return Ok(None);
        };

        let place = compose.span().start;
        let files: Vec<PathBuf> = match compose.get_ref() {
            DeValue::Array(_) => toml_fields::read_value(compose)?,
            _ => vec![toml_fields::read_value(compose)?],
        };
        if files.is_empty() {
            return Err(
                TomlError::custom("expected a file, as in compose = \"compose.yaml\"").or_at(place),
            );
        }

        Ok(Some(ComposeKeys {
            files,
            faults: fault_names(&fields),
            without: fields
                .remove("without")
                .map_or(Ok(Vec::new()), toml_fields::read_value)?,
            settings: fields
                .remove("settings")
                .map_or(Ok(Settings::new()), toml_fields::read_value)?,
        }))
    }
}

fn fault_names(fields: &DeTable<'_>) -> Vec<String> {
    let services = fields.get("service").and_then(|it| it.get_ref().as_table());
    let faults = services
        .into_iter()
        .flat_map(|all| all.values())
        .filter_map(|service| service.get_ref().get("fault")?.get_ref().as_table());
    faults
        .flat_map(|all| all.keys())
        .map(|name| name.get_ref().to_string())
        .collect()
}

/// Returns the words that replace `{container}` or `{container@SERVICE}` at the start of a command.
pub fn container_command(first_word: &str) -> Option<[String; 4]> {
    let folder = match first_word.strip_prefix("{container")?.strip_suffix('}')? {
        "" => "{folder}".to_owned(),
        rest => format!("{{run}}/nodes/{}", rest.strip_prefix('@')?),
    };
    Some([
        "{tribunal}".to_owned(),
        CONTAINER_COMMAND.to_owned(),
        "exec".to_owned(),
        folder,
    ])
}

/// Adds the services in `described`, a text of `[service.NAME]` tables. The manifest's own keys stay.
pub(crate) fn add_compose_services<'a>(
    fields: &mut DeTable<'a>,
    described: &'a str,
) -> Result<(), TomlError> {
    let Some(compose) = fields.remove("compose") else {
        return Ok(());
    };
    fields.remove("without");

    // Errors in the added values point to the key `compose`.
    let place = compose.span();
    let added = toml_fields::parse(described)?.remove("service");
    // `described` has no services if the caller has not asked Compose.
    let Some(DeValue::Table(added)) = added.map(|it| placed_at(it.into_inner(), &place)) else {
        let what = "the services of a Compose file are known only to a command that runs them";
        return Err(TomlError::custom(what).or_at(place.start));
    };

    let empty = || Spanned::new(place.clone(), DeValue::Table(DeTable::new()));
    let services = fields
        .entry(Spanned::new(place.clone(), "service".into()))
        .or_insert_with(empty);
    if let DeValue::Table(services) = services.get_mut() {
        refuse_unknown_services(services, &added)?;
        for (name, from_compose) in added {
            let from_manifest = services.entry(name).or_insert_with(empty);
            if let (DeValue::Table(from_manifest), DeValue::Table(from_compose)) =
                (from_manifest.get_mut(), from_compose.into_inner())
            {
                merge_service(from_manifest, from_compose)?;
            }
        }
    }

    fields
        .iter_mut()
        .for_each(|(_, value)| expand_container_commands(value));
    Ok(())
}

/// Refuses a table without `command` or `from` unless it names a service of the Compose file.
fn refuse_unknown_services(
    from_manifest: &DeTable<'_>,
    added: &DeTable<'_>,
) -> Result<(), TomlError> {
    let known: Vec<&str> = added.keys().map(|name| &**name.get_ref()).collect();
    for (name, table) in from_manifest {
        let has_key = |key: &str| table.get_ref().get(key).is_some();
        if known.contains(&&**name.get_ref()) || has_key("command") || has_key("from") {
            continue;
        }

        let remedy = match did_you_mean(name.get_ref(), &known) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!("known: {}", known.join(", ")),
        };
        let what = format!("no service `{name}` of the Compose file runs; {remedy}");
        return Err(TomlError::custom(what).or_at(name.span().start));
    }
    Ok(())
}

/// Adds the keys from the Compose file (`from_compose`) to the manifest's table for that service
/// (`from_manifest`).
fn merge_service<'a>(
    from_manifest: &mut DeTable<'a>,
    from_compose: DeTable<'a>,
) -> Result<(), TomlError> {
    if let Some(key) = from_manifest
        .keys()
        .find(|key| KEYS_OF_PROCESSES.contains(&&**key.get_ref()))
    {
        let what =
            format!("expected no `{key}` for a container; the Compose file says how it starts");
        return Err(TomlError::custom(what).or_at(key.span().start));
    }

    let once = from_manifest.get("once").or(from_compose.get("once"));
    let is_once = once.and_then(|it| it.get_ref().as_bool()) == Some(true);
    for (key, value) in from_compose {
        // A service with `once` is a job that runs at the start and exits. It may not have the keys
        // of a lasting service, so drop those that came from Compose.
        if is_once && KEYS_OF_LASTING_SERVICES.contains(&&**key.get_ref()) {
            continue;
        }

        // The manifest's value wins, except that `limits` and `depends-on` are merged.
        match (
            from_manifest
                .get_mut(&**key.get_ref())
                .map(Spanned::get_mut),
            value.get_ref(),
        ) {
            (None, _) => drop(from_manifest.insert(key, value)),
            (Some(DeValue::Table(from_manifest)), DeValue::Table(from_compose))
                if *key.get_ref() == "limits" =>
            {
                add_missing(from_manifest, from_compose.clone());
            }
            (Some(DeValue::Array(from_manifest)), DeValue::Array(from_compose))
                if *key.get_ref() == "depends-on" =>
            {
                from_compose
                    .iter()
                    .for_each(|name| from_manifest.push(name.clone()));
            }
            (Some(_), _) => {}
        }
    }
    Ok(())
}

/// Gives a value, and everything in it, this position in the file.
fn placed_at<'a>(value: DeValue<'a>, place: &Range<usize>) -> DeValue<'a> {
    let move_value = |value: Spanned<DeValue<'a>>| {
        Spanned::new(place.clone(), placed_at(value.into_inner(), place))
    };
    match value {
        DeValue::Array(items) => DeValue::Array(items.into_iter().map(move_value).collect()),
        DeValue::Table(table) => {
            let mut moved = DeTable::new();
            for (key, value) in table {
                moved.insert(
                    Spanned::new(place.clone(), key.into_inner()),
                    move_value(value),
                );
            }
            DeValue::Table(moved)
        }
        other => other,
    }
}

/// Replaces `{container}` and `{container@SERVICE}` in every command below this value.
fn expand_container_commands(value: &mut Spanned<DeValue<'_>>) {
    let place = value.span();
    match value.get_mut() {
        DeValue::Table(table) => table
            .iter_mut()
            .for_each(|(_, value)| expand_container_commands(value)),
        DeValue::Array(items) => {
            let first_word = items.first().and_then(|it| it.get_ref().as_str());
            let Some(words) = first_word.and_then(container_command) else {
                return items.iter_mut().for_each(expand_container_commands);
            };

            let words = words.map(|word| Spanned::new(place.clone(), DeValue::String(word.into())));
            *items = DeArray::from_iter(words.into_iter().chain(items.iter().skip(1).cloned()));
        }
        _ => {}
    }
}
