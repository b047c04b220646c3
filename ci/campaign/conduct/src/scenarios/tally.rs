//! The result of each scenario, from the turns that it has had.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_plan::Plan;
use tribunal_plan::scenarios::OnlyRandom;
use tribunal_record::course::Course;
use tribunal_report::scenarios::{ScenarioReport, ScenarioResult};
use tribunal_scripts::player::Miss;
use tribunal_scripts::scenarios::{LAST_JOBS, MINORITY_DOWN, RANDOM, SCRIPTED};

const ENDED_EARLY: &str = "the run ended early";

#[derive(Default)]
pub struct ScenarioTally(BTreeMap<String, Turns>);

#[derive(Clone, Default)]
struct Turns {
    reached: u64,
    miss_at_leader: Option<String>,
    first_miss: Option<String>,
    not_applicable: Option<String>,
}

impl ScenarioTally {
    pub fn add(&mut self, scenario: &str, result: Result<(), Miss>) {
        let turns = self.0.entry(scenario.to_owned()).or_default();
        let Err(miss) = result else {
            turns.reached += 1;
            return;
        };
        let reason = match miss {
            Miss::Goal(_) | Miss::NoTime => &mut turns.first_miss,
            Miss::AtLeader(_) => &mut turns.miss_at_leader,
            Miss::NotApplicable(_) => &mut turns.not_applicable,
        };
        reason.get_or_insert(miss.reason().to_owned());
    }

    /// Empty for a run without faults, or with a schedule from a file.
    pub fn into_reports(mut self, plan: &Plan, course: &Course) -> Vec<ScenarioReport> {
        if let Some(playlist) = &plan.faults.playlist {
            let mut known = BTreeSet::new();
            let names = playlist.scripts.iter().map(|it| &it.name);
            let distinct = names.filter(|name| known.insert(*name));
            return distinct.map(|name| self.report(name)).collect();
        }
        if !plan.faults.is_drawn() || plan.faults.kinds.0.is_empty() {
            return Vec::new();
        }

        let layout = plan.layout();
        for scenario in &SCRIPTED {
            match ((scenario.attempts)(&layout), plan.faults.only_random) {
                (Err(obstacle), _) => self.rule_out(scenario.name, obstacle),
                (Ok(_), Some(OnlyRandom::ShortTime)) => self.add(scenario.name, Err(Miss::NoTime)),
                (Ok(_), Some(why)) => self.rule_out(scenario.name, why),
                (Ok(_), None) => {}
            }
        }
        if !plan.faults.has_scripts() {
            self.add(
                RANDOM,
                require_effect(course.faults.iter().any(|it| it.effective)),
            );
        }
        match (plan.minority_fault(), &course.survivors) {
            (Err(obstacle), _) => self.rule_out(MINORITY_DOWN, obstacle),
            (Ok(_), Some(survivors)) if survivors.missing.is_empty() => {
                self.add(MINORITY_DOWN, Ok(()))
            }
            (Ok(_), Some(survivors)) => {
                self.add(MINORITY_DOWN, Err(Miss::Goal(survivors.missing.join(", "))))
            }
            (Ok(_), None) if course.can_take_more_faults() => {
                self.add(MINORITY_DOWN, require_effect(false))
            }
            (Ok(_), None) => {}
        }

        let names = SCRIPTED
            .iter()
            .map(|it| it.name)
            .filter(|name| layout.has_jobs || *name != LAST_JOBS)
            .chain([RANDOM, MINORITY_DOWN]);
        names.map(|name| self.report(name)).collect()
    }

    fn rule_out(&mut self, scenario: &str, why: impl ToString) {
        self.0
            .entry(scenario.to_owned())
            .or_default()
            .not_applicable = Some(why.to_string());
    }

    fn report(&self, name: &str) -> ScenarioReport {
        let mut turns = self.0.get(name).cloned().unwrap_or_default();
        if turns.miss_at_leader.is_some() {
            turns.reached = 0;
            turns.first_miss = turns.miss_at_leader;
        }

        let (result, reason) = match (turns.reached, turns.first_miss, turns.not_applicable) {
            (1.., miss, _) => (ScenarioResult::Reached, miss),
            (0, Some(miss), _) => (ScenarioResult::NotReached, Some(miss)),
            (0, None, Some(why)) => (ScenarioResult::NotTried, Some(why)),
            (0, None, None) => (ScenarioResult::NotReached, Some(ENDED_EARLY.to_owned())),
        };
        ScenarioReport {
            name: name.to_owned(),
            result,
            times: turns.reached,
            reason,
        }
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
    use tribunal_plan::testing::planned;
    use tribunal_report::scenarios::{describe_unreached, summarize};

    use super::*;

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
            Err(Miss::NotApplicable("needs an edge in use")),
        );

        let course = Course {
            interrupted: true,
            ..Course::default()
        };
        let reports = tally.into_reports(&planned("raft", 1), &course);
        assert_eq!(
            summarize(&reports),
            "crash 2×; only in part: crash (needs a longer --time); not tried: crash-at-call (--faults \
             power-loss), connections (needs an edge in use), clock-jump (--faults clock)"
        );
        assert_eq!(
            describe_unreached(&reports).unwrap(),
            "not reached: failover (nobody took over), stale-node, deposed-leader, stall, restart-all, \
             random, minority-down (the run ended early)"
        );
    }
}
