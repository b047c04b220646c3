//! An index of the calls with unknown outcome in one object's history, for the search for a
//! linearization.
//!
//! Such calls stay open forever, so the search may use each of them at any later *moment*, that is,
//! at any later invocation or completion. To keep that cheap, interchangeable calls are grouped
//! into *kinds*, and the kinds are indexed by the states that they produce and replace.
//!
//! Calls with the same name and arguments have the same *class*, and so the same kind. Also, all
//! writes of values that no call ever sees form one kind. A call *sees* a value if it depends on
//! it: a read returns it, or a cas expects it. For example, `write 1`, `write 1`, `write 2` and
//! `write 3` are two kinds if calls only ever see the value 1.

use super::timeline::{Moment, Timeline};
use crate::linearizability::calls::object::{Object, StateId};
use crate::specification::Effect;

const NONE: u32 = u32::MAX;

/// The base-2 logarithm of the number of moments in a block. Indexing writes by block lets a search
/// look only at those that calls near its position can see.
const BLOCK_BITS: u32 = 10;

/// The maximum number of blocks in which a write is indexed. A write that is visible for longer
/// goes into `long_visible`.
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
    /// The kind of each class.
    kinds: Vec<u32>,
    /// For each state, the kinds that can result in it.
    writers: Vec<Vec<u32>>,
    /// For each state, the kinds of cas that expect it.
    changing: Vec<Vec<u32>>,
    /// The kind of all writes of values that no call ever sees.
    never_seen: Option<u32>,
    /// The other kinds of writes, in order of invocation.
    writes: Vec<u32>,
    /// For each block of moments, the writes of values that calls can see in it.
    visible: Vec<Vec<u32>>,
    /// The writes of values that calls can see in many blocks.
    long_visible: Vec<u32>,
}

impl PendingOps {
    pub(super) fn new(object: &Object, timeline: &Timeline) -> Self {
        let mut unknown = PendingOps::default();
        for (at, moment) in (0..).zip(&timeline.moments) {
            if let Moment::BeginUnknown(call) = *moment {
                unknown.add(object, timeline, call, at);
            }
        }
        unknown
    }

    pub(super) fn bytes(&self) -> usize {
        let lists = [&self.calls, &self.writers, &self.changing, &self.visible];
        let lists = lists.into_iter().flat_map(|lists| {
            let each = lists.iter().map(|list| list.capacity() * size_of::<u32>());
            each.chain([lists.capacity() * size_of::<Vec<u32>>()])
        });
        let numbers = [&self.others, &self.kinds, &self.writes, &self.long_visible];
        let numbers = numbers.map(|list| list.capacity() * size_of::<u32>());
        lists.sum::<usize>()
            + numbers.iter().sum::<usize>()
            + self.effects.capacity() * size_of::<Effect<StateId>>()
    }

    fn add(&mut self, object: &Object, timeline: &Timeline, call: u32, at: u32) {
        let class = timeline.class(call) as usize;
        if self.kinds.len() <= class {
            self.kinds.resize(class + 1, NONE);
        }

        // All writes of values that no call sees share one kind. `seen_until` returns the last
        // moment at which a call sees the state, or 0 if none does.
        let effect = object.effect(class as u32);
        let is_never_seen = matches!(effect, Effect::Replace(to) if timeline.seen_until(to) == 0);
        if self.kinds[class] == NONE {
            self.kinds[class] = match self.never_seen.filter(|_| is_never_seen) {
                Some(kind) => kind,
                None => self.add_kind(effect, timeline, at),
            };
        }

        let kind = self.kinds[class];
        if is_never_seen {
            self.never_seen = Some(kind);
        }
        self.calls[kind as usize].push(call);
    }

    fn add_kind(&mut self, effect: Effect<StateId>, timeline: &Timeline, at: u32) -> u32 {
        let kind = self.effects.len() as u32;
        self.effects.push(effect);
        self.calls.push(Vec::new());

        // `leaves` is the state after the call.
        match effect.leaves() {
            Some(to) => add_to(&mut self.writers, to, kind),
            None => self.others.push(kind),
        }
        match effect {
            Effect::Change { from, .. } => add_to(&mut self.changing, from, kind),
            Effect::Replace(to) if timeline.seen_until(to) > 0 => {
                self.writes.push(kind);
                // Index the write in every block from its invocation until its value is last seen.
                let last = timeline.moments.len() as u32;
                let blocks =
                    at >> BLOCK_BITS..(timeline.seen_until(to).min(last) >> BLOCK_BITS) + 1;
                if blocks.len() as u32 > BLOCKS_MAX {
                    self.long_visible.push(kind);
                } else {
                    blocks.for_each(|block| add_to(&mut self.visible, block, kind));
                }
            }
            _ => {}
        }
        kind
    }

    pub(crate) fn kind(&self, class: u32) -> u32 {
        self.kinds[class as usize]
    }

    pub(crate) fn effect(&self, kind: u32) -> Effect<StateId> {
        self.effects[kind as usize]
    }

    pub(crate) fn writers_of(&self, state: StateId) -> &[u32] {
        list_at(&self.writers, state)
    }

    /// Returns the kinds that can replace `state` at the moment `at`. The search needs them if a
    /// failed cas must not find `state`. They are:
    ///
    /// - one write whose value no call sees from `at` on, because all such writes are equally good;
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
        let invisible = self
            .never_seen
            .filter(|&kind| has_unused(kind))
            .or_else(|| {
                let writes = self.writes.iter().copied();
                writes
                    .filter(|kind| !is_still_seen(kind))
                    .find(|&kind| has_unused(kind))
            });

        let visible = list_at(&self.visible, at >> BLOCK_BITS).iter();
        let visible = visible
            .chain(&self.long_visible)
            .copied()
            .filter(is_still_seen);
        let changing = list_at(&self.changing, state).iter().copied();
        invisible.into_iter().chain(visible).chain(changing)
    }
}

fn add_to(lists: &mut Vec<Vec<u32>>, place: u32, kind: u32) {
    let place = place as usize;
    if lists.len() <= place {
        lists.resize(place + 1, Vec::new());
    }
    lists[place].push(kind);
}

fn list_at(lists: &[Vec<u32>], place: u32) -> &[u32] {
    lists.get(place as usize).map_or(&[], Vec::as_slice)
}
