//! Repairs the time fields of one row before they are parsed, and takes its time to live.

use super::{RowFields, bit_of};
use crate::Value;
use crate::formats::fields::Field;
use crate::formats::lifetime;
use crate::formats::times::{self, WrittenTime};

impl<'a> RowFields<'a> {
    /// Recognises a start and an end in a row such as `timestamp=1700000000
    /// responseTime=1700000002`. By its name, `responseTime` is a duration. Its value shows that it
    /// is the time of the response here.
    pub(in crate::formats::fields) fn recognize_response_time(&mut self) {
        let value = |role| Some(&self.get(role)?.value);
        if let Some(end) = value(Field::Duration)
            && !self.has(Field::Start)
            && !self.has(Field::End)
            && times::is_timestamp(value(Field::Time).and_then(times::parse_time), end)
        {
            self.roles |= bit_of(Field::Start) | bit_of(Field::End);
            for field in &mut self.fields {
                match field.role {
                    Field::Time => field.role = Field::Start,
                    Field::Duration => field.role = Field::End,
                    _ => {}
                }
            }
        }
    }

    /// Adds times of 0 to a row that has neither a start nor an end. A recorder may have left the
    /// times out because they are 0.
    pub(in crate::formats::fields) fn add_zero_times(&mut self) {
        self.add(Field::Start, "start", Value::Int(0));
        if !self.has(Field::Duration) {
            self.add(Field::End, "end", Value::Int(0));
        }
    }

    /// For a call with a duration, returns the field with its one time: the start, or else the end.
    /// The import later compares the units of these two fields.
    pub(in crate::formats::fields) fn time_beside_duration(&self) -> Option<WrittenTime<'a>> {
        self.get(Field::Duration)?;
        let written = |role| self.get(role).filter(|it| it.value != Value::Null);
        let field = written(Field::Start).or(written(Field::End))?;
        let is_start = field.role == Field::Start;
        Some(WrittenTime::new(field.name.clone(), &field.value, is_start))
    }

    /// Drops the placeholder, such as 0 or -1, that a recorder writes as the end of a call that
    /// never completed.
    pub(in crate::formats::fields) fn drop_unset_end(&mut self) {
        if let (Some(start), Some(end)) = (self.get(Field::Start), self.get(Field::End))
            && times::is_unset_end(&start.value, &end.value)
        {
            self.take(Field::End);
            // A duration of 0 would stand in for the end, but it was never set either.
            self.take_if(Field::Duration, |it| *it == Value::Int(0));
        }
    }

    /// Takes the time to live, and returns the shortest time in seconds that it may stand for.
    pub(in crate::formats::fields) fn take_lifetime(&mut self) -> Option<f64> {
        let name = self.get(Field::Expiry)?.name.clone();
        let limit = self.take_some(Field::Expiry)?;
        Some(lifetime::shortest_seconds(&name, &limit))
    }
}
