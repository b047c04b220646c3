//! The scenario `last-jobs`, for job queues: a worker abandons a job, and then no more jobs come.
//! The queue must hand that job out again. Some queues look for abandoned jobs only when another
//! job arrives or a worker starts. A steady load and later faults would hide that bug, so this
//! scenario comes last in a run (`Rank::Last`), and no requests follow it.
//!
//! There are two ways to make a worker abandon a job:
//!
//! 1. `lose_responses` loses the responses that the workers get from the queue's broker. The broker
//!    then believes that a worker has a job which never arrived.
//! 2. If no such fault is possible, `kill` kills the workers, and restarts them at once.
//!
//! An `Attempt` plays one of these in several rounds, which are called *turns*.

use tribunal_nemesis::FaultKind::{ClientCut, Kill, LostAnswers};
use tribunal_nemesis::schedule::Targets;

use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter, ServiceLayout};

pub const SCENARIO: Scenario = Scenario {
    // Reports mention the scenario only for the workload `jobs`.
    is_listed: |layout| layout.has_jobs,
    ..Scenario::new("last-jobs", attempts)
};

/// The share of responses that are lost. A new connection takes several responses, and some
/// connections must get as far as a job.
const LOSS: &str = "25%";

const LOSS_TIME: &str = "2s";

/// The time of the loss in the last turn, which must be short. New jobs pile up during the loss. If
/// some were still left when the lost job times out, they would make the queue look for that job,
/// and hide the bug.
const LAST_LOSS_TIME: &str = "200ms";

/// The time of the last loss if several services may be workers. One of them may only watch the
/// queue, and its lost response already satisfies `await effect`. So the loss must go on until a
/// real worker has asked too.
const LAST_SHARED_LOSS_TIME: &str = "1s";

/// The wait for a worker's traffic. A worker sends nothing while it runs a job, and jobs of a few
/// seconds are common.
const TRAFFIC_WITHIN: &str = "10s";

/// The length of a cut. Clients submit a few jobs in this time, and a worker polls.
const CUT_TIME: &str = "1s";

/// The number of turns. A worker rests after an error, so a turn may lose only one response, and
/// not every response has a job.
const LOSS_TURNS: usize = 5;

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    if !layout.has_jobs {
        return Err(Obstacle::Needs("the workload jobs"));
    }

    // A later attempt would wake up the queue, so a single attempt hits all workers.
    let mut workers = workers_that(layout, |it| !connections_of(layout, it).is_empty());
    if let Some((position, _)) = workers.next() {
        return Ok(vec![Attempt {
            turns: LOSS_TURNS,
            ..Attempt::new(Rank::Last, position, LostAnswers, lose_responses)
        }]);
    }

    // Otherwise take the workers whose contract allows the kill of one node.
    let victims = workers_that(layout, |it| it.allows(Kill, 1));
    let kills = victims.map(|(position, _)| Attempt::new(Rank::Last, position, Kill, kill));
    layout.require_any(kills.take(1).collect(), Kill)
}

/// Returns the services that may run jobs and can be hit, with their positions in
/// `layout.services`. This is a guess from who calls whom, so it may include a scheduler or a
/// dashboard.
fn workers_that(
    layout: &Layout,
    can_be_hit: impl Fn(&ServiceLayout) -> bool,
) -> impl Iterator<Item = (usize, &ServiceLayout)> {
    let mut workers = Vec::from_iter(layout.services.iter().enumerate());
    // Leave out the services that only other services call, such as a broker or a database.
    workers.retain(|(_, it)| can_be_hit(it) && (it.has_clients || it.callers.is_empty()));
    // Prefer the services without clients. If there is none, the service that accepts the jobs must
    // also run them.
    if workers.iter().any(|(_, it)| !it.has_clients) {
        workers.retain(|(_, it)| !it.has_clients);
    }
    workers.into_iter()
}

/// Returns the connections of `caller` to other services on which responses may be lost, each as a
/// target such as `worker->redis`.
fn connections_of(layout: &Layout, caller: &ServiceLayout) -> Vec<Targets> {
    let edges = layout
        .edges
        .iter()
        .filter(|it| it.kinds.contains(&LostAnswers));
    let targets = edges.map(|it| it.targets.clone());
    targets
        .filter(|it| matches!(it, Targets::Edge(edge) if edge.caller == caller.name))
        .collect()
}

/// Loses responses on all the workers' connections, because nothing shows which dependency is the
/// broker.
fn lose_responses(script: &mut ScriptWriter<'_>) {
    let layout = script.layout;
    let workers = Vec::from_iter(workers_that(layout, |it| {
        !connections_of(layout, it).is_empty()
    }));
    let connections = Vec::from_iter(
        workers
            .iter()
            .flat_map(|(_, it)| connections_of(layout, it)),
    );
    // With several services, each fault is optional: a scheduler may be silent for minutes.
    let optional = if workers.len() > 1 { " --optional" } else { "" };

    // A worker that polls mostly gets empty responses. After a cut, the next response has jobs.
    // Turns with and without a cut alternate.
    let has_cuts = script.turn % 2 == 1 && script.layout.kinds.contains(&ClientCut);
    if has_cuts {
        for connection in &connections {
            steps!(script, "client-cut {connection}{optional}");
        }
        steps!(script, "hold {CUT_TIME}");
    }

    let is_last = script.turn + 1 == LOSS_TURNS;
    let loss = if has_cuts || is_last { "100%" } else { LOSS };
    for connection in &connections {
        steps!(
            script,
            "lost-answers {connection} --strength {loss}{optional}"
        );
    }
    if has_cuts {
        for connection in &connections {
            steps!(script, "heal client-cut {connection}");
        }
    }

    // Wait for the first lost response, and then until the loss has lasted `time`.
    let time = if !is_last {
        LOSS_TIME
    } else if workers.len() > 1 {
        LAST_SHARED_LOSS_TIME
    } else {
        LAST_LOSS_TIME
    };
    steps!(
        script,
        "await effect --within {TRAFFIC_WITHIN}",
        "hold {time}"
    );
}

/// Kills one node of each service that may run jobs, just after a job was submitted.
fn kill(script: &mut ScriptWriter<'_>) {
    // `name_leader` takes any node of the first worker service if that service has no leader.
    let mut victims = vec![script.name_leader("victim")];
    let others = workers_that(script.layout, |it| it.allows(Kill, 1)).skip(1);
    victims.extend(others.map(|(_, it)| Targets::Nodes(vec![it.nodes[0]]).to_string()));

    steps!(script, "await 1 write");
    for victim in victims {
        steps!(script, "kill {victim} --for 0s");
    }
}
