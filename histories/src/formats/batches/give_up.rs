//! Notices that a long log cannot be imported in batches, and must be read as a whole. The usual
//! cause is a record whose meaning depends on records far away.

use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashSet};

use crate::Value;
use crate::formats::fields::RecordPart::{End, Whole};
use crate::formats::fields::{OpRecord, RecordSet, is_cas};
use crate::formats::outcome::{self, FractionHabits, Meanings};
use crate::formats::source::ParseError;

/// The reason for reading a file as a whole. All reasons have the same effect.
pub(super) enum GiveUp {
    /// A short file is not worth packing.
    OnlyOneBatch,
    /// A batch has no operations, and so shows no conventions.
    NoOperations,
    /// The file seems to have a mistake, which the whole import reports.
    Malformed,
    NotRegisters,
    /// An event does not fit the packed form, or its order cannot be decided in that form.
    NotPackable,
    /// A batch disagrees with the first, as with a plain value among `[key value]` pairs.
    OtherDecisions,
    /// The sample of the operations has missed a field that may make the history invalid.
    SampleTooSmall,

    // In the remaining cases, the meaning of a record may depend on records in other batches.
    KeysExpire,
    /// The keys are from a field `id`, which may only number the records, unless some id repeats.
    IdsAsKeys,
    /// The recorder seems to leave out fields that are 0 or `false`, which other records must
    /// confirm.
    OmittedFields,
    /// Dates, starts or ends are missing, and must be derived from other records.
    IncompleteTimes,
    /// Invocations and completions are separate records, and name no client.
    EventsWithoutClients,
    /// The file has one line for each call, and also faults.
    FaultAmongCalls,
    /// A list may be a set, a transaction, or a value with its version.
    ListValue,
    /// Among operations with keys, an operation without a key may concern all keys.
    MixedKeys,
    /// A request has come before, on a retry or on a repeated line.
    Retry,
    /// The record is one step of a transaction, and must be merged with the other steps.
    TransactionStep,
    /// Reads may record values in another form than writes, such as base64, or `1.50` for `1.5`.
    EncodedResponses,
}

impl From<ParseError> for GiveUp {
    fn from(_: ParseError) -> GiveUp {
        GiveUp::Malformed
    }
}

/// Checks the conventions that the records so far have shown.
pub(super) fn check_conventions(parsed: &RecordSet) -> Result<(), GiveUp> {
    if parsed.shortest_ttl.is_some() {
        return Err(GiveUp::KeysExpire);
    }
    if parsed.has_ids_as_keys {
        return Err(GiveUp::IdsAsKeys);
    }
    if parsed.omitted_false.is_suspected() || parsed.omitted_zeros.are_suspected {
        return Err(GiveUp::OmittedFields);
    }
    if parsed.clock.lacks_dates || parsed.decisions.lacks_ends {
        return Err(GiveUp::IncompleteTimes);
    }
    Ok(())
}

/// Checks that each record is a client's call on a register, and that no other operation can change
/// its meaning.
#[derive(Default)]
pub(super) struct RecordCheck {
    /// True if the operations have keys. `None` until the first operation has decided that.
    pub(super) has_keys: Option<bool>,
    /// The hashes of the ids of requests, each with its client, to notice an id that comes again.
    requests: FxHashSet<u64>,
}

impl RecordCheck {
    pub(super) fn check(&mut self, record: &OpRecord) -> Result<(), GiveUp> {
        // The caller has already handled the faults among single events.
        if record.is_nemesis() {
            return Err(GiveUp::FaultAmongCalls);
        }

        // The only list that a register has is the pair of a cas.
        let is_plain = |value: &Option<Value>| match value {
            Some(Value::List(both)) => {
                is_cas(&record.f) && both.iter().all(|it| it.as_list().is_none())
            }
            _ => true,
        };
        if !is_plain(&record.value) || !is_plain(&record.answer) {
            return Err(GiveUp::ListValue);
        }

        let has_key = record.key.is_some();
        if record.part != End && *self.has_keys.get_or_insert(has_key) != has_key {
            return Err(GiveUp::MixedKeys);
        }

        // `extras` has the rarer fields, such as the id of a request or of a transaction.
        let Some(extras) = &record.extras else {
            return Ok(());
        };
        let is_retry = match &extras.request {
            Some(id) if record.part == Whole => !self
                .requests
                .insert(FxBuildHasher.hash_one((record.client, id))),
            _ => false,
        };
        // The store may also report that it had executed this request before.
        let was_executed_before = extras.replayed == Some(true);
        if is_retry || was_executed_before {
            return Err(GiveUp::Retry);
        }
        if extras.transaction.is_some() {
            return Err(GiveUp::TransactionStep);
        }
        Ok(())
    }
}

/// Collects the signs that reads record values in another form than writes.
#[derive(Default)]
pub(super) struct EncodingCheck {
    /// True if a read has returned a value.
    has_read_value: bool,
    /// True if a read has returned a value exactly as it was written.
    has_written_answer: bool,
    /// The ways in which writes and reads print fractions, such as `1.0` or `1`.
    fractions: FractionHabits,
}

impl EncodingCheck {
    pub(super) fn observe(&mut self, records: &[OpRecord]) {
        if !self.has_written_answer {
            self.has_read_value |= records
                .iter()
                .any(|it| outcome::returned_value(it).is_some());
            self.has_written_answer = outcome::has_written_answer(records);
        }
        self.fractions.observe(records);
    }

    /// Gives up if responses may need decoding, unless the user has passed `--as-written`.
    pub(super) fn check(&self, meanings: &Meanings) -> Result<(), GiveUp> {
        let no_read_matches = self.has_read_value && !self.has_written_answer;
        let may_be_encoded = no_read_matches || self.fractions.differ();
        if may_be_encoded && !meanings.is_literal {
            return Err(GiveUp::EncodedResponses);
        }
        Ok(())
    }
}
