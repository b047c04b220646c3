//! Represents values as 64-bit *atoms*. A whole number is stored directly, with the lowest bit set.
//! Any other value is stored as its position in a table.

use rustc_hash::FxHashMap;

use crate::Value;

/// A value as a number. Two atoms are equal if and only if their values are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Atom(u64);

impl Atom {
    /// Nil.
    pub const NIL: Atom = Atom(0);

    /// Returns `None` for a number that is too large, which needs a position in [`AtomTable`].
    #[inline]
    pub(crate) fn of_int(number: i64) -> Option<Atom> {
        let shifted = number << 1;
        (shifted >> 1 == number).then_some(Atom(shifted as u64 | 1))
    }

    /// Returns the whole number that the atom represents, if it is one and not too large.
    #[inline]
    pub fn number(self) -> Option<i64> {
        (self.0 & 1 == 1).then_some(self.0 as i64 >> 1)
    }

    pub(super) const fn of_bits(bits: u64) -> Atom {
        Atom(bits)
    }

    pub(super) const fn bits(self) -> u64 {
        self.0
    }
}

/// The values that are represented by their position.
#[derive(Clone, Debug)]
pub(super) struct AtomTable {
    values: Vec<Value>,
    places: FxHashMap<Value, u64>,
}

impl Default for AtomTable {
    fn default() -> Self {
        AtomTable {
            values: vec![Value::Null],
            places: FxHashMap::from_iter([(Value::Null, 0)]),
        }
    }
}

impl AtomTable {
    pub(super) fn intern(&mut self, value: &Value) -> Atom {
        if let Value::Int(number) = value
            && let Some(atom) = Atom::of_int(*number)
        {
            return atom;
        }
        let place = self.places.get(value).copied().unwrap_or_else(|| {
            let place = self.values.len() as u64;
            self.values.push(value.clone());
            self.places.insert(value.clone(), place);
            place
        });
        Atom(place << 1)
    }

    pub(super) fn value(&self, atom: Atom) -> Value {
        match atom.0 & 1 {
            1 => Value::Int(atom.0 as i64 >> 1),
            _ => self.values[(atom.0 >> 1) as usize].clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::value::tests::any_value;

    proptest! {
        #[test]
        fn an_atom_represents_exactly_one_value(one in any_value(), other in any_value()) {
            let mut atoms = AtomTable::default();
            let (first, second) = (atoms.intern(&one), atoms.intern(&other));
            prop_assert_eq!(first == second, one == other);
            prop_assert_eq!((atoms.value(first), atoms.value(second)), (one, other));
        }
    }

    #[test]
    fn large_numbers_are_values_too() {
        let mut atoms = AtomTable::default();
        for number in [
            i64::MIN,
            i64::MIN / 2,
            -1,
            0,
            1,
            i64::MAX / 2,
            i64::MAX / 2 + 1,
            i64::MAX,
        ] {
            let atom = atoms.intern(&number.into());
            assert_eq!(atoms.value(atom), Value::Int(number));
        }
        assert_eq!(atoms.intern(&Value::Null), Atom::NIL);
    }
}
