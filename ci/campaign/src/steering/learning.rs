//! Updates a soak's memory after a run, with the moments that the run showed and the faults that
//! came at them.
//!
//! A soak works like a fuzzer. It remembers how it made a node do something new, repeats that, and
//! injects faults just then. For example, n3 is down for 12 s, and creates a snapshot file on its
//! return. A later run keeps n3 down again, and kills it as it creates that file.
//!
//! - A *moment* is a kind of file operation (a *call*) or of log line: here, the creation.
//! - A *lead* is the load and the faults that preceded a moment at a node: here, the outage.
//! - A *situation* is a lead with its *targets*, the moments at which later runs inject faults.
//! - A situation *owns* the targets that it is kept for. `ranking` chooses the next situation by
//!   the rarity of those moments.
//! - A *window* has the moments of one run that followed one lead; `sightings` collects them.
//!
//! A moment is *new* if no situation owns it and reaches it reliably, and *usual* otherwise. A
//! *routine* call is one that the load causes without any fault. `add_situations` gives a lead
//! three kinds of target:
//!
//! - its new moments, which it owns;
//! - the usual calls that came once the node was doing something new, which it does not own;
//! - routine calls, which it owns if it is the first to show them in its `LeadClass`.
//!
//! An [`Intent`] says why the soak chose the run. `Intent::Aim` is a *targeted* run, which repeats
//! a lead and injects faults at its targets.

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_nemesis::{FaultKind, FaultReport, FileAction, parse_node};
use tribunal_plan::Plan;
use tribunal_record::fault_times::{began, faults_during};
use tribunal_report::moment_memory::{MomentMemory, MomentTarget, Tries};
use tribunal_report::moments::{LONG_OUTAGE_SECONDS, Moment, MomentLead};
use tribunal_report::run::RunReport;
use tribunal_terminal::exit::Conclusion;

use super::intent::Intent;
use super::sightings::{LeadSightings, Sighting, aim_of};

/// The number of new kinds of log line that show that a node is doing something new. Fewer are
/// often just a warning.
const NEW_LINES_MIN: usize = 3;

/// Learns from a run, and returns the leads that have shown new file operations. A lead that the
/// soak cannot repeat leaves its moments to other leads.
pub fn learn(
    memory: &mut MomentMemory,
    plan: &Plan,
    report: &RunReport,
    intent: &Intent,
    windows: Vec<LeadSightings>,
    can_repeat: impl Fn(&MomentLead) -> bool,
) -> Vec<MomentLead> {
    if let Intent::Aim(lead) = intent {
        count_tries(memory, plan, report, lead);
    }
    count_moments(memory, &windows, matches!(intent, Intent::Aim(_)));
    if let Some(ms) = typical_restart_ms(&report.faults) {
        memory.restart_ms = ms;
    }

    let with_new_calls = keep_leads(memory, intent, report.verdict, windows, can_repeat);
    memory.forget_excess();
    with_new_calls
}

/// Keeps the leads that targeted runs should repeat. Returns those that have shown new file
/// operations.
fn keep_leads(
    memory: &mut MomentMemory,
    intent: &Intent,
    verdict: Conclusion,
    windows: Vec<LeadSightings>,
    can_repeat: impl Fn(&MomentLead) -> bool,
) -> Vec<MomentLead> {
    match intent {
        // Keep no lead of the soak's first runs (`Opening`), or of its runs with much data
        // (`Stretch`). A node there may start a new file of its log by chance, during one of many
        // faults. That fault would own the moment, and its repetitions would wait for it in vain.
        Intent::Opening | Intent::Stretch => Vec::new(),
        // Keep no lead of a failed run with random (`Blind`) or targeted (`Aim`) faults. Its
        // repetitions would mostly repeat its failure.
        Intent::Blind | Intent::Aim(_) if verdict == Conclusion::Invalid => Vec::new(),
        Intent::Blind | Intent::Aim(_) | Intent::Explore(_) => {
            add_situations(memory, windows, can_repeat)
        }
    }
}

/// Counts which faults of a targeted run hit their moments, and which missed them.
///
/// There are two tallies. The moment's record counts the faults that really hit it, in any
/// situation. The situation's target counts the attempts, and the times in a row that the moment
/// never came.
fn count_tries(memory: &mut MomentMemory, plan: &Plan, report: &RunReport, lead: &MomentLead) {
    let Some(node) = parse_node(&lead.node) else {
        return;
    };
    // Misses do not count after a hit in a failed run: that hit may have left the node unable to
    // start.
    let has_hit = report.faults.iter().any(|it| it.moment().is_some());
    let counts_misses = !has_hit || report.verdict != Conclusion::Invalid;

    for fault in &report.faults {
        let Some(aim) = aim_of(plan, node, fault) else {
            continue;
        };
        if fault.moment().is_some() && !was_cut_off_already(fault, &report.faults) {
            let first = Tries {
                count: 0,
                // The total time of all soaks so far.
                first_after_seconds: memory.seconds,
            };
            let tried = &mut memory.record_mut(&aim.moment).tried;
            tried.entry(aim.fault).or_insert(first).count += 1;
        }

        // Within the situation, a fault that came too late counts as a try too. It might be late in
        // every run.
        let Some(target) = memory.situation_mut(lead).target_mut(&aim.moment) else {
            continue;
        };
        if !fault.has_missed_moment() {
            *target.tried.entry(aim.fault).or_default() += 1;
            target.misses = 0;
        } else if counts_misses {
            target.misses += 1;
        }
    }
}

/// Returns whether an earlier targeted partition was still in place. A second partition changes
/// nothing for its node.
fn was_cut_off_already(fault: &FaultReport, all: &[FaultReport]) -> bool {
    let is_earlier_cut = |other: &&FaultReport| {
        other.fault == FaultKind::Partition
            && other.after.is_some()
            && (began(other), other.id) < (began(fault), fault.id)
    };
    let in_place = faults_during(all, began(fault), began(fault));
    fault.fault == FaultKind::Partition && in_place.iter().any(is_earlier_cut)
}

/// Adds the run's moments to their records. An *occasion* is a window in which a moment came. A
/// targeted run (`is_repetition`) provokes its moments on purpose, so it adds no occasions.
fn count_moments(memory: &mut MomentMemory, windows: &[LeadSightings], is_repetition: bool) {
    // A node's moments under the plain load recur during every fault, so they count as only one
    // occasion.
    let mut routine = BTreeSet::new();
    for window in windows {
        let is_load_alone = window.lead.as_ref().is_some_and(MomentLead::is_load_alone);
        for (moment, sighting) in &window.moments {
            let is_occasion = !is_repetition && !routine.contains(&(window.node, moment));
            if is_load_alone {
                routine.insert((window.node, moment));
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
    if faults.iter().any(|it| it.after.is_some()) {
        return None;
    }

    let mut times = Vec::from_iter(faults.iter().flat_map(FaultReport::restart_times_ms));
    times.sort_unstable();
    times.get(times.len() / 2).copied()
}

/// Keeps each lead that has shown a new moment, and gives it the targets that the module's header
/// lists. Returns the leads that have shown new calls.
fn add_situations(
    memory: &mut MomentMemory,
    windows: Vec<LeadSightings>,
    can_repeat: impl Fn(&MomentLead) -> bool,
) -> Vec<MomentLead> {
    let possible = memory.situations.iter().filter(|it| can_repeat(&it.lead));
    let targets = possible.flat_map(|it| &it.targets);
    // A moment is known if a situation owns it, and has not missed it several times in a row.
    let reliable = targets.filter(|it| it.is_own && it.is_reliable());
    let mut known: BTreeSet<Moment> = reliable.map(|it| it.moment.clone()).collect();

    let mut with_new_calls = Vec::new();
    for window in windows {
        let Some(lead) = window.lead else {
            continue;
        };
        // `insert` is true for an unknown moment, and makes it known to the later windows.
        let moments = window.moments.into_iter();
        let (new, usual): (Vec<_>, Vec<_>) = moments.partition(|(it, _)| known.insert(it.clone()));
        let has_new_calls = new.iter().any(|(it, _)| it.is_on_file());
        if has_new_calls {
            with_new_calls.push(lead.clone());
        }
        // A lead with a fault and new calls is kept for those calls. It gets its usual calls
        // further below, without owning them.
        if lead.is_load_alone() || !has_new_calls {
            add_routine_calls(memory, &lead, &usual);
        }
        if new.is_empty() {
            continue;
        }

        // `unusual_from` is the time at which the node began to do something new. `precursor` is
        // the first new file that it created after an outage, with its time.
        //
        // `lead.first` is a targeted fault in whose recovery the moments came. Such a lead gets
        // neither value, and so no usual calls: they could not be distinguished from the same calls
        // before that fault.
        let (unusual_from, precursor) = match (&lead.first, &lead.outage) {
            (Some(_), _) => (None, None),
            (None, None) => (start_of_unusual(&new), None),
            (None, Some(_)) => (start_of_unusual(&new), first_creation(&new)),
        };
        let situation = memory.situation_mut(&lead);
        for (moment, _) in new {
            situation.join_target(owned_target(moment));
        }

        // The call that does the harm may be a usual one at an unusual time, such as the write of a
        // snapshot that was received. The situation does not own such a moment.
        //
        // A fault hits the first matching call, but a node may also write a snapshot of its own as
        // it starts. So a call that followed the precursor is awaited only after it (`since`). Any
        // other call is a target only if it never came before `unusual_from`.
        for (moment, sighting) in usual.into_iter().filter(|(it, _)| it.is_on_file()) {
            let mut target = unowned_target(moment);
            if let Some((creation, at)) = &precursor
                && *at <= sighting.last
            {
                target.since = Some(creation.clone());
            }
            if target.since.is_some() || unusual_from.is_some_and(|from| from <= sighting.first) {
                situation.join_target(target);
            }
        }
    }
    with_new_calls
}

/// Adds the calls that need no fault as targets of this lead, even if it has shown nothing new. The
/// same call does different harm at a primary and at a standby, within a large value and between
/// small ones, and in a long catch-up and under the plain load.
fn add_routine_calls(memory: &mut MomentMemory, lead: &MomentLead, seen: &[(Moment, Sighting)]) {
    let Some(class) = LeadClass::of(lead) else {
        return;
    };
    let known = targets_where(memory, |other| LeadClass::of(other) == Some(class));
    let routine = targets_where(memory, MomentLead::is_load_alone);
    // A catch-up that already has calls as targets gets no more. `ranking` takes the mean rarity of
    // a situation's own moments, which common calls would lower.
    if class.is_catching_up && known.iter().any(Moment::is_on_file) {
        return;
    }

    for (moment, _) in seen {
        let is_routine = lead.is_load_alone() || routine.contains(moment);
        if moment.is_on_file() && is_routine && !known.contains(moment) {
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

fn targets_where(memory: &MomentMemory, fits: impl Fn(&MomentLead) -> bool) -> BTreeSet<Moment> {
    let situations = memory.situations.iter().filter(|it| fits(&it.lead));
    let targets = situations.flat_map(|it| &it.targets);
    targets.map(|it| it.moment.clone()).collect()
}

/// A class of leads that share their routine calls as targets: those with the same node and sizes,
/// either under the plain load or in the catch-up after a long outage. Other leads have no class.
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

/// Returns the time at which a node began to do something new, if these new moments show that it
/// did.
fn start_of_unusual(new: &[(Moment, Sighting)]) -> Option<Duration> {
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
    fn window(lead: MomentLead, moments: &[Moment]) -> LeadSightings {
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
        let windows = vec![
            window(
                return_of("n1"),
                &[write("lock"), write("log"), line("is up")],
            ),
            window(return_of("n2"), &[write("log"), line("is up")]),
            window(return_of("n3"), &received),
            window(return_of("n4"), &[line("is slow"), write("log")]),
        ];
        let mut memory = MomentMemory::default();
        let with_new_calls = add_situations(&mut memory, windows, |_| true);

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
            let windows = vec![window(return_of("n1"), &[write("log")])];
            keep_leads(&mut memory, &intent, verdict, windows, |_| true);
            assert_eq!(memory.situations.len(), expected);
        }
    }

    #[test]
    fn each_node_gets_the_calls_that_need_no_fault_once() {
        let mut other_workload = lead_at("n2");
        other_workload.load.workload = "set".to_owned();
        let leads = [lead_at("n1"), lead_at("n2"), other_workload];
        let windows = leads.map(|lead| window(lead, &[write("segment"), line("is up")]));

        let mut memory = MomentMemory::default();
        let with_new_calls = add_situations(&mut memory, windows.into(), |_| true);

        assert_eq!(with_new_calls, [lead_at("n1")]);
        let expected = ["n1 is up true", "n1 segment true", "n2 segment true"];
        assert_eq!(targets_of(&memory), expected);
    }

    #[test]
    fn a_long_catch_up_gets_the_routine_calls_even_if_it_shows_nothing_new() {
        let mut long_return = return_of("n1");
        long_return.outage.as_mut().unwrap().seconds = 12;
        let windows = vec![
            window(lead_at("n1"), &[write("segment")]),
            window(return_of("n1"), &[write("segment"), write("recovery")]),
            window(long_return.clone(), &[write("segment"), write("recovery")]),
        ];
        let mut memory = MomentMemory::default();
        add_situations(&mut memory, windows, |_| true);

        let targets = &memory.situation_mut(&long_return).targets;
        assert_eq!(*targets, [MomentTarget::new(write("segment"), true)]);
    }

    #[test]
    fn routine_calls_do_not_dilute_a_catch_up_that_has_shown_a_new_one() {
        let mut long_return = return_of("n1");
        long_return.outage.as_mut().unwrap().seconds = 12;
        let calls = [write("log"), write("received"), write("segment")];
        let windows = vec![
            window(lead_at("n1"), &[write("log"), write("segment")]),
            window(long_return.clone(), &calls),
            window(long_return, &calls),
        ];
        let mut memory = MomentMemory::default();
        add_situations(&mut memory, windows, |_| true);

        assert_eq!(
            targets_of(&memory)[2..],
            ["n1 received true", "n1 segment false"]
        );
    }

    #[test]
    fn a_lead_that_cannot_be_repeated_leaves_its_moments_to_another() {
        let mut memory = MomentMemory::default();
        for node in ["n5", "n3"] {
            let windows = vec![window(return_of(node), &[write("received")])];
            add_situations(&mut memory, windows, |lead| lead.node != "n5");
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
        let windows = [
            window(lead_at("n1"), &both[..1]),
            window(return_of("n1"), &both),
            window(return_of("n1"), &both),
        ];
        let mut memory = MomentMemory::default();
        count_moments(&mut memory, &windows, false);

        let counts = both.map(|it| memory.record_of(&it).map(|it| (it.count, it.occasions)));
        assert_eq!(counts, [Some((3, 1)), Some((2, 2))]);
    }

    #[test]
    fn a_usual_call_before_and_after_a_new_file_is_awaited_after_it() {
        let received = Moment {
            action: Some(FileAction::Create),
            ..line("received")
        };
        let mut catch_up = window(return_of("n2"), &[write("snapshot"), received.clone()]);
        catch_up.moments.get_mut(&write("snapshot")).unwrap().last = Duration::from_secs(2);

        let mut memory = MomentMemory::default();
        add_situations(
            &mut memory,
            vec![window(lead_at("n1"), &[write("snapshot")]), catch_up],
            |_| true,
        );
        let target = memory
            .situation_mut(&return_of("n2"))
            .target_mut(&write("snapshot"));
        assert_eq!(target.unwrap().since, Some(received));
    }
}
