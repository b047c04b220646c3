//! Bytes in a file beside a node's journal, where they may be damaged.

use std::cell::RefCell;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The name of the files beside journals, before their number.
pub const BULK: &str = "bulk";

/// Bytes that a node keeps in a file beside its journal.
///
/// A journal with a damaged byte is refused completely, because the missing part is unknown. Use
/// this for data that a node can lose for a while. After a restart, it contains whatever is on the
/// disk: the same bytes, other ones, or fewer. So keep a checksum outside of it, and check it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bulk(pub Vec<u8>);

impl Bulk {
    /// Damages the bytes like a disk. Returns whether there were any.
    pub fn damage(&mut self) -> bool {
        for byte in &mut self.0 {
            *byte = byte.wrapping_add(1);
        }
        !self.0.is_empty()
    }
}

enum BulkTarget {
    /// In a file beside the journal, from `start` on when writing, or read up to `start`.
    File { start: u64, bytes: Vec<u8> },
    /// Without any bytes.
    Discard,
}

thread_local!(static TARGET: RefCell<Option<BulkTarget>> = const { RefCell::new(None) });

/// Serializes a value for a journal. Returns the bytes of all its [`Bulk`] data, which belong at
/// `start` in the file beside the journal.
pub(crate) fn write_bulk<T>(start: u64, write: impl FnOnce() -> T) -> (T, Vec<u8>) {
    with_side_file(start, Vec::new(), write)
}

/// Deserializes a value from a journal, with the content of the file beside it.
pub(crate) fn read_bulk<T>(bytes: Vec<u8>, read: impl FnOnce() -> T) -> T {
    with_side_file(0, bytes, read).0
}

/// The current position in the file beside the journal.
pub(crate) fn bulk_position() -> u64 {
    TARGET.with_borrow(|target| match target {
        Some(BulkTarget::File { start, .. }) => *start,
        _ => 0,
    })
}

pub(crate) fn without_bulk<T>(write: impl FnOnce() -> T) -> T {
    let before = TARGET.replace(Some(BulkTarget::Discard));
    let done = write();
    TARGET.set(before);
    done
}

fn with_side_file<T>(start: u64, bytes: Vec<u8>, act: impl FnOnce() -> T) -> (T, Vec<u8>) {
    TARGET.set(Some(BulkTarget::File { start, bytes }));
    let done = act();
    match TARGET.take() {
        Some(BulkTarget::File { bytes, .. }) => (done, bytes),
        _ => (done, Vec::new()),
    }
}

impl Serialize for Bulk {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let place = TARGET.with_borrow_mut(|target| match target {
            None => None,
            Some(BulkTarget::Discard) => Some((0, 0)),
            Some(BulkTarget::File { start, bytes }) => {
                let place = *start + bytes.len() as u64;
                bytes.extend(&self.0);
                Some((place, self.0.len() as u64))
            }
        });
        match place {
            Some(place) => place.serialize(serializer),
            None => self.0.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Bulk {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if TARGET.with_borrow(Option::is_none) {
            return Vec::deserialize(deserializer).map(Bulk);
        }
        let (place, length) = <(u64, u64)>::deserialize(deserializer)?;
        let end = place.saturating_add(length);
        Ok(TARGET.with_borrow_mut(|target| {
            let Some(BulkTarget::File { start, bytes }) = target else {
                return Bulk::default();
            };
            *start = end.max(*start);
            let [from, until] = [place, end].map(|place| bytes.len().min(place as usize));
            Bulk(bytes[from..until].to_vec())
        }))
    }
}
