//! Histories in Jepsen's own terms, which Maelstrom also writes.
//!
//! Such a history needs no guessing. Jepsen documents `:type`, `:f`, `:process` and `:value`, and a
//! suite may add any other key to an operation.

use super::RecordPart::End;
use super::{Field, OpRecord};
use crate::Value;
use crate::formats::rows::RawRow;

/// The value of the field that has exactly this name.
fn field<'a>(row: &'a RawRow, names: &[String], name: &str) -> Option<&'a Value> {
    let field = row.fields.iter().find(|field| names[field.name] == name)?;
    Some(&field.value)
}

/// The `:type` of a row that is one of Jepsen's operations.
pub(in crate::formats) fn type_of<'a>(row: &'a RawRow, names: &[String]) -> Option<&'a str> {
    field(row, names, "f")?;
    field(row, names, "process")?;
    field(row, names, "type")?.as_text()
}

/// Returns true if a row completes an operation, and has its `:value`.
pub(super) fn is_completion(row: &RawRow, names: &[String]) -> bool {
    matches!(type_of(row, names), Some("ok" | "fail" | "info"))
        && field(row, names, "value").is_some()
}

/// Returns true if a field of a completion belongs to the *suite*, the Jepsen test that wrote the
/// file, although its name has a meaning in other files. In Jepsen, `:value` has the whole
/// response, and the position in the file gives the order.
pub(super) fn is_suites_own(name: &str, role: Field) -> bool {
    use Field::{Amount, Args, Content, Input, Item, New, Old, Parts, Result, Start};
    let holds_answer = matches!(
        role,
        Field::Value | Amount | Args | Content | Input | Item | New | Old | Parts | Result
    );
    let holds_time = matches!(role, Start | Field::End | Field::Duration);
    name != "value" && (holds_answer || holds_time)
}

/// Replaces each reply of Maelstrom's workload `echo` by its field `echo`. Maelstrom records the
/// whole reply.
pub(super) fn unwrap_echoes(records: &mut [OpRecord]) {
    for record in records {
        if record.part == End
            && let Some(reply) = &record.value
            && reply.field("type").and_then(Value::as_text) == Some("echo_ok")
            && let Some(echo) = reply.field("echo")
        {
            record.value = Some(echo.clone());
        }
    }
}
