//! Stores the images of interned values: their counterparts under each renaming of the nodes.

use parking_lot::RwLock;
use rustc_hash::FxHashMap;

use crate::state::shared::Shared;

/// For the number of each value, its image under every renaming.
pub(super) struct Images<T: 'static>(RwLock<FxHashMap<u32, Box<[Shared<T>]>>>);

impl<T> Default for Images<T> {
    fn default() -> Self {
        Images(RwLock::default())
    }
}

impl<T> Images<T> {
    /// Returns the image of a value under a renaming. The value must have been learnt.
    pub(super) fn get(&self, value: &Shared<T>, renaming: usize) -> Shared<T> {
        self.0.read()[&value.number()][renaming].clone()
    }

    /// Stores the images of a value, of which the first is the value itself. Returns false if it
    /// has other images already.
    pub(super) fn learn(&self, value: &Shared<T>, images: Vec<Shared<T>>) -> bool {
        let mut all = self.0.write();
        let known = all.entry(value.number());
        let known = known.or_insert_with(|| images.as_slice().into());
        known
            .iter()
            .zip(&images)
            .all(|(one, other)| one.same(other))
    }
}
