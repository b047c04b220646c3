//! Defines the `clock` fault, under which nodes see a wrong time of day.

use super::*;

pub(super) const CLOCK: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Clocks,
        takes_nodes_away: false,
        about: summary!(
            "the time of day that nodes see jumps, drifts or strobes",
            "for programs on Linux that get the time from the C library"
        ),
        install: "every process of the node has loaded a library that answers instead of the C \
            library. The time is off by a constant (jump), runs faster or slower (drift), or \
            alternates with the true time every 20 ms (strobe). Monotonic clocks are untouched.",
        evidence: "which processes read a wrong time, and how often; for built-in systems also the \
            time that the node reports",
        heal: "processes read the true time again, verified when one of them next does",
        ..BASE.info
    },
    ..BASE
};

impl KindOptions for ClockChange {
    const NAMES: &[&str] = &["clock"];

    fn read(written: &mut ScheduledFault, _nodes: usize) -> Result<Self, String> {
        let expected = "expected `clock`, a change such as \"jump +90s\"";
        written.clock.ok_or_else(|| expected.to_owned())
    }

    fn draw(fault: &mut ScheduledFault, rng: &mut FaultRng, options: &ScheduleOptions) {
        // Changes that the options list are used as they are. Only random changes are limited.
        let change = match (&*options.clocks, options.budget.clocks) {
            ([], None) => draw_change(rng),
            ([], Some(most)) => within_limit(draw_change(rng), most, fault.lasts),
            (allowed, _) => rng.one_of(allowed),
        };
        fault.clock = Some(change);
    }
}

/// Chooses a random change. Small and large changes are equally likely, up to almost two hours.
fn draw_change(rng: &mut FaultRng) -> ClockChange {
    const DOUBLED: u64 = 14;
    // The weights of a jump, a drift and a strobe.
    let kind = rng.weighted([3, 1, 1].into_iter());
    // Choose an order of magnitude first: 200 ms, doubled up to `DOUBLED` times.
    let least = 200 << rng.below(DOUBLED + 1);
    let ms = rng.between(least, 2 * least);
    let is_ahead = rng.below(2) == 0;
    match (kind, is_ahead) {
        (0, true) => ClockChange::Jump(ms as i64),
        (0, false) => ClockChange::Jump(-(ms as i64)),
        (1, true) => ClockChange::Drift(rng.between(50, 900) as i32),
        // A slow clock loses less than 100 %, so it still runs forwards.
        (1, false) => ClockChange::Drift(-(rng.between(50, 99) as i32)),
        _ => ClockChange::Strobe(ms as u32),
    }
}

/// Weakens `change` so that the clock's error never exceeds `most` during a fault of length
/// `lasts`.
fn within_limit(change: ClockChange, most: Duration, lasts: Duration) -> ClockChange {
    if change.farthest(lasts) <= most {
        return change;
    }
    let ms = most.as_millis() as u32;
    match change {
        ClockChange::Jump(was) => ClockChange::Jump(was.signum() * i64::from(ms)),
        ClockChange::Drift(was) => {
            // The error of a drift grows with time, so the rate depends on the fault's length.
            let percent = 100 * u128::from(ms) / lasts.as_millis().max(1);
            ClockChange::Drift(was.signum() * percent.max(1) as i32)
        }
        ClockChange::Strobe(_) => ClockChange::Strobe(ms),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::stream;

    #[test]
    fn a_change_is_weaker_where_clocks_may_be_off_less() {
        let (most, lasts) = (Duration::from_millis(250), Duration::from_secs(2));
        for (change, expected) in [
            ("jump -4s", "jump -0.25s"),
            ("jump +0.1s", "jump +0.1s"),
            ("drift -50%", "drift -12%"),
            ("strobe 2s", "strobe 0.25s"),
        ] {
            let weaker = within_limit(change.parse().unwrap(), most, lasts);
            assert_eq!(weaker.to_string(), expected);
            assert!(weaker.farthest(lasts) <= most);
        }
    }

    #[test]
    fn a_drawn_change_is_read_as_it_is_written() {
        let mut rng = FaultRng(stream(1, "test"));
        for _ in 0..200 {
            let text = draw_change(&mut rng).to_string();
            let read = text.parse::<ClockChange>().map(|change| change.to_string());
            assert_eq!(read, Ok(text));
        }
    }
}
