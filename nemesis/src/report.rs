//! The outcome of a fault, with its evidence. A *fact* is a named value in that evidence, for
//! programs to read. The constants here are the names of facts.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tribunal_histories::Value;

use crate::schedule::{ScheduledFault, TriggerEvent};
pub use crate::vocabulary::Edge;
use crate::vocabulary::{
    ClockChange, CrashPlace, Cut, Damage, DiskCall, DiskError, FaultKind, Shape, Strength,
};

tribunal_histories::named_enum! {
    /// The outcome of installing a fault.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum Outcome {
        /// The fault is installed on every target.
        Installed = "installed",
        /// Nothing was touched.
        Skipped = "skipped",
        /// On some targets, it is not known whether the fault is installed.
        Indeterminate = "indeterminate",
    }
}

/// The name of the fact that the harness has failed halfway through a change to the files of a node.
pub const SPOILT_DISK: &str = "spoilt_disk";

/// The name of the fact that says, for each affected disk, why a power loss has not tested all of
/// it.
pub const UNTESTED_DISKS: &str = "untested_disks";

/// The name of the fact that lists the nodes that ended right after the last write was
/// acknowledged.
pub const AFTER_ACKNOWLEDGED: &str = "after_acknowledged_write";

/// The name of the fact that says how many milliseconds a fault waited for its targets.
pub const LATE: &str = "late_ms";

/// The name of the fact with the effect of a fault on the connections between two services, for
/// each pair of nodes, such as `app-1->db`.
pub const LINKS: &str = "links";

/// The name of the fact that a fault was skipped or healed early, because all faults were
/// suspended.
pub const SUSPENDED: &str = "suspended";

/// The name of the fact with a fault's trigger point, such as `at its first write to wal/*`.
pub const MOMENT: &str = "moment";

/// The name of the fact that a fault hit its targets one at a time.
pub const ROLLING: &str = "rolling";

/// The name of the fact that a fault was skipped because its trigger point was never reached.
pub const MISSED_MOMENT: &str = "missed_moment";

/// The name of the fact with the number of cut links, if no node sent anything over them.
pub(crate) const QUIET_LINKS: &str = "quiet_links";

/// The name of the fact with the role by which a fault chose its node.
pub(crate) const ROLE: &str = "role";

/// The name of the fact with the milliseconds that each restarted node took to become ready.
pub(crate) const READY_AFTER: &str = "ready_after_ms";

/// Observations: a sentence for people, and facts for programs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The observations in words.
    pub says: String,
    /// The observations by name.
    pub facts: BTreeMap<String, Value>,
}

/// The times of a fault, in nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Times {
    /// The time at which the installation began. The fault has no effect before this.
    pub began_ns: u64,
    /// The time at which the effect was observed.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub effective_ns: Option<u64>,
    /// The time at which the heal began.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub heal_began_ns: Option<u64>,
    /// The time at which the heal was verified. The fault has no effect after this.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub healed_ns: Option<u64>,
}

/// The outcome of one fault of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultReport {
    /// The fault's position in the schedule, from 0. Its events in the history have the same
    /// number.
    pub id: u64,
    /// The kind of fault.
    pub fault: FaultKind,
    /// The shape in which a partition divided the cluster.
    pub shape: Option<Shape>,
    /// The way in which a partition cut the links.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub cut: Option<Cut>,
    /// The output after which a node was asked to end itself: a message, a response or a write to
    /// its disk.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub crash: Option<CrashPlace>,
    /// The strength, for faults that have a strength.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub strength: Option<Strength>,
    /// The damage to a file.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub damage: Option<Damage>,
    /// The event that the fault waited for.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub after: Option<TriggerEvent>,
    /// The sync at which the power was lost.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub sync: Option<u64>,
    /// The error with which calls on files failed.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub error: Option<DiskError>,
    /// The kind of the calls that failed.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub call: Option<DiskCall>,
    /// The pattern for the files whose calls counted.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub file: Option<String>,
    /// The change to a clock.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub clock: Option<ClockChange>,
    /// The names of the nodes that the fault hit.
    pub targets: Vec<String>,
    /// The outcome of the installation.
    pub outcome: Outcome,
    /// The reason why the fault was skipped, hit fewer nodes, is indeterminate, had no effect or
    /// did not heal.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub reason: Option<String>,
    /// True if an effect was observed.
    pub effective: bool,
    /// True if the fault was healed, and the heal verified.
    pub healed: bool,
    /// The observations of the fault's effect and heal.
    pub evidence: Evidence,
    /// The times of the fault's stages.
    #[serde(flatten)]
    pub times: Times,
}

/// The fields that only the event at a fault's end has. The event at its beginning says what is
/// about to be installed, and leaves out the trigger and the results.
#[cfg(unix)]
const END_FIELDS: [&str; 5] = ["after", "outcome", "effective", "healed", "evidence"];

impl FaultReport {
    /// Returns the report of a fault that is about to be installed.
    pub fn new(id: u64, fault: &ScheduledFault, began_ns: u64) -> Self {
        FaultReport {
            id,
            fault: fault.fault,
            shape: fault.shape,
            cut: fault.cut,
            crash: fault.crash.clone(),
            strength: fault.strength,
            damage: fault.damage,
            after: fault.after,
            sync: fault.sync,
            error: fault.error,
            call: fault.call,
            file: fault.file.clone(),
            clock: fault.clock,
            targets: Vec::new(),
            outcome: Outcome::Installed,
            reason: None,
            effective: false,
            healed: false,
            evidence: Evidence::default(),
            times: Times {
                began_ns,
                ..Times::default()
            },
        }
    }

    /// Returns the time from the fault's beginning to the beginning of its heal.
    pub fn time_until_heal(&self) -> Option<Duration> {
        let lasted_ns = self.times.heal_began_ns?.checked_sub(self.times.began_ns);
        lasted_ns.map(Duration::from_nanos)
    }

    /// Returns a description of the fault's trigger point, if it had one.
    pub fn moment(&self) -> Option<&str> {
        match self.evidence.facts.get(MOMENT)? {
            Value::Text(words) => Some(words),
            _ => None,
        }
    }

    /// Returns whether the fault waited for a trigger point that was never reached.
    pub fn has_missed_moment(&self) -> bool {
        self.evidence.facts.contains_key(MISSED_MOMENT)
    }

    /// Returns whether the fault cut its links, but had no effect because no node sent anything
    /// over them.
    pub fn has_met_quiet_links(&self) -> bool {
        self.evidence.facts.contains_key(QUIET_LINKS)
    }

    /// Returns whether the fault chose its node by a role, such as the leader.
    pub fn has_hit_role(&self) -> bool {
        self.evidence.facts.contains_key(ROLE)
    }

    /// Returns, for each node that the fault restarted, the milliseconds until the node was ready.
    pub fn restart_times_ms(&self) -> Vec<u64> {
        let Some(Value::Map(by_node)) = self.evidence.facts.get(READY_AFTER) else {
            return Vec::new();
        };
        let times = by_node.values().filter_map(|ms| match ms {
            Value::Int(ms) => u64::try_from(*ms).ok(),
            _ => None,
        });
        times.collect()
    }

    /// Returns the value of the event for the history: the plan at the beginning, and everything
    /// that happened at the end.
    #[cfg(unix)]
    fn event(&self, edge: Edge) -> Value {
        // The report is plain data without floating point, which a history can hold.
        let whole = serde_json::to_value(self).and_then(serde_json::from_value);
        let Ok(Value::Map(mut map)) = whole else {
            return Value::Null;
        };
        let edge = match edge {
            Edge::Begin => {
                let is_later = |name: &str| END_FIELDS.contains(&name) || name.ends_with("_ns");
                map.retain(|name, _| !is_later(name));
                "begin"
            }
            Edge::End => "end",
        };
        // The event has the id and the kind in fields of its own.
        map.retain(|name, value| !["id", "fault"].contains(&&**name) && *value != Value::Null);
        map.insert("edge".to_owned(), edge.into());
        Value::Map(map)
    }
}

/// A notice about a fault for the history, where it is an `info` event of the nemesis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The fault's position in the schedule, from 0.
    pub fault: u64,
    /// The kind of fault: the event's `f`.
    pub kind: FaultKind,
    /// The edge that the notice announces: the fault's start or its end.
    pub edge: Edge,
    /// The details: the event's `value`.
    pub value: Value,
    /// Nanoseconds since the run began.
    pub time_ns: u64,
    /// The fault's report so far. It is complete in the notice of the end.
    pub report: FaultReport,
}

#[cfg(unix)]
impl Notice {
    /// Returns the notice of one edge of a fault.
    pub fn new(report: &FaultReport, edge: Edge, time_ns: u64) -> Notice {
        Notice {
            fault: report.id,
            kind: report.fault,
            edge,
            value: report.event(edge),
            time_ns,
            report: report.clone(),
        }
    }
}

/// The result of healing all faults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Healing {
    /// Everything that could not be healed, in words.
    pub unhealed: Vec<String>,
    /// The time at which the heal was complete, in nanoseconds since the start of the run.
    pub healed_ns: u64,
}

impl Healing {
    /// Returns whether every fault is healed.
    pub fn complete(&self) -> bool {
        self.unhealed.is_empty()
    }
}
