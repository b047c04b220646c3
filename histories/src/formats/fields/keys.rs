//! Keys that stand in values.
//!
//! With several keys, Jepsen writes values as `[key value]`, and a cas as `[key [old new]]` or
//! `[key old new]`; nothing marks them. A value is read like that if every operation begins with
//! one, and there are no transactions. In addition, a read of nil must show that the pairs are not
//! the written values, or all operations must be those of a register.

use super::OpRecord;
use super::RecordPart::Begin;
use crate::Value;

/// Makes keys and values of values that hold both.
pub(super) fn split_tuples(records: &mut [OpRecord]) {
    let is_begin = |it: &&OpRecord| it.part == Begin && !it.is_nemesis();
    let begins = || records.iter().filter(is_begin);
    let reads_nothing = |it: &OpRecord| matches!(tuple_value(it), Some(Value::Null));
    let is_register = |it: &OpRecord| matches!(&*it.f, "read" | "write" | "cas");
    let are_all = begins().next().is_some()
        && begins().all(|it| it.key.is_none() && it.f != "txn" && tuple_value(it).is_some())
        && (begins().any(reads_nothing) || begins().all(is_register));
    let clients = records.iter_mut().filter(|it| are_all && !it.is_nemesis());
    for record in clients {
        if tuple_value(record).is_some()
            && let Some(Value::List(mut values)) = record.value.take()
        {
            let rest = values.split_off(1);
            record.key = values.pop().filter(|key| *key != Value::Null);
            record.value = match <[Value; 1]>::try_from(rest) {
                Ok([value]) => Some(value),
                Err(rest) => Some(Value::List(rest)),
            };
        }
    }
}

/// The second part of a value that begins with its key; of a cas any with an old and a new value.
fn tuple_value(record: &OpRecord) -> Option<&Value> {
    let is_cas = record.f == "cas" && record.part == Begin;
    match record.value.as_ref()?.as_list()? {
        [_, both @ Value::List(old_new)] if is_cas => (old_new.len() == 2).then_some(both),
        [_, _] if is_cas => None,
        [_, value] => Some(value),
        [_, old, _] if record.f == "cas" => Some(old),
        _ => None,
    }
}
