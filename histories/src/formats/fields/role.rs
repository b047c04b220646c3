//! Finds the *role* of a field in an imported log by its name: `clientId` holds the client, and
//! `t0` the start.
//!
//! Jepsen's own names come first. If one of them is missing, a synonym from `words.txt` is
//! accepted. `clientId`, `client_id` and `Client ID` are the same name. The user can also *declare*
//! a role with `--field NAME=ROLE`.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::IntoDeserializer;
use serde::de::value::StrDeserializer;

use crate::formats::outcome::StatusKind;
use crate::formats::times;
use crate::synonyms::normalize;
use crate::{Value, synonyms};

/// The role of a field. The variants are named after the lists of synonyms in `words.txt`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
#[repr(u8)]
pub(in crate::formats) enum Field {
    Client,
    /// Marks an invocation or a completion, or gives the outcome.
    Type,
    Op,
    Key,
    /// The key, or a part of it, as declared by the user.
    KeyPart,
    /// The name of the object, which serves as the key if there is none.
    Name,
    /// The container of the key, such as a table.
    Within,
    Value,
    /// A value, or an operation with parts of its own.
    Input,
    /// The value, if no other field has one.
    Content,
    /// Like `Content`, but next to a value it may be the key.
    Item,
    Result,
    /// The position of a message in its log.
    Offset,
    /// The partition of a log.
    Partition,
    /// The token that a lock gives out.
    Token,
    Start,
    End,
    /// The value that a cas expects.
    Old,
    /// The value that a cas writes.
    New,
    /// The source of a transfer, or the old value of a cas.
    From,
    /// The target of a transfer, or the new value of a cas.
    To,
    Amount,
    Duration,
    /// A time that is not labelled as a start or an end.
    Time,
    /// The date for times that have none.
    Date,
    /// The id of a row in a table.
    Id,
    /// An id that a request shares with its retries.
    Request,
    /// The key and the values as a list, like the arguments of a function.
    Args,
    /// The steps of a transaction, or its id.
    Parts,
    Node,
    Index,
    /// Marks a read that must be complete.
    Final,
    /// The start and the end at once. This role and the next two have no usual names.
    Instant,
    /// The value that a write must find.
    Condition,
    /// The time to live of a key.
    Expiry,
    /// A known field that says nothing about the operation.
    Aside,
    #[serde(skip)]
    Unknown,
    /// A status: a field that says how the operation ended.
    #[serde(skip)]
    Status(StatusKind),
}

impl Field {
    /// Returns the role of the fields in this list of `words.txt`.
    fn of_list(list: &str) -> Option<Field> {
        let list: StrDeserializer<'_, serde::de::value::Error> = list.into_deserializer();
        let role = Field::deserialize(list);
        role.or_else(|_| StatusKind::deserialize(list).map(Field::Status))
            .ok()
    }

    /// Returns the role of a field with this name, if the name is known.
    pub(in crate::formats) fn named(name: &str) -> Option<Field> {
        let plain = normalize(name);
        role_of_time_in_seconds(name)
            .or_else(|| role_of_synonym(&plain))
            .or_else(|| role_of_start_or_end(&plain))
            .or_else(|| role_of_name_with_unit(&plain))
    }

    /// The meaning of `--field NAME=WHAT`.
    pub(in crate::formats) fn declared(what: &str) -> Option<Field> {
        match what {
            "none" => Some(Field::Aside),
            "key" => Some(Field::KeyPart),
            "instant" | "condition" | "expiry" => Field::of_list(what),
            _ => Field::named(what),
        }
    }

    /// Returns true if the field only says who did an operation, or when.
    pub(in crate::formats) fn is_inert(self) -> bool {
        use Field::{Aside, Client, Duration, End, Final, Node, Start, Time};
        [Aside, Client, Duration, End, Final, Node, Start, Time].contains(&self)
    }

    /// Returns true if an invalid value in this field is an error, rather than ignored.
    pub(super) fn is_strict(self) -> bool {
        use Field::{Amount, Args, Input, Key, KeyPart, New, Old, Parts, Result, Type, Value};
        matches!(
            self,
            Key | KeyPart | Value | Input | Result | Old | New | Args | Amount | Parts | Type
        )
    }
}

/// Looks up a normalised name in `words.txt`.
fn role_of_synonym(plain: &str) -> Option<Field> {
    synonyms::meaning("field", plain).and_then(Field::of_list)
}

/// Recognises a time such as `call_s`. This needs the name as it is written. Normalising drops the
/// `_`, and `calls` is a known name with another role.
fn role_of_time_in_seconds(name: &str) -> Option<Field> {
    let stem = name.strip_suffix("_s")?;
    let role = role_of_synonym(&normalize(stem));
    role.filter(|it| matches!(it, Field::Start | Field::End | Field::Time))
}

/// Recognises a start or an end that has a word for time or a unit attached, such as `finished_at`,
/// `tStart` or `start_nanos`.
fn role_of_start_or_end(plain: &str) -> Option<Field> {
    let endings = synonyms::words_in("ending").chain(synonyms::words_in("unit"));
    let without_ending = endings.filter_map(|(_, ending)| plain.strip_suffix(ending));
    let beginnings = synonyms::words_in("beginning");
    let without_beginning = beginnings.filter_map(|(_, beginning)| plain.strip_prefix(beginning));

    let mut roles = without_ending
        .chain(without_beginning)
        .filter_map(role_of_synonym);
    roles.find(|role| matches!(role, Field::Start | Field::End))
}

/// Recognises a duration or a time with its unit, such as `latency_ms` or `ts_ms`. A time counts
/// only with a unit below a second, so that a plural such as `times` is not taken for one.
fn role_of_name_with_unit(plain: &str) -> Option<Field> {
    times::without_unit(plain).find_map(|(stem, unit_seconds)| {
        role_of_synonym(stem).filter(|role| match role {
            Field::Duration => true,
            Field::Time => unit_seconds < 1.0,
            _ => false,
        })
    })
}

/// Returns true if an object has a field with one of these roles.
pub(in crate::formats) fn has_role(fields: &BTreeMap<String, Value>, roles: &[Field]) -> bool {
    let mut known = fields.keys().filter_map(|name| Field::named(name));
    known.any(|role| roles.contains(&role))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_has_many_names() {
        for (name, expected) in [
            ("clientId", Some(Field::Client)),
            ("Client ID", Some(Field::Client)),
            ("start_time", Some(Field::Start)),
            ("return", Some(Field::End)),
            ("HTTP-Status", Some(Field::Status(StatusKind::Http))),
            ("ts_ms", Some(Field::Time)),
            ("flood", None),
        ] {
            assert_eq!(Field::named(name), expected, "{name}");
        }
    }
}
