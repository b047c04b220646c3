//! Ready-made types for [`Protocol::Disk`](crate::Protocol::Disk).

use std::fmt::Debug;
use std::hash::Hash;
use std::ops::Deref;

use serde::{Deserialize, Serialize};
use tribunal_machine::machine::Wire;

use crate::protocol::Disk;

impl Disk for () {
    type Saved = ();

    fn save(&mut self, (): &()) {}
}

/// A disk on which only the last saved value survives a crash.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct LastValue<T>(pub T);

impl<T: Wire + Default> Disk for LastValue<T> {
    type Saved = T;

    fn save(&mut self, saved: &T) {
        self.0.clone_from(saved);
    }
}

impl<T> Deref for LastValue<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.0
    }
}

/// A disk on which all saved values survive a crash, in order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Log<T>(pub Vec<T>);

impl<T> Default for Log<T> {
    fn default() -> Self {
        Log(Vec::new())
    }
}

impl<T: Wire> Disk for Log<T> {
    type Saved = T;

    fn save(&mut self, saved: &T) {
        self.0.push(saved.clone());
    }
}

impl<T> Deref for Log<T> {
    type Target = [T];
    fn deref(&self) -> &[T] {
        &self.0
    }
}
