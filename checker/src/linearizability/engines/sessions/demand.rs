//! Tracks which unplaced calls need each state of a register, and which can supply it. The search
//! in `sessions` uses this to avoid overwriting a value that is still needed.
//!
//! A call is *unplaced* until the search has put it into its order. `read -> 1` *needs* the state
//! 1, `write 2` *supplies* the state 2, and `cas 1 2` does both. A call's `Effect` gives these
//! states as `needs()` and `leaves()`.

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
    /// For each state, the index of an entry before which all of the state's calls are placed.
    firsts: Vec<u32>,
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
        let bytes = |it: &CallsByState| size_of_val(&*it.entries) + size_of_val(&*it.firsts);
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

    /// Returns the first of the `dependents` of this state, other than `replacing`. That is the
    /// call that is about to replace the state; a cas needs the state that it replaces. The search
    /// asks this before each change, and does not make the change if it would strand a call.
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
    /// again. They must all be placed before the state changes. A search on several keys follows
    /// what they wait for, to find deadlocks.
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
            self.needers.go_back(state, call.completed);
        }
        if let Some(state) = effect.leaves() {
            self.suppliers.go_back(state, call.invoked);
        }
    }
}

impl CallsByState {
    fn new(mut entries: Vec<Entry>) -> CallsByState {
        entries.sort_unstable();
        let states = entries.last().map_or(0, |it| it.state as usize + 1);
        let mut firsts = vec![entries.len() as u32; states];
        for (place, entry) in entries.iter().enumerate().rev() {
            firsts[entry.state as usize] = place as u32;
        }
        CallsByState { entries, firsts }
    }

    /// Returns the unplaced calls of a state, earliest first.
    fn unplaced(&mut self, state: StateId, is_placed: &[bool]) -> impl Iterator<Item = Entry> {
        let is_done = move |it: &Entry| is_placed[it.call as usize];
        let mut rest: &[Entry] = &[];
        if let Some(first) = self.firsts.get_mut(state as usize) {
            // Move the start past the placed calls, so that later look-ups skip them.
            let done = self.entries[*first as usize..].iter();
            *first += done
                .take_while(|it| it.state == state && is_done(it))
                .count() as u32;
            rest = &self.entries[*first as usize..];
        }

        let of_state = rest.iter().take_while(move |it| it.state == state);
        of_state.filter(move |it| !is_done(it)).copied()
    }

    /// Moves the start of a state's entries back, to include all entries from `time` on.
    fn go_back(&mut self, state: StateId, time: u32) {
        let first = &mut self.firsts[state as usize];
        let earlier = self.entries[..*first as usize].iter().rev();
        let later = earlier.take_while(|it| it.state == state && it.time >= time);
        *first -= later.count() as u32;
    }
}
