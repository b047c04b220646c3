//! Draws a *witness*, the counterexample for an anomaly of transactions, as text. The drawing has
//! the transactions with their micro-operations, which are their reads and writes. If the anomaly
//! is a cycle of dependencies, each edge follows its transaction, with the reason for it:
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

/// The maximum number of transactions in a drawing. A longer cycle keeps its first seven, and the
/// one that closes it.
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
        let mut micros: Vec<String> = shown.filter_map(show_micro).collect();
        let more = self.value.len().saturating_sub(MICROS_SHOWN);
        if more > 0 {
            micros.push(format!("and {more} more"));
        }
        let inner = format!("{rest}    ");
        wrap_text(text, [&inner, &inner], &micros.join(", "));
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
        // A cycle has one edge for each transaction. Any other witness has no edges.
        let edge_count = self.links.len();
        let has_cycle = edge_count > 0;
        let mut text = "\n".to_owned();
        if has_cycle {
            let name = self.anomaly;
            text = format!("{name}, a cycle: each transaction must come before the next.\n\n");
        }

        // `operations`, `transactions`, `links` and `why` are parallel lists, from T1 on.
        for index in 0..self.operations.len() {
            let number = index + 1;
            let closes_cycle = number == edge_count;
            // The last place in the drawing is reserved for the transaction that closes the cycle.
            // Without a cycle, the rest are left out with no mention.
            if number >= DRAWN_MAX && !closes_cycle {
                continue;
            }

            let is_in_cycle = index < edge_count;
            let margin = if is_in_cycle { "  │   " } else { "  " };
            let opens_cycle = index == 0 && has_cycle;
            let first_margin = if opens_cycle { "  ┌─> " } else { margin };
            if number > DRAWN_MAX {
                text += &format!("{margin}… {} more …\n", edge_count - DRAWN_MAX);
            }
            if let Some(txn) = self.transactions.get(index) {
                txn.draw(&mut text, number, [first_margin, margin], names);
            }
            if let Some(link) = self.links.get(index) {
                let why = format!("{}: {}", link.kind, self.why[index]);
                if closes_cycle {
                    wrap_text(&mut text, ["  └───┘ ", "        "], &why);
                } else {
                    wrap_text(&mut text, ["  │   │ ", "  │   │ "], &(why + "\n  │   v"));
                }
            }
        }

        // After one sentence for each edge, `why` may have more. They justify the order of writes
        // that the checker has inferred.
        if has_cycle && edge_count < self.why.len() {
            let why = self.why[edge_count..].join("\n  ");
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
