//! Waits for the event that triggers a fault with `--after`. There are two kinds of events:
//!
//! - A state of the cluster, such as a new leader or a number of operations, is polled here.
//! - A trigger point, such as a call on files or a line of a log, is over in an instant. The code
//!   calls it a *moment*, and `moment.rs` waits for it.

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
        injection: &mut Injection<'_>,
        event: TriggerEvent,
        latest_start: Instant,
    ) -> Result<(), String> {
        let (id, plan, began) = (injection.report.id, injection.plan.clone(), Instant::now());
        let of_file = plan.file.iter().map(|file| format!(" of {file}"));
        let event_text: String = [event.to_string()].into_iter().chain(of_file).collect();
        let in_vain = match (event, &plan.targets) {
            (TriggerEvent::Log(pattern), targets @ Targets::Nodes(_)) => format!(
                "waited in vain for `{pattern}` in the log of {targets}; a fault watches only its targets, \
                 and the step `await log` any node"
            ),
            _ => format!("waited in vain until {event_text}"),
        };

        if event.is_moment() {
            // An `AimedFault` is a fault that waits for a trigger point.
            let fault = AimedFault {
                id,
                kind: injection.report.fault,
                event,
                plan: &plan,
                latest_start,
            };
            let Some(node) = self.await_moment(fault).await? else {
                injection.fact(MISSED_MOMENT, &*event_text);
                return Err(in_vain);
            };
            injection.moment = Some(self.describe_moment(fault, node, began));
        } else if !self.poll_event(event, id, latest_start).await {
            return Err(in_vain);
        }

        injection.fact("after", &*event_text);
        Ok(())
    }

    /// Adds the trigger point to a fault's report. If the fault took effect too `late` after that
    /// point, it has not really hit there, so the report leaves the point out.
    pub(super) fn report_moment(&self, injection: &mut Injection<'_>, late: Duration) {
        if let Some(moment) = injection.moment.take().filter(|_| late < LATE_MIN) {
            injection.fact(MOMENT, &*moment);
        }
    }

    /// Polls until an event has happened. Returns false at the deadline, or if the fault must heal.
    async fn poll_event(&self, event: TriggerEvent, id: u64, latest_start: Instant) -> bool {
        let mut first_leader = None;
        loop {
            let began = Instant::now();
            let (happened, pause) = match event {
                // The count is of all successful operations since the load began.
                TriggerEvent::Ok(count) => (self.cluster.served() >= count, COUNTER_POLL),
                TriggerEvent::Leader(who) => {
                    let leader = within(self.limits.leader, self.cluster.leader()).await;
                    let pause = poll_pause(LEADER_POLL, began.elapsed());
                    (is_awaited(who, &mut first_leader, leader.flatten()), pause)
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
            if !self.until(Instant::now() + pause).await {
                return false;
            }
        }
    }
}

/// Returns whether `current` is the awaited leader. `first_leader` remembers the first leader that
/// was seen, which never counts as new, even if no node led when the wait began.
fn is_awaited(
    who: AwaitedLeader,
    first_leader: &mut Option<Leader>,
    current: Option<Leader>,
) -> bool {
    current.is_some_and(|current| match who {
        AwaitedLeader::Node(node) => current.node == node,
        AwaitedLeader::New => *first_leader.get_or_insert(current) != current,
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
            let mut first_leader = None;
            let found = seen
                .iter()
                .any(|current| is_awaited(AwaitedLeader::New, &mut first_leader, *current));
            assert_eq!(found, new, "{seen:?}");
        }
        assert!(is_awaited(AwaitedLeader::Node(2), &mut None, leader(2, 1)));
        assert!(!is_awaited(AwaitedLeader::Node(2), &mut None, leader(1, 1)));
    }
}
