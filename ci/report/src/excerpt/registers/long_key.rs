//! Cuts down a key that has too many operations for an excerpt.
//!
//! The cut keeps two *stretches* whole: the operations around the violation, and the last ones. A
//! diagnosis *examines* these, and may report them as wrong. From the gap before each stretch, it
//! keeps a few writes as *background*, which is never reported as wrong:
//!
//! ```text
//! gap                                    stretch
//! write 1   write 2   write 3   write 4  read -> 2   write 5   read -> 5
//! dropped   kept      kept      kept
//! ```
//!
//! Without the write of 2, the read would seem to return a value that nobody wrote. Without a later
//! write, it would not seem stale.
//!
//! A `Pair` is one operation: the *positions* of its two events in the packed history. The `Scope`
//! and the counterexample name an event by its *index* instead, which `packed.index` looks up.

use std::collections::BTreeSet;
use std::ops::Range;

use rustc_hash::{FxHashMap, FxHashSet};
use tribunal_checker::linearizability::witness::Witness;
use tribunal_histories::{Kind, PackedHistory, Pair, Value};

use super::{end_of, written_by};
use crate::excerpt::Scope;

pub(super) struct LongKey<'a> {
    packed: &'a PackedHistory,
    /// The key's operations, in the order of their invocations.
    pairs: &'a [Pair],
    /// The number of operations that had begun when the violation was complete.
    begun: usize,
    /// The ranges of `pairs` that are kept whole.
    stretches: Vec<Range<usize>>,
}

impl<'a> LongKey<'a> {
    pub(super) fn new(
        packed: &'a PackedHistory,
        pairs: &'a [Pair],
        witness: &Witness,
        room: usize,
    ) -> Self {
        let begun = pairs.partition_point(|it| packed.index(it.invoked) <= witness.prefix.last);
        // A third of the room each: before the violation, after it, and at the end.
        let third = room / 3;
        let mut stretches = vec![
            begun.saturating_sub(third)..begun + third,
            pairs.len() - third..pairs.len(),
        ];
        if stretches[0].end >= stretches[1].start {
            stretches[0].end = pairs.len();
            stretches.pop();
        }
        LongKey {
            packed,
            pairs,
            begun,
            stretches,
        }
    }

    /// Returns the operations of the stretches, and their background. `required` has the indices of
    /// invocations that must be kept in any case. Notes in the scope how much is left out.
    pub(super) fn cut(&self, required: &BTreeSet<u64>, scope: &mut Scope) -> Vec<Pair> {
        let (examined, candidates) = self.select(required);
        let background = self.record_background(candidates, &examined, scope);
        let kept = [examined, background].concat();
        self.count_missing(&kept, scope);
        kept
    }

    /// Returns the operations to examine, and the candidates for the background.
    fn select(&self, required: &BTreeSet<u64>) -> (Vec<Pair>, Vec<Pair>) {
        let index_of = |pair: &Pair| self.packed.index(pair.invoked);
        let mut background = Vec::from_iter(
            self.pairs
                .iter()
                .copied()
                .filter(|pair| required.contains(&index_of(pair))),
        );
        let mut examined = Vec::new();

        let read = self.values_read();
        let mut gap_start = 0;
        for stretch in &self.stretches {
            background.extend(self.last_writes(gap_start..stretch.start, &read));
            gap_start = stretch.end;

            // A read that outlasts its stretch may have returned a write that is left out.
            let end = self
                .pairs
                .get(stretch.end)
                .map_or(u32::MAX, |next| next.invoked);
            for &pair in &self.pairs[stretch.clone()] {
                if end_of(pair) < end {
                    examined.push(pair);
                } else {
                    background.push(pair);
                }
            }
        }
        (examined, background)
    }

    /// Records the background in the scope, and returns it. Drops the candidates that are examined
    /// anyway, and duplicates.
    fn record_background(
        &self,
        mut candidates: Vec<Pair>,
        examined: &[Pair],
        scope: &mut Scope,
    ) -> Vec<Pair> {
        candidates.retain(|pair| {
            let found = examined.binary_search_by_key(&pair.invoked, |it| it.invoked);
            if found.is_ok() {
                return false;
            }
            // `insert` returns false for a duplicate.
            scope.background.insert(self.packed.index(pair.invoked))
        });
        candidates
    }

    /// Notes how many operations are left out before the violation, and how many after it.
    fn count_missing(&self, kept: &[Pair], scope: &mut Scope) {
        let first_after = self.pairs.get(self.begun).map_or(u32::MAX, |it| it.invoked);
        let kept_before = kept.iter().filter(|it| it.invoked < first_after).count();
        scope.missing_before = self.begun - kept_before;
        scope.missing_after = self.pairs.len() - kept.len() - scope.missing_before;
    }

    /// Returns a superset of the values that the operations in the stretches have found.
    fn values_read(&self) -> FxHashSet<Value> {
        // A delete writes nil, and a read of nil may stand for the initial value.
        let mut values =
            FxHashSet::from_iter([Value::Null, self.packed.outline.header.initial.clone()]);
        for &pair in self.stretches.iter().flat_map(|it| &self.pairs[it.clone()]) {
            let argument = self.packed.view(pair.invoked).value;
            // A cas has found the first value of its pair.
            values.extend(argument.as_list().and_then(<[_]>::first).cloned());
            values.insert(self.packed.view(end_of(pair)).value.into_owned());
        }
        values
    }

    /// Returns the few writes to keep from a `gap`, a range of `pairs`.
    ///
    /// For a value that was `read`, a diagnosis needs its latest source, and must know whether
    /// there is another. So two writes of the value are enough: the one that ended last, and one
    /// more. The other values only show that a read is stale, so they all count as one value.
    fn last_writes(&self, gap: Range<usize>, read: &FxHashSet<Value>) -> Vec<Pair> {
        let mut last = FxHashMap::default();
        for &pair in &self.pairs[gap] {
            let call = self.packed.view(pair.invoked);
            if matches!(call.f, "read" | "get") {
                continue;
            }

            let end = self.packed.view(end_of(pair));
            let is_refused =
                call.f == "cas" && end.kind == Kind::Ok && *end.value == Value::Bool(false);
            // A diagnosis treats a write that succeeded, failed or timed out differently, and a
            // refused cas has failed too. So none of these can stand in for another.
            let class = (call.f, end.kind, is_refused, read.get(written_by(&call)));
            let [last_to_end, one_more] = last.entry(class).or_insert([pair; 2]);
            if end_of(pair) > end_of(*last_to_end) {
                *one_more = *last_to_end;
                *last_to_end = pair;
            } else {
                *one_more = pair;
            }
        }
        last.into_values().flatten().collect()
    }
}
