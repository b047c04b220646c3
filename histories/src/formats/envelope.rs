//! Removes the *envelope* that a log collector puts around each line: a prefix such as `load-1  | `
//! or `[pod/load-1/main] `, or a JSON object with the line in a field, as Docker and journald write
//! it.
//!
//! The beginning of a file shows whether it has envelopes. Lines keep their numbers.

use std::cell::RefCell;
use std::io::{self, BufRead, BufReader, Cursor, Read};

use super::fields::Field;
use super::remarks::{Remark, Remarks};
use super::source::TEXT_MAX;
use super::{SNIFF_BYTES, detect_format, table};
use crate::{decompress, synonyms};

/// Returns the text in the envelope of a line, if it has one. The envelope may say something about
/// the operation, so a JSON record gets it as the field `log`:
///
/// ```text
/// load-1  | {"op":"read"}      becomes      {"op":"read","log":"load-  | "}
/// ```
fn contents(line: &str) -> Option<String> {
    let (text, envelope) = split_prefix(line).or_else(|| split_wrapper(line))?;
    // The header of Tribunal's own format, which has `format`, allows no further field.
    let is_record = text.starts_with("{\"") && !text.contains("\"format\"");
    match text.strip_suffix('}') {
        Some(record) if is_record => Some(format!("{record},\"log\":{envelope}}}")),
        _ => Some(text),
    }
}

/// Splits a line into the text after its prefix, and the prefix without its digits.
///
/// The import asks the user about an unknown field, such as `log`, if its values vary. The digits
/// are only a time or the number of a container, and would cause needless questions.
fn split_prefix(line: &str) -> Option<(String, serde_json::Value)> {
    let rest = after_prefix(line)?;
    // A line that has passed through two collectors has two prefixes.
    let text = after_prefix(rest).unwrap_or(rest);
    let prefix = line[..line.len() - text.len()].replace(char::is_numeric, "");
    Some((text.to_owned(), serde_json::Value::String(prefix)))
}

/// Splits a collector's JSON object into the line that it holds, and its other fields.
fn split_wrapper(line: &str) -> Option<(String, serde_json::Value)> {
    let mut fields: serde_json::Map<_, _> = serde_json::from_str(line).ok()?;
    // An object that names an operation is a record itself, even if it has a field such as
    // `message`.
    if fields.keys().any(|it| Field::named(it) == Some(Field::Op)) {
        return None;
    }

    // The line is in the field `log`, `message` or `msg`.
    let holds_line = |name: &&String| synonyms::matches("envelope", "field", name);
    let text = fields.remove(&fields.keys().find(holds_line)?.clone())?;
    Some((text.as_str()?.trim_end().replace('\n', " "), fields.into()))
}

/// Returns whether the text before an object is itself part of the data, and so no logger's prefix.
fn is_data(before: &str) -> bool {
    // An EDN comment, tag or list: `; note {…}`, `#my/op {…}`, `(1 {…}`.
    let is_edn_form = before.trim_start().starts_with([';', '#', '(']);
    // The object is nested in JSON, as in `{"value": {…}`, or the file is binary.
    let is_json_or_binary = || before.contains(['{', '"', '\0']);
    // A keyword, as in Jepsen's log: `0 :ok :read {…}`.
    let has_keyword = || before.contains(" :") || before.contains("\t:");
    // The object is inside a list, unlike after `[INFO]`.
    let is_in_list = || before.matches('[').count() != before.matches(']').count();
    is_edn_form || is_json_or_binary() || has_keyword() || is_in_list()
}

/// Returns the rest of a line after a logger's prefix, if it has one.
fn after_prefix(line: &str) -> Option<&str> {
    // Before an object, a prefix may be anything but JSON or EDN: a time and a level, say.
    let (before, object) = line.split_at(line.find(" {").unwrap_or(line.len()));
    let has_object = object.ends_with('}') && object.contains(':');
    if has_object && !is_data(before) && !before.trim().is_empty() {
        return Some(&object[1..]);
    }
    // Otherwise, look for `name | ` or `[pod/name] `. More bars mean a table.
    let (name, rest) = line
        .split_once(' ')
        .filter(|_| !line.starts_with(['{', '\0']))?;
    let is_pod = name.starts_with('[') && name.ends_with(']') && name.contains('/');
    match rest.trim_start().strip_prefix("| ") {
        Some(after_bar) if !after_bar.contains('|') => Some(after_bar),
        _ => is_pod.then_some(rest),
    }
}

/// The contents of the envelopes at the beginning of a file.
pub(super) enum Enveloped {
    /// Jepsen's log, written as JSON. That log has many lines before its first operation, so the
    /// beginning may have none.
    JepsenLog,
    /// The lines without their envelopes, from the first record on.
    Records(String),
}

/// Examines the beginning of a file. Returns `None` unless its lines have envelopes.
pub(super) fn sniff(start: &[u8]) -> Option<Enveloped> {
    let start = String::from_utf8_lossy(start);
    let is_jepsens_json_log =
        start.starts_with('{') && start.contains("\"logger_name\":") && start.contains("\"jepsen");
    if is_jepsens_json_log {
        return Some(Enveloped::JepsenLog);
    }

    let (mut inner, mut without_envelope) = (Vec::new(), Vec::new());
    for line in start.lines() {
        match contents(line) {
            Some(text) => inner.push(text),
            None => without_envelope.push(line),
        }
    }
    // A row of a table can look like a prefix and its text, as in `1 | read`.
    let is_table = without_envelope
        .iter()
        .any(|it| table::find_separator(it).is_some());
    let first = inner.iter().position(|it| detect_format(it).is_some())?;
    // At least half of the lines must have envelopes.
    (inner.len() >= without_envelope.len() && !is_table)
        .then(|| Enveloped::Records(inner[first..].join("\n")))
}

/// Returns a file without its envelopes, and a note if it had any.
pub(super) fn unwrap<'a>(
    mut source: impl Read + 'a,
    remarks: &'a RefCell<Remarks>,
) -> io::Result<(Box<dyn Read + 'a>, Option<String>)> {
    let start = decompress::read_prefix(&mut source, SNIFF_BYTES)?;
    let inner = sniff(&start);
    let whole = Cursor::new(start).chain(source);
    let Some(inner) = inner else {
        return Ok((Box::new(whole), None));
    };
    let has_objects = matches!(inner, Enveloped::Records(text) if text.starts_with('{'));
    let lines = unwrap_lines(BufReader::new(whole), has_objects, remarks);
    let note = "each line was taken out of the prefix or the record that a logger put around it";
    Ok((Box::new(lines), Some(note.to_owned())))
}

/// Removes the envelope of each line. If the file `has_objects`, records are in braces, and other
/// lines are only messages, which become empty lines.
///
/// A line above `TEXT_MAX` bytes is read in pieces, each of which is treated as a line.
fn unwrap_lines(
    mut source: impl BufRead,
    has_objects: bool,
    remarks: &RefCell<Remarks>,
) -> impl Read {
    let mut number = 0;
    decompress::read_chunks(move || {
        let (mut line, mut limited) = (Vec::new(), (&mut source).take(TEXT_MAX as u64));
        if limited.read_until(b'\n', &mut line)? == 0 {
            return Ok(None);
        }
        let text = String::from_utf8_lossy(&line);
        let (text, end) = text.split_at(text.trim_end().len());
        let inner = contents(text).unwrap_or(text.into());
        number += 1;

        let is_message = has_objects && !inner.contains(['{', '}']);
        if is_message && !text.is_empty() {
            remarks.borrow_mut().add(Remark::NoOperation, number);
        }
        let line = if is_message {
            "\n".to_owned()
        } else if end.ends_with('\n') {
            inner + "\n"
        } else {
            // The file has ended, or this is a piece of a long line, so add no line break. A space
            // replaces the trimmed blanks, which may have separated two words.
            inner + " "
        };
        Ok(Some(line.into()))
    })
}
