//! Encodes and decodes messages, records and disks, so that the model sees them as a server would.
//!
//! A value can change on the way, as a field with `#[serde(skip)]` does. That is not a bug in
//! itself, so the model goes on with the changed value, and leaves the verdict to the properties.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Debug;

use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tribunal_machine::machine::MESSAGE_BYTES_MAX;

use crate::results::growth::truncate;

/// The number of characters of a value that a note shows, about two lines.
const CHARS_MAX: usize = 160;

/// The first change that was seen, by the name of the state machine.
static CHANGES: Mutex<BTreeMap<&'static str, String>> = Mutex::new(BTreeMap::new());

thread_local!(static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) });

/// The things that a server encodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Encoded {
    Message,
    Record,
    Disk,
}

/// Encodes and decodes a value of `machine`. Returns the decoded value if it differs from the
/// original.
///
/// # Panics
///
/// If a server could not write or read the value. That is reported like a panic of the state
/// machine.
pub(crate) fn read_back<T>(machine: &'static str, kind: Encoded, value: &T) -> Option<T>
where
    T: Serialize + DeserializeOwned + Debug + Eq,
{
    let mut bytes = BUFFER.take();
    bytes.clear();
    let bytes = postcard::to_extend(value, bytes).unwrap_or_else(|why| refuse(kind, value, why));
    if kind == Encoded::Message {
        check_length(bytes.len());
    }

    let read: T = postcard::from_bytes(&bytes).unwrap_or_else(|why| refuse(kind, value, why));
    BUFFER.set(bytes);
    if read == *value {
        return None;
    }
    note_change(machine, kind, value, &read);
    Some(read)
}

/// Describes a value of this state machine that was read back differently, if there was one.
pub(crate) fn round_trip_mismatch(machine: &str) -> Option<String> {
    CHANGES.lock().get(machine).cloned()
}

impl Encoded {
    fn noun(self) -> &'static str {
        match self {
            Encoded::Message => "message",
            Encoded::Record => "record",
            Encoded::Disk => "disk",
        }
    }
}

fn check_length(length: usize) {
    assert!(
        length <= MESSAGE_BYTES_MAX,
        "a message has {length} bytes, and a server sends at most {MESSAGE_BYTES_MAX}"
    );
}

fn refuse(kind: Encoded, value: &dyn Debug, why: postcard::Error) -> ! {
    panic!(
        "a server cannot encode and decode the {} {}: {why}. Its format, postcard, supports none of \
         serde's `untagged`, `tag`, `flatten` and `skip_serializing_if`",
        kind.noun(),
        shortened(value)
    )
}

fn note_change(machine: &'static str, kind: Encoded, written: &dyn Debug, read: &dyn Debug) {
    CHANGES.lock().entry(machine).or_insert_with(|| {
        let (noun, written, read) = (kind.noun(), shortened(written), shortened(read));
        format!("the {noun} {written} is encoded, and decoded as {read}")
    });
}

fn shortened(value: &dyn Debug) -> String {
    truncate(&format!("{value:?}"), CHARS_MAX)
}
