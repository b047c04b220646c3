//! Small values for the tests of this crate and of those above it.
//!
//! A *moment* is a trigger point: a kind of file operation or of log line. A *lead* describes the
//! conditions that led to some moments at one node. A soak records both in its `MomentMemory`.

use std::fs;
use std::path::Path;

use tribunal_adapter::log_index;
use tribunal_nemesis::FaultKind;

use super::moment_memory::{MomentMemory, MomentTarget, Tries};
use super::moments::{LoadChoice, Moment, MomentLead};
use super::node_logs::OUTPUT;

/// Returns the moment at which a node logs a line that matches `pattern`.
pub fn line(pattern: &str) -> Moment {
    Moment {
        service: String::new(),
        action: None,
        pattern: pattern.to_owned(),
    }
}

/// Returns the simplest lead: the load by itself, without any fault.
pub fn lead_at(node: &str) -> MomentLead {
    MomentLead {
        node: node.to_owned(),
        load: LoadChoice::default(),
        outage: None,
        first: None,
    }
}

/// Records that `moment` came `count` times, and that it was first seen after `lead`. Later runs
/// can then repeat the lead, and target the moment with a fault.
pub fn add(memory: &mut MomentMemory, lead: &MomentLead, moment: &Moment, count: u64) {
    memory.record_mut(moment).count += count;
    let is_first_seen_here = true;
    let target = MomentTarget::new(moment.clone(), is_first_seen_here);
    memory.situation_mut(lead).join_target(target);
}

/// Records that `fault` was injected at `moment` once, after the soaks had run for `seconds`.
pub fn add_try(memory: &mut MomentMemory, moment: &Moment, fault: FaultKind, seconds: f64) {
    let tries = Tries {
        count: 1,
        first_after_seconds: seconds,
    };
    memory.record_mut(moment).tried.insert(fault, tries);
}

/// Writes the log of a node, and the index file that gives each line its time. The times are in
/// milliseconds since 1970, so the test's history must begin at time 0.
pub fn write_log(run: &Path, node: &str, lines: &[(u64, impl AsRef<str>)]) {
    let folder = run.join("nodes").join(node);
    let (mut log, mut index) = (String::new(), String::new());
    for (at_ms, line) in lines {
        log += &format!("{}\n", line.as_ref());
        index += &log_index::entry(*at_ms, log.len() as u64, Path::new(OUTPUT));
    }
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join(OUTPUT), log).unwrap();
    fs::write(folder.join(log_index::FILE), index).unwrap();
}

/// Returns the roles of a failover: n1 reports that it leads for 20 s, and n2 from 10 s on. n3
/// follows.
#[cfg(test)]
pub(crate) fn failover() -> (Vec<crate::run::Leadership>, Vec<crate::roles::ProbedRole>) {
    let leaders = serde_json::json!([
        { "node": "n1", "epoch": 0, "from_ms": 0, "until_ms": 20_500 },
        { "node": "n2", "epoch": 0, "from_ms": 10_000 },
    ]);
    let probed = serde_json::json!([
        { "node": "n1", "leads": true, "from_ms": 0, "until_ms": 20_000 },
        { "node": "n2", "leads": false, "from_ms": 0, "until_ms": 9_500 },
        { "node": "n2", "leads": true, "from_ms": 10_000, "until_ms": 60_000 },
        { "node": "n3", "leads": false, "from_ms": 0, "until_ms": 60_000 },
    ]);
    (
        serde_json::from_value(leaders).unwrap(),
        serde_json::from_value(probed).unwrap(),
    )
}
