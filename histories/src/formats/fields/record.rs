//! Extracts the name, the key and the value of an operation from one row of a log that `tribunal
//! verify` imports. Users log operations in many shapes. These rows are all the same write:
//!
//! ```text
//! {"op":"set","key":"x","value":1}            fields of their own
//! {"input":{"op":"set","key":"x","value":1}}  a nested object, as in Porcupine
//! {"op":{"Set":{"key":"x","value":1}}}        the variant of an enum
//! {"op":["set","x",1]}                        a command, as Redis' clients pass it
//! {"op":"set x 1"}                            one text
//! ```
//!
//! The parent module gives each field a *role* (`Field`) by its name, and adds it to a `RowFields`.
//! Then it takes the parts of the operation out, in this order:
//!
//! 1. `take_operation` returns the name. If the name is inside an object or a command, the other
//!    parts of that object or command become fields of the row.
//! 2. `take_value` returns the argument. It may find the key in a list of arguments.
//! 3. `take_key` returns the key.
//! 4. After the response and the times are taken too, `take_ignored` returns the fields that are
//!    left.
//!
//! The methods in this file store and look up fields first, and then follow these steps. As in
//! Jepsen, `f` is the name of an operation. A *micro-operation* is one step of a transaction in
//! Elle's form, such as `["w","x",1]`.
//!
//! A role is mostly named after its field, as `Key`, `Start` and `Result` are. `Old` and `New` are
//! the two values of a cas. These roles are less obvious:
//!
//! | role | typical names | holds |
//! |---|---|---|
//! | `Type` | `type`, `kind` | `invoke` or an outcome; in a nested object, the operation's name |
//! | `KeyPart` | set by `--field NAME=key` | the key, or one of its parts |
//! | `Name` | `queue`, `lock`, `url` | the name of the object, which stands in for a missing key |
//! | `Within` | `table`, `bucket` | the container of the key |
//! | `Id` | `id` | the key of a database row, if there is a container but no key |
//! | `Input`, `Content` | `input`; `data` | a value, or a nested operation |
//! | `Args` | `args` | a list of arguments, which may begin with the key |
//! | `Parts` | `ops`, `txn` | the steps of a transaction |
//! | `Status` | `status`, `ok`, `error` | a hint at the outcome |
//! | `Aside` | `served_by` | nothing that matters |

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::hash::BuildHasher;

use rustc_hash::FxBuildHasher;

use super::{Field, IgnoredFields, OpRecord, RecordPart, has_role};
use crate::Value;
use crate::formats::outcome::{self, Meanings, StatusField};
use crate::formats::times::WrittenTime;
use crate::formats::{lifetime, times};
use crate::objects::ArgumentChange::{IfAbsent, Same, Times};
use crate::objects::{self, is_known};
use crate::synonyms;

/// The fields of a row, with their roles.
#[derive(Debug, Default)]
pub(super) struct RowFields<'a> {
    /// The fields. To take a field, its value is moved out. The field stays in its place, without a
    /// name and with the role [`Field::Aside`].
    pub(super) fields: Vec<RowField<'a>>,
    /// A Bloom filter of the roles in `fields`, with the [`bit_of`] each. Most lookups are for
    /// absent roles, and need no search then. No bit is ever cleared.
    roles: u128,
    /// All fields that say how the operation ended.
    pub(super) statuses: Vec<StatusField>,
    /// `queue`, `stack` or `semaphore`, if a field has that name, as in `"queue":"jobs"`. This
    /// helps to guess the workload.
    pub(super) named: Option<&'static str>,
    /// True if the key came from a field `id` next to a table. That id may only number the log's
    /// records, so the import asks the user if no id repeats.
    pub(super) is_row: bool,
    /// The meanings that the user has declared with flags such as `--field`.
    pub(super) meanings: Option<&'a Meanings>,
}

#[derive(Debug)]
pub(super) struct RowField<'a> {
    pub(super) role: Field,
    pub(super) name: Cow<'a, str>,
    pub(super) value: Value,
}

/// Returns the bit of a role in the filter `roles`. If roles share a bit, that only costs a search.
#[inline(always)]
fn bit_of(role: Field) -> u128 {
    1 << (FxBuildHasher.hash_one(std::mem::discriminant(&role)) % u64::from(u128::BITS))
}

impl<'a> RowFields<'a> {
    /// Adds a field.
    #[inline(always)]
    pub(super) fn add(&mut self, role: Field, name: impl Into<Cow<'a, str>>, value: Value) {
        let name = name.into();
        if self.may_have(role) || matches!(role, Field::Status(_) | Field::Name) {
            self.add_unusual(role, name, value);
        } else {
            self.fields.push(RowField { role, name, value });
        }
        self.roles |= bit_of(role);
    }

    /// The slow path of `add`, for a status, a name, or a field whose role another may have
    /// already.
    fn add_unusual(&mut self, role: Field, name: Cow<'a, str>, mut value: Value) {
        if let Field::Status(kind) = role {
            // Most records have a single status, and a small allocation is much cheaper to free.
            self.statuses.reserve_exact(1);
            return self.statuses.push(StatusField::new(kind, &name, value));
        }
        if role == Field::Name {
            let plain = synonyms::normalize(&name);
            self.named = ["queue", "stack", "semaphore"]
                .into_iter()
                .find(|kind| *kind == plain);
            // Each node may have its own address for the same object, so keep only the path of a
            // URL.
            let url = value.as_text().and_then(|url| url.split_once("://"));
            if let Some((_, path)) = url.and_then(|(_, it)| it.split_once('/')) {
                value = Value::Text(format!("/{path}"));
            }
        }
        let at = self.position_by_rank(role, &name);
        self.fields.insert(at, RowField { role, name, value });
    }

    /// Returns the position at which to insert a new field. A lookup finds the first field of a
    /// role, so the new field goes before the first one of its role that it outranks:
    ///
    /// - Any field outranks one that is nil.
    /// - A field that the user has declared, or that has one of Jepsen's names, outranks an
    ///   undeclared one.
    fn position_by_rank(&self, role: Field, name: &str) -> usize {
        let is_declared = |name: &str| self.meanings.is_some_and(|it| it.field(name).is_some());
        let has_jepsens_name = matches!(name, "type" | "f" | "key" | "value" | "time");
        let is_preferred_to =
            |old: &str| !is_declared(old) && (has_jepsens_name || is_declared(name));
        // All unknown fields and all parts of a key are used, so their names give them no rank.
        let has_ranks = !matches!(role, Field::Unknown | Field::KeyPart);

        let mut old_fields = self.fields.iter();
        let outranked = old_fields.position(|old| {
            let is_nil = old.value == Value::Null;
            old.role == role && (is_nil || (has_ranks && is_preferred_to(&old.name)))
        });
        outranked.unwrap_or(self.fields.len())
    }

    /// Adds an unknown field. An object is flattened into fields such as `meta.tenant`.
    pub(super) fn add_unknown(&mut self, name: Cow<'a, str>, value: Value) {
        match value {
            Value::Map(inner) if times::parse_time(&value).is_none() => {
                let qualify = |(part, it)| (format!("{name}.{part}"), it);
                self.add_nested(inner.into_iter().map(qualify));
            }
            value => self.add(Field::Unknown, name, value),
        }
    }

    #[inline(always)]
    fn may_have(&self, role: Field) -> bool {
        self.roles & bit_of(role) != 0
    }

    #[inline(always)]
    pub(super) fn get(&self, role: Field) -> Option<&RowField<'a>> {
        if !self.may_have(role) {
            return None;
        }
        self.fields.iter().find(|it| it.role == role)
    }

    #[inline(always)]
    pub(super) fn has(&self, role: Field) -> bool {
        self.get(role).is_some()
    }

    /// Recognises a start and an end in a row such as `timestamp=1700000000
    /// responseTime=1700000002`. By its name, `responseTime` is a duration. Its value shows that it
    /// is the time of the response here.
    pub(super) fn detect_times(&mut self) {
        let value = |role| Some(&self.get(role)?.value);
        if let Some(end) = value(Field::Duration)
            && !self.has(Field::Start)
            && !self.has(Field::End)
            && times::is_timestamp(value(Field::Time).and_then(times::parse_time), end)
        {
            self.roles |= bit_of(Field::Start) | bit_of(Field::End);
            for field in &mut self.fields {
                match field.role {
                    Field::Time => field.role = Field::Start,
                    Field::Duration => field.role = Field::End,
                    _ => {}
                }
            }
        }
    }

    /// Adds the times that a recorder may have left out because they are 0.
    pub(super) fn add_zero_times(&mut self) {
        self.add(Field::Start, "start", Value::Int(0));
        if !self.has(Field::Duration) {
            self.add(Field::End, "end", Value::Int(0));
        }
    }

    /// For a call with a duration, returns the field with its one time: the start, or else the end.
    /// The import later compares the units of these two fields.
    pub(super) fn time_beside_duration(&self) -> Option<WrittenTime<'a>> {
        self.get(Field::Duration)?;
        let written = |role| self.get(role).filter(|it| it.value != Value::Null);
        let field = written(Field::Start).or(written(Field::End))?;
        let is_start = field.role == Field::Start;
        Some(WrittenTime::new(field.name.clone(), &field.value, is_start))
    }

    /// Drops an end that a recorder has never set.
    pub(super) fn drop_unset_end(&mut self) {
        if let (Some(start), Some(end)) = (self.get(Field::Start), self.get(Field::End))
            && times::is_unset_end(&start.value, &end.value)
        {
            self.take(Field::End);
            // A duration of 0 would stand in for the end, but it was never set either.
            self.take_if(Field::Duration, |it| *it == Value::Int(0));
        }
    }

    #[inline(always)]
    pub(super) fn take(&mut self, role: Field) -> Option<Value> {
        self.take_if(role, |_| true)
    }

    /// Takes the first field of a role whose value `is_wanted`.
    #[inline(always)]
    pub(super) fn take_if(
        &mut self,
        role: Field,
        is_wanted: impl Fn(&Value) -> bool,
    ) -> Option<Value> {
        if !self.may_have(role) {
            return None;
        }
        let field = self
            .fields
            .iter_mut()
            .find(|it| it.role == role && is_wanted(&it.value))?;
        (field.role, field.name) = (Field::Aside, "".into());
        Some(std::mem::take(&mut field.value))
    }

    /// Takes a field unless it is nil.
    #[inline(always)]
    pub(super) fn take_some(&mut self, role: Field) -> Option<Value> {
        self.take_if(role, |value| !matches!(value, Value::Null))
    }

    /// Takes the fields that are left, and that may say something about the operation.
    pub(super) fn take_ignored(&mut self) -> IgnoredFields {
        // An inert field only says who made the call, or when. The fields without a name are row
        // numbers, and the text before the first bar of a table.
        let may_matter = |it: &RowField| !it.role.is_inert() && !it.name.is_empty();
        if !self.fields.iter().any(may_matter) {
            return Vec::new();
        }

        let left = self.fields.drain(..).filter(may_matter);
        // A known field that is nil says nothing. An unknown field is kept even then.
        let left = left.filter(|it| it.role == Field::Unknown || it.value != Value::Null);
        left.map(|it| (it.name.into_owned(), it.value)).collect()
    }

    /// Adds the fields of a nested object.
    fn add_nested(&mut self, fields: impl IntoIterator<Item = (String, Value)>) {
        for (name, value) in fields {
            let role = self.meanings.and_then(|it| it.role(&name));
            self.add(role.unwrap_or(Field::Unknown), name, value);
        }
    }

    /// Unpacks an object that holds an operation, such as `{"Put":{"key":1}}` or
    /// `{"type":"put","key":1}`, and returns the operation's name.
    fn unpack_operation(&mut self, mut fields: BTreeMap<String, Value>) -> Option<Value> {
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

    /// Takes the name of the operation, from its own field or from inside another.
    pub(super) fn take_operation(&mut self) -> Option<Value> {
        let mut f = match self.take_some(Field::Op) {
            Some(Value::Map(inner)) => self.unpack_operation(inner),
            // A command as Redis' clients pass it: `["SET", "x", "1"]`.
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

    /// Moves the parts of an operation from an object with this role into the row. Returns the name
    /// of the operation: `f` if it is known already, or else the name in the object.
    fn unpack_field(&mut self, role: Field, mut f: Option<Value>) -> Option<Value> {
        // `{"input":{"Put":{"key":1}}}`
        if f.is_none()
            && let Some(Value::Map(inner)) = self.take_if(role, is_variant)
        {
            f = self.unpack_operation(inner);
        }
        // `{"input":{"op":"put","key":1}}`. The object may contain another with the same role.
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

    /// Takes the time to live, and returns the shortest time in seconds that it may stand for.
    pub(super) fn take_lifetime(&mut self) -> Option<f64> {
        let name = self.get(Field::Expiry)?.name.clone();
        let limit = self.take_some(Field::Expiry)?;
        Some(lifetime::shortest_seconds(&name, &limit))
    }

    /// Takes `If-None-Match: *` from a write, which then succeeds only if the key has no value.
    /// Returns true if `f` is such a write.
    pub(super) fn take_create_only(&mut self, f: &str) -> bool {
        let is_condition = |field: &RowField| {
            field.role == Field::Unknown
                && field.value.as_text() == Some("*")
                && synonyms::normalize(&field.name).ends_with("ifnonematch")
                // Leave the field alone if the user has said what it means.
                && self.meanings.is_none_or(|it| !it.explains(&field.name))
        };
        let Some(at) = self.fields.iter().position(is_condition) else {
            return false;
        };

        let is_write = micro_name(f) == Some("w");
        if is_write {
            self.fields.remove(at);
        }
        is_write
    }

    /// Takes the key. A key with several parts, or with a container such as a table, becomes a
    /// list.
    pub(super) fn take_key(&mut self) -> Option<Value> {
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
            self.is_row = key.is_some();
        }
        match (within, key) {
            (Some(within), Some(key)) => Some(Value::List(vec![within, key])),
            (within, key) => key.or(within),
        }
    }

    /// Takes the value of the operation `f`, from the first of these sources that the row has:
    ///
    /// 1. the field `value`;
    /// 2. the steps of a transaction, in a field such as `ops`;
    /// 3. the arguments in `args`, without the key;
    /// 4. fields for the parts of the value, such as `old` and `new`. These also replace a value of
    ///    nil.
    ///
    /// Sources 2 and 3 are removed from the row even if an earlier source wins.
    pub(super) fn take_value(&mut self, f: &str) -> Option<Value> {
        // Sources 1 and 2. Either may hold a transaction whose steps must be converted.
        let mut value = self.take(Field::Value);
        if let Some(steps) = self.take_if(Field::Parts, |steps| matches!(steps, Value::List(_))) {
            value = value.or(self.parse_steps(&steps).or(Some(steps)));
        } else if let Some(steps) = value.as_ref().and_then(|it| self.parse_steps(it)) {
            value = Some(steps);
        }

        // Source 3.
        match self.take(Field::Args) {
            // These are plain arguments, not the steps of a transaction. `are_micros` would accept
            // an empty list.
            Some(Value::List(arguments)) if arguments.is_empty() || !are_micros(&arguments) => {
                let (key, rest) = split_arguments(f, arguments);
                if let Some(key) = key.filter(|_| !self.has(Field::Key)) {
                    self.add(Field::Key, "args", key);
                }
                value = value.or(Some(rest));
            }
            Some(Value::Map(named_arguments)) => {
                self.add_nested(named_arguments);
                value = value.or_else(|| self.take(Field::Value));
            }
            other => value = value.or(other),
        }

        // Source 4. A cas with the field `old` needs it even if it has a plain `value` too:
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
        if (is_placeholder || value.as_ref().is_none_or(|value| *value == Value::Null))
            && let Some(assembled) = self.assemble_value(f)
        {
            value = Some(assembled);
        }
        value
    }

    /// Converts a transaction whose steps are objects into micro-operations; `None` for any other
    /// value.
    fn parse_steps(&mut self, steps: &Value) -> Option<Value> {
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

    /// Keeps only the statuses that apply to the operation `f`. For a delete or a `contains`, the
    /// status `found` is really the response, so it becomes the result.
    pub(super) fn retain_statuses(&mut self, f: &str) {
        let found = outcome::retain_statuses(&mut self.statuses, f);
        if let Some(found) = found.filter(|_| !self.has(Field::Result)) {
            self.add(Field::Result, found.name, found.value);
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

/// Splits the arguments of `f` into the key, if there is one, and the value.
fn split_arguments(f: &str, mut arguments: Vec<Value>) -> (Option<Value>, Value) {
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

/// Parses a call that is written as one text, such as `SET x 1` or `enqueue(5)`, into its name and
/// its arguments.
pub(super) fn parse_call(text: &str) -> Option<(&str, Vec<Value>)> {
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

pub fn is_transaction(value: &Value) -> bool {
    matches!(value, Value::List(micros) if are_micros(micros))
}

fn are_micros(all: &[Value]) -> bool {
    let is_micro = |micro: &Value| matches!(micro.as_list(), Some([Value::Text(_), ..]));
    all.iter().all(is_micro)
}

/// Returns Elle's name for the micro-operation `f`, such as `w`.
pub fn micro_name(f: &str) -> Option<&'static str> {
    synonyms::meaning("micro", &synonyms::normalize(f))
}

/// Replaces an operation that is a special case by its [general form](objects::general_form), which
/// the checkers know. For example, `withdraw 5` becomes `add -5`, `getAndDecrement` becomes
/// `get-and-add -1`, and `setnx 7` becomes `cas [nil 7]`.
pub(super) fn generalize(record: &mut OpRecord) {
    // The most common operations skip the lookup.
    let is_usual = matches!(&*record.f, "read" | "write" | "get" | "put" | "cas" | "txn");
    let general = (!is_usual).then(|| objects::general_form(&record.f));
    let Some((name, argument)) = general.flatten() else {
        return;
    };
    record.f = name.to_owned();
    record.value = match (argument, record.value.take()) {
        // `Times` multiplies the amount, which is 1 if the call has none. A completion holds the
        // response instead, which stays as it is.
        (Times(_), value) if record.part == RecordPart::End => value,
        (Times(by), Some(Value::Int(number))) => Some(number.saturating_mul(by).into()),
        (Times(by), _) => Some(by.into()),
        // `IfAbsent` becomes a cas from nil: `[nil value]`. A boolean or a list is left alone,
        // because it may be the response, or such a pair already.
        (Same, value) | (IfAbsent, value @ Some(Value::Bool(_) | Value::List(_))) => value,
        (IfAbsent, value) => Some(Value::List(vec![Value::Null, value.unwrap_or_default()])),
    };
}
