//! Turns the conflicts of a replayed order of transactions into clauses for the SAT solver, so that
//! its next order avoids them. A literal either orders two transactions, or chooses the write that
//! a read saw.
//!
//! | conflict | clause |
//! |---|---|
//! | T2 overwrote the write of T1 that T3 read | T2 before T1, or T3 before T2 |
//! | a wrong read has several possible writers | it saw one of them, which comes before it |
//! | two writers of a key overlap | one commits before the other begins |

use super::incremental_toposort::TopoOrder;
use super::replay::{OrderConflict, Replay};
use super::solver::{Literal, SatSolver, not};
use super::{ALL, Polygraph};
use crate::transactions::cycles::topo_ranks;
use crate::transactions::graph::TxnGraph;

/// The solver with its clauses so far.
pub(super) struct PolySearch<'a> {
    poly: &'a Polygraph,
    pub(super) solver: SatSolver,
    /// A value that was written several times leaves open which write a read saw. For each such
    /// read, this has a variable for each possible writer, and then one for the initial value if
    /// that is possible too. Empty until the read has a conflict.
    choices: Vec<Vec<Literal>>,
    replay: Replay<'a>,
}

/// The write that a read is taken to have seen.
struct ChosenWriter {
    /// `None` for the initial value.
    writer: Option<u32>,
    /// The choice of the solver, if the read has several possible writers.
    choice: Option<Literal>,
}

impl<'a> PolySearch<'a> {
    /// Prepares a search. `graph` is the polygraph's graph with all implied edges.
    pub(super) fn new(poly: &'a Polygraph, graph: &TxnGraph) -> Self {
        let ranks = topo_ranks(graph, ALL);
        PolySearch {
            poly,
            solver: SatSolver::new(TopoOrder::new(graph, ranks)),
            choices: vec![Vec::new(); poly.reads.len()],
            replay: Replay::new(poly),
        }
    }

    /// Returns the transactions in the solver's current order.
    pub(super) fn order(&self) -> Vec<u32> {
        let mut order: Vec<u32> = (0..self.poly.graph.transactions).collect();
        order.sort_unstable_by_key(|&txn| self.solver.topology.rank(txn));
        order
    }

    /// Returns true if the order explains every read. Otherwise, adds clauses for its conflicts.
    pub(super) fn accept_or_constrain(&mut self, order: &[u32]) -> bool {
        let conflicts = self.replay.find_conflicts(order, &self.solver.topology);
        let is_explained = conflicts.is_empty();
        // A new clause resets the solver's choices, so they are all read first.
        let writer_of = |conflict: &OrderConflict| match conflict {
            OrderConflict::Read { read, .. } => self.chosen_writer(*read),
            OrderConflict::Writes(..) => None,
        };
        let chosen_writers: Vec<_> = conflicts.iter().map(writer_of).collect();
        for (conflict, chosen) in conflicts.into_iter().zip(chosen_writers) {
            match (conflict, chosen) {
                (OrderConflict::Read { read, last_writers }, Some(chosen)) => {
                    self.constrain_read(read, chosen, &last_writers)
                }
                // The read has several possible writers, and the solver has not chosen among them
                // yet.
                (OrderConflict::Read { read, .. }, None) => self.add_choices(read),
                (OrderConflict::Writes(one, other), _) => self.constrain_writes(one, other),
            }
        }
        is_explained
    }

    /// The writer that a read is taken to have seen; `None` if the solver has not chosen one.
    fn chosen_writer(&self, read: u32) -> Option<ChosenWriter> {
        let recorded = &self.poly.reads[read as usize];
        // With a single possibility, the solver has nothing to choose.
        match (recorded.writers.as_slice(), recorded.may_be_first) {
            (&[only], false) => {
                return Some(ChosenWriter {
                    writer: Some(only),
                    choice: None,
                });
            }
            ([], _) => {
                return Some(ChosenWriter {
                    writer: None,
                    choice: None,
                });
            }
            _ => {}
        }
        let choices = &self.choices[read as usize];
        let chosen = choices.iter().position(|&it| self.solver.holds(it))?;
        Some(ChosenWriter {
            // The choice after the last writer stands for the initial value.
            writer: recorded.writers.get(chosen).copied(),
            choice: Some(choices[chosen]),
        })
    }

    /// Lets the solver choose which writer a read saw.
    fn add_choices(&mut self, read: u32) {
        let recorded = &self.poly.reads[read as usize];
        let count = recorded.writers.len() + usize::from(recorded.may_be_first);
        let choices: Vec<Literal> = (0..count).map(|_| self.solver.new_choice()).collect();
        // The vertices to blame if these clauses take part in a refutation.
        let to_blame = recorded.vertices();
        // A chosen writer must precede the reader, and at least one choice must hold.
        for (&choice, &writer) in choices.iter().zip(&recorded.writers) {
            let comes_first = self.solver.before(writer, recorded.txn);
            self.solver
                .add(vec![not(choice), comes_first], to_blame.clone());
        }
        self.solver.add(choices.clone(), to_blame);
        self.choices[read as usize] = choices;
    }

    /// Requires each write between a read and its writer to come before both or after both.
    fn constrain_read(&mut self, read: u32, chosen: ChosenWriter, last_writers: &[u32]) {
        let ChosenWriter {
            writer: source,
            choice,
        } = chosen;
        let between = last_writers
            .iter()
            .rev()
            .take_while(|&&it| Some(it) != source);
        let reader = self.poly.reads[read as usize].txn;
        for &writer in between {
            // The clause: `writer` follows the reader, or precedes `source`, or the read has
            // another source. Nothing can precede the initial value.
            let mut literals = vec![self.solver.before(reader, writer)];
            literals.extend(source.map(|source| self.solver.before(writer, source)));
            literals.extend(choice.map(not));
            let mut to_blame = self.poly.reads[read as usize].vertices();
            to_blame.push(writer);
            self.solver.add(literals, to_blame);
        }
    }

    /// Requires one of two writers of a key to begin after the other has committed.
    fn constrain_writes(&mut self, one: u32, other: u32) {
        let [one, other] = [one, other].map(|write| self.poly.writes[write as usize]);
        let literals = vec![
            self.solver.before(one.txn, other.since),
            self.solver.before(other.txn, one.since),
        ];
        let to_blame = vec![one.since, one.txn, other.since, other.txn];
        self.solver.add(literals, to_blame);
    }
}
