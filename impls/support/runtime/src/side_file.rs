//! *Bulk data*: bytes that a server stores outside its journal, in a *bulk file*, where a run may
//! damage them.
//!
//! A protocol puts a [`Bulk`] anywhere in its records. When a record is written to the journal, the
//! bytes must go to the bulk file, and the journal gets only `(position, length)`. But serde cannot
//! pass a file to a `Serialize` or `Deserialize` implementation. So the journal sets a thread-local
//! variable, `TARGET`, around each call of serde, with `write_bulk` or `read_bulk`. Without a
//! target, as in a message, the bytes are serialized in place.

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

/// The place for the bytes of `Bulk` values while this thread serializes or deserializes.
enum BulkTarget {
    /// A bulk file. One call either writes or reads:
    ///
    /// | | `bytes` | `offset` |
    /// |---|---|---|
    /// | writing | the new bytes so far | the place in the file where they will be appended |
    /// | reading | the whole file | the end of the furthest value that has been read |
    File { offset: u64, bytes: Vec<u8> },
    /// Nowhere: the bytes are left out.
    Discard,
}

thread_local!(static TARGET: RefCell<Option<BulkTarget>> = const { RefCell::new(None) });

/// Serializes a value for a journal. Also returns the bytes of all its [`Bulk`] data, which belong
/// at `offset` in the bulk file.
pub(crate) fn write_bulk<T>(offset: u64, write: impl FnOnce() -> T) -> (T, Vec<u8>) {
    with_bulk_file(offset, Vec::new(), write)
}

/// Deserializes a value from a journal, given the content of its bulk file.
pub(crate) fn read_bulk<T>(bytes: Vec<u8>, read: impl FnOnce() -> T) -> T {
    with_bulk_file(0, bytes, read).0
}

/// Within `read_bulk`, returns how much of the bulk file the values so far have used. A recovery
/// adds that to the size of a checkpoint. Within `write_bulk`, returns the offset at which the new
/// bytes begin.
pub(crate) fn bulk_position() -> u64 {
    TARGET.with_borrow(|target| match target {
        Some(BulkTarget::File { offset, .. }) => *offset,
        _ => 0,
    })
}

/// Calls `write`, which serializes a value without the bytes of its `Bulk` data. After a run, the
/// harness compares the data that each node found at a restart with the data that it had written.
/// With this function, it can tell that the two differ only in bulk data, which the run may have
/// damaged on purpose.
pub(crate) fn without_bulk<T>(write: impl FnOnce() -> T) -> T {
    let before = TARGET.replace(Some(BulkTarget::Discard));
    let done = write();
    TARGET.set(before);
    done
}

/// Runs `act` with a bulk file as the target. Returns its result, and the target's bytes.
fn with_bulk_file<T>(offset: u64, bytes: Vec<u8>, act: impl FnOnce() -> T) -> (T, Vec<u8>) {
    TARGET.set(Some(BulkTarget::File { offset, bytes }));
    let done = act();
    match TARGET.take() {
        Some(BulkTarget::File { bytes, .. }) => (done, bytes),
        _ => (done, Vec::new()),
    }
}

impl Serialize for Bulk {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // With a target, only the position and the length of the bytes are serialized.
        let extent = TARGET.with_borrow_mut(|target| match target {
            None => None,
            Some(BulkTarget::Discard) => Some((0, 0)),
            Some(BulkTarget::File { offset, bytes }) => {
                let position = *offset + bytes.len() as u64;
                bytes.extend(&self.0);
                Some((position, self.0.len() as u64))
            }
        });
        match extent {
            Some(extent) => extent.serialize(serializer),
            None => self.0.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Bulk {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if TARGET.with_borrow(Option::is_none) {
            return Vec::deserialize(deserializer).map(Bulk);
        }
        let (position, length) = <(u64, u64)>::deserialize(deserializer)?;
        let end = position.saturating_add(length);
        Ok(TARGET.with_borrow_mut(|target| {
            let Some(BulkTarget::File { offset, bytes }) = target else {
                return Bulk::default();
            };
            *offset = end.max(*offset);
            // A damaged file may be too short. Return the bytes that are there.
            let [from, until] = [position, end].map(|position| bytes.len().min(position as usize));
            Bulk(bytes[from..until].to_vec())
        }))
    }
}
