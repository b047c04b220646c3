//! JSON Lines, the format in which Tribunal records histories: a header, then one event per line.
//!
//! A file with an unreadable line is refused, unless that is the last line and has no newline. Then
//! the harness was killed while writing it, and the rest is a valid history.

use std::io::{self, BufRead, Write};

use memchr::memmem::Finder;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::lines::LineReader;
use super::source::ParseResult;
use crate::event::FinalRead;
use crate::origin::Source;
use crate::{Event, Header, History, Kind, Truncated, Value, numbers};

/// The number of events after which their pairing is checked, so that a mistake is reported before
/// the rest is read.
pub(super) const EARLY_CHECK: usize = 1 << 12;

pub(super) fn read(source: impl BufRead) -> ParseResult<History> {
    let mut lines = LineReader::new(source);
    let mut history = History::new(read_header(&mut lines)?, Vec::new());
    // The field `final` marks a read at the end of the run, which must see everything.
    let final_field = Finder::new("\"final\"");
    while let Some(event) = read_event(&mut lines, &mut history.truncated)? {
        // Few lines have this field, so only those are parsed again.
        let may_be_final = event.kind == Kind::Invoke && final_field.find(&lines.line).is_some();
        history.push(event, Source::of_line(lines.number));
        if may_be_final && is_final(&lines.line) {
            history.mark_final(history.events.len() - 1);
        }
        // Stop early if the events do not pair. The same error is reported when the history is
        // checked.
        if history.events.len() == EARLY_CHECK && history.pairs().is_err() {
            break;
        }
    }
    Ok(history)
}

pub(super) fn read_header(lines: &mut LineReader<impl BufRead>) -> ParseResult<Header> {
    let no_header = || format!("a header: {}", Header::new("register").to_line());
    if !lines.next()? {
        return Err(lines.expected(1, no_header()));
    }
    let text = String::from_utf8_lossy(&lines.line);
    let header: Header = match parse(&lines.line) {
        Ok(header) => header,
        Err(_) if !text.contains("\"format\"") => return Err(lines.expected(1, no_header())),
        Err((column, expected)) => return Err(lines.expected(column, expected)),
    };
    if let Err((field, expected)) = header.validate() {
        let at = text.find(&format!("\"{field}\""));
        return Err(lines.expected(at.map_or(1, |at| at + 1), expected));
    }
    Ok(header)
}

/// Returns `None` at the end of the file. A last line that is cut off is noted in `truncated`.
pub(super) fn read_event(
    lines: &mut LineReader<impl BufRead>,
    truncated: &mut Option<Truncated>,
) -> ParseResult<Option<Event>> {
    if !lines.next()? {
        return Ok(None);
    }
    match parse_event(&lines.line) {
        Ok(event) => Ok(Some(event)),
        Err(_) if lines.is_unfinished() => {
            *truncated = Some(Truncated {
                line: lines.number,
                bytes: lines.line.len(),
            });
            Ok(None)
        }
        Err((column, expected)) => Err(lines.expected(column, expected)),
    }
}

pub(crate) fn write(history: &History, sink: &mut impl Write) -> io::Result<()> {
    writeln!(sink, "{}", history.header.to_line())?;
    for (place, event) in history.events.iter().enumerate() {
        if event.kind == Kind::Invoke && history.is_final(place) {
            serde_json::to_writer(&mut *sink, &FinalRead::new(event))?;
        } else {
            serde_json::to_writer(&mut *sink, event)?;
        }
        sink.write_all(b"\n")?;
    }
    Ok(())
}

fn is_final(line: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Mark {
        #[serde(rename = "final")]
        is_final: bool,
    }
    parse::<Mark>(line).is_ok_and(|mark| mark.is_final)
}

/// Parses an event. Few events have a *wide number*, which is a fraction or does not fit 64 bits.
/// Only those take the slower, exact path.
fn parse_event(line: &[u8]) -> Result<Event, (usize, String)> {
    let is_exact = |event: &Event| {
        !event.value.has_wide_number() && !event.key.as_ref().is_some_and(Value::has_wide_number)
    };
    match parse(line) {
        Ok(event) if is_exact(&event) => Ok(event),
        // If both parsers fail, report the first error: only its column refers to the original
        // line.
        inexact => numbers::from_json(line).or(inexact),
    }
}

fn parse<T: DeserializeOwned>(line: &[u8]) -> Result<T, (usize, String)> {
    serde_json::from_slice(line.trim_ascii_end())
        .map_err(|error| (error.column().max(1), reword_error(&error)))
}

/// Rewords the error so that it can follow "expected".
fn reword_error(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let end = text.rfind(" at line ").unwrap_or(text.len());
    let message = &text[..end];
    if let Some((found, expected)) = message.split_once(", expected ") {
        let found = found.trim_start_matches("invalid type: ");
        let expected = expected.replace("u64", "a whole number");
        return format!("{expected}, found {found}");
    }
    if let Some(field) = message.strip_prefix("missing field ") {
        return format!("a field {field}");
    }
    match message {
        "expected value" | "expected ident" => "a JSON value".to_owned(),
        "key must be a string" => "a field's name in double quotes".to_owned(),
        "trailing characters" => "the end of the line".to_owned(),
        "trailing comma" => "another field after the comma".to_owned(),
        _ if message.starts_with("EOF") => "the rest of the line, found its end".to_owned(),
        _ => match message.strip_prefix("expected ") {
            Some(expected) => expected.to_owned(),
            None => format!("a JSON object ({message})"),
        },
    }
}
