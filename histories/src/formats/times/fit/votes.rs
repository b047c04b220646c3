//! Tests if a ratio predicts how a client's gaps change. After a longer call, the client's next
//! call begins later by the same amount.
//!
//! Each pair of neighbouring gaps is a *vote* between a ratio and the next smaller one. Suppose
//! that the duration grows by 2, and the gap by 1,900. The ratio 1,000 predicts 2,000, and so wins
//! this vote against the ratio 1, which predicts 2.

use super::{Fit, GAPS_MIN};
use crate::formats::times::duration_unit::Ratio;

/// The margin of votes, in standard deviations of a fair coin, that rules out chance.
const DEVIATIONS: f64 = 3.5;

/// The numbers of votes that a ratio has won and lost against the next smaller ratio.
struct Votes {
    won: usize,
    lost: usize,
}

impl Fit {
    /// Returns true if this ratio predicts the gaps beyond all doubt.
    pub(in crate::formats::times) fn is_confirmed(&self, ratio: Ratio) -> bool {
        let Votes { won, lost } = self.votes(ratio);
        let is_unanimous = lost == 0 && won >= GAPS_MIN;
        let margin = won as f64 - lost as f64;
        let is_clear = is_unanimous || margin > DEVIATIONS * ((won + lost) as f64).sqrt();

        // A ratio that is too small wins its votes too. In the example above, 1 predicts 2, which
        // is closer to 1,900 than the prediction of 0.001. So the next larger ratio must clearly
        // fail.
        is_clear && self.fills_gaps(ratio) && self.is_refuted(ratio.next_larger())
    }

    /// Returns true if the gaps make this ratio more likely than not.
    pub(in crate::formats::times) fn is_favoured(&self, ratio: Ratio) -> bool {
        let Votes { won, lost } = self.votes(ratio);
        let has_majority = won > lost && won + lost >= GAPS_MIN;
        // Calls that nearly fill their gaps are unlikely to be chance, so a tied vote is then
        // enough.
        let are_clients_busy = self
            .share(ratio)
            .is_some_and(|it| (0.5..=1.0).contains(&it));
        has_majority || (are_clients_busy && won >= lost)
    }

    /// Returns true if a client's calls would overlap, or if the ratio wins less than a quarter of
    /// its votes.
    fn is_refuted(&self, ratio: Ratio) -> bool {
        let Votes { won, lost } = self.votes(ratio);
        self.has_overlaps(ratio) || lost > 3 * won
    }

    fn votes(&self, ratio: Ratio) -> Votes {
        let mut votes = Votes { won: 0, lost: 0 };
        for both in self.gaps.iter().flat_map(|it| it.windows(2)) {
            let gap_change = both[1].length - both[0].length;
            let duration_change = both[1].duration - both[0].duration;
            // A change below the clock's resolution shows nothing.
            if (duration_change * ratio.factor()).abs() < self.tick {
                continue;
            }

            let error = |guess: Ratio| (gap_change - duration_change * guess.factor()).abs();
            if error(ratio) < error(ratio.next_smaller()) {
                votes.won += 1;
            } else {
                votes.lost += 1;
            }
        }
        votes
    }
}
