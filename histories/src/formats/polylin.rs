//! The histories of PolyLin (Lee and Mathur, OOPSLA 2025) and fptlin: one operation per line, with
//! its start and end times.
//!
//! ```text
//! # stack                        # set                     # stack
//! push 3 1 4                     insert 3 1 1 4            0 1 4 PUSH 3
//! pop 3 5 6                      contains 3 0 5 6          1 5 6 POP 3
//! ```
//!
//! The first line names the object. PolyLin writes `[process] method value [result] begin end`,
//! with a result only for sets; fptlin writes `process begin end METHOD value [result]`. `-1` as
//! the element taken or read means that there was none. `enq` and `deq` get their full names.
//! fptlin's `rmw` is a register that starts at 0, and every cas on it succeeded. Its `semaphore`
//! has no permits at first: `INCR 1` releases one, `DECR 1` acquires one, and `DECR 0` found none.
//!
//! If one operation ends at the time at which another begins, PolyLin and fptlin order them.
//! Tribunal treats them as concurrent, because the times do not prove an order (`order`). So the
//! other tools can report more violations.

use std::collections::HashMap;
use std::io::BufRead;
use std::sync::Arc;

use super::fields::OpRecord;
use super::lines::LineReader;
use super::order::{Evidence, Ties};
use super::remarks::{Remark, Remarks};
use super::source::ParseResult;
use super::{calls, import};
use crate::origin::Spellings;
use crate::{Header, History, Process, Value};

const OBJECTS: &[(&str, &str)] = &[
    ("stack", "stack"),
    ("queue", "queue"),
    ("pqueue", "priority-queue"),
    ("priorityqueue", "priority-queue"),
    ("set", "set"),
    ("deque", "deque"),
    ("rmw", "register"),
    ("semaphore", "semaphore"),
];

pub(super) fn workload_of(name: &str) -> Option<&'static str> {
    let found = OBJECTS.iter().find(|(known, _)| *known == name);
    found.map(|(_, here)| *here)
}

pub(super) fn read(source: impl BufRead, ties: Option<Ties>) -> ParseResult<History> {
    let mut lines = LineReader::new(source);
    let named = match lines.next()? {
        true => lines.text()?.trim().strip_prefix('#').map(str::trim),
        false => None,
    };
    let Some(workload) = named.and_then(workload_of) else {
        let names = Vec::from_iter(OBJECTS.iter().map(|(name, _)| format!("# {name}")));
        let expected = format!("a first line with the object: {}", names.join(", "));
        return Err(lines.expected(1, expected));
    };
    let mut operations: Vec<OpRecord> = Vec::new();
    // `spellings` keeps the times as they were written, for reports. `remarks` collects warnings
    // about lines.
    let mut spellings = Spellings::default();
    let mut remarks = Remarks::default();
    while lines.next()? {
        if lines.text()?.trim_start().starts_with('#') {
            continue;
        }
        let operation = parse_line(&lines, workload, &mut spellings)?;
        if operations.first().unwrap_or(&operation).client.is_some() != operation.client.is_some() {
            return Err(lines.expected(1, "a process on every line, or on none"));
        }
        if lines.is_unfinished() {
            remarks.add(Remark::NoLineBreak, lines.number);
        }
        operations.push(operation);
    }
    let mut history = History::new(Header::new(workload), Vec::new());
    history.warnings = remarks.warnings();
    let evidence = Evidence {
        ties,
        ..Evidence::default()
    };
    if operations.iter().any(|it| it.client.is_some()) {
        spellings.client_field = Some("process".to_owned());
    }
    history.spellings = Some(Arc::new(spellings));
    let sessions = calls::add_operations(&mut history, operations, &evidence);
    import::name_processes(&mut history, &HashMap::new(), &sessions);
    if matches!(workload, "register" | "semaphore") {
        history.header.initial = Value::Int(0);
    }
    Ok(history)
}

fn parse_line(
    line: &LineReader<impl BufRead>,
    workload: &str,
    spellings: &mut Spellings,
) -> ParseResult<OpRecord> {
    let words: Vec<&str> = line.text()?.split_ascii_whitespace().take(8).collect();
    let is_number = |at: usize| words.get(at).is_some_and(|it| it.parse::<i128>().is_ok());
    let shown = || {
        let expected = "an operation: `push 3 1 4` (method, value, begin, end), with a result \
                        after the value for a set, or `0 1 4 PUSH 3`";
        line.expected(1, expected)
    };
    let has_process = is_number(0);
    // fptlin begins with three numbers: process, begin and end. PolyLin has the times last.
    let (method_at, begin_at, values_end) = match has_process && is_number(1) && is_number(2) {
        true => (3, 1, words.len()),
        false => {
            let begin_at = words.len().saturating_sub(2);
            (usize::from(has_process), begin_at, begin_at)
        }
    };
    let values = words.get(method_at + 1..values_end);
    let (Some(name), Some(values)) = (words.get(method_at), values) else {
        return Err(shown());
    };
    let value = |at: usize| -> ParseResult<i64> {
        let word = values.get(at).ok_or_else(shown)?;
        let refuse = |expected| line.expected_at(word, expected);
        let number: i128 = word.parse().map_err(|_| refuse("a whole number"))?;
        i64::try_from(number).map_err(|_| refuse("a whole number of 64 bits"))
    };
    let time = |at: usize| -> ParseResult<u64> {
        let word = words.get(at).ok_or_else(shown)?;
        let expected = "a time: a whole number, not below 0";
        word.parse().map_err(|_| line.expected_at(word, expected))
    };
    // A process is a whole number that is not negative, just like a time.
    let process = has_process.then(|| time(0)).transpose()?;
    let (begin, end) = (time(begin_at)?, time(begin_at + 1)?);
    let method = name.to_ascii_lowercase();
    let first = value(0)?;
    // Each returns the operation's name, argument and result, and the number of values on its line.
    let puts = |f| (f, Value::Int(first), Value::Int(first), 1);
    let takes = |f| (f, Value::Null, (first != -1).then_some(first).into(), 1);
    // `count` is the number of values that the line must have.
    let (f, argument, result, count) = match method.as_str() {
        "enq" => puts("enqueue"),
        "deq" => takes("dequeue"),
        f @ ("push" | "push_front" | "push_back") => puts(f),
        f @ ("pop" | "pop_front" | "pop_back" | "poll") => takes(f),
        f @ ("peek" | "peek_front" | "peek_back") => takes(f),
        "insert" if workload != "set" => puts("insert"),
        f @ ("insert" | "remove" | "contains") => match value(1)? {
            result @ (0 | 1) => (f, Value::Int(first), Value::Bool(result == 1), 2),
            _ => return Err(line.expected_at(values[1], "a result: 0 or 1")),
        },
        "incr" if first == 1 => ("release", Value::Null, Value::Bool(true), 1),
        "incr" => return Err(line.expected_at(name, "INCR 1: there is always room for a permit")),
        "decr" => ("acquire", Value::Null, Value::Bool(first != 0), 1),
        "read_modify_write" => {
            let pair = Value::List(vec![first.into(), value(1)?.into()]);
            ("cas", pair.clone(), pair, 2)
        }
        _ => {
            let expected = "push, pop, peek, enq, deq, insert, poll, remove, contains, incr, \
                            decr or read_modify_write";
            return Err(line.expected_at(name, &format!("{expected}, found {method:?}")));
        }
    };
    if values.len() != count {
        return Err(shown());
    }
    if end < begin {
        return Err(line.expected(1, "an end that is not before the start"));
    }

    let number = spellings.add_record(None);
    spellings.starts.set(number, &words[begin_at].into());
    spellings.ends.set(number, &words[begin_at + 1].into());
    Ok(OpRecord {
        number,
        place: line.place(1),
        client: process.map(Process::Client),
        f: f.to_owned(),
        value: Some(argument),
        answer: Some(result),
        begin: Some(begin.into()),
        end: Some(end.into()),
        ..OpRecord::default()
    })
}
