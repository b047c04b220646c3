//! Writes histories in Jepsen's EDN format (`history.edn`), and reads such files back. A file from
//! Tribunal is *native*, and must give the same history again. A *foreign* file, such as one from
//! Jepsen, is only recognised here, and left to the caller.
//!
//! Jepsen's files have no header. A native file has its header in a comment, which Jepsen skips:
//!
//! ```text
//! ; {"format":"tribunal-history",…,"tuples":true}
//! {:index 0, :time 5, :process 0, :type :invoke, :f :write, :value [1 7]}
//! ```
//!
//! This event writes 7 to key 1. With `"tuples":true`, keys and values are paired as in Jepsen.
//! Otherwise an event's key has its own field: `:key 1, :value 7`.
//!
//! In a transaction, the name of each micro-operation is written as a keyword, as Elle expects:
//! `[:append 1 7]`.

use std::io::{self, Read, Write};

use serde::{Deserialize, Serialize};

use super::edn::{EdnReader, quote, to_edn, to_keyword, to_vector};

use super::outcome::Vocabulary;
use super::rows::{RawRow, RecordReader, RowReader};
use super::source::{ByteReader, ParseResult, Position};
use crate::origin::Source;
use crate::{Event, Header, History, Kind, Process, Value};

#[derive(Serialize, Deserialize)]
struct HeaderComment {
    #[serde(flatten)]
    header: Header,
    // True if the values of clients' events are written as `[key value]`.
    tuples: bool,
}

pub(super) enum EdnFile<R> {
    /// A file that Tribunal wrote, with its header in a comment.
    Native(NativeReader<R>),
    Foreign(EdnReader<R>),
}

/// Opens an EDN file, and tells from its first comment whether Tribunal wrote it.
///
/// Fractions and huge integers in a native file always stay numbers. For a foreign file, `words`
/// decides that: it has the settings for interpreting such files.
pub(super) fn open<R: Read>(source: R, words: &Vocabulary) -> ParseResult<EdnFile<R>> {
    let mut edn = EdnReader::new(ByteReader::new(source));
    let Some(comment) = edn
        .first_comment()?
        .filter(|it| it.starts_with("{\"format\""))
    else {
        return Ok(EdnFile::Foreign(
            edn.keep_numbers(words.meanings.keeps_numbers),
        ));
    };

    let refuse = |expected: String| Position::of_line(1).expected(expected);
    let HeaderComment { header, tuples } = serde_json::from_str(&comment)
        .map_err(|error| refuse(format!("a header in the comment: {error}")))?;
    header
        .validate()
        .map_err(|(_, expected)| refuse(expected))?;
    Ok(EdnFile::Native(NativeReader {
        header,
        tuples,
        rows: RowReader::new(edn.keep_numbers(true)),
    }))
}

/// Reads the events of a native file. A *row* is one EDN map, as a list of fields.
pub(super) struct NativeReader<R> {
    pub(super) header: Header,
    tuples: bool,
    rows: RowReader<EdnReader<R>>,
}

impl<R: Read> NativeReader<R> {
    pub(super) fn into_history(mut self) -> ParseResult<History> {
        let mut history = History::new(self.header.clone(), Vec::new());
        while let Some((event, line)) = self.next()? {
            history.push(event, Source::of_line(line));
        }
        Ok(history)
    }

    /// Returns the next event with its line.
    pub(super) fn next(&mut self) -> ParseResult<Option<(Event, usize)>> {
        let Some(mut row) = self.rows.next()? else {
            return Ok(None);
        };
        let line = row.place.line;
        let mut event = native_event(&mut row, &self.rows.names)?;
        // Hand the row's memory back to the parser, for the next row.
        self.rows.notation.reuse(row);

        // Split `[key value]` again.
        if self.tuples
            && event.process != Process::Nemesis
            && matches!(&event.value, Value::List(both) if both.len() == 2)
            && let Value::List(mut both) = std::mem::take(&mut event.value)
        {
            event.value = both.pop().unwrap_or_default();
            event.key = both.pop().filter(|key| *key != Value::Null);
        }
        Ok(Some((event, line)))
    }
}

/// Builds an event from the fields of a row. Each field has its name as an index into `names`.
/// Unknown fields are ignored.
fn native_event(row: &mut RawRow, names: &[String]) -> ParseResult<Event> {
    // The first three arguments are placeholders for the fields that every row must have.
    let mut event = Event::new(Process::Nemesis, Kind::Info, "", Value::Null);
    // The first part of the key or the value that is no valid `Value`.
    let mut invalid = None;
    let mut missing: Vec<&str> = vec!["process", "type", "f"];
    for field in row.fields.drain(..) {
        let name = &*names[field.name];
        missing.retain(|it| *it != name);
        let refuse = |expected: &str| field.place.expected(expected);
        // A number above `i64::MAX` is read as a text.
        let text = field.value.as_text();
        let number = field.value.as_u64().or_else(|| text?.parse().ok());
        let whole = || number.ok_or_else(|| refuse("a whole number"));
        match (name, field.value) {
            // The placeholder is right already.
            ("process", Value::Text(name)) if name == "nemesis" => {}
            ("process", _) => {
                let expected = "a process: a whole number, or nemesis";
                event.process = Process::Client(number.ok_or_else(|| refuse(expected))?);
            }
            ("type", value) => {
                let kind = Kind::named(&value.to_text());
                event.kind = kind.ok_or_else(|| refuse("a type: invoke, ok, fail or info"))?;
            }
            ("f", Value::Text(f)) => event.f = f,
            ("f", _) => return Err(refuse("the name of an operation")),
            ("value", value) => (event.value, invalid) = (value, invalid.or(field.invalid)),
            ("key", key) => {
                event.key = Some(key).filter(|key| *key != Value::Null);
                invalid = invalid.or(field.invalid);
            }
            ("error", Value::Text(error)) => event.error = Some(error),
            ("node", Value::Text(node)) => event.node = Some(node),
            ("index", _) => event.index = whole()?,
            ("time", _) => event.time = whole()?,
            ("fault", _) => event.fault = Some(whole()?),
            _ => {}
        }
    }
    if let Some(name) = missing.first() {
        let expected = format!("an operation with a field `{name}`");
        return Err(row.place.expected(expected));
    }
    // The values of the nemesis may be anything.
    match invalid.filter(|_| event.process != Process::Nemesis) {
        Some(invalid) => {
            let (position, expected) = *invalid;
            Err(position.expected(expected))
        }
        None => Ok(event),
    }
}

pub(crate) fn write(history: &History, sink: &mut impl Write) -> io::Result<()> {
    let is_nemesis = |event: &Event| event.process == Process::Nemesis;
    let mut events = history.events.iter();
    // With tuples, the reader splits the value of every client's event, and of no other. So they
    // fit only if exactly the clients' events have keys.
    let has_clients = !events.clone().all(is_nemesis);
    let tuples = has_clients && events.all(|event| event.key.is_some() != is_nemesis(event));
    let header = history.header.clone();
    let comment = HeaderComment { header, tuples };
    writeln!(sink, "; {}", serde_json::to_string(&comment)?)?;
    for event in &history.events {
        write_event(sink, event, tuples)?;
    }
    Ok(())
}

fn write_event(sink: &mut impl Write, event: &Event, tuples: bool) -> io::Result<()> {
    write!(sink, "{{:index {}, :time {}, ", event.index, event.time)?;
    match event.process {
        Process::Client(number) => write!(sink, ":process {number}")?,
        Process::Nemesis => write!(sink, ":process :nemesis")?,
    }
    write!(sink, ", :type :{}, :f {}", event.kind, to_keyword(&event.f))?;
    let value = match &event.value {
        Value::List(micros) if event.f == "txn" => to_vector(micros.iter().map(micro_to_edn)),
        value => to_edn(value),
    };
    match event.key.as_ref().map(to_edn) {
        Some(key) if tuples => write!(sink, ", :value [{key} {value}]")?,
        Some(key) => write!(sink, ", :key {key}, :value {value}")?,
        None => write!(sink, ", :value {value}")?,
    }
    for (field, text) in [(":error", &event.error), (":node", &event.node)] {
        if let Some(text) = text {
            write!(sink, ", {field} {}", quote(text))?;
        }
    }
    if let Some(fault) = event.fault {
        write!(sink, ", :fault {fault}")?;
    }
    sink.write_all(b"}\n")
}

fn micro_to_edn(micro: &Value) -> String {
    let Some([Value::Text(f), rest @ ..]) = micro.as_list() else {
        return to_edn(micro);
    };
    to_vector([to_keyword(f)].into_iter().chain(rest.iter().map(to_edn)))
}
