//! Decides how the searches that a default check generates may grow, and which of them runs first.
//!
//! The recipe of a search is a *mix*: an *origin* to start from, plus *features*. A *direction*
//! widens a mix by one step. For example:
//!
//! ```text
//! origin      3 nodes in which nothing happens yet
//! features    a timeout, a write, a write
//! directions  a third write; a first crash; the setting pre-vote; staged disk writes
//! ```
//!
//! - A feature is a kind of event (a `Limit`), or a value of a setting. `Ingredients` lists a
//!   system's features.
//! - A *staged* disk write completes in a step of its own, and an *atomic* write at once.
//! - The origin is one of three: a minimal search, called a *base*; a predefined search; or a
//!   predefined search with the settings of the system's real servers, such as Zab's
//!   `check-quorum`.
//!
//! # Prices
//!
//! The search with the lowest *price* runs first. That is its expected number of states, but not
//! all states are worth the same. Most published bugs need a few writes, reads and timeouts, and at
//! most one fault. So each fault multiplies the price, and so does each event beyond the usual
//! number, which is 2 for writes. `factor_of` has these numbers. For 10,000 expected states:
//!
//! | added to a base | price |
//! |---|---|
//! | 2 writes | 10,000 |
//! | 3 writes | 10,000 × 4 |
//! | 2 writes, 1 crash | 10,000 × 3 |
//! | 2 writes, 1 crash, staged disk writes | 10,000 × 3 × 3 |
//!
//! That is the rule for bases that are derived from a system's default bounds, as is usual. A
//! system may instead *declare* its bases, as Raft does. It then has a simpler rule,
//! `THIRD_FEATURE_FACTOR`.

use super::Ingredients;
use super::mix::{Direction, Mix, Origin};
use super::sizes::Prediction;
use crate::definition::bounds::Limit;

/// The maximum number of added faults or operator requests of one kind. Three are enough for the
/// whole life of a member: it joins, becomes a voter, and leaves.
pub(super) const FAULTS_MAX: u8 = 3;

/// The maximum number of added events of each kind in [`WORK`]. Only a protocol with hardly any
/// states gets there.
const WORK_MAX: u8 = 6;

/// The maximum by which a search may raise its limit on the messages in flight. That limit exists
/// to keep the search small. If it is raised further, it hardly saves any states.
const IN_FLIGHT_RAISE_MAX: u8 = 2;

/// The events with which a system does its work.
const WORK: [Limit; 5] = [
    Limit::Operations,
    Limit::Reads,
    Limit::Timers,
    Limit::Elections,
    Limit::Ticks,
];

/// The only events that may be added to a predefined search. Each can disturb nearly any work of a
/// protocol.
const DISTURBANCES: [Limit; 3] = [Limit::Elections, Limit::Timers, Limit::Crashes];

/// The factors on the price for staged disk writes, and for a setting.
const STAGED_FACTOR: u64 = 3;
const SETTING_FACTOR: u64 = 6;

/// The factor for a search that `seems_idle`, and so will probably find no new states. For example,
/// "read + timeout + crash" seems idle if the read has hardly changed the number of states, both
/// when it was added to "timeout" and when it was added to "crash".
const IDLE_FACTOR: u64 = 16;

/// The percentage of `missing_kinds` that doubles a price.
///
/// A search can be large, and still exercise little of the protocol. More writes without any
/// election lead to many states, but never to a vote. So the prediction estimates which percentage
/// of the kinds of steps a search will lack. If another search from its origin took 50 kinds, and
/// this one is expected to take 40, it lacks 20 percent, and its price is multiplied by 4.
const MISSING_KINDS_TO_DOUBLE: u32 = 10;

/// The only factor in a system that declares its own bases. It applies to each distinct feature
/// after the second. Nearly all bugs that we planted in such systems needed only two features at
/// once. So they aim at covering all pairs first, also the pairs that the other factors would put
/// off. Their bases do real work already, and they have many features to combine.
const THIRD_FEATURE_FACTOR: u64 = 16;

impl Ingredients {
    /// The directions in which this mix may widen.
    pub(super) fn directions_from(&self, mix: &Mix) -> Vec<Direction> {
        let features = (0..self.features.len()).filter(|feature| self.may_add(mix, *feature));
        let mut directions: Vec<Direction> = features.map(Direction::Feature).collect();
        if mix.is_atomic && self.starts_with_atomic_writes(mix.origin) {
            directions.push(Direction::Staged);
        }
        directions
    }

    /// The directions in which this mix is already wider than its origin.
    pub(super) fn directions_to(&self, mix: &Mix) -> Vec<Direction> {
        let features = mix.counts().map(|(feature, _)| feature);
        let mut directions: Vec<Direction> = features.map(Direction::Feature).collect();
        if !mix.is_atomic && self.starts_with_atomic_writes(mix.origin) {
            directions.push(Direction::Staged);
        }
        directions
    }

    /// Returns whether searches from this origin start with atomic disk writes, which leave fewer
    /// states. Only bases do. But one or two nodes have so few states that they can afford
    /// staged writes from the start.
    pub(super) fn starts_with_atomic_writes(&self, origin: Origin) -> bool {
        matches!(origin, Origin::Base(index) if self.bases[index].profile.bounds.nodes > 2)
    }

    /// Returns whether the mix may get the feature at `index`, or one more of its events.
    fn may_add(&self, mix: &Mix, index: usize) -> bool {
        let feature = &self.features[index];
        let is_offered = match mix.origin {
            // 0 means that the base has no limit on the messages in flight, so none can be raised.
            Origin::Base(base) if feature.event == Some(Limit::InFlight) => {
                self.bases[base].profile.bounds.get(Limit::InFlight) > 0
            }
            Origin::Base(_) => true,
            Origin::Predefined(_) => DISTURBANCES.iter().any(|it| feature.name == it.name()),
            // This is a predefined search with the settings of real servers. Those settings are its
            // one widening.
            Origin::PredefinedAsInServers(_) => false,
        };
        let most = match feature.event {
            // A feature without an event is a setting, which is either on or off.
            None => 1,
            Some(Limit::InFlight) => IN_FLIGHT_RAISE_MAX,
            Some(limit) if WORK.contains(&limit) => WORK_MAX,
            Some(_) => FAULTS_MAX,
        };

        // Two features exclude each other if they give different values to one setting.
        let mut present = mix.features.iter();
        let is_excluded = present.any(|other| self.are_exclusive(*other, index));
        is_offered && mix.count_of(index) < most && !is_excluded
    }

    /// Returns the price of a search: its expected states, multiplied by the factors that apply.
    /// Cheaper searches run first.
    pub(super) fn price(&self, mix: &Mix, prediction: Prediction) -> u64 {
        let factors = match self.is_declared() {
            true => factors_with_declared_bases(mix),
            false => self.factors_with_derived_bases(mix, prediction),
        };
        factors
            .into_iter()
            .fold(prediction.states, u64::saturating_mul)
    }

    fn factors_with_derived_bases(&self, mix: &Mix, prediction: Prediction) -> Vec<u64> {
        let mut factors = Vec::new();
        for (index, count) in mix.counts() {
            factors.push(factor_of(self.features[index].event, count));
        }

        let is_staged = self.directions_to(mix).contains(&Direction::Staged);
        factors.extend(is_staged.then_some(STAGED_FACTOR));
        factors.extend(prediction.seems_idle.then_some(IDLE_FACTOR));
        factors.push(1 << (prediction.missing_kinds / MISSING_KINDS_TO_DOUBLE));
        factors
    }
}

fn factors_with_declared_bases(mix: &Mix) -> Vec<u64> {
    // `counts` has one item for each distinct feature.
    mix.counts().skip(2).map(|_| THIRD_FEATURE_FACTOR).collect()
}

/// The factor on the price for `count` events of one kind. An `event` of `None` is a setting.
fn factor_of(event: Option<Limit>, count: u8) -> u64 {
    // The number of events that is usual in published bugs, and the factor for each further event.
    let (usual, factor): (u8, u64) = match event {
        None => (0, SETTING_FACTOR),
        Some(Limit::Timers | Limit::Elections) => (3, 4),
        Some(Limit::Operations | Limit::Ticks) => (2, 4),
        Some(Limit::Reads) => (2, 8),
        Some(Limit::InFlight) => (1, 6),
        // These are the cheapest faults. A broken connection counts as one of them, because a
        // system with connections has no other way to lose a message.
        Some(Limit::Crashes | Limit::Breaks) => (0, 3),
        // A node that stops for good (a *halt*) looks like a slow one, which every search has. So a
        // halt shows no new violation of safety, and is the most expensive fault.
        Some(Limit::Halts) => (0, 24),
        Some(_) => (0, 6),
    };
    factor.pow(count.saturating_sub(usual).into())
}
