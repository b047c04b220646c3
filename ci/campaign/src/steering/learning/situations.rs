//! Decides which conditions of a finished run a soak should repeat, and where it should then inject
//! faults. The soak's memory has a *situation* for each such set of conditions (its `lead`):
//!
//! ```text
//! Situation
//!   lead      n3, under this load, returns after 12 s     the conditions to repeat
//!   targets   create snap/tmp*    is_own                  the trigger points to inject faults at
//!             write wal/*         since: create snap/tmp*
//! ```
//!
//! A trigger point (`Moment`) is a kind of file operation, a *call*, or a kind of log line. Many
//! leads show the same trigger point, and the soak need not repeat them all. So the first situation
//! to show a trigger point *owns* it, and a situation that owns none is forgotten. A trigger point
//! is *new* if no situation owns it, and otherwise *old*.

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_nemesis::FileAction;
use tribunal_report::moment_memory::{MomentMemory, MomentTarget, Situation};
use tribunal_report::moments::{Moment, MomentLead};

use super::routine::add_routine_calls;
use crate::steering::sightings::{LeadSightings, Sighting};

/// The number of new kinds of log line that show that a node is doing something new. Fewer are
/// often just a warning.
const NEW_LINES_MIN: usize = 3;

/// Adds targets to the situations of a run's leads. Returns the leads that have shown new calls.
///
/// A lead can get three sorts of target:
///
/// 1. Calls that the load causes without any fault; see the module `routine`.
/// 2. Its new trigger points, which it owns.
/// 3. Old calls that came while the node was doing something new; see `add_calls_during_new_work`.
pub(super) fn add_situations(
    memory: &mut MomentMemory,
    groups: Vec<LeadSightings>,
    can_repeat: impl Fn(&MomentLead) -> bool,
) -> Vec<MomentLead> {
    let possible = memory.situations.iter().filter(|it| can_repeat(&it.lead));
    let targets = possible.flat_map(|it| &it.targets);
    // A trigger point becomes new again if faults have waited for it in vain several times in a
    // row.
    let reliable = targets.filter(|it| it.is_own && it.is_reliable());
    let mut owned: BTreeSet<Moment> = reliable.map(|it| it.moment.clone()).collect();

    let mut with_new_calls = Vec::new();
    for group in groups {
        // A group has no lead if a targeted run cannot repeat its fault, such as a full disk.
        let Some(lead) = group.lead else {
            continue;
        };
        // `insert` is true for a new trigger point, which is then old for the later groups.
        let moments = group.moments.into_iter();
        let (new, old): (Vec<_>, Vec<_>) = moments.partition(|(it, _)| owned.insert(it.clone()));
        let has_new_calls = new.iter().any(|(it, _)| it.is_on_file());
        if has_new_calls {
            with_new_calls.push(lead.clone());
        }
        add_routine_calls(memory, &lead, &old, has_new_calls);
        if new.is_empty() {
            continue;
        }

        let new_work = NewWork::find(&lead, &new);
        let situation = memory.situation_mut(&lead);
        for (moment, _) in new {
            situation.join_target(owned_target(moment));
        }
        add_calls_during_new_work(situation, old, &new_work);
    }
    with_new_calls
}

/// The signs that a node has begun to do something new.
#[derive(Default)]
struct NewWork {
    began: Option<Duration>,
    /// The first new file that the node created after an outage, with the time of its creation.
    first_file: Option<(Moment, Duration)>,
}

impl NewWork {
    fn find(lead: &MomentLead, new: &[(Moment, Sighting)]) -> NewWork {
        // `lead.first` is an earlier targeted fault, from which the node was recovering. Old calls
        // could not be told from the same calls before that fault, so such a lead gets none.
        if lead.first.is_some() {
            return NewWork::default();
        }
        NewWork {
            began: start_of_new_work(new),
            first_file: match lead.outage {
                Some(_) => first_creation(new),
                None => None,
            },
        }
    }
}

/// Adds `old` calls as targets that the situation does not own. The call that does the harm may be
/// an old one at a new time, such as the write of a snapshot that was received:
///
/// ```text
/// 0 s  write snap/db      old   the node saves a snapshot of its own as it starts
/// 1 s  create snap/tmp*   new   the new work begins, with its first file
/// 2 s  write snap/db      old   the node installs the snapshot that it has received
/// ```
///
/// A fault hits the first matching call, which would be the wrong one here. So an old call becomes
/// a target only if a fault can be made to skip the calls before the new work.
fn add_calls_during_new_work(
    situation: &mut Situation,
    old: Vec<(Moment, Sighting)>,
    new_work: &NewWork,
) {
    for (moment, sighting) in old.into_iter().filter(|(it, _)| it.is_on_file()) {
        let mut target = unowned_target(moment);
        if let Some((creation, created_at)) = &new_work.first_file
            && *created_at <= sighting.last
        {
            // The call came again after the new file. A fault can wait for that file first.
            target.since = Some(creation.clone());
            situation.join_target(target);
        } else if new_work.began.is_some_and(|began| began <= sighting.first) {
            // The call never came before the new work, so there is nothing to skip.
            situation.join_target(target);
        }
    }
}

pub(super) fn owned_target(moment: Moment) -> MomentTarget {
    MomentTarget::new(moment, true)
}

fn unowned_target(moment: Moment) -> MomentTarget {
    MomentTarget::new(moment, false)
}

/// Returns the earliest creation of a file among these trigger points, with its time.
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
