//! Cuts a long history of registers down to an excerpt. The checker works on a packed history. The
//! *diagnosis*, which names the anomalies for the report, needs ordinary events, and these would
//! not fit into memory. An excerpt has:
//!
//! 1. The key of the checker's counterexample (the `Witness`). If that is too long, it has the
//!    operations around the violation and at the end; see `LongKey`.
//! 2. As many other failing keys as fit.
//! 3. A few operations of other keys, such as the last ones of each node.
//!
//! The diagnosis *examines* most operations of an excerpt, and may report them as wrong. A cut key
//! also keeps some *background* operations, such as the writes whose values were read. They only
//! give context, and are never reported as wrong. The excerpt's `Scope` lists the keys to examine,
//! and the background operations.
//!
//! A `Pair` is one operation: the positions of its invocation and its completion.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use rustc_hash::{FxHashMap, FxHashSet};
use tribunal_checker::linearizability::witness::Witness;
use tribunal_histories::packed::EventView;
use tribunal_histories::{Kind, PackedHistory, Pair, Value};

use super::{Excerpt, Scope};
use crate::witness::named_by;

/// The most operations of a history that is kept whole. A usual run has fewer.
const WHOLE_MAX: usize = 100_000;

/// The operations that a longer history keeps for the key of its counterexample, and again for its
/// other failing keys. They cost little compared with the check.
const OPERATIONS_MAX: usize = 20_000;

/// The memory of an operation as two events, and in the indices of a diagnosis.
const BYTES_PER_OPERATION: usize = 1_000;

/// Returns the excerpt for a counterexample, in at most about `memory` bytes. `failing_keys` are
/// all keys that have no order.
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

    // One half is for the key of the counterexample, and the other for the other failing keys.
    let room = (room / 2).min(OPERATIONS_MAX);
    let mut scope = Scope::default();
    let keys = packed.keys();
    let main_key = keys.iter().position(|key| *key == witness.key);
    let mut of_main_key = Vec::from_iter(
        all.clone()
            .filter(|pair| Some(packed.key_number(pair.invoked)) == main_key),
    );
    scope.keys.extend(witness.key.clone());

    // The operations that are kept in addition to the main key. Some may be on that key too.
    let mut others = last_of_each_node(packed);
    others.extend(misplaced_writes(packed, witness).into_iter().flatten());
    if of_main_key.len() > room {
        // The operations that the counterexample names must survive the cut. So must those of
        // `others` that are on the main key.
        let mut required = named_by(witness);
        required.extend(others.iter().map(|pair| packed.index(pair.invoked)));
        of_main_key = LongKey::new(packed, &of_main_key, witness, room).cut(&required, &mut scope);
    }

    let is_chosen = choose_other_keys(packed, failing_keys, room, &mut scope);
    others.extend(all.filter(|pair| is_chosen[packed.key_number(pair.invoked)]));
    Excerpt {
        history: Cow::Owned(packed.excerpt(of_main_key.into_iter().chain(others))),
        scope: Some(scope),
    }
}

/// The facts by which `choose_other_keys` ranks a key.
#[derive(Clone, Default)]
struct KeySummary {
    operations: usize,
    /// The position of the completion of the successful read that began last.
    last_read: Option<u32>,
    /// The position of the last acknowledgement of a write.
    last_write: Option<u32>,
}

impl KeySummary {
    /// Returns the summary of each key, by the key's number.
    fn of_all(packed: &PackedHistory) -> Vec<KeySummary> {
        let is_read = Vec::from_iter(
            packed
                .functions()
                .iter()
                .map(|f| matches!(&**f, "read" | "get")),
        );
        let mut summaries = vec![KeySummary::default(); packed.keys().len()];
        for pair in packed.pairs() {
            let summary = &mut summaries[packed.key_number(pair.invoked)];
            summary.operations += 1;

            let success = pair.completed.filter(|end| packed.kind(*end) == Kind::Ok);
            if is_read[packed.function_number(pair.invoked)] {
                summary.last_read = success.or(summary.last_read);
            } else {
                summary.last_write = success.max(summary.last_write);
            }
        }
        summaries
    }

    /// Returns whether the key's last read ended after its last acknowledged write, and returned
    /// another value.
    fn may_lack_last_write(&self, packed: &PackedHistory) -> bool {
        let Some((read, write)) = self.last_read.zip(self.last_write) else {
            return false;
        };
        write < read && *packed.view(read).value != *written_by(&packed.view(write))
    }
}

/// Returns the value that a write or a cas writes.
fn written_by<'a>(event: &'a EventView<'_>) -> &'a Value {
    match (event.f, event.value.as_list()) {
        ("cas", Some([_, new])) => new,
        _ => &event.value,
    }
}

/// Chooses as many further failing keys as fit into `room` operations, and adds them to the scope.
/// Returns a flag for each key's number. A lost write is the worst finding, so keys that may have
/// one come first.
fn choose_other_keys(
    packed: &PackedHistory,
    failing_keys: &[Value],
    room: usize,
    scope: &mut Scope,
) -> Vec<bool> {
    let keys = packed.keys();
    let failing = FxHashSet::from_iter(
        failing_keys
            .iter()
            .filter(|key| !scope.keys.contains(key))
            .map(Some),
    );
    let summaries = KeySummary::of_all(packed);
    let mut numbers =
        Vec::from_iter((0..keys.len()).filter(|&number| failing.contains(&keys[number].as_ref())));
    numbers.sort_by_cached_key(|&number| !summaries[number].may_lack_last_write(packed));

    let mut is_chosen = vec![false; keys.len()];
    let mut used = 0;
    for number in numbers {
        let operations = summaries[number].operations;
        if used + operations > room {
            // The report says how many failing keys were left out.
            scope.other_keys += 1;
            continue;
        }
        used += operations;
        is_chosen[number] = true;
        scope.keys.extend(keys[number].clone());
    }
    is_chosen
}

/// Handles a counterexample in which a read returned a value that was never written to its key. The
/// store may have mixed up its keys, so this returns the writes of that value to other keys. The
/// diagnosis names such a write only if it is the only one, so two are enough.
fn misplaced_writes(packed: &PackedHistory, witness: &Witness) -> Option<Vec<Pair>> {
    let refuted = witness.refuted.as_ref().filter(|_| witness.never_written)?;
    let pairs = packed.pairs().iter().copied();
    let read = pairs
        .clone()
        .find(|pair| packed.index(pair.invoked) == refuted.invoked)?;
    let found = packed.view(end_of(read)).value;

    let is_its_write = |pair: &Pair| {
        packed.view(pair.invoked).value == found && packed.kind(end_of(*pair)) != Kind::Fail
    };
    Some(pairs.filter(is_its_write).take(2).collect())
}

/// Returns the position of an operation's last event: its completion, or else its invocation.
fn end_of(pair: Pair) -> u32 {
    pair.completed.unwrap_or(pair.invoked)
}

/// Returns the operations that show which nodes still serve, and when the writes ended: for each
/// node, function (such as `read`) and outcome, the last to begin and the last to end.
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
    /// The key's operations, in the order of their invocations.
    pairs: &'a [Pair],
    /// The number of operations that had begun when the violation was complete.
    begun: usize,
    /// The ranges of `pairs` that are kept: those around the violation, and the last ones.
    stretches: Vec<Range<usize>>,
}

impl<'a> LongKey<'a> {
    fn new(packed: &'a PackedHistory, pairs: &'a [Pair], witness: &Witness, room: usize) -> Self {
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
    fn cut(&self, required: &BTreeSet<u64>, scope: &mut Scope) -> Vec<Pair> {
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
        // Drop the background operations that are examined anyway, and duplicates. Record the
        // others in the scope, whose `insert` is false for a duplicate.
        background.retain(|pair| {
            let is_examined = examined
                .binary_search_by_key(&pair.invoked, |it| it.invoked)
                .is_ok();
            !is_examined && scope.background.insert(index_of(pair))
        });

        let kept = [examined, background].concat();
        let first_after = self.pairs.get(self.begun).map_or(u32::MAX, |it| it.invoked);
        scope.missing_before =
            self.begun - kept.iter().filter(|it| it.invoked < first_after).count();
        scope.missing_after = self.pairs.len() - kept.len() - scope.missing_before;
        kept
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

    /// Returns the few writes to keep from a `gap`, the operations that are left out before a
    /// stretch. A read in the stretch may have returned one of them. A diagnosis asks for the
    /// latest source of a value that was read, and whether there is another. So two writes of each
    /// such value are enough: the one that ended last, and one more.
    ///
    /// All values that were not `read` count as one value. Writes are kept separately for each
    /// function and outcome.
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
            let class = (call.f, end.kind, is_refused, read.get(written_by(&call)));
            // Make this write the second one, and promote it if it ended later than the first.
            let [latest, other] = last.entry(class).or_insert([pair; 2]);
            *other = pair;
            if end_of(pair) > end_of(*latest) {
                std::mem::swap(latest, other);
            }
        }
        last.into_values().flatten().collect()
    }
}
