//! Repairs a log that has times of day without dates, and passes midnight.
//!
//! Picture the times on a dial of 24 hours. The log is taken to begin after the largest gap on
//! that dial. Take 23:58, 23:59 and 00:01. The gap across midnight is 2 minutes, and the gap
//! from 00:01 to 23:58 is far larger. So the log begins at 23:58, and 00:01 moves to the next
//! day. If no gap stands out, the result is an error.

use super::{Clock, DAY, RawTime, all_times};
use crate::formats::fields::OpRecord;
use crate::formats::source::ParseResult;

const HOUR: RawTime = DAY / 24;

impl Clock {
    /// Moves the times after midnight to the next day. Returns a note if it has changed any.
    pub(super) fn pass_midnight(&self, records: &mut [OpRecord]) -> ParseResult<Option<String>> {
        // The list stays empty for a log with dates.
        let undated = all_times(records).filter(|_| self.lacks_dates);
        let mut times: Vec<RawTime> = undated.map(|it| *it).collect();
        times.sort_unstable();
        let gaps_with_ends = times.windows(2).map(|it| (it[1] - it[0], it[1]));
        let Some((largest_inner_gap, after_gap)) = gaps_with_ends.max() else {
            return Ok(None);
        };
        let span = times[times.len() - 1] - times[0];
        let midnight_gap = DAY - span;

        // Times that span more than two days are not just times of day.
        if span > 2 * DAY || is_within_one_day(midnight_gap, largest_inner_gap) {
            return Ok(None);
        }

        // To mark the log's beginning, the inner gap must stand out clearly.
        if largest_inner_gap < (2 * midnight_gap).max(HOUR) {
            let expected = "dates with the times, because these may pass midnight";
            return Err(records[0].place.expected(expected));
        }
        for time in all_times(records).filter(|time| **time < after_gap) {
            *time += DAY;
        }
        let note = "the times have no dates, and were taken to pass midnight";
        Ok(Some(note.to_owned()))
    }
}

/// Returns true if the gap across midnight is long enough to be the time outside the log.
fn is_within_one_day(midnight_gap: RawTime, largest_inner_gap: RawTime) -> bool {
    // The gap is as long as a night. So a log with only 06:30 and 20:00 lies within one day,
    // although its inner gap is larger.
    if midnight_gap >= 6 * HOUR {
        return true;
    }
    midnight_gap >= HOUR && midnight_gap >= largest_inner_gap
}
