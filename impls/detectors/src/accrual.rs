//! The φ accrual detector (Hayashibara, Défago, Yared and Katayama, SRDS 2004): a peer is suspected
//! once its silence is unlikely.
//!
//! The latest silences are treated as a sample of a normal distribution with mean μ and deviation
//! σ. The next sign of life comes after a silence longer than t with the likelihood
//! `P(t) = 1 - Φ((t - μ) / σ)`, and `φ(t) = -log10 P(t)` (§IV-B). A suspicion at φ = 1 is wrong
//! about once in ten times, and at φ = 3 about once in a thousand.
//!
//! φ is a whole number of thousandths from a table, so that it is the same on every host.

use std::collections::VecDeque;

use super::Wrong;
use super::pulse::{Config, Pulse, SuspicionRule};

/// One node of the accrual detector. `Pulse` sends the heartbeats and measures each peer's silence,
/// and `Window` decides whether a silence is too long.
pub type Accrual = Pulse<Window>;

impl Accrual {
    /// A description in one sentence.
    pub const ABOUT: &'static str = "phi accrual failure detector (Hayashibara, Defago, Yared and \
                                     Katayama 2004)";
}

/// The settings, which a `Config` holds in its field `patience`. Times are in units of the node's
/// clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AccrualSettings {
    /// The value of φ, in thousandths, above which a peer is suspected. It must be below
    /// [`PHI_MAX`].
    pub threshold: u64,
    /// The number of latest silences in the sample; at least 1.
    pub window: usize,
    /// The assumed length of a silence while there is no sample.
    pub expected: u64,
    /// The minimum deviation, without which the slightest delay of a regular peer is suspicious.
    pub deviation_min: u64,
    /// The length beyond which a silence is always suspicious. This bounds the time until a failure
    /// is noticed.
    pub most: u64,
}

/// The latest silences of a peer, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Window(VecDeque<u64>);

/// The scale of this file's fixed-point numbers, which are in thousandths. It stands for one
/// standard deviation, or for one unit of time.
const SIGMA: i128 = 1000;

/// φ in thousandths, for silences from 4 deviations below the mean to 8 above it, by quarters.
const PHI: [u16; 49] = [
    0, 0, 0, 0, 1, 1, 3, 5, 10, 18, 30, 48, 75, 112, 160, 223, 301, 397, 511, 645, 800, 976, 1175,
    1397, 1643, 1913, 2207, 2526, 2870, 3239, 3633, 4053, 4499, 4971, 5469, 5993, 6543, 7119, 7721,
    8350, 9006, 9688, 10396, 11131, 11893, 12681, 13496, 14338, 15206,
];
const PHI_FROM: i128 = -4 * SIGMA;
const PHI_STEP: i128 = SIGMA / 4;

/// The greatest φ in the table, in thousandths.
pub const PHI_MAX: u64 = PHI[PHI.len() - 1] as u64;

impl Window {
    /// φ of a silence, in thousandths.
    pub fn phi(&self, silence: u64, config: &Config<AccrualSettings>) -> u64 {
        let (mean, deviation) = self.mean_and_deviation(config);
        let late = i128::from(silence) * SIGMA - mean;
        if deviation == 0 {
            return if late > 0 { PHI_MAX } else { 0 };
        }
        phi(late * SIGMA / deviation)
    }

    /// Returns the mean and the standard deviation of the silences, both in thousandths.
    fn mean_and_deviation(&self, config: &Config<AccrualSettings>) -> (i128, i128) {
        let count = self.0.len().max(1) as i128;
        let silences = self.0.iter().map(|silence| i128::from(*silence));
        let squares: i128 = silences.clone().map(|silence| silence * silence).sum();
        let sum: i128 = silences.sum();
        let mean = match self.0.is_empty() {
            true => i128::from(config.patience.expected) * SIGMA,
            false => sum * SIGMA / count,
        };
        // This is the variance times `count` squared, which stays a whole number.
        let spread = count * squares - sum * sum;
        let deviation = (spread * SIGMA * SIGMA / (count * count)).isqrt();
        let least = match config.breaks(Wrong::DeviationWithoutFloor) {
            true => 0,
            false => i128::from(config.patience.deviation_min) * SIGMA,
        };
        (mean, deviation.max(least))
    }
}

/// Returns the longest silence that is not suspicious for a peer that was never heard. A seeded bug
/// does not count.
pub(crate) fn first_timeout(config: &Config<AccrualSettings>) -> u64 {
    let correct = Config {
        bug: None,
        ..config.clone()
    };
    let window = Window::new(&correct);

    // φ grows with the silence, so a binary search finds where it passes the threshold.
    let (mut least, mut most) = (0, correct.patience.most);
    while least < most {
        let middle = least + (most - least).div_ceil(2);
        if window.is_over(middle, &correct) {
            most = middle - 1;
        } else {
            least = middle;
        }
    }
    least
}

/// φ for this many thousandths of a deviation above the mean, interpolated in the table.
fn phi(deviations: i128) -> u64 {
    let last = PHI.len() as i128 - 1;
    let from = (deviations - PHI_FROM).clamp(0, last * PHI_STEP);
    let (place, rest) = (from / PHI_STEP, from % PHI_STEP);
    let at = |place: i128| i128::from(PHI[place.min(last) as usize]);
    let phi = at(place) + (at(place + 1) - at(place)) * rest / PHI_STEP;
    phi as u64
}

/// The cap on a recorded silence, which keeps the sum of squares from overflowing.
const SILENCE_MAX: u64 = 1 << 40;

impl SuspicionRule for Window {
    const NAME: &'static str = "accrual";
    type Settings = AccrualSettings;

    fn new(_: &Config<AccrualSettings>) -> Self {
        Window(VecDeque::new())
    }

    fn is_over(&self, silence: u64, config: &Config<AccrualSettings>) -> bool {
        let too_long = silence > config.patience.most && !config.breaks(Wrong::NoLongestSilence);
        too_long || self.phi(silence.min(SILENCE_MAX), config) > config.patience.threshold
    }

    fn heard(&mut self, silence: u64, config: &Config<AccrualSettings>) {
        self.0.push_back(silence.min(SILENCE_MAX));
        while self.0.len() > config.patience.window.max(1) {
            self.0.pop_front();
        }
    }

    /// Does nothing when a suspected peer is heard again. The peer may have failed and restarted,
    /// and such a silence says nothing about its normal behaviour.
    fn was_mistaken(&mut self, _: &Config<AccrualSettings>) {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use tribunal_machine::machine::NodeId;

    fn config(deviation_min: u64) -> Config<AccrualSettings> {
        let patience = AccrualSettings {
            threshold: 1000,
            window: 4,
            expected: 10,
            deviation_min,
            most: 1000,
        };
        Config::new(NodeId(1), [NodeId(1), NodeId(2)], patience)
    }

    fn window(silences: &[u64]) -> Window {
        Window(silences.iter().copied().collect())
    }

    /// The paper's formula: the density of the normal distribution, integrated
    /// from the silence on by Simpson's rule.
    fn formula(silence: f64, mean: f64, deviation: f64) -> f64 {
        let density = |t: f64| {
            let z = (t - mean) / deviation;
            (-z * z / 2.0).exp() / (deviation * std::f64::consts::TAU.sqrt())
        };
        let (steps, to) = (20_000, mean + 14.0 * deviation);
        let step = (to - silence) / f64::from(steps);
        let inner = (1..steps).map(|at| {
            let weight = if at % 2 == 1 { 4.0 } else { 2.0 };
            weight * density(silence + f64::from(at) * step)
        });
        let sum: f64 = density(silence) + inner.sum::<f64>() + density(to);
        -(sum * step / 3.0).log10()
    }

    #[test]
    fn phi_is_what_the_paper_says() {
        let config = config(0);
        let window = window(&[90, 110, 80, 120]);
        let (mean, deviation) = (100.0, 250f64.sqrt());
        for silence in 40..=220 {
            let phi = window.phi(silence, &config) as f64 / 1000.0;
            let expected = formula(silence as f64, mean, deviation);
            assert!((phi - expected).abs() < 0.01, "{silence}: {phi} {expected}");
        }
    }

    #[test]
    fn phi_grows_with_silence_and_ends_at_the_greatest() {
        let config = config(3);
        let window = window(&[10, 10, 10]);
        let phis: Vec<u64> = (0..60).map(|t| window.phi(t, &config)).collect();
        assert!(phis.is_sorted());
        assert_eq!(
            phis[10], 301,
            "half of all silences are longer than the mean"
        );
        assert_eq!(phis[59], PHI_MAX);
    }

    #[test]
    fn the_expected_silence_replaces_unknown_silences() {
        let config = config(2);
        assert_eq!(window(&[]).phi(10, &config), 301);
        assert_eq!(window(&[30]).phi(30, &config), 301);
    }

    #[test]
    fn the_first_timeout_follows_from_phi_unless_the_longest_silence_is_shorter() {
        // φ = 1 lies 1.28 deviations above the expected silence of 10.
        assert_eq!(first_timeout(&config(100)), 138);
        assert_eq!(first_timeout(&config(1000)), 1000);
    }

    #[test]
    fn only_the_latest_silences_are_looked_at() {
        let config = config(1);
        let mut window = window(&[]);
        (0..9).for_each(|silence| window.heard(silence, &config));
        assert_eq!(window.0, [5, 6, 7, 8]);
        window.heard(u64::MAX, &config);
        assert!(window.is_over(u64::MAX, &config));
    }
}
