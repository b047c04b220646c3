//! Messages, requests, records and timers with their types erased. Only the protocol's state
//! machine knows the types, so the runtime is compiled once for all protocols.

use std::any::Any;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};

use serde::Serialize;

/// A message, a request, a response, or the records of a persist.
pub(crate) trait AnyValue: Any + Debug + Send + Sync {
    /// Appends the serialized value to `bytes`.
    fn write(&self, bytes: Vec<u8>) -> postcard::Result<Vec<u8>>;

    fn feed(&self, hasher: &mut dyn Hasher);
}

pub(crate) type BoxValue = Box<dyn AnyValue>;

impl<T: Any + Debug + Send + Sync + Hash + Serialize> AnyValue for T {
    fn write(&self, bytes: Vec<u8>) -> postcard::Result<Vec<u8>> {
        postcard::to_extend(self, bytes)
    }

    fn feed(&self, mut hasher: &mut dyn Hasher) {
        self.hash(&mut hasher);
    }
}

impl Hash for dyn AnyValue {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.feed(hasher);
    }
}

/// The name of a timer, which is not serialized.
pub(crate) trait DynTimer: Any + Debug + Send + Sync {
    fn feed(&self, hasher: &mut dyn Hasher);

    fn equals(&self, other: &dyn DynTimer) -> bool;

    fn copy(&self) -> Box<dyn DynTimer>;
}

impl<T: Any + Debug + Send + Sync + Hash + Eq + Copy> DynTimer for T {
    fn feed(&self, mut hasher: &mut dyn Hasher) {
        self.hash(&mut hasher);
    }

    fn equals(&self, other: &dyn DynTimer) -> bool {
        (other as &dyn Any).downcast_ref() == Some(self)
    }

    fn copy(&self) -> Box<dyn DynTimer> {
        Box::new(*self)
    }
}

impl Hash for dyn DynTimer {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.feed(hasher);
    }
}

impl PartialEq for dyn DynTimer {
    fn eq(&self, other: &dyn DynTimer) -> bool {
        self.equals(other)
    }
}

pub(super) fn downcast<T: 'static>(value: Box<dyn Any>) -> T {
    *value.downcast().expect(WRONG_TYPE)
}

pub(super) fn downcast_ref<T: 'static>(value: &dyn Any) -> &T {
    value.downcast_ref().expect(WRONG_TYPE)
}

/// The panic message for a value that is passed to another type of state machine than the one that
/// created it.
const WRONG_TYPE: &str = "a machine is given what is its own";
