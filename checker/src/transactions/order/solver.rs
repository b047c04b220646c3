//! A small SAT solver for the search in `order`. It decides for many pairs of vertices which comes
//! first, so that all clauses hold and the graph has no cycle.
//!
//! A clause requires one of its literals. A literal says that one vertex precedes another, or is a
//! plain choice. For example, take the edge a → b, and the clauses "b before c" and "c before a, or
//! d before a". "c before a" would close the cycle a → b → c → a, so d comes before a.
//!
//! The solver learns from conflicts (Marques-Silva & Sakallah 1999), and a cycle is also a conflict
//! (as in Cobra: Tan et al. 2020, §3). `solve` repeats these steps:
//!
//! 1. `propagate` adds the edge of each true literal to the graph, and assigns the literals that
//!    clauses force. Each clause *watches* two of its literals, and is visited only when one of
//!    them becomes false.
//! 2. On a false clause or a cycle, `learn` derives a new clause and backtracks.
//! 3. Otherwise, `decide` assigns one more variable. It follows the current topological order of
//!    the graph, so that an order that is nearly right changes little.
//!
//! If the clauses cannot hold, `blamed` traces the refutation back to the vertices that it needs.
//!
//! The time is exponential at worst, in the number of pairs that clauses mention.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::{FxHashMap, FxHashSet};

use super::incremental_toposort::{FIXED, HalfEdge, TopoOrder};
use crate::linearizability::limiter::MayRun;

/// Twice the number of a variable, plus one if it is negated.
pub(super) type Literal = u32;

pub(super) const fn not(literal: Literal) -> Literal {
    literal ^ 1
}

/// The `reason` of a variable that no clause has forced.
const NO_CLAUSE: u32 = u32::MAX;

/// The number of conflicts before the first restart. Later intervals grow.
const CONFLICTS_MIN: u64 = 64;

/// The clauses, and the current partial assignment.
#[derive(Default)]
pub(super) struct SatSolver {
    pub(super) topology: TopoOrder,
    variables: Vec<SatVariable>,
    /// The variable for each pair of vertices, the smaller vertex first.
    pairs: FxHashMap<(u32, u32), u32>,
    clauses: Vec<Clause>,
    /// By literal, the clauses to visit when the literal becomes false.
    watches: Vec<Vec<u32>>,
    /// The assigned literals, in order of assignment.
    trail: Vec<Literal>,
    decisions: Vec<Decision>,
    /// The number of literals on the trail whose consequences are known.
    propagated: usize,
    /// The unassigned variables, the most active first. May also hold some that are assigned.
    unassigned: BinaryHeap<(u64, Reverse<u32>)>,
    conflicts: u64,
    /// The total number of literals in all clauses.
    literal_count: usize,
    /// The clause that is false without any decision, once the clauses are known to be
    /// unsatisfiable.
    refuting_clause: Option<u32>,
}

/// The state before a decision, to which the solver can backtrack.
#[derive(Clone, Copy)]
struct Decision {
    trail_length: usize,
    /// The number of edges that were added to the topology.
    edges: usize,
}

/// A clause that follows from a conflict.
struct LearnedClause {
    /// The literals. Only the first is from the decision level of the conflict.
    literals: Vec<Literal>,
    origin: ClauseOrigin,
}

struct SatVariable {
    /// The two vertices that the variable orders: the first precedes the second if it is true, and
    /// follows it if it is false. `None` for a plain choice.
    pair: Option<(u32, u32)>,
    holds: Option<bool>,
    /// The decision level: the number of decisions when the variable was assigned.
    level: u32,
    /// The clause that forced the assignment; `NO_CLAUSE` for a decision.
    reason: u32,
    /// A score that grows with each conflict in which the variable takes part.
    activity: u64,
}

struct Clause {
    literals: Vec<Literal>,
    /// The reason why the clause must hold.
    origin: ClauseOrigin,
}

enum ClauseOrigin {
    /// The caller added the clause, and it concerns these vertices.
    Given(Vec<u32>),
    /// The clause forbids a cycle through these vertices.
    Cycle(Vec<u32>),
    /// The clause follows from the clauses `from`, and from the values that the variables `facts`
    /// have at level 0.
    Learned { from: Vec<u32>, facts: Vec<u32> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SatResult {
    /// All variables are assigned, and all clauses hold.
    Solved,
    /// Not all clauses can hold.
    Refuted,
    /// The search reached a limit.
    Ended,
}

impl SatSolver {
    pub(super) fn new(topology: TopoOrder) -> Self {
        SatSolver {
            topology,
            ..SatSolver::default()
        }
    }

    /// Returns the literal that says that `one` precedes `other`.
    pub(super) fn before(&mut self, one: u32, other: u32) -> Literal {
        let pair = (one.min(other), one.max(other));
        let variable = match self.pairs.get(&pair) {
            Some(&variable) => variable,
            None => {
                let variable = self.new_variable(Some(pair));
                self.pairs.insert(pair, variable);
                variable
            }
        };
        2 * variable + u32::from(one > other)
    }

    /// Returns the literal of a new variable that orders no vertices.
    pub(super) fn new_choice(&mut self) -> Literal {
        2 * self.new_variable(None)
    }

    /// Returns true if a literal is known to hold.
    pub(super) fn holds(&self, literal: Literal) -> bool {
        self.value(literal) == Some(true)
    }

    /// Adds a clause, and takes back all decisions. `about` has the vertices to blame if the clause
    /// takes part in a refutation.
    pub(super) fn add(&mut self, mut literals: Vec<Literal>, about: Vec<u32>) {
        self.backtrack(0);
        literals.sort_unstable();
        literals.dedup();
        // A clause with a literal and its negation always holds.
        if literals.windows(2).any(|pair| pair[0] == not(pair[1])) {
            return;
        }
        // Move the false literals to the end, because the first two are watched.
        literals.sort_by_key(|&literal| self.value(literal) == Some(false));
        let number = self.store_clause(literals, ClauseOrigin::Given(about));
        self.watch_clause(number);
    }

    /// Assigns all variables. `may_run` receives the size of the solver in bytes, and can end it.
    pub(super) fn solve(&mut self, may_run: &mut MayRun<'_>) -> SatResult {
        let mut restart_at = CONFLICTS_MIN;
        let mut looked_at = 0;
        let mut steps = 0_u32;
        while self.refuting_clause.is_none() {
            steps += 1;
            // Check the budget every 1,024 steps, or sooner if the cycle checks visited many edges.
            let has_visited_many = self.topology.looked_at - looked_at > 1 << 16;
            if steps.is_multiple_of(1 << 10) || has_visited_many {
                looked_at = self.topology.looked_at;
                if !may_run(self.bytes()) {
                    return SatResult::Ended;
                }
            }

            if let Some(conflict) = self.propagate() {
                self.learn(conflict);
                if self.conflicts > restart_at {
                    restart_at = self.conflicts + restart_at / 2;
                    self.backtrack(0);
                }
            } else if !self.decide() {
                return SatResult::Solved;
            }
        }
        SatResult::Refuted
    }

    /// Returns the vertices that show why not all clauses can hold.
    pub(super) fn blamed(&self) -> Vec<u32> {
        let mut clauses: Vec<u32> = self.refuting_clause.into_iter().collect();
        let mut seen: FxHashSet<u32> = clauses.iter().copied().collect();
        let mut blamed: FxHashSet<u32> = FxHashSet::default();
        while let Some(number) = clauses.pop() {
            let clause = &self.clauses[number as usize];
            let mut add = |number: u32| {
                if number != NO_CLAUSE && seen.insert(number) {
                    clauses.push(number);
                }
            };
            // Also follow the reason of each variable that is assigned at level 0.
            let reason_at_level_0 = |variable: u32| match &self.variables[variable as usize] {
                it if it.holds.is_some() && it.level == 0 => it.reason,
                _ => NO_CLAUSE,
            };
            for literal in &clause.literals {
                add(reason_at_level_0(literal / 2));
            }
            match &clause.origin {
                ClauseOrigin::Given(about) | ClauseOrigin::Cycle(about) => blamed.extend(about),
                ClauseOrigin::Learned { from, facts } => {
                    from.iter().for_each(|&number| add(number));
                    facts
                        .iter()
                        .for_each(|&variable| add(reason_at_level_0(variable)));
                }
            }
        }
        let mut blamed: Vec<u32> = blamed.into_iter().collect();
        blamed.sort_unstable();
        blamed
    }

    pub(super) fn bytes(&self) -> usize {
        // A rough estimate. The factors allow for the lists that a clause or a variable has on the
        // heap, and for spare capacity.
        let clause = size_of::<Clause>() + 4 * size_of::<u32>();
        let variable = size_of::<SatVariable>() + 8 * size_of::<Vec<u32>>();
        self.topology.bytes()
            + self.clauses.len() * clause
            + self.variables.len() * variable
            + 2 * self.literal_count * size_of::<Literal>()
            + self.unassigned.len() * size_of::<(u64, u32)>()
    }

    fn new_variable(&mut self, pair: Option<(u32, u32)>) -> u32 {
        let number = self.variables.len() as u32;
        self.variables.push(SatVariable {
            pair,
            holds: None,
            level: 0,
            reason: NO_CLAUSE,
            activity: 0,
        });
        self.watches.extend([Vec::new(), Vec::new()]);
        self.unassigned.push((0, Reverse(number)));
        number
    }

    fn value(&self, literal: Literal) -> Option<bool> {
        let holds = self.variables[literal as usize / 2].holds;
        holds.map(|holds| holds == literal.is_multiple_of(2))
    }

    /// Returns the edge that a literal adds when it is true; `None` for a plain choice.
    fn edge(&self, literal: Literal) -> Option<(u32, u32)> {
        let (one, other) = self.variables[literal as usize / 2].pair?;
        Some(match literal % 2 {
            0 => (one, other),
            _ => (other, one),
        })
    }

    fn store_clause(&mut self, literals: Vec<Literal>, origin: ClauseOrigin) -> u32 {
        self.literal_count += literals.len();
        self.clauses.push(Clause { literals, origin });
        self.clauses.len() as u32 - 1
    }

    /// Watches the first two literals of a clause; its false literals must come last. Assigns the
    /// first literal if no other can hold, and notes the refutation if none can.
    fn watch_clause(&mut self, number: u32) {
        let literals = &self.clauses[number as usize].literals;
        let (first, second) = (literals.first().copied(), literals.get(1).copied());
        for literal in [first, second].into_iter().flatten() {
            self.watches[literal as usize].push(number);
        }
        let are_others_false = second.is_none_or(|second| self.value(second) == Some(false));
        match first {
            Some(first) if self.value(first) != Some(false) => {
                if are_others_false && self.value(first).is_none() {
                    self.assign(first, number);
                }
            }
            _ => self.refuting_clause = Some(number),
        }
    }

    /// Makes a literal true at the current decision level.
    fn assign(&mut self, literal: Literal, reason: u32) {
        let level = self.decisions.len() as u32;
        let variable = &mut self.variables[literal as usize / 2];
        variable.holds = Some(literal.is_multiple_of(2));
        (variable.level, variable.reason) = (level, reason);
        self.trail.push(literal);
    }

    /// Decides one more variable, in agreement with the current order. Returns false if none is
    /// left.
    fn decide(&mut self) -> bool {
        while let Some((_, Reverse(number))) = self.unassigned.pop() {
            let variable = &self.variables[number as usize];
            if variable.holds.is_some() {
                continue;
            }
            let rank = |vertex: u32| self.topology.rank(vertex);
            // A plain choice is tried as false first.
            let holds = variable.pair.is_some_and(|it| rank(it.0) < rank(it.1));
            let edges = self.topology.added();
            let trail_length = self.trail.len();
            self.decisions.push(Decision {
                trail_length,
                edges,
            });
            self.assign(2 * number + u32::from(!holds), NO_CLAUSE);
            return true;
        }
        false
    }

    /// Draws all conclusions from the trail. Returns a clause that cannot hold, if there is one.
    fn propagate(&mut self) -> Option<u32> {
        while let Some(&literal) = self.trail.get(self.propagated) {
            // If the edge would close a cycle, `path` is the rest of that cycle.
            if let Some((from, to)) = self.edge(literal)
                && let Err(path) = self.topology.add(from, to, literal)
            {
                return Some(self.cycle_clause(literal, from, to, &path));
            }
            self.propagated += 1;
            if let Some(conflict) = self.visit_watches(not(literal)) {
                return Some(conflict);
            }
        }
        None
    }

    /// Stores the clause that forbids a cycle, for `analyze` and `blamed`. The clause needs no
    /// watches, because the graph would find the same cycle again.
    fn cycle_clause(&mut self, closing: Literal, from: u32, to: u32, path: &[HalfEdge]) -> u32 {
        let mut literals = vec![not(closing)];
        // `due_to` is the literal that added an edge. The graph's own edges are `FIXED`, and have
        // none.
        let added = path.iter().filter(|edge| edge.due_to != FIXED);
        literals.extend(added.map(|edge| not(edge.due_to)));
        let vertices = path
            .iter()
            .map(|edge| edge.vertex)
            .chain([from, to])
            .collect();
        self.store_clause(literals, ClauseOrigin::Cycle(vertices))
    }

    /// Visits the clauses that watch a literal which has become false. Returns a clause that cannot
    /// hold, if there is one.
    fn visit_watches(&mut self, falsified: Literal) -> Option<u32> {
        let mut watchers = std::mem::take(&mut self.watches[falsified as usize]);
        let mut conflict = None;
        let mut index = 0;
        while index < watchers.len() && conflict.is_none() {
            let number = watchers[index];
            let mut literals = std::mem::take(&mut self.clauses[number as usize].literals);
            // The first two literals are the watched ones. Make the false one the second.
            if literals[0] == falsified {
                literals.swap(0, 1);
            }

            // Unless the clause holds already, it watches another literal that may still hold.
            let first = literals[0];
            let other = match self.value(first) {
                Some(true) => None,
                _ => (2..literals.len()).find(|&at| self.value(literals[at]) != Some(false)),
            };
            if let Some(at) = other {
                literals.swap(1, at);
                self.watches[literals[1] as usize].push(number);
                watchers.swap_remove(index);
            } else {
                index += 1;
            }
            self.clauses[number as usize].literals = literals;

            // If no other literal can be watched, the first literal has to hold.
            match self.value(first) {
                _ if other.is_some() => {}
                Some(true) => {}
                Some(false) => conflict = Some(number),
                None => self.assign(first, number),
            }
        }
        self.watches[falsified as usize] = watchers;
        conflict
    }

    /// Learns a clause from a conflict, and backtracks to where that clause forces a literal.
    fn learn(&mut self, conflict: u32) {
        self.conflicts += 1;
        let literals = self.clauses[conflict as usize].literals.iter();
        let level = literals
            .map(|&literal| self.level_of(literal))
            .max()
            .unwrap_or(0);
        // A conflict that depends on no decision refutes the clauses.
        if level == 0 {
            self.refuting_clause = Some(conflict);
            return;
        }

        // `analyze` needs a trail that ends at the level of the conflict.
        self.backtrack(level);
        let LearnedClause {
            mut literals,
            origin,
        } = self.analyze(conflict, level);

        // The second watch is the literal that was assigned last among the others.
        let second = (1..literals.len()).max_by_key(|&index| self.level_of(literals[index]));
        let backjump_level = second.map_or(0, |index| self.level_of(literals[index]));
        if let Some(index) = second {
            literals.swap(1, index);
        }
        self.backtrack(backjump_level);
        let number = self.store_clause(literals, origin);
        self.watch_clause(number);
    }

    /// Replaces the literals of a conflict by their reasons, the latest first, until only one of
    /// its `level` is left: the first unique implication point.
    fn analyze(&mut self, conflict: u32, level: u32) -> LearnedClause {
        let mut seen: FxHashSet<u32> = FxHashSet::default();
        let mut from = Vec::new();
        let mut facts = Vec::new();
        // The first literal is filled in at the end.
        let mut literals = vec![0];
        let mut left_in_level = 0;
        let mut clause = conflict;
        let mut index = self.trail.len();

        loop {
            from.push(clause);
            for &literal in &self.clauses[clause as usize].literals {
                let number = literal / 2;
                if !seen.insert(number) {
                    continue;
                }
                let variable = &mut self.variables[number as usize];
                // Late conflicts weigh more.
                variable.activity += self.conflicts;
                match variable.level {
                    0 => facts.push(number),
                    same if same == level => left_in_level += 1,
                    _ => literals.push(literal),
                }
            }

            // Find the latest literal on the trail that takes part in the conflict.
            index -= 1;
            while !seen.contains(&(self.trail[index] / 2)) {
                index -= 1;
            }
            let latest = self.trail[index];
            left_in_level -= 1;
            if left_in_level == 0 {
                literals[0] = not(latest);
                let origin = ClauseOrigin::Learned { from, facts };
                return LearnedClause { literals, origin };
            }
            clause = self.variables[latest as usize / 2].reason;
        }
    }

    fn level_of(&self, literal: Literal) -> u32 {
        self.variables[literal as usize / 2].level
    }

    /// Takes back all decisions after the first `level` ones.
    fn backtrack(&mut self, level: u32) {
        let Some(&Decision {
            trail_length,
            edges,
        }) = self.decisions.get(level as usize)
        else {
            return;
        };
        for literal in self.trail.drain(trail_length..) {
            let variable = &mut self.variables[literal as usize / 2];
            variable.holds = None;
            self.unassigned
                .push((variable.activity, Reverse(literal / 2)));
        }
        self.topology.truncate(edges);
        self.decisions.truncate(level as usize);
        self.propagated = self.propagated.min(trail_length);
    }
}
