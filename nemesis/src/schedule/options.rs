//! The options from which a random schedule of faults is generated.
//!
//! The workload begins and ends without faults:
//!
//! ```text
//! 0       start_ms()                        end()         duration
//! |-------|------- window for faults -------|--- quiet ---|
//! ```
//!
//! Within the window, faults come in one of two ways:
//!
//! - Usually each kind of fault has its own *pace*: a mean interval and a mean length. Different
//!   kinds may then overlap. `FaultPace::new` computes the pace from the options.
//! - A cluster that recovers slowly would never serve that way, so its faults come one after
//!   another. A *turn* is then one fault, its recovery, and some normal service, with a third of
//!   the time for each. `has_turns` says whether this applies.
//!
//! In names, *draw* means to generate at random, and *lasts* is the length of a fault.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Seconds;
use super::budget::Budget;
use crate::fault::{
    ClockChange, CrashChoice, Cut, FaultKind, FaultOption, Role, Shape, Strength, Target,
};
use crate::rng::FaultRng;

/// The minimum length of a fault. A shorter fault might end before it has an effect.
pub const LASTS_MS_MIN: u64 = 200;

/// The maximum time before the first fault may begin.
const START_MS_MAX: u64 = 1_000;

/// The maximum default time without faults at the end of the workload.
const QUIET_MS_MAX: u64 = 5_000;

/// The limits on the number of turns for each kind of fault, if there is time. Within them, a kind
/// gets as many as it needs to hit every node.
const TURNS_MIN: u64 = 2;
const TURNS_MAX: u64 = 3;

/// The options for generating a schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScheduleOptions {
    /// The requested kinds of faults.
    pub faults: Vec<FaultKind>,
    /// The roles that the system's nodes report. Random targets include only these.
    pub roles: Vec<Role>,
    /// The number of nodes.
    pub nodes: usize,
    /// The length of the workload.
    pub duration: Duration,
    /// The allowed targets for each kind of fault; any if not given. Partitions use
    /// [`ScheduleOptions::shapes`] instead.
    pub targets: BTreeMap<FaultKind, Vec<Target>>,
    /// The allowed shapes of partitions, which say how the nodes are divided; those of
    /// [`Shape::DEFAULT`] if empty.
    pub shapes: Vec<Shape>,
    /// The allowed cuts of partitions, which say what happens to the traffic on a cut link; `hold`
    /// and `reset` if empty.
    pub cuts: Vec<Cut>,
    /// The outputs after which the `crash-at` fault can make a node exit; any if empty. An output
    /// is a message, a response or a write to the disk.
    pub crash_after: Vec<CrashChoice>,
    /// The limit on the outputs that `crash-at` waits for, unless `crash_after` gives their number.
    /// With 5, a node crashes at its fifth such output at the latest.
    pub crash_within: Option<u64>,
    /// If `crash-at` has several targets, one crashes at its output, and the others are killed
    /// this much later.
    pub crash_lag: Duration,
    /// The allowed changes to clocks; random if empty.
    pub clocks: Vec<ClockChange>,
    /// The strength for each kind of fault; random if not given.
    pub strengths: BTreeMap<FaultKind, Strength>,
    /// The mean time from the start of one fault to the start of the next of its kind. The default
    /// is a fifth of the duration, from 1 to 10 s.
    pub interval: Option<Duration>,
    /// The mean length of a fault. The default is half of the interval.
    pub lasts: Option<Duration>,
    /// The interval and the length, in this order, for particular kinds of faults. They override
    /// `interval` and `lasts`.
    pub paces: BTreeMap<FaultKind, (Option<Duration>, Option<Duration>)>,
    /// The time without faults at the end of the workload. The default is a seventh of the
    /// duration, at most 5 s.
    pub quiet: Option<Duration>,
    /// The limit on nodes that are down, paused, cut off or damaged at the same time.
    pub budget: Budget,
    /// The time that a slow cluster needs to recover from a fault. Faults then take turns, each
    /// about three times this long on average. They do not if this is 0, or if the user has set a
    /// pace.
    pub recovery: Duration,
    /// True if an upgraded node may return to its first version.
    pub can_roll_back: bool,
    /// The number of nodes whose files the fault `damage` may hit in the course of a run. The
    /// default, 0, counts as 1.
    pub damaged_nodes: usize,
    /// True if damage may destroy all data of a node.
    pub can_lose_disks: bool,
    /// True if other services exist, from which a partition can cut off even a service's only node.
    pub has_other_services: bool,
}

/// Returns a number with its noun, as in `1 run` and `3 runs`.
#[doc(hidden)] // for the program
pub fn plural(count: impl Into<u64>, noun: &str) -> String {
    match count.into() {
        1 => format!("1 {noun}"),
        count => format!("{count} {noun}s"),
    }
}

/// The reason why no schedule could be generated.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DrawError {
    /// The cluster is too small for every allowed target or shape.
    #[error("expected a target of {fault} that fits {}, found {allowed}", plural(*nodes as u64, "node"))]
    NoTarget {
        /// The kind of fault.
        fault: FaultKind,
        /// The number of nodes.
        nodes: usize,
        /// The allowed targets or shapes.
        allowed: String,
    },
    /// Every allowed target or shape hits too many nodes.
    #[error("expected a {fault} of at most {}, found {allowed}", plural(*most as u64, "node"))]
    Budget {
        /// The kind of fault.
        fault: FaultKind,
        /// The maximum number of nodes.
        most: usize,
        /// The allowed targets or shapes.
        allowed: String,
    },
    /// The lengths and intervals of the faults do not fit.
    #[error("expected {what} of {limit}, found {}", Seconds(*found))]
    Pace {
        /// The setting that does not fit.
        what: &'static str,
        /// The limit that would work.
        limit: String,
        /// The requested length.
        found: Duration,
    },
    /// The fault is allowed on no service, and on no connection between two services.
    #[error("expected a service, or connections such as app->db, that a {fault} may hit")]
    NoPlace {
        /// The kind of fault.
        fault: FaultKind,
    },
    /// The other faults leave no nodes for this fault.
    #[error(
        "expected room for {fault} next to the other faults: allow more time, shorter faults or fewer targets at once"
    )]
    NoRoom {
        /// The kind of fault.
        fault: FaultKind,
    },
}

impl ScheduleOptions {
    /// Returns the default options: any target, any shape, and the default pace.
    pub fn new(faults: &[FaultKind], roles: &[Role], nodes: usize, duration: Duration) -> Self {
        ScheduleOptions {
            faults: faults.to_vec(),
            roles: roles.to_vec(),
            nodes,
            duration,
            ..ScheduleOptions::default()
        }
    }

    /// Returns the time at which all faults are healed and the quiet time begins.
    pub fn end(&self) -> Duration {
        let duration = self.duration.as_millis() as u64;
        Duration::from_millis(duration.saturating_sub(self.quiet_ms()))
    }

    fn quiet_ms(&self) -> u64 {
        let default = (self.duration.as_millis() as u64 / 7).min(QUIET_MS_MAX);
        self.quiet.map_or(default, |quiet| quiet.as_millis() as u64)
    }

    /// Returns the earliest start of a fault. The cluster first elects a leader and serves a
    /// little.
    fn start_ms(&self) -> u64 {
        (self.duration.as_millis() as u64 / 10).min(START_MS_MAX)
    }

    /// Returns the length of a workload in which every kind of fault has its turns, and the cluster
    /// recovers from each.
    pub fn time_for_turns(&self) -> Duration {
        let fault_free = self.fault_free_ms();
        let kinds = self.kinds_in_turns();
        // Every kind gets as many turns as the kind that needs the most.
        let turns_per_kind = kinds.iter().map(|kind| self.turns_of(*kind)).max();
        let turns = turns_per_kind.unwrap_or(0) * kinds.len() as u64;
        // An upgrade restarts one node after the other, and each restart needs the time of a turn.
        // It runs alongside the other faults, so the longer of the two counts.
        let upgrades = usize::from(self.faults.contains(&FaultKind::Upgrade)) * self.nodes;
        Duration::from_millis(fault_free + turns.max(upgrades as u64) * self.whole_turn_ms())
    }

    /// Returns the total time before the first fault and after the last fault, in a long workload.
    pub(super) fn fault_free_ms(&self) -> u64 {
        START_MS_MAX + self.quiet_ms().max(QUIET_MS_MAX)
    }

    /// Returns whether the user has set the interval or the length of any fault.
    pub(super) fn has_pace(&self) -> bool {
        self.interval.is_some() || self.lasts.is_some() || !self.paces.is_empty()
    }

    /// Returns whether the user has set the length of this kind of fault.
    pub(crate) fn has_length(&self, fault: FaultKind) -> bool {
        let own = self
            .paces
            .get(&fault)
            .is_some_and(|(_, lasts)| lasts.is_some());
        own || self.lasts.is_some()
    }

    /// Returns whether the cluster recovers slowly, and the workload has room for a turn of each
    /// kind of fault.
    pub(super) fn has_turns(&self) -> bool {
        let window_ms = (self.end().as_millis() as u64).saturating_sub(self.start_ms());
        let window_per_kind = window_ms / self.kinds_in_turns().len().max(1) as u64;
        // The fault is a third of its turn on average, and its random length may be half of that.
        // So the shortest fault is a sixth of a turn. A quick cluster, whose `recovery` is 0, fails
        // this test.
        let shortest_useful_turn = 6 * LASTS_MS_MIN;
        !self.has_pace() && self.whole_turn_ms().min(window_per_kind) >= shortest_useful_turn
    }

    /// Returns the length of a turn: a third each for the fault, the recovery and normal service.
    fn whole_turn_ms(&self) -> u64 {
        3 * self.recovery.as_millis() as u64
    }

    /// Returns the requested kinds without those that always keep their own pace: upgrades, and
    /// requests to the cluster such as `membership`.
    fn kinds_in_turns(&self) -> BTreeSet<FaultKind> {
        let kinds = self.faults.iter().copied();
        kinds.filter(|kind| kind.takes_turns()).collect()
    }

    /// Returns the number of turns that a kind of fault needs to hit every node once, within
    /// limits.
    fn turns_of(&self, kind: FaultKind) -> u64 {
        let is_partition = kind.has_option(FaultOption::Shape);
        let nodes_per_turn = match is_partition {
            // A partition cuts off its smaller side, which has at most half of the nodes.
            true => self.nodes / 2,
            false => self.budget.of(kind).min(self.nodes),
        };
        let turns = self.nodes.div_ceil(nodes_per_turn.max(1)) as u64;
        turns.clamp(TURNS_MIN, TURNS_MAX)
    }
}

/// The window, mean interval and mean length for one kind of fault, all in milliseconds.
#[derive(Clone, Copy)]
pub(super) struct FaultPace {
    pub start: u64,
    pub end: u64,
    pub interval: u64,
    pub lasts: u64,
}

impl FaultPace {
    /// Computes the pace of a kind of fault. The user's values for this kind come first, then those
    /// for all kinds, and then the defaults. Fails if the window has no room for a fault, or if the
    /// user's values do not fit.
    pub fn new(kind: FaultKind, options: &ScheduleOptions) -> Result<Self, DrawError> {
        let (own_interval, own_lasts) = options.paces.get(&kind).copied().unwrap_or_default();
        let given_interval = own_interval.or(options.interval);
        let given_lasts = own_lasts.or(options.lasts);

        let ms = |span: Duration| span.as_millis() as u64;
        let duration = ms(options.duration);
        let start = options.start_ms();
        let (quiet, end) = (options.quiet_ms(), ms(options.end()));
        let shown = |ms| Seconds(Duration::from_millis(ms));
        if end < start + LASTS_MS_MIN {
            let least = shown(quiet + start + LASTS_MS_MIN);
            return Err(DrawError::Pace {
                what: "a load time",
                limit: format!("at least {least}, so that a fault fits"),
                found: options.duration,
            });
        }

        // Unless the user says otherwise, a fault takes at most half of its interval.
        let default_interval = (duration / 5).clamp(1_000, 10_000);
        let (interval, lasts) = match (given_interval.map(ms), given_lasts.map(ms)) {
            (Some(interval), lasts) => (interval, lasts.unwrap_or(interval / 2)),
            (None, Some(lasts)) => (default_interval.max(2 * lasts), lasts),
            (None, None) => (
                default_interval,
                (default_interval / 2).min((end - start) / 2),
            ),
        };

        // Faults on links must not overlap, since a partition would hide a delay, for example. With
        // three or more kinds of them, time gets scarce. So shorten those that only disturb the
        // traffic, such as `delay`, until one fault of each kind would fill half of the window.
        // Partitions keep their length, and so does any fault whose length the user has set.
        let on_links = options.faults.iter().filter(|kind| kind.is_on_links());
        let may_shorten = kind.treats_traffic() && given_lasts.is_none();
        let lasts = match on_links.count() as u64 {
            several @ 3.. if may_shorten => lasts.min((end - start) / (2 * several)),
            _ => lasts,
        };

        let refuse = |what, limit: String, found_ms| {
            let found = Duration::from_millis(found_ms);
            Err(DrawError::Pace { what, limit, found })
        };
        if given_lasts.is_some() && lasts > end - start {
            let limit = format!("at most {}", shown(end - start));
            return refuse("a mean fault duration", limit, lasts);
        }
        if interval <= lasts {
            let limit = format!("more than the mean fault duration, {}", shown(lasts));
            return refuse("a mean interval between faults", limit, interval);
        }

        Ok(FaultPace {
            start,
            end,
            interval,
            lasts,
        })
    }

    /// Chooses a random length for a fault: between half of the mean and one and a half times the
    /// mean.
    pub fn draw_lasts(&self, rng: &mut FaultRng) -> u64 {
        let drawn = rng.between(self.lasts / 2, self.lasts * 3 / 2);
        drawn.clamp(LASTS_MS_MIN, self.end - self.start)
    }
}
