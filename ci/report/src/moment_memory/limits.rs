//! Keeps a soak's memory below a few megabytes, even if all lines of a log differ.
//!
//! There are three limits: on the records of trigger points (*moments*), on the situations that
//! reach them, and on the targets of each situation. A night of etcd needs a fraction of each.

use std::cmp::Reverse;

use super::{MomentMemory, MomentRecord, MomentTarget, Situation};

const MOMENTS_MAX: usize = 1_500;
const SITUATIONS_MAX: usize = 100;
const TARGETS_MAX: usize = 150;

impl MomentMemory {
    /// Drops the least useful moments, targets and situations beyond the limits.
    pub fn forget_excess(&mut self) {
        self.limit_moments();

        let mut situations = std::mem::take(&mut self.situations);
        // Drop the targets whose records are gone. If too many remain, prefer those that can be
        // aimed at, then file operations (`is_on_file`), and then owned moments.
        let can_be_aimed_at = |it: &MomentTarget| {
            self.record_of(&it.moment)
                .is_some_and(MomentRecord::can_be_aimed_at)
        };
        for Situation { targets, .. } in &mut situations {
            targets.retain(|it| self.record_of(&it.moment).is_some());
            if targets.len() > TARGETS_MAX {
                targets.sort_by_key(|it| {
                    Reverse((can_be_aimed_at(it), it.moment.is_on_file(), it.is_own))
                });
                targets.truncate(TARGETS_MAX);
            }
        }

        // A situation is needed only as long as it is the way to reach some moment (`is_own`). If
        // too many remain, prefer the situations with the rarest moments that are still to be
        // tried.
        situations.retain(|it| it.targets.iter().any(|target| target.is_own));
        if situations.len() > SITUATIONS_MAX {
            situations.sort_by_cached_key(|it| self.fewest_occasions_left(it));
            situations.truncate(SITUATIONS_MAX);
        }
        self.situations = situations;
    }

    /// Keeps at most `MOMENTS_MAX` records. Prefers moments that have had a fault, then moments
    /// that can be aimed at, and then moments with a high `count`. A high count does not make a
    /// moment common: rarity is measured in `occasions`, and one occasion can repeat a line often.
    fn limit_moments(&mut self) {
        let worth = |it: &MomentRecord| (!it.tried.is_empty(), it.can_be_aimed_at(), it.count);
        self.moments.sort_by_key(|it| Reverse(worth(it)));
        self.moments.truncate(MOMENTS_MAX);
        // Restore the order that `position_of` relies on.
        self.moments
            .sort_by(|one, other| one.moment.cmp(&other.moment));
    }

    /// Returns the `occasions` of the rarest moment that is still to be tried in a situation, or
    /// `u64::MAX` if there is none. Such a moment is owned and can be aimed at, the situation still
    /// reaches it, and some kind of fault has not come at it yet.
    fn fewest_occasions_left(&self, situation: &Situation) -> u64 {
        let is_still_to_try = |it: &&MomentTarget| {
            let has_had_all_faults = !it.tried.is_empty() && it.tried.len() >= self.faults.len();
            it.is_own && it.is_reliable() && !has_had_all_faults
        };
        let to_try = situation.targets.iter().filter(is_still_to_try);
        let records = to_try.filter_map(|it| self.record_of(&it.moment));
        records
            .filter(|it| it.can_be_aimed_at())
            .map(|it| it.occasions)
            .min()
            .unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{add, lead_at, line};

    #[test]
    fn lines_that_all_differ_neither_fill_the_file_nor_displace_a_moment_that_repeats() {
        let mut memory = MomentMemory::new("mine".to_owned());
        add(&mut memory, &lead_at("n1"), &line("zone moved"), 2);
        for run in 0..2 * SITUATIONS_MAX {
            for number in 0..20 {
                let moment = line(&format!("said {run} {number}"));
                add(&mut memory, &lead_at(&format!("n{run}")), &moment, 1);
            }
        }
        memory.forget_excess();

        assert_eq!(memory.moments().len(), MOMENTS_MAX);
        assert!(memory.situations.len() <= SITUATIONS_MAX);
        let kept = memory.situation_mut(&lead_at("n1"));
        assert!(kept.target_mut(&line("zone moved")).is_some());
    }

    #[test]
    fn a_new_lead_to_one_rare_moment_displaces_one_with_many_usual_moments() {
        let mut memory = MomentMemory::new("mine".to_owned());
        for run in 0..SITUATIONS_MAX {
            for moment in [line("is up"), line("is ready")] {
                add(&mut memory, &lead_at(&format!("n{run}")), &moment, 2);
                memory.record_mut(&moment).occasions += 1;
            }
        }
        add(&mut memory, &lead_at("rare"), &line("got a snapshot"), 2);
        memory.forget_excess();

        assert_eq!(memory.situations.len(), SITUATIONS_MAX);
        assert!(memory.situations.iter().any(|it| it.lead.node == "rare"));
    }
}
