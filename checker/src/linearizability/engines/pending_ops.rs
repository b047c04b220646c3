//! An index of the calls with unknown outcome in one object's history, for the search for a
//! linearization.
//!
//! Such calls stay open forever, so the search may use each of them at any later *moment*, that is,
//! at any later invocation or completion. To keep that cheap, interchangeable calls are grouped
//! into *kinds*, and the search tries only one call of a kind. Calls are interchangeable in two
//! cases:
//!
//! - They have the same name and arguments, which makes them one *class*.
//! - They write values that no call ever *sees*: no read returns them, and no cas expects them. No
//!   call can then tell these writes apart.
//!
//! For example, `write 1`, `write 1`, `write 2` and `write 3` are two kinds if calls only ever see
//! the value 1.
//!
//! The search asks two questions. `writers_of` says which kinds can produce a state that a call
//! needs. `away_from` says which can replace a state that a failed cas must not find.
//!
//! Calls, classes, kinds and moments are all `u32` indices.

use super::timeline::{Moment, Timeline};
use crate::linearizability::calls::object::{Object, StateId};
use crate::specification::Effect;

/// The entry in `kind_of_class` of a class without any call of unknown outcome.
const NONE: u32 = u32::MAX;

/// The base-2 logarithm of the number of moments in a *block*. Writes are indexed by block, so that
/// `away_from` need not go through all writes of a long history.
const BLOCK_BITS: u32 = 10;

/// The maximum number of blocks in which a write is indexed. A write whose value is seen for longer
/// goes into `long_seen_writes`.
const BLOCKS_MAX: u32 = 64;

/// The calls of unknown outcome, grouped into kinds.
#[derive(Debug, Default)]
pub(crate) struct PendingOps {
    /// The calls of each kind, in order of invocation.
    pub(crate) calls: Vec<Vec<u32>>,
    /// The kinds whose resulting state is not known in advance, such as appends.
    pub(crate) others: Vec<u32>,
    /// The effect of each kind.
    effects: Vec<Effect<StateId>>,
    /// For each class, its kind or `NONE`.
    kind_of_class: Vec<u32>,
    /// For each state, the kinds that can result in it.
    by_result: Vec<Vec<u32>>,
    /// For each state, the kinds of cas that expect it.
    by_expected_state: Vec<Vec<u32>>,
    /// The one kind of all writes whose values no call ever sees.
    never_seen: Option<u32>,
    /// The other kinds of writes, in order of invocation. Each of them is also indexed in one of
    /// the next two fields.
    seen_writes: Vec<u32>,
    /// For each block, the kinds that are invoked in or before it, and whose values are seen in or
    /// after it.
    seen_writes_by_block: Vec<Vec<u32>>,
    /// The kinds that would be in more than `BLOCKS_MAX` blocks. They count as being in every
    /// block.
    long_seen_writes: Vec<u32>,
}

impl PendingOps {
    pub(super) fn new(object: &Object, timeline: &Timeline) -> Self {
        let mut pending = PendingOps::default();
        for (at, moment) in (0..).zip(&timeline.moments) {
            if let Moment::BeginUnknown(call) = *moment {
                pending.add(object, timeline, call, at);
            }
        }
        pending
    }

    pub(super) fn bytes(&self) -> usize {
        let lists = [
            &self.calls,
            &self.by_result,
            &self.by_expected_state,
            &self.seen_writes_by_block,
        ];
        let lists = lists.into_iter().flat_map(|lists| {
            let each = lists.iter().map(|list| list.capacity() * size_of::<u32>());
            each.chain([lists.capacity() * size_of::<Vec<u32>>()])
        });
        let numbers = [
            &self.others,
            &self.kind_of_class,
            &self.seen_writes,
            &self.long_seen_writes,
        ];
        let numbers = numbers.map(|list| list.capacity() * size_of::<u32>());
        lists.sum::<usize>()
            + numbers.iter().sum::<usize>()
            + self.effects.capacity() * size_of::<Effect<StateId>>()
    }

    /// Adds a call that is invoked at the moment `at` to its kind, which may be new.
    fn add(&mut self, object: &Object, timeline: &Timeline, call: u32, at: u32) {
        let class = timeline.class(call) as usize;
        if self.kind_of_class.len() <= class {
            self.kind_of_class.resize(class + 1, NONE);
        }

        // All writes of values that no call sees share one kind. `seen_until` returns the last
        // moment at which a call sees the state, or 0 if none does.
        let effect = object.effect(class as u32);
        let is_never_seen = matches!(effect, Effect::Replace(to) if timeline.seen_until(to) == 0);
        if self.kind_of_class[class] == NONE {
            self.kind_of_class[class] = match self.never_seen.filter(|_| is_never_seen) {
                Some(kind) => kind,
                None => self.add_kind(effect, timeline, at),
            };
        }

        let kind = self.kind_of_class[class];
        if is_never_seen {
            self.never_seen = Some(kind);
        }
        self.calls[kind as usize].push(call);
    }

    /// Creates and indexes a kind whose first call is invoked at the moment `at`.
    fn add_kind(&mut self, effect: Effect<StateId>, timeline: &Timeline, at: u32) -> u32 {
        let kind = self.effects.len() as u32;
        self.effects.push(effect);
        self.calls.push(Vec::new());

        // `leaves` is the state after the call.
        match effect.leaves() {
            Some(to) => add_to(&mut self.by_result, to, kind),
            None => self.others.push(kind),
        }
        match effect {
            Effect::Change { from, .. } => add_to(&mut self.by_expected_state, from, kind),
            Effect::Replace(to) if timeline.seen_until(to) > 0 => {
                self.seen_writes.push(kind);
                // Index the write in every block from its invocation until its value is last seen.
                let last_seen = timeline.seen_until(to).min(timeline.moments.len() as u32);
                let blocks = at >> BLOCK_BITS..(last_seen >> BLOCK_BITS) + 1;
                if blocks.len() as u32 > BLOCKS_MAX {
                    self.long_seen_writes.push(kind);
                } else {
                    blocks.for_each(|block| add_to(&mut self.seen_writes_by_block, block, kind));
                }
            }
            _ => {}
        }
        kind
    }

    pub(crate) fn kind(&self, class: u32) -> u32 {
        self.kind_of_class[class as usize]
    }

    pub(crate) fn effect(&self, kind: u32) -> Effect<StateId> {
        self.effects[kind as usize]
    }

    /// Returns the kinds that are known to result in `state`. See also `others`.
    pub(crate) fn writers_of(&self, state: StateId) -> &[u32] {
        list_at(&self.by_result, state)
    }

    /// Returns the kinds that can replace `state` at the moment `at`. The search needs them if a
    /// failed cas must not find `state`. They are:
    ///
    /// - one write whose value no call sees from `at` on, because no later call can tell such
    ///   writes apart;
    /// - the writes whose values a call can still see;
    /// - the kinds of cas that expect `state`.
    ///
    /// `has_unused` says whether a kind still has a call that has begun and is unused.
    pub(crate) fn away_from(
        &self,
        state: StateId,
        at: u32,
        timeline: &Timeline,
        has_unused: impl Fn(u32) -> bool,
    ) -> impl Iterator<Item = u32> {
        let is_still_seen = move |kind: &u32| match self.effect(*kind) {
            Effect::Replace(to) => timeline.seen_until(to) >= at,
            _ => true,
        };
        let unseen_write = self
            .never_seen
            .filter(|&kind| has_unused(kind))
            .or_else(|| {
                let writes = self.seen_writes.iter().copied();
                writes
                    .filter(|kind| !is_still_seen(kind))
                    .find(|&kind| has_unused(kind))
            });

        let in_block = list_at(&self.seen_writes_by_block, at >> BLOCK_BITS).iter();
        let still_seen = in_block
            .chain(&self.long_seen_writes)
            .copied()
            .filter(is_still_seen);
        let expecting = list_at(&self.by_expected_state, state).iter().copied();
        unseen_write.into_iter().chain(still_seen).chain(expecting)
    }
}

fn add_to(lists: &mut Vec<Vec<u32>>, index: u32, kind: u32) {
    let index = index as usize;
    if lists.len() <= index {
        lists.resize(index + 1, Vec::new());
    }
    lists[index].push(kind);
}

fn list_at(lists: &[Vec<u32>], index: u32) -> &[u32] {
    lists.get(index as usize).map_or(&[], Vec::as_slice)
}
