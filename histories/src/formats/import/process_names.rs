//! Records, for reports, the name that an imported log gives to the client of each process.
//!
//! During the import, processes have three kinds of number:
//!
//! | process | number |
//! |---|---|
//! | the first of a numbered client | the client's own |
//! | the first of a named client | from `FIRST_NAMED` upwards |
//! | a further one, as after an unknown outcome | above all others |
//!
//! If all clients are named, the processes are finally renumbered from 0. So `alice` and `bob`
//! become the processes 0 and 1, and a note says so.

use std::collections::{BTreeMap, HashMap};

use crate::escape::in_line;
use crate::formats::fields::FIRST_NAMED;
use crate::formats::order::SessionMap;
use crate::{Event, History, Process};

/// The number of clients' names that a note lists with their numbers.
const NAMES_SHOWN: usize = 8;

/// Fills in `history.clients`. `names` has the number of each named client, and `added` the client
/// of each further process.
pub(in crate::formats) fn name_processes(
    history: &mut History,
    names: &HashMap<String, u64>,
    added: &SessionMap,
) {
    // A further process of a numbered client has that client's number as its name. In a file
    // without names, even a number from `FIRST_NAMED` upwards is the client's own.
    for (process, client) in added {
        if *client < FIRST_NAMED || names.is_empty() {
            history.clients.insert(*process, client.to_string());
        }
    }
    if names.is_empty() {
        return;
    }

    // Small numbers would clash with those of numbered clients, so renumber only if there are none.
    let has_number = |event: &Event| matches!(event.process, Process::Client(..FIRST_NAMED));
    let has_numbered_clients = history.events.iter().any(has_number);
    let shift = if has_numbered_clients { 0 } else { FIRST_NAMED };

    let named: BTreeMap<u64, String> = names.iter().map(|(name, at)| (*at, name.clone())).collect();
    let further = added
        .iter()
        .filter_map(|(process, client)| Some((process, named.get(client)?)));
    for (process, name) in further.chain(&named) {
        history.clients.insert(process - shift, name.clone());
    }

    if !has_numbered_clients {
        renumber_from_zero(history);
        history.add_note(describe_numbers(&named));
    }
}

/// Renumbers the processes wherever the history refers to them: in its events, and in its
/// `sessions`, which map a process to the process from which it was split.
fn renumber_from_zero(history: &mut History) {
    for event in &mut history.events {
        if let Process::Client(number) = &mut event.process {
            *number -= FIRST_NAMED;
        }
    }
    let added_processes = history.sessions.iter();
    history.sessions = added_processes
        .map(|(process, first_process)| (process - FIRST_NAMED, first_process - FIRST_NAMED))
        .collect();
}

/// Returns the note that lists the new number of each named client.
fn describe_numbers(named: &BTreeMap<u64, String>) -> String {
    let shown = named.iter().take(NAMES_SHOWN);
    let shown = shown.map(|(at, name)| format!("{} is {}", at - FIRST_NAMED, in_line(name)));
    let has_more = named.len() > NAMES_SHOWN;
    let more = if has_more { ", …" } else { "" };
    let shown: Vec<String> = shown.collect();
    format!("processes by number: {}{more}", shown.join(", "))
}
