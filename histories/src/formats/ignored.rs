//! Fields that had no effect on how a file was read. Each must be harmless, or it is a question.
//!
//! A field is harmless if its values show that it only describes an operation: it is the same for
//! each operation, client or key, it is an id, or it follows a clock. Any other field may be a part
//! of the key, an amount, a condition, an expiry, or a sign that the call never happened.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::Hash;

use super::ambiguity::{field_flags, truncate};
use super::fields::RecordPart::{Begin, End};
use super::fields::{OpRecord, is_cas, micro_name};
use super::outcome::{Meanings, is_count};
use super::pairs::PairedRecords;
use super::times::{RawTime, parse_time};
use crate::escape::{in_line, shell_flag};
use crate::objects::{KV, canonical_name, is_query};
use crate::{History, Kind, OpenQuestion, Value, synonyms};

/// The most fields that are described or tried, and the most values of a field that are tried one by one.
const FIELDS_MAX: usize = 16;
const VALUES_MAX: usize = 8;

/// An ignored field, without its nils.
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
            let number = *numbers.entry(name).or_insert_with(|| {
                let (cells, values) = Default::default();
                columns.push(Column {
                    name,
                    cells,
                    values,
                });
                columns.len() - 1
            });
            if *value != Value::Null {
                columns[number].cells.pop_if(|(last, _)| *last == at);
                columns[number].cells.push((at, value));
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

    pub(super) fn has_names(&self) -> bool {
        self.all(|it| matches!(it, Value::Text(_) | Value::Int(_)))
    }

    pub(super) fn describe(&self) -> String {
        let sample = self.cells[0].1.to_string();
        format!("`{}` (such as {})", in_line(self.name), truncate(&sample))
    }

    fn all(&self, is: impl Fn(&Value) -> bool) -> bool {
        !self.values.is_empty() && self.values.iter().all(|it| is(it))
    }

    /// Whether the name ends with a unit of time, like `wait_ms`.
    fn has_unit(&self) -> bool {
        let mut words = self.name.rsplit(|it: char| !it.is_lowercase());
        words
            .find(|it| !it.is_empty())
            .is_some_and(|it| synonyms::meaning("unit", it).is_some())
    }
}

/// An operation that took effect.
struct CompletedOp<'a> {
    begin: &'a OpRecord,
    end: &'a OpRecord,
    /// The times of both, or their positions in the file.
    span: [RawTime; 2],
    is_query: bool,
}

impl CompletedOp<'_> {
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

/// What the operations of a file have, which limits the meanings of its fields.
struct FileFacts<'a> {
    written: HashSet<&'a Value>,
    has_keys: bool,
    has_misses: bool,
}

/// An ignored field with the operations that have it.
struct FieldProfile<'a> {
    column: &'a Column<'a>,
    ops: &'a [CompletedOp<'a>],
    /// Whether operations of each name have it always or never, and whether all have it. Reads that
    /// found nothing may lack it.
    is_regular: bool,
    is_everywhere: bool,
    is_on_updates: bool,
    is_on_queries: bool,
}

impl<'a> FieldProfile<'a> {
    /// `counts` has the number of operations of each name, without reads that found nothing.
    fn new(
        column: &'a Column<'a>,
        ops: &'a [CompletedOp<'a>],
        counts: &HashMap<&str, usize>,
    ) -> Self {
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
        self.column
            .cells
            .iter()
            .map(|(at, value)| (&self.ops[*at], *value))
    }

    /// The number of groups of operations, if the field has one value in each.
    fn constant_in<K: Eq + Hash>(&self, group: impl Fn(&'a OpRecord) -> K) -> Option<usize> {
        let mut values = HashMap::new();
        let mut cells = self.cells();
        let is_constant =
            cells.all(|(op, value)| *values.entry(group(op.begin)).or_insert(value) == value);
        is_constant.then_some(values.len())
    }

    /// A single value shows nothing, unless `is_one_enough`.
    fn is_per_operation(&self, is_one_enough: bool) -> bool {
        let is_repeated = self.column.cells.len() > 1 || self.ops.len() == 1 || is_one_enough;
        self.is_regular && is_repeated && self.constant_in(|it| &it.f).is_some()
    }

    /// Whether it is constant, but looks like an option of some operations: `shared: true`, `ttl: 9`.
    fn is_option(&self) -> bool {
        let is_number = |it: &Value| parse_time(it).is_some_and(|number| number != 0);
        let is_limit = !self.is_on_queries && (!self.is_everywhere || self.column.has_unit());
        self.is_on_updates != self.is_on_queries && self.column.all(|it| *it == Value::Bool(true))
            || is_limit && self.column.all(is_number)
    }

    /// Whether it only holds yes and no, which fit any pattern by chance.
    fn is_switch(&self) -> bool {
        self.column
            .all(|it| matches!(it, Value::Bool(_) | Value::Int(0 | 1)))
    }

    fn is_per_client_or_key(&self) -> bool {
        let groups = [
            self.constant_in(|it| it.client),
            self.constant_in(|it| &it.key),
        ];
        let is_common = |value| self.cells().filter(|it| it.1 == value).count() >= 4;
        let is_shown = groups
            .iter()
            .flatten()
            .any(|it| *it < self.column.cells.len());
        self.is_everywhere
            && is_shown
            && (!self.is_switch() || self.column.values.iter().copied().all(is_common))
    }

    fn is_id(&self) -> bool {
        let (different, all) = (self.column.values.len(), self.column.cells.len());
        // A few words may be names of tenants, or of clients if no field names those.
        let has_no_clients = self.ops[0].begin.client.is_none();
        let are_ids = all >= 8
            || has_no_clients
            || self
                .column
                .all(|it| it.to_text().contains(char::is_numeric));
        // A time that only reads have may say which state they ask for.
        let is_long = |it: &Value| {
            it.to_text().len() >= 8 && (self.is_on_updates || parse_time(it).is_none())
        };
        match self.is_everywhere {
            // Measurements repeat now and then.
            true => different * 10 >= all * 9 && !self.is_switch() && are_ids,
            false => self.is_regular && different == all && all > 1 && self.column.all(is_long),
        }
    }

    /// Whether two updates of a key have the same value, as if they expected the same version.
    fn is_reused(&self) -> bool {
        let (mut seen, mut updates) = (HashSet::new(), self.cells().filter(|it| !it.0.is_query));
        !updates.all(|(op, value)| seen.insert((&op.begin.key, value)))
    }

    /// Whether an operation never has less than one of its group that ended before it began.
    fn grows_in<K: Eq + Hash>(&self, group: impl Fn(&'a OpRecord) -> K) -> bool {
        let mut events = Vec::new();
        for (op, value) in self.cells() {
            let Some(number) = parse_time(value) else {
                return false;
            };
            events.extend([
                (op.span[0], false, number, op),
                (op.span[1], true, number, op),
            ]);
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

    fn is_clock(&self) -> bool {
        let may_be = self.is_regular
            && self.is_on_updates
            && !self.is_switch()
            && (self.is_on_queries || !self.is_reused());
        may_be
            && (self.grows_in(|it| &it.key) || self.is_everywhere && self.grows_in(|it| it.client))
    }

    /// Whether it is larger for operations that took longer.
    fn is_duration(&self) -> bool {
        let took =
            |(op, value): (&CompletedOp, _)| Some((op.span[1] - op.span[0], parse_time(value)?));
        let Some(all) = self.cells().map(took).collect::<Option<Vec<_>>>() else {
            return false;
        };
        let trends = all
            .windows(2)
            .map(|it| (it[1].0 - it[0].0).signum() * (it[1].1 - it[0].1).signum());
        let (agreement, steps) =
            trends.fold((0, 0), |(sum, steps), it| (sum + it, steps + it.abs()));
        self.is_everywhere && (self.column.has_unit() || steps >= 3 && agreement * 10 >= steps * 7)
    }

    /// Whether every value that was read was also written with the same value of this field; `None`
    /// if no read shows it.
    fn keeps_data_apart(&self) -> Option<bool> {
        let mut writers: HashMap<_, HashSet<&Value>> = HashMap::new();
        for (op, field) in self.cells() {
            writers
                .entry((&op.begin.key, op.written()))
                .or_default()
                .insert(field);
        }
        let reads = self.cells().filter(|(op, _)| op.is_query && !op.is_miss());
        let is_own = |(op, field): (&CompletedOp, _)| {
            Some(
                writers
                    .get(&(&op.begin.key, op.end.result()))?
                    .contains(field),
            )
        };
        reads.filter_map(is_own).min()
    }

    /// The meanings that may change the verdict, and whether there may be others. `None` if the field
    /// cannot change it.
    fn meanings(&self, is_valid: bool, file: &FileFacts) -> Option<(Vec<String>, bool)> {
        let (column, cells) = (self.column, || self.cells());
        let field = |meaning| field_flags([(column.name, meaning)]);
        let outcome =
            |value: &str, kind| shell_flag("--outcome", format!("{}:{value}={kind}", column.name));
        let is_answer = column.name.contains("answer");
        let is_label = self.is_per_operation(is_answer && is_valid);
        let is_open = !(is_label
            || self.is_per_client_or_key()
            || self.is_id()
            || self.is_clock()
            || self.is_duration());
        let is_write = |f: &str| f == "txn" || canonical_name(KV, f).is_some();
        let are_writes = cells().all(|(op, _)| op.is_query || is_write(&op.begin.f));
        // A deadline grows with time, and so may a priority.
        let is_later = |(op, it): (&CompletedOp, _)| {
            parse_time(it).map(|it| it / 1_000_000) > Some(op.span[0].min(100_000_000))
        };
        let is_deadline = !are_writes || cells().all(is_later);
        let is_option = (is_label || is_deadline && !is_answer && !is_open) && self.is_option();
        let updates = || cells().filter(|(op, _)| !op.is_query);
        let mut flags = Vec::new();

        let is_on_begin = |op: &CompletedOp| {
            op.begin.f != "txn"
                && op
                    .begin
                    .extras()
                    .ignored
                    .iter()
                    .any(|it| it.0 == column.name)
        };
        if !is_label
            && !is_answer
            && column.has_names()
            && column.repeats()
            && self.is_everywhere
            && cells().all(|(op, _)| is_on_begin(op))
        {
            // A tenant has several clients; another name for the client is not a part of the key.
            let is_shared = self.constant_in(|it| it.client) != Some(column.values.len());
            let is_implied = self.constant_in(|it| &it.key).is_some();
            let may_be = match file.has_keys {
                _ if is_open => true,
                true => {
                    is_shared
                        && !is_implied
                        && self.is_reused()
                        && self.keeps_data_apart() == Some(true)
                }
                false => !is_valid && self.keeps_data_apart() != Some(false),
            };
            flags.extend(may_be.then(|| field("key")));
        }
        let lacks_amount = |op: &CompletedOp| {
            let is_sum = is_count(&op.begin.f) || op.begin.f.contains("-and-");
            is_sum
                && matches!(
                    op.begin.value,
                    None | Some(Value::Null | Value::Int(-1 | 1))
                )
        };
        let is_argument = is_open || !self.is_everywhere || is_label && column.values.len() > 1;
        if is_argument
            && column.all(|it| matches!(it, Value::Int(_)))
            && cells().any(|(op, _)| lacks_amount(op))
        {
            flags.push(field("amount"));
        }
        let may_matter = if is_valid {
            is_open && self.is_on_updates
        } else {
            is_open || is_option
        };
        if !may_matter {
            return (!flags.is_empty()).then_some((flags, false));
        }

        if !self.is_on_queries && column.all(|it| file.written.contains(it)) {
            let f = &cells().next()?.0.begin.f;
            flags.extend((micro_name(f) == Some("w")).then(
                || match column.name.ends_with(".answer") {
                    true => shell_flag("--op", format!("{f}=swap")),
                    false => field("condition"),
                },
            ));
        }
        let is_no = |it: &Value| matches!(it, Value::Bool(false) | Value::Int(0));
        let refusals = column.values.iter().filter(|it| is_no(it));
        flags.extend(refusals.map(|it| outcome(&it.to_text(), "fail")));
        if is_valid {
            // Any condition may turn a write into a cas that should have failed.
            return Some((flags, true));
        }

        let may_expire = !self.is_everywhere && file.has_misses;
        flags.extend(
            (may_expire && updates().any(|it| parse_time(it.1).is_some())).then(|| field("expiry")),
        );
        // A count on an update is a version or a limit, and does not say that the update was refused.
        let is_count = column.all(|it| matches!(it, Value::Int(1..100)));
        let is_limit = is_count || is_option && !self.is_switch();
        let may_refuse = self.is_on_queries || !is_limit;
        let has_many = column.values.len() > VALUES_MAX;
        let others = column
            .values
            .iter()
            .filter(|it| may_refuse && !has_many && !is_no(it));
        flags.extend(others.map(|it| outcome(&it.to_text(), "info")));
        if may_refuse && has_many || !self.is_on_updates && column.values.len() > 1 {
            flags.push(outcome("*", "info"));
        }
        // A condition only makes writes stricter, but an option may let several clients hold a lock.
        (!are_writes || !flags.is_empty()).then_some((flags, !are_writes))
    }
}

fn count_by_name<'a>(ops: impl Iterator<Item = &'a CompletedOp<'a>>) -> HashMap<&'a str, usize> {
    let mut counts = HashMap::new();
    for op in ops.filter(|it| !it.is_miss()) {
        *counts.entry(&*op.begin.f).or_default() += 1;
    }
    counts
}

/// Lists the ignored fields in the history, and asks about those that may change its verdict.
pub(super) fn add_questions(pairs: &PairedRecords, meanings: &Meanings, history: &mut History) {
    let records = &pairs.records;
    let names = columns(records)
        .into_iter()
        .map(|it| it.name)
        .filter(|it| !meanings.explains(it));
    history.left_out = names.take(FIELDS_MAX).map(str::to_owned).collect();
    if history.left_out.is_empty() {
        return;
    }
    let has_times = records.iter().all(|it| it.begin.is_some());
    let completed = |(at, (end, begun)): (usize, (_, &Option<usize>))| {
        let (begin, end): (&OpRecord, &OpRecord) = (&records[(*begun)?], end);
        let span = match end.part {
            End if !has_times => [(*begun)? as RawTime, at as RawTime],
            End => [begin.begin?, end.begin?],
            _ => [end.begin?, end.end.or(end.begin)?],
        };
        let is_query = is_query(&begin.f);
        (end.part != Begin && end.kind == Some(Kind::Ok)).then_some(CompletedOp {
            begin,
            end,
            span,
            is_query,
        })
    };
    let ops: Vec<_> = records
        .iter()
        .zip(&pairs.begins)
        .enumerate()
        .filter_map(completed)
        .collect();
    let mut fields = gather(
        ops.iter()
            .enumerate()
            .flat_map(|(at, op)| [(at, op.begin), (at, op.end)]),
    );
    fields.retain(|it| !it.cells.is_empty() && !meanings.explains(it.name));
    let counts = count_by_name(ops.iter());
    let file = FileFacts {
        written: ops.iter().filter_map(CompletedOp::written).collect(),
        has_keys: ops.iter().any(|it| it.begin.key.is_some()),
        has_misses: ops.iter().any(CompletedOp::is_miss),
    };
    let client = history.may_be_clients.iter().flatten().next().cloned();
    for is_valid in [true, false] {
        let open = fields.iter().filter_map(|column| {
            let profile = FieldProfile::new(column, &ops, &counts);
            Some((column, profile.meanings(is_valid, &file)?))
        });
        let open: Vec<_> = open.collect();
        // The flags that explain all fields but these.
        let ignoring_all_but = |kept: &[&str]| {
            let names = open
                .iter()
                .map(|(it, _)| it.name)
                .filter(|it| !kept.contains(it));
            field_flags(names.map(|it| {
                (
                    it,
                    if client.as_deref() == Some(it) {
                        "client"
                    } else {
                        "none"
                    },
                )
            }))
        };
        let answer = |names: &[&str], flags: &str| {
            format!("{} {flags}", ignoring_all_but(names))
                .trim()
                .to_owned()
        };
        let mut answers = vec![answer(&[], "")];
        let mut keys = Vec::new();
        for (column, (flags, _)) in open.iter().take(FIELDS_MAX) {
            // A meaning that the user gave had no effect, so it would have none now.
            let flags = flags
                .iter()
                .filter(|_| meanings.field(column.name).is_none());
            answers.extend(flags.clone().map(|it| answer(&[column.name], it)));
            keys.extend(
                flags
                    .filter(|it| **it == field_flags([(column.name, "key")]))
                    .map(|_| column.name),
            );
        }
        if keys.len() > 1 {
            answers.push(answer(
                &keys,
                &field_flags(keys.iter().map(|it| (*it, "key"))),
            ));
        }
        if !file.has_keys {
            history.may_be_keys = keys.iter().map(|it| (*it).to_owned()).collect();
        }
        answers.sort_by_key(|it| it.contains("=info"));
        let names: Vec<String> = open
            .iter()
            .take(FIELDS_MAX)
            .map(|(it, _)| it.describe())
            .collect();
        let hint = match is_valid {
            true => "a condition on an update may hide a violation",
            false => "fail: such calls had no effect; info: they may have had none",
        };
        let topic = format!(
            "the meaning of {} (none: it changes nothing; {hint})",
            names.join(", ")
        );
        let is_open_ended = open.len() > FIELDS_MAX
            || open
                .iter()
                .any(|(it, (_, is))| *is || meanings.field(it.name).is_some());
        let question = OpenQuestion::new(topic, answers).limited_to(is_valid, is_open_ended);
        history
            .questions
            .extend((!open.is_empty()).then_some(question));
    }
}
