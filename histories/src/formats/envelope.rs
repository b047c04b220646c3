//! Removes what a log collector puts around each line: a prefix such as `load-1  | ` or
//! `[pod/load-1/main] `, or a JSON object with the line in a field, as Docker and journald write it.
//!
//! The beginning of a file shows whether it has envelopes. Lines keep their numbers.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Cursor, Read};

use super::fields::Field;
use super::source::TEXT_MAX;
use super::{SNIFF_BYTES, detect_format};
use crate::{decompress, synonyms};

/// The text in the envelope of a line, if it has one.
fn contents(line: &str) -> Option<Cow<'_, str>> {
    if line.starts_with('{') {
        let fields: BTreeMap<String, serde_json::Value> = serde_json::from_str(line).ok()?;
        let is_op = |name: &String| Field::named(name) == Some(Field::Op);
        let mut texts = fields
            .iter()
            .filter(|(name, _)| synonyms::matches("envelope", "field", name));
        let text = texts
            .find_map(|(_, text)| text.as_str())
            .filter(|_| !fields.keys().any(is_op))?;
        return Some(text.trim_end().replace('\n', " ").into());
    }
    let (name, rest) = line.split_once(' ')?;
    if name.starts_with('[') && name.ends_with(']') && name.contains('/') && !name.contains('{') {
        return Some(rest.into());
    }
    // A table has more bars, and a single word before the first.
    let is_table = rest.matches('|').count() > 1 && !rest.contains('{');
    let after_bar = rest.trim_start().strip_prefix('|').filter(|_| !is_table);
    // A time and a level, say.
    let record = line
        .find("{\"")
        .filter(|at| line.trim_end().ends_with('}') && line[..*at].ends_with(' '));
    let record =
        record.filter(|at| !line[..*at].contains(['[', '"', '\t', ';']) && !name.ends_with(','));
    after_bar
        .or(record.map(|at| &line[at..]).filter(|_| !name.is_empty()))
        .map(|it| it.trim_start().into())
}

/// What the envelopes at the beginning of a file contain, if they contain records.
fn sniff(start: &[u8]) -> Option<String> {
    let start = String::from_utf8_lossy(start);
    let inner: Vec<Cow<str>> = start.lines().filter_map(contents).collect();
    // Jepsen's log has many lines before its first operation.
    let is_jepsens = start.contains("\"logger_name\":") && start.contains("\"jepsen");
    let has_records = is_jepsens || inner.iter().any(|line| detect_format(line).is_some());
    let text = inner.join("\n") + if is_jepsens { "\n0 :invoke" } else { "" };
    (has_records && inner.len() * 2 >= start.lines().count()).then_some(text)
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
        has_objects: inner
            .lines()
            .find(|line| detect_format(line).is_some())
            .is_some_and(|it| it.starts_with('{')),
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
