//! Injects the `clock` fault: skews the clocks of nodes, and restores them.
//!
//! A preloaded library fakes each node's time of day, and counts how often the node reads it. The
//! fault has taken effect once a node has read a wrong time.
//!
//! After the heal, the fault watches the same counts, to verify that the time is right again.
//!
//! `it` is the fault in progress. In its report, `say` adds evidence as text, `fact` adds it as
//! data, and `because` explains a problem. `mark_unsure` also makes the outcome indeterminate.

use super::*;
use crate::clock::{ClockReads, FakeClock};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The time to wait after the heal for a node to read its clock, which some nodes rarely do.
const HEAL_TIMEOUT: Duration = Duration::from_millis(500);

/// The clock of one target, with the reads that it had counted before the fault.
struct SkewedClock {
    node: Node,
    clock: Arc<FakeClock>,
    before: ClockReads,
}

/// The two totals of a `ClockReads`: how often a node has read its clock, and how many of those
/// reads returned a wrong time.
struct ReadCounts {
    all: u64,
    wrong: u64,
}

impl SkewedClock {
    fn has_read_wrong_time(&self) -> bool {
        self.counts().wrong > 0
    }

    fn counts(&self) -> ReadCounts {
        let reads = self.reads();
        ReadCounts {
            all: reads.told,
            wrong: reads.moved,
        }
    }

    /// Returns the reads since the fault claimed the clock.
    fn reads(&self) -> ClockReads {
        self.clock.seen().unwrap_or_default().since(&self.before)
    }
}

pub(super) async fn inject(
    it: &mut Injection<'_>,
    nodes: &[Node],
    change: ClockChange,
) -> HealResult {
    let core = it.core;
    let clocks = claim_clocks(it, nodes);
    if clocks.is_empty() {
        return Err("no target's clock could be changed".into());
    }

    let nodes: Vec<Node> = clocks.iter().map(|target| target.node).collect();
    it.begin(&nodes);
    for target in &clocks {
        set_clock(it, target, Some(change));
    }
    await_skewed_reads(it, &clocks).await;
    it.took_effect(clocks.iter().any(SkewedClock::has_read_wrong_time));

    core.until(it.heal_at).await;
    // The offsets can only be measured while the clocks are still wrong.
    report_offsets(it, &clocks).await;

    it.begin_heal();
    let mut healed = true;
    for target in &clocks {
        healed &= set_clock(it, target, None);
    }
    report_reads(it, &clocks);
    for target in &clocks {
        healed &= verify_heal(it, target).await;
    }
    // Release the clocks for other faults.
    core.lock().skewed.retain(|node| !nodes.contains(node));
    Ok(healed)
}

/// Waits until every node has read its changed clock, or until the heal is due.
async fn await_skewed_reads(it: &mut Injection<'_>, clocks: &[SkewedClock]) {
    let core = it.core;
    while !clocks.iter().all(SkewedClock::has_read_wrong_time)
        && Instant::now() < it.heal_at
        && !core.is_stopping()
    {
        for target in clocks {
            // The request makes the node read its clock.
            let _ = within(POLL_INTERVAL, it.cluster().time_of_day(target.node)).await;
        }
        let next_poll = it.heal_at.min(Instant::now() + POLL_INTERVAL);
        core.until(next_poll).await;
    }
}

/// Claims the clock of each of `nodes`. Skips nodes that have no clock of their own, or whose clock
/// another fault has claimed.
fn claim_clocks(it: &mut Injection<'_>, nodes: &[Node]) -> Vec<SkewedClock> {
    let mut taken = Vec::new();
    for node in nodes.iter().copied() {
        let name = node_name(node);
        match it.processes().clock(node) {
            None => it.because(format!("{name} has no clock of its own")),
            Some(_) if !it.core.lock().skewed.insert(node) => {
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

/// Applies `change`, or restores the true time if it is `None`. Returns whether that succeeded.
fn set_clock(it: &mut Injection<'_>, target: &SkewedClock, change: Option<ClockChange>) -> bool {
    let set = target.clock.set(change);
    if let Err(error) = &set {
        let name = node_name(target.node);
        it.mark_unsure(format!("the clock of {name} could not be set: {error}"));
    }
    set.is_ok()
}

/// Reports how far each node's time of day is from the host's, for the nodes that report their
/// time.
async fn report_offsets(it: &mut Injection<'_>, clocks: &[SkewedClock]) {
    for SkewedClock { node, .. } in clocks {
        let time = it.cluster().time_of_day(*node);
        // The limit for asking who leads suits any quick request.
        let quick_request_limit = it.core.limits.leader;
        if let Some(Some(shown)) = within(quick_request_limit, time).await {
            let now = SystemTime::now().duration_since(UNIX_EPOCH);
            let now = now.unwrap_or_default().as_millis() as i64;
            let ahead = shown.as_millis() as i64 - now;
            let name = node_name(*node);
            it.fact(&format!("{name}_ahead_ms"), ahead);
            it.say(format!("the clock of {name} is off by {ahead:+} ms"));
        }
    }
}

/// Reports how often each process read a wrong time.
fn report_reads(it: &mut Injection<'_>, clocks: &[SkewedClock]) {
    let mut wrong_reads_by_node = Vec::new();
    for target in clocks {
        let name = node_name(target.node);
        let ClockReads {
            moved: wrong_reads,
            by: by_process,
            ..
        } = target.reads();
        let processes = match by_process.len() {
            0 => {
                it.because(format!("no process of {name} read the time"));
                continue;
            }
            1 => "one process".to_owned(),
            several => format!("{several} processes"),
        };
        it.say(format!(
            "{processes} of {name} read a wrong time ({wrong_reads}x)"
        ));
        let counts = by_process.into_iter();
        let counts = counts.map(|(process, count)| (process.to_string(), Value::Int(count as i64)));
        wrong_reads_by_node.push((name, Value::Map(counts.collect())));
    }
    it.fact(
        "told",
        Value::Map(wrong_reads_by_node.into_iter().collect()),
    );
}

/// Waits until a node reads the time again, and gets only the correct time. Returns whether the
/// clock counts as healed.
async fn verify_heal(it: &mut Injection<'_>, target: &SkewedClock) -> bool {
    let deadline = Instant::now() + HEAL_TIMEOUT;
    let mut baseline = target.counts();
    while Instant::now() < deadline {
        // This makes the node read its clock, if it can tell the time.
        let _ = within(HEAL_TIMEOUT, it.cluster().time_of_day(target.node)).await;
        let now = target.counts();
        if now.wrong > baseline.wrong {
            // A process may have started this read before the heal. Count again from here.
            baseline = now;
        } else if now.all > baseline.all {
            return true;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    // No correct read was seen in time. Some nodes rarely read their clock, so that still counts as
    // healed, unless yet another wrong read has come.
    let is_right = target.counts().wrong == baseline.wrong;
    if !is_right {
        let name = node_name(target.node);
        it.because(format!("{name} still reads a wrong time"));
    }
    is_right
}
