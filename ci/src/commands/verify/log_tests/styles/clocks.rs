//! The clocks of five languages, and how their times and durations are printed.

use rand::prelude::*;
use rand_chacha::ChaCha8Rng;

const SECOND: u64 = 1_000_000_000;
const MILLI: u64 = 1_000_000;
const MICRO: u64 = 1_000;

/// 2027-01-05T00:00:00Z.
const MIDNIGHT: u64 = 1_799_107_200 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Language {
    Go,
    JavaScript,
    Python,
    Java,
    Rust,
}

/// A way to print a number of nanoseconds as JSON. Units are in nanoseconds, too.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Print {
    Whole(u64),
    /// A number in a string, because `process.hrtime.bigint()` has no other way into JSON.
    Quoted,
    /// The shortest digits of a float.
    Float(u64),
    /// A float with three decimals, as by `toFixed` or `%.3f`.
    Fixed(u64),
    /// RFC 3339 with this tick.
    Date(u64),
    /// Go's `Duration.String`, and Rust's `Debug`.
    WithUnit,
    /// Java's `Duration.toString`.
    Iso,
    /// Serde's `SystemTime` and `Duration`, with this ending of their names.
    Parts(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Origin {
    Epoch,
    Boot,
    Process,
    Test,
}

#[derive(Clone, Copy, Debug)]
pub struct Clock {
    pub time: Print,
    pub duration: Print,
    /// The clock's reading when the test begins.
    zero: u64,
}

impl Clock {
    pub fn random(language: Language, random: &mut ChaCha8Rng) -> Clock {
        use Origin::{Boot, Epoch, Process, Test};
        use Print::{Date, Fixed, Float, Iso, Parts, Quoted, Whole, WithUnit};

        let (times, durations): (&[_], &[_]) = match language {
            Language::Go => (
                &[
                    (Whole(1), Epoch),
                    (Whole(MICRO), Epoch),
                    (Whole(MILLI), Epoch),
                    (Date(1), Epoch),
                    (Whole(1), Test),
                    (Whole(MICRO), Test),
                    (Whole(MILLI), Test),
                ],
                &[
                    Whole(1),
                    Whole(MICRO),
                    Whole(MILLI),
                    Float(SECOND),
                    WithUnit,
                ],
            ),
            Language::JavaScript => (
                &[
                    (Whole(MILLI), Epoch),
                    (Float(MILLI), Process),
                    (Fixed(MILLI), Process),
                    (Quoted, Boot),
                    (Date(MILLI), Epoch),
                ],
                &[Whole(MILLI), Float(MILLI), Fixed(MILLI)],
            ),
            Language::Python => (
                &[
                    (Float(SECOND), Epoch),
                    (Float(SECOND), Boot),
                    (Float(SECOND), Test),
                    (Whole(1), Epoch),
                    (Whole(1), Boot),
                    (Date(MICRO), Epoch),
                ],
                &[
                    Float(SECOND),
                    Float(MILLI),
                    Fixed(MILLI),
                    Whole(1),
                    Whole(MICRO),
                ],
            ),
            Language::Java => (
                &[
                    (Whole(MILLI), Epoch),
                    (Whole(1), Boot),
                    (Whole(1), Test),
                    (Date(MICRO), Epoch),
                ],
                &[Whole(1), Whole(MICRO), Whole(MILLI), Iso],
            ),
            Language::Rust => (
                &[
                    (Whole(1), Test),
                    (Whole(MICRO), Test),
                    (Float(SECOND), Process),
                    (Whole(MICRO), Epoch),
                    (Parts("_since_epoch"), Epoch),
                    (Parts(""), Test),
                ],
                &[
                    Whole(1),
                    Whole(MICRO),
                    Whole(MILLI),
                    Float(SECOND),
                    WithUnit,
                    Parts(""),
                ],
            ),
        };

        let (time, origin) = *times.choose(random).unwrap();
        let zero = match origin {
            Epoch => MIDNIGHT + random.random_range(0..80_000 * SECOND),
            // The uptimes range from a fresh host in CI to a server that has run for a year.
            Boot => 10_f64.powf(random.random_range(10.0..16.5)) as u64,
            Process => random.random_range(20 * MILLI..5 * SECOND),
            Test => 0,
        };
        Clock {
            time,
            duration: *durations.choose(random).unwrap(),
            zero,
        }
    }

    pub fn time_at(&self, time: u64, language: Language) -> String {
        self.time.apply(self.zero + time, language)
    }
}

impl Print {
    /// Returns the precision of this format. A float has no room for the nanoseconds since 1970.
    pub fn tick(self) -> u64 {
        match self {
            Print::Whole(tick) | Print::Date(tick) => tick,
            Print::Fixed(unit) => unit / 1_000,
            Print::Float(_) => MICRO,
            Print::Quoted | Print::WithUnit | Print::Iso | Print::Parts(_) => 1,
        }
    }

    /// Returns the unit for the name of the field, unless the values show their own unit.
    pub fn unit(self) -> Option<&'static str> {
        match self {
            Print::Quoted | Print::Whole(1) => Some("ns"),
            Print::Whole(MICRO) => Some("us"),
            Print::Whole(MILLI) | Print::Float(MILLI) | Print::Fixed(MILLI) => Some("ms"),
            Print::Float(SECOND) => Some("s"),
            _ => None,
        }
    }

    pub fn apply(self, nanos: u64, language: Language) -> String {
        match self {
            Print::Whole(unit) => (nanos / unit).to_string(),
            Print::Quoted => format!("\"{nanos}\""),
            Print::Float(unit) => float(nanos as f64 / unit as f64, language),
            Print::Fixed(unit) => format!("{:.3}", nanos as f64 / unit as f64),
            Print::Date(tick) => date(nanos - nanos % tick, tick, language),
            Print::WithUnit => format!("\"{:?}\"", std::time::Duration::from_nanos(nanos)),
            Print::Iso => format!("\"PT{}S\"", nanos as f64 / SECOND as f64),
            Print::Parts(ending) => {
                let (seconds, rest) = (nanos / SECOND, nanos % SECOND);
                format!("{{\"secs{ending}\":{seconds},\"nanos{ending}\":{rest}}}")
            }
        }
    }
}

fn float(number: f64, language: Language) -> String {
    match language {
        Language::Python if number > 0.0 && number < 1e-4 => {
            format!("{number:e}").replace("e-", "e-0")
        }
        Language::Python | Language::Rust => format!("{number:?}"),
        _ => number.to_string(),
    }
}

fn date(nanos: u64, tick: u64, language: Language) -> String {
    let seconds = (nanos - MIDNIGHT) / SECOND;
    let clock = format!(
        "{:02}:{:02}:{:02}",
        seconds / 3_600,
        seconds / 60 % 60,
        seconds % 60
    );
    let all = format!(".{:09}", nanos % SECOND);
    let digits = &all[..all.len() - tick.ilog10() as usize];

    let (fraction, zone) = match language {
        Language::Go => (digits.trim_end_matches('0').trim_end_matches('.'), "Z"),
        Language::Java => (digits.trim_end_matches("000").trim_end_matches('.'), "Z"),
        Language::Python if nanos.is_multiple_of(SECOND) => ("", "+00:00"),
        Language::Python => (digits, "+00:00"),
        Language::JavaScript | Language::Rust => (digits, "Z"),
    };
    format!("\"2027-01-05T{clock}{fraction}{zone}\"")
}
