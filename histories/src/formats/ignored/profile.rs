//! Recognises the harmless fields among those that the import of a log has ignored. Most such
//! fields only describe an operation, and their values show that:
//!
//! | pattern | example | `FieldPattern` |
//! |---|---|---|
//! | one value for all operations of the same name | `"http_method":"PUT"` | `Label` |
//! | one value for each client, or for each key | `"region":"eu"` | `Descriptive` |
//! | an id | `"trace":"4bf92f35"` | `Descriptive` |
//! | a clock: it grows with time | `"seq":17` | `Descriptive` |
//! | a duration | `"rtt":0.8` | `Descriptive` |
//!
//! Only operations that succeeded count. A *query* returns a value that it found, as a read does.
//! All other operations are *updates*.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use super::{Column, CompletedOp};
use crate::Value;
use crate::formats::fields::OpRecord;
use crate::formats::times::{RawTime, parse_time};

/// The pattern in the values of a field. The first two are probably harmless, but leave different
/// doubts: a label may be a parameter such as `"peek":true`, and a descriptive field may be a
/// tenant.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FieldPattern {
    /// One value for all operations of the same name.
    Label,
    /// A property of the client or the key, an id, a clock or a duration.
    Descriptive,
    /// None of the harmless patterns.
    Unexplained,
}

/// An ignored field with the operations that have it.
pub(super) struct FieldProfile<'a> {
    /// The field's values, each with the position of its operation in `ops`.
    pub(super) column: &'a Column<'a>,
    ops: &'a [CompletedOp<'a>],
    /// True if the operations of each name have the field always or never: for example, all writes
    /// and no reads. Reads that found nothing may lack it, here and for `is_everywhere`.
    is_always_or_never: bool,
    /// True if all operations have the field.
    pub(super) is_everywhere: bool,
    /// True if at least one update has the field.
    pub(super) is_on_updates: bool,
    /// True if at least one query has the field.
    pub(super) is_on_queries: bool,
}

type OpCounts<'a> = HashMap<&'a str, usize>;

impl<'a> FieldProfile<'a> {
    /// Profiles a column. `counts` has the number of operations of each name, without reads that
    /// found nothing.
    pub(super) fn new(
        column: &'a Column<'a>,
        ops: &'a [CompletedOp<'a>],
        counts: &OpCounts,
    ) -> Self {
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
    pub(super) fn cells(&self) -> impl Iterator<Item = (&'a CompletedOp<'a>, &'a Value)> + Clone {
        let cells = self.column.cells.iter();
        cells.map(|(at, value)| (&self.ops[*at], *value))
    }

    pub(super) fn pattern(&self) -> FieldPattern {
        // A field that only one of many operations has is trivially constant, which is no evidence.
        let has_enough_evidence = self.column.cells.len() > 1 || self.ops.len() == 1;
        if has_enough_evidence && self.is_constant_per_name() {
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

    /// Returns true if all operations of each name have the same value, or all lack the field.
    pub(super) fn is_constant_per_name(&self) -> bool {
        self.is_always_or_never && self.constant_in(|it| &it.f).is_some()
    }

    /// Groups the operations by `group`, such as their client. If the field has a single value
    /// within each group, returns the number of groups.
    pub(super) fn constant_in<K: Eq + Hash>(
        &self,
        group: impl Fn(&'a OpRecord) -> K,
    ) -> Option<usize> {
        let mut values = HashMap::new();
        let mut cells = self.cells();
        let is_constant =
            cells.all(|(op, value)| *values.entry(group(op.invocation)).or_insert(value) == value);
        is_constant.then_some(values.len())
    }

    /// Returns true if the field only holds yes and no, which fit any pattern by chance.
    pub(super) fn is_switch(&self) -> bool {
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
            // ask for the state at that time, as `as_of` does.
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
        let has_no_clients = self.ops[0].invocation.client.is_none();
        let has_digits = |it: &Value| it.to_text().contains(char::is_numeric);
        let may_be_tenants = total < MANY_VALUES && !has_no_clients && !self.column.all(has_digits);
        are_distinct && !self.is_switch() && !may_be_tenants
    }

    /// Returns true if two updates of one key have the same value in this field.
    pub(super) fn is_reused(&self) -> bool {
        let mut seen = HashSet::new();
        let mut updates = self.cells().filter(|(op, _)| !op.is_query);
        !updates.all(|(op, value)| seen.insert((&op.invocation.key, value)))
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
            events.push((op.start, false, number, op));
            events.push((op.end, true, number, op));
        }
        events.sort_unstable_by_key(|(time, is_end, ..)| (*time, *is_end));

        // For each group, the highest value among the operations that have ended so far.
        let mut highest_ended: HashMap<K, RawTime> = HashMap::new();
        let mut has_compared = false;
        for (_, is_end, number, op) in events {
            let op_group = group(op.invocation);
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
    /// revision. As in `is_id`, a time that only reads have does not count.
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
        let took = |(op, value): (&CompletedOp, _)| Some((op.end - op.start, parse_time(value)?));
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
pub(super) fn count_by_name<'a>(ops: impl Iterator<Item = &'a CompletedOp<'a>>) -> OpCounts<'a> {
    let mut counts = HashMap::new();
    for op in ops.filter(|it| !it.is_miss()) {
        *counts.entry(&*op.invocation.f).or_default() += 1;
    }
    counts
}
