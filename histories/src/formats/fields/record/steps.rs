//! Converts the steps of a transaction into *micro-operations*, which is Elle's form. For example,
//! `{"op":"write","key":"x","value":1}` becomes `["w","x",1]`.

use super::RowFields;
use super::argument::split_arguments;
use crate::formats::fields::Field;
use crate::{Value, synonyms};

impl RowFields<'_> {
    /// Converts a transaction whose steps are objects into micro-operations; `None` for any other
    /// value.
    pub(super) fn parse_steps(&mut self, steps: &Value) -> Option<Value> {
        let has_objects = |all: &&[Value]| all.iter().any(|step| matches!(step, Value::Map(_)));
        let steps = steps.as_list().filter(has_objects)?;
        let micros = steps.iter().map(|step| self.parse_micro(step));
        micros.collect::<Option<_>>().map(Value::List)
    }

    /// Converts a step such as `{"op":"read","key":"x","value":1}` into `["r","x",1]`.
    fn parse_micro(&mut self, step: &Value) -> Option<Value> {
        if let Value::List(_) = step {
            return Some(step.clone());
        }

        // Treat the step as a small row of its own.
        let mut row = RowFields {
            meanings: self.meanings,
            ..RowFields::default()
        };
        let name = row.unpack_operation(step.as_map()?.clone())?;
        let f = micro_name(name.as_text()?)?;

        // A micro-operation has only one value, which for a read is its response. So `Result` comes
        // before the roles that may hold an argument.
        use Field::{Content, Input, New, Result};
        let roles = [Result, Field::Value, Input, New, Content];
        let mut value = roles.into_iter().find_map(|role| row.take_some(role));
        let mut key = row.take_key();
        if let Some(Value::List(arguments)) = row.take(Field::Args) {
            let (first, rest) = split_arguments(f, arguments);
            (key, value) = (key.or(first), Some(rest));
        }
        let micro = Value::List(vec![f.into(), key?, value.unwrap_or_default()]);

        // The step's remaining fields become unknown fields of the whole row.
        let statuses = std::mem::take(&mut row.statuses).into_iter();
        let statuses = statuses.map(|it| (it.name, it.value));
        for (name, value) in statuses.chain(row.take_ignored()) {
            self.add(Field::Unknown, name, value);
        }
        Some(micro)
    }
}

pub fn is_transaction(value: &Value) -> bool {
    matches!(value, Value::List(micros) if are_micros(micros))
}

pub(super) fn are_micros(all: &[Value]) -> bool {
    let is_micro = |micro: &Value| matches!(micro.as_list(), Some([Value::Text(_), ..]));
    all.iter().all(is_micro)
}

/// Returns Elle's name for the micro-operation `f`, such as `w`.
pub fn micro_name(f: &str) -> Option<&'static str> {
    synonyms::meaning("micro", &synonyms::normalize(f))
}
