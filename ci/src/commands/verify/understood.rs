//! Shows how a log in a user's own layout was read, with the first line of each operation and
//! outcome as an example. A layout is the user's *own* if no tool documents its fields, so that
//! Tribunal had to infer their meanings.

use std::borrow::Cow;
use std::collections::HashSet;

use tribunal_histories::escape::{brief, in_line};
use tribunal_histories::{History, Kind, Operation, Origin, Outcome, Value};
use tribunal_judge::streamed::Streamed;

use super::load::InputFile;

/// The maximum number of examples: enough for four operations with three outcomes each.
const LINES_MAX: usize = 12;

/// A class of calls that are read alike, and need only one example. A response of nil or false,
/// such as that of a failed cas, means something else than other responses, and so gets its own
/// example.
#[derive(PartialEq, Eq, Hash)]
struct Class<'a> {
    f: &'a str,
    outcome: Kind,
    is_negative: bool,
}

/// Returns sentences such as `line 4: a wrote 2 to x, ok`, in the order of the calls.
pub fn describe(case: &InputFile) -> Vec<String> {
    if !case.history.has_own_layout() {
        return Vec::new();
    }

    let mut seen = HashSet::new();
    let mut is_first = |f, end: Option<(Kind, Cow<'_, Value>)>| {
        let (outcome, answer) = end.unwrap_or((Kind::Info, Cow::Owned(Value::Null)));
        let is_negative =
            outcome == Kind::Ok && matches!(*answer, Value::Null | Value::Bool(false));
        seen.insert(Class {
            f,
            outcome,
            is_negative,
        })
    };

    let history = &case.history;
    let examples: Vec<(Operation, Option<Origin>)> = match &case.streamed {
        Some(Streamed::Registers(packed)) => {
            let firsts = packed.pairs().iter().filter(|pair| {
                let end = pair.completed.map(|it| packed.view(it));
                is_first(
                    packed.view(pair.invoked).f,
                    end.map(|it| (it.kind, it.value)),
                )
            });
            let operations = firsts.take(LINES_MAX).map(|it| packed.operation(*it));
            operations
                .map(|it| (it.clone(), packed.origin(it.invoked)))
                .collect()
        }
        _ => {
            let event = |place: u32| &history.events[place as usize];
            let firsts = history
                .pairs()
                .unwrap_or_default()
                .into_iter()
                .filter(|pair| {
                    let end = pair.completed.map(event);
                    is_first(
                        &event(pair.invoked).f,
                        end.map(|it| (it.kind, Cow::Borrowed(&it.value))),
                    )
                });
            let operations = firsts.take(LINES_MAX).map(|it| history.operation(it));
            operations
                .map(|it| (it.clone(), history.origin(it.invoked, None)))
                .collect()
        }
    };

    // The writes of `--initial` have no line.
    let line = |(operation, origin): (Operation, Option<Origin>)| {
        Some(format!(
            "{}: {}",
            origin?.lines(),
            sentence(&operation, history)
        ))
    };
    examples.into_iter().filter_map(line).collect()
}

fn sentence(operation: &Operation, history: &History) -> String {
    let process = operation.process;
    let name = history
        .clients
        .get(&process)
        .cloned()
        .unwrap_or(process.to_string());
    // `may_be_clients` is set if the log names no clients, so that their numbers are made up.
    let client = match name.parse::<u64>() {
        _ if history.may_be_clients.is_some() => "a client".to_owned(),
        Ok(number) => format!("client {number}"),
        Err(_) => in_line(&name),
    };
    let outcome = match operation.outcome {
        Outcome::Ok(_) => "ok",
        Outcome::Fail => "fail: it had no effect",
        Outcome::Info => "info: its outcome is unknown",
    };
    format!("{client} {}, {outcome}", action(operation))
}

fn action(operation: &Operation) -> String {
    let key = operation
        .key
        .as_ref()
        .map(|it| brief(it).trim_matches('"').to_owned());
    let at = |word: &str| {
        key.as_ref()
            .map_or(String::new(), |key| format!(" {word} {key}"))
    };
    let argument = &operation.argument;
    let answer = match &operation.outcome {
        Outcome::Ok(answer) => Some(answer),
        Outcome::Fail | Outcome::Info => None,
    };

    match (&*operation.f, answer, argument.as_list()) {
        ("read" | "get", Some(found), _) => format!("read {}{}", brief(found), at("from")),
        ("read" | "get", None, _) => format!("tried to read{}", at("from")),
        ("write" | "put", Some(_), _) => format!("wrote {}{}", brief(argument), at("to")),
        ("write" | "put", None, _) => format!("tried to write {}{}", brief(argument), at("to")),
        ("cas", Some(Value::Bool(false)), Some([old, _])) => {
            format!(
                "found another value than {}{} for a cas",
                brief(old),
                at("in")
            )
        }
        ("cas", _, Some([old, new])) => {
            let verb = answer.map_or("tried to replace", |_| "replaced");
            format!("{verb} {} with {}{}", brief(old), brief(new), at("in"))
        }
        (f, ..) => {
            let mut text = format!("called {}", in_line(f));
            text.extend((*argument != Value::Null).then(|| format!(" {}", brief(argument))));
            text += &at("on");
            // Omit a response that only repeats the argument.
            let told = answer.filter(|it| *it != argument || *argument == Value::Null);
            text.extend(told.map(|it| format!(" and got {}", brief(it))));
            text
        }
    }
}
