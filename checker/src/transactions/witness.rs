//! Draws a witness as text: its transactions, their micro-operations, and their cycle.
//!
//! ```text
//!   ┌─> T1  process 0, event 0
//!   │       read key x: nil, write 1 to key y
//!   │   │ rw: T1 read nil from key x and missed 1, which T2 wrote
//!   │   v
//!   │   T2  process 1, event 1
//!   │       write 1 to key x, read key y: nil
//!   └───┘ rw: T2 read nil from key y and missed 1, which T1 wrote
//! ```

use serde::Serialize;
use tribunal_histories::Value;
use tribunal_histories::transactions::{Transactions, TxnOutcome};

use super::Witness;
use crate::{ClientNames, brief};

/// The maximum number of transactions in a drawing. A longer cycle keeps its first ones and its
/// last.
const DRAWN_MAX: usize = 8;
const MICROS_SHOWN: usize = 12;
const WIDTH: usize = 80;

/// A transaction of a witness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct WitnessTxn {
    /// The index of the transaction's invocation.
    pub index: u64,
    /// The process that ran the transaction.
    pub process: u64,
    /// The type of the completion: `ok`, `fail` or `info`.
    pub ended: &'static str,
    /// The micro-operations, with the result of each read.
    pub value: Vec<Value>,
}

/// An edge of a dependency cycle: one transaction must precede another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Link {
    /// The number of the earlier transaction: 1 for T1, and so on.
    pub from: usize,
    /// The number of the later transaction.
    pub to: usize,
    /// The kind of dependency: `ww` (both wrote a key), `wr` (the later one read the earlier one's
    /// write), `rw` (the earlier one missed the later one's write), `real-time` or `session`.
    pub kind: &'static str,
    /// The key that both used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<Value>,
    /// The positions of the two micro-operations that cause the dependency, in the `value` of each
    /// transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub micros: Option<[u32; 2]>,
}

impl WitnessTxn {
    pub(super) fn new(all: &Transactions, number: u32) -> WitnessTxn {
        let txn = &all.txns[number as usize];
        let micros = all.micros_of(number);
        WitnessTxn {
            index: txn.invoked,
            process: all.clients[txn.process as usize],
            ended: match txn.fate {
                TxnOutcome::Committed => "ok",
                TxnOutcome::Aborted => "fail",
                TxnOutcome::Open => "info",
            },
            value: micros.map(|place| all.shown(place)).collect(),
        }
    }

    /// Adds the transaction and its micro-operations. `first` and `rest` are the prefixes of the
    /// lines.
    fn draw(
        &self,
        text: &mut String,
        number: usize,
        [first, rest]: [&str; 2],
        names: ClientNames<'_>,
    ) {
        let WitnessTxn { process, index, .. } = self;
        let client = names.label(*process);
        let ended = match self.ended {
            "ok" => "",
            "fail" => ", aborted",
            _ => ", outcome unknown",
        };
        let event = if names.shows_events {
            format!(", event {index}")
        } else {
            String::new()
        };
        *text += &format!("{first}T{number}  {client}{event}{ended}\n");

        let shown = self.value.iter().take(MICROS_SHOWN);
        let mut did: Vec<String> = shown.filter_map(show_micro).collect();
        let more = self.value.len().saturating_sub(MICROS_SHOWN);
        if more > 0 {
            did.push(format!("and {more} more"));
        }
        let inner = format!("{rest}    ");
        wrap_text(text, [&inner, &inner], &did.join(", "));
    }
}

fn show_micro(micro: &Value) -> Option<String> {
    let Value::List(parts) = micro else {
        return None;
    };
    let [Value::Text(act), key, value] = parts.as_slice() else {
        return None;
    };
    let (key, value) = (brief(key), brief(value));
    Some(match act.as_str() {
        "r" => format!("read key {key}: {value}"),
        "w" => format!("write {value} to key {key}"),
        _ => format!("{act} {value} to key {key}"),
    })
}

impl Witness {
    #[doc(hidden)] // former name
    pub fn told(&self) -> String {
        self.describe()
    }

    /// Lists the transactions with their micro-operations, and draws their cycle if they have one.
    pub fn describe(&self) -> String {
        self.describe_with_names(ClientNames::NONE)
    }

    /// Like [`Witness::describe`], with the names of clients for process numbers.
    pub fn describe_with_names(&self, names: ClientNames<'_>) -> String {
        let count = self.links.len();
        let mut text = "\n".to_owned();
        if count > 0 {
            let name = self.anomaly;
            text = format!("{name}, a cycle: each transaction must come before the next.\n\n");
        }

        for place in 0..self.operations.len() {
            let is_last = place + 1 == count;
            // Draw only the first transactions, and the one that closes the cycle. Without a cycle,
            // the rest are left out with no mention.
            if place + 1 >= DRAWN_MAX && !is_last {
                continue;
            }

            let bar = if place < count { "  │   " } else { "  " };
            let is_first = place == 0 && count > 0;
            let begin = if is_first { "  ┌─> " } else { bar };
            if place >= DRAWN_MAX {
                text += &format!("{bar}… {} more …\n", count - DRAWN_MAX);
            }
            if let Some(txn) = self.transactions.get(place) {
                txn.draw(&mut text, place + 1, [begin, bar], names);
            }
            if let Some(link) = self.links.get(place) {
                let why = format!("{}: {}", link.kind, self.why[place]);
                if is_last {
                    wrap_text(&mut text, ["  └───┘ ", "        "], &why);
                } else {
                    wrap_text(&mut text, ["  │   │ ", "  │   │ "], &(why + "\n  │   v"));
                }
            }
        }

        // Any further sentences justify the edges that were inferred.
        if count > 0 && count < self.why.len() {
            let why = self.why[count..].join("\n  ");
            text += &format!("\nThe order of the writes follows from this:\n  {why}\n");
        }
        text
    }
}

/// Appends `words`, wrapped to the width of the drawing. `first` and `rest` are the prefixes of the
/// lines.
fn wrap_text(text: &mut String, [first, rest]: [&str; 2], words: &str) {
    let mut line = first.to_owned();
    for word in words.split_inclusive(' ') {
        if line.chars().count() + word.trim_end().chars().count() > WIDTH {
            *text += line.trim_end();
            line = format!("\n{rest}");
        }
        line += word;
    }
    *text += &(line + "\n");
}
