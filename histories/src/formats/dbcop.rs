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

use super::json::JsonReader;
use super::rows::RecordReader;
use super::source::{ByteReader, ParseError, ParseResult, Position};
use super::{SNIFF_BYTES, without_blanks};
use crate::Value;
use crate::decompress::read_prefix;
use crate::transactions::Transactions;
use crate::transactions::sessions::SessionBuilder;

pub(super) fn is_dbcop(text: &str) -> bool {
    text::is_text(text) || is_json(text)
}

fn is_json(text: &str) -> bool {
    let plain = without_blanks(text, 1 << 9);
    let is_transaction =
        |text: &str| text.starts_with("{\"events\":") || text.starts_with("{\"committed\":");
    let inside = || Some(plain.strip_prefix('{')?.split_once("\"data\":[[")?.1);
    let session = plain.strip_prefix("[[").or_else(inside);
    session.is_some_and(|rest| is_transaction(rest.trim_start_matches(['[', ']', ','])))
}

pub(super) fn read_sessions(mut source: impl Read) -> ParseResult<Transactions> {
    let begins = read_prefix(&mut source, SNIFF_BYTES)?;
    let is_text = text::is_text(&String::from_utf8_lossy(&begins));
    let source = Cursor::new(begins).chain(source);
    match is_text {
        true => text::read_text(BufReader::new(source)),
        false => read_json(source),
    }
}

fn read_json(source: impl Read) -> ParseResult<Transactions> {
    let mut json = JsonReader::new(ByteReader::new(source));
    let whole = json.next_value()?;
    if let Some((place, expected)) = json.invalid_mut().take() {
        return Err(place.expected(expected));
    }
    let sessions = match whole {
        Value::Map(mut fields) => fields.remove("data").unwrap_or_default(),
        other => other,
    };
    let mut all = SessionBuilder::new();
    for (session, transactions) in (1..).zip(expect_list(sessions)?) {
        for transaction in expect_list(transactions)? {
            add_transaction(&mut all, session, transaction).ok_or_else(shape_error)?;
        }
    }
    Ok(all.finish())
}

fn shape_error() -> ParseError {
    let expected = "sessions of transactions, such as \
                    [[{\"events\":[{\"Write\":{\"variable\":0,\"version\":1}}],\"committed\":true}]]";
    Position::of_line(1).expected(expected)
}

fn expect_list(value: Value) -> ParseResult<Vec<Value>> {
    match value {
        Value::List(all) => Ok(all),
        _ => Err(shape_error()),
    }
}

struct DbcopEvent {
    writes: bool,
    variable: Value,
    version: Value,
}

/// Returns `None` if the value is not a transaction.
fn add_transaction(all: &mut SessionBuilder, session: u64, value: Value) -> Option<()> {
    let events = value.field("events")?.as_list()?;
    let &Value::Bool(is_committed) = value.field("committed").or(value.field("success"))? else {
        return None;
    };
    all.begin(session, is_committed);
    for event in events.iter().filter(|event| !is_failed(event)) {
        DbcopEvent::parse(event)?.add_to(all);
    }
    Some(())
}

fn is_failed(event: &Value) -> bool {
    event.field("success") == Some(&Value::Bool(false))
}

impl DbcopEvent {
    fn add_to(&self, all: &mut SessionBuilder) {
        let variable = all.atom(&self.variable);
        let version = all.atom(&self.version);
        match self.writes {
            true => all.add_write(variable, version),
            false => all.add_read(variable, version),
        }
    }

    fn parse(event: &Value) -> Option<DbcopEvent> {
        let (writes, variable, version) = match (event.as_list(), event.field("write")) {
            (Some([Value::Text(f), key, version]), _) if f == "r" || f == "w" => {
                (f == "w", key, version)
            }
            (_, Some(Value::Bool(writes))) => {
                (*writes, event.field("variable")?, event.field("value")?)
            }
            _ => {
                let (name, inner) = event.as_map()?.first_key_value()?;
                let writes = match &**name {
                    "Write" => true,
                    "Read" => false,
                    _ => return None,
                };
                let version = inner.field("version").unwrap_or(&Value::Null);
                (writes, inner.field("variable")?, version)
            }
        };
        let is_plain = !matches!(version, Value::List(_) | Value::Map(_));
        is_plain.then(|| DbcopEvent {
            writes,
            variable: variable.clone(),
            version: version.clone(),
        })
    }
}
