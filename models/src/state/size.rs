//! The size of a value, for any type that can be part of a state.

use std::hash::{Hash, Hasher};

/// Returns the number of bytes that a value feeds to a hasher. A derived `Hash` visits every
/// element of every collection, so this grows with the memory that the value takes.
pub fn content_size(value: &impl Hash) -> usize {
    let mut counter = ByteCounter(0);
    // Models hash their states through this type anyway, so the compiler makes no further copy.
    let mut hasher: &mut dyn Hasher = &mut counter;
    value.hash(&mut hasher);
    counter.0
}

struct ByteCounter(usize);

impl Hasher for ByteCounter {
    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    fn finish(&self) -> u64 {
        self.0 as u64
    }
}
