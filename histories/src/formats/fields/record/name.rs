//! Takes the name of the operation out of one row. The name may be packed together with the key and
//! the value, which then become fields of the row. These rows are all the same write:
//!
//! | shape | row | unpacked by |
//! |---|---|---|
//! | plain | `{"op":"set","key":"x","value":1}` | |
//! | object | `{"op":{"type":"set","key":"x","value":1}}` | `unpack_operation` |
//! | variant of an enum | `{"op":{"Set":{"key":"x","value":1}}}` | `unpack_operation` |
//! | command, as in Redis' clients | `{"op":["set","x",1]}` | `add_call` |
//! | one text | `{"op":"set x 1"}` | `parse_call`, and then `add_call` |
//! | object in another field, as in Porcupine | `{"input":{"op":"set","key":"x","value":1}}` | `unpack_field` |
//!
//! A `Field` is the *role* of a field. `Op` is the name of the operation, which the code calls `f`.
//! In a nested object, `Type` may have that name too. `Input` and `Content` are vague fields, such
//! as `input` and `data`.

use std::collections::BTreeMap;

use super::RowFields;
use crate::Value;
use crate::formats::fields::{Field, has_role};
use crate::objects::is_known;

impl RowFields<'_> {
    /// Takes the name of the operation, from its own field or from inside another.
    pub(in crate::formats::fields) fn take_operation(&mut self) -> Option<Value> {
        let mut f = match self.take_some(Field::Op) {
            Some(Value::Map(inner)) => self.unpack_operation(inner),
            Some(Value::List(ref all)) if let [Value::Text(name), arguments @ ..] = &all[..] => {
                Some(self.add_call(name, arguments.to_vec()))
            }
            f => f,
        };

        // Other fields may hold an object with the operation's parts, and perhaps with its name.
        let has_op_field = f.is_some();
        for role in [Field::Input, Field::Content, Field::Value] {
            // In `{"op":"put","value":{"key":1}}`, the object is just the value that is written.
            let is_plain_value = has_op_field && role == Field::Value;
            if !is_plain_value && self.may_have(role) {
                f = self.unpack_field(role, f);
            }
        }

        // The name may be a whole call, such as `SET x 1`.
        let call = f.as_ref().and_then(Value::as_text).and_then(parse_call);
        call.map(|(name, arguments)| self.add_call(name, arguments))
            .or(f)
    }

    /// Unpacks an object that holds an operation, such as `{"Put":{"key":1}}` or
    /// `{"type":"put","key":1}`, and returns the operation's name.
    pub(super) fn unpack_operation(
        &mut self,
        mut fields: BTreeMap<String, Value>,
    ) -> Option<Value> {
        if has_role(&fields, &[Field::Op, Field::Type]) {
            self.add_nested(fields);
            return self.take(Field::Op).or_else(|| self.take(Field::Type));
        }
        // A command with its arguments, such as `{"args":["SET","x","1"]}`.
        let mut commands = fields.extract_if(.., |name, it| !is_known(name) && is_command(it));
        if let Some((_, Value::List(mut words))) = commands.next() {
            let name = words.remove(0).to_text();
            self.add_nested(fields);
            return Some(self.add_call(&name, words));
        }

        // Otherwise it must be the variant of an enum: a single field, named after the operation.
        let mut fields = fields.into_iter();
        let (Some((name, inner)), None) = (fields.next(), fields.next()) else {
            return None;
        };
        match inner {
            Value::Null => {}
            Value::Map(inner) => self.add_nested(inner),
            Value::List(_) => self.add(Field::Args, "args", inner),
            one => self.add(Field::Args, "args", Value::List(vec![one])),
        }
        Some(Value::Text(name))
    }

    /// Moves the parts of an operation from an object with this role into the row. Returns the name
    /// of the operation: `f` if it is known already, or else the name in the object.
    fn unpack_field(&mut self, role: Field, mut f: Option<Value>) -> Option<Value> {
        // `{"input":{"Put":{"key":1}}}`
        if f.is_none()
            && let Some(Value::Map(inner)) = self.take_if(role, is_variant)
        {
            f = self.unpack_operation(inner);
        }
        // `{"input":{"op":"put","key":1}}`. This is a loop because the object's own fields may
        // include another object with this role, as in `{"input":{"op":"put","input":{"key":1}}}`.
        while let Some(Value::Map(inner)) =
            self.take_if(role, |value| is_operation(value, role, f.is_some()))
        {
            self.add_nested(inner);
            f = f.or_else(|| self.take(Field::Op).or_else(|| self.take(Field::Type)));
        }
        f
    }

    /// Adds the arguments of a call, and returns its name.
    ///
    /// Redis' `SET` may have options after its key and value, as in `SET x 1 NX EX 10`. `NX`, `XX`
    /// and `GET` make it another operation. The other options become fields.
    fn add_call(&mut self, mut name: &str, mut arguments: Vec<Value>) -> Value {
        let has_options = name.eq_ignore_ascii_case("set") && arguments.len() > 2;
        let options = arguments.split_off(if has_options { 2 } else { arguments.len() });
        for (at, option) in options.iter().enumerate() {
            match &*option.to_text().to_ascii_lowercase() {
                "nx" => name = "setnx",
                "xx" => name = "setxx",
                "get" => name = "getset",
                unit @ ("ex" | "px" | "exat" | "pxat") => {
                    let expiry = options.get(at + 1).unwrap_or(option);
                    self.add(Field::Expiry, unit.to_owned(), expiry.clone());
                }
                // A number belongs to the option before it, which has already taken it.
                word if word == "keepttl" || word.parse::<u64>().is_ok() => {}
                word => self.add(Field::Unknown, word.to_owned(), Value::Bool(true)),
            }
        }
        self.add(Field::Args, "args", Value::List(arguments));
        name.into()
    }
}

/// Returns true if an object in a field with this role holds the parts of an operation, and is not
/// just a value. `is_named` says whether the operation's name is known already.
fn is_operation(value: &Value, role: Field, is_named: bool) -> bool {
    use Field::{Input, Key, New, Old, Op, Type};
    let Some(fields) = value.as_map() else {
        return false;
    };
    if !is_named {
        return has_role(fields, &[Op, Type]);
    }

    // The operation has its name already, so the object may be a plain value. It needs evidence: a
    // key, an expected value, or a value inside an input. It must also have no field that is
    // foreign to an operation.
    let is_input_with_value = role == Input && has_role(fields, &[Field::Value, New]);
    let has_evidence = is_input_with_value || has_role(fields, &[Key, Old]);
    let is_part = |role| matches!(role, Some(Key | Field::Value | Old | New | Op | Type));
    has_evidence && fields.keys().all(|it| is_part(Field::named(it)))
}

/// Returns true for a list such as `["SET","x",1]`.
fn is_command(value: &Value) -> bool {
    matches!(value.as_list(), Some([Value::Text(name), ..]) if is_known(name))
}

/// Returns true if an object is an operation written as the variant of an enum.
fn is_variant(value: &Value) -> bool {
    let is_one = |(name, inner): (&String, &Value)| {
        is_known(name) && matches!(inner, Value::Map(_) | Value::List(_))
    };
    matches!(value, Value::Map(all) if all.len() == 1 && all.iter().all(is_one))
}

/// Parses a call that is written as one text, such as `SET x 1` or `enqueue(5)`, into its name and
/// its arguments.
fn parse_call(text: &str) -> Option<(&str, Vec<Value>)> {
    let (name, rest) = text.split_once([' ', '('])?;
    if !is_known(name) {
        return None;
    }
    let mut rest = rest.trim_end().trim_end_matches(')');
    let mut arguments = Vec::new();
    loop {
        rest = rest.trim_start_matches([' ', ',']);
        // An argument that begins with a quote ends at the next such quote. Any other, or one whose
        // quote is never closed, ends at a space or a comma.
        let first = rest.chars().next()?;
        let up_to_closing = rest[first.len_utf8()..].split_once(first);
        let (argument, more) = match up_to_closing.filter(|_| matches!(first, '"' | '\'')) {
            Some((quoted, more)) => (quoted.into(), more),
            None => {
                let end = rest.find([' ', ',']).unwrap_or(rest.len());
                let (word, more) = rest.split_at(end);
                (word.parse().map_or_else(|_| word.into(), Value::Int), more)
            }
        };
        arguments.push(argument);
        rest = more;
        if rest.is_empty() {
            return Some((name, arguments));
        }
    }
}
