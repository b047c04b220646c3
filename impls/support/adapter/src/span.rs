//! Parses and writes lengths of time, such as `1.25s`, `300ms` and `2m`.
//!
//! Files have whole milliseconds, so a written value is read back unchanged.

use std::fmt;
use std::time::Duration;

use serde::{Deserializer, Serializer};

use crate::quantity;
use crate::toml_fields::TextVisitor;

/// Shows a length of time in seconds, to the millisecond.
pub struct Seconds(pub Duration);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (whole, ms) = (self.0.as_secs(), self.0.subsec_millis());
        let shown = match ms {
            0 => format!("{whole}s"),
            _ => format!("{whole}.{ms:03}").trim_end_matches('0').to_owned() + "s",
        };
        f.pad(&shown)
    }
}

/// The units of time, largest last, with their length in nanoseconds.
pub const UNITS: [(&str, u64); 6] = [
    ("ns", 1),
    ("us", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];

/// Parses a length of time, to the nanosecond. A unit is required, because a bare number could mean
/// seconds or milliseconds.
pub fn parse_exact(text: &str) -> Option<Duration> {
    quantity::parse(text, &UNITS, |unit, name| unit == name).map(Duration::from_nanos)
}

/// Parses a length of time. Returns `None` for any other text, and for fractions of a millisecond.
pub fn parse_span(text: &str) -> Option<Duration> {
    parse_exact(text).filter(|span| span.subsec_nanos().is_multiple_of(1_000_000))
}

/// Writes a length of time as [`Seconds`] shows it.
pub fn serialize<S: Serializer>(span: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&Seconds(*span))
}

/// Reads a length of time.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let expected = "a length of time with its unit, such as \"1.25s\" or \"300ms\"";
    deserializer.deserialize_any(TextVisitor(expected, parse_span))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_are_read_as_they_are_written() {
        for ms in (0..5_000).chain([59_999, 60_000, 3_600_000, 86_399_999]) {
            let span = Duration::from_millis(ms);
            assert_eq!(parse_span(&Seconds(span).to_string()), Some(span));
        }
        assert_eq!(parse_span("1.5m"), Some(Duration::from_secs(90)));
        assert_eq!(parse_span("300ms"), Some(Duration::from_millis(300)));
    }

    #[test]
    fn a_malformed_span_is_refused() {
        for wrong in [
            "",
            "s",
            "1",
            "-1s",
            "1,5s",
            "1.0005s",
            "1s2",
            "9e3s",
            "99999999999999999999s",
        ] {
            assert_eq!(parse_span(wrong), None, "{wrong}");
        }
    }
}
