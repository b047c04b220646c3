//! Bulk data: bytes in a file next to a node's journal, where they may be damaged.

use std::cell::RefCell;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The prefix of the names of bulk files, before their number.
pub const BULK: &str = "bulk";

/// Bytes that a node keeps in a file next to its journal.
///
/// A journal with a damaged byte is refused completely, because the missing part is unknown. Use
/// this type for data that a node can lose for a while. After a restart, it contains whatever is on
/// the disk: the same bytes, other bytes, or fewer. So keep a checksum outside of it, and verify
/// that.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bulk(pub Vec<u8>);

impl Bulk {
    /// Changes every byte, as a failing disk might. Returns whether there were any bytes.
    pub fn damage(&mut self) -> bool {
        for byte in &mut self.0 {
            *byte = byte.wrapping_add(1);
        }
        !self.0.is_empty()
    }
}

/// The place that holds the bytes of `Bulk` values while this thread serializes or deserializes.
/// Without a target, the bytes are inline.
enum BulkTarget {
    /// A file next to the journal. When writing, `bytes` belong at `start`. When reading, `start`
    /// is the furthest position read.
    File { start: u64, bytes: Vec<u8> },
    /// Nowhere: the bytes are left out.
    Discard,
}

thread_local!(static TARGET: RefCell<Option<BulkTarget>> = const { RefCell::new(None) });

/// Serializes a value for a journal. Also returns the bytes of all its [`Bulk`] data, which belong
/// at `start` in the bulk file.
pub(crate) fn write_bulk<T>(start: u64, write: impl FnOnce() -> T) -> (T, Vec<u8>) {
    with_side_file(start, Vec::new(), write)
}

/// Deserializes a value from a journal, given the content of its bulk file.
pub(crate) fn read_bulk<T>(bytes: Vec<u8>, read: impl FnOnce() -> T) -> T {
    with_side_file(0, bytes, read).0
}

/// While deserializing, returns the furthest position that has been read in the bulk file. While
/// serializing, returns the position at which the new bytes begin.
pub(crate) fn bulk_position() -> u64 {
    TARGET.with_borrow(|target| match target {
        Some(BulkTarget::File { start, .. }) => *start,
        _ => 0,
    })
}

/// Calls `write`, which serializes a value without the bytes of its `Bulk` data. The check of a
/// trace uses this to tell whether two states differ only in damaged bulk data.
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
        // With a target, only the position and the length of the bytes are serialized.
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
            // A damaged file may be too short. Return the bytes that are there.
            let [from, until] = [place, end].map(|place| bytes.len().min(place as usize));
            Bulk(bytes[from..until].to_vec())
        }))
    }
}
