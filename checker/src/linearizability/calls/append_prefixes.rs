//! Tracks the beginnings (*prefixes*) of the lists and strings in a history, so that the search for
//! a linearization can ignore the results of appends that no read can see.
//!
//! A key that holds `[1]` may later hold `[1,2]`, which a read returns. So the state `[1]` matters.
//! The state `[2]` does not, unless a read returns a value that begins with it.
//!
//! A *symbol* is the number of an interned value. It also serves as the number of the state with
//! that value. The prefixes of a list already have symbols. The prefixes of a string have none, so
//! each string reserves a range of state numbers, and a prefix's length is its offset in that
//! range.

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
    /// The strings, each with the first state number of its prefixes. They are sorted, so a string
    /// is followed by those that begin with it.
    pub(super) prefixes: PrefixStates,
    /// For each string, the position after the last string that begins with it.
    ends: Vec<usize>,
    /// The position of each string, by its state. Nil is equivalent to the empty string.
    positions: FxHashMap<StateId, usize>,
    /// Each string with its longest proper prefix among the strings. Longer strings come before
    /// their prefixes.
    fronts: Vec<(Symbol, Symbol)>,
}

impl Prefixes {
    /// Returns the result of appending `last` to `state`, if a recorded value begins with that
    /// result.
    pub(super) fn append(&self, table: &Interner, state: StateId, last: Symbol) -> Option<StateId> {
        match self {
            Prefixes::Lists => table
                .find_pushed(Symbol::numbered(state), last)
                .map(Symbol::number),
            Prefixes::Texts(texts) => texts.append(table, state, table.text(last)?),
        }
    }

    /// Updates `lasts`, which has for each state the last event at which that state matters. If a
    /// value matters up to some event, so do its prefixes, so each entry is raised to those of the
    /// longer values.
    pub(super) fn propagate(&self, table: &Interner, lasts: &mut Vec<u32>) {
        // `lasts` reaches only to the highest symbol that matters. The prefixes of a list have
        // lower symbols than the list, but those of a string need not, so make room for all
        // symbols. If `lasts` is empty, there is nothing to spread.
        if matches!(self, Prefixes::Texts(_)) && !lasts.is_empty() {
            lasts.resize(lasts.len().max(table.len()), 0);
        }
        let spread = |(longer, shorter): (Symbol, Symbol)| {
            // The index of a symbol's entry in `lasts`.
            let last = |symbol: Symbol| symbol.number() as usize;
            let longer = lasts.get(last(longer)).copied().unwrap_or_default();
            if let Some(shorter) = lasts.get_mut(last(shorter)) {
                *shorter = longer.max(*shorter);
            }
        };
        match self {
            Prefixes::Lists => table.list_prefixes().for_each(spread),
            Prefixes::Texts(texts) => texts.fronts.iter().copied().for_each(spread),
        }
    }
}

impl TextPrefixes {
    /// Indexes all strings in `table`. Returns `None` if they have more prefixes than there are
    /// state numbers.
    pub(super) fn new(table: &mut Interner) -> Option<Self> {
        name_forks(table);
        let texts = sorted_texts(table);

        // The strings that begin with a given string form a range, and these ranges nest like
        // brackets.
        let mut ends = vec![0; texts.len()];
        let mut fronts = Vec::new();
        // A stack with the positions of the previous string and of its prefixes.
        let mut open: Vec<usize> = Vec::new();
        for end in 0..=texts.len() {
            let has_ended = |first: &mut usize| {
                let next = texts.get(end);
                next.is_none_or(|(next, _)| !next.starts_with(texts[*first].0))
            };
            while let Some(first) = open.pop_if(has_ended) {
                ends[first] = end;
                let front = open.last().map_or(Symbol::NULL, |&it| texts[it].1);
                fronts.push((texts[first].1, front));
            }
            open.push(end);
        }

        let prefixes = number_prefixes(&texts)?;
        // Each entry has the first state number of a string's prefixes, and the state of the whole
        // string.
        let positions = prefixes.0.iter().map(|&(_, text)| text).zip(0..);
        Some(TextPrefixes {
            positions: positions.chain([(Symbol::NULL.number(), 0)]).collect(),
            prefixes,
            ends,
            fronts,
        })
    }

    /// Returns the position of the first string that begins with a state's value, and that value.
    pub(super) fn text<'a>(&self, table: &'a Interner, state: StateId) -> Option<(usize, &'a str)> {
        // A state is either a numbered prefix, or the symbol of a whole string.
        let Some(position) = self.prefixes.position(state) else {
            let position = *self.positions.get(&state)?;
            let text = table.text(Symbol::numbered(state));
            return Some((position, text.unwrap_or_default()));
        };
        let (first, text) = self.prefixes.0[position];
        let text = table.text(Symbol::numbered(text))?;
        Some((position, &text[..(state - first) as usize]))
    }

    fn append(&self, table: &Interner, state: StateId, piece: &str) -> Option<StateId> {
        let (position, front) = self.text(table, state)?;
        // Among the strings that begin with `front`, find the first that continues with `piece`.
        let rest = |text| &table.text(Symbol::numbered(text)).unwrap_or_default()[front.len()..];
        let texts = &self.prefixes.0[position..self.ends[position]];
        let &(first, text) = texts.get(texts.partition_point(|&(_, text)| rest(text) < piece))?;
        // A whole string keeps its symbol. A proper prefix is numbered by its length.
        Some(match rest(text).strip_prefix(piece)? {
            "" => text,
            _ => first + (front.len() + piece.len()) as StateId,
        })
    }
}

/// Interns the empty string, and each prefix at which two strings diverge. Afterwards, all strings
/// with a given prefix begin with the first of them.
fn name_forks(table: &mut Interner) {
    let texts = sorted_texts(table);
    let pairs = texts.windows(2);
    let forks = pairs.map(|pair| common_prefix(pair[0].0, pair[1].0).into());
    for fork in forks.chain(["".into()]).collect::<Vec<Value>>() {
        table.name(&fork);
    }
}

/// Reserves a state number for each byte of each string. Returns `None` if there are not enough
/// numbers.
fn number_prefixes(texts: &[(&str, Symbol)]) -> Option<PrefixStates> {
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
