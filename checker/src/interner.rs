//! Interning: values as small numbers, so that a search compares and copies four bytes.
//!
//! A list is stored as its last element and the list before it. So an append costs one look-up,
//! however long the list is. For example, `[1, 2]` is the pair of the symbols of `[1]` and `2`.

use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use crate::heap_size;

/// Integers from 0 up to this number are always looked up without hashing.
const SMALL_INTS: usize = 64;

/// An interned value: its number in an [`Interner`]. Equal values have equal symbols.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Symbol(u32);

impl Symbol {
    /// The symbol of [`Value::Null`] in every interner.
    pub const NULL: Symbol = Symbol(0);
    /// Returns the symbol's number.
    pub(crate) const fn number(self) -> u32 {
        self.0
    }

    /// Returns the symbol with this number. An interner must have assigned it.
    pub(crate) const fn numbered(number: u32) -> Symbol {
        Symbol(number)
    }

    /// The symbol of the empty list in every interner.
    const EMPTY: Symbol = Symbol(1);
}

/// A snapshot of the size of a table of symbols or states.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct InternerSize {
    pub(crate) count: usize,
    /// The bytes that the values hold outside the tables.
    pub(crate) heap: usize,
    /// The bytes of the tables and the values together.
    pub(crate) bytes: usize,
}

/// A table that assigns a [`Symbol`] to each distinct value.
#[derive(Clone, Debug)]
pub struct Interner {
    /// The value of each symbol, indexed by its number. The next three tables lead the other way.
    entries: Vec<Interned>,
    /// The symbols of small non-negative integers, indexed by value.
    small_ints: Vec<Option<Symbol>>,
    /// The symbols of all other values that are not lists.
    plain: FxHashMap<Value, Symbol>,
    /// The symbol of each list, by the list without its last element, and that element.
    lists: FxHashMap<(Symbol, Symbol), Symbol>,
    /// A cache for `append`: the symbol of the concatenation of two strings.
    concatenations: FxHashMap<(Symbol, Symbol), Symbol>,
    /// The bytes that the plain values hold on the heap.
    heap: usize,
}

#[derive(Clone, Debug)]
enum Interned {
    Plain(Value),
    EmptyList,
    List { front: Symbol, last: Symbol },
}

impl InternerSize {
    /// Returns true if the symbol existed when the snapshot was taken.
    pub(crate) fn includes(&self, symbol: Symbol) -> bool {
        (symbol.0 as usize) < self.count
    }
}

impl Default for Interner {
    fn default() -> Self {
        Interner {
            entries: vec![Interned::Plain(Value::Null), Interned::EmptyList],
            small_ints: Vec::new(),
            plain: FxHashMap::from_iter([(Value::Null, Symbol::NULL)]),
            lists: FxHashMap::default(),
            concatenations: FxHashMap::default(),
            heap: 0,
        }
    }
}

impl Interner {
    /// Interns a value, and returns its symbol.
    pub fn name(&mut self, value: &Value) -> Symbol {
        if let Value::List(values) = value {
            return values.iter().fold(Symbol::EMPTY, |front, last| {
                let last = self.name(last);
                self.push(front, last)
            });
        }

        let int_index = match *value {
            Value::Int(number) => usize::try_from(number).ok(),
            _ => None,
        };
        if let Some(&Some(symbol)) = int_index.and_then(|index| self.small_ints.get(index)) {
            return symbol;
        }
        if let Some(&symbol) = self.plain.get(value) {
            return symbol;
        }

        let symbol = self.add(Interned::Plain(value.clone()));
        self.heap += heap_size::value(value);

        // A number goes into `small_ints` only if that table stays in proportion to all entries.
        match int_index.filter(|&index| index < SMALL_INTS + 4 * self.entries.len()) {
            Some(index) => {
                if self.small_ints.len() <= index {
                    self.small_ints.resize(index + 1, None);
                }
                self.small_ints[index] = Some(symbol);
            }
            None => {
                // The map holds a second copy of the value.
                self.plain.insert(value.clone(), symbol);
                self.heap += heap_size::value(value);
            }
        }
        symbol
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the current size, to which [`Interner::truncate`] can return.
    pub(crate) fn size(&self) -> InternerSize {
        InternerSize {
            count: self.entries.len(),
            heap: self.heap,
            bytes: self.bytes(),
        }
    }

    /// Forgets all values that were added after the snapshot `known`. The caller must hold none of
    /// their symbols.
    pub(crate) fn truncate(&mut self, known: InternerSize) {
        if self.entries.len() == known.count {
            return;
        }

        let is_known = |symbol: Symbol| known.includes(symbol);
        self.entries.truncate(known.count);
        self.entries.shrink_to_fit();
        for slot in &mut self.small_ints {
            *slot = slot.filter(|&symbol| is_known(symbol));
        }
        self.plain.retain(|_, symbol| is_known(*symbol));
        self.plain.shrink_to_fit();
        for pairs in [&mut self.lists, &mut self.concatenations] {
            pairs.retain(|_, symbol| is_known(*symbol));
            pairs.shrink_to_fit();
        }
        self.heap = known.heap;
    }

    pub(crate) fn bytes(&self) -> usize {
        let pairs = |table: &FxHashMap<(Symbol, Symbol), Symbol>| {
            heap_size::table::<((Symbol, Symbol), Symbol)>(table.capacity(), table.len())
        };
        self.entries.capacity() * size_of::<Interned>()
            + self.small_ints.capacity() * size_of::<Option<Symbol>>()
            + heap_size::table::<(Value, Symbol)>(self.plain.capacity(), self.plain.len())
            + pairs(&self.lists)
            + pairs(&self.concatenations)
            + self.heap
    }

    /// Returns the value that `symbol` stands for.
    pub fn value(&self, symbol: Symbol) -> Value {
        match &self.entries[symbol.0 as usize] {
            Interned::Plain(value) => value.clone(),
            Interned::EmptyList => Value::List(Vec::new()),
            Interned::List { .. } => Value::List(self.elements(symbol)),
        }
    }

    /// Returns the string that a symbol stands for, if its value is a string.
    pub(crate) fn text(&self, symbol: Symbol) -> Option<&str> {
        match &self.entries[symbol.0 as usize] {
            Interned::Plain(Value::Text(text)) => Some(text),
            _ => None,
        }
    }

    /// Returns the symbol of a string, if it was interned.
    pub(crate) fn find_text(&self, text: &str) -> Option<Symbol> {
        self.plain.get(&Value::Text(text.to_owned())).copied()
    }

    pub(crate) fn is_list(&self, symbol: Symbol) -> bool {
        let entry = &self.entries[symbol.0 as usize];
        matches!(entry, Interned::EmptyList | Interned::List { .. })
    }

    /// Returns each list, newest first, paired with the same list without its last element. The
    /// empty list comes last. It is paired with null, from which appends can reach any list too.
    pub(crate) fn list_prefixes(&self) -> impl Iterator<Item = (Symbol, Symbol)> {
        let all = self.entries.iter().enumerate().rev();
        let fronts = all.filter_map(|(number, entry)| match *entry {
            Interned::List { front, .. } => Some((Symbol(number as u32), front)),
            Interned::Plain(_) | Interned::EmptyList => None,
        });
        fronts.chain([(Symbol::EMPTY, Symbol::NULL)])
    }

    /// Returns all interned strings, with their symbols.
    pub(crate) fn texts(&self) -> impl Iterator<Item = (&str, Symbol)> {
        let all = (0..self.entries.len() as u32).map(Symbol);
        all.filter_map(|symbol| Some((self.text(symbol)?, symbol)))
    }

    /// Appends `last` to the list or string `state`; null counts as empty. Returns `None` if
    /// `state` is neither, or is a string and `last` is not.
    pub fn append(&mut self, state: Symbol, last: Symbol) -> Option<Symbol> {
        match (state, self.text(last)) {
            (Symbol::NULL, Some(_)) => return Some(last),
            (Symbol::NULL, None) => return Some(self.push(Symbol::EMPTY, last)),
            _ if self.is_list(state) => return Some(self.push(state, last)),
            _ if let Some(&symbol) = self.concatenations.get(&(state, last)) => {
                return Some(symbol);
            }
            _ => {}
        }

        let text = format!("{}{}", self.text(state)?, self.text(last)?);
        let symbol = self.name(&Value::Text(text));
        self.concatenations.insert((state, last), symbol);
        Some(symbol)
    }

    /// Returns the symbol of `front` with `last` appended, if it was interned. `front` is a list or
    /// null.
    pub(crate) fn find_pushed(&self, front: Symbol, last: Symbol) -> Option<Symbol> {
        let front = match front {
            Symbol::NULL => Symbol::EMPTY,
            list => list,
        };
        self.lists.get(&(front, last)).copied()
    }

    fn push(&mut self, front: Symbol, last: Symbol) -> Symbol {
        if let Some(&symbol) = self.lists.get(&(front, last)) {
            return symbol;
        }
        let symbol = self.add(Interned::List { front, last });
        self.lists.insert((front, last), symbol);
        symbol
    }

    fn add(&mut self, entry: Interned) -> Symbol {
        let number = u32::try_from(self.entries.len()).expect("fewer than 2^32 values");
        self.entries.push(entry);
        Symbol(number)
    }

    fn elements(&self, mut list: Symbol) -> Vec<Value> {
        let mut elements = Vec::new();
        while let Interned::List { front, last } = self.entries[list.0 as usize] {
            elements.push(self.value(last));
            list = front;
        }
        elements.reverse();
        elements
    }
}

#[doc(hidden)] // former names
pub use self::Interner as Symbols;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_comes_back_as_it_went_in() {
        let values = [
            Value::Null,
            Value::Int(-3),
            Value::Bool(true),
            Value::List(vec![]),
            Value::List(vec![1.into(), Value::List(vec![2.into()]), "x".into()]),
            Value::Text("null".into()),
        ];
        let mut symbols = Interner::default();
        let names: Vec<Symbol> = values.iter().map(|value| symbols.name(value)).collect();
        let again: Vec<Symbol> = values.iter().map(|value| symbols.name(value)).collect();
        assert_eq!(names, again);
        let back: Vec<Value> = names.iter().map(|&symbol| symbols.value(symbol)).collect();
        assert_eq!(back, values);
    }
}
