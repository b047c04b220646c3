//! Decides the outcome and the response of one operation of an imported log, and writes both into
//! its records.
//!
//! The record's type and its status fields *state* an outcome. The response, which identifiers call
//! the *answer*, may then revise it. A *miss* is a read that found nothing. A *mark* is a user's
//! flag for some calls only, such as `--outcome get:false=ok`.

use super::answer::{Restated, wrapped_value};
use super::fit::Ending;
use super::{DataByOperation, Meaning, Vocabulary, is_zero};
use crate::formats::fields::RecordPart::Whole;
use crate::formats::fields::{OpRecord, RecordSet};
use crate::formats::pairs::PairedRecords;
use crate::formats::remarks::Remark;
use crate::formats::source::{ParseResult, Position};
use crate::objects::is_query;
use crate::{History, Kind, Value};

/// The shape of the record that ends an operation.
#[derive(Clone, Copy, PartialEq)]
enum Shape {
    /// `{"op":"write","value":7,"result":true,…}`: a whole operation, which is its own invocation.
    Whole,
    /// `{"type":"ok","value":7,"result":true}`: a completion whose `value` repeats the argument.
    CompletionWithResult,
    /// `{"type":"ok","value":7}`: a completion in Jepsen's style. Its `value` is the response, or
    /// may only repeat the argument.
    Completion,
}

/// Resolves the operation that the record at position `end_at` completes.
pub(super) fn resolve_operation(
    end_at: usize,
    pairs: &mut PairedRecords,
    parsed: &mut RecordSet,
    history: &mut History,
    data: &mut DataByOperation,
) -> ParseResult<()> {
    // 1. Take the operation out of its records.
    let (call, mut answer) = PendingAnswer::take(pairs, end_at, parsed.is_jepsens);
    let record = &mut pairs.records[end_at];
    let marked = record.extras().marked.as_ref();
    parsed
        .words
        .begin_call(marked.and_then(|it| it.meaning.clone()));

    // 2. Decide the outcome.
    let stated = call.stated_outcome(record, answer.as_ref(), parsed)?;
    let mut outcome = match stated {
        Meaning::Outcome(kind) => kind,
        // `Absent` means "not found". That is a successful read of nil, but a failed update.
        Meaning::Absent if call.is_read => {
            answer = Some(Value::Null);
            Kind::Ok
        }
        Meaning::Absent => Kind::Fail,
        // No field says anything, and the default is success.
        _ => Kind::Ok,
    };
    // A read that did not succeed has no response in any file, so it says nothing about missing
    // data.
    if outcome == Kind::Ok || !call.is_read {
        data.note(&call.f, call.place, call.has_data(answer.as_ref()));
    }

    // 3. Resolve the response.
    let explicit_miss = call.explicit_miss(stated, answer.as_ref());
    let style = &mut parsed.answer_style;
    let value = style.resolve_answer(&call, answer, &mut outcome, &mut parsed.words)?;
    // The flag `says_nothing` means that the file has a way to *say* that a read found *nothing*.
    // Without it, `verify` has to ask whether a read of nil was a miss, or has an unknown result.
    history.says_nothing |= match explicit_miss {
        ExplicitMiss::Yes => true,
        ExplicitMiss::IfNilInside => outcome == Kind::Ok && value == Value::Null,
        ExplicitMiss::No => false,
    };

    // Keep statistics, to notice later if a word for failure was misread, as when no write
    // succeeds.
    let ending = Ending {
        key: record.key.as_ref(),
        outcome,
        answer: &value,
        refusal: parsed.words.take_refusal(),
    };
    parsed.outcome_fit.observe(&call, ending);

    // Some responses are checked only under another operation. For example, a delete that returns
    // the removed value becomes a cas to nil.
    let restated = (outcome == Kind::Ok).then(|| style.restate(&call, &value, &parsed.words));
    record.kind = Some(outcome);
    if call.shape == Shape::Whole && outcome == Kind::Ok && record.end.is_none() {
        parsed.remarks.add(Remark::NoEnd, call.place.line);
    }
    // The unchecked parts of the response join the record's ignored fields, which the report lists.
    if !style.ignored.is_empty() {
        record.extras_mut().ignored.append(&mut style.ignored);
    }

    // 4. Put the operation back.
    match restated.flatten() {
        Some(Restated {
            f,
            argument,
            answer,
        }) => {
            (record.f, *record.result_mut()) = (f.to_owned(), Some(answer));
            if let Some(begin_at) = pairs.begins[end_at] {
                let begin = &mut pairs.records[begin_at];
                (begin.f, begin.value) = (f.to_owned(), Some(argument));
            }
        }
        None => call.put_back(value, pairs, end_at),
    }
    Ok(())
}

/// Says whether a record states in so many words that a read found nothing.
enum ExplicitMiss {
    /// A status says "not found", or the field for the response is nil.
    Yes,
    /// The response is an object, which may be `{"value":null}`.
    IfNilInside,
    No,
}

/// An operation whose response is being resolved.
pub(super) struct PendingAnswer {
    /// The name of the operation.
    pub(super) f: String,
    /// True if the operation returns a value that it found.
    pub(super) is_read: bool,
    shape: Shape,
    /// True if the operation ended with Jepsen's `:ok`, which no word in its response overrides.
    pub(super) is_jepsens_ok: bool,
    /// The argument. A read has none, so this is any value that it has next to its response.
    pub(super) argument: Option<Value>,
    pub(super) place: Position,
}

impl PendingAnswer {
    /// Takes the name, the argument and the response out of the records of an operation.
    fn take(
        pairs: &mut PairedRecords,
        end_at: usize,
        is_jepsens: bool,
    ) -> (PendingAnswer, Option<Value>) {
        let begin_at = pairs.begins[end_at];
        // A completion need not repeat the name of its operation.
        let f = match (&*pairs.records[end_at].f, begin_at) {
            ("", Some(begin_at)) => pairs.records[begin_at].f.clone(),
            _ => std::mem::take(&mut pairs.records[end_at].f),
        };
        let mut argument = begin_at.and_then(|begin_at| pairs.records[begin_at].value.take());
        let is_read = is_query(&f);

        let record = &mut pairs.records[end_at];
        let (shape, answer) = if record.part == Whole {
            (Shape::Whole, record.answer.take())
        } else if record.answer.is_none() {
            (Shape::Completion, record.value.take())
        } else {
            let repeated = record.value.take();
            if is_read || argument.is_none() {
                argument = repeated;
            }
            (Shape::CompletionWithResult, record.answer.take())
        };

        let call = PendingAnswer {
            f,
            is_read,
            shape,
            is_jepsens_ok: is_jepsens && record.kind == Some(Kind::Ok),
            argument,
            place: record.place,
        };
        (call, answer)
    }

    /// Writes the name, the argument and the resolved response into the records.
    fn put_back(self, answer: Value, pairs: &mut PairedRecords, end_at: usize) {
        let record = &mut pairs.records[end_at];
        (record.f, *record.result_mut()) = (self.f, Some(answer));

        // The value next to a read's response came from the completion, and does not belong in the
        // invocation.
        let is_from_completion = self.is_read && self.shape == Shape::CompletionWithResult;
        if let Some(begin_at) = pairs.begins[end_at] {
            pairs.records[begin_at].value = self.argument.filter(|_| !is_from_completion);
        }
    }

    /// Returns true if the response has a field of its own, and so is no repeated argument.
    pub(super) fn has_response_field(&self) -> bool {
        self.shape != Shape::Completion
    }

    pub(super) fn argument_or_nil(&self) -> &Value {
        self.argument.as_ref().unwrap_or(&Value::Null)
    }

    /// Returns the outcome that the record's type and its status fields state.
    fn stated_outcome(
        &self,
        record: &OpRecord,
        answer: Option<&Value>,
        parsed: &mut RecordSet,
    ) -> ParseResult<Meaning> {
        let statuses = &record.extras().statuses;
        let words = &mut parsed.words;
        match record.kind {
            // `{"status":503}`: the record has no type, so only its status fields decide.
            None => return words.combine(statuses, self.place),
            Some(Kind::Ok) => {}
            // `{"type":"fail"}`
            Some(kind) => return Ok(Meaning::Outcome(kind)),
        }

        // `{"value":0,"ok":false}`, with the mark `get:false=ok`.
        if self.is_marked_as_miss(answer, words) {
            return Ok(Meaning::Absent);
        }
        // `{"type":"ok","found":false}`
        if self.may_be_miss(answer) && words.is_absent(statuses) {
            return Ok(Meaning::Absent);
        }
        // In Jepsen's format, and in a user's mark, `ok` says that the call took effect.
        let marked = record.extras().marked.as_ref();
        if parsed.is_jepsens || marked.is_some_and(|it| it.has_outcome) {
            return Ok(Meaning::Outcome(Kind::Ok));
        }
        // `{"type":"ok","swapped":false}`: in other logs, `ok` may only say that the call returned.
        Ok(Meaning::Outcome(
            words.outcome_beside_ok(statuses, self.place),
        ))
    }

    fn explicit_miss(&self, stated: Meaning, answer: Option<&Value>) -> ExplicitMiss {
        if !self.is_read {
            return ExplicitMiss::No;
        }
        match answer {
            _ if stated == Meaning::Absent => ExplicitMiss::Yes,
            Some(Value::Null) if self.has_response_field() => ExplicitMiss::Yes,
            Some(Value::Map(_)) if self.has_response_field() => ExplicitMiss::IfNilInside,
            // A response that is absent says nothing, because a table may have left it out.
            _ => ExplicitMiss::No,
        }
    }

    /// Returns true if a read has a response, or if any other operation has an argument.
    fn has_data(&self, answer: Option<&Value>) -> bool {
        if !self.is_read {
            return !matches!(self.argument, None | Some(Value::Null));
        }
        // The record of a whole read may have its response in `value`.
        answer.is_some() || (self.has_response_field() && self.argument.is_some())
    }

    /// Returns true for a miss in the style of Go's `value, ok := m[key]`, which gives 0 and
    /// `false`. A status such as `false` usually means failure. If the user's mark declares it a
    /// success, and the value is only a zero, then the read found nothing.
    fn is_marked_as_miss(&self, answer: Option<&Value>, words: &Vocabulary) -> bool {
        if !self.is_read || !words.is_marked_word_no() {
            return false;
        }

        let value = match answer {
            Some(object @ Value::Map(_)) => wrapped_value(object, &self.f),
            // The response is absent, or is the `false` itself, so the value stands next to it.
            None | Some(Value::Bool(false)) => self.argument.clone(),
            Some(value) => Some(value.clone()),
        };
        is_zero(value.as_ref())
    }

    /// Returns true if a status such as `"found":false` is allowed to turn this read into a miss. A
    /// status cannot override a value that came with Jepsen's `:ok`, unless that is a zero value.
    fn may_be_miss(&self, answer: Option<&Value>) -> bool {
        self.is_read && (is_zero(answer) || !self.is_jepsens_ok)
    }
}
