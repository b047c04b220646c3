//! The driver's connection to each node, which all clients and services share. So any node can answer
//! any client, and faults between nodes do not reach these messages.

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

/// How long to wait before connecting again to a node that is down.
const REDIAL: Duration = Duration::from_millis(20);

/// How long the first node waits for the last one, so that its first messages are not lost.
const START_TIMEOUT: Duration = Duration::from_secs(3);

/// Takes a message with the address of its node, or `None` if the client's own node went down.
type Inbox = Sender<Option<(String, Json)>>;

/// The lines for each node that is up, by address.
static LINKS: Mutex<BTreeMap<String, Sender<String>>> = Mutex::new(BTreeMap::new());

/// The clients that wait, each with the address of its node.
static CLIENTS: Mutex<BTreeMap<String, (String, Inbox)>> = Mutex::new(BTreeMap::new());

/// A client gets its messages until this is dropped.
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

/// Returns false if the node is down.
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
                    // A paused node must not block clients.
                    let hello = Message::new(DRIVER, "", json!({})).line();
                    let mut all = [hello].into_iter().chain(lines);
                    let writer = stream.try_clone();
                    thread::spawn(move || {
                        writer.and_then(|mut to| all.try_for_each(|it| to.write_all(it.as_bytes())))
                    });
                    // The node went down, and may return.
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

fn receive(stream: TcpStream, address: &str, services: &Mutex<KvServices>) -> io::Result<()> {
    stream.set_read_timeout(None)?;
    for line in BufReader::new(stream).lines() {
        let line = line?;
        let message: Message = serde_json::from_str(&line)?;
        if NAMES.contains(&&*message.dest) {
            send(address, &message.reply(services.lock().answer(&message)));
        } else if let Some((_, inbox)) = CLIENTS.lock().get(&message.dest) {
            let exact: Message = serde_json::from_str(&quote_long_numbers(&line))?;
            let _ = inbox.send(Some((address.to_owned(), Json::Object(exact.body))));
        }
    }
    Ok(())
}

/// Turns numbers with a point or more than 63 bits into texts, which keep every digit.
fn quote_long_numbers(line: &str) -> String {
    static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#""(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*"#).expect("a valid pattern")
    });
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
