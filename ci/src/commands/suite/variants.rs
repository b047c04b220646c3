//! The entries in a suite's file. An entry with variants stands for several entries:
//!
//! ```toml
//! [[entry]]
//! name = "raft"
//! command = ["run", "raft"]
//!
//! [[entry.with]]
//! name = "kills"
//! add = ["--faults", "kill"]
//! ```
//!
//! Variants under `[[with]]` apply to every entry.

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, DeValue};
use tribunal_adapter::toml_fields::{self, TomlError};

use super::file::{SuiteEntry, parse_words};
use crate::commands::child;

/// The fields of an entry that a variant can also set.
const COMMON: [&str; 7] = [
    "expected",
    "seeds",
    "at_least",
    "every_seed",
    "timeout",
    "tags",
    "retries",
];

type RawValue<'a> = Spanned<DeValue<'a>>;

/// An entry with one of its variants, still as TOML, so that errors have positions.
pub struct RawEntry<'a> {
    fields: RawValue<'a>,
    variant: Option<RawValue<'a>>,
}

/// What a variant adds to the entry's command. Its other fields replace those of the entry.
#[derive(Deserialize)]
#[serde(expecting = "a table")]
struct EntryVariant {
    /// The variant's name. The variant `kills` of the entry `raft` is reported as `raft: kills`.
    /// Required.
    name: String,
    /// Words to add to the entry's command: `["--faults", "kill"]`.
    #[serde(default, deserialize_with = "parse_words")]
    add: Vec<String>,
    /// Tags to add to the entry's tags.
    #[serde(default)]
    tags: Vec<String>,
}

/// Finds the entries of a suite, one for each variant. Unknown fields are an error.
///
/// # Keys that are read by hand
///
/// - `entry`: A table `[[entry]]` for each command. A suite needs at least one.
/// - `with`: A table `[[with]]` for each variant that applies to every entry.
pub fn raw_entries(text: &str) -> Result<Vec<RawEntry<'_>>, TomlError> {
    let mut suite = toml_fields::parse(text)?;
    toml_fields::check_fields(&suite, &["entry", "with"])?;
    let of_all = suite.remove("with").map(|all| tables(all, "[[with]]"));
    let of_all = of_all.transpose()?.unwrap_or_default();
    let entries = suite.remove("entry").map(|all| tables(all, "[[entry]]"));
    let mut written = Vec::new();
    for mut fields in entries.transpose()?.unwrap_or_default() {
        let variants = match fields.get_mut() {
            DeValue::Table(entry) => {
                check_fields(entry, ["name", "command", "with"])?;
                entry.remove("with")
            }
            _ => None,
        };
        let variants = variants.map(|all| tables(all, "[[entry.with]]"));
        let mut variants = variants.transpose()?.unwrap_or_default();
        variants.extend(of_all.iter().cloned());
        for own in variants.iter().filter_map(|it| it.get_ref().as_table()) {
            check_fields(own, ["name", "add"])?;
        }
        // An entry without variants counts once, as it is.
        let plain = variants.is_empty().then_some(None);
        for variant in variants.into_iter().map(Some).chain(plain) {
            let fields = fields.clone();
            written.push(RawEntry { fields, variant });
        }
    }
    Ok(written)
}

fn tables<'a>(all: RawValue<'a>, header: &str) -> Result<Vec<RawValue<'a>>, TomlError> {
    let at = Some(all.span().start);
    let what = format!("expected tables, each below a line {header}");
    match all.into_inner() {
        DeValue::Array(tables) if !tables.is_empty() => Ok(tables.into_iter().collect()),
        _ => Err(TomlError { what, at }),
    }
}

fn check_fields<const N: usize>(fields: &DeTable<'_>, own: [&str; N]) -> Result<(), TomlError> {
    toml_fields::check_fields(fields, &[&own[..], &COMMON].concat())
}

impl RawEntry<'_> {
    /// Reads the entry. Missing fields and wrong values are errors.
    pub fn entry(&self) -> Result<SuiteEntry, TomlError> {
        let mut fields = self.fields.clone();
        let Some(variant) = &self.variant else {
            return toml_fields::read_value(fields);
        };
        let added: EntryVariant = toml_fields::read_value(variant.clone())?;
        // The variant's fields replace the entry's, except the three that are combined below.
        if let (DeValue::Table(all), Some(own)) = (fields.get_mut(), variant.get_ref().as_table()) {
            let outranks = |name: &str| !["name", "add", "tags"].contains(&name);
            let own = own.iter().filter(|(name, _)| outranks(name.get_ref()));
            all.extend(own.map(|(name, value)| (name.clone(), value.clone())));
        }
        let mut entry: SuiteEntry = toml_fields::read_value(fields)?;
        entry.name = format!("{}: {}", entry.name, added.name);
        child::add_flags(&mut entry.command, added.add);
        entry.tags.retain(|tag| !added.tags.contains(tag));
        entry.tags.splice(..0, added.tags);
        Ok(entry)
    }

    pub fn without_variant(&self) -> RawEntry<'_> {
        let (fields, variant) = (self.fields.clone(), None);
        RawEntry { fields, variant }
    }

    /// Returns the position of a field's value, preferably in the variant.
    pub fn position(&self, field: &str) -> Option<usize> {
        let place = |fields: &RawValue<'_>, field| {
            let fields = fields.get_ref().as_table()?;
            Some(fields.get(field)?.span().start)
        };
        let own = if field == "command" { "add" } else { field };
        let variant = self.variant.as_ref().and_then(|it| place(it, own));
        variant.or_else(|| place(&self.fields, field))
    }
}
