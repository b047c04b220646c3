//! dbcop's histories as people write them: `[x:=1 y==2] [z==?]!`. A transaction is a list of writes
//! `:=` and reads `==`. `?` is the initial value, and `!` marks a transaction that did not commit.
//! A line of dashes separates sessions, and a line that begins with `//` is a comment.

use std::io::BufRead;

use super::super::lines::LineReader;
use super::super::source::ParseResult;
use crate::Value;
use crate::transactions::Transactions;
use crate::transactions::sessions::SessionBuilder;

pub(super) fn is_text(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim);
    let first = lines.find(|line| !is_ignored(line));
    let event = first.and_then(|line| line.strip_prefix('[')?.split([' ', '\t', ']']).next());
    event.is_some_and(|event| parse_event(event).is_some())
}

fn is_ignored(line: &str) -> bool {
    line.is_empty() || line.starts_with("//") || is_separator(line)
}

fn is_separator(line: &str) -> bool {
    !line.is_empty() && line.bytes().all(|byte| byte == b'-')
}

pub(super) fn read_text(source: impl BufRead) -> ParseResult<Transactions> {
    let mut lines = LineReader::new(source);
    let mut all = SessionBuilder::new();
    let mut session = 1;
    while lines.next()? {
        let line = lines.text()?.trim();
        session += u64::from(is_separator(line));
        let mut rest = if is_ignored(line) { "" } else { line };
        while !rest.is_empty() {
            let Some((events, after)) = rest.strip_prefix('[').and_then(|it| it.split_once(']'))
            else {
                return Err(lines.expected_at(rest, "a transaction such as [x:=1 y==2 z==?]"));
            };
            // `open` is the rest of the line if the transaction has a `!`, and so did not commit.
            let open = after.strip_prefix('!');
            all.begin(session, open.is_none(), Some(lines.number));
            for event in events.split_ascii_whitespace() {
                let expected = "an event: x:=1, x==1 or x==?";
                let (writes, variable, version) =
                    parse_event(event).ok_or_else(|| lines.expected_at(event, expected))?;
                let (variable, version) = (all.atom(&variable.into()), all.atom(&version));
                all.add_micro(writes, variable, version);
            }
            rest = open.unwrap_or(after).trim_start();
        }
    }
    Ok(all.finish())
}

/// Parses an event into `(is a write, variable, version)`.
fn parse_event(event: &str) -> Option<(bool, &str, Value)> {
    let writes = event.contains(":=");
    let (variable, version) = event.split_once(if writes { ":=" } else { "==" })?;
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    let is_named = !variable.is_empty() && variable.bytes().all(is_name);
    let version = match version {
        "?" if !writes => Value::Null,
        number => Value::Int(number.parse().ok().filter(|number| *number >= 0)?),
    };
    is_named.then_some((writes, variable, version))
}
