//! The scenarios of a run: which were reached, and why the others were not.

use serde::{Deserialize, Serialize};
use tribunal_terminal::output::joined;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScenarioReport {
    pub name: String,
    pub result: ScenarioResult,
    /// The number of times that the scenario was played and achieved its aim.
    pub times: u64,
    /// The reason why the scenario was not reached or not tried. For one that was reached, the
    /// reason why it was not reached everywhere.
    pub reason: Option<String>,
    /// In a system of several services, a report for each service, under the service's name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<ScenarioReport>,
}

impl ScenarioReport {
    /// Combines the reports of all services. The result has the best result of any service, and the
    /// reasons of those to which the scenario applies.
    pub fn of_services(name: &str, services: Vec<ScenarioReport>) -> ScenarioReport {
        let best = services.iter().map(|it| it.result).min();
        let result = best.unwrap_or(ScenarioResult::NotTried);

        let telling = services
            .iter()
            .filter(|it| it.result != ScenarioResult::NotTried || it.result == result);
        let reason = match &names_by_reason(telling)[..] {
            [] => None,
            [(reason, names)] if names.len() == services.len() => Some(reason.to_string()),
            groups => {
                let clauses = groups
                    .iter()
                    .map(|(reason, names)| format!("{}: {reason}", names.join(", ")));
                Some(joined(clauses, "; "))
            }
        };
        ScenarioReport {
            name: name.to_owned(),
            result,
            times: services.iter().map(|it| it.times).sum(),
            reason,
            services,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ScenarioResult {
    #[serde(rename = "reached")]
    Reached,
    /// The scenario applies to the system, so the run has tested less than it should.
    #[serde(rename = "not reached")]
    NotReached,
    /// The scenario does not apply to the system, or flags have left it out.
    #[serde(rename = "not tried")]
    NotTried,
}

/// Describes all scenarios except those that were not reached, which the verdict names. Empty if
/// there are none.
pub fn summarize(scenarios: &[ScenarioReport]) -> String {
    let reached = scenarios
        .iter()
        .filter(|it| it.result == ScenarioResult::Reached);
    let counts = reached.map(|it| format!("{} {}×", it.name, it.times));

    let mut clauses = vec![joined(counts, ", "), describe_omissions(scenarios)];
    clauses.retain(|clause| !clause.is_empty());
    clauses.join("; ")
}

/// Describes the scenarios that were reached only in part, or not tried. Empty if there are none.
pub fn describe_omissions(scenarios: &[ScenarioReport]) -> String {
    let in_part = group_by_reason("only in part", scenarios, ScenarioResult::Reached);
    let not_tried = group_by_reason("not tried", scenarios, ScenarioResult::NotTried);
    joined(in_part.into_iter().chain(not_tried), "; ")
}

pub fn describe_unreached(scenarios: &[ScenarioReport]) -> Option<String> {
    group_by_reason("not reached", scenarios, ScenarioResult::NotReached)
}

/// Lists the scenarios with this result, grouped by their reasons: `not tried: failover,
/// quorum-swap (needs a cluster), clock-jump (--faults clock)`.
fn group_by_reason(
    label: &str,
    scenarios: &[ScenarioReport],
    result: ScenarioResult,
) -> Option<String> {
    let groups = names_by_reason(scenarios.iter().filter(|it| it.result == result));
    if groups.is_empty() {
        return None;
    }

    let groups = groups
        .iter()
        .map(|(reason, names)| format!("{} ({reason})", names.join(", ")));
    Some(format!("{label}: {}", joined(groups, ", ")))
}

fn names_by_reason<'a>(
    scenarios: impl Iterator<Item = &'a ScenarioReport>,
) -> Vec<(&'a str, Vec<&'a str>)> {
    let mut groups: Vec<(&str, Vec<&str>)> = Vec::new();
    for scenario in scenarios {
        let Some(reason) = &scenario.reason else {
            continue;
        };
        match groups.iter_mut().find(|(known, _)| known == reason) {
            Some((_, names)) => names.push(&scenario.name),
            None => groups.push((reason, vec![&scenario.name])),
        }
    }
    groups
}
