//! Works out the result of each scenario for the report: reached, not reached, or not tried. The
//! input is the result of each *turn*, which is one round of a scenario.
//!
//! A turn *reaches the goal* of its scenario if all its steps succeed and a fault takes effect.
//! Otherwise it has a `Miss`. A scenario counts only for the service that it hit, so each service
//! has its own tally.
//!
//! A crash and a failover are *essential*: a default run that misses one has tested too little
//! (`find_missed_essentials`).

mod turns;

use std::collections::{BTreeMap, BTreeSet};

use tribunal_plan::Plan;
use tribunal_plan::scenarios::OnlyRandom;
use tribunal_record::course::Course;
use tribunal_report::scenarios::{ScenarioReport, ScenarioResult, describe_unreached};
use tribunal_scripts::Playlist;
use tribunal_scripts::player::Miss;
use tribunal_scripts::scenarios::{Layout, MINORITY_DOWN, RANDOM, SCRIPTED, Scenario};

pub use self::turns::Turns;

/// The reason why a scenario was not tried in a run that a soak has limited to the scenario `walk`.
const LEFT_TO_OTHER_RUNS: OnlyRandom = OnlyRandom::Soak;

/// The turns by scenario, and then by the position of a service in the `Layout`, which lists the
/// system's services. A scenario that hits the whole system has no position.
#[derive(Default)]
pub struct ScenarioTally(BTreeMap<String, BTreeMap<Option<usize>, Turns>>);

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
        if let Some(playlist) = &plan.faults.playlist {
            return self.reports_of_file(playlist, &layout);
        }
        let generates_faults = plan.faults.is_drawn();
        if !generates_faults || plan.faults.kinds.0.is_empty() {
            return Vec::new();
        }

        self.explain_untried_scenarios(plan, &layout);
        self.count_random_faults(plan, course);
        self.count_minority_down(plan, course);

        let names = SCRIPTED
            .iter()
            .filter(|it| (it.is_listed)(&layout))
            .map(|it| it.name)
            .chain([RANDOM, MINORITY_DOWN]);
        names.map(|name| self.report(name, &layout)).collect()
    }

    /// Reports the scenarios of a campaign file under their own names, each name once.
    fn reports_of_file(&self, playlist: &Playlist, layout: &Layout) -> Vec<ScenarioReport> {
        let mut known = BTreeSet::new();
        let names = playlist.scripts.iter().map(|it| &it.name);
        let distinct = names.filter(|name| known.insert(*name));
        distinct.map(|name| self.report(name, layout)).collect()
    }

    /// Gives a reason for each of Tribunal's scenarios (`SCRIPTED`) that could not be tried.
    fn explain_untried_scenarios(&mut self, plan: &Plan, layout: &Layout) {
        for scenario in &SCRIPTED {
            let name = scenario.name;
            // The system may not fit the scenario.
            if let Err(obstacle) = (scenario.attempts)(layout) {
                self.rule_out(name, obstacle);
                continue;
            }

            // `only_random` is set if the run has random faults and no scenarios at all.
            match plan.faults.only_random {
                Some(OnlyRandom::ShortTime) => self.add(name, Err(Miss::NoTime)),
                Some(why) => self.rule_out(name, why),
                None if plan.faults.is_only_walk && !self.0.contains_key(name) => {
                    self.rule_out(name, LEFT_TO_OTHER_RUNS)
                }
                None => {}
            }
        }
    }

    /// Random faults are listed as the scenario `random`. In a run with scenarios, its turns have
    /// been counted already. In a run without, the whole load counts as its one turn.
    fn count_random_faults(&mut self, plan: &Plan, course: &Course) {
        let has_scenarios = plan.faults.has_scripts();
        if plan.faults.is_only_walk {
            self.rule_out(RANDOM, LEFT_TO_OTHER_RUNS);
        } else if !has_scenarios {
            self.add(
                RANDOM,
                require_effect(course.faults.iter().any(|it| it.effective)),
            );
        }
    }

    /// Counts the scenario `minority-down`, in which the other nodes must serve while a few stay
    /// broken. `survivors` is the result of waiting for that, and `missing` lists what did not
    /// work.
    fn count_minority_down(&mut self, plan: &Plan, course: &Course) {
        match (plan.minority_fault(), &course.survivors) {
            (Err(obstacle), _) => self.rule_out(MINORITY_DOWN, obstacle),
            (Ok(_), Some(survivors)) if survivors.missing.is_empty() => {
                self.add(MINORITY_DOWN, Ok(()))
            }
            (Ok(_), Some(survivors)) => {
                self.add(MINORITY_DOWN, Err(Miss::Goal(survivors.missing.join(", "))))
            }
            // The load played this round too. The wait follows only a fault that has taken effect.
            (Ok(_), None) if course.has_had_all_rounds() => {
                self.add(MINORITY_DOWN, Err(no_effect()))
            }
            // The load ended before this round.
            (Ok(_), None) => {}
        }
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

        // A tally for the whole system stands for the scenario, whatever single services have.
        if let Some(of_system) = all.get(&None) {
            return of_system.report(name);
        }
        if !layout.is_composed()
            && let Some(of_only_service) = all.values().next()
        {
            return of_only_service.report(name);
        }

        let mut services = Vec::new();
        for (position, turns) in all {
            if let Some(position) = position {
                services.push(turns.report(&layout.services[*position].name));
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
    Err(no_effect())
}

fn no_effect() -> Miss {
    Miss::Goal("no fault took effect".to_owned())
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
}
