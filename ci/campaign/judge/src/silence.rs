//! Distinguishes a caller that has lost its connection from one that only calls now and then. A
//! *caller* is a node that connects to another service. The module `edges` uses this to name the
//! connections that may explain an outage.
//!
//! ```text
//!   a heartbeat   |    |    |    |    |    |      its usual pause
//!   a worker      |||||||||| kill                 it has broken off
//! ```
//!
//! Pauses count only the time without faults, because no call can be expected during a fault.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};

use tribunal_nemesis::FaultReport;
use tribunal_record::RunRecord;
use tribunal_record::fault_times::{fault_window, faults_during};
use tribunal_report::phase::Phase;

/// The fewest samples of data that show a caller's habits.
const SAMPLES_MIN: usize = 4;

/// The multiple of its longest pause from which a caller's silence is unusual. A timer with jitter
/// may skip one beat, but hardly two.
const PAUSE_FACTOR: u32 = 3;

/// The shortest unusual pause. A program that is asked all the time does not rest for this long.
const UNUSUAL_PAUSE_MIN: Duration = Duration::from_secs(2);

/// The time that a caller gets to reconnect. Most clients retry every few seconds.
const RECONNECT_TIME: Duration = Duration::from_secs(10);

/// Returns whether a caller that has sent data at these times stopped at a fault, and has had the
/// time and a reason to call again.
pub fn has_broken_off(times: &BTreeSet<Instant>, record: &RunRecord) -> bool {
    let (timeline, faults) = (&record.timeline, &record.course.faults);
    let in_history = |at: Instant| at.saturating_duration_since(timeline.origin);
    let end_of = |last| Some(in_history(timeline.time_of(Phase::Load..=last)?.end));
    // `MinorityDown` is the last phase with clients under faults, and `Digests` is the last phase
    // before the nodes stop.
    let (Some(load_end), Some(run_end)) = (end_of(Phase::MinorityDown), end_of(Phase::Digests))
    else {
        return false;
    };
    if times.len() < SAMPLES_MIN {
        return false;
    }

    let times = Vec::from_iter(times.iter().copied().map(in_history));
    let pauses = times.windows(2).map(|it| calm_time(it[0]..it[1], faults));
    let longest_pause = pauses.max().unwrap_or_default();
    let unusual_pause = (PAUSE_FACTOR * longest_pause).max(UNUSUAL_PAUSE_MIN);

    let last = times[times.len() - 1];
    let stopped_at_fault = !faults_during(faults, last, last + unusual_pause).is_empty();
    // The silence must begin during the load, because afterwards a caller may have nothing to say.
    let had_reason = last + unusual_pause < load_end;
    let had_time = calm_time(last..run_end, faults) >= unusual_pause.max(RECONNECT_TIME);
    stopped_at_fault && had_reason && had_time
}

/// Returns the part of this time in which no fault was in place.
fn calm_time(time: Range<Duration>, faults: &[FaultReport]) -> Duration {
    let during = faults_during(faults, time.start, time.end);
    let mut windows = Vec::from_iter(during.into_iter().map(fault_window));
    windows.sort_by_key(|window| window.start);

    let (mut calm, mut since) = (Duration::ZERO, time.start);
    for window in windows {
        calm += window.start.saturating_sub(since);
        since = since.max(window.end);
    }
    calm + time.end.saturating_sub(since)
}
