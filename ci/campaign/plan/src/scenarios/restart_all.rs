//! Everything crashes at once, so that no node can repair another. Then it does so again, which finds a
//! recovery that keeps data only in memory. The final reads follow.

use tribunal_nemesis::FaultKind::{self, Kill, PowerLoss};
use tribunal_nemesis::Node;

use super::{Attempt, Cast, Goal, Layout, Obstacle, Rank, Scenario, Step, take_away};

pub const SCENARIO: Scenario = Scenario {
    name: "restart-all",
    attempts,
};

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    if [Kill, PowerLoss]
        .iter()
        .any(|kind| !nodes_for(layout, *kind).is_empty())
    {
        attempts.push(Attempt {
            turns: 2,
            ..Attempt::new(Rank::Closing, 0, Kill, script)
        });
    }
    layout.require_any(attempts, Kill)
}

fn script(cast: &mut Cast<'_>) -> Vec<Step> {
    let mut killed = nodes_for(cast.layout, Kill);
    let mut steps = vec![Step::Reach(Goal::OpenWrite(None))];

    // The second crash follows the last write of idle clients: no later one has flushed it.
    if cast.turn > 0 && !killed.is_empty() {
        let mut fault = take_away(Kill, &killed);
        fault.quiet = true;
        return vec![Step::Inject(fault)];
    }

    let unpowered = nodes_for(cast.layout, PowerLoss);
    killed.retain(|node| !unpowered.contains(node));
    let mut power_loss = take_away(PowerLoss, &unpowered);
    if killed.is_empty() {
        steps.push(Step::Inject(power_loss));
        return steps;
    }

    // No service may start while one that it needs is about to go down.
    if !unpowered.is_empty() {
        power_loss.sync = Some(0);
        steps.push(Step::Hold(power_loss));
    }
    steps.push(Step::Hold(take_away(Kill, &killed)));
    steps
}

/// The nodes of the services that survive this fault on all their nodes.
fn nodes_for(layout: &Layout, kind: FaultKind) -> Vec<Node> {
    let services = layout.services.iter().filter(|it| it.allows_on_all(kind));
    services.flat_map(|it| it.nodes.clone()).collect()
}
