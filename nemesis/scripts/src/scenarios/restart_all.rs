//! The scenario `restart-all`: everything crashes at once, so that no node can repair another. Then
//! it does so again, which finds a recovery that keeps data only in memory. The final reads follow.
//!
//! For one service that survives kills and power losses on all nodes, the two rounds (*turns*) are:
//!
//! ```text
//! turn 0   await open-write                      a client's write is under way
//!          power-loss all --sync 1 --for 160ms
//! turn 1   kill all --for 0s --quiet             the clients pause first
//! ```

use tribunal_nemesis::FaultKind::{self, Kill, PowerLoss};

use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter};

pub const SCENARIO: Scenario = Scenario {
    // The report counts each round once, and not for each service.
    is_of_all_services: true,
    ..Scenario::new("restart-all", attempts)
};

/// Returns the plan for both turns, or the reason why the system cannot have this scenario.
fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    let may_crash_whole_service = [Kill, PowerLoss]
        .iter()
        .any(|kind| layout.services.iter().any(|it| it.allows_on_all(*kind)));
    if !may_crash_whole_service {
        return Err(layout.obstacle_for(Kill));
    }

    // The attempt hits all services, so the index of its own is arbitrary. `Rank::Closing` puts it
    // at the end of the load.
    let any_service = 0;
    Ok(vec![Attempt {
        turns: 2,
        ..Attempt::new(Rank::Closing, any_service, Kill, restart)
    }])
}

/// Writes the steps of one turn.
fn restart(script: &mut ScriptWriter<'_>) {
    let mut killed = services_for(script, Kill);

    // A store may flush a write only when the next one comes, which a steady load would hide. So
    // for the second crash, `--quiet` pauses the clients and makes one last write, which must
    // survive the kill. If no service survives a kill of all nodes, this turn is like the first.
    if script.turn > 0 && !killed.is_empty() {
        let killed = killed.join(",");
        return steps!(script, "kill {killed} --for 0s --quiet");
    }

    // Cut the power where the contract allows that, and kill the other services.
    let unpowered = services_for(script, PowerLoss);
    killed.retain(|service| !unpowered.contains(service));
    let [killed, unpowered] = [killed, unpowered].map(|services| services.join(","));
    steps!(script, "await open-write");
    if killed.is_empty() {
        let next_sync = 1;
        return script.crash(PowerLoss, &unpowered, next_sync);
    }

    // With `--for`, the nodes of the first fault would restart before the second fault begins, and
    // then lose a service that they need. So neither fault has one, and all nodes stay down until
    // the round ends.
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
