//! The scenario `restart-all`: everything crashes at once, so that no node can repair another. Then
//! it does so again, which finds a recovery that keeps data only in memory. The final reads follow.

use tribunal_nemesis::FaultKind::{self, Kill, PowerLoss};

use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter};

pub const SCENARIO: Scenario = Scenario {
    is_of_all_services: true,
    ..Scenario::new("restart-all", attempts)
};

fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let mut attempts = Vec::new();
    if [Kill, PowerLoss]
        .iter()
        .any(|kind| layout.services.iter().any(|it| it.allows_on_all(*kind)))
    {
        // `Rank::Closing` puts the attempt at the end of the load. It hits all services, so the
        // service index 0 is arbitrary.
        attempts.push(Attempt {
            turns: 2,
            ..Attempt::new(Rank::Closing, 0, Kill, restart)
        });
    }
    layout.require_any(attempts, Kill)
}

fn restart(script: &mut ScriptWriter<'_>) {
    let mut killed = services_for(script, Kill);

    // The second crash follows the last write of idle clients, which no later write has flushed.
    if script.turn > 0 && !killed.is_empty() {
        let killed = killed.join(",");
        return steps!(script, "kill {killed} --for 0s --quiet");
    }

    let unpowered = services_for(script, PowerLoss);
    killed.retain(|service| !unpowered.contains(service));
    let [killed, unpowered] = [killed, unpowered].map(|services| services.join(","));
    steps!(script, "await open-write");
    if killed.is_empty() {
        // The power fails at the next sync.
        return script.crash(PowerLoss, &unpowered, 1);
    }

    // No service may start while one that it needs is about to go down. So neither fault has a
    // `--for`, and all nodes stay down until the round ends.
    if !unpowered.is_empty() {
        steps!(script, "power-loss {unpowered}");
    }
    steps!(script, "kill {killed}");
}

/// Returns the services that survive this fault on all their nodes.
fn services_for<'a>(script: &ScriptWriter<'a>, kind: FaultKind) -> Vec<&'a str> {
    let services = script.layout.services.iter();
    let surviving = services.filter(|it| it.allows_on_all(kind));
    surviving.map(|it| script.all_of(it)).collect()
}
