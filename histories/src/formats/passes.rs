//! A file of others, in four passes that never go back: [rows](super::rows),
//! [names](super::names), [pairs](super::pairs) and [outcomes](super::outcome). Then its operations
//! become a history.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::calls::{self, Call};
use super::names::{NAMED, Names, Part, Record};
use super::outcome::{self, Words};
use super::rows::{Notation, Rows};
use super::source::{Fault, Place, Step};
use super::{ask, joined, pairs, workload};
use crate::shown::in_line;
use crate::{Event, Header, History, Kind, Nil, Process, Truncated};

/// So many names are told with their numbers.
const NAMES_SHOWN: usize = 8;

/// Reads records in any notation.
pub(super) fn read(notation: impl Notation, words: Words) -> Step<History> {
    let mut rows = Rows::new(notation);
    let mut names = Names::new(words);
    let mut truncated = None;
    loop {
        match rows.next() {
            Ok(Some(row)) => names.read(row, &rows.names)?,
            Ok(None) => break,
            // Whoever wrote it was killed: the rest is whole.
            Err(Fault::At(place, _)) if !names.records.is_empty() && rows.notation.is_over() => {
                truncated = Some(Truncated {
                    line: place.line,
                    bytes: place.column - 1,
                });
                break;
            }
            Err(fault) => return Err(fault),
        }
    }
    let unused = names.words.unused(&rows.names);
    let mut history = settle(names)?;
    history.truncated = truncated;
    history.notes.extend(unused);
    history.notes.extend(rows.notation.note());
    Ok(history)
}

/// Makes a history of what all rows say.
pub(super) fn settle(mut names: Names) -> Step<History> {
    let mut history = History::new(Header::new("register"), Vec::new());
    history.notes = names.settle()?;
    let mut pairs = pairs::read(&mut names)?;
    history.says_nothing = outcome::settle(&mut pairs, &mut names)?;
    history.notes.extend(pairs.notes);
    history.doubt = pairs.doubt;
    let (records, are_whole) = (pairs.records, pairs.are_whole);
    let sessions = match are_whole {
        true => put_whole(&mut history, records, names.request.take())?,
        false => put_ends(&mut history, joined::without_repeats(records)),
    };
    if !names.clients.is_empty() {
        number_names(&mut history, &names.clients, &sessions);
    }
    workload::guess(&mut history, names.named);
    if names.expire {
        history.header.nil = Nil::Unknown;
        let note = "keys expire; since that is not checked, a read of nil says nothing";
        history.notes.push(note.to_owned());
    }
    if names.has_rows {
        ask_for_rows(&history)?;
    }
    history.numbers = names.result;
    history.left_out = names.unknown.names();
    let mut events = history.events.iter();
    if events.all(|event| event.key.is_none() && event.f != "txn") {
        history.may_be_keys = names.unknown.keys(are_whole);
    }
    history.may_be_clients = pairs.has_made_up.then(|| names.unknown.clients());
    Ok(history)
}

/// Processes that are a later session of another one.
type Sessions = BTreeMap<u64, u64>;

/// Adds whole operations, in the order of their times.
fn put_whole(
    history: &mut History,
    mut records: Vec<Record>,
    request: Option<String>,
) -> Step<Sessions> {
    let faults: Vec<Record> = records.extract_if(.., |it| it.is_nemesis()).collect();
    let (retries, are_known) = joined::retries(&mut records);
    if retries > 0 {
        let times = if retries == 1 { "retry" } else { "retries" };
        let note = format!("requests with the same id count once: {retries} {times}");
        history.notes.push(note);
        history.request = request.filter(|_| !are_known);
    }
    history.notes.extend(joined::transactions(&mut records)?);
    let sessions = calls::put_into(history, records.into_iter().map(call).collect());
    if !faults.is_empty() {
        for fault in faults {
            let line = fault.place.line;
            history.push(event(fault), line);
        }
        history.order_by_time();
    }
    Ok(sessions)
}

fn call(record: Record) -> Call {
    let process = record.client_number();
    let more = record.more.unwrap_or_default();
    let outcome = record.kind.unwrap_or(Kind::Ok);
    let begin = record.begin.unwrap_or(0);
    let asked = record.value.unwrap_or_default();
    Call {
        process,
        asked: pairs::asked(&record.f, &asked),
        told: record.answer.unwrap_or_default(),
        f: record.f,
        key: record.key,
        outcome,
        error: more.error.filter(|_| outcome != Kind::Ok),
        begin,
        // What never happened is over, whenever that was known.
        end: record.end.or((outcome == Kind::Fail).then_some(begin)),
        line: record.place.line,
    }
}

/// Adds the ends of operations as they stand in the file. A client that goes on after an operation
/// of unknown outcome begins a new session: the operation may still take effect.
fn put_ends(history: &mut History, records: Vec<Record>) -> Sessions {
    let numbers = records.iter().filter_map(Record::client_number);
    let mut next = numbers.max().map_or(0, |most| most.saturating_add(1));
    // Under which number a client goes on, and whether it is to get another.
    let mut current: HashMap<u64, (u64, bool)> = HashMap::new();
    let mut sessions = Sessions::new();
    for record in records {
        let line = record.place.line;
        let mut event = event(record);
        if let Process::Client(client) = event.process {
            let session = current.entry(client).or_insert((client, false));
            if event.kind == Kind::Invoke && session.1 {
                *session = (next, false);
                sessions.insert(next, client);
                next = next.saturating_add(1);
            }
            session.1 |= event.kind == Kind::Info;
            event.process = Process::Client(session.0);
        }
        event.index = history.events.len() as u64;
        history.push(event, line);
    }
    history.notes.extend(calls::say_sessions(sessions.len()));
    sessions
}

fn event(record: Record) -> Event {
    let more = record.more.unwrap_or_default();
    Event {
        index: 0,
        time: record.begin.unwrap_or(0),
        process: record.client.unwrap_or(Process::Client(0)),
        kind: match record.part {
            Part::Begin => Kind::Invoke,
            _ if record.client == Some(Process::Nemesis) => record.kind.unwrap_or(Kind::Info),
            _ => record.kind.unwrap_or(Kind::Ok),
        },
        f: record.f,
        key: record.key,
        value: record.value.unwrap_or_default(),
        error: more.error,
        node: more.node,
        fault: None,
    }
}

/// Keeps what clients are called. Each with a name gets a small number, where none has a number of
/// its own.
fn number_names(history: &mut History, names: &HashMap<String, u64>, sessions: &Sessions) {
    let named: BTreeMap<u64, String> = names.iter().map(|(name, at)| (*at, name.clone())).collect();
    let later = sessions.iter();
    let later = later.filter_map(|(later, first)| Some((*later, named.get(first)?.clone())));
    history.clients = later.chain(named.clone()).collect();
    let has_number = |event: &Event| matches!(event.process, Process::Client(..NAMED));
    if history.events.iter().any(has_number) {
        return;
    }
    let clients = std::mem::take(&mut history.clients).into_iter();
    history.clients = clients
        .map(|(number, name)| (number - NAMED, name))
        .collect();
    for event in &mut history.events {
        if let Process::Client(number) = &mut event.process {
            *number -= NAMED;
        }
    }
    let shown = named.iter().take(NAMES_SHOWN);
    let shown = shown.map(|(at, name)| format!("{} is {}", at - NAMED, in_line(name)));
    let more = if names.len() > NAMES_SHOWN {
        ", …"
    } else {
        ""
    };
    let shown: Vec<String> = shown.collect();
    history
        .notes
        .push(format!("processes by number: {}{more}", shown.join(", ")));
}

/// Asks whether ids are those of rows, where none comes again: they may be those of the records.
fn ask_for_rows(history: &History) -> Step<()> {
    let events = history.events.iter();
    let begins = events.filter(|event| event.kind == Kind::Invoke);
    let keys: BTreeSet<_> = begins.clone().map(|event| &event.key).collect();
    if keys.len() < 2 || keys.len() < begins.count() {
        return Ok(());
    }
    let place = Place::of_line(history.lines[0]);
    let question = "no two operations have the same id; is it their key, or only the number of the \
                    record (none)?";
    let answers = [vec![("id", "key")], vec![("id", "none")]];
    ask::fields(place, question.to_owned(), &answers)
}
