//! Imports a long file of registers in batches, to save memory. Each batch goes through the passes
//! of [`import`], which turn rows into operations. It is then *packed*: its events are stored in a
//! compact form. The *outline* is the rest of the history: its header, notes and faults.
//!
//! The first batch decides what the fields mean. Each later batch must lead to the same
//! [`Decisions`]. If it does not, or if a record needs the whole file, as a retry does, the file is
//! not packed. It is then read whole, so batches never change an event. In this module, `None`
//! means "read the file whole instead".
//!
//! Questions about ignored fields are based on a random `sample` of the operations. The most
//! important of those fields is a *condition*: the value that a write must find in order to
//! succeed.
//!
//! So a long history of registers is never in memory all at once, unless it is a log with:
//!
//! - later records that change the meaning of the first batch, such as a plain value among `[key value]` pairs;
//! - ids of requests on retries or on repeated lines, expiring keys, or lists or encoded responses as values;
//! - zeros or `false` that are left out;
//! - times without dates, missing starts, or a client whose time jumps back;
//! - one line for each call, and also faults;
//! - a field that may be a condition, and that the `sample` has missed.

mod pending;
mod sample;
#[cfg(test)]
mod tests;

use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashSet};

use self::pending::PendingEvents;
use self::sample::Sample;
use super::fields::RecordPart::{Begin, End, Whole};
use super::fields::{OpRecord, RecordSet, is_cas, keys};
use super::order::Slack;
use super::outcome::{self, AnswerRules, FractionHabits, Vocabulary};
use super::pairs::{self, PairedRecords};
use super::rows::{RecordReader, RowReader};
use super::source::ParseResult;
use super::stream::Stream;
use super::times::{DurationScale, RawTime};
use super::{ignored, import, workload};
use crate::origin::Source;
use crate::packed::Packer;
use crate::{Event, History, Kind, OpenQuestion, Process, Value, split};

/// The number of records in a batch: enough to show the conventions of a file, and few enough to
/// stay in the processor's cache.
pub(super) const BATCH_RECORDS: usize = 1024;

/// The conclusions that the passes draw from many records together.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Decisions {
    pub(super) is_jepsens: bool,
    /// True if values are `[key value]`.
    pub(super) has_tuples: bool,
    /// True if each record is a whole operation.
    pub(super) are_whole: bool,
    /// True if no record names its client, so that the clients were made up.
    pub(super) has_made_up: bool,
    /// True if starts or ends were filled in from neighbouring operations.
    pub(super) lacks_ends: bool,
    /// `(zero, divisor)`: an event's time is the file's time minus `zero`, divided by `divisor`.
    pub(super) time_scale: (RawTime, RawTime),
    pub(super) duration_scale: Option<DurationScale>,
    pub(super) slack: Slack,
    /// A step of the clock that may also be the pace of the calls, or 0.
    pub(super) suspected_step: RawTime,
    pub(super) answers: AnswerRules,
}

/// The state that the passes need from the batches before the current one.
#[derive(Default)]
pub(super) struct EarlierBatches {
    /// The invocations that have no completion yet. They are packed already.
    pub(super) open: Vec<OpRecord>,
}

/// Packs a file, unless it fits into a single batch.
pub(super) fn pack(
    notation: impl RecordReader,
    words: Vocabulary,
    stream: &Stream<'_>,
) -> ParseResult<Option<Packer>> {
    let mut rows = RowReader::new(notation);
    let mut batches = Batches::new(words);

    // The last records wait for the next batch, so that the final batch is not too short to show
    // the file's conventions.
    let held_back = stream.batch_records / 4;
    let mut held = Vec::new();
    while import::add_next_row(
        &mut rows,
        &mut batches.parsed,
        &mut batches.packer.outline.truncated,
    )? {
        if !batches.split_new_records() {
            return Ok(None);
        }

        // Open operations are carried through every batch, so a batch must be at least as large as
        // their number.
        let size = stream.batch_records.max(batches.open_count());
        if batches.parsed.records.len() < size + held_back {
            continue;
        }

        held.extend(batches.parsed.records.drain(size..));
        batches.split = batches.split.saturating_sub(size);
        if batches.add_batch().is_none() {
            return Ok(None);
        }
        batches.parsed.records.append(&mut held);
        stream.check_memory(batches.packer.bytes() + batches.pending.bytes())?;
    }

    batches.packer.outline.files = rows.notation.file_lines();
    let notes = import::notes_on_rows(&rows, &batches.parsed.words);
    Ok(batches.finish(notes, rows.notation.warnings()))
}

/// The state of reading one file in batches.
struct Batches {
    parsed: RecordSet,
    /// The number of records in `parsed` whose `[key value]` tuples are split.
    split: usize,
    packer: Packer,
    pending: PendingEvents,
    sample: Sample,
    /// The ignored fields and the questions that some batch has had.
    remarked: FxHashSet<String>,
    /// The [`possible_conditions`] of all batches.
    conditions: FxHashSet<String>,
    /// The decisions of the first batch, which all others must match.
    decisions: Option<Decisions>,
    has_keys: Option<bool>,
    /// True if a read has returned a value. The next field is true if one returned a value exactly
    /// as it was written.
    has_answer: bool,
    has_written_answer: bool,
    /// The ways in which writes and reads print fractions, such as `1.0` or `1`.
    fractions: FractionHabits,
    /// The hashes of the ids of requests, each with its client.
    requests: FxHashSet<u64>,
}

impl Batches {
    fn new(words: Vocabulary) -> Batches {
        let mut parsed = RecordSet::new(words);
        parsed.earlier = Some(EarlierBatches::default());
        Batches {
            parsed,
            split: 0,
            packer: Packer::new(History::default()),
            pending: PendingEvents::default(),
            sample: Sample::default(),
            remarked: FxHashSet::default(),
            conditions: FxHashSet::default(),
            decisions: None,
            has_keys: None,
            has_answer: false,
            has_written_answer: false,
            fractions: FractionHabits::default(),
            requests: FxHashSet::default(),
        }
    }

    fn open_count(&self) -> usize {
        self.parsed.earlier.as_ref().map_or(0, |it| it.open.len())
    }

    /// Splits the new records while they are still in the cache, once values are known to be
    /// tuples. Returns false if a record has no tuple.
    fn split_new_records(&mut self) -> bool {
        if !self.parsed.decisions.has_tuples {
            return true;
        }
        let new = &mut self.parsed.records[self.split..];
        self.split += new.len();
        // `false`: the values are not transactions.
        new.iter_mut()
            .all(|record| keys::split_record(record, false))
    }

    /// Packs the records that were read since the last batch.
    fn add_batch(&mut self) -> Option<()> {
        let is_first = self.decisions.is_none();
        let carried = self.open_count();
        let pairs = self.run_passes()?;
        if *self.decisions.get_or_insert(self.parsed.decisions) != self.parsed.decisions {
            return None;
        }

        if !self.has_written_answer {
            self.has_answer |= pairs
                .records
                .iter()
                .any(|it| outcome::returned_value(it).is_some());
            self.has_written_answer = outcome::has_written_answer(&pairs.records);
        }
        self.fractions.observe(&pairs.records);
        self.note_ignored_fields(&pairs);
        self.pack_records(pairs, carried)?;

        // Give up early on a workload other than registers, so that the file is not read twice.
        if is_first {
            self.guess_workload()?;
        }
        Some(())
    }

    /// Pairs the records of the current batch, and resolves their outcomes.
    fn run_passes(&mut self) -> Option<PairedRecords> {
        let (parsed, outline) = (&mut self.parsed, &mut self.packer.outline);

        // The notes of each batch cover those before it.
        outline.notes.clear();
        parsed.finish().ok()?;
        let lacks_clients = parsed.records.first()?.client.is_none();
        let mut pairs = pairs::pair_records(parsed, outline).ok()?;
        outcome::resolve_outcomes(&mut pairs, parsed, outline).ok()?;

        // `lifetime` is set if keys expire, and `has_rows` if keys are the numbers of a table's
        // rows.
        let needs_whole_file = parsed.lifetime.is_some()
            || parsed.has_rows
            || parsed.omitted_false.is_suspected()
            || parsed.zeros.are_suspected
            || parsed.clock.lacks_dates
            || parsed.decisions.lacks_ends
            || lacks_clients && !pairs.are_whole;
        if needs_whole_file {
            return None;
        }
        Some(pairs)
    }

    /// Notes the batch's ignored fields, and adds its operations to the sample.
    fn note_ignored_fields(&mut self, pairs: &PairedRecords) {
        let mut found = History::default();
        ignored::add_questions(pairs, &self.parsed, &mut found);
        self.conditions.extend(possible_conditions(&found));

        let known_before = self.remarked.len();
        self.remarked.extend(found.questions.iter().map(fields_of));
        self.remarked.extend(found.left_out);
        self.sample.add(pairs, self.remarked.len() > known_before);
    }

    /// Asks about the ignored fields of the whole file.
    fn add_questions(&mut self) -> Option<()> {
        let pairs = std::mem::take(&mut self.sample).into_pairs(&self.parsed.decisions);
        let outline = &mut self.packer.outline;
        // A mark is a flag `--outcome NAME:VALUE=…`. Look for marks that apply to no record.
        let about_marks = self.parsed.mark_usage.check(&self.parsed.words.meanings);
        outline.warnings.extend(about_marks.ok()?);
        import::ask_about_fields(&pairs, &self.parsed, outline);

        // The sample must show every possible condition, because a single operation whose condition
        // is ignored makes a history invalid.
        if !self.conditions.is_subset(&possible_conditions(outline)) {
            return None;
        }
        Some(())
    }

    /// Packs the records of a batch, and keeps its open invocations for the next. The first
    /// `carried` records are the open ones of earlier batches.
    fn pack_records(&mut self, mut pairs: PairedRecords, carried: usize) -> Option<()> {
        let mut has_ended = vec![false; pairs.records.len()];
        for (record, begin) in pairs.records.iter_mut().zip(&pairs.begins).skip(carried) {
            if record.is_nemesis() && !pairs.are_whole {
                self.pending
                    .add_fault(std::mem::take(record), &mut self.packer);
                continue;
            }
            if !self.stands_alone(record) {
                return None;
            }

            self.pending.add(record, &mut self.packer)?;
            if record.part == End {
                has_ended[(*begin)?] = true;
            }
        }

        let mut earlier = EarlierBatches::default();
        for (record, has_ended) in pairs.records.iter_mut().zip(has_ended) {
            if record.part == Begin && !has_ended {
                earlier.open.push(std::mem::take(record));
            }
        }
        self.parsed.earlier = Some(earlier);

        // The next batch reuses the memory.
        pairs.records.clear();
        self.parsed.records = pairs.records;
        Some(())
    }

    /// Returns true if a record is a client's call on a register, and no other operation can change
    /// its meaning.
    fn stands_alone(&mut self, record: &OpRecord) -> bool {
        // A list may be a set, a transaction, or a value with its version.
        let is_plain = |value: &Option<Value>| match value {
            Some(Value::List(both)) => {
                is_cas(&record.f) && both.iter().all(|it| it.as_list().is_none())
            }
            _ => true,
        };
        if record.is_nemesis() || !is_plain(&record.value) || !is_plain(&record.answer) {
            return false;
        }

        // Among operations with keys, an operation without a key may concern all keys.
        let has_key = record.key.is_some();
        if record.part != End && *self.has_keys.get_or_insert(has_key) != has_key {
            return false;
        }

        let Some(extras) = &record.extras else {
            return true;
        };
        let is_retry = match &extras.request {
            Some(id) if record.part == Whole => !self
                .requests
                .insert(FxBuildHasher.hash_one((record.client, id))),
            _ => false,
        };
        !is_retry && extras.replayed != Some(true) && extras.transaction.is_none()
    }

    /// Returns a history with the header, and with one invocation of each operation under its usual
    /// name. The values are plain, so they play no part in the guess.
    fn guess_workload(&mut self) -> Option<History> {
        let mut guessed = History::default();
        for (f, index) in self.packer.functions_mut().iter().zip(0..) {
            let mut event = Event::new(Process::Client(index), Kind::Invoke, f, Value::Null);
            event.index = index;
            if self.has_keys? {
                event.key = Some(Value::Int(0));
            }
            guessed.push(event, Source::default());
        }

        split::split_whole_store(&mut guessed).ok()?;
        workload::guess(&mut guessed, self.parsed.named);
        if !matches!(&*guessed.header.workload, "register" | "kv") || !guessed.warnings.is_empty() {
            return None;
        }
        Some(guessed)
    }

    /// Packs the last batch, and completes the history's header, notes and order.
    fn finish(
        mut self,
        notes_on_rows: Vec<String>,
        warnings_on_rows: Vec<String>,
    ) -> Option<Packer> {
        // A file that fits into a single batch is not packed.
        self.decisions?;
        if !self.split_new_records() {
            return None;
        }
        self.add_batch()?;
        // If no read returns a value exactly as it was written, or reads print fractions
        // differently, responses may be encoded. Decoding them needs the whole file.
        let may_be_encoded = self.has_answer && !self.has_written_answer || self.fractions.differ();
        if may_be_encoded && !self.parsed.words.meanings.is_literal {
            return None;
        }

        self.add_questions()?;
        let guessed = self.guess_workload()?;
        let mut packer = self.packer;
        let warnings = self.parsed.remarks.warnings_in(&packer.outline.files);
        packer.outline.warnings.extend(warnings);
        self.pending.put_in_order(&self.parsed, &mut packer)?;

        for (f, event) in packer.functions_mut().iter_mut().zip(guessed.events) {
            *f = event.f;
        }
        let outline = &mut packer.outline;
        outline.spellings = Some(self.parsed.take_spellings());
        outline.header = guessed.header;
        outline.because = guessed.because;
        outline.notes.extend(guessed.notes);
        outline.notes.extend(notes_on_rows);
        outline.warnings.extend(warnings_on_rows);
        Some(packer)
    }
}

/// Identifies a question by its first answer, which names its fields and none of their values.
fn fields_of(question: &OpenQuestion) -> String {
    question.answers.first().unwrap_or(&question.topic).clone()
}

/// The fields that may turn a valid verdict into another. A question with `if_valid == Some(false)`
/// matters only for an invalid verdict, so it is left out.
fn possible_conditions(history: &History) -> FxHashSet<String> {
    let questions = history
        .questions
        .iter()
        .filter(|it| it.if_valid != Some(false));
    questions.map(fields_of).collect()
}
