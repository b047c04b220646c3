//! Reads and summarises the messages between the nodes of a run, from the journal of the router.
//! The *router* relays single messages for systems that send each as a line of text, as Maelstrom's
//! nodes do.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use serde::Deserialize;
use serde_json::{Map, Value as Json};
use tribunal_report::files::JOURNAL;
use tribunal_terminal::units::with_commas;

#[derive(Deserialize)]
pub struct RoutedMessage {
    pub from: String,
    pub to: String,
    /// In Unix milliseconds.
    pub sent: f64,
    /// `None` if it was lost.
    pub arrived: Option<f64>,
    /// Whether a fault has repeated it.
    #[serde(default)]
    copy: bool,
    message: Json,
}

impl RoutedMessage {
    fn body(&self) -> &Json {
        self.message.get("body").unwrap_or(&self.message)
    }

    pub fn end_time(&self) -> f64 {
        self.arrived.unwrap_or(self.sent)
    }

    /// Returns the message's type and body, without the numbers that only match responses to
    /// requests.
    pub fn label(&self) -> String {
        let mut body = self.body().clone();
        let kind = body["type"].as_str().unwrap_or("message").to_owned();
        if let Json::Object(fields) = &mut body {
            for field in ["type", "msg_id", "in_reply_to"] {
                fields.remove(field);
            }
        }
        if body.as_object().is_some_and(Map::is_empty) {
            kind
        } else {
            format!("{kind} {body}")
        }
    }
}

/// Returns the messages in the folder of a run. Skips unreadable lines, since a process may have
/// died while it wrote the last one.
pub fn read_journal(folder: &Path) -> impl Iterator<Item = RoutedMessage> {
    let journal = File::open(folder.join(JOURNAL)).ok().map(BufReader::new);
    let lines = journal.into_iter().flat_map(BufRead::lines);
    let lines = lines.map_while(Result::ok);
    lines.filter_map(|line| serde_json::from_str(&line).ok())
}

/// Returns a note on how many messages the nodes have sent to each other. Some of Maelstrom's
/// exercises limit that number.
pub fn summarize(folder: &Path, operations: u64) -> Option<String> {
    let mut kinds: BTreeMap<String, u64> = BTreeMap::new();
    // `last` counts the undelivered messages since the last one that arrived.
    let (mut sum, mut lost, mut last) = (0, 0, 0);
    for message in read_journal(folder).filter(|it| !it.copy) {
        let kind = message.body()["type"].as_str().unwrap_or("message");
        *kinds.entry(kind.to_owned()).or_default() += 1;
        sum += 1;
        last += u64::from(message.arrived.is_none());
        if message.arrived.is_some() {
            // Count a loss only if a later message arrived. At the end, the nodes are stopped one
            // after the other, and lose messages.
            lost += std::mem::take(&mut last);
        }
    }
    let each = f64::from(sum) / operations.max(1) as f64;
    let amount = match each {
        ..0.1 => format!("{sum} messages"),
        _ => format!("{each:.1} messages per operation"),
    };
    let kinds = kinds.iter();
    let kinds = kinds.map(|(kind, count)| format!("{kind} {}", with_commas(*count)));
    let kinds = kinds.collect::<Vec<_>>().join(", ");
    let lost = match lost {
        0 => String::new(),
        1 => "; one was lost".to_owned(),
        lost => format!("; {} were lost", with_commas(lost)),
    };
    if sum == 0 {
        return None;
    }
    Some(format!("nodes sent each other {amount}: {kinds}{lost}"))
}
