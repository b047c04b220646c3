//! Tracks the beginnings (*prefixes*) of the lists and strings in a history, so that the search for
//! a linearization can ignore the results of appends that no read can see.
//!
//! A key that holds `[1]` may later hold `[1,2]`, which a read returns. So the state `[1]` matters.
//! The state `[2]` does not, unless a read returns a value that begins with it.
//!
//! The search handles states as numbers, so each prefix needs exactly one number. A *symbol* is the
//! number of an interned value, and also serves as the number of the state with that value. The
//! interner stores a list as a shorter list plus one element, so its prefixes already have symbols.
//!
//! To intern every prefix of a string would take quadratic space. Instead, `TextPrefixes` does
//! this:
//!
//! 1. It interns the empty string, and each *fork*: a prefix after which two strings differ.
//! 2. It sorts the strings, and gives each a *base*: the start of a range with one number per byte.
//! 3. A prefix that is an interned string has that string's symbol. Any other prefix belongs to the
//!    first string that begins with it. Its number is that string's base plus its own length.
//!
//! For example, "abcd" and "abx" have the fork "ab". B is a number above all symbols,
//! `PrefixStates::FIRST`:
//!
//! ```text
//! position  string  base   its prefixes without a symbol
//! 0         ""      B
//! 1         "ab"    B      "a" is B + 1
//! 2         "abcd"  B + 2  "abc" is B + 2 + 3
//! 3         "abx"   B + 6
//! ```

use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use super::object::{PrefixStates, StateId, UNNAMED};
use crate::interner::{Interner, Symbol};

/// The prefixes of a key's values, which are either all lists or all strings.
pub(super) enum Prefixes {
    Lists,
    Texts(TextPrefixes),
}

pub(super) struct TextPrefixes {
    /// The base and the symbol of each string, by position. The strings are sorted, so a string is
    /// followed by those that begin with it.
    pub(super) strings: PrefixStates,
    /// For each string, the position after the last string that begins with it.
    ends: Vec<usize>,
    /// The position of each string, by its state. Nil is equivalent to the empty string.
    positions: FxHashMap<StateId, usize>,
    /// Each string with its *parent*: the longest other string that it begins with, or nil. A
    /// string comes before its parent, so one pass of `propagate` reaches all its ancestors.
    parents: Vec<(Symbol, Symbol)>,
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
        // `matters_until` reaches only to the highest symbol that matters. The prefixes of a list
        // have lower symbols than the list, but those of a string need not, so make room for all
        // symbols. If `matters_until` is empty, there is nothing to spread.
        if matches!(self, Prefixes::Texts(_)) && !matters_until.is_empty() {
            matters_until.resize(matters_until.len().max(table.len()), 0);
        }
        let spread = |(longer, shorter): (Symbol, Symbol)| {
            let index = |symbol: Symbol| symbol.number() as usize;
            let longer_until = matters_until
                .get(index(longer))
                .copied()
                .unwrap_or_default();
            if let Some(shorter_until) = matters_until.get_mut(index(shorter)) {
                *shorter_until = longer_until.max(*shorter_until);
            }
        };
        match self {
            Prefixes::Lists => table.list_prefixes().for_each(spread),
            Prefixes::Texts(texts) => texts.parents.iter().copied().for_each(spread),
        }
    }
}

impl TextPrefixes {
    /// Indexes all strings in `table`. Returns `None` if they have more prefixes than there are
    /// state numbers.
    pub(super) fn new(table: &mut Interner) -> Option<Self> {
        intern_forks(table);
        let texts = sorted_texts(table);
        let text_at = |position: usize| texts[position].0;
        let symbol_at = |position: usize| texts[position].1;

        // The strings that begin with a given string form a range, and these ranges nest like
        // brackets. In the header's example, the range of "ab" has the positions 1 to 3.
        let mut ends = vec![0; texts.len()];
        let mut parents = Vec::new();
        // A stack of the strings whose ranges are open: the previous string, and its prefixes.
        let mut open: Vec<usize> = Vec::new();
        // One position past the last string closes all ranges.
        for position in 0..=texts.len() {
            let ends_here = |prefix: &mut usize| {
                let current = texts.get(position);
                current.is_none_or(|(text, _)| !text.starts_with(text_at(*prefix)))
            };
            while let Some(closed) = open.pop_if(ends_here) {
                ends[closed] = position;
                let parent = open.last().map_or(Symbol::NULL, |&it| symbol_at(it));
                parents.push((symbol_at(closed), parent));
            }
            open.push(position);
        }

        let strings = assign_bases(&texts)?;
        let positions = strings.0.iter().map(|&(_base, symbol)| symbol).zip(0..);
        Some(TextPrefixes {
            // The empty string is at position 0.
            positions: positions.chain([(Symbol::NULL.number(), 0)]).collect(),
            strings,
            ends,
            parents,
        })
    }

    /// Returns the position of the first string that begins with a state's value, and that value.
    pub(super) fn locate<'a>(
        &self,
        table: &'a Interner,
        state: StateId,
    ) -> Option<(usize, &'a str)> {
        let Some(position) = self.strings.position(state) else {
            // The state is none of the numbers that follow a base, so it is the symbol of a whole
            // string.
            let position = *self.positions.get(&state)?;
            let text = table.text(Symbol::numbered(state));
            return Some((position, text.unwrap_or_default()));
        };
        let (base, symbol) = self.strings.0[position];
        let text = table.text(Symbol::numbered(symbol))?;
        Some((position, &text[..(state - base) as usize]))
    }

    fn append(&self, table: &Interner, state: StateId, suffix: &str) -> Option<StateId> {
        let (position, current) = self.locate(table, state)?;
        // Among the strings that begin with `current`, find the first that continues with `suffix`.
        let candidates = &self.strings.0[position..self.ends[position]];
        let rest_of =
            |symbol| &table.text(Symbol::numbered(symbol)).unwrap_or_default()[current.len()..];
        let first = candidates.partition_point(|&(_, symbol)| rest_of(symbol) < suffix);
        let &(base, symbol) = candidates.get(first)?;

        // A whole string keeps its symbol. A proper prefix is numbered by its length.
        Some(match rest_of(symbol).strip_prefix(suffix)? {
            "" => symbol,
            _ => base + (current.len() + suffix.len()) as StateId,
        })
    }
}

/// Interns the empty string and the forks.
///
/// Without the fork "ab", the prefix "a" would belong to "abcd", and would seem to lead only there,
/// though it also leads to "abx". With the forks, all strings that begin with a prefix also begin
/// with the string that it belongs to. So that one string can stand for the prefix in `ends` and in
/// `propagate`.
fn intern_forks(table: &mut Interner) {
    let texts = sorted_texts(table);
    let pairs = texts.windows(2);
    let forks = pairs.map(|pair| common_prefix(pair[0].0, pair[1].0).into());
    for fork in forks.chain(["".into()]).collect::<Vec<Value>>() {
        table.name(&fork);
    }
}

/// Reserves a state number for each byte of each string. Returns `None` if there are not enough
/// numbers.
fn assign_bases(texts: &[(&str, Symbol)]) -> Option<PrefixStates> {
    let mut prefixes = Vec::new();
    let mut next = PrefixStates::FIRST;
    for (text, symbol) in texts {
        prefixes.push((next, symbol.number()));
        let end = StateId::try_from(next as usize + text.len());
        // `UNNAMED` is a reserved number at the top, for the states that no call can see.
        next = end.ok().filter(|&end| end < UNNAMED)?;
    }
    Some(PrefixStates(prefixes.into()))
}

fn sorted_texts(table: &Interner) -> Vec<(&str, Symbol)> {
    let mut texts: Vec<(&str, Symbol)> = table.texts().collect();
    texts.sort_unstable();
    texts
}

fn common_prefix<'a>(one: &'a str, other: &str) -> &'a str {
    let both = one.bytes().zip(other.bytes());
    let length = both.take_while(|(one, other)| one == other).count();
    &one[..one.floor_char_boundary(length)]
}
