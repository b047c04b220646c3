//! Waits for the trigger point of a fault, which the code calls its *moment*: a call on files, or a
//! line of a log.
//!
//! With `kill n1 --after write:3`, for example, the harness intercepts the system calls of n1. It
//! counts the writes, and holds the third back, so that n1 is still blocked in it when the kill
//! comes. A log line cannot be held back, so its fault only follows quickly.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::NemesisCore;
use super::takeover::{TAKING_KINDS, Takeover};
use crate::disk::{AwaitedCalls, FaultyDisk, HeldCall};
use crate::inject::{call_filter, first};
use crate::schedule::services::nodes_named;
use crate::schedule::{FaultPlan, Targets, TriggerEvent};
use crate::vocabulary::{FaultKind, LogPattern, Node, node_name};

/// A node that returns after a fault often reaches a trigger point because it was away, for example
/// when it fetches a snapshot. So the report mentions that absence, unless it ended more than this
/// time before the wait for the trigger point began.
const ABSENCE_AGE_MAX: Duration = Duration::from_secs(1);

/// A period in which a fault kept a node away.
#[derive(Clone, Copy)]
pub(crate) struct Absence {
    pub lasted: Duration,
    pub ended: Instant,
}

/// A fault that waits for a trigger point.
#[derive(Clone, Copy)]
pub(super) struct AimedFault<'a> {
    pub id: u64,
    pub kind: FaultKind,
    pub event: TriggerEvent,
    pub plan: &'a FaultPlan,
    /// The deadline for the wait: the latest time at which the fault may still begin.
    pub latest_start: Instant,
}

impl NemesisCore {
    /// Returns the node that reached the trigger point, or `None` if no node did in time. If the
    /// trigger point is a call on files, that call stays held back for the fault.
    pub(super) async fn await_moment(&self, fault: AimedFault<'_>) -> Result<Option<Node>, String> {
        let nodes = self.watched_nodes(&fault.plan.targets)?;
        loop {
            let reached = match fault.event {
                TriggerEvent::Log(pattern) => self.await_line(pattern, &nodes, fault).await?,
                _ => self.await_call(&nodes, fault).await?,
            };

            // A fault *claims* its nodes, to keep other faults off them. Usually it waits until
            // earlier claims have ended. But the trigger point may come while another fault is
            // restarting the node, and would be long past after that wait. So a kill, shutdown,
            // power loss or pause takes the claim over right here. A target such as `leader` is
            // not resolved yet, so such a fault has no nodes to claim.
            let has_fixed_nodes = matches!(fault.plan.targets, Targets::Nodes(_) | Targets::All);
            let claims_at_once = has_fixed_nodes && TAKING_KINDS.contains(&fault.kind);
            if reached.is_none() || !claims_at_once {
                return Ok(reached);
            }
            let takeover = self.take_over(fault.id, fault.kind, &nodes).await;
            if takeover != Takeover::Forestalled {
                return Ok(reached);
            }

            // Another fault waited for the same trigger point, and came first. Let the call go on,
            // by dropping its guard, and wait for the next occurrence.
            let held = self.lock().blocked_calls.remove(&fault.id);
            drop(held);
        }
    }

    /// Returns the nodes whose calls or logs can trigger a fault with these targets.
    fn watched_nodes(&self, targets: &Targets) -> Result<Vec<Node>, String> {
        Ok(match targets {
            Targets::Nodes(nodes) => nodes.clone(),
            Targets::LeaderOf(service) | Targets::RollingOf(service) => nodes_named(service)?,
            // A fault on connections such as `app->db` watches the service that responds.
            Targets::Edge(edge) => {
                let (_callers, callees) = edge.ends()?;
                callees
            }
            Targets::All | Targets::Rolling | Targets::Role(_) => self.cluster.nodes(),
        })
    }

    async fn await_line(
        &self,
        pattern: LogPattern,
        nodes: &[Node],
        fault: AimedFault<'_>,
    ) -> Result<Option<Node>, String> {
        tokio::select! {
            node = self.cluster.await_log_line(nodes, pattern) => node.map(Some),
            _ = self.until(fault.latest_start) => Ok(None),
        }
    }

    /// Waits until one of `nodes` makes the awaited call on its files, and returns that node. The
    /// call stays held back in `blocked_calls`. Returns `None` if the deadline passes.
    async fn await_call(
        &self,
        nodes: &[Node],
        fault: AimedFault<'_>,
    ) -> Result<Option<Node>, String> {
        let with_disk = |node: &Node| Some((*node, self.cluster.processes().disk(*node)?));
        let (nodes, disks): (Vec<Node>, Vec<Arc<FaultyDisk>>) =
            nodes.iter().filter_map(with_disk).unzip();
        // For `--after write:3`, `action` is the write and `count` is 3.
        let Some((action, count)) = fault.event.at_action().filter(|_| !disks.is_empty()) else {
            return Err("the harness cannot intercept the syncs of nodes".to_owned());
        };

        // With `--since`, the fault counts its calls only after another call, the *precursor*, such
        // as the creation of a snapshot. Hold the precursor back until the count has begun, so that
        // the very next call is not missed.
        let mut precursors = Vec::new();
        if let Some((action, file)) = &fault.plan.since {
            let calls = AwaitedCalls::OnNames(*action, Some(file.clone()));
            precursors.extend(disks.iter().map(|disk| disk.hold(calls.clone(), 1)));
            if self.await_any(&precursors, fault).await.is_none() {
                return Ok(None);
            }
        }

        // `at_call` is `Some` only for a write or a sync, which act on a file's data. A creation,
        // rename or deletion acts on the names in a folder.
        let calls = match fault.event.at_call() {
            Some((call, _)) => AwaitedCalls::OnData(call_filter(fault.plan, call)),
            None => AwaitedCalls::OnNames(action, fault.plan.file.clone()),
        };
        let mut held = Vec::from_iter(disks.iter().map(|disk| disk.hold(calls.clone(), count)));
        drop(precursors);

        let Some(position) = self.await_any(&held, fault).await else {
            return Ok(None);
        };
        self.lock()
            .blocked_calls
            .insert(fault.id, held.swap_remove(position));
        Ok(Some(nodes[position]))
    }

    /// Returns the position of the first of these calls to arrive, or `None` if none does in time.
    async fn await_any(&self, calls: &[HeldCall], fault: AimedFault<'_>) -> Option<usize> {
        tokio::select! {
            (position, ()) = first(calls.iter().map(HeldCall::reached)) => Some(position),
            _ = self.until(fault.latest_start) => None,
        }
    }

    /// Describes the trigger point, as in `at its first write to wal/*, after 20 s away`.
    pub(super) fn describe_moment(
        &self,
        fault: AimedFault<'_>,
        node: Node,
        wait_began: Instant,
    ) -> String {
        let owner = match &fault.plan.targets {
            Targets::Nodes(nodes) if nodes == &[node] => "its".to_owned(),
            _ => format!("{}'s", node_name(node)),
        };
        let files = fault.plan.file.as_ref().map(|pattern| pattern.as_str());
        let mut words = match (fault.event, fault.event.at_action()) {
            (_, Some((action, count))) => {
                format!("at {owner} {} {}", ordinal(count), action.describe(files))
            }
            (TriggerEvent::Log(pattern), _) => format!("at {owner} log line `{pattern}`"),
            (event, None) => format!("when {event}"),
        };
        if let Some((action, file)) = &fault.plan.since {
            words += &format!(" since the {}", action.describe(Some(file.as_str())));
        }

        let absence = self.lock().absences.get(&node).copied();
        if let Some(absence) = absence.filter(|it| it.ended + ABSENCE_AGE_MAX >= wait_began) {
            let seconds = absence.lasted.as_secs_f64();
            // Show a decimal only if the number rounds to less than 10.
            let decimals = usize::from(seconds < 9.95);
            words += &format!(", after {seconds:.decimals$} s away");
        }
        words
    }
}

fn ordinal(number: u64) -> String {
    let suffix = match (number % 10, number % 100) {
        _ if number == 1 => return "first".to_owned(),
        (_, 11..=13) => "th",
        (1, _) => "st",
        (2, _) => "nd",
        (3, _) => "rd",
        _ => "th",
    };
    format!("{number}{suffix}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_counted_in_english() {
        let words = [1, 2, 3, 11, 21, 40, 112].map(ordinal);
        assert_eq!(words.join(" "), "first 2nd 3rd 11th 21st 40th 112th");
    }
}
