//! Writes the schedule of an `Attack`: a run that repeats the conditions under which a soak saw
//! some trigger points, and injects a fault at each of these points.
//!
//! ```text
//! load ── n3 is away ── back ─┬─ kill at point A ── restart ─┬─ kill at point B ── …
//!                             '── all targeted faults wait ──'
//! ```
//!
//! A node that is killed while it catches up must begin again, and passes through the same trigger
//! points. So one outage serves several targeted faults, which all begin to wait at the same time.
//!
//! The conditions are a `MomentLead`, and a targeted fault is an `Aim`. `user_plan` is the plan
//! that the user's options give.

use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::schedule::{Precursor, ScheduledFault, TriggerEvent};
use tribunal_nemesis::{Cut, FILE_KIND_PREFIX, FaultKind, Node, parse_node};
use tribunal_plan::Plan;
use tribunal_report::moments::{Aim, Moment, MomentLead, Outage};

use super::{CATCH_UP, SteeredSchedule, fault_on, finish_schedule, keep_away, whole_ms};
use crate::steering::pace::SteeringPace;
use crate::steering::ranking::Attack;

/// The time into the load at which an attack begins.
const ATTACK_START: Duration = Duration::from_secs(1);

/// The time by which the targeted faults begin to wait before the node returns.
const HEAD_START: Duration = Duration::from_millis(100);

/// The factor by which an outage is longer when it is repeated. An outage of 12 s may have been
/// just long enough to need a snapshot, and fall short the next time.
const OUTAGE_FACTOR: f64 = 1.25;
const OUTAGE_MAX: Duration = Duration::from_secs(80);

/// The length of a targeted fault that ends a node, which restarts at once.
const ENDED_FOR: Duration = Duration::from_millis(200);
/// The length of a targeted pause or cut, which outlasts the usual election timeout.
const SILENCED_FOR: Duration = Duration::from_secs(2);
/// The time that the load leaves for its last targeted fault, whatever the kind.
const LONGEST_FAULT: Duration = SILENCED_FOR;

/// A fault that is tried at the same file operation again may wait for a later occurrence of it,
/// such as the third rename. This is the highest such number.
const REPEAT_ORDINAL_MAX: u64 = 4;

/// The times of an attack, counted from the start of the load.
///
/// ```text
/// ATTACK_START ── outage ── waits_from ── back_at ── a recovery per fault ── CATCH_UP ── end
/// ```
struct Timeline {
    /// The time from which the targeted faults wait for their trigger points.
    waits_from: Duration,
    /// The time at which the node returns, or `ATTACK_START` without an outage.
    back_at: Duration,
    /// The end of the load.
    end: Duration,
}

impl Timeline {
    /// Returns `None` if the outage and one targeted fault do not fit into `--time`.
    fn new(attack: &Attack, fault_count: u32, pace: SteeringPace) -> Option<Timeline> {
        let (waits_from, back_at) = match &attack.lead.outage {
            None => (ATTACK_START, ATTACK_START),
            Some(outage) => {
                let back_at = ATTACK_START + repeated_length(outage, attack.miss_share);
                let points_came_during_outage = outage.is_under_way;
                if points_came_during_outage {
                    (ATTACK_START, back_at)
                } else {
                    (back_at - HEAD_START, back_at)
                }
            }
        };

        // `recovery` is the time from a kill until the node is back at work. The load lasts until
        // the node has caught up after all faults, unless `--time` fixes its length.
        let faults_end = waits_from + pace.recovery * fault_count;
        let end = pace.load_for(faults_end.max(back_at + pace.recovery) + CATCH_UP);
        if !pace.has_room_until(back_at + LONGEST_FAULT) {
            return None;
        }
        Some(Timeline {
            waits_from,
            back_at,
            end,
        })
    }

    /// Returns the gap that spreads this many faults evenly over the load.
    fn even_gap(&self, fault_count: u32) -> Duration {
        (self.end - self.waits_from - LONGEST_FAULT) / (fault_count + 1)
    }
}

/// Returns the length of an outage when it is repeated. `miss_share` is the share of its trigger
/// points that did not come the last time. The outage may have been too short for them, so it grows
/// by that share too.
fn repeated_length(outage: &Outage, miss_share: f64) -> Duration {
    let length = outage.length().mul_f64(OUTAGE_FACTOR + miss_share);
    whole_ms(length.min(OUTAGE_MAX))
}

/// Schedules the attack's outage, if it has one, and its targeted faults. Returns `None` if the run
/// is not possible.
pub fn attack(
    user_plan: &Plan,
    attack: &Attack,
    pace: SteeringPace,
    rng: &mut ChaCha8Rng,
) -> Option<SteeredSchedule> {
    // If the trigger points came in the recovery from an earlier targeted fault, repeat that fault
    // before the others. Each fault is paired with the number of its tries so far.
    let conditions = &attack.lead;
    let earlier_fault = conditions.first.iter().map(|aim| (aim, 0));
    let others = attack.aims.iter().map(|(aim, tries)| (aim, *tries));
    let aims = Vec::from_iter(earlier_fault.chain(others));
    let timeline = Timeline::new(attack, aims.len() as u32, pace)?;

    let mut faults = match &conditions.outage {
        Some(outage) => keep_away(
            user_plan,
            outage,
            ATTACK_START,
            timeline.back_at - ATTACK_START,
        )?,
        None => Vec::new(),
    };

    // The trigger points of the plain load come all the time. Faults that waited together would
    // fire in quick succession, and hit a recovery instead of the plain load. So spread them out.
    let is_spread = conditions.is_load_alone();
    let gap = timeline.even_gap(aims.len() as u32);
    let node = parse_node(&conditions.node)?;
    for (position, (aim, tries)) in (0..).zip(aims) {
        let at = if is_spread {
            whole_ms(timeline.waits_from + gap * position)
        } else {
            timeline.waits_from
        };
        // A first try waits for a file operation's first occurrence. Each further try may wait for
        // a later one.
        let ordinals = 1..=REPEAT_ORDINAL_MAX.min(tries + 1);
        let mut fault = aimed_fault(user_plan, aim, ordinals, (node, at), rng)?;
        // A common file operation, such as a sync, may be of interest only after a rare one, such
        // as the creation of a snapshot. The fault then first waits for that *precursor*.
        fault.since = attack.precursors.get(&aim.moment).and_then(as_precursor);
        faults.push(fault);
    }
    finish_schedule(user_plan, faults, timeline.end)
}

/// Returns whether this soak can repeat the conditions. The earlier soak that found them may have
/// had more nodes, faults or time.
pub fn can_repeat(user_plan: &Plan, conditions: &MomentLead, pace: SteeringPace) -> bool {
    let find_node = |name: &str| parse_node(name).filter(|node| *node <= user_plan.system.nodes);
    let may_hit = |name: &str, kind: FaultKind| {
        find_node(name).is_some_and(|node| user_plan.kinds_for(node).contains(&kind))
    };
    let is_possible = |outage: &Outage| {
        let end = ATTACK_START + outage.length().mul_f64(OUTAGE_FACTOR) + LONGEST_FAULT;
        may_hit(&outage.node, outage.fault) && pace.has_room_until(end)
    };

    find_node(&conditions.node).is_some()
        && conditions.outage.as_ref().is_none_or(is_possible)
        && conditions
            .first
            .as_ref()
            .is_none_or(|aim| may_hit(&conditions.node, aim.fault))
}

fn as_precursor(moment: &Moment) -> Option<Precursor> {
    Some(Precursor {
        call: moment.action?,
        file: format!("{FILE_KIND_PREFIX}{}", moment.pattern),
    })
}

/// Returns a fault that waits for the trigger point of `aim`, from the time `at` on. For a file
/// operation, it waits for the nth occurrence, where n is a random one of `ordinals`.
fn aimed_fault(
    user_plan: &Plan,
    aim: &Aim,
    ordinals: RangeInclusive<u64>,
    (node, at): (Node, Duration),
    rng: &mut ChaCha8Rng,
) -> Option<ScheduledFault> {
    let lasts = if aim.fault.ends_processes() {
        ENDED_FOR
    } else {
        SILENCED_FOR
    };
    let mut fault = fault_on(user_plan, aim.fault, node, at, lasts)?;
    // A partition can reset connections, or hold their data until the heal. Choose its kind of cut
    // at random, unless the harness relays single messages (`sends_lines`). In that case keep the
    // reset, which loses messages. A held message would arrive in the end, and hide a sender that
    // forgets to send it again.
    if fault.cut.is_some() && !user_plan.system.info.sends_lines() {
        fault.cut = Cut::DEFAULT.choose(rng).copied();
    }

    let pattern = &aim.moment.pattern;
    match aim.moment.action {
        Some(action) => {
            let ordinal = rng.random_range(ordinals);
            fault.after = Some(TriggerEvent::of_action(action, ordinal));
            fault.file = Some(format!("{FILE_KIND_PREFIX}{pattern}"));
        }
        None => fault.after = Some(TriggerEvent::Log(pattern.parse().ok()?)),
    }
    Some(fault)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_plan::testing::resolved;

    use super::*;

    #[test]
    fn a_lead_needs_its_node_its_fault_and_its_time() {
        use tribunal_report::testing::lead_at;

        let outage = Outage {
            node: "n5".to_owned(),
            fault: FaultKind::Pause,
            seconds: 12,
            has_leader_changes: false,
            is_under_way: false,
        };
        let lead = MomentLead {
            outage: Some(outage),
            ..lead_at("n5")
        };
        let can = |options| {
            let user_plan = resolved(options).unwrap();
            let pace = SteeringPace::new(&user_plan, Duration::ZERO, Duration::ZERO);
            can_repeat(&user_plan, &lead, pace)
        };

        assert!(can(json!({ "system": "raft" })));
        assert!(!can(json!({ "system": "raft", "nodes": 3 })));
        assert!(!can(json!({ "system": "raft", "faults": "kill" })));
        assert!(!can(json!({ "system": "raft", "time": "10s" })));
    }
}
