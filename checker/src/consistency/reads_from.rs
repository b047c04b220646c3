//! Finds the write that each read returned, which is the read's *source*. The checkers of
//! consistency models build their graph of constraints on the result, `ReadsFrom`. A *node* here is
//! a vertex of that graph, and a *session* is the sequence of one client's operations.
//!
//! A value identifies its write if it is written once to its key, and is not the initial value.
//! Reads of other values are left out. So is a failed cas, which shows only that the key did not
//! hold the expected value. Leaving out a read only removes constraints. So if the remaining
//! operations are refuted, so is the whole history.
//!
//! For example, after `write x=1, write x=2, write x=2`, a read of 1 has the first write as its
//! source, a read of 2 is left out, and a read of 3 is unexplained.

use std::ops::Range;

use super::operations::{OpTable, RwKind, SessionOp};

/// A read or a write, as a vertex of the graph of constraints. A cas has one node of each kind.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpNode {
    /// The index of the node's operation in `OpTable::list`.
    pub(super) op: u32,
    pub(super) session: u32,
    /// The position among the nodes of its session.
    pub(super) place: u32,
    pub(super) key: u32,
    pub(super) kind: NodeKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeKind {
    Write,
    /// A read, with the node that wrote its value; `None` for the initial value.
    Read(Option<u32>),
}

/// All reads and writes that certainly happened, by session.
pub(super) struct ReadsFrom {
    pub(super) nodes: Vec<OpNode>,
    /// The nodes of each session, in order.
    pub(super) sessions: Vec<Range<u32>>,
    /// The number of keys.
    pub(super) keys: usize,
    /// The number of operations that do not reveal which write they saw.
    pub(super) left_out: usize,
    /// The first operation that returned a value that nothing wrote.
    pub(super) unexplained: Option<u32>,
}

const NONE: u32 = u32::MAX;

/// The operations that may have written each value. The lists are indexed by *slot*, which is the
/// number of a pair of a key and a value, such as x=2.
struct ValueWriters {
    /// The number of operations that write the value.
    count: Vec<u32>,
    /// The first two of them, or `NONE`. Two are needed for a cas that writes the value that it
    /// read: that is one of the writers, but its source is the other.
    first_two: Vec<[u32; 2]>,
    /// True if the value is the initial one of its key.
    is_initial: Vec<bool>,
}

/// The origin of the value that an operation read.
enum ReadSource {
    /// No operation writes the value, so the read is unexplained.
    Nobody,
    Initial,
    /// The operation with this index in `OpTable::list`.
    Op(u32),
    /// The value has several possible origins, so the read is left out.
    Ambiguous,
}

impl ValueWriters {
    fn new(ops: &OpTable<'_>) -> Self {
        let slots = ops.key_of.len();
        let mut writers = ValueWriters {
            count: vec![0; slots],
            first_two: vec![[NONE; 2]; slots],
            is_initial: vec![false; slots],
        };
        for &slot in &ops.initial {
            writers.is_initial[slot as usize] = true;
        }
        for (op_index, op) in (0..).zip(&ops.list) {
            let Some(slot) = op.kind.writes() else {
                continue;
            };
            let count = &mut writers.count[slot as usize];
            if let Some(free) = writers.first_two[slot as usize].get_mut(*count as usize) {
                *free = op_index;
            }
            *count += 1;
        }
        writers
    }

    /// Returns the source of `op`, whose index is `op_index`, or `None` if `op` read no known
    /// value.
    fn source(&self, op_index: u32, op: &SessionOp) -> Option<ReadSource> {
        let slot = op.kind.reads()? as usize;
        // A cas that writes the value that it read does not count as its own writer.
        let writes_same_value = op.kind.writes() == op.kind.reads();
        let other_writers = self.count[slot] - u32::from(writes_same_value);
        Some(match (other_writers, self.is_initial[slot]) {
            (0, true) => ReadSource::Initial,
            (0, false) => ReadSource::Nobody,
            (1, false) => {
                let [one, other] = self.first_two[slot];
                ReadSource::Op(if one == op_index { other } else { one })
            }
            _ => ReadSource::Ambiguous,
        })
    }
}

impl ReadsFrom {
    pub(super) fn new(ops: &OpTable<'_>) -> Self {
        let writers = ValueWriters::new(ops);

        // An operation of unknown outcome may never have taken effect. An operation certainly
        // happened if it completed, or if it is the source of one that happened.
        let mut happened = vec![false; ops.list.len()];
        let certain = (0..).zip(&ops.list).filter(|(_, op)| op.is_certain());
        let mut to_visit: Vec<u32> = certain.map(|(op_index, _)| op_index).collect();
        for &op_index in &to_visit {
            happened[op_index as usize] = true;
        }
        let mut left_out = 0;
        let mut unexplained = None;
        while let Some(op_index) = to_visit.pop() {
            let op = &ops.list[op_index as usize];
            // A failed cas does not show which value it saw.
            left_out += usize::from(matches!(op.kind, RwKind::ReadOther(_)));
            match writers.source(op_index, op) {
                Some(ReadSource::Nobody) => {
                    unexplained = Some(unexplained.map_or(op_index, |it: u32| it.min(op_index)));
                }
                Some(ReadSource::Ambiguous) => left_out += 1,
                // The write happened. If it is a cas, its own source happened too, so visit it.
                Some(ReadSource::Op(write)) if !happened[write as usize] => {
                    happened[write as usize] = true;
                    to_visit.push(write);
                }
                _ => {}
            }
        }

        let mut reads_from = ReadsFrom {
            nodes: Vec::new(),
            sessions: Vec::new(),
            keys: ops.keys(),
            left_out,
            unexplained,
        };
        reads_from.add_nodes(ops, &writers, &happened);
        reads_from
    }

    /// Adds the nodes of the operations that happened, session by session.
    fn add_nodes(&mut self, ops: &OpTable<'_>, writers: &ValueWriters, happened: &[bool]) {
        let mut write_node_of_op = vec![NONE; ops.list.len()];
        for (session, list) in (0..).zip(&ops.sessions) {
            let first = self.nodes.len() as u32;
            for &op_index in list.iter().filter(|&&op| happened[op as usize]) {
                let op = &ops.list[op_index as usize];
                let read = match writers.source(op_index, op) {
                    Some(ReadSource::Initial) => Some(NodeKind::Read(None)),
                    // Store the index of the operation, because its node may not exist yet.
                    Some(ReadSource::Op(write)) => Some(NodeKind::Read(Some(write))),
                    _ => None,
                };
                let write = op.kind.writes().map(|_| NodeKind::Write);

                for kind in read.into_iter().chain(write) {
                    if kind == NodeKind::Write {
                        write_node_of_op[op_index as usize] = self.nodes.len() as u32;
                    }
                    self.nodes.push(OpNode {
                        op: op_index,
                        session,
                        place: self.nodes.len() as u32 - first,
                        key: op.key,
                        kind,
                    });
                }
            }
            self.sessions.push(first..self.nodes.len() as u32);
        }

        // Every write has its node at this point, so replace the indices of operations with those
        // of nodes.
        for node in &mut self.nodes {
            if let NodeKind::Read(Some(write)) = &mut node.kind {
                *write = write_node_of_op[*write as usize];
            }
        }
    }

    /// Returns all reads, each with the write that it returned; `None` for the initial value.
    pub(super) fn reads(&self) -> impl Iterator<Item = (u32, Option<u32>)> {
        let nodes = (0..).zip(&self.nodes);
        nodes.filter_map(|(node_index, node)| match node.kind {
            NodeKind::Read(source) => Some((node_index, source)),
            NodeKind::Write => None,
        })
    }

    pub(super) fn node(&self, node_index: u32) -> OpNode {
        self.nodes[node_index as usize]
    }
}

/// An index of selected nodes: for each key, the sessions that have such nodes, with the nodes'
/// positions in the session.
pub(super) struct KeyPositions {
    /// By key, a list of `(session, positions)`.
    keys: Vec<Vec<(u32, Vec<u32>)>>,
}

impl KeyPositions {
    /// Indexes the nodes for which `is_selected` returns true. The nodes must be sorted by session.
    pub(super) fn new(reads_from: &ReadsFrom, is_selected: &dyn Fn(&OpNode) -> bool) -> Self {
        let mut keys: Vec<Vec<(u32, Vec<u32>)>> = vec![Vec::new(); reads_from.keys];
        for node in reads_from.nodes.iter().filter(|node| is_selected(node)) {
            let sessions = &mut keys[node.key as usize];
            match sessions.last_mut().filter(|last| last.0 == node.session) {
                Some((_, places)) => places.push(node.place),
                None => sessions.push((node.session, vec![node.place])),
            }
        }
        KeyPositions { keys }
    }

    /// Returns the sessions that have selected nodes on `key`, each with the positions of those
    /// nodes.
    pub(super) fn of_key(&self, key: u32) -> impl Iterator<Item = (u32, &[u32])> {
        let sessions = self.keys[key as usize].iter();
        sessions.map(|(session, places)| (*session, places.as_slice()))
    }
}
