//! Nodes see a wrong time of day.

use super::*;
use crate::vocabulary::ClockChange;

pub(super) static CLOCK: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::Clock,
        strikes: FaultScope::Clocks,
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
        ..BASE.info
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
    ..BASE
};

/// Draws a change. Small and large ones are equally likely, up to an hour.
fn draw(rng: &mut FaultRng) -> ClockChange {
    const DOUBLED: u64 = 14;
    let kind = rng.weighted([3, 1, 1].into_iter());
    let least = 200 << rng.below(DOUBLED + 1);
    let ms = rng.between(least, 2 * least);
    let is_ahead = rng.below(2) == 0;
    match (kind, is_ahead) {
        (0, true) => ClockChange::Jump(ms as i64),
        (0, false) => ClockChange::Jump(-(ms as i64)),
        (1, true) => ClockChange::Drift(rng.between(50, 900) as i32),
        (1, false) => ClockChange::Drift(-(rng.between(50, 99) as i32)),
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
    use crate::clock::{ClockReads, FakeClock};
    use std::sync::Arc;
    use std::time::{SystemTime, UNIX_EPOCH};

    const POLL_INTERVAL: Duration = Duration::from_millis(10);

    /// How long to wait after the heal until a node reads its clock, which some rarely do.
    const HEAL_TIMEOUT: Duration = Duration::from_millis(500);

    struct SkewedClock {
        node: Node,
        clock: Arc<FakeClock>,
        before: ClockReads,
    }

    impl SkewedClock {
        fn reads(&self) -> ClockReads {
            let seen = self.clock.seen().unwrap_or_default();
            seen.since(&self.before)
        }
    }

    pub(super) async fn strike(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
        let (shared, change) = (it.shared, it.plan.clock);
        let clocks = claim_clocks(it, nodes);
        if clocks.is_empty() {
            return Err("no target's clock could be changed".into());
        }
        let nodes: Vec<Node> = clocks.iter().map(|moved| moved.node).collect();
        it.begin(&nodes);
        for moved in &clocks {
            set_clock(it, moved, change);
        }
        let saw_skew = |moved: &SkewedClock| moved.reads().moved > 0;
        while !clocks.iter().all(saw_skew) && Instant::now() < it.heal_at && !shared.is_stopping() {
            for moved in &clocks {
                // The request makes the node read its clock.
                let _ = within(POLL_INTERVAL, it.cluster().time_of_day(moved.node)).await;
            }
            shared
                .until(it.heal_at.min(Instant::now() + POLL_INTERVAL))
                .await;
        }
        it.took_effect(clocks.iter().any(saw_skew));
        shared.until(it.heal_at).await;
        report_offsets(it, &clocks).await;
        it.begin_heal();
        let mut healed = true;
        for moved in &clocks {
            healed &= set_clock(it, moved, None);
        }
        report_reads(it, &clocks);
        for moved in &clocks {
            healed &= verify_heal(it, moved).await;
        }
        shared.lock().skewed.retain(|node| !nodes.contains(node));
        Ok(healed)
    }

    /// Claims the clocks of `nodes` that have one and that no other fault has claimed.
    fn claim_clocks(it: &mut Injection<'_>, nodes: &[Node]) -> Vec<SkewedClock> {
        let mut taken = Vec::new();
        for node in nodes.iter().copied() {
            let name = node_name(node);
            match it.processes().clock(node) {
                None => it.because(format!("{name} has no clock of its own")),
                Some(_) if !it.shared.lock().skewed.insert(node) => {
                    it.because(format!("another fault is changing the clock of {name}"));
                }
                Some(clock) => taken.push(SkewedClock {
                    before: clock.seen().unwrap_or_default(),
                    node,
                    clock,
                }),
            }
        }
        taken
    }

    fn set_clock(it: &mut Injection<'_>, moved: &SkewedClock, change: Option<ClockChange>) -> bool {
        let set = moved.clock.set(change);
        if let Err(error) = &set {
            let name = node_name(moved.node);
            it.mark_unsure(format!("the clock of {name} could not be set: {error}"));
        }
        set.is_ok()
    }

    async fn report_offsets(it: &mut Injection<'_>, clocks: &[SkewedClock]) {
        for SkewedClock { node, .. } in clocks {
            let time = it.cluster().time_of_day(*node);
            if let Some(Some(shown)) = within(it.shared.limits.leader, time).await {
                let now = SystemTime::now().duration_since(UNIX_EPOCH);
                let now = now.unwrap_or_default().as_millis() as i64;
                let ahead = shown.as_millis() as i64 - now;
                let name = node_name(*node);
                it.fact(&format!("{name}_ahead_ms"), ahead);
                it.say(format!("the clock of {name} is off by {ahead:+} ms"));
            }
        }
    }

    fn report_reads(it: &mut Injection<'_>, clocks: &[SkewedClock]) {
        let mut readers = Vec::new();
        for moved in clocks {
            let (name, ClockReads { moved, by, .. }) = (node_name(moved.node), moved.reads());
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
            readers.push((name, Value::Map(by.collect())));
        }
        it.fact("told", Value::Map(readers.into_iter().collect()));
    }

    /// Waits until a node has read the time again, and only the correct one.
    async fn verify_heal(it: &mut Injection<'_>, moved: &SkewedClock) -> bool {
        let deadline = Instant::now() + HEAL_TIMEOUT;
        let mut before = moved.reads();
        while Instant::now() < deadline {
            // This makes the node read its clock, if it can tell the time.
            let _ = within(HEAL_TIMEOUT, it.cluster().time_of_day(moved.node)).await;
            let now = moved.reads();
            if now.moved > before.moved {
                // A process may have started this read before the heal.
                before = now;
            } else if now.told > before.told {
                return true;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let is_right = moved.reads().moved == before.moved;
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
            let text = draw(&mut rng).to_string();
            let read = text.parse::<ClockChange>().map(|change| change.to_string());
            assert_eq!(read, Ok(text));
        }
    }
}
