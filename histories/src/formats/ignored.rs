//! Fields that had no effect on how a file was read, and the patterns that make them harmless.
//!
//! A field is harmless if its values show that it only describes an operation: it is the same for
//! each operation, client or key, it is an id, or it follows a clock. Any other field leads to
//! [`questions`], and so does one that is named like one of the [`options`].
//!
//! A duration such as `rtt` is harmless too, and so is a field of a Jepsen history that appears only on
//! completions, such as `:retries`.

mod options;
mod questions;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::Hash;

pub(super) use self::options::expiry_question;
pub(super) use self::questions::add_questions;
use super::ambiguity::abbreviate;
use super::fields::RecordPart::{Begin, End};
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
    /// Each value with the number of its record or operation.
    pub(super) cells: Vec<(usize, &'a Value)>,
    pub(super) values: BTreeSet<&'a Value>,
}

/// The ignored fields of records, in the order of the file.
pub(super) fn columns(records: &[OpRecord]) -> Vec<Column<'_>> {
    gather(records.iter().enumerate())
}

/// The ignored fields of numbered records. Of two records with the same number, the later counts.
fn gather<'a>(records: impl Iterator<Item = (usize, &'a OpRecord)>) -> Vec<Column<'a>> {
    let (mut columns, mut numbers) = (Vec::<Column>::new(), HashMap::new());
    for (at, record) in records {
        for (name, value) in &record.extras().ignored {
            let number = *numbers.entry(name).or_insert(columns.len());
            columns.resize_with(numbers.len(), Column::default);
            let column = &mut columns[number];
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
    begin: &'a OpRecord,
    end: &'a OpRecord,
    /// The times of the start and the end, or their positions in the file.
    span: [RawTime; 2],
    is_query: bool,
}

fn completed_ops(pairs: &PairedRecords) -> Vec<CompletedOp<'_>> {
    let records = &pairs.records;
    let has_times = records.iter().all(|it| it.begin.is_some());
    let completed = |at: usize| {
        let begun = pairs.begins[at]?;
        let (begin, end) = (&records[begun], &records[at]);
        let span = match end.part {
            Begin => return None,
            End if !has_times => [begun as RawTime, at as RawTime],
            End => [begin.begin?, end.begin?],
            _ => [end.begin?, end.end.or(end.begin)?],
        };
        (end.kind == Some(Kind::Ok)).then(|| CompletedOp {
            begin,
            end,
            span,
            is_query: is_query(&begin.f),
        })
    };
    (0..records.len()).filter_map(completed).collect()
}

impl CompletedOp<'_> {
    /// Returns true for a read that found nothing.
    fn is_miss(&self) -> bool {
        self.is_query && self.end.result() == Some(&Value::Null)
    }

    fn written(&self) -> Option<&Value> {
        match self.begin.value.as_ref().filter(|_| !self.is_query)? {
            Value::List(both) if is_cas(&self.begin.f) => both.last(),
            value => Some(value),
        }
    }
}

/// The pattern in the values of a field.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FieldPattern {
    /// One value for all operations of the same name.
    Label,
    /// A property of the client or the key, an id, a clock or a duration.
    Descriptive,
    Unexplained,
}

/// An ignored field with the operations that have it.
struct FieldProfile<'a> {
    column: &'a Column<'a>,
    ops: &'a [CompletedOp<'a>],
    /// True if the operations of each name have the field always or never. `is_everywhere` is true
    /// if all have it. Reads that found nothing may lack it.
    is_regular: bool,
    is_everywhere: bool,
    is_on_updates: bool,
    is_on_queries: bool,
}

type OpCounts<'a> = HashMap<&'a str, usize>;

impl<'a> FieldProfile<'a> {
    /// Profiles a column. `counts` has the number of operations of each name, without reads that
    /// found nothing.
    fn new(column: &'a Column<'a>, ops: &'a [CompletedOp<'a>], counts: &OpCounts) -> Self {
        let carriers = || column.cells.iter().map(|(at, _)| &ops[*at]);
        let own = count_by_name(carriers());
        let is_regular = own.iter().all(|(f, count)| counts.get(f) == Some(count));
        FieldProfile {
            column,
            ops,
            is_regular,
            is_everywhere: is_regular && own.len() == counts.len(),
            is_on_updates: carriers().any(|it| !it.is_query),
            is_on_queries: carriers().any(|it| it.is_query),
        }
    }

    fn cells(&self) -> impl Iterator<Item = (&'a CompletedOp<'a>, &'a Value)> + Clone {
        let cells = self.column.cells.iter();
        cells.map(|(at, value)| (&self.ops[*at], *value))
    }

    /// Classifies the field. If only one operation has the field, that shows no pattern, unless
    /// `is_one_enough`. The caller sets that for the field of a response, when the verdict is
    /// valid.
    fn pattern(&self, is_one_enough: bool) -> FieldPattern {
        let is_repeated = self.column.cells.len() > 1 || self.ops.len() == 1 || is_one_enough;
        if self.is_regular && is_repeated && self.constant_in(|it| &it.f).is_some() {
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

    /// Returns the number of groups of operations, if the field has one value in each.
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

    /// Returns true if the field is constant for each client or for each key, and some of them
    /// repeat.
    fn is_per_client_or_key(&self) -> bool {
        let repeats = |groups: Option<usize>| groups.is_some_and(|it| it < self.column.cells.len());
        // Yes and no easily fit a client or a key by chance, so each must occur several times.
        let is_common = |value| self.cells().filter(|it| it.1 == value).count() >= 4;
        self.is_everywhere
            && (repeats(self.constant_in(|it| it.client))
                || repeats(self.constant_in(|it| &it.key)))
            && (!self.is_switch() || self.column.values.iter().copied().all(is_common))
    }

    /// Returns true if the field looks like an id: nearly every operation has its own value.
    fn is_id(&self) -> bool {
        let (different, all) = (self.column.values.len(), self.column.cells.len());
        // Fewer than 8 different words may be names of tenants rather than ids. They still count as
        // ids if they have digits. They also do if no field names the clients, because they may
        // then be the clients' names.
        let has_no_clients = self.ops[0].begin.client.is_none();
        let has_digits = |it: &Value| it.to_text().contains(char::is_numeric);
        let are_ids = all >= 8 || has_no_clients || self.column.all(has_digits);
        // A field that only some kinds of operation have counts as an id only if its values are
        // long, like UUIDs. A time that only reads have is no id: it may say which state they ask
        // for.
        let is_long = |it: &Value| {
            it.to_text().len() >= 8 && (self.is_on_updates || parse_time(it).is_none())
        };
        match self.is_everywhere {
            // Allow a tenth of the values to repeat, as measurements do now and then.
            true => different * 10 >= all * 9 && !self.is_switch() && are_ids,
            false => self.is_regular && different == all && all > 1 && self.column.all(is_long),
        }
    }

    /// Returns true if two updates of a key have the same value, as if they expected the same
    /// version.
    fn is_reused(&self) -> bool {
        let (mut seen, mut updates) = (HashSet::new(), self.cells().filter(|it| !it.0.is_query));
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
        let (mut highest, mut is_compared) = (HashMap::new(), false);
        let grows = events.into_iter().all(|(_, is_end, number, op)| {
            let highest = highest.entry(group(op.begin)).or_insert(None);
            *highest = (*highest).max(is_end.then_some(number));
            is_compared |= !is_end && highest.is_some();
            is_end || *highest <= Some(number)
        });
        grows && is_compared
    }

    /// Returns true if the field grows with time for each key or each client, like a clock or a
    /// revision.
    fn is_clock(&self) -> bool {
        self.is_regular
            && self.is_on_updates
            && !self.is_switch()
            // If only updates have the field, and two of them share a value, it may be a version
            // that they expected.
            && (self.is_on_queries || !self.is_reused())
            && (self.grows_in(|it| &it.key) || self.is_everywhere && self.grows_in(|it| it.client))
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
            let trend = (both[1].0 - both[0].0).signum() * (both[1].1 - both[0].1).signum();
            (agreement, steps) = (agreement + trend, steps + trend.abs());
        }
        // With at least 3 steps, the agreements must outnumber the disagreements by 70 % of the
        // steps.
        self.is_everywhere && (self.column.has_unit() || steps >= 3 && agreement * 10 >= steps * 7)
    }
}

fn count_by_name<'a>(ops: impl Iterator<Item = &'a CompletedOp<'a>>) -> OpCounts<'a> {
    let mut counts = HashMap::new();
    for op in ops.filter(|it| !it.is_miss()) {
        *counts.entry(&*op.begin.f).or_default() += 1;
    }
    counts
}
