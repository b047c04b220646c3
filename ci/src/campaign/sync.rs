//! Locks of data that every task may change.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Ignores poisoning: each critical section is a single assignment or count.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
