//! Imports another tool's long log of registers in batches, to save memory.
//!
//! The usual [`import`] holds all records of a file at once, because it infers their meaning from
//! the whole file. A *record* is one row: an invocation, a completion, or a whole operation. Here,
//! each batch of records goes through the same passes, and is then *packed*: its events are stored
//! in a compact form. The *outline* is the rest of the history: its header, notes and faults.
//!
//! The result must be the same as without batches. So the first batch decides what the fields mean,
//! and each later batch must lead to the same [`Decisions`]. Wherever the result might differ, this
//! module *gives up*, and the file is read again as a whole. `GiveUp` lists the reasons.
//!
//! `pack` reads the rows. It calls `add_batch` for each full batch, and `finish` at the end of the
//! file.
//!
//! | module | job |
//! |---|---|
//! | `give_up` | notices that the file must be read as a whole |
//! | `pending` | holds the packed events, and orders them at the end |
//! | `ignored_fields`, `sample` | watch the fields for which the import has no use |

mod give_up;
mod ignored_fields;
mod pending;
mod sample;
#[cfg(test)]
mod tests;

use self::give_up::{EncodingCheck, GiveUp, RecordCheck};
use self::ignored_fields::IgnoredFieldWatch;
use self::pending::PendingEvents;
use super::fields::RecordPart::{Begin, End};
use super::fields::keys::{self, Split};
use super::fields::{OpRecord, RecordSet};
use super::order::Slack;
use super::outcome::{self, AnswerRules, Vocabulary};
use super::pairs::{self, PairedRecords};
use super::rows::{RecordReader, RowReader};
use super::source::ParseResult;
use super::stream::Stream;
use super::times::{DurationScale, RawTime, TimeScale};
use super::{import, workload};
use crate::origin::Source;
use crate::packed::Packer;
use crate::{Event, History, Kind, Process, Value, split};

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
    /// The conversion from the file's times to those of events.
    pub(super) time_scale: TimeScale,
    /// The unit of the durations, if the file has any.
    pub(super) duration_scale: Option<DurationScale>,
    /// The time that was added to each call because its duration is rounded.
    pub(super) slack: Slack,
    /// A tick that the times suggest but do not prove, or 0. If all times are 15 ms apart, the
    /// clock may be that coarse, or the calls may just have come at that pace.
    pub(super) suspected_tick: RawTime,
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
        if batches.split_new_records().is_err() {
            return Ok(None);
        }

        // Open operations are carried through every batch, so a batch must be at least as large as
        // their number.
        let size = stream.batch_records.max(batches.open_count());
        if batches.parsed.records.len() < size + held_back {
            continue;
        }

        // The first `size` records are the batch. The others then move to the front.
        held.extend(batches.parsed.records.drain(size..));
        batches.split_count = batches.split_count.saturating_sub(size);
        if batches.add_batch().is_err() {
            return Ok(None);
        }
        batches.parsed.records.append(&mut held);
        stream.check_memory(batches.packer.bytes() + batches.pending.bytes())?;
    }

    batches.packer.outline.files = rows.notation.file_lines();
    let notes = import::notes_on_rows(&rows, &batches.parsed.words);
    Ok(batches.finish(notes, rows.notation.warnings()).ok())
}

/// The state of reading one file in batches.
struct Batches {
    /// The records of the current batch, and what the passes have learned about the file.
    parsed: RecordSet,
    /// The number of records at the front of `parsed` whose `[key value]` tuples are split into key
    /// and value.
    split_count: usize,
    /// The result so far, which includes the outline.
    packer: Packer,
    /// The packed events in the order of the file. `finish` puts them in their real order.
    pending: PendingEvents,
    /// The decisions of the first batch, which all others must match.
    decisions: Option<Decisions>,
    ignored_fields: IgnoredFieldWatch,
    record_check: RecordCheck,
    encoding_check: EncodingCheck,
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
            decisions: None,
            ignored_fields: IgnoredFieldWatch::default(),
            record_check: RecordCheck::default(),
            encoding_check: EncodingCheck::default(),
        }
    }

    /// The number of invocations from earlier batches that have no completion yet.
    fn open_count(&self) -> usize {
        self.parsed.earlier.as_ref().map_or(0, |it| it.open.len())
    }

    /// Splits the new records while they are still in the cache, once values are known to be
    /// tuples.
    fn split_new_records(&mut self) -> Result<(), GiveUp> {
        if !self.parsed.decisions.has_tuples {
            return Ok(());
        }
        let new = &mut self.parsed.records[self.split_count..];
        self.split_count += new.len();
        let are_transactions = false;
        for record in new {
            if keys::split_record(record, are_transactions) == Split::Impossible {
                return Err(GiveUp::OtherDecisions);
            }
        }
        Ok(())
    }

    /// Packs the records that were read since the last batch.
    fn add_batch(&mut self) -> Result<(), GiveUp> {
        let is_first = self.decisions.is_none();
        let carried = self.open_count();
        let pairs = self.run_passes()?;
        let first_decisions = *self.decisions.get_or_insert(self.parsed.decisions);
        if self.parsed.decisions != first_decisions {
            return Err(GiveUp::OtherDecisions);
        }

        self.encoding_check.observe(&pairs.records);
        self.ignored_fields.observe(&pairs, &self.parsed);
        self.pack_records(pairs, carried)?;

        // Give up early on a workload other than registers, so that the file is not read twice.
        if is_first {
            self.guess_workload()?;
        }
        Ok(())
    }

    /// Pairs the records of the current batch, and resolves their outcomes.
    fn run_passes(&mut self) -> Result<PairedRecords, GiveUp> {
        let (parsed, outline) = (&mut self.parsed, &mut self.packer.outline);

        // The passes add their notes again for each batch, and the latest notes hold for all
        // batches so far. So keep only those.
        outline.notes.clear();
        parsed.finish()?;
        let first = parsed.records.first().ok_or(GiveUp::NoOperations)?;
        let lacks_clients = first.client.is_none();
        let mut pairs = pairs::pair_records(parsed, outline)?;
        outcome::resolve_outcomes(&mut pairs, parsed, outline)?;

        give_up::check_conventions(parsed)?;
        if lacks_clients && !pairs.are_whole {
            return Err(GiveUp::EventsWithoutClients);
        }
        Ok(pairs)
    }

    /// Packs the records of a batch, and keeps its open invocations for the next. Pairing has put
    /// the open invocations of earlier batches in front:
    ///
    /// ```text
    /// pairs.records:  [ `carried` invocations, packed already | the new records ]
    /// ```
    fn pack_records(&mut self, mut pairs: PairedRecords, carried: usize) -> Result<(), GiveUp> {
        let mut has_ended = vec![false; pairs.records.len()];
        for (record, begin) in pairs.records.iter_mut().zip(&pairs.begins).skip(carried) {
            // Faults can be packed only among single events.
            if record.is_nemesis() && !pairs.are_whole {
                self.pending
                    .add_fault(std::mem::take(record), &mut self.packer);
                continue;
            }
            self.record_check.check(record)?;

            self.pending
                .add(record, &mut self.packer)
                .ok_or(GiveUp::NotPackable)?;
            if record.part == End {
                has_ended[begin.ok_or(GiveUp::Malformed)?] = true;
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
        Ok(())
    }

    /// Guesses the workload from the names of the operations, and gives up unless it is one of
    /// registers. The usual guess needs a history, so this makes up a tiny one, with one invocation
    /// for each name. Returns that history, which then has the header and the usual names.
    ///
    /// The made-up invocations need no values. Only lists would affect the guess, and
    /// `RecordCheck` admits none but the pair of a cas.
    fn guess_workload(&mut self) -> Result<History, GiveUp> {
        let mut guessed = History::default();
        for (f, index) in self.packer.functions_mut().iter().zip(0..) {
            let mut event = Event::new(Process::Client(index), Kind::Invoke, f, Value::Null);
            event.index = index;
            let has_keys = self.record_check.has_keys.ok_or(GiveUp::NoOperations)?;
            if has_keys {
                event.key = Some(Value::Int(0));
            }
            guessed.push(event, Source::default());
        }

        // As in a whole import, an operation such as `clear` is first split into one for each key.
        // The hint is set if the name of a field reveals another object, such as a queue.
        split::split_whole_store(&mut guessed).map_err(|_| GiveUp::Malformed)?;
        workload::guess(&mut guessed, self.parsed.object_hint);
        if !matches!(&*guessed.header.workload, "register" | "kv") || !guessed.warnings.is_empty() {
            return Err(GiveUp::NotRegisters);
        }
        Ok(guessed)
    }

    /// Packs the last batch, and completes the history's header, notes and order.
    fn finish(
        mut self,
        notes_on_rows: Vec<String>,
        warnings_on_rows: Vec<String>,
    ) -> Result<Packer, GiveUp> {
        if self.decisions.is_none() {
            return Err(GiveUp::OnlyOneBatch);
        }
        self.split_new_records()?;
        self.add_batch()?;
        self.encoding_check.check(&self.parsed.words.meanings)?;

        let outline = &mut self.packer.outline;
        // Warn of flags `--outcome NAME:VALUE=…` that apply to nothing in the whole file.
        let about_marks = self.parsed.mark_usage.check(&self.parsed.words.meanings);
        outline.warnings.extend(about_marks?);
        self.ignored_fields.add_questions(&self.parsed, outline)?;

        let guessed = self.guess_workload()?;
        let mut packer = self.packer;
        let warnings = self.parsed.remarks.warnings_in(&packer.outline.files);
        packer.outline.warnings.extend(warnings);
        self.pending
            .put_in_order(&self.parsed, &mut packer)
            .ok_or(GiveUp::NotPackable)?;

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
        Ok(packer)
    }
}
