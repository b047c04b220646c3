//! The rules that infer an edge from a known path. An edge A → B says that A precedes B.
//!
//! Let R read the version of a key that W wrote, and let V be another writer of that key. V cannot
//! come between W and R, which gives the first two rules. The third is only for snapshot isolation,
//! which forbids two writers of a key to overlap.
//!
//! | method | known path | inferred edge |
//! |---|---|---|
//! | `infer_ww` | V precedes R | V → W |
//! | `infer_rw` | W precedes V | R → V |
//! | `infer_disjoint` | V begins before W ends | V ends before W begins |
//!
//! Vector clocks show the known paths. They count along *chains*: sequences of transactions in
//! which each precedes the next. The rules run at the transaction where the path ends, and look
//! only at the predecessors that this transaction has gained since they last ran there.

use std::ops::Range;

use super::clocks::ChainClocks;
use super::key_index::{KeyIndex, KeyWriter, WriterNumber, first_writer_from};
use super::{Ends, Inference, NONE, Vertex};

/// A chain in which some transaction has gained predecessors.
struct GrownChain {
    chain: u32,
    /// The positions of the new predecessors in the chain.
    gained: Range<u32>,
    /// All writers of the key in this chain, in order.
    writers: Range<WriterNumber>,
}

impl KeyIndex {
    /// Emits the missing edges that follow from the changed clocks.
    pub(super) fn infer_edges(
        &self,
        clocks: &mut ChainClocks<'_>,
        changed: &[Vertex],
        emit: &mut impl FnMut(Inference),
    ) {
        for &vertex in changed {
            for &source in &self.reads[vertex as usize] {
                self.infer_ww(clocks, vertex, source, emit);
            }
            for &writer in &self.writes[vertex as usize] {
                self.infer_rw(clocks, writer, emit);
                if !self.may_overlap {
                    self.infer_disjoint(clocks, writer, emit);
                }
            }
            clocks.mark_handled(vertex);
        }
    }

    /// Applies the first rule, for a `reader` that read the version of the writer `source_number`.
    /// Any other writer of the key that precedes the reader also precedes that source.
    fn infer_ww(
        &self,
        clocks: &ChainClocks<'_>,
        reader: Vertex,
        source_number: WriterNumber,
        emit: &mut impl FnMut(Inference),
    ) {
        let source = self.writers[source_number as usize];
        let chains = self.grown_chains(clocks, reader, source.key);
        for other in
            chains.filter_map(|grown| self.last_new_writer(&self.positions, grown, source_number))
        {
            if !clocks.reaches(other.txn, source.start) {
                emit(Inference {
                    edge: Ends {
                        from: other.txn,
                        to: source.start,
                    },
                    path: Ends {
                        from: other.txn,
                        to: reader,
                    },
                    reader,
                });
            }
        }
    }

    /// Applies the second rule, for the writer with this `number`. If another writer of the key
    /// precedes this writer, then so do all readers of that other writer's version.
    ///
    /// To save edges, this skips each version that also precedes the previous write in the chain.
    /// The rule gives its readers an edge to that write, and the chain leads on from there:
    ///
    /// ```text
    /// source -----> previous --chain--> write
    ///    \            ^
    ///     `-> reader -'
    /// ```
    fn infer_rw(
        &self,
        clocks: &ChainClocks<'_>,
        number: WriterNumber,
        emit: &mut impl FnMut(Inference),
    ) {
        let write = self.writers[number as usize];
        let previous = self.previous_in_chain(clocks, number);

        for grown in self.grown_chains(clocks, write.txn, write.key) {
            let before_previous = previous.map_or(0, |it| clocks.count_preceding(it, grown.chain));
            let first_position = grown.gained.start.max(before_previous);
            let first = first_writer_from(&self.positions, &grown.writers, first_position);
            let end = first_writer_from(&self.positions, &grown.writers, grown.gained.end);
            for earlier in first..end {
                let source = self.writers[earlier as usize];
                for &reader in &self.readers[earlier as usize] {
                    // A transaction may read a version and then overwrite it.
                    let is_own_read = reader == write.start || reader == write.txn;
                    // For a reader in no chain, `reaches` cannot tell whether the edge is needed.
                    // Leave the edge to a later set of chains, or to the solver.
                    let is_covered = clocks.chain_of(reader) != NONE;
                    if !is_own_read && is_covered && !clocks.reaches(reader, write.txn) {
                        emit(Inference {
                            edge: Ends {
                                from: reader,
                                to: write.txn,
                            },
                            path: Ends {
                                from: source.txn,
                                to: write.txn,
                            },
                            reader,
                        });
                    }
                }
            }
        }
    }

    /// Returns the transaction that wrote the same key last before this writer, in its chain.
    fn previous_in_chain(&self, clocks: &ChainClocks<'_>, number: WriterNumber) -> Option<Vertex> {
        let write = self.writers[number as usize];
        let previous = self.writers[number.checked_sub(1)? as usize];
        let chain = clocks.chain_of(write.txn);
        let is_same_chain = chain != NONE && clocks.chain_of(previous.txn) == chain;
        (previous.key == write.key && is_same_chain).then_some(previous.txn)
    }

    /// Applies the third rule, for the writer with this `number`. Another writer of the key that
    /// began before this writer ended must also have ended before this writer began.
    ///
    /// `start_positions` may place a start too late. That can miss an edge, but adds no wrong edge.
    fn infer_disjoint(
        &self,
        clocks: &ChainClocks<'_>,
        number: WriterNumber,
        emit: &mut impl FnMut(Inference),
    ) {
        let write = self.writers[number as usize];
        let chains = self.grown_chains(clocks, write.txn, write.key);
        for other in
            chains.filter_map(|grown| self.last_new_writer(&self.start_positions, grown, number))
        {
            if !clocks.reaches(other.txn, write.start) {
                emit(Inference {
                    edge: Ends {
                        from: other.txn,
                        to: write.start,
                    },
                    path: Ends {
                        from: other.start,
                        to: write.txn,
                    },
                    reader: NONE,
                });
            }
        }
    }

    /// Returns the chains that have writers of `key`, and in which `txn` has new predecessors.
    fn grown_chains<'a>(
        &'a self,
        clocks: &'a ChainClocks<'_>,
        txn: Vertex,
        key: u32,
    ) -> impl Iterator<Item = GrownChain> {
        self.groups_of(key).filter_map(move |(chain, writers)| {
            // No clock counts the writers that are in no chain.
            if chain == NONE {
                return None;
            }
            let gained = clocks.new_predecessors(txn, chain);
            if gained.is_empty() {
                return None;
            }
            Some(GrownChain {
                chain,
                gained,
                writers,
            })
        })
    }

    /// Returns the last writer other than `except` among the new predecessors. An edge from it is
    /// enough, because the earlier writers of its chain precede it. `positions` is
    /// `self.positions` to find a writer that has ended, or `self.start_positions` for one that has
    /// begun.
    fn last_new_writer(
        &self,
        positions: &[u32],
        grown: GrownChain,
        except: WriterNumber,
    ) -> Option<KeyWriter> {
        let end = first_writer_from(positions, &grown.writers, grown.gained.end);
        let mut earlier = grown.writers.start..end;
        let last = earlier.rfind(|&it| it != except)? as usize;
        if positions[last] < grown.gained.start {
            return None;
        }
        Some(self.writers[last])
    }
}
