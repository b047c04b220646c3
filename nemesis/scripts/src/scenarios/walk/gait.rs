//! The parameters of one round of the walk.
//!
//! No single mix of faults suits all bugs: restarts hide what needs a long-lived connection, and holds slow
//! down what needs many elections. So each round has its own (Groce et al., "Swarm testing", ISSTA 2012).

use std::ops::Range;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use tribunal_nemesis::schedule::log_uniform;

use super::Ground;
use crate::scenarios::ScriptWriter;

/// The rounds repeat this order, so that a short run has each pace.
const PACES: [Pace; 6] = [
    Pace::Writes,
    Pace::Races,
    Pace::Timeouts,
    Pace::Writes,
    Pace::Races,
    Pace::Writes,
];
const RACE_PERIOD: usize = 3;

/// The share of the other rounds that also have held links.
const HOLD_SHARE: f64 = 0.4;

/// The timeouts of a system that has shown no slower failover. Those of its requests are rarely shorter.
const USUAL_FAILOVER: Duration = Duration::from_secs(1);

/// Figure 8 of the Raft paper takes four changes of the leader, and every second move is one.
const MOVES_MAX: u32 = 8;
const MOVES_MIN: u32 = 3;

/// A slow system gets fewer moves, so that its round takes about so long.
const ROUND_TIME: Duration = Duration::from_secs(16);

/// The longest holds, in failovers. Short ones reorder the most messages, and only long ones outlast a
/// timeout. The races take them in this order.
const HOLDS: [f64; 5] = [0.15, 0.6, 0.05, 1.5, 0.15];

/// Two operations race if they are about one round trip apart, with or without a hold.
const CONTEST_GAPS: Range<Duration> = Duration::from_millis(3)..Duration::from_millis(40);

/// The moment at which the walk moves on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// After a few writes, while the others know little about them.
    Writes,
    /// After some time, so that timers run out, also on the side that is cut off.
    Timeouts,
    /// Nobody is cut off. Links are held, and nodes restart just after they have sent.
    Races,
}

pub struct Gait {
    pub pace: Pace,
    /// The time of one failover, which is the unit of all waits.
    pub failover: Duration,
    pub moves: u32,
    /// The share of the moves that follow a message instead of the usual wait.
    pub haste_share: f64,
    /// The shares of the moves with a pause in place of a cut, with a cut of only some links or one
    /// direction, with a reset of the connections, and with a restart.
    pub pause_share: f64,
    pub partial_share: f64,
    pub reset_share: f64,
    pub restart_share: f64,
    /// The longest hold of a link.
    pub holds: Option<Duration>,
    /// The time between two operations of a contest.
    pub contention: Option<Duration>,
}

impl Gait {
    pub fn draw(script: &mut ScriptWriter<'_>, ground: Ground) -> Gait {
        let layout = script.layout;
        let failover = failover_time(script);
        let can_hold = ground.held_services(script).next().is_some();

        let pace = match PACES[script.turn % PACES.len()] {
            Pace::Races if can_hold => Pace::Races,
            // A test suite shows no single writes, and a service without replicas lets none through.
            _ if !layout.has_workload || ground == Ground::WholeSystem => Pace::Timeouts,
            Pace::Races => Pace::Writes,
            pace => pace,
        };

        let (turn, rng) = (script.turn, &mut script.rng);
        let (holds, wants_contention) = match pace {
            Pace::Races => (Some(HOLDS[turn / RACE_PERIOD % HOLDS.len()]), true),
            // The first round is the plainest, so that a plain bug has a plain cause.
            _ if turn > 0 && rng.random_bool(HOLD_SHARE) => (HOLDS.choose(rng).copied(), true),
            _ => (None, rng.random_bool(0.5)),
        };
        let holds = holds.filter(|_| can_hold).map(|it| failover.mul_f64(it));
        let gap = log_uniform(rng, CONTEST_GAPS);

        let mut one_of = |values: &[f64]| *values.choose(rng).expect("there are some");
        Gait {
            pace,
            failover,
            moves: (ROUND_TIME.div_duration_f64(failover) as u32).clamp(MOVES_MIN, MOVES_MAX),
            haste_share: one_of(&[0.0, 0.25, 0.5]),
            pause_share: one_of(&[0.0, 0.0, 0.3]),
            partial_share: one_of(&[0.0, 0.0, 0.5]),
            reset_share: one_of(&[0.5, 1.0, 1.0]),
            restart_share: one_of(&[0.0, 0.4, 0.8]),
            holds,
            contention: Some(gap).filter(|_| wants_contention && layout.can_contend),
        }
    }
}

fn failover_time(script: &ScriptWriter<'_>) -> Duration {
    match script.layout.election_timeout {
        // A node waits for up to twice its timeout.
        Some(timeout) => 2 * timeout,
        None => USUAL_FAILOVER.max(script.longest_failover.unwrap_or_default()),
    }
}
