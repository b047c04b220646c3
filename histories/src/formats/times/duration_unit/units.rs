//! Units of time, and the ratios that convert a duration to the unit of a log's times.
//!
//! With times in nanoseconds and durations in milliseconds, the ratio is 1,000,000. A larger ratio
//! makes the calls longer.

use crate::formats::times::SCALES;

/// Seconds, milliseconds, microseconds or nanoseconds. Holds how often a second is divided by a
/// thousand.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::formats) struct Unit(i32);

impl Unit {
    pub(in crate::formats::times) const SECONDS: Unit = Unit(0);
    pub(super) const NANOSECONDS: Unit = Unit(3);
    /// All units, from the longest.
    pub(super) const ALL: [Unit; 4] = [Unit::SECONDS, Unit(1), Unit(2), Unit::NANOSECONDS];

    /// Returns the unit that lasts this many seconds, such as milliseconds for 0.001.
    pub(super) fn of_length(seconds: f64) -> Unit {
        Unit((-seconds.log10() / 3.0).round() as i32)
    }

    /// Returns the short name, such as `ms`.
    pub(super) fn name(self) -> &'static str {
        let found = SCALES.iter().find(|(_, it)| Unit::of_length(*it) == self);
        found.expect("each unit has a name").0
    }
}

/// The length of one unit divided by the length of another, which is always a power of 1,000.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(in crate::formats) struct Ratio {
    exponent: i32,
}

impl Ratio {
    /// The ratio of two equal units.
    pub(in crate::formats::times) const ONE: Ratio = Ratio { exponent: 0 };

    /// Returns all ratios that two units can have, from the largest.
    pub(super) fn all() -> impl Iterator<Item = Ratio> {
        let largest = Unit::NANOSECONDS.0;
        (-largest..=largest)
            .rev()
            .map(|exponent| Ratio { exponent })
    }

    /// Returns the ratio that converts a number in the unit `from` to the unit `to`.
    pub(in crate::formats::times) fn converting(from: Unit, to: Unit) -> Ratio {
        Ratio {
            exponent: to.0 - from.0,
        }
    }

    /// Returns the ratio as a number, such as 1,000.
    pub(in crate::formats::times) fn factor(self) -> f64 {
        1000_f64.powi(self.exponent)
    }

    /// Returns the ratio that makes calls a thousand times longer.
    pub(in crate::formats::times) fn next_larger(self) -> Ratio {
        Ratio {
            exponent: self.exponent + 1,
        }
    }

    /// Returns the ratio that makes calls a thousand times shorter.
    pub(in crate::formats::times) fn next_smaller(self) -> Ratio {
        Ratio {
            exponent: self.exponent - 1,
        }
    }

    /// Returns the unit of the times, if the durations have this unit.
    pub(super) fn time_unit(self, duration_unit: Unit) -> Unit {
        Unit(duration_unit.0 + self.exponent)
    }

    /// Returns the unit of the durations, if the times have this unit. The result may lie outside
    /// `Unit::ALL`.
    pub(super) fn duration_unit(self, time_unit: Unit) -> Unit {
        Unit(time_unit.0 - self.exponent)
    }
}

/// The rule that converts a file's durations to the unit of its times.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::formats) enum DurationScale {
    /// Each duration has a unit. These may differ, as in `5ms` and `2s`.
    WithUnits { time_unit: Unit },
    /// No duration has a unit, so one ratio converts them all.
    WithoutUnits(Ratio),
}

impl DurationScale {
    /// Returns the ratio that converts a duration with this unit to the unit of the times. Returns
    /// `None` if this duration has a unit and the file's first has none, or the other way round.
    pub(in crate::formats::times) fn ratio_for(self, unit: Option<Unit>) -> Option<Ratio> {
        match (self, unit) {
            (DurationScale::WithUnits { time_unit }, Some(unit)) => {
                Some(Ratio::converting(unit, time_unit))
            }
            (DurationScale::WithoutUnits(ratio), None) => Some(ratio),
            _ => None,
        }
    }
}
