//! Porcupine's logs of a key-value store (its `test_data/kv`).
//!
//! Each line is an EDN map with a `:key`. A put replaces the text of a key, an append adds to its
//! end, and a get returns it. At first, every text is empty. There are no times; the order is that
//! of the lines. An operation that never returns stays open. In Porcupine, it returns at the end,
//! which is the same for puts and appends.

use std::io::Read;

use super::edn::EdnReader;
use super::import;
use super::outcome::Vocabulary;
use super::source::{ByteReader, ParseResult, Position};
use crate::{Header, History, Kind, Value};

pub(super) fn is_line(line: &str) -> bool {
    let has = |part: &str| line.contains(part);
    has(":key \"") && (has(":f :get") || has(":f :put") || has(":f :append"))
}

pub(super) fn read(source: impl Read, words: Vocabulary) -> ParseResult<History> {
    let edn = EdnReader::new(ByteReader::new(source));
    let mut history = import::read(edn, words)?;
    for (event, source) in history.events.iter_mut().zip(&history.sources) {
        // Here, an empty text is a value and not nil.
        if event.f == "get" && event.kind == Kind::Ok && event.value == Value::Null {
            event.value = Value::Text(String::new());
        }
        let is_known = matches!(event.f.as_str(), "get" | "put" | "append");
        let is_text = matches!(event.value, Value::Null | Value::Text(_));
        if !is_known || !is_text || event.key.is_none() {
            let expected = "get, put or append with a :key and a text as its :value";
            return Err(Position::of_line(source.line as usize).expected(expected));
        }
    }
    history.header = Header {
        initial: Value::Text(String::new()),
        ..Header::new("kv")
    };
    Ok(history)
}
