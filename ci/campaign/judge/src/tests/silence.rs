//! Tests that a service which stops calling another is suspected only with evidence. The load ends
//! at 40 s, and the run at 140 s.

use std::time::Duration;

use super::builder::{RecordBuilder, run};
use crate::silence::has_broken_off;

/// Returns whether a caller is suspected that has sent data at this interval, until this second.
fn is_suspected(run: RecordBuilder, interval_ms: usize, until: u64) -> bool {
    let origin = run.record.timeline.origin;
    let times_ms = (0..=1000 * until).step_by(interval_ms);
    let times = times_ms.map(|ms| origin + Duration::from_millis(ms));
    has_broken_off(&times.collect(), &run.record)
}

#[test]
fn a_busy_caller_that_stops_at_a_fault_is_suspected() {
    assert!(is_suspected(run().fault("kill", 10..12), 200, 10));
    assert!(is_suspected(run().fault("kill", 16..18), 5000, 15));
}

#[test]
fn a_silence_that_has_another_explanation_is_no_evidence() {
    for (run, interval_ms, until, why) in [
        (run().fault("kill", 36..38), 5000, 35, "its usual pause"),
        (run().fault("kill", 10..12), 5000, 10, "no habit"),
        (run(), 200, 10, "no fault"),
        (run().fault("kill", 30..32), 200, 10, "no fault then"),
        (run().fault("kill", 10..135), 200, 10, "no time to connect"),
        (run().fault("kill", 39..41), 200, 39, "no more requests"),
    ] {
        assert!(!is_suspected(run, interval_ms, until), "{why}");
    }
}
