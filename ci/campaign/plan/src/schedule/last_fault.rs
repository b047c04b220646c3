//! Chooses the *last fault* of a random schedule, that of the scenario `minority-down`. This fault
//! keeps a minority of one service's nodes away at the end of the load. The other nodes, the
//! *survivors*, must still serve.
//!
//! Only a kill, a pause or a partition can be the last fault, because each lasts until the heal.

use tribunal_adapter::Extent;
use tribunal_nemesis::schedule::{LastFault, Targets};
use tribunal_nemesis::{FaultKind, Node};
use tribunal_scripts::scenarios::{Obstacle, ServiceLayout};
use tribunal_workload::Judge;

use crate::Plan;
use crate::faults::FaultPlan;
use crate::system::SystemPlan;

/// The size of the smallest cluster that has a minority.
const CLUSTER_MIN: usize = 3;

impl Plan {
    /// Returns the last fault, or the reason why the run has none.
    pub fn minority_fault(&self) -> Result<LastFault, Obstacle> {
        let Some(last) = self.faults.draw_last_fault(&self.system, self.seed) else {
            return Err(self.explain_missing_last_fault());
        };
        self.require_checkable_survival()?;
        Ok(last)
    }

    /// Returns the most basic reason why no last fault could be drawn.
    fn explain_missing_last_fault(&self) -> Obstacle {
        let layout = self.layout();
        if let Err(too_small) = layout.clusters(CLUSTER_MIN) {
            return too_small;
        }
        if layout.services.iter().all(|it| !it.promises_failover()) {
            return Obstacle::Needs("`contract.serves-without`");
        }
        // The run or the contract lacks all three kinds. One kind is enough, so the message names
        // only the pause.
        layout.obstacle_for(FaultKind::Pause)
    }

    /// Returns whether the system promises to serve without any one node of a service, and the run
    /// can check that promise.
    pub fn promises_failover_of(&self, service: &ServiceLayout) -> bool {
        let can_spare = |node: &Node| self.system.serves_without(&[*node]);
        service.nodes.iter().all(can_spare) && self.require_checkable_survival().is_ok()
    }

    /// Fails, with the reason, if this run cannot hold the survivors of a fault to the promise that
    /// they serve.
    pub(crate) fn require_checkable_survival(&self) -> Result<(), Obstacle> {
        // Neither a test of failure detectors nor the user's tests have clients that show whether a
        // node serves.
        if matches!(self.checks.judge, Judge::Detection | Judge::Tests) {
            return Err(Obstacle::WORKLOAD);
        }
        // `--set` may change the quorums of a built-in protocol, so its promise is unknown then. A
        // manifest's contract holds for all its settings.
        if self.system.info.is_built_in() && !self.system.set.is_empty() {
            return Err(Obstacle::Needs("a run without --set"));
        }
        Ok(())
    }
}

impl FaultPlan {
    /// Chooses the last fault, in one of the services that must serve without some nodes.
    pub fn draw_last_fault(&self, system: &SystemPlan, seed: u64) -> Option<LastFault> {
        let mut candidates = Vec::new();
        for (service, service_plan) in system.services_alone() {
            candidates.extend(
                self.draw_last_fault_within(&service_plan, seed)
                    .map(|within| {
                        // Translate the service's own node numbers into those of the whole system.
                        let nodes = within.nodes().iter().filter_map(|it| service.node_at(*it));
                        LastFault {
                            fault: within.fault,
                            targets: Targets::Nodes(nodes.collect()),
                        }
                    }),
            );
        }
        candidates.retain(|last| system.must_serve(last));

        // The seed selects one of the services. The remainder is `None` if there is no candidate.
        let index = seed.checked_rem(candidates.len() as u64)?;
        Some(candidates.swap_remove(index as usize))
    }

    /// Chooses a last fault for one service, which `system` describes. The fault hits as many nodes
    /// as possible, as long as the service must still serve without them.
    fn draw_last_fault_within(&self, system: &SystemPlan, seed: u64) -> Option<LastFault> {
        let budget = system.fault_budget();
        let mut kinds = self.kinds.0.clone();
        kinds.retain(|kind| budget.of(*kind) > 0);

        // The restart of a user's server may take longer than the rest of the run. So do not end
        // its processes, if the contract allows a pause or a partition instead.
        let has_alternative =
            budget.of(FaultKind::Pause) > 0 || budget.of(FaultKind::Partition) > 0;
        if has_alternative && !system.info.is_built_in() {
            kinds.retain(|kind| !kind.ends_processes());
        }

        // Hit at most a minority, and stay within `--max-faulty` and the budget of every kind.
        let limits = kinds.iter().map(|kind| budget.of(*kind));
        let limits = limits.chain(self.draw.max_faulty.map(usize::from));
        let most = limits.fold(Extent::Minority.of(system.nodes.into()), usize::min);

        let counts = (1..=most).rev();
        let mut drawn =
            counts.filter_map(|count| LastFault::draw(seed, &kinds, system.nodes, count));
        drawn.find(|last| system.must_serve(last))
    }
}
