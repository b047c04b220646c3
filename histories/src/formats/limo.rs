//! LiMo's histories (Abdulla, Grahn, Jonsson, Krishna and Mishra, PLDI 2025): calls and returns of
//! threads on one object.
//!
//! ```text
//! # @object atomic-stack
//! [1] call push(3)
//! [2] call pop
//! [1] return
//! [2] return 3
//! ```
//!
//! There are no times; the order is that of the lines. The result of a pop is part of its call,
//! `call pop(3)`, or of its return. There, no value or `empty` means that the stack was empty. A line
//! `crash` is refused, because durable linearizability is not supported.

use std::collections::HashMap;
use std::io::BufRead;

use super::fields::RecordSet;
use super::import;
use super::lines::LineReader;
use super::outcome::Vocabulary;
use super::remarks::Remark;
use super::rows::RawRow;
use super::source::{ParseResult, Position};
use crate::objects::is_query;
use crate::{Header, History, Value, objects};

const OBJECTS: [(&str, &[&str]); 4] = [
    ("stack", objects::STACK),
    ("queue", objects::QUEUE),
    ("set", objects::SET),
    ("register", objects::REGISTER),
];

const COLUMNS: [&str; 4] = ["process", "type", "f", "value"];

pub(super) fn read(source: impl BufRead) -> ParseResult<History> {
    let mut lines = LineReader::new(source);
    let mut parsed = RecordSet::new(Vocabulary::default());
    let (mut workload, mut names) = (None, Vec::new());
    // The open call of each thread: its name and its argument.
    let mut open: HashMap<String, (String, Value)> = HashMap::new();
    while lines.next()? {
        let line = lines.text()?.trim();
        let refuse = |expected: &str| lines.expected(1, expected);
        if let Some(comment) = line.strip_prefix('#') {
            if let Some(name) = comment.trim().strip_prefix("@object") {
                let name = name.trim().trim_start_matches("atomic-");
                let found = OBJECTS
                    .iter()
                    .find(|(known, _)| name.trim_end_matches('s') == *known);
                let expected = format!("an object: stack, queue, set or register, found {name:?}");
                workload = Some(found.ok_or_else(|| refuse(&expected))?);
            }
            continue;
        }
        if workload.is_none() {
            return Err(refuse(
                "a line `# @object stack` (or queue, set, register) before the calls",
            ));
        }
        if line == "crash" {
            return Err(refuse(
                "no `crash`, since durable linearizability is not supported",
            ));
        }
        let parts = line.strip_prefix('[').and_then(|rest| rest.split_once(']'));
        let (thread, rest) = parts.unwrap_or_default();
        let (thread, (word, rest)) = (thread.trim(), split_word(rest));
        let is_torn = rest.contains('[') || rest.contains('(') != rest.ends_with(')');
        if is_torn || thread.parse::<u64>().is_err() || !matches!(word, "call" | "return") {
            return Err(refuse("a line such as `[1] call push(3)` or `[1] return`"));
        }
        let (f, value) = if word == "call" {
            let (f, argument) = split_word(rest);
            let value = parse_argument(argument);
            open.insert(thread.to_owned(), (f.to_owned(), value.clone()));
            (f.to_owned(), if is_query(f) { Value::Null } else { value })
        } else {
            let called = open.remove(thread);
            let (f, before) = called.ok_or_else(|| refuse("a call by this thread before it"))?;
            // The result may be written in the call instead.
            let returned = Some(parse_argument(rest.trim())).filter(|it| *it != Value::Null);
            (f, returned.unwrap_or(before))
        };
        if lines.is_unfinished() {
            parsed.remarks.add(Remark::NoLineBreak, lines.number);
        }
        let place = Position::of_line(lines.number);
        let values = [parse_scalar(thread), word.into(), Value::Text(f), value];
        let mut row = RawRow::new(place, COLUMNS.into_iter().zip(values), &mut names);
        parsed.add_row(&mut row, &names)?;
    }
    let Some(&(workload, object)) = workload else {
        return Err(lines.expected(1, "a line `# @object stack`"));
    };
    let settled = import::build_history(parsed)?;
    let mut history = History::new(Header::new(workload), settled.events);
    history.sources = settled.sources;
    history.warnings = settled.warnings;
    for event in &mut history.events {
        objects::canonicalize(event, object);
    }
    Ok(history)
}

/// Splits a text after its first word.
fn split_word(text: &str) -> (&str, &str) {
    let text = text.trim();
    text.split_at(text.find([' ', '(']).unwrap_or(text.len()))
}

/// Parses an argument: a number, a boolean, a name, or nil.
fn parse_argument(argument: &str) -> Value {
    match argument.trim_matches([' ', '(', ')']) {
        "" | "empty" | "Empty" => Value::Null,
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        text => parse_scalar(text),
    }
}

fn parse_scalar(text: &str) -> Value {
    text.parse().map_or_else(|_| text.into(), Value::Int)
}
