//! A node crashes at a call on its files: in the middle of a write, around the rare calls of a snapshot
//! or a compaction, and in its recovery. Such states last microseconds, so a timer never meets them.

use std::time::Duration;

use rand::RngExt;
use tribunal_nemesis::FILE_KIND_PREFIX;
use tribunal_nemesis::FaultKind::{Kill, PowerLoss};
use tribunal_nemesis::FileAction::{self, Create, Delete, Rename, Write};
use tribunal_nemesis::schedule::{ScheduledFault, TriggerEvent};

use super::{Attempt, Cast, FileCall, Layout, Obstacle, Rank, Scenario, Step, take_away};

pub const SCENARIO: Scenario = Scenario {
    name: "crash-at-call",
    attempts,
};

/// The times for all nodes together. Only some power losses keep a part of their write, and a rare call
/// comes every second or two under full load.
const TEARS_FOR: Duration = Duration::from_millis(1200);
const AIMS_FOR: Duration = Duration::from_secs(10);

/// So many syncs after a rare call, a snapshot has replaced its log, and no later one has repaired it.
const AFTERWARDS: Option<u64> = Some(40);

/// The crashes at a rare call, the most telling first. One with a number comes so many syncs later.
const AT_RARE_CALLS: [(FileAction, Option<u64>); 8] = [
    (Write, None),
    (Rename, AFTERWARDS),
    (Rename, None),
    (Create, AFTERWARDS),
    (Delete, Some(1)),
    (Delete, None),
    (Rename, Some(1)),
    (Create, None),
];

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let nodes = layout
        .services
        .iter()
        .map(|it| it.nodes.len() as u32)
        .sum::<u32>();

    let mut attempts = Vec::new();
    for (position, service) in layout.services.iter().enumerate() {
        if !service.can_aim() {
            continue;
        }
        let attempt = |rank, script| Attempt::new(rank, position, PowerLoss, script);
        attempts.push(attempt(Rank::Basic, tear_write).repeated_for(TEARS_FOR / nodes));
        attempts.push(attempt(Rank::Further, at_rare_call).repeated_for(AIMS_FOR / nodes));
        if service.allows(Kill, 1) {
            attempts.push(attempt(Rank::Further, in_recovery));
        }
    }
    layout.require_any(attempts, PowerLoss)
}

fn tear_write(cast: &mut Cast<'_>) -> Vec<Step> {
    if cast.calls.iter().all(|call| call.action != Write) {
        return Vec::new();
    }
    let ordinal = cast.rng.random_range(1..=5);
    let mut fault = take_away(PowerLoss, &cast.nodes[..1]);
    fault.after = Some(TriggerEvent::Write(ordinal));
    vec![Step::Inject(fault)]
}

fn at_rare_call(cast: &mut Cast<'_>) -> Vec<Step> {
    let mut faults = Vec::new();
    for (action, syncs_later) in AT_RARE_CALLS {
        let is_worth_it =
            |call: &&FileCall| call.action == action && (call.is_rare || action.changes_names());
        if let Some(call) = cast.calls.iter().find(is_worth_it) {
            let mut fault = crash_at(cast, action, syncs_later);
            fault.file = Some(format!("{FILE_KIND_PREFIX}{}", call.files));
            faults.push(fault);
        }
    }

    // A lone store has time to wait for its first snapshot.
    let is_alone = !cast.layout.is_composed() && cast.nodes.len() == 1;
    if faults.is_empty() && is_alone && cast.turn == 0 && !cast.calls.is_empty() {
        faults.push(crash_at(cast, Create, AFTERWARDS));
    }
    if faults.is_empty() {
        return Vec::new();
    }
    vec![Step::Inject(faults.swap_remove(cast.turn % faults.len()))]
}

/// A recovery that rewrites its files must survive a crash, too.
fn in_recovery(cast: &mut Cast<'_>) -> Vec<Step> {
    if cast.calls.iter().all(|call| call.action != Write) {
        return Vec::new();
    }
    vec![
        Step::Hold(take_away(Kill, &cast.nodes[..1])),
        Step::Arm(crash_at(cast, Write, None)),
        Step::Release(0),
    ]
}

fn crash_at(cast: &Cast<'_>, action: FileAction, syncs_later: Option<u64>) -> ScheduledFault {
    // A kill keeps all earlier calls, such as one that has emptied the file.
    let kind = match syncs_later {
        None if cast.service().allows(Kill, 1) => Kill,
        _ => PowerLoss,
    };
    let mut fault = take_away(kind, &cast.nodes[..1]);
    fault.after = Some(TriggerEvent::of_action(action, 1));
    fault.sync = syncs_later;
    fault
}
