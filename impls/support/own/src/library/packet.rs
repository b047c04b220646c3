//! Messages of a library as bytes, which can be compared and sent.

use std::cmp::Ordering;
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;

use serde::{Deserialize, Serialize};

use super::Library;

/// A message of a library.
#[derive(Serialize, Deserialize)]
#[serde(transparent, bound = "")]
pub struct Packet<L>(pub(super) Vec<u8>, #[serde(skip)] PhantomData<fn() -> L>);

impl<L: Library> Packet<L> {
    pub(super) fn encode(message: &L::Message) -> Self {
        Packet(L::write(message), PhantomData)
    }
}

impl<L: Library> Debug for Packet<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&L::show(&L::read(&self.0)))
    }
}

impl<L> Clone for Packet<L> {
    fn clone(&self) -> Self {
        Packet(self.0.clone(), PhantomData)
    }
}

impl<L> PartialEq for Packet<L> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<L> Eq for Packet<L> {}

impl<L> PartialOrd for Packet<L> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<L> Ord for Packet<L> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}

impl<L> Hash for Packet<L> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}
