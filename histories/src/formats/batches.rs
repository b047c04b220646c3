//! Imports another tool's long log of registers in batches, to save memory.
//!
//! The usual [`import`] holds all records of a file at once, because it infers their meaning from
//! the whole file. A *record* is one row: an invocation, a completion, or a whole operation. Here,
//! each batch of records goes through the same passes, and is then *packed*: its events are stored
//! in a compact form. The *outline* is the rest of the history: its header, notes and faults.
//!
//! The result must be the same as without batches. So the first batch decides what the fields mean,
//! and each later batch must lead to the same [`Decisions`]. That fails if a later record has a
//! plain value among `[key value]` pairs, for example. This module then gives up by returning
//! `None`, and the file is read again as a whole.
//!
//! This module also gives up wherever the meaning of a record may depend on records far away:
//!
//! - The id of a request comes again, on a retry or on a repeated line.
//! - Keys expire, or values are lists, or responses seem to be encoded.
//! - The recorder seems to leave out fields that are 0 or `false`, which other records must
//!   confirm.
//! - Times must be repaired from other records: dates or starts are missing, or a clock jumps back.
//! - The file has one line for each call, and also faults.
//!
//! `pack` reads the rows. It calls `add_batch` for each full batch, and `finish` at the end of the
//! file. Every function here that returns an `Option` gives up with `None`.
//!
//! The import ignores fields whose names it does not know. If such a field looks important, the
//! history gets a *question* for the user. These questions are based on a random `sample` of the
//! operations. The most important kind of field is a *condition*: the value that a write must find
//! in order to succeed. If the sample has missed a possible condition, this module gives up too.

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
    /// True if the file uses Jepsen's own terms, such as `:invoke`.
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
    /// The unit of the durations, if the file has any.
    pub(super) duration_scale: Option<DurationScale>,
    /// The time that was added to each call because its duration is rounded.
    pub(super) slack: Slack,
    /// A step by which all times differ, or 0. The clock may be that coarse, or the calls may just
    /// have come at that pace.
    pub(super) suspected_step: RawTime,
    /// The file's conventions for responses.
    pub(super) answers: AnswerRules,
}

/// The state that the passes need from the batches before the current one.
#[derive(Default)]
pub(super) struct EarlierBatches {
    /// The invocations that have no completion yet. They are packed already.
    pub(super) open: Vec<OpRecord>,
}

/// Packs a file. Returns `None` if it must be read as a whole, or fits into a single batch anyway.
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
        batches.split_count = batches.split_count.saturating_sub(size);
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
    /// The records of the current batch, and what the passes have learned about the file.
    parsed: RecordSet,
    /// The number of records in `parsed` whose `[key value]` tuples are split into key and value.
    split_count: usize,
    /// The result so far, which includes the outline.
    packer: Packer,
    /// The packed events in the order of the file. `finish` puts them in their real order.
    pending: PendingEvents,
    sample: Sample,
    /// The ignored fields that some batch has had, and the fields that it had questions about.
    known_ignored_fields: FxHashSet<String>,
    /// The [`possible_conditions`] of all batches.
    conditions: FxHashSet<String>,
    /// The decisions of the first batch, which all others must match.
    decisions: Option<Decisions>,
    /// True if the operations have keys. `None` until the first operation has decided that.
    has_keys: Option<bool>,
    /// True if a read has returned a value. With this field and the next two, `finish` decides
    /// whether responses may be encoded.
    has_read_value: bool,
    /// True if a read has returned a value exactly as it was written.
    has_written_answer: bool,
    /// The ways in which writes and reads print fractions, such as `1.0` or `1`.
    fractions: FractionHabits,
    /// The hashes of the ids of requests, each with its client, to notice an id that comes again.
    requests: FxHashSet<u64>,
}

impl Batches {
    fn new(words: Vocabulary) -> Batches {
        let mut parsed = RecordSet::new(words);
        parsed.earlier = Some(EarlierBatches::default());
        Batches {
            parsed,
            split_count: 0,
            packer: Packer::new(History::default()),
            pending: PendingEvents::default(),
            sample: Sample::default(),
            known_ignored_fields: FxHashSet::default(),
            conditions: FxHashSet::default(),
            decisions: None,
            has_keys: None,
            has_read_value: false,
            has_written_answer: false,
            fractions: FractionHabits::default(),
            requests: FxHashSet::default(),
        }
    }

    /// The number of invocations from earlier batches that have no completion yet.
    fn open_count(&self) -> usize {
        self.parsed.earlier.as_ref().map_or(0, |it| it.open.len())
    }

    /// Splits the new records while they are still in the cache, once values are known to be
    /// tuples. Returns false if a record has no tuple.
    fn split_new_records(&mut self) -> bool {
        if !self.parsed.decisions.has_tuples {
            return true;
        }
        let new = &mut self.parsed.records[self.split_count..];
        self.split_count += new.len();
        let are_transactions = false;
        new.iter_mut()
            .all(|record| keys::split_record(record, are_transactions))
    }

    /// Packs the records that were read since the last batch.
    fn add_batch(&mut self) -> Option<()> {
        let is_first = self.decisions.is_none();
        let carried = self.open_count();
        let pairs = self.run_passes()?;
        let first_decisions = *self.decisions.get_or_insert(self.parsed.decisions);
        if self.parsed.decisions != first_decisions {
            return None;
        }

        if !self.has_written_answer {
            self.has_read_value |= pairs
                .records
                .iter()
                .any(|it| outcome::returned_value(it).is_some());
            self.has_written_answer = outcome::has_written_answer(&pairs.records);
        }
        self.fractions.observe(&pairs.records);
        self.note_ignored_fields(&pairs);
        self.pack_records(pairs, carried)?;

        // Give up early on a workload other than registers, so that the file is not read twice.
        if is_first && self.guess_workload().is_none() {
            return None;
        }
        Some(())
    }

    /// Pairs the records of the current batch, and resolves their outcomes.
    fn run_passes(&mut self) -> Option<PairedRecords> {
        let (parsed, outline) = (&mut self.parsed, &mut self.packer.outline);

        // The passes add their notes again for each batch, and the latest notes hold for all
        // batches so far. So keep only those.
        outline.notes.clear();
        parsed.finish().ok()?;
        let lacks_clients = parsed.records.first()?.client.is_none();
        let mut pairs = pairs::pair_records(parsed, outline).ok()?;
        outcome::resolve_outcomes(&mut pairs, parsed, outline).ok()?;

        // In these cases, the meaning of a record may depend on records in other batches.
        let keys_expire = parsed.lifetime.is_some();
        let keys_are_row_numbers = parsed.has_rows;
        let has_events_without_clients = lacks_clients && !pairs.are_whole;
        let needs_whole_file = keys_expire
            || keys_are_row_numbers
            || parsed.omitted_false.is_suspected()
            || parsed.zeros.are_suspected
            || parsed.clock.lacks_dates
            || parsed.decisions.lacks_ends
            || has_events_without_clients;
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

        let known_before = self.known_ignored_fields.len();
        self.known_ignored_fields
            .extend(found.questions.iter().map(fields_of));
        self.known_ignored_fields.extend(found.left_out);
        // The sample keeps such a batch whole, because a rare value may be the cause.
        let has_new_field = self.known_ignored_fields.len() > known_before;
        self.sample.add(pairs, has_new_field);
    }

    /// Adds the warnings and questions that can be decided only at the end of the file.
    fn add_questions(&mut self) -> Option<()> {
        let pairs = std::mem::take(&mut self.sample).into_pairs(&self.parsed.decisions);
        let outline = &mut self.packer.outline;
        // A *mark* is a flag `--outcome NAME:VALUE=…`. Look for marks that have applied to no
        // record of the whole file.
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
            // Faults can be packed only among single events. Among whole operations, a fault fails
            // `stands_alone` below.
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

        // `extras` has the rarer fields, such as the id of a request or of a transaction.
        let Some(extras) = &record.extras else {
            return true;
        };
        let is_retry = match &extras.request {
            Some(id) if record.part == Whole => !self
                .requests
                .insert(FxBuildHasher.hash_one((record.client, id))),
            _ => false,
        };
        // The store may also report that it had executed this request before.
        let was_executed_before = extras.replayed == Some(true);
        !is_retry && !was_executed_before && extras.transaction.is_none()
    }

    /// Guesses the workload from the names of the operations, and gives up unless it is one of
    /// registers. The usual guess needs a history, so this makes up a tiny one, with one invocation
    /// for each name. Returns that history, which then has the header and the usual names.
    ///
    /// The made-up invocations need no values. Only lists would affect the guess, and
    /// `stands_alone` admits none but the pair of a cas.
    fn guess_workload(&mut self) -> Option<History> {
        let mut guessed = History::default();
        for (f, index) in self.packer.functions_mut().iter().zip(0..) {
            let mut event = Event::new(Process::Client(index), Kind::Invoke, f, Value::Null);
            event.index = index;
            let has_keys = self.has_keys?;
            if has_keys {
                event.key = Some(Value::Int(0));
            }
            guessed.push(event, Source::default());
        }

        split::split_whole_store(&mut guessed).ok()?;
        let object_named_by_fields = self.parsed.named;
        workload::guess(&mut guessed, object_named_by_fields);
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
        // A short file is not worth packing.
        let fits_one_batch = self.decisions.is_none();
        if fits_one_batch || !self.split_new_records() {
            return None;
        }
        self.add_batch()?;
        // If no read returns a value exactly as it was written, or reads print fractions
        // differently, responses may be encoded. Decoding them needs the whole file.
        let no_read_matches = self.has_read_value && !self.has_written_answer;
        let may_be_encoded = no_read_matches || self.fractions.differ();
        if may_be_encoded && !self.parsed.words.meanings.is_literal {
            return None;
        }

        self.add_questions()?;
        let guessed = self.guess_workload()?;
        let mut packer = self.packer;
        let warnings = self.parsed.remarks.warnings_in(&packer.outline.files);
        packer.outline.warnings.extend(warnings);
        self.pending.put_in_order(&self.parsed, &mut packer)?;

        // Take over the standard names of the operations, such as `read` for `Read`.
        for (f, event) in packer.functions_mut().iter_mut().zip(guessed.events) {
            *f = event.f;
        }
        let outline = &mut packer.outline;
        // The indices and times as the file writes them, for reports.
        outline.spellings = Some(self.parsed.take_spellings());
        // The guessed workload, and the reason for that guess.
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
