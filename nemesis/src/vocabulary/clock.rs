//! Changes to clocks.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use tribunal_adapter::span::{Seconds, parse_span};

/// A change to the time of day that a node sees: `jump +90s`, `drift -50%` or `strobe 2s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClockChange {
    /// The clock is ahead by this many milliseconds; a negative number is behind.
    Jump(i64),
    /// The clock is faster by this percentage, or slower if it is negative; 100 is twice as fast.
    Drift(i32),
    /// The clock jumps ahead by this many milliseconds and back, again and again.
    Strobe(u32),
}

impl ClockChange {
    /// The largest jump or strobe that is accepted: 14 days. In milliseconds, that fits the `u32`
    /// of a strobe.
    const MOST_MS: u64 = 14 * 24 * 3_600_000;

    /// Returns the largest error of the clock within the time `lasts`.
    pub fn farthest(self, lasts: Duration) -> Duration {
        match self {
            ClockChange::Jump(ms) => Duration::from_millis(ms.unsigned_abs()),
            ClockChange::Drift(percent) => lasts * percent.unsigned_abs() / 100,
            ClockChange::Strobe(ms) => Duration::from_millis(ms.into()),
        }
    }
}

impl fmt::Display for ClockChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let span = |ms| Seconds(Duration::from_millis(ms));
        match self {
            ClockChange::Jump(ms) => {
                let sign = if *ms < 0 { '-' } else { '+' };
                write!(f, "jump {sign}{}", span(ms.unsigned_abs()))
            }
            ClockChange::Drift(percent) => write!(f, "drift {percent:+}%"),
            ClockChange::Strobe(ms) => write!(f, "strobe {}", span((*ms).into())),
        }
    }
}

impl FromStr for ClockChange {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let span = |text: &str| {
            let ms = parse_span(text)?.as_millis() as u64;
            (1..=ClockChange::MOST_MS).contains(&ms).then_some(ms)
        };
        let read = || match text.split_once(' ')? {
            ("jump", by) => match by.split_at_checked(1)? {
                ("+", by) => Some(ClockChange::Jump(span(by)? as i64)),
                ("-", by) => Some(ClockChange::Jump(-(span(by)? as i64))),
                _ => None,
            },
            ("drift", by) => {
                let (sign, by) = by.split_at_checked(1)?;
                let percent = i32::from(by.strip_suffix('%')?.parse::<u16>().ok()?);
                match (sign, percent) {
                    ("+", 1..) => Some(ClockChange::Drift(percent)),
                    // At -100% the clock stops. It never runs backwards.
                    ("-", 1..=100) => Some(ClockChange::Drift(-percent)),
                    _ => None,
                }
            }
            ("strobe", by) => Some(ClockChange::Strobe(u32::try_from(span(by)?).ok()?)),
            _ => None,
        };
        read().ok_or_else(|| {
            format!(
                "expected a change such as `jump +90s`, `drift -50%` or `strobe 2s`, found `{text}`"
            )
        })
    }
}

// Serialises the type as text, through `Display` and `FromStr`.
crate::as_typed!(ClockChange);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_read_as_it_is_written() {
        for text in ["jump +90s", "jump -1.5s", "drift -100%", "strobe 0.5s"] {
            let read = text.parse::<ClockChange>().map(|change| change.to_string());
            assert_eq!(read.as_deref(), Ok(text));
        }
        for wrong in [
            "jump 5s",
            "jump +5",
            "jump +0s",
            "drift -101%",
            "drift +0%",
            "strobe +2s",
            "jump",
            "",
        ] {
            assert!(wrong.parse::<ClockChange>().is_err(), "{wrong}");
        }
    }
}
