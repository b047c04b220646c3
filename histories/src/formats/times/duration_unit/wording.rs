//! Words the questions and the note about the units of an imported log. Each names a unit as the
//! meaning that `--field` would give a field, such as `duration_ms`.

use super::Clues;
use super::units::Ratio;
use crate::Answer;
use crate::formats::ambiguity::{ask_meaning, fields_answer};
use crate::formats::fields::OpRecord;
use crate::formats::source::ParseError::Ambiguous;
use crate::formats::source::{ParseResult, Position};
use crate::formats::times::durations::with_durations;

/// Returns the error for a file in which only some durations have a unit.
pub(in crate::formats::times) fn ask_for_missing_unit<T>(records: &[OpRecord]) -> ParseResult<T> {
    let mut all = with_durations(records);
    let Some((record, duration)) = all.find(|(_, it)| it.unit().is_none()) else {
        return Err(records[0]
            .place
            .expected("a unit for every duration, or for none"));
    };
    let name = &duration.fields.duration;
    let question = format!("other durations have a unit; what is that of `{name}`?");
    let units = ["duration_s", "duration_ms", "duration_us", "duration_ns"];
    ask_meaning(record.place, &question, name, &units)
}

impl Clues<'_> {
    /// Returns the note that tells the user which units were inferred.
    pub(super) fn describe(&self, ratio: Ratio) -> String {
        let names = self.names_with_units(ratio).into_iter();
        let names =
            Vec::from_iter(names.map(|(name, read)| format!("`{name}` is read as `{read}`")));
        format!("{}: no other unit fits the calls", names.join(", and "))
    }

    /// Returns the error that asks the user for the units, with one answer for each fitting ratio.
    pub(super) fn ask<T>(&self, place: Position, fitting: &[Ratio]) -> ParseResult<T> {
        let to_answer = |ratio: &Ratio| -> Answer {
            let names = self.names_with_units(*ratio);
            fields_answer(names.iter().map(|(name, meaning)| (*name, &**meaning)))
        };
        let question = match &self.names_with_units(fitting[0])[..] {
            [(name, _)] => format!("what is the unit of `{name}`: seconds, milliseconds, …?"),
            _ => format!(
                "what are the units of `{}` and `{}`: seconds, milliseconds, …?",
                self.fields.time, self.fields.duration
            ),
        };
        Err(Ambiguous(
            place,
            question,
            fitting.iter().map(to_answer).collect(),
        ))
    }

    /// Returns the fields whose unit is not certain, each with its meaning under this ratio.
    fn names_with_units(&self, ratio: Ratio) -> Vec<(&str, String)> {
        let (times, durations) = self.units_for_ratio(ratio).expect("the ratio is possible");
        let fields = self.fields;

        let mut names = Vec::new();
        if fields.time_unit.is_none() {
            let role = if fields.is_start { "start" } else { "end" };
            names.push((&*fields.time, format!("{role}_{}", times.name())));
        }
        if self.duration_unit.is_none() {
            names.push((&*fields.duration, format!("duration_{}", durations.name())));
        }
        names
    }
}
