//! The settings, predefined searches and deadlines of `Accrual`, which suspects a peer whose
//! silence is unlikely, given the recent intervals between its heartbeats. *Phi* measures how
//! unlikely.

use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::NodeId;
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};

use super::pulse::{WATCHERS, pulse_config, pulse_deadlines};
use super::{LateProfile, is_among, setting_of, two_nodes};
use crate::model::{DELAY, Deadlines, Detector, PERIOD, STABLE_FROM, Timing};
use crate::{ACCRUAL_BUGS, Accrual, AccrualSettings, Config, PHI_MAX, Wrong};

settings! {
    THRESHOLD = "threshold", 10 in 4..=150:
        "phi above which a node is suspected, in tenths";
    WINDOW = "window", 2 in 1..=20:
        "number of recent heartbeat intervals that count";
    DEVIATION = "deviation", 3 in 0..=60:
        "lower limit for the standard deviation of the intervals";
    LONGEST = "longest", 4 in 1..=100:
        "silence above which a node is always suspected";
}

/// The setting `watchers` for the accrual detector. Each watcher remembers a window of recent
/// intervals between heartbeats, which multiplies the states. So fewer nodes watch by default.
const WATCHERS_OF_WINDOWS: Setting = Setting {
    default: 1,
    ..WATCHERS
};

impl Detector for Accrual {
    const ABOUT: &'static str = Accrual::ABOUT;

    fn profiles() -> Vec<Profile> {
        let late = LateProfile {
            ticks: 14,
            in_flight: 4,
            watching: (&WATCHERS_OF_WINDOWS, 1),
        };
        let silent = two_nodes::<Self>(15, &[(&DEVIATION, 6)]);
        vec![
            late.build::<Self>(),
            Profile::new("steady", two_nodes::<Self>(13, &[]))
                .finds("after equal intervals, the smallest delay is suspicious"),
            Profile::new("silent", silent.with(Limit::Halts, 1))
                .finds("after very different intervals, no silence is suspicious"),
        ]
    }

    fn settings() -> &'static [Setting] {
        &[
            PERIOD,
            DELAY,
            STABLE_FROM,
            WATCHERS_OF_WINDOWS,
            THRESHOLD,
            WINDOW,
            DEVIATION,
            LONGEST,
        ]
    }

    fn bugs() -> &'static [Bug] {
        ACCRUAL_BUGS
    }

    fn config(node: NodeId, bounds: &Bounds, bug: Option<Wrong>) -> Config<AccrualSettings> {
        let value_of = |setting| setting_of::<Self>(bounds, setting);
        let rule_settings = AccrualSettings {
            // The setting is in tenths, and the detector counts in thousandths.
            threshold: (100 * value_of(&THRESHOLD)).min(PHI_MAX - 1),
            window: value_of(&WINDOW) as usize,
            expected: value_of(&PERIOD),
            deviation_min: value_of(&DEVIATION),
            most: value_of(&LONGEST),
        };
        pulse_config::<Self, _>(node, bounds, bug, rule_settings)
    }

    fn promise(bounds: &Bounds) -> Deadlines {
        let longest_timeout = setting_of::<Self>(bounds, &LONGEST);
        let mistakes = 0;
        pulse_deadlines(
            Timing::from_bounds::<Self>(bounds),
            longest_timeout,
            mistakes,
        )
    }

    fn watches(bounds: &Bounds, node: NodeId) -> bool {
        is_among::<Self>(bounds, &WATCHERS, node)
    }

    fn draws() -> &'static [(&'static str, &'static [u8])] {
        &[
            ("stable-from", &[0, 0, 6, 20]),
            ("window", &[1, 2, 8]),
            ("deviation", &[3, 4]),
            ("longest", &[4, 9]),
        ]
    }
}
