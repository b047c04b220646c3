//! Acknowledged writes that no final read has returned.
//!
//! The checkers of logs and of transactions can accept a history in which a write vanishes: nobody
//! may have polled its offset, and most isolation levels allow a read of an older state. So a run
//! keeps its own account. The checkers of other objects judge the final reads strictly.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_checker::offset_log::{POLL, SEND};
use tribunal_checker::transactions::TXN;
use tribunal_histories::Value;
use tribunal_runtime::adapter::Invocation;

use super::SCAN;
use crate::terminal::units::plural;

#[derive(Default)]
pub struct UnreadWrites {
    /// The messages of each log, or the elements of each list.
    elements: BTreeMap<Value, BTreeSet<Value>>,
    /// A value that was written to each register. Any value counts as its read, because a later
    /// write replaces it.
    registers: BTreeMap<Value, Value>,
}

impl UnreadWrites {
    /// Adds the writes of an operation that took effect.
    pub fn add_acknowledged(&mut self, operation: &Invocation) {
        if operation.f == SEND {
            self.add_element(&operation.key, &operation.value);
        }

        for step in steps_of(operation) {
            match step.as_list() {
                Some([Value::Text(f), key, value]) if f == "append" => self.add_element(key, value),
                Some([Value::Text(f), key, value]) if f == "w" => {
                    self.registers.insert(key.clone(), value.clone());
                }
                _ => {}
            }
        }
    }

    /// Removes the writes that a final read has returned.
    pub fn remove_read(&mut self, read: &Invocation, answer: &Value) {
        let entries = answer.as_list().unwrap_or_default();
        if read.f == POLL {
            for entry in entries {
                if let Some([_offset, message]) = entry.as_list() {
                    self.remove_element(&read.key, message);
                }
            }
        }

        for (step, result) in steps_of(read).iter().zip(entries) {
            if let (Some([_, key, _]), Some([_, _, value])) = (step.as_list(), result.as_list()) {
                self.remove_value(key, value);
            }
        }
    }

    /// Whether a transaction reads a key that has an unread write.
    pub fn has_write_for(&self, read: &Invocation) -> bool {
        let steps = steps_of(read).iter();
        let mut keys = steps.filter_map(|step| step.as_list()?.get(1));
        keys.any(|key| self.elements.contains_key(key) || self.registers.contains_key(key))
    }

    /// Counts the unread writes, and names one. `None` if all were read.
    pub fn describe(&self) -> Option<String> {
        let mut writes: Vec<(&Value, &Value)> = self.registers.iter().collect();
        for (key, elements) in &self.elements {
            writes.extend(elements.iter().map(|element| (key, element)));
        }

        let (key, value) = writes.first()?;
        let count = plural(writes.len() as u64, "acknowledged write");
        Some(format!(
            "no final read returned {count}, such as {value} to key {key}"
        ))
    }

    fn add_element(&mut self, key: &Value, element: &Value) {
        let elements = self.elements.entry(key.clone()).or_default();
        elements.insert(element.clone());
    }

    fn remove_value(&mut self, key: &Value, value: &Value) {
        if *value != Value::Null {
            self.registers.remove(key);
        }
        for element in value.as_list().unwrap_or_default() {
            self.remove_element(key, element);
        }
    }

    fn remove_element(&mut self, key: &Value, element: &Value) {
        let Some(elements) = self.elements.get_mut(key) else {
            return;
        };
        elements.remove(element);
        if elements.is_empty() {
            self.elements.remove(key);
        }
    }
}

/// The steps of a transaction. Other operations have none.
fn steps_of(operation: &Invocation) -> &[Value] {
    match (&*operation.f, &operation.value) {
        (TXN | SCAN, Value::List(steps)) => steps,
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::op;
    use crate::workload::transactions::{micro, read, txn};

    fn parse(json: &str) -> Value {
        serde_json::from_str(json).unwrap()
    }

    #[test]
    fn a_message_is_unread_until_a_poll_of_its_log_returns_it() {
        let mut unread = UnreadWrites::default();
        for message in [7, 8, 9] {
            unread.add_acknowledged(&op(SEND, 1, Value::Int(message)));
        }

        unread.remove_read(&op(POLL, 1, Value::Int(0)), &parse("[[0,7]]"));
        unread.remove_read(&op(POLL, 2, Value::Int(0)), &parse("[[1,8]]"));
        let expected = "no final read returned 2 acknowledged writes, such as 8 to key 1";
        assert_eq!(unread.describe().as_deref(), Some(expected));

        unread.remove_read(&op(POLL, 1, Value::Int(1)), &parse("[[1,8],[2,9]]"));
        assert_eq!(unread.describe(), None);
    }

    #[test]
    fn a_list_must_show_every_element_and_a_register_any_value() {
        let mut unread = UnreadWrites::default();
        let append = |element| micro("append", 1, Value::Int(element));
        let write = micro("w", 2, Value::Int(6));
        unread.add_acknowledged(&txn(vec![append(4), read(3), append(5), write]));
        let reads = [1, 2, 3].map(|key| txn(vec![read(key)]));
        let open = |unread: &UnreadWrites| reads.each_ref().map(|it| unread.has_write_for(it));

        unread.remove_read(&reads[0], &parse(r#"[["r",1,[4]]]"#));
        unread.remove_read(&reads[1], &parse(r#"[["r",2,null]]"#));
        assert_eq!(open(&unread), [true, true, false]);

        unread.remove_read(&reads[0], &parse(r#"[["r",1,[4,5]]]"#));
        unread.remove_read(&reads[1], &parse(r#"[["r",2,9]]"#));
        assert_eq!(open(&unread), [false; 3]);
        assert_eq!(unread.describe(), None);
    }
}
