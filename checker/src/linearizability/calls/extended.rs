//! Prefixes of values, for keys with appends.
//!
//! A key with `[1]` may later have `[1,2]`, which a read returns. So it matters that the key had
//! `[1]`, but not that it had `[2]`, unless a read returns a value that begins with it. The
//! prefixes of a list have symbols already. Those of a text get numbers when a search reaches them.

use std::sync::{Mutex, MutexGuard, PoisonError};

use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use super::object::{PREFIXES, State};
use crate::bytes;
use crate::symbols::{Symbol, Symbols};

pub(super) enum Extended {
    Lists,
    Texts(Texts),
}

pub(super) struct Texts {
    /// The recorded texts in alphabetical order, so those with a common prefix follow each other.
    sorted: Vec<Symbol>,
    /// Each of them as a prefix. Nil is equivalent to the empty text.
    recorded: FxHashMap<Symbol, Prefix>,
    /// Each with its longest recorded prefix. Longer texts come before their prefixes.
    fronts: Vec<(Symbol, Symbol)>,
    reached: Mutex<ReachedPrefixes>,
}

/// The first `length` bytes of the texts `sorted[first..end]`, and of no others.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Prefix {
    first: usize,
    end: usize,
    length: usize,
}

/// The prefixes that are not recorded. Their states begin with [`PREFIXES`].
#[derive(Default)]
struct ReachedPrefixes {
    list: Vec<Prefix>,
    states: FxHashMap<Prefix, State>,
}

impl Extended {
    /// The result of appending `last` to `state`, if a recorded value begins with it.
    pub(super) fn append(&self, symbols: &Symbols, state: State, last: Symbol) -> Option<State> {
        match self {
            Extended::Lists => symbols
                .pushed(Symbol::numbered(state), last)
                .map(Symbol::number),
            Extended::Texts(texts) => texts.append(symbols, state, symbols.text(last)?.as_bytes()),
        }
    }

    /// If a value matters up to some moment, so do its prefixes.
    pub(super) fn spread(&self, symbols: &Symbols, lasts: &mut Vec<u32>) {
        // The prefixes of a list have lower numbers, but those of a text need not.
        if matches!(self, Extended::Texts(_)) && !lasts.is_empty() {
            lasts.resize(lasts.len().max(symbols.len()), 0);
        }
        let spread = |(longer, shorter): (Symbol, Symbol)| {
            let last = |symbol: Symbol| symbol.number() as usize;
            let longer = lasts.get(last(longer)).copied().unwrap_or_default();
            if let Some(shorter) = lasts.get_mut(last(shorter)) {
                *shorter = longer.max(*shorter);
            }
        };
        match self {
            Extended::Lists => symbols.fronts().for_each(spread),
            Extended::Texts(texts) => texts.fronts.iter().copied().for_each(spread),
        }
    }
}

impl Texts {
    pub(super) fn new(symbols: &mut Symbols) -> Self {
        // The empty text comes first, and is a prefix of all others.
        let empty = symbols.name(&Value::Text(String::new()));
        let mut texts: Vec<(&str, Symbol)> = symbols.texts().collect();
        texts.sort_unstable();
        let (mut recorded, mut fronts) = (FxHashMap::default(), Vec::new());
        // The positions of the previous text and of its prefixes.
        let mut open: Vec<usize> = Vec::new();
        for end in 0..=texts.len() {
            let has_ended = |first: &mut usize| {
                let next = texts.get(end);
                next.is_none_or(|(next, _)| !next.starts_with(texts[*first].0))
            };
            while let Some(first) = open.pop_if(has_ended) {
                let (length, symbol) = (texts[first].0.len(), texts[first].1);
                recorded.insert(symbol, Prefix { first, end, length });
                fronts.push((symbol, open.last().map_or(Symbol::NULL, |&it| texts[it].1)));
            }
            open.push(end);
        }
        recorded.insert(Symbol::NULL, recorded[&empty]);
        Texts {
            sorted: texts.into_iter().map(|(_, symbol)| symbol).collect(),
            recorded,
            fronts,
            reached: Mutex::default(),
        }
    }

    fn reached(&self) -> MutexGuard<'_, ReachedPrefixes> {
        self.reached.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn append(&self, symbols: &Symbols, state: State, piece: &[u8]) -> Option<State> {
        let mut reached = self.reached();
        let prefix = match state.checked_sub(PREFIXES) {
            Some(number) => reached.list[number as usize],
            None => *self.recorded.get(&Symbol::numbered(state))?,
        };
        let rest =
            |&text: &Symbol| &symbols.text(text).unwrap_or_default().as_bytes()[prefix.length..];
        let texts = &self.sorted[prefix.first..prefix.end];
        let texts = &texts[texts.partition_point(|text| rest(text) < piece)..];
        let shortest = texts.first().filter(|text| rest(text).starts_with(piece))?;
        if rest(shortest).len() == piece.len() {
            return Some(shortest.number());
        }
        let first = prefix.end - texts.len();
        let longer = Prefix {
            first,
            end: first + texts.partition_point(|text| rest(text).starts_with(piece)),
            length: prefix.length + piece.len(),
        };
        let ReachedPrefixes { list, states } = &mut *reached;
        Some(*states.entry(longer).or_insert_with(|| {
            list.push(longer);
            PREFIXES + list.len() as State - 1
        }))
    }

    /// The text of a state that is a reached prefix.
    pub(super) fn show(&self, symbols: &Symbols, state: State) -> Option<Value> {
        let prefix = *self
            .reached()
            .list
            .get(state.checked_sub(PREFIXES)? as usize)?;
        Some(symbols.text(self.sorted[prefix.first])?[..prefix.length].into())
    }

    /// The size of the reached prefixes in bytes.
    pub(super) fn bytes(&self) -> usize {
        let ReachedPrefixes { list, states } = &*self.reached();
        bytes::list(list) + bytes::table::<(Prefix, State)>(states.capacity(), states.len())
    }

    pub(super) fn forget(&self) {
        *self.reached() = ReachedPrefixes::default();
    }
}
