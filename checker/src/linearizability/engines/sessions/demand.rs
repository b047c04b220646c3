//! Tracks which unplaced calls need each state of a register, and which can supply it. The search
//! in `sessions` uses this to avoid overwriting a value that is still needed.
//!
//! A call is *unplaced* until the search has put it into its order. `read -> 1` *needs* the state
//! 1, `write 2` *supplies* the state 2, and `cas 1 2` does both. A call's `Effect` gives these
//! states as `needs()` and `leaves()`.
//!
//! Suppose that the register holds 1, and these calls are unplaced:
//!
//! ```text
//! 0..5   write 2
//! 0..5   read -> 1
//! 7..9   write 1
//! ```
//!
//! The read is a *dependent* of the present state: it ends before any call can supply 1 again. So
//! placing `write 2` now would *strand* it, and no order could have it any more.
//!
//! A call with unknown outcome has `NEVER` as its completion, which is later than any time.

use crate::linearizability::calls::object::{Call, NEVER, Object, StateId};
use crate::specification::Effect;

pub(super) struct Demand {
    /// The calls that need each state, sorted by completion, so those with unknown outcome come
    /// last.
    needers: CallsByState,
    /// The calls that supply each state, sorted by invocation.
    suppliers: CallsByState,
    /// True if some call is possible in all states but one, like a failed cas. Any write may be
    /// useful to such a call.
    has_avoiders: bool,
}

/// Calls, sorted by state and then by time.
struct CallsByState {
    entries: Vec<Entry>,
    /// For each state, the index in `entries` at which a look-up begins. All earlier calls of that
    /// state are placed. Later ones may be placed too.
    cursors: Vec<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    state: StateId,
    /// The completion of a call that needs the state, or the invocation of one that supplies it.
    time: u32,
    call: u32,
}

impl Demand {
    /// Indexes the numbered calls. Returns `None` unless all behave like the calls of a register.
    pub(super) fn of(object: &Object, calls: impl Iterator<Item = (u32, Call)>) -> Option<Demand> {
        let (mut needers, mut suppliers, mut has_avoiders) = (Vec::new(), Vec::new(), false);
        for (number, call) in calls {
            let effect = object.effect(call.class);
            match effect {
                // A read without a response reveals nothing.
                _ if call.is_unknown() && effect.is_read_only() => continue,
                // These effects do not name the states that the call needs or supplies, so the
                // index would be incomplete.
                Effect::Observe(None) | Effect::Total | Effect::Other => return None,
                Effect::Avoid(_) => has_avoiders = true,
                Effect::Observe(Some(_)) | Effect::Replace(_) | Effect::Change { .. } => {}
            }

            let entry = |state, time| Entry {
                state,
                time,
                call: number,
            };
            needers.extend(effect.needs().map(|it| entry(it, call.completed)));
            suppliers.extend(effect.leaves().map(|it| entry(it, call.invoked)));
        }

        Some(Demand {
            needers: CallsByState::new(needers),
            suppliers: CallsByState::new(suppliers),
            has_avoiders,
        })
    }

    pub(super) fn bytes(&self) -> usize {
        let bytes = |it: &CallsByState| size_of_val(&*it.entries) + size_of_val(&*it.cursors);
        bytes(&self.needers) + bytes(&self.suppliers)
    }

    /// Returns whether no unplaced call has any use for this state.
    pub(super) fn is_spent(&mut self, state: StateId, is_placed: &[bool]) -> bool {
        !self.has_avoiders && self.needers.unplaced(state, is_placed).next().is_none()
    }

    /// Returns the unplaced calls that need this state, in order of completion.
    pub(super) fn needers_of(
        &mut self,
        state: StateId,
        is_placed: &[bool],
    ) -> impl Iterator<Item = u32> {
        self.needers.unplaced(state, is_placed).map(|it| it.call)
    }

    /// Returns a call that would be stranded if the call `replacing` changed this state now. That
    /// is the first of the state's `dependents`. `replacing` itself does not count, although a cas
    /// needs the state that it replaces.
    pub(super) fn find_stranded(
        &mut self,
        state: StateId,
        replacing: u32,
        is_placed: &[bool],
    ) -> Option<u32> {
        let mut needers = self.needers.unplaced(state, is_placed);
        let needer = needers.find(|it| it.call != replacing)?;
        let supplier = self.suppliers.unplaced(state, is_placed).next();
        let is_in_time = supplier.is_some_and(|it| it.time <= needer.time);
        // A call with unknown outcome need never be placed, so it cannot be stranded.
        (needer.time != NEVER && !is_in_time).then_some(needer.call)
    }

    /// Returns the unplaced calls that need this state, and end before any other call can supply it
    /// again. They must all be placed before the state changes. A search on several keys uses
    /// this to find deadlocks: a write waits for these calls, and they may wait for other keys.
    pub(super) fn dependents(
        &mut self,
        state: StateId,
        is_placed: &[bool],
    ) -> impl Iterator<Item = u32> {
        let supplier = self.suppliers.unplaced(state, is_placed).next();
        let earliest = supplier.map_or(NEVER, |it| it.time);
        let needers = self.needers.unplaced(state, is_placed);
        needers
            .take_while(move |it| it.time < earliest)
            .map(|it| it.call)
    }

    /// Returns the call that can supply this state by `time`, if there is exactly one.
    pub(super) fn only_supplier(
        &mut self,
        state: StateId,
        time: u32,
        is_placed: &[bool],
    ) -> Option<u32> {
        let suppliers = self.suppliers.unplaced(state, is_placed);
        let mut in_time = suppliers.take_while(|it| it.time <= time);
        let first = in_time.next()?;
        in_time.next().is_none().then_some(first.call)
    }

    /// Rewinds the look-ups after the search has taken a call out of its order, so that they find
    /// the call again.
    pub(super) fn restore(&mut self, object: &Object, call: Call) {
        let effect = object.effect(call.class);
        if let Some(state) = effect.needs() {
            self.needers.rewind(state, call.completed);
        }
        if let Some(state) = effect.leaves() {
            self.suppliers.rewind(state, call.invoked);
        }
    }
}

impl CallsByState {
    fn new(mut entries: Vec<Entry>) -> CallsByState {
        entries.sort_unstable();
        let states = entries.last().map_or(0, |it| it.state as usize + 1);
        let mut cursors = vec![entries.len() as u32; states];
        for (index, entry) in entries.iter().enumerate().rev() {
            cursors[entry.state as usize] = index as u32;
        }
        CallsByState { entries, cursors }
    }

    /// Returns the unplaced calls of a state, earliest first.
    fn unplaced(&mut self, state: StateId, is_placed: &[bool]) -> impl Iterator<Item = Entry> {
        let is_call_placed = move |it: &Entry| is_placed[it.call as usize];
        let mut rest: &[Entry] = &[];
        if let Some(cursor) = self.cursors.get_mut(state as usize) {
            // Move the cursor past the placed calls, so that later look-ups skip them.
            let from_cursor = self.entries[*cursor as usize..].iter();
            let placed = from_cursor.take_while(|it| it.state == state && is_call_placed(it));
            *cursor += placed.count() as u32;
            rest = &self.entries[*cursor as usize..];
        }

        let of_state = rest.iter().take_while(move |it| it.state == state);
        of_state.filter(move |it| !is_call_placed(it)).copied()
    }

    /// Moves the cursor of a state back, to include all its entries from `time` on.
    fn rewind(&mut self, state: StateId, time: u32) {
        let cursor = &mut self.cursors[state as usize];
        let skipped = self.entries[..*cursor as usize].iter().rev();
        let to_include = skipped.take_while(|it| it.state == state && it.time >= time);
        *cursor -= to_include.count() as u32;
    }
}
