//! The `strength` option of faults that can be weaker or stronger. Each such fault has its own unit
//! and range.

use super::*;

impl KindOptions for Strength {
    const NAMES: &[&str] = &["strength"];

    fn read(written: &mut ScheduledFault, _nodes: usize) -> Result<Self, String> {
        let kind = written.fault;
        let (least, most) = range_of(kind);
        // `to` and `times` are the filter of a fault on responses: the text that a request must
        // contain, and the number of responses to hit.
        let is_selective = written.to.is_some() || written.times.is_some();
        // A filter already selects the responses to hit, so hit all of them. Otherwise take the
        // middle of the range.
        let default = match least {
            Strength::Percent(_) if is_selective => Strength::Percent(100),
            // `with` replaces the number and keeps the unit.
            _ => least.with(least.number().midpoint(most.number())),
        };

        let strength = *written.strength.get_or_insert(default);
        if !strength.fits(kind) {
            return Err(format!(
                "expected a `strength` such as {least} for a {kind}, found {strength}"
            ));
        }
        Ok(strength)
    }

    fn draw(fault: &mut ScheduledFault, rng: &mut FaultRng, options: &ScheduleOptions) {
        // Use a random number even if the strength is given, so that the rest of the schedule stays
        // the same.
        let (least, most) = range_of(fault.fault);
        let drawn = rng.between(least.number().into(), most.number().into());

        let given = options.strengths.get(&fault.fault).copied();
        fault.strength = Some(given.unwrap_or(least.with(drawn as u32)));
    }
}

fn range_of(kind: FaultKind) -> (Strength, Strength) {
    kind.strengths()
        .expect("the build checks that a fault with a strength has a range")
}
