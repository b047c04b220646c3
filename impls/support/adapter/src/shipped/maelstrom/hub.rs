//! The Maelstrom driver's connection to each node, which all clients and services share. So any
//! node can respond to any client, and faults between nodes do not affect these messages.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regex_lite::{Captures, Regex};
use serde_json::{Value as Json, json};

use super::services::{KvServices, NAMES};
use super::{DRIVER, Message, PORT};
use crate::shipped::{connect, host_port};

/// The delay before connecting again to a node that is down.
const REDIAL: Duration = Duration::from_millis(20);

/// The time that the first node waits for the last node, so that its first messages are not lost.
const START_TIMEOUT: Duration = Duration::from_secs(3);

/// A client's channel. It receives each message with the address of the sending node, or `None` if
/// the client's own node went down.
type Inbox = Sender<Option<(String, Json)>>;

/// The channel of outgoing lines for each node that is up, by address.
static LINKS: Mutex<BTreeMap<String, Sender<String>>> = Mutex::new(BTreeMap::new());

/// The clients that wait for a response, by name, each with the address of its node.
static CLIENTS: Mutex<BTreeMap<String, (String, Inbox)>> = Mutex::new(BTreeMap::new());

/// A guard that registers a client for its messages until it is dropped.
pub(super) struct WaitingClient<'a>(&'a str);

impl<'a> WaitingClient<'a> {
    pub(super) fn new(name: &'a str, address: &str, inbox: Inbox) -> Self {
        CLIENTS
            .lock()
            .insert(name.to_owned(), (address.to_owned(), inbox));
        WaitingClient(name)
    }
}

impl Drop for WaitingClient<'_> {
    fn drop(&mut self) {
        CLIENTS.lock().remove(self.0);
    }
}

/// Queues a message for a node. Returns false if the node is down.
pub(super) fn send(address: &str, message: &Message) -> bool {
    let link = LINKS.lock().get(address).cloned();
    link.is_some_and(|link| link.send(message.line()).is_ok())
}

/// Stays connected to every node for as long as the driver runs.
pub fn serve(nodes: &BTreeMap<String, String>) {
    let services = Arc::new(Mutex::new(KvServices::new()));
    let (count, began) = (nodes.len(), Instant::now());
    for address in nodes.values().cloned() {
        let services = Arc::clone(&services);
        thread::spawn(move || {
            loop {
                if let Ok(stream) = connect(&host_port(&address, PORT)) {
                    let (link, lines) = channel::<String>();
                    LINKS.lock().insert(address.clone(), link);
                    while LINKS.lock().len() < count && began.elapsed() < START_TIMEOUT {
                        thread::sleep(REDIAL);
                    }
                    // The empty first message tells the node's bridge (`node.rs`) that this
                    // connection is the driver's. The bridge does not read its `dest`.
                    //
                    // Write from a separate thread, so that a paused node does not block clients.
                    let hello = Message::new(DRIVER, "", json!({})).line();
                    let mut all = [hello].into_iter().chain(lines);
                    let writer = stream.try_clone();
                    thread::spawn(move || {
                        writer.and_then(|mut to| all.try_for_each(|it| to.write_all(it.as_bytes())))
                    });
                    // `receive` returns when the node goes down. Notify its clients, and then
                    // connect again.
                    let _ = receive(stream, &address, &services);
                    LINKS.lock().remove(&address);
                    for (_, inbox) in CLIENTS.lock().values().filter(|it| it.0 == address) {
                        let _ = inbox.send(None);
                    }
                }
                thread::sleep(REDIAL);
            }
        });
    }
}

/// Reads a node's messages until the connection ends, and passes each to a service or a client.
fn receive(stream: TcpStream, address: &str, services: &Mutex<KvServices>) -> io::Result<()> {
    stream.set_read_timeout(None)?;
    for line in BufReader::new(stream).lines() {
        let line = line?;
        let message: Message = serde_json::from_str(&line)?;
        if NAMES.contains(&&*message.dest) {
            send(address, &message.reply(services.lock().answer(&message)));
        } else if let Some((_, inbox)) = CLIENTS.lock().get(&message.dest) {
            // A client's response goes into the history, so parse it again without rounding long
            // numbers.
            let exact: Message = serde_json::from_str(&quote_long_numbers(&line))?;
            let _ = inbox.send(Some((address.to_owned(), Json::Object(exact.body))));
        }
    }
    Ok(())
}

/// Quotes numbers that have a decimal point or more than 63 bits, so that parsing keeps every
/// digit.
fn quote_long_numbers(line: &str) -> String {
    static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#""(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*"#).expect("a valid pattern")
    });
    // Most lines have no such number. Up to 18 digits always fit into an `i64`.
    let mut runs = line.split(|it: char| !it.is_ascii_digit());
    if !line.contains(['.', '+']) && runs.all(|digits| digits.len() < 19) {
        return line.to_owned();
    }
    let quote = |token: &Captures| match &token[0] {
        plain if plain.starts_with('"') || plain.parse::<i64>().is_ok() => plain.to_owned(),
        number => format!("\"{number}\""),
    };
    TOKEN.replace_all(line, quote).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_numbers_keep_their_digits() {
        let line = r#"{"a":"1.5 \" 2.5","id":[0.25,-7,340282366920938463463374607431768211455]}"#;
        let quoted =
            r#"{"a":"1.5 \" 2.5","id":["0.25",-7,"340282366920938463463374607431768211455"]}"#;
        assert_eq!(quote_long_numbers(line), quoted);
    }
}
