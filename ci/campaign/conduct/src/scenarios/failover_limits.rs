//! Decides how long a script waits until the remaining nodes acknowledge a write.

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_plan::Plan;
use tribunal_scripts::scenarios::Layout;

/// The limits for a failover that the system does not promise. The first applies if its nodes
/// report a leader, and the second if nothing suggests that it has one.
const LIMIT_WITH_PROBE: Duration = Duration::from_secs(20);
const LIMIT_WITHOUT_PROBE: Duration = Duration::from_secs(4);

/// After a wait in vain, the limit for later waits of its kind is divided by this. They mostly fail
/// too.
const AFTER_MISS_DIVISOR: u32 = 4;

/// A kind of wait for a failover, with the index of its service in `Layout::services`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failover {
    /// A failover that a scenario needs in order to count.
    Required(usize),
    /// A failover that a correct system may refuse, which says nothing about its usual failovers.
    /// It gets half of the limit.
    Optional(usize),
}

/// Adapts the limits to the failovers that the run has seen and missed so far.
#[derive(Default)]
pub struct FailoverLimits {
    missed: BTreeSet<Failover>,
    longest: Duration,
}

impl FailoverLimits {
    pub fn add_success(&mut self, time: Duration) {
        self.longest = self.longest.max(time);
    }

    pub fn longest(&self) -> Option<Duration> {
        Some(self.longest).filter(|it| !it.is_zero())
    }

    pub fn add_miss(&mut self, failover: Failover) {
        self.missed.insert(failover);
    }

    pub fn limit(&self, failover: Failover, plan: &Plan, layout: &Layout) -> Duration {
        let (Failover::Required(position) | Failover::Optional(position)) = failover;
        let whole = whole_limit(position, plan, layout);
        let has_missed =
            self.missed.contains(&failover) || self.missed.contains(&Failover::Required(position));
        let least = match failover {
            Failover::Required(_) if layout.services[position].promises_failover() => whole,
            _ if has_missed => whole / AFTER_MISS_DIVISOR,
            Failover::Optional(_) => whole / 2,
            Failover::Required(_) => whole,
        };

        // Allow twice the longest failover so far, because a split vote can double the time of an
        // election.
        (2 * self.longest).clamp(least, whole)
    }
}

fn whole_limit(position: usize, plan: &Plan, layout: &Layout) -> Duration {
    let service = &layout.services[position];
    // Only the clients of a workload can hold a system to its promise.
    if service.promises_failover() && layout.has_workload {
        return plan.recovery_limit();
    }

    let usual = match service.leader {
        Some(_) => LIMIT_WITH_PROBE,
        None => LIMIT_WITHOUT_PROBE,
    };
    // Stay within the run's general deadline, unless the manifest allows a longer recovery.
    usual
        .min(plan.deadlines.service())
        .max(plan.system.promised_recovery())
}

#[cfg(test)]
mod tests {
    use tribunal_plan::testing::planned;

    use super::*;

    #[test]
    fn a_miss_shortens_later_waits_but_not_that_for_a_promised_failover() {
        let plan = planned("raft", 1);
        let seconds = |limits: &FailoverLimits| {
            [Failover::Required(0), Failover::Optional(0)]
                .map(|it| limits.limit(it, &plan, &plan.layout()).as_secs())
        };

        let mut limits = FailoverLimits::default();
        limits.add_miss(Failover::Optional(0));
        assert_eq!(seconds(&limits), [30, 7]);

        limits.add_success(Duration::from_secs(6));
        limits.add_miss(Failover::Required(0));
        assert_eq!(seconds(&limits), [30, 12]);
    }
}
