//! Chooses the `Gait`, the parameters of one round of the walk. The walk cuts off one minority
//! after another, and each such step is a *move*. Further ingredients are restarts, clients that
//! contend for the same keys, and *holds*, in which the fault `held-links` stalls a connection for
//! a moment.
//!
//! Most bugs need two or three similar moves in a row, and any other ingredient spoils those: a
//! restart makes a deposed leader forget its clients, and holds slow down the elections. So a round
//! has only a few ingredients, and much of each (Groce et al., "Swarm testing", ISSTA 2012, section
//! 2).
//!
//! `Gait::draw` takes the round's `Theme` from a fixed rotation. The theme then decides what a move
//! waits for (`Pace`), and how likely each ingredient is (`MoveShares`).

use std::ops::Range;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::schedule::log_uniform;

use super::Ground;
use crate::scenarios::ScriptWriter;

/// The themes of successive rounds. The order repeats, so that a short run has each theme. The
/// simplest themes come first.
const THEMES: [Theme; 9] = [
    Theme::Leaders,
    Theme::Restarts,
    Theme::Races,
    Theme::Timeouts,
    Theme::Haste,
    Theme::Races,
    Theme::Leaders,
    Theme::Mixed,
    Theme::Races,
];
/// Every third entry of `THEMES` is `Races`.
const RACE_PERIOD: usize = 3;

/// The longest hold in the first round of `Races`, the second, and so on, in failover times. Short
/// holds reorder the most messages, and only long ones outlast a timeout.
const HOLDS: [f64; 5] = [0.15, 0.6, 0.05, 1.5, 0.15];

/// The range of gaps between two clients' operations on the same key. They interfere most if they
/// are about one round trip apart, with or without a hold.
const CONTENTION_GAPS: Range<Duration> = Duration::from_millis(3)..Duration::from_millis(40);

/// The assumed failover time of a system that has shown no slower failover. Its request timeouts
/// are rarely shorter.
const USUAL_FAILOVER: Duration = Duration::from_secs(1);

/// The maximum number of moves in a round. Figure 8 of the Raft paper takes four changes of leader.
const MOVES_MAX: u32 = 6;
const MOVES_MIN: u32 = 3;

/// The intended length of a round. A slow system gets fewer moves to fit it.
const ROUND_TIME: Duration = Duration::from_secs(16);

/// The mix of ingredients in a round.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Theme {
    /// One leader after another is deposed. Each is reconnected when its successor is cut off.
    Leaders,
    /// In most moves, the nodes that are not cut off restart.
    Restarts,
    /// No node is cut off. Holds let messages overtake each other, and nodes may restart.
    Races,
    /// Moves last a random time, so that timers run out.
    Timeouts,
    /// Moves and restarts come in the middle of elections.
    Haste,
    /// Many cuts hit only one link or one direction, with a random choice of the other ingredients.
    Mixed,
}

/// The point at which the walk makes its next move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// After a few writes, while the other nodes know little about them.
    Writes,
    /// After some time, so that timers run out, also on the side that is cut off.
    Timeouts,
    /// No node is cut off. Links are held, and nodes restart just after they have sent a message.
    Races,
}

/// The randomly chosen parameters of one round.
pub struct Gait {
    pub pace: Pace,
    /// The time of one failover, which is the unit of all waits.
    pub failover: Duration,
    pub moves: u32,
    pub shares: MoveShares,
    /// The longest hold of a link.
    pub holds: Option<Duration>,
    /// The time between two contending operations, if the round has contention.
    pub contention: Option<Duration>,
}

/// The share of the moves that have each ingredient.
pub struct MoveShares {
    /// The leader, and not a follower, is chosen.
    pub leader: f64,
    /// The move comes without the usual wait, as soon as one of its targets has sent a message to
    /// another node.
    pub haste: f64,
    /// A pause takes the place of the cut.
    pub pause: f64,
    /// Only one link, or one direction, is cut.
    pub partial: f64,
    /// The cut resets connections, instead of holding their data.
    pub reset: f64,
    /// Some nodes also restart.
    pub restart: f64,
}

impl Gait {
    /// Chooses the parameters for the script's round. `ground` says whether the round moves among
    /// the replicas of one service, or among the nodes of all services.
    pub fn draw(script: &mut ScriptWriter<'_>, ground: Ground) -> Gait {
        // `turn` counts the earlier rounds of this walk. `layout` describes the system under test.
        let (layout, turn) = (script.layout, script.turn);
        let failover = failover_time(script);
        let can_hold = ground.held_services(script).next().is_some();

        let theme = match THEMES[turn % THEMES.len()] {
            Theme::Races if !can_hold => Theme::Mixed,
            // A walk through the whole system has no leaders to depose. Its only gain over the
            // other scenarios is that faults overlap. So use `Restarts`, where restarts overlap
            // cuts.
            Theme::Leaders if ground == Ground::WholeSystem => Theme::Restarts,
            // That would give two rounds of `Restarts` in a row. In `Races`, restarts overlap
            // holds.
            Theme::Restarts if ground == Ground::WholeSystem && can_hold => Theme::Races,
            theme => theme,
        };
        let pace = match theme {
            Theme::Races => Pace::Races,
            Theme::Timeouts => Pace::Timeouts,
            // Do not wait for writes if none would be seen. The user's test suite shows no single
            // writes, and a service without replicas accepts no writes while its node is away.
            _ if !layout.has_workload || ground == Ground::WholeSystem => Pace::Timeouts,
            _ => Pace::Writes,
        };

        let rng = &mut script.rng;
        let holds = match theme {
            Theme::Races => Some(HOLDS[turn / RACE_PERIOD % HOLDS.len()]),
            Theme::Haste | Theme::Mixed if rng.random() => HOLDS.choose(rng).copied(),
            _ => None,
        };
        let holds = holds.filter(|_| can_hold).map(|it| failover.mul_f64(it));
        let has_contention = layout.can_contend && (holds.is_some() || rng.random());
        let gap = log_uniform(rng, CONTENTION_GAPS);

        Gait {
            pace,
            failover,
            moves: (ROUND_TIME.div_duration_f64(failover) as u32).clamp(MOVES_MIN, MOVES_MAX),
            shares: MoveShares::draw(theme, rng),
            holds,
            contention: has_contention.then_some(gap),
        }
    }
}

impl MoveShares {
    fn draw(theme: Theme, rng: &mut ChaCha8Rng) -> MoveShares {
        let mut one_of = |values: &[f64]| *values.choose(rng).expect("there are some");

        // Reset connections by default: data that was only held arrives at the heal, and tells a
        // node at once what it has missed.
        let plain = MoveShares {
            leader: 0.5,
            haste: 0.0,
            pause: 0.0,
            partial: 0.0,
            reset: 1.0,
            restart: 0.0,
        };
        match theme {
            Theme::Leaders => MoveShares {
                leader: 0.85,
                ..plain
            },
            Theme::Restarts => MoveShares {
                restart: 0.7,
                ..plain
            },
            Theme::Races => MoveShares {
                restart: one_of(&[0.0, 0.4, 0.8]),
                ..plain
            },
            Theme::Timeouts => MoveShares {
                pause: one_of(&[0.0, 0.3]),
                reset: 0.5,
                restart: one_of(&[0.0, 0.3]),
                ..plain
            },
            Theme::Haste => MoveShares {
                leader: 0.85,
                haste: 0.5,
                restart: 0.8,
                ..plain
            },
            Theme::Mixed => MoveShares {
                haste: one_of(&[0.0, 0.3]),
                pause: one_of(&[0.0, 0.3]),
                partial: 0.6,
                reset: one_of(&[0.3, 1.0]),
                restart: one_of(&[0.0, 0.5]),
                ..plain
            },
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
