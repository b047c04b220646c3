//! Finds the suspects of a failed run that has followed a schedule, which gives each fault a time.
//!
//! The schedule is cut into *parts*, each a range of consecutive faults. A part ends once all its
//! faults are healed, or after about four seconds. Each part becomes a script, and the parts around
//! the violation are the suspects.

use std::time::Duration;

use tribunal_plan::Plan;
use tribunal_report::saved::SavedReport;
use tribunal_scripts::timed::{minority_down, script_of, split_evenly};
use tribunal_scripts::{Script, Step};

use super::{FailedScripts, is_outage};

impl FailedScripts {
    /// Splits a timed schedule into scripts, and takes the suspects from the faults near the
    /// violation.
    pub(super) fn of_schedule(plan: &Plan, report: &SavedReport) -> anyhow::Result<FailedScripts> {
        let schedule = plan.load_schedule()?;
        let load_time = report.load_time().unwrap_or(plan.time.length.0);
        let mut faults = schedule.faults;
        faults.retain(|fault| fault.at <= load_time);

        let part_time_min = Duration::ZERO;
        let parts = split_evenly(&faults, part_time_min);
        let mut scripts = Vec::new();
        for part in &parts {
            let from = faults[part.start].at;
            let script = script_of(&faults[part.clone()], from);
            scripts.push(with_trigger_limit(script, plan, load_time - from));
        }

        let mut found = FailedScripts {
            all: scripts.clone(),
            suspects: Vec::new(),
        };
        // In a *paced* run, each fault waits until the system works again. A list of scripts does
        // the same, so the parts can stay separate. Otherwise the faults keep their times, so the
        // whole schedule becomes one script.
        if !plan.is_paced() {
            let mut whole = with_trigger_limit(script_of(&faults, Duration::ZERO), plan, load_time);
            whole.steps.push(Step::Sleep(load_time));
            found.all = vec![whole];
        }

        // A schedule may end with a *final fault*, which keeps a minority of the nodes down. Keep
        // it only for an outage, since only liveness is checked under it.
        let final_fault = schedule.last.filter(|_| is_outage(report));
        found.all.extend(final_fault.as_ref().map(minority_down));

        // The report ranks the faults around the violation, and the part of each is a suspect. A
        // fault's id is its position in `faults`. The final fault is not in that list, so it is the
        // suspect for any id outside the parts, and for a missing id.
        for fault in report.circumstances().iter().flat_map(|it| &it.faults) {
            let id = fault.id.unwrap_or(u64::MAX) as usize;
            let script = match parts.iter().position(|part| part.contains(&id)) {
                Some(index) => Some(scripts[index].clone()),
                None => final_fault.as_ref().map(minority_down),
            };
            let lasts = faults.get(id).map(|it| it.lasts).unwrap_or_default();
            if let Some(script) = script {
                found.add(script, lasts, fault.from_ms.max(0) as u64);
            }
        }
        Ok(found)
    }
}

/// Makes the faults of a script wait for their trigger points as long as in the failed run. Unless
/// that run was paced, a fault could wait for the `rest` of the load, counted from the script's
/// start.
fn with_trigger_limit(mut script: Script, plan: &Plan, rest: Duration) -> Script {
    let faults = script.steps.iter_mut().filter_map(Step::fault_mut);
    for fault in faults.filter(|it| it.after.is_some() && !plan.is_paced()) {
        fault.within = Some(rest.saturating_sub(fault.at.unwrap_or_default()));
    }
    script
}
