//! Estimates of the memory that data structures hold, for the limits of a check.

use tribunal_histories::Value;

/// Returns the real size of an allocation of `bytes`. Allocators keep a word next to it, and round
/// up to two words.
pub(crate) const fn allocated(bytes: usize) -> usize {
    const WORD: usize = size_of::<usize>();
    match bytes {
        0 => 0,
        _ => (bytes + WORD).next_multiple_of(2 * WORD),
    }
}

/// Returns the size in bytes of a hash table that holds `len` entries of type `T` and has room for
/// `capacity`.
pub(crate) fn table<T>(capacity: usize, len: usize) -> usize {
    // An eighth of the buckets stays free, and each has a control byte.
    let buckets = match capacity {
        0 => 0,
        _ => (capacity * 8).div_ceil(7).next_power_of_two(),
    };
    let bytes = buckets * (size_of::<T>() + 1);
    // A nearly full table is about to be copied to one twice as large, and both exist during the
    // copy.
    let is_full = capacity - len < capacity / 64;
    bytes * if is_full { 3 } else { 1 }
}

/// Returns the size in bytes of a vector that may still grow.
pub(crate) fn list<T>(list: &Vec<T>) -> usize {
    // A nearly full vector is about to double in size.
    let is_full = list.capacity() - list.len() < 64;
    list.capacity() * size_of::<T>() * if is_full { 2 } else { 1 }
}

/// Returns the number of bytes that a value holds on the heap.
pub(crate) fn value(it: &Value) -> usize {
    match it {
        Value::Null | Value::Bool(_) | Value::Int(_) => 0,
        Value::Text(text) => allocated(text.len()),
        Value::List(list) => values(list),
        Value::Map(map) => {
            // The heap memory of one entry, outside the nodes of the tree.
            let beside = |(name, it): (&String, _)| allocated(name.len()) + value(it);
            tree::<(String, Value)>(map.len()) + map.iter().map(beside).sum::<usize>()
        }
    }
}

/// Returns the number of bytes that a list of values holds on the heap.
pub(crate) fn values<'a>(list: impl IntoIterator<Item = &'a Value>) -> usize {
    // `beside` sums the heap memory of the elements, outside the list's own allocation.
    let (mut count, mut beside) = (0, 0);
    for it in list {
        count += 1;
        beside += value(it);
    }
    allocated(count * size_of::<Value>()) + beside
}

/// Returns the size in bytes of a B-tree that holds `len` entries of type `T`. Each node has room
/// for eleven entries, and is about two thirds full.
pub(crate) fn tree<T>(len: usize) -> usize {
    let nodes = match len {
        0 => 0,
        1..=11 => 1,
        _ => len.div_ceil(7) + 1,
    };
    nodes * allocated(11 * size_of::<T>() + 2 * size_of::<usize>())
}
