//! The settings, predefined searches and deadlines of `Heartbeat`, which suspects a peer whose
//! heartbeats stop for longer than a timeout. The timeout may grow after each false suspicion.

use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::NodeId;
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};

use super::pulse::{WATCHERS, pulse_config, pulse_deadlines};
use super::{LateProfile, PLENTY_OF_TIMERS, TIMEOUT, is_among, setting_of, two_nodes};
use crate::model::{DELAY, Deadlines, Detector, PERIOD, STABLE_FROM, Timing};
use crate::{Config, HEARTBEAT_BUGS, Heartbeat, Timeouts, Wrong};

settings! {
    STEP = "step", 0 in 0..=20:
        "by how much each false suspicion extends the timeout; 0 for fixed timeouts";
    MOST = "most", 0 in 0..=100:
        "longest timeout; 0 for the same as the first";
}

fn timeouts(bounds: &Bounds) -> Timeouts {
    let value_of = |setting| setting_of::<Heartbeat>(bounds, setting);
    let first = value_of(&TIMEOUT);
    match value_of(&STEP) {
        0 => Timeouts::fixed(first),
        step => Timeouts {
            first,
            step,
            most: value_of(&MOST).max(first),
        },
    }
}

impl Detector for Heartbeat {
    const ABOUT: &'static str = Heartbeat::ABOUT;

    fn default_bounds() -> Bounds {
        Bounds::of(3)
            .with(Limit::Timers, PLENTY_OF_TIMERS)
            .with(Limit::Ticks, 12)
            .with(Limit::Halts, 1)
    }

    fn profiles() -> Vec<Profile> {
        let late = LateProfile {
            ticks: 14,
            in_flight: 4,
            watching: (&WATCHERS, 2),
        };
        let learning = two_nodes::<Self>(30, &[(&TIMEOUT, 2), (&STEP, 1), (&MOST, 3)]);
        let patient = two_nodes::<Self>(30, &[(&STEP, 1), (&MOST, 3)]);
        let restart = two_nodes::<Self>(24, &[]).with(Limit::Crashes, 1);
        vec![
            late.build::<Self>(),
            Profile::new("learning", learning)
                .judging("Eventual Strong Accuracy")
                .finds("a timeout that is too short never grows"),
            Profile::new("patient", patient.with(Limit::Halts, 1))
                .finds("a timeout grows without a false suspicion"),
            Profile::new("restart", restart.with(Limit::Halts, 1))
                .finds("a node that never sent a heartbeat is never suspected"),
        ]
    }

    fn settings() -> &'static [Setting] {
        &[PERIOD, DELAY, STABLE_FROM, WATCHERS, TIMEOUT, STEP, MOST]
    }

    fn bugs() -> &'static [Bug] {
        HEARTBEAT_BUGS
    }

    fn config(node: NodeId, bounds: &Bounds, bug: Option<Wrong>) -> Config<Timeouts> {
        pulse_config::<Self, _>(node, bounds, bug, timeouts(bounds))
    }

    fn promise(bounds: &Bounds) -> Deadlines {
        let timing = Timing::from_bounds::<Self>(bounds);
        let Timeouts { first, step, most } = timeouts(bounds);
        // Each false suspicion extends the timeout by `step`. If it begins at 2, a running peer can
        // be silent for 5, and `step` is 1, that takes three mistakes.
        let shortfall = timing.longest_silence().min(most).saturating_sub(first);
        pulse_deadlines(timing, most, shortfall.div_ceil(step.max(1)))
    }

    fn watches(bounds: &Bounds, node: NodeId) -> bool {
        is_among::<Self>(bounds, &WATCHERS, node)
    }

    /// Returns the values of settings that a simulation chooses from at random. A repeated value is
    /// more likely.
    fn draws() -> &'static [(&'static str, &'static [u8])] {
        &[
            ("stable-from", &[0, 0, 6, 20]),
            ("period", &[1, 1, 2]),
            ("delay", &[0, 1, 2]),
            ("timeout", &[5, 6]),
        ]
    }
}
