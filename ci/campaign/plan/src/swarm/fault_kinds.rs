//! Chooses the kinds of fault for one random run of a soak. The run gets:
//!
//! 1. the next one or two of `MAIN_KINDS`;
//! 2. the next one of the other kinds;
//! 3. further kinds at random, up to `KINDS_MAX`;
//! 4. the `COMPANIONS` of all these.
//!
//! The first two steps go round in turns, so that a short soak covers many kinds.

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::FaultKind;

use super::{Swarm, in_turn};

/// The most kinds of fault in one run, not counting their `COMPANIONS`.
const KINDS_MAX: usize = 4;

/// The kinds of fault that find the most bugs. They take turns, in this order, so that every run
/// has some of them.
const MAIN_KINDS: [FaultKind; 6] = [
    FaultKind::Kill,
    FaultKind::Partition,
    FaultKind::PowerLoss,
    FaultKind::DiskError,
    FaultKind::Damage,
    FaultKind::Pause,
];
/// The weight of a main kind when further kinds are added at random. Most other kinds weigh 1.
const MAIN_WEIGHT: u32 = 5;

/// The number of runs within which all main kinds get their turn.
const RUNS_PER_MAIN_CYCLE: usize = 3;

/// Pairs of faults in which the first kind brings the second into the run. The effect of the first
/// may stay hidden until the second comes: a failed sync loses data only at a power loss, and a
/// damaged node may serve its files only when it leads.
const COMPANIONS: [(FaultKind, FaultKind); 2] = [
    (FaultKind::DiskError, FaultKind::PowerLoss),
    (FaultKind::Damage, FaultKind::Kill),
];

impl Swarm {
    /// Returns the kinds for the random run at position `turn`.
    pub(super) fn draw_faults(&self, turn: usize, rng: &mut ChaCha8Rng) -> Vec<FaultKind> {
        let mut available = self.usual.faults.kinds.0.clone();
        if !self.draws_faults() {
            return available;
        }

        let main = Vec::from_iter(MAIN_KINDS.into_iter().filter(|it| available.contains(it)));
        let mut drawn = main_kinds_in_turn(&main, turn);

        // Add one of the other kinds. The soak's seed decides which of them has the first turn. Any
        // offset will do, because `in_turn` wraps around.
        let others = Vec::from_iter(available.iter().copied().filter(|it| !main.contains(it)));
        let offset = self.usual.seed as usize % available.len();
        drawn.extend(in_turn(&others, offset + turn));

        let weigh = |kind: &FaultKind| {
            // Among several services, a fault on clients' connections also hits those between the
            // services. It then weighs as much as a main kind.
            let is_between_services = kind.is_on_clients() && self.usual.system.info.is_composed();
            if MAIN_KINDS.contains(kind) || is_between_services {
                MAIN_WEIGHT
            } else {
                1
            }
        };
        // Fill up with a random number of further kinds.
        for _ in drawn.len()..rng.random_range(drawn.len()..=KINDS_MAX) {
            drawn.extend(available.choose_weighted(rng, weigh).ok());
        }
        for (kind, companion) in COMPANIONS {
            if drawn.contains(&kind) {
                drawn.push(companion);
            }
        }

        // Filtering the usual list removes duplicates, and companions that the run cannot have.
        available.retain(|kind| drawn.contains(kind));
        available
    }
}

/// Returns the main kinds of a turn, out of those that the system has:
///
/// ```text
/// turn        0                 1                        2               3
/// all six     kill, partition   power-loss, disk-error   damage, pause   kill, partition
/// only three  kill, partition   partition                pause           kill
/// ```
fn main_kinds_in_turn(main: &[FaultKind], turn: usize) -> Vec<FaultKind> {
    if turn == 0 {
        // Even a soak of one run has kills and partitions.
        return Vec::from_iter(main.iter().copied().take(2));
    }
    let per_run = main.len().div_ceil(RUNS_PER_MAIN_CYCLE);
    let positions = turn * per_run..(turn + 1) * per_run;
    Vec::from_iter(positions.filter_map(|position| in_turn(main, position)))
}
