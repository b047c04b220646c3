//! Tracks the acknowledged writes that no final read has returned.
//!
//! The checkers of logs and of transactions can accept a history in which a write vanishes: no
//! client may have polled its offset, and most isolation levels allow a read of an older state. So
//! a run keeps its own record. The checkers of other objects check the final reads strictly.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use tribunal_checker::checkers::Checker;
use tribunal_checker::offset_log::{POLL, SEND};
use tribunal_checker::transactions::{Level, TXN};
use tribunal_histories::Value;
use tribunal_runtime::adapter::Invocation;
use tribunal_terminal::units::plural;

use super::{Judge, SCAN, key_of_step};

#[derive(Default)]
pub struct UnreadWrites {
    /// The messages of each log, or the elements of each list.
    elements: BTreeMap<Value, BTreeSet<Value>>,
    registers: BTreeMap<Value, UnreadRegister>,
    /// True if reading any value of a register is enough, even a value that was replaced. Below
    /// snapshot isolation, a system need not agree with real time on the order of two writes.
    accepts_replaced_values: bool,
}

/// The acknowledged writes of a register.
#[derive(Default)]
struct UnreadRegister {
    /// The value of the write that began last, and the time when it began.
    latest: (Value, Duration),
    /// The time at which the write of each value ended.
    completed: BTreeMap<Value, Duration>,
}

impl UnreadWrites {
    /// Creates an empty record for a run with this judge.
    pub fn for_judge(judge: Judge) -> UnreadWrites {
        let accepts_replaced_values = match judge {
            Judge::History(Checker::Level(level)) => !level.implies(Level::SnapshotIsolation),
            _ => true,
        };
        UnreadWrites {
            accepts_replaced_values,
            ..UnreadWrites::default()
        }
    }

    /// Adds the writes of an operation that took effect within this range of time.
    pub fn add_acknowledged(&mut self, operation: &Invocation, time: Range<Duration>) {
        if operation.f == SEND {
            self.add_element(&operation.key, &operation.value);
        }

        for step in steps_of(operation) {
            match step.as_list() {
                Some([Value::Text(f), key, value]) if f == "append" => self.add_element(key, value),
                Some([Value::Text(f), key, value]) if f == "w" => {
                    let register = self.registers.entry(key.clone()).or_default();
                    register.completed.insert(value.clone(), time.end);
                    if register.latest.1 <= time.start {
                        register.latest = (value.clone(), time.start);
                    }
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

    /// Returns whether a transaction reads a key that has an unread write.
    pub fn has_write_for(&self, read: &Invocation) -> bool {
        let steps = steps_of(read).iter();
        let mut keys = steps.filter_map(key_of_step);
        keys.any(|key| self.elements.contains_key(key) || self.registers.contains_key(key))
    }

    /// Describes the unread writes by their number and one example. `None` if all were read.
    pub fn describe(&self) -> Option<String> {
        let registers = self.registers.iter();
        let mut writes = Vec::from_iter(registers.map(|(key, register)| (key, &register.latest.0)));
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

    /// Removes the writes that the read of a key's `value` accounts for.
    fn remove_value(&mut self, key: &Value, value: &Value) {
        let is_replaced = self
            .registers
            .get(key)
            .is_some_and(|it| it.has_replaced(value));
        if *value != Value::Null && (self.accepts_replaced_values || !is_replaced) {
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

impl UnreadRegister {
    /// Returns whether the write of this value had ended before another acknowledged write began.
    fn has_replaced(&self, value: &Value) -> bool {
        let completed = self.completed.get(value);
        completed.is_some_and(|completed| *completed < self.latest.1)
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
    use crate::op;
    use crate::transactions::{micro, read, txn};

    fn parse(json: &str) -> Value {
        serde_json::from_str(json).unwrap()
    }

    fn millis(time: Range<u64>) -> Range<Duration> {
        Duration::from_millis(time.start)..Duration::from_millis(time.end)
    }

    #[test]
    fn a_register_is_unread_if_it_shows_a_value_that_was_replaced() {
        let unread_after = |level: &str, value: i64| {
            let judge = Judge::History(Checker::Level(level.parse().unwrap()));
            let mut unread = UnreadWrites::for_judge(judge);
            for (written, time) in [(1, 0..2), (3, 5..7), (2, 3..8)] {
                let write = txn(vec![micro("w", 4, Value::Int(written))]);
                unread.add_acknowledged(&write, millis(time));
            }
            unread.remove_read(
                &txn(vec![read(4)]),
                &parse(&format!(r#"[["r",4,{value}]]"#)),
            );
            unread.describe()
        };

        let expected = "no final read returned 1 acknowledged write, such as 3 to key 4";
        assert_eq!(unread_after("serializable", 1).as_deref(), Some(expected));
        assert_eq!(unread_after("serializable", 2), None);
        assert_eq!(unread_after("serializable", 3), None);
        assert_eq!(unread_after("read-committed", 1), None);
    }

    #[test]
    fn a_message_is_unread_until_a_poll_of_its_log_returns_it() {
        let mut unread = UnreadWrites::default();
        for message in [7, 8, 9] {
            unread.add_acknowledged(&op(SEND, 1, Value::Int(message)), millis(0..1));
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
        unread.add_acknowledged(
            &txn(vec![append(4), read(3), append(5), write]),
            millis(0..1),
        );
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
