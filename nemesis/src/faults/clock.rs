//! Nodes see a wrong time of day.

use super::*;
use crate::words::ClockChange;

pub(super) static CLOCK: Fault = Fault {
    info: FaultInfo {
        fault: FaultKind::Clock,
        strikes: Struck::Clocks,
        options: &["clock"],
        takes_nodes_away: false,
        about: concat!(
            "the time of day that nodes see jumps, drifts or strobes; ",
            any_target!(),
            "; for programs on Linux that get the time from the C library"
        ),
        install: "every process of the node has loaded a library that answers instead of the C \
            library. The time is off by a constant (jump), runs faster or slower (drift), or \
            alternates with the true time every 20 ms (strobe). Monotonic clocks are untouched.",
        evidence: "which processes read a wrong time, and how often; for built-in systems also the \
            time that the node reports",
        heal: "processes read the true time again, verified when one of them next does",
        ..PLAIN.info
    },
    check: |line, _| match line.clock {
        Some(_) => Ok(()),
        None => Err("expected `clock`, a change such as \"jump +90s\"".to_owned()),
    },
    draw: |line, dice, options| {
        line.clock = Some(match &*options.clocks {
            [] => {
                let drawn = draw(dice);
                let within = |most| within_limit(drawn, most, line.lasts);
                options.budget.clocks.map_or(drawn, within)
            }
            some => some[dice.below(some.len() as u64) as usize],
        });
    },
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes)),
    ..PLAIN
};

/// Draws a change. Small and large ones are equally likely, up to an hour.
fn draw(dice: &mut Dice) -> ClockChange {
    const DOUBLED: u64 = 14;
    let kind = dice.weighted([3, 1, 1].into_iter());
    let least = 200 << dice.below(DOUBLED + 1);
    let ms = dice.between(least, 2 * least);
    let is_ahead = dice.below(2) == 0;
    match (kind, is_ahead) {
        (0, true) => ClockChange::Jump(ms as i64),
        (0, false) => ClockChange::Jump(-(ms as i64)),
        (1, true) => ClockChange::Drift(dice.between(50, 900) as i32),
        (1, false) => ClockChange::Drift(-(dice.between(50, 99) as i32)),
        _ => ClockChange::Strobe(ms as u32),
    }
}

/// The same change, weakened so that the error never exceeds `most`.
fn within_limit(change: ClockChange, most: Duration, lasts: Duration) -> ClockChange {
    if change.farthest(lasts) <= most {
        return change;
    }
    let ms = most.as_millis() as u32;
    match change {
        ClockChange::Jump(was) => ClockChange::Jump(was.signum() * i64::from(ms)),
        ClockChange::Drift(was) => {
            let percent = 100 * u128::from(ms) / lasts.as_millis().max(1);
            ClockChange::Drift(was.signum() * percent.max(1) as i32)
        }
        ClockChange::Strobe(_) => ClockChange::Strobe(ms),
    }
}

#[cfg(unix)]
mod course {
    use super::*;
    use crate::clock::{Clock, Seen};
    use std::sync::Arc;
    use std::time::{SystemTime, UNIX_EPOCH};

    const LOOK: Duration = Duration::from_millis(10);

    /// How long to wait after the heal until a node reads its clock, which some rarely do.
    const LOOKS_AGAIN: Duration = Duration::from_millis(500);

    struct Moved {
        node: Node,
        clock: Arc<Clock>,
        before: Seen,
    }

    impl Moved {
        fn seen(&self) -> Seen {
            let seen = self.clock.seen().unwrap_or_default();
            seen.since(&self.before)
        }
    }

    pub(super) async fn strike(it: &mut Strike<'_>, nodes: &[Node]) -> Healed {
        let (shared, change) = (it.shared, it.plan.clock);
        let clocks = take_clocks(it, nodes);
        if clocks.is_empty() {
            return Err("no target's clock could be changed".into());
        }
        let nodes: Vec<Node> = clocks.iter().map(|moved| moved.node).collect();
        it.begin(&nodes);
        for moved in &clocks {
            set(it, moved, change);
        }
        let is_told = |moved: &Moved| moved.seen().moved > 0;
        while !clocks.iter().all(is_told) && Instant::now() < it.heal_at && !shared.stopping() {
            for moved in &clocks {
                // The request makes the node read its clock.
                let _ = within(LOOK, it.cluster().time_of_day(moved.node)).await;
            }
            shared.until(it.heal_at.min(Instant::now() + LOOK)).await;
        }
        it.took_effect(clocks.iter().any(is_told));
        shared.until(it.heal_at).await;
        tell_clocks(it, &clocks).await;
        it.begin_heal();
        let mut healed = true;
        for moved in &clocks {
            healed &= set(it, moved, None);
        }
        tell_processes(it, &clocks);
        for moved in &clocks {
            healed &= is_right(it, moved).await;
        }
        shared.lock().moved.retain(|node| !nodes.contains(node));
        Ok(healed)
    }

    /// Claims the clocks of `nodes` that have one and that no other fault has claimed.
    fn take_clocks(it: &mut Strike<'_>, nodes: &[Node]) -> Vec<Moved> {
        let mut taken = Vec::new();
        for node in nodes.iter().copied() {
            let name = node_name(node);
            match it.processes().clock(node) {
                None => it.because(format!("{name} has no clock of its own")),
                Some(_) if !it.shared.lock().moved.insert(node) => {
                    it.because(format!("another fault is changing the clock of {name}"));
                }
                Some(clock) => taken.push(Moved {
                    before: clock.seen().unwrap_or_default(),
                    node,
                    clock,
                }),
            }
        }
        taken
    }

    fn set(it: &mut Strike<'_>, moved: &Moved, change: Option<ClockChange>) -> bool {
        let set = moved.clock.set(change);
        if let Err(error) = &set {
            let name = node_name(moved.node);
            it.is_unsure(format!("the clock of {name} could not be set: {error}"));
        }
        set.is_ok()
    }

    async fn tell_clocks(it: &mut Strike<'_>, clocks: &[Moved]) {
        for Moved { node, .. } in clocks {
            let asked = it.cluster().time_of_day(*node);
            if let Some(Some(shown)) = within(it.shared.limits.leader, asked).await {
                let now = SystemTime::now().duration_since(UNIX_EPOCH);
                let now = now.unwrap_or_default().as_millis() as i64;
                let ahead = shown.as_millis() as i64 - now;
                let name = node_name(*node);
                it.fact(&format!("{name}_ahead_ms"), ahead);
                it.say(format!("the clock of {name} is off by {ahead:+} ms"));
            }
        }
    }

    fn tell_processes(it: &mut Strike<'_>, clocks: &[Moved]) {
        let mut told = Vec::new();
        for moved in clocks {
            let (name, Seen { moved, by, .. }) = (node_name(moved.node), moved.seen());
            let processes = match by.len() {
                0 => {
                    it.because(format!("no process of {name} read the time"));
                    continue;
                }
                1 => "one process".to_owned(),
                several => format!("{several} processes"),
            };
            it.say(format!(
                "{processes} of {name} read a wrong time ({moved}x)"
            ));
            let by = by.into_iter();
            let by = by.map(|(process, count)| (process.to_string(), Value::Int(count as i64)));
            told.push((name, Value::Map(by.collect())));
        }
        it.fact("told", Value::Map(told.into_iter().collect()));
    }

    /// Waits until a node has read the time again, and only the correct one.
    async fn is_right(it: &mut Strike<'_>, moved: &Moved) -> bool {
        let deadline = Instant::now() + LOOKS_AGAIN;
        let mut before = moved.seen();
        while Instant::now() < deadline {
            // This makes the node read its clock, if it can tell the time.
            let _ = within(LOOKS_AGAIN, it.cluster().time_of_day(moved.node)).await;
            let now = moved.seen();
            if now.moved > before.moved {
                // A process may have started this read before the heal.
                before = now;
            } else if now.told > before.told {
                return true;
            }
            tokio::time::sleep(LOOK).await;
        }
        let is_right = moved.seen().moved == before.moved;
        if !is_right {
            let name = node_name(moved.node);
            it.because(format!("{name} still reads a wrong time"));
        }
        is_right
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dice::stream;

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
        let mut dice = Dice(stream(1, "test"));
        for _ in 0..200 {
            let text = draw(&mut dice).to_string();
            let read = text.parse::<ClockChange>().map(|change| change.to_string());
            assert_eq!(read, Ok(text));
        }
    }
}
