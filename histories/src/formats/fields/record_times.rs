//! Fills in the times of a record from the fields of its row.
//!
//! An invocation or a completion has one time, which is optional. A whole operation needs a start
//! or an end, and may have a duration in place of the other.

use super::RecordPart::{End, Whole};
use super::record::{RowField, RowFields};
use super::{Field, OpRecord, RecordSet, missing_field};
use crate::Value;
use crate::formats::order::RealOrder;
use crate::formats::outcome::is_nothing;
use crate::formats::remarks::Remark;
use crate::formats::source::ParseResult;
use crate::formats::times::{self, RawDuration, RawTime, TimeFields, WrittenTime};

impl RecordSet {
    pub(super) fn fill_times(
        &mut self,
        record: &mut OpRecord,
        fields: &mut RowFields,
    ) -> ParseResult<()> {
        if record.part != Whole {
            // The index is in `spellings` already. Take it, so that it is not reported as an
            // ignored field.
            fields.take(Field::Index);
            return self.fill_event_time(record, fields.take_some(Field::Time));
        }

        // A file may have the date in one field, and only the time of day in the others.
        let date = fields.take_if(Field::Date, |it| times::parse_time(it).is_none());
        fields.drop_unset_end();
        // Taking a field erases its name, which `fill_duration` needs.
        let time_field = fields.time_beside_duration();
        record.begin = self.take_time(record, fields, Field::Start, date.as_ref())?;
        record.end = self.take_time(record, fields, Field::End, date.as_ref())?;

        // If the start or the end is missing, a duration can supply it.
        let duration = fields.get(Field::Duration);
        let duration = duration.filter(|it| it.value != Value::Null);
        match (record.begin, record.end, duration) {
            (None, None, _) => Err(missing_field(record.place, "start", "a number")),
            (Some(_), Some(_), _) | (.., None) => Ok(()),
            (.., Some(duration)) => self.fill_duration(record, duration, time_field),
        }
    }

    /// Takes and parses the start or the end of a whole operation, as `role` says.
    fn take_time(
        &mut self,
        record: &OpRecord,
        fields: &mut RowFields,
        role: Field,
        date: Option<&Value>,
    ) -> ParseResult<Option<RawTime>> {
        let is_set = |it: &Value| !it.as_text().is_some_and(is_nothing);
        let Some(value) = fields.take_some(role).filter(is_set) else {
            return Ok(None);
        };

        let is_end = role == Field::End;
        let dated = date.and_then(|date| join_date(date, &value));
        let time = self.read_time(record, is_end, dated.as_ref().unwrap_or(&value))?;
        if time.is_none() {
            let name = if is_end { "end" } else { "start" };
            let expected = "to be a number or a time such as 2026-12-20T03:14:51.2Z";
            return Err(record
                .place
                .expected(format!("`{name}` {expected}, found {value}")));
        }
        Ok(time)
    }

    /// Adds the duration to a whole operation that has only one time. `time_field` describes the
    /// field with that time.
    fn fill_duration(
        &mut self,
        record: &mut OpRecord,
        duration: &RowField<'_>,
        time_field: Option<WrittenTime<'_>>,
    ) -> ParseResult<()> {
        let RowField { name, value, .. } = duration;
        let place = record.place;
        // A `responseTime` may be the time of the response.
        if times::is_timestamp(record.begin, value) {
            let is_end = true;
            record.end = self.read_time(record, is_end, value)?;
            return Ok(());
        }

        let expected = || {
            place.expected(format!(
                "`{name}` to be a duration such as 5ms, found {value}"
            ))
        };
        let time_field = time_field.ok_or_else(|| missing_field(place, "start", "a number"))?;
        // The time and the duration may have different units, which a later pass compares. So the
        // duration carries a description of both fields. To save memory, a call shares that
        // description with the previous call if the two are equal.
        let latest = &mut self.clock.latest_duration_fields;
        let both_fields = TimeFields::share(latest, &time_field, name, &self.words.meanings);
        let duration = RawDuration::new(value, both_fields).ok_or_else(expected)?;
        record.extras_mut().duration = Some(duration);
        self.spellings.durations.set(record.number, value);
        Ok(())
    }

    /// Fills in the time of an invocation or a completion. The time is optional, because the lines
    /// give an order. Jepsen writes -1 for a missing time.
    fn fill_event_time(
        &mut self,
        record: &mut OpRecord,
        written: Option<Value>,
    ) -> ParseResult<()> {
        let Some(written) = written.filter(|it| *it != Value::Int(-1)) else {
            return Ok(());
        };

        let time = self.read_time(record, record.part == End, &written);
        // Where times do not decide the order, a malformed time is harmless.
        if self.is_indexed()
            || record.is_nemesis()
            || self.words.meanings.order == Some(RealOrder::Lines)
        {
            record.begin = time.ok().flatten();
            return Ok(());
        }

        record.begin = time?;
        if record.begin.is_none() {
            self.remarks.add(Remark::NoTime, record.place.line);
        }
        Ok(())
    }

    /// Parses one time of a record. Also notes its resolution, and its spelling for reports.
    fn read_time(
        &mut self,
        record: &OpRecord,
        is_end: bool,
        written: &Value,
    ) -> ParseResult<Option<RawTime>> {
        let time = self.clock.read(written, record.place)?;
        if time.is_some() && !record.is_nemesis() && !self.is_indexed() {
            self.clock
                .resolution
                .note(record.client_number(), is_end, written);
        }

        // An event keeps a positive whole number itself, so only other spellings need saving.
        if record.part == Whole || !matches!(written, Value::Int(1..)) {
            self.spellings.add_time(record.number, is_end, written);
        }
        Ok(time)
    }
}

/// Puts a date before a time of day. Returns `None` if the result is no time.
fn join_date(date: &Value, time: &Value) -> Option<Value> {
    let joined = Value::Text(format!("{} {}", date.to_text(), time.to_text()));
    times::parse_time(&joined).is_some().then_some(joined)
}
