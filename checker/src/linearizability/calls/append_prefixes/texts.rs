//! Gives a state number to every prefix of the strings in a history. Appends build a string piece
//! by piece, so the search passes through these prefixes. To intern them all would take quadratic
//! space.
//!
//! Instead, only the *forks* are interned: the prefixes after which two strings differ. The
//! interned strings then form a compressed trie. Every other prefix lies on an edge of that trie,
//! and its *owner* is the string at the lower end of the edge. All strings that begin with the
//! prefix also begin with its owner, so the owner can stand in for the prefix.
//!
//! The state of an interned string is its symbol. The state of any other prefix is its length plus
//! its owner's *base*: the start of a range with one number for each byte of the owner. For "abcd"
//! and "abx", with B above all symbols:
//!
//! ```text
//! position  string      base    owns
//! 0         ""          B
//! 1         "ab", fork  B       "a", the state B + 1
//! 2         "abcd"      B + 2   "abc", the state B + 2 + 3
//! 3         "abx"       B + 6
//! ```
//!
//! To append "bc" to the state B + 1, `locate` finds that this state is "a", with the owner "ab".
//! The strings that begin with "ab" have the positions 1 to 3. The first of them that begins with
//! "abc" is "abcd", so the result is B + 2 + 3.

use std::sync::Arc;

use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use crate::interner::{Interner, Symbol};
use crate::linearizability::calls::object::{StateId, UNNAMED};

/// An interned string: a row of the table above.
#[derive(Clone, Copy, Debug)]
struct Row {
    symbol: Symbol,
    base: StateId,
}

/// Maps the state of a prefix to its owner. The rows are sorted by string, and so by base.
#[derive(Clone, Debug, Default)]
pub(crate) struct PrefixStates {
    rows: Arc<[Row]>,
}

impl PrefixStates {
    /// The first base, B in the table above. All lower states are symbols.
    pub(crate) const FIRST: StateId = 1 << 31;

    /// Returns the state of a prefix's owner, or `None` if `state` is no numbered prefix.
    #[inline]
    pub(crate) fn owner(&self, state: StateId) -> Option<StateId> {
        Some(self.rows[self.position_of_owner(state)?].symbol.number())
    }

    /// A prefix is shorter than its owner, so its state lies between the owner's base and the next
    /// base.
    #[inline]
    fn position_of_owner(&self, state: StateId) -> Option<usize> {
        if !(Self::FIRST..UNNAMED).contains(&state) {
            return None;
        }
        Some(self.rows.partition_point(|row| row.base <= state) - 1)
    }
}

/// The trie of a key's strings.
pub(crate) struct TextPrefixes {
    pub(crate) states: PrefixStates,
    /// For each position, the position after the last string that begins with this string.
    ends: Vec<usize>,
    /// The position of each string. Nil is equivalent to the empty string.
    positions: FxHashMap<Symbol, usize>,
    /// The edges of the trie: each string with the longest other string that it begins with, or
    /// nil. A string is listed before its parent, so one pass reaches all its ancestors.
    pub(super) parents: Vec<(Symbol, Symbol)>,
}

impl TextPrefixes {
    /// Indexes all strings in `table`. Returns `None` if they have more prefixes than there are
    /// state numbers.
    pub(crate) fn new(table: &mut Interner) -> Option<Self> {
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

        let states = assign_bases(&texts)?;
        let positions = states.rows.iter().map(|row| row.symbol).zip(0..);
        Some(TextPrefixes {
            // The empty string is at position 0.
            positions: positions.chain([(Symbol::NULL, 0)]).collect(),
            states,
            ends,
            parents,
        })
    }

    /// Returns the position of the first string that begins with a state's text, and that text.
    pub(crate) fn locate<'a>(
        &self,
        table: &'a Interner,
        state: StateId,
    ) -> Option<(usize, &'a str)> {
        if let Some(position) = self.states.position_of_owner(state) {
            let owner = self.states.rows[position];
            let length = (state - owner.base) as usize;
            return Some((position, &table.text(owner.symbol)?[..length]));
        }

        let symbol = Symbol::numbered(state);
        let position = *self.positions.get(&symbol)?;
        Some((position, table.text(symbol).unwrap_or_default()))
    }

    /// Returns the state after appending `suffix`, or `None` if no string begins with the result.
    pub(super) fn append(&self, table: &Interner, state: StateId, suffix: &str) -> Option<StateId> {
        let (position, current) = self.locate(table, state)?;
        // Among the strings that begin with `current`, find the first that continues with `suffix`.
        let candidates = &self.states.rows[position..self.ends[position]];
        let rest_of = |symbol: Symbol| &table.text(symbol).unwrap_or_default()[current.len()..];
        let first = candidates.partition_point(|row| rest_of(row.symbol) < suffix);
        let found = candidates.get(first)?;

        // The result is either that whole string, or a prefix that the string owns.
        Some(match rest_of(found.symbol).strip_prefix(suffix)? {
            "" => found.symbol.number(),
            _ => found.base + (current.len() + suffix.len()) as StateId,
        })
    }
}

/// Interns the empty string and the forks.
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
    let mut rows = Vec::new();
    let mut next = PrefixStates::FIRST;
    for &(text, symbol) in texts {
        rows.push(Row { symbol, base: next });
        let end = StateId::try_from(next as usize + text.len());
        // `UNNAMED` is a reserved number at the top, for the states that no call can see.
        next = end.ok().filter(|&end| end < UNNAMED)?;
    }
    Some(PrefixStates { rows: rows.into() })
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
