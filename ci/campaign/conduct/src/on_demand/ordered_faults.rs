//! Tracks and describes the faults that the user has asked for under `tribunal up`.

use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use tribunal_cluster::live::LiveCluster;
use tribunal_nemesis::nemesis::HeldFault;
use tribunal_nemesis::process::ProcessState;
use tribunal_nemesis::schedule::ScheduledFault;
use tribunal_nemesis::{FaultReport, Node, Outcome, parse_node};
use tribunal_report::fault_words::FaultOutline;
use tribunal_terminal::output::joined;
use tribunal_terminal::units::whole_millis;

use super::messages::Reply;

#[derive(Clone)]
pub struct OrderedFault {
    /// The fault's position among all faults of the run.
    pub id: u64,
    /// The fault as scheduled, without its length, which is not known in advance.
    pub scheduled: ScheduledFault,
    /// The nemesis's handle, through which the fault is awaited and healed.
    pub held: HeldFault,
    pub is_optional: bool,
}

/// A fault in the JSON of `fault` and `heal`.
#[derive(Serialize)]
pub struct FaultStatus {
    #[serde(flatten)]
    report: FaultReport,
    in_place: bool,
    optional: bool,
    /// The whole status in words.
    pub says: String,
    /// The problem that leaves the verdict unknown, if the fault is over and had one.
    #[serde(skip_serializing_if = "Option::is_none")]
    problem: Option<FaultProblem>,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "kebab-case")]
enum FaultProblem {
    Skipped,
    NotHealed,
    NoEffect,
}

impl OrderedFault {
    /// Returns the fault's status, or `None` while it waits for its targets.
    pub fn status(
        &self,
        in_place: bool,
        reports: &[FaultReport],
        live: &LiveCluster,
    ) -> Option<FaultStatus> {
        let report = self.report_in(reports)?;
        let problem = self.find_problem(report, in_place);

        let mut says = describe(report, in_place);
        if let (Some(FaultProblem::NotHealed), Some(node)) = (problem, node_to_blame(report, live))
        {
            says = live.with_log_tail(node, &says);
        }

        Some(FaultStatus {
            report: report.clone(),
            in_place,
            optional: self.is_optional,
            says,
            problem,
        })
    }

    /// Returns the fault with the time for which it was in place.
    pub fn as_carried_out(&self, reports: &[FaultReport]) -> ScheduledFault {
        let lasted = self
            .report_in(reports)
            .and_then(FaultReport::time_until_heal);
        ScheduledFault {
            lasts: whole_millis(lasted.unwrap_or(Duration::ZERO)),
            ..self.scheduled.clone()
        }
    }

    fn report_in<'r>(&self, reports: &'r [FaultReport]) -> Option<&'r FaultReport> {
        let position = reports.binary_search_by_key(&self.id, |report| report.id);
        reports.get(position.ok()?)
    }

    fn find_problem(&self, report: &FaultReport, in_place: bool) -> Option<FaultProblem> {
        match report.outcome {
            _ if in_place => None,
            Outcome::Skipped => Some(FaultProblem::Skipped),
            _ if !report.healed => Some(FaultProblem::NotHealed),
            _ if !report.effective && !self.is_optional => Some(FaultProblem::NoEffect),
            _ => None,
        }
    }
}

/// Returns the target whose log is most likely to say why a fault was not healed.
fn node_to_blame(report: &FaultReport, live: &LiveCluster) -> Option<Node> {
    let nodes = Vec::from_iter(report.targets.iter().filter_map(|name| parse_node(name)));
    let is_down = |node: &&Node| matches!(live.host.state(**node), ProcessState::Exited { .. });
    nodes.iter().find(is_down).or(nodes.first()).copied()
}

/// Describes a fault in one line, such as `fault 2 (healed): worker was killed: worker (pid 7) was
/// killed by SIGKILL; …`.
fn describe(report: &FaultReport, in_place: bool) -> String {
    let FaultReport { id, fault, .. } = report;
    let reason = report.reason.as_deref().unwrap_or_default();
    if report.outcome == Outcome::Skipped {
        return format!("fault {id}: the {fault} was skipped: {reason}");
    }

    let state = match (in_place, report.healed, report.effective) {
        (true, _, _) => "in place",
        (false, false, _) => "not healed",
        (false, true, false) => "healed, without effect",
        (false, true, true) => "healed",
    };
    let mut details = vec![report.evidence.says.as_str(), reason];
    details.retain(|detail| !detail.is_empty());

    let words = FaultOutline::of_report(report).describe();
    let line = format!("fault {id} ({state}): {words}");
    match details[..] {
        [] => line,
        _ => format!("{line}: {}", details.join("; ")),
    }
}

/// Returns the reply of a command about these faults. `if_none` is its text if there are none.
pub fn reply_about(faults: &[FaultStatus], if_none: &str) -> Reply {
    let mut text = joined(faults.iter().map(|fault| &fault.says), "\n");
    if faults.is_empty() {
        text = if_none.to_owned();
    }

    // The first fault with a problem gives the reply its `doubt`: the reason for an unknown
    // verdict.
    let with_problem = faults.iter().find(|fault| fault.problem.is_some());
    Reply {
        fields: json!({ "faults": faults }),
        text,
        doubt: with_problem.map(|fault| fault.says.clone()),
    }
}
