//! The two fields that give the time and the duration of an imported call, with the units that are
//! certain. A unit is certain if a name such as `start_ms` has it, if `--field` declares it, or if
//! the form of the value implies it, as a date does.

use std::borrow::Cow;
use std::sync::Arc;

use super::units::Unit;
use crate::Value;
use crate::formats::outcome::Meanings;
use crate::formats::times::unit_of_field;

/// The names of the two fields, each with its unit if that is certain.
#[derive(Debug)]
pub(in crate::formats) struct TimeFields {
    /// The name of the field with the time.
    pub(super) time: String,
    /// True if that time is the call's start, and false if it is its end.
    pub(super) is_start: bool,
    pub(super) time_unit: Option<Unit>,
    /// The name of the field with the duration.
    pub(super) duration: String,
    pub(in crate::formats::times) duration_unit: Option<Unit>,
}

impl TimeFields {
    /// Returns the fields of a call with this time. Most calls share them with the previous call,
    /// whose fields are in `latest`.
    pub(in crate::formats) fn share(
        latest: &mut Option<Arc<TimeFields>>,
        time: &WrittenTime<'_>,
        duration: &str,
        meanings: &Meanings,
    ) -> Arc<TimeFields> {
        let is_same = |it: &&Arc<TimeFields>| it.time == time.name && it.duration == duration;
        if let Some(same) = latest.as_ref().filter(is_same) {
            return Arc::clone(same);
        }

        let named_unit = |name| {
            let declared = meanings.field(name).and_then(unit_of_field);
            declared
                .or_else(|| unit_of_field(name))
                .map(Unit::of_length)
        };
        let fields = TimeFields {
            time: time.name.to_string(),
            is_start: time.is_start,
            time_unit: time.unit.or_else(|| named_unit(&time.name)),
            duration: duration.to_owned(),
            duration_unit: named_unit(duration),
        };
        Arc::clone(latest.insert(Arc::new(fields)))
    }

    pub(in crate::formats) fn name_of_duration(&self) -> &str {
        &self.duration
    }
}

/// The field with the one time of a call.
pub(in crate::formats) struct WrittenTime<'a> {
    name: Cow<'a, str>,
    is_start: bool,
    /// The unit that the form of the value implies, whatever its field is called.
    unit: Option<Unit>,
}

impl<'a> WrittenTime<'a> {
    pub(in crate::formats) fn new(name: Cow<'a, str>, value: &Value, is_start: bool) -> Self {
        // A colon shows a date or a time of day, which is parsed into seconds. An object with
        // seconds and nanoseconds is parsed into nanoseconds. MongoDB's `$` objects only wrap a
        // number.
        let unit = match value.field("$date").unwrap_or(value) {
            Value::Text(text) if text.contains(':') => Some(Unit::SECONDS),
            Value::Map(parts) if parts.keys().all(|it| !it.starts_with('$')) => {
                Some(Unit::NANOSECONDS)
            }
            _ => None,
        };
        WrittenTime {
            name,
            is_start,
            unit,
        }
    }
}
