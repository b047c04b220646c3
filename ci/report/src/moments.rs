//! The types in which a soak records its trigger points, and how to reach them again.
//!
//! The code calls a trigger point a *moment*. An example is the rename of a snapshot file. A rare
//! moment comes only under some conditions, such as the return of n3 after it was down for 30 s.
//! These conditions are the moment's *lead*. A later run repeats the lead, and injects a fault when
//! the moment comes.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tribunal_nemesis::{FaultKind, FileAction, Node};
use tribunal_terminal::units::Time;

/// The shortest outage that counts as long. Random faults are seldom this long. A soak's first
/// deliberate outages last 1, 4 and 12 s, so the last of them counts as long.
pub const LONG_OUTAGE_SECONDS: u16 = 10;

/// A trigger point: a file operation on the files that match a pattern, or a log line that matches
/// one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Moment {
    /// The node's service. Empty in a system with one kind of node.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub service: String,
    /// The operation on a file, or `None` for a log line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub action: Option<FileAction>,
    /// The pattern of the file names, or of the log line. A fault that is targeted at the moment
    /// has it in its field `file`, or as the `log` in its trigger `after`.
    pub pattern: String,
}

/// A targeted fault: its kind, and the moment at which it is injected.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Aim {
    pub moment: Moment,
    pub fault: FaultKind,
}

/// The conditions that led to some moments at one node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MomentLead {
    pub node: String,
    pub load: LoadChoice,
    /// The outage that led to the moments. Without one, the load by itself did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// Set if the moments came while the node recovered from a targeted fault. To reach them again,
    /// a run must inject that fault first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first: Option<Aim>,
}

/// The choices of a run that decide which files and lines its nodes have.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadChoice {
    pub workload: String,
    /// The sizes of the values that clients write, as `--sizes` takes them.
    pub sizes: String,
    /// Values from the manifest's table `[vary]`, which lists the settings that a soak may change,
    /// such as `snapshot-count=1000`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<String>,
}

/// A time in which a fault keeps one node away.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outage {
    pub node: String,
    pub fault: FaultKind,
    pub seconds: u16,
    /// True if the leader is disturbed several times before the node returns.
    #[serde(default)]
    pub has_leader_changes: bool,
    /// True if the moments came during the outage, and false if they came after the node's return.
    #[serde(default)]
    pub is_under_way: bool,
}

/// The file operations of the nodes in a run, in which a soak looks for moments. All times count
/// from the beginning of its history.
#[derive(Clone, Debug, Default)]
pub struct NodeActivity {
    /// The span in which the clients worked and faults could come. This includes the heal.
    pub load: Range<Duration>,
    pub calls: Vec<NodeCalls>,
}

/// The times at which one node made one kind of system call, such as a sync, on the files that
/// match the pattern `files`.
#[derive(Clone, Debug)]
pub struct NodeCalls {
    pub node: Node,
    pub action: FileAction,
    pub files: String,
    pub times: Vec<Duration>,
}

impl Moment {
    pub fn is_on_file(&self) -> bool {
        self.action.is_some()
    }
}

impl MomentLead {
    pub fn is_load_alone(&self) -> bool {
        self.outage.is_none() && self.first.is_none()
    }

    /// Returns whether the lead's node comes back from an outage of at least this many seconds, and
    /// gets no other fault.
    pub fn is_return_after(&self, seconds: u16) -> bool {
        let is_long_return =
            |it: &Outage| it.node == self.node && !it.is_under_way && it.seconds >= seconds;
        self.first.is_none() && self.outage.as_ref().is_some_and(is_long_return)
    }
}

impl Outage {
    pub fn length(&self) -> Duration {
        Duration::from_secs(self.seconds.into())
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.service.is_empty() {
            write!(f, "{}: ", self.service)?;
        }
        match self.action {
            Some(action) => f.write_str(&action.describe(Some(&self.pattern))),
            None => write!(f, "log `{}`", self.pattern),
        }
    }
}

impl fmt::Display for MomentLead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.outage {
            None => f.write_str("the load")?,
            Some(outage) => {
                let (fault, length) = (outage.fault, Time(outage.length()));
                write!(f, "a {fault} of {} for {length}", outage.node)?;
                if outage.has_leader_changes {
                    f.write_str(" with new leaders")?;
                }
            }
        }
        match &self.first {
            Some(first) => write!(f, ", then a {} at the {}", first.fault, first.moment),
            None => Ok(()),
        }
    }
}
