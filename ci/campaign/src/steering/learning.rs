//! Updates a soak's memory after a run, with the trigger points that the run showed and the faults
//! that came at them.
//!
//! A soak works like a fuzzer. It remembers how it made a node do something new, repeats that, and
//! injects faults just then. For example, n3 is down for 12 s, and creates a snapshot file on its
//! return. A later run keeps n3 down again, and kills it as it creates that file.
//!
//! In the code, a trigger point is a `Moment`. Its `MomentLead`, or *lead*, has the conditions that
//! led to it: a node, a load, and perhaps an outage. The input is the run's trigger points in
//! groups (`LeadSightings`), one for each node and lead. `learn` has three steps:
//!
//! 1. The module `tries` notes which faults a targeted run (`Intent::Aim`) has tried.
//! 2. `count_moments` updates the rarity of each trigger point.
//! 3. The module `situations` keeps the leads that are worth repeating.

mod routine;
mod situations;
mod tries;

use std::collections::BTreeSet;

use tribunal_nemesis::FaultReport;
use tribunal_plan::Plan;
use tribunal_report::moment_memory::MomentMemory;
use tribunal_report::moments::MomentLead;
use tribunal_report::run::RunReport;
use tribunal_terminal::exit::Conclusion;

use self::situations::add_situations;
use self::tries::{count_tries, is_targeted};
use super::intent::Intent;
use super::sightings::LeadSightings;

/// Learns from a run, and returns the leads that have shown new file operations.
///
/// `can_repeat` says whether this soak can repeat a remembered lead. If it cannot, the trigger
/// points of that lead count as new, so that another lead can take them.
pub fn learn(
    memory: &mut MomentMemory,
    plan: &Plan,
    report: &RunReport,
    intent: &Intent,
    groups: Vec<LeadSightings>,
    can_repeat: impl Fn(&MomentLead) -> bool,
) -> Vec<MomentLead> {
    if let Intent::Aim(lead) = intent {
        count_tries(memory, plan, report, lead);
    }
    count_moments(memory, &groups, matches!(intent, Intent::Aim(_)));
    if let Some(ms) = typical_restart_ms(&report.faults) {
        memory.restart_ms = ms;
    }

    let with_new_calls = keep_leads(memory, intent, report.verdict, groups, can_repeat);
    memory.forget_excess();
    with_new_calls
}

/// Keeps the leads that targeted runs should repeat. Returns those that have shown new file
/// operations.
fn keep_leads(
    memory: &mut MomentMemory,
    intent: &Intent,
    verdict: Conclusion,
    groups: Vec<LeadSightings>,
    can_repeat: impl Fn(&MomentLead) -> bool,
) -> Vec<MomentLead> {
    match intent {
        // Keep no lead of the soak's first runs (`Opening`), or of its runs with much data
        // (`Stretch`). In these, a node may start a new file of its log by chance, during one of
        // many faults. The memory would credit that fault, although it was not the cause. Runs
        // that repeat the lead would then wait for the new file in vain.
        Intent::Opening | Intent::Stretch => Vec::new(),
        // Keep no lead of a failed run with random (`Blind`) or targeted (`Aim`) faults. Its
        // repetitions would mostly repeat its failure.
        Intent::Blind | Intent::Aim(_) if verdict == Conclusion::Invalid => Vec::new(),
        // `Explore` keeps one node away for longer and longer, in order to find trigger points.
        Intent::Blind | Intent::Aim(_) | Intent::Explore(_) => {
            add_situations(memory, groups, can_repeat)
        }
    }
}

/// Adds the run's trigger points to their records. An *occasion* is a group in which one came. A
/// targeted run (`is_repetition`) provokes its trigger points on purpose, so it adds no occasions.
fn count_moments(memory: &mut MomentMemory, groups: &[LeadSightings], is_repetition: bool) {
    // A trigger point that needs no fault, such as a write to the node's log, also comes in the
    // group of every fault. It must not seem more common in a run with more faults, so it counts
    // only once. This relies on the order of `groups`: those without a fault come first.
    let mut seen_without_fault = BTreeSet::new();
    for group in groups {
        let is_load_alone = group.lead.as_ref().is_some_and(MomentLead::is_load_alone);
        for (moment, sighting) in &group.moments {
            let is_occasion = !is_repetition && !seen_without_fault.contains(&(group.node, moment));
            if is_load_alone {
                seen_without_fault.insert((group.node, moment));
            }

            let record = memory.record_mut(moment);
            record.count += sighting.count;
            // The fewer occasions, the rarer is the trigger point, and the sooner it is targeted.
            record.occasions += u64::from(is_occasion);
        }
    }
}

/// Returns the median time until a restarted node was ready.
fn typical_restart_ms(faults: &[FaultReport]) -> Option<u64> {
    // A targeted fault may have interrupted a start, which would distort the times.
    if faults.iter().any(is_targeted) {
        return None;
    }

    let mut times = Vec::from_iter(faults.iter().flat_map(FaultReport::restart_times_ms));
    times.sort_unstable();
    times.get(times.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tribunal_nemesis::{FaultKind, FileAction, parse_node};
    use tribunal_report::moment_memory::MomentTarget;
    use tribunal_report::moments::{Moment, Outage};
    use tribunal_report::testing::{lead_at, line};

    use super::super::sightings::Sighting;
    use super::*;

    fn write(file: &str) -> Moment {
        Moment {
            action: Some(FileAction::Write),
            ..line(file)
        }
    }

    /// Returns the sightings of these moments, one per second in the given order.
    fn group(lead: MomentLead, moments: &[Moment]) -> LeadSightings {
        let sightings = (0..).map(|seconds| Sighting {
            first: Duration::from_secs(seconds),
            last: Duration::from_secs(seconds),
            count: 1,
        });
        LeadSightings {
            node: parse_node(&lead.node).unwrap(),
            lead: Some(lead),
            moments: moments.iter().cloned().zip(sightings).collect(),
        }
    }

    fn return_of(node: &str) -> MomentLead {
        let outage = Outage {
            node: node.to_owned(),
            fault: FaultKind::Kill,
            seconds: 4,
            has_leader_changes: false,
            is_under_way: false,
        };
        MomentLead {
            outage: Some(outage),
            ..lead_at(node)
        }
    }

    fn targets_of(memory: &MomentMemory) -> Vec<String> {
        let targets = memory.situations.iter().flat_map(|situation| {
            let node = &situation.lead.node;
            let targets = situation.targets.iter();
            targets.map(move |it| format!("{node} {} {}", it.moment.pattern, it.is_own))
        });
        targets.collect()
    }

    #[test]
    fn a_lead_is_kept_for_a_new_moment_and_has_the_usual_calls_next_to_it() {
        let received = [
            write("lock"),
            write("received"),
            write("log"),
            line("is up"),
        ];
        let groups = vec![
            group(
                return_of("n1"),
                &[write("lock"), write("log"), line("is up")],
            ),
            group(return_of("n2"), &[write("log"), line("is up")]),
            group(return_of("n3"), &received),
            group(return_of("n4"), &[line("is slow"), write("log")]),
        ];
        let mut memory = MomentMemory::default();
        let with_new_calls = add_situations(&mut memory, groups, |_| true);

        assert_eq!(with_new_calls, [return_of("n1"), return_of("n3")]);
        let expected = [
            "n1 is up true",
            "n1 lock true",
            "n1 log true",
            "n3 received true",
            "n3 log false",
            "n4 is slow true",
        ];
        assert_eq!(targets_of(&memory), expected);
    }

    #[test]
    fn the_leads_of_the_opening_run_and_of_a_failed_one_are_not_kept() {
        for (intent, verdict, expected) in [
            (Intent::Opening, Conclusion::Valid, 0),
            (Intent::Blind, Conclusion::Invalid, 0),
            (Intent::Blind, Conclusion::Valid, 1),
        ] {
            let mut memory = MomentMemory::default();
            let groups = vec![group(return_of("n1"), &[write("log")])];
            keep_leads(&mut memory, &intent, verdict, groups, |_| true);
            assert_eq!(memory.situations.len(), expected);
        }
    }

    #[test]
    fn each_node_gets_the_calls_that_need_no_fault_once() {
        let mut other_workload = lead_at("n2");
        other_workload.load.workload = "set".to_owned();
        let leads = [lead_at("n1"), lead_at("n2"), other_workload];
        let groups = leads.map(|lead| group(lead, &[write("segment"), line("is up")]));

        let mut memory = MomentMemory::default();
        let with_new_calls = add_situations(&mut memory, groups.into(), |_| true);

        assert_eq!(with_new_calls, [lead_at("n1")]);
        let expected = ["n1 is up true", "n1 segment true", "n2 segment true"];
        assert_eq!(targets_of(&memory), expected);
    }

    #[test]
    fn a_long_catch_up_gets_the_routine_calls_even_if_it_shows_nothing_new() {
        let mut long_return = return_of("n1");
        long_return.outage.as_mut().unwrap().seconds = 12;
        let groups = vec![
            group(lead_at("n1"), &[write("segment")]),
            group(return_of("n1"), &[write("segment"), write("recovery")]),
            group(long_return.clone(), &[write("segment"), write("recovery")]),
        ];
        let mut memory = MomentMemory::default();
        add_situations(&mut memory, groups, |_| true);

        let targets = &memory.situation_mut(&long_return).targets;
        assert_eq!(*targets, [MomentTarget::new(write("segment"), true)]);
    }

    #[test]
    fn routine_calls_do_not_dilute_a_catch_up_that_has_shown_a_new_one() {
        let mut long_return = return_of("n1");
        long_return.outage.as_mut().unwrap().seconds = 12;
        let calls = [write("log"), write("received"), write("segment")];
        let groups = vec![
            group(lead_at("n1"), &[write("log"), write("segment")]),
            group(long_return.clone(), &calls),
            group(long_return, &calls),
        ];
        let mut memory = MomentMemory::default();
        add_situations(&mut memory, groups, |_| true);

        assert_eq!(
            targets_of(&memory)[2..],
            ["n1 received true", "n1 segment false"]
        );
    }

    #[test]
    fn a_lead_that_cannot_be_repeated_leaves_its_moments_to_another() {
        let mut memory = MomentMemory::default();
        for node in ["n5", "n3"] {
            let groups = vec![group(return_of(node), &[write("received")])];
            add_situations(&mut memory, groups, |lead| lead.node != "n5");
        }
        assert_eq!(
            targets_of(&memory),
            ["n5 received true", "n3 received true"]
        );
    }

    #[test]
    fn a_routine_call_is_no_less_rare_for_the_faults_of_its_run() {
        let both = [write("segment"), write("recovery")];
        let groups = [
            group(lead_at("n1"), &both[..1]),
            group(return_of("n1"), &both),
            group(return_of("n1"), &both),
        ];
        let mut memory = MomentMemory::default();
        count_moments(&mut memory, &groups, false);

        let counts = both.map(|it| memory.record_of(&it).map(|it| (it.count, it.occasions)));
        assert_eq!(counts, [Some((3, 1)), Some((2, 2))]);
    }

    #[test]
    fn a_usual_call_before_and_after_a_new_file_is_awaited_after_it() {
        let received = Moment {
            action: Some(FileAction::Create),
            ..line("received")
        };
        let mut catch_up = group(return_of("n2"), &[write("snapshot"), received.clone()]);
        catch_up.moments.get_mut(&write("snapshot")).unwrap().last = Duration::from_secs(2);

        let mut memory = MomentMemory::default();
        add_situations(
            &mut memory,
            vec![group(lead_at("n1"), &[write("snapshot")]), catch_up],
            |_| true,
        );
        let target = memory
            .situation_mut(&return_of("n2"))
            .target_mut(&write("snapshot"));
        assert_eq!(target.unwrap().since, Some(received));
    }
}
