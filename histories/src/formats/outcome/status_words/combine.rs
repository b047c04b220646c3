//! Combines all status fields of an operation into one `Meaning`. The fields may disagree, so the
//! first rule that applies wins:
//!
//! | the fields have | example | result |
//! |---|---|---|
//! | 1. a definite `fail` or `info` | `"status":503` | that outcome |
//! | 2. a status or an error for "not found" | `"status":404` | `Absent` |
//! | 3. an error that is `fail` or `info` | `"error":"timeout"` | that outcome |
//! | 4. an unrecognised error, and no clear success | `"error":"oops"` | `info` |
//! | 5. a false `found`, and no vague failure | `"found":false` | `Absent` |
//! | 6. a vague failure | `"ok":false` | its outcome |
//! | 7. a success | `"status":200` | `ok` |
//! | 8. an unrecognised word | `"status":"LIMBO"` | an error that asks the user |
//!
//! If no field says anything, the result is `Nothing`.

use super::{Meaning, StatusField, StatusKind, Vocabulary};
use crate::Kind;
use crate::formats::ambiguity::ask_outcome;
use crate::formats::source::{ParseResult, Position};

/// The statements of the fields so far.
#[derive(Default)]
struct Statements<'a> {
    /// The definite outcome. `info` outweighs `fail`, which outweighs `ok`.
    definite: Option<Kind>,
    /// The outcome of the vague failures, such as `"ok":false`.
    vague: Option<Kind>,
    /// The meaning of the error fields: an `Outcome`, or `Unknown`.
    error: Option<Meaning>,
    says_not_found: bool,
    is_found_flag_false: bool,
    /// The first status with a word that is not recognised.
    unrecognised: Option<&'a StatusField>,
}

impl<'a> Statements<'a> {
    fn add(&mut self, status: &'a StatusField, meaning: Meaning) {
        match meaning {
            Meaning::Nothing => {}
            _ if status.kind == StatusKind::Error => self.add_error(meaning),
            Meaning::Outcome(kind) => self.definite = self.definite.max(Some(kind)),
            Meaning::Wrong(kind) => self.vague = self.vague.max(Some(kind)),
            Meaning::Absent if status.kind == StatusKind::Found => self.is_found_flag_false = true,
            Meaning::Absent => self.says_not_found = true,
            Meaning::Unknown => self.unrecognised = self.unrecognised.or(Some(status)),
        }
    }

    /// Adds an error field. An error with a definite outcome replaces earlier errors. Any other
    /// error counts only if there is no earlier one.
    fn add_error(&mut self, meaning: Meaning) {
        match (meaning, self.error) {
            (Meaning::Outcome(_), _) => self.error = Some(meaning),
            (_, Some(_)) => {}
            (Meaning::Absent, None) => self.says_not_found = true,
            (_, None) => self.error = Some(Meaning::Unknown),
        }
    }

    /// Applies the rules in the header.
    fn decide(self, place: Position) -> ParseResult<Meaning> {
        // Rules 1 to 3.
        if let Some(kind @ (Kind::Fail | Kind::Info)) = self.definite {
            return Ok(Meaning::Outcome(kind));
        }
        if self.says_not_found {
            return Ok(Meaning::Absent);
        }
        if let Some(error @ Meaning::Outcome(Kind::Fail | Kind::Info)) = self.error {
            return Ok(error);
        }

        // Rule 4. From here on, `definite` can only be a success.
        let is_clear_success = self.definite.is_some() && self.vague.is_none();
        if self.error == Some(Meaning::Unknown) && !is_clear_success {
            return Ok(Meaning::Outcome(Kind::Info));
        }
        // Rule 5 ranks below rule 2, because a call that went wrong has `"found":false` too.
        if self.is_found_flag_false && self.vague.is_none() {
            return Ok(Meaning::Absent);
        }

        // Rules 6 to 8.
        if let Some(kind) = self.vague.or(self.definite) {
            return Ok(Meaning::Outcome(kind));
        }
        match self.unrecognised {
            Some(StatusField { name, value, .. }) => {
                ask_outcome(place, &format!("`{name}` is"), &value.to_text())
            }
            None => Ok(Meaning::Nothing),
        }
    }
}

impl Vocabulary {
    pub(in crate::formats) fn combine(
        &mut self,
        statuses: &[StatusField],
        place: Position,
    ) -> ParseResult<Meaning> {
        let mut statements = Statements::default();
        for status in statuses {
            let meaning = self.classify_field(status.kind, &status.value);
            if matches!(
                meaning,
                Meaning::Outcome(Kind::Fail) | Meaning::Wrong(Kind::Fail)
            ) {
                self.note_refusal(&status.value.to_text());
            }
            statements.add(status, meaning);
        }
        statements.decide(place)
    }

    /// Returns the outcome of a call whose type is `ok`. That type may only mean that the call
    /// returned, as next to `"swapped":false`.
    pub(in crate::formats::outcome) fn outcome_beside_ok(
        &mut self,
        statuses: &[StatusField],
        place: Position,
    ) -> Kind {
        let says_outcome =
            |it: &&StatusField| !matches!(it.kind, StatusKind::Error | StatusKind::Found);
        let others = Vec::from_iter(statuses.iter().filter(says_outcome).cloned());
        match self.combine(&others, place) {
            Ok(Meaning::Outcome(kind)) => kind,
            _ => Kind::Ok,
        }
    }

    /// Returns true if a status field other than the error says that nothing was found.
    pub(in crate::formats::outcome) fn is_absent(&mut self, statuses: &[StatusField]) -> bool {
        let mut statuses = statuses.iter().filter(|it| it.kind != StatusKind::Error);
        statuses.any(|it| self.classify_field(it.kind, &it.value) == Meaning::Absent)
    }
}
