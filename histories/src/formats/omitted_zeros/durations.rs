//! Restores the durations of 0 in a log that leaves them out, as Go's `omitempty` does.
//!
//! A call with a start but no duration has two readings: it took no time, or it never ended. If
//! nothing else shows that it ended, the history gets a *question*: `tribunal verify` tries both
//! readings, and asks the user if the verdicts differ. The user answers with a flag such as
//! `--outcome without-duration_ms=ok`, or `=info` for calls that never ended.

use std::sync::Arc;

use super::OmittedZeros;
use crate::formats::fields::OpRecord;
use crate::formats::fields::RecordPart::Whole;
use crate::formats::outcome::{Meaning, Vocabulary};
use crate::formats::times::RawDuration;
use crate::objects::is_query;
use crate::{Choice, Kind, Question, Value};

/// The reading of a call without a duration.
#[derive(Clone, Copy, PartialEq)]
enum Reading {
    TookNoTime,
    NeverEnded,
}

impl OmittedZeros {
    /// Gives the duration 0 to the calls that lack one, if they took no time. Returns a question if
    /// some of them may also have never ended.
    pub(in crate::formats) fn fill_durations(
        &mut self,
        records: &mut [OpRecord],
        words: &mut Vocabulary,
    ) -> Option<Question> {
        // The names and units of the file's fields for the time and the duration.
        let fields = Arc::clone(&shortest_if_zeros_omitted(records)?.fields);
        let mut lacking = Vec::from_iter(records.iter_mut().filter(|it| lacks_duration(it, words)));
        self.are_suspected |= !lacking.is_empty();
        if lacking.is_empty() {
            return None;
        }

        // If some have surely ended, the others probably have too.
        let has_ended = Vec::from_iter(lacking.iter().map(|it| has_surely_ended(it, words)));
        let assumed = if has_ended.contains(&true) {
            Reading::TookNoTime
        } else {
            Reading::NeverEnded
        };
        let name = fields.name_of_duration();
        let word = format!("without-{name}");
        let declared = words.user_outcome(&word);
        let mut question = None;
        if declared.is_none() && has_ended.contains(&false) {
            question = Some(ask_about_missing(name, &word, assumed));
        }

        let took_no_time = match declared {
            Some(outcome) => outcome == Kind::Ok,
            None => assumed == Reading::TookNoTime,
        };
        let zero = RawDuration::new(&Value::Int(0), fields);
        for (record, has_ended) in lacking.iter_mut().zip(has_ended) {
            if has_ended || took_no_time {
                record.extras_mut().duration.clone_from(&zero);
            } else if let Some(outcome) = declared {
                record.kind = Some(outcome);
            }
        }
        question
    }
}

/// Returns the shortest written duration, if the durations suggest that zeros were left out.
fn shortest_if_zeros_omitted(records: &[OpRecord]) -> Option<&RawDuration> {
    /// If even the shortest written duration is above this, no call was quick enough to be logged
    /// as 0.
    const SHORTEST_DURATION_MAX: f64 = 2.0;

    let durations = || {
        records
            .iter()
            .filter_map(|it| it.extras().duration.as_ref())
    };
    let shortest = durations().min_by(|one, other| one.number.total_cmp(&other.number))?;
    let may_be_omitted = shortest.number > 0.0 && shortest.number <= SHORTEST_DURATION_MAX;
    if !may_be_omitted || !durations().all(RawDuration::is_whole_number) {
        return None;
    }
    Some(shortest)
}

/// Asks about the calls that lack the field `name`. Flags refer to these calls by `word`. The first
/// answer is the assumed reading.
fn ask_about_missing(name: &str, word: &str, assumed: Reading) -> Question {
    let topic = format!(
        "whether the calls that lack `{name}` never ended (info), or took no time (ok), since no \
                 other call has a duration of 0"
    );
    let answer = |kind| Choice::Outcome(word.to_owned(), kind);
    // A call that never ends allows more orders than a call that took no time.
    match assumed {
        // This reading can only invent a violation.
        Reading::TookNoTime => {
            Question::new(topic, [Kind::Ok, Kind::Info].map(answer)).only_if_invalid()
        }
        // This reading can only hide a violation.
        Reading::NeverEnded => {
            Question::new(topic, [Kind::Info, Kind::Ok].map(answer)).only_if_valid()
        }
    }
}

/// Returns true if a call has an outcome, or is a read that returned a value.
fn has_surely_ended(record: &OpRecord, words: &mut Vocabulary) -> bool {
    // `combine` interprets fields such as `status` and `error`. `Absent` means "not found".
    let meaning = words.combine(&record.extras().statuses, record.place);
    let is_answered = record.answer.as_ref().is_some_and(|it| *it != Value::Null);
    let has_outcome =
        record.kind.is_some() || matches!(meaning, Ok(Meaning::Outcome(_) | Meaning::Absent));
    has_outcome || (is_query(&record.f) && is_answered)
}

/// Returns true if a call has one time and no duration, and no unknown outcome explains that.
fn lacks_duration(record: &OpRecord, words: &mut Vocabulary) -> bool {
    let extras = record.extras();
    let has_one_time = record.begin.is_some() != record.end.is_some();
    if record.part != Whole || record.is_nemesis() || extras.duration.is_some() || !has_one_time {
        return false;
    }

    let has_doubt = |it| matches!(it, Ok(Meaning::Outcome(Kind::Info)));
    record.kind != Some(Kind::Info) && !has_doubt(words.combine(&extras.statuses, record.place))
}
