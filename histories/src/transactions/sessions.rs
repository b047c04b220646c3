//! Transactions whose order is known only within a session.
//!
//! Their events have no real times, so the history has [`Order::Sessions`]. In such formats, every
//! key begins with version 0. A read of 0 found the initial value, unless a transaction wrote 0.

use super::atoms::Atom;
use super::builder::TxnBuilder;
use super::{KeyType, Micro, MicroTag, Transactions};
use crate::{Header, Kind, Order, Value};

/// The header for such a history.
pub(crate) fn header() -> Header {
    Header {
        order: Order::Sessions,
        ..Header::new("rw-register")
    }
}

/// Collects transactions in the order of each session.
pub(crate) struct SessionBuilder {
    builder: TxnBuilder,
    is_aborted: bool,
    /// The points where an interrupted transaction continues, as `(micro-operation, transaction)`.
    /// A transaction is *interrupted* if the file has lines of another transaction between its own.
    resumed: Vec<(u32, u32)>,
    version_0: Atom,
    /// Keys to which a transaction wrote 0.
    has_written_0: Vec<u32>,
}

impl SessionBuilder {
    pub(crate) fn new() -> Self {
        let mut builder = TxnBuilder::new(&header());
        SessionBuilder {
            version_0: builder.atom(&Value::Int(0)),
            builder,
            is_aborted: false,
            resumed: Vec::new(),
            has_written_0: Vec::new(),
        }
    }

    /// Begins the next transaction of a session. Later reads and writes belong to it.
    pub(crate) fn begin(&mut self, session: u64, is_committed: bool, line: Option<usize>) -> u32 {
        self.builder.all.lines.push(line.unwrap_or(0) as u64);
        // Each transaction has two events, an invocation and a completion, with consecutive
        // indices.
        let index = 2 * self.builder.all.txns.len() as u64;
        let txn = self.builder.begin(session, index);
        let kind = if is_committed { Kind::Ok } else { Kind::Fail };
        self.builder.end(txn, kind, index + 1);
        self.is_aborted = !is_committed;
        txn
    }

    /// Continues an earlier transaction, which must be committed and not empty.
    pub(crate) fn resume(&mut self, txn: u32) {
        self.is_aborted = false;
        let place = self.builder.all.micros.len() as u32;
        self.resumed.push((place, txn));
    }

    pub(crate) fn atom(&mut self, value: &Value) -> Atom {
        self.builder.atom(value)
    }

    /// Adds a write of `value`, or a read that returned it.
    #[inline]
    pub(crate) fn add_micro(&mut self, writes: bool, key: Atom, value: Atom) {
        let key = self.builder.intern_key(key);
        if writes {
            if value == self.version_0 && !self.is_aborted {
                self.has_written_0.push(key);
            }
            let written = self.builder.add_write(key, value, KeyType::Register);
            written.expect("every key is a register");
        } else {
            let place = self.builder.add_read(key);
            // The reads of an aborted transaction prove nothing.
            if !self.is_aborted {
                self.builder.saw_value(place, value);
            }
        }
    }

    pub(crate) fn finish(mut self) -> Transactions {
        let mut all = self.builder.finish();
        if !self.resumed.is_empty() {
            join_parts(&mut all, &self.resumed);
        }
        self.has_written_0.sort_unstable();
        // A read of 0 found the initial value, unless a transaction wrote 0 to that key.
        for micro in &mut all.micros {
            let is_first = micro.tag == MicroTag::SawValue
                && micro.value == self.version_0
                && self.has_written_0.binary_search(&micro.key).is_err();
            if is_first {
                (micro.tag, micro.value) = (MicroTag::SawNothing, Atom::NIL);
            }
        }
        all
    }
}

/// Makes the micro-operations of each interrupted transaction contiguous.
fn join_parts(all: &mut Transactions, resumed: &[(u32, u32)]) {
    // Each part runs from its start to the start of the next part.
    let begun = (0..).zip(&all.txns).map(|(txn, it)| (it.first, txn));
    let mut parts: Vec<(u32, u32)> = begun.chain(resumed.iter().copied()).collect();
    parts.sort_unstable();
    let ends = parts.iter().skip(1).map(|part| part.0);
    let ends = ends.chain([all.micros.len() as u32]);
    let mut parts: Vec<(u32, u32, u32)> = parts
        .iter()
        .zip(ends)
        .map(|(&(begin, txn), end)| (txn, begin, end))
        .collect();
    parts.sort_unstable();
    let mut micros: Vec<Micro> = Vec::with_capacity(all.micros.len());
    for same in parts.chunk_by(|one, other| one.0 == other.0) {
        all.txns[same[0].0 as usize].first = micros.len() as u32;
        for &(_, begin, end) in same {
            micros.extend(&all.micros[begin as usize..end as usize]);
        }
    }
    all.micros = micros;
}
