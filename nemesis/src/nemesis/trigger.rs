//! Waits for the event that triggers a fault, such as a new leader, a number of operations or a
//! call on files.

use std::time::{Duration, Instant};

use super::moment::AimedFault;
use super::roles::{LEADER_POLL, poll_pause};
use super::{LATE_MIN, NemesisCore};
use crate::cluster::Leader;
use crate::inject::{Injection, within};
use crate::report::{MISSED_MOMENT, MOMENT};
use crate::schedule::{AwaitedLeader, Targets, TriggerEvent};

/// The time between two checks of fast counters. A check is late by at most a few operations.
const COUNTER_POLL: Duration = Duration::from_millis(2);

impl NemesisCore {
    /// Waits for an event until the deadline `latest_start`, and adds it to the fault's report.
    /// Returns an error if the event did not happen.
    pub(super) async fn await_event(
        &self,
        it: &mut Injection<'_>,
        event: TriggerEvent,
        latest_start: Instant,
    ) -> Result<(), String> {
        let (id, plan, began) = (it.report.id, it.plan.clone(), Instant::now());
        let of = plan.file.iter().map(|file| format!(" of {file}"));
        let after: String = [event.to_string()].into_iter().chain(of).collect();
        let in_vain = match (event, &plan.targets) {
            (TriggerEvent::Log(pattern), targets @ Targets::Nodes(_)) => format!(
                "waited in vain for `{pattern}` in the log of {targets}; a fault watches only its targets, \
                 and the step `await log` any node"
            ),
            _ => format!("waited in vain until {after}"),
        };

        // A *moment* is a trigger point: a call on files, or a line of a log. An `AimedFault` is a
        // fault that waits for one.
        if event.is_moment() {
            let fault = AimedFault {
                id,
                kind: it.report.fault,
                event,
                plan: &plan,
                last_call: latest_start,
            };
            let Some(node) = self.await_moment(fault).await? else {
                it.fact(MISSED_MOMENT, &*after);
                return Err(in_vain);
            };
            it.moment = Some(self.describe_moment(fault, node, began));
        } else if !self.poll_event(event, id, latest_start).await {
            return Err(in_vain);
        }

        it.fact("after", &*after);
        Ok(())
    }

    /// Reports the trigger point of a fault, unless the fault is so `late` that the point has
    /// passed.
    pub(super) fn report_moment(&self, it: &mut Injection<'_>, late: Duration) {
        if let Some(moment) = it.moment.take().filter(|_| late < LATE_MIN) {
            it.fact(MOMENT, &*moment);
        }
    }

    async fn poll_event(&self, event: TriggerEvent, id: u64, latest_start: Instant) -> bool {
        let mut before = None;
        loop {
            let began = Instant::now();
            let (happened, again) = match event {
                // The count is of all successful operations since the load began.
                TriggerEvent::Ok(count) => (self.cluster.served() >= count, COUNTER_POLL),
                TriggerEvent::Leader(who) => {
                    let leader = within(self.limits.leader, self.cluster.leader()).await;
                    let again = poll_pause(LEADER_POLL, began.elapsed());
                    (is_awaited(who, &mut before, leader.flatten()), again)
                }
                // The roles are leader, coordinator and prepared. The id only breaks ties between
                // nodes.
                TriggerEvent::Role(role) => {
                    let holder = within(self.limits.leader, self.role_holder(role, id)).await;
                    (holder.flatten().is_some(), COUNTER_POLL)
                }
                // Trigger points are awaited, not polled.
                _ => return false,
            };
            if happened || Instant::now() >= latest_start {
                return happened;
            }
            if !self.until(Instant::now() + again).await {
                return false;
            }
        }
    }
}

/// Returns whether `now` is the awaited leader. `before` remembers the first leader that was seen,
/// which never counts as new, even if no node led when the wait began.
fn is_awaited(who: AwaitedLeader, before: &mut Option<Leader>, now: Option<Leader>) -> bool {
    now.is_some_and(|now| match who {
        AwaitedLeader::Node(node) => now.node == node,
        AwaitedLeader::New => *before.get_or_insert(now) != now,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_leader_is_another_one_or_the_same_in_another_term() {
        let leader = |node, epoch| Some(Leader { node, epoch });
        for (seen, new) in [
            (vec![leader(1, 1), None, leader(1, 1)], false),
            (vec![leader(1, 1), None, leader(1, 2)], true),
            (vec![None, leader(1, 0), leader(2, 0)], true),
        ] {
            let mut before = None;
            let found = seen
                .iter()
                .any(|now| is_awaited(AwaitedLeader::New, &mut before, *now));
            assert_eq!(found, new, "{seen:?}");
        }
        assert!(is_awaited(AwaitedLeader::Node(2), &mut None, leader(2, 1)));
        assert!(!is_awaited(AwaitedLeader::Node(2), &mut None, leader(1, 1)));
    }
}
