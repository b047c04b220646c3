//! Makes a soak inject faults at *routine calls*: the file operations that the load causes without
//! any fault, such as a write to the log.
//!
//! Usually a trigger point is targeted only under the conditions that first showed it, its *lead*.
//! But the same call does different harm at a primary and at a standby, within a large value and
//! between small ones, and in a long catch-up and without any fault. So each `LeadClass` gets each
//! routine call once.

use std::collections::BTreeSet;

use tribunal_report::moment_memory::MomentMemory;
use tribunal_report::moments::{LONG_OUTAGE_SECONDS, Moment, MomentLead};

use super::situations::owned_target;
use crate::steering::sightings::Sighting;

/// Adds the routine calls among `old` to the targets of a lead, if its class lacks them. `old` has
/// the known trigger points that the lead has shown in this run.
pub(super) fn add_routine_calls(
    memory: &mut MomentMemory,
    lead: &MomentLead,
    old: &[(Moment, Sighting)],
    has_new_calls: bool,
) {
    let Some(class) = LeadClass::of(lead) else {
        return;
    };

    // The soak ranks a lead by the mean rarity of its own targets. Routine calls would lower the
    // rank of a catch-up that has found rare calls, in this run or in an earlier one.
    if has_new_calls && !lead.is_load_alone() {
        return;
    }
    let in_class = targets_where(memory, |other| LeadClass::of(other) == Some(class));
    if class.is_catching_up && in_class.iter().any(Moment::is_on_file) {
        return;
    }

    let routine = targets_where(memory, MomentLead::is_load_alone);
    for (moment, _) in old {
        let is_routine = lead.is_load_alone() || routine.contains(moment);
        if moment.is_on_file() && is_routine && !in_class.contains(moment) {
            let target = owned_target(moment.clone());
            memory.situation_mut(lead).join_target(target);
        }
    }
}

/// Returns the trigger points that are targets under the leads that `fits` accepts.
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
