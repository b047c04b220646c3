//! Values for the tests of this crate and of those above it.

use serde_json::json;
use tribunal_nemesis::FaultReport;

/// Returns the report of a fault on n2 that took effect, and was healed.
pub fn report(id: u64, fault: &str) -> FaultReport {
    let report = json!({
        "id": id, "fault": fault, "shape": null, "targets": ["n2"], "outcome": "installed",
        "effective": true, "healed": true, "evidence": {"says": "", "facts": {}}, "began_ns": 0,
        "heal_began_ns": 10,
    });
    serde_json::from_value(report).unwrap()
}
