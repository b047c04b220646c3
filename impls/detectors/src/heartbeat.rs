//! The heartbeat detector: a peer is suspected after a timeout.
//!
//! An adaptive timeout grows with each false suspicion, so that these mistakes end whatever the
//! timing bounds are (Chandra and Toueg 1996, Figure 10).

use super::Wrong;
use super::pulse::{Config, Pulse, SuspicionRule};

/// One node of the heartbeat detector. `Pulse` sends the heartbeats and measures each peer's
/// silence, and `Timeout` decides whether a silence is too long.
pub type Heartbeat = Pulse<Timeout>;

impl Heartbeat {
    /// A description in one sentence.
    pub const ABOUT: &'static str = "heartbeat failure detector with fixed or adaptive timeouts \
                                     (Chandra and Toueg 1996, Figure 10)";
}

/// The settings, in units of the node's clock. A `Config` holds them in its field `patience`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// The initial timeout of each peer.
    pub first: u64,
    /// The time that each false suspicion adds; 0 for a fixed timeout.
    pub step: u64,
    /// The maximum timeout.
    pub most: u64,
}

// An adaptive timeout has no constructor: set the three fields directly.
impl Timeouts {
    /// A timeout that never changes.
    pub fn fixed(timeout: u64) -> Self {
        Timeouts {
            first: timeout,
            step: 0,
            most: timeout,
        }
    }
}

/// The timeout of one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timeout(pub u64);

impl SuspicionRule for Timeout {
    const NAME: &'static str = "heartbeat";
    type Settings = Timeouts;

    fn new(config: &Config<Timeouts>) -> Self {
        Timeout(config.patience.first)
    }

    fn is_over(&self, silence: u64, config: &Config<Timeouts>) -> bool {
        match config.breaks(Wrong::SuspectsAtTheTimeout) {
            true => silence >= self.0,
            false => silence > self.0,
        }
    }

    fn heard(&mut self, _: u64, config: &Config<Timeouts>) {
        if config.breaks(Wrong::TimeoutGrowsWithoutMistake) {
            self.0 += config.patience.step;
        }
    }

    fn was_mistaken(&mut self, config: &Config<Timeouts>) {
        let Timeouts { step, most, .. } = config.patience;
        if !config.breaks(Wrong::MistakeNotLearnt) {
            self.0 = self.0.saturating_add(step).min(most);
        }
    }
}
