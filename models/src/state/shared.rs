//! Cheap handles to the components of a state.
//!
//! Millions of states consist of a few thousand different nodes, messages and client histories. A
//! handle is either
//!
//! - interned: a pointer into a [`super::intern_table::InternTable`], which holds every value once,
//!   with its hash. Equal values have equal pointers, and reading takes no lock. Interned values
//!   stay until the process ends, unless a check [frees them](crate::check::SearchExtras::free_states).
//! - owned: reference-counted, and compared and hashed by content.
//!
//! A model that caches its steps interns its values, and any other model owns them. So all handles
//! of a model are of the same kind. That matters, because an interned and an owned handle to equal
//! values are equal, but hash differently.
//!
//! The hash of an interned value depends only on its content, never on the run or the thread, so
//! nothing depends on the order in which states are found. The end of the file has that hash
//! function.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::mem::ManuallyDrop;
use std::ops::Deref;
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::{Ordering, fence};

/// A handle to a value. It takes one word, even in an `Option`, because millions of states consist
/// of handles.
pub struct Shared<T: 'static> {
    /// The address of the entry. The lowest bit marks an owned value, whose address is a counted
    /// reference of an `Arc`.
    address: NonNull<SharedEntry<T>>,
    /// Tells the compiler that dropping a handle may drop a `T`.
    holds: PhantomData<Arc<SharedEntry<T>>>,
}

/// The tag bit in the address of an owned value. The alignment of an entry leaves that bit free.
const OWNED: usize = 1;

// SAFETY: a handle only gives shared access to its value, and the last owner drops it.
unsafe impl<T: Send + Sync> Send for Shared<T> {}
// SAFETY: a handle only gives shared access to its value, and the last owner drops it.
unsafe impl<T: Send + Sync> Sync for Shared<T> {}

/// A stored value with its hash and number. These two are read most often, so they come first.
#[repr(C)]
pub(crate) struct SharedEntry<T> {
    pub(crate) hash: u64,
    pub(crate) number: u32,
    pub(crate) value: T,
}

impl<T> SharedEntry<T> {
    /// Allocates an entry that lives until it is freed explicitly. The caller chooses distinct
    /// numbers.
    pub(crate) fn leaked(hash: u64, number: u32, value: T) -> &'static Self {
        Box::leak(Box::new(SharedEntry {
            hash,
            number,
            value,
        }))
    }

    /// # Safety
    ///
    /// The entry must come from [`SharedEntry::leaked`], and never be read again.
    pub(crate) unsafe fn free(entry: *const Self) {
        // SAFETY: `leaked` has made it from a box.
        drop(unsafe { Box::from_raw(entry.cast_mut()) });
    }
}

impl<T> Shared<T> {
    pub(crate) fn interned(entry: &'static SharedEntry<T>) -> Self {
        Shared {
            address: NonNull::from(entry),
            holds: PhantomData,
        }
    }

    fn is_owned(&self) -> bool {
        self.address.addr().get() & OWNED != 0
    }

    fn as_ptr(&self) -> *const SharedEntry<T> {
        let address = self.address.as_ptr().cast_const();
        address.map_addr(|address| address & !OWNED)
    }

    fn as_entry(&self) -> &SharedEntry<T> {
        // SAFETY: an interned entry outlives its search, and this handle keeps an owned one alive.
        unsafe { &*self.as_ptr() }
    }

    /// Returns whether both handles point to the same stored value, as equal values of one table
    /// do.
    pub fn same(&self, other: &Self) -> bool {
        self.address == other.address
    }

    /// Returns the entry of an interned value. Despite `'static`, the reference must not be kept
    /// beyond the search, which may free its entries at its end.
    pub(crate) fn entry(&self) -> &'static SharedEntry<T> {
        assert!(!self.is_owned(), "an owned value stands in no table");
        // SAFETY: an interned entry outlives its search.
        unsafe { self.address.as_ref() }
    }

    /// Identifies an interned value within its table, in half the size of an address. Differs from
    /// run to run.
    pub(crate) fn number(&self) -> u32 {
        self.entry().number
    }

    /// The stored hash of an interned value. An owned value has none.
    pub(crate) fn content_hash(&self) -> Option<u64> {
        (!self.is_owned()).then(|| self.as_entry().hash)
    }
}

impl<T: Clone> Shared<T> {
    /// Returns the value for mutation. The value is copied first, unless this is its only handle.
    pub(crate) fn make_mut(&mut self) -> &mut T {
        if !self.is_only_handle() {
            *self = Shared::from(T::clone(self));
        }
        // SAFETY: the entry is owned and has no other handle, and this one is borrowed exclusively.
        unsafe { &mut (*self.as_ptr().cast_mut()).value }
    }

    fn is_only_handle(&self) -> bool {
        if !self.is_owned() {
            return false;
        }
        // SAFETY: this handle owns one count of the `Arc`, and keeps it: the `Arc` is not dropped.
        let entry = ManuallyDrop::new(unsafe { Arc::from_raw(self.as_ptr()) });
        let count = Arc::strong_count(&entry);

        // Another thread may have read the value just before it dropped its handle. The fence
        // orders that read before the caller's write, as `Arc::get_mut` does.
        fence(Ordering::Acquire);
        count == 1
    }
}

impl<T> From<T> for Shared<T> {
    fn from(value: T) -> Self {
        // Only interned entries use these two fields.
        let (hash, number) = (0, 0);
        let entry = Arc::new(SharedEntry {
            hash,
            number,
            value,
        });
        let address = Arc::into_raw(entry).map_addr(|address| address | OWNED);
        Shared {
            address: NonNull::new(address.cast_mut()).expect("an `Arc` has an address"),
            holds: PhantomData,
        }
    }
}

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        if self.is_owned() {
            // SAFETY: this handle keeps the `Arc` of an owned entry alive.
            unsafe { Arc::increment_strong_count(self.as_ptr()) };
        }
        Shared {
            address: self.address,
            holds: PhantomData,
        }
    }
}

impl<T> Drop for Shared<T> {
    fn drop(&mut self) {
        if self.is_owned() {
            // SAFETY: this handle owns one count of the `Arc` and gives it back.
            unsafe { Arc::decrement_strong_count(self.as_ptr()) };
        }
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.as_entry().value
    }
}

impl<T: PartialEq> PartialEq for Shared<T> {
    fn eq(&self, other: &Self) -> bool {
        // Try the cheap tests first: equal addresses, then different hashes.
        self.same(other)
            || match (self.content_hash(), other.content_hash()) {
                (Some(one), Some(two)) if one != two => false,
                _ => **self == **other,
            }
    }
}

impl<T: Eq> Eq for Shared<T> {}

/// An interned value feeds only its stored hash to the hasher, which saves reading the value. Its
/// table has computed that hash with `content_hash`, using the table's salt.
impl<T: Hash> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self.content_hash() {
            Some(hash) => state.write_u64(hash),
            None => (**self).hash(state),
        }
    }
}

impl<T: fmt::Debug> fmt::Debug for Shared<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

/// Hashes a value. The result depends only on the salt, the value and the host's byte order.
pub fn content_hash<T: Hash + ?Sized>(salt: u64, value: &T) -> u64 {
    let mut hasher = FoldHasher(SEED);
    hasher.fold(salt);
    value.hash(&mut hasher);
    hasher.finish()
}

/// Mixes the hash of a component with its position in a state, such as the number of its node. Two
/// states in which components have only swapped positions then get different fingerprints.
pub(crate) fn mix_position(place: u64, hash: u64) -> u64 {
    let mut hasher = FoldHasher(hash);
    hasher.fold(place.wrapping_mul(FACTOR));
    hasher.0
}

const SEED: u64 = 0x243f_6a88_85a3_08d3;
const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;

/// Folds each word into the state by a full multiplication whose halves are then combined, so that
/// every input bit affects every output bit (the principle of wyhash).
struct FoldHasher(u64);

impl FoldHasher {
    fn fold(&mut self, word: u64) {
        let product = u128::from(self.0 ^ word) * u128::from(FACTOR);
        self.0 = ((product >> 64) as u64 ^ product as u64).wrapping_add(SEED);
    }
}

impl Hasher for FoldHasher {
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.fold(u64::from_le_bytes(word));
        }
        // The last chunk is padded with zeros, so the length tells trailing zeros apart.
        self.fold(bytes.len() as u64);
    }

    fn write_u8(&mut self, word: u8) {
        self.fold(u64::from(word));
    }

    fn write_u16(&mut self, word: u16) {
        self.fold(u64::from(word));
    }

    fn write_u32(&mut self, word: u32) {
        self.fold(u64::from(word));
    }

    fn write_u64(&mut self, word: u64) {
        self.fold(word);
    }

    fn write_usize(&mut self, word: usize) {
        self.fold(word as u64);
    }

    fn finish(&self) -> u64 {
        let mut end = FoldHasher(self.0);
        end.fold(FACTOR);
        end.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn owned_values_are_compared_and_hashed_by_content() {
        let one = Shared::from(vec![1, 2, 3]);
        let other = Shared::from(vec![1, 2, 3]);
        assert!(!one.same(&other) && one.same(&one.clone()));
        assert_eq!(one, other);
        assert_ne!(one, Shared::from(vec![1, 2, 4]));
        let hash = |value: &Shared<_>| content_hash(0, value);
        assert_eq!(hash(&one), hash(&other));
        assert_eq!(hash(&one), content_hash(0, &vec![1, 2, 3]));
    }

    #[test]
    fn a_change_is_seen_by_no_other_handle() {
        let mut one = Shared::from(vec![1]);
        let address = one.address;
        one.make_mut().push(2);
        assert_eq!(one.address, address, "its only handle needs no copy");

        let other = one.clone();
        one.make_mut().push(3);
        assert_eq!((&one[..], &other[..]), (&[1, 2, 3][..], &[1, 2][..]));
    }

    #[test]
    fn the_salt_changes_the_hash() {
        assert_ne!(content_hash(0, &7), content_hash(1, &7));
    }

    #[test]
    fn small_differences_reach_the_whole_hash() {
        let hashes: BTreeSet<u64> = (0..200_000_u64)
            .map(|n| content_hash(0, &(n % 447, n / 447)))
            .collect();
        assert_eq!(hashes.len(), 200_000);
        let low: BTreeSet<u64> = hashes.iter().map(|hash| hash & 0xfff).collect();
        let high: BTreeSet<u64> = hashes.iter().map(|hash| hash >> 52).collect();
        assert_eq!((low.len(), high.len()), (4096, 4096));
    }
}
