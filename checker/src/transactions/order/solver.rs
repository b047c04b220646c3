//! Decides for many pairs of vertices which comes first, so that all clauses hold and there is no
//! cycle.
//!
//! A clause requires one of its literals. A literal says that one vertex precedes another, or is a
//! plain choice. For example, take the edge a → b, and the clauses "b before c" and "c before a, or
//! d before a". "c before a" would close a cycle, so d comes first.
//!
//! The solver learns from conflicts (Marques-Silva & Sakallah 1999), and a cycle is also a conflict
//! (as in Cobra: Tan et al. 2020, §3). Decisions follow the current order, so that a good one is
//! kept.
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

/// No clause.
const NONE: u32 = u32::MAX;

/// The number of conflicts before the first restart. Later intervals grow.
const CONFLICTS_MIN: u64 = 64;

/// The clauses, and the current partial assignment.
#[derive(Default)]
pub(super) struct SatSolver {
    pub(super) topology: TopoOrder,
    variables: Vec<SatVariable>,
    /// The variable of each pair, the smaller vertex first.
    pairs: FxHashMap<(u32, u32), u32>,
    clauses: Vec<Clause>,
    /// By literal, the clauses that are looked at when it no longer holds.
    watches: Vec<Vec<u32>>,
    /// What was decided, in order.
    trail: Vec<Literal>,
    decisions: Vec<Decision>,
    /// What follows from the trail before is known.
    propagated: usize,
    /// What is undecided, by how often it was in a conflict.
    open: BinaryHeap<(u64, Reverse<u32>)>,
    conflicts: u64,
    /// How many literals all clauses have.
    length: usize,
    /// The clause that cannot hold, once it is known that not all can.
    broken: Option<u32>,
}

/// The state before a decision, to which the solver can backtrack.
#[derive(Clone, Copy)]
struct Decision {
    /// The length of the trail.
    length: usize,
    /// The number of edges that were added to the topology.
    edges: usize,
}

/// A clause that follows from a conflict.
struct LearnedClause {
    /// The first one is the only one from the level of the conflict.
    literals: Vec<Literal>,
    origin: ClauseOrigin,
}

struct SatVariable {
    /// What stands in front of what if it holds; the other way round if not.
    pair: Option<(u32, u32)>,
    holds: Option<bool>,
    /// How many decisions there were when this was known.
    level: u32,
    reason: u32,
    weight: u64,
}

struct Clause {
    literals: Vec<Literal>,
    /// Why it is true.
    origin: ClauseOrigin,
}

enum ClauseOrigin {
    /// It was given, and is about these vertices.
    Given(Vec<u32>),
    /// Else there is a cycle through these.
    Cycle(Vec<u32>),
    /// It follows from these clauses, and from what holds these variables.
    Learned(Vec<u32>, Vec<u32>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SatResult {
    /// Everything is decided.
    Solved,
    /// Not all clauses can hold.
    Refuted,
    /// It was ended.
    Ended,
}

impl SatSolver {
    pub(super) fn new(topology: TopoOrder) -> Self {
        SatSolver {
            topology,
            ..SatSolver::default()
        }
    }

    /// The literal that says that one vertex precedes another.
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

    /// A choice that is about no vertices.
    pub(super) fn new_choice(&mut self) -> Literal {
        2 * self.new_variable(None)
    }

    /// Returns true if a literal is known to hold.
    pub(super) fn holds(&self, literal: Literal) -> bool {
        self.value(literal) == Some(true)
    }

    /// Adds a clause whose reason is `about` some vertices, and takes back all decisions.
    pub(super) fn add(&mut self, mut literals: Vec<Literal>, about: Vec<u32>) {
        self.backtrack(0);
        literals.sort_unstable();
        literals.dedup();
        if literals.windows(2).any(|pair| pair[0] == not(pair[1])) {
            return;
        }
        // What does not hold for certain is watched last.
        literals.sort_by_key(|&literal| self.value(literal) == Some(false));
        let number = self.store_clause(literals, ClauseOrigin::Given(about));
        self.watch_clause(number);
    }

    /// Assigns all variables. `may_run` receives the size of the solver in bytes, and can end it.
    pub(super) fn solve(&mut self, may_run: &mut MayRun<'_>) -> SatResult {
        let mut restart_at = CONFLICTS_MIN;
        let mut looked_at = 0;
        let mut steps = 0_u32;
        while self.broken.is_none() {
            steps += 1;
            let much = self.topology.looked_at - looked_at > 1 << 16;
            if steps.is_multiple_of(1 << 10) || much {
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

    /// The vertices that show why not all clauses can hold.
    pub(super) fn blamed(&self) -> Vec<u32> {
        let mut clauses: Vec<u32> = self.broken.into_iter().collect();
        let mut seen: FxHashSet<u32> = clauses.iter().copied().collect();
        let mut blamed: FxHashSet<u32> = FxHashSet::default();
        while let Some(number) = clauses.pop() {
            let clause = &self.clauses[number as usize];
            let mut add = |number: u32| {
                if number != NONE && seen.insert(number) {
                    clauses.push(number);
                }
            };
            // Whatever of it holds, or does not, for certain is so for a reason.
            let certain = |variable: u32| match &self.variables[variable as usize] {
                it if it.holds.is_some() && it.level == 0 => it.reason,
                _ => NONE,
            };
            for literal in &clause.literals {
                add(certain(literal / 2));
            }
            match &clause.origin {
                ClauseOrigin::Given(about) | ClauseOrigin::Cycle(about) => blamed.extend(about),
                ClauseOrigin::Learned(from, facts) => {
                    from.iter().for_each(|&number| add(number));
                    facts.iter().for_each(|&variable| add(certain(variable)));
                }
            }
        }
        let mut blamed: Vec<u32> = blamed.into_iter().collect();
        blamed.sort_unstable();
        blamed
    }

    pub(super) fn bytes(&self) -> usize {
        let clause = size_of::<Clause>() + 4 * size_of::<u32>();
        let variable = size_of::<SatVariable>() + 8 * size_of::<Vec<u32>>();
        self.topology.bytes()
            + self.clauses.len() * clause
            + self.variables.len() * variable
            + 2 * self.length * size_of::<Literal>()
            + self.open.len() * size_of::<(u64, u32)>()
    }

    fn new_variable(&mut self, pair: Option<(u32, u32)>) -> u32 {
        let number = self.variables.len() as u32;
        self.variables.push(SatVariable {
            pair,
            holds: None,
            level: 0,
            reason: NONE,
            weight: 0,
        });
        self.watches.extend([Vec::new(), Vec::new()]);
        self.open.push((0, Reverse(number)));
        number
    }

    fn value(&self, literal: Literal) -> Option<bool> {
        let holds = self.variables[literal as usize / 2].holds;
        holds.map(|holds| holds == literal.is_multiple_of(2))
    }

    /// The edge that there is if a literal holds.
    fn edge(&self, literal: Literal) -> Option<(u32, u32)> {
        let (one, other) = self.variables[literal as usize / 2].pair?;
        Some(match literal % 2 {
            0 => (one, other),
            _ => (other, one),
        })
    }

    fn store_clause(&mut self, literals: Vec<Literal>, origin: ClauseOrigin) -> u32 {
        self.length += literals.len();
        self.clauses.push(Clause { literals, origin });
        self.clauses.len() as u32 - 1
    }

    /// Watches a clause of which no more than the first literal is undecided or
    /// holds, if not two do, and draws the conclusion.
    fn watch_clause(&mut self, number: u32) {
        let literals = &self.clauses[number as usize].literals;
        let (first, second) = (literals.first().copied(), literals.get(1).copied());
        for literal in [first, second].into_iter().flatten() {
            self.watches[literal as usize].push(number);
        }
        let is_alone = second.is_none_or(|second| self.value(second) == Some(false));
        match first {
            Some(first) if self.value(first) != Some(false) => {
                if is_alone && self.value(first).is_none() {
                    self.assume(first, number);
                }
            }
            _ => self.broken = Some(number),
        }
    }

    fn assume(&mut self, literal: Literal, reason: u32) {
        let level = self.decisions.len() as u32;
        let variable = &mut self.variables[literal as usize / 2];
        variable.holds = Some(literal.is_multiple_of(2));
        (variable.level, variable.reason) = (level, reason);
        self.trail.push(literal);
    }

    /// Decides one more variable as the current order has it. Returns false if none is left.
    fn decide(&mut self) -> bool {
        while let Some((_, Reverse(number))) = self.open.pop() {
            let variable = &self.variables[number as usize];
            if variable.holds.is_some() {
                continue;
            }
            let rank = |vertex: u32| self.topology.rank(vertex);
            let holds = variable.pair.is_some_and(|it| rank(it.0) < rank(it.1));
            let edges = self.topology.added();
            let length = self.trail.len();
            self.decisions.push(Decision { length, edges });
            self.assume(2 * number + u32::from(!holds), NONE);
            return true;
        }
        false
    }

    /// Draws all conclusions from the trail. Returns a clause that cannot hold, if there is one.
    fn propagate(&mut self) -> Option<u32> {
        while let Some(&literal) = self.trail.get(self.propagated) {
            if let Some((from, to)) = self.edge(literal)
                && let Err(way) = self.topology.add(from, to, literal)
            {
                return Some(self.cycle_clause(literal, from, to, &way));
            }
            self.propagated += 1;
            if let Some(conflict) = self.visit_watches(not(literal)) {
                return Some(conflict);
            }
        }
        None
    }

    /// Stores the clause that forbids a cycle.
    fn cycle_clause(&mut self, closing: Literal, from: u32, to: u32, way: &[HalfEdge]) -> u32 {
        let mut literals = vec![not(closing)];
        let due = way.iter().filter(|way| way.due_to != FIXED);
        literals.extend(due.map(|way| not(way.due_to)));
        let vertices = way.iter().map(|way| way.vertex).chain([from, to]).collect();
        self.store_clause(literals, ClauseOrigin::Cycle(vertices))
    }

    /// Visits the clauses that watch a literal which has become false. Returns one that cannot
    /// hold.
    fn visit_watches(&mut self, gone: Literal) -> Option<u32> {
        let mut waiting = std::mem::take(&mut self.watches[gone as usize]);
        let mut conflict = None;
        let mut place = 0;
        while place < waiting.len() && conflict.is_none() {
            let number = waiting[place];
            let mut literals = std::mem::take(&mut self.clauses[number as usize].literals);
            if literals[0] == gone {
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
                waiting.swap_remove(place);
            } else {
                place += 1;
            }
            self.clauses[number as usize].literals = literals;

            // Without one, the first literal has to hold.
            match self.value(first) {
                _ if other.is_some() => {}
                Some(true) => {}
                Some(false) => conflict = Some(number),
                None => self.assume(first, number),
            }
        }
        self.watches[gone as usize] = waiting;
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
        if level == 0 {
            self.broken = Some(conflict);
            return;
        }

        // The conflict can be older than the last decision.
        self.backtrack(level);
        let LearnedClause {
            mut literals,
            origin,
        } = self.analyze(conflict, level);

        // The second watch is the literal that was assigned last among the others.
        let second = (1..literals.len()).max_by_key(|&place| self.level_of(literals[place]));
        let back = second.map_or(0, |place| self.level_of(literals[place]));
        if let Some(place) = second {
            literals.swap(1, place);
        }
        self.backtrack(back);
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
        let mut place = self.trail.len();

        loop {
            from.push(clause);
            for &literal in &self.clauses[clause as usize].literals {
                let number = literal / 2;
                if !seen.insert(number) {
                    continue;
                }
                let variable = &mut self.variables[number as usize];
                // Late conflicts weigh more.
                variable.weight += self.conflicts;
                match variable.level {
                    0 => facts.push(number),
                    same if same == level => left_in_level += 1,
                    _ => literals.push(literal),
                }
            }

            place -= 1;
            while !seen.contains(&(self.trail[place] / 2)) {
                place -= 1;
            }
            let latest = self.trail[place];
            left_in_level -= 1;
            if left_in_level == 0 {
                literals[0] = not(latest);
                let origin = ClauseOrigin::Learned(from, facts);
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
        let Some(&Decision { length, edges }) = self.decisions.get(level as usize) else {
            return;
        };
        for literal in self.trail.drain(length..) {
            let variable = &mut self.variables[literal as usize / 2];
            variable.holds = None;
            self.open.push((variable.weight, Reverse(literal / 2)));
        }
        self.topology.truncate(edges);
        self.decisions.truncate(level as usize);
        self.propagated = self.propagated.min(length);
    }
}
