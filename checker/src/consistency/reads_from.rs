//! Finds the write that each read returned, which is the read's *source*.
//!
//! A value identifies its write if it is written once to its key, and is not the initial value.
//! Reads of other values are left out. So is a failed cas, which shows only that the key did not
//! hold the expected value. If the remaining operations are refuted, so is the whole history.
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
    pub(super) keys: usize,
    /// The number of operations that do not reveal which write they saw.
    pub(super) left_out: usize,
    /// The first operation that returned a value that nothing wrote.
    pub(super) unexplained: Option<u32>,
}

const NONE: u32 = u32::MAX;

/// The possible writers of each slot, which is a pair of a key and a value.
struct ValueWriters {
    count: Vec<u32>,
    /// The first two writers. A cas may write the value that it read, and cannot be its own source.
    some: Vec<[u32; 2]>,
    is_initial: Vec<bool>,
}

/// The origin of the value that an operation read.
enum ReadSource {
    Nobody,
    Initial,
    Op(u32),
    Ambiguous,
}

impl ValueWriters {
    fn new(ops: &OpTable<'_>) -> Self {
        let slots = ops.key_of.len();
        let mut writers = ValueWriters {
            count: vec![0; slots],
            some: vec![[NONE; 2]; slots],
            is_initial: vec![false; slots],
        };
        for &slot in &ops.initial {
            writers.is_initial[slot as usize] = true;
        }
        for (number, op) in (0..).zip(&ops.list) {
            let Some(slot) = op.kind.writes() else {
                continue;
            };
            let count = &mut writers.count[slot as usize];
            if let Some(free) = writers.some[slot as usize].get_mut(*count as usize) {
                *free = number;
            }
            *count += 1;
        }
        writers
    }

    /// Returns the source of `op`, whose index is `number`, or `None` if `op` read no known value.
    fn source(&self, number: u32, op: &SessionOp) -> Option<ReadSource> {
        let slot = op.kind.reads()? as usize;
        // A cas that writes the value that it read does not count as its own writer.
        let is_own = op.kind.writes() == op.kind.reads();
        let others = self.count[slot] - u32::from(is_own);
        Some(match (others, self.is_initial[slot]) {
            (0, true) => ReadSource::Initial,
            (0, false) => ReadSource::Nobody,
            (1, false) => {
                let [one, other] = self.some[slot];
                ReadSource::Op(if one == number { other } else { one })
            }
            _ => ReadSource::Ambiguous,
        })
    }
}

impl ReadsFrom {
    pub(super) fn new(ops: &OpTable<'_>) -> Self {
        let writers = ValueWriters::new(ops);

        // An operation happened if it completed, or if an operation that happened saw its write.
        let mut happened = vec![false; ops.list.len()];
        let certain = (0..).zip(&ops.list).filter(|(_, op)| op.is_certain());
        let mut open: Vec<u32> = certain.map(|(number, _)| number).collect();
        for &number in &open {
            happened[number as usize] = true;
        }
        let mut left_out = 0;
        let mut unexplained = None;
        while let Some(number) = open.pop() {
            let op = &ops.list[number as usize];
            // A failed cas does not show which value it saw.
            left_out += usize::from(matches!(op.kind, RwKind::ReadOther(_)));
            match writers.source(number, op) {
                Some(ReadSource::Nobody) => {
                    unexplained = Some(unexplained.map_or(number, |it: u32| it.min(number)));
                }
                Some(ReadSource::Ambiguous) => left_out += 1,
                // The write happened. If it is a cas, its own source happened too, so visit it.
                Some(ReadSource::Op(write)) if !happened[write as usize] => {
                    happened[write as usize] = true;
                    open.push(write);
                }
                _ => {}
            }
        }

        let mut sources = ReadsFrom {
            nodes: Vec::new(),
            sessions: Vec::new(),
            keys: ops.keys(),
            left_out,
            unexplained,
        };
        sources.add_nodes(ops, &writers, &happened);
        sources
    }

    /// Adds the nodes of the operations that happened, session by session.
    fn add_nodes(&mut self, ops: &OpTable<'_>, writers: &ValueWriters, happened: &[bool]) {
        let mut written_by = vec![NONE; ops.list.len()];
        for (session, list) in (0..).zip(&ops.sessions) {
            let first = self.nodes.len() as u32;
            for &number in list.iter().filter(|&&op| happened[op as usize]) {
                let op = &ops.list[number as usize];
                let read = match writers.source(number, op) {
                    Some(ReadSource::Initial) => Some(NodeKind::Read(None)),
                    // Store the number of the operation, because its node may not exist yet.
                    Some(ReadSource::Op(write)) => Some(NodeKind::Read(Some(write))),
                    _ => None,
                };
                let write = op.kind.writes().map(|_| NodeKind::Write);

                for kind in read.into_iter().chain(write) {
                    if kind == NodeKind::Write {
                        written_by[number as usize] = self.nodes.len() as u32;
                    }
                    self.nodes.push(OpNode {
                        op: number,
                        session,
                        place: self.nodes.len() as u32 - first,
                        key: op.key,
                        kind,
                    });
                }
            }
            self.sessions.push(first..self.nodes.len() as u32);
        }

        // Every write has its node at this point, so replace the numbers of operations with those
        // of nodes.
        for node in &mut self.nodes {
            if let NodeKind::Read(Some(write)) = &mut node.kind {
                *write = written_by[*write as usize];
            }
        }
    }

    /// Returns all reads, each with the write that it returned; `None` for the initial value.
    pub(super) fn reads(&self) -> impl Iterator<Item = (u32, Option<u32>)> {
        let nodes = (0..).zip(&self.nodes);
        nodes.filter_map(|(number, node)| match node.kind {
            NodeKind::Read(source) => Some((number, source)),
            NodeKind::Write => None,
        })
    }

    pub(super) fn node(&self, number: u32) -> OpNode {
        self.nodes[number as usize]
    }
}

/// An index of selected nodes: for each key, the sessions that have such nodes, with the nodes'
/// positions in the session.
pub(super) struct KeyPositions {
    keys: Vec<Vec<(u32, Vec<u32>)>>,
}

impl KeyPositions {
    /// Indexes the nodes for which `of` returns true. The nodes must be sorted by session.
    pub(super) fn new(sources: &ReadsFrom, of: &dyn Fn(&OpNode) -> bool) -> Self {
        let mut keys: Vec<Vec<(u32, Vec<u32>)>> = vec![Vec::new(); sources.keys];
        for node in sources.nodes.iter().filter(|node| of(node)) {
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
