//! *Moments*, which are kinds of event at a node, and their *leads*, the conditions that bring them
//! about. A soak uses moments as trigger points for its faults.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tribunal_nemesis::{FaultKind, FileAction, Node};
use tribunal_terminal::units::Time;

/// The shortest outage that counts as long. Random faults are seldom this long. The longest outage
/// with which a soak begins to explore is longer, so that one counts.
pub const LONG_OUTAGE_SECONDS: u16 = 10;

/// A kind of call on a kind of file, or a kind of log line.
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

/// A fault and the moment at which it comes.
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
    /// The targeted fault in whose recovery the moments came. A run must inject it first, before
    /// any fault at these moments.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first: Option<Aim>,
}

/// The choices of a run that decide which files and lines its nodes have.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadChoice {
    pub workload: String,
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
    /// True if the moments came before the node returned.
    #[serde(default)]
    pub is_under_way: bool,
}

/// The file operations of the nodes in a run. All times count from the beginning of its history.
#[derive(Clone, Debug, Default)]
pub struct NodeActivity {
    /// The time of the load, in which faults can come. It includes their heal.
    pub load: Range<Duration>,
    pub calls: Vec<NodeCalls>,
}

/// The calls of one kind on one kind of file.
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
