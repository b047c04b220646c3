//! The scripts of a failed run, and those among them that may have caused the failure.

use std::time::Duration;

use tribunal_nemesis::parse_node;
use tribunal_plan::Plan;
use tribunal_report::rounds::RoundReport;
use tribunal_report::run::LIVENESS;
use tribunal_report::saved::SavedReport;
use tribunal_scripts::timed::{minority_down, script_of, split_evenly, with_roles};
use tribunal_scripts::wait::Condition;
use tribunal_scripts::{Script, Step};
use tribunal_terminal::exit::Conclusion;

/// The whole list is a better try than a fourth guess.
const SUSPECTS_MAX: usize = 3;

/// The calm before a round, and the check after it, on a small system.
const BETWEEN_ROUNDS: Duration = Duration::from_millis(200);

pub struct FailedScripts {
    pub all: Vec<Script>,
    /// The likeliest comes first.
    pub suspects: Vec<Suspect>,
}

pub struct Suspect {
    /// One round, which must count.
    pub script: Script,
    pub round_time: Duration,
    pub began_ms: u64,
}

impl FailedScripts {
    pub fn of(plan: &Plan, report: &SavedReport) -> anyhow::Result<FailedScripts> {
        let mut found = match &plan.faults.playlist {
            Some(playlist) => FailedScripts::of_rounds(&playlist.scripts, report),
            None => FailedScripts::of_schedule(plan, report)?,
        };

        // Users and drills mean the nodes that they name, but a generator has only drawn them.
        for suspect in &mut found.suspects {
            if suspect.script.has_drawn_nodes() && plan.system.info.stack().is_none() {
                suspect.cast_in_roles(plan, report);
            }
            suspect.script.is_optional = !suspect.script.can_be_repeated();
            suspect.script.rounds = 1;
        }
        Ok(found)
    }

    fn of_rounds(scripts: &[Script], report: &SavedReport) -> FailedScripts {
        let mut found = FailedScripts {
            all: scripts.to_vec(),
            suspects: Vec::new(),
        };
        let indices = report.failed_in.iter().flat_map(|it| &it.suspects);
        for round in indices.filter_map(|index| report.rounds.get(*index)) {
            // The user may have edited the file since.
            let script = scripts.get(round.script.wrapping_sub(1));
            let Some(mut script) = script.filter(|it| it.name == round.scenario).cloned() else {
                continue;
            };
            if !is_outage(report) {
                accept_miss(&mut script, round);
            }
            let time = Duration::from_millis(round.until_ms.saturating_sub(round.from_ms));
            found.add(script, time, round.from_ms);
        }
        found
    }

    fn of_schedule(plan: &Plan, report: &SavedReport) -> anyhow::Result<FailedScripts> {
        let schedule = plan.load_schedule()?;
        let load = report.load_time().unwrap_or(plan.time.length.0);
        let mut faults = schedule.faults;
        faults.retain(|fault| fault.at <= load);

        let parts = split_evenly(&faults, Duration::ZERO);
        let mut scripts = Vec::new();
        for part in &parts {
            let from = faults[part.start].at;
            let script = script_of(&faults[part.clone()], from);
            scripts.push(with_trigger_limit(script, plan, load - from));
        }

        let mut found = FailedScripts {
            all: scripts.clone(),
            suspects: Vec::new(),
        };
        if !plan.is_paced() {
            let mut whole = with_trigger_limit(script_of(&faults, Duration::ZERO), plan, load);
            whole.steps.push(Step::Sleep(load));
            found.all = vec![whole];
        }
        // Only liveness is checked under the last fault.
        let last = schedule.last.filter(|_| is_outage(report));
        found.all.extend(last.as_ref().map(minority_down));

        for fault in report.circumstances().iter().flat_map(|it| &it.faults) {
            let id = fault.id.unwrap_or(u64::MAX) as usize;
            let script = match parts.iter().position(|part| part.contains(&id)) {
                Some(index) => Some(scripts[index].clone()),
                None => last.as_ref().map(minority_down),
            };
            let lasts = faults.get(id).map(|it| it.lasts).unwrap_or_default();
            if let Some(script) = script {
                found.add(script, lasts, fault.from_ms.max(0) as u64);
            }
        }
        Ok(found)
    }

    fn add(&mut self, script: Script, time: Duration, began_ms: u64) {
        let mut known = self.suspects.iter();
        if known.len() < SUSPECTS_MAX && known.all(|it| it.script.steps != script.steps) {
            self.suspects.push(Suspect {
                script,
                round_time: time + BETWEEN_ROUNDS,
                began_ms,
            });
        }
    }
}

impl Suspect {
    pub fn rounds_in(&self, time: Duration) -> u32 {
        time.div_duration_f64(self.round_time) as u32
    }

    fn cast_in_roles(&mut self, plan: &Plan, report: &SavedReport) {
        let leaders = report.leaders.iter();
        let earlier = leaders.filter(|it| it.from_ms <= self.began_ms);
        if let Some(leader) = earlier.max_by_key(|it| it.from_ms)
            && let Some(node) = parse_node(&leader.node)
            && plan.leader_of(node).is_some()
            && let Some(script) = with_roles(&self.script, node, plan.system.nodes)
        {
            self.script = script;
        }
    }
}

fn is_outage(report: &SavedReport) -> bool {
    let first = report.checks_with(Conclusion::Invalid).next();
    first.is_some_and(|it| it.checker.as_deref() == Some(LIVENESS))
}

/// The failure did not need a step that its round has missed, so no later round must meet it.
fn accept_miss(script: &mut Script, round: &RoundReport) {
    let Some(number @ 1..) = round.missed_step else {
        return;
    };
    let begun = round.steps.iter().filter(|it| it.from_ms.is_some());
    script.steps.truncate(begun.count().max(1));
    for step in script.steps.iter_mut().skip(number - 1) {
        match step {
            Step::Await(wait) => wait.is_optional = wait.condition != Condition::Survivors,
            Step::Start(fault) => fault.order.is_optional = true,
            _ => {}
        }
    }
}

/// Without checks between its faults, a schedule lets them wait for the rest of the load.
fn with_trigger_limit(mut script: Script, plan: &Plan, rest: Duration) -> Script {
    let faults = script.steps.iter_mut().filter_map(Step::fault_mut);
    for fault in faults.filter(|it| it.after.is_some() && !plan.is_paced()) {
        fault.within = Some(rest.saturating_sub(fault.at.unwrap_or_default()));
    }
    script
}
