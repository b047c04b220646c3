//! Decides which of the *ignored fields* of an imported log are harmless. These are the fields for
//! which `tribunal verify` has found no use, mostly because it does not know their names.
//!
//! Ignoring a field can give a wrong verdict. If `tenant` is really a part of the key, two objects
//! are checked as one. If `rev` is the version that a write expects, a write that should have
//! failed goes unnoticed. But most fields only describe an operation, and their values show that.
//! This file recognises these harmless patterns:
//!
//! | pattern | example |
//! |---|---|
//! | one value for all operations of the same name | `"http_method":"PUT"` |
//! | one value for each client, or for each key | `"region":"eu"` |
//! | an id | `"trace":"4bf92f35"` |
//! | a clock: it grows with time | `"seq":17` |
//! | a duration | `"rtt":0.8` |
//!
//! For a field without such a pattern, [`questions`] proposes meanings. `verify` tries each, and
//! asks the user if one changes the verdict. [`options`] handles names such as `ttl`, which are
//! suspicious whatever their values are.
//!
//! The parts of this file, in order:
//!
//! 1. A `Column` collects the values of one ignored field from the *records*, the rows of the log.
//! 2. A `CompletedOp` joins the records of one successful operation. Only these count as evidence.
//! 3. A `FieldProfile` pairs a column's values with their operations. Its method `pattern` tests
//!    the rows of the table.

mod options;
mod questions;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::Hash;

pub(super) use self::options::expiry_question;
pub(super) use self::questions::add_questions;
use super::ambiguity::abbreviate;
use super::fields::RecordPart::{Begin, End, Whole};
use super::fields::{OpRecord, is_cas};
use super::pairs::PairedRecords;
use super::times::{RawTime, parse_time};
use crate::escape::in_line;
use crate::objects::is_query;
use crate::{Kind, Value, synonyms};

/// The values of one ignored field, without its nils.
#[derive(Default)]
pub(super) struct Column<'a> {
    pub(super) name: &'a str,
    /// Each value with the position of its record or operation, in the list that the column came
    /// from.
    pub(super) cells: Vec<(usize, &'a Value)>,
    /// The distinct values.
    pub(super) values: BTreeSet<&'a Value>,
}

/// The ignored fields of records, in the order of the file.
pub(super) fn columns(records: &[OpRecord]) -> Vec<Column<'_>> {
    gather(records.iter().enumerate())
}

/// Returns a column for each ignored field. Each record comes with the position that its cells get.
/// An invocation and its completion may come in a row with the same position. If both have the
/// field, the completion's value replaces the other.
fn gather<'a>(records: impl Iterator<Item = (usize, &'a OpRecord)>) -> Vec<Column<'a>> {
    let (mut columns, mut index_by_name) = (Vec::<Column>::new(), HashMap::new());
    for (at, record) in records {
        for (name, value) in &record.extras().ignored {
            // A new name gets a new column at the end.
            let index = *index_by_name.entry(name).or_insert(columns.len());
            columns.resize_with(index_by_name.len(), Column::default);
            let column = &mut columns[index];
            column.name = name;
            if *value != Value::Null {
                column.cells.pop_if(|(last, _)| *last == at);
                column.cells.push((at, value));
            }
        }
    }
    for column in &mut columns {
        column.values = column.cells.iter().map(|(_, value)| *value).collect();
    }
    columns
}

impl Column<'_> {
    /// Returns true if some value occurs more than once.
    pub(super) fn repeats(&self) -> bool {
        self.values.len() < self.cells.len()
    }

    /// Returns true if all values could name something, such as a client or a tenant: they are
    /// texts or whole numbers.
    pub(super) fn has_names(&self) -> bool {
        self.all(|it| matches!(it, Value::Text(_) | Value::Int(_)))
    }

    pub(super) fn describe(&self) -> String {
        let sample = abbreviate(self.cells[0].1);
        format!("`{}` (such as {sample})", in_line(self.name))
    }

    /// Returns true if the column has values, and all of them pass the test.
    fn all(&self, is: impl Fn(&Value) -> bool) -> bool {
        !self.values.is_empty() && self.values.iter().all(|it| is(it))
    }

    /// Returns true if the name ends with a unit of time, like `wait_ms`.
    fn has_unit(&self) -> bool {
        let mut words = self.name.rsplit(|it: char| !it.is_lowercase());
        let last = words.find(|it| !it.is_empty());
        last.is_some_and(|it| synonyms::meaning("unit", it).is_some())
    }
}

/// An operation that took effect.
struct CompletedOp<'a> {
    /// The record of the invocation. If one record holds the whole operation, `end` is the same
    /// record.
    begin: &'a OpRecord,
    end: &'a OpRecord,
    /// The times of the start and the end, or their positions in the file.
    span: [RawTime; 2],
    /// True if the operation returns a value that it found, as a read does. The others are
    /// *updates*.
    is_query: bool,
}

/// Returns the operations that succeeded, in the order of their last records.
fn completed_ops(pairs: &PairedRecords) -> Vec<CompletedOp<'_>> {
    let records = &pairs.records;
    // The time of a record is in its field `begin`, even if the record is a completion. Only the
    // record of a whole operation has a second time, in `end`.
    let time_of = |record: &OpRecord| record.begin;
    let has_times = records.iter().all(|it| time_of(it).is_some());

    let op_ending_at = |end_at: usize| {
        let begin_at = pairs.begins[end_at]?;
        let (begin, end) = (&records[begin_at], &records[end_at]);
        let span = match end.part {
            Begin => return None,
            End if !has_times => [begin_at as RawTime, end_at as RawTime],
            End => [time_of(begin)?, time_of(end)?],
            Whole => [time_of(end)?, end.end.or(time_of(end))?],
        };
        (end.kind == Some(Kind::Ok)).then(|| CompletedOp {
            begin,
            end,
            span,
            is_query: is_query(&begin.f),
        })
    };
    (0..records.len()).filter_map(op_ending_at).collect()
}

impl CompletedOp<'_> {
    /// Returns true for a read that found nothing.
    fn is_miss(&self) -> bool {
        self.is_query && self.end.result() == Some(&Value::Null)
    }

    /// Returns the value that an update wrote. For a cas, that is its new value.
    fn written(&self) -> Option<&Value> {
        match self.begin.value.as_ref().filter(|_| !self.is_query)? {
            Value::List(both) if is_cas(&self.begin.f) => both.last(),
            value => Some(value),
        }
    }
}

/// The pattern in the values of a field. The first two are harmless. They are told apart because
/// `questions` still has a few doubts about each, such as that a descriptive field is a tenant.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FieldPattern {
    /// One value for all operations of the same name.
    Label,
    /// A property of the client or the key, an id, a clock or a duration.
    Descriptive,
    /// None of the harmless patterns.
    Unexplained,
}

/// An ignored field with the operations that have it.
struct FieldProfile<'a> {
    column: &'a Column<'a>,
    ops: &'a [CompletedOp<'a>],
    /// True if the operations of each name have the field always or never: for example, all writes
    /// and no reads. Reads that found nothing may lack it, here and for `is_everywhere`.
    is_always_or_never: bool,
    /// True if all operations have the field.
    is_everywhere: bool,
    /// True if at least one update has the field.
    is_on_updates: bool,
    /// True if at least one query has the field.
    is_on_queries: bool,
}

type OpCounts<'a> = HashMap<&'a str, usize>;

impl<'a> FieldProfile<'a> {
    /// Profiles a column. `counts` has the number of operations of each name, without reads that
    /// found nothing.
    fn new(column: &'a Column<'a>, ops: &'a [CompletedOp<'a>], counts: &OpCounts) -> Self {
        let carriers = || column.cells.iter().map(|(at, _)| &ops[*at]);
        let carrier_counts = count_by_name(carriers());
        let is_always_or_never = carrier_counts
            .iter()
            .all(|(f, count)| counts.get(f) == Some(count));
        FieldProfile {
            column,
            ops,
            is_always_or_never,
            is_everywhere: is_always_or_never && carrier_counts.len() == counts.len(),
            is_on_updates: carriers().any(|it| !it.is_query),
            is_on_queries: carriers().any(|it| it.is_query),
        }
    }

    /// Returns each operation that has the field, with its value.
    fn cells(&self) -> impl Iterator<Item = (&'a CompletedOp<'a>, &'a Value)> + Clone {
        let cells = self.column.cells.iter();
        cells.map(|(at, value)| (&self.ops[*at], *value))
    }

    /// Classifies the field.
    ///
    /// A field that only one of many operations has is trivially constant, which is no evidence. So
    /// it counts as a `Label` only with `may_be_label_if_single`. Under a valid verdict, the
    /// caller sets that for a part of a response, which cannot be a condition of the call.
    fn pattern(&self, may_be_label_if_single: bool) -> FieldPattern {
        let has_enough_evidence =
            self.column.cells.len() > 1 || self.ops.len() == 1 || may_be_label_if_single;
        let is_constant_per_name = || self.constant_in(|it| &it.f).is_some();
        if self.is_always_or_never && has_enough_evidence && is_constant_per_name() {
            FieldPattern::Label
        } else if self.is_per_client_or_key()
            || self.is_id()
            || self.is_clock()
            || self.is_duration()
        {
            FieldPattern::Descriptive
        } else {
            FieldPattern::Unexplained
        }
    }

    /// Groups the operations by `group`, such as their client. If the field has a single value
    /// within each group, returns the number of groups.
    fn constant_in<K: Eq + Hash>(&self, group: impl Fn(&'a OpRecord) -> K) -> Option<usize> {
        let mut values = HashMap::new();
        let mut cells = self.cells();
        let is_constant =
            cells.all(|(op, value)| *values.entry(group(op.begin)).or_insert(value) == value);
        is_constant.then_some(values.len())
    }

    /// Returns true if the field only holds yes and no, which fit any pattern by chance.
    fn is_switch(&self) -> bool {
        let is_yes_or_no = |it: &Value| matches!(it, Value::Bool(_) | Value::Int(0 | 1));
        self.column.all(is_yes_or_no)
    }

    /// Returns true if the field has one value for each client, or one for each key.
    fn is_per_client_or_key(&self) -> bool {
        /// Yes and no easily fit a client or a key by chance, so each must occur this many times.
        const YES_OR_NO_COUNT_MIN: usize = 4;

        // With one operation in each group, any field would be constant. So there must be fewer
        // groups than operations.
        let is_telling =
            |groups: Option<usize>| groups.is_some_and(|it| it < self.column.cells.len());
        let is_per_client = || is_telling(self.constant_in(|it| it.client));
        let is_per_key = || is_telling(self.constant_in(|it| &it.key));

        let is_common =
            |value| self.cells().filter(|it| it.1 == value).count() >= YES_OR_NO_COUNT_MIN;
        let may_be_chance =
            || self.is_switch() && !self.column.values.iter().copied().all(is_common);
        self.is_everywhere && (is_per_client() || is_per_key()) && !may_be_chance()
    }

    /// Returns true if the field looks like an id: nearly every operation has its own value.
    fn is_id(&self) -> bool {
        /// The number of values from which distinct words are more likely ids than names of
        /// tenants.
        const MANY_VALUES: usize = 8;
        /// The number of bytes from which a value looks like a generated id, such as a UUID.
        const LONG_ID_BYTES: usize = 8;

        let (distinct, total) = (self.column.values.len(), self.column.cells.len());
        if !self.is_everywhere {
            // A field that only some kinds of operation have needs stronger evidence: all its
            // values are long and distinct. A time that only reads have is no id, because it may
            // say which state they ask for.
            let is_long_id = |it: &Value| {
                it.to_text().len() >= LONG_ID_BYTES
                    && (self.is_on_updates || parse_time(it).is_none())
            };
            return self.is_always_or_never
                && distinct == total
                && total > 1
                && self.column.all(is_long_id);
        }

        // Allow a tenth of the values to repeat, as measurements do now and then.
        let are_distinct = distinct * 10 >= total * 9;
        // In a short log, distinct words such as `acme` and `globex` may be tenants, which matter.
        // But if no field names the clients, the words are probably their names, which are harmless
        // too.
        let has_no_clients = self.ops[0].begin.client.is_none();
        let has_digits = |it: &Value| it.to_text().contains(char::is_numeric);
        let may_be_tenants = total < MANY_VALUES && !has_no_clients && !self.column.all(has_digits);
        are_distinct && !self.is_switch() && !may_be_tenants
    }

    /// Returns true if two updates of one key have the same value in this field.
    fn is_reused(&self) -> bool {
        let mut seen = HashSet::new();
        let mut updates = self.cells().filter(|(op, _)| !op.is_query);
        !updates.all(|(op, value)| seen.insert((&op.begin.key, value)))
    }

    /// Returns true if no operation has a smaller value than one of its group that ended before it
    /// began. At least one such pair must exist.
    fn grows_in<K: Eq + Hash>(&self, group: impl Fn(&'a OpRecord) -> K) -> bool {
        let mut events = Vec::new();
        for (op, value) in self.cells() {
            let Some(number) = parse_time(value) else {
                return false;
            };
            // The boolean is true for the end of the operation.
            events.push((op.span[0], false, number, op));
            events.push((op.span[1], true, number, op));
        }
        events.sort_unstable_by_key(|(time, is_end, ..)| (*time, *is_end));

        // For each group, the highest value among the operations that have ended so far.
        let mut highest_ended: HashMap<K, RawTime> = HashMap::new();
        let mut has_compared = false;
        for (_, is_end, number, op) in events {
            let op_group = group(op.begin);
            if is_end {
                let highest = highest_ended.entry(op_group).or_insert(number);
                *highest = number.max(*highest);
            } else if let Some(&highest) = highest_ended.get(&op_group) {
                if number < highest {
                    return false;
                }
                has_compared = true;
            }
        }
        has_compared
    }

    /// Returns true if the field grows with time for each key or each client, like a clock or a
    /// revision. A time that only reads have does not count, because it may say which state they
    /// ask for.
    fn is_clock(&self) -> bool {
        // A version that updates expect grows too, but it is not harmless. Its sign is that only
        // updates have it, and that two of them compete for the same value.
        let may_be_expected_version = || !self.is_on_queries && self.is_reused();
        let grows_per_client = || self.is_everywhere && self.grows_in(|it| it.client);
        self.is_always_or_never
            && self.is_on_updates
            && !self.is_switch()
            && !may_be_expected_version()
            && (self.grows_in(|it| &it.key) || grows_per_client())
    }

    /// Returns true if the field has a unit of time, or is larger for operations that took longer.
    fn is_duration(&self) -> bool {
        let took =
            |(op, value): (&CompletedOp, _)| Some((op.span[1] - op.span[0], parse_time(value)?));
        let Some(all) = self.cells().map(took).collect::<Option<Vec<_>>>() else {
            return false;
        };
        // Count how often the field and the elapsed time move in the same direction between
        // neighbours.
        let (mut agreement, mut steps) = (0, 0);
        for both in all.windows(2) {
            let ((elapsed, field), (next_elapsed, next_field)) = (both[0], both[1]);
            let trend = (next_elapsed - elapsed).signum() * (next_field - field).signum();
            (agreement, steps) = (agreement + trend, steps + trend.abs());
        }
        // With at least 3 steps, the agreements must outnumber the disagreements by 70 % of the
        // steps.
        let follows_elapsed_time = steps >= 3 && agreement * 10 >= steps * 7;
        self.is_everywhere && (self.column.has_unit() || follows_elapsed_time)
    }
}

/// Counts the operations of each name, without the reads that found nothing.
fn count_by_name<'a>(ops: impl Iterator<Item = &'a CompletedOp<'a>>) -> OpCounts<'a> {
    let mut counts = HashMap::new();
    for op in ops.filter(|it| !it.is_miss()) {
        *counts.entry(&*op.begin.f).or_default() += 1;
    }
    counts
}
