//! Writes the schedules for the runs in which a soak plans the faults itself.
//!
//! `explore` keeps a node away for longer and longer, to see what the node does on its return:
//!
//! ```text
//! load ── away for 1 s ── catch-up ── away for 4 s ── catch-up ── away for 12 s ── catch-up
//! ```
//!
//! Say that the node renames a snapshot file after the last outage. A later run repeats that
//! outage, and kills the node at the rename. The module `attacks` writes its schedule.
//!
//! The parameter `user_plan` is the plan that the user's options give.

mod attacks;

use std::path::Path;
use std::time::Duration;

use tribunal_nemesis::schedule::{Schedule, ScheduledFault, Targets};
use tribunal_nemesis::{Cut, FaultKind, Node, Shape, parse_node};
use tribunal_plan::Plan;
use tribunal_report::files::SCHEDULE;
use tribunal_report::moments::Outage;

pub use self::attacks::{attack, can_repeat};
use super::pace::SteeringPace;

/// The length of the load before the first outage. It shows the trigger points that need no fault.
const STEADY_LOAD: Duration = Duration::from_secs(4);

/// The length of that load for a system with a single node. A cluster has load during its outages
/// too, but a single node needs all of it before.
const STEADY_LOAD_OF_ONLY_NODE: Duration = Duration::from_secs(25);

/// The time after the last restart, in which a node catches up.
const CATCH_UP: Duration = Duration::from_secs(3);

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

/// Schedules these outages one after the other, as far as they fit into `--time`. Returns `None` if
/// the run is not possible.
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
        // `recovery` is the time from a kill until the node is back at work.
        at += outage.length() + pace.recovery + CATCH_UP;
    }

    // The load lasts until `at`, unless `--time` fixes its length.
    finish_schedule(user_plan, faults, pace.load_for(at))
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

    let with_changes = [alone.clone(), leader_changes(user_plan, node, at, lasts)].concat();
    Some(if is_allowed(user_plan, &with_changes) {
        with_changes
    } else {
        alone
    })
}

/// Disturbs the leader in the second half of an outage. In the first half, the node falls behind.
/// For example, an outage from 10 s to 22 s has changes at 16 s, 18 s and 20 s.
fn leader_changes(
    user_plan: &Plan,
    node: Node,
    at: Duration,
    lasts: Duration,
) -> Vec<ScheduledFault> {
    let allowed = user_plan.kinds_for(node);
    let kind = [FaultKind::Kill, FaultKind::Pause]
        .into_iter()
        .find(|it| allowed.contains(it));
    let (Some(kind), Some(leader)) = (kind, user_plan.leader_of(node)) else {
        return Vec::new();
    };

    let mut changes = Vec::new();
    for changes_left in (1..=LEADER_CHANGES).rev() {
        let before_end = LEADER_CHANGE_INTERVAL * changes_left;
        if before_end <= lasts / 2 {
            let time = at + lasts - before_end;
            changes.push(ScheduledFault::new(
                kind,
                time,
                LEADER_AWAY_FOR,
                leader.clone(),
            ));
        }
    }
    changes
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
        // the node catch up without any help. An attack may choose another cut.
        (fault.shape, fault.cut) = (Some(Shape::IsolateOne), Some(Cut::Reset));
    }
    user_plan.kinds_for(node).contains(&kind).then_some(fault)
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
