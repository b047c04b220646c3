//! Tallies the *turns*, or rounds, of one scenario at one service. A turn has one of three
//! outcomes:
//!
//! - It reaches the scenario's goal.
//! - It has a `Miss`. The first reason of each kind is kept.
//! - It meets no write, although its scenario needs one as `Evidence`, as a crash does. The caller
//!   then calls only `add_evidence`, so the turn is neither a success nor a miss.
//!
//! Without a `leader` probe, `failover` hits the nodes in turn, and the leader must be inferred:
//!
//! - If no write stalls, the node may have been a follower. Such turns count as one failover once
//!   every node has had one.
//! - If no other node takes over, the node must have been the leader, because a system can do
//!   without a follower. The failover has then failed, whatever the turns at other nodes did.

use tribunal_plan::Plan;
use tribunal_report::scenarios::{ScenarioReport, ScenarioResult};
use tribunal_scripts::player::Miss;
use tribunal_scripts::scenarios::{Essential, Evidence, Layout};

const ENDED_EARLY: &str = "the run ended early";

/// The results of one scenario's turns at one service.
#[derive(Default)]
pub struct Turns {
    /// Set for a crash and a failover, which every service must have.
    pub(super) essential: Option<Essential>,
    /// The number of turns that reached the goal.
    pub(super) reached: u64,
    /// The number of failover turns without a stall that have not been counted in `reached` yet.
    unnoticed: usize,
    /// The reason of the first miss in a turn that must have hit the leader.
    pub(super) miss_at_leader: Option<String>,
    /// The reason of the first other miss in a turn that should have worked.
    first_miss: Option<String>,
    /// The reason why the scenario has nothing to hit in this run.
    pub(super) not_applicable: Option<String>,
    /// An event that the turns are meant to cause but cannot force, such as a client's timeout.
    wanted_evidence: Option<Evidence>,
    has_evidence: bool,
}

impl Turns {
    pub fn add(&mut self, result: Result<(), Miss>) {
        let Err(miss) = result else {
            self.reached += 1;
            return;
        };
        let reason = match miss {
            Miss::Goal(_) | Miss::NoTime => &mut self.first_miss,
            Miss::AtLeader(_) => &mut self.miss_at_leader,
            Miss::NotApplicable(_) => &mut self.not_applicable,
        };
        reason.get_or_insert(miss.reason().to_owned());
    }

    /// Counts a failover that caused no stall. Without a probe, the leader has surely been hit only
    /// when every node has.
    pub fn add_unnoticed_failover(&mut self, nodes: usize) {
        self.unnoticed += 1;
        if self.unnoticed == nodes {
            self.unnoticed = 0;
            self.reached += 1;
        }
    }

    pub fn add_evidence(&mut self, evidence: Evidence, is_seen: bool) {
        self.wanted_evidence = Some(evidence);
        self.has_evidence |= is_seen;
    }

    /// Returns how often the goal was reached. After a miss at the leader, rounds at other nodes
    /// prove nothing.
    fn times(&self) -> u64 {
        if self.miss_at_leader.is_some() {
            0
        } else {
            self.reached
        }
    }

    fn miss(&self) -> Option<&str> {
        self.miss_at_leader
            .as_deref()
            .or(self.first_miss.as_deref())
    }

    pub(super) fn is_missed(&self) -> bool {
        self.times() == 0 && self.miss().is_some()
    }

    /// Returns whether this service has missed a crash or a failover that every run must have.
    pub(super) fn lacks_essential(&self, plan: &Plan, layout: &Layout, position: usize) -> bool {
        let service = &layout.services[position];
        match self.essential {
            Some(Essential::Crash) => {
                // A service that neither clients nor other services call may have ended for good,
                // as a job does. It need not be crashed.
                let is_called = service.has_clients || !service.callers.is_empty();
                // A crash that meets no write is no miss, because the service may have no part in
                // writes. But the service that the workload's clients use does have a part, so some
                // turn must reach the goal there.
                let lacks_writes = service.has_clients && layout.has_workload && self.times() == 0;
                (self.is_missed() && is_called) || lacks_writes
            }
            Some(Essential::Failover) => self.is_missed() && plan.promises_failover_of(service),
            None => false,
        }
    }

    pub(super) fn report(&self, name: &str) -> ScenarioReport {
        let mut lack = None;
        if !self.has_evidence {
            lack = self.wanted_evidence.map(Evidence::describe_lack);
        }
        let (result, reason) = match (self.times(), self.miss(), self.not_applicable.as_deref()) {
            (1.., miss, _) => (ScenarioResult::Reached, miss.or(lack)),
            (0, Some(miss), _) => (ScenarioResult::NotReached, Some(miss)),
            (0, None, Some(why)) => (ScenarioResult::NotTried, Some(why)),
            (0, None, None) => (ScenarioResult::NotReached, lack.or(Some(ENDED_EARLY))),
        };
        ScenarioReport {
            name: name.to_owned(),
            result,
            times: self.times(),
            reason: reason.map(str::to_owned),
            services: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evidence_is_missing_until_any_turn_has_had_it() {
        let mut turns = Turns::default();
        turns.add(Ok(()));
        turns.add_evidence(Evidence::Timeout, false);
        assert_eq!(turns.report("stall").reason.unwrap(), "no caller timed out");

        turns.add_evidence(Evidence::Timeout, true);
        turns.add_evidence(Evidence::Timeout, false);
        assert_eq!(turns.report("stall").reason, None);
    }
}
