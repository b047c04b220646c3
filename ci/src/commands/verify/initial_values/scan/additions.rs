//! The part of the scan for initial values that deals with counters. A read of a counter shows its
//! initial value only after the completed additions are subtracted: after `add 2`, a read of 102
//! suggests that the counter began at 100.

use tribunal_histories::{Event, Value};

use super::InitialScan;

#[derive(Default)]
pub(super) struct AddedSums {
    /// The sum of the additions that have succeeded.
    ended: i64,
    /// The sum of the absolute amounts of all additions that have begun.
    tried: i64,
}

impl InitialScan {
    /// Records the start or the end of an addition. If it returns the counter's value, it also
    /// counts as a read of the value before the addition.
    pub(super) fn on_add(&mut self, event: &Event, has_ended: bool, value: &Value) {
        let by = match (value, &*event.f) {
            (Value::Int(by), "add" | "add-and-get" | "get-and-add") => *by,
            (_, "decrement") => -1,
            _ => 1,
        };
        if !has_ended {
            self.adding.insert(event.process, by);
            let added = self.added.entry(event.key.clone()).or_default();
            added.tried = added.tried.saturating_add(by.saturating_abs());
            return;
        }
        // The value of a completion may be the result, so take the amount from the invocation.
        let by = self.adding.remove(&event.process).unwrap_or(by);
        match (value, &*event.f) {
            (Value::Int(result), "get-and-add") => self.on_read(&event.key, &Value::Int(*result)),
            (Value::Int(result), "add-and-get" | "increment" | "decrement") => {
                self.on_read(&event.key, &Value::Int(result.saturating_sub(by)));
            }
            _ => {}
        }
        let added = self.added.entry(event.key.clone()).or_default();
        added.ended = added.ended.saturating_add(by);
    }

    /// Subtracts the key's completed additions, if any, from a value that was read. Returns `None`
    /// if the rest says nothing about the initial value.
    pub(super) fn without_additions(&self, key: &Option<Value>, value: &Value) -> Option<Value> {
        let mut value = value.clone();
        if let (Value::Int(number), Some(added)) = (&mut value, self.added.get(key)) {
            *number = number.saturating_sub(added.ended);
            // The rest need not be an initial value. After additions of 2 and 3, a read of 8 leaves
            // 3, but the store may just have applied one addition twice. So ignore a rest that lost
            // or repeated additions could explain.
            if added.ended != 0 && number.saturating_abs() <= added.tried {
                return None;
            }
        }
        Some(value)
    }
}
