//! The processor time of this process, and of the nodes that have exited.

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use tribunal_report::run::CpuUsage;

/// Returns the processor seconds used by the harness, and by its children that have exited.
pub fn seconds_used() -> [f64; 2] {
    [UsageWho::RUSAGE_SELF, UsageWho::RUSAGE_CHILDREN].map(|who| {
        let time = getrusage(who).map(|usage| usage.user_time() + usage.system_time());
        time.map_or(0.0, |time| time.num_microseconds() as f64 / 1e6)
    })
}

/// Returns the processor time used since `seconds_used` returned `before`.
pub fn since(before: [f64; 2]) -> CpuUsage {
    let now = seconds_used();
    let [harness, nodes] = [0, 1].map(|who| (now[who] - before[who]).max(0.0));
    let both = harness + nodes;
    CpuUsage {
        harness,
        nodes,
        harness_share: if both > 0.0 { harness / both } else { 0.0 },
    }
}
