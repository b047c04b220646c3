//! Takes the key and the argument of an operation out of one row. These rows are all the same cas:
//!
//! ```text
//! {"op":"cas","key":"x","value":[1,2]}
//! {"op":"cas","args":["x",1,2]}
//! {"op":"cas","key":"x","old":1,"new":2}
//! ```
//!
//! `take_value` must come before `take_key`, because it may find the key among the arguments. As in
//! Jepsen, `f` is the name of an operation. A `Field` is the *role* of a field. These roles make up
//! a key:
//!
//! | role | typical names | holds |
//! |---|---|---|
//! | `Key` | `key`, `register` | the key |
//! | `KeyPart` | set by `--field NAME=key` | the key, or one of its parts |
//! | `Name` | `queue`, `lock`, `url` | the name of the object, which stands in for a missing key |
//! | `Within` | `table`, `bucket` | the container of the key |
//! | `Id` | `id` | the key of a database row, if there is a container but no key |

use super::RowFields;
use super::steps::are_micros;
use crate::formats::fields::Field;
use crate::formats::outcome;
use crate::{Value, objects, synonyms};

impl RowFields<'_> {
    /// Takes the key. A key with several parts, or with a container such as a table, becomes a
    /// list.
    pub(in crate::formats::fields) fn take_key(&mut self) -> Option<Value> {
        let is_name = |value: &Value| matches!(value, Value::Text(_) | Value::Int(_));
        let is_text = |value: &Value| matches!(value, Value::Text(_));
        let mut parts: Vec<Value> = std::iter::from_fn(|| self.take_some(Field::KeyPart)).collect();
        let mut key = match (parts.len(), self.take_some(Field::Key)) {
            // The usual case: the user has declared no parts.
            (0, key) => key.or_else(|| self.take_if(Field::Name, is_text)),
            (1, None) => parts.pop(),
            (_, key) => Some(Value::List(parts.into_iter().chain(key).collect())),
        };
        let within = self.take_if(Field::Within, is_name);
        // An `id` is a key only next to a table, as the primary key of a database row.
        if within.is_some() && key.is_none() {
            key = self.take_if(Field::Id, is_name);
            self.has_id_as_key = key.is_some();
        }
        match (within, key) {
            (Some(within), Some(key)) => Some(Value::List(vec![within, key])),
            (within, key) => key.or(within),
        }
    }

    /// Takes the value of the operation `f`. The first of three sources that has a value wins.
    pub(in crate::formats::fields) fn take_value(&mut self, f: &str) -> Option<Value> {
        let value = self.take_value_or_steps();
        let value = self.or_from_arguments(value, f);
        self.or_from_parts(value, f)
    }

    /// Takes the field `value`, or else the steps of a transaction from a field such as `ops`. Both
    /// fields leave the row.
    fn take_value_or_steps(&mut self) -> Option<Value> {
        let value = self.take(Field::Value);
        if let Some(steps) = self.take_if(Field::Parts, |steps| matches!(steps, Value::List(_))) {
            let steps = self.parse_steps(&steps).unwrap_or(steps);
            return value.or(Some(steps));
        }

        // `value` itself may hold a transaction.
        let value = value?;
        Some(self.parse_steps(&value).unwrap_or(value))
    }

    /// Returns `value`, or else the value in the field `args`. In both cases, that field leaves the
    /// row, and a key in it becomes a field of the row.
    fn or_from_arguments(&mut self, value: Option<Value>, f: &str) -> Option<Value> {
        match self.take(Field::Args) {
            // These are plain arguments, not the steps of a transaction. `are_micros` would accept
            // an empty list.
            Some(Value::List(arguments)) if arguments.is_empty() || !are_micros(&arguments) => {
                let (key, rest) = split_arguments(f, arguments);
                if let Some(key) = key.filter(|_| !self.has(Field::Key)) {
                    self.add(Field::Key, "args", key);
                }
                value.or(Some(rest))
            }
            Some(Value::Map(named_arguments)) => {
                self.add_nested(named_arguments);
                value.or_else(|| self.take(Field::Value))
            }
            other => value.or(other),
        }
    }

    /// Returns `value` if it is set, and otherwise assembles a value from fields such as `old` and
    /// `new`.
    fn or_from_parts(&mut self, mut value: Option<Value>, f: &str) -> Option<Value> {
        // A cas with the field `old` needs that field even if it has a plain `value` too:
        //
        // - In `{"old":1,"value":2}`, `value` is the new value.
        // - In `{"old":1,"new":2,"value":0}`, `value` is only a placeholder. A Go program logs one
        //   struct for all operations, and prints 0 or `""` for a field that it has not set.
        let is_scalar = matches!(value, Some(Value::Int(_) | Value::Text(_) | Value::Bool(_)));
        let is_cas_with_old = is_scalar && is_cas(f) && self.has(Field::Old);
        if is_cas_with_old && !self.has(Field::New) {
            self.add(Field::New, "new", value.take().unwrap_or_default());
        }

        let is_placeholder = is_cas_with_old && outcome::is_zero(value.as_ref());
        let is_unset = value.as_ref().is_none_or(|value| *value == Value::Null);
        if is_placeholder || is_unset {
            return self.assemble_value(f).or(value);
        }
        value
    }

    /// Assembles the argument of an operation whose parts are in fields of their own.
    fn assemble_value(&mut self, f: &str) -> Option<Value> {
        if f.eq_ignore_ascii_case("transfer") {
            let parts = [Field::From, Field::To, Field::Amount];
            let [from, to, amount] = parts.map(|role| self.take_some(role));
            return Some(transfer(from?, to?, amount?));
        }
        match (is_cas(f), self.take_some(Field::New)) {
            // Without an old value, the cas expects nil.
            (true, Some(new)) => {
                let old = self.take_some(Field::Old).unwrap_or_default();
                Some(Value::List(vec![old, new]))
            }
            // A new value of nil is valid too.
            (true, None)
                if self.has(Field::New)
                    && let Some(old) = self.take_some(Field::Old) =>
            {
                Some(Value::List(vec![old, Value::Null]))
            }
            // The two values may also be called `from` and `to`.
            (true, None) => {
                let (from, to) = (self.take_some(Field::From)?, self.take_some(Field::To)?);
                Some(Value::List(vec![from, to]))
            }
            // Other operations may use the column `new` of a cas, or have an amount, as a counter
            // does.
            (false, new) => new.or_else(|| self.take_some(Field::Amount)),
        }
    }
}

/// Returns true if `f` names a compare-and-set.
pub fn is_cas(f: &str) -> bool {
    // The first letter rules out most names cheaply. The synonyms are like `compareAndSet` and
    // `testAndSet`.
    f.starts_with(['c', 'C', 't', 'T'])
        && (f == "cas" || objects::canonical_name(&["cas"], f).is_some())
}

/// Splits the arguments of `f` into the key, if there is one, and the value.
pub(super) fn split_arguments(f: &str, mut arguments: Vec<Value>) -> (Option<Value>, Value) {
    // `usual` is the number of arguments that `f` takes without a key.
    let (usual, given) = (objects::signature(f).arguments, arguments.len());
    // The first argument is the key in three cases. There is one more than usual: `write x 1`.
    let has_one_more = given == usual + 1;
    // The two usual arguments come as a pair: `cas x [1 2]`.
    let has_pair = usual == 2 && given == 2 && matches!(arguments[1], Value::List(_));
    // A change that usually takes no argument has a key and an amount: `increment x 5`.
    let has_amount = usual == 0 && given == 2 && !objects::is_query(f);
    let key = (has_one_more || has_pair || has_amount).then(|| arguments.remove(0));

    if let ("transfer", [from, to, amount]) = (&*synonyms::normalize(f), &arguments[..]) {
        return (key, transfer(from.clone(), to.clone(), amount.clone()));
    }
    let value = match arguments.len() {
        0 => Value::Null,
        1 => arguments.remove(0),
        _ => Value::List(arguments),
    };
    (key, value)
}

fn transfer(from: Value, to: Value, amount: Value) -> Value {
    let parts = [("from", from), ("to", to), ("amount", amount)];
    Value::Map(parts.map(|(name, part)| (name.to_owned(), part)).into())
}
