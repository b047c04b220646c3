//! Writes the schedules for the two kinds of run in which a soak plans the faults itself:
//!
//! - `explore` keeps a node away, to see what it does on its return. Say that n3 renames a snapshot
//!   file after 12 s away. That is a trigger point, which the code calls a *moment*. The load and
//!   the outage that led up to it are its *lead*.
//! - `attack` repeats a lead, and injects faults at its moments: it keeps n3 away again, and kills
//!   it at that rename. Each such targeted fault is an `Aim`.
//!
//! ```text
//!   explore   load ── away ── back ── away for longer ── back ── …
//!   attack    load ── away ── back ─┬─ kill at moment A ── restart ─┬─ kill at moment B ── …
//!                                   '── all aimed faults wait ──────'
//! ```
//!
//! A node that is killed while it catches up must begin again, and passes through the same moments.
//! So one outage serves several targeted faults. They all begin to wait at the same time, and each
//! fires when its moment comes. Each but the first also interrupts a recovery.
//!
//! The parameter `user_plan` is the plan that the user's options give. `pace.recovery` is the time
//! from a kill until the node is back at work, and `pace.fixed_load` is `--time`.

use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::schedule::{Precursor, Schedule, ScheduledFault, Targets, TriggerEvent};
use tribunal_nemesis::{Cut, FILE_KIND_PREFIX, FaultKind, Node, Shape, parse_node};
use tribunal_plan::Plan;
use tribunal_report::files::SCHEDULE;
use tribunal_report::moments::{Aim, Moment, MomentLead, Outage};

use super::pace::SteeringPace;
use super::ranking::Attack;

/// The time into the load at which an attack begins.
const ATTACK_START: Duration = Duration::from_secs(1);

/// The length of the load before the first outage of an exploration. It shows the moments that need
/// no fault.
const STEADY_LOAD: Duration = Duration::from_secs(4);

/// The length of that load for a system with a single node. A cluster has load during its outages
/// too, but a single node needs all of it before.
const STEADY_LOAD_OF_ONLY_NODE: Duration = Duration::from_secs(25);

/// The time after the last restart, in which a node catches up.
const CATCH_UP: Duration = Duration::from_secs(3);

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

/// A fault that is tried at the same file operation again may wait for a later occurrence of it,
/// such as the third rename. This is the highest such number.
const REPEAT_ORDINAL_MAX: u64 = 4;

/// Some outages also have changes of leader, so that the node returns to a cluster that has held
/// elections without it. This is their number, if there is time.
const LEADER_CHANGES: u32 = 3;
const LEADER_CHANGE_INTERVAL: Duration = Duration::from_secs(2);
const LEADER_AWAY_FOR: Duration = Duration::from_secs(1);

pub struct SteeredSchedule {
    pub faults: Vec<ScheduledFault>,
    /// The length of the load.
    pub length: Duration,
}

/// Schedules these outages one after the other, as far as they fit. Returns `None` if the run is
/// not possible.
pub fn explore(
    user_plan: &Plan,
    outages: &[Outage],
    pace: SteeringPace,
) -> Option<SteeredSchedule> {
    let mut faults = Vec::new();
    let steady = if user_plan.system.nodes == 1 {
        STEADY_LOAD_OF_ONLY_NODE
    } else {
        STEADY_LOAD
    };
    // With `--time`, leave at least three quarters of the load for the outages.
    let mut at = pace
        .fixed_load
        .map_or(steady, |load| whole_ms(load / 4).min(steady));
    for outage in outages {
        if !pace.has_room_until(at + outage.length()) {
            break;
        }
        faults.extend(keep_away(user_plan, outage, at, outage.length())?);
        at += outage.length() + pace.recovery + CATCH_UP;
    }
    finish_schedule(user_plan, faults, pace.load_for(at))
}

/// Repeats a lead, and targets faults at its moments. Returns `None` if the run is not possible.
///
/// 1. Schedule the lead's outage, if it has one.
/// 2. List the targeted faults, and make the load long enough for a recovery after each.
/// 3. Schedule each of them, with the time from which it waits for its moment.
pub fn attack(
    user_plan: &Plan,
    attack: &Attack,
    pace: SteeringPace,
    rng: &mut ChaCha8Rng,
) -> Option<SteeredSchedule> {
    let (lead, mut faults) = (&attack.lead, Vec::new());
    // The time from which the targeted faults wait for their moments, and the time at which the
    // node returns.
    let (mut waits_from, mut back_at) = (ATTACK_START, ATTACK_START);
    if let Some(outage) = &lead.outage {
        // `miss_share` is the share of the lead's moments that did not come the last time. The
        // outage may have been too short for them, so it grows by that share too.
        let lasts = outage.length().mul_f64(OUTAGE_FACTOR + attack.miss_share);
        let lasts = whole_ms(lasts.min(OUTAGE_MAX));
        faults = keep_away(user_plan, outage, ATTACK_START, lasts)?;
        back_at += lasts;
        // The moments came either during the outage, or after the return. In the second case, the
        // faults need not wait any earlier.
        let came_during_outage = outage.is_under_way;
        if !came_during_outage {
            waits_from = back_at - HEAD_START;
        }
    }

    // If the moments came in the recovery from another targeted fault, `lead.first` is that fault.
    // Repeat it before the others. Each fault is paired with the number of its earlier tries.
    let first = lead.first.iter().map(|aim| (aim, 0));
    let aims = Vec::from_iter(first.chain(attack.aims.iter().map(|(aim, tries)| (aim, *tries))));
    let aims_end = waits_from + pace.recovery * aims.len() as u32;
    let length = pace.load_for(aims_end.max(back_at + pace.recovery) + CATCH_UP);
    if !pace.has_room_until(back_at + SILENCED_FOR) {
        return None;
    }

    // If the lead is only the load, its moments come all the time. Faults that waited together
    // would then fire in quick succession, each in the recovery from another. So leave a `gap`
    // between them.
    let is_spread = lead.is_load_alone();
    let gap = (length - waits_from - SILENCED_FOR) / (aims.len() as u32 + 1);
    let node = parse_node(&lead.node)?;
    for (position, (aim, tries)) in (0..).zip(aims) {
        let at = if is_spread {
            whole_ms(waits_from + gap * position)
        } else {
            waits_from
        };
        // A first try waits for the call's first occurrence. Each further try may wait for a later
        // one.
        let ordinals = 1..=REPEAT_ORDINAL_MAX.min(tries + 1);
        let mut fault = aimed_fault(user_plan, aim, ordinals, (node, at), rng)?;
        // A common file operation, such as a sync, may be of interest only after a rare one, such
        // as the creation of a snapshot. The fault then first waits for that *precursor*.
        fault.since = attack.precursors.get(&aim.moment).and_then(as_precursor);
        faults.push(fault);
    }
    finish_schedule(user_plan, faults, length)
}

/// Returns whether this soak can repeat a lead. The earlier soak that found it may have had more
/// nodes, faults or time.
pub fn can_repeat(user_plan: &Plan, lead: &MomentLead, pace: SteeringPace) -> bool {
    let find_node = |name: &str| parse_node(name).filter(|node| *node <= user_plan.system.nodes);
    let may_hit = |name: &str, kind: FaultKind| {
        find_node(name).is_some_and(|node| user_plan.kinds_for(node).contains(&kind))
    };
    let is_possible = |outage: &Outage| {
        let end = ATTACK_START + outage.length().mul_f64(OUTAGE_FACTOR) + SILENCED_FOR;
        may_hit(&outage.node, outage.fault) && pace.has_room_until(end)
    };

    find_node(&lead.node).is_some()
        && lead.outage.as_ref().is_none_or(is_possible)
        && lead
            .first
            .as_ref()
            .is_none_or(|aim| may_hit(&lead.node, aim.fault))
}

fn as_precursor(moment: &Moment) -> Option<Precursor> {
    Some(Precursor {
        call: moment.action?,
        file: format!("{FILE_KIND_PREFIX}{}", moment.pattern),
    })
}

/// Returns a fault that waits for the moment of `aim`, from the time `at` on. For a file operation,
/// it waits for the nth occurrence, where n is a random one of `ordinals`.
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

/// Returns a fault on one node, or `None` if this kind may not hit the node.
fn fault_on(
    user_plan: &Plan,
    kind: FaultKind,
    node: Node,
    at: Duration,
    lasts: Duration,
) -> Option<ScheduledFault> {
    let mut fault = ScheduledFault::new(kind, at, lasts, Targets::Nodes(vec![node]));
    if kind == FaultKind::Partition {
        // Reset the connections. In an outage, data that was only held would arrive later, and let
        // the node catch up without any help. `aimed_fault` may choose another cut.
        (fault.shape, fault.cut) = (Some(Shape::IsolateOne), Some(Cut::Reset));
    }
    user_plan.kinds_for(node).contains(&kind).then_some(fault)
}

/// Returns the fault of an outage, with the changes of leaders if the contract allows both
/// together.
fn keep_away(
    user_plan: &Plan,
    outage: &Outage,
    at: Duration,
    lasts: Duration,
) -> Option<Vec<ScheduledFault>> {
    let node = parse_node(&outage.node)?;
    let alone = vec![fault_on(user_plan, outage.fault, node, at, lasts)?];
    if !outage.has_leader_changes {
        return Some(alone);
    }

    let with_changes = [
        alone.clone(),
        leader_changes(user_plan, node, at + lasts, lasts),
    ]
    .concat();
    Some(if is_allowed(user_plan, &with_changes) {
        with_changes
    } else {
        alone
    })
}

/// Disturbs the leader in the second half of an outage. In the first half, the node falls behind.
fn leader_changes(
    user_plan: &Plan,
    node: Node,
    end: Duration,
    lasts: Duration,
) -> Vec<ScheduledFault> {
    let allowed = user_plan.kinds_for(node);
    let kind = [FaultKind::Kill, FaultKind::Pause]
        .into_iter()
        .find(|it| allowed.contains(it));
    let (Some(kind), Some(leader)) = (kind, user_plan.leader_of(node)) else {
        return Vec::new();
    };

    let before_end = (1..=LEADER_CHANGES)
        .rev()
        .map(|it| LEADER_CHANGE_INTERVAL * it);
    let times = before_end.filter(|before| *before <= lasts / 2);
    let change = |before| ScheduledFault::new(kind, end - before, LEADER_AWAY_FOR, leader.clone());
    times.map(change).collect()
}

fn is_allowed(user_plan: &Plan, faults: &[ScheduledFault]) -> bool {
    let schedule = Schedule {
        faults: faults.to_vec(),
        ..Schedule::default()
    };
    user_plan.faults.is_beyond_contract || user_plan.system.is_promised(&schedule)
}

/// Validates the faults and fills in their defaults, by writing the schedule and parsing it again.
/// The run then has exactly the faults that `replay` will read. Returns `None` if there are none,
/// or if they are invalid or beyond the contract.
fn finish_schedule(
    user_plan: &Plan,
    faults: Vec<ScheduledFault>,
    length: Duration,
) -> Option<SteeredSchedule> {
    let written = Schedule {
        faults,
        ..Schedule::default()
    };
    let nodes = user_plan.system.nodes.into();
    let faults = Schedule::parse(Path::new(SCHEDULE), &written.to_json(), nodes)
        .ok()?
        .faults;

    let is_possible = !faults.is_empty() && is_allowed(user_plan, &faults);
    is_possible.then_some(SteeredSchedule { faults, length })
}

/// Rounds down to whole milliseconds, as a schedule has them.
fn whole_ms(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tribunal_plan::testing::resolved;

    use super::*;

    /// Returns the faults of an exploration with outages of 1 s and 12 s.
    fn explored(options: Value) -> Option<String> {
        let user_plan = resolved(options).unwrap();
        let outages = [1, 12].map(|seconds| Outage {
            node: "n3".to_owned(),
            fault: FaultKind::Kill,
            seconds,
            has_leader_changes: true,
            is_under_way: false,
        });
        let pace = SteeringPace::new(&user_plan, Duration::from_millis(500), Duration::ZERO);

        let faults = explore(&user_plan, &outages, pace)?.faults.into_iter();
        let faults =
            faults.map(|it| format!("{} {}-{}", it.targets, it.at.as_secs(), it.end().as_secs()));
        Some(Vec::from_iter(faults).join(", "))
    }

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

    #[test]
    fn outages_grow_and_keep_to_the_flags() {
        let all = "n3 4-5, n3 10-22, leader 16-17, leader 18-19, leader 20-21";
        assert_eq!(explored(json!({ "system": "raft" })).as_deref(), Some(all));

        let short = json!({ "system": "raft", "time": "8s" });
        assert_eq!(explored(short).as_deref(), Some("n3 2-3"));
        assert_eq!(explored(json!({ "system": "raft", "time": "1s" })), None);
        assert_eq!(
            explored(json!({ "system": "raft", "faults": "pause" })),
            None
        );
    }
}
