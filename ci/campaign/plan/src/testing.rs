//! Plans for the tests of this crate and of those above it.

use serde_json::{Value, json};
use tribunal_nemesis::schedule::Schedule;

use super::Plan;

/// Returns the plan for these fields of a campaign file, or the reason why it is refused.
pub fn resolved(fields: Value) -> Result<Plan, String> {
    let options = serde_json::from_value(fields).map_err(|error| error.to_string())?;
    Plan::resolve(&options).map_err(|error| error.to_string())
}

/// Like [`resolved`], but also returns the run's schedule of faults.
pub fn drawn(fields: Value) -> Result<(Plan, Schedule), String> {
    let plan = resolved(fields)?;
    let schedule = plan.load_schedule();
    Ok((plan, schedule.map_err(|error| format!("{error:#}"))?))
}

/// Returns a plan in which all other options have their defaults.
pub fn planned(system: &str, seed: u64) -> Plan {
    resolved(json!({ "system": system, "seed": seed })).unwrap()
}
