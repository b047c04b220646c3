//! Hashes by which processes compare state machines, messages and responses.

use std::fmt::{self, Debug};
use std::hash::{DefaultHasher, Hash, Hasher};

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::NodeId;

/// The fingerprint of a message to a node.
pub fn message_to(to: NodeId, message: &(impl Hash + ?Sized)) -> Fingerprint {
    hash_of(&(0_u8, to, message))
}

/// The fingerprint of a response to the request with this number.
pub fn answer_to(id: u64, outcome: &(impl Hash + ?Sized)) -> Fingerprint {
    hash_of(&(1_u8, id, outcome))
}

/// A hash, shown as sixteen hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint(pub u64);

/// The hash of a value, without a random key: every process gets the same.
pub fn hash_of<T: Hash + ?Sized>(value: &T) -> Fingerprint {
    let mut hasher = DefaultHasher::new();
    // A single hasher type, so that each value's `hash` is compiled only once.
    let mut any: &mut dyn Hasher = &mut hasher;
    value.hash(&mut any);
    Fingerprint(hasher.finish())
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Fingerprint {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Fingerprint {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let number = u64::from_str_radix(&text, 16);
        number.map(Fingerprint).map_err(Error::custom)
    }
}
