//! dbcop's histories: sessions of transactions, as JSON or as text (`text`). There are no times,
//! but the transactions of each session are in order.
//!
//! In JSON, a history is a list of sessions, or an object with that list in `data`. A session is a
//! list of transactions, `{"events": […], "committed": true}`. An event is `["r", 0, 1]`,
//! `{"Read": {"variable": 0, "version": 1}}` or, in files of 2019,
//! `{"write": false, "variable": 0, "value": 1, "success": true}`, where `success` also replaces
//! `committed`. A read of null returned the initial value. Failed events are ignored.

mod text;

use std::io::{BufReader, Cursor, Read};

use super::json::Json;
use super::rows::Notation;
use super::source::{Fault, Place, Source, Step};
use super::{LOOKED_AT, without_blanks};
use crate::Value;
use crate::transactions::Transactions;
use crate::transactions::sessions::Sessions;
use crate::unpacked::first;

pub(super) fn begins(text: &str) -> bool {
    text::begins(text) || is_json(text)
}

fn is_json(text: &str) -> bool {
    let plain = without_blanks(text, 1 << 9);
    let is_transaction =
        |text: &str| text.starts_with("{\"events\":") || text.starts_with("{\"committed\":");
    let inside = || Some(plain.strip_prefix('{')?.split_once("\"data\":[[")?.1);
    let session = plain.strip_prefix("[[").or_else(inside);
    session.is_some_and(|rest| is_transaction(rest.trim_start_matches(['[', ']', ','])))
}

pub(super) fn transactions(mut source: impl Read) -> Step<Transactions> {
    let begins = first(&mut source, LOOKED_AT)?;
    let is_text = text::begins(&String::from_utf8_lossy(&begins));
    let source = Cursor::new(begins).chain(source);
    match is_text {
        true => text::transactions(BufReader::new(source)),
        false => of_json(source),
    }
}

fn of_json(source: impl Read) -> Step<Transactions> {
    let mut json = Json::new(Source::new(source));
    let whole = json.value()?;
    if let Some((place, expected)) = json.odd_mut().take() {
        return Err(Fault::At(place, expected));
    }
    let sessions = match whole {
        Value::Map(mut fields) => fields.remove("data").unwrap_or_default(),
        other => other,
    };
    let mut all = Sessions::new();
    for (session, transactions) in (1..).zip(list(sessions)?) {
        for transaction in list(transactions)? {
            add_transaction(&mut all, session, transaction).ok_or_else(wrong)?;
        }
    }
    Ok(all.finish())
}

fn wrong() -> Fault {
    let expected = "sessions of transactions, such as \
                    [[{\"events\":[{\"Write\":{\"variable\":0,\"version\":1}}],\"committed\":true}]]";
    Fault::At(Place::of_line(1), expected.to_owned())
}

fn list(value: Value) -> Step<Vec<Value>> {
    match value {
        Value::List(all) => Ok(all),
        _ => Err(wrong()),
    }
}

struct Act {
    writes: bool,
    variable: Value,
    version: Value,
}

/// Returns `None` if the value is not a transaction.
fn add_transaction(all: &mut Sessions, session: u64, value: Value) -> Option<()> {
    let Value::Map(mut fields) = value else {
        return None;
    };
    let Some(Value::List(events)) = fields.remove("events") else {
        return None;
    };
    let committed = fields
        .remove("committed")
        .or_else(|| fields.remove("success"));
    let Some(Value::Bool(is_committed)) = committed else {
        return None;
    };
    all.begin(session, is_committed);
    for event in events.into_iter().filter(|event| !is_undone(event)) {
        Act::of(event)?.add_to(all);
    }
    Some(())
}

fn is_undone(event: &Value) -> bool {
    matches!(event, Value::Map(fields) if fields.get("success") == Some(&Value::Bool(false)))
}

impl Act {
    fn add_to(&self, all: &mut Sessions) {
        let variable = all.atom(&self.variable);
        let version = all.atom(&self.version);
        match self.writes {
            true => all.writes(variable, version),
            false => all.reads(variable, version),
        }
    }

    fn of(event: Value) -> Option<Act> {
        let (writes, variable, version) = match event {
            Value::List(parts) => match <[Value; 3]>::try_from(parts).ok()? {
                [Value::Text(name), variable, version] if name == "r" || name == "w" => {
                    (name == "w", variable, version)
                }
                _ => return None,
            },
            Value::Map(mut fields) => match fields.remove("write") {
                Some(Value::Bool(writes)) => {
                    (writes, fields.remove("variable")?, fields.remove("value")?)
                }
                _ => {
                    let (name, inner) = fields.into_iter().next()?;
                    let Value::Map(mut inner) = inner else {
                        return None;
                    };
                    let writes = match &*name {
                        "Write" => true,
                        "Read" => false,
                        _ => return None,
                    };
                    (
                        writes,
                        inner.remove("variable")?,
                        inner.remove("version").unwrap_or_default(),
                    )
                }
            },
            _ => return None,
        };
        let is_plain = !matches!(version, Value::List(_) | Value::Map(_));
        is_plain.then_some(Act {
            writes,
            variable,
            version,
        })
    }
}
