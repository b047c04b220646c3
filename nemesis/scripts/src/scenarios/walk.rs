//! The walk: one node or minority after another is cut off, with no heal between them. Here, █ is
//! the time for which a node is cut off:
//!
//! ```text
//!   n1   ████████████·····················████████████·······
//!   n2   ···········███████████████·······restart············
//!   n3   ···········restart·······█████████··················
//!                  ^ 3 writes    ^ 1 write ^ 6 writes
//! ```
//!
//! Every *move* replaces one majority by another, so whatever was decided depends on the nodes that
//! both share (Lamport, "Paxos Made Simple", §2.2). These nodes often restart just then. A few
//! moves produce figure 8 of the Raft paper, a stale candidate, or a deposed leader that returns,
//! without a script for each.
//!
//! The walk finds bugs by the number of its tries, so it waits for no recovery and for no node. A
//! move usually ends after 1 to 8 writes, and a round has up to six moves.
//!
//! This file decides which walks a system gets. Each is an `Attempt`, which has a minimum number of
//! rounds, and is then repeated until its time is used up. The modules write the steps of a round:
//!
//! | module | holds |
//! |---|---|
//! | `gait` | the round's theme, such as many restarts, and its random parameters |
//! | `walker` | the steps of the moves |
//! | `choices` | the nodes and faults of a move |
//! | `absence` | the check that the contract allows the faults of a move together |

mod absence;
mod choices;
mod gait;
mod walker;

use std::time::Duration;

use tribunal_nemesis::FaultKind::{self, Kill, Partition, Pause, PowerLoss};

use self::gait::Gait;
use self::walker::Walker;
use super::{Attempt, Layout, Obstacle, Rank, Scenario, ScriptWriter, ServiceLayout};

pub const SCENARIO: Scenario = Scenario {
    // The report counts the walk's rounds once, and not for each service.
    is_of_all_services: true,
    ..Scenario::new("walk", attempts)
};

/// The ways to take a node away. The walk uses the first that the run and the contract allow.
const ABSENCES: [FaultKind; 3] = [Partition, Pause, Kill];

/// The ways to restart a node during a move.
const RESTARTS: [FaultKind; 2] = [Kill, PowerLoss];

/// The time of a walk among replicas: half of a default run.
const TIME_AMONG_REPLICAS: Duration = Duration::from_secs(48);
/// The time for a built-in system, whose short timers let it make as many moves in a third of the
/// time.
const TIME_WITH_SHORT_TIMERS: Duration = Duration::from_secs(15);

/// The time of a walk through the whole system. Without majorities, few orders of faults differ.
const TIME_THROUGH_SYSTEM: Duration = Duration::from_secs(6);

/// The minimum numbers of rounds, which an `Attempt` calls turns. The report says if a run had no
/// time for them. The fault `held-links`, which stalls single connections, first comes in the third
/// round among replicas, and in the second round through the system. These minimums include it.
const TURNS_AMONG_REPLICAS: usize = 3;
const TURNS_THROUGH_SYSTEM: usize = 2;

/// The *ground* of a walk: the nodes among which it moves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ground {
    /// The nodes of one service, where a majority can continue without the others.
    Replicas,
    /// Single nodes of all services.
    WholeSystem,
}

/// Returns the walks to try. Each service with replicas gets its own. One more goes through the
/// whole system, if that has several services, or a service without replicas. Without any walk, the
/// error says what the system lacks.
fn attempts(layout: &Layout) -> Result<Vec<Attempt>, Obstacle> {
    if layout.node_count() == 1 {
        return Err(Obstacle::Needs("more --nodes"));
    }

    let mut attempts = Vec::new();
    let mut whole_system = None;
    for (position, service) in layout.services.iter().enumerate() {
        let nodes_away = 1;
        let Some(kind) = service.first_allowed(&ABSENCES, nodes_away) else {
            continue;
        };
        let attempt = |script, turns| Attempt {
            turns,
            ..Attempt::new(Rank::Walk, position, kind, script)
        };

        if has_replicas(service) {
            // The election timeout is known only for a built-in system.
            let time = match layout.election_timeout {
                Some(_) => TIME_WITH_SHORT_TIMERS,
                None => TIME_AMONG_REPLICAS,
            };
            attempts.push(attempt(among_replicas, TURNS_AMONG_REPLICAS).repeated_for(time));
        }
        if !has_replicas(service) || layout.is_composed() {
            let walk = attempt(through_system, TURNS_THROUGH_SYSTEM);
            whole_system.get_or_insert(walk.repeated_for(TIME_THROUGH_SYSTEM));
        }
    }
    attempts.extend(whole_system);

    let kind_to_ask_for = Partition;
    layout.require_any(attempts, kind_to_ask_for)
}

/// Returns whether the service's nodes work together, and are not known to keep each key on only
/// one node.
fn has_replicas(service: &ServiceLayout) -> bool {
    service.is_cluster && !service.is_unreplicated
}

fn among_replicas(script: &mut ScriptWriter<'_>) {
    Ground::Replicas.walk(script);
}

fn through_system(script: &mut ScriptWriter<'_>) {
    Ground::WholeSystem.walk(script);
}

impl Ground {
    fn walk(self, script: &mut ScriptWriter<'_>) {
        let walker = Walker {
            gait: Gait::draw(script, self),
            script,
            ground: self,
            // No move has been written yet.
            number: 0,
        };
        walker.write_round();
    }

    fn services<'a>(self, script: &ScriptWriter<'a>) -> &'a [ServiceLayout] {
        match self {
            Ground::Replicas => std::slice::from_ref(script.service()),
            Ground::WholeSystem => &script.layout.services,
        }
    }

    /// Returns the services of this ground that allow `held-links` on all their nodes. A round has
    /// that fault only if there are any, and then stalls the connections of them all.
    fn held_services<'a>(
        self,
        script: &ScriptWriter<'a>,
    ) -> impl Iterator<Item = &'a ServiceLayout> + use<'a> {
        let services = self.services(script).iter();
        services.filter(|it| it.allows_on_all(FaultKind::HELD_LINKS))
    }
}
