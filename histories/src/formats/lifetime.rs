//! Interprets the time to live in a field such as `ttl`, `lease_ms` or `expires_at`. The import
//! uses it to decide whether a key may have expired during the history, which would explain a read
//! of nil.

use super::times;
use crate::Value;
use crate::synonyms::normalize;

/// A limit without a unit that is at least this large may count milliseconds.
const MILLISECONDS_MIN: f64 = 100.0;

/// Returns true if the limit is a point in time, and not a duration.
pub(super) fn is_deadline(name: &str, limit: &Value) -> bool {
    let since_1970 = times::parse_number(limit).and_then(times::epoch_ticks_per_second);
    since_1970.is_some() || normalize(name).ends_with("at")
}

/// Returns the limit in seconds, which are also the default unit; 0 if it is not a number.
pub(super) fn likely_seconds(name: &str, limit: &Value) -> f64 {
    let number = times::parse_number(limit).unwrap_or(0.0);
    match times::epoch_ticks_per_second(number) {
        Some(ticks) => number / ticks,
        None => number * unit_of(name).unwrap_or(1.0),
    }
}

/// The shortest duration in seconds that the limit may stand for.
pub(super) fn shortest_seconds(name: &str, limit: &Value) -> f64 {
    if is_deadline(name, limit) {
        // The time that is left until a deadline is not known here, and may be none.
        return 0.0;
    }

    let seconds = likely_seconds(name, limit);
    if unit_of(name).is_none() && seconds >= MILLISECONDS_MIN {
        return seconds / 1e3;
    }
    seconds
}

/// Returns the seconds in one unit of a field, if its name shows that. `EX` and `PX` are Redis's
/// options.
fn unit_of(name: &str) -> Option<f64> {
    match &*normalize(name) {
        "ex" => Some(1.0),
        "px" => Some(1e-3),
        // Several units may fit the end of a name, such as `s` and `ms`. Take the shortest, in
        // seconds.
        name => times::without_unit(name).map(|it| it.1).reduce(f64::min),
    }
}
