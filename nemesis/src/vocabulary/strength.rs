//! The strength of a fault.

use std::fmt;
use std::str::FromStr;

use tribunal_adapter::span::parse_span;

/// The strength of a fault on packets, of a slow disk, or the share of a starved node: `80ms`,
/// `20%`, `100kB/s`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Strength {
    /// A delay in milliseconds, plus or minus half.
    Late(u32),
    /// A percentage of the packets, or of the time.
    Percent(u32),
    /// A bandwidth in kB/s.
    Speed(u32),
}

impl Strength {
    /// Returns the number without its unit.
    pub fn number(self) -> u32 {
        match self {
            Strength::Late(number) | Strength::Percent(number) | Strength::Speed(number) => number,
        }
    }

    /// Returns a strength with the same unit and this number.
    pub(crate) fn with(self, number: u32) -> Strength {
        match self {
            Strength::Late(_) => Strength::Late(number),
            Strength::Percent(_) => Strength::Percent(number),
            Strength::Speed(_) => Strength::Speed(number),
        }
    }
}

impl fmt::Display for Strength {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Strength::Late(number) => write!(f, "{number}ms"),
            Strength::Percent(number) => write!(f, "{number}%"),
            Strength::Speed(number) => write!(f, "{number}kB/s"),
        }
    }
}

impl FromStr for Strength {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let units = [
            ("ms", Strength::Late(0)),
            ("%", Strength::Percent(0)),
            ("kB/s", Strength::Speed(0)),
        ];
        let read = units.into_iter().find_map(|(unit, strength)| {
            Some(strength.with(text.strip_suffix(unit)?.trim().parse().ok()?))
        });
        let as_time = || {
            Some(Strength::Late(
                parse_span(text)?.as_millis().try_into().ok()?,
            ))
        };
        read.or_else(as_time).ok_or_else(|| {
            format!("expected a strength such as 80ms, 20% or 100kB/s, found `{text}`")
        })
    }
}

as_typed!(Strength);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_is_a_time_in_any_unit() {
        assert_eq!("80ms".parse(), Ok(Strength::Late(80)));
        assert_eq!("1.5s".parse(), Ok(Strength::Late(1500)));
        assert!("2".parse::<Strength>().is_err());
    }
}
