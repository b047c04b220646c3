//! Collects the facts that the times of a log share, such as their zone, and refuses times that
//! cannot be compared. After the last row, `Clock::normalize` converts all times to those of
//! events.
//!
//! Until then, a `RawTime` is a fixed-point number: the written number multiplied by `UNIT`, which
//! is a billion.

use std::sync::Arc;

use super::parse::{split_zone, zone_offset};
use super::resolution::Resolution;
use super::{DAY, RawTime, TimeFields, UNIT, all_times, parse_time, steps};
use crate::Value;
use crate::formats::fields::OpRecord;
use crate::formats::source::{ParseResult, Position};

/// The properties that the times of a file share.
#[derive(Debug, Default)]
pub(in crate::formats) struct Clock {
    /// True if some time is not a plain whole number: it has a fraction, or is a date.
    has_fractions: bool,
    /// The first date with slashes.
    first_date: Option<String>,
    /// The first date in which either number may be the month, such as `03/04/2026`.
    unclear_date: Option<String>,
    /// The zone of the first date or time of day; empty if that names none.
    first_zone: Option<String>,
    /// True if some time is only a time of day, such as `23:59:58`.
    pub(in crate::formats) lacks_dates: bool,
    /// The number of decimals that each client's times have.
    pub(in crate::formats) resolution: Resolution,
    /// The places where a client's time goes back.
    pub(in crate::formats) setbacks: steps::ClockSteps,
    /// The time fields of the latest call with a duration.
    pub(in crate::formats) latest_duration_fields: Option<Arc<TimeFields>>,
    /// A note on how the units were inferred.
    pub(super) note_on_units: Option<String>,
}

/// The conversion from a `RawTime` to the time of an event, which is `(raw - zero) / divisor`.
#[derive(Clone, Copy, Default, PartialEq)]
pub(in crate::formats) struct TimeScale {
    pub(in crate::formats) zero: RawTime,
    pub(in crate::formats) divisor: RawTime,
}

impl Clock {
    /// Returns true if [`Clock::normalize`] takes the times for seconds, and converts them to
    /// nanoseconds.
    pub(in crate::formats) fn has_fractions(&self) -> bool {
        self.has_fractions
    }

    /// Parses a time. Refuses one that cannot be compared with the earlier ones.
    pub(in crate::formats) fn read(
        &mut self,
        value: &Value,
        place: Position,
    ) -> ParseResult<Option<RawTime>> {
        let Some(time) = parse_time(value) else {
            return Ok(None);
        };
        let text = value.field("$date").unwrap_or(value).as_text();
        // Fractions and dates both arrive as texts.
        self.has_fractions |= text.is_some();
        let Some((local, zone)) = text.and_then(split_zone) else {
            return Ok(Some(time));
        };
        let first = self.first_zone.get_or_insert_with(|| zone.to_owned());
        // Times in different zones can be compared only if both offsets are known.
        if first != zone && zone_offset(first).and(zone_offset(zone)).is_none() {
            let earlier = match first.is_empty() {
                true => "without a zone".to_owned(),
                false => format!("in {first}"),
            };
            return Err(place.expected(format!(
                "an offset such as +01:00 or Z in every time, because {value} cannot be compared \
                 with an earlier time {earlier}"
            )));
        }
        self.check_date(local, place)?;
        // A time of day counts from 0. The offset of its zone can move it into a second day.
        self.lacks_dates |= time < 2 * DAY;
        Ok(Some(time))
    }

    /// Refuses a log that spans several days if day and month can be confused in one of its dates.
    fn check_date(&mut self, time: &str, place: Position) -> ParseResult<()> {
        let date = time.split_whitespace().next().unwrap_or_default();
        const NO_MONTH: u32 = 99;
        let mut parts = date.split('/').map(|part| part.parse().unwrap_or(NO_MONTH));
        let (Some(one), Some(two), Some(_)) = (parts.next(), parts.next(), parts.next()) else {
            return Ok(());
        };
        if one <= 12 && two <= 12 && one != two {
            self.unclear_date.get_or_insert_with(|| date.to_owned());
        }
        let first = self.first_date.get_or_insert_with(|| date.to_owned());
        match &self.unclear_date {
            Some(unclear) if first != date => Err(place.expected(format!(
                "dates such as 2026-12-20, because it is unclear which number in {unclear} is the month"
            ))),
            _ => Ok(()),
        }
    }

    /// Converts all times to those of events, which are whole and not negative.
    pub(super) fn normalize(&self, records: &mut [OpRecord]) -> TimeScale {
        // If some times are negative, the earliest becomes the new zero.
        let zero = all_times(records).fold(0, |least, it| RawTime::min(least, *it));
        let latest = all_times(records).fold(zero, |most, it| most.max(*it));
        let divisor = self.divisor_for((latest - zero) / UNIT);
        for time in all_times(records) {
            *time = ((*time - zero) / divisor).min(u64::MAX.into());
        }
        TimeScale { zero, divisor }
    }

    /// Returns the divisor that keeps as many decimals as fit into an `i64`, whose maximum is about
    /// 9.2e18. `latest` is the latest time, in the file's own unit.
    fn divisor_for(&self, latest: RawTime) -> RawTime {
        if !self.has_fractions {
            return UNIT;
        }
        match latest {
            // Seconds since 1970 keep nine decimals, milliseconds six, and microseconds three.
            0..9_200_000_000 => 1,
            9_200_000_000..9_200_000_000_000 => 1_000,
            9_200_000_000_000..9_200_000_000_000_000 => 1_000_000,
            _ => UNIT,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_times_of_a_file_have_one_unit() {
        let settled = |written: &[&str]| {
            let value = |text: &&str| text.parse().map_or_else(|_| Value::from(*text), Value::Int);
            let mut clock = Clock::default();
            let record = |text| OpRecord {
                begin: clock
                    .read(&value(text), Position::default())
                    .expect("comparable"),
                ..OpRecord::default()
            };
            let mut records: Vec<OpRecord> = written.iter().map(record).collect();
            clock.pass_midnight(&mut records).expect("a clear pause");
            clock.normalize(&mut records);
            records.iter().filter_map(|it| it.begin).collect::<Vec<_>>()
        };
        assert_eq!(settled(&["3", "4"]), [3, 4]);
        assert_eq!(settled(&["3.5", "4"]), [3_500_000_000, 4_000_000_000]);
        assert_eq!(settled(&["0,5", "1"]), [500_000_000, 1_000_000_000]);
        let unix = "1700000000.25";
        assert_eq!(settled(&[unix]), [1_700_000_000_250_000_000]);
        let milliseconds = settled(&["1700000000001", "1700000000000.5"]);
        assert!(milliseconds[0] > milliseconds[1], "{milliseconds:?}");
        let microseconds = settled(&["1700000000000001", "1700000000000000.5"]);
        assert!(microseconds[0] > microseconds[1], "{microseconds:?}");
        let moments = settled(&["2026-12-20T03:14:51Z", "2026-12-20 03:14:50,5 UTC"]);
        assert!(moments[0] > moments[1], "{moments:?}");
        assert_eq!(settled(&["noon"]), [0; 0]);
        assert_eq!(settled(&["-30", "-5", "2"]), [0, 25, 32]);
        let day = settled(&["06:30:00", "20:00:00"]);
        assert!(day[0] < day[1], "{day:?}");
        for (earlier, later) in [
            ("23:59:59", "00:00:01"),
            ("11:59:59 PM", "12:00:01 AM"),
            ("2026-02-03 11:59:59 AM", "2026-02-03 12:00:01 PM"),
            ("2026-02-03 12:59:59 PM", "2026-02-03 01:00:01 PM"),
            ("2026-02-03 15:00:00 CET", "2026-02-03 14:00:02 WET"),
            ("2026-02-03 15:00:00 +0100 CET", "2026-02-03T14:00:02Z"),
            ("2026-02-03 15:00:00 UTC+1", "2026-02-03 09:00:02 EST"),
            ("2026-02-03 15:00:00 IST", "2026-02-03 15:00:02 IST"),
        ] {
            let (forth, back) = (settled(&[earlier, later]), settled(&[later, earlier]));
            assert_eq!(
                [forth[1] - forth[0], back[0] - back[1]],
                [2_000_000_000; 2],
                "{earlier}"
            );
        }
    }
}
