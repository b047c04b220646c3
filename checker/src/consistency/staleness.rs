//! Measures stale reads: the smallest k for which a history is k-atomic.
//!
//! A history is k-atomic if its operations have an order in real time in which each read returns
//! one of the k newest values (Golab, Hurwitz and Li, "On the k-Atomicity-Verification Problem",
//! ICDCS 2013). 1-atomic means linearizable, which `linearizability` decides. The paper shows that
//! other k can be decided for each key separately:
//!
//! - The number of writes that lie completely between a read and its write is a lower bound.
//! - Any order that was found is an upper bound.
//! - Between the two, the module `search` tries orders of the operations for each k. This is
//!   exponential only in the number of overlapping writes, and does not need distinct values.
//!
//! If a search reaches a limit, the result is an interval. A cas must find the newest value
//! whatever k is. A failed cas must find one of the k newest values, except its expected one.
//!
//! For example, in `write 1, write 2, write 3, read 1`, one after the other, two writes lie between
//! the read and its write. The smallest k is 3.
//!
//! A *move* of a search places one write in its order. An operation is *needed* if every order must
//! contain it. The *source* of a read is the write that it returned.

use std::fmt;

use serde::Serialize;

use super::operations::{OpTable, RwKind};
use super::reads_from::ReadsFrom;
use super::search::{Precedence, SearchOp, StaleSearch, StaleStatus};
use super::witness::{self, Witness};
use super::{Finding, Property};
use crate::linearizability::budget::Budget;
use crate::sort::sort_by_u64;

/// The known bounds of the smallest k.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Staleness {
    /// The lower bound; `None` if no k is large enough.
    pub at_least: Option<usize>,
    /// The upper bound, if it is known.
    pub at_most: Option<usize>,
}

impl Staleness {
    /// The trivial bounds: k is at least 1, and nothing else is known.
    pub(super) const UNKNOWN: Staleness = Staleness::between(Some(1), None);

    const fn between(at_least: Option<usize>, at_most: Option<usize>) -> Staleness {
        Staleness { at_least, at_most }
    }
}

impl fmt::Display for Staleness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.at_least, self.at_most) {
            (None, _) => write!(f, "no k is large enough"),
            (Some(least), Some(most)) if least == most => write!(f, "the smallest k is {least}"),
            (Some(least), Some(most)) => write!(f, "the smallest k is between {least} and {most}"),
            (Some(1), None) => write!(f, "nothing is known of the smallest k"),
            (Some(least), None) => write!(f, "the smallest k is {least} or more"),
        }
    }
}

/// The bounds for one key or for all, with the proof of the lower one.
pub(super) struct StaleBounds {
    pub(super) staleness: Staleness,
    proof: Option<Box<Witness>>,
}

impl StaleBounds {
    /// Returns the bounds of a history for which no k is large enough.
    fn unbounded(proof: Box<Witness>) -> Self {
        StaleBounds {
            staleness: Staleness::between(None, None),
            proof: Some(proof),
        }
    }

    /// Decides whether reads are at most as stale as allowed.
    pub(super) fn conclude(self, allowed: usize) -> Finding {
        let Staleness { at_least, at_most } = self.staleness;
        if at_most.is_some_and(|most| most <= allowed) {
            return Finding::Valid;
        }
        let is_too_stale = at_least.is_none_or(|least| least > allowed);
        // A lower bound of 1 has no proof, but never exceeds `allowed`.
        let Some(mut witness) = self.proof.filter(|_| is_too_stale) else {
            return Finding::GaveUp;
        };
        witness.staleness = Some(self.staleness);
        Finding::Invalid(witness)
    }
}

/// Measures the staleness. `is_atomic` is true if the history is already known to be linearizable.
pub(super) fn measure(history: &OpTable<'_>, is_atomic: bool, budget: &Budget<'_>) -> StaleBounds {
    let mut all = StaleBounds {
        staleness: Staleness::between(Some(1), Some(1)),
        proof: None,
    };
    if is_atomic {
        return all;
    }

    // The stalest key decides.
    for of_key in &history.by_key() {
        if !has_time(budget) {
            // The unchecked keys could be staler, so no upper bound is known.
            all.staleness.at_most = None;
            break;
        }
        let StaleBounds { staleness, proof } = KeyStaleness::new(of_key).measure(budget);
        let most = all.staleness.at_most.zip(staleness.at_most);
        all.staleness.at_most = most.map(|(one, other)| one.max(other));
        // A lower bound of `None` means that no k is large enough, which is the stalest case.
        let is_staler = |known| staleness.at_least.is_none_or(|least| least > known);
        if all.staleness.at_least.is_some_and(is_staler) {
            all.staleness.at_least = staleness.at_least;
            all.proof = proof;
        }
    }

    if all.staleness.at_least.is_none() {
        all.staleness.at_most = None;
    }
    all
}

/// Returns whether the budget has time left. The searches account for their memory themselves, so
/// this reports 0 bytes.
fn has_time(budget: &Budget<'_>) -> bool {
    budget.allows(0)
}

/// A read and the write that it returned, as positions among the operations of a search.
#[derive(Clone, Copy)]
struct ReadWithSource {
    read: usize,
    /// `None` for the initial value.
    source: Option<usize>,
}

/// The operations of one key, prepared for searches.
struct KeyStaleness<'a> {
    history: &'a OpTable<'a>,
    /// The operations. A write's completion is moved up to the end of the first read that returned
    /// it, if that is earlier.
    ops: Vec<SearchOp>,
    /// The reads whose source is known, each with that source.
    sources: Vec<ReadWithSource>,
    /// An operation that returned a value that no operation can have written.
    impossible: Option<u32>,
}

impl<'a> KeyStaleness<'a> {
    fn new(history: &'a OpTable<'a>) -> Self {
        let known = ReadsFrom::new(history);
        // `ReadsFrom` numbers reads and writes as nodes, with two for a cas. Map a node to its
        // operation.
        let op_of = |node: u32| known.node(node).op as usize;
        let sources = known.reads().map(|(read, source)| ReadWithSource {
            read: op_of(read),
            source: source.map(op_of),
        });
        let mut sources: Vec<ReadWithSource> = sources.collect();

        let mut ops = SearchOp::from_history(history);
        shorten_writes(&mut ops, &sources);
        let impossible = known.unexplained.or(find_early_read(&ops, &sources));
        let ops = without_unseen_writes(history, &ops, &mut sources);
        KeyStaleness {
            history,
            ops,
            sources,
            impossible,
        }
    }

    /// Narrows the bounds until they meet, or the budget runs out. Each pass gives every search a
    /// limited number of moves, so that one hard search cannot use up the budget.
    fn measure(&self, budget: &Budget<'_>) -> StaleBounds {
        if let Some(op) = self.impossible {
            let proof = witness::thin_air_or_early(self.history, Property::KAtomicity, op);
            return StaleBounds::unbounded(proof);
        }

        let (mut least, mut proof) = self.lower_bound(budget);
        let mut most = None;
        let mut moves = MOVES_IN_FIRST_PASS;
        let bytes_outside_search = 0;
        loop {
            // Any order gives an upper bound, so first search without a limit on k.
            if most.is_none() {
                let mut search = self.search(usize::MAX);
                match search.run(moves, bytes_outside_search, budget) {
                    StaleStatus::Found(k_of_order) => most = Some(k_of_order.max(least)),
                    StaleStatus::Refuted => {
                        return StaleBounds::unbounded(no_order_witness(&search, None));
                    }
                    StaleStatus::Paused => {}
                }
            }

            // Try each k between the bounds. The lower bound rises only one step at a time. If the
            // search for `least` runs out of moves, refutations of a larger k are ignored, and the
            // next pass tries `least` again.
            let mut k = least;
            while most.is_none_or(|most| k < most) && k <= self.ops.len() && has_time(budget) {
                let mut search = self.search(k);
                match search.run(moves, bytes_outside_search, budget) {
                    StaleStatus::Found(_) => most = Some(k),
                    StaleStatus::Refuted if k == least => {
                        least += 1;
                        proof = Some(no_order_witness(&search, Some(k)));
                    }
                    StaleStatus::Refuted | StaleStatus::Paused => {}
                }
                k += 1;
            }

            if most == Some(least) || !has_time(budget) || moves == u64::MAX {
                let staleness = Staleness::between(Some(least), most);
                return StaleBounds { staleness, proof };
            }
            moves = moves.saturating_mul(8);
        }
    }

    fn search(&self, k: usize) -> StaleSearch<'_> {
        let precedence = Box::new(RealTime::new(&self.ops));
        StaleSearch::new(self.history, &self.ops, k, precedence)
    }

    /// Returns a lower bound on k, with its proof: one more than the maximum number of writes that
    /// lie completely between a read and its write.
    fn lower_bound(&self, budget: &Budget<'_>) -> (usize, Option<Box<Witness>>) {
        let is_write = |op: &&SearchOp| op.needed && op.kind.writes().is_some();
        let mut writes: Vec<&SearchOp> = self.ops.iter().filter(is_write).collect();
        sort_by_u64(&mut writes, |op| op.completed);

        let mut least = 1;
        let mut proof = None;
        for &ReadWithSource { read, source } in &self.sources {
            if !has_time(budget) {
                break;
            }
            let read = &self.ops[read];
            let source = source.map(|source| &self.ops[source]);
            // Count the writes that began after the source ended, and ended before the read began.
            // The initial value precedes all events.
            let after_source = source.map_or(0, |source| source.completed + 1);
            let ended_before_read = writes.partition_point(|op| op.completed < read.invoked);
            let latest_first = writes[..ended_before_read].iter().rev();
            let ended_between = latest_first.take_while(|op| op.completed >= after_source);
            let between = ended_between.filter(|op| op.invoked >= after_source);

            let count = between.clone().count();
            if count >= least {
                least = count + 1;
                let between: Vec<u32> = between.map(|op| op.id).collect();
                let source = source.map(|op| op.id);
                proof = Some(witness::stale_read(self.history, read.id, source, &between));
            }
        }
        (least, proof)
    }
}

/// Marks each write that a read returned as needed, and makes it end no later than that read.
/// That loses no order, because a write must come before every read that returns it.
///
/// A cas is both a write and a read. So if a cas is shortened, its own source may have to be
/// shortened too, and the loop repeats until nothing changes.
fn shorten_writes(ops: &mut [SearchOp], sources: &[ReadWithSource]) {
    loop {
        let mut has_changed = false;
        // Changes spread towards the past, so visit the late reads first.
        for &ReadWithSource { read, source } in sources.iter().rev() {
            let Some(source) = source else { continue };
            let end = ops[read].completed;
            let write = &mut ops[source];
            has_changed |= !write.needed || end < write.completed;
            write.needed = true;
            write.completed = write.completed.min(end);
        }
        if !has_changed {
            return;
        }
    }
}

/// Finds a read that ended before its write began.
fn find_early_read(ops: &[SearchOp], sources: &[ReadWithSource]) -> Option<u32> {
    let early = sources.iter().find(|&&ReadWithSource { read, source }| {
        source.is_some_and(|source| ops[read].completed < ops[source].invoked)
    })?;
    Some(early.read as u32)
}

/// Leaves out the writes of unknown outcome that no read can have seen, and renumbers `sources`.
/// Such a write need not have taken effect, and could only make reads staler.
fn without_unseen_writes(
    history: &OpTable<'_>,
    ops: &[SearchOp],
    sources: &mut [ReadWithSource],
) -> Vec<SearchOp> {
    // Values are numbered from 0, and `key_of` has one entry for each.
    let value_count = history.key_of.len();
    let mut is_read = vec![false; value_count];
    for value_id in ops.iter().filter_map(|op| op.kind.reads()) {
        is_read[value_id as usize] = true;
    }
    // A failed cas may have seen any value.
    let has_failed_cas = ops.iter().any(|op| matches!(op.kind, RwKind::ReadOther(_)));
    let is_seen = |value_id| has_failed_cas || is_read[value_id as usize];

    let mut new_index = vec![0; ops.len()];
    let mut kept = Vec::with_capacity(ops.len());
    for (old_index, op) in ops.iter().enumerate() {
        new_index[old_index] = kept.len();
        if op.needed || op.kind.writes().is_none_or(is_seen) {
            kept.push(*op);
        }
    }

    for ReadWithSource { read, source } in sources {
        *read = new_index[*read];
        *source = source.map(|source| new_index[source]);
    }
    kept
}

/// Builds the counterexample that says that no order lets reads return one of the `k` newest
/// values. Without `k`, no order exists at all.
fn no_order_witness(search: &StaleSearch<'_>, k: Option<usize>) -> Box<Witness> {
    let newest = match k {
        Some(1) => " in which reads return the newest value".to_owned(),
        Some(k) => format!(" in which reads return one of the {k} newest values"),
        None => String::new(),
    };
    search.witness(Property::KAtomicity, &format!(" of the key{newest}"))
}

/// The real-time precedence rule: an operation comes after all operations that ended before it
/// began.
struct RealTime<'a> {
    ops: &'a [SearchOp],
    /// A circular linked list of the unplaced operations, in the order of `ops`. `next` and
    /// `previous` are the links in both directions. The extra entry at index `ops.len()` is the
    /// list's head.
    next: Vec<u32>,
    previous: Vec<u32>,
    /// A stack with an entry for each `place` that was not undone, after a first 0. Each is the end
    /// of the range of `ops` that has all operations placed by then.
    placed_ends: Vec<u32>,
}

impl<'a> RealTime<'a> {
    fn new(ops: &'a [SearchOp]) -> Self {
        let head = ops.len() as u32;
        RealTime {
            ops,
            next: (1..=head).chain([0]).collect(),
            previous: [head].into_iter().chain(0..head).collect(),
            placed_ends: vec![0],
        }
    }

    fn unplaced(&self) -> impl Iterator<Item = u32> {
        let head = self.ops.len() as u32;
        let first = Some(self.next[head as usize]);
        let all = std::iter::successors(first, |&op| Some(self.next[op as usize]));
        all.take_while(move |&op| op != head)
    }
}

impl Precedence for RealTime<'_> {
    /// Returns the unplaced operations that began before any unplaced one ended.
    fn candidates(&self) -> Vec<u32> {
        let mut first_completion = u64::MAX;
        let mut open = Vec::new();
        for number in self.unplaced() {
            let op = self.ops[number as usize];
            if op.invoked > first_completion {
                break;
            }
            open.push(number);
            // An optional operation may be skipped, so its end holds no other operation back.
            if op.needed {
                first_completion = first_completion.min(op.completed);
            }
        }
        open.retain(|&number| self.ops[number as usize].invoked <= first_completion);
        open
    }

    fn place(&mut self, op: u32) {
        let (previous, next) = (self.previous[op as usize], self.next[op as usize]);
        self.next[previous as usize] = next;
        self.previous[next as usize] = previous;
        let placed_end = self.placed_ends.last().copied().unwrap_or(0);
        self.placed_ends.push(placed_end.max(op + 1));
    }

    fn undo(&mut self, op: u32) {
        // `place` left the operation's own links intact, so they still point to its neighbours.
        let (previous, next) = (self.previous[op as usize], self.next[op as usize]);
        self.next[previous as usize] = op;
        self.previous[next as usize] = op;
        self.placed_ends.pop();
    }

    /// Appends numbers that identify the set of placed operations, so that the search can recognise
    /// a set that it has tried before. They are the end of the range that contains all placed
    /// operations, and then the unplaced operations in that range.
    fn write_state(&self, row: &mut Vec<u32>) {
        let placed_end = self.placed_ends.last().copied().unwrap_or(0);
        row.push(placed_end);
        row.extend(self.unplaced().take_while(|&op| op < placed_end));
    }
}

/// The number of moves of each search in the first pass. Each later pass has eight times more.
const MOVES_IN_FIRST_PASS: u64 = 1 << 14;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tribunal_histories::{Event, Header, History, Kind, Nil, Process, Value};

    use super::*;
    use crate::linearizability::Limits;

    /// Builds a history in which many concurrent clients write and read a few values.
    fn hard() -> History {
        let mut events = Vec::new();
        for round in 0..50_u64 {
            for kind in [Kind::Invoke, Kind::Ok] {
                for client in 0..20_u64 {
                    let index = events.len() as u64;
                    let is_read = (client + round) % 3 == 0;
                    let value = match is_read && kind == Kind::Invoke {
                        true => Value::Null,
                        false => Value::Int(((client * 7 + round * 3) % 4) as i64),
                    };
                    events.push(Event {
                        index,
                        time: index,
                        ..Event::new(
                            Process::Client(client),
                            kind,
                            if is_read { "read" } else { "write" },
                            value,
                        )
                    });
                }
            }
        }
        History::new(Header::new("register"), events)
    }

    fn judged(limits: &Limits) -> (Staleness, u64) {
        let history = hard();
        let operations = history.operations().expect("a history");
        let acts = OpTable::new(&history, &operations, Nil::Initial).expect("of registers");
        let budget = Budget::new(limits);
        let judged = KeyStaleness::new(&acts).measure(&budget).staleness;
        (judged, budget.moves())
    }

    #[test]
    fn no_search_runs_once_the_time_is_up() {
        let limits = Limits {
            time: Some(Duration::ZERO),
            ..Limits::default()
        };
        assert_eq!(judged(&limits), (Staleness::UNKNOWN, 0));
    }

    #[test]
    fn trivial_bounds_are_not_reported() {
        let bounds = |at_least, at_most| Staleness {
            at_least: Some(at_least),
            at_most,
        };
        assert_eq!(bounds(1, None), Staleness::UNKNOWN);
        let said = [(2, None), (1, Some(3)), (2, Some(2))].map(|(least, most)| bounds(least, most));
        assert_eq!(
            said.map(|it| it.to_string()),
            [
                "the smallest k is 2 or more",
                "the smallest k is between 1 and 3",
                "the smallest k is 2"
            ]
        );
    }

    mod sweeps {
        use super::*;

        #[test]
        #[ignore = "a sweep: run by .ci/run all"]
        fn many_searches_look_at_the_limits_as_often_as_one() {
            let limits = Limits {
                memory: Some(1),
                ..Limits::default()
            };
            // There is one search for each k, and none may make even one move.
            assert_eq!(judged(&limits).1, 0);
        }
    }
}
