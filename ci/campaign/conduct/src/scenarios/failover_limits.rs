//! How long a script waits until the nodes that are left acknowledge a write.

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_plan::Plan;
use tribunal_scripts::scenarios::Layout;

/// How long a failover may take that the system does not promise: if its nodes report a leader, and if
/// nothing suggests that it has any.
const LIMIT_WITH_PROBE: Duration = Duration::from_secs(20);
const LIMIT_WITHOUT_PROBE: Duration = Duration::from_secs(4);

/// After a wait in vain, the next ones of its kind get this part of the limit. They mostly fail, too.
const AFTER_MISS_DIVISOR: u32 = 4;

/// A kind of wait at the service with this position.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failover {
    /// The goal of a scenario.
    Required(usize),
    /// A correct system may refuse it, and that says nothing about its usual failovers. It gets half
    /// of the limit.
    Optional(usize),
}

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

        // A split vote can double the time of an election.
        (2 * self.longest).clamp(least, whole)
    }
}

fn whole_limit(position: usize, plan: &Plan, layout: &Layout) -> Duration {
    let service = &layout.services[position];
    if service.promises_failover() && layout.has_workload {
        return plan.recovery_limit();
    }

    let usual = match service.leader {
        Some(_) => LIMIT_WITH_PROBE,
        None => LIMIT_WITHOUT_PROBE,
    };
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
