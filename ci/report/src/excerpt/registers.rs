//! Cuts a long history of registers down to an excerpt. The checker works on a packed history. The
//! *diagnosis*, which names the anomalies for the report, needs ordinary events, and these would
//! not fit into memory. An excerpt has:
//!
//! 1. The key of the checker's counterexample (the `Witness`). If that is too long, it has the
//!    operations around the violation and at the end; see `long_key`.
//! 2. As many other failing keys as fit.
//! 3. A few operations of other keys, such as the last ones of each node.
//!
//! The excerpt's `Scope` lists the keys on which the diagnosis may report operations as wrong.
//!
//! A `Pair` is one operation: the *positions* of its invocation and its completion in the packed
//! history. A counterexample names an event by its *index* instead, which `packed.index` looks up.

mod long_key;

use std::borrow::Cow;

use rustc_hash::{FxHashMap, FxHashSet};
use tribunal_checker::linearizability::witness::Witness;
use tribunal_histories::packed::EventView;
use tribunal_histories::{Kind, PackedHistory, Pair, Value};

use self::long_key::LongKey;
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
        // The pairs come in the order of their invocations, so each is the last to begin so far.
        let [last_to_begin, last_to_end] = last.entry(class).or_insert([pair; 2]);
        *last_to_begin = pair;
        if end > end_of(*last_to_end) {
            *last_to_end = pair;
        }
    }
    last.into_values().flatten().collect()
}
