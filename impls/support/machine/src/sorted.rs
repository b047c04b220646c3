//! Small maps and sets in a sorted list.
//!
//! Nodes and models have maps with a few entries, which are cloned, compared and hashed far more
//! often than changed. The trees of the standard library would also produce ten times as much code,
//! because they are compiled for every pair of types.

use std::fmt::{self, Debug};
use std::ops::{Bound, Index, RangeBounds};

/// A map with its entries in the order of their keys. Its hash is that of a `BTreeMap`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Map<K, V>(Vec<(K, V)>);

impl<K: Ord, V> Map<K, V> {
    fn search(&self, key: &K) -> Result<usize, usize> {
        self.0.binary_search_by(|(other, _)| other.cmp(key))
    }

    /// The value of a key.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.search(key).ok().map(|index| &self.0[index].1)
    }

    /// Returns whether a key has a value.
    pub fn contains_key(&self, key: &K) -> bool {
        self.search(key).is_ok()
    }

    /// Sets the value of a key, and returns the old one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            Ok(index) => Some(std::mem::replace(&mut self.0[index].1, value)),
            Err(index) => {
                self.0.insert(index, (key, value));
                None
            }
        }
    }

    /// The value of a key, mutable.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.search(key).ok().map(|index| &mut self.0[index].1)
    }

    /// The value of a key, mutable. If there is none, inserts the result of `first`.
    pub fn get_or_insert_with(&mut self, key: K, first: impl FnOnce() -> V) -> &mut V {
        let index = self.search(&key).unwrap_or_else(|index| {
            self.0.insert(index, (key, first()));
            index
        });
        &mut self.0[index].1
    }

    /// Removes a key, and returns its value.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let index = self.search(key).ok()?;
        Some(self.0.remove(index).1)
    }

    /// The entries whose keys are in a range.
    pub fn range(&self, range: impl RangeBounds<K>) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        let below = |key| self.0.partition_point(|(other, _)| other < key);
        let up_to = |key| self.0.partition_point(|(other, _)| other <= key);
        let from = match range.start_bound() {
            Bound::Unbounded => 0,
            Bound::Included(key) => below(key),
            Bound::Excluded(key) => up_to(key),
        };
        let until = match range.end_bound() {
            Bound::Unbounded => self.0.len(),
            Bound::Included(key) => up_to(key),
            Bound::Excluded(key) => below(key),
        };
        self.0[from..until.max(from)]
            .iter()
            .map(|(key, value)| (key, value))
    }
}

impl<K, V> Map<K, V> {
    /// Skips the leading entries for whose keys `is_before` holds, and returns the rest.
    pub fn after(&self, is_before: impl Fn(&K) -> bool) -> impl Iterator<Item = (&K, &V)> {
        let first = self.0.partition_point(|(key, _)| is_before(key));
        self.0[first..].iter().map(|(key, value)| (key, value))
    }

    /// All entries.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> + ExactSizeIterator {
        self.0.iter().map(|(key, value)| (key, value))
    }

    /// All keys.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + ExactSizeIterator {
        self.0.iter().map(|(key, _)| key)
    }

    /// All values.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + ExactSizeIterator {
        self.0.iter().map(|(_, value)| value)
    }

    /// The entry with the last key.
    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next_back()
    }

    /// All entries, with mutable values.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&K, &mut V)> {
        self.0.iter_mut().map(|(key, value)| (&*key, value))
    }

    /// All values, mutable.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }

    /// The values, without their keys.
    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.0.into_iter().map(|(_, value)| value)
    }

    /// Keeps only the entries for which `stays` returns true.
    pub fn retain(&mut self, mut stays: impl FnMut(&K, &mut V) -> bool) {
        self.0.retain_mut(|(key, value)| stays(key, value));
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<K: Ord, V> Index<&K> for Map<K, V> {
    type Output = V;

    fn index(&self, key: &K) -> &V {
        self.get(key).expect("the key has a value")
    }
}

impl<K, V> IntoIterator for Map<K, V> {
    type Item = (K, V);
    type IntoIter = std::vec::IntoIter<(K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<K: Ord, V> Extend<(K, V)> for Map<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for Map<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Map::default();
        map.extend(entries);
        map
    }
}

impl<K, V> Default for Map<K, V> {
    fn default() -> Self {
        Map(Vec::new())
    }
}

impl<K: Debug, V: Debug> Debug for Map<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// A set with sorted elements.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Set<T>(Vec<T>);

impl<T: Ord> Set<T> {
    /// Inserts an element. Returns whether it is new.
    pub fn insert(&mut self, element: T) -> bool {
        match self.0.binary_search(&element) {
            Ok(_) => false,
            Err(index) => {
                self.0.insert(index, element);
                true
            }
        }
    }

    /// Removes an element. Returns whether it was in the set.
    pub fn remove(&mut self, element: &T) -> bool {
        let index = self.0.binary_search(element);
        index.map(|index| self.0.remove(index)).is_ok()
    }

    /// Returns whether the set contains the element.
    pub fn contains(&self, element: &T) -> bool {
        self.0.binary_search(element).is_ok()
    }
}

impl<T> Set<T> {
    /// All elements.
    pub fn iter(&self) -> std::slice::Iter<'_, T> {
        self.0.iter()
    }

    /// The elements, as a slice.
    pub fn as_slice(&self) -> &[T] {
        &self.0
    }
}

impl<T: Ord> FromIterator<T> for Set<T> {
    fn from_iter<I: IntoIterator<Item = T>>(elements: I) -> Self {
        let mut set = Set::default();
        for element in elements {
            set.insert(element);
        }
        set
    }
}

impl<T> Default for Set<T> {
    fn default() -> Self {
        Set(Vec::new())
    }
}

impl<T: Debug> Debug for Set<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(&self.0).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

    use super::*;

    #[test]
    fn a_range_is_that_of_a_tree() {
        let entries = [5, 1, 7, 3].map(|key| (key, 10 * key));
        let (map, tree) = (Map::from_iter(entries), BTreeMap::from(entries));
        for from in 0..9 {
            for until in from + 1..9 {
                for range in [
                    (Bound::Included(from), Bound::Included(until)),
                    (Bound::Included(from), Bound::Excluded(until)),
                    (Bound::Excluded(from), Bound::Included(until)),
                    (Bound::Excluded(from), Bound::Excluded(until)),
                    (Bound::Unbounded, Bound::Excluded(until)),
                    (Bound::Excluded(from), Bound::Unbounded),
                ] {
                    assert!(map.range(range).eq(tree.range(range)), "{range:?}");
                }
            }
        }
    }

    /// Applies every short sequence of insertions and removals to a `Map` and a `BTreeMap`, and
    /// compares them.
    #[test]
    fn a_map_behaves_like_a_btree_map() {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        for word in 0..6_u32.pow(5) {
            let (mut short, mut tree) = (Map::default(), BTreeMap::new());
            for index in 0..5 {
                let letter = word / 6_u32.pow(index) % 6;
                let key = letter % 3;
                if letter < 3 {
                    short.insert(key, index);
                    tree.insert(key, index);
                } else {
                    assert_eq!(short.remove(&key), tree.remove(&key));
                }
                assert_eq!(short.get(&key), tree.get(&key));
            }
            assert!(short.iter().eq(&tree), "{short:?} {tree:?}");
            assert_eq!(hasher.hash_one(&short), hasher.hash_one(&tree));
            assert_eq!(format!("{short:?}"), format!("{tree:?}"));
        }
    }
}
