//! Values whose types only their system knows.
//!
//! The code that searches and simulates clusters is compiled only once, for all systems. It stores
//! and compares these values without knowing their types, and reads the facts it needs from a
//! label.

use std::any::Any;
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

/// A shared value of any type, which can be compared, hashed and printed.
#[derive(Clone)]
pub struct AnyValue(Arc<dyn DynValue>);

/// `Eq` and `Hash` in a form that works on trait objects.
trait DynValue: Any + Debug + Send + Sync {
    fn dyn_eq(&self, other: &dyn DynValue) -> bool;
    fn dyn_hash(&self, hasher: &mut dyn Hasher);
}

impl<T: Any + Debug + Eq + Hash + Send + Sync> DynValue for T {
    fn dyn_eq(&self, other: &dyn DynValue) -> bool {
        let other: &dyn Any = other;
        other.downcast_ref::<T>().is_some_and(|other| self == other)
    }

    fn dyn_hash(&self, mut hasher: &mut dyn Hasher) {
        self.hash(&mut hasher);
    }
}

impl AnyValue {
    pub(crate) fn new<T: Any + Debug + Eq + Hash + Send + Sync>(value: T) -> Self {
        AnyValue(Arc::new(value))
    }

    /// Returns the value with its type. Panics if it is not a `T`.
    pub(crate) fn get<T: Any>(&self) -> &T {
        let value: &dyn Any = &*self.0;
        value.downcast_ref().expect("a value of this system")
    }

    /// Returns the value for changing. It is copied first if others share it.
    pub(crate) fn make_mut<T: Any + Clone + Debug + Eq + Hash + Send + Sync>(&mut self) -> &mut T {
        if Arc::strong_count(&self.0) > 1 {
            *self = AnyValue::new(self.get::<T>().clone());
        }
        let value: &mut dyn Any = Arc::get_mut(&mut self.0).expect("nobody shares it");
        value.downcast_mut().expect("a value of this system")
    }
}

impl PartialEq for AnyValue {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || (*self.0).dyn_eq(&*other.0)
    }
}

impl Eq for AnyValue {}

impl Hash for AnyValue {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (*self.0).dyn_hash(state);
    }
}

impl Debug for AnyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// An opaque value with a label: facts that follow from the value. Only the value is compared and
/// hashed.
#[derive(Clone)]
pub struct Labelled<L> {
    label: L,
    value: AnyValue,
}

impl<L> Labelled<L> {
    pub(crate) fn new<T: Any + Debug + Eq + Hash + Send + Sync>(label: L, value: T) -> Self {
        let value = AnyValue::new(value);
        Labelled { label, value }
    }

    pub(crate) fn value(&self) -> &AnyValue {
        &self.value
    }

    /// Returns the label and the value for changing. The caller must keep the label true to the
    /// value.
    pub(crate) fn parts_mut(&mut self) -> (&mut L, &mut AnyValue) {
        (&mut self.label, &mut self.value)
    }
}

impl<L> Deref for Labelled<L> {
    type Target = L;
    fn deref(&self) -> &L {
        &self.label
    }
}

impl<L> PartialEq for Labelled<L> {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl<L> Eq for Labelled<L> {}

impl<L> Hash for Labelled<L> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.value.hash(state);
    }
}

impl<L> Debug for Labelled<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}
