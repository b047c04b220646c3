//! Finds an *odd* step of a clock, which is no multiple of the last written digit. A Windows clock
//! advances by 15.625 ms, and is logged as 0, 15, 31, 46, 62. These times have no common divisor.
//!
//! Each time was cut by less than a `digit`. So two times that are `count` steps apart satisfy:
//!
//! ```text
//! count * step - digit  <  distance  <  count * step + digit
//! ```
//!
//! The shortest gap between two times is taken for one step: a gap of 15 allows steps from 14
//! to 16. Further gaps narrow that range. If four steps cover a distance of 62, a step is between
//! 15.25 and 15.75. If the range becomes empty, the times lie on no grid.

use super::CHANCE_MAX;
use crate::formats::times::RawTime;

/// The minimum odd step, in digits. Rounded times fit any grid with a smaller step.
const ODD_STEP_MIN: RawTime = 3;

/// Says whether the times of a long log may leave their grid, as they do while a clock is being
/// adjusted. With `Allowed`, each gap only has to fit by itself. That is a weak test, for a clock
/// that is already known to be coarse.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Drift {
    None,
    Allowed,
}

/// Returns the longest step of a grid on which times with these gaps lie.
pub(super) fn odd_step(gaps: &[RawTime], digit: RawTime, drift: Drift) -> Option<RawTime> {
    let shortest = *gaps
        .iter()
        .min()
        .filter(|it| **it >= ODD_STEP_MIN * digit)?;
    let (mut step_min, mut step_max) = (shortest - digit, shortest + digit);
    // The total length of the latest consecutive gaps, and the number of steps in them.
    let (mut distance, mut steps) = (0, 0);
    // The probability that random gaps would have fitted so far.
    let mut chance = 1.0;
    for &gap in gaps {
        // Solve the left side of the inequality for the greatest count, with the shortest step, and
        // the right side for the least count, with the longest step.
        let count_min = (gap - digit) / step_max + 1;
        let count_max = (gap + digit - 1) / step_min;

        // A long pause fits several counts, and shows nothing. Start counting again after it.
        let is_ambiguous = count_min < count_max;
        if drift == Drift::Allowed || is_ambiguous {
            (distance, steps) = (0, 0);
        }
        if is_ambiguous {
            continue;
        }

        // The inequality lets the gap lie strictly between `count_min * step_min - digit` and
        // `count_min * step_max + digit`. Gaps are whole digits, so leaving out both ends takes a
        // digit off this window. Such a window comes once in each step.
        let window = count_min * (step_max - step_min) + digit;
        chance *= (window as f64 / step_max as f64).min(1.0);

        (distance, steps) = (distance + gap, steps + count_min);
        step_min = step_min.max((distance - digit) / steps);
        step_max = step_max.min((distance + digit) / steps);
        if step_min >= step_max {
            return None;
        }
    }

    // The shortest gap has proposed the step, so its own fit is no evidence, and is divided out.
    // With a count of 1 and a first range of two digits, its window is three digits wide.
    let chance_of_shortest = (3 * digit) as f64 / (shortest + digit) as f64;
    // With drift, the caller already knows that the clock is coarse, so chance need not be ruled
    // out.
    (drift == Drift::Allowed || chance <= CHANCE_MAX * chance_of_shortest).then_some(step_max)
}
