//! A fault hits the workers, and then no more jobs come. Some queues look for abandoned jobs only when
//! another one arrives or a worker starts, which a steady load and later faults would hide.

use tribunal_nemesis::FaultKind::{ClientCut, Kill, LostAnswers};
use tribunal_nemesis::schedule::Targets;

use super::connections::TRAFFIC_WITHIN;
use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter, ServiceLayout};

pub const SCENARIO: Scenario = Scenario {
    name: "last-jobs",
    attempts,
};

/// A new connection takes several responses, and some must get as far as a job.
const LOSS: &str = "25%";

const LOSS_TIME: &str = "2s";

/// The jobs that pile up in the last turn must be done before the lost one is due again, or they wake it up.
const LAST_LOSS_TIME: &str = "200ms";

/// Clients submit a few jobs in this time, and a worker polls.
const CUT_TIME: &str = "1s";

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
    workers.sort_by_key(|(_, it)| (it.has_clients, !it.is_named_as_worker));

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
fn lose_responses(script: &mut ScriptWriter<'_>) {
    let edges = edges_of(script.layout, script.service());

    // A worker that polls mostly gets empty responses. After a cut, the next one has jobs.
    let has_cuts = script.turn % 2 == 1 && script.layout.kinds.contains(&ClientCut);
    if has_cuts {
        for edge in &edges {
            steps!(script, "client-cut {edge}");
        }
        steps!(script, "hold {CUT_TIME}");
    }

    let is_last = script.turn + 1 == LOSS_TURNS;
    let loss = if has_cuts || is_last { "100%" } else { LOSS };
    for edge in &edges {
        steps!(script, "lost-answers {edge} --strength {loss}");
    }
    if has_cuts {
        for edge in &edges {
            steps!(script, "heal client-cut {edge}");
        }
    }

    let time = if is_last { LAST_LOSS_TIME } else { LOSS_TIME };
    steps!(
        script,
        "await effect --within {TRAFFIC_WITHIN}",
        "hold {time}"
    );
}

fn kill(script: &mut ScriptWriter<'_>) {
    let victim = script.name_leader("victim");
    steps!(script, "await 1 write", "kill {victim} --for 0s");
}
