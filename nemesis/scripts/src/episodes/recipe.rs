//! The kinds of episode, and the numbers that an episode draws once for all its steps.
//!
//! The numbers were tuned on ports of small systems with known mistakes, one change at a time.
//! Where a comment gives rates, they are violations per million events. Differences below a factor
//! of two were noise.

use std::ops::Range;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::schedule::stream;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// One node after another is deaf, and gets its messages late. With isolated victims instead,
    /// a late vote in Raft was found four times less often.
    Late,
    /// Nodes restart while the cut moves. With any node as the one to restart, instead of the one
    /// that two successive majorities share, three mistakes were found half as often. With a
    /// restart in every step instead of every third, a vote that is not saved rose threefold.
    Crash,
    /// Every step draws its own cut and its own fates.
    Mixed,
    /// One node is cut off until the others have taken over.
    Takeover,
    /// A few calls on a healthy cluster, and then a crash, often within a call on a file.
    Outage,
    /// Like `Outage`, after enough calls to reach a snapshot.
    Load,
}

/// The end of the chunks that a cut has held, when their link opens again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Deliver,
    Reset,
    /// The chunks arrive in a later step, after those of a new connection. With resets instead,
    /// a Raft that truncates its log on every append fell from 44 to 0.2.
    Sever,
}

const DELIVER: &[Fate] = &[Fate::Deliver];
const RESET: &[Fate] = &[Fate::Reset];
const SEVER: &[Fate] = &[Fate::Sever];
const ALL_FATES: &[Fate] = &[Fate::Deliver, Fate::Reset, Fate::Sever];

/// The usual jump of the time. With 0.5 to 1.5, three mistakes fell at least fourfold.
const LEAP: Range<f64> = 0.05..0.7;

/// The node that a step cuts off, in terms of the last message that the step before has delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aim {
    Anyone,
    /// The sender may just have got a promise. A recovery from a stale peer rose from 135 to 213.
    Sender,
    /// The receiver is in the middle of an exchange. A promise that an acceptor of CASPaxos does
    /// not raise rose from 6 to 11.
    Receiver,
}

/// The numbers of one episode. A `share` is a probability, and times are in units of the failover.
#[derive(Clone, Debug)]
pub struct Recipe {
    pub kind: Kind,
    pub steps: u32,
    pub fates: &'static [Fate],
    pub aim: Aim,
    pub restart_share: f64,
    pub pause_share: f64,
    /// The jump of the time at the start of each step. It makes timers fire together. But a lease
    /// shows only while little time passes, so some episodes have none.
    pub leap: Option<Range<f64>>,
    /// The share of deliveries that end their step. Without them, a vote that is not saved was
    /// never found.
    pub ending_delivery_share: f64,
    pub ending_success_share: f64,
    pub mean_step_time: f64,
    /// The share of the stale streams that each step lets arrive.
    pub release_share: f64,
    /// The number of keys on which every node gets a call at the start of each step.
    pub bursts: usize,
    /// The share of calls among the events when nothing can be delivered.
    pub idle_call_share: f64,
    /// The most open calls at one node. More mostly queue up behind a cut.
    pub open_calls: usize,
    pub keys: usize,
    pub read_share: f64,
    /// The share of compare-and-sets among changes. They show a forgotten promise twenty times as
    /// often as writes, but only writes show an acknowledgement before replication.
    pub swap_share: f64,
}

/// The kinds of a cluster, with their weights. A load costs as much as forty other episodes, and
/// the restarts of a large server as much as four.
const KINDS: [(Kind, u32); 6] = [
    (Kind::Late, 530),
    (Kind::Takeover, 200),
    (Kind::Crash, 140),
    (Kind::Mixed, 80),
    (Kind::Outage, 46),
    (Kind::Load, 4),
];

/// The kinds of a system with only one node.
const KINDS_WITHOUT_LINKS: [(Kind, u32); 2] = [(Kind::Outage, 3), (Kind::Load, 1)];

/// Returns the source of an episode's random choices in one of its parts.
pub fn rng_of(seed: u64, episode: u32, part: &str) -> ChaCha8Rng {
    stream(seed, &format!("episode {episode} {part}"))
}

pub fn one_of<T: Clone>(rng: &mut ChaCha8Rng, all: &[T]) -> T {
    all.choose(rng).expect("there is a choice").clone()
}

/// Returns a number whose logarithm is spread evenly.
pub fn log_uniform(rng: &mut ChaCha8Rng, range: &Range<f64>) -> f64 {
    rng.random_range(range.start.ln()..range.end.ln()).exp()
}

/// Returns the number of steps of an episode, in a cluster of this size.
pub fn count_steps(seed: u64, episode: u32, nodes: usize) -> u32 {
    Recipe::draw(seed, episode, nodes).steps
}

impl Recipe {
    pub fn draw(seed: u64, episode: u32, nodes: usize) -> Recipe {
        let rng = &mut rng_of(seed, episode, "recipe");
        let kinds: &[_] = if nodes > 1 {
            &KINDS
        } else {
            &KINDS_WITHOUT_LINKS
        };
        let drawn = kinds.choose_weighted(rng, |(_, weight)| *weight);
        let (kind, _) = *drawn.expect("the weights are positive");

        let usual = Recipe {
            kind,
            steps: one_of(rng, &[4, 6, 8]),
            fates: one_of(rng, &[SEVER, SEVER, SEVER, DELIVER]),
            aim: one_of(rng, &[Aim::Anyone, Aim::Receiver, Aim::Receiver]),
            restart_share: 0.0,
            pause_share: 0.0,
            leap: rng.random_ratio(5, 6).then_some(LEAP),
            ending_delivery_share: one_of(rng, &[0.03, 0.06]),
            ending_success_share: one_of(rng, &[0.3, 1.0]),
            mean_step_time: one_of(rng, &[1.0, 2.0, 3.0]),
            release_share: one_of(rng, &[0.5, 1.0, 1.0]),
            bursts: one_of(rng, &[0, 0, 1]),
            idle_call_share: 0.5,
            open_calls: one_of(rng, &[1, 1, 2]),
            keys: 2,
            read_share: one_of(rng, &[0.1, 0.1, 0.3]),
            swap_share: one_of(rng, &[1.0, 1.0, 1.0, 0.5]),
        };
        match kind {
            Kind::Late => usual,
            Kind::Crash => Recipe {
                steps: one_of(rng, &[8, 12]),
                fates: one_of(rng, &[DELIVER, RESET]),
                aim: one_of(rng, &[Aim::Anyone, Aim::Sender]),
                restart_share: 1.0,
                pause_share: one_of(rng, &[0.0, 0.3]),
                leap: Some(one_of(rng, &[LEAP, 0.01..0.1])),
                ending_delivery_share: one_of(rng, &[0.05, 0.1]),
                mean_step_time: one_of(rng, &[1.0, 2.0]),
                release_share: 1.0,
                bursts: one_of(rng, &[1, 2]),
                ..usual
            },
            Kind::Mixed => Recipe {
                steps: one_of(rng, &[3, 6, 12]),
                fates: ALL_FATES,
                aim: Aim::Anyone,
                restart_share: one_of(rng, &[0.0, 0.15]),
                pause_share: one_of(rng, &[0.0, 0.3]),
                leap: rng.random_ratio(2, 3).then_some(0.005..2.0),
                ending_delivery_share: one_of(rng, &[0.0, 0.03, 0.1]),
                mean_step_time: one_of(rng, &[0.5, 2.0]),
                bursts: one_of(rng, &[0, 1, 2]),
                open_calls: 2,
                read_share: one_of(rng, &[0.1, 0.5]),
                ..usual
            },
            Kind::Takeover => Recipe {
                steps: 3,
                fates: ALL_FATES,
                ..usual
            },
            Kind::Outage | Kind::Load => Recipe {
                steps: if kind == Kind::Load { 1 } else { 2 },
                open_calls: 2,
                keys: one_of(rng, &[2, 4]),
                read_share: 0.1,
                swap_share: 0.5,
                ..usual
            },
        }
    }
}

impl Kind {
    pub fn describe(self) -> &'static str {
        match self {
            Kind::Late => "late messages",
            Kind::Crash => "restarts under cuts",
            Kind::Mixed => "mixed faults",
            Kind::Takeover => "takeovers from a node that is cut off",
            Kind::Outage => "crashes of a healthy cluster",
            Kind::Load => "plain load and a crash",
        }
    }
}
