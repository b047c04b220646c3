//! Explains a dependency cycle in sentences, for the counterexample of an anomaly. A write skew
//! gets these two:
//!
//! ```text
//! T1 read 0 from key x and missed 1, which T2 wrote
//! T2 read 0 from key y and missed 2, which T1 wrote
//! ```
//!
//! A *step* leads from one transaction to the next. It may take several edges, because the graph
//! also has junctions: vertices that only join edges.
//!
//! An edge leads `from` one vertex `to` another. Its `front` and `back` are the reads or writes,
//! the *micro-operations*, that cause it at those two ends. A micro-operation is given by its
//! *place*: its position among those of the whole history.

use tribunal_histories::Value;
use tribunal_histories::transactions::Transactions;

use super::anomaly::{Anomaly, Evidence};
use super::cycles::{RO, classify};
use super::graph::{Edge, EdgeMask, RT, RW, SO, TxnGraph, UW, WR, WW};
use super::versions::show_write;
use super::witness::Link;
use crate::brief;

/// A step of a cycle, from one transaction to the next, as its first edge and its last edge.
pub(super) type CycleStep = [Edge; 2];

/// Returns the evidence for a cycle: its anomaly, and why each transaction precedes the next.
pub(super) fn evidence(all: &Transactions, graph: &TxnGraph, cycle: &[u32]) -> Evidence {
    let mut edges: Vec<Edge> = cycle.iter().map(|&at| graph.edges[at as usize]).collect();
    // Begin the cycle at a transaction, not at a junction.
    let first = edges.iter().position(|it| graph.is_transaction(it.from));
    edges.rotate_left(first.unwrap_or(0));
    let steps = merge_steps(all, between_transactions(graph, &edges));
    of_steps(all, classify(graph, cycle), &steps)
}

/// The evidence for a cycle whose steps are known.
pub(super) fn of_steps(all: &Transactions, anomaly: Anomaly, steps: &[CycleStep]) -> Evidence {
    let count = steps.len();
    let explained = (0..).zip(steps).map(|(index, step)| {
        // The names count from T1, and the last step leads back to it.
        let (from, to) = (index + 1, (index + 1) % count + 1);
        explain(all, step, from, to)
    });
    let (links, why) = explained.unzip();
    Evidence {
        anomaly,
        why,
        transactions: steps.iter().map(|[first, _]| first.from).collect(),
        links,
    }
}

impl Evidence {
    /// Returns the number in the name of a transaction: T1, T2 and so on. Adds the transaction to
    /// the evidence if it is new.
    pub(super) fn label(&mut self, txn: u32) -> usize {
        let index = self.transactions.iter().position(|&it| it == txn);
        index.unwrap_or_else(|| {
            self.transactions.push(txn);
            self.transactions.len() - 1
        }) + 1
    }

    /// Adds the reason for each step of a path, unless the evidence already has it.
    pub(super) fn add_path(&mut self, all: &Transactions, graph: &TxnGraph, edges: &[Edge]) {
        for step in between_transactions(graph, edges) {
            let (from, to) = (self.label(step[0].from), self.label(step[1].to));
            let (_, sentence) = explain(all, &step, from, to);
            if !self.why.contains(&sentence) {
                self.why.push(sentence);
            }
        }
    }
}

/// Splits a path into steps, each from one transaction to the next.
fn between_transactions(graph: &TxnGraph, edges: &[Edge]) -> Vec<CycleStep> {
    let ends_at_junction = |edge: &Edge, _: &Edge| !graph.is_transaction(edge.to);
    let ends = |edges: &[Edge]| Some([*edges.first()?, *edges.last()?]);
    edges.chunk_by(ends_at_junction).filter_map(ends).collect()
}

/// Merges steps that go from version to version of one key. If T1 missed T2's write, and T3
/// overwrote that, then T1 also missed T3's write. So the explanation can leave out T2.
fn merge_steps(all: &Transactions, mut steps: Vec<CycleStep>) -> Vec<CycleStep> {
    let key = |place: u32| all.micros[place as usize].key;
    let is_any = |kind: EdgeMask, of: EdgeMask| kind & of != 0;
    // `UW` is the write-write edge of a transaction that read the key before it wrote it. `RO` is
    // the read-write edge of a transaction that only reads.
    let continues = |earlier: &CycleStep, later: &CycleStep| {
        is_any(earlier[0].kind, WW | UW | RW | RO)
            && is_any(later[0].kind, WW | UW)
            && key(earlier[1].back) == key(later[0].front)
    };

    // Begin with a step that does not continue the one before it.
    let count = steps.len();
    let begins = |index: &usize| !continues(&steps[(index + count - 1) % count], &steps[*index]);
    let first = (0..count).find(begins);
    steps.rotate_left(first.unwrap_or(0));

    let mut shorter: Vec<CycleStep> = Vec::new();
    for step in steps {
        match shorter.last_mut() {
            // Do not merge a step that would lead from a transaction to itself, which explains
            // nothing.
            Some(last) if continues(last, &step) && last[0].from != step[1].to => last[1] = step[1],
            _ => shorter.push(step),
        }
    }
    shorter
}

/// Returns the link for a step, and a sentence that says why it exists. `from` and `to` are the
/// numbers in the names T1, T2 and so on.
fn explain(
    all: &Transactions,
    [first_edge, last_edge]: &CycleStep,
    from: usize,
    to: usize,
) -> (Link, String) {
    let kind = kind_name(first_edge.kind);
    let mut link = Link {
        from,
        to,
        kind,
        key: None,
        micros: None,
    };
    let why = match first_edge.kind {
        RT => format!("T{from} completed before T{to} began"),
        SO => format!("T{from} came before T{to} in the same session"),
        kind => {
            let places = [first_edge.front, last_edge.back];
            let in_txn = |place| place - all.micros_of(all.txn_of(place)).start;
            link.micros = Some(places.map(in_txn));
            link.key = Some(all.name(all.micros[first_edge.front as usize].key));
            describe_dependency(all, kind, places, from, to)
        }
    };
    (link, why)
}

fn kind_name(kind: EdgeMask) -> &'static str {
    match kind {
        RT => "real-time",
        SO => "session",
        WR => "wr",
        _ if kind & (WW | UW) != 0 => "ww",
        _ => "rw",
    }
}

/// Describes the dependency between the micro-operations at two places, which use the same key.
fn describe_dependency(
    all: &Transactions,
    kind: EdgeMask,
    places: [u32; 2],
    from: usize,
    to: usize,
) -> String {
    let key = all.micros[places[0] as usize].key;
    let name = all.name(key);
    let is_list = all.is_list(key);
    let wrote = if is_list { "appended" } else { "wrote" };
    let [first, second] = places.map(|place| show_write(all, place));

    if kind == WR {
        return format!("T{from} {wrote} {first} to key {name}, and T{to} read it");
    }
    if kind & (WW | UW) != 0 {
        return format!("T{from} {wrote} {first} to key {name} before T{to} {wrote} {second}");
    }

    // The remaining kinds are read-write edges. For a register, also say which value was read.
    // `shown` gives the read as `["r", key, value]`.
    let read = match all.shown(places[0]) {
        Value::List(mut micro) if !is_list => {
            format!(
                "{} from key {name}",
                brief(&micro.pop().unwrap_or_default())
            )
        }
        _ => format!("key {name}"),
    };
    format!("T{from} read {read} and missed {second}, which T{to} {wrote}")
}
