//! Sorting functions that are compiled once for items of all types, to keep builds short. They sort
//! indices, and then move the items.

use std::cmp::Ordering;

/// Sorts items stably by their `number`.
pub(crate) fn sort_by_u64<T: Clone>(items: &mut Vec<T>, number: impl Fn(&T) -> u64) {
    if let Some(keys) = sorted_keys(items.len(), &|place| number(&items[place])) {
        *items = permute(items, &keys);
    }
}

/// Sorts items stably by comparison.
pub(crate) fn sort_with<T: Clone>(items: &mut Vec<T>, compare: impl Fn(&T, &T) -> Ordering) {
    let mut keys: Vec<SortKey> = (0..items.len() as u32).map(|place| (0, place)).collect();
    sort_keys(&mut keys, &|one, other| compare(&items[one], &items[other]));
    *items = permute(items, &keys);
}

/// Returns the indices below `count`, sorted by their numbers.
pub(crate) fn argsort(count: usize, number: &dyn Fn(usize) -> u64) -> Vec<u32> {
    match sorted_keys(count, number) {
        Some(keys) => keys.iter().map(|&(_, place)| place).collect(),
        None => (0..count as u32).collect(),
    }
}

/// Sorts items by their groups, which are numbered below `groups`, in linear time. Returns the
/// offset at which each group begins, followed by the end of the last, and the sorted items.
pub(crate) fn bucket_sort<T>(
    groups: usize,
    items: impl Iterator<Item = (u32, T)> + Clone,
) -> (Vec<u32>, Vec<T>) {
    // Count each group's items. `sorted` is filled only to give it the right length.
    let mut begins = vec![0_u32; groups + 1];
    let mut sorted = Vec::with_capacity(items.size_hint().0);
    for (group, item) in items.clone() {
        begins[group as usize + 1] += 1;
        sorted.push(item);
    }
    for group in 0..groups {
        begins[group + 1] += begins[group];
    }

    let mut next = begins.clone();
    for (group, item) in items {
        sorted[next[group as usize] as usize] = item;
        next[group as usize] += 1;
    }
    (begins, sorted)
}

/// The number of an item, and its index.
type SortKey = (u64, u32);

/// Returns the sorted keys of `count` items, or `None` if the items are already in order.
fn sorted_keys(count: usize, number: &dyn Fn(usize) -> u64) -> Option<Vec<SortKey>> {
    let keys = (0..count).map(|place| (number(place), place as u32));
    let mut keys: Vec<SortKey> = keys.collect();
    if keys.is_sorted() {
        return None;
    }
    keys.sort_unstable();
    Some(keys)
}

fn sort_keys(keys: &mut [SortKey], compare: &dyn Fn(usize, usize) -> Ordering) {
    // Breaking ties by index makes the unstable sort stable.
    keys.sort_unstable_by(|one, other| {
        compare(one.1 as usize, other.1 as usize).then(one.1.cmp(&other.1))
    });
}

fn permute<T: Clone>(items: &[T], keys: &[SortKey]) -> Vec<T> {
    let mut taken = Vec::with_capacity(items.len());
    for &(_, place) in keys {
        taken.push(items[place as usize].clone());
    }
    taken
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sorts_are_stable() {
        let mixed = vec![(3, 'a'), (1, 'b'), (3, 'c'), (0, 'd'), (1, 'e'), (2, 'f')];
        let mut expected = mixed.clone();
        expected.sort_by_key(|&(number, _)| number);
        let mut items = mixed.clone();
        sort_by_u64(&mut items, |&(number, _)| number);
        assert_eq!(items, expected);
        let mut items = mixed;
        sort_with(&mut items, |one, other| one.0.cmp(&other.0));
        assert_eq!(items, expected);
        assert_eq!(argsort(3, &|place| [5, 4, 5][place]), [1, 0, 2]);
        assert_eq!(argsort(3, &|place| [4, 4, 5][place]), [0, 1, 2]);
    }
}
