use std::fmt::{self, Debug, Display};

use serde::{Deserialize, Serialize};

/// The number of a leader that a quorum has promised to follow; 0 before the first.
pub type Epoch = u32;

/// The id of a transaction. Ids are ordered by the epoch of the leader, then by the leader's
/// counter (Junqueira et al., §III-C). Shown as `2.5`; `0.0` is before the first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Zxid {
    /// The epoch of the leader that proposed the transaction.
    pub epoch: Epoch,
    /// The number of the leader's proposal, from 1.
    pub counter: u32,
}

impl Zxid {
    /// The id as a plain number with the same order.
    pub fn number(self) -> u64 {
        u64::from(self.epoch) << u32::BITS | u64::from(self.counter)
    }

    /// The zxid with this number.
    pub fn numbered(number: u64) -> Self {
        Zxid {
            epoch: (number >> u32::BITS) as Epoch,
            counter: number as u32,
        }
    }
}

impl Display for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch, self.counter)
    }
}

impl Debug for Zxid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zxids_and_their_numbers_have_the_same_order() {
        let zxid = |epoch, counter| Zxid { epoch, counter };
        let ordered = [zxid(0, 0), zxid(1, 1), zxid(1, u32::MAX), zxid(2, 0)];
        assert!(ordered.is_sorted());
        assert!(ordered.map(Zxid::number).is_sorted());
        assert_eq!(ordered.map(|zxid| Zxid::numbered(zxid.number())), ordered);
    }
}
