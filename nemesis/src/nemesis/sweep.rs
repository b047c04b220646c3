//! The *sweep* at the end of a run undoes everything that the faults' own heals have left, as a
//! last resort. For example, it restarts a node whose restart has failed after a kill.
//!
//! 1. Heal the network, every node and the membership, whichever fault has affected them.
//! 2. Give each fault without a verified heal a second heal, if its kind has one, and update its
//!    report.

use std::collections::BTreeMap;

use super::NemesisCore;
use crate::faults::injection;
use crate::inject::{Injection, join_all};
use crate::process::ProcessState;
use crate::report::{FaultReport, Outcome};
use crate::vocabulary::{Edge, Node, node_name};

impl NemesisCore {
    /// Runs the sweep, and returns a description of each problem that remains.
    pub(super) async fn sweep(&self) -> Vec<String> {
        self.cluster.network().heal_all();
        let nodes = self.cluster.nodes();
        let swept = join_all(nodes.into_iter().map(|node| self.sweep_node(node))).await;
        let mut node_problems: BTreeMap<Node, String> = swept.into_iter().flatten().collect();
        node_problems.extend(self.sweep_members().await);
        let describe = |(node, why): (&Node, _)| format!("{}: {why}", node_name(*node));
        let mut problems: Vec<String> = node_problems.iter().map(describe).collect();

        for report in self.unhealed() {
            let mut hit = self.cluster.nodes();
            hit.retain(|node| report.targets.contains(&node_name(*node)));
            let mut it = Injection::from_report(self, report);
            let second_heal = injection::heal_again(&mut it, &hit).await;
            let is_healed = match second_heal {
                Some(has_succeeded) => has_succeeded,
                // This kind has no second heal, so it counts as healed if its nodes are well. If
                // they are not, `problems` already says so.
                None => hit.iter().all(|node| !node_problems.contains_key(node)),
            };
            if is_healed {
                it.because("healed only at the end, with everything else");
                it.set_healed(true);
                self.announce(&it.report, Edge::End);
            } else if second_heal == Some(false) {
                let FaultReport { id, fault, .. } = it.report;
                let reason = it.report.reason.unwrap_or_default();
                problems.push(format!("fault {id} ({fault}): {reason}"));
            }
        }
        problems
    }

    /// Returns the faults that were installed and ended without a verified heal.
    fn unhealed(&self) -> Vec<FaultReport> {
        let state = self.lock();
        let stuck = |report: &&FaultReport| {
            report.outcome != Outcome::Skipped && !report.healed && !state.open.contains(&report.id)
        };
        state.reports.values().filter(stuck).cloned().collect()
    }

    /// Heals a node's disk and clock, and resumes or restarts the node. Returns the problem if that
    /// fails.
    async fn sweep_node(&self, node: Node) -> Option<(Node, String)> {
        let processes = self.cluster.processes();
        let killed = self.lock().killed.contains(&node);
        if let Some(disk) = processes.disk(node) {
            disk.heal();
        }
        let clock = processes.clock(node);
        let clock = clock.map_or(Ok(()), |clock| clock.set(None));
        let swept = match processes.state(node) {
            ProcessState::Stopped { .. } => self.timed(processes.resume(node)).await.map(drop),
            ProcessState::Exited { .. } | ProcessState::Running { .. } if killed => {
                self.restart_node(node).await.map(drop)
            }
            _ => Ok(()),
        };
        let clock = clock.map_err(|error| format!("its clock could not be set: {error}"));
        swept.and(clock).err().map(|why| (node, why))
    }
}
