//! Asks about the guesses that the import of a log has made.
//!
//! A *question* lists other ways to read the file, as flags. `tribunal verify` tries those, and
//! asks the user only if they change the verdict. The passes of the import have left their
//! observations in the `RecordSet`, and each observer words its own questions.

use std::collections::BTreeSet;

use crate::formats::fields::RecordSet;
use crate::formats::pairs::PairedRecords;
use crate::formats::source::{ParseResult, Position};
use crate::formats::{ambiguity, ignored};
use crate::{History, Kind, Question};

/// Adds the questions about the clock, the words for outcomes and the ignored fields.
pub(in crate::formats) fn ask_about_fields(
    pairs: &PairedRecords,
    parsed: &RecordSet,
    history: &mut History,
) {
    // If the file names no clients, they were made up. An ignored field may name the real ones.
    if pairs.has_made_up {
        let fields = ambiguity::client_fields(&pairs.records).into_iter();
        history.may_be_clients = Some(fields.map(str::to_owned).collect());
    }
    // Ask whether the clock was set back, unless the user has passed `--order`.
    if parsed.words.meanings.order.is_none() {
        parsed.clock.setbacks.ask(history);
    }

    // Jepsen documents its fields and outcomes. In any other log they were inferred, so the report
    // shows how some lines were read, and the inferences may need questions.
    history.has_own_layout = !parsed.is_jepsens;
    if !parsed.is_jepsens {
        ask_about_outcomes(parsed, history);
    }
    ignored::add_questions(pairs, parsed, history);
}

fn ask_about_outcomes(parsed: &RecordSet, history: &mut History) {
    // A word for an outcome may have been misread. For example, if `false` means failure, no write
    // has ever succeeded.
    let about_words = parsed.outcome_fit.questions().into_iter();
    // Go's `omitempty` leaves out `false`, so a failed cas may look successful. But if a read has
    // returned the new value of some cas, that cas did succeed, and there is no reason to ask.
    let about_cas = parsed.omitted_false.ask_about_cas(&parsed.words.meanings);
    let about_cas = about_cas.filter(|_| parsed.outcome_fit.are_swaps_unseen());
    // A response may be a result, or mean nothing, as with deletes that always return `false`.
    let about_responses = parsed.answer_style.questions();
    let all = about_words.chain(about_cas).chain(about_responses);
    all.for_each(|it| history.ask(it));
}

/// Checks the keys that were taken from a field `id` next to a table's name. If no id repeats, the
/// field may only number the records, and no two calls would be compared. Returns an error then,
/// which asks the user.
pub(super) fn ask_whether_id_is_key(history: &History) -> ParseResult<()> {
    let events = history.events.iter();
    let begins = events.filter(|event| event.kind == Kind::Invoke);
    let keys: BTreeSet<_> = begins.clone().map(|event| &event.key).collect();
    if keys.len() < 2 || keys.len() < begins.count() {
        return Ok(());
    }
    let place = Position::of_line(history.line(0));
    let question = "no two operations have the same id; is it their key, or only the number of the \
                    record (none)?";
    ambiguity::ask_meaning(place, question, "id", &["key", "none"])
}

impl Question {
    /// Limits the question to a valid verdict. An invalid verdict stands without an answer.
    pub(in crate::formats) fn only_if_valid(mut self) -> Question {
        self.if_valid = Some(true);
        self
    }

    /// Limits the question to an invalid verdict. A valid verdict stands without an answer.
    pub(in crate::formats) fn only_if_invalid(mut self) -> Question {
        self.if_valid = Some(false);
        self
    }

    /// Says that the truth may be missing from the answers. The verdict is then unknown until the
    /// user replies, even if all answers agree.
    pub(in crate::formats) fn open_ended(mut self) -> Question {
        self.is_open_ended = true;
        self
    }
}
