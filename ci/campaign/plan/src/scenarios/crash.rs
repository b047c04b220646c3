//! Nodes crash while requests are in flight, many times. Their callers must recover by themselves.

use std::time::Duration;

use rand::RngExt;
use tribunal_nemesis::FaultKind::{Kill, PowerLoss};
use tribunal_nemesis::schedule::{Targets, TriggerEvent};
use tribunal_nemesis::{DiskCall, DiskError, FaultKind, FileAction, Node};

use super::script::{CALLS_UNTIL_BUSY, fault_on};
use super::{Attempt, Cast, Goal, Layout, Obstacle, Rank, Scenario, Step, take_away};

pub const SCENARIO: Scenario = Scenario {
    name: "crash",
    attempts,
};

/// A small server crashes about five times in this time.
const REPEATS_FOR: Duration = Duration::from_millis(1500);

/// Long enough for a caller to notice that its dependency is gone, and to answer its own clients.
const NOTICE: Duration = Duration::from_millis(60);

/// Workers connect again within the first time. A small suite, or its pause, ends within the second.
const DOWN_TIME: Duration = Duration::from_secs(1);
const REQUEST_WITHIN: Duration = Duration::from_secs(3);

/// A store may check most of its writes, and miss only those of large records. A small server gets about
/// ten errors in this time.
const ERRORS_REPEAT_FOR: Duration = Duration::from_secs(8);

/// A frequent call comes within this time, and a store that ignores its error acknowledges more writes.
const ERROR_UNTIL_CRASH: Duration = Duration::from_millis(400);

/// The calls that fail take turns in this order. A store has more places that write than places that sync.
const FAILING_CALLS: [(FileAction, DiskCall); 3] = [
    (FileAction::Write, DiskCall::Write),
    (FileAction::Sync, DiskCall::Sync),
    (FileAction::Write, DiskCall::Write),
];

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    for (position, service) in layout.services.iter().enumerate() {
        // Without a probe, only some crashes hit the node that has the work.
        let time = if service.is_cluster_without_probe() {
            2 * REPEATS_FOR
        } else {
            REPEATS_FOR
        };

        let mut rank = Rank::Basic;
        for kind in [Kill, PowerLoss]
            .into_iter()
            .filter(|it| service.allows(*it, 1))
        {
            attempts.push(Attempt::new(rank, position, kind, crash).repeated_for(time));
            // The other nodes of a cluster hide what one has lost, and crashes at calls cut the power, too.
            rank = if service.is_cluster || service.can_aim() && layout.is_composed() {
                Rank::Spare
            } else {
                Rank::Further
            };
        }

        if let Some(kind) = service.first_allowed(&[PowerLoss, Kill], service.nodes.len())
            && service.is_cluster
        {
            // They get less time, because `restart-all` adds two more.
            attempts.push(
                Attempt::new(Rank::Further, position, kind, crash_together)
                    .repeated_for(time * 2 / 3),
            );
        }

        if service.allows(Kill, 1) && !service.is_cluster && !service.callers.is_empty() {
            attempts.push(Attempt::new(Rank::Basic, position, Kill, stay_down));
        }
        if service.allows(Kill, 1) && !callers_of(layout, position).is_empty() {
            let attempt = Attempt::new(Rank::Further, position, Kill, crash_with_callers);
            attempts.push(attempt.repeated_for(2 * REPEATS_FOR));
        }

        if service.allows(FaultKind::DiskError, 1) && service.can_aim() && !service.is_cluster {
            let attempt = Attempt::new(Rank::Further, position, PowerLoss, crash_after_error);
            attempts.push(attempt.repeated_for(ERRORS_REPEAT_FOR));
        }
    }
    layout.require_any(attempts, Kill)
}

fn crash(cast: &mut Cast<'_>) -> Vec<Step> {
    let mut fault = take_away(cast.attempt.kind, &[cast.leader_or_next()]);
    if fault.fault == PowerLoss {
        fault.sync = Some(cast.rng.random_range(1..=4));
    }
    vec![Step::Reach(Goal::OpenWrite(None)), Step::Inject(fault)]
}

/// One write fails, or all syncs do. A store that ignores the error still serves from its memory, so the
/// power must fail before a checkpoint repairs the files.
fn crash_after_error(cast: &mut Cast<'_>) -> Vec<Step> {
    let mut calls = FAILING_CALLS.to_vec();
    calls.retain(|(action, _)| cast.can_aim_at(*action));
    if calls.is_empty() {
        return Vec::new();
    }

    let node = cast.leader_or_next();
    let (_, call) = calls[cast.turn % calls.len()];
    let mut error = fault_on(FaultKind::DiskError, Targets::Nodes(vec![node]));
    error.call = Some(call);
    error.error = Some(match call {
        // After a single failure, the next append would write the lost page again.
        DiskCall::Sync => DiskError::Eio,
        // Later writes must succeed, and land behind the gap.
        _ => DiskError::EioOnce,
    });

    vec![
        Step::Hold(error),
        Step::Outlast(ERROR_UNTIL_CRASH),
        Step::Inject(take_away(PowerLoss, &[node])),
    ]
}

/// A quick restart is over before callers connect again. Some pools never recover from a refusal.
fn stay_down(cast: &mut Cast<'_>) -> Vec<Step> {
    // A caller that is busy may exit and be restarted, which hides what an idle one does.
    let mut steps = vec![
        Step::Linger(Goal::OpenRequestsEnd, 2 * REQUEST_WITHIN),
        Step::Hold(take_away(Kill, &[cast.leader])),
        Step::Outlast(DOWN_TIME),
    ];

    // The first request may only find a broken connection, and a suite may send one per execution.
    for _ in 0..2 {
        steps.extend(
            [Goal::OpenWrite(None), Goal::OpenRequestsEnd]
                .map(|goal| Step::Linger(goal, REQUEST_WITHIN)),
        );
    }
    steps
}

/// No node is left that remembers what the others have acknowledged too early.
fn crash_together(cast: &mut Cast<'_>) -> Vec<Step> {
    vec![
        Step::Reach(Goal::OpenWrite(None)),
        Step::Inject(take_away(cast.attempt.kind, &cast.nodes)),
    ]
}

/// The callers crash while they owe a message to a dependency that is down. Only their disks remember it.
fn crash_with_callers(cast: &mut Cast<'_>) -> Vec<Step> {
    let mut callers = callers_of(cast.layout, cast.attempt.service);
    callers.retain(|node| *node != cast.leader_or_next());

    // At a write, the dependency has a request that it is about to forget.
    let mut crash = take_away(Kill, &[cast.leader_or_next()]);
    if cast.can_aim_at(FileAction::Write) {
        crash.after = Some(TriggerEvent::Write(
            cast.rng.random_range(1..=CALLS_UNTIL_BUSY),
        ));
    }
    vec![
        Step::Reach(Goal::OpenWrite(None)),
        Step::Hold(crash),
        Step::Outlast(NOTICE),
        Step::Hold(take_away(Kill, &callers)),
    ]
}

/// The nodes of the services that call this one, if they may all crash. In a cluster without a known
/// leader, any node may call any other.
fn callers_of(layout: &Layout, position: usize) -> Vec<Node> {
    let service = &layout.services[position];
    let mut names = service.callers.clone();
    if service.is_cluster_without_probe() {
        names.push(service.name.clone());
    }

    let callers = layout.services.iter().filter(|it| names.contains(&it.name));
    let mortal = callers.filter(|it| it.allows_on_all(Kill));
    mortal.flat_map(|it| it.nodes.clone()).collect()
}
