//! Interprets the rows of another tool's log, whose fields can have any names.
//!
//! This is the second pass of the import. The first has parsed the file into *rows* of named
//! fields. This pass gives each field a *role* by its name, and builds a *record* from those roles.
//! Later passes pair invocations with completions, and decide the outcomes.
//!
//! ```text
//! row     {"clientId": 3, "op": "put", "key": "a", "val": 7, "t0": 10, "t1": 15, "zone": "eu"}
//! roles    Client         Op           Key         Value     Start     End       Unknown
//! record  client 3 puts 7 under "a", from 10 to 15; the field `zone` is ignored
//! ```
//!
//! `RecordSet::add_row` does this for one row:
//!
//! 1. `classify_new_fields` finds the role of each name that is new.
//! 2. `sort_fields` groups the row's fields by role, and parses its client and its type.
//! 3. `add_record` builds the record, with `operation_name`, `fill_values` and `fill_times`. These
//!    *take* the fields that they use out of the row. The fields that remain count as ignored.
//!
//! After the last row, `RecordSet::finish` runs the steps that need all records. Where the file is
//! ambiguous, an `ambiguity::ask_…` function returns an error that asks the user for a flag.
//!
//! Jepsen's own names come first. If one of them is missing, a synonym from `words.txt` is
//! accepted. `clientId`, `client_id` and `Client ID` are the same name. The user can also *declare*
//! a role with `--field NAME=ROLE`. Such flags are the `Meanings`.
//!
//! | module | handles |
//! |---|---|
//! | `record` | the many shapes in which a row can hold an operation's name, key and value |
//! | `own_values` | the arguments and responses of operations that the user's model defines |
//! | `jepsen` | histories in Jepsen's own terms, which need no guessing |
//! | `keys` | keys that are packed into values, as in `[key value]` |
//! | `accounts` | a bank's reads with a column for each account |
//! | `file_clients` | clients with the same name in several files |

mod accounts;
mod file_clients;
pub(super) mod jepsen;
pub(super) mod keys;
mod own_values;
mod record;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, LazyLock};

use serde::Deserialize;
use serde::de::IntoDeserializer;
use serde::de::value::StrDeserializer;

use self::RecordPart::{Begin, End, Whole};
use self::file_clients::FileClients;
use self::record::{RowField, RowFields};
pub(super) use self::record::{is_cas, is_transaction, micro_name};
use super::ambiguity;
use super::batches::{Decisions, EarlierBatches};
use super::omitted_zeros::OmittedZeros;
use super::order::{Evidence, RealOrder};
use super::outcome::{
    self, AnswerStyle, MarkUsage, Marked, Meaning, Meanings, OmittedFalse, OutcomeFit, StatusField,
    StatusKind, Vocabulary,
};
use super::remarks::{Remark, Remarks};
use super::rows::{Invalid, RawField, RawRow};
use super::source::{ParseError, ParseResult, Position};
use super::times::{self, Clock, RawDuration, RawTime, TimeFields};
use crate::objects::{canonical_name, is_known, is_query};
use crate::origin::{FileLines, Source, Spellings};
use crate::synonyms::normalize;
use crate::{Kind, Process, Value, synonyms};

/// The role of a field. The variants are named after the lists of synonyms in `words.txt`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
#[repr(u8)]
pub(super) enum Field {
    Client,
    /// Marks an invocation or a completion, or gives the outcome.
    Type,
    Op,
    Key,
    /// The key, or a part of it, as declared by the user.
    KeyPart,
    /// The name of the object, which serves as the key if there is none.
    Name,
    /// The container of the key, such as a table.
    Within,
    Value,
    /// A value, or an operation with parts of its own.
    Input,
    /// The value, if no other field has one.
    Content,
    /// Like `Content`, but next to a value it may be the key.
    Item,
    Result,
    /// The position of a message in its log.
    Offset,
    /// The partition of a log.
    Partition,
    /// The token that a lock gives out.
    Token,
    Start,
    End,
    /// The value that a cas expects.
    Old,
    /// The value that a cas writes.
    New,
    /// The source of a transfer, or the old value of a cas.
    From,
    /// The target of a transfer, or the new value of a cas.
    To,
    Amount,
    Duration,
    /// A time that is not labelled as a start or an end.
    Time,
    /// The date for times that have none.
    Date,
    /// The id of a row in a table.
    Id,
    /// An id that a request shares with its retries.
    Request,
    /// The key and the values as a list, like the arguments of a function.
    Args,
    /// The steps of a transaction, or its id.
    Parts,
    Node,
    Index,
    /// Marks a read that must be complete.
    Final,
    /// The start and the end at once. This role and the next two have no usual names.
    Instant,
    /// The value that a write must find.
    Condition,
    /// The time to live of a key.
    Expiry,
    /// A known field that says nothing about the operation.
    Aside,
    #[serde(skip)]
    Unknown,
    /// A status: a field that says how the operation ended.
    #[serde(skip)]
    Status(StatusKind),
}

impl Field {
    /// Returns the role of the fields in this list of `words.txt`.
    fn of_list(list: &str) -> Option<Field> {
        let list: StrDeserializer<'_, serde::de::value::Error> = list.into_deserializer();
        let role = Field::deserialize(list);
        role.or_else(|_| StatusKind::deserialize(list).map(Field::Status))
            .ok()
    }

    /// Returns the role of a field with this name, if the name is known.
    pub(super) fn named(name: &str) -> Option<Field> {
        let plain = normalize(name);
        role_of_time_in_seconds(name)
            .or_else(|| role_of_synonym(&plain))
            .or_else(|| role_of_start_or_end(&plain))
            .or_else(|| role_of_name_with_unit(&plain))
    }

    /// The meaning of `--field NAME=WHAT`.
    pub(super) fn declared(what: &str) -> Option<Field> {
        match what {
            "none" => Some(Field::Aside),
            "key" => Some(Field::KeyPart),
            "instant" | "condition" | "expiry" => Field::of_list(what),
            _ => Field::named(what),
        }
    }

    /// Returns true if the field only says who did an operation, or when.
    pub(super) fn is_inert(self) -> bool {
        use Field::{Aside, Client, Duration, End, Final, Node, Start, Time};
        [Aside, Client, Duration, End, Final, Node, Start, Time].contains(&self)
    }

    /// Returns true if an invalid value in this field is an error, rather than ignored.
    fn is_strict(self) -> bool {
        use Field::{Amount, Args, Input, Key, KeyPart, New, Old, Parts, Result, Type, Value};
        matches!(
            self,
            Key | KeyPart | Value | Input | Result | Old | New | Args | Amount | Parts | Type
        )
    }
}

/// Looks up a normalised name in `words.txt`.
fn role_of_synonym(plain: &str) -> Option<Field> {
    synonyms::meaning("field", plain).and_then(Field::of_list)
}

/// Recognises a time such as `call_s`. This needs the name as it is written. Normalising drops the
/// `_`, and `calls` is a known name with another role.
fn role_of_time_in_seconds(name: &str) -> Option<Field> {
    let stem = name.strip_suffix("_s")?;
    let role = role_of_synonym(&normalize(stem));
    role.filter(|it| matches!(it, Field::Start | Field::End | Field::Time))
}

/// Recognises a start or an end that has a word for time or a unit attached, such as `finished_at`,
/// `tStart` or `start_nanos`.
fn role_of_start_or_end(plain: &str) -> Option<Field> {
    let endings = synonyms::words_in("ending").chain(synonyms::words_in("unit"));
    let without_ending = endings.filter_map(|(_, ending)| plain.strip_suffix(ending));
    let beginnings = synonyms::words_in("beginning");
    let without_beginning = beginnings.filter_map(|(_, beginning)| plain.strip_prefix(beginning));

    let mut roles = without_ending
        .chain(without_beginning)
        .filter_map(role_of_synonym);
    roles.find(|role| matches!(role, Field::Start | Field::End))
}

/// Recognises a duration or a time with its unit, such as `latency_ms` or `ts_ms`. A time counts
/// only with a unit below a second, so that a plural such as `times` is not taken for one.
fn role_of_name_with_unit(plain: &str) -> Option<Field> {
    times::without_unit(plain).find_map(|(stem, unit_seconds)| {
        role_of_synonym(stem).filter(|role| match role {
            Field::Duration => true,
            Field::Time => unit_seconds < 1.0,
            _ => false,
        })
    })
}

/// Returns true if an object has a field with one of these roles.
pub(super) fn has_role(fields: &BTreeMap<String, Value>, roles: &[Field]) -> bool {
    let mut known = fields.keys().filter_map(|name| Field::named(name));
    known.any(|role| roles.contains(&role))
}

/// The part of an operation that a record describes: its invocation, its completion, or both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RecordPart {
    Begin,
    End,
    #[default]
    Whole,
}

/// One row of a file, with its fields interpreted: an operation, or its invocation or completion.
#[derive(Clone, Debug, Default)]
pub(super) struct OpRecord {
    pub(super) place: Position,
    /// The record's number in the [`Spellings`] of its file, which keep indices and times as they
    /// were written.
    pub(super) number: u32,
    pub(super) client: Option<Process>,
    pub(super) part: RecordPart,
    /// The outcome, if `type` gives one.
    pub(super) kind: Option<Kind>,
    pub(super) f: String,
    pub(super) key: Option<Value>,
    /// The argument; for a completion, the value that it carries.
    pub(super) value: Option<Value>,
    /// The response of a whole operation. A completion has one only until its outcome is resolved,
    /// and only if a field is marked as the response.
    pub(super) answer: Option<Value>,
    /// The start of a whole operation. For an invocation or a completion, its only time.
    pub(super) begin: Option<RawTime>,
    /// The end of a whole operation.
    pub(super) end: Option<RawTime>,
    pub(super) extras: Option<Box<RecordExtras>>,
}

/// The fields that few records have.
#[derive(Clone, Debug, Default)]
pub(super) struct RecordExtras {
    /// All fields that say how the operation ended.
    pub(super) statuses: Vec<StatusField>,
    pub(super) error: Option<String>,
    pub(super) node: Option<String>,
    pub(super) duration: Option<RawDuration>,
    /// The id that a request shares with its retries.
    pub(super) request: Option<Value>,
    /// True if the request had been executed before, and the response only repeats the result.
    pub(super) replayed: Option<bool>,
    /// The id of the transaction of which this is a step.
    pub(super) transaction: Option<Value>,
    pub(super) is_final: bool,
    /// The source of the record with the operation's end, if several records were merged.
    pub(super) last_part: Option<Source>,
    pub(super) ignored: IgnoredFields,
    /// The original spelling of the fields that a flag `--outcome NAME:VALUE=…` refers to.
    pub(super) marked: Option<Box<Marked>>,
}

/// Fields that had no effect on an operation, with their names.
pub(super) type IgnoredFields = Vec<(String, Value)>;

impl OpRecord {
    pub(super) fn source(&self) -> Source {
        Source {
            record: self.number,
            ..Source::of_line(self.place.line)
        }
    }

    /// Returns the source of the record's event of this kind.
    pub(super) fn source_of(&self, kind: Kind) -> Source {
        match self.extras().last_part {
            Some(last) if kind != Kind::Invoke => last,
            _ => self.source(),
        }
    }

    pub(super) fn is_nemesis(&self) -> bool {
        self.client == Some(Process::Nemesis)
    }

    /// Returns the response of a whole operation, or of a completion.
    pub(super) fn result(&self) -> Option<&Value> {
        match self.part {
            Begin => None,
            End => self.answer.as_ref().or(self.value.as_ref()),
            Whole => self.answer.as_ref(),
        }
    }

    /// Returns the field that holds the response. The record must not be an invocation.
    pub(super) fn result_mut(&mut self) -> &mut Option<Value> {
        match self.part {
            Whole => &mut self.answer,
            _ => &mut self.value,
        }
    }

    /// Returns the type of the record's event. Not meant for a client's whole operation, which has
    /// two events.
    pub(super) fn event_kind(&self) -> Kind {
        match self.part {
            Begin => Kind::Invoke,
            _ if self.is_nemesis() => self.kind.unwrap_or(Kind::Info),
            _ => self.kind.unwrap_or(Kind::Ok),
        }
    }

    pub(super) fn client_number(&self) -> Option<u64> {
        match self.client {
            Some(Process::Client(number)) => Some(number),
            _ => None,
        }
    }

    pub(super) fn extras(&self) -> &RecordExtras {
        static NONE: LazyLock<RecordExtras> = LazyLock::new(RecordExtras::default);
        self.extras.as_deref().unwrap_or_else(|| &NONE)
    }

    pub(super) fn extras_mut(&mut self) -> &mut RecordExtras {
        self.extras.get_or_insert_default()
    }
}

/// The records of a file, and the observations that span all of them.
#[derive(Default)]
pub(super) struct RecordSet {
    /// The role of each field, by the position of its name among all names in the file.
    roles: Vec<Field>,
    /// True if a field has a name that [Jepsen's suites use in their own
    /// way](jepsen::is_suites_own).
    has_suites_fields: bool,
    /// The meanings of the file's words for operations and outcomes, with the user's flags.
    pub(super) words: Vocabulary,
    pub(super) records: Vec<OpRecord>,
    /// The numbers of clients that have names.
    pub(super) clients: HashMap<String, u64>,
    /// The lines of each file of a history that has several. `file_clients` tracks their clients.
    pub(super) files: FileLines,
    pub(super) file_clients: FileClients,
    /// Parses the file's times.
    pub(super) clock: Clock,
    /// The indices and times as the file writes them, for reports.
    spellings: Spellings,
    /// The way in which the file writes responses.
    pub(super) style: AnswerStyle,
    /// Signs that the recorder leaves out fields that are false, as Go's `omitempty` does.
    pub(super) omitted_false: OmittedFalse,
    /// Signs that the recorder leaves out fields that are 0.
    pub(super) zeros: OmittedZeros,
    /// Observations on whether the assumed meanings of the outcome words are plausible.
    pub(super) outcome_fit: OutcomeFit,
    /// Tracks which of the flags `--outcome NAME:VALUE=…` have applied to a record.
    pub(super) mark_usage: MarkUsage,
    /// The conclusions about the file's conventions, such as its unit of time.
    pub(super) decisions: Decisions,
    /// Set if `records` is only one batch of the file.
    pub(super) earlier: Option<EarlierBatches>,
    /// The odd lines of the file, for warnings.
    pub(super) remarks: Remarks,
    /// The error for the first row that is not an operation. It is reported only if no row is one.
    first_row_error: Option<ParseError>,
    /// The index that the file gives its latest record, as Jepsen does in `:index`.
    pub(super) last_index: Option<u64>,
    /// True if some record's index was missing, or not above the one before.
    has_odd_index: bool,
    /// True if operations are invoked and completed in [Jepsen's own terms](jepsen).
    pub(super) is_jepsens: bool,
    /// True if the keys are ids from a table of the tested database. These rows are not the file's.
    pub(super) has_rows: bool,
    /// The shortest time to live in seconds, if keys expire.
    pub(super) lifetime: Option<f64>,
    /// True if NaN stands for an empty cell, as in the export of a data frame.
    pub(super) has_nan_for_nil: bool,
    /// The kind of object, such as `queue`, if the name of a field or an operation reveals it.
    pub(super) named: Option<&'static str>,
    /// The name of the field with the ids of requests.
    pub(super) request: Option<String>,
    /// The name of the field with the responses.
    pub(super) result: Option<String>,
    /// The name of the field with the clients.
    pub(super) client_field: Option<String>,
    /// A few names of operations that are not words, such as numbers. `finish` asks what they mean.
    unclear: Vec<String>,
    /// The position of the first such name.
    first_unclear: Option<Position>,
}

/// The number of the first named client. It is above every numbered client in a file that has both.
pub(super) const FIRST_NAMED: u64 = 1 << 40;

/// The most names that `RecordSet::unclear` collects.
const UNCLEAR_NAMES_MAX: usize = 4;

/// The parsed `type` of a row.
#[derive(Default)]
struct TypeField {
    part: Option<RecordPart>,
    kind: Option<Kind>,
    /// A word that names neither a part nor an outcome, with its position.
    word: Option<(Position, String)>,
}

impl TypeField {
    fn is_empty(&self) -> bool {
        self.part.is_none() && self.word.is_none()
    }
}

/// The fields of a row, sorted by their roles.
#[derive(Default)]
struct SortedRow<'a> {
    place: Position,
    client: Option<Process>,
    /// True if the user has declared the field that holds the client.
    has_declared_client: bool,
    marked: Option<Box<Marked>>,
    type_field: TypeField,
    index: Option<u64>,
    /// All fields except the client and the type.
    fields: RowFields<'a>,
    /// The first field that needs a value and has none, with what was expected there.
    invalid: Option<Invalid>,
}

impl SortedRow<'_> {
    fn is_nemesis(&self) -> bool {
        self.client == Some(Process::Nemesis)
    }

    /// Returns the part of an operation that the row is, if its type or its times show that.
    fn part(&self) -> Option<RecordPart> {
        let has_start = self.fields.has(Field::Start);
        let has_end = self.fields.has(Field::End);
        let has_span = has_start && (has_end || self.fields.has(Field::Duration));
        match self.type_field.part {
            None if has_start || has_end => Some(Whole),
            // In `{"type": "ok", "start": 1, "end": 2}`, the type is only the outcome. No other row
            // has the invocation.
            Some(End) if has_span => Some(Whole),
            part => part,
        }
    }
}

/// Takes the partition and the offset of an operation on a log, as in Kafka. The partition becomes
/// part of the key, and the offset part of the response:
///
/// | operation | response |
/// |---|---|
/// | `append` | `[offset, entry]` |
/// | `send`, `produce` | `offset` |
/// | `poll`, `consume` | `[[offset, entry]]` |
fn take_log_position(
    record: &mut OpRecord,
    fields: &mut RowFields,
    value: &mut Option<Value>,
    answer: &mut Option<Value>,
) {
    if (fields.has(Field::Offset) || fields.has(Field::Partition))
        && let plain @ ("send" | "produce" | "append" | "poll" | "consume") = &*normalize(&record.f)
    {
        record.key = match (record.key.take(), fields.take_some(Field::Partition)) {
            (Some(key), Some(part)) => Some(Value::List(vec![key, part])),
            (key, part) => key.or(part),
        };
        match (plain, &*value, fields.take_some(Field::Offset)) {
            ("append", Some(entry), Some(offset)) => {
                *answer = Some(Value::List(vec![offset, entry.clone()]));
            }
            ("send" | "produce", _, Some(offset)) => *answer = Some(offset),
            ("poll" | "consume", _, Some(offset)) if record.part != Begin => {
                let entry = answer.take().or_else(|| value.take());
                let entry = vec![offset, entry.unwrap_or_default()];
                *answer = Some(Value::List(vec![Value::List(entry)]));
            }
            _ => {}
        }
    }
}

/// Takes the fields that few records have.
fn fill_extras(record: &mut OpRecord, fields: &mut RowFields) {
    if let Some(Value::Bool(true)) = fields.take(Field::Final) {
        record.extras_mut().is_final = true;
    }

    let statuses = std::mem::take(&mut fields.statuses);
    let request = fields.take_some(Field::Request);
    let transaction = fields.take_some(Field::Parts);
    let node = fields.take_some(Field::Node);
    if !statuses.is_empty() || request.is_some() || transaction.is_some() || node.is_some() {
        let extras = record.extras_mut();
        extras.error = statuses.iter().find_map(StatusField::error);
        extras.replayed = statuses.iter().find_map(StatusField::replayed);
        extras.node = match node {
            Some(Value::Text(name)) => Some(name),
            Some(Value::Int(number)) => Some(number.to_string()),
            _ => None,
        };
        extras.transaction = transaction;
        (extras.statuses, extras.request) = (statuses, request);
    }
}

/// Returns true if NaN in a field can be a real number. Only the user's own operations take or
/// return NaN.
fn may_hold_nan(role: Field, meanings: &Meanings) -> bool {
    meanings.own_operations.is_some() && matches!(role, Field::Value | Field::Result)
}

/// The error for a row that does not name its operation.
fn unnamed_error(place: Position, mut fields: RowFields) -> ParseError {
    let question = ambiguity::ask_for_function(place, &fields.take_ignored()).err();
    question.unwrap_or(missing_function(place))
}

/// The error for a row that has neither a type nor times.
fn untimed_error(place: Position, fields: &RowFields) -> ParseError {
    let candidates: Vec<_> = fields
        .fields
        .iter()
        .filter(|field| field.role == Field::Time || !field.role.is_inert())
        .map(|field| (field.name.to_string(), field.value.clone()))
        .collect();
    let question = ambiguity::ask_for_times(place, &candidates).err();

    let shown = "invoke, ok, fail or info; or with its times, `start` and `end`";
    question.unwrap_or(missing_field(place, "type", shown))
}

fn missing_field(place: Position, field: &str, shown: &str) -> ParseError {
    place.expected(format!("an operation with a field `{field}`: {shown}"))
}

pub(super) fn missing_function(place: Position) -> ParseError {
    missing_field(place, "f", "what is done, such as read")
}

impl RecordSet {
    pub(super) fn new(words: Vocabulary) -> Self {
        RecordSet {
            words,
            ..RecordSet::default()
        }
    }

    /// Reads a row, whose fields have these names.
    pub(super) fn add_row(&mut self, raw: &mut RawRow, names: &[String]) -> ParseResult<()> {
        let meanings = self.words.meanings.clone();
        self.classify_new_fields(names, &meanings);

        let mut row = SortedRow {
            place: raw.place,
            marked: Marked::of_row(raw, names, &meanings),
            ..SortedRow::default()
        };
        self.sort_fields(raw, &mut row, names, &meanings)?;
        // The values of the nemesis may be anything.
        if let Some(invalid) = row.invalid.take()
            && !row.is_nemesis()
        {
            let (place, expected) = *invalid;
            return Err(place.expected(expected));
        }

        self.add_record(&mut row)
    }

    /// Finds the role of each field that no earlier row had.
    fn classify_new_fields(&mut self, names: &[String], meanings: &Meanings) {
        // Some names mean a start and an end only as a pair. Next to `requestTime`, a
        // `responseTime` is the end. By itself, it is a duration.
        let paired = |name: &String| synonyms::meaning("paired", &normalize(name));
        let are_paired = || names.iter().any(|name| paired(name) == Some("start"));
        for name in &names[self.roles.len()..] {
            let role = match (meanings.field(name), paired(name)) {
                (None, Some("start")) => Field::Start,
                (None, Some(_)) if are_paired() => Field::End,
                _ => meanings.role(name).unwrap_or(Field::Unknown),
            };
            self.roles.push(role);
            self.has_suites_fields |= jepsen::is_suites_own(name, role);
        }
    }

    /// Sorts the fields of a row by their roles, and parses its client and its type.
    fn sort_fields<'a>(
        &mut self,
        raw: &mut RawRow,
        row: &mut SortedRow<'a>,
        names: &'a [String],
        meanings: &'a Meanings,
    ) -> ParseResult<()> {
        self.is_jepsens = self.is_jepsens || jepsen::type_of(raw, names) == Some("invoke");
        let is_jepsens_completion =
            self.is_jepsens && self.has_suites_fields && jepsen::is_completion(raw, names);

        row.fields.fields = Vec::with_capacity(raw.fields.len());
        row.fields.meanings = Some(meanings);

        for field in &mut raw.fields {
            let name = &*names[field.name];
            let role = self.roles[field.name];
            if field.value.is_nan() && !may_hold_nan(role, meanings) {
                self.has_nan_for_nil = true;
                field.value = Value::Null;
            }

            // A Jepsen suite may add any key to a completion, so such a key gets no role.
            if is_jepsens_completion
                && jepsen::is_suites_own(name, role)
                && meanings.field(name).is_none()
            {
                row.fields
                    .add(Field::Unknown, name, std::mem::take(&mut field.value));
                continue;
            }

            if role.is_strict() && row.invalid.is_none() {
                row.invalid = field.invalid.take();
            }
            self.add_field(row, name, field, meanings)?;
        }
        Ok(())
    }

    /// Moves one field into a row, according to its role.
    fn add_field<'a>(
        &mut self,
        row: &mut SortedRow<'a>,
        name: &'a str,
        field: &mut RawField,
        meanings: &'a Meanings,
    ) -> ParseResult<()> {
        let role = self.roles[field.name];
        let (place, value) = (field.place, std::mem::take(&mut field.value));
        match role {
            Field::Client => self.add_client_field(row, name, place, value)?,
            Field::Type => self.add_type_field(row, name, place, value)?,
            Field::Index => {
                row.index = value.as_u64();
                // Outside Jepsen's histories, `index` may also be the position of an element.
                if !self.is_jepsens || name != "index" {
                    row.fields.add(role, name, value);
                }
            }
            Field::Unknown => row.fields.add_unknown(name.into(), value),
            Field::Instant => {
                row.fields.add(Field::Start, name, value.clone());
                row.fields.add(Field::End, name, value);
            }
            Field::Request | Field::Result if meanings.field(name).is_none() => {
                // Remember the name of the first field whose role was only guessed from that name.
                let guessed_name = match role {
                    Field::Request => &mut self.request,
                    _ => &mut self.result,
                };
                guessed_name.get_or_insert_with(|| name.to_owned());
                row.fields.add(role, name, value);
            }
            _ => row.fields.add(role, name, value),
        }
        Ok(())
    }

    /// Sets a row's client. The user's field outranks Jepsen's own name, and that outranks the
    /// others. Among equals, the first counts.
    fn add_client_field(
        &mut self,
        row: &mut SortedRow<'_>,
        name: &str,
        place: Position,
        value: Value,
    ) -> ParseResult<()> {
        let is_declared = self.words.meanings.field(name).is_some();
        let outranks = !row.has_declared_client && (is_declared || name == "process");
        if row.client.is_some() && !outranks {
            return Ok(());
        }

        let parsed = self.parse_client(place, value, name)?;
        row.client = parsed.or(row.client);
        row.has_declared_client = is_declared;
        if self
            .client_field
            .as_ref()
            .is_none_or(|it| is_declared && it != name)
        {
            self.client_field = Some(name.to_owned());
        }
        Ok(())
    }

    /// Sets a row's type. A field with such a name may turn out to hold the operation instead.
    fn add_type_field<'a>(
        &mut self,
        row: &mut SortedRow<'a>,
        name: &'a str,
        place: Position,
        value: Value,
    ) -> ParseResult<()> {
        // With two type fields, one may name the operation, and the other its start or its end, as
        // in `{"kind": "read", "type": "invoke"}`. They may come in either order.
        if let Value::Text(word) = &value
            && !row.type_field.is_empty()
        {
            let mut other = self.parse_type(place, word.clone());
            let names_operation = |(_, word): &(Position, String)| is_known(word);
            // If the first field named the operation, swap the two. `row.type_field` then has the
            // start or the end in both orders, and `other` the operation.
            if other.part.is_some() && row.type_field.word.as_ref().is_some_and(names_operation) {
                std::mem::swap(&mut row.type_field, &mut other);
            }
            if row.type_field.part.is_some()
                && let Some((_, word)) = other.word.filter(names_operation)
            {
                row.fields.add(Field::Op, name, Value::Text(word));
                return Ok(());
            }
        }

        // Only Jepsen's own name replaces a type that the row already has.
        if name != "type" && !row.type_field.is_empty() {
            row.fields.add(Field::Unknown, name, value);
            return Ok(());
        }

        match value {
            Value::Null => {}
            Value::Text(word) => row.type_field = self.parse_type(place, word),
            // Porcupine's events have `Kind`: 0 for a call, and 1 for a return.
            Value::Int(0) if name == "Kind" => row.type_field.part = Some(Begin),
            Value::Int(1) if name == "Kind" => row.type_field.part = Some(End),
            // A number or a boolean may be the code of the operation.
            Value::Int(_) | Value::Bool(_) => row.fields.add(Field::Op, name, value),
            _ => return Err(place.expected("a type: invoke, ok, fail or info")),
        }
        Ok(())
    }

    /// Makes a record of a row, and keeps it if it is an operation.
    fn add_record(&mut self, row: &mut SortedRow) -> ParseResult<()> {
        let op_field = row.fields.get(Field::Op);
        let has_op_field = op_field.is_some_and(|field| field.value != Value::Null);
        let f = self.operation_name(&mut row.fields, &mut row.type_field, row.place);
        if let Some(seconds) = row.fields.take_lifetime() {
            self.lifetime = Some(seconds.min(self.lifetime.unwrap_or(seconds)));
        }
        // Skip the operations that are mapped to `none`.
        if f.as_deref() == Some("none") {
            return Ok(());
        }
        if let Some((place, word)) = &row.type_field.word
            && !row.is_nemesis()
        {
            return ambiguity::ask_outcome(*place, "`type` is", word);
        }

        row.fields.detect_times();
        let part = row.part();
        let mut record = OpRecord {
            place: row.place,
            client: row.client,
            part: part.unwrap_or(Whole),
            kind: row.type_field.kind,
            f: f.unwrap_or_default(),
            ..OpRecord::default()
        };
        match &self.words.meanings.own_operations {
            Some(own) if !row.is_nemesis() => {
                own_values::fill(&mut record, &mut row.fields, own);
                self.has_nan_for_nil |= own_values::has_nan_for_nil(&record, own);
            }
            _ => self.fill_values(&mut record, &mut row.fields),
        }

        // The row has neither a type nor times.
        if part.is_none() {
            // The test tool TiPocket ends its files with a `dump`, which is not an operation.
            let is_of_client = record.client_number().is_some() && record.f != "dump";
            let is_clients_call = is_of_client && has_op_field;
            let is_operation = is_known(&record.f) || is_clients_call;
            let error = || untimed_error(row.place, &row.fields);
            if !is_operation {
                return self.reject_row(row.place, error(), is_operation);
            }
            // The recorder may have left out times of 0, as Go's `omitempty` does. Assume that for
            // now. `finish` reports the error if the other records do not confirm it, and `defer`
            // fails at once if too many rows lack times.
            self.zeros.defer(error)?;
            row.fields.add_zero_times();
        }

        // A completion needs no name: its client's invocation has one.
        let gets_name_later = record.part == End && record.client.is_some();
        let is_named = !record.f.is_empty() || gets_name_later;
        if !is_named {
            let is_operation = record.client.is_some();
            return self.reject_row(
                row.place,
                unnamed_error(row.place, std::mem::take(&mut row.fields)),
                is_operation,
            );
        }

        if !record.is_nemesis() {
            // `None` sorts first, so a missing index counts as odd too.
            self.has_odd_index |= row.index <= self.last_index;
            self.last_index = row.index;
        }

        // If the history has several files, each may have its own client 1.
        self.name_by_file(&mut record, &row.fields);
        record.number = self.spellings.add_record(row.index);
        self.fill_times(&mut record, &mut row.fields)?;
        self.file_clients.note_time(&record);
        if part.is_none() {
            self.zeros.add_untimed(&record);
        }
        if let Some(marked) = row.marked.take() {
            record.extras_mut().marked = Some(marked);
        }
        let ignored = row.fields.take_ignored();
        if !ignored.is_empty() && !record.is_nemesis() {
            record.extras_mut().ignored = ignored;
        }
        self.records.push(record);
        Ok(())
    }

    /// Handles a row that cannot become a record. An incomplete operation is an error. Any other
    /// row gets a remark, and its error is reported only if the file has no operations.
    fn reject_row(
        &mut self,
        place: Position,
        error: ParseError,
        is_operation: bool,
    ) -> ParseResult<()> {
        if is_operation {
            return Err(error);
        }
        self.remarks.add(Remark::NoOperation, place.line);
        self.first_row_error.get_or_insert(error);
        Ok(())
    }

    /// Parses a client's number or name. A value of any other type is ignored, except in Jepsen's
    /// own field `process`.
    fn parse_client(
        &mut self,
        place: Position,
        value: Value,
        field: &str,
    ) -> ParseResult<Option<Process>> {
        if let Some(number) = value.as_u64() {
            return Ok(Some(Process::Client(number)));
        }

        let digits = value.as_wide_number().map(Value::from);
        Ok(match digits.unwrap_or(value) {
            // A number too large for a `Value` arrives as text, but is still a client's number.
            Value::Text(name) => Some(match name.parse() {
                _ if synonyms::matches("nemesis", "client", &name) => Process::Nemesis,
                Ok(number) if number > i64::MAX as u64 => Process::Client(number),
                _ => Process::Client(self.number_of_client(name)),
            }),
            Value::Null => None,
            _ if field != "process" => None,
            _ => return Err(place.expected("a process: a whole number, a name, or nemesis")),
        })
    }

    fn number_of_client(&mut self, name: String) -> u64 {
        let next = FIRST_NAMED + self.clients.len() as u64;
        *self.clients.entry(name).or_insert(next)
    }

    /// Parses the word in a type field. The word may mark an event, as `call` and `return` do, or
    /// give an outcome, as `timeout` does. An outcome also makes the row a completion.
    fn parse_type(&mut self, place: Position, word: String) -> TypeField {
        // `None` if the word must be read as an outcome.
        let event = match &*word {
            jepsens @ ("invoke" | "ok") => Some(jepsens),
            "fail" | "info" => None,
            _ if self.words.user_outcome(&word).is_some() => None,
            _ => synonyms::meaning("end", &normalize(&word)),
        };
        let (part, kind, word) = match event {
            Some("invoke") => (Some(Begin), None, None),
            Some("ok") => (Some(End), Some(Kind::Ok), None),
            // A word such as `return`, which leaves the outcome open.
            Some(_) => (Some(End), None, None),
            None => match self.words.classify(&word) {
                // `Wrong` is a vague word for a failure. `Absent` says that nothing was there.
                Meaning::Outcome(kind) | Meaning::Wrong(kind) => (Some(End), Some(kind), None),
                Meaning::Absent => (Some(End), Some(Kind::Fail), None),
                Meaning::Nothing => (None, None, None),
                Meaning::Unknown => (None, None, Some((place, word))),
            },
        };
        TypeField { part, kind, word }
    }

    /// Returns the name of the operation. It comes from its own field, from the object that is the
    /// argument, or from a `type` that is not an outcome.
    fn operation_name(
        &mut self,
        fields: &mut RowFields,
        type_field: &mut TypeField,
        place: Position,
    ) -> Option<String> {
        let mut f = fields.take_operation();
        let word = f.as_ref().and_then(Value::as_text);
        if type_field.is_empty() && matches!(word, Some("call" | "return")) {
            // As TiPocket writes its histories.
            type_field.part = Some(if word == Some("call") { Begin } else { End });
            f = fields.take_some(Field::Op);
            let number = f.as_ref().and_then(Value::as_u64);
            let name = number.and_then(|it| synonyms::words_in("tipocket").nth(it as usize));
            f = name.map(|(_, name)| name.into()).or(f);
        }
        let f = f.or_else(|| Some(Value::Text(type_field.word.take()?.1)))?;
        let (name, is_word) = match f {
            Value::Text(name) => (name, true),
            other => (other.to_string(), false),
        };
        if let Some(known) = self.words.operation(&name) {
            return Some(known.to_owned());
        }
        if !is_word && !self.unclear.contains(&name) && self.unclear.len() < UNCLEAR_NAMES_MAX {
            self.first_unclear.get_or_insert(place);
            self.unclear.push(name.clone());
        }
        Some(name)
    }

    /// Fills in the key, the argument and the response of a record, and rewrites special forms of
    /// operations as the few that the checkers know. A field that is used is taken out of `fields`,
    /// so that only the ignored ones remain.
    fn fill_values(&mut self, record: &mut OpRecord, fields: &mut RowFields) {
        let is_called_cas = is_cas(&record.f);
        // A write with `If-None-Match: *` succeeds only if the key has no value.
        if record.part == Whole && fields.take_create_only(&record.f) {
            record.f = "setnx".to_owned();
        }

        let f = &record.f;
        self.named = self.named.or(fields.named);
        // Some statuses apply only to some operations, as `found` does to reads.
        fields.retain_statuses(f);

        // The key and the argument. Vaguer fields supply the argument only if no other does, and
        // not for a read that has its result, since a read needs no argument.
        let mut value = fields.take_value(f);
        record.key = fields.take_key();
        self.has_rows |= fields.is_row;
        let is_read_with_result = fields.has(Field::Result) && is_query(f);
        if value.is_none() && !fields.has(Field::Input) && !is_read_with_result {
            value = fields.take(Field::Content);
            value = value.or_else(|| fields.take(Field::Item));
        }
        let mut value = value.or_else(|| fields.take(Field::Input));

        // The response.
        let mut answer = fields.take(Field::Result);
        if is_cas(f) && fields.statuses.iter().any(StatusField::says_swapped) {
            // The status already has the response of the cas. A zero result is only the default of
            // a field that other operations set.
            answer.take_if(|it| outcome::is_zero(Some(it)));
        }
        let has_result = answer.as_ref().is_some_and(|it| *it != Value::Null);
        if fields.has(Field::Token) && canonical_name(&["acquire"], f).is_some() {
            answer = fields.take_some(Field::Token).or(answer);
        }
        take_log_position(record, fields, &mut value, &mut answer);

        if record.f.is_empty() && value.as_ref().is_some_and(is_transaction) {
            record.f = "txn".to_owned();
        }
        // A write with a condition is a cas.
        if fields.has(Field::Condition)
            && micro_name(&record.f) == Some("w")
            && let Some(old) = fields.take_some(Field::Condition)
        {
            record.f = "cas".to_owned();
            value = Some(Value::List(vec![old, value.unwrap_or_default()]));
        }

        (record.value, record.answer) = match record.part {
            Begin => (value, None),
            // Next to a result, a value only repeats the argument. A Jepsen completion without a
            // value takes the next arm, because Jepsen has its responses in `value`.
            End if has_result && (value.is_some() || !self.is_jepsens) => (value, answer),
            End => (value.or(answer), None),
            Whole => (value, answer),
        };
        self.translate_answer(record, fields);
        fill_extras(record, fields);

        // For example, `withdraw 5` becomes `add -5`, and `setnx 7` becomes `cas [nil 7]`.
        record::generalize(record);
        // If that has turned the operation into a cas, its response says whether it succeeded.
        self.omitted_false.has_cas_answer |= !is_called_cas && is_cas(&record.f);
    }

    /// Translates the responses of some well-known APIs into true or false for success.
    fn translate_answer(&mut self, record: &mut OpRecord, fields: &mut RowFields) {
        let Some(answer) = record.answer.as_mut().filter(|_| !is_query(&record.f)) else {
            return;
        };
        match (&*normalize(&record.f), &*answer) {
            // Redis' sets return the number of changed elements, and Java's maps the previous
            // value.
            ("sadd" | "srem", Value::Int(count @ (0 | 1))) => {
                (self.named, *answer) = (Some("set"), Value::Bool(*count == 1));
            }
            ("putifabsent", Value::Bool(_)) => {}
            ("putifabsent", before) => *answer = Value::Bool(*before == Value::Null),
            // These responses mean that the operation was refused. Record them like `ok: false`.
            ("setxx", Value::Null) | ("withdraw" | "deposit", Value::Bool(false)) => {
                fields.add(Field::Status(StatusKind::Ok), "result", Value::Bool(false));
            }
            _ => {}
        }
    }

    /// Fills in the times of a record. A whole operation needs a start or an end, and may have a
    /// duration in place of the other.
    fn fill_times(&mut self, record: &mut OpRecord, fields: &mut RowFields) -> ParseResult<()> {
        let place = record.place;
        if record.part != Whole {
            // The index is in `spellings` already. Take it, so that it is not reported as an
            // ignored field.
            fields.take(Field::Index);
            self.fill_event_time(record, fields.take_some(Field::Time))?;
            return Ok(());
        }

        // A file may have the date in one field, and only the time of day in the others.
        let date = fields.take_if(Field::Date, |it| times::parse_time(it).is_none());
        fields.drop_unset_end();
        // If the call has a duration, note its one time field before that is taken.
        let time_field = fields.time_beside_duration();
        let mut time = |role, name| {
            let is_time = |it: &Value| !it.as_text().is_some_and(super::outcome::is_nothing);
            let Some(value) = fields.take_some(role).filter(is_time) else {
                return Ok(None);
            };
            let with_date = |it: &Value| format!("{} {}", it.to_text(), value.to_text());
            let mut dated = date.as_ref().map(with_date).map(Value::Text);
            dated.take_if(|it| times::parse_time(it).is_none());
            let time =
                self.read_time(record, role == Field::End, dated.as_ref().unwrap_or(&value))?;
            let expected = "to be a number or a time such as 2026-12-20T03:14:51.2Z";
            time.map(Some)
                .ok_or_else(|| place.expected(format!("`{name}` {expected}, found {value}")))
        };
        (record.begin, record.end) = (time(Field::Start, "start")?, time(Field::End, "end")?);

        // If the start or the end is missing, a duration can supply it.
        let duration = fields.get(Field::Duration);
        let duration = duration.filter(|it| it.value != Value::Null);
        let RowField { name, value, .. } = match (record.begin, record.end, duration) {
            (None, None, _) => return Err(missing_field(place, "start", "a number")),
            (Some(_), Some(_), _) | (.., None) => return Ok(()),
            (.., Some(duration)) => duration,
        };
        // A `responseTime` may be the time of the response.
        if times::is_timestamp(record.begin, value) {
            let is_end = true;
            record.end = self.read_time(record, is_end, value)?;
            return Ok(());
        }
        let expected = || {
            place.expected(format!(
                "`{name}` to be a duration such as 5ms, found {value}"
            ))
        };
        let time_field = time_field.ok_or_else(|| missing_field(place, "start", "a number"))?;
        // The time and the duration may have different units, which a later pass compares. So the
        // duration carries a description of both fields. Successive calls share an equal one.
        let latest = &mut self.clock.latest_fields;
        let both_fields = TimeFields::share(latest, &time_field, name, &self.words.meanings);
        let duration = RawDuration::new(value, both_fields).ok_or_else(expected)?;
        record.extras_mut().duration = Some(duration);
        self.spellings.durations.set(record.number, value);
        Ok(())
    }

    /// Fills in the time of an invocation or a completion. The time is optional, because the lines
    /// give an order. Jepsen writes -1 for a missing time.
    fn fill_event_time(
        &mut self,
        record: &mut OpRecord,
        written: Option<Value>,
    ) -> ParseResult<()> {
        let Some(written) = written.filter(|it| *it != Value::Int(-1)) else {
            return Ok(());
        };

        let time = self.read_time(record, record.part == End, &written);
        // Where times do not decide the order, a malformed time is harmless.
        if self.is_indexed()
            || record.is_nemesis()
            || self.words.meanings.order == Some(RealOrder::Lines)
        {
            record.begin = time.ok().flatten();
            return Ok(());
        }

        record.begin = time?;
        if record.begin.is_none() {
            self.remarks.add(Remark::NoTime, record.place.line);
        }
        Ok(())
    }

    /// Parses one time of a record. Also notes its resolution, and its spelling for reports.
    fn read_time(
        &mut self,
        record: &OpRecord,
        is_end: bool,
        written: &Value,
    ) -> ParseResult<Option<RawTime>> {
        let time = self.clock.read(written, record.place)?;
        if time.is_some() && !record.is_nemesis() && !self.is_indexed() {
            self.clock
                .resolution
                .note(record.client_number(), is_end, written);
        }

        // An event keeps a positive whole number itself, so only other spellings need saving.
        if record.part == Whole || !matches!(written, Value::Int(1..)) {
            self.spellings.add_time(record.number, is_end, written);
        }
        Ok(time)
    }

    /// Returns the duration of the record with this number, as the file spells it.
    pub(super) fn written_duration(&self, record: u32) -> Option<String> {
        self.spellings.durations.get(record)
    }

    pub(super) fn take_spellings(&mut self) -> Arc<Spellings> {
        let mut spellings = std::mem::take(&mut self.spellings);
        spellings.client_field = self.client_field.clone();
        // In a file of single events, reports compute each time as written from the event's time.
        if !self.decisions.are_whole {
            // An event's time is `(written * UNIT - zero) / divisor`, or `offset + written *
            // factor`.
            let (zero, divisor) = self.decisions.time_scale;
            let (offset, factor) = (-zero / divisor, times::UNIT / divisor);
            spellings.scale_of_events = Some((offset as u64, factor as u64));
        }
        Arc::new(spellings)
    }

    /// Returns the field with the clients' names, unless the user or the field's name says that
    /// each client is one *session*, which makes one call at a time. Otherwise, several threads may
    /// share a client's name.
    pub(super) fn undeclared_client_field(&self) -> Option<&str> {
        self.client_field.as_deref().filter(|name| {
            let meaning = self.words.meanings.field(name).unwrap_or(name);
            !synonyms::matches("session", "field", meaning)
        })
    }

    /// Returns true if this is a Jepsen history whose indices only grow.
    fn is_indexed(&self) -> bool {
        self.is_jepsens && !self.has_odd_index
    }

    /// Collects what the records and the user say about the order of the file, for the module
    /// `order`. `Evidence` explains the fields.
    pub(super) fn evidence(&self) -> Evidence {
        let meanings = &self.words.meanings;
        let (_, divisor) = self.decisions.time_scale;

        // `client_field` is set only if it is in doubt whether each client is one session. There is
        // no doubt if starts and ends are separate records that pair up by client. If missing ends
        // were filled in from a client's other calls, that step has already assumed sessions.
        let has_whole_operations = self.decisions.are_whole;
        let mut client_field = None;
        if has_whole_operations && !self.decisions.lacks_ends {
            client_field = self.undeclared_client_field().map(str::to_owned);
        }
        Evidence {
            ties: meanings.ties,
            // The client whose calls stay in sequence even where equal times leave the order open.
            favoured_client: meanings.favoured_client.as_ref().and_then(|name| {
                let named = self.clients.get(name).copied();
                named.or_else(|| name.parse().ok())
            }),
            declared: meanings.order,
            has_several_files: self.file_clients.has_several_files(),
            client_field,
            slack: self.decisions.slack,
            coarse_clients: (self.clock.resolution)
                .coarse_clients(self.decisions.suspected_step, divisor),
            is_indexed: self.is_indexed(),
        }
    }

    /// Runs the steps that need all records: asks open questions, drops rows that are not
    /// operations, and splits values of the form `[key value]`, which Jepsen's tests write.
    pub(super) fn finish(&mut self) -> ParseResult<()> {
        self.zeros.confirm_times(&self.records, &self.files)?;
        if let Some(place) = self.first_unclear {
            self.unclear.sort_unstable();
            return ambiguity::ask_operations(place, &self.unclear);
        }
        // If any record has a client, every operation needs one.
        if self.records.iter().any(|it| it.client.is_some()) {
            let is_other = |it: &mut OpRecord| it.client.is_none() && !is_known(&it.f);
            for other in self.records.extract_if(.., is_other) {
                self.remarks.add(Remark::NoOperation, other.place.line);
            }
            self.zeros.fill_clients(&mut self.records);
            if let Some(nobodys) = self.records.iter().find(|it| it.client.is_none()) {
                let shown = "a whole number, a name or nemesis";
                return Err(missing_field(nobodys.place, "process", shown));
            }
        }
        if self.records.is_empty()
            && let Some(error) = self.first_row_error.take()
        {
            return Err(error);
        }

        // In a bank's table, a read may have a column for each account.
        accounts::fill_balances(&mut self.records);
        self.decisions.is_jepsens = self.is_jepsens;
        if !self.decisions.has_tuples {
            self.decisions.has_tuples = keys::split_tuples(&mut self.records);
        }
        // Maelstrom's workload `echo` records whole replies. Keep only their payloads.
        jepsen::unwrap_echoes(&mut self.records);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_has_many_names() {
        for (name, expected) in [
            ("clientId", Some(Field::Client)),
            ("Client ID", Some(Field::Client)),
            ("start_time", Some(Field::Start)),
            ("return", Some(Field::End)),
            ("HTTP-Status", Some(Field::Status(StatusKind::Http))),
            ("ts_ms", Some(Field::Time)),
            ("flood", None),
        ] {
            assert_eq!(Field::named(name), expected, "{name}");
        }
    }
}
