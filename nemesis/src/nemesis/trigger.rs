//! Waits for the event of a fault.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::NemesisCore;
use super::roles::{LEADER_POLL, poll_pause};
use crate::cluster::Leader;
use crate::disk::{FaultyDisk, HeldCall};
use crate::inject::{call_filter, first, within};
use crate::schedule::services::nodes_named;
use crate::schedule::{AwaitedLeader, FaultPlan, Targets, TriggerEvent};

/// The time between two checks of fast counters. It misses at most a few operations.
const COUNTER_POLL: Duration = Duration::from_millis(2);

impl NemesisCore {
    /// Waits for an event until the last call, and returns whether it happened. If the event is a
    /// call on files, the fault then holds that call back.
    pub(super) async fn await_event(
        &self,
        event: TriggerEvent,
        id: u64,
        plan: &FaultPlan,
        last_call: Instant,
    ) -> Result<bool, String> {
        let Some((call, count)) = event.at_call() else {
            return Ok(self.poll_event(event, id, last_call).await);
        };

        let nodes = match &plan.targets {
            Targets::Nodes(nodes) => nodes.clone(),
            Targets::LeaderOf(service) | Targets::RollingOf(service) => nodes_named(service)?,
            Targets::Edge(edge) => edge.ends()?.1,
            Targets::All | Targets::Rolling | Targets::Role(_) => self.cluster.nodes(),
        };
        let processes = self.cluster.processes();
        let disks = nodes.iter().filter_map(|it| processes.disk(*it));
        let disks: Vec<Arc<FaultyDisk>> = disks.collect();

        let calls = call_filter(plan, call);
        let hold = move || {
            let hold = |disk: &Arc<FaultyDisk>| disk.hold(calls.clone(), count);
            disks.iter().map(hold).collect()
        };
        let held = tokio::task::spawn_blocking(hold).await;
        let mut held: Vec<HeldCall> = held.map_err(|error| error.to_string())?;
        if held.is_empty() {
            return Err("the harness cannot intercept the syncs of nodes".to_owned());
        }

        let (place, ()) = tokio::select! {
            reached = first(held.iter().map(HeldCall::reached)) => reached,
            _ = self.until(last_call) => return Ok(false),
        };
        self.lock().held.insert(id, held.swap_remove(place));
        Ok(true)
    }

    async fn poll_event(&self, event: TriggerEvent, id: u64, last_call: Instant) -> bool {
        let mut before = None;
        loop {
            let began = Instant::now();
            let (happened, again) = match event {
                TriggerEvent::Ok(count) => (self.cluster.served() >= count, COUNTER_POLL),
                TriggerEvent::Leader(who) => {
                    let leader = within(self.limits.leader, self.cluster.leader()).await;
                    let again = poll_pause(LEADER_POLL, began.elapsed());
                    (is_awaited(who, &mut before, leader.flatten()), again)
                }
                TriggerEvent::Role(role) => {
                    let holder = within(self.limits.leader, self.role_holder(role, id)).await;
                    (holder.flatten().is_some(), COUNTER_POLL)
                }
                TriggerEvent::Sync(_) | TriggerEvent::Write(_) => (false, COUNTER_POLL),
            };
            if happened || Instant::now() >= last_call {
                return happened;
            }
            if !self.until(Instant::now() + again).await {
                return false;
            }
        }
    }
}

/// Whether the awaited leader leads. `before` is the first leader that was seen.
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
