//! The excerpt of a history of registers: its failing keys, or a part of one that is too long.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use rustc_hash::{FxHashMap, FxHashSet};
use tribunal_checker::linearizability::witness::Witness;
use tribunal_histories::{Kind, PackedHistory, Pair, Value};

use super::{Excerpt, Scope};
use crate::witness::named_by;

/// A usual run has fewer operations, so nothing of it is left out.
const WHOLE_MAX: usize = 100_000;

/// A longer history gets this many, which cost little next to its check.
const OPERATIONS_MAX: usize = 20_000;

/// The memory of an operation as two events, and in the indices of a diagnosis.
const BYTES_PER_OPERATION: usize = 1_000;

/// `failing_keys` are all that have no order. The excerpt takes at most about `memory` bytes.
pub fn of_registers(
    packed: &PackedHistory,
    witness: &Witness,
    failing_keys: &[Value],
    memory: usize,
) -> Excerpt<'static> {
    let all = packed.pairs().iter().copied();
    let room = memory / BYTES_PER_OPERATION;
    if all.len() <= room.min(WHOLE_MAX) {
        return Excerpt::whole(Cow::Owned(packed.excerpt(all)));
    }

    let room = room.min(OPERATIONS_MAX);
    let mut scope = Scope::default();
    let is_chosen = choose_keys(packed, witness, failing_keys, room, &mut scope);
    let is_on_chosen_key = |pair: &Pair| is_chosen[packed.key_number(pair.invoked)];
    let mut pairs = Vec::from_iter(all.filter(is_on_chosen_key));

    let last = last_of_each_node(packed);
    if pairs.len() > room {
        let mut named = named_by(witness);
        named.extend(last.iter().map(|pair| packed.index(pair.invoked)));
        pairs = LongKey::new(packed, &pairs, witness, room).cut(&named, &mut scope);
    }
    Excerpt {
        history: Cow::Owned(packed.excerpt(pairs.into_iter().chain(last))),
        scope: Some(scope),
    }
}

/// Marks the key of the witness, and as many other failing keys as fit beside it.
fn choose_keys(
    packed: &PackedHistory,
    witness: &Witness,
    failing_keys: &[Value],
    room: usize,
    scope: &mut Scope,
) -> Vec<bool> {
    let keys = packed.keys();
    let mut lengths = vec![0; keys.len()];
    for pair in packed.pairs() {
        lengths[packed.key_number(pair.invoked)] += 1;
    }

    let mut is_chosen = Vec::from_iter(keys.iter().map(|key| *key == witness.key));
    let mut used = is_chosen
        .iter()
        .position(|it| *it)
        .map_or(0, |number| lengths[number]);
    scope.keys.extend(witness.key.clone());

    let failing = FxHashSet::from_iter(failing_keys.iter().map(Some));
    for (number, key) in keys.iter().enumerate() {
        if is_chosen[number] || !failing.contains(&key.as_ref()) {
            continue;
        }
        if used + lengths[number] > room {
            scope.other_keys += 1;
            continue;
        }
        used += lengths[number];
        is_chosen[number] = true;
        scope.keys.extend(key.clone());
    }
    is_chosen
}

fn end_of(pair: Pair) -> u32 {
    pair.completed.unwrap_or(pair.invoked)
}

/// The operations that show which nodes still serve, and when the writes ended: for each node, name and
/// outcome, the last to begin and the last to end.
fn last_of_each_node(packed: &PackedHistory) -> Vec<Pair> {
    let mut last = FxHashMap::default();
    for &pair in packed.pairs() {
        let end = end_of(pair);
        let class = (
            packed.node_number(pair.invoked),
            packed.node_number(end),
            packed.function_number(end),
            packed.kind(end),
        );
        let [to_begin, to_end] = last.entry(class).or_insert([pair; 2]);
        *to_begin = pair;
        if end > end_of(*to_end) {
            *to_end = pair;
        }
    }
    last.into_values().flatten().collect()
}

/// A key that does not fit into an excerpt.
struct LongKey<'a> {
    packed: &'a PackedHistory,
    pairs: &'a [Pair],
    /// The number of operations that had begun when the violation was complete.
    begun: usize,
    /// The operations that are kept: those around the violation, and the last ones.
    stretches: Vec<Range<usize>>,
}

impl<'a> LongKey<'a> {
    fn new(packed: &'a PackedHistory, pairs: &'a [Pair], witness: &Witness, room: usize) -> Self {
        let begun = pairs.partition_point(|it| packed.index(it.invoked) <= witness.prefix.last);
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

    /// Returns the stretches with their background, which includes the invocations in `named`.
    fn cut(&self, named: &BTreeSet<u64>, scope: &mut Scope) -> Vec<Pair> {
        let index_of = |pair: &Pair| self.packed.index(pair.invoked);
        let mut background = Vec::from_iter(
            self.pairs
                .iter()
                .copied()
                .filter(|pair| named.contains(&index_of(pair))),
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
        background.retain(|pair| {
            examined
                .binary_search_by_key(&pair.invoked, |it| it.invoked)
                .is_err()
                && scope.background.insert(index_of(pair))
        });

        let kept = [examined, background].concat();
        let first_after = self.pairs.get(self.begun).map_or(u32::MAX, |it| it.invoked);
        scope.missing_before =
            self.begun - kept.iter().filter(|it| it.invoked < first_after).count();
        scope.missing_after = self.pairs.len() - kept.len() - scope.missing_before;
        kept
    }

    /// At least the values that the operations in the stretches have found.
    fn values_read(&self) -> FxHashSet<Value> {
        // A delete writes the first, and a read of nil may stand for the second.
        let mut values =
            FxHashSet::from_iter([Value::Null, self.packed.outline.header.initial.clone()]);
        for &pair in self.stretches.iter().flat_map(|it| &self.pairs[it.clone()]) {
            let argument = self.packed.view(pair.invoked).value;
            values.extend(argument.as_list().and_then(<[_]>::first).cloned());
            values.insert(self.packed.view(end_of(pair)).value.into_owned());
        }
        values
    }

    /// For each name and outcome, the last two writes of each value that was read, and of any other. A
    /// diagnosis asks for the latest source of a value, and whether there is another.
    fn last_writes(&self, gap: Range<usize>, read: &FxHashSet<Value>) -> Vec<Pair> {
        let mut last = FxHashMap::default();
        for &pair in &self.pairs[gap] {
            let call = self.packed.view(pair.invoked);
            let written = match (call.f, call.value.as_list()) {
                ("read" | "get", _) => continue,
                ("cas", Some([_, new])) => new,
                _ => &call.value,
            };

            let end = self.packed.view(end_of(pair));
            let is_refused =
                call.f == "cas" && end.kind == Kind::Ok && *end.value == Value::Bool(false);
            let class = (call.f, end.kind, is_refused, read.get(written));
            let [latest, other] = last.entry(class).or_insert([pair; 2]);
            *other = pair;
            if end_of(pair) > end_of(*latest) {
                std::mem::swap(latest, other);
            }
        }
        last.into_values().flatten().collect()
    }
}
