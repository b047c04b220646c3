//! A fault hits the workers, and then no more jobs come. Some queues look for abandoned jobs only when
//! another one arrives or a worker starts, which a steady load and later faults would hide.

use std::time::Duration;

use tribunal_containers::stack::is_named_as_worker;
use tribunal_nemesis::FaultKind::{ClientCut, Kill, LostAnswers};
use tribunal_nemesis::Strength;
use tribunal_nemesis::schedule::Targets;

use super::connections::TRAFFIC_WITHIN;
use super::script::fault_on;
use super::{
    Attempt, Cast, Goal, Layout, Obstacle, Rank, Scenario, ServiceLayout, Step, take_away,
};

pub const SCENARIO: Scenario = Scenario {
    name: "last-jobs",
    attempts,
};

/// A new connection takes several responses, and some must get as far as a job.
const LOSS: Strength = Strength::Percent(25);

const LOSS_TIME: Duration = Duration::from_secs(2);

/// The jobs that pile up in the last turn must be done before the lost one is due again, or they wake it up.
const LAST_LOSS_TIME: Duration = Duration::from_millis(200);

/// Clients submit a few jobs in this time, and a worker polls.
const CUT_TIME: Duration = Duration::from_secs(1);

/// A worker rests after an error, so a turn may lose only one response, and not each has a job.
const LOSS_TURNS: usize = 5;

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    if !layout.has_jobs {
        return Err(Obstacle::Needs("the workload jobs"));
    }

    // Without a service that only works in the background, the workers are where the jobs arrive.
    let mut workers = Vec::from_iter(layout.services.iter().enumerate());
    workers.retain(|(_, it)| it.has_clients || it.callers.is_empty());
    // Only their names tell workers from schedulers and monitors.
    workers.sort_by_key(|(_, it)| (it.has_clients, !is_named_as_worker(&it.name)));

    let losses = workers
        .iter()
        .filter(|(_, it)| !edges_of(layout, it).is_empty());
    let losses = losses.map(|(position, _)| Attempt {
        turns: LOSS_TURNS,
        ..Attempt::new(Rank::Last, *position, LostAnswers, lose_responses)
    });
    let kills = workers.iter().filter(|(_, it)| it.allows(Kill, 1));
    let kills = kills.map(|(position, _)| Attempt::new(Rank::Last, *position, Kill, kill));
    layout.require_any(losses.chain(kills).take(1).collect(), Kill)
}

fn edges_of(layout: &Layout, caller: &ServiceLayout) -> Vec<Targets> {
    let edges = layout
        .edges
        .iter()
        .filter(|it| it.kinds.contains(&LostAnswers));
    let targets = edges.map(|it| it.targets.clone());
    targets
        .filter(|it| matches!(it, Targets::Edge(edge) if edge.caller == caller.name))
        .collect()
}

/// Nothing tells which of its dependencies is the broker.
fn lose_responses(cast: &mut Cast<'_>) -> Vec<Step> {
    let edges = edges_of(cast.layout, cast.service());
    let (mut steps, mut loss, mut cuts) = (Vec::new(), LOSS, 0);

    // A worker that polls mostly gets empty responses. After a cut, the next one has jobs.
    if cast.turn % 2 == 1 && cast.layout.kinds.contains(&ClientCut) {
        steps.extend(
            edges
                .iter()
                .map(|edge| Step::Hold(fault_on(ClientCut, edge.clone()))),
        );
        steps.push(Step::Outlast(CUT_TIME));
        (loss, cuts) = (Strength::Percent(100), edges.len());
    }

    let mut time = LOSS_TIME;
    if cast.turn + 1 == LOSS_TURNS {
        (loss, time) = (Strength::Percent(100), LAST_LOSS_TIME);
    }

    for edge in edges {
        let mut fault = fault_on(LostAnswers, edge);
        fault.strength = Some(loss);
        steps.push(Step::Hold(fault));
    }
    steps.extend((0..cuts).map(Step::Release));
    steps.extend([Step::AwaitEffect(TRAFFIC_WITHIN), Step::Outlast(time)]);
    steps
}

fn kill(cast: &mut Cast<'_>) -> Vec<Step> {
    vec![
        Step::Reach(Goal::Writes(1)),
        Step::Inject(take_away(Kill, &[cast.leader])),
    ]
}
