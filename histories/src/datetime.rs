//! Parses dates and times in logs and tables, such as `2026-12-20T03:14:51.216905Z`.

/// Parses the date and time at the beginning of a text, into microseconds since 1970. UTC is the
/// default.
pub fn parse_datetime(text: &str) -> Option<u64> {
    let (date, rest) = text.split_once(['T', ' '])?;
    let [year, month, day] = three_numbers(date, '-')?;
    let [hour, minute, second] = three_numbers(rest.get(..8)?, ':')?;
    let rest = &rest[8..];
    let digits = rest.strip_prefix(['.', ',']).unwrap_or_default();
    let digits = &digits[..digits.bytes().take_while(u8::is_ascii_digit).count()];
    // Pad or cut the fraction to six digits.
    let micros: i64 = format!("{digits:0<6.6}").parse().ok()?;
    let zone = match digits {
        "" => rest,
        _ => &rest[1 + digits.len()..],
    };
    let seconds = (epoch_days([year, month, day]) * 24 + hour) * 3600 + minute * 60 + second;
    u64::try_from((seconds - utc_offset(zone)) * 1_000_000 + micros).ok()
}

/// Parses the date and time in a cell of a spreadsheet, such as `12/20/2026 3:14:51 PM`, into
/// microseconds since 1970, or since midnight if there is no date.
pub fn parse_cell(text: &str) -> Option<u64> {
    let mut words = text.split_whitespace().peekable();
    let date = words.next_if(|word| !word.contains(':'));
    let (time, half) = (words.next()?, words.next());
    if words.next().is_some() {
        return None;
    }
    let hours = match half.map(str::to_ascii_uppercase).as_deref() {
        None => 0..24,
        Some("AM" | "A.M.") => 0..12,
        Some("PM" | "P.M.") => 12..24,
        Some(_) => return None,
    };
    let (time, fraction) = time.split_once(['.', ',']).unwrap_or((time, "0"));
    let micros: i64 = format!("{fraction:0<6.6}").parse().ok()?;
    // The seconds are optional.
    let [hour, minute, second] =
        three_numbers(time, ':').or_else(|| three_numbers(&format!("{time}:0"), ':'))?;
    let hour = match half {
        None => hour,
        Some(_) => hour % 12 + hours.start,
    };
    let day = match date {
        None => 0,
        Some(date) => {
            let separator = date.chars().find(|it| "/.-".contains(*it))?;
            let [one, two, three] = three_numbers(date, separator)?;
            // The year comes first in Sweden, the month in America, and the day elsewhere.
            epoch_days(match () {
                () if one > 31 => [one, two, three],
                () if separator == '/' && one <= 12 && (half.is_some() || two > 12) => {
                    [three, one, two]
                }
                () => [three, two, one],
            })
        }
    };
    let seconds = (day * 24 + hour) * 3600 + minute * 60 + second;
    u64::try_from(seconds * 1_000_000 + micros).ok()
}

/// Returns the number of days from 1970-01-01 to a date.
fn epoch_days([year, month, day]: [i64; 3]) -> i64 {
    // Hinnant, "chrono-compatible low-level date algorithms": years begin in March.
    let year = if month <= 2 { year - 1 } else { year };
    let month = (month + 9) % 12;
    let days = 365 * year + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day - 1;
    // 1 January 1970 is day 719,468, counted from 1 March of the year 0.
    days - 719_468
}

/// The offset of a zone such as `+01:00`, in seconds.
pub(crate) fn utc_offset(zone: &str) -> i64 {
    let sign = match zone.as_bytes().first() {
        Some(b'+') => 1,
        Some(b'-') => -1,
        _ => return 0,
    };
    let digits = zone[1..].chars().filter(|it| *it != ':');
    let digits: String = digits.take_while(char::is_ascii_digit).take(4).collect();
    let number: i64 = digits.parse().unwrap_or(0);
    // A zone such as `+01` has no minutes.
    let number = number * if digits.len() > 2 { 1 } else { 100 };
    sign * (number / 100 * 3600 + number % 100 * 60)
}

/// Parses exactly three unsigned numbers with a separator. The first must be below 10,000.
fn three_numbers(text: &str, between: char) -> Option<[i64; 3]> {
    let is_plain = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    let number = |part: &str| part.parse().ok().filter(|_| is_plain(part));
    let mut parts = text.split(between).map(number);
    let all = [parts.next()??, parts.next()??, parts.next()??];
    (parts.next().is_none() && all[0] < 10_000).then_some(all)
}

#[doc(hidden)] // former names
pub use self::{parse_cell as of_a_cell, parse_datetime as begins};

#[cfg(test)]
mod tests {
    use super::{parse_cell, parse_datetime};

    #[test]
    fn a_cell_has_the_moment_of_its_country() {
        let expected = parse_datetime("2026-12-20T15:14:51.2Z");
        for text in [
            "12/20/2026 3:14:51.2 PM",
            "20/12/2026 15:14:51,2",
            "20.12.2026 15:14:51.2",
        ] {
            assert_eq!(parse_cell(text), expected, "{text}");
        }
        assert_eq!(parse_cell("12:00:01 AM"), Some(1_000_000));
        assert_eq!(parse_cell("n1 12:30 ready"), None);
    }

    #[test]
    fn a_moment_is_counted_from_1970() {
        for (text, micros) in [
            (
                "2026-12-20T03:14:51.216905Z  INFO link up",
                1_797_736_491_216_905,
            ),
            ("2000-03-01 00:00:00,000 x", 951_868_800_000_000),
            ("2000-03-01T01:00:00+01:00", 951_868_800_000_000),
            ("2000-02-29T23:59:59.5-0000", 951_868_799_500_000),
        ] {
            assert_eq!(parse_datetime(text), Some(micros), "{text}");
        }
        for text in [
            "n1 ready: raft",
            "12:30",
            "2000-03-01T1",
            "2000-03-01 é:00:00",
        ] {
            assert_eq!(parse_datetime(text), None, "{text}");
        }
    }
}
