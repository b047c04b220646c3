//! Removes what a log collector puts around each line: a prefix such as `load-1  | ` or
//! `[pod/load-1/main] `, or a JSON object with the line in a field, as Docker and journald write it.
//!
//! The beginning of a file shows whether it has envelopes. Lines keep their numbers.

use std::borrow::Cow;
use std::io::{self, BufRead, BufReader, Cursor, Read};

use super::fields::Field;
use super::source::TEXT_MAX;
use super::{SNIFF_BYTES, detect_format, table};
use crate::{decompress, synonyms};

/// The text in the envelope of a line, if it has one. A JSON object keeps the rest of the envelope in
/// a field `log`, because that may say something about the operation.
fn contents(line: &str) -> Option<String> {
    let (text, rest) = match after_prefix(line).map(|rest| after_prefix(rest).unwrap_or(rest)) {
        // The digits of a prefix are a time, or the number of a container.
        Some(text) => (
            text.to_owned(),
            line[..line.len() - text.len()]
                .replace(char::is_numeric, "")
                .into(),
        ),
        None => {
            let mut fields: serde_json::Map<_, _> = serde_json::from_str(line).ok()?;
            let is_op = fields
                .keys()
                .any(|name| Field::named(name) == Some(Field::Op));
            let name = fields
                .keys()
                .find(|it| !is_op && synonyms::matches("envelope", "field", it))?;
            let text = fields.remove(&name.clone())?;
            (
                text.as_str()?.trim_end().replace('\n', " "),
                serde_json::Value::Object(fields),
            )
        }
    };
    let is_record = |it: &&str| it.starts_with("{\"") && !it.contains("\"format\"");
    let record = text.strip_suffix('}').filter(is_record);
    Some(
        record
            .map(|it| format!("{it},\"log\":{rest}}}"))
            .unwrap_or(text),
    )
}

fn after_prefix(line: &str) -> Option<&str> {
    // Before an object, a prefix may be anything but JSON or EDN: a time and a level, say.
    let (before, object) = line.split_at(line.find(" {").unwrap_or(line.len()));
    let is_data = before.trim_start().starts_with([';', '#', '('])
        || before.contains(['{', '"'])
        || before.matches('[').count() != before.matches(']').count();
    if object.ends_with('}')
        && object.contains(':')
        && !is_data
        && !before.trim().is_empty()
        && !before.contains(" :")
        && !before.contains("\t:")
    {
        return Some(&object[1..]);
    }
    let (name, rest) = line.split_once(' ')?;
    let is_pod = name.starts_with('[') && name.ends_with(']') && name.contains('/');
    let after_bar = rest
        .trim_start()
        .strip_prefix("| ")
        .filter(|it| !it.contains('|'));
    after_bar
        .or(is_pod.then_some(rest))
        .filter(|_| !line.starts_with('{'))
}

/// What the envelopes at the beginning of a file contain, if they contain records.
fn sniff(start: &[u8]) -> Option<String> {
    let start = String::from_utf8_lossy(start);
    // Jepsen's log has many lines before its first operation.
    if start.starts_with('{') && start.contains("\"logger_name\":") && start.contains("\"jepsen") {
        return Some("0 :invoke".to_owned());
    }
    let (inner, bare): (Vec<_>, Vec<_>) = start
        .lines()
        .map(|it| (contents(it), it))
        .partition(|it| it.0.is_some());
    let is_table = bare
        .iter()
        .any(|(_, line)| table::find_separator(line).is_some());
    let inner: Vec<String> = inner.into_iter().filter_map(|it| it.0).collect();
    let first = inner
        .iter()
        .position(|line| detect_format(line).is_some())?;
    (inner.len() >= bare.len() && !is_table).then(|| inner[first..].join("\n"))
}

/// The beginning of a file without its envelopes.
pub(super) fn unwrap_start(start: &[u8]) -> Cow<'_, [u8]> {
    sniff(start).map_or(start.into(), |text| text.into_bytes().into())
}

/// A file without its envelopes, and a note if it had any.
pub(super) fn unwrap<'a>(
    mut source: impl Read + 'a,
) -> io::Result<(Box<dyn Read + 'a>, Option<String>)> {
    let start = decompress::read_prefix(&mut source, SNIFF_BYTES)?;
    let inner = sniff(&start);
    let whole = Cursor::new(start).chain(source);
    let Some(inner) = inner else {
        return Ok((Box::new(whole), None));
    };
    let lines = UnwrappedLines {
        source: BufReader::new(whole),
        line: Cursor::default(),
        has_objects: inner.starts_with('{'),
    };
    let note = "each line was taken out of the prefix or the record that a logger put around it";
    Ok((Box::new(lines), Some(note.to_owned())))
}

struct UnwrappedLines<R> {
    source: R,
    line: Cursor<Vec<u8>>,
    /// Whether records are in braces, so that other lines are only messages.
    has_objects: bool,
}

impl<R: BufRead> Read for UnwrappedLines<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.line.fill_buf()?.is_empty() {
            let mut line = Vec::new();
            if (&mut self.source)
                .take(TEXT_MAX as u64)
                .read_until(b'\n', &mut line)?
                == 0
            {
                return Ok(0);
            }
            let text = String::from_utf8_lossy(&line);
            let (text, end) = text.split_at(text.trim_end().len());
            let inner = contents(text).unwrap_or(text.into());
            let is_message = self.has_objects && !inner.contains('{');
            let end = if end.ends_with('\n') || is_message {
                "\n"
            } else {
                " "
            };
            self.line = Cursor::new([if is_message { "" } else { &inner }, end].concat().into());
        }
        self.line.read(into)
    }
}
