//! Covers a log in which every cas has failed, and whose recorder leaves out `false`. The field
//! `swapped` then never appears at all, so each cas looks successful.
//!
//! The user says how to read a cas without a response:
//!
//! | flag | the missing response is | the cas |
//! |---|---|---|
//! | `--field cas.answer=none` | no information, as the import assumes | has swapped |
//! | `--field cas.answer=result` | a real result: `false` | has found another value |

use super::{CallEnd, OmittedFalse};
use crate::formats::fields::is_cas;
use crate::formats::outcome::status_words::is_specific_to_operations;
use crate::formats::outcome::{Meanings, Vocabulary};
use crate::formats::pairs::PairedRecords;
use crate::{Choice, Question, Value};

/// The name by which flags refer to the responses of cas calls.
const CAS_ANSWER: &str = "cas.answer";

impl OmittedFalse {
    /// Returns the question with these two answers, unless the log or the user has settled it.
    ///
    /// Use this only if no read has returned the new value of any cas, because such a read would
    /// prove a swap.
    pub(in crate::formats) fn ask_about_cas(&self, meanings: &Meanings) -> Option<Question> {
        let topic = "whether a cas without a response has swapped (none), although no read returned its \
                     value, or its response is a `false` that was left out (result)";
        let answers = ["none", "result"].map(|it| Choice::field(CAS_ANSWER, it));
        let may_be_omitted = !self.has_cas_answer && self.fields_seen_false.is_empty();
        let is_unanswered = meanings.field(CAS_ANSWER).is_none();
        // Swaps that never happened show up as violations, so a valid verdict needs no answer.
        (may_be_omitted && is_unanswered).then(|| Question::new(topic, answers).only_if_invalid())
    }
}

/// Gives each cas without a response the response `false`, if the user has chosen that reading.
pub(super) fn fill_responses(pairs: &mut PairedRecords, vocabulary: &mut Vocabulary) {
    if vocabulary.meanings.field(CAS_ANSWER) != Some("result") {
        return;
    }

    for at in 0..pairs.records.len() {
        let lacks_response = |end: CallEnd<'_>| {
            let has_specific_field = end
                .statuses()
                .any(|(_, field, _)| is_specific_to_operations(field));
            is_cas(end.f)
                && !has_specific_field
                && !end.has_response()
                && end.seems_successful(vocabulary)
        };
        if CallEnd::at(pairs, at).is_some_and(lacks_response) {
            pairs.records[at].answer = Some(Value::Bool(false));
        }
    }
}
