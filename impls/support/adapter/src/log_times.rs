//! Finds the time in a line of a log.
//!
//! | format | used by |
//! |---|---|
//! | `2026-12-20T08:12:13.123Z`, `[2026-12-20 08:12:13,123]` | most; log4j |
//! | `2026/12/20 08:12:13.123456` | Go, nginx |
//! | `1234:M 20 Dec 2026 08:12:13.123` | Redis |
//! | `Dec 20 08:12:13` | syslog |
//! | `I1220 08:12:13.123456`, `I261220 08:12:13.123456` | glog; CockroachDB |
//! | `"ts":1766218333.123`, or in milliseconds, or as above | zap, in JSON |

use tribunal_histories::datetime;

/// The number of words that may come before the time, such as a level, a process or a thread.
const WORDS_BEFORE: usize = 2;

const MONTHS: [&str; 12] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// 15 minutes in milliseconds. Offsets from UTC are multiples of this.
const ZONE_MS: f64 = 900_000.0;

/// Parses the time of a line, in milliseconds since 1970. The default zone is UTC. If the year is
/// missing, it is chosen to bring the time closest to `near`.
pub fn parse_time(line: &str, near: f64) -> Option<f64> {
    if let Some(at) = line.starts_with('{').then(|| from_json(line)).flatten() {
        return Some(at);
    }
    // A time has up to four words, as in `20 Dec 2026 08:12:13`.
    let words = line.split_whitespace().take(WORDS_BEFORE + 4);
    let words: Vec<&str> = words.map(|word| word.trim_matches(['[', ']'])).collect();
    (0..=WORDS_BEFORE).find_map(|from| from_words(words.get(from..)?, near))
}

/// Returns the rest of a line after its leading time, or the whole line if it begins with no time.
pub fn without_time(line: &str) -> &str {
    if parse_time(line, 0.0).is_none() {
        return line;
    }

    let (mut rest, mut is_after_time) = (line.trim_start(), false);
    while let Some((word, next)) = rest.split_once(' ') {
        let has_digit = word.contains(|letter: char| letter.is_ascii_digit());
        let is_part = if is_after_time {
            // After the time of day, only a zone or a process id is still part of the prefix.
            word == "UTC" || has_digit && word.starts_with(['+', '['])
        } else {
            has_digit || MONTHS.contains(&word)
        };
        if !is_part {
            break;
        }
        // A word with two colons is the time of day.
        is_after_time |= word.matches(':').count() >= 2;
        rest = next.trim_start();
    }
    if is_after_time { rest } else { line }
}

fn from_json(line: &str) -> Option<f64> {
    let names = ["\"ts\":", "\"time\":", "\"timestamp\":"];
    let (_, value) = names.iter().find_map(|name| line.split_once(name))?;
    let value = value.trim_start();
    if let Some(text) = value.strip_prefix('"') {
        return from_iso(text);
    }
    let number: f64 = value.split([',', '}']).next()?.trim().parse().ok()?;
    // Tell seconds from milliseconds by size: 1e11 seconds would be the year 5138.
    let is_seconds = number < 1e11;
    Some(if is_seconds { number * 1e3 } else { number })
}

fn from_words(words: &[&str], near: f64) -> Option<f64> {
    let month = |word: &str| MONTHS.iter().position(|name| *name == word);
    match words {
        // Redis: `20 Dec 2026 08:12:13`.
        [day, name, year, time, ..] if month(name).is_some() && !year.contains(':') => {
            from_iso(&format!("{year}-{}-{day} {time}", month(name)? + 1))
        }
        // syslog: `Dec 20 08:12:13`.
        [name, day, time, ..] if month(name).is_some() => {
            in_some_year(&format!("{}-{day} {time}", month(name)? + 1), near)
        }
        // glog: a letter for the level, and then `MMDD` or `YYMMDD`.
        [date, time, ..] if date.starts_with(['I', 'W', 'E', 'F']) && date.is_ascii() => {
            let pair = |index: usize| &date[2 * index + 1..][..2];
            match date.len() {
                5 => in_some_year(&format!("{}-{} {time}", pair(0), pair(1)), near),
                7 => from_iso(&format!("20{}-{}-{} {time}", pair(0), pair(1), pair(2))),
                _ => None,
            }
        }
        // ISO 8601 or Go's format, in one word or several.
        [date, time, rest @ ..] => {
            let zone = rest.first().unwrap_or(&"");
            from_iso(&format!("{} {time}{zone}", date.replace('/', "-"))).or_else(|| from_iso(date))
        }
        [date] => from_iso(date),
        [] => None,
    }
}

fn from_iso(text: &str) -> Option<f64> {
    datetime::parse_datetime(text).map(|micros| micros as f64 / 1e3)
}

/// Parses a time without a year, in the year that brings it closest to `near`.
fn in_some_year(text: &str, near: f64) -> Option<f64> {
    // The divisor is the length of an average year in milliseconds.
    let year = 1970 + (near / 31_556_952_000.0) as i64;
    let all = (year - 1..=year + 1).filter_map(|year| from_iso(&format!("{year}-{text}")));
    all.min_by(|one, other| (one - near).abs().total_cmp(&(other - near).abs()))
}

/// Estimates the offset of a node's clock from UTC, assuming that its `first` line was written when
/// the run `began`. Returns 0 if the difference does not look like a time zone.
pub fn utc_offset(first: f64, began: f64) -> f64 {
    let away = first - began;
    let zone = (away / ZONE_MS).round() * ZONE_MS;
    // A zone is at most 14 hours from UTC, and the difference must be within a minute of it.
    let fits = zone.abs() <= 56.0 * ZONE_MS && (away - zone).abs() < 60_000.0;
    if fits { zone } else { 0.0 }
}

#[doc(hidden)] // former names
pub use self::{parse_time as of, utc_offset as ahead};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timestamps_of_common_servers_are_read() {
        // 2026-12-20T08:12:13Z.
        let second = 1_797_754_333_000.0;
        for (line, millis) in [
            ("2026-12-20T08:12:13.123Z INFO up", 123.0),
            ("2026-12-20 08:12:13.123 UTC [12] LOG:  up", 123.0),
            ("2026-12-20 09:12:13.123 +01:00 up", 123.0),
            ("2026/12/20 08:12:13.123456 up", 123.456),
            ("2026/12/20 08:12:13", 0.0),
            ("12:M 20 Dec 2026 08:12:13.123 * Ready", 123.0),
            ("20 Dec 2026 08:12:13.123 up", 123.0),
            ("[2026-12-20 08:12:13,123] INFO up", 123.0),
            ("INFO  [main] 2026-12-20 08:12:13,123 up", 123.0),
            (
                "{\"level\":\"info\",\"ts\":1797754333.123,\"msg\":\"up\"}",
                123.0,
            ),
            ("{\"ts\":1797754333123}", 123.0),
            ("{\"ts\":\"2026-12-20T08:12:13.123Z\"}", 123.0),
            ("Dec 20 08:12:13 host x[1]: up", 0.0),
            ("I1220 08:12:13.123456   12 x.cc:1] up", 123.456),
            ("I261220 08:12:13.123456 12 x.go:1 up", 123.456),
        ] {
            let at = parse_time(line, second).unwrap_or_else(|| panic!("{line}"));
            assert!((at - second - millis).abs() < 0.01, "{line}: {at}");
        }
        for line in [
            "",
            "    at x.Main(Main.java:3)",
            "Error 12 of 13",
            "Élan 1 2",
            "{}",
            "I 1",
        ] {
            assert_eq!(parse_time(line, second), None, "{line}");
        }
    }

    #[test]
    fn a_missing_year_is_the_nearest_one() {
        let new_year = from_iso("2027-01-01 00:00:01").unwrap();
        assert_eq!(
            parse_time("Dec 31 23:59:59 x", new_year),
            Some(new_year - 2_000.0)
        );
        assert_eq!(
            parse_time("Jan  1 00:00:02 x", new_year - 5_000.0),
            Some(new_year + 1_000.0)
        );
    }

    #[test]
    fn a_zone_is_known_from_the_first_line() {
        assert_eq!(utc_offset(3_600_000.0 + 1_500.0, 1_000.0), 3_600_000.0);
        assert_eq!(utc_offset(1_500.0, 1_000.0), 0.0);
        assert_eq!(utc_offset(400_000.0, 1_000.0), 0.0);
    }
}
