//! Parses and prints the quantities in flags, files and reports.
//!
//! - `Time`, `Size` and `Share` are written as users type them: `500ms`, `64MiB`, `50%`. They print
//!   exactly, so that a saved file can be read back.
//! - `HumanTime` and the functions such as `with_commas` only format values for a reader, and may
//!   round them: `2 m 05 s`, `1,204,113`.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_adapter::{quantity, span};
use tribunal_nemesis::as_typed;
pub use tribunal_nemesis::schedule::plural;

const SIZES: [(&str, u64); 9] = [
    ("B", 1),
    ("KB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("TB", 1_000_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("TiB", 1 << 40),
];

/// The smallest size that may be written without a unit.
const BARE_BYTES_MIN: u64 = 1_000_000;

/// The most parts of one command. `merge` names each missing part, so their number needs a limit.
const PARTS_MAX: usize = 10_000;

/// Parses the part of the work that one of several hosts does, such as `1/4`.
pub fn parse_shard(text: &str) -> Result<(usize, usize), String> {
    let parts = text.split_once('/');
    let parts = parts.and_then(|(part, of)| Some((part.parse().ok()?, of.parse().ok()?)));
    match parts {
        Some((_, of)) if of > PARTS_MAX => Err(format!("expected at most {PARTS_MAX} parts")),
        Some((part, of)) if (1..=of).contains(&part) => Ok((part, of)),
        _ => Err(format!("expected a part such as 1/4, not `{text}`")),
    }
}

/// Shows a time in a unit that fits its size, such as `5.0 ms`, `1.2 s` or `2 m 05 s`.
pub struct HumanTime(pub Duration);

impl HumanTime {
    pub fn secs(seconds: f64) -> HumanTime {
        HumanTime(Duration::from_secs_f64(seconds))
    }

    pub fn nanos(nanos: u64) -> HumanTime {
        HumanTime(Duration::from_nanos(nanos))
    }
}

impl fmt::Display for HumanTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0.as_secs_f64();
        // Round before dividing into minutes and seconds: 179.7 s must not become `2 m 60 s`.
        let (whole, minutes) = (seconds.round() as u64, (seconds / 60.0).round() as u64);
        match seconds {
            s if s < 1e-3 => write!(f, "{:.0} µs", s * 1e6),
            s if s < 0.1 => write!(f, "{:.1} ms", s * 1e3),
            s if s < 1.0 => write!(f, "{:.0} ms", s * 1e3),
            s if s < 120.0 => write!(f, "{s:.1} s"),
            _ if whole < 7200 => write!(f, "{} m {:02} s", whole / 60, whole % 60),
            _ => write!(f, "{} h {:02} m", minutes / 60, minutes % 60),
        }
    }
}

/// Milliseconds since 1970.
pub fn unix_ms() -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    now.unwrap_or_default().as_millis() as u64
}

/// Formats a time in milliseconds since 1970 to the minute, as in `2026-11-02 07:05 UTC`.
pub fn format_utc(unix_ms: u64) -> String {
    let minutes = unix_ms / 60_000;
    let (year, month, day) = civil_from_days(minutes / 1440);
    let (hour, minute) = (minutes / 60 % 24, minutes % 60);
    format!("{year}-{month:02}-{day:02} {hour:02}:{minute:02} UTC")
}

/// Converts days since 1970 to a year, a month and a day, by Howard Hinnant's algorithm of this
/// name. Its years begin in March, so that a leap day comes last.
fn civil_from_days(unix_days: u64) -> (u64, u64, u64) {
    // Count days from 1 March of the year 0. The calendar repeats after an *era* of 400 years.
    const ERA_DAYS: u64 = 146_097;
    let days = unix_days + 719_468;
    let (era, day_of_era) = (days / ERA_DAYS, days % ERA_DAYS);

    // Take out the leap days: one in 4 years, except one in 100, but one in 400.
    let without_leap_days =
        day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096;
    let year_of_era = without_leap_days / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);

    // From March on, each five months have 153 days.
    let months_since_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * months_since_march + 2) / 5 + 1;
    let month = (months_since_march + 2) % 12 + 1;
    // January and February belong to the next year of the calendar.
    let year = year_of_era + era * 400 + months_since_march / 10;
    (year, month, day)
}

/// Groups the digits of a number, as in `1,204,113`.
pub fn with_commas(number: u64) -> String {
    match number {
        0..1000 => number.to_string(),
        _ => format!("{},{:03}", with_commas(number / 1000), number % 1000),
    }
}

/// Formats a count as `never`, `once` or `3 times`.
pub fn times(count: u64) -> String {
    match count {
        0 => "never".to_owned(),
        1 => "once".to_owned(),
        _ => format!("{} times", with_commas(count)),
    }
}

/// Rounds a time down to whole milliseconds, which is the resolution of a schedule.
pub fn whole_millis(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}

/// A duration in flags and files: `20s`, `500ms`, `1.5m` or `1h`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Time(pub Duration);

/// A size in flags and files: `64MiB`, `1GiB` or `500MB`, in upper or lower case. A bare number
/// counts bytes. A small bare number is refused, because `10` probably means a larger unit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size(pub u64);

impl Time {
    /// Rounds an estimate up to a time that is easy to type: whole seconds, or whole minutes from
    /// ten minutes on.
    pub fn rounded_up(time: Duration) -> Time {
        let unit = if time.as_secs() < 600 { 1 } else { 60 };
        let seconds = time.as_secs().saturating_add(1).next_multiple_of(unit);
        Time(Duration::from_secs(seconds))
    }
}

impl FromStr for Time {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        span::parse_exact(text).map(Time).ok_or_else(|| {
            format!("expected a duration such as 500ms, 20s, 5m or 1h, not `{text}`")
        })
    }
}

impl FromStr for Size {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match text.trim().parse() {
            Ok(bytes) if bytes >= BARE_BYTES_MIN => return Ok(Size(bytes)),
            Ok(bytes) => {
                return Err(format!(
                    "`{bytes}` has no unit: expected a size such as {bytes}MiB or {bytes}GiB"
                ));
            }
            Err(_) => {}
        }
        let size = quantity::parse(text, &SIZES, str::eq_ignore_ascii_case).map(Size);
        size.ok_or_else(|| format!("expected a size such as 64MiB or 1GiB, not `{text}`"))
    }
}

/// Uses the largest unit without a fraction.
impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nanoseconds = u64::try_from(self.0.as_nanos()).unwrap_or(u64::MAX);
        let fits = |&&(_, length): &&(&str, u64)| nanoseconds.is_multiple_of(length);
        match span::UNITS.iter().rev().find(fits) {
            Some((unit, length)) if nanoseconds > 0 => write!(f, "{}{unit}", nanoseconds / length),
            _ => f.write_str("0s"),
        }
    }
}

/// Uses the largest unit without a fraction.
impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fits = |&&(_, length): &&(&str, u64)| self.0 > 0 && self.0.is_multiple_of(length);
        match SIZES.iter().filter(fits).max_by_key(|(_, length)| length) {
            Some((unit, length)) => write!(f, "{}{unit}", self.0 / length),
            None => f.write_str("0B"),
        }
    }
}

/// A percentage, such as `50%`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Share(pub u8);

impl Share {
    /// Returns true with this probability.
    pub fn draw(self, stream: &mut ChaCha8Rng) -> bool {
        stream.random_range(0..100) < self.0
    }
}

impl FromStr for Share {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let number = text.strip_suffix('%').and_then(|text| text.parse().ok());
        let share = number.filter(|number| *number <= 100).map(Share);
        share.ok_or_else(|| format!("expected a share from 0% to 100%, not `{text}`"))
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}%", self.0)
    }
}

as_typed!(Time, Size, Share);

/// Parses an integer within a range, for flags.
pub fn in_range<N>(range: RangeInclusive<N>) -> impl Fn(&str) -> Result<N, String> + Clone
where
    N: FromStr + PartialOrd + fmt::Display + Clone,
{
    move |text| {
        let number = text.parse().ok().filter(|number| range.contains(number));
        number.ok_or_else(|| {
            let (least, most) = (range.start(), range.end());
            format!("expected a whole number from {least} to {most}, not `{text}`")
        })
    }
}

/// Parses one of these values by its name, with a help text for each.
pub fn one_of<T: Copy + Send + Sync + 'static, const N: usize>(
    values: [(&'static str, T, &'static str); N],
) -> impl TypedValueParser<Value = T> {
    let names = values.map(|(name, _, help)| PossibleValue::new(name).help(help));
    PossibleValuesParser::new(names).map(move |name| {
        let named = values.iter().find(|(known, ..)| *known == name);
        named.expect("clap refuses other values").1
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_needs_a_number_and_a_unit() {
        let read = |text: &str| text.parse().ok().map(|Time(time)| time.as_millis());
        assert_eq!(read("2s"), Some(2_000));
        assert_eq!(read("500ms"), Some(500));
        assert_eq!(read("1.5m"), Some(90_000));
        assert_eq!(read("1h"), Some(3_600_000));
        for wrong in [
            "abc",
            "12",
            "",
            "s",
            "-3s",
            "3 weeks",
            "1e9h",
            "99999999999h",
        ] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_time_is_rounded_before_it_is_split() {
        let shown = |seconds| HumanTime(Duration::from_secs_f64(seconds)).to_string();
        assert_eq!(shown(239.7), "4 m 00 s");
        assert_eq!(shown(7199.6), "2 h 00 m");
        assert_eq!(shown(10_799.0), "3 h 00 m");
        assert_eq!(shown(125.2), "2 m 05 s");
    }

    #[test]
    fn digits_are_grouped_by_three() {
        let shown = [0, 999, 1_000, 12_345, 1_204_113].map(with_commas);
        assert_eq!(shown, ["0", "999", "1,000", "12,345", "1,204,113"]);
    }

    #[test]
    fn a_number_out_of_its_range_is_refused_with_the_range() {
        let read = in_range(1..=64_u8);
        assert_eq!(read("64"), Ok(64));
        for wrong in ["0", "65", "-1", "1.5", "abc", "", "99999999999999999999"] {
            let error = read(wrong).unwrap_err();
            assert!(error.contains("from 1 to 64"), "{error}");
        }
    }

    #[test]
    fn a_size_takes_both_kinds_of_units() {
        let parse_size = |text: &str| text.parse().map(|Size(size)| size);
        assert_eq!(parse_size("64MiB"), Ok(64 << 20));
        assert_eq!(parse_size("1gib"), Ok(1 << 30));
        assert_eq!(parse_size("1.5GB"), Ok(1_500_000_000));
        assert_eq!(parse_size("4000000"), Ok(4_000_000));
        assert!(parse_size("10").unwrap_err().contains("10GiB"));
        assert!(parse_size("many").unwrap_err().contains("64MiB"));
    }

    #[test]
    fn printed_times_and_sizes_are_read_back() {
        for text in ["20s", "500ms", "5m", "1h", "1500us"] {
            assert_eq!(text.parse::<Time>().unwrap().to_string(), text);
        }
        assert_eq!(Time(Duration::ZERO).to_string(), "0s");
        for text in ["64MiB", "1GiB", "1500B"] {
            assert_eq!(text.parse::<Size>().unwrap().to_string(), text);
        }
    }
}
