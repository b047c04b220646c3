//! Updates a soak's memory after a run, with the moments that the run showed and the faults that
//! came at them.
//!
//! A soak works like a fuzzer. It remembers how it made a node do something new, repeats that, and
//! injects faults just then. For example, n3 is down for 12 s, and creates a snapshot file on its
//! return. A later run keeps n3 down again, and kills it as it creates that file.
//!
//! A *moment* is a trigger point: a kind of file operation (a *call*) or of log line. A *lead* has
//! the conditions that led to some moments: a node, a load, and perhaps an outage. The memory has a
//! *situation* for each lead that is worth repeating:
//!
//! ```text
//! Situation
//!   lead      n3, under this load, returns after 12 s     the conditions to repeat
//!   targets   create snap/tmp*    is_own                  the moments to inject faults at
//!             write wal/*         since: create snap/tmp*
//! ```
//!
//! Many leads show the same moment, and the soak need not repeat them all. So a situation *owns*
//! only the moments for which it is kept, usually because it showed them first. The rarer those
//! are, the sooner it is repeated, and a situation that owns none is forgotten. A moment is *new*
//! if no situation owns it and reaches it reliably, and otherwise *old*.
//!
//! The input is the run's moments in groups (`LeadSightings`), one for each node and lead, and the
//! [`Intent`], which says why the soak chose the run. `Intent::Aim` is a *targeted* run, which
//! repeats a lead and injects faults at its targets. `learn` has three steps:
//!
//! 1. `count_tries` notes which faults a targeted run has tried.
//! 2. `count_moments` updates the rarity of each moment.
//! 3. `keep_leads` adds situations and targets, by the rules of `add_situations`.

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_nemesis::{FaultKind, FaultReport, FileAction, parse_node};
use tribunal_plan::Plan;
use tribunal_record::fault_times::{began, faults_during};
use tribunal_report::moment_memory::{MomentMemory, MomentTarget, Situation, Tries};
use tribunal_report::moments::{LONG_OUTAGE_SECONDS, Moment, MomentLead};
use tribunal_report::run::RunReport;
use tribunal_terminal::exit::Conclusion;

use super::intent::Intent;
use super::sightings::{LeadSightings, Sighting, aim_of};

/// The number of new kinds of log line that show that a node is doing something new. Fewer are
/// often just a warning.
const NEW_LINES_MIN: usize = 3;

/// Learns from a run, and returns the leads that have shown new calls.
///
/// `can_repeat` says whether this soak can repeat a remembered lead. If it cannot, the moments that
/// the lead owns count as new, so that another lead can take them.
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
        // many faults. The lead with that fault would own the moment, although the fault did not
        // cause it. Runs that repeat the lead would then wait for the moment in vain.
        Intent::Opening | Intent::Stretch => Vec::new(),
        // Keep no lead of a failed run with random (`Blind`) or targeted (`Aim`) faults. Its
        // repetitions would mostly repeat its failure.
        Intent::Blind | Intent::Aim(_) if verdict == Conclusion::Invalid => Vec::new(),
        // `Explore` keeps one node away for longer and longer, in order to find moments.
        Intent::Blind | Intent::Aim(_) | Intent::Explore(_) => {
            add_situations(memory, groups, can_repeat)
        }
    }
}

/// Counts which faults of a targeted run hit their moments, and which missed them.
///
/// A targeted fault can hit its moment, come too late, or wait in vain. There are two tallies:
///
/// - The moment's record counts the hits, in all situations together.
/// - The situation's target counts hits and late faults as tries, and the waits in vain as `misses`
///   in a row.
fn count_tries(memory: &mut MomentMemory, plan: &Plan, report: &RunReport, lead: &MomentLead) {
    let Some(node) = parse_node(&lead.node) else {
        return;
    };
    // Suppose that one fault hit its moment, and the run failed. That fault may have left the node
    // unable to start, so that the later faults had to wait in vain. That says nothing about their
    // moments, so count no misses in such a run.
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
            let tried = &mut memory.record_mut(&aim.moment).tried;
            tried.entry(aim.fault).or_insert(no_tries_yet).count += 1;
        }

        // Within the situation, a fault that came too late counts as a try too. It might be late in
        // every run, and would then stay untried forever.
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
fn is_targeted(fault: &FaultReport) -> bool {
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

/// Adds the run's moments to their records. An *occasion* is a group in which a moment came. A
/// targeted run (`is_repetition`) provokes its moments on purpose, so it adds no occasions.
fn count_moments(memory: &mut MomentMemory, groups: &[LeadSightings], is_repetition: bool) {
    // A moment that a node has without any fault, such as a write to its log, also comes in the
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
            // The fewer occasions a moment has, the rarer it is, and the sooner it is targeted.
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

/// Adds targets to the situations of a run's leads. Returns the leads that have shown new calls.
///
/// A lead can get three sorts of target:
///
/// 1. *Routine* calls, which the load causes without any fault; see `add_routine_calls`.
/// 2. Its new moments, which it owns.
/// 3. Old calls that came while the node was doing something new; see `add_calls_during_new_work`.
fn add_situations(
    memory: &mut MomentMemory,
    groups: Vec<LeadSightings>,
    can_repeat: impl Fn(&MomentLead) -> bool,
) -> Vec<MomentLead> {
    let possible = memory.situations.iter().filter(|it| can_repeat(&it.lead));
    let targets = possible.flat_map(|it| &it.targets);
    // An owned moment becomes new again if faults have waited for it in vain several times in a
    // row.
    let reliable = targets.filter(|it| it.is_own && it.is_reliable());
    let mut owned: BTreeSet<Moment> = reliable.map(|it| it.moment.clone()).collect();

    let mut with_new_calls = Vec::new();
    for group in groups {
        // A group has no lead if a targeted run cannot repeat its fault, such as a full disk.
        let Some(lead) = group.lead else {
            continue;
        };
        // `insert` is true for a new moment, which is then old for the later groups.
        let moments = group.moments.into_iter();
        let (new, old): (Vec<_>, Vec<_>) = moments.partition(|(it, _)| owned.insert(it.clone()));
        let has_new_calls = new.iter().any(|(it, _)| it.is_on_file());
        if has_new_calls {
            with_new_calls.push(lead.clone());
        }
        // A situation is ranked by the mean rarity of its own moments. If a fault has shown new
        // calls, routine ones would lower that rank, so its lead gets none.
        if lead.is_load_alone() || !has_new_calls {
            add_routine_calls(memory, &lead, &old);
        }
        if new.is_empty() {
            continue;
        }

        // Choose the times from which old calls become targets too. `lead.first` is set if the
        // moments came in the recovery from an earlier targeted fault. Such a lead gets no old
        // calls, because they could not be told from the same calls before that fault. Of the other
        // leads, only one with an outage uses the creation of a new file as a marker.
        let (new_work_from, new_file) = match (&lead.first, &lead.outage) {
            (Some(_), _) => (None, None),
            (None, None) => (start_of_new_work(&new), None),
            (None, Some(_)) => (start_of_new_work(&new), first_creation(&new)),
        };
        let situation = memory.situation_mut(&lead);
        for (moment, _) in new {
            situation.join_target(owned_target(moment));
        }
        add_calls_during_new_work(situation, old, new_work_from, new_file);
    }
    with_new_calls
}

/// Adds `old` calls as targets that the situation does not own. The call that does the harm may be
/// an old one at a new time, such as the write of a snapshot that was received:
///
/// ```text
/// 0 s  write snap/db      old   the node saves a snapshot of its own as it starts
/// 1 s  create snap/tmp*   new   `new_file`, and `new_work_from`
/// 2 s  write snap/db      old   the node installs the snapshot that it has received
/// ```
///
/// A fault hits the first matching call, which would be the wrong one here. So a call that came
/// after `new_file` is awaited only after that creation (`since`). Any other call becomes a target
/// only if it never came before `new_work_from`.
fn add_calls_during_new_work(
    situation: &mut Situation,
    old: Vec<(Moment, Sighting)>,
    new_work_from: Option<Duration>,
    new_file: Option<(Moment, Duration)>,
) {
    for (moment, sighting) in old.into_iter().filter(|(it, _)| it.is_on_file()) {
        let mut target = unowned_target(moment);
        if let Some((creation, at)) = &new_file
            && *at <= sighting.last
        {
            target.since = Some(creation.clone());
        }
        if target.since.is_some() || new_work_from.is_some_and(|from| from <= sighting.first) {
            situation.join_target(target);
        }
    }
}

/// Lets a lead own routine calls, even if other leads own them too. The same call does different
/// harm at a primary and at a standby, within a large value and between small ones, and in a long
/// catch-up and without any fault. So each `LeadClass` gets each routine call once.
fn add_routine_calls(memory: &mut MomentMemory, lead: &MomentLead, old: &[(Moment, Sighting)]) {
    let Some(class) = LeadClass::of(lead) else {
        return;
    };
    let in_class = targets_where(memory, |other| LeadClass::of(other) == Some(class));
    let routine = targets_where(memory, MomentLead::is_load_alone);
    // A catch-up that already has calls as targets gets no more. `ranking` takes the mean rarity of
    // a situation's own moments, which common calls would lower.
    if class.is_catching_up && in_class.iter().any(Moment::is_on_file) {
        return;
    }

    for (moment, _) in old {
        let is_routine = lead.is_load_alone() || routine.contains(moment);
        if moment.is_on_file() && is_routine && !in_class.contains(moment) {
            let target = owned_target(moment.clone());
            memory.situation_mut(lead).join_target(target);
        }
    }
}

fn owned_target(moment: Moment) -> MomentTarget {
    MomentTarget::new(moment, true)
}

fn unowned_target(moment: Moment) -> MomentTarget {
    MomentTarget::new(moment, false)
}

/// Returns the moments that are targets in the situations whose lead `fits`.
fn targets_where(memory: &MomentMemory, fits: impl Fn(&MomentLead) -> bool) -> BTreeSet<Moment> {
    let situations = memory.situations.iter().filter(|it| fits(&it.lead));
    let targets = situations.flat_map(|it| &it.targets);
    targets.map(|it| it.moment.clone()).collect()
}

/// Leads under which a routine call would do the same harm. They have the same node and the same
/// sizes of values. Either they all have no fault, or they are all the catch-up after a long
/// outage. Other leads have no class.
#[derive(Clone, Copy, PartialEq)]
struct LeadClass<'a> {
    node: &'a str,
    sizes: &'a str,
    is_catching_up: bool,
}

impl LeadClass<'_> {
    fn of(lead: &MomentLead) -> Option<LeadClass<'_>> {
        let is_catching_up = lead.is_return_after(LONG_OUTAGE_SECONDS);
        if !is_catching_up && !lead.is_load_alone() {
            return None;
        }
        Some(LeadClass {
            node: &lead.node,
            sizes: &lead.load.sizes,
            is_catching_up,
        })
    }
}

/// Returns the earliest creation of a file among these moments, with its time.
fn first_creation(moments: &[(Moment, Sighting)]) -> Option<(Moment, Duration)> {
    let creations = moments
        .iter()
        .filter(|(it, _)| it.action == Some(FileAction::Create));
    let (moment, sighting) = creations.min_by_key(|(_, sighting)| sighting.first)?;
    Some((moment.clone(), sighting.first))
}

/// Returns the time at which a node began to do something new: that of its first new call. Without
/// a new call, the first new log line counts, but only if there are `NEW_LINES_MIN` of them.
fn start_of_new_work(new: &[(Moment, Sighting)]) -> Option<Duration> {
    let (calls, lines): (Vec<_>, Vec<_>) = new.iter().partition(|(it, _)| it.is_on_file());
    let signs = match calls.len() {
        0 if lines.len() < NEW_LINES_MIN => return None,
        0 => lines,
        _ => calls,
    };
    signs.iter().map(|(_, sighting)| sighting.first).min()
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_report::moments::Outage;
    use tribunal_report::testing::{lead_at, line};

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
