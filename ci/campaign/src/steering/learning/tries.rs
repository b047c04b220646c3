//! Counts the faults that a soak's targeted run has tried at each trigger point (`Moment`).
//!
//! A targeted fault can hit its trigger point, come too late, or wait in vain. The memory has two
//! tallies. The *record* of a trigger point says which faults have really tested it, in any run.
//! The *target* is that trigger point under the conditions of this run, its `lead`. The target's
//! tally tells the soak what to try next under these conditions.
//!
//! | the fault | in the record | in the target |
//! |---|---|---|
//! | hit | a try | a try |
//! | was a partition that hit a node which was cut off already | nothing | a try |
//! | came too late | nothing | a try |
//! | waited in vain | nothing | one more of its `misses` in a row |

use tribunal_nemesis::{FaultKind, FaultReport, parse_node};
use tribunal_plan::Plan;
use tribunal_record::fault_times::{began, faults_during};
use tribunal_report::moment_memory::{MomentMemory, Tries};
use tribunal_report::moments::MomentLead;
use tribunal_report::run::RunReport;
use tribunal_terminal::exit::Conclusion;

use crate::steering::sightings::aim_of;

pub(super) fn count_tries(
    memory: &mut MomentMemory,
    plan: &Plan,
    report: &RunReport,
    lead: &MomentLead,
) {
    let Some(node) = parse_node(&lead.node) else {
        return;
    };
    // Suppose that one fault hit its trigger point, and the run failed. That fault may have left
    // the node unable to start, so that the later faults had to wait in vain. That says nothing
    // about their trigger points, so count no misses in such a run.
    let has_hit = report.faults.iter().any(has_hit_its_moment);
    let counts_misses = !has_hit || report.verdict != Conclusion::Invalid;

    for fault in &report.faults {
        let Some(aim) = aim_of(plan, node, fault) else {
            continue;
        };
        if has_hit_its_moment(fault) && !was_cut_off_already(fault, &report.faults) {
            let no_tries_yet = Tries {
                count: 0,
                // The total time of all soaks so far.
                first_after_seconds: memory.seconds,
            };
            let hits = &mut memory.record_mut(&aim.moment).tried;
            hits.entry(aim.fault).or_insert(no_tries_yet).count += 1;
        }

        // For the target, a late fault counts too. It might be late in every run, and would then
        // stay untried forever.
        let Some(target) = memory.situation_mut(lead).target_mut(&aim.moment) else {
            continue;
        };
        let has_waited_in_vain = fault.has_missed_moment();
        if !has_waited_in_vain {
            *target.tried.entry(aim.fault).or_default() += 1;
            target.misses = 0;
        } else if counts_misses {
            target.misses += 1;
        }
    }
}

fn has_hit_its_moment(fault: &FaultReport) -> bool {
    fault.moment().is_some()
}

/// Returns whether a fault had a trigger to wait for.
pub(super) fn is_targeted(fault: &FaultReport) -> bool {
    fault.after.is_some()
}

/// Returns whether an earlier targeted partition was still in place. A second partition changes
/// nothing for its node.
fn was_cut_off_already(fault: &FaultReport, all: &[FaultReport]) -> bool {
    let is_earlier_cut = |other: &&FaultReport| {
        other.fault == FaultKind::Partition
            && is_targeted(other)
            && (began(other), other.id) < (began(fault), fault.id)
    };
    let in_place = faults_during(all, began(fault), began(fault));
    fault.fault == FaultKind::Partition && in_place.iter().any(is_earlier_cut)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_first_of_overlapping_partitions_counts_as_a_try() {
        let cut = |id: u64, began: u64| {
            let report = json!({
                "id": id, "fault": "partition", "shape": null, "targets": ["n1"],
                "after": {"sync": 1}, "outcome": "installed", "effective": true, "healed": true,
                "evidence": {"says": "", "facts": {}}, "began_ns": began, "healed_ns": began + 10,
            });
            serde_json::from_value::<FaultReport>(report).unwrap()
        };
        let cuts = [cut(0, 5), cut(1, 0), cut(2, 0), cut(3, 20)];
        let are_idle = cuts.each_ref().map(|it| was_cut_off_already(it, &cuts));
        assert_eq!(are_idle, [true, false, true, false]);
    }
}
