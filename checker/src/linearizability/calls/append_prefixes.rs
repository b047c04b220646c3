//! Tracks the beginnings (*prefixes*) of the lists and strings in a history, so that the search for
//! a linearization can ignore the results of appends that no read can see.
//!
//! A key that holds `[1]` may later hold `[1,2]`, which a read returns. So the state `[1]` matters.
//! The state `[2]` does not, unless a read returns a value that begins with it.
//!
//! The search handles states as numbers, so each prefix needs exactly one number. An interned value
//! has a *symbol*, which also serves as the number of its state. The interner stores a list as a
//! shorter list plus one element, so its prefixes already have symbols. The prefixes of strings are
//! numbered in `texts`.

mod texts;

pub(crate) use self::texts::PrefixStates;
pub(super) use self::texts::TextPrefixes;
use super::object::StateId;
use crate::interner::{Interner, Symbol};

/// The prefixes of a key's values, which are either all lists or all strings.
pub(super) enum Prefixes {
    Lists,
    Texts(TextPrefixes),
}

impl Prefixes {
    /// Returns the result of appending `suffix` to `state`, if a recorded value begins with that
    /// result.
    pub(super) fn append(
        &self,
        table: &Interner,
        state: StateId,
        suffix: Symbol,
    ) -> Option<StateId> {
        match self {
            Prefixes::Lists => table
                .find_pushed(Symbol::numbered(state), suffix)
                .map(Symbol::number),
            Prefixes::Texts(texts) => texts.append(table, state, table.text(suffix)?),
        }
    }

    /// Updates `matters_until`, which has for each symbol the last time at which a call can see it.
    /// If a read at time 9 returns `[1,2]`, then `[1]` matters until 9 too, because an append may
    /// lead from it to `[1,2]`. So this raises the time of each prefix to that of the longer
    /// values.
    pub(super) fn propagate(&self, table: &Interner, matters_until: &mut Vec<u32>) {
        let Prefixes::Texts(texts) = self else {
            for (longer, shorter) in table.list_prefixes() {
                pass_on(matters_until, longer, shorter);
            }
            return;
        };

        // The list ends with the highest symbol that matters, and is empty if none does. A list
        // value is interned after its prefixes, but a string may be interned before them. So
        // strings need room for all symbols.
        if !matters_until.is_empty() {
            matters_until.resize(matters_until.len().max(table.len()), 0);
        }
        for &(longer, shorter) in &texts.parents {
            pass_on(matters_until, longer, shorter);
        }
    }
}

/// Makes `shorter` matter at least as long as `longer`.
fn pass_on(matters_until: &mut [u32], longer: Symbol, shorter: Symbol) {
    let index = |symbol: Symbol| symbol.number() as usize;
    let longer_until = matters_until
        .get(index(longer))
        .copied()
        .unwrap_or_default();
    if let Some(shorter_until) = matters_until.get_mut(index(shorter)) {
        *shorter_until = longer_until.max(*shorter_until);
    }
}
