//! Holds the fields of one row of an imported log, each with its *role* (`Field`), such as `Key` or
//! `Start`.
//!
//! The import adds all fields of a row, and then *takes* the parts of the operation out by their
//! roles. At the end, `take_ignored` returns the fields that are left. A lookup finds the first
//! field of a role, so `add` puts the best candidate first.
//!
//! Users log operations in many shapes. The child modules take those apart:
//!
//! | module | takes |
//! |---|---|
//! | `name` | the name of the operation, which may be inside an object or a command |
//! | `argument` | the key and the argument |
//! | `steps` | the steps of a transaction |
//! | `time_fields` | times that need a repair, and the time to live |

mod argument;
mod name;
mod steps;
mod time_fields;

use std::borrow::Cow;
use std::hash::BuildHasher;

use rustc_hash::FxBuildHasher;

pub use self::argument::is_cas;
pub use self::steps::{is_transaction, micro_name};
use super::{Field, IgnoredFields};
use crate::formats::outcome::{Meanings, StatusField};
use crate::formats::times;
use crate::{Value, synonyms};

/// The fields of a row, with their roles.
#[derive(Debug, Default)]
pub(super) struct RowFields<'a> {
    /// The fields. To take a field, its value is moved out. The field stays in its place, without a
    /// name and with the role [`Field::Aside`].
    pub(super) fields: Vec<RowField<'a>>,
    /// A Bloom filter of the roles in `fields`, with the [`bit_of`] each. Most lookups are for
    /// absent roles, and need no search then. No bit is ever cleared.
    roles: u128,
    /// All fields that say how the operation ended.
    pub(super) statuses: Vec<StatusField>,
    /// `queue`, `stack` or `semaphore`, if a field has that name, as in `"queue":"jobs"`. This
    /// helps to guess the workload.
    pub(super) object_hint: Option<&'static str>,
    /// True if the key came from a field `id` next to a table. That id may only number the log's
    /// records, so the import asks the user if no id repeats.
    pub(super) has_id_as_key: bool,
    /// The meanings that the user has declared with flags such as `--field`.
    pub(super) meanings: Option<&'a Meanings>,
}

#[derive(Debug)]
pub(super) struct RowField<'a> {
    pub(super) role: Field,
    pub(super) name: Cow<'a, str>,
    pub(super) value: Value,
}

/// Returns the bit of a role in the filter `roles`. If roles share a bit, that only costs a search.
#[inline(always)]
fn bit_of(role: Field) -> u128 {
    1 << (FxBuildHasher.hash_one(std::mem::discriminant(&role)) % u64::from(u128::BITS))
}

impl<'a> RowFields<'a> {
    /// Adds a field.
    #[inline(always)]
    pub(super) fn add(&mut self, role: Field, name: impl Into<Cow<'a, str>>, value: Value) {
        let name = name.into();
        if self.may_have(role) || matches!(role, Field::Status(_) | Field::Name) {
            self.add_unusual(role, name, value);
        } else {
            self.fields.push(RowField { role, name, value });
        }
        self.roles |= bit_of(role);
    }

    /// The slow path of `add`: for a status, for the name of an object (`"queue":"jobs"`), and for
    /// a role that the row may have already.
    fn add_unusual(&mut self, role: Field, name: Cow<'a, str>, mut value: Value) {
        if let Field::Status(kind) = role {
            // Most records have a single status, and a small allocation is much cheaper to free.
            self.statuses.reserve_exact(1);
            return self.statuses.push(StatusField::new(kind, &name, value));
        }
        if role == Field::Name {
            let plain = synonyms::normalize(&name);
            self.object_hint = ["queue", "stack", "semaphore"]
                .into_iter()
                .find(|kind| *kind == plain);
            // Each node may have its own address for the same object, so keep only the path of a
            // URL.
            let url = value.as_text().and_then(|url| url.split_once("://"));
            if let Some((_, path)) = url.and_then(|(_, it)| it.split_once('/')) {
                value = Value::Text(format!("/{path}"));
            }
        }

        let is_outranked = |old: &RowField| old.role == role && self.outranks(&name, old);
        let outranked = self.fields.iter().position(is_outranked);
        let at = outranked.unwrap_or(self.fields.len());
        self.fields.insert(at, RowField { role, name, value });
    }

    /// Returns true if a new field with this name goes before an old field of the same role.
    fn outranks(&self, name: &str, old: &RowField) -> bool {
        if old.value == Value::Null {
            return true;
        }
        // All unknown fields and all parts of a key are used, so their names give them no rank.
        if matches!(old.role, Field::Unknown | Field::KeyPart) {
            return false;
        }

        // The user's `--field` counts most, and then Jepsen's own names.
        let is_declared = |name: &str| self.meanings.is_some_and(|it| it.field(name).is_some());
        if is_declared(&old.name) {
            return false;
        }
        matches!(name, "type" | "f" | "key" | "value" | "time") || is_declared(name)
    }

    /// Adds an unknown field. An object is flattened into fields such as `meta.tenant`.
    pub(super) fn add_unknown(&mut self, name: Cow<'a, str>, value: Value) {
        match value {
            Value::Map(inner) if times::parse_time(&value).is_none() => {
                let qualify = |(part, it)| (format!("{name}.{part}"), it);
                self.add_nested(inner.into_iter().map(qualify));
            }
            value => self.add(Field::Unknown, name, value),
        }
    }

    /// Adds the fields of a nested object.
    fn add_nested(&mut self, fields: impl IntoIterator<Item = (String, Value)>) {
        for (name, value) in fields {
            let role = self.meanings.and_then(|it| it.role(&name));
            self.add(role.unwrap_or(Field::Unknown), name, value);
        }
    }

    #[inline(always)]
    fn may_have(&self, role: Field) -> bool {
        self.roles & bit_of(role) != 0
    }

    #[inline(always)]
    pub(super) fn get(&self, role: Field) -> Option<&RowField<'a>> {
        if !self.may_have(role) {
            return None;
        }
        self.fields.iter().find(|it| it.role == role)
    }

    #[inline(always)]
    pub(super) fn has(&self, role: Field) -> bool {
        self.get(role).is_some()
    }

    #[inline(always)]
    pub(super) fn take(&mut self, role: Field) -> Option<Value> {
        self.take_if(role, |_| true)
    }

    /// Takes the first field of a role whose value `is_wanted`.
    #[inline(always)]
    pub(super) fn take_if(
        &mut self,
        role: Field,
        is_wanted: impl Fn(&Value) -> bool,
    ) -> Option<Value> {
        if !self.may_have(role) {
            return None;
        }
        let field = self
            .fields
            .iter_mut()
            .find(|it| it.role == role && is_wanted(&it.value))?;
        (field.role, field.name) = (Field::Aside, "".into());
        Some(std::mem::take(&mut field.value))
    }

    /// Takes a field unless it is nil.
    #[inline(always)]
    pub(super) fn take_some(&mut self, role: Field) -> Option<Value> {
        self.take_if(role, |value| !matches!(value, Value::Null))
    }

    /// Takes the fields that are left, and that may say something about the operation.
    pub(super) fn take_ignored(&mut self) -> IgnoredFields {
        // An inert field only says who made the call, or when. The fields without a name are row
        // numbers, and the text before the first bar of a table.
        let may_matter = |it: &RowField| !it.role.is_inert() && !it.name.is_empty();
        if !self.fields.iter().any(may_matter) {
            return Vec::new();
        }

        let left = self.fields.drain(..).filter(may_matter);
        // A known field that is nil says nothing. An unknown field is kept even then.
        let left = left.filter(|it| it.role == Field::Unknown || it.value != Value::Null);
        left.map(|it| (it.name.into_owned(), it.value)).collect()
    }
}
