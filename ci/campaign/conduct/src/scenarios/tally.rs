//! Works out the result of each scenario for the report: reached, not reached, or not tried. The
//! input is the result of each *turn*, which is one round of a scenario.
//!
//! A turn *reaches the goal* of its scenario if all its steps succeed and a fault takes effect.
//! Otherwise it has a `Miss`. A scenario counts only for the service that it hit, so each service
//! has its own tally.
//!
//! A crash and a failover are *essential*: a default run that misses one has tested too little
//! (`find_missed_essentials`).
//!
//! Without a `leader` probe, `failover` hits the nodes in turn, and the leader must be inferred:
//!
//! - If no write stalls, the node may have been a follower. Such turns count as one failover once
//!   every node has had one.
//! - If no other node takes over, the node must have been the leader, because a system can do
//!   without a follower. The failover has then failed, whatever the turns at other nodes did.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_plan::Plan;
use tribunal_plan::scenarios::OnlyRandom;
use tribunal_record::course::Course;
use tribunal_report::scenarios::{ScenarioReport, ScenarioResult, describe_unreached};
use tribunal_scripts::player::Miss;
use tribunal_scripts::scenarios::{
    Essential, Evidence, Layout, MINORITY_DOWN, RANDOM, SCRIPTED, Scenario,
};

const ENDED_EARLY: &str = "the run ended early";

/// The turns by scenario, and then by the position of a service in the `Layout`, which lists the
/// system's services. A scenario that hits the whole system has no position.
#[derive(Default)]
pub struct ScenarioTally(BTreeMap<String, BTreeMap<Option<usize>, Turns>>);

/// The results of one scenario's turns at one service.
#[derive(Default)]
pub struct Turns {
    /// Set for a crash and a failover, which every service must have.
    essential: Option<Essential>,
    /// The number of turns that reached the goal.
    reached: u64,
    /// The number of failover turns without a stall that have not been counted in `reached` yet.
    unnoticed: usize,
    /// The reason of the first miss in a turn that must have hit the leader.
    miss_at_leader: Option<String>,
    /// The reason of the first other miss in a turn that should have worked.
    first_miss: Option<String>,
    /// The reason why the scenario has nothing to hit in this run.
    not_applicable: Option<String>,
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

    fn is_missed(&self) -> bool {
        self.times() == 0 && self.miss().is_some()
    }

    /// Returns whether this service has missed a crash or a failover that every run must have.
    fn lacks_essential(&self, plan: &Plan, layout: &Layout, position: usize) -> bool {
        let service = &layout.services[position];
        match self.essential {
            Some(Essential::Crash) => {
                // A service that neither clients nor other services call may have ended for good,
                // as a job does. It need not be crashed.
                let is_called = service.has_clients || !service.callers.is_empty();
                // A crash reaches its goal only if a write was under way. A turn without a write is
                // no miss either, because the service may have no part in writes. But the service
                // that the workload's clients use does have one, so some turn must reach the goal.
                let lacks_writes = service.has_clients && layout.has_workload && self.times() == 0;
                (self.is_missed() && is_called) || lacks_writes
            }
            Some(Essential::Failover) => self.is_missed() && plan.promises_failover_of(service),
            None => false,
        }
    }

    fn report(&self, name: &str) -> ScenarioReport {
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

impl ScenarioTally {
    /// Counts a turn that belongs to no single service.
    pub fn add(&mut self, scenario: &str, result: Result<(), Miss>) {
        self.turns(scenario, None).add(result);
    }

    /// Returns the tally to which a turn of this scenario at this service belongs.
    pub fn at(&mut self, scenario: &Scenario, service: usize) -> &mut Turns {
        let service = if scenario.is_of_all_services {
            None
        } else {
            Some(service)
        };
        let turns = self.turns(scenario.name, service);
        turns.essential = scenario.essential;
        turns
    }

    /// Returns whether a service has yet to reach a scenario's goal, and may do so in another turn.
    pub fn is_open(&self, scenario: &str, service: usize) -> bool {
        self.find(scenario, service)
            .is_none_or(|it| it.reached == 0 && it.miss_at_leader.is_none())
    }

    /// Describes the crash and the promised failovers that a run has missed, although it had all the
    /// time that it needed.
    pub fn find_missed_essentials(&self, plan: &Plan) -> Option<String> {
        // Demand the essentials only of generated scenarios whose time no `--time` has cut.
        let (generates_scenarios, has_open_time) = (plan.faults.has_scripts(), plan.time.can_grow);
        if !generates_scenarios || !has_open_time {
            return None;
        }

        let layout = plan.layout();
        let mut missed = BTreeSet::new();
        for (name, by_service) in &self.0 {
            for (position, turns) in by_service {
                if position.is_some_and(|it| turns.lacks_essential(plan, &layout, it)) {
                    missed.insert(name);
                }
            }
        }
        let reports = missed.iter().map(|name| ScenarioReport {
            result: ScenarioResult::NotReached,
            ..self.report(name, &layout)
        });
        describe_unreached(&Vec::from_iter(reports))
    }

    /// Returns a report for each scenario. Empty for a run without faults, or with a schedule from
    /// a file.
    pub fn into_reports(mut self, plan: &Plan, course: &Course) -> Vec<ScenarioReport> {
        let layout = plan.layout();
        // The scenarios of a campaign file are reported under their own names, each name once.
        if let Some(playlist) = &plan.faults.playlist {
            let mut known = BTreeSet::new();
            let names = playlist.scripts.iter().map(|it| &it.name);
            let distinct = names.filter(|name| known.insert(*name));
            return distinct.map(|name| self.report(name, &layout)).collect();
        }
        let generates_faults = plan.faults.is_drawn();
        if !generates_faults || plan.faults.kinds.0.is_empty() {
            return Vec::new();
        }

        // A soak may limit this run mostly to the scenario `walk`, and leave the other scenarios to
        // its other runs.
        // `OnlyRandom::Soak` is the text that says so.
        let (is_only_walk, left_to_other_runs) = (plan.faults.is_only_walk, OnlyRandom::Soak);

        // Give a reason for each of Tribunal's scenarios (`SCRIPTED`) that could not be tried.
        for scenario in &SCRIPTED {
            let name = scenario.name;
            match ((scenario.attempts)(&layout), plan.faults.only_random) {
                // The system does not fit the scenario.
                (Err(obstacle), _) => self.rule_out(name, obstacle),
                // The run has random faults and no scenarios, for lack of time or for another
                // reason.
                (Ok(_), Some(OnlyRandom::ShortTime)) => self.add(name, Err(Miss::NoTime)),
                (Ok(_), Some(why)) => self.rule_out(name, why),
                (Ok(_), None) if is_only_walk && !self.0.contains_key(name) => {
                    self.rule_out(name, left_to_other_runs)
                }
                (Ok(_), None) => {}
            }
        }

        // Random faults are listed as the scenario `random`. In a run with scenarios, its turns
        // have been counted already. In a run without, the whole load counts as its one turn.
        if is_only_walk {
            self.rule_out(RANDOM, left_to_other_runs);
        } else if !plan.faults.has_scripts() {
            self.add(
                RANDOM,
                require_effect(course.faults.iter().any(|it| it.effective)),
            );
        }

        // Add the scenario `minority-down`, in which the other nodes must serve while a few stay
        // broken. `survivors` is the result of waiting for that, and `missing` what did not work.
        match (plan.minority_fault(), &course.survivors) {
            (Err(obstacle), _) => self.rule_out(MINORITY_DOWN, obstacle),
            (Ok(_), Some(survivors)) if survivors.missing.is_empty() => {
                self.add(MINORITY_DOWN, Ok(()))
            }
            (Ok(_), Some(survivors)) => {
                self.add(MINORITY_DOWN, Err(Miss::Goal(survivors.missing.join(", "))))
            }
            (Ok(_), None) if course.has_had_all_rounds() => {
                // The load played this round too, but never got from its fault to the wait. So the
                // fault must have had no effect.
                self.add(MINORITY_DOWN, require_effect(false))
            }
            (Ok(_), None) => {}
        }

        let names = SCRIPTED
            .iter()
            .filter(|it| (it.is_listed)(&layout))
            .map(|it| it.name)
            .chain([RANDOM, MINORITY_DOWN]);
        names.map(|name| self.report(name, &layout)).collect()
    }

    /// Records why a scenario was not tried.
    fn rule_out(&mut self, scenario: &str, why: impl ToString) {
        self.turns(scenario, None).not_applicable = Some(why.to_string());
    }

    fn turns(&mut self, scenario: &str, service: Option<usize>) -> &mut Turns {
        self.0
            .entry(scenario.to_owned())
            .or_default()
            .entry(service)
            .or_default()
    }

    fn find(&self, scenario: &str, service: usize) -> Option<&Turns> {
        self.0.get(scenario)?.get(&Some(service))
    }

    fn report(&self, name: &str, layout: &Layout) -> ScenarioReport {
        let Some(all) = self.0.get(name) else {
            return Turns::default().report(name);
        };

        let mut services = Vec::new();
        for (service, turns) in all {
            match service {
                Some(position) if layout.is_composed() => {
                    services.push(turns.report(&layout.services[*position].name))
                }
                // The system has one service, or this entry is for the whole system, which sorts
                // first. Either way, the entry stands for the scenario.
                _ => return turns.report(name),
            }
        }

        let mut report = ScenarioReport::of_services(name, services);
        // An essential scenario must be reached at every service.
        if all
            .values()
            .any(|it| it.essential.is_some() && it.is_missed())
        {
            report.result = ScenarioResult::NotReached;
        }
        report
    }
}

pub(super) fn require_effect(has_effect: bool) -> Result<(), Miss> {
    if has_effect {
        return Ok(());
    }
    Err(Miss::Goal("no fault took effect".to_owned()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_plan::testing::{planned, resolved};
    use tribunal_report::scenarios::summarize;

    use super::*;

    /// The scenario `failover` is the fourth in the list.
    const FAILOVER: &Scenario = &SCRIPTED[3];

    #[test]
    fn a_miss_is_named_even_if_another_turn_has_reached_the_goal() {
        let mut tally = ScenarioTally::default();
        for result in [Ok(()), Ok(()), Err(Miss::NoTime)] {
            tally.add("crash", result);
        }
        tally.add("failover", Ok(()));
        tally.add(
            "failover",
            Err(Miss::AtLeader("nobody took over".to_owned())),
        );
        tally.add(
            "connections",
            Err(Miss::NotApplicable("needs traffic between two services")),
        );

        let course = Course {
            interrupted: true,
            ..Course::default()
        };
        let plan = resolved(json!({ "system": "raft", "faults": "kill,pause,partition" })).unwrap();
        let reports = tally.into_reports(&plan, &course);
        assert_eq!(
            summarize(&reports),
            "crash 2×; only in part: crash (needs a longer --time); not tried: crash-at-call (--faults \
             power-loss), connections (needs traffic between two services), clock-jump (--faults clock)"
        );
        assert_eq!(
            describe_unreached(&reports).unwrap(),
            "not reached: failover (nobody took over), walk, stall, restart-all, \
             random, minority-down (the run ended early)"
        );
    }

    #[test]
    fn the_failover_of_one_service_does_not_count_for_another() {
        let layout = planned("patroni", 1).layout();
        let mut tally = ScenarioTally::default();
        tally
            .at(FAILOVER, 1)
            .add(Err(Miss::Goal("nobody took over".to_owned())));
        tally.at(FAILOVER, 0).add(Ok(()));

        let report = tally.report(FAILOVER.name, &layout);
        assert_eq!(report.services[0].result, ScenarioResult::Reached);
        assert_eq!(
            describe_unreached(&[report]).unwrap(),
            "not reached: failover (pg: nobody took over)"
        );
    }

    #[test]
    fn a_failover_is_needed_if_it_is_promised_and_the_time_is_open() {
        let mut tally = ScenarioTally::default();
        tally
            .at(FAILOVER, 0)
            .add(Err(Miss::Goal("nobody took over".to_owned())));

        for (system, time, is_needed) in [
            ("raft", None, true),
            ("raft", Some("20s"), false),
            ("two-phase", None, false),
        ] {
            let plan = resolved(json!({ "system": system, "time": time })).unwrap();
            assert_eq!(
                tally.find_missed_essentials(&plan).is_some(),
                is_needed,
                "{system}"
            );
        }
    }

    #[test]
    fn unnoticed_failovers_count_once_every_node_has_had_one() {
        let mut tally = ScenarioTally::default();
        for _ in 0..3 {
            assert!(tally.is_open(FAILOVER.name, 0));
            tally.at(FAILOVER, 0).add_unnoticed_failover(3);
        }
        assert!(!tally.is_open(FAILOVER.name, 0));
    }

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
