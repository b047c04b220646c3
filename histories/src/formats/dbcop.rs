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
use super::source::{ByteReader, ParseResult, Position};
use super::{SNIFF_BYTES, without_blanks};
use crate::Value;
use crate::decompress::read_prefix;
use crate::transactions::Transactions;
use crate::transactions::sessions::SessionBuilder;

pub(super) fn is_dbcop(text: &str) -> bool {
    text::is_text(text) || is_json(text)
}

/// Returns true if a text begins with a list of sessions of transactions, by itself or in `data`.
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
    if let Some(invalid) = json.invalid {
        let (place, expected) = *invalid;
        return Err(place.expected(expected));
    }
    let expected = "sessions of transactions, such as \
                    [[{\"events\":[{\"Write\":{\"variable\":0,\"version\":1}}],\"committed\":true}]]";
    let sessions = whole.field("data").unwrap_or(&whole);
    parse_sessions(sessions).ok_or_else(|| Position::of_line(1).expected(expected))
}

fn parse_sessions(sessions: &Value) -> Option<Transactions> {
    let mut all = SessionBuilder::new();
    let is_failed = |event: &Value| event.field("success") == Some(&Value::Bool(false));
    for (session, transactions) in (1..).zip(sessions.as_list()?) {
        for txn in transactions.as_list()? {
            let &Value::Bool(is_committed) = txn.field("committed").or(txn.field("success"))?
            else {
                return None;
            };
            all.begin(session, is_committed, None);
            let events = txn.field("events")?.as_list()?;
            for event in events.iter().filter(|event| !is_failed(event)) {
                let (writes, variable, version) = parse_event(event)?;
                if matches!(version, Value::List(_) | Value::Map(_)) {
                    return None;
                }
                let (variable, version) = (all.atom(variable), all.atom(version));
                all.add_micro(writes, variable, version);
            }
        }
    }
    Some(all.finish())
}

/// Parses an event into `(is a write, variable, version)`.
fn parse_event(event: &Value) -> Option<(bool, &Value, &Value)> {
    match (event.as_list(), event.field("write")) {
        (Some([Value::Text(f), key, version]), _) if f == "r" || f == "w" => {
            Some((f == "w", key, version))
        }
        (_, Some(Value::Bool(writes))) => {
            Some((*writes, event.field("variable")?, event.field("value")?))
        }
        _ => {
            let (name, inner) = event.as_map()?.first_key_value()?;
            let version = inner.field("version").unwrap_or(&Value::Null);
            let is_known = name == "Write" || name == "Read";
            is_known.then_some((name == "Write", inner.field("variable")?, version))
        }
    }
}
